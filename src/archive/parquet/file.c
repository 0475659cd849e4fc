/* SPDX-License-Identifier: Apache-2.0 */
/* Writes a flat Parquet file: row groups as they fill up, and then the footer.
 *
 * In memory are each column's open page, the compressed pages of one row group, and the footer. */
#include <assert.h>
#include <string.h>

#include "archive/parquet/parquet_private.h"
#include "base/bytes.h"
#include "base/version.h"

constexpr int MIB = 1024 * 1024;
constexpr int ZSTD_LEVEL = 1;
constexpr size_t PAGE_BYTES_MAX = MIB / 4;
constexpr size_t OPEN_PAGES_BYTES_MAX = 8 * MIB;  /* of all columns together */
constexpr size_t GROUP_RAW_BYTES_MAX = 128 * MIB; /* readers hold a row group in memory */
/* such a row is a row group, and is compressed into the output */
constexpr size_t HUGE_ROW_BYTES = 8 * MIB;
/* when the footer has as many, further groups get none */
constexpr size_t STATISTICS_BYTES_MAX = 4 * MIB;
constexpr size_t FOOTER_BYTES_MAX = 1024 * MIB;

static const char magic[] = PARQUET_MAGIC;

struct parquet_writer {
    uint32_t column_count;
    struct parquet_column *column;
    struct parquet_packer packer;
    struct parquet_limits limits;
    uint64_t offset; /* in the file, of the next row group */
    uint64_t rows, group_rows;
    bool is_row_huge;
    size_t group_count;
    struct dr_str groups; /* the footer's RowGroup of each */
    parquet_drain drain;  /* may be NULL */
    void *drain_arg;
};

void parquet_destroy(struct parquet_writer *w)
{
    if (w == nullptr) {
        return;
    }
    for (uint32_t i = 0; i < w->column_count; i++) {
        parquet_column_fini(&w->column[i]);
    }
    dr_free(w->column);
    (void)ZSTD_freeCCtx(w->packer.zstd);
    dr_str_fini(&w->packer.levels);
    dr_str_fini(&w->packer.header);
    dr_str_fini(&w->groups);
    dr_free(w);
}

struct parquet_writer *parquet_create(const struct parquet_field *field, uint32_t count,
                                      struct parquet_limits limits, struct dr_str *out)
{
    struct parquet_writer *w = dr_calloc(1, sizeof *w);
    w->packer.zstd = ZSTD_createCCtx();
    if (w->packer.zstd == nullptr) {
        parquet_destroy(w);
        return nullptr;
    }
    (void)ZSTD_CCtx_setParameter(w->packer.zstd, ZSTD_c_compressionLevel, ZSTD_LEVEL);
    size_t share = OPEN_PAGES_BYTES_MAX / count;
    w->packer.page_bytes = share < PAGE_BYTES_MAX ? share : PAGE_BYTES_MAX;
    w->column = dr_calloc(count, sizeof *w->column);
    w->column_count = count;
    for (uint32_t i = 0; i < count; i++) {
        w->column[i].name = field[i].name;
        w->column[i].type = field[i].type;
        w->column[i].physical = parquet_physical(&field[i].type);
    }
    w->limits = limits;
    w->offset = strlen(magic);
    dr_str_add(out, magic);
    return w;
}

void parquet_set_drain(struct parquet_writer *w, parquet_drain drain, void *arg)
{
    w->drain = drain;
    w->drain_arg = arg;
}

/* ---- row groups ---- */

/* Adds the row group whose chunks have been written to the footer. */
static enum dr_code describe_group(struct parquet_writer *w, struct dr_err *err)
{
    struct thrift t = {.out = &w->groups};
    bool wants_statistics = w->groups.len < STATISTICS_BYTES_MAX;
    uint64_t start = w->offset;
    thrift_begin(&t, THRIFT_ELEMENT);
    thrift_list(&t, 1, THRIFT_STRUCT, w->column_count);
    for (uint32_t i = 0; i < w->column_count; i++) {
        uint64_t bytes = w->column[i].chunk.packed_bytes;
        parquet_column_describe(&w->column[i], w->offset, wants_statistics, &t);
        w->offset += bytes;
    }
    thrift_i64(&t, 2, (int64_t)w->packer.raw_bytes); /* total_byte_size */
    thrift_i64(&t, 3, (int64_t)w->group_rows);
    thrift_i64(&t, 5, (int64_t)start);                  /* file_offset */
    thrift_i64(&t, 6, (int64_t)w->packer.packed_bytes); /* total_compressed_size */
    thrift_end(&t);

