/* SPDX-License-Identifier: Apache-2.0 */
/* labels: core quick */
/* The jobs that `sql run` makes of statements, and what it refuses without asking a server. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "jobs/sql/run/statement.h"
#include "sql/table/table.h"

/* Every partner here is called p. */
static bool accepts(void *arg, const char *from, const char *expression)
{
    return strstr(expression, "p.") == nullptr;
}

/* `expected` is "TABLE|WHERE|ASSIGNMENT...|QUERY" for the last part, or NULL for a refusal. */
static void check(enum dr_dialect dialect, const char *sql, const char *expected)
{
    DR_AUTO(arena) struct dr_arena *a = dr_arena_create(1024);
    DR_AUTO(sql_run_job) struct dr_sql_run_job job = {};
    const struct dr_sql_run_reader reader = {{.dialect = dialect}, a, accepts, nullptr};
    struct dr_sql_column key = {.name = "k", .quoted = "k"};
    const struct dr_sql_table t = {.dialect = dialect,
                                   .listed_name = "t",
                                   .column_count = 1,
                                   .column = &key,
                                   .key = {1, &(uint32_t){}}};
    struct dr_sql_run_statement s;
    struct dr_err err = {};
    bool is_accepted = dr_sql_run_read(&reader, sql, &s, &err) == DR_OK;
    for (size_t i = 0; is_accepted && i < s.part_count; i++) {
        s.part[i].described = &t;
    }
    for (size_t i = 0; is_accepted && i < s.part_count; i++) {
        is_accepted = dr_sql_run_rewrite(&s, i, nullptr, nullptr, &job, &err) == DR_OK;
    }
    if (is_accepted != (expected != nullptr)) {
        fail_msg("%s: %s", sql, err.msg);
    }
    if (is_accepted) {
        const char *made = dr_arena_printf(a, "%s|%s", s.part[s.part_count - 1].table, job.where);
        for (size_t i = 0; i < json_array_size(job.set); i++) {
            made = dr_arena_printf(a, "%s|%s", made, json_string_value(json_array_get(job.set, i)));
        }
        if (job.kept != nullptr) {
            made = dr_arena_printf(a, "%s|%s", made, dr_json_get_text(job.kept, "query"));
        }
        assert_string_equal(made, expected);
    }
}

static void test_names_are_read_as_the_server_does(void **state)
{
    check(DR_SQL_POSTGRES, "delete from S.Big -- where\nwhere a/**/= ';';", "big|a = ';'");
    check(DR_SQL_POSTGRES, "DELETE FROM \"A\"\"b\" x WHERE X.limit", "A\"b|\"A\"\"b\".limit");
    check(DR_SQL_SQLITE, "DELETE FROM [a b]", "a b|1 = 1");
    check(DR_SQL_MARIADB, "UPDATE `T` x SET x.a = \"it's\" # no", "T|1 = 1|a = 'it''s'");
}

static void test_no_scope_captures_the_alias(void **state)
{
    check(DR_SQL_POSTGRES, "DELETE FROM t o WHERE (SELECT t.a FROM (u JOIN t ON o.b))",
          "t|(SELECT drover_other.a FROM (u JOIN t drover_other ON t.b))");
    check(DR_SQL_POSTGRES, "DELETE FROM t o WHERE (SELECT o.a FROM o.u o)",
          "t|(SELECT t.a FROM o.u t)");
}

static void test_only_partners_go_into_subqueries(void **state)
{
    check(DR_SQL_POSTGRES,
          "UPDATE t o SET a = p.a, b = NULL FROM p WHERE p.k = o.k AND c BETWEEN 1 AND 2",
          "t|c BETWEEN 1 AND 2 AND EXISTS (SELECT 'partner' FROM p WHERE p.k = t.k)|a = "
          "(SELECT p.a FROM p WHERE p.k = t.k LIMIT 1)|b = NULL");
    check(DR_SQL_MARIADB, "DELETE t FROM t JOIN p ON p.k = k WHERE a AND b || p.c",
          "t|EXISTS (SELECT 1 FROM p WHERE p.k = k AND (a AND b || p.c))");
}

