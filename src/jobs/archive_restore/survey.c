/* SPDX-License-Identifier: Apache-2.0 */
/* Counts what a restore would bring, and compares it with its target. Writes nothing. The survey's
 * `database` is the plan's target, and its `extra` is
 *
 *     {"tables": [{"table", "rows", "to"}], "creations": [{"table", "node", "command"}],
 *      "nodes": {NODE: ITEMS}, "aim": {...}, "source": TEXT, "erased": ITEMS, "examples": [...]}
 *
 * Runs on the planning thread. */
#include "jobs/archive_restore/restore_private.h"

#include <inttypes.h>
#include <string.h>

#include "base/json_build.h"
#include "data/warning.h"
#include "engine/rollback/effects.h"
#include "engine/rollback/rollback.h"
#include "store/restore_decision.h"

constexpr size_t BLOCK_BYTES = 4096;

struct surveyor {
    const struct dr_request *request;
    struct restore_job *job;
    struct restore_selection selection;
    struct restore_target target;
    json_t *tables, *creations;
    uint64_t items;
};

static enum dr_code select_items(struct surveyor *v, struct dr_err *err)
{
    struct dr_queue *q = v->job->context->queue;
    DR_TRY(restore_open(q, v->request, &v->selection, err));
    DR_TRY(restore_select(q, v->request, &v->selection, err));
    return restore_aim(v->request, v->target.store, &v->selection, &v->target, err);
}

static enum dr_code preview(struct surveyor *v, enum dr_restore_mode mode, struct dr_err *err)
{
    const struct dr_request *r = v->request;
    struct dr_rollback rollback = {.queue = v->job->context->queue,
                                   .context = v->job->context,
                                   .op = v->selection.source,
                                   .fit = (json_t *)restore_fit(r),
                                   .choice = &v->selection.choice};
    enum dr_error_source error_source = DR_AT_STORE;
    DR_AUTO(json) json_t *result = nullptr;
    dr_copy_text(rollback.op.store_url, sizeof rollback.op.store_url, r->store_url);
    DR_TRY(dr_rollback_preview(&rollback, mode, &result, &error_source, err));
    dr_restore_list_decisions(json_object_get(result, "differences"), r->warnings);
    (void)json_object_del(result, "steps"); /* these count the whole source */
    (void)json_object_del(json_object_get(result, "items"), "done");
    DR_AUTO(free) char *text = dr_json_text_in_order(result);
    v->job->preview = text == nullptr ? nullptr : dr_arena_strdup(r->arena, text);
    return v->job->preview == nullptr ? dr_fail_text(err) : DR_OK;
}

/* A runner counts its rows meanwhile. Whatever table a copy lacks will be created. */
static enum dr_code compare(struct surveyor *v, struct dr_err *err)
{
    v->selection.choice.creates_tables = v->selection.choice.aim.is_copy;
    return preview(v, DR_RESTORE_COMPARE, err);
}

static uint64_t count_rows(const struct restore_selection *s, const struct dr_archived_table *t)
{
    uint64_t rows = 0;
    DR_JSON_MEMBERS (name, count, s->choice.counts) {
        if (t == nullptr || dr_rows_table_count(s->rows) == 1 || restore_is_named(t, name)) {
            rows += (uint64_t)json_integer_value(count);
        }
    }
    return rows;
}

static enum dr_code add_table(struct surveyor *v, const struct dr_archived_table *t, uint64_t rows,
                              struct dr_err *err)
{
    const char *to = nullptr;
    const char *create = nullptr;
    DR_TRY(restore_location(v->request, &v->selection, &v->target, t, &to, &create, err));
    DR_JSON_EACH (other, v->tables) {
        if (strcmp(dr_json_get_text(other, "to"), to) == 0) {
            return dr_fail(err, DR_REFUSED,
                           "%s and %s would both go into %s; restore them one by one with ‹into›",
                           dr_json_get_text(other, "table"), t->shown, to);
        }
    }
    dr_json_push(&v->tables, json_pack("{s:s, s:I, s:s}", "table", t->shown, "rows",
                                       (json_int_t)rows, "to", to));
    if (create != nullptr) {
        const char *node = v->selection.choice.aim.node;
        dr_json_push(&v->creations, json_pack("{s:s, s:s, s:s}", "table", to, "node",
                                              node != nullptr ? node : v->selection.step[0].node,
                                              "command", create));
    }
    return v->tables == nullptr || v->creations == nullptr ? dr_fail_text(err) : DR_OK;
}

