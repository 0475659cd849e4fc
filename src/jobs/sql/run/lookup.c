/* SPDX-License-Identifier: Apache-2.0 */
/* Makes a job in which each batch reads the current rows, so that no write of the application is
 * lost. The other tables of a join, the partners, move into an EXISTS and into a subquery for each
 * value that needs them:
 *
 *     UPDATE t SET a = p.a FROM p WHERE p.id = t.id AND t.b > 0
 *
 *     where: t.b > 0 AND EXISTS (SELECT ... FROM p WHERE p.id = t.id)
 *     set:   a = (SELECT p.a FROM p WHERE p.id = t.id LIMIT 1)
 *
 * The cost is a lookup for each row and value. Where that could give another result than the
 * statement, this file sets why_kept, and once.c makes the job. */
#include <string.h>

#include "jobs/sql/run/statement_private.h"
#include "sql/table/table.h"

/* The terms of the condition, each after an AND. */
struct terms {
    struct dr_str own;       /* about the target alone */
    struct dr_str joined;    /* they find its partners */
    struct dr_str changing;  /* see changes_during_update */
    struct dr_nodes finding; /* the nodes of `joined` */
};

static const char *without_first_and(const struct rewriting *r, const struct dr_str *terms)
{
    if (terms->len == 0) {
        return DR_SQL_EVERY_ROW;
    }
    return dr_arena_strdup(r->arena, terms->data + strlen(" AND "));
}

static const char *text_between(const struct rewriting *r, long from, long upto)
{
    return statement_join(r->syntax, r->renamed, from, upto);
}

static bool is_join(const struct rewriting *r)
{
    return r->sources.count > 1;
}

/* ---- conditions ---- */

static bool reads_any_of(const struct rewriting *r, const struct dr_node *n,
                         const struct dr_nodes *assignments)
{
    for (size_t i = 0; i < assignments->count; i++) {
        if (statement_reads(r->statement, n, assignments->at[i])) {
            return true;
        }
    }
    return false;
}

static bool compares_unequal(const struct rewriting *r, const struct dr_node *term)
{
    for (long i = term->from; i < term->upto; i++) {
        if (dr_syntax_is(r->syntax, i, "or < > !")) {
            return true;
        }
    }
    return false;
}

/* A term such as "a.x <> b.x OR a.y <> b.y" would change while MySQL sets one column after the
 * other. Lookups do without it, and all the partners that they then find must agree. */
static bool changes_during_update(const struct rewriting *r, const struct dr_node *term)
{
    const bool sets_one_by_one = r->is_mysql && r->assignments.count > 1;
    return sets_one_by_one && compares_unequal(r, term) && reads_any_of(r, term, &r->assignments);
}

/* Sorts the terms of a WHERE or ON, which may be NULL, into the lists of `to`. */
static void add_terms(const struct rewriting *r, struct terms *to, const struct dr_node *clause)
{
    const struct dr_nodes terms = rewrite_terms_of(r, clause);
    for (size_t i = 0; i < terms.count; i++) {
        const struct dr_node *term = terms.at[i];
        struct dr_str *list = nullptr;
        if (rewrite_is_own(r, term)) {
            list = &to->own;
        } else if (changes_during_update(r, term)) {
            list = &to->changing;
        } else {
            list = &to->joined;
            dr_nodes_add(r->syntax, &to->finding, term);
        }
        dr_str_addf(list, term->kind == DR_NODE_OR ? " AND (%s)" : " AND %s",
                    rewrite_text(r, term));
    }
}

/* The first token of a TABLE after the words of its join. */
static long start_of_rows(const struct rewriting *r, const struct dr_node *table)
{
    long i = table->from;
    while (dr_syntax_is(r->syntax, i, ", join straight_join inner cross left outer")) {
        i++;
    }
    return i;
}

/* The ON or USING of a TABLE, or else its end. */
static long start_of_condition(const struct rewriting *r, const struct dr_node *table)
{
    return dr_syntax_find(r->syntax, table->from, table->upto, "on using");
}

/* Sets why_kept for those joins of MySQL that would change their meaning without the target. */
static void check_joins(struct rewriting *r)
{
    const struct dr_node *target = r->part->target;
    for (size_t i = 0; i < r->sources.count; i++) {
        const struct dr_node *table = r->sources.at[i];
        const bool makes_target_optional =
            table->join == DR_JOIN_RIGHT && table->from > target->from;
        rewrite_keep_if(r, table->is_natural || makes_target_optional,
                        "the statement has a RIGHT or NATURAL join");
    }
}

/* In r->renamed, gives a name of a USING the table on its left, wherever the change has that name
 * alone. */
