/* SPDX-License-Identifier: Apache-2.0 */
/* What copy and follow share. The targets' records are locked before the source is read. If a
 * worker that was presumed dead overlaps with its replacement, the later writer has therefore read
 * the newer rows. */
#include <assert.h>
#include <string.h>

#include "adapters/sql_server/shard_private.h"

enum { ARENA_BYTES = 64 * 1024 };

static enum dr_code begin_target(struct sql_shard_move *m, struct sql_store *to, struct dr_err *err)
{
    struct sql_shard_thing t;
    int64_t unused = 0;
    enum dr_code rc = dr_sqldb_begin(to->db, err);
    if (rc == DR_OK) {
        rc = sql_shard_need(to, m->id, SQL_SHARD, true, m->arena, &t, err);
    }
    if (rc != DR_OK) {
        dr_wrap(err, "target");
        return rc;
    }
    bool is_fenced = false;
    bool is_some = false;
    bool is_other = m->operation != NULL && strcmp(t.operation, m->operation) != 0;
    /* A copy could overwrite newer rows, so it never goes to a shard that takes writes. */
    if (is_other) {
        DR_TRY(sql_shard_trigger_look(to, m->id->name, SQL_SHARD_FENCE, &is_fenced, &is_some, err));
    }
    if (is_other && !is_fenced) {
        return dr_fail(err, DR_REFUSED,
                       "target %s was made by operation %s, not by this one: its rows are in use",
                       t.quoted, t.operation);
    }
    if (strcmp(t.made_of, m->shard.made_of) != 0) {
        return dr_fail(err, DR_CONFLICT, "target %s is made of other columns than the source",
                       t.quoted);
    }
    return to->is_pg ? sql_shard_number(to->db, &unused, err,
                                        "SELECT 1 FROM (SELECT set_config('drover.pass', "
                                        "'%s', true)) x",
                                        m->id->owner)
                     : sql_shard_exec(to->db, NULL, err, "SET @drover_pass = '%s'", m->id->owner);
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
                                 .operation = is_copy ? id->operation : NULL};
    assert(target_count <= DR_SHARD_TARGETS_MAX);
    for (uint32_t i = 0; i < target_count; i++) {
        m->target[i] = target[i];
    }
    DR_TRY(sql_shard_need(m->source, id, SQL_SHARD, false, m->arena, &m->shard, err));
    DR_TRY(sql_shard_table_load(m->source, id->name, m->arena, &m->table, err));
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
        if (!to->is_pg && dr_sqldb_is_alive(to->db) &&
            sql_shard_exec(to->db, NULL, NULL, "SET @drover_pass = NULL") != DR_OK) {
            continue; /* the connection is lost, and the variable with it */
        }
    }
    dr_arena_destroy(m->arena);
    m->arena = NULL;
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

static enum dr_code sync_sequences(struct sql_shard_move *m, struct dr_err *err)
{
    for (uint32_t i = 0; i < m->table.column_count; i++) {
        const struct sql_shard_column *c = &m->table.column[i];
        char *last = NULL;
        if (c->sequence == NULL) {
            continue;
        }
        DR_TRY(sql_shard_text(m->source->db, m->arena, &last, err,
                              "SELECT last_value::text FROM %s WHERE is_called", c->sequence));
        for (uint32_t k = 0; last != NULL && k < m->target_count; k++) {
            int64_t unused = 0;
            const struct sql_store *to = m->target[k];
            char *place = sql_shard_place(to, m->arena, "", m->id->name);
            char *table = sql_shard_literal(to, m->arena, place);
            char *column = sql_shard_literal(to, m->arena, c->name);
            char *sequence = NULL;
            DR_TRY(sql_shard_text(to->db, m->arena, &sequence, err,
                                  "SELECT pg_catalog.pg_get_serial_sequence(%s, %s)", table,
                                  column));
            if (sequence != NULL) {
                DR_TRY(sql_shard_number(
                    to->db, &unused, err,
                    "SELECT pg_catalog.setval(p.seqrelid::regclass, %s) FROM "
                    "pg_catalog.pg_sequence p, %s q WHERE p.seqrelid = '%s'::regclass "
                    "AND CASE WHEN p.seqincrement > 0 THEN q.last_value < %s ELSE "
                    "q.last_value > %s END",
                    last, sequence, sequence, last, last));
            }
        }
    }
    return DR_OK;
}

#define COUNTER                                                                                    \
    "SELECT CAST(COALESCE(AUTO_INCREMENT, 0) AS SIGNED) FROM information_schema.TABLES WHERE "     \
    "TABLE_SCHEMA = %s AND TABLE_NAME = '%s'"

