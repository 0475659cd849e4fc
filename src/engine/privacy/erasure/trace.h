/* SPDX-License-Identifier: Apache-2.0 */
/* Follows erased people through archives. For this folder and engine/expiry. Any thread. */
#pragma once

#include "engine/privacy/erasure/erasure.h"
#include "engine/privacy/tombstones/tombstones.h"

/* Whether an erasure has deleted anything that is still to stay away. Pure. */
bool erasure_is_in_force(const struct dr_erasure *e);
static inline bool erasure_is_done(const struct dr_erasure *e)
{
    return e->state == DR_ERASURE_DONE || e->state == DR_ERASURE_FINAL;
}
bool erasure_may_have_items(const struct dr_op *op); /* in an archive of its own. Pure */
/* Adds to one erasure's marks the identifiers by which the item has just fitted, and those that
 * the archives lead to from there. Neither stores anything. */
void erasure_trace_fit(struct tombstones *m, struct erasure_item *item);
DR_MUST enum dr_code erasure_trace_tombstones(struct dr_queue *q, struct tombstones *m,
                                              struct dr_err *err);
/* dr_erasure_trace for these marks alone, which stores nothing. */
DR_MUST enum dr_code erasure_trace_in_memory(struct dr_queue *q, struct tombstones *list,
                                             struct dr_err *err);
/* dr_erasure_trace, even if this process has just done it. */
DR_MUST enum dr_code erasure_trace_now(struct dr_queue *q, struct dr_err *err);
