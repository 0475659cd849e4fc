/* SPDX-License-Identifier: Apache-2.0 */
/* Decides whether a command may work beside the others in its data folder: it may if their plans
 * name different tables. Both calls need dr_queue_share_folder first, and take nothing in a process
 * that has the folder alone or on shared state. The thread that runs the pool. */
#pragma once

#include "engine/job/job.h"

/* Erasures, changes of sharded tables and the like need the data folder alone. */
bool dr_admit_kind_needs_folder(const struct dr_kind *kind);
bool dr_admit_needs_folder(const struct dr_op *op);

/* Becomes the operation's owner. DR_BUSY if a neighbour works on it, or on one of its tables. */
DR_MUST enum dr_code dr_admit_op(struct dr_queue *q, int64_t op_id, struct dr_err *err);

struct dr_admit_plan {
    const struct dr_prepared *prepared;
    enum dr_code (*store)(void *arg, const struct dr_prepared *p, int64_t *op_id_out,
                          struct dr_err *err);
    void *arg;
};
/* The same for a plan, which is stored only if it is admitted. Waits for the folder's lock of
 * admissions, and calls plan->store under it. */
DR_MUST enum dr_code dr_admit_plan(struct dr_queue *q, const struct dr_admit_plan *plan,
                                   int64_t *op_id_out, struct dr_err *err);
