/* SPDX-License-Identifier: Apache-2.0 */
/* Reads "older_than" and "keep_newest" from a job. Pure. */
#include <ctype.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/str.h"
#include "base/zone.h"
#include "data/age.h"

constexpr size_t PATH_BYTES = 512;
constexpr int NAME_BYTES_MAX = 120;
constexpr int VALUE_BYTES_MAX = 1000;
constexpr int YEARS_MAX = 200;
constexpr int SEPARATE_DAYS_MAX = 50 * 365;

#define AGE_FORMS "an age such as 0, 30min, 12h, 30d, 6mo or 7y"

/* ---- spans ---- */

/* Reads "7y" or "18 months", if the text begins so. */
static bool read_calendar(const char **at, const char *const *spellings, uint32_t *out)
{
    const size_t digits = strspn(*at, "0123456789");
    const char *unit = *at + digits + strspn(*at + digits, " ");
    const size_t length = strcspn(unit, " 0123456789");
    for (; digits > 0 && digits <= 4 && *spellings != nullptr; spellings++) {
        if (strlen(*spellings) == length && strncmp(*spellings, unit, length) == 0) {
            *out = (uint32_t)strtoul(*at, nullptr, 10);
            *at = unit + length + strspn(unit + length, " ");
            return true;
        }
    }
    return false;
}

static bool has_plain_m(const char *text)
{
    for (const char *at = strchr(text, 'm'); at != nullptr; at = strchr(at + 1, 'm')) {
        if (!isalpha((unsigned char)at[1])) {
            return true;
        }
    }
    return false;
}

bool dr_age_parse_span(const char *text, struct dr_age_span *out)
{
    static const char *const year[] = {"y", "Y", "yr", "yrs", "year", "years", nullptr};
    static const char *const month[] = {"mo", "mon", "mos", "month", "months", nullptr};
    uint32_t years = 0;
    text += strspn(text, " ");
    *out = (struct dr_age_span){.is_forever = strcmp(text, "forever") == 0};
    if (out->is_forever || strcmp(text, "0") == 0) {
        return true;
    }
    const bool has_years = read_calendar(&text, year, &years);
    const bool is_calendar = read_calendar(&text, month, &out->months) || has_years;
    out->months += 12 * years;
    return ((is_calendar && *text == '\0') || (!dr_is_bare_number(text) && !has_plain_m(text) &&
                                               dr_parse_span_ms(text, 1, &out->ms))) &&
           out->months <= 12 * YEARS_MAX && out->ms <= (uint64_t)YEARS_MAX * 366 * DR_DAY_MS;
}

enum dr_code dr_age_check_spelling(const char *name, const char *text, bool has_months,
                                   struct dr_err *err)
{
    if (text == nullptr || !isdigit((unsigned char)*text)) {
        return DR_OK;
    }
    char *unit = nullptr;
    const double count = strtod(text, &unit);
    if (count > 0 && dr_is_bare_number(text)) {
        return dr_fail(err, DR_INPUT, "%s %s has no unit; write %sd for days, or %ss for seconds",
                       name, text, text, text);
    }
    if (count > 0 && strcmp(unit + strspn(unit, " "), "m") == 0) {
        const bool is_calendar = has_months && count == floor(count);
        return dr_fail(err, DR_INPUT,
                       "%s %s has two meanings; write %g%s for months, or %gmin for minutes", name,
                       text, is_calendar ? count : 30 * count, is_calendar ? "mo" : "d", count);
    }
    return DR_OK;
}

static const char *span_text(const json_t *value)
{
    const bool is_zero = json_is_integer(value) && json_integer_value(value) == 0;
    return is_zero ? "0" : json_is_string(value) ? json_string_value(value) : "";
}

/* The longest first. Spans that are equally long on average must still differ. */
static int compare_spans(struct dr_age_span a, struct dr_age_span b)
{
    const uint64_t month_ms = UINT64_C(2629746000);
    const uint64_t x = a.is_forever ? UINT64_MAX : a.months * month_ms + a.ms;
    const uint64_t y = b.is_forever ? UINT64_MAX : b.months * month_ms + b.ms;
    return x != y ? (x < y) - (x > y) : (int)b.months - (int)a.months;
}

/* ---- names ---- */

static void copy_name(struct dr_jr *jr, const char *key, const json_t *value, struct dr_arena *a,
                      const char **out)
{
    const char *name = json_string_value(value);
    bool is_good = name != nullptr && name[0] != '\0' && strlen(name) <= NAME_BYTES_MAX;
    for (const char *at = name; is_good && *at != '\0'; at++) {
        is_good = !iscntrl((unsigned char)*at);
    }
    if (jr->rc != DR_OK) {
        return;
    }
    if (!is_good) {
        jr->rc = dr_fail(jr->err, DR_INPUT,
                         "%s.%s: expected the name of a column or field, of 1 to %d bytes",
                         jr->path, key, NAME_BYTES_MAX);
    } else {
        *out = dr_arena_strdup(a, name);
    }
}

