/* SPDX-License-Identifier: Apache-2.0 */
/* What a condition or a value reads, from its tree. Guards ask here, and search no words. Pure.
 *
 * In a part that the reader does not understand, every name counts as a table, a column and a call,
 * and a subquery counts as negated. */
#pragma once

#include "sql/parse/parse.h"

/* The last parts of names, as positions of tokens. A name may occur more than once. */
struct dr_sql_names {
    long *at;
    size_t count, room;
};

struct dr_syntax_facts {
    struct dr_syntax syntax;
    bool is_understood;
    unsigned subqueries;
    /* Those that may select more once their tables lose rows, such as NOT EXISTS. */
    unsigned negated_subqueries;
    struct dr_sql_names tables; /* and views, but not the queries of a WITH */
    struct dr_sql_names columns, calls;
};

/* Of an expression or of assignments, in a client's form or checked. The text must outlive the
 * facts, which live in the arena. */
struct dr_syntax_facts dr_syntax_facts_of(enum dr_dialect dialect, const char *text,
                                          struct dr_arena *a);
/* Ignores case. */
bool dr_syntax_facts_name(const struct dr_syntax_facts *f, const struct dr_sql_names *names,
                          const char *name);

/* Whether a part of a tree has a subquery. */
bool dr_node_has_subquery(const struct dr_syntax *s, const struct dr_node *top);

/* ---- single questions; `text` may be NULL. A text without a subquery costs no tree. ---- */

bool dr_sql_has_subquery(enum dr_dialect dialect, const char *text);
bool dr_sql_has_negated_subquery(enum dr_dialect dialect, const char *text);
bool dr_sql_reads_table(enum dr_dialect dialect, const char *text, const char *table);
/* For a caller that does not know the dialect: whether it is so in any. */
bool dr_sql_may_have_subquery(const char *text);
bool dr_sql_may_read_table(const char *text, const char *table);
