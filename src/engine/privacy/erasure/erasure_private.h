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

/* ---- lasting.c ---- */

struct erasure_returns { /* of one archive's rows; set the first two, and release `missed` */
    struct dr_queue *queue;
    struct dr_op op; /* zeroed if the archive was opened by its path */
    bool is_any;     /* a rollback or a restore has ended */
    json_t *missed;  /* their lines of conflicts; NULL until it is needed */
};
bool erasure_row_is_masked(const struct dr_archived_row *row);
enum erasure_lasting {
    ERASURE_OTHER_KEY, /* the item is not a person with the key of one of the erased */
    ERASURE_ENDED,     /* it is, but the key may have been given out again afterwards */
    ERASURE_LASTED,    /* it is an earlier state of that person's own item */
};
/* A restore does not record which rows it chose, so it counts for all that it has not rejected. */
DR_MUST enum dr_code erasure_item_lasting(struct erasure_returns *r, struct erasure_item *item,
                                          const struct erasure_marks *m, enum erasure_lasting *out,
                                          struct dr_err *err);

/* ---- release.c ---- */

/* Whether a line of the conflicts names the item. One without a key stands for many items. */
bool erasure_item_is_named(struct erasure_item *item, const json_t *line);

/* Adds to the list the people whose own item the rollback of a part after `part_id` has not put
 * back, because its key is taken. Their other items would go to the new owner. */
DR_MUST enum dr_code erasure_add_stranded(struct dr_queue *q, const struct dr_erasure *e,
                                          int64_t part_id, struct erasure_marks **list,
                                          struct dr_err *err);
