/* SPDX-License-Identifier: Apache-2.0 */
/* Cases of test_sql_rows.c: the table has changed since its rows were archived. */
#pragma once

#include "sql/servers/sql_rows_help.h"

/* Archives `rows` of a table t with the columns `before`, and makes an empty one with `after`. */
static struct frame migrate(const char *before, const char *rows, const char *after)
{
    run("DROP TABLE IF EXISTS t;; CREATE TABLE t %s;; INSERT INTO t VALUES %s", before, rows);
    struct frame f = purge("t", "1 = 1");
    run("DROP TABLE t;; CREATE TABLE t %s", after);
    return f;
}

static void test_added_and_reordered_columns(void **state)
{
    (void)state;
    struct frame f = migrate("(id INT PRIMARY KEY, a INT)", "(1, 10), (2, NULL)",
                             "(b INT NOT NULL DEFAULT 7, a INT, id INT PRIMARY KEY, c INT)");
    expect("RR", load(&f, 0));
    expect("column_added:b column_added:c", differed());
    assert_int_equal(number("SELECT sum(a + b + id) FROM t"), 18);

    f = migrate("(id INT PRIMARY KEY, a INT)", "(1, 10), (2, NULL)",
                "(id INT PRIMARY KEY, a INT NOT NULL, b INT NOT NULL)");
    expect("CC", load(&f, 0));
    expect("column_added:b!", differed());
    expect("RF", load(&f, .fit = "{'fill_column': {'b': '5'}}"));
    expect("SR", load(&f, .fit = "{'fill_column': {'t.b': '5', 'a': '3'}}"));
    assert_int_equal(number("SELECT sum(a + b) FROM t"), 23);
}

static void test_dropped_and_renamed_columns_need_options(void **state)
{
    (void)state;
    struct frame f =
        migrate("(id INT PRIMARY KEY, a INT, b INT)", "(1, 10, 20)", "(id INT PRIMARY KEY, c INT)");
    expect(".", load(&f, .mode = DR_RESTORE_COMPARE));
    expect("column_dropped:a! column_dropped:b! column_added:c", differed());
    expect("C", load(&f, .fit = "{'drop_column': ['a']}"));
    assert_non_null(strstr(f.row[0].reject.reason, "--drop-column b"));
    assert_int_equal(number("SELECT count(*) FROM t"), 0);

    expect("R", load(&f, .fit = "{'drop_column': ['a', 'b'], 'rename_column': {'b': 'c'}}"));
    expect("column_dropped:a column_renamed:b", differed());
    assert_int_equal(number("SELECT c FROM t"), 20);
    expect("S", load(&f, .only_looks = true));
}

static void test_needless_options_do_no_harm(void **state)
{
    static const char columns[] = "(id INT PRIMARY KEY, a INT, b INT)";
    (void)state;
    struct frame f = migrate(columns, "(1, 10, NULL)", columns);
    expect("R", load(&f, .fit = "{'drop_column': ['a'], 'rename_column': {'id': 'b'},"
                                " 'convert_column': ['a'], 'fill_column': {'b': '1', 'a': '1'},"
                                " 'rename_table': {'t': 'no.such'}}"));
    expect("", differed());
    assert_int_equal(number("SELECT count(*) FROM t WHERE id = 1 AND a = 10 AND b IS NULL"), 1);
}

static void test_a_renamed_table_needs_an_option(void **state)
{
    (void)state;
    run("CREATE TABLE t (id INT PRIMARY KEY);; INSERT INTO t VALUES (1)");
    struct frame f = read_frame("t", "1 = 1");
    expect("S", load(&f, 0));
    run("DELETE FROM t;; ALTER TABLE t RENAME TO u");
    expect("T", load(&f, 0));
    expect("table_missing:!", differed());
    expect("{\"id\":1}", f.row[0].reject.key);
    expect("R", load(&f, .fit = "{'rename_table': {'t': 'u'}}"));
    assert_int_equal(number("SELECT id FROM u"), 1);
}

