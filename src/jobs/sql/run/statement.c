/* SPDX-License-Identifier: Apache-2.0 */
/* Reads a DELETE or UPDATE, finds the tables that it changes, and refuses what no job can do. */
#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "base/words.h"
#include "jobs/sql/run/statement_private.h"

enum { PARTS_MAX = 64 };

/* ---- texts ---- */

void statement_note_if(const char **first, bool claim, const char *why)
{
    if (claim && *first == NULL) {
        *first = why;
    }
}

static void refuse_if(struct dr_sql_run_statement *s, bool is_wrong, const char *why)
{
    statement_note_if(&s->refusal, is_wrong, why);
}

const char *statement_join(const struct dr_syntax *s, const char *const *text, long from, long upto)
{
    DR_AUTO(str) struct dr_str out = {0};
    bool has_gap = false;
    for (long i = from; i < upto; i++) {
        const struct dr_sql_token before = dr_syntax_token(s, i - 1);
        has_gap |= out.len > 0 && s->token[i].at > before.at + before.len;
        if (*text[i] != '\0') {
            dr_str_add(&out, has_gap ? " " : "");
            dr_str_add(&out, text[i]);
            has_gap = false;
        }
    }
    return dr_arena_strdup(s->arena, dr_str_text(&out));
}

void statement_replace(const char **text, long from, long upto, const char *with)
{
    for (long i = from; i < upto; i++) {
        text[i] = i == from ? with : "";
    }
}

const char **statement_copy_texts(const struct dr_sql_run_statement *s)
{
    return dr_arena_memdup(s->syntax.arena, s->text,
                           ((size_t)s->syntax.count + 1) * sizeof(char *));
}

/* Gives the token a text that means the same in a job's "where" and "set". */
static void read_token(struct dr_sql_run_statement *s, long i)
{
    const struct dr_sql_reading *r = &s->reader->reading, usual = {.dialect = r->dialect};
    const struct dr_sql_token t = s->syntax.token[i];
    struct dr_arena *a = s->syntax.arena;
    const char *text = dr_arena_printf(a, "%.*s", (int)t.len, t.at), *unused = NULL;
    const bool is_mysql = r->dialect == DR_SQL_MARIADB;
    bool is_clear = !strchr(text, '\\') || dr_sql_translate(r, "", text, a, &unused, NULL) == DR_OK;
    const char *parameters = r->dialect == DR_SQL_POSTGRES ? "$" : is_mysql ? "? $" : "? : @ $";
    refuse_if(s, dr_is_listed(text, parameters) || (is_mysql && dr_starts_with(t.at, "@@")),
              "parameters and variables have no value here; write their values");
    refuse_if(s, is_mysql && dr_starts_with(t.at, "*/"),
              "an executable comment; write its content without the comment");
    if (is_mysql && *text == '"' && !dr_sql_has_mode(r, "ANSI_QUOTES")) { /* not a name */
        is_clear &= dr_sql_translate(&usual, "", text, a, &text, NULL) == DR_OK;
    } else if (r->dialect == DR_SQL_SQLITE && *text == '"' &&
               strcspn(text + 1, "\"`") + 2 == t.len) {
        /* SQLite would take an unknown name for a text. */
        text = dr_arena_printf(a, "`%s`", dr_syntax_name(&s->syntax, i));
    }
    refuse_if(s, !is_clear, "the end of a text is unclear; write a quote in it by doubling it");
    s->text[i] = text;
}

/* ---- variables ---- */

bool statement_is_assigned(const struct dr_syntax *s, const struct dr_node *variable)
{
    return dr_syntax_is(s, variable->upto, ":") && dr_syntax_is(s, variable->upto + 1, "=");
}

/* The file has replaced all others by their values. */
static void check_variables(struct dr_sql_run_statement *s)
{
    const struct dr_syntax *syntax = &s->syntax;
    struct dr_nodes assigned = {0};
    DR_NODE_ALL (n, syntax->root) {
        if (n->kind == DR_NODE_VARIABLE && statement_is_assigned(syntax, n)) {
            dr_nodes_add(syntax, &assigned, n);
        }
    }
    refuse_if(s, assigned.count > PARTS_MAX, "it assigns too many variables");
    DR_NODE_ALL (n, s->refusal == NULL ? syntax->root : NULL) {
        bool is_known = n->kind != DR_NODE_VARIABLE;
        for (size_t i = 0; !is_known && i < assigned.count; i++) {
            is_known =
                dr_syntax_is_named(syntax, n->name, dr_syntax_name(syntax, assigned.at[i]->name));
        }
        refuse_if(s, !is_known, "a variable has no value here; set it first, or write its value");
    }
}

