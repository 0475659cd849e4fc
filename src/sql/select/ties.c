/* SPDX-License-Identifier: Apache-2.0 */
/* Proves that the purge of other rows cannot change a term's value for a row. Pure.
 *
 * A batch may only ask such a term again. Any other could turn false through the purge's own
 * deletions, and rows would stay that one DELETE would have removed.
 *
 * The rule: wherever the term reads a table that the purge changes, only the row itself or its own
 * children may matter. A *tie* says that in all rows that matter, a column equals a column of that
 * family. Ties spread as a planner pushes a condition down: along equalities, through IN, and into
 * subqueries, views and groups, but not past a LIMIT. So in
 *
 *     id IN (SELECT thread_id FROM messages GROUP BY thread_id HAVING ...)
 *
 * thread_id is tied to id, and the query may also be narrowed to the keys of a slice.
 *
 * Which of several equal rows comes first in a window or under a LIMIT is left to chance, and each
 * batch would choose anew. So such a choice must be made for one row alone.
 *
 * The server has accepted the text. What is not understood here is not proven. */
#include "sql/select/ties.h"

#include <string.h>
#include <strings.h>

#include "base/array.h"

constexpr int QUERIES_MAX = 128;
constexpr int TIES_MAX = 1024;

#define ANY_SOURCE nullptr

struct tie {
    const struct dr_node *source; /* a TABLE, or ANY_SOURCE */
    const char *name;             /* of the column; "#1" is the first one of a query */
    const char *table, *column;
};

struct ties {
    struct tie *at;
    size_t count, room;
};

/* One SELECT, or the row itself. */
struct scope {
    const struct scope *outer; /* from which it was reached; NULL for the row */
    const struct dr_node *select;
    struct dr_nodes sources;
    struct dr_nodes nodes; /* its own, with its subqueries but without what is in them */
    struct ties ties;
};

static void read_query(struct selection_proof *p, const struct scope *outer,
                       const struct dr_node *query, struct ties wanted);

/* ---- the tree ---- */

static bool is_at(const struct selection_proof *p, long i, const char *words)
{
    return dr_syntax_is(p->syntax, i, words);
}

static const char *name_at(const struct selection_proof *p, long i)
{
    return dr_syntax_name(p->syntax, i);
}

static const char *position_name(const struct selection_proof *p, long position)
{
    return dr_arena_printf(p->syntax->arena, "#%ld", position);
}

/* The position after an operand. PostgreSQL's views cast a varchar to text. */
static long end_of_operand(const struct selection_proof *p, const struct dr_node *n)
{
    const bool is_cast =
        is_at(p, n->upto, ":") && is_at(p, n->upto + 1, ":") && is_at(p, n->upto + 2, "text");
    return is_cast ? n->upto + 3 : n->upto;
}

static bool is_column_at(const struct dr_node *n, long from)
{
    return n != nullptr && n->kind == DR_NODE_COLUMN && n->from == from;
}

/* The column if the expression is nothing else, or NULL. */
static const struct dr_node *column_in(const struct selection_proof *p, const struct dr_node *e)
{
    e = dr_node_unwrap(p->syntax, e);
    const bool is_column = e->kind == DR_NODE_TERM && is_column_at(e->first, e->from) &&
                           end_of_operand(p, e->first) == e->upto;
    return is_column ? e->first : nullptr;
}

static void gather(const struct selection_proof *p, struct scope *s, const struct dr_node *n)
{
    dr_nodes_add(p->syntax, &s->nodes, n);
    DR_NODE_CHILDREN (child, n->kind == DR_NODE_QUERY ? nullptr : n) {
        gather(p, s, child);
    }
}

static bool is_side(const struct dr_node *n)
{
    return n->kind != DR_NODE_WITH && n->kind != DR_NODE_ORDER && n->kind != DR_NODE_LIMIT &&
           n->kind != DR_NODE_LOCK;
}

static bool is_only_side(const struct dr_node *side)
{
    DR_NODE_CHILDREN (n, side->parent) {
        if (n != side && is_side(n)) {
            return false;
        }
    }
    return true;
}

/* ---- ties ---- */

