/* SPDX-License-Identifier: Apache-2.0 */
/* What a table's constraints mean for the current change of a file. Planning thread.
 *
 * A file may turn foreign keys off, but drover always respects them. So a change is refused if such
 * a key concerns it.
 *
 * A change is previewed before the earlier ones have run, so a constraint that rejects it now may
 * accept it then. The preview is certain only for rows that no earlier change touches, and only if
 * no constraint looks at other rows. run_untouched_rows gives the condition for those rows. */
#include <string.h>

#include "data/consent.h"
#include "jobs/sql/run/run_private.h"
#include "sql/parse/facts.h"
#include "sql/table/table.h"

/* `set` is the job's list of "COLUMN = VALUE", or NULL for a DELETE. */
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

static bool sets_any_column(const json_t *set, const char *const *column, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        if (sets_column(set, column[i])) {
            return true;
        }
    }
    return false;
}

/* Whether the job deletes rows that a foreign key refers to, or sets a column of one. */
static bool meets_foreign_key(const struct dr_sql_table *t, const json_t *set)
{
    const bool is_delete = set == nullptr;
    if (is_delete) {
        return t->child_count > 0;
    }
    for (uint32_t i = 0; i < t->child_count; i++) {
        const struct dr_sql_foreign_key *k = &t->child[i];
        if (sets_any_column(set, k->parent_column, k->columns.count)) {
            return true;
        }
    }
    for (uint32_t i = 0; i < t->foreign_key_count; i++) {
        const struct dr_sql_foreign_key *k = &t->foreign_key[i];
        if (sets_any_column(set, k->child_column, k->columns.count)) {
            return true;
        }
    }
    return false;
}

/* Reads the description of the job's table from the server. The caller destroys it. */
static enum dr_code read_table(struct run *run, const json_t *job, struct dr_sql_table **out,
                               struct dr_err *err)
{
    return dr_sql_table_read(run->x.db, dr_json_get_text(job, "database"),
                             dr_json_get_text(job, "table"), DR_SQL_FOR_GUARDS, out, err);
}

enum dr_code run_check_ignored_keys(struct run *run, struct dr_err *err)
{
    const json_t *job = json_object_get(run->current, "job");
    const json_t *settings = json_object_get(run->current, "settings");
    const int line = (int)dr_json_get_integer(settings, "ignores_keys");
    if (line == 0 || job == nullptr || !dr_sql_ok(&run->x)) {
        return DR_OK;
    }
    /* The keys matter to a DELETE only if its preview has refused it for leaving children. */
    const bool is_delete = dr_json_has_text(job, "kind", "sql.purge");
    const bool leaves_children = err->consent == DR_CONSENT_CHILDREN;
    if (is_delete && !leaves_children) {
        return DR_OK;
    }
    DR_AUTO(sql_table) struct dr_sql_table *t = nullptr;
    DR_TRY(read_table(run, job, &t, err));
    if (!meets_foreign_key(t, json_object_get(job, "set"))) {
        return DR_OK;
    }
    dr_err_clear(err);
    run->previewed = nullptr;
    return dr_fail(err, DR_INPUT,
                   "line %d turns off a foreign key of %s, which drover always respects; remove "
                   "that line, and delete children before their parents",
                   line, t->name);
}

/* A unique index does, and so may one that backs an exclusion constraint of PostgreSQL. */
static bool may_reject_rows(const struct dr_sql_table *t, const struct dr_sql_index *k)
{
    if (k->is_unique) {
        return true;
    }
    return t->dialect == DR_SQL_POSTGRES && strcmp(k->method, "btree") != 0 &&
           strcmp(k->method, "gin") != 0;
}

/* An expression, a predicate or a generated column may depend on any column. */
static bool may_change_index(const struct dr_sql_table *t, const struct dr_sql_index *k,
                             const json_t *set)
{
    for (uint32_t i = 0; i < k->part_count; i++) {
        const int at = k->part[i].column;
        const bool is_computed = at < 0 || t->column[at].is_generated;
        if (is_computed || k->predicate != nullptr || sets_column(set, t->column[at].name)) {
            return true;
        }
    }
    return false;
}

/* Whether an index could reject the new values because of another row. */
static bool meets_unique_index(const struct dr_sql_table *t, const json_t *set)
{
    for (const struct dr_sql_index *k = t->index; k < t->index + t->index_count; k++) {
        if (may_reject_rows(t, k) && may_change_index(t, k, set)) {
            return true;
        }
    }
    return false;
}

/* A job with "kept" computes its rows and values by a query. */
static bool has_subquery(const json_t *job)
{
    if (json_object_get(job, "kept") != nullptr ||
        dr_sql_may_have_subquery(dr_json_get_string(job, "where"))) {
        return true;
    }
    DR_JSON_EACH (assignment, json_object_get(job, "set")) {
        if (dr_sql_may_have_subquery(json_string_value(assignment))) {
            return true;
        }
    }
    return false;
}

/* Whether the step uses a variable whose value is known only when the file runs. */
static bool uses_late_value(const struct run *run, const json_t *step)
{
    const json_t *uses = json_object_get(json_object_get(step, "keys"), "uses");
    return run_uses_late_value(run, uses);
}

static bool has_same_table(const json_t *job, const json_t *other)
{
    return dr_json_has_text(job, "table", dr_json_get_text(other, "table")) &&
           dr_json_has_text(job, "database", dr_json_get_text(other, "database"));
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
        if (!has_same_table(earlier, job)) {
            continue;
        }
        const bool has_same_settings = json_equal(json_object_get(step, "settings"), settings);
        if (has_subquery(earlier) || uses_late_value(run, step) || !has_same_settings) {
            return false;
        }
        dr_str_addf(out, " AND (%s) IS NOT TRUE", dr_json_get_string(earlier, "where"));
    }
    return true;
}

const char *run_untouched_rows(struct run *run, const json_t *job)
{
    const json_t *set = json_object_get(job, "set");
    const bool has_side_effects =
        run->request->allow_triggers || dr_json_get_flag(run->request->json, "with_children");
    if (set == nullptr || has_side_effects) {
        return nullptr;
    }
    if (has_subquery(job) || uses_late_value(run, run->current)) {
        return nullptr;
    }
    DR_AUTO(str) struct dr_str others = {};
    if (!exclude_earlier(run, job, &others)) {
        return nullptr;
    }
    DR_AUTO(sql_table) struct dr_sql_table *t = nullptr;
    struct dr_err ignored = {};
    if (read_table(run, job, &t, &ignored) != DR_OK) {
        return nullptr;
    }
    if (meets_unique_index(t, set) || meets_foreign_key(t, set)) {
        return nullptr;
    }
    return dr_sql_format(&run->x, "(%s)%s", dr_json_get_string(job, "where"), dr_str_text(&others));
}
