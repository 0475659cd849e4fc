/* SPDX-License-Identifier: Apache-2.0 */
/* Counts the selected rows that only look old, because they have no time. Planning thread.
 *
 * The expression is read as a series of tests, between AND, OR and the like. That only suggests the
 * columns: those that a test orders against something like a time. The server then counts, so a
 * wrong guess costs one statement. The columns of other tables are not examined. */
#include "sql/age/placeholders.h"

#include <stdlib.h>
#include <string.h>

#include "base/words.h"
#include "data/age.h"
#include "data/decision.h"
#include "sql/db/script.h"
#include "sql/parse/parse.h"
#include "sql/select/select.h"
#include "sql/table/table.h"
#include "sql/text/sqltext.h"

constexpr int FIRST_DAY_AS_NUMBER = 19700101;
constexpr size_t NUMBER_BYTES = 40;

/* ---- the tests of an expression ---- */

struct test {
    struct dr_sql_token before, end; /* its tokens lie between these */
    bool has_order, is_negated;
    bool has_time;   /* a date in quotes, or a function of times */
    bool has_number; /* one that is large enough for a time */
    bool has_query;
};

static bool is_order(struct dr_sql_token before, struct dr_sql_token t)
{
    if (dr_sql_token_is(t, "<")) {
        return !dr_starts_with(t.at, "<>") && !dr_starts_with(t.at, "<=>");
    }
    if (dr_sql_token_is(t, ">")) {
        return before.at + before.len != t.at || !dr_sql_token_is(before, "< = - > # @");
    }
    return dr_sql_token_is(t, "between");
}

static bool is_time(struct dr_sql_token t)
{
    if (dr_sql_token_is(t, "age")) { /* more often a column than PostgreSQL's function */
        return dr_sql_token_is(dr_sql_token_after(t), "(");
    }
    return (t.at[0] == '\'' && strspn(t.at + 1, "0123456789") == 4 && t.at[5] == '-') ||
           dr_sql_token_is(t, "date datediff datetime epoch from_unixtime interval julianday "
                              "strftime timestamp timestampdiff timestamptz to_timestamp "
                              "unix_timestamp unixepoch");
}

static bool is_large_number(struct dr_sql_token t)
{
    const char *digits = t.at + (t.at[0] == '\'');
    return dr_is_digit(*digits) && strtod(digits, nullptr) >= FIRST_DAY_AS_NUMBER;
}

static struct test read_test(struct dr_sql_token before)
{
    struct test test = {.before = before};
    bool awaits_and = false;
    struct dr_sql_token t = dr_sql_token_after(before);
    for (; t.len > 0; before = t, t = dr_sql_token_after(t)) {
        if (awaits_and && dr_sql_token_is(t, "and")) {
            awaits_and = false;
        } else if (dr_sql_token_is(t, "and or xor when where having")) {
            break;
        }
        awaits_and |= dr_sql_token_is(t, "between");
        test.has_order |= is_order(before, t);
        test.is_negated |= dr_sql_token_is(t, "not");
        test.has_time |= is_time(t);
        test.has_number |= is_large_number(t);
        test.has_query |= dr_sql_token_is(t, "select");
    }
    test.end = t;
    return test;
}

static bool may_compare_times(const struct test *test)
{
    return test->has_order && (test->has_time || test->has_number || test->has_query);
}

bool dr_sql_may_compare_times(const char *written)
{
    struct test test = {.end = {written, 0}};
    do {
        test = read_test(test.end);
    } while (!may_compare_times(&test) && test.end.len > 0);
    return may_compare_times(&test);
}

/* ---- the columns ---- */

enum use {
    UNUSED,
    BY_NUMBER, /* compared with a bare number, which may as well be an amount */
    BY_TIME,
    BY_VALUE, /* the expression also asks for one value of it, so the author knows its values */
};

struct reading {
    const struct dr_sql_table *table;
    struct dr_arena *arena;
    enum use *use; /* for each column */
    const char *text;
    bool *is_of_other_row; /* for each byte of the text: such a column's name begins there */
};

static bool is_date(const struct dr_sql_column *c)
{
    return c->logical == DR_LOGICAL_DATE || c->logical == DR_LOGICAL_TIMESTAMP ||
           c->logical == DR_LOGICAL_TIMESTAMPTZ;
}

/* Whether the WHERE of a subquery has "a.name = b.name". */
static bool is_joined_on(const struct dr_syntax *s, const struct dr_node *select, const char *name)
{
    const struct dr_node *where = dr_node_child(select, DR_NODE_WHERE);
    struct dr_nodes terms = {};
    dr_nodes_add_terms(s, &terms, where == nullptr ? nullptr : where->first);
    for (size_t i = 0; i < terms.count; i++) {
        const struct dr_node *term = terms.at[i];
        if (dr_node_equates_columns(s, term) && dr_syntax_is_named(s, term->first->name, name) &&
            dr_syntax_is_named(s, term->last->name, name)) {
            return true;
        }
    }
    return false;
}

