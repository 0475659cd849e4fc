/* SPDX-License-Identifier: Apache-2.0 */
/* The literals of each database. Pure. */
#include <math.h>

#include "archive/export/sql_private.h"
#include "base/append.h"
#include "base/hex.h"
#include "base/words.h"
#include "data/value.h"

static void add_hex_between(const char *open, const struct dr_value *value, const char *close,
                            struct dr_str *out)
{
    dr_append(out, open, strlen(open));
    dr_str_add_hex(out, value->data, value->len);
    dr_append(out, close, strlen(close));
}

static size_t plain_bytes(struct dr_cell cell, size_t from)
{
    return dr_plain_bytes(cell.data + from, cell.len - from, '\'', '\\', '\\');
}

/* Whether a text has more to escape than quotes. */
static bool has_escapes(struct dr_cell cell)
{
    return dr_plain_bytes(cell.data, cell.len, '\\', '\\', '\\') < cell.len;
}

/* Doubles quotes, and leaves backslashes and control characters to `escape`. */
static void add_quoted(struct dr_cell cell, void (*escape)(char c, struct dr_str *out),
                       struct dr_str *out)
{
    dr_append_char(out, '\'');
    for (size_t at = 0; at < cell.len; at++) {
        size_t plain = plain_bytes(cell, at);
        dr_append(out, cell.data + at, plain);
        at += plain;
        if (at < cell.len && cell.data[at] == '\'') {
            dr_append(out, "''", 2);
        } else if (at < cell.len) {
            escape(cell.data[at], out);
        }
    }
    dr_append_char(out, '\'');
}

static bool escape_common(char c, struct dr_str *out)
{
    const char *escape = c == '\\'   ? "\\\\"
                         : c == '\n' ? "\\n"
                         : c == '\r' ? "\\r"
                         : c == '\t' ? "\\t"
                                     : nullptr;
    if (escape != nullptr) {
        dr_append(out, escape, 2);
    }
    return escape != nullptr;
}

/* ---- PostgreSQL ---- */

static void escape_postgres(char c, struct dr_str *out)
{
    if (!escape_common(c, out)) {
        dr_append(out, "\\x", 2);
        dr_str_add_hex(out, &c, 1);
    }
}

/* An escaped byte is taken in the encoding of the database, without a conversion. */
static void add_postgres_bytes(const struct dr_value *value, struct dr_str *out)
{
    dr_append(out, "E'", 2);
    for (const char *at = value->data, *end = at + value->len; at < end; at++) {
        if ((unsigned char)*at < ' ' || (unsigned char)*at > '~' || *at == '\'' || *at == '\\') {
            escape_postgres(*at, out);
        } else {
            dr_append_char(out, *at);
        }
    }
    dr_append_char(out, '\'');
}

/* A quoted literal has no type, so the column's input function reads it. */
void export_add_postgres_literal(struct dr_cells *cells, uint32_t column,
                                 const struct dr_value *value, struct dr_str *out)
{
    const struct dr_sql_column *about = &cells->table->shape.column[column];
    const struct dr_cell cell = dr_cells_get(cells, column, value);
    if (cell.kind == DR_CELL_NULL) {
        dr_append(out, "NULL", 4);
    } else if (cell.kind == DR_CELL_BOOLEAN ||
               (cell.kind == DR_CELL_INTEGER && about->logical == DR_LOGICAL_INTEGER)) {
        dr_append(out, cell.data, cell.len);
    } else if (cell.kind == DR_CELL_BYTES) {
        add_hex_between("E'\\\\x", value, "'", out);
    } else if (cell.kind == DR_CELL_BAD_TEXT) {
        add_postgres_bytes(value, out);
    } else {
        dr_append(out, "E", has_escapes(cell) ? 1 : 0);
        add_quoted(cell, escape_postgres, out);
    }
}

/* ---- MariaDB and MySQL ---- */

bool export_is_enum_error(const struct dr_sql_column *column, const struct dr_value *value)
{
    return dr_value_has_bytes(value) && (value->len == 0 || *(const char *)value->data == ' ') &&
           value->len <= 1 && column->type != nullptr && dr_starts_with(column->type, "enum(");
}

static void escape_mysql(char c, struct dr_str *out)
{
    (void)escape_common(c, out);
}

/* Most control characters have no escape. And a client that is set to GBK or Shift JIS would take
 * a backslash after a byte above 127 for a part of that character. */
static bool can_quote_mysql(struct dr_cell cell)
{
    for (size_t at = 0; (at += plain_bytes(cell, at)) < cell.len; at++) {
        const char c = cell.data[at];
        if (c != '\'' && ((c != '\\' && c != '\n' && c != '\r' && c != '\t') ||
                          (at > 0 && (unsigned char)cell.data[at - 1] > 127))) {
            return false;
        }
    }
    return true;
}

/* Conversion to Unicode and back does not always give the same bytes. */
static bool is_converted(struct dr_cell cell, const struct dr_value *value)
{
    return value->type == DR_V_BLOB &&
           (cell.len != value->len ||
            (cell.len > 0 && memcmp(cell.data, value->data, cell.len) != 0));
}

