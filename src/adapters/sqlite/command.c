/* SPDX-License-Identifier: Apache-2.0 */
/* Commands in SQLite's dialect. Each looks at the schema first, so a repeated one finds its work
 * done. All commands of a step are one transaction. */
#include <string.h>
#include <strings.h>

#include "adapters/sqlite/sqlite_private.h"
#include "base/fault.h"

/* Fails with DR_CONFLICT if the name is that of another type of object, or belongs to another table
 * than `on`. */
static bool exists(struct dr_sql_script *x, const char *type, const char *name, const char *on)
{
    dr_sql_bind_text(x, name);
    const struct dr_sql_rows rows =
        dr_sql_query(x, "SELECT type, tbl_name FROM sqlite_master "
                        "WHERE name = ? COLLATE NOCASE AND type <> 'trigger'");
    const char *its_type = dr_sql_cell(&rows, 0, 0);
    const char *its_table = dr_sql_cell(&rows, 0, 1);
    if (rows.count > 0 && strcmp(its_type, type) != 0) {
        dr_sql_fail(x, DR_CONFLICT, "\"%s\" is a %s, not a %s", name, its_type, type);
    } else if (rows.count > 0 && on != nullptr && sqlite3_stricmp(its_table, on) != 0) {
        dr_sql_fail(x, DR_CONFLICT, "an index \"%s\" exists already, on table \"%s\"", name,
                    its_table);
    }
    return rows.count > 0;
}

static enum dr_code rename_table(struct dr_sql_script *x, const struct dr_store_command *c,
                                 bool has_old)
{
    const bool has_new = exists(x, "table", c->to, nullptr);
    DR_TRY(x->rc);
    if (!has_old && has_new) {
        return DR_OK;
    }
    if (!has_old) {
        return dr_sql_fail(x, DR_NOT_FOUND, "there is no table \"%s\"", c->table);
    }
    if (has_new) {
        return dr_sql_fail(
            x, DR_CONFLICT,
            "\"%s\" cannot be renamed, a table \"%s\" exists; rename or drop that one first",
            c->table, c->to);
    }
    return dr_sql_exec(x, "ALTER TABLE %s RENAME TO %s", dr_sql_name(x, c->table),
                       dr_sql_name(x, c->to));
}

static bool is_about_index(const struct dr_store_command *c)
{
    return c->action == DR_DO_CREATE_INDEX || c->action == DR_DO_DROP_INDEX;
}

static enum dr_code check_allowed(const struct sqlite_store *s, const struct dr_store_command *c,
                                  struct dr_err *err)
{
    bool is_whole = c->action == DR_DO_RENAME || c->action == DR_DO_DROP_AFTER_GRACE ||
                    c->action == DR_DO_ANALYZE;
    if (!is_whole && !is_about_index(c) && c->action != DR_DO_CREATE_TABLE &&
        c->action != DR_DO_DROP_TABLE) {
        return dr_store_command_unsupported(c, "SQLite", err);
    }
    if (is_whole && !s->is_plain) {
        return dr_fail(err, DR_UNSUPPORTED, "%s: whole tables are changed in plain files only",
                       s->path);
    }
    if (c->schema != nullptr && strcasecmp(c->schema, "main") != 0) {
        return dr_fail(err, DR_REFUSED, "only the schema main is changed, not %s", c->schema);
    }
    const char *name = is_about_index(c) ? c->index : c->table;
    if (strncasecmp(name, "sqlite_", 7) == 0 || strcasecmp(name, "drover_shards") == 0 ||
        strcasecmp(name, "drover_collections") == 0 || strcasecmp(name, "drover_chunks") == 0) {
        return dr_fail(err, DR_REFUSED, "%s belongs to SQLite or to the layout", name);
    }
    return DR_OK;
}

static enum dr_code run_one(struct sqlite_node *n, const struct dr_store_command *c,
                            struct dr_err *err)
{
    DR_AUTO(script) struct dr_sql_script x = dr_sql_script(n->db, nullptr, err);
    bool is_create = c->action == DR_DO_CREATE_TABLE || c->action == DR_DO_CREATE_INDEX;
    const char *type = is_about_index(c) ? "index" : "table";
    const char *name = is_about_index(c) ? c->index : c->table;
    const char *quoted = dr_sql_name(&x, name);
    const bool is_there = exists(&x, type, name, is_create ? c->table : nullptr);
    DR_TRY(x.rc);
    if (c->action == DR_DO_RENAME) {
        return rename_table(&x, c, is_there);
    }
    if (is_there == is_create) {
        return DR_OK;
    }
    if (is_create && c->statement != nullptr) { /* rows that break a unique index are DR_CONFLICT */
        return dr_sqlite_exec(&n->sql, c->statement, err);
    }
    if (is_create) {
        return dr_sql_exec(&x, "CREATE INDEX %s ON %s(%s)", quoted, dr_sql_name(&x, c->table),
                           dr_sql_name(&x, c->column));
    }
    if (c->action == DR_DO_ANALYZE) {
        dr_sql_exec(&x, "PRAGMA analysis_limit=10000"); /* keeps the write lock short */
        return dr_sql_exec(&x, "ANALYZE main.%s", quoted);
    }
    if (c->action == DR_DO_DROP_TABLE &&
        dr_sql_number(&x, "SELECT EXISTS(SELECT 1 FROM %s)", quoted) != 0) {
        return dr_fail(err, DR_REFUSED,
                       "table %s still has rows; delete them first, so that they can be restored",
                       name);
    }
    return dr_sql_exec(&x, "DROP %s %s", type, quoted);
}

static enum dr_code run_all(const struct sqlite_store *s, struct sqlite_node *n,
                            const struct dr_store_command *first, struct dr_err *err)
{
    DR_TRY(dr_fault_pass("store.sqlite.command.begun", err));
    for (const struct dr_store_command *c = first; c != nullptr; c = c->next) {
        DR_TRY(check_allowed(s, c, err));
        DR_TRY(run_one(n, c, err));
    }
    return DR_OK;
}

enum dr_code sqlite_command(void *impl, const char *node, const struct dr_store_command *first,
                            struct dr_err *err)
{
    struct sqlite_node *n = nullptr;
    DR_TRY(sqlite_node_find(impl, node, &n, err));
    DR_TRY(dr_sqldb_begin(n->db, err));
    n->writes++;
    const enum dr_code rc = run_all(impl, n, first, err);
    if (rc != DR_OK) {
        dr_wrap(err, "node %s", n->name);
        dr_sqldb_rollback(n->db);
    }
    return rc != DR_OK ? rc : dr_sql_commit(n->db, "store.sqlite.command.committed", err);
}

enum dr_code sqlite_can_run(void *impl, const char *node, const struct dr_store_command *c,
                            bool is_now, struct dr_err *err)
{
    struct sqlite_node *n = nullptr;
    DR_TRY(check_allowed(impl, c, err));
    const enum dr_code rc = is_now ? sqlite_node_find(impl, node, &n, err) : DR_OK;
    /* A missing node says nothing about the table, which may well be there. */
    return rc == DR_NOT_FOUND ? dr_fail(err, DR_UNREACHABLE, "there is no node \"%.64s\" now", node)
                              : rc;
}
