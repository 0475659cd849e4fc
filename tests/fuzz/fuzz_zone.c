/* SPDX-License-Identifier: Apache-2.0 */
/* Any text as a time zone. Its name loads the same zone, a time on its clocks leads back to that
 * time, and for a POSIX rule libc gives the same offsets. */
#include <time.h>

#include "base/zone.h"
#include "fuzz/harness.h"

constexpr int INSTANTS = 8;
constexpr int64_t DAY_S = 86400;
constexpr int64_t YEARS_S = 60 * 365 * DAY_S;

static int32_t ask_libc(const char *rule, time_t at_s)
{
    struct tm t;
    must(setenv("TZ", rule, 1) == 0);
    tzset();
    must(localtime_r(&at_s, &t) != nullptr);
    return (int32_t)t.tm_gmtoff;
}

/* No real zone changes its clocks twice within days, or around New Year. */
static bool is_usual(const struct dr_zone_rule *r)
{
    return !r->has_summer ||
           (abs(r->start.month - r->end.month) > 1 && abs(r->standard_s - r->summer_s) <= 7200 &&
            r->start.month % 12 > 1 && r->end.month % 12 > 1);
}

FUZZ_HARNESS(zone, 3000)
{
    static struct dr_zone zone, again;
    uint64_t random = fuzz_hash(in);
    if (!dr_zone_load(in->text, &zone)) {
        return false;
    }
    must(dr_zone_load(dr_zone_name(&zone), &again));
    for (int i = 0; i < INSTANTS && !zone.is_local; i++) {
        const int64_t at_s = 365 * DAY_S + (int64_t)(fuzz_random(&random) % YEARS_S);
        const int32_t offset_s = dr_zone_offset_s(&zone, at_s);
        const int64_t first_s = dr_zone_instant(&zone, at_s + offset_s, false);
        const int64_t last_s = dr_zone_instant(&zone, at_s + offset_s, true);
        must(abs(offset_s) < DAY_S && offset_s == dr_zone_offset_s(&again, at_s));
        if (is_usual(&zone.rule)) {
            must(first_s <= last_s && (at_s == first_s || at_s == last_s));
            must(strchr(in->text, ',') == nullptr || offset_s == ask_libc(in->text, at_s));
        }
    }
    return true;
}