/* In an EXISTS, an alias of the same table names another row, unless the key joins the two. */
static bool is_partner(const struct dr_syntax *s, const struct dr_sql_table *t,
                       const struct dr_node *table)
{
    const struct dr_node *select = dr_node_above(table, DR_NODE_SELECT);
    const struct dr_node *query = dr_node_above(select, DR_NODE_QUERY);
    if (query == nullptr || !dr_syntax_is(s, query->from - 2, "exists")) {
        return false;
    }
    for (uint32_t k = 0; k < t->key.count; k++) {
        if (!is_joined_on(s, select, t->column[t->key.at[k]].name)) {
            return true;
        }
    }
    return false;
}

/* A name without a qualifier is taken for a column of the subquery's first table. */
static bool is_of_other_row(const struct dr_syntax *s, const struct dr_sql_table *t,
                            const struct dr_node *column)
{
    const struct dr_node *from = dr_node_child(dr_node_above(column, DR_NODE_SELECT), DR_NODE_FROM);
    const bool is_qualified = dr_syntax_qualifier(s, column->name) != DR_NO_TOKEN;
    const struct dr_node *table =
        is_qualified ? dr_node_table_of(s, column) : dr_node_child(from, DR_NODE_TABLE);
    if (table == nullptr || table->name == DR_NO_TOKEN) {
        return false;
    }
    return !dr_syntax_is_named(s, table->name, t->name) ||
           (is_qualified && is_partner(s, t, table));
}

static bool *mark_other_rows(const struct dr_sql_table *t, const char *text, struct dr_arena *a)
{
    const struct dr_syntax s = dr_syntax_of(t->dialect, text, a);
    bool *marks = dr_calloc(strlen(text) + 1, sizeof *marks);
    DR_NODE_ALL (n, s.root) {
        if (n->kind == DR_NODE_COLUMN) {
            marks[s.token[n->name].at - text] = is_of_other_row(&s, t, n);
        }
    }
    return marks;
}

/* As in "at > X" and "X <= at", but not in "X - at > Y". */
static bool is_lower_limit(struct dr_sql_token before, struct dr_sql_token name)
{
    const bool follows_less =
        dr_sql_token_is(before, "<") || (dr_sql_token_is(before, "=") && before.at[-1] == '<');
    return follows_less ||
           (dr_sql_token_is(dr_sql_token_after(name), ">") && !dr_sql_token_is(before, "-"));
}

static enum use use_of(const struct test *test, const struct dr_sql_column *c,
                       struct dr_sql_token before, struct dr_sql_token name)
{
    const struct dr_sql_token next = dr_sql_token_after(name);
    if (dr_sql_token_is(next, "=") && !test->is_negated) {
        const struct dr_sql_token value = dr_sql_token_after(next);
        return dr_sql_token_is(value, "0 ''") || is_time(value) ? BY_VALUE : UNUSED;
    }
    if (!may_compare_times(test) || (is_lower_limit(before, name) && !test->is_negated) ||
        dr_sql_token_is(next, "in ( .")) {
        return UNUSED;
    }
    if (is_date(c) || test->has_time) {
        return BY_TIME;
    }
    return test->has_number ? BY_NUMBER : UNUSED;
}

static void note_columns(struct reading *r, const struct test *test)
{
    struct dr_sql_token before = test->before;
    for (struct dr_sql_token t = dr_sql_token_after(before); t.at < test->end.at;
         before = t, t = dr_sql_token_after(t)) {
        if (r->is_of_other_row[t.at - r->text] || t.at[0] == '\'' || dr_is_digit(t.at[0])) {
            continue;
        }
        const char *name = dr_sql_token_name(t, r->arena);
        for (uint32_t i = 0; i < r->table->column_count; i++) {
            const struct dr_sql_column *c = &r->table->column[i];
            const enum use use =
                strcasecmp(c->name, name) == 0 ? use_of(test, c, before, t) : UNUSED;
            r->use[i] = use > r->use[i] ? use : r->use[i];
        }
    }
}

/* ---- the count ---- */

/* Ranges, which an index can serve. Besides zero dates they cover -infinity, the first day of a
 * type, and the start of 1970 in every zone. NULL if the column cannot hold a time. */
static const char *placeholder_test(struct dr_sql_script *x, const struct dr_sql_column *c)
{
    const char *name = c->quoted;
    const char *in_1970 = dr_sql_format(x, "%s >= '1969-12-31' AND %s < '1970-01-02'", name, name);
    if (x->dialect == DR_SQL_SQLITE) { /* any column holds anything, and numbers come first */
        return dr_sql_format(x, "%s <= 0 OR %s >= '' AND %s < '0001-01-02' OR %s", name, name, name,
                             in_1970);
    }
    if (is_date(c)) {
        return dr_sql_format(x, "%s < '1000-01-02' OR %s", name, in_1970);
    }
    if (c->logical == DR_LOGICAL_TEXT || (c->logical == DR_LOGICAL_BINARY && !x->is_pg)) {
        return dr_sql_format(x, "%s < '0001-01-02' OR %s", name, in_1970);
    }
    const bool is_number = c->logical == DR_LOGICAL_INTEGER || c->logical == DR_LOGICAL_DECIMAL ||
                           c->logical == DR_LOGICAL_FLOAT;
    return is_number ? dr_sql_format(x, "%s <= 0", name) : nullptr;
}

