/* SPDX-License-Identifier: Apache-2.0 */
/* Asks SQLite whether it gives a table's keys out twice. On the thread of the connection. */
#include "sql/table/rowid.h"

#include <string.h>
#include <strings.h>

enum dr_code dr_sql_table_reuses_keys(struct dr_sqldb *db, const struct dr_sql_table *t,
                                      bool *reuses_out, struct dr_err *err)
{
    *reuses_out = false;
    if (t->dialect != DR_SQL_SQLITE || t->key.count != 1 || t->is_without_rowid) {
        return DR_OK;
    }
    const struct dr_sql_column *key = &t->column[t->key.at[0]];
    if (!key->is_rowid && strcasecmp(key->type, "INTEGER") != 0) {
        return DR_OK;
    }
    const struct dr_value name = {.type = DR_V_TEXT, .data = t->name, .len = strlen(t->name)};
    return dr_sqldb_value(db,
                          "SELECT 1 FROM sqlite_schema WHERE type = 'table' AND name = ? COLLATE "
                          "NOCASE AND sql NOT LIKE '%AUTOINCREMENT%'",
                          &name, 1, nullptr, &(struct dr_value){}, reuses_out, err);
}
