/* SPDX-License-Identifier: Apache-2.0 */
/* A gRPC message that would need too much memory is refused before it is unpacked. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <api_proto/points.pb-c.h>

#include "api/grpc_private.h"
#include "base/mem.h"

static bool takes_many(const ProtobufCMessageDescriptor *d, const char *field, size_t bytes)
{
    constexpr int COUNT = 600000;
    DR_AUTO(str) struct dr_str message = {};
    for (int i = 0; i < COUNT; i++) {
        dr_str_addn(&message, field, bytes);
    }
    return dr_pb_is_bounded(d, (const uint8_t *)message.data, message.len);
}

static void empty_values_are_refused_and_small_ones_are_not(void **state)
{
    (void)state;
    const ProtobufCMessageDescriptor *upsert = &qdrant__upsert_points__descriptor;
    const ProtobufCMessageDescriptor *list = &qdrant__list_value__descriptor;
    static const char point[] = "\x1a\x0e\x0a\x02\x08\x01\x22\x08\x0a\x06\x0a\x04\0\0\0\0";
    assert_true(takes_many(upsert, point, sizeof point - 1)); /* an id and one dimension */
    assert_true(takes_many(list, "\x0a\x02\x18\x01", 4));     /* the integer 1 */
    assert_false(takes_many(list, "\x0a\x02\x32\x00", 4));    /* an empty object */
    assert_false(takes_many(upsert, "\x1a\x00", 2));          /* an empty point */
    assert_false(takes_many(upsert, "\x78\x00", 2));          /* an unknown field */
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(empty_values_are_refused_and_small_ones_are_not),
    };
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
