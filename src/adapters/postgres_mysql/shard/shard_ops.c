/* SPDX-License-Identifier: Apache-2.0 */
/* Making, capturing, fencing, holding and dropping a shard's table. PostgreSQL does each in one
 * transaction. MariaDB commits at every DDL: there the record comes first and each step may be
 * found half done by the next call, which goes on. */
#include <stdio.h>
#include <string.h>

#include "adapters/postgres_mysql/shard/shard_private.h"
#include "shard_admin/plain.h"
#include "shard_admin/privileges.h"

#include <xxhash.h>

constexpr int ROWS_EXACT_MAX = 1000000;
constexpr size_t MADE_OF_BYTES = 40;

static struct dr_sql_script begin_ddl(const struct sql_store *s, struct dr_err *err)
{
    struct dr_sql_script x = dr_sql_script(s->db, nullptr, err);
    if (x.is_pg) {
        dr_sql_begin(&x);
    }
    return x;
}

static enum dr_code end_ddl(struct dr_sql_script *x)
{
    return x->is_pg ? dr_sql_end(x) : x->rc;
}

static enum dr_code close_table(struct dr_sql_script *x, const char *table, const char *source)
{
    DR_AUTO(free) char *sql = dr_shard_closing(table, source);
    return dr_sql_run(x, "%s", sql);
}

/* ---- ensure ---- */

static void hash_columns(const char *columns, const char *extra, char *out)
{
    DR_AUTO(str) struct dr_str text = {};
    dr_str_addf(&text, "%s\n%s", columns, extra);
    XXH128_hash_t h = XXH3_128bits(dr_str_text(&text), text.len);
    (void)snprintf(out, MADE_OF_BYTES, "%016llx%016llx", (unsigned long long)h.high64,
                   (unsigned long long)h.low64);
}

/* What a shard is made of. */
struct recipe {
    const char *columns, *extra;
    const json_t *definition;
};

static enum dr_code run_definition(struct dr_sql_script *x, const json_t *definition, size_t from)
{
    for (size_t i = from; i < json_array_size(definition); i++) {
        DR_TRY(dr_sql_run(x, "%s", json_string_value(json_array_get(definition, i))));
    }
    return DR_OK;
}

static enum dr_code create_table(struct dr_sql_script *x, const struct dr_shard_id *id,
                                 const struct sql_shard_thing *t, const struct recipe *r)
{
    if (r->definition != nullptr) {
        return dr_sql_run(x, "%s", json_string_value(json_array_get(r->definition, 0)));
    }
    if (!x->is_pg) {
        return dr_sql_run(x, "CREATE TABLE %s (%s) COMMENT='" SQL_SHARD_STAMP "%s' %s", t->quoted,
                          r->columns, id->owner, r->extra);
    }
    dr_sql_run(x, "CREATE TABLE %s (%s) %s", t->quoted, r->columns, r->extra);
    return dr_sql_exec(x, "COMMENT ON TABLE %s IS '" SQL_SHARD_STAMP "%s'", t->quoted, id->owner);
}

/* Is what was made fit to be a shard? */
static enum dr_code check_table(struct dr_sql_script *x, const struct dr_shard_id *id)
{
    struct sql_shard_thing now;
    struct sql_shard_table table;
    DR_TRY(sql_shard_look(x, id, SQL_SHARD, false, &now));
    if (!now.is_ours) {
        return dr_sql_fail(
            x, DR_REFUSED,
            "the comment of %s is drover's own; take COMMENT out of the table's options",
            now.quoted);
    }
    const char *flaw =
        x->is_pg ? sql_shard_flaw_postgres(x, id->name) : sql_shard_flaw_mariadb(x, id->name);
    if (flaw != nullptr) {
        return dr_sql_fail(x, DR_REFUSED, "%s cannot be a shard: %s", now.quoted, flaw);
    }
    return sql_shard_table_load(x, id->name, &table);
}

