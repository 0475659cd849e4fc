/* SPDX-License-Identifier: Apache-2.0 */
/* A partition that is erased as a whole: a range with `partition`.
 *
 *     ATTACHED --detach--> DETACHED --drop--> GONE --remake--> ATTACHED
 *
 * The rows of a detached partition wait in a table of their own, which the application does not
 * know. A partition that is only emptied is replaced by an empty one as it is detached, so it is
 * ATTACHED again after the drop. Every call is safe to repeat. Calls block, and belong to the
 * store's thread. */
#pragma once

#include "store/store.h"

enum dr_partition_state { DR_PARTITION_ATTACHED, DR_PARTITION_DETACHED, DR_PARTITION_GONE };

struct dr_partition; /* opaque */

struct dr_partition_ops {
    /* Borrows the store and the range. `owner` is the same for all tries of one operation. */
    enum dr_code (*open)(void *impl, const struct dr_range *range, const char *owner,
                         struct dr_partition **out, struct dr_err *err);
    void (*close)(struct dr_partition *p); /* accepts NULL */
    const char *(*name)(const struct dr_partition *p);
    /* Asks the server. The calls below work on the rows where this has last found them. */
    enum dr_code (*find)(struct dr_partition *p, enum dr_partition_state *out, struct dr_err *err);
    /* DR_REFUSED if it is no longer as planned, or holds rows that are not selected. Counts the
     * selected rows unless `rows_out` is NULL, or it is refused before that. */
    enum dr_code (*inspect)(struct dr_partition *p, uint64_t *rows_out, struct dr_err *err);
    /* As dr_store_scan with values; only the last batch is empty. The cursor also sums up what has
     * been read. */
    enum dr_code (*read)(struct dr_partition *p, const struct dr_budget *budget,
                         const struct dr_cursor *from, struct dr_batch *batch, struct dr_err *err);
    /* Whether the detached rows are exactly the `rows` that were read up to the cursor. */
    enum dr_code (*compare)(struct dr_partition *p, const struct dr_cursor *cursor, uint64_t rows,
                            bool *is_same_out, struct dr_err *err);
    /* DR_BUSY if the table could not be locked in a moment. DR_REFUSED if a partition that is to be
     * emptied holds a row that is not selected, or takes too long to search. */
    enum dr_code (*detach)(struct dr_partition *p, struct dr_err *err);
    /* For a store whose server does not show DETACHED, or NULL. The archive shows that an earlier
     * try has got that far. */
    void (*recall_detached)(struct dr_partition *p);
    /* For the same stores, or NULL. An earlier try has ended at an unknown point. */
    void (*recall_interrupted)(struct dr_partition *p);
    /* Drops the detached rows. In the other states it removes what an interrupted try has left. */
    enum dr_code (*drop)(struct dr_partition *p, struct dr_err *err);
    /* Turns to the table that a rollback's options name instead, if that exists. Only `find` and
     * `remake` may follow. */
    enum dr_code (*follow)(struct dr_partition *p, const json_t *fit, struct dr_err *err);
    /* Makes it again, without its rows. Sets `difference`, and succeeds, if that is not possible or
     * only in part. */
    enum dr_code (*remake)(struct dr_partition *p, struct dr_err *difference, struct dr_err *err);
    /* May be NULL. A rollback has put back its `rows`; gives it what would have kept them out. */
    enum dr_code (*complete)(struct dr_partition *p, uint64_t rows, struct dr_err *err);
    /* May be NULL. Whether the plan could not look inside, so that it may well have to stay. */
    bool (*is_tentative)(const struct dr_partition *p);
};

/* DR_UNSUPPORTED if the store has no partitions. */
DR_MUST enum dr_code dr_store_open_partition(struct dr_store *s, const struct dr_range *range,
                                             const char *owner,
                                             const struct dr_partition_ops **ops_out,
                                             struct dr_partition **out, struct dr_err *err);
