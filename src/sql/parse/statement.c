/* SPDX-License-Identifier: Apache-2.0 */
/* Reads queries, UPDATE and DELETE as far as their clauses. Pure.
 *
 * MySQL and SQLite allow many keywords as names. So a clause is known by two words where it has
 * them: ORDER BY, WINDOW w AS, FOR UPDATE. */
#include <ctype.h>

#include "sql/parse/parse_private.h"

#define SET_OPERATORS "union except intersect"

/* ---- clauses ---- */

static bool begins_limit(const struct dr_syntax *s, long i)
{
    if (dr_syntax_is(s, i, "offset")) {
        return s->dialect == DR_SQL_POSTGRES ||
               isdigit((unsigned char)*dr_syntax_token(s, i + 1).at);
    }
    return dr_syntax_is(s, i, "limit") ||
           (dr_syntax_is(s, i, "fetch") && dr_syntax_is(s, i + 1, "first next"));
}

/* The kind of clause that begins at the token, or UNKNOWN. */
static enum dr_node_kind clause_at(const struct dr_syntax *s, long i)
{
    if (!isalpha((unsigned char)*dr_syntax_token(s, i).at)) {
        return DR_NODE_UNKNOWN;
    }
    if (dr_syntax_is(s, i, "from")) { /* not IS DISTINCT FROM, or FOR SYSTEM_TIME FROM */
        const bool is_compared =
            dr_syntax_is(s, i - 1, "distinct") && dr_syntax_is(s, i - 2, "is not");
        return is_compared || dr_syntax_is(s, i - 1, "system_time") ? DR_NODE_UNKNOWN
                                                                    : DR_NODE_FROM;
    }
    if (dr_syntax_is(s, i + 1, "by") && dr_syntax_is(s, i, "group order")) {
        const enum dr_node_kind kind = dr_syntax_is(s, i, "group") ? DR_NODE_GROUP : DR_NODE_ORDER;
        return dr_syntax_is(s, i - 1, "for") ? DR_NODE_UNKNOWN : kind; /* an index hint */
    }
    if (dr_syntax_is(s, i, "where")) {
        return DR_NODE_WHERE;
    }
    if (dr_syntax_is(s, i, "having")) {
        return DR_NODE_HAVING;
    }
    if (dr_syntax_is(s, i, "window") && dr_syntax_is(s, i + 2, "as")) {
        return DR_NODE_WINDOW;
    }
    if (dr_syntax_is(s, i, "returning") && !dr_syntax_is(s, i + 1, "= < > ! is in") &&
        !dr_syntax_is(s, i - 1, "set where and or not , = < > + -")) {
        return DR_NODE_RETURNING;
    }
    if ((dr_syntax_is(s, i, "for") && dr_syntax_is(s, i + 1, "update share no key")) ||
        (dr_syntax_is(s, i, "lock") && dr_syntax_is(s, i + 1, "in"))) {
        return DR_NODE_LOCK;
    }
    return begins_limit(s, i) ? DR_NODE_LIMIT : DR_NODE_UNKNOWN;
}

static long find_clause(const struct dr_syntax *s, long i, long upto)
{
    while (i < upto && clause_at(s, i) == DR_NODE_UNKNOWN) {
        i = syntax_skip(s, i);
    }
    return i < upto ? i : upto;
}

static void read_windows(const struct dr_syntax *s, struct dr_node *parent, long from, long upto)
{
    struct dr_node *windows = syntax_add(s, parent, DR_NODE_WINDOW, from, upto);
    for (long i = from; (i = dr_syntax_find(s, i, upto, "(")) < upto; i = syntax_skip(s, i)) {
        syntax_read_window(s, windows, i + 1, s->end[i]);
    }
}

static void read_limit(const struct dr_syntax *s, struct dr_node *parent, long from, long upto)
{
    struct dr_node *limit = syntax_add(s, parent, DR_NODE_LIMIT, from, upto);
    while (from < upto) {
        const long end = dr_syntax_find(s, from, upto,
                                        "limit offset fetch first next row rows only with ties ,");
        if (from < end) {
            (void)syntax_read_expression(s, limit, from, end);
        }
        from = end + 1;
    }
}

