/* SPDX-License-Identifier: Apache-2.0 */
/* labels: core quick */
/* The promises of adapters/sqlite that are its own: rows come back bit for bit, what changed is
 * left alone, failures are told apart. tests/conform has what all stores share. */
#include "adapters/sqlite_store_help.h"

/* ---- round trips ---- */

static const char *const rows_of_all_types =
    "INSERT INTO t(a, b) VALUES(1, NULL), (2, -9223372036854775808), (3, 9223372036854775807),"
    "(4, 0.1), (5, -9e999), (6, 9e999), (7, 1e300), (8, ''), (9, x''), (10, 'plain'),"
    "(11, CAST(x'fffe00c3' AS TEXT)), (12, x'00ff00'), (13, 'q\"uote'), (14, 5e-324),"
    "(15, CAST(x'61006200' AS TEXT)), (16, 9007199254740993), (17, -0.0), (18, zeroblob(70000));";

static const struct {
    const char *create;
    const char *dump;
} shapes[] = {
    {"CREATE TABLE t(a, b)", "rowid, * FROM t ORDER BY rowid"},
    {"CREATE TABLE t(b, a INTEGER PRIMARY KEY)", "* FROM t ORDER BY a"},
    {"CREATE TABLE t(a INTEGER PRIMARY KEY DESC, b)", "rowid, * FROM t ORDER BY rowid"},
    {"CREATE TABLE t(a INTEGER PRIMARY KEY AUTOINCREMENT, b)", "* FROM t ORDER BY a"},
    {"CREATE TABLE t(b, a PRIMARY KEY) WITHOUT ROWID", "* FROM t ORDER BY a"},
    {"CREATE TABLE t(a, b, c DEFAULT 'x' COLLATE NOCASE, PRIMARY KEY(c, a DESC)) WITHOUT ROWID",
     "* FROM t ORDER BY a"},
    {"CREATE TABLE t(a, b, rowid DEFAULT 'no')", "oid, * FROM t ORDER BY oid"},
    {"CREATE TABLE t(a, b, ROWID, _RowId_ TEXT)", "oid, * FROM t ORDER BY oid"},
    {"CREATE TABLE t(a INTEGER PRIMARY KEY, b, rowid, _rowid_, oid)", "* FROM t ORDER BY a"},
    {"CREATE TABLE t(a, b, g AS (a + 1), s AS (b || 'x') STORED)",
     "rowid, * FROM t ORDER BY rowid"},
    {"CREATE TABLE t(a, \"we\"\"ird, [name]\" DEFAULT 5, b)", "rowid, * FROM t ORDER BY rowid"},
    {"CREATE TABLE t(a INT, b ANY) STRICT", "rowid, * FROM t ORDER BY rowid"},
};

static void erase_and_restore(void *s, const char *dump, struct dr_batch *b)
{
    struct dr_range r = plain_range("main.t");
    struct dr_tally t = {};
    char *before = dump_table("f.db", dump);
    must(ops->erase(s, &r, b, &t, &err));
    assert_tally(&t, b->count, 0, 0);
    assert_int_equal(ask_file("f.db", "SELECT count(*) FROM t"), 0);
    must(ops->erase(s, &r, b, &t, &err));
    assert_tally(&t, 0, b->count, 0);
    must(ops->probe(s, &r, b, &t, &err));
    assert_int_equal(t.absent, b->count);
    must(ops->restore(s, &r, b, &t, &err));
    assert_int_equal(t.restored, b->count);
    must(ops->restore(s, &r, b, &t, &err));
    assert_int_equal(t.same, b->count);
    must(ops->probe(s, &r, b, &t, &err));
    assert_int_equal(t.same, b->count);
    char *after = dump_table("f.db", dump);
    assert_string_equal(before, after);
    dr_free(before);
    dr_free(after);
}

