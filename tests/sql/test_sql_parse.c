/* SPDX-License-Identifier: Apache-2.0 */
/* labels: core quick */
/* The trees that the reader of SQL gives. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "sql/parse/parse.h"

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
    if (n->first == NULL && n->kind != DR_NODE_TERM) {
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
    DR_AUTO(str) struct dr_str drawn = {0};
    struct dr_syntax s;
    assert_int_equal(dr_syntax_read_statement(dialect, sql, a, &s, NULL), DR_OK);
    draw(&s, s.root, &drawn);
    assert_string_equal(drawn.data, expected);
}

static void check_expression(enum dr_dialect dialect, const char *sql, const char *expected)
{
    DR_AUTO(arena) struct dr_arena *a = dr_arena_create(1024);
    DR_AUTO(str) struct dr_str drawn = {0};
    struct dr_syntax s;
    assert_int_equal(dr_syntax_read_expression(dialect, sql, a, &s, NULL), DR_OK);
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

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_statements_have_their_clauses),
        cmocka_unit_test(test_conditions_are_split_as_the_server_binds_them),
        cmocka_unit_test(test_subqueries_and_windows_are_read),
        cmocka_unit_test(test_what_is_not_understood_is_marked),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
