/* SPDX-License-Identifier: Apache-2.0 */
/* The client's side of --server: sends the command to the daemon, and prints, asks and follows for
 * it; see served.h. Main thread. */
#include <string.h>

#include "base/json_build.h"
#include "cli/dispatch/dispatch.h"
#include "cli/output/output.h"
#include "cli/remote/remote.h"
#include "cli/work/work.h"
#include "management/report.h"

/* --- the arguments ---------------------------------------------------------------------------- */

static bool is_forwarded(const struct dr_cli *c, const struct dr_option *o)
{
    if (o == dr_option_find(dr_global_options(), o->name)) {
        return strcmp(o->name, "json") == 0 || strcmp(o->name, "quiet") == 0 ||
               strcmp(o->name, "yes") == 0;
    }
    /* A job has its own copy of URLs and lists. */
    return c->command->reach.way != DR_WAY_JOB || !(o->is_url || o->is_many);
}

/* NULL if an argument is not valid UTF-8. */
static json_t *arguments_of(const struct dr_cli *c)
{
    json_t *list = json_array();
    for (const char *name = c->command->name; *name != '\0'; name += strspn(name, " ")) {
        const size_t length = strcspn(name, " ");
        dr_json_push(&list, json_stringn(name, length));
        name += length;
    }
    for (uint32_t i = 0; i < c->args->given_count; i++) {
        const struct dr_given *given = &c->args->given[i];
        if (is_forwarded(c, given->option)) {
            dr_json_push(&list, json_sprintf("--%s%s%s", given->option->name,
                                             given->text != nullptr ? "=" : "",
                                             given->text != nullptr ? given->text : ""));
        }
    }
    if (c->is_dry_run && !dr_args_has(c->args, "dry-run")) {
        dr_json_push(&list, json_string("--dry-run"));
    }
    dr_json_push(&list, json_string("--"));
    for (uint32_t i = 0; i < c->word_count; i++) {
        dr_json_push(&list, json_string(c->word[i]));
    }
    return list;
}

enum dr_code dr_cli_call_body(const struct dr_cli *c, json_t **out, struct dr_err *err)
{
    *out = json_pack("{s:o, s:b}", "arguments", arguments_of(c), "terminal",
                     (int)dr_cli_has_terminal(c));
    dr_cli_hide_urls(c->args);
    return *out == nullptr ? dr_fail(err, DR_USAGE, "arguments for a daemon must be valid UTF-8")
                           : DR_OK;
}

/* --- one call --------------------------------------------------------------------------------- */

/* As locally, a report that cannot be written does not replace another failure. */
static enum dr_code write_report(struct dr_cli *c, const json_t *output, enum dr_code rc,
                                 struct dr_err *err)
{
    struct dr_err own = {};
    const char *path = dr_args_text(c->args, "report", nullptr);
    const json_t *report = json_object_get(output, "report");
    c->has_reported = c->has_reported || json_is_object(report);
    if (path == nullptr || !json_is_object(report) ||
        dr_report_write(path, report, &own) == DR_OK) {
        return rc;
    }
    if (rc == DR_OK && dr_json_get_count(output, "exit_code") == DR_EXIT_DONE) {
        c->error_source = DR_AT_NOTHING;
        *err = own;
        return own.code;
    }
    dr_cli_print_error("%s", own.msg);
    return rc;
}

/* Adds the width for tables. */
static enum dr_code send_with_width(struct dr_cli *c, struct dr_cli_request request,
                                    json_t **output_out, struct dr_err *err)
{
    DR_AUTO(json) json_t *body = json_copy((json_t *)request.body);
    if (dr_layout_line_width() > 0) {
        DR_TRY(dr_json_set(body, "width", json_integer((json_int_t)dr_layout_line_width()), err));
    }
    request.body = body;
    return dr_cli_request(c, &request, output_out, err);
}

