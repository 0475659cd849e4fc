/* SPDX-License-Identifier: Apache-2.0 */
/* Turns a DUMP payload of Redis 5 or newer, or of Valkey, into the elements that a big key has in
 * an archive (docs/reference/archive-format.md). The payload may be anything. One thread per
 * reader. */
#pragma once

#include "data/element.h"

/* Of a decompressed string, and of the elements of one packed node. */
constexpr size_t RDB_UNPACKED_BYTES_MAX = 64 * 1024 * 1024;
constexpr size_t RDB_DIGITS_BYTES = 48;

/* Reading past the end gives zeros, and sets is_broken. */
struct rdb_input {
    const uint8_t *at, *end;
    bool is_broken;
};

struct rdb_reader { /* zeroed it is empty */
    const struct rdb_layout *layout;
    struct rdb_input in;
    uint64_t nodes_left;    /* elements, or packs of them */
    uint64_t expiry_base;   /* of a hash's fields */
    bool has_stream_state;  /* still to be read */
    const uint8_t **starts; /* of a sorted set's elements, which are dumped in descending order */
    size_t start_count, start_room;
    struct dr_str unpacked;
    struct dr_span rest; /* of a string */
};

/* Checks the whole payload, using `piece` as scratch space. *type_out is what TYPE answers, or NULL
 * if the payload is of an unknown kind, malformed or beyond the limit. Borrows the payload. */
void rdb_open(struct rdb_reader *r, struct dr_span payload, struct dr_str *piece,
              const char **type_out);
/* Appends the next elements, perhaps none. False after the last. A string has no elements: it is in
 * r->rest. The last element of a stream has one more string: its groups as JSON. */
bool rdb_next(struct rdb_reader *r, struct dr_str *piece);
void rdb_fini(struct rdb_reader *r);

/* ---- rdb_pack.c ---- */
struct dr_span rdb_take(struct rdb_input *in, uint64_t bytes);
uint64_t rdb_take_le(struct rdb_input *in, unsigned bytes);
uint64_t rdb_take_be(struct rdb_input *in, unsigned bytes);
uint64_t rdb_take_number(struct rdb_input *in);
/* The result points into the input or into `unpacked`. */
struct dr_span rdb_take_string(struct rdb_input *in, struct dr_str *unpacked);

enum rdb_packing { RDB_UNPACKED, RDB_INTSET, RDB_ZIPLIST, RDB_LISTPACK };
struct rdb_pack {
    enum rdb_packing packing;
    struct rdb_input in;
    unsigned width; /* of an intset's numbers */
};
struct rdb_entry {
    struct dr_span text; /* of a number it points into `digits` */
    int64_t number;      /* 0 for a string */
    char digits[RDB_DIGITS_BYTES];
};
struct rdb_pack rdb_pack_open(enum rdb_packing packing, struct dr_span data);
bool rdb_pack_has_more(const struct rdb_pack *p);
void rdb_pack_take(struct rdb_pack *p, struct rdb_entry *out);

/* ---- rdb_stream.c; `version` is 1 to 5 ---- */
void rdb_add_stream_node(struct rdb_reader *r, struct dr_str *piece);
void rdb_add_stream_state(struct rdb_reader *r, unsigned version, struct dr_str *piece);
