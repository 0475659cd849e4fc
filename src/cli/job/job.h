/* SPDX-License-Identifier: Apache-2.0 */
/* Takes a job from a file or from options to its end, in this process or at a daemon. */
#pragma once

#include "cli/invocation/invocation.h"

/* --- job_read.c ------------------------------------------------------------------------------- */
/* Sets the keys that the given options name. An option overrides what the job says. */
DR_MUST enum dr_code dr_cli_add_options(const struct dr_cli *c, json_t *job, struct dr_err *err);
/* The tuning options of the command line as a tuning object; *out NULL when none is given. */
DR_MUST enum dr_code dr_cli_tuning_options(const struct dr_cli *c, json_t **out,
                                           struct dr_err *err);
DR_MUST enum dr_code dr_cli_fill_job(const struct dr_cli *c, json_t *values, json_t *job,
                                     struct dr_err *err);

/* --- job_store.c ------------------------------------------------------------------------------ */
/* plan or a dry run; else the question before the job is submitted. */
DR_MUST enum dr_code dr_cli_plan_for_client(struct dr_cli *c, json_t *job, const char *name,
                                            int *exit_out, struct dr_err *err);
/* Says that a job has been stored, and with --yes the plan's warnings. */
DR_MUST enum dr_code dr_cli_say_stored(struct dr_cli *c, int64_t op_id, struct dr_err *err);

/* --- send.c ----------------------------------------------------------------------------------- */
/* Confirms `job`, posts it to the daemon, and prints the operation's number. */
DR_MUST enum dr_code dr_cli_submit_there(struct dr_cli *c, json_t *job, const char *name,
                                         struct dr_err *err);

/* --- run.c ------------------------------------------------------------------------------------ */
/* Plan, approve, store and work on a job; the command `run` and the short forms. */
DR_MUST enum dr_code dr_cli_run_job(struct dr_cli *c, json_t *job, const char *name, int *exit_out,
                                    struct dr_err *err);
DR_CLI_ACTION(dr_cli_plan);
DR_CLI_ACTION(dr_cli_run);
DR_CLI_ACTION(dr_cli_submit);
DR_CLI_ACTION(dr_cli_work);