/* ALTER TABLE commits: to be called when the rows are committed. */
static enum dr_code sync_counters(struct sql_shard_move *m, struct dr_err *err)
{
    int64_t next = 0;
    const char *schema = sql_shard_literal(m->source, m->arena, m->source->info->schema);
    DR_TRY(sql_shard_number(m->source->db, &next, err, COUNTER, schema, m->id->name));
    for (uint32_t i = 0; next > 1 && i < m->target_count; i++) {
        struct sql_store *to = m->target[i];
        int64_t there = 0;
        const char *place = sql_shard_place(to, m->arena, "", m->id->name);
        schema = sql_shard_literal(to, m->arena, to->info->schema);
        DR_TRY(sql_shard_number(to->db, &there, err, COUNTER, schema, m->id->name));
        if (there < next) {
            DR_TRY(sql_shard_exec_within(to, sql_shard_lock_ms(m->id), err,
                                         "ALTER TABLE %s AUTO_INCREMENT = %lld", place,
                                         (long long)next));
        }
    }
    return DR_OK;
}

enum dr_code sql_shard_sync_numbers(struct sql_shard_move *m, struct dr_err *err)
{
    return m->source->is_pg ? sync_sequences(m, err) : sync_counters(m, err);
}

/* ---- PostgreSQL: rows put aside first ---- */

enum dr_code sql_shard_stage_make(struct sql_shard_move *m, struct sql_store *to,
                                  struct dr_err *err)
{
    char *place = sql_shard_place(to, m->arena, "", m->id->name);
    return sql_shard_exec(to->db, NULL, err,
                          "CREATE TEMPORARY TABLE \"" SQL_SHARD_ROWS "%s\" ON COMMIT DROP AS "
                          "SELECT %s FROM %s LIMIT 0",
                          m->id->name, m->table.columns, place);
}

/* Deletes rows that have an incoming unique value under another key. They are outdated, and their
 * change is still in the log. */
static enum dr_code clear_unique(struct sql_shard_move *m, struct sql_store *to, const char *place,
                                 const struct sql_shard_unique *u, struct dr_err *err)
{
    DR_AUTO(str) struct dr_str join = {0};
    const char *where = u->where == NULL ? "true" : u->where;
    for (uint32_t i = 1; i <= u->count; i++) {
        dr_str_addf(&join, "%sa.drover_e%u = b.drover_e%u", i > 1 ? " AND " : "", i, i);
    }
    return sql_shard_exec(
        to->db, NULL, err,
        "DELETE FROM %s WHERE (%s) IN (SELECT %s FROM (SELECT %s, %s FROM %s WHERE "
        "%s) a JOIN (SELECT %s FROM pg_temp.\"" SQL_SHARD_ROWS "%s\" WHERE %s) b ON %s)",
        place, m->table.keys, m->table.keys, m->table.keys, u->expressions, place, where,
        u->expressions, m->id->name, where, join.data);
}

enum dr_code sql_shard_stage_apply(struct sql_shard_move *m, struct sql_store *to, bool is_own_keys,
                                   struct dr_err *err)
{
    DR_AUTO(str) struct dr_str join = {0};
    char *place = sql_shard_place(to, m->arena, "", m->id->name);
    sql_shard_add_join(&join, &m->table, "t", "k");
    /* Without its size the planner would read the whole target for each handful of rows. */
    DR_TRY(
        sql_shard_exec(to->db, NULL, err, "ANALYZE pg_temp.\"" SQL_SHARD_ROWS "%s\"", m->id->name));
    DR_TRY(sql_shard_exec(to->db, NULL, err, "DELETE FROM %s t USING pg_temp.\"%s%s\" k WHERE %s",
                          place, is_own_keys ? SQL_SHARD_ROWS : SQL_SHARD_KEYS, m->id->name,
                          join.data));
    for (uint32_t i = 0; i < m->table.unique_count; i++) {
        DR_TRY(clear_unique(m, to, place, &m->table.unique[i], err));
    }
    DR_TRY(sql_shard_exec(to->db, NULL, err,
                          "INSERT INTO %s (%s) OVERRIDING SYSTEM VALUE SELECT %s FROM "
                          "pg_temp.\"" SQL_SHARD_ROWS "%s\"",
                          place, m->table.columns, m->table.columns, m->id->name));
    return sql_shard_exec(to->db, NULL, err, "DROP TABLE pg_temp.\"" SQL_SHARD_ROWS "%s\"",
                          m->id->name);
}
