/* SPDX-License-Identifier: Apache-2.0 */
/* Reads cron schedules and finds their due times. Pure. */
#include "base/cron.h"

#include <ctype.h>
#include <string.h>
#include <strings.h>

constexpr int64_t DAY_S = 86400;
constexpr int DAY_MINUTES = 1440;
constexpr int ALL_HOURS = 0xffffff;
constexpr int NUMBER_MAX = 10000;

static const char blanks[] = " \t\n";
static const char *const months[] = {"january",  "february", "march",  "april",     "may",
                                     "june",     "july",     "august", "september", "october",
                                     "november", "december", nullptr};
static const char *const weekdays[] = {"sunday",   "monday", "tuesday",  "wednesday",
                                       "thursday", "friday", "saturday", nullptr};

static const struct field {
    const char *name;
    int min, max;
    const char *const *words; /* of the values from `min` on */
} fields[DR_CRON_FIELDS] = {
    {"minute", 0, 59, nullptr}, {"hour", 0, 23, nullptr},    {"day", 1, 31, nullptr},
    {"month", 1, 12, months},   {"weekday", 0, 7, weekdays},
};

static const char *expand(const char *text)
{
    static const char *const words[][2] = {
        {"@hourly", "0 * * * *"},   {"@daily", "0 0 * * *"},   {"@midnight", "0 0 * * *"},
        {"@weekly", "0 0 * * 0"},   {"@monthly", "0 0 1 * *"}, {"@yearly", "0 0 1 1 *"},
        {"@annually", "0 0 1 1 *"},
    };
    const size_t length = strcspn(text, blanks);
    const bool is_alone = text[length + strspn(text + length, blanks)] == '\0';
    for (size_t i = 0; is_alone && i < sizeof words / sizeof words[0]; i++) {
        if (strlen(words[i][0]) == length && strncasecmp(text, words[i][0], length) == 0) {
            return words[i][1];
        }
    }
    return text;
}

/* These two move *at past what they read, and return -1 for anything else. */
static int read_number(const char **at)
{
    int n = -1;
    for (; isdigit((unsigned char)**at) != 0 && n < NUMBER_MAX; ++*at) {
        n = (n < 0 ? 0 : n * 10) + (**at - '0');
    }
    return n;
}

static int read_value(const struct field *f, const char **at)
{
    size_t length = 0;
    while (isalpha((unsigned char)(*at)[length]) != 0) {
        length++;
    }
    for (int i = 0; length >= 3 && f->words != nullptr && f->words[i] != nullptr; i++) {
        if (strncasecmp(*at, f->words[i], length) == 0) {
            *at += length;
            return f->min + i;
        }
    }
    const int n = read_number(at);
    return n >= f->min && n <= f->max ? n : -1;
}

static bool read_range(const struct field *f, const char **at, uint64_t *bits)
{
    int first = f->min;
    int last = f->max;
    int step = 1;
    if (**at == '*' || **at == '?') {
        ++*at;
    } else {
        first = read_value(f, at);
        if (**at == '-') {
            ++*at;
            last = read_value(f, at);
            last = f->words == weekdays && last == 0 && first > 0 ? f->max : last; /* sat-sun */
        } else if (**at != '/') {
            last = first;
        }
    }
    if (**at == '/') {
        ++*at;
        step = read_number(at);
    }
    if (first < 0 || last < first || step < 1 || step > f->max + 1) {
        return false;
    }
    for (int n = first; n <= last; n += step) {
        // NOLINTNEXTLINE(clang-analyzer-core.BitwiseShift): no field has a value above 59
        *bits |= UINT64_C(1) << (f->words == weekdays ? n % 7 : n);
    }
    return true;
}

static enum dr_code read_field(const struct field *f, const char *text, size_t length,
                               uint64_t *bits, struct dr_err *err)
{
    const char *at = text;
    bool is_good = read_range(f, &at, bits);
    while (is_good && *at == ',') {
        at++;
        is_good = read_range(f, &at, bits);
    }
    if (is_good && at == text + length) {
        return DR_OK;
    }
    return dr_fail(err, DR_INPUT,
                   "\"%.*s\" is not a valid %s; write *, a value from %d to %d, a list (1,5), a "
                   "range (1-5) or a step (*/2)",
                   (int)(length < 40 ? length : 40), text, f->name, f->min, f->max);
}

static bool has(const struct dr_cron *c, enum dr_cron_field field, int value)
{
    return (c->bits[field] >> value & 1) != 0;
}

