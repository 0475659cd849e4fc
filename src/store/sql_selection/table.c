/* SPDX-License-Identifier: Apache-2.0 */
/* Questions about a table and its session that several files here ask. Planning thread. */
#include "store/sql_selection/sql_selection_private.h"

enum dr_code selection_find_column(const struct dr_sql_table *t, const char *key, const char *name,
                                   const struct dr_sql_column **out, struct dr_err *err)
{
    *out = dr_sql_table_column(t, name);
    return *out != NULL
               ? DR_OK
               : dr_fail(err, DR_INPUT, "%s: table %s has no column \"%s\"", key, t->name, name);
}

bool selection_leads_index(const struct dr_sql_table *t, const struct dr_sql_column *c)
{
    bool is_so = c->is_rowid;
    for (uint32_t i = 0; i < t->index_count; i++) {
        is_so =
            is_so || (t->index[i].part_count > 0 && t->index[i].part[0].column == c - t->column);
    }
    return is_so;
}

/* In a transaction, a lost connection is an error rather than a new session in UTC. */
enum dr_code selection_enter_zone(struct dr_sqldb *db, const char *zone, struct dr_arena *a,
                                  struct dr_err *err)
{
    const enum dr_dialect dialect = dr_sqldb_info(db)->dialect;
    if (dialect == DR_SQL_SQLITE || zone == NULL || dr_sqldb_in_transaction(db)) {
        return DR_OK;
    }
    const char *sql = dr_arena_printf(
        a, "SET %s = '%s'", dialect == DR_SQL_POSTGRES ? "LOCAL TimeZone" : "time_zone", zone);
    enum dr_code rc = sql == NULL ? dr_fail_nomem(err) : dr_sqldb_begin(db, err);
    return rc == DR_OK ? dr_sqldb_exec(db, sql, NULL, 0, NULL, err) : rc;
}