static void rows_of_every_shape_come_back_bit_for_bit(void **state)
{
    (void)state;
    for (size_t i = 0; i < sizeof shapes / sizeof shapes[0]; i++) {
        char sql[2000];
        (void)snprintf(sql, sizeof sql, "%s;%s", shapes[i].create, rows_of_all_types);
        void *s = open_fresh("f.db", sql);
        struct dr_range r = plain_range("main.t");
        struct dr_batch *marked = new_batch(); /* unchanged since it was read */
        must(scan(s, &r, 100, true, nullptr, marked));
        assert_int_equal(marked->count, 18);
        assert_true(marked->is_end);
        struct dr_batch *all = scan_all(s, &r, true); /* compared row by row */
        assert_int_equal(all->count, 18);
        for (int k = 0; k < 18; k++) {
            assert_int_equal(all->item[k].value_len, marked->item[k].value_len);
            assert_memory_equal(all->item[k].value, marked->item[k].value, all->item[k].value_len);
        }
        erase_and_restore(s, shapes[i].dump, marked);
        erase_and_restore(s, shapes[i].dump, all);
        dr_batch_destroy(marked);
        dr_batch_destroy(all);
        ops->close(s);
    }
}

static void rows_whose_rowid_cannot_be_named_are_refused(void **state)
{
    (void)state;
    void *s = open_fresh("f.db", "CREATE TABLE t(rowid, _rowid_, oid);"
                                 "CREATE VIEW v AS SELECT 1 AS one;");
    struct dr_batch *b = new_batch();
    struct dr_range r = plain_range("main.t");
    assert_int_equal(scan(s, &r, 1, true, nullptr, b), DR_UNSUPPORTED);
    assert_has(err.msg, "_rowid_");
    r.collection = "main.v";
    assert_int_equal(scan(s, &r, 1, true, nullptr, b), DR_UNSUPPORTED);
    dr_batch_destroy(b);
    ops->close(s);
}

static void rows_of_2000_columns_come_back(void **state)
{
    (void)state;
    struct dr_str sql;
    dr_str_init(&sql);
    dr_str_add(&sql, "CREATE TABLE t(a, b");
    for (int i = 2; i < 2000; i++) {
        dr_str_addf(&sql, ", c%d DEFAULT %d", i, i);
    }
    dr_str_add(&sql, ");");
    dr_str_add(&sql, rows_of_all_types);
    void *s = open_fresh("f.db", dr_str_text(&sql));
    dr_str_fini(&sql);
    struct dr_range r = plain_range("main.t");
    struct dr_batch *b = new_batch();
    must(scan(s, &r, 100, true, nullptr, b));
    assert_int_equal(b->count, 18);
    erase_and_restore(s, "* FROM t ORDER BY rowid", b);
    dr_batch_destroy(b);
    ops->close(s);
}

/* ---- what changed is left alone ---- */

static void change_and_erase(const char *journal)
{
    char sql[300];
    (void)snprintf(sql, sizeof sql,
                   "PRAGMA journal_mode=%s;"
                   "CREATE TABLE t(a INTEGER PRIMARY KEY, b, c AS (b || '!'));"
                   "INSERT INTO t VALUES(1, 'x'), (2, 'x'), (3, 'x'), (4, 'x'), (5, "
                   "'x'), (6, 'x');",
                   journal);
    void *s = open_fresh("f.db", sql);
    struct dr_range r = plain_range("main.t");
    struct dr_batch *b = new_batch();
    struct dr_tally t = {};
    must(scan(s, &r, 100, true, nullptr, b));
    change_file("f.db", "UPDATE t SET b = 'y' WHERE a = 2; DELETE FROM t WHERE a = 3;"
                        "INSERT INTO t VALUES(7, 'new');");
    must(ops->probe(s, &r, b, &t, &err));
    assert_int_equal(t.same, 4);
    assert_int_equal(t.changed, 1);
    assert_int_equal(t.absent, 1);
    must(ops->erase(s, &r, b, &t, &err));
    assert_tally(&t, 4, 1, 1);
    assert_int_equal(ask_file("f.db", "SELECT sum(a) FROM t"), 9);
    /* Without values: what the filter, on a generated column here, no longer selects. */
    change_file("f.db", "INSERT INTO t VALUES(10, 'x'), (11, 'x');");
    struct dr_value v = {.type = DR_V_TEXT, .data = "x!", .len = 2};
    struct dr_filter f = {.term_count = 1, .term = {{"c", DR_F_EQ, 1, &v}}};
    r.filter = &f;
    must(scan(s, &r, 100, false, nullptr, b));
    assert_int_equal(b->count, 2);
    assert_null(b->item[0].value);
    change_file("f.db", "UPDATE t SET b = 'y' WHERE a = 11");
    must(ops->erase(s, &r, b, &t, &err));
    assert_tally(&t, 1, 0, 1);
    dr_batch_destroy(b);
    ops->close(s);
}

