/* SPDX-License-Identifier: Apache-2.0 */
/* Making, capturing, fencing, holding and dropping a shard's table. PostgreSQL does each in one
 * transaction. MariaDB commits at every DDL: there the record comes first and each step may be
 * found half done by the next call, which goes on. */
#include <stdio.h>
#include <string.h>

#include "adapters/sql_server/shard_private.h"
#include "shards/plain.h"
#include "shards/privileges.h"

#include <xxhash.h>

enum { ARENA_BYTES = 16 * 1024, ROWS_EXACT_MAX = 1000000, MADE_OF_BYTES = 40 };

static enum dr_code begin_ddl(struct sql_store *s, struct dr_arena **a, struct dr_err *err)
{
    *a = dr_arena_create(ARENA_BYTES);
    return s->is_pg ? dr_sqldb_begin(s->db, err) : DR_OK;
}

static enum dr_code end_ddl(struct sql_store *s, struct dr_arena *a, enum dr_code rc,
                            struct dr_err *err)
{
    if (s->is_pg && rc == DR_OK) {
        rc = dr_sqldb_commit(s->db, err);
    } else if (s->is_pg) {
        dr_sqldb_rollback(s->db);
    }
    dr_arena_destroy(a);
    return rc;
}

static enum dr_code close_table(struct sql_store *s, const char *table, const char *source,
                                struct dr_err *err)
{
    DR_AUTO(free) char *sql = dr_shard_closing(table, source);
    return sql_shard_sql(s, sql, NULL, err);
}

/* ---- ensure ---- */

