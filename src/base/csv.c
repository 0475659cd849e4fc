/* SPDX-License-Identifier: Apache-2.0 */
/* Splits a text into rows and cells. Pure. */
#include "base/csv.h"

#include <ctype.h>
#include <string.h>
#include <strings.h>

#include "base/unicode.h"

static const char no_break_space[] = "\xc2\xa0";

struct dr_csv dr_csv_begin(const char *text, char *separators)
{
    const char *hint = text + (*text == '"');
    if (strncasecmp(hint, "sep=", 4) == 0 && strcspn(hint + 4, "\"\n") <= 1) {
        separators[0] = strcspn(hint + 4, "\"\n") == 0 ? '\t' : hint[4]; /* a tab was trimmed */
        separators[1] = '\0';
        text += strcspn(text, "\n");
    }
    return (struct dr_csv){.at = text, .next_line = 1};
}

static const char *skip_blanks(const struct dr_csv *c, const char *at)
{
    while (*at != c->separator &&
           (*at == ' ' || *at == '\t' || strncmp(at, no_break_space, 2) == 0)) {
        at += 1 + (*at == no_break_space[0]);
    }
    return at;
}

/* ="007" is how a text of digits is kept from a spreadsheet's conversions. */
static void read_cell(struct dr_csv *c)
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

bool dr_csv_next(struct dr_csv *c)
{
    for (c->filled = 0; c->filled == 0 && *c->at != '\0' && !c->is_broken;) {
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
    return c->filled > 0 && !c->is_broken;
}

const char *dr_csv_cell(const struct dr_csv *c, size_t position)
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

bool dr_csv_is_heading(const char *cell, const char *name)
{
    for (;; cell++, name++) {
        cell += strspn(cell, " _-");
        name += strspn(name, " _-");
        if (*cell == '\0' || tolower((unsigned char)*cell) != tolower((unsigned char)*name)) {
            return *cell == *name;
        }
    }
}

json_t *dr_csv_text_json(const char *text)
{
    DR_AUTO(str) struct dr_str valid = {};
    for (size_t at = 0, len = strlen(text); at < len; at++) {
        const size_t bytes = dr_unicode_valid_bytes(text + at, len - at);
        dr_str_addn(&valid, text + at, bytes);
        at += bytes;
        dr_str_add(&valid, at < len ? "\xef\xbf\xbd" : "");
    }
    return json_string(dr_str_text(&valid));
}
