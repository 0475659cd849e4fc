/* SPDX-License-Identifier: Apache-2.0 */
/* Converts archived values to Parquet's types: exactly, unless the caller asks otherwise. Pure. */
#include <endian.h>
#include <float.h>
#include <math.h>
#include <stdckdint.h>
#include <stdlib.h>
#include <string.h>

#include "archive/parquet/parquet_private.h"
#include "base/date.h"

constexpr size_t FLOAT_TEXT_BYTES = 40;

constexpr int MICRO_DIGITS = 6;
constexpr int YEAR_DIGITS_MAX = 7;
constexpr size_t UUID_TEXT_BYTES = 36;
constexpr uint64_t SIGN_BIT = UINT64_C(1) << 63;
constexpr int64_t DAY_MICROS = 86400000000;
constexpr int64_t MINUTE_MICROS = 60000000;
constexpr int64_t SQLITE_DAYS_MAX = 3000000; /* its years have four digits */
constexpr int64_t EXACT_DOUBLE_MAX = INT64_C(1) << 53;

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

/* The first eight bytes decide most comparisons. */
static uint64_t rank_bytes(const void *data, size_t bytes)
{
    uint64_t first = 0;
    if (bytes >= sizeof first) {
        memcpy(&first, data, sizeof first);
        return be64toh(first);
    }
    for (size_t i = 0; i < bytes; i++) {
        first |= (uint64_t)((const uint8_t *)data)[i] << (56 - 8 * i);
    }
    return first;
}

/* ---- reading text ---- */

struct cursor {
    const char *at, *end;
};

static inline bool skip(struct cursor *c, char wanted)
{
    if (c->at == c->end || *c->at != wanted) {
        return false;
    }
    c->at++;
    return true;
}

static inline bool is_at_digit(const struct cursor *c)
{
    return c->at < c->end && *c->at >= '0' && *c->at <= '9';
}

static bool is_rest(const struct cursor *c, const char *text)
{
    size_t length = strlen(text);
    return (size_t)(c->end - c->at) == length && memcmp(c->at, text, length) == 0;
}

/* Returns how many digits it took. */
static inline int take_digits(struct cursor *c, int count_max, int64_t *out)
{
    int count = 0;
    int64_t n = 0;
    struct cursor local = *c; /* stays in registers */
    for (; count < count_max && is_at_digit(&local); count++) {
        n = n * 10 + (*local.at++ - '0');
    }
    *c = local;
    *out = n;
    return count;
}

/* Two digits, or else -1. */
static inline int64_t two_digits(const char *at)
{
    unsigned tens = (unsigned)(at[0] - '0');
    unsigned ones = (unsigned)(at[1] - '0');
    return tens <= 9 && ones <= 9 ? (int64_t)(tens * 10 + ones) : -1;
}

/* ---- numbers ---- */

static bool convert_unsigned(const struct dr_value *v, struct cursor c, struct parquet_value *out)
{
    if (v->type == DR_V_INT) {
        return v->i >= 0 && set_bits((uint64_t)v->i, sizeof(uint64_t), (uint64_t)v->i, out);
    }
    uint64_t n = 0;
    do {
        if (!is_at_digit(&c) || ckd_mul(&n, n, 10) || ckd_add(&n, n, *c.at++ - '0')) {
            return false;
        }
    } while (c.at < c.end);
    return set_bits(n, sizeof n, n, out);
}

/* Most floats have few digits and no exponent, and strtod is slow. One division of exact operands
 * is off by less than the margin, so the result is right if both ends of that round alike. */
static bool parse_plain_real(struct cursor c, enum parquet_kind kind, double *out)
{
    static const long double powers[] = {1e0L,  1e1L,  1e2L,  1e3L,  1e4L,  1e5L,  1e6L,
                                         1e7L,  1e8L,  1e9L,  1e10L, 1e11L, 1e12L, 1e13L,
                                         1e14L, 1e15L, 1e16L, 1e17L, 1e18L};
    bool is_negative = skip(&c, '-');
    int64_t whole = 0;
    int64_t fraction = 0;
    int digits = take_digits(&c, PARQUET_INT64_DIGITS, &whole);
    int room = PARQUET_INT64_DIGITS - (whole == 0 ? 0 : digits);
    int scale = skip(&c, '.') ? take_digits(&c, room, &fraction) : 0;
    if (digits == 0 || c.at != c.end || LDBL_MANT_DIG < 64) {
        return false;
    }
    long double r = ((long double)whole * powers[scale] + (long double)fraction) / powers[scale];
    long double margin = r * LDBL_EPSILON;
    double below = kind == PARQUET_FLOAT ? (float)(r - margin) : (double)(r - margin);
    double above = kind == PARQUET_FLOAT ? (float)(r + margin) : (double)(r + margin);
    *out = is_negative ? -below : below;
    return below == above;
}

