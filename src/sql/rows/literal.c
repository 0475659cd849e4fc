/* SPDX-License-Identifier: Apache-2.0 */
/* The literal that writes a value exactly. Pure. */
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/hex.h"
#include "data/value.h"
#include "sql/rows/rows_private.h"

constexpr size_t NUMBER_BYTES = 32;
constexpr int REAL_DIGITS_MIN = 15;
constexpr int REAL_DIGITS_MAX = 17;

static const char hex_digits[] = "0123456789abcdef";

bool sql_rows_read_integer(const struct dr_value *v, int64_t *out)
{
    char text[NUMBER_BYTES] = "";
    char *end = text;
    if (dr_value_has_bytes(v) && v->len > 0 && v->len < sizeof text) {
        memcpy(text, v->data, v->len);
    }
    *out = v->type == DR_V_INT ? v->i : strtoll(text, &end, 10);
    return v->type == DR_V_INT || (end > text && *end == '\0');
}

void sql_rows_add_integer(int64_t number, struct dr_str *out)
{
    char text[NUMBER_BYTES];
    size_t at = sizeof text;
    uint64_t left = number < 0 ? 0 - (uint64_t)number : (uint64_t)number;
    do {
        text[--at] = (char)('0' + left % 10);
        left /= 10;
    } while (left > 0);
    if (number < 0) {
        text[--at] = '-';
    }
    dr_str_addn(out, text + at, sizeof text - at);
}

void sql_rows_add_real(double number, struct dr_str *out)
{
    char text[NUMBER_BYTES];
    int digits = REAL_DIGITS_MIN;
    do {
        (void)snprintf(text, sizeof text, "%.*g", digits, number);
    } while (digits++ < REAL_DIGITS_MAX && strtod(text, nullptr) != number);
    dr_str_add(out, text);
}

static void add_hex_between(const char *open, const struct dr_value *v, const char *close,
                            struct dr_str *sql)
{
    dr_str_add(sql, open);
    dr_str_add_hex(sql, v->data, v->len);
    dr_str_add(sql, close);
}

/* ---- writing ---- */

static void add_quoted(const struct dr_value *v, bool has_escapes, struct dr_str *sql)
{
    const char *text = v->len == 0 ? "" : v->data;
    size_t from = 0;
    dr_str_addc(sql, '\'');
    for (size_t i = 0; i < v->len; i++) {
        if (text[i] == '\'' || (text[i] == '\\' && has_escapes)) {
            dr_str_addn(sql, text + from, i + 1 - from);
            from = i;
        }
    }
    dr_str_addn(sql, text + from, v->len - from);
    dr_str_addc(sql, '\'');
}

static bool has_zero_byte(const struct dr_value *v)
{
    return v->len > 0 && memchr(v->data, '\0', v->len) != nullptr;
}

static bool is_decimal(const struct dr_value *v)
{
    const char *text = v->data;
    size_t digits = 0;
    size_t points = 0;
    for (size_t i = v->len > 0 && text[0] == '-'; i < v->len; i++) {
        bool is_digit = text[i] >= '0' && text[i] <= '9';
        if (!is_digit && (text[i] != '.' || points++ > 0)) {
            return false;
        }
        digits += is_digit;
    }
    return digits > 0;
}

/* MariaDB compares a text with a number as floats, so the column decides about the quotes. */
static void add_mariadb_literal(const struct dr_sql_column *c, const char *charset,
                                const struct dr_value *v, struct dr_str *sql)
{
    bool is_bit = c->logical == DR_LOGICAL_BINARY && strcmp(c->base_type, "bit") == 0;
    bool is_number = c->logical == DR_LOGICAL_INTEGER || c->logical == DR_LOGICAL_DECIMAL ||
                     c->logical == DR_LOGICAL_FLOAT || is_bit;
    if (v->type == DR_V_INT) {
        dr_str_add(sql, is_number ? "" : "'");
        sql_rows_add_integer(v->i, sql);
        dr_str_add(sql, is_number ? "" : "'");
    } else if (v->type == DR_V_REAL) {
        dr_str_addf(sql, "%.17e", v->r);
    } else if (dr_sql_is_enum_error(c, v)) {
        dr_str_addc(sql, '0');
    } else if (v->type == DR_V_BLOB && charset != nullptr) {
        dr_str_addf(sql, "_%s ", charset);
        add_hex_between("x'", v, "'", sql);
    } else if (v->type == DR_V_BLOB && is_bit && v->len > 0 && v->len <= sizeof v->i) {
        add_hex_between("CAST(0x", v, " AS UNSIGNED)", sql);
    } else if (v->type == DR_V_BLOB || has_zero_byte(v)) {
        add_hex_between(v->type == DR_V_BLOB ? "_binary x'" : "_utf8mb4 x'", v, "'", sql);
    } else if (is_number && is_decimal(v)) {
        dr_str_addn(sql, v->data, v->len);
    } else {
        add_quoted(v, true, sql);
    }
}

