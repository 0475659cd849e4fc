/* SPDX-License-Identifier: Apache-2.0 */
/* Previews each DELETE and UPDATE of a file, as the child that it will be. Planning thread. */
#include <string.h>

#include "data/consent.h"
#include "engine/job/children.h"
#include "engine/plan/builder.h"
#include "engine/plan/warnings.h"
#include "jobs/sql/run/run_private.h"
#include "sql/select/purge_spec.h"

/* The job of one change, with its text as it is stored. */
static json_t *job_of(const struct dr_request *r, const json_t *step)
{
    json_t *job = json_copy(r->json);
    (void)json_object_del(job, DR_STORED_MOMENT_KEY);
    (void)json_object_update(job, json_object_get(step, "keys"));
    (void)json_object_set(job, "sql", json_object_get(step, "sql"));
    return job;
}

/* These guards have seen the preview, and stop a file half way only if it has no undo. */
json_t *run_child_job(const struct dr_request *r, const json_t *step)
{
    json_t *job = job_of(r, step);
    const bool allows_all = r->whole_collection || !r->irreversible;
    (void)json_object_update_new(job, json_pack("{s:b, s:b, s:i, s:{}}", "allow_scan", 1,
                                                "whole_collection", allows_all, "max_items", 0,
                                                "tuning"));
    (void)json_object_del(job, "set_earlier");
    if (json_object_get(step, "set_earlier") != nullptr) {
        (void)json_object_set(job, "set_earlier", json_object_get(step, "set_earlier"));
    }
    return job;
}

/* Copies the warnings of a statement's plan to the file's request. */
static void pass_on_warnings(struct run *run, const struct dr_plan *plan)
{
    const bool follows_change = json_object_size(run->changed) > 0;
    struct dr_warnings *warnings = dr_plan_warnings(plan, run->x.arena);
    for (const struct dr_warning *w = dr_warnings_first(warnings); w != nullptr; w = w->next) {
        /* Earlier statements may remove the references. */
        const bool may_be_outdated = w->code == DR_WARN_REFERENCED_ROWS && follows_change;
        if (!w->is_hint && !may_be_outdated) {
            dr_warn_again(run->request->warnings, w, "%s: %s", plan->target, w->text);
        }
    }
}

/* Adds what the current statement's plan has rehearsed to the file's request. Several lines may
 * change one table, so a reason names its line. */
static void note_rehearsal(struct run *run, const struct dr_plan *plan)
{
    DR_AUTO(str) struct dr_str why = {};
    const int line = (int)dr_json_get_integer(run->current, "line");
    run->request->children.is_rehearsed |= dr_plan_is_rehearsed(plan);
    if (!dr_plan_explain_untested(plan, &why)) {
        return;
    }
    const char *reason = dr_sql_format(&run->x, "line %d, %s: %s", line, plan->target, why.data);
    if (plan->estimated > 0 && dr_plan_going(plan) == 0) {
        reason = dr_sql_format(&run->x,
                               "line %d can delete no row yet, because other rows still refer to "
                               "those that it selects",
                               line);
    }
    dr_child_note_untested(run->request, reason);
}

/* A statement without rows has no rehearsal, but earlier statements may give it some. */
static void note_if_empty(struct run *run)
{
    const json_t *step = run->current;
    if (dr_json_get_count(step, "rows") == 0 && !dr_json_get_flag(step, "approximate")) {
        const int line = (int)dr_json_get_integer(step, "line");
        dr_child_note_untested(run->request,
                               dr_sql_format(&run->x, "line %d selects no row yet", line));
    }
}

/* Whether a job selects the rows of its statement, or was narrowed to look for a refusal. */
enum selection { AS_WRITTEN, NARROWED };

/* Plans `job` without storing it. Sets run->previewed and the current step's "rows", also after a
 * failure, and its "approximate". The file's request gets the plan's warnings, and what a job
 * AS_WRITTEN has rehearsed. */
