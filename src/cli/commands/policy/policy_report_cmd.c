/* SPDX-License-Identifier: Apache-2.0 */
/* `drover policy report`. Runs in the main thread, or in a connection's for --server. */
#include "base/file.h"
#include "cli/commands/policy/policy.h"
#include "cli/output/output.h"
#include "management/policy/report.h"

static enum dr_code write_report(struct dr_cli *c, const json_t *report, const char *path,
                                 struct dr_err *err)
{
    DR_AUTO(str) struct dr_str text = {};
    if (c->is_json) {
        DR_AUTO(free) char *json = dr_json_text_in_order(report);
        if (json == nullptr) {
            return dr_fail_text(err);
        }
        dr_str_addf(&text, "%s\n", json);
    } else {
        dr_policy_report_page(report, &text);
    }
    if (path == nullptr) {
        dr_cli_put_text(&text);
        return DR_OK;
    }
    c->error_source = DR_AT_NOTHING;
    DR_TRY(dr_file_replace(path, text.data, text.len, err));
    dr_cli_say(c, "the report is in %s", path);
    return DR_OK;
}

enum dr_code dr_cli_policy_report(struct dr_cli *c, int *exit_out, struct dr_err *err)
{
    const char *path = dr_args_text(c->args, "output", nullptr);
    DR_AUTO(json) json_t *report = nullptr;
    if (path != nullptr && c->served != nullptr) {
        return dr_fail(err, DR_USAGE, "--output does not work with --server; write > FILE instead");
    }
    struct dr_cli_look look;
    DR_TRY(dr_cli_policy_look(c, &look, err));
    const enum dr_code rc = dr_policy_report(look.queue, dr_args_text(c->args, "from", nullptr),
                                             dr_args_text(c->args, "to", nullptr), &report, err);
    dr_cli_policy_look_fini(&look);
    DR_TRY(rc);
    return write_report(c, report, path, err);
}
