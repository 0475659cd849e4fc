/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the row groups in a footer, and moves one to another offset. Pure.
 *
 * Pages hold no offsets, so a row group's bytes are valid anywhere in a file. Only two kinds of
 * fields in its description must change. */
#include <string.h>

#include "archive/parquet/parquet_private.h"
#include "base/array.h"
#include "base/bytes.h"

/* The ids of fields, one byte for each level below a RowGroup. */
constexpr int FIELD_ROWS = 0x03;
constexpr int FIELD_OFFSET = 0x05;
constexpr size_t FIELD_BYTES = 0x06;
constexpr int FIELD_PAGE_OFFSET = 0x010309; /* columns, meta_data, data_page_offset */
constexpr int FILE_ROW_GROUPS = 4;
constexpr int LONG_LIST = 15;
constexpr int VARINT_BITS_MAX = 64;

struct reader {
    const uint8_t *at, *end;
    bool has_failed;
    struct parquet_group group; /* the numbers of the RowGroup that is being read */
    struct dr_str *out;         /* if set, gets a copy whose offsets are greater by `shift` */
    const uint8_t *copied;      /* up to here */
    uint64_t shift;
};

static uint8_t take_byte(struct reader *r)
{
    r->has_failed |= r->at == r->end;
    return r->has_failed ? 0 : *r->at++;
}

static uint64_t take_varint(struct reader *r)
{
    uint64_t n = 0;
    for (int bits = 0; bits < VARINT_BITS_MAX; bits += 7) {
        const uint8_t byte = take_byte(r);
        n |= (uint64_t)(byte & 0x7F) << bits;
        if (byte < 0x80) {
            return n;
        }
    }
    r->has_failed = true;
    return 0;
}

static uint64_t take_list(struct reader *r, unsigned *element_out)
{
    const uint8_t head = take_byte(r);
    *element_out = head & 0x0FU;
    return head >> 4 == LONG_LIST ? take_varint(r) : (uint64_t)(head >> 4);
}

static void take_number(struct reader *r, uint64_t path)
{
    const uint8_t *start = r->at;
    const uint64_t n = take_varint(r) >> 1; /* those that matter are not negative */
    if (path == FIELD_ROWS) {
        r->group.rows = n;
    } else if (path == FIELD_OFFSET) {
        r->group.offset = n;
    } else if (path == FIELD_BYTES) {
        r->group.bytes = n;
    }
    if (r->out != nullptr && (path == FIELD_OFFSET || path == FIELD_PAGE_OFFSET)) {
        dr_str_addn(r->out, r->copied, (size_t)(start - r->copied));
        thrift_varint(r->out, (n + r->shift) << 1);
        r->copied = r->at;
    }
}

static void skip_bytes(struct reader *r, uint64_t bytes)
{
    r->has_failed |= bytes > (uint64_t)(r->end - r->at);
    r->at += r->has_failed ? 0 : bytes;
}

/* NOLINTNEXTLINE(misc-no-recursion): THRIFT_DEPTH_MAX limits it */
static void take_value(struct reader *r, unsigned type, uint64_t path, int depth)
{
    unsigned element = 0;
    r->has_failed |= depth > THRIFT_DEPTH_MAX;
    if (type == THRIFT_I32 || type == THRIFT_I64) {
        take_number(r, path);
    } else if (type == THRIFT_BYTE || type == THRIFT_BINARY) {
        skip_bytes(r, type == THRIFT_BYTE ? 1 : take_varint(r));
    } else if (type == THRIFT_LIST) {
        uint64_t count = take_list(r, &element);
        r->has_failed |= element <= THRIFT_FALSE; /* the writer has no lists of booleans */
        for (; count > 0 && !r->has_failed; count--) {
            take_value(r, element, path, depth + 1);
        }
    } else if (type == THRIFT_STRUCT) {
        unsigned id = 0;
        for (uint8_t head; (head = take_byte(r)) != 0;) {
            id += head >> 4;
            take_value(r, head & 0x0FU, path << 8 | id, depth + 1);
        }
    } else {
        r->has_failed |= type != THRIFT_TRUE && type != THRIFT_FALSE;
    }
}

size_t parquet_footer_bytes(const uint8_t tail[PARQUET_TAIL_BYTES])
{
    const unsigned length_bytes = PARQUET_TAIL_BYTES - strlen(PARQUET_MAGIC);
    const bool has_magic = memcmp(tail + length_bytes, PARQUET_MAGIC, strlen(PARQUET_MAGIC)) == 0;
    return has_magic ? (size_t)dr_get_le(tail, length_bytes) : 0;
}

static void skip_to_groups(struct reader *r)
{
    unsigned id = 0;
    while (!r->has_failed) {
        const uint8_t head = take_byte(r);
        id += head >> 4;
        if (id == FILE_ROW_GROUPS) {
            return;
        }
        take_value(r, head & 0x0FU, 0, 0);
    }
}

enum dr_code parquet_read_groups(const void *footer, size_t bytes, struct parquet_group **out,
                                 size_t *count_out, struct dr_err *err)
{
    struct reader r = {.at = footer, .end = (const uint8_t *)footer + bytes};
    unsigned element = 0;
    size_t room = 0;
    *out = nullptr;
    *count_out = 0;
    skip_to_groups(&r);
    for (uint64_t left = take_list(&r, &element); left > 0 && !r.has_failed; left--) {
        r.group = (struct parquet_group){.description = r.at};
        take_value(&r, THRIFT_STRUCT, 0, 0);
        r.group.description_bytes = (size_t)(r.at - r.group.description);
        DR_ARRAY_GROW(*out, *count_out, room);
        (*out)[(*count_out)++] = r.group;
    }
    return r.has_failed ? dr_fail(err, DR_CORRUPT, "its footer is damaged") : DR_OK;
}

void parquet_add_moved_group(const struct parquet_group *group, uint64_t offset, struct dr_str *out)
{
    struct reader r = {.at = group->description,
                       .end = group->description + group->description_bytes,
                       .out = out,
                       .copied = group->description,
                       .shift = offset - group->offset};
    take_value(&r, THRIFT_STRUCT, 0, 0);
    dr_str_addn(out, r.copied, (size_t)(r.end - r.copied));
}
