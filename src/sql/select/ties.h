/* SPDX-License-Identifier: Apache-2.0 */
/* The proof that changing other rows cannot change a term's value for a row. Pure. */
#pragma once

#include "base/json.h"
#include "sql/parse/parse.h"
#include "sql/table/table.h"

#define SELECTION_AGGREGATES                                                                       \
    "min max count sum avg total group_concat string_agg array_agg json_group_array json_arrayagg"

/* Only those rows of a SELECT matter in which `column` equals the column `to` of a chosen row. */
struct selection_narrowing {
    const char *to; /* NULL: all may matter */
    const struct dr_node *column;
};

/* What a token stands for. The proof sets the last two, at the word SELECT. */
struct selection_role {
    bool is_unsteady;                 /* chance or the purge may change its value */
    bool changes;                     /* as a table: the purge changes it */
    bool is_opaque;                   /* as a table: its rows may be those of any other */
    const struct dr_node *definition; /* as a view: a CTE with its query, or NULL */
    unsigned uses;
    struct selection_narrowing narrowing;
};

/* Set the fields up to is_grouped. A term is proven unless it `is_unknown` or `reads_others`. */
struct selection_proof {
    const struct dr_sql_table *table;
    const json_t *links;
    const struct dr_syntax *syntax;
    struct selection_role *role; /* for each token */
    bool *is_grouped; /* for each column: other rows with the same value in it are read */
    bool is_unknown, reads_others;
    bool depends_on_order; /* a window or a limit spans several rows. It implies is_unknown. */
    bool may_be_slow;      /* it does more than look up rows that refer to the row */
    unsigned queries;
};
/* Sets the results in `p`, and adds to is_grouped and to the roles' `uses` and `narrowing`. */
void selection_prove(struct selection_proof *p, const struct dr_node *term);
/* The one link by which rows of a table are deleted, or else reset in a column that the text may
 * read; NULL if there are several. */
const json_t *selection_only_link(const json_t *links, const char *child,
                                  const struct dr_syntax *s);
