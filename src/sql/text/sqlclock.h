/* SPDX-License-Identifier: Apache-2.0 */
/* Fixes an SQL expression at one moment: whatever reads the clock is replaced by a constant. */
#pragma once

#include "base/json.h"
#include "base/mem.h"
#include "sql/text/dialect.h"

/* The words of any dialect that read the clock: for a date, for the time of day alone, and for
 * seconds since 1970. The last convert a time if they have an argument. */
#define DR_SQL_CLOCKS                                                                              \
    "now sysdate curdate current_date current_timestamp localtimestamp utc_date utc_timestamp "    \
    "clock_timestamp statement_timestamp transaction_timestamp"
#define DR_SQL_DAYTIME_CLOCKS "current_time curtime localtime utc_time"
#define DR_SQL_EPOCH_CLOCKS "unix_timestamp unixepoch"

struct dr_sql_clock {
    enum dr_dialect dialect;
    int64_t at_us;    /* since 1970 UTC */
    int32_t offset_s; /* of the zone at that moment, east of UTC */
    const char *zone; /* as the database names it; passes dr_sql_is_zone_name */
    /* Asks PostgreSQL whether it accepts an expression. Only the server knows whether 'today'
     * is a date or a text. */
    enum dr_code (*accepts)(void *arg, const char *expression, bool *out, struct dr_err *err);
    void *arg;
};

/* `where` has passed dr_sql_check_where; so does *out, which lives in the arena. */
DR_MUST enum dr_code dr_sql_clock_fix(const struct dr_sql_clock *clock, const char *where,
                                      struct dr_arena *a, const char **out, struct dr_err *err);
/* The time in its zone, with the offset: "2027-01-04 13:00:00 +01:00". Lives in the arena. */
const char *dr_sql_clock_local_text(const struct dr_sql_clock *clock, struct dr_arena *a);
