/* SPDX-License-Identifier: Apache-2.0 */
/* Questions about a table and its session that several files here ask. Planning thread. */
#include "base/suggest.h"
#include "sql/db/script.h"
#include "sql/select/select_private.h"

enum dr_code selection_find_column(const struct dr_sql_table *t, const char *key, const char *name,
                                   const struct dr_sql_column **out, struct dr_err *err)
{
    *out = dr_sql_table_column(t, name);
    if (*out != nullptr) {
        return DR_OK;
    }
    struct dr_candidates names = {.wanted = name};
    for (uint32_t i = 0; i < t->column_count && !t->column[i].is_rowid; i++) {
        dr_candidates_add(&names, t->column[i].name);
    }
    return dr_fail(err, DR_INPUT, "%s: table %s has no column \"%s\"%s", key, t->name, name,
                   dr_candidates_text(&names));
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

/* SHOW WARNINGS would be prepared, which clears them in MySQL. The first statement also replaces
 * an earlier code, which the second would leave if there is no warning. */
void selection_read_last_warning(struct dr_sql_script *x)
{
    dr_sql_exec(x, "GET DIAGNOSTICS @drover_last = NUMBER, @drover_code = ROW_COUNT");
    dr_sql_exec(x, "GET DIAGNOSTICS CONDITION @drover_last @drover_code = MYSQL_ERRNO");
}

/* In a transaction, a lost connection is an error rather than a new session in UTC. */
enum dr_code selection_enter_zone(struct dr_sqldb *db, const char *zone, struct dr_arena *a,
                                  struct dr_err *err)
{
    const enum dr_dialect dialect = dr_sqldb_info(db)->dialect;
    if (dialect == DR_SQL_SQLITE || zone == nullptr || dr_sqldb_in_transaction(db)) {
        return DR_OK;
    }
    DR_AUTO(script) struct dr_sql_script x = dr_sql_script(db, a, err);
    dr_sql_begin(&x);
    return dr_sql_enter_zone(&x, zone);
}

enum dr_code selection_read_values(struct dr_sqldb *db, const char *zone, const char *sql,
                                   dr_sqldb_row_fn row, void *arg, struct dr_err *err)
{
    if (!dr_sql_has_styles(zone)) {
        return dr_sqldb_query(db, sql, nullptr, 0, row, arg, err);
    }
    DR_AUTO(script) struct dr_sql_script x = dr_sql_script(db, nullptr, err);
    x.entered_zone = zone;
    x.returns_columns = true;
    return dr_sql_each(&x, row, arg, "%s", sql);
}

enum dr_code dr_sql_read_path(struct dr_sqldb *db, struct dr_arena *a, const char **out,
                              struct dr_err *err)
{
    DR_AUTO(script) struct dr_sql_script x = dr_sql_script(db, a, err);
    *out = dr_sql_string(&x, "SELECT coalesce(string_agg(quote_ident(name), ', '), "
                             "'pg_catalog') FROM unnest(current_schemas(false)) name");
    return x.rc;
}

enum dr_code dr_sql_query_in(struct dr_sqldb *db, const char *zone, const char *path,
                             const char *sql, dr_sqldb_row_fn row, void *arg, struct dr_err *err)
{
    DR_AUTO(script) struct dr_sql_script x = dr_sql_script(db, nullptr, err);
    const char *usual = nullptr;
    if (x.dialect != DR_SQL_SQLITE && zone != nullptr && path != nullptr) {
        DR_TRY(dr_sql_read_path(db, x.arena, &usual, err));
        x.setting.enter =
            dr_sql_format(&x, "SET TimeZone = '%s';\nSET search_path = %s", zone, path);
        x.setting.leave = dr_sql_format(&x, "SET TimeZone = 'UTC';\nSET search_path = %s", usual);
    } else if (x.dialect != DR_SQL_SQLITE) {
        x.zone = zone;
    }
    return dr_sql_each(&x, row, arg, "%s", sql);
}
