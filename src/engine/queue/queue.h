/* SPDX-License-Identifier: Apache-2.0 */
/* The durable queue: operations, their steps, leases, undo, cleanup records, audit.
 *
 * It lives in DIR/queue.db (SQLite), or in PostgreSQL as shared state (shared.h). Several threads
 * and several processes may use one data folder; only the *owner* (who holds DIR/owner.lock) runs
 * steps, the others put operations and set desired states, which the owner obeys. All writes of a
 * process go through one committer thread that puts whatever is waiting into one transaction: one
 * fsync covers many leases, saves and completions. A call marked "durable" returns after that
 * fsync; one marked "posted" returns at once and a later failure shows at the lease's next call or
 * in dr_queue_flush.
 *
 * Status of a step moves only through the table in engine/queue/moves.c (drawn there):
 *   created -> leased -> processed; leased -> created (released) | waiting (retry at) |
 *   unknown (probe first) | failed (quarantine); failed -> created (re-driven);
 *   created|waiting|unknown -> cancelled (stopped; also never touched and rolled back);
 *   cancelled -> created (a stopped operation runs again);
 *   processed|touched -> undoing -> undone | undo_failed; undo_failed -> undoing (re-driven);
 *   undone -> undoing (another round of the rollback). */
#pragma once

#include <stdint.h>

#include "base/cipher.h"
#include "base/clock.h"
#include "base/err.h"
#include "base/json.h"
#include "engine/plan/plan.h"
#include "engine/queue/cause.h"

constexpr int DR_PAGE = 64; /* operations, steps and audit rows read at a time */

constexpr size_t DR_NAME_BYTES = 128;
constexpr int DR_REASON_BYTES = 512;
constexpr int DR_URL_BYTES = 4097;
constexpr size_t DR_BRAKE_NAME_BYTES = 32;
constexpr size_t DR_UID_BYTES = 33;
constexpr size_t DR_ARCHIVE_URL_BYTES = 512;

/* clang-format off */
#define DR_STEP_STATUS_MAP(X)       \
    X(CREATED, "created")           \
    X(LEASED, "leased")             \
    X(WAITING, "waiting")           \
    X(UNKNOWN, "unknown")           \
    X(FAILED, "failed")             \
    X(PROCESSED, "processed")       \
    X(CANCELLED, "cancelled")       \
    X(UNDOING, "undoing")           \
    X(UNDONE, "undone")             \
    X(UNDO_FAILED, "undo_failed")
/* clang-format on */
enum dr_step_status : uint32_t {
#define X(name, text) DR_S_##name,
    DR_STEP_STATUS_MAP(X)
#undef X
        DR_S_COUNT
};
const char *dr_step_status_name(enum dr_step_status s);

/* The state that the operator has asked for. The status shows what has been reached. */
enum dr_desired_state : uint32_t {
    DR_DESIRED_UNAPPROVED, /* planned and stored, not approved */
    DR_DESIRED_RUN,
    DR_DESIRED_PAUSE,
    DR_DESIRED_STOP,     /* finish the batch, keep what is done, cancel the rest */
    DR_DESIRED_ROLLBACK, /* stop, then undo everything */
    DR_DESIRED_COUNT
};
const char *dr_desired_state_name(enum dr_desired_state w);

/* clang-format off */
#define DR_OP_STATUS_MAP(X)                  \
    X(PLANNED, "planned")                    \
    X(QUEUED, "queued")                      \
    X(RUNNING, "running")                    \
    X(PAUSING, "pausing")                    \
    X(PAUSED, "paused")                      \
    X(STOPPING, "stopping")                  \
    X(STOPPED, "stopped")                    \
    X(BLOCKED, "blocked")                    \
    X(DONE, "done")                          \
    X(ROLLING_BACK, "rolling back")          \
    X(ROLLED_BACK, "rolled back")            \
    X(ROLLBACK_BLOCKED, "rollback blocked")
/* clang-format on */
enum dr_op_status {
#define X(name, text) DR_O_##name,
    DR_OP_STATUS_MAP(X)
#undef X
        DR_O_COUNT
};
const char *dr_op_status_name(enum dr_op_status s);
bool dr_op_status_is_final(enum dr_op_status s); /* stopped, done, rolled back */
/* Whether only an operator can make it progress: it is final, planned, paused or blocked. */
bool dr_op_status_is_resting(enum dr_op_status s);

/* Where an imported operation comes from; zeroed for any other. It can only be rolled back. */
struct dr_origin {
    char installation[DR_UID_BYTES];
    int64_t op_id;                          /* its number in the archive's files */
    int64_t step_shift;                     /* a step's id here minus its id in the archive */
    char archive_url[DR_ARCHIVE_URL_BYTES]; /* of any operation; "": the data folder */
};