static void read_name(struct dr_jr *jr, const char *key, bool is_required, struct dr_arena *a,
                      const char **out)
{
    const json_t *value = nullptr;
    if (dr_jr_any(jr, key, is_required, &value)) {
        copy_name(jr, key, value, a, out);
    }
}

/* ---- ages by tenant ---- */

struct entry {
    const char *tenant;
    struct dr_age_span span;
};

static int compare_tenants(const void *a, const void *b)
{
    return strcmp(((const struct entry *)a)->tenant, ((const struct entry *)b)->tenant);
}

static int compare_entries(const void *a, const void *b)
{
    const int order =
        compare_spans(((const struct entry *)a)->span, ((const struct entry *)b)->span);
    return order != 0 ? order : compare_tenants(a, b);
}

static enum dr_code read_entry(const char *path, const char *tenant, size_t bytes, const char *span,
                               struct dr_arena *a, struct entry *out, struct dr_err *err)
{
    if (bytes == 0 || bytes > VALUE_BYTES_MAX) {
        return dr_fail(err, DR_INPUT,
                       "%s.ages: expected TENANT=AGE, with a tenant of 1 to %d bytes", path,
                       VALUE_BYTES_MAX);
    }
    out->tenant = dr_arena_printf(a, "%.*s", (int)bytes, tenant);
    return dr_age_parse_span(span, &out->span)
               ? DR_OK
               : dr_fail(err, DR_INPUT, "%s.ages.%.60s: expected forever, or " AGE_FORMS, path,
                         out->tenant);
}

/* A map, or a list of "TENANT=AGE" as the command line gives it. */
static enum dr_code read_entries(const char *path, const json_t *ages, struct dr_arena *a,
                                 struct entry *entry, struct dr_err *err)
{
    for (size_t i = 0; i < json_array_size(ages); i++) {
        const char *text = span_text(json_array_get(ages, i));
        const char *sign = strrchr(text, '=');
        DR_TRY(read_entry(path, text, sign == nullptr ? 0 : (size_t)(sign - text),
                          sign == nullptr ? "" : sign + 1, a, entry++, err));
    }
    DR_JSON_MEMBERS (tenant, value, ages) {
        DR_TRY(read_entry(path, tenant, strlen(tenant), span_text(value), a, entry++, err));
    }
    return DR_OK;
}

static enum dr_code read_groups(const char *path, const json_t *ages, struct dr_arena *a,
                                struct dr_age *age, struct dr_err *err)
{
    const size_t count = json_object_size(ages) + json_array_size(ages);
    if ((!json_is_object(ages) && !json_is_array(ages)) || count > DR_AGE_TENANTS_MAX) {
        return dr_fail(err, DR_INPUT, "%s.ages: expected a map of at most %d tenants to their ages",
                       path, DR_AGE_TENANTS_MAX);
    }
    struct entry *entry = dr_arena_array(a, count + 1, sizeof *entry);
    const char **names = dr_arena_array(a, count + 1, sizeof *names);
    age->group = dr_arena_array(a, count + 1, sizeof *age->group);
    DR_TRY(read_entries(path, ages, a, entry, err));
    qsort(entry, count, sizeof *entry, compare_tenants);
    for (size_t i = 1; i < count; i++) {
        if (compare_tenants(&entry[i - 1], &entry[i]) == 0) {
            return dr_fail(err, DR_INPUT, "%s.ages: %.60s is given twice", path, entry[i].tenant);
        }
    }
    qsort(entry, count, sizeof *entry, compare_entries);
    for (size_t i = 0; i < count; i++) {
        if (i == 0 || compare_spans(entry[i - 1].span, entry[i].span) != 0) {
            age->group[age->group_count++] = (struct dr_age_group){entry[i].span, 0, &names[i]};
        }
        names[i] = entry[i].tenant;
        age->group[age->group_count - 1].count++;
    }
    return DR_OK;
}

static void read_tenants(struct dr_jr *jr, unsigned abilities, struct dr_arena *a,
                         struct dr_age *age)
{
    const json_t *ages = nullptr;
    const bool has_ages = dr_jr_any(jr, "ages", false, &ages);
    read_name(jr, "tenant", has_ages, a, &age->tenant);
    if (jr->rc != DR_OK || age->tenant == nullptr) {
        return;
    }
    if ((abilities & DR_AGE_BY_TENANT) == 0) {
        jr->rc = dr_fail(jr->err, DR_INPUT,
                         "%s.tenant: ages by tenant work on SQL and MongoDB; in this kind of job, "
                         "write one job for each age",
                         jr->path);
    } else if (dr_jr_any(jr, "ages", true, &ages)) {
        jr->rc = read_groups(jr->path, ages, a, age, jr->err);
    }
}

