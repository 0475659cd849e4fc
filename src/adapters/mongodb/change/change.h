/* SPDX-License-Identifier: Apache-2.0 */
/* Deleting and masking documents. A mask's archive holds each document whole, as it was. */
#pragma once

#include "adapters/mongodb/items/items.h"

/* --- follow.c --------------------------------------------------------------------------------- */
/* The store's operations, on the range as it applies under the present shard key. */
DR_MUST enum dr_code mongodb_follow_scan(void *impl, const struct dr_range *range,
                                         const struct dr_budget *budget,
                                         const struct dr_cursor *from, struct dr_batch *batch,
                                         struct dr_err *err);
DR_MUST enum dr_code mongodb_follow_erase(void *impl, const struct dr_range *range,
                                          const struct dr_batch *batch, struct dr_tally *tally,
                                          struct dr_err *err);
DR_MUST enum dr_code mongodb_follow_count(void *impl, const struct dr_range *range,
                                          uint64_t *rows_out, struct dr_err *err);
DR_MUST enum dr_code mongodb_follow_take(void *impl, const struct dr_range *range,
                                         struct dr_take *take, struct dr_err *err);

/* --- erase.c ---------------------------------------------------------------------------------- */
DR_MUST enum dr_code mongodb_erase(void *impl, const struct dr_range *range,
                                   const struct dr_batch *batch, struct dr_tally *tally,
                                   struct dr_err *err);
/* Appends the conditions for the one document at an item's key. */
void mongodb_append_key_match(const bson_t *key, bson_t *query);

/* --- erase_owners.c --------------------------------------------------------------------------- */
/* For each item, whose key must be valid: 1 + its shard's place in s->shard, or 0 if that was not
 * found out. Free *out with dr_free in any case. */
DR_MUST enum dr_code mongodb_find_owners(struct mongodb_store *s, const struct dr_range *r,
                                         const struct dr_batch *batch, uint32_t **out,
                                         struct dr_err *err);

/* --- take.c ----------------------------------------------------------------------------------- */
DR_MUST enum dr_code mongodb_take(void *impl, const struct dr_range *range, struct dr_take *take,
                                  struct dr_err *err);

/* --- mask.c ----------------------------------------------------------------------------------- */
/* As their namesakes in store.h, for s->coll. */
DR_MUST enum dr_code mongodb_mask_erase(struct mongodb_store *s, const struct dr_range *range,
                                        const struct dr_batch *batch, struct dr_tally *tally,
                                        struct dr_err *err);
DR_MUST enum dr_code mongodb_mask_probe(struct mongodb_store *s, const struct dr_range *range,
                                        const struct dr_batch *batch, struct dr_tally *tally,
                                        struct dr_err *err);
DR_MUST enum dr_code mongodb_mask_restore(struct mongodb_restorer *r, const struct dr_range *range,
                                          struct dr_err *err);

/* --- probe.c ---------------------------------------------------------------------------------- */
DR_MUST enum dr_code mongodb_probe(void *impl, const struct dr_range *range,
                                   const struct dr_batch *batch, struct dr_tally *tally,
                                   struct dr_err *err);
