/* SPDX-License-Identifier: Apache-2.0 */
/* Arrays that grow by doubling. */
#include "base/array.h"

#include <string.h>

#include "base/mem.h"

enum { ROOM_MIN = 16 };

bool dr_array_grow(void *items_address, size_t item_bytes, size_t count, size_t *room)
{
    void *items = NULL;
    if (count < *room) {
        return true;
    }
    if (count > SIZE_MAX / 2 / item_bytes) {
        return false;
    }
    size_t wanted = count < ROOM_MIN ? ROOM_MIN : count * 2;
    memcpy(&items, items_address, sizeof items); /* the caller's pointer has another type */
    items = dr_realloc(items, wanted * item_bytes);
    if (items == NULL) {
        return false;
    }
    memcpy(items_address, &items, sizeof items);
    *room = wanted;
    return true;
}