static void qualify(const struct rewriting *r, const struct dr_node *name, const char *left)
{
    const char *column = dr_syntax_name(r->syntax, name->name);
    DR_NODE_ALL (n, r->part->change) {
        if (!rewrite_is_bare_name(r, n, column)) {
            continue;
        }
        const bool is_in_subquery = dr_node_above(n, DR_NODE_SELECT) != nullptr;
        if (n->from > name->from && !is_in_subquery) {
            r->renamed[n->name] = FORMAT(r, "%s.%s", left, r->statement->text[n->name]);
        }
    }
}

static bool groups_rows(const struct dr_node *top)
{
    return dr_node_find(top, DR_NODE_GROUP) != nullptr ||
           dr_node_find(top, DR_NODE_OVER) != nullptr ||
           dr_node_find(top, DR_NODE_DISTINCT_ON) != nullptr;
}

/* The name by which columns refer to a TABLE after the renaming. */
static const char *renamed_label(const struct rewriting *r, const struct dr_node *table)
{
    const long label = dr_node_label(table);
    const char *text = r->renamed[label];
    const char *blank = strrchr(text, ' '); /* rewrite.c may have made it "name alias" */
    if (label != table->alias && blank != nullptr) {
        return blank + 1;
    }
    return text;
}

/* If source `i` has a USING that compares columns of the target, turns that into an ON in
 * r->renamed, and returns its condition. Otherwise NULL. May set why_kept. */
static const char *expand_using(struct rewriting *r, size_t i)
{
    const struct dr_node *table = r->sources.at[i];
    const struct dr_node *target = r->part->target;
    const struct dr_node *using = dr_node_child(table, DR_NODE_USING);
    if (using == nullptr || using->first == nullptr || i == 0) {
        return nullptr;
    }
    if (table->from < target->from || !rewrite_is_own(r, using->first)) {
        return nullptr;
    }
    const bool is_target = table == target;
    const struct dr_node *other = is_target ? r->sources.at[i - 1] : table;
    const char *partner = renamed_label(r, other);
    const char *left = is_target ? partner : r->part->qualifier;
    DR_AUTO(str) struct dr_str terms = {};
    DR_NODE_CHILDREN (name, using) {
        const char *column = r->statement->text[name->name];
        qualify(r, name, left);
        dr_str_addf(&terms, " AND %s.%s = %s.%s", r->part->qualifier, column, partner, column);
    }
    rewrite_keep_if(r, is_target && i > 1, "its USING follows several tables");
    const char *condition = without_first_and(r, &terms);
    statement_replace(r->renamed, start_of_condition(r, table), table->upto,
                      FORMAT(r, "ON %s", condition));
    return condition;
}

/* Prepares MySQL's join for the target to leave it. Returns what expand_using has made of the
 * second table, or NULL. May set why_kept and the job's is_grouped. */
static const char *prepare_mysql_join(struct rewriting *r)
{
    check_joins(r);
    const char *second_using = nullptr;
    for (size_t i = 0; i < r->sources.count; i++) {
        const char *condition = expand_using(r, i);
        if (i == 1) {
            second_using = condition;
        }
        r->job->is_grouped |= groups_rows(r->sources.at[i]);
    }
    return second_using;
}

/* Whether the target can simply be cut off the front of MySQL's join. The condition of the second
 * table then moves to the WHERE. */
static bool can_cut_off_target(const struct rewriting *r)
{
    return r->sources.at[0] == r->part->target && r->sources.at[1]->join != DR_JOIN_LEFT;
}

/* Returns the tables of a join without the target, which it takes out of r->renamed. Where MySQL's
 * join cannot do without it, a single row takes its place. May add to `terms`, and set why_kept. */
static const char *list_partners(struct rewriting *r, struct terms *terms, const char *second_using)
{
    const struct dr_node *first = r->sources.at[0];
    const struct dr_node *second = r->sources.at[1];
    const struct dr_node *target = r->part->target;
    const long end = r->sources.at[r->sources.count - 1]->upto;
    if (!r->is_mysql) {
        return text_between(r, second->from, end);
    }
    if (can_cut_off_target(r)) {
        add_terms(r, terms, dr_node_child(second, DR_NODE_ON));
        if (second_using != nullptr) {
            dr_str_addf(&terms->joined, " AND %s", second_using);
        }
        statement_replace(r->renamed, start_of_condition(r, second), second->upto, "");
        return text_between(r, start_of_rows(r, second), end);
    }
    if (target->join == DR_JOIN_LEFT) { /* a missing row is not changed */
        statement_replace(r->renamed, target->from, start_of_rows(r, target), "JOIN");
    }
    rewrite_keep_if(r, target->join == DR_JOIN_RIGHT, "the statement has a RIGHT join");
    statement_replace(r->renamed, start_of_rows(r, target), start_of_condition(r, target),
                      "(SELECT 1) drover_row");
    return text_between(r, first->from, end);
}

