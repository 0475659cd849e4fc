/* SPDX-License-Identifier: Apache-2.0 */
/* A hash set of canonical keys. One thread per set. */
#include "archive/rows/rows_private.h"

#include <string.h>
#include <xxhash.h>

#include "base/array.h"

enum { SLOTS_MIN = 16 };

uint64_t rows_hash(const void *data, size_t bytes)
{
    return XXH3_64bits(data, bytes);
}

/* The key's slot, or the free one where it belongs. */
static uint32_t *find_slot(const struct rows_keys *keys, uint64_t hash, const void *key,
                           size_t bytes)
{
    for (size_t i = (size_t)hash;; i++) {
        uint32_t *slot = &keys->slot[i & (keys->slot_count - 1)];
        if (*slot == 0) {
            return slot;
        }
        const struct rows_key *k = &keys->at[*slot - 1];
        if (k->hash == hash && k->bytes == bytes &&
            (bytes == 0 || memcmp(keys->bytes.data + k->from, key, bytes) == 0)) {
            return slot;
        }
    }
}

static bool grow_slots(struct rows_keys *keys)
{
    const size_t count = keys->slot_count == 0 ? SLOTS_MIN : 2 * keys->slot_count;
    uint32_t *slot = dr_try_calloc(count, sizeof *slot);
    if (slot == NULL) {
        return false;
    }
    dr_free(keys->slot);
    keys->slot = slot;
    keys->slot_count = count;
    for (size_t i = 0; i < keys->count; i++) {
        const struct rows_key *k = &keys->at[i];
        *find_slot(keys, k->hash, dr_str_text(&keys->bytes) + k->from, k->bytes) = (uint32_t)i + 1;
    }
    return true;
}

bool rows_keys_add(struct rows_keys *keys, const void *key, size_t bytes)
{
    if ((2 * keys->count >= keys->slot_count && !grow_slots(keys))) {
        return false;
    }
    DR_ARRAY_GROW(keys->at, keys->count, keys->room);
    const struct rows_key added = {rows_hash(key, bytes), keys->bytes.len, bytes, false};
    uint32_t *slot = find_slot(keys, added.hash, key, bytes);
    if (*slot == 0) {
        dr_str_addn(&keys->bytes, bytes == 0 ? "" : key, bytes);
        keys->at[keys->count++] = added;
        *slot = (uint32_t)keys->count;
    }
    if (keys->typed > 0) {
        DR_ARRAY_GROW(keys->meaning, keys->meaning_count, keys->meaning_room);
        keys->meaning[keys->meaning_count++] = (struct rows_meaning){keys->typed - 1, *slot - 1};
    }
    return true;
}

struct rows_key *rows_keys_find(const struct rows_keys *keys, const void *key, size_t bytes)
{
    const uint32_t at = keys->count == 0 ? 0 : *find_slot(keys, rows_hash(key, bytes), key, bytes);
    return at == 0 ? NULL : &keys->at[at - 1];
}

void rows_keys_fini(struct rows_keys *keys)
{
    dr_free(keys->at);
    dr_free(keys->meaning);
    dr_free(keys->slot);
    dr_str_fini(&keys->bytes);
    *keys = (struct rows_keys){0};
}
