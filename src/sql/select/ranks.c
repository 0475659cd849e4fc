/* SPDX-License-Identifier: Apache-2.0 */
/* Recognises the usual ways to remove duplicates, or all rows but the newest. Pure.
 *
 * Such a term reads other rows of its table, so ties.c cannot prove it. But it selects a row only
 * because another one ranks before it, and it never selects the row that ranks first. So the purge
 * cannot make it false, and each batch may ask it again. A row whose twin the application has
 * deleted then stays.
 *
 * Where the ranking leaves the choice among equal rows to the server, a batch may choose another
 * row than the plan did. Both then stay until the next run. */
#include <strings.h>

#include "sql/select/roles.h"
#include "sql/select/select_private.h"

/* A term, and its outermost subquery. */
struct shape {
    const struct selection_text *text;
    const struct dr_syntax *syntax;
    const struct dr_node *term, *query;
    const struct dr_node *column; /* with which the term begins, or NULL */
    const struct dr_node *select; /* the only one that reads the table */
    unsigned tables;              /* how often it does */
};

static bool is_at(const struct shape *s, long i, const char *words)
{
    return dr_syntax_is(s->syntax, i, words);
}

static bool is_same_name(const struct shape *s, const struct dr_node *a, const struct dr_node *b)
{
    return a != nullptr && b != nullptr &&
           dr_syntax_is_named(s->syntax, a->name, dr_syntax_name(s->syntax, b->name));
}

/* ---- the shape ---- */

/* Counts a TABLE that is the job's. False for any other real table, and for an outer join. */
static bool read_table(struct shape *s, const struct dr_node *table)
{
    if (table->join > DR_JOIN_INNER || table->is_natural) {
        return false;
    }
    if (table->name == DR_NO_TOKEN || dr_node_cte_of(s->syntax, table) != nullptr) {
        return table->parent->first == table->parent->last;
    }
    const struct dr_node *select = dr_node_above(table, DR_NODE_SELECT);
    const bool is_first_reader = s->select == nullptr || s->select == select;
    s->select = select;
    s->tables++;
    return is_first_reader && dr_syntax_is_named(s->syntax, table->name, s->text->table->name);
}

/* False unless the term ends with one subquery that reads only the job's table. */
static bool read_shape(const struct selection_text *t, const struct dr_node *term, struct shape *s)
{
    *s = (struct shape){.text = t, .syntax = &t->syntax, .term = term, .query = term->last};
    if (term->kind != DR_NODE_TERM || s->query == nullptr || s->query->kind != DR_NODE_QUERY ||
        s->query->upto + 1 != term->upto) {
        return false;
    }
    if (term->first->kind == DR_NODE_COLUMN && term->first->from == term->from &&
        term->first->next == s->query) {
        s->column = term->first;
    }
    for (long i = term->from; i < term->upto; i++) {
        if (selection_is_unsteady(t, i) || selection_is_reset(t, i, true) ||
            is_at(s, i, "union except intersect recursive")) {
            return false;
        }
    }
    DR_NODE_ALL (n, term) {
        if (n->kind == DR_NODE_UNKNOWN || (n->kind == DR_NODE_TABLE && !read_table(s, n))) {
            return false;
        }
    }
    const bool is_in_condition = dr_node_contains(s->query, dr_node_above(s->select, DR_NODE_TERM));
    return s->select != nullptr && !is_in_condition;
}

/* Whether just these words stand between the column and the subquery. `second` may be NULL. */
static bool is_joined_by(const struct shape *s, const char *first, const char *second)
{
    const long words = second != nullptr ? 2 : 1;
    return s->column != nullptr && s->column->upto + words + 1 == s->query->from &&
           is_at(s, s->column->upto, first) &&
           (second == nullptr || is_at(s, s->column->upto + 1, second));
}

static unsigned count_nodes(const struct shape *s, enum dr_node_kind kind)
{
    unsigned count = 0;
    DR_NODE_ALL (n, s->query) {
        count += n->kind == kind;
    }
    return count;
}

/* The only aggregate or window in the subquery is one of the words; or, with "", there is none. */
static bool has_only_call(const struct shape *s, const char *words, const struct dr_node **out)
{
    unsigned count = 0;
    *out = nullptr;
    DR_NODE_ALL (n, s->query) {
        if (n->kind == DR_NODE_CALL && (is_at(s, n->name, SELECTION_AGGREGATES) ||
                                        dr_node_child(n, DR_NODE_OVER) != nullptr)) {
            *out = n;
            count++;
        }
    }
    return *words == '\0' ? count == 0 : count == 1 && is_at(s, (*out)->name, words);
}