static void test_a_retyped_column_takes_what_is_not_changed(void **state)
{
    (void)state;
    for (int turn = 0; turn < 4; turn++) {
        const char *key = turn % 2 == 0 ? "PRIMARY KEY" : "";
        struct frame f = migrate(
            dr_arena_printf(arena, "(id INT %s, a DECIMAL(9,2), b DECIMAL(9,2), c DATE)", key),
            "(1, 1.50, 1.00, '2020-01-02'), (2, 1.50, 2.25, NULL), (3, 10, 30, NULL)",
            dr_arena_printf(arena, "(id BIGINT %s, a DECIMAL(9,3), b INT, c %s)", key,
                            is(POSTGRES) ? "timestamp" : "DATETIME(3)"));
        if (turn >= 2) {
            forget_types(&f);
        }
        const char *letters = load(&f, 0);
        assert_true(strcmp(letters, "RAR") == 0 || (turn >= 2 && strcmp(letters, "RFR") == 0));
        assert_int_equal(number("SELECT count(*) FROM t"), 2);
        expect("SRS", load(&f, .fit = "{'convert_column': ['b']}"));
        expect("SSS", load(&f, .fit = "{'convert_column': ['b']}"));
        assert_int_equal(number("SELECT sum(b) FROM t"), 33);
    }
}

static void test_a_retyped_key_and_a_shorter_text(void **state)
{
    (void)state;
    struct frame f = migrate("(id VARCHAR(9) PRIMARY KEY, a VARCHAR(9))",
                             "('007', 'a'), ('1', 'a'), ('2', 'too long'), ('x', 'a')",
                             "(id INT PRIMARY KEY, a VARCHAR(3))");
    expect("CCCC", load(&f, .is_undecided = true));
    expect("column_retyped:id decision:id! column_retyped:a decision:a!", differed());
    expect("ARAA", load(&f, 0));
    assert_non_null(strstr(f.row[0].reject.reason, "--convert-column id"));
    expect("ASAA", load(&f, 0));
    assert_int_equal(number("SELECT count(*) FROM t"), 1);
    expect("RSRF", load(&f, .fit = "{'convert_column': ['id', 'a']}"));
    expect("SSSF", load(&f, .fit = "{'convert_column': ['id', 'a']}"));
    assert_int_equal(number("SELECT sum(id) FROM t"), 10);
}

static void test_a_domain_that_changed_under_its_name(void **state)
{
    (void)state;
    run("CREATE DOMAIN price AS numeric(9,2);; CREATE TABLE t (id INT, a price, PRIMARY KEY (id, "
        "a));;"
        "INSERT INTO t VALUES (1, 1.25), (2, -1)");
    struct frame f = purge("t", "1 = 1");
    run("DROP TABLE t;; DROP DOMAIN price;; CREATE DOMAIN price AS numeric(9,1) CHECK (VALUE > 0);;"
        "CREATE TABLE t (id INT, a price, PRIMARY KEY (id, a))");
    expect("AF", load(&f, 0));
    expect("RF", load(&f, .fit = "{'convert_column': ['a']}"));
}

static void test_another_affinity(void **state)
{
    (void)state;
    struct frame f = migrate("(id INT PRIMARY KEY, a TEXT)", "(1, '7'), (2, '007'), (3, 'x')",
                             "(id INT PRIMARY KEY, a INTEGER)");
    expect("RAR", load(&f, 0));
    expect("SRS", load(&f, .fit = "{'convert_column': ['a']}"));
    expect("SSS", load(&f, .fit = "{'convert_column': ['a']}"));
    assert_int_equal(number("SELECT a FROM t WHERE id = 2"), 7);
}

static void test_another_character_set(void **state)
{
    (void)state;
    struct frame f =
        migrate("(id VARCHAR(9) PRIMARY KEY) CHARACTER SET cp1250",
                "(_cp1250 x'81'), (_cp1250 x'e9')", "(id VARCHAR(9) PRIMARY KEY) CHARSET utf8mb4");
    expect("AR", load(&f, 0));
    expect("column_retyped:id", differed());
    expect("AS", load(&f, 0));
    assert_int_equal(number("SELECT count(*) FROM t WHERE HEX(id) = 'C3A9'"), 1);

    f = migrate("(id INT PRIMARY KEY, a TEXT) CHARSET utf8mb4", "(1, 'é'), (2, '😀')",
                "(id INT PRIMARY KEY, a TEXT) CHARSET latin1");
    expect("RA", load(&f, 0));
    forget_types(&f);
    run("DELETE FROM t");
    expect("RF", load(&f, 0));
    assert_int_equal(number("SELECT count(*) FROM t WHERE HEX(a) = 'E9'"), 1);
}

