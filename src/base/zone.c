/* SPDX-License-Identifier: Apache-2.0 */
/* Reads TZif files (RFC 8536) and POSIX rules, and converts between instants and a zone's clocks.
 * No state and no change to the environment; any thread. */
#include "base/zone.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/bytes.h"
#include "base/date.h"
#include "base/str.h"

#define LETTERS "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz"

constexpr int HOUR_S = 3600;
constexpr int64_t DAY_S = 24 * HOUR_S;
constexpr size_t PATH_BYTES = 1024;
constexpr size_t TZIF_BYTES_MAX = 16 * 1024;
constexpr size_t TZIF_HEADER_BYTES = 44;
constexpr size_t TZIF_TYPE_BYTES = 6;

/* ---- POSIX rules ---- */

static bool skip(const char **at, char c)
{
    const bool is_there = **at == c;
    *at += is_there;
    return is_there;
}

static bool read_bounded(const char **at, int32_t min, int32_t max, int32_t *out)
{
    const char *start = *at;
    for (*out = 0; **at >= '0' && **at <= '9' && *out <= max; (*at)++) {
        *out = *out * 10 + (**at - '0');
    }
    return *at != start && *out >= min && *out <= max;
}

/* [+-]h[:mm[:ss]] */
static bool read_clock(const char **at, int32_t hours_max, int32_t *seconds_out)
{
    const bool is_negative = !skip(at, '+') && skip(at, '-');
    int32_t h = 0;
    int32_t m = 0;
    int32_t s = 0;
    if (!read_bounded(at, 0, hours_max, &h) || (skip(at, ':') && !read_bounded(at, 0, 59, &m)) ||
        (skip(at, ':') && !read_bounded(at, 0, 59, &s))) {
        return false;
    }
    *seconds_out = (is_negative ? -1 : 1) * (h * HOUR_S + m * 60 + s);
    return true;
}

/* "CET" or "<+0530>" */
static bool skip_abbreviation(const char **at)
{
    const bool is_quoted = skip(at, '<');
    const size_t length = strspn(*at, is_quoted ? LETTERS "0123456789+-" : LETTERS);
    *at += length;
    return length >= 3 && (!is_quoted || skip(at, '>'));
}

/* ",M3.5.0[/2]" */
static bool read_switch(const char **at, struct dr_zone_switch *out)
{
    out->time_s = 2 * HOUR_S;
    return skip(at, ',') && skip(at, 'M') && read_bounded(at, 1, 12, &out->month) &&
           skip(at, '.') && read_bounded(at, 1, 5, &out->week) && skip(at, '.') &&
           read_bounded(at, 0, 6, &out->weekday) &&
           (!skip(at, '/') || read_clock(at, 167, &out->time_s));
}

static bool parse_rule(const char *at, struct dr_zone_rule *out)
{
    int32_t west_s = 0;
    if (!skip_abbreviation(&at) || !read_clock(&at, 18, &west_s)) {
        return false;
    }
    *out = (struct dr_zone_rule){.standard_s = -west_s, .has_summer = *at != '\0'};
    if (!out->has_summer) {
        return true;
    }
    west_s -= HOUR_S;
    if (!skip_abbreviation(&at) || (*at != ',' && !read_clock(&at, 18, &west_s))) {
        return false;
    }
    out->summer_s = -west_s;
    return read_switch(&at, &out->start) && read_switch(&at, &out->end) && *at == '\0';
}

/* What the clocks show at the switch, in the year that struct tm calls `tm_year`. */
static int64_t clock_at_switch(const struct dr_zone_switch *s, int tm_year)
{
    struct tm first = {.tm_year = tm_year, .tm_mon = s->month - 1, .tm_mday = 1};
    struct tm next_month = {.tm_year = tm_year, .tm_mon = s->month, .tm_mday = 1};
    int64_t day_s = timegm(&first);
    day_s += (int64_t)((s->weekday - first.tm_wday + 7) % 7 + (s->week - 1) * 7) * DAY_S;
    if (day_s >= timegm(&next_month)) {
        day_s -= (int64_t)7 * DAY_S;
    }
    return day_s + s->time_s;
}

