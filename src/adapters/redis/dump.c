/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the outline of a DUMP payload: how many strings it holds, and how long they are. The length
 * of the payload says little about memory, because its strings are compressed. Pure.
 *
 * A payload is a type byte, the value in RDB's format, and a footer. */
#include <xxhash.h>

#include "adapters/redis/redis_private.h"

constexpr size_t FOOTER_BYTES = 10;
constexpr int UNREAD_FACTOR = 12;
constexpr int COMPRESSED_STRING = 3;
enum { EXPIRING_HASH_FIRST = 22, EXPIRING_HASH_LAST = 25 }; /* types of Redis 7.4 and Valkey 9 */

/* clang-format off */
static const struct layout {
    uint8_t type;
    bool is_counted;        /* false: one element */
    bool is_unordered;
    uint8_t numbers;        /* before the strings of an element */
    uint8_t strings;
    uint8_t score_bytes;    /* after them */
    uint8_t overhead_bytes; /* of an element in memory */
} layouts[] = {
    {0, false, false, 0, 1, 0, 0},  /* string */
    {2, true, true, 0, 1, 0, 64},   /* set */
    {4, true, true, 0, 2, 0, 72},   /* hash */
    {5, true, true, 0, 1, 8, 128},  /* sorted set */
    {11, false, false, 0, 1, 0, 0}, /* intset */
    {12, false, false, 0, 1, 0, 0}, /* ziplists */
    {13, false, false, 0, 1, 0, 0},
    {16, false, false, 0, 1, 0, 0}, /* listpacks */
    {17, false, false, 0, 1, 0, 0},
    {20, false, false, 0, 1, 0, 0},
    {14, true, false, 0, 1, 0, 96}, /* lists */
    {18, true, false, 1, 1, 0, 96},
    {15, true, false, 0, 2, 0, 255}, /* streams; their groups follow */
    {19, true, false, 0, 2, 0, 255},
    {21, true, false, 0, 2, 0, 255},
};
/* clang-format on */

struct reader {
    const uint8_t *at, *end;
    bool is_broken;
};

struct outline {
    const struct layout *layout; /* NULL: the type is not known here */
    uint64_t memory_bytes;
    XXH128_hash_t sum; /* of the elements' hashes */
    bool is_whole;
};

static void skip(struct reader *r, uint64_t bytes)
{
    r->is_broken = r->is_broken || bytes > (uint64_t)(r->end - r->at);
    r->at = r->is_broken ? r->end : r->at + bytes;
}

static uint64_t read_bytes(struct reader *r, unsigned count, uint64_t number)
{
    for (unsigned i = 0; i < count; i++) {
        number = number << 8 | (r->at < r->end ? *r->at : 0);
        skip(r, 1);
    }
    return number;
}

/* The two highest bits say how long the number is, or that it names an encoding of a string. */
static uint64_t read_number(struct reader *r, bool *is_encoding_out)
{
    const uint64_t first = read_bytes(r, 1, 0);
    *is_encoding_out = first >> 6 == 3;
    if (first >> 6 == 2) {
        return read_bytes(r, first == 0x80 ? 4 : 8, 0);
    }
    return read_bytes(r, first >> 6 == 1 ? 1 : 0, first & 0x3f);
}

/* Returns the string's length in memory. */
static uint64_t skip_string(struct reader *r)
{
    bool is_encoding = false;
    uint64_t stored = read_number(r, &is_encoding);
    uint64_t length = stored;
    if (is_encoding && stored == COMPRESSED_STRING) {
        stored = read_number(r, &is_encoding);
        length = read_number(r, &is_encoding);
    } else if (is_encoding) { /* an integer of 1, 2 or 4 bytes */
        stored = UINT64_C(1) << stored;
        length = 3 * stored;
    }
    skip(r, stored);
    return r->is_broken ? 0 : length;
}

static struct outline read_outline(const struct redis_value *v)
{
    struct outline o = {.memory_bytes = (uint64_t)v->payload_bytes * UNREAD_FACTOR};
    const uint8_t *payload = v->payload;
    bool is_encoding = false;
    for (size_t i = 0; v->payload_bytes > FOOTER_BYTES && i < sizeof layouts / sizeof *layouts;
         i++) {
        o.layout = layouts[i].type == payload[0] ? &layouts[i] : o.layout;
    }
    if (o.layout == nullptr) {
        return o;
    }
    struct reader r = {.at = payload + 1, .end = payload + v->payload_bytes - FOOTER_BYTES};
    const uint64_t count = o.layout->is_counted ? read_number(&r, &is_encoding) : 1;
    uint64_t bytes = 0;
    for (uint64_t i = 0; i < count && !r.is_broken; i++) {
        const uint8_t *start = r.at;
        for (unsigned k = 0; k < o.layout->numbers; k++) {
            (void)read_number(&r, &is_encoding);
        }
        for (unsigned k = 0; k < o.layout->strings; k++) {
            const uint64_t length = skip_string(&r);
            bytes += length + length / 4; /* the allocator rounds up */
        }
        skip(&r, o.layout->score_bytes);
        bytes += o.layout->overhead_bytes;
        const XXH128_hash_t hash = XXH3_128bits(start, (size_t)(r.at - start));
        o.sum.low64 += hash.low64;
        o.sum.high64 += hash.high64;
    }
    if (!r.is_broken) {
        o.memory_bytes = bytes + (uint64_t)(r.end - r.at) * UNREAD_FACTOR;
        o.is_whole = r.at == r.end;
    }
    return o;
}

uint64_t redis_dump_memory(const struct redis_value *v)
{
    return read_outline(v).memory_bytes;
}

bool redis_dump_same_elements(const struct redis_value *a, const struct redis_value *b)
{
    if (a->is_plain || a->payload_bytes != b->payload_bytes) {
        return false;
    }
    const struct outline x = read_outline(a);
    const struct outline y = read_outline(b);
    return x.is_whole && y.is_whole && x.layout == y.layout && x.layout->is_unordered &&
           XXH128_isEqual(x.sum, y.sum);
}

bool redis_dump_has_expiring_fields(const struct redis_value *v)
{
    const uint8_t type = v->is_plain ? 0 : *(const uint8_t *)v->payload;
    return type >= EXPIRING_HASH_FIRST && type <= EXPIRING_HASH_LAST;
}
