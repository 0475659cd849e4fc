/* SPDX-License-Identifier: Apache-2.0 */
/* The loop of a worker thread: lease a step, run it (run.c), record how it ended (finish.c). */
#include "base/fault.h"
#include "engine/undo/later.h"
#include "engine/worker/work_private.h"

constexpr int IDLE_POLLS_BEFORE_BACKOFF = 40; /* without work; then a thread looks less often */
constexpr int64_t IDLE_BACKOFF_MS = 400;
/* the keeper and the heartbeat ring when there is work */
constexpr int64_t SHARED_IDLE_WAIT_MS = 10000;
constexpr int64_t QUEUE_RETRY_MS = 4 * WORKER_IDLE_WAIT_MS;

/* From here until untrack_lease, the keeper thread renews the lease. */
static void track_lease(struct worker *w, const struct dr_lease *l)
{
    (void)pthread_mutex_lock(&w->mutex);
    w->has_lease = true;
    w->is_lost = false;
    w->active_lease =
        (struct dr_lease){.step_id = l->step_id, .op_id = l->op_id, .token = l->token};
    atomic_store(&w->until, l->until);
    (void)pthread_mutex_unlock(&w->mutex);
}

static void untrack_lease(struct worker *w)
{
    (void)pthread_mutex_lock(&w->mutex);
    w->has_lease = false;
    (void)pthread_mutex_unlock(&w->mutex);
}

/* Resets what the worker remembers of its last step, and takes up the operation's batch size. */
static void begin_lease(struct worker *w, const struct dr_lease *l)
{
    w->leased_at = dr_mono_now();
    track_lease(w, l);
    dr_governor_exchange(w, l->op_id, false);
    w->turn_until = 0;
    w->scan = (struct dr_scan_notes){};
    dr_batch_reset(w->batch); /* a runner may never fill it */
    w->rank_until = w->leased_at + WORKER_RANK_EVERY_MS;
    dr_fault_point("worker.leased");
    dr_log(w->pool->config->log, DR_LOG_DEBUG, "step leased", "op=%lld step=%lld node=%s",
           (long long)l->op_id, (long long)l->step_id, l->node);
}

/* Replaces the code of a failure for which the step is not to blame, in `err` too. */
static enum dr_code reclassify_failure(struct worker *w, const struct dr_lease *l, enum dr_code rc,
                                       struct dr_err *err)
{
    const bool is_unattended = w->pool->config->is_forever && !l->is_undo;
    const bool retries_login = dr_worker_awaits_login(w, l, rc, is_unattended);
    if (retries_login) {
        rc = DR_UNREACHABLE;
        err->code = rc;
    }
    /* The loss of the daemon's lease explains any failure, but an unknown outcome needs a probe. */
    if (rc != DR_OK && rc != DR_UNKNOWN && !dr_member_may_work(w->pool, w->term)) {
        rc = dr_worker_check_lease(w, err);
    }
    return rc;
}

/* Runs the step, stores its outcome in the queue, and frees the lease. */
static void work_on_lease(struct worker *w, struct dr_lease *l)
{
    struct dr_err err = {};
    begin_lease(w, l);
    enum dr_code rc = dr_worker_run_lease(w, l, &err);
    rc = reclassify_failure(w, l, rc, &err);
    if (rc == DR_STOPPED) { /* the pool keeps the batch size for the operation's next turn */
        dr_governor_exchange(w, l->op_id, true);
    }
    dr_continuity_end(w, rc);
    dr_worker_note_outcome(w, l, rc);
    dr_worker_finish_step(w, l, rc, &err, (uint64_t)(dr_mono_now() - w->leased_at));
    untrack_lease(w);
    dr_lease_fini(l);
}

/* Leases at most one step, and sets w->term. A failure has already been reported to the pool. */
static enum dr_code lease_step(struct worker *w, const struct dr_lease_rules *rules, bool was_busy,
                               struct dr_lease *lease, uint32_t *count_out)
{
    struct pool *p = w->pool;
    struct dr_err err = {};
    const uint32_t term = atomic_load(&p->control->term);
    if (term != w->term) { /* after lost commits, a number can mean another operation */
        w->request_op = 0;
        w->marked_op = 0;
        w->term = term;
    }
    enum dr_code rc;
    if (p->control->is_shared) {
        rc = dr_claims_lease(p, rules, was_busy, lease, count_out, &err);
    } else {
        rc = dr_queue_lease(p->config->queue, rules, lease, 1, count_out, &err);
    }
    if (rc != DR_OK || !p->control->is_shared) { /* shared state may not have been asked */
        dr_pool_note(p, rc, &err);
    }
    return rc;
}

static uint64_t idle_ms(const struct pool *p, uint64_t idle_rounds)
{
    if (p->control->is_shared) {
        return SHARED_IDLE_WAIT_MS;
    }
    if (idle_rounds > IDLE_POLLS_BEFORE_BACKOFF && p->control->only_op == 0) {
        return IDLE_BACKOFF_MS;
    }
    return WORKER_IDLE_WAIT_MS;
}

/* Closes the stores of runners, and sleeps until there may be work. The last worker to become idle
 * tells the pool. */
static void wait_for_work(struct worker *w, bool was_busy, uint64_t wait_ms)
{
    dr_worker_close_runner_stores(w);
    if (was_busy && atomic_load(&w->pool->busy) == 0) {
        dr_bell_ring(&w->pool->no_work);
    }
    (void)dr_bell_wait(&w->pool->more_work, wait_ms);
}

void *dr_worker_main(void *arg)
{
    struct worker *w = arg;
    struct dr_lease_rules rules = {.worker = w->name,
                                   .lease_ms = w->pool->lease_ms,
                                   .per_node_default = 1,
                                   .may_start = dr_control_may_start,
                                   .may_start_arg = w->pool->control,
                                   .only_op = w->pool->control->only_op};
    bool was_busy = false;
    uint64_t idle_rounds = 0;
    while (!dr_pool_is_over(w->pool)) {
        struct dr_lease lease = {};
        uint32_t count = 0;
        enum dr_code rc = lease_step(w, &rules, was_busy, &lease, &count);
        if (count > 0) {
            (void)atomic_fetch_add(&w->pool->busy, 1);
            dr_bell_ring(&w->pool->more_work);
            work_on_lease(w, &lease);
            (void)atomic_fetch_sub(&w->pool->busy, 1);
        } else if (rc == DR_OK) {
            wait_for_work(w, was_busy, idle_ms(w->pool, idle_rounds));
        } else {
            wait_for_work(w, was_busy, QUEUE_RETRY_MS);
        }
        was_busy = count > 0;
        const bool is_pool_idle = !was_busy && atomic_load(&w->pool->busy) == 0;
        idle_rounds = is_pool_idle ? idle_rounds + 1 : 0;
    }
    return nullptr;
}

void dr_worker_fini(struct worker *w)
{
    while (w->store_count > 0) {
        w->store_count--;
        dr_worker_close_store(&w->store[w->store_count]);
    }
    dr_free(w->request);
    dr_batch_destroy(w->batch);
    dr_later_destroy(w->later);
    dr_sql_versions_fini(&w->versions);
}