/* Whether the queries around s->select, such as those that MySQL needs, only pass its rows on. */
static bool is_passed_on(const struct shape *s)
{
    DR_NODE_ALL (n, s->query) {
        const bool chooses =
            n->kind == DR_NODE_WHERE || n->kind == DR_NODE_GROUP || n->kind == DR_NODE_LIMIT;
        if (chooses && !dr_node_contains(s->select->parent, n)) {
            return false;
        }
    }
    return true;
}

/* ---- conditions between two rows ---- */

struct pairing {
    unsigned orders; /* as in a.id < b.id */
    unsigned filters;
    bool is_unclear;
};

static void read_pair(const struct shape *s, const struct dr_node *term, struct pairing *p)
{
    const struct dr_node *left = nullptr, *right = nullptr;
    unsigned columns = 0;
    DR_NODE_ALL (n, term) {
        if (n->kind == DR_NODE_COLUMN) {
            left = columns++ == 0 ? n : left;
            right = n;
        }
    }
    if (columns <= 1) {
        p->filters++;
        return;
    }
    if (columns > 2 || term->kind != DR_NODE_TERM || !is_same_name(s, left, right)) {
        p->is_unclear = true;
        return;
    }
    const bool is_bare = left->from == term->from && right->upto == term->upto;
    const char *sign = dr_syntax_text(s->syntax, left->upto, right->from);
    const bool has_one_sign = is_bare && left->upto + 1 == right->from;
    const bool is_of_calls = term->first->kind == DR_NODE_CALL && term->first->next == term->last &&
                             is_same_name(s, term->first, term->last) &&
                             term->first->from == term->from && term->last->upto == term->upto &&
                             term->first->upto + 1 == term->last->from &&
                             is_at(s, term->first->upto, "=");
    if (has_one_sign && is_at(s, left->upto, "< >")) {
        p->orders++;
    } else if (!is_of_calls && !(is_bare && (dr_sql_is_word(sign, "= <=> is") ||
                                             strcasecmp(sign, "is not distinct from") == 0))) {
        p->is_unclear = true;
    }
}

static struct pairing read_pairing(const struct shape *s)
{
    struct pairing p = {};
    struct dr_nodes terms = {};
    DR_NODE_ALL (n, s->select) {
        if (n->kind == DR_NODE_WHERE || n->kind == DR_NODE_ON) {
            dr_nodes_add_terms(s->syntax, &terms, n->first);
        }
    }
    for (size_t i = 0; i < terms.count; i++) {
        read_pair(s, terms.at[i], &p);
    }
    return p;
}

/* ---- the forms ---- */

static bool is_plain_query(const struct shape *s)
{
    const struct dr_node *call = nullptr;
    return has_only_call(s, "", &call) && count_nodes(s, DR_NODE_GROUP) == 0 && is_passed_on(s);
}

/* EXISTS (SELECT 1 FROM t b WHERE b.email = t.email AND b.id < t.id), or the same join after IN. */
static bool has_earlier_twin(const struct shape *s)
{
    const bool is_exists = is_at(s, s->term->from, "exists") && s->query->from == s->term->from + 2;
    const bool has_two_rows =
        is_exists ? s->tables == 1 : s->tables == 2 && is_joined_by(s, "in", nullptr);
    const struct pairing p = read_pairing(s);
    return has_two_rows && is_plain_query(s) && count_nodes(s, DR_NODE_LIMIT) == 0 &&
           p.orders == 1 && !p.is_unclear;
}

/* id NOT IN (SELECT min(id) FROM t GROUP BY email), or id < (SELECT max(id) FROM t ...). */
static bool compares_with_extreme(const struct shape *s)
{
    const struct dr_node *call = nullptr;
    if (s->tables != 1 || !has_only_call(s, "min max", &call) || !is_passed_on(s) ||
        count_nodes(s, DR_NODE_LIMIT) > 0 || dr_node_child(call, DR_NODE_OVER) != nullptr ||
        !is_same_name(s, s->column, dr_node_sole(s->syntax, call->first, DR_NODE_COLUMN))) {
        return false;
    }
    const bool is_bare = dr_node_sole(s->syntax, call->parent, DR_NODE_CALL) == call;
    const bool spares_extreme = is_joined_by(s, "not", "in") || is_joined_by(s, "< >", nullptr) ||
                                is_joined_by(s, "<", ">") || is_joined_by(s, "!", "=");
    /* As in "at < (SELECT min(at) + 5 FROM t)": the row itself keeps the group from emptying. */
    const struct pairing p = read_pairing(s);
    const bool includes_row = p.orders + p.filters == 0 && !p.is_unclear;
    const bool is_bounded = is_joined_by(s, "< >", nullptr) || is_joined_by(s, "< >", "=");
    return (is_bare && spares_extreme && p.orders == 0) || (includes_row && is_bounded);
}

