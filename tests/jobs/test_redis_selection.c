/* SPDX-License-Identifier: Apache-2.0 */
/* labels: core quick */
/* For seeded random jobs, the generated keys and the keys that a scan matches are the same set,
 * and that set is what docs/guides/3scale.md promises. The model here uses the C library's calendar
 * and none of drover's. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include <cmocka.h>

#include "engine/request/request.h"
#include "jobs/redis/stats/keyseq.h"

constexpr int SEEDS = 60;
constexpr int64_t HOUR_S = 3600;
constexpr int64_t DAY_S = 24 * HOUR_S;
constexpr size_t KEY_BYTES = 160;
constexpr int NAMES = 2;

static const char *const names[NAMES] = {"x", "N/A"};

struct trial {
    unsigned seed;
    unsigned applications, users, metrics; /* bit i: names[i] is listed */
    time_t from, to;
    bool is_overlapping;
    bool asks_for_totals;
    bool has_hours; /* long periods use a layout without hours, to stay small */
    struct dr_keyseq *seq;
    json_t *generated; /* a set; NULL when the job can only be scanned */
    size_t selected;
};

static void draw(struct trial *t, unsigned seed)
{
    /* 2018-12-31 (a Monday), 2019-01-01, 2020-02-01, 2020-02-29 */
    static const time_t starts[] = {1546214400, 1546300800, 1580515200, 1582934400};
    static const time_t hours[] = {1, 5, 24, 49, 7 * 24, 29 * 24, 365 * 24};
    static const time_t shifts[] = {0, 0, 0, -1, 1, 1800};
    *t = (struct trial){.seed = seed};
    t->applications = (unsigned)rand_r(&seed) % 4;
    t->users = (unsigned)rand_r(&seed) % 3;
    t->metrics = (unsigned)rand_r(&seed) % 4;
    t->is_overlapping = rand_r(&seed) % 4 == 0;
    const time_t start = starts[rand_r(&seed) % 4];
    const time_t length = hours[rand_r(&seed) % 7] * HOUR_S;
    t->from = start + shifts[rand_r(&seed) % 6];
    t->to = start + length - 1 + shifts[rand_r(&seed) % 6];
    t->has_hours = length <= 7 * DAY_S;
    t->asks_for_totals = rand_r(&seed) % 2 == 0;
}

static void set_list(json_t *job, const char *key, unsigned mask)
{
    json_t *list = json_array();
    for (unsigned i = 0; i < NAMES; i++) {
        if ((mask >> i & 1) != 0) {
            assert_int_equal(json_array_append_new(list, json_string(names[i])), 0);
        }
    }
    assert_true(mask == 0 || json_object_set(job, key, list) == 0);
    json_decref(list);
}

static json_t *sections_without_hours(void)
{
    static const char *const owners[] = {"", "/cinstance:$application", "/uinstance:$user"};
    json_t *sections = json_array();
    for (unsigned i = 0; i < 6; i++) {
        json_t *section =
            json_pack("{s:s++, s:[sssss]}", "path", "stats/{service:$service}", owners[i / 2],
                      i % 2 == 0 ? "/metric:$metric" : "/response_code:$code", "periods", "week",
                      "eternity", "day", "year", "month");
        assert_int_equal(json_array_append_new(sections, section), 0);
    }
    return sections;
}

static void make_sequence(struct trial *t)
{
    struct dr_err err = {};
    struct dr_request *request = nullptr;
    json_t *job = json_pack("{s:s, s:s, s:[s], s:I, s:I, s:b, s:{s:{s:[s]}, s:o*}}", "kind",
                            "redis.purge-stats", "store", "redis://h:1", "services", "s", "from",
                            (json_int_t)t->from, "to", (json_int_t)t->to, "overlapping",
                            t->is_overlapping, "layout", "values", "code", names[0], "sections",
                            t->has_hours ? nullptr : sections_without_hours());
    assert_true(!t->asks_for_totals || json_object_set(job, "service_totals", json_true()) == 0);
    set_list(job, "applications", t->applications);
    set_list(job, "users", t->users);
    set_list(job, "metrics", t->metrics);
    assert_int_equal(dr_request_parse(job, "job", &request, &err), DR_OK);
    assert_int_equal(dr_keyseq_create(request->json, "job", &t->seq, &err), DR_OK);
    dr_request_destroy(request);
    json_decref(job);
}

/* Generates in slices, as steps do. */
static void generate(struct trial *t)
{
    struct dr_keyseq_at at;
    const char *key = nullptr;
    size_t bytes = 0;
    t->generated = json_object();
    for (uint64_t offset = 0; offset < dr_keyseq_count(t->seq); offset++) {
        if (offset % t->seed == 0) {
            dr_keyseq_seek(&at, t->seq, offset);
        }
        assert_true(dr_keyseq_next(&at, &key, &bytes));
        assert_int_equal(json_object_set_new(t->generated, key, json_true()), 0);
    }
}

