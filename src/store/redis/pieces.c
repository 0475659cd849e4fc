/* SPDX-License-Identifier: Apache-2.0 */
/* The encoding of big keys, and their digest. Pure.
 *
 * An element is the number of its parts, then the length and the bytes of each. Numbers are 32
 * bits, little-endian. */
#include <stdlib.h>
#include <string.h>
#include <xxhash.h>
#include <zstd.h>

#include "base/bytes.h"
#include "store/redis/big_private.h"

enum { NUMBER_BYTES = 4, ZSTD_LEVEL = 1, EXPIRING_FIELD_PARTS = 3 };

#define K RD_THE_KEY
/* clang-format off */
static const struct rd_big_type types[] = {
    {RD_BIG_STRING, "string", "STRLEN", "GETRANGE", "SETRANGE", true, 1, 0,
     {{"GETRANGE", K, "0", "0"}, {"SETRANGE", K, "0", ""}}},
    {RD_BIG_LIST, "list", "LLEN", "LRANGE", "RPUSH", true, 1, 0,
     {{"LRANGE", K, "0", "0"}, {"RPUSH", K, "a"}}},
    {RD_BIG_SET, "set", "SCARD", "SSCAN", "SADD", false, 1, 56,
     {{"SSCAN", K, "0"}, {"SADD", K, "a"}}},
    {RD_BIG_HASH, "hash", "HLEN", "HSCAN", "HSET", false, 2, 56,
     {{"HSCAN", K, "0"}, {"HSET", K, "a", "b"}, {"HPEXPIRETIME", K, "FIELDS", "1", "a"},
      {"HPEXPIREAT", K, "1", "FIELDS", "1", "a"}}},
    {RD_BIG_ZSET, "zset", "ZCARD", "ZRANGE", "ZADD", false, 2, 112,
     {{"ZRANGE", K, "0", "0"}, {"ZADD", K, "0", "a"}}},
    {RD_BIG_STREAM, "stream", "XLEN", "XRANGE", "XADD", true, 3, 0,
     {{"XRANGE", K, "-", "+"}, {"XADD", K, "1-1", "a", "b"}, {"XINFO", "STREAM", K},
      {"XSETID", K, "1-1"}}},
};
/* clang-format on */
#undef K

const struct rd_big_type *rd_big_type_of(const char *name, size_t bytes)
{
    for (size_t i = 0; i < sizeof types / sizeof types[0]; i++) {
        if (strlen(types[i].name) == bytes && memcmp(types[i].name, name, bytes) == 0) {
            return &types[i];
        }
    }
    return NULL;
}

/* ---- elements ---- */

static void add_number(struct dr_str *piece, size_t number)
{
    uint8_t bytes[NUMBER_BYTES];
    dr_put_le(bytes, number, NUMBER_BYTES);
    dr_str_addn(piece, bytes, NUMBER_BYTES);
}

void rd_element_begin(struct dr_str *piece, size_t part_count)
{
    add_number(piece, part_count);
}

void rd_element_add(struct dr_str *piece, const char *part, size_t bytes)
{
    add_number(piece, bytes);
    dr_str_addn(piece, part, bytes);
}

static bool take_bytes(struct rd_span *from, size_t bytes, struct rd_span *out)
{
    if (from->bytes < bytes) {
        return false;
    }
    *out = (struct rd_span){from->at, bytes};
    *from = (struct rd_span){from->at + bytes, from->bytes - bytes};
    return true;
}

static bool take_number(struct rd_span *from, uint32_t *out)
{
    struct rd_span number;
    if (!take_bytes(from, NUMBER_BYTES, &number)) {
        return false;
    }
    *out = (uint32_t)dr_get_le((const uint8_t *)number.at, NUMBER_BYTES);
    return true;
}

static bool take_part(struct rd_span *from, struct rd_span *out)
{
    uint32_t bytes = 0;
    return take_number(from, &bytes) && take_bytes(from, bytes, out);
}

bool rd_element_next(struct rd_span *piece, struct rd_element *out)
{
    struct rd_span rest = *piece;
    struct rd_span part;
    if (!take_number(&rest, &out->part_count)) {
        return false;
    }
    out->parts = rest;
    for (uint32_t i = 0; i < out->part_count; i++) {
        if (!take_part(&rest, &part)) {
            return false;
        }
    }
    out->parts.bytes -= rest.bytes;
    return take_bytes(piece, piece->bytes - rest.bytes, &out->whole);
}

