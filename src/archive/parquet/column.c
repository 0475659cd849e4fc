/* SPDX-License-Identifier: Apache-2.0 */
/* Collects a column's values into data pages: version 1, PLAIN, compressed with zstd. */
#include <endian.h>
#include <string.h>

#include "archive/parquet/parquet_private.h"
#include "base/append.h"
#include "base/bytes.h"

enum { DATA_PAGE = 0, ENCODING_PLAIN = 0, ENCODING_RLE = 3, CODEC_ZSTD = 6 };
constexpr size_t LENGTH_BYTES = 4;
constexpr size_t PIECE_BYTES = 32 * 1024;

void parquet_column_fini(struct parquet_column *c)
{
    dr_str_fini(&c->pages);
    dr_str_fini(&c->values);
}

/* ---- statistics ---- */

static inline int compare_to_bound(const struct parquet_value *v, const struct parquet_bound *bound)
{
    if (v->rank != bound->rank) {
        return v->rank < bound->rank ? -1 : 1;
    }
    int order = memcmp(v->data, bound->data, v->bytes < bound->bytes ? v->bytes : bound->bytes);
    return order != 0 ? order : (v->bytes > bound->bytes) - (v->bytes < bound->bytes);
}

static void set_bound(struct parquet_bound *bound, const struct parquet_value *v)
{
    bound->rank = v->rank;
    bound->bytes = v->bytes;
    memcpy(bound->data, v->data, v->bytes);
}

/* Readers disagree on where NaN belongs, so its chunk gets no bounds. */
static void widen_bounds(struct parquet_chunk *chunk, const struct parquet_value *v)
{
    if (v->is_nan || v->bytes > PARQUET_BOUND_BYTES_MAX) {
        chunk->is_unbounded = true;
    } else if (!chunk->has_bounds) {
        set_bound(&chunk->min, v);
        set_bound(&chunk->max, v);
        chunk->has_bounds = true;
    } else if (compare_to_bound(v, &chunk->max) > 0) {
        set_bound(&chunk->max, v);
    } else if (compare_to_bound(v, &chunk->min) < 0) {
        set_bound(&chunk->min, v);
    }
}

/* The format wants -0 as a minimum of zero, and +0 as such a maximum. */
static void sign_zero(struct parquet_bound *bound, uint8_t sign)
{
    uint8_t *last = &bound->data[bound->bytes - 1];
    if (dr_get_le(bound->data, (unsigned)bound->bytes - 1) == 0 && (*last & 0x7F) == 0) {
        *last = sign;
    }
}

static void add_statistics(struct parquet_column *c, struct thrift *t)
{
    struct parquet_chunk *chunk = &c->chunk;
    thrift_i64(t, 3, (int64_t)chunk->nulls);
    if (!chunk->has_bounds || chunk->is_unbounded) {
        return;
    }
    if (c->physical == PHYSICAL_FLOAT || c->physical == PHYSICAL_DOUBLE) {
        sign_zero(&chunk->min, 0x80);
        sign_zero(&chunk->max, 0);
    }
    thrift_binary(t, 5, chunk->max.data, chunk->max.bytes);
    thrift_binary(t, 6, chunk->min.data, chunk->min.bytes);
}

/* ---- pages ---- */

/* The definition levels with their length: one run of ones, or one run of packed bits. */
static void make_levels(const struct parquet_column *c, struct dr_str *levels)
{
    dr_str_clear(levels);
    dr_str_addn(levels, "\0\0\0", LENGTH_BYTES);
    if (c->page_nulls == 0) {
        thrift_varint(levels, (uint64_t)c->page_rows << 1);
        dr_str_addc(levels, 1);
    } else {
        size_t bytes = (c->page_rows + 7) / 8;
        thrift_varint(levels, bytes << 1 | 1);
        dr_str_addn(levels, c->is_present, bytes);
    }
    dr_put_le((uint8_t *)levels->data, levels->len - LENGTH_BYTES, LENGTH_BYTES);
}

/* Turns a byte for each value into a bit. */
static void pack_booleans(struct dr_str *values)
{
    uint8_t *byte = (uint8_t *)values->data;
    for (size_t i = 0; i < values->len; i++) {
        byte[i / 8] = (uint8_t)((i % 8 == 0 ? 0 : byte[i / 8]) | byte[i] << i % 8);
    }
    values->len = (values->len + 7) / 8;
}

static void compress(struct parquet_packer *p, const void *data, size_t bytes,
                     ZSTD_EndDirective directive, struct dr_str *out)
{
    char piece[PIECE_BYTES];
    ZSTD_inBuffer from = {data, bytes, 0};
    size_t pending = 0;
    do {
        ZSTD_outBuffer to = {piece, sizeof piece, 0};
        pending = ZSTD_compressStream2(p->zstd, &to, &from, directive);
        if (ZSTD_isError(pending)) {
            p->has_failed = true;
            return;
        }
        dr_str_addn(out, piece, to.pos);
    } while (from.pos < from.size || (directive == ZSTD_e_end && pending > 0));
}

