/* SPDX-License-Identifier: Apache-2.0 */
/* Commands in the dialects of MariaDB and PostgreSQL. Each looks at the catalog first: DDL commits
 * by itself and its answer can be lost, so a step that stopped half-way is simply run again. */
#include <inttypes.h>
#include <string.h>
#include <text/adapters/sql_server/undroppable_postgres.sql.h>

#include "adapters/sql_server/sql_private.h"
#include "base/fault.h"

enum { COMMAND_BLOCK_BYTES = 4 * 1024 };

/* What the catalog says about a table or an index. A view or a half-built index is not valid. */
struct place {
    struct dr_arena *arena;
    uint32_t count;
    const char *schema;
    const char *table;
    bool is_valid;
    bool is_partitioned;
};

static enum dr_code take_place(void *arg, const struct dr_value *v, uint32_t count,
                               struct dr_err *err)
{
    struct place *p = arg;
    if (count < 4) {
        return DR_OK;
    }
    p->count++;
    p->schema = sql_store_copy(p->arena, &v[0]);
    p->table = sql_store_copy(p->arena, &v[1]);
    p->is_valid = sql_store_int(&v[2]) != 0;
    p->is_partitioned = sql_store_int(&v[3]) != 0;
    return p->schema == NULL || p->table == NULL ? dr_fail_nomem(err) : DR_OK;
}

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
    struct sql_store *s;
    const struct dr_store_command *c;
    const char *schema; /* the command's, or the connection's default */
    struct dr_arena *arena;
    struct dr_str sql;
    bool is_group; /* the step creates or drops several tables, which may refer to each other */
};

static enum dr_code find_table(struct run *r, const char *name, struct place *out,
                               struct dr_err *err)
{
    const struct dr_value param[] = {sql_store_text(name), sql_store_text(r->schema)};
    *out = (struct place){.arena = r->arena};
    return dr_sqldb_query(r->s->db, r->s->is_pg ? postgres_table_sql : mariadb_table_sql, param, 2,
                          take_place, out, err);
}

static enum dr_code find_index(struct run *r, struct place *out, struct dr_err *err)
{
    const struct dr_store_command *c = r->c;
    struct dr_value param[3] = {sql_store_text(c->index)};
    uint32_t count = 1;
    bool is_pg = r->s->is_pg;
    *out = (struct place){.arena = r->arena};
    dr_str_clear(&r->sql);
    dr_str_add(&r->sql, is_pg ? postgres_index_sql : mariadb_index_sql);
    if (c->table != NULL) {
        dr_str_add(&r->sql, is_pg ? " AND r.relname = ?::text" : " AND TABLE_NAME = ?");
        param[count++] = sql_store_text(c->table);
    }
    if (c->table != NULL || c->schema != NULL) {
        dr_str_add(&r->sql, is_pg ? " AND n.nspname = ?::text" : " AND TABLE_SCHEMA = ?");
        param[count++] = sql_store_text(r->schema);
    }
    DR_TRY(dr_sqldb_query(r->s->db, dr_str_text(&r->sql), param, count, take_place, out, err));
    return out->count > 1
               ? dr_fail(err, DR_CONFLICT, "%" PRIu32 " indexes are called \"%s\"; name the table",
                         out->count, c->index)
               : DR_OK;
}

/* The statement with the next of `names`, quoted, in the place of each @. */
static const char *with_names(struct run *r, const char *form, const char *const *names)
{
    dr_str_clear(&r->sql);
    for (; *form != '\0'; form++) {
        if (*form == '@') {
            dr_sql_quote_name(&r->sql, *names++);
        } else {
            dr_str_addc(&r->sql, *form);
        }
    }
    return dr_str_text(&r->sql);
}

#define SQL(r, form, ...) with_names(r, form, (const char *const[]){__VA_ARGS__})

/* The code `harmless` only means that another session did the work first. */
static enum dr_code execute(struct run *r, const char *sql, enum dr_code harmless,
                            struct dr_err *err)
{
    static const struct dr_sqldb_setting unchecked = {"SET foreign_key_checks = 0",
                                                      "SET foreign_key_checks = 1"};
    if (sql == NULL) {
        return dr_fail_nomem(err);
    }
    enum dr_code rc =
        r->is_group && !r->s->is_pg
            ? dr_sqldb_run_with(r->s->db, &unchecked, sql, NULL, 0, NULL, NULL, NULL, err)
            : dr_sqldb_exec(r->s->db, sql, NULL, 0, NULL, err);
    if (rc != harmless) {
        return rc;
    }
    dr_err_clear(err);
    return DR_OK;
}

