/* SPDX-License-Identifier: Apache-2.0 */
/* labels: core quick */
/* The promises of store/command.h and store/command_upgrade.h. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "store/command.h"
#include "store/command_upgrade.h"

static struct dr_err err;
static struct dr_arena *arena;

static int set_up(void **state)
{
    (void)state;
    arena = dr_arena_create(1024);
    return arena == nullptr;
}

static int tear_down(void **state)
{
    (void)state;
    dr_arena_destroy(arena);
    return 0;
}

static const struct dr_store_command *decode(const char *url, const char *text)
{
    struct dr_store_command *c = nullptr;
    if (dr_store_command_decode(dr_store_upgrade_commands(url, text, arena), arena, &c, &err) !=
        DR_OK) {
        fail_msg("%s: %s", text, err.msg);
    }
    return c;
}

static void any_name_reads_back_as_written(void **state)
{
    (void)state;
    static const char *const names[] = {"t", "a\"b;\n\\'", "gr\xc3\xbcn", "caf\xe9 100%"};
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        const struct dr_store_command c = {.action = DR_DO_DROP_TABLE, .table = names[i]};
        const struct dr_store_command *back = decode("sqlite:", dr_store_command_text(&c, arena));
        assert_int_equal(back->action, c.action);
        assert_string_equal(back->table, names[i]);
        assert_null(back->schema);
        assert_null(back->next);
    }
}

static void assert_same(const char *url, const char *old, const char *encoded)
{
    struct dr_store_command *c = nullptr;
    assert_int_equal(dr_store_command_decode(old, arena, &c, &err), DR_INPUT);
    assert_string_equal(dr_store_upgrade_commands(url, old, arena), encoded);
    assert_ptr_equal(dr_store_upgrade_commands(url, encoded, arena), encoded);
    assert_string_equal(dr_store_command_text(decode(url, encoded), arena), encoded);
}

static void released_commands_keep_their_meaning(void **state)
{
    (void)state;
    assert_same("postgres:", "ALTER TABLE \"s\"\"x\".\"t a\" RENAME TO \"t a_drover_hold\"",
                "{\"action\":\"rename\",\"schema\":\"s\\\"x\",\"table\":\"t a\",\"to\":\"t "
                "a_drover_hold\"}");
    assert_same("sqlite:", "DROP HELD TABLE \"main\".\"t_drover_hold\"",
                "{\"action\":\"drop_held\",\"schema\":\"main\",\"table\":\"t_drover_hold\"}");
    assert_same("mariadb:", "TRUNCATE TABLE \"main\".\"t\"",
                "{\"action\":\"truncate\",\"schema\":\"main\",\"table\":\"t\"}");
    assert_same("sqlite:", "HOLD UNTIL 1700000000123",
                "{\"action\":\"hold\",\"until\":1700000000123}");
    assert_same("sqlite:", "CREATE INDEX IF NOT EXISTS \"i\" ON \"a.b\"(\"c\")",
                "{\"action\":\"create_index\",\"table\":\"a.b\",\"index\":\"i\",\"column\":\"c\"}");
    assert_same("mariadb:", "DROP INDEX IF EXISTS \"i\"",
                "{\"action\":\"drop_index\",\"index\":\"i\"}");
    assert_same("redis:", "SREM s \"b\\x22 x\"",
                "{\"action\":\"remove_member\",\"set\":\"s\",\"member\":\"b\\\" x\"}");
    assert_same("mongodb:", "{\"drop_if_empty\":\"d.a.b\"}",
                "{\"action\":\"drop_table\",\"schema\":\"d\",\"table\":\"a.b\"}");
    assert_same("mongodb:", "{\"db\":\"d\",\"command\":{\"z\":1,\"a\":2}}",
                "{\"action\":\"document\",\"schema\":\"d\",\"document\":{\"z\":1,\"a\":2}}");
}

static void released_definitions_are_split_as_their_dialect_quotes(void **state)
{
    (void)state;
    const struct dr_store_command *c =
        decode("postgres:", "CREATE SEQUENCE s.q;\nCREATE TABLE s.t (a text DEFAULT '\\');\n"
                            "CREATE UNIQUE INDEX i ON s.t USING btree (a)");
    assert_string_equal(c->statement, "CREATE SEQUENCE s.q");
    assert_string_equal(c->next->statement, "CREATE TABLE s.t (a text DEFAULT '\\')");
    assert_string_equal(c->next->next->index, "i");
    assert_null(decode("mariadb:", "CREATE TABLE s.t (a text DEFAULT '\\';')")->next);
    assert_null(decode("sqlite:", "CREATE TABLE t([a;] -- it's; fine\n)")->next);
}

static void malformed_commands_and_drops_of_unheld_tables_are_refused(void **state)
{
    (void)state;
    static const char *const bad[] = {
        "DROP HELD TABLE \"main\".\"users\"",
        "DROP HELD TABLE \"main\".\"_drover_hold\"",
        "DROP HELD TABLE \"main\".\"a_drover_hold\", \"b\"",
        "ALTER TABLE \"main\".\"a\" RENAME TO \"b\"",
        "ALTER TABLE \"main\".\"a_drover_hold\" RENAME TO \"b_drover_hold\"",
        "ALTER TABLE \"main\".\"a\" ADD b INT",
        "TRUNCATE TABLE users",
        "TRUNCATE TABLE \"main\".\"users\"; DROP TABLE x",
        "TRUNCATE TABLE \"main\".\"\"",
        "HOLD UNTIL tomorrow",
        "HOLD UNTIL -1",
        "HOLD UNTIL ",
        "{\"action\":\"drop_held\",\"schema\":\"main\",\"table\":\"users\"}",
        "{\"action\":\"drop_table\",\"table\":\"t\",\"unless\":1}",
        "{\"action\":\"drop_table\",\"table\":7}",
        "{\"action\":\"hold\"}",
    };
    struct dr_store_command *c = nullptr;
    for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++) {
        assert_ptr_equal(dr_store_upgrade_commands("sqlite:", bad[i], arena), bad[i]);
        if (dr_store_command_decode(bad[i], arena, &c, &err) != DR_INPUT) {
            fail_msg("accepted: %s", bad[i]);
        }
    }
}

static void a_hold_brakes_until_its_date(void **state)
{
    (void)state;
    assert_int_equal(dr_store_wait_until(1700000000000, 1699999999999, &err), DR_BRAKED);
    assert_non_null(strstr(err.msg, "2023-11-14T22:13:20"));
    assert_non_null(strstr(err.msg, "drover rollback"));
    assert_int_equal(dr_store_wait_until(1700000000000, 1700000000000, &err), DR_OK);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(any_name_reads_back_as_written),
        cmocka_unit_test(released_commands_keep_their_meaning),
        cmocka_unit_test(released_definitions_are_split_as_their_dialect_quotes),
        cmocka_unit_test(malformed_commands_and_drops_of_unheld_tables_are_refused),
        cmocka_unit_test(a_hold_brakes_until_its_date),
    };
    return cmocka_run_group_tests(tests, set_up, tear_down);
}
