/* SPDX-License-Identifier: Apache-2.0 */
/* labels: core quick */
/* Ages: their calendar, their zones, and whether an edit can select more. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/instant.h"
#include "base/zone.h"
#include "engine/request/age.h"

static int64_t seconds_of(const char *text)
{
    dr_wall_ms at = 0;
    assert_true(dr_parse_instant(text, &at));
    return at / DR_SECOND_MS;
}

static void months_follow_the_calendar(void **state)
{
    static const char *const rows[][3] = {
        {"2024-03-31 03:00:00", "1mo", "2024-02-29 03:00:00"},
        {"2024-02-29 03:00:00", "7y", "2017-02-28 03:00:00"},
        {"2026-01-15 03:00:00", "18 months", "2024-07-15 03:00:00"},
        {"2026-01-15 03:00:00", "1y 1mo 12h", "2024-12-14 15:00:00"},
        {"2026-01-15 03:00:00", "0", "2026-01-15 03:00:00"},
        {"2026-01-15 03:00:00", "100y", "1970-01-01 00:00:00"},
    };
    static const char *const wrong[] = {"", "30", "6m", "6M", "1mo 1y", "1.5y", "201y", "1y 3"};
    struct dr_age age = {.has_limit = true};
    (void)state;
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        assert_true(dr_age_parse_span(rows[i][1], &age.span));
        dr_age_fix(&age, seconds_of(rows[i][0]) * DR_SECOND_MS, 0);
        assert_int_equal(age.cutoff / DR_SECOND_MS, seconds_of(rows[i][2]));
    }
    for (size_t i = 0; i < sizeof wrong / sizeof wrong[0]; i++) {
        assert_false(dr_age_parse_span(wrong[i], &age.span));
    }
}

static void the_earlier_clock_counts(void **state)
{
    struct dr_age age = {.has_limit = true};
    (void)state;
    dr_age_fix(&age, 9000, 5000);
    assert_int_equal(age.cutoff, 5000);
    dr_age_fix(&age, 5000, 9000);
    assert_int_equal(age.cutoff, 5000);
}

static void no_local_time_before_the_cutoff_is_shown_again(void **state)
{
    static const char *const nights[] = {"2026-03-28 22:00:00", "2026-10-24 22:00:00"};
    const struct dr_age age = {.zone = "Europe/Berlin"};
    struct dr_zone zone;
    (void)state;
    assert_true(dr_zone_load(age.zone, &zone));
    for (int64_t i = 0; i < 60; i++) {
        const int64_t cutoff_s = seconds_of(nights[i % 2]) + i / 2 * 600;
        const int64_t local_s = dr_age_local_s(&age, cutoff_s, 0);
        assert_true(local_s >= cutoff_s + 3600);
        for (int64_t young_s = cutoff_s; young_s < cutoff_s + 7200; young_s += 600) {
            assert_true(young_s + dr_zone_offset_s(&zone, young_s) >= local_s);
        }
    }
}

#define AGE(text) "\"older_than\": {\"column\": \"at\", \"age\": \"" text "\"}"
#define AGES(text, ages)                                                                           \
    "\"older_than\": {\"column\": \"at\", \"age\": \"" text                                        \
    "\", \"tenant\": \"t\", \"ages\": [" ages "]}"
#define NEWEST(rest) "\"keep_newest\": {\"by\": \"at\", \"count\": " rest "}"

static bool can_select_more(const char *before, const char *after)
{
    char *text = dr_asprintf("[{%s}, {%s}]", before, after);
    json_t *jobs = json_loads(text, 0, nullptr);
    assert_non_null(jobs);
    const bool is_so = dr_age_can_select_more(json_array_get(jobs, 0), json_array_get(jobs, 1));
    json_decref(jobs);
    dr_free(text);
    return is_so;
}

static void an_edit_widens_if_any_item_could_go_earlier(void **state)
{
    static const char *const narrow_and_wide[][2] = {
        {AGE("31d"), AGE("30d")},
        {AGE("1y"), AGE("364d")},
        {AGE("1d"), ""},
        {"\"older_than\": \"2d\", \"field\": \"at\"", AGE("1d")},
        {AGES("30d", "\"1=forever\""), AGE("30d")},
        {AGE("30d"), AGES("30d", "\"1=7d\"")},
        {AGES("forever", "\"1=7d\""), AGES("forever", "\"1=7d\", \"2=9y\"")},
        {NEWEST("3"), NEWEST("2")},
        {NEWEST("3, \"per\": [\"a\", \"b\"]"), NEWEST("3, \"per\": \"b\"")},
        {AGE("1d") "," NEWEST("1"), AGE("1d")},
        {AGE("1d") "," NEWEST("1"), NEWEST("1")},
    };
    (void)state;
    for (size_t i = 0; i < sizeof narrow_and_wide / sizeof narrow_and_wide[0]; i++) {
        const char *const *pair = narrow_and_wide[i];
        assert_true(can_select_more(pair[0], pair[1]));
        assert_false(can_select_more(pair[1], pair[0]));
        assert_false(can_select_more(pair[0], pair[0]));
    }
    assert_true(can_select_more(AGE("30d"), AGE("1mo")) && can_select_more(AGE("1mo"), AGE("30d")));
    assert_true(can_select_more(AGE("1d"), "\"older_than\": {\"column\": \"b\", \"age\": \"9d\"}"));
    assert_true(can_select_more(AGE("1d"), AGE("soon")));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(months_follow_the_calendar),
        cmocka_unit_test(the_earlier_clock_counts),
        cmocka_unit_test(no_local_time_before_the_cutoff_is_shown_again),
        cmocka_unit_test(an_edit_widens_if_any_item_could_go_earlier),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
