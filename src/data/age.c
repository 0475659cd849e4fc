/* SPDX-License-Identifier: Apache-2.0 */
/* Cutoffs, and the forms in which stores hold a time. No state; any thread. */
#include "data/age.h"

#include <stdio.h>
#include <string.h>
#include <time.h>

#include "base/instant.h"
#include "base/zone.h"

constexpr int HOUR_S = 3600;
constexpr int64_t SEASON_S = 91 * 86400;
constexpr size_t SEEN_BYTES = 256;

/* Before 1980 lies 253402300799 as milliseconds, which is "never" (the year 9999) in seconds. */
static const int64_t year_1980_s = 315532800;

static const struct {
    const char *name, *words;
    int64_t per_second;
} types[DR_TIME_TYPES] = {
    [DR_TIME_UNKNOWN] = {"", "numbers that are not plausible times", 0},
    [DR_TIME_DATE] = {"date", "dates", 0},
    [DR_TIME_TEXT] = {"text", "ISO 8601 texts", 0},
    [DR_TIME_OBJECT_ID] = {"objectid", "ObjectIds", 0},
    [DR_TIME_JULIAN] = {"julian", "Julian days", 0},
    [DR_TIME_SECONDS] = {"seconds", "epoch seconds", 1},
    [DR_TIME_MILLISECONDS] = {"milliseconds", "epoch milliseconds", 1000},
    [DR_TIME_MICROSECONDS] = {"microseconds", "epoch microseconds", 1000000},
    [DR_TIME_NANOSECONDS] = {"nanoseconds", "epoch nanoseconds", 1000000000},
};

const char *dr_time_type_name(enum dr_time_type type)
{
    return types[type].name;
}

const char *dr_time_type_words(enum dr_time_type type)
{
    return types[type].words;
}

int64_t dr_time_per_second(enum dr_time_type type)
{
    return types[type].per_second;
}

enum dr_time_type dr_time_guess(double number)
{
    for (enum dr_time_type t = DR_TIME_SECONDS; t < DR_TIME_NANOSECONDS; t++) {
        if (number >= (double)(DR_TIME_PLAUSIBLE_FROM_S * types[t].per_second) &&
            number < (double)(DR_TIME_PLAUSIBLE_UPTO_S * types[t].per_second)) {
            return t;
        }
    }
    return DR_TIME_UNKNOWN;
}

int64_t dr_age_first_s(const struct dr_age *age, enum dr_time_type type)
{
    if (types[type].per_second == 0) {
        return DR_AGE_FIRST_S;
    }
    return age->type == DR_TIME_SECONDS ? 1 : year_1980_s;
}

static const char *list_seen(unsigned seen, char buf[SEEN_BYTES])
{
    buf[0] = '\0';
    for (unsigned t = 0; t < DR_TIME_TYPES; t++) {
        const size_t used = strlen(buf);
        if ((seen >> t & 1) != 0) {
            (void)snprintf(buf + used, SEEN_BYTES - used, "%s%s", used > 0 ? " and " : "",
                           types[t].words);
        }
    }
    return buf;
}

enum dr_code dr_age_choose_type(const struct dr_age *age, const char *location, unsigned seen,
                                enum dr_time_type *out, struct dr_err *err)
{
    char buf[SEEN_BYTES];
    const unsigned times = seen & ~1U;
    const bool is_number = age->type >= DR_TIME_JULIAN;
    *out = age->type;
    if (age->type != DR_TIME_UNKNOWN) {
        return seen == 0 || (seen >> age->type & 1) != 0 || (is_number && times == 0)
                   ? DR_OK
                   : dr_fail(err, DR_REFUSED,
                             "%s holds %s, not %s; correct or leave out "
                             "‹older_than.type›",
                             location, list_seen(seen, buf), types[age->type].words);
    }
    for (enum dr_time_type t = DR_TIME_DATE; t < DR_TIME_TYPES; t++) {
        *out = times == 1U << t ? t : *out;
    }
    return *out != DR_TIME_UNKNOWN || seen == 0
               ? DR_OK
               : dr_fail(err, DR_REFUSED,
                         "%s holds %s, so it is not clear how to read it; set ‹older_than.type› "
                         "to %s. Values in another form will stay",
                         location, list_seen(seen, buf),
                         times == 0 ? "seconds, milliseconds, microseconds, nanoseconds or julian"
                                    : "one of them, such as seconds or milliseconds");
}

/* ---- cutoffs ---- */

/* A day that the earlier month lacks becomes its last day. */
static int64_t months_before(int64_t seconds, uint32_t months)
{
    struct tm parts = {};
    (void)gmtime_r(&(time_t){(time_t)seconds}, &parts);
    struct tm last = {.tm_year = parts.tm_year, .tm_mon = parts.tm_mon - (int)months + 1};
    (void)timegm(&last); /* day 0 is the last of the month before */
    parts.tm_mon -= (int)months;
    parts.tm_mday = parts.tm_mday < last.tm_mday ? parts.tm_mday : last.tm_mday;
    return timegm(&parts);
}

int64_t dr_age_cutoff_s(const struct dr_age *age, struct dr_age_span span)
{
    const int64_t seconds = months_before(age->now / DR_SECOND_MS, span.months) -
                            (int64_t)((span.ms + DR_SECOND_MS - 1) / DR_SECOND_MS);
    return span.is_forever || seconds < 0 ? 0 : seconds;
}

