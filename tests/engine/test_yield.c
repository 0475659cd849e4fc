/* SPDX-License-Identifier: Apache-2.0 */
/* labels: core quick */
/* The controller of yield.c against simulated servers, each with many seeds. */
#include <math.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include "engine/worker/yield.h"

constexpr int SEEDS = 20;
constexpr int64_t SLICE_MS = 30000;
constexpr int SLICES = 4;
constexpr int64_t PAUSE_MS = 250;

struct server {
    double trip_ms, trips, overhead_ms, item_ms;
    double queue_ms;  /* the mean wait of a ping without drover */
    double crowding;  /* a ping that meets a batch waits for so much of it, on average */
    double noise;     /* of the batches' times, as a share */
    double stalls;    /* the share of pings and batches that take 30 ms longer */
    double commit_ms; /* per item */
    double hot_rows;  /* the share of rows that the application is about to write */
    double sync_ms;   /* of each commit */
    uint64_t spread;
    bool refuses_probe, only_reads;
};
static const struct server small = {0.05,        6, 2, 0.005, .queue_ms = 0.04, .crowding = 0.03,
                                    .noise = 0.2};
static const struct server large = {0.1, 6, 1, 0.003, .queue_ms = 0.02, .noise = 0.1};

struct run {
    struct server server;
    struct dr_tuning tuning;
    struct dr_yield yield;
    struct dr_yield_step step;
    unsigned short seed[3];
    double ping_in_ms;
    /* of the last call of `work` */
    double items_s, busy_ms, share;
};

static double draw(struct run *r, double mean)
{
    return -mean * log(1 - erand48(r->seed));
}

static double draw_stall(struct run *r)
{
    return erand48(r->seed) < r->server.stalls ? 30 : 0;
}

static void ping_for(struct run *r, struct dr_pings *pings, double ms, double busy_ms)
{
    const struct server *s = &r->server;
    for (r->ping_in_ms -= ms; r->ping_in_ms < 0 && !s->refuses_probe;) {
        const bool meets = erand48(r->seed) < busy_ms / ms;
        const double took_ms = s->trip_ms + draw(r, s->queue_ms) + draw_stall(r) +
                               (meets ? draw(r, s->crowding * busy_ms) : 0);
        dr_pings_add(pings, (int64_t)(1000 * took_ms));
        if (erand48(r->seed) < 0.1) {
            pings->polls++;
            pings->waiters += meets && erand48(r->seed) < s->hot_rows * (double)r->step.items;
        }
        r->ping_in_ms += took_ms + DR_PING_EVERY_MS;
    }
}

static void work(struct run *r, double for_ms)
{
    const struct server *s = &r->server;
    double ms = 0, items = 0, busy_sum_ms = 0, batches = 0;
    while (ms < for_ms) {
        const double n = (double)r->step.items, network_ms = s->trips * s->trip_ms;
        const double busy_ms = (s->overhead_ms + n * (s->item_ms + s->commit_ms)) *
                                   (1 - s->noise + draw(r, s->noise)) +
                               draw_stall(r);
        const struct dr_batch_timing batch = {
            .items = r->step.items,
            .was_full = true,
            .ms = busy_ms + network_ms,
            .network_ms = network_ms,
            .spread = s->spread,
            .commit_us =
                s->only_reads
                    ? 0
                    : (int64_t)(1000 * (s->trip_ms + 0.3 + s->sync_ms + n * s->commit_ms))};
        ping_for(r, &r->yield.working, batch.ms, busy_ms);
        r->step = dr_yield_next(&r->yield, &r->tuning, &batch);
        assert_in_range(r->step.items, 1, r->tuning.batch_items_max);
        ping_for(r, &r->yield.working, r->step.rest_ms, 0);
        ping_for(r, &r->yield.paused, r->step.must_pause * PAUSE_MS, 0);
        ms += batch.ms + r->step.rest_ms + r->step.must_pause * PAUSE_MS;
        items += n;
        busy_sum_ms += busy_ms;
        batches++;
    }
    r->items_s = 1000 * items / ms;
    r->busy_ms = busy_sum_ms / batches;
    r->share = busy_sum_ms / ms;
}

#define assert_between(x, least, most)                                                             \
    assert_in_range(lround(1000.0 * (x)), lround(1000.0 * (least)), lround(1000.0 * (most)))

