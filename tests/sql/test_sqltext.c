/* SPDX-License-Identifier: Apache-2.0 */
/* labels: core quick */
/* The promises of sql/text/sqltext.h: what may stand in parentheses in a statement. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/mem.h"
#include "base/str.h"
#include "sql/select/select.h"
#include "sql/text/sqltext.h"
#include "support/asserts.h"
#include "support/names.h"

static struct dr_err err;

static void accept(const char *text)
{
    if (dr_sql_check_expression("job.where", text, &err) != DR_OK) {
        print_error("refused: %s\n%s\n", text, err.msg);
        fail();
    }
}

static void refuse(const char *text, const char *why)
{
    dr_err_clear(&err);
    if (dr_sql_check_expression("job.where", text, &err) != DR_INPUT) {
        print_error("accepted: %s\n", text);
        fail();
    }
    assert_has(err.msg, "job.where: ");
    assert_names(err.msg, why);
}

static void plain_expressions_pass(void **state)
{
    (void)state;
    accept("expires < 1700000000");
    accept("a = 1 AND (b IN (1, 2, 3) OR c IS NULL)");
    accept("name LIKE 'it''s;--(' AND \"odd \"\"name\" <> 'x'");
    accept("created < now() - interval '30 days'");
    accept("data->>'kind' = 'tmp' AND x::date < '2020-01-01'::date");
    accept("tags[1] = 'old' AND tags[i] <> '['");
    accept("id IN (SELECT user_id FROM gone)");
    accept("a\n= 1");
    accept("a LIKE '\\_x%' AND b = 'c:\\\\'");
    accept("a - b > 3 AND a / b < 2 AND a * -1 < 0");
}

static void whatever_could_leave_the_parentheses_is_refused(void **state)
{
    (void)state;
    refuse("1=1; DROP TABLE t", "semicolon*4");
    refuse("a = 1) OR (1 = 1", "parenthesis*6");
    refuse(")", "parenthesis*1");
    refuse("(a = 1", "where: *1*parenthes");
    refuse("a = 1 -- the rest", "comment*7");
    refuse("a = 1 # the rest", "comment*7");
    refuse("a /* b */ = 1", "comment*3");
    refuse("a /*! OR 1=1 */ = 1", "comment*3");
    refuse("a = 'b", "quote*5");
    refuse("a = \"b", "quote*5");
    refuse("a = 'b\\' OR 1=1 --'", "backslash*ESCAPE");
    refuse("a = \\'b", "backslash*5");
    refuse("a = $$b$$", "dollar*5");
    refuse("a = $1", "dollar*5");
    refuse("a = ?", "parameter");
    refuse("@x := 1", "assignment*4");
    refuse("", "empty");
    refuse(" \n\t", "empty");
}

/* To PostgreSQL a backtick is an operator, and to SQLite brackets are quotes. */
static void quotes_that_only_some_know_are_refused(void **state)
{
    (void)state;
    refuse("a ` ) OR (1=1 ` b", "backtick*3");
    refuse("`a` = 1", "backtick*1");
    refuse("[a(] = 1) OR (1 = 1", "brackets");
    refuse("[a'] = 1 ) OR (1 = [b']", "brackets");
    refuse("[a\"] = 1 ) OR (1 = [b\"]", "brackets");
    refuse("[a;b] = 1", "brackets");
    refuse("[a--b] = 1", "brackets");
    refuse("[a = 1", "bracket*1");
}

static void operators_of_postgres_pass_only_there(void **state)
{
    (void)state;
    static const char where[] = "\"a?\" ?| array['?', 'it''s?'] AND a #>> '{b}' ? 'c'";
    struct dr_str sql;
    refuse(where, "parameter");
    assert_int_equal(dr_sql_check_where("w", where, true, &err), DR_OK);
    assert_int_equal(dr_sql_check_where("w", "a[1) OR (b]", true, &err), DR_INPUT);
    assert_int_equal(dr_sql_check_where("w", "a #-- b", true, &err), DR_INPUT);
    dr_str_init(&sql);
    dr_sql_add_where(&sql, where);
    assert_string_equal(dr_str_text(&sql),
                        "(\"a?\" ??| array['?', 'it''s?'] AND a #>> '{b}' ?? 'c'\n)");
    dr_str_fini(&sql);
}

