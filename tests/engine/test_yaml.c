/* SPDX-License-Identifier: Apache-2.0 */
/* labels: core quick */
/* YAML and JSON documents: their values, their limits, and the place of a mistake. */
#include <stdio.h>
#include <string.h>

#include "base/mem.h"
#include "base/str.h"
#include "engine/schema/schema.h"
#include "support/names.h"

#define COUNT(array) (sizeof(array) / sizeof((array)[0]))

static struct dr_yaml *parse(const char *name, const char *text)
{
    struct dr_err err = {};
    struct dr_yaml *d = nullptr;
    if (dr_yaml_parse(name, text, &d, &err) != DR_OK) {
        fail_msg("%s\n%s", text, err.msg);
    }
    return d;
}

static void assert_root(struct dr_yaml *d, const char *expected)
{
    char *text = dr_json_text_in_order(dr_yaml_root(d));
    assert_string_equal(text, expected);
    dr_free(text);
    dr_yaml_destroy(d);
}

static void assert_refused(const char *name, const char *text, const char *place)
{
    struct dr_err err = {};
    struct dr_yaml *d = nullptr;
    assert_int_equal(dr_yaml_parse(name, text, &d, &err), DR_INPUT);
    assert_null(d);
    if (strncmp(err.msg, place, strlen(place)) != 0 || strstr(err.msg, "hunter2") != nullptr) {
        fail_msg("expected %s in: %s", place, err.msg);
    }
}

static void test_values_stay_what_their_writer_meant(void **state)
{
    static const char *const pairs[][2] = {
        {"[no, yes, on, off, y, NO]", "[\"no\",\"yes\",\"on\",\"off\",\"y\",\"NO\"]"},
        {"[03:00, 010, 0x1F, 0o7, 1_000, +49, 2026-01-01, .inf, .nan, 5M]",
         "[\"03:00\",\"010\",\"0x1F\",\"0o7\",\"1_000\",\"+49\",\"2026-01-01\",\".inf\",\".nan\","
         "\"5M\"]"},
        {"[0, -7, 1.50, -.5, 1e3, true, False, null, ~]",
         "[0,-7,1.5,-0.5,1000.0,true,false,null,null]"},
        {"[99999999999999999999, 5e12345678]", "[\"99999999999999999999\",\"5e12345678\"]"},
        {"['1', \"true\", !!str 2, 'null']", "[\"1\",\"true\",\"2\",\"null\"]"},
        {"{010: a, no: b, 1.10: c, ~: d}",
         "{\"010\":\"a\",\"no\":\"b\",\"1.10\":\"c\",\"~\":\"d\"}"},
        {"a: |\n  x\n  y", "{\"a\":\"x\\ny\\n\"}"},
        {"where: > # c\n  a -- it's\n  AND b # 2\n  AND c\n  OR d",
         "{\"where\":\"a -- it's\\nAND b # 2\\nAND c OR d\\n\"}"},
        {"where: a -- 1\n  AND b\nnote: a -- 1\n  b",
         "{\"where\":\"a -- 1\\nAND b\",\"note\":\"a -- 1 b\"}"},
        {"where: 'a = ''--\n  x'' -- 1\n  AND b'", "{\"where\":\"a = '-- x' -- 1\\nAND b\"}"},
        {"where: \"\\x61\\t-- 1\n  AND b -- 2 \\\n  AND c -- 3\\\n  \\ 4\"",
         "{\"where\":\"a\\t-- 1\\nAND b -- 2\\nAND c -- 3 4\"}"},
        {"é: &a !!str a -- 1\r\n  AND b\r\nwhere: *a",
         "{\"é\":\"a -- 1 AND b\",\"where\":\"a -- 1\\nAND b\"}"},
        {"set: a -- 1\n  b\nfilter:\n  set: a -- 1\n    b",
         "{\"set\":\"a -- 1\\nb\",\"filter\":{\"set\":\"a -- 1 b\"}}"},
        {"policies: {set: {filter: {set: a -- 1\n  b}}}",
         "{\"policies\":{\"set\":{\"filter\":{\"set\":\"a -- 1 b\"}}}}"},
        {"# c\n---\na: 1 # d\n...\n---\n", "{\"a\":1}"},
        {"a: &a {x: 1, y: 2}\nb: {y: 3, <<: [*a, {x: 4, z: 5}]}\nc: {<<: *a, x: 6}\nd: {'<<': 7}",
         "{\"a\":{\"x\":1,\"y\":2},\"b\":{\"y\":3,\"x\":1,\"z\":5},\"c\":{\"x\":6,\"y\":2},\"d\":{"
         "\"<<\":7}"
         "}"},
        {"{\n\t\"a\": \"\\ud83d\\ude00\\/\"}", "{\"a\":\"\xf0\x9f\x98\x80/\"}"},
    };
    for (size_t i = 0; i < COUNT(pairs); i++) {
        assert_root(parse("f.yaml", pairs[i][0]), pairs[i][1]);
    }
}

