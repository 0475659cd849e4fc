/* SPDX-License-Identifier: Apache-2.0 */
/* Arrays that grow by doubling. */
#include "base/array.h"

#include <string.h>

constexpr int ROOM_MIN = 16;

void dr_array_grow(struct dr_arena *a, void *items_address, size_t item_bytes, size_t count,
                   size_t *room)
{
    void *items = nullptr;
    if (count < *room) {
        return;
    }
    const size_t wanted = count < ROOM_MIN ? ROOM_MIN : dr_array_bytes(count, 2);
    const size_t bytes = dr_array_bytes(wanted, item_bytes);
    memcpy(&items, items_address, sizeof items); /* the caller's pointer has another type */
    void *grown = a == nullptr ? dr_realloc(items, bytes) : dr_arena_alloc(a, bytes);
    if (a != nullptr && *room > 0) {
        memcpy(grown, items, *room * item_bytes);
    }
    memcpy(items_address, &grown, sizeof grown);
    *room = wanted;
}