/* A checked text has no :=, and to EXPLAIN a comparison is as good. */
static void hide_assignments(struct dr_sql_run_statement *s, const char *text)
{
    char *explained = dr_arena_strdup(s->syntax.arena, text);
    for (long i = 0; s->syntax.dialect == DR_SQL_MARIADB && i < s->syntax.count; i++) {
        if (dr_syntax_is(&s->syntax, i, ":") && dr_syntax_is(&s->syntax, i + 1, "=")) {
            statement_replace(s->text, i, i + 2, " " DR_SQL_KEPT_BECOMES " ");
            explained[s->syntax.token[i].at - text] = ' ';
        }
    }
    s->explained = explained;
}

/* ---- the tables that it changes ---- */

static void add_part(struct dr_sql_run_statement *s, const struct dr_node *change,
                     const struct dr_node *target)
{
    const struct dr_syntax *syntax = &s->syntax;
    refuse_if(s, target == NULL || target->name == DR_NO_TOKEN || dr_node_cte_of(syntax, target),
              "cannot find the table to change; check the names of the table and its columns");
    refuse_if(s, s->part_count == PARTS_MAX, "it changes too many tables");
    for (size_t i = 0; i < s->part_count; i++) {
        if (s->part[i].target == target) {
            return;
        }
    }
    if (s->refusal != NULL || target == NULL) {
        return;
    }
    const long schema = dr_syntax_qualifier(syntax, target->name);
    const bool has_schema = schema != DR_NO_TOKEN;
    DR_ARRAY_GROW_IN(syntax->arena, s->part, s->part_count, s->part_room);
    s->part[s->part_count++] = (struct dr_sql_run_part){
        .change = change,
        .target = target,
        .schema = has_schema ? dr_syntax_name(syntax, schema) : NULL,
        .table = dr_syntax_name(syntax, target->name),
        .from =
            statement_join(syntax, s->text, has_schema ? schema : target->name, target->name + 1),
        .qualifier = s->text[target->name]};
}

/* The TABLE of MySQL's join that has this label or, if it is NULL, that column. */
static const struct dr_node *find_table(const struct dr_sql_run_statement *s,
                                        const struct dr_node *tables, const char *label,
                                        const char *column)
{
    const struct dr_syntax *syntax = &s->syntax;
    DR_NODE_CHILDREN (table, tables) {
        const struct dr_node *found =
            find_table(s, dr_node_child(table, DR_NODE_FROM), label, column);
        if (found != NULL) {
            return found;
        }
        if (table->name == DR_NO_TOKEN) {
            continue;
        }
        const long schema = dr_syntax_qualifier(syntax, table->name);
        const char *from = statement_join(
            syntax, s->text, schema != DR_NO_TOKEN ? schema : table->name, table->name + 1);
        if (label != NULL ? dr_syntax_is_named(syntax, dr_node_label(table), label)
                          : s->reader->accepts(s->reader->arg, from, column)) {
            return table;
        }
    }
    return NULL;
}

/* The TABLE that an ASSIGNMENT changes, or NULL. */
static const struct dr_node *find_assigned(const struct dr_sql_run_statement *s,
                                           const struct dr_node *assignment)
{
    const struct dr_node *tables = dr_node_child(assignment->parent->parent, DR_NODE_TABLES);
    const struct dr_node *column = assignment->first;
    if (tables->first == tables->last && dr_node_child(tables->first, DR_NODE_FROM) == NULL) {
        return tables->first;
    }
    if (dr_syntax_qualifier(&s->syntax, column->name) != DR_NO_TOKEN) {
        return dr_node_table_of(&s->syntax, column);
    }
    return find_table(s, tables, NULL, s->text[column->name]);
}

