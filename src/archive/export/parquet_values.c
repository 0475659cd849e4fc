/* SPDX-License-Identifier: Apache-2.0 */
/* Converts archived values to Parquet's types, exactly or not at all. Pure. */
#include <endian.h>
#include <float.h>
#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "archive/export/parquet_private.h"

enum {
    FLOAT_TEXT_BYTES = 40,
    DOUBLE_DIGITS = 15, /* any decimal number with as many survives a double */
    MICRO_DIGITS = 6,
    YEAR_DIGITS_MAX = 7,
    UUID_TEXT_BYTES = 36,
};
#define SIGN_BIT (UINT64_C(1) << 63)
#define DAY_MICROS INT64_C(86400000000)
#define EXACT_DOUBLE_MAX (INT64_C(1) << 53)

/* ---- results ---- */

static bool set_bits(uint64_t bits, size_t bytes, uint64_t rank, struct parquet_value *out)
{
    bits = htole64(bits);
    memcpy(out->fixed, &bits, sizeof bits);
    out->bytes = bytes;
    out->rank = rank;
    return true;
}

static bool set_int64(int64_t n, struct parquet_value *out)
{
    return set_bits((uint64_t)n, sizeof(int64_t), (uint64_t)n ^ SIGN_BIT, out);
}

static bool set_int32(int64_t n, struct parquet_value *out)
{
    return n >= INT32_MIN && n <= INT32_MAX &&
           set_bits((uint64_t)n, sizeof(int32_t), (uint64_t)n ^ SIGN_BIT, out);
}

static bool set_real(double r, enum parquet_kind kind, struct parquet_value *out)
{
    uint64_t bits = 0;
    memcpy(&bits, &r, sizeof bits);
    uint64_t rank = (bits & SIGN_BIT) != 0 ? ~bits : bits | SIGN_BIT;
    out->is_nan = isnan(r);
    if (kind == PARQUET_DOUBLE) {
        return set_bits(bits, sizeof(double), rank, out);
    }
    if (isfinite(r) && (fabs(r) > FLT_MAX || (double)(float)r != r)) {
        return false;
    }
    float narrow = (float)r;
    uint32_t narrow_bits = 0;
    memcpy(&narrow_bits, &narrow, sizeof narrow_bits);
    return set_bits(narrow_bits, sizeof(float), rank, out);
}

/* ---- reading text ---- */

struct cursor {
    const char *at, *end;
};

static bool skip(struct cursor *c, char wanted)
{
    if (c->at == c->end || *c->at != wanted) {
        return false;
    }
    c->at++;
    return true;
}

static bool is_at_digit(const struct cursor *c)
{
    return c->at < c->end && *c->at >= '0' && *c->at <= '9';
}

static bool is_rest(const struct cursor *c, const char *text)
{
    size_t length = strlen(text);
    return (size_t)(c->end - c->at) == length && memcmp(c->at, text, length) == 0;
}

/* Returns how many digits it took. */
static int take_digits(struct cursor *c, int count_max, int64_t *out)
{
    int count = 0;
    int64_t n = 0;
    for (; count < count_max && is_at_digit(c); count++) {
        n = n * 10 + (*c->at++ - '0');
    }
    *out = n;
    return count;
}

/* ---- numbers ---- */

static bool convert_unsigned(const struct dr_value *v, struct cursor c, struct parquet_value *out)
{
    if (v->type == DR_V_INT) {
        return v->i >= 0 && set_bits((uint64_t)v->i, sizeof(uint64_t), (uint64_t)v->i, out);
    }
    uint64_t n = 0;
    do {
        if (!is_at_digit(&c) || __builtin_mul_overflow(n, 10, &n) ||
            __builtin_add_overflow(n, *c.at++ - '0', &n)) {
            return false;
        }
    } while (c.at < c.end);
    return set_bits(n, sizeof n, n, out);
}

static bool convert_real(const struct parquet_type *type, const struct dr_value *v,
                         struct parquet_value *out)
{
    if (v->type == DR_V_REAL) {
        return set_real(v->r, type->kind, out);
    }
    if (v->type == DR_V_INT) {
        return v->i >= -EXACT_DOUBLE_MAX && v->i <= EXACT_DOUBLE_MAX &&
               set_real((double)v->i, type->kind, out);
    }
    char text[FLOAT_TEXT_BYTES];
    if (v->type != DR_V_TEXT || !type->parses_text || v->len == 0 || v->len >= sizeof text) {
        return false;
    }
    memcpy(text, v->data, v->len);
    text[v->len] = '\0';
    char *end = NULL;
    double r = type->kind == PARQUET_FLOAT ? strtof(text, &end) : strtod(text, &end);
    return end == text + v->len && set_real(r, type->kind, out);
}

