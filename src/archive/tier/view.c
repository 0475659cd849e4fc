/* SPDX-License-Identifier: Apache-2.0 */
/* Joins the versions of a column into one column of a view. Pure.
 *
 * The view's column is of the same family as the table's column is today: a number, a time, or
 * text. Within the family it gets a type that holds all versions, so a migration that narrows a
 * column rounds no old value. Where a conversion may lose something, as that of text to a number
 * does, the view also shows that version as it is stored. */
#include <stdio.h>
#include <string.h>
#include <strings.h>
#include <sys/param.h>

#include "archive/tier/view_private.h"
#include "base/words.h"

/* Assumed of values that 0.6.0 wrote. A number that is too large makes its query fail. */
constexpr int UNMEASURED_WHOLE_MAX = 20;
constexpr int UNMEASURED_SCALE = 20; /* that of most quotients in PostgreSQL */
constexpr int BIGINT_DIGITS = 19;

/* ---- dialects ---- */

/* In each expression, # stands for the operand. Times without a zone count as UTC. */
struct dialect {
    bool is_duckdb;
    const char *bit_text_to_number, *bit_bytes_to_number;
    const char *switch_zone; /* between an instant and its timestamp */
    const char *text_to_timestamp, *text_to_uuid;
    const char *instant_to_text, *uuid_to_text, *bytes_to_text;
};

static const struct dialect duckdb = {
    .is_duckdb = true,
    .bit_text_to_number = "CAST('0b' || # AS UBIGINT)",
    .bit_bytes_to_number = "CAST('0x' || hex(#) AS UBIGINT)",
    .switch_zone = "timezone('UTC', #)",
    /* A cast to TIMESTAMP ignores an offset, and the other needs seconds. */
    .text_to_timestamp = "CASE WHEN regexp_matches(#, ':.*[Z+-]') THEN timezone('UTC', TRY_CAST("
                         "regexp_replace(#, '([ T]..:..) ?([Z+-])', '\\1:00\\2') AS TIMESTAMPTZ)) "
                         "ELSE TRY_CAST(# AS TIMESTAMP) END",
    .text_to_uuid = "TRY_CAST(# AS UUID)",
    .instant_to_text = "CAST(timezone('UTC', #) AS varchar) || '+00'",
    .uuid_to_text = "CAST(# AS varchar)",
    .bytes_to_text = "CAST(# AS varchar)",
};

static const struct dialect trino = {
    .bit_text_to_number = "from_base(#, 2)",
    .bit_bytes_to_number = "from_base(to_hex(#), 16)",
    .switch_zone = "#",
    .text_to_timestamp =
        "CASE WHEN regexp_like(#, ':.*[Z+-]') THEN CAST(TRY(from_iso8601_timestamp("
        "replace(#, ' ', 'T'))) AT TIME ZONE 'UTC' AS timestamp) "
        "ELSE TRY_CAST(replace(#, 'T', ' ') AS timestamp) END",
    .text_to_uuid = "TRY(from_hex(replace(#, '-', '')))",
    .instant_to_text = "CAST(# AS varchar) || '+00'",
    .uuid_to_text = "CAST(CAST(# AS uuid) AS varchar)",
    .bytes_to_text = "from_utf8(#)",
};

const char *tier_sql_type(const char *type, bool is_duckdb)
{
    static const struct {
        const char *own, *duckdb, *trino;
    } names[] = {
        {"float", "float", "real"},       {"timestamptz", "timestamptz", "timestamp"},
        {"uuid", "uuid", "varbinary"},    {"binary", "blob", "varbinary"},
        {"string", "varchar", "varchar"},
    };
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        if (strcmp(type, names[i].own) == 0) {
            return is_duckdb ? names[i].duckdb : names[i].trino;
        }
    }
    return type;
}

void tier_add_quoted(const char *text, char quote, struct dr_str *out)
{
    dr_str_addc(out, quote);
    for (; *text != '\0'; text++) {
        dr_str_addc(out, *text);
        if (*text == quote) {
            dr_str_addc(out, quote);
        }
    }
    dr_str_addc(out, quote);
}

/* ---- the joined type ---- */

static bool is(const char *type, const char *other)
{
    return strcmp(type, other) == 0;
}

static bool is_number(const char *type)
{
    return dr_is_listed(type, "bigint float double") || dr_starts_with(type, "decimal");
}

static bool is_time(const char *type)
{
    return dr_is_listed(type, "date timestamp timestamptz");
}

static bool converts_to(const struct tier_version *v, const char *type)
{
    if (is(v->type, type) || (is(v->type, "string") && !is(type, "binary"))) {
        return true;
    }
    if (is_number(type) || is(type, "boolean")) {
        return is_number(v->meant) || is(v->type, "boolean");
    }
    return is_time(type) && is_time(v->type);
}

