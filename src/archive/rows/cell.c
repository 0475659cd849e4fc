/* SPDX-License-Identifier: Apache-2.0 */
/* Archived values as text and as JSON. A value need not fit its column's type: SQLite allows that,
 * and an archive may come from anywhere. Pure. */
#include "archive/rows/cell.h"

#include <math.h>

#include "base/append.h"
#include "base/hex.h"
#include "base/json_build.h"
#include "base/json_check.h"
#include "base/json_write.h"
#include "base/words.h"

constexpr int DOCUMENT_COLUMN = 1;

void dr_cells_init(struct dr_cells *c, const struct dr_archived_table *table)
{
    *c = (struct dr_cells){.table = table,
                           .is_mysql = strcmp(table->engine, "mysql") == 0 ||
                                       strcmp(table->engine, "mariadb") == 0};
}

void dr_cells_fini(struct dr_cells *c)
{
    dr_charsets_fini(&c->charsets);
    dr_str_fini(&c->text);
    dr_str_fini(&c->names);
}

static struct dr_cell word_cell(enum dr_cell_kind kind, const char *word)
{
    return (struct dr_cell){kind, word, strlen(word)};
}

static struct dr_cell buffered_cell(struct dr_cells *c)
{
    return (struct dr_cell){DR_CELL_TEXT, dr_str_text(&c->text), c->text.len};
}

static struct dr_cell real_cell(struct dr_cells *c, const struct dr_sql_column *column, double real)
{
    if (!isfinite(real)) {
        return word_cell(DR_CELL_TEXT, isnan(real) ? "NaN" : real < 0 ? "-Infinity" : "Infinity");
    }
    bool is_single =
        c->is_mysql && column->type != nullptr && dr_starts_with(column->type, "float");
    size_t len =
        dr_digits_of_real(real, is_single ? DR_DIGITS_SINGLE : DR_DIGITS_DOUBLE, c->digits);
    return (struct dr_cell){DR_CELL_FLOAT, c->digits, len};
}

static struct dr_cell text_cell(struct dr_cells *c, enum dr_logical_type logical,
                                struct dr_cell cell)
{
    enum dr_cell_kind number = logical == DR_LOGICAL_INTEGER   ? DR_CELL_INTEGER
                               : logical == DR_LOGICAL_DECIMAL ? DR_CELL_DECIMAL
                               : logical == DR_LOGICAL_FLOAT   ? DR_CELL_FLOAT
                                                               : DR_CELL_TEXT;
    if (number != DR_CELL_TEXT) {
        struct dr_cell bare = cell;
        while (c->is_mysql && bare.len > 1 && bare.data[0] == '0' && bare.data[1] != '.') {
            bare.data++; /* ZEROFILL */
            bare.len--;
        }
        if (dr_json_is_number(bare.data, bare.len)) {
            return (struct dr_cell){number, bare.data, bare.len};
        }
    }
    if (!dr_is_utf8(cell.data, cell.len)) {
        return (struct dr_cell){DR_CELL_BAD_TEXT, cell.data, cell.len};
    }
    if (logical == DR_LOGICAL_TIMESTAMPTZ && c->is_mysql && cell.len > 0 && cell.data[0] != '0') {
        dr_str_clear(&c->text);
        dr_append(&c->text, cell.data, cell.len);
        dr_append(&c->text, "+00:00", 6);
        return buffered_cell(c);
    }
    return cell;
}