struct dr_op {
    int64_t id;
    char uid[DR_UID_BYTES];    /* random, in hexadecimal; "" if stored by version 0.2 or before */
    char group[DR_NAME_BYTES]; /* operation_group, unique: KIND-TARGET-NUMBER */
    char kind[DR_NAME_BYTES];
    char target[DR_NAME_BYTES];
    char store_url[DR_URL_BYTES];
    enum dr_desired_state desired_state;
    char requested_by[DR_NAME_BYTES]; /* user@host of the last request */
    char request_reason[DR_REASON_BYTES];
    enum dr_cause pause_cause; /* of a pause, or of a stop by drover itself; else none */
    enum dr_op_status status;  /* derived from the desired state and the counts */
    int32_t priority;
    bool is_irreversible;
    bool is_atomic;         /* rolls itself back when a step ends in quarantine */
    bool is_past_no_return; /* a step without a rollback command has begun */
    int64_t rollback_to;    /* step id: a partial rollback undoes the steps after it; 0: all */
    uint32_t stage;         /* the lowest stage with an unfinished step */
    dr_wall_ms created_at, started_at, ended_at, progress_at; /* 0: not yet */
    dr_wall_ms wanted_since;  /* when it was stored, or last asked to run */
    dr_wall_ms archive_until; /* undo data is kept at least until then; 0: no archive */
    bool is_archive_expired;
    bool is_kept_for_tier; /* the archive stays as long as a cold tier has its rows */
    struct dr_origin origin;
    int64_t source_op; /* the operation whose archive it reads, or 0 */
    /* An operation that reads this one's archive and has not ended; or else its parent, until that
     * one's archive has expired; or 0. */
    int64_t needed_by;
    int64_t parent_id, parent_step; /* what started it (children.h), or 0 */
    bool has_children;
    bool is_summarized; /* its stored summary has its stamp */
    uint64_t plan_hash;
    uint64_t steps;             /* in all */
    uint64_t count[DR_S_COUNT]; /* steps by status */
    uint64_t items_estimated, items_done, items_undone, items_conflict, items_misfit, items_damaged;
    uint64_t items_skipped;  /* by an update that has ended, and is not rolled back */
    uint64_t items_left_out; /* items of erased people, which were not restored */
    uint32_t undo_round;   /* of its rollback, from 0; the four counts of items are this round's */
    double scanned;        /* share of the work that is done, where scans have measured it; or 0 */
    uint64_t scan_left_ms; /* with `scanned`: the time that the rest will take; 0: not known */
    char waiting[DR_REASON_BYTES];           /* why it is waiting, or "" */
    enum dr_cause waiting_cause;             /* the same for programs */
    char waiting_brake[DR_BRAKE_NAME_BYTES]; /* with DR_CAUSE_BRAKE: its name (store/brake.h) */
    uint64_t tuning_version;                 /* goes up with each change */
    int64_t stamp;                           /* changes when its summary must (summaries.h) */
};

/* The requested_by of an operation that paused itself at a limit. */
#define DR_BY_GUARD "drover"
/* Whether a person paused it, and so can be expected to resume it. Pure. */
bool dr_op_is_paused_by_person(const struct dr_op *op);

/* Whether its rollback, or a restore, has ended with misfits or damage. Its status is "rollback
 * blocked" or "blocked" then, although no step is quarantined and ended_at is set. Pure. */
bool dr_op_is_incomplete(const struct dr_op *op);

/* Derive the status. Pure. */
enum dr_op_status dr_op_status_of(enum dr_desired_state desired_state,
                                  const uint64_t count[DR_S_COUNT]);

struct dr_step {
    int64_t id, op_id;
    enum dr_step_kind kind;
    enum dr_step_status status;
    uint32_t stage;
    int32_t priority;
    int64_t wait_for_id, rollback_wait_for_id; /* step ids, 0: none */
    uint32_t tries;
    uint64_t estimated, done, undone;
    dr_wall_ms created_at, updated_at, next_attempt_at;
    uint64_t duration_ms;
    char node[DR_NAME_BYTES];
    char title[256];
    char lease_owner[DR_NAME_BYTES];
    char last_error[DR_REASON_BYTES];
    enum dr_code last_error_code;        /* DR_OK: no error, or none recorded */
    char waits_because[DR_REASON_BYTES]; /* "waits for step 12, which is quarantined"; "" if not */
    int64_t waits_for_step;              /* the same for programs: a step's id, or 0 */
    int64_t waits_for_stage;             /* or else a stage, or -1 */
};

struct dr_erasure_draft;
struct dr_queue;
struct dr_spool;
struct dr_tier_put;

/* Open DIR/queue.db, making or migrating it. A newer schema than this build knows is DR_UNSUPPORTED
 * with a clear message and nothing touched; a damaged file is DR_CORRUPT; `must_exist` makes a
 * missing one DR_NOT_FOUND. Starts the committer thread. */
DR_MUST enum dr_code dr_queue_open(const char *data_dir, bool must_exist, struct dr_queue **out,
                                   struct dr_err *err);
