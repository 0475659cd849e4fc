/* SPDX-License-Identifier: Apache-2.0 */
/* Starts the runs of policies. A thread watches the file and the clock, and each plan has a thread
 * of its own. The operations are left to a pool. Any thread may call these. */
#pragma once

#include <stdatomic.h>

#include "engine/operation/error_source.h"
#include "engine/request/request.h"
#include "engine/runner.h"
#include "management/policy/file.h"
#include "obs/log.h"

struct dr_prepared;

struct dr_policy_sight {
    dr_wall_ms new_upto; /* a new policy has had its runs up to this time */
    bool is_looking;     /* nothing will run, so a new policy may still be edited freely */
};
/* Records the file's policies in the queue, and suspends all policies if the state was restored.
 * Blocks. Policies that have left the file are marked as removed, and their runs without an
 * operation end. A waiting run whose edit was taken back is queued again. Records the file's path,
 * and clears its error. */
DR_MUST enum dr_code dr_policy_sync(struct dr_queue *q, const struct dr_policy_set *set,
                                    const struct dr_policy_sight *sight, struct dr_err *err);
/* Whether the queue has recorded this file before. May allocate in set->arena. */
DR_MUST enum dr_code dr_policy_is_recorded(struct dr_queue *q, const struct dr_policy_set *set,
                                           bool *is_out, struct dr_err *err);
/* The `new_upto` of a daemon: the present minute is still due. */
dr_wall_ms dr_policy_minute_before(dr_wall_ms now);
/* That of a command, which may run only once a day. */
dr_wall_ms dr_policy_new_upto(const struct dr_policy_set *set, dr_wall_ms now);
/* Records why the file is wrong, for lists and alerts. dr_policy_sync clears it. `path` may be
 * NULL. */
DR_MUST enum dr_code dr_policy_note_wrong_file(struct dr_queue *q, const char *path,
                                               const char *why, struct dr_err *err);
/* Copies the progress and the results of operations into the records of their runs. First suspends
 * all policies if the state was restored. Starts the operations that are tied to a run but still on
 * hold, and stops those of suspended policies. */
DR_MUST enum dr_code dr_policy_settle(struct dr_queue *q, struct dr_err *err);
/* Sets *why_out (dr_free) to why the policy's next run would wait for an approval with this plan,
 * or to NULL. May plan variants of the job (dr_job_plan), and replace the plan by the one that
 * would run. Changes no policy or run. */
DR_MUST enum dr_code dr_policy_predict(struct dr_queue *q, const struct dr_job_rules *rules,
                                       const struct dr_context *context, const struct dr_policy *p,
                                       struct dr_prepared *plan, char **why_out,
                                       struct dr_err *err);
/* dr_job_prepare for a policy. It may find no collection yet, or no item that has its field. After
 * a failure it plans further dry runs, sets out->refusals, and appends them to the message. */
DR_MUST enum dr_code dr_policy_prepare(const struct dr_job_rules *rules,
                                       const struct dr_context *context, json_t *job,
                                       bool is_dry_run, struct dr_prepared *out,
                                       enum dr_error_source *error_source_out, struct dr_err *err);
/* The error of a run, given as JSON, whose plan has failed. */
enum dr_code dr_policy_failure(const json_t *run, enum dr_error_source *error_source_out);

/* The runner borrows all of it. */
struct dr_policy_runner_config {
    struct dr_queue *queue;
    const struct dr_context *context;
    const struct dr_job_rules *rules;
    struct dr_log *log;
    /* A daemon reads and reloads `path`, or without one the file in its data folder. It acts only
     * while it leads. */
    const char *path;
    atomic_bool *is_loading; /* cleared once the queue has its policies; may be NULL */
    /* A command brings a set that it has synced. It starts what is due at `due_at` (0: nothing),
     * and what is queued for the policy `name` (NULL: all). */
    const struct dr_policy_set *set;
    dr_wall_ms due_at;
    const char *name;
};

struct dr_policy_runner;
DR_MUST enum dr_code dr_policy_runner_start(const struct dr_policy_runner_config *c,
                                            struct dr_policy_runner **out, struct dr_err *err);
/* Accepts NULL. A plan that does not end within a moment is abandoned, and made again later. That
 * sets dr_policy_has_stragglers, and `r` is then not freed. */
void dr_policy_runner_stop(struct dr_policy_runner *r);
/* Whether the thread of an abandoned plan still uses the queue and the configuration. The process
 * must then end without releasing them. */
bool dr_policy_has_stragglers(void);

/* What a command's runner has found in its last round. */
struct dr_policy_progress {
    bool is_planning;
    struct dr_err err; /* of the round */
    json_t *started;   /* the ids of the runs that it has started */
    json_t *active;    /* {"run", "operation"} of its policies' runs that move; 0 while planning */
};
/* Release the two lists with json_decref. */
void dr_policy_runner_progress(struct dr_policy_runner *r, struct dr_policy_progress *out);
/* Whether it is the operation of a policy on one of the set's stores. It does not block. */
bool dr_policy_runner_has_op(struct dr_policy_runner *r, int64_t op_id);
