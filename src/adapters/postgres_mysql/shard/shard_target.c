/* SPDX-License-Identifier: Apache-2.0 */
/* What copy and follow share. The targets' records are locked before the source is read. If a
 * worker that was presumed dead overlaps with its replacement, the later writer has therefore read
 * the newer rows. */
#include <assert.h>
#include <string.h>

#include "adapters/postgres_mysql/shard/shard_private.h"

constexpr size_t ARENA_BYTES = 64 * 1024;

struct dr_sql_script sql_shard_script(const struct sql_shard_move *m, const struct sql_store *node,
                                      struct dr_err *err)
{
    return dr_sql_script(node->db, m->arena, err);
}

static enum dr_code begin_target(struct sql_shard_move *m, struct sql_store *to, struct dr_err *err)
{
    DR_AUTO(script) struct dr_sql_script x = sql_shard_script(m, to, err);
    struct sql_shard_thing t;
    dr_sql_begin(&x);
    if (sql_shard_need(&x, m->id, SQL_SHARD, true, &t) != DR_OK) {
        dr_wrap(err, "target");
        return x.rc;
    }
    /* A copy could overwrite newer rows, so it never goes to a shard that takes writes. */
    if (m->operation != nullptr && strcmp(t.operation, m->operation) != 0 &&
        sql_shard_find_triggers(&x, m->id->name, SQL_SHARD_FENCE) != SQL_SHARD_ALL) {
        dr_sql_fail(&x, DR_REFUSED,
                    "target %s was made by operation %s, not by this one: its rows are in use",
                    t.quoted, t.operation);
    }
    if (strcmp(t.made_of, m->shard.made_of) != 0) {
        dr_sql_fail(&x, DR_CONFLICT, "target %s is made of other columns than the source",
                    t.quoted);
    }
    if (!x.is_pg) {
        return dr_sql_exec(&x, "SET @drover_pass = '%s'", m->id->owner);
    }
    dr_sql_number(&x, "SELECT 1 FROM (SELECT set_config('drover.pass', '%s', true)) x",
                  m->id->owner);
    return x.rc;
}

static enum dr_code begin_targets(struct sql_shard_move *m, struct dr_err *err)
{
    for (uint32_t i = 0; i < m->target_count; i++) {
        DR_TRY(begin_target(m, m->target[i], err));
    }
    return DR_OK;
}

enum dr_code sql_shard_move_begin(struct sql_shard_move *m, void *source, void *const *target,
                                  uint32_t target_count, const struct dr_shard_id *id, bool is_copy,
                                  struct dr_err *err)
{
    *m = (struct sql_shard_move){.source = source,
                                 .target_count = target_count,
                                 .id = id,
                                 .arena = dr_arena_create(ARENA_BYTES),
                                 .operation = is_copy ? id->operation : nullptr};
    assert(target_count <= DR_SHARD_TARGETS_MAX);
    for (uint32_t i = 0; i < target_count; i++) {
        m->target[i] = target[i];
    }
    DR_AUTO(script) struct dr_sql_script x = sql_shard_script(m, m->source, err);
    DR_TRY(sql_shard_need(&x, id, SQL_SHARD, false, &m->shard));
    DR_TRY(sql_shard_table_load(&x, id->name, &m->table));
    return begin_targets(m, err);
}

enum dr_code sql_shard_move_again(struct sql_shard_move *m, struct dr_err *err)
{
    dr_sqldb_rollback(m->source->db);
    for (uint32_t i = 0; i < m->target_count; i++) {
        dr_sqldb_rollback(m->target[i]->db);
    }
    return begin_targets(m, err);
}

enum dr_code sql_shard_move_commit(struct sql_shard_move *m, struct dr_err *err)
{
    for (uint32_t i = 0; i < m->target_count; i++) {
        DR_TRY(dr_sqldb_commit(m->target[i]->db, err));
    }
    return DR_OK;
}

