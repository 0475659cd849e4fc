/* SPDX-License-Identifier: Apache-2.0 */
/* Implements sql/walk/sight.h. */
#include "sql/walk/sight.h"

#include <string.h>
#include <text/sql/walk/sight_insertable.sql.h>
#include <text/sql/walk/sight_policies.sql.h>
#include <text/sql/walk/sight_tables.sql.h>

#include "data/consent.h"
#include "sql/db/script.h"
#include "sql/db/sqldb_catalog.h"
#include "sql/parse/facts.h"
#include "sql/table/columns.h"
#include "sql/text/sqltext.h"
#include "sql/text/stored_moment.h"

/* "" unless the server is PostgreSQL and has an answer. */
static const char *ask(struct dr_sql_script *x, const char *sql, const char *schema,
                       const char *table)
{
    const struct dr_value name[] = {{.type = DR_V_TEXT, .data = schema, .len = strlen(schema)},
                                    {.type = DR_V_TEXT, .data = table, .len = strlen(table)}};
    struct dr_str answer = {};
    if (x->is_pg && dr_sql_ok(x)) {
        x->rc = dr_sqldb_catalog_ask(x->db, sql, name, 2, dr_sql_take_text, &answer, x->err);
    }
    return dr_sql_keep(x, &answer);
}

enum dr_code dr_sql_sight_misfits(const struct dr_sql_undo_check_table *t,
                                  struct dr_sql_condition *out, struct dr_err *err)
{
    DR_AUTO(script) struct dr_sql_script x = dr_sql_script(t->db, t->arena, err);
    const char *condition = ask(&x, sight_insertable_sql, t->schema, t->table);
    *out = (struct dr_sql_condition){
        .reason = "row security may not let this login put some of the rows back (WITH CHECK); a "
                  "rollback would list them as rejected"};
    if (condition[0] != '\0') {
        struct dr_str sql = {};
        dr_sql_add_where(&sql, condition);
        out->sql = dr_sql_keep(&x, &sql);
    }
    return x.rc;
}

enum dr_code dr_sql_sight_note(struct dr_sqldb *db, const struct dr_sql_table *t,
                               struct dr_arena *a, const char **sight_out, struct dr_err *err)
{
    DR_AUTO(script) struct dr_sql_script x = dr_sql_script(db, nullptr, err);
    const char *sight = t->has_row_security ? ask(&x, sight_policies_sql, t->schema, t->name) : "";
    *sight_out = sight[0] == '\0' ? nullptr : dr_arena_strdup(a, sight);
    return x.rc;
}

enum dr_code dr_sql_sight_guard(struct dr_sqldb *db, const struct dr_sql_table *t, const char *text,
                                struct dr_err *err)
{
    DR_AUTO(script) struct dr_sql_script x = dr_sql_script(db, nullptr, err);
    if (!x.is_pg || !dr_sql_has_subquery(x.dialect, text)) {
        return DR_OK;
    }
    const struct dr_syntax_facts f = dr_syntax_facts_of(x.dialect, text, x.arena);
    DR_AUTO(str) struct dr_str names = {};
    for (size_t i = 0; i < f.tables.count; i++) {
        const long name = f.tables.at[i];
        const long schema = dr_syntax_qualifier(&f.syntax, name);
        dr_str_add(&names, i > 0 ? "\x1f" : "");
        dr_sql_quote_table(&names,
                           schema == DR_NO_TOKEN ? nullptr : dr_syntax_name(&f.syntax, schema),
                           dr_syntax_name(&f.syntax, name));
    }
    dr_sql_bind_text(&x, dr_str_text(&names));
    /* The job means only those rows of its own table that the login sees. */
    dr_sql_bind_text(&x, f.negated_subqueries > 0 ? "" : t->quoted);
    const char *hidden = dr_sql_string(&x, "%s", sight_tables_sql);
    if (hidden == nullptr) {
        return x.rc;
    }
    return DR_REFUSE_WITHOUT(
        DR_CONSENT_ROW_SECURITY, err,
        "row security applies to %s, which a subquery reads, so rows that it hides would count as "
        "missing; use a login that sees them, such as one with BYPASSRLS, or set "
        "‹allow_row_security›: true if only the visible ones matter",
        hidden);
}

enum dr_code dr_sql_sight_check(struct dr_sqldb *db, const struct dr_sql_table *t,
                                const char *planned, struct dr_err *err)
{
    DR_AUTO(script) struct dr_sql_script x = dr_sql_script(db, nullptr, err);
    const char *sight = ask(&x, sight_policies_sql, t->schema, t->name);
    DR_TRY(x.rc);
    const bool is_lost =
        planned != nullptr ? strcmp(sight, planned) != 0 : strcmp(sight, "none") == 0;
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
    DR_AUTO(json) json_t *job = nullptr;
    if (spec != nullptr && t->has_row_security) {
        DR_TRY(dr_json_parse("spec", spec, strlen(spec), &job, err));
    }
    return dr_sql_sight_check(db, t, dr_stored_moment_of(job).sight, err);
}