/* Amounts and ids begin small, and times do not. */
static bool holds_amounts(struct dr_sql_script *x, const struct dr_sql_table *t,
                          const struct dr_sql_column *c)
{
    const char *value = dr_sql_string(x, "SELECT %s FROM %s WHERE %s > '0' LIMIT 1", c->quoted,
                                      t->quoted, c->quoted);
    const double number = value == nullptr ? 0 : strtod(value, nullptr);
    return number > 0 && number < FIRST_DAY_AS_NUMBER;
}

static struct dr_sql_placeholder_count *find_entry(struct dr_sql_placeholders *p, const char *name)
{
    for (size_t i = 0; i < DR_SQL_PLACEHOLDER_COLUMNS_MAX; i++) {
        struct dr_sql_placeholder_count *entry = &p->found[i];
        if (entry->column == nullptr) {
            entry->column = dr_arena_strdup(p->arena, name);
        }
        if (strcmp(entry->column, name) == 0) {
            return entry;
        }
    }
    return nullptr;
}

static void count_column(struct dr_sql_script *x, const struct dr_sql_table *t,
                         const struct dr_sql_column *c, enum use use, struct dr_sql_placeholders *p)
{
    const char *test = placeholder_test(x, c);
    if (test == nullptr || (use == BY_NUMBER && holds_amounts(x, t, c))) {
        return;
    }
    struct dr_sql_placeholder_count *entry = find_entry(p, c->name);
    if (entry == nullptr) {
        return;
    }
    dr_str_addf(&x->text, "SELECT count(*) FROM (SELECT 1 FROM %s WHERE (%s) AND ", t->quoted,
                test);
    dr_sql_add_where(&x->text, p->selected);
    const uint64_t rows = dr_sql_count(x, " LIMIT %d) drover_undated", DR_AGE_UNDATED_MAX);
    const bool has_failed = dr_sql_ignore_error(x, x->rc); /* the job itself may well work */
    entry->rows += rows;
    entry->is_incomplete |= has_failed || rows == DR_AGE_UNDATED_MAX;
}

enum dr_code dr_sql_placeholders_count(struct dr_sqldb *db, const char *schema, const char *table,
                                       struct dr_sql_placeholders *p, struct dr_err *err)
{
    DR_AUTO(sql_table) struct dr_sql_table *t = nullptr;
    DR_TRY(dr_sql_table_describe(db, schema, table, &t, err));
    DR_AUTO(script) struct dr_sql_script x = dr_sql_script(db, nullptr, err);
    x.zone = x.dialect == DR_SQL_SQLITE ? nullptr : p->zone;
    DR_AUTO(free) enum use *use = dr_calloc(t->column_count + 1, sizeof *use);
    DR_AUTO(free) bool *marks = mark_other_rows(t, p->written, x.arena);
    struct reading r = {
        .table = t, .arena = x.arena, .use = use, .text = p->written, .is_of_other_row = marks};
    struct test test = {.end = {p->written, 0}};
    do {
        test = read_test(test.end);
        note_columns(&r, &test);
    } while (test.end.len > 0);
    for (uint32_t i = 0; i < t->column_count; i++) {
        if (r.use[i] == BY_NUMBER || r.use[i] == BY_TIME) {
            count_column(&x, t, &t->column[i], r.use[i], p);
        }
    }
    return x.rc;
}

void dr_sql_placeholders_report(const struct dr_sql_placeholders *p, const char *table,
                                struct dr_warnings *warnings)
{
    char number[NUMBER_BYTES];
    for (size_t i = 0; i < DR_SQL_PLACEHOLDER_COLUMNS_MAX && p->found[i].column != nullptr; i++) {
        const struct dr_sql_placeholder_count *entry = &p->found[i];
        const char *column = dr_arena_printf(p->arena, "%s.%s", table, entry->column);
        if (entry->rows > 0) {
            dr_require_decision(warnings, DR_LOSS_PLACEHOLDER_TIMES, "undated-rows", column,
                                "%s is empty, 0, or a date like 1000-01-01 in %s%s of the "
                                "selected rows, which only look "
                                "old; give it a lower limit to leave them out",
                                entry->column, entry->is_incomplete ? "at least " : "",
                                dr_human_count(entry->rows, number, sizeof number));
        } else if (entry->is_incomplete) {
            dr_require_decision(
                warnings, DR_LOSS_PLACEHOLDER_TIMES, "undated-rows", column,
                "rows in which %s is a zero date, 0 or empty look old, and could not be "
                "counted; select by ‹older_than›, which leaves them out",
                entry->column);
        }
    }
}
