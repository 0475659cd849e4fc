/* SPDX-License-Identifier: Apache-2.0 */
/* In MariaDB and MySQL, "day IS NULL" finds the zero dates of a column that is NOT NULL. That holds
 * only directly below the ANDs of a WHERE, and in MariaDB below its ORs too. drover's statements do
 * not always put the condition there, so the comparison is written out. Pure. */
#include <string.h>

#include "sql/select/select_private.h"

static bool has_zero_for_null(const struct dr_syntax *s, const struct dr_sql_table *t, long name)
{
    for (uint32_t k = 0; k < t->column_count; k++) {
        const struct dr_sql_column *c = &t->column[k];
        if (dr_syntax_is_named(s, name, c->name)) {
            return !c->is_nullable &&
                   (c->logical == DR_LOGICAL_DATE || c->logical == DR_LOGICAL_TIMESTAMP);
        }
    }
    return false;
}

/* The column of "column IS NULL" or "ISNULL(column)"; NULL for any other term. */
static const struct dr_node *tested_column(const struct dr_syntax *s, const struct dr_node *term)
{
    const struct dr_node *call = dr_node_sole(s, term, DR_NODE_CALL), *first = term->first;
    if (call != nullptr && dr_syntax_is(s, call->name, "isnull")) {
        return dr_node_sole(s, call->first, DR_NODE_COLUMN);
    }
    const bool is_test = first != nullptr && first->kind == DR_NODE_COLUMN &&
                         first->from == term->from && first->upto + 2 == term->upto &&
                         dr_syntax_is(s, first->upto, "is") &&
                         dr_syntax_is(s, first->upto + 1, "null");
    return is_test ? first : nullptr;
}

/* Appends the terms that test such a column to `found`, in the order of the text. */
static void find_tests(const struct dr_syntax *s, const struct dr_sql_table *t, bool is_mysql,
                       const struct dr_node *expression, struct dr_nodes *found)
{
    const struct dr_node *n = dr_node_unwrap(s, expression);
    if (n->kind == DR_NODE_TERM) {
        const struct dr_node *column = tested_column(s, n);
        if (column != nullptr && has_zero_for_null(s, t, column->name)) {
            dr_nodes_add(s, found, n);
        }
    } else if (n->kind == DR_NODE_AND || (n->kind == DR_NODE_OR && !is_mysql &&
                                          dr_syntax_find(s, n->from, n->upto, "xor") == n->upto)) {
        DR_NODE_CHILDREN (child, n) {
            find_tests(s, t, is_mysql, child, found);
        }
    }
}

const char *selection_spell_zero_dates(const struct dr_sql_table *t, bool is_mysql,
                                       const char *where, struct dr_arena *a)
{
    if (t->dialect != DR_SQL_MARIADB || strcasestr(where, "null") == nullptr) {
        return where;
    }
    const struct dr_syntax s = dr_syntax_of(t->dialect, where, a);
    DR_AUTO(str) struct dr_str out = {};
    struct dr_nodes found = {};
    const char *rest = where;
    find_tests(&s, t, is_mysql, s.root, &found);
    for (size_t i = 0; i < found.count; i++) {
        const struct dr_node *term = found.at[i], *column = tested_column(&s, term);
        const struct dr_sql_token last = s.token[term->upto - 1];
        dr_str_addf(&out, "%.*s%s = 0", (int)(s.token[term->from].at - rest), rest,
                    dr_syntax_text(&s, column->from, column->upto));
        rest = last.at + last.len;
    }
    return dr_arena_printf(a, "%s%s", dr_str_text(&out), rest);
}
