/* SPDX-License-Identifier: Apache-2.0 */
/* What the files of this folder share. */
#pragma once

#include "engine/privacy/erasure/trace.h"

/* ---- sieve.c ---- */

struct erasure_listing { /* items for a message; release `first` */
    uint64_t count;
    struct dr_str first;
};
void erasure_listing_add(struct erasure_listing *l, const char *table, const char *key);

/* ---- release.c ---- */

/* Adds to the list the people whose own item the rollback of a part after `part_id` has not put
 * back, because its key is taken. Their other items would go to the new owner. */
DR_MUST enum dr_code erasure_add_stranded(struct dr_queue *q, const struct dr_erasure *e,
                                          int64_t part_id, struct erasure_marks **list,
                                          struct dr_err *err);
