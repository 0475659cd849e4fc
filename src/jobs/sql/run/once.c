/* SPDX-License-Identifier: Apache-2.0 */
/* Makes a job whose rows and values one query computes beforehand (sql/select/kept.h). That query
 * is the statement itself, with SELECT in place of its verb.
 *
 * Whatever needs only the row stays with the batches. They ask those terms again, and compute those
 * values from the current row. */
#include <string.h>

#include "base/json_build.h"
#include "jobs/sql/run/statement_private.h"
#include "sql/table/table.h"

/* MySQL ignores the ORDER BY of a derived table that has no LIMIT. */
#define NO_LIMIT " LIMIT 18446744073709551615"

struct keeping {
    struct rewriting *r;
    const char **text;    /* the tokens for the query */
    const char *label;    /* of the target in it */
    struct dr_str values; /* the query's items after the key, each after a comma */
    size_t value_count;
    json_t *watched;  /* as in sql/select/kept.h */
    bool is_replayed; /* sql/select/replay.c */
};

static const char *text_of(const struct keeping *k, const char *before, const struct dr_node *n)
{
    return rewrite_clause(k->r, k->text, before, n);
}

/* The same for a clause of the change. */
static const char *clause_of(const struct keeping *k, const char *before, enum dr_node_kind kind)
{
    return text_of(k, before, dr_node_child(k->r->part->change, kind));
}

/* Adds to k->watched the target's columns that the node reads. */
static void watch(const struct keeping *k, const struct dr_node *n)
{
    dr_sql_kept_watch(k->r->syntax, n, k->r->part->target, k->r->table, k->watched);
}

static bool has(const struct dr_node *top, enum dr_node_kind kind)
{
    return dr_node_find(top, kind) != nullptr;
}

/* ---- the order ---- */

static bool is_in_unique_index(const struct dr_sql_table *t, const char *name)
{
    const struct dr_sql_column *c = dr_sql_table_column(t, name);
    if (c == nullptr) {
        return false;
    }
    for (uint32_t n = 0; n < t->index_count; n++) {
        const struct dr_sql_index *index = &t->index[n];
        if (!index->is_unique) {
            continue;
        }
        for (uint32_t i = 0; i < index->part_count; i++) {
            if (index->part[i].column == c - t->column) {
                return true;
            }
        }
    }
    return false;
}

static bool draws_from_sequence(const struct dr_syntax *s, const struct dr_node *assignment)
{
    for (long i = assignment->from; i < assignment->upto; i++) {
        if (dr_syntax_is(s, i, "nextval next")) {
            return true;
        }
    }
    return false;
}

/* "SET position = position + 1 ORDER BY position DESC" keeps a unique index from failing. */
bool once_needs_order(const struct rewriting *r)
{
    if (dr_node_child(r->part->change, DR_NODE_ORDER) == nullptr) {
        return false;
    }
    for (size_t i = 0; i < r->assignments.count; i++) {
        const struct dr_node *assignment = r->assignments.at[i];
        const char *column = dr_syntax_name(r->syntax, assignment->first->name);
        if (is_in_unique_index(r->table, column) || draws_from_sequence(r->syntax, assignment)) {
            return true;
        }
    }
    return false;
}

/* ---- terms and values ---- */

/* Whether it reads a query of a WITH that stands outside it. */
static bool reads_with(const struct rewriting *r, const struct dr_node *top)
{
    DR_NODE_ALL (n, top) {
        if (n->kind != DR_NODE_TABLE) {
            continue;
        }
        const struct dr_node *cte = dr_node_cte_of(r->syntax, n);
        if (cte != nullptr && !dr_node_contains(top, cte)) {
            return true;
        }
    }
    return false;
}

/* Whether each batch can test the term on its current rows. */
static bool may_ask_again(const struct rewriting *r, const struct dr_node *term)
{
    if (has(term, DR_NODE_VARIABLE) || has(term, DR_NODE_UNKNOWN) || reads_with(r, term)) {
        return false;
    }
    if (r->statement->part_count > 1 && has(term, DR_NODE_QUERY)) {
        return false; /* another part may have changed what the subquery reads */
    }
    return rewrite_is_own(r, term);
}

