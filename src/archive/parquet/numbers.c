/* SPDX-License-Identifier: Apache-2.0 */
/* Measures the values of a column whose declaration does not say what they need. Pure. */
#include <inttypes.h>
#include <math.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "archive/parquet/parquet_private.h"
#include "base/words.h"

constexpr int SCALE_STEP = 4; /* PostgreSQL's quotients have a multiple of so many decimals */
constexpr int CUT_SCALE_MAX = 24;
constexpr size_t BITS_MAX = 64;

/* ---- notations ---- */

static struct dr_value plain_money(const struct dr_value *v, char buf[PARQUET_NUMBER_BYTES])
{
    const char *text = v->data;
    size_t bytes = 0;
    for (size_t i = 0; i < v->len; i++) {
        if (text[i] != '$' && text[i] != ',') {
            buf[bytes++] = text[i];
        }
    }
    return (struct dr_value){.type = DR_V_TEXT, .data = buf, .len = bytes};
}

static struct dr_value plain_unsigned(uint64_t n, char buf[PARQUET_NUMBER_BYTES])
{
    if (n <= INT64_MAX) {
        return (struct dr_value){.type = DR_V_INT, .i = (int64_t)n};
    }
    const int bytes = snprintf(buf, PARQUET_NUMBER_BYTES, "%" PRIu64, n);
    return (struct dr_value){.type = DR_V_TEXT, .data = buf, .len = (size_t)bytes};
}

struct dr_value parquet_plain_number(enum parquet_notation notation, const struct dr_value *v,
                                     char buf[PARQUET_NUMBER_BYTES])
{
    uint64_t n = 0;
    if (notation == PARQUET_AS_MONEY && v->type == DR_V_TEXT && v->len <= PARQUET_NUMBER_BYTES) {
        return plain_money(v, buf);
    }
    if (notation == PARQUET_AS_BIT_BYTES && v->type == DR_V_BLOB && v->len <= sizeof n) {
        for (size_t i = 0; i < v->len; i++) {
            n = n << 8 | ((const uint8_t *)v->data)[i];
        }
        return plain_unsigned(n, buf);
    }
    if (notation != PARQUET_AS_BIT_TEXT || v->type != DR_V_TEXT || v->len == 0 ||
        v->len > BITS_MAX) {
        return *v;
    }
    for (size_t i = 0; i < v->len; i++) {
        const char bit = ((const char *)v->data)[i];
        if (bit != '0' && bit != '1') {
            return *v;
        }
        n = n << 1 | (bit == '1');
    }
    return plain_unsigned(n, buf);
}

bool parquet_split_real(double r, uint64_t *unscaled_out, int *scale_out)
{
    double unit = 1;
    int scale = 0;
    while (round(r * unit) / unit != r && scale <= PARQUET_DOUBLE_DIGITS) {
        unit *= 10;
        scale++;
    }
    const double unscaled = fabs(round(r * unit));
    if (scale > PARQUET_DOUBLE_DIGITS || unscaled >= 1e15) {
        return false;
    }
    *unscaled_out = (uint64_t)unscaled;
    *scale_out = scale;
    return true;
}

/* ---- measuring ---- */

static void add_digits(struct parquet_extent *extent, int whole, int fraction)
{
    extent->whole = MAX(extent->whole, whole);
    extent->fraction = MAX(extent->fraction, fraction);
    extent->has_numbers = true;
}

static int count_digits(uint64_t n)
{
    int digits = 0;
    for (; n > 0; n /= 10) {
        digits++;
    }
    return digits;
}

static void measure_real(double r, struct parquet_extent *extent)
{
    uint64_t unscaled = 0;
    int scale = 0;
    extent->has_floats = extent->has_numbers = true;
    if (!extent->has_inexact && parquet_split_real(r, &unscaled, &scale)) {
        add_digits(extent, count_digits(unscaled) - scale, scale);
    } else {
        extent->has_inexact = true;
    }
}

/* False unless the text is a number without an exponent. */
static bool measure_text(const char *text, size_t bytes, struct parquet_extent *extent)
{
    size_t at = bytes > 0 && text[0] == '-';
    int whole = 0;
    int fraction = 0;
    if (at == bytes || !dr_is_digit(text[at])) {
        return false;
    }
    for (; at < bytes && dr_is_digit(text[at]); at++) {
        whole += whole > 0 || text[at] != '0';
    }
    if (at < bytes && text[at] == '.') {
        const size_t point = at;
        for (at++; at < bytes && dr_is_digit(text[at]); at++) {
            fraction = text[at] != '0' ? (int)(at - point) : fraction;
        }
    }
    if (at == bytes) {
        add_digits(extent, whole, fraction);
    }
    return at == bytes;
}

static void measure_bytes(enum parquet_notation notation, const struct dr_value *v,
                          struct parquet_extent *extent)
{
    struct parquet_time time = {};
    if (notation == PARQUET_AS_SQLITE_TIME && parquet_read_sqlite_time(v, &time)) {
        extent->has_times = true;
        extent->has_clocks |= time.has_clock;
        return;
    }
    const bool is_sqlite = notation == PARQUET_AS_SQLITE || notation == PARQUET_AS_SQLITE_TIME;
    if (!is_sqlite && measure_text(v->data, v->len, extent)) {
        return;
    }
    if (notation == PARQUET_AS_DECIMAL) {
        extent->has_inexact = true;
    } else {
        extent->has_others = true;
    }
}

void parquet_measure(enum parquet_notation notation, const struct dr_value *v,
                     struct parquet_extent *extent)
{
    char buf[PARQUET_NUMBER_BYTES];
    if (v->type == DR_V_NULL) {
        return;
    }
    const struct dr_value plain = parquet_plain_number(notation, v, buf);
    if (notation == PARQUET_AS_FLOAT) {
        extent->has_inexact = true;
    } else if (plain.type == DR_V_INT) {
        add_digits(extent, count_digits(plain.i < 0 ? 0 - (uint64_t)plain.i : (uint64_t)plain.i),
                   0);
    } else if (plain.type == DR_V_REAL) {
        measure_real(plain.r, extent);
    } else {
        measure_bytes(notation, &plain, extent);
    }
}

void parquet_join_extent(struct parquet_extent *extent, const struct parquet_extent *other)
{
    extent->whole = MAX(extent->whole, other->whole);
    extent->fraction = MAX(extent->fraction, other->fraction);
    extent->has_numbers |= other->has_numbers;
    extent->has_floats |= other->has_floats;
    extent->has_inexact |= other->has_inexact;
    extent->has_times |= other->has_times;
    extent->has_clocks |= other->has_clocks;
    extent->has_others |= other->has_others;
}

/* ---- scales ---- */

bool parquet_scale_holds(int scale, const struct parquet_extent *extent)
{
    return !extent->has_inexact && extent->fraction <= scale &&
           extent->whole + scale <= PARQUET_DECIMAL_DIGITS;
}

int parquet_choose_scale(const struct parquet_extent *extent, int preferred)
{
    const int room = PARQUET_DECIMAL_DIGITS - extent->whole;
    if (parquet_scale_holds(preferred, extent)) {
        return preferred;
    }
    if (parquet_scale_holds(extent->fraction, extent)) {
        return MIN(roundup(extent->fraction, SCALE_STEP), room);
    }
    return !extent->has_inexact && room >= PARQUET_WIDE_SCALE ? MIN(room, CUT_SCALE_MAX) : -1;
}
