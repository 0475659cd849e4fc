/* SPDX-License-Identifier: Apache-2.0 */
/* JSON Lines: one object for each row. */
#include "archive/export/format_private.h"
#include "archive/rows/cell.h"

static void destroy(void *state)
{
    if (state != nullptr) {
        dr_cells_fini(state);
        dr_free(state);
    }
}

static enum dr_code begin(const struct dr_archived_table *table, struct dr_rows *rows,
                          const struct dr_export_options *options, void **state_out,
                          struct dr_str *out, struct dr_err *err)
{
    struct dr_cells *cells = dr_malloc(sizeof *cells);
    dr_cells_init(cells, table);
    *state_out = cells;
    return DR_OK;
}

static enum dr_code add(void *state, const struct dr_archived_row *row, struct dr_str *out,
                        struct dr_err *err)
{
    dr_cells_add_row_json(state, row->value, out);
    dr_str_addc(out, '\n');
    return DR_OK;
}

const struct dr_export_format dr_export_jsonl = {
    .name = "jsonl",
    .media_type = "application/x-ndjson",
    .begin = begin,
    .add = add,
    .destroy = destroy,
};