/* ---- values ---- */

/* Whether the partners are found by the column that an assignment sets. */
static bool finds_partners(const struct rewriting *r, const struct terms *terms,
                           const struct dr_node *assignment)
{
    for (size_t i = 0; i < terms->finding.count; i++) {
        if (statement_reads(r->statement, terms->finding.at[i], assignment)) {
            return true;
        }
    }
    const char *column = dr_syntax_name(r->syntax, assignment->first->name);
    for (size_t i = 0; i < r->sources.count; i++) {
        const struct dr_node *source = r->sources.at[i];
        DR_NODE_CHILDREN (name, dr_node_child(source, DR_NODE_USING)) {
            if (dr_syntax_is_named(r->syntax, name->name, column)) {
                return true;
            }
        }
        const bool is_among_terms = i == 1 && can_cut_off_target(r);
        if (!is_among_terms && statement_reads(r->statement, source, assignment)) {
            return true;
        }
    }
    return false;
}

/* Adds it to the job's `set`. If its value needs the partners, adds that to the job's `values` too,
 * and returns true. May set why_kept. */
static bool write_assignment(struct rewriting *r, const struct dr_node *assignment,
                             const char *partners)
{
    const struct dr_node *column = assignment->first;
    const struct dr_node *given = assignment->last;
    const char *target = r->statement->text[column->name]; /* without MySQL's table */
    if (!r->is_mysql) {
        target = text_between(r, assignment->from, given->from - 1);
    }
    const char *value = rewrite_text(r, given);
    const bool sets_several = dr_syntax_is(r->syntax, assignment->from, "(");
    rewrite_keep_if(r, sets_several && is_join(r), "its join sets several columns at once");
    if (r->why_kept != nullptr || rewrite_is_own(r, given)) {
        rewrite_add_assignment(r, target, value);
        return false;
    }
    (void)json_array_append_new(r->job->values, json_string(value));
    /* MySQL reads the table that it changes only through a derived table. */
    if (r->statement->reader->reading.is_mysql && rewrite_reads_own_table(r, r->syntax->root)) {
        const char *name = dr_syntax_name(r->syntax, column->name);
        value = dr_sql_keep_digits(r->syntax, given, dr_sql_table_column(r->table, name), value);
        value = FORMAT(r, "(SELECT v FROM (SELECT %s v FROM %s LIMIT 1) d)", value, partners);
    } else {
        value = FORMAT(r, "(SELECT %s FROM %s LIMIT 1)", value, partners);
    }
    rewrite_add_assignment(r, target, value);
    return true;
}

/* The assignments in the order in which the job has them. A batch of MySQL assigns from left to
 * right, so the order is reversed if the statement does not. In a join, those that change how the
 * partners are found come last, from *changing_from_out on. */
static struct dr_nodes order_assignments(const struct rewriting *r, const struct terms *terms,
                                         size_t *changing_from_out)
{
    const struct dr_nodes *all = &r->assignments;
    struct dr_nodes ordered = {};
    struct dr_nodes last = {};
    for (size_t i = 0; i < all->count; i++) {
        const size_t at = r->statement->assigns_at_once ? all->count - 1 - i : i;
        if (r->is_mysql && is_join(r) && finds_partners(r, terms, all->at[at])) {
            dr_nodes_add(r->syntax, &last, all->at[at]);
        } else {
            dr_nodes_add(r->syntax, &ordered, all->at[at]);
        }
    }
    *changing_from_out = ordered.count;
    for (size_t i = 0; i < last.count; i++) {
        dr_nodes_add(r->syntax, &ordered, last.at[i]);
    }
    return ordered;
}

/* Fills the job's `set` and `values`. Sets why_kept if a value would see a new column, where the
 * statement gives it the old one. */
static void write_assignments(struct rewriting *r, const struct terms *terms, const char *partners)
{
    const bool needs_old_row = r->is_mysql && (r->statement->assigns_at_once || is_join(r));
    size_t changing_from = 0;
    const struct dr_nodes ordered = order_assignments(r, terms, &changing_from);
    for (size_t i = 0; i < ordered.count; i++) {
        const struct dr_node *assignment = ordered.at[i];
        const struct dr_nodes written = {.at = ordered.at, .count = i};
        const bool needs_partners = write_assignment(r, assignment, partners);
        const bool finds_other_partners = needs_partners && i > changing_from;
        const bool reads_new_value = needs_old_row && reads_any_of(r, assignment->last, &written);
        rewrite_keep_if(r, finds_other_partners || reads_new_value,
                        "its values depend on each other's columns");
    }
}

