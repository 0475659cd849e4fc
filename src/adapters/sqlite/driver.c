/* SPDX-License-Identifier: Apache-2.0 */
/* Implements the driver of sql/db/sqldb.h on a node. One thread at a time. */
#include <string.h>

#include "adapters/sqlite/sqlite_private.h"
#include "sql/text/sqlscan.h"

constexpr size_t CACHED_SQL_BYTES_MAX = 8192;
constexpr int STEPS_BETWEEN_CLOCKS = 1000;

static enum dr_code open_node(const char *path, void **impl, struct dr_sqldb_info *info,
                              struct dr_err *err)
{
    struct sqlite_node *n = sqlite_node_create("main", path);
    enum dr_code rc = sqlite_node_connect(n, err);
    if (rc != DR_OK) {
        sqlite_node_destroy(n);
        return rc;
    }
    *info = *dr_sqldb_info(n->db);
    *impl = n;
    return DR_OK;
}

static void close_node(void *impl)
{
    sqlite_node_destroy(impl);
}

static enum dr_refusal_kind refusal_of(int code)
{
    switch (code) {
    case SQLITE_CONSTRAINT_PRIMARYKEY:
    case SQLITE_CONSTRAINT_UNIQUE:
    case SQLITE_CONSTRAINT_ROWID:
        return DR_REFUSAL_UNIQUE;
    case SQLITE_CONSTRAINT_FOREIGNKEY:
        return DR_REFUSAL_PARENT;
    case SQLITE_CONSTRAINT_CHECK:
        return DR_REFUSAL_CHECK;
    case SQLITE_CONSTRAINT_NOTNULL:
        return DR_REFUSAL_NULL;
    case SQLITE_CONSTRAINT_TRIGGER:
        return DR_REFUSAL_TRIGGER;
    case SQLITE_TOOBIG:
        return DR_REFUSAL_SIZE;
    case SQLITE_MISMATCH:
    case SQLITE_ERROR: /* of a function, such as json() in a check or an index */
        return DR_REFUSAL_VALUE;
    default: /* numbers, not an enum */
        return (code & 0xff) == SQLITE_CONSTRAINT ? DR_REFUSAL_VALUE : DR_REFUSAL_NONE;
    }
}

/* Notes why a step failed. A taken key is DR_EXISTS, as on the servers. */
static enum dr_code note_refusal(struct sqlite_node *n, enum dr_code rc, struct dr_err *err)
{
    static const char before[] = "constraint failed: ";
    const char *name = strstr(sqlite3_errmsg(n->sql.db), before);
    n->refusal.kind = refusal_of(sqlite3_extended_errcode(n->sql.db));
    dr_copy_text(n->refusal.name, sizeof n->refusal.name,
                 name == nullptr ? "" : name + strlen(before));
    if (n->refusal.kind != DR_REFUSAL_UNIQUE) {
        return rc;
    }
    if (err != nullptr) {
        err->code = DR_EXISTS;
    }
    return DR_EXISTS;
}

static enum dr_code read_rows(struct sqlite_node *n, sqlite3_stmt *st, dr_sqldb_row_fn row,
                              void *arg, struct dr_err *err)
{
    DR_AUTO(free) struct dr_value *value = nullptr;
    while (true) {
        bool has_row = false;
        const enum dr_code rc = dr_sqlite_step(&n->sql, st, &has_row, err);
        if (!has_row) {
            return rc == DR_OK ? DR_OK : note_refusal(n, rc, err);
        }
        if (row != nullptr) {
            const uint32_t count = (uint32_t)sqlite3_column_count(st);
            value = value != nullptr ? value : dr_calloc(count, sizeof *value);
            DR_TRY(sqlite_read_columns(n, st, 0, count, value, err));
            DR_TRY(row(arg, value, count, err));
        }
    }
}

