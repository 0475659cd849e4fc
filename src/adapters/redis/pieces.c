/* SPDX-License-Identifier: Apache-2.0 */
/* The pieces of big keys, and their digest. */
#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

#include "adapters/redis/big_private.h"

constexpr size_t STRING_SLACK_BYTES = 1024 * 1024;
constexpr int EXPIRING_FIELD_STRINGS = 3;

#define K REDIS_THE_KEY
/* clang-format off */
static const struct redis_big_type types[] = {
    {"string", "STRLEN", "GETRANGE", "SETRANGE", REDIS_BIG_STRING, true, 1, 0,
     {{"GETRANGE", K, "0", "0"}, {"SETRANGE", K, "0", ""}}},
    {"list", "LLEN", "LRANGE", "RPUSH", REDIS_BIG_LIST, true, 1, 0,
     {{"LRANGE", K, "0", "0"}, {"RPUSH", K, "a"}}},
    {"set", "SCARD", "SSCAN", "SADD", REDIS_BIG_SET, false, 1, 56,
     {{"SSCAN", K, "0"}, {"SADD", K, "a"}}},
    {"hash", "HLEN", "HSCAN", "HSET", REDIS_BIG_HASH, false, 2, 56,
     {{"HSCAN", K, "0"}, {"HSET", K, "a", "b"}, {"HPEXPIRETIME", K, "FIELDS", "1", "a"},
      {"HPEXPIREAT", K, "1", "FIELDS", "1", "a"}}},
    {"zset", "ZCARD", "ZRANGE", "ZADD", REDIS_BIG_ZSET, false, 2, 112,
     {{"ZRANGE", K, "0", "0"}, {"ZADD", K, "0", "a"}}},
    {"stream", "XLEN", "XRANGE", "XADD", REDIS_BIG_STREAM, true, 3, 0,
     {{"XRANGE", K, "-", "+"}, {"XADD", K, "1-1", "a", "b"}, {"XINFO", "STREAM", K},
      {"XSETID", K, "1-1"}}},
};
/* clang-format on */
#undef K

const struct redis_big_type *redis_big_type_of(const char *name, size_t bytes)
{
    for (size_t i = 0; i < sizeof types / sizeof types[0]; i++) {
        if (strlen(types[i].name) == bytes && memcmp(types[i].name, name, bytes) == 0) {
            return &types[i];
        }
    }
    return nullptr;
}

uint64_t redis_big_memory(const struct redis_value *v)
{
    const struct redis_big_type *type = redis_big_type_of(v->type, v->type_bytes);
    const uint64_t bytes = v->big.bytes + v->big.bytes / 4;
    if (type != nullptr && type->kind == REDIS_BIG_STRING) { /* the server allocates ahead */
        return bytes + (bytes < STRING_SLACK_BYTES ? bytes : STRING_SLACK_BYTES);
    }
    return bytes + v->big.digest.elements * (type == nullptr ? 0 : type->overhead_bytes);
}

/* ---- pieces ---- */

void redis_piece_measure(const struct redis_big_type *type, struct dr_span piece,
                         struct redis_limits *wanted)
{
    struct dr_element e;
    while (dr_element_next(&piece, &e)) {
        while (e.strings.bytes > 0) {
            const size_t bytes = dr_element_string(&e).bytes;
            wanted->argument_bytes =
                bytes > wanted->argument_bytes ? bytes : wanted->argument_bytes;
            wanted->string_bytes += type->kind == REDIS_BIG_STRING ? bytes : 0;
        }
    }
}

static enum dr_code fail_malformed(struct dr_err *err)
{
    return dr_fail(err, DR_CORRUPT, "redis: an archived big key is malformed");
}

/* Takes a piece off `rest`. False if an element is malformed. */
static bool cut_piece(const struct redis_big_type *type, struct dr_span *rest, struct dr_span *out)
{
    struct dr_span ahead = *rest;
    size_t bytes = 0;
    for (size_t count = 0; count < REDIS_PIECE_ELEMENTS && ahead.bytes > 0; count++) {
        struct dr_element e;
        if (!dr_element_next(&ahead, &e) || e.string_count < type->strings) {
            return false;
        }
        if (count > 0 && bytes + e.whole.bytes > REDIS_PIECE_BYTES) {
            break;
        }
        bytes += e.whole.bytes;
    }
    *out = (struct dr_span){rest->at, bytes};
    *rest = (struct dr_span){rest->at + bytes, rest->bytes - bytes};
    return true;
}

enum dr_code redis_pieces_visit(const struct redis_value *v, const struct dr_parts *parts,
                                redis_piece_visitor visit, void *arg, struct dr_err *err)
{
    const struct redis_big_type *type = redis_big_type_of(v->type, v->type_bytes);
    const bool is_out_of_reach =
        v->big.part_count > 0 && (parts == nullptr || parts->get == nullptr);
    if (type == nullptr || is_out_of_reach) {
        return fail_malformed(err);
    }
    for (uint64_t i = 0; i <= v->big.part_count; i++) {
        const void *data = v->payload;
        size_t bytes = v->payload_bytes;
        if (i < v->big.part_count) {
            DR_TRY(parts->get(parts->arg, v->big.first_part + i, &data, &bytes, err));
        }
        for (struct dr_span rest = {data, bytes}, piece; rest.bytes > 0;) {
            if (!cut_piece(type, &rest, &piece)) {
                return fail_malformed(err);
            }
            DR_TRY(visit(arg, piece, err));
        }
    }
    return DR_OK;
}

/* ---- the digest ---- */

static bool expires_before(struct dr_element e, int64_t horizon_ms)
{
    char text[24] = "";
    (void)dr_element_string(&e);
    (void)dr_element_string(&e);
    const struct dr_span expiry = dr_element_string(&e);
    memcpy(text, expiry.at, expiry.bytes < sizeof text ? expiry.bytes : sizeof text - 1);
    return strtoll(text, nullptr, 10) < horizon_ms;
}

void redis_digest_add(struct redis_digest *d, const struct redis_big_type *type, int64_t horizon_ms,
                      struct dr_span piece)
{
    struct dr_element e;
    while (dr_element_next(&piece, &e)) {
        if (type->kind == REDIS_BIG_HASH && e.string_count == EXPIRING_FIELD_STRINGS &&
            expires_before(e, horizon_ms)) {
            continue;
        }
        const XXH128_hash_t hash =
            XXH3_128bits_withSeed(e.whole.at, e.whole.bytes, type->is_ordered ? d->elements : 0);
        d->low += hash.low64;
        d->high += hash.high64;
        d->elements++;
    }
}

bool redis_digest_same(const struct redis_digest *a, const struct redis_digest *b)
{
    return a->elements == b->elements && a->low == b->low && a->high == b->high;
}
