/* SPDX-License-Identifier: Apache-2.0 */
/* The guarded transaction of a batch or its rehearsal. Runs on the connection's thread.
 *
 * A table may be altered at any moment, so its definition is only worth checking under a lock that
 * lasts until the commit. The order of the phases depends on when that lock is taken:
 *
 *   PostgreSQL      read, change, check   the change takes it; if the read does, as below
 *   MariaDB, MySQL  read, check, change   a new engine might not roll the change back
 *   SQLite          read, check, change   BEGIN takes it
 *
 * The cost is a check in every batch. MariaDB and MySQL also need a statement for the lock, unless
 * the read takes it. */
#include "sql/walk/transaction.h"

#include "base/fault.h"
#include "sql/db/sqldb_guards.h"
#include "sql/walk/undo_check.h"

static thread_local unsigned changes_running;

bool dr_sql_is_guarded(void)
{
    return changes_running > 0;
}

enum dr_code dr_sql_limit_lock_waits(struct dr_sqldb *db, unsigned ms, struct dr_err *err)
{
    DR_AUTO(script) struct dr_sql_script x = dr_sql_script(db, nullptr, err);
    if (!x.is_pg || ms == 0) {
        return DR_OK;
    }
    return dr_sql_exec(&x, "SET LOCAL lock_timeout = '%ums'", ms);
}

void dr_sql_lock_engine(struct dr_sql_script *x, const char *schema, const char *name,
                        const char *quoted)
{
    dr_sql_bind_text(x, schema);
    dr_sql_bind_text(x, name);
    const uint64_t unsafe_engines =
        dr_sql_count(x,
                     "SELECT count(*), (SELECT 1 FROM %s LIMIT 0 FOR UPDATE) "
                     "FROM information_schema.TABLES t WHERE TABLE_SCHEMA = ? AND TABLE_NAME = ? "
                     "AND ENGINE <> 'InnoDB' AND NOT EXISTS (SELECT 1 FROM "
                     "information_schema.ENGINES WHERE ENGINE = t.ENGINE AND SAVEPOINTS = 'YES')",
                     quoted);
    if (unsafe_engines > 0) {
        dr_sql_fail(x, DR_STALE, "the engine of %s has changed; it is read again", name);
    }
}

static enum dr_code pass_fault(const char *point, struct dr_err *err)
{
    if (point == nullptr) {
        return DR_OK;
    }
    return dr_fault_pass(point, err);
}

static enum dr_code run_change(const struct dr_sql_transaction *t, struct dr_err *err)
{
    changes_running++;
    const enum dr_code rc = t->change(t->arg, err);
    changes_running--;
    return rc;
}

/* Runs read, check and change in the open transaction, in the order that the database needs. */
static enum dr_code run_phases(const struct dr_sql_transaction *t, struct dr_err *err)
{
    DR_AUTO(script) struct dr_sql_script x = dr_sql_script(t->db, nullptr, err);
    const bool has_table = t->table != nullptr;
    const bool is_mariadb = x.dialect == DR_SQL_MARIADB; /* or MySQL */
    /* A rehearsal is rolled back, so only an engine that cannot do that matters to it. */
    const bool needs_check = !t->is_rehearsal || (is_mariadb && has_table);
    const bool checks_first = has_table && (!x.is_pg || t->read_takes_locks);

    DR_TRY(pass_fault(t->begun, err));
    DR_TRY(dr_sql_limit_lock_waits(t->db, t->lock_wait_ms, err));
    if (t->read != nullptr) {
        DR_TRY(t->read(t->arg, err));
    }
    if (checks_first && is_mariadb && !t->read_takes_locks) {
        DR_TRY(dr_sql_exec(&x, "SELECT 1 FROM %s LIMIT 0 FOR UPDATE", t->table));
    }
    if (needs_check && checks_first) {
        DR_TRY(t->check(t->arg, err));
    }
    DR_TRY(run_change(t, err));
    if (needs_check && !checks_first) {
        DR_TRY(t->check(t->arg, err));
    }
    return DR_OK;
}

enum dr_code dr_sql_commit(struct dr_sqldb *db, const char *fault_point, struct dr_err *err)
{
    DR_TRY(dr_sqldb_commit(db, err));
    const enum dr_code injected = pass_fault(fault_point, err);
    if (injected != DR_OK) {
        return dr_fail(err, DR_UNKNOWN, "the answer to the commit was lost");
    }
    return DR_OK;
}

/* Clears t->is_undone before the first thing that a rollback may not undo. */
static enum dr_code commit(struct dr_sql_transaction *t, struct dr_err *err)
{
    if (t->before_commit != nullptr) {
        /* dr_sqldb_commit counts the held rows too, but only after the hook has had its effect. */
        DR_TRY(dr_sqldb_watch(t->db, true, err));
        t->is_undone = false;
        DR_TRY(t->before_commit(t->arg, err));
    }
    DR_TRY(pass_fault(t->changed, err));
    t->is_undone = false;
    return dr_sql_commit(t->db, t->committed, err);
}

/* On a server, a rehearsal runs with time limits, so that it gives way to other sessions. */
static enum dr_code rehearse_on_server(const struct dr_sql_transaction *t, struct dr_err *err)
{
    enum dr_code rc = dr_sql_undo_check_begin(t->db, err);
    if (rc == DR_OK && t->change != nullptr) {
        rc = run_phases(t, err);
    }
    dr_sql_undo_check_end(t->db); /* rolls back */
    return rc;
}

enum dr_code dr_sql_transact(struct dr_sql_transaction *t, struct dr_err *err)
{
    t->is_undone = true;
    if (t->is_rehearsal && dr_sqldb_info(t->db)->dialect != DR_SQL_SQLITE) {
        return rehearse_on_server(t, err);
    }
    enum dr_code rc = dr_sqldb_begin(t->db, err);
    if (rc == DR_OK && t->change != nullptr) {
        rc = run_phases(t, err);
    }
    if (rc == DR_OK && !t->is_rehearsal) {
        rc = commit(t, err);
    }
    if (rc != DR_OK || t->is_rehearsal) {
        dr_sqldb_rollback(t->db);
    }
    return rc;
}
