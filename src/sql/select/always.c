/* SPDX-License-Identifier: Apache-2.0 */
/* A backfill or a join may select every row and be right. So may a slip, and be a disaster:
 *
 *     c.id = c.id        x IS NULL OR 1 = 1        x <> 1 OR x <> 2
 *     id IN (SELECT id FROM other), where other has no id        a join without its condition
 *
 * The rule: some term must be able to tell one row from another, by a column that is set or by a
 * tie to another table. And nothing may be compared with itself. The server says which table has a
 * column, and whether a part that does not read the row is true.
 *
 * A wrong suspicion costs the user an option, and only if all rows are selected. Planning thread.
 */
#include "sql/select/always.h"

#include <string.h>
#include <strings.h>

#include "sql/select/kept.h"
#include "sql/select/select_private.h"

constexpr int BRANCHES_MAX = 50; /* of one OR, that are compared with each other */

struct inquiry {
    const struct dr_sql_update_selection *update;
    struct dr_sql_script x;
    struct dr_syntax syntax;
    const struct dr_node *target; /* the row's TABLE in a query, or NULL */
    bool takes_any_test;          /* a query of the table alone, such as a ranking, needs no tie */
};

static bool is_at(const struct inquiry *q, long i, const char *words)
{
    return dr_syntax_is(&q->syntax, i, words);
}

static const char *text_of(const struct inquiry *q, const struct dr_node *n)
{
    return dr_syntax_text(&q->syntax, n->from, n->upto);
}

/* ---- the server ---- */

enum answer { REJECTED, NO_ROW, A_ROW };

/* `select` gives the tables, and may be NULL. */
static enum answer ask(struct inquiry *q, const struct dr_node *select, const char *condition)
{
    const struct dr_node *from = dr_node_child(select, DR_NODE_FROM);
    const int64_t found =
        dr_sql_number(&q->x, "SELECT 1 FROM %s WHERE %s LIMIT 1",
                      from != nullptr ? text_of(q, from) : "(SELECT 1) drover_one", condition);
    if (dr_sql_ok(&q->x)) {
        return found > 0 ? A_ROW : NO_ROW;
    }
    if (dr_code_retry(q->x.rc) == DR_RETRY_NEVER) {
        (void)dr_sql_ignore_error(&q->x, q->x.rc);
    }
    return REJECTED;
}

/* ---- whose column is it? ---- */

struct owner {
    const struct dr_node *select; /* whose tables have the column; NULL: it is the row's */
    bool is_certain;
};

static struct owner find_owner(struct inquiry *q, const struct dr_node *column)
{
    const struct dr_node *table = dr_node_table_of(&q->syntax, column);
    if (dr_syntax_qualifier(&q->syntax, column->name) != DR_NO_TOKEN) {
        return (struct owner){table == q->target ? nullptr : dr_node_above(table, DR_NODE_SELECT),
                              true};
    }
    const struct dr_node *own_select = dr_node_above(q->target, DR_NODE_SELECT);
    const struct dr_node *select = dr_node_above(column, DR_NODE_SELECT);
    const char *test = dr_sql_format(&q->x, "1 = 0 AND %s IS NULL", text_of(q, column));
    bool is_certain = true;
    for (; select != nullptr && select != own_select;
         select = dr_node_above(select, DR_NODE_SELECT)) {
        if (ask(q, select, test) != REJECTED) {
            return (struct owner){select, is_certain};
        }
        is_certain &= ask(q, select, "1 = 0") != REJECTED;
    }
    return (struct owner){nullptr, is_certain};
}

static bool is_of_row(struct inquiry *q, const struct dr_node *column)
{
    const bool is_qualified = dr_syntax_qualifier(&q->syntax, column->name) != DR_NO_TOKEN;
    const char *name = dr_syntax_name(&q->syntax, column->name);
    return (is_qualified || dr_sql_table_column(q->update->table, name) != nullptr) &&
           find_owner(q, column).select == nullptr;
}

static bool reads_row(struct inquiry *q, const struct dr_node *top)
{
    DR_NODE_ALL (n, top) {
        if (n->kind == DR_NODE_COLUMN && is_of_row(q, n)) {
            return true;
        }
    }
    return false;
}

static bool reads_other_table(struct inquiry *q, const struct dr_node *top)
{
    DR_NODE_ALL (n, top) {
        if (n->kind == DR_NODE_QUERY || (n->kind == DR_NODE_COLUMN && !is_of_row(q, n))) {
            return true;
        }
    }
    return false;
}

