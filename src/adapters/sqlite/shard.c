/* SPDX-License-Identifier: Apache-2.0 */
/* Creates, drops, holds and describes shards in an SQLite file. Ownership is decided by the
 * records, never by names. Logs and fences are in shard_capture.c, and copying is in shard_copy.c.
 */
#include <inttypes.h>
#include <string.h>

#include "adapters/sqlite/shard_private.h"
#include "base/clock.h"
#include "base/fault.h"

constexpr int RECORDS_MAX = 100000;

/* ---- looking ---- */

static bool has_named(struct sqlite_shard *s, const char *type, const char *name)
{
    dr_sql_bind_text(&s->sql, type);
    dr_sql_bind_text(&s->sql, name);
    return dr_sql_number(
               &s->sql,
               "SELECT count(*) FROM sqlite_master WHERE type GLOB ? AND name = ? COLLATE NOCASE") >
           0;
}

static struct sqlite_shard_record read_record(struct sqlite_shard *s, const char *role)
{
    dr_sql_bind_text(&s->sql, s->id->name);
    dr_sql_bind_text(&s->sql, role);
    const struct dr_sql_rows rows = dr_sql_query(
        &s->sql,
        "SELECT owner, operation, columns, extra FROM drover_shards WHERE name = ? AND role = ?");
    return (struct sqlite_shard_record){
        .is_there = rows.count > 0,
        .is_ours = rows.count > 0 && strcmp(dr_sql_cell(&rows, 0, 0), s->id->owner) == 0,
        .operation = dr_sql_cell(&rows, 0, 1),
        .columns = dr_sql_cell(&rows, 0, 2),
        .extra = dr_sql_cell(&rows, 0, 3)};
}

static bool has_triggers(struct sqlite_shard *s, const char *prefix)
{
    for (const char *event = "iud"; *event != '\0'; event++) {
        if (!has_named(s, "trigger",
                       dr_sql_format(&s->sql, "%s%c_%s", prefix, *event, s->id->name))) {
            return false;
        }
    }
    return true;
}

/* Closes the shard if its script has failed, here or before. */
static enum dr_code look(struct sqlite_shard *s)
{
    s->log = dr_sql_format(&s->sql, SQLITE_SHARD_LOG "%s", s->id->name);
    s->soft_dropped = dr_sql_format(&s->sql, SQLITE_SHARD_SOFT_DROPPED "%s", s->id->name);
    s->has_tables = has_named(s, "table", "drover_shards");
    s->has_table = has_named(s, "[tv]*[^r]", s->id->name);
    s->has_soft_dropped = has_named(s, "table", s->soft_dropped);
    s->has_log = has_named(s, "table", s->log);
    if (s->has_tables) {
        s->in_use = read_record(s, "shard");
        s->out_of_use = read_record(s, "held");
        s->logged = read_record(s, "log");
    }
    s->is_fenced = has_triggers(s, SQLITE_SHARD_FENCE);
    s->is_captured = has_triggers(s, SQLITE_SHARD_LOG) && s->has_log;
    return dr_sql_ok(&s->sql) ? DR_OK : sqlite_shard_end(s, s->sql.rc);
}

/* ---- one call ---- */

static enum dr_code start(struct sqlite_store *store, const struct dr_shard_id *id,
                          struct sqlite_shard *s, struct dr_err *err)
{
    struct sqlite_node *n = nullptr;
    *s = (struct sqlite_shard){};
    if (!store->is_plain) {
        (void)dr_fail(err, DR_UNSUPPORTED, "%s: a layout file; shards live in plain files only",
                      store->path);
        return DR_UNSUPPORTED;
    }
    DR_TRY(sqlite_node_find(store, "main", &n, err));
    *s = (struct sqlite_shard){.node = n, .sql = dr_sql_script(n->db, nullptr, err), .id = id};
    return DR_OK;
}

