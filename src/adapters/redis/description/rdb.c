/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the value in a DUMP payload: a type byte, the value, the format's version (2 bytes) and a
 * checksum (8), which the frame's checksum makes needless. One thread per reader. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "adapters/redis/description/rdb_private.h"
#include "base/array.h"
#include "base/bytes.h"

constexpr size_t FOOTER_BYTES = 10;
constexpr int VALKEY_VERSION_MIN = 80;
constexpr int PLAIN_NODE = 1;
constexpr int PACKED_NODE = 2;

enum layout_flag : uint32_t {
    IS_COUNTED = 1,         /* the number of nodes comes first; otherwise there is one */
    HAS_NODE_KIND = 2,      /* a list's node is a pack or one element */
    HAS_SCORE = 4,          /* a double after the member */
    HAS_EXPIRY_BASE = 8,    /* a hash's earliest expiry comes first */
    HAS_EXPIRY_BEFORE = 16, /* of each field; 0: none */
    HAS_EXPIRY_AFTER = 32,  /* 0 or -1: none */
    IS_VALKEY = 64,         /* Redis has another layout for this number */
};

/* clang-format off */
static const struct rdb_layout {
    uint8_t number;
    uint8_t strings; /* of an element */
    uint8_t stream_version;
    uint8_t flags;
    enum rdb_packing packing;
    const char *type;
} layouts[] = {
    {0,  0, 0, 0,                                                RDB_UNPACKED, "string"},
    {2,  1, 0, IS_COUNTED,                                       RDB_UNPACKED, "set"},
    {4,  2, 0, IS_COUNTED,                                       RDB_UNPACKED, "hash"},
    {5,  1, 0, IS_COUNTED | HAS_SCORE,                           RDB_UNPACKED, "zset"},
    {11, 1, 0, 0,                                                RDB_INTSET,   "set"},
    {12, 2, 0, 0,                                                RDB_ZIPLIST,  "zset"},
    {13, 2, 0, 0,                                                RDB_ZIPLIST,  "hash"},
    {14, 1, 0, IS_COUNTED,                                       RDB_ZIPLIST,  "list"},
    {15, 0, 1, IS_COUNTED,                                       RDB_LISTPACK, "stream"},
    {16, 2, 0, 0,                                                RDB_LISTPACK, "hash"},
    {17, 2, 0, 0,                                                RDB_LISTPACK, "zset"},
    {18, 1, 0, IS_COUNTED | HAS_NODE_KIND,                       RDB_LISTPACK, "list"},
    {19, 0, 2, IS_COUNTED,                                       RDB_LISTPACK, "stream"},
    {20, 1, 0, 0,                                                RDB_LISTPACK, "set"},
    {21, 0, 3, IS_COUNTED,                                       RDB_LISTPACK, "stream"},
    {22, 2, 0, IS_COUNTED | HAS_EXPIRY_AFTER | IS_VALKEY,        RDB_UNPACKED, "hash"},
    {24, 2, 0, IS_COUNTED | HAS_EXPIRY_BASE | HAS_EXPIRY_BEFORE, RDB_UNPACKED, "hash"},
    {25, 2, 0, HAS_EXPIRY_BASE | HAS_EXPIRY_AFTER,               RDB_LISTPACK, "hash"},
    {26, 0, 4, IS_COUNTED,                                       RDB_LISTPACK, "stream"},
    {27, 0, 5, IS_COUNTED,                                       RDB_LISTPACK, "stream"},
};
/* clang-format on */
constexpr int FIRST_VENDOR_TYPE = 22;

static const struct rdb_layout *find_layout(struct dr_span payload)
{
    const uint8_t *at = (const uint8_t *)payload.at;
    if (payload.bytes <= FOOTER_BYTES) {
        return nullptr;
    }
    const bool is_valkey = dr_get_le(at + payload.bytes - FOOTER_BYTES, 2) >= VALKEY_VERSION_MIN;
    for (size_t i = 0; i < sizeof layouts / sizeof layouts[0]; i++) {
        if (layouts[i].number == at[0] &&
            (at[0] < FIRST_VENDOR_TYPE || is_valkey == ((layouts[i].flags & IS_VALKEY) != 0))) {
            return &layouts[i];
        }
    }
    return nullptr;
}

/* Adds a third string to the element that begins at `start`. */
static void add_expiry(struct dr_str *piece, size_t start, int64_t expires_ms)
{
    char text[RDB_DIGITS_BYTES];
    if (expires_ms > 0) {
        dr_put_le((uint8_t *)piece->data + start, 3, 4);
        dr_element_add(piece, text, (size_t)snprintf(text, sizeof text, "%" PRId64, expires_ms));
    }
}

