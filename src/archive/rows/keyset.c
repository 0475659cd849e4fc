/* SPDX-License-Identifier: Apache-2.0 */
/* A hash set of canonical keys. One thread per set. */
#include "archive/rows/rows_private.h"

#include <xxhash.h>

#include "base/array.h"

uint64_t rows_hash(const void *data, size_t bytes)
{
    return XXH3_64bits(data, bytes);
}

bool rows_keys_add(struct rows_keys *keys, const void *key, size_t bytes)
{
    const size_t count = keys->set.count;
    if (dr_set_try_add(&keys->set, key, bytes, nullptr) != DR_OK) {
        return false;
    }
    DR_ARRAY_GROW(keys->at, count, keys->room);
    keys->at[count] = (struct rows_key){rows_hash(key, bytes), false}; /* unused if it is not new */
    if (keys->typed > 0) {
        DR_ARRAY_GROW(keys->meaning, keys->meaning_count, keys->meaning_room);
        keys->meaning[keys->meaning_count++] =
            (struct rows_meaning){keys->typed - 1, (uint32_t)dr_set_find(&keys->set, key, bytes)};
    }
    return true;
}

struct rows_key *rows_keys_find(const struct rows_keys *keys, const void *key, size_t bytes)
{
    const size_t at = dr_set_find(&keys->set, key, bytes);
    return at == DR_SET_NONE ? nullptr : &keys->at[at];
}

void rows_keys_fini(struct rows_keys *keys)
{
    dr_free(keys->at);
    dr_free(keys->meaning);
    dr_set_fini(&keys->set);
    *keys = (struct rows_keys){};
}
