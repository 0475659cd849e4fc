/* SPDX-License-Identifier: Apache-2.0 */
/* Prepares a part of a statement for its job, and chooses between the two forms of that job. Each
 * batch looks up what it needs (lookup.c), unless batches could give another result than the
 * statement. Then one query computes it beforehand (once.c).
 *
 * A job's table has no alias. So the alias becomes the table's name, and whatever had that name
 * gets another. Both are renamed at every depth, so no scope can capture a qualified column. */
#include <string.h>

#include "jobs/sql/run/statement_private.h"
#include "sql/table/columns.h"

#define CHANCE "random rand randomblob uuid uuid_short gen_random_uuid uuid_generate_v4"
#define OTHER_NAME "drover_other"

const char *rewrite_text(const struct rewriting *r, const struct dr_node *n)
{
    return statement_join(r->syntax, r->renamed, n->from, n->upto);
}

/* In PostgreSQL a table's label alone is its whole row. */
static bool names_row(const struct rewriting *r, const struct dr_node *top, long label)
{
    const char *name = dr_syntax_name(r->syntax, label);
    DR_NODE_ALL (n, r->syntax->dialect == DR_SQL_POSTGRES ? top : NULL) {
        if (n->kind == DR_NODE_COLUMN && n->from == n->name && n->parent->kind == DR_NODE_TERM &&
            dr_syntax_is_named(r->syntax, n->name, name)) {
            return true;
        }
    }
    return false;
}

/* Only the server can tell such a name from a column, so it cannot be renamed. */
static bool names_renamed_row(const struct rewriting *r, const struct dr_node *top)
{
    const struct dr_node *target = r->part->target;
    const long labels[] = {target->alias, target->name};
    bool names = false;
    for (size_t i = 0; target->alias != DR_NO_TOKEN && i < sizeof labels / sizeof labels[0]; i++) {
        names |= dr_sql_table_column(r->table, dr_syntax_name(r->syntax, labels[i])) == NULL &&
                 names_row(r, top, labels[i]);
    }
    return names;
}

bool rewrite_is_own(const struct rewriting *r, const struct dr_node *expression)
{
    const struct dr_sql_run_reader *reader = r->statement->reader;
    const bool is_default = dr_syntax_is(r->syntax, expression->from, "default") &&
                            expression->upto == expression->from + 1;
    if (names_renamed_row(r, expression)) {
        return false;
    }
    return r->sources.count == 1 || is_default ||
           reader->accepts(reader->arg, r->part->from, rewrite_text(r, expression));
}

bool rewrite_has_chance(const struct rewriting *r, const struct dr_node *top)
{
    bool has_chance = false;
    for (long i = top == NULL ? 0 : top->from; top != NULL && i < top->upto; i++) {
        has_chance |= dr_syntax_is(r->syntax, i, "tablesample") ||
                      (dr_syntax_is(r->syntax, i + 1, "(") && dr_syntax_is(r->syntax, i, CHANCE));
    }
    return has_chance;
}

void rewrite_add_assignment(const struct rewriting *r, const char *target, const char *value)
{
    (void)json_array_append_new(r->job->set, json_sprintf("%s = %s", target, value));
}

/* ---- WITH ---- */

/* Whether a node outside the CTE may read that column of its rows, by name or otherwise. */
static bool may_read_returned(const struct rewriting *r, const struct dr_node *cte,
                              const struct dr_node *n, const char *name)
{
    const struct dr_syntax *s = r->syntax;
    if (n->kind == DR_NODE_TABLE) {
        const bool is_renamed = n->columns != DR_NO_TOKEN || n->alias != DR_NO_TOKEN;
        return n->is_natural || (dr_node_cte_of(s, n) == cte && is_renamed &&
                                 (n->columns != DR_NO_TOKEN || names_row(r, s->root, n->alias)));
    }
    if (n->kind != DR_NODE_COLUMN || n->parent->kind == DR_NODE_ASSIGNMENT) {
        return n->kind == DR_NODE_UNKNOWN;
    }
    const struct dr_node *table = dr_node_table_of(s, n);
    if (table != NULL && table->name != DR_NO_TOKEN && dr_node_cte_of(s, table) == NULL) {
        return false;
    }
    const bool is_counted = n->parent->parent->kind == DR_NODE_CALL && n->from == n->name;
    return (dr_syntax_is(s, n->name, "*") && !is_counted) || dr_syntax_is_named(s, n->name, name) ||
           dr_syntax_is_named(s, n->name, dr_syntax_name(s, cte->name));
}

