/* SPDX-License-Identifier: Apache-2.0 */
/* Turns the result of a step into its outcome in the queue: done, given back, to be retried or
 * quarantined. Runs on the worker's thread. */
#include "base/backoff.h"
#include "base/fault.h"
#include "engine/encryption/encryption.h"
#include "engine/worker/work_private.h"

constexpr int64_t BRAKED_MS = 10000;
constexpr int64_t CHILD_POLL_MS = 1000; /* for its progress; its end wakes the step at once */

struct ending {
    struct dr_finish finish;
    uint64_t delay_ms; /* until the next try; for the log */
};

static void log_end(struct worker *w, const struct dr_lease *l, const struct dr_finish *f,
                    enum dr_code code, uint64_t delay_ms)
{
    struct dr_log *log = w->pool->config->log;
    long long op = (long long)l->op_id;
    long long step = (long long)l->step_id;
    const char *why = dr_encryption_public_error(l->op_uid, code, f->error);
    switch (f->outcome) {
    case DR_OUT_DONE:
        dr_log(log, DR_LOG_INFO, "step done", "op=%lld step=%lld node=%s to=%s items=%llu ms=%llu",
               op, step, l->node, l->is_undo ? "undone" : "processed",
               (unsigned long long)(l->is_undo ? l->checkpoint.undone : l->checkpoint.done),
               (unsigned long long)f->duration_ms);
        return;
    case DR_OUT_RELEASE:
        dr_log(log, DR_LOG_DEBUG, "step given back", "op=%lld step=%lld", op, step);
        return;
    case DR_OUT_RETRY:
    case DR_OUT_UNKNOWN:
        dr_log(log, code == DR_BRAKED ? DR_LOG_DEBUG : DR_LOG_WARN,
               f->outcome == DR_OUT_RETRY ? "step will be retried" : "outcome unknown",
               "op=%lld step=%lld node=%s tries=%u in_ms=%llu why=%s", op, step, l->node,
               l->tries + 1, (unsigned long long)delay_ms, why);
        return;
    case DR_OUT_QUARANTINE:
        dr_log(log, DR_LOG_ERROR, "step quarantined", "op=%lld step=%lld node=%s why=%s", op, step,
               l->node, why);
        return;
    }
}

/* Has it failed for longer than its operation allows? */
static bool has_given_up(const struct dr_queue *q, const struct dr_lease *l)
{
    return l->give_up_s > 0 && l->failing_since > 0 &&
           dr_queue_now(q) - l->failing_since >= (dr_wall_ms)l->give_up_s * 1000;
}

/* If the node is to blame, the delay grows with its failures in any step. */
static struct dr_retry_plan plan_retry(const struct worker *w, const struct dr_lease *l,
                                       enum dr_code code)
{
    struct dr_retry_plan plan = dr_retry_decide(code, l->tries, &w->pool->retry, dr_random());
    if (l->is_node_blameless) {
        plan.is_lane_wide = false;
    }
    if (!plan.is_lane_wide) {
        return plan;
    }
    const uint32_t node_failures = dr_control_lane_failures(w->pool->control, l);
    const uint32_t tries = l->tries > node_failures ? l->tries : node_failures;
    return dr_retry_decide(code, tries, &w->pool->retry, dr_random());
}

/* For a step that waits for its child, or a command that asks to wait, perhaps for days. Defers the
 * operation, so that the reason is shown; a child's step does that only if the child waits too.
 * Returns the time until the step looks again. */
static uint64_t defer_waiting_step(const struct worker *w, const struct dr_lease *l,
                                   const char *reason)
{
    struct dr_control *control = w->pool->control;
    if (l->is_for_child) {
        if (l->is_child_waiting) {
            dr_control_defer(control, l->op_id, UINT64_C(2) * CHILD_POLL_MS, DR_CAUSE_CHILD,
                             reason);
        }
        return CHILD_POLL_MS;
    }
    const uint64_t ms = w->pool->retry.max_ms < BRAKED_MS ? w->pool->retry.max_ms : BRAKED_MS;
    dr_control_defer(control, l->op_id, ms, DR_CAUSE_GRACE_PERIOD, reason);
    return ms;
}