static bool is_on(const struct selection_proof *p, const struct tie *t,
                  const struct dr_node *source, const char *name)
{
    const bool is_exact = p->syntax->dialect == DR_SQL_POSTGRES;
    return (t->source == source || t->source == ANY_SOURCE || source == ANY_SOURCE) &&
           (is_exact ? strcmp(t->name, name) : strcasecmp(t->name, name)) == 0;
}

static bool has_tie(const struct selection_proof *p, const struct ties *all, struct tie t)
{
    for (size_t i = 0; i < all->count; i++) {
        if (is_on(p, &all->at[i], t.source, t.name) && strcmp(all->at[i].table, t.table) == 0 &&
            strcmp(all->at[i].column, t.column) == 0) {
            return true;
        }
    }
    return false;
}

static void add_tie(const struct selection_proof *p, struct ties *all, struct tie t)
{
    if (all->count < TIES_MAX && !has_tie(p, all, t)) {
        DR_ARRAY_GROW_IN(p->syntax->arena, all->at, all->count, all->room);
        all->at[all->count++] = t;
    }
}

static bool has_source(const struct scope *s, const struct dr_node *source)
{
    for (size_t k = 0; k < s->sources.count; k++) {
        if (s->sources.at[k] == source) {
            return true;
        }
    }
    return false;
}

/* The scope of a column, or NULL. One without a table counts as the innermost scope's. */
static const struct scope *resolve(const struct selection_proof *p, const struct scope *s,
                                   const struct dr_node *column, const struct dr_node **source_out)
{
    const long qualifier = dr_syntax_qualifier(p->syntax, column->name);
    *source_out = dr_node_table_of(p->syntax, column);
    if (qualifier == DR_NO_TOKEN) {
        return s;
    }
    while (s->outer != nullptr && !has_source(s, *source_out)) {
        s = s->outer;
    }
    const bool is_of_row =
        *source_out == nullptr && dr_syntax_is_named(p->syntax, qualifier, p->table->name);
    return s->outer != nullptr || is_of_row ? s : nullptr;
}

/* Gives the ties of a column, which may be NULL, to the column `name` of `source` in `to`. */
static void copy_ties(const struct selection_proof *p, const struct scope *s,
                      const struct dr_node *column, struct ties *to, const struct dr_node *source,
                      const char *name)
{
    const struct dr_node *own = ANY_SOURCE;
    s = column == nullptr ? nullptr : resolve(p, s, column, &own);
    if (s == nullptr) {
        return;
    }
    const char *own_name = name_at(p, column->name);
    for (size_t i = 0; i < s->ties.count; i++) {
        const struct tie t = s->ties.at[i];
        if (is_on(p, &t, own, own_name)) {
            add_tie(p, to, (struct tie){source, name, t.table, t.column});
        }
    }
}

static bool equates_columns(const struct selection_proof *p, const struct dr_node *term)
{
    if (term->kind != DR_NODE_TERM || !is_column_at(term->first, term->from)) {
        return false;
    }
    const long sign = end_of_operand(p, term->first);
    return is_at(p, sign, "=") && is_column_at(term->last, sign + 1) &&
           end_of_operand(p, term->last) == term->upto;
}

/* Follows the equalities that a WHERE or ON demands. A LEFT JOIN restricts `only` one side. */
static void follow_condition(const struct selection_proof *p, struct scope *s,
                             const struct dr_node *clause, const struct dr_node *only)
{
    struct dr_nodes terms = {};
    dr_nodes_add_terms(p->syntax, &terms, clause == nullptr ? nullptr : clause->first);
    for (size_t i = 0; i < terms.count; i++) {
        const struct dr_node *side[] = {terms.at[i]->first, terms.at[i]->last};
        for (int k = 0; k < 2 && equates_columns(p, terms.at[i]); k++) {
            const struct dr_node *source = ANY_SOURCE;
            if (resolve(p, s, side[k], &source) == s &&
                (only == ANY_SOURCE || source == ANY_SOURCE || source == only)) {
                copy_ties(p, s, side[1 - k], &s->ties, source == ANY_SOURCE ? only : source,
                          name_at(p, side[k]->name));
            }
        }
    }
}