static void length_has_a_limit(void **state)
{
    (void)state;
    char *text = dr_malloc(DR_SQL_EXPRESSION_BYTES_MAX + 2);
    assert_non_null(text);
    memset(text, '1', DR_SQL_EXPRESSION_BYTES_MAX + 1);
    text[DR_SQL_EXPRESSION_BYTES_MAX + 1] = '\0';
    char limit[16];
    (void)snprintf(limit, sizeof limit, "%d", DR_SQL_EXPRESSION_BYTES_MAX);
    refuse(text, limit);
    text[DR_SQL_EXPRESSION_BYTES_MAX] = '\0';
    accept(text);
    dr_free(text);
}

/* A model of all readings at once: whatever bytes come, an accepted text never lets a parenthesis
 * close outside of quotes, whichever of the quotes the reader knows. */
static bool stays_inside(const char *text, const char *quotes, bool has_escapes)
{
    long depth = 0;
    for (const char *at = text; *at != '\0'; at++) {
        if ((*at != ']' && strchr(quotes, *at) != nullptr) ||
            (*at == '[' && strchr(quotes, ']') != nullptr)) {
            const char close = *at == '[' ? ']' : *at;
            for (at++; *at != '\0' && *at != close; at++) {
                at += has_escapes && *at == '\\' && at[1] != '\0';
            }
            if (*at == '\0') {
                return false;
            }
            continue;
        }
        depth += *at == '(';
        depth -= *at == ')';
        if (depth < 0 || *at == ';') {
            return false;
        }
    }
    return depth == 0;
}

static void random_texts_that_pass_are_safe_in_every_dialect(void **state)
{
    (void)state;
    static const char bytes[] = "a1 ()'\"`[];-#?$\\/*=\n";
    uint64_t seed = 20261121;
    unsigned accepted = 0;
    for (int i = 0; i < 400000; i++) {
        char text[16] = {};
        seed = seed * 6364136223846793005U + 1442695040888963407U;
        size_t length = 1 + (size_t)(seed >> 60) % 12;
        for (size_t k = 0; k < length; k++) {
            seed = seed * 6364136223846793005U + 1442695040888963407U;
            text[k] = bytes[(seed >> 33) % (sizeof bytes - 1)];
        }
        if (dr_sql_check_expression("w", text, &err) == DR_OK) {
            accepted++;
            if (!stays_inside(text, "'\"", false) || !stays_inside(text, "'\"`", true) ||
                !stays_inside(text, "'\"`", false) || !stays_inside(text, "'\"`]", false)) {
                print_error("unsafe: %s\n", text);
                fail();
            }
        }
    }
    assert_true(accepted > 1000);
}

static const struct dr_sql_reading readings[] = {
    {.dialect = DR_SQL_SQLITE},
    {.dialect = DR_SQL_POSTGRES},
    {.dialect = DR_SQL_POSTGRES, .has_escapes = true},
    {.dialect = DR_SQL_MARIADB, .version = 101100, .sql_mode = ""},
    {.dialect = DR_SQL_MARIADB,
     .version = 80400,
     .is_mysql = true,
     .sql_mode = "PIPES_AS_CONCAT,ANSI_QUOTES,NO_BACKSLASH_ESCAPES,HIGH_NOT_PRECEDENCE"},
};
enum { SQLITE, POSTGRES, OLD_POSTGRES, MARIADB, ANSI_MYSQL };

