/* SPDX-License-Identifier: Apache-2.0 */
/* The internals of the worker pool. */
#pragma once

#include <pthread.h>

#include "archive/remote/remote.h"
#include "base/bell.h"
#include "engine/address/address.h"
#include "engine/queue/daemons.h"
#include "engine/request/request.h"
#include "engine/step/step.h"
#include "engine/worker/probe.h"
#include "engine/worker/worker.h"
#include "sql/db/sqldb_guards.h"
#include "sql/rows/versions.h"

constexpr int CONTROL_OPS_MAX = 128;
constexpr int CONTROL_LANES_MAX = 256;
constexpr int CONTROL_UNSEEN_MAX = 256;
constexpr int64_t CONTROL_REFRESH_MS = 200;
constexpr int WORKER_THREADS_MAX = 64;
constexpr int WORKER_STORES_MAX = 8;
constexpr int POOL_PACES_MAX = 64;
constexpr int POOL_CONTINUITIES_MAX = 256;

#define LOST_REQUEST                                                                               \
    "the state's database has lost a request to pause, stop or roll back this operation; ask "     \
    "again, or resume it"

/* --- pace: pure ----------------------------------------------------------------------------------
 */

/* What a batch of any size takes, without its round trips. Only full batches count. */
struct dr_overhead {
    double seen_ms[3]; /* the latest measurement is first */
    uint64_t last_read;
    double last_busy_ms;
    uint64_t batches_since, largest_since; /* the latest measurement */
};
enum dr_overhead_kind { DR_OVERHEAD_SMALL, DR_OVERHEAD_WORK, DR_OVERHEAD_NETWORK };

/* How many items the next batch takes: steered by the time of the last ones. */
struct dr_pace {
    uint64_t items; /* 0: nothing measured yet */
    struct dr_overhead overhead;
    bool is_probing;   /* the next batch has another size, to measure the overhead */
    double network_ms; /* of the last batch, as in dr_batch_timing; the caller sets it */
    bool is_yielding;  /* then `yield` chooses the items */
    struct dr_yield yield;
    enum dr_overhead_kind noted; /* for `explain` */
    int64_t op_id;               /* on which it was measured */
};
uint64_t dr_pace_items(const struct dr_pace *p, const struct dr_tuning *t);
/* Sets p->is_yielding. Turning it on starts p->yield anew, and may lower p->items. */
void dr_pace_yield(struct dr_pace *p, const struct dr_tuning *t, bool is_on);
struct dr_budget dr_pace_budget(const struct dr_pace *p, const struct dr_tuning *t,
                                bool has_max_items);
/* A batch of `read` items took `ms`; `was_full` when it ended at its item limit. Sets the size of
 * the next one. */
void dr_pace_note(struct dr_pace *p, const struct dr_tuning *t, uint64_t read, double ms,
                  bool was_full);
/* A batch has failed after `ms`, perhaps by a timeout. If that was above the target, the next one
 * is smaller, whatever the overhead. */
void dr_pace_note_failure(struct dr_pace *p, const struct dr_tuning *t, double ms);
/* Which overhead, if any, makes batches longer than they should be. */
enum dr_overhead_kind dr_pace_overhead(const struct dr_pace *p, const struct dr_tuning *t);

/* --- what a scan finds out on its way (scan.c) --- */

struct dr_scan_notes {
    uint32_t pass;          /* of the last batch, */
    double share;           /* how much was scanned after it, */
    uint64_t done;          /* erased, */
    int64_t at_us;          /* and when it ended */
    struct dr_scan_sample { /* sums over recent batches */
        double share, looked, erased;
        double all_us, waiting_us, search_us;
    } sample;
    bool is_repeated; /* the first pass of this lease is over */
    uint64_t unclear;
    char example[256];
};
struct dr_scan_batch {
    const struct dr_batch *batch;
    const struct dr_step_report *report;
    bool is_check;
    int64_t begin_us, end_us;
};
/* Call after each batch of an erase or verify step. Corrects estimate and progress in `checkpoint`.
 * Pure.
 */