/* Reads the clause that begins at `i`. Returns the position after it. */
static long read_clause(const struct dr_syntax *s, struct dr_node *parent, long i, long upto)
{
    const enum dr_node_kind kind = clause_at(s, i);
    long end = find_clause(s, i + 1, upto);
    while (end < upto && clause_at(s, end) == kind && kind == DR_NODE_LIMIT) {
        end = find_clause(s, end + 1, upto);
    }
    if (dr_node_child(parent, kind) != nullptr) {
        (void)syntax_add(s, parent, DR_NODE_UNKNOWN, i, upto);
        return upto;
    }
    if (kind == DR_NODE_FROM) {
        syntax_read_tables(s, parent, kind, i + 1, end);
    } else if (kind == DR_NODE_WHERE || kind == DR_NODE_HAVING) {
        (void)syntax_read_expression(s, syntax_add(s, parent, kind, i + 1, end), i + 1, end);
    } else if (kind == DR_NODE_GROUP || kind == DR_NODE_ORDER) {
        (void)syntax_read_list(s, parent, kind, i + 2, end);
    } else if (kind == DR_NODE_WINDOW) {
        read_windows(s, parent, i + 1, end);
    } else if (kind == DR_NODE_RETURNING) {
        syntax_read_items(s, parent, kind, i + 1, end);
    } else if (kind == DR_NODE_LIMIT) {
        read_limit(s, parent, i, end);
    } else {
        (void)syntax_add(s, parent, kind, i, end);
    }
    return end;
}

static void read_clauses(const struct dr_syntax *s, struct dr_node *parent, long i, long upto)
{
    while (i < upto) {
        i = read_clause(s, parent, i, upto);
    }
}

/* ---- WITH ---- */

/* Returns the position after the CTE, or `i` if there is none. */
static long read_cte(const struct dr_syntax *s, struct dr_node *with, long i, long upto)
{
    const bool has_columns = dr_syntax_is(s, i + 1, "(");
    const long as = has_columns ? syntax_skip(s, i + 1) : i + 1;
    long open = as + 1;
    while (dr_syntax_is(s, open, "not materialized")) {
        open++;
    }
    if (open >= upto || !syntax_is_word(s, i) || s->end[i] != i || !dr_syntax_is(s, as, "as") ||
        !dr_syntax_is(s, open, "(")) {
        return i;
    }
    struct dr_node *cte = syntax_add(s, with, DR_NODE_CTE, i, s->end[open] + 1);
    cte->name = i;
    cte->columns = has_columns ? i + 1 : DR_NO_TOKEN;
    (void)syntax_read_statement(s, cte, open + 1, s->end[open]);
    return cte->upto;
}

/* Returns the position after the WITH, or `from` if there is none. */
static long read_with(const struct dr_syntax *s, struct dr_node *parent, long from, long upto)
{
    if (from >= upto || !dr_syntax_is(s, from, "with")) {
        return from;
    }
    long i = from + 1 + dr_syntax_is(s, from + 1, "recursive");
    struct dr_node *with = syntax_add(s, parent, DR_NODE_WITH, i, upto);
    i = read_cte(s, with, with->from, upto);
    while (i < upto && dr_syntax_is(s, i, ",")) {
        i = read_cte(s, with, i + 1, upto);
    }
    with->upto = i;
    return i;
}

/* ---- queries ---- */

bool syntax_opens_query(const struct dr_syntax *s, long parenthesis)
{
    const long first = parenthesis + 1;
    if (!dr_syntax_is(s, parenthesis, "(")) {
        return false;
    }
    if (!dr_syntax_is(s, first, "(")) {
        return dr_syntax_is(s, first, "select with values table");
    }
    return dr_syntax_is(s, syntax_skip(s, first), SET_OPERATORS " order limit )") &&
           syntax_opens_query(s, first);
}

static void read_select(const struct dr_syntax *s, struct dr_node *query, long from, long upto)
{
    struct dr_node *select = syntax_add(s, query, DR_NODE_SELECT, from, upto);
    long i = from + 1;
    while (i < upto && dr_syntax_is(s, i,
                                    "all distinct distinctrow straight_join high_priority "
                                    "sql_no_cache sql_big_result sql_small_result")) {
        i++;
    }
    if (i + 1 < upto && dr_syntax_is(s, i, "on") && dr_syntax_is(s, i + 1, "(")) {
        (void)syntax_read_list(s, select, DR_NODE_DISTINCT_ON, i + 2, s->end[i + 1]);
        i = syntax_skip(s, i + 1);
    }
    const long clause = find_clause(s, i, upto);
    syntax_read_items(s, select, DR_NODE_ITEMS, i, clause);
    read_clauses(s, select, clause, upto);
}

