/* SPDX-License-Identifier: Apache-2.0 */
/* labels: core quick */
/* Redis values as rows, for what the servers of the other tests cannot produce. */
#include "base/instant.h"
#include "support/asserts.h"
#include "support/dump_samples.h"

enum { TYPE_COLUMN = 1, VALUE_COLUMN = 2 };

/* Returns the only row's value, or "NULL". Frees the item's value. */
static const char *value_of(struct dr_archive_item item, const char *type)
{
    static char text[4096];
    struct dr_rows *rows = nullptr;
    const struct dr_archived_row *row = nullptr;
    assert_int_equal(dr_rows_open_items(DUMP_SCHEMA, &item, 1, &rows, nullptr), DR_OK);
    assert_int_equal(dr_rows_next(rows, &row, nullptr), DR_OK);
    assert_non_null(row);
    assert_int_equal(row->value[TYPE_COLUMN].len, strlen(type));
    assert_memory_equal(row->value[TYPE_COLUMN].data, type, strlen(type));
    const struct dr_value *v = &row->value[VALUE_COLUMN];
    (void)snprintf(text, sizeof text, "%.*s", v->type == DR_V_NULL ? 4 : (int)v->len,
                   v->type == DR_V_NULL ? "NULL" : (const char *)v->data);
    assert_int_equal(dr_rows_next(rows, &row, nullptr), DR_OK);
    assert_null(row);
    assert_int_equal(dr_rows_gaps(rows).damaged_items, 0);
    dr_rows_close(rows);
    dr_free((void *)item.value);
    return text;
}

static void dumps_of_every_version_are_decoded(void **state)
{
    uint8_t payload[DUMP_BYTES_MAX];
    (void)state;
    for (const struct dump_sample *s = dump_samples; s < dump_samples + DUMP_SAMPLES; s++) {
        const size_t bytes = dump_sample_bytes(s, payload);
        assert_string_equal(value_of(dump_item(s->type, payload, bytes, -1), s->type), s->json);
    }
}

static void a_payload_that_is_cut_short_is_given_as_it_is(void **state)
{
    uint8_t payload[DUMP_BYTES_MAX];
    char expected[2 * DUMP_BYTES_MAX + 16];
    (void)state;
    for (const struct dump_sample *s = dump_samples; s < dump_samples + DUMP_SAMPLES; s++) {
        const size_t bytes = dump_sample_bytes(s, payload);
        const size_t unread_bytes = payload[0] == 27 ? 7 : 0; /* the end of a newer stream */
        for (size_t cut = 1; cut < bytes - unread_bytes; cut++) {
            (void)snprintf(expected, sizeof expected, "{\"$dump\":\"%.*s\"}", (int)(2 * cut),
                           s->hex);
            assert_string_equal(value_of(dump_item(s->type, payload, cut, -1), s->type), expected);
        }
    }
}

static void a_modules_value_is_given_as_it_is(void **state)
{
    static const uint8_t payload[13] = {7, 0xab, 0, 10};
    (void)state;
    assert_string_equal(value_of(dump_item("ReJSON-RL", payload, sizeof payload, -1), "ReJSON-RL"),
                        "{\"$dump\":\"07ab000a000000000000000000\"}");
}

static void a_string_that_claims_four_gigabytes_is_not_unpacked(void **state)
{
    static const uint8_t payload[20] = {0, 0xc3, 2, 0x80, 0xff, 0xff, 0xff, 0xff, 0, 'a', 10};
    (void)state;
    assert_has(value_of(dump_item("string", payload, sizeof payload, -1), "string"), "$dump");
}

static void a_big_key_without_its_parts_has_no_value(void **state)
{
    (void)state;
    assert_string_equal(value_of(dump_item("set", "", 0, 3), "set"), "NULL");
}

static void instants_keep_milliseconds_and_may_be_early(void **state)
{
    dr_wall_ms at = 0;
    (void)state;
    assert_true(dr_parse_instant("1970-01-01T01:00:00.25+01:00", &at) && at == 250);
    assert_true(dr_parse_instant("1969-12-31 23:59:59.9999", &at) && at == -1);
    assert_true(dr_parse_instant("2096-10-02T07:06:40.123Z", &at) && at == 4000000000123);
    assert_true(dr_parse_instant("1900-03-01", &at) && at == -2203891200000);
    assert_false(dr_parse_instant("1900-02-29", &at));
    assert_false(dr_parse_instant("20240101", &at));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(dumps_of_every_version_are_decoded),
        cmocka_unit_test(a_payload_that_is_cut_short_is_given_as_it_is),
        cmocka_unit_test(a_modules_value_is_given_as_it_is),
        cmocka_unit_test(a_string_that_claims_four_gigabytes_is_not_unpacked),
        cmocka_unit_test(a_big_key_without_its_parts_has_no_value),
        cmocka_unit_test(instants_keep_milliseconds_and_may_be_early),
    };
    return cmocka_run_group_tests_name("archive_keys", tests, nullptr, nullptr);
}
