/* SPDX-License-Identifier: Apache-2.0 */
/* Prints text in columns. No state. */
#include "engine/plan/columns.h"

#include <string.h>

#include "base/unicode.h"

constexpr int TAB_WIDTH = 4;
constexpr int INDENT_MIN = 6;

size_t dr_print_width_of(const char *text, size_t bytes)
{
    size_t width = 0;
    for (size_t at = 0, used = 0; at < bytes; at += used) {
        used = 1;
        width +=
            (unsigned char)text[at] < 0x80 ? 1 : dr_unicode_width(text + at, bytes - at, &used);
    }
    return width;
}

size_t dr_print_width(const char *text)
{
    return dr_print_width_of(text, strlen(text));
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

/* Bytes of the longest beginning of a text that fits into `width`. */
static size_t bytes_within(const char *text, size_t width)
{
    const size_t bytes = strlen(text);
    size_t at = 0;
    for (size_t used = 0; at < bytes; at += used) {
        const size_t own = dr_unicode_width(text + at, bytes - at, &used);
        if (own > width) {
            break;
        }
        width -= own;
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
        const size_t bytes = bytes_within(text, width - 3);
        add_clean(out, text, bytes);
        dr_str_add(out, "...");
        add_blanks(out, width - 3 - dr_print_width_of(text, bytes));
    } else {
        add_clean(out, text, strlen(text));
    }
    add_blanks(out, is_number ? 0 : blanks);
}

static size_t width_of_last_line(const struct dr_str *out)
{
    const char *text = dr_str_text(out);
    const char *line_end = memrchr(text, '\n', out->len);
    return dr_print_width(line_end == nullptr ? text : line_end + 1);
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

/* Points `text` to the cells. */
static bool fill_row(dr_print_row_fn *fill, void *arg, uint64_t row, struct dr_str *cell,
                     const char **text)
{
    for (size_t i = 0; i <= DR_COLUMNS_MAX; i++) {
        dr_str_clear(&cell[i]);
    }
    const bool is_good = fill(arg, row, cell);
    for (size_t i = 0; i <= DR_COLUMNS_MAX; i++) {
        text[i] = dr_str_text(&cell[i]);
    }
    return is_good;
}

bool dr_print_columns(const struct dr_column *column, size_t count, uint64_t rows,
                      dr_print_row_fn *fill, void *arg, struct dr_str *out)
{
    struct dr_str cell[DR_COLUMNS_MAX + 1] = {};
    const char *text[DR_COLUMNS_MAX + 1];
    struct dr_layout layout;
    bool is_good = true;
    dr_layout_init(&layout, column, count);
    for (uint64_t row = 0; is_good && row < rows; row++) {
        is_good = fill_row(fill, arg, row, cell, text);
        dr_layout_measure(&layout, text);
    }
    dr_layout_fit(&layout);
    dr_str_addc(out, '\n');
    dr_layout_add_heads(&layout, out);
    for (uint64_t row = 0; is_good && row < rows; row++) {
        is_good = fill_row(fill, arg, row, cell, text);
        dr_layout_add_row(&layout, text, out);
        dr_str_add(out, text[count]);
    }
    dr_layout_add_footer(&layout, out);
    for (size_t i = 0; i <= DR_COLUMNS_MAX; i++) {
        dr_str_fini(&cell[i]);
    }
    return is_good;
}