static enum dr_code preview(struct run *run, const json_t *job, enum selection selection,
                            struct dr_err *err)
{
    DR_AUTO(json) json_t *child_job = run_child_job(run->request, run->current);
    run_fill_job(child_job, run->x.dialect, run->values, run->x.arena);
    DR_AUTO(json) json_t *stored_as = dr_child_job(run->request, child_job);
    DR_AUTO(prepared)
    struct dr_prepared p = {.stored_as = stored_as,
                            .assumes_consent = run->request->assumes_consent};
    const enum dr_code rc = dr_child_preview(run->context, job, &p, err);
    run->previewed = dr_causes_create(run->request->arena);
    if (p.request != nullptr) {
        dr_causes_add_from(run->previewed, dr_causes_first(p.request->causes), nullptr);
    }
    json_int_t rows = 0;
    if (rc == DR_OK) {
        pass_on_warnings(run, p.plan);
        rows = (json_int_t)p.plan->estimated;
    }
    if (rc == DR_OK && selection == AS_WRITTEN) {
        note_rehearsal(run, p.plan);
        (void)json_object_set_new(run->current, "approximate",
                                  json_boolean(!p.plan->is_estimate_known));
    }
    (void)json_object_set_new(run->current, "rows", json_integer(rows));
    return rc;
}

/* Tells an update which columns of its table earlier statements set (sql/rows/update.h), by the
 * current step's "set_earlier". Adds its own columns to run->set. */
static enum dr_code note_set_columns(struct run *run, const json_t *job, struct dr_err *err)
{
    DR_AUTO(str) struct dr_str columns = {};
    const json_t *set = json_object_get(job, "set");
    if (set == nullptr) {
        return DR_OK;
    }
    const char *table = dr_json_get_text(job, "table");
    json_t *earlier = json_object_get(run->set, table);
    if (earlier != nullptr) {
        DR_TRY(dr_json_set(run->current, "set_earlier", json_incref(earlier), err));
    }
    dr_str_add(&columns, dr_json_get_text_or(run->set, table, "\n"));
    DR_JSON_EACH (assignment, set) {
        const char *text = json_string_value(assignment);
        DR_AUTO(free) char *line = dr_asprintf("\n%.*s\n", (int)strcspn(text, "="), text);
        if (strstr(dr_str_text(&columns), line) == nullptr) {
            dr_str_add(&columns, line + 1);
        }
    }
    return dr_json_set(run->set, table, json_string(dr_str_text(&columns)), err);
}

/* Fails if the update is also refused for rows that no earlier statement changes. That takes
 * another preview. */
static enum dr_code check_untouched(struct run *run, const json_t *job, struct dr_err *err)
{
    struct dr_err why = {};
    const char *where = run_untouched_rows(run, job);
    if (where == nullptr || json_object_get(job, "kept") != nullptr) {
        return DR_OK;
    }
    DR_AUTO(json) json_t *narrowed = json_copy((json_t *)job);
    DR_TRY(dr_json_set(narrowed, "where", json_string(where), err));
    DR_TRY(dr_json_set(narrowed, "max_items", json_integer(0), err));
    const enum dr_code rc = preview(run, narrowed, NARROWED, &why);
    if (rc != DR_REFUSED || why.consent != DR_CONSENT_NONE) {
        return DR_OK;
    }
    *err = why;
    return DR_REFUSED;
}

/* Whether the current statement, `sql`, names a table that an earlier one changes, or uses a value
 * that is computed only while the file runs. */
static bool depends_on_earlier(const struct run *run, const char *sql)
{
    DR_JSON_MEMBERS (table, has_deleted, run->changed) {
        if (dr_sql_has_name(sql, table)) {
            return true;
        }
    }
    const json_t *keys = json_object_get(run->current, "keys");
    return run_uses_late_value(run, json_object_get(keys, "uses"));
}

/* Adds the job's table to run->changed. */
static enum dr_code note_changed_table(struct run *run, const json_t *job, struct dr_err *err)
{
    const char *table = dr_json_get_text(job, "table");
    const bool is_delete = json_object_get(job, "set") == nullptr;
    const bool has_deleted = is_delete || dr_json_get_flag(run->changed, table);
    return dr_json_set(run->changed, table, json_boolean(has_deleted), err);
}

/* Drops the refusal in `err`, with a warning that the statement is checked only at its turn. The
 * job is changed to select no row and previewed again, which finds a refusal that holds for any
 * rows. */
static enum dr_code postpone_check(struct run *run, json_t *job, struct dr_err *err)
{
    const char *unchecked = dr_sql_format(
        &run->x, "line %d can be counted and checked only after the statements before it",
        (int)dr_json_get_integer(run->current, "line"));
    dr_warn(run->request->warnings, DR_WARN_NOT_CHECKED, "%s", unchecked);
    dr_child_note_untested(run->request, unchecked);
    dr_err_clear(err);
    DR_TRY(dr_json_set(run->current, "is_dependent", json_true(), err));
    json_t *no_rows = json_sprintf("1 = 0 AND %s", dr_json_get_text(job, "where"));
    DR_TRY(dr_json_set(job, "where", no_rows, err));
    (void)json_object_del(job, "kept"); /* whose query would still give the rows */
    return preview(run, job, NARROWED, err);
}

