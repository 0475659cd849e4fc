/* SPDX-License-Identifier: Apache-2.0 */
/* labels: core quick */
/* Filters as mongosh writes them. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/mem.h"
#include "data/mongosh.h"

#define COUNT(list) (sizeof(list) / sizeof((list)[0]))

static const dr_wall_ms now = 1706659200000; /* 2024-01-31 */

static enum dr_code read_text(const char *text, size_t bytes, json_t **out, struct dr_err *err)
{
    json_t *string = json_stringn(text, bytes);
    enum dr_code rc = dr_mongosh_read("filter", string, now, out, err);
    json_decref(string);
    return rc;
}

static json_t *read_value(const char *value, enum dr_code expected)
{
    struct dr_err err = {};
    json_t *query = nullptr;
    char *text = dr_asprintf("{v: %s}", value);
    if (read_text(text, strlen(text), &query, &err) != expected) {
        fail_msg("%s: %s", text, err.msg);
    }
    dr_free(text);
    return query;
}

/* `expected` has ' in place of ". */
static void assert_text(const json_t *j, const char *expected)
{
    char *text = json_dumps(j, JSON_COMPACT | JSON_ENCODE_ANY);
    for (char *at = strchr(text, '"'); at != nullptr; at = strchr(at, '"')) {
        *at = '\'';
    }
    assert_string_equal(text, expected);
    free(text);
}

static void values_become_extended_json(void **state)
{
    static const char *const cases[][2] = {
        {"{$in: [1, -2.5, .5, 0x1f, 1e3, null, true,], 'a.b': 'x', }",
         "{'$in':[1,-2.5,0.5,31,1000.0,null,true],'a.b':'x'}"},
        {"9007199254740993 /* exact */ // too\n", "9007199254740993"},
        {"'\\u00e9\\x41\\ud83d\\ude00\\n\\\\'", "'éA😀\\n\\\\'"},
        {"ISODate('2024-01-11')", "{'$date':'2024-01-11T00:00:00.000Z'}"},
        {"ISODate('2024-01-11 10:00')", "{'$date':'2024-01-11T10:00:00.000Z'}"},
        {"ISODate('20240111')", "{'$date':'2024-01-11T00:00:00.000Z'}"},
        {"ISODate('1969-12-31T23:59:59.5Z')", "{'$date':{'$numberLong':'-500'}}"},
        {"new Date('2024-01-11')", "{'$date':'2024-01-11T00:00:00.000Z'}"},
        {"new Date('2024-01-11T01:00:00-02:30')", "{'$date':'2024-01-11T03:30:00.000Z'}"},
        {"new Date('2024-01-11T10:00:00.25')", "{'$date':'2024-01-11T09:00:00.250Z'}"},
        {"new Date(2024, 0, 11)", "{'$date':'2024-01-10T23:00:00.000Z'}"},
        {"new Date()", "{'$date':'2024-01-31T00:00:00.000Z'}"},
        {"new Date(Date.now() - 30*24*60*60*1000)", "{'$date':'2024-01-01T00:00:00.000Z'}"},
        {"new Date(ISODate().getTime() - (1 + 1) * 864e5)", "{'$date':'2024-01-29T00:00:00.000Z'}"},
        {"new Date(new Date() - 1)", "{'$date':'2024-01-30T23:59:59.999Z'}"},
        {"{$date: '2024-01-11T01:00:00.123456+01:00'}", "{'$date':'2024-01-11T00:00:00.123Z'}"},
        {"{$date: '2024-01-11T01:00:00Z'}", "{'$date':'2024-01-11T01:00:00Z'}"},
        {"ObjectId('0123456789abcdef01234567')", "{'$oid':'0123456789abcdef01234567'}"},
        {"ObjectId.createFromTime(Date.now() / 1000)", "{'$oid':'65b98d800000000000000000'}"},
        {"UUID('0123456789ABCDEF0123456789abcdef')",
         "{'$uuid':'01234567-89ab-cdef-0123-456789abcdef'}"},
        {"BinData(3, 'AA==')", "{'$binary':{'base64':'AA==','subType':'03'}}"},
        {"NumberLong('-9223372036854775808')", "{'$numberLong':'-9223372036854775808'}"},
        {"NumberInt(7)", "{'$numberInt':'7'}"},
        {"NumberDecimal('9.90')", "{'$numberDecimal':'9.90'}"},
        {"Timestamp({t: 5, i: 6})", "{'$timestamp':{'t':5,'i':6}}"},
        {"[MinKey, MaxKey(), -Infinity]",
         "[{'$minKey':1},{'$maxKey':1},{'$numberDouble':'-Infinity'}]"},
        {"/^a\\/[/]\\./mi", "{'$regularExpression':{'pattern':'^a\\\\/[/]\\\\.','options':'im'}}"},
    };
    (void)state;
    for (size_t i = 0; i < COUNT(cases); i++) {
        struct dr_err err = {};
        json_t *again = nullptr;
        json_t *query = read_value(cases[i][0], DR_OK);
        assert_text(json_object_get(query, "v"), cases[i][1]);
        assert_int_equal(dr_mongosh_read("filter", query, 0, &again, &err), DR_OK);
        assert_true(json_equal(query, again));
        json_decref(again);
        json_decref(query);
    }
}

