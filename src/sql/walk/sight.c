/* SPDX-License-Identifier: Apache-2.0 */
/* Implements sql/walk/sight.h. */
#include "sql/walk/sight.h"

#include <stdio.h>
#include <string.h>
#include <text/sql/walk/sight_insertable.sql.h>
#include <text/sql/walk/sight_policies.sql.h>
#include <text/sql/walk/sight_tables.sql.h>

#include "base/str.h"
#include "sql/text/sqltext.h"

enum { SIGHT_BYTES = 72, RELATION_BYTES = 256 };

static enum dr_code ask(struct dr_sqldb *db, const char *sql, const char *schema, const char *table,
                        dr_sqldb_row_fn row, void *arg, struct dr_err *err)
{
    const struct dr_value param[] = {{.type = DR_V_TEXT, .data = schema, .len = strlen(schema)},
                                     {.type = DR_V_TEXT, .data = table, .len = strlen(table)}};
    return dr_sqldb_info(db)->dialect == DR_SQL_POSTGRES
               ? dr_sqldb_query(db, sql, param, 2, row, arg, err)
               : DR_OK;
}

static enum dr_code take_sight(void *arg, const struct dr_value *v, uint32_t count,
                               struct dr_err *err)
{
    (void)snprintf(arg, SIGHT_BYTES, "%.*s", (int)v->len, (const char *)v->data);
    return DR_OK;
}

static enum dr_code take_condition(void *arg, const struct dr_value *v, uint32_t count,
                                   struct dr_err *err)
{
    dr_str_addn(arg, v->data, v->len);
    return DR_OK;
}

enum dr_code dr_sql_sight_misfits(const struct dr_sql_undo_check_table *t,
                                  struct dr_sql_condition *out, struct dr_err *err)
{
    DR_AUTO(str) struct dr_str text = {0};
    DR_AUTO(str) struct dr_str sql = {0};
    enum dr_code rc =
        ask(t->db, sight_insertable_sql, t->schema, t->table, take_condition, &text, err);
    *out = (struct dr_sql_condition){
        .reason = "row security may not let this login put some of the rows back (WITH CHECK); a "
                  "rollback would list them as misfits"};
    DR_TRY(rc);
    if (text.len > 0) {
        dr_sql_add_where(&sql, dr_str_text(&text));
        out->sql = dr_arena_strdup(t->arena, dr_str_text(&sql));
    }
    return DR_OK;
}

struct subqueries {
    const char *where;
    const char *table;
    json_t *moment;
};

static enum dr_code warn_if_read(void *arg, const struct dr_value *v, uint32_t count,
                                 struct dr_err *err)
{
    const struct subqueries *s = arg;
    char name[RELATION_BYTES];
    (void)snprintf(name, sizeof name, "%.*s", (int)v[0].len, (const char *)v[0].data);
    if (strcmp(name, s->table) == 0 || !dr_sql_reads_table(s->where, name)) {
        return DR_OK;
    }
    const char *before = dr_json_get_text(s->moment, "warning");
    json_t *warning = json_sprintf(
        "%s%srow security applies to %.*s, which the expression reads: it finds only the rows that "
        "this login sees, so NOT EXISTS or NOT IN may select too much",
        before == NULL ? "" : before, before == NULL ? "" : "; ", (int)v[1].len,
        (const char *)v[1].data);
    return dr_json_set(s->moment, "warning", warning, err);
}

enum dr_code dr_sql_sight_note(struct dr_sqldb *db, const struct dr_sql_table *t, const char *where,
                               json_t *moment, struct dr_err *err)
{
    char sight[SIGHT_BYTES] = "";
    struct subqueries s = {.where = where, .table = t->name, .moment = moment};
    const enum dr_code rc = t->has_row_security ? ask(db, sight_policies_sql, t->schema, t->name,
                                                      take_sight, sight, err)
                                                : DR_OK;
    if (sight[0] != '\0') {
        DR_TRY(dr_json_set(moment, "sight", json_string(sight), err));
    }
    DR_TRY(rc);
    if (t->dialect != DR_SQL_POSTGRES || !dr_sql_has_name(where, "select")) {
        return DR_OK;
    }
    return dr_sqldb_query(db, sight_tables_sql, NULL, 0, warn_if_read, &s, err);
}

enum dr_code dr_sql_sight_check(struct dr_sqldb *db, const struct dr_sql_table *t,
                                const json_t *moment, struct dr_err *err)
{
    char sight[SIGHT_BYTES] = "";
    const char *planned = dr_json_get_text(moment, "sight");
    DR_TRY(ask(db, sight_policies_sql, t->schema, t->name, take_sight, sight, err));
    const bool is_lost = planned != NULL ? strcmp(sight, planned) != 0 : strcmp(sight, "none") == 0;
    if (sight[0] == '\0' || !is_lost) {
        return DR_OK;
    }
    return dr_fail(err, DR_REFUSED,
                   "%s.%s: its row security has changed since the plan, so selected rows may "
                   "remain that this login no longer sees; put the policies back and retry, or "
                   "stop this operation and run the job again",
                   t->schema, t->name);
}

enum dr_code dr_sql_sight_check_spec(struct dr_sqldb *db, const struct dr_sql_table *t,
                                     const char *spec, struct dr_err *err)
{
    DR_AUTO(json) json_t *job = NULL;
    if (spec != NULL && t->has_row_security) {
        DR_TRY(dr_json_parse("spec", spec, strlen(spec), &job, err));
    }
    return dr_sql_sight_check(db, t, json_object_get(job, "moment"), err);
}
