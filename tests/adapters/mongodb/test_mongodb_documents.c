/* SPDX-License-Identifier: Apache-2.0 */
/* Archived documents without a server: libbson's own JSON, stored keys, and any bytes. */
#include <bson/bson.h>

#include "base/bytes.h"
#include "base/json_write.h"
#include "base/mem.h"
#include "data/document.h"
#include "support/asserts.h"

static const char every_type[] =
    "{\"_id\":{\"a\":[{\"$numberDecimal\":\"1.50\"},\"x\"]},\"d\":{\"$numberDouble\":\"1.5\"},"
    "\"inf\":{\"$numberDouble\":\"-Infinity\"},\"i\":{\"$numberInt\":\"1\"},"
    "\"l\":[{\"b\":{\"$numberLong\":\"2\"}},null,true],\"s\":\"a b\\\\\\u0000\","
    "\"b\":{\"$binary\":{\"base64\":\"/wA=\",\"subType\":\"02\"}},"
    "\"o\":{\"$oid\":\"65a1b2c3d4e5f60718293a4b\"},\"t\":{\"$date\":{\"$numberLong\":\"-1\"}},"
    "\"r\":{\"$regularExpression\":{\"pattern\":\"a \\\" b\",\"options\":\"i\"}},"
    "\"ts\":{\"$timestamp\":{\"t\":1,\"i\":2}},\"u\":{\"$undefined\":true},\"m\":{\"$minKey\":1},"
    "\"c\":{\"$code\":\"f ()\",\"$scope\":{\"n\":\"x\"}},\"y\":{\"$symbol\":\"s\"}}";

static bson_t *parse(const char *json)
{
    bson_t *doc = bson_new_from_json((const uint8_t *)json, -1, nullptr);
    assert_non_null(doc);
    return doc;
}

static void the_json_is_what_libbson_has_read(void **state)
{
    struct dr_str json = {};
    bson_t *doc = parse(every_type);
    (void)state;
    assert_true(dr_document_ops(nullptr)->add_json(bson_get_data(doc), doc->len, &json));
    assert_string_equal(json.data, every_type);
    dr_str_fini(&json);
    bson_destroy(doc);
}

static void assert_key(const char *json, const char *hex)
{
    struct dr_str key = {}, text = {};
    bson_t *doc = parse(json);
    assert_true(dr_document_ops(nullptr)->add_key(bson_get_data(doc), doc->len, &key));
    dr_json_write_hex(&text, key.data, key.len);
    assert_string_equal(text.data, hex);
    dr_str_fini(&key);
    dr_str_fini(&text);
    bson_destroy(doc);
}

static void canonical_keys_never_change(void **state)
{
    static const char minus_420[] = "0a000101002a000000000000000000000000000000";
    (void)state;
    assert_key("{\"_id\": -420}", minus_420);
    assert_key("{\"_id\": -420.0}", minus_420);
    assert_key("{\"_id\": {\"$numberDecimal\": \"-420.00\"}}", minus_420);
    assert_key("{\"_id\": -0.0}", "0a0000000000000000000000000000000000000000");
    assert_key("{\"_id\": {\"$oid\": \"65a1b2c3d4e5f60718293a4b\"}}", "2365a1b2c3d4e5f60718293a4b");
    assert_key("{\"_id\": {\"a\": \"b\"}}", "140161000f02000000620000");
}

static bool ignore_key(void *arg, const void *key, size_t bytes)
{
    return true;
}

static void assert_json_or_refused(struct dr_document_filter *f, const void *data, size_t bytes)
{
    const struct dr_document_ops *ops = dr_document_ops(nullptr);
    struct dr_str text = {};
    (void)ops->filter_match(f, data, bytes);
    (void)ops->add_key(data, bytes, &text);
    for (int i = 0; i < 2; i++) {
        dr_str_clear(&text);
        if ((i == 0 ? ops->add_json : ops->add_id_json)(data, bytes, &text)) {
            json_t *json =
                json_loadb(text.data, text.len, JSON_DECODE_ANY | JSON_ALLOW_NUL, nullptr);
            assert_non_null(json);
            json_decref(json);
        }
    }
    dr_str_fini(&text);
}

static void a_changed_byte_gives_json_or_is_refused(void **state)
{
    static const uint8_t values[] = {0, 1, 2, 3, 4, 5, 11, 12, 13, 15, 19, '"', 0x7f, 0x80, 0xff};
    struct dr_document_filter *f = nullptr;
    bson_t *doc = parse(every_type);
    json_t *filter = json_loads("{\"l.b\": 2, \"_id\": {\"eq\": {\"a\": [1.5, \"y\"]}},"
                                " \"c\": {\"$code\": \"f\", \"$scope\": {}}}",
                                0, nullptr);
    const struct dr_document_keys ids = {ignore_key, nullptr};
    (void)state;
    assert_int_equal(dr_document_ops(nullptr)->filter_create(filter, &ids, &f, nullptr), DR_OK);
    for (size_t at = 0; at < doc->len; at++) {
        for (size_t i = 0; i < sizeof values; i++) {
            uint8_t *copy = dr_memdup(bson_get_data(doc), doc->len);
            copy[at] = values[i];
            assert_json_or_refused(f, copy, doc->len);
            dr_free(copy);
        }
    }
    dr_document_ops(nullptr)->filter_destroy(f);
    json_decref(filter);
    bson_destroy(doc);
}

static void a_very_deep_document_is_given_as_bytes(void **state)
{
    constexpr int DEPTH = 100000;
    constexpr size_t HEAD_BYTES = 7;
    constexpr size_t LEVEL_BYTES = HEAD_BYTES + 1;
    constexpr size_t BYTES = 5 + DEPTH * LEVEL_BYTES;
    struct dr_str json = {};
    uint8_t *data = dr_calloc(1, BYTES);
    (void)state;
    for (size_t level = 0; level <= DEPTH; level++) {
        dr_put_le(data + level * HEAD_BYTES, BYTES - level * LEVEL_BYTES, 4);
        if (level < DEPTH) {
            data[level * HEAD_BYTES + 4] = BSON_TYPE_DOCUMENT;
            data[level * HEAD_BYTES + 5] = 'a';
        }
    }
    assert_true(dr_document_ops(nullptr)->add_json(data, BYTES, &json));
    assert_int_equal(json.len, strlen("{\"$bson\":\"\"}") + 2 * (size_t)BYTES);
    dr_str_fini(&json);
    dr_free(data);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_json_is_what_libbson_has_read),
        cmocka_unit_test(canonical_keys_never_change),
        cmocka_unit_test(a_changed_byte_gives_json_or_is_refused),
        cmocka_unit_test(a_very_deep_document_is_given_as_bytes),
    };
    return cmocka_run_group_tests_name("mongodb_documents", tests, nullptr, nullptr);
}
