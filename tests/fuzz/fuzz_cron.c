/* SPDX-License-Identifier: Apache-2.0 */
/* Any text as a schedule. Its next time is later, and in UTC it is the first minute that matches.
 * Written as plain lists, it is the same schedule. */
#include <time.h>

#include "base/cron.h"
#include "fuzz/harness.h"

constexpr int64_t MINUTE_MS = 60000;
constexpr int SEARCHED_MINUTES = 1500;
constexpr int64_t YEARS_S = 20 * 365 * 86400;

static bool has(const struct dr_cron *c, enum dr_cron_field field, int value)
{
    return (c->bits[field] >> value & 1) != 0;
}

static bool matches(const struct dr_cron *c, dr_wall_ms at)
{
    const time_t at_s = at / 1000;
    struct tm t;
    if (!has(c, DR_CRON_MINUTE, (int)(at_s / 60 % 60)) ||
        !has(c, DR_CRON_HOUR, (int)(at_s / 3600 % 24))) {
        return false;
    }
    must(gmtime_r(&at_s, &t) != nullptr);
    const int days = has(c, DR_CRON_DAY, t.tm_mday) + has(c, DR_CRON_WEEKDAY, t.tm_wday);
    return has(c, DR_CRON_MONTH, t.tm_mon + 1) && days >= (c->is_either_day ? 1 : 2);
}

static void check_in_utc(const struct dr_cron *c, dr_wall_ms after)
{
    static const struct dr_zone utc;
    const dr_wall_ms next = dr_cron_next(c, &utc, after);
    must(next > after && next % MINUTE_MS == 0 && matches(c, next));
    for (dr_wall_ms i = 1; i <= SEARCHED_MINUTES && next - i * MINUTE_MS > after; i++) {
        must(!matches(c, next - i * MINUTE_MS));
    }
}

/* In the two days before the clocks change. */
static void check_in_berlin(const struct dr_cron *c, uint64_t choice)
{
    static const int64_t changes_s[] = {1711846800, 1729990800};
    static struct dr_zone zone;
    must(zone.name[0] != '\0' || dr_zone_load("CET-1CEST,M3.5.0,M10.5.0/3", &zone));
    const dr_wall_ms after = (changes_s[choice % 2] - (int64_t)(choice / 2 % 172800)) * 1000;
    const dr_wall_ms next = dr_cron_next(c, &zone, after);
    must(next > after && dr_cron_next(c, &zone, next - 1) == next);
    must(dr_cron_last(c, &zone, after, next) == next);
    must(dr_cron_last(c, &zone, after, next - 1) == 0);
}

static void check_as_lists(const struct dr_cron *c)
{
    struct dr_str text = {};
    struct dr_cron again;
    struct dr_err err = {};
    for (enum dr_cron_field field = 0; field < DR_CRON_FIELDS; field++) {
        const char *separator = " ";
        for (int value = 0; value < 64; value++) {
            if (has(c, field, value)) {
                dr_str_addf(&text, "%s%d", separator, value);
                separator = ",";
            }
        }
    }
    must_succeed(dr_cron_parse(text.data, &again, &err), &err);
    must(memcmp(again.bits, c->bits, sizeof c->bits) == 0);
    dr_str_fini(&text);
}

FUZZ_HARNESS(cron, 3000)
{
    struct dr_cron c;
    struct dr_err err = {};
    const uint64_t choice = fuzz_hash(in);
    if (!is_ok(dr_cron_parse(in->text, &c, &err), &err)) {
        return false;
    }
    check_as_lists(&c);
    check_in_utc(&c, 1600000000000 + (dr_wall_ms)(choice % (YEARS_S * UINT64_C(1000))));
    if (choice % 8 == 0) { /* such days are slow */
        check_in_berlin(&c, choice / 8);
    }
    return true;
}
