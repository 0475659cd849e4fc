/* SPDX-License-Identifier: Apache-2.0 */
/* FNV-1a, 64 bits. Its values are stored in cursors and epochs, so it must not change. */
#pragma once

#include <stddef.h>
#include <stdint.h>
#include <string.h>

constexpr uint64_t DR_FNV_START = UINT64_C(14695981039346656037);

/* Continues `hash`, which begins as DR_FNV_START, over more bytes. */
static inline uint64_t dr_fnv1a(uint64_t hash, const void *data, size_t bytes)
{
    for (size_t i = 0; i < bytes; i++) {
        hash = (hash ^ ((const uint8_t *)data)[i]) * UINT64_C(1099511628211);
    }
    return hash;
}

/* With its terminator, so that "ab", "c" differs from "a", "bc". */
static inline uint64_t dr_fnv1a_text(uint64_t hash, const char *text)
{
    return dr_fnv1a(hash, text, strlen(text) + 1);
}

static inline uint64_t dr_fnv1a_numbers(uint64_t hash, const int64_t *number, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        for (unsigned shift = 0; shift < 64; shift += 8) {
            hash = dr_fnv1a(hash, &(uint8_t){(uint8_t)((uint64_t)number[i] >> shift)}, 1);
        }
    }
    return hash;
}