/* Turns `job` into the job of one of several statements, and previews it. Notes what it changes in
 * run->changed and run->set, also if it is refused, but run->changed stays as it is if the
 * statement fails before it has become a job. A refusal whose cause earlier statements may remove
 * becomes a warning. */
static enum dr_code check_statement(struct run *run, json_t *job, struct dr_err *err)
{
    const char *sql = dr_arena_strdup(run->x.arena, dr_json_get_string(job, "sql"));
    enum dr_code rc = run_make_job(run, job, err);
    const bool is_previewed = rc == DR_OK;
    DR_TRY(note_set_columns(run, job, err));
    if (is_previewed) {
        rc = preview(run, job, AS_WRITTEN, err);
    }
    if (dr_json_get_text(job, "where") == nullptr) {
        DR_TRY(rc); /* it has failed before it became a job */
    } else {
        DR_TRY(run->x.rc);
    }

    const bool is_dependent = depends_on_earlier(run, sql);
    bool may_pass_later = false;
    if (err->consent == DR_CONSENT_CHILDREN) {
        may_pass_later = is_previewed && json_object_size(run->changed) > 0;
    } else if (err->consent == DR_CONSENT_NONE) {
        may_pass_later = is_dependent;
    }
    if (is_dependent) {
        DR_TRY(dr_json_set(run->current, "is_dependent", json_true(), err));
        dr_warn(run->request->warnings, DR_WARN_NOT_CHECKED,
                "later statements read what earlier ones change, so their counts may change");
    }
    if (is_dependent && rc == DR_OK) {
        note_if_empty(run);
    }
    DR_TRY(note_changed_table(run, job, err));
    if (rc == DR_OK || !may_pass_later) {
        return rc;
    }
    if (is_previewed && rc == DR_REFUSED) {
        DR_TRY(check_untouched(run, job, err));
    }
    return postpone_check(run, job, err);
}

/* Gives the planning connection the time zone, search path and collation of the current statement.
 * They stay for later statements. Sets run->x.zone, and notes in `run` what it has changed. */
static enum dr_code enter_place(struct run *run, struct dr_err *err)
{
    struct dr_sql_script *x = &run->x;
    const json_t *settings = json_object_get(run->current, "settings");
    const char *path = dr_json_get_text(settings, "search_path");
    struct dr_sql_moment m = {.db = x->db, .named_zone = dr_json_get_text(settings, "zone")};
    x->zone = nullptr;
    if (path != nullptr && run->usual_path == nullptr) {
        run->usual_path = dr_sql_string(x, RUN_SCHEMAS_SQL);
    }
    if (run->usual_path != nullptr) {
        (void)dr_sql_run(x, "SET search_path = %s", path != nullptr ? path : run->usual_path);
    }
    const char *collation = dr_json_get_text(settings, "collation");
    run->changes_collation |= collation != nullptr;
    if (run->changes_collation) {
        (void)dr_sql_run(x, "SET collation_connection = '%s'",
                         collation != nullptr ? collation : x->info->collation);
    }
    if (x->info->zone[0] != '\0') {
        x->zone = x->info->zone;
    }
    if (m.named_zone != nullptr && x->dialect != DR_SQL_SQLITE) {
        DR_TRY(dr_sql_moment_read_clock(&m, x->arena, err));
        x->zone = dr_purge_zone(m.clock.zone);
    }
    x->zone = dr_sql_styles_join(x->zone, x->info->styles, x->arena);
    return x->rc;
}

enum dr_code run_plan_change(struct run *run, struct dr_err *err)
{
    DR_AUTO(json) json_t *job = job_of(run->request, run->current);
    DR_TRY(enter_place(run, err));
    run_fill_job(job, run->x.dialect, run->values, run->x.arena);
    if (run->clock_us != 0) {
        DR_TRY(dr_json_set(job, "clock_us", json_integer(run->clock_us), err));
    }
    enum dr_code rc = DR_OK;
    if (run->is_plain) {
        rc = run_make_job(run, job, err);
    } else {
        rc = check_statement(run, job, err);
    }
    DR_TRY(run_check_ignored_keys(run, err));
    if (rc == DR_OK && run->is_plain) {
        run->plain_job = json_incref(job);
    }
    return rc;
}
