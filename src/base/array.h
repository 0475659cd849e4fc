/* SPDX-License-Identifier: Apache-2.0 */
/* Arrays that grow by doubling. The caller keeps the pointer, the count and the capacity. */
#pragma once

#include <stddef.h>

#include "base/mem.h"

/* Makes `items[count]` writable; `room` is a size_t, 0 at first. Release `items` with dr_free. */
#define DR_ARRAY_GROW(items, count, room) DR_ARRAY_GROW_IN(nullptr, items, count, room)
/* The same for an array that an arena owns. */
#define DR_ARRAY_GROW_IN(arena, items, count, room)                                                \
    dr_array_grow(arena, &(items), sizeof(typeof(*(items))), count, &(room))

void dr_array_grow(struct dr_arena *a, void *items_address, size_t item_bytes, size_t count,
                   size_t *room);