enum dr_code sqlite_shard_begin_read(void *impl, const struct dr_shard_id *id,
                                     struct sqlite_shard *s, struct dr_err *err)
{
    DR_TRY(start(impl, id, s, err));
    s->sql.rc = sqlite_begin_read(s->node, err);
    return look(s);
}

enum dr_code sqlite_shard_begin_write(void *impl, const struct dr_shard_id *id, bool with_records,
                                      struct sqlite_shard *s, struct dr_err *err)
{
    DR_TRY(start(impl, id, s, err));
    s->sql.rc = sqlite_begin_write(s->node, err);
    if (dr_sql_ok(&s->sql)) {
        s->node->writes++;
        s->sql.rc = dr_fault_pass("store.sqlite.shard.begun", err);
    }
    if (with_records) {
        dr_sql_exec(&s->sql,
                    "CREATE TABLE IF NOT EXISTS drover_shards(name TEXT NOT NULL COLLATE NOCASE, "
                    "role TEXT NOT NULL, \"table\" TEXT NOT NULL, owner TEXT NOT NULL, operation "
                    "TEXT NOT NULL, columns TEXT NOT NULL, extra TEXT NOT NULL, created_at INTEGER "
                    "NOT NULL, PRIMARY KEY(name, role)) WITHOUT ROWID");
        dr_sql_exec(&s->sql, "CREATE TABLE IF NOT EXISTS drover_pass(one INTEGER PRIMARY KEY)");
    }
    return look(s);
}

enum dr_code sqlite_shard_pass_fence(struct sqlite_shard *s)
{
    s->passes_fence = true;
    return dr_sql_exec(&s->sql, "INSERT OR IGNORE INTO drover_pass VALUES(1)");
}

static enum dr_code commit(struct sqlite_shard *s)
{
    DR_TRY(s->passes_fence ? dr_sql_exec(&s->sql, "DELETE FROM drover_pass") : s->sql.rc);
    DR_TRY(sqlite_commit(s->node, s->sql.err));
    if (dr_fault_pass("store.sqlite.shard.committed", s->sql.err) != DR_OK) {
        return dr_sql_fail(&s->sql, DR_UNKNOWN, "%s: the answer to the commit was lost",
                           s->node->path);
    }
    return DR_OK;
}

void sqlite_shard_close(struct sqlite_shard *s)
{
    if (s->node != nullptr) {
        dr_sqlite_rollback(&s->node->sql);
        dr_sql_script_fini(&s->sql);
        s->node = nullptr;
    }
}

enum dr_code sqlite_shard_end(struct sqlite_shard *s, enum dr_code rc)
{
    if (rc == DR_OK && s->node != nullptr) {
        rc = commit(s);
    }
    sqlite_shard_close(s);
    return rc;
}

static enum dr_code require_ours(struct sqlite_shard *s, const struct sqlite_shard_record *record)
{
    if (!record->is_ours) {
        dr_sql_fail(&s->sql, DR_REFUSED,
                    "%s: \"%s\" is not on record as this table's shard; it is left alone",
                    s->node->path, s->id->name);
    }
    return s->sql.rc;
}

enum dr_code sqlite_shard_find_table(struct sqlite_shard *s)
{
    if (!s->has_table && !s->has_soft_dropped) {
        return dr_sql_fail(&s->sql, DR_NOT_FOUND, "%s: there is no shard \"%s\"", s->node->path,
                           s->id->name);
    }
    s->name = s->has_table ? s->id->name : s->soft_dropped;
    return require_ours(s, s->has_table ? &s->in_use : &s->out_of_use);
}

/* ---- records ---- */

enum dr_code sqlite_shard_add_record(struct sqlite_shard *s, const char *role, const char *columns,
                                     const char *extra)
{
    const char *text[] = {s->id->name,      role,    s->id->table, s->id->owner,
                          s->id->operation, columns, extra};
    for (size_t i = 0; i < sizeof text / sizeof text[0]; i++) {
        dr_sql_bind_text(&s->sql, text[i]);
    }
    dr_sql_bind_int(&s->sql, dr_wall_now());
    return dr_sql_exec(&s->sql, "REPLACE INTO drover_shards VALUES(?, ?, ?, ?, ?, ?, ?, ?)");
}

