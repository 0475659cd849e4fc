/* SPDX-License-Identifier: Apache-2.0 */
/* Prints the statements for a query engine. Changes no record; blocks. */
#include "engine/operation/stored.h"
#include "engine/tier/tier_private.h"

constexpr uint64_t SAMPLE_ROWS = 100000;
constexpr size_t ARENA_BYTES = 4096;

static enum dr_code learn_from(struct dr_rows *rows, dr_wall_ms taken_at, const json_t *layouts,
                               struct dr_err *err)
{
    DR_AUTO(arena) struct dr_arena *arena = dr_arena_create(ARENA_BYTES);
    struct dr_tier_values *values = dr_tier_values_create(rows, taken_at, arena);
    DR_TRY(dr_tier_measure(rows, &(struct dr_tier_survey){.rows_max = SAMPLE_ROWS}, values, err));
    for (uint32_t i = 0; i < dr_rows_table_count(rows); i++) {
        const struct dr_archived_table *table = dr_rows_table_at(rows, i);
        DR_AUTO(free) char *folder = nullptr;
        json_t *layout = dr_tier_layout_find(layouts, &table->shape, taken_at, &folder);
        if (layout != nullptr && dr_tier_layout_lacks_uses(layout)) {
            dr_tier_layout_learn(layout, table, &values[i]);
        }
    }
    return DR_OK;
}

/* Only an archive says which of the text that 0.6.0 wrote is a number or a time. The table's next
 * purge records that. */
static enum dr_code learn_uses(struct dr_queue *q, const char *place, const json_t *layouts,
                               struct dr_tier_files *files, struct dr_err *err)
{
    struct dr_tier_file *last = files->at[files->count - 1];
    struct dr_rows *rows = nullptr;
    struct dr_op op;
    int64_t op_id = 0;
    DR_TRY(dr_queue_tier_parts(q, place, files, last, err));
    for (size_t i = 0; i < last->part_count; i++) {
        op_id = last->part[i].op_id > op_id ? last->part[i].op_id : op_id;
    }
    DR_TRY(tier_find_archive(q, op_id, &op, err));
    if (op.id == 0) {
        return DR_OK;
    }
    DR_TRY(dr_archive_view_open_whole(q, &op, &rows, err));
    const enum dr_code rc = learn_from(rows, op.started_at, layouts, err);
    dr_rows_close(rows);
    return rc;
}

void tier_add_views(struct dr_queue *q, const char *dialect, const char *place,
                    const json_t *layouts, struct dr_tier_files *files, struct dr_str *out)
{
    const char *folder = files->at[0]->folder;
    if (dr_tier_layout_lacks_uses(json_object_get(layouts, folder)) &&
        learn_uses(q, place, layouts, files, &(struct dr_err){}) != DR_OK) {
        dr_str_add(out, "-- The archive cannot be read, so numbers that drover 0.6.0 wrote as text "
                        "may be text here.\n");
    }
    dr_tier_add_sql(dialect, place, layouts, folder, out);
}