static int32_t offset_by_rule(const struct dr_zone_rule *r, time_t at_s)
{
    struct tm parts;
    if (!r->has_summer || gmtime_r(&at_s, &parts) == nullptr) {
        return r->standard_s;
    }
    const int64_t start = clock_at_switch(&r->start, parts.tm_year) - r->standard_s;
    const int64_t end = clock_at_switch(&r->end, parts.tm_year) - r->summer_s;
    const bool is_summer = start < end ? at_s >= start && at_s < end : at_s >= start || at_s < end;
    return is_summer ? r->summer_s : r->standard_s;
}

/* ---- TZif files ---- */

/* A header with its data. A file has one block with times of 4 bytes, one of 8, and a rule. */
struct block {
    uint64_t change_count, type_count, bytes;
};

static bool measure_block(const unsigned char *at, size_t left, size_t time_bytes,
                          struct block *out)
{
    if (left < TZIF_HEADER_BYTES || memcmp(at, "TZif", 4) != 0) {
        return false;
    }
    const uint64_t flag_bytes = dr_get_be(at + 20, 4) + dr_get_be(at + 24, 4);
    const uint64_t leap_bytes = dr_get_be(at + 28, 4) * (time_bytes + 4);
    const uint64_t name_bytes = dr_get_be(at + 40, 4);
    out->change_count = dr_get_be(at + 32, 4);
    out->type_count = dr_get_be(at + 36, 4);
    out->bytes = TZIF_HEADER_BYTES + out->change_count * (time_bytes + 1) +
                 out->type_count * TZIF_TYPE_BYTES + name_bytes + leap_bytes + flag_bytes;
    return out->bytes < left;
}

/* `data` is followed by a NUL. Of a very long history the oldest changes are left out. */
static bool parse_tzif(unsigned char *data, size_t bytes, struct dr_zone *out)
{
    struct block old;
    struct block b;
    if (!measure_block(data, bytes, 4, &old) ||
        !measure_block(data + old.bytes, bytes - old.bytes, 8, &b)) {
        return false;
    }
    const unsigned char *times = data + old.bytes + TZIF_HEADER_BYTES;
    const unsigned char *type_after = times + b.change_count * 8;
    const unsigned char *types = type_after + b.change_count;
    const uint64_t first =
        b.change_count > DR_ZONE_CHANGES_MAX ? b.change_count - DR_ZONE_CHANGES_MAX : 0;
    for (uint64_t i = first; i < b.change_count; i++) {
        const size_t type = i == 0 ? 0 : type_after[i - 1];
        if (type >= b.type_count) {
            return false;
        }
        out->change_at_s[out->change_count] = (int64_t)dr_get_be(times + i * 8, 8);
        out->offset_before_s[out->change_count++] =
            (int32_t)dr_get_be(types + type * TZIF_TYPE_BYTES, 4);
    }
    char *rule = (char *)data + old.bytes + b.bytes + 1;
    rule[strcspn(rule, "\n")] = '\0';
    return parse_rule(rule, &out->rule);
}

static bool load_tzif(const char *name, struct dr_zone *out)
{
    char path[PATH_BYTES];
    unsigned char data[TZIF_BYTES_MAX] = {};
    const char *folder = getenv("TZDIR");
    /* Without dots a name cannot leave the folder. */
    if (name[strspn(name, LETTERS "0123456789/_+-")] != '\0') {
        return false;
    }
    (void)snprintf(path, sizeof path, "%s/%s",
                   folder != nullptr && folder[0] != '\0' ? folder : "/usr/share/zoneinfo", name);
    FILE *file = fopen(path, "re");
    if (file == nullptr) {
        return false;
    }
    const size_t bytes = fread(data, 1, sizeof data - 1, file);
    (void)fclose(file);
    return parse_tzif(data, bytes, out);
}

/* ---- zones ---- */