/* What the numbers in the files need. */
static struct parquet_extent extent_of(const struct tier_version *v)
{
    const struct parquet_type stored = dr_tier_parse_type(v->type);
    struct parquet_extent e = v->extent;
    if (stored.kind == PARQUET_DECIMAL) {
        e.fraction = v->is_unmeasured ? stored.scale : MIN(e.fraction, stored.scale);
    }
    if (v->is_unmeasured && stored.kind == PARQUET_DECIMAL) {
        e.whole = MAX(e.whole, MIN(stored.precision - stored.scale, UNMEASURED_WHOLE_MAX));
    }
    if (v->is_unmeasured && stored.kind == PARQUET_INT64) {
        e.whole = BIGINT_DIGITS;
    }
    if (dr_is_listed(v->type, "float double")) {
        e.has_floats = true;
        e.has_inexact |= v->is_unmeasured || v->notation == PARQUET_AS_DECIMAL;
    }
    return e;
}

static int scale_of(const struct tier_version *v)
{
    const int scale = dr_tier_parse_type(v->meant).scale;
    const bool is_unknown_text = v->is_unmeasured && is(v->type, "string");
    return is_unknown_text && scale == PARQUET_WIDE_SCALE ? UNMEASURED_SCALE : scale;
}

static const char *join_numbers(const struct tier_versions *all, char buf[TIER_TYPE_BYTES])
{
    struct parquet_extent extent = {};
    int scale = 0;
    bool fits_bigint = true;
    for (const struct tier_version *v = all->at; v < all->at + all->count; v++) {
        const struct parquet_extent e = extent_of(v);
        const bool is_whole_text =
            is(v->meant, "string") && e.fraction == 0 && e.whole < BIGINT_DIGITS;
        parquet_join_extent(&extent, &e);
        scale = MAX(scale, scale_of(v));
        fits_bigint &= dr_is_listed(v->meant, "bigint boolean") || is_whole_text;
    }
    if (fits_bigint) {
        return "bigint";
    }
    if (extent.has_floats && extent.whole <= PARQUET_DOUBLE_DIGITS) {
        return "double";
    }
    const bool has_room = extent.whole + scale <= PARQUET_DECIMAL_DIGITS;
    scale = parquet_choose_scale(&extent, has_room ? scale : scale_of(all->current));
    (void)snprintf(buf, TIER_TYPE_BYTES, "decimal(%d,%d)", PARQUET_DECIMAL_DIGITS, scale);
    return scale < 0 ? "double" : buf;
}

static const char *join_types(const struct tier_versions *all, bool was_hidden,
                              char buf[TIER_TYPE_BYTES])
{
    const char *today = all->current->meant;
    bool are_alike = true;
    bool have_clocks = false;
    for (const struct tier_version *v = all->at; v < all->at + all->count; v++) {
        if (!converts_to(v, today) || (was_hidden && is(v->type, "string"))) {
            return "string";
        }
        are_alike &= is(v->type, today);
        have_clocks |= dr_starts_with(v->meant, "timestamp");
    }
    if (!are_alike && is_number(today)) {
        return join_numbers(all, buf);
    }
    return is(today, "date") && have_clocks ? "timestamp" : today;
}

/* ---- conversions ---- */

/* Puts the expression into `pattern`. */
static void wrap(struct dr_str *expression, const char *pattern)
{
    DR_AUTO(free) char *operand = dr_str_take(expression);
    for (; *pattern != '\0'; pattern++) {
        if (*pattern == '#') {
            dr_str_add(expression, operand);
        } else {
            dr_str_addc(expression, *pattern);
        }
    }
}

static void cast(const struct dialect *d, struct dr_str *expression, const char *verb,
                 const char *type)
{
    DR_AUTO(free)
    char *pattern = dr_asprintf("%s(# AS %s)", verb, tier_sql_type(type, d->is_duckdb));
    wrap(expression, pattern);
}

static void convert_to_text(const struct dialect *d, const struct tier_version *v, struct dr_str *x)
{
    if (is(v->type, "timestamptz")) {
        wrap(x, d->instant_to_text);
    } else if (is(v->type, "uuid")) {
        wrap(x, d->uuid_to_text);
    } else if (is(v->type, "binary")) {
        wrap(x, d->bytes_to_text);
    } else {
        cast(d, x, "CAST", "string");
    }
    if (dr_tier_parse_type(v->type).scale >= PARQUET_WIDE_SCALE) { /* the table had no such zeros */
        wrap(x, "regexp_replace(#, '[.]?0+$', '')");
    }
}

static void convert_to_time(const struct dialect *d, const struct tier_version *v, const char *type,
                            struct dr_str *x)
{
    if (is(v->type, "string")) {
        wrap(x, d->text_to_timestamp);
    } else if (is(v->type, "timestamptz")) {
        wrap(x, d->switch_zone);
    } else if (is(v->type, "date")) {
        cast(d, x, "CAST", "timestamp");
    }
    if (is(type, "timestamptz")) {
        wrap(x, d->switch_zone);
    } else if (is(type, "date")) {
        cast(d, x, "CAST", type);
    }
}

