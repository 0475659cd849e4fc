/* SPDX-License-Identifier: Apache-2.0 */
/* The encodings other than SQL rows. No state; any thread. */
#include "archive/rows/decoders_private.h"

const struct rows_decoder *const rows_decoders[] = {&rows_mongodb_decoder, &rows_redis_decoder,
                                                    NULL};

enum dr_code rows_make_shape(const char *schema, const char *table,
                             const struct dr_sql_column *column, uint32_t column_count,
                             struct dr_arena *a, struct dr_sql_shape *out, struct dr_err *err)
{
    const uint32_t key = 0;
    *out = (struct dr_sql_shape){
        .schema = dr_arena_strdup(a, schema),
        .table = dr_arena_strdup(a, table),
        .column_count = column_count,
        .column = dr_arena_memdup(a, column, column_count * sizeof *column),
        .key = {.count = 1, .at = dr_arena_memdup(a, &key, sizeof key)},
    };
    return out->schema == NULL || out->table == NULL || out->column == NULL || out->key.at == NULL
               ? dr_fail_nomem(err)
               : DR_OK;
}
