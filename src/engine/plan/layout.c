/* SPDX-License-Identifier: Apache-2.0 */
/* Fits a table into a terminal without cutting a value, because people paste names and numbers.
 *
 * A table that is too wide first goes without its minor columns, and says so. Then its widest
 * columns become narrower. Prose is broken between words there. Any other value that exceeds its
 * column is printed whole, and its row goes on in the next line, as in df:
 *
 *     OP  STATUS  TARGET                 ITEMS
 *      2  done    public.events_of_the_last_year
 *                                        1,200
 *
 * So only a value that is wider than the terminal itself exceeds it. The width is the only state,
 * and each thread has its own. */
#include "engine/plan/layout.h"

#include <assert.h>
#include <stdint.h>
#include <string.h>

#include "base/words.h"
#include "engine/plan/columns.h"

/* Columns of text are narrowed to ROOMY_WIDTH before any is left out, and further only after that.
 */
constexpr int GAP = 2;
constexpr int ROOMY_WIDTH = 24;
constexpr int TIGHT_WIDTH = 12;
constexpr int NARROWEST = 4;

static thread_local size_t line_width;

void dr_layout_set_line_width(size_t width)
{
    line_width = width;
}

size_t dr_layout_line_width(void)
{
    return line_width;
}

/* --- widths ----------------------------------------------------------------------------------- */

static size_t head_width(const struct dr_column *column)
{
    return column->head != nullptr ? dr_print_width(column->head) : 0;
}

void dr_layout_init(struct dr_layout *l, const struct dr_column *column, size_t count)
{
    assert(count <= DR_COLUMNS_MAX);
    *l = (struct dr_layout){.column = column, .count = count};
    for (size_t i = 0; i < count; i++) {
        const size_t head = head_width(&column[i]);
        l->width[i] = head > column[i].width_min ? head : column[i].width_min;
        l->shortest[i] = SIZE_MAX;
    }
}

static size_t shown_width(const struct dr_column *column, const char *text)
{
    const size_t width = dr_print_width(text);
    return column->width_max > 0 && width > column->width_max ? column->width_max : width;
}

void dr_layout_measure(struct dr_layout *l, const char *const *cell)
{
    for (size_t i = 0; i < l->count; i++) {
        const size_t width = shown_width(&l->column[i], cell[i]);
        l->width[i] = width > l->width[i] ? width : l->width[i];
        l->shortest[i] = width < l->shortest[i] ? width : l->shortest[i];
    }
}

/* How narrow a column becomes if text is held to `cap`. A roomy column stays wide enough for one of
 * its values, so that not every row needs a second line. */
static size_t narrowed_width(const struct dr_layout *l, size_t i, size_t cap)
{
    const struct dr_column *column = &l->column[i];
    if (cap == ROOMY_WIDTH && !column->is_prose && l->shortest[i] > cap &&
        l->shortest[i] <= line_width / 2) {
        cap = l->shortest[i];
    }
    if (head_width(column) > cap) {
        cap = head_width(column);
    }
    return column->is_number || l->width[i] < cap ? l->width[i] : cap;
}

/* By how much the table is too wide if text is held to `cap`. */
static size_t excess(const struct dr_layout *l, size_t cap)
{
    size_t total = 0;
    for (size_t i = 0; i < l->count; i++) {
        total += l->is_dropped[i] ? 0 : GAP + narrowed_width(l, i, cap);
    }
    return total > line_width + GAP ? total - line_width - GAP : 0;
}

/* The column that can give up the most, or l->count if none can. */
static size_t find_slackest(const struct dr_layout *l, size_t cap)
{
    size_t found = l->count;
    size_t most = 0;
    for (size_t i = 0; i < l->count; i++) {
        const size_t slack = l->is_dropped[i] ? 0 : l->width[i] - narrowed_width(l, i, cap);
        if (slack > most) {
            found = i;
            most = slack;
        }
    }
    return found;
}

/* Takes what is needed from as few columns as possible. */
static void narrow(struct dr_layout *l, size_t cap)
{
    while (excess(l, SIZE_MAX) > 0) {
        const size_t i = find_slackest(l, cap);
        if (i == l->count) {
            return;
        }
        const size_t slack = l->width[i] - narrowed_width(l, i, cap);
        const size_t needed = excess(l, SIZE_MAX);
        l->width[i] -= needed < slack ? needed : slack;
    }
}

void dr_layout_fit(struct dr_layout *l)
{
    if (line_width == 0) {
        return;
    }
    for (unsigned order = 1; order <= l->count && excess(l, ROOMY_WIDTH) > 0; order++) {
        for (size_t i = 0; i < l->count; i++) {
            l->is_dropped[i] = l->is_dropped[i] || l->column[i].drop_order == order;
        }
    }
    narrow(l, ROOMY_WIDTH);
    narrow(l, TIGHT_WIDTH);
    narrow(l, NARROWEST);
}

