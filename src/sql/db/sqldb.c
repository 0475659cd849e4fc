/* SPDX-License-Identifier: Apache-2.0 */
/* SQL connections: chooses the driver, tracks the transaction, reconnects, and tells the caller
 * what a lost connection means. */
#include "sql/db/sqldb.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

#include "base/build.h"
#include "base/hash.h"
#include "base/named.h"
#include "base/password.h"
#include "base/text.h"
#include "base/url.h"
#include "sql/db/sqldb_memory_private.h"
#include "sql/db/sqldb_private.h"
#include "sql/db/sqldb_url.h"
#include "sql/text/sqltext.h"

static const struct dr_sqldb_driver *(*drivers[DR_SQL_DIALECTS])(void);

void dr_sqldb_register(enum dr_dialect dialect, const struct dr_sqldb_driver *(*driver)(void))
{
    drivers[dialect] = driver;
}

static enum dr_code find_driver(enum dr_dialect dialect, const struct dr_sqldb_driver **out,
                                struct dr_err *err)
{
    static const char *const parts[] = {
        [DR_SQL_MARIADB] = "mariadb", [DR_SQL_POSTGRES] = "postgres", [DR_SQL_SQLITE] = "sqlite"};
    *out = drivers[dialect] != nullptr ? drivers[dialect]() : nullptr;
    if (*out == nullptr) {
        (void)dr_fail(err, DR_UNSUPPORTED, "%s", dr_build_advice(parts[dialect]));
        return DR_UNSUPPORTED;
    }
    return DR_OK;
}

void sqldb_disconnect(struct dr_sqldb *db)
{
    if (db->impl != nullptr && !db->is_wrapped) {
        db->driver->close(db->impl);
        db->impl = nullptr;
    }
    db->is_pinned = db->has_idle_limit = false;
}

static enum dr_code run_counted(struct dr_sqldb *db, const char *sql, const struct dr_value *param,
                                uint32_t param_count, uint64_t *affected, dr_sqldb_row_fn row,
                                void *arg, struct dr_err *err)
{
    const int64_t begin_us = dr_mono_us();
    sqldb_spare_note(&db->opened, sql, db->tx == TX_OPEN);
    DR_TRY(db->driver->run(db->impl, sql, param, param_count, affected, row, arg, err));
    if (db->info.dialect == DR_SQL_SQLITE) {
        return DR_OK;
    }
    sqldb_time_trip(db, sql, dr_mono_us() - begin_us);
    sqldb_count_trips(db, db->driver->last_trips != nullptr ? db->driver->last_trips(db->impl) : 1);
    return DR_OK;
}

enum dr_code sqldb_run_plain(struct dr_sqldb *db, const char *sql, struct dr_err *err)
{
    uint64_t affected = 0;
    return run_counted(db, sql, nullptr, 0, &affected, nullptr, nullptr, err);
}

/* One or two statements for each end of a transaction. */
struct transaction_words {
    const char *begin[2], *commit[2], *undo[2];
};

static const struct transaction_words *words_of(const struct dr_sqldb *db)
{
    static const struct transaction_words plain = {{"START TRANSACTION"}, {"COMMIT"}, {"ROLLBACK"}};
    static const struct transaction_words nested = {
        {"SAVEPOINT drover_pin"},
        {"RELEASE drover_pin", "DISCARD TEMP"},
        {"ROLLBACK TO drover_pin", "RELEASE drover_pin"}};
    /* START TRANSACTION would end LOCK TABLES. */
    static const struct transaction_words locked = {
        {"SET autocommit = 0"}, {"SET autocommit = 1"}, {"ROLLBACK", "SET autocommit = 1"}};
    if (db->keeps_locks && db->info.dialect == DR_SQL_MARIADB) {
        return &locked;
    }
    return db->is_pinned || db->keeps_locks ? &nested : &plain;
}

static enum dr_code run_words(struct dr_sqldb *db, const char *const sql[2], struct dr_err *err)
{
    DR_TRY(sqldb_run_plain(db, sql[0], err));
    return sql[1] != nullptr ? sqldb_run_plain(db, sql[1], err) : DR_OK;
}