static void check_key(struct trial *t, const char *key, bool is_meant)
{
    if ((dr_keyseq_classify(t->seq, key, strlen(key)) == DR_KEY_SELECTED) != is_meant) {
        fail_msg("seed %u: the scan is wrong about %s", t->seed, key);
    }
    if (t->generated != nullptr && (json_object_get(t->generated, key) != nullptr) != is_meant) {
        fail_msg("seed %u: the sequence is wrong about %s", t->seed, key);
    }
    t->selected += is_meant;
}

static void check_keys_of_bucket(struct trial *t, const char *bucket, bool is_in_period)
{
    static const char *const owners[] = {"", "/cinstance:x", "/cinstance:N/A", "/uinstance:x",
                                         "/uinstance:N/A"};
    const unsigned named = t->applications << 1 | t->users << (1 + NAMES);
    char key[KEY_BYTES];
    for (unsigned o = 0; o < sizeof owners / sizeof owners[0]; o++) {
        const bool is_total = o == 0 && t->asks_for_totals;
        const bool is_meant = is_in_period && (is_total || named == 0 || (named >> o & 1) != 0);
        for (unsigned i = 0; i < NAMES; i++) {
            (void)snprintf(key, sizeof key, "stats/{service:s}%s/metric:%s/%s", owners[o], names[i],
                           bucket);
            check_key(t, key, is_meant && (t->metrics == 0 || (t->metrics >> i & 1) != 0));
            (void)snprintf(key, sizeof key, "stats/{service:s}%s/response_code:%s/%s", owners[o],
                           names[i], bucket);
            check_key(t, key, is_meant);
        }
    }
}

/* Checks the buckets from `at` until one lies behind the period. `field` is the part of `at` that
 * grows by `step` from one bucket to the next. */
static void check_buckets(struct trial *t, const char *name, struct tm *at, int *field, int step)
{
    time_t start = 0;
    *field -= step;
    while (start <= t->to) {
        char digits[16];
        char bucket[32];
        start = timegm(at);
        size_t length = strftime(digits, sizeof digits, "%Y%m%d%H", at);
        while (length > 8 && digits[length - 1] == '0') {
            digits[--length] = '\0';
        }
        (void)snprintf(bucket, sizeof bucket, "%s:%s", name, digits);
        *field += step;
        const time_t last = timegm(at) - 1;
        check_keys_of_bucket(t, bucket,
                             t->is_overlapping ? start <= t->to && last >= t->from
                                               : start >= t->from && last <= t->to);
    }
}

static void check_calendar(struct trial *t)
{
    struct tm from;
    assert_non_null(gmtime_r(&t->from, &from));
    from.tm_hour = from.tm_min = from.tm_sec = 0;
    struct tm hour = from;
    struct tm day = from;
    struct tm week = from;
    struct tm month = {.tm_year = from.tm_year, .tm_mon = from.tm_mon, .tm_mday = 1};
    struct tm year = {.tm_year = from.tm_year, .tm_mday = 1};
    week.tm_mday -= (from.tm_wday + 6) % 7;
    if (t->has_hours) {
        check_buckets(t, "hour", &hour, &hour.tm_hour, 1);
    }
    check_buckets(t, "day", &day, &day.tm_mday, 1);
    check_buckets(t, "week", &week, &week.tm_mday, 7);
    check_buckets(t, "month", &month, &month.tm_mon, 1);
    check_buckets(t, "year", &year, &year.tm_year, 1);
    check_keys_of_bucket(t, "eternity", t->is_overlapping);
}

static void both_strategies_select_what_the_job_says(void **state)
{
    (void)state;
    unsigned compared = 0;
    for (unsigned seed = 1; seed <= SEEDS; seed++) {
        struct trial t;
        draw(&t, seed);
        make_sequence(&t);
        const bool is_listed = t.metrics != 0 && (t.applications != 0 || t.users != 0);
        assert_int_equal(dr_keyseq_is_complete(t.seq), is_listed);
        if (is_listed) {
            generate(&t);
        }
        check_calendar(&t);
        if (is_listed) { /* nothing else is generated, and nothing twice */
            assert_int_equal(dr_keyseq_count(t.seq), t.selected);
            compared += t.selected > 0;
        }
        json_decref(t.generated);
        dr_keyseq_destroy(t.seq);
    }
    assert_true(compared >= SEEDS / 3);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(both_strategies_select_what_the_job_says),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
