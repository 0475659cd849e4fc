/* SPDX-License-Identifier: Apache-2.0 */
/* The parts of the Parquet writer. Names and numbers of the format follow parquet.thrift in
 * apache/parquet-format. Appends can fail as those of dr_str do. One thread per file. */
#pragma once

#include <zstd.h>

#include "archive/export/format_private.h"
#include "archive/rows/cell.h"

/* ---- parquet_thrift.c: Thrift's compact protocol ---- */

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
enum {
    THRIFT_DEPTH_MAX = 8,
    THRIFT_ELEMENT = 0, /* in place of a field's id: a list's element, or the outermost struct */
};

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

/* ---- parquet_values.c: an archived value as a value of a Parquet type ---- */

enum parquet_kind {
    PARQUET_BOOLEAN,
    PARQUET_INT32,
    PARQUET_INT64,
    PARQUET_UINT64,
    PARQUET_FLOAT,
    PARQUET_DOUBLE,
    PARQUET_DECIMAL,
    PARQUET_DATE,
    PARQUET_TIME,
    PARQUET_TIMESTAMP,
    PARQUET_INSTANT,
    PARQUET_UUID,
    PARQUET_JSON, /* this and the following are byte arrays */
    PARQUET_STRING,
    PARQUET_BINARY,
};
enum { PARQUET_INT64_DIGITS = 18, PARQUET_DECIMAL_DIGITS = 38, PARQUET_FIXED_BYTES = 16 };

struct parquet_type {
    enum parquet_kind kind;
    int precision, scale; /* of a decimal */
    bool parses_text;     /* the engine archives such floats as text */
};

struct parquet_value {
    const void *data; /* the PLAIN encoding; of a byte array, without its length */
    size_t bytes;
    uint8_t fixed[PARQUET_FIXED_BYTES]; /* what `data` points to, if the size is fixed */
    uint64_t rank; /* values are in the order of their ranks, and then of their bytes */
    bool is_nan;
};

/* False if the type cannot hold exactly this value, which is not NULL. Every value fits BINARY.
 * The result may borrow from `v` or `cells`. */
bool parquet_convert(const struct parquet_type *type, struct dr_cells *cells, uint32_t column,
                     const struct dr_value *v, struct parquet_value *out);

/* ---- parquet_types.c: which type a column gets ---- */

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
/* Gives each column a type that holds all its selected values. Reads the rows to their end, and
 * warns of a column that does not keep its own type. */
DR_MUST enum dr_code parquet_choose_types(struct dr_cells *cells, struct dr_rows *rows,
                                          const struct dr_export_options *options,
                                          struct parquet_column *columns, struct dr_err *err);
/* Adds a column's SchemaElement to a list. */
void parquet_add_schema_element(struct thrift *t, const struct parquet_column *c);

/* ---- parquet_column.c: the pages and statistics of one column in a row group ---- */

enum {
    PARQUET_PAGE_ROWS_MAX = 16384,
    PARQUET_BOUND_BYTES_MAX = 64, /* a chunk with a longer value has no minimum and maximum */
};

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
