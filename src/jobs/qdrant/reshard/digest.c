/* SPDX-License-Identifier: Apache-2.0 */
/* Reads a point's id, and makes digests of its text. The ledger stores both. Pure. */
#include "base/hex.h"
#include "jobs/qdrant/reshard/reshard_private.h"

#include <inttypes.h>
#include <stdio.h>
#include <xxhash.h>

constexpr int DEPTH_MAX = 160; /* Qdrant's parser takes 128 */
constexpr size_t UUID_TEXT_BYTES = 38;

bool reshard_id_read(struct dr_json_span text, struct reshard_id *out)
{
    char digits[RESHARD_ID_TEXT_BYTES] = "";
    uint64_t number = 0;
    *out = (struct reshard_id){};
    if (text.at == nullptr || text.len >= sizeof digits) {
        return false;
    }
    if (text.at[0] == '"') {
        out->byte[0] = 1;
        return text.len == UUID_TEXT_BYTES &&
               dr_uuid_parse(text.at + 1, text.len - 2, out->byte + 1);
    }
    memcpy(digits, text.at, text.len);
    const bool is_number = dr_parse_u64(digits, &number);
    for (size_t i = sizeof out->byte; number != 0; number >>= 8) {
        out->byte[--i] = (uint8_t)number;
    }
    return is_number;
}

const char *reshard_id_text(const struct reshard_id *id, char buf[RESHARD_ID_TEXT_BYTES])
{
    uint64_t high = 0, low = 0;
    for (size_t i = 1; i <= sizeof high; i++) {
        high = high << 8 | id->byte[i];
        low = low << 8 | id->byte[i + sizeof high];
    }
    if (id->byte[0] == 0) {
        (void)snprintf(buf, RESHARD_ID_TEXT_BYTES, "%" PRIu64, low);
    } else {
        (void)snprintf(buf, RESHARD_ID_TEXT_BYTES,
                       "\"%08" PRIx64 "-%04" PRIx64 "-%04" PRIx64 "-%04" PRIx64 "-%012" PRIx64 "\"",
                       high >> 32, high >> 16 & 0xffff, high & 0xffff, low >> 48,
                       low & 0xffffffffffff);
    }
    return buf;
}

static uint64_t hash_text(struct dr_json_span text, uint64_t seed)
{
    return XXH3_64bits_withSeed(text.at, text.len, seed);
}

/* The order of an object's members does not count, because peers list them in any order. */
static uint64_t hash_value(struct dr_json_span value, uint64_t seed, int depth)
{
    const char first = value.at[0];
    if ((first != '{' && first != '[') || depth > DEPTH_MAX ||
        memchr(value.at, '{', value.len) == nullptr) {
        return hash_text(value, seed);
    }
    uint64_t sum = 0;
    for (struct dr_json_span name, item; dr_json_scan_next(&value, &name, &item);) {
        sum = first == '[' ? hash_value(item, sum, depth + 1)
                           : sum + hash_value(item, hash_text(name, 0), depth + 1);
    }
    return XXH3_64bits_withSeed(&sum, sizeof sum, seed + (uint64_t)first);
}

static uint64_t hash_names(struct dr_json_span vectors)
{
    uint64_t sum = 0;
    if (vectors.at[0] != '{') { /* the unnamed vector alone */
        return hash_text(reshard_span(""), 0);
    }
    for (struct dr_json_span name, item; dr_json_scan_next(&vectors, &name, &item);) {
        sum += hash_text(name, 0);
    }
    return sum;
}

struct reshard_point reshard_point_read(struct dr_json_span text)
{
    struct reshard_point p = {.text = text};
    struct dr_json_span payload = reshard_span("{}"), vectors = payload;
    for (struct dr_json_span name, value; dr_json_scan_next(&text, &name, &value);) {
        if (!dr_json_span_is(value, "null")) {
            payload = dr_json_span_is(name, "payload") ? value : payload;
            vectors = dr_json_span_is(name, "vector") ? value : vectors;
            p.key = dr_json_span_is(name, "shard_key") ? value : p.key;
        }
    }
    p.names = hash_names(vectors);
    p.content = hash_value(vectors, hash_value(payload, 0, 0), 0);
    p.state = hash_text(p.key, p.content);
    p.state += p.state == 0;
    return p;
}
