/* SPDX-License-Identifier: Apache-2.0 */
/* What differs between the databases: statements, and the names of types. Pure. */
#include <string.h>
#include <text/store/sql_rows/catalog/mariadb_columns.sql.h>
#include <text/store/sql_rows/catalog/mariadb_parents.sql.h>
#include <text/store/sql_rows/catalog/mariadb_table.sql.h>
#include <text/store/sql_rows/catalog/mariadb_triggers.sql.h>
#include <text/store/sql_rows/catalog/mariadb_uniques.sql.h>
#include <text/store/sql_rows/catalog/postgres_columns.sql.h>
#include <text/store/sql_rows/catalog/postgres_parents.sql.h>
#include <text/store/sql_rows/catalog/postgres_table.sql.h>
#include <text/store/sql_rows/catalog/postgres_triggers.sql.h>
#include <text/store/sql_rows/catalog/postgres_uniques.sql.h>
#include <text/store/sql_rows/catalog/sqlite_columns.sql.h>
#include <text/store/sql_rows/catalog/sqlite_parents.sql.h>
#include <text/store/sql_rows/catalog/sqlite_table.sql.h>
#include <text/store/sql_rows/catalog/sqlite_triggers.sql.h>
#include <text/store/sql_rows/catalog/sqlite_uniques.sql.h>

#include "store/sql_rows/sql_rows_private.h"

static const struct sql_dialect dialects[] = {
    [DR_SQL_MARIADB] =
        {
            .table = mariadb_table_sql,
            .columns = mariadb_columns_sql,
            .uniques = mariadb_uniques_sql,
            .parents = mariadb_parents_sql,
            .triggers = mariadb_triggers_sql,
            .lock = "SELECT 1 FROM %s LIMIT 0",
            .insert = "INSERT INTO %s (%s) VALUES ",
            .tuples_open = "(",
            .tuples_close = ")",
            .share_lock = " LOCK IN SHARE MODE",
            .create_scratch = "CREATE TEMPORARY TABLE drover_converted (drover_n INT PRIMARY KEY) "
                              "SELECT 0 AS drover_n, %s FROM %s LIMIT 0",
            .drop_scratch = "DROP TEMPORARY TABLE IF EXISTS drover_converted",
            .ignores_case = true,
        },
    [DR_SQL_POSTGRES] =
        {
            .table = postgres_table_sql,
            .columns = postgres_columns_sql,
            .uniques = postgres_uniques_sql,
            .parents = postgres_parents_sql,
            .triggers = postgres_triggers_sql,
            .lock = "LOCK TABLE %s IN ROW EXCLUSIVE MODE",
            .insert = "INSERT INTO %s (%s) OVERRIDING SYSTEM VALUE VALUES ",
            .tuples_open = "(VALUES ",
            .tuples_close = ")",
            .share_lock = " FOR KEY SHARE",
        },
    [DR_SQL_SQLITE] =
        {
            .table = sqlite_table_sql,
            .columns = sqlite_columns_sql,
            .uniques = sqlite_uniques_sql,
            .parents = sqlite_parents_sql,
            .triggers = sqlite_triggers_sql,
            /* Overrides a table's ON CONFLICT REPLACE. */
            .insert = "INSERT OR ABORT INTO %s (%s) VALUES ",
            .tuples_open = "(SELECT * FROM (VALUES ",
            .tuples_close = "))",
            .create_scratch =
                "CREATE TEMP TABLE drover_converted AS SELECT 0 AS drover_n, %s FROM %s LIMIT 0",
            .drop_scratch = "DROP TABLE IF EXISTS temp.drover_converted",
            .ignores_case = true,
        },
};

const struct sql_dialect *sql_rows_dialect(enum dr_dialect dialect)
{
    return &dialects[dialect];
}

bool sql_rows_is_foreign(enum dr_dialect dialect, const char *engine)
{
    static const char *const own[] = {[DR_SQL_MARIADB] = "mariadb mysql",
                                      [DR_SQL_POSTGRES] = "postgresql",
                                      [DR_SQL_SQLITE] = "sqlite"};
    return engine != NULL && engine[0] != '\0' && !sql_rows_is_listed(engine, own[dialect]);
}

bool sql_rows_is_listed(const char *word, const char *list)
{
    size_t length = strlen(word);
    for (const char *at = list; length > 0 && (at = strstr(at, word)) != NULL; at++) {
        if ((at == list || at[-1] == ' ') && (at[length] == ' ' || at[length] == '\0')) {
            return true;
        }
    }
    return false;
}

/* By SQLite's rules of affinity. Any column may still hold a value of any type. */
static enum dr_logical_type sqlite_logical(const char *type)
{
    static const struct {
        const char *part;
        enum dr_logical_type logical;
    } rules[] = {
        {"int", DR_LOGICAL_INTEGER}, {"char", DR_LOGICAL_TEXT},     {"clob", DR_LOGICAL_TEXT},
        {"text", DR_LOGICAL_TEXT},   {"blob", DR_LOGICAL_BINARY},   {"real", DR_LOGICAL_FLOAT},
        {"floa", DR_LOGICAL_FLOAT},  {"doub", DR_LOGICAL_FLOAT},    {"dec", DR_LOGICAL_DECIMAL},
        {"num", DR_LOGICAL_DECIMAL}, {"rowid", DR_LOGICAL_INTEGER},
    };
    for (size_t i = 0; i < sizeof rules / sizeof rules[0]; i++) {
        if (strstr(type, rules[i].part) != NULL) {
            return rules[i].logical;
        }
    }
    return DR_LOGICAL_OTHER;
}

enum dr_logical_type sql_rows_logical(enum dr_dialect dialect, const char *base_type)
{
    static const struct {
        enum dr_logical_type logical;
        const char *mariadb, *postgres;
    } types[] = {
        {DR_LOGICAL_INTEGER, "tinyint smallint mediumint int bigint year", "int2 int4 int8"},
        {DR_LOGICAL_DECIMAL, "decimal", "numeric"},
        {DR_LOGICAL_FLOAT, "float double", "float4 float8"},
        {DR_LOGICAL_BOOLEAN, "", "bool"},
        {DR_LOGICAL_TEXT, "char varchar tinytext text mediumtext longtext enum set",
         "text varchar bpchar name citext"},
        {DR_LOGICAL_BINARY, "binary varbinary tinyblob blob mediumblob longblob bit", "bytea"},
        {DR_LOGICAL_DATE, "date", "date"},
        {DR_LOGICAL_TIME, "time", "time"},
        {DR_LOGICAL_TIMESTAMP, "datetime", "timestamp"},
        {DR_LOGICAL_TIMESTAMPTZ, "timestamp", "timestamptz"},
        {DR_LOGICAL_JSON, "json", "json jsonb"},
        {DR_LOGICAL_UUID, "uuid", "uuid"},
    };
    if (dialect == DR_SQL_SQLITE) {
        return sqlite_logical(base_type);
    }
    for (size_t i = 0; i < sizeof types / sizeof types[0]; i++) {
        if (sql_rows_is_listed(base_type,
                               dialect == DR_SQL_MARIADB ? types[i].mariadb : types[i].postgres)) {
            return types[i].logical;
        }
    }
    return DR_LOGICAL_OTHER;
}