static void undo_transaction(struct dr_sqldb *db)
{
    if (run_words(db, words_of(db)->undo, nullptr) != DR_OK) {
        sqldb_disconnect(db); /* the server rolls back what a closed connection leaves */
    }
}

static enum dr_code connect_now(struct dr_sqldb *db, struct dr_err *err)
{
    sqldb_disconnect(db);
    db->opened = (struct sqldb_spare){.driver = db->driver, .opened_at = dr_mono_now()};
    if (!sqldb_spare_take(db->url, &db->opened)) {
        DR_TRY(dr_password_note_login(
            db->driver->open(db->url, &db->opened.impl, &db->opened.info, err)));
    }
    const struct dr_sqldb_info info = db->opened.info;
    db->impl = db->opened.impl;
    if (db->database == nullptr) {
        db->database = dr_strdup(info.database);
        db->schema = dr_strdup(info.schema);
    }
    db->info = info;
    db->info.database = db->database;
    db->info.schema = db->schema;
    if (dr_sqldb_is_utc(info.zone) || strpbrk(info.zone, "'\\") != nullptr) {
        db->info.zone[0] = '\0';
    }
    return sqldb_pass_gate(db, err);
}

static enum dr_code open_as(enum dr_dialect dialect, const char *url, struct dr_sqldb **out,
                            struct dr_err *err)
{
    const struct dr_sqldb_driver *driver = nullptr;
    *out = nullptr;
    DR_TRY(find_driver(dialect, &driver, err));
    struct dr_sqldb *db = dr_calloc(1, sizeof *db);
    db->driver = driver;
    db->url = dr_strdup(url);
    const enum dr_code rc = connect_now(db, err);
    if (rc != DR_OK) {
        dr_sqldb_close(db);
        db = nullptr;
    }
    *out = db;
    return rc;
}

enum dr_code dr_sqldb_open(const char *url, struct dr_sqldb **out, struct dr_err *err)
{
    *out = nullptr;
    DR_AUTO(sqldb_url) struct dr_sqldb_url parsed = {};
    DR_TRY(dr_sqldb_url_parse(url, &parsed, err));
    DR_TRY(open_as(parsed.dialect, url, out, err));
    if ((*out)->database[0] == '\0') {
        dr_sqldb_close(*out);
        *out = nullptr;
        return dr_fail(err, DR_INPUT,
                       "the SQL server's URL names no database; write it after the host, as in "
                       "mysql://host/database");
    }
    return DR_OK;
}

enum dr_code dr_sqldb_open_replica(const struct dr_sqldb *primary, const char *url,
                                   struct dr_sqldb **out, struct dr_err *err)
{
    DR_AUTO(sqldb_url) struct dr_sqldb_url parsed = {};
    DR_AUTO(str) struct dr_str options = {};
    *out = nullptr;
    DR_AUTO(secret) char *resolved = nullptr;
    DR_TRY(dr_named_resolve(url, &resolved, err));
    url = resolved != nullptr ? resolved : url;
    DR_TRY(dr_sqldb_url_parse(url, &parsed, err));
    if (parsed.dialect == DR_SQL_POSTGRES && parsed.database == nullptr &&
        parsed.client_group == nullptr) {
        dr_sqldb_url_add(&options, "dbname", primary->info.database);
    }
    DR_AUTO(secret) char *whole = dr_sqldb_url_join(url, &options);
    return open_as(parsed.dialect, whole, out, err);
}

enum dr_code dr_sqldb_complete_url(const char *url, char **out, struct dr_err *err)
{
    const bool has_keywords = dr_sqldb_url_is_keywords(url);
    const struct dr_sqldb_driver *driver = nullptr;
    DR_AUTO(sqldb_url) struct dr_sqldb_url parsed = {.dialect = DR_SQL_POSTGRES};
    DR_AUTO(str) struct dr_str options = {};
    *out = nullptr;
    enum dr_code rc = has_keywords ? DR_OK : dr_sqldb_url_read(url, &parsed, nullptr);
    if (rc == DR_OK) {
        rc = find_driver(parsed.dialect, &driver, nullptr);
    }
    if (rc == DR_OK && driver != nullptr && driver->complete != nullptr) {
        rc = driver->complete(url, &options, nullptr);
    }
    if (rc == DR_OK && (options.len > 0)) {
        *out = dr_sqldb_url_join(has_keywords ? "postgres://" : url, &options);
    }
    char *more = nullptr;
    if (*out != nullptr && has_keywords) {
        rc = dr_sqldb_complete_url(*out, &more, nullptr);
    }
    if (more != nullptr || rc == DR_NOMEM) {
        dr_text_wipe(*out);
        *out = more;
    }
    return rc == DR_NOMEM ? dr_fail_nomem(err) : DR_OK; /* opening reports the other faults */
}