void dr_scan_note(struct dr_scan_notes *n, const struct dr_scan_batch *last,
                  struct dr_checkpoint *checkpoint);
/* Call before dr_scan_note. Stores what the batch adds to the report, before a cursor passes it. */
DR_MUST enum dr_code dr_scan_keep_notes(const struct dr_scan_notes *n,
                                        const struct dr_scan_batch *last, struct dr_queue *q,
                                        int64_t op_id, struct dr_err *err);
/* Writes the items that the scan could not judge to the log and the audit. */
DR_MUST enum dr_code dr_scan_report(const struct dr_scan_notes *n, const struct dr_lease *l,
                                    const struct dr_pool_config *config, struct dr_err *err);

/* --- retry: pure ---------------------------------------------------------------------------------
 */

struct dr_retry_rules {
    uint32_t tries_max;
    uint32_t first_ms, max_ms;
};
struct dr_retry_plan {
    enum dr_outcome outcome;
    uint64_t delay_ms;
    bool is_lane_wide; /* the node has failed: delay its other steps too */
    bool is_silent;    /* the lease is gone or given back: no finish with an error */
};
/* What follows a failure with `code` after `tries` failures in a row before it. */
struct dr_retry_plan dr_retry_decide(enum dr_code code, uint32_t tries,
                                     const struct dr_retry_rules *rules, uint64_t random);

/* --- control: what is requested and allowed, shared by all threads
 * ----------------------------------- */

struct op_control {
    int64_t op_id;
    enum dr_desired_state desired_state;
    uint64_t tuning_version;
    struct dr_tuning stored_tuning;
    struct dr_tuning tuning; /* in force: a rollback lifts the throttle */
    uint64_t max_items;      /* 0: none */
    uint64_t earlier;        /* what earlier children of its parent have used of that */
    double drift;
    uint64_t run_time_ms; /* 0: no limit */
    uint64_t estimated;
    uint64_t planned_limit; /* that of a plan which has counted rows, or 0 */
    uint64_t drift_limit;   /* items_done beyond it pause the operation */
    uint64_t done;          /* items erased as this process counts them */
    uint64_t undone;        /* put back by a rollback, so that a later run may take them again */
    uint64_t reserved;      /* by batches in flight */
    uint64_t unseen;        /* granted to erases whose reply was lost, until that is resolved */
    int64_t next_at_us;     /* rate limit: no batch before this moment (dr_mono_us) */
    bool is_loaded;
    bool has_ended;
    bool has_worked;                       /* a batch has succeeded in this process */
    dr_mono_ms active_at;                  /* when it was last seen running here, or 0 */
    dr_mono_ms refused_since;              /* the first failed login after that batch, or 0 */
    char guard_reason[DR_REASON_BYTES];    /* drover itself paused it: why */
    enum dr_cause guard_cause;             /* DR_CAUSE_NONE: no guard has paused it */
    char deferred_reason[DR_REASON_BYTES]; /* a command said "not now": why, until deferred_until */
    enum dr_cause deferred_cause;
    dr_mono_ms deferred_until;
    dr_mono_ms yield_until;          /* it is shown as yielding until then; or 0 */
    double advised_ms;               /* the --max-delay to suggest */
    char inability[DR_REASON_BYTES]; /* with claim.is_declined */
    struct op_claim {                /* on shared state */
        uint32_t term; /* of the pool when it was admitted; 0: not yet, or being released */
        int32_t priority;
        dr_wall_ms wanted_since, progress_at;
        dr_mono_ms stalled_since; /* without progress, since store or bucket did not answer; or 0 */
        dr_mono_ms busy_at;       /* when it last had a leased step, or a reason to wait */
        bool is_resting, is_waiting, is_declined;
        bool has_pending; /* a step may be ready to be leased */
        bool has_leased;
    } claim;
};

