/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the declarations of SQL types. Pure.
 *
 * The name of a domain says nothing, and may begin like that of a built-in type. */
#include <stdlib.h>
#include <string.h>

#include "archive/parquet/parquet.h"
#include "base/words.h"

constexpr int DECLARED_DIGITS_MAX = 1000;
constexpr long NUMBER_BITS_MAX = 64;

const char *parquet_declared_type(const struct dr_sql_column *c)
{
    return c->domain_base != nullptr ? c->domain_base : dr_or_empty(c->type);
}

/* 0 unless the type is a bit string of fixed length. */
static long count_bits(const char *type)
{
    char *end = nullptr;
    const long bits = dr_starts_with(type, "bit(") ? strtol(type + strlen("bit("), &end, 10) : 0;
    return bits > 0 && strcmp(end, ")") == 0 ? bits : 0;
}

bool parquet_has_64_bits(const char *type)
{
    return count_bits(type) == NUMBER_BITS_MAX;
}

enum parquet_notation parquet_notation_of(const char *engine, const struct dr_sql_column *c)
{
    const char *type = parquet_declared_type(c);
    if (strcmp(engine, "sqlite") == 0) {
        const bool is_time = strcasestr(type, "date") == type ||
                             strcasestr(type, "datetime") != nullptr ||
                             strcasestr(type, "timestamp") != nullptr;
        if (c->logical == DR_LOGICAL_OTHER && is_time) {
            return PARQUET_AS_SQLITE_TIME;
        }
        return c->logical == DR_LOGICAL_TEXT ? PARQUET_AS_PLAIN : PARQUET_AS_SQLITE;
    }
    const long bits = count_bits(type);
    if (bits > 0 && bits <= NUMBER_BITS_MAX) {
        return c->logical == DR_LOGICAL_BINARY ? PARQUET_AS_BIT_BYTES : PARQUET_AS_BIT_TEXT;
    }
    if (strcmp(type, "money") == 0) {
        return PARQUET_AS_MONEY;
    }
    if (c->logical == DR_LOGICAL_FLOAT) {
        return PARQUET_AS_FLOAT;
    }
    return c->logical == DR_LOGICAL_DECIMAL ? PARQUET_AS_DECIMAL : PARQUET_AS_PLAIN;
}

bool parquet_parse_digits(const char *type, long *precision_out, long *scale_out)
{
    const char *open = strchr(type, '(');
    if (open == nullptr || strchr(type, '"') != nullptr) { /* a domain's name may have brackets */
        return false;
    }
    char *end = nullptr;
    long precision = strtol(open + 1, &end, 10);
    long scale = *end == ',' ? strtol(end + 1, &end, 10) : 0;
    if (*end != ')' || precision < 1 || precision > DECLARED_DIGITS_MAX ||
        scale < -DECLARED_DIGITS_MAX || scale > DECLARED_DIGITS_MAX) {
        return false;
    }
    *scale_out = scale < 0 ? 0 : scale;
    *precision_out = scale < 0 ? precision - scale : (scale > precision ? scale : precision);
    return true;
}

bool parquet_is_narrow_float(const char *engine, const char *type)
{
    return strcmp(engine, "postgresql") == 0 ? strcmp(type, "real") == 0
                                             : dr_starts_with(type, "float");
}

bool parquet_is_spatial(const char *type)
{
    static const char *const starts[] = {"geom", "point", "linestring", "polygon", "multi"};
    for (size_t i = 0; i < sizeof starts / sizeof starts[0]; i++) {
        if (dr_starts_with(type, starts[i])) {
            return true;
        }
    }
    return false;
}
