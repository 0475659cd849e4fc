/* SPDX-License-Identifier: Apache-2.0 */
/* Runs statements on a server or an SQLite file. One thread per connection. */
#include "jobs/sql/family/db_private.h"

#include <stdio.h>
#include <string.h>

#include "base/array.h"
#include "base/backoff.h"
#include "base/url.h"
#include "sql/table/table.h"

enum { BLOCK_BYTES = 256 * 1024, SKIP_LOCKED_MARIADB = 100600, SKIP_LOCKED_MYSQL = 80001 };
enum { POSTGRES_GRANTS_SETTINGS = 150000, LONG_LIST_ITEMS = 10 };
enum { UNSHARED_TURN_MS = 150, WAKE_UP_MS = 2 };

static void open_server(struct family_db *db, const char *url)
{
    db->rc = dr_sqldb_open(url, &db->server, &db->err);
    if (!family_ok(db)) {
        return;
    }
    const struct dr_sqldb_info *info = dr_sqldb_info(db->server);
    bool is_postgres = info->dialect == DR_SQL_POSTGRES;
    db->sql = family_dialect_of(is_postgres ? DR_SQL_POSTGRES : DR_SQL_MARIADB);
    db->has_returning = !info->is_mysql;
    db->names_temporary_once = info->is_mysql;
    db->has_skip_locked =
        is_postgres || info->version >= (info->is_mysql ? SKIP_LOCKED_MYSQL : SKIP_LOCKED_MARIADB);
    db->needs_tuning = !is_postgres;
    /* MySQL has only a hint for this, and a hint may be ignored. */
    db->unchecked_delete =
        is_postgres || info->is_mysql ? NULL : "SET STATEMENT foreign_key_checks = 0 FOR DELETE";
}

void family_db_open(struct family_db *db, const char *url)
{
    *db = (struct family_db){.sql = family_dialect_of(DR_SQL_SQLITE),
                             .arena = dr_arena_create(BLOCK_BYTES)};
    if (!dr_url_is_file(url)) {
        open_server(db, url);
        return;
    }
    db->rc = dr_sqldb_open_file(dr_url_file(url), &db->server, &db->err);
    family_set(db, "PRAGMA cache_size = -32000");
    family_set(db, "PRAGMA wal_autocheckpoint = 0"); /* see let_writers_in */
    db->data_version = family_number(db, "PRAGMA data_version");
}

bool family_may_skip_checks(struct family_db *db)
{
    if (db->sql->engine == DR_SQL_POSTGRES && !db->knows_privilege) {
        db->may_skip_checks =
            family_number(db, "SELECT %s",
                          dr_sqldb_info(db->server)->version >= POSTGRES_GRANTS_SETTINGS
                              ? "has_parameter_privilege('session_replication_role', 'SET')"
                              : "current_setting('is_superuser')::bool") > 0;
        db->knows_privilege = family_ok(db);
    }
    return db->may_skip_checks;
}

void family_db_close(struct family_db *db)
{
    dr_sqldb_close(db->server);
    dr_arena_destroy(db->arena);
    dr_free(db->param);
    *db = (struct family_db){0};
}

void family_fail(struct family_db *db, enum dr_code code, const char *fmt, ...)
{
    char message[DR_ERR_BYTES];
    va_list args;
    va_start(args, fmt);
    (void)vsnprintf(message, sizeof message, fmt, args);
    va_end(args);
    if (family_ok(db)) {
        db->rc = dr_fail(&db->err, code, "%s", message);
    }
}

bool family_is_connected(struct family_db *db)
{
    if (family_ok(db) && !dr_sqldb_in_transaction(db->server) && !dr_sqldb_is_alive(db->server)) {
        family_fail(db, DR_UNREACHABLE, "the connection to the database was lost");
    }
    return family_ok(db);
}

bool family_is_refusal(const struct family_db *db)
{
    return !family_ok(db) && db->rc != DR_NOMEM && dr_sqldb_in_transaction(db->server) &&
           dr_sqldb_refusal(db->server).kind != DR_REFUSAL_NONE;
}