void sql_shard_move_end(struct sql_shard_move *m)
{
    dr_sqldb_rollback(m->source->db);
    for (uint32_t i = 0; i < m->target_count; i++) {
        struct sql_store *to = m->target[i];
        dr_sqldb_rollback(to->db);
        /* A new connection has no such variable; PostgreSQL's went with the transaction. */
        if (!to->is_pg && dr_sqldb_is_alive(to->db)) {
            DR_AUTO(script) struct dr_sql_script x = sql_shard_script(m, to, nullptr);
            dr_sql_command(&x, "SET @drover_pass = NULL");
        }
    }
    dr_arena_destroy(m->arena);
    m->arena = nullptr;
}

enum dr_code sql_shard_pipe(struct sql_shard_move *m, const char *select, const char *columns,
                            const char *const *into, uint64_t bytes_max, struct dr_sqldb_piped *out,
                            struct dr_err *err)
{
    struct dr_sqldb *to[DR_SHARD_TARGETS_MAX];
    struct dr_sqldb_pipe pipe = {.select = select,
                                 .columns = columns,
                                 .is_binary = m->table.is_binary,
                                 .has_generated = m->table.has_generated,
                                 .bytes_max = bytes_max};
    for (uint32_t i = 0; i < m->target_count; i++) {
        to[i] = m->target[i]->db;
    }
    return dr_sqldb_pipe(m->source->db, to, into, m->target_count, &pipe, out, err);
}

/* ---- numbers given away ---- */

static enum dr_code advance_sequence(struct sql_shard_move *m, const struct sql_store *to,
                                     const char *column, const char *last, struct dr_err *err)
{
    DR_AUTO(script) struct dr_sql_script x = sql_shard_script(m, to, err);
    const char *sequence = dr_sql_string(
        &x, "SELECT pg_catalog.pg_get_serial_sequence(%s, %s)",
        dr_sql_literal(&x, sql_shard_location(&x, "", m->id->name)), dr_sql_literal(&x, column));
    if (sequence != nullptr) {
        dr_sql_number(&x,
                      "SELECT pg_catalog.setval(p.seqrelid::regclass, %s) FROM "
                      "pg_catalog.pg_sequence p, %s q WHERE p.seqrelid = '%s'::regclass "
                      "AND CASE WHEN p.seqincrement > 0 THEN q.last_value < %s ELSE "
                      "q.last_value > %s END",
                      last, sequence, sequence, last, last);
    }
    return x.rc;
}

static enum dr_code sync_sequences(struct sql_shard_move *m, struct dr_err *err)
{
    DR_AUTO(script) struct dr_sql_script x = sql_shard_script(m, m->source, err);
    for (uint32_t i = 0; i < m->table.column_count; i++) {
        const struct sql_shard_column *c = &m->table.column[i];
        const char *last =
            c->sequence == nullptr
                ? nullptr
                : dr_sql_string(&x, "SELECT last_value::text FROM %s WHERE is_called", c->sequence);
        for (uint32_t k = 0; last != nullptr && k < m->target_count; k++) {
            DR_TRY(advance_sequence(m, m->target[k], c->name, last, err));
        }
    }
    return x.rc;
}

static int64_t read_counter(struct dr_sql_script *x, const char *table)
{
    return dr_sql_number(
        x,
        "SELECT CAST(COALESCE(AUTO_INCREMENT, 0) AS SIGNED) FROM information_schema.TABLES WHERE "
        "TABLE_SCHEMA = %s AND TABLE_NAME = '%s'",
        dr_sql_literal(x, x->info->schema), table);
}