/* PostgreSQL creates and drops indexes without blocking writers, except on partitioned tables. */
static enum dr_code change_index(struct run *r, struct dr_err *err)
{
    const struct dr_store_command *c = r->c;
    bool is_create = c->action == DR_DO_CREATE_INDEX;
    struct place p;
    DR_TRY(find_index(r, &p, err));
    if (is_create && p.is_valid) {
        return DR_OK;
    }
    if (p.count > 0) { /* to be dropped, or left half-built by a failure */
        const char *drop = !r->s->is_pg ? SQL(r, "DROP INDEX @ ON @.@", c->index, p.schema, p.table)
                           : p.is_partitioned
                               ? SQL(r, "DROP INDEX @.@", p.schema, c->index)
                               : SQL(r, "DROP INDEX CONCURRENTLY @.@", p.schema, c->index);
        DR_TRY(execute(r, drop, DR_NOT_FOUND, err));
    }
    if (!is_create) {
        return DR_OK;
    }
    if (c->statement != NULL) {
        return execute(r, c->statement, DR_EXISTS, err);
    }
    DR_TRY(find_table(r, c->table, &p, err));
    const char *form = r->s->is_pg && !p.is_partitioned ? "CREATE INDEX CONCURRENTLY @ ON @.@(@)"
                                                        : "CREATE INDEX @ ON @.@(@)";
    return execute(r, SQL(r, form, c->index, r->schema, c->table, c->column), DR_EXISTS, err);
}

static enum dr_code check_empty(struct run *r, struct dr_err *err)
{
    int64_t has_row = 0;
    const char *sql = SQL(r, "SELECT 1 FROM @.@ LIMIT 1", r->schema, r->c->table);
    if (sql == NULL) {
        return dr_fail_nomem(err);
    }
    DR_TRY(sql_store_ask_number(r->s->db, sql, NULL, NULL, &has_row, NULL, err));
    return has_row != 0
               ? dr_fail(
                     err, DR_REFUSED,
                     "table %s.%s still has rows; erase them first, so that they can be restored",
                     r->schema, r->c->table)
               : DR_OK;
}

static enum dr_code rename_table(struct run *r, bool has_old, struct dr_err *err)
{
    const struct dr_store_command *c = r->c;
    struct place to;
    DR_TRY(find_table(r, c->to, &to, err));
    if (!has_old && to.is_valid) {
        return DR_OK;
    }
    if (!has_old) {
        return dr_fail(err, DR_NOT_FOUND, "there is no table %s.%s", c->schema, c->table);
    }
    if (to.count > 0) {
        return dr_fail(
            err, DR_CONFLICT,
            "%s.%s cannot be renamed, a table \"%s\" exists; rename or drop that one first",
            c->schema, c->table, c->to);
    }
    const char *sql =
        r->s->is_pg
            ? SQL(r, "ALTER TABLE @.@ RENAME TO @", c->schema, c->table, c->to)
            : SQL(r, "ALTER TABLE @.@ RENAME TO @.@", c->schema, c->table, c->schema, c->to);
    return execute(r, sql, DR_OK, err);
}

static enum dr_code change_table(struct run *r, struct dr_err *err)
{
    const struct dr_store_command *c = r->c;
    bool is_create = c->action == DR_DO_CREATE_TABLE;
    struct place p;
    DR_TRY(find_table(r, c->table, &p, err));
    if (c->action == DR_DO_RENAME) {
        return rename_table(r, p.is_valid, err);
    }
    if ((p.count > 0) == is_create) {
        return DR_OK;
    }
    if (is_create) {
        return execute(r, c->statement, DR_EXISTS, err);
    }
    return execute(r, SQL(r, "DROP TABLE @.@", r->schema, c->table), DR_NOT_FOUND, err);
}

static void choose(struct run *r, const struct dr_store_command *c)
{
    r->c = c;
    r->schema = c->schema != NULL ? c->schema : r->s->info->schema;
}

/* Drops the tables of this command and of those like it that follow, in one statement: none goes
 * unless all are empty. Moves to the last of these commands. */
static enum dr_code drop_empty_tables(struct run *r, struct dr_err *err)
{
    DR_AUTO(str) struct dr_str sql = {0};
    enum dr_code rc = DR_OK;
    for (const struct dr_store_command *c = r->c;
         rc == DR_OK && c != NULL && c->action == DR_DO_DROP_TABLE; c = c->next) {
        struct place p;
        choose(r, c);
        DR_TRY(find_table(r, c->table, &p, err));
        if (p.count > 0) {
            rc = check_empty(r, err);
            dr_str_add(&sql, sql.len > 0 ? ", " : "DROP TABLE ");
            dr_sql_quote_name(&sql, r->schema);
            dr_str_addc(&sql, '.');
            dr_sql_quote_name(&sql, c->table);
        }
    }
    DR_TRY(rc);
    if (sql.len > 0) {
        DR_TRY(execute(r, dr_str_text(&sql), r->is_group ? DR_OK : DR_NOT_FOUND, err));
    }
    return DR_OK;
}