static void convert_to_number(const struct dialect *d, const struct tier_version *v,
                              const char *type, struct dr_str *x)
{
    const bool is_text = is(v->type, "string");
    if (is(v->type, "binary")) {
        wrap(x, d->bit_bytes_to_number);
    } else if (is_text && v->notation == PARQUET_AS_BIT_TEXT) {
        wrap(x, d->bit_text_to_number);
    } else if (is_text && v->notation == PARQUET_AS_MONEY) {
        wrap(x, "replace(replace(#, '$', ''), ',', '')");
    } else if (is_text) { /* a word is NULL, but a number that does not fit is an error */
        wrap(x, "CASE WHEN TRY_CAST(# AS double) IS NOT NULL THEN # END");
    } else if (is(v->type, "double") && d->is_duckdb) { /* by its shortest digits */
        cast(d, x, "CAST", "string");
    }
    cast(d, x, "CAST", type);
}

static void add_converted(const struct dialect *d, const struct tier_version *v, const char *type,
                          struct dr_str *out)
{
    DR_AUTO(str) struct dr_str x = {};
    if (is(v->type, type)) {
        tier_add_quoted(v->name, '"', out);
        return;
    }
    tier_add_quoted(v->name, '"', &x);
    if (is(type, "string")) {
        convert_to_text(d, v, &x);
    } else if (is_time(type)) {
        convert_to_time(d, v, type, &x);
    } else if (is_number(type)) {
        convert_to_number(d, v, type, &x);
    } else if (is(type, "uuid")) {
        wrap(&x, d->text_to_uuid);
    } else {
        cast(d, &x, "TRY_CAST", type);
    }
    dr_str_add(out, dr_str_text(&x));
}

static bool may_lose(const struct tier_version *v, const char *type)
{
    const struct parquet_extent e = extent_of(v);
    const bool is_text = is(v->type, "string");
    if (is(v->type, type) || is(type, "string") || is(v->type, "float")) {
        return false;
    }
    if (!is_number(type)) {
        return is_text || is(type, "boolean");
    }
    if (is_text && (v->is_unmeasured || e.has_others)) {
        return true;
    }
    if (is(type, "double")) {
        return e.whole + e.fraction > PARQUET_DOUBLE_DIGITS;
    }
    return e.fraction > dr_tier_parse_type(type).scale;
}

/* ---- the select list ---- */

static bool is_first_version(const struct tier_versions *all, const struct tier_version *v)
{
    const struct tier_version *first = all->at;
    while (!is(first->source, v->source)) {
        first++;
    }
    return first == v;
}

/* The column's name in the table, unless readers would take that for another column. */
static const char *name_in_view(const json_t *layout, const struct tier_versions *all,
                                const struct tier_version *v)
{
    bool is_taken = strcasecmp(v->source, DR_TIER_RAW_COLUMN) == 0 ||
                    strcasecmp(v->source, dr_json_get_string(layout, "key")) == 0;
    for (const struct tier_version *earlier = all->at; earlier < v; earlier++) {
        is_taken |= strcasecmp(earlier->source, v->source) == 0;
    }
    return is_taken ? v->name : v->source;
}

/* Returns whether it is more than the column of the files. */
static bool add_column(const struct dialect *d, const json_t *layout, const char *source,
                       const char *name, struct dr_str *out, struct dr_str *stored_out)
{
    DR_AUTO(versions) struct tier_versions all = {};
    char buf[TIER_TYPE_BYTES];
    tier_versions_init(&all, layout, source);
    const bool was_hidden = json_object_get(json_object_get(layout, "hidden"), source) != nullptr;
    const char *type = join_types(&all, was_hidden, buf);
    dr_str_add(out, all.count > 1 ? "coalesce(" : "");
    for (const struct tier_version *v = all.at; v < all.at + all.count; v++) {
        dr_str_add(out, v > all.at ? ", " : "");
        add_converted(d, v, type, out);
        if (may_lose(v, type)) {
            DR_AUTO(free) char *alias = dr_asprintf("%s%s", TIER_STORED_PREFIX, v->name);
            tier_add_quoted(v->name, '"', stored_out);
            dr_str_add(stored_out, " AS ");
            tier_add_quoted(alias, '"', stored_out);
            dr_str_add(stored_out, ",\n  ");
        }
    }
    dr_str_add(out, all.count > 1 ? ")" : "");
    const bool is_plain = all.count == 1 && is(all.at->type, type) && is(all.at->name, name);
    if (!is_plain) {
        dr_str_add(out, " AS ");
        tier_add_quoted(name, '"', out);
    }
    dr_str_add(out, ",\n  ");
    return !is_plain;
}

bool tier_add_view_columns(const json_t *layout, bool is_duckdb, struct dr_str *out)
{
    DR_AUTO(versions) struct tier_versions all = {};
    DR_AUTO(str) struct dr_str stored = {};
    bool differs = false;
    tier_versions_init(&all, layout, nullptr);
    for (const struct tier_version *v = all.at; v < all.at + all.count; v++) {
        if (is_first_version(&all, v)) {
            differs |= add_column(is_duckdb ? &duckdb : &trino, layout, v->source,
                                  name_in_view(layout, &all, v), out, &stored);
        }
    }
    dr_str_add(out, dr_str_text(&stored));
    return differs;
}
