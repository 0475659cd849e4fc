/* SPDX-License-Identifier: Apache-2.0 */
/* Parses numbers with units in integer arithmetic, whatever the locale. No state; any thread. */
#include "base/units.h"

#include <assert.h>
#include <stdckdint.h>
#include <string.h>

#include "base/words.h"

constexpr int SPELLINGS_MAX = 7;

/* A table of units ends with a zeroed entry. */
struct unit {
    uint64_t factor;
    const char *spelling[SPELLINGS_MAX];
};

/* "M" is left out on purpose: it could be minutes or months. */
static const struct unit span_units[] = {
    {1, {"milliseconds", "millisecond", "ms"}},
    {DR_SECOND_MS, {"seconds", "second", "secs", "sec", "s", "S"}},
    {DR_MINUTE_MS, {"minutes", "minute", "mins", "min", "m"}},
    {DR_HOUR_MS, {"hours", "hour", "hrs", "hr", "h", "H"}},
    {DR_DAY_MS, {"days", "day", "d", "D"}},
    {DR_WEEK_MS, {"weeks", "week", "w", "W"}},
    {},
};
static const struct unit count_units[] = {
    {1, {""}}, {1000, {"k", "K"}}, {1000000, {"M"}}, {1000000000, {"G"}}, {},
};
static const struct unit size_units[] = {
    {1, {"", "B"}},
    {1000, {"k", "K", "kB", "KB", "kb"}},
    {1000000, {"M", "MB", "mb"}},
    {1000000000, {"G", "GB", "gb"}},
    {UINT64_C(1000000000000), {"T", "TB", "tb"}},
    {UINT64_C(1) << 10, {"Ki", "KiB", "kib"}},
    {UINT64_C(1) << 20, {"Mi", "MiB", "mib"}},
    {UINT64_C(1) << 30, {"Gi", "GiB", "gib"}},
    {UINT64_C(1) << 40, {"Ti", "TiB", "tib"}},
    {},
};

/* The value is digits / scale. */
struct decimal {
    uint64_t digits;
    uint64_t scale;
};

/* Reads a number and the blanks around it. */
static bool read_decimal(const char **at, struct decimal *out)
{
    const char *s = *at + strspn(*at, " ");
    bool is_fraction = false;
    *out = (struct decimal){.scale = 1};
    if (!dr_is_digit(*s)) {
        return false;
    }
    while (dr_is_digit(*s)) {
        if (ckd_mul(&out->digits, out->digits, 10) ||
            ckd_add(&out->digits, out->digits, *s - '0') ||
            (is_fraction && ckd_mul(&out->scale, out->scale, 10))) {
            return false;
        }
        s++;
        if (!is_fraction && (*s == '.' || *s == '_') && dr_is_digit(s[1])) {
            is_fraction = *s++ == '.';
        }
    }
    *at = s + strspn(s, " ");
    return true;
}

/* Reads a unit and the blanks after it. Returns its factor, or 0 when it is not in the table. */
static uint64_t read_unit(const char **at, const struct unit *table)
{
    const size_t length = strcspn(*at, " 0123456789");
    for (const struct unit *u = table; u->factor != 0; u++) {
        for (const char *const *name = u->spelling; *name != nullptr; name++) {
            if (strlen(*name) == length && strncmp(*name, *at, length) == 0) {
                *at += length + strspn(*at + length, " ");
                return u->factor;
            }
        }
    }
    return 0;
}

static bool multiply_exactly(struct decimal n, uint64_t factor, uint64_t *out)
{
    uint64_t product = 0;
    if (factor == 0 || ckd_mul(&product, n.digits, factor) || product % n.scale != 0) {
        return false;
    }
    *out = product / n.scale;
    return true;
}

bool dr_is_bare_number(const char *text)
{
    struct decimal n;
    return text != nullptr && read_decimal(&text, &n) && *text == '\0';
}

bool dr_parse_span_ms(const char *text, uint64_t bare_ms, uint64_t *ms_out)
{
    const bool is_bare = dr_is_bare_number(text);
    uint64_t total = 0;
    uint64_t previous = UINT64_MAX;
    do {
        struct decimal n;
        uint64_t ms = 0;
        if (text == nullptr || !read_decimal(&text, &n) || (is_bare && n.scale > 1)) {
            return false;
        }
        /* Units must get smaller: "1m1d" is more likely a month and a day than a minute. */
        const uint64_t factor = is_bare ? bare_ms : read_unit(&text, span_units);
        if (factor >= previous || !multiply_exactly(n, factor, &ms) || ckd_add(&total, total, ms)) {
            return false;
        }
        previous = factor;
    } while (*text != '\0');
    *ms_out = total;
    return true;
}

bool dr_parse_span(const char *text, uint64_t unit_ms, uint64_t *units_out)
{
    uint64_t ms = 0;
    assert(unit_ms > 0);
    if (!dr_parse_span_ms(text, unit_ms, &ms) || ms % unit_ms != 0) {
        return false;
    }
    *units_out = ms / unit_ms;
    return true;
}

static bool parse_quantity(const char *text, const struct unit *table, uint64_t *out)
{
    struct decimal n;
    if (text == nullptr || !read_decimal(&text, &n)) {
        return false;
    }
    const uint64_t factor = read_unit(&text, table);
    /* A fraction needs a unit: "10.000" is ten thousand in many countries. */
    return *text == '\0' && (factor > 1 || n.scale == 1) && multiply_exactly(n, factor, out);
}

bool dr_parse_count(const char *text, uint64_t *out)
{
    return parse_quantity(text, count_units, out);
}

bool dr_parse_size(const char *text, uint64_t *bytes_out)
{
    return parse_quantity(text, size_units, bytes_out);
}

const char *dr_span_unit_name(uint64_t unit_ms)
{
    const struct unit *u = span_units;
    while (u->factor != 0 && u->factor != unit_ms) {
        u++;
    }
    assert(u->factor != 0);
    return u->spelling[0];
}
