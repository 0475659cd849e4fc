/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the keys in a text: one a line, or in columns of a CSV file. It refuses to guess which
 * column is meant. Pure. */
#include <ctype.h>
#include <string.h>
#include <strings.h>

#include "base/text.h"
#include "store/sql_selection/sql_selection_private.h"

enum { TITLE_ROWS_MAX = 20 };

static const char no_break_space[] = "\xc2\xa0";

struct csv {
    struct selection_list *list;
    const char *at;
    size_t line, next_line; /* of the row that was read, and of `at` */
    char separator;         /* '\n': a line is one cell */
    struct dr_str cells;    /* of the row, each with a NUL */
    size_t count, filled;   /* its cells, and those up to the last that is not empty */
    bool is_broken;         /* a quote is not closed, or text follows it */
    size_t position[DR_KEY_PARTS_MAX];
    size_t width; /* cells that a row may fill */
};

/* ---- rows ---- */

static const char *skip_blanks(const struct csv *c, const char *at)
{
    while (*at != c->separator &&
           (*at == ' ' || *at == '\t' || strncmp(at, no_break_space, 2) == 0)) {
        at += 1 + (*at == no_break_space[0]);
    }
    return at;
}

/* ="007" is how a text of digits is kept from a spreadsheet's conversions. */
static void read_cell(struct csv *c)
{
    const char *at = skip_blanks(c, c->at);
    const char stops[] = {c->separator, '\n', '\0'};
    if (*at != '"' && strncmp(at, "=\"", 2) != 0) {
        const char *end = c->at = at + strcspn(at, stops);
        while (end > at && (end[-1] == ' ' || end[-1] == '\t' ||
                            (end - at > 1 && strncmp(end - 2, no_break_space, 2) == 0))) {
            end -= 1 + (end[-1] == no_break_space[1]);
        }
        dr_str_addn(&c->cells, at, (size_t)(end - at));
        return;
    }
    for (at += 1 + (*at == '='); *at != '\0' && (*at != '"' || at[1] == '"');
         at += 1 + (*at == '"')) {
        c->next_line += *at == '\n';
        dr_str_addc(&c->cells, *at);
    }
    c->at = *at == '\0' ? at : skip_blanks(c, at + 1);
    c->is_broken = c->is_broken || *at == '\0' || strcspn(c->at, stops) > 0;
    c->at += strcspn(c->at, stops);
}

/* Skips empty rows. False at the end. */
static bool read_row(struct csv *c)
{
    for (c->filled = 0; c->filled == 0 && *c->at != '\0' && !c->is_broken && !c->cells.is_short;) {
        char end = '\0';
        dr_str_clear(&c->cells);
        c->line = c->next_line++;
        c->count = 0;
        do {
            const size_t before = c->cells.len;
            read_cell(c);
            c->count++;
            c->filled = c->cells.len > before ? c->count : c->filled;
            dr_str_addc(&c->cells, '\0');
            end = *c->at;
            c->at += end != '\0';
        } while (end != '\n' && end != '\0');
    }
    return c->filled > 0 && !c->is_broken && !c->cells.is_short;
}

static const char *cell_at(const struct csv *c, size_t position)
{
    const char *cell = c->cells.data;
    if (position >= c->count) {
        return "";
    }
    for (; position > 0; position--) {
        cell += strlen(cell) + 1;
    }
    return cell;
}

static bool is_key_row(const struct csv *c)
{
    bool is_so = true;
    for (uint32_t k = 0; k < c->list->parts; k++) {
        is_so = is_so && selection_list_doubt(c->list, k, cell_at(c, c->position[k])) == NULL;
    }
    return is_so;
}

/* ---- the header ---- */

/* "Order ID" is order_id. */
static bool is_heading(const char *cell, const char *name)
{
    for (;; cell++, name++) {
        cell += strspn(cell, " _-");
        name += strspn(name, " _-");
        if (*cell == '\0' || tolower((unsigned char)*cell) != tolower((unsigned char)*name)) {
            return *cell == *name;
        }
    }
}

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
        const char *cell = c->cells.data;
        size_t found = 0;
        for (size_t i = 0; i < c->count; i++, cell += strlen(cell) + 1) {
            if (*cell != '\0' && is_heading(cell, name)) {
                c->position[k] = i;
                found++;
            }
        }
        if (found != 1 || given_position(l, k) > 0) {
            return false;
        }
    }
    c->width = c->count;
    return true;
}

static void go_to(struct csv *c, const struct csv *start, char separator)
{
    c->at = start->at;
    c->next_line = start->next_line;
    c->separator = separator;
    c->is_broken = false;
    memcpy(c->position, start->position, sizeof c->position);
}