/* One side of a UNION. */
static void read_side(const struct dr_syntax *s, struct dr_node *query, long from, long upto)
{
    if (from < upto && dr_syntax_is(s, from, "select")) {
        read_select(s, query, from, upto);
    } else if (from < upto && dr_syntax_is(s, from, "values")) {
        syntax_read_list(s, query, DR_NODE_VALUES, from + 1, upto)->from = from;
    } else if (dr_syntax_is(s, from, "(") && syntax_skip(s, from) == upto) {
        (void)syntax_read_statement(s, query, from + 1, upto - 1);
    } else {
        (void)syntax_add(s, query, DR_NODE_UNKNOWN, from, upto);
    }
}

static bool belongs_to_query(enum dr_node_kind clause)
{
    return clause == DR_NODE_ORDER || clause == DR_NODE_LIMIT || clause == DR_NODE_LOCK;
}

static void read_query(const struct dr_syntax *s, struct dr_node *query, long i, long upto)
{
    long end = dr_syntax_find(s, i, upto, SET_OPERATORS);
    while (end < upto) {
        read_side(s, query, i, end);
        i = end + 1 + dr_syntax_is(s, end + 1, "all distinct");
        end = dr_syntax_find(s, i, upto, SET_OPERATORS);
    }
    end = find_clause(s, i, upto);
    while (end < upto && !belongs_to_query(clause_at(s, end))) {
        end = find_clause(s, end + 1, upto);
    }
    read_side(s, query, i, end);
    read_clauses(s, query, end, upto);
}

/* ---- UPDATE and DELETE ---- */

/* Reads "a", "t.a", "a[1].b" or "(a, b)". Only MySQL puts the table in front of the column. */
static bool read_targets(const struct dr_syntax *s, struct dr_node *assignment, long from,
                         long upto)
{
    const bool is_row = dr_syntax_is(s, from, "(") && syntax_skip(s, from) == upto;
    upto -= is_row;
    for (long i = from + is_row; i < upto;) {
        const long end = dr_syntax_find(s, i, upto, ",");
        if (!syntax_is_word(s, i) || (end < upto && !is_row)) {
            return false;
        }
        long after = syntax_end_of_name(s, i, end) + 1;
        syntax_add(s, assignment, DR_NODE_COLUMN, i, end)->name =
            s->dialect == DR_SQL_MARIADB ? after - 1 : i;
        while (after < end && dr_syntax_is(s, after, ". [")) {
            after = dr_syntax_is(s, after, ".") ? after + 2 : syntax_skip(s, after);
        }
        if (after != end) {
            return false;
        }
        i = end + 1;
    }
    return assignment->first != nullptr;
}

static void read_assignment(const struct dr_syntax *s, struct dr_node *set, long from, long upto)
{
    struct dr_node *assignment = syntax_add(s, set, DR_NODE_ASSIGNMENT, from, upto);
    const long sign = dr_syntax_find(s, from, upto, "=");
    const bool has_colon = s->dialect == DR_SQL_MARIADB && dr_syntax_is(s, sign - 1, ":");
    if (sign + 1 < upto && find_clause(s, from, upto) == upto &&
        read_targets(s, assignment, from, sign - has_colon)) {
        (void)syntax_read_expression(s, assignment, sign + 1, upto);
    } else {
        assignment->kind = DR_NODE_UNKNOWN;
        assignment->first = assignment->last = nullptr;
    }
}

static struct dr_node *read_set(const struct dr_syntax *s, struct dr_node *parent, long from,
                                long upto)
{
    struct dr_node *set = syntax_add(s, parent, DR_NODE_SET, from, upto);
    for (long end = 0; from <= upto; from = end + 1) {
        end = dr_syntax_find(s, from, upto, ",");
        read_assignment(s, set, from, end);
    }
    return set;
}

static void read_update(const struct dr_syntax *s, struct dr_node *update, long i, long upto)
{
    const long set = dr_syntax_find(s, i, upto, "set");
    const long clause = find_clause(s, set, upto);
    syntax_read_tables(s, update, DR_NODE_TABLES, i, set);
    (void)read_set(s, update, set < upto ? set + 1 : upto, clause);
    read_clauses(s, update, clause, upto);
}

