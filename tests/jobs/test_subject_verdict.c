/* SPDX-License-Identifier: Apache-2.0 */
/* labels: core quick */
/* An erasure is verified only if nothing speaks against it, and says first whom it did not find. */
#include "support/asserts.h"

#include <stddef.h>

#include "base/words.h"
#include "jobs/subject_erase/check/verdict.h"

static void assert_verdict(struct subject_findings findings, bool is_verified, const char *start)
{
    DR_AUTO(str) struct dr_str result = {};
    assert_int_equal(subject_judge(&findings, &result), is_verified);
    if (!dr_starts_with(dr_str_text(&result), start)) {
        fail_msg("%s", dr_str_text(&result));
    }
}

static void findings_that_nobody_has_filled_are_not_verified(void **state)
{
    assert_verdict((struct subject_findings){}, false, "NOT VERIFIED");
}

/* By their offsets, so that a new count cannot be forgotten. */
static void each_count_of_something_wrong_is_enough(void **state)
{
    for (size_t at = 0; at < offsetof(struct subject_findings, is_complete);
         at += sizeof(uint64_t)) {
        DR_AUTO(str) struct dr_str result = {};
        struct subject_findings findings = {.is_complete = true, .items = 1};
        *(uint64_t *)((char *)&findings + at) = 1;
        assert_false(subject_judge(&findings, &result));
        assert_false(dr_starts_with(dr_str_text(&result), "Verified"));
    }
}

static void the_result_names_what_was_left_on_purpose(void **state)
{
    const struct {
        struct subject_findings findings;
        bool is_verified;
        const char *start;
    } rows[] = {
        /* wording: the certificate's result is what is tested */
        {{.items = 3}, true, "Verified. A second search"},
        {{.items = 0}, true, "Verified. Two searches found nothing"},
        {{.held = 1}, true, "Verified, except for items under a legal hold"},
        {{.unmasked = 1}, true, "Verified, except what is listed as kept or unmasked"},
        {{.excused = 1}, true, "Verified, except what is listed as kept, and free text"},
        {{.kept_addresses = 1}, false, "Erased, except"},
        {{.kept_addresses = 1, .held = 1}, false, "NOT COMPLETE"},
        {{.kept_addresses = 1, .stray_columns = 1}, false, "NOT VERIFIED. A search afterwards"},
        {{.people = 1, .people_missing = 1}, true, "NOBODY WAS FOUND"},
        {{.people = 3, .people_missing = 1}, true, "NOT EVERYBODY WAS FOUND in the stores: 1 of 3"},
        {{.people = 3, .people_missing = 1, .open_links = 1}, false, "NOT EVERYBODY WAS FOUND"},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct subject_findings findings = rows[i].findings;
        findings.is_complete = true;
        assert_verdict(findings, rows[i].is_verified, rows[i].start);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(findings_that_nobody_has_filled_are_not_verified),
        cmocka_unit_test(each_count_of_something_wrong_is_enough),
        cmocka_unit_test(the_result_names_what_was_left_on_purpose),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
