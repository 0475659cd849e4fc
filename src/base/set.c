/* SPDX-License-Identifier: Apache-2.0 */
/* Linear probing over slots of 32 bits, at most three quarters full. A slot holds a key's index
 * plus 1, and in its spare high bits a part of the hash, which avoids most comparisons. The keys
 * lie in one buffer. `end` exists only once their lengths differ, and `value` once one is used. */
#include "base/set.h"

#include <assert.h>
#include <xxhash.h>

constexpr int SLOTS_MIN = 16;

const char *dr_set_key(const struct dr_set *s, size_t index, size_t *bytes_out)
{
    assert(index < s->count);
    const size_t from = s->end == nullptr || index == 0 ? index * s->stride : s->end[index - 1];
    if (bytes_out != nullptr) {
        *bytes_out = (s->end == nullptr ? s->stride : s->end[index] - from) - 1;
    }
    return s->keys + from;
}

/* Returns the key's index. An absent key gets a slot with `new_index`, unless that is DR_SET_NONE.
 * The seed is an address, so that keys cannot be prepared to collide. */
static size_t probe(const struct dr_set *s, const void *key, size_t bytes, size_t new_index)
{
    const uint64_t hash = XXH3_64bits_withSeed(key, bytes, (uintptr_t)s->slot);
    const uint32_t mask = (uint32_t)(s->slot_count - 1);
    const uint32_t tag = (uint32_t)(hash >> 32) & ~mask;
    size_t at = hash & mask;
    for (; s->slot[at] != 0; at = (at + 1) & mask) {
        if ((s->slot[at] & ~mask) == tag) {
            const size_t index = (s->slot[at] & mask) - 1;
            size_t other_bytes = 0;
            const char *other = dr_set_key(s, index, &other_bytes);
            if (other_bytes == bytes && (bytes == 0 || memcmp(other, key, bytes) == 0)) {
                return index;
            }
        }
    }
    if (new_index != DR_SET_NONE) {
        s->slot[at] = tag | (uint32_t)(new_index + 1);
    }
    return new_index;
}

typedef void *resize_fn(void *old, size_t bytes);

/* Resizes `end` or `value`. A new array starts with the multiples of `step`. */
static bool resize_numbers(uint64_t **array, size_t count, size_t slots, size_t step,
                           resize_fn *resize)
{
    uint64_t *larger = resize(*array, slots / 4 * 3 * sizeof *larger);
    for (size_t i = 0; larger != nullptr && *array == nullptr && i < count; i++) {
        larger[i] = (i + 1) * step;
    }
    *array = larger != nullptr ? larger : *array;
    return larger != nullptr;
}

static bool make_room(struct dr_set *s, size_t bytes, bool has_value, resize_fn *resize)
{
    const bool is_full = s->count == s->slot_count / 4 * 3;
    const size_t slots = s->slot_count == 0 ? SLOTS_MIN : s->slot_count << is_full;
    const bool grows_end = s->end != nullptr ? is_full : s->count > 0 && bytes + 1 != s->stride;
    const bool grows_value = s->value != nullptr ? is_full : has_value;
    assert(slots - 1 <= UINT32_MAX);
    if ((grows_end && !resize_numbers(&s->end, s->count, slots, s->stride, resize)) ||
        (grows_value && !resize_numbers(&s->value, s->count, slots, 0, resize))) {
        return false;
    }
    if (s->key_bytes + bytes >= s->key_room) {
        const size_t room = 2 * s->key_bytes + bytes + 1;
        char *keys = resize(s->keys, room);
        if (keys == nullptr) {
            return false;
        }
        s->keys = keys;
        s->key_room = room;
    }
    uint32_t *slot = is_full ? resize(nullptr, slots * sizeof *slot) : nullptr;
    if (slot == nullptr) {
        return !is_full;
    }
    dr_free(s->slot);
    s->slot = memset(slot, 0, slots * sizeof *slot);
    s->slot_count = slots;
    for (size_t i = 0; i < s->count; i++) {
        const char *key = dr_set_key(s, i, &bytes);
        (void)probe(s, key, bytes, i);
    }
    return true;
}

/* Returns the key's index, or DR_SET_NONE without memory. */
static size_t insert(struct dr_set *s, const void *key, size_t bytes, bool has_value,
                     resize_fn *resize)
{
    const size_t index =
        make_room(s, bytes, has_value, resize) ? probe(s, key, bytes, s->count) : DR_SET_NONE;
    if (index != s->count) {
        return index;
    }
    *(char *)mempcpy(s->keys + s->key_bytes, bytes == 0 ? "" : key, bytes) = '\0';
    s->stride = bytes + 1;
    s->key_bytes += bytes + 1;
    if (s->end != nullptr) {
        s->end[index] = s->key_bytes;
    }
    if (s->value != nullptr) {
        s->value[index] = 0;
    }
    return s->count++;
}

bool dr_set_add(struct dr_set *s, const void *key, size_t bytes)
{
    const size_t before = s->count;
    return insert(s, key, bytes, false, dr_realloc) == before;
}

uint64_t *dr_set_put(struct dr_set *s, const void *key, size_t bytes)
{
    const size_t index = insert(s, key, bytes, true, dr_realloc);
    return &s->value[index];
}

enum dr_code dr_set_try_add(struct dr_set *s, const void *key, size_t bytes, struct dr_err *err)
{
    return insert(s, key, bytes, false, dr_try_realloc) == DR_SET_NONE ? dr_fail_nomem(err) : DR_OK;
}

uint64_t *dr_set_try_put(struct dr_set *s, const void *key, size_t bytes)
{
    const size_t index = insert(s, key, bytes, true, dr_try_realloc);
    return index == DR_SET_NONE ? nullptr : &s->value[index];
}

size_t dr_set_find(const struct dr_set *s, const void *key, size_t bytes)
{
    return s == nullptr || s->count == 0 ? DR_SET_NONE : probe(s, key, bytes, DR_SET_NONE);
}

uint64_t dr_set_get(const struct dr_set *s, const void *key, size_t bytes)
{
    const size_t index = dr_set_find(s, key, bytes);
    return index == DR_SET_NONE || s->value == nullptr ? 0 : s->value[index];
}

bool dr_set_has(const struct dr_set *s, const void *key, size_t bytes)
{
    return dr_set_find(s, key, bytes) != DR_SET_NONE;
}

bool dr_set_add_text(struct dr_set *s, const char *text)
{
    return text != nullptr && dr_set_add(s, text, strlen(text));
}

bool dr_set_has_text(const struct dr_set *s, const char *text)
{
    return text != nullptr && dr_set_has(s, text, strlen(text));
}

void dr_set_fini(struct dr_set *s)
{
    dr_free(s->slot);
    dr_free(s->keys);
    dr_free(s->end);
    dr_free(s->value);
    *s = (struct dr_set){};
}