static enum dr_code list_tables(struct surveyor *v, struct dr_err *err)
{
    const struct restore_selection *s = &v->selection;
    const struct dr_rows_gaps gaps = dr_rows_gaps(s->rows);
    v->items = count_rows(s, nullptr);
    if (v->items == 0) {
        return gaps.damaged_frames > 0
                   ? dr_fail(err, DR_CORRUPT, "the archive of operation %" PRId64 " is damaged",
                             s->source.id)
                   : dr_fail(err, DR_NOT_FOUND,
                             "the archive of operation %" PRId64 " has nothing to restore",
                             s->source.id);
    }
    for (uint32_t i = 0; i < dr_rows_table_count(s->rows); i++) {
        const struct dr_archived_table *t = dr_rows_table_at(s->rows, i);
        const uint64_t rows = count_rows(s, t);
        DR_TRY(rows == 0 ? DR_OK : add_table(v, t, rows, err));
    }
    return DR_OK;
}

static enum dr_code find_dropped(struct surveyor *v, struct dr_err *err)
{
    const json_t *fit = json_object_get(v->request->json, "options");
    if (v->selection.choice.aim.is_copy || json_object_get(fit, "rename_table") != nullptr) {
        return DR_OK;
    }
    DR_AUTO(json) json_t *found = json_loads(v->job->preview, JSON_ALLOW_NUL, nullptr);
    const json_t *differences = json_object_get(found, "differences");
    if (found == nullptr) {
        return dr_fail_text(err);
    }
    return json_array_size(differences) == 0
               ? DR_OK
               : restore_list_dropped(v->job->context->queue, &v->selection, differences,
                                      v->creations, err);
}

enum dr_code restore_check_limit(const struct dr_request *r, uint64_t items, struct dr_err *err)
{
    return r->max_items == 0 || items <= r->max_items
               ? DR_OK
               : dr_fail(err, DR_REFUSED,
                         "%" PRIu64 " items would be restored, but ‹max_items› allows %" PRIu64,
                         items, r->max_items);
}

static enum dr_code check_limit(struct surveyor *v, struct dr_err *err)
{
    return restore_check_limit(v->request, v->items, err);
}

static enum dr_code predict(struct surveyor *v, struct dr_err *err)
{
    struct dr_choice *c = &v->selection.choice;
    json_decref(c->counts);
    c->counts = nullptr;
    const bool has_compared = c->creates_tables == (json_array_size(v->creations) > 0);
    c->creates_tables = json_array_size(v->creations) > 0;
    if (v->request->is_dry_run) {
        return preview(v, DR_RESTORE_DRY_RUN, err);
    }
    return has_compared ? DR_OK : preview(v, DR_RESTORE_COMPARE, err);
}

/* A job for a whole database or a pattern may select the new table too. */
static bool is_beyond_source_job(const struct surveyor *v)
{
    const struct restore_selection *s = &v->selection;
    const char *into = v->job->into;
    bool names_table = false;
    if (v->target.is_other || into == nullptr) {
        return v->target.is_other;
    }
    const char *to = dr_json_get_string(json_array_get(v->tables, 0), "to");
    for (uint32_t i = 0; i < dr_rows_table_count(s->rows); i++) {
        const struct dr_archived_table *t = dr_rows_table_at(s->rows, i);
        if (restore_is_named(t, to)) {
            return false;
        }
        names_table |= restore_is_named(t, s->source.target);
    }
    return names_table;
}

static enum dr_code announce_effects(struct surveyor *v, struct dr_err *err)
{
    v->job->spares_policy = is_beyond_source_job(v);
    const struct dr_return how = {.is_restore = true,
                                  .is_copy = v->selection.choice.aim.is_copy,
                                  .spares_policy = v->job->spares_policy};
    return dr_rollback_warn_of_effects(v->job->context->queue, &v->selection.source, how,
                                       v->request->warnings, err);
}

