/* SPDX-License-Identifier: Apache-2.0 */
/* The points journal. A power cut is simulated by replaying it into a folder without shard files.
 */
#include "collections/cluster/shard_store_help.h"

constexpr int SHARDS = 4;

static void write_all(uint64_t number, uint64_t version, const char *doc)
{
    struct dr_err err = {};
    struct staged_write staged[SHARDS];
    const struct point_op op = op_of(number, version, doc);
    if (shop.set.journal == nullptr) {
        sql_must(dr_journal_open(&shop.set, shop.dir, &err), &err);
    }
    for (uint32_t i = 0; i < SHARDS; i++) {
        staged[i] = (struct staged_write){.rows = take(i), .op = &op, .count = 1};
        sql_must(dr_shard_stage(&staged[i], yes, nullptr, &err), &err);
    }
    sql_must(dr_shards_commit(&shop.set, staged, SHARDS, &err), &err);
    for (uint32_t i = 0; i < SHARDS; i++) {
        dr_shards_give(&shop.set, staged[i].rows);
    }
}

static void want_replayed(enum dr_code code, const char *rows)
{
    struct dr_err err = {};
    struct shop after = {.kind = KIND_FILE};
    new_dir(&after);
    open_shop(&after);
    assert_int_equal(dr_journal_open(&after.set, shop.dir, &err), code);
    for (uint32_t i = 0; code == DR_OK && i < SHARDS; i++) {
        struct shard_rows *r = nullptr;
        sql_must(dr_shards_take(&after.set, uuid_a, i, true, &r, &err), &err);
        want_all(r, rows);
        dr_shards_give(&after.set, r);
    }
    close_shop(&after);
    drop_dir(&after);
}

static void committed_writes_outlive_the_shard_files(void **state)
{
    (void)state;
    write_all(1, 10, "new");
    write_all(1, 5, "old");
    write_all(2, 11, nullptr);
    want_replayed(DR_OK, N1 ":10:new;" N2 ":11:-;");
}

static void rows_of_a_removed_shard_do_not_come_back(void **state)
{
    (void)state;
    write_all(1, 10, "refused");
    assert_true(dr_shards_remove(&shop.set, uuid_a, 0));
    write_all(2, 11, "later");
    want_replayed(DR_OK, N2 ":11:later;");
}

static void a_clean_stop_leaves_nothing_to_replay(void **state)
{
    (void)state;
    write_all(1, 10, "a");
    close_shop(&shop);
    want_replayed(DR_OK, "");
}

#ifdef DROVER_FAULTS
static void a_replay_that_fails_keeps_the_records(void **state)
{
    (void)state;
    write_all(1, 10, "a");
    dr_fault_arm("cluster.shard.statement@3=error");
    want_replayed(DR_IO, nullptr);
    dr_fault_arm(nullptr);
    want_replayed(DR_OK, N1 ":10:a;");
}
#endif

int main(void)
{
    const struct CMUnitTest tests[] = {
        PROMISE(committed_writes_outlive_the_shard_files),
        PROMISE(rows_of_a_removed_shard_do_not_come_back),
        PROMISE(a_clean_stop_leaves_nothing_to_replay),
#ifdef DROVER_FAULTS
        PROMISE(a_replay_that_fails_keeps_the_records),
#endif
    };
    return run_kind(KIND_FILE, tests, sizeof tests / sizeof tests[0]);
}
