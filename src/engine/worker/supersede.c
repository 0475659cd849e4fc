/* SPDX-License-Identifier: Apache-2.0 */
/* The pool's part of engine/job/supersede.h: a worker checks an operation that goes on after a
 * break, and the clean-up thread stops those whose work has just been done. After a break, a
 * worker also has the interrupted operations on its store counted (engine/job/recount.h). */
#include "engine/job/supersede.h"

#include "engine/job/recount.h"
#include "engine/job/undecided.h"
#include "engine/worker/worker_private.h"

/* an operation that has done nothing here for so long is not running */
constexpr int64_t BREAK_MS = 5000;
/* the end of a step is posted, so it is stored a little later */
constexpr int64_t LATE_END_MS = 1000;

static bool is_running(struct pool *p, int64_t op_id)
{
    struct op_control o;
    return dr_control_get(p->control, op_id, &o) && o.active_at != 0 &&
           dr_mono_now() - o.active_at < BREAK_MS;
}

enum dr_code dr_worker_check_superseded(struct worker *w, const struct dr_lease *l,
                                        struct dr_err *err)
{
    struct pool *p = w->pool;
    struct dr_queue *q = p->config->queue;
    struct dr_op op;
    if (is_running(p, l->op_id)) {
        return DR_OK;
    }
    DR_TRY(dr_queue_op(q, l->op_id, &op, err));
    dr_recount_before(q, &op);
    if (l->is_undo) {
        return DR_OK;
    }
    if (op.parent_id != 0 && is_running(p, op.parent_id)) {
        return DR_OK;
    }
    if (op.parent_id != 0) {
        DR_TRY(dr_queue_op(q, op.parent_id, &op, err));
    }
    DR_TRY(dr_supersede_check(q, &op, p->started_at, err));
    DR_TRY(dr_undecided_check_stored(q, op.id, err));
    dr_control_note_active(p->control, l->op_id, true);
    return DR_OK;
}

void dr_worker_note_outcome(struct worker *w, const struct dr_lease *l, enum dr_code code)
{
    struct pool *p = w->pool;
    if (code == DR_OK) {
        atomic_store(&p->step_done_at, dr_mono_now());
    }
    /* A failure, a pause or making way for another operation begins a break. */
    dr_control_note_active(p->control, l->op_id, code == DR_OK || code == DR_BRAKED);
}

void dr_pool_supersede(struct pool *p)
{
    struct dr_queue *q = p->config->queue;
    struct dr_err err = {};
    const dr_mono_ms done_at = atomic_load(&p->step_done_at);
    if (done_at == 0 || done_at < p->superseded_at - LATE_END_MS) {
        return;
    }
    const dr_mono_ms now = dr_mono_now();
    const dr_wall_ms since =
        p->superseded_at == 0 ? p->started_at : dr_queue_now(q) - (now - p->superseded_at);
    if (dr_supersede_by_ended(q, since - LATE_END_MS, &err) != DR_OK) {
        dr_log_err(p->config->log, DR_LOG_WARN, "superseded operations could not be stopped", &err);
    }
    p->superseded_at = now;
}
