/* SPDX-License-Identifier: Apache-2.0 */
/* Implements sql/walk/undo_check.h. Nothing here changes a row. */
#include "sql/walk/undo_check.h"

#include <inttypes.h>
#include <string.h>
#include <text/sql/walk/undo_check_constraints.sql.h>

#include "sql/db/sqldb_catalog.h"
#include "sql/table/table.h"
#include "sql/text/sqltext.h"

enum {
    PACKET_RESERVE_BYTES = 1024, /* for the protocol's own headers */
    MARIADB_SKIPS_LOCKS = 100600,
    MYSQL_SKIPS_LOCKS = 80001,
};

static const char without_undo[] = "or use --irreversible, which gives up the undo";

static bool is_postgres(const struct dr_sqldb *db)
{
    return dr_sqldb_info(db)->dialect == DR_SQL_POSTGRES;
}

static struct dr_value text_value(const char *text)
{
    return (struct dr_value){.type = DR_V_TEXT, .data = text, .len = strlen(text)};
}

static const char *text_of(struct dr_arena *a, const struct dr_value *v)
{
    return dr_arena_printf(a, "%.*s", (int)v->len, v->len == 0 ? "" : (const char *)v->data);
}

/* Releases `text`. */
static const char *keep_text(struct dr_arena *a, struct dr_str *text)
{
    const char *copy = dr_arena_strdup(a, dr_str_text(text));
    dr_str_fini(text);
    return copy;
}

static const char *quote(struct dr_arena *a, const char *schema, const char *name)
{
    struct dr_str text = {0};
    if (schema != NULL) {
        dr_sql_quote_name(&text, schema);
        dr_str_addc(&text, '.');
    }
    dr_sql_quote_name(&text, name);
    return keep_text(a, &text);
}

/* ---- conditions ---- */

struct terms {
    const struct dr_sql_undo_check_table *table;
    const char *quoted;
    struct dr_str sql;
    struct dr_str names;
    int64_t packet_bytes;
};

static void begin_terms(struct terms *terms, const struct dr_sql_undo_check_table *t,
                        struct dr_sql_condition *out)
{
    *out = (struct dr_sql_condition){0};
    *terms = (struct terms){.table = t, .quoted = quote(t->arena, t->schema, t->table)};
}

/* Releases the terms. */
static enum dr_code end_terms(struct terms *terms, enum dr_code rc, const char *reason,
                              struct dr_sql_condition *out, struct dr_err *err)
{
    bool has_failed = false;
    if (rc == DR_OK && terms->sql.len > 0) {
        out->sql = dr_arena_printf(terms->table->arena, "(%s)", dr_str_text(&terms->sql));
        out->reason = reason;
        has_failed = has_failed || reason == NULL;
    }
    dr_str_fini(&terms->sql);
    dr_str_fini(&terms->names);
    return rc == DR_OK && has_failed ? dr_fail_nomem(err) : rc;
}

static enum dr_code take_constraint(void *arg, const struct dr_value *v, uint32_t count,
                                    struct dr_err *err)
{
    struct terms *terms = arg;
    const char *condition = text_of(terms->table->arena, &v[1]);
    dr_str_add(&terms->names, terms->names.len > 0 ? ", " : "");
    dr_str_addn(&terms->names, v[0].data, v[0].len);
    dr_str_add(&terms->sql, terms->sql.len > 0 ? " AND " : "");
    dr_sql_add_where(&terms->sql, condition);
    return DR_OK;
}

static enum dr_code take_large_column(void *arg, const struct dr_value *v, uint32_t count,
                                      struct dr_err *err)
{
    struct terms *terms = arg;
    const char *name = text_of(terms->table->arena, &v[0]);
    terms->packet_bytes = v[1].i;
    dr_str_add(&terms->sql, terms->sql.len > 0 ? " AND IFNULL(LENGTH(" : "IFNULL(LENGTH(");
    dr_sql_quote_name(&terms->sql, name);
    dr_str_addf(&terms->sql, "), 0) <= %" PRId64, terms->packet_bytes - PACKET_RESERVE_BYTES);
    return DR_OK;
}

