/* SPDX-License-Identifier: Apache-2.0 */
/* The hash table: a set of byte strings, each with an optional number. A zeroed struct is empty.
 * Keys are copied, and have the indexes 0 to count - 1 in the order of insertion. Keep larger
 * values in an array by that index. An insertion invalidates all pointers into the set.
 * So the key to insert must not point into it. Threads may share a set that none of them changes.
 */
#pragma once

#include "base/mem.h"

constexpr size_t DR_SET_NONE = SIZE_MAX;

struct dr_set {
    size_t count; /* the other fields are private */
    size_t slot_count, key_bytes, key_room, stride;
    uint32_t *slot;
    char *keys;
    uint64_t *end, *value;
};

/* Returns true if the key is new. */
bool dr_set_add(struct dr_set *s, const void *key, size_t bytes);
/* Adds the key if it is new, and returns the address of its number, which starts as 0. */
uint64_t *dr_set_put(struct dr_set *s, const void *key, size_t bytes);
/* For sets that grow with data: without memory, these add nothing and return DR_NOMEM or NULL. */
DR_MUST enum dr_code dr_set_try_add(struct dr_set *s, const void *key, size_t bytes,
                                    struct dr_err *err);
DR_MUST uint64_t *dr_set_try_put(struct dr_set *s, const void *key, size_t bytes);

/* These treat a NULL set as empty. An absent key has the index DR_SET_NONE and the number 0. */
size_t dr_set_find(const struct dr_set *s, const void *key, size_t bytes);
uint64_t dr_set_get(const struct dr_set *s, const void *key, size_t bytes);
bool dr_set_has(const struct dr_set *s, const void *key, size_t bytes);

/* A NULL text is never added or found. */
bool dr_set_add_text(struct dr_set *s, const char *text);
bool dr_set_has_text(const struct dr_set *s, const char *text);

/* Returns a key, unaligned and followed by a NUL. `bytes_out` may be NULL. */
const char *dr_set_key(const struct dr_set *s, size_t index, size_t *bytes_out);
/* Frees the memory and leaves an empty set. */
void dr_set_fini(struct dr_set *s);
#define dr_auto_set dr_set_fini
