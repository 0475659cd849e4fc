/* SPDX-License-Identifier: Apache-2.0 */
/* Prints archived rows for a terminal: as a table if that is narrow enough, and otherwise one value
 * a line. Any thread. */
#include <string.h>

#include "cli/output/output.h"
#include "engine/plan/columns.h"

constexpr int LINE_WIDTH_MAX = 160;
constexpr int GAP = 2;
constexpr int COLUMNS_MAX = LINE_WIDTH_MAX / (GAP + 1);

/* Control characters, and those that reverse the direction of a line, become escapes. */
void dr_cli_add_visible(const json_t *text, struct dr_str *out)
{
    const unsigned char *at = (const unsigned char *)json_string_value(text);
    const size_t length = json_string_length(text);
    for (size_t i = 0; i < length; i++) {
        const unsigned wide =
            at[i] == 0xe2 ? 0x2000U | (at[i + 1] & 0x3fU) << 6 | (at[i + 2] & 0x3fU) : 0;
        if (at[i] == '\n' || at[i] == '\r' || at[i] == '\t') {
            dr_str_add(out, at[i] == '\n' ? "\\n" : at[i] == '\r' ? "\\r" : "\\t");
        } else if (at[i] < 0x20 || at[i] == 0x7f) {
            dr_str_addf(out, "\\u%04x", at[i]);
        } else if (at[i] == 0xc2 && at[i + 1] < 0xa0) {
            dr_str_addf(out, "\\u%04x", at[++i]);
        } else if ((wide >= 0x2028 && wide <= 0x202e) || (wide >= 0x2066 && wide <= 0x2069)) {
            dr_str_addf(out, "\\u%04x", wide);
            i += 2;
        } else {
            dr_str_addc(out, (char)at[i]);
        }
    }
}

/* Borrowed from `scratch` until its next use. */
static const char *visible(const json_t *text, struct dr_str *scratch)
{
    dr_str_clear(scratch);
    dr_cli_add_visible(text, scratch);
    return json_is_string(text) ? dr_str_text(scratch) : "NULL";
}

void dr_cli_print_table(const json_t *table, struct dr_str *out)
{
    const json_t *key = json_object_get(table, "key");
    const json_t *columns = json_object_get(table, "columns");
    const json_int_t count = dr_json_get_integer(table, "rows");
    dr_cli_add_visible(json_object_get(table, "table"), out);
    dr_str_add(out, ": ");
    dr_print_count(out, (uint64_t)count);
    dr_str_add(out, count == 1 ? " row" : " rows");
    if (!dr_json_has_text(table, "action", "deleted")) {
        dr_str_addf(out, " (%s, not deleted)", dr_json_get_string(table, "action"));
    }
    if (dr_json_get_text(table, "first_part") != nullptr) {
        const json_int_t others = dr_json_get_integer(table, "part_count") - 1;
        dr_str_addf(out, " by %s", dr_json_get_text(table, "first_part"));
        if (others > 0) {
            dr_str_addf(out, " and %lld more", (long long)others);
        }
    }
    dr_str_add(out, ", ");
    dr_str_add(out, json_array_size(key) == 0 ? "no key" : "key ");
    for (size_t i = 0; i < json_array_size(key); i++) {
        dr_str_add(out, i > 0 ? ", " : "");
        dr_cli_add_visible(json_array_get(key, i), out);
    }
    for (size_t i = 0; i < json_array_size(columns); i++) {
        const json_t *type = json_object_get(json_array_get(columns, i), "type");
        dr_str_add(out, i > 0 ? ", " : "\n  ");
        dr_cli_add_visible(json_object_get(json_array_get(columns, i), "name"), out);
        dr_str_add(out, json_string_length(type) > 0 ? " " : "");
        dr_cli_add_visible(type, out);
    }
    dr_str_addc(out, '\n');
}

/* Successive rows of one table. */
struct group {
    const json_t *columns, *rows;
    size_t from, upto;
    struct dr_str scratch;
};

static const json_t *name_at(const struct group *g, size_t column)
{
    return json_object_get(json_array_get(g->columns, column), "name");
}

static const json_t *cell_at(const struct group *g, size_t row, size_t column)
{
    return json_array_get(json_object_get(json_array_get(g->rows, row), "cells"), column);
}

