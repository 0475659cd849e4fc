/* SPDX-License-Identifier: Apache-2.0 */
/* Exports a table as a flat Parquet file: row groups as they fill up, and then the footer.
 *
 * In memory are each column's open page, the compressed pages of one row group, and the footer. */
#include <string.h>

#include "archive/export/parquet_private.h"
#include "base/bytes.h"
#include "base/version.h"

enum {
    MIB = 1024 * 1024,
    ZSTD_LEVEL = 1,
    PAGE_BYTES_MAX = MIB / 4,
    OPEN_PAGES_BYTES_MAX = 8 * MIB, /* of all columns together */
    GROUP_PACKED_BYTES_MAX = 16 * MIB,
    GROUP_RAW_BYTES_MAX = 128 * MIB, /* readers hold a row group in memory */
    GROUP_ROWS_MAX = 1024 * 1024,
    HUGE_ROW_BYTES = 8 * MIB, /* such a row is a row group, and is compressed into the output */
    STATISTICS_BYTES_MAX = 4 * MIB, /* when the footer has as many, further groups get none */
    FOOTER_BYTES_MAX = 1024 * MIB,
};

static const char magic[] = "PAR1";

struct parquet {
    struct dr_cells cells;
    uint32_t column_count;
    struct parquet_column *column;
    struct parquet_packer packer;
    uint64_t offset; /* in the file, of the next row group */
    uint64_t rows, group_rows;
    size_t group_count;
    struct dr_str groups; /* the footer's RowGroup of each */
};

static void destroy(void *state)
{
    DR_AUTO(free) struct parquet *f = state;
    if (f == NULL) {
        return;
    }
    for (uint32_t i = 0; i < f->column_count; i++) {
        parquet_column_fini(&f->column[i]);
    }
    dr_free(f->column);
    (void)ZSTD_freeCCtx(f->packer.zstd);
    dr_str_fini(&f->packer.levels);
    dr_str_fini(&f->packer.header);
    dr_cells_fini(&f->cells);
    dr_str_fini(&f->groups);
}

static struct parquet *create(const struct dr_archived_table *table)
{
    uint32_t count = table->shape.column_count;
    struct parquet *f = dr_calloc(1, sizeof *f);
    f->column = dr_calloc(count, sizeof *f->column);
    f->packer.zstd = ZSTD_createCCtx();
    if (f->packer.zstd == NULL) {
        destroy(f);
        return NULL;
    }
    (void)ZSTD_CCtx_setParameter(f->packer.zstd, ZSTD_c_compressionLevel, ZSTD_LEVEL);
    size_t share = OPEN_PAGES_BYTES_MAX / count;
    f->packer.page_bytes = share < PAGE_BYTES_MAX ? share : PAGE_BYTES_MAX;
    dr_cells_init(&f->cells, table);
    f->column_count = count;
    f->offset = strlen(magic);
    return f;
}

static enum dr_code begin(const struct dr_archived_table *table, struct dr_rows *rows,
                          const struct dr_export_options *options, void **state_out,
                          struct dr_str *out, struct dr_err *err)
{
    if (table->shape.column_count == 0) {
        return dr_fail(err, DR_INPUT, "Parquet cannot hold %s, which has no columns; use jsonl",
                       table->shown);
    }
    struct parquet *f = create(table);
    if (f == NULL) {
        return dr_fail_nomem(err);
    }
    enum dr_code rc = parquet_choose_types(&f->cells, rows, options, f->column, err);
    if (rc != DR_OK) {
        destroy(f);
        return rc;
    }
    for (uint32_t i = 0; i < f->column_count; i++) {
        f->column[i].name = table->shape.column[i].name;
        f->column[i].physical = parquet_physical(&f->column[i].type);
    }
    dr_str_add(out, magic);
    *state_out = f;
    return DR_OK;
}

/* ---- row groups ---- */

/* Adds the row group whose chunks have been written to the footer. */
static enum dr_code describe_group(struct parquet *f, struct dr_err *err)
{
    struct thrift t = {.out = &f->groups};
    bool wants_statistics = f->groups.len < STATISTICS_BYTES_MAX;
    uint64_t start = f->offset;
    thrift_begin(&t, THRIFT_ELEMENT);
    thrift_list(&t, 1, THRIFT_STRUCT, f->column_count);
    for (uint32_t i = 0; i < f->column_count; i++) {
        uint64_t bytes = f->column[i].chunk.packed_bytes;
        parquet_column_describe(&f->column[i], f->offset, wants_statistics, &t);
        f->offset += bytes;
    }
    thrift_i64(&t, 2, (int64_t)f->packer.raw_bytes); /* total_byte_size */
    thrift_i64(&t, 3, (int64_t)f->group_rows);
    thrift_i64(&t, 5, (int64_t)start);                  /* file_offset */
    thrift_i64(&t, 6, (int64_t)f->packer.packed_bytes); /* total_compressed_size */
    thrift_end(&t);