static void hash_columns(const char *columns, const char *extra, char *out)
{
    DR_AUTO(str) struct dr_str text = {0};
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

static enum dr_code run_definition(struct sql_store *s, const json_t *definition, size_t from,
                                   struct dr_err *err)
{
    for (size_t i = from; i < json_array_size(definition); i++) {
        DR_TRY(sql_shard_sql(s, json_string_value(json_array_get(definition, i)), NULL, err));
    }
    return DR_OK;
}

static enum dr_code create_table(struct sql_store *s, const struct dr_shard_id *id,
                                 const struct sql_shard_thing *t, const struct recipe *r,
                                 struct dr_err *err)
{
    if (r->definition != NULL) {
        return sql_shard_sql(s, json_string_value(json_array_get(r->definition, 0)), NULL, err);
    }
    DR_AUTO(free)
    char *sql = s->is_pg ? dr_asprintf("CREATE TABLE %s (%s) %s", t->quoted, r->columns, r->extra)
                         : dr_asprintf("CREATE TABLE %s (%s) COMMENT='" SQL_SHARD_STAMP "%s' %s",
                                       t->quoted, r->columns, id->owner, r->extra);
    DR_TRY(sql_shard_sql(s, sql, NULL, err));
    if (s->is_pg) {
        DR_TRY(sql_shard_exec(s->db, NULL, err, "COMMENT ON TABLE %s IS '" SQL_SHARD_STAMP "%s'",
                              t->quoted, id->owner));
    }
    return DR_OK;
}

/* Is what was made fit to be a shard? */
static enum dr_code check_table(struct sql_store *s, const struct dr_shard_id *id,
                                struct dr_arena *a, struct dr_err *err)
{
    char *flaw = NULL;
    struct sql_shard_thing now;
    struct sql_shard_table table;
    DR_TRY(sql_shard_look(s, id, SQL_SHARD, false, a, &now, err));
    if (!now.is_ours) {
        return dr_fail(err, DR_REFUSED,
                       "the comment of %s is drover's own; take COMMENT out of the table's options",
                       now.quoted);
    }
    if (s->is_pg) {
        DR_TRY(sql_shard_flaw_postgres(s, id->name, a, &flaw, err));
    }
    if (!s->is_pg) {
        DR_TRY(sql_shard_flaw_mariadb(s, id->name, a, &flaw, err));
    }
    if (flaw != NULL) {
        return dr_fail(err, DR_REFUSED, "%s cannot be a shard: %s", now.quoted, flaw);
    }
    return sql_shard_table_load(s, id->name, a, &table, err);
}

static enum dr_code ensure_inside(struct sql_store *s, const struct dr_shard_id *id,
                                  const struct recipe *r, struct dr_arena *a, struct dr_err *err)
{
    struct sql_shard_thing t;
    char made_of[MADE_OF_BYTES];
    hash_columns(r->columns, r->extra, made_of);
    DR_TRY(sql_shard_records_table(s, err));
    DR_TRY(sql_shard_look(s, id, SQL_SHARD, s->is_pg, a, &t, err));
    if (dr_plain_is_named(id) && r->definition == NULL && (t.owner == NULL || t.is_ours)) {
        return sql_shard_record_put(s, id, SQL_SHARD, made_of, err);
    }
    if (t.exists && t.is_ours) {
        /* MariaDB may have been interrupted before the grants, which can be repeated. */
        return strcmp(t.made_of, made_of) == 0
                   ? run_definition(s, s->is_pg ? NULL : r->definition, 1, err)
                   : dr_fail(err, DR_CONFLICT, "%s is there already, made of other columns",
                             t.quoted);
    }
    if (t.exists || (t.owner != NULL && !t.is_ours)) {
        return dr_fail(err, DR_EXISTS, "%s is there already and not ours (owner on record: %s)",
                       t.quoted, t.owner == NULL ? "none" : t.owner);
    }
    DR_TRY(sql_shard_record_put(s, id, SQL_SHARD, made_of, err));
    enum dr_code rc = create_table(s, id, &t, r, err);
    bool is_made = rc == DR_OK;
    if (is_made) {
        rc = run_definition(s, r->definition, 1, err);
    }
    if (rc == DR_OK) {
        rc = check_table(s, id, a, err);
    }
    if (!s->is_pg && rc != DR_OK && rc != DR_UNKNOWN && rc != DR_UNREACHABLE) {
        enum dr_code undone =
            is_made ? sql_shard_exec(s->db, NULL, NULL, "DROP TABLE IF EXISTS %s", t.quoted)
                    : DR_OK;
        undone = undone == DR_OK ? sql_shard_record_drop(s, id, SQL_SHARD, NULL) : undone;
        if (undone != DR_OK) {
            dr_wrap(err, "and what was half made could not be removed; drop it");
        }
    }
    return rc;
}

enum dr_code sql_shard_ensure(void *impl, const struct dr_shard_id *id, const char *columns,
                              const char *extra, const json_t *definition, struct dr_err *err)
{
    struct sql_store *s = impl;
    const struct recipe recipe = {columns, extra, definition};
    struct dr_arena *a = NULL;
    enum dr_code rc = begin_ddl(s, &a, err);
    int64_t is_first = 0;
    if (rc == DR_OK && s->is_pg) {
        /* Two sessions cannot create drover_shards concurrently. */
        rc = sql_shard_number(
            s->db, &is_first, err,
            "SELECT (to_regclass(quote_ident(current_schema()) || '.drover_shards') IS NULL)::int "
            "FROM pg_advisory_xact_lock(hashtext('drover_shards'))");
    }
    if (rc == DR_OK) {
        rc = ensure_inside(s, id, &recipe, a, err);
    }
    if (rc == DR_OK && is_first != 0) {
        rc = close_table(s, SQL_SHARD_RECORDS, dr_plain_is_named(id) ? id->table : id->name, err);
    }
    return end_ddl(s, a, rc, err);
}

/* ---- capture ---- */

enum dr_code sql_shard_trigger_look(struct sql_store *s, const char *table,
                                    enum sql_shard_trigger what, bool *all_out, bool *some_out,
                                    struct dr_err *err)
{
    int64_t n = 0;
    DR_AUTO(arena) struct dr_arena *a = dr_arena_create(1024);
    const char *schema = sql_shard_literal(s, a, s->info->schema);
    const char *name = what == SQL_SHARD_CAPTURE ? "drover_capture" : "drover_fence";
    enum dr_code rc = DR_OK;
    if (s->is_pg) {
        rc = sql_shard_number(
            s->db, &n, err,
            "SELECT CASE WHEN bool_and(g.tgenabled = 'A') THEN count(*) ELSE least(count(*), 1) "
            "END FROM pg_catalog.pg_trigger g JOIN pg_catalog.pg_class c ON "
            "c.oid = g.tgrelid JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace "
            "WHERE n.nspname = %s AND c.relname = '%s' AND g.tgname IN ('%s', "
            "'%s_truncate')",
            schema, table, name, name);
    } else {
        rc = sql_shard_number(s->db, &n, err,
                              "SELECT COUNT(DISTINCT EVENT_MANIPULATION) FROM "
                              "information_schema.TRIGGERS WHERE EVENT_OBJECT_SCHEMA = %s AND "
                              "EVENT_OBJECT_TABLE = '%s' AND LEFT(TRIGGER_NAME, 8) = 'drover_%c'",
                              schema, table, what == SQL_SHARD_CAPTURE ? 'c' : 'f');
    }
    bool is_lifted = false;
    if (rc == DR_OK && !s->is_pg && what == SQL_SHARD_FENCE && n > 0) {
        rc = sql_shard_fence_is_lifted(s, table, &is_lifted, err);
    }
    *all_out = n == (s->is_pg ? 2 : 3) && !is_lifted;
    *some_out = n > 0;
    return rc;
}

enum dr_code sql_shard_trigger_set(struct sql_store *s, const struct dr_shard_id *id,
                                   const char *table, enum sql_shard_trigger what, bool is_on,
                                   const struct sql_shard_table *t, uint32_t wait_ms,
                                   struct dr_err *err)
{
    enum dr_code rc =
        s->is_pg ? sql_shard_trigger_set_postgres(s, id, table, what, is_on, t, wait_ms, err)
                 : sql_shard_trigger_set_mariadb(s, id, table, what, is_on, t, wait_ms, err);
    if (rc == DR_BUSY) {
        dr_wrap(err, "transactions that use %s did not end within %u ms; nothing is changed", table,
                wait_ms);
    }
    return rc;
}

static enum dr_code create_log(struct sql_store *s, const struct dr_shard_id *id,
                               const struct sql_shard_thing *log, const struct sql_shard_table *t,
                               struct dr_err *err)
{
    DR_AUTO(str) struct dr_str keys = {0};
    sql_shard_add_definitions(&keys, t);
    if (s->is_pg) {
        DR_TRY(sql_shard_exec(
            s->db, NULL, err,
            "CREATE TABLE %s (drover_at bigint NOT NULL, drover_kind \"char\" NOT NULL, "
            "%s)",
            log->quoted, keys.data));
        DR_TRY(sql_shard_exec(s->db, NULL, err, "CREATE INDEX ON %s (drover_at)", log->quoted));
        DR_TRY(
            sql_shard_exec(s->db, NULL, err, "ALTER TABLE %s REPLICA IDENTITY FULL", log->quoted));
        DR_TRY(sql_shard_exec(s->db, NULL, err, "COMMENT ON TABLE %s IS '" SQL_SHARD_STAMP "%s'",
                              log->quoted, id->owner));
    } else {
        DR_TRY(sql_shard_exec(
            s->db, NULL, err,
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

static enum dr_code capture_on(struct sql_store *s, const struct dr_shard_id *id,
                               struct dr_arena *a, struct dr_err *err)
{
    const struct dr_shard_id log_id = log_id_of(id);
    struct sql_shard_thing shard;
    struct sql_shard_thing log;
    struct sql_shard_table t;
    bool is_all = false;
    bool is_some = false;
    DR_TRY(sql_shard_need(s, id, SQL_SHARD, s->is_pg, a, &shard, err));
    DR_TRY(sql_shard_look(s, &log_id, SQL_SHARD_LOGGED, false, a, &log, err));
    DR_TRY(sql_shard_table_load(s, id->name, a, &t, err));
    DR_TRY(sql_shard_trigger_look(s, id->name, SQL_SHARD_CAPTURE, &is_all, &is_some, err));
    if (!log.is_ours && (log.exists || log.owner != NULL)) {
        return dr_fail(err, DR_EXISTS, "%s is there already and not ours", log.quoted);
    }
    DR_TRY(sql_shard_record_put(s, &log_id, SQL_SHARD_LOGGED, "", err));
    if (!log.exists) {
        DR_TRY(create_log(s, &log_id, &log, &t, err));
    }
    if (!is_all) {
        DR_TRY(sql_shard_trigger_set(s, &log_id, id->name, SQL_SHARD_CAPTURE, true, &t,
                                     sql_shard_lock_ms(id), err));
    }
    return s->is_pg && !(log.exists && is_all) ? close_table(s, log.table, id->name, err) : DR_OK;
}

static enum dr_code drop_log(struct sql_store *s, const struct dr_shard_id *id,
                             const struct sql_shard_thing *log, struct dr_err *err)
{
    if (!s->is_pg) {
        DR_TRY(sql_shard_exec(s->db, NULL, err, "DROP TABLE IF EXISTS \"" SQL_SHARD_ROUTER "%s\"",
                              dr_shard_short_name(id).text));
    }
    return log->exists ? sql_shard_exec(s->db, NULL, err, "DROP TABLE %s", log->quoted) : DR_OK;
}

/* Triggers first: a writer whose trigger finds no log would fail. */
static enum dr_code capture_off(struct sql_store *s, const struct dr_shard_id *id,
                                struct dr_arena *a, struct dr_err *err)
{
    const struct dr_shard_id log_id = log_id_of(id);
    struct sql_shard_thing shard;
    struct sql_shard_thing log = {0};
    bool is_all = false;
    bool is_some = false;
    DR_TRY(sql_shard_look(s, id, SQL_SHARD, false, a, &shard, err));
    DR_TRY(sql_shard_look(s, &log_id, SQL_SHARD_LOGGED, false, a, &log, err));
    if (log.owner == NULL) {
        return DR_OK;
    }
    if (!log.is_ours) {
        return dr_fail(err, DR_REFUSED, "%s is not ours; it is left alone", log.quoted);
    }
    if (s->is_pg && log.exists) { /* sends autovacuum away before writers are held */
        DR_TRY(sql_shard_exec(s->db, NULL, err, "LOCK TABLE %s IN SHARE UPDATE EXCLUSIVE MODE",
                              log.quoted));
    }
    if (shard.exists && shard.is_ours) {
        DR_TRY(sql_shard_trigger_look(s, id->name, SQL_SHARD_CAPTURE, &is_all, &is_some, err));
        if (is_some) {
            DR_TRY(sql_shard_trigger_set(s, &log_id, id->name, SQL_SHARD_CAPTURE, false, NULL,
                                         sql_shard_lock_ms(id), err));
        }
    }
    if (log.exists) {
        DR_TRY(drop_log(s, &log_id, &log, err));
    }
    return sql_shard_record_drop(s, &log_id, SQL_SHARD_LOGGED, err);
}

enum dr_code sql_shard_capture(void *impl, const struct dr_shard_id *id, bool is_on,
                               struct dr_err *err)
{
    struct sql_store *s = impl;
    struct dr_arena *a = NULL;
    enum dr_code rc = begin_ddl(s, &a, err);
    if (rc == DR_OK) {
        rc = is_on ? capture_on(s, id, a, err) : capture_off(s, id, a, err);
    }
    return end_ddl(s, a, rc, err);
}

/* ---- fence ---- */

enum dr_code sql_shard_fence(void *impl, const struct dr_shard_id *id, bool is_on, uint32_t wait_ms,
                             struct dr_err *err)
{
    struct sql_store *s = impl;
    struct dr_arena *a = NULL;
    struct sql_shard_thing shard;
    bool is_all = false;
    bool is_some = false;
    enum dr_code rc = begin_ddl(s, &a, err);
    if (rc == DR_OK) {
        rc = sql_shard_look(s, id, SQL_SHARD, s->is_pg, a, &shard, err);
    }
    if (rc == DR_OK && !shard.exists && !is_on) {
        return end_ddl(s, a, DR_OK, err); /* nothing is there to be fenced */
    }
    if (rc == DR_OK) {
        rc = sql_shard_need(s, id, SQL_SHARD, false, a, &shard, err);
    }
    if (rc == DR_OK) {
        rc = sql_shard_trigger_look(s, id->name, SQL_SHARD_FENCE, &is_all, &is_some, err);
    }
    if (rc == DR_OK && (is_on ? !is_all : is_some)) {
        rc = s->is_pg ? sql_shard_trigger_set(s, id, id->name, SQL_SHARD_FENCE, is_on, NULL,
                                              wait_ms, err)
                      : sql_shard_fence_mariadb(s, id, is_on, wait_ms, err);
    }
    return end_ddl(s, a, rc, err);
}

/* ---- hold ---- */

static enum dr_code check_log_empty(struct sql_store *s, const struct sql_shard_thing *log,
                                    struct dr_err *err)
{
    int64_t left = 0;
    if (log->exists) {
        DR_TRY(sql_shard_number(s->db, &left, err,
                                "SELECT COUNT(*) FROM (SELECT 1 FROM %s LIMIT 1) x", log->quoted));
    }
    return left > 0 ? dr_fail(err, DR_CONFLICT,
                              "%s holds changes that were not followed yet; fence and follow first",
                              log->quoted)
                    : DR_OK;
}

static enum dr_code rename_table(struct sql_store *s, const struct sql_shard_thing *from,
                                 const struct sql_shard_thing *to, uint32_t wait_ms,
                                 struct dr_err *err)
{
    /* Writers queue up behind a rename that waits, so it does not wait for a long reader. */
    return s->is_pg
               ? sql_shard_exec(s->db, NULL, err,
                                "DO $$BEGIN LOCK TABLE ONLY %s IN SHARE ROW EXCLUSIVE MODE; SET "
                                "LOCAL lock_timeout = %d; ALTER TABLE %s RENAME TO \"%s\"; END$$",
                                from->quoted, SQL_SHARD_READERS_WAIT_MS, from->quoted, to->table)
               : sql_shard_exec_within(s, wait_ms, err, "RENAME TABLE %s TO %s", from->quoted,
                                       to->quoted);
}

/* Renames a shard out of use or back. A held table does not change, so its log is removed. */
static enum dr_code hold_inside(struct sql_store *s, const struct dr_shard_id *id, bool is_on,
                                struct dr_arena *a, struct dr_err *err)
{
    struct sql_shard_thing from;
    struct sql_shard_thing to = {0};
    struct sql_shard_thing log;
    enum sql_shard_role from_role = is_on ? SQL_SHARD : SQL_SHARD_IS_HELD;
    enum sql_shard_role to_role = is_on ? SQL_SHARD_IS_HELD : SQL_SHARD;
    DR_TRY(sql_shard_look(s, id, from_role, s->is_pg, a, &from, err));
    DR_TRY(sql_shard_look(s, id, to_role, s->is_pg, a, &to, err));
    if (!from.exists && to.exists && to.is_ours) {
        return sql_shard_record_drop(s, id, from_role,
                                     err); /* done already, perhaps not to its end */
    }
    DR_TRY(sql_shard_need(s, id, from_role, false, a, &from, err));
    if (to.exists || (to.owner != NULL && !to.is_ours)) {
        return dr_fail(err, DR_EXISTS, "%s is there already; drop it first", to.quoted);
    }
    if (is_on) {
        DR_TRY(sql_shard_look(s, id, SQL_SHARD_LOGGED, false, a, &log, err));
        DR_TRY(check_log_empty(s, &log, err));
        DR_TRY(capture_off(s, id, a, err));
    }
    DR_TRY(sql_shard_record_put(s, id, to_role, from.made_of, err));
    DR_TRY(rename_table(s, &from, &to, sql_shard_lock_ms(id), err));
    return sql_shard_record_drop(s, id, from_role, err);
}

enum dr_code sql_shard_hold(void *impl, const struct dr_shard_id *id, bool is_on,
                            struct dr_err *err)
{
    struct sql_store *s = impl;
    struct dr_arena *a = NULL;
    enum dr_code rc = begin_ddl(s, &a, err);
    if (rc == DR_OK) {
        rc = hold_inside(s, id, is_on, a, err);
    }
    return end_ddl(s, a, rc, err);
}

/* ---- drop ---- */

static enum dr_code drop_inside(struct sql_store *s, const struct dr_shard_id *id, bool is_held,
                                struct dr_arena *a, struct dr_err *err)
{
    struct sql_shard_thing t;
    struct sql_shard_thing log = {0};
    enum sql_shard_role role = is_held ? SQL_SHARD_IS_HELD : SQL_SHARD;
    DR_TRY(sql_shard_look(s, id, role, s->is_pg, a, &t, err));
    if (!is_held) {
        DR_TRY(sql_shard_look(s, id, SQL_SHARD_LOGGED, s->is_pg, a, &log, err));
    }
    if ((t.exists || t.owner != NULL) && !t.is_ours) {
        return dr_fail(err, DR_REFUSED, "%s is not on record as ours; it is left alone", t.quoted);
    }
    if ((log.exists || log.owner != NULL) && !log.is_ours) {
        return dr_fail(err, DR_REFUSED, "%s is not on record as ours; it is left alone",
                       log.quoted);
    }
    if (strcmp(id->name, id->table) == 0) { /* the application's table is only forgotten */
        return log.exists ? dr_fail(err, DR_CONFLICT, "changes of %s are still logged", t.quoted)
                          : sql_shard_record_drop(s, id, role, err);
    }
    DR_TRY(t.exists ? sql_shard_exec(s->db, NULL, err, "DROP TABLE %s", t.quoted) : DR_OK);
    if ((t.exists || log.exists) && !is_held) {
        DR_TRY(drop_log(s, id, &log, err));
    }
    if (s->is_pg) {
        DR_TRY(sql_shard_functions_drop(s, id, err));
    }
    if (!is_held) {
        DR_TRY(sql_shard_record_drop(s, id, SQL_SHARD_LOGGED, err));
    }
    return sql_shard_record_drop(s, id, role, err);
}

enum dr_code sql_shard_drop(void *impl, const struct dr_shard_id *id, bool is_held,
                            struct dr_err *err)
{
    struct sql_store *s = impl;
    struct dr_arena *a = NULL;
    enum dr_code rc = begin_ddl(s, &a, err);
    if (rc == DR_OK) {
        rc = drop_inside(s, id, is_held, a, err);
    }
    return end_ddl(s, a, rc, err);
}

/* ---- facts ---- */

static enum dr_code count_rows(struct sql_store *s, const struct sql_shard_thing *t,
                               struct dr_arena *a, struct dr_shard_facts *out, struct dr_err *err)
{
    int64_t rows = 0;
    int64_t bytes = 0;
    int64_t estimate = 0;
    const char *schema = sql_shard_literal(s, a, s->info->schema);
    const char *place = sql_shard_literal(s, a, t->quoted);
    enum dr_code rc =
        sql_shard_number(s->db, &rows, err, "SELECT COUNT(*) FROM (SELECT 1 FROM %s LIMIT %d) x",
                         t->quoted, ROWS_EXACT_MAX + 1);
    if (rc == DR_OK && s->is_pg) {
        rc = sql_shard_number(s->db, &bytes, err, "SELECT pg_catalog.pg_total_relation_size(%s)",
                              place);
        if (rc == DR_OK) {
            rc = sql_shard_number(s->db, &estimate, err,
                                  "SELECT reltuples::bigint FROM pg_catalog.pg_class WHERE oid = "
                                  "%s::regclass",
                                  place);
        }
    } else if (rc == DR_OK) {
        rc = sql_shard_number(
            s->db, &bytes, err,
            "SELECT CAST(DATA_LENGTH + INDEX_LENGTH AS SIGNED) FROM "
            "information_schema.TABLES WHERE TABLE_SCHEMA = %s AND TABLE_NAME = '%s'",
            schema, t->table);
        if (rc == DR_OK) {
            rc = sql_shard_number(s->db, &estimate, err,
                                  "SELECT CAST(TABLE_ROWS AS SIGNED) FROM "
                                  "information_schema.TABLES WHERE TABLE_SCHEMA = %s AND "
                                  "TABLE_NAME = '%s'",
                                  schema, t->table);
        }
    }
    out->rows = (uint64_t)(rows > ROWS_EXACT_MAX && estimate > rows ? estimate : rows);
    out->bytes = bytes > 0 ? (uint64_t)bytes : 0;
    return rc;
}

enum dr_code sql_shard_facts(void *impl, const struct dr_shard_id *id, struct dr_shard_facts *out,
                             struct dr_err *err)
{
    struct sql_store *s = impl;
    const struct dr_shard_id log_id = log_id_of(id);
    struct sql_shard_thing shard;
    struct sql_shard_thing held;
    struct sql_shard_thing log;
    bool has_triggers = false;
    bool is_some = false;
    int64_t left = 0;
    DR_AUTO(arena) struct dr_arena *a = dr_arena_create(ARENA_BYTES);
    DR_TRY(sql_shard_look(s, id, SQL_SHARD, false, a, &shard, err));
    DR_TRY(sql_shard_look(s, id, SQL_SHARD_IS_HELD, false, a, &held, err));
    DR_TRY(sql_shard_look(s, &log_id, SQL_SHARD_LOGGED, false, a, &log, err));
    out->exists = shard.exists;
    out->is_owned = shard.is_ours || held.is_ours;
    out->is_held = held.exists && held.is_ours;
    enum dr_code rc = DR_OK;
    if (shard.exists && shard.is_ours) {
        rc = sql_shard_trigger_look(s, id->name, SQL_SHARD_FENCE, &out->is_fenced, &is_some, err);
        if (rc == DR_OK) {
            rc = sql_shard_trigger_look(s, id->name, SQL_SHARD_CAPTURE, &has_triggers, &is_some,
                                        err);
        }
        if (rc == DR_OK) {
            rc = count_rows(s, &shard, a, out, err);
        }
        out->is_captured = has_triggers && log.exists && log.is_ours;
    }
    DR_TRY(rc);
    if (log.exists && log.is_ours) {
        rc = sql_shard_number(s->db, &left, err,
                              "SELECT COUNT(*) FROM (SELECT 1 FROM %s LIMIT %d) x", log.quoted,
                              ROWS_EXACT_MAX);
        out->log_rows = (uint64_t)left;
    }
    return rc;
}

#define OPS                                                                                        \
    {                                                                                              \
        .ensure = sql_shard_ensure, .drop = sql_shard_drop, .capture = sql_shard_capture,          \
        .fence = sql_shard_fence, .hold = sql_shard_hold, .copy = sql_shard_copy,                  \
        .follow = sql_shard_follow, .digest = sql_shard_digest, .compare = sql_shard_compare,      \
        .facts = sql_shard_facts, .records = sql_shard_records, .sql = sql_shard_sql,              \
        .arm_fence = shard_arm_fence, .layout = &shard_layout_ops,                                 \
    }

const struct dr_shard_ops sql_shard_ops_mariadb = OPS;
const struct dr_shard_ops sql_shard_ops_postgres = OPS;
