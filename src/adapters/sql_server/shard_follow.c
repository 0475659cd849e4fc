/* SPDX-License-Identifier: Apache-2.0 */
/* Applies the change log. It takes some entries, then reads the current rows for their keys and
 * replaces the targets' rows. Entries are deleted only after the targets have committed. Repeating
 * a batch is harmless. */
#include <string.h>

#include "adapters/sql_server/shard_private.h"

enum { ROUNDS_MAX = 40, LEFT_EXACT_MAX = 100000, ENTRIES_MAX = 50000 };

/* ---- what differs: how entries are taken ---- */

/* PostgreSQL moves the entries to a temporary table, in a transaction that commits after the
 * targets. Entries have no ids, because a sequence would change the writers' lastval(). */
static enum dr_code take_postgres(struct shard_entries *x, uint64_t entries_max, struct dr_err *err)
{
    struct dr_sqldb *db = x->m->source->db;
    const char *name = x->m->id->name;
    int64_t truncates = 0;
    enum dr_code rc =
        sql_shard_exec(db, NULL, err,
                       "CREATE TEMPORARY TABLE \"" SQL_SHARD_TAKEN "%s\" ON COMMIT DROP AS SELECT "
                       "drover_kind, %s FROM %s LIMIT 0",
                       name, x->m->table.keys, x->log);
    if (rc == DR_OK) {
        rc = sql_shard_exec(
            db, &x->entries, err,
            "WITH gone AS (DELETE FROM %s WHERE ctid = ANY (ARRAY(SELECT ctid FROM %s "
            "ORDER BY drover_at LIMIT %llu)) RETURNING drover_kind, %s) INSERT INTO "
            "pg_temp.\"" SQL_SHARD_TAKEN "%s\" SELECT * FROM gone",
            x->log, x->log, (unsigned long long)entries_max, x->m->table.keys, name);
    }
    if (rc == DR_OK && x->entries > 0) {
        rc = sql_shard_number(
            db, &truncates, err,
            "SELECT count(*) FROM pg_temp.\"" SQL_SHARD_TAKEN "%s\" WHERE drover_kind = 't'", name);
    }
    if (rc == DR_OK && x->entries > 0) {
        rc = sql_shard_exec(db, NULL, err, "ANALYZE pg_temp.\"" SQL_SHARD_TAKEN "%s\"", name);
    }
    x->is_truncated = truncates > 0;
    return rc;
}

static enum dr_code take_id(void *arg, const struct dr_value *v, uint32_t count, struct dr_err *err)
{
    struct shard_entries *x = arg;
    if (count != 1) {
        return DR_OK;
    }
    if (v[0].type == DR_V_INT) {
        dr_str_addf(&x->ids, "%s%lld", x->entries > 0 ? "," : "", (long long)v[0].i);
    } else {
        dr_str_addf(&x->ids, "%s%.*s", x->entries > 0 ? "," : "", (int)v[0].len,
                    (const char *)v[0].data);
    }
    x->entries++;
    return DR_OK;
}

static enum dr_code take_mariadb(struct shard_entries *x, uint64_t entries_max, struct dr_err *err)
{
    dr_str_clear(&x->ids);
    x->entries = 0;
    return sql_shard_rows(x->m->source->db, take_id, x, err,
                          "SELECT drover_id FROM %s ORDER BY drover_id LIMIT %llu", x->log,
                          (unsigned long long)entries_max);
}

enum dr_code shard_entries_take(struct shard_entries *x, uint64_t entries_max, struct dr_err *err)
{
    return x->m->source->is_pg ? take_postgres(x, entries_max, err)
                               : take_mariadb(x, entries_max, err);
}

enum dr_code shard_entries_forget(const struct shard_entries *x, struct dr_err *err)
{
    if (x->m->source->is_pg || x->entries == 0) {
        return DR_OK;
    }
    return sql_shard_exec(
        x->m->source->db, NULL, err,
        "DELETE drover_l FROM %s AS drover_l FORCE INDEX (PRIMARY) WHERE drover_id IN (%s)", x->log,
        dr_str_text(&x->ids));
}

enum dr_code shard_entries_left(const struct shard_entries *x, uint64_t *out, struct dr_err *err)
{
    int64_t left = 0;
    enum dr_code rc = sql_shard_number(x->m->source->db, &left, err,
                                       "SELECT COUNT(*) FROM (SELECT 1 FROM %s LIMIT %d) x", x->log,
                                       LEFT_EXACT_MAX);
    *out = (uint64_t)left;
    return rc;
}

/* Appends "(distinct keys) k". Aliases keep these columns apart from the table's, where an equal
 * key may be spelled differently. */
