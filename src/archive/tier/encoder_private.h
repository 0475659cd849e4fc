/* SPDX-License-Identifier: Apache-2.0 */
/* Turns the records of a pile into row groups. One thread for each writer. */
#pragma once

#include "archive/tier/file.h"

/* A Parquet writer with a tier's columns, and then DR_TIER_RAW_COLUMN. */
struct tier_parquet {
    json_t *columns;
    uint32_t column_count; /* without DR_TIER_RAW_COLUMN */
    struct parquet_field *field;
    struct parquet_writer *writer;
    struct dr_str pending; /* what the writer has produced, and its owner has not taken yet */
};

/* `columns` is the text of a layout's list. Release the struct also after a failure. */
DR_MUST enum dr_code tier_parquet_init(struct tier_parquet *p, const char *columns,
                                       struct dr_err *err);
void tier_parquet_fini(struct tier_parquet *p); /* accepts a zeroed one */
#define dr_auto_tier_parquet tier_parquet_fini

/* Adds the records of rows->pile, and ends the last row group. Calls io->go_on about once for each
 * megabyte. Adds the number of values that went to DR_TIER_RAW_COLUMN to *raw_values. */
DR_MUST enum dr_code tier_encode_pile(struct tier_parquet *p, const struct dr_tier_rows *rows,
                                      const struct dr_tier_io *io, uint64_t *raw_values,
                                      struct dr_err *err);
/* Encodes rows->pile as a whole Parquet file in memory, and adds to *raw_values likewise. */
DR_MUST enum dr_code tier_pack_rows(const struct dr_tier_rows *rows, struct dr_str *pack_out,
                                    uint64_t *raw_values, struct dr_err *err);