enum dr_code dr_sqldb_open_file(const char *path, struct dr_sqldb **out, struct dr_err *err)
{
    char name[DR_NAMED_NAME_BYTES];
    DR_AUTO(secret) char *url = nullptr;
    *out = nullptr;
    if (dr_named_name_of(path, name) == nullptr) {
        return open_as(DR_SQL_SQLITE, path, out, err);
    }
    DR_TRY(dr_named_resolve(name, &url, err));
    if (!dr_url_is_file(url)) {
        return dr_fail(err, DR_INPUT, "store %s is no longer an SQLite file", name);
    }
    return open_as(DR_SQL_SQLITE, dr_url_file(url), out, err);
}

enum dr_code dr_sqldb_open_any(const char *url, struct dr_sqldb **out, struct dr_err *err)
{
    return dr_url_is_file(url) ? dr_sqldb_open_file(dr_url_file(url), out, err)
                               : dr_sqldb_open(url, out, err);
}

struct sqldb_spare *sqldb_session(struct dr_sqldb *db)
{
    return &db->opened;
}

bool sqldb_is_idle(const struct dr_sqldb *db)
{
    return db->tx == TX_NONE && !db->keeps_locks && !db->is_pinned;
}

static bool can_lend(const struct dr_sqldb *db, const char *url)
{
    if (db->is_lent_out || !sqldb_is_idle(db) || db->watched != nullptr ||
        db->info.dialect == DR_SQL_SQLITE) {
        return false;
    }
    DR_AUTO(secret) char *resolved = nullptr;
    if (dr_named_resolve(url, &resolved, nullptr) != DR_OK) {
        return false;
    }
    return strcmp(resolved != nullptr ? resolved : url, db->url) == 0;
}

enum dr_code dr_sqldb_borrow(struct dr_sqldb *lender, const char *url, struct dr_sqldb **out,
                             struct dr_err *err)
{
    if (lender == nullptr) {
        return dr_sqldb_open_any(url, out, err);
    }
    if (!can_lend(lender, url)) {
        return dr_sqldb_open_guarded(url, lender->guards, out, err);
    }
    lender->is_lent_out = true;
    *out = lender;
    return DR_OK;
}

/* On PostgreSQL the borrower's time zone has ended with its transaction. */
static void take_back(struct dr_sqldb *db)
{
    db->is_lent_out = false;
    dr_sqldb_rollback(db);
    if (db->impl != nullptr && db->info.dialect == DR_SQL_MARIADB &&
        sqldb_run_plain(db, "SET time_zone = '+00:00'", nullptr) != DR_OK) {
        sqldb_disconnect(db);
    }
}

void dr_sqldb_wrap(const struct dr_sqldb_driver *driver, void *impl,
                   const struct dr_sqldb_info *info, struct dr_sqldb **out)
{
    *out = dr_malloc(sizeof **out);
    **out = (struct dr_sqldb){.driver = driver, .impl = impl, .is_wrapped = true, .info = *info};
}

void dr_sqldb_close(struct dr_sqldb *db)
{
    if (db == nullptr) {
        return;
    }
    if (db->is_lent_out) {
        take_back(db);
        return;
    }
    dr_sqldb_unpin(db); /* a pooler would close the server's connection too */
    if (db->impl != nullptr && !db->is_wrapped &&
        !sqldb_spare_keep(db->url, &db->opened, sqldb_is_idle(db))) {
        sqldb_disconnect(db);
    }
    dr_text_wipe(db->url); /* it holds the password */
    dr_free(db->database);
    dr_free(db->schema);
    dr_sqldb_set_watch(db, nullptr);
    dr_free(db);
}

