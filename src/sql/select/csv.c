/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the keys in a text: one a line, or in columns of a CSV file. It refuses to guess which
 * column is meant. Pure. */
#include <ctype.h>
#include <string.h>

#include "base/csv.h"
#include "base/text.h"
#include "base/words.h"
#include "data/warning.h"
#include "sql/select/select_private.h"

enum { TITLE_ROWS_MAX = 20 };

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
                                                dr_csv_cell(&c->row, c->position[k])) == NULL;
    }
    return are_keys;
}

/* ---- the header ---- */

/* The position that the job gives for a column, from 1; 0 if it gives none. */
static uint64_t given_position(const struct selection_list *l, uint32_t k)
{
    uint64_t number = 0;
    return l->heading[k] != NULL && dr_parse_u64(l->heading[k], &number) ? number : 0;
}

/* Sets the positions if the row names each column, and does so once. */
static bool is_header(struct csv *c)
{
    const struct selection_list *l = c->list;
    for (uint32_t k = 0; k < l->parts; k++) {
        const char *name = l->heading[k] != NULL ? l->heading[k] : l->column[k]->name;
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
        for (uint32_t i = 0; l->heading[k] == NULL && *cell != '\0' && i < l->table->column_count;
             i++) {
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
                      strpbrk(dr_csv_cell(&c->row, c->position[0]), "0123456789") == NULL;
    if (*is_skipped_out && l->heading[0] == NULL) {
        dr_warn(l->warnings, DR_WARN_AMBIGUOUS_INPUT,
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
        if (l->heading[k] != NULL && given_position(l, k) == 0) {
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
    const char *cell[DR_KEY_PARTS_MAX] = {0};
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
        dr_csv_is_heading(cell[0], l->heading[0] != NULL ? l->heading[0] : l->column[0]->name) &&
        (c->row.count > 1 || !is_key_row(c));
    return is_empty || is_repeated ? DR_OK : selection_list_add(l, cell, "line", c->row.line, err);
}

static enum dr_code read_rows(struct selection_list *l, const char *clean, struct dr_err *err)
{
    char separators[] = DR_CSV_SEPARATORS;
    struct csv start = {.list = l, .row = dr_csv_begin(clean, separators)};
    for (uint32_t k = 0; k < l->parts; k++) {
        start.position[k] = given_position(l, k) > 0 ? given_position(l, k) - 1 : k;
    }
    struct csv c = start;
    const bool has_header = find_header(&c, &start, separators);
    enum dr_code rc = has_header ? DR_OK : begin_without_header(&c, &start, separators, err);
    while (rc == DR_OK && dr_csv_next(&c.row)) {
        rc = add_row(&c, has_header, err);
    }
    if (rc == DR_OK && c.row.is_broken) {
        rc = dr_fail(err, DR_INPUT,
                     "list of keys, line %zu: a double quote is not closed at the end of its cell",
                     c.row.line);
    }
    dr_str_fini(&c.row.cells);
    return rc;
}

/* ---- lists that are not CSV; what is not a key is blanked, so lines keep their numbers ---- */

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
    while (rest[strspn(rest, " \n")] == '\0' && (line = strstr(line, ", ")) != NULL) {
        *line = '\n';
    }
}

/* A key may contain # or a comma, so they get their other meaning only where CSV fails. */
enum dr_code selection_csv_read(struct selection_list *l, const char *text, struct dr_err *err)
{
    DR_AUTO(free) char *clean = NULL;
    DR_TRY(dr_text_decode("list of keys", text, strlen(text), &clean, err));
    const bool is_text = dr_sql_key_doubt(l->table, l->column[0], "#") == NULL;
    if (!is_text || (*clean == '+' && is_rule(clean)) ||
        (*clean == ' ' && is_rule(next_line(clean)))) {
        blank_frame(clean);
    }
    const enum dr_code rc = read_rows(l, clean, err);
    if (rc != DR_INPUT || is_text) {
        return rc;
    }
    blank_comments(clean);
    if (l->parts == 1 && l->heading[0] == NULL) {
        split_only_line(clean);
    }
    dr_err_clear(err);
    l->literal_count = l->long_count = l->round_count = 0;
    return read_rows(l, clean, err);
}