enum dr_code family_result(struct family_db *db, struct dr_err *err)
{
    enum dr_code rc = db->rc;
    if (rc != DR_OK && err != NULL) {
        *err = db->err;
    }
    db->rc = DR_OK;
    return rc;
}

void *family_alloc(struct family_db *db, size_t count, size_t bytes_each)
{
    void *memory = dr_arena_alloc(db->arena, count * bytes_each);
    return memset(memory, 0, count * bytes_each);
}

const char *family_text(struct family_db *db, const char *fmt, ...)
{
    va_list args;
    va_start(args, fmt);
    DR_AUTO(free) char *text = dr_vasprintf(fmt, args);
    va_end(args);
    return dr_arena_strdup(db->arena, text);
}

const char *family_take(struct family_db *db, struct dr_str *text)
{
    const char *copy = dr_arena_strdup(db->arena, dr_str_text(text));
    dr_str_fini(text);
    return copy;
}

const char *family_quote(struct family_db *db, const char *name)
{
    struct dr_str text = {0};
    dr_sql_quote_name(&text, name);
    return family_take(db, &text);
}

void family_bind(struct family_db *db, const struct dr_value *value)
{
    DR_ARRAY_GROW(db->param, db->param_count, db->param_room);
    db->param[db->param_count++] = *value;
}

struct reading {
    struct family_db *db;
    family_row_fn *row;
    void *arg;
    uint64_t count;
};

static enum dr_code pass_row(void *arg, const struct dr_value *value, uint32_t count,
                             struct dr_err *err)
{
    struct reading *r = arg;
    r->count++;
    if (r->row != NULL) {
        r->row(r->arg, value, count);
    }
    return family_ok(r->db) ? DR_OK : dr_fail(err, r->db->rc, "%s", r->db->err.msg);
}

/* MariaDB and MySQL should not look up each key of a long list, or turn the list into a subquery.
 * Without the setting, the connection can serve the next part of an erasure. */
static void tune_for_lists(struct family_db *db)
{
    if (db->needs_tuning && family_is_connected(db)) {
        db->needs_tuning = false;
        db->rc = dr_sqldb_exec(db->server,
                               "SET eq_range_index_dive_limit = 10 /*M!100318 , "
                               "in_predicate_conversion_threshold = 0 */",
                               NULL, 0, NULL, &db->err);
    }
}

static bool may_have_long_list(const char *sql)
{
    size_t items = 1;
    while (items < LONG_LIST_ITEMS && (sql = strchr(sql, ',')) != NULL) {
        items++;
        sql++;
    }
    return items == LONG_LIST_ITEMS;
}

/* `reading` is NULL for a statement without rows. */
static uint64_t run(struct family_db *db, struct reading *reading, const char *fmt, va_list args)
{
    struct dr_err err = {0};
    enum dr_code rc;
    uint64_t affected = 0;
    uint32_t count = (uint32_t)db->param_count;
    DR_AUTO(free) char *sql = family_is_connected(db) ? dr_vasprintf(fmt, args) : NULL;
    db->param_count = 0;
    if (sql != NULL && may_have_long_list(sql)) {
        tune_for_lists(db);
    }
    if (sql == NULL || !family_ok(db)) {
        return 0;
    }
    if (reading != NULL) {
        rc = dr_sqldb_query(db->server, sql, db->param, count, pass_row, reading, &err);
    } else {
        rc = dr_sqldb_exec(db->server, sql, db->param, count, &affected, &err);
    }
    if (rc != DR_OK) {
        family_fail(db, rc, "%s", err.msg);
        return 0;
    }
    return reading == NULL ? affected : reading->count;
}

uint64_t family_exec(struct family_db *db, const char *fmt, ...)
{
    va_list args;
    va_start(args, fmt);
    uint64_t count = run(db, NULL, fmt, args);
    va_end(args);
    return count;
}

uint64_t family_query(struct family_db *db, family_row_fn *row, void *arg, const char *fmt, ...)
{
    va_list args;
    va_start(args, fmt);
    uint64_t count = run(db, &(struct reading){.db = db, .row = row, .arg = arg}, fmt, args);
    va_end(args);
    return count;
}