/* Whether two lookups could get different rows from a query, because it leaves something open. */
static bool picks_rows(const struct rewriting *r, const struct dr_node *top)
{
    DR_NODE_ALL (n, top) {
        const struct dr_node *table = dr_node_above(n, DR_NODE_TABLE);
        const bool is_for_one_row = table != nullptr && table->is_lateral;
        if (n->kind == DR_NODE_OVER || (n->kind == DR_NODE_LIMIT && !is_for_one_row)) {
            return true;
        }
    }
    return rewrite_has_chance(r, top);
}

/* Whether the lookups of two values could find different partners for one row. */
static bool partners_may_vary(const struct rewriting *r)
{
    for (size_t i = 0; i < r->sources.count; i++) {
        if (picks_rows(r, r->sources.at[i])) {
            return true;
        }
    }
    return picks_rows(r, dr_node_child(r->syntax->root, DR_NODE_WITH)) ||
           rewrite_has_chance(r, dr_node_child(r->part->change, DR_NODE_WHERE));
}

/* Whether a value has a window, or a subquery that could give each batch other rows. */
static bool values_may_vary(const struct rewriting *r)
{
    const struct dr_node *with = dr_node_child(r->syntax->root, DR_NODE_WITH);
    for (size_t i = 0; i < r->assignments.count; i++) {
        DR_NODE_ALL (n, r->assignments.at[i]) {
            if (n->kind == DR_NODE_OVER) {
                return true;
            }
            if (n->kind == DR_NODE_QUERY && (rewrite_has_chance(r, n) || picks_rows(r, with))) {
                return true;
            }
        }
    }
    return false;
}

static bool looks_up_values(const struct rewriting *r)
{
    return json_array_size(r->job->values) > 0;
}

/* Sets why_kept unless batches would give the values of the statement. */
static void check_values(struct rewriting *r)
{
    const bool may_vary = values_may_vary(r) || (looks_up_values(r) && partners_may_vary(r));
    rewrite_keep_if(r, may_vary, "its values depend on an order or on chance");
    rewrite_keep_if(r, once_needs_order(r), "the rows must be changed in its order");
}

/* ---- the job ---- */

/* The tables of the change, with the target. */
static const char *list_all_tables(const struct rewriting *r)
{
    const struct dr_node *change = r->part->change;
    return FORMAT(r, "%s%s", rewrite_text(r, dr_node_child(change, DR_NODE_TABLES)),
                  rewrite_clause(r, r->renamed, ", ", dr_node_child(change, DR_NODE_FROM)));
}

/* Adds to terms->own that the row must have a partner. */
static void require_partner(const struct rewriting *r, struct terms *terms, const char *partners)
{
    if (looks_up_values(r)) {
        dr_str_addf(&terms->own, " AND EXISTS (SELECT " DR_SQL_PARTNER " FROM %s)", partners);
        if (r->syntax->dialect == DR_SQL_POSTGRES && r->job->is_grouped) {
            dr_str_add(&terms->own, " IS TRUE"); /* or a semi-join would compute all groups */
        }
    }
    if (is_join(r) && (!looks_up_values(r) || terms->changing.len > 0)) {
        dr_str_addf(&terms->own, " AND EXISTS (SELECT 1 FROM %s%s)", partners,
                    dr_str_text(&terms->changing));
    }
}

void lookup_rewrite(struct rewriting *r)
{
    struct dr_sql_run_job *job = r->job;
    const struct dr_node *change = r->part->change;
    const char *second_using = nullptr;
    if (r->is_mysql) {
        second_using = prepare_mysql_join(r);
    }
    const char *all_tables = list_all_tables(r); /* before the target leaves them */

    struct terms terms = {};
    const char *partner_tables = "";
    if (is_join(r)) {
        partner_tables = list_partners(r, &terms, second_using);
        job->is_grouped |= groups_rows(dr_node_child(change, DR_NODE_FROM));
        job->is_grouped |= groups_rows(dr_node_child(r->syntax->root, DR_NODE_WITH));
    }
    add_terms(r, &terms, dr_node_child(change, DR_NODE_WHERE));
    const char *joined = without_first_and(r, &terms.joined);
    const char *partners = FORMAT(r, "%s WHERE %s", partner_tables, joined);
    job->own = without_first_and(r, &terms.own);
    job->partners = is_join(r) ? partners : nullptr;
    job->join = FORMAT(r, "%s WHERE %s AND %s", all_tables, job->own, joined);

    write_assignments(r, &terms, partners);
    check_values(r);
    require_partner(r, &terms, partners);
    job->where = without_first_and(r, &terms.own);
    job->selects = job->where;
    dr_str_fini(&terms.own);
    dr_str_fini(&terms.joined);
    dr_str_fini(&terms.changing);
}