struct lane_control { /* a node that gets no work for a while */
    char store_url[DR_URL_BYTES];
    char node[DR_NAME_BYTES];
    dr_mono_ms until;
    uint32_t failures;
    struct dr_waiting waiting;
    int64_t op_id; /* whose step met the reason */
};

struct unseen_erase {
    int64_t op_id, step_id; /* 0: a free place */
    uint64_t items;
};

struct dr_control {
    struct dr_queue *queue;
    struct dr_log *log;
    int64_t only_op;                     /* work on this one and its children; 0: on all */
    const struct dr_pool_choice *choice; /* or NULL */
    bool is_shared;
    atomic_uint term; /* from 1; rises whenever the daemon's lease is lost */
    pthread_mutex_t mutex;
    unsigned op_count, lane_count;
    struct op_control op[CONTROL_OPS_MAX];
    struct lane_control lane[CONTROL_LANES_MAX];
    struct unseen_erase unseen[CONTROL_UNSEEN_MAX];
    char global_reason[DR_REASON_BYTES]; /* why nothing at all may start, or "" */
};

/* `only_op` limits the pool to one operation; 0: all. */
void dr_control_create(struct dr_queue *q, struct dr_log *log, int64_t only_op,
                       struct dr_control **out);
void dr_control_destroy(struct dr_control *c);
/* Reads an operation's desired state and tuning. On shared state only dr_control_add makes it
 * known. It also writes to the queue: it ends a run whose run time is over, and pauses one whose
 * request to halt was lost in a failover. A resume or a rollback clears the guard's pause, and
 * resets the limit of drift. DR_OK also if there is no room for the operation. */
DR_MUST enum dr_code dr_control_load(struct dr_control *c, int64_t op_id, struct dr_err *err);
DR_MUST enum dr_code dr_control_add(struct dr_control *c, int64_t op_id, struct dr_err *err);
/* Sets claim.term, and the limit of drift unless that is 0. */
void dr_control_set_claim(struct dr_control *c, int64_t op_id, uint32_t term, uint64_t drift_limit);
/* No further step starts, and the keeper leaves the operation to other daemons. For
 * `inability`, see dr_queue_release. */
void dr_control_decline(struct dr_control *c, int64_t op_id, const char *inability);
/* A batch has succeeded. Sets has_worked and active_at, and forgets failed logins. */
void dr_control_note_batch(struct dr_control *c, int64_t op_id);
void dr_control_note_active(struct dr_control *c, int64_t op_id, bool is_active);
struct worker;
/* Whether a failed login is tried again. A password and its server rarely change at the same
 * moment. Without `is_unattended`, only an operation that has worked in this process waits. The
 * first failure sets the operation's refused_since, which limits the wait. */
bool dr_worker_awaits_login(const struct worker *w, const struct dr_lease *l, enum dr_code rc,
                            bool is_unattended);
/* Drops the operation from memory, with its unseen erases. The queue is not changed. */
void dr_control_forget(struct dr_control *c, int64_t op_id);
struct op_summary {
    int64_t op_id;
    bool has_ended;
    struct op_claim claim;
};
/* Returns the number of known operations. */
unsigned dr_control_list(struct dr_control *c, struct op_summary out[CONTROL_OPS_MAX]);
/* Calls dr_control_load for all that are under way, and stores in the queue why they wait. For a
 * data folder, it also adds new operations, and drops those that have ended. */
void dr_control_refresh(struct dr_control *c);
bool dr_control_get(struct dr_control *c, int64_t op_id, struct op_control *out);
/* For dr_lease_rules: arg is the struct dr_control. */
bool dr_control_may_start(void *arg, int64_t op_id, const char *store_url, const char *node);
/* Ask for at most `want` items. 0 with the reason in `why` when the operation must wait or was just
 * paused by a guard; 0 without a reason when max_items is used up or reserved by other steps: then
 * one may only look whether anything is left. Give back with dr_control_settle. Beyond the limit of
 * drift, this call pauses the operation in the queue. */
