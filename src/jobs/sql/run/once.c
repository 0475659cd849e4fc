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
    const char **text; /* the tokens for the query */
    const char *label; /* of the target in it */
    struct dr_str values;
    size_t value_count;
    json_t *watched;
    bool is_replayed; /* sql/select/replay.c */
};

static const char *text_of(const struct keeping *k, const char *before, const struct dr_node *n)
{
    const struct rewriting *r = k->r;
    return n == NULL
               ? ""
               : FORMAT(r, "%s%s", before, statement_join(r->syntax, k->text, n->from, n->upto));
}

static void watch(const struct keeping *k, const struct dr_node *n)
{
    dr_sql_kept_watch(k->r->syntax, n, k->r->part->target, k->r->table, k->watched);
}

static bool has(const struct dr_node *top, enum dr_node_kind kind)
{
    return dr_node_find(top, kind) != NULL;
}

/* ---- the order ---- */

static bool is_in_unique_index(const struct dr_sql_table *t, const char *name)
{
    const struct dr_sql_column *c = dr_sql_table_column(t, name);
    for (const struct dr_sql_index *index = t->index;
         c != NULL && index < t->index + t->index_count; index++) {
        for (uint32_t i = 0; index->is_unique && i < index->part_count; i++) {
            if (index->part[i].column == c - t->column) {
                return true;
            }
        }
    }
    return false;
}

/* "SET position = position + 1 ORDER BY position DESC" keeps a unique index from failing. */
bool once_needs_order(const struct rewriting *r)
{
    bool is_needed = false;
    for (size_t i = 0; i < r->assignments.count; i++) {
        const struct dr_node *assignment = r->assignments.at[i];
        is_needed |=
            is_in_unique_index(r->table, dr_syntax_name(r->syntax, assignment->first->name));
        for (long t = assignment->from; t < assignment->upto; t++) {
            is_needed |= dr_syntax_is(r->syntax, t, "nextval next");
        }
    }
    return is_needed && dr_node_child(r->part->change, DR_NODE_ORDER) != NULL;
}

/* ---- terms and values ---- */

static bool reads_with(const struct rewriting *r, const struct dr_node *top)
{
    DR_NODE_ALL (n, top) {
        const struct dr_node *cte = n->kind == DR_NODE_TABLE ? dr_node_cte_of(r->syntax, n) : NULL;
        if (cte != NULL && !dr_node_contains(top, cte)) {
            return true;
        }
    }
    return false;
}

/* Another part of the statement may have changed what a subquery reads. */
static bool may_ask_again(const struct rewriting *r, const struct dr_node *term)
{
    const bool is_alone = r->statement->part_count == 1;
    return !has(term, DR_NODE_VARIABLE) && !has(term, DR_NODE_UNKNOWN) && !reads_with(r, term) &&
           (is_alone || !has(term, DR_NODE_QUERY)) && rewrite_is_own(r, term);
}

static const char *choose_terms(const struct keeping *k)
{
    const struct rewriting *r = k->r;
    const struct dr_node *where = dr_node_child(r->part->change, DR_NODE_WHERE);
    DR_AUTO(str) struct dr_str asked = {0};
    struct dr_nodes terms = {0};
    dr_nodes_add_terms(r->syntax, &terms, where == NULL ? NULL : where->first);
    for (size_t i = 0; i < terms.count; i++) {
        if (!may_ask_again(r, terms.at[i])) {
            watch(k, terms.at[i]);
            continue;
        }
        dr_str_add(&asked, asked.len > 0 ? " AND " : "");
        dr_str_addf(&asked, terms.at[i]->kind == DR_NODE_OR ? "(%s)" : "%s",
                    rewrite_text(r, terms.at[i]));
    }
    return asked.len > 0 ? FORMAT(r, "%s", asked.data) : DR_SQL_EVERY_ROW;
}

/* Whether MySQL's batch, which assigns from left to right, would give the value a new column. */
static bool reads_earlier(const struct rewriting *r, size_t i)
{
    bool is_read = false;
    for (size_t earlier = 0; r->is_mysql && earlier < i; earlier++) {
        is_read |=
            statement_reads(r->statement, r->assignments.at[i]->last, r->assignments.at[earlier]);
    }
    return is_read;
}

