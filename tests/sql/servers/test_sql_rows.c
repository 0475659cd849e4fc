/* SPDX-License-Identifier: Apache-2.0 */
/* The loader of archived rows on PostgreSQL, MariaDB, MySQL and SQLite. An argument names one of
 * them. Results are letters: see letter_of(). */
#include "sql/servers/sql_rows_changes.h"
#include "sql/servers/sql_rows_values.h"

static void test_rows_are_restored_same_or_in_conflict(void **state)
{
    (void)state;
    run("CREATE TABLE t (id INT, part VARCHAR(9), mail VARCHAR(9) UNIQUE %s, PRIMARY KEY (id, "
        "part));;"
        "INSERT INTO t VALUES (1, 'a', 'one'), (2, 'a', 'two'), (3, 'a', 'secret'), (4, 'a', NULL)",
        is(SQLITE) ? "ON CONFLICT REPLACE" : "");
    struct frame f = purge("t", "1 = 1");
    run("INSERT INTO t VALUES (1, 'a', 'one'), (2, 'a', 'TWO'), (9, 'a', 'secret')");
    uint64_t before = digest("SELECT * FROM t");

    expect("SK..", load(&f, .only_looks = true));
    expect("SKUR", load(&f, .mode = DR_RESTORE_DRY_RUN));
    assert_int_equal(digest("SELECT * FROM t"), before);
    expect("SKUR", load(&f, 0));
    expect("{\"id\":3,\"part\":\"a\"}", f.row[2].reject.key);
    assert_null(strstr(f.row[2].reject.reason, "secret"));
    assert_int_equal(digest("SELECT * FROM t WHERE id <> 4"), before);
    expect("SKUS", load(&f, 0));
    f.count = 0;
    expect("", load(&f, 0));
}

static void test_a_key_that_is_equal_by_its_collation_is_taken(void **state)
{
    (void)state;
    run("CREATE TABLE t (id VARCHAR(9) %s PRIMARY KEY);; INSERT INTO t VALUES ('a'), ('b')",
        is(SQLITE) ? "COLLATE NOCASE" : "");
    struct frame f = purge("t", "1 = 1");
    run("INSERT INTO t VALUES ('A')");
    expect("KR", load(&f, 0));
}

static int64_t count_statements(void)
{
    return is(MARIADB) ? number("SELECT variable_value FROM information_schema.session_status"
                                " WHERE variable_name = 'COM_INSERT'")
                       : 0;
}

static void test_bad_rows_do_not_hold_back_the_others(void **state)
{
    (void)state;
    run("CREATE TABLE t (id INT PRIMARY KEY, a INT);; INSERT INTO t SELECT n, n FROM series");
    struct frame f = purge("t", "1 = 1");
    run("DROP TABLE t;; CREATE TABLE t (id INT PRIMARY KEY, a INT, CHECK (a NOT IN (1, 777, "
        "4096)))");
    int64_t before = count_statements();
    const char *letters = load(&f, 0);
    assert_true(count_statements() - before < 100);
    assert_int_equal(count_of(letters, 'R'), 4093);
    assert_true(letters[0] == 'F' && letters[776] == 'F' && letters[4095] == 'F');
    assert_int_equal(number("SELECT count(*) FROM t"), 4093);

    f.count = 300;
    run("DROP TABLE t;; CREATE TABLE t (id INT PRIMARY KEY, a INT, CHECK (a %% 3 = 0))");
    before = count_statements();
    assert_int_equal(count_of(load(&f, 0), 'F'), 200);
    assert_true(count_statements() - before < 600);
    assert_int_equal(number("SELECT count(*) FROM t"), 100);
}

static void test_a_row_without_a_partition_is_a_misfit(void **state)
{
    (void)state;
    run(is(POSTGRES) ? "CREATE TABLE t (id INT PRIMARY KEY) PARTITION BY LIST (id);;"
                       "CREATE TABLE u PARTITION OF t FOR VALUES IN (2);;"
                       "CREATE TABLE c PARTITION OF t FOR VALUES IN (1, 3)"
                     : "CREATE TABLE t (id INT PRIMARY KEY) PARTITION BY LIST (id)"
                       " (PARTITION u VALUES IN (2), PARTITION c VALUES IN (1, 3))");
    run("INSERT INTO t VALUES (1), (2), (3)");
    struct frame f = purge("t", "1 = 1");
    run(is(POSTGRES) ? "DROP TABLE u" : "ALTER TABLE t DROP PARTITION u");
    expect("RFR", load(&f, 0));
}

