/* SPDX-License-Identifier: Apache-2.0 */
/* Writes the bytes of segments as docs/reference/archive-format.md describes them, without
 * src/archive. */
#pragma once

#include <string.h>
#include <xxhash.h>
#include <zstd.h>

#include "archive/archive.h"
#include "base/bytes.h"

constexpr size_t OLD_HEADER_BYTES = 40;
constexpr size_t RECORD_HEADER_BYTES = 56;

static inline size_t put_items(uint8_t *to, const struct dr_archive_item *item, uint64_t count)
{
    size_t at = 0;
    for (uint64_t i = 0; i < count; i++) {
        dr_put_le(to + at, item[i].key_len, 4);
        dr_put_le(to + at + 4, item[i].value == nullptr ? UINT32_MAX : item[i].value_len, 4);
        memcpy(to + at + 8, item[i].key, item[i].key_len);
        at += 8 + item[i].key_len;
        if (item[i].value != nullptr) {
            memcpy(to + at, item[i].value, item[i].value_len);
            at += item[i].value_len;
        }
    }
    return at;
}

static inline size_t old_put_header(uint8_t *to, const char *text)
{
    const size_t covered = 16 + strlen(text);
    memcpy(to, "DRARCH1\n", 8);
    dr_put_le(to + 8, 1, 4);
    dr_put_le(to + 12, covered - 16, 4);
    memcpy(to + 16, text, covered - 16);
    dr_put_le(to + covered, XXH3_64bits(to, covered), 8);
    return covered + 8;
}

/* Around a payload that is already in place. Returns the frame's length. */
static inline size_t old_put_frame(uint8_t *to, uint64_t seed, uint64_t sequence, uint64_t count,
                                   uint64_t raw_bytes, size_t packed_bytes)
{
    const size_t covered = OLD_HEADER_BYTES + packed_bytes;
    dr_put_le(to, 0xFE4644F7, 4);
    dr_put_le(to + 4, 1, 4);
    dr_put_le(to + 8, sequence, 8);
    dr_put_le(to + 16, count, 8);
    dr_put_le(to + 24, raw_bytes, 8);
    dr_put_le(to + 32, packed_bytes, 8);
    dr_put_le(to + covered, XXH3_64bits_withSeed(to, covered, seed), 8);
    return covered + 8;
}

/* The same for a record of format 2 about frame 0. */
static inline size_t put_record(uint8_t *to, const char *owner, uint8_t type, uint64_t count,
                                uint64_t raw_bytes, size_t payload_bytes)
{
    memset(to, 0, RECORD_HEADER_BYTES);
    dr_put_le(to, 0xFE4644F7, 4);
    to[4] = 2;
    to[5] = type;
    dr_put_le(to + 8, XXH3_64bits(owner, strlen(owner)), 8);
    dr_put_le(to + 24, count, 4);
    dr_put_le(to + 28, raw_bytes, 4);
    dr_put_le(to + 36, payload_bytes, 4);
    dr_put_le(to + 40, XXH3_64bits(to + RECORD_HEADER_BYTES, payload_bytes), 8);
    dr_put_le(to + 48, XXH3_64bits(to, 48), 8);
    return RECORD_HEADER_BYTES + payload_bytes;
}
