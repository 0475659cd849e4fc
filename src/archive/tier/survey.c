/* SPDX-License-Identifier: Apache-2.0 */
/* Measures an archive's values before the layout gives their columns types. Blocks; one thread. */
#include <string.h>

#include "archive/tier/layout.h"

constexpr uint64_t ASK_EVERY_ROWS = 256;

static enum parquet_notation *list_notations(const struct dr_archived_table *table,
                                             struct dr_arena *a)
{
    enum parquet_notation *notation =
        dr_arena_array(a, table->shape.column_count + 1, sizeof *notation);
    for (uint32_t i = 0; i < table->shape.column_count; i++) {
        notation[i] = parquet_notation_of(table->engine, &table->shape.column[i]);
    }
    return notation;
}

enum dr_code dr_tier_measure(struct dr_rows *rows, const struct dr_tier_survey *survey,
                             struct dr_arena *a, struct dr_tier_values **out, struct dr_err *err)
{
    const uint32_t count = dr_rows_table_count(rows);
    struct dr_tier_values *values = dr_arena_array(a, count + 1, sizeof *values);
    enum parquet_notation **notation =
        dr_arena_array(a, count + 1, sizeof(enum parquet_notation *));
    for (uint32_t i = 0; i < count; i++) {
        const struct dr_archived_table *table = dr_rows_table_at(rows, i);
        const size_t bytes = (table->shape.column_count + 1) * sizeof *values[i].extent;
        values[i].extent = memset(dr_arena_alloc(a, bytes), 0, bytes);
        values[i].taken_at = survey->taken_at;
        notation[i] = list_notations(table, a);
    }
    *out = values;

    const struct dr_archived_row *row = nullptr;
    uint32_t at = 0;
    DR_TRY(dr_rows_next(rows, &row, err));
    for (uint64_t n = 1; row != nullptr && n != survey->rows_max; n++) {
        while (dr_rows_table_at(rows, at) != row->table) {
            at = at + 1 < count ? at + 1 : 0;
        }
        for (uint32_t i = 0; i < row->table->shape.column_count; i++) {
            parquet_measure(notation[at][i], &row->value[i], &values[at].extent[i]);
        }
        if (survey->go_on != nullptr && n % ASK_EVERY_ROWS == 0) {
            DR_TRY(survey->go_on(survey->arg, err));
        }
        DR_TRY(dr_rows_next(rows, &row, err));
    }
    return dr_rows_select(rows, &(struct dr_rows_query){}, err);
}
