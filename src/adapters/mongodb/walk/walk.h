/* SPDX-License-Identifier: Apache-2.0 */
/* Reading and counting a range, and the position of a walk. */
#pragma once

#include "adapters/mongodb/connection/connection.h"

constexpr int MONGODB_WINDOW_ITEMS = 10000; /* keys that one filtered find looks at */

constexpr int MONGODB_IDS_MAX = 1500;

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

/* --- walk.c ----------------------------------------------------------------------------------- */
DR_MUST enum dr_code mongodb_count(void *impl, const struct dr_range *range, uint64_t *rows_out,
                                   struct dr_err *err);
DR_MUST enum dr_code mongodb_scan(void *impl, const struct dr_range *range,
                                  const struct dr_budget *budget, const struct dr_cursor *from,
                                  struct dr_batch *batch, struct dr_err *err);
void mongodb_live_close(struct mongodb_store *s);
bool mongodb_live_is_at(const struct mongodb_store *s, const struct dr_cursor *position);

struct mongodb_tally {
    uint64_t items_max;
    dr_mono_ms until; /* no further window is begun after this; 0: no limit */
    bson_t **first;   /* if not NULL, receives a copy of the first match */
    uint64_t count;
    bool is_complete;
};

/* Counts matches in s->coll along `index`, or along its key if that is NULL. */
DR_MUST enum dr_code mongodb_walk_tally(struct mongodb_store *s, const bson_t *query,
                                        const char *index, struct mongodb_tally *t,
                                        struct dr_err *err);

/* --- walk_cursor.c ---------------------------------------------------------------------------- */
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
/* The keys that `pattern` has for a document: hashed parts as their hash, a missing field as null.
 * `is_flat`: the document is an item's key, its names are paths. Fills `out`, which is initialised.
 * False when a field holds an array: such a document stands at several places of the index. */
bool mongodb_index_key(const bson_t *pattern, const bson_t *doc, bool is_flat, bson_t *out);
bool mongodb_is_hashed(const bson_iter_t *pattern_part);
/* Does the key lie in the range's bounds? For ranges of a shard key. */
DR_MUST enum dr_code mongodb_key_in_range(const struct mongodb_coll *c, const struct dr_range *r,
                                          const bson_t *index_key, bool *is_in_out,
                                          struct dr_err *err);
