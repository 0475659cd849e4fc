/* SPDX-License-Identifier: Apache-2.0 */
/* Prints text in columns. No state. */
#include "engine/plan/columns.h"

#include <assert.h>
#include <string.h>

enum { TAB_WIDTH = 4, INDENT_MIN = 6 };

size_t dr_print_width(const char *text)
{
    size_t count = 0;
    for (const char *at = text; *at != '\0'; at++) {
        count += ((unsigned char)*at & 0xc0) != 0x80;
    }
    return count;
}

static void add_clean(struct dr_str *out, const char *text, size_t bytes)
{
    for (size_t i = 0; i < bytes; i++) {
        unsigned char c = (unsigned char)text[i];
        const bool is_c1 =
            c == 0xc2 && i + 1 < bytes && ((unsigned char)text[i + 1] & 0xe0) == 0x80;
        dr_str_addc(out, c < 0x20 || c == 0x7f || is_c1 ? '?' : text[i]);
        i += is_c1;
    }
}

static void add_blanks(struct dr_str *out, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        dr_str_addc(out, ' ');
    }
}

/* Bytes of the first `characters` of a text. */
static size_t bytes_of_characters(const char *text, size_t characters)
{
    size_t at = 0;
    while (text[at] != '\0' && (characters > 0 || ((unsigned char)text[at] & 0xc0) == 0x80)) {
        characters -= ((unsigned char)text[at] & 0xc0) != 0x80;
        at++;
    }
    return at;
}

/* `text` in a column; what is too long ends in "...". */
void dr_print_cell(struct dr_str *out, const char *text, size_t width, bool is_number)
{
    size_t length = dr_print_width(text);
    size_t blanks = width > length ? width - length : 0;
    add_blanks(out, is_number ? blanks : 0);
    if (length > width && width > 3) {
        add_clean(out, text, bytes_of_characters(text, width - 3));
        dr_str_add(out, "...");
    } else {
        add_clean(out, text, strlen(text));
    }
    add_blanks(out, is_number ? 0 : blanks);
}

static size_t width_of_last_line(const struct dr_str *out)
{
    const char *text = dr_str_text(out);
    const char *line_end = memrchr(text, '\n', out->len);
    return dr_print_width(line_end == NULL ? text : line_end + 1);
}

void dr_print_lines(struct dr_str *out, const char *text)
{
    const size_t width = width_of_last_line(out);
    const size_t indent = width > INDENT_MIN ? width : INDENT_MIN;
    const char *end = text + strlen(text);
    while (end > text && (end[-1] == '\n' || end[-1] == '\r')) {
        end--;
    }
    for (const char *at = text; at < end;) {
        if (*at == '\t') {
            add_blanks(out, TAB_WIDTH);
            at++;
        } else if (*at == '\n' || *at == '\r') {
            dr_str_addc(out, '\n');
            add_blanks(out, indent);
            at += at[0] == '\r' && at[1] == '\n' ? 2 : 1;
        } else {
            const size_t bytes = strcspn(at, "\t\n\r");
            add_clean(out, at, bytes);
            at += bytes;
        }
    }
}

void dr_print_bound(const struct dr_bound *b, const char *open_end, struct dr_str *out)
{
    if (b->parts == 0) {
        dr_str_add(out, open_end);
        return;
    }
    if (b->parts > 1) {
        dr_str_addc(out, '(');
    }
    for (uint32_t i = 0; i < b->parts; i++) {
        if (i > 0) {
            dr_str_add(out, ", ");
        }
        dr_value_print(&b->part[i], out);
    }
    if (b->parts > 1) {
        dr_str_addc(out, ')');
    }
}

void dr_print_count(struct dr_str *out, uint64_t n)
{
    char text[40];
    dr_str_add(out, dr_human_count(n, text, sizeof text));
}

static void widen(const struct dr_column *column, const char *text, size_t *width)
{
    size_t length = dr_print_width(text);
    length = column->width_max > 0 && length > column->width_max ? column->width_max : length;
    *width = length > *width ? length : *width;
}

static bool fill_row(dr_print_row_fn *fill, void *arg, uint64_t row, struct dr_str *cell)
{
    for (size_t i = 0; i <= DR_COLUMNS_MAX; i++) {
        dr_str_clear(&cell[i]);
    }
    return fill(arg, row, cell);
}

/* Prints the heads if `cell` is NULL. */
static void add_row(const struct dr_column *column, size_t count, const size_t *width,
                    const struct dr_str *cell, struct dr_str *out)
{
    for (size_t i = 0; i < count; i++) {
        bool is_last = i + 1 == count;
        const char *text = cell == NULL ? column[i].head : dr_str_text(&cell[i]);
        if (is_last && !column[i].is_number) {
            dr_print_lines(out, text);
        } else {
            dr_print_cell(out, text, width[i], column[i].is_number);
        }
        dr_str_add(out, is_last ? "\n" : "  ");
    }
}

bool dr_print_columns(const struct dr_column *column, size_t count, uint64_t rows,
                      dr_print_row_fn *fill, void *arg, struct dr_str *out)
{
    struct dr_str cell[DR_COLUMNS_MAX + 1] = {0};
    size_t width[DR_COLUMNS_MAX] = {0};
    bool is_good = true;
    assert(count <= DR_COLUMNS_MAX);
    for (uint64_t row = 0; is_good && row < rows; row++) {
        is_good = fill_row(fill, arg, row, cell);
        for (size_t i = 0; i < count; i++) {
            widen(&column[i], column[i].head, &width[i]);
            widen(&column[i], dr_str_text(&cell[i]), &width[i]);
        }
    }
    dr_str_addc(out, '\n');
    add_row(column, count, width, NULL, out);
    for (uint64_t row = 0; is_good && row < rows; row++) {
        is_good = fill_row(fill, arg, row, cell);
        add_row(column, count, width, cell, out);
        dr_str_add(out, dr_str_text(&cell[count]));
    }
    for (size_t i = 0; i <= DR_COLUMNS_MAX; i++) {
        dr_str_fini(&cell[i]);
    }
    return is_good;
}
