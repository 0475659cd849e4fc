/* SPDX-License-Identifier: Apache-2.0 */
/* How much space a table's rows take, and what returns it to the disk. Blocks on the connection. */
#include <string.h>
#include <text/sql/table/catalog/postgres_size.sql.h>
#include <text/sql/table/catalog/sqlite_size.sql.h>

#include "sql/db/sqldb_catalog.h"
#include "sql/table/table.h"
#include "store/relational.h"
#include "store/store.h"

static const struct {
    const char *query, *remedy;
} dialects[] = {
    [DR_SQL_MARIADB] = {"SELECT CAST(DATA_LENGTH + INDEX_LENGTH AS SIGNED), CAST(TABLE_ROWS AS "
                        "SIGNED), 1, TABLE_NAME FROM information_schema.TABLES WHERE "
                        "TABLE_SCHEMA = ? AND TABLE_NAME IN (/* each */ ?)",
                        "OPTIMIZE TABLE gives it back to the disk, and needs room for a copy"},
    [DR_SQL_POSTGRES] =
        {postgres_size_sql,
         "new rows can use it after the next vacuum; pg_repack gives it back to the "
         "disk, and so does VACUUM FULL, which locks the table"},
    [DR_SQL_SQLITE] = {sqlite_size_sql,
                       "VACUUM gives it back to the disk, and locks the file meanwhile"},
};

static enum dr_code take_size(void *arg, const struct dr_value *v, uint32_t count,
                              struct dr_err *err)
{
    struct dr_table_size *size = arg;
    size->bytes = v[0].type == DR_V_INT ? (uint64_t)v[0].i : 0;
    size->rows = v[1].type == DR_V_INT ? (uint64_t)v[1].i : 0;
    size->may_analyze = v[2].type == DR_V_INT && v[2].i != 0;
    return DR_OK;
}

enum dr_code dr_sql_table_measure(struct dr_sqldb *db, struct dr_table_size *size,
                                  struct dr_err *err)
{
    const enum dr_dialect dialect = dr_sqldb_info(db)->dialect;
    const struct dr_value names[] = {
        {.type = DR_V_TEXT, .data = size->schema, .len = strlen(size->schema)},
        {.type = DR_V_TEXT, .data = size->table, .len = strlen(size->table)}};
    size->remedy = dialects[dialect].remedy;
    size->is_sample = dialect == DR_SQL_SQLITE;
    size->may_analyze = true;
    enum dr_code rc =
        dr_sqldb_catalog_query(db, dialects[dialect].query, names, 2, take_size, size, err);
    if (rc != DR_OK && rc != DR_NOMEM && dialect == DR_SQL_SQLITE) { /* built without dbstat */
        dr_err_clear(err);
        return DR_OK;
    }
    DR_TRY(rc);
    if (size->asks_analyze && dialect == DR_SQL_MARIADB) {
        DR_AUTO(sql_table) struct dr_sql_table *t = nullptr;
        rc = dr_sql_table_read(db, size->schema, size->table, DR_SQL_PRIVILEGES, &t, err);
        size->may_analyze = t != nullptr && t->privileges.may_insert;
    }
    return rc;
}