static void changed_rows_are_left_alone(void **state)
{
    (void)state;
    change_and_erase("DELETE");
    change_and_erase("WAL");
}

/* Marks tell the state of one table's file only; the rowids here are the same in both. */
static void a_batch_of_another_table_erases_nothing(void **state)
{
    (void)state;
    void *s = open_fresh("f.db", "CREATE TABLE t(a); CREATE TABLE u(a);"
                                 "INSERT INTO t VALUES(1), (2); INSERT INTO u VALUES(3), (4);");
    struct dr_range r = plain_range("main.t");
    struct dr_batch *b = new_batch();
    struct dr_tally t = {};
    must(scan(s, &r, 100, true, nullptr, b));
    r.collection = "main.u";
    must(ops->erase(s, &r, b, &t, &err));
    assert_tally(&t, 0, 0, 2);
    dr_batch_destroy(b);
    ops->close(s);
}

/* A batch of unchanged rows may be deleted by intervals: never what is not of it. */
static void rows_between_those_of_a_batch_stay(void **state)
{
    (void)state;
    void *s = open_fresh("f.db", "CREATE TABLE t(a INTEGER PRIMARY KEY, b);"
                                 "WITH RECURSIVE g(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM g "
                                 "WHERE n < 300) INSERT INTO t SELECT n, n % 10 < 7 FROM g;"
                                 "INSERT INTO t VALUES(9223372036854775807, 1),"
                                 "(-9223372036854775808, 1), (-9223372036854775807, 1);");
    struct dr_value v = {.type = DR_V_INT, .i = 1};
    struct dr_filter f = {.term_count = 1, .term = {{"b", DR_F_EQ, 1, &v}}};
    struct dr_range r = plain_range("main.t");
    struct dr_batch *b = new_batch();
    struct dr_tally t = {};
    r.filter = &f;
    must(scan(s, &r, 1000, true, nullptr, b));
    assert_int_equal(b->count, 213);
    must(ops->erase(s, &r, b, &t, &err));
    assert_tally(&t, 213, 0, 0);
    assert_int_equal(ask_file("f.db", "SELECT count(*) FROM t WHERE b = 0"), 90);
    assert_int_equal(ask_file("f.db", "SELECT count(*) FROM t WHERE b = 1"), 0);
    dr_batch_destroy(b);
    ops->close(s);
}

/* Erases three rows into `b`, from a table whose constraints would replace other rows. */
static void *open_and_erase(struct dr_batch *b)
{
    void *s = open_fresh("f.db", "CREATE TABLE t(a INTEGER PRIMARY KEY ON CONFLICT REPLACE,"
                                 " b UNIQUE ON CONFLICT REPLACE);"
                                 "INSERT INTO t VALUES(1, 'x'), (2, 'y'), (3, 'z');");
    struct dr_range r = plain_range("main.t");
    struct dr_tally t = {};
    must(scan(s, &r, 100, true, nullptr, b));
    must(ops->erase(s, &r, b, &t, &err));
    return s;
}