/* Lets it settle, and checks that it then does not oscillate. */
static struct run settle(struct server server, uint64_t max_delay_ms, unsigned short seed)
{
    struct run r = {.server = server, .seed = {1, seed, 2}};
    double slowest = INFINITY, fastest = 0;
    dr_tuning_default(&r.tuning);
    r.tuning.max_delay_ms = max_delay_ms;
    dr_yield_init(&r.yield, &r.tuning);
    r.step.items = r.yield.items;
    work(&r, 4 * SLICE_MS);
    for (int i = 0; i < SLICES; i++) {
        work(&r, SLICE_MS);
        slowest = fmin(slowest, r.items_s);
        fastest = fmax(fastest, r.items_s);
    }
    assert_between(fastest / slowest, 1, 2);
    return r;
}

static int compare_times(const void *a, const void *b)
{
    return (*(const double *)a > *(const double *)b) - (*(const double *)a < *(const double *)b);
}

/* The p99 of requests that wait ten times, of which `share` meet a batch. */
static double slow_request_ms(struct run *r, double share)
{
    static double ms[3000];
    for (int i = 0; i < 3000; i++) {
        const bool meets = erand48(r->seed) < share;
        ms[i] = 0;
        for (int k = 0; k < 10; k++) {
            ms[i] += draw(r, r->server.queue_ms) +
                     (meets ? draw(r, r->server.crowding * r->busy_ms) : 0);
        }
    }
    qsort(ms, 3000, sizeof ms[0], compare_times);
    return ms[2970];
}

static void a_small_server_is_used_up_to_the_tolerance(void **state)
{
    for (unsigned short seed = 0; seed < SEEDS; seed++) {
        double slower = settle(small, 0, seed).items_s;
        for (uint64_t delay_ms = 3; delay_ms < 30; delay_ms *= 3) {
            struct run r = settle(small, delay_ms, seed);
            assert_between(slow_request_ms(&r, r.share) - slow_request_ms(&r, 0),
                           (double)delay_ms / 2, (double)delay_ms);
            assert_true(r.items_s > slower);
            slower = r.items_s;
        }
    }
}

static void a_large_server_runs_at_nearly_full_speed(void **state)
{
    for (unsigned short seed = 0; seed < SEEDS; seed++) {
        const struct run r = settle(large, 0, seed);
        assert_between(r.share, 0.85, 1);
        assert_true(r.items_s > 0.8 * 1000 / large.item_ms && !r.step.is_slowed);
    }
}

static void distance_does_not_shrink_the_batches(void **state)
{
    for (unsigned short seed = 0; seed < SEEDS; seed++) {
        struct server far = small;
        far.trip_ms = 2;
        assert_true(settle(far, 0, seed).yield.items > 150);
        far.trip_ms = 30;
        assert_true(settle(far, 0, seed).yield.items > 800);
        far.trips = 60; /* a family */
        const struct run r = settle(far, 0, seed);
        assert_true(r.yield.items > 5000 && r.step.rest_ms < 1);
    }
}

static void stalls_of_others_do_not_starve_it(void **state)
{
    for (unsigned short seed = 0; seed < SEEDS; seed++) {
        struct server noisy = small;
        noisy.noise = 0.5;
        noisy.stalls = 0.005;
        const struct run r = settle(noisy, 0, seed);
        assert_between(r.share, 0.2, 0.6);
        assert_true(r.items_s > 12000);
    }
}

static void an_overloaded_server_gets_a_third_of_the_time_or_less_on_demand(void **state)
{
    const struct server overloaded = {0.2, 6, 10, 0.02, .queue_ms = 2, .noise = 0.5};
    for (unsigned short seed = 0; seed < SEEDS; seed++) {
        struct run r = settle(overloaded, 0, seed);
        assert_between(r.share, 0.27, 0.34);
        assert_true(r.items_s > 2500 && r.step.is_slowed);
        r = settle(overloaded, 1, seed);
        assert_between(r.share, 0.05, 0.1);
    }
}

static void it_backs_off_within_seconds_and_comes_back(void **state)
{
    for (unsigned short seed = 0; seed < SEEDS; seed++) {
        struct run r = settle(large, 0, seed);
        r.server.crowding = 0.2;
        work(&r, 6000);
        work(&r, 2000);
        assert_true(r.share < 0.45 && r.busy_ms < 4);
        r.server = large;
        work(&r, 30000);
        work(&r, SLICE_MS);
        assert_true(r.share > 0.8);
    }
}

