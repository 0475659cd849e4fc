/* SPDX-License-Identifier: Apache-2.0 */
/* What the first rows of a table say about a link. These calls only read, and block. `url` may be a
 * store's name. */
#pragma once

#include "base/json.h"

/* Measures [{"database", "child", "column", "table", "references": its column}] on the first rows
 * of each child. Each gains how many different values were "sampled", and how many were "found" in
 * the table, unless the store cannot tell. An adapter's `outline` gets them with a NULL database.
 *
 * In SQL a link may lack "references", and may have "parent_database", "is_number" (values below 1
 * stand for nobody) and "texts": [COLUMN]. It also gains the number of "rows", and how many of them
 * are "filled", have "different" values, and are filled "with_text". For numbers, "neighbours" says
 * for how many the table has the next smaller one, or 2 for 1. Where it has those, it has any. */
DR_MUST enum dr_code dr_evidence_measure(const char *url, json_t *links, struct dr_err *err);

struct dr_evidence_query {
    const char *database, *table;
    const json_t *columns;
    const char *filled; /* a column that must not be NULL; or NULL */
    unsigned rows_max;
};
/* The different values of the columns in the first rows of an SQL table, as [[TEXT or null]]. Empty
 * if the table cannot be read. Release it. */
json_t *dr_evidence_values(const char *url, const struct dr_evidence_query *query);
