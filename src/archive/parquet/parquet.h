/* SPDX-License-Identifier: Apache-2.0 */
/* Writes flat Parquet files, piece by piece, and copies row groups between such files. It touches
 * no file: functions append to `out`, which the caller may empty between calls. One thread per
 * writer. */
#pragma once

#include "archive/rows/cell.h"

/* ---- values.c: an archived value as a value of a Parquet type ---- */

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
constexpr int PARQUET_INT64_DIGITS = 18;
constexpr int PARQUET_DECIMAL_DIGITS = 38;
constexpr int PARQUET_FIXED_BYTES = 16;

/* How an archive has the values of a column. */
enum parquet_notation {
    PARQUET_AS_PLAIN,
    PARQUET_AS_FLOAT,       /* a server's float, which may be text */
    PARQUET_AS_DECIMAL,     /* text with any number of digits, or NaN or Infinity */
    PARQUET_AS_MONEY,       /* -$1,234.50 */
    PARQUET_AS_BIT_TEXT,    /* 0101 */
    PARQUET_AS_BIT_BYTES,   /* with the highest byte first */
    PARQUET_AS_SQLITE,      /* in any storage class, and text is never a number */
    PARQUET_AS_SQLITE_TIME, /* the same, and text may be a time that SQLite's functions read */
};

struct parquet_type {
    enum parquet_kind kind;
    int precision, scale; /* of a decimal */
    enum parquet_notation notation;
    bool has_infinity; /* a date or timestamp takes PostgreSQL's, encoded as DuckDB does */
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

/* For a value that parquet_convert has refused: true if the type holds all of it but its last
 * digits, or if it is a number that stands for a time. */
bool parquet_approximate(const struct parquet_type *type, const struct dr_value *v,
                         struct parquet_value *out);

/* ---- numbers.c: what a type must hold ---- */

constexpr int PARQUET_DOUBLE_DIGITS = 15; /* any decimal number with as many survives a double */
constexpr int PARQUET_WIDE_SCALE = 18;    /* of a decimal that does not declare a usable one */

struct parquet_extent {  /* zeroed, it has seen no values */
    int whole, fraction; /* the most digits before and after the point, without needless zeros */
    bool has_numbers;
    bool has_floats;            /* SQLite's storage class REAL */
    bool has_inexact;           /* numbers that no decimal holds, such as NaN */
    bool has_times, has_clocks; /* the second: a time of day */
    bool has_others;            /* neither numbers nor times */
};
/* Widens *extent by a value of a column with this notation. */
void parquet_measure(enum parquet_notation notation, const struct dr_value *v,
                     struct parquet_extent *extent);
void parquet_join_extent(struct parquet_extent *extent, const struct parquet_extent *other);
/* Whether a decimal of 38 digits with this scale holds all those numbers. */
bool parquet_scale_holds(int scale, const struct parquet_extent *extent);
/* A scale that holds them, if possible `preferred`. If none does, one that only loses digits beyond
 * PARQUET_WIDE_SCALE; or else -1, where a double serves better. */
int parquet_choose_scale(const struct parquet_extent *extent, int preferred);

/* ---- types.c: what a column's declaration says ---- */

/* The declared type, and of a domain the type under it if the archive has that. Never NULL. */
const char *parquet_declared_type(const struct dr_sql_column *c);
enum parquet_notation parquet_notation_of(const char *engine, const struct dr_sql_column *c);
/* Reads "numeric(10,2)" or "decimal(10)". PostgreSQL's scale may be negative or above the
 * precision. */
bool parquet_parse_digits(const char *type, long *precision_out, long *scale_out);
/* Whether a bit string that is written as a number may exceed a signed integer. */
bool parquet_has_64_bits(const char *type);
bool parquet_is_narrow_float(const char *engine, const char *type);
bool parquet_is_spatial(const char *type); /* in MariaDB and MySQL, which give it as bytes */

/* ---- footer.c: the row groups of a file that this writer has made ---- */

/* a file's last bytes: the footer's length and the magic */
constexpr size_t PARQUET_TAIL_BYTES = 8;

struct parquet_group {
    uint64_t offset, bytes; /* in its file */
    uint64_t rows;
    const uint8_t *description; /* in the footer */
    size_t description_bytes;
};
/* The length of the footer, which ends where the tail begins. 0 if that is not a file's tail. */
size_t parquet_footer_bytes(const uint8_t tail[PARQUET_TAIL_BYTES]);
/* The groups borrow from `footer`. Free the array, also after DR_CORRUPT. */
DR_MUST enum dr_code parquet_read_groups(const void *footer, size_t bytes,
                                         struct parquet_group **out, size_t *count_out,
                                         struct dr_err *err);

/* ---- file.c: the writer ---- */

struct parquet_field {
    const char *name; /* borrowed until the writer is destroyed */
    struct parquet_type type;
};
/* A row group ends at either limit. */
struct parquet_limits {
    uint64_t group_rows;
    size_t group_bytes; /* compressed */
};

struct parquet_writer;
/* `count` is at least 1. NULL without memory. */
struct parquet_writer *parquet_create(const struct parquet_field *field, uint32_t count,
                                      struct parquet_limits limits, struct dr_str *out);
void parquet_destroy(struct parquet_writer *w); /* accepts NULL */
DR_DEFINE_AUTO(parquet, struct parquet_writer *, parquet_destroy)

/* Lets the caller empty `out` after each column of a row group, so that the group is not in memory
 * twice. A failure ends the call that was writing the group. */
typedef enum dr_code (*parquet_drain)(void *arg, struct dr_err *err);
void parquet_set_drain(struct parquet_writer *w, parquet_drain drain, void *arg);

/* A row is parquet_begin_row, parquet_add_value for each column in order, and parquet_end_row.
 * `bytes` is roughly the size of its values. `v` is NULL for NULL. */
DR_MUST enum dr_code parquet_begin_row(struct parquet_writer *w, size_t bytes, struct dr_str *out,
                                       struct dr_err *err);
void parquet_add_value(struct parquet_writer *w, uint32_t column, const struct parquet_value *v,
                       struct dr_str *out);
DR_MUST enum dr_code parquet_end_row(struct parquet_writer *w, struct dr_str *out,
                                     struct dr_err *err);
/* Ends the open row group, if it has rows. */
DR_MUST enum dr_code parquet_end_group(struct parquet_writer *w, struct dr_str *out,
                                       struct dr_err *err);
/* Lists a group of another file with the same columns, whose bytes the caller appends itself. No
 * group may be open. */
void parquet_adopt_group(struct parquet_writer *w, const struct parquet_group *group);
size_t parquet_group_count(const struct parquet_writer *w); /* of those that have ended */
/* Ends the open row group, and appends the footer and the tail. */
DR_MUST enum dr_code parquet_finish(struct parquet_writer *w, struct dr_str *out,
                                    struct dr_err *err);