static void test_a_column_that_is_generated_now(void **state)
{
    static const char plain[] = "(id INT PRIMARY KEY, a INT, b INT)";
    static const char generated[] =
        "(id INT PRIMARY KEY, a INT, b INT GENERATED ALWAYS AS (a * 2) STORED)";
    (void)state;
    struct frame f = migrate(plain, "(1, 1, 2), (2, 2, 5)", generated);
    expect("RA", load(&f, 0));
    expect("SR", load(&f, .fit = "{'drop_column': ['b']}"));
    f = purge("t", "1 = 1");
    run("DROP TABLE t;; CREATE TABLE t %s", plain);
    expect("RR", load(&f, 0));
    assert_int_equal(number("SELECT sum(b) FROM t"), 6);
}

static void test_another_primary_key(void **state)
{
    static const char before[] = "(id INT PRIMARY KEY, a INT)";
    static const char rows[] = "(1, 5), (2, 5), (3, 6)";
    (void)state;
    struct frame f = migrate(before, rows, "(id INT, a INT PRIMARY KEY)");
    expect("RKR", load(&f, 0));
    expect("SKS", load(&f, 0));

    f = migrate("(id INT, a INT)", "(1, 5), (1, 5), (3, 6)", before);
    expect("RKR", load(&f, 0));
    expect("SKS", load(&f, 0));

    f = migrate(before, rows, "(id INT, a INT)");
    run("INSERT INTO t VALUES (1, 5), (2, 0)");
    expect("SKR", load(&f, 0));

    f = migrate(before, rows,
                is(POSTGRES) ? "(n serial PRIMARY KEY, id INT, a INT)"
                : is(SQLITE) ? "(n INTEGER PRIMARY KEY, id INT, a INT)"
                             : "(n INT AUTO_INCREMENT PRIMARY KEY, id INT, a INT)");
    expect("RRR", load(&f, 0));
    expect("SSS", load(&f, 0));
}

/* ---- triggers ---- */

static void stamp_inserts(const char *event)
{
    if (is(POSTGRES)) {
        run("CREATE OR REPLACE FUNCTION stamp() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN"
            " INSERT INTO u VALUES (NEW.id); IF NEW.id = 2 THEN NEW.a = -1; END IF; RETURN NEW; "
            "END $$;;"
            "CREATE TRIGGER on_%s BEFORE %s ON t FOR EACH ROW EXECUTE FUNCTION stamp()",
            event, event);
    } else if (is(SQLITE)) {
        run("CREATE TRIGGER on_%s AFTER %s ON t BEGIN INSERT INTO u VALUES (NEW.id);"
            " UPDATE t SET a = -1 WHERE id = 2; END",
            event, event);
    } else {
        run("CREATE TRIGGER on_%s BEFORE %s ON t FOR EACH ROW BEGIN INSERT INTO u VALUES (NEW.id);"
            " SET NEW.a = IF(NEW.id = 2, -1, NEW.a); END",
            event, event);
    }
}

static void test_what_a_trigger_changes_is_repaired_or_taken_back(void **state)
{
    (void)state;
    run("CREATE TABLE u (id INT);; CREATE TABLE t (id INT PRIMARY KEY, a INT, s %s);;"
        "INSERT INTO t SELECT n, n, '2001-02-03' FROM %s",
        is(POSTGRES) ? "date" : "DATETIME ON UPDATE CURRENT_TIMESTAMP", numbers(3));
    uint64_t before = digest("SELECT * FROM t");
    struct frame f = read_frame("t", "1 = 1");
    expect("SSS", load(&f, 0));
    run("DELETE FROM t");
    stamp_inserts("insert");
    expect("RRR", load(&f, 0));
    expect("trigger_effects: table_triggers:", differed());
    assert_int_equal(digest("SELECT * FROM t"), before);

    run("DELETE FROM t;; DELETE FROM u");
    stamp_inserts("update");
    expect("RAR", load(&f, 0));
    assert_int_equal(number("SELECT sum(a) FROM t"), 4);
    assert_int_equal(number("SELECT sum(id) FROM u"), 4);
}

