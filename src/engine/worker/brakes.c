/* SPDX-License-Identifier: Apache-2.0 */
/* Decides whether a worker may go on with its step: the lease, the desired state, more urgent work,
 * the rate, the node's health and the throttle query. Runs on the worker's thread. */
#include <inttypes.h>
#include <string.h>

#include "base/backoff.h"
#include "base/str.h"
#include "engine/job/children.h"
#include "engine/operation/steer.h"
#include "engine/queue/policies.h"
#include "engine/worker/work_private.h"

constexpr int64_t HEALTH_RETRY_MS = 1000;
constexpr int64_t WAIT_SLICE_MS = 200;
constexpr int64_t ANSWER_MS_MAX = 120000;
constexpr int64_t BRAKE_LOG_MS = 30000;

/* ---- the lease and the desired state ---- */

static bool matches_desired_state(const struct op_control *op, const struct dr_lease *l)
{
    const enum dr_desired_state needed = l->is_undo ? DR_DESIRED_ROLLBACK : DR_DESIRED_RUN;
    return op->desired_state == needed;
}

enum dr_code dr_worker_check_lease(void *arg, struct dr_err *err)
{
    struct worker *w = arg;
    (void)pthread_mutex_lock(&w->mutex);
    const bool is_lost = w->is_lost;
    const int64_t step_id = w->active_lease.step_id;
    (void)pthread_mutex_unlock(&w->mutex);

    const bool has_step_lease = !is_lost && dr_mono_now() < (dr_mono_ms)atomic_load(&w->until);
    if (!has_step_lease || !dr_member_may_work(w->pool, w->term)) {
        return dr_fail(err, DR_LOST, "the lease of step %" PRId64 " ran out", step_id);
    }
    return DR_OK;
}

enum dr_code dr_worker_still_mine(void *arg, struct dr_err *err)
{
    const struct leased_step *step = arg;
    DR_TRY(dr_worker_check_lease(step->worker, err));
    if (step->lease->is_undo) {
        return DR_OK;
    }
    struct op_control op;
    const bool is_known = dr_control_get(step->worker->pool->control, step->lease->op_id, &op);
    if (is_known && op.desired_state == DR_DESIRED_ROLLBACK) {
        return dr_fail(err, DR_STOPPED, "the operation is being rolled back");
    }
    return DR_OK;
}

bool dr_worker_is_interrupted(void *arg)
{
    const struct leased_step *step = arg;
    struct pool *pool = step->worker->pool;
    if (dr_pool_is_over(pool) || !dr_member_may_work(pool, step->worker->term)) {
        return true;
    }
    struct op_control op;
    const bool is_known = dr_control_get(pool->control, step->lease->op_id, &op);
    return !is_known || !matches_desired_state(&op, step->lease);
}

/* ---- other operations, and the rate ---- */

/* Only erasing and verifying can stop after any batch. */
static bool is_rank_check_due(const struct worker *w, const struct dr_lease *l)
{
    const struct dr_control *control = w->pool->control;
    const bool can_make_way = l->kind == DR_STEP_ERASE || l->kind == DR_STEP_VERIFY;
    if (!can_make_way || control->only_op != 0 || dr_mono_now() < w->rank_until) {
        return false;
    }
    return !control->is_shared || dr_claims_have_rivals(w->pool);
}

/* Whether the step must make way for a more urgent operation, or for another policy. Sets
 * w->rank_until when it has asked the queue. */