/* PostgreSQL's numeric may have thousands of digits. */
static bool parse_nearest_double(struct cursor c, double *out)
{
    const size_t bytes = (size_t)(c.end - c.at);
    DR_AUTO(free) char *text = dr_strndup(c.at, bytes);
    char *end = nullptr;
    *out = strtod(text, &end);
    return bytes > 0 && end == text + bytes;
}

/* A decimal number fits a double if it can be read back from that. */
static bool convert_decimal_to_double(struct cursor c, struct parquet_value *out)
{
    const char *first = nullptr;
    int digits = 0;
    int significant = 0;
    for (const char *at = c.at; at < c.end; at++) {
        const bool is_nonzero = *at >= '1' && *at <= '9';
        first = first == nullptr && is_nonzero ? at : first;
        digits += first != nullptr && *at != '.';
        significant = is_nonzero ? digits : significant;
    }
    double r = 0;
    return significant <= PARQUET_DOUBLE_DIGITS && parse_nearest_double(c, &r) &&
           (significant == 0 || isnormal(r)) && set_real(r, PARQUET_DOUBLE, out);
}

static bool convert_real(const struct parquet_type *type, const struct dr_value *v, struct cursor c,
                         struct parquet_value *out)
{
    if (v->type == DR_V_REAL) {
        return set_real(v->r, type->kind, out);
    }
    if (v->type == DR_V_INT) {
        return v->i >= -EXACT_DOUBLE_MAX && v->i <= EXACT_DOUBLE_MAX &&
               set_real((double)v->i, type->kind, out);
    }
    if (type->notation == PARQUET_AS_DECIMAL && type->kind == PARQUET_DOUBLE) {
        return convert_decimal_to_double(c, out);
    }
    char text[FLOAT_TEXT_BYTES];
    if (v->type != DR_V_TEXT || type->notation != PARQUET_AS_FLOAT || v->len == 0 ||
        v->len >= sizeof text) {
        return false;
    }
    double r = 0;
    if (parse_plain_real(c, type->kind, &r)) {
        return set_real(r, type->kind, out);
    }
    memcpy(text, v->data, v->len);
    text[v->len] = '\0';
    char *end = nullptr;
    r = type->kind == PARQUET_FLOAT ? strtof(text, &end) : strtod(text, &end);
    return end == text + v->len && set_real(r, type->kind, out);
}

/* An unsigned number of 128 bits. Not every compiler's target has such a type. */
struct wide {
    uint64_t high, low;
};