static const char *text_at(const json_t *link, const char *key, size_t i)
{
    return json_string_value(json_array_get(json_object_get(link, key), i));
}

static bool is_label(const struct dr_syntax *s, long name)
{
    DR_NODE_ALL (n, s->root) {
        if (n->kind == DR_NODE_TABLE &&
            dr_syntax_is_named(s, dr_node_label(n), dr_syntax_name(s, name))) {
            return true;
        }
    }
    return false;
}

/* The stars of count(*) and of EXISTS (SELECT * ...) read nothing. */
static bool is_whole_row(const struct dr_syntax *s, const struct dr_node *column)
{
    const long at = column->from;
    if (!dr_syntax_is_named(s, column->name, "*")) {
        return is_label(s, column->name);
    }
    return at != column->name ||
           !(dr_syntax_is(s, at - 2, "count") || dr_syntax_is(s, at - 3, "exists"));
}

static bool reads_unnamed_columns(const struct dr_syntax *s)
{
    DR_NODE_ALL (n, s->root) {
        if (n->kind == DR_NODE_UNKNOWN || n->is_natural ||
            (n->kind == DR_NODE_COLUMN && is_whole_row(s, n))) {
            return true;
        }
    }
    return false;
}

/* To reset a column changes nothing for a text that does not read it. */
static bool may_matter(const json_t *link, const struct dr_syntax *s)
{
    bool matters = dr_json_get_flag(link, "deletes") || dr_json_get_flag(link, "derives");
    DR_JSON_EACH (column, json_object_get(link, "from")) {
        matters |= dr_sql_has_name(s->text, json_string_value(column));
    }
    return matters || reads_unnamed_columns(s);
}

const json_t *selection_only_link(const json_t *links, const char *child, const struct dr_syntax *s)
{
    const json_t *last[2] = {nullptr, nullptr};
    size_t count[2] = {0, 0};
    DR_JSON_EACH (link, links) {
        if (strcasecmp(child, dr_json_get_string(link, "child")) == 0 && may_matter(link, s)) {
            last[dr_json_get_flag(link, "deletes")] = link;
            count[dr_json_get_flag(link, "deletes")]++;
        }
    }
    const bool deletes = count[true] > 0;
    return count[deletes] == 1 && dr_json_get_flag(last[deletes], "is_unique") ? last[deletes]
                                                                               : nullptr;
}

/* Whether the source's column is tied to the same column of the row. */
static bool shares(const struct selection_proof *p, const struct scope *s,
                   const struct dr_node *source, uint32_t column)
{
    const char *name = p->table->column[column].name;
    return has_tie(p, &s->ties, (struct tie){source, name, p->table->name, name});
}

/* The source's table, if only rows of the family matter in it; or NULL. */
static const char *own_table(const struct selection_proof *p, const struct scope *s,
                             const struct dr_node *source)
{
    if (source->columns != DR_NO_TOKEN || dr_node_cte_of(p->syntax, source) != nullptr) {
        return nullptr;
    }
    if (dr_syntax_is_named(p->syntax, source->name, p->table->name)) {
        bool is_own = p->table->key.count > 0;
        for (uint32_t i = 0; i < p->table->key.count; i++) {
            is_own = is_own && shares(p, s, source, p->table->key.at[i]);
        }
        return is_own ? p->table->name : nullptr;
    }
    const json_t *link = selection_only_link(p->links, name_at(p, source->name), p->syntax);
    for (size_t i = 0; i < dr_json_get_length(link, "from"); i++) {
        const struct tie t = {source, text_at(link, "from", i), dr_json_get_text(link, "parent"),
                              text_at(link, "to", i)};
        if (!has_tie(p, &s->ties, t)) {
            return nullptr;
        }
    }
    return dr_json_get_text(link, "child");
}