static bool is_read_outside(const struct rewriting *r, const struct dr_node *cte, const char *name)
{
    DR_NODE_ALL (n, r->syntax->root) {
        if (!dr_node_contains(cte, n) && may_read_returned(r, cte, n, name)) {
            return true;
        }
    }
    return false;
}

static bool hands_on(const struct rewriting *r, const struct dr_node *cte, const char *name)
{
    const struct dr_syntax *s = r->syntax;
    const long label = dr_node_label(dr_node_child(cte->first, DR_NODE_TABLES)->first);
    DR_NODE_CHILDREN (item, dr_node_child(cte->first, DR_NODE_RETURNING)) {
        const bool keeps_name = item->alias == DR_NO_TOKEN && cte->columns == DR_NO_TOKEN &&
                                dr_node_sole(s, item->first, DR_NODE_COLUMN) != NULL;
        bool has_it = false;
        DR_NODE_ALL (n, item) {
            has_it |= n->kind == DR_NODE_COLUMN &&
                      (dr_syntax_is(s, n->name, "*") || dr_syntax_is_named(s, n->name, name));
        }
        if (names_row(r, item, label) ||
            (has_it && (!keeps_name || is_read_outside(r, cte, name)))) {
            return true;
        }
    }
    return false;
}

static bool may_change(const struct rewriting *r, const struct dr_sql_run_part *part, uint32_t i)
{
    const struct dr_sql_table *t = part->described;
    bool may = t->column[i].is_generated ||
               (dr_sql_table_fires_users(t, DR_SQL_ON_UPDATE) && !dr_sql_columns_have(&t->key, i));
    DR_NODE_ALL (n, dr_node_child(part->change, DR_NODE_SET)) {
        may |= n->parent->kind == DR_NODE_ASSIGNMENT &&
               dr_syntax_is_named(r->syntax, n->name, t->column[i].name);
    }
    return may;
}

/* A query gives the old values, but an UPDATE returns the new ones. */
static bool returns_new_values(const struct rewriting *r, const struct dr_node *cte)
{
    const struct dr_sql_run_statement *s = r->statement;
    bool returns = false;
    for (const struct dr_sql_run_part *part = s->part; part < s->part + s->part_count; part++) {
        const bool is_it = part->change == cte->first && part->change->kind == DR_NODE_UPDATE;
        for (uint32_t i = 0; is_it && !returns && i < part->described->column_count; i++) {
            returns = may_change(r, part, i) && hands_on(r, cte, part->described->column[i].name);
        }
    }
    return returns;
}

static bool is_read(const struct rewriting *r, const struct dr_node *cte)
{
    DR_NODE_ALL (n, r->syntax->root) {
        const bool is_seen =
            dr_node_contains(r->part->change, n) || n->upto <= r->part->change->from;
        const bool may_name_it = n->kind == DR_NODE_UNKNOWN ||
                                 (n->kind == DR_NODE_TABLE && dr_node_cte_of(r->syntax, n) == cte);
        if (is_seen && may_name_it) {
            return true;
        }
    }
    return false;
}

static const char *join_clause(const struct rewriting *r, const char *const *text,
                               const char *before, const struct dr_node *n)
{
    return n == NULL ? ""
                     : FORMAT(r, "%s%s", before, statement_join(r->syntax, text, n->from, n->upto));
}

/* The rows that a DELETE or UPDATE in a WITH would return. Each comes once, even from a join. */
static const char *select_returned(struct rewriting *r, const char *const *text,
                                   const struct dr_node *cte)
{
    const struct dr_node *change = cte->first, *tables = dr_node_child(change, DR_NODE_TABLES);
    const struct dr_node *from = dr_node_child(change, DR_NODE_FROM);
    const struct dr_node *returned = dr_node_child(change, DR_NODE_RETURNING);
    const char *label = text[dr_node_label(tables->first)];
    statement_note_if(&r->refusal, is_read(r, cte) && returns_new_values(r, cte),
                      "it reads the new values of an UPDATE in its WITH; use two statements");
    return FORMAT(r, "SELECT %s%s FROM %s%s%s",
                  from != NULL ? FORMAT(r, "DISTINCT ON (%s.tableoid, %s.ctid) ", label, label)
                               : "",
                  returned != NULL ? join_clause(r, text, "", returned) : "1",
                  join_clause(r, text, "", tables), join_clause(r, text, ", ", from),
                  join_clause(r, text, " WHERE ", dr_node_child(change, DR_NODE_WHERE)));
}

