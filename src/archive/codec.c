/* SPDX-License-Identifier: Apache-2.0 */
/* Encodes and decodes the bytes of a segment. All numbers are little-endian. Pure; any thread. */
#include "archive/segment.h"

#include <string.h>
#include <xxhash.h>

#include "base/bytes.h"

constexpr size_t CHECKED_HEADER_BYTES = ARCHIVE_RECORD_HEADER_BYTES - ARCHIVE_CHECKSUM_BYTES;

/* the walk from one item's header to the next misses the cache */
constexpr size_t PREFETCH_BYTES = 2048;

static const uint8_t file_magic[8] = {'D', 'R', 'A', 'R', 'C', 'H', '1', '\n'};
/* 0xF7 and 0xFE never occur in UTF-8, so the file header's text cannot contain this. */
static const uint8_t record_magic[4] = {0xF7, 'D', 'F', 0xFE};

static const uint32_t null_value_len = UINT32_MAX;

bool archive_has_file_magic(const uint8_t *from)
{
    return memcmp(from, file_magic, sizeof file_magic) == 0;
}

size_t archive_header_encode(uint8_t *to, uint32_t version, const char *text)
{
    const size_t covered = ARCHIVE_FIXED_BYTES + strlen(text);
    memcpy(to, file_magic, sizeof file_magic);
    dr_put_le(to + 8, version, 4);
    dr_put_le(to + 12, covered - ARCHIVE_FIXED_BYTES, 4);
    memcpy(to + ARCHIVE_FIXED_BYTES, text, covered - ARCHIVE_FIXED_BYTES);
    dr_put_le(to + covered, XXH3_64bits(to, covered), 8);
    return covered + ARCHIVE_CHECKSUM_BYTES;
}

static uint64_t hash_body(const struct archive_record *record, const uint8_t *whole)
{
    return XXH3_64bits(whole + ARCHIVE_RECORD_HEADER_BYTES,
                       (size_t)(record->section_bytes + record->payload_bytes));
}

void archive_record_describe(uint8_t *to, struct archive_record *record)
{
    record->version = DR_ARCHIVE_VERSION;
    memcpy(to, record_magic, sizeof record_magic);
    to[4] = record->version;
    to[5] = record->type;
    dr_put_le(to + 6, record->flags, 2);
    dr_put_le(to + 8, record->owner, 8);
    dr_put_le(to + 16, record->sequence, 8);
    dr_put_le(to + 24, record->count, 4);
    dr_put_le(to + 28, record->raw_bytes, 4);
    dr_put_le(to + 32, record->section_bytes, 4);
    dr_put_le(to + 36, record->payload_bytes, 4);
}

void archive_record_encode(uint8_t *to, struct archive_record *record)
{
    archive_record_describe(to, record);
    record->body_checksum = hash_body(record, to);
    dr_put_le(to + 40, record->body_checksum, 8);
    record->checksum = XXH3_64bits(to, CHECKED_HEADER_BYTES);
    dr_put_le(to + CHECKED_HEADER_BYTES, record->checksum, 8);
}

static bool has_possible_sizes(const struct archive_record *r)
{
    if (!archive_is_frame(r)) {
        return r->section_bytes + r->payload_bytes <= DR_ARCHIVE_FRAME_BYTES_MAX;
    }
    return r->count > 0 && r->raw_bytes <= DR_ARCHIVE_FRAME_BYTES_MAX &&
           r->count <= r->raw_bytes / ARCHIVE_ITEM_HEADER_BYTES &&
           r->section_bytes <= DR_ARCHIVE_FRAME_BYTES_MAX &&
           r->payload_bytes <=
               ZSTD_compressBound((size_t)r->raw_bytes) +
                   ((r->flags & ARCHIVE_ENCRYPTED) != 0 ? DR_CIPHER_OVERHEAD_BYTES : 0);
}

bool archive_record_decode(const uint8_t *from, size_t bytes, struct archive_record *out)
{
    if (bytes < ARCHIVE_OLD_HEADER_BYTES || memcmp(from, record_magic, sizeof record_magic) != 0) {
        return false;
    }
    if (dr_get_le(from + 4, 4) == 1) {
        *out = (struct archive_record){.version = 1,
                                       .type = ARCHIVE_FRAME,
                                       .sequence = dr_get_le(from + 8, 8),
                                       .count = dr_get_le(from + 16, 8),
                                       .raw_bytes = dr_get_le(from + 24, 8),
                                       .payload_bytes = dr_get_le(from + 32, 8)};
        return has_possible_sizes(out);
    }
    if (bytes < ARCHIVE_RECORD_HEADER_BYTES || from[4] != DR_ARCHIVE_VERSION) {
        return false;
    }
    *out = (struct archive_record){.version = from[4],
                                   .type = from[5],
                                   .flags = (uint16_t)dr_get_le(from + 6, 2),
                                   .owner = dr_get_le(from + 8, 8),
                                   .sequence = dr_get_le(from + 16, 8),
                                   .count = dr_get_le(from + 24, 4),
                                   .raw_bytes = dr_get_le(from + 28, 4),
                                   .section_bytes = dr_get_le(from + 32, 4),
                                   .payload_bytes = dr_get_le(from + 36, 4),
                                   .body_checksum = dr_get_le(from + 40, 8),
                                   .checksum = dr_get_le(from + CHECKED_HEADER_BYTES, 8)};
    return out->checksum == XXH3_64bits(from, CHECKED_HEADER_BYTES) && has_possible_sizes(out);
}

