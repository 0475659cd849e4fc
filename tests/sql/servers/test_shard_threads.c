/* SPDX-License-Identifier: Apache-2.0 */
/* Comparing a shard with several targets, each in a thread of its own. This program is kept short
 * because ThreadSanitizer runs it too. */
#include "sql/servers/shard_help.h"

static const char *const plain = "id BIGINT PRIMARY KEY, name VARCHAR(100), n INT";

/* Two targets, of which the second differs; and one that is made of something else. */
static void every_target_is_compared(void **state)
{
    struct dr_shard_id id = id_of("t_two");
    (void)state;
    for (int k = 0; k < KINDS; k++) {
        struct dr_budget b = budget_of(100);
        struct dr_cursor cursor = {0};
        struct dr_store *to[] = {store[k][TARGET], store[k][SECOND]};
        struct dr_shard_compared one = {0};
        for (int p = 0; p < PLACES; p++) {
            MUST(k, dr_shard_ensure(store[k][p], &id, plain, "", &err));
            sql_do(db[k][p], "INSERT INTO t_two VALUES (1, 'a', 1), (2, 'b', 2), (3, NULL, 3)");
        }
        MUST(k, dr_shard_compare(store[k][SOURCE], to, 2, &id, &b, &cursor, &one, &err));
        assert_true(one.is_end && !one.is_different && one.rows == 3);
        sql_do(db[k][SECOND], "UPDATE t_two SET name = '' WHERE id = 3");
        cursor = (struct dr_cursor){0};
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

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(every_target_is_compared)};
    return cmocka_run_group_tests(tests, start_places, stop_places);
}
