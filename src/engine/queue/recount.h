/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps what an interrupted step turns out to have done beyond its checkpoint.
 *
 * A recount is part of the counts only while its step is cancelled. A resume or rollback probes the
 * same frames itself. Any thread. Calls block. */
#pragma once

#include "engine/queue/queue.h"

/* The lowest operation above `after` that may have an interrupted step and has the store of `op`,
 * or 0. Leaves out its family. */
DR_MUST enum dr_code dr_queue_next_interrupted(struct dr_queue *q, const struct dr_op *op,
                                               int64_t after, int64_t *op_id_out,
                                               struct dr_err *err);
/* The lowest step above `after` that is interrupted and has no recount; or 0. There is none once a
 * later operation has changed the store, because a probe cannot tell their work apart. */
DR_MUST enum dr_code dr_queue_next_uncounted(struct dr_queue *q, int64_t op_id, int64_t after,
                                             int64_t *step_id_out, struct dr_err *err);
/* As dr_queue_peek_undo, for a restore's own steps. The checkpoint is as it was saved. */
DR_MUST enum dr_code dr_queue_peek_restore(struct dr_queue *q, const struct dr_op *op,
                                           int64_t after, struct dr_lease *out, struct dr_err *err);
/* Records the `done` of a peeked lease, unless its step has a recount or was leased since. Durable;
 * in the audit. */
DR_MUST enum dr_code dr_queue_note_recount(struct dr_queue *q, const struct dr_lease *peeked,
                                           struct dr_err *err);
/* True for a stopped operation that may have done more than is counted, also in its children. */
bool dr_queue_lacks_last_batch(struct dr_queue *q, const struct dr_op *op);
