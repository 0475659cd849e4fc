/* SPDX-License-Identifier: Apache-2.0 */
/* Cases of test_sql_rows.c: values come back as the bytes that the server held. */
#pragma once

#include "sql/servers/sql_rows_help.h"

/* In bulk, and then with INSERT, which a filled column forces. `exact` reads the table t. */
static void assert_round_trip(const char *exact)
{
    uint64_t before = digest(exact);
    struct frame f = purge("t", "1 = 1");
    assert_true(f.count > 0);
    for (int turn = 0; turn < 2; turn++) {
        const char *letters = load(&f, .fit = "{'fill_column': {'extra': '1'}}");
        for (size_t i = 0; i < f.count; i++) {
            if (letters[i] != 'R') {
                fail_msg("turn %d, row %zu: %c: %s", turn, i, letters[i], f.row[i].reject.reason);
            }
        }
        assert_int_equal(count_of(load(&f, 0), 'S'), f.count);
        run(turn == 0 ? "SELECT 1" : "ALTER TABLE t DROP COLUMN extra");
        assert_int_equal(digest(exact), before);
        run(turn == 0 ? "DELETE FROM t;; ALTER TABLE t ADD extra INT" : "SELECT 1");
    }
}

static void test_postgres_types_come_back(void **state)
{
    (void)state;
    run("CREATE TYPE pair AS (a int, b text);; CREATE DOMAIN flag AS boolean;;"
        "CREATE TABLE t (id int GENERATED ALWAYS AS IDENTITY PRIMARY KEY, b flag, f real,"
        " d float8, n numeric, m money, i interval, c char(5), x text, y bytea, j json, k jsonb,"
        " a text[], p pair, r regproc, rs regclass[], z timestamptz, \"odd \"\"?\" xml,"
        " g int GENERATED ALWAYS AS (id * 2) STORED);;"
        "INSERT INTO t VALUES (DEFAULT, true, '-0', 0.1::float8 + 0.2, 1.500, 12.34, '-1 day 2 "
        "hours',"
        " 'a', E'a\\t''b\\n\\r\\\\N\\\\.?', '\\x005c0a', '{\"a\":  1, \"a\": 2}', '[1.10]',"
        " '{NULL,\"NULL\"}', '(,)', 1395, '{t}', 'infinity', 'a<b/>'),"
        " (DEFAULT, NULL, 'NaN', 1e-320, 'NaN', NULL, NULL, '', '\\.', '', 'null', NULL, '{}', "
        "NULL,"
        " NULL, NULL, '0044-03-15 BC', NULL)");
    assert_round_trip("SELECT t::text, r::oid FROM t");
}

static void test_postgres_encodings_come_back(void **state)
{
    static const char *const cases[][2] = {
        {"SQL_ASCII", "\\xff\\xc3"}, {"LATIN1", "\\xe9\\x81"}, {"EUC_JP", "\\xad\\xf0\\xa2\\xe2"}};
    struct dr_sqldb *usual = db;
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        run_on(admin,
               "CREATE DATABASE other OWNER drover ENCODING '%s' LOCALE 'C' TEMPLATE template0",
               cases[i][0]);
        db = open_database(server.url, "other");
        use_connection(db);
        run("CREATE TABLE t (id text PRIMARY KEY, c char(9), a text[], n int);;"
            "INSERT INTO t SELECT x, x, ARRAY[x], 1 FROM (VALUES (E'%s\\\\\\t'''), ('')) v (x);;"
            "INSERT INTO t VALUES ('null')",
            cases[i][1]);
        assert_round_trip("SELECT md5(t::text) FROM t");
        dr_sqldb_close(db);
        db = usual;
        run_on(admin, "DROP DATABASE other WITH (FORCE)");
    }
}

static void test_mysql_types_come_back(void **state)
{
    (void)state;
    run("CREATE TABLE t (id INT AUTO_INCREMENT PRIMARY KEY, u BIGINT UNSIGNED, f FLOAT, d DOUBLE,"
        " n DECIMAL(30,5), b BIT(64), c CHAR(5), x TEXT, y VARBINARY(9), z DATETIME(3), yr YEAR,"
        " s TIMESTAMP NULL ON UPDATE CURRENT_TIMESTAMP, o SET('a','b'), e ENUM('2','1'),"
        " g INT AS (u %% 2) STORED, v INT AS (u %% 3) VIRTUAL) CHARSET utf8mb4;;"
        "INSERT INTO t (id, u, f, d, n, b, c, x, y, z, yr, s, o, e) SELECT n - 1,"
        " 18446744073709551615 - n, 1.2345678 * n, 0.1e0 * n, -1.5, 18446744073709551615, 'a ',"
        " 'a\\0\\t''\\n\\r\\\\N?😀', x'005c0aff', '0000-00-00', 0, '2020-03-29 02:30:00', '', '1'"
        " FROM %s",
        numbers(40));
    assert_round_trip("SELECT * FROM t");
    run("DROP TABLE t;; CREATE TABLE t (id BIT(8) PRIMARY KEY, j JSON, p POINT, k %s);;"
        "INSERT INTO t SELECT n, '{\"b\": [1.5, \"é\"]}', POINT(n, 2), UUID() FROM %s",
        is(MARIADB) ? "UUID" : "CHAR(36)", numbers(40));
    assert_round_trip("SELECT id, j, p, k FROM t");
}

