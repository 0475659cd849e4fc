/* SPDX-License-Identifier: Apache-2.0 */
/* Builds and searches the tree, and finds what its names stand for. Pure. */
#include "base/array.h"
#include "sql/parse/parse_private.h"

struct dr_node *syntax_add(const struct dr_syntax *s, struct dr_node *parent,
                           enum dr_node_kind kind, long from, long upto)
{
    struct dr_node *n = dr_arena_alloc(s->arena, sizeof *n);
    *n = (struct dr_node){.kind = kind,
                          .from = from < upto ? from : upto,
                          .upto = upto,
                          .name = DR_NO_TOKEN,
                          .alias = DR_NO_TOKEN,
                          .columns = DR_NO_TOKEN,
                          .parent = parent};
    if (parent == nullptr) {
        return n;
    }
    if (parent->last == nullptr) {
        parent->first = n;
    } else {
        ((struct dr_node *)parent->last)->next = n;
    }
    parent->last = n;
    return n;
}

const struct dr_node *dr_node_child(const struct dr_node *n, enum dr_node_kind kind)
{
    DR_NODE_CHILDREN (child, n) {
        if (child->kind == kind) {
            return child;
        }
    }
    return nullptr;
}

const struct dr_node *dr_node_above(const struct dr_node *n, enum dr_node_kind kind)
{
    do {
        n = n == nullptr ? nullptr : n->parent;
    } while (n != nullptr && n->kind != kind);
    return n;
}

const struct dr_node *dr_node_after(const struct dr_node *top, const struct dr_node *n)
{
    if (n == nullptr || n->first != nullptr) {
        return n == nullptr ? nullptr : n->first;
    }
    while (n != top && n->next == nullptr) {
        n = n->parent;
    }
    return n == top ? nullptr : n->next;
}

const struct dr_node *dr_node_find(const struct dr_node *top, enum dr_node_kind kind)
{
    DR_NODE_ALL (n, top) {
        if (n->kind == kind) {
            return n;
        }
    }
    return nullptr;
}

bool dr_node_contains(const struct dr_node *top, const struct dr_node *n)
{
    while (n != nullptr && n != top) {
        n = n->parent;
    }
    return n != nullptr;
}

/* The operand if the expression has no other token than it, and a subquery's parentheses. */
static const struct dr_node *only_operand(const struct dr_node *expression)
{
    const struct dr_node *n = expression->first;
    if (expression->kind != DR_NODE_TERM || n == nullptr) {
        return nullptr;
    }
    const long margin = n->kind == DR_NODE_QUERY ? 1 : 0;
    return n->from - margin == expression->from && n->upto + margin == expression->upto ? n
                                                                                        : nullptr;
}

const struct dr_node *dr_node_unwrap(const struct dr_syntax *s, const struct dr_node *expression)
{
    while (expression != nullptr) {
        const struct dr_node *list = only_operand(expression);
        if (list == nullptr || list->kind != DR_NODE_LIST || !dr_syntax_is(s, list->from, "(") ||
            list->first == nullptr || list->first != list->last) {
            break;
        }
        expression = list->first;
    }
    return expression;
}

const struct dr_node *dr_node_sole(const struct dr_syntax *s, const struct dr_node *expression,
                                   enum dr_node_kind kind)
{
    const struct dr_node *n =
        expression == nullptr ? nullptr : only_operand(dr_node_unwrap(s, expression));
    return n != nullptr && n->kind == kind ? n : nullptr;
}

bool dr_node_equates_columns(const struct dr_syntax *s, const struct dr_node *expression)
{
    if (expression == nullptr || expression->kind != DR_NODE_TERM || expression->first == nullptr) {
        return false;
    }
    const struct dr_node *left = expression->first, *right = expression->last;
    return left->kind == DR_NODE_COLUMN && right->kind == DR_NODE_COLUMN &&
           left->from == expression->from && dr_syntax_is(s, left->upto, "=") &&
           right->from == left->upto + 1 && right->upto == expression->upto;
}

void dr_nodes_add(const struct dr_syntax *s, struct dr_nodes *list, const struct dr_node *n)
{
    dr_array_grow(s->arena, &list->at, sizeof(void *), list->count, &list->room);
    list->at[list->count++] = n;
}

