/* SPDX-License-Identifier: Apache-2.0 */
/* Exports a table as a flat Parquet file. */
#include "archive/export/parquet_private.h"

static const struct parquet_limits limits = {.group_rows = 1024UL * 1024,
                                             .group_bytes = 16UL * 1024 * 1024};

struct parquet {
    struct dr_cells cells;
    struct parquet_field *field;
    struct parquet_writer *writer;
};

static void destroy(void *state)
{
    DR_AUTO(free) struct parquet *f = state;
    if (f == nullptr) {
        return;
    }
    parquet_destroy(f->writer);
    dr_free(f->field);
    dr_cells_fini(&f->cells);
}

static enum dr_code start(struct parquet *f, struct dr_rows *rows,
                          const struct dr_export_options *options, struct dr_str *out,
                          struct dr_err *err)
{
    const uint32_t count = f->cells.table->shape.column_count;
    f->field = dr_calloc(count, sizeof *f->field);
    DR_TRY(parquet_choose_types(&f->cells, rows, options, f->field, err));
    f->writer = parquet_create(f->field, count, limits, out);
    return f->writer == nullptr ? dr_fail_nomem(err) : DR_OK;
}

static enum dr_code begin(const struct dr_archived_table *table, struct dr_rows *rows,
                          const struct dr_export_options *options, void **state_out,
                          struct dr_str *out, struct dr_err *err)
{
    if (table->shape.column_count == 0) {
        return dr_fail(err, DR_INPUT, "Parquet cannot hold %s, which has no columns; use jsonl",
                       table->shown);
    }
    struct parquet *f = dr_calloc(1, sizeof *f);
    dr_cells_init(&f->cells, table);
    const enum dr_code rc = start(f, rows, options, out, err);
    if (rc != DR_OK) {
        destroy(f);
        return rc;
    }
    *state_out = f;
    return DR_OK;
}

static size_t row_bytes(const struct dr_archived_row *row)
{
    size_t bytes = 0;
    for (uint32_t i = 0; i < row->table->shape.column_count; i++) {
        bytes += dr_value_has_bytes(&row->value[i]) ? row->value[i].len : 0;
    }
    return bytes;
}

static enum dr_code add(void *state, const struct dr_archived_row *row, struct dr_str *out,
                        struct dr_err *err)
{
    struct parquet *f = state;
    DR_TRY(parquet_begin_row(f->writer, row_bytes(row), out, err));
    for (uint32_t i = 0; i < row->table->shape.column_count; i++) {
        const struct dr_value *v = &row->value[i];
        struct parquet_value converted;
        const bool is_null = v->type == DR_V_NULL;
        if (!is_null && !parquet_convert(&f->field[i].type, &f->cells, i, v, &converted)) {
            return dr_fail(err, DR_CORRUPT,
                           "%s: a value of column %s is not of its type; use jsonl",
                           row->table->shown, f->field[i].name);
        }
        parquet_add_value(f->writer, i, is_null ? nullptr : &converted, out);
    }
    return parquet_end_row(f->writer, out, err);
}

static enum dr_code end(void *state, struct dr_str *out, struct dr_err *err)
{
    const struct parquet *f = state;
    return parquet_finish(f->writer, out, err);
}

const struct dr_export_format dr_export_parquet = {
    .name = "parquet",
    .media_type = "application/vnd.apache.parquet",
    .is_binary = true,
    .needs_table = true,
    .begin = begin,
    .add = add,
    .end = end,
    .destroy = destroy,
};
