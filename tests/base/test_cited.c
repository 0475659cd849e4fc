/* SPDX-License-Identifier: Apache-2.0 */
/* labels: core quick */
/* An error lists the keys that its author has marked, and keeps them when it is passed on. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "base/err.h"
#include "base/json.h"

static bool cites(const struct dr_err *err, const char *key)
{
    return dr_cited_has(&err->cited, key, strlen(key));
}

static void only_marked_keys_are_listed(void **state)
{
    struct dr_err err = {};
    (void)state;
    (void)dr_fail(&err, DR_INPUT, "\"%s\" ‹older_than.type› ‹%s› ‹key›", "max_items", "key");
    assert_string_equal(err.msg, "\"max_items\" \"older_than.type\" \"key\" \"key\"");
    assert_string_equal(err.cited.keys, "older_than.type key ");
    assert_false(cites(&err, "older_than"));
}

static void other_text_in_the_same_quotes_stays(void **state)
{
    static const char text[] = "‹› ‹Zürich› ‹two words› key› ‹key";
    struct dr_err err = {};
    (void)state;
    (void)dr_fail(&err, DR_INPUT, "%s", text);
    assert_string_equal(err.msg, text);
    assert_null(dr_cited_to_json(&err.cited));
}

static void cited_keys_follow_the_message(void **state)
{
    struct dr_err cause = {};
    struct dr_err err = {};
    (void)state;
    (void)dr_fail(&cause, DR_INPUT, "‹mode›");
    (void)dr_fail_from(&err, DR_REFUSED, &cause, "%s; ‹dest›", cause.msg);
    dr_wrap(&err, "‹keys›");
    assert_string_equal(err.msg, "\"keys\": \"mode\"; \"dest\"");
    assert_true(cites(&err, "mode") && cites(&err, "dest") && cites(&err, "keys"));

    (void)dr_fail(&err, DR_IO, "another");
    assert_false(cites(&err, "mode"));
}

static void a_list_survives_json(void **state)
{
    struct dr_err err = {};
    struct dr_cited_keys read = {};
    (void)state;
    (void)dr_fail(&err, DR_INPUT, "‹mode› ‹dest›");
    DR_AUTO(json) json_t *keys = dr_cited_to_json(&err.cited);
    assert_int_equal(json_array_append_new(keys, json_integer(7)), 0);
    dr_cited_add_json(&read, keys);
    dr_cited_add_json(&read, nullptr);
    assert_string_equal(read.keys, "mode dest ");
}

static void a_key_that_does_not_fit_is_left_out(void **state)
{
    char key[DR_CITED_BYTES] = "";
    struct dr_err err = {};
    (void)state;
    memset(key, 'a', sizeof key - 1);
    (void)dr_fail(&err, DR_INPUT, "‹%s› ‹mode›", key);
    assert_string_equal(err.cited.keys, "mode ");
    assert_null(strstr(err.msg, "‹"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_marked_keys_are_listed),
        cmocka_unit_test(other_text_in_the_same_quotes_stays),
        cmocka_unit_test(cited_keys_follow_the_message),
        cmocka_unit_test(a_list_survives_json),
        cmocka_unit_test(a_key_that_does_not_fit_is_left_out),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
