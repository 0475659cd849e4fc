/* SPDX-License-Identifier: Apache-2.0 */
/* What the files of the restore share. */
#pragma once

#include "adapters/mongodb/change/erase_private.h"
#include "adapters/mongodb/survey/survey_private.h"

enum { MONGODB_RESTORE_ITEMS = 5000, MONGODB_REASON_BYTES = 1024 };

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

/* ---- restore_items.c ---- */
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

/* ---- restore_look.c ---- */
/* Fills seen[]. */
DR_MUST enum dr_code mongodb_restorer_look(struct mongodb_restorer *r, struct dr_err *err);

/* ---- restore_target.c ---- */
/* Loads the collection that the documents go to, and reports how it differs. `why_not` is "" if it
 * takes documents. */
DR_MUST enum dr_code mongodb_restorer_aim(struct mongodb_restorer *r, const struct dr_range *range,
                                          char why_not[MONGODB_REASON_BYTES], struct dr_err *err);

/* ---- restore_harm.c: each rejects open documents, and sweeps ---- */
bool mongodb_has_expiry(const struct mongodb_restorer *r);
DR_MUST enum dr_code mongodb_reject_expired(struct mongodb_restorer *r, struct dr_err *err);
DR_MUST enum dr_code mongodb_reject_overflow(struct mongodb_restorer *r, struct dr_err *err);

/* ---- gridfs.c: the same for the parts of a file whose _id another file or upload has ---- */
DR_MUST enum dr_code mongodb_reject_other_files(struct mongodb_restorer *r, struct dr_err *err);

/* ---- restore_predict.c ---- */
/* Rejects the open documents that an insert would fail for, by reading alone. Sweeps. */
DR_MUST enum dr_code mongodb_predict_refusals(struct mongodb_restorer *r, struct dr_err *err);
