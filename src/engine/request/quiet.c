/* SPDX-License-Identifier: Apache-2.0 */
/* Quiet windows: their text form, and which instants they cover. Pure except for the time zone
 * "local". When daylight saving time ends and a time occurs twice, a window starts at the first
 * occurrence and ends at the last. */
#include "engine/request/tuning_private.h"

#include <time.h>

constexpr int DAYS = 7;
constexpr int ALL_DAYS = 0x7f;
constexpr int DAY_MINUTES = 24 * 60;
constexpr int UNION_DAYS_MAX = 7;

static const char *const day_names[DAYS] = {"Mon", "Tue", "Wed", "Thu", "Fri", "Sat", "Sun"};

/* ---- text ---- */

static bool read_digits(const char **at, unsigned *out)
{
    const char *s = *at;
    if (s[0] < '0' || s[0] > '9' || s[1] < '0' || s[1] > '9') {
        return false;
    }
    *out = (unsigned)(s[0] - '0') * 10 + (unsigned)(s[1] - '0');
    *at += 2;
    return true;
}

/* Reads "HH:MM" up to 24:00 and advances *at. */
static bool read_time(const char **at, unsigned *minutes_out)
{
    unsigned hours = 0;
    unsigned minutes = 0;
    if (!read_digits(at, &hours) || **at != ':') {
        return false;
    }
    (*at)++;
    if (!read_digits(at, &minutes) || minutes > 59) {
        return false;
    }
    *minutes_out = hours * 60 + minutes;
    return *minutes_out <= DAY_MINUTES;
}

static bool read_day(const char **at, unsigned *day_out)
{
    char name[4] = {};
    for (size_t i = 0; i < 3; i++) {
        if ((*at)[i] == '\0') {
            return false;
        }
        name[i] = (*at)[i];
    }
    for (unsigned d = 0; d < DAYS; d++) {
        if (dr_glob_match(day_names[d], name)) { /* ignores case */
            *day_out = d;
            *at += 3;
            return true;
        }
    }
    return false;
}

/* "Mon", "Mon-Fri", "Sat,Sun", "Fri-Mon,Wed"; including the space that follows. */
static bool read_days(const char **at, uint8_t *days_out)
{
    unsigned days = 0;
    for (;;) {
        unsigned from = 0;
        if (!read_day(at, &from)) {
            return false;
        }
        unsigned upto = from;
        if (**at == '-') {
            (*at)++;
            if (!read_day(at, &upto)) {
                return false;
            }
        }
        for (unsigned d = from;; d = (d + 1) % DAYS) {
            days |= 1u << d;
            if (d == upto) {
                break;
            }
        }
        if (**at != ',') {
            break;
        }
        (*at)++;
    }
    *days_out = (uint8_t)days;
    if (**at != ' ') {
        return false;
    }
    (*at)++;
    return true;
}

bool dr_tuning_read_quiet(const char *text, struct dr_quiet *out)
{
    const char *at = text;
    uint8_t days = ALL_DAYS;
    unsigned from = 0;
    unsigned upto = 0;
    if ((*at < '0' || *at > '9') && !read_days(&at, &days)) {
        return false;
    }
    if (!read_time(&at, &from) || from == DAY_MINUTES || *at != '-') {
        return false;
    }
    at++;
    if (!read_time(&at, &upto) || *at != '\0') {
        return false;
    }
    /* An end of 00:00 is the end of the day. */
    *out = (struct dr_quiet){
        .days = days,
        .from_min = (uint16_t)from,
        .upto_min = (uint16_t)(upto == 0 ? DAY_MINUTES : upto),
    };
    return true;
}

void dr_tuning_print_quiet(const struct dr_quiet *q, struct dr_str *out)
{
    const char *before = "";
    for (unsigned d = 0; d < DAYS && (q->days & ALL_DAYS) != ALL_DAYS; d++) {
        if ((q->days >> d & 1) != 0) {
            dr_str_addf(out, "%s%s", before, day_names[d]);
            before = ",";
        }
    }
    dr_str_addf(out, "%s%02u:%02u-%02u:%02u", before[0] == '\0' ? "" : " ", q->from_min / 60u,
                q->from_min % 60u, q->upto_min / 60u, q->upto_min % 60u);
}

/* ---- instants ---- */

/* Seconds since 1970 UTC at which the zone's clocks show `minutes`, `days` days after `today`. */
static int64_t instant_of(const struct dr_tuning *t, const struct tm *today, int days, int minutes,
                          bool is_last)
{
    struct tm wanted = {
        .tm_year = today->tm_year,
        .tm_mon = today->tm_mon,
        .tm_mday = today->tm_mday + days + minutes / DAY_MINUTES,
        .tm_hour = minutes % DAY_MINUTES / 60,
        .tm_min = minutes % 60,
    };
    return dr_zone_instant(&t->zone, timegm(&wanted), is_last);
}

static bool show_day(const struct dr_tuning *t, int64_t at_s, struct tm *out)
{
    const time_t shown = (time_t)(at_s + dr_zone_offset_s(&t->zone, at_s));
    return gmtime_r(&shown, out) != nullptr;
}

/* The latest end of all windows that cover `at_ms`; `at_ms` when none does. */
static dr_wall_ms end_of_cover(const struct dr_tuning *t, dr_wall_ms at_ms)
{
    /* Rounds towards minus infinity, so that instants before 1970 have their day, too. */
    const int64_t at_s = at_ms / 1000 - (at_ms % 1000 < 0 ? 1 : 0);
    struct tm today;
    dr_wall_ms end = at_ms;
    if (!show_day(t, at_s, &today)) {
        return end;
    }
    for (uint32_t i = 0; i < t->quiet_count; i++) {
        const struct dr_quiet *q = &t->quiet[i];
        const int next = q->upto_min <= q->from_min ? DAY_MINUTES : 0;
        for (int days = -1; days <= 0; days++) { /* one that began yesterday may go on */
            const int weekday = (today.tm_wday + 6 + days + DAYS) % DAYS;
            if ((q->days >> weekday & 1) == 0) {
                continue;
            }
            const dr_wall_ms from = 1000 * instant_of(t, &today, days, q->from_min, false);
            const dr_wall_ms upto = 1000 * instant_of(t, &today, days, q->upto_min + next, true);
            if (from <= at_ms && at_ms < upto && upto > end) {
                end = upto;
            }
        }
    }
    return end;
}

bool dr_tuning_is_quiet(const struct dr_tuning *t, dr_wall_ms now, dr_wall_ms *over_out)
{
    *over_out = now;
    const int64_t now_max = INT64_C(200000000000000); /* year 8307: keeps the sums below exact */
    if (now > now_max || now < -now_max) {
        return false;
    }
    /* Windows repeat each week: a union longer than that never ends; then ask again in a week. */
    const dr_wall_ms last = now + (dr_wall_ms)UNION_DAYS_MAX * DAY_MINUTES * 60 * 1000;
    dr_wall_ms end = now;
    for (;;) {
        const dr_wall_ms further = end_of_cover(t, end);
        if (further == end || further >= last) {
            end = further < last ? further : last;
            break;
        }
        end = further;
    }
    *over_out = end;
    return end > now;
}
