/* SPDX-License-Identifier: Apache-2.0 */
/* labels: core quick */
/* Which conditions select only by a time in the past. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "engine/plan/by_time.h"

#define JANUARY_2027_MS 1799000000000

static void expect(const char *key, const char *const *texts, bool is_by_time)
{
    for (; *texts != nullptr; texts++) {
        json_t *value = (*texts)[0] == '{' ? json_loads(*texts, 0, nullptr) : json_string(*texts);
        DR_AUTO(json) json_t *job = json_pack("{s:o}", key, value);
        const struct dr_request r = {.json = job, .planned_at = JANUARY_2027_MS};
        assert_non_null(job);
        if (dr_plan_selects_only_by_time(&r) != is_by_time) {
            fail_msg("%s", *texts);
        }
    }
}

static void comparisons_with_a_past_time_are_by_time(void **state)
{
    static const char *const texts[] = {
        "expires <= now()",
        "placed < date('now', '-1 year')",
        "(placed < NOW() - INTERVAL 30 DAY) /* or state = 1 */",
        "placed < now() + interval '-30 days'",
        "placed < DATE_ADD(CURDATE(), INTERVAL -30 DAY)",
        "placed < DATE_SUB(NOW(), INTERVAL 1 MONTH)",
        "placed + interval '30 days' < current_timestamp",
        "now() - placed > make_interval(days => 30)",
        "julianday('now') - julianday(placed) > 365",
        "at < strftime('%s', 'now') - 86400",
        "at < unix_timestamp() - 30 * 86400",
        "(data->>'at')::date < current_date - 7",
        "closed IS NOT NULL AND closed < now()",
        "closed < now() OR placed < '2020-01-01'",
        "placed BETWEEN '2019-01-01' AND '2020-01-01 12:00:00'",
        "age(placed) > interval '1 year'",
        "paid < 1790000000",
        "at_ms < 1790000000000",
        nullptr,
    };
    expect("where", texts, true);
}

static void any_other_condition_or_a_future_time_is_not(void **state)
{
    static const char *const texts[] = {
        "state = 'cancelled'",
        "placed < now() OR state = 'cancelled'",
        "placed < now() AND is_done",
        "placed < now() || is_done",
        "placed < now() OR placed IS NULL",
        "placed < now() OR placed IS NOT NULL",
        "placed < now() AND deleted IS NOT NULL",
        "placed <> now()",
        "NOT placed < now()",
        "if(is_done, 0, placed) < now()",
        "placed < (SELECT max(at) FROM runs WHERE at < now())",
        "placed < now() + interval '1 day'",
        "placed < now() - interval '-1 day'",
        "placed < DATE_ADD(NOW(), INTERVAL 1 DAY)",
        "placed < date('now', '+1 year')",
        "placed < date('now', '1 year')",
        "placed < '2999-01-01'",
        "at < 4000000000",
        "unix_timestamp(a) < b",
        "order_id < 1500000000",
        "age > 18",
        nullptr,
    };
    expect("where", texts, false);
}

static void filters_are_read_alike(void **state)
{
    static const char *const by_time[] = {
        "{\"expires\": {\"lt\": 1700000000}}",
        "{\"at\": {\"$lt\": {\"$date\": \"2020-01-01T00:00:00Z\"}}}",
        "{\"at\": {\"$lte\": {\"$date\": {\"$numberLong\": \"1700000000000\"}}}}",
        "{\"range\": {\"@timestamp\": {\"lt\": \"now-30d\", \"time_zone\": \"UTC\"}}}",
        "{\"must\": [{\"key\": \"at\", \"range\": {\"lt\": \"2020-01-01\"}}]}",
        nullptr,
    };
    static const char *const others[] = {
        "{}",
        "{\"tries\": {\"gt\": 3}}",
        "{\"at\": {\"lt\": 1700000000}, \"state\": \"dead\"}",
        "{\"at\": {\"lt\": 1700000000}, \"format\": \"pdf\"}",
        "{\"$or\": [{\"at\": {\"$lt\": 1700000000}}, {\"kind\": {\"$in\": [1]}}]}",
        "{\"range\": {\"at\": {\"lt\": \"now+1d\"}}}",
        "{\"must_not\": [{\"key\": \"at\", \"range\": {\"lt\": \"2020-01-01\"}}]}",
        nullptr,
    };
    expect("filter", by_time, true);
    expect("filter", others, false);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(comparisons_with_a_past_time_are_by_time),
        cmocka_unit_test(any_other_condition_or_a_future_time_is_not),
        cmocka_unit_test(filters_are_read_alike),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
