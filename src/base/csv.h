/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the rows of a CSV file as spreadsheets save it. The text is that of base/text.h. Pure. */
#pragma once

#include "base/json.h"
#include "base/str.h"

/* In the order in which a reader should try them. */
#define DR_CSV_SEPARATORS "\t;,|\n"

/* Release `cells` with dr_str_fini. */
struct dr_csv {
    const char *at;
    size_t line, next_line; /* of the row that was read, and of `at` */
    char separator;         /* '\n': a line is one cell */
    struct dr_str cells;    /* of the row, each with a NUL */
    size_t count, filled;   /* its cells, and those up to the last that is not empty */
    bool is_broken;         /* a quote is not closed, or text follows it */
};

/* A reader without a separator. A first line "sep=;" is skipped, and shortens `separators`. */
struct dr_csv dr_csv_begin(const char *text, char *separators);
/* Skips empty rows. False at the end and at a broken quote. */
bool dr_csv_next(struct dr_csv *c);
const char *dr_csv_cell(const struct dr_csv *c, size_t position); /* "" after the last */
/* "Order ID" is order_id. */
bool dr_csv_is_heading(const char *cell, const char *name);
/* A file's text for a job. Bytes that are not UTF-8 become U+FFFD, which a reader refuses in the
 * cells that it uses. NULL if a text is not UTF-8. */
json_t *dr_csv_text_json(const char *text);