struct dr_cell dr_cells_get(struct dr_cells *c, uint32_t column, const struct dr_value *value)
{
    const struct dr_sql_column *about = &c->table->shape.column[column];
    if (value->type == DR_V_INT && about->logical == DR_LOGICAL_BOOLEAN) {
        return word_cell(DR_CELL_BOOLEAN, value->i != 0 ? "true" : "false");
    }
    if (value->type == DR_V_INT) {
        size_t len = dr_digits_of_integer(value->i, c->digits);
        return (struct dr_cell){DR_CELL_INTEGER, c->digits, len};
    }
    if (value->type == DR_V_REAL) {
        return real_cell(c, about, value->r);
    }
    if (value->type != DR_V_TEXT && value->type != DR_V_BLOB) {
        return word_cell(DR_CELL_NULL, "");
    }
    struct dr_cell cell = {DR_CELL_TEXT, value->len == 0 ? "" : value->data, value->len};
    if (value->type == DR_V_TEXT) {
        return text_cell(c, about->logical, cell);
    }
    if (about->charset == nullptr || about->logical == DR_LOGICAL_BINARY) {
        return (struct dr_cell){DR_CELL_BYTES, cell.data, cell.len};
    }
    dr_str_clear(&c->text);
    return dr_charsets_convert(&c->charsets, about->charset, cell.data, cell.len, &c->text)
               ? buffered_cell(c)
               : (struct dr_cell){DR_CELL_BAD_TEXT, cell.data, cell.len};
}

void dr_cell_add_text(const struct dr_archived_table *table, uint32_t column,
                      const struct dr_value *value, struct dr_str *out)
{
    struct dr_cells c;
    dr_cells_init(&c, table);
    struct dr_cell cell = dr_cells_get(&c, column, value);
    if (cell.kind == DR_CELL_BYTES || cell.kind == DR_CELL_BAD_TEXT) {
        dr_str_add(out, "\\x");
        dr_str_add_hex(out, cell.data, cell.len);
    } else {
        dr_str_addn(out, cell.data, cell.len);
    }
    dr_cells_fini(&c);
}

/* ---- JSON ---- */

static void add_hex_between(const char *open, struct dr_cell cell, const char *close,
                            struct dr_str *out)
{
    dr_append(out, open, strlen(open));
    dr_str_add_hex(out, cell.data, cell.len);
    dr_append(out, close, strlen(close));
}

static bool begins_with(struct dr_cell cell, const char *prefix)
{
    return cell.len >= strlen(prefix) && memcmp(cell.data, prefix, strlen(prefix)) == 0;
}

/* Whether a reader would take this valid JSON for NULL, or for the wrapper of another value. */
static bool is_ambiguous(struct dr_cell cell)
{
    while (cell.len > 0 && ((unsigned char)cell.data[0] <= ' ' || cell.data[0] == '{')) {
        cell.data++;
        cell.len--;
    }
    return begins_with(cell, "null") || begins_with(cell, "\"$json\"") ||
           begins_with(cell, "\"$text\"");
}

static void add_embedded(const struct dr_cells *c, struct dr_cell cell, struct dr_str *out)
{
    /* The JSON of documents and keys is drover's own. */
    if (c->table->kind == DR_ARCHIVED_SQL_ROW &&
        (!dr_json_is_value(cell.data, cell.len) || is_ambiguous(cell))) {
        dr_str_add(out, "{\"$json\":");
        dr_json_write_string(out, cell.data, cell.len);
        dr_append_char(out, '}');
        return;
    }
    for (size_t at = 0; at < cell.len; at++) {
        size_t plain = dr_plain_bytes(cell.data + at, cell.len - at, '\n', '\n', '\n');
        dr_append(out, cell.data + at, plain);
        at += plain;
        if (at < cell.len) {
            dr_append_char(out, ' ');
        }
    }
}

static void add_float(struct dr_cell cell, struct dr_str *out)
{
    dr_append(out, cell.data, cell.len);
    if (memchr(cell.data, '.', cell.len) == nullptr &&
        memchr(cell.data, 'e', cell.len) == nullptr &&
        memchr(cell.data, 'E', cell.len) == nullptr) {
        dr_append(out, ".0", 2); /* without it, readers drop the sign of -0 */
    }
}