static bool is_outranked(struct worker *w, const struct dr_lease *l)
{
    const bool is_pool_full = atomic_load(&w->pool->busy) == w->pool->threads;
    const bool is_turn_over = w->turn_until != 0 && dr_mono_now() >= w->turn_until;
    if (!is_rank_check_due(w, l)) {
        return false;
    }
    const struct dr_lease_rules rules = {.per_node_default = 1,
                                         .may_start = dr_control_may_start,
                                         .may_start_arg = w->pool->control};
    struct dr_queue *q = w->pool->config->queue;
    struct dr_err err = {};
    bool must_yield = false;
    enum dr_code rc;
    if (is_turn_over) {
        rc = dr_queue_is_turn_wanted(q, &rules, l, is_pool_full, &must_yield, &err);
    } else {
        rc = dr_queue_is_outranked(q, &rules, l, is_pool_full, &must_yield, &err);
    }
    dr_pool_note(w->pool, rc, &err);
    w->rank_until = dr_mono_now() + WORKER_RANK_EVERY_MS;
    return must_yield;
}

/* Sleeps until the operation's rate allows a batch. False if the step must be given back. */
static bool wait_for_rate(struct worker *w, const struct dr_lease *l)
{
    struct leased_step step = {.worker = w, .lease = l};
    while (!is_outranked(w, l)) {
        const int64_t wait_us = dr_control_rate_wait_us(w->pool->control, l->op_id, dr_mono_us());
        if (wait_us <= 0) {
            return true;
        }
        /* In slices, because tuning may change the rate while this waits. */
        const uint64_t wait_ms = (uint64_t)wait_us / 1000 + 1;
        const uint64_t slice_ms = wait_ms < WAIT_SLICE_MS ? wait_ms : WAIT_SLICE_MS;
        const bool is_interrupted = dr_wait_ms(slice_ms, dr_worker_is_interrupted, &step);
        if (is_interrupted) {
            return false;
        }
    }
    return false;
}

/* ---- the store ---- */

static void log_waiting(struct worker *w, const struct dr_lease *l, const char *reason)
{
    if (dr_mono_now() >= w->silent_until) {
        w->silent_until = dr_mono_now() + BRAKE_LOG_MS;
        dr_log(w->pool->config->log, DR_LOG_INFO, "waiting", "op=%lld node=%s why=%s",
               (long long)l->op_id, l->node, reason);
    }
}

bool dr_worker_wait_in_batch(void *arg, const char *reason)
{
    struct leased_step *step = arg;
    struct worker *w = step->worker;
    step->has_waited = true;
    /* The reason must be shown until the store's next answer, however long that takes. */
    dr_control_lane_brake(w->pool->control, step->lease, ANSWER_MS_MAX, reason, false);
    log_waiting(w, step->lease, reason);

    const bool is_interrupted = dr_wait_ms(HEALTH_RETRY_MS, dr_worker_is_interrupted, step);
    struct dr_err ignored;
    if (is_interrupted || dr_worker_still_mine(step, &ignored) != DR_OK) {
        return false;
    }
    return !is_outranked(w, step->lease);
}

/* If the node is not healthy, brakes it and fails with DR_BRAKED. A good reading is kept in `s`,
 * and used until it expires. Every reading sets s->is_read_only. */
static enum dr_code check_health(struct worker *w, struct worker_store *s, const struct dr_lease *l,
                                 struct dr_err *err)
{
    if (strcmp(s->health_node, l->node) == 0 && dr_mono_now() < s->health_until) {
        return DR_OK;
    }
    struct dr_health h;
    enum dr_code rc = dr_session_health(&s->session, l->node, &h, err);
    if (rc != DR_OK) {
        dr_wrap(err, "no reading of %s's health", l->node);
        return rc;
    }
    s->is_read_only = !h.is_ok && h.brake == DR_BRAKE_READ_ONLY;
    if (!h.is_ok) {
        uint64_t ms = h.wait_hint_ms > 0 ? h.wait_hint_ms : HEALTH_RETRY_MS;
        dr_control_lane_unhealthy(w->pool->control, l, ms, &h);
        log_waiting(w, l, h.reason);
        return dr_fail(err, DR_BRAKED, "%s", h.reason);
    }
    dr_copy_text(s->health_node, sizeof s->health_node, l->node);
    s->health_until = dr_mono_now() + h.valid_ms;
    dr_governor_note_health(w, s, &h);
    return DR_OK;
}