static bool has_offset(const struct shape *s, const struct dr_node *limit)
{
    return dr_syntax_find(s->syntax, limit->from, limit->upto, "offset ,") < limit->upto;
}

/* id NOT IN (SELECT id FROM t ORDER BY at DESC LIMIT 10), or the same with IN and an OFFSET. */
static bool spares_first_rows(const struct shape *s)
{
    const struct dr_node *limit = dr_node_find(s->query, DR_NODE_LIMIT);
    if (s->tables != 1 || !is_plain_query(s) || dr_node_find(s->query, DR_NODE_ORDER) == nullptr) {
        return false;
    }
    if (limit != nullptr && has_offset(s, limit)) {
        return is_joined_by(s, "in", nullptr) && count_nodes(s, DR_NODE_DISTINCT_ON) == 0;
    }
    return is_joined_by(s, "not", "in");
}

/* id IN (SELECT id FROM (SELECT id, row_number() OVER (...) n FROM t) x WHERE n > 1) */
static bool has_late_rank(const struct shape *s)
{
    const struct dr_node *call = nullptr;
    if (s->tables != 1 || !is_joined_by(s, "in", nullptr) ||
        !has_only_call(s, "row_number rank dense_rank", &call) ||
        count_nodes(s, DR_NODE_LIMIT) + count_nodes(s, DR_NODE_GROUP) > 0 ||
        dr_node_sole(s->syntax, call->parent, DR_NODE_CALL) != call ||
        call->parent->parent->alias == DR_NO_TOKEN) {
        return false;
    }
    const char *rank = dr_syntax_name(s->syntax, call->parent->parent->alias);
    unsigned tests = 0;
    DR_NODE_ALL (n, s->query) {
        if (n->kind != DR_NODE_COLUMN || !dr_syntax_is_named(s->syntax, n->name, rank) ||
            n->parent->parent->kind == DR_NODE_ITEM) {
            continue;
        }
        const struct dr_node *test = n->parent;
        const bool is_not_first = is_at(s, n->upto, "< !") && is_at(s, n->upto + 1, "> =") &&
                                  is_at(s, n->upto + 2, "1") &&
                                  is_at(s, n->upto, "<") == is_at(s, n->upto + 1, ">");
        const struct dr_node *above = test->parent->kind == DR_NODE_AND ? test->parent : test;
        if (n->from != test->from || test->first != test->last ||
            above->parent->kind != DR_NODE_WHERE || !(is_at(s, n->upto, ">") || is_not_first)) {
            return false;
        }
        tests++;
    }
    return tests > 0;
}

/* thread IN (SELECT thread FROM t GROUP BY thread HAVING max(at) < 5). The row itself keeps its
 * group from emptying, and the greatest value can only fall. */
static bool is_in_idle_group(const struct shape *s)
{
    const struct dr_node *call = nullptr;
    const struct dr_node *group = dr_node_child(s->select, DR_NODE_GROUP);
    const struct dr_node *having = dr_node_child(s->select, DR_NODE_HAVING);
    if (s->tables != 1 || !is_joined_by(s, "in", nullptr) || !has_only_call(s, "max", &call) ||
        group == nullptr || having == nullptr || group->first != group->last ||
        !is_same_name(s, s->column, dr_node_sole(s->syntax, group->first, DR_NODE_COLUMN))) {
        return false;
    }
    return count_nodes(s, DR_NODE_WHERE) + count_nodes(s, DR_NODE_LIMIT) == 0 &&
           count_nodes(s, DR_NODE_HAVING) == 1 && call->parent == having->first &&
           call->from == having->from && is_at(s, call->upto, "<") &&
           !is_at(s, call->upto + 1, ">");
}

bool selection_only_limits(const struct selection_text *t, const struct dr_node *term)
{
    struct shape s;
    if (!read_shape(t, term, &s) || s.tables != 1 || !is_joined_by(&s, "in", nullptr)) {
        return false;
    }
    const struct dr_node *limit = dr_node_find(s.query, DR_NODE_LIMIT);
    return limit != nullptr && !has_offset(&s, limit) && is_plain_query(&s) &&
           count_nodes(&s, DR_NODE_DISTINCT_ON) + count_nodes(&s, DR_NODE_HAVING) == 0;
}

bool selection_ranks_rows(const struct selection_text *t, const struct dr_node *term)
{
    struct shape s;
    if (!read_shape(t, term, &s)) {
        return false;
    }
    if (count_nodes(&s, DR_NODE_HAVING) > 0) {
        return is_in_idle_group(&s);
    }
    return has_earlier_twin(&s) || compares_with_extreme(&s) || spares_first_rows(&s) ||
           has_late_rank(&s);
}
