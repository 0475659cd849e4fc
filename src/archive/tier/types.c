/* SPDX-License-Identifier: Apache-2.0 */
/* Gives a column its type in a tier. Pure.
 *
 * A type follows from the declaration, and is as wide as its family allows. So most migrations that
 * widen a column change nothing here. Some declarations leave the type open: decimals without a
 * usable precision, and most columns of SQLite. Those keep a type that they have had while it holds
 * their values, and otherwise get a wider one. That costs one more reading of the archive.
 *
 * A column that 0.6.0 wrote as text or bytes continues so, because the views that it printed know
 * only that column. Today's views convert it. */
#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "archive/tier/types_private.h"
#include "base/words.h"

struct parquet_type dr_tier_parse_type(const char *name)
{
    static const struct {
        const char *name;
        enum parquet_kind kind;
    } kinds[] = {
        {"boolean", PARQUET_BOOLEAN},     {"bigint", PARQUET_INT64},
        {"float", PARQUET_FLOAT},         {"double", PARQUET_DOUBLE},
        {"date", PARQUET_DATE},           {"timestamp", PARQUET_TIMESTAMP},
        {"timestamptz", PARQUET_INSTANT}, {"uuid", PARQUET_UUID},
        {"binary", PARQUET_BINARY},
    };
    long precision = 0;
    long scale = 0;
    if (parquet_parse_digits(name, &precision, &scale)) {
        return (struct parquet_type){PARQUET_DECIMAL, (int)precision, .scale = (int)scale};
    }
    for (size_t i = 0; i < sizeof kinds / sizeof kinds[0]; i++) {
        if (strcmp(name, kinds[i].name) == 0) {
            return (struct parquet_type){.kind = kinds[i].kind, .has_infinity = true};
        }
    }
    return (struct parquet_type){.kind = PARQUET_STRING};
}

/* ---- numbers ---- */

static const char *name_decimal(int precision, int scale, char buf[TIER_TYPE_BYTES])
{
    (void)snprintf(buf, TIER_TYPE_BYTES, "decimal(%d,%d)", precision, scale);
    return buf;
}

static bool is_wide_enough(const char *type, const struct parquet_extent *e)
{
    const struct parquet_type t = dr_tier_parse_type(type);
    return t.precision == PARQUET_DECIMAL_DIGITS && parquet_scale_holds(t.scale, e);
}

/* Large numbers get no needless decimals, which leaves room for their sums. */
static const char *wide_decimal(const struct parquet_extent *e, int preferred,
                                char buf[TIER_TYPE_BYTES])
{
    const int scale = parquet_choose_scale(e, e->whole > PARQUET_DOUBLE_DIGITS ? 0 : preferred);
    return scale < 0 ? "double" : name_decimal(PARQUET_DECIMAL_DIGITS, scale, buf);
}

static bool has_open_scale(const struct tier_input *in)
{
    long precision = 0;
    long scale = 0;
    return in->column->logical == DR_LOGICAL_DECIMAL &&
           (!parquet_parse_digits(parquet_declared_type(in->column), &precision, &scale) ||
            precision > PARQUET_DECIMAL_DIGITS);
}

static const char *decimal_type(const struct tier_input *in, char buf[TIER_TYPE_BYTES])
{
    long precision = 0;
    long scale = PARQUET_WIDE_SCALE;
    (void)parquet_parse_digits(parquet_declared_type(in->column), &precision, &scale);
    if (has_open_scale(in)) {
        return wide_decimal(&in->extent,
                            scale < PARQUET_WIDE_SCALE ? (int)scale : PARQUET_WIDE_SCALE, buf);
    }
    if (in->extent.has_inexact) { /* NaN makes a sum NaN, which NULL would not */
        return "double";
    }
    const bool is_narrow = precision <= PARQUET_INT64_DIGITS;
    return name_decimal(is_narrow ? PARQUET_INT64_DIGITS : PARQUET_DECIMAL_DIGITS, (int)scale, buf);
}

/* ---- SQLite, which keeps any number with a fraction as a double, and dates as text or numbers
 * ---- */

static bool is_sqlite(const struct tier_input *in)
{
    return strcmp(in->engine, "sqlite") == 0;
}

static bool is_sqlite_number(const struct dr_sql_column *c)
{
    return c->logical == DR_LOGICAL_INTEGER || c->logical == DR_LOGICAL_DECIMAL ||
           (c->logical == DR_LOGICAL_OTHER &&
            strcasestr(parquet_declared_type(c), "bool") != nullptr);
}