static void test_a_mistake_has_its_line_and_shows_no_value(void **state)
{
    static const char *const pairs[][2] = {
        {"a: 1\nb: hunter2\n'b': 3\n", "f.yaml:3:1:"},
        {"a: &a {x: 1}\nb:\n  <<: *a\n  <<: *a\n", "f.yaml:4:3:"},
        {"a:\n  <<: hunter2\n", "f.yaml:2:3:"},
        {"a: 1\n---\nb: 2\n", "f.yaml:3:1:"},
        {"a: 1\nwhere: ! hunter2\n", "f.yaml:2:8:"},
        {"a: !!binary aGk=\n", "f.yaml:1:4:"},
        {"a: !x {b: 1}\n", "f.yaml:1:4:"},
        {"a:\n\tb: 1\n", "f.yaml:2:1:"},
        {"a: \"x\\0y\"\n", "f.yaml:1:4:"},
        {"a: 1\nb: caf\xe9\n", "f.yaml:2:"},
        {"a: 1\nschedule: */5 * * * *\n", "f.yaml:2:"},
        {"a: *hunter2\n", "f.yaml:1:4:"},
        {"a: &a [*a]\n", "f.yaml:1:8:"},
        {"a: 1\nb: \"hunter2\nc: 3\nd: 4\n", "f.yaml:2:4:"},
        {"filter: {status:hunter2}\n", "f.yaml:1:10:"},
        {"a: {{ b }}\n", "f.yaml:1:5:"},
    };
    for (size_t i = 0; i < COUNT(pairs); i++) {
        assert_refused("f.yaml", pairs[i][0], pairs[i][1]);
    }
}

static void test_broken_json_is_not_read_as_yaml(void **state)
{
    assert_refused("f.json", "a: 1\n", "f.json:1:");
    assert_refused("job", "{\"a\": b}", "job:1:");
    assert_refused("job", "{\"a\": 1,}", "job:1:");
    assert_root(parse("job", "{a: b}"), "{\"a\":\"b\"}");
    assert_root(parse("f.yml", "{\"a\": b,}"), "{\"a\":\"b\"}");
}

static void test_nesting_and_aliases_have_limits(void **state)
{
    struct dr_str text = {};
    dr_str_add(&text, "a: ");
    for (int i = 0; i < 100000; i++) {
        dr_str_addc(&text, '[');
    }
    assert_refused("f.yaml", dr_str_text(&text), "f.yaml:1:35:");

    dr_str_clear(&text);
    dr_str_add(&text, "a0: &a0 [x]\n");
    for (int i = 1; i < 40; i++) {
        dr_str_addf(&text, "a%d: &a%d [*a%d]\n", i, i, i - 1);
    }
    assert_refused("f.yaml", dr_str_text(&text), "f.yaml:32:");

    dr_str_clear(&text);
    dr_str_add(&text, "a0: &a0 x\n");
    for (int i = 1; i < 20; i++) {
        dr_str_addf(&text, "a%d: &a%d [", i, i);
        for (int k = 0; k < 10; k++) {
            dr_str_addf(&text, "*a%d, ", i - 1);
        }
        dr_str_add(&text, "]\n");
    }
    assert_refused("f.yaml", dr_str_text(&text), "f.yaml:7:");
    dr_str_fini(&text);
}