/* Flushes, stops the committer. Accepts NULL. */
void dr_queue_close(struct dr_queue *q);
const char *dr_queue_data_dir(const struct dr_queue *q);
/* Whether it lives in PostgreSQL, where other machines use it too. */
bool dr_queue_is_shared(const struct dr_queue *q);
/* The clock of its stored times: the database's for shared state. Sends no statement. */
dr_wall_ms dr_queue_now(const struct dr_queue *q);
/* The random id of the data folder or shared state, in hexadecimal. */
const char *dr_queue_installation(const struct dr_queue *q);
/* Takes the data folder's exclusive lock until the queue is closed. DR_BUSY names the process that
 * has it. Steps that earlier owners had leased become `unknown`. */
DR_MUST enum dr_code dr_queue_own(struct dr_queue *q, struct dr_err *err);
/* Whether another process owns the folder. `holder` gets "pid 123 on host, drover run". */
bool dr_queue_is_owned(const struct dr_queue *q, char *holder, size_t holder_bytes);
/* The owner says, once, what it works on: one operation, or everything as a daemon whose API is at
 * `url` (NULL: it has none). If that cannot be written, others only see a folder in use. */
void dr_queue_announce_op(struct dr_queue *q, int64_t op_id);
void dr_queue_announce_daemon(struct dr_queue *q, const char *url);
struct dr_owner {
    char holder[2 * DR_NAME_BYTES];
    char url[DR_NAME_BYTES]; /* of its API, or "" */
    bool is_daemon;
    int64_t op_id; /* the only operation it works on, or 0 */
};
/* What another process that owns the folder has announced. */
void dr_queue_owner(const struct dr_queue *q, struct dr_owner *out);
/* The same without a queue, for a process that owns the folder alone. */
void dr_queue_owner_of_folder(const char *data_dir, struct dr_owner *out);

/* --- putting ------------------------------------------------------------------------------- */
#define DR_ASKED_KEY "asked_hash" /* in summary_json: tells jobs apart */
struct dr_put {
    const char *kind;
    const char *target;
    const char *store_url;
    const struct dr_store_identity *store; /* or NULL */
    const char *request_json;              /* the job as given */
    const char *summary_json;              /* dr_plan_to_json without steps, or NULL */
    const char *tuning_json;               /* or NULL */
    int32_t priority;
    enum dr_desired_state desired_state; /* HOLD or RUN */
    bool is_irreversible;
    uint64_t plan_hash;
    uint32_t archive_days;  /* 0: nothing is archived */
    bool is_atomic;         /* a step that ends in quarantine rolls the operation back */
    uint32_t give_up_s;     /* a step that has failed for so long (busy, unreachable) goes to
                               quarantine; 0: never, it is tried again as long as it takes */
    int64_t no_return_from; /* number of the first step that may have no rollback command, the
                               point of no return; 0: there is none */
    /* The operation whose archive it reads, or 0. That archive cannot expire until this one has
     * ended. DR_REFUSED if it has expired already. */
    int64_t source_op;
    bool spares_policy;          /* the items go where the policy of source_op cannot reach them */
    const char *by;              /* user@host */
    const char *idempotency_key; /* or NULL: a second put with the same key gives the first's id */
    const struct dr_spool *slices; /* engine/request/slices.h; or NULL */
    /* An encrypted operation has both before it is stored (engine/encryption/encryption.h). */
    int64_t op_id;           /* from dr_queue_reserve_number; 0: the next */
    const char *uid;         /* NULL: a random one */
    const char *archive_url; /* NULL: the data folder */
    /* Of a child (children.h), or 0. DR_STOPPED unless that step is running without a child. */
    int64_t parent_id, parent_step;
    const struct dr_erasure_draft *erasure; /* erasures.h; or NULL */
    const struct dr_tier_put *tier;         /* tier.h; or NULL */
};
/* Slice `n` of an operation, from 0. Free it with dr_free. DR_NOT_FOUND once it is removed. */
DR_MUST enum dr_code dr_queue_slice(struct dr_queue *q, int64_t op_id, uint64_t n, char **out,
                                    struct dr_err *err);
struct dr_lease;
/* Stores slices of a running operation from the number `first` on, in place of any that it has
 * there. DR_LOST without the lease. Durable. */
DR_MUST enum dr_code dr_queue_put_slices(struct dr_queue *q, const struct dr_lease *l,
                                         uint64_t first, const struct dr_spool *slices,
                                         struct dr_err *err);
/* Stores an operation and all steps from `next` in one transaction, with one step in memory at a
 * time. DR_REFUSED for a step without rollback_query, unless is_irreversible. wait_for may only
 * name lower step numbers. Durable. */
DR_MUST enum dr_code dr_queue_put(struct dr_queue *q, const struct dr_put *put,
                                  enum dr_code (*next)(void *arg, struct dr_plan_step *step,
                                                       bool *has_out, struct dr_err *err),
                                  void *arg, int64_t *op_id_out, struct dr_err *err);

