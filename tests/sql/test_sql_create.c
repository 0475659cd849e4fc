/* SPDX-License-Identifier: Apache-2.0 */
/* labels: core quick */
/* The types that sql/rows/create.h chooses, and that an archive's text never becomes SQL.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "sql/rows/create.h"

struct example {
    const char *from, *to, *type;
    enum dr_logical_type logical;
    const char *expected; /* what follows the column's name */
    const char *charset;
    bool is_key, has_user_types;
};

static const char invisible_key[] =
    ", drover_row bigint AUTO_INCREMENT PRIMARY KEY /*!80023 INVISIBLE */ /*M!100303 INVISIBLE */";

static void check(const struct example *examples, size_t count)
{
    for (const struct example *e = examples; e < examples + count; e++) {
        struct dr_sql_column column[] = {
            {.name = "c", .type = e->type, .logical = e->logical, .charset = e->charset},
            {.name = "rowid", .type = "INTEGER", .is_rowid = true}};
        uint32_t key = 0;
        const struct dr_sql_shape shape = {.column_count = 2, .column = column, .key = {1, &key}};
        const struct dr_sql_create create = {&shape,    e->from,          e->to, nullptr, "a\"b",
                                             e->is_key, e->has_user_types};
        struct dr_str sql = {};
        char expected[512];
        (void)snprintf(expected, sizeof expected,
                       "CREATE TABLE IF NOT EXISTS \"a\"\"b\" (\"c\"%s%s)%s", e->expected,
                       e->to[0] == 'm' && strstr(e->expected, "PRIMARY") == nullptr ? invisible_key
                                                                                    : "",
                       e->to[0] == 'm' ? " ENGINE=InnoDB" : "");
        assert_int_equal(dr_sql_add_create(&create, &sql, nullptr), DR_OK);
        assert_string_equal(dr_str_text(&sql), expected);
        dr_str_fini(&sql);
    }
}

#define PG "postgresql"
#define SAME(engine, declared, kind)                                                               \
    {engine, engine, declared, DR_LOGICAL_##kind, .expected = " " declared}
#define CASE(from, to, declared, kind, ...)                                                        \
    {from, to, declared, DR_LOGICAL_##kind, .expected = __VA_ARGS__}

static void test_the_same_engine_keeps_declared_types(void **state)
{
    static const struct example examples[] = {
        SAME(PG, "timestamp(3) with time zone", TIMESTAMPTZ),
        SAME(PG, "numeric(5,-2)", DECIMAL),
        SAME(PG, "character varying(20)[]", OTHER),
        SAME(PG, "interval day to second(3)", OTHER), /* wording: the name of a type */
        SAME(PG, "\"char\"", OTHER),
        CASE(PG, PG, "shop.\"Mood\"", OTHER, " shop.\"Mood\"", .has_user_types = true),
        CASE(PG, PG, "shop.\"Mood\"", OTHER, " text"),
        CASE(PG, PG, "positive", INTEGER, " bigint"),
        SAME("mariadb", "bigint(20) unsigned zerofill", INTEGER),
        SAME("mysql", "json", JSON),
        CASE("mariadb", "mariadb", "timestamp(6)", TIMESTAMPTZ, " timestamp(6) NULL"),
        CASE("mariadb", "mariadb", "datetime /* mariadb-5.3 */", TIMESTAMP, " datetime"),
        CASE("mariadb", "mariadb", "char(3)", TEXT, " char(3) CHARACTER SET latin1",
             .charset = "latin1"),
        CASE("mysql", "mysql", "enum('a','it''s')", TEXT,
             " enum('a','it''s') CHARACTER SET utf8mb4 COLLATE utf8mb4_bin"),
        CASE("mariadb", "mariadb", "varchar(9)", TEXT,
             " varchar(9) CHARACTER SET utf8mb4 COLLATE utf8mb4_nopad_bin, PRIMARY KEY (\"c\")",
             .is_key = true),
        CASE("mariadb", "mariadb", "varchar(21000)", TEXT, " longtext CHARACTER SET utf8mb4"),
        SAME("sqlite", "UNSIGNED BIG INT", INTEGER),
        SAME("sqlite", "DECIMAL(10, 2)", DECIMAL),
        CASE("sqlite", "sqlite", "ANY", OTHER, ""),
    };
    (void)state;
    check(examples, sizeof examples / sizeof examples[0]);
}

static void test_another_engine_gets_types_that_lose_nothing(void **state)
{
    static const struct example examples[] = {
        CASE("mariadb", PG, "bigint(20) unsigned", INTEGER, " numeric(20)"),
        CASE("mariadb", PG, "time", TIME, " text"),
        CASE("mariadb", PG, "point", OTHER, " bytea"),
        CASE("mariadb", "mysql", "uuid", UUID, " char(36) CHARACTER SET utf8mb4"),
        CASE("mariadb", "sqlite", "decimal(30,2)", DECIMAL, " TEXT"),
        CASE(PG, "mariadb", "numeric(10,2)", DECIMAL, " decimal(10,2)"),
        CASE(PG, "mariadb", "numeric", DECIMAL, " longtext CHARACTER SET utf8mb4"),
        CASE(PG, "mysql", "text", TEXT,
             " longtext CHARACTER SET utf8mb4 COLLATE utf8mb4_bin, KEY (\"c\"(255))",
             .is_key = true),
        CASE("", PG, nullptr, OTHER, " text"),
        CASE("", "mariadb", nullptr, OTHER, " longblob"),
        CASE("", "sqlite", nullptr, OTHER, ""),
    };
    (void)state;
    check(examples, sizeof examples / sizeof examples[0]);
}

static void test_a_type_that_is_more_than_a_type_is_not_used(void **state)
{
    static const struct example examples[] = {
        CASE(PG, PG, "integer); DROP TABLE t; --", INTEGER, " bigint", .has_user_types = true),
        CASE(PG, PG, "integer REFERENCES t", INTEGER, " bigint", .has_user_types = true),
        CASE(PG, PG, "\"open", OTHER, " text", .has_user_types = true),
        CASE("mariadb", "mariadb", "int AUTO_INCREMENT", INTEGER, " bigint"),
        CASE("mariadb", "mariadb", "enum('a\\'), x int -- ')", TEXT,
             " longtext CHARACTER SET utf8mb4"),
        CASE("mariadb", "mariadb", "text", TEXT, " text CHARACTER SET utf8mb4",
             .charset = "x, y int"),
        CASE("sqlite", "sqlite", "INT PRIMARY KEY", INTEGER, ""),
        CASE("sqlite", "sqlite", "INT, other TEXT", INTEGER, ""),
    };
    (void)state;
    check(examples, sizeof examples / sizeof examples[0]);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_the_same_engine_keeps_declared_types),
        cmocka_unit_test(test_another_engine_gets_types_that_lose_nothing),
        cmocka_unit_test(test_a_type_that_is_more_than_a_type_is_not_used),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
