/* SPDX-License-Identifier: Apache-2.0 */
/* Counts days, and parses dates and UTC offsets. No state; any thread. */
#include "base/date.h"

#include <string.h>
#include <time.h>

#include "base/str.h"
#include "base/words.h"

constexpr int OFFSET_MINUTES_MAX = 18 * 60;
constexpr size_t DATE_BYTES = 64;

/* After Howard Hinnant, "chrono-Compatible Low-Level Date Algorithms": years start in March, so
 * that the leap day is the last of its year, and the calendar repeats in eras of 400 years. */
int64_t dr_days_since_1970(int64_t year, int64_t month, int64_t day)
{
    year -= month <= 2;
    const int64_t era = (year >= 0 ? year : year - 399) / 400;
    const int64_t years = year - era * 400;
    const int64_t days = (153 * (month > 2 ? month - 3 : month + 9) + 2) / 5 + day - 1;
    return era * 146097 + years * 365 + years / 4 - years / 100 + days - 719468;
}

static size_t count_digits(const char *text)
{
    return strspn(text, "0123456789");
}

static bool read_number(const char **at, size_t digits_min, size_t digits_max, int *out)
{
    const size_t digits = count_digits(*at);
    *out = 0;
    for (size_t i = 0; i < digits && i < digits_max; i++) {
        *out = *out * 10 + (*(*at)++ - '0');
    }
    return digits >= digits_min;
}

static bool skip_one_of(const char **at, const char *characters)
{
    if (**at == '\0' || strchr(characters, **at) == nullptr) {
        return false;
    }
    (*at)++;
    return true;
}

static bool read_day(const char **at, int64_t *seconds_out)
{
    int year = 0;
    int month = 0;
    int day = 0;
    if (!read_number(at, 4, 4, &year)) {
        return false;
    }
    const bool is_separated = skip_one_of(at, "-/.");
    const size_t digits_min = is_separated ? 1 : 2;
    if (!read_number(at, digits_min, 2, &month) || skip_one_of(at, "-/.") != is_separated ||
        !read_number(at, digits_min, 2, &day) || (is_separated && count_digits(*at) > 0)) {
        return false;
    }
    struct tm parts = {.tm_year = year - 1900, .tm_mon = month - 1, .tm_mday = day};
    *seconds_out = timegm(&parts); /* turns 30 February into a day in March */
    return year >= 1970 && parts.tm_mon == month - 1 && parts.tm_mday == day;
}

static bool read_time(const char **at, int *seconds_out)
{
    int hour = 0;
    int minute = 0;
    int second = 0;
    (void)read_number(at, 1, 2, &hour);
    const bool is_separated = skip_one_of(at, ":");
    if (!read_number(at, 2, 2, &minute)) {
        return false;
    }
    if (is_separated ? skip_one_of(at, ":") : count_digits(*at) > 0) {
        if (!read_number(at, 2, 2, &second)) {
            return false;
        }
        if (skip_one_of(at, ".")) {
            *at += count_digits(*at);
        }
    }
    *seconds_out = hour * 3600 + minute * 60 + second;
    return hour < 24 && minute < 60 && second < 60;
}

bool dr_parse_utc_offset(const char *text, int32_t *seconds_out)
{
    const char *at = text;
    int hours = 0;
    int minutes = 0;
    if (!skip_one_of(&at, "+-") || !read_number(&at, 2, 2, &hours)) {
        return false;
    }
    if ((skip_one_of(&at, ":") || *at != '\0') && !read_number(&at, 2, 2, &minutes)) {
        return false;
    }
    if (*at != '\0' || minutes > 59 || hours * 60 + minutes > OFFSET_MINUTES_MAX) {
        return false;
    }
    *seconds_out = (text[0] == '-' ? -60 : 60) * (hours * 60 + minutes);
    return true;
}

static bool is_compact_date(const char *text)
{
    const size_t digits = count_digits(text);
    return (digits == 8 || digits == 12 || digits == 14) &&
           (dr_starts_with(text, "19") || dr_starts_with(text, "20"));
}

static bool parse_calendar_date(const char *at, struct dr_date *out)
{
    int64_t day_s = 0;
    int time_s = 0;
    int32_t offset_s = 0;
    if (!read_day(&at, &day_s) || *at == '-') { /* "2019-01-01-10": an hour or an offset? */
        return false;
    }
    if (*at != '\0' && count_digits(at + 1) > 0) {
        (void)skip_one_of(&at, "Tt ");
    }
    const bool has_time = count_digits(at) > 0;
    if (has_time && !read_time(&at, &time_s)) {
        return false;
    }
    (void)skip_one_of(&at, " ");
    const bool is_utc = *at == '\0' || dr_glob_match("Z", at) || dr_glob_match("UTC", at);
    if (!is_utc && !dr_parse_utc_offset(at, &offset_s)) {
        return false;
    }
    *out = (struct dr_date){.seconds = day_s + time_s - offset_s, .is_whole_day = !has_time};
    return true;
}

bool dr_parse_date(const char *text, struct dr_date *out)
{
    char trimmed[DATE_BYTES];
    int64_t seconds = 0;
    if (text == nullptr || strlen(text) >= sizeof trimmed) {
        return false;
    }
    dr_copy_trimmed(trimmed, sizeof trimmed, text);
    if (!is_compact_date(trimmed) && dr_parse_i64(trimmed + (trimmed[0] == '@'), &seconds)) {
        *out = (struct dr_date){.seconds = seconds, .is_unix = true};
        return true;
    }
    return parse_calendar_date(trimmed, out);
}
