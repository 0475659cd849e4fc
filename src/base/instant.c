/* SPDX-License-Identifier: Apache-2.0 */
/* Parses instants. No state; any thread. */
#include "base/instant.h"

#include <ctype.h>
#include <string.h>

#include "base/date.h"
#include "base/str.h"
#include "base/units.h"

/* The calendar repeats every 400 years, so an early date is read 2000 years later. */
constexpr size_t INSTANT_BYTES = 64;
constexpr int YEAR_DIGITS = 4;
constexpr int DAYS_IN_2000_YEARS = 5 * 146097;

bool dr_parse_instant(const char *text, dr_wall_ms *out)
{
    char shifted[INSTANT_BYTES];
    struct dr_date date;
    if (strspn(text, "0123456789") != YEAR_DIGITS || text[YEAR_DIGITS] != '-' ||
        strlen(text) >= sizeof shifted) {
        return false;
    }
    const bool is_early = text[0] < '2';
    dr_copy_text(shifted, sizeof shifted, text);
    shifted[0] = (char)(text[0] + (is_early ? 2 : 0));
    if (!dr_parse_date(shifted, &date)) {
        return false;
    }
    *out = date.seconds * 1000 - (is_early ? DAYS_IN_2000_YEARS * (int64_t)DR_DAY_MS : 0);
    const char *time = strchr(text, ':');
    const char *digit = time == nullptr ? nullptr : strchr(time, '.');
    for (int64_t ms = 100; digit != nullptr && isdigit((unsigned char)*++digit); ms /= 10) {
        *out += ms * (*digit - '0');
    }
    return true;
}