uint64_t dr_control_reserve(struct dr_control *c, int64_t op_id, uint64_t want, char *why,
                            size_t why_bytes);
/* The reply to an erase of up to `items` was lost: they count against max_items until somebody has
 * seen what it did, or has given the step up. */
void dr_control_unseen(struct dr_control *c, const struct dr_lease *l, uint64_t items);
void dr_control_seen(struct dr_control *c, const struct dr_lease *l);
/* Something is left that max_items does not allow: pause, unless others may yet give back. */
void dr_control_spent(struct dr_control *c, int64_t op_id);
/* Gives `reserved` back, and counts `erased` against max_items and drift. */
void dr_control_settle(struct dr_control *c, int64_t op_id, uint64_t reserved, uint64_t erased);
/* Rate limit: microseconds to wait now; and charging what was done. */
int64_t dr_control_rate_wait_us(struct dr_control *c, int64_t op_id, int64_t now_us);
void dr_control_rate_charge(struct dr_control *c, int64_t op_id, uint64_t items, int64_t now_us);
/* A command of this operation said "not now" and is asked again after `ms`. */
void dr_control_defer(struct dr_control *c, int64_t op_id, uint64_t ms, enum dr_cause cause,
                      const char *reason);
/* After each batch that yields to the application. It is shown for a few seconds. */
void dr_control_yield(struct dr_control *c, int64_t op_id, double allowed_ms);
/* Gives the lease's node no work for `ms`: it has failed, or else has yet to confirm a batch. */
void dr_control_lane_brake(struct dr_control *c, const struct dr_lease *l, uint64_t ms,
                           const char *reason, bool is_failure);
/* The same because of a bad reading of its health. */
void dr_control_lane_unhealthy(struct dr_control *c, const struct dr_lease *l, uint64_t ms,
                               const struct dr_health *health);
uint32_t dr_control_lane_failures(struct dr_control *c, const struct dr_lease *l);
/* Lifts the node's brake, whoever has set it, and resets its count of failures. */
void dr_control_lane_clear(struct dr_control *c, const struct dr_lease *l);
/* Nothing may start, because the disk of the data folder is full; "" lifts that. */
void dr_control_global(struct dr_control *c, const char *reason);

/* --- the pool ------------------------------------------------------------------------------------
 */

struct pool;

/* A worker thread and its lease, which the keeper renews. */
/* bucket.c: follows the requests that one step sends to a bucket. */
struct worker_bucket {
    struct dr_control *control;
    const struct dr_lease *lease;
    enum dr_code (*still_mine)(void *arg, struct dr_err *err);
    void *arg;
    struct dr_remote_watcher watcher;
};
/* Makes `b` this thread's watcher until dr_worker_leave_bucket. A wait for the bucket then brakes
 * the node. */
void dr_worker_watch_bucket(struct worker_bucket *b);
/* Ends the watch, and returns the step's result. If it has failed for want of the bucket, brakes
 * the node, and gives DR_BRAKED instead of `rc`, in `err` too. */
enum dr_code dr_worker_leave_bucket(struct worker_bucket *b, enum dr_code rc, struct dr_err *err);

/* The state of a node in which it had all the work of a parent's children. */
struct continuity {
    int64_t parent_id; /* 0: none */
    struct dr_store_history history;
    dr_mono_ms seen_at;
    bool is_checked;
};