static enum dr_code ensure_inside(struct dr_sql_script *x, const struct dr_shard_id *id,
                                  const struct recipe *r)
{
    struct sql_shard_thing t;
    char made_of[MADE_OF_BYTES];
    hash_columns(r->columns, r->extra, made_of);
    DR_TRY(sql_shard_records_table(x));
    DR_TRY(sql_shard_look(x, id, SQL_SHARD, x->is_pg, &t));
    if (dr_plain_is_named(id) && r->definition == nullptr && (t.owner == nullptr || t.is_ours)) {
        return sql_shard_record_put(x, id, SQL_SHARD, made_of);
    }
    if (t.exists && t.is_ours) {
        /* MariaDB may have been interrupted before the grants, which can be repeated. */
        return strcmp(t.made_of, made_of) == 0
                   ? run_definition(x, x->is_pg ? nullptr : r->definition, 1)
                   : dr_sql_fail(x, DR_CONFLICT, "%s is there already, made of other columns",
                                 t.quoted);
    }
    if (t.exists || (t.owner != nullptr && !t.is_ours)) {
        return dr_sql_fail(x, DR_EXISTS, "%s is there already and not ours (owner on record: %s)",
                           t.quoted, t.owner == nullptr ? "none" : t.owner);
    }
    DR_TRY(sql_shard_record_put(x, id, SQL_SHARD, made_of));
    const bool is_made = create_table(x, id, &t, r) == DR_OK;
    run_definition(x, r->definition, 1);
    check_table(x, id);
    if (!x->is_pg && !dr_sql_ok(x) && x->rc != DR_UNKNOWN && x->rc != DR_UNREACHABLE) {
        DR_AUTO(script) struct dr_sql_script undo = dr_sql_script(x->db, x->arena, nullptr);
        if (is_made) {
            dr_sql_exec(&undo, "DROP TABLE IF EXISTS %s", t.quoted);
        }
        if (sql_shard_record_drop(&undo, id, SQL_SHARD) != DR_OK) {
            dr_wrap(x->err, "and what was half made could not be removed; drop it");
        }
    }
    return x->rc;
}

static enum dr_code shard_ensure(void *impl, const struct dr_shard_id *id, const char *columns,
                                 const char *extra, const json_t *definition, struct dr_err *err)
{
    DR_AUTO(script) struct dr_sql_script x = begin_ddl(impl, err);
    /* Two sessions cannot create drover_shards concurrently. */
    const bool is_first =
        x.is_pg &&
        dr_sql_number(
            &x,
            "SELECT (to_regclass(quote_ident(current_schema()) || '.drover_shards') IS NULL)::int "
            "FROM pg_advisory_xact_lock(hashtext('drover_shards'))") != 0;
    ensure_inside(&x, id, &(struct recipe){columns, extra, definition});
    if (x.is_pg && definition != nullptr && dr_plain_is_named(id)) { /* by the front's readers */
        close_table(&x, id->name, id->table);
    }
    if (is_first) {
        close_table(&x, SQL_SHARD_RECORDS, dr_plain_is_named(id) ? id->table : id->name);
    }
    return end_ddl(&x);
}

/* ---- capture ---- */

enum sql_shard_triggers sql_shard_find_triggers(struct dr_sql_script *x, const char *table,
                                                enum sql_shard_trigger what)
{
    int64_t n = 0;
    const char *schema = dr_sql_literal(x, x->info->schema);
    const char *name = what == SQL_SHARD_CAPTURE ? "drover_capture" : "drover_fence";
    if (x->is_pg) {
        n = dr_sql_number(
            x,
            "SELECT CASE WHEN bool_and(g.tgenabled = 'A') THEN count(*) ELSE least(count(*), 1) "
            "END FROM pg_catalog.pg_trigger g JOIN pg_catalog.pg_class c ON "
            "c.oid = g.tgrelid JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace "
            "WHERE n.nspname = %s AND c.relname = '%s' AND g.tgname IN ('%s', "
            "'%s_truncate')",
            schema, table, name, name);
    } else {
        n = dr_sql_number(x,
                          "SELECT COUNT(DISTINCT EVENT_MANIPULATION) FROM "
                          "information_schema.TRIGGERS WHERE EVENT_OBJECT_SCHEMA = %s AND "
                          "EVENT_OBJECT_TABLE = '%s' AND LEFT(TRIGGER_NAME, 8) = 'drover_%c'",
                          schema, table, what == SQL_SHARD_CAPTURE ? 'c' : 'f');
    }
    const bool is_lifted =
        !x->is_pg && what == SQL_SHARD_FENCE && n > 0 && sql_shard_fence_is_lifted(x, table);
    return n == 0                                  ? SQL_SHARD_NONE
           : n == (x->is_pg ? 2 : 3) && !is_lifted ? SQL_SHARD_ALL
                                                   : SQL_SHARD_SOME;
}