/* Returns the condition that each batch asks. The columns of the other terms are watched. */
static const char *choose_terms(const struct keeping *k)
{
    const struct rewriting *r = k->r;
    const struct dr_nodes terms =
        rewrite_terms_of(r, dr_node_child(r->part->change, DR_NODE_WHERE));
    DR_AUTO(str) struct dr_str asked = {};
    for (size_t i = 0; i < terms.count; i++) {
        const struct dr_node *term = terms.at[i];
        if (!may_ask_again(r, term)) {
            watch(k, term);
            continue;
        }
        if (asked.len > 0) {
            dr_str_add(&asked, " AND ");
        }
        dr_str_addf(&asked, term->kind == DR_NODE_OR ? "(%s)" : "%s", rewrite_text(r, term));
    }
    if (asked.len == 0) {
        return DR_SQL_EVERY_ROW;
    }
    return dr_arena_strdup(r->arena, asked.data);
}

/* Whether MySQL's batch, which assigns from left to right, would give the value a new column. */
static bool reads_earlier(const struct rewriting *r, size_t i)
{
    if (!r->is_mysql) {
        return false;
    }
    bool is_read = false;
    for (size_t earlier = 0; earlier < i; earlier++) {
        is_read |=
            statement_reads(r->statement, r->assignments.at[i]->last, r->assignments.at[earlier]);
    }
    return is_read;
}

/* Whether a value of SQLite may see rows that the statement has changed. With FROM, and for a
 * subquery that does not depend on the row, SQLite computes all beforehand. */
static bool sees_own_changes(const struct rewriting *r)
{
    if (r->syntax->dialect != DR_SQL_SQLITE || r->sources.count != 1 || r->table->key.count == 0) {
        return false;
    }
    const struct dr_sql_run_reader *reader = r->statement->reader;
    const struct dr_node *set = dr_node_child(r->part->change, DR_NODE_SET);
    bool depends_on_row = false;
    DR_NODE_ALL (n, set) {
        const bool is_outer_subquery =
            n->kind == DR_NODE_QUERY && dr_node_above(n, DR_NODE_QUERY) == nullptr;
        if (is_outer_subquery) {
            const char *test = FORMAT(r, "EXISTS (%s)", rewrite_text(r, n));
            const bool runs_without_table = reader->accepts(reader->arg, "(SELECT 1)", test);
            depends_on_row |= !runs_without_table;
        }
    }
    const struct dr_node *with = dr_node_child(r->syntax->root, DR_NODE_WITH);
    return depends_on_row && (rewrite_reads_own_table(r, set) || rewrite_reads_own_table(r, with));
}

/* A subquery for the row's new value in the copy on which the statement was replayed. */
static const char *read_from_copy(const struct keeping *k, const char *column)
{
    const struct dr_sql_table *t = k->r->table;
    const char *sql = FORMAT(k->r, "(SELECT %s FROM " DR_SQL_KEPT_COPY, column);
    for (uint32_t i = 0; i < t->key.count; i++) {
        const char *key = t->column[t->key.at[i]].quoted;
        sql = FORMAT(k->r, "%s %s %s = %s.%s", sql, i == 0 ? "WHERE" : "AND", key, k->label, key);
    }
    return FORMAT(k->r, "%s)", sql);
}

/* The "replay" of the job's `kept`. Changes k->text, so call it last. */
static json_t *describe_replay(const struct keeping *k)
{
    struct rewriting *r = k->r;
    DR_NODE_ALL (n, r->syntax->root) { /* main.t would not be the copy */
        long table = n->name;
        if (n->kind == DR_NODE_COLUMN) {
            table = dr_syntax_qualifier(r->syntax, n->name);
        }
        const long schema = dr_syntax_qualifier(r->syntax, table);
        if (schema != DR_NO_TOKEN && dr_syntax_is_named(r->syntax, table, r->part->table)) {
            statement_replace(k->text, schema, table, "");
        }
    }
    const char *rest =
        FORMAT(r, "%s%s%s%s%s",
               statement_join(r->syntax, k->text, r->part->target->name + 1, r->part->target->upto),
               clause_of(k, " SET ", DR_NODE_SET), clause_of(k, " WHERE ", DR_NODE_WHERE),
               clause_of(k, " ORDER BY ", DR_NODE_ORDER), clause_of(k, " ", DR_NODE_LIMIT));
    return json_pack("{s:s, s:s}", "with", rewrite_with(r, k->text), "rest", rest);
}