/* An unsigned number of 128 bits. Not every compiler's target has such a type. */
struct wide {
    uint64_t high, low;
};

static void append_digit(struct wide *n, int digit)
{
    uint64_t lower = (n->low & UINT32_MAX) * 10 + (uint64_t)digit;
    uint64_t upper = (n->low >> 32) * 10 + (lower >> 32);
    n->high = n->high * 10 + (upper >> 32);
    n->low = upper << 32 | (lower & UINT32_MAX);
}

static bool set_decimal(const struct parquet_type *type, struct wide n, bool is_negative,
                        struct parquet_value *out)
{
    if (type->precision <= PARQUET_INT64_DIGITS) {
        return set_int64(is_negative ? -(int64_t)n.low : (int64_t)n.low, out);
    }
    if (is_negative) {
        n = (struct wide){.high = ~n.high + (n.low == 0), .low = 0 - n.low};
    }
    const uint64_t halves[] = {htobe64(n.high), htobe64(n.low)};
    memcpy(out->fixed, halves, sizeof halves);
    out->bytes = sizeof halves;
    out->rank = n.high ^ SIGN_BIT;
    return true;
}

static bool parse_decimal(const struct parquet_type *type, struct cursor c,
                          struct parquet_value *out)
{
    bool is_negative = skip(&c, '-');
    if (!is_at_digit(&c)) {
        return false;
    }
    while (skip(&c, '0')) {
    }
    struct wide n = {0};
    for (int room = type->precision - type->scale; room > 0 && is_at_digit(&c); room--) {
        append_digit(&n, *c.at++ - '0');
    }
    if (c.at < c.end && !skip(&c, '.')) {
        return false;
    }
    for (int i = 0; i < type->scale; i++) {
        append_digit(&n, is_at_digit(&c) ? *c.at++ - '0' : 0);
    }
    while (skip(&c, '0')) {
    }
    return c.at == c.end && set_decimal(type, n, is_negative, out);
}

/* SQLite keeps a decimal as an integer, or as the nearest double. */
static bool convert_sqlite_decimal(const struct parquet_type *type, const struct dr_value *v,
                                   struct parquet_value *out)
{
    struct wide n = {0};
    int scale = 0;
    if (v->type == DR_V_INT) {
        n.low = v->i < 0 ? 0 - (uint64_t)v->i : (uint64_t)v->i;
    } else {
        double unit = 1;
        while (round(v->r * unit) / unit != v->r && scale <= DOUBLE_DIGITS) {
            unit *= 10;
            scale++;
        }
        double unscaled = fabs(round(v->r * unit));
        if (scale > type->scale || scale > DOUBLE_DIGITS || unscaled >= 1e15) {
            return false;
        }
        n.low = (uint64_t)unscaled;
    }
    int digits = 0;
    for (uint64_t left = n.low; left > 0; left /= 10) {
        digits++;
    }
    if (digits - scale > type->precision - type->scale) {
        return false;
    }
    for (; scale < type->scale; scale++) {
        append_digit(&n, 0);
    }
    return set_decimal(type, n, v->type == DR_V_INT ? v->i < 0 : v->r < 0, out);
}

/* ---- dates and times ---- */

/* Days since 1970 in the Gregorian calendar, also before it was introduced. */
static bool count_days(int64_t year, int64_t month, int64_t day, int64_t *days_out)
{
    static const int lengths[] = {31, 28, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31};
    if (month < 1 || month > 12 || day < 1) {
        return false;
    }
    if (day > lengths[month - 1] &&
        !(month == 2 && day == 29 && year % 4 == 0 && (year % 100 != 0 || year % 400 == 0))) {
        return false;
    }
    year -= month <= 2; /* a year that begins in March ends with its leap day */
    int64_t era = (year >= 0 ? year : year - 399) / 400;
    int64_t in_era = year - era * 400;
    int64_t in_year = (153 * (month + (month > 2 ? -3 : 9)) + 2) / 5 + day - 1;
    *days_out = era * 146097 + in_era * 365 + in_era / 4 - in_era / 100 + in_year - 719468;
    return true;
}

/* Also takes PostgreSQL's " BC" from the end of the text. */
static bool take_date(struct cursor *c, int64_t *days_out)
{
    bool is_bc = c->end - c->at > 3 && memcmp(c->end - 3, " BC", 3) == 0;
    c->end -= is_bc ? 3 : 0;
    int64_t year = 0;
    int64_t month = 0;
    int64_t day = 0;
    return take_digits(c, YEAR_DIGITS_MAX, &year) >= 4 && year > 0 && skip(c, '-') &&
           take_digits(c, 2, &month) == 2 && skip(c, '-') && take_digits(c, 2, &day) == 2 &&
           count_days(is_bc ? 1 - year : year, month, day, days_out);
}

