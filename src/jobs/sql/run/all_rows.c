/* SPDX-License-Identifier: Apache-2.0 */
/* Recognizes an UPDATE that has not lost its WHERE, because it is meant for every row. Each of its
 * values leaves a row as it is unless the row needs the change. Pure. */
#include "jobs/sql/run/statement_private.h"
#include "sql/table/table.h"

/* ---- replacements ---- */

static bool is_text_literal(const struct rewriting *r, const struct dr_node *n)
{
    return n != nullptr && n->upto == n->from + 1 &&
           *dr_syntax_token(r->syntax, n->from).at == '\'';
}

/* The first argument if the expression is replace(argument, 'a', 'b'), or NULL. */
static const struct dr_node *replaced_in(const struct rewriting *r, const struct dr_node *value)
{
    const struct dr_node *call = dr_node_sole(r->syntax, value, DR_NODE_CALL);
    if (call == nullptr || !dr_syntax_is(r->syntax, call->name, "replace") ||
        call->first == nullptr) {
        return nullptr;
    }
    const struct dr_node *from = call->first->next;
    return is_text_literal(r, from) && is_text_literal(r, from->next) ? call->first : nullptr;
}

/* As in "body = replace(replace(body, 'a', 'b'), 'c', 'd')", for a column of texts. */
static bool replaces_text(const struct rewriting *r, const struct dr_node *assignment)
{
    const char *name = dr_syntax_name(r->syntax, assignment->first->name);
    const struct dr_sql_column *target = dr_sql_table_column(r->table, name);
    const struct dr_node *value = replaced_in(r, assignment->last);
    while (replaced_in(r, value) != nullptr) {
        value = replaced_in(r, value);
    }
    const struct dr_node *column = dr_node_sole(r->syntax, value, DR_NODE_COLUMN);
    return target != nullptr && target->logical == DR_LOGICAL_TEXT && column != nullptr &&
           dr_syntax_is_named(r->syntax, column->name, name);
}

/* ---- recounts ---- */

static bool is_of_target(const struct rewriting *r, const struct dr_node *column)
{
    return dr_node_table_of(r->syntax, column) == r->part->target;
}

/* A name without a table could be the target's. */
static bool is_of_partner(const struct rewriting *r, const struct dr_node *column)
{
    if (dr_syntax_qualifier(r->syntax, column->name) != DR_NO_TOKEN) {
        return !is_of_target(r, column);
    }
    return dr_sql_table_column(r->table, dr_syntax_name(r->syntax, column->name)) == nullptr;
}

/* As in "c.post = posts.id". */
static bool ties_to_target(const struct rewriting *r, const struct dr_node *term)
{
    const struct dr_node *a = term->first, *b = term->last;
    if (!dr_node_equates_columns(r->syntax, term)) {
        return false;
    }
    return is_of_target(r, a) ? is_of_partner(r, b) : is_of_target(r, b) && is_of_partner(r, a);
}

/* As in "n = (SELECT count(*) FROM c WHERE c.post = posts.id)". Any other query gives NULL to the
 * rows without a partner, which is the usual accident of a lost WHERE. */
static bool counts_partners(const struct rewriting *r, const struct dr_node *assignment)
{
    const struct dr_node *query = dr_node_sole(r->syntax, assignment->last, DR_NODE_QUERY);
    const struct dr_node *select = dr_node_child(query, DR_NODE_SELECT);
    const struct dr_node *item = dr_node_child(dr_node_child(select, DR_NODE_ITEMS), DR_NODE_ITEM);
    const struct dr_node *where = dr_node_child(select, DR_NODE_WHERE);
    /* A later clause, such as GROUP BY, may leave the query without a row. */
    if (item == nullptr || item->next != nullptr || where == nullptr ||
        query->first != query->last || where != select->last) {
        return false;
    }
    const struct dr_node *call = dr_node_sole(r->syntax, item->first, DR_NODE_CALL);
    if (call == nullptr || !dr_syntax_is(r->syntax, call->name, "count") ||
        dr_node_child(call, DR_NODE_OVER) != nullptr) {
        return false;
    }
    struct dr_nodes terms = {};
    dr_nodes_add_terms(r->syntax, &terms, where->first);
    for (size_t i = 0; i < terms.count; i++) {
        if (ties_to_target(r, terms.at[i])) {
            return true;
        }
    }
    return false;
}

bool all_rows_are_meant(const struct rewriting *r)
{
    for (size_t i = 0; i < r->assignments.count; i++) {
        const struct dr_node *assignment = r->assignments.at[i];
        if (!replaces_text(r, assignment) && !counts_partners(r, assignment)) {
            return false;
        }
    }
    return r->assignments.count > 0 && r->sources.count == 1;
}