const char *rewrite_with(struct rewriting *r, const char **text)
{
    const struct dr_node *with = dr_node_child(r->syntax->root, DR_NODE_WITH);
    const bool is_recursive = with != NULL && dr_syntax_is(r->syntax, with->from - 1, "recursive");
    DR_AUTO(str) struct dr_str list = {0};
    DR_NODE_CHILDREN (cte, with) {
        if (cte->first == r->part->change) {
            break;
        }
        const struct dr_node *body = cte->first;
        dr_str_addf(&list, "%s%s%s)", list.len > 0 ? ", " : "",
                    statement_join(r->syntax, text, cte->from, body->from),
                    body->kind == DR_NODE_QUERY ? join_clause(r, text, "", body)
                                                : select_returned(r, text, cte));
    }
    return list.len == 0 ? ""
                         : FORMAT(r, "WITH %s%s ", is_recursive ? "RECURSIVE " : "", list.data);
}

/* ---- names ---- */

/* For a table's label or a column's qualifier. NULL if it stays. */
static const char *new_name(const struct rewriting *r, long i)
{
    const struct dr_node *target = r->part->target;
    if (target->alias == DR_NO_TOKEN ||
        dr_syntax_is_named(r->syntax, target->alias, r->part->table)) {
        return NULL;
    }
    if (dr_syntax_is_named(r->syntax, i, dr_syntax_name(r->syntax, target->alias))) {
        return r->part->qualifier;
    }
    return dr_syntax_is_named(r->syntax, i, r->part->table) ? OTHER_NAME : NULL;
}

static void rename_table(const struct rewriting *r, const struct dr_node *table)
{
    const long label = dr_node_label(table);
    const char *name = new_name(r, label);
    if (name != NULL && label == table->alias) {
        r->renamed[label] = name;
    } else if (name != NULL) {
        const long last = label == table->name ? label : table->first->upto - 1;
        r->renamed[last] = FORMAT(r, "%s %s", r->renamed[last], name);
    }
}

static void rename_column(const struct rewriting *r, const struct dr_node *column)
{
    const long qualifier = dr_syntax_qualifier(r->syntax, column->name);
    if (qualifier != DR_NO_TOKEN && new_name(r, qualifier) != NULL) {
        statement_replace(r->renamed, column->from, qualifier + 1, new_name(r, qualifier));
    }
}

/* A query of the outer WITH becomes a derived table wherever the change itself reads it. */
static void inline_queries(struct rewriting *r)
{
    const struct dr_node *with = dr_node_child(r->syntax->root, DR_NODE_WITH);
    const char *queries = rewrite_with(r, r->renamed);
    DR_NODE_ALL (n, with == NULL ? NULL : r->part->change) {
        const struct dr_node *cte = n->kind == DR_NODE_TABLE ? dr_node_cte_of(r->syntax, n) : NULL;
        const bool is_in_with = r->part->change == r->syntax->root && dr_node_contains(with, n);
        if (cte == NULL || cte->parent != with || is_in_with) {
            continue;
        }
        const char *name = r->statement->text[n->name];
        const char *label = new_name(r, n->name) != NULL ? new_name(r, n->name) : name;
        r->renamed[n->name] =
            FORMAT(r, "(%sSELECT * FROM %s)%s%s", queries, name, n->alias == DR_NO_TOKEN ? " " : "",
                   n->alias == DR_NO_TOKEN ? label : "");
    }
}

static void rename_all(struct rewriting *r)
{
    r->renamed = statement_copy_texts(r->statement);
    DR_NODE_ALL (n, r->syntax->root) {
        if (n->kind == DR_NODE_TABLE) {
            rename_table(r, n);
        } else if (n->kind == DR_NODE_COLUMN && n->parent->kind != DR_NODE_ASSIGNMENT) {
            rename_column(r, n);
        }
    }
    inline_queries(r);
}

/* ---- the choice ---- */

static void list_sources(struct rewriting *r, const struct dr_node *tables)
{
    DR_NODE_CHILDREN (table, tables) {
        const struct dr_node *inner = dr_node_child(table, DR_NODE_FROM);
        dr_nodes_add(r->syntax, &r->sources, table);
        r->job->has_condition |=
            (dr_node_child(table, DR_NODE_ON) != NULL ||
             dr_node_child(table, DR_NODE_USING) != NULL || table->is_natural) &&
            table->join == DR_JOIN_INNER && r->is_mysql;
        statement_note_if(&r->why_kept, r->is_mysql && inner != NULL, "its join has parentheses");
        list_sources(r, r->is_mysql ? inner : NULL);
    }
}

