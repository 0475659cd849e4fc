/* SPDX-License-Identifier: Apache-2.0 */
/* Commands in the dialects of MariaDB and PostgreSQL. Each looks at the catalog first: DDL commits
 * by itself and its answer can be lost, so a step that stopped half-way is simply run again. */
#include <string.h>
#include <text/adapters/postgres_mysql/survey/undroppable_postgres.sql.h>

#include "adapters/postgres_mysql/sql_private.h"
#include "base/fault.h"

/* What the catalog says about a table or an index. A view or a half-built index is not valid. */
struct location {
    size_t count;
    const char *schema;
    const char *table;
    bool is_valid;
    bool is_partitioned;
};

static const char mariadb_index_sql[] =
    "SELECT DISTINCT TABLE_SCHEMA, TABLE_NAME, 1, 0 FROM information_schema.STATISTICS WHERE "
    "INDEX_NAME = ?";
static const char postgres_index_sql[] =
    "SELECT n.nspname::text, r.relname::text, i.indisvalid::int, (r.relkind = 'p')::int FROM "
    "pg_catalog.pg_index i JOIN pg_catalog.pg_class x ON x.oid = i.indexrelid JOIN "
    "pg_catalog.pg_class r ON r.oid = i.indrelid JOIN pg_catalog.pg_namespace n ON n.oid = "
    "x.relnamespace WHERE x.relname = ?::text";
static const char mariadb_table_sql[] =
    "SELECT TABLE_SCHEMA, TABLE_NAME, TABLE_TYPE = 'BASE TABLE', 0 FROM information_schema.TABLES "
    "WHERE TABLE_NAME = ? AND TABLE_SCHEMA = ?";
static const char postgres_table_sql[] =
    "SELECT n.nspname::text, c.relname::text, (c.relkind IN ('r', 'p'))::int, "
    "(c.relkind = 'p')::int FROM pg_catalog.pg_class c "
    "JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace WHERE c.relname = ?::text AND "
    "n.nspname = ?::text AND c.relkind IN ('r', 'p', 'v', 'm', 'f', 'S')";

/* One command being run. */
struct run {
    struct dr_sql_script x;
    const struct dr_store_command *c;
    const char *schema; /* the command's, or the connection's default */
    bool is_group; /* the step creates or drops several tables, which may refer to each other */
};

static struct location read_location(struct dr_sql_script *x)
{
    const struct dr_sql_rows rows = dr_sql_send_rows(x);
    if (rows.count == 0) {
        return (struct location){};
    }
    const struct dr_sql_cell *v = rows.at[rows.count - 1];
    return (struct location){rows.count, v[0].text, v[1].text, v[2].number != 0, v[3].number != 0};
}

static struct location find_table(struct run *r, const char *name)
{
    dr_str_add(&r->x.text, r->x.is_pg ? postgres_table_sql : mariadb_table_sql);
    dr_sql_bind_text(&r->x, name);
    dr_sql_bind_text(&r->x, r->schema);
    return read_location(&r->x);
}

static struct location find_index(struct run *r)
{
    const struct dr_store_command *c = r->c;
    struct dr_sql_script *x = &r->x;
    dr_str_add(&x->text, x->is_pg ? postgres_index_sql : mariadb_index_sql);
    dr_sql_bind_text(x, c->index);
    if (c->table != nullptr) {
        dr_str_add(&x->text, x->is_pg ? " AND r.relname = ?::text" : " AND TABLE_NAME = ?");
        dr_sql_bind_text(x, c->table);
    }
    if (c->table != nullptr || c->schema != nullptr) {
        dr_str_add(&x->text, x->is_pg ? " AND n.nspname = ?::text" : " AND TABLE_SCHEMA = ?");
        dr_sql_bind_text(x, r->schema);
    }
    const struct location p = read_location(x);
    if (p.count > 1) {
        dr_sql_fail(x, DR_CONFLICT, "%zu indexes are called \"%s\"; name the table", p.count,
                    c->index);
    }
    return p;
}

/* The statement with the next of `names`, quoted, in the place of each @. */
static const char *with_names(struct run *r, const char *form, const char *const *names)
{
    struct dr_str sql = {};
    for (; *form != '\0'; form++) {
        if (*form == '@') {
            dr_sql_quote_name(&sql, *names++);
        } else {
            dr_str_addc(&sql, *form);
        }
    }
    return dr_sql_keep(&r->x, &sql);
}

#define SQL(r, form, ...) with_names(r, form, (const char *const[]){__VA_ARGS__})