static json_t *nodes_json(const struct surveyor *v)
{
    const struct restore_selection *s = &v->selection;
    json_t *nodes = json_object();
    for (size_t i = 0; i < s->choice.step_count; i++) {
        const char *node = s->choice.aim.node != nullptr ? s->choice.aim.node : s->step[i].node;
        const uint64_t items =
            s->has_children ? v->items : dr_json_get_count(nodes, node) + s->step[i].items;
        dr_json_put(&nodes, node, json_integer((json_int_t)items));
    }
    return nodes;
}

static void add_warnings(const struct surveyor *v)
{
    const struct restore_selection *s = &v->selection;
    const struct dr_rows_gaps gaps = dr_rows_gaps(s->rows);
    const bool may_go_on = s->source.status != DR_O_DONE &&
                           s->source.desired_state != DR_DESIRED_ROLLBACK &&
                           s->source.origin.op_id == 0;
    struct dr_warnings *list = v->target.warnings;
    if (s->lacks_attached) {
        dr_warn(
            list, DR_WARN_INCOMPLETE_RESTORE,
            "the files come without their contents, unless the name after --into ends in .files");
    }
    if (s->has_groups && s->table != nullptr && dr_rows_is_attached(s->table)) {
        dr_warn(
            list, DR_WARN_INCOMPLETE_RESTORE,
            "the chunks come without their files; name the table that ends in .files to get both");
    }
    if (gaps.damaged_frames > 0 && (s->choice.reports_damage || s->has_children)) {
        dr_warn(list, DR_WARN_INCOMPLETE_RESTORE,
                "a part of the archive is damaged, and may have held more of these items");
    }
    if (may_go_on && !s->choice.aim.is_copy) {
        dr_warn(list, DR_WARN_INCOMPLETE_RESTORE,
                "the purge has not finished, and may delete these items again if it goes on");
    }
}

static enum dr_code make_survey(struct surveyor *v, struct dr_survey **out, struct dr_err *err)
{
    const struct restore_selection *s = &v->selection;
    const struct dr_aim *to = &s->choice.aim;
    const char *target = v->job->into != nullptr ? v->job->into
                         : s->table != nullptr   ? s->table->shown
                                                 : s->source.target;
    DR_AUTO(json)
    json_t *extra =
        json_pack("{s:O, s:O, s:o, s:{s:b, s:s*, s:s*, s:s*}, s:o, s:I}", "tables", v->tables,
                  "creations", v->creations, "nodes", nodes_json(v), "aim", "copy", to->is_copy,
                  "node", to->node, "schema", to->schema, "table", to->table, "source",
                  json_sprintf("%s of %s", s->source.kind, s->source.target), "erased",
                  (json_int_t)s->source.items_done);
    add_warnings(v);
    (void)json_object_set_new(extra, "examples", restore_show_change(v->request, &v->selection));
    DR_AUTO(free) char *text = extra == nullptr ? nullptr : dr_json_text_in_order(extra);
    if (text == nullptr) {
        return dr_fail_text(err);
    }
    struct dr_survey *survey = *out = dr_calloc(1, sizeof *survey);
    survey->arena = dr_arena_create(BLOCK_BYTES);
    survey->database = dr_arena_strdup(survey->arena, target);
    survey->extra = dr_arena_strdup(survey->arena, text);
    return DR_OK;
}

enum dr_code restore_survey(const struct dr_request *r, struct dr_store *store,
                            struct dr_survey **out, struct dr_err *err)
{
    static enum dr_code (*const stages[])(struct surveyor *, struct dr_err *) = {
        select_items, compare, list_tables, find_dropped, check_limit, predict, announce_effects};
    if (((const struct restore_job *)r->details)->parts != nullptr) {
        return restore_survey_parts(r, out, err);
    }
    struct surveyor v = {.request = r,
                         .job = r->details,
                         .target = {.store = store, .warnings = r->warnings},
                         .tables = json_array(),
                         .creations = json_array()};
    enum dr_code rc = DR_OK;
    for (size_t i = 0; rc == DR_OK && i < sizeof stages / sizeof stages[0]; i++) {
        rc = stages[i](&v, err);
    }
    if (rc == DR_OK) {
        rc = make_survey(&v, out, err);
    }
    restore_target_close(&v.target);
    restore_selection_fini(&v.selection);
    json_decref(v.tables);
    json_decref(v.creations);
    return rc;
}