static void test_the_schema_decides_the_type_of_an_unquoted_value(void **state)
{
    static const struct {
        enum dr_schema schema;
        const char *text, *expected;
    } cases[] = {
        {DR_SCHEMA_JOB,
         "kind: sql.purge\ntable: 2024\nwhere: true\nnote: 1.10\nanalyze: no\nallow_scan: On\n"
         "irreversible: 'no'\nmax_items: 1e3\nkeys: [010, 1e3, 7]\ntuning: {priority: 010}",
         "{\"kind\":\"sql.purge\",\"table\":\"2024\",\"where\":\"true\",\"note\":\"1.10\","
         "\"analyze\":false,\"allow_scan\":true,\"irreversible\":\"no\",\"max_items\":1000,"
         "\"keys\":[\"010\",\"1e3\",7],\"tuning\":{\"priority\":10}}"},
        {DR_SCHEMA_JOB, "kind: redis.purge\nkeys: [7, no]\nx-a: 1",
         "{\"kind\":\"redis.purge\",\"keys\":[\"7\",\"no\"]}"},
        {DR_SCHEMA_JOB, "kind: mongodb.purge\ntenant: 1.10\nfilter: {country: no, n: 1.5, z: 010}",
         "{\"kind\":\"mongodb.purge\",\"tenant\":\"1.10\",\"filter\":{\"country\":\"no\",\"n\":1.5,"
         "\"z\":\"010\"}}"},
        {DR_SCHEMA_JOB, "{\"kind\": \"sql.purge\", \"table\": 2024, \"analyze\": \"no\"}",
         "{\"kind\":\"sql.purge\",\"table\":2024,\"analyze\":\"no\"}"},
        {DR_SCHEMA_JOB, "kind: sql.purge\nnote:\nwhere:\ntuning: {priority: \"2\"}",
         "{\"kind\":\"sql.purge\",\"where\":null,\"tuning\":{\"priority\":2}}"},
        {DR_SCHEMA_CONFIG, "threads: '2'", "{\"threads\":2}"},
        {DR_SCHEMA_CONFIG, "tend: {daily_at: off, enabled: off}\nprotect: [2024]",
         "{\"tend\":{\"daily_at\":\"off\",\"enabled\":false},\"protect\":[\"2024\"]}"},
        {DR_SCHEMA_POLICIES, "policies:\n  a: {table: &v no, enabled: *v, tenant: 010}",
         "{\"policies\":{\"a\":{\"table\":\"no\",\"enabled\":false,\"tenant\":\"010\"}}}"},
    };
    for (size_t i = 0; i < COUNT(cases); i++) {
        struct dr_err err = {};
        struct dr_yaml *d = nullptr;
        assert_int_equal(dr_schema_parse(cases[i].schema, "f", cases[i].text, &d, &err), DR_OK);
        assert_root(d, cases[i].expected);
    }
}

static void test_a_forgotten_value_in_a_filter_is_refused(void **state)
{
    struct dr_err err = {};
    struct dr_yaml *d = nullptr;
    assert_int_equal(
        dr_schema_parse(DR_SCHEMA_JOB, "f", "kind: mongodb.drop\nfilter:\n  status:\n", &d, &err),
        DR_INPUT);
    assert_names(err.msg, "f:3: filter.status:");
}

/* The line that a failure names for `key` of `node`. */
static unsigned long line_of(struct dr_yaml *d, const json_t *node, const char *key)
{
    struct dr_err failure = {};
    (void)dr_yaml_fail(d, node, key, &failure, "bad");
    return strtoul(strchr(failure.msg, ':') + 1, nullptr, 10);
}