/* An escaped byte is taken in the encoding of the database. */
static void add_escaped_bytes(const struct dr_value *v, struct dr_str *sql)
{
    const unsigned char *byte = v->data;
    dr_str_add(sql, "E'");
    for (size_t i = 0; i < v->len; i++) {
        if (byte[i] < ' ' || byte[i] > '~' || byte[i] == '\'' || byte[i] == '\\') {
            char escape[] = {'\\', 'x', hex_digits[byte[i] >> 4], hex_digits[byte[i] & 15]};
            dr_str_addn(sql, escape, sizeof escape);
        } else {
            dr_str_addc(sql, (char)byte[i]);
        }
    }
    dr_str_addc(sql, '\'');
}

/* Literals have no type, so that the column's input function reads them. */
static void add_postgres_literal(const struct dr_sql_table *t, const struct dr_sql_column *c,
                                 const char *charset, const struct dr_value *v, struct dr_str *sql)
{
    if (v->type == DR_V_INT) {
        dr_str_addc(sql, '\'');
        sql_rows_add_integer(v->i, sql);
        dr_str_addc(sql, '\'');
    } else if (v->type == DR_V_REAL) {
        dr_str_addf(sql, "'%.17g'", v->r);
    } else if (v->type == DR_V_TEXT && !has_zero_byte(v)) {
        add_quoted(v, false, sql);
    } else if (v->type == DR_V_BLOB && (charset == nullptr || c->logical == DR_LOGICAL_BINARY)) {
        add_hex_between("'\\x", v, "'", sql);
    } else if (v->type == DR_V_TEXT || strcmp(charset, t->encoding) == 0) {
        add_escaped_bytes(v, sql);
    } else {
        add_hex_between("convert_from('\\x", v, "', ", sql);
        dr_str_addf(sql, "'%s')::%s", charset, c->type);
    }
}

static void add_sqlite_literal(const struct dr_value *v, struct dr_str *sql)
{
    if (v->type == DR_V_INT) {
        sql_rows_add_integer(v->i, sql);
    } else if (v->type == DR_V_REAL && isinf(v->r)) {
        dr_str_add(sql, v->r < 0 ? "-9e999" : "9e999");
    } else if (v->type == DR_V_REAL) {
        dr_str_addf(sql, "%.17e", v->r);
    } else if (v->type == DR_V_BLOB) {
        add_hex_between("x'", v, "'", sql);
    } else if (has_zero_byte(v)) {
        add_hex_between("CAST(x'", v, "' AS TEXT)", sql);
    } else {
        add_quoted(v, false, sql);
    }
}

void sql_rows_add_literal(const struct dr_sql_table *t, const struct dr_sql_column *c,
                          const char *charset, const struct dr_value *v, struct dr_str *sql)
{
    if (v->type != DR_V_INT && v->type != DR_V_REAL && !dr_value_has_bytes(v)) {
        dr_str_add(sql, "NULL");
        return;
    }
    switch (t->dialect) {
    case DR_SQL_MARIADB:
        add_mariadb_literal(c, charset, v, sql);
        break;
    case DR_SQL_POSTGRES:
        add_postgres_literal(t, c, charset, v, sql);
        break;
    case DR_SQL_SQLITE:
        add_sqlite_literal(v, sql);
        break;
    }
}

void dr_sql_table_add_literal(const struct dr_sql_table *t, const struct dr_sql_column *c,
                              const struct dr_value *v, struct dr_str *sql)
{
    sql_rows_add_literal(t, c, c->charset, v, sql);
}
