/* SPDX-License-Identifier: Apache-2.0 */
/* Questions about a table and its session that several files here ask. Planning thread. */
#include "sql/select/select_private.h"

enum { BLOCK_BYTES = 1024 };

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
    bool is_leading = c->is_rowid;
    for (uint32_t i = 0; i < t->index_count; i++) {
        is_leading = is_leading ||
                     (t->index[i].part_count > 0 && t->index[i].part[0].column == c - t->column);
    }
    return is_leading;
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
    DR_TRY(dr_sqldb_begin(db, err));
    return dr_sqldb_exec(db, sql, NULL, 0, NULL, err);
}

enum dr_code dr_sql_read_path(struct dr_sqldb *db, struct dr_arena *a, const char **out,
                              struct dr_err *err)
{
    struct dr_value path;
    bool is_found = false;
    enum dr_code rc = dr_sqldb_value(db,
                                     "SELECT coalesce(string_agg(quote_ident(name), ', '), "
                                     "'pg_catalog') FROM unnest(current_schemas(false)) name",
                                     NULL, 0, a, &path, &is_found, err);
    *out = path.data;
    return rc;
}

enum dr_code dr_sql_query_in(struct dr_sqldb *db, const char *zone, const char *path,
                             const char *sql, dr_sqldb_row_fn row, void *arg, struct dr_err *err)
{
    const enum dr_dialect dialect = dr_sqldb_info(db)->dialect;
    const char *usual = NULL;
    struct dr_sqldb_setting s = {0};
    if (dialect == DR_SQL_SQLITE || zone == NULL) {
        return dr_sqldb_query(db, sql, NULL, 0, row, arg, err);
    }
    DR_AUTO(arena) struct dr_arena *a = dr_arena_create(BLOCK_BYTES);
    DR_TRY(path == NULL ? DR_OK : dr_sql_read_path(db, a, &usual, err));
    if (path != NULL) {
        s.enter = dr_arena_printf(a, "SET TimeZone = '%s';\nSET search_path = %s", zone, path);
        s.leave = dr_arena_printf(a, "SET TimeZone = 'UTC';\nSET search_path = %s", usual);
    } else {
        const bool is_postgres = dialect == DR_SQL_POSTGRES;
        s.enter = dr_arena_printf(a, "SET %s = '%s'", is_postgres ? "TimeZone" : "time_zone", zone);
        s.leave = is_postgres ? "SET TimeZone = 'UTC'" : "SET time_zone = '+00:00'";
    }
    return dr_sqldb_run_with(db, &s, sql, NULL, 0, NULL, row, arg, err);
}
