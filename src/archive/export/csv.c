/* SPDX-License-Identifier: Apache-2.0 */
/* CSV with a header: for spreadsheets, or exact, for the database's own loader. */
#include <strings.h>

#include "archive/export/format_private.h"
#include "archive/rows/cell.h"
#include "base/append.h"
#include "base/hex.h"
#include "base/words.h"

constexpr int SPREADSHEET_DIGITS_MAX = 15;

struct csv {
    struct dr_cells cells;
    bool is_exact;
    bool is_for_load_data; /* which cannot tell an empty field from "" */
};

/* ---- spreadsheets ---- */

static bool is_word(const char *text, size_t bytes, const char *word)
{
    return bytes == strlen(word) && strncasecmp(text, word, bytes) == 0;
}

/* The apostrophe is listed too, so that removing one always gives the original. */
static bool begins_formula(const char *text, size_t bytes)
{
    static const char wide[][4] = {"\xef\xbc\x9d", "\xef\xbc\x8b", "\xef\xbc\x8d", "\xef\xbc\xa0"};
    const char c = text[0];
    for (size_t i = 0; c == wide[0][0] && bytes >= 3 && i < sizeof wide / sizeof wide[0]; i++) {
        if (memcmp(text, wide[i], 3) == 0) {
            return true;
        }
    }
    return c == '=' || c == '+' || c == '-' || c == '@' || c == '\'' || (unsigned char)c < ' ';
}

/* Whether a spreadsheet would show another number or a date: 007, 1.10, 1e5, 3/4, or 16 digits. */
static bool is_reinterpreted(const char *text, size_t bytes)
{
    size_t digits = 0;
    for (size_t i = 0; i < bytes; i++) {
        if (dr_is_digit(text[i])) {
            digits++;
        } else if (strchr(" .,:/+-%$()eE", text[i]) == nullptr) {
            return is_word(text, bytes, "true") || is_word(text, bytes, "false");
        }
    }
    if (digits == bytes) {
        return bytes > SPREADSHEET_DIGITS_MAX || (bytes > 1 && text[0] == '0');
    }
    bool is_iso_date = bytes >= 10 && text[4] == '-' && text[7] == '-' &&
                       (bytes == 10 || (bytes > 13 && text[10] == ' ' && text[13] == ':'));
    return digits > 0 && !is_iso_date;
}

static bool needs_apostrophe(const char *text, size_t bytes, enum dr_logical_type logical)
{
    size_t spaces = 0;
    while (spaces < bytes && text[spaces] == ' ') {
        spaces++;
    }
    return spaces < bytes && (begins_formula(text + spaces, bytes - spaces) ||
                              ((logical == DR_LOGICAL_TEXT || logical == DR_LOGICAL_OTHER) &&
                               is_reinterpreted(text, bytes)));
}

/* ---- fields ---- */

/* Some spreadsheets split at semicolons. psql ends its input at a line with \. alone. */
static bool needs_quotes(const char *text, size_t bytes)
{
    return bytes == 0 || dr_plain_bytes(text, bytes, '"', ',', ';') < bytes || text[0] == ' ' ||
           text[bytes - 1] == ' ' || text[0] == '\\' || is_word(text, bytes, "NULL");
}

static void add_text(const struct csv *csv, const char *text, size_t bytes,
                     enum dr_logical_type logical, struct dr_str *out)
{
    const bool is_marked = !csv->is_exact && needs_apostrophe(text, bytes, logical);
    if (!is_marked && !needs_quotes(text, bytes)) {
        dr_append(out, text, bytes);
        return;
    }
    dr_append(out, "\"'", is_marked ? 2 : 1);
    const char *end = text + bytes;
    for (const char *quote; (quote = memchr(text, '"', (size_t)(end - text))) != nullptr;
         text = quote + 1) {
        dr_append(out, text, (size_t)(quote - text));
        dr_append(out, "\"\"", 2);
    }
    dr_append(out, text, (size_t)(end - text));
    dr_append_char(out, '"');
}

static bool is_year(const struct dr_sql_column *column)
{
    return column->type != nullptr && dr_starts_with(column->type, "year");
}

static void add_field(struct csv *csv, uint32_t column, const struct dr_value *value,
                      struct dr_str *out)
{
    const struct dr_sql_column *about = &csv->cells.table->shape.column[column];
    const struct dr_cell cell = dr_cells_get(&csv->cells, column, value);
    if (cell.kind == DR_CELL_TEXT || (cell.kind == DR_CELL_BAD_TEXT && csv->is_exact)) {
        add_text(csv, cell.data, cell.len, about->logical, out);
    } else if (cell.kind == DR_CELL_BYTES || cell.kind == DR_CELL_BAD_TEXT) {
        dr_append(out, "\\x", 2);
        dr_str_add_hex(out, cell.data, cell.len);
    } else if (cell.kind == DR_CELL_NULL && csv->is_for_load_data) {
        dr_append(out, "NULL", 4);
    } else if (cell.len == 1 && cell.data[0] == '0' && csv->is_for_load_data && is_year(about)) {
        dr_append(out, "0000", 4); /* LOAD DATA reads 0 as 2000 */
    } else {
        dr_append(out, cell.data, cell.len);
    }
}

/* ---- the format ---- */

static void destroy(void *state)
{
    struct csv *csv = state;
    if (csv != nullptr) {
        dr_cells_fini(&csv->cells);
        dr_free(csv);
    }
}

static enum dr_code begin(const struct dr_archived_table *table, struct dr_rows *rows,
                          const struct dr_export_options *options, void **state_out,
                          struct dr_str *out, struct dr_err *err)
{
    struct csv *csv = dr_malloc(sizeof *csv);
    *state_out = csv;
    dr_cells_init(&csv->cells, table);
    csv->is_exact = options->is_exact;
    csv->is_for_load_data = options->is_exact && csv->cells.is_mysql;
    if (!options->is_exact) {
        dr_str_add(out, "\xef\xbb\xbf"); /* without this mark Excel does not read UTF-8 */
    }
    for (uint32_t i = 0; i < table->shape.column_count; i++) {
        const char *name = table->shape.column[i].name;
        dr_str_add(out, i > 0 ? "," : "");
        add_text(csv, name, strlen(name), DR_LOGICAL_TEXT, out);
    }
    dr_str_addc(out, '\n');
    return DR_OK;
}

static enum dr_code add(void *state, const struct dr_archived_row *row, struct dr_str *out,
                        struct dr_err *err)
{
    struct csv *csv = state;
    const uint32_t count = row->table->shape.column_count;
    for (uint32_t i = 0; i < count; i++) {
        add_field(csv, i, &row->value[i], out);
        dr_append_char(out, i + 1 < count ? ',' : '\n');
    }
    return DR_OK;
}

const struct dr_export_format dr_export_csv = {
    .name = "csv",
    .media_type = "text/csv; charset=utf-8",
    .begin = begin,
    .add = add,
    .destroy = destroy,
};
