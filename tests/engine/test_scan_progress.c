/* SPDX-License-Identifier: Apache-2.0 */
/* labels: core quick */
/* What a scan predicts after a tenth of its keys, against a simulated clock. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "engine/worker/worker_private.h"

/* Each batch looks at 1,000 keys. Finding a key takes 10 us, and erasing one 40 us. */
constexpr int BATCHES = 100;
constexpr int LOOKED = 1000;
constexpr int64_t SEARCH_US = 10 * LOOKED;
constexpr int64_t ERASE_US = 40;

struct scan {
    int matches; /* of a batch */
    int first;   /* batches that an earlier lease has done */
    int wait_us; /* before each batch */
    bool is_marked;
};

static struct dr_checkpoint after_a_tenth(struct scan s)
{
    static struct dr_batch b;
    struct dr_scan_notes notes = {};
    struct dr_checkpoint mark = {};
    const struct dr_step_report report = {.is_swept_later = s.is_marked};
    struct dr_scan_batch last = {.batch = &b, .report = &report};
    for (int i = s.first + 1; i <= s.first + BATCHES / 10; i++) {
        b = (struct dr_batch){.looked = LOOKED,
                              .scanned = (double)i / BATCHES,
                              .search_us = SEARCH_US,
                              .is_proven = !s.is_marked};
        last.begin_us = last.end_us + s.wait_us;
        last.end_us = last.begin_us + SEARCH_US + (int64_t)s.matches * ERASE_US;
        mark.done = (uint64_t)i * (uint64_t)s.matches;
        dr_scan_note(&notes, &last, &mark);
    }
    return mark;
}

static void a_scan_without_matches_makes_progress(void **state)
{
    (void)state;
    const struct dr_checkpoint m = after_a_tenth((struct scan){});
    assert_in_range((int)(m.scan.share * 1000), 99, 100);
    assert_in_range(m.scan.left_ms, 899, 900);
}

static void a_resumed_scan_measures_its_own_speed(void **state)
{
    (void)state;
    const struct dr_checkpoint m = after_a_tenth((struct scan){.matches = 500, .first = 40});
    assert_in_range((int)(m.scan.share * 1000), 499, 500);
    assert_in_range(m.scan.left_ms, 1499, 1500);
    assert_in_range(m.expected, 50000, 50001);
}

/* The rest of the pass takes 9 s, the sweep of the half that stays 4 s, and its check 0.5 s. */
static void the_eta_includes_sweep_and_verification(void **state)
{
    (void)state;
    const struct dr_checkpoint m =
        after_a_tenth((struct scan){.matches = 500, .wait_us = 70000, .is_marked = true});
    assert_in_range(m.scan.left_ms, 13499, 13500);
    assert_int_equal((int)(m.scan.share * 1000), 68);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_scan_without_matches_makes_progress),
        cmocka_unit_test(a_resumed_scan_measures_its_own_speed),
        cmocka_unit_test(the_eta_includes_sweep_and_verification),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