enum dr_code sql_shard_trigger_set(struct dr_sql_script *x, const struct dr_shard_id *id,
                                   const char *table, enum sql_shard_trigger what, bool is_on,
                                   const struct sql_shard_table *t, uint32_t wait_ms)
{
    DR_TRY(x->rc);
    enum dr_code rc = x->is_pg
                          ? sql_shard_trigger_set_postgres(x, id, table, what, is_on, t, wait_ms)
                          : sql_shard_trigger_set_mariadb(x, id, table, what, is_on, t, wait_ms);
    if (rc == DR_BUSY) {
        dr_wrap(x->err, "transactions that use %s did not end within %u ms; nothing is changed",
                table, wait_ms);
    }
    return rc;
}

static enum dr_code create_log(struct dr_sql_script *x, const struct dr_shard_id *id,
                               const struct sql_shard_thing *log, const struct sql_shard_table *t)
{
    DR_AUTO(str) struct dr_str keys = {};
    sql_shard_add_definitions(&keys, t);
    if (x->is_pg) {
        DR_TRY(dr_sql_exec(
            x,
            "CREATE TABLE %s (drover_at bigint NOT NULL, drover_kind \"char\" NOT NULL, "
            "%s)",
            log->quoted, keys.data));
        DR_TRY(dr_sql_exec(x, "CREATE INDEX ON %s (drover_at)", log->quoted));
        DR_TRY(dr_sql_exec(x, "ALTER TABLE %s REPLICA IDENTITY FULL", log->quoted));
        DR_TRY(dr_sql_exec(x, "COMMENT ON TABLE %s IS '" SQL_SHARD_STAMP "%s'", log->quoted,
                           id->owner));
    } else {
        DR_TRY(dr_sql_exec(
            x,
            "CREATE TABLE %s (drover_id BIGINT UNSIGNED NOT NULL AUTO_INCREMENT PRIMARY "
            "KEY, %s) ENGINE=InnoDB COMMENT='" SQL_SHARD_STAMP "%s'",
            log->quoted, keys.data, id->owner));
    }
    return DR_OK;
}

/* The plain table has one log under both of its names. */
static struct dr_shard_id log_id_of(const struct dr_shard_id *id)
{
    struct dr_shard_id log_id = *id;
    log_id.name = dr_plain_is_named(id) ? id->table : id->name;
    return log_id;
}

static enum dr_code capture_on(struct dr_sql_script *x, const struct dr_shard_id *id)
{
    const struct dr_shard_id log_id = log_id_of(id);
    struct sql_shard_thing shard;
    struct sql_shard_thing log;
    struct sql_shard_table t;
    DR_TRY(sql_shard_need(x, id, SQL_SHARD, x->is_pg, &shard));
    DR_TRY(sql_shard_look(x, &log_id, SQL_SHARD_LOGGED, false, &log));
    DR_TRY(sql_shard_table_load(x, id->name, &t));
    const bool is_all = sql_shard_find_triggers(x, id->name, SQL_SHARD_CAPTURE) == SQL_SHARD_ALL;
    if (!log.is_ours && (log.exists || log.owner != nullptr)) {
        return dr_sql_fail(x, DR_EXISTS, "%s is there already and not ours", log.quoted);
    }
    DR_TRY(sql_shard_record_put(x, &log_id, SQL_SHARD_LOGGED, ""));
    if (!log.exists) {
        DR_TRY(create_log(x, &log_id, &log, &t));
    }
    if (!is_all) {
        DR_TRY(sql_shard_trigger_set(x, &log_id, id->name, SQL_SHARD_CAPTURE, true, &t,
                                     sql_shard_lock_ms(id)));
    }
    return x->is_pg && !(log.exists && is_all) ? close_table(x, log.table, id->name) : DR_OK;
}

static enum dr_code drop_log(struct dr_sql_script *x, const struct dr_shard_id *id,
                             const struct sql_shard_thing *log)
{
    if (!x->is_pg) {
        DR_TRY(dr_sql_exec(x, "DROP TABLE IF EXISTS \"" SQL_SHARD_ROUTER "%s\"",
                           dr_shard_short_name(id).text));
    }
    return log->exists ? dr_sql_exec(x, "DROP TABLE %s", log->quoted) : DR_OK;
}