/* Also if only one of them names its table. */
static bool is_same_column(struct inquiry *q, const struct dr_node *a, const struct dr_node *b)
{
    if (a == nullptr || b == nullptr ||
        !dr_syntax_is_named(&q->syntax, a->name, dr_syntax_name(&q->syntax, b->name))) {
        return false;
    }
    if (a->from < a->name && b->from < b->name) {
        return dr_node_table_of(&q->syntax, a) == dr_node_table_of(&q->syntax, b);
    }
    const struct owner of_a = find_owner(q, a), of_b = find_owner(q, b);
    return of_a.is_certain && of_b.is_certain && of_a.select == of_b.select;
}

/* ---- comparisons ---- */

enum ordering : uint32_t { LESS = 1, EQUAL = 2, GREATER = 4 };

struct span {
    long from, upto;
};

struct comparison {
    struct span left, right;
    unsigned holds_if; /* the left side is LESS, EQUAL or GREATER; 0 if it is not a comparison */
    bool is_order;     /* only signs stand between the sides */
};

static bool is_same_text(const struct inquiry *q, struct span a, struct span b)
{
    bool is_same = a.upto - a.from == b.upto - b.from;
    for (long k = 0; is_same && a.from + k < a.upto; k++) {
        const struct dr_sql_token x = q->syntax.token[a.from + k], y = q->syntax.token[b.from + k];
        if (*x.at == '\'' || *y.at == '\'') {
            is_same = x.len == y.len && memcmp(x.at, y.at, x.len) == 0;
        } else {
            is_same =
                dr_syntax_is_named(&q->syntax, a.from + k, dr_syntax_name(&q->syntax, b.from + k));
        }
    }
    return is_same;
}

/* IS, IN and LIKE count as =, and with NOT as <>. */
static struct comparison read_comparison(const struct inquiry *q, const struct dr_node *term)
{
    long i = dr_syntax_find(&q->syntax, term->from, term->upto, "= < > ! is not in like ilike");
    while (is_at(q, i, ">") && is_at(q, i - 1, "- # >")) { /* JSON's -> and ->> */
        i = dr_syntax_find(&q->syntax, i + 1, term->upto, "= < > ! is not in like ilike");
    }
    struct comparison c = {.left = {term->from, i}, .is_order = is_at(q, i, "= < > !")};
    bool is_negated = false;
    for (; i < term->upto && is_at(q, i, "= < > ! is not in like ilike distinct from"); i++) {
        is_negated ^= is_at(q, i, "! not distinct");
        c.holds_if |= is_at(q, i, "<") ? LESS : 0;
        c.holds_if |= is_at(q, i, "= is in like ilike") ? EQUAL : 0;
        c.holds_if |= is_at(q, i, ">") ? GREATER : 0;
    }
    if (c.holds_if == (LESS | EQUAL | GREATER)) { /* MySQL's <=> */
        c.holds_if = EQUAL;
    }
    if (is_negated && c.holds_if == EQUAL) {
        c.holds_if = LESS | GREATER;
    }
    c.right = (struct span){i, term->upto};
    if (term->kind != DR_NODE_TERM || c.left.from == c.left.upto) {
        c.holds_if = 0;
    }
    return c;
}

/* The column if the span is nothing else, or NULL. */
static const struct dr_node *column_at(const struct inquiry *q, const struct dr_node *n,
                                       struct span s)
{
    if (n->kind == DR_NODE_QUERY && n->from - 1 == s.from && n->upto + 1 == s.upto) {
        const struct dr_node *items =
            dr_node_child(n->first == n->last ? n->first : nullptr, DR_NODE_ITEMS);
        const struct dr_node *item = items == nullptr ? nullptr : items->first;
        return item == nullptr ? nullptr : dr_node_sole(&q->syntax, item->first, DR_NODE_COLUMN);
    }
    if (n->from != s.from || n->upto != s.upto) {
        return nullptr;
    }
    if (n->kind == DR_NODE_LIST && n->first == n->last) {
        return dr_node_sole(&q->syntax, n->first, DR_NODE_COLUMN);
    }
    return n->kind == DR_NODE_COLUMN ? n : nullptr;
}

static bool compares_with_itself(struct inquiry *q, const struct dr_node *term)
{
    const struct comparison c = read_comparison(q, term);
    if ((c.holds_if & EQUAL) == 0 || dr_node_find(term, DR_NODE_COLUMN) == nullptr) {
        return false;
    }
    return is_same_text(q, c.left, c.right) ||
           is_same_column(q, column_at(q, term->first, c.left), column_at(q, term->last, c.right));
}

/* ---- OR ---- */

