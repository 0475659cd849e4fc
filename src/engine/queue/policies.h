/* SPDX-License-Identifier: Apache-2.0 */
/* The records of retention policies and their runs. management/policy decides what they mean. Any
 * thread. Calls block. Texts are never NULL when read, and NULL is written as "". A time of 0 is
 * none. */
#pragma once

#include "base/mem.h"
#include "engine/queue/queue.h"

#define DR_HALT_PAUSED "paused"
#define DR_HALT_ROLLBACK "rollback"
#define DR_HALT_RESTORED "restored"
#define DR_RUN_OUT_OF_TIME "run_time" /* the cause of a run that has stopped at its run time */

#define DR_RUN_STATUS_MAP(X)                                                                       \
    X(QUEUED, "queued")                                                                            \
    X(PLANNING, "planning")                                                                        \
    X(WAITING, "waiting")                                                                          \
    X(RUNNING, "running")                                                                          \
    X(PAUSED, "paused")                                                                            \
    X(BLOCKED, "blocked")                                                                          \
    X(DONE, "done")                                                                                \
    X(NOTHING_DUE, "nothing_due")                                                                  \
    X(STOPPED, "stopped")                                                                          \
    X(FAILED, "failed")                                                                            \
    X(REJECTED, "rejected")                                                                        \
    X(SUPERSEDED, "superseded")                                                                    \
    X(ROLLED_BACK, "rolled_back")                                                                  \
    X(UNKNOWN, "unknown")

enum dr_run_status {
#define X(name, text) DR_RUN_##name,
    DR_RUN_STATUS_MAP(X)
#undef X
};
const char *dr_run_status_name(enum dr_run_status status);

/* schema_10.sql explains the fields of these two. Once a run has an operation, its seen_at is the
 * start of its last turn. */
struct dr_policy_row {
    const char *name, *source, *text, *job, *accepted;
    const char *halt, *halt_by, *halt_reason;
    const char *facts; /* JSON about its last plan, or ""; a row of policy_facts */
    int64_t lineage;   /* 0: there is no such row yet */
    int64_t version;   /* each write raises it above all others, and at least to this */
    bool is_removed;
    dr_wall_ms first_seen_at, due_upto, halt_at, success_at, waiting_since;
    dr_wall_ms measured_at, oldest_overdue, overdue_since;
};

struct dr_policy_run {
    int64_t id; /* 0: none */
    int64_t lineage, op_id;
    enum dr_run_status status;
    const char *policy, *by, *text, *job, *cause, *code, *reason, *approved_by, *holder;
    bool is_manual, is_success;
    dr_wall_ms due_at, started_at, ended_at, seen_at, cutoff, oldest_overdue;
    int64_t planned; /* -1: not known */
    int64_t items, held, allowed, tries;
};

struct dr_policy_rows {
    struct dr_policy_row *at;
    size_t count, room;
};
struct dr_policy_run_list {
    struct dr_policy_run *at;
    size_t count, room;
};

/* Each reader appends to its list, which the arena owns. */

/* By name: those with a version above `after`, or with a name only that one. */
DR_MUST enum dr_code dr_queue_policies(struct dr_queue *q, const char *name, int64_t after,
                                       struct dr_arena *a, struct dr_policy_rows *out,
                                       struct dr_err *err);
DR_MUST enum dr_code dr_queue_policy_of_run(struct dr_queue *q, int64_t run_id, struct dr_arena *a,
                                            struct dr_policy_rows *out, struct dr_err *err);
/* The policy that a rollback of the operation, or a restore from it, suspends. */
DR_MUST enum dr_code dr_queue_policy_of_op(struct dr_queue *q, int64_t op_id, struct dr_arena *a,
                                           struct dr_policy_rows *out, struct dr_err *err);
