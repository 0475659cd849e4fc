/* SPDX-License-Identifier: Apache-2.0 */
/* Any text as a statement, an expression and a list of assignments, in each dialect. It gets a tree
 * or an error. Children lie inside their parent, in the order of the text. The tree's size is
 * linear in the text's, and its depth is limited. A name stands for a node of the right kind. */
#include "fuzz/harness.h"
#include "sql/parse/parse.h"

constexpr int NODES_PER_TOKEN_MAX = 5;
constexpr int NODES_PER_LEVEL_MAX = 10;

static bool is_absent_or_inside(long token, const struct dr_node *n)
{
    return token == DR_NO_TOKEN || (n->from <= token && token < n->upto);
}

static void check_names(const struct dr_syntax *s, const struct dr_node *n)
{
    must(is_absent_or_inside(n->name, n));
    must(is_absent_or_inside(n->alias, n));
    must(is_absent_or_inside(n->columns, n));
    must(n->name == DR_NO_TOKEN || dr_syntax_is_named(s, n->name, dr_syntax_name(s, n->name)));
    if (n->kind == DR_NODE_COLUMN) {
        const struct dr_node *table = dr_node_table_of(s, n);
        must(n->name != DR_NO_TOKEN && (table == nullptr || table->kind == DR_NODE_TABLE));
    } else if (n->kind == DR_NODE_TABLE) {
        const struct dr_node *cte = dr_node_cte_of(s, n);
        must(cte == nullptr || (cte->kind == DR_NODE_CTE && cte->first != nullptr));
    }
}

/* Returns the number of nodes. */
static long check_node(const struct dr_syntax *s, const struct dr_node *n, int depth)
{
    must(0 <= n->from && n->from <= n->upto && n->upto <= s->count);
    must(depth <= (DR_SYNTAX_DEPTH_MAX + 1) * NODES_PER_LEVEL_MAX);
    must(n->kind != DR_NODE_UNKNOWN || n->first == nullptr);
    check_names(s, n);
    long count = 1;
    long position = n->from;
    DR_NODE_CHILDREN (child, n) {
        must(child->parent == n && (child->next != nullptr || child == n->last));
        must(position <= child->from && child->upto <= n->upto);
        position = child->upto;
        count += check_node(s, child, depth + 1);
    }
    return count;
}

static bool check_tree(const struct dr_syntax *s, enum dr_code rc, struct dr_err *err)
{
    const bool is_read = is_ok(rc, err);
    must(is_read || s->root->kind == DR_NODE_UNKNOWN);
    long count = check_node(s, s->root, 0);
    must(count <= (s->count + 1) * NODES_PER_TOKEN_MAX);
    DR_NODE_ALL (n, s->root) {
        count--;
    }
    must(count == 0);
    return is_read;
}

FUZZ_HARNESS(sql_parse, 1000)
{
    const enum dr_dialect dialect = (enum dr_dialect)(fuzz_hash(in) % DR_SQL_DIALECTS);
    struct dr_syntax s;
    struct dr_err err = {};
    (void)check_tree(&s, dr_syntax_read_assignments(dialect, in->text, in->arena, &s, &err), &err);
    (void)check_tree(&s, dr_syntax_read_expression(dialect, in->text, in->arena, &s, &err), &err);
    struct dr_nodes terms = {};
    dr_nodes_add_terms(&s, &terms, s.root);
    for (size_t i = 1; i < terms.count; i++) {
        must(terms.at[i - 1]->upto <= terms.at[i]->from);
    }
    return check_tree(&s, dr_syntax_read_statement(dialect, in->text, in->arena, &s, &err), &err);
}