static enum dr_code run_prepared(struct sqlite_node *n, sqlite3_stmt *st,
                                 const struct dr_value *param, uint32_t param_count,
                                 dr_sqldb_row_fn row, void *arg, struct dr_err *err)
{
    if ((uint32_t)sqlite3_bind_parameter_count(st) > param_count) { /* SQLite would take NULL */
        return dr_fail(err, DR_INPUT, "the statement has a parameter; write its value instead");
    }
    DR_TRY(sqlite_bind(n, st, param, param_count, err));
    n->writes += !sqlite3_stmt_readonly(st);
    return read_rows(n, st, row, arg, err);
}

static enum dr_code run_statement(struct sqlite_node *n, const char *sql,
                                  const struct dr_value *param, uint32_t param_count,
                                  dr_sqldb_row_fn row, void *arg, struct dr_err *err)
{
    sqlite3_stmt *st = nullptr;
    bool is_cached = param_count > 0 && strlen(sql) <= CACHED_SQL_BYTES_MAX;
    DR_TRY(is_cached ? sqlite_prepare(n, sql, &st, err) : sqlite_prepare_once(n, sql, &st, err));
    const enum dr_code rc = run_prepared(n, st, param, param_count, row, arg, err);
    if (is_cached) {
        sqlite_done(st);
    } else {
        (void)sqlite3_finalize(st);
    }
    return rc;
}

static enum dr_code run_on_node(void *impl, const char *sql, const struct dr_value *param,
                                uint32_t param_count, uint64_t *affected, dr_sqldb_row_fn row,
                                void *arg, struct dr_err *err)
{
    struct sqlite_node *n = impl;
    *affected = 0;
    DR_TRY(sqlite_node_connect(n, err));
    if (sqlite_is_empty(sql)) { /* a user may give a comment as the undo of a change */
        return DR_OK;
    }
    if (strcmp(sql, "START TRANSACTION") == 0) {
        return sqlite_begin_write(n, err);
    }
    if (strcmp(sql, "COMMIT") == 0) {
        return sqlite_commit(n, err);
    }
    if (strcmp(sql, "ROLLBACK") == 0) {
        dr_sqlite_rollback(&n->sql);
        return DR_OK;
    }
    enum dr_code rc = run_statement(n, sql, param, param_count, row, arg, err);
    *affected = rc == DR_OK ? (uint64_t)sqlite3_changes(n->sql.db) : 0;
    return rc;
}

static bool is_node_alive(void *impl)
{
    return true;
}

static struct dr_sqldb_refusal *last_refusal(void *impl)
{
    return &((struct sqlite_node *)impl)->refusal;
}

static void set_triggers(void *impl, bool is_on)
{
    const struct sqlite_node *n = impl;
    (void)sqlite3_db_config(n->sql.db, SQLITE_DBCONFIG_ENABLE_TRIGGER, (int)is_on, nullptr);
}

static int is_overdue(void *impl)
{
    return dr_mono_now() > ((const struct sqlite_node *)impl)->deadline;
}

static void limit_time(void *impl, int64_t ms)
{
    struct sqlite_node *n = impl;
    if (n == nullptr) {
        return;
    }
    n->deadline = dr_mono_now() + ms;
    sqlite3_progress_handler(n->sql.db, ms > 0 ? STEPS_BETWEEN_CLOCKS : 0, is_overdue, n);
}

const struct dr_sqldb_driver *dr_sqldb_sqlite(void)
{
    static const struct dr_sqldb_driver driver = {
        .open = open_node,
        .close = close_node,
        .run = run_on_node,
        .is_alive = is_node_alive,
        .refusal = last_refusal,
        .set_triggers = set_triggers,
        .limit_time = limit_time,
    };
    return &driver;
}

void sqlite_node_wrap(struct sqlite_node *n)
{
    const struct dr_sqldb_info info = {.dialect = DR_SQL_SQLITE,
                                       .version = (uint32_t)sqlite3_libversion_number(),
                                       .database = "main",
                                       .schema = "main",
                                       .is_read_only = sqlite3_db_readonly(n->sql.db, "main") == 1};
    dr_sqldb_wrap(dr_sqldb_sqlite(), n, &info, &n->db);
}