static void test_deferred_constraints_reject_single_rows(void **state)
{
    (void)state;
    run("CREATE TABLE u (id INT PRIMARY KEY);; INSERT INTO u VALUES (1), (2);;"
        "CREATE TABLE t (id INT PRIMARY KEY DEFERRABLE INITIALLY DEFERRED,"
        " a INT UNIQUE DEFERRABLE INITIALLY DEFERRED, r int4range,"
        " p INT REFERENCES u DEFERRABLE INITIALLY DEFERRED,"
        " EXCLUDE USING gist (r WITH &&) DEFERRABLE INITIALLY DEFERRED);;"
        "INSERT INTO t SELECT n, n, int4range(n, n + 1), 1 + n / 5 FROM %s",
        numbers(5));
    struct frame f = purge("t", "1 = 1");
    run("INSERT INTO t VALUES (2, 0), (9, 3);; INSERT INTO t VALUES (8, 8, '[4,5)');;"
        "DELETE FROM u WHERE id = 2");
    expect("RKUUP", load(&f, 0));
}

static void test_row_security_that_hides_or_refuses_rows(void **state)
{
    (void)state;
    run("CREATE TABLE t (id INT PRIMARY KEY);; INSERT INTO t VALUES (1), (2), (3)");
    struct frame f = purge("t", "1 = 1");
    run("ALTER TABLE t ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY;;"
        "CREATE POLICY p ON t USING (id <> 2) WITH CHECK (id <> 3)");
    expect("RAF", load(&f, 0));
    assert_int_equal(sql_number(admin, "SELECT sum(id) FROM t"), 1);
}

static void test_a_missing_privilege_is_an_error(void **state)
{
    const char *letters = nullptr;
    (void)state;
    run("CREATE TABLE t (id INT PRIMARY KEY);; INSERT INTO t SELECT n FROM %s", numbers(50));
    struct frame f = purge("t", "1 = 1");
    run_on(admin, "CREATE USER reader %s 'secret';; GRANT SELECT, DELETE ON t TO reader",
           is(POSTGRES) ? "PASSWORD" : "IDENTIFIED BY");
    struct dr_sqldb *reader =
        sql_open(dr_arena_printf(arena, "%s://reader:secret%s", is(POSTGRES) ? "postgres" : "mysql",
                                 strchr(server.url, '@')));
    use_connection(reader);

    assert_int_equal(try_load(&f, 1, (struct options){.as = reader}, &letters), DR_DENIED);

    run_on(admin, "GRANT INSERT ON t TO reader");
    assert_int_equal(count_of(load(&f, .as = reader), 'R'), 50);
    dr_sqldb_close(reader);
}

/* ---- without a key ---- */

static void test_identical_rows_in_several_frames(void **state)
{
    (void)state;
    run("CREATE TABLE t (a INT, b VARCHAR(9), c FLOAT);;"
        "INSERT INTO t VALUES (1, 'x', 0.1), (1, 'x', 0.1), (1, 'x', 0.1), (1, 'x', 0.1),"
        " (1, 'x', 0.1), (2, NULL, NULL), (3, 'X', 0)");
    uint64_t before = digest("SELECT * FROM t");
    struct frame older = purge("t", "a < 3");
    struct frame newer = older;
    older.count = 2;
    older.row[1].twins = 3;
    newer.row += 3;
    newer.count = 3;
    newer.row[0].twins = 1;
    run("INSERT INTO t VALUES (1, 'x', 0.1)"); /* the one that stayed */

    expect("RRR", load(&newer, 0));
    expect("RR", load(&older, 0));
    expect("SSS", load(&newer, 0));
    expect("SS", load(&older, 0));
    assert_int_equal(digest("SELECT * FROM t"), before);

    run("DELETE FROM t WHERE a = 1;; INSERT INTO t VALUES (1, 'x', 0.1), (1, 'x', 0.1), (1, 'X', "
        "0.1)");
    assert_int_equal(count_of(load(&newer, 0), 'R'), 1);
    expect("RR", load(&older, 0));
    assert_int_equal(number("SELECT count(*) FROM t WHERE a = 1"), 6);
}

