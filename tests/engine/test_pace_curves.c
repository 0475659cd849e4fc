/* SPDX-License-Identifier: Apache-2.0 */
/* labels: core quick */
/* Both controllers of the batch size against cost curves: batches never collapse under a fixed
 * cost, and do not outgrow their target without one. */
#include <math.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include "engine/worker/worker_private.h"

constexpr int SEEDS = 50;
constexpr int64_t TARGET_MS = 500;
constexpr int SETTLING = 40;
constexpr int MEASURED = 200;

/* A batch of n items takes fixed_ms + item_ms * n + square_ms * n * n. */
struct curve {
    double fixed_ms, item_ms, square_ms;
    double noise;     /* the time varies by up to this share, in both directions */
    double stalls;    /* the share of batches that take three seconds longer */
    bool reads_ahead; /* a new size applies one batch later */
};

struct run {
    struct dr_pace pace;
    struct dr_tuning tuning;
    unsigned short seed[3];
    uint64_t items_ahead;
    uint64_t spread; /* as in dr_batch_timing */
    /* of the last call of `work`; the times are without noise */
    double mean_items, mean_ms, longest_ms;
    unsigned named; /* batches after which an overhead was named */
};

static struct run start(unsigned seed, bool is_yielding)
{
    struct run r = {.seed = {7, (unsigned short)seed, 9}};
    dr_tuning_default(&r.tuning);
    r.tuning.batch_items_max = 1000000;
    dr_pace_yield(&r.pace, &r.tuning, is_yielding);
    r.items_ahead = dr_pace_items(&r.pace, &r.tuning);
    return r;
}

static void note(struct run *r, uint64_t items, double ms)
{
    if (r->pace.is_yielding) {
        const struct dr_batch_timing batch = {
            .items = items, .spread = r->spread, .was_full = true, .ms = ms};
        r->pace.items = dr_yield_next(&r->pace.yield, &r->tuning, &batch).items;
    } else {
        dr_pace_note(&r->pace, &r->tuning, items, ms, true);
    }
}

static void work(struct run *r, struct curve c, unsigned batches)
{
    r->mean_items = r->mean_ms = r->longest_ms = 0;
    r->named = 0;
    for (unsigned i = 0; i < batches; i++) {
        const uint64_t asked = dr_pace_items(&r->pace, &r->tuning);
        const uint64_t items = c.reads_ahead ? r->items_ahead : asked;
        const double n = (double)items;
        const double ms = c.fixed_ms + c.item_ms * n + c.square_ms * n * n;
        const double noise_ms = ms * c.noise * (2 * erand48(r->seed) - 1);
        const double stall_ms = erand48(r->seed) < c.stalls ? 3000 : 0;
        note(r, items, ms + noise_ms + stall_ms);
        r->items_ahead = asked;
        r->mean_items += n / batches;
        r->mean_ms += ms / batches;
        r->longest_ms = fmax(r->longest_ms, ms);
        r->named += dr_pace_overhead(&r->pace, &r->tuning) == DR_OVERHEAD_WORK;
    }
}

static void settle(struct run *r, struct curve c)
{
    work(r, c, SETTLING);
    work(r, c, MEASURED);
}

static struct run settled(struct curve c, unsigned seed, bool is_yielding)
{
    struct run r = start(seed, is_yielding);
    settle(&r, c);
    return r;
}

/* The percentage of the time that is spent on items. */
static long useful(const struct run *r, struct curve c)
{
    return lround(100 * (1 - c.fixed_ms / r->mean_ms));
}

static void test_no_fixed_cost_makes_batches_collapse(void **state)
{
    for (int fixed_ms = 10; fixed_ms < 20000; fixed_ms += 10 + fixed_ms / 25) {
        for (int item_us = 10; item_us <= 10000; item_us *= 10) {
            const struct curve c = {.fixed_ms = fixed_ms, .item_ms = item_us / 1000.0};
            const struct run r = settled(c, 0, false);
            assert_in_range(useful(&r, c), 28, 100);
            assert_in_range(lround(r.longest_ms), 0, 30 + fmax(TARGET_MS, 2 * fixed_ms));
            assert_int_equal(r.named, fixed_ms > TARGET_MS / 2 ? MEASURED : 0);
        }
    }
}

