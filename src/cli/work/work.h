/* SPDX-License-Identifier: Apache-2.0 */
/* Working on a stored operation, or following whoever does, up to its ending and its report. */
#pragma once

#include "cli/invocation/invocation.h"
#include "engine/plan/builder.h"
#include "engine/worker/worker.h"

struct dr_expiry; /* engine/expiry/expiry.h */

/* --- follow.c --------------------------------------------------------------------------------- */
/* Prints the warnings that arose while it ran, or only while it was rolled back. */
void dr_cli_warn_of_run(const struct dr_cli *c, int64_t op_id, bool is_only_undo,
                        const char *prefix);
/* The command that rolls it back, if one does. */
void dr_cli_say_undo(const struct dr_cli *c, const struct dr_op *op);
/* Run the pool as owner until the operation ends (0: until nothing is left, or for ever), showing
 * progress. DR_STOPPED when the operator interrupted it. */
DR_MUST enum dr_code dr_cli_pool(struct dr_cli *c, int64_t op_id, bool is_forever,
                                 struct dr_err *err);
/* Follows an operation that another process runs, until it ends (*ended_out) or that process exits.
 * With `waits_in_pause`, a pause by a user does not count as an end. Without it, as for watch, this
 * also waits while no process is at work. */
DR_MUST enum dr_code dr_cli_follow(struct dr_cli *c, int64_t op_id, bool waits_in_pause,
                                   bool *ended_out, struct dr_err *err);
/* The same through the daemon's API. *op_json is the operation as last seen, or NULL. */
DR_MUST enum dr_code dr_cli_follow_there(struct dr_cli *c, int64_t op_id, bool waits_in_pause,
                                         json_t **op_json, struct dr_err *err);
/* Say how it ended (summary, or the status as JSON) and give the exit code. */
DR_MUST enum dr_code dr_cli_conclude(struct dr_cli *c, int64_t op_id, bool is_undo_asked,
                                     int *exit_out, struct dr_err *err);
/* As dr_cli_pool, but also for the operations that `choice` names. */
DR_MUST enum dr_code dr_cli_pool_of_choice(struct dr_cli *c, int64_t op_id,
                                           const struct dr_pool_choice *choice, struct dr_err *err);

/* --- halt.c ----------------------------------------------------------------------------------- */
#define DR_CLI_BY_KEYBOARD "Ctrl-C" /* the reason of a request */
/* After a signal: whether it is meant to end the work, and not only this command. */
bool dr_cli_must_halt(const struct dr_cli *c);
/* The same, and another process works on the operation or would take it over now. */
bool dr_cli_is_taken_over(const struct dr_cli *c, int64_t op_id);
/* Pauses an operation that another process runs, and waits for its batch. DR_STOPPED says how to go
 * on, or that the work goes on. DR_OK if the operation has ended meanwhile. */
DR_MUST enum dr_code dr_cli_halt(struct dr_cli *c, int64_t op_id, struct dr_err *err);
/* The same through the daemon's API. Replaces *op_json. */
DR_MUST enum dr_code dr_cli_halt_there(struct dr_cli *c, int64_t op_id, json_t **op_json,
                                       struct dr_err *err);
DR_MUST enum dr_code dr_cli_fail_unwatched(int64_t op_id, struct dr_err *err); /* DR_STOPPED */
bool dr_cli_is_paused_rollback(const struct dr_op *op);

/* --- interrupt.c ------------------------------------------------------------------------------ */
/* After a signal has ended the work on an operation (0: on all): DR_STOPPED, with what may follow.
 * If that was Ctrl-C on a terminal, the second first offers to stop or undo the operation. */
DR_MUST enum dr_code dr_cli_fail_interrupted(const struct dr_cli *c, int64_t op_id,
                                             struct dr_err *err);
DR_MUST enum dr_code dr_cli_offer_stop(struct dr_cli *c, int64_t op_id, struct dr_err *err);

/* --- undo.c ----------------------------------------------------------------------------------- */
/* Runs a rollback that was asked for, or follows its owner and takes over if the owner dies. In a
 * daemon it only sets c->served->follow_id, and the client follows. */
DR_MUST enum dr_code dr_cli_undo_to_the_end(struct dr_cli *c, const struct dr_op *op,
                                            struct dr_err *err);
/* A whole rollback that is confirmed already. */
DR_MUST enum dr_code dr_cli_undo(struct dr_cli *c, const struct dr_op *op, struct dr_err *err);

/* --- report.c --------------------------------------------------------------------------------- */
/* Whether the file of --report can be written; asked before anything is done. */
DR_MUST enum dr_code dr_cli_check_report(struct dr_cli *c, struct dr_err *err);
/* Replaces an earlier run's report when this command fails without writing one. */
void dr_cli_report_failure(const struct dr_cli *c, const char *reason);
/* These write the --report file, if any, for a dry run or a finished operation. A write error does
 * not replace a failing `rc` or `exit_code`. */
DR_MUST enum dr_code dr_cli_report_plan(struct dr_cli *c, const struct dr_plan *plan,
                                        uint64_t took_ms, struct dr_err *err);
DR_MUST enum dr_code dr_cli_report_op(struct dr_cli *c, int64_t op_id, enum dr_code rc,
                                      int exit_code, struct dr_err *err);
DR_MUST enum dr_code dr_cli_report_nothing_due(struct dr_cli *c, const json_t *summary,
                                               uint64_t took_ms, struct dr_err *err);
/* Prints the result of dr_job_nothing_due_json as one line, or as JSON. */
DR_MUST enum dr_code dr_cli_say_nothing_due(struct dr_cli *c, json_t *result, struct dr_err *err);
/* The table of collections and nodes, on standard error. */
void dr_cli_say_account(struct dr_cli *c, int64_t op_id);
/* Strategies, warnings and sums by shard into the log, if there is one already. */
void dr_cli_log_plan(struct dr_cli *c, const struct dr_plan *plan);
/* Logs the start and end of a run. op_id is 0 for a dry run. */
void dr_cli_log_begin(struct dr_cli *c, const char *kind, const char *target, int64_t op_id);
void dr_cli_log_end(struct dr_cli *c, int64_t op_id, const char *status, dr_mono_ms begin);

/* --- glimpses.c ------------------------------------------------------------------------------- */
/* Removes what the operation's checks have read from this process's memory. NULL if there is
 * nothing, or if the client may not read rows. Release it with json_decref. */
json_t *dr_cli_take_glimpses(struct dr_cli *c, int64_t op_id);
void dr_cli_print_glimpses(const json_t *list); /* on standard output; accepts NULL */

/* --- erasure_end.c ---------------------------------------------------------------------------- */
/* After an erasure, and before its certificate is shown. A failure is a warning. */
void dr_cli_call_parties(struct dr_cli *c, int64_t op_id);
/* For an operation that is done. If it is an erasure that is not verified, prints the verdict and
 * then one line with the next step, also with --quiet. May change *exit_out. */
void dr_cli_conclude_erasure(struct dr_cli *c, int64_t op_id, int *exit_out);
/* Makes the erasures final that are due, and sends the notifications. */
DR_MUST enum dr_code dr_cli_close_erasures(struct dr_cli *c, const struct dr_expiry *expiry,
                                           struct dr_err *err);
/* Sends the notifications of erasures that have become final, unless a daemon will. */
void dr_cli_notify_final(struct dr_cli *c);
