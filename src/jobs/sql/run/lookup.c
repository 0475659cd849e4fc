/* SPDX-License-Identifier: Apache-2.0 */
/* Makes a job in which each batch reads the current rows, so that no write of the application is
 * lost. The other tables of a join, the partners, move into an EXISTS and into a subquery for each
 * value that needs them. */
#include <string.h>

#include "jobs/sql/run/statement_private.h"
#include "sql/table/table.h"

/* The terms of the condition, each after an AND. */
struct terms {
    struct dr_str own, joined;
    struct dr_str changing;  /* see add_terms */
    struct dr_nodes finding; /* the nodes of `joined` */
};

static const char *without_first_and(const struct rewriting *r, const struct dr_str *terms)
{
    return terms->len > 0 ? FORMAT(r, "%s", terms->data + strlen(" AND ")) : DR_SQL_EVERY_ROW;
}

static const char *text_between(const struct rewriting *r, long from, long upto)
{
    return statement_join(r->syntax, r->renamed, from, upto);
}

/* ---- conditions ---- */

static bool reads_assigned(const struct rewriting *r, const struct dr_node *n)
{
    bool is_read = false;
    for (size_t i = 0; i < r->assignments.count; i++) {
        is_read |= statement_reads(r->statement, n, r->assignments.at[i]);
    }
    return is_read;
}

static bool compares_unequal(const struct rewriting *r, const struct dr_node *term)
{
    bool is_found = false;
    for (long i = term->from; i < term->upto; i++) {
        is_found |= dr_syntax_is(r->syntax, i, "or < > !");
    }
    return is_found;
}

/* A term such as "a.x <> b.x OR a.y <> b.y" would change while MySQL sets one column after the
 * other. Lookups do without it, and all the partners that they then find must agree. */
static void add_terms(const struct rewriting *r, struct terms *to, const struct dr_node *clause)
{
    struct dr_nodes terms = {0};
    dr_nodes_add_terms(r->syntax, &terms, clause == NULL ? NULL : clause->first);
    for (size_t i = 0; i < terms.count; i++) {
        const struct dr_node *term = terms.at[i];
        struct dr_str *list = &to->joined;
        if (rewrite_is_own(r, term)) {
            list = &to->own;
        } else if (r->is_mysql && r->assignments.count > 1 && compares_unequal(r, term) &&
                   reads_assigned(r, term)) {
            list = &to->changing;
        } else {
            dr_nodes_add(r->syntax, &to->finding, term);
        }
        dr_str_addf(list, term->kind == DR_NODE_OR ? " AND (%s)" : " AND %s",
                    rewrite_text(r, term));
    }
}

/* The first token of a table after the words of its join, and the first of its condition. */
static long start_of_rows(const struct rewriting *r, const struct dr_node *table)
{
    long i = table->from;
    while (dr_syntax_is(r->syntax, i, ", join straight_join inner cross left outer")) {
        i++;
    }
    return i;
}

static long start_of_condition(const struct rewriting *r, const struct dr_node *table)
{
    return dr_syntax_find(r->syntax, table->from, table->upto, "on using");
}

/* The target is about to leave MySQL's join, which these need. */
static void check_joins(struct rewriting *r)
{
    const struct dr_node *target = r->part->target;
    for (size_t i = 0; r->is_mysql && i < r->sources.count; i++) {
        const struct dr_node *table = r->sources.at[i];
        const bool is_optional = table->join == DR_JOIN_RIGHT && table->from > target->from;
        statement_note_if(&r->why_kept, table->is_natural || is_optional,
                          "the statement has a RIGHT or NATURAL join");
    }
}

/* Gives the names of a USING the table on their left, wherever the change has them alone. */
static void qualify(const struct rewriting *r, const struct dr_node *name, const char *left)
{
    const char *column = dr_syntax_name(r->syntax, name->name);
    DR_NODE_ALL (n, r->part->change) {
        if (n->kind == DR_NODE_COLUMN && n->from == n->name && n->from > name->from &&
            n->parent->kind == DR_NODE_TERM && dr_node_above(n, DR_NODE_SELECT) == NULL &&
            dr_syntax_is_named(r->syntax, n->name, column)) {
            r->renamed[n->name] = FORMAT(r, "%s.%s", left, r->statement->text[n->name]);
        }
    }
}

/* The condition of a USING that compares columns of the target, or NULL. */
static const char *expand_using(struct rewriting *r, size_t i)
{
    const struct dr_node *table = r->sources.at[i], *target = r->part->target;
    const struct dr_node *using = dr_node_child(table, DR_NODE_USING);
    if (using == NULL || using->first == NULL || i == 0 || table->from < target->from ||
        !rewrite_is_own(r, using->first)) {
        return NULL;
    }
    const struct dr_node *other = table == target ? r->sources.at[i - 1] : table;
    const long label = dr_node_label(other);
    const char *partner = strrchr(r->renamed[label], ' ') != NULL && label != other->alias
                              ? strrchr(r->renamed[label], ' ') + 1
                              : r->renamed[label];
    DR_AUTO(str) struct dr_str terms = {0};
    DR_NODE_CHILDREN (name, using) {
        const char *column = r->statement->text[name->name];
        qualify(r, name, table == target ? partner : r->part->qualifier);
        dr_str_addf(&terms, " AND %s.%s = %s.%s", r->part->qualifier, column, partner, column);
    }
    statement_note_if(&r->why_kept, table == target && i > 1, "its USING follows several tables");
    const char *condition = without_first_and(r, &terms);
    statement_replace(r->renamed, start_of_condition(r, table), table->upto,
                      FORMAT(r, "ON %s", condition));
    return condition;
}