enum dr_code dr_sql_undo_check_restorable(const struct dr_sql_undo_check_table *t,
                                          struct dr_sql_condition *out, struct dr_err *err)
{
    struct terms terms;
    const char *reason = NULL;
    begin_terms(&terms, t, out);
    enum dr_code rc = DR_OK;
    if (is_postgres(t->db)) {
        const struct dr_value param[] = {text_value(t->schema), text_value(t->table),
                                         text_value(t->alias != NULL ? t->alias : "")};
        rc = dr_sqldb_catalog_query(t->db, undo_check_constraints_sql, param, 3, take_constraint,
                                    &terms, err);
        reason =
            dr_arena_printf(t->arena, "the server would not take them back under constraint %s",
                            dr_str_text(&terms.names));
        out->remedy = "correct the rows or drop the constraint";
    } else {
        const struct dr_value param[] = {text_value(t->schema), text_value(t->table)};
        rc = dr_sqldb_catalog_query(
            t->db,
            "SELECT COLUMN_NAME, CAST(@@global.max_allowed_packet AS SIGNED), TABLE_NAME FROM "
            "information_schema.COLUMNS WHERE TABLE_SCHEMA = ? AND TABLE_NAME IN (/* each */ ?) "
            "AND "
            "COALESCE(GENERATION_EXPRESSION, '') = '' AND (DATA_TYPE REGEXP "
            "'json|geom|polygon|linestring|multipoint' OR CHARACTER_OCTET_LENGTH + 1024 > "
            "@@global.max_allowed_packet) ORDER BY ORDINAL_POSITION",
            param, 2, take_large_column, &terms, err);
        reason = dr_arena_printf(t->arena,
                                 "they are too large to be put back with max_allowed_packet = "
                                 "%" PRId64,
                                 terms.packet_bytes);
        out->remedy = "raise it";
    }
    return end_terms(&terms, rc, reason, out, err);
}

static enum dr_code take_object_column(void *arg, const struct dr_value *v, uint32_t count,
                                       struct dr_err *err)
{
    struct terms *terms = arg;
    dr_str_addf(&terms->names, "%s%.*s", terms->names.len > 0 ? ", " : "", (int)v[0].len,
                (const char *)v[0].data);
    dr_str_addf(&terms->sql,
                "%sEXISTS (SELECT FROM pg_catalog.pg_largeobject_metadata drover_object WHERE "
                "drover_object.oid = %s.%.*s)",
                terms->sql.len > 0 ? " OR " : "",
                terms->table->alias != NULL ? terms->table->alias : terms->quoted, (int)v[0].len,
                (const char *)v[0].data);
    return DR_OK;
}

enum dr_code dr_sql_undo_check_large_objects(const struct dr_sql_undo_check_table *t,
                                             struct dr_sql_condition *out, struct dr_err *err)
{
    struct terms terms;
    begin_terms(&terms, t, out);
    enum dr_code rc = DR_OK;
    if (is_postgres(t->db)) {
        const struct dr_value param[] = {text_value(t->schema), text_value(t->table)};
        rc = dr_sqldb_catalog_query(
            t->db,
            "SELECT quote_ident(a.attname) FROM pg_catalog.pg_attribute a JOIN pg_catalog.pg_type "
            "y ON y.oid = a.atttypid WHERE a.attrelid = to_regclass(format('%I.%I', ?::text, "
            "?::text)) AND a.attnum > 0 AND NOT a.attisdropped AND 'oid'::regtype IN (y.oid, "
            "y.typbasetype) ORDER BY a.attnum",
            param, 2, take_object_column, &terms, err);
    }
    const char *reason = dr_arena_printf(
        t->arena,
        "rows of %s.%s point to large objects (%s). A large object is neither deleted nor "
        "archived; if vacuumlo or lo_unlink removes it, a rollback will be incomplete",
        t->schema, t->table, dr_str_text(&terms.names));
    return end_terms(&terms, rc, reason, out, err);
}

/* ---- privileges and obstacles ---- */

static const char *find_obstacle(const struct dr_sqldb_info *info, const struct dr_sql_table *t)
{
    if (!t->privileges.may_delete) {
        return "this login may not delete rows";
    }
    if (info->is_read_only) {
        return "the server is read-only";
    }
    if (!t->is_transactional || t->has_foreign_partition) {
        return "the table has no transactions";
    }
    if (dr_sql_table_fires(t, DR_SQL_ON_DELETE | DR_SQL_ON_INSERT)) {
        return "the table has triggers or rules";
    }
    if (t->privileges.may_miss_triggers) {
        return "without the TRIGGER privilege this login cannot see whether the table has triggers";
    }
    bool can_skip_locks =
        info->dialect == DR_SQL_POSTGRES ||
        info->version >= (info->is_mysql ? MYSQL_SKIPS_LOCKS : MARIADB_SKIPS_LOCKS);
    return can_skip_locks ? NULL : "the server cannot skip locked rows";
}