/* The code `harmless` only means that another session did the work first. */
static void execute(struct run *r, const char *sql, enum dr_code harmless)
{
    struct dr_sql_script *x = &r->x;
    if (sql == nullptr) {
        dr_sql_fail(x, DR_CORRUPT, "the command has no statement");
    }
    if (dr_sql_ok(x)) {
        x->setting = (struct dr_sqldb_setting){r->is_group ? x->syntax->checks_off : nullptr,
                                               x->syntax->checks_on};
        dr_sql_exec(x, "%s", sql);
        dr_sql_ignore_error(x, harmless);
    }
}

/* PostgreSQL creates and drops indexes without blocking writers, except on partitioned tables. */
static void change_index(struct run *r)
{
    const struct dr_store_command *c = r->c;
    const bool is_create = c->action == DR_DO_CREATE_INDEX;
    const struct location p = find_index(r);
    if (is_create && p.is_valid) {
        return;
    }
    if (p.count > 0) { /* to be dropped, or left half-built by a failure */
        const char *drop = !r->x.is_pg ? SQL(r, "DROP INDEX @ ON @.@", c->index, p.schema, p.table)
                           : p.is_partitioned
                               ? SQL(r, "DROP INDEX @.@", p.schema, c->index)
                               : SQL(r, "DROP INDEX CONCURRENTLY @.@", p.schema, c->index);
        execute(r, drop, DR_NOT_FOUND);
    }
    if (is_create && c->statement != nullptr) {
        execute(r, c->statement, DR_EXISTS);
    } else if (is_create) {
        const char *form = !find_table(r, c->table).is_partitioned && r->x.is_pg
                               ? "CREATE INDEX CONCURRENTLY @ ON @.@(@)"
                               : "CREATE INDEX @ ON @.@(@)";
        execute(r, SQL(r, form, c->index, r->schema, c->table, c->column), DR_EXISTS);
    }
}

static void rename_table(struct run *r, bool has_old)
{
    const struct dr_store_command *c = r->c;
    const struct location to = find_table(r, c->to);
    if (!has_old && !to.is_valid) {
        dr_sql_fail(&r->x, DR_NOT_FOUND, "there is no table %s.%s", c->schema, c->table);
    } else if (has_old && to.count > 0) {
        dr_sql_fail(&r->x, DR_CONFLICT,
                    "%s.%s cannot be renamed, a table \"%s\" exists; rename or drop that one first",
                    c->schema, c->table, c->to);
    } else if (has_old) {
        const char *sql =
            r->x.is_pg
                ? SQL(r, "ALTER TABLE @.@ RENAME TO @", c->schema, c->table, c->to)
                : SQL(r, "ALTER TABLE @.@ RENAME TO @.@", c->schema, c->table, c->schema, c->to);
        execute(r, sql, DR_OK);
    }
}

static void change_table(struct run *r)
{
    const struct dr_store_command *c = r->c;
    const bool is_create = c->action == DR_DO_CREATE_TABLE;
    const struct location p = find_table(r, c->table);
    if (c->action == DR_DO_RENAME) {
        rename_table(r, p.is_valid);
    } else if (is_create && p.count == 0) {
        execute(r, c->statement, DR_EXISTS);
    } else if (!is_create && p.count > 0) {
        execute(r, SQL(r, "DROP TABLE @.@", r->schema, c->table), DR_NOT_FOUND);
    }
}

static void choose(struct run *r, const struct dr_store_command *c)
{
    r->c = c;
    r->schema = c->schema != nullptr ? c->schema : r->x.info->schema;
}

/* Drops the tables of this command and of those like it that follow, in one statement: none goes
 * unless all are empty. Moves to the last of these commands. */
static void drop_empty_tables(struct run *r)
{
    DR_AUTO(str) struct dr_str sql = {};
    for (const struct dr_store_command *c = r->c;
         dr_sql_ok(&r->x) && c != nullptr && c->action == DR_DO_DROP_TABLE; c = c->next) {
        choose(r, c);
        const char *table = dr_sql_table_name(&r->x, r->schema, c->table);
        if (find_table(r, c->table).count == 0) {
            continue;
        }
        if (dr_sql_number(&r->x, "SELECT 1 FROM %s LIMIT 1", table) != 0) {
            dr_sql_fail(
                &r->x, DR_REFUSED,
                "table %s.%s still has rows; delete them first, so that they can be restored",
                r->schema, c->table);
        }
        dr_str_addf(&sql, "%s%s", sql.len > 0 ? ", " : "DROP TABLE ", table);
    }
    if (sql.len > 0) {
        execute(r, sql.data, r->is_group ? DR_OK : DR_NOT_FOUND);
    }
}

