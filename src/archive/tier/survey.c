/* SPDX-License-Identifier: Apache-2.0 */
/* Measures an archive's values, for the types of their columns and views. Blocks; one thread. */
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

struct dr_tier_values *dr_tier_values_create(const struct dr_rows *rows, dr_wall_ms taken_at,
                                             struct dr_arena *a)
{
    const uint32_t count = dr_rows_table_count(rows);
    struct dr_tier_values *values = dr_arena_array(a, count + 1, sizeof *values);
    for (uint32_t i = 0; i < count; i++) {
        const struct dr_archived_table *table = dr_rows_table_at(rows, i);
        const size_t bytes = (table->shape.column_count + 1) * sizeof *values[i].extent;
        values[i] = (struct dr_tier_values){.table = table,
                                            .notation = list_notations(table, a),
                                            .extent = memset(dr_arena_alloc(a, bytes), 0, bytes),
                                            .taken_at = taken_at};
    }
    return values;
}

void dr_tier_measure_row(struct dr_tier_values *values, const struct dr_archived_row *row)
{
    while (values->table != row->table) {
        values++;
    }
    for (uint32_t i = 0; i < row->table->shape.column_count; i++) {
        parquet_measure(values->notation[i], &row->value[i], &values->extent[i]);
    }
}

enum dr_code dr_tier_measure(struct dr_rows *rows, const struct dr_tier_survey *survey,
                             struct dr_tier_values *values, struct dr_err *err)
{
    const struct dr_archived_row *row = nullptr;
    DR_TRY(dr_rows_next(rows, &row, err));
    for (uint64_t n = 1; row != nullptr && n != survey->rows_max; n++) {
        dr_tier_measure_row(values, row);
        if (survey->go_on != nullptr && n % ASK_EVERY_ROWS == 0) {
            DR_TRY(survey->go_on(survey->arg, err));
        }
        DR_TRY(dr_rows_next(rows, &row, err));
    }
    return dr_rows_select(rows, &(struct dr_rows_query){}, err);
}
