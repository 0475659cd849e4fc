/* SPDX-License-Identifier: Apache-2.0 */
/* Time zones as plain values. libc knows one zone per process, while a daemon runs operations of
 * many zones at once, so named zones are read from the system's tzdata here. Any thread. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "base/clock.h"

constexpr size_t DR_ZONE_NAME_BYTES = 64;
constexpr int DR_ZONE_CHANGES_MAX = 256;
constexpr size_t DR_ZONE_TIME_BYTES = 96;

/* A yearly change, such as "the last (5th) Sunday (0) of March at 02:00". */
struct dr_zone_switch {
    int32_t month, week, weekday, time_s;
};

/* What holds after the last listed change. Offsets are seconds east of UTC. */
struct dr_zone_rule {
    int32_t standard_s, summer_s;
    bool has_summer;
    struct dr_zone_switch start, end;
};

/* All zeros is UTC. */
struct dr_zone {
    char name[DR_ZONE_NAME_BYTES];
    bool is_local; /* follows the zone of whichever process asks */
    uint32_t change_count;
    int64_t change_at_s[DR_ZONE_CHANGES_MAX];
    int32_t offset_before_s[DR_ZONE_CHANGES_MAX];
    struct dr_zone_rule rule;
};

/* "UTC", "local", "+02:00", an IANA name ("Europe/Berlin", read from $TZDIR or /usr/share/zoneinfo)
 * or a POSIX rule with dates ("CET-1CEST,M3.5.0,M10.5.0/3"). False when it is none of these. */
bool dr_zone_load(const char *name, struct dr_zone *out);
/* A zone that is always `offset_s` east of UTC, in whole minutes. */
void dr_zone_fixed(int32_t offset_s, struct dr_zone *out);
/* This process's zone under a name that means the same to other processes, from $TZ or the link
 * /etc/localtime; "local" when neither gives one. */
void dr_zone_here(struct dr_zone *out);
/* The name that dr_zone_load takes. */
const char *dr_zone_name(const struct dr_zone *z);
/* Seconds east of UTC at `at_s` seconds since 1970. */
int32_t dr_zone_offset_s(const struct dr_zone *z, int64_t at_s);
/* The first or last instant at which the zone's clocks show `clock_s` (counted as if it were UTC).
 * A time that the clocks skip is read with the offset from before the change. */
int64_t dr_zone_instant(const struct dr_zone *z, int64_t clock_s, bool is_last);
/* "2026-12-25 18:00:00 Europe/Berlin" into buf (DR_ZONE_TIME_BYTES); returns buf. */
char *dr_zone_time_text(const struct dr_zone *z, dr_wall_ms at, char *buf, size_t buf_bytes);
