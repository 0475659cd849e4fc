/* SPDX-License-Identifier: Apache-2.0 */
/* A query for people's rows: rows_select.c writes its statements, and rows.c runs them. */
#pragma once

#include "archive/rows/cell.h"
#include "jobs/subject_erase/walk/search.h"

constexpr int NO_LOOKUP = -1;

/* A column that is read, and its name in the row. */
struct output {
    const struct dr_sql_column *column;
    const char *name;
    bool is_parsed; /* JSON, or an array as JSON */
};

/* What a query looks for among the rows that earlier erasures have masked. */
struct masked_match {
    struct subject_site *site; /* gets the rows; NULL if they are only shown */
    long lookup;               /* of that site; or else NO_LOOKUP, and these: */
    const char *const *column;
    uint32_t count;
    const json_t *tuples;
    struct dr_set
        joined; /* those tuples as subject_join gives them; subject_masked_keys fills it */
};

struct query {
    struct subject_search *search;
    struct subject_site *site; /* gets the rows; or else `take` does */
    subject_take take;
    void *take_arg;
    const struct dr_sql_table *table;
    long lookup;       /* its position in the site's place, or NO_LOOKUP */
    uint64_t rows_max; /* of each statement; 0: all */
    json_t *spellings; /* as keys of subject_combine: what a lookup that ignores case has found */

    const struct masked_match *masked; /* it reads such rows by their keys; or NULL */

    uint32_t compared_count;
    const struct dr_sql_column *compared[DR_KEY_PARTS_MAX];
    bool is_lowered[DR_KEY_PARTS_MAX]; /* it is compared in small letters */
    bool is_part;                      /* the only value may stand anywhere in the only column */
    bool is_sifted[DR_KEY_PARTS_MAX], has_sifted; /* see subject_rows_are_sifted */

    struct dr_archived_table archived;
    struct dr_cells cells;
    struct output *output;
    size_t output_count, output_room;
    size_t kept_count;      /* the outputs after these are only for comparing */
    uint32_t whole_count;   /* if not 0, all columns come first */
    struct dr_set twins;    /* how often each row without a key has come */
    struct dr_str text, id; /* of the current value and row */
};

/* In SQLite, a column of any type but a number or bytes may hold a text. */
static inline bool is_text(const struct dr_sql_table *t, const struct dr_sql_column *c)
{
    if (c->logical == DR_LOGICAL_TEXT || c->ignores_case) {
        return true;
    }
    const bool is_number = c->logical == DR_LOGICAL_INTEGER || c->logical == DR_LOGICAL_BOOLEAN ||
                           c->logical == DR_LOGICAL_DECIMAL || c->logical == DR_LOGICAL_FLOAT;
    return t->dialect == DR_SQL_SQLITE && !is_number && c->logical != DR_LOGICAL_BINARY;
}

static inline bool is_array(const struct dr_sql_table *t, const struct dr_sql_column *c)
{
    return t->dialect == DR_SQL_POSTGRES && c->base_type[0] == '_';
}

/* PostgreSQL pads a char(n) with blanks. */
static inline void subject_trim_padding(const struct dr_sql_column *c, struct dr_str *text)
{
    while (text->len > 0 && text->data[text->len - 1] == ' ' &&
           strcmp(c->base_type, "bpchar") == 0) {
        text->data[--text->len] = '\0';
    }
}

/* Fills q->output, which the caller frees, and q->kept_count. The key comes first, and then each
 * column of the table that a link or site uses. Fails the search if the login cannot see one. */
void subject_query_choose_outputs(struct query *q);
/* Appends a SELECT up to its WHERE: the whole row if that is wanted, the outputs, and a 1. */
void subject_query_add_select(const struct query *q, struct dr_str *sql);
/* Appends a condition for some of the tuples from `first` on, and returns how many. */
size_t subject_query_add_condition(const struct query *q, const json_t *tuples, size_t first,
                                   struct dr_str *sql);

/* rows.c: replaces `out` by a value as a list of keys takes it. `column` is one of cells->table. */
void subject_cell_text(struct dr_cells *cells, uint32_t column, const struct dr_value *v,
                       struct dr_str *out);

/* earlier_rows.c: a new list with the keys of the table's masked rows whose old values match. May
 * mark s->is_found, and set the table's `has_lost_masked`. */
json_t *subject_masked_keys(struct subject_search *s, const struct dr_sql_table *t,
                            struct masked_match *m);
/* Gives a live row with such a key, and with all its columns, the old values where it still has
 * the masks. Returns whether it is the same row, and matches. Has the same side effects. */
bool subject_masked_restore(struct subject_search *s, const struct dr_sql_table *t,
                            const struct masked_match *m, json_t *row);
