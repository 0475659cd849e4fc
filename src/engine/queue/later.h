/* SPDX-License-Identifier: Apache-2.0 */
/* What has run since the items of an operation began to come back. Only reads; any thread. */
#pragma once

#include "engine/queue/queue.h"

struct dr_later_ops {
    uint64_t returns;      /* rollbacks of the operation, and restores from its archive */
    bool was_complete;     /* one of those rollbacks ended without misfits or damage */
    dr_wall_ms since;      /* the first of the returns */
    dr_wall_ms back_since; /* the first of them that may have put something back, or 0 */
    /* [[id, progress_at or -1 while a step is leased, whether items may have been back while it
     * ran]], oldest first */
    json_t *ops;
};
/* Fills all but `ops`. */
DR_MUST enum dr_code dr_queue_returns(struct dr_queue *q, int64_t op_id, struct dr_later_ops *out,
                                      struct dr_err *err);
/* Also lists the operations that may have deleted or masked something since the first of those
 * returns, and that are not rolled back. Leaves out those that have made no progress since
 * `ignored_until`. Release out->ops with json_decref, also after a failure. */
DR_MUST enum dr_code dr_queue_later_ops(struct dr_queue *q, int64_t op_id, dr_wall_ms ignored_until,
                                        struct dr_later_ops *out, struct dr_err *err);
/* Whether the operation has run a step with exactly this command. */
DR_MUST enum dr_code dr_queue_has_run(struct dr_queue *q, int64_t op_id, const char *command,
                                      bool *has_out, struct dr_err *err);