/* `change` is a DELETE or an UPDATE without its condition. */
static enum dr_code change_record(struct sqlite_shard *s, const char *change, const char *role)
{
    if (!s->has_tables) {
        return s->sql.rc;
    }
    dr_sql_bind_text(&s->sql, s->id->name);
    dr_sql_bind_text(&s->sql, role);
    return dr_sql_exec(&s->sql, "%s WHERE name = ? AND role = ?", change);
}

/* ---- making ---- */

/* Runs one statement of a user, which must not bring others. A mistake in it is reported as a
 * mistake of reading it. */
static enum dr_code run_definition(struct sqlite_shard *s, const char *text)
{
    sqlite3_stmt *st = nullptr;
    DR_TRY(text == nullptr ? dr_fail_nomem(s->sql.err) : s->sql.rc);
    const int got = sqlite3_prepare_v2(s->node->sql.db, text, -1, &st, nullptr);
    if (got != SQLITE_OK) {
        return dr_sqlite_fail(&s->node->sql, got, "reading the statement", s->sql.err);
    }
    const bool is_empty = st == nullptr;
    (void)sqlite3_finalize(st);
    return is_empty ? DR_OK : dr_sql_exec(&s->sql, "%s", text);
}

enum dr_code sqlite_shard_connect(void *impl, struct dr_sqldb **out, struct dr_err *err)
{
    struct sqlite_node *n = nullptr;
    DR_TRY(sqlite_node_find(impl, "main", &n, err));
    *out = n->db;
    return DR_OK;
}

/* Refuses a table that could not be moved safely, while it is still empty. */
static enum dr_code check_made(struct dr_sql_script *x, const char *name)
{
    const int64_t keys =
        dr_sql_number(x, "SELECT count(*) FROM pragma_table_xinfo('%s') WHERE pk > 0", name);
    const int64_t references =
        dr_sql_number(x, "SELECT count(*) FROM pragma_foreign_key_list('%s')", name);
    if (keys == 0) {
        dr_sql_fail(x, DR_REFUSED,
                    "the columns have no PRIMARY KEY: rows without one cannot be moved; add it");
    } else if (keys > DR_KEY_PARTS_MAX) {
        dr_sql_fail(x, DR_REFUSED, "the primary key has %" PRId64 " columns; %d are possible", keys,
                    DR_KEY_PARTS_MAX);
    } else if (references > 0) {
        dr_sql_fail(x, DR_REFUSED,
                    "the columns have foreign keys: what they refer to may be on another "
                    "node; leave them out");
    }
    return x->rc;
}

static enum dr_code make(struct sqlite_shard *s, const char *columns, const char *extra,
                         const json_t *definition)
{
    struct dr_sql_script *x = &s->sql;
    bool is_foreign = s->in_use.is_there ? !s->in_use.is_ours : s->has_table;
    if (is_foreign) {
        return dr_sql_fail(x, DR_EXISTS,
                           "%s: \"%s\" exists and is not on record as this table's shard",
                           s->node->path, s->id->name);
    }
    if (s->has_table) {
        bool is_same =
            strcmp(s->in_use.columns, columns) == 0 && strcmp(s->in_use.extra, extra) == 0;
        return is_same ? DR_OK
                       : dr_sql_fail(x, DR_CONFLICT, "%s: \"%s\" exists with other columns",
                                     s->node->path, s->id->name);
    }
    sqlite_shard_add_record(s, "shard", columns, extra);
    if (definition == nullptr) {
        DR_TRY(run_definition(
            s, dr_sql_format(x, "CREATE TABLE \"%s\" (%s\n) %s", s->id->name, columns, extra)));
    }
    for (size_t i = 0; i < json_array_size(definition); i++) {
        DR_TRY(run_definition(s, json_string_value(json_array_get(definition, i))));
    }
    return check_made(x, s->id->name);
}

