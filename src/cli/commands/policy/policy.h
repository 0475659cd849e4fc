/* SPDX-License-Identifier: Apache-2.0 */
/* The commands for retention policies and legal holds. */
#pragma once

#include "cli/invocation/invocation.h"
#include "management/policy/file.h"

/* --- policy_cmd.c ----------------------------------------------------------------------------- */
DR_CLI_ACTION(dr_cli_policy_check);
DR_CLI_ACTION(dr_cli_policy_plan);
DR_CLI_ACTION(dr_cli_policy_list);
DR_CLI_ACTION(dr_cli_policy_runs);
DR_CLI_ACTION(dr_cli_policy_pause);
DR_CLI_ACTION(dr_cli_policy_resume);
DR_CLI_ACTION(dr_cli_policy_approve);
DR_CLI_ACTION(dr_cli_policy_reject);
/* Reads the policy file. `mistakes` may be NULL. DR_NOT_FOUND if there is none. */
DR_MUST enum dr_code dr_cli_policy_load(struct dr_cli *c, json_t *mistakes,
                                        struct dr_policy_set **out, struct dr_err *err);

/* What a command that only looks may read. */
struct dr_cli_look {
    struct dr_queue *queue; /* the real state, or without one `draft` */
    struct dr_queue
        *draft; /* a temporary state for a file that the real one does not know, or NULL */
    char dir[DR_ERR_BYTES];
};

/* After a success, call dr_cli_policy_look_fini. */
DR_MUST enum dr_code dr_cli_policy_look(struct dr_cli *c, struct dr_cli_look *out,
                                        struct dr_err *err);
void dr_cli_policy_look_fini(struct dr_cli_look *look);

/* --- policy_run.c ----------------------------------------------------------------------------- */
DR_CLI_ACTION(dr_cli_policy_run);
/* In a daemon: prints how the run has ended whose operation the client has followed. */
DR_MUST enum dr_code dr_cli_policy_conclude(struct dr_cli *c, int64_t op_id, int *exit_out,
                                            struct dr_err *err);

/* --- policy_report_cmd.c ---------------------------------------------------------------------- */
DR_CLI_ACTION(dr_cli_policy_report);

/* --- legal_cmd.c ------------------------------------------------------------------------------ */
const struct dr_option *dr_cli_legal_add_options(void); /* call it before any thread starts */
extern const struct dr_option dr_cli_legal_list_options[];
extern const struct dr_option dr_cli_legal_release_options[];
DR_CLI_ACTION(dr_cli_legal_add);
DR_CLI_ACTION(dr_cli_legal_list);
DR_CLI_ACTION(dr_cli_legal_release);