void shard_entries_add_keys(struct dr_str *to, const struct shard_entries *x, bool is_renamed)
{
    const struct sql_shard_table *t = &x->m->table;
    dr_str_add(to, "(SELECT DISTINCT ");
    for (uint32_t i = 0; i < t->key_count; i++) {
        dr_str_addf(to, "%s%s", i > 0 ? ", " : "", t->key[i]->quoted);
        if (is_renamed) {
            dr_str_addf(to, " AS drover_k%u", i);
        }
    }
    if (x->m->source->is_pg) {
        dr_str_addf(to, " FROM pg_temp.\"" SQL_SHARD_TAKEN "%s\" WHERE drover_kind <> 't') k",
                    x->m->id->name);
    } else {
        dr_str_addf(to, " FROM %s FORCE INDEX (PRIMARY) WHERE drover_id IN (%s)) k", x->log,
                    dr_str_text(&x->ids));
    }
}

void shard_entries_add_rows(struct dr_str *to, const struct shard_entries *x)
{
    const struct sql_shard_move *m = x->m;
    shard_entries_add_keys(to, x, true);
    dr_str_addf(to, " %s %s%s ON ", m->source->is_pg ? "JOIN ONLY" : "STRAIGHT_JOIN",
                m->table.quoted,
                m->source->is_pg ? " AS drover_t" : " AS drover_t FORCE INDEX (PRIMARY)");
    for (uint32_t i = 0; i < m->table.key_count; i++) {
        dr_str_addf(to, "%sdrover_t.%s = k.drover_k%u", i > 0 ? " AND " : "",
                    m->table.key[i]->quoted, i);
    }
}

/* ---- the targets ---- */

static enum dr_code make_keys_table(struct sql_shard_move *m, struct sql_store *to,
                                    struct dr_err *err)
{
    DR_AUTO(str) struct dr_str keys = {0};
    sql_shard_add_definitions(&keys, &m->table);
    if (!to->is_pg) {
        DR_TRY(sql_shard_exec(to->db, NULL, err,
                              "DROP TEMPORARY TABLE IF EXISTS \"" SQL_SHARD_KEYS "%s\"",
                              m->id->name));
    }
    return sql_shard_exec(
        to->db, NULL, err, "CREATE TEMPORARY TABLE \"" SQL_SHARD_KEYS "%s\" (%s%s", m->id->name,
        keys.data,
        to->is_pg ? ") ON COMMIT DROP"
                  : ", drover_n BIGINT AUTO_INCREMENT PRIMARY KEY) ENGINE=InnoDB");
}

static enum dr_code send_keys(struct shard_entries *x, struct dr_err *err)
{
    struct sql_shard_move *m = x->m;
    const char *into[DR_SHARD_TARGETS_MAX];
    DR_AUTO(str) struct dr_str select = {0};
    struct dr_sqldb_piped piped = {0};
    enum dr_code rc = DR_OK;
    for (uint32_t i = 0; rc == DR_OK && i < m->target_count; i++) {
        into[i] = dr_arena_printf(m->arena, "%s\"" SQL_SHARD_KEYS "%s\"",
                                  m->source->is_pg ? "pg_temp." : "", m->id->name);
        rc = make_keys_table(m, m->target[i], err);
    }
    dr_str_add(&select, "SELECT ");
    for (uint32_t i = 0; i < m->table.key_count; i++) {
        dr_str_addf(&select, "%s%s", i > 0 ? ", " : "", m->table.key[i]->select);
    }
    dr_str_add(&select, " FROM ");
    shard_entries_add_keys(&select, x, false);
    DR_TRY(rc);
    return sql_shard_pipe(m, select.data, m->table.keys, into, UINT64_MAX, &piped, err);
}

/* Deletes the target's rows with these keys. MariaDB is forced to use the index, because a scan
 * would wait for unrelated locks. */
static enum dr_code clear_target(struct shard_entries *x, struct sql_store *to, struct dr_err *err)
{
    struct sql_shard_move *m = x->m;
    DR_AUTO(str) struct dr_str join = {0};
    char *place = sql_shard_place(to, m->arena, "", m->id->name);
    if (x->is_truncated) {
        DR_TRY(sql_shard_exec(to->db, NULL, err, "DELETE FROM %s", place));
    }
    if (to->is_pg) {
        DR_TRY(sql_shard_exec(to->db, NULL, err, "ANALYZE pg_temp.\"" SQL_SHARD_KEYS "%s\"",
                              m->id->name));
        return sql_shard_stage_make(m, to, err);
    }
    sql_shard_add_join(&join, &m->table, "t", "k");
    return sql_shard_exec(to->db, NULL, err,
                          "DELETE t FROM \"" SQL_SHARD_KEYS
                          "%s\" k STRAIGHT_JOIN %s t FORCE INDEX (PRIMARY) "
                          "ON %s",
                          m->id->name, place, join.data);
}