static void test_rows_without_a_key_take_few_passes(void **state)
{
    static const char reads[] = "SELECT variable_value FROM information_schema.session_status"
                                " WHERE variable_name = 'HANDLER_READ_RND_NEXT'";
    (void)state;
    run("CREATE TABLE t (a INT, b TEXT);; INSERT INTO t SELECT n, n FROM series");
    struct frame f = purge("t", "a % 2 = 0");
    int64_t before = number(reads);
    assert_int_equal(count_of(load(&f, 0), 'R'), 2048);
    assert_true(number(reads) - before < 2 * 4096);
}

static void test_a_row_that_lost_what_told_it_apart_is_listed(void **state)
{
    (void)state;
    run("CREATE TABLE t (a INT, b INT);; INSERT INTO t VALUES (1, 1), (1, 2), (2, 2)");
    struct frame f = purge("t", "b = 2");
    run("ALTER TABLE t DROP COLUMN b");
    expect("KR", load(&f, .fit = "{'drop_column': ['b']}"));
}

static void test_a_hidden_rowid_is_kept_but_is_not_a_key(void **state)
{
    (void)state;
    run("CREATE TABLE t (id TEXT PRIMARY KEY, a INT);;"
        "INSERT INTO t VALUES ('a', 1), ('b', 2), (NULL, 3), (NULL, 3), ('c', 4)");
    struct frame f = purge("t", "a > 1");
    run("INSERT INTO t (rowid, id) VALUES (2, 'new'), (50, 'last')");
    expect("RRRR", load(&f, 0));
    assert_int_equal(number("SELECT rowid FROM t WHERE id = 'c'"), 5);
    run("VACUUM");
    expect("SSSS", load(&f, 0));
}

static void test_old_frames_without_twins_go_by_the_rowid(void **state)
{
    (void)state;
    run("CREATE TABLE t (a INT);; INSERT INTO t VALUES (1), (1), (2)");
    struct frame f[] = {purge("t", "rowid = 1"), purge("t", "rowid > 1")};
    f[0].row[0].twins = f[1].row[0].twins = f[1].row[1].twins = DR_TWINS_UNKNOWN;
    run("INSERT INTO t (rowid, a) VALUES (3, 9)");
    expect("RR", load(&f[1], 0));
    expect("R", load(&f[0], 0));
    expect("SS", load(&f[1], 0));
    expect("S", load(&f[0], 0));
}

/* ---- parents ---- */

static void set_checks(bool is_on)
{
    run(is(BOTH_MYSQL) ? "SET foreign_key_checks = %d" : "SELECT %d", is_on);
}

static void test_a_tree_comes_back_in_any_order(void **state)
{
    (void)state;
    run("CREATE TABLE t (id INT PRIMARY KEY, up INT, FOREIGN KEY (up) REFERENCES t (id));;"
        "INSERT INTO t SELECT n, NULL FROM %s;; UPDATE t SET up = id + 1 WHERE id < 500",
        numbers(500));
    set_checks(false);
    struct frame f = purge("t", "1 = 1");
    set_checks(true);
    run("ALTER TABLE t ADD CHECK (id <> 100)");
    const char *letters = load(&f, 0);
    assert_int_equal(strspn(letters, "P"), 99);
    assert_int_equal(letters[99], 'F');
    assert_int_equal(count_of(letters, 'R'), 400);
}

/* Four rings of a row of t and a row of u. */
static void purge_rings(struct frame f[2])
{
    run("CREATE TABLE t (id INT PRIMARY KEY, u INT %s, a INT UNIQUE);;"
        "CREATE TABLE u (id INT PRIMARY KEY, t INT NOT NULL, p INT, FOREIGN KEY (t) REFERENCES t "
        "(id),"
        " FOREIGN KEY (p) REFERENCES series (n));;"
        "INSERT INTO t SELECT n, n, n FROM %s;; INSERT INTO u SELECT n, n, n FROM %s",
        is(SQLITE) ? "REFERENCES u" : "NOT NULL", numbers(4), numbers(4));
    run(is(SQLITE) ? "SELECT 1" : "ALTER TABLE t ADD FOREIGN KEY (u) REFERENCES u (id)");
    f[0] = read_frame("t", "1 = 1");
    f[1] = read_frame("u", "1 = 1");
    set_checks(false);
    run(is(POSTGRES) ? "TRUNCATE t, u" : "DELETE FROM t;; DELETE FROM u");
    set_checks(true);
}