    w->group_count++;
    w->rows += w->group_rows;
    w->group_rows = w->packer.raw_bytes = w->packer.packed_bytes = 0;
    if (w->groups.len > FOOTER_BYTES_MAX) {
        return dr_fail(err, DR_INPUT,
                       "the table is too big for one Parquet file, whose footer would exceed "
                       "1 GiB; export it in parts with a filter");
    }
    return w->packer.has_failed ? dr_fail_nomem(err) : DR_OK;
}

enum dr_code parquet_end_group(struct parquet_writer *w, struct dr_str *out, struct dr_err *err)
{
    if (w->group_rows == 0) {
        return DR_OK;
    }
    for (uint32_t i = 0; i < w->column_count; i++) {
        parquet_column_write(&w->column[i], &w->packer, out);
        DR_TRY(w->drain == nullptr ? DR_OK : w->drain(w->drain_arg, err));
    }
    return describe_group(w, err);
}

void parquet_adopt_group(struct parquet_writer *w, const struct parquet_group *group)
{
    assert(w->group_rows == 0);
    parquet_add_moved_group(group, w->offset, &w->groups);
    w->offset += group->bytes;
    w->rows += group->rows;
    w->group_count++;
}

size_t parquet_group_count(const struct parquet_writer *w)
{
    return w->group_count;
}

/* ---- rows ---- */

enum dr_code parquet_begin_row(struct parquet_writer *w, size_t bytes, struct dr_str *out,
                               struct dr_err *err)
{
    w->is_row_huge = bytes >= HUGE_ROW_BYTES;
    return w->is_row_huge ? parquet_end_group(w, out, err) : DR_OK;
}

void parquet_add_value(struct parquet_writer *w, uint32_t column, const struct parquet_value *v,
                       struct dr_str *out)
{
    struct parquet_column *c = &w->column[column];
    parquet_column_add(c, v, &w->packer, w->is_row_huge ? out : &c->pages);
    if (w->is_row_huge) {
        parquet_column_write(c, &w->packer, out);
    }
}

enum dr_code parquet_end_row(struct parquet_writer *w, struct dr_str *out, struct dr_err *err)
{
    w->group_rows++;
    if (w->packer.has_failed) {
        return dr_fail_nomem(err);
    }
    const bool is_full = w->is_row_huge || w->group_rows == w->limits.group_rows ||
                         w->packer.raw_bytes >= GROUP_RAW_BYTES_MAX ||
                         w->packer.packed_bytes >= w->limits.group_bytes;
    return is_full ? parquet_end_group(w, out, err) : DR_OK;
}

/* ---- the footer ---- */

static void add_schema(const struct parquet_writer *w, struct thrift *t)
{
    thrift_list(t, 2, THRIFT_STRUCT, (size_t)w->column_count + 1);
    thrift_begin(t, THRIFT_ELEMENT);
    thrift_text(t, 4, "schema");
    thrift_i32(t, 5, (int32_t)w->column_count); /* num_children */
    thrift_end(t);
    for (uint32_t i = 0; i < w->column_count; i++) {
        parquet_add_schema_element(t, &w->column[i]);
    }
}

/* Without this list, readers must ignore the minimums and maximums. */
static void add_column_orders(const struct parquet_writer *w, struct thrift *t)
{
    thrift_list(t, 7, THRIFT_STRUCT, w->column_count);
    for (uint32_t i = 0; i < w->column_count; i++) {
        thrift_begin(t, THRIFT_ELEMENT);
        thrift_empty(t, 1); /* TYPE_ORDER */
        thrift_end(t);
    }
}

enum dr_code parquet_finish(struct parquet_writer *w, struct dr_str *out, struct dr_err *err)
{
    DR_TRY(parquet_end_group(w, out, err));
    size_t start = out->len;
    struct thrift t = {.out = out};
    thrift_begin(&t, THRIFT_ELEMENT);
    thrift_i32(&t, 1, 1); /* version */
    add_schema(w, &t);
    thrift_i64(&t, 3, (int64_t)w->rows);
    thrift_list(&t, 4, THRIFT_STRUCT, w->group_count);
    dr_str_addn(out, w->groups.data, w->groups.len);
    thrift_text(&t, 6, "drover version " DROVER_VERSION); /* created_by */
    add_column_orders(w, &t);
    thrift_end(&t);

    uint8_t length[4];
    dr_put_le(length, out->len - start, sizeof length);
    dr_str_addn(out, length, sizeof length);
    dr_str_add(out, magic);
    return DR_OK;
}
