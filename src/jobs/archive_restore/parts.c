/* SPDX-License-Identifier: Apache-2.0 */
/* Restores from an operation with parts, such as a file of statements. Each part with chosen rows
 * gets an ordinary restore as a child, newest first, so that a row which was updated and then
 * deleted comes back as it was before both. Planning thread. */
#include "jobs/archive_restore/restore_private.h"

#include <inttypes.h>
#include <string.h>

#include "base/json_build.h"
#include "base/set.h"
#include "engine/archive_view/view.h"
#include "engine/job/children.h"
#include "engine/job/sample.h"
#include "engine/operation/parts.h"
#include "engine/operation/steer.h"
#include "engine/operation/stored.h"
#include "engine/plan/builder.h"
#include "engine/plan/warnings.h"

constexpr size_t BLOCK_BYTES = 4096;
constexpr int LISTED_MAX = 30;

/* ---- one job for each part ---- */

static json_t *add_job(const struct dr_request *r, int64_t part_id, json_t *jobs)
{
    json_t *job = json_copy(r->json);
    (void)json_object_set_new(job, "operation", json_integer(part_id));
    (void)json_array_append_new(jobs, job);
    return job;
}

struct listing {
    const struct dr_request *request;
    json_t *jobs;
};

static enum dr_code add_whole_part(void *arg, const struct dr_op *part, struct dr_err *err)
{
    const struct listing *l = arg;
    if (part->items_done > 0) {
        (void)add_job(l->request, part->id, l->jobs);
    }
    return DR_OK;
}

static enum dr_code select_rows(const struct dr_request *r, struct dr_rows *rows,
                                struct dr_err *err)
{
    const struct restore_job *job = r->details;
    struct dr_rows_query query = {
        .filter = json_object_get(r->json, "filter"), .key = job->key, .key_count = job->key_count};
    DR_TRY(job->table != nullptr ? dr_rows_choose_table(rows, job->table, &query, err) : DR_OK);
    return dr_rows_select(rows, &query, err);
}

/* A part is given only the keys that it has. They are added to `found`. */
static enum dr_code add_row(const struct dr_request *r, const struct dr_archived_row *row,
                            json_t *jobs, struct dr_set *found, struct dr_err *err)
{
    const struct dr_sql_shape *shape = &row->table->shape;
    const bool has_keys = ((const struct restore_job *)r->details)->key_count > 0;
    json_t *job = json_array_get(jobs, json_array_size(jobs) - 1);
    DR_AUTO(str) struct dr_str key = {};
    if (dr_json_get_integer(job, "operation") != row->part->location.op_id) {
        job = add_job(r, row->part->location.op_id, jobs);
        DR_TRY(dr_json_set(job, "table",
                           json_sprintf("%s%s%s", shape->schema,
                                        shape->schema[0] != '\0' ? "." : "", shape->table),
                           err));
        DR_TRY(has_keys ? dr_json_set(job, "keys", json_array(), err) : DR_OK);
    }
    if (!has_keys) {
        return DR_OK;
    }
    dr_rows_add_key(row, &key);
    (void)dr_set_add_text(found, dr_str_text(&key));
    return dr_json_add(json_object_get(job, "keys"), json_string(dr_str_text(&key)), err);
}

static enum dr_code check_keys_found(const struct dr_request *r, const struct dr_rows *rows,
                                     const struct dr_set *found, struct dr_err *err)
{
    const struct restore_job *job = r->details;
    const char *missing = job->key_count > 0 ? dr_rows_missing_key(rows) : nullptr;
    DR_AUTO(set) struct dr_set given = {};
    for (size_t i = 0; i < job->key_count; i++) {
        (void)dr_set_add_text(&given, job->key[i]);
    }
    if (missing == nullptr && found->count >= given.count) {
        return DR_OK;
    }
    return dr_fail(err, DR_NOT_FOUND, "%s%.200s is not in the archive of operation %" PRId64,
                   missing != nullptr ? "the key " : "",
                   missing != nullptr ? missing : "one of the keys", r->source_op);
}

static void warn_of_unasked(const struct dr_request *r, const struct dr_rows *rows,
                            const struct dr_archived_table *chosen)
{
    const struct restore_job *job = r->details;
    const struct dr_rows_gaps gaps = dr_rows_gaps(rows);
    for (uint32_t i = 0; i < dr_rows_table_count(rows); i++) {
        const struct dr_archived_table *t = dr_rows_table_at(rows, i);
        const bool is_named_alone = job->table != nullptr && strcmp(job->table, chosen->shown) == 0;
        if (dr_rows_are_namesakes(t, chosen) && !dr_rows_is_selected(t) && !is_named_alone) {
            dr_warn(r->warnings, DR_WARN_INCOMPLETE_RESTORE,
                    "the changes in %s stay, because it lacks a column of the filter; choose the "
                    "rows by their keys to get those too",
                    t->shown);
        }
    }
    if (gaps.damaged_frames + gaps.damaged_items > 0) {
        dr_warn(r->warnings, DR_WARN_INCOMPLETE_RESTORE,
                "a part of the archive is damaged, and may have held more of these items");
    }
}

