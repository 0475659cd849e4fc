/* SPDX-License-Identifier: Apache-2.0 */
/* What differs between the databases. Constants only. */
#include "jobs/sql/family/db_private.h"

static const struct family_dialect dialects[] = {
    {
        .engine = DR_SQL_MARIADB,
        .tables = "SELECT DISTINCT table_name FROM information_schema.columns WHERE table_schema = "
                  "? AND ? IN ('', column_name) ORDER BY 1",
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
        .engine = DR_SQL_POSTGRES,
        .tables = "SELECT DISTINCT relname FROM pg_class c JOIN pg_namespace n ON n.oid = "
                  "relnamespace JOIN pg_attribute ON attrelid = c.oid WHERE nspname = ? AND "
                  "?::text IN ('', attname::text) AND attnum > 0 AND relkind IN ('r', 'p') AND NOT "
                  "relispartition ORDER BY 1",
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
        .engine = DR_SQL_SQLITE,
        .tables =
            "SELECT DISTINCT t.name FROM pragma_table_list t, pragma_table_xinfo(t.name) c WHERE "
            "t.schema = ? AND t.type = 'table' AND ? COLLATE NOCASE IN ('', c.name) ORDER BY 1",
        .temp_schema = "temp",
        .lock = "",
        .same = "IS",
        .update = "UPDATE OR ABORT", /* overrides a table's ON CONFLICT REPLACE */
        .tuples_open = "(SELECT * FROM (VALUES ",
        .tuples_close = "))",
    },
};

const struct family_dialect *family_dialect_of(enum dr_dialect engine)
{
    return &dialects[engine];
}
