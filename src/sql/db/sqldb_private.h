/* SPDX-License-Identifier: Apache-2.0 */
/* The inside of a connection, for sqldb.c and sqldb_guards.c. */
#pragma once

#include "sql/db/sqldb.h"
#include "sql/db/sqldb_guards.h"
#include "sql/db/sqldb_spare.h"

/* A transaction that the server or the network ended is GONE until the caller has taken notice (by
 * rollback, commit or begin): statements that were meant for it must not run on their own. */
enum tx_state { TX_NONE, TX_OPEN, TX_GONE };

struct dr_sqldb {
    const struct dr_sqldb_driver *driver;
    void *impl;          /* NULL: not connected */
    bool is_wrapped;     /* `impl` is the caller's; see dr_sqldb_wrap */
    bool is_lent_out;    /* see dr_sqldb_borrow */
    bool is_pinned;      /* the caller's transactions are savepoints in one of ours */
    bool keeps_locks;    /* see dr_sqldb_keep_locks */
    bool has_idle_limit; /* the server ends a transaction that is left open; see dr_sqldb_fence */
    bool is_at_gate;     /* the gate's check is running */
    char *url;
    char *database; /* copied once, so that info's pointers stay valid */
    char *schema;
    struct dr_sqldb_info info;
    enum tx_state tx;
    enum dr_code gone_code;
    const struct dr_sqldb_guards *guards; /* or NULL */
    struct dr_sqldb_watcher *watched;     /* or NULL */
    struct sqldb_spare opened;            /* how `impl` was opened */
};

/* ---- sqldb.c ---- */

/* Ends the session, unless it is wrapped. The next statement connects again. */
void sqldb_disconnect(struct dr_sqldb *db);
/* Runs a statement without parameters on the present session, without reconnecting. */
enum dr_code sqldb_run_plain(struct dr_sqldb *db, const char *sql, struct dr_err *err);

/* ---- sqldb_guards.c ---- */

/* Disconnects if the gate refuses the session. */
DR_MUST enum dr_code sqldb_pass_gate(struct dr_sqldb *db, struct dr_err *err);
/* DR_LOST if the fence forbids a commit now. */
DR_MUST enum dr_code sqldb_pass_fence(const struct dr_sqldb *db, struct dr_err *err);
/* Call before a transaction: lets the server end it if it stays idle for longer than the fence
 * allows. */
DR_MUST enum dr_code sqldb_limit_idling(struct dr_sqldb *db, struct dr_err *err);
void sqldb_allow_idling(struct dr_sqldb *db); /* call after it; may disconnect */
void sqldb_count_trips(const struct dr_sqldb *db, uint64_t count);
void sqldb_time_trip(const struct dr_sqldb *db, const char *sql, int64_t us);