const char *dr_sqldb_url(const struct dr_sqldb *db)
{
    return db->url;
}

const struct dr_sqldb_info *dr_sqldb_info(const struct dr_sqldb *db)
{
    return &db->info;
}

const char *dr_sqldb_engine(const struct dr_sqldb *db)
{
    return db->info.is_mysql ? "mysql" : dr_sql_dialect_name(db->info.dialect);
}

bool dr_sqldb_is_alive(const struct dr_sqldb *db)
{
    return db->impl != nullptr && db->driver->is_alive(db->impl);
}

bool dr_sqldb_in_transaction(const struct dr_sqldb *db)
{
    return db->tx == TX_OPEN;
}

static enum dr_code lose_transaction(struct dr_sqldb *db, enum dr_code code)
{
    db->tx = TX_GONE;
    db->gone_code = code;
    return code;
}

/* Checks the connection before a statement. Noticing here that the server has closed an idle one
 * avoids a DR_UNKNOWN. */
static enum dr_code ensure_ready(struct dr_sqldb *db, struct dr_err *err)
{
    if (db->impl != nullptr) {
        db->driver->refusal(db->impl)->kind = DR_REFUSAL_NONE;
    }
    if (db->tx == TX_GONE) {
        return dr_fail(err, db->gone_code,
                       "the transaction has ended already (%s); roll back and begin again",
                       dr_code_text(db->gone_code));
    }
    if (dr_sqldb_is_alive(db)) {
        return DR_OK;
    }
    if (db->tx == TX_OPEN) {
        (void)dr_fail(err, DR_UNREACHABLE,
                      "the connection was lost inside a transaction; the server rolls it back");
        return lose_transaction(db, DR_UNREACHABLE);
    }
    return db->keeps_locks ? dr_fail(err, DR_UNREACHABLE, "the connection was lost, and its locks")
                           : connect_now(db, err);
}

/* DELETE ... RETURNING goes through query but changes rows: losing it is not harmless. Anything
 * that does not begin like a pure read counts; WITH may hide a change. */
static bool is_reading(const char *sql)
{
    static const char *const words[] = {"SELECT", "SHOW",  "EXPLAIN", "DESCRIBE",
                                        "VALUES", "TABLE", nullptr};
    return dr_sql_begins_with(sql + strspn(sql, " \t\r\n("), words);
}

static void leave_setting(struct dr_sqldb *db, const struct dr_sqldb_setting *setting,
                          bool has_failed)
{
    if (db->impl == nullptr || sqldb_run_plain(db, setting->leave, nullptr) == DR_OK) {
        return;
    }
    /* PostgreSQL runs nothing in a failed transaction, and its rollback takes the setting back. */
    if (!has_failed || db->tx != TX_OPEN || dr_sqldb_info(db)->dialect != DR_SQL_POSTGRES) {
        sqldb_disconnect(db);
    }
}

static enum dr_code settle_failure(struct dr_sqldb *db, enum dr_code rc, bool is_harmless,
                                   bool is_shielded, struct dr_err *err)
{
    bool is_lost = rc == DR_UNREACHABLE && !db->driver->is_alive(db->impl);
    if (is_lost) {
        sqldb_disconnect(db);
    } else if (is_shielded) {
        undo_transaction(db);
    }
    if (db->tx == TX_OPEN && (is_lost || rc == DR_BUSY)) {
        if (!is_lost) {
            /* A deadlock has ended it on the server, a lock timeout on MariaDB has not. */
            dr_sqldb_rollback(db);
        }
        return lose_transaction(db, rc);
    }
    if (is_lost && !is_harmless) {
        dr_wrap(err, "the statement may have been done");
        if (err != nullptr) {
            err->code = DR_UNKNOWN;
        }
        return DR_UNKNOWN;
    }
    return rc;
}

