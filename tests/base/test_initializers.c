/* SPDX-License-Identifier: Apache-2.0 */
/* labels: core quick */
/* The build's options make {0} clear all of a union. The C standard does not, but the code that
 * protobuf-c generates relies on it. */
#include "support/asserts.h"

constexpr size_t DIRT_BYTES = 4096;

union choice {
    bool flag;
    void *pointer[2];
};

static void soil_the_stack(void)
{
    volatile uint8_t dirt[DIRT_BYTES];
    for (size_t i = 0; i < sizeof dirt; i++) {
        dirt[i] = 0xff;
    }
}

static void assert_new_union_is_clear(void)
{
    static const uint8_t zeros[sizeof(union choice)];
    const union choice choice = {0};
    assert_memory_equal(&choice, zeros, sizeof choice);
}

static void zero_clears_the_larger_members_of_a_union(void **state)
{
    soil_the_stack();
    assert_new_union_is_clear();
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(zero_clears_the_larger_members_of_a_union)};
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
