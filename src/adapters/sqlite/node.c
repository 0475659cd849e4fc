/* SPDX-License-Identifier: Apache-2.0 */
/* Manages the connections: one per node, opened when first needed, with its cached statements, its
 * transactions and the mark that tells whether a file has changed. One thread at a time. */
#include <assert.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "adapters/sqlite/moment.h"
#include "adapters/sqlite/sqlite_private.h"
#include "base/hash.h"
#include "base/words.h"
#include "sql/db/sqldb_guards.h"

static enum dr_code set_up(struct sqlite_node *n, struct dr_err *err)
{
    int64_t is_utf8 = 0;
    (void)sqlite3_db_config(n->sql.db, SQLITE_DBCONFIG_DQS_DML, 1, nullptr); /* see quotes.c */
    DR_TRY(dr_sqlite_exec(&n->sql, "PRAGMA foreign_keys=OFF; PRAGMA synchronous=FULL;", err));
    DR_TRY(sqlite_add_zone_functions(&n->sql, err));
    DR_TRY(
        dr_sqlite_int(&n->sql, "SELECT encoding = 'UTF-8' FROM pragma_encoding", 0, &is_utf8, err));
    if (is_utf8 == 0) {
        /* Its texts sort by UTF-16 code units and lose invalid ones when they are read. */
        return dr_fail(err, DR_UNSUPPORTED, "%s: a UTF-16 database; only UTF-8 ones are supported",
                       n->path);
    }
    /* Starts at a random number, so that the marks of two connections differ. */
    sqlite3_randomness((int)sizeof n->token, &n->token);
    n->mark_version = -1;
    sqlite_node_wrap(n);
    return dr_sqldb_guard(n->db, n->guards, err);
}

/* A reader that cannot create the WAL file cannot open the database in the usual way. While there
 * is no such file and no journal, nobody is writing, and the main file is complete. */
static bool is_at_rest(const char *path)
{
    char real[PATH_MAX];
    DR_AUTO(str) struct dr_str wal = {};
    DR_AUTO(str) struct dr_str journal = {};
    if (realpath(path, real) == nullptr) {
        return false;
    }
    dr_str_addf(&wal, "%s-wal", real);
    dr_str_addf(&journal, "%s-journal", real);
    return access(wal.data, F_OK) != 0 && access(journal.data, F_OK) != 0;
}

/* Writable when the file allows it: a plan can be made for a file that may only be read. */
enum dr_code sqlite_node_open(struct sqlite_node *n, struct dr_err *err)
{
    if (access(n->path, F_OK) != 0) { /* also keeps ":memory:" and "" from making a new database */
        return dr_fail(err, DR_UNREACHABLE, "%s: there is no such file; check the path", n->path);
    }
    enum dr_code rc = dr_sqlite_open(&n->sql, n->path, 0, SQLITE_BUSY_MS, err);
    if (rc == DR_READONLY) {
        rc = dr_sqlite_open(&n->sql, n->path, DR_SQLITE_READONLY, SQLITE_BUSY_MS, err);
    }
    if (rc == DR_READONLY && is_at_rest(n->path)) {
        rc = dr_sqlite_open(&n->sql, n->path, DR_SQLITE_READONLY | DR_SQLITE_IMMUTABLE,
                            SQLITE_BUSY_MS, err);
    }
    DR_TRY(rc);
    rc = set_up(n, err);
    if (rc != DR_OK) {
        dr_sqlite_close(&n->sql);
    }
    return rc;
}

struct sqlite_node *sqlite_node_create(const char *name, const char *path)
{
    struct sqlite_node *n = dr_calloc(1, sizeof *n);
    n->name = dr_strdup(name);
    n->path = dr_strdup(path);
    return n;
}

static void disconnect(struct sqlite_node *n)
{
    sqlite_twins_forget(n);
    dr_sql_loader_destroy(n->loader);
    dr_sqldb_close(n->db);
    n->loader = nullptr;
    n->db = nullptr;
    for (int i = 0; i < SQLITE_STATEMENTS_MAX; i++) {
        (void)sqlite3_finalize(n->statement[i].st);
        dr_free(n->statement[i].text);
        n->statement[i] = (struct sqlite_cached){};
    }
    for (int i = 0; i < SQLITE_TABLES_MAX; i++) {
        sqlite_table_destroy(n->table[i]);
        n->table[i] = nullptr;
    }
    dr_sqlite_close(&n->sql);
}

void sqlite_node_destroy(struct sqlite_node *n)
{
    if (n != nullptr) {
        disconnect(n);
        dr_set_fini(&n->old_twins.hashes);
        dr_free(n->old_twins.copies);
        dr_key_list_fini(&n->keys);
        dr_free(n->name);
        dr_free(n->path);
        dr_free(n);
    }
}

