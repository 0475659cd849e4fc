/* SPDX-License-Identifier: Apache-2.0 */
/* The decoders, and what they share. */
#pragma once

#include "archive/rows/decoder_private.h"

extern const struct rows_decoder rows_mongodb_decoder, rows_redis_decoder, rows_qdrant_decoder,
    rows_objects_decoder;

struct rows_fixed_column {
    const char *name, *type;
    enum dr_logical_type logical;
};
/* Copies names and columns into the arena. The first column is the key. */
void rows_make_shape(const char *schema, const char *table, const struct rows_fixed_column *column,
                     uint32_t column_count, struct dr_arena *a, struct dr_sql_shape *out);
