/* SPDX-License-Identifier: Apache-2.0 */
/* Numbers in messages, cursors and files: little-endian, 1 to 8 bytes. */
#pragma once

#include <stddef.h>
#include <stdint.h>

static inline void dr_put_le(uint8_t *at, uint64_t value, unsigned bytes)
{
#pragma GCC unroll 8 /* so that it becomes one instruction */
    for (unsigned i = 0; i < bytes; i++) {
        at[i] = (uint8_t)(value >> (8 * i));
    }
}

static inline uint64_t dr_get_le(const uint8_t *at, unsigned bytes)
{
    uint64_t value = 0;
#pragma GCC unroll 8 /* so that it becomes one instruction */
    for (unsigned i = 0; i < bytes; i++) {
        value |= (uint64_t)at[i] << (8 * i);
    }
    return value;
}

/* The same for big-endian numbers, which other programs' formats have. */
static inline uint64_t dr_get_be(const uint8_t *at, size_t bytes)
{
    uint64_t value = 0;
    for (size_t i = 0; i < bytes; i++) {
        value = value << 8 | at[i];
    }
    return value;
}