static void take_number(void *arg, const struct dr_value *value, uint32_t count)
{
    *(uint64_t *)arg = count > 0 && value->type == DR_V_INT ? (uint64_t)value->i : 0;
}

uint64_t family_number(struct family_db *db, const char *fmt, ...)
{
    uint64_t number = 0;
    va_list args;
    va_start(args, fmt);
    (void)run(db, &(struct reading){.db = db, .row = take_number, .arg = &number}, fmt, args);
    va_end(args);
    return number;
}

void family_set(struct family_db *db, const char *statement)
{
    if (statement != NULL) {
        family_exec(db, "%s", statement);
    }
}

void family_enter_zone(struct family_db *db, const char *zone)
{
    if (zone != NULL && db->sql->set_zone != NULL) {
        family_exec(db, "%s = '%s'", db->sql->set_zone, zone);
    }
}

void family_leave_zone(struct family_db *db, const char *zone)
{
    family_enter_zone(db, zone == NULL ? NULL : db->sql->utc);
}

uint64_t family_change(struct family_db *db, const struct dr_sql_table *t, unsigned event,
                       const char *head, const char *condition)
{
    const char *zone = dr_sql_table_zone_for(db->server, t, event, condition);
    if (zone == NULL) {
        return family_exec(db, "%s WHERE %s", head, condition);
    }
    const struct dr_sqldb_setting setting = {
        family_text(db, "%s = '%s'", db->sql->set_zone, zone),
        family_text(db, "%s = '%s'", db->sql->set_zone, db->sql->utc)};
    const char *sql = family_text(db, "%s WHERE %s", head, condition);
    uint64_t count = 0;
    if (family_is_connected(db)) {
        db->rc = dr_sqldb_run_with(db->server, &setting, sql, db->param, (uint32_t)db->param_count,
                                   &count, NULL, NULL, &db->err);
    }
    db->param_count = 0;
    return count;
}

/* How long SQLite's default busy handler sleeps once it has waited for `waited_ms`. */
static dr_mono_ms busy_sleep_ms(dr_mono_ms waited_ms)
{
    static const dr_mono_ms sleeps[] = {1, 2, 5, 10, 15, 20, 25, 25, 25, 50, 50, 100};
    size_t i = 0;
    while (i + 1 < sizeof sleeps / sizeof sleeps[0] && waited_ms >= sleeps[i]) {
        waited_ms -= sleeps[i++];
    }
    return sleeps[i];
}

/* SQLite has no queue for writers: they sleep and try again. So the lock stays free until each that
 * waited for it has woken up once. While nobody else has written, that is done only now and then.
 * The checkpoint needs no write lock, so it runs during the pause. */
static void let_writers_in(struct family_db *db)
{
    dr_mono_ms held_ms = db->unlocked_at - db->locked_at;
    if (db->locked_at == 0 || (held_ms < UNSHARED_TURN_MS &&
                               family_number(db, "PRAGMA data_version") == db->data_version)) {
        return;
    }
    dr_mono_ms until = db->unlocked_at + busy_sleep_ms(held_ms) + WAKE_UP_MS;
    family_set(db, "PRAGMA wal_checkpoint(PASSIVE)");
    dr_mono_ms now = dr_mono_now();
    (void)dr_wait_ms(now < until ? (uint64_t)(until - now) : 0, NULL, NULL);
    db->locked_at = 0;
}

void family_begin(struct family_db *db)
{
    bool is_file = db->sql->engine == DR_SQL_SQLITE;
    if (is_file) {
        let_writers_in(db);
    }
    tune_for_lists(db); /* the loader sends its statements itself */
    if (family_is_connected(db)) {
        db->rc = dr_sqldb_begin(db->server, &db->err);
    }
    if (is_file && db->locked_at == 0) {
        db->locked_at = dr_mono_now();
    }
}

void family_commit(struct family_db *db)
{
    if (family_ok(db)) {
        db->rc = dr_sqldb_commit(db->server, &db->err);
    }
    db->unlocked_at = dr_mono_now();
}

void family_rollback(struct family_db *db)
{
    if (db->server != NULL) {
        dr_sqldb_rollback(db->server);
    }
    db->unlocked_at = dr_mono_now();
}