static void test_a_fixed_cost_is_found_before_batches_are_tiny(void **state)
{
    for (int fixed_ms = 500; fixed_ms < 20000; fixed_ms += 10 + fixed_ms / 25) {
        struct run r = start(0, false);
        for (int i = 0; i < SETTLING; i++) {
            work(&r, (struct curve){.fixed_ms = fixed_ms, .item_ms = 0.1}, 1);
            assert_in_range(r.pace.items, 25, 1000000);
        }
    }
}

static void test_a_linear_cost_keeps_to_the_target(void **state)
{
    for (int item_us = 10; item_us <= 100000; item_us *= 10) {
        const struct run r = settled((struct curve){.item_ms = item_us / 1000.0}, 0, false);
        assert_in_range(lround(r.mean_ms), 450, TARGET_MS);
        assert_in_range(lround(r.longest_ms), 450, TARGET_MS);
        assert_int_equal(r.named, 0);
    }
}

static void test_a_superlinear_cost_is_not_taken_for_a_fixed_one(void **state)
{
    for (int square_ns = 1; square_ns <= 100000; square_ns *= 10) {
        const struct run r =
            settled((struct curve){.item_ms = 0.01, .square_ms = square_ns / 1e6}, 0, false);
        assert_in_range(lround(r.mean_ms), 350, 650);
        assert_in_range(lround(r.longest_ms), 350, 2 * TARGET_MS);
        assert_int_equal(r.named, 0);
    }
}

static void test_noise_neither_hides_a_fixed_cost_nor_feigns_one(void **state)
{
    for (unsigned seed = 0; seed < SEEDS; seed++) {
        struct curve c = {.item_ms = 0.1, .noise = 0.3};
        struct run r = settled(c, seed, false);
        assert_in_range(lround(r.mean_ms), 400, 600);
        assert_int_equal(r.named, 0);
        for (int fixed_ms = 500; fixed_ms <= 8000; fixed_ms *= 2) {
            c.fixed_ms = fixed_ms;
            r = settled(c, seed, false);
            assert_in_range(useful(&r, c), 20, 65);
        }
    }
}

static void test_stalls_do_not_make_batches_long(void **state)
{
    for (unsigned seed = 0; seed < SEEDS; seed++) {
        const struct run r = settled((struct curve){.item_ms = 0.1, .stalls = 0.03}, seed, false);
        assert_in_range(lround(r.mean_ms), 350, 600);
        assert_in_range(lround(r.longest_ms), 0, 4 * TARGET_MS);
    }
}

static void test_batches_follow_a_cost_that_changes_midway(void **state)
{
    const struct curve indexed = {.item_ms = 0.1}, scanning = {.fixed_ms = 2000, .item_ms = 0.1},
                       slow_items = {.item_ms = 700};
    struct run r = settled(indexed, 0, false);
    settle(&r, scanning);
    assert_in_range(useful(&r, scanning), 30, 35);
    settle(&r, indexed);
    assert_in_range(lround(r.longest_ms), 450, TARGET_MS);
    assert_int_equal(r.named, 0);
    settle(&r, slow_items);
    assert_int_equal(r.pace.items, 1);
    work(&r, scanning, SETTLING); /* from one item */
    settle(&r, scanning);
    assert_in_range(useful(&r, scanning), 30, 35);
}

static void test_a_step_that_reads_ahead_gets_the_same_sizes(void **state)
{
    struct curve c = {.item_ms = 0.1, .reads_ahead = true};
    struct run r = settled(c, 0, false);
    assert_in_range(lround(r.mean_ms), 400, 650);
    c.fixed_ms = 600;
    r = settled(c, 0, false);
    assert_in_range(useful(&r, c), 35, 60);
}

static void test_timeouts_are_not_taken_for_a_fixed_cost(void **state)
{
    struct run r = settled((struct curve){.item_ms = 0.1}, 0, false);
    for (int i = 0; i < 20; i++) {
        dr_pace_note_failure(&r.pace, &r.tuning, 30000);
    }
    assert_int_equal(dr_pace_items(&r.pace, &r.tuning), 1);
    assert_int_equal(dr_pace_overhead(&r.pace, &r.tuning), DR_OVERHEAD_SMALL);
}

