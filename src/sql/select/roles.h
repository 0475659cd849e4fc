/* SPDX-License-Identifier: Apache-2.0 */
/* An expression with the definitions of its views, and what the catalog says of its names. */
#pragma once

#include "sql/db/script.h"
#include "sql/rows/effects.h"
#include "sql/select/select.h"
#include "sql/select/ties.h"

/* Set the first four fields. All else lives in the arena. */
struct selection_text {
    const struct dr_sql_selection *selection;
    const struct dr_sql_table *table;
    struct dr_arena *arena;
    json_t *doubts; /* an empty object; gets lists of names by what they are, from the .sql files */
    struct dr_syntax syntax;
    const struct dr_node *own; /* the expression itself, without the views */
    /* For each token: the node that has it as its name, or the UNKNOWN that covers it; or NULL. */
    const struct dr_node **named;
    struct selection_role *role;
    bool has_views;
    /* Of a mask or an update: */
    struct dr_sql_changes changes;
    const char *relatives; /* the table's parents and heirs */
};

/* ---- roles.c ---- */

/* Reads a checked expression, or checked assignments, and gives each token its role. Blocks. Fills
 * the rest of `t`, and replaces the contents of t->doubts. */
enum dr_code selection_read_text(struct dr_sqldb *db, const char *text, struct selection_text *t,
                                 struct dr_err *err);
/* These ask about the token at `i`. */
bool selection_may_be_table(const struct selection_text *t, long i);
bool selection_is_view(const struct selection_text *t, long i);
bool selection_is_unsteady_call(const struct selection_text *t, long i);
/* Chance or the session decides its value. */
bool selection_is_unsteady(const struct selection_text *t, long i);
/* A column that the purge may set to NULL: of its own table, or with `is_query` of any. */
bool selection_is_reset(const struct selection_text *t, long i, bool is_query);
/* A table that may lose rows. */
bool selection_may_shrink(const struct selection_text *t, long i);

/* ---- ranks.c ---- */

/* Whether the term only bounds how many of the table's rows are taken, by a LIMIT. */
bool selection_only_limits(const struct selection_text *t, const struct dr_node *term);
/* Whether it stays true while the rows that it selects are deleted, because it ranks them. */
bool selection_ranks_rows(const struct selection_text *t, const struct dr_node *term);

/* ---- changed.c ---- */

/* Sets t->changes and t->relatives. Blocks. */
enum dr_code selection_read_changes(struct dr_sqldb *db, struct selection_text *t,
                                    struct dr_err *err);
/* Whether the token is the job's table, or one of its parents or heirs. */
bool selection_is_own_table(const struct selection_text *t, const struct dr_syntax *s, long i);
/* Whether the token may be a table in which the text reads what the mask or update changes. */
bool selection_reads_changed(const struct selection_text *t, long i);
/* The same for a stored function, and what it calls in turn. Blocks. */
bool selection_calls_reader(struct dr_sql_script *x, const struct selection_text *t,
                            const char *function);