static void restoring_leaves_others_alone(void **state)
{
    (void)state;
    struct dr_range r = plain_range("main.t");
    struct dr_batch *b = new_batch();
    struct dr_tally t = {};
    void *s = open_and_erase(b);
    change_file("f.db", "INSERT INTO t VALUES(1, 'other'), (9, 'y');");
    must(ops->restore(s, &r, b, &t, &err));
    assert_int_equal(t.restored, 1);
    assert_int_equal(t.conflicts, 2);
    assert_int_equal(ask_file("f.db", "SELECT count(*) FROM t WHERE b IN ('other', 'y')"), 2);
    dr_batch_destroy(b);
    ops->close(s);
}

static void rows_come_back_while_the_table_has_their_columns(void **state)
{
    (void)state;
    struct dr_range r = plain_range("main.t");
    struct dr_batch *b = new_batch();
    struct dr_tally t = {};
    void *s = open_and_erase(b);
    must(ops->restore(s, &r, b, &t, &err)); /* the store now knows the old columns */
    change_file("f.db", "DELETE FROM t; ALTER TABLE t ADD COLUMN c;");
    must(ops->restore(s, &r, b, &t, &err));
    assert_int_equal(t.restored, 3);
    change_file("f.db", "DROP TABLE t; CREATE TABLE t(a INTEGER PRIMARY KEY);");
    must(ops->restore(s, &r, b, &t, &err));
    assert_int_equal(t.misfits, 3);
    assert_int_equal(b->item[0].reject->cause, DR_REJECT_COLUMNS_CHANGED);
    change_file("f.db", "DROP TABLE t;");
    must(ops->restore(s, &r, b, &t, &err));
    assert_int_equal(t.misfits, 3);
    assert_int_equal(b->item[0].reject->cause, DR_REJECT_TABLE_MISSING);
    dr_batch_destroy(b);
    ops->close(s);
}

static void restoring_never_lowers_a_sequence(void **state)
{
    (void)state;
    void *s = open_fresh("f.db", "CREATE TABLE t(a INTEGER PRIMARY KEY AUTOINCREMENT, b);"
                                 "INSERT INTO t VALUES(1, 1), (70, 1);");
    struct dr_range r = plain_range("main.t");
    struct dr_batch *b = new_batch();
    struct dr_tally t = {};
    must(scan(s, &r, 1, true, nullptr, b));
    must(ops->erase(s, &r, b, &t, &err));
    must(ops->restore(s, &r, b, &t, &err));
    assert_int_equal(ask_file("f.db", "SELECT seq FROM sqlite_sequence"), 70);
    dr_batch_destroy(b);
    ops->close(s);
}

static void triggers_refuse_an_erase_but_not_a_restore(void **state)
{
    (void)state;
    void *s = open_fresh("f.db", "CREATE TABLE t(a); CREATE TABLE u(a); INSERT INTO t VALUES(1);");
    struct dr_range r = plain_range("main.t");
    struct dr_batch *b = new_batch();
    struct dr_tally t = {};
    must(scan(s, &r, 9, true, nullptr, b));
    change_file("f.db", "CREATE TRIGGER g AFTER DELETE ON T BEGIN DELETE FROM u; END");
    assert_int_equal(ops->erase(s, &r, b, &t, &err), DR_REFUSED);
    change_file("f.db", "DELETE FROM t");
    must(ops->restore(s, &r, b, &t, &err));
    assert_int_equal(ask_file("f.db", "SELECT count(*) FROM t"), 1);
    dr_batch_destroy(b);
    ops->close(s);
}

