/* SPDX-License-Identifier: Apache-2.0 */
/* Names the rows of an update for sql/rows/update.h, and locks those that a scan has found. */
#include "sql/rows/update.h"
#include "sql/parse/facts.h"

#include <string.h>

#include "adapters/postgres_mysql/sql_private.h"
#include "sql/text/sqltext.h"

static void add_keys(const struct dr_sql_update *u, struct dr_sql_script *q, uint64_t from,
                     uint64_t upto)
{
    dr_str_add(&q->text, " WHERE ");
    sql_store_add_keys(q, u->arg, u->key, u->pick, from, upto);
}

/* The other side of a join is not locked, so condition and values need one snapshot. MySQL reads
 * the table that it updates only through a derived table. */
static const char *join_condition(struct dr_sql_script *q, const struct dr_purge_spec *spec,
                                  const char *table)
{
    if (!spec->reads_other_rows || !dr_sql_has_subquery(q->dialect, spec->assignments)) {
        return nullptr;
    }
    return q->info->is_mysql && dr_sql_reads_table(q->dialect, spec->where, table)
               ? dr_sql_format(q, "SELECT v FROM (SELECT (%s\n) IS TRUE v) drover_row", spec->where)
               : spec->where;
}

enum dr_code sql_store_update_same(struct sql_store_change *c, struct dr_err *err)
{
    const struct sql_store_table *t = c->table;
    const struct sql_store_column *first = &t->column[t->key[0]];
    DR_AUTO(script) struct dr_sql_script q = dr_sql_script(c->store->db, nullptr, err);
    uint64_t *same = dr_arena_array(c->arena, c->batch->count + 1, sizeof *same);
    const bool is_integer = t->key_count == 1 && first->class == SQL_STORE_INT && !first->is_bool;
    const struct dr_purge_spec *spec = &c->walk.spec;
    sql_store_add_from_key(&q, t);
    struct dr_sql_update u = {.db = q.db,
                              .table = t->described,
                              .range = c->range,
                              .assignments = spec->assignments,
                              .unchanged = spec->unchanged,
                              .set_earlier = spec->set_earlier,
                              .zone = spec->zone,
                              .where = join_condition(&q, spec, t->name),
                              .from = q.text.data + strlen(" FROM "),
                              .key = c->key,
                              .pick = same,
                              .keys_max = sql_store_keys_each(c),
                              .integer_key = is_integer ? first->quoted : nullptr,
                              .add_keys = add_keys,
                              .arg = t};
    for (uint64_t i = 0; i < c->batch->count; i++) {
        same[u.count] = i;
        u.count += c->state[i] == SQL_STORE_SAME;
    }
    return dr_sql_update_apply(&u, err);
}

/* Locks the batch's first row, and waits up to a second for it. A row that is in use all the time
 * is only reached by queueing for it. That holds no other lock. */
static enum dr_code await_row(struct sql_store_change *c, struct dr_err *err)
{
    DR_AUTO(script) struct dr_sql_script q = dr_sql_script(c->store->db, nullptr, err);
    DR_TRY(dr_sql_limit_lock_waits(q.db, 1000, err));
    q.setting.enter = q.is_pg ? nullptr
                              : "SET @drover_wait = @@innodb_lock_wait_timeout, "
                                "innodb_lock_wait_timeout = 1";
    q.setting.leave = "SET innodb_lock_wait_timeout = @drover_wait";
    dr_str_addf(&q.text, "SELECT 1 FROM %s WHERE ", c->table->from);
    sql_store_add_keys(&q, c->table, c->key, c->sorted, 0, 1);
    (void)dr_sql_number(&q, " FOR UPDATE");
    return q.rc;
}

/* A row that still seems locked after the wait is one that row security does not let us update. */
enum dr_code sql_store_lock_all(struct sql_store_change *c, struct dr_err *err)
{
    const uint64_t count = c->batch->count;
    DR_TRY(count == 1 ? await_row(c, err) : DR_OK);
    DR_TRY(sql_store_look_at(c, c->sorted, count, SQL_STORE_LOOK_LOCK, err));
    for (uint64_t i = 0; count > 1 && i < count; i++) {
        if (c->state[i] == SQL_STORE_LOCKED) {
            return dr_fail(err, DR_BUSY, "%s: a row is in use", c->table->shown);
        }
    }
    return DR_OK;
}
