/* SPDX-License-Identifier: Apache-2.0 */
/* The commands for retention policies. */
#pragma once

#include "cli/cli_private.h"
#include "engine/worker/worker.h"
#include "management/policy/file.h"
#include "management/policy/runner.h"

DR_MUST enum dr_code dr_cli_policy_check(struct dr_cli *c, int *exit_out, struct dr_err *err);
DR_MUST enum dr_code dr_cli_policy_plan(struct dr_cli *c, int *exit_out, struct dr_err *err);
DR_MUST enum dr_code dr_cli_policy_list(struct dr_cli *c, int *exit_out, struct dr_err *err);
DR_MUST enum dr_code dr_cli_policy_runs(struct dr_cli *c, int *exit_out, struct dr_err *err);
DR_MUST enum dr_code dr_cli_policy_run(struct dr_cli *c, int *exit_out, struct dr_err *err);
DR_MUST enum dr_code dr_cli_policy_pause(struct dr_cli *c, int *exit_out, struct dr_err *err);
DR_MUST enum dr_code dr_cli_policy_resume(struct dr_cli *c, int *exit_out, struct dr_err *err);
DR_MUST enum dr_code dr_cli_policy_approve(struct dr_cli *c, int *exit_out, struct dr_err *err);
DR_MUST enum dr_code dr_cli_policy_reject(struct dr_cli *c, int *exit_out, struct dr_err *err);
DR_MUST enum dr_code dr_cli_policy_report(struct dr_cli *c, int *exit_out, struct dr_err *err);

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

/* In a daemon: prints how the run has ended whose operation the client has followed. */
DR_MUST enum dr_code dr_cli_policy_conclude(struct dr_cli *c, int64_t op_id, int *exit_out,
                                            struct dr_err *err);

/* follow.c: as dr_cli_pool, but also for the operations that `choice` names. */
DR_MUST enum dr_code dr_cli_pool_of_choice(struct dr_cli *c, int64_t op_id,
                                           const struct dr_pool_choice *choice, struct dr_err *err);
