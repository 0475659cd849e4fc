/* SPDX-License-Identifier: Apache-2.0 */
/* The guarded transaction in which a batch or its rehearsal changes rows. Runs on
 * the connection's thread. */
#pragma once

#include "sql/db/script.h"

typedef enum dr_code (*dr_sql_phase_fn)(void *arg, struct dr_err *err);

struct dr_sql_transaction {
    struct dr_sqldb *db;
    const char *table;             /* quoted; if NULL, `change` calls dr_sql_lock_engine for each */
    unsigned lock_wait_ms;         /* see dr_sql_limit_lock_waits */
    bool is_rehearsal;             /* it gives way to other sessions, and is always rolled back */
    bool read_takes_locks;         /* and so holds the table's definition */
    dr_sql_phase_fn read;          /* optional; must change nothing */
    dr_sql_phase_fn check;         /* DR_STALE if a definition has changed */
    dr_sql_phase_fn change;        /* only this phase may write */
    dr_sql_phase_fn before_commit; /* optional; for what a rollback does not undo */
    void *arg;
    const char *begun, *changed, *committed; /* optional fault points */
    bool is_undone; /* result: it was rolled back, and reached neither before_commit nor COMMIT */
};

/* Begins, runs the phases and commits. Rolls back at the first failure, and after a rehearsal. Sets
 * t->is_undone. DR_UNKNOWN: it may have committed. */
DR_MUST enum dr_code dr_sql_transact(struct dr_sql_transaction *t, struct dr_err *err);
/* Its COMMIT, for restores and commands. DR_UNKNOWN: it may have committed. The fault point loses
 * the answer. */
DR_MUST enum dr_code dr_sql_commit(struct dr_sqldb *db, const char *fault_point,
                                   struct dr_err *err);
/* Whether this thread is in a `change`. Code that writes a batch's statements asserts it. */
bool dr_sql_is_guarded(void);
/* On PostgreSQL, for the rest of the transaction. 0 keeps the session's limit. */
DR_MUST enum dr_code dr_sql_limit_lock_waits(struct dr_sqldb *db, unsigned ms, struct dr_err *err);
/* Locks the table's definition on MariaDB and MySQL. Fails the script with DR_STALE if the table's
 * engine cannot roll back. */
void dr_sql_lock_engine(struct dr_sql_script *x, const char *schema, const char *name,
                        const char *quoted);
