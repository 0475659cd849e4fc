/* SPDX-License-Identifier: Apache-2.0 */
/* The calendar, and dates as people write them. Pure. */
#pragma once

#include <stdint.h>

/* The accepted forms, for messages. */
#define DR_DATE_FORMS                                                                              \
    "a date such as 2019-01-31, 20190131, 2019-01-31 10:00:00 (UTC) or "                           \
    "2019-01-31T10:00:00+01:00, or seconds since 1970"

struct dr_date {
    int64_t seconds;   /* since 1970 UTC; of a whole day, its first second */
    bool is_whole_day; /* no time was given: as an end it means seconds + 86399 */
    bool is_unix;      /* written as seconds since 1970 */
};

/* In the Gregorian calendar, also before it was introduced. The month is 1 to 12; a day past its
 * end counts on. For use on every row: timegm takes a lock. */
int64_t dr_days_since_1970(int64_t year, int64_t month, int64_t day);

/* Year first, with "-", "/", "." or nothing between the parts; then optionally a time and an offset
 * ("Z", "UTC", "+01:00", "-0800"). UTC without an offset. A fraction of a second is dropped.
 * Digits alone are a date when there are 8, 12 or 14 of them that begin with 19 or 20; any other
 * number, and "@20190101", is seconds since 1970. False for a day that does not exist. */
bool dr_parse_date(const char *text, struct dr_date *out);
/* "+01:00", "-0800" or "+01", up to 18 hours -> seconds east of UTC. */
bool dr_parse_utc_offset(const char *text, int32_t *seconds_out);