static size_t widen(struct group *g, size_t width, const json_t *text)
{
    const size_t own = dr_print_width(visible(text, &g->scratch));
    return own > width ? own : width;
}

static size_t line_width_max(void)
{
    return dr_layout_line_width() > 0 ? dr_layout_line_width() : LINE_WIDTH_MAX - GAP;
}

static bool fits_in_lines(struct group *g, size_t width[COLUMNS_MAX])
{
    const size_t count = json_array_size(g->columns);
    size_t total = 0;
    for (size_t k = 0; k < count && count <= COLUMNS_MAX; k++) {
        width[k] = widen(g, 0, name_at(g, k));
        for (size_t i = g->from; i < g->upto; i++) {
            width[k] = widen(g, width[k], cell_at(g, i, k));
        }
        total += width[k] + GAP;
    }
    return count <= COLUMNS_MAX && total <= line_width_max() + GAP;
}

/* The heads if `row` is NULL. */
static void add_line(struct group *g, const size_t *width, const size_t *row, struct dr_str *out)
{
    const size_t count = json_array_size(g->columns);
    for (size_t k = 0; k < count; k++) {
        const char *logical = dr_json_get_string(json_array_get(g->columns, k), "logical");
        const bool is_number = strcmp(logical, "integer") == 0 || strcmp(logical, "decimal") == 0;
        const json_t *text = row == nullptr ? name_at(g, k) : cell_at(g, *row, k);
        dr_print_cell(out, visible(text, &g->scratch), k + 1 < count || is_number ? width[k] : 0,
                      is_number);
        dr_str_add(out, k + 1 < count ? "  " : "\n");
    }
}

static void add_record(struct group *g, size_t row, struct dr_str *out)
{
    size_t width = 0;
    for (size_t k = 0; k < json_array_size(g->columns); k++) {
        width = widen(g, width, name_at(g, k));
    }
    for (size_t k = 0; k < json_array_size(g->columns); k++) {
        dr_str_add(out, "  ");
        dr_print_cell(out, visible(name_at(g, k), &g->scratch), width, false);
        dr_str_addf(out, "  %s\n", visible(cell_at(g, row, k), &g->scratch));
    }
}

static void add_group(struct group *g, struct dr_str *out)
{
    size_t width[COLUMNS_MAX] = {};
    const bool is_table = fits_in_lines(g, width);
    if (is_table) {
        add_line(g, width, nullptr, out);
    }
    for (size_t i = g->from; i < g->upto; i++) {
        if (is_table) {
            add_line(g, width, &i, out);
        } else {
            dr_str_add(out, i > g->from ? "\n" : "");
            add_record(g, i, out);
        }
    }
}

static const json_t *columns_of(const json_t *tables, const json_t *name)
{
    for (size_t i = 0; i < json_array_size(tables); i++) {
        if (json_equal(json_object_get(json_array_get(tables, i), "table"), name)) {
            return json_object_get(json_array_get(tables, i), "columns");
        }
    }
    return nullptr;
}

void dr_cli_print_rows(const json_t *tables, const json_t *rows, struct dr_str *out)
{
    struct group g = {.rows = rows};
    for (; g.from < json_array_size(rows); g.from = g.upto) {
        const json_t *name = json_object_get(json_array_get(rows, g.from), "table");
        const char *part = dr_json_get_string(json_array_get(rows, g.from), "part");
        while (json_equal(json_object_get(json_array_get(rows, g.upto), "table"), name) &&
               strcmp(dr_json_get_string(json_array_get(rows, g.upto), "part"), part) == 0) {
            g.upto++;
        }
        g.columns = columns_of(tables, name);
        dr_str_addc(out, '\n');
        if (part[0] != '\0') {
            dr_str_addf(out, "%s, %s:\n", part, visible(name, &g.scratch));
        } else if (json_array_size(tables) > 1) {
            dr_str_addf(out, "%s:\n", visible(name, &g.scratch));
        }
        add_group(&g, out);
    }
    dr_str_fini(&g.scratch);
}

void dr_cli_print_row(const json_t *row, struct dr_str *out)
{
    DR_AUTO(json) json_t *rows = json_pack("[O]", row);
    struct group g = {.columns = json_object_get(row, "columns"), .rows = rows};
    add_record(&g, 0, out);
    dr_str_fini(&g.scratch);
}