/* Whether each batch can compute the value from its current row. */
static bool needs_only_row(const struct rewriting *r, const struct dr_node *value)
{
    if (has(value, DR_NODE_QUERY) || has(value, DR_NODE_VARIABLE) || has(value, DR_NODE_UNKNOWN)) {
        return false;
    }
    return rewrite_is_own(r, value);
}

/* Adds to the job the assignment of one column: number `position` of r->assignments.at[i]. Unless a
 * batch can compute the value, it becomes a column of the query. May refuse. */
static void add_value(struct keeping *k, size_t i, const struct dr_node *column, size_t position)
{
    struct rewriting *r = k->r;
    const struct dr_node *assignment = r->assignments.at[i];
    const struct dr_node *value = dr_sql_value_for(r->syntax, assignment, position);
    const char *target = k->text[column->name]; /* without MySQL's table */
    if (!r->is_mysql) {
        target = text_of(k, "", column);
    }
    const bool needs_old_row = r->statement->assigns_at_once && reads_earlier(r, i);
    if (!needs_old_row && needs_only_row(r, value)) {
        rewrite_add_assignment(r, target, rewrite_text(r, value));
        return;
    }
    rewrite_refuse_if(r, reads_earlier(r, i) && !needs_old_row,
                      "a value that is computed once cannot read a column that is set before it; "
                      "use two UPDATEs");

    const char *text = nullptr;
    if (k->is_replayed) {
        text = read_from_copy(k, target);
    } else {
        text = dr_sql_single_value(r->syntax, assignment, position, text_of(k, "", value));
    }
    const struct dr_sql_column *c =
        dr_sql_table_column(r->table, dr_syntax_name(r->syntax, column->name));
    k->value_count++;
    const char *name = FORMAT(r, DR_SQL_KEPT_VALUE "%zu", k->value_count);
    dr_str_addf(&k->values, ", %s AS %s", dr_sql_keep_value(r->syntax, value, c, text), name);
    rewrite_add_assignment(r, target, name);
    watch(k, value);
}

static void choose_values(struct keeping *k)
{
    for (size_t i = 0; i < k->r->assignments.count; i++) {
        const struct dr_node *assignment = k->r->assignments.at[i];
        size_t position = 0;
        for (const struct dr_node *column = assignment->first; column != assignment->last;
             column = column->next) {
            add_value(k, i, column, position);
            position++;
        }
    }
}

/* ---- the query ---- */

/* As in SET n = (@n := @n + 1). */
static bool values_use_variable(const struct rewriting *r)
{
    return has(dr_node_child(r->part->change, DR_NODE_SET), DR_NODE_VARIABLE);
}

static const char *order_by_key(const struct rewriting *r)
{
    const struct dr_sql_table *t = r->table;
    const char *order = "";
    for (uint32_t i = 0; i < t->key.count; i++) {
        const char *before = i == 0 ? " ORDER BY " : ", ";
        order = FORMAT(r, "%s%s`%s`", order, before, t->column[t->key.at[i]].name);
    }
    return order;
}

/* All that follows FROM. A variable must see the rows in the statement's order, which without an
 * ORDER BY is that of the table. */
static const char *write_rows(const struct keeping *k)
{
    const struct rewriting *r = k->r;
    const char *rows =
        FORMAT(r, "%s%s%s", clause_of(k, "", DR_NODE_TABLES), clause_of(k, ", ", DR_NODE_FROM),
               clause_of(k, " WHERE ", DR_NODE_WHERE));
    const char *order = clause_of(k, " ORDER BY ", DR_NODE_ORDER);
    const char *limit = clause_of(k, " ", DR_NODE_LIMIT);
    const bool has_limit = *limit != '\0';
    if (values_use_variable(r) && r->sources.count == 1) {
        if (*order == '\0') {
            order = order_by_key(r);
        }
        return FORMAT(r, "(SELECT * FROM %s%s%s) %s", rows, order, has_limit ? limit : NO_LIMIT,
                      k->label);
    }
    if (has_limit) {
        return FORMAT(r, "%s%s%s", rows, order, limit);
    }
    return rows; /* without a limit, their order does not matter */
}

