/* SPDX-License-Identifier: Apache-2.0 */
/* Finds operations that may have the same job, and stops one whose work is done. The caller
 * compares the jobs (engine/job/supersede.h). Children are never found. Any thread. Calls block.
 *
 * An operation *has done its work* if all its steps have run. One that was rolled back counts too,
 * for older ones, if it had changed something: they would take what it has brought back. */
#pragma once

#include "engine/queue/queue.h"

/* These set *op_id_out to the lowest number above `after`, or to 0. */

/* One that has done its work, and has ended at `since` or later. */
DR_MUST enum dr_code dr_queue_next_finished(struct dr_queue *q, dr_wall_ms since, int64_t after,
                                            int64_t *op_id_out, struct dr_err *err);
/* One of this kind and target that is approved, has not ended and is not being rolled back. */
DR_MUST enum dr_code dr_queue_next_unfinished(struct dr_queue *q, const char *kind,
                                              const char *target, int64_t after, int64_t *op_id_out,
                                              struct dr_err *err);
/* One of the kind and target of `op` that has done its work since `op` was last asked to run. */
DR_MUST enum dr_code dr_queue_next_successor(struct dr_queue *q, const struct dr_op *op,
                                             int64_t after, int64_t *op_id_out, struct dr_err *err);

struct dr_supersession {
    int64_t op_id;
    const char *reason;
    int64_t by_op;       /* has done the work; 0: a repeat has found nothing to do */
    const char *warning; /* for by_op; shown when it ends, and when it is rolled back */
};
/* Stops the operation with DR_CAUSE_SUPERSEDED. DR_REFUSED if it has ended or is being rolled back.
 * All or nothing. Durable; in the audit. */
DR_MUST enum dr_code dr_queue_supersede(struct dr_queue *q, const struct dr_supersession *s,
                                        struct dr_err *err);

/* Records that a repeat has found nothing to do while the operation seemed to be running. Any later
 * change of its desired state clears that. Durable. */
DR_MUST enum dr_code dr_queue_mark_needless(struct dr_queue *q, int64_t op_id, struct dr_err *err);
DR_MUST enum dr_code dr_queue_is_needless(struct dr_queue *q, int64_t op_id, bool *is_out,
                                          struct dr_err *err);