/* The columns by which the children of an own row refer to it are tied too. */
static void follow_links(const struct selection_proof *p, struct scope *s,
                         const struct dr_node *source)
{
    const char *table = own_table(p, s, source);
    DR_JSON_EACH (link, table == nullptr ? nullptr : p->links) {
        const bool is_parent = strcmp(dr_json_get_text(link, "parent"), table) == 0;
        for (size_t n = 0; is_parent && n < dr_json_get_length(link, "to"); n++) {
            const char *column = text_at(link, "to", n);
            add_tie(p, &s->ties, (struct tie){source, column, table, column});
        }
    }
}

static void spread_ties(const struct selection_proof *p, struct scope *s)
{
    for (size_t known = SIZE_MAX; known != s->ties.count;) {
        known = s->ties.count;
        follow_condition(p, s, dr_node_child(s->select, DR_NODE_WHERE), ANY_SOURCE);
        for (size_t k = 0; k < s->sources.count; k++) {
            const struct dr_node *source = s->sources.at[k];
            DR_NODE_CHILDREN (column, dr_node_child(source, DR_NODE_USING)) {
                copy_ties(p, s, column, &s->ties, source, name_at(p, column->name));
            }
            follow_condition(p, s, dr_node_child(source, DR_NODE_ON),
                             source->join == DR_JOIN_LEFT ? source : ANY_SOURCE);
            follow_links(p, s, source);
        }
    }
}

/* ---- FROM ---- */

/* Views have their joins in parentheses, which change nothing if they open at the start. */
static void list_sources(struct selection_proof *p, struct scope *s, const struct dr_node *from)
{
    DR_NODE_CHILDREN (table, from) {
        const struct dr_node *inner = dr_node_child(table, DR_NODE_FROM);
        p->is_unknown |=
            table->is_natural || table->join == DR_JOIN_RIGHT || table->join == DR_JOIN_FULL;
        if (inner == nullptr) {
            dr_nodes_add(p->syntax, &s->sources, table);
        } else {
            p->is_unknown |= table != from->first || table->alias != DR_NO_TOKEN;
            list_sources(p, s, inner);
        }
    }
}

/* Turns the names of a list of columns, if there is one, into positions. */
static struct ties by_position(const struct selection_proof *p, struct ties named, long open)
{
    if (open == DR_NO_TOKEN) {
        return named;
    }
    struct ties found = {};
    for (size_t n = 0; n < named.count; n++) {
        for (long i = open + 1; i < p->syntax->end[open]; i += 2) {
            struct tie t = named.at[n];
            const char *position = position_name(p, (i - open + 1) / 2);
            if (dr_syntax_is_named(p->syntax, i, t.name) || strcmp(t.name, position) == 0) {
                t.name = position;
                add_tie(p, &found, t);
            }
        }
    }
    return found;
}

/* `name` is that of the table, or of the function that gives its rows. */
static void read_table(struct selection_proof *p, const struct scope *s,
                       const struct dr_node *source, long name)
{
    const bool is_purged = dr_syntax_is_named(p->syntax, name, p->table->name);
    p->is_unknown |= p->role[name].is_opaque;
    p->may_be_slow |= is_purged || s->ties.count == 0;
    if (p->role[name].changes && own_table(p, s, source) == nullptr) {
        p->reads_others = true;
        for (uint32_t i = 0; is_purged && i < p->table->column_count; i++) {
            p->is_grouped[i] |= source->columns == DR_NO_TOKEN && shares(p, s, source, i);
        }
    }
}

static void read_source(struct selection_proof *p, const struct scope *s,
                        const struct dr_node *source)
{
    struct ties wanted = {};
    for (size_t i = 0; i < s->ties.count; i++) {
        const struct tie t = s->ties.at[i];
        if (is_on(p, &t, source, t.name)) {
            add_tie(p, &wanted, (struct tie){ANY_SOURCE, t.name, t.table, t.column});
        }
    }
    wanted = by_position(p, wanted, source->columns);
    if (source->name == DR_NO_TOKEN) {
        if (source->first->kind == DR_NODE_CALL) {
            read_table(p, s, source, source->first->name);
        } else {
            read_query(p, s, source->first, wanted);
        }
        return;
    }
    const struct dr_node *cte = dr_node_cte_of(p->syntax, source);
    const struct dr_node *definition = cte != nullptr ? cte : p->role[source->name].definition;
    if (definition == nullptr) {
        read_table(p, s, source, source->name);
        return;
    }
    /* Such a CTE would hide the table from a narrowing. A recursive query ends at QUERIES_MAX. */
    p->is_unknown |= cte != nullptr && dr_syntax_is_named(p->syntax, cte->name, p->table->name);
    p->may_be_slow = true;
    read_query(p, s, definition->first, by_position(p, wanted, definition->columns));
}

