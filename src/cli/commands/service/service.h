/* SPDX-License-Identifier: Apache-2.0 */
/* The daemon, and the commands that keep an installation healthy. */
#pragma once

#include "cli/invocation/invocation.h"

/* --- serve_cmd.c ------------------------------------------------------------------------------ */
DR_CLI_ACTION(dr_cli_serve);

/* --- served.c --------------------------------------------------------------------------------- */
/* The dr_serve's run_command. */
DR_MUST enum dr_code dr_cli_serve_command(const struct dr_command_call *call, json_t **out,
                                          struct dr_err *err);

/* --- health_cmd.c ----------------------------------------------------------------------------- */
/* The named parts that options ask for, DR_CLEAN_* together; 0: none. */
uint32_t dr_cli_cleanup_parts(const struct dr_args *a);
DR_MUST enum dr_code dr_cli_cleanup_named(struct dr_cli *c, uint32_t what, int *exit_out,
                                          struct dr_err *err);
DR_CLI_ACTION(dr_cli_health);
DR_CLI_ACTION(dr_cli_alerts_check);
/* Sends the alert for a state whose opening has failed with `rc`. */
void dr_cli_alert_lost_state(struct dr_cli *c, enum dr_code rc);
DR_CLI_ACTION(dr_cli_alerts_rules);
DR_CLI_ACTION(dr_cli_alerts_test);

/* --- cleanup_cmd.c ---------------------------------------------------------------------------- */
DR_CLI_ACTION(dr_cli_cleanup);

/* --- daemons_cmd.c ---------------------------------------------------------------------------- */
DR_CLI_ACTION(dr_cli_daemons);

/* --- stores_cmd.c ----------------------------------------------------------------------------- */
DR_CLI_ACTION(dr_cli_stores);

/* --- state_cmd.c ------------------------------------------------------------------------------ */
DR_CLI_ACTION(dr_cli_state_migrate);