/* ---- older_than ---- */

static void read_type(struct dr_jr *jr, const char *key, struct dr_age *age)
{
    const char *name = nullptr;
    if (!dr_jr_string(jr, key, false, &name)) {
        return;
    }
    for (enum dr_time_type t = DR_TIME_DATE; t < DR_TIME_TYPES; t++) {
        age->type = strcmp(name, dr_time_type_name(t)) == 0 ? t : age->type;
    }
    if (age->type == DR_TIME_UNKNOWN) {
        jr->rc = dr_fail(jr->err, DR_INPUT,
                         "%s.%s: expected date, text, seconds, milliseconds, microseconds, "
                         "nanoseconds, julian or objectid",
                         jr->path, key);
    }
}

static void read_zone(struct dr_jr *jr, struct dr_arena *a, struct dr_age *age)
{
    const char *name = nullptr;
    struct dr_zone zone;
    if (!dr_jr_string(jr, "timezone", false, &name)) {
        return;
    }
    if (!dr_zone_load(name, &zone)) {
        jr->rc =
            dr_fail(jr->err, DR_INPUT,
                    "%s.timezone: expected a zone such as Europe/Berlin, UTC or +05:30", jr->path);
    } else {
        age->zone = dr_arena_strdup(a, name);
    }
}

static void read_span(struct dr_jr *jr, const char *key, struct dr_arena *a, struct dr_age *age)
{
    const json_t *value = nullptr;
    if (!dr_jr_any(jr, key, true, &value)) {
        return;
    }
    if (!dr_age_parse_span(span_text(value), &age->span)) {
        jr->rc = dr_fail(jr->err, DR_INPUT, "%s.%s: expected " AGE_FORMS, jr->path, key);
    } else if (age->span.is_forever && age->tenant == nullptr) {
        jr->rc = dr_fail(jr->err, DR_INPUT, "%s.%s: forever needs ages by tenant", jr->path, key);
    } else {
        age->text = dr_arena_strdup(a, span_text(value));
    }
}

static enum dr_code read_limit(const json_t *object, const char *path, unsigned abilities,
                               struct dr_arena *a, struct dr_age *age, struct dr_err *err)
{
    struct dr_jr jr;
    dr_jr_init(&jr, object, path, err);
    if ((abilities & (DR_AGE_COLUMN | DR_AGE_MAYBE_COLUMN)) != 0) {
        const bool is_field = json_object_get(object, "field") != nullptr;
        if (is_field && json_object_get(object, "column") != nullptr) {
            return dr_fail(err, DR_INPUT, "%s: \"column\" and \"field\" are the same; give one",
                           path);
        }
        read_name(&jr, "field", false, a, &age->column);
        read_name(&jr, "column", false, a, &age->column);
        read_type(&jr, "type", age);
        read_zone(&jr, a, age);
    }
    read_tenants(&jr, abilities, a, age);
    read_span(&jr, "age", a, age);
    DR_TRY(dr_jr_finish(&jr));
    if (age->column == nullptr && (abilities & DR_AGE_COLUMN) != 0) {
        return dr_fail(err, DR_INPUT, "%s.column: missing; name the column with the time", path);
    }
    if ((abilities & DR_AGE_PLAIN_TYPES) != 0 &&
        (age->type == DR_TIME_OBJECT_ID || age->type == DR_TIME_JULIAN)) {
        return dr_fail(err, DR_INPUT, "%s.type: %s does not apply to this kind of job", path,
                       dr_time_type_name(age->type));
    }
    if (age->tenant != nullptr && age->column != nullptr && strcmp(age->tenant, age->column) == 0) {
        return dr_fail(err, DR_INPUT, "%s.tenant: must differ from the column with the time", path);
    }
    return DR_OK;
}

/* "older_than": "30d" with "field" beside it. A number is seconds. In a stored job, "m" is minutes.
 */
static void read_separate(struct dr_jr *jr, struct dr_arena *a, struct dr_age *age)
{
    const json_t *value = json_object_get(jr->object, "older_than");
    const char *text = span_text(value);
    uint64_t seconds = 0;
    read_name(jr, "field", true, a, &age->column);
    read_type(jr, "field_type", age);
    if (dr_age_parse_span(text, &age->span)) {
        read_span(jr, "older_than", a, age);
    } else if (jr->rc == DR_OK && dr_is_bare_number(text)) {
        jr->rc = dr_fail(jr->err, DR_INPUT, "%s.older_than: add a unit, such as %.20sd for days",
                         jr->path, text);
    } else if (dr_jr_span(jr, "older_than", true, DR_SECOND_MS, 1,
                          (uint64_t)SEPARATE_DAYS_MAX * DR_DAY_MS / DR_SECOND_MS, &seconds)) {
        char shown[DR_AGE_TEXT_BYTES];
        age->span = (struct dr_age_span){.ms = seconds * DR_SECOND_MS};
        age->text = dr_arena_strdup(a, dr_human_ms(age->span.ms, shown, sizeof shown));
    }
}