static void a_changed_layout_erases_nothing(void **state)
{
    (void)state;
    void *s = open_sharded("range", "[\"a\"]",
                           "CREATE TABLE \"d.t\"(a, b); INSERT INTO \"d.t\" VALUES(1, 1);");
    struct dr_range r = {.node = "s1", .collection = "d.t", .access = DR_BY_SCAN, .epoch = 7};
    struct dr_batch *b = new_batch();
    struct dr_tally t = {};
    uint64_t epoch = 0;
    must(scan(s, &r, 9, true, nullptr, b));
    change_file("layout.db", "UPDATE drover_collections SET epoch = 8");
    assert_int_equal(ops->erase(s, &r, b, &t, &err), DR_STALE);
    assert_tally(&t, 0, 0, 0);
    assert_int_equal(ask_file("s1.db", "SELECT count(*) FROM \"d.t\""), 1);
    must(ops->epoch(s, "d.t", &epoch, &err));
    assert_int_equal(epoch, 8);
    change_file("layout.db", "DELETE FROM drover_collections");
    assert_int_equal(ops->epoch(s, "d.t", &epoch, &err), DR_NOT_FOUND);
    dr_batch_destroy(b);
    ops->close(s);
}

static void a_wrong_hash_stops_the_walk(void **state)
{
    (void)state;
    static const char *const lies[] = {"h + 1", "NULL", "'text'", "CAST(h AS BLOB)"};
    for (size_t i = 0; i < sizeof lies / sizeof lies[0]; i++) {
        struct dr_value user = {.type = DR_V_TEXT, .data = "u", .len = 1};
        char sql[300];
        (void)snprintf(sql, sizeof sql,
                       "CREATE TABLE \"d.t\"(id INTEGER PRIMARY KEY, a, h INTEGER);"
                       "INSERT INTO \"d.t\" VALUES(42, 'u', %" PRId64 ");",
                       dr_value_hash(&user));
        void *s = open_sharded("hashed", "[\"a\"]", sql);
        struct dr_range r = {.node = "s1",
                             .collection = "d.t",
                             .access = DR_BY_SHARD_HASHED,
                             .key_count = 1,
                             .key = {"a"},
                             .epoch = 7};
        struct dr_batch *b = new_batch();
        must(scan(s, &r, 9, true, nullptr, b));
        assert_int_equal(b->count, 1);
        (void)snprintf(sql, sizeof sql, "UPDATE \"d.t\" SET h = %s", lies[i]);
        change_file("s1.db", sql);
        assert_int_equal(scan(s, &r, 9, true, nullptr, b), DR_CORRUPT);
        assert_has(err.msg, "node s1");
        assert_has(err.msg, "d.t");
        assert_has(err.msg, "row 42");
        dr_batch_destroy(b);
        ops->close(s);
    }
}

/* ---- limits ---- */

static void *open_thousand_rows(void)
{
    return open_fresh("f.db", "CREATE TABLE t(a INTEGER PRIMARY KEY, b);"
                              "WITH RECURSIVE g(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM g "
                              "WHERE n < 1000) INSERT INTO t SELECT n, zeroblob(100) FROM g;");
}

static void a_batch_keeps_to_its_bytes(void **state)
{
    (void)state;
    void *s = open_thousand_rows();
    struct dr_range r = plain_range("main.t");
    struct dr_batch *b = new_batch();
    struct dr_budget budget = {
        .items_max = 1000, .bytes_max = 1, .ms_max = 60000, .with_values = true};
    must(ops->scan(s, &r, &budget, nullptr, b, &err));
    assert_int_equal(b->count, 1); /* one is always allowed */
    assert_false(b->is_end);
    budget.bytes_max = 1500;
    dr_batch_reset(b);
    must(ops->scan(s, &r, &budget, nullptr, b, &err));
    assert_in_range(b->bytes, 1300, 1500);
    dr_batch_destroy(b);
    ops->close(s);
}

static void a_batch_keeps_to_its_time(void **state)
{
    (void)state;
    void *s = open_thousand_rows();
    struct dr_range r = plain_range("main.t");
    struct dr_batch *b = new_batch();
    struct dr_budget budget = {
        .items_max = 1000, .bytes_max = UINT64_MAX, .ms_max = 0, .with_values = true};
    must(ops->scan(s, &r, &budget, nullptr, b, &err));
    assert_int_equal(b->count, 64); /* the clock is asked every 64 rows */
    dr_batch_destroy(b);
    ops->close(s);
}