/* Triggers first: a writer whose trigger finds no log would fail. */
static enum dr_code capture_off(struct dr_sql_script *x, const struct dr_shard_id *id)
{
    const struct dr_shard_id log_id = log_id_of(id);
    struct sql_shard_thing shard;
    struct sql_shard_thing log = {};
    DR_TRY(sql_shard_look(x, id, SQL_SHARD, false, &shard));
    DR_TRY(sql_shard_look(x, &log_id, SQL_SHARD_LOGGED, false, &log));
    if (log.owner == nullptr) {
        return DR_OK;
    }
    if (!log.is_ours) {
        return dr_sql_fail(x, DR_REFUSED, "%s is not ours; it is left alone", log.quoted);
    }
    if (x->is_pg && log.exists) { /* sends autovacuum away before writers are held */
        DR_TRY(dr_sql_exec(x, "LOCK TABLE %s IN SHARE UPDATE EXCLUSIVE MODE", log.quoted));
    }
    if (shard.exists && shard.is_ours &&
        sql_shard_find_triggers(x, id->name, SQL_SHARD_CAPTURE) != SQL_SHARD_NONE) {
        DR_TRY(sql_shard_trigger_set(x, &log_id, id->name, SQL_SHARD_CAPTURE, false, nullptr,
                                     sql_shard_lock_ms(id)));
    }
    if (log.exists) {
        DR_TRY(drop_log(x, &log_id, &log));
    }
    return sql_shard_record_drop(x, &log_id, SQL_SHARD_LOGGED);
}

static enum dr_code shard_capture(void *impl, const struct dr_shard_id *id, bool is_on,
                                  struct dr_err *err)
{
    DR_AUTO(script) struct dr_sql_script x = begin_ddl(impl, err);
    (is_on ? capture_on : capture_off)(&x, id);
    return end_ddl(&x);
}

/* ---- fence ---- */

static enum dr_code fence_inside(struct dr_sql_script *x, const struct dr_shard_id *id, bool is_on,
                                 uint32_t wait_ms)
{
    struct sql_shard_thing shard;
    DR_TRY(sql_shard_look(x, id, SQL_SHARD, x->is_pg, &shard));
    if (!shard.exists && !is_on) {
        return DR_OK;
    }
    DR_TRY(sql_shard_need(x, id, SQL_SHARD, false, &shard));
    if (sql_shard_find_triggers(x, id->name, SQL_SHARD_FENCE) ==
            (is_on ? SQL_SHARD_ALL : SQL_SHARD_NONE) ||
        !dr_sql_ok(x)) {
        return x->rc;
    }
    return x->is_pg
               ? sql_shard_trigger_set(x, id, id->name, SQL_SHARD_FENCE, is_on, nullptr, wait_ms)
               : sql_shard_fence_mariadb(x, id, is_on, wait_ms);
}

enum dr_code sql_shard_fence(void *impl, const struct dr_shard_id *id, bool is_on, uint32_t wait_ms,
                             struct dr_err *err)
{
    DR_AUTO(script) struct dr_sql_script x = begin_ddl(impl, err);
    fence_inside(&x, id, is_on, wait_ms);
    return end_ddl(&x);
}

/* ---- hold ---- */

static int64_t count_upto(struct dr_sql_script *x, const struct sql_shard_thing *t, int rows_max)
{
    return dr_sql_number(x, "SELECT COUNT(*) FROM (SELECT 1 FROM %s LIMIT %d) x", t->quoted,
                         rows_max);
}

static enum dr_code rename_table(struct dr_sql_script *x, const struct sql_shard_thing *from,
                                 const struct sql_shard_thing *to, uint32_t wait_ms)
{
    /* Writers queue up behind a rename that waits, so it does not wait for a long reader. */
    return x->is_pg ? dr_sql_exec(x,
                                  "DO $$BEGIN LOCK TABLE ONLY %s IN SHARE ROW EXCLUSIVE MODE; SET "
                                  "LOCAL lock_timeout = %d; ALTER TABLE %s RENAME TO \"%s\"; END$$",
                                  from->quoted, SQL_SHARD_READERS_WAIT_MS, from->quoted, to->table)
                    : sql_shard_exec_within(
                          x, wait_ms,
                          dr_sql_format(x, "RENAME TABLE %s TO %s", from->quoted, to->quoted));
}

