/* SPDX-License-Identifier: Apache-2.0 */
/* What differs between the databases: the statements of a load. Pure. */
#include <text/sql/rows/mariadb_code.sql.h>
#include <text/sql/rows/postgres_changes.sql.h>
#include <text/sql/rows/postgres_code.sql.h>

#include "base/words.h"
#include "sql/rows/rows_private.h"

static const struct sql_dialect dialects[] = {
    [DR_SQL_MARIADB] =
        {
            .lock = "SELECT 1 FROM %s LIMIT 0",
            .insert = "INSERT INTO %s (%s) VALUES ",
            .tuples_open = "(",
            .tuples_close = ")",
            .share_lock = " LOCK IN SHARE MODE",
            .update_lock = " FOR UPDATE",
            .code = mariadb_code_sql,
            .create_scratch = "CREATE TEMPORARY TABLE drover_converted (drover_n INT PRIMARY KEY) "
                              "SELECT 0 AS drover_n, %s FROM %s LIMIT 0",
            .drop_scratch = "DROP TEMPORARY TABLE IF EXISTS drover_converted",
            .changes =
                "SHOW SESSION STATUS WHERE Variable_name IN ('Handler_update', 'Handler_delete')",
        },
    [DR_SQL_POSTGRES] =
        {
            .lock = "LOCK TABLE %s IN ROW EXCLUSIVE MODE",
            .insert = "INSERT INTO %s (%s) OVERRIDING SYSTEM VALUE VALUES ",
            .tuples_open = "(VALUES ",
            .tuples_close = ")",
            .share_lock = " FOR KEY SHARE",
            .update_lock = " FOR NO KEY UPDATE",
            .code = postgres_code_sql,
            .changes = postgres_changes_sql,
        },
    [DR_SQL_SQLITE] =
        {
            /* Overrides a table's ON CONFLICT REPLACE. */
            .insert = "INSERT OR ABORT INTO %s (%s) VALUES ",
            .tuples_open = "(SELECT * FROM (VALUES ",
            .tuples_close = "))",
            .create_scratch =
                "CREATE TEMP TABLE drover_converted AS SELECT 0 AS drover_n, %s FROM %s LIMIT 0",
            .drop_scratch = "DROP TABLE IF EXISTS temp.drover_converted",
            .update_lock = "",
            .code = "SELECT tbl_name, sql, sql, ?, ? FROM sqlite_schema WHERE type = 'trigger'",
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
    return engine != NULL && engine[0] != '\0' && !dr_is_listed(engine, own[dialect]);
}
