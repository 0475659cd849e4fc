/* SPDX-License-Identifier: Apache-2.0 */
/* labels: core quick */
/* The promises of sql/text/stored_moment.h: the form that releases have stored stays the same. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "sql/text/stored_moment.h"

static void assert_written_as_read(const char *text)
{
    DR_AUTO(json) json_t *stored = json_loads(text, 0, nullptr);
    DR_AUTO(json) json_t *written = json_object();
    assert_non_null(stored);
    const struct dr_stored_moment moment = dr_stored_moment_of(stored);
    assert_int_equal(dr_stored_moment_put(written, &moment, nullptr), DR_OK);
    assert_true(json_equal(written, stored));
}

static void every_member_is_written_as_it_was_read(void **state)
{
    (void)state;
    assert_written_as_read(
        "{\"moment\": {\"at_us\": 1, \"local\": \"a\", \"timezone\": \"b\", \"styled_zone\": \"c\","
        " \"where\": \"d\", \"written_where\": \"e\", \"fixed_where\": \"f\", \"warnings\": [{}],"
        " \"last_row\": [2], \"finding_index\": \"g\", \"listed_index\": \"\", \"sight\": \"h\","
        " \"must_not_sort\": true, \"dest_identity\": \"i\"}}");
}

static void missing_members_stay_missing(void **state)
{
    (void)state;
    assert_written_as_read("{\"moment\": {\"at_us\": 0, \"values\": {}}}");
    assert_written_as_read("{}");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(every_member_is_written_as_it_was_read),
        cmocka_unit_test(missing_members_stay_missing),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
