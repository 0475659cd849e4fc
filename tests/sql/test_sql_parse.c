/* SPDX-License-Identifier: Apache-2.0 */
/* labels: core quick */
/* The trees that the reader of SQL gives. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>
#include <time.h>

#include <cmocka.h>

#include "sql/parse/facts.h"

static const char *const labels[] = {[DR_NODE_UNKNOWN] = "?",
                                     [DR_NODE_UPDATE] = "update",
                                     [DR_NODE_DELETE] = "delete",
                                     [DR_NODE_QUERY] = "query",
                                     [DR_NODE_SELECT] = "select",
                                     [DR_NODE_VALUES] = "values",
                                     [DR_NODE_WITH] = "with",
                                     [DR_NODE_TARGETS] = "targets",
                                     [DR_NODE_TABLES] = "tables",
                                     [DR_NODE_FROM] = "from",
                                     [DR_NODE_SET] = "set",
                                     [DR_NODE_ITEMS] = "items",
                                     [DR_NODE_RETURNING] = "returning",
                                     [DR_NODE_WHERE] = "where",
                                     [DR_NODE_HAVING] = "having",
                                     [DR_NODE_ON] = "on",
                                     [DR_NODE_USING] = "using",
                                     [DR_NODE_DISTINCT_ON] = "distinct",
                                     [DR_NODE_GROUP] = "group",
                                     [DR_NODE_PARTITION] = "partition",
                                     [DR_NODE_ORDER] = "order",
                                     [DR_NODE_LIMIT] = "limit",
                                     [DR_NODE_LOCK] = "lock",
                                     [DR_NODE_WINDOW] = "window",
                                     [DR_NODE_CTE] = "cte:",
                                     [DR_NODE_TABLE] = "table:",
                                     [DR_NODE_ASSIGNMENT] = "=",
                                     [DR_NODE_ITEM] = "item",
                                     [DR_NODE_OR] = "or",
                                     [DR_NODE_AND] = "and",
                                     [DR_NODE_TERM] = "",
                                     [DR_NODE_COLUMN] = "",
                                     [DR_NODE_VARIABLE] = "@",
                                     [DR_NODE_CALL] = "call:",
                                     [DR_NODE_OVER] = "over",
                                     [DR_NODE_LIST] = "list",
                                     [DR_NODE_CASE] = "case"};

/* "kind:name/alias(children)". A term is only its parentheses. */
static void draw(const struct dr_syntax *s, const struct dr_node *n, struct dr_str *out)
{
    dr_str_addf(out, "%s%s", labels[n->kind], dr_syntax_name(s, n->name));
    if (n->alias != DR_NO_TOKEN) {
        dr_str_addf(out, "/%s", dr_syntax_name(s, n->alias));
    }
    if (n->first == nullptr && n->kind != DR_NODE_TERM) {
        return;
    }
    dr_str_addc(out, '(');
    DR_NODE_CHILDREN (child, n) {
        dr_str_add(out, child == n->first ? "" : " ");
        draw(s, child, out);
    }
    dr_str_addc(out, ')');
}

static void check_statement(enum dr_dialect dialect, const char *sql, const char *expected)
{
    DR_AUTO(arena) struct dr_arena *a = dr_arena_create(1024);
    DR_AUTO(str) struct dr_str drawn = {};
    struct dr_syntax s;
    assert_int_equal(dr_syntax_read_statement(dialect, sql, a, &s, nullptr), DR_OK);
    draw(&s, s.root, &drawn);
    assert_string_equal(drawn.data, expected);
}

static void check_expression(enum dr_dialect dialect, const char *sql, const char *expected)
{
    DR_AUTO(arena) struct dr_arena *a = dr_arena_create(1024);
    DR_AUTO(str) struct dr_str drawn = {};
    struct dr_syntax s;
    assert_int_equal(dr_syntax_read_expression(dialect, sql, a, &s, nullptr), DR_OK);
    draw(&s, s.root, &drawn);
    assert_string_equal(drawn.data, expected);
}

