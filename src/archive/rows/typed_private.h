/* SPDX-License-Identifier: Apache-2.0 */
/* Gives archived SQL values, and those that people type, the meaning of their column's type. */
#pragma once

#include "archive/rows/rows.h"
#include "base/charset.h"

/* How the text or bytes of a column are read. */
enum rows_reading {
    ROWS_AS_ANY, /* no type is known */
    ROWS_AS_NUMBER,
    ROWS_AS_BOOLEAN,
    ROWS_AS_FLOAT,
    ROWS_AS_MOMENT,
    ROWS_AS_TIME,
    ROWS_AS_UUID,
    ROWS_AS_TEXT,
    ROWS_AS_BINARY,
    ROWS_AS_BITS,
};

struct rows_rule {
    const struct dr_archived_table *table;
    uint32_t column;
    enum rows_reading reading;
    bool is_single; /* a float of 4 bytes */
    bool is_padded; /* spaces at the end do not count */

    bool is_loose;   /* a value may have any type */
    bool is_untyped; /* format 1 */
};
struct rows_rule rows_rule_of(const struct dr_archived_table *table, uint32_t column);

struct rows_span {
    const char *data;
    size_t len;
};
struct rows_decimal {
    bool is_negative;
    struct rows_span whole, fraction; /* without leading and trailing zeros */
};
struct rows_moment {
    int64_t seconds; /* since 1970 UTC, or since midnight */
    int32_t nanos;
};

/* --- parse.c: false if the whole text is not such a value --- */

constexpr size_t ROWS_UUID_BYTES = 16;
constexpr size_t ROWS_DIGITS_BYTES = 32;

bool rows_parse_decimal(struct rows_span text, struct rows_decimal *out); /* has no exponent */
bool rows_parse_real(struct rows_span text, double *out);
bool rows_parse_moment(struct rows_span text, struct rows_moment *out);
bool rows_parse_time(struct rows_span text, struct rows_moment *out);
/* Skips dashes. `out` has room for `bytes_max`. */
bool rows_parse_hex(struct rows_span text, char *out, size_t bytes_max, size_t *bytes_out);
/* The digits lie in `room`. */
struct rows_span rows_print_integer(int64_t number, char room[ROWS_DIGITS_BYTES]);
struct rows_span rows_print_real(double number, char room[ROWS_DIGITS_BYTES]); /* the shortest */

/* --- typed.c --- */

enum rows_class { ROWS_INT, ROWS_DECIMAL, ROWS_REAL, ROWS_MOMENT, ROWS_BYTES };

/* A value that is not NULL. */
struct rows_typed {
    enum rows_class class;
    union {
        int64_t integer;
        struct rows_decimal decimal;
        double real;
        struct rows_moment moment;
        struct rows_span bytes;
    };
};

constexpr int ROWS_MEANINGS_MAX = 6;
constexpr size_t ROWS_CHARSET_BYTES = 32;

/* What a typed value may mean, the likeliest first. */
struct rows_literal {
    enum rows_reading reading; /* for the values that it is compared with */
    uint32_t count;
    struct rows_typed meaning[ROWS_MEANINGS_MAX];
};

struct rows_room { /* for a value that must be converted; zeroed it is empty */
    struct dr_str text;
    struct dr_charsets converters;
    char charset[ROWS_CHARSET_BYTES]; /* which they are open for */
};
void rows_room_fini(struct rows_room *room);

/* *out borrows from the value and from `room`. */
void rows_typed_read(const struct rows_rule *rule, enum rows_reading reading,
                     const struct dr_value *value, struct rows_room *room, struct rows_typed *out);
/* False if the two cannot be compared. */
bool rows_typed_compare(const struct rows_typed *a, const struct rows_typed *b, int *order_out);
/* Appends the value as a part of a canonical key. */
void rows_typed_add_key(const struct rows_typed *value, struct dr_str *out);

/* --- literal.c --- */

/* `is_exact`: written as {"$text": ...} or {"$blob": ...}. DR_INPUT says what the column takes. */
DR_MUST enum dr_code rows_literal_make(const struct rows_rule *rule, const struct dr_value *value,
                                       bool is_exact, struct dr_arena *a, struct rows_literal *out,
                                       struct dr_err *err);