static bool has_own_table(const struct rewriting *r, const struct dr_node *top)
{
    DR_NODE_ALL (n, top) {
        if (n->kind == DR_NODE_TABLE && dr_syntax_is_named(r->syntax, n->name, r->part->table)) {
            return true;
        }
    }
    return false;
}

/* Whether a value of SQLite may see rows that the statement has changed. With FROM, and for a
 * subquery that does not depend on the row, SQLite computes all beforehand. */
static bool sees_own_changes(const struct rewriting *r)
{
    const struct dr_sql_run_reader *reader = r->statement->reader;
    const bool may =
        r->syntax->dialect == DR_SQL_SQLITE && r->sources.count == 1 && r->table->key.count > 0;
    bool depends_on_row = false;
    DR_NODE_ALL (n, may ? dr_node_child(r->part->change, DR_NODE_SET) : NULL) {
        if (n->kind == DR_NODE_QUERY && dr_node_above(n, DR_NODE_QUERY) == NULL) {
            depends_on_row |= !reader->accepts(reader->arg, "(SELECT 1)",
                                               FORMAT(r, "EXISTS (%s)", rewrite_text(r, n)));
        }
    }
    return depends_on_row && (has_own_table(r, dr_node_child(r->part->change, DR_NODE_SET)) ||
                              has_own_table(r, dr_node_child(r->syntax->root, DR_NODE_WITH)));
}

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

/* Changes k->text, so call it last. */
static json_t *describe_replay(const struct keeping *k)
{
    struct rewriting *r = k->r;
    const struct dr_node *change = r->part->change;
    DR_NODE_ALL (n, r->syntax->root) { /* main.t would not be the copy */
        const long table =
            n->kind == DR_NODE_COLUMN ? dr_syntax_qualifier(r->syntax, n->name) : n->name;
        const long schema = dr_syntax_qualifier(r->syntax, table);
        if (schema != DR_NO_TOKEN && dr_syntax_is_named(r->syntax, table, r->part->table)) {
            statement_replace(k->text, schema, table, "");
        }
    }
    const char *rest =
        FORMAT(r, "%s%s%s%s%s",
               statement_join(r->syntax, k->text, r->part->target->name + 1, r->part->target->upto),
               text_of(k, " SET ", dr_node_child(change, DR_NODE_SET)),
               text_of(k, " WHERE ", dr_node_child(change, DR_NODE_WHERE)),
               text_of(k, " ORDER BY ", dr_node_child(change, DR_NODE_ORDER)),
               text_of(k, " ", dr_node_child(change, DR_NODE_LIMIT)));
    return json_pack("{s:s, s:s}", "with", rewrite_with(r, k->text), "rest", rest);
}

static void add_value(struct keeping *k, size_t i, const struct dr_node *column, size_t position)
{
    struct rewriting *r = k->r;
    const struct dr_node *assignment = r->assignments.at[i];
    const struct dr_node *value = dr_sql_value_for(r->syntax, assignment, position);
    const char *target = r->is_mysql ? k->text[column->name] : text_of(k, "", column);
    const bool needs_old_row = r->statement->assigns_at_once && reads_earlier(r, i);
    if (!has(value, DR_NODE_QUERY) && !has(value, DR_NODE_VARIABLE) &&
        !has(value, DR_NODE_UNKNOWN) && !needs_old_row && rewrite_is_own(r, value)) {
        rewrite_add_assignment(r, target, rewrite_text(r, value));
        return;
    }
    statement_note_if(&r->refusal, reads_earlier(r, i) && !needs_old_row,
                      "a value that is computed once cannot read a column that is set before it; "
                      "use two UPDATEs");
    const struct dr_sql_column *c =
        dr_sql_table_column(r->table, dr_syntax_name(r->syntax, column->name));
    const char *text = dr_sql_single_value(r->syntax, assignment, position, text_of(k, "", value));
    if (k->is_replayed) {
        text = read_from_copy(k, target);
    }
    const char *name = FORMAT(r, DR_SQL_KEPT_VALUE "%zu", ++k->value_count);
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
            add_value(k, i, column, position++);
        }
    }
}

/* ---- the query ---- */

/* All that follows FROM. A variable must see the rows in the statement's order, which without an
 * ORDER BY is that of the table. */
