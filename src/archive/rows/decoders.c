/* SPDX-License-Identifier: Apache-2.0 */
/* The encodings other than SQL rows. No state; any thread. */
#include "archive/rows/decoders_private.h"

const struct rows_decoder *const rows_decoders[] = {
    &rows_mongodb_decoder, &rows_redis_decoder, &rows_qdrant_decoder, &rows_objects_decoder, NULL};

void rows_make_shape(const char *schema, const char *table, const struct rows_fixed_column *column,
                     uint32_t column_count, struct dr_arena *a, struct dr_sql_shape *out)
{
    const uint32_t key = 0;
    *out = (struct dr_sql_shape){
        .schema = dr_arena_strdup(a, schema),
        .table = dr_arena_strdup(a, table),
        .column_count = column_count,
        .column = dr_arena_alloc(a, column_count * sizeof *out->column),
        .key = {.count = 1, .at = dr_arena_memdup(a, &key, sizeof key)},
    };
    for (uint32_t i = 0; i < column_count; i++) {
        out->column[i] = (struct dr_sql_column){
            .name = column[i].name, .type = column[i].type, .logical = column[i].logical};
    }
}