/* Appends a value as JSON, on one line. */
static void cells_add_json(struct dr_cells *c, uint32_t column, const struct dr_value *value,
                           struct dr_str *out)
{
    const enum dr_logical_type logical = c->table->shape.column[column].logical;
    const struct dr_cell cell = dr_cells_get(c, column, value);
    switch (cell.kind) {
    case DR_CELL_NULL:
        dr_append(out, "null", 4);
        break;
    case DR_CELL_BOOLEAN:
    case DR_CELL_INTEGER:
        dr_append(out, cell.data, cell.len);
        break;
    case DR_CELL_FLOAT:
        add_float(cell, out);
        break;
    case DR_CELL_DECIMAL: /* most readers would round a number */
    case DR_CELL_TEXT:
        if (logical == DR_LOGICAL_JSON) {
            add_embedded(c, cell, out);
        } else if (logical == DR_LOGICAL_BINARY && begins_with(cell, "\\x")) {
            add_hex_between("{\"$text\":\"", cell, "\"}", out);
        } else {
            dr_json_write_string(out, cell.data, cell.len);
        }
        break;
    case DR_CELL_BYTES: /* geometry has no logical type */
        if (logical == DR_LOGICAL_BINARY ||
            (c->is_mysql && c->table->shape.column[column].type != nullptr)) {
            add_hex_between("\"\\\\x", cell, "\"", out);
        } else {
            add_hex_between("{\"$blob\":\"", cell, "\"}", out);
        }
        break;
    case DR_CELL_BAD_TEXT:
        add_hex_between("{\"$text\":\"", cell, "\"}", out);
        break;
    }
}

static void list_names(struct dr_cells *c)
{
    const struct dr_sql_shape *shape = &c->table->shape;
    for (uint32_t i = 0; i < shape->column_count; i++) {
        dr_str_add(&c->names, i > 0 ? "," : "");
        dr_json_write_string(&c->names, shape->column[i].name, strlen(shape->column[i].name));
        dr_str_addn(&c->names, ":", sizeof ":");
    }
}

void dr_cells_add_row_json(struct dr_cells *c, const struct dr_value *value, struct dr_str *out)
{
    if (c->table->kind == DR_ARCHIVED_DOCUMENT) {
        cells_add_json(c, DOCUMENT_COLUMN, &value[DOCUMENT_COLUMN], out);
        return;
    }
    if (c->names.len == 0) {
        list_names(c);
    }
    const char *name = c->names.data;
    dr_append_char(out, '{');
    for (uint32_t i = 0; i < c->table->shape.column_count; i++) {
        const size_t bytes = strlen(name);
        dr_append(out, name, bytes);
        name += bytes + 1;
        cells_add_json(c, i, &value[i], out);
    }
    dr_append_char(out, '}');
}

void dr_cell_add_row_json(const struct dr_archived_row *row, struct dr_str *out)
{
    struct dr_cells c;
    dr_cells_init(&c, row->table);
    dr_cells_add_row_json(&c, row->value, out);
    dr_cells_fini(&c);
}

/* a tree can take 40 times the memory of its text */
constexpr size_t TREE_BYTES_MAX = 2 * 1024 * 1024;

static json_t *value_tree(struct dr_cells *c, uint32_t column, const struct dr_value *value)
{
    DR_AUTO(str) struct dr_str text = {};
    json_error_t error = {};
    cells_add_json(c, column, value, &text);
    const bool is_huge =
        text.len > TREE_BYTES_MAX && c->table->shape.column[column].logical == DR_LOGICAL_JSON;
    json_t *tree = is_huge
                       ? nullptr
                       : json_loadb(text.data, text.len, JSON_DECODE_ANY | JSON_ALLOW_NUL, &error);
    if (tree == nullptr) {
        tree = c->table->shape.column[column].logical == DR_LOGICAL_JSON
                   ? json_pack("{s:s%}", "$json", text.data, text.len)
                   : json_stringn(text.data, text.len);
    }
    return tree;
}

json_t *dr_cell_row_json(const struct dr_archived_row *row)
{
    const struct dr_sql_shape *shape = &row->table->shape;
    struct dr_cells c;
    json_t *tree = nullptr;
    dr_cells_init(&c, row->table);
    if (row->table->kind == DR_ARCHIVED_DOCUMENT) {
        tree = value_tree(&c, DOCUMENT_COLUMN, &row->value[DOCUMENT_COLUMN]);
    } else {
        tree = json_object();
        for (uint32_t i = 0; i < shape->column_count; i++) {
            dr_json_put(&tree, shape->column[i].name, value_tree(&c, i, &row->value[i]));
        }
    }
    dr_cells_fini(&c);
    return tree;
}