static bool take_time(struct cursor *c, int64_t *micros_out)
{
    int64_t hour = 0;
    int64_t minute = 0;
    int64_t second = 0;
    int64_t fraction = 0;
    if (take_digits(c, 2, &hour) != 2 || !skip(c, ':') || take_digits(c, 2, &minute) != 2 ||
        !skip(c, ':') || take_digits(c, 2, &second) != 2) {
        return false;
    }
    if (skip(c, '.')) {
        for (int i = take_digits(c, MICRO_DIGITS, &fraction); i < MICRO_DIGITS; i++) {
            fraction *= 10;
        }
    }
    *micros_out = ((hour * 60 + minute) * 60 + second) * 1000000 + fraction;
    return hour < 24 && minute < 60 && second < 60;
}

/* An instant is archived in UTC: by PostgreSQL with "+00", by MariaDB without a zone. */
static bool parse_timestamp(struct cursor c, bool is_instant, struct parquet_value *out)
{
    int64_t days = 0;
    int64_t micros = 0;
    return take_date(&c, &days) && skip(&c, ' ') && take_time(&c, &micros) &&
           (c.at == c.end || (is_instant && is_rest(&c, "+00"))) && days < INT64_MAX / DAY_MICROS &&
           days > INT64_MIN / DAY_MICROS && set_int64(days * DAY_MICROS + micros, out);
}

/* ---- the other types ---- */

static int hex_digit(char c)
{
    if (c >= '0' && c <= '9') {
        return c - '0';
    }
    return c >= 'a' && c <= 'f' ? c - 'a' + 10 : -1;
}

static bool parse_uuid(struct cursor c, struct parquet_value *out)
{
    if (c.end - c.at != UUID_TEXT_BYTES) {
        return false;
    }
    for (int i = 0; i < PARQUET_FIXED_BYTES; i++) {
        if ((i == 4 || i == 6 || i == 8 || i == 10) && !skip(&c, '-')) {
            return false;
        }
        int high = hex_digit(*c.at++);
        int low = hex_digit(*c.at++);
        if (high < 0 || low < 0) {
            return false;
        }
        out->fixed[i] = (uint8_t)(high << 4 | low);
    }
    out->bytes = PARQUET_FIXED_BYTES;
    return true;
}

static bool convert_fixed(const struct parquet_type *type, const struct dr_value *v,
                          struct parquet_value *out)
{
    const char *text = v->type == DR_V_TEXT && v->len > 0 ? v->data : "";
    struct cursor c = {text, text + (v->type == DR_V_TEXT ? v->len : 0)};
    bool is_int = v->type == DR_V_INT;
    int64_t n = 0;
    out->data = out->fixed;
    switch (type->kind) {
    case PARQUET_BOOLEAN:
        return is_int && (v->i == 0 || v->i == 1) &&
               set_bits((uint64_t)v->i, 1, (uint64_t)v->i, out);
    case PARQUET_INT32:
        return is_int && set_int32(v->i, out);
    case PARQUET_INT64:
        return is_int && set_int64(v->i, out);
    case PARQUET_UINT64:
        return convert_unsigned(v, c, out);
    case PARQUET_FLOAT:
    case PARQUET_DOUBLE:
        return convert_real(type, v, out);
    case PARQUET_DECIMAL:
        return is_int || v->type == DR_V_REAL ? convert_sqlite_decimal(type, v, out)
                                              : parse_decimal(type, c, out);
    case PARQUET_DATE:
        return take_date(&c, &n) && c.at == c.end && set_int32(n, out);
    case PARQUET_TIME:
        return take_time(&c, &n) && c.at == c.end && set_int64(n, out);
    case PARQUET_TIMESTAMP:
    case PARQUET_INSTANT:
        return parse_timestamp(c, type->kind == PARQUET_INSTANT, out);
    case PARQUET_UUID:
        return parse_uuid(c, out);
    case PARQUET_JSON:
    case PARQUET_STRING:
    case PARQUET_BINARY:
        break;
    }
    return false;
}

bool parquet_convert(const struct parquet_type *type, struct dr_cells *cells, uint32_t column,
                     const struct dr_value *v, struct parquet_value *out)
{
    out->rank = 0;
    out->is_nan = false;
    if (type->kind < PARQUET_JSON) {
        return convert_fixed(type, v, out);
    }
    if (type->kind == PARQUET_BINARY && (v->type == DR_V_TEXT || v->type == DR_V_BLOB)) {
        out->data = v->len > 0 ? v->data : "";
        out->bytes = v->len;
        return true;
    }
    struct dr_cell cell = dr_cells_get(cells, column, v);
    out->data = cell.data;
    out->bytes = cell.len;
    return cell.kind != DR_CELL_BYTES && cell.kind != DR_CELL_BAD_TEXT;
}
