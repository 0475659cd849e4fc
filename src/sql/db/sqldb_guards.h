/* SPDX-License-Identifier: Apache-2.0 */
/* What a worker attaches to the connections of its steps: a check after connecting, a check right
 * before each COMMIT, and a count of round trips.
 *
 * The worker's store has them (dr_store_guards). Whoever opens a further connection to do a step's
 * work passes them on, with dr_sqldb_open_guarded or dr_store_open_guarded. */
#pragma once

#include <stdint.h>

#include "base/err.h"
#include "base/json.h"

struct dr_sqldb;

/* Keeps a worker whose lease has run out from committing, even if it is frozen after its last
 * check. The server ends a transaction that has been idle for `idle_s`, so nothing commits later
 * than that after the lease. */
struct dr_sqldb_fence {
    enum dr_code (*check)(void *arg, struct dr_err *err); /* DR_OK or DR_LOST */
    void *arg;
    unsigned idle_s;
};

/* Checks each new session with the server and database of `url`, also after a lost connection. A
 * session that fails the check is closed. */
struct dr_sqldb_gate {
    const char *url;
    enum dr_code (*check)(const void *arg, struct dr_sqldb *db, struct dr_err *err);
    const void *arg;
};

/* Round trips to SQL servers, by which pacing tells distance from work. */
struct dr_sqldb_trips {
    _Atomic uint64_t count;
    _Atomic int64_t least_us;  /* of the quickest one */
    _Atomic int64_t commit_us; /* of the last COMMIT */
};

/* Each part may be NULL. The owner may change them while no other thread uses its connections. */
struct dr_sqldb_guards {
    const struct dr_sqldb_fence *fence;
    const struct dr_sqldb_gate *gate;
    struct dr_sqldb_trips *trips;
};

/* Keeps the pointer, which may be NULL, until the connection is closed. Checks the present session
 * at the gate, and returns that check's failure. */
DR_MUST enum dr_code dr_sqldb_guard(struct dr_sqldb *db, const struct dr_sqldb_guards *guards,
                                    struct dr_err *err);
const struct dr_sqldb_guards *dr_sqldb_guards(const struct dr_sqldb *db); /* or NULL */
/* dr_sqldb_open_any, then dr_sqldb_guard. *out is NULL after a failure. */
DR_MUST enum dr_code dr_sqldb_open_guarded(const char *url, const struct dr_sqldb_guards *guards,
                                           struct dr_sqldb **out, struct dr_err *err);
/* For a connection that works beside the step's own, on another thread: the same fence and gate,
 * but no trips, since those would say nothing about the time of a batch. `guards` may be NULL. */
struct dr_sqldb_guards dr_sqldb_guards_without_trips(const struct dr_sqldb_guards *guards);
/* In the tests' builds, while this is on, a commit of the calling thread on a connection without
 * guards ends the process. So any test finds a step that has not passed them on. */
void dr_sqldb_expect_guards(bool is_on);

struct dr_sqldb_watcher {
    /* Called before a transaction begins, and again before it commits. A failure rolls it back. */
    enum dr_code (*check)(struct dr_sqldb *db, void *self, bool is_end, struct dr_err *err);
    void (*destroy)(void *self);
};
/* For the connection's further transactions. Takes over the watcher; NULL ends it. */
void dr_sqldb_set_watch(struct dr_sqldb *db, struct dr_sqldb_watcher *watcher);
void *dr_sqldb_watched(const struct dr_sqldb *db); /* that watcher, or NULL */
/* Calls the watch, if there is one. For transactions that do not use dr_sqldb_begin. */
DR_MUST enum dr_code dr_sqldb_watch(struct dr_sqldb *db, bool is_end, struct dr_err *err);
