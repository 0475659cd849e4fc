/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the keys in a text: one a line, or in columns of a CSV file. It refuses to guess which
 * column is meant. A long text is read in pieces, and the first of them shows its form. */
#include <ctype.h>
#include <string.h>

#include "base/csv.h"
#include "base/long_text.h"
#include "base/text.h"
#include "base/words.h"
#include "data/warning.h"
#include "sql/select/select_private.h"

constexpr int TITLE_ROWS_MAX = 20;

/* The part of the file that is in memory. What is not a key is blanked in it, so lines keep their
 * numbers. */
struct window {
    const json_t *file;
    uint64_t next_piece;
    struct dr_str text;
    bool has_frame, has_comments;
};

struct csv {
    struct selection_list *list;
    struct dr_csv row;
    size_t position[DR_KEY_PARTS_MAX];
    size_t width; /* cells that a row may fill */
};

static bool is_key_row(const struct csv *c)
{
    bool are_keys = true;
    for (uint32_t k = 0; k < c->list->parts; k++) {
        are_keys = are_keys && dr_sql_key_doubt(c->list->table, c->list->column[k],
                                                dr_csv_cell(&c->row, c->position[k])) == nullptr;
    }
    return are_keys;
}

/* ---- the header ---- */

/* The position that the job gives for a column, from 1; 0 if it gives none. */
static uint64_t given_position(const struct selection_list *l, uint32_t k)
{
    uint64_t number = 0;
    return l->heading[k] != nullptr && dr_parse_u64(l->heading[k], &number) ? number : 0;
}

/* Sets the positions if the row names each column, and does so once. */
static bool is_header(struct csv *c)
{
    const struct selection_list *l = c->list;
    for (uint32_t k = 0; k < l->parts; k++) {
        const char *name = l->heading[k] != nullptr ? l->heading[k] : l->column[k]->name;
        const char *cell = c->row.cells.data;
        size_t found = 0;
        for (size_t i = 0; i < c->row.count; i++, cell += strlen(cell) + 1) {
            if (*cell != '\0' && dr_csv_is_heading(cell, name)) {
                c->position[k] = i;
                found++;
            }
        }
        if (found != 1 || given_position(l, k) > 0) {
            return false;
        }
    }
    c->width = c->row.count;
    return true;
}

static void go_to(struct csv *c, const struct csv *start, char separator)
{
    c->row.at = start->row.at;
    c->row.next_line = start->row.next_line;
    c->row.separator = separator;
    c->row.is_broken = false;
    memcpy(c->position, start->position, sizeof c->position);
}

/* Leaves the reader after the header. Title rows may stand above it, but keys may not. */
static bool find_header(struct csv *c, const struct csv *start, const char *separators)
{
    for (; *separators != '\0'; separators++) {
        bool has_keys = false;
        go_to(c, start, *separators);
        for (int row = 0; row < TITLE_ROWS_MAX && dr_csv_next(&c->row); row++) {
            const bool is_key = is_key_row(c);
            if (is_header(c) && (c->row.count > 1 ? true : !has_keys && separators[1] == '\0')) {
                return true;
            }
            memcpy(c->position, start->position, sizeof c->position);
            has_keys = has_keys || is_key;
        }
    }
    return false;
}

/* Whether the first row is a heading that cannot be mistaken for a key or for another column. */
static enum dr_code skip_other_header(struct csv *c, bool *is_skipped_out, struct dr_err *err)
{
    struct selection_list *l = c->list;
    bool has_letters = true;
    for (uint32_t k = 0; k < l->parts; k++) {
        const char *cell = dr_csv_cell(&c->row, c->position[k]);
        has_letters =
            has_letters && (isalpha((unsigned char)*cell) || (unsigned char)*cell >= 0x80);
        for (uint32_t i = 0;
             l->heading[k] == nullptr && *cell != '\0' && i < l->table->column_count; i++) {
            const struct dr_sql_column *other = &l->table->column[i];
            if (other != l->column[k] && dr_csv_is_heading(cell, other->name)) {
                return dr_fail(err, DR_INPUT,
                               "list of keys, line %zu: the heading is %s, but the keys would be "
                               "compared with %s; give --keys-column %s, or --keys-column %s=%s",
                               c->row.line, other->name, l->column[k]->name, other->name,
                               l->column[k]->name, other->name);
            }
        }
    }
    *is_skipped_out = has_letters && !is_key_row(c) &&
                      strpbrk(dr_csv_cell(&c->row, c->position[0]), "0123456789") == nullptr;
    if (*is_skipped_out && l->heading[0] == nullptr) {
        dr_warn(l->warnings, DR_WARN_READ_AS,
                "line %zu of the list, \"%.60s\", is taken for a heading of %s", c->row.line,
                dr_csv_cell(&c->row, 0), l->column[0]->name);
    }
    return DR_OK;
}

