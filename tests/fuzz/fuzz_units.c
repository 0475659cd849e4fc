/* SPDX-License-Identifier: Apache-2.0 */
/* Any text as a date, a time span, an age, a count and a size. Each reads back from its plainest
 * form, the parsers agree where they overlap, and no age reaches into the future. */
#include <inttypes.h>
#include <time.h>

#include "base/date.h"
#include "base/instant.h"
#include "base/units.h"
#include "data/age.h"
#include "fuzz/harness.h"

#define UNTOUCHED UINT64_C(0x5151515151515151)
#define NOW_MS INT64_C(1700000000123)

static bool check_date(const char *text)
{
    struct dr_date date, again;
    struct tm t;
    char plain[64];
    dr_wall_ms instant = 0;
    const bool is_instant = dr_parse_instant(text, &instant);
    if (!dr_parse_date(text, &date)) {
        return is_instant;
    }
    must(!is_instant || (instant >= date.seconds * 1000 && instant < date.seconds * 1000 + 1000));
    const time_t at = date.seconds;
    if (gmtime_r(&at, &t) != nullptr && t.tm_year >= 70 && t.tm_year < 8100) {
        must(strftime(plain, sizeof plain, "%FT%TZ", &t) > 0);
        must(dr_parse_date(plain, &again) && again.seconds == date.seconds);
    } else {
        must(date.is_unix || labs(date.seconds) < INT64_C(1) << 38);
    }
    return true;
}

/* The result is the first number in the text times a unit, so it is not less. */
static bool check_number(const char *text, bool (*parse)(const char *, uint64_t *),
                         const char *unit)
{
    uint64_t number = UNTOUCHED, again = 0;
    char plain[32];
    if (!parse(text, &number)) {
        must(number == UNTOUCHED);
        return false;
    }
    must((double)number >= strtod(text, nullptr) * (1 - 1e-9));
    (void)snprintf(plain, sizeof plain, "%" PRIu64 "%s", number, unit);
    must(parse(plain, &again) && again == number);
    return true;
}

static bool parse_span(const char *text, uint64_t *ms_out)
{
    return dr_parse_span_ms(text, DR_SECOND_MS, ms_out);
}

static bool check_age(const char *text)
{
    const struct dr_age age = {.now = NOW_MS};
    struct dr_age_span span;
    uint64_t ms = 0;
    if (!dr_age_parse_span(text, &span)) {
        return false;
    }
    must(!parse_span(text, &ms) || (span.months == 0 && span.ms == ms));
    if (!span.is_forever) {
        const int64_t cutoff_s = dr_age_cutoff_s(&age, span);
        const double least_ms = (double)span.ms + span.months * 28.0 * DR_DAY_MS;
        must(cutoff_s == 0 || (cutoff_s > 0 && (double)cutoff_s * 1000 <= NOW_MS - least_ms));
    }
    return true;
}

FUZZ_HARNESS(units, 20000)
{
    const int forms =
        check_date(in->text) + check_age(in->text) + check_number(in->text, parse_span, "ms") +
        check_number(in->text, dr_parse_count, "") + check_number(in->text, dr_parse_size, "");
    return forms > 0;
}
