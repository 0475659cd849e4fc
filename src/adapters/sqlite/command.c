/* SPDX-License-Identifier: Apache-2.0 */
/* Commands in SQLite's dialect. Each looks at the schema first, so a repeated one finds its work
 * done. All commands of a step are one transaction. */
#include <string.h>
#include <strings.h>

#include "adapters/sqlite/sqlite_private.h"
#include "base/fault.h"

/* Runs and frees a text of sqlite3_mprintf, whose %w escapes a name. */
static enum dr_code run_text(struct sqlite_node *n, char *text, struct dr_err *err)
{
    enum dr_code rc = text == NULL ? dr_fail_nomem(err) : dr_sqlite_exec(&n->sql, text, err);
    sqlite3_free(text);
    return rc;
}

/* DR_CONFLICT if the name belongs to another type of object, or to another table than `on`. */
static enum dr_code look_up(struct sqlite_node *n, const char *type, const char *name,
                            const char *on, bool *is_there_out, struct dr_err *err)
{
    sqlite3_stmt *st = NULL;
    enum dr_code rc = sqlite_prepare(n,
                                     "SELECT type, tbl_name FROM sqlite_master "
                                     "WHERE name = ? COLLATE NOCASE AND type <> 'trigger'",
                                     &st, err);
    if (rc == DR_OK) {
        (void)sqlite3_bind_text(st, 1, name, -1, SQLITE_STATIC);
        rc = dr_sqlite_step(&n->sql, st, is_there_out, err);
    }
    if (rc == DR_OK && *is_there_out) {
        if (strcmp(dr_sqlite_text(st, 0), type) != 0) {
            rc = dr_fail(err, DR_CONFLICT, "\"%s\" is a %s, not a %s", name, dr_sqlite_text(st, 0),
                         type);
        } else if (on != NULL && sqlite3_stricmp(dr_sqlite_text(st, 1), on) != 0) {
            rc = dr_fail(err, DR_CONFLICT, "an index \"%s\" exists already, on table \"%s\"", name,
                         dr_sqlite_text(st, 1));
        }
    }
    sqlite_done(st);
    return rc;
}

static enum dr_code check_empty(struct sqlite_node *n, const char *table, struct dr_err *err)
{
    int64_t has_row = 0;
    char *text = sqlite3_mprintf("SELECT EXISTS(SELECT 1 FROM \"%w\")", table);
    enum dr_code rc =
        text == NULL ? dr_fail_nomem(err) : dr_sqlite_int(&n->sql, text, 0, &has_row, err);
    sqlite3_free(text);
    return rc == DR_OK && has_row != 0
               ? dr_fail(err, DR_REFUSED,
                         "table %s still has rows; erase them first, so that they can be restored",
                         table)
               : rc;
}

static enum dr_code rename_table(struct sqlite_node *n, const struct dr_store_command *c,
                                 bool has_old, struct dr_err *err)
{
    bool has_new = false;
    DR_TRY(look_up(n, "table", c->to, NULL, &has_new, err));
    if (!has_old && has_new) {
        return DR_OK;
    }
    if (!has_old) {
        return dr_fail(err, DR_NOT_FOUND, "there is no table \"%s\"", c->table);
    }
    if (has_new) {
        return dr_fail(
            err, DR_CONFLICT,
            "\"%s\" cannot be renamed, a table \"%s\" exists; rename or drop that one first",
            c->table, c->to);
    }
    return run_text(n, sqlite3_mprintf("ALTER TABLE \"%w\" RENAME TO \"%w\"", c->table, c->to),
                    err);
}

static bool is_about_index(const struct dr_store_command *c)
{
    return c->action == DR_DO_CREATE_INDEX || c->action == DR_DO_DROP_INDEX;
}

static enum dr_code check_allowed(const struct sqlite_store *s, const struct dr_store_command *c,
                                  struct dr_err *err)
{
    bool is_whole =
        c->action == DR_DO_RENAME || c->action == DR_DO_DROP_HELD || c->action == DR_DO_ANALYZE;
    if (!is_whole && !is_about_index(c) && c->action != DR_DO_CREATE_TABLE &&
        c->action != DR_DO_DROP_TABLE) {
        return dr_store_command_unsupported(c, "SQLite", err);
    }
    if (is_whole && !s->is_plain) {
        return dr_fail(err, DR_UNSUPPORTED, "%s: whole tables are changed in plain files only",
                       s->path);
    }
    if (c->schema != NULL && strcasecmp(c->schema, "main") != 0) {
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
    bool is_there = false;
    bool is_create = c->action == DR_DO_CREATE_TABLE || c->action == DR_DO_CREATE_INDEX;
    const char *type = is_about_index(c) ? "index" : "table";
    const char *name = is_about_index(c) ? c->index : c->table;
    DR_TRY(look_up(n, type, name, is_create ? c->table : NULL, &is_there, err));
    if (c->action == DR_DO_RENAME) {
        return rename_table(n, c, is_there, err);
    }
    if (is_there == is_create) {
        return DR_OK;
    }
    if (is_create && c->statement != NULL) {
        return dr_sqlite_exec(&n->sql, c->statement, err);
    }
    if (is_create) {
        return run_text(
            n, sqlite3_mprintf("CREATE INDEX \"%w\" ON \"%w\"(\"%w\")", name, c->table, c->column),
            err);
    }
    if (c->action == DR_DO_ANALYZE) { /* the limit keeps the write lock short */
        return run_text(
            n, sqlite3_mprintf("PRAGMA analysis_limit=10000; ANALYZE main.\"%w\"", name), err);
    }
    DR_TRY(c->action == DR_DO_DROP_TABLE ? check_empty(n, name, err) : DR_OK);
    return run_text(n, sqlite3_mprintf("DROP %s \"%w\"", type, name), err);
}

enum dr_code sqlite_command(void *impl, const char *node, const struct dr_store_command *first,
                            struct dr_err *err)
{
    struct sqlite_node *n = NULL;
    DR_TRY(sqlite_node_find(impl, node, &n, err));
    DR_TRY(sqlite_begin_write(n, err));
    n->writes++;
    enum dr_code rc = dr_fault_pass("store.sqlite.command.begun", err);
    for (const struct dr_store_command *c = first; rc == DR_OK && c != NULL; c = c->next) {
        rc = check_allowed(impl, c, err);
        if (rc == DR_OK) {
            rc = run_one(n, c, err);
        }
    }
    if (rc != DR_OK) {
        dr_sqlite_rollback(&n->sql);
        dr_wrap(err, "node %s", n->name);
        return rc;
    }
    DR_TRY(sqlite_commit(n, err));
    if (dr_fault_pass("store.sqlite.command.committed", err) != DR_OK) {
        return dr_fail(err, DR_UNKNOWN, "node %s: the answer to the commit was lost", n->name);
    }
    return DR_OK;
}

enum dr_code sqlite_can_run(void *impl, const char *node, const struct dr_store_command *c,
                            bool is_now, struct dr_err *err)
{
    struct sqlite_node *n = NULL;
    enum dr_code rc = check_allowed(impl, c, err);
    if (rc == DR_OK && is_now) {
        rc = sqlite_node_find(impl, node, &n, err);
    }
    /* A missing node says nothing about the table, which may well be there. */
    return rc == DR_NOT_FOUND ? dr_fail(err, DR_UNREACHABLE, "there is no node \"%.64s\" now", node)
                              : rc;
}