static void a_new_tolerance_applies_at_once(void **state)
{
    for (unsigned short seed = 0; seed < SEEDS; seed++) {
        struct run r = settle(small, 0, seed);
        r.tuning.max_delay_ms = 20;
        work(&r, 2000);
        assert_true(r.share > 0.7);
        r.tuning.max_delay_ms = 0;
        work(&r, 2000);
        assert_true(r.share < 0.4);
    }
}

static void slow_commits_and_waits_for_locks_count_as_delay(void **state)
{
    for (unsigned short seed = 0; seed < SEEDS; seed++) {
        struct server s = large;
        s.commit_ms = 0.01;
        assert_between(settle(s, 5, seed).busy_ms, 3, 14);
        s = large;
        s.hot_rows = 0.0002;
        assert_between(settle(s, 5, seed).busy_ms, 3, 10);
    }
}

static void without_a_probe_a_batch_keeps_to_the_tolerance(void **state)
{
    for (unsigned short seed = 0; seed < SEEDS; seed++) {
        struct server s = large;
        s.refuses_probe = true;
        const struct run r = settle(s, 10, seed);
        assert_between(r.busy_ms - s.overhead_ms, 7, 13);
        assert_between(r.share, 0.4, 0.6);
    }
}

static void slow_items_get_small_batches_and_slow_syncs_large_ones(void **state)
{
    for (unsigned short seed = 0; seed < SEEDS; seed++) {
        struct server s = small;
        s.item_ms = 100;
        assert_in_range(settle(s, 0, seed).yield.items, 1, 4);
        s = small;
        s.overhead_ms = 20;
        assert_in_range(settle(s, 0, seed).yield.items, 2000, 7000);
    }
}

static void batches_recover_when_syncs_become_slow(void **state)
{
    for (unsigned short seed = 0; seed < SEEDS; seed++) {
        struct run r = settle(small, 0, seed);
        r.server.overhead_ms = 20;
        work(&r, SLICE_MS);
        assert_true(r.yield.items > 1000);
    }
}

static void batches_that_a_rate_has_cut_prove_no_larger_size(void **state)
{
    struct run r = settle(small, 0, 0);
    const struct dr_batch_timing cut = {.items = 10, .was_full = true, .ms = 2};
    for (int i = 0; i < 1000; i++) {
        assert_true(dr_yield_next(&r.yield, &r.tuning, &cut).items < 1000);
    }
}

static void a_stretch_without_commits_does_not_make_later_ones_look_slow(void **state)
{
    struct server s = large;
    s.sync_ms = 5;
    struct run r = settle(s, 0, 0);
    r.server.only_reads = true;
    work(&r, 5000);
    r.server = s;
    work(&r, 10000);
    assert_between(r.share, 0.85, 1);
}

static void a_batch_of_a_family_reaches_all_its_tables(void **state)
{
    struct server s = small;
    s.item_ms = 0.5;
    assert_in_range(settle(s, 0, 0).yield.items, 1, 10);
    s.spread = 100;
    assert_in_range(settle(s, 0, 0).yield.items, 100, 135);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_small_server_is_used_up_to_the_tolerance),
        cmocka_unit_test(a_large_server_runs_at_nearly_full_speed),
        cmocka_unit_test(distance_does_not_shrink_the_batches),
        cmocka_unit_test(stalls_of_others_do_not_starve_it),
        cmocka_unit_test(an_overloaded_server_gets_a_third_of_the_time_or_less_on_demand),
        cmocka_unit_test(it_backs_off_within_seconds_and_comes_back),
        cmocka_unit_test(a_new_tolerance_applies_at_once),
        cmocka_unit_test(slow_commits_and_waits_for_locks_count_as_delay),
        cmocka_unit_test(without_a_probe_a_batch_keeps_to_the_tolerance),
        cmocka_unit_test(slow_items_get_small_batches_and_slow_syncs_large_ones),
        cmocka_unit_test(a_stretch_without_commits_does_not_make_later_ones_look_slow),
        cmocka_unit_test(a_batch_of_a_family_reaches_all_its_tables),
        cmocka_unit_test(batches_recover_when_syncs_become_slow),
        cmocka_unit_test(batches_that_a_rate_has_cut_prove_no_larger_size),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
