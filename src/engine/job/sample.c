/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the first items that a plan's steps would erase. Runs on the planning thread.
 *
 * A table gives as many rows as are still missing, and at least its share, because later tables
 * may have none. The biggest groups are cut at the end. */
#include "engine/job/sample.h"

#include "base/json_build.h"
#include "base/set.h"
#include "engine/archive_view/view.h"
#include "engine/request/slices.h"
#include "store/parts.h"

constexpr int64_t SCAN_MS = 1000;
constexpr size_t SCAN_BYTES = 4 * 1024 * 1024;
constexpr size_t BLOCK_BYTES = 16 * 1024;
constexpr int VISITED_ITEMS = 10000;
constexpr size_t SAMPLE_BYTES_MAX = 16 * 1024 * 1024;

struct dr_sample {
    uint64_t count;
    bool wants_cells, is_timed_out;
    dr_mono_ms until;
    json_t *groups;  /* [{"table": ENTRY, "rows": [ROW]}] */
    json_t *rows;    /* of the current table; NULL until it has one */
    uint64_t wanted; /* of the current table */
    uint64_t taken, bytes;
    dr_sample_visit *visit; /* gets every batch instead, or NULL */
    void *arg;
    bool skips_values;
};

uint64_t dr_sample_begin_table(struct dr_sample *s, uint32_t table_count)
{
    const uint64_t share = table_count > 1 ? (s->count + table_count - 1) / table_count : 1;
    const uint64_t missing = s->taken < s->count ? s->count - s->taken : 0;
    s->rows = nullptr;
    s->wanted = missing > share ? missing : share;
    if (json_array_size(s->groups) >= s->count || s->bytes >= SAMPLE_BYTES_MAX) {
        s->wanted = 0;
    }
    return s->wanted;
}

static enum dr_code add_row(struct dr_sample *s, const struct dr_archived_row *row,
                            struct dr_err *err)
{
    if (s->rows == nullptr) {
        json_t *group =
            json_pack("{s:o, s:[]}", "table", dr_archive_view_table_json(row->table, 0), "rows");
        DR_TRY(dr_json_add(s->groups, group, err));
        s->rows = json_object_get(group, "rows");
    }
    json_t *j = dr_archive_view_row_json(row, s->wants_cells);
    (void)json_object_del(j, "deleted_at");
    (void)json_object_del(j, "uncertain");
    s->taken++;
    s->bytes += dr_archive_view_row_bytes(row, s->wants_cells);
    s->wanted = s->bytes < SAMPLE_BYTES_MAX ? s->wanted - 1 : 0;
    return dr_json_add(s->rows, j, err);
}

enum dr_code dr_sample_add_rows(struct dr_sample *s, struct dr_rows *rows, struct dr_err *err)
{
    while (s->wanted > 0) {
        const struct dr_archived_row *row = nullptr;
        DR_TRY(dr_rows_next(rows, &row, err));
        if (row == nullptr) {
            break;
        }
        DR_TRY(row->position.part <= 1 ? add_row(s, row, err) : DR_OK);
    }
    return DR_OK;
}

enum dr_code dr_sample_add_batch(struct dr_sample *s, const struct dr_batch *batch,
                                 struct dr_err *err)
{
    struct dr_rows *rows = nullptr;
    if (batch->count == 0) {
        return DR_OK;
    }
    if (s->skips_values) {
        return s->visit(s->arg, batch, nullptr, err);
    }
    DR_AUTO(free) struct dr_archive_item *item = dr_calloc(batch->count, sizeof *item);
    for (uint64_t i = 0; i < batch->count; i++) {
        const struct dr_item *from = &batch->item[i];
        item[i] = (struct dr_archive_item){.key = from->key,
                                           .value = from->value,
                                           .key_len = from->key_len,
                                           .value_len = from->value_len,
                                           .outcome = DR_ARCHIVE_DELETED};
    }
    DR_TRY(dr_rows_open_items(batch->schema, item, batch->count, &rows, err));
    const enum dr_code rc =
        s->visit != nullptr ? s->visit(s->arg, batch, rows, err) : dr_sample_add_rows(s, rows, err);
    dr_rows_close(rows);
    return rc;
}

/* --- the steps of a plan ---------------------------------------------------------------------- */

