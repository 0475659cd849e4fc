/* SPDX-License-Identifier: Apache-2.0 */
/* Arrays that grow by doubling. */
#include "base/array.h"

#include <string.h>

enum { ROOM_MIN = 16 };

void dr_array_grow(struct dr_arena *a, void *items_address, size_t item_bytes, size_t count,
                   size_t *room)
{
    void *items = nullptr;
    if (count < *room) {
        return;
    }
    if (count > SIZE_MAX / 2 / item_bytes) {
        dr_mem_exit();
    }
    size_t wanted = count < ROOM_MIN ? ROOM_MIN : count * 2;
    memcpy(&items, items_address, sizeof items); /* the caller's pointer has another type */
    void *grown = a == nullptr ? dr_realloc(items, wanted * item_bytes)
                               : dr_arena_alloc(a, wanted * item_bytes);
    if (a != nullptr && *room > 0) {
        memcpy(grown, items, *room * item_bytes);
    }
    memcpy(items_address, &grown, sizeof grown);
    *room = wanted;
}