static const char *write_rows(const struct keeping *k)
{
    const struct rewriting *r = k->r;
    const struct dr_node *change = r->part->change;
    const struct dr_node *limit = dr_node_child(change, DR_NODE_LIMIT);
    const bool counts =
        has(dr_node_child(change, DR_NODE_SET), DR_NODE_VARIABLE) && r->sources.count == 1;
    const char *order = limit != NULL || counts
                            ? text_of(k, " ORDER BY ", dr_node_child(change, DR_NODE_ORDER))
                            : "";
    const char *rows = FORMAT(r, "%s%s%s", text_of(k, "", dr_node_child(change, DR_NODE_TABLES)),
                              text_of(k, ", ", dr_node_child(change, DR_NODE_FROM)),
                              text_of(k, " WHERE ", dr_node_child(change, DR_NODE_WHERE)));
    if (!counts) {
        return FORMAT(r, "%s%s%s", rows, order, text_of(k, " ", limit));
    }
    const bool has_order = *order != '\0';
    for (uint32_t i = 0; !has_order && i < r->table->key.count; i++) {
        order = FORMAT(r, "%s%s`%s`", order, i == 0 ? " ORDER BY " : ", ",
                       r->table->column[r->table->key.at[i]].name);
    }
    return FORMAT(r, "(SELECT * FROM %s%s%s) %s", rows, order,
                  limit != NULL ? text_of(k, " ", limit) : NO_LIMIT, k->label);
}

/* The parts of a statement are computed one after the other, so each must get the same rows. */
static void check_parts(struct rewriting *r)
{
    const struct dr_node *root = r->syntax->root;
    bool is_open = false;
    DR_NODE_ALL (n, r->statement->part_count > 1 ? root : NULL) {
        const bool is_any_first =
            n->kind == DR_NODE_LIMIT && dr_node_child(n->parent, DR_NODE_ORDER) == NULL;
        is_open |= dr_node_above(n, DR_NODE_SET) == NULL &&
                   (is_any_first || (n->kind == DR_NODE_CALL && rewrite_has_chance(r, n)));
    }
    statement_note_if(&r->refusal, is_open,
                      "it changes several tables, and leaves to chance which rows; give each LIMIT "
                      "an ORDER BY, or use several statements");
}

/* A connection may have been used before, so each variable gets a value. */
static json_t *list_variables(const struct rewriting *r, const json_t *given)
{
    json_t *variables = NULL;
    DR_NODE_ALL (n, r->syntax->root) {
        if (n->kind != DR_NODE_VARIABLE) {
            continue;
        }
        const char *name = dr_arena_lower(r->arena, dr_syntax_name(r->syntax, n->name));
        variables = variables != NULL ? variables : json_object();
        dr_json_put(&variables, name, json_string(dr_json_get_text_or(given, name, "NULL")));
    }
    return variables;
}

void once_rewrite(struct rewriting *r, const json_t *variables)
{
    const struct dr_node *change = r->part->change, *order = dr_node_child(change, DR_NODE_ORDER);
    struct keeping k = {r, statement_copy_texts(r->statement), .watched = json_array()};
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
    for (size_t i = 0; i < r->sources.count; i++) {
        watch(&k, r->sources.at[i]);
    }
    DR_NODE_CHILDREN (cte, dr_node_child(r->syntax->root, DR_NODE_WITH)) {
        watch(&k, cte->first->kind == DR_NODE_QUERY ? cte : NULL);
    }
    const bool counts = has(dr_node_child(change, DR_NODE_SET), DR_NODE_VARIABLE);
    watch(&k, counts || change->kind == DR_NODE_DELETE ? order : NULL);
    const bool is_in_order = once_needs_order(r);
    if (is_in_order) {
        dr_str_addf(&k.values, ", row_number() OVER (%s) AS " DR_SQL_KEPT_PLACE,
                    text_of(&k, "ORDER BY ", order));
    }
    const char *query = FORMAT(r, "%sSELECT %s%s FROM %s", rewrite_with(r, k.text),
                               dr_sql_kept_keys(r->table, k.label, r->arena),
                               dr_str_text(&k.values), write_rows(&k));
    r->job->selects = dr_sql_kept_condition(r->table, r->part->qualifier, query, r->arena);
    r->job->kept = json_pack("{s:s, s:s, s:o, s:o*, s:o*}", "query", query, "why", r->why_kept,
                             "watched", k.watched, "variables", list_variables(r, variables),
                             "in_order", is_in_order ? json_true() : NULL);
    if (k.is_replayed) {
        dr_json_put(&r->job->kept, "replay", describe_replay(&k));
    }
    dr_str_fini(&k.values);
}