/* ---- windows and limits ---- */

/* Whether the rows that matter are another set for each row. */
static bool is_tied_to_key(const struct selection_proof *p, const struct scope *s)
{
    const struct dr_sql_table *t = p->table;
    uint32_t tied_parts = 0;
    for (uint32_t k = 0; k < t->key.count; k++) {
        bool is_tied = false;
        for (size_t i = 0; i < s->ties.count; i++) {
            const struct tie tie = s->ties.at[i];
            const bool is_of_child = strcmp(tie.table, t->name) != 0;
            is_tied |= is_of_child || strcmp(tie.column, t->column[t->key.at[k]].name) == 0;
        }
        tied_parts += is_tied;
    }
    return tied_parts > 0 && tied_parts == t->key.count;
}

/* Whether one statement would run the SELECT for each row too. */
static bool mentions_row(const struct selection_proof *p, const struct scope *s)
{
    DR_NODE_ALL (n, s->select) {
        const struct dr_node *source = ANY_SOURCE;
        const struct scope *own = n->kind == DR_NODE_COLUMN ? resolve(p, s, n, &source) : nullptr;
        if (own != nullptr && own->outer == nullptr) {
            return true;
        }
    }
    return false;
}

/* Whether a window gives the same values in any order of equal rows. */
static bool ignores_order(const struct selection_proof *p, const struct dr_node *over)
{
    return over->name == DR_NO_TOKEN &&
           is_at(p, over->parent->name, "rank dense_rank count sum avg min max") &&
           dr_syntax_find(p->syntax, over->from, over->upto, "rows") == over->upto;
}

static bool is_sorted_by(const struct selection_proof *p, const struct dr_node *order,
                         const struct dr_node *column)
{
    const char *text = dr_syntax_text(p->syntax, column->from, column->upto);
    DR_NODE_CHILDREN (key, order) {
        const long end = dr_syntax_find(p->syntax, key->from, key->upto, "asc desc nulls");
        if (strcmp(dr_syntax_text(p->syntax, key->from, end), text) == 0) {
            return true;
        }
    }
    return false;
}

/* A LIMIT 1 whose order covers all that is selected, so that any of the first rows will do. */
static bool takes_extreme(const struct selection_proof *p, const struct scope *s,
                          const struct dr_node *limit)
{
    const struct dr_node *items = dr_node_child(s->select, DR_NODE_ITEMS);
    const struct dr_node *order = dr_node_child(limit->parent, DR_NODE_ORDER);
    bool is_covered =
        items != nullptr && limit->upto == limit->from + 2 && is_at(p, limit->from + 1, "1");
    DR_NODE_ALL (n, items) {
        is_covered &= n->kind != DR_NODE_COLUMN || is_sorted_by(p, order, n);
    }
    return is_covered;
}

static bool chooses_across_rows(const struct selection_proof *p, const struct scope *s,
                                const struct dr_node *n)
{
    bool is_harmless = true;
    if (n->kind == DR_NODE_OVER) {
        is_harmless = s->ties.count > 0 && ignores_order(p, n);
    } else if (n->kind == DR_NODE_LIMIT) {
        is_harmless = takes_extreme(p, s, n);
    } else if (n->kind == DR_NODE_DISTINCT_ON) {
        is_harmless = false;
    }
    return !is_harmless && !is_tied_to_key(p, s) && !mentions_row(p, s);
}

/* ---- expressions ---- */

