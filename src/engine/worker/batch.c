/* SPDX-License-Identifier: Apache-2.0 */
/* One batch of a leased step: its budget, its accounting, and the save after it. Runs on the
 * worker's thread.
 *
 * Several threads may erase for one operation, and together they must not exceed max_items. So a
 * batch reserves its items before it reads, and gives back what it has not erased. The cost is that
 * near the limit a step may have to wait for the reservations of others. */
#include "base/backoff.h"
#include "base/fault.h"
#include "engine/encryption/encryption.h"
#include "engine/worker/work_private.h"

constexpr int64_t TURN_MS = 2000;

struct batch {
    struct op_control op; /* as it was before the batch */
    bool is_counted;      /* against max_items */
    struct dr_budget budget;
    struct dr_step_report report;
    int64_t begin_us;
    double ms;
};

/* Sets b->budget. For a counted batch it reserves the items, which run_and_count gives back. A
 * budget of 0 items only looks whether any are left. DR_STOPPED if the operation must wait. May
 * pause the operation for drift, and has the effects of dr_governor_begin. */
static enum dr_code reserve_budget(struct worker *w, const struct worker_store *s,
                                   const struct dr_lease *l, struct batch *b, struct dr_err *err)
{
    b->budget = dr_governor_begin(w, s, l, &b->op);
    if (l->kind == DR_STEP_VERIFY) {
        DR_TRY(dr_queue_has_note(w->pool->config->queue, l->op_id, DR_NOTE_KEYS_REWRITTEN,
                                 &b->budget.is_in_doubt, err));
    }
    if (!b->is_counted) {
        return DR_OK;
    }
    char why[DR_REASON_BYTES];
    b->budget.items_max =
        dr_control_reserve(w->pool->control, l->op_id, b->budget.items_max, why, sizeof why);
    if (b->budget.items_max == 0 && why[0] != '\0') {
        return dr_fail(err, DR_STOPPED, "%s", why);
    }
    return DR_OK;
}

/* What the step has erased so far, or for an undo what it has put back. */
static uint64_t items_so_far(const struct dr_lease *l)
{
    return l->is_undo ? l->checkpoint.undone : l->checkpoint.done;
}

/* Runs the batch, and sets its report and times. Also after a failure, it counts the batch in the
 * metrics and the timeline, and settles the reservation. */
static enum dr_code run_and_count(struct worker *w, const struct dr_lease *l,
                                  struct dr_step_run *run, struct batch *b, struct dr_err *err)
{
    b->begin_us = dr_mono_us();
    const uint64_t before = items_so_far(l);
    w->bucket.watcher.waited_us = 0;
    const enum dr_code rc = dr_step_batch(run, &b->budget, &b->report, err);
    b->ms = (double)(dr_mono_us() - b->begin_us) / 1000.0;

    const uint64_t after = items_so_far(l);
    const uint64_t items = after > before ? after - before : 0; /* a failover can take some back */
    const bool is_done = rc == DR_OK && b->report.is_done;
    dr_pool_count_batch(&w->pool->metrics, l, b->report.is_restore, items, b->ms);
    dr_timeline_add(w->pool->config->timeline, dr_mono_now(),
                    (struct dr_timeline_batch){l->op_id, items, b->ms, is_done});
    if (b->is_counted) {
        if (rc == DR_UNKNOWN) {
            dr_control_unseen(w->pool->control, l, b->budget.items_max);
        }
        dr_control_settle(w->pool->control, l->op_id, b->budget.items_max, after - before);
    }
    return rc;
}

/* Items are left, but max_items or the plan allows none. Pauses the operation, unless other steps
 * may still give their reservations back. Always DR_STOPPED. */
static enum dr_code stop_at_max_items(struct worker *w, const struct dr_lease *l,
                                      struct dr_err *err)
{
    struct leased_step step = {.worker = w, .lease = l};
    dr_control_spent(w->pool->control, l->op_id);
    (void)dr_wait_ms(WORKER_IDLE_WAIT_MS, dr_worker_is_interrupted, &step);
    return dr_fail(err, DR_STOPPED, "max_items is used up or reserved by other steps");
}

/* After a batch that has succeeded: charges the rate, sizes the next batch, and resets the lease's
 * tries. The first batch begins the step's turn. Returns the rest that must follow. */
static struct dr_yield_step note_success(struct worker *w, struct dr_lease *l, struct batch *b)
{
    struct dr_step_report *report = &b->report;
    dr_control_rate_charge(w->pool->control, l->op_id, report->read, dr_mono_us());
    if (report->read >= b->budget.items_max) {
        report->is_full = true;
    }
    const struct dr_yield_step rest = dr_governor_end(w, l, &b->op.tuning, report, b->ms);
    dr_log(w->pool->config->log, DR_LOG_DEBUG, "batch",
           "op=%lld step=%lld items=%llu ms=%.1f rest_ms=%.1f delay_ms=%.1f", (long long)l->op_id,
           (long long)l->step_id, (unsigned long long)report->items, b->ms, rest.rest_ms,
           w->pace.yield.delay_ms);
    if (w->turn_until == 0) {
        w->turn_until = dr_mono_now() + TURN_MS;
    }
    l->tries = 0;
    /* A step with nothing to do may not have logged in. */
    if (report->items > 0 || !report->is_done) {
        dr_control_note_batch(w->pool->control, l->op_id);
    }
    return rest;
}

/* Saves the checkpoint in the queue, and then rests, even if the save has failed. */
static enum dr_code save_and_rest(struct worker *w, struct dr_lease *l, const struct batch *b,
                                  struct dr_yield_step rest, struct dr_err *err)
{
    struct leased_step step = {.worker = w, .lease = l};
    /* The next owner can keep to max_items only if no more than one batch is unsaved. */
    const bool has_shared_limit =
        w->pool->control->is_shared && b->is_counted && b->op.max_items > 0;
    const bool is_durable = b->report.must_be_saved || has_shared_limit;
    const enum dr_code rc =
        dr_encryption_save(w->pool->config->queue, l, w->pool->lease_ms, is_durable, err);
    dr_fault_point("worker.saved");
    dr_governor_rest(w, rest, dr_worker_is_interrupted, &step);
    return rc;
}

enum dr_code dr_worker_run_batch(struct worker *w, struct worker_store *s, struct dr_lease *l,
                                 struct dr_step_run *run, bool *is_done_out, struct dr_err *err)
{
    struct batch b = {.is_counted = !l->is_undo && l->kind == DR_STEP_ERASE};
    DR_TRY(dr_worker_check_brakes(w, s, l, &b.op, err));
    DR_TRY(reserve_budget(w, s, l, &b, err));

    enum dr_code rc = run_and_count(w, l, run, &b, err);
    if (rc == DR_BRAKED && b.is_counted && b.budget.items_max == 0) {
        return stop_at_max_items(w, l, err);
    }
    if (rc == DR_OK) {
        rc = dr_worker_note_findings(w, l, &b.report, b.begin_us, err);
    }
    const bool may_have_timed_out = rc == DR_UNREACHABLE || rc == DR_BUSY;
    if (may_have_timed_out && b.is_counted && b.budget.items_max > 1) {
        dr_pace_note_failure(&w->pace, &b.op.tuning, b.ms);
    }
    DR_TRY(rc);

    const struct dr_yield_step rest = note_success(w, l, &b);
    *is_done_out = b.report.is_done;
    if (b.report.is_done) {
        return DR_OK; /* the checkpoint is saved when the step is finished */
    }
    return save_and_rest(w, l, &b, rest, err);
}