static void test_mysql_character_sets_come_back(void **state)
{
    static const char *const cases[][2] = {{"latin1", "81e95c"}, {"cp1250", "81839098"},
                                           {"sjis", "815f955c"}, {"cp932", "ed40fa5c"},
                                           {"ucs2", "d800000a"}, {"utf16", "005c0009"}};
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        const char *set = cases[i][0];
        run("DROP TABLE IF EXISTS t;; CREATE TABLE t (id VARCHAR(20) PRIMARY KEY, c CHAR(9),"
            " x MEDIUMTEXT, e ENUM('a', 'b')) CHARACTER SET %s;;"
            "INSERT INTO t SELECT CONCAT(_%s x'%s', n), _%s x'%s', REPEAT(_%s x'%s', (n %% 9) * "
            "400),"
            " 'b' FROM %s",
            set, set, cases[i][1], set, cases[i][1], set, cases[i][1], numbers(40));
        assert_round_trip("SELECT HEX(id), HEX(c), HEX(x), e FROM t");
    }
}

static void test_enum_error_values_come_back(void **state)
{
    (void)state;
    run("CREATE TABLE t (id INT PRIMARY KEY, a ENUM('x') NOT NULL, b ENUM('', 'x'),"
        " c ENUM('x', '') CHARACTER SET latin1);;"
        "INSERT IGNORE INTO t SELECT n, IF(n = 7, 'no', 'x'), n %% 3, n %% 3 FROM %s",
        numbers(40));
    assert_round_trip("SELECT id, a + 0, b + 0, c + 0 FROM t");
    run("DROP TABLE t;; CREATE TABLE t (b ENUM('', 'x'));; INSERT IGNORE INTO t SELECT n %% 3 FROM "
        "%s",
        numbers(40));
    assert_round_trip("SELECT b + 0 FROM t");
    assert_int_equal(number("SELECT @@sql_mode LIKE '%STRICT%'"), 1);
}

/* At each place of a word, and over several pieces of the bulk input. */
static void test_characters_that_need_an_escape(void **state)
{
    (void)state;
    run("CREATE TABLE t (id INT PRIMARY KEY, a TEXT);;"
        "INSERT INTO t SELECT n, CONCAT(REPEAT('é', n %% 50), REPEAT('x', n %% 9),"
        " SUBSTR(%s'\\t\\n\\r\\\\', n %% 4 + 1, 1), 'N and more') FROM series",
        is(POSTGRES) ? "E" : "");
    assert_round_trip("SELECT id, a FROM t");
}

static void test_sqlite_values_come_back(void **state)
{
    (void)state;
    run("CREATE TABLE t (a, b TEXT, c REAL, g AS (typeof(a)) STORED);;"
        "INSERT INTO t VALUES (1, CAST(x'00ff' AS TEXT), 9e999), ('1', '', 0.1 + 0.2),"
        " (1.0, x'', 5e-324), (x'31', NULL, 1), (NULL, NULL, NULL)");
    assert_round_trip("SELECT rowid, * FROM t");
}

static void test_only_a_value_is_limited_by_the_packet(void **state)
{
    (void)state;
    run("CREATE TABLE t (id INT PRIMARY KEY, a LONGBLOB, b LONGTEXT CHARACTER SET latin1);;"
        "INSERT INTO t VALUES (1, REPEAT(x'00', 1048576), REPEAT('b', 1000000)),"
        " (2, '', REPEAT('b', 1048577)), (3, '', '')");
    run_on(admin, "SET GLOBAL max_allowed_packet = 1048576");
    dr_sqldb_close(db);
    db = sql_open(server.url);
    run_on(admin, "SET GLOBAL max_allowed_packet = DEFAULT");
    use_connection(db);
    struct frame f = purge("t", "1 = 1");

    assert_int_equal(f.row[1].value[2].len, 1048577);
    expect("RFR", load(&f, 0));

    dr_sqldb_close(db);
    db = sql_open(server.url);
    use_connection(db);
    expect("SRS", load(&f, 0));
}