static void make_header(uint32_t rows, size_t raw_bytes, size_t packed_bytes, struct dr_str *out)
{
    struct thrift t = {.out = out};
    dr_str_clear(out);
    thrift_begin(&t, THRIFT_ELEMENT);
    thrift_i32(&t, 1, DATA_PAGE);
    thrift_i32(&t, 2, (int32_t)raw_bytes);
    thrift_i32(&t, 3, (int32_t)packed_bytes);
    thrift_begin(&t, 5); /* data_page_header */
    thrift_i32(&t, 1, (int32_t)rows);
    thrift_i32(&t, 2, ENCODING_PLAIN);
    thrift_i32(&t, 3, ENCODING_RLE); /* of definition levels */
    thrift_i32(&t, 4, ENCODING_RLE); /* of repetition levels */
    thrift_end(&t);
    thrift_end(&t);
}

static void insert(struct dr_str *s, size_t at, const struct dr_str *text)
{
    size_t moved = s->len - at;
    dr_str_addn(s, text->data, text->len);
    if (text->len > 0) {
        memmove(s->data + at + text->len, s->data + at, moved);
        memcpy(s->data + at, text->data, text->len);
    }
}

/* Appends the open page to `out`. `tail` follows the values that the column has collected. */
static void finish_page(struct parquet_column *c, const void *tail, size_t tail_bytes,
                        struct parquet_packer *p, struct dr_str *out)
{
    if (c->physical == PHYSICAL_BOOLEAN) {
        pack_booleans(&c->values);
    }
    make_levels(c, &p->levels);
    size_t raw_bytes = p->levels.len + c->values.len + tail_bytes;
    size_t start = out->len;
    (void)ZSTD_CCtx_setPledgedSrcSize(p->zstd, raw_bytes);
    compress(p, p->levels.data, p->levels.len, ZSTD_e_continue, out);
    compress(p, c->values.data, c->values.len, ZSTD_e_continue, out);
    compress(p, tail, tail_bytes, ZSTD_e_end, out);
    make_header(c->page_rows, raw_bytes, out->len - start, &p->header);
    insert(out, start, &p->header);

    c->chunk.rows += c->page_rows;
    c->chunk.nulls += c->page_nulls;
    c->chunk.raw_bytes += p->header.len + raw_bytes;
    c->chunk.packed_bytes += out->len - start;
    p->raw_bytes += p->header.len + raw_bytes;
    p->packed_bytes += out->len - start;
    memset(c->is_present, 0, (c->page_rows + 7) / 8);
    c->page_rows = c->page_nulls = 0;
    dr_str_clear(&c->values);
}

/* Adds all of a row but the bytes of its value. */
static void begin_value(struct parquet_column *c, const struct parquet_value *v)
{
    c->is_present[c->page_rows / 8] |= (uint8_t)(1U << c->page_rows % 8);
    c->page_rows++;
    if (!c->chunk.is_unbounded) {
        widen_bounds(&c->chunk, v);
    }
    if (c->physical == PHYSICAL_BYTE_ARRAY) {
        uint32_t length = htole32((uint32_t)v->bytes);
        dr_append(&c->values, (const char *)&length, LENGTH_BYTES);
    }
}

void parquet_column_add(struct parquet_column *c, const struct parquet_value *v,
                        struct parquet_packer *p, struct dr_str *out)
{
    if (v == nullptr) {
        c->page_rows++;
        c->page_nulls++;
    } else {
        begin_value(c, v);
        if (c->physical == PHYSICAL_BYTE_ARRAY && c->values.len + v->bytes >= p->page_bytes) {
            finish_page(c, v->data, v->bytes, p, out);
            return;
        }
        dr_append(&c->values, v->data, v->bytes);
    }
    if (c->page_rows == PARQUET_PAGE_ROWS_MAX || c->values.len >= p->page_bytes) {
        finish_page(c, "", 0, p, out);
    }
}

void parquet_column_write(struct parquet_column *c, struct parquet_packer *p, struct dr_str *out)
{
    dr_str_addn(out, c->pages.data, c->pages.len);
    dr_str_fini(&c->pages); /* in the next row group another column may need the memory */
    if (c->page_rows > 0) {
        finish_page(c, "", 0, p, out);
    }
}

void parquet_column_describe(struct parquet_column *c, uint64_t offset, bool wants_statistics,
                             struct thrift *t)
{
    thrift_begin(t, THRIFT_ELEMENT);
    thrift_i64(t, 2, 0); /* file_offset: required, but no longer used */
    thrift_begin(t, 3);  /* meta_data */
    thrift_i32(t, 1, (int32_t)c->physical);
    thrift_list(t, 2, THRIFT_I32, 2); /* encodings */
    thrift_i32(t, THRIFT_ELEMENT, ENCODING_PLAIN);
    thrift_i32(t, THRIFT_ELEMENT, ENCODING_RLE);
    thrift_list(t, 3, THRIFT_BINARY, 1); /* path_in_schema */
    thrift_text(t, THRIFT_ELEMENT, c->name);
    thrift_i32(t, 4, CODEC_ZSTD);
    thrift_i64(t, 5, (int64_t)c->chunk.rows);
    thrift_i64(t, 6, (int64_t)c->chunk.raw_bytes);
    thrift_i64(t, 7, (int64_t)c->chunk.packed_bytes);
    thrift_i64(t, 9, (int64_t)offset); /* data_page_offset */
    if (wants_statistics) {
        thrift_begin(t, 12);
        add_statistics(c, t);
        thrift_end(t);
    }
    thrift_end(t);
    thrift_end(t);
    c->chunk = (struct parquet_chunk){};
}
