/* SPDX-License-Identifier: Apache-2.0 */
/* Reads numbers, dates and times from text that has no terminator. Every row of a filtered scan
 * passes here. Pure. */
#include "archive/rows/typed_private.h"

#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/date.h"

constexpr int DAY_SECONDS = 86400;
constexpr size_t REAL_BYTES_MAX = 400;
constexpr int YEAR_DIGITS_MAX = 7;
constexpr int OFFSET_HOURS_MAX = 18;

static bool has_digit(const struct rows_span *s)
{
    return s->len > 0 && s->data[0] >= '0' && s->data[0] <= '9';
}

static void skip(struct rows_span *s, size_t bytes)
{
    s->data += bytes;
    s->len -= bytes;
}

static bool take(struct rows_span *s, char c)
{
    const bool is_there = s->len > 0 && s->data[0] == c;
    if (is_there) {
        skip(s, 1);
    }
    return is_there;
}

static bool take_word(struct rows_span *s, const char *word)
{
    const size_t bytes = strlen(word);
    const bool is_there = s->len >= bytes && strncasecmp(s->data, word, bytes) == 0;
    if (is_there) {
        skip(s, bytes);
    }
    return is_there;
}

/* Returns whether the sign is a minus. */
static bool take_sign(struct rows_span *s)
{
    return !take(s, '+') && take(s, '-');
}

static struct rows_span take_digits(struct rows_span *s)
{
    const char *from = s->data;
    while (has_digit(s)) {
        skip(s, 1);
    }
    return (struct rows_span){from, (size_t)(s->data - from)};
}

static bool take_number(struct rows_span *s, int digits_min, int digits_max, int64_t *out)
{
    int digits = 0;
    for (*out = 0; digits < digits_max && has_digit(s); digits++) {
        *out = *out * 10 + (s->data[0] - '0');
        skip(s, 1);
    }
    return digits >= digits_min;
}

bool rows_parse_decimal(struct rows_span text, struct rows_decimal *out)
{
    out->is_negative = take_sign(&text);
    out->whole = take_digits(&text);
    out->fraction = take(&text, '.') ? take_digits(&text) : (struct rows_span){"", 0};
    if (text.len > 0 || out->whole.len + out->fraction.len == 0) {
        return false;
    }
    while (take(&out->whole, '0')) {
    }
    while (out->fraction.len > 0 && out->fraction.data[out->fraction.len - 1] == '0') {
        out->fraction.len--;
    }
    out->is_negative = out->is_negative && out->whole.len + out->fraction.len > 0;
    return true;
}

bool rows_parse_real(struct rows_span text, double *out)
{
    char copy[REAL_BYTES_MAX];
    char *end = nullptr;
    if (text.len == 0 || text.len >= sizeof copy || memchr(text.data, 'x', text.len) != nullptr) {
        return false;
    }
    memcpy(copy, text.data, text.len);
    copy[text.len] = '\0';
    *out = strtod(copy, &end);
    return end == copy + text.len;
}

/* "10:00", "10:00:00" or "10:00:00.5". */
static bool take_clock(struct rows_span *s, int hour_digits_max, struct rows_moment *out)
{
    int64_t hours = 0;
    int64_t minutes = 0;
    int64_t seconds = 0;
    if (!take_number(s, 1, hour_digits_max, &hours) || !take(s, ':') ||
        !take_number(s, 2, 2, &minutes) || (take(s, ':') && !take_number(s, 2, 2, &seconds))) {
        return false;
    }
    *out = (struct rows_moment){.seconds = (hours * 60 + minutes) * 60 + seconds};
    if (take(s, '.')) {
        const struct rows_span digits = take_digits(s);
        for (size_t i = 0; i < 9; i++) {
            out->nanos = out->nanos * 10 + (i < digits.len ? digits.data[i] - '0' : 0);
        }
    }
    return minutes < 60 && seconds <= 60;
}

/* "Z", "UTC", "+01", "-0800", "+05:30", or nothing. */
static bool take_offset(struct rows_span *s, int64_t *seconds_out)
{
    int64_t part[3] = {};
    (void)take(s, ' ');
    (void)(take_word(s, "z") || take_word(s, "utc") || take_word(s, "gmt"));
    const bool is_west = take(s, '-');
    if (is_west || take(s, '+')) {
        for (size_t i = 0; i < 3 && (i == 0 || take(s, ':') || has_digit(s)); i++) {
            if (!take_number(s, i == 0 ? 1 : 2, 2, &part[i])) {
                return false;
            }
        }
    }
    *seconds_out = ((part[0] * 60 + part[1]) * 60 + part[2]) * (is_west ? -1 : 1);
    return part[0] <= OFFSET_HOURS_MAX && part[1] < 60 && part[2] < 60;
}

