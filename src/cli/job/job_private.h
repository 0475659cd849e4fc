/* SPDX-License-Identifier: Apache-2.0 */
/* The stages of a job on the command line. Each file calls only those above it. */
#pragma once

#include "cli/job/job.h"

/* --- job_read.c ------------------------------------------------------------------------------- */
/* dr_job_parse, with warnings about the options that were typed. */
DR_MUST enum dr_code dr_cli_parse_job(struct dr_cli *c, json_t *job, const char *name,
                                      struct dr_prepared *out, struct dr_err *err);
/* Names options in place of the keys of a job. */
void dr_cli_reword_warnings(const struct dr_cli *c, struct dr_request *r);
/* A kind whose jobs name no store finds its nodes in the data folder's catalog. */
bool dr_cli_needs_catalog(const json_t *job);
/* Read a job file, "-" is standard input. */
DR_MUST enum dr_code dr_cli_load_job(struct dr_cli *c, const char *path, json_t **out,
                                     struct dr_err *err);

/* --- job_plan.c ------------------------------------------------------------------------------- */
/* Parses and plans with this call's configuration and place. */
DR_MUST enum dr_code dr_cli_prepare(struct dr_cli *c, json_t *job, const char *name,
                                    struct dr_prepared *out, struct dr_err *err);
/* Somebody who asks for a sample does not expect a deletion. */
DR_MUST enum dr_code dr_cli_check_sample(const struct dr_cli *c, bool is_plan_only,
                                         struct dr_err *err);
/* Store the plan in the open queue. */
DR_MUST enum dr_code dr_cli_store_plan(struct dr_cli *c, const struct dr_prepared *p,
                                       enum dr_desired_state desired_state, int64_t *op_id_out,
                                       struct dr_err *err);
DR_MUST enum dr_code dr_cli_show_plan(struct dr_cli *c, json_t *job, const char *name,
                                      struct dr_err *err);
/* --dry-run and --trial, which store no operation. */
DR_MUST enum dr_code dr_cli_try_job(struct dr_cli *c, json_t *job, const char *name, int *exit_out,
                                    struct dr_err *err);

/* --- rehearse.c ------------------------------------------------------------------------------- */
/* Run the plan step by step and back on the real nodes; nothing of it is left at the end. */
DR_MUST enum dr_code dr_cli_rehearse(struct dr_cli *c, const struct dr_prepared *p, int *exit_out,
                                     struct dr_err *err);

/* --- job_store.c ------------------------------------------------------------------------------ */
/* *op_id_out stays 0 when nothing is due. With `will_run`, nothing is stored unless the work can
 * begin. */
DR_MUST enum dr_code dr_cli_store_here(struct dr_cli *c, json_t *job, const char *name,
                                       bool will_run, int64_t *op_id_out, struct dr_err *err);

/* --- send.c ----------------------------------------------------------------------------------- */
/* Confirms `job` and posts it. Release *op_out in any case. It is the operation; if it has no
 * id, nothing was due, and that has been reported. */
DR_MUST enum dr_code dr_cli_send_job(struct dr_cli *c, json_t *job, const char *name,
                                     bool will_follow, json_t **op_out, struct dr_err *err);
/* The same, and then follows the operation to its end. */
DR_MUST enum dr_code dr_cli_run_there(struct dr_cli *c, json_t *job, const char *name,
                                      int *exit_out, struct dr_err *err);
/* plan, or a dry run. */
DR_MUST enum dr_code dr_cli_plan_there(struct dr_cli *c, json_t *job, const char *name,
                                       int *exit_out, struct dr_err *err);
