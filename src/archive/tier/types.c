/* SPDX-License-Identifier: Apache-2.0 */
/* Gives a column its type in a tier. Pure.
 *
 * A type follows from the declaration alone, never from values, and is as wide as its family
 * allows. So most migrations that widen a column change nothing here. */
#include <stdio.h>
#include <string.h>

#include "archive/tier/types_private.h"
#include "base/words.h"
#include "sql/text/dialect.h"

static const char *decimal_type(const char *declared, char buf[TIER_TYPE_BYTES])
{
    long precision = 0;
    long scale = 0;
    if (!parquet_parse_digits(declared, &precision, &scale) || precision > PARQUET_DECIMAL_DIGITS) {
        return "string";
    }
    const bool is_narrow = precision <= PARQUET_INT64_DIGITS;
    (void)snprintf(buf, TIER_TYPE_BYTES, "decimal(%d,%d)",
                   is_narrow ? PARQUET_INT64_DIGITS : PARQUET_DECIMAL_DIGITS, (int)scale);
    return buf;
}

/* SQLite keeps any number with a fraction as a double, and dates as text or as numbers. */
static const char *sqlite_type(const struct dr_sql_column *c, const char *declared)
{
    if (c->logical == DR_LOGICAL_INTEGER || strcasestr(declared, "bool") != nullptr) {
        return "bigint";
    }
    if (c->logical == DR_LOGICAL_FLOAT || c->logical == DR_LOGICAL_DECIMAL) {
        return "double";
    }
    return c->logical == DR_LOGICAL_BINARY ? "binary" : "string";
}

const char *tier_type_of(const char *engine, const struct dr_sql_column *c,
                         char buf[TIER_TYPE_BYTES])
{
    const char *declared = dr_or_empty(c->type);
    enum dr_dialect dialect = DR_SQL_MARIADB;
    (void)dr_sql_find_dialect(engine, &dialect);
    if (dialect == DR_SQL_SQLITE) {
        return sqlite_type(c, declared);
    }
    switch (c->logical) {
    case DR_LOGICAL_INTEGER:
        return dr_starts_with(declared, "bigint") && strstr(declared, " unsigned") != nullptr
                   ? "decimal(38,0)"
                   : "bigint";
    case DR_LOGICAL_DECIMAL:
        return decimal_type(declared, buf);
    case DR_LOGICAL_FLOAT:
        return parquet_is_narrow_float(declared) ? "float" : "double";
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
        return dialect == DR_SQL_MARIADB && parquet_is_spatial(declared) ? "binary" : "string";
    case DR_LOGICAL_TEXT:
    case DR_LOGICAL_TIME:
    case DR_LOGICAL_JSON:
        break;
    }
    return "string";
}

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
