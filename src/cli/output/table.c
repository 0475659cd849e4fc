/* SPDX-License-Identifier: Apache-2.0 */
/* Prints tables on standard output, and finds the width that they may have. Main thread, or that
 * of a client's connection. */
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include "cli/output/output.h"

constexpr int WIDTH_DEFAULT = 80;
constexpr size_t PAGE_BYTES = 256 * 1024;

static bool is_line_width(uint64_t width)
{
    return width >= DR_LINE_WIDTH_MIN && width <= DR_LINE_WIDTH_MAX;
}

void dr_cli_choose_line_width(void)
{
    struct winsize size = {};
    uint64_t named = 0;
    const char *columns = getenv("COLUMNS");
    if (ioctl(STDOUT_FILENO, TIOCGWINSZ, &size) == 0 && is_line_width(size.ws_col)) {
        dr_layout_set_line_width(size.ws_col);
    } else if (columns != nullptr && dr_parse_u64(columns, &named) && is_line_width(named)) {
        dr_layout_set_line_width(named);
    } else {
        dr_layout_set_line_width(isatty(STDOUT_FILENO) != 0 ? WIDTH_DEFAULT : 0);
    }
}

void dr_cli_put_columns(const struct dr_column *columns, size_t count, json_t *list,
                        dr_print_row_fn *fill)
{
    DR_AUTO(str) struct dr_str out = {};
    dr_print_columns(columns, count, json_array_size(list), fill, list, &out);
    if (out.len > 0) {
        dr_cli_write(out.data + 1, stdout); /* without the table's empty first line */
    }
}

/* --- a table whose rows come one by one ------------------------------------------------------- */

void dr_cli_table_init(struct dr_cli_table *t, const struct dr_column *columns, size_t count)
{
    *t = (struct dr_cli_table){};
    dr_layout_init(&t->layout, columns, count);
}

void dr_auto_cli_table(struct dr_cli_table *t)
{
    if (t->page.len > 0) { /* a listing that fails half way still shows what it has found */
        dr_cli_table_finish(t);
    }
    for (size_t i = 0; i <= DR_COLUMNS_MAX; i++) {
        dr_str_fini(&t->cell[i]);
    }
    dr_str_fini(&t->page);
}

/* Points `cell` to the row at that offset of the page. Returns the offset of the next row. */
static size_t read_row(const struct dr_cli_table *t, size_t at, const char **cell)
{
    for (size_t i = 0; i <= t->layout.count; i++) {
        cell[i] = t->page.data + at;
        at += strlen(cell[i]) + 1;
    }
    return at;
}

/* The first page decides the layout. */
static void put_page(struct dr_cli_table *t)
{
    const char *cell[DR_COLUMNS_MAX + 1] = {};
    struct dr_str out = {};
    if (!t->has_begun) {
        for (size_t at = 0; at < t->page.len;) {
            at = read_row(t, at, cell);
            dr_layout_measure(&t->layout, cell);
        }
        dr_layout_fit(&t->layout);
        dr_layout_add_heads(&t->layout, &out);
        t->has_begun = true;
    }
    for (size_t at = 0; at < t->page.len;) {
        at = read_row(t, at, cell);
        dr_layout_add_row(&t->layout, cell, &out);
        dr_str_add(&out, cell[t->layout.count]);
    }
    dr_str_clear(&t->page);
    dr_cli_put_text(&out);
}

void dr_cli_table_end_row(struct dr_cli_table *t)
{
    for (size_t i = 0; i <= t->layout.count; i++) {
        const char *text = dr_str_text(&t->cell[i]);
        dr_str_addn(&t->page, text, strlen(text) + 1);
        dr_str_clear(&t->cell[i]);
    }
    if (t->page.len >= PAGE_BYTES) {
        put_page(t);
    }
}

void dr_cli_table_finish(struct dr_cli_table *t)
{
    struct dr_str footer = {};
    put_page(t);
    dr_layout_add_footer(&t->layout, &footer);
    dr_cli_put_text(&footer);
    (void)fflush(stdout);
}