/* Whether a query of WITH reads itself. */
static bool is_recursive(const struct rewriting *r, const struct dr_node *table)
{
    const struct dr_node *cte = dr_node_cte_of(r->syntax, table);
    return cte != NULL && dr_node_contains(cte, table) && cte->parent->parent == r->syntax->root;
}

/* The reasons that hold whatever the partners and values are. */
static void find_reason_to_keep(struct rewriting *r)
{
    const struct dr_node *change = r->part->change;
    const char **why = &r->why_kept;
    const bool has_with = dr_node_child(r->syntax->root, DR_NODE_WITH) != NULL;
    statement_note_if(why, r->statement->part_count > 1, "the statement changes several tables");
    statement_note_if(why, dr_node_child(change, DR_NODE_LIMIT) != NULL,
                      "the statement has a LIMIT");
    statement_note_if(why, dr_syntax_is(r->syntax, r->part->target->name + 1, "partition"),
                      "the statement names partitions");
    statement_note_if(why, names_renamed_row(r, r->syntax->root), "the statement reads whole rows");
    DR_NODE_ALL (n, r->syntax->root) {
        statement_note_if(why, n->kind == DR_NODE_VARIABLE, "the statement assigns a variable");
        statement_note_if(why, n->kind == DR_NODE_TABLE && is_recursive(r, n),
                          "the statement has a recursive query");
        /* It may name the alias or a query of the WITH, which are not renamed there. */
        statement_note_if(
            why, n->kind == DR_NODE_UNKNOWN && (has_with || r->part->target->alias != DR_NO_TOKEN),
            "drover cannot read all of the statement");
    }
}

/* MySQL does not define which value such a column has in a join. */
static void check_chained_values(struct rewriting *r)
{
    const struct dr_sql_run_statement *s = r->statement;
    const struct dr_node *set = dr_node_child(r->part->change, DR_NODE_SET);
    for (size_t i = 0; r->is_mysql && r->sources.count > 1 && i < r->assignments.count; i++) {
        const struct dr_node *reader = r->assignments.at[i];
        DR_NODE_CHILDREN (other, set) {
            const bool is_undefined =
                other != reader && statement_reads(s, reader->last, other) &&
                (other->from < reader->from || statement_part_of(s, other) != r->part);
            statement_note_if(&r->refusal, is_undefined && !s->assigns_at_once,
                              "in a join, a value cannot depend on another column that is set; use "
                              "two UPDATEs");
        }
    }
}

void dr_sql_run_job_fini(struct dr_sql_run_job *job)
{
    json_decref(job->set);
    json_decref(job->kept);
    json_decref(job->values);
    *job = (struct dr_sql_run_job){0};
}

enum dr_code dr_sql_run_rewrite(const struct dr_sql_run_statement *s, size_t part,
                                const char *why_kept, const json_t *variables,
                                struct dr_sql_run_job *out, struct dr_err *err)
{
    struct rewriting r = {s,
                          &s->syntax,
                          s->syntax.arena,
                          &s->part[part],
                          s->part[part].described,
                          out,
                          .is_mysql = s->syntax.dialect == DR_SQL_MARIADB,
                          .why_kept = why_kept};
    const struct dr_node *change = r.part->change;
    dr_sql_run_job_fini(out);
    out->set = json_array();
    out->values = json_array();
    out->has_condition = dr_node_child(change, DR_NODE_WHERE) != NULL ||
                         dr_node_child(change, DR_NODE_LIMIT) != NULL ||
                         dr_syntax_is(r.syntax, r.part->target->name + 1, "partition");
    list_sources(&r, dr_node_child(change, DR_NODE_TABLES));
    list_sources(&r, dr_node_child(change, DR_NODE_FROM));
    DR_NODE_CHILDREN (assignment, dr_node_child(change, DR_NODE_SET)) {
        if (statement_part_of(s, assignment) == r.part) {
            dr_nodes_add(r.syntax, &r.assignments, assignment);
        }
    }
    check_chained_values(&r);
    find_reason_to_keep(&r);
    rename_all(&r);
    if (r.why_kept == NULL) {
        lookup_rewrite(&r);
    }
    if (r.why_kept != NULL) {
        (void)json_array_clear(out->set);
        (void)json_array_clear(out->values);
        out->partners = NULL;
        out->is_grouped = false;
        rename_all(&r); /* lookup.c has changed the tokens */
        once_rewrite(&r, variables);
    }
    return r.refusal == NULL ? DR_OK : dr_fail(err, DR_INPUT, "%s", r.refusal);
}
