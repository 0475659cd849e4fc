/* SPDX-License-Identifier: Apache-2.0 */
/* What the walk, the erase, the look by key and the restore share: positions and item keys.
 *
 * An item's key is a BSON document {_id: value, "shard.key.path": value or null, ...}: paths are
 * flat names there, in the order of the shard key. Its value is the whole BSON document. */
#pragma once

#include "adapters/mongodb/mongodb_private.h"

enum { MONGODB_IDS_MAX = 1500 };

enum mongodb_position_kind {
    MONGODB_AT_START, /* nothing given yet */
    MONGODB_AT_KEY,   /* behind `key`, less the documents at exactly that key that are not listed */
    MONGODB_AT_COUNT, /* no key can resume this order, so the walk restarts */
};

/* Where a walk stands. */
struct mongodb_position {
    enum mongodb_position_kind kind;
    bson_t *key; /* MONGODB_AT_KEY: the last item's key as the index has it (hashes, not values) */
    uint64_t given;     /* MONGODB_AT_COUNT: items given so far; tells two positions apart */
    bool is_list_short; /* more than MONGODB_IDS_MAX at this key: none is listed, all come again */
    uint32_t id_count;
    uint64_t id[MONGODB_IDS_MAX]; /* hashes of the ids given at exactly this key */
};

/* ---- walk_cursor.c ---- */
void mongodb_position_fini(struct mongodb_position *p);
/* `from` NULL or of length 0 is the start. DR_CORRUPT on anything malformed. */
DR_MUST enum dr_code mongodb_position_decode(const struct dr_cursor *from,
                                             struct mongodb_position *out, struct dr_err *err);
void mongodb_position_encode(const struct mongodb_position *p, struct dr_cursor *out);
/* FNV-1a of the raw _id element: its type and its bytes. */
uint64_t mongodb_id_hash(const bson_t *doc);
/* Go to `key`, where the document of this id was given. */
void mongodb_position_move(struct mongodb_position *p, const bson_t *key, uint64_t id_hash);
/* Go to `key` with nothing given there yet. */
void mongodb_position_jump(struct mongodb_position *p, const bson_t *key);
bool mongodb_position_has(const struct mongodb_position *p, const bson_t *key, uint64_t id_hash);
/* Order of two documents of an index's keys, by their values alone. A shorter one is a prefix. */
int mongodb_key_compare(const bson_t *a, const bson_t *b);
/* The keys that `pattern` has for a document: hashed parts as their hash, a missing field as null.
 * `is_flat`: the document is an item's key, its names are paths. Fills `out`, which is initialised.
 * False when a field holds an array: such a document stands at several places of the index. */
bool mongodb_index_key(const bson_t *pattern, const bson_t *doc, bool is_flat, bson_t *out);
bool mongodb_is_hashed(const bson_iter_t *pattern_part);
/* Does the key lie in the range's bounds? For ranges of a shard key. */
DR_MUST enum dr_code mongodb_key_in_range(const struct mongodb_coll *c, const struct dr_range *r,
                                          const bson_t *index_key, bool *is_in_out,
                                          struct dr_err *err);

/* ---- erase_owners.c ---- */
/* For each item, whose key must be valid: 1 + its shard's place in s->shard, or 0 if that was not
 * found out. Free *out with dr_free in any case. */
DR_MUST enum dr_code mongodb_find_owners(struct mongodb_store *s, const struct dr_range *r,
                                         const struct dr_batch *batch, uint32_t **out,
                                         struct dr_err *err);

/* ---- probe.c ---- */
/* Is the node a shard of this cluster? DR_NOT_FOUND otherwise. */
DR_MUST enum dr_code mongodb_node_use(struct mongodb_store *s, const char *node,
                                      struct dr_err *err);
/* Views an item's key or value as BSON. DR_CORRUPT if it is not valid. */
DR_MUST enum dr_code mongodb_item_key(const struct mongodb_coll *c, const struct dr_item *item,
                                      bson_t *out, struct dr_err *err);
DR_MUST enum dr_code mongodb_item_value(const struct mongodb_coll *c, const struct dr_item *item,
                                        bson_t *out, struct dr_err *err);
/* May this kind of collection be changed document by document? DR_REFUSED, DR_UNSUPPORTED. */
DR_MUST enum dr_code mongodb_check_kind(const struct mongodb_store *s, const struct mongodb_coll *c,
                                        struct dr_err *err);

/* What became of an item, found by its key. */
enum mongodb_seen {
    MONGODB_SEEN_NOTHING, /* no document of this id */
    MONGODB_SEEN_SAME,    /* with values: byte for byte; without: there and still selected */
    MONGODB_SEEN_CHANGED, /* there, but another content, or not selected any more */
    MONGODB_SEEN_MOVED,   /* this id stands under another shard key */
};
/* Look for batch->item[from .. upto) of the collection in s->coll; seen[] has upto - from entries.
 * `query` NULL: everything is selected. */
DR_MUST enum dr_code mongodb_look(struct mongodb_store *s, const struct dr_batch *batch,
                                  uint64_t from, uint64_t upto, const bson_t *query, uint8_t *seen,
                                  struct dr_err *err);
/* The same for items with values: copies the documents that are at their keys. `out` comes with
 * NULLs, and the caller destroys its documents in any case. */
DR_MUST enum dr_code mongodb_fetch(struct mongodb_store *s, const struct dr_batch *batch,
                                   uint64_t from, uint64_t upto, bson_t **out, struct dr_err *err);
/* Appends the conditions for the one document at an item's key. */
void mongodb_append_key_match(const bson_t *key, bson_t *query);
/* The end of the slice that starts at `from`. It holds at least one item. */
uint64_t mongodb_slice_end(const struct dr_batch *batch, uint64_t from, uint32_t items_max,
                           uint64_t bytes_max);
/* {locale: "simple"}: of sharded collections, whose shard key index has no other order. */
void mongodb_append_collation(const struct mongodb_coll *c, bson_t *to);
