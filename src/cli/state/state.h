/* SPDX-License-Identifier: Apache-2.0 */
/* The data folder or the shared state: opening it, owning it, and its catalog of tables. */
#pragma once

#include "cli/invocation/invocation.h"

struct dr_admit_plan; /* engine/worker/admit.h */

/* --- open.c ----------------------------------------------------------------------------------- */
#define DR_CLI_LOCAL_DIR "./drover-data"
#define DR_CLI_SERVICE_DIR "/var/lib/drover"
/* Open the data folder's queue once; `must_exist` for commands that only read or steer. */
DR_MUST enum dr_code dr_cli_queue(struct dr_cli *c, bool must_exist, struct dr_err *err);
/* Leaves c->queue NULL when there is no data folder yet. */
DR_MUST enum dr_code dr_cli_queue_if_any(struct dr_cli *c, struct dr_err *err);
/* Create the log with `level` unless the operator named one. */
DR_MUST enum dr_code dr_cli_log(struct dr_cli *c, enum dr_log_level level, struct dr_err *err);
/* For an answer that is printed as text: if its "operation" is interrupted, its "status" says so.
 */
bool dr_cli_mark_interrupted(const struct dr_cli *c, json_t *answer);
/* Open the existing queue and read the operation that the first word names. */
DR_MUST enum dr_code dr_cli_op(struct dr_cli *c, struct dr_op *op, struct dr_err *err);
/* Says that no process is doing the work, and suggests drover `verb` OP. */
void dr_cli_say_unowned(const struct dr_cli *c, const char *verb, int64_t op_id);

/* --- shared.c --------------------------------------------------------------------------------- */
DR_MUST enum dr_code dr_cli_read_state_url(struct dr_cli *c, struct dr_err *err);
/* Before a plan: refuses local archives, and opens the state. A dry run does not create it. */
DR_MUST enum dr_code dr_cli_check_state(struct dr_cli *c, bool is_dry_run, struct dr_err *err);
DR_MUST enum dr_code dr_cli_open_state(struct dr_cli *c, bool must_exist, struct dr_err *err);

/* --- owner.c ---------------------------------------------------------------------------------- */
/* Writes the final status records if a crash prevented that. If another process owns the data
 * folder, that process writes them. */
void dr_cli_catch_up_records(struct dr_cli *c);
/* Removes what ended operations have left in their stores, unless another process is at work. */
void dr_cli_run_cleanups(struct dr_cli *c);
/* For a run with nothing due: maintains archives and runs cleanups, as its pool would have. */
void dr_cli_maintain_archives(struct dr_cli *c);
/* Closes the catalog and the queue, and gives up ownership. */
void dr_cli_close_folder(struct dr_cli *c);
/* Takes ownership of the data folder. Waits up to five minutes for a check, cleanup or dry run, and
 * not at all for another owner. The error names the current owner. */
DR_MUST enum dr_code dr_cli_own(struct dr_cli *c, struct dr_err *err);
/* The same also on shared state, where dr_cli_own needs no folder. */
DR_MUST enum dr_code dr_cli_own_folder(struct dr_cli *c, struct dr_err *err);
/* The same, but other commands may work there too (engine/queue/neighbours.h). */
DR_MUST enum dr_code dr_cli_share(struct dr_cli *c, struct dr_err *err);
/* Takes the operation, or the whole folder if it needs that. */
DR_MUST enum dr_code dr_cli_take(struct dr_cli *c, const struct dr_op *op, struct dr_err *err);
/* The same, but sets c->is_following instead of failing when another process will do the work: a
 * daemon, or the run that waits in the pause of `op`. */
DR_MUST enum dr_code dr_cli_take_or_follow(struct dr_cli *c, const struct dr_op *op,
                                           struct dr_err *err);
/* The same for a plan, which is stored only if the work can begin. */
DR_MUST enum dr_code dr_cli_take_plan(struct dr_cli *c, const struct dr_admit_plan *plan,
                                      int64_t *op_id_out, struct dr_err *err);

/* --- catalog.c -------------------------------------------------------------------------------- */
/* Opens and locks the data folder, and puts its catalog of tables in c->context. With `is_looking`
 * (a dry run), a missing folder counts as an empty catalog and is not created. */
DR_MUST enum dr_code dr_cli_open_catalog(struct dr_cli *c, bool is_looking, struct dr_err *err);
/* Puts a read-only catalog in c->context, which needs no lock and creates nothing. */
void dr_cli_view_catalog(struct dr_cli *c);
void dr_cli_close_catalog(struct dr_cli *c);