const struct dr_sql_run_part *statement_part_of(const struct dr_sql_run_statement *s,
                                                const struct dr_node *assignment)
{
    const struct dr_node *target = s->part_count > 1 ? find_assigned(s, assignment) : NULL;
    for (size_t i = 0; i < s->part_count; i++) {
        if (target == NULL || s->part[i].target == target) {
            return &s->part[i];
        }
    }
    return NULL;
}

static void add_parts(struct dr_sql_run_statement *s, const struct dr_node *change)
{
    const struct dr_node *tables = dr_node_child(change, DR_NODE_TABLES);
    const struct dr_node *targets = dr_node_child(change, DR_NODE_TARGETS);
    DR_NODE_CHILDREN (assignment, dr_node_child(change, DR_NODE_SET)) {
        refuse_if(s, assignment->kind != DR_NODE_ASSIGNMENT, "expected SET column = value");
        if (s->refusal == NULL) {
            add_part(s, change, find_assigned(s, assignment));
        }
    }
    DR_NODE_CHILDREN (name, targets) {
        add_part(s, change, find_table(s, tables, dr_syntax_name(&s->syntax, name->name), NULL));
    }
    if (change->kind == DR_NODE_DELETE && (targets == NULL || targets->first == NULL)) {
        add_part(s, change, tables->first);
    }
}

static void check_change(struct dr_sql_run_statement *s, const struct dr_node *change)
{
    const struct dr_syntax *syntax = &s->syntax;
    const struct dr_node *with = dr_node_child(change, DR_NODE_WITH);
    const struct dr_node *tables = dr_node_child(change, DR_NODE_TABLES);
    const struct dr_node *targets = dr_node_child(change, DR_NODE_TARGETS);
    const struct dr_node *where = dr_node_child(change, DR_NODE_WHERE);
    const long upto = targets != NULL ? targets->from : tables->from;
    refuse_if(s,
              dr_syntax_find(syntax, with != NULL ? with->upto : change->from, upto,
                             "ignore replace") < upto,
              "batches cannot skip or replace rows on a conflict; leave out IGNORE or OR");
    refuse_if(s,
              dr_node_child(change, DR_NODE_UNKNOWN) != NULL ||
                  (where != NULL && where->from == where->upto),
              "cannot read its clauses");
    refuse_if(s,
              where != NULL && dr_syntax_is(syntax, where->from, "current") &&
                  dr_syntax_is(syntax, where->from + 1, "of"),
              "CURRENT OF needs a cursor of another session; write a condition");
    refuse_if(s, with != NULL && change != syntax->root,
              "a DELETE or UPDATE in a WITH cannot have a WITH of its own");
    const bool is_join =
        tables->first != tables->last || dr_node_child(change, DR_NODE_FROM) != NULL;
    refuse_if(s, is_join && dr_node_child(change, DR_NODE_LIMIT) != NULL,
              "LIMIT on a join has no clear meaning; choose the keys in a subquery");
}

static bool is_change(const struct dr_node *n)
{
    return n->kind == DR_NODE_UPDATE || n->kind == DR_NODE_DELETE;
}

/* To MySQL those are two, whereas the tree ignores case. */
static bool has_alias_in_other_case(const struct dr_syntax *s, const struct dr_node *target)
{
    const char *alias = dr_syntax_name(s, target->alias);
    DR_NODE_ALL (n, s->dialect == DR_SQL_MARIADB && *alias != '\0' ? s->root : NULL) {
        if (n->kind == DR_NODE_TABLE && dr_syntax_is_named(s, n->alias, alias) &&
            strcmp(dr_syntax_name(s, n->alias), alias) != 0) {
            return true;
        }
    }
    return false;
}