    f->group_count++;
    f->rows += f->group_rows;
    f->group_rows = f->packer.raw_bytes = f->packer.packed_bytes = 0;
    if (f->groups.len > FOOTER_BYTES_MAX) {
        return dr_fail(err, DR_INPUT,
                       "%s is too big for one Parquet file, whose footer would exceed 1 GiB; "
                       "export it in parts with a filter",
                       f->cells.table->shown);
    }
    return f->packer.has_failed ? dr_fail_nomem(err) : DR_OK;
}

static enum dr_code write_group(struct parquet *f, struct dr_str *out, struct dr_err *err)
{
    if (f->group_rows == 0) {
        return DR_OK;
    }
    for (uint32_t i = 0; i < f->column_count; i++) {
        parquet_column_write(&f->column[i], &f->packer, out);
    }
    return describe_group(f, err);
}

static enum dr_code add_value(struct parquet *f, uint32_t i, const struct dr_value *v,
                              struct dr_str *pages, struct dr_err *err)
{
    struct parquet_column *c = &f->column[i];
    if (v->type == DR_V_NULL) {
        parquet_column_add(c, NULL, &f->packer, pages);
        return DR_OK;
    }
    struct parquet_value converted;
    bool fits = parquet_convert(&c->type, &f->cells, i, v, &converted);
    if (!fits) {
        return dr_fail(err, DR_CORRUPT, "%s: a value of column %s is not of its type; use jsonl",
                       f->cells.table->shown, c->name);
    }
    parquet_column_add(c, &converted, &f->packer, pages);
    return DR_OK;
}

static size_t row_bytes(const struct parquet *f, const struct dr_archived_row *row)
{
    size_t bytes = 0;
    for (uint32_t i = 0; i < f->column_count; i++) {
        const struct dr_value *v = &row->value[i];
        bytes += v->type == DR_V_TEXT || v->type == DR_V_BLOB ? v->len : 0;
    }
    return bytes;
}

static enum dr_code write_huge_row(struct parquet *f, const struct dr_archived_row *row,
                                   struct dr_str *out, struct dr_err *err)
{
    enum dr_code rc = write_group(f, out, err);
    for (uint32_t i = 0; rc == DR_OK && i < f->column_count; i++) {
        rc = add_value(f, i, &row->value[i], out, err);
        parquet_column_write(&f->column[i], &f->packer, out);
    }
    f->group_rows = 1;
    return rc == DR_OK ? describe_group(f, err) : rc;
}

static enum dr_code add(void *state, const struct dr_archived_row *row, struct dr_str *out,
                        struct dr_err *err)
{
    struct parquet *f = state;
    if (row_bytes(f, row) >= HUGE_ROW_BYTES) {
        return write_huge_row(f, row, out, err);
    }
    for (uint32_t i = 0; i < f->column_count; i++) {
        DR_TRY(add_value(f, i, &row->value[i], &f->column[i].pages, err));
    }
    f->group_rows++;
    bool is_full = f->group_rows == GROUP_ROWS_MAX || f->packer.raw_bytes >= GROUP_RAW_BYTES_MAX ||
                   f->packer.packed_bytes >= GROUP_PACKED_BYTES_MAX;
    if (f->packer.has_failed) {
        return dr_fail_nomem(err);
    }
    return is_full ? write_group(f, out, err) : DR_OK;
}

/* ---- the footer ---- */

static void add_schema(const struct parquet *f, struct thrift *t)
{
    thrift_list(t, 2, THRIFT_STRUCT, (size_t)f->column_count + 1);
    thrift_begin(t, THRIFT_ELEMENT);
    thrift_text(t, 4, "schema");
    thrift_i32(t, 5, (int32_t)f->column_count); /* num_children */
    thrift_end(t);
    for (uint32_t i = 0; i < f->column_count; i++) {
        parquet_add_schema_element(t, &f->column[i]);
    }
}

/* Without this list, readers must ignore the minimums and maximums. */
static void add_column_orders(const struct parquet *f, struct thrift *t)
{
    thrift_list(t, 7, THRIFT_STRUCT, f->column_count);
    for (uint32_t i = 0; i < f->column_count; i++) {
        thrift_begin(t, THRIFT_ELEMENT);
        thrift_empty(t, 1); /* TYPE_ORDER */
        thrift_end(t);
    }
}

static enum dr_code end(void *state, struct dr_str *out, struct dr_err *err)
{
    struct parquet *f = state;
    DR_TRY(write_group(f, out, err));
    size_t start = out->len;
    struct thrift t = {.out = out};
    thrift_begin(&t, THRIFT_ELEMENT);
    thrift_i32(&t, 1, 1); /* version */
    add_schema(f, &t);
    thrift_i64(&t, 3, (int64_t)f->rows);
    thrift_list(&t, 4, THRIFT_STRUCT, f->group_count);
    dr_str_addn(out, f->groups.data, f->groups.len);
    thrift_text(&t, 6, "drover version " DROVER_VERSION); /* created_by */
    add_column_orders(f, &t);
    thrift_end(&t);

    uint8_t length[4];
    dr_put_le(length, out->len - start, sizeof length);
    dr_str_addn(out, length, sizeof length);
    dr_str_add(out, magic);
    return DR_OK;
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
