/* SPDX-License-Identifier: Apache-2.0 */
/* The part of the store interface that only SQL stores implement. */
#pragma once

#include "store/store.h"

/* Called from inside the transaction of an erase. Each is optional, and a failure rolls back. */
struct dr_commit_hooks {
    /* Before a commit that may leave items, with has_stayed as it will be then. */
    enum dr_code (*before_partial_commit)(void *arg, struct dr_err *err);
    /* Before each commit, with has_stayed false for the items that it deletes. */
    enum dr_code (*before_commit)(void *arg, struct dr_err *err);
    /* Asks for one quick transaction for the whole batch, which commits if this returns true.
     * Otherwise, or if the store cannot do that, all items count as changed. */
    bool (*may_commit)(void *arg);
    void *arg;
};

static inline struct dr_commit_hooks dr_range_hooks(const struct dr_range *range)
{
    return range->hooks != nullptr ? *range->hooks : (struct dr_commit_hooks){};
}

/* The question and the answers of dr_store_measure. */
struct dr_table_size {
    const char *schema, *table;
    bool asks_analyze;
    uint64_t bytes, rows; /* out: with its indexes; both are estimates, and 0 if unknown */
    bool is_sample;       /* out: they are those of some rows, not of the table */
    bool may_analyze;     /* out, if asked: DR_DO_ANALYZE would work */
    const char *remedy;   /* out: static; what returns free space to the disk. NULL: not measured */
};

DR_MUST enum dr_code dr_store_measure(struct dr_store *s, struct dr_table_size *size,
                                      struct dr_err *err);
