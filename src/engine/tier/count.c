/* SPDX-License-Identifier: Apache-2.0 */
/* Counts the rows that an erasure will delete, mask or keep in the cold tiers, for its plan. The
 * files are written from the archives, so those are read. */
#include "archive/tier/names.h"
#include "engine/operation/stored.h"
#include "engine/privacy/erasure/trace.h"
#include "engine/tier/tier_private.h"

struct census {
    struct dr_queue *queue;
    struct tombstones *marks;
    bool is_traced;
    json_t *tables; /* {FOLDER: its row of the result} */
};

/* One table of one operation. */
struct counted_table {
    const struct dr_tier_op *tier;
    const struct dr_op *op;
    const json_t *layout;
    bool has_returns;
};

static bool has_place(const struct tombstones *m, const struct dr_archived_table *table)
{
    DR_EACH_PLACE (place, m->nearby) {
        if (place->action != ERASURE_CLEAR && erasure_place_has_table(place, table)) {
            return true;
        }
    }
    return false;
}

/* Whether the files have the row, which has neither come back nor reached the tier's age. */
static enum dr_code is_in_files(const struct census *c, const struct counted_table *t,
                                const struct dr_archived_row *row, bool *is_out, struct dr_err *err)
{
    const int time_at =
        dr_tier_find_column(&row->table->shape, dr_json_get_text(t->layout, "time"));
    const int32_t day = time_at < 0 ? DR_TIER_UNDATED : dr_tier_day_of(&row->value[time_at]);
    DR_AUTO(tier_returns)
    struct dr_tier_returns returns = {
        .op_id = t->op->id, .segment = row->position.step_id, .frame = row->position.frame};
    DR_TRY(t->has_returns ? dr_queue_tier_read_returns(c->queue, &returns, err) : DR_OK);
    *is_out = !dr_tier_returns_have(&returns, row->position.item) &&
              !tier_is_aged(dr_tier_period_of(day, dr_tier_layout_unit(t->layout)),
                            dr_json_get_text(t->layout, "keep"), dr_queue_now(c->queue));
    return DR_OK;
}

static enum dr_code count_row(struct census *c, const struct counted_table *t,
                              const struct dr_archived_row *row, struct dr_err *err)
{
    static const char *const names[] = {
        [ERASURE_DELETE] = "delete", [ERASURE_MASK] = "mask", [ERASURE_KEEP] = "keep"};
    struct erasure_item item = erasure_item_of(row, t->op->created_at);
    const enum erasure_action action = erasure_item_action(&item, c->marks);
    bool is_there = false;
    DR_TRY(erasure_item_fini(&item, err));
    DR_TRY(action == ERASURE_NO_ACTION ? DR_OK : is_in_files(c, t, row, &is_there, err));
    if (!is_there) {
        return DR_OK;
    }
    const char *table = dr_json_get_string(t->layout, "table");
    if (json_object_get(c->tables, table) == nullptr) {
        DR_TRY(dr_json_set(
            c->tables, table,
            json_pack("{s:s, s:i, s:i, s:i}", "table", table, "delete", 0, "mask", 0, "keep", 0),
            err));
    }
    dr_json_increase(json_object_get(c->tables, table), names[action], 1);
    return DR_OK;
}

static enum dr_code count_tables(struct census *c, struct counted_table *t, struct dr_rows *rows,
                                 struct dr_err *err)
{
    DR_AUTO(json) json_t *layouts = nullptr;
    DR_TRY(dr_queue_tier_layouts(c->queue, t->tier->place, &layouts, err));
    DR_TRY(dr_queue_tier_has_returns(c->queue, t->op->id, &t->has_returns, err));
    for (uint32_t i = 0; i < dr_rows_table_count(rows); i++) {
        const struct dr_archived_table *table = dr_rows_table_at(rows, i);
        const struct dr_archived_row *row = nullptr;
        DR_AUTO(free) char *folder = nullptr;
        t->layout = dr_tier_layout_find(layouts, &table->shape, t->op->created_at, &folder);
        if (t->layout == nullptr || !has_place(c->marks, table)) {
            continue;
        }
        DR_TRY(dr_rows_select(rows, &(struct dr_rows_query){.table = table}, err));
        DR_TRY(dr_rows_next(rows, &row, err));
        while (row != nullptr) {
            DR_TRY(count_row(c, t, row, err));
            DR_TRY(dr_rows_next(rows, &row, err));
        }
    }
    return DR_OK;
}

/* The certificate names the archives that cannot be read. */
static enum dr_code count_op(void *arg, const struct dr_tier_op *tier, const struct dr_op *op,
                             struct dr_err *err)
{
    struct census *c = arg;
    struct dr_rows *rows = nullptr;
    struct dr_err ignored = {};
    bool is_concerned = false;
    if (op->id == 0 || !tier->has_parts) {
        return DR_OK;
    }
    if (!c->is_traced) {
        c->is_traced = true;
        DR_TRY(erasure_trace_in_memory(c->queue, c->marks, err));
    }
    DR_TRY(tombstones_select_for(c->marks, c->queue, op, &is_concerned, err));
    if (is_concerned && dr_archive_view_open_whole(c->queue, op, &rows, &ignored) == DR_OK) {
        (void)count_tables(c, &(struct counted_table){.tier = tier, .op = op}, rows, &ignored);
    }
    dr_rows_close(rows);
    return DR_OK;
}

enum dr_code dr_tier_count_rows(struct dr_queue *q, struct tombstones *m, json_t **out,
                                struct dr_err *err)
{
    DR_AUTO(json) json_t *tables = json_object();
    *out = json_array();
    DR_TRY(tier_each_op(q, nullptr, count_op, &(struct census){q, m, .tables = tables}, err));
    DR_JSON_MEMBERS (name, row, tables) {
        DR_TRY(dr_json_add(*out, json_incref(row), err));
    }
    return DR_OK;
}
