/* SPDX-License-Identifier: Apache-2.0 */
/* Checks that the database still has what the children of a parent have committed. Only reads the
 * database. Blocks; a worker's thread. */
#pragma once

#include "engine/queue/queue.h"

/* Call before the forward step `lease` of the parent or of a child begins. `history` is that of its
 * node (dr_store_identity). If only the step's own deletes are lost, its cursor is reset. For any
 * other loss that the step does not repair itself, this asks a person (queue/outcome.h) and returns
 * DR_CONFLICT. Opens connections of its own. The question is recorded in the queue, and the answer
 * "committed" lets the step go on. */
DR_MUST enum dr_code dr_losses_check(struct dr_queue *q, int64_t parent_id, struct dr_lease *lease,
                                     const char *history, struct dr_err *err);
