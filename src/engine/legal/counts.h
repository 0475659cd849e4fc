/* SPDX-License-Identifier: Apache-2.0 */
/* The checks behind legal holds: counts around each operation, and for health. Any thread. All
 * calls block. */
#pragma once

#include "engine/legal/legal_hold.h"

/* Before a forward step, with the holds applied to `store`: records their sizes, unless the
 * operation has done that already. */
DR_MUST enum dr_code dr_legal_count_before(struct dr_queue *q, const struct dr_lease *l,
                                           struct dr_store *store, struct dr_err *err);
/* After a step that has ended with `outcome`. Compares if the operation may come to rest with it.
 * Returns `outcome`, DR_REFUSED if a hold has shrunk, or an error that may pass. */
DR_MUST enum dr_code dr_legal_count_after(struct dr_queue *q, const struct dr_lease *l,
                                          struct dr_store *store, enum dr_code outcome,
                                          struct dr_err *err);
/* An object with a member for each active hold: {"hold", "most", "now", "counted_at"}, and "reason"
 * if the last count failed. "now" is missing until one has succeeded. Without `asks_stores` it
 * gives what was counted last. */
DR_MUST enum dr_code dr_legal_recount(struct dr_queue *q, bool asks_stores, json_t **out,
                                      struct dr_err *err);
