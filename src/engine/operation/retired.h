/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps jobs away from a collection that another operation has replaced, but not yet dropped. The
 * kinds that replace collections answer through dr_kind.find_live. Any thread. Blocks. */
#pragma once

#include "engine/queue/queue.h"

struct dr_retired {
    struct dr_queue *queue; /* NULL: nothing is retired */
    const char *url, *name; /* the name is without its database */
    /* The job's operation or its parent, or 0. A plan that also covers the live collection may list
     * the retired one under "retired" in its facts, and is then let through. */
    int64_t op_id;
    bool is_implied; /* it may be just one collection of a whole database that the job covers */
    bool is_gone;    /* the store lacks it, so operations that have ended count too */
    int64_t by;      /* out: the operation that has replaced it, or 0 */
    char live[DR_REASON_BYTES];  /* out: the name that the application uses */
    char other[DR_REASON_BYTES]; /* out: the collection for which that is an alias, or "" */
};

/* DR_REFUSED, with the live name, if it is retired. */
DR_MUST enum dr_code dr_retired_check(struct dr_retired *r, struct dr_err *err);
/* The same for where items of "database.name" return to, with the options `fit` (may be NULL). */
DR_MUST enum dr_code dr_retired_check_undo(struct dr_retired *r, const char *collection,
                                           const json_t *fit, struct dr_err *err);