static void the_last_cursor_gives_no_more_rows_and_a_cut_one_is_refused(void **state)
{
    (void)state;
    void *s = open_thousand_rows();
    struct dr_range r = plain_range("main.t");
    struct dr_batch *b = new_batch();
    struct dr_budget budget = {
        .items_max = 1000, .bytes_max = UINT64_MAX, .ms_max = 60000, .with_values = true};
    must(ops->scan(s, &r, &budget, nullptr, b, &err));
    assert_int_equal(b->count, 1000);
    assert_true(b->is_end);
    struct dr_cursor end = b->after;
    dr_batch_reset(b);
    must(ops->scan(s, &r, &budget, &end, b, &err));
    assert_int_equal(b->count, 0);
    assert_true(b->is_end);
    end.len--;
    assert_int_equal(scan(s, &r, 9, true, &end, b), DR_CORRUPT);
    dr_batch_destroy(b);
    ops->close(s);
}

static void a_key_that_is_too_long_for_a_cursor_is_refused(void **state)
{
    (void)state;
    struct dr_range r = plain_range("main.t");
    struct dr_batch *b = new_batch();
    void *s = open_fresh("f.db", "CREATE TABLE t(a, b PRIMARY KEY) WITHOUT ROWID;"
                                 "INSERT INTO t VALUES(1, zeroblob(20000));");
    assert_int_equal(scan(s, &r, 9, true, nullptr, b), DR_UNSUPPORTED);
    assert_has(err.msg, "20");
    dr_batch_destroy(b);
    ops->close(s);
}

/* ---- failures ---- */

static void the_outcome_of_a_failure_is_told_apart(void **state)
{
    (void)state;
    static const struct {
        const char *fault;
        enum dr_code rc;
        int64_t left;
    } rows[] = {{"store.sqlite.erase.begun=error", DR_IO, 2},
                {"store.sqlite.erase.deleted=full", DR_FULL, 2},
                {"store.sqlite.erase.committed=error", DR_UNKNOWN, 0},
                {"store.sqlite.restore.begun=error", DR_IO, 0},
                {"store.sqlite.restore.inserted=full", DR_FULL, 0},
                {"store.sqlite.restore.committed=error", DR_UNKNOWN, 2}};
    void *s = open_fresh("f.db", "CREATE TABLE t(a); INSERT INTO t VALUES(1), (2);");
    struct dr_range r = plain_range("main.t");
    struct dr_batch *b = new_batch();
    struct dr_tally t = {};
    must(scan(s, &r, 9, true, nullptr, b));
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        dr_fault_arm(rows[i].fault);
        enum dr_code rc = i < 3 ? ops->erase(s, &r, b, &t, &err) : ops->restore(s, &r, b, &t, &err);
        dr_fault_arm(nullptr);
        assert_int_equal(rc, rows[i].rc);
        assert_int_equal(ask_file("f.db", "SELECT count(*) FROM t"), rows[i].left);
    }
    dr_batch_destroy(b);
    ops->close(s);
}

/* Calls each function of the store, and returns the first failure. */
static enum dr_code call_everything(void *s, struct dr_survey *got, struct dr_batch *b)
{
    struct dr_value v[] = {{.type = DR_V_INT, .i = 1}, {.type = DR_V_INT, .i = 2}};
    struct dr_filter f = {.term_count = 1, .term = {{"b", DR_F_IN, 2, v}}};
    struct dr_range r = {.node = "s1",
                         .collection = "d.t",
                         .access = DR_BY_SHARD_RANGE,
                         .key_count = 1,
                         .key = {"a"},
                         .filter = &f,
                         .epoch = 7};
    struct dr_budget budget = {
        .items_max = 100, .bytes_max = UINT64_MAX, .ms_max = 60000, .with_values = true};
    struct dr_tally t = {};
    uint64_t n = 0;
    DR_TRY(ops->survey(s, "d", &f, got, &err));
    DR_TRY(ops->count(s, &r, &n, &err));
    DR_TRY(ops->scan(s, &r, &budget, nullptr, b, &err));
    for (int round = 0; round < 2; round++) {
        DR_TRY(ops->erase(s, &r, b, &t, &err));
        DR_TRY(ops->restore(s, &r, b, &t, &err));
    }
    DR_TRY(ops->probe(s, &r, b, &t, &err));
    DR_TRY(run_command(s, "s1", "CREATE TABLE u(a); DROP TABLE u", &err));
    assert_int_equal(n, 3);
    assert_int_equal(t.same, 3);
    return DR_OK;
}

