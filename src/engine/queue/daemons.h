/* SPDX-License-Identifier: Apache-2.0 */
/* The processes that work on shared state, which operations each owns, and which one leads. Any
 * thread. Calls block unless they say otherwise.
 *
 * A daemon has one lease, which the database's clock times. Its operations are its own for as long
 * as that lease lasts. A daemon that has lost the lease joins again under a new id, so the id also
 * fences its writes.
 *
 *   renewed         DR_DAEMON_WORK_MS                  DR_DAEMON_LEASE_MS
 *   |--- may work --|--- its open transactions end ----|--- others take over */
#pragma once

#include "engine/queue/queue.h"

constexpr int64_t DR_DAEMON_WORK_MS = 7000;
/* then a database ends the open transaction of a silent daemon */
constexpr int64_t DR_DAEMON_IDLE_S = 5;
constexpr int64_t DR_DAEMON_LEASE_MS = DR_DAEMON_WORK_MS + 1000 * DR_DAEMON_IDLE_S;
constexpr int DR_DAEMON_OPS_MAX = 100; /* owned by one daemon at a time */

/* --- for everybody ---------------------------------------------------------------------------- */

/* The daemons that are alive or have died within the last hour, oldest first: an array of {"name",
 * "host", "pid", "version", "role", "url", "alive", "leader", "threads", "started_at", "seen_at",
 * "silent_ms", "operations": [ids]}. Empty for a data folder. Release it with json_decref. */
DR_MUST enum dr_code dr_queue_daemons(struct dr_queue *q, json_t **out, struct dr_err *err);
/* On shared state dr_queue_own takes no lock. This takes that of the data folder, for whoever opens
 * its catalog. DR_BUSY if another process has it. */
DR_MUST enum dr_code dr_queue_lock_folder(struct dr_queue *q, struct dr_err *err);
/* The name of the daemon that owns an operation, or "". */
DR_MUST enum dr_code dr_queue_owner_of(struct dr_queue *q, int64_t op_id, char name[DR_NAME_BYTES],
                                       struct dr_err *err);

/* Begins work that only one process may do, such as sending alerts. 0: another daemon is the
 * leader. Otherwise call dr_queue_end_leading afterwards; the leader does not resign before that.
 * The number changes whenever another may have led in between. Always 1 for a data folder. None of
 * these three blocks. */
int64_t dr_queue_begin_leading(struct dr_queue *q);
void dr_queue_end_leading(struct dr_queue *q);
/* Ask again before each act of a long round, because the lease can run out. */
bool dr_queue_is_leader(const struct dr_queue *q);

/* --- for the worker pool, on shared state ------------------------------------------------------
 */

/* Joins under a new id. `only_op`: the one operation that this process works on, or 0.
 * dr_queue_close leaves. */
DR_MUST enum dr_code dr_queue_join(struct dr_queue *q, int64_t only_op, uint32_t threads,
                                   struct dr_err *err);
/* Gives up all operations and the lead at once. No step may be running. */
void dr_queue_leave(struct dr_queue *q);

struct dr_heartbeat_reply {
    uint32_t daemons;      /* alive */
    bool has_offer;        /* an operation without an owner waits for a daemon */
    bool has_cleanup_task; /* one that has ended waits for its clean-up or manifest */
    bool has_rival;        /* see DR_CLAIM_URGENT */
    bool is_rival_blocked; /* by a step of this daemon, so no other can run it */
    bool is_tending_due;   /* see dr_queue_maintain */
    bool is_adoption_due;  /* this daemon leads, and the state may have lost commits */
    bool is_suspended;     /* owners whose claims were lost with them may still be working */
    uint32_t op_count;
    int64_t op[DR_DAEMON_OPS_MAX]; /* owned by this daemon */
};
/* Renews the lease, in one statement that takes no shared lock. DR_LOST if it has run out, or the
 * database has restarted, failed over or gone back in time. One thread only. */
DR_MUST enum dr_code dr_queue_beat(struct dr_queue *q, struct dr_heartbeat_reply *out,
                                   struct dr_err *err);
/* Frees the operations of dead daemons, and elects the leader. */
DR_MUST enum dr_code dr_queue_maintain(struct dr_queue *q, struct dr_err *err);
DR_MUST enum dr_code dr_queue_note_adopted(struct dr_queue *q, struct dr_err *err);

enum dr_claim {
    DR_CLAIM_FAIR,   /* an operation that can run now, unless this daemon has its share of them */
    DR_CLAIM_ANY,    /* the same, whatever the share */
    DR_CLAIM_URGENT, /* one for which a running step of this daemon should make way */
    DR_CLAIM_CLEANUP_TASK,
};
/* Becomes the owner of the first such operation by priority and age. *op_id_out is 0 if there is
 * none. */
DR_MUST enum dr_code dr_queue_claim(struct dr_queue *q, enum dr_claim what, int64_t *op_id_out,
                                    struct dr_err *err);
/* Becomes the owner of the policy's operation whose turn is next on a node that this daemon uses
 * for a policy. With `is_chosen`, which must not call the queue: only of those, also on a free
 * node. */
DR_MUST enum dr_code dr_queue_claim_turn(struct dr_queue *q,
                                         bool (*is_chosen)(void *arg, int64_t op_id), void *arg,
                                         int64_t *op_id_out, struct dr_err *err);
/* Stores *limit as the operation's limit of drift, or replaces it by the one that an earlier owner
 * has stored since the last resume. DR_LOST if this daemon is not the owner. */
DR_MUST enum dr_code dr_queue_keep_drift_limit(struct dr_queue *q, int64_t op_id, uint64_t *limit,
                                               struct dr_err *err);
/* Leaves the operation to whoever claims it. DR_BUSY while one of its steps is leased. With
 * `inability`, the reason why this daemon cannot run it, it is not offered here again for a minute.
 * "" only lets the others go first. */
DR_MUST enum dr_code dr_queue_release(struct dr_queue *q, int64_t op_id, const char *inability,
                                      struct dr_err *err);
/* Whether the operation was planned on this host, and in this data folder. `home` says where. */
struct dr_home {
    bool is_this_host, is_this_folder;
    char name[DR_REASON_BYTES / 2];
};
DR_MUST enum dr_code dr_queue_home(struct dr_queue *q, int64_t op_id, struct dr_home *out,
                                   struct dr_err *err);
/* As dr_queue_is_idle, but leaves out operations that this daemon cannot run. */
DR_MUST enum dr_code dr_queue_is_idle_here(struct dr_queue *q, bool *is_out, struct dr_err *err);