static void doubtful_values_are_refused(void **state)
{
    static const char *const cases[] = {
        "ISODate('2024-11-31')",
        "ISODate('2023-02-29')",
        "ISODate('1700000000')",
        "ISODate(null)",
        "new Date(2024, 1, 30)",
        "new Date('yesterday')",
        "Date()",
        "new Date() + 1",
        "2024-01-31",
        "2024-11-30",
        "ObjectId()",
        "ObjectId('12')",
        "UUID()",
        "UUID('xyz')",
        "NumberLong(1.5)",
        "NumberLong('9223372036854775808')",
        "NumberInt(2147483648)",
        "NumberDecimal('1,5')",
        "9223372036854775808",
        "010",
        "1 / 0",
        "closed",
        "undefined",
        "'\\.'",
        "'\\u0000'",
        "'\\ud83d'",
        "/a/g",
        "[,]",
        "1, v: 2",
        "1} {",
        "{: 1}",
        "sleep(1)",
        "[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[1]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]",
    };
    (void)state;
    for (size_t i = 0; i < COUNT(cases); i++) {
        assert_null(read_value(cases[i], DR_INPUT));
    }
}

static void a_filter_that_is_cut_short_is_refused(void **state)
{
    static const char text[] = "{a: {$lt: new Date(Date.now() - (2 * 3))}, /* b */ 'c\\u0041': "
                               "[/x\\/[/]/i, -Infinity, UUID('0123456789abcdef0123456789abcdef')]}";
    (void)state;
    for (size_t bytes = 0; bytes < sizeof text; bytes++) {
        struct dr_err err = {};
        json_t *query = nullptr;
        assert_int_equal(read_text(text, bytes, &query, &err),
                         bytes == strlen(text) ? DR_OK : DR_INPUT);
        json_decref(query);
    }
}

static void only_comparisons_become_neutral(void **state)
{
    static const char *const cases[][2] = {
        {"{$lte: new Date(1), gt: NumberLong(2)}",
         "{'le':{'$tagged':'098000000000000001'},'gt':2}"},
        {"{$in: [ObjectId.createFromTime(1), 'a']}",
         "{'in':[{'$tagged':'07000000010000000000000000'},'a']}"},
        {"{$blob: '00'}", "{'$blob':'00'}"},
        {"{$ne: 1}", nullptr},
        {"{$lt: 1, $exists: true}", nullptr},
        {"{$in: [/a/]}", nullptr},
        {"1, $or: []", nullptr},
    };
    (void)state;
    for (size_t i = 0; i < COUNT(cases); i++) {
        struct dr_err err = {};
        json_t *neutral = nullptr;
        json_t *query = read_value(cases[i][0], DR_OK);
        assert_int_equal(dr_mongosh_to_neutral(query, &neutral, &err),
                         cases[i][1] != nullptr ? DR_OK : DR_UNSUPPORTED);
        if (cases[i][1] != nullptr) {
            assert_text(json_object_get(neutral, "v"), cases[i][1]);
        }
        json_decref(neutral);
        json_decref(query);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(values_become_extended_json),
        cmocka_unit_test(doubtful_values_are_refused),
        cmocka_unit_test(a_filter_that_is_cut_short_is_refused),
        cmocka_unit_test(only_comparisons_become_neutral),
    };
    (void)setenv("TZ", "CET-1", 1);
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