void dr_nodes_add_terms(const struct dr_syntax *s, struct dr_nodes *list,
                        const struct dr_node *condition)
{
    const struct dr_node *n = dr_node_unwrap(s, condition);
    if (n == nullptr) {
        return;
    }
    if (n->kind != DR_NODE_AND) {
        dr_nodes_add(s, list, n);
        return;
    }
    DR_NODE_CHILDREN (term, n) {
        dr_nodes_add_terms(s, list, term);
    }
}

/* ---- names ---- */

long dr_node_label(const struct dr_node *table)
{
    if (table == nullptr) {
        return DR_NO_TOKEN;
    }
    const struct dr_node *call = dr_node_child(table, DR_NODE_CALL);
    const long name = call != nullptr ? call->name : table->name;
    return table->alias != DR_NO_TOKEN ? table->alias : name;
}

/* A lateral query or a function does not see its own alias. */
static bool is_defined_by(const struct dr_node *table, const struct dr_node *column)
{
    const struct dr_node *rows = table->first;
    return rows != nullptr && (rows->kind == DR_NODE_QUERY || rows->kind == DR_NODE_CALL) &&
           rows->from <= column->from && column->from < rows->upto;
}

static const struct dr_node *find_table(const struct dr_syntax *s, const struct dr_node *tables,
                                        const struct dr_node *column, const char *label)
{
    DR_NODE_CHILDREN (table, tables) {
        if (dr_syntax_is_named(s, dr_node_label(table), label) && !is_defined_by(table, column)) {
            return table;
        }
        const struct dr_node *inner =
            find_table(s, dr_node_child(table, DR_NODE_FROM), column, label);
        if (inner != nullptr) {
            return inner;
        }
    }
    return nullptr;
}

/* The node whose tables are visible in `n`, if any. ORDER BY sees those of its query's SELECT. */
static const struct dr_node *scope_at(const struct dr_node *n)
{
    const bool is_order_of_query = n->kind == DR_NODE_ORDER && n->parent->kind == DR_NODE_QUERY;
    return is_order_of_query ? dr_node_child(n->parent, DR_NODE_SELECT) : n;
}

/* A derived table and a CTE do not see the tables of the statement that has them. */
static bool hides_tables(const struct dr_node *n)
{
    return n->kind == DR_NODE_WITH || (n->kind == DR_NODE_QUERY && n->parent != nullptr &&
                                       n->parent->kind == DR_NODE_TABLE && !n->parent->is_lateral);
}

const struct dr_node *dr_node_table_of(const struct dr_syntax *s, const struct dr_node *column)
{
    const long qualifier = column == nullptr ? DR_NO_TOKEN : dr_syntax_qualifier(s, column->name);
    if (qualifier == DR_NO_TOKEN) {
        return nullptr;
    }
    const char *label = dr_syntax_name(s, qualifier);
    bool is_hidden = false;
    for (const struct dr_node *n = column; n != nullptr; n = n->parent) {
        const struct dr_node *scope = scope_at(n);
        const bool has_tables =
            scope != nullptr && (scope->kind == DR_NODE_SELECT || scope->kind == DR_NODE_UPDATE ||
                                 scope->kind == DR_NODE_DELETE);
        if (has_tables && !is_hidden) {
            const struct dr_node *table =
                find_table(s, dr_node_child(scope, DR_NODE_TABLES), column, label);
            table = table != nullptr
                        ? table
                        : find_table(s, dr_node_child(scope, DR_NODE_FROM), column, label);
            if (table != nullptr) {
                return table;
            }
        }
        is_hidden = hides_tables(n) || (is_hidden && !has_tables && n->kind != DR_NODE_QUERY);
    }
    return nullptr;
}

const struct dr_node *dr_node_cte_of(const struct dr_syntax *s, const struct dr_node *table)
{
    if (table == nullptr || table->name == DR_NO_TOKEN ||
        dr_syntax_qualifier(s, table->name) != DR_NO_TOKEN) {
        return nullptr;
    }
    const char *name = dr_syntax_name(s, table->name);
    for (const struct dr_node *n = table->parent; n != nullptr; n = n->parent) {
        const struct dr_node *with =
            n->first != nullptr && n->first->kind == DR_NODE_WITH ? n->first : nullptr;
        /* SQLite treats each WITH as recursive. */
        const bool sees_all = with != nullptr && (s->dialect == DR_SQL_SQLITE ||
                                                  dr_syntax_is(s, with->from - 1, "recursive"));
        DR_NODE_CHILDREN (cte, with) {
            if ((sees_all || cte->upto <= table->from) && dr_syntax_is_named(s, cte->name, name)) {
                return cte;
            }
        }
    }
    return nullptr;
}