/* Decides what follows a failure. Brakes the node if it is to blame. A step that only waits has not
 * failed, so its tries are reset. The result borrows the message of `why`. */
static struct ending handle_failure(struct worker *w, struct dr_lease *l, enum dr_code code,
                                    const struct dr_err *why)
{
    const struct dr_queue *q = w->pool->config->queue;
    struct dr_retry_plan plan = plan_retry(w, l, code);
    struct dr_finish f = {.outcome = plan.outcome};
    if (plan.is_silent) {
        return (struct ending){.finish = f};
    }
    f.error = why->msg;
    f.error_code = code;
    if (code == DR_BRAKED) {
        const bool waits_by_itself = l->is_for_child || l->kind == DR_STEP_COMMAND;
        if (!waits_by_itself) { /* the brake says when to look again */
            return (struct ending){.finish = {.outcome = DR_OUT_RELEASE, .error_code = code}};
        }
        l->tries = 0;
        f.is_braked = true;
        plan.delay_ms = defer_waiting_step(w, l, why->msg);
    } else if (f.outcome != DR_OUT_QUARANTINE && has_given_up(q, l)) {
        f.outcome = DR_OUT_QUARANTINE;
        return (struct ending){.finish = f};
    } else if (code == DR_FULL && l->is_node_blameless) {
        plan.delay_ms = dr_pool_wait_for_tier(w->pool, l->failing_since, plan.delay_ms, why);
        dr_control_defer(w->pool->control, l->op_id, plan.delay_ms, DR_CAUSE_DISK_FULL,
                         dr_encryption_public_error(l->op_uid, code, why->msg));
    }
    f.next_attempt_at = dr_queue_now(q) + (dr_wall_ms)plan.delay_ms;
    if (plan.is_lane_wide) {
        const char *reason = dr_encryption_public_error(l->op_uid, code, why->msg);
        dr_control_lane_brake(w->pool->control, l, plan.delay_ms, reason, true);
    }
    return (struct ending){.finish = f, .delay_ms = plan.delay_ms};
}

static void store_finish(struct worker *w, struct dr_lease *l, struct dr_finish *f)
{
    struct dr_err err = {};
    /* A completion is posted: dying before it is durable only means finding the range empty again.
     * What a person or the next try must know is durable. */
    const bool is_durable = f->outcome != DR_OUT_DONE;
    const enum dr_code rc = dr_encryption_finish(w->pool->config->queue, l, f, is_durable, &err);
    if (rc == DR_LOST) { /* somebody else has it by now; what was done is found by probing */
        dr_log_err(w->pool->config->log, DR_LOG_DEBUG, "a finish came too late", &err);
        return;
    }
    dr_pool_note(w->pool, rc, &err);
    dr_fault_point("worker.finished");
}

void dr_worker_finish_step(struct worker *w, struct dr_lease *l, enum dr_code code,
                           const struct dr_err *why, uint64_t duration_ms)
{
    struct ending end = {.finish = {.outcome = DR_OUT_DONE}};
    if (code == DR_OK) {
        dr_control_lane_clear(w->pool->control, l);
    } else {
        end = handle_failure(w, l, code, why);
    }
    end.finish.duration_ms = duration_ms;
    dr_pool_count_end(&w->pool->metrics, end.finish.outcome);
    if (code != DR_OK && code != DR_STOPPED && code != DR_BRAKED) {
        dr_worker_forget_store(w, l->store_url);
    }
    if (code == DR_LOST) {
        dr_log(w->pool->config->log, DR_LOG_WARN, "lease lost", "op=%lld step=%lld",
               (long long)l->op_id, (long long)l->step_id);
    }
    if (end.finish.outcome == DR_OUT_QUARANTINE) {
        dr_control_seen(w->pool->control, l);
    }
    log_end(w, l, &end.finish, code, end.delay_ms);
    store_finish(w, l, &end.finish);
}
