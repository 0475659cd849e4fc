/* SPDX-License-Identifier: Apache-2.0 */
/* labels: tsan threads=src/shard_admin/parallel.c */
/* labels: threads=src/adapters/postgres_mysql/shard/shard_digest.c */
/* Copying and comparing with several targets, each in a thread of its own. This program is kept
 * short because ThreadSanitizer runs it too. */
#include "shard_admin/layout.h"
#include "sql/servers/shard_help.h"

static const char *const plain = "id BIGINT PRIMARY KEY, name VARCHAR(100), n INT";

/* Two targets, of which the second differs; and one that is made of something else. */
static void every_target_is_compared(void **state)
{
    struct dr_shard_id id = id_of("t_two");
    (void)state;
    for (int k = 0; k < KINDS; k++) {
        struct dr_budget b = budget_of(100);
        struct dr_cursor cursor = {};
        struct dr_store *to[] = {store[k][TARGET], store[k][SECOND]};
        struct dr_shard_compared one = {};
        for (int p = 0; p < PLACES; p++) {
            MUST(k, dr_shard_ensure(store[k][p], &id, plain, "", &err));
            sql_do(db[k][p], "INSERT INTO t_two VALUES (1, 'a', 1), (2, 'b', 2), (3, NULL, 3)");
        }
        MUST(k, dr_shard_compare(store[k][SOURCE], to, 2, &id, &b, &cursor, &one, &err));
        assert_true(one.is_end && !one.is_different && one.rows == 3);
        sql_do(db[k][SECOND], "UPDATE t_two SET name = '' WHERE id = 3");
        cursor = (struct dr_cursor){};
        b.items_max = 2;
        MUST(k, dr_shard_compare(store[k][SOURCE], to, 2, &id, &b, &cursor, &one, &err));
        assert_true(!one.is_end && !one.is_different && one.rows == 2);
        for (int i = 0; i < 2; i++) { /* the cursor stays where it is */
            MUST(k, dr_shard_compare(store[k][SOURCE], to, 2, &id, &b, &cursor, &one, &err));
            assert_true(one.is_end && one.is_different && one.rows == 1);
            assert_non_null(strstr(one.range, "(2)"));
        }
        MUST(k, dr_shard_drop(store[k][SECOND], &id, false, &err));
        GETS(k, dr_shard_compare(store[k][SOURCE], to, 2, &id, &b, &cursor, &one, &err),
             DR_NOT_FOUND);
        MUST(k, dr_shard_ensure(store[k][SECOND], &id, "id BIGINT PRIMARY KEY", "", &err));
        GETS(k, dr_shard_compare(store[k][SOURCE], to, 2, &id, &b, &cursor, &one, &err),
             DR_CONFLICT);
        drop_both(k, &id);
    }
}

/* One table at the source, and two shards on the other nodes. */
struct layouts {
    struct dr_shard_location location[PLACES];
    struct dr_shard_copies shard[PLACES];
    struct dr_shard_layout from, to;
};

static uint32_t route_by_digit(uint32_t shard_count, const char *key, size_t key_bytes)
{
    return (uint32_t)key[key_bytes - 1] % shard_count;
}

static void make_layouts(int k, const struct dr_shard_id *id, struct layouts *l)
{
    for (int p = 0; p < PLACES; p++) {
        MUST(k, dr_shard_ensure(store[k][p], id,
                                "id INT, tag VARCHAR(20), n INT, PRIMARY KEY (id, tag)", "", &err));
        l->location[p] = (struct dr_shard_location){.store = store[k][p], .id = *id};
        l->shard[p] = (struct dr_shard_copies){1, &l->location[p]};
    }
    l->from = (struct dr_shard_layout){1, &l->shard[SOURCE], route_by_digit};
    l->to = (struct dr_shard_layout){2, &l->shard[TARGET], route_by_digit};
    sql_do(db[k][SOURCE], "INSERT INTO t_lay VALUES (1, 'it''s?', 1), (2, '),(', 2), (3, '', 3), "
                          "(4, 'd', 4), (5, 'e', 5)");
    MUST(k, dr_shard_capture(store[k][SOURCE], id, true, &err));
}

static enum dr_code spread_all(const struct layouts *l)
{
    const struct dr_budget b = budget_of(100);
    struct dr_shard_spread x = {.from = &l->from, .to = &l->to, .budget = &b};
    return dr_shard_spread(&x, &(struct dr_cursor){}, &err);
}

enum verdict { SAME, LATE, DIFFERENT };

static enum verdict compare_all(int k, const struct layouts *l, uint64_t rows_max)
{
    struct dr_cursor cursor = {};
    struct dr_shard_compared seen = {};
    enum verdict verdict = SAME;
    while (!seen.is_end && verdict != DIFFERENT) {
        MUST(k, dr_shard_compare_layouts(&l->from, &l->to, rows_max, &cursor, &seen, &err));
        verdict = !seen.is_different ? verdict : seen.is_logged ? LATE : DIFFERENT;
    }
    return verdict;
}

static void a_logged_change_hides_no_other_difference(void **state)
{
    static const char *const damage[][2] = {
        {"UPDATE t_lay SET n = 0 WHERE id = 4", "UPDATE t_lay SET n = 4 WHERE id = 4"},
        {"DELETE FROM t_lay WHERE id = 4", "INSERT INTO t_lay VALUES (4, 'd', 4)"},
        {"INSERT INTO t_lay VALUES (2, 'x', 2)", "DELETE FROM t_lay WHERE tag = 'x'"}};
    const struct dr_shard_id id = id_of("t_lay");
    (void)state;
    for (int k = 0; k < KINDS; k++) {
        struct layouts l;
        make_layouts(k, &id, &l);
        MUST(k, spread_all(&l));
        assert_int_equal(compare_all(k, &l, 2), SAME);
        sql_do(db[k][SOURCE], "UPDATE t_lay SET n = 9 WHERE id < 3");
        sql_do(db[k][SOURCE], "DELETE FROM t_lay WHERE id = 3");
        sql_do(db[k][SOURCE], "INSERT INTO t_lay VALUES (6, 'f', 6)");
        for (size_t i = 0; i < sizeof damage / sizeof *damage; i++) {
            assert_int_equal(compare_all(k, &l, 2), LATE);
            assert_int_equal(compare_all(k, &l, 100), LATE);
            sql_do(db[k][TARGET], damage[i][0]);
            assert_int_equal(compare_all(k, &l, 2), DIFFERENT);
            assert_int_equal(compare_all(k, &l, 100), DIFFERENT);
            sql_do(db[k][TARGET], damage[i][1]);
        }
        drop_both(k, &id);
    }
}

static void a_failing_node_leaves_the_others_unwritten(void **state)
{
    const struct dr_shard_id id = id_of("t_lay");
    (void)state;
    for (int k = 0; k < KINDS; k++) {
        struct layouts l;
        make_layouts(k, &id, &l);
        MUST(k, dr_shard_drop(store[k][SECOND], &id, false, &err));
        GETS(k, spread_all(&l), DR_NOT_FOUND);
        assert_int_equal(sql_number(db[k][TARGET], "SELECT count(*) FROM t_lay"), 0);
        drop_both(k, &id);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(every_target_is_compared),
        cmocka_unit_test(a_logged_change_hides_no_other_difference),
        cmocka_unit_test(a_failing_node_leaves_the_others_unwritten)};
    return cmocka_run_group_tests(tests, start_places, stop_places);
}
