/* SPDX-License-Identifier: Apache-2.0 */
/* Reads a stream in a DUMP payload. One thread per reader.
 *
 * A node is an id and a listpack. The pack begins with the counts of its live and deleted entries,
 * and the first entry's field names. An entry is: flags, the two differences to the node's id, its
 * values or else its own fields and values, and its number of items. */
#include <inttypes.h>
#include <stdio.h>

#include "adapters/redis/description/keys_private.h"

constexpr size_t ID_BYTES = 16;
constexpr int IS_DELETED = 1;
constexpr int HAS_SAME_FIELDS = 2;

struct stream_id {
    uint64_t ms, sequence;
};

static struct stream_id take_raw_id(struct rdb_input *in)
{
    const uint64_t ms = rdb_take_be(in, 8);
    return (struct stream_id){ms, rdb_take_be(in, 8)};
}

static struct stream_id take_id(struct rdb_input *in)
{
    const uint64_t ms = rdb_take_number(in);
    return (struct stream_id){ms, rdb_take_number(in)};
}

static void add_id(struct dr_str *piece, struct stream_id id)
{
    char text[RDB_DIGITS_BYTES];
    const int bytes = snprintf(text, sizeof text, "%" PRIu64 "-%" PRIu64, id.ms, id.sequence);
    dr_element_add(piece, text, (size_t)bytes);
}

static void add_count(struct dr_str *piece, uint64_t count)
{
    char text[RDB_DIGITS_BYTES];
    dr_element_add(piece, text, (size_t)snprintf(text, sizeof text, "%" PRIu64, count));
}

static uint64_t take_integer(struct rdb_pack *p)
{
    struct rdb_entry entry;
    rdb_pack_take(p, &entry);
    return (uint64_t)entry.number;
}

static void copy_entry(struct rdb_pack *p, struct dr_str *piece)
{
    struct rdb_entry entry;
    rdb_pack_take(p, &entry);
    dr_element_add(piece, entry.text.at, entry.text.bytes);
}

/* ---- entries ---- */

struct node {
    struct stream_id id;
    struct rdb_pack pack, names;
    uint64_t name_count;
    uint64_t bytes; /* unpacked so far, deleted entries included */
};

static void add_entry(struct node *n, struct dr_str *piece)
{
    struct rdb_pack *p = &n->pack;
    struct rdb_pack names = n->names;
    const size_t start = piece->len;
    const uint64_t flags = take_integer(p);
    struct stream_id id = n->id;
    id.ms += take_integer(p);
    id.sequence += take_integer(p);
    const uint64_t count = flags & HAS_SAME_FIELDS ? n->name_count : take_integer(p);
    dr_element_begin(piece, 1 + 2 * count);
    add_id(piece, id);
    for (uint64_t i = 0; i < count && !p->in.is_broken; i++) {
        copy_entry(flags & HAS_SAME_FIELDS ? &names : p, piece);
        copy_entry(p, piece);
        p->in.is_broken =
            p->in.is_broken || n->bytes + (piece->len - start) > RDB_UNPACKED_BYTES_MAX;
    }
    (void)take_integer(p);
    n->bytes += piece->len - start;
    p->in.is_broken = p->in.is_broken || n->bytes > RDB_UNPACKED_BYTES_MAX;
    piece->len = flags & IS_DELETED ? start : piece->len;
}

void rdb_add_stream_node(struct rdb_reader *r, struct dr_str *piece)
{
    const struct dr_span key = rdb_take_string(&r->in, &r->unpacked);
    const uint8_t *at = (const uint8_t *)key.at;
    struct rdb_input id = {at, at + key.bytes, key.bytes != ID_BYTES};
    struct node n = {.id = take_raw_id(&id)};
    n.pack = rdb_pack_open(RDB_LISTPACK, rdb_take_string(&r->in, &r->unpacked));
    (void)take_integer(&n.pack);
    (void)take_integer(&n.pack);
    n.name_count = take_integer(&n.pack);
    n.names = n.pack;
    for (uint64_t i = 0; i <= n.name_count && !n.pack.in.is_broken; i++) { /* a 0 ends them */
        (void)take_integer(&n.pack);
    }
    while (rdb_pack_has_more(&n.pack)) {
        add_entry(&n, piece);
    }
    r->in.is_broken = r->in.is_broken || id.is_broken || n.pack.in.is_broken;
}