/* The same words, with one more NOT. */
static bool negates(const struct inquiry *q, const struct dr_node *a, const struct dr_node *b)
{
    const long not_at = dr_syntax_find(&q->syntax, a->from, a->upto, "not");
    const long split = b->from + (not_at - a->from);
    return a->kind == DR_NODE_TERM && b->kind == DR_NODE_TERM && not_at < a->upto &&
           split <= b->upto &&
           is_same_text(q, (struct span){a->from, not_at}, (struct span){b->from, split}) &&
           is_same_text(q, (struct span){not_at + 1, a->upto}, (struct span){split, b->upto});
}

/* Whether one of the two holds for any value: x <> 1 OR x <> 2, or x > 3 OR x < 5. */
static bool covers_all(struct inquiry *q, const struct dr_node *a, const struct dr_node *b)
{
    const struct comparison x = read_comparison(q, a), y = read_comparison(q, b);
    if (x.holds_if == 0 || y.holds_if == 0 || !is_same_text(q, x.left, y.left)) {
        return false;
    }
    if (is_same_text(q, x.right, y.right)) {
        return (x.holds_if | y.holds_if) == (LESS | EQUAL | GREATER);
    }
    const char *low = dr_syntax_text(&q->syntax, x.right.from, x.right.upto);
    const char *high = dr_syntax_text(&q->syntax, y.right.from, y.right.upto);
    if (x.is_order && y.is_order) {
        return (x.holds_if & GREATER) != 0 && (y.holds_if & LESS) != 0 &&
               ask(q, nullptr, dr_sql_format(&q->x, "(%s) < (%s)", low, high)) == A_ROW;
    }
    const bool are_constant = a->last->upto <= x.left.upto && b->last->upto <= y.left.upto;
    const bool are_lists = is_at(q, x.right.from - 1, "in") && is_at(q, y.right.from - 1, "in") &&
                           a->last->kind == DR_NODE_LIST && b->last->kind == DR_NODE_LIST;
    const bool tests_null = is_at(q, x.left.upto, "is") || is_at(q, y.left.upto, "is");
    return x.holds_if == (LESS | GREATER) && y.holds_if == x.holds_if && !tests_null &&
           (are_constant || are_lists);
}

static bool is_true_without_row(struct inquiry *q, const struct dr_node *branch)
{
    if (reads_row(q, branch)) {
        return false;
    }
    const char *condition = dr_sql_format(&q->x, "(%s)", text_of(q, branch));
    const enum answer alone = ask(q, nullptr, condition);
    return alone == REJECTED ? ask(q, dr_node_above(branch, DR_NODE_SELECT), condition) == A_ROW
                             : alone == A_ROW;
}

static void list_branches(const struct inquiry *q, const struct dr_node *e, struct dr_nodes *out)
{
    e = dr_node_unwrap(&q->syntax, e);
    if (e->kind != DR_NODE_OR || dr_syntax_find(&q->syntax, e->from, e->upto, "xor") < e->upto) {
        dr_nodes_add(&q->syntax, out, e);
        return;
    }
    DR_NODE_CHILDREN (branch, e) {
        list_branches(q, branch, out);
    }
}

static bool has_true_branch(struct inquiry *q, const struct dr_node *e)
{
    struct dr_nodes all = {};
    list_branches(q, e, &all);
    for (size_t i = 0; i < all.count; i++) {
        if (is_true_without_row(q, all.at[i])) {
            return true;
        }
        for (size_t k = 0; i < BRANCHES_MAX && k < BRANCHES_MAX && k < all.count; k++) {
            const struct dr_node *a = all.at[i], *b = all.at[k];
            const bool have_operands = a->first != nullptr && b->first != nullptr;
            if (i != k && have_operands && (negates(q, a, b) || covers_all(q, a, b))) {
                return true;
            }
        }
    }
    return false;
}

/* ---- what tells rows apart ---- */

static bool tells_apart(struct inquiry *q, const struct dr_node *e, bool is_join);

/* SELECT count(*) has a row whatever it finds. */
static bool has_one_row(const struct inquiry *q, const struct dr_node *select)
{
    bool has_aggregate = false;
    DR_NODE_ALL (n, dr_node_child(select, DR_NODE_ITEMS)) {
        has_aggregate |= n->kind == DR_NODE_CALL && is_at(q, n->name, SELECTION_AGGREGATES) &&
                         dr_node_child(n, DR_NODE_OVER) == nullptr &&
                         dr_node_above(n, DR_NODE_SELECT) == select;
    }
    return has_aggregate && dr_node_child(select, DR_NODE_GROUP) == nullptr &&
           dr_node_child(select, DR_NODE_HAVING) == nullptr;
}

