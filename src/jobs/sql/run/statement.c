/* SPDX-License-Identifier: Apache-2.0 */
/* Reads a DELETE or UPDATE, finds the tables that it changes, and refuses what no job can do.
 *
 * A check does not return its failure. The first reason stays in s->refusal, and the reading goes
 * on, so a function that relies on an earlier check must look there first. */
#include <stddef.h>
#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "base/words.h"
#include "jobs/sql/run/statement_private.h"

constexpr int PARTS_MAX = 64;

static void refuse_if(struct dr_sql_run_statement *s, bool is_wrong, const char *why)
{
    if (is_wrong && s->refusal == nullptr) {
        s->refusal = why;
    }
}

/* ---- texts ---- */

const char *statement_join(const struct dr_syntax *s, const char *const *text, long from, long upto)
{
    DR_AUTO(str) struct dr_str out = {};
    bool has_gap = false;
    for (long i = from; i < upto; i++) {
        const struct dr_sql_token before = dr_syntax_token(s, i - 1);
        if (out.len > 0 && s->token[i].at > before.at + before.len) {
            has_gap = true;
        }
        if (*text[i] == '\0') {
            continue; /* a gap before it still separates its neighbours */
        }
        if (has_gap) {
            dr_str_addc(&out, ' ');
        }
        dr_str_add(&out, text[i]);
        has_gap = false;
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

/* ---- tokens ---- */

/* Whether the token begins a parameter or a variable that a file cannot give a value. */
static bool is_parameter(enum dr_dialect dialect, struct dr_sql_token t, const char *text)
{
    static const char *const signs[] = {
        [DR_SQL_POSTGRES] = "$",
        [DR_SQL_MARIADB] = "? $",
        [DR_SQL_SQLITE] = "? : @ $",
    };
    const bool is_system_variable = dialect == DR_SQL_MARIADB && dr_starts_with(t.at, "@@");
    return is_system_variable || dr_is_listed(text, signs[dialect]);
}

/* With a backslash, the server's settings may end a quoted text elsewhere than the tokenizer did.
 */
static bool has_clear_end(const struct dr_sql_run_statement *s, const char *text)
{
    if (strchr(text, '\\') == nullptr) {
        return true;
    }
    const char *unused = nullptr;
    return dr_sql_translate(&s->reader->reading, "", text, s->syntax.arena, &unused, nullptr) ==
           DR_OK;
}

/* Whether backticks could replace the token's double quotes without any escaping. */
static bool fits_in_backticks(const char *text)
{
    const size_t plain_bytes = strcspn(text + 1, "\"`");
    return plain_bytes + 2 == strlen(text);
}

/* Sets s->text[i] to a text that means the same in a job's "where" and "set". May refuse. */
static void read_token(struct dr_sql_run_statement *s, long i)
{
    const struct dr_sql_reading *r = &s->reader->reading;
    const bool is_mysql = r->dialect == DR_SQL_MARIADB;
    const struct dr_sql_token t = s->syntax.token[i];
    struct dr_arena *a = s->syntax.arena;
    const char *text = dr_arena_printf(a, "%.*s", (int)t.len, t.at);
    refuse_if(s, is_parameter(r->dialect, t, text),
              "parameters and variables have no value here; write their values");
    refuse_if(s, is_mysql && dr_starts_with(t.at, "*/"),
              "an executable comment; write its content without the comment");

    bool is_clear = has_clear_end(s, text);
    const bool has_double_quotes = *text == '"';
    if (has_double_quotes && is_mysql && !dr_sql_has_mode(r, "ANSI_QUOTES")) {
        /* It is a text, and not a name, so it gets single quotes. */
        const struct dr_sql_reading usual = {.dialect = r->dialect};
        const enum dr_code rc = dr_sql_translate(&usual, "", text, a, &text, nullptr);
        is_clear = is_clear && rc == DR_OK;
    } else if (has_double_quotes && r->dialect == DR_SQL_SQLITE && fits_in_backticks(text)) {
        /* SQLite would take an unknown name for a text. */
        text = dr_arena_printf(a, "`%s`", dr_syntax_name(&s->syntax, i));
    }
    refuse_if(s, !is_clear, "the end of a text is unclear; write a quote in it by doubling it");
    s->text[i] = text;
}

/* ---- variables ---- */

static bool has_same_name_in(const struct dr_syntax *s, const struct dr_node *n,
                             const struct dr_nodes *list)
{
    for (size_t i = 0; i < list->count; i++) {
        if (dr_syntax_is_named(s, n->name, dr_syntax_name(s, list->at[i]->name))) {
            return true;
        }
    }
    return false;
}

/* Refuses a variable that the statement does not assign. The file has replaced those that it knows
 * by their values. */
static void check_variables(struct dr_sql_run_statement *s)
{
    const struct dr_syntax *syntax = &s->syntax;
    struct dr_nodes assigned = {};
    DR_NODE_ALL (n, syntax->root) {
        if (n->kind == DR_NODE_VARIABLE && dr_syntax_is_colon_equals(syntax, n->upto)) {
            dr_nodes_add(syntax, &assigned, n);
        }
    }
    refuse_if(s, assigned.count > PARTS_MAX, "it assigns too many variables");
    if (s->refusal != nullptr) {
        return;
    }
    DR_NODE_ALL (n, syntax->root) {
        refuse_if(s, n->kind == DR_NODE_VARIABLE && !has_same_name_in(syntax, n, &assigned),
                  "a variable has no value here; set it first, or write its value");
    }
}

/* Replaces MySQL's := in s->text, because a checked text cannot have one. Sets s->explained, in
 * which each is a comparison: to EXPLAIN that is as good. */
static void hide_assignments(struct dr_sql_run_statement *s, const char *text)
{
    char *explained = dr_arena_strdup(s->syntax.arena, text);
    s->explained = explained;
    if (s->syntax.dialect != DR_SQL_MARIADB) {
        return;
    }
    for (long i = 0; i < s->syntax.count; i++) {
        if (dr_syntax_is_colon_equals(&s->syntax, i)) {
            statement_replace(s->text, i, i + 2, " " DR_SQL_KEPT_BECOMES " ");
            const ptrdiff_t colon_at = s->syntax.token[i].at - text;
            explained[colon_at] = ' ';
        }
    }
}

/* ---- the tables that it changes ---- */

/* The name of a TABLE as SQL, with its schema if it has one. */
static const char *qualified_name(const struct dr_sql_run_statement *s, const struct dr_node *table)
{
    const long first = dr_syntax_qualified_from(&s->syntax, table->name);
    return statement_join(&s->syntax, s->text, first, table->name + 1);
}

/* The part with that target, or NULL. */
static const struct dr_sql_run_part *find_part(const struct dr_sql_run_statement *s,
                                               const struct dr_node *target)
{
    for (size_t i = 0; i < s->part_count; i++) {
        if (s->part[i].target == target) {
            return &s->part[i];
        }
    }
    return nullptr;
}

/* Adds `target` to s->part, unless it is there. Refuses NULL, and whatever is not a real table. */
static void add_part(struct dr_sql_run_statement *s, const struct dr_node *change,
                     const struct dr_node *target)
{
    const struct dr_syntax *syntax = &s->syntax;
    const bool is_table = target != nullptr && target->name != DR_NO_TOKEN &&
                          dr_node_cte_of(syntax, target) == nullptr;
    refuse_if(s, !is_table,
              "cannot find the table to change; check the names of the table and its columns");
    refuse_if(s, s->part_count == PARTS_MAX, "it changes too many tables");
    if (!is_table || s->refusal != nullptr || find_part(s, target) != nullptr) {
        return;
    }
    struct dr_sql_run_part part = {
        .change = change,
        .target = target,
        .table = dr_syntax_name(syntax, target->name),
        .from = qualified_name(s, target),
        .qualifier = s->text[target->name],
    };
    const long schema = dr_syntax_qualifier(syntax, target->name);
    if (schema != DR_NO_TOKEN) {
        part.schema = dr_syntax_name(syntax, schema);
    }
    DR_ARRAY_GROW_IN(syntax->arena, s->part, s->part_count, s->part_room);
    s->part[s->part_count++] = part;
}

typedef bool table_test(const struct dr_sql_run_statement *s, const struct dr_node *table,
                        const char *name);

static bool has_label(const struct dr_sql_run_statement *s, const struct dr_node *table,
                      const char *label)
{
    return dr_syntax_is_named(&s->syntax, dr_node_label(table), label);
}

/* Asks the server. */
static bool has_column(const struct dr_sql_run_statement *s, const struct dr_node *table,
                       const char *column)
{
    return s->reader->accepts(s->reader->arg, qualified_name(s, table), column);
}

/* The first named TABLE of MySQL's join, also in parentheses, that has `name` by the test; or NULL.
 */
static const struct dr_node *find_table(const struct dr_sql_run_statement *s,
                                        const struct dr_node *tables, table_test *has,
                                        const char *name)
{
    DR_NODE_CHILDREN (table, tables) {
        const struct dr_node *nested = find_table(s, dr_node_child(table, DR_NODE_FROM), has, name);
        if (nested != nullptr) {
            return nested;
        }
        if (table->name != DR_NO_TOKEN && has(s, table, name)) {
            return table;
        }
    }
    return nullptr;
}

/* The TABLE that an ASSIGNMENT changes, or NULL. For an unqualified column of a join, it asks the
 * server. */
static const struct dr_node *find_assigned(const struct dr_sql_run_statement *s,
                                           const struct dr_node *assignment)
{
    const struct dr_node *tables = dr_node_child(assignment->parent->parent, DR_NODE_TABLES);
    const struct dr_node *column = assignment->first;
    const bool has_one_table =
        tables->first == tables->last && dr_node_child(tables->first, DR_NODE_FROM) == nullptr;
    if (has_one_table) {
        return tables->first;
    }
    if (dr_syntax_qualifier(&s->syntax, column->name) != DR_NO_TOKEN) {
        return dr_node_table_of(&s->syntax, column);
    }
    return find_table(s, tables, has_column, s->text[column->name]);
}

const struct dr_sql_run_part *statement_part_of(const struct dr_sql_run_statement *s,
                                                const struct dr_node *assignment)
{
    if (s->part_count == 0) {
        return nullptr;
    }
    if (s->part_count == 1) {
        return &s->part[0];
    }
    const struct dr_node *target = find_assigned(s, assignment);
    if (target == nullptr) {
        return &s->part[0];
    }
    return find_part(s, target);
}

/* Adds the tables of one change: those whose columns an UPDATE sets, those that MySQL's DELETE
 * lists before its join, or the only one of another DELETE. */
static void add_parts(struct dr_sql_run_statement *s, const struct dr_node *change)
{
    const struct dr_node *tables = dr_node_child(change, DR_NODE_TABLES);
    const struct dr_node *targets = dr_node_child(change, DR_NODE_TARGETS);
    DR_NODE_CHILDREN (assignment, dr_node_child(change, DR_NODE_SET)) {
        refuse_if(s, assignment->kind != DR_NODE_ASSIGNMENT, "expected SET column = value");
        if (s->refusal == nullptr) {
            add_part(s, change, find_assigned(s, assignment));
        }
    }
    DR_NODE_CHILDREN (name, targets) {
        const char *label = dr_syntax_name(&s->syntax, name->name);
        add_part(s, change, find_table(s, tables, has_label, label));
    }
    const bool lists_targets = targets != nullptr && targets->first != nullptr;
    if (change->kind == DR_NODE_DELETE && !lists_targets) {
        add_part(s, change, tables->first);
    }
}

/* Whether IGNORE or REPLACE stands among the words before the change's first table. */
static bool has_conflict_clause(const struct dr_syntax *s, const struct dr_node *change)
{
    const struct dr_node *with = dr_node_child(change, DR_NODE_WITH);
    const struct dr_node *first_tables = dr_node_child(change, DR_NODE_TARGETS);
    if (first_tables == nullptr) {
        first_tables = dr_node_child(change, DR_NODE_TABLES);
    }
    const long from = with != nullptr ? with->upto : change->from;
    const long upto = first_tables->from;
    return dr_syntax_find(s, from, upto, "ignore replace") < upto;
}

/* Refuses the clauses of one change that batches cannot keep. */
static void check_change(struct dr_sql_run_statement *s, const struct dr_node *change)
{
    const struct dr_syntax *syntax = &s->syntax;
    refuse_if(s, has_conflict_clause(syntax, change),
              "batches cannot skip or replace rows on a conflict; leave out IGNORE or OR");

    const struct dr_node *where = dr_node_child(change, DR_NODE_WHERE);
    const bool has_empty_where = where != nullptr && where->from == where->upto;
    const bool has_unknown_clause = dr_node_child(change, DR_NODE_UNKNOWN) != nullptr;
    refuse_if(s, has_unknown_clause || has_empty_where, "cannot read its clauses");

    const bool uses_cursor = where != nullptr && dr_syntax_is(syntax, where->from, "current") &&
                             dr_syntax_is(syntax, where->from + 1, "of");
    refuse_if(s, uses_cursor, "CURRENT OF needs a cursor of another session; write a condition");

    const bool has_with = dr_node_child(change, DR_NODE_WITH) != nullptr;
    refuse_if(s, has_with && change != syntax->root,
              "a DELETE or UPDATE in a WITH cannot have a WITH of its own");

    const struct dr_node *tables = dr_node_child(change, DR_NODE_TABLES);
    const bool is_join =
        tables->first != tables->last || dr_node_child(change, DR_NODE_FROM) != nullptr;
    refuse_if(s, is_join && dr_node_child(change, DR_NODE_LIMIT) != nullptr,
              "LIMIT on a join has no clear meaning; choose the keys in a subquery");
}

static bool is_change(const struct dr_node *n)
{
    return n->kind == DR_NODE_UPDATE || n->kind == DR_NODE_DELETE;
}

/* To MySQL, aliases that differ only in case are two, whereas the tree ignores case. */
static bool has_alias_in_other_case(const struct dr_syntax *s, const struct dr_node *target)
{
    const char *alias = dr_syntax_name(s, target->alias);
    if (s->dialect != DR_SQL_MARIADB || *alias == '\0') {
        return false;
    }
    DR_NODE_ALL (n, s->root) {
        if (n->kind == DR_NODE_TABLE && dr_syntax_is_named(s, n->alias, alias) &&
            strcmp(dr_syntax_name(s, n->alias), alias) != 0) {
            return true;
        }
    }
    return false;
}

/* Refuses a part that no job can do, alone or after the parts before it. */
static void check_part(struct dr_sql_run_statement *s, size_t number)
{
    const struct dr_sql_run_part *part = &s->part[number];
    refuse_if(s, dr_node_child(part->target, DR_NODE_UNKNOWN) != nullptr,
              "write FOR PORTION, or what else follows the table, as a condition");
    refuse_if(s, has_alias_in_other_case(&s->syntax, part->target),
              "two of its aliases differ only in case; rename one");
    for (size_t i = 0; i < number; i++) {
        const struct dr_sql_run_part *earlier = &s->part[i];
        const bool has_update =
            part->change->kind == DR_NODE_UPDATE || earlier->change->kind == DR_NODE_UPDATE;
        refuse_if(s, has_update && strcmp(earlier->table, part->table) == 0,
                  "it changes one table twice; use two statements");
    }
}

/* Fills s->part from each DELETE and UPDATE in the statement. May refuse. */
static void read_changes(struct dr_sql_run_statement *s)
{
    const struct dr_node *root = s->syntax.root;
    DR_NODE_ALL (n, root) {
        const bool is_in_with = n->parent != nullptr && n->parent->kind == DR_NODE_CTE;
        refuse_if(s, is_in_with && n->kind == DR_NODE_UNKNOWN,
                  "only SELECT, DELETE and UPDATE can stand in a WITH");
        if (!is_change(n)) {
            continue;
        }
        /* Above it are its CTE, the WITH, and the statement that has the WITH. */
        const bool is_in_outer_with = is_in_with && n->parent->parent->parent == root;
        refuse_if(s, n != root && !is_in_outer_with,
                  "a DELETE or UPDATE can only stand in the statement's outer WITH");
        check_change(s, n);
        add_parts(s, n);
    }
    refuse_if(s, s->part_count == 0, "only DELETE and UPDATE can be run");
    for (size_t i = 0; i < s->part_count; i++) {
        check_part(s, i);
    }
}

/* Fails only if the text cannot be parsed. Any other reason is left in out->refusal. */
static enum dr_code read_statement(const struct dr_sql_run_reader *r, const char *text,
                                   struct dr_sql_run_statement *out, struct dr_err *err)
{
    *out = (struct dr_sql_run_statement){.reader = r};
    DR_TRY(dr_syntax_read_statement(r->reading.dialect, text, r->arena, &out->syntax, err));
    out->text = dr_arena_array(r->arena, (size_t)out->syntax.count + 1, sizeof(char *));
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
    const enum dr_code rc = read_statement(r, text, &s, nullptr);
    if (rc != DR_OK || s.refusal != nullptr) {
        return 0;
    }
    return s.part_count;
}

enum dr_code dr_sql_run_read(const struct dr_sql_run_reader *r, const char *text,
                             struct dr_sql_run_statement *out, struct dr_err *err)
{
    DR_TRY(read_statement(r, text, out, err));
    check_variables(out);
    if (out->refusal != nullptr) {
        return dr_fail(err, DR_INPUT, "%s", out->refusal);
    }
    return DR_OK;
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
    if (!is_named) {
        return false;
    }
    const struct dr_sql_run_part *p = statement_part_of(s, assignment);
    return p != nullptr && dr_sql_may_read_column(&s->syntax, value, p->target, p->table, column);
}

bool dr_sql_run_has_chained_values(const struct dr_sql_run_statement *s)
{
    if (s->syntax.dialect != DR_SQL_MARIADB) {
        return false;
    }
    const struct dr_node *set = dr_node_child(s->syntax.root, DR_NODE_SET);
    DR_NODE_CHILDREN (later, set) {
        for (const struct dr_node *earlier = set->first; earlier != later;
             earlier = earlier->next) {
            if (statement_reads(s, later->last, earlier)) {
                return true;
            }
        }
    }
    return false;
}

/* Whether the node is "LIMIT count", without an offset. */
static bool is_plain_limit(const struct dr_syntax *s, const struct dr_node *n)
{
    return n->kind == DR_NODE_LIMIT && n->first != nullptr && n->first == n->last &&
           dr_syntax_is(s, n->from, "limit");
}

/* Whether the node is part of a query after NOT IN or NOT EXISTS. */
static bool is_in_negated_query(const struct dr_syntax *s, const struct dr_node *n)
{
    constexpr int TOKENS_BEFORE_QUERY = 3; /* NOT IN ( */
    for (const struct dr_node *up = n; up != nullptr; up = up->parent) {
        if (up->kind == DR_NODE_QUERY && dr_syntax_is(s, up->from - TOKENS_BEFORE_QUERY, "not")) {
            return true;
        }
    }
    return false;
}

const char *dr_sql_run_find_limit(const struct dr_sql_run_statement *s)
{
    DR_NODE_ALL (n, s->syntax.root) {
        if (!is_plain_limit(&s->syntax, n)) {
            continue;
        }
        const bool is_in_value = dr_node_above(n, DR_NODE_SET) != nullptr;
        if (is_in_value || is_in_negated_query(&s->syntax, n)) {
            continue; /* it limits a value, or the rows that stay */
        }
        const long long rows = strtoll(s->text[n->first->from], nullptr, 10);
        if (rows > 1 && rows < INT32_MAX) {
            return dr_syntax_text(&s->syntax, n->from, n->upto);
        }
    }
    return nullptr;
}