/* --- leasing (owner only) -------------------------------------------------------------------- */
/* How far the scan of a step's node is, including the passes and the check still to come. */
struct dr_scan_progress {
    uint32_t pass;
    double share;     /* of the work that was left when this pass began; 0: nothing to store */
    uint64_t left_ms; /* 0: not known */
};

struct dr_checkpoint {       /* a step's saved progress */
    uint64_t done;           /* items erased so far (forward) */
    uint64_t undone;         /* items put back so far (undo) */
    uint64_t conflicts;      /* items not restored because their key is taken */
    uint64_t misfits;        /* items that today's schema rejects or would alter */
    uint64_t damaged;        /* items whose archived bytes cannot be read */
    uint64_t archive_bytes;  /* acknowledged length of the step's archive segment */
    uint64_t archive_frames; /* frames in it whose batch is known to be erased or resolved */
    uint64_t undo_position;  /* undo: frames put back so far, counted from the last */
    uint64_t expected;       /* replaces the estimate of the step if `has_expected` */
    bool has_expected;
    struct dr_scan_progress scan;
    uint32_t pass; /* erase: number of the pass over the range */
    void *cursor;  /* opaque; owned by the lease */
    size_t cursor_len;
};

struct dr_lease {
    int64_t step_id, op_id;
    char op_uid[DR_UID_BYTES];
    struct dr_origin origin;
    uint32_t undo_round;
    uint64_t token; /* fencing: only the newest token may save or finish */
    bool is_undo;
    bool needs_probe; /* the last try's outcome is unknown: probe before acting */
    enum dr_step_kind kind;
    uint32_t tries;           /* attempts before this one that failed in a row */
    uint32_t give_up_s;       /* of the operation; 0: never */
    dr_wall_ms failing_since; /* of the first of the consecutive failures; 0: none */
    uint32_t crash_count;     /* consecutive workers that died or hung without progress */
    int32_t priority;         /* of the operation */
    uint64_t estimated;
    struct dr_checkpoint checkpoint; /* the lease owns its cursor */
    char *node;
    char *query;
    char *rollback_query; /* NULL: none */
    char *cleanup;        /* NULL: none */
    char *store_url;
    bool has_new_url;         /* the operator has replaced the plan's URL */
    bool has_tier;            /* its operation has a cold tier, or restores from one */
    dr_mono_ms until;         /* after this moment the lease must not be used any more */
    struct dr_cipher_key key; /* not stored; set by dr_encryption_open_lease */
    bool is_for_child;        /* not stored; set by dr_child_batch */
    bool is_child_waiting;    /* the same */
    bool is_node_blameless;   /* not stored; what has failed is not its node */
};
void dr_lease_fini(struct dr_lease *l); /* frees what it owns; fine on a zeroed one */

struct dr_lease_rules {
    const char *worker;        /* "host:pid:thread" */
    uint32_t lease_ms;         /* default 8000: a dead worker is replaced in under 10 s */
    uint32_t per_node_default; /* steps at once per node where the operation says nothing else */
    /* May a step of this operation on this node start now? NULL: always. Called by the committer
     * thread; must not call the queue. */
    bool (*may_start)(void *arg, int64_t op_id, const char *store_url, const char *node);
    void *may_start_arg;
    int64_t only_op; /* lease only from this operation and its children; 0: from all */
};
/* Lease up to `max` runnable steps (1 for erase work; more only makes sense for tiny steps):
 * operations by priority, then age; forward steps of the lowest open stage; undo steps in reverse
 * order of id and stage, honouring rollback_wait_for. Steps leased in one call for one node count
 * once against the per-node limit only if max > 1. Records cleanup rows of these steps in the same
 * transaction. Sets *count_out to 0 when nothing is runnable. Durable. */
DR_MUST enum dr_code dr_queue_lease(struct dr_queue *q, const struct dr_lease_rules *rules,
                                    struct dr_lease *lease, uint32_t max, uint32_t *count_out,
                                    struct dr_err *err);
/* Whether an operation of higher priority has a step that could run on the lease's node now, or
 * with `is_any_node` on any node that has room. */
DR_MUST enum dr_code dr_queue_is_outranked(struct dr_queue *q, const struct dr_lease_rules *rules,
                                           const struct dr_lease *l, bool is_any_node, bool *is_out,
                                           struct dr_err *err);
/* Extends the lease. DR_LOST if another worker has taken the step. Durable. */
DR_MUST enum dr_code dr_queue_renew(struct dr_queue *q, struct dr_lease *l, uint32_t lease_ms,
                                    struct dr_err *err);
/* Saves the cursor and counts, and extends the lease. DR_LOST for an old token. Durable with
 * `is_durable`, otherwise posted. */
DR_MUST enum dr_code dr_queue_save(struct dr_queue *q, struct dr_lease *l, uint32_t lease_ms,
                                   bool is_durable, struct dr_err *err);