/* DR_STOPPED, with the reason for the user, if the query fails or returns more than 0. */
static enum dr_code run_throttle_query(struct dr_store *store, const struct dr_lease *l,
                                       const struct dr_op *op, const char *query,
                                       struct dr_err *err)
{
    double value = 0;
    const enum dr_code rc = dr_steer_ask(store, op->target, query, &value, err);
    const bool must_wait = rc != DR_OK || value > 0;
    if (!must_wait) {
        return DR_OK;
    }
    DR_AUTO(free) char *answer = dr_asprintf("the throttle query returned %.10g", value);
    const char *why = answer;
    if (rc != DR_OK) { /* an error may quote a row, which encryption must hide */
        why = l->key.is_set ? "the throttle query failed (try it by hand)" : err->msg;
    }
    const long long tuned_op = op->parent_id != 0 ? op->parent_id : op->id;
    return dr_fail(err, DR_STOPPED, "%.300s; drover tune %lld --throttle-query '' removes it", why,
                   tuned_op);
}

/* Holds back only this operation. The answer, good or bad, is kept in the control, and counts for
 * all of the operation's steps until deferred_until. */
static enum dr_code check_throttle_query(struct worker *w, struct dr_store *store,
                                         const struct dr_lease *l, const struct op_control *control,
                                         struct dr_err *err)
{
    const char *query = control->tuning.throttle_query;
    if (query[0] == '\0' || dr_child_is_step(l)) {
        return DR_OK;
    }
    if (control->deferred_cause == DR_CAUSE_NONE && dr_mono_now() < control->deferred_until) {
        return DR_OK; /* the last answer was good, and still counts */
    }
    struct dr_op op;
    DR_TRY(dr_queue_op(w->pool->config->queue, l->op_id, &op, err));
    const enum dr_code rc = run_throttle_query(store, l, &op, query, err);
    enum dr_cause cause = DR_CAUSE_NONE;
    if (rc != DR_OK) {
        cause = DR_CAUSE_BRAKE;
        log_waiting(w, l, err->msg);
    }
    dr_control_defer(w->pool->control, l->op_id, HEALTH_RETRY_MS - CONTROL_REFRESH_MS, cause,
                     err->msg);
    return rc;
}

/* ---- all of them ---- */

/* Loads the operation into the control if it is not there. DR_BUSY if it still is not. */
static enum dr_code get_or_load_op(struct dr_control *control, int64_t op_id,
                                   struct op_control *op_out, struct dr_err *err)
{
    if (dr_control_get(control, op_id, op_out)) {
        return DR_OK;
    }
    DR_TRY(dr_control_load(control, op_id, err));
    if (dr_control_get(control, op_id, op_out)) {
        return DR_OK;
    }
    return dr_fail(err, DR_BUSY, "too many operations at once");
}

enum dr_code dr_worker_check_brakes(struct worker *w, struct worker_store *s,
                                    const struct dr_lease *l, struct op_control *op_out,
                                    struct dr_err *err)
{
    struct dr_control *control = w->pool->control;
    if (dr_pool_is_over(w->pool)) {
        return dr_fail(err, DR_STOPPED, "drover is ending");
    }
    if (control->is_shared) {
        DR_TRY(dr_worker_check_lease(w, err));
    }
    DR_TRY(get_or_load_op(control, l->op_id, op_out, err));
    bool may_run = matches_desired_state(op_out, l) &&
                   dr_control_may_start(control, l->op_id, l->store_url, l->node);
    if (may_run) {
        may_run = wait_for_rate(w, l);
    }
    if (!may_run) {
        return dr_fail(err, DR_STOPPED, "the operation is not meant to be running");
    }
    DR_TRY(check_health(w, s, l, err));
    DR_TRY(dr_worker_confirm_store(s, err));
    DR_TRY(dr_continuity_confirm(w, s->session.store, l, err));
    return check_throttle_query(w, s->session.store, l, op_out, err);
}