enum dr_code sqlite_shard_ensure(void *impl, const struct dr_shard_id *id, const char *columns,
                                 const char *extra, const json_t *definition, struct dr_err *err)
{
    struct sqlite_shard s;
    DR_TRY(sqlite_shard_begin_write(impl, id, true, &s, err));
    return sqlite_shard_end(&s, make(&s, columns, extra, definition));
}

/* ---- dropping ---- */

enum dr_code sqlite_shard_drop_triggers(struct sqlite_shard *s, const char *prefix,
                                        const char *events)
{
    for (const char *event = events; *event != '\0'; event++) {
        dr_sql_exec(&s->sql, "DROP TRIGGER IF EXISTS \"%s%c_%s\"", prefix, *event, s->id->name);
    }
    return s->sql.rc;
}

enum dr_code sqlite_shard_drop_capture(struct sqlite_shard *s)
{
    DR_TRY(s->logged.is_there ? require_ours(s, &s->logged) : DR_OK);
    sqlite_shard_drop_triggers(s, SQLITE_SHARD_LOG, "iudrq");
    if (s->logged.is_there) {
        dr_sql_exec(&s->sql, "DROP TABLE IF EXISTS \"%s\"", s->log);
        change_record(s, "DELETE FROM drover_shards", "log");
    }
    return s->sql.rc;
}

static enum dr_code drop_form(struct sqlite_shard *s, bool is_soft_dropped)
{
    const struct sqlite_shard_record *record = is_soft_dropped ? &s->out_of_use : &s->in_use;
    bool is_there = is_soft_dropped ? s->has_soft_dropped : s->has_table;
    bool is_other_there = is_soft_dropped ? s->has_table : s->has_soft_dropped;
    if (!is_there && !record->is_there) {
        return DR_OK;
    }
    DR_TRY(require_ours(s, record));
    if (is_there) {
        dr_sql_exec(&s->sql, "DROP TABLE \"%s\"", is_soft_dropped ? s->soft_dropped : s->id->name);
    }
    /* The log is of whichever form is left. */
    if (!is_other_there) {
        sqlite_shard_drop_capture(s);
    }
    return change_record(s, "DELETE FROM drover_shards", is_soft_dropped ? "held" : "shard");
}

enum dr_code sqlite_shard_drop(void *impl, const struct dr_shard_id *id, bool is_soft_dropped,
                               struct dr_err *err)
{
    struct sqlite_shard s;
    DR_TRY(sqlite_shard_begin_write(impl, id, false, &s, err));
    return sqlite_shard_end(&s, drop_form(&s, is_soft_dropped));
}

/* ---- holding ---- */

/* ALTER TABLE takes the triggers along: a fenced shard is still fenced when it comes back. */
static enum dr_code change_form(struct sqlite_shard *s, bool is_on)
{
    struct dr_sql_script *x = &s->sql;
    const struct sqlite_shard_record *from = is_on ? &s->in_use : &s->out_of_use;
    const struct sqlite_shard_record *to = is_on ? &s->out_of_use : &s->in_use;
    bool is_there = is_on ? s->has_table : s->has_soft_dropped;
    bool is_done = is_on ? s->has_soft_dropped : s->has_table;
    const char *from_name = is_on ? s->id->name : s->soft_dropped;
    const char *to_name = is_on ? s->soft_dropped : s->id->name;
    if (!is_there) {
        return is_done ? require_ours(s, to)
                       : dr_sql_fail(x, DR_NOT_FOUND, "%s: there is no table \"%s\"", s->node->path,
                                     from_name);
    }
    DR_TRY(require_ours(s, from));
    if (is_done || to->is_there) {
        return dr_sql_fail(x, DR_CONFLICT, "%s: \"%s\" exists already; drop one of the two",
                           s->node->path, to_name);
    }
    dr_sql_exec(x, "ALTER TABLE \"%s\" RENAME TO \"%s\"", from_name, to_name);
    return is_on ? change_record(s, "UPDATE drover_shards SET role = 'held'", "shard")
                 : change_record(s, "UPDATE drover_shards SET role = 'shard'", "held");
}