static void read_delete(const struct dr_syntax *s, struct dr_node *delete, long i, long upto)
{
    const long from = dr_syntax_find(s, i, upto, "from");
    const long first = from < upto ? from + 1 : upto;
    const long clause = find_clause(s, first, upto);
    const long using = from > i ? clause : dr_syntax_find(s, first, clause, "using");
    if (from > i) {
        syntax_read_tables(s, delete, DR_NODE_TARGETS, i, from);
        syntax_read_tables(s, delete, DR_NODE_TABLES, first, clause);
    } else if (using < clause && s->dialect == DR_SQL_MARIADB) {
        syntax_read_tables(s, delete, DR_NODE_TARGETS, first, using);
        syntax_read_tables(s, delete, DR_NODE_TABLES, using + 1, clause);
    } else {
        syntax_read_tables(s, delete, DR_NODE_TABLES, first, using);
        if (using < clause) {
            syntax_read_tables(s, delete, DR_NODE_FROM, using + 1, clause);
        }
    }
    read_clauses(s, delete, clause, upto);
}

/* Passes over the verb, MySQL's LOW_PRIORITY, QUICK and IGNORE, and SQLite's OR REPLACE. */
static long skip_verb(const struct dr_syntax *s, long verb, long upto)
{
    long i = verb + 1;
    while (s->dialect == DR_SQL_MARIADB && dr_syntax_is(s, i, "low_priority quick ignore")) {
        i++;
    }
    if (dr_syntax_is(s, i, "or") && dr_syntax_is(s, i + 1, "abort fail ignore replace rollback")) {
        i += 2;
    }
    return i < upto ? i : upto;
}

struct dr_node *syntax_read_statement(const struct dr_syntax *s, struct dr_node *parent, long from,
                                      long upto)
{
    struct dr_node *n = syntax_add(s, parent, DR_NODE_QUERY, from, upto);
    const long verb = read_with(s, n, from, upto);
    if (verb < upto && dr_syntax_is(s, verb, "update")) {
        n->kind = DR_NODE_UPDATE;
        read_update(s, n, skip_verb(s, verb, upto), upto);
    } else if (verb < upto && dr_syntax_is(s, verb, "delete")) {
        n->kind = DR_NODE_DELETE;
        read_delete(s, n, skip_verb(s, verb, upto), upto);
    } else if (verb < upto && dr_syntax_is(s, verb, "select values table (")) {
        read_query(s, n, verb, upto);
    } else {
        n->kind = DR_NODE_UNKNOWN;
        n->first = n->last = nullptr;
    }
    return n;
}

/* ---- whole texts ---- */

static enum dr_code read_text(enum dr_dialect dialect, const char *text, struct dr_arena *a,
                              struct dr_node *(*read_root)(const struct dr_syntax *s,
                                                           struct dr_node *parent, long from,
                                                           long upto),
                              struct dr_syntax *out, struct dr_err *err)
{
    *out = (struct dr_syntax){.dialect = dialect, .arena = a};
    const enum dr_code rc = syntax_read_tokens(out, text, err);
    out->root = rc == DR_OK ? read_root(out, nullptr, 0, out->count)
                            : syntax_add(out, nullptr, DR_NODE_UNKNOWN, 0, out->count);
    return rc;
}

enum dr_code dr_syntax_read_statement(enum dr_dialect dialect, const char *text, struct dr_arena *a,
                                      struct dr_syntax *out, struct dr_err *err)
{
    return read_text(dialect, text, a, syntax_read_statement, out, err);
}

enum dr_code dr_syntax_read_expression(enum dr_dialect dialect, const char *text,
                                       struct dr_arena *a, struct dr_syntax *out,
                                       struct dr_err *err)
{
    return read_text(dialect, text, a, syntax_read_expression, out, err);
}

struct dr_syntax dr_syntax_of(enum dr_dialect dialect, const char *text, struct dr_arena *a)
{
    struct dr_syntax s;
    (void)read_text(dialect, text, a, syntax_read_expression, &s, nullptr);
    return s;
}

enum dr_code dr_syntax_read_assignments(enum dr_dialect dialect, const char *text,
                                        struct dr_arena *a, struct dr_syntax *out,
                                        struct dr_err *err)
{
    return read_text(dialect, text, a, read_set, out, err);
}
