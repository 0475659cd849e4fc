/* SPDX-License-Identifier: Apache-2.0 */
/* A table may be altered at any moment, so its definition is only worth checking under a lock. On
 * PostgreSQL the change itself takes that lock, and the check follows. On MariaDB and MySQL the new
 * engine might not roll back, so the lock and the check come first. SQLite locks at BEGIN. */
#include "sql/walk/transaction.h"

#include "base/fault.h"
#include "sql/db/sqldb_fence.h"
#include "sql/walk/undo_check.h"

static _Thread_local unsigned changes_running;

bool dr_sql_is_guarded(void)
{
    return changes_running > 0;
}

enum dr_code dr_sql_limit_lock_waits(struct dr_sqldb *db, unsigned ms, struct dr_err *err)
{
    DR_AUTO(script) struct dr_sql_script x = dr_sql_script(db, NULL, err);
    return x.is_pg && ms > 0 ? dr_sql_exec(&x, "SET LOCAL lock_timeout = '%ums'", ms) : DR_OK;
}

void dr_sql_lock_engine(struct dr_sql_script *x, const char *schema, const char *name,
                        const char *quoted)
{
    dr_sql_bind_text(x, schema);
    dr_sql_bind_text(x, name);
    if (dr_sql_count(x,
                     "SELECT count(*), (SELECT 1 FROM %s LIMIT 0 FOR UPDATE) "
                     "FROM information_schema.TABLES t WHERE TABLE_SCHEMA = ? AND TABLE_NAME = ? "
                     "AND ENGINE <> 'InnoDB' AND NOT EXISTS (SELECT 1 FROM "
                     "information_schema.ENGINES WHERE ENGINE = t.ENGINE AND SAVEPOINTS = 'YES')",
                     quoted) > 0) {
        dr_sql_fail(x, DR_STALE, "the engine of %s has changed; it is read again", name);
    }
}

static enum dr_code pass_fault(const char *point, struct dr_err *err)
{
    return point != NULL ? dr_fault_pass(point, err) : DR_OK;
}

static enum dr_code change_checked(const struct dr_sql_transaction *t, struct dr_err *err)
{
    DR_AUTO(script) struct dr_sql_script x = dr_sql_script(t->db, NULL, err);
    const bool needs_check = !t->is_rehearsal || (x.dialect == DR_SQL_MARIADB && t->table != NULL);
    const bool checks_first = t->table != NULL && (!x.is_pg || t->read_takes_locks);
    DR_TRY(pass_fault(t->begun, err));
    DR_TRY(dr_sql_limit_lock_waits(t->db, t->lock_wait_ms, err));
    DR_TRY(t->read != NULL ? t->read(t->arg, err) : DR_OK);
    if (checks_first && x.dialect == DR_SQL_MARIADB && !t->read_takes_locks) {
        DR_TRY(dr_sql_exec(&x, "SELECT 1 FROM %s LIMIT 0 FOR UPDATE", t->table));
    }
    DR_TRY(needs_check && checks_first ? t->check(t->arg, err) : DR_OK);
    changes_running++;
    const enum dr_code rc = t->change(t->arg, err);
    changes_running--;
    return rc == DR_OK && needs_check && !checks_first ? t->check(t->arg, err) : rc;
}

enum dr_code dr_sql_commit(struct dr_sqldb *db, const char *fault_point, struct dr_err *err)
{
    DR_TRY(dr_sqldb_commit(db, err));
    const bool is_lost = pass_fault(fault_point, err) != DR_OK;
    return is_lost ? dr_fail(err, DR_UNKNOWN, "the answer to the commit was lost") : DR_OK;
}

static enum dr_code commit(struct dr_sql_transaction *t, struct dr_err *err)
{
    if (t->before_commit != NULL) {
        DR_TRY(dr_sqldb_watch(t->db, true, err)); /* otherwise dr_sqldb_commit counts held rows */
        t->is_undone = false;
        DR_TRY(t->before_commit(t->arg, err));
    }
    DR_TRY(pass_fault(t->changed, err));
    t->is_undone = false;
    return dr_sql_commit(t->db, t->committed, err);
}

enum dr_code dr_sql_transact(struct dr_sql_transaction *t, struct dr_err *err)
{
    t->is_undone = true;
    const bool is_limited = t->is_rehearsal && dr_sqldb_info(t->db)->dialect != DR_SQL_SQLITE;
    enum dr_code rc = is_limited ? dr_sql_undo_check_begin(t->db, err) : dr_sqldb_begin(t->db, err);
    if (rc == DR_OK && t->change != NULL) {
        rc = change_checked(t, err);
    }
    if (is_limited) {
        dr_sql_undo_check_end(t->db);
    } else if (t->is_rehearsal || rc != DR_OK || (rc = commit(t, err)) != DR_OK) {
        dr_sqldb_rollback(t->db);
    }
    return rc;
}