/* The ties that "a IN", "(a, b) NOT IN" or "a = ANY" gives to the query. */
static struct ties compared_with(const struct selection_proof *p, const struct scope *s,
                                 const struct dr_node *query)
{
    struct ties wanted = {};
    const struct dr_node *term = query->parent, *left = term->first;
    long start = term->from;
    while (is_at(p, start, "not")) {
        start++;
    }
    const long sign = end_of_operand(p, left);
    const long words = query->from - 1 - sign;
    const bool is_in = is_at(p, query->from - 2, "in") && words == 1 + is_at(p, sign, "not");
    const bool is_any = is_at(p, query->from - 2, "any") && words == 2 && is_at(p, sign, "=");
    if (term->kind != DR_NODE_TERM || left->from != start || !(is_in || is_any)) {
        return wanted;
    }
    if (left->kind == DR_NODE_COLUMN) {
        copy_ties(p, s, left, &wanted, ANY_SOURCE, position_name(p, 1));
    }
    long position = 1;
    DR_NODE_CHILDREN (part, left->kind == DR_NODE_LIST && sign == left->upto ? left : nullptr) {
        copy_ties(p, s, column_in(p, part), &wanted, ANY_SOURCE, position_name(p, position++));
    }
    return wanted;
}

static bool has_unsteady_token(const struct selection_proof *p, const struct dr_node *n)
{
    for (long i = n->from; i < n->upto; i++) {
        if (p->role[i].is_unsteady) {
            return true;
        }
    }
    return false;
}

/* Reads the scope's sources and subqueries, once its ties are known. */
static void read_nodes(struct selection_proof *p, const struct scope *s)
{
    for (size_t i = 0; i < s->nodes.count; i++) {
        const struct dr_node *n = s->nodes.at[i];
        p->depends_on_order |= chooses_across_rows(p, s, n);
        if (n->kind == DR_NODE_UNKNOWN) {
            p->is_unknown = true;
        } else if (n->kind == DR_NODE_TABLE && has_source(s, n)) {
            read_source(p, s, n);
        } else if (n->kind == DR_NODE_QUERY && n->parent->kind != DR_NODE_TABLE) {
            read_query(p, s, n, compared_with(p, s, n));
        }
    }
}

/* ---- SELECT ---- */

/* Whether a list such as that of GROUP BY has the column, or else `position`. */
static bool lists(const struct selection_proof *p, const struct scope *s,
                  const struct dr_node *list, struct tie t, const char *position)
{
    DR_NODE_CHILDREN (e, list) {
        const struct dr_node *source = ANY_SOURCE, *column = column_in(p, e);
        if (column == nullptr && e->upto == e->from + 1 && is_at(p, e->from, position)) {
            return true;
        }
        if (column != nullptr && resolve(p, s, column, &source) == s &&
            is_on(p, &t, source, name_at(p, column->name))) {
            return true;
        }
    }
    return false;
}

/* Whether rows with different values in the column never meet in a group or a window. */
static bool separates(const struct selection_proof *p, const struct scope *s, struct tie t,
                      const char *position)
{
    const bool is_grouped = dr_node_child(s->select, DR_NODE_GROUP) != nullptr;
    bool is_apart = true;
    for (size_t i = 0; is_apart && i < s->nodes.count; i++) {
        const struct dr_node *n = s->nodes.at[i];
        if (n->kind == DR_NODE_OVER) {
            is_apart = lists(p, s, dr_node_child(n, DR_NODE_PARTITION), t, "");
        } else if (n->kind == DR_NODE_GROUP || n->kind == DR_NODE_DISTINCT_ON) {
            is_apart = lists(p, s, n, t, position);
        } else if (n->kind == DR_NODE_CALL && is_at(p, n->name, SELECTION_AGGREGATES)) {
            is_apart = is_grouped || dr_node_child(n, DR_NODE_OVER) != nullptr;
        } else {
            is_apart = !is_at(p, n->name, "rollup cube");
        }
    }
    return is_apart;
}

