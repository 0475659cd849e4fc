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

void rewrite_keep_if(struct rewriting *r, bool claim, const char *why)
{
    if (claim && r->why_kept == nullptr) {
        r->why_kept = why;
    }
}

void rewrite_refuse_if(struct rewriting *r, bool claim, const char *why)
{
    if (claim && r->refusal == nullptr) {
        r->refusal = why;
    }
}

const char *rewrite_text(const struct rewriting *r, const struct dr_node *n)
{
    return statement_join(r->syntax, r->renamed, n->from, n->upto);
}

bool rewrite_reads_own_table(const struct rewriting *r, const struct dr_node *top)
{
    DR_NODE_ALL (n, top) {
        if (n->kind == DR_NODE_TABLE && n != r->part->target &&
            dr_syntax_is_named(r->syntax, n->name, r->part->table)) {
            return true;
        }
    }
    return false;
}

const char *rewrite_clause(const struct rewriting *r, const char *const *text, const char *before,
                           const struct dr_node *n)
{
    if (n == nullptr) {
        return "";
    }
    return FORMAT(r, "%s%s", before, statement_join(r->syntax, text, n->from, n->upto));
}

struct dr_nodes rewrite_terms_of(const struct rewriting *r, const struct dr_node *clause)
{
    struct dr_nodes terms = {};
    if (clause != nullptr) {
        dr_nodes_add_terms(r->syntax, &terms, clause->first);
    }
    return terms;
}

bool rewrite_is_bare_name(const struct rewriting *r, const struct dr_node *n, const char *name)
{
    const bool is_unqualified_column = n->kind == DR_NODE_COLUMN && n->from == n->name;
    return is_unqualified_column && n->parent->kind == DR_NODE_TERM &&
           dr_syntax_is_named(r->syntax, n->name, name);
}

/* Whether that label stands alone at or below `top`. In PostgreSQL it then means the whole row. */
static bool names_row(const struct rewriting *r, const struct dr_node *top, long label)
{
    if (r->syntax->dialect != DR_SQL_POSTGRES) {
        return false;
    }
    const char *name = dr_syntax_name(r->syntax, label);
    DR_NODE_ALL (n, top) {
        if (rewrite_is_bare_name(r, n, name)) {
            return true;
        }
    }
    return false;
}

/* Whether the whole row of a target with an alias is read. Only the server can tell such a name
 * from a column, so it cannot be renamed. */
static bool names_renamed_row(const struct rewriting *r, const struct dr_node *top)
{
    const struct dr_node *target = r->part->target;
    if (target->alias == DR_NO_TOKEN) {
        return false;
    }
    const long labels[] = {target->alias, target->name};
    for (size_t i = 0; i < sizeof labels / sizeof labels[0]; i++) {
        const char *name = dr_syntax_name(r->syntax, labels[i]);
        const bool is_column = dr_sql_table_column(r->table, name) != nullptr;
        if (!is_column && names_row(r, top, labels[i])) {
            return true;
        }
    }
    return false;
}

bool rewrite_is_own(const struct rewriting *r, const struct dr_node *expression)
{
    const struct dr_sql_run_reader *reader = r->statement->reader;
    const bool is_default = dr_syntax_is(r->syntax, expression->from, "default") &&
                            expression->upto == expression->from + 1;
    if (names_renamed_row(r, expression)) {
        return false;
    }
    if (r->sources.count == 1 || is_default) {
        return true;
    }
    return reader->accepts(reader->arg, r->part->from, rewrite_text(r, expression));
}

bool rewrite_has_chance(const struct rewriting *r, const struct dr_node *top)
{
    if (top == nullptr) {
        return false;
    }
    for (long i = top->from; i < top->upto; i++) {
        const bool is_random_call =
            dr_syntax_is(r->syntax, i + 1, "(") && dr_syntax_is(r->syntax, i, CHANCE);
        if (is_random_call || dr_syntax_is(r->syntax, i, "tablesample")) {
            return true;
        }
    }
    return false;
}