static void assert_located(struct dr_yaml *d, const json_t *node, const char *message,
                           const char *expected)
{
    struct dr_err err = {};
    (void)dr_fail(&err, DR_INPUT, "%s", message);
    dr_yaml_locate(d, node, "job", &err);
    assert_string_equal(err.msg, expected); /* wording: the test's own messages */
}

static void test_a_readers_message_gets_the_same_line_in_yaml_and_json(void **state)
{
    static const char *const texts[] = {
        "\nall:\n  a.b:\n    store: shpo\n    list:\n      - 1\n      - {x: 2}\n    tabel: t\n",
        "{\n\"all\": {\n\"a\\u002eb\": {\n\"store\": \"shpo\",\n\"list\": [\n\"\\\"]\",\n{\"x\": "
        "2}],"
        "\n\"tabel\": \"t\"}}}",
    };
    for (size_t i = 0; i < COUNT(texts); i++) {
        struct dr_yaml *d = parse("f", texts[i]);
        const json_t *all = json_object_get(dr_yaml_root(d), "all");
        const json_t *node = json_object_get(all, "a.b");
        assert_int_equal(line_of(d, all, "a.b"), 3);
        assert_located(d, node, "job.list[1].x: bad", "f:7: all.a.b.list[1].x: bad");
        assert_located(d, node, "job: list[0]: bad", "f:6: all.a.b.list[0]: bad");
        assert_located(d, node, "job: what is \"tabel\"", "f:8: all.a.b: what is \"tabel\"");
        assert_located(d, node, "job.where: absent", "f:3: all.a.b.where: absent");
        assert_located(d, node, "who is \"shpo\"", "f:4: all.a.b: who is \"shpo\"");
        assert_located(d, nullptr, "job.all.a.b.store: bad", "f:4: all.a.b.store: bad");
        dr_yaml_destroy(d);
    }
}

static void test_ten_thousand_policies_with_an_alias_each_have_their_lines(void **state)
{
    struct dr_err err = {};
    struct dr_yaml *d = nullptr;
    struct dr_str text = {};
    dr_str_add(&text, "x-a: &a {store: shop, schedule: '@daily', tuning: {rate: 5k}}\npolicies:\n");
    for (int i = 0; i < 10000; i++) {
        dr_str_addf(&text, "  p%d:\n    <<: *a\n    table: %d\n", i, i);
    }
    assert_int_equal(dr_schema_parse(DR_SCHEMA_POLICIES, "f", dr_str_text(&text), &d, &err), DR_OK);
    const json_t *policies = json_object_get(dr_yaml_root(d), "policies");
    const json_t *last = json_object_get(policies, "p9999");
    assert_string_equal(json_string_value(json_object_get(last, "table")), "9999");
    for (unsigned i = 0; i <= 10000; i++) { /* in order, and then from the start again */
        char name[16];
        (void)snprintf(name, sizeof name, "p%u", i % 10000);
        assert_int_equal(line_of(d, json_object_get(policies, name), "table"), 5 + 3 * (i % 10000));
    }
    assert_int_equal(line_of(d, json_object_get(last, "tuning"), "rate"), 1);
    assert_ptr_not_equal(json_object_get(last, "tuning"),
                         json_object_get(json_object_get(policies, "p0"), "tuning"));
    dr_yaml_destroy(d);
    dr_str_fini(&text);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_values_stay_what_their_writer_meant),
        cmocka_unit_test(test_a_mistake_has_its_line_and_shows_no_value),
        cmocka_unit_test(test_broken_json_is_not_read_as_yaml),
        cmocka_unit_test(test_nesting_and_aliases_have_limits),
        cmocka_unit_test(test_the_schema_decides_the_type_of_an_unquoted_value),
        cmocka_unit_test(test_a_forgotten_value_in_a_filter_is_refused),
        cmocka_unit_test(test_a_readers_message_gets_the_same_line_in_yaml_and_json),
        cmocka_unit_test(test_ten_thousand_policies_with_an_alias_each_have_their_lines),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