/* `enter` runs first, unless it is NULL. */
static enum dr_code run_statement(struct dr_sqldb *db, const char *enter, const char *sql,
                                  const struct dr_value *param, uint32_t param_count,
                                  uint64_t *affected, dr_sqldb_row_fn row, void *arg,
                                  struct dr_err *err)
{
    DR_TRY(ensure_ready(db, err));
    bool is_harmless = row != nullptr && is_reading(sql);
    /* A failed query must not end the pin. Savepoints around writes would each use up an id. */
    bool is_shielded = db->is_pinned && db->tx == TX_NONE && is_harmless;
    enum dr_code rc = is_shielded ? sqldb_run_plain(db, "SAVEPOINT drover_pin", err) : DR_OK;
    if (rc == DR_OK && enter != nullptr) {
        rc = sqldb_run_plain(db, enter, err);
    }
    if (rc == DR_OK) {
        rc = run_counted(db, sql, param, param_count, affected, row, arg, err);
    }
    if (rc == DR_OK && is_shielded) {
        rc = sqldb_run_plain(db, "RELEASE drover_pin", err);
    }
    return rc == DR_OK ? DR_OK : settle_failure(db, rc, is_harmless, is_shielded, err);
}

enum dr_code sqldb_send_prepared(struct dr_sqldb *db, const char *sql, dr_sqldb_row_fn row,
                                 void *arg, struct dr_err *err)
{
    struct sqldb_spare *session = &db->opened;
    const uint64_t hash = dr_fnv1a(DR_FNV_START, sql, strlen(sql));
    uint32_t n = 0;
    DR_TRY(ensure_ready(db, err));
    while (n < session->prepared_count && session->prepared[n] != hash) {
        n++;
    }
    if (n == SQLDB_PREPARED_MAX || db->info.is_pooled || db->is_wrapped) {
        return sqldb_send_query(db, sql, nullptr, 0, row, arg, err);
    }
    const bool is_new = n == session->prepared_count;
    DR_AUTO(free) char *prepare = dr_asprintf("PREPARE drover_read_%u AS %s", n, sql);
    DR_AUTO(free) char *execute = dr_asprintf("EXECUTE drover_read_%u", n);
    struct dr_sqldb_call call[] = {{.sql = prepare}, {.sql = execute, .row = row, .arg = arg}};
    const enum dr_code rc = db->driver->send(db->impl, is_new ? call : call + 1, 1 + is_new, err);
    sqldb_count_trips(db, 1);
    if (is_new) { /* after a failure, the name may or may not be taken */
        session->prepared[session->prepared_count++] = rc == DR_OK ? hash : 0;
    }
    return rc == DR_OK ? DR_OK : settle_failure(db, rc, true, false, err);
}

enum dr_code dr_sqldb_exec(struct dr_sqldb *db, const char *sql, const struct dr_value *param,
                           uint32_t param_count, uint64_t *affected_out, struct dr_err *err)
{
    uint64_t affected = 0;
    assert(sql != nullptr);
    enum dr_code rc =
        run_statement(db, nullptr, sql, param, param_count, &affected, nullptr, nullptr, err);
    if (affected_out != nullptr) {
        *affected_out = rc == DR_OK ? affected : 0;
    }
    return rc;
}

enum dr_code sqldb_send_query(struct dr_sqldb *db, const char *sql, const struct dr_value *param,
                              uint32_t param_count, dr_sqldb_row_fn row, void *arg,
                              struct dr_err *err)
{
    uint64_t affected = 0;
    assert(sql != nullptr);
    assert(row != nullptr);
    return run_statement(db, nullptr, sql, param, param_count, &affected, row, arg, err);
}

enum dr_code dr_sqldb_run_with(struct dr_sqldb *db, const struct dr_sqldb_setting *setting,
                               const char *sql, const struct dr_value *param, uint32_t param_count,
                               uint64_t *affected_out, dr_sqldb_row_fn row, void *arg,
                               struct dr_err *err)
{
    uint64_t affected = 0;
    enum dr_code rc =
        run_statement(db, setting->enter, sql, param, param_count, &affected, row, arg, err);
    leave_setting(db, setting, rc != DR_OK);
    if (affected_out != nullptr) {
        *affected_out = rc == DR_OK ? affected : 0;
    }
    return rc;
}