void export_add_mysql_literal(struct dr_cells *cells, uint32_t column, const struct dr_value *value,
                              struct dr_str *out)
{
    const struct dr_sql_column *about = &cells->table->shape.column[column];
    struct dr_cell cell = dr_cells_get(cells, column, value);
    if (cell.kind == DR_CELL_TEXT && value->type == DR_V_TEXT) { /* the session has the zone */
        cell = (struct dr_cell){DR_CELL_TEXT, value->len == 0 ? "" : value->data, value->len};
    }
    if (cell.kind == DR_CELL_NULL) {
        dr_append(out, "NULL", 4);
    } else if (export_is_enum_error(about, value) && value->len == 1) {
        dr_append_char(out, '0');
    } else if (cell.kind == DR_CELL_BYTES) {
        add_hex_between("x'", value, "'", out);
    } else if (cell.kind != DR_CELL_TEXT && cell.kind != DR_CELL_BAD_TEXT) {
        dr_append(out, cell.data, cell.len);
        bool is_decimal = cell.kind == DR_CELL_FLOAT && memchr(cell.data, 'e', cell.len) == nullptr;
        dr_append(out, "e0", is_decimal ? 2 : 0);
    } else if (cell.kind == DR_CELL_TEXT && !is_converted(cell, value) && can_quote_mysql(cell)) {
        add_quoted(cell, escape_mysql, out);
    } else { /* the name of a character set has only letters, digits and underscores */
        dr_append_char(out, '_');
        dr_str_add(out, value->type == DR_V_BLOB ? about->charset : "utf8mb4");
        add_hex_between(" x'", value, "'", out);
    }
}

/* ---- SQLite ---- */

static void escape_sqlite(char c, struct dr_str *out)
{
    if (c == '\\') {
        dr_append_char(out, c);
    } else {
        dr_str_addf(out, "'||char(%d)||'", c);
    }
}

/* Each control character makes an expression two levels deeper, and SQLite allows 1,000 levels. So
 * a text with many is written in groups. False if that is not enough. */
static bool add_sqlite_text(struct dr_cell cell, struct dr_str *out)
{
    constexpr int GROUP_CONTROLS = 100;
    constexpr int GROUPS_MAX = 500;
    size_t controls = 0;
    for (size_t at = 0; (at += plain_bytes(cell, at)) < cell.len; at++) {
        controls += (unsigned char)cell.data[at] < ' ';
    }
    if (controls >= (size_t)GROUP_CONTROLS * GROUPS_MAX) {
        return false;
    }
    for (; controls > GROUP_CONTROLS; controls -= GROUP_CONTROLS) {
        struct dr_cell group = {DR_CELL_TEXT, cell.data, 0};
        for (size_t seen = 0; seen < GROUP_CONTROLS; group.len++) {
            seen += (unsigned char)cell.data[group.len] < ' ';
        }
        dr_append_char(out, '(');
        add_quoted(group, escape_sqlite, out);
        dr_append(out, ")||", 3);
        cell.data += group.len;
        cell.len -= group.len;
    }
    add_quoted(cell, escape_sqlite, out);
    return true;
}

/* SQLite reads very large and very small numbers inexactly, but multiplies exactly by 2^62. */
static void add_sqlite_real(double real, struct dr_str *out)
{
    static const double large = 1e40;
    static const double factor = 4611686018427387904.0;
    char digits[DR_DIGITS_BYTES];
    const char *step = fabs(real) > large ? "*4611686018427387904" : "/4611686018427387904";
    int steps = 0;
    for (; fabs(real) > large || (real != 0 && fabs(real) < 1 / large); steps++) {
        real = step[0] == '*' ? real / factor : real * factor;
    }
    dr_append(out, digits, dr_digits_of_real(real, DR_DIGITS_SQLITE, digits));
    for (; steps > 0; steps--) {
        dr_str_add(out, step);
    }
}

void export_add_sqlite_literal(struct dr_cells *cells, uint32_t column,
                               const struct dr_value *value, struct dr_str *out)
{
    if (value->type == DR_V_REAL && isfinite(value->r)) {
        add_sqlite_real(value->r, out);
        return;
    }
    const struct dr_cell cell = dr_cells_get(cells, column, value);
    if (value->type == DR_V_REAL) {
        dr_str_add(out, value->r < 0 ? "-9e999" : "9e999");
    } else if (cell.kind == DR_CELL_NULL) {
        dr_append(out, "NULL", 4);
    } else if (value->type == DR_V_INT) {
        dr_append(out, cell.data, cell.len);
    } else if (value->type == DR_V_BLOB) {
        add_hex_between("x'", value, "'", out);
    } else if (cell.kind == DR_CELL_BAD_TEXT || !add_sqlite_text(cell, out)) {
        add_hex_between("CAST(x'", value, "' AS TEXT)", out);
    }
}