static void test_one_bad_ring_does_not_cost_the_others(void **state)
{
    struct frame f[2];
    (void)state;
    purge_rings(f);
    ((struct dr_value *)f[0].row[1].value)[2].i = 1;
    ((struct dr_value *)f[1].row[2].value)[2].i = 99999;
    const char *letters = load_all(f, 2, (struct options){.follows_parents = true});
    expect(is(SQLITE) ? "RURR RpRR" : "RUPR RpPR", letters);
    assert_int_equal(number("SELECT sum(id) FROM t"), is(SQLITE) ? 8 : 5);
    assert_int_equal(number("SELECT sum(id) FROM u"), is(SQLITE) ? 8 : 5);
    assert_true(!is(BOTH_MYSQL) || number("SELECT @@foreign_key_checks") == 1);
}

static void test_children_follow_their_parents(void **state)
{
    (void)state;
    run("CREATE TABLE t (id INT PRIMARY KEY, a INT);; INSERT INTO t VALUES (1, 1), (2, 2), (3, 3);;"
        "CREATE TABLE c (t INT, FOREIGN KEY (t) REFERENCES t (id));; INSERT INTO c SELECT id FROM "
        "t");
    struct frame f[] = {purge("c", "1 = 1"), purge("t", "1 = 1")};
    if (!is(SQLITE)) {
        expect("PPP", load(&f[0], 0));
    }
    expect("RRR", load(&f[0], .mode = DR_RESTORE_DRY_RUN, .expects_parents = true));
    run("INSERT INTO t VALUES (2, 0)");
    f[1].row[2].is_held = true;
    expect("Rp. RK.", load_all(f, 2, (struct options){.follows_parents = true}));
    f[1].row[2].is_held = false;
    expect("SRR SKR", load_all(f, 2, (struct options){}));
}

/* ---- trouble ---- */

static void test_a_table_without_transactions(void **state)
{
    (void)state;
    struct frame f = migrate("(id INT PRIMARY KEY, a INT, b DECIMAL(9,2))",
                             "(1, 1, 1), (2, 2, 1), (3, 3, 1.25), (4, 4, 1)",
                             "(id INT PRIMARY KEY, a INT UNIQUE, b DECIMAL(9,1)) ENGINE = MyISAM");
    run("INSERT INTO t VALUES (9, 2, 0)");
    expect("RRAR", load(&f, .mode = DR_RESTORE_DRY_RUN));
    assert_int_equal(number("SELECT sum(id) FROM t"), 9);
    expect("RUAR", load(&f, 0));
    assert_int_equal(number("SELECT sum(id) FROM t"), 14);
    forget_types(&f);
    expect("SUAS", load(&f, 0));
    assert_int_equal(number("SELECT sum(id) FROM t"), 14);
}

static void test_a_held_lock_or_a_lost_connection_is_an_error(void **state)
{
    const char *letters = nullptr;
    (void)state;
    run("CREATE TABLE t (id INT PRIMARY KEY);; INSERT INTO t SELECT n FROM %s", numbers(50));
    struct frame f = purge("t", "1 = 1");
    struct dr_sqldb *other = sql_open(server.url);
    run_on(other, is(POSTGRES) ? "SET lock_timeout = 10" : "SET innodb_lock_wait_timeout = 1");
    use_connection(other);
    sql_must(dr_sqldb_begin(db, &err), &err);
    run("INSERT INTO t VALUES (40)");
    assert_int_equal(try_load(&f, 1, (struct options){.as = other}, &letters), DR_BUSY);
    dr_sqldb_rollback(db);

    struct dr_sql_part part = {&f.shape, f.row, f.count};
    int64_t session =
        sql_number(other, is(POSTGRES) ? "SELECT pg_backend_pid()" : "SELECT CONNECTION_ID()");
    sql_must(dr_sqldb_begin(other, &err), &err);
    assert_true(sql_kill(admin, is(POSTGRES), session));
    assert_int_equal(
        dr_sql_load(loader, &(struct dr_sql_load){.part = &part, .part_count = 1, .arena = arena},
                    &err),
        DR_UNREACHABLE);
    dr_sqldb_rollback(other);

    assert_int_equal(count_of(load(&f, .as = other), 'R'), 50);
    dr_sqldb_close(other);
}