struct rd_span rd_element_part(struct rd_element *e)
{
    struct rd_span part = {"", 0};
    (void)take_part(&e->parts, &part);
    return part;
}

/* ---- pieces ---- */

uint64_t rd_piece_measure(const struct rd_big_type *type, struct rd_span piece,
                          struct rd_limits *wanted)
{
    struct rd_element e;
    uint64_t count = 0;
    for (; rd_element_next(&piece, &e); count++) {
        while (e.parts.bytes > 0) {
            const size_t bytes = rd_element_part(&e).bytes;
            wanted->argument_bytes =
                bytes > wanted->argument_bytes ? bytes : wanted->argument_bytes;
            wanted->string_bytes += type->kind == RD_BIG_STRING ? bytes : 0;
        }
    }
    return count;
}

enum dr_code rd_pieces_append(struct dr_str *pieces, struct rd_span piece, struct dr_err *err)
{
    const size_t room = ZSTD_compressBound(piece.bytes);
    char *frame = dr_malloc(room);
    const size_t bytes =
        frame == NULL ? 0 : ZSTD_compress(frame, room, piece.at, piece.bytes, ZSTD_LEVEL);
    const bool is_made = frame != NULL && !ZSTD_isError(bytes);
    if (is_made) {
        dr_str_addn(pieces, frame, bytes);
    }
    dr_free(frame);
    return is_made && !pieces->is_short ? DR_OK : dr_fail_nomem(err);
}

static bool is_well_formed(const struct rd_big_type *type, struct rd_span piece)
{
    struct rd_element e;
    while (rd_element_next(&piece, &e)) {
        if (e.part_count < type->parts) {
            return false;
        }
    }
    return piece.bytes == 0;
}

static enum dr_code fail_malformed(struct dr_err *err)
{
    return dr_fail(err, DR_CORRUPT, "redis: a piece of an archived key is malformed");
}

enum dr_code rd_pieces_visit(const struct rd_value *v, rd_piece_visitor visit, void *arg,
                             struct dr_err *err)
{
    const struct rd_big_type *type = rd_big_type_of(v->type, v->type_bytes);
    struct rd_span rest = {v->payload, v->payload_bytes};
    uint64_t left = v->raw_bytes;
    enum dr_code rc = type == NULL ? fail_malformed(err) : DR_OK;
    while (rc == DR_OK && rest.bytes > 0) {
        struct rd_span frame;
        const uint64_t bytes = ZSTD_getFrameContentSize(rest.at, rest.bytes);
        if (bytes == 0 || bytes > left || bytes > UINT32_MAX ||
            !take_bytes(&rest, ZSTD_findFrameCompressedSize(rest.at, rest.bytes), &frame)) {
            return fail_malformed(err);
        }
        char *raw = dr_malloc(bytes);
        if (raw == NULL) {
            return dr_fail_nomem(err);
        }
        const struct rd_span piece = {raw, bytes};
        rc = ZSTD_decompress(raw, bytes, frame.at, frame.bytes) == bytes &&
                     is_well_formed(type, piece)
                 ? visit(arg, piece, err)
                 : fail_malformed(err);
        dr_free(raw);
        left -= bytes;
    }
    return rc == DR_OK && left > 0 ? fail_malformed(err) : rc;
}

/* ---- the digest ---- */

static bool expires_before(struct rd_element e, int64_t horizon_ms)
{
    char text[24] = "";
    (void)rd_element_part(&e);
    (void)rd_element_part(&e);
    const struct rd_span expiry = rd_element_part(&e);
    memcpy(text, expiry.at, expiry.bytes < sizeof text ? expiry.bytes : sizeof text - 1);
    return strtoll(text, NULL, 10) < horizon_ms;
}

enum dr_code rd_digest_add(void *digest, struct rd_span piece, struct dr_err *err)
{
    struct rd_digest *d = digest;
    struct rd_element e;
    (void)err;
    while (rd_element_next(&piece, &e)) {
        if (d->type->kind == RD_BIG_HASH && e.part_count == EXPIRING_FIELD_PARTS &&
            expires_before(e, d->horizon_ms)) {
            continue;
        }
        XXH128_hash_t hash = XXH3_128bits(e.whole.at, e.whole.bytes);
        if (d->type->is_ordered) {
            hash = XXH3_128bits_withSeed(&hash, sizeof hash, d->elements);
        }
        d->low += hash.low64;
        d->high += hash.high64;
        d->elements++;
    }
    return DR_OK;
}