enum dr_code sqlite_node_connect(struct sqlite_node *n, struct dr_err *err)
{
    assert(n != nullptr);
    const enum dr_code rc = n->sql.db != nullptr ? DR_OK : sqlite_node_open(n, err);
    if (rc != DR_OK) {
        dr_wrap(err, "node %s", n->name);
    }
    return rc;
}

enum dr_code sqlite_node_follow_path(struct sqlite_node *n, struct dr_err *err)
{
    int has_moved = 0;
    (void)sqlite3_file_control(n->sql.db, "main", SQLITE_FCNTL_HAS_MOVED, &has_moved);
    if (has_moved) {
        disconnect(n);
    }
    return sqlite_node_connect(n, err);
}

/* ---- finding nodes ---- */

static const char *join_path(struct dr_sql_script *x, const char *layout_path, const char *path)
{
    const char *slash = strrchr(layout_path, '/');
    if (path[0] == '/' || slash == nullptr) {
        return path;
    }
    return dr_sql_format(x, "%.*s/%s", (int)(slash - layout_path), layout_path, path);
}

static struct sqlite_node *find_known(struct sqlite_store *s, const char *name)
{
    for (uint32_t i = 0; i < s->node_count; i++) {
        if (strcmp(s->node[i]->name, name) == 0) {
            return s->node[i];
        }
    }
    return nullptr;
}

enum dr_code sqlite_node_find(struct sqlite_store *s, const char *name, struct sqlite_node **out,
                              struct dr_err *err)
{
    struct sqlite_node *n = find_known(s, name);
    *out = nullptr;
    if (s->is_plain) {
        if (n == nullptr) {
            return dr_fail(err, DR_NOT_FOUND, "%s: no node \"%s\"; a plain file has only \"main\"",
                           s->path, name);
        }
        *out = n;
        return sqlite_node_connect(n, err);
    }
    DR_AUTO(script) struct dr_sql_script x = dr_sql_script(s->layout->db, nullptr, err);
    dr_sql_bind_text(&x, name);
    const struct dr_sql_rows rows =
        dr_sql_query(&x, "SELECT path FROM drover_shards WHERE name = ?");
    if (rows.count == 0) {
        return dr_sql_fail(&x, DR_NOT_FOUND, "%s: the layout has no node \"%s\"", s->path, name);
    }
    const char *path = join_path(&x, s->path, dr_sql_cell(&rows, 0, 0));
    if (n == nullptr) {
        n = sqlite_node_create(name, path);
        n->guards = s->guards;
        s->node =
            dr_realloc(s->node, dr_array_bytes(s->node_count + 1, sizeof(struct sqlite_node *)));
        s->node[s->node_count++] = n;
    } else if (strcmp(n->path, path) != 0) {
        disconnect(n); /* the shard has moved to another file */
        dr_free(n->path);
        n->path = dr_strdup(path);
    }
    DR_TRY(sqlite_node_connect(n, err));
    *out = n;
    return DR_OK;
}

enum dr_code sqlite_table_name(const struct sqlite_store *s, const char *collection,
                               const char **out, struct dr_err *err)
{
    *out = collection;
    if (!s->is_plain) {
        return DR_OK;
    }
    if (!dr_starts_with(collection, "main.") || collection[5] == '\0') {
        return dr_fail(err, DR_NOT_FOUND,
                       "%s: no collection \"%s\"; a plain file has only the database \"main\"",
                       s->path, collection);
    }
    *out = collection + 5;
    return DR_OK;
}

/* ---- statements ---- */

enum dr_code sqlite_prepare(struct sqlite_node *n, const char *text, sqlite3_stmt **out,
                            struct dr_err *err)
{
    struct sqlite_cached *oldest = &n->statement[0];
    *out = nullptr;
    for (int i = 0; i < SQLITE_STATEMENTS_MAX; i++) {
        struct sqlite_cached *s = &n->statement[i];
        if (s->text != nullptr && strcmp(s->text, text) == 0) {
            s->used_at = ++n->clock;
            *out = s->st;
            return DR_OK;
        }
        oldest = s->used_at < oldest->used_at ? s : oldest;
    }
    sqlite3_stmt *st = nullptr;
    DR_TRY(sqlite_prepare_once(n, text, &st, err));
    (void)sqlite3_finalize(oldest->st);
    dr_free(oldest->text);
    *oldest = (struct sqlite_cached){.text = dr_strdup(text), .st = st, .used_at = ++n->clock};
    *out = st;
    return DR_OK;
}

void sqlite_done(sqlite3_stmt *st)
{
    if (st != nullptr) {
        (void)sqlite3_reset(st);
        (void)sqlite3_clear_bindings(st);
    }
}

