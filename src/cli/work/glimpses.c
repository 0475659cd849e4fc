/* SPDX-License-Identifier: Apache-2.0 */
/* Shows the rows that the checks of a file have read. The command's thread. */
#include "engine/operation/glimpses.h"

#include "base/json_build.h"
#include "cli/invocation/served.h"
#include "cli/invocation/streams.h"
#include "cli/output/output.h"
#include "cli/work/work.h"
#include "engine/plan/columns.h"

static const char *visible(const json_t *text, struct dr_str *scratch)
{
    dr_str_clear(scratch);
    dr_cli_add_visible(text, scratch);
    return json_is_string(text) ? dr_str_text(scratch) : "NULL";
}

static bool fits_in_line(const size_t *width, size_t columns)
{
    size_t total = 0;
    for (size_t i = 0; i < columns; i++) {
        total += strlen("  ") + width[i];
    }
    return dr_layout_line_width() == 0 || total <= dr_layout_line_width();
}

/* One value a line, as for archived rows. */
static void add_records(const json_t *glimpse, struct dr_str *out)
{
    DR_AUTO(json) json_t *columns = json_array();
    const json_t *rows = json_object_get(glimpse, "rows");
    for (size_t i = 0; i < json_array_size(json_array_get(rows, 0)); i++) {
        json_t *name = json_array_get(json_object_get(glimpse, "columns"), i);
        dr_json_push(&columns,
                     json_pack("{s:o}", "name",
                               name != nullptr ? json_incref(name) : json_sprintf("%zu", i + 1)));
    }
    DR_JSON_EACH (cells, rows) {
        DR_AUTO(json) json_t *row = json_pack("{s:O, s:O}", "columns", columns, "cells", cells);
        dr_str_add(out, cells != json_array_get(rows, 0) ? "\n" : "");
        dr_cli_print_row(row, out);
    }
}

static void add_rows(const json_t *glimpse, struct dr_str *out)
{
    DR_AUTO(str) struct dr_str scratch = {};
    DR_AUTO(json) json_t *rows = json_copy(json_object_get(glimpse, "rows"));
    const size_t count = json_array_size(rows), columns = json_array_size(json_array_get(rows, 0));
    DR_AUTO(free) size_t *width = dr_calloc(columns + 1, sizeof *width);
    dr_str_addf(out, "%s%zu row%s\n", dr_json_get_flag(glimpse, "has_more") ? "the first " : "",
                count, count == 1 ? "" : "s");
    if (dr_json_get_length(glimpse, "columns") > 0) {
        (void)json_array_insert(rows, 0, json_object_get(glimpse, "columns"));
    }
    DR_JSON_EACH (row, rows) {
        for (size_t i = 0; i < columns; i++) {
            const size_t own = dr_print_width(visible(json_array_get(row, i), &scratch));
            width[i] = own > width[i] ? own : width[i];
        }
    }
    if (!fits_in_line(width, columns)) {
        add_records(glimpse, out);
        return;
    }
    DR_JSON_EACH (row, rows) {
        for (size_t i = 0; i < columns; i++) {
            dr_str_add(out, "  ");
            dr_print_cell(out, visible(json_array_get(row, i), &scratch),
                          i + 1 < columns ? width[i] : 0, false);
        }
        dr_str_addc(out, '\n');
    }
}

json_t *dr_cli_take_glimpses(struct dr_cli *c, int64_t op_id)
{
    struct dr_err ignored = {};
    DR_AUTO(json) json_t *list = dr_glimpses_take(op_id);
    if (json_array_size(list) == 0) {
        return nullptr;
    }
    if (dr_cli_need(c, DR_ROLE_ROWS, "", &ignored) != DR_OK ||
        dr_cli_audit_rows(c, op_id, &ignored) != DR_OK) {
        dr_cli_say(c, "the rows of the checks are shown only to a role that may read archives");
        return nullptr;
    }
    return json_incref(list);
}

void dr_cli_print_glimpses(const json_t *list)
{
    DR_AUTO(str) struct dr_str text = {};
    DR_JSON_EACH (glimpse, list) {
        const json_t *error = json_object_get(glimpse, "error");
        dr_str_addf(&text, "line %d: ", (int)dr_json_get_integer(glimpse, "line"));
        if (json_object_get(glimpse, "rows") != nullptr) {
            add_rows(glimpse, &text);
            continue;
        }
        dr_cli_add_visible(error != nullptr ? error : json_object_get(glimpse, "text"), &text);
        dr_str_addc(&text, '\n');
    }
    dr_cli_write(dr_str_text(&text), stdout);
    (void)fflush(stdout);
}
