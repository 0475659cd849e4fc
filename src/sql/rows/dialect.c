/* SPDX-License-Identifier: Apache-2.0 */
/* What a load asks each database's catalog, and how archives name the databases. Pure. */
#include <text/sql/rows/mariadb_code.sql.h>
#include <text/sql/rows/mariadb_written.sql.h>
#include <text/sql/rows/postgres_changes.sql.h>
#include <text/sql/rows/postgres_code.sql.h>
#include <text/sql/rows/postgres_written.sql.h>

#include "sql/rows/rows_private.h"

const struct sql_rows_catalog *sql_rows_catalog(enum dr_dialect dialect)
{
    static const struct sql_rows_catalog catalogs[] = {
        [DR_SQL_MARIADB] =
            {mariadb_code_sql,
             "SHOW SESSION STATUS WHERE Variable_name IN ('Handler_update', 'Handler_delete')",
             mariadb_written_sql},
        [DR_SQL_POSTGRES] = {postgres_code_sql, postgres_changes_sql, postgres_written_sql},
        [DR_SQL_SQLITE] =
            {"SELECT tbl_name, sql, sql, name, ?, ? FROM sqlite_schema WHERE type = 'trigger'"},
    };
    return &catalogs[dialect];
}

bool sql_rows_is_foreign(enum dr_dialect dialect, const char *engine)
{
    enum dr_dialect own = dialect;
    return engine != nullptr && engine[0] != '\0' &&
           (!dr_sql_find_dialect(engine, &own) || own != dialect);
}
