/* SPDX-License-Identifier: Apache-2.0 */
/* labels: core quick */
/* Compares the hash table with a JSON object, over seeded random operations. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>

#include <cmocka.h>

#include "base/json.h"
#include "base/set.h"

constexpr int SEEDS = 12;
constexpr int STEPS = 2000;
constexpr size_t KEY_BYTES = 6;

static void assert_same(const struct dr_set *s, json_t *model)
{
    const char *key = nullptr;
    size_t bytes = 0;
    json_t *value = nullptr;
    size_t i = 0;
    assert_int_equal(s->count, json_object_size(model));
    json_object_keylen_foreach(model, key, bytes, value)
    {
        size_t stored_bytes = 0;
        assert_memory_equal(dr_set_key(s, i, &stored_bytes), key, bytes + 1);
        assert_int_equal(stored_bytes, bytes);
        assert_int_equal(dr_set_get(s, key, bytes), json_integer_value(value));
        assert_int_equal(dr_set_find(s, key, bytes), i++);
    }
}

/* Lengths start to differ, and numbers to be used, at random steps. Returns the failed inserts. */
static unsigned run_seed(unsigned seed, bool is_short_of_memory)
{
    DR_AUTO(set) struct dr_set s = {};
    json_t *model = json_object();
    const int mixed_from = rand_r(&seed) % STEPS;
    const int numbers_from = rand_r(&seed) % STEPS;
    unsigned failures = 0;
    for (int step = 0; step < STEPS; step++) {
        char key[KEY_BYTES];
        const size_t bytes = step < mixed_from ? 5 : (size_t)rand_r(&seed) % (KEY_BYTES + 1);
        for (size_t i = 0; i < KEY_BYTES; i++) {
            key[i] = (char)(rand_r(&seed) % 4 * 85);
        }
        const json_t *old = json_object_getn(model, key, bytes);
        json_int_t number = json_integer_value(old);
        bool is_stored = true;
        assert_int_equal(dr_set_has(&s, key, bytes), old != nullptr);
        (void)dr_mem_fail_at((uint64_t)(rand_r(&seed) % 4));
        if (step >= numbers_from && step % 2 == 0) {
            uint64_t *value = (is_short_of_memory ? dr_set_try_put : dr_set_put)(&s, key, bytes);
            is_stored = value != nullptr;
            assert_true(value == nullptr || ++*value == (uint64_t)++number);
        } else if (is_short_of_memory) {
            is_stored = dr_set_try_add(&s, key, bytes, nullptr) == DR_OK;
        } else {
            assert_int_equal(dr_set_add(&s, key, bytes), old == nullptr);
        }
        (void)dr_mem_fail_at(0);
        failures += !is_stored;
        if (is_stored) {
            (void)json_object_setn_new_nocheck(model, key, bytes, json_integer(number));
        }
    }
    assert_same(&s, model);
    json_decref(model);
    return failures;
}

static void set_keeps_keys_numbers_and_order(void **state)
{
    for (unsigned seed = 1; seed <= SEEDS; seed++) {
        assert_int_equal(run_seed(seed, false), 0);
    }
}

static void failed_insertion_changes_nothing(void **state)
{
    for (unsigned seed = 1; seed <= SEEDS; seed++) {
        assert_true(run_seed(seed, true) > 0);
    }
}

static void null_is_not_the_empty_text(void **state)
{
    struct dr_set s = {};
    assert_false(dr_set_has_text(nullptr, ""));
    assert_false(dr_set_add_text(&s, nullptr));
    assert_true(dr_set_add_text(&s, ""));
    assert_true(dr_set_has(&s, nullptr, 0));
    assert_false(dr_set_has_text(&s, nullptr));
    dr_set_fini(&s);
    assert_false(dr_set_has_text(&s, ""));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(set_keeps_keys_numbers_and_order),
        cmocka_unit_test(failed_insertion_changes_nothing),
        cmocka_unit_test(null_is_not_the_empty_text),
    };
    return cmocka_run_group_tests_name("set", tests, nullptr, nullptr);
}