static bool may_go_on(struct dr_sample *s)
{
    s->is_timed_out = s->is_timed_out || (s->wanted > 0 && dr_mono_now() >= s->until);
    return s->wanted > 0 && !s->is_timed_out;
}

/* A value that is too big for a batch is shown without its contents. */
static enum dr_code discard_part(void *arg, const void *data, size_t bytes, uint64_t *number_out,
                                 struct dr_err *err)
{
    uint64_t *count = arg;
    *number_out = (*count)++;
    return DR_OK;
}

static enum dr_code add_range(struct dr_sample *s, struct dr_store *store, struct dr_range range,
                              struct dr_err *err)
{
    uint64_t part_count = 0;
    const struct dr_parts parts = {.put = discard_part, .arg = &part_count};
    struct dr_cursor cursor = {};
    DR_AUTO(batch) struct dr_batch *batch = nullptr;
    range.parts = &parts;
    DR_TRY(dr_batch_create(&batch, err));
    while (!batch->is_end && may_go_on(s)) {
        const struct dr_budget budget = {.items_max = s->wanted,
                                         .bytes_max = SCAN_BYTES,
                                         .ms_max = SCAN_MS,
                                         .is_sample = !s->skips_values,
                                         .with_values = !s->skips_values};
        DR_TRY(dr_store_scan(store, &range, &budget, &cursor, batch, err));
        cursor = batch->after;
        DR_TRY(dr_sample_add_batch(s, batch, err));
    }
    return DR_OK;
}

struct walk {
    struct dr_sample *sample;
    const struct dr_prepared *prepared;
    struct dr_arena *arena;
    struct dr_set *walked; /* the names of the collections that have erase steps */
    bool has_temporary;
};

/* A request without slices counts as one. */
static enum dr_code add_slices(struct walk *w, struct dr_range range, struct dr_err *err)
{
    const struct dr_request *r = w->prepared->request;
    uint64_t n = 0;
    do {
        DR_AUTO(free) char *spec = nullptr;
        DR_TRY(dr_slices_spec(r, n, &spec, err));
        range.spec = spec;
        DR_TRY(add_range(w->sample, w->prepared->session.store, range, err));
    } while (++n < dr_spool_count(r->slices) && may_go_on(w->sample));
    return DR_OK;
}

static enum dr_code add_step(struct walk *w, const struct dr_plan_step *step, struct dr_err *err)
{
    struct dr_erase_spec spec;
    dr_arena_reset(w->arena);
    DR_TRY(dr_erase_spec_parse(step->query, w->arena, &spec, err));
    struct dr_range range = spec.range;
    if (dr_set_add_text(w->walked, range.collection)) {
        (void)dr_sample_begin_table(w->sample, dr_plan_part_count(w->prepared->plan));
    }
    if (w->has_temporary && range.access == DR_BY_INDEX) { /* the index may not exist yet */
        range.access = DR_BY_SCAN;
        range.index = nullptr;
    }
    return range.is_spec_of_request ? add_slices(w, range, err)
                                    : add_range(w->sample, w->prepared->session.store, range, err);
}

static enum dr_code add_steps(struct walk *w, struct dr_err *err)
{
    struct dr_plan_iter *it = nullptr;
    struct dr_plan_step step;
    bool has_step = true;
    dr_plan_begin(w->prepared->plan, &it);
    enum dr_code rc = DR_OK;
    while (rc == DR_OK && has_step && !w->sample->is_timed_out) {
        rc = dr_plan_next(it, &step, &has_step, err);
        if (rc == DR_OK && has_step) {
            w->has_temporary = w->has_temporary || step.cleanup != nullptr;
            rc = step.kind == DR_STEP_ERASE && dr_runner_find("", step.query) == nullptr
                     ? add_step(w, &step, err)
                     : DR_OK;
        }
    }
    dr_plan_end(it);
    return rc;
}

