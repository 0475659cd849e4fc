/* SPDX-License-Identifier: Apache-2.0 */
/* What the files of the restore share. */
#ifndef DR_STORE_MONGODB_RESTORE_PRIVATE_H
#define DR_STORE_MONGODB_RESTORE_PRIVATE_H

#include "store/mongodb/erase_private.h"
#include "store/mongodb/survey_private.h"

enum { MG_RESTORE_ITEMS = 5000, MG_REASON_BYTES = 1024 };

/* The server's error codes. */
enum {
    MG_VALIDATION_FAILED = 121,
    MG_PARALLEL_ARRAYS = 171,
    MG_BAD_GEOMETRY = 16755,
    MG_HASHED_ARRAY = 16766,
};

/* Restores one batch into s->coll, a slice at a time. */
struct mg_restorer {
    struct mg_store *s;
    const struct dr_batch *batch;
    bool is_dry;
    bool converts_timestamps; /* the server cannot keep empty ones */
    char database[MG_NS_BYTES];
    struct dr_fit_place place; /* as archived */
    bson_t *listed;            /* the collection's entry of listCollections */
    bson_t *indexes;           /* and its indexes */
    struct dr_tally tally;
    /* The slice's items whose fate is still open. The arrays share their positions. */
    uint32_t count;
    uint64_t at[MG_RESTORE_ITEMS]; /* in the batch */
    struct dr_item item[MG_RESTORE_ITEMS];
    uint8_t seen[MG_RESTORE_ITEMS];     /* enum mg_seen */
    int32_t refusal[MG_RESTORE_ITEMS];  /* the server's error code for its insert, or 0 */
    bool is_id_taken[MG_RESTORE_ITEMS]; /* that error names the index on _id */
    bool is_picked[MG_RESTORE_ITEMS];   /* scratch for mg_restorer_match */
};

/* ---- restore_items.c ---- */
/* Rejects and counts an item of the batch. */
DR_MUST enum dr_code mg_restorer_reject(struct mg_restorer *r, uint64_t at,
                                        enum dr_reject_cause cause, const char *reason,
                                        struct dr_err *err);
/* Rejects an open document as a conflict: of its _id, or else of another unique value. */
DR_MUST enum dr_code mg_restorer_reject_taken(struct mg_restorer *r, uint32_t k, bool is_id,
                                              struct dr_err *err);
/* Removes the open items that were rejected, and with `drops_same` those seen as the same. */
void mg_restorer_sweep(struct mg_restorer *r, bool drops_same);
bool mg_restorer_has_picked(const struct mg_restorer *r);
void mg_restorer_document(const struct mg_restorer *r, uint32_t k, bson_t *out);
/* Appends the open documents as an array; with `only`, those that it marks. */
void mg_restorer_append(const struct mg_restorer *r, const bool *only, const char *name,
                        bson_t *to);
/* Unpicks the picked documents that do not match. The server decides, and stores nothing. */
DR_MUST enum dr_code mg_restorer_match(struct mg_restorer *r, const bson_t *filter,
                                       struct dr_err *err);
/* Rejects the picked documents. */
DR_MUST enum dr_code mg_restorer_reject_picked(struct mg_restorer *r, enum dr_reject_cause cause,
                                               const char *reason, struct dr_err *err);
/* The reason for a write error with this code, or NULL if the document is not to blame. */
const char *mg_refusal_reason(int32_t code);

/* ---- restore_look.c ---- */
/* Fills seen[]. */
DR_MUST enum dr_code mg_restorer_look(struct mg_restorer *r, struct dr_err *err);

/* ---- restore_target.c ---- */
/* Loads the collection that the documents go to, and reports how it differs. `why_not` is "" if it
 * takes documents. */
DR_MUST enum dr_code mg_restorer_aim(struct mg_restorer *r, const struct dr_range *range,
                                     char why_not[MG_REASON_BYTES], struct dr_err *err);

/* ---- restore_harm.c: each rejects open documents, and sweeps ---- */
bool mg_has_expiry(const struct mg_restorer *r);
DR_MUST enum dr_code mg_reject_expired(struct mg_restorer *r, struct dr_err *err);
DR_MUST enum dr_code mg_reject_overflow(struct mg_restorer *r, struct dr_err *err);

/* ---- restore_predict.c ---- */
/* Rejects the open documents that an insert would fail for, by reading alone. Sweeps. */
DR_MUST enum dr_code mg_predict_refusals(struct mg_restorer *r, struct dr_err *err);

#endif
