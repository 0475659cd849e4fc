/* SPDX-License-Identifier: Apache-2.0 */
/* labels: core quick */
/* A file is split, and its variables are replaced, as the database's own client would do it. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/words.h"
#include "jobs/sql/run/split.h"
#include "jobs/sql/run/variables.h"

/* `expected` has "LINE TEXT END|" for each entry. */
static void check_split(enum dr_dialect dialect, const char *file, const char *expected)
{
    DR_AUTO(arena) struct dr_arena *a = dr_arena_create(1024);
    DR_AUTO(str) struct dr_str found = {};
    const struct dr_sql_reading reading = {.dialect = dialect, .version = 101119};
    const struct dr_sql_run_entries list = dr_sql_run_split(&reading, file, a);
    for (size_t i = 0; i < list.count; i++) {
        const struct dr_sql_run_entry *e = &list.at[i];
        dr_str_addf(&found, "%d %s%s|", e->line, e->text, dr_or_empty(e->end));
    }
    assert_string_equal(dr_str_text(&found), expected);
}

static void check_fill(enum dr_dialect dialect, const char *value, const char *sql,
                       const char *expected)
{
    DR_AUTO(arena) struct dr_arena *a = dr_arena_create(1024);
    DR_AUTO(json) json_t *values = json_pack("{s:s}", "a", value);
    assert_string_equal(dr_sql_run_fill(dialect, sql, values, a), expected);
}

static void test_quotes_and_comments_hide_semicolons(void **state)
{
    check_split(DR_SQL_POSTGRES, "-- ;\r\n;a ';' /* /* ; */ */;\r\nDO $x$ ; $x$",
                "2 a ';' /* /* ; */ */|3 DO $x$ ; $x$|");
    check_split(DR_SQL_MARIADB, "# ;\na '\\';' `;`; b", "2 a '\\';' `;`|2 b|");
    check_split(DR_SQL_SQLITE, "a; /* cut off;", "1 a|1 /* cut off;|");
}

static void test_a_body_is_one_statement(void **state)
{
    check_split(DR_SQL_SQLITE, "CREATE TRIGGER t BEGIN a CASE b END; c; END;\nBEGIN; d",
                "1 CREATE TRIGGER t BEGIN a CASE b END; c; END|2 BEGIN|2 d|");
    check_split(DR_SQL_MARIADB, "DELIMITER $$\na; END$$\ndelimiter ;\nb;", "2 a; END|4 b|");
    check_split(DR_SQL_POSTGRES, "COPY t FROM stdin;\n1\tit's;\n\\.\na;",
                "1 COPY t FROM stdin|4 a|");
}

static void test_commands_end_with_their_line(void **state)
{
    check_split(DR_SQL_POSTGRES, "\\set a '\\\\;' \\x\nSELECT 1 \\gset p\nb",
                "1 \\set a '\\\\;'|1 \\x|2 SELECT 1\\gset p|3 b|");
    check_split(DR_SQL_MARIADB, "use shop\na\\G b;", "1 use shop|2 a\\G|2 b|");
    check_split(DR_SQL_SQLITE, ".print it's;\na", "1 .print it's;|2 a|");
}

static void test_executable_comments_follow_the_version(void **state)
{
    check_split(DR_SQL_MARIADB, "/*M!999999\\- x */\n/*!40101 SET a = 1 */;\n/*!80000 b */;",
                "2 SET a = 1|");
}

static void test_only_variables_are_replaced(void **state)
{
    check_fill(DR_SQL_POSTGRES, "x'y", ":a :'a' :\"a\" ':a' b::a :ab :A -- :a",
               "x'y 'x''y' \"x'y\" ':a' b::a :ab :A -- :a");
    check_fill(DR_SQL_POSTGRES, "-1", "5-:a", "5- -1");
    check_fill(DR_SQL_MARIADB, "7", "@a @A @`a` '@a' @@a @a.b IN@a", "7 7 7 '@a' @@a @a.b IN 7");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_quotes_and_comments_hide_semicolons),
        cmocka_unit_test(test_a_body_is_one_statement),
        cmocka_unit_test(test_commands_end_with_their_line),
        cmocka_unit_test(test_executable_comments_follow_the_version),
        cmocka_unit_test(test_only_variables_are_replaced),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