void dr_age_fix(struct dr_age *age, dr_wall_ms here, dr_wall_ms in_store)
{
    age->now = in_store > 0 && in_store < here ? in_store : here;
    age->cutoff = -1;
    for (size_t i = 0; age->has_limit && i <= age->group_count; i++) {
        const struct dr_age_span span = i < age->group_count ? age->group[i].span : age->span;
        const dr_wall_ms cutoff = span.is_forever ? -1 : dr_age_cutoff_s(age, span) * DR_SECOND_MS;
        age->cutoff = cutoff > age->cutoff ? cutoff : age->cutoff;
    }
}

int64_t dr_age_local_s(const struct dr_age *age, int64_t cutoff_s, int32_t usual_s)
{
    struct dr_zone zone;
    if (age->zone == nullptr || !dr_zone_load(age->zone, &zone)) {
        return cutoff_s + (usual_s < 0 ? usual_s : 0);
    }
    const int32_t offset_s = dr_zone_offset_s(&zone, cutoff_s);
    const int32_t next_s = dr_zone_offset_s(&zone, cutoff_s + HOUR_S);
    return cutoff_s + (next_s < offset_s ? next_s : offset_s);
}

const char *dr_age_zone_words(const struct dr_age *age, const char *words, int32_t usual_s,
                              struct dr_arena *a)
{
    if (age->zone != nullptr || usual_s >= 0) {
        return dr_arena_printf(a, "%s, in %s unless they have a zone", words,
                               age->zone != nullptr ? age->zone : "UTC");
    }
    return dr_arena_printf(a, "%s, in UTC-%02d:%02d unless they have a zone", words,
                           -usual_s / HOUR_S, -usual_s / 60 % 60);
}

dr_wall_ms dr_age_read_text(const struct dr_age *age, const char *text, int32_t usual_s)
{
    const char *time = strchr(text, ':');
    dr_wall_ms at = 0;
    if (!dr_parse_instant(text, &at) || (time != nullptr && strpbrk(time, "ZzU+-") != nullptr)) {
        return at;
    }
    const int64_t clock_s = at / DR_SECOND_MS;
    const int64_t near_s = 2 * clock_s - dr_age_local_s(age, clock_s, usual_s);
    return at - (dr_age_local_s(age, near_s, usual_s) - near_s) * DR_SECOND_MS;
}

dr_wall_ms dr_age_read_digits(const struct dr_age *age, const char *digits, int32_t usual_s)
{
    char text[] = "0000-00-00 00:00:00";
    const size_t len = strlen(digits);
    if ((len != DR_AGE_DAY_DIGITS && len != DR_AGE_MOMENT_DIGITS) ||
        strspn(digits, "0123456789") < len || strcmp(digits, "19") < 0 ||
        strcmp(digits, "21") > 0) {
        return 0;
    }
    for (char *at = text; *digits != '\0'; at++) {
        if (*at == '0') {
            *at = *digits++;
        }
    }
    return dr_age_read_text(age, text, usual_s);
}

void dr_age_note_oldest(struct dr_age *age, dr_wall_ms at, struct dr_age_span span)
{
    const int64_t overdue_s = dr_age_cutoff_s(age, span) - at / DR_SECOND_MS;
    if (at > 0 && (age->oldest_overdue == 0 || at < age->oldest_overdue)) {
        age->oldest_overdue = at;
    }
    age->overdue_s = at > 0 && overdue_s > age->overdue_s ? overdue_s : age->overdue_s;
}

int32_t dr_age_offset_here_s(dr_wall_ms now)
{
    struct dr_zone zone;
    int32_t least_s = INT32_MAX;
    dr_zone_here(&zone);
    for (int64_t season = 0; season < 4; season++) {
        const int32_t offset_s = dr_zone_offset_s(&zone, now / DR_SECOND_MS - season * SEASON_S);
        least_s = offset_s < least_s ? offset_s : least_s;
    }
    return least_s;
}

char *dr_age_clock_text(int64_t seconds, char between, char buf[DR_AGE_TEXT_BYTES])
{
    struct tm parts = {};
    (void)gmtime_r(&(time_t){(time_t)seconds}, &parts);
    (void)strftime(buf, DR_AGE_TEXT_BYTES, "%Y-%m-%d %H:%M:%S", &parts);
    buf[sizeof "2026-01-31" - 1] = between;
    return buf;
}

char *dr_age_digits_text(int64_t seconds, unsigned digits, char buf[DR_AGE_TEXT_BYTES])
{
    struct tm parts = {};
    (void)gmtime_r(&(time_t){(time_t)seconds}, &parts);
    (void)strftime(buf, DR_AGE_TEXT_BYTES, "%Y%m%d%H%M%S", &parts);
    buf[digits] = '\0';
    return buf;
}

const char *dr_age_digits_words(unsigned digits)
{
    return digits == DR_AGE_DAY_DIGITS ? "YYYYMMDD" : "YYYYMMDDHHMMSS";
}

bool dr_age_is_clear(uint64_t fitting, uint64_t sampled)
{
    return 10 * fitting >= 9 * sampled;
}