enum dr_code dr_cli_call(struct dr_cli *c, const json_t *body, json_t **output_out, int *exit_out,
                         struct dr_err *err)
{
    const bool has_ended = json_object_get(body, "ended") != nullptr;
    const struct dr_cli_request request = {
        .method = "POST",
        .path = "/commands",
        .body = body,
        .is_repeatable = true,
        .is_slow =
            !has_ended && (c->command->reach.is_heavy || dr_command_is(c->command, "rollback"))};
    enum dr_code rc = send_with_width(c, request, output_out, err);
    if ((rc == DR_OK || rc == DR_NOT_FOUND) && !c->has_commands) {
        c->error_source = DR_AT_STORE;
        return dr_fail(
            err, DR_UNSUPPORTED,
            "%s is not a daemon that runs commands; check the URL, or upgrade the daemon",
            c->server != nullptr ? c->server : c->owner.url);
    }
    dr_cli_write(dr_json_get_string(*output_out, "stdout"), stdout);
    (void)fflush(stdout);
    dr_cli_write(dr_json_get_string(*output_out, "stderr"), stderr);
    *exit_out = (int)dr_json_get_count(*output_out, "exit_code");
    return write_report(c, *output_out, rc, err);
}

enum dr_code dr_cli_answer_question(struct dr_cli *c, const json_t *output, struct dr_err *err)
{
    dr_err_clear(err);
    c->error_source = DR_AT_NOTHING;
    return dr_cli_ask(c, json_object_get(output, "question"), err);
}

enum dr_code dr_cli_call_about(struct dr_cli *c, json_t *body, const char *stage, int64_t op_id,
                               int *exit_out, struct dr_err *err)
{
    DR_AUTO(json) json_t *output = nullptr;
    DR_AUTO(json)
    json_t *about = json_pack("{s:O, s:I}", "arguments", json_object_get(body, "arguments"), stage,
                              (json_int_t)op_id);
    return about == nullptr ? dr_fail_text(err) : dr_cli_call(c, about, &output, exit_out, err);
}

/* --- a whole command -------------------------------------------------------------------------- */

/* Whether the daemon may start work that this command then follows. */
static bool may_start_work(const struct dr_cli *c)
{
    const bool is_stop_now = dr_command_is(c->command, "stop") && dr_args_has(c->args, "rollback");
    return !c->is_dry_run &&
           (is_stop_now || dr_command_is(c->command, "run") ||
            dr_command_is(c->command, "rollback") || dr_command_is(c->command, "policy run"));
}

static enum dr_code call_to_start(struct dr_cli *c, const json_t *body, json_t **output_out,
                                  int *exit_out, struct dr_err *err)
{
    if (may_start_work(c)) {
        dr_cli_defer_interrupt(c);
    }
    return dr_cli_call(c, body, output_out, exit_out, err);
}

static enum dr_code call_and_ask(struct dr_cli *c, json_t *body, json_t **output_out, int *exit_out,
                                 struct dr_err *err)
{
    enum dr_code rc = call_to_start(c, body, output_out, exit_out, err);
    json_t *target = json_object_get(json_object_get(*output_out, "question"), "target");
    if (target == nullptr) {
        return rc;
    }
    atomic_store(&c->stop->is_graceful, false); /* nothing has started yet */
    if (c->is_interrupted || dr_cli_is_stop_asked(c)) {
        return dr_fail(err, DR_STOPPED, "interrupted");
    }
    DR_TRY(dr_cli_answer_question(c, *output_out, err));
    DR_TRY(dr_json_set(body, "confirmed", json_incref(target), err));
    json_decref(*output_out);
    *output_out = nullptr;
    return call_to_start(c, body, output_out, exit_out, err);
}

enum dr_code dr_cli_forward(struct dr_cli *c, bool *is_moving_out, int *exit_out,
                            struct dr_err *err)
{
    DR_AUTO(json) json_t *body = nullptr;
    DR_AUTO(json) json_t *output = nullptr;
    DR_AUTO(json) json_t *op = nullptr;
    DR_TRY(dr_cli_call_body(c, &body, err));
    DR_TRY(call_and_ask(c, body, &output, exit_out, err));
    if (is_moving_out != nullptr) {
        *is_moving_out = dr_json_get_flag(output, "moving");
    }
    const int64_t op_id = (int64_t)dr_json_get_count(output, "follow");
    if (op_id == 0) {
        return DR_OK;
    }
    DR_TRY(dr_cli_follow_there(c, op_id, !dr_command_is(c->command, "watch"), &op, err));
    return dr_cli_call_about(c, body, "ended", op_id, exit_out, err);
}
