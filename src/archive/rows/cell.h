/* SPDX-License-Identifier: Apache-2.0 */
/* A row's values for people and for other programs. docs/guides/archives.md describes the forms.
 * Pure; one thread per struct dr_cells. */
#pragma once

#include "archive/rows/rows.h"
#include "base/charset.h"
#include "base/digits.h"

enum dr_cell_kind {
    DR_CELL_NULL,
    DR_CELL_BOOLEAN,  /* true or false */
    DR_CELL_INTEGER,  /* this and the next two are numbers as JSON writes them */
    DR_CELL_DECIMAL,  /* with all its digits */
    DR_CELL_FLOAT,    /* finite; NaN, Infinity and -Infinity are TEXT */
    DR_CELL_TEXT,     /* valid UTF-8; also dates, and instants with their zone */
    DR_CELL_BYTES,    /* the bytes themselves */
    DR_CELL_BAD_TEXT, /* the bytes of a text that cannot be converted to Unicode */
};

struct dr_cell {
    enum dr_cell_kind kind;
    const char *data; /* never NULL, and not terminated */
    size_t len;
};

/* Converts the values of one table, and keeps its buffers between them. */
struct dr_cells {
    const struct dr_archived_table *table;
    bool is_mysql; /* or MariaDB */
    struct dr_charsets charsets;
    struct dr_str text;
    struct dr_str names; /* the columns' names as JSON, each with a NUL after it */
    char digits[DR_DIGITS_BYTES];
};
void dr_cells_init(struct dr_cells *c, const struct dr_archived_table *table); /* borrows it */
void dr_cells_fini(struct dr_cells *c);                                        /* accepts zeroed */
/* The cell borrows from `value` and from `c`, until the next call. */
struct dr_cell dr_cells_get(struct dr_cells *c, uint32_t column, const struct dr_value *value);
/* Appends a row of the table as JSON, on one line. */
void dr_cells_add_row_json(struct dr_cells *c, const struct dr_value *value, struct dr_str *out);

/* Appends a value as valid UTF-8: text converted from its character set, true or false, numbers
 * with all their digits, an instant with its zone, and bytes as \x00ff. Nothing for NULL. Control
 * characters are not changed. */
void dr_cell_add_text(const struct dr_archived_table *table, uint32_t column,
                      const struct dr_value *value, struct dr_str *out);
/* Appends the row as a line of an export in JSON Lines has it, without the line break. */
void dr_cell_add_row_json(const struct dr_archived_row *row, struct dr_str *out);
/* The same as a tree. What jansson cannot hold exactly differs: an integer above 2^63 - 1 is a
 * string, and JSON with such a number or of more than 2 MiB is {"$json": "its text"}. NULL if a
 * text is not UTF-8. */
json_t *dr_cell_row_json(const struct dr_archived_row *row);