/* The same key may mean rows of several tables, and one new table cannot take different columns. */
static enum dr_code check_same_table(const struct restore_job *job,
                                     const struct dr_archived_table *first,
                                     const struct dr_archived_table *next, struct dr_err *err)
{
    if (next == first || (job->into == nullptr && dr_rows_are_namesakes(first, next))) {
        return DR_OK;
    }
    return dr_fail(err, DR_INPUT, "both %s and %s have such rows; choose one with ‹table›",
                   first->shown, next->shown);
}

static enum dr_code add_chosen_parts(const struct dr_request *r, struct dr_rows *rows, json_t *jobs,
                                     struct dr_err *err)
{
    const struct dr_archived_row *row = nullptr;
    DR_AUTO(set) struct dr_set found = {};
    DR_TRY(select_rows(r, rows, err));
    DR_TRY(dr_rows_next(rows, &row, err));
    const struct dr_archived_table *first = row != nullptr ? row->table : nullptr;
    while (row != nullptr) {
        DR_TRY(check_same_table(r->details, first, row->table, err));
        DR_TRY(add_row(r, row, jobs, &found, err));
        DR_TRY(dr_rows_next(rows, &row, err));
    }
    if (first != nullptr) {
        warn_of_unasked(r, rows, first);
    }
    return check_keys_found(r, rows, &found, err);
}

enum dr_code restore_split(const struct dr_request *r, const struct dr_op *source, json_t *jobs,
                           struct dr_err *err)
{
    const struct restore_job *job = r->details;
    struct dr_queue *q = job->context->queue;
    struct dr_rows *rows = nullptr;
    if (job->table == nullptr && job->into == nullptr && !restore_has_condition(r)) {
        DR_TRY(dr_each_child(q, source->id, add_whole_part, &(struct listing){r, jobs}, err));
    } else {
        DR_TRY(dr_archive_view_open_parts(q, source, &rows, err));
        const enum dr_code rc = add_chosen_parts(r, rows, jobs, err);
        dr_rows_close(rows);
        DR_TRY(rc);
    }
    return json_array_size(jobs) > 0
               ? DR_OK
               : dr_fail(err, DR_NOT_FOUND,
                         "nothing in the archive of operation %" PRId64 " matches", source->id);
}

/* ---- the plan ---- */

enum dr_code restore_survey_parts(const struct dr_request *r, struct dr_survey **out,
                                  struct dr_err *err)
{
    struct restore_job *job = r->details;
    struct dr_op source;
    DR_TRY(dr_queue_op(job->context->queue, r->source_op, &source, err));
    const char *table = dr_json_get_text(json_array_get(job->parts, 0), "table");
    const char *target = table != nullptr ? table : source.target;
    struct dr_survey *survey = *out = dr_calloc(1, sizeof *survey);
    survey->arena = dr_arena_create(BLOCK_BYTES);
    survey->database = dr_arena_strdup(survey->arena, job->into != nullptr ? job->into : target);
    job->spares_policy = job->into != nullptr;
    return DR_OK;
}

struct planning {
    struct dr_plan *plan;
    json_t *tables;        /* as in the plan of a single restore, summed up by name */
    struct dr_set targets; /* of the newer parts */
    bool follows_delete;
    struct dr_str findings;
    uint64_t rows, untried;
};

static void dr_auto_planning(struct planning *g)
{
    json_decref(g->tables);
    dr_set_fini(&g->targets);
    dr_str_fini(&g->findings);
}

static void add_tables(struct planning *g, const json_t *tables)
{
    DR_JSON_EACH (table, tables) {
        size_t at = 0;
        while (
            at < json_array_size(g->tables) &&
            !dr_json_has_text(json_array_get(g->tables, at), "to", dr_json_get_text(table, "to"))) {
            at++;
        }
        json_t *known = json_array_get(g->tables, at);
        if (known == nullptr) {
            dr_json_push(&g->tables, json_deep_copy(table));
            continue;
        }
        const json_int_t rows =
            dr_json_get_integer(known, "rows") + dr_json_get_integer(table, "rows");
        (void)json_object_set_new(known, "rows", json_integer(rows));
    }
}

static void take_findings(struct planning *g, const char *title, const struct dr_plan *child)
{
    struct dr_plan *p = g->plan;
    for (const struct dr_warning *w = dr_warnings_first(dr_plan_warnings(child, p->arena));
         w != nullptr; w = w->next) {
        if (!w->is_hint) {
            dr_warn_again(p->warnings, w, "%s", w->text);
        }
    }
    if (child->about != nullptr && child->about[0] != '\0' && p->step_count < LISTED_MAX) {
        dr_str_addf(&g->findings, "%s:\n%s", title, child->about);
    }
    p->is_incomplete |= child->is_incomplete;
    add_tables(g, json_object_get(child->facts, "tables"));
}

