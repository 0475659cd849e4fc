/* SPDX-License-Identifier: Apache-2.0 */
/* The command report. Main thread, or that of a client's connection. */
#include "cli/commands/steer/steer.h"
#include "cli/invocation/served.h"
#include "cli/output/output.h"
#include "cli/state/state.h"
#include "engine/operation/show.h"
#include "management/report.h"

enum dr_code dr_cli_report(struct dr_cli *c, int *exit_out, struct dr_err *err)
{
    struct dr_op op;
    DR_AUTO(str) struct dr_str out = {};
    DR_AUTO(json) json_t *report = nullptr;
    DR_TRY(dr_cli_op(c, &op, err));
    if (dr_show_not_restored(&op) > 0) {
        DR_TRY(dr_cli_need(c, DR_ROLE_OPERATE, "a report that lists keys", err));
    }
    if (c->is_json) {
        DR_TRY(dr_report_op(c->queue, op.id, &report, err));
        DR_TRY(dr_report_print(report, &out, err));
    } else {
        DR_TRY(dr_report_text(c->queue, op.id, 0, &out, err));
    }
    dr_cli_put_text(&out);
    return DR_OK;
}