enum dr_outcome {
    DR_OUT_DONE,       /* processed, or undone */
    DR_OUT_RELEASE,    /* put back as it is: pause, preemption, shutdown */
    DR_OUT_RETRY,      /* failed, try again at `next_attempt_at` */
    DR_OUT_UNKNOWN,    /* outcome not seen: probe at `next_attempt_at` */
    DR_OUT_QUARANTINE, /* keeps failing or cannot heal: failed, or undo_failed */
};
struct dr_finish {
    enum dr_outcome outcome;
    dr_wall_ms next_attempt_at; /* RETRY, UNKNOWN */
    const char *error;          /* RETRY, UNKNOWN, QUARANTINE: one line */
    enum dr_code error_code;    /* with `error` */
    bool is_braked;             /* RETRY: the step was braked, which does not count as a failure */
    uint64_t duration_ms;       /* added to the step's duration */
};
/* Ends the lease, and saves its checkpoint. DR_LOST for an old token. Durable or posted. */
DR_MUST enum dr_code dr_queue_finish(struct dr_queue *q, struct dr_lease *l,
                                     const struct dr_finish *f, bool is_durable,
                                     struct dr_err *err);
/* Wait until everything posted so far is durable; the first posted failure since the last flush. */
DR_MUST enum dr_code dr_queue_flush(struct dr_queue *q, struct dr_err *err);
/* Moves steps with an expired lease to `unknown`, and steps whose retry is due to `created`. Counts
 * them. The owner calls it about every 200 ms. */
DR_MUST enum dr_code dr_queue_sweep(struct dr_queue *q, uint64_t *moved_out, struct dr_err *err);

/* --- control (any process) ------------------------------------------------------------------- */
/* Sets the desired state. DR_REFUSED, with the reason, if that is impossible, such as resuming a
 * finished operation or rolling back without an archive. Running a stopped one requeues its
 * cancelled steps. DR_NOT_FOUND for an unknown id. Durable and audited. */
DR_MUST enum dr_code dr_queue_set_desired_state(struct dr_queue *q, int64_t op_id,
                                                enum dr_desired_state desired_state, const char *by,
                                                const char *reason, struct dr_err *err);
/* drover itself pauses for DR_CAUSE_MAX_ITEMS or DR_CAUSE_DRIFT. For DR_CAUSE_RUN_TIME it stops,
 * unless the operation is no longer queued or running. Owner only. */
DR_MUST enum dr_code dr_queue_pause_at_limit(struct dr_queue *q, int64_t op_id, enum dr_cause cause,
                                             const char *reason, struct dr_err *err);
/* DR_DESIRED_ROLLBACK by the cleanup, for a failed operation. Sets is_cleanup in the history. */
DR_MUST enum dr_code dr_queue_rollback_as_cleanup(struct dr_queue *q, int64_t op_id, const char *by,
                                                  const char *reason, struct dr_err *err);
/* Whether another round of its rollback could bring anything back. */
DR_MUST enum dr_code dr_queue_can_repeat(struct dr_queue *q, int64_t op_id, bool *can_out,
                                         struct dr_err *err);
struct dr_rollback_order {
    /* 0: everything. Otherwise this step stays done, and those of higher ids and stages are undone.
     * The operation is "stopped" afterwards and may run on, or be rolled back further. */
    int64_t to_step;
    const char *fit_json;  /* replaces the options of its rollback (dr_fit_check), unless NULL */
    const char *store_url; /* replaces its URL, unless NULL; the caller has checked it */
    const char *dest_url;  /* the same for the "dest" of its job */
    const char *identity;  /* with store_url: the same for the words of its database */
    const char *by, *reason;
    bool resets_fit; /* children forget their own options too */
};
/* Asks for a rollback, or for another round of one that has ended or is blocked. One that is under
 * way goes on with the new options and URL. DR_REFUSED as for DR_DESIRED_ROLLBACK, and when a step
 * that stays would wait for one that goes. All or nothing. Durable; in the audit. */
DR_MUST enum dr_code dr_queue_rollback(struct dr_queue *q, int64_t op_id,
                                       const struct dr_rollback_order *desired_state,
                                       struct dr_err *err);
/* DR_REFUSED, with the reason, if the operation cannot be rolled back. Changes nothing. */
DR_MUST enum dr_code dr_queue_check_rollback(struct dr_queue *q, int64_t op_id, struct dr_err *err);
struct dr_undo_facts {
    json_t *fit;                    /* or NULL; release it with json_decref */
    struct dr_store_identity store; /* as the plan found it, without a history */
};
DR_MUST enum dr_code dr_queue_undo_facts(struct dr_queue *q, int64_t op_id,
                                         struct dr_undo_facts *out, struct dr_err *err);
/* Records a node's history (dr_store_identity) during a rollback. If this round has seen another,
 * one more round follows. DR_CONFLICT when that has happened too often in a row. Durable. */