/* Returns DR_NOMEM wherever memory was short. */
static enum dr_code do_everything(const char *url)
{
    struct dr_survey got = {.arena = dr_arena_create(4096)};
    struct dr_batch *b = nullptr;
    void *s = nullptr;
    enum dr_code rc = ops->open(url, &s, &err);
    if (rc != DR_OK) {
        goto out;
    }
    rc = dr_batch_create(&b, &err);
    if (rc != DR_OK) {
        goto out;
    }
    rc = call_everything(s, &got, b);
out:
    dr_batch_destroy(b);
    dr_arena_destroy(got.arena);
    ops->close(s);
    return rc;
}

static void short_memory_fails_cleanly_anywhere(void **state)
{
    (void)state;
    char url[200];
    ops->close(open_sharded("range", "[\"a\"]",
                            "CREATE TABLE \"d.t\"(a, b); CREATE INDEX i ON \"d.t\"(a);"
                            "INSERT INTO \"d.t\" VALUES(1, 1), (2, 2), (NULL, 1), (4, 4);"));
    (void)snprintf(url, sizeof url, "sqlite:%s", in_folder("layout.db"));
    must(do_everything(url));
    enum dr_code rc = DR_NOMEM;
    for (uint64_t n = 1; rc != DR_OK; n++) {
        (void)dr_mem_fail_at(n);
        rc = do_everything(url);
        (void)dr_mem_fail_at(0);
        assert_true(rc == DR_OK || rc == DR_NOMEM);
        /* Cut short before a restore, rows are gone; the next round starts whole again. */
        change_file("s1.db", "DELETE FROM \"d.t\"; INSERT INTO \"d.t\" VALUES(1, 1), (2, 2),"
                             " (NULL, 1), (4, 4);");
    }
    assert_int_equal(ask_file("s1.db", "SELECT count(*) FROM \"d.t\""), 4);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(rows_of_every_shape_come_back_bit_for_bit),
        cmocka_unit_test(rows_whose_rowid_cannot_be_named_are_refused),
        cmocka_unit_test(rows_of_2000_columns_come_back),
        cmocka_unit_test(changed_rows_are_left_alone),
        cmocka_unit_test(a_batch_of_another_table_erases_nothing),
        cmocka_unit_test(rows_between_those_of_a_batch_stay),
        cmocka_unit_test(restoring_leaves_others_alone),
        cmocka_unit_test(rows_come_back_while_the_table_has_their_columns),
        cmocka_unit_test(restoring_never_lowers_a_sequence),
        cmocka_unit_test(triggers_refuse_an_erase_but_not_a_restore),
        cmocka_unit_test(a_changed_layout_erases_nothing),
        cmocka_unit_test(a_wrong_hash_stops_the_walk),
        cmocka_unit_test(a_batch_keeps_to_its_bytes),
        cmocka_unit_test(a_batch_keeps_to_its_time),
        cmocka_unit_test(the_last_cursor_gives_no_more_rows_and_a_cut_one_is_refused),
        cmocka_unit_test(a_key_that_is_too_long_for_a_cursor_is_refused),
        cmocka_unit_test(the_outcome_of_a_failure_is_told_apart),
        cmocka_unit_test(short_memory_fails_cleanly_anywhere),
    };
    return cmocka_run_group_tests(tests, make_folder, remove_folder);
}