static const char *sqlite_number(const struct tier_input *in, char buf[TIER_TYPE_BYTES])
{
    const struct parquet_extent *e = &in->extent;
    const bool fits_double = e->whole <= PARQUET_DOUBLE_DIGITS;
    if (!e->has_floats && (in->column->logical != DR_LOGICAL_DECIMAL || !fits_double)) {
        return "bigint";
    }
    return fits_double ? "double" : wide_decimal(e, 0, buf);
}

static const char *sqlite_type(const struct tier_input *in, char buf[TIER_TYPE_BYTES])
{
    const struct dr_sql_column *c = in->column;
    const struct parquet_extent *e = &in->extent;
    if (is_sqlite_number(c)) {
        return sqlite_number(in, buf);
    }
    if (c->logical == DR_LOGICAL_FLOAT) {
        return "double";
    }
    if (c->logical != DR_LOGICAL_OTHER) {
        return c->logical == DR_LOGICAL_BINARY ? "binary" : "string";
    }
    if (parquet_notation_of(in->engine, c) == PARQUET_AS_SQLITE_TIME &&
        (e->has_times || (!e->has_numbers && !e->has_others))) {
        const bool is_date = strcasecmp(c->type, "date") == 0 && !e->has_clocks && !e->has_numbers;
        return is_date ? "date" : "timestamp";
    }
    return e->has_numbers && !e->has_others ? sqlite_number(in, buf) : "string";
}

/* Whether the values may go on into this version. */
static bool sqlite_may_keep(const struct tier_input *in, const struct tier_version *v)
{
    const struct parquet_extent *e = &in->extent;
    const bool is_time = parquet_notation_of(in->engine, in->column) == PARQUET_AS_SQLITE_TIME;
    if (!is_sqlite_number(in->column) && in->column->logical != DR_LOGICAL_OTHER) {
        return false;
    }
    if (strcmp(v->type, "string") == 0) {
        return !is_sqlite_number(in->column) && !is_time &&
               (v->extent.has_others || !e->has_numbers);
    }
    if (dr_is_listed(v->type, "date timestamp")) {
        return is_time &&
               (strcmp(v->type, "timestamp") == 0 || (!e->has_clocks && !e->has_numbers));
    }
    if (!is_sqlite_number(in->column) && (e->has_times || (e->has_others && !is_time))) {
        return false;
    }
    if (strcmp(v->type, "bigint") == 0) {
        return !e->has_floats;
    }
    return strcmp(v->type, "double") == 0 ? e->whole <= PARQUET_DOUBLE_DIGITS
                                          : is_wide_enough(v->type, e);
}

/* ---- the choice ---- */

static const char *server_type(const struct tier_input *in, char buf[TIER_TYPE_BYTES])
{
    const char *declared = parquet_declared_type(in->column);
    const enum parquet_notation notation = parquet_notation_of(in->engine, in->column);
    const bool is_postgres = strcmp(in->engine, "postgresql") == 0;
    if (notation == PARQUET_AS_MONEY) {
        return "decimal(38,2)";
    }
    if (notation == PARQUET_AS_BIT_TEXT || notation == PARQUET_AS_BIT_BYTES) {
        return parquet_has_64_bits(declared) ? "decimal(38,0)" : "bigint";
    }
    switch (in->column->logical) {
    case DR_LOGICAL_INTEGER:
        return dr_starts_with(declared, "bigint") && strstr(declared, " unsigned") != nullptr
                   ? "decimal(38,0)"
                   : "bigint";
    case DR_LOGICAL_DECIMAL:
        return decimal_type(in, buf);
    case DR_LOGICAL_FLOAT:
        return parquet_is_narrow_float(in->engine, declared) ? "float" : "double";
    case DR_LOGICAL_BOOLEAN:
        return "boolean";
    case DR_LOGICAL_DATE:
        return "date";
    case DR_LOGICAL_TIMESTAMP:
        return "timestamp";
    case DR_LOGICAL_TIMESTAMPTZ:
        return "timestamptz";
    case DR_LOGICAL_UUID:
        return "uuid";
    case DR_LOGICAL_BINARY:
        return "binary";
    case DR_LOGICAL_OTHER:
        return !is_postgres && parquet_is_spatial(declared) ? "binary" : "string";
    case DR_LOGICAL_TEXT:
    case DR_LOGICAL_TIME:
    case DR_LOGICAL_JSON:
        break;
    }
    return "string";
}