DR_MUST enum dr_code dr_queue_note_history(struct dr_queue *q, int64_t op_id, const char *node,
                                           const char *history, struct dr_err *err);
/* Once no erase step waits for its undo any more: replaces `node` by the next one, in the order of
 * names, whose history this round has recorded. Start with "". It is "" when there is none. */
DR_MUST enum dr_code dr_queue_next_restored_node(struct dr_queue *q, int64_t op_id,
                                                 char node[DR_NAME_BYTES], struct dr_err *err);
/* A copy of the next erase step with an id above `after` that has begun, as if it were leased for a
 * new round of the undo. Nothing is leased. step_id is 0 when there is none. See dr_lease_fini. */
DR_MUST enum dr_code dr_queue_peek_undo(struct dr_queue *q, const struct dr_op *op, int64_t after,
                                        struct dr_lease *out, struct dr_err *err);
/* Store changed tuning (whole JSON, checked by the caller) and priority; bumps tuning_version. */
DR_MUST enum dr_code dr_queue_tune(struct dr_queue *q, int64_t op_id, const char *tuning_json,
                                   int32_t priority, const char *by, struct dr_err *err);
struct dr_waiting {
    enum dr_cause cause;
    enum dr_brake brake;          /* with DR_CAUSE_BRAKE */
    char reason[DR_REASON_BYTES]; /* for people */
};
/* Notes why an operation is waiting; a zeroed struct clears it. Cheap when unchanged. Owner only.
 * Posted. */
void dr_queue_waiting(struct dr_queue *q, int64_t op_id, const struct dr_waiting *waiting);

/* --- reading (any process, any thread; never blocks writers) -----------------------------------
 */
DR_MUST enum dr_code dr_queue_op(struct dr_queue *q, int64_t op_id, struct dr_op *out,
                                 struct dr_err *err);
/* Operations, newest first, from id below `before` (0: from the newest); at most `max`. */
DR_MUST enum dr_code dr_queue_ops(struct dr_queue *q, int64_t before, struct dr_op *op,
                                  uint32_t max, uint32_t *count_out, struct dr_err *err);
/* Steps with id above `after`, optionally of one status (DR_S_COUNT: all). */
DR_MUST enum dr_code dr_queue_steps(struct dr_queue *q, int64_t op_id, enum dr_step_status status,
                                    int64_t after, struct dr_step *step, uint32_t max,
                                    uint32_t *count_out, struct dr_err *err);
/* The facts of an erase or verify step for reports. Small, because there may be millions. */
struct dr_step_fact {
    int64_t id;
    enum dr_step_kind kind;
    enum dr_step_status status;
    uint64_t estimated, done, undone;
    uint64_t archive_bytes; /* acknowledged length of its segment */
    uint64_t duration_ms;
    dr_wall_ms updated_at;
    char collection[256]; /* of the range in its query; "" when that names none */
    char node[DR_NAME_BYTES];
    char title[256];
    char last_error[DR_REASON_BYTES];
};
/* Erase and verify steps with id above `after`, by id. */
DR_MUST enum dr_code dr_queue_facts(struct dr_queue *q, int64_t op_id, int64_t after,
                                    struct dr_step_fact *fact, uint32_t max, uint32_t *count_out,
                                    struct dr_err *err);
/* The operation put with this idempotency key; *op_id_out is 0 when there is none. */
DR_MUST enum dr_code dr_queue_find_key(struct dr_queue *q, const char *key, int64_t *op_id_out,
                                       struct dr_err *err);
/* Stored texts of an operation; dr_free them. Any out may be NULL. */
DR_MUST enum dr_code dr_queue_texts(struct dr_queue *q, int64_t op_id, char **request_json_out,
                                    char **summary_json_out, char **tuning_json_out,
                                    struct dr_err *err);
/* A number that changes whenever any process writes to the queue. Cheap to poll. */
DR_MUST enum dr_code dr_queue_version(struct dr_queue *q, uint64_t *version_out,
                                      struct dr_err *err);
/* Can any step of the operation move, now or later, without a person? False for one that has ended,
 * is paused, or in which everything left waits for a quarantined step. */
DR_MUST enum dr_code dr_queue_can_move(struct dr_queue *q, int64_t op_id, bool *can_out,
                                       struct dr_err *err);
/* Whether no runs, retries or rollbacks remain that could proceed without an operator. */
DR_MUST enum dr_code dr_queue_is_idle(struct dr_queue *q, bool *idle_out, struct dr_err *err);

/* --- quarantine, cleanup, archive, audit, retention ------------------------------------------- */
struct dr_cleanup {
    int64_t id, op_id, step_id;
    char node[DR_NAME_BYTES];
    char store_url[DR_URL_BYTES];
    char command[1024];
    bool is_done;
    uint32_t tries;
    char last_error[DR_REASON_BYTES];
};
/* Records a cleanup that only the running step knows of. A step can have one. */
DR_MUST enum dr_code dr_queue_add_cleanup(struct dr_queue *q, const struct dr_lease *l,
                                          const char *command, struct dr_err *err);