struct worker {
    struct worker_bucket bucket;
    struct pool *pool;
    pthread_t thread;
    bool is_started;
    char name[DR_NAME_BYTES];
    pthread_mutex_t mutex; /* the next three */
    bool has_lease;
    bool is_lost;
    struct dr_lease active_lease; /* ids and token only */
    atomic_int_fast64_t until;
    /* the thread's own */
    uint32_t term; /* of the control when the step was leased */
    struct dr_batch *batch;
    struct dr_pace pace;
    struct dr_probe *probe; /* while a step yields; or NULL */
    struct dr_scan_notes scan;
    struct continuity continuity; /* of the step at hand */
    dr_mono_ms leased_at;
    dr_mono_ms silent_until; /* no brake is logged before then */
    dr_mono_ms rank_until;   /* no look for more urgent work before then */
    dr_mono_ms turn_until;   /* then a policy makes way for another; 0 before the first batch */
    struct dr_sql_versions versions; /* kept from one statement of a file to the next */
    struct dr_later *later;          /* kept from one step of a rollback to the next */
    int64_t marked_op;               /* for which the generation was last checked */
    int64_t request_op;              /* whose request is kept */
    char *request;
    struct dr_sqldb_guards guards; /* for its connections; fence and gate are set during a step */
    struct dr_sqldb_trips trips;   /* of the batch at hand */
    struct dr_context context;     /* the pool's, with these guards */
    unsigned store_count;
    struct worker_store {
        bool is_for_erasure;
        struct dr_address_plan plan; /* of the operation that it served last */
        dr_mono_ms confirmed_at;     /* as that database; 0: never */
        char *url;
        struct dr_session session;
        struct dr_layout *layout;
        char health_node[DR_NAME_BYTES];
        bool is_read_only;       /* at the last reading of its health */
        dr_mono_ms health_until; /* a good reading of health_node holds until then */
        bool has_clients;        /* by that reading, */
        char *ping_url;          /* like this; or NULL */
    } store[WORKER_STORES_MAX];
};

/* --- governor.c --- */

/* Keeps the reading's has_clients and ping_url in `s`. If that URL has changed, stops the probe and
 * the yielding. */
void dr_governor_note_health(struct worker *w, struct worker_store *s, const struct dr_health *h);
/* Before each batch. Turns yielding on or off in w->pace, starts or stops the probe's thread, and
 * resets w->trips. */
struct dr_budget dr_governor_begin(struct worker *w, const struct worker_store *s,
                                   const struct dr_lease *l, const struct op_control *o);
/* After a batch that has succeeded. Sizes the next one in w->pace, and returns the rest. May store
 * a note about the overhead in the queue, and show the operation as yielding. */
struct dr_yield_step dr_governor_end(struct worker *w, const struct dr_lease *l,
                                     const struct dr_tuning *t, const struct dr_step_report *report,
                                     double ms);
/* Sleeps, unless `is_over` ends that. With must_pause it sleeps longer, and adds the pings of that
 * time to w->pace.yield.paused. */
void dr_governor_rest(struct worker *w, struct dr_yield_step step, bool (*is_over)(void *arg),
                      void *arg);
/* With `is_leaving`, keeps w->pace in the pool. Otherwise replaces the pace of another operation by
 * the one that was kept for this one, or by a new one. */
void dr_governor_exchange(struct worker *w, int64_t op_id, bool is_leaving);
/* Stops the probe. */
void dr_governor_stop(struct worker *w); /* at the end of a step */

/* --- what is counted -----------------------------------------------------------------------------
 */

struct pool_metrics {
    struct dr_metric *items[2];                        /* [0] erased, [1] put back */
    struct dr_metric *batches[DR_STEP_KIND_COUNT + 1]; /* by kind of step; the last: undo */
    struct dr_metric *ends[DR_OUT_QUARANTINE + 1];
};
void dr_pool_metrics_init(struct pool_metrics *p, struct dr_metrics *m); /* m may be NULL */
void dr_pool_count_batch(const struct pool_metrics *p, const struct dr_lease *l, bool is_restore,
                         uint64_t count, double ms);
void dr_pool_count_end(const struct pool_metrics *p, enum dr_outcome outcome);

