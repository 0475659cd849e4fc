/* SPDX-License-Identifier: Apache-2.0 */
/* Makes the stores memory: and fault: available in every test program. */
#include "store/description.h"
#include "store/fault/fault_store.h"
#include "store/memory/memory_store.h"

__attribute__((constructor)) static void register_test_stores(void)
{
    static const struct dr_store_description memory = {
        .name = "memory",
        .title = "memory",
        .is_internal = true,
        .url = {.schemes = "memory"},
        .nouns = {"collection", "COLLECTION", "items"},
        .ops = dr_store_memory_ops};
    dr_store_add(&memory);
    static const struct dr_store_description fault = {
        .name = "fault",
        .title = "fault",
        .is_internal = true,
        .url = {.schemes = "fault"},
        .nouns = {"collection", "COLLECTION", "items"},
        .ops = dr_store_fault_ops};
    dr_store_add(&fault);
}
