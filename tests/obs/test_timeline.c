/* SPDX-License-Identifier: Apache-2.0 */
/* labels: core quick */
/* Speed and latency over time, on a made-up clock. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "obs/timeline.h"

/* One batch a second, each taking 20 ms. Returns the time afterwards. */
static dr_mono_ms work(struct dr_timeline *t, int64_t op_id, dr_mono_ms now, int seconds,
                       uint64_t items)
{
    for (int i = 0; i < seconds; i++, now += 1000) {
        dr_timeline_add(t, now, (struct dr_timeline_batch){op_id, items, 20, false});
    }
    return now;
}

static void test_a_pause_does_not_lower_the_speed_after_it(void **state)
{
    struct dr_timeline *t = dr_timeline_create();
    (void)state;
    dr_mono_ms now = work(t, 1, 1, 600, 100);
    assert_float_equal(dr_timeline_speed(t, now, 1).items_s, 100, 1);
    now += DR_HOUR_MS;
    assert_float_equal(dr_timeline_speed(t, now, 1).items_s, 0, 0);
    now = work(t, 1, now, 4, 700);
    assert_float_equal(dr_timeline_speed(t, now, 1).items_s, 700, 1);
    dr_timeline_destroy(t);
}

static void test_every_resolution_is_right_after_four_days(void **state)
{
    struct dr_timeline *t = dr_timeline_create();
    (void)state;
    json_t *all = dr_timeline_json(t, work(t, 1, 1, 4 * 86400, 100), 1);
    for (size_t r = 0; r < 3; r++) {
        const json_t *points = json_object_get(json_array_get(all, r), "points");
        assert_in_range(json_array_size(points), 140, 150);
        for (size_t i = 0; i < json_array_size(points); i++) {
            const json_t *point = json_array_get(points, i);
            assert_float_equal(json_number_value(json_array_get(point, 0)), 100, 1);
            assert_float_equal(json_number_value(json_array_get(point, 1)), 20, 1);
        }
    }
    json_decref(all);
    dr_timeline_destroy(t);
}

static void test_short_operations_do_not_push_out_a_working_one(void **state)
{
    struct dr_timeline *t = dr_timeline_create();
    dr_mono_ms now = 1;
    (void)state;
    for (int64_t id = 2; id < 200; id++) {
        (void)work(t, id, now, 1, 5);
        now = work(t, 1, now, 1, 100);
    }
    json_t *kept = dr_timeline_json(t, now, 1);
    json_t *forgotten = dr_timeline_json(t, now, 2);
    assert_int_equal(json_array_size(json_object_get(json_array_get(kept, 0), "points")), 99);
    assert_int_equal(json_array_size(forgotten), 0);
    json_decref(kept);
    json_decref(forgotten);
    dr_timeline_destroy(t);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_pause_does_not_lower_the_speed_after_it),
        cmocka_unit_test(test_every_resolution_is_right_after_four_days),
        cmocka_unit_test(test_short_operations_do_not_push_out_a_working_one),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