uint64_t archive_record_bytes(const struct archive_record *record)
{
    return record->payload_bytes + (record->version == 1
                                        ? ARCHIVE_OLD_HEADER_BYTES + ARCHIVE_CHECKSUM_BYTES
                                        : ARCHIVE_RECORD_HEADER_BYTES + record->section_bytes);
}

const uint8_t *archive_record_payload(const struct archive_record *record, const uint8_t *whole)
{
    return whole + (record->version == 1 ? ARCHIVE_OLD_HEADER_BYTES
                                         : ARCHIVE_RECORD_HEADER_BYTES + record->section_bytes);
}

bool archive_record_check(struct archive_record *record, const uint8_t *whole, uint64_t seed)
{
    if (record->version != 1) {
        return hash_body(record, whole) == record->body_checksum;
    }
    const size_t covered = (size_t)(ARCHIVE_OLD_HEADER_BYTES + record->payload_bytes);
    record->checksum = dr_get_le(whole + covered, 8);
    return XXH3_64bits_withSeed(whole, covered, seed) == record->checksum;
}

uint64_t archive_chain(uint64_t checksum, const struct archive_record *record)
{
    uint8_t pair[2 * ARCHIVE_CHECKSUM_BYTES];
    dr_put_le(pair, checksum, 8);
    dr_put_le(pair + ARCHIVE_CHECKSUM_BYTES, record->checksum, 8);
    return XXH3_64bits(pair, sizeof pair);
}

size_t archive_find_magic(const uint8_t *data, size_t bytes)
{
    const uint8_t *hit = memmem(data, bytes, record_magic, sizeof record_magic);
    return hit == nullptr ? bytes : (size_t)(hit - data);
}

uint64_t archive_items_bytes(const struct dr_archive_item *item, uint64_t count)
{
    uint64_t bytes = 0;
    for (uint64_t i = 0; i < count && bytes <= DR_ARCHIVE_FRAME_BYTES_MAX; i++) {
        bytes += ARCHIVE_ITEM_HEADER_BYTES + (uint64_t)item[i].key_len;
        bytes += item[i].value == nullptr ? 0 : item[i].value_len;
    }
    return bytes;
}

void archive_items_encode(uint8_t *to, const struct dr_archive_item *item, uint64_t count)
{
    for (uint64_t i = 0; i < count; i++) {
        dr_put_le(to, item[i].key_len, 4);
        dr_put_le(to + 4, item[i].value == nullptr ? null_value_len : item[i].value_len, 4);
        to += ARCHIVE_ITEM_HEADER_BYTES;
        if (item[i].key_len > 0) {
            memcpy(to, item[i].key, item[i].key_len);
            to += item[i].key_len;
        }
        if (item[i].value != nullptr && item[i].value_len > 0) {
            memcpy(to, item[i].value, item[i].value_len);
            to += item[i].value_len;
        }
    }
}

uint64_t archive_items_decode(const uint8_t *data, uint64_t bytes, struct dr_archive_item *item)
{
    uint64_t count = 0;
    for (uint64_t at = 0; at < bytes; count++) {
        if (bytes - at < ARCHIVE_ITEM_HEADER_BYTES) {
            return 0;
        }
        __builtin_prefetch(data + (bytes - at > PREFETCH_BYTES ? at + PREFETCH_BYTES : at));
        uint32_t key_len = (uint32_t)dr_get_le(data + at, 4);
        uint32_t value_len = (uint32_t)dr_get_le(data + at + 4, 4);
        bool is_null = value_len == null_value_len;
        value_len = is_null ? 0 : value_len;
        at += ARCHIVE_ITEM_HEADER_BYTES;
        if (bytes - at < (uint64_t)key_len + value_len) {
            return 0;
        }
        if (item != nullptr) {
            item[count] = (struct dr_archive_item){
                .key = data + at,
                .value = is_null ? nullptr : data + at + key_len,
                .key_len = key_len,
                .value_len = value_len,
            };
        }
        at += (uint64_t)key_len + value_len;
    }
    return count;
}

size_t archive_marks_bytes(const struct archive_record *frame)
{
    return (frame->flags & ARCHIVE_REWRITTEN) != 0 ? (size_t)(frame->count + 7) / 8 : 0;
}

void archive_marks_encode(uint8_t *to, const struct dr_archive_item *item, uint64_t count)
{
    memset(to, 0, (size_t)(count + 7) / 8);
    for (uint64_t i = 0; i < count; i++) {
        to[i / 8] |= (uint8_t)(item[i].is_erased << i % 8);
    }
}

enum dr_code archive_frame_items(const struct archive_record *frame, const uint8_t *raw,
                                 uint64_t from, struct archive_buffer *items, struct dr_err *err)
{
    const size_t mark_bytes = archive_marks_bytes(frame);
    if (from + mark_bytes > frame->raw_bytes) {
        return DR_CORRUPT;
    }
    const uint64_t bytes = frame->raw_bytes - from - mark_bytes;
    if (archive_items_decode(raw + from, bytes, nullptr) != frame->count) {
        return DR_CORRUPT;
    }
    DR_TRY(archive_reserve(items, (size_t)frame->count * sizeof(struct dr_archive_item), err));
    struct dr_archive_item *item = (struct dr_archive_item *)(void *)items->data;
    const uint8_t *marks = raw + from + bytes;
    (void)archive_items_decode(raw + from, bytes, item);
    for (uint64_t i = 0; mark_bytes > 0 && i < frame->count; i++) {
        item[i].is_erased = (marks[i / 8] >> i % 8 & 1) != 0;
    }
    return DR_OK;
}
