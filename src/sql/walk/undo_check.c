/* SPDX-License-Identifier: Apache-2.0 */
/* Implements sql/walk/undo_check.h. Nothing here changes a row. */
#include "sql/walk/undo_check.h"

#include <inttypes.h>
#include <text/sql/walk/undo_check_constraints.sql.h>

#include "base/json_build.h"
#include "base/words.h"
#include "data/consent.h"
#include "data/decision.h"
#include "sql/db/script.h"
#include "sql/db/sqldb_catalog.h"
#include "sql/table/table.h"
#include "sql/text/sqltext.h"

constexpr int PACKET_RESERVE_BYTES = 1024; /* for the protocol's own headers */
constexpr int MARIADB_SKIPS_LOCKS = 100600;
constexpr int MYSQL_SKIPS_LOCKS = 80001;

static const char typed_json[] =
    "have dates, decimals or binary strings in JSON, which would come back as other values";
static const char without_undo[] = "or use --irreversible, which gives up the undo";

static bool is_postgres(const struct dr_sqldb *db)
{
    return dr_sqldb_info(db)->dialect == DR_SQL_POSTGRES;
}

/* ---- conditions ---- */

/* A script whose next statement asks the catalog about the table. */
static struct dr_sql_script ask_about(const struct dr_sql_undo_check_table *t, struct dr_err *err)
{
    struct dr_sql_script x = dr_sql_script(t->db, t->arena, err);
    x.is_remembered = true;
    dr_sql_bind_text(&x, t->schema);
    dr_sql_bind_text(&x, t->table);
    return x;
}

static void require_constraints(struct dr_sql_script *x, const char *alias,
                                struct dr_sql_condition *out)
{
    DR_AUTO(str) struct dr_str sql = {};
    DR_AUTO(str) struct dr_str names = {};
    dr_sql_bind_text(x, dr_or_empty(alias));
    const struct dr_sql_rows rows = dr_sql_query(x, "%s", undo_check_constraints_sql);
    for (size_t i = 0; i < rows.count; i++) {
        dr_str_addf(&names, "%s%s", i == 0 ? "" : ", ", dr_sql_cell(&rows, i, 0));
        dr_str_add(&sql, i == 0 ? "" : " AND ");
        dr_sql_add_where(&sql, dr_sql_cell(&rows, i, 1));
    }
    if (rows.count > 0) {
        out->sql = dr_sql_format(x, "(%s)", sql.data);
        out->reason =
            dr_sql_format(x, "the server would not take them back under constraint %s", names.data);
    }
    out->remedy = "correct the rows or drop the constraint";
}

/* MySQL's JSON can hold dates, decimals and binary strings, but is archived as text. Read back,
 * such a value has another type or other digits. */
static void require_plain_json(struct dr_sql_script *x, const char *column, struct dr_str *sql)
{
    const char *again =
        dr_sql_format(x, "CAST(CAST(%s AS CHAR CHARACTER SET utf8mb4) AS JSON)", column);
    dr_str_addf(sql, " AND %s <=> %s AND CAST(%s AS BINARY) <=> CAST(%s AS BINARY)", column, again,
                column, again);
}

static void limit_values(struct dr_sql_script *x, struct dr_sql_condition *out)
{
    DR_AUTO(str) struct dr_str sql = {};
    bool has_json = false;
    const struct dr_sql_rows rows = dr_sql_query(
        x, "SELECT COLUMN_NAME, CAST(@@global.max_allowed_packet AS SIGNED), CAST(DATA_TYPE = "
           "'json' AS SIGNED), TABLE_NAME FROM "
           "information_schema.COLUMNS WHERE TABLE_SCHEMA = ? AND TABLE_NAME IN (/* each */ ?) "
           "AND COALESCE(GENERATION_EXPRESSION, '') = '' AND (DATA_TYPE REGEXP "
           "'json|geom|polygon|linestring|multipoint' OR CHARACTER_OCTET_LENGTH + 1024 > "
           "@@global.max_allowed_packet) ORDER BY ORDINAL_POSITION");
    for (size_t i = 0; i < rows.count; i++) {
        dr_str_addf(&sql, "%sIFNULL(LENGTH(%s), 0) <= %" PRId64, i == 0 ? "" : " AND ",
                    dr_sql_name(x, dr_sql_cell(&rows, i, 0)),
                    rows.at[i][1].number - PACKET_RESERVE_BYTES);
        if (rows.at[i][2].number == 1) {
            require_plain_json(x, dr_sql_name(x, dr_sql_cell(&rows, i, 0)), &sql);
            has_json = true;
        }
    }
    if (rows.count > 0) {
        out->sql = dr_sql_format(x, "(%s)", sql.data);
        out->reason = dr_sql_format(
            x, "they are too large to be put back with max_allowed_packet = %" PRId64 "%s%s",
            rows.at[0][1].number, has_json ? ", or " : "", has_json ? typed_json : "");
    }
    out->remedy = has_json ? "raise the limit, or store such values as strings" : "raise it";
}

enum dr_code dr_sql_undo_check_restorable(const struct dr_sql_undo_check_table *t,
                                          struct dr_sql_condition *out, struct dr_err *err)
{
    DR_AUTO(script) struct dr_sql_script x = ask_about(t, err);
    *out = (struct dr_sql_condition){};
    if (x.is_pg) {
        require_constraints(&x, t->alias, out);
    } else {
        limit_values(&x, out);
    }
    return x.rc;
}

