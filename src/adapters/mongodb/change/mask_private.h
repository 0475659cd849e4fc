/* SPDX-License-Identifier: Apache-2.0 */
/* Masks (store/mask.h) on documents. The archive holds each document whole, as it was. */
#pragma once

#include "adapters/mongodb/restore/restore_private.h"
#include "store/mask.h"

/* ---- mask_values.c: one document; pure ---- */

/* Set the first four fields, and zero the rest. */
struct mongodb_masker {
    struct dr_masks masks;
    const struct dr_mask_keys *keys;
    bool has_same_key;
    /* NULL, or {"only": {"array": PATH, "any": [{FIELD: {"$in": [VALUE]}}]}}: only the elements
     * that have all fields of one entry are masked. The field "" is the element itself. */
    bson_t *elements;
    struct dr_str path, text, token;
};
void mongodb_masker_fini(struct mongodb_masker *m);

/* What has become of the values that the masks replace in an archived document. */
struct mongodb_mask_state {
    uint32_t masked;
    const char *overwritten; /* the first field that has neither its mask nor its value, or NULL */
    bool is_same_document;   /* it is not a new one under the same _id */
};

/* Appends {path: mask} to `set`, for each value of the item that is replaced. */
void mongodb_mask_changes(struct mongodb_masker *m, const struct dr_item *item, bson_t *set);
/* Appends {path: archived value} to `set`, for each value that is masked in `now`. */
struct mongodb_mask_state mongodb_mask_compare(struct mongodb_masker *m, const struct dr_item *item,
                                               const bson_t *now, bson_t *set);
/* Appends the item's fields as they will be once it is masked. */
void mongodb_mask_copy(struct mongodb_masker *m, const struct dr_item *item, bson_t *out);
/* The query for documents that have a value to replace. NULL if a text is not UTF-8. */
json_t *mongodb_mask_query(const struct dr_masks *masks, const json_t *elements);

/* ---- mask.c: as their namesakes in store.h, for s->coll ---- */

DR_MUST enum dr_code mongodb_mask_erase(struct mongodb_store *s, const struct dr_range *range,
                                        const struct dr_batch *batch, struct dr_tally *tally,
                                        struct dr_err *err);
DR_MUST enum dr_code mongodb_mask_probe(struct mongodb_store *s, const struct dr_range *range,
                                        const struct dr_batch *batch, struct dr_tally *tally,
                                        struct dr_err *err);
DR_MUST enum dr_code mongodb_mask_restore(struct mongodb_restorer *r, const struct dr_range *range,
                                          struct dr_err *err);

/* ---- mask_survey.c ---- */

struct mongodb_scope;
/* Checks the job's masks against s->coll, and leaves out the documents that are masked. */
DR_MUST enum dr_code mongodb_mask_scope(struct mongodb_scope *c, struct dr_arena *a,
                                        struct dr_err *err);
/* DR_REFUSED if the validator would reject the first documents once they are masked. */
DR_MUST enum dr_code mongodb_mask_check(struct mongodb_store *s, const struct dr_range *range,
                                        struct dr_err *err);