static enum dr_code run_one(struct run *r, struct dr_err *err)
{
    switch (r->c->action) {
    case DR_DO_DROP_TABLE:
        return drop_empty_tables(r, err);
    case DR_DO_CREATE_TABLE:
    case DR_DO_RENAME:
    case DR_DO_DROP_HELD:
        return change_table(r, err);
    case DR_DO_CREATE_INDEX:
    case DR_DO_DROP_INDEX:
        return change_index(r, err);
    case DR_DO_TRUNCATE:
        return execute(r, SQL(r, "TRUNCATE TABLE @.@", r->schema, r->c->table), DR_OK, err);
    case DR_DO_ANALYZE:
        return execute(
            r, SQL(r, r->s->is_pg ? "ANALYZE @.@" : "ANALYZE TABLE @.@", r->schema, r->c->table),
            DR_NOT_FOUND, err);
    case DR_DO_STATEMENT:
        return execute(r, r->c->statement, DR_EXISTS, err);
    default:
        return dr_store_command_unsupported(r->c, r->s->is_pg ? "PostgreSQL" : "MariaDB", err);
    }
}

static bool is_group(const struct dr_store_command *c)
{
    size_t tables = 0;
    for (; c != NULL; c = c->next) {
        tables += c->action == DR_DO_CREATE_TABLE || c->action == DR_DO_DROP_TABLE;
    }
    return tables > 1;
}

/* In a group, a command may need a table or an index that a later one creates. So the list is
 * repeated for as long as fewer commands fail that way. */
static enum dr_code run_all(struct run *r, const struct dr_store_command *first, struct dr_err *err)
{
    struct dr_err missing = {0};
    size_t failed = SIZE_MAX;
    size_t failed_before = 0;
    do {
        failed_before = failed;
        failed = 0;
        for (const struct dr_store_command *c = first; c != NULL; c = r->c->next) {
            choose(r, c);
            enum dr_code rc = run_one(r, err);
            if (rc != DR_OK && (!r->is_group || (rc != DR_NOT_FOUND && rc != DR_INPUT))) {
                return rc;
            }
            if (rc != DR_OK && failed++ == 0) {
                missing = *err;
            }
            dr_err_clear(err);
        }
    } while (failed > 0 && failed < failed_before);
    return failed == 0 ? DR_OK : dr_fail(err, missing.code, "%s", missing.msg);
}

enum dr_code sql_store_command(void *impl, const char *node, const struct dr_store_command *first,
                               struct dr_err *err)
{
    struct sql_store *s = impl;
    struct run r = {
        .s = s, .is_group = is_group(first), .arena = dr_arena_create(COMMAND_BLOCK_BYTES)};
    dr_str_init(&r.sql);
    enum dr_code rc = sql_store_find_node(node, err);
    if (rc == DR_OK) {
        rc = dr_fault_pass("store.sql.command.begun", err);
    }
    if (rc == DR_OK) {
        rc = run_all(&r, first, err);
    }
    if (rc == DR_OK && dr_fault_pass("store.sql.command.done", err) != DR_OK) {
        rc = dr_fail(err, DR_UNKNOWN, "the answer to the command was lost");
    }
    for (uint32_t i = 0; i < SQL_STORE_TABLES_MAX;
         i++) { /* cached descriptions may be out of date */
        sql_store_table_destroy(s->table[i]);
        s->table[i] = NULL;
    }
    dr_str_fini(&r.sql);
    dr_arena_destroy(r.arena);
    return rc;
}

/* Only SHOW GRANTS includes roles. A grant on any object counts, so the answer errs towards yes. */
static enum dr_code take_grant(void *arg, const struct dr_value *v, uint32_t count,
                               struct dr_err *err)
{
    static const char *const words[] = {" DROP,", " DROP ON ", " ALL PRIVILEGES "};
    for (size_t i = 0; i < sizeof words / sizeof words[0]; i++) {
        *(bool *)arg |= memmem(v->data, v->len, words[i], strlen(words[i])) != NULL;
    }
    return DR_OK;
}

enum dr_code sql_store_find_drop_refusal(struct sql_store *s, const struct sql_store_table *t,
                                         struct dr_arena *a, const char **out, struct dr_err *err)
{
    const struct dr_value name[] = {sql_store_text(t->quoted), sql_store_text(t->quoted),
                                    sql_store_text(t->quoted)};
    struct dr_value reason = {0};
    bool is_found = false;
    if (!s->is_pg) {
        enum dr_code rc = dr_sqldb_query(s->db, "SHOW GRANTS", NULL, 0, take_grant, &is_found, err);
        *out = rc == DR_OK && !is_found ? "this user lacks the DROP privilege" : NULL;
        if (rc != DR_NOMEM && dr_sqldb_is_alive(s->db)) { /* a server may run without grants */
            dr_err_clear(err);
            return DR_OK;
        }
        return rc;
    }
    DR_TRY(dr_sqldb_value(s->db, undroppable_postgres_sql, name, 3, a, &reason, &is_found, err));
    if (is_found && (*out = sql_store_copy(a, &reason)) == NULL) {
        return dr_fail_nomem(err);
    }
    return DR_OK;
}