enum dr_code dr_sqldb_begin(struct dr_sqldb *db, struct dr_err *err)
{
    if (db->tx == TX_OPEN) {
        return dr_fail(err, DR_INTERNAL, "a transaction is open already");
    }
    db->tx = TX_NONE;
    DR_TRY(dr_sqldb_watch(db, false, err));
    DR_TRY(ensure_ready(db, err));
    enum dr_code rc = sqldb_limit_idling(db, err);
    if (rc == DR_OK) {
        rc = run_words(db, words_of(db)->begin, err);
    }
    if (rc != DR_OK) {
        sqldb_disconnect(db); /* its state is unknown */
        return rc;
    }
    db->tx = TX_OPEN;
    return DR_OK;
}

/* PostgreSQL runs deferred triggers at the commit. They must see the zone that other clients have.
 */
static enum dr_code enter_commit_zone(struct dr_sqldb *db, struct dr_err *err)
{
    if (db->tx != TX_OPEN || db->impl == nullptr || db->info.dialect != DR_SQL_POSTGRES ||
        db->info.zone[0] == '\0') {
        return DR_OK;
    }
    DR_AUTO(free) char *sql = dr_asprintf("SET LOCAL TimeZone = '%s'", db->info.zone);
    return sqldb_run_plain(db, sql, err);
}

static enum dr_code prepare_commit(struct dr_sqldb *db, struct dr_err *err)
{
    DR_TRY(db->tx == TX_OPEN ? dr_sqldb_watch(db, true, err) : DR_OK);
    DR_TRY(enter_commit_zone(db, err));
    return sqldb_pass_fence(db, err);
}

enum dr_code dr_sqldb_commit(struct dr_sqldb *db, struct dr_err *err)
{
    if (db->is_pinned) {
        dr_sqldb_rollback(db);
        return dr_fail(err, DR_INTERNAL, "commit on a pinned connection");
    }
    enum dr_code rc = prepare_commit(db, err);
    if (rc != DR_OK) {
        dr_sqldb_rollback(db);
        return rc;
    }
    enum tx_state before = db->tx;
    db->tx = TX_NONE;
    if (before == TX_NONE) {
        return dr_fail(err, DR_INTERNAL, "commit without a transaction");
    }
    if (before == TX_GONE) {
        return dr_fail(err, db->gone_code, "commit: the transaction has ended already (%s)",
                       dr_code_text(db->gone_code));
    }
    rc = db->impl != nullptr ? run_words(db, words_of(db)->commit, err) : DR_UNREACHABLE;
    if (rc == DR_OK) {
        sqldb_allow_idling(db);
        return DR_OK;
    }
    if (!dr_sqldb_is_alive(db)) {
        sqldb_disconnect(db);
        return dr_fail(err, DR_UNKNOWN,
                       "the connection was lost at commit, so the outcome is not known; check "
                       "before repeating it");
    }
    db->tx = TX_OPEN; /* on a server that keeps it after a failed commit */
    dr_sqldb_rollback(db);
    dr_wrap(err, "commit");
    return rc;
}

void dr_sqldb_rollback(struct dr_sqldb *db)
{
    enum tx_state before = db->tx;
    db->tx = TX_NONE;
    if (before == TX_OPEN && db->impl != nullptr) {
        undo_transaction(db);
    }
    sqldb_allow_idling(db);
}

enum dr_code dr_sqldb_pin(struct dr_sqldb *db, struct dr_err *err)
{
    if (!db->info.is_pooled || db->is_pinned) {
        return DR_OK;
    }
    DR_TRY(dr_sqldb_begin(db, err));
    db->tx = TX_NONE;
    db->is_pinned = true;
    /* It locks no row, and idles while the work pauses. */
    return sqldb_run_plain(db, "SET LOCAL idle_in_transaction_session_timeout = 0", err);
}

void dr_sqldb_unpin(struct dr_sqldb *db)
{
    if (db->is_pinned) {
        db->is_pinned = false;
        db->tx = TX_NONE;
        if (dr_sqldb_is_alive(db)) {
            undo_transaction(db);
        }
    }
}

enum dr_code dr_sqldb_keep_locks(struct dr_sqldb *db, bool is_on, struct dr_err *err)
{
    bool is_postgres = db->info.dialect == DR_SQL_POSTGRES;
    if (is_on) {
        enum dr_code rc = is_postgres ? dr_sqldb_begin(db, err) : ensure_ready(db, err);
        db->keeps_locks = rc == DR_OK;
        db->tx = TX_NONE;
        return rc;
    }
    dr_sqldb_rollback(db);
    db->tx = db->keeps_locks && is_postgres ? TX_OPEN : TX_NONE;
    db->keeps_locks = false;
    return DR_OK;
}