static void test_statements_have_their_clauses(void **state)
{
    check_statement(DR_SQL_POSTGRES,
                    "WITH d(k) AS (DELETE FROM u RETURNING a x) UPDATE ONLY s.T o SET (a, b) = (1, "
                    "c) FROM d WHERE k IS DISTINCT FROM o.id; DROP",
                    "update(with(cte:d(delete(tables(table:u) returning(item/x((a)))))) "
                    "tables(table:t/o) set(=(a b (list(() (c))))) from(table:d) where((k id)))");
    check_statement(
        DR_SQL_MARIADB,
        "DELETE QUICK a.*, b FROM t a FORCE INDEX FOR JOIN (i) LEFT JOIN u AS b USING (k)",
        "delete(targets(table:a table:b) tables(table:t/a table:u/b(using(k))))");
    check_statement(DR_SQL_MARIADB, "UPDATE t SET t.n = (@n := @n + 1) ORDER BY a DESC LIMIT 5",
                    "update(tables(table:t) set(=(n (list((@n @n))))) order((a)) limit(()))");
    check_statement(DR_SQL_SQLITE, "INSERT INTO t VALUES (1)", "?");
}

static void test_conditions_are_split_as_the_server_binds_them(void **state)
{
    check_expression(DR_SQL_POSTGRES, "a BETWEEN 1 AND 2 AND b::int = 1 OR c || d LIKE e",
                     "or(and((a) (b)) (c d e))");
    check_expression(DR_SQL_MARIADB, "a AND b || c | d", "or(and((a) (b)) (c d))");
    check_expression(DR_SQL_SQLITE, "CASE WHEN end > 1 AND a THEN end END AND b",
                     "and((case(and((end) (a)) (end))) (b))");
}

static void test_subqueries_and_windows_are_read(void **state)
{
    check_expression(DR_SQL_POSTGRES,
                     "id IN (SELECT rank() OVER (PARTITION BY a ORDER BY b) n FROM t UNION ALL "
                     "VALUES (1) LIMIT 2 FOR UPDATE)",
                     "(id query(select(items(item/n((call:rank(over(partition((a)) order((b))))))) "
                     "from(table:t)) values((list(()))) limit(()) lock))");
}

static void test_what_is_not_understood_is_marked(void **state)
{
    check_expression(DR_SQL_SQLITE, "a IN t", "(a ?)");
    check_expression(DR_SQL_POSTGRES, "EXISTS (TABLE t)", "(query(?))");
    check_expression(DR_SQL_POSTGRES, "EXISTS (SELECT FROM t TABLESAMPLE system (1))",
                     "(query(select(items from(table:t(?)))))");
}

static void test_keywords_and_strings_may_be_names(void **state)
{
    check_expression(DR_SQL_SQLITE, "CASE WHEN a LIKE end AND b THEN match END OR c",
                     "or((case(and((a end) (b)) (match))) (c))");
    check_expression(DR_SQL_SQLITE, "'t'.a = t.'b' AND c IN 'u'", "and((a b) (c ?))");
    check_statement(DR_SQL_MARIADB, "SELECT a 'x', DATE '2020-01-01', x'ff', 'a' 'b', n 'y'",
                    "query(select(items(item/x((a)) item(()) item(()) item(()) item/y((n)))))");
    check_statement(DR_SQL_POSTGRES, "SELECT t.order, inet '::1', 1::double precision FROM t",
                    "query(select(items(item((order)) item(()) item((precision))) from(table:t)))");
}

/* What each column or each table stands for: the text of that node, or - for nothing. */
static void check_names(enum dr_dialect dialect, enum dr_node_kind kind, const char *sql,
                        const char *expected)
{
    DR_AUTO(arena) struct dr_arena *a = dr_arena_create(1024);
    DR_AUTO(str) struct dr_str found = {};
    struct dr_syntax s;
    assert_int_equal(dr_syntax_read_statement(dialect, sql, a, &s, nullptr), DR_OK);
    DR_NODE_ALL (n, s.root) {
        if (n->kind != kind) {
            continue;
        }
        const struct dr_node *meant =
            kind == DR_NODE_COLUMN ? dr_node_table_of(&s, n) : dr_node_cte_of(&s, n);
        const char *text = meant == nullptr ? "-" : dr_syntax_text(&s, meant->from, meant->upto);
        dr_str_addf(&found, "%s%s", found.len > 0 ? "|" : "", text);
    }
    assert_string_equal(dr_str_text(&found), expected);
}

static void check_tables(enum dr_dialect dialect, const char *sql, const char *expected)
{
    check_names(dialect, DR_NODE_COLUMN, sql, expected);
}

