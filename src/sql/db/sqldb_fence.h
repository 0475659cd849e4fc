/* SPDX-License-Identifier: Apache-2.0 */
/* Checks that come right before each COMMIT, and after connecting. */
#pragma once

#include "base/err.h"
#include "base/json.h"

/* Keeps a thread whose lease has run out from committing, even if it is frozen after its last
 * check. The server ends a transaction that has been idle for `idle_s`, so nothing commits later
 * than that after the lease. */
struct dr_sqldb_fence {
    enum dr_code (*check)(void *arg, struct dr_err *err); /* DR_OK or DR_LOST */
    void *arg;
    unsigned idle_s;
};
/* For all transactions of the calling thread, until it is called with NULL. Keeps the pointer. */
void dr_sqldb_set_fence(const struct dr_sqldb_fence *fence);

struct dr_sqldb;
/* Checks each new connection of the calling thread to the server and database of `url`, before its
 * first statement. Until it is called with NULL; keeps the pointer. */
struct dr_sqldb_gate {
    const char *url;
    enum dr_code (*check)(const void *arg, struct dr_sqldb *db, struct dr_err *err);
    const void *arg;
};
void dr_sqldb_set_gate(const struct dr_sqldb_gate *gate);

/* A thread hands both to each thread that it starts and outlives. Either may be NULL. */
struct dr_sqldb_guards {
    const struct dr_sqldb_fence *fence;
    const struct dr_sqldb_gate *gate;
};
struct dr_sqldb_guards dr_sqldb_guards(void);
void dr_sqldb_set_guards(struct dr_sqldb_guards guards);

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
