/* SPDX-License-Identifier: Apache-2.0 */
/* Schedules in the notation of cron. Pure. */
#pragma once

#include "base/err.h"
#include "base/zone.h"

enum dr_cron_field {
    DR_CRON_MINUTE,
    DR_CRON_HOUR,
    DR_CRON_DAY,
    DR_CRON_MONTH,
    DR_CRON_WEEKDAY,
    DR_CRON_FIELDS
};

struct dr_cron {
    uint64_t bits[DR_CRON_FIELDS]; /* one for each value; Sunday is 0 */
    bool is_either_day;            /* day and weekday are both restricted, so one is enough */
};

/* Five fields with lists, ranges, steps and names, or a word such as @daily. DR_INPUT also for a
 * schedule that is never due. */
DR_MUST enum dr_code dr_cron_parse(const char *text, struct dr_cron *out, struct dr_err *err);
/* The first due time later than `after`. A time that the clocks skip is due as long after the
 * change as it would have been without it, and one that they repeat is due the first time. A
 * schedule for every hour is due in both passes of the repeated hour. */
dr_wall_ms dr_cron_next(const struct dr_cron *c, const struct dr_zone *zone, dr_wall_ms after);
/* The last due time that is later than `after` and not later than `upto`, or 0. */
dr_wall_ms dr_cron_last(const struct dr_cron *c, const struct dr_zone *zone, dr_wall_ms after,
                        dr_wall_ms upto);
