/* SPDX-License-Identifier: Apache-2.0 */
/* Applies the change log. It takes some entries, then reads the current rows for their keys and
 * replaces the targets' rows. Entries are deleted only after the targets have committed. Repeating
 * a batch is harmless. */
#include "adapters/postgres_mysql/shard/shard_private.h"

constexpr int ROUNDS_MAX = 40;
constexpr int LEFT_EXACT_MAX = 100000;
constexpr int ENTRIES_MAX = 50000;

/* ---- what differs: how entries are taken ---- */

/* PostgreSQL moves the entries to a temporary table, in a transaction that commits after the
 * targets. Entries have no ids, because a sequence would change the writers' lastval(). */
static enum dr_code take_postgres(struct dr_sql_script *x, struct shard_entries *e,
                                  uint64_t entries_max)
{
    const char *name = e->m->id->name;
    dr_sql_exec(x,
                "CREATE TEMPORARY TABLE \"" SQL_SHARD_TAKEN "%s\" ON COMMIT DROP AS SELECT "
                "drover_kind, %s FROM %s LIMIT 0",
                name, e->m->table.keys, e->log);
    dr_sql_exec(x,
                "WITH gone AS (DELETE FROM %s WHERE ctid = ANY (ARRAY(SELECT ctid FROM %s "
                "ORDER BY drover_at LIMIT %llu)) RETURNING drover_kind, %s) INSERT INTO "
                "pg_temp.\"" SQL_SHARD_TAKEN "%s\" SELECT * FROM gone",
                e->log, e->log, (unsigned long long)entries_max, e->m->table.keys, name);
    e->entries = x->count;
    e->is_truncated =
        e->entries > 0 && dr_sql_number(x,
                                        "SELECT count(*) FROM pg_temp.\"" SQL_SHARD_TAKEN
                                        "%s\" WHERE drover_kind = 't'",
                                        name) > 0;
    return e->entries > 0 ? dr_sql_exec(x, "ANALYZE pg_temp.\"" SQL_SHARD_TAKEN "%s\"", name)
                          : x->rc;
}

static enum dr_code take_mariadb(struct dr_sql_script *x, struct shard_entries *e,
                                 uint64_t entries_max)
{
    const struct dr_sql_rows rows =
        dr_sql_query(x, "SELECT drover_id FROM %s ORDER BY drover_id LIMIT %llu", e->log,
                     (unsigned long long)entries_max);
    dr_str_clear(&e->ids);
    for (e->entries = 0; e->entries < rows.count; e->entries++) {
        dr_str_addf(&e->ids, "%s%s", e->entries > 0 ? "," : "", rows.at[e->entries][0].text);
    }
    return x->rc;
}

enum dr_code shard_entries_take(struct shard_entries *x, uint64_t entries_max, struct dr_err *err)
{
    DR_AUTO(script) struct dr_sql_script sql = dr_sql_script(x->m->source->db, nullptr, err);
    return sql.is_pg ? take_postgres(&sql, x, entries_max) : take_mariadb(&sql, x, entries_max);
}

enum dr_code shard_entries_forget(const struct shard_entries *x, struct dr_err *err)
{
    if (x->m->source->is_pg || x->entries == 0) {
        return DR_OK;
    }
    DR_AUTO(script) struct dr_sql_script sql = dr_sql_script(x->m->source->db, nullptr, err);
    return dr_sql_exec(
        &sql, "DELETE drover_l FROM %s AS drover_l FORCE INDEX (PRIMARY) WHERE drover_id IN (%s)",
        x->log, dr_str_text(&x->ids));
}

enum dr_code shard_entries_left(const struct shard_entries *x, uint64_t *out, struct dr_err *err)
{
    DR_AUTO(script) struct dr_sql_script sql = dr_sql_script(x->m->source->db, nullptr, err);
    *out = dr_sql_count(&sql, "SELECT COUNT(*) FROM (SELECT 1 FROM %s LIMIT %d) x", x->log,
                        LEFT_EXACT_MAX);
    return sql.rc;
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
    DR_AUTO(script) struct dr_sql_script x = sql_shard_script(m, to, err);
    DR_AUTO(str) struct dr_str keys = {};
    sql_shard_add_definitions(&keys, &m->table);
    if (!to->is_pg) {
        DR_TRY(dr_sql_exec(&x, "DROP TEMPORARY TABLE IF EXISTS \"" SQL_SHARD_KEYS "%s\"",
                           m->id->name));
    }
    return dr_sql_exec(&x, "CREATE TEMPORARY TABLE \"" SQL_SHARD_KEYS "%s\" (%s%s", m->id->name,
                       keys.data,
                       to->is_pg ? ") ON COMMIT DROP"
                                 : ", drover_n BIGINT AUTO_INCREMENT PRIMARY KEY) ENGINE=InnoDB");
}

