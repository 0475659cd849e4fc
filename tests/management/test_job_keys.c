/* SPDX-License-Identifier: Apache-2.0 */
/* labels: core quick */
/* Every key of a job has a decided mark, and the rows of one name agree. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/words.h"
#include "engine/key.h"
#include "engine/schema/schema.h"
#include "management/access/access.h"

static void every_key_of_the_schema_is_marked(void **state)
{
    (void)state;
    DR_AUTO(json) json_t *schema = nullptr;
    assert_int_equal(dr_schema_create(DR_SCHEMA_JOB, &schema, nullptr), DR_OK);
    for (size_t i = 0; dr_kinds_at(i) != nullptr; i++) {
        const json_t *branch = json_array_get(json_object_get(schema, "allOf"), i);
        json_t *keys = json_object_get(json_object_get(branch, "then"), "properties");
        const char *key;
        json_t *value;
        assert_true(json_object_size(keys) > 0);
        json_object_foreach(keys, key, value)
        {
            struct dr_access_rule mark;
            if (!dr_access_find_key(dr_kinds_at(i)->name, key, &mark)) {
                fail_msg("say in its row what %s of %s touches", key, dr_kinds_at(i)->name);
            }
        }
    }
}

static void the_rows_of_one_name_agree(void **state)
{
    (void)state;
    const unsigned marks = DR_KEY_PLAIN | DR_KEY_URL | DR_KEY_FILE | DR_KEY_LOG;
    for (size_t i = 0; dr_kinds_at(i) != nullptr; i++) {
        const struct dr_option *o;
        for (size_t k = 0; (o = dr_kind_key_at(dr_kinds_at(i), k)) != nullptr; k++) {
            const unsigned all = dr_kind_key_traits(o->key) & marks;
            if ((all & (all - 1)) != 0 || o->safe_edit != dr_kind_key_safe_edit(o->key) ||
                o->shown > DR_KEY_RANK_MAX) {
                fail_msg("check the row of %s in %s", o->key, dr_kinds_at(i)->name);
            }
        }
    }
}

static void an_option_that_takes_a_path_is_marked_so(void **state)
{
    (void)state;
    for (size_t i = 0; dr_kinds_at(i) != nullptr; i++) {
        const struct dr_option *o;
        for (size_t k = 0; (o = dr_kind_key_at(dr_kinds_at(i), k)) != nullptr; k++) {
            if (o->value != nullptr && dr_is_listed(o->value, "FILE DIR") &&
                (o->traits & (DR_KEY_FILE | DR_KEY_LOG)) == 0) {
                fail_msg("--%s takes a path", o->name);
            }
        }
    }
}

static void an_undecided_key_is_on_the_safe_side(void **state)
{
    (void)state;
    for (const char *const *key = (const char *[]){"new", "listed_keys", "moment", nullptr};
         *key != nullptr; key++) {
        struct dr_access_rule mark;
        assert_false(dr_access_find_key("sql.purge", *key, &mark));
        assert_int_equal(mark.role, DR_ROLE_ADMIN);
        assert_int_equal(dr_kind_key_safe_edit(*key), DR_EDIT_NONE);
    }
}

static void a_comment_does_not_end_its_section(void **state)
{
    (void)state;
    struct dr_access_rule mark;
    assert_true(dr_access_find("health", "keep", &mark));
    assert_int_equal(mark.role, DR_ROLE_NONE);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(every_key_of_the_schema_is_marked),
        cmocka_unit_test(the_rows_of_one_name_agree),
        cmocka_unit_test(an_option_that_takes_a_path_is_marked_so),
        cmocka_unit_test(an_undecided_key_is_on_the_safe_side),
        cmocka_unit_test(a_comment_does_not_end_its_section),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