/* The pool as one of the daemons of shared state. */
struct pool_member {
    atomic_int_fast64_t until;         /* no work after this many ms since boot */
    atomic_int_fast64_t offered_since; /* operations have lacked an owner since then, or 0 */
    atomic_bool has_offer;             /* a claim is worth trying */
    pthread_mutex_t claiming;          /* held while an operation is admitted or released */
    pthread_t thread;
    struct dr_bell heartbeat;
    struct dr_heartbeat_reply reply; /* the last one; under the pool's mutex */
    bool is_reply_new;
    dr_mono_ms turn_at;    /* the keeper's: when it next looks for a policy that waits */
    uint32_t checked_term; /* the cleaner's: when it last looked for lost requests */
    dr_mono_ms recover_at; /* and when it may try again */
};

struct pool {
    struct pool_member member;
    struct pool_metrics metrics;
    const struct dr_pool_config *config;
    struct dr_control *control;
    struct dr_retry_rules retry;
    uint32_t lease_ms;
    uint32_t threads;
    atomic_uint busy; /* threads that hold a step */
    atomic_bool is_stopping;
    struct dr_bell more_work;          /* a step was leased, so others may be runnable */
    struct dr_bell no_work;            /* the last busy worker found nothing to lease */
    struct dr_bell workers_gone;       /* leases are renewed until this is closed */
    struct dr_bell cleanup_tasks;      /* an operation has ended; closed with workers_gone */
    atomic_int_fast64_t failing_since; /* the queue fails since then (mono ms); 0: it works */
    _Atomic dr_mono_ms warned_at;      /* about shared state that fails */
    dr_mono_ms disk_full_since;        /* the keeper's; 0: there is room */
    dr_wall_ms started_at;             /* by the queue's clock */
    _Atomic dr_mono_ms step_done_at;   /* when a step was last done, or 0 */
    dr_mono_ms superseded_at;          /* of the last dr_pool_supersede, or 0 */
    pthread_mutex_t mutex;
    struct dr_err fatal; /* the first failure that ends the pool */
    struct dr_pace
        paces[POOL_PACES_MAX]; /* of steps that were given back, by operation; under the mutex */
    struct continuity continuities[POOL_CONTINUITIES_MAX]; /* under the mutex */
    struct worker worker[WORKER_THREADS_MAX];
};

void *dr_worker_main(void *arg); /* arg: struct worker */
void dr_worker_fini(struct worker *w);

/* scan.c. Stores the late items and notes of a batch that began at `begin_us`, and corrects the
 * progress in the lease. */
DR_MUST enum dr_code dr_worker_note_findings(struct worker *w, struct dr_lease *l,
                                             const struct dr_step_report *report, int64_t begin_us,
                                             struct dr_err *err);

/* continuity.c. Before a step begins: DR_CONFLICT if the database has lost what earlier children of
 * its parent did. May reset the lease's cursor. Sets w->continuity. A loss records a question in
 * the queue (dr_losses_check). */
DR_MUST enum dr_code dr_continuity_begin(struct worker *w, struct dr_store *store,
                                         struct dr_lease *l, struct dr_err *err);
/* Before each batch: DR_STOPPED if the step must begin again for that check. Otherwise updates
 * w->continuity. */
DR_MUST enum dr_code dr_continuity_confirm(struct worker *w, struct dr_store *store,
                                           const struct dr_lease *l, struct dr_err *err);
/* Keeps w->continuity in the pool, or after a break makes the next step check again. Then clears
 * it. */
void dr_continuity_end(struct worker *w, enum dr_code outcome); /* after every lease */

/* supersede.c. DR_STOPPED if another operation has done the work of the step's. It then stops the
 * operation, or its parent. After a break it first recounts the interrupted operations on the store
 * (dr_recount_before), also for an undo. DR_REFUSED if its plan lacks a decision. */
DR_MUST enum dr_code dr_worker_check_superseded(struct worker *w, const struct dr_lease *l,
                                                struct dr_err *err);
