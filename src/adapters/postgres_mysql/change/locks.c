/* SPDX-License-Identifier: Apache-2.0 */
/* How an erase keeps rows as they are between comparing and deleting them. Usually it locks them.
 * On PostgreSQL that takes the right to update; a login without it gets one snapshot instead, in
 * which the server refuses to delete a row that has changed or got a child since. A table
 * without a key needs no snapshot, because one statement compares and deletes a row. */
#include <string.h>

#include "adapters/postgres_mysql/sql_private.h"

enum { TRIGGER_BEFORE_ROW = 3, TRIGGER_DELETE = 8, TRIGGER_UPDATE = 16 }; /* in pg_trigger.tgtype */

/* A trigger or rule that skips a cascade's change also skips the server's check of the snapshot. */
static bool may_hide_cascade(struct dr_sql_script *q, const struct sql_store_child *child)
{
    if (child->rule == nullptr || !child->is_readable) {
        return child->rule != nullptr;
    }
    const int type = TRIGGER_BEFORE_ROW |
                     (strcmp(child->rule, "cascade") == 0 ? TRIGGER_DELETE : TRIGGER_UPDATE);
    dr_sql_bind_text(q, child->quoted);
    return dr_sql_number(
               q,
               "SELECT count(*) FROM pg_class c, to_regclass(?::text) top "
               "WHERE c.oid IN (SELECT top UNION SELECT relid FROM pg_partition_tree(top)) "
               "AND (relhasrules OR EXISTS (SELECT FROM pg_trigger WHERE tgrelid = c.oid "
               "AND tgenabled <> 'D' AND tgtype & %d = %d))",
               type, type) != 0;
}

enum dr_code sql_store_ask_locking(struct sql_store *s, struct sql_store_table *t,
                                   struct dr_err *err)
{
    if (t->is_locking_known) {
        return DR_OK;
    }
    DR_AUTO(script) struct dr_sql_script q = dr_sql_script(s->db, nullptr, err);
    dr_sql_bind_text(&q, t->quoted);
    t->may_lock =
        !q.is_pg || dr_sql_number(&q, "SELECT has_any_column_privilege(?::text, 'UPDATE')") != 0;
    /* Triggers would see old data in a snapshot. */
    t->skips_locks =
        !t->may_lock && (t->key_count == 0 || !dr_sql_table_fires(t->described, DR_SQL_ON_DELETE));
    for (uint32_t i = 0; t->skips_locks && i < t->child_count; i++) {
        t->skips_locks = !may_hide_cascade(&q, &t->child[i]);
    }
    t->is_locking_known = dr_sql_ok(&q);
    return q.rc;
}

const char *sql_store_lock_obstacle(const struct sql_store_table *t)
{
    return t->may_lock || t->skips_locks
               ? nullptr
               : "because of triggers or rules, its rows must be locked; grant "
                 "this login UPDATE on any one of its columns";
}

enum dr_code sql_store_replace_locks(const struct sql_store_change *c, struct dr_err *err)
{
    const struct sql_store_table *t = c->table;
    if (!t->skips_locks) {
        return t->may_lock
                   ? DR_OK
                   : dr_fail(err, DR_DENIED, "%s: %s", t->shown, sql_store_lock_obstacle(t));
    }
    DR_AUTO(script) struct dr_sql_script q = dr_sql_script(c->store->db, nullptr, err);
    dr_sql_exec(&q, "SET TRANSACTION ISOLATION LEVEL REPEATABLE READ");
    if (c->walk.checks_references) { /* a new child must fail the DELETE, not the COMMIT */
        dr_sql_exec(&q, "SET CONSTRAINTS ALL IMMEDIATE");
    }
    /* Before the snapshot is taken, or that could show an old definition. */
    DR_TRY(dr_sql_exec(&q, "LOCK TABLE %s IN ROW EXCLUSIVE MODE", t->from));
    return dr_sql_limit_lock_waits(q.db, SQL_STORE_BRIEF_MS, err);
}

/* Rows that others have locked are skipped; the next pass finds them again. */
const char *sql_store_lock_words(const struct sql_store_change *c)
{
    const struct sql_store *s = c->store;
    const bool can_skip = s->is_pg            ? s->info->version >= 90500
                          : s->info->is_mysql ? s->info->version >= 80001
                                              : s->info->version >= 100600;
    return c->table->skips_locks ? "" : can_skip ? " FOR UPDATE SKIP LOCKED" : " FOR UPDATE";
}