/* Where MySQL's join cannot do without the target, a single row takes its place. */
static const char *list_partners(struct rewriting *r, struct terms *terms, const char *using)
{
    const struct dr_node *first = r->sources.at[0], *second = r->sources.at[1];
    const struct dr_node *target = r->part->target;
    const long end = r->sources.at[r->sources.count - 1]->upto;
    if (!r->is_mysql) {
        return text_between(r, second->from, end);
    }
    if (target == first && second->join != DR_JOIN_LEFT) {
        add_terms(r, terms, dr_node_child(second, DR_NODE_ON));
        dr_str_addf(&terms->joined, "%s%s", using != NULL ? " AND " : "",
                    using != NULL ? using : "");
        statement_replace(r->renamed, start_of_condition(r, second), second->upto, "");
        return text_between(r, start_of_rows(r, second), end);
    }
    if (target->join == DR_JOIN_LEFT) { /* a missing row is not changed */
        statement_replace(r->renamed, target->from, start_of_rows(r, target), "JOIN");
    }
    statement_note_if(&r->why_kept, target->join == DR_JOIN_RIGHT,
                      "the statement has a RIGHT join");
    statement_replace(r->renamed, start_of_rows(r, target), start_of_condition(r, target),
                      "(SELECT 1) drover_row");
    return text_between(r, first->from, end);
}

/* ---- values ---- */

static bool reads_own_table(const struct rewriting *r)
{
    DR_NODE_ALL (n, r->syntax->root) {
        if (n->kind == DR_NODE_TABLE && n != r->part->target &&
            dr_syntax_is_named(r->syntax, n->name, r->part->table)) {
            return true;
        }
    }
    return false;
}

/* Whether the partners are found by the column that an assignment sets. */
static bool finds_partners(const struct rewriting *r, const struct terms *terms,
                           const struct dr_node *assignment)
{
    const char *column = dr_syntax_name(r->syntax, assignment->first->name);
    bool is_read = false;
    for (size_t i = 0; i < terms->finding.count; i++) {
        is_read |= statement_reads(r->statement, terms->finding.at[i], assignment);
    }
    for (size_t i = 0; i < r->sources.count; i++) {
        const struct dr_node *source = r->sources.at[i];
        const bool is_moved =
            i == 1 && r->sources.at[0] == r->part->target && source->join != DR_JOIN_LEFT;
        DR_NODE_CHILDREN (name, dr_node_child(source, DR_NODE_USING)) {
            is_read |= dr_syntax_is_named(r->syntax, name->name, column);
        }
        is_read |= !is_moved && statement_reads(r->statement, source, assignment);
    }
    return is_read;
}

/* Returns whether the value needs the partners. */
static bool write_assignment(struct rewriting *r, const struct dr_node *assignment,
                             const char *partners)
{
    const struct dr_node *given = assignment->last, *column = assignment->first;
    const char *target = r->is_mysql ? r->statement->text[column->name]
                                     : text_between(r, assignment->from, given->from - 1);
    const char *value = rewrite_text(r, given);
    if (dr_syntax_is(r->syntax, assignment->from, "(") && r->sources.count > 1) {
        statement_note_if(&r->why_kept, true, "its join sets several columns at once");
    }
    if (r->why_kept != NULL || rewrite_is_own(r, given)) {
        rewrite_add_assignment(r, target, value);
        return false;
    }
    (void)json_array_append_new(r->job->values, json_string(value));
    /* MySQL reads the table that it changes only through a derived table. */
    if (r->statement->reader->reading.is_mysql && reads_own_table(r)) {
        const char *name = dr_syntax_name(r->syntax, column->name);
        value = dr_sql_keep_digits(r->syntax, given, dr_sql_table_column(r->table, name), value);
        value = FORMAT(r, "(SELECT v FROM (SELECT %s v FROM %s LIMIT 1) d)", value, partners);
    } else {
        value = FORMAT(r, "(SELECT %s FROM %s LIMIT 1)", value, partners);
    }
    rewrite_add_assignment(r, target, value);
    return true;
}

/* A batch of MySQL assigns from left to right. Where the statement does not, no value may read a
 * column that is written before it. So the order is reversed if necessary, and in a join a column
 * that finds the partner is set last. */
