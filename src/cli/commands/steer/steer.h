/* SPDX-License-Identifier: Apache-2.0 */
/* The commands that show and steer operations. */
#pragma once

#include "cli/invocation/invocation.h"

/* --- status_cmd.c ----------------------------------------------------------------------------- */
DR_CLI_ACTION(dr_cli_status);
DR_CLI_ACTION(dr_cli_explain);
DR_CLI_ACTION(dr_cli_steps);
DR_CLI_ACTION(dr_cli_audit);

/* --- watch_cmd.c ------------------------------------------------------------------------------ */
/* Prints the operations that the options of status choose, and their totals. */
DR_MUST enum dr_code dr_cli_print_ops(struct dr_cli *c, struct dr_err *err);
DR_MUST enum dr_code dr_cli_conclude_watch(struct dr_cli *c, int64_t op_id, int *exit_out,
                                           struct dr_err *err);
DR_CLI_ACTION(dr_cli_watch);

/* --- report_cmd.c ----------------------------------------------------------------------------- */
DR_CLI_ACTION(dr_cli_report);

/* --- control_cmd.c ---------------------------------------------------------------------------- */
DR_CLI_ACTION(dr_cli_pause);
DR_CLI_ACTION(dr_cli_resume);
DR_CLI_ACTION(dr_cli_stop_op);
DR_CLI_ACTION(dr_cli_tune);

/* --- quarantine_cmd.c ------------------------------------------------------------------------- */
DR_CLI_ACTION(dr_cli_quarantine_list);
DR_CLI_ACTION(dr_cli_quarantine_retry);