/* ---- consumer groups, as JSON ---- */

struct group_writer {
    struct rdb_reader *r;
    unsigned version;
    struct dr_str json;
};

static void write_id(struct group_writer *w, struct stream_id id)
{
    dr_str_addf(&w->json, "\"%" PRIu64 "-%" PRIu64 "\"", id.ms, id.sequence);
}

static uint64_t write_list(struct group_writer *w, void (*write_one)(struct group_writer *w))
{
    struct rdb_input *in = &w->r->in;
    const uint64_t count = rdb_take_number(in);
    dr_str_addc(&w->json, '[');
    for (uint64_t i = 0; i < count && !in->is_broken; i++) {
        dr_str_add(&w->json, i > 0 ? "," : "");
        write_one(w);
        in->is_broken = in->is_broken || w->json.len > RDB_UNPACKED_BYTES_MAX;
    }
    dr_str_addc(&w->json, ']');
    return count;
}

static void write_raw_id(struct group_writer *w)
{
    write_id(w, take_raw_id(&w->r->in));
}

static void write_name(struct group_writer *w)
{
    dr_str_add(&w->json, "{\"name\":");
    keys_write_bytes(&w->json, rdb_take_string(&w->r->in, &w->r->unpacked));
}

static void write_pending(struct group_writer *w)
{
    dr_str_add(&w->json, "{\"id\":");
    write_raw_id(w);
    dr_str_add(&w->json, ",\"delivered_at\":");
    keys_write_instant(&w->json, (int64_t)rdb_take_le(&w->r->in, 8));
    dr_str_addf(&w->json, ",\"deliveries\":%" PRId64 "}", (int64_t)rdb_take_number(&w->r->in));
}

static void write_consumer(struct group_writer *w)
{
    write_name(w);
    dr_str_add(&w->json, ",\"seen_at\":");
    keys_write_instant(&w->json, (int64_t)rdb_take_le(&w->r->in, 8));
    if (w->version >= 3) {
        dr_str_add(&w->json, ",\"active_at\":");
        keys_write_instant(&w->json, (int64_t)rdb_take_le(&w->r->in, 8));
    }
    dr_str_add(&w->json, ",\"pending\":");
    (void)write_list(w, write_raw_id);
    dr_str_addc(&w->json, '}');
}

static void write_group(struct group_writer *w)
{
    write_name(w);
    dr_str_add(&w->json, ",\"last_delivered_id\":");
    write_id(w, take_id(&w->r->in));
    const int64_t entries_read = w->version >= 2 ? (int64_t)rdb_take_number(&w->r->in) : -1;
    if (entries_read >= 0) {
        dr_str_addf(&w->json, ",\"entries_read\":%" PRId64, entries_read);
    }
    dr_str_add(&w->json, ",\"pending\":");
    (void)write_list(w, write_pending);
    dr_str_add(&w->json, ",\"consumers\":");
    (void)write_list(w, write_consumer);
    if (w->version >= 5) {
        dr_str_add(&w->json, ",\"released\":");
        (void)write_list(w, write_raw_id);
    }
    dr_str_addc(&w->json, '}');
}

void rdb_add_stream_state(struct rdb_reader *r, unsigned version, struct dr_str *piece)
{
    struct group_writer w = {.r = r, .version = version};
    struct stream_id max_deleted = {};
    uint64_t added = rdb_take_number(&r->in); /* the length, as a server assumes for version 1 */
    const struct stream_id last = take_id(&r->in);
    if (version >= 2) {
        (void)take_id(&r->in); /* the first */
        max_deleted = take_id(&r->in);
        added = rdb_take_number(&r->in);
    }
    const uint64_t group_count = write_list(&w, write_group);
    if (version >= 4) { /* what the server remembers to refuse repeated additions */
        (void)rdb_take(&r->in, (uint64_t)(r->in.end - r->in.at));
    }
    dr_element_begin(piece, 6);
    dr_element_add(piece, "", 0);
    add_id(piece, last);
    add_count(piece, added);
    add_id(piece, max_deleted);
    add_count(piece, group_count);
    dr_element_add(piece, dr_str_text(&w.json), w.json.len);
    dr_str_fini(&w.json);
}
