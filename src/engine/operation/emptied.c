/* SPDX-License-Identifier: Apache-2.0 */
/* Compares what a plan has foreseen (engine/plan/whole.h) with how its operation has ended. Any
 * thread. */
#include "engine/operation/emptied.h"

#include "engine/operation/steer.h"
#include "engine/operation/stored.h"
#include "engine/plan/whole.h"
#include "engine/queue/legal_holds.h"

struct search {
    struct dr_queue *queue;
    json_t *names;
};

static enum dr_code add_emptied(void *arg, const struct dr_op *op, struct dr_err *err)
{
    const struct search *s = arg;
    DR_AUTO(json) json_t *summary = nullptr;
    uint64_t late = 0, held = 0;
    if (op->status != DR_O_DONE || op->items_done == 0) {
        return DR_OK;
    }
    if (op->has_children) {
        return dr_each_child(s->queue, op->id, add_emptied, arg, err);
    }
    DR_TRY(dr_job_read_summary(s->queue, op->id, &summary, err));
    json_t *planned = json_object_get(summary, DR_PLAN_EMPTIED_KEY);
    if (planned == nullptr) {
        return DR_OK;
    }
    DR_TRY(dr_queue_late(s->queue, op->id, &late, err));
    DR_TRY(dr_queue_held(s->queue, op->id, &held, err));
    if (late + held == 0) {
        (void)json_array_extend(s->names, planned);
    }
    return DR_OK;
}

json_t *dr_emptied_json(struct dr_queue *q, const struct dr_op *op)
{
    struct search s = {q, json_array()};
    struct dr_err ignored = {};
    (void)add_emptied(&s, op, &ignored); /* the plan's warning still says it */
    return s.names;
}
