/* SPDX-License-Identifier: Apache-2.0 */
/* The documents of a batch: looking them up, and the list that a restore works through.
 *
 * An item's key is a BSON document {_id: value, "shard.key.path": value or null, ...}: paths are
 * flat names there, in the order of the shard key. Its value is the whole BSON document. */
#pragma once

#include "adapters/mongodb/connection/connection.h"

/* --- look.c ----------------------------------------------------------------------------------- */
/* Views an item's key or value as BSON. DR_CORRUPT if it is not valid. */
DR_MUST enum dr_code mongodb_item_key(const struct mongodb_coll *c, const struct dr_item *item,
                                      bson_t *out, struct dr_err *err);
DR_MUST enum dr_code mongodb_item_value(const struct mongodb_coll *c, const struct dr_item *item,
                                        bson_t *out, struct dr_err *err);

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
/* The end of the slice that starts at `from`. It holds at least one item. */
uint64_t mongodb_slice_end(const struct dr_batch *batch, uint64_t from, uint32_t items_max,
                           uint64_t bytes_max);

/* --- restorer.c ------------------------------------------------------------------------------- */
constexpr int MONGODB_RESTORE_ITEMS = 5000;
constexpr size_t MONGODB_REASON_BYTES = 1024;

/* The server's error codes. */
enum {
    MONGODB_VALIDATION_FAILED = 121,
    MONGODB_PARALLEL_ARRAYS = 171,
    MONGODB_BAD_GEOMETRY = 16755,
    MONGODB_HASHED_ARRAY = 16766,
};

/* Restores one batch into s->coll, a slice at a time. */
struct mongodb_restorer {
    struct mongodb_store *s;
    const struct dr_batch *batch;
    bool is_dry;
    bool converts_timestamps; /* the server cannot keep empty ones */
    char database[MONGODB_NS_BYTES];
    struct dr_fit_location location; /* as archived */
    bson_t *listed;                  /* the collection's entry of listCollections */
    bson_t *indexes;                 /* and its indexes */
    struct dr_tally tally;
    /* The slice's items whose fate is still open. The arrays share their positions. */
    uint32_t count;
    uint64_t at[MONGODB_RESTORE_ITEMS]; /* in the batch */
    struct dr_item item[MONGODB_RESTORE_ITEMS];
    uint8_t seen[MONGODB_RESTORE_ITEMS];     /* enum mongodb_seen */
    int32_t refusal[MONGODB_RESTORE_ITEMS];  /* the server's error code for its insert, or 0 */
    bool is_id_taken[MONGODB_RESTORE_ITEMS]; /* that error names the index on _id */
    bool is_picked[MONGODB_RESTORE_ITEMS];   /* scratch for mongodb_restorer_match */
};

/* Rejects and counts an item of the batch. */
DR_MUST enum dr_code mongodb_restorer_reject(struct mongodb_restorer *r, uint64_t at,
                                             enum dr_reject_cause cause, const char *reason,
                                             struct dr_err *err);
/* Rejects an open document as a conflict: of its _id, or else of another unique value. */
DR_MUST enum dr_code mongodb_restorer_reject_taken(struct mongodb_restorer *r, uint32_t k,
                                                   bool is_id, struct dr_err *err);
/* Removes the open items that were rejected, and with `drops_same` those seen as the same. */
void mongodb_restorer_sweep(struct mongodb_restorer *r, bool drops_same);
bool mongodb_restorer_has_picked(const struct mongodb_restorer *r);
void mongodb_restorer_document(const struct mongodb_restorer *r, uint32_t k, bson_t *out);
/* Appends the open documents as an array; with `only`, those that it marks. */
void mongodb_restorer_append(const struct mongodb_restorer *r, const bool *only, const char *name,
                             bson_t *to);
/* Unpicks the picked documents that do not match. The server decides, and stores nothing. */
DR_MUST enum dr_code mongodb_restorer_match(struct mongodb_restorer *r, const bson_t *filter,
                                            struct dr_err *err);
/* Rejects the picked documents. */
DR_MUST enum dr_code mongodb_restorer_reject_picked(struct mongodb_restorer *r,
                                                    enum dr_reject_cause cause, const char *reason,
                                                    struct dr_err *err);
/* The reason for a write error with this code, or NULL if the document is not to blame. */
const char *mongodb_refusal_reason(int32_t code);
