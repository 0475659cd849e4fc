/* SPDX-License-Identifier: Apache-2.0 */
/* The numbers and strings of Redis's RDB format, and its three packed lists. Pure. */
#include <inttypes.h>
#include <stdio.h>

#include "adapters/redis/description/rdb_private.h"
#include "base/bytes.h"

constexpr int LZF_STRING = 3;
constexpr int LZF_LITERALS_MAX = 32;
constexpr int LZF_LONG_MATCH = 7;
constexpr size_t LZF_MATCH_BYTES_MAX = 264;
constexpr int PACK_END = 0xff;
constexpr size_t ZIPLIST_HEADER_BYTES = 10;
constexpr size_t LISTPACK_HEADER_BYTES = 6;

struct dr_span rdb_take(struct rdb_input *in, uint64_t bytes)
{
    if (in->is_broken || bytes > (uint64_t)(in->end - in->at)) {
        in->is_broken = true;
        return (struct dr_span){"", 0};
    }
    in->at += bytes;
    return (struct dr_span){(const char *)in->at - bytes, bytes};
}

uint64_t rdb_take_le(struct rdb_input *in, unsigned bytes)
{
    const struct dr_span taken = rdb_take(in, bytes);
    return dr_get_le((const uint8_t *)taken.at, (unsigned)taken.bytes);
}

uint64_t rdb_take_be(struct rdb_input *in, unsigned bytes)
{
    uint64_t number = 0;
    for (unsigned i = 0; i < bytes; i++) {
        number = number << 8 | rdb_take_le(in, 1);
    }
    return number;
}

static int64_t extend_sign(uint64_t number, unsigned bits)
{
    const uint64_t sign = bits == 0 ? 0 : UINT64_C(1) << (bits - 1);
    return (int64_t)((number ^ sign) - sign);
}

static int64_t take_signed(struct rdb_input *in, unsigned bytes)
{
    return extend_sign(rdb_take_le(in, bytes), 8 * bytes);
}

/* The two highest bits of the first byte say how long the number is. */
static uint64_t finish_number(struct rdb_input *in, uint64_t first)
{
    if (first >> 7 == 0) {
        return first >> 6 == 0 ? first : (first & 0x3f) << 8 | rdb_take_be(in, 1);
    }
    in->is_broken = in->is_broken || first > 0x81;
    return rdb_take_be(in, first == 0x80 ? 4 : 8);
}

uint64_t rdb_take_number(struct rdb_input *in)
{
    return finish_number(in, rdb_take_be(in, 1));
}

/* LZF is a sequence of literal runs, and of copies from the last 8 KiB of the output. */
static bool decompress(struct dr_span packed, uint64_t bytes, struct dr_str *out)
{
    char match[LZF_MATCH_BYTES_MAX] = {};
    struct rdb_input in = {(const uint8_t *)packed.at, (const uint8_t *)packed.at + packed.bytes,
                           bytes > RDB_UNPACKED_BYTES_MAX};
    while (in.at < in.end && !in.is_broken && out->len < bytes) {
        const uint64_t control = rdb_take_be(&in, 1);
        if (control < LZF_LITERALS_MAX) {
            const struct dr_span literals = rdb_take(&in, control + 1);
            dr_str_addn(out, literals.at, literals.bytes);
            continue;
        }
        const size_t length =
            2 + (control >> 5) + (control >> 5 == LZF_LONG_MATCH ? rdb_take_be(&in, 1) : 0);
        const size_t distance = 1 + ((control & 0x1f) << 8 | rdb_take_be(&in, 1));
        if (distance > out->len) {
            return false;
        }
        for (size_t i = 0; i < length; i++) { /* the copy may overlap itself */
            match[i] = *(i < distance ? &out->data[out->len - distance + i] : &match[i - distance]);
        }
        dr_str_addn(out, match, length);
    }
    return !in.is_broken && in.at == in.end && out->len == bytes;
}

struct dr_span rdb_take_string(struct rdb_input *in, struct dr_str *unpacked)
{
    const uint64_t first = rdb_take_be(in, 1);
    const uint64_t encoding = first & 0x3f;
    if (first >> 6 != 3) {
        return rdb_take(in, finish_number(in, first));
    }
    unpacked->len = 0;
    if (encoding < LZF_STRING) {
        dr_str_addf(unpacked, "%" PRId64, take_signed(in, 1U << encoding));
    } else {
        const uint64_t packed_bytes = rdb_take_number(in);
        const uint64_t bytes = rdb_take_number(in);
        const struct dr_span packed = rdb_take(in, packed_bytes);
        in->is_broken =
            in->is_broken || encoding != LZF_STRING || !decompress(packed, bytes, unpacked);
    }
    return (struct dr_span){dr_str_text(unpacked), unpacked->len};
}

