/* SPDX-License-Identifier: Apache-2.0 */
/* What differs between the databases. Constants only. */
#include "jobs/sql_family/db_private.h"

#include <text/jobs/sql_family/sql/mariadb_columns.sql.h>
#include <text/jobs/sql_family/sql/mariadb_indexes.sql.h>
#include <text/jobs/sql_family/sql/mariadb_links.sql.h>
#include <text/jobs/sql_family/sql/mariadb_stamp.sql.h>
#include <text/jobs/sql_family/sql/mariadb_table.sql.h>
#include <text/jobs/sql_family/sql/mariadb_tenants.sql.h>
#include <text/jobs/sql_family/sql/postgres_columns.sql.h>
#include <text/jobs/sql_family/sql/postgres_indexes.sql.h>
#include <text/jobs/sql_family/sql/postgres_links.sql.h>
#include <text/jobs/sql_family/sql/postgres_stamp.sql.h>
#include <text/jobs/sql_family/sql/postgres_table.sql.h>
#include <text/jobs/sql_family/sql/postgres_tenants.sql.h>
#include <text/jobs/sql_family/sql/sqlite_columns.sql.h>
#include <text/jobs/sql_family/sql/sqlite_indexes.sql.h>
#include <text/jobs/sql_family/sql/sqlite_links.sql.h>
#include <text/jobs/sql_family/sql/sqlite_table.sql.h>

static const struct fam_dialect dialects[] = {
    {
        .engine = FAM_MARIADB,
        .links = mariadb_links_sql,
        .table = mariadb_table_sql,
        .columns = mariadb_columns_sql,
        .indexes = mariadb_indexes_sql,
        .tenants = mariadb_tenants_sql,
        .stamp = mariadb_stamp_sql,
        .lock = " FOR UPDATE",
        .same = "<=>",
        .update = "UPDATE",
        .tuples_open = "(",
        .tuples_close = ")",
        .set_zone = "SET time_zone",
        .utc = "+00:00",
        .brief_wait = "SET innodb_lock_wait_timeout = IF(@@version LIKE '%Maria%', 0, 1)",
        .long_wait = "SET innodb_lock_wait_timeout = 1",
        .checks_off = "SET foreign_key_checks = 0",
        .checks_on = "SET foreign_key_checks = 1",
    },
    {
        .engine = FAM_POSTGRES,
        .links = postgres_links_sql,
        .table = postgres_table_sql,
        .columns = postgres_columns_sql,
        .indexes = postgres_indexes_sql,
        .tenants = postgres_tenants_sql,
        .stamp = postgres_stamp_sql,
        .quick_plans = "SET join_collapse_limit = 1",
        .full_plans = "RESET join_collapse_limit",
        .temp_schema = "pg_temp",
        .lock = " FOR UPDATE",
        .same = "IS NOT DISTINCT FROM",
        .update = "UPDATE",
        .tuples_open = "(VALUES ",
        .tuples_close = ")",
        .set_zone = "SET TimeZone",
        .utc = "UTC",
        /* Both are below the default deadlock_timeout, so that the purge gives way first. */
        .brief_wait = "SET lock_timeout = 50",
        .long_wait = "SET lock_timeout = 500",
        .use_indexes = "SET LOCAL enable_seqscan = off",
    },
    {
        .engine = FAM_SQLITE,
        .links = sqlite_links_sql,
        .table = sqlite_table_sql,
        .columns = sqlite_columns_sql,
        .indexes = sqlite_indexes_sql,
        .tenants = "SELECT t.name FROM pragma_table_list t, pragma_table_xinfo(t.name) c WHERE "
                   "t.schema = ? AND t.type = 'table' AND c.name = ? COLLATE NOCASE ORDER BY 1",
        .stamp = "PRAGMA schema_version",
        .temp_schema = "temp",
        .lock = "",
        .same = "IS",
        .update = "UPDATE OR ABORT", /* overrides a table's ON CONFLICT REPLACE */
        .tuples_open = "(SELECT * FROM (VALUES ",
        .tuples_close = "))",
    },
};

const struct fam_dialect *fam_dialect_of(enum fam_engine engine)
{
    return &dialects[engine];
}