static bool is_ever_due(const struct dr_cron *c)
{
    static const int longest[] = {0, 31, 29, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31};
    for (int month = 1; month <= 12; month++) {
        const uint64_t days = (UINT64_C(2) << longest[month]) - 1;
        if (has(c, DR_CRON_MONTH, month) && (c->bits[DR_CRON_DAY] & days) != 0) {
            return true;
        }
    }
    return c->is_either_day;
}

enum dr_code dr_cron_parse(const char *text, struct dr_cron *out, struct dr_err *err)
{
    const char *word[DR_CRON_FIELDS];
    const char *at = expand(text + strspn(text, blanks));
    int count = 0;
    *out = (struct dr_cron){};
    for (; *at != '\0' && count < DR_CRON_FIELDS; at += strspn(at, blanks)) {
        word[count++] = at;
        at += strcspn(at, blanks);
    }
    if (count < DR_CRON_FIELDS || *at != '\0') {
        return dr_fail(err, DR_INPUT,
                       "expected minute, hour, day, month and weekday, such as \"15 3 * * *\", or "
                       "@hourly, @daily, @weekly, @monthly or @yearly");
    }
    for (int i = 0; i < DR_CRON_FIELDS; i++) {
        DR_TRY(read_field(&fields[i], word[i], strcspn(word[i], blanks), &out->bits[i], err));
    }
    out->is_either_day =
        strspn(word[DR_CRON_DAY], "*?") == 0 && strspn(word[DR_CRON_WEEKDAY], "*?") == 0;
    return is_ever_due(out)
               ? DR_OK
               : dr_fail(err, DR_INPUT, "it is never due: none of its months has such a day");
}

/* `midnight_s` is a time on the zone's clocks, counted as if it were UTC. */
static bool is_due_on(const struct dr_cron *c, int64_t midnight_s)
{
    struct tm date = {};
    const time_t at = (time_t)midnight_s;
    (void)gmtime_r(&at, &date);
    const bool is_day = has(c, DR_CRON_DAY, date.tm_mday);
    const bool is_weekday = has(c, DR_CRON_WEEKDAY, date.tm_wday);
    return has(c, DR_CRON_MONTH, date.tm_mon + 1) &&
           (c->is_either_day ? is_day || is_weekday : is_day && is_weekday);
}

/* Lowers *best_s to the first due time of that day that is later than `after_s`. */
static void search_day(const struct dr_cron *c, const struct dr_zone *zone, int64_t midnight_s,
                       int64_t after_s, int64_t *best_s)
{
    const int32_t offset_s = dr_zone_offset_s(zone, midnight_s - DAY_S);
    const bool is_steady = offset_s == dr_zone_offset_s(zone, midnight_s + 2 * (int64_t)DAY_S);
    for (int minute = 0; minute < DAY_MINUTES; minute++) {
        if (!has(c, DR_CRON_HOUR, minute / 60) || !has(c, DR_CRON_MINUTE, minute % 60)) {
            continue;
        }
        const int64_t clock_s = midnight_s + 60 * (int64_t)minute;
        int64_t at_s = is_steady ? clock_s - offset_s : dr_zone_instant(zone, clock_s, false);
        if (!is_steady && at_s <= after_s && c->bits[DR_CRON_HOUR] == ALL_HOURS) {
            at_s = dr_zone_instant(zone, clock_s, true);
        }
        *best_s = at_s > after_s && at_s < *best_s ? at_s : *best_s;
        if (is_steady && at_s > after_s) {
            return;
        }
    }
}

dr_wall_ms dr_cron_next(const struct dr_cron *c, const struct dr_zone *zone, dr_wall_ms after)
{
    const int64_t after_s = after / 1000;
    int64_t best_s = INT64_MAX;
    /* A change of the clocks can move a due time into a neighbouring day. */
    int64_t midnight_s = ((after_s + dr_zone_offset_s(zone, after_s)) / DAY_S - 1) * DAY_S;
    for (bool is_last = false; !is_last; midnight_s += DAY_S) {
        is_last = best_s != INT64_MAX;
        if (is_due_on(c, midnight_s)) {
            search_day(c, zone, midnight_s, after_s, &best_s);
        }
    }
    return best_s * 1000;
}

dr_wall_ms dr_cron_last(const struct dr_cron *c, const struct dr_zone *zone, dr_wall_ms after,
                        dr_wall_ms upto)
{
    dr_wall_ms found = dr_cron_next(c, zone, after);
    if (found > upto) {
        return 0;
    }
    while (found < upto) { /* the answer lies between the two */
        const dr_wall_ms middle = found + (upto - found) / 2;
        const dr_wall_ms next = dr_cron_next(c, zone, middle);
        found = next <= upto ? next : found;
        upto = next <= upto ? upto : middle;
    }
    return found;
}