static enum dr_code refuse_privileges(const struct dr_sql_table *t, struct dr_err *err)
{
    bool is_pg = t->dialect == DR_SQL_POSTGRES;
    const char *shown = dr_arena_printf(t->arena, "%s.%s", t->schema, t->name);
    if (!t->privileges.may_insert) {
        return dr_fail(err, DR_REFUSED,
                       "%s: this login could delete its rows but not put them back; run GRANT "
                       "INSERT ON %s TO %s, %s",
                       shown, is_pg ? t->quoted : shown, t->privileges.login, without_undo);
    }
    return dr_fail(err, DR_REFUSED,
                   "%s: this login could not create the table again in a rollback; run GRANT "
                   "CREATE ON %s%s TO %s, %s",
                   shown, is_pg ? "SCHEMA " : "", is_pg ? t->schema : shown, t->privileges.login,
                   without_undo);
}

enum dr_code dr_sql_undo_check_privileges(const struct dr_sql_undo_check_table *t,
                                          bool is_recreated, const char **obstacle_out,
                                          struct dr_err *err)
{
    DR_AUTO(sql_table) struct dr_sql_table *table = NULL;
    *obstacle_out = NULL;
    DR_TRY(dr_sql_table_read(t->db, t->schema, t->table, DR_SQL_STORAGE | DR_SQL_PRIVILEGES, &table,
                             err));
    /* A login that only reads may still look at a plan. */
    struct dr_sql_privileges *may = &table->privileges;
    if (is_recreated && table->dialect == DR_SQL_MARIADB) { /* its catalog cannot tell */
        DR_TRY(dr_sqldb_may_prepare(
            t->db, dr_arena_printf(table->arena, "CREATE TABLE %s (a int)", table->quoted),
            &may->may_create, err));
    }
    if (may->may_delete && (!may->may_insert || (is_recreated && !may->may_create))) {
        return refuse_privileges(table, err);
    }
    *obstacle_out = find_obstacle(dr_sqldb_info(t->db), table);
    return DR_OK;
}

/* ---- the transaction ---- */

/* MariaDB and MySQL have no settings that end with the transaction, so the session's own are kept
 * in variables. MySQL's time limit applies to SELECT only, and its shortest wait is a second. */
#define SAVE_LIMITS(time_limit)                                                                    \
    "SET @drover_row_wait = @@innodb_lock_wait_timeout, @drover_table_wait = "                     \
    "@@lock_wait_timeout, lock_wait_timeout = 1, " time_limit
#define RESET_LIMITS(time_limit)                                                                   \
    "SET innodb_lock_wait_timeout = CAST(IFNULL(@drover_row_wait, @@innodb_lock_wait_timeout) AS " \
    "UNSIGNED), lock_wait_timeout = CAST(IFNULL(@drover_table_wait, @@lock_wait_timeout) AS "      \
    "UNSIGNED), " time_limit " = 0"

static const struct dr_sqldb_setting *find_limits(const struct dr_sqldb *db)
{
    static const struct dr_sqldb_setting postgres = {
        "SELECT set_config('lock_timeout', '100ms', true), set_config('statement_timeout', '5s', "
        "true)",
        NULL};
    static const struct dr_sqldb_setting mariadb = {
        SAVE_LIMITS("innodb_lock_wait_timeout = 0, max_statement_time = 5"),
        RESET_LIMITS("max_statement_time")};
    static const struct dr_sqldb_setting mysql = {
        SAVE_LIMITS("innodb_lock_wait_timeout = 1, max_execution_time = 5000"),
        RESET_LIMITS("max_execution_time")};
    return is_postgres(db) ? &postgres : dr_sqldb_info(db)->is_mysql ? &mysql : &mariadb;
}

enum dr_code dr_sql_undo_check_begin(struct dr_sqldb *db, struct dr_err *err)
{
    DR_TRY(dr_sqldb_begin(db, err));
    return dr_sqldb_exec(db, find_limits(db)->enter, NULL, 0, NULL, err);
}

enum dr_code dr_sql_undo_check_deferred(struct dr_sqldb *db, struct dr_err *err)
{
    return is_postgres(db) ? dr_sqldb_exec(db, "SET CONSTRAINTS ALL IMMEDIATE", NULL, 0, NULL, err)
                           : DR_OK;
}

void dr_sql_undo_check_end(struct dr_sqldb *db)
{
    const char *reset = find_limits(db)->leave;
    dr_sqldb_rollback(db);
    if (reset != NULL && dr_sqldb_is_alive(db)) {
        /* It fails only with the connection, and the next one has the usual settings. */
        DR_UNUSED enum dr_code rc = dr_sqldb_exec(db, reset, NULL, 0, NULL, NULL);
    }
}