static void test_a_timeout_shrinks_batches_that_a_fixed_cost_has_made_long(void **state)
{
    struct run r = settled((struct curve){.fixed_ms = 25000, .item_ms = 10}, 0, false);
    const uint64_t before = r.pace.items;
    dr_pace_note_failure(&r.pace, &r.tuning, 30000);
    assert_in_range(dr_pace_items(&r.pace, &r.tuning), 1, before / 2);
}

static void test_batches_of_the_largest_size_are_not_interrupted_by_probes(void **state)
{
    struct run r = start(0, false);
    r.tuning.batch_items_max = 10000;
    settle(&r, (struct curve){.fixed_ms = 20, .item_ms = 0.01});
    assert_int_equal(lround(r.mean_items), 10000);
}

static void test_slow_round_trips_are_named_as_such(void **state)
{
    struct run r = start(0, false);
    r.pace.network_ms = 400;
    settle(&r, (struct curve){.fixed_ms = 400, .item_ms = 0.1});
    assert_int_equal(dr_pace_overhead(&r.pace, &r.tuning), DR_OVERHEAD_NETWORK);
}

static void test_yielding_batches_do_not_collapse_either(void **state)
{
    for (unsigned seed = 0; seed < SEEDS; seed++) {
        for (int fixed_ms = 150; fixed_ms < 10000; fixed_ms *= 2) {
            const struct curve c = {.fixed_ms = fixed_ms, .item_ms = 0.1, .noise = seed % 3 * 0.1};
            const struct run r = settled(c, seed, true);
            assert_in_range(useful(&r, c), 20, 65);
            assert_in_range(r.named, MEASURED * 9 / 10, MEASURED);
        }
    }
}

static void test_yielding_batches_shrink_again_when_the_fixed_cost_ends(void **state)
{
    struct run r = settled((struct curve){.fixed_ms = 2000, .item_ms = 0.1}, 0, true);
    settle(&r, (struct curve){.item_ms = 0.1});
    settle(&r, (struct curve){.item_ms = 0.1});
    assert_in_range(lround(r.longest_ms), 0, 5);
    assert_int_equal(r.named, 0);
}

static void test_yielding_families_leave_their_smallest_size_for_a_fixed_cost(void **state)
{
    for (unsigned seed = 0; seed < SEEDS; seed++) {
        const struct curve linear = {.item_ms = 0.1, .noise = 0.2};
        const struct curve fixed = {.fixed_ms = 5, .item_ms = 0.01, .noise = 0.2};
        struct run r = start(seed, true);
        r.spread = 48;
        settle(&r, linear);
        settle(&r, linear);
        assert_in_range(lround(r.mean_items), r.spread, r.spread * 3 / 2);
        settle(&r, fixed);
        settle(&r, fixed);
        assert_in_range(useful(&r, fixed), 25, 55);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_no_fixed_cost_makes_batches_collapse),
        cmocka_unit_test(test_a_fixed_cost_is_found_before_batches_are_tiny),
        cmocka_unit_test(test_a_linear_cost_keeps_to_the_target),
        cmocka_unit_test(test_a_superlinear_cost_is_not_taken_for_a_fixed_one),
        cmocka_unit_test(test_noise_neither_hides_a_fixed_cost_nor_feigns_one),
        cmocka_unit_test(test_stalls_do_not_make_batches_long),
        cmocka_unit_test(test_batches_follow_a_cost_that_changes_midway),
        cmocka_unit_test(test_a_step_that_reads_ahead_gets_the_same_sizes),
        cmocka_unit_test(test_timeouts_are_not_taken_for_a_fixed_cost),
        cmocka_unit_test(test_a_timeout_shrinks_batches_that_a_fixed_cost_has_made_long),
        cmocka_unit_test(test_batches_of_the_largest_size_are_not_interrupted_by_probes),
        cmocka_unit_test(test_slow_round_trips_are_named_as_such),
        cmocka_unit_test(test_yielding_batches_do_not_collapse_either),
        cmocka_unit_test(test_yielding_batches_shrink_again_when_the_fixed_cost_ends),
        cmocka_unit_test(test_yielding_families_leave_their_smallest_size_for_a_fixed_cost),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
