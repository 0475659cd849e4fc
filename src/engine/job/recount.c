/* SPDX-License-Identifier: Apache-2.0 */
/* Implements engine/job/recount.h. Runs on the caller's thread, beside any owner of the folder. */
#include "engine/job/recount.h"

#include "engine/job/peek.h"
#include "engine/operation/steer.h"
#include "engine/queue/archives.h"
#include "engine/queue/recount.h"

static enum dr_code recount_step(struct dr_queue *q, const struct dr_op *op, int64_t step_id,
                                 struct dr_err *err)
{
    DR_AUTO(peek) struct dr_peek p = {};
    DR_TRY(dr_peek_open(q, op, step_id, &p, err));
    DR_TRY(dr_step_recount(&p.env, &p.lease, err));
    return dr_queue_note_recount(q, &p.lease, err);
}

/* Ends at the first failure, since each step could wait for a store that is down. */
static enum dr_code recount_steps(struct dr_queue *q, const struct dr_op *op, struct dr_err *err)
{
    int64_t step_id = 0;
    const bool has_archive = !op->is_irreversible && !op->is_archive_expired;
    if ((op->source_op == 0 && !has_archive) || op->origin.op_id != 0) {
        return DR_OK;
    }
    if (op->needed_by != 0 && op->needed_by != op->parent_id) {
        return DR_OK; /* a restore would take a new count for new work, and stop */
    }
    for (;;) {
        DR_TRY(dr_queue_next_uncounted(q, op->id, step_id, &step_id, err));
        if (step_id == 0) {
            return DR_OK;
        }
        DR_TRY(recount_step(q, op, step_id, err));
    }
}

static enum dr_code recount_child(void *q, const struct dr_op *child, struct dr_err *err)
{
    DR_UNUSED const enum dr_code ignored = recount_steps(q, child, err);
    return DR_OK;
}

void dr_recount_op(struct dr_queue *q, int64_t op_id)
{
    struct dr_err err = {};
    DR_AUTO(free) struct dr_op *op = dr_calloc(1, sizeof *op);
    if (dr_queue_op(q, op_id, op, &err) != DR_OK) {
        return;
    }
    DR_UNUSED const enum dr_code ignored = op->has_children
                                               ? dr_each_child(q, op_id, recount_child, q, &err)
                                               : recount_steps(q, op, &err);
}

void dr_recount_before(struct dr_queue *q, const struct dr_op *op)
{
    int64_t id = 0;
    while (dr_queue_next_interrupted(q, op, id, &id, nullptr) == DR_OK && id != 0) {
        dr_recount_op(q, id);
    }
}
