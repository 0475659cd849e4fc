/* SPDX-License-Identifier: Apache-2.0 */
/* labels: core quick */
/* adapters/sqlite restores archives of format 1, counts identical rows, and notices a replaced
 * file.
 */
#include "adapters/sqlite_store_help.h"

static struct dr_value number(int64_t i)
{
    return (struct dr_value){.type = DR_V_INT, .i = i};
}

/* Three rows of a table t(a, b, c) with a hidden rowid, as version 0.2.0 archived them. */
static struct dr_batch *format_1_batch(int64_t first_rowid)
{
    static const char names[] = "ra\0b\0c";
    const struct dr_value shape = {.type = DR_V_TEXT, .data = names, .len = sizeof names};
    struct dr_batch *b = new_batch();
    for (int64_t i = 1; i <= 3; i++) {
        const struct dr_value row[] = {number(dr_value_hash(&shape)), number(first_rowid + i - 1),
                                       number(10 * i), number(100 * i), number(1000 * i)};
        struct dr_str key = {};
        struct dr_str value = {};
        dr_values_encode(&row[1], 1, &key);
        dr_values_encode(row, 5, &value);
        must(dr_batch_add(b, key.data, key.len, value.data, value.len, &err));
        dr_str_fini(&key);
        dr_str_fini(&value);
    }
    return b;
}

static void format_1_survives_reused_rowids_and_a_new_column(void **state)
{
    (void)state;
    void *s = open_fresh("f.db", "CREATE TABLE t(a, b, c, d DEFAULT 7);"
                                 "INSERT INTO t(a) VALUES(4), (5);");
    struct dr_range r = plain_range("main.t");
    struct dr_batch *b = format_1_batch(1);
    struct dr_tally t = {};
    must(ops->probe(s, &r, b, &t, &err));
    assert_int_equal(t.absent, 3);
    must(ops->restore(s, &r, b, &t, &err));
    assert_int_equal(t.restored, 3);
    must(ops->restore(s, &r, b, &t, &err));
    assert_int_equal(t.same, 3);
    assert_int_equal(ask_file("f.db", "SELECT count(*) FROM t"), 5);
    assert_int_equal(ask_file("f.db", "SELECT sum(a + b + c + d) FROM t"), 6681);
    dr_batch_destroy(b);
    ops->close(s);
}

static int64_t restore_frames(void *s, int64_t newest_rowid)
{
    struct dr_range r = plain_range("main.t");
    struct dr_tally t = {};
    for (int64_t rowid = newest_rowid; rowid > 0; rowid -= 3) {
        for (int i = 0; i < 2; i++) { /* a crash leaves a frame twice */
            struct dr_batch *b = format_1_batch(rowid);
            must(ops->restore(s, &r, b, &t, &err));
            dr_batch_destroy(b);
        }
    }
    return ask_file("f.db", "SELECT count(*) FROM t WHERE a = 10");
}

static void format_1_counts_identical_rows_over_its_frames(void **state)
{
    (void)state;
    void *s = open_fresh("f.db", "CREATE TABLE t(a, b, c);"
                                 "INSERT INTO t(a) VALUES(0), (0), (0), (0), (0), (0), (0), (0);");
    assert_int_equal(restore_frames(s, 7), 3);
    ops->close(s);
    change_file("f.db", "DELETE FROM t WHERE a = 0; VACUUM");
    s = open_store("f.db");
    assert_int_equal(restore_frames(s, 7), 3);
    ops->close(s);
    /* The purge was stopped before it reached the last copy. */
    s = open_fresh("f.db", "CREATE TABLE t(a, b, c);"
                           "INSERT INTO t(rowid, a, b, c) VALUES(10, 10, 100, 1000);");
    assert_int_equal(restore_frames(s, 7), 4);
    ops->close(s);
}