/* `n` is a query, or a part of one. */
static bool has_telling_clause(struct inquiry *q, const struct dr_node *n, bool is_join)
{
    if (n->kind == DR_NODE_WHERE || n->kind == DR_NODE_ON || n->kind == DR_NODE_HAVING) {
        return tells_apart(q, n->first, is_join);
    }
    if (n->kind == DR_NODE_ITEMS || n->kind == DR_NODE_ORDER ||
        (n->kind == DR_NODE_SELECT && has_one_row(q, n))) {
        return false;
    }
    if (n->kind == DR_NODE_UNKNOWN || n->kind == DR_NODE_CALL) { /* as in unnest(t.tags) */
        return n->kind == DR_NODE_UNKNOWN || reads_row(q, n);
    }
    const bool joins_by_name = n->is_natural || n->kind == DR_NODE_USING;
    if (joins_by_name && q->target != nullptr &&
        dr_node_above(n, DR_NODE_SELECT) == dr_node_above(q->target, DR_NODE_SELECT)) {
        return true;
    }
    DR_NODE_CHILDREN (part, n) {
        if (has_telling_clause(q, part, is_join)) {
            return true;
        }
    }
    return false;
}

static bool mentions_set_column(const struct inquiry *q, const struct dr_node *term)
{
    const char *text = text_of(q, term);
    for (uint32_t i = 0; i < q->update->set->count; i++) {
        if (dr_sql_has_name(text, q->update->set->mask[i].name)) {
            return true;
        }
    }
    return false;
}

/* With `is_join`, a tie to another table does so too. */
static bool tells_apart(struct inquiry *q, const struct dr_node *e, bool is_join)
{
    e = dr_node_unwrap(&q->syntax, e);
    if (e->kind == DR_NODE_OR && has_true_branch(q, e)) {
        return false;
    }
    if (e->kind == DR_NODE_OR || e->kind == DR_NODE_AND) {
        DR_NODE_CHILDREN (part, e) {
            if (tells_apart(q, part, is_join)) {
                return true;
            }
        }
        return false;
    }
    if (is_at(q, e->from, "exists") && e->first != nullptr && e->first == e->last) {
        return has_telling_clause(q, e->first, true);
    }
    is_join |= dr_sql_has_name(text_of(q, e), "exists");
    if (dr_node_find(e, DR_NODE_UNKNOWN) != nullptr) {
        return is_join || q->takes_any_test || mentions_set_column(q, e);
    }
    if (!reads_row(q, e)) {
        return false;
    }
    return mentions_set_column(q, e) || (is_join ? reads_other_table(q, e) : q->takes_any_test);
}

/* The TABLE from which a kept query takes its keys, or NULL. */
static const struct dr_node *find_target(const struct inquiry *q)
{
    DR_NODE_ALL (n, q->syntax.root) {
        if (n->kind == DR_NODE_ITEM && is_at(q, n->alias, DR_SQL_KEPT_KEY "1")) {
            const struct dr_node *key = dr_node_sole(&q->syntax, n->first, DR_NODE_COLUMN);
            const struct dr_node *table = dr_node_table_of(&q->syntax, key);
            const bool is_derived = table != nullptr && table->name == DR_NO_TOKEN;
            return is_derived ? dr_node_find(table->first, DR_NODE_TABLE) : table;
        }
    }
    return nullptr;
}

static bool tests_each_row(struct inquiry *q)
{
    q->target = find_target(q);
    DR_NODE_ALL (n, q->syntax.root) {
        const bool is_in_value = dr_node_above(n, DR_NODE_ITEM) != nullptr;
        if (n->kind == DR_NODE_TERM && !is_in_value && compares_with_itself(q, n)) {
            return false;
        }
    }
    if (q->target == nullptr) {
        return tells_apart(q, q->syntax.root, false);
    }
    const struct dr_node *select = dr_node_above(q->target, DR_NODE_SELECT);
    const struct dr_node *from = dr_node_child(select, DR_NODE_FROM);
    const bool is_join = from->first != from->last || from->first != q->target;
    q->takes_any_test = !is_join;
    return has_telling_clause(q, select, is_join);
}

bool dr_sql_tests_each_row(struct dr_sqldb *db, const struct dr_sql_update_selection *u)
{
    struct inquiry q = {.update = u, .x = dr_sql_script(db, nullptr, nullptr)};
    struct dr_sql_reading reading;
    const char *text = u->query != nullptr ? dr_sql_format(&q.x, "(%s\n)", u->query) : u->where;
    bool tests = false;
    q.x.is_verbatim = true;
    if (selection_read_set_settings(db, q.x.dialect, q.x.arena, &reading, nullptr) == DR_OK &&
        dr_sql_translate(&reading, "where", text, q.x.arena, &text, nullptr) == DR_OK) {
        q.syntax = dr_syntax_of(q.x.dialect, text, q.x.arena);
        tests = tests_each_row(&q) && dr_sql_ok(&q.x);
    }
    dr_sql_script_fini(&q.x);
    return tests;
}