static void write_assignments(struct rewriting *r, const struct terms *terms, const char *partners)
{
    const struct dr_nodes *all = &r->assignments;
    const bool is_reversed = r->statement->assigns_at_once;
    const bool reads_old_row = r->is_mysql && (is_reversed || r->sources.count > 1);
    struct dr_nodes written = {0};
    bool are_partners_lost = false;
    for (size_t i = 0; i < 2 * all->count; i++) {
        const size_t k = i < all->count ? i : i - all->count;
        const struct dr_node *assignment = all->at[is_reversed ? all->count - 1 - k : k];
        const bool is_last =
            r->is_mysql && r->sources.count > 1 && finds_partners(r, terms, assignment);
        if (is_last != (i >= all->count)) {
            continue;
        }
        bool reads_new = write_assignment(r, assignment, partners) && are_partners_lost;
        for (size_t n = 0; reads_old_row && n < written.count; n++) {
            reads_new |= statement_reads(r->statement, assignment->last, written.at[n]);
        }
        statement_note_if(&r->why_kept, reads_new, "its values depend on each other's columns");
        dr_nodes_add(r->syntax, &written, assignment);
        are_partners_lost |= is_last;
    }
}

/* Whether two lookups could get different rows from a query, because it leaves something open. */
static bool picks_rows(const struct rewriting *r, const struct dr_node *top)
{
    bool picks = rewrite_has_chance(r, top);
    DR_NODE_ALL (n, top) {
        const struct dr_node *table = dr_node_above(n, DR_NODE_TABLE);
        const bool is_for_one_row = table != NULL && table->is_lateral;
        picks |= n->kind == DR_NODE_OVER || (n->kind == DR_NODE_LIMIT && !is_for_one_row);
    }
    return picks;
}

static void check_values(struct rewriting *r)
{
    const struct dr_node *with = dr_node_child(r->syntax->root, DR_NODE_WITH);
    const char *why = "its values depend on an order or on chance";
    const bool looks_up = json_array_size(r->job->values) > 0;
    for (size_t i = 0; looks_up && i < r->sources.count; i++) {
        statement_note_if(&r->why_kept, picks_rows(r, r->sources.at[i]) || picks_rows(r, with),
                          why);
    }
    for (size_t i = 0; i < r->assignments.count; i++) {
        DR_NODE_ALL (n, r->assignments.at[i]) {
            const bool is_query = n->kind == DR_NODE_QUERY;
            statement_note_if(&r->why_kept,
                              n->kind == DR_NODE_OVER ||
                                  (is_query && (rewrite_has_chance(r, n) || picks_rows(r, with))),
                              why);
        }
    }
    const struct dr_node *where = dr_node_child(r->part->change, DR_NODE_WHERE);
    statement_note_if(&r->why_kept, looks_up && rewrite_has_chance(r, where), why);
}

static bool groups_rows(const struct dr_node *top)
{
    return dr_node_find(top, DR_NODE_GROUP) != NULL || dr_node_find(top, DR_NODE_OVER) != NULL ||
           dr_node_find(top, DR_NODE_DISTINCT_ON) != NULL;
}

void lookup_rewrite(struct rewriting *r)
{
    struct dr_sql_run_job *job = r->job;
    struct terms terms = {0};
    const bool is_join = r->sources.count > 1;
    const char *using = NULL;
    check_joins(r);
    for (size_t i = 0; r->is_mysql && i < r->sources.count; i++) {
        const char *condition = expand_using(r, i);
        using = i == 1 ? condition : using;
        job->is_grouped |= groups_rows(r->sources.at[i]);
    }
    const struct dr_node *change = r->part->change, *from = dr_node_child(change, DR_NODE_FROM);
    const char *all = rewrite_text(r, dr_node_child(change, DR_NODE_TABLES));
    all = from != NULL ? FORMAT(r, "%s, %s", all, rewrite_text(r, from)) : all;
    const char *tables = is_join ? list_partners(r, &terms, using) : "";
    add_terms(r, &terms, dr_node_child(change, DR_NODE_WHERE));
    const char *joined = without_first_and(r, &terms.joined);
    const char *partners = FORMAT(r, "%s WHERE %s", tables, joined);
    job->own = without_first_and(r, &terms.own);
    job->partners = is_join ? partners : NULL;
    job->join = FORMAT(r, "%s WHERE %s AND %s", all, job->own, joined);
    job->is_grouped |=
        is_join && (groups_rows(from) || groups_rows(dr_node_child(r->syntax->root, DR_NODE_WITH)));
    write_assignments(r, &terms, partners);
    check_values(r);
    statement_note_if(&r->why_kept, once_needs_order(r), "the rows must be changed in its order");
    const bool looks_up = json_array_size(job->values) > 0;
    if (looks_up) { /* without IS TRUE, a semi-join would compute all groups */
        const bool hides_join = r->syntax->dialect == DR_SQL_POSTGRES && job->is_grouped;
        dr_str_addf(&terms.own, " AND EXISTS (SELECT " DR_SQL_PARTNER " FROM %s)%s", partners,
                    hides_join ? " IS TRUE" : "");
    }
    if (is_join && (!looks_up || terms.changing.len > 0)) {
        dr_str_addf(&terms.own, " AND EXISTS (SELECT 1 FROM %s%s)", partners,
                    dr_str_text(&terms.changing));
    }
    job->selects = job->where = without_first_and(r, &terms.own);
    dr_str_fini(&terms.own);
    dr_str_fini(&terms.joined);
    dr_str_fini(&terms.changing);
}