/* Cleanup records that are due: their operation has ended (done, stopped, rolled back). */
DR_MUST enum dr_code dr_queue_cleanups(struct dr_queue *q, bool only_due, struct dr_cleanup *c,
                                       uint32_t max, uint32_t *count_out, struct dr_err *err);
DR_MUST enum dr_code dr_queue_cleanup_done(struct dr_queue *q, int64_t cleanup_id,
                                           const char *error_or_null, struct dr_err *err);
/* Records that the archive has expired, which rules out a rollback. Call before deleting it. */
DR_MUST enum dr_code dr_queue_archive_expire(struct dr_queue *q, int64_t op_id, const char *by,
                                             struct dr_err *err);
/* Append to the audit: who did what. Durable. */
DR_MUST enum dr_code dr_queue_audit(struct dr_queue *q, int64_t op_id, const char *by,
                                    const char *what, struct dr_err *err);
/* The part of an audit line that drover reads back. */
struct dr_audit_event {
    enum dr_audit_type {
        DR_AUDIT_PLAIN,
        DR_AUDIT_SKIPPED_ITEMS,    /* step_id, items: see dr_queue_note_skipped */
        DR_AUDIT_LATE_ITEMS,       /* step_id, items: see dr_queue_note_late */
        DR_AUDIT_RECOVERY_RETRY,   /* step_id: recovery took the step out of quarantine */
        DR_AUDIT_STATUS_PUBLISHED, /* tag: the final status records of that ending were written */
    } type;
    int64_t step_id;
    uint64_t items;
    const char *tag; /* may be NULL */
};
/* As dr_queue_audit. The line and its event are one row. */
DR_MUST enum dr_code dr_queue_audit_event(struct dr_queue *q, int64_t op_id, const char *by,
                                          const char *what, const struct dr_audit_event *event,
                                          struct dr_err *err);
/* Counts the operation's events of the same type, step and tag. */
DR_MUST enum dr_code dr_queue_count_events(struct dr_queue *q, int64_t op_id,
                                           const struct dr_audit_event *event, uint64_t *count_out,
                                           struct dr_err *err);
struct dr_audit {
    int64_t id, op_id;
    dr_wall_ms at;
    char by[DR_NAME_BYTES];
    char what[DR_REASON_BYTES];
};
DR_MUST enum dr_code dr_queue_audits(struct dr_queue *q, int64_t op_id, int64_t after,
                                     struct dr_audit *a, uint32_t max, uint32_t *count_out,
                                     struct dr_err *err);
/* The lines of a period have ids above *after_out, up to *last_out. `upto` 0 means no end. */
DR_MUST enum dr_code dr_queue_audit_range(struct dr_queue *q, dr_wall_ms from, dr_wall_ms upto,
                                          int64_t *after_out, int64_t *last_out,
                                          struct dr_err *err);
/* The time of the operation's last line, or 0. Lines that a legal hold or a recount adds are left
 * out: they show neither work nor a request. */
DR_MUST enum dr_code dr_queue_last_audited(struct dr_queue *q, int64_t op_id, dr_wall_ms *at_out,
                                           struct dr_err *err);
enum dr_note_code {
    DR_NOTE_PLAIN,
    DR_NOTE_KEYS_REWRITTEN, /* verification must not rely on acknowledgements */
    DR_NOTE_WARNING,        /* also shown when the command ends */
    DR_NOTE_LASTING,        /* a warning that a repeated rollback would not find again */
    /* Why smaller batches are not quicker. These are for `explain`, and not in the report. */
    DR_NOTE_FIXED_COST,
    DR_NOTE_MISSING_INDEX,
    DR_NOTE_ROUND_TRIPS,
};
/* Adds a sentence to the operation's report, unless it is there already. Durable. */
DR_MUST enum dr_code dr_queue_note(struct dr_queue *q, int64_t op_id, enum dr_note_code code,
                                   const char *text, struct dr_err *err);
DR_MUST enum dr_code dr_queue_has_note(struct dr_queue *q, int64_t op_id, enum dr_note_code code,
                                       bool *has_out, struct dr_err *err);
/* Sets *out to {"code", "message"} of the newest note on why smaller batches are not quicker, or to
 * NULL. Release it with json_decref. */
DR_MUST enum dr_code dr_queue_batch_overhead(struct dr_queue *q, int64_t op_id, json_t **out,
                                             struct dr_err *err);
/* Appends the newest hundred of the others to a JSON array. */
DR_MUST enum dr_code dr_queue_notes(struct dr_queue *q, int64_t op_id, json_t *list,
                                    struct dr_err *err);
/* Appends the first hundred warnings of the operation and its parts, or only of their rollbacks. */
DR_MUST enum dr_code dr_queue_warnings(struct dr_queue *q, int64_t op_id, bool is_only_undo,
                                       json_t *list, struct dr_err *err);