/* ---- packs ---- */

struct rdb_pack rdb_pack_open(enum rdb_packing packing, struct dr_span data)
{
    const uint8_t *at = (const uint8_t *)data.at;
    struct rdb_pack p = {.packing = packing, .in = {at, at + data.bytes, false}};
    const uint64_t first = rdb_take_le(&p.in, 4);
    if (packing == RDB_INTSET) {
        const uint64_t count = rdb_take_le(&p.in, 4);
        p.width = (unsigned)first;
        p.in.is_broken = p.in.is_broken || (first != 2 && first != 4 && first != 8) ||
                         count * first != (uint64_t)(p.in.end - p.in.at);
        return p;
    }
    (void)rdb_take(&p.in,
                   (packing == RDB_ZIPLIST ? ZIPLIST_HEADER_BYTES : LISTPACK_HEADER_BYTES) - 4U);
    p.in.is_broken =
        p.in.is_broken || first != data.bytes || p.in.at == p.in.end || p.in.end[-1] != PACK_END;
    p.in.end -= !p.in.is_broken;
    return p;
}

bool rdb_pack_has_more(const struct rdb_pack *p)
{
    return !p->in.is_broken && p->in.at < p->in.end;
}

static void set_number(struct rdb_entry *e, int64_t number)
{
    const int bytes = snprintf(e->digits, sizeof e->digits, "%" PRId64, number);
    e->number = number;
    e->text = (struct dr_span){e->digits, (size_t)bytes};
}

/* The previous entry's length, an encoding byte, and the data. */
static void take_ziplist_entry(struct rdb_input *in, struct rdb_entry *out)
{
    static const uint8_t widths[] = {2, 4, 8, 3}; /* of C0, D0, E0 and F0 */
    (void)rdb_take(in, rdb_take_be(in, 1) == 0xfe ? 4 : 0);
    const uint64_t first = rdb_take_be(in, 1);
    if (first >> 6 != 3) {
        out->text = rdb_take(in, finish_number(in, first));
    } else if ((first & 0x0f) == 0) {
        set_number(out, take_signed(in, widths[first >> 4 & 3]));
    } else if (first == 0xfe) {
        set_number(out, take_signed(in, 1));
    } else {
        in->is_broken = in->is_broken || first < 0xf0 || first == PACK_END;
        set_number(out, (int64_t)(first & 0x0f) - 1);
    }
}

/* An encoding byte, the data, and the length of both in digits of 7 bits. */
static void take_listpack_entry(struct rdb_input *in, struct rdb_entry *out)
{
    static const uint8_t widths[] = {2, 3, 4, 8}; /* of F1 to F4 */
    const uint8_t *start = in->at;
    const uint64_t first = rdb_take_be(in, 1);
    if (first < 0x80) {
        set_number(out, (int64_t)first);
    } else if (first < 0xc0) {
        out->text = rdb_take(in, first & 0x3f);
    } else if (first < 0xe0) {
        set_number(out, extend_sign((first & 0x1f) << 8 | rdb_take_be(in, 1), 13));
    } else if (first < 0xf0) {
        out->text = rdb_take(in, (first & 0x0f) << 8 | rdb_take_be(in, 1));
    } else if (first == 0xf0) {
        out->text = rdb_take(in, rdb_take_le(in, 4));
    } else if (first <= 0xf4) {
        set_number(out, take_signed(in, widths[first - 0xf1]));
    } else {
        in->is_broken = true;
    }
    /* Servers differ in whether 2^14 - 1, 2^21 - 1 and 2^28 - 1 get one more digit, a 0. */
    const uint64_t length = (uint64_t)(in->at - start);
    unsigned digits = 1;
    while (length >> (7 * digits) != 0) {
        digits++;
    }
    (void)rdb_take(in, digits + (in->at < in->end && *in->at == 0 ? 1U : 0U));
}

void rdb_pack_take(struct rdb_pack *p, struct rdb_entry *out)
{
    out->text = (struct dr_span){"", 0};
    out->number = 0;
    if (!rdb_pack_has_more(p)) {
        p->in.is_broken = true;
    } else if (p->packing == RDB_INTSET) {
        set_number(out, take_signed(&p->in, p->width));
    } else if (p->packing == RDB_ZIPLIST) {
        take_ziplist_entry(&p->in, out);
    } else {
        take_listpack_entry(&p->in, out);
    }
}