/* ---- transactions ---- */

static enum dr_code run(struct sqlite_node *n, const char *text, struct dr_err *err)
{
    sqlite3_stmt *st = nullptr;
    DR_TRY(sqlite_prepare(n, text, &st, err));
    return dr_sqlite_run(&n->sql, st, err);
}

enum dr_code sqlite_begin_read(struct sqlite_node *n, struct dr_err *err)
{
    return run(n, "BEGIN", err);
}

void sqlite_end_read(struct sqlite_node *n)
{
    dr_sqlite_rollback(&n->sql);
}

enum dr_code sqlite_begin_write(struct sqlite_node *n, struct dr_err *err)
{
    enum dr_code rc = run(n, "BEGIN IMMEDIATE", err);
    if (rc != DR_OK) {
        dr_wrap(err, "node %s", n->name);
    }
    return rc;
}

enum dr_code sqlite_commit(struct sqlite_node *n, struct dr_err *err)
{
    enum dr_code rc = run(n, "COMMIT", err);
    if (rc == DR_OK) {
        return DR_OK;
    }
    int primary = sqlite3_extended_errcode(n->sql.db) & 0xff;
    dr_sqlite_rollback(&n->sql);
    bool is_early = rc == DR_NOMEM && primary != SQLITE_NOMEM && primary != SQLITE_IOERR;
    if (is_early || primary == SQLITE_BUSY || primary == SQLITE_FULL ||
        primary == SQLITE_READONLY) {
        return rc; /* nothing was written */
    }
    return dr_fail(err, DR_UNKNOWN,
                   "node %s: %s: the commit failed and its outcome is not known (SQLite: %s)",
                   n->name, n->path, sqlite3_errstr(primary));
}

enum dr_code sqlite_read_pragma(struct sqlite_node *n, const char *text, int64_t *out,
                                struct dr_err *err)
{
    DR_AUTO(statement) struct sqlite_statement s = {};
    bool has_row = false;
    DR_TRY(sqlite_prepare(n, text, &s.st, err));
    DR_TRY(dr_sqlite_step(&n->sql, s.st, &has_row, err));
    *out = has_row ? sqlite3_column_int64(s.st, 0) : 0;
    return DR_OK;
}

/* A mark read from one table must never vouch for rows of another. */
static uint64_t hash_name(const char *name)
{
    return dr_fnv1a(DR_FNV_START, name, strlen(name));
}

enum dr_code sqlite_node_version(struct sqlite_node *n, const char *table, uint64_t *out,
                                 struct dr_err *err)
{
    int64_t version = 0;
    DR_TRY(sqlite_read_pragma(n, "PRAGMA data_version", &version, err));
    /* data_version counts the commits of others only, `writes` our own. */
    if (version != n->mark_version || n->writes != n->mark_writes) {
        n->mark_version = version;
        n->mark_writes = n->writes;
        n->token++;
    }
    *out = n->token ^ hash_name(table);
    return DR_OK;
}

/* ---- epoch ---- */

/* Always 1: schema_version would change with every index made for a walk. */
static enum dr_code read_plain_epoch(struct sqlite_store *s, const char *collection, uint64_t *out,
                                     struct dr_err *err)
{
    struct sqlite_node *n = nullptr;
    const struct sqlite_open_table *t = nullptr;
    const char *name = nullptr;
    *out = 0;
    DR_TRY(sqlite_node_find(s, "main", &n, err));
    DR_TRY(sqlite_table_name(s, collection, &name, err));
    DR_TRY(sqlite_table_get(n, name, &t, err));
    *out = 1;
    return DR_OK;
}

enum dr_code sqlite_epoch(void *impl, const char *collection, uint64_t *out, struct dr_err *err)
{
    struct sqlite_store *s = impl;
    const char *dot = strchr(collection, '.');
    if (s->is_plain) {
        return read_plain_epoch(s, collection, out, err);
    }
    if (dot == nullptr) {
        return dr_fail(err, DR_INPUT, "\"%s\" is no \"database.name\"", collection);
    }
    DR_AUTO(script) struct dr_sql_script x = dr_sql_script(s->layout->db, nullptr, err);
    dr_sql_bind_text(&x, dr_sql_format(&x, "%.*s", (int)(dot - collection), collection));
    dr_sql_bind_text(&x, dot + 1);
    const uint64_t epoch =
        dr_sql_count(&x, "SELECT epoch FROM drover_collections WHERE database = ? AND name = ?");
    if (x.count == 0) {
        return dr_sql_fail(&x, DR_NOT_FOUND, "%s: the layout has no collection \"%s\" any more",
                           s->path, collection);
    }
    *out = epoch;
    return DR_OK;
}