static enum dr_code run_one(struct run *r)
{
    const struct dr_store_command *c = r->c;
    switch (c->action) {
    case DR_DO_DROP_TABLE:
        drop_empty_tables(r);
        break;
    case DR_DO_CREATE_TABLE:
    case DR_DO_RENAME:
    case DR_DO_DROP_AFTER_GRACE:
        change_table(r);
        break;
    case DR_DO_CREATE_INDEX:
    case DR_DO_DROP_INDEX:
        change_index(r);
        break;
    case DR_DO_TRUNCATE:
        execute(r, SQL(r, "TRUNCATE TABLE @.@", r->schema, c->table), DR_OK);
        break;
    case DR_DO_ANALYZE:
        execute(r, SQL(r, r->x.is_pg ? "ANALYZE @.@" : "ANALYZE TABLE @.@", r->schema, c->table),
                DR_NOT_FOUND);
        break;
    case DR_DO_STATEMENT:
        execute(r, c->statement, DR_EXISTS);
        break;
    default:
        return dr_store_command_unsupported(c, r->x.is_pg ? "PostgreSQL" : "MariaDB", r->x.err);
    }
    return r->x.rc;
}

static bool is_group(const struct dr_store_command *c)
{
    size_t tables = 0;
    for (; c != nullptr; c = c->next) {
        tables += c->action == DR_DO_CREATE_TABLE || c->action == DR_DO_DROP_TABLE;
    }
    return tables > 1;
}

/* In a group, a command may need a table or an index that a later one creates. So the list is
 * repeated for as long as fewer commands fail that way. */
static enum dr_code run_all(struct run *r, const struct dr_store_command *first, struct dr_err *err)
{
    struct dr_err missing = {};
    size_t failed = SIZE_MAX;
    size_t failed_before = 0;
    do {
        failed_before = failed;
        failed = 0;
        for (const struct dr_store_command *c = first; c != nullptr; c = r->c->next) {
            choose(r, c);
            enum dr_code rc = run_one(r);
            if (rc != DR_OK && (!r->is_group || (rc != DR_NOT_FOUND && rc != DR_INPUT))) {
                return rc;
            }
            if (rc != DR_OK && failed++ == 0) {
                missing = *err;
            }
            dr_sql_ignore_error(&r->x, rc);
        }
    } while (failed > 0 && failed < failed_before);
    return failed == 0 ? DR_OK : dr_fail_as(err, missing.code, &missing);
}

enum dr_code sql_store_command(void *impl, const char *node, const struct dr_store_command *first,
                               struct dr_err *err)
{
    struct sql_store *s = impl;
    sql_store_forget_tables(s); /* they may be about to change */
    DR_TRY(sql_store_find_node(node, err));
    DR_TRY(dr_fault_pass("store.sql.command.begun", err));
    struct run r = {.x = dr_sql_script(s->db, nullptr, err), .is_group = is_group(first)};
    const enum dr_code rc = run_all(&r, first, err);
    dr_sql_script_fini(&r.x);
    DR_TRY(rc);
    return dr_fault_pass("store.sql.command.done", err) == DR_OK
               ? DR_OK
               : dr_fail(err, DR_UNKNOWN, "the answer to the command was lost");
}

/* Only SHOW GRANTS includes roles. A grant on any object counts, so the answer errs towards yes. */
static bool may_drop(struct dr_sql_script *x)
{
    const struct dr_sql_rows grants = dr_sql_query(x, "SHOW GRANTS");
    for (size_t i = 0; i < grants.count; i++) {
        const char *grant = dr_sql_cell(&grants, i, 0);
        if (strstr(grant, " DROP,") != nullptr || strstr(grant, " DROP ON ") != nullptr ||
            strstr(grant, " ALL PRIVILEGES ") != nullptr) {
            return true;
        }
    }
    return !dr_sql_ok(x); /* a server may run without grants */
}

enum dr_code sql_store_find_drop_refusal(struct sql_store *s, const struct sql_store_table *t,
                                         struct dr_arena *a, const char **out, struct dr_err *err)
{
    DR_AUTO(script) struct dr_sql_script x = dr_sql_script(s->db, a, err);
    if (!s->is_pg) {
        *out = may_drop(&x) ? nullptr : "this user lacks the DROP privilege";
        if (x.rc != DR_NOMEM && dr_sqldb_is_alive(s->db)) {
            dr_sql_ignore_error(&x, x.rc);
        }
        return x.rc;
    }
    for (int i = 0; i < 3; i++) {
        dr_sql_bind_text(&x, t->quoted);
    }
    *out = dr_sql_string(&x, "%s", undroppable_postgres_sql);
    return x.rc;
}