struct dr_sql_condition dr_sql_undo_check_update(struct dr_sql_script *x,
                                                 const struct dr_sql_table *t, const char *mask)
{
    DR_AUTO(str) struct dr_str sql = {};
    DR_AUTO(json) json_t *set = x->info->is_mysql ? json_loads(mask, 0, nullptr) : nullptr;
    DR_JSON_MEMBERS (name, value, set) {
        const struct dr_sql_column *c = dr_sql_table_column(t, name);
        if (c != nullptr && dr_is_same_text(c->base_type, "json")) {
            require_plain_json(x, c->quoted, &sql);
        }
    }
    if (sql.len == 0) {
        return (struct dr_sql_condition){};
    }
    return (struct dr_sql_condition){.sql = dr_sql_format(x, "(TRUE%s)", sql.data),
                                     .reason = dr_sql_format(x, "they %s", typed_json),
                                     .remedy = "leave those rows out of the condition"};
}

enum dr_code dr_sql_undo_check_refuse_update(const char *table, const struct dr_sql_condition *c,
                                             struct dr_err *err)
{
    return DR_REFUSE_WITHOUT(
        DR_CONSENT_MISFITS, err,
        "%s: a rollback could not restore some rows, because %s; %s, or set ‹allow_misfits›: true",
        table, c->reason, c->remedy);
}

enum dr_code dr_sql_undo_check_large_objects(const struct dr_sql_undo_check_table *t,
                                             struct dr_sql_condition *out, struct dr_err *err)
{
    DR_AUTO(script) struct dr_sql_script x = ask_about(t, err);
    DR_AUTO(str) struct dr_str sql = {};
    DR_AUTO(str) struct dr_str names = {};
    *out = (struct dr_sql_condition){};
    if (!x.is_pg) {
        return DR_OK;
    }
    const char *table = t->alias != nullptr ? t->alias : dr_sql_table_name(&x, t->schema, t->table);
    const struct dr_sql_rows rows = dr_sql_query(
        &x, "SELECT quote_ident(a.attname) FROM pg_catalog.pg_attribute a JOIN pg_catalog.pg_type "
            "y ON y.oid = a.atttypid WHERE a.attrelid = to_regclass(format('%%I.%%I', ?::text, "
            "?::text)) AND a.attnum > 0 AND NOT a.attisdropped AND 'oid'::regtype IN (y.oid, "
            "y.typbasetype) ORDER BY a.attnum");
    for (size_t i = 0; i < rows.count; i++) {
        dr_str_addf(&names, "%s%s", i == 0 ? "" : ", ", dr_sql_cell(&rows, i, 0));
        dr_str_addf(&sql,
                    "%sEXISTS (SELECT FROM pg_catalog.pg_largeobject_metadata drover_object WHERE "
                    "drover_object.oid = %s.%s)",
                    i == 0 ? "" : " OR ", table, dr_sql_cell(&rows, i, 0));
    }
    if (rows.count > 0) {
        out->sql = dr_sql_format(&x, "(%s)", sql.data);
        out->reason = dr_sql_format(
            &x,
            "rows of %s.%s point to large objects (%s). A large object is neither deleted nor "
            "archived; if vacuumlo or lo_unlink removes it, a rollback will be incomplete",
            t->schema, t->table, names.data);
    }
    return x.rc;
}

void dr_sql_undo_check_doubt(const struct dr_sql_undo_check_table *t, const char *topic,
                             const char *reason, bool allows_misfits, struct dr_warnings *warnings)
{
    const char *table = dr_arena_printf(t->arena, "%s.%s", t->schema, t->table);
    if (allows_misfits) {
        dr_report_permitted(warnings, DR_LOSS_INCOMPLETE_UNDO, "allow_misfits", "%s: %s", table,
                            reason);
    } else {
        dr_require_decision(warnings, DR_LOSS_INCOMPLETE_UNDO, topic, table,
                            "%s. You can leave those rows out of the condition", reason);
    }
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
    if (t->privileges.may_miss_triggers) {
        return "without the TRIGGER privilege this login cannot see whether the table has triggers";
    }
    bool can_skip_locks =
        info->dialect == DR_SQL_POSTGRES ||
        info->version >= (info->is_mysql ? MYSQL_SKIPS_LOCKS : MARIADB_SKIPS_LOCKS);
    return can_skip_locks ? nullptr : "the server cannot skip locked rows";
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
    DR_AUTO(sql_table) struct dr_sql_table *table = nullptr;
    *obstacle_out = nullptr;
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
        nullptr};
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
    return dr_sqldb_exec(db, find_limits(db)->enter, nullptr, 0, nullptr, err);
}

enum dr_code dr_sql_undo_check_deferred(struct dr_sqldb *db, struct dr_err *err)
{
    return is_postgres(db)
               ? dr_sqldb_exec(db, "SET CONSTRAINTS ALL IMMEDIATE", nullptr, 0, nullptr, err)
               : DR_OK;
}

void dr_sql_undo_check_end(struct dr_sqldb *db)
{
    const char *reset = find_limits(db)->leave;
    dr_sqldb_rollback(db);
    if (reset != nullptr && dr_sqldb_is_alive(db)) {
        /* It fails only with the connection, and the next one has the usual settings. */
        DR_UNUSED enum dr_code rc = dr_sqldb_exec(db, reset, nullptr, 0, nullptr, nullptr);
    }
}
