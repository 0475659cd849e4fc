/* SPDX-License-Identifier: Apache-2.0 */
/* Implements sql/parse/facts.h. */
#include "sql/parse/facts.h"

#include <strings.h>

#include "base/array.h"
#include "sql/parse/parse_private.h"
#include "sql/text/sqlscan.h"

constexpr size_t BLOCK_BYTES = 16 * 1024;

/* ---- subqueries ---- */

/* SQLite has "a IN table". */
static bool begins_query(const struct dr_syntax *s, long i)
{
    const bool is_in_table =
        s->dialect == DR_SQL_SQLITE && dr_syntax_is(s, i - 1, "in") && !dr_syntax_is(s, i, "(");
    return is_in_table || dr_syntax_is(s, i, "select table");
}

static bool is_subquery(const struct dr_syntax *s, const struct dr_node *n)
{
    for (long i = n->from; n->kind == DR_NODE_UNKNOWN && i < n->upto; i++) {
        if (begins_query(s, i)) {
            return true;
        }
    }
    return n->kind == DR_NODE_SELECT;
}

bool dr_node_has_subquery(const struct dr_syntax *s, const struct dr_node *top)
{
    DR_NODE_ALL (n, top) {
        if (is_subquery(s, n)) {
            return true;
        }
    }
    return false;
}

/* Whether a TERM turns an empty result of its operand into true: by NOT or ALL, or by a test for
 * NULL, FALSE or a count below some number. */
static bool negates(const struct dr_syntax *s, const struct dr_node *term,
                    const struct dr_node *operand)
{
    const long after = operand->upto + (operand->kind == DR_NODE_QUERY);
    if (dr_syntax_find(s, term->from, operand->from, "not all") < operand->from ||
        dr_syntax_is(s, term->from, "! 0")) {
        return true;
    }
    const bool is_below = dr_syntax_is(s, after, "<") && !dr_syntax_is(s, after + 1, ">");
    const bool is_zero = dr_syntax_is(s, after, "=") && dr_syntax_is(s, after + 1, "0 false");
    const bool is_null = dr_syntax_is(s, after, "is") && dr_syntax_is(s, after + 1, "null false");
    const bool is_untrue = dr_syntax_is(s, after, "is") && dr_syntax_is(s, after + 2, "true");
    return after < term->upto && (is_below || is_zero || is_null || is_untrue);
}

static bool is_negated(const struct dr_syntax *s, const struct dr_node *subquery)
{
    for (const struct dr_node *n = subquery; n->parent != nullptr; n = n->parent) {
        const struct dr_node *above = n->parent;
        if (above->kind == DR_NODE_TERM && negates(s, above, n)) {
            return true;
        }
        if (above->kind == DR_NODE_QUERY &&
            dr_syntax_find(s, above->from, n->from, "except") < n->from) {
            return true;
        }
    }
    return subquery->kind == DR_NODE_UNKNOWN;
}

/* ---- the facts ---- */

static void add_name(const struct dr_syntax *s, struct dr_sql_names *names, long name)
{
    DR_ARRAY_GROW_IN(s->arena, names->at, names->count, names->room);
    names->at[names->count++] = name;
}

static void add_unknown(struct dr_syntax_facts *f, const struct dr_node *n)
{
    const struct dr_syntax *s = &f->syntax;
    f->is_understood = false;
    for (long i = n->from; i < n->upto; i++) {
        const bool is_name =
            syntax_is_word(s, i) || (s->dialect == DR_SQL_SQLITE && syntax_is_string(s, i));
        if (is_name && !dr_syntax_is(s, i + 1, ".")) {
            add_name(s, &f->tables, i);
            add_name(s, &f->columns, i);
            add_name(s, &f->calls, i);
        }
    }
}

static void add_node(struct dr_syntax_facts *f, const struct dr_node *n)
{
    const struct dr_syntax *s = &f->syntax;
    if (is_subquery(s, n)) {
        f->subqueries++;
        f->negated_subqueries += is_negated(s, n);
    }
    if (n->kind == DR_NODE_UNKNOWN) {
        add_unknown(f, n);
    } else if (n->kind == DR_NODE_COLUMN) {
        add_name(s, &f->columns, n->name);
    } else if (n->kind == DR_NODE_CALL) {
        add_name(s, &f->calls, n->name);
    } else if (n->kind == DR_NODE_TABLE && n->name != DR_NO_TOKEN &&
               dr_node_cte_of(s, n) == nullptr) {
        add_name(s, &f->tables, n->name);
    }
}

struct dr_syntax_facts dr_syntax_facts_of(enum dr_dialect dialect, const char *text,
                                          struct dr_arena *a)
{
    struct dr_syntax_facts f = {.syntax = dr_syntax_of(dialect, text, a), .is_understood = true};
    DR_NODE_ALL (n, f.syntax.root) {
        add_node(&f, n);
    }
    return f;
}

bool dr_syntax_facts_name(const struct dr_syntax_facts *f, const struct dr_sql_names *names,
                          const char *name)
{
    for (size_t i = 0; i < names->count; i++) {
        if (strcasecmp(dr_syntax_name(&f->syntax, names->at[i]), name) == 0) {
            return true;
        }
    }
    return false;
}

/* ---- single questions ---- */

/* Each batch asks about its slice, which mostly is a long list of keys and nothing else. */
static bool needs_tree(enum dr_dialect dialect, const char *text)
{
    bool follows_in = false;
    for (struct dr_sql_token t = {text, 0};
         text != nullptr && (t = dr_sql_scan_after(dialect, t)).len > 0;) {
        if (dr_sql_token_is(t, "select table") || (follows_in && *t.at != '(')) {
            return true;
        }
        follows_in = dialect == DR_SQL_SQLITE && dr_sql_token_is(t, "in");
    }
    return false;
}

bool dr_sql_has_subquery(enum dr_dialect dialect, const char *text)
{
    if (!needs_tree(dialect, text)) {
        return false;
    }
    DR_AUTO(arena) struct dr_arena *a = dr_arena_create(BLOCK_BYTES);
    const struct dr_syntax s = dr_syntax_of(dialect, text, a);
    return dr_node_has_subquery(&s, s.root);
}

bool dr_sql_has_negated_subquery(enum dr_dialect dialect, const char *text)
{
    if (!needs_tree(dialect, text)) {
        return false;
    }
    DR_AUTO(arena) struct dr_arena *a = dr_arena_create(BLOCK_BYTES);
    return dr_syntax_facts_of(dialect, text, a).negated_subqueries > 0;
}

bool dr_sql_reads_table(enum dr_dialect dialect, const char *text, const char *table)
{
    if (!needs_tree(dialect, text)) {
        return false;
    }
    DR_AUTO(arena) struct dr_arena *a = dr_arena_create(BLOCK_BYTES);
    const struct dr_syntax_facts f = dr_syntax_facts_of(dialect, text, a);
    return dr_syntax_facts_name(&f, &f.tables, table);
}

bool dr_sql_may_have_subquery(const char *text)
{
    bool has_subquery = false;
    for (int dialect = 0; !has_subquery && dialect < DR_SQL_DIALECTS; dialect++) {
        has_subquery = dr_sql_has_subquery((enum dr_dialect)dialect, text);
    }
    return has_subquery;
}

bool dr_sql_may_read_table(const char *text, const char *table)
{
    bool reads_table = false;
    for (int dialect = 0; !reads_table && dialect < DR_SQL_DIALECTS; dialect++) {
        reads_table = dr_sql_reads_table((enum dr_dialect)dialect, text, table);
    }
    return reads_table;
}