/* Without a header a row has just the key's columns, unless the job gives their positions. */
static enum dr_code begin_without_header(struct csv *c, const struct csv *start,
                                         const char *separators, struct dr_err *err)
{
    const struct selection_list *l = c->list;
    bool is_skipped = false;
    c->width = l->parts;
    for (uint32_t k = 0; k < l->parts; k++) {
        c->width = given_position(l, k) > 0 ? SIZE_MAX : c->width;
        if (l->heading[k] != nullptr && given_position(l, k) == 0) {
            return dr_fail(err, DR_INPUT,
                           "list of keys: no header has exactly one column \"%.80s\"",
                           l->heading[k]);
        }
    }
    do { /* a bar is common in ids, so only a header can make it the separator */
        separators += *separators == '|' && separators[1] != '\0';
        go_to(c, start, *separators++);
    } while (!(dr_csv_next(&c->row) && c->row.count > 1) && *separators != '\0');
    enum dr_code rc = c->row.filled == 0 || c->row.filled > c->width || c->row.is_broken
                          ? DR_OK
                          : skip_other_header(c, &is_skipped, err);
    if (!is_skipped) {
        go_to(c, start, c->row.separator);
    }
    return rc;
}

/* ---- the keys ---- */

static enum dr_code add_row(struct csv *c, bool has_header, struct dr_err *err)
{
    struct selection_list *l = c->list;
    const char *cell[DR_KEY_PARTS_MAX] = {};
    bool is_empty = true;
    if (c->row.filled > c->width && has_header) {
        return dr_fail(
            err, DR_INPUT,
            "list of keys, line %zu: %zu cells, but the header has %zu; put a value with "
            "\"%c\" in double quotes",
            c->row.line, c->row.filled, c->width, c->row.separator);
    }
    if (c->row.filled > c->width) {
        return dr_fail(
            err, DR_INPUT,
            "list of keys, line %zu: %zu cells, and no header names one column %s; choose "
            "with --keys-column %s=HEADING or %s=NUMBER",
            c->row.line, c->row.filled, l->column[0]->name, l->column[0]->name, l->column[0]->name);
    }
    for (uint32_t k = 0; k < l->parts; k++) {
        cell[k] = dr_csv_cell(&c->row, c->position[k]);
        is_empty = is_empty && *cell[k] == '\0';
    }
    if (is_empty && !l->has_empty_keys) {
        l->has_empty_keys = true;
        dr_warn(l->warnings, DR_WARN_NOT_FOUND,
                "rows of the list without a key are skipped, first in line %zu", c->row.line);
    }
    /* Files that were joined repeat their header. */
    const bool is_repeated =
        has_header &&
        dr_csv_is_heading(cell[0], l->heading[0] != nullptr ? l->heading[0] : l->column[0]->name) &&
        (c->row.count > 1 || !is_key_row(c));
    return is_empty || is_repeated ? DR_OK : selection_list_add(l, cell, "line", c->row.line, err);
}

/* ---- lists that are not CSV ---- */

static char *next_line(char *line)
{
    line += strcspn(line, "\n");
    return line + (*line != '\0');
}

/* "----+----" */
static bool is_rule(const char *line)
{
    return strspn(line, "-+ ") == strcspn(line, "\n") && strspn(line, "-+") >= 2;
}

/* "(3 rows)" or "3 rows in set (0.01 sec)" */
static bool is_footer(const char *line)
{
    const char *number = line + (*line == '(');
    const char *after = number + strspn(number, "0123456789");
    return after > number && dr_starts_with(after, " row") &&
           after[strcspn(after, "\n") - 1] == ')';
}

/* The tables that psql, mysql and sqlite3 print. */
static void blank_frame(char *text)
{
    for (char *line = text; *line != '\0'; line = next_line(line)) {
        if (is_rule(line) || is_footer(line)) {
            memset(line, ' ', strcspn(line, "\n"));
        }
    }
}

/* "#17" may be an id as well as a comment, so it stays and is refused. */
static void blank_comments(char *text)
{
    for (char *line = text; *line != '\0'; line = next_line(line)) {
        char *sign = line + strcspn(line, "#\"|\n");
        if (*sign == '#' && !dr_is_digit(sign[1]) &&
            (sign == line || isblank((unsigned char)sign[-1]))) {
            memset(sign, ' ', strcspn(sign, "\n"));
        }
    }
}

