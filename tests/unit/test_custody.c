/* SPDX-License-Identifier: Apache-2.0 */
/* When an archive expires. tests/e2e/test_archive.sh covers the rest of engine/custody. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "engine/custody/custody.h"

enum { HOUR_MS = 3600 * 1000 };

static void only_an_operation_that_has_ended_is_due(void **state)
{
    (void)state;
    struct dr_op op = {.status = DR_O_DONE, .archive_until = 100};
    assert_false(dr_custody_is_due(&op, 99));
    assert_true(dr_custody_is_due(&op, 100));
    op.status = DR_O_PAUSED;
    assert_false(dr_custody_is_due(&op, 100));
    op = (struct dr_op){.status = DR_O_DONE};
    assert_false(dr_custody_is_due(&op, 100));
    op = (struct dr_op){.status = DR_O_ROLLBACK_BLOCKED,
                        .wish = DR_WISH_ROLLBACK,
                        .archive_until = 100,
                        .items_misfit = 1};
    op.count[DR_S_UNDO_FAILED] = 1;
    assert_false(dr_custody_is_due(&op, 100));
    op.count[DR_S_UNDO_FAILED] = 0;
    op.count[DR_S_UNDONE] = 1;
    op.ended_at = 1;
    assert_true(dr_custody_is_due(&op, 100));
}

static void a_clock_that_jumps_ahead_is_trusted_after_a_day(void **state)
{
    (void)state;
    const dr_wall_ms ahead = 90LL * 24 * HOUR_MS;
    struct dr_clock_watch watch = {0};
    assert_true(dr_custody_trusts_clock(&watch, 5000, 1));
    assert_true(dr_custody_trusts_clock(&watch, 9000, 2));
    assert_false(dr_custody_trusts_clock(&watch, ahead, 3));
    assert_true(dr_custody_trusts_clock(&watch, 9000, 4)); /* set back */
    assert_false(dr_custody_trusts_clock(&watch, ahead, 5));
    assert_false(dr_custody_trusts_clock(&watch, ahead + 23LL * HOUR_MS, 23LL * HOUR_MS));
    assert_true(dr_custody_trusts_clock(&watch, ahead + 25LL * HOUR_MS, 25LL * HOUR_MS));
    assert_true(dr_custody_trusts_clock(&watch, ahead + 26LL * HOUR_MS, 26LL * HOUR_MS));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_an_operation_that_has_ended_is_due),
        cmocka_unit_test(a_clock_that_jumps_ahead_is_trusted_after_a_day),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