/* ALTER TABLE commits: to be called when the rows are committed. */
static enum dr_code sync_counters(struct sql_shard_move *m, struct dr_err *err)
{
    DR_AUTO(script) struct dr_sql_script source = sql_shard_script(m, m->source, err);
    const int64_t next = read_counter(&source, m->id->name);
    for (uint32_t i = 0; next > 1 && i < m->target_count; i++) {
        DR_AUTO(script) struct dr_sql_script x = sql_shard_script(m, m->target[i], err);
        if (read_counter(&x, m->id->name) < next) {
            sql_shard_exec_within(&x, sql_shard_lock_ms(m->id),
                                  dr_sql_format(&x, "ALTER TABLE %s AUTO_INCREMENT = %lld",
                                                sql_shard_location(&x, "", m->id->name),
                                                (long long)next));
        }
        DR_TRY(x.rc);
    }
    return source.rc;
}

enum dr_code sql_shard_sync_numbers(struct sql_shard_move *m, struct dr_err *err)
{
    return m->source->is_pg ? sync_sequences(m, err) : sync_counters(m, err);
}

/* ---- PostgreSQL: rows put aside first ---- */

enum dr_code sql_shard_stage_make(struct sql_shard_move *m, struct sql_store *to,
                                  struct dr_err *err)
{
    DR_AUTO(script) struct dr_sql_script x = sql_shard_script(m, to, err);
    const char *location = sql_shard_location(&x, "", m->id->name);
    return dr_sql_exec(&x,
                       "CREATE TEMPORARY TABLE \"" SQL_SHARD_ROWS "%s\" ON COMMIT DROP AS "
                       "SELECT %s FROM %s LIMIT 0",
                       m->id->name, m->table.columns, location);
}

/* Deletes rows that have an incoming unique value under another key. They are outdated, and their
 * change is still in the log. */
static enum dr_code clear_unique(struct dr_sql_script *x, const struct sql_shard_move *m,
                                 const char *location, const struct sql_shard_unique *u)
{
    DR_AUTO(str) struct dr_str join = {};
    const char *where = u->where == nullptr ? "true" : u->where;
    for (uint32_t i = 1; i <= u->count; i++) {
        dr_str_addf(&join, "%sa.drover_e%u = b.drover_e%u", i > 1 ? " AND " : "", i, i);
    }
    return dr_sql_exec(x,
                       "DELETE FROM %s WHERE (%s) IN (SELECT %s FROM (SELECT %s, %s FROM %s WHERE "
                       "%s) a JOIN (SELECT %s FROM pg_temp.\"" SQL_SHARD_ROWS
                       "%s\" WHERE %s) b ON %s)",
                       location, m->table.keys, m->table.keys, m->table.keys, u->expressions,
                       location, where, u->expressions, m->id->name, where, join.data);
}

enum dr_code sql_shard_stage_apply(struct sql_shard_move *m, struct sql_store *to, bool is_own_keys,
                                   struct dr_err *err)
{
    DR_AUTO(str) struct dr_str join = {};
    DR_AUTO(script) struct dr_sql_script x = sql_shard_script(m, to, err);
    const char *location = sql_shard_location(&x, "", m->id->name);
    sql_shard_add_join(&join, &m->table, "t", "k");
    /* Without its size the planner would read the whole target for each handful of rows. */
    DR_TRY(dr_sql_exec(&x, "ANALYZE pg_temp.\"" SQL_SHARD_ROWS "%s\"", m->id->name));
    DR_TRY(dr_sql_exec(&x, "DELETE FROM %s t USING pg_temp.\"%s%s\" k WHERE %s", location,
                       is_own_keys ? SQL_SHARD_ROWS : SQL_SHARD_KEYS, m->id->name, join.data));
    for (uint32_t i = 0; i < m->table.unique_count; i++) {
        DR_TRY(clear_unique(&x, m, location, &m->table.unique[i]));
    }
    DR_TRY(dr_sql_exec(&x,
                       "INSERT INTO %s (%s) OVERRIDING SYSTEM VALUE SELECT %s FROM "
                       "pg_temp.\"" SQL_SHARD_ROWS "%s\"",
                       location, m->table.columns, m->table.columns, m->id->name));
    return dr_sql_exec(&x, "DROP TABLE pg_temp.\"" SQL_SHARD_ROWS "%s\"", m->id->name);
}
