/* SPDX-License-Identifier: Apache-2.0 */
/* Turns the entries of a file into steps, and collects the refusals of all of them. Planning
 * thread. */
#include "base/words.h"
#include "jobs/sql/run/run_private.h"
#include "jobs/sql/run/split.h"
#include "sql/text/sqlscan.h"

/* Whether the error is about one line, so that the others can still be checked. */
static bool is_about_line(const struct dr_err *err)
{
    return dr_causes_can_defer(err) || dr_code_retry(err->code) == DR_RETRY_NEVER;
}

/* Moves the error of a line into the request's causes. */
static enum dr_code defer_refusal(struct run *run, int line, enum dr_code rc, struct dr_err *err)
{
    struct dr_causes *causes = run->request->causes;
    const struct dr_refusal_cause *first = dr_causes_first(run->previewed);
    if (rc == DR_OK) {
        return DR_OK;
    }
    const char *place = dr_sql_format(&run->x, "line %d", line);
    if (!run->request->is_rehearsed) { /* a child's step names its line */
        dr_wrap(err, "%s", place);
    }
    if (!is_about_line(err)) {
        return dr_causes_first(causes) == NULL ? rc : dr_causes_raise(causes, err);
    }
    dr_causes_add(causes, err, NULL);
    dr_causes_add_from(causes, first == NULL ? NULL : first->next, place);
    dr_err_clear(err);
    run->x.rc = DR_OK;
    return DR_OK;
}

static enum dr_code read_entry(struct run *run, const struct dr_sql_run_entry *e, int *begun_at,
                               struct dr_err *err)
{
    const struct dr_sql_token first =
        dr_sql_scan_after(run->x.dialect, (struct dr_sql_token){e->text, 0});
    bool is_wrapper = dr_sql_token_is(first, "begin start commit end");
    for (struct dr_sql_token t = first; (t = dr_sql_scan_after(run->x.dialect, t)).len > 0;) {
        is_wrapper &= dr_sql_token_is(t, "transaction work deferred immediate exclusive");
    }
    if (is_wrapper) {
        *begun_at = dr_sql_token_is(first, "begin start") ? e->line : 0;
        dr_warn(
            run->request->warnings, DR_WARN_AFFECTS_APPLICATION,
            "BEGIN and COMMIT are left out: each batch commits, and drover rollback undoes all");
        return DR_OK;
    }
    json_t *step = json_pack("{s:i, s:s}", "line", e->line, "sql", e->text);
    if (e->end == NULL && dr_sql_token_is(first, "update delete with")) {
        return dr_json_add(run->steps, step, err);
    }
    if (run->x.is_pg && dr_sql_token_is(first, "analyze")) {
        (void)json_object_update_new(
            step, json_pack("{s:s, s:s}", RUN_STEP_KEY, "maintain", "about", e->text));
        return dr_json_add(run->steps, step, err);
    }
    json_decref(step);
    return dr_fail(err, DR_INPUT, "only DELETE and UPDATE can be run, not %.*s; remove it",
                   (int)first.len, first.at);
}

static enum dr_code read_entries(struct run *run, struct dr_err *err)
{
    const struct dr_sql_run_entries entries = dr_sql_run_split(
        &run->reader.reading, dr_json_get_text(run->request->json, "sql"), run->x.arena);
    int begun_at = 0;
    for (const struct dr_sql_run_entry *e = entries.at; e < entries.at + entries.count; e++) {
        DR_TRY(defer_refusal(run, e->line, read_entry(run, e, &begun_at, err), err));
    }
    return begun_at == 0
               ? DR_OK
               : defer_refusal(run, begun_at, dr_fail(err, DR_INPUT, "BEGIN has no COMMIT"), err);
}

static bool is_change(const json_t *step)
{
    return json_object_get(step, RUN_STEP_KEY) == NULL;
}

static enum dr_code fix_clock(struct run *run, struct dr_err *err)
{
    struct dr_sql_moment m = {.db = run->x.db};
    DR_TRY(dr_sql_moment_read_clock(&m, run->x.arena, err));
    run->clock_us = m.clock.at_us;
    return dr_json_set(run->request->json, "moment",
                       json_pack("{s:I}", "at_us", (json_int_t)run->clock_us), err);
}

enum dr_code run_read_file(struct run *run, struct dr_err *err)
{
    struct dr_causes *causes = run->request->causes;
    size_t changes = 0;
    DR_TRY(run->x.rc);
    DR_TRY(read_entries(run, err));
    DR_JSON_EACH (step, run->steps) {
        changes += is_change(step);
    }
    if (changes > DR_SQL_RUN_STATEMENTS_MAX || (changes == 0 && dr_causes_first(causes) == NULL)) {
        return dr_fail(err, DR_INPUT, "expected 1 to %d DELETE or UPDATE statements",
                       DR_SQL_RUN_STATEMENTS_MAX);
    }
    run->is_plain = json_array_size(run->steps) == 1;
    DR_TRY(run->is_plain ? DR_OK : fix_clock(run, err));
    for (size_t i = 0; i < json_array_size(run->steps); i++) {
        run->current = json_array_get(run->steps, i);
        run->previewed = NULL;
        const int line = (int)dr_json_get_integer(run->current, "line");
        if (is_change(run->current)) {
            DR_TRY(defer_refusal(run, line, run_plan_change(run, err), err));
        }
    }
    return dr_causes_raise(causes, err);
}