void dr_zone_fixed(int32_t offset_s, struct dr_zone *out)
{
    const int minutes = abs(offset_s) / 60;
    *out = (struct dr_zone){.rule.standard_s = offset_s / 60 * 60};
    (void)snprintf(out->name, sizeof out->name, "%c%02d:%02d", offset_s < 0 ? '-' : '+',
                   minutes / 60, minutes % 60);
}

bool dr_zone_load(const char *name, struct dr_zone *out)
{
    int32_t offset_s = 0;
    *out = (struct dr_zone){.is_local = strcmp(name, "local") == 0};
    if (dr_glob_match("UTC", name) || strcmp(name, "Etc/UTC") == 0) {
        return true;
    }
    if (dr_parse_utc_offset(name, &offset_s)) {
        dr_zone_fixed(offset_s, out);
        return true;
    }
    if (strlen(name) >= sizeof out->name) {
        return false;
    }
    dr_copy_text(out->name, sizeof out->name, name);
    /* A rule without dates is refused: to POSIX, "UTC+2" is two hours behind UTC. */
    return out->is_local ||
           (strchr(name, ',') != nullptr ? parse_rule(name, &out->rule) : load_tzif(name, out));
}

void dr_zone_here(struct dr_zone *out)
{
    static const char folder[] = "zoneinfo/";
    char target[PATH_BYTES] = "";
    struct dr_zone_rule rule;
    const char *name = getenv("TZ");
    name = name == nullptr ? "/etc/localtime" : name + (name[0] == ':');
    if (name[0] == '/' && strstr(name, folder) == nullptr &&
        readlink(name, target, sizeof target - 1) > 0) {
        name = target;
    }
    const char *inside = strstr(name, folder);
    if (dr_zone_load(inside == nullptr ? name : inside + strlen(folder), out)) {
        return;
    }
    if (parse_rule(name, &rule) && !rule.has_summer && abs(rule.standard_s) <= 18 * HOUR_S) {
        dr_zone_fixed(rule.standard_s, out);
    } else {
        (void)dr_zone_load("local", out);
    }
}

const char *dr_zone_name(const struct dr_zone *z)
{
    return z->name[0] == '\0' ? "UTC" : z->name;
}

int32_t dr_zone_offset_s(const struct dr_zone *z, int64_t at_s)
{
    const time_t at = (time_t)at_s;
    if (z->is_local) {
        struct tm parts;
        return localtime_r(&at, &parts) == nullptr ? 0 : (int32_t)parts.tm_gmtoff;
    }
    for (uint32_t i = 0; i < z->change_count; i++) {
        if (at_s < z->change_at_s[i]) {
            return z->offset_before_s[i];
        }
    }
    return offset_by_rule(&z->rule, at);
}

int64_t dr_zone_instant(const struct dr_zone *z, int64_t clock_s, bool is_last)
{
    const int32_t before_s = dr_zone_offset_s(z, clock_s - DAY_S);
    const int32_t after_s = dr_zone_offset_s(z, clock_s + DAY_S);
    const bool fits_before = dr_zone_offset_s(z, clock_s - before_s) == before_s;
    const bool fits_after = dr_zone_offset_s(z, clock_s - after_s) == after_s;
    return clock_s - (fits_after && (is_last || !fits_before) ? after_s : before_s);
}

char *dr_zone_time_text(const struct dr_zone *z, dr_wall_ms at, char *buf, size_t buf_bytes)
{
    const time_t clock_s = (time_t)(at / 1000 + dr_zone_offset_s(z, at / 1000));
    struct tm parts;
    char text[DR_ZONE_TIME_BYTES];
    if (gmtime_r(&clock_s, &parts) == nullptr ||
        strftime(text, sizeof text, "%F %T", &parts) == 0) {
        return dr_wall_text(at, buf, buf_bytes);
    }
    (void)snprintf(buf, buf_bytes, "%s %s", text, z->is_local ? "local time" : dr_zone_name(z));
    return buf;
}