/* Renames a shard out of use or back. A held table does not change, so its log is removed. */
static enum dr_code soft_drop_inside(struct dr_sql_script *x, const struct dr_shard_id *id,
                                     bool is_on)
{
    struct sql_shard_thing from;
    struct sql_shard_thing to = {};
    struct sql_shard_thing log;
    enum sql_shard_role from_role = is_on ? SQL_SHARD : SQL_SHARD_IS_SOFT_DROPPED;
    enum sql_shard_role to_role = is_on ? SQL_SHARD_IS_SOFT_DROPPED : SQL_SHARD;
    DR_TRY(sql_shard_look(x, id, from_role, x->is_pg, &from));
    DR_TRY(sql_shard_look(x, id, to_role, x->is_pg, &to));
    if (!from.exists && to.exists && to.is_ours) {
        return sql_shard_record_drop(x, id, from_role); /* done already, perhaps not to its end */
    }
    DR_TRY(sql_shard_need(x, id, from_role, false, &from));
    if (to.exists || (to.owner != nullptr && !to.is_ours)) {
        return dr_sql_fail(x, DR_EXISTS, "%s is there already; drop it first", to.quoted);
    }
    if (is_on) {
        DR_TRY(sql_shard_look(x, id, SQL_SHARD_LOGGED, false, &log));
        if (log.exists && count_upto(x, &log, 1) > 0) {
            return dr_sql_fail(
                x, DR_CONFLICT,
                "%s holds changes that were not followed yet; fence and follow first", log.quoted);
        }
        DR_TRY(capture_off(x, id));
    }
    DR_TRY(sql_shard_record_put(x, id, to_role, from.made_of));
    DR_TRY(rename_table(x, &from, &to, sql_shard_lock_ms(id)));
    return sql_shard_record_drop(x, id, from_role);
}

static enum dr_code shard_soft_drop(void *impl, const struct dr_shard_id *id, bool is_on,
                                    struct dr_err *err)
{
    DR_AUTO(script) struct dr_sql_script x = begin_ddl(impl, err);
    soft_drop_inside(&x, id, is_on);
    return end_ddl(&x);
}

/* ---- drop ---- */

static enum dr_code drop_inside(struct dr_sql_script *x, const struct dr_shard_id *id,
                                bool is_soft_dropped)
{
    struct sql_shard_thing t;
    struct sql_shard_thing log = {};
    enum sql_shard_role role = is_soft_dropped ? SQL_SHARD_IS_SOFT_DROPPED : SQL_SHARD;
    DR_TRY(sql_shard_look(x, id, role, x->is_pg, &t));
    if (!is_soft_dropped) {
        DR_TRY(sql_shard_look(x, id, SQL_SHARD_LOGGED, x->is_pg, &log));
    }
    if ((t.exists || t.owner != nullptr) && !t.is_ours) {
        return dr_sql_fail(x, DR_REFUSED, "%s is not on record as ours; it is left alone",
                           t.quoted);
    }
    if ((log.exists || log.owner != nullptr) && !log.is_ours) {
        return dr_sql_fail(x, DR_REFUSED, "%s is not on record as ours; it is left alone",
                           log.quoted);
    }
    if (strcmp(id->name, id->table) == 0) { /* the application's table is only forgotten */
        return log.exists ? dr_sql_fail(x, DR_CONFLICT, "changes of %s are still logged", t.quoted)
                          : sql_shard_record_drop(x, id, role);
    }
    DR_TRY(t.exists ? dr_sql_exec(x, "DROP TABLE %s", t.quoted) : DR_OK);
    if ((t.exists || log.exists) && !is_soft_dropped) {
        DR_TRY(drop_log(x, id, &log));
    }
    if (x->is_pg) {
        DR_TRY(sql_shard_functions_drop(x, id));
    }
    if (!is_soft_dropped) {
        DR_TRY(sql_shard_record_drop(x, id, SQL_SHARD_LOGGED));
    }
    return sql_shard_record_drop(x, id, role);
}

static enum dr_code shard_drop(void *impl, const struct dr_shard_id *id, bool is_soft_dropped,
                               struct dr_err *err)
{
    DR_AUTO(script) struct dr_sql_script x = begin_ddl(impl, err);
    drop_inside(&x, id, is_soft_dropped);
    return end_ddl(&x);
}

/* ---- facts ---- */