static enum dr_code send_rows(struct shard_entries *x, struct dr_err *err)
{
    struct sql_shard_move *m = x->m;
    const char *into[DR_SHARD_TARGETS_MAX];
    DR_AUTO(str) struct dr_str select = {0};
    enum dr_code rc = DR_OK;
    for (uint32_t i = 0; rc == DR_OK && i < m->target_count; i++) {
        into[i] = m->source->is_pg
                      ? dr_arena_printf(m->arena, "pg_temp.\"" SQL_SHARD_ROWS "%s\"", m->id->name)
                      : sql_shard_place(m->target[i], m->arena, "", m->id->name);
        rc = clear_target(x, m->target[i], err);
    }
    dr_str_addf(&select, "SELECT %s FROM ", m->table.select);
    shard_entries_add_rows(&select, x);
    DR_TRY(rc);
    DR_TRY(sql_shard_pipe(m, select.data, m->table.columns, into, x->bytes_max, &x->piped, err));
    for (uint32_t i = 0; !x->piped.is_over && m->source->is_pg && i < m->target_count; i++) {
        DR_TRY(sql_shard_stage_apply(m, m->target[i], false, err));
    }
    return DR_OK;
}

/* ---- one round ---- */

static enum dr_code take_and_send(struct shard_entries *x, uint64_t entries_max, struct dr_err *err)
{
    x->piped = (struct dr_sqldb_piped){0};
    DR_TRY(x->m->source->is_pg ? dr_sqldb_begin(x->m->source->db, err) : DR_OK);
    DR_TRY(shard_entries_take(x, entries_max, err));
    if (x->entries == 0 || x->m->target_count == 0) {
        return DR_OK;
    }
    DR_TRY(send_keys(x, err));
    return send_rows(x, err);
}

/* Commits. Sequences are advanced before that, and MariaDB's counters afterwards. */
static enum dr_code finish(struct shard_entries *x, bool is_drained, struct dr_err *err)
{
    struct sql_shard_move *m = x->m;
    struct dr_sqldb *db = m->source->db;
    if (m->source->is_pg) {
        DR_TRY(is_drained ? sql_shard_sync_numbers(m, err) : DR_OK);
        DR_TRY(sql_shard_move_commit(m, err));
        return dr_sqldb_commit(db, err);
    }
    DR_TRY(sql_shard_move_commit(m, err));
    DR_TRY(shard_entries_forget(x, err));
    return is_drained ? sql_shard_sync_numbers(m, err) : DR_OK;
}

static enum dr_code follow_batch(struct shard_entries *x, const struct dr_budget *budget,
                                 struct dr_err *err)
{
    uint64_t entries_max = budget->items_max < ENTRIES_MAX ? budget->items_max : ENTRIES_MAX;
    entries_max = entries_max == 0 ? 1 : entries_max;
    for (int round = 0; round < ROUNDS_MAX; round++) {
        enum dr_code rc = round == 0 ? DR_OK : sql_shard_move_again(x->m, err);
        x->bytes_max = entries_max == 1 ? UINT64_MAX : budget->bytes_max;
        DR_TRY(rc);
        DR_TRY(take_and_send(x, entries_max, err));
        if (!x->piped.is_over) {
            return finish(x, x->entries < entries_max, err);
        }
        entries_max = entries_max / 2;
    }
    return dr_fail(err, DR_BUSY, "the batch does not come to its end; again later");
}

enum dr_code sql_shard_follow(void *source, void *const *target, uint32_t target_count,
                              const struct dr_shard_id *id, const struct dr_budget *budget,
                              uint64_t *applied_out, uint64_t *left_out, struct dr_err *err)
{
    struct sql_store *s = source;
    struct sql_shard_move m;
    struct sql_shard_thing log;
    struct shard_entries x = {.m = &m};
    dr_str_init(&x.ids);
    enum dr_code rc = sql_shard_move_begin(&m, source, target, target_count, id, false, err);
    if (rc == DR_OK) {
        rc = sql_shard_need(s, id, SQL_SHARD_LOGGED, false, m.arena, &log, err);
    }
    x.log = rc == DR_OK ? log.quoted : "";
    if (rc == DR_OK) {
        rc = follow_batch(&x, budget, err);
    }
    if (rc == DR_OK) {
        rc = shard_entries_left(&x, left_out, err);
    }
    if (rc == DR_OK) {
        *applied_out = x.entries;
    }
    dr_str_fini(&x.ids);
    sql_shard_move_end(&m);
    return rc;
}