static void test_triggers_are_kept_from_firing(void **state)
{
    (void)state;
    run("CREATE TABLE u (id INT);; CREATE TABLE t (id INT, a INT);;"
        "INSERT INTO t VALUES (1, 1), (2, 2)");
    struct frame f = purge("t", "1 = 1");
    stamp_inserts("insert");
    use_connection(admin);
    expect("RR", load(&f, .as = admin));
    expect("trigger_effects:", differed());
    assert_int_equal(number("SELECT count(*) FROM u"), 0);
    run_on(admin, "INSERT INTO t VALUES (3, 3)");
    assert_int_equal(number("SELECT count(*) FROM u"), 1);
}

static void test_constraints_hold_while_triggers_are_off(void **state)
{
    (void)state;
    run("CREATE TABLE u (id INT);; CREATE TABLE c (id INT PRIMARY KEY);;"
        "CREATE TABLE t (id INT PRIMARY KEY, a INT UNIQUE DEFERRABLE, p INT REFERENCES c,"
        " up INT REFERENCES t);; INSERT INTO c VALUES (1), (2);;"
        "INSERT INTO t VALUES (1, 1, 1, 5), (2, 2, 2, NULL), (3, 3, NULL, NULL), (4, 4, 1, 2),"
        " (5, 5, 1, 1)");
    struct frame f = purge("t", "1 = 1");
    run("DELETE FROM c WHERE id = 2;; INSERT INTO t VALUES (9, 3)");
    stamp_inserts("insert");
    use_connection(admin);
    expect("RPUPR", load(&f, .as = admin));
    assert_int_equal(number("SELECT sum(id) FROM t"), 15);
    assert_int_equal(number("SELECT count(*) FROM u"), 0);
}

static void test_a_trigger_that_drops_or_refuses_rows(void **state)
{
    (void)state;
    run("CREATE TABLE t (id INT, a TEXT);; INSERT INTO t SELECT n, 'secret' FROM %s", numbers(4));
    struct frame f = purge("t", "1 = 1");
    if (is(POSTGRES)) {
        run("CREATE FUNCTION sift() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN IF NEW.id = 3"
            " THEN RAISE '%%', NEW.a USING ERRCODE = 'ZZ999'; END IF;"
            " RETURN CASE WHEN NEW.id <> 2 THEN NEW END; END $$;;"
            "CREATE TRIGGER sift BEFORE INSERT ON t FOR EACH ROW EXECUTE FUNCTION sift()");
    } else {
        run("CREATE TRIGGER sift BEFORE INSERT ON t FOR EACH ROW BEGIN IF NEW.id = 3 THEN SIGNAL"
            " SQLSTATE '45000' SET MESSAGE_TEXT = 'secret'; END IF;"
            " SET NEW.id = IF(NEW.id = 2, 99, NEW.id); END");
    }
    expect("RAFR", load(&f, 0));
    assert_null(strstr(f.row[2].reject.reason, "secret"));
    assert_int_equal(number("SELECT sum(id) FROM t"), 5);
}

/* The rows after it would otherwise be written outside of any transaction. */
static void test_a_trigger_that_ends_the_transaction_is_an_error(void **state)
{
    const char *letters = nullptr;
    (void)state;
    run("CREATE TABLE t (id INTEGER PRIMARY KEY);; INSERT INTO t VALUES (1), (2), (3)");
    struct frame f = purge("t", "1 = 1");
    run("CREATE VIRTUAL TABLE u USING fts5(a);; CREATE TRIGGER feed AFTER INSERT ON t BEGIN"
        " INSERT INTO u VALUES (1); SELECT RAISE(ROLLBACK, 'no') WHERE NEW.id = 2; END");
    assert_int_not_equal(try_load(&f, 1, (struct options){}, &letters), DR_OK);
    assert_int_equal(number("SELECT count(*) FROM t"), 0);
}

static void test_a_full_text_index_is_kept_up_to_date(void **state)
{
    (void)state;
    run("CREATE TABLE t (id INTEGER PRIMARY KEY, a TEXT);; INSERT INTO t VALUES (1, 'word')");
    struct frame f = purge("t", "1 = 1");
    run("CREATE VIRTUAL TABLE u USING fts5(a, content = t, content_rowid = id);;"
        "CREATE TRIGGER feed AFTER INSERT ON t BEGIN INSERT INTO u (rowid, a) VALUES (NEW.id, "
        "NEW.a);"
        " END");
    expect("R", load(&f, 0));
    assert_int_equal(number("SELECT rowid FROM u WHERE u MATCH 'word'"), 1);
}
