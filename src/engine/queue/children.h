/* SPDX-License-Identifier: Apache-2.0 */
/* Operations that a step of another has started. A child is steered through its parent: desired
 * states, tuning and retries pass down in the same transaction, and the child's own limits halt the
 * parent. Any thread. */
#pragma once

#include "engine/queue/queue.h"

/* The oldest child with an id above `after`, of one step or (`step_id` 0) of any. out->id is 0 when
 * there is none. */
DR_MUST enum dr_code dr_queue_next_child(struct dr_queue *q, int64_t parent_id, int64_t step_id,
                                         int64_t after, struct dr_op *out, struct dr_err *err);
/* Appends the ids of all children, oldest first. */
DR_MUST enum dr_code dr_queue_child_ids(struct dr_queue *q, int64_t parent_id, json_t *ids,
                                        struct dr_err *err);
/* Appends those above `after` whose rollback has met conflicts or misfits, newest first. */
DR_MUST enum dr_code dr_queue_rejecting_child_ids(struct dr_queue *q, int64_t parent_id,
                                                  int64_t after, json_t *ids, struct dr_err *err);
/* The items that the children with an id below `before` have done. */
DR_MUST enum dr_code dr_queue_done_by_children(struct dr_queue *q, int64_t parent_id,
                                               int64_t before, uint64_t *items_out,
                                               struct dr_err *err);
/* For the undo of its step: begins the child's rollback, or its next round. DR_STOPPED unless the
 * parent is rolling back. Durable. */
DR_MUST enum dr_code dr_queue_roll_back_child(struct dr_queue *q, int64_t child_id,
                                              struct dr_err *err);
/* Selected items that an operation has not changed. */
struct dr_items_left {
    uint64_t late, held;
};
/* The sums of dr_queue_late and dr_queue_held over the parent's children. */
DR_MUST enum dr_code dr_queue_left_by_children(struct dr_queue *q, int64_t parent_id,
                                               struct dr_items_left *out, struct dr_err *err);
/* Appends the stored command of the parent's last step. */
DR_MUST enum dr_code dr_queue_last_command(struct dr_queue *q, int64_t op_id, struct dr_str *out,
                                           struct dr_err *err);