/* Updates a connection's state after a failed pipe. */
static void settle_pipe(struct dr_sqldb *db)
{
    if (dr_sqldb_is_alive(db)) {
        return;
    }
    sqldb_disconnect(db);
    if (db->tx == TX_OPEN) {
        (void)lose_transaction(db, DR_UNREACHABLE);
    }
}

enum dr_code dr_sqldb_pipe(struct dr_sqldb *source, struct dr_sqldb *const *target,
                           const char *const *into, uint32_t target_count,
                           const struct dr_sqldb_pipe *pipe, struct dr_sqldb_piped *out,
                           struct dr_err *err)
{
    void *impl[DR_SQLDB_PIPE_MAX];
    *out = (struct dr_sqldb_piped){};
    assert((target_count > 0) == (pipe->lines == nullptr) && target_count <= DR_SQLDB_PIPE_MAX);
    enum dr_code rc = ensure_ready(source, err);
    for (uint32_t i = 0; rc == DR_OK && i < target_count; i++) {
        assert(target[i]->driver == source->driver && target[i] != source);
        if (target[i]->tx == TX_NONE) {
            return dr_fail(err, DR_INTERNAL, "rows are piped into a transaction only");
        }
        rc = ensure_ready(target[i], err);
        impl[i] = target[i]->impl;
        target[i]->opened.needs_reset = true;
    }
    source->opened.needs_reset = true;
    DR_TRY(rc);
    const bool needs_transaction = source->info.is_pooled && source->tx == TX_NONE;
    DR_TRY(needs_transaction ? dr_sqldb_begin(source, err) : DR_OK);
    rc = source->driver->pipe(source->impl, impl, into, target_count, pipe, out, err);
    if (needs_transaction) {
        dr_sqldb_rollback(source);
    }
    if (rc != DR_OK || out->is_over) {
        settle_pipe(source);
        for (uint32_t i = 0; i < target_count; i++) {
            settle_pipe(target[i]);
        }
    }
    return rc;
}

enum dr_code dr_sqldb_feed(struct dr_sqldb *db, const char *sql, const struct dr_sqldb_input *input,
                           uint64_t *affected_out, struct dr_err *err)
{
    *affected_out = 0;
    if (db->tx == TX_NONE) {
        return dr_fail(err, DR_INTERNAL, "rows are fed into a transaction only");
    }
    DR_TRY(ensure_ready(db, err));
    sqldb_spare_note(&db->opened, sql, true);
    enum dr_code rc = db->driver->feed(db->impl, sql, input, affected_out, err);
    if (rc == DR_BUSY) {
        dr_sqldb_rollback(db);
        return lose_transaction(db, rc);
    }
    if (rc != DR_OK) {
        settle_pipe(db);
    }
    return rc;
}

enum dr_code dr_sqldb_send(struct dr_sqldb *db, struct dr_sqldb_call *call, size_t count,
                           struct dr_err *err)
{
    assert(db->impl != nullptr && db->driver->send != nullptr);
    db->opened.needs_reset = true;
    return db->driver->send(db->impl, call, count, err);
}

struct dr_sqldb_refusal dr_sqldb_refusal(const struct dr_sqldb *db)
{
    const struct dr_sqldb_refusal none = {.kind = DR_REFUSAL_NONE};
    return db->impl == nullptr || db->tx == TX_GONE ? none : *db->driver->refusal(db->impl);
}

void dr_sqldb_export_login(struct dr_sqldb *db, struct dr_str *out)
{
    if (db->impl != nullptr) {
        db->driver->export_login(db->impl, out);
    }
}

void dr_sqldb_limit_time(struct dr_sqldb *db, int64_t ms)
{
    db->driver->limit_time(db->impl, ms);
}

void dr_sqldb_set_triggers(struct dr_sqldb *db, bool is_on)
{
    if (db->impl != nullptr) {
        db->driver->set_triggers(db->impl, is_on);
    }
}