static inline void append_digit(struct wide *n, int digit)
{
    if (n->high == 0 && n->low < UINT64_MAX / 10) {
        n->low = n->low * 10 + (uint64_t)digit;
        return;
    }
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
    struct wide n = {};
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
    struct wide n = {};
    int scale = 0;
    if (v->type == DR_V_INT) {
        n.low = v->i < 0 ? 0 - (uint64_t)v->i : (uint64_t)v->i;
    } else if (!parquet_split_real(v->r, &n.low, &scale) || scale > type->scale) {
        return false;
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

/* Days since 1970. False for a day that does not exist. */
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
    *days_out = dr_days_since_1970(year, month, day);
    return true;
}

/* Also takes PostgreSQL's " BC" from the end of the text. */
static bool take_date(struct cursor *c, int64_t *days_out)
{
    bool is_bc = c->end - c->at > 3 && memcmp(c->end - 3, " BC", 3) == 0;
    c->end -= is_bc ? 3 : 0;
    int64_t year = 0;
    if (take_digits(c, YEAR_DIGITS_MAX, &year) < 4 || year == 0 || c->end - c->at < 6) {
        return false;
    }
    const char *at = c->at; /* -MM-DD */
    c->at += 6;
    return at[0] == '-' && at[3] == '-' &&
           count_days(is_bc ? 1 - year : year, two_digits(at + 1), two_digits(at + 4), days_out);
}

static bool take_time(struct cursor *c, int64_t *micros_out)
{
    const char *at = c->at; /* HH:MM:SS */
    if (c->end - at < 8 || at[2] != ':' || at[5] != ':') {
        return false;
    }
    int64_t hour = two_digits(at);
    int64_t minute = two_digits(at + 3);
    int64_t second = two_digits(at + 6);
    int64_t fraction = 0;
    c->at += 8;
    if (skip(c, '.')) {
        for (int i = take_digits(c, MICRO_DIGITS, &fraction); i < MICRO_DIGITS; i++) {
            fraction *= 10;
        }
    }
    *micros_out = ((hour * 60 + minute) * 60 + second) * 1000000 + fraction;
    return (hour | minute | second) >= 0 && hour < 24 && minute < 60 && second < 60;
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

/* Nothing, Z, or an offset such as +01:00 or -0800. */
static bool take_offset(struct cursor *c, int64_t *micros_out)
{
    int64_t hours = 0;
    int64_t minutes = 0;
    (void)skip(c, ' ');
    if (c->at == c->end || skip(c, 'Z')) {
        return true;
    }
    const bool is_west = skip(c, '-');
    if ((!is_west && !skip(c, '+')) || take_digits(c, 2, &hours) != 2) {
        return false;
    }
    (void)skip(c, ':');
    const bool has_minutes = take_digits(c, 2, &minutes) != 1;
    *micros_out = (is_west ? -1 : 1) * (hours * 60 + minutes) * MINUTE_MICROS;
    return has_minutes;
}

static bool take_hour_and_minute(struct cursor *c, int64_t *micros_out)
{
    int64_t hour = 0;
    int64_t minute = 0;
    if (take_digits(c, 2, &hour) != 2 || !skip(c, ':') || take_digits(c, 2, &minute) != 2) {
        return false;
    }
    *micros_out = (hour * 60 + minute) * MINUTE_MICROS;
    return hour < 24 && minute < 60;
}

bool parquet_read_sqlite_time(const struct dr_value *v, struct parquet_time *out)
{
    int64_t days = 0;
    int64_t micros = 0;
    int64_t offset = 0;
    if (v->type != DR_V_TEXT || v->len == 0) {
        return false;
    }
    struct cursor c = {v->data, (const char *)v->data + v->len};
    if (!take_date(&c, &days) || days >= SQLITE_DAYS_MAX || days <= -SQLITE_DAYS_MAX) {
        return false;
    }
    *out = (struct parquet_time){.has_clock = skip(&c, ' ') || skip(&c, 'T')};
    if (out->has_clock) {
        if (!take_time(&c, &micros) && !take_hour_and_minute(&c, &micros)) {
            return false;
        }
        for (; is_at_digit(&c); c.at++) {
            out->is_cut |= *c.at != '0';
        }
        if (!take_offset(&c, &offset)) {
            return false;
        }
    }
    out->micros = days * DAY_MICROS + micros - offset;
    return c.at == c.end;
}

static bool convert_sqlite_time(const struct dr_value *v, struct parquet_value *out)
{
    struct parquet_time time = {};
    return parquet_read_sqlite_time(v, &time) && !time.is_cut && set_int64(time.micros, out);
}

/* A number is a Julian day, or seconds or milliseconds since 1970, as its size suggests. */
static bool approximate_sqlite_time(const struct dr_value *v, struct parquet_value *out)
{
    static const double julian_1970 = 2440587.5;
    struct parquet_time time = {};
    if (v->type != DR_V_INT && v->type != DR_V_REAL) {
        return parquet_read_sqlite_time(v, &time) && set_int64(time.micros, out);
    }
    const double n = v->type == DR_V_INT ? (double)v->i : v->r;
    if (n >= 2400000 && n < 2500000) {
        return set_int64(llround((n - julian_1970) * DAY_MICROS / 1000) * 1000, out);
    }
    return n >= 1e8 && n < 1e13 && set_int64(llround(n * (n < 1e11 ? 1e6 : 1e3)), out);
}

/* ---- the other types ---- */

/* Above 15 for what is not a digit. A table, since the processor cannot predict random digits. */
static unsigned hex_digit(char c)
{
    static const uint8_t successors[256] = {['0'] = 1, 2,  3,          4,  5,  6,  7,  8,
                                            9,         10, ['a'] = 11, 12, 13, 14, 15, 16};
    return successors[(uint8_t)c] - 1U;
}

static bool parse_uuid(struct cursor c, struct parquet_value *out)
{
    static const uint8_t places[PARQUET_FIXED_BYTES] = {0,  2,  4,  6,  9,  11, 14, 16,
                                                        19, 21, 24, 26, 28, 30, 32, 34};
    if (c.end - c.at != UUID_TEXT_BYTES || c.at[8] != '-' || c.at[13] != '-' || c.at[18] != '-' ||
        c.at[23] != '-') {
        return false;
    }
    unsigned seen = 0;
    for (int i = 0; i < PARQUET_FIXED_BYTES; i++) {
        unsigned high = hex_digit(c.at[places[i]]);
        unsigned low = hex_digit(c.at[places[i] + 1]);
        seen |= high | low;
        out->fixed[i] = (uint8_t)(high << 4 | low);
    }
    out->bytes = PARQUET_FIXED_BYTES;
    out->rank = rank_bytes(out->fixed, PARQUET_FIXED_BYTES);
    return seen <= 15;
}

/* 1 if the text begins with the escape of a high surrogate, 2 for a low one, and else 0. */
static int surrogate_half(const char *at, const char *end)
{
    if (end - at < 4 || at[0] != '\\' || at[1] != 'u' || (at[2] | 0x20) != 'd') {
        return 0;
    }
    unsigned digit = hex_digit((char)(at[3] | 0x20));
    return digit < 8 ? 0 : digit < 12 ? 1 : 2;
}

/* PostgreSQL's json allows "\ud800" alone. DuckDB refuses a whole file that calls this JSON. */
static bool has_lone_surrogate(const char *at, const char *end)
{
    while (end - at > 1 && (at = memchr(at, '\\', (size_t)(end - at - 1))) != nullptr) {
        int half = surrogate_half(at, end);
        if (half == 2 || (half == 1 && (end - at < 12 || surrogate_half(at + 6, end) != 2))) {
            return true;
        }
        at += half == 1 ? 12 : 2;
    }
    return false;
}

/* The greatest number of the type, or its negative. */
static bool parse_infinity(const struct parquet_type *type, struct cursor c,
                           struct parquet_value *out)
{
    const int sign = skip(&c, '-') ? -1 : 1;
    if (!type->has_infinity || !is_rest(&c, "infinity")) {
        return false;
    }
    return type->kind == PARQUET_DATE ? set_int32((int64_t)sign * INT32_MAX, out)
                                      : set_int64(sign * INT64_MAX, out);
}

static bool parse_date(struct cursor c, struct parquet_value *out)
{
    int64_t days = 0;
    return take_date(&c, &days) && c.at == c.end && set_int32(days, out);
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
        return convert_real(type, v, c, out);
    case PARQUET_DECIMAL:
        return is_int || v->type == DR_V_REAL ? convert_sqlite_decimal(type, v, out)
                                              : parse_decimal(type, c, out);
    case PARQUET_DATE:
        return parse_date(c, out) || parse_infinity(type, c, out);
    case PARQUET_TIME:
        return take_time(&c, &n) && c.at == c.end && set_int64(n, out);
    case PARQUET_TIMESTAMP:
    case PARQUET_INSTANT:
        if (type->notation == PARQUET_AS_SQLITE_TIME) {
            return convert_sqlite_time(v, out);
        }
        return parse_timestamp(c, type->kind == PARQUET_INSTANT, out) ||
               parse_infinity(type, c, out);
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
    out->is_nan = false;
    if (type->kind < PARQUET_JSON) {
        char buf[PARQUET_NUMBER_BYTES];
        const struct dr_value plain = parquet_plain_number(type->notation, v, buf);
        return convert_fixed(type, &plain, out);
    }
    if (type->kind == PARQUET_BINARY && (v->type == DR_V_TEXT || v->type == DR_V_BLOB)) {
        out->data = v->len > 0 ? v->data : "";
        out->bytes = v->len;
        out->rank = rank_bytes(out->data, out->bytes);
        return true;
    }
    struct dr_cell cell = dr_cells_get(cells, column, v);
    out->data = cell.data;
    out->bytes = cell.len;
    out->rank = rank_bytes(out->data, out->bytes);
    return cell.kind != DR_CELL_BYTES && cell.kind != DR_CELL_BAD_TEXT &&
           !(type->kind == PARQUET_JSON && has_lone_surrogate(cell.data, cell.data + cell.len));
}

static bool cut_decimal(const struct parquet_type *type, struct cursor c, struct parquet_value *out)
{
    const char *point = memchr(c.at, '.', (size_t)(c.end - c.at));
    if (point == nullptr || c.end - point <= type->scale || type->scale < PARQUET_WIDE_SCALE) {
        return false;
    }
    c.end = point + 1 + type->scale;
    return parse_decimal(type, c, out);
}

bool parquet_approximate(const struct parquet_type *type, const struct dr_value *v,
                         struct parquet_value *out)
{
    *out = (struct parquet_value){.data = out->fixed};
    if (type->kind == PARQUET_TIMESTAMP && type->notation == PARQUET_AS_SQLITE_TIME) {
        return approximate_sqlite_time(v, out);
    }
    if (type->kind == PARQUET_DOUBLE && v->type == DR_V_INT) {
        return set_real((double)v->i, PARQUET_DOUBLE, out);
    }
    if (type->notation != PARQUET_AS_DECIMAL || v->type != DR_V_TEXT || v->len == 0) {
        return false;
    }
    const struct cursor c = {v->data, (const char *)v->data + v->len};
    double r = 0;
    if (type->kind == PARQUET_DOUBLE) {
        return parse_nearest_double(c, &r) && set_real(r, PARQUET_DOUBLE, out);
    }
    return type->kind == PARQUET_DECIMAL && cut_decimal(type, c, out);
}