/* A dry run cannot try a part whose rows, or their parents, must first come back from a newer one.
 */
static enum dr_code add_part(struct planning *g, json_t *job, struct dr_err *err)
{
    struct dr_plan *p = g->plan;
    const struct dr_context *context = ((const struct restore_job *)p->request->details)->context;
    char name[DR_PART_TITLE_BYTES];
    DR_AUTO(free) struct dr_op *part = dr_calloc(1, sizeof *part);
    DR_TRY(dr_queue_op(context->queue, dr_json_get_integer(job, "operation"), part, err));
    const char *title = dr_plan_text(p, "%s", dr_part_title(context->queue, part, name));
    const bool can_try = dr_set_add_text(&g->targets, part->target) && !g->follows_delete;
    g->follows_delete |= !dr_kinds_is_update(part->kind);
    g->untried += p->request->is_dry_run && !can_try;

    DR_AUTO(prepared)
    struct dr_prepared preview = {.is_dry_run = p->request->is_dry_run && can_try};
    (void)json_object_del(job, "max_items");
    const enum dr_code rc = dr_child_preview(context, job, &preview, err);
    if (rc != DR_OK) {
        dr_wrap(err, "%s", title);
        return rc;
    }
    take_findings(g, title, preview.plan);
    g->rows += preview.plan->estimated;
    if (p->step_count < LISTED_MAX) {
        dr_plan_add_scope(p, title, "%s of %s", dr_plan_count_text(p, preview.plan->estimated),
                          part->target);
    }
    const struct dr_child child = {"main", title, (uint32_t)p->step_count, .job = job,
                                   .estimated = preview.plan->estimated};
    (void)dr_plan_add_child(p, &child);
    return DR_OK;
}

enum dr_code restore_plan_parts(struct dr_plan *p, struct dr_err *err)
{
    const struct dr_request *r = p->request;
    const struct restore_job *job = r->details;
    const size_t count = json_array_size(job->parts);
    DR_AUTO(planning) struct planning g = {.plan = p, .tables = json_array()};
    dr_plan_hash_keys(p);
    dr_plan_add_scope(p, "from", "the archives of %zu parts of operation %" PRId64 ", newest first",
                      count, r->source_op);
    for (size_t i = count; i-- > 0;) {
        DR_TRY(add_part(&g, json_array_get(job->parts, i), err));
    }
    if (job->into != nullptr) {
        dr_plan_add_scope(p, "into", "%s", job->into);
    }
    if (g.untried > 0) {
        dr_warn(p->warnings, DR_WARN_NOT_CHECKED,
                "the rows of %" PRIu64
                " part%s can be tried only when those of newer ones are back",
                g.untried, g.untried == 1 ? "" : "s");
    }
    p->about = dr_plan_take_text(p, &g.findings);
    p->is_described_by_scope = true;
    p->facts = json_pack("{s:O}", "tables", g.tables);
    return restore_check_limit(r, g.rows, err);
}

static enum dr_code sample_tables(const struct dr_request *r, struct dr_rows *rows,
                                  struct dr_sample *sample, struct dr_err *err)
{
    const struct restore_job *job = r->details;
    struct dr_rows_query query = {
        .filter = json_object_get(r->json, "filter"), .key = job->key, .key_count = job->key_count};
    DR_AUTO(json) json_t *chosen = json_array();
    DR_TRY(select_rows(r, rows, err));
    for (uint32_t i = 0; i < dr_rows_table_count(rows); i++) {
        if (dr_rows_is_selected(dr_rows_table_at(rows, i))) {
            DR_TRY(dr_json_add(chosen, json_integer(i), err));
        }
    }
    const uint32_t count = (uint32_t)json_array_size(chosen);
    for (uint32_t i = 0; i < count && dr_sample_begin_table(sample, count) > 0; i++) {
        query.table =
            dr_rows_table_at(rows, (uint32_t)json_integer_value(json_array_get(chosen, i)));
        DR_TRY(dr_rows_select(rows, &query, err));
        DR_TRY(dr_sample_add_rows(sample, rows, err));
    }
    return DR_OK;
}

enum dr_code restore_sample_parts(const struct dr_request *r, struct dr_sample *sample,
                                  struct dr_err *err)
{
    struct dr_queue *q = ((const struct restore_job *)r->details)->context->queue;
    struct dr_rows *rows = nullptr;
    struct dr_op source;
    DR_TRY(dr_queue_op(q, r->source_op, &source, err));
    DR_TRY(dr_archive_view_open(q, &source, &rows, err));
    const enum dr_code rc = sample_tables(r, rows, sample, err);
    dr_rows_close(rows);
    return rc;
}