/* Tables that one command or a runner drops or empties. */
static enum dr_code add_whole_tables(struct walk *w, struct dr_err *err)
{
    const struct dr_plan *plan = w->prepared->plan;
    enum dr_code rc = DR_OK;
    for (uint32_t i = 0; rc == DR_OK && i < dr_plan_part_count(plan); i++) {
        const struct dr_plan_part *part = dr_plan_part_at(plan, i);
        const struct dr_collection *c = part->surveyed;
        if (part->steps > 0 && c != nullptr && c->chunk_count == 1 && !c->is_view &&
            !dr_set_has_text(w->walked, part->collection)) {
            const struct dr_range range = {.node = c->chunk[0].node,
                                           .collection = c->name,
                                           .access = DR_BY_SCAN,
                                           .epoch = c->epoch};
            (void)dr_sample_begin_table(w->sample, dr_plan_part_count(plan));
            rc = add_range(w->sample, w->prepared->session.store, range, err);
        }
        if (rc == DR_UNSUPPORTED) { /* it has no key to walk by */
            dr_err_clear(err);
            rc = DR_OK;
        }
    }
    return rc;
}

static enum dr_code add_plan(const struct dr_prepared *p, struct dr_sample *s, struct dr_err *err)
{
    DR_AUTO(arena) struct dr_arena *arena = dr_arena_create(BLOCK_BYTES);
    DR_AUTO(set) struct dr_set walked = {};
    struct walk w = {.sample = s, .prepared = p, .arena = arena, .walked = &walked};
    DR_TRY(add_steps(&w, err));
    return s->is_timed_out ? DR_OK : add_whole_tables(&w, err);
}

enum dr_code dr_sample_each(const struct dr_prepared *p, bool with_values, dr_sample_visit *visit,
                            void *arg, struct dr_err *err)
{
    /* Nothing is ever taken, so each scan asks for `count` items. */
    struct dr_sample s = {.count = VISITED_ITEMS,
                          .until = INT64_MAX,
                          .visit = visit,
                          .arg = arg,
                          .skips_values = !with_values};
    return dr_job_is_nothing_due(p) ? DR_OK : add_plan(p, &s, err);
}

/* --- the result ------------------------------------------------------------------------------- */

static void cut_biggest_group(const json_t *groups)
{
    json_t *biggest = nullptr;
    for (size_t i = 0; i < json_array_size(groups); i++) {
        json_t *rows = json_object_get(json_array_get(groups, i), "rows");
        biggest = json_array_size(rows) >= json_array_size(biggest) ? rows : biggest;
    }
    (void)json_array_remove(biggest, json_array_size(biggest) - 1);
}

static json_t *sample_json(struct dr_sample *s)
{
    json_t *tables = json_array();
    json_t *all = json_array();
    for (; s->taken > s->count; s->taken--) {
        cut_biggest_group(s->groups);
    }
    DR_JSON_EACH (group, s->groups) {
        const json_t *rows = json_object_get(group, "rows");
        json_t *table = json_incref(json_object_get(group, "table"));
        dr_json_put(&table, "rows", json_integer((json_int_t)json_array_size(rows)));
        dr_json_push(&tables, table);
        for (size_t k = 0; k < json_array_size(rows); k++) {
            dr_json_push(&all, json_incref(json_array_get(rows, k)));
        }
    }
    return json_pack("{s:o, s:o, s:b}", "tables", tables, "rows", all, "timed_out",
                     s->is_timed_out);
}

enum dr_code dr_sample_take(const struct dr_prepared *p, uint64_t count, bool wants_cells,
                            json_t **out, struct dr_err *err)
{
    const struct dr_kind *kind = p->request->kind;
    *out = nullptr;
    if (count == 0 || count > DR_SAMPLE_ROWS_MAX) {
        return dr_fail(err, DR_INPUT, "a sample has 1 to %d items", DR_SAMPLE_ROWS_MAX);
    }
    if (kind->sample == nullptr && (kind->runner != nullptr || p->session.store == nullptr)) {
        return dr_fail(err, DR_INPUT, "a job of the kind %s has no items to sample", kind->name);
    }
    struct dr_sample s = {.count = count,
                          .wants_cells = wants_cells,
                          .until = dr_mono_now() + DR_SAMPLE_MS_MAX,
                          .groups = json_array()};
    enum dr_code rc = DR_OK;
    if (!dr_job_is_nothing_due(p)) {
        rc = kind->sample != nullptr ? kind->sample(p, &s, err) : add_plan(p, &s, err);
    }
    if (rc == DR_OK) {
        *out = sample_json(&s);
        rc = *out == nullptr ? dr_fail_text(err) : DR_OK;
    }
    json_decref(s.groups);
    return rc;
}