static void test_a_qualifier_names_the_nearest_visible_table(void **state)
{
    const enum dr_dialect pg = DR_SQL_POSTGRES;
    check_tables(pg, "DELETE FROM a t WHERE EXISTS (SELECT t.x FROM b t) AND t.x = a.x + y",
                 "b t|a t|-|-");
    check_tables(pg, "DELETE FROM a t WHERE EXISTS (SELECT FROM (SELECT t.x) d, b t)", "a t");
    check_tables(pg, "DELETE FROM a t WHERE EXISTS (SELECT FROM b t, LATERAL (SELECT t.x) d)",
                 "b t");
    check_tables(pg, "DELETE FROM a t WHERE EXISTS (SELECT FROM LATERAL (SELECT t.x) t)", "a t");
    check_tables(pg, "DELETE FROM a t WHERE EXISTS (SELECT FROM unnest(t.x) t)", "a t");
    check_tables(pg, "WITH c AS (SELECT t.x) DELETE FROM t", "-");
    check_tables(pg, "DELETE FROM a t WHERE EXISTS (WITH c AS (SELECT t.x) SELECT FROM b t)",
                 "a t");
    check_tables(pg, "SELECT FROM (s.a CROSS JOIN b) ORDER BY s.a.x, b.x", "s.a|CROSS JOIN b");
    check_tables(pg, "SELECT a.x FROM a UNION SELECT a.x FROM b", "a|-");
}

static void test_only_postgres_tells_capitals_in_quotes(void **state)
{
    const char *sql = "SELECT T.x, \"T\".x, \"a\"\"b\".x FROM t, u \"a\"\"b\"";
    check_tables(DR_SQL_POSTGRES, sql, "t|-|, u \"a\"\"b\"");
    check_tables(DR_SQL_SQLITE, sql, "t|t|, u \"a\"\"b\"");
}

static void test_a_table_names_the_nearest_visible_cte(void **state)
{
    const char *sql = "WITH a AS (SELECT FROM a) SELECT FROM a, s.a";
    check_names(DR_SQL_POSTGRES, DR_NODE_TABLE, sql, "-|a AS (SELECT FROM a)|-");
    check_names(DR_SQL_SQLITE, DR_NODE_TABLE, sql, "a AS (SELECT FROM a)|a AS (SELECT FROM a)|-");
    check_names(DR_SQL_POSTGRES, DR_NODE_TABLE,
                "WITH RECURSIVE a AS (SELECT FROM b), b AS (SELECT 1) SELECT", "b AS (SELECT 1)");
    check_names(DR_SQL_POSTGRES, DR_NODE_TABLE,
                "WITH a AS (SELECT 1) SELECT (WITH a AS (SELECT FROM a) SELECT FROM a) FROM a",
                "a AS (SELECT 1)|a AS (SELECT FROM a)|a AS (SELECT 1)");
}

static enum dr_code read_repeated(const char *start, const char *open, const char *close, int times)
{
    DR_AUTO(arena) struct dr_arena *a = dr_arena_create(65536);
    DR_AUTO(str) struct dr_str sql = {};
    struct dr_syntax s;
    dr_str_add(&sql, start);
    for (int i = 0; i < 2 * times; i++) {
        dr_str_add(&sql, i < times ? open : close);
    }
    const enum dr_code rc = dr_syntax_read_statement(DR_SQL_MARIADB, sql.data, a, &s, nullptr);
    assert_true(rc == DR_OK || s.root->kind == DR_NODE_UNKNOWN);
    return rc;
}

static void test_nesting_is_limited(void **state)
{
    static const char *const pairs[][2] = {{"(", ")"},
                                           {"(SELECT ", ")"},
                                           {"f(", ")"},
                                           {"CASE WHEN a THEN 1 + ", " 1 END"},
                                           {"1 FROM (SELECT ", ") t"}};
    for (size_t i = 0; i < sizeof pairs / sizeof pairs[0]; i++) {
        const char *open = pairs[i][0], *close = pairs[i][1];
        assert_int_equal(read_repeated("SELECT ", open, close, DR_SYNTAX_DEPTH_MAX), DR_OK);
        assert_int_equal(read_repeated("SELECT ", open, close, DR_SYNTAX_DEPTH_MAX + 1), DR_INPUT);
    }
    assert_int_equal(read_repeated("SELECT ", "(", "", 1), DR_INPUT);
    assert_int_equal(read_repeated("SELECT ", "", ")", 1), DR_INPUT);
}

static clock_t time_reading(const char *start, const char *part, int times)
{
    const clock_t began = clock();
    assert_int_equal(read_repeated(start, part, "", times), DR_OK);
    return clock() - began;
}