static void add_element(struct rdb_reader *r, struct dr_str *piece)
{
    const unsigned flags = r->layout->flags;
    const size_t start = piece->len;
    const uint64_t expiry = flags & HAS_EXPIRY_BEFORE ? rdb_take_number(&r->in) : 0;
    dr_element_begin(piece, r->layout->strings + (flags & HAS_SCORE ? 1U : 0U));
    for (unsigned i = 0; i < r->layout->strings; i++) {
        const struct dr_span string = rdb_take_string(&r->in, &r->unpacked);
        dr_element_add(piece, string.at, string.bytes);
    }
    if (flags & HAS_SCORE) {
        char text[RDB_DIGITS_BYTES];
        const uint64_t bits = rdb_take_le(&r->in, 8);
        double score = 0;
        memcpy(&score, &bits, sizeof score);
        dr_element_add(piece, text, (size_t)snprintf(text, sizeof text, "%.17g", score));
    } else if (flags & HAS_EXPIRY_AFTER) {
        add_expiry(piece, start, (int64_t)rdb_take_le(&r->in, 8));
    } else if (expiry != 0) {
        add_expiry(piece, start, (int64_t)(r->expiry_base + expiry - 1));
    }
}

static void add_pack(struct rdb_reader *r, struct dr_str *piece)
{
    struct rdb_entry entry;
    struct rdb_pack p = rdb_pack_open(r->layout->packing, rdb_take_string(&r->in, &r->unpacked));
    while (rdb_pack_has_more(&p) && piece->len <= RDB_UNPACKED_BYTES_MAX) {
        const size_t start = piece->len;
        dr_element_begin(piece, r->layout->strings);
        for (unsigned i = 0; i < r->layout->strings; i++) {
            rdb_pack_take(&p, &entry);
            dr_element_add(piece, entry.text.at, entry.text.bytes);
        }
        if (r->layout->flags & HAS_EXPIRY_AFTER) {
            rdb_pack_take(&p, &entry);
            add_expiry(piece, start, entry.number);
        }
    }
    r->in.is_broken = r->in.is_broken || p.in.is_broken || rdb_pack_has_more(&p);
}

static void add_node(struct rdb_reader *r, struct dr_str *piece)
{
    const uint64_t kind = r->layout->flags & HAS_NODE_KIND ? rdb_take_number(&r->in) : PACKED_NODE;
    r->in.is_broken = r->in.is_broken || (kind != PLAIN_NODE && kind != PACKED_NODE);
    if (r->layout->stream_version > 0) {
        rdb_add_stream_node(r, piece);
    } else if (r->layout->packing == RDB_UNPACKED || kind == PLAIN_NODE) {
        add_element(r, piece);
    } else {
        add_pack(r, piece);
    }
}

bool rdb_next(struct rdb_reader *r, struct dr_str *piece)
{
    if (r->in.is_broken || (r->nodes_left == 0 && !r->has_stream_state)) {
        return false;
    }
    if (r->nodes_left == 0) {
        r->has_stream_state = false;
        rdb_add_stream_state(r, r->layout->stream_version, piece);
    } else {
        r->nodes_left--;
        r->in.at = r->nodes_left < r->start_count ? r->starts[r->nodes_left] : r->in.at;
        add_node(r, piece);
    }
    return true;
}

static void begin_value(struct rdb_reader *r, struct dr_span payload)
{
    const uint8_t *at = (const uint8_t *)payload.at;
    r->in = (struct rdb_input){at + 1, at + payload.bytes - FOOTER_BYTES, false};
    r->expiry_base = r->layout->flags & HAS_EXPIRY_BASE ? rdb_take_le(&r->in, 8) : 0;
    r->nodes_left = r->layout->flags & IS_COUNTED ? rdb_take_number(&r->in) : 1;
    r->has_stream_state = r->layout->stream_version > 0;
}

/* Reads every node once, and notes where those of a sorted set begin. */
static void check_nodes(struct rdb_reader *r, struct dr_str *piece)
{
    size_t count = 0;
    dr_str_clear(piece);
    for (const uint8_t *start = r->in.at; rdb_next(r, piece); start = r->in.at) {
        piece->len = 0;
        if (r->layout->flags & HAS_SCORE) {
            DR_ARRAY_GROW(r->starts, count, r->start_room);
            r->starts[count++] = start;
        }
    }
    r->start_count = count;
}

void rdb_open(struct rdb_reader *r, struct dr_span payload, struct dr_str *piece,
              const char **type_out)
{
    *type_out = nullptr;
    r->layout = find_layout(payload);
    r->start_count = 0;
    r->rest = (struct dr_span){"", 0};
    dr_str_clear(&r->unpacked);
    if (r->layout == nullptr) {
        return;
    }
    const bool is_string = r->layout == &layouts[0];
    begin_value(r, payload);
    if (is_string) {
        r->nodes_left = 0;
        r->rest = rdb_take_string(&r->in, &r->unpacked);
    }
    check_nodes(r, piece);
    *type_out = !r->in.is_broken && r->in.at == r->in.end ? r->layout->type : nullptr;
    if (!is_string) {
        begin_value(r, payload);
    }
}

void rdb_fini(struct rdb_reader *r)
{
    dr_free(r->starts);
    dr_str_fini(&r->unpacked);
}
