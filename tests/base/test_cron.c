/* SPDX-License-Identifier: Apache-2.0 */
/* labels: core quick */
/* The promises of base/cron.h, against a model that watches libc's clock minute by minute. */
#include <stdlib.h>
#include <time.h>

#include "base/cron.h"
#include "support/asserts.h"

constexpr int64_t MINUTE_S = 60;
constexpr int64_t DAY_S = 86400;
constexpr int64_t YEAR_2031_S = 1924992000;

static bool nightly(const struct tm *t)
{
    return t->tm_hour == 2 && t->tm_min == 15;
}

static bool around_midnight(const struct tm *t)
{
    return (t->tm_hour == 0 || t->tm_hour == 23) && t->tm_min % 30 == 0;
}

static bool three_an_hour(const struct tm *t)
{
    return t->tm_min % 20 == 5;
}

static bool early_on_weekends(const struct tm *t)
{
    return t->tm_min == 0 && t->tm_hour >= 1 && t->tm_hour <= 3 && t->tm_wday % 6 == 0;
}

static bool friday_or_last(const struct tm *t)
{
    return t->tm_min == 0 && t->tm_hour == 4 && t->tm_mon % 2 == 0 &&
           (t->tm_mday == 31 || t->tm_wday == 5);
}

static const struct schedule {
    const char *text;
    bool (*fits)(const struct tm *t);
    bool is_hourly;
} schedules[] = {
    {"15 2 * * *", nightly, false},
    {"*/30 0,23 * * ?", around_midnight, false},
    {"5/20 * * * *", three_an_hour, true},
    {" 0\t1-3 * * SAT-sun ", early_on_weekends, false},
    {"0 4 31 jan-december/2 Friday", friday_or_last, false},
};
constexpr int SCHEDULES = sizeof schedules / sizeof schedules[0];

static bool fits_at(const struct schedule *s, time_t clock_s)
{
    struct tm t;
    return s->fits(gmtime_r(&clock_s, &t));
}

static void compare_a_year(const char *name)
{
    struct dr_zone zone;
    struct dr_cron cron[SCHEDULES];
    dr_wall_ms last[SCHEDULES];
    time_t highest = 0; /* on the clock */
    time_t skipped = 0;
    time_t skipped_left = 0;
    assert_true(dr_zone_load(name, &zone));
    assert_int_equal(setenv("TZ", name, 1), 0);
    tzset();
    for (int i = 0; i < SCHEDULES; i++) {
        assert_int_equal(dr_cron_parse(schedules[i].text, &cron[i], nullptr), DR_OK);
        last[i] = YEAR_2031_S * 1000LL - 1;
    }
    for (time_t at = YEAR_2031_S; at < YEAR_2031_S + 365LL * DAY_S; at += 5 * MINUTE_S) {
        struct tm t;
        const time_t clock_s = at + localtime_r(&at, &t)->tm_gmtoff;
        if (highest != 0 && clock_s > highest + 5 * MINUTE_S) {
            skipped = skipped_left = clock_s - highest - 5 * MINUTE_S;
        }
        for (int i = 0; i < SCHEDULES; i++) {
            const struct schedule *s = &schedules[i];
            if ((s->fits(&t) && (clock_s > highest || s->is_hourly)) ||
                (skipped_left > 0 && fits_at(s, clock_s - skipped))) {
                assert_int_equal(dr_cron_next(&cron[i], &zone, last[i]), at * 1000);
                last[i] = at * 1000;
            } else if (at % (DAY_S + 7 * 3600) == 0 && last[i] >= YEAR_2031_S * 1000LL) {
                assert_int_equal(dr_cron_last(&cron[i], &zone, 0, at * 1000), last[i]);
                assert_int_equal(dr_cron_last(&cron[i], &zone, last[i], at * 1000), 0);
            }
        }
        skipped_left -= 5 * MINUTE_S;
        highest = clock_s > highest ? clock_s : highest;
    }
}

static void due_times_are_those_of_the_model_in_every_zone(void **state)
{
    static const char *const zones[] = {"UTC",
                                        "Europe/Berlin",
                                        "America/Los_Angeles",
                                        "America/Havana",
                                        "America/Santiago",
                                        "Australia/Lord_Howe",
                                        "Asia/Kathmandu"};
    (void)state;
    for (size_t i = 0; i < sizeof zones / sizeof zones[0]; i++) {
        compare_a_year(zones[i]);
    }
}

static void words_and_rare_days_are_found(void **state)
{
    static const struct {
        const char *text;
        int hours; /* from the start of 2031, a Wednesday */
    } cases[] = {{"@hourly", 1},           {"@DAILY", 24},
                 {"@weekly ", 4 * 24},     {"@monthly", 31 * 24},
                 {"@yearly", 365 * 24},    {"0 0 * * 7", 4 * 24},
                 {"0 0 29 2 *", 424 * 24}, {"0 0 */2 * mon", 12 * 24}};
    const struct dr_zone utc = {};
    struct dr_cron cron;
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        assert_int_equal(dr_cron_parse(cases[i].text, &cron, nullptr), DR_OK);
        assert_int_equal(dr_cron_next(&cron, &utc, YEAR_2031_S * 1000LL),
                         (YEAR_2031_S + cases[i].hours * 3600LL) * 1000);
    }
}

static void wrong_and_impossible_schedules_are_refused(void **state)
{
    static const char *const texts[] = {"",
                                        "* * * *",
                                        "* * * * * *",
                                        "60 * * * *",
                                        "* 24 * * *",
                                        "* * 0 * *",
                                        "* * * 13 *",
                                        "* * * * 8",
                                        "*/0 * * * *",
                                        "*/90 * * * *",
                                        "5-1 * * * *",
                                        "1, * * * *",
                                        "1- * * * *",
                                        "* * * * mo",
                                        "0 0 L * *",
                                        "0 0 30 2 *",
                                        "0 0 31 4,6,11 *",
                                        "@reboot",
                                        "@daily 5",
                                        "-1 * * * *",
                                        "03:00",
                                        "99999999999999999999 * * * *"};
    struct dr_cron cron;
    (void)state;
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
        assert_int_equal(dr_cron_parse(texts[i], &cron, nullptr), DR_INPUT);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(due_times_are_those_of_the_model_in_every_zone),
        cmocka_unit_test(words_and_rare_days_are_found),
        cmocka_unit_test(wrong_and_impossible_schedules_are_refused),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
