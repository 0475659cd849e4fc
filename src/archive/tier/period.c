/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the day of an archived time. Pure. */
#include "archive/tier/period.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/instant.h"
#include "base/words.h"

constexpr int YEAR = 10000;
constexpr int MONTH = 100;
constexpr int64_t DAY_S = 86400;
constexpr size_t DATE_BYTES = 10;
constexpr size_t TEXT_BYTES = 48;
constexpr size_t CLOCK_BYTES_MIN = 16; /* "2026-03-05 10:00" */

static const double julian_1970 = 2440587.5;

bool dr_tier_parse_unit(const char *name, enum dr_tier_unit *out)
{
    static const char *const names[] = {[DR_TIER_BY_MONTH] = "month",
                                        [DR_TIER_BY_DAY] = "day",
                                        [DR_TIER_BY_YEAR] = "year",
                                        [DR_TIER_BY_NONE] = "none"};
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        if (strcmp(name, names[i]) == 0) {
            *out = (enum dr_tier_unit)i;
            return true;
        }
    }
    return false;
}

static int32_t checked_day(int64_t day)
{
    const int64_t month = day / MONTH % MONTH;
    const int64_t of_month = day % MONTH;
    const bool is_day = day >= YEAR && day / YEAR <= 9999 && month >= 1 && month <= 12 &&
                        of_month >= 1 && of_month <= 31;
    return is_day ? (int32_t)day : DR_TIER_UNDATED;
}

static int32_t day_of_seconds(int64_t seconds)
{
    struct tm t;
    if (gmtime_r(&(time_t){seconds}, &t) == nullptr) {
        return DR_TIER_UNDATED;
    }
    return checked_day((t.tm_year + INT64_C(1900)) * YEAR + (int64_t)(t.tm_mon + 1) * MONTH +
                       t.tm_mday);
}

/* As a count of seconds or finer units, each of these would be a time in 1970 or after 2500. */
static int32_t day_of_digits(int64_t n)
{
    const int64_t day = n >= INT64_C(10000000000000) ? n / 1000000 : n;
    return day >= 19000101 && day <= 20991231 ? checked_day(day) : DR_TIER_UNDATED;
}

static int32_t day_of_integer(int64_t n)
{
    const int32_t written = day_of_digits(n);
    if (written != DR_TIER_UNDATED || n < DAY_S) {
        return written;
    }
    while (n >= INT64_C(100000000000)) { /* in seconds, that is after the year 5000 */
        n /= 1000;
    }
    return day_of_seconds(n);
}

static int32_t day_of_number(double n)
{
    if (n >= 2400000 && n < 2500000) {
        return day_of_seconds((int64_t)((n - julian_1970) * DAY_S + 0.0005));
    }
    return n > 0 && n < 9e18 ? day_of_integer((int64_t)n) : DR_TIER_UNDATED;
}

/* YYYY-MM-DD at the start of the text. */
static int32_t read_date(const char *text, size_t bytes)
{
    static const unsigned char digit_at[] = {0, 1, 2, 3, 5, 6, 8, 9};
    int64_t day = 0;
    if (bytes < DATE_BYTES || text[4] != '-' || text[7] != '-') {
        return DR_TIER_UNDATED;
    }
    for (size_t i = 0; i < sizeof digit_at; i++) {
        if (!dr_is_digit(text[digit_at[i]])) {
            return DR_TIER_UNDATED;
        }
        day = day * 10 + (text[digit_at[i]] - '0');
    }
    return checked_day(day);
}

static bool ends_with(const char *text, size_t bytes, const char *end)
{
    return bytes >= strlen(end) && memcmp(text + bytes - strlen(end), end, strlen(end)) == 0;
}

static bool may_have_offset(const char *text, size_t bytes)
{
    if (bytes <= CLOCK_BYTES_MIN || ends_with(text, bytes, "+00")) {
        return false;
    }
    return memchr(text + CLOCK_BYTES_MIN, '+', bytes - CLOCK_BYTES_MIN) != nullptr ||
           memchr(text + CLOCK_BYTES_MIN, '-', bytes - CLOCK_BYTES_MIN) != nullptr;
}

static int32_t day_of_text(const char *text, size_t bytes)
{
    char copy[TEXT_BYTES];
    const int32_t written = read_date(text, bytes);
    if (bytes == 0 || bytes >= sizeof copy || ends_with(text, bytes, " BC")) {
        return DR_TIER_UNDATED;
    }
    if (written != DR_TIER_UNDATED && !may_have_offset(text, bytes)) {
        return written;
    }
    *(char *)mempcpy(copy, text, bytes) = '\0';
    char *end = nullptr;
    const double number = strtod(copy, &end);
    if (*end == '\0') {
        return day_of_number(number);
    }
    dr_wall_ms at = 0;
    if (!dr_parse_instant(copy, &at)) {
        return written;
    }
    return day_of_seconds(at / 1000 - (at % 1000 < 0)); /* rounds down before 1970 too */
}

int32_t dr_tier_day_of(const struct dr_value *v)
{
    if (dr_value_has_bytes(v)) {
        return day_of_text(v->data, v->len);
    }
    if (v->type == DR_V_INT) {
        return v->i > INT32_MAX ? day_of_integer(v->i) : day_of_number((double)v->i);
    }
    return v->type == DR_V_REAL ? day_of_number(v->r) : DR_TIER_UNDATED;
}

int32_t dr_tier_period_of(int32_t day, enum dr_tier_unit unit)
{
    switch (unit) {
    case DR_TIER_BY_DAY:
        return day;
    case DR_TIER_BY_MONTH:
        return day - day % MONTH;
    case DR_TIER_BY_YEAR:
        return day - day % YEAR;
    case DR_TIER_BY_NONE:
        break;
    }
    return DR_TIER_UNDATED;
}

int64_t dr_tier_period_end_s(int32_t period)
{
    const int month = period / MONTH % MONTH;
    const int day = period % MONTH;
    if (period / YEAR <= 1970) {
        return 0;
    }
    struct tm next = {.tm_year = period / YEAR - 1900, .tm_mday = day + 1};
    if (month == 0) {
        next.tm_year++;
    } else {
        next.tm_mon = day == 0 ? month : month - 1;
    }
    return timegm(&next);
}

char *dr_tier_period_text(int32_t period, char buf[DR_TIER_PERIOD_BYTES])
{
    const int month = period / MONTH % MONTH;
    const int day = period % MONTH;
    if (period == DR_TIER_UNDATED) {
        dr_copy_text(buf, DR_TIER_PERIOD_BYTES, "__HIVE_DEFAULT_PARTITION__");
    } else if (month == 0) {
        (void)snprintf(buf, DR_TIER_PERIOD_BYTES, "%04d", period / YEAR);
    } else if (day == 0) {
        (void)snprintf(buf, DR_TIER_PERIOD_BYTES, "%04d-%02d", period / YEAR, month);
    } else {
        (void)snprintf(buf, DR_TIER_PERIOD_BYTES, "%04d-%02d-%02d", period / YEAR, month, day);
    }
    return buf;
}