/* "17, 23, 1042". Without the spaces it could be one number, or one row of an export. */
static void split_only_line(char *text)
{
    char *line = text + strspn(text, " \n");
    const char *rest = next_line(line);
    while (rest[strspn(rest, " \n")] == '\0' && (line = strstr(line, ", ")) != nullptr) {
        *line = '\n';
    }
}

/* ---- the file ---- */

static bool has_more(const struct window *w)
{
    return w->next_piece < dr_long_text_piece_count(w->file);
}

static enum dr_code append_piece(struct window *w, struct dr_err *err)
{
    DR_AUTO(free) char *piece = nullptr;
    DR_AUTO(free) char *clean = nullptr;
    DR_TRY(dr_long_text_read(w->file, w->next_piece++, &piece, err));
    DR_TRY(dr_text_decode("list of keys", piece, strlen(piece), &clean, err));
    if (w->has_frame) {
        blank_frame(clean);
    }
    if (w->has_comments) {
        blank_comments(clean);
    }
    dr_str_add(&w->text, clean);
    return DR_OK;
}

static enum dr_code rewind_window(struct window *w, struct dr_err *err)
{
    w->next_piece = 0;
    dr_str_clear(&w->text);
    return append_piece(w, err);
}

/* Drops the text before `kept`, and reads on. The rest at least doubles, or a quote that is never
 * closed would take quadratic time. */
static enum dr_code move_window(struct window *w, const char *kept, struct dr_err *err)
{
    const size_t kept_bytes = strlen(kept);
    memmove(w->text.data, kept, kept_bytes + 1);
    w->text.len = kept_bytes;
    do {
        DR_TRY(append_piece(w, err));
    } while (has_more(w) && w->text.len < 2 * kept_bytes);
    return DR_OK;
}

static enum dr_code add_rows(struct csv *c, struct window *w, bool has_header, struct dr_err *err)
{
    for (;;) {
        const char *row_start = c->row.at;
        const size_t line = c->row.next_line;
        if (dr_csv_next(&c->row)) {
            DR_TRY(add_row(c, has_header, err));
            continue;
        }
        if (*c->row.at != '\0' || !has_more(w)) {
            return DR_OK;
        }
        if (c->row.is_broken) { /* a quoted cell may go on in the next piece */
            c->row.at = row_start;
            c->row.next_line = line;
            c->row.is_broken = false;
        }
        DR_TRY(move_window(w, c->row.at, err));
        c->row.at = w->text.data;
    }
}

/* The window has the first piece. */
static enum dr_code read_rows(struct selection_list *l, struct window *w, struct dr_err *err)
{
    char separators[] = DR_CSV_SEPARATORS;
    struct csv start = {.list = l, .row = dr_csv_begin(w->text.data, separators)};
    for (uint32_t k = 0; k < l->parts; k++) {
        start.position[k] = given_position(l, k) > 0 ? given_position(l, k) - 1 : k;
    }
    struct csv c = start;
    const bool has_header = find_header(&c, &start, separators);
    enum dr_code rc = has_header ? DR_OK : begin_without_header(&c, &start, separators, err);
    if (rc == DR_OK) {
        rc = add_rows(&c, w, has_header, err);
    }
    if (rc == DR_OK && c.row.is_broken) {
        rc = dr_fail(err, DR_INPUT,
                     "list of keys, line %zu: a double quote is not closed at the end of its cell",
                     c.row.line);
    }
    dr_str_fini(&c.row.cells);
    return rc;
}

static void dr_auto_window(struct window *w)
{
    dr_str_fini(&w->text);
}

/* A key may contain # or a comma, so they get their other meaning only where CSV fails. */
enum dr_code selection_csv_read(struct selection_list *l, const json_t *file, struct dr_err *err)
{
    DR_AUTO(window) struct window w = {.file = file};
    DR_TRY(rewind_window(&w, err));
    char *first = w.text.data;
    const bool is_text = dr_sql_key_doubt(l->table, l->column[0], "#") == nullptr;
    w.has_frame = !is_text || (*first == '+' && is_rule(first)) ||
                  (*first == ' ' && is_rule(next_line(first)));
    if (w.has_frame) {
        blank_frame(first);
    }
    const enum dr_code rc = read_rows(l, &w, err);
    if (rc != DR_INPUT || is_text) {
        return rc;
    }
    dr_err_clear(err);
    selection_list_reset(l);
    w.has_comments = true;
    DR_TRY(rewind_window(&w, err));
    if (l->parts == 1 && l->heading[0] == nullptr && !has_more(&w)) {
        split_only_line(w.text.data);
    }
    return read_rows(l, &w, err);
}
