/* SPDX-License-Identifier: Apache-2.0 */
/* Makes the stores memory: and fault: available in every test program. */
#include "store/fault/fault_store.h"
#include "store/memory/memory_store.h"

__attribute__((constructor)) static void register_test_stores(void)
{
    dr_store_register((struct dr_adapter){"memory", dr_store_memory_ops, .is_unlisted = true});
    dr_store_register((struct dr_adapter){"fault", dr_store_fault_ops, .is_unlisted = true});
}