/* Ties the column that gives a wanted result. Returns the result's position, or NULL. */
static const char *push_down(struct selection_proof *p, struct scope *s, struct tie wanted)
{
    bool has_star = false;
    long n = 0;
    DR_NODE_CHILDREN (item, dr_node_child(s->select, DR_NODE_ITEMS)) {
        const struct dr_node *column = dr_node_sole(p->syntax, item->first, DR_NODE_COLUMN);
        n++;
        if (column == nullptr) {
            continue;
        }
        const bool is_star = is_at(p, column->name, "*");
        has_star |= is_star;
        const char *position = has_star ? "#" : position_name(p, n);
        const long label = item->alias != DR_NO_TOKEN ? item->alias : column->name;
        struct tie t = wanted;
        bool is_wanted = wanted.name[0] != '#' || (n == 1 && s->sources.count == 1);
        if (!is_star) {
            t.name = name_at(p, column->name);
            is_wanted = strcmp(wanted.name, position) == 0 ||
                        dr_syntax_is_named(p->syntax, label, wanted.name);
        }
        if (!is_wanted || resolve(p, s, column, &t.source) != s ||
            !separates(p, s, t, position + 1)) {
            continue;
        }
        add_tie(p, &s->ties, t);
        p->may_be_slow = true;
        if (!is_star && s->sources.count > 0 && strcmp(t.table, p->table->name) == 0) {
            p->role[s->select->from].narrowing = (struct selection_narrowing){t.column, column};
        }
        if (!has_star) {
            return position;
        }
    }
    return nullptr;
}

static void gather_order_and_limit(const struct selection_proof *p, struct scope *s,
                                   const struct dr_node *query)
{
    DR_NODE_CHILDREN (n, query) {
        if (n->kind == DR_NODE_ORDER || n->kind == DR_NODE_LIMIT) {
            gather(p, s, n);
        }
    }
}

/* Returns the wanted ties by position, for the further sides of a UNION. */
static struct ties read_select(struct selection_proof *p, const struct scope *outer,
                               const struct dr_node *select, struct ties wanted)
{
    struct scope s = {.outer = outer, .select = select};
    struct ties placed = {};
    gather(p, &s, select);
    gather_order_and_limit(p, &s, is_only_side(select) ? select->parent : nullptr);
    list_sources(p, &s, dr_node_child(select, DR_NODE_FROM));
    for (size_t i = 0; i < wanted.count; i++) {
        struct tie t = wanted.at[i];
        const char *position = push_down(p, &s, t);
        t.name = t.name[0] == '#' ? t.name : position;
        if (t.name != nullptr) {
            add_tie(p, &placed, t);
        }
    }
    spread_ties(p, &s);
    p->role[select->from].uses++;
    read_nodes(p, &s);
    return placed;
}

static void read_query(struct selection_proof *p, const struct scope *outer,
                       const struct dr_node *query, struct ties wanted)
{
    if (++p->queries > QUERIES_MAX || query->kind != DR_NODE_QUERY) {
        p->is_unknown = true;
        return;
    }
    p->is_unknown |= is_at(p, query->from + 1, "recursive") || has_unsteady_token(p, query);
    if (dr_node_child(query, DR_NODE_LIMIT) != nullptr) {
        wanted.count = 0;
    }
    bool is_one_select = false;
    DR_NODE_CHILDREN (side, query) {
        if (side->kind == DR_NODE_SELECT || side->kind == DR_NODE_VALUES) {
            is_one_select = is_only_side(side);
            wanted = read_select(p, outer, side, wanted);
        } else if (is_side(side)) {
            /* To SQLite, a IN ((SELECT ...)) is a list of one value. */
            if (is_only_side(side)) {
                wanted.count = 0;
            }
            read_query(p, outer, side, wanted);
            wanted.count = wanted.count == 1 && wanted.at[0].name[0] == '#';
        }
    }
    if (!is_one_select) {
        struct scope rest = {.outer = outer, .select = query};
        gather_order_and_limit(p, &rest, query);
        read_nodes(p, &rest);
    }
}

void selection_prove(struct selection_proof *p, const struct dr_node *term)
{
    const struct dr_sql_table *t = p->table;
    struct scope row = {};
    for (uint32_t i = 0; i < t->column_count; i++) {
        const char *name = t->column[i].name;
        add_tie(p, &row.ties, (struct tie){ANY_SOURCE, name, t->name, name});
    }
    gather(p, &row, term);
    read_nodes(p, &row);
    p->is_unknown |= p->depends_on_order || has_unsteady_token(p, term);
}
