/* SPDX-License-Identifier: Apache-2.0 */
/* What a table's constraints mean for the current change of a file. Planning thread. */
#include <string.h>

#include "data/consent.h"
#include "jobs/sql/run/run_private.h"
#include "sql/table/table.h"

static bool sets_column(const json_t *set, const char *column)
{
    DR_JSON_EACH (assignment, set) {
        const char *text = json_string_value(assignment);
        DR_AUTO(free) char *target = dr_strndup(text, strcspn(text, "="));
        if (dr_sql_has_name(target, column)) {
            return true;
        }
    }
    return false;
}

/* Whether the job deletes rows that a foreign key refers to, or sets a column of one. */
static bool meets_foreign_key(const struct dr_sql_table *t, const json_t *set)
{
    bool meets = set == NULL && t->child_count > 0;
    for (uint32_t i = 0; i < t->child_count + t->foreign_key_count; i++) {
        const bool is_parent = i < t->child_count;
        const struct dr_sql_foreign_key *k =
            is_parent ? &t->child[i] : &t->foreign_key[i - t->child_count];
        for (uint32_t c = 0; c < k->columns.count; c++) {
            meets |= sets_column(set, is_parent ? k->parent_column[c] : k->child_column[c]);
        }
    }
    return meets;
}

enum dr_code run_check_ignored_keys(struct run *run, struct dr_err *err)
{
    DR_AUTO(sql_table) struct dr_sql_table *t = NULL;
    const json_t *job = json_object_get(run->current, "job");
    const int line =
        (int)dr_json_get_integer(json_object_get(run->current, "settings"), "ignores_keys");
    if (line == 0 || job == NULL || !dr_sql_ok(&run->x)) {
        return DR_OK;
    }
    /* A DELETE is refused if it would leave children, so the keys make no difference to any other.
     */
    if (dr_json_has_text(job, "kind", "sql.purge") && err->consent != DR_CONSENT_CHILDREN) {
        return DR_OK;
    }
    DR_TRY(dr_sql_table_read(run->x.db, dr_json_get_text(job, "database"),
                             dr_json_get_text(job, "table"), DR_SQL_FOR_GUARDS, &t, err));
    if (!meets_foreign_key(t, json_object_get(job, "set"))) {
        return DR_OK;
    }
    dr_err_clear(err);
    run->previewed = NULL;
    return dr_fail(err, DR_INPUT,
                   "line %d turns off a foreign key of %s, which drover always respects; remove "
                   "that line, and delete children before their parents",
                   line, t->name);
}

/* Whether an index could reject the new values because of another row. */
static bool meets_unique_index(const struct dr_sql_table *t, const json_t *set)
{
    bool meets = false;
    for (const struct dr_sql_index *k = t->index; k < t->index + t->index_count; k++) {
        const bool may_exclude = t->dialect == DR_SQL_POSTGRES && strcmp(k->method, "btree") != 0 &&
                                 strcmp(k->method, "gin") != 0;
        for (uint32_t i = 0; (k->is_unique || may_exclude) && i < k->part_count; i++) {
            const int at = k->part[i].column;
            meets |= at < 0 || k->predicate != NULL || t->column[at].is_generated ||
                     sets_column(set, t->column[at].name);
        }
    }
    return meets;
}

static bool has_subquery(const json_t *job)
{
    bool has = json_object_get(job, "kept") != NULL ||
               dr_sql_has_name(dr_json_get_string(job, "where"), "select");
    DR_JSON_EACH (assignment, json_object_get(job, "set")) {
        has |= dr_sql_has_name(json_string_value(assignment), "select");
    }
    return has;
}

static bool is_late(const struct run *run, const json_t *step)
{
    return run_uses_late_value(run, json_object_get(json_object_get(step, "keys"), "uses"));
}

/* Appends " AND (CONDITION) IS NOT TRUE" for each earlier change of the job's table. False if the
 * rows of one of them cannot be told now. */
static bool exclude_earlier(const struct run *run, const json_t *job, struct dr_str *out)
{
    const json_t *settings = json_object_get(run->current, "settings");
    DR_JSON_EACH (step, run->steps) {
        const json_t *earlier = json_object_get(step, "job");
        if (step == run->current) {
            break;
        }
        if (!dr_json_has_text(earlier, "table", dr_json_get_text(job, "table")) ||
            !dr_json_has_text(earlier, "database", dr_json_get_text(job, "database"))) {
            continue;
        }
        if (has_subquery(earlier) || is_late(run, step) ||
            !json_equal(json_object_get(step, "settings"), settings)) {
            return false;
        }
        dr_str_addf(out, " AND (%s) IS NOT TRUE", dr_json_get_string(earlier, "where"));
    }
    return true;
}

const char *run_untouched_rows(struct run *run, const json_t *job)
{
    DR_AUTO(str) struct dr_str others = {0};
    DR_AUTO(sql_table) struct dr_sql_table *t = NULL;
    const json_t *set = json_object_get(job, "set");
    const bool has_side_effects =
        run->request->allow_triggers || dr_json_get_flag(run->request->json, "with_children");
    if (set == NULL || has_side_effects || has_subquery(job) || is_late(run, run->current) ||
        !exclude_earlier(run, job, &others) ||
        dr_sql_table_read(run->x.db, dr_json_get_text(job, "database"),
                          dr_json_get_text(job, "table"), DR_SQL_FOR_GUARDS, &t,
                          &(struct dr_err){0}) != DR_OK ||
        meets_unique_index(t, set) || meets_foreign_key(t, set)) {
        return NULL;
    }
    return dr_sql_format(&run->x, "(%s)%s", dr_json_get_string(job, "where"), dr_str_text(&others));
}