static void test_a_malformed_row_or_schema_is_noticed(void **state)
{
    struct dr_sql_shape shape;
    struct dr_sql_row row;
    struct dr_str bytes = {};
    (void)state;
    json_t *entry =
        json_pack("{s:s, s:s, s:[{s:s}]}", "schema", "s", "table", "t", "columns", "name", "a");
    sql_must(dr_sql_shape_parse(entry, arena, &shape, &err), &err);
    dr_values_encode((struct dr_value[]){sql_text("a"), sql_int(4)}, 2, &bytes);
    dr_sql_row_decode(&shape, bytes.data, bytes.len, arena, &row);
    assert_int_equal(row.twins, 4);
    dr_sql_row_decode(&shape, bytes.data, bytes.len - 1, arena, &row);
    assert_int_equal(letter_of(&row), 'D');

    json_object_set_new(json_array_get(json_object_get(entry, "columns"), 0), "charset",
                        json_string("x'); --"));
    assert_int_equal(dr_sql_shape_parse(entry, arena, &shape, &err), DR_CORRUPT);
    json_decref(entry);
    dr_str_fini(&bytes);
}

int main(int count, char **argument)
{
    static const struct rows_case cases[] = {
        CASE(test_rows_are_restored_same_or_in_conflict, ALL),
        CASE(test_a_key_that_is_equal_by_its_collation_is_taken, BOTH_MYSQL | SQLITE),
        CASE(test_bad_rows_do_not_hold_back_the_others, ALL),
        CASE(test_a_row_without_a_partition_is_a_misfit, SERVERS),
        CASE(test_deferred_constraints_reject_single_rows, POSTGRES),
        CASE(test_row_security_that_hides_or_refuses_rows, POSTGRES),
        CASE(test_a_missing_privilege_is_an_error, SERVERS),
        CASE(test_identical_rows_in_several_frames, ALL),
        CASE(test_rows_without_a_key_take_few_passes, MARIADB),
        CASE(test_a_row_that_lost_what_told_it_apart_is_listed, ALL),
        CASE(test_a_hidden_rowid_is_kept_but_is_not_a_key, SQLITE),
        CASE(test_old_frames_without_twins_go_by_the_rowid, SQLITE),
        CASE(test_a_tree_comes_back_in_any_order, SERVERS),
        CASE(test_one_bad_ring_does_not_cost_the_others, ALL),
        CASE(test_children_follow_their_parents, ALL),
        CASE(test_a_table_without_transactions, BOTH_MYSQL),
        CASE(test_a_malformed_row_or_schema_is_noticed, SQLITE),
        CASE(test_postgres_types_come_back, POSTGRES),
        CASE(test_postgres_encodings_come_back, POSTGRES),
        CASE(test_mysql_types_come_back, BOTH_MYSQL),
        CASE(test_mysql_character_sets_come_back, BOTH_MYSQL),
        CASE(test_enum_error_values_come_back, BOTH_MYSQL),
        CASE(test_characters_that_need_an_escape, SERVERS),
        CASE(test_sqlite_values_come_back, SQLITE),
        CASE(test_only_a_value_is_limited_by_the_packet, BOTH_MYSQL),
        CASE(test_added_and_reordered_columns, ALL),
        CASE(test_dropped_and_renamed_columns_need_options, ALL),
        CASE(test_needless_options_do_no_harm, ALL),
        CASE(test_a_renamed_table_needs_an_option, ALL),
        CASE(test_a_retyped_column_takes_what_is_not_changed, SERVERS),
        CASE(test_a_retyped_key_and_a_shorter_text, SERVERS),
        CASE(test_a_domain_that_changed_under_its_name, POSTGRES),
        CASE(test_a_trigger_that_ends_the_transaction_is_an_error, SQLITE),
        CASE(test_a_held_lock_or_a_lost_connection_is_an_error, SERVERS),
        CASE(test_another_affinity, SQLITE),
        CASE(test_another_character_set, BOTH_MYSQL),
        CASE(test_a_column_that_is_generated_now, ALL),
        CASE(test_another_primary_key, ALL),
        CASE(test_what_a_trigger_changes_is_repaired_or_taken_back, SERVERS),
        CASE(test_triggers_are_kept_from_firing, POSTGRES | SQLITE),
        CASE(test_constraints_hold_while_triggers_are_off, POSTGRES),
        CASE(test_a_trigger_that_drops_or_refuses_rows, SERVERS),
        CASE(test_a_full_text_index_is_kept_up_to_date, SQLITE),
    };
    return run_cases(cases, sizeof cases / sizeof cases[0], count > 1 ? argument[1] : nullptr);
}
