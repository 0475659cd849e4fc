/* SPDX-License-Identifier: Apache-2.0 */
/* What the steps of "reclaim" have achieved. Kept in the audit. Any thread. */
#pragma once

#include "engine/queue/queue.h"

/* `result` is {"table", "outcome", "before_bytes", "after_bytes"}. Durable. */
DR_MUST enum dr_code dr_queue_note_reclaimed(struct dr_queue *q, const struct dr_lease *l,
                                             const json_t *result, struct dr_err *err);
/* The last result of each step, as an array. Empty if the queue cannot be read. */
json_t *dr_queue_reclaimed(struct dr_queue *q, int64_t op_id);