bool dr_tier_types_need_values(const struct dr_archived_table *table)
{
    for (uint32_t i = 0; i < table->shape.column_count; i++) {
        const struct tier_input in = {.engine = table->engine, .column = &table->shape.column[i]};
        const bool may_be_nan =
            in.column->logical == DR_LOGICAL_DECIMAL && strcmp(in.engine, "postgresql") == 0;
        if (is_sqlite(&in) || has_open_scale(&in) || may_be_nan) {
            return true;
        }
    }
    return false;
}

/* The type that a table without files would get. */
static const char *fresh_type(const struct tier_input *in, char buf[TIER_TYPE_BYTES])
{
    if (in->is_masked) {
        return "string";
    }
    return is_sqlite(in) ? sqlite_type(in, buf) : server_type(in, buf);
}

/* The type that 0.6.0 gave the column, if that differs from today's and loses nothing; or NULL. */
static const char *former_type(const struct tier_input *in)
{
    const struct dr_sql_column *c = in->column;
    const enum parquet_notation notation = parquet_notation_of(in->engine, c);
    if (is_sqlite(in)) {
        return c->logical == DR_LOGICAL_OTHER && !is_sqlite_number(c) ? "string" : nullptr;
    }
    if (notation == PARQUET_AS_BIT_BYTES) {
        return "binary";
    }
    if (notation == PARQUET_AS_FLOAT && c->domain_base != nullptr) {
        return "double";
    }
    const bool was_text = notation == PARQUET_AS_MONEY || notation == PARQUET_AS_BIT_TEXT ||
                          has_open_scale(in) ||
                          (notation == PARQUET_AS_DECIMAL && c->domain_base != nullptr);
    return was_text ? "string" : nullptr;
}

static bool continues_former(const struct tier_input *in, const struct tier_version *v)
{
    return v->is_unmeasured && dr_is_same_text(v->type, former_type(in)) &&
           (!v->has_record || v->notation == parquet_notation_of(in->engine, in->column));
}

static bool may_keep(const struct tier_input *in, const struct tier_version *v)
{
    if (continues_former(in, v)) {
        return true;
    }
    return is_sqlite(in) ? sqlite_may_keep(in, v)
                         : has_open_scale(in) && is_wide_enough(v->type, &in->extent);
}

const char *tier_choose_type(const json_t *layout, const struct tier_input *in,
                             char buf[TIER_TYPE_BYTES])
{
    DR_AUTO(versions) struct tier_versions all = {};
    if (in->is_masked) {
        return "string";
    }
    tier_versions_init(&all, layout, in->column->name);
    if (all.current != nullptr && may_keep(in, all.current)) {
        return all.current->type;
    }
    for (size_t i = all.count; i-- > 0;) {
        if (may_keep(in, &all.at[i])) {
            return all.at[i].type;
        }
    }
    return fresh_type(in, buf);
}

void tier_note_use(json_t *layout, const struct tier_input *in, const char *type, bool is_new)
{
    DR_AUTO(versions) struct tier_versions all = {};
    char buf[TIER_TYPE_BYTES];
    tier_versions_init(&all, layout, in->column->name);
    for (struct tier_version *v = all.at; v < all.at + all.count; v++) {
        if (strcmp(v->type, type) != 0) {
            continue;
        }
        struct tier_input so_far = *in;
        v->is_unmeasured &= !is_new;
        v->extent.has_others |= in->is_masked;
        parquet_join_extent(&v->extent, &in->extent);
        so_far.extent = v->extent;
        if (in->taken_at >= v->used_at) { /* an erasure writes the files of old operations again */
            v->meant = continues_former(in, v) ? fresh_type(&so_far, buf) : v->type;
            v->notation = parquet_notation_of(in->engine, in->column);
            v->used_at = in->taken_at;
        }
        tier_save_version(layout, v);
    }
}

void dr_tier_layout_learn(json_t *layout, const struct dr_archived_table *table,
                          const struct dr_tier_values *values)
{
    for (uint32_t i = 0; i < table->shape.column_count; i++) {
        char buf[TIER_TYPE_BYTES];
        const struct dr_sql_column *c = &table->shape.column[i];
        const struct tier_input in = {table->engine, c, values->extent[i], values->taken_at, false};
        if (json_object_get(json_object_get(layout, "hidden"), c->name) == nullptr) {
            tier_note_use(layout, &in, tier_choose_type(layout, &in, buf), false);
        }
    }
}