/* --- rows ------------------------------------------------------------------------------------- */

struct pen {
    struct dr_str *out;
    size_t at; /* the width of the line so far */
};

static void end_line(struct pen *pen)
{
    dr_str_addc(pen->out, '\n');
    pen->at = 0;
}

/* Moves to where a text of that width begins: at `from`, or as near to it as the line allows. */
static void move_to(struct pen *pen, size_t from, size_t width)
{
    const size_t earliest = pen->at == 0 ? 0 : pen->at + GAP;
    if (line_width == 0) {
        from = from > earliest ? from : earliest;
    } else if (from + width > line_width) {
        from = width < line_width ? line_width - width : 0;
    }
    if (from < earliest) {
        end_line(pen);
    }
    dr_str_addf(pen->out, "%*s", (int)(from - pen->at), "");
    pen->at = from + width;
}

/* A suggested command counts as one word, so that it can be pasted. */
static size_t word_bytes(const char *text)
{
    return strcspn(text, dr_starts_with(text, "drover ") ? ",;\r\n" : " \t\r\n");
}

/* Moves the words that fit into `width` from *text to `line`, but at least one. */
static void take_words(const char **text, size_t width, struct dr_str *line)
{
    const char *start = *text;
    const char *end = start + word_bytes(start);
    for (;;) {
        const char *word = end + strspn(end, " \t");
        const char *next = word + word_bytes(word);
        if (next == word || dr_print_width_of(start, (size_t)(next - start)) > width) {
            break;
        }
        end = next;
    }
    for (const char *at = start; at < end; at++) {
        dr_str_addc(line, *at == '\t' ? ' ' : *at);
    }
    *text = end + strspn(end, " \t\r\n");
}

/* Prints as much of *text as belongs into this line, and moves *text past it. */
static void add_cell(const struct dr_layout *l, size_t i, size_t from, const char **text,
                     struct pen *pen)
{
    const struct dr_column *column = &l->column[i];
    DR_AUTO(str) struct dr_str piece = {};
    if (column->is_prose && line_width > 0) {
        take_words(text, l->width[i], &piece);
    } else {
        dr_str_add(&piece, *text);
        *text = "";
    }
    const size_t width = shown_width(column, dr_str_text(&piece));
    const size_t indent = column->is_number && width < l->width[i] ? l->width[i] - width : 0;
    move_to(pen, from + indent, width);
    if (i + 1 == l->count && !column->is_number && column->width_max == 0) {
        dr_print_lines(pen->out, dr_str_text(&piece));
    } else {
        dr_print_cell(pen->out, dr_str_text(&piece), width, false);
    }
}

void dr_layout_add_row(const struct dr_layout *l, const char *const *cell, struct dr_str *out)
{
    const char *rest[DR_COLUMNS_MAX] = {};
    struct pen pen = {.out = out};
    memcpy((void *)rest, (const void *)cell, l->count * sizeof *rest);
    for (bool has_rest = true; has_rest;) {
        size_t from = 0;
        has_rest = false;
        for (size_t i = 0; i < l->count; i++) {
            if (l->is_dropped[i]) {
                continue;
            }
            if (rest[i][0] != '\0') {
                add_cell(l, i, from, &rest[i], &pen);
            }
            has_rest = has_rest || rest[i][0] != '\0';
            from += l->width[i] + GAP;
        }
        end_line(&pen);
    }
}

void dr_layout_add_heads(const struct dr_layout *l, struct dr_str *out)
{
    const char *head[DR_COLUMNS_MAX] = {};
    if (l->count == 0 || l->column[0].head == nullptr) {
        return;
    }
    for (size_t i = 0; i < l->count; i++) {
        head[i] = l->column[i].head;
    }
    dr_layout_add_row(l, head, out);
}

void dr_layout_add_footer(const struct dr_layout *l, struct dr_str *out)
{
    DR_AUTO(str) struct dr_str text = {};
    for (size_t i = 0; i < l->count; i++) {
        if (l->is_dropped[i]) {
            dr_str_add(&text, text.len == 0 ? "(a wider terminal also shows " : ", ");
            dr_str_add(&text, l->column[i].head);
        }
    }
    if (text.len > 0) {
        const struct dr_column prose = {.is_prose = true};
        const struct dr_layout footer = {.column = &prose, .count = 1, .width = {line_width}};
        dr_str_addc(&text, ')');
        dr_layout_add_row(&footer, (const char *[]){dr_str_text(&text)}, out);
    }
}