/* The parts of a statement are computed one after the other, so each must get the same rows.
 * Refuses the statement if that is not certain. */
static void check_parts(struct rewriting *r)
{
    if (r->statement->part_count <= 1) {
        return;
    }
    DR_NODE_ALL (n, r->syntax->root) {
        if (dr_node_above(n, DR_NODE_SET) != nullptr) {
            continue; /* a value chooses no rows */
        }
        const bool is_unordered_limit =
            n->kind == DR_NODE_LIMIT && dr_node_child(n->parent, DR_NODE_ORDER) == nullptr;
        const bool is_random = n->kind == DR_NODE_CALL && rewrite_has_chance(r, n);
        rewrite_refuse_if(r, is_unordered_limit || is_random,
                          "it changes several tables, and leaves to chance which rows; give each "
                          "LIMIT an ORDER BY, or use several statements");
    }
}

/* Watches what else chooses the rows: the joins, the queries of the WITH, and perhaps the order. */
static void watch_sources(const struct keeping *k)
{
    const struct rewriting *r = k->r;
    for (size_t i = 0; i < r->sources.count; i++) {
        watch(k, r->sources.at[i]);
    }
    DR_NODE_CHILDREN (cte, dr_node_child(r->syntax->root, DR_NODE_WITH)) {
        if (cte->first->kind == DR_NODE_QUERY) {
            watch(k, cte);
        }
    }
    const struct dr_node *change = r->part->change;
    if (values_use_variable(r) || change->kind == DR_NODE_DELETE) {
        watch(k, dr_node_child(change, DR_NODE_ORDER));
    }
}

/* A connection may have been used before, so each variable gets a value. */
static json_t *list_variables(const struct rewriting *r, const json_t *given)
{
    json_t *variables = nullptr;
    DR_NODE_ALL (n, r->syntax->root) {
        if (n->kind != DR_NODE_VARIABLE) {
            continue;
        }
        const char *name = dr_arena_lower(r->arena, dr_syntax_name(r->syntax, n->name));
        if (variables == nullptr) {
            variables = json_object();
        }
        dr_json_put(&variables, name, json_string(dr_json_get_text_or(given, name, "NULL")));
    }
    return variables;
}

void once_rewrite(struct rewriting *r, const json_t *variables)
{
    struct keeping k = {
        .r = r, .text = statement_copy_texts(r->statement), .watched = json_array()};
    k.label = k.text[dr_node_label(r->part->target)];
    DR_NODE_ALL (n, r->syntax->root) {
        if (n->kind == DR_NODE_LOCK) { /* the query only reads, and the batches lock */
            statement_replace(k.text, n->from, n->upto, "");
        }
    }
    check_parts(r);
    k.is_replayed = sees_own_changes(r);
    r->job->where = choose_terms(&k);
    choose_values(&k);
    watch_sources(&k);

    const bool is_in_order = once_needs_order(r);
    if (is_in_order) {
        dr_str_addf(&k.values, ", row_number() OVER (%s) AS " DR_SQL_KEPT_PLACE,
                    clause_of(&k, "ORDER BY ", DR_NODE_ORDER));
    }
    const char *with = rewrite_with(r, k.text);
    const char *keys = dr_sql_kept_keys(r->table, k.label, r->arena);
    const char *query =
        FORMAT(r, "%sSELECT %s%s FROM %s", with, keys, dr_str_text(&k.values), write_rows(&k));
    r->job->selects = dr_sql_kept_condition(r->table, r->part->qualifier, query, r->arena);
    r->job->kept = json_pack("{s:s, s:s, s:o, s:o*, s:o*}", "query", query, "why", r->why_kept,
                             "watched", k.watched, "variables", list_variables(r, variables),
                             "in_order", is_in_order ? json_true() : nullptr);
    if (k.is_replayed) {
        dr_json_put(&r->job->kept, "replay", describe_replay(&k));
    }
    dr_str_fini(&k.values);
}
