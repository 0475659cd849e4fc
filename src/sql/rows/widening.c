/* SPDX-License-Identifier: Apache-2.0 */
/* Compares two declared types by their names and sizes. Pure. */
#include "sql/rows/widening.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>

constexpr int64_t UNLIMITED = INT64_MAX;
constexpr int64_t POSTGRES_SECOND_DIGITS = 6;

struct size {
    int64_t length, scale;
};

/* The numbers in "numeric(10,2)". Without any, the length is `absent`. */
static struct size read_size(const char *type, int64_t absent)
{
    const char *open = strchr(type, '(');
    if (open == nullptr) {
        return (struct size){absent, 0};
    }
    char *end = nullptr;
    const int64_t length = strtoll(open + 1, &end, 10);
    return (struct size){length, *end == ',' ? strtoll(end + 1, nullptr, 10) : 0};
}

static bool has_word(const char *type, const char *word)
{
    return strcasestr(type, word) != nullptr;
}

static int count_bits(const char *type)
{
    static const struct {
        const char *word;
        int bits;
    } widths[] = {{"tinyint", 8}, {"smallint", 16}, {"mediumint", 24}, {"bigint", 64}};
    for (size_t i = 0; i < sizeof widths / sizeof widths[0]; i++) {
        if (has_word(type, widths[i].word)) {
            return widths[i].bits;
        }
    }
    return 32;
}

static bool is_wider_integer(const char *from, const char *to)
{
    const bool was_unsigned = has_word(from, "unsigned");
    if (was_unsigned == has_word(to, "unsigned")) {
        return count_bits(to) >= count_bits(from);
    }
    return was_unsigned && count_bits(to) > count_bits(from);
}

static bool is_wider_decimal(const char *from, const char *to)
{
    const struct size before = read_size(from, UNLIMITED);
    const struct size now = read_size(to, UNLIMITED);
    return now.length == UNLIMITED ||
           (now.scale >= before.scale && now.length - now.scale >= before.length - before.scale);
}

/* Of a text or binary type. MariaDB names its sizes. */
static int64_t measure_string(enum dr_dialect dialect, const char *type)
{
    if (dialect != DR_SQL_MARIADB || has_word(type, "long")) {
        return read_size(type, UNLIMITED).length;
    }
    if (has_word(type, "tiny")) {
        return UINT8_MAX;
    }
    return has_word(type, "medium") ? (1 << 24) - 1 : read_size(type, UINT16_MAX).length;
}

static bool is_list(const char *type)
{
    return strncasecmp(type, "enum(", strlen("enum(")) == 0 ||
           strncasecmp(type, "set(", strlen("set(")) == 0;
}

/* An ENUM or SET whose labels begin with all the old ones. */
static bool is_longer_list(const char *from, const char *to)
{
    return is_list(from) && strncmp(from, to, strlen(from) - 1) == 0;
}

static bool is_single_precision(enum dr_dialect dialect, const char *type)
{
    return has_word(type, dialect == DR_SQL_POSTGRES ? "real" : "float");
}

bool dr_sql_is_widened(enum dr_dialect dialect, const struct dr_sql_column *from,
                       const struct dr_sql_column *to)
{
    const bool is_sqlite = dialect == DR_SQL_SQLITE; /* its numbers have one size */
    const int64_t digits = dialect == DR_SQL_POSTGRES ? POSTGRES_SECOND_DIGITS : 0;
    if (strcasecmp(from->type, to->type) == 0) { /* only the character set differs */
        return true;
    }
    if (is_list(from->type) || is_list(to->type)) {
        return is_longer_list(from->type, to->type);
    }
    if (from->logical != to->logical) {
        return false;
    }
    switch (from->logical) {
    case DR_LOGICAL_INTEGER:
        return is_sqlite || is_wider_integer(from->type, to->type);
    case DR_LOGICAL_DECIMAL:
        return is_wider_decimal(from->type, to->type);
    case DR_LOGICAL_FLOAT:
        return is_sqlite || !is_single_precision(dialect, to->type);
    case DR_LOGICAL_TEXT:
    case DR_LOGICAL_BINARY:
        return measure_string(dialect, to->type) >= measure_string(dialect, from->type);
    case DR_LOGICAL_TIME:
    case DR_LOGICAL_TIMESTAMP:
    case DR_LOGICAL_TIMESTAMPTZ:
        return read_size(to->type, digits).length >= read_size(from->type, digits).length;
    case DR_LOGICAL_BOOLEAN:
    case DR_LOGICAL_DATE:
    case DR_LOGICAL_JSON:
    case DR_LOGICAL_UUID:
        return true;
    case DR_LOGICAL_OTHER:
        break;
    }
    return false;
}
