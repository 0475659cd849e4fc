/* SPDX-License-Identifier: Apache-2.0 */
/* The parts of the Parquet writer. Names and numbers of the format follow parquet.thrift in
 * apache/parquet-format. Appends can fail as those of dr_str do. One thread per file. */
#pragma once

#include <zstd.h>

#include "archive/parquet/parquet.h"

#define PARQUET_MAGIC "PAR1"

/* ---- thrift.c: Thrift's compact protocol ---- */

enum thrift_type {
    THRIFT_TRUE = 1,
    THRIFT_FALSE = 2,
    THRIFT_BYTE = 3,
    THRIFT_I32 = 5,
    THRIFT_I64 = 6,
    THRIFT_BINARY = 8,
    THRIFT_LIST = 9,
    THRIFT_STRUCT = 12,
};
constexpr int THRIFT_DEPTH_MAX = 8;
/* in place of a field's id: a list's element, or the outermost struct */
constexpr int THRIFT_ELEMENT = 0;

struct thrift {
    struct dr_str *out;
    int depth;
    int last_id[THRIFT_DEPTH_MAX];
};
void thrift_varint(struct dr_str *out, uint64_t n);
void thrift_bool(struct thrift *t, int id, bool value);
void thrift_byte(struct thrift *t, int id, int8_t value);
void thrift_i32(struct thrift *t, int id, int32_t value);
void thrift_i64(struct thrift *t, int id, int64_t value);
void thrift_binary(struct thrift *t, int id, const void *data, size_t bytes);
void thrift_text(struct thrift *t, int id, const char *text);
void thrift_list(struct thrift *t, int id, enum thrift_type element, size_t count);
void thrift_begin(struct thrift *t, int id); /* a struct */
void thrift_end(struct thrift *t);
void thrift_empty(struct thrift *t, int id); /* a struct without fields */

/* ---- numbers.c and values.c: reading values ---- */

constexpr size_t PARQUET_NUMBER_BYTES = 32;

/* Gives money and bits as an integer, or as plain digits in `buf`. Other values stay as they are.
 */
struct dr_value parquet_plain_number(enum parquet_notation notation, const struct dr_value *v,
                                     char buf[PARQUET_NUMBER_BYTES]);
/* The shortest decimal number that is this double, without its sign. False if it needs more than
 * PARQUET_DOUBLE_DIGITS. */
bool parquet_split_real(double r, uint64_t *unscaled_out, int *scale_out);

struct parquet_time {
    int64_t micros; /* since 1970, in UTC */
    bool has_clock;
    bool is_cut; /* it had digits beyond the microseconds */
};
bool parquet_read_sqlite_time(const struct dr_value *v, struct parquet_time *out);

/* ---- schema.c: how a type is stored and described ---- */

enum parquet_physical {
    PHYSICAL_BOOLEAN = 0,
    PHYSICAL_INT32 = 1,
    PHYSICAL_INT64 = 2,
    PHYSICAL_FLOAT = 4,
    PHYSICAL_DOUBLE = 5,
    PHYSICAL_BYTE_ARRAY = 6,
    PHYSICAL_FIXED = 7,
};
struct parquet_column;
enum parquet_physical parquet_physical(const struct parquet_type *type);
/* Adds a column's SchemaElement to a list. */
void parquet_add_schema_element(struct thrift *t, const struct parquet_column *c);

/* ---- column.c: the pages and statistics of one column in a row group ---- */

constexpr int PARQUET_PAGE_ROWS_MAX = 16384;
/* a chunk with a longer value has no minimum and maximum */
constexpr size_t PARQUET_BOUND_BYTES_MAX = 64;

/* What the columns of a file share. */
struct parquet_packer {
    ZSTD_CCtx *zstd;
    struct dr_str levels, header;
    size_t page_bytes;   /* a page ends when its values have as many */
    size_t packed_bytes; /* of the row group's finished pages */
    size_t raw_bytes;    /* the same before compression */
    bool has_failed;     /* of memory; this sticks */
};

struct parquet_bound {
    uint64_t rank;
    size_t bytes;
    uint8_t data[PARQUET_BOUND_BYTES_MAX];
};

struct parquet_chunk {
    uint64_t rows, nulls;
    uint64_t packed_bytes, raw_bytes; /* with the pages' headers */
    bool has_bounds, is_unbounded;
    struct parquet_bound min, max;
};

struct parquet_column { /* zeroed, and with a name and a type, it is empty */
    const char *name;
    struct parquet_type type;
    enum parquet_physical physical;
    struct parquet_chunk chunk;
    struct dr_str pages;  /* the chunk's finished pages */
    struct dr_str values; /* of the open page */
    uint32_t page_rows, page_nulls;
    uint8_t is_present[PARQUET_PAGE_ROWS_MAX / 8];
};

void parquet_column_fini(struct parquet_column *c);
/* `v` is NULL for NULL. A page that becomes full is appended to `out`: usually c->pages. */
void parquet_column_add(struct parquet_column *c, const struct parquet_value *v,
                        struct parquet_packer *p, struct dr_str *out);
/* Appends c->pages and the open page to `out`. */
void parquet_column_write(struct parquet_column *c, struct parquet_packer *p, struct dr_str *out);
/* Adds the ColumnChunk of what was written at `offset` to a list, and begins a new chunk. */
void parquet_column_describe(struct parquet_column *c, uint64_t offset, bool wants_statistics,
                             struct thrift *t);

/* ---- footer.c ---- */

/* Appends the group's RowGroup, as it must be when its bytes are at `offset`. */
void parquet_add_moved_group(const struct parquet_group *group, uint64_t offset,
                             struct dr_str *out);