static void read_changes(struct dr_sql_run_statement *s)
{
    const struct dr_node *root = s->syntax.root;
    DR_NODE_ALL (n, root) {
        const bool is_in_with = n->parent != NULL && n->parent->kind == DR_NODE_CTE;
        refuse_if(s, is_in_with && n->kind == DR_NODE_UNKNOWN,
                  "only SELECT, DELETE and UPDATE can stand in a WITH");
        if (is_change(n)) {
            refuse_if(s, n != root && !(is_in_with && n->parent->parent->parent == root),
                      "a DELETE or UPDATE can only stand in the statement's outer WITH");
            check_change(s, n);
            add_parts(s, n);
        }
    }
    refuse_if(s, s->part_count == 0, "only DELETE and UPDATE can be run");
    for (size_t i = 0; i < s->part_count; i++) {
        const struct dr_sql_run_part *p = &s->part[i];
        refuse_if(s, dr_node_child(p->target, DR_NODE_UNKNOWN) != NULL,
                  "write FOR PORTION, or what else follows the table, as a condition");
        refuse_if(s, has_alias_in_other_case(&s->syntax, p->target),
                  "two of its aliases differ only in case; rename one");
        for (const struct dr_sql_run_part *other = s->part; other < p; other++) {
            refuse_if(
                s,
                strcmp(other->table, p->table) == 0 &&
                    (p->change->kind == DR_NODE_UPDATE || other->change->kind == DR_NODE_UPDATE),
                "it changes one table twice; use two statements");
        }
    }
}

static enum dr_code read_statement(const struct dr_sql_run_reader *r, const char *text,
                                   struct dr_sql_run_statement *out, struct dr_err *err)
{
    *out = (struct dr_sql_run_statement){.reader = r};
    DR_TRY(dr_syntax_read_statement(r->reading.dialect, text, r->arena, &out->syntax, err));
    out->text = dr_arena_alloc(r->arena, ((size_t)out->syntax.count + 1) * sizeof(char *));
    out->text[out->syntax.count] = "";
    for (long i = 0; i < out->syntax.count; i++) {
        read_token(out, i);
    }
    hide_assignments(out, text);
    read_changes(out);
    return DR_OK;
}

size_t dr_sql_run_count_parts(const struct dr_sql_run_reader *r, const char *text)
{
    struct dr_sql_run_statement s;
    return read_statement(r, text, &s, NULL) == DR_OK && s.refusal == NULL ? s.part_count : 0;
}

enum dr_code dr_sql_run_read(const struct dr_sql_run_reader *r, const char *text,
                             struct dr_sql_run_statement *out, struct dr_err *err)
{
    DR_TRY(read_statement(r, text, out, err));
    check_variables(out);
    return out->refusal == NULL ? DR_OK : dr_fail(err, DR_INPUT, "%s", out->refusal);
}

/* ---- questions ---- */

bool statement_reads(const struct dr_sql_run_statement *s, const struct dr_node *value,
                     const struct dr_node *assignment)
{
    const char *column = dr_syntax_name(&s->syntax, assignment->first->name);
    bool is_named = false;
    for (long i = value->from; i < value->upto; i++) {
        is_named |= dr_syntax_is_named(&s->syntax, i, column);
    }
    const struct dr_sql_run_part *p = is_named ? statement_part_of(s, assignment) : NULL;
    return p != NULL && dr_sql_may_read_column(&s->syntax, value, p->target, p->table, column);
}

bool dr_sql_run_has_chained_values(const struct dr_sql_run_statement *s)
{
    const struct dr_node *set = dr_node_child(s->syntax.root, DR_NODE_SET);
    DR_NODE_CHILDREN (later, s->syntax.dialect == DR_SQL_MARIADB ? set : NULL) {
        for (const struct dr_node *earlier = set->first; earlier != later;
             earlier = earlier->next) {
            if (statement_reads(s, later->last, earlier)) {
                return true;
            }
        }
    }
    return false;
}

const char *dr_sql_run_find_limit(const struct dr_sql_run_statement *s)
{
    DR_NODE_ALL (n, s->syntax.root) {
        if (n->kind != DR_NODE_LIMIT || n->first == NULL || n->first != n->last ||
            dr_node_above(n, DR_NODE_SET) != NULL || !dr_syntax_is(&s->syntax, n->from, "limit")) {
            continue;
        }
        /* NOT IN (... LIMIT 10) keeps ten rows. */
        bool is_negated = false;
        for (const struct dr_node *up = n; up != NULL; up = up->parent) {
            is_negated |=
                up->kind == DR_NODE_QUERY && dr_syntax_is(&s->syntax, up->from - 3, "not");
        }
        const long long rows = strtoll(s->text[n->first->from], NULL, 10);
        if (!is_negated && rows > 1 && rows < INT32_MAX) {
            return dr_syntax_text(&s->syntax, n->from, n->upto);
        }
    }
    return NULL;
}