static void count_rows(struct dr_sql_script *x, const struct sql_shard_thing *t,
                       struct dr_shard_facts *out)
{
    static const char statistic[] = "SELECT CAST(%s AS SIGNED) FROM information_schema.TABLES "
                                    "WHERE TABLE_SCHEMA = %s AND TABLE_NAME = '%s'";
    const char *schema = dr_sql_literal(x, x->info->schema);
    const char *location = dr_sql_literal(x, t->quoted);
    const int64_t rows = count_upto(x, t, ROWS_EXACT_MAX + 1);
    const int64_t bytes =
        x->is_pg
            ? dr_sql_number(x, "SELECT /*probe*/pg_catalog.pg_total_relation_size(%s)/*else 0*/",
                            location)
            : dr_sql_number(x, statistic, "DATA_LENGTH + INDEX_LENGTH", schema, t->table);
    const int64_t estimate =
        x->is_pg
            ? dr_sql_number(
                  x, "SELECT reltuples::bigint FROM pg_catalog.pg_class WHERE oid = %s::regclass",
                  location)
            : dr_sql_number(x, statistic, "TABLE_ROWS", schema, t->table);
    out->rows = (uint64_t)(rows > ROWS_EXACT_MAX && estimate > rows ? estimate : rows);
    out->bytes = bytes > 0 ? (uint64_t)bytes : 0;
}

static enum dr_code shard_facts(void *impl, const struct dr_shard_id *id,
                                struct dr_shard_facts *out, struct dr_err *err)
{
    const struct sql_store *s = impl;
    const struct dr_shard_id log_id = log_id_of(id);
    struct sql_shard_thing shard;
    struct sql_shard_thing soft_dropped;
    struct sql_shard_thing log;
    DR_AUTO(script) struct dr_sql_script x = dr_sql_script(s->db, nullptr, err);
    DR_TRY(sql_shard_look(&x, id, SQL_SHARD, false, &shard));
    DR_TRY(sql_shard_look(&x, id, SQL_SHARD_IS_SOFT_DROPPED, false, &soft_dropped));
    DR_TRY(sql_shard_look(&x, &log_id, SQL_SHARD_LOGGED, false, &log));
    out->exists = shard.exists;
    out->is_owned = shard.is_ours || soft_dropped.is_ours;
    out->is_soft_dropped = soft_dropped.exists && soft_dropped.is_ours;
    out->has_log_record = log.is_ours;
    out->has_soft_dropped_record = soft_dropped.is_ours;
    if (shard.exists && shard.is_ours) {
        out->is_fenced = sql_shard_find_triggers(&x, id->name, SQL_SHARD_FENCE) == SQL_SHARD_ALL;
        out->is_captured =
            sql_shard_find_triggers(&x, id->name, SQL_SHARD_CAPTURE) == SQL_SHARD_ALL &&
            log.exists && log.is_ours;
        if (out->skips_size) {
            (void)count_upto(&x, &shard, 1); /* fails if the table cannot be read */
        } else {
            count_rows(&x, &shard, out);
        }
    }
    if (log.exists && log.is_ours) {
        out->log_rows = (uint64_t)count_upto(&x, &log, ROWS_EXACT_MAX);
    }
    return x.rc;
}

static enum dr_code connect_shards(void *impl, struct dr_sqldb **out, struct dr_err *err)
{
    *out = ((struct sql_store *)impl)->db;
    return DR_OK;
}

#define OPS                                                                                        \
    {                                                                                              \
        .ensure = shard_ensure,                                                                    \
        .drop = shard_drop,                                                                        \
        .capture = shard_capture,                                                                  \
        .fence = sql_shard_fence,                                                                  \
        .soft_drop = shard_soft_drop,                                                              \
        .copy = sql_shard_copy,                                                                    \
        .follow = sql_shard_follow,                                                                \
        .digest = sql_shard_digest,                                                                \
        .compare = sql_shard_compare,                                                              \
        .facts = shard_facts,                                                                      \
        .records = sql_shard_records,                                                              \
        .connect = connect_shards,                                                                 \
        .arm_fence = shard_arm_fence,                                                              \
        .layout = &shard_layout_ops,                                                               \
    }

const struct dr_shard_ops sql_shard_ops_mariadb = OPS;
const struct dr_shard_ops sql_shard_ops_postgres = OPS;
