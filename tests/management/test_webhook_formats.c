/* SPDX-License-Identifier: Apache-2.0 */
/* labels: core quick */
/* Long texts fit each receiver's limit, and are cut between characters and escapes. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "management/webhook_formats.h"

static json_t *body_of(enum dr_webhook_format format, const char *state, const char *text)
{
    DR_AUTO(json)
    json_t *alert = json_pack("{s:s, s:s, s:s, s:s}", "alert", "queue_depth", "state", state,
                              "text", text, "data", text);
    json_t *body = dr_webhook_body(format, &(struct dr_message){alert, "a"}, "key", 3600000);
    assert_non_null(body);
    return body;
}

/* `shift` letters, and then so many of `unit` that no receiver takes them all. */
static char *long_text(size_t shift, const char *unit)
{
    struct dr_str text = {};
    dr_str_addn(&text, "xxxxx", shift);
    for (int i = 0; i < 30000; i++) {
        dr_str_add(&text, unit);
    }
    return dr_str_take(&text);
}

static void assert_is_cut(const char *text, size_t bytes_max, const char *last_unit)
{
    DR_AUTO(free) char *ending = dr_asprintf("%s...", last_unit);
    assert_in_range(strlen(text), bytes_max - strlen(last_unit), bytes_max);
    assert_string_equal(text + strlen(text) - strlen(ending), ending);
}

static const char *slack_section(const json_t *body)
{
    const json_t *section = json_array_get(json_object_get(body, "blocks"), 1);
    return dr_json_get_string(json_object_get(section, "text"), "text");
}

static void a_long_text_is_cut_between_characters(void **state)
{
    static const char face[] = "\U0001F600";
    for (size_t shift = 0; shift < 5; shift++) {
        DR_AUTO(free) char *text = long_text(shift, face);
        DR_AUTO(json) json_t *slack = body_of(DR_WEBHOOK_SLACK, "firing", text);
        DR_AUTO(json) json_t *event = body_of(DR_WEBHOOK_PAGERDUTY, "firing", text);
        assert_is_cut(slack_section(slack), 3000, face);
        assert_is_cut(dr_json_get_string(json_object_get(event, "payload"), "summary"), 1024, face);
    }
}

static void slacks_limit_counts_the_escapes(void **state)
{
    for (size_t shift = 0; shift < 5; shift++) {
        DR_AUTO(free) char *text = long_text(shift, "&");
        DR_AUTO(json) json_t *slack = body_of(DR_WEBHOOK_SLACK, "firing", text);
        assert_is_cut(slack_section(slack), 3000, "&amp;");
    }
}

static void a_card_stays_below_the_limit_of_teams(void **state)
{
    DR_AUTO(free) char *text = long_text(0, "\x01"); /* six bytes each in JSON */
    DR_AUTO(json) json_t *card = body_of(DR_WEBHOOK_TEAMS, "firing", text);
    DR_AUTO(free) char *sent = dr_json_text(card);
    assert_in_range(strlen(sent), 1, 28000);
}

static void a_resolution_is_in_the_past_of_a_slower_clock(void **state)
{
    DR_AUTO(json) json_t *list = body_of(DR_WEBHOOK_ALERTMANAGER, "resolved", "over");
    assert_string_equal(dr_json_get_string(json_array_get(list, 0), "endsAt"),
                        "1970-01-01T00:59:00.000Z");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_long_text_is_cut_between_characters),
        cmocka_unit_test(slacks_limit_counts_the_escapes),
        cmocka_unit_test(a_card_stays_below_the_limit_of_teams),
        cmocka_unit_test(a_resolution_is_in_the_past_of_a_slower_clock),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
