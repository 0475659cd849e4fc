/* SPDX-License-Identifier: Apache-2.0 */
/* labels: core quick */
/* An erasure records an id of a live document in the text by which it later knows archived copies.
 * Otherwise a restore would bring those back. */
#include "support/asserts.h"

#include "jobs/subject_erase/walk/search.h"

constexpr int LONG_BINARY_QUARTETS = 100; /* of base64; each has three bytes */

static bool append_text(void *text, const char *value, size_t bytes)
{
    dr_str_addn(text, value, bytes);
    return true;
}

static void assert_both_spell(const char *id, const char *expected)
{
    struct subject_search search = {};
    DR_AUTO(json) json_t *document = json_pack("{s:o}", "id", json_loads(id, 0, nullptr));
    DR_AUTO(json) json_t *live = json_array();
    DR_AUTO(str) struct dr_str archived = {};

    subject_extract(&search, document, "id", live);
    assert_true(erasure_json_value(json_object_get(document, "id"), append_text, &archived));

    assert_int_equal(json_array_size(live), 1);
    assert_string_equal(json_string_value(json_array_get(live, 0)), expected);
    assert_string_equal(archived.data, expected);
}

static void a_fraction_of_zeros_is_left_out(void **state)
{
    assert_both_spell("{\"$numberDouble\": \"42.0\"}", "42");
    assert_both_spell("{\"$numberDecimal\": \"42.00\"}", "42");
    assert_both_spell("{\"$numberDecimal\": \"42.05\"}", "42.05");
}

static void a_uuid_has_hyphens(void **state)
{
    assert_both_spell(
        "{\"$binary\": {\"base64\": \"AAECAwQFBgcICQoLDA0ODw==\", \"subType\": \"04\"}}",
        "00010203-0405-0607-0809-0a0b0c0d0e0f");
}

static void a_binary_id_of_300_bytes_is_known(void **state)
{
    DR_AUTO(str) struct dr_str id = {};
    DR_AUTO(str) struct dr_str expected = {};
    dr_str_add(&id, "{\"$binary\": {\"subType\": \"00\", \"base64\": \"");
    dr_str_add(&expected, "\\x");
    for (int i = 0; i < LONG_BINARY_QUARTETS; i++) {
        dr_str_add(&id, "AQID");
        dr_str_add(&expected, "010203");
    }
    dr_str_add(&id, "\"}}");

    assert_both_spell(id.data, expected.data);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_fraction_of_zeros_is_left_out),
        cmocka_unit_test(a_uuid_has_hyphens),
        cmocka_unit_test(a_binary_id_of_300_bytes_is_known),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