static bool parse_infinity(struct rows_span text, struct rows_moment *out)
{
    *out = (struct rows_moment){.seconds = take_sign(&text) ? INT64_MIN : INT64_MAX};
    return take_word(&text, "infinity") && text.len == 0;
}

bool rows_parse_moment(struct rows_span text, struct rows_moment *out)
{
    int64_t year = 0;
    int64_t month = 0;
    int64_t day = 0;
    int64_t offset = 0;
    if (!has_digit(&text)) {
        return parse_infinity(text, out);
    }
    const bool is_before_christ = text.len > 3 && memcmp(text.data + text.len - 3, " BC", 3) == 0;
    text.len -= is_before_christ ? 3 : 0;
    *out = (struct rows_moment){};
    if (!take_number(&text, 4, YEAR_DIGITS_MAX, &year) || !take(&text, '-') ||
        !take_number(&text, 1, 2, &month) || !take(&text, '-') || !take_number(&text, 1, 2, &day)) {
        return false;
    }
    const bool has_clock = take(&text, ' ') || take_word(&text, "t");
    if ((has_clock && !(take_clock(&text, 2, out) && take_offset(&text, &offset))) ||
        text.len > 0 || month > 12 || out->seconds > DAY_SECONDS) {
        return false;
    }
    year = is_before_christ ? 1 - year : year;
    /* MySQL allows 0 as a month or day. Such a date comes just before the first real one. */
    out->nanos -= (month == 0) + (day == 0);
    month += month == 0;
    day += day == 0;
    const int64_t days = dr_days_since_1970(year, month, day);
    out->seconds += days * DAY_SECONDS - offset;
    return day <= 28 || days < dr_days_since_1970(year + month / 12, month % 12 + 1, 1);
}

bool rows_parse_time(struct rows_span text, struct rows_moment *out)
{
    const bool is_negative = take(&text, '-');
    if (!take_clock(&text, 3, out) || text.len > 0) {
        return false;
    }
    if (is_negative) {
        *out = (struct rows_moment){-out->seconds, -out->nanos};
    }
    return true;
}

bool rows_parse_hex(struct rows_span text, char *out, size_t bytes_max, size_t *bytes_out)
{
    size_t digits = 0;
    unsigned byte = 0;
    for (size_t i = 0; i < text.len; i++) {
        const unsigned number = (unsigned char)text.data[i] - (unsigned)'0';
        const unsigned letter = ((unsigned char)text.data[i] | 0x20U) - (unsigned)'a';
        if (text.data[i] == '-') {
            continue;
        }
        if ((number > 9 && letter > 5) || digits / 2 >= bytes_max) {
            return false;
        }
        byte = (byte << 4 | (number <= 9 ? number : letter + 10)) & 0xFFU;
        out[digits++ / 2] = (char)byte;
    }
    *bytes_out = digits / 2;
    return digits % 2 == 0;
}

struct rows_span rows_print_integer(int64_t number, char room[ROWS_DIGITS_BYTES])
{
    size_t at = ROWS_DIGITS_BYTES;
    uint64_t rest = number < 0 ? 0 - (uint64_t)number : (uint64_t)number;
    do {
        room[--at] = (char)('0' + rest % 10);
        rest /= 10;
    } while (rest > 0);
    if (number < 0) {
        room[--at] = '-';
    }
    return (struct rows_span){room + at, ROWS_DIGITS_BYTES - at};
}

struct rows_span rows_print_real(double number, char room[ROWS_DIGITS_BYTES])
{
    if (fabs(number) < 0x1p63 && number == trunc(number)) {
        return rows_print_integer((int64_t)number, room);
    }
    for (int digits = 15; digits <= 17; digits++) {
        (void)snprintf(room, ROWS_DIGITS_BYTES, "%.*g", digits, number);
        if (strtod(room, nullptr) == number) {
            break;
        }
    }
    return (struct rows_span){room, strlen(room)};
}