/* A text that is 16 times as long would take 256 times as long if the time were quadratic. */
static void test_the_time_is_linear(void **state)
{
    static const char *const texts[][2] = {{"SELECT ", "a AND "},
                                           {"SELECT ", "a | b || "},
                                           {"SELECT ", "a BETWEEN "},
                                           {"SELECT ", "a b, "},
                                           {"SELECT ", "@a."},
                                           {"", "SELECT 1 UNION "},
                                           {"WITH ", "a AS (SELECT 1), "},
                                           {"SELECT 1 FROM ", "a JOIN "},
                                           {"SELECT 1 FROM a ", "ON b "},
                                           {"SELECT 1 ", "LIMIT 1 "},
                                           {"UPDATE t SET ", "a = 1, "}};
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
        const clock_t brief = time_reading(texts[i][0], texts[i][1], 300);
        assert_true(time_reading(texts[i][0], texts[i][1], 16 * 300) <
                    80 * brief + CLOCKS_PER_SEC / 20);
    }
}

static void test_subqueries_are_found_in_the_tree(void **state)
{
    static const struct {
        enum dr_dialect dialect;
        const char *text;
        unsigned subqueries, negated;
        bool reads_keep;
    } rows[] = {
        {DR_SQL_POSTGRES, "selected_at < 5 AND \"select\" = 'select' AND t.table = keep", 0, 0,
         false},
        {DR_SQL_POSTGRES, "position('a' IN keep) = 1 AND id IN (VALUES (1))", 0, 0, false},
        {DR_SQL_MARIADB, "`select` = 1 /* (SELECT 1 FROM keep) */", 0, 0, false},
        {DR_SQL_POSTGRES, "id NOT IN (TABLE keep)", 1, 1, true},
        {DR_SQL_SQLITE, "id NOT IN main.keep", 1, 1, true},
        {DR_SQL_POSTGRES, "\"it's\" NOT IN (SELECT up FROM app.\"keep\")", 1, 1, true},
        {DR_SQL_POSTGRES, "EXISTS (SELECT 'keep' FROM keeps keep WHERE id = keep.id)", 1, 0, false},
        {DR_SQL_POSTGRES, "a IS NOT NULL AND id IN (SELECT id FROM keep)", 1, 0, true},
        {DR_SQL_POSTGRES, "NOT (a = 1 OR EXISTS (SELECT FROM keep))", 1, 1, true},
        {DR_SQL_POSTGRES, "id <> ALL (SELECT id FROM keep)", 1, 1, true},
        {DR_SQL_MARIADB, "(SELECT count(*) FROM keep WHERE up = t.id) = 0", 1, 1, true},
        {DR_SQL_SQLITE, "id IN (SELECT id FROM t EXCEPT SELECT id FROM keep)", 2, 1, true},
        {DR_SQL_SQLITE, "id IN (WITH keep AS (SELECT 1) SELECT * FROM keep)", 2, 0, false},
        {DR_SQL_POSTGRES, "a = (SELECT 1 FROM keep), b = 2", 1, 0, true},
        {DR_SQL_POSTGRES, "id IN ((SELECT id FROM keep)", 1, 1, true},
    };
    DR_AUTO(arena) struct dr_arena *a = dr_arena_create(4096);
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        const struct dr_syntax_facts f = dr_syntax_facts_of(rows[i].dialect, rows[i].text, a);
        if (f.subqueries != rows[i].subqueries || f.negated_subqueries != rows[i].negated ||
            dr_sql_has_subquery(rows[i].dialect, rows[i].text) != (f.subqueries > 0) ||
            dr_sql_reads_table(rows[i].dialect, rows[i].text, "keep") != rows[i].reads_keep) {
            fail_msg("%s", rows[i].text);
        }
    }
    const struct dr_syntax_facts f = dr_syntax_facts_of(DR_SQL_POSTGRES, "lower(name) = 'id'", a);
    assert_true(f.is_understood && dr_syntax_facts_name(&f, &f.calls, "lower"));
    assert_true(f.columns.count == 1 && dr_syntax_facts_name(&f, &f.columns, "name"));
    assert_false(dr_syntax_facts_of(DR_SQL_POSTGRES, "id IN (TABLE keep)", a).is_understood);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_statements_have_their_clauses),
        cmocka_unit_test(test_conditions_are_split_as_the_server_binds_them),
        cmocka_unit_test(test_subqueries_and_windows_are_read),
        cmocka_unit_test(test_what_is_not_understood_is_marked),
        cmocka_unit_test(test_keywords_and_strings_may_be_names),
        cmocka_unit_test(test_a_qualifier_names_the_nearest_visible_table),
        cmocka_unit_test(test_only_postgres_tells_capitals_in_quotes),
        cmocka_unit_test(test_a_table_names_the_nearest_visible_cte),
        cmocka_unit_test(test_subqueries_are_found_in_the_tree),
        cmocka_unit_test(test_nesting_is_limited),
        cmocka_unit_test(test_the_time_is_linear),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
