/* SPDX-License-Identifier: Apache-2.0 */
/* Opens a family's connection, tunes it, and runs its transactions. One thread per connection. */
#include "jobs/sql/family/db_private.h"

#include <string.h>

#include "base/backoff.h"
#include "base/url.h"
#include "sql/table/table.h"

constexpr size_t BLOCK_BYTES = 256 * 1024;
constexpr int SKIP_LOCKED_MARIADB = 100600;
constexpr int SKIP_LOCKED_MYSQL = 80001;
constexpr int LONG_LIST_ITEMS = 10;
constexpr int64_t UNSHARED_TURN_MS = 150;
constexpr int64_t WAKE_UP_MS = 2;

/* MariaDB and MySQL should not look up each key of a long list. Without the setting, the connection
 * can serve the next part of an erasure. */
static void tune_for_lists(struct family_db *db)
{
    if (db->needs_tuning && family_is_connected(db)) {
        db->needs_tuning = false;
        dr_sql_command(&db->x, "SET eq_range_index_dive_limit = 10");
    }
}

static bool may_have_long_list(const char *sql)
{
    size_t items = 1;
    while (items < LONG_LIST_ITEMS && (sql = strchr(sql, ',')) != nullptr) {
        items++;
        sql++;
    }
    return items == LONG_LIST_ITEMS;
}

static void prepare_statement(struct dr_sql_script *x, bool has_rows)
{
    struct family_db *db = (struct family_db *)x;
    if (family_is_connected(db) && may_have_long_list(dr_str_text(&x->text))) {
        tune_for_lists(db);
    }
}

static void note_abilities(struct family_db *db)
{
    const struct dr_sqldb_info *info = db->x.info;
    db->has_returning = !info->is_mysql;
    db->names_temporary_once = info->is_mysql;
    db->has_skip_locked =
        db->x.is_pg || info->version >= (info->is_mysql ? SKIP_LOCKED_MYSQL : SKIP_LOCKED_MARIADB);
    db->needs_tuning = !db->x.is_pg;
    /* MySQL has only a hint for this, and a hint may be ignored. */
    db->unchecked_delete =
        db->x.is_pg || info->is_mysql ? nullptr : "SET STATEMENT foreign_key_checks = 0 FOR DELETE";
}

void family_db_open(struct family_db *db, const char *url, const struct dr_sqldb_guards *guards)
{
    *db = (struct family_db){};
    const enum dr_code rc = dr_sqldb_open_guarded(url, guards, &db->server, &db->err);
    db->x = dr_sql_script(db->server, dr_arena_create(BLOCK_BYTES), &db->err);
    db->x.owns_arena = true;
    db->x.prepare = prepare_statement;
    db->x.rc = rc;
    if (rc == DR_BUSY && !dr_url_is_file(url)) {
        dr_wrap(
            &db->err,
            "a purge with children needs 2 connections; raise the login's limit, or close others");
    }
    if (db->x.dialect != DR_SQL_SQLITE) {
        note_abilities(db);
        return;
    }
    family_set(db, "PRAGMA cache_size = -32000");
    family_set(db, "PRAGMA wal_autocheckpoint = 0"); /* see let_writers_in */
    db->data_version = dr_sql_count(&db->x, "PRAGMA data_version");
}

void family_db_close(struct family_db *db)
{
    dr_sqldb_close(db->server);
    dr_sql_script_fini(&db->x);
    *db = (struct family_db){};
}

bool family_is_connected(struct family_db *db)
{
    if (family_ok(db) && !dr_sqldb_in_transaction(db->server) && !dr_sqldb_is_alive(db->server)) {
        dr_sql_fail(&db->x, DR_UNREACHABLE, "the connection to the database was lost");
    }
    return family_ok(db);
}

bool family_is_refusal(const struct family_db *db)
{
    return !family_ok(db) && db->x.rc != DR_NOMEM && dr_sqldb_in_transaction(db->server) &&
           dr_sqldb_refusal(db->server).kind != DR_REFUSAL_NONE;
}

enum dr_code family_result(struct family_db *db, struct dr_err *err)
{
    enum dr_code rc = db->x.rc;
    if (rc != DR_OK && err != nullptr) {
        *err = db->err;
    }
    db->x.rc = DR_OK;
    return rc;
}

void *family_alloc(struct family_db *db, size_t count, size_t bytes_each)
{
    void *memory = dr_arena_array(db->x.arena, count, bytes_each);
    return memset(memory, 0, count * bytes_each);
}

void family_set(struct family_db *db, const char *statement)
{
    if (statement != nullptr) {
        dr_sql_exec(&db->x, "%s", statement);
    }
}

uint64_t family_change(struct family_db *db, const struct dr_sql_table *t, unsigned event,
                       const char *head, const char *condition)
{
    db->x.zone = dr_sql_table_zone_for(db->server, t, event, condition);
    dr_sql_exec(&db->x, "%s WHERE %s", head, condition);
    db->x.zone = nullptr;
    return db->x.count;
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
    dr_mono_ms locked_ms = db->unlocked_at - db->locked_at;
    const bool has_rested = 2 * (dr_mono_now() - db->unlocked_at) > db->unlocked_at - db->begun_at;
    if (db->locked_at == 0 ||
        (locked_ms < UNSHARED_TURN_MS &&
         (has_rested || dr_sql_count(&db->x, "PRAGMA data_version") == db->data_version))) {
        return;
    }
    dr_mono_ms until = has_rested ? 0 : db->unlocked_at + busy_sleep_ms(locked_ms) + WAKE_UP_MS;
    family_set(db, "PRAGMA wal_checkpoint(PASSIVE)");
    dr_mono_ms now = dr_mono_now();
    (void)dr_wait_ms(now < until ? (uint64_t)(until - now) : 0, nullptr, nullptr);
    db->locked_at = 0;
}

static bool prepare_transaction(struct family_db *db)
{
    if (db->x.dialect == DR_SQL_SQLITE) {
        let_writers_in(db);
        db->begun_at = dr_mono_now();
        db->locked_at = db->locked_at == 0 ? db->begun_at : db->locked_at;
    }
    tune_for_lists(db); /* the loader sends its statements itself */
    return family_is_connected(db);
}

void family_transact(struct family_db *db, struct dr_sql_transaction *t)
{
    t->db = db->server;
    if (prepare_transaction(db)) {
        db->x.rc = dr_sql_transact(t, &db->err);
    }
    db->unlocked_at = dr_mono_now();
}

void family_begin(struct family_db *db)
{
    if (prepare_transaction(db)) {
        dr_sql_begin(&db->x);
    }
}

void family_commit(struct family_db *db)
{
    if (family_ok(db)) {
        db->x.rc = dr_sqldb_commit(db->server, &db->err);
    }
    db->unlocked_at = dr_mono_now();
}

void family_rollback(struct family_db *db)
{
    dr_sql_rollback(&db->x);
    db->unlocked_at = dr_mono_now();
}