/* After every lease. Notes in memory that a step is done, or that a break has begun. */
void dr_worker_note_outcome(struct worker *w, const struct dr_lease *l, enum dr_code code);
/* Stops what the operations that have just ended supersede. One thread at a time. */
void dr_pool_supersede(struct pool *p);
/* Whether this thread has to end. Can be passed to dr_wait_ms. */
bool dr_pool_is_over(void *arg); /* arg: struct pool */
/* Gets the result of every queue call. A permanent or lasting failure of a data folder ends the
 * pool. Shared state is waited for. */
void dr_pool_note(struct pool *p, enum dr_code rc, const struct dr_err *err);

/* A step has found the disk of its cold tier full since `since`. This ends a command as a full data
 * folder does. Returns the time until the step's next try, which is at most `delay_ms`. */
uint64_t dr_pool_wait_for_tier(struct pool *p, dr_wall_ms since, uint64_t delay_ms,
                               const struct dr_err *why);

/* --- stores.c --- */

/* Gives the worker's open store for the lease, or connects. That may close the oldest one and move
 * the others, so earlier pointers become invalid. Leaves *out alone after a failure. */
DR_MUST enum dr_code dr_worker_open_store(struct worker *w, const struct dr_lease *l,
                                          struct worker_store **out, struct dr_err *err);
/* Checks from time to time that it is still the database of s->plan. Sets s->confirmed_at. */
DR_MUST enum dr_code dr_worker_confirm_store(struct worker_store *s, struct dr_err *err);
/* Closes the connections of runners, except an erasure's. Moves the other stores. */
void dr_worker_close_runner_stores(struct worker *w);
/* Closes all of the worker's stores with this URL. Moves the other stores. */
void dr_worker_forget_store(struct worker *w, const char *url);
void dr_worker_close_store(struct worker_store *s);

/* --- shared state: the daemon's lease (member.c) and its operations (claims.c) --- */

/* Gives up the operations and the lead of an earlier pool of this process, and starts the thread
 * that joins and sends heartbeats. */
DR_MUST enum dr_code dr_member_start(struct pool *p, struct dr_err *err);
/* Ends that thread. It releases no operation. */
void dr_member_stop(struct pool *p);
/* Whether the lease that the daemon had in `term` still holds. Always true for a data folder. */
bool dr_member_may_work(struct pool *p, uint32_t term);
/* For the cleaner. After a failover, the leader brings back what the state has lost. It pauses
 * operations that their manifests show as halted, and adopts the bucket's archives. A failure is
 * only logged. */
void dr_member_recover(struct pool *p);
/* Before a worker's first step of an operation, compares the state with the archive's generation.
 * DR_STOPPED if the operation is paused, as that may have done. Otherwise sets w->marked_op. */
DR_MUST enum dr_code dr_worker_check_generation(struct worker *w, const struct dr_lease *l,
                                                struct dr_err *err);

/* As dr_queue_lease for one step. Claims an operation if none of the daemon's own has one. One that
 * this process cannot run is released again, with the reason. */
DR_MUST enum dr_code dr_claims_lease(struct pool *p, const struct dr_lease_rules *rules,
                                     bool was_busy, struct dr_lease *lease, uint32_t *count_out,
                                     struct dr_err *err);
/* For the keeper: acts on the last heartbeat, and releases what is not being worked on. May
 * maintain the queue, and claim and admit further operations. */
void dr_claims_maintain(struct pool *p);
/* Claims operations that have ended and wait for their clean-up or manifest. */
void dr_claims_take_cleanup_tasks(struct pool *p);
/* Whether one of the daemon's operations may have to make way for another. */
bool dr_claims_have_rivals(struct pool *p);
/* Releases those of the listed operations that have ended, or those that have not. One with a
 * leased step stays. The others also leave the control. */
void dr_claims_release(struct pool *p, const struct op_summary *op, unsigned count, bool has_ended);
/* Fails with the reason if this process lacks something that the operation needs. */
DR_MUST enum dr_code dr_claims_check_ability(struct pool *p, int64_t op_id, struct dr_err *err);