enum dr_code sqlite_shard_soft_drop(void *impl, const struct dr_shard_id *id, bool is_on,
                                    struct dr_err *err)
{
    struct sqlite_shard s;
    DR_TRY(sqlite_shard_begin_write(impl, id, false, &s, err));
    return sqlite_shard_end(&s, change_form(&s, is_on));
}

/* ---- describing ---- */

enum dr_code sqlite_shard_facts(void *impl, const struct dr_shard_id *id,
                                struct dr_shard_facts *out, struct dr_err *err)
{
    struct sqlite_shard s;
    DR_TRY(sqlite_shard_begin_read(impl, id, &s, err));
    *out = (struct dr_shard_facts){
        .exists = s.has_table,
        .is_owned = s.in_use.is_there ? s.in_use.is_ours : !s.has_table && s.out_of_use.is_ours,
        .is_captured = s.is_captured,
        .is_fenced = s.is_fenced,
        .is_soft_dropped = s.has_soft_dropped,
    };
    if (s.has_table || s.has_soft_dropped) {
        out->rows = dr_sql_count(&s.sql, "SELECT count(*) FROM \"%s\"",
                                 s.has_table ? id->name : s.soft_dropped);
    }
    if (s.is_captured) {
        out->log_rows = dr_sql_count(&s.sql, "SELECT count(*) FROM \"%s\"", s.log);
    }
    const enum dr_code rc = s.sql.rc;
    sqlite_shard_close(&s);
    return rc;
}

static enum dr_code list_records(struct sqlite_node *n, struct dr_arena *a,
                                 struct dr_shard_record **out, uint32_t *count_out,
                                 struct dr_err *err)
{
    DR_AUTO(script) struct dr_sql_script x = dr_sql_script(n->db, a, err);
    if (dr_sql_number(&x, "SELECT count(*) FROM pragma_table_info('drover_shards')") == 0) {
        return x.rc;
    }
    const struct dr_sql_rows rows = dr_sql_query(
        &x,
        "SELECT name, role, \"table\", owner, operation, created_at, EXISTS("
        "SELECT 1 FROM sqlite_master m WHERE m.type = 'table' AND m.name = CASE "
        "role WHEN 'log' THEN '" SQLITE_SHARD_LOG "' WHEN 'held' THEN '" SQLITE_SHARD_SOFT_DROPPED
        "' ELSE '' END || s.name COLLATE NOCASE) FROM drover_shards s ORDER BY "
        "name, role LIMIT %d",
        RECORDS_MAX);
    DR_TRY(x.rc);
    *out = dr_arena_array(a, rows.count + 1, sizeof **out);
    *count_out = (uint32_t)rows.count;
    for (size_t i = 0; i < rows.count; i++) {
        (*out)[i] = (struct dr_shard_record){.name = dr_sql_cell(&rows, i, 0),
                                             .role = dr_sql_cell(&rows, i, 1),
                                             .table = dr_sql_cell(&rows, i, 2),
                                             .owner = dr_sql_cell(&rows, i, 3),
                                             .operation = dr_sql_cell(&rows, i, 4),
                                             .created_at = rows.at[i][5].number,
                                             .exists = rows.at[i][6].number != 0};
    }
    return DR_OK;
}

enum dr_code sqlite_shard_records(void *impl, struct dr_arena *a, struct dr_shard_record **out,
                                  uint32_t *count_out, struct dr_err *err)
{
    struct sqlite_store *s = impl;
    struct sqlite_node *n = nullptr;
    if (!s->is_plain) {
        return DR_OK; /* a layout file holds no shards of ours */
    }
    DR_TRY(sqlite_node_find(s, "main", &n, err));
    DR_TRY(sqlite_begin_read(n, err));
    enum dr_code rc = list_records(n, a, out, count_out, err);
    sqlite_end_read(n);
    return rc;
}