/* Leaves the reader after the header. Title rows may stand above it, but keys may not. */
static bool find_header(struct csv *c, const struct csv *start, const char *separators)
{
    for (; *separators != '\0'; separators++) {
        bool has_keys = false;
        go_to(c, start, *separators);
        for (int row = 0; row < TITLE_ROWS_MAX && read_row(c); row++) {
            const bool is_key = is_key_row(c);
            if (is_header(c) && (c->count > 1 ? true : !has_keys && separators[1] == '\0')) {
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
        const char *cell = cell_at(c, c->position[k]);
        has_letters =
            has_letters && (isalpha((unsigned char)*cell) || (unsigned char)*cell >= 0x80);
        for (uint32_t i = 0; l->heading[k] == NULL && *cell != '\0' && i < l->table->column_count;
             i++) {
            const struct dr_sql_column *other = &l->table->column[i];
            if (other != l->column[k] && is_heading(cell, other->name)) {
                return dr_fail(err, DR_INPUT,
                               "list of keys, line %zu: the heading is %s, but the keys would be "
                               "compared with %s; give --keys-column %s, or --keys-column %s=%s",
                               c->line, other->name, l->column[k]->name, other->name,
                               l->column[k]->name, other->name);
            }
        }
    }
    *is_skipped_out =
        has_letters && !is_key_row(c) && strpbrk(cell_at(c, c->position[0]), "0123456789") == NULL;
    if (*is_skipped_out && l->heading[0] == NULL) {
        l->warning = dr_arena_printf(
            l->arena, "line %zu of the list, \"%.60s\", is taken for a heading of %s", c->line,
            cell_at(c, 0), l->column[0]->name);
        return l->warning == NULL ? dr_fail_nomem(err) : DR_OK;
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
    } while (!(read_row(c) && c->count > 1) && *separators != '\0');
    enum dr_code rc = c->filled == 0 || c->filled > c->width || c->is_broken || c->cells.is_short
                          ? DR_OK
                          : skip_other_header(c, &is_skipped, err);
    if (!is_skipped) {
        go_to(c, start, c->separator);
    }
    return rc;
}

/* ---- the keys ---- */

static enum dr_code add_row(struct csv *c, bool has_header, struct dr_err *err)
{
    struct selection_list *l = c->list;
    const char *cell[DR_KEY_PARTS_MAX] = {0};
    bool is_empty = true;
    if (c->filled > c->width && has_header) {
        return dr_fail(
            err, DR_INPUT,
            "list of keys, line %zu: %zu cells, but the header has %zu; put a value with "
            "\"%c\" in double quotes",
            c->line, c->filled, c->width, c->separator);
    }
    if (c->filled > c->width) {
        return dr_fail(
            err, DR_INPUT,
            "list of keys, line %zu: %zu cells, and no header names one column %s; choose "
            "with --keys-column %s=HEADING or %s=NUMBER",
            c->line, c->filled, l->column[0]->name, l->column[0]->name, l->column[0]->name);
    }
    for (uint32_t k = 0; k < l->parts; k++) {
        cell[k] = cell_at(c, c->position[k]);
        is_empty = is_empty && *cell[k] == '\0';
    }
    if (is_empty && l->warning == NULL) {
        l->warning = dr_arena_printf(
            l->arena, "rows of the list without a key are skipped, first in line %zu", c->line);
        return l->warning == NULL ? dr_fail_nomem(err) : DR_OK;
    }
    /* Files that were joined repeat their header. */
    const bool is_repeated =
        has_header &&
        is_heading(cell[0], l->heading[0] != NULL ? l->heading[0] : l->column[0]->name) &&
        (c->count > 1 || !is_key_row(c));
    return is_empty || is_repeated ? DR_OK : selection_list_add(l, cell, "line", c->line, err);
}

enum dr_code selection_csv_read(struct selection_list *l, const char *text, struct dr_err *err)
{
    char *clean = NULL;
    char separators[] = "\t;,|\n";
    enum dr_code rc = dr_text_decode("list of keys", text, strlen(text), &clean, err);
    if (rc != DR_OK) {
        return rc;
    }
    struct csv start = {.list = l, .at = clean, .next_line = 1};
    const char *hint = clean + (*clean == '"');
    if (strncasecmp(hint, "sep=", 4) == 0 && strcspn(hint + 4, "\"\n") <= 1) {
        separators[0] = strcspn(hint + 4, "\"\n") == 0 ? '\t' : hint[4]; /* a tab was trimmed */
        separators[1] = '\0';
        start.at += strcspn(clean, "\n");
    }
    for (uint32_t k = 0; k < l->parts; k++) {
        start.position[k] = given_position(l, k) > 0 ? given_position(l, k) - 1 : k;
    }
    struct csv c = start;
    const bool has_header = find_header(&c, &start, separators);
    rc = has_header ? DR_OK : begin_without_header(&c, &start, separators, err);
    while (rc == DR_OK && read_row(&c)) {
        rc = add_row(&c, has_header, err);
    }
    if (rc == DR_OK && c.cells.is_short) {
        rc = dr_fail_nomem(err);
    } else if (rc == DR_OK && c.is_broken) {
        rc = dr_fail(err, DR_INPUT,
                     "list of keys, line %zu: a double quote is not closed at the end of its cell",
                     c.line);
    }
    dr_str_fini(&c.cells);
    dr_free(clean);
    return rc;
}