static void test_what_depends_on_an_order_is_computed_once(void **state)
{
    check(DR_SQL_MARIADB, "DELETE FROM t x WHERE x.a ORDER BY b LIMIT 5",
          "t|t.a|SELECT x.k AS drover_key_1 FROM t x WHERE x.a ORDER BY b LIMIT 5");
    check(DR_SQL_POSTGRES,
          "UPDATE t SET a = p.n, b = b + 1 FROM (SELECT rank() OVER () n FROM u FOR SHARE) p",
          "t|1 = 1|a = drover_value_1|b = b + 1|SELECT t.k AS drover_key_1, p.n AS drover_value_1 "
          "FROM t, (SELECT rank() OVER () n FROM u ) p");
    check(DR_SQL_MARIADB, "UPDATE t SET a = 1 ORDER BY b", "t|1 = 1|a = 1");
}

static void test_each_table_of_a_statement_is_a_part(void **state)
{
    check(DR_SQL_MARIADB, "DELETE p, t FROM t JOIN p WHERE t.a AND p.b",
          "t|t.a|SELECT t.k AS drover_key_1 FROM t JOIN p WHERE t.a AND p.b");
    check(DR_SQL_POSTGRES, "WITH d AS (DELETE FROM t WHERE a RETURNING b) SELECT * FROM d", "t|a");
}

static void test_what_batches_cannot_keep_is_refused(void **state)
{
    check(DR_SQL_POSTGRES, "DELETE FROM t WHERE CURRENT OF c", nullptr);
    check(DR_SQL_POSTGRES, "DELETE FROM t WHERE a = $1", nullptr);
    check(DR_SQL_POSTGRES, "DELETE FROM t WHERE a) OR (b", nullptr);
    check(DR_SQL_POSTGRES, "WITH d AS (INSERT INTO u VALUES (1)) DELETE FROM t", nullptr);
    check(DR_SQL_POSTGRES, "WITH d AS (DELETE FROM u RETURNING a) INSERT INTO t TABLE d", nullptr);
    check(DR_SQL_POSTGRES, "WITH d AS (UPDATE t SET a = 1) DELETE FROM t", nullptr);
    check(DR_SQL_POSTGRES, "WITH d AS (SELECT 1) SELECT 1 FROM t FOR UPDATE", nullptr);
    check(DR_SQL_SQLITE, "UPDATE OR REPLACE t SET a = 1", nullptr);
    check(DR_SQL_SQLITE, "UPDATE t WHERE a", nullptr);
    check(DR_SQL_MARIADB, "UPDATE t, p SET t.a = 1 LIMIT 5", nullptr);
    check(DR_SQL_POSTGRES,
          "WITH d AS (UPDATE u SET k = 1 RETURNING k) DELETE FROM t WHERE a IN (TABLE d)", nullptr);
    check(DR_SQL_POSTGRES, "WITH d AS (UPDATE u SET k = 1 RETURNING f(u) v) DELETE FROM t USING d",
          nullptr);
    check(DR_SQL_POSTGRES, "WITH d AS (UPDATE u SET k = 1 RETURNING *) DELETE FROM t USING d x(a)",
          nullptr);
    check(DR_SQL_MARIADB, "DELETE o FROM t o JOIN u O", nullptr);
    check(DR_SQL_MARIADB, "DELETE IGNORE FROM t", nullptr);
    check(DR_SQL_MARIADB, "DELETE HISTORY FROM t", nullptr);
    check(DR_SQL_MARIADB, "DELETE FROM t WHERE a = @a", nullptr);
    check(DR_SQL_MARIADB, "DELETE FROM t WHERE a /*!99999 OR b */", nullptr);
    check(DR_SQL_MARIADB, "DELETE t, p FROM t JOIN p WHERE rand() < 0.5", nullptr);
    check(DR_SQL_MARIADB, "UPDATE t, p SET t.a = 1, p.a = t.a", nullptr);
    check(DR_SQL_MARIADB, "UPDATE t, p SET t.a = t.b, t.b = t.a", nullptr);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_names_are_read_as_the_server_does),
        cmocka_unit_test(test_no_scope_captures_the_alias),
        cmocka_unit_test(test_only_partners_go_into_subqueries),
        cmocka_unit_test(test_what_depends_on_an_order_is_computed_once),
        cmocka_unit_test(test_each_table_of_a_statement_is_a_part),
        cmocka_unit_test(test_what_batches_cannot_keep_is_refused),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