static enum dr_code send_keys(struct shard_entries *x, struct dr_err *err)
{
    struct sql_shard_move *m = x->m;
    const char *into[DR_SHARD_TARGETS_MAX];
    DR_AUTO(str) struct dr_str select = {};
    struct dr_sqldb_piped piped = {};
    for (uint32_t i = 0; i < m->target_count; i++) {
        into[i] = dr_arena_printf(m->arena, "%s\"" SQL_SHARD_KEYS "%s\"",
                                  m->source->is_pg ? "pg_temp." : "", m->id->name);
        DR_TRY(make_keys_table(m, m->target[i], err));
    }
    dr_str_add(&select, "SELECT ");
    for (uint32_t i = 0; i < m->table.key_count; i++) {
        dr_str_addf(&select, "%s%s", i > 0 ? ", " : "", m->table.key[i]->select);
    }
    dr_str_add(&select, " FROM ");
    shard_entries_add_keys(&select, x, false);
    return sql_shard_pipe(m, select.data, m->table.keys, into, UINT64_MAX, &piped, err);
}

/* Deletes the target's rows with these keys. MariaDB is forced to use the index, because a scan
 * would wait for unrelated locks. */
static enum dr_code clear_target(struct sql_shard_move *m, struct sql_store *to, bool is_truncated,
                                 struct dr_err *err)
{
    DR_AUTO(str) struct dr_str join = {};
    DR_AUTO(script) struct dr_sql_script x = sql_shard_script(m, to, err);
    const char *location = sql_shard_location(&x, "", m->id->name);
    if (is_truncated) {
        DR_TRY(dr_sql_exec(&x, "DELETE FROM %s", location));
    }
    if (to->is_pg) {
        DR_TRY(dr_sql_exec(&x, "ANALYZE pg_temp.\"" SQL_SHARD_KEYS "%s\"", m->id->name));
        return sql_shard_stage_make(m, to, err);
    }
    sql_shard_add_join(&join, &m->table, "t", "k");
    return dr_sql_exec(&x,
                       "DELETE t FROM \"" SQL_SHARD_KEYS
                       "%s\" k STRAIGHT_JOIN %s t FORCE INDEX (PRIMARY) "
                       "ON %s",
                       m->id->name, location, join.data);
}

static enum dr_code send_rows(struct shard_entries *x, struct dr_err *err)
{
    struct sql_shard_move *m = x->m;
    const char *into[DR_SHARD_TARGETS_MAX];
    DR_AUTO(str) struct dr_str select = {};
    for (uint32_t i = 0; i < m->target_count; i++) {
        DR_AUTO(script) struct dr_sql_script to = sql_shard_script(m, m->target[i], err);
        into[i] = to.is_pg ? dr_sql_format(&to, "pg_temp.\"" SQL_SHARD_ROWS "%s\"", m->id->name)
                           : sql_shard_location(&to, "", m->id->name);
        DR_TRY(clear_target(m, m->target[i], x->is_truncated, err));
    }
    dr_str_addf(&select, "SELECT %s FROM ", m->table.select);
    shard_entries_add_rows(&select, x);
    DR_TRY(sql_shard_pipe(m, select.data, m->table.columns, into, x->bytes_max, &x->piped, err));
    for (uint32_t i = 0; !x->piped.is_over && m->source->is_pg && i < m->target_count; i++) {
        DR_TRY(sql_shard_stage_apply(m, m->target[i], false, err));
    }
    return DR_OK;
}

/* ---- one round ---- */

static enum dr_code take_and_send(struct shard_entries *x, uint64_t entries_max, struct dr_err *err)
{
    x->piped = (struct dr_sqldb_piped){};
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
        DR_TRY(round == 0 ? DR_OK : sql_shard_move_again(x->m, err));
        x->bytes_max = entries_max == 1 ? UINT64_MAX : budget->bytes_max;
        DR_TRY(take_and_send(x, entries_max, err));
        if (!x->piped.is_over) {
            return finish(x, x->entries < entries_max, err);
        }
        entries_max = entries_max / 2;
    }
    return dr_fail(err, DR_BUSY, "the batch does not come to its end; again later");
}

static enum dr_code follow_log(struct shard_entries *x, const struct dr_budget *budget,
                               uint64_t *left_out, struct dr_err *err)
{
    DR_AUTO(script) struct dr_sql_script sql = sql_shard_script(x->m, x->m->source, err);
    struct sql_shard_thing log;
    DR_TRY(sql_shard_need(&sql, x->m->id, SQL_SHARD_LOGGED, false, &log));
    x->log = log.quoted;
    DR_TRY(follow_batch(x, budget, err));
    return shard_entries_left(x, left_out, err);
}

enum dr_code sql_shard_follow(void *source, void *const *target, uint32_t target_count,
                              const struct dr_shard_id *id, const struct dr_budget *budget,
                              uint64_t *applied_out, uint64_t *left_out, struct dr_err *err)
{
    struct sql_shard_move m;
    struct shard_entries x = {.m = &m};
    enum dr_code rc = sql_shard_move_begin(&m, source, target, target_count, id, false, err);
    if (rc == DR_OK) {
        rc = follow_log(&x, budget, left_out, err);
    }
    *applied_out = rc == DR_OK ? x.entries : 0;
    dr_str_fini(&x.ids);
    sql_shard_move_end(&m);
    return rc;
}