/* Records how many rows an update has skipped in all (dr_batch.skipped). Durable. */
DR_MUST enum dr_code dr_queue_note_skipped(struct dr_queue *q, int64_t op_id, int64_t step_id,
                                           uint64_t items, struct dr_err *err);
/* Records in the audit that a verify step found matches which are left to the next run. Durable. */
DR_MUST enum dr_code dr_queue_note_late(struct dr_queue *q, int64_t op_id, int64_t step_id,
                                        uint64_t items, struct dr_err *err);
/* The total of those late matches. A step that was repeated after a crash counts once. */
DR_MUST enum dr_code dr_queue_late(struct dr_queue *q, int64_t op_id, uint64_t *items_out,
                                   struct dr_err *err);

/* --- rollback history, workers, what health asks -----------------------------------------------
 */
/* The history entry of one rollback, whole or partial. An operator or a failed step of an atomic
 * operation starts it. Written in the transactions that start and end the rollback. */
struct dr_rollback_run {
    int64_t id, op_id;
    char trigger[32]; /* "person", "failure" */
    char by[DR_NAME_BYTES];
    char reason[DR_REASON_BYTES];
    bool is_cleanup; /* begun by dr_queue_rollback_as_cleanup; its trigger is "person" */
    int64_t to_step; /* partial: the step that stays; 0: everything */
    dr_wall_ms started_at, ended_at; /* ended_at 0: running, or blocked by a failed step */
    uint64_t steps, undone, failed;  /* to undo, undone by now, in undo quarantine now */
    uint64_t worked_ms;              /* time that undoing took, added up */
    char result[32];                 /* "running" "done" "blocked" "abandoned" */
    char first_error[DR_REASON_BYTES];
};
/* Newest first, of one operation or (op_id 0) of all, with id below `before` (0: the newest). */
DR_MUST enum dr_code dr_queue_rollbacks(struct dr_queue *q, int64_t op_id, int64_t before,
                                        struct dr_rollback_run *run, uint32_t max,
                                        uint32_t *count_out, struct dr_err *err);
/* The heartbeat of the owner's pool, sent every few seconds. */
void dr_queue_heartbeat(struct dr_queue *q, const char *worker, bool is_ending); /* posted */
struct dr_heartbeat {
    char worker[DR_NAME_BYTES];
    dr_wall_ms started_at, seen_at;
    bool is_ended; /* it shut down, or another owner has taken over since */
};
DR_MUST enum dr_code dr_queue_heartbeats(struct dr_queue *q, struct dr_heartbeat *h, uint32_t max,
                                         uint32_t *count_out, struct dr_err *err);
/* Numbers for health and alerts, from indexes: cheap with many million steps. */
struct dr_queue_facts {
    uint64_t depth; /* steps of running operations that are not done yet */
    uint64_t ops_running, ops_paused, ops_blocked, ops_rolling_back, ops_rollback_blocked;
    uint64_t steps_quarantined, steps_undo_failed;
    uint64_t failed_last_hour; /* operations of which a step went to quarantine, forward or while
                                  undoing, within the last hour */
    uint64_t rollbacks;        /* begun since `since` */
    uint64_t rollbacks_failed; /* of these: those with a step that could not be undone at once */
    uint64_t cleanups_due, cleanups_failing;
};
DR_MUST enum dr_code dr_queue_numbers(struct dr_queue *q, dr_wall_ms now, dr_wall_ms since,
                                      struct dr_queue_facts *out, struct dr_err *err);
/* Remove ended operations older than `before` with their steps, in slices of a bounded number of
 * rows per transaction; never one whose archive has not expired, nor one with open cleanups. Call
 * it through dr_history_prune, because an operation also stays until its totals are stored. */
struct dr_retention {
    dr_wall_ms before;
    bool is_dry_run;
    uint64_t ops_max;    /* it ends soon after so many; 0: no limit */
    uint64_t ops, steps; /* set by the call, also if it fails: what it has removed, or would */
};
DR_MUST enum dr_code dr_queue_retain(struct dr_queue *q, struct dr_retention *r,
                                     struct dr_err *err);

/* The same for one operation of any age. *would_out: it is removable; also set in a dry run. */
DR_MUST enum dr_code dr_queue_forget_op(struct dr_queue *q, int64_t op_id, bool is_dry_run,
                                        bool *would_out, struct dr_err *err);
/* Deletes audit lines, rollback history and workers that are older than `before` and whose
 * operation has been removed. Works in slices, as dr_queue_retain does. */
struct dr_queue_traces {
    uint64_t audits, rollbacks, heartbeats;
};
DR_MUST enum dr_code dr_queue_forget_traces(struct dr_queue *q, dr_wall_ms before, bool with_audit,
                                            bool is_dry_run, struct dr_queue_traces *out,
                                            struct dr_err *err);
