/* SPDX-License-Identifier: Apache-2.0 */
/* labels: core tsan threads=src/engine/worker/pool.c */
/* Erase and verify steps while an application writes: everything selected at the plan's moment
 * goes, later writes are reported, and the walk ends. */
#include "engine/worker/step_hand.h"

constexpr int ROWS = 30;
constexpr int BATCH = 10;
constexpr int BATCHES_MAX = 500;
constexpr int NEW_ID = 1000;

static void start(struct bed *b, struct hand *h, const char *more, void (*meddle)(struct hand *))
{
    make_bed(b, "none", 1, 1, ROWS);
    (void)put_drop(b, more);
    make_hand(h, b, BATCH);
    h->meddle = meddle;
    h->meddle_at = 1;
    take(h, LEASE_LONG_MS);
    MUST(b, begin(h));
}

static void end(struct hand *h)
{
    free_hand(h);
    free_bed(h->b);
}

static void hand_over(struct hand *h, enum dr_outcome outcome)
{
    finish(h, outcome);
    take(h, LEASE_LONG_MS);
    MUST(h->b, begin(h));
}

static void expect_old_rows_gone(const struct bed *b)
{
    for (int id = 0; id < ROWS; id++) {
        assert_false(dr_memory_has_row(b->name, ORDERS, "s1", id));
    }
}

static void change_row(struct hand *h, int64_t id, int64_t customer)
{
    char note[32];
    (void)snprintf(note, sizeof note, "version %u", h->asked);
    put_row_of(h->b, id, customer, note);
}

/* Under every batch: one new row behind the cursor, and a change to the previous new row. */
static void keep_writing(struct hand *h)
{
    assert_true(h->asked < BATCHES_MAX);
    change_row(h, NEW_ID + h->asked, -1);
    change_row(h, NEW_ID + h->asked - 1, -1);
    h->meddle_at++;
}

static void test_a_busy_range_ends_and_late_rows_are_reported(void **state)
{
    struct bed b;
    struct hand h;
    (void)state;
    start(&b, &h, nullptr, keep_writing);
    MUST(&b, all_batches(&h));
    expect_old_rows_gone(&b);
    hand_over(&h, DR_OUT_DONE);
    MUST(&b, all_batches(&h));
    assert_true(h.report.late > 0);
    assert_int_equal(h.report.late, rows_now(&b));
    end(&h);
}

static void test_a_busy_range_holds_up_the_drop(void **state)
{
    struct bed b;
    struct hand h;
    (void)state;
    start(&b, &h, ", \"drop_when_empty\": true", keep_writing);
    MUST(&b, all_batches(&h));
    expect_old_rows_gone(&b);
    hand_over(&h, DR_OUT_DONE);
    assert_int_equal(all_batches(&h), DR_CONFLICT);
    end(&h);
}

static void change_row_3_always(struct hand *h)
{
    keep_writing(h);
    change_row(h, 3, 3);
}

static void change_row_3_for_a_while(struct hand *h)
{
    keep_writing(h);
    if (h->asked < 12) {
        change_row(h, 3, 3);
    }
}

static void test_a_skipped_row_is_not_forgotten_by_this_holder_or_the_next(void **state)
{
    (void)state;
    for (int is_handed_over = 0; is_handed_over < 2; is_handed_over++) {
        struct bed b;
        struct hand h;
        start(&b, &h, nullptr, change_row_3_for_a_while);
        while (!h.report.is_done) {
            if (is_handed_over && h.asked < 12) {
                hand_over(&h, DR_OUT_RELEASE);
            }
            MUST(&b, one_batch(&h));
        }
        expect_old_rows_gone(&b);
        end(&h);
    }
}

static void test_an_old_row_that_cannot_be_erased_is_never_called_late(void **state)
{
    struct bed b;
    struct hand h;
    (void)state;
    start(&b, &h, nullptr, change_row_3_always);
    assert_int_equal(all_batches(&h), DR_CONFLICT);
    end(&h);
}

static void test_a_walk_that_is_interrupted_after_every_batch_ends(void **state)
{
    struct bed b;
    struct hand h;
    (void)state;
    start(&b, &h, nullptr, keep_writing);
    while (!h.report.is_done) {
        hand_over(&h, DR_OUT_RELEASE);
        MUST(&b, one_batch(&h));
    }
    expect_old_rows_gone(&b);
    end(&h);
}

static void move_last_row_to_the_front(struct hand *h)
{
    change_row(h, ROWS - 1, -1);
}

static void test_a_row_that_moves_behind_the_cursor_is_erased(void **state)
{
    struct bed b;
    struct hand h;
    (void)state;
    start(&b, &h, nullptr, move_last_row_to_the_front);
    MUST(&b, all_batches(&h));
    assert_int_equal(rows_now(&b), 0);
    end(&h);
}

/* Writes a batch of rows for each one erased; after the first pass they lie ahead of the cursor. */
static void outrun_the_walk(struct hand *h)
{
    assert_true(h->asked < BATCHES_MAX);
    for (int64_t i = 0; i < BATCH; i++) {
        int64_t id = (int64_t)h->asked * BATCH + i;
        change_row(h, NEW_ID + id, id - (int64_t)BATCH * BATCHES_MAX);
    }
    h->meddle_at++;
}

static void test_a_sweep_does_not_chase_a_fast_writer(void **state)
{
    struct bed b;
    struct hand h;
    (void)state;
    start(&b, &h, nullptr, outrun_the_walk);
    MUST(&b, all_batches(&h));
    expect_old_rows_gone(&b);
    end(&h);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_busy_range_ends_and_late_rows_are_reported),
        cmocka_unit_test(test_a_busy_range_holds_up_the_drop),
        cmocka_unit_test(test_a_skipped_row_is_not_forgotten_by_this_holder_or_the_next),
        cmocka_unit_test(test_an_old_row_that_cannot_be_erased_is_never_called_late),
        cmocka_unit_test(test_a_walk_that_is_interrupted_after_every_batch_ends),
        cmocka_unit_test(test_a_row_that_moves_behind_the_cursor_is_erased),
        cmocka_unit_test(test_a_sweep_does_not_chase_a_fast_writer),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