void rewrite_add_assignment(const struct rewriting *r, const char *target, const char *value)
{
    (void)json_array_append_new(r->job->set, json_sprintf("%s = %s", target, value));
}

/* ---- WITH ---- */

/* Whether a TABLE lets the statement read columns of the CTE without writing their names. */
static bool hides_column_names(const struct rewriting *r, const struct dr_node *cte,
                               const struct dr_node *table)
{
    if (table->is_natural) {
        return true;
    }
    if (dr_node_cte_of(r->syntax, table) != cte) {
        return false;
    }
    if (table->columns != DR_NO_TOKEN) {
        return true; /* it renames them */
    }
    return table->alias != DR_NO_TOKEN && names_row(r, r->syntax->root, table->alias);
}

/* Whether a node outside the CTE may read that column of its rows, by name or otherwise. */
static bool may_read_returned(const struct rewriting *r, const struct dr_node *cte,
                              const struct dr_node *n, const char *name)
{
    const struct dr_syntax *s = r->syntax;
    if (n->kind == DR_NODE_UNKNOWN) {
        return true;
    }
    if (n->kind == DR_NODE_TABLE) {
        return hides_column_names(r, cte, n);
    }
    if (n->kind != DR_NODE_COLUMN || n->parent->kind == DR_NODE_ASSIGNMENT) {
        return false;
    }
    const struct dr_node *table = dr_node_table_of(s, n);
    const bool is_of_real_table =
        table != nullptr && table->name != DR_NO_TOKEN && dr_node_cte_of(s, table) == nullptr;
    if (is_of_real_table) {
        return false;
    }
    const bool is_counted = n->parent->parent->kind == DR_NODE_CALL && n->from == n->name;
    const bool is_every_column = dr_syntax_is(s, n->name, "*") && !is_counted; /* not count(*) */
    const bool is_whole_row = dr_syntax_is_named(s, n->name, dr_syntax_name(s, cte->name));
    return is_every_column || is_whole_row || dr_syntax_is_named(s, n->name, name);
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

/* Whether an ITEM has that column, by its name or by a star. */
static bool has_column(const struct dr_syntax *s, const struct dr_node *item, const char *name)
{
    DR_NODE_ALL (n, item) {
        if (n->kind != DR_NODE_COLUMN) {
            continue;
        }
        if (dr_syntax_is(s, n->name, "*") || dr_syntax_is_named(s, n->name, name)) {
            return true;
        }
    }
    return false;
}

/* Whether the RETURNING of the CTE may give that column to something that reads it. */
static bool passes_on_column(const struct rewriting *r, const struct dr_node *cte, const char *name)
{
    const struct dr_syntax *s = r->syntax;
    const long label = dr_node_label(dr_node_child(cte->first, DR_NODE_TABLES)->first);
    DR_NODE_CHILDREN (item, dr_node_child(cte->first, DR_NODE_RETURNING)) {
        if (names_row(r, item, label)) {
            return true;
        }
        if (!has_column(s, item, name)) {
            continue;
        }
        /* Its readers can be searched for only while it keeps its name. */
        const bool keeps_name = item->alias == DR_NO_TOKEN && cte->columns == DR_NO_TOKEN &&
                                dr_node_sole(s, item->first, DR_NODE_COLUMN) != nullptr;
        if (!keeps_name || is_read_outside(r, cte, name)) {
            return true;
        }
    }
    return false;
}

/* Whether the UPDATE of that part may change its table's column number `i`. */
static bool may_change(const struct rewriting *r, const struct dr_sql_run_part *part, uint32_t i)
{
    const struct dr_sql_table *t = part->described;
    if (t->column[i].is_generated) {
        return true;
    }
    if (dr_sql_table_fires_users(t, DR_SQL_ON_UPDATE) && !dr_sql_columns_have(&t->key, i)) {
        return true;
    }
    DR_NODE_ALL (n, dr_node_child(part->change, DR_NODE_SET)) {
        if (n->parent->kind == DR_NODE_ASSIGNMENT &&
            dr_syntax_is_named(r->syntax, n->name, t->column[i].name)) {
            return true;
        }
    }
    return false;
}

/* A query gives the old values, but an UPDATE returns the new ones. */
static bool returns_new_values(const struct rewriting *r, const struct dr_node *cte)
{
    const struct dr_sql_run_statement *s = r->statement;
    for (const struct dr_sql_run_part *part = s->part; part < s->part + s->part_count; part++) {
        if (part->change != cte->first || part->change->kind != DR_NODE_UPDATE) {
            continue;
        }
        const struct dr_sql_table *t = part->described;
        for (uint32_t i = 0; i < t->column_count; i++) {
            if (may_change(r, part, i) && passes_on_column(r, cte, t->column[i].name)) {
                return true;
            }
        }
    }
    return false;
}

/* Whether the part's change, or a query before it, may read the CTE. */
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

/* A query for the rows that a DELETE or UPDATE in a WITH would return. Each comes once, even from a
 * join. May refuse. */
static const char *select_returned(struct rewriting *r, const char *const *text,
                                   const struct dr_node *cte)
{
    const struct dr_node *change = cte->first;
    const struct dr_node *tables = dr_node_child(change, DR_NODE_TABLES);
    const struct dr_node *from = dr_node_child(change, DR_NODE_FROM);
    const struct dr_node *returned = dr_node_child(change, DR_NODE_RETURNING);
    const char *label = text[dr_node_label(tables->first)];
    rewrite_refuse_if(r, is_read(r, cte) && returns_new_values(r, cte),
                      "it reads the new values of an UPDATE in its WITH; use two statements");
    const char *distinct = "";
    if (from != nullptr) {
        distinct = FORMAT(r, "DISTINCT ON (%s.tableoid, %s.ctid) ", label, label);
    }
    const char *items = "1";
    if (returned != nullptr) {
        items = rewrite_clause(r, text, "", returned);
    }
    return FORMAT(r, "SELECT %s%s FROM %s%s%s", distinct, items,
                  rewrite_clause(r, text, "", tables), rewrite_clause(r, text, ", ", from),
                  rewrite_clause(r, text, " WHERE ", dr_node_child(change, DR_NODE_WHERE)));
}

const char *rewrite_with(struct rewriting *r, const char **text)
{
    const struct dr_node *with = dr_node_child(r->syntax->root, DR_NODE_WITH);
    DR_AUTO(str) struct dr_str list = {};
    DR_NODE_CHILDREN (cte, with) {
        const struct dr_node *body = cte->first;
        if (body == r->part->change) {
            break;
        }
        if (list.len > 0) {
            dr_str_add(&list, ", ");
        }
        dr_str_add(&list, statement_join(r->syntax, text, cte->from, body->from)); /* name AS ( */
        if (body->kind == DR_NODE_QUERY) {
            dr_str_add(&list, rewrite_clause(r, text, "", body));
        } else {
            dr_str_add(&list, select_returned(r, text, cte));
        }
        dr_str_addc(&list, ')');
    }
    if (with == nullptr || list.len == 0) {
        return "";
    }
    const bool is_recursive = dr_syntax_is(r->syntax, with->from - 1, "recursive");
    return FORMAT(r, "WITH %s%s ", is_recursive ? "RECURSIVE " : "", list.data);
}

/* ---- names ---- */

/* For a table's label or a column's qualifier. NULL if it stays. */
static const char *new_name(const struct rewriting *r, long i)
{
    const struct dr_node *target = r->part->target;
    if (target->alias == DR_NO_TOKEN ||
        dr_syntax_is_named(r->syntax, target->alias, r->part->table)) {
        return nullptr;
    }
    if (dr_syntax_is_named(r->syntax, i, dr_syntax_name(r->syntax, target->alias))) {
        return r->part->qualifier;
    }
    return dr_syntax_is_named(r->syntax, i, r->part->table) ? OTHER_NAME : nullptr;
}

/* Replaces the alias of a TABLE in r->renamed, or gives it one. */
static void rename_table(const struct rewriting *r, const struct dr_node *table)
{
    const long label = dr_node_label(table);
    const char *name = new_name(r, label);
    if (name == nullptr) {
        return;
    }
    if (label == table->alias) {
        r->renamed[label] = name;
        return;
    }
    /* The alias follows the name of a table, or the call of a function. */
    const long last = label == table->name ? label : table->first->upto - 1;
    r->renamed[last] = FORMAT(r, "%s %s", r->renamed[last], name);
}

static void rename_column(const struct rewriting *r, const struct dr_node *column)
{
    const long qualifier = dr_syntax_qualifier(r->syntax, column->name);
    if (qualifier == DR_NO_TOKEN) {
        return;
    }
    const char *name = new_name(r, qualifier);
    if (name != nullptr) {
        statement_replace(r->renamed, column->from, qualifier + 1, name);
    }
}

/* In r->renamed, a query of the outer WITH becomes a derived table wherever the change itself reads
 * it. May refuse. */
static void inline_queries(struct rewriting *r)
{
    const struct dr_node *with = dr_node_child(r->syntax->root, DR_NODE_WITH);
    if (with == nullptr) {
        return;
    }
    const char *queries = rewrite_with(r, r->renamed);
    DR_NODE_ALL (n, r->part->change) {
        if (n->kind != DR_NODE_TABLE) {
            continue;
        }
        const struct dr_node *cte = dr_node_cte_of(r->syntax, n);
        const bool is_in_with = r->part->change == r->syntax->root && dr_node_contains(with, n);
        if (cte == nullptr || cte->parent != with || is_in_with) {
            continue;
        }
        const char *name = r->statement->text[n->name];
        const char *derived = FORMAT(r, "(%sSELECT * FROM %s)", queries, name);
        if (n->alias == DR_NO_TOKEN) {
            const char *label = new_name(r, n->name);
            derived = FORMAT(r, "%s %s", derived, label != nullptr ? label : name);
        }
        r->renamed[n->name] = derived;
    }
}

/* Makes r->renamed afresh from the statement's tokens. May refuse. */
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

static bool is_inner_join_with_condition(const struct dr_node *table)
{
    const bool has_condition = table->is_natural || dr_node_child(table, DR_NODE_ON) != nullptr ||
                               dr_node_child(table, DR_NODE_USING) != nullptr;
    return has_condition && table->join == DR_JOIN_INNER;
}

/* Adds the TABLEs of a clause to r->sources. MySQL's join includes the target, so it may also set
 * the job's has_condition, and why_kept. */
static void list_sources(struct rewriting *r, const struct dr_node *tables)
{
    DR_NODE_CHILDREN (table, tables) {
        dr_nodes_add(r->syntax, &r->sources, table);
        if (!r->is_mysql) {
            continue;
        }
        if (is_inner_join_with_condition(table)) {
            r->job->has_condition = true;
        }
        const struct dr_node *inner = dr_node_child(table, DR_NODE_FROM);
        rewrite_keep_if(r, inner != nullptr, "its join has parentheses");
        list_sources(r, inner);
    }
}

/* Fills r->assignments. */
static void list_assignments(struct rewriting *r)
{
    DR_NODE_CHILDREN (assignment, dr_node_child(r->part->change, DR_NODE_SET)) {
        if (statement_part_of(r->statement, assignment) == r->part) {
            dr_nodes_add(r->syntax, &r->assignments, assignment);
        }
    }
}

static bool names_partitions(const struct rewriting *r)
{
    return dr_syntax_is(r->syntax, r->part->target->name + 1, "partition");
}

/* Whether a query of WITH reads itself. */
static bool is_recursive(const struct rewriting *r, const struct dr_node *table)
{
    const struct dr_node *cte = dr_node_cte_of(r->syntax, table);
    return cte != nullptr && dr_node_contains(cte, table) && cte->parent->parent == r->syntax->root;
}

/* Sets r->why_kept for a reason that holds whatever the partners and values are. */
static void find_reason_to_keep(struct rewriting *r)
{
    const struct dr_node *change = r->part->change;
    const bool has_with = dr_node_child(r->syntax->root, DR_NODE_WITH) != nullptr;
    const bool has_alias = r->part->target->alias != DR_NO_TOKEN;
    rewrite_keep_if(r, r->statement->part_count > 1, "the statement changes several tables");
    rewrite_keep_if(r, dr_node_child(change, DR_NODE_LIMIT) != nullptr,
                    "the statement has a LIMIT");
    rewrite_keep_if(r, names_partitions(r), "the statement names partitions");
    rewrite_keep_if(r, names_renamed_row(r, r->syntax->root), "the statement reads whole rows");
    DR_NODE_ALL (n, r->syntax->root) {
        rewrite_keep_if(r, n->kind == DR_NODE_VARIABLE, "the statement assigns a variable");
        rewrite_keep_if(r, n->kind == DR_NODE_TABLE && is_recursive(r, n),
                        "the statement has a recursive query");
        /* It may name the alias or a query of the WITH, which are not renamed there. */
        rewrite_keep_if(r, n->kind == DR_NODE_UNKNOWN && (has_with || has_alias),
                        "drover cannot read all of the statement");
    }
}

/* Refuses a value of MySQL's join that reads a column which is set before it, or in another table.
 * MySQL does not define whether it gets the old or the new value. */
static void check_chained_values(struct rewriting *r)
{
    if (!r->is_mysql || r->sources.count <= 1) {
        return;
    }
    const struct dr_sql_run_statement *s = r->statement;
    for (size_t i = 0; i < r->assignments.count; i++) {
        const struct dr_node *reader = r->assignments.at[i];
        DR_NODE_CHILDREN (other, dr_node_child(r->part->change, DR_NODE_SET)) {
            if (other == reader || !statement_reads(s, reader->last, other)) {
                continue;
            }
            const bool is_undefined =
                other->from < reader->from || statement_part_of(s, other) != r->part;
            rewrite_refuse_if(r, is_undefined && !s->assigns_at_once,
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
    *job = (struct dr_sql_run_job){};
}

enum dr_code dr_sql_run_rewrite(const struct dr_sql_run_statement *s, size_t part,
                                const char *why_kept, const json_t *variables,
                                struct dr_sql_run_job *out, struct dr_err *err)
{
    struct rewriting r = {
        .statement = s,
        .syntax = &s->syntax,
        .arena = s->syntax.arena,
        .part = &s->part[part],
        .table = s->part[part].described,
        .job = out,
        .is_mysql = s->syntax.dialect == DR_SQL_MARIADB,
        .why_kept = why_kept,
    };
    const struct dr_node *change = r.part->change;
    dr_sql_run_job_fini(out);
    out->set = json_array();
    out->values = json_array();
    out->has_condition = dr_node_child(change, DR_NODE_WHERE) != nullptr ||
                         dr_node_child(change, DR_NODE_LIMIT) != nullptr || names_partitions(&r);
    list_sources(&r, dr_node_child(change, DR_NODE_TABLES));
    list_sources(&r, dr_node_child(change, DR_NODE_FROM));
    list_assignments(&r);
    out->means_all_rows = !out->has_condition && all_rows_are_meant(&r);
    check_chained_values(&r);
    find_reason_to_keep(&r);
    rename_all(&r);
    if (r.why_kept == nullptr) {
        lookup_rewrite(&r);
    }
    if (r.why_kept != nullptr) { /* lookup.c may have found a reason, too */
        (void)json_array_clear(out->set);
        (void)json_array_clear(out->values);
        out->partners = nullptr;
        out->is_grouped = false;
        rename_all(&r); /* lookup.c has changed the tokens */
        once_rewrite(&r, variables);
    }
    if (r.refusal != nullptr) {
        return dr_fail(err, DR_INPUT, "%s", r.refusal);
    }
    return DR_OK;
}