struct dr_policy_run_filter {
    int64_t lineage; /* 0: any */
    dr_wall_ms since;
    int64_t before; /* an id, or 0 */
    int64_t limit;
};
/* Newest first. */
DR_MUST enum dr_code dr_queue_policy_runs(struct dr_queue *q, const struct dr_policy_run_filter *f,
                                          struct dr_arena *a, struct dr_policy_run_list *out,
                                          struct dr_err *err);
DR_MUST enum dr_code dr_queue_policy_run_of_op(struct dr_queue *q, int64_t op_id,
                                               struct dr_arena *a, struct dr_policy_run_list *out,
                                               struct dr_err *err);
/* The newest run of each policy. */
DR_MUST enum dr_code dr_queue_last_policy_runs(struct dr_queue *q, struct dr_arena *a,
                                               struct dr_policy_run_list *out, struct dr_err *err);
/* Those that have not ended, and those whose operation has moved since they ended. */
DR_MUST enum dr_code dr_queue_open_policy_runs(struct dr_queue *q, struct dr_arena *a,
                                               struct dr_policy_run_list *out, struct dr_err *err);
/* Those that wait for an approval, and those that have failed since then. */
DR_MUST enum dr_code dr_queue_troubled_policy_runs(struct dr_queue *q, dr_wall_ms since,
                                                   struct dr_arena *a,
                                                   struct dr_policy_run_list *out,
                                                   struct dr_err *err);
DR_MUST enum dr_code dr_queue_has_policy_run(struct dr_queue *q, int64_t lineage, dr_wall_ms due_at,
                                             bool *has_out, struct dr_err *err);

/* dr_queue_is_outranked at the end of a turn: a policy then also makes way for another policy. */
DR_MUST enum dr_code dr_queue_is_turn_wanted(struct dr_queue *q, const struct dr_lease_rules *rules,
                                             const struct dr_lease *l, bool is_any_node,
                                             bool *is_out, struct dr_err *err);

/* A policy inside a transaction. Texts that are set must last until the transaction has ended. */
struct dr_policy_change {
    size_t index; /* of its name */
    dr_wall_ms now;
    struct dr_arena *arena; /* lasts as long as the transaction */
    struct dr_policy_row policy;
    struct dr_policy_run run; /* the one that was asked for, or the policy's newest */
    bool is_busy;             /* the operation of one of its runs has not ended */
    /* For the function to set: */
    bool is_changed;              /* write `policy` and `run` */
    struct dr_policy_run new_run; /* added if it has a `policy`; gets its id */
    const char *by, *audit;       /* a line for the audit, or NULL */
};
struct dr_policy_changes {
    const char *const *names; /* or NULL for the one policy that has the run `run_id` */
    size_t count;
    int64_t run_id;
    int64_t runs_kept; /* a new run removes the older ones beyond this */
    /* Called for each name, in the committer's thread and perhaps more than once. It must not call
     * the queue. A failure takes everything back. */
    enum dr_code (*change)(void *arg, struct dr_policy_change *c, struct dr_err *err);
    void *arg;
    int64_t new_run_id; /* set by the call */
};
/* One transaction. Durable. */
DR_MUST enum dr_code dr_queue_change_policies(struct dr_queue *q, struct dr_policy_changes *changes,
                                              struct dr_err *err);

/* Named texts about all policies. A missing one reads as "". */
DR_MUST enum dr_code dr_queue_policy_fact(struct dr_queue *q, const char *name,
                                          char value_out[DR_ERR_BYTES], struct dr_err *err);
/* Writes only if the value differs. Durable. */
DR_MUST enum dr_code dr_queue_set_policy_fact(struct dr_queue *q, const char *name,
                                              const char *value, struct dr_err *err);

/* What shows that the state was restored. */
struct dr_policy_versions {
    int64_t version;          /* the highest; it only grows */
    int64_t imported_op;      /* the newest operation that has run elsewhere, or 0 */
    char copy[DR_NAME_BYTES]; /* differs in a copy of the file or of the database */
};
DR_MUST enum dr_code dr_queue_policy_versions(struct dr_queue *q, struct dr_policy_versions *out,
                                              struct dr_err *err);