static void read_older_than(struct dr_jr *jr, const json_t *value, unsigned abilities,
                            struct dr_arena *a, struct dr_age *age)
{
    char path[PATH_BYTES];
    const bool has_field = json_object_get(jr->object, "field") != nullptr;
    (void)snprintf(path, sizeof path, "%.460s.older_than", jr->path);
    if (json_is_object(value)) {
        jr->rc = read_limit(value, path, abilities, a, age, jr->err);
    } else if ((abilities & DR_AGE_SEPARATE_KEYS) != 0 &&
               (has_field || (abilities & DR_AGE_COLUMN) != 0)) {
        read_separate(jr, a, age);
    } else if ((abilities & DR_AGE_COLUMN) == 0) {
        read_span(jr, "older_than", a, age);
    } else {
        jr->rc = dr_fail(jr->err, DR_INPUT,
                         "%s: expected a column and an age, such as {\"column\": \"created\", "
                         "\"age\": \"30d\"}",
                         path);
    }
}

/* ---- keep_newest ---- */

static enum dr_code read_newest(const json_t *object, const char *path, struct dr_arena *a,
                                struct dr_age *age, struct dr_err *err)
{
    struct dr_newest *n = &age->newest;
    struct dr_jr jr;
    const json_t *per = nullptr;
    dr_jr_init(&jr, object, path, err);
    (void)dr_jr_count(&jr, "count", true, 1, DR_AGE_NEWEST_MAX, &n->count);
    n->by = age->column;
    read_name(&jr, "by", n->by == nullptr, a, &n->by);
    if (dr_jr_any(&jr, "per", false, &per)) {
        const size_t count = json_is_array(per) ? json_array_size(per) : 1;
        if (count == 0 || count > DR_AGE_PARENT_PARTS_MAX) {
            return dr_fail(err, DR_INPUT, "%s.per: expected 1 to %d columns", path,
                           DR_AGE_PARENT_PARTS_MAX);
        }
        for (size_t i = 0; i < count; i++) {
            copy_name(&jr, "per", json_is_array(per) ? json_array_get(per, i) : per, a,
                      &n->per[n->per_count++]);
        }
    }
    return dr_jr_finish(&jr);
}

static void refuse_separate(struct dr_jr *jr)
{
    const json_t *value = nullptr;
    if (dr_jr_any(jr, "field", false, &value) || dr_jr_any(jr, "field_type", false, &value)) {
        jr->rc = dr_fail(jr->err, DR_INPUT,
                         "%s: ‹field› and ‹field_type› go with an ‹older_than› that is only "
                         "an age, such as \"30d\"",
                         jr->path);
    }
}

enum dr_code dr_age_parse(struct dr_jr *jr, unsigned abilities, struct dr_arena *a,
                          struct dr_age **out, struct dr_err *err)
{
    char path[PATH_BYTES];
    const json_t *limit = nullptr;
    const json_t *newest = nullptr;
    struct dr_age age = {.cutoff = -1};
    *out = nullptr;
    age.has_limit = dr_jr_any(jr, "older_than", false, &limit);
    if (age.has_limit) {
        read_older_than(jr, limit, abilities, a, &age);
    }
    if ((abilities & DR_AGE_SEPARATE_KEYS) != 0 && (limit == nullptr || json_is_object(limit))) {
        refuse_separate(jr);
    }
    (void)snprintf(path, sizeof path, "%.460s.keep_newest", jr->path);
    if ((abilities & DR_AGE_NEWEST) != 0 && dr_jr_any(jr, "keep_newest", false, &newest)) {
        jr->rc = read_newest(newest, path, a, &age, err);
    } else if (jr->rc == DR_OK && json_object_get(jr->object, "keep_newest") != nullptr) {
        jr->rc = dr_fail(err, DR_INPUT, "%s: works on SQL and MongoDB, and not in this kind of job",
                         path);
    }
    if (jr->rc != DR_OK || (limit == nullptr && newest == nullptr)) {
        return jr->rc;
    }
    *out = dr_arena_memdup(a, &age, sizeof age);
    return DR_OK;
}

enum dr_code dr_age_of_job(const json_t *job, struct dr_arena *a, struct dr_age **out,
                           struct dr_err *err)
{
    struct dr_jr jr;
    dr_jr_init(&jr, job, "job", err);
    return dr_age_parse(&jr, DR_AGE_ANY, a, out, err);
}