static void format_1_finds_its_columns_through_the_options(void **state)
{
    (void)state;
    void *s = open_fresh("f.db", "CREATE TABLE u(a, z)");
    struct dr_restore restore = {.fit = nullptr};
    struct dr_range r = plain_range("main.t");
    struct dr_batch *b = format_1_batch(1);
    struct dr_tally t = {};
    r.restore = &restore;
    must(ops->restore(s, &r, b, &t, &err));
    assert_int_equal(b->item[0].reject->cause, DR_REJECT_TABLE_MISSING);
    json_t *fit = json_pack("{s:{s:s}}", "rename_table", "t", "u");
    restore.fit = fit;
    must(ops->restore(s, &r, b, &t, &err));
    assert_int_equal(t.misfits, 3);
    assert_int_equal(b->item[0].reject->cause, DR_REJECT_COLUMNS_CHANGED);
    assert_int_equal(json_object_update_new(fit, json_pack("{s:[s], s:{s:s}}", "drop_column", "t.b",
                                                           "rename_column", "c", "z")),
                     0);
    must(ops->restore(s, &r, b, &t, &err));
    assert_int_equal(t.restored, 3);
    assert_int_equal(ask_file("f.db", "SELECT count(*) FROM u WHERE z = 100 * a"), 3);
    json_decref(fit);
    dr_batch_destroy(b);
    ops->close(s);
}

/* The expression takes only some of the identical rows, and each batch only some of those. */
static void identical_rows_come_back_as_many_as_they_were(void **state)
{
    (void)state;
    constexpr int BATCHES = 3;
    void *s = open_fresh("f.db", "CREATE TABLE t(a); INSERT INTO t VALUES(1), (1), (2), (1), (1),"
                                 " (2), (1), (1), (2);");
    struct dr_range r = plain_range("main.t");
    struct dr_batch *b[BATCHES];
    struct dr_tally t = {};
    r.spec = "{\"table\": \"t\", \"where\": \"rowid <= 6\"}";
    for (int i = 0; i < BATCHES; i++) {
        b[i] = new_batch();
        must(scan(s, &r, 2, true, i == 0 ? nullptr : &b[i - 1]->after, b[i]));
        change_file("f.db", "INSERT INTO t VALUES(3)"); /* so that each row is compared */
        must(ops->erase(s, &r, b[i], &t, &err));
        assert_tally(&t, 2, 0, 0);
    }
    for (int round = 0; round < 2; round++) {
        change_file("f.db", "VACUUM");
        for (int i = BATCHES - 1; i >= 0; i--) {
            must(ops->restore(s, &r, b[i], &t, &err));
            assert_int_equal(round == 0 ? t.restored : t.same, 2);
        }
    }
    assert_int_equal(ask_file("f.db", "SELECT count(*) FROM t WHERE a = 1"), 6);
    assert_int_equal(ask_file("f.db", "SELECT count(*) FROM t WHERE a = 2"), 3);
    for (int i = 0; i < BATCHES; i++) {
        dr_batch_destroy(b[i]);
    }
    ops->close(s);
}

static void a_replaced_file_has_another_history_and_gets_the_rows(void **state)
{
    (void)state;
    struct dr_store_identity before = {};
    struct dr_store_identity after = {};
    void *s = open_fresh("f.db", "CREATE TABLE t(a, b, c)");
    struct dr_range r = plain_range("main.t");
    struct dr_batch *b = format_1_batch(1);
    struct dr_tally t = {};
    must(ops->identify(s, "main", &before, &err));
    must(ops->restore(s, &r, b, &t, &err));
    change_file("backup.db", "CREATE TABLE t(a, b, c)");
    assert_int_equal(rename(in_folder("backup.db"), in_folder("f.db")), 0);
    must(ops->identify(s, "main", &after, &err));
    assert_string_not_equal(before.history, after.history);
    must(ops->restore(s, &r, b, &t, &err));
    assert_int_equal(ask_file("f.db", "SELECT count(*) FROM t"), 3);
    dr_batch_destroy(b);
    ops->close(s);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(format_1_survives_reused_rowids_and_a_new_column),
        cmocka_unit_test(format_1_counts_identical_rows_over_its_frames),
        cmocka_unit_test(format_1_finds_its_columns_through_the_options),
        cmocka_unit_test(identical_rows_come_back_as_many_as_they_were),
        cmocka_unit_test(a_replaced_file_has_another_history_and_gets_the_rows),
    };
    return cmocka_run_group_tests(tests, make_folder, remove_folder);
}
