/* SPDX-License-Identifier: Apache-2.0 */
/* Counts the last batches of an interrupted operation that may never go on.
 *
 * A batch commits before its checkpoint is saved, so only a probe of its frame shows what it did.
 * A probe cannot tell who removed an item. So it is made when the operation is stopped, or before
 * another one works on the store, whichever comes first.
 *
 * A restore has no frames of its own. Its next batches are tried as in a dry run instead.
 *
 * Nothing is written to the store or the archive, so no lease is needed. A failure is not reported:
 * the count stays uncertain (queue/recount.h). Any thread. Calls block. */
#pragma once

#include "engine/queue/queue.h"

/* Recounts one operation and its children. Connects to the store, and records the new counts in the
 * queue and the audit, and for a cold tier the items that have stayed. */
void dr_recount_op(struct dr_queue *q, int64_t op_id);
/* The same for the interrupted operations on the store of `op`, which is about to work. */
void dr_recount_before(struct dr_queue *q, const struct dr_op *op);