static void the_clients_forms_are_translated(void **state)
{
    (void)state;
    static const struct {
        int reading;
        const char *text, *translated;
    } cases[] = {
        {SQLITE, "[a\"] = `b``` --)\n;;", "\"a\"\"\" = \"b`\"  \n"},
        {SQLITE, "a = 'c:\\'", "a = ('c:' || char(92) || '')"},
        {POSTGRES, "A$b = $x$'$$$x$/* /* */ ) */", "\"a$b\" =  '''$$' "},
        {POSTGRES, "a = E'\\'\\n' OR b = '\\'", "a = E'''\\n' OR b =  E'\\\\'"},
        {POSTGRES, "a = E'\\n'\n'\\''", "refused"},
        {POSTGRES, "a = $1", "refused"},
        {OLD_POSTGRES, "a = '\\''", "a = ''''"},
        {MARIADB, "a--1 = \"'\\\"\" #)", "a- -1 = '''\\\"'  "},
        {MARIADB, "a /*!OR b*//*!50700 OR c*//*M!100100 OR d*/", "a  OR b    OR d "},
        {MARIADB, "a /*! ) OR (1 */", "refused"},
        {MARIADB, "a /*! OR b", "refused"},
        {ANSI_MYSQL, "t.a || f(b || 'x') = \"c\"", "CONCAT(t.a, f( CONCAT(b, 'x'))) = \"c\""},
        {ANSI_MYSQL, "NOT a NOT LIKE '\\' /*M! OR 1 */", "! a NOT LIKE '\\\\\\\\'  "},
        {ANSI_MYSQL, "a + b || c", "refused"},
        {ANSI_MYSQL, "a->>'$.b' || c", "refused"},
        {ANSI_MYSQL, "a || b COLLATE c", "refused"},
    };
    struct dr_arena *a = dr_arena_create(4096);
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        const char *out = nullptr;
        enum dr_code rc =
            dr_sql_translate(&readings[cases[i].reading], "w", cases[i].text, a, &out, &err);
        assert_string_equal(rc == DR_OK ? out : "refused", cases[i].translated);
    }
    dr_arena_destroy(a);
}

/* Read again as drover's own session would read it, a translation must have nothing to change. */
static void random_translations_stay_inside(void **state)
{
    (void)state;
    static const char *const pieces[] = {
        "a", "1",  " ",  "(", ")", "'",  "\"", "`",   "[",  "]",  ";",  "-",    "-- ",   "#",
        "$", "$$", "\\", "/", "*", "/*", "*/", "/*!", "\n", "E'", "||", "not ", " like "};
    struct dr_arena *a = dr_arena_create(4096);
    uint64_t seed = 20261226;
    unsigned accepted = 0;
    for (size_t i = 0; i < 300000; i++) {
        const struct dr_sql_reading *reading =
            &readings[i % (sizeof readings / sizeof readings[0])];
        const struct dr_sql_reading own = {.dialect = reading->dialect,
                                           .quotes_enclose_names = true};
        const char *text = "";
        const char *out = nullptr;
        const char *again = nullptr;
        dr_arena_reset(a);
        for (size_t k = 0; k < 1 + i % 9; k++) {
            seed = seed * 6364136223846793005U + 1442695040888963407U;
            text = dr_arena_printf(a, "%s%s", text,
                                   pieces[(seed >> 33) % (sizeof pieces / sizeof pieces[0])]);
        }
        if (dr_sql_translate(reading, "w", text, a, &out, &err) != DR_OK) {
            continue;
        }
        accepted++;
        if (!stays_inside(out, "'\"", false) || !stays_inside(out, "'\"", true) ||
            dr_sql_translate(&own, "w", out, a, &again, &err) != DR_OK || strcmp(again, out) != 0) {
            print_error("unsafe: %s\n%s\n", text, out);
            fail();
        }
    }
    assert_true(accepted > 10000);
    dr_arena_destroy(a);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(plain_expressions_pass),
        cmocka_unit_test(whatever_could_leave_the_parentheses_is_refused),
        cmocka_unit_test(quotes_that_only_some_know_are_refused),
        cmocka_unit_test(operators_of_postgres_pass_only_there),
        cmocka_unit_test(length_has_a_limit),
        cmocka_unit_test(the_clients_forms_are_translated),
        cmocka_unit_test(random_translations_stay_inside),
        cmocka_unit_test(random_texts_that_pass_are_safe_in_every_dialect),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
