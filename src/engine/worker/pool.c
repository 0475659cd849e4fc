/* SPDX-License-Identifier: Apache-2.0 */
/* Starts and stops the pool's threads, and runs the keeper, which renews leases and reads desired
 * states.
 */
#include <stdio.h>
#include <unistd.h>

#include "base/file.h"
#include "base/str.h"
#include "engine/archive_registry/registry.h"
#include "engine/expiry/expiry.h"
#include "engine/history/history.h"
#include "engine/job/cleanup.h"
#include "engine/operation/logins.h"
#include "engine/operation/steer.h"
#include "engine/queue/neighbours.h"
#include "engine/queue/reserve.h"
#include "engine/worker/admit.h"
#include "engine/worker/worker_private.h"
#include "sql/db/sqldb_spare.h"

constexpr int THREADS_DEFAULT = 4;
constexpr int64_t LEASE_MS_DEFAULT = 8000;
constexpr int TRIES_MAX_DEFAULT = 10;
constexpr int64_t RETRY_FIRST_MS = 200;
constexpr int64_t RETRY_MAX_MS = 60000;
constexpr int64_t TICK_MS = 100;
constexpr int64_t WARN_AGAIN_MS = 60000;
constexpr int64_t QUEUE_PATIENCE_MS = 10000; /* a queue that fails for longer ends the run */
constexpr int CLEANUPS_MAX = 8;
constexpr int64_t CLEANUP_EVERY_MS = 2000;
constexpr int64_t EXPIRY_EVERY_MS = 60000;
constexpr int SUMMARIES_PER_ROUND = 2048;
constexpr int SUMMARIES_AT_END = 64;
constexpr int64_t DISK_EVERY_MS = 1000;
constexpr int64_t DISK_PATIENCE_MS = 30000;
constexpr uint64_t TIER_RETRY_MS = 5000;
constexpr int64_t BEAT_EVERY_MS = 2000;
constexpr int64_t QUIET_REFRESH_MS = 1000;
constexpr int64_t OWN_COMMAND_FIRST_MS = 1000;

bool dr_pool_is_over(void *arg)
{
    struct pool *p = arg;
    return atomic_load(&p->is_stopping) ||
           (p->config->ask_stop != nullptr && atomic_load(p->config->ask_stop));
}

static void end_with(struct pool *p, const struct dr_err *err)
{
    (void)pthread_mutex_lock(&p->mutex);
    if (p->fatal.code == DR_OK) {
        p->fatal = *err;
    }
    (void)pthread_mutex_unlock(&p->mutex);
    atomic_store(&p->is_stopping, true);
}

static void note_shared(struct pool *p, enum dr_code rc, const struct dr_err *err)
{
    const bool has_failed = rc != DR_OK && rc != DR_LOST;
    const bool had_failed = atomic_exchange(&p->failing_since, has_failed) != 0;
    /* The cause may change, as when a restart is followed by refused logins. */
    if (has_failed && (!had_failed || dr_mono_now() - p->warned_at >= WARN_AGAIN_MS)) {
        p->warned_at = dr_mono_now();
        dr_log_err(p->config->log, DR_LOG_WARN, "waiting for the shared state", err);
    } else if (had_failed && !has_failed) {
        dr_log_event(p->config->log, DR_LOG_INFO, "the shared state answers again");
    }
}

void dr_pool_note(struct pool *p, enum dr_code rc, const struct dr_err *err)
{
    dr_mono_ms now = dr_mono_now();
    if (p->control->is_shared) {
        note_shared(p, rc, err);
        return;
    }
    if (rc == DR_OK || rc == DR_LOST) {
        atomic_store(&p->failing_since, 0);
        return;
    }
    int_fast64_t none = 0;
    bool is_first = atomic_compare_exchange_strong(&p->failing_since, &none, (int_fast64_t)now);
    if (is_first) {
        dr_log_err(p->config->log, DR_LOG_WARN, "the queue cannot be written", err);
    }
    if (rc == DR_FULL && p->config->is_forever) {
        return;
    }
    bool heals = dr_code_retry(rc) == DR_RETRY_LATER;
    if (!heals || (!is_first && now - (dr_mono_ms)none > QUEUE_PATIENCE_MS)) {
        end_with(p, err);
    }
}

/* --- the keeper ----------------------------------------------------------------------------------
 */

/* Renews the lease of a worker that is inside a long batch. */
static void prolong(struct pool *p, struct worker *w)
{
    struct dr_err err;
    (void)pthread_mutex_lock(&w->mutex);
    struct dr_lease active_lease = w->active_lease;
    bool has_lease = w->has_lease && !w->is_lost;
    (void)pthread_mutex_unlock(&w->mutex);
    dr_mono_ms left = (dr_mono_ms)atomic_load(&w->until) - dr_mono_now();
    if (!has_lease || left > (dr_mono_ms)p->lease_ms * 2 / 3) {
        return;
    }
    enum dr_code rc = dr_queue_renew(p->config->queue, &active_lease, p->lease_ms, &err);
    if (rc != DR_OK && rc != DR_LOST) {
        dr_pool_note(p, rc, &err);
        return;
    }
    (void)pthread_mutex_lock(&w->mutex);
    if (w->has_lease && w->active_lease.step_id == active_lease.step_id &&
        w->active_lease.token == active_lease.token) {
        if (rc == DR_OK) {
            atomic_store(&w->until, active_lease.until);
        } else {
            w->is_lost = true;
        }
    }
    (void)pthread_mutex_unlock(&w->mutex);
}

/* One round of due cleanups, those that failed least first. True when another round is worth it. */
static bool run_cleanups(struct pool *p)
{
    struct dr_err err;
    uint32_t count = 0;
    uint32_t done = 0;
    const uint32_t term = atomic_load(&p->control->term);
    DR_AUTO(free) struct dr_cleanup *c = dr_malloc(CLEANUPS_MAX * sizeof *c);
    enum dr_code rc = dr_queue_cleanups(p->config->queue, true, c, CLEANUPS_MAX, &count, &err);
    for (uint32_t i = 0; rc == DR_OK && i < count && dr_member_may_work(p, term); i++) {
        enum dr_code did = dr_job_clean_up(p->config->queue, p->config->context, &c[i], &err);
        dr_log(p->config->log, did == DR_OK ? DR_LOG_INFO : DR_LOG_WARN, "cleanup",
               "op=%lld step=%lld node=%s result=%s", (long long)c[i].op_id,
               (long long)c[i].step_id, c[i].node, did == DR_OK ? "done" : err.msg);
        rc = dr_queue_cleanup_done(p->config->queue, c[i].id, did == DR_OK ? nullptr : err.msg,
                                   &err);
        done += rc == DR_OK && did == DR_OK;
    }
    return done > 0 && count == CLEANUPS_MAX;
}

/* A daemon waits for room. A command only gives the expiry of archives its time, and then ends, so
 * that whoever started it hears of the full disk. */
static void wait_for_room(struct pool *p, const char *reason)
{
    struct dr_err err = {};
    const dr_mono_ms now = dr_mono_now();
    if (p->disk_full_since == 0) {
        p->disk_full_since = now;
        dr_log(p->config->log, DR_LOG_WARN, "waiting for disk space", "why=%s", reason);
    }
    if (!p->config->is_forever && now - p->disk_full_since >= DISK_PATIENCE_MS) {
        (void)dr_fail(&err, DR_FULL, "%s", reason);
        end_with(p, &err);
    }
}

uint64_t dr_pool_wait_for_tier(struct pool *p, dr_wall_ms since, uint64_t delay_ms,
                               const struct dr_err *why)
{
    if (p->config->is_forever) {
        return delay_ms;
    }
    if (since > 0 && dr_queue_now(p->config->queue) - since >= DISK_PATIENCE_MS) {
        end_with(p, why);
    }
    return delay_ms < TIER_RETRY_MS ? delay_ms : TIER_RETRY_MS;
}

/* Keeps all steps from starting while the disk is full, which may end the pool. */
static void look_at_disk(struct pool *p)
{
    uint64_t bytes = 0;
    char reason[DR_REASON_BYTES] = "";
    char have[32];
    char need[32];
    const char *dir = dr_queue_data_dir(p->config->queue);
    const uint64_t reserve_bytes = dr_queue_fill_reserve(p->config->queue);
    if (dr_disk_free(dir, &bytes, nullptr) == DR_OK &&
        bytes + reserve_bytes < DR_REGISTRY_FREE_BYTES_MIN) {
        (void)snprintf(
            reason, sizeof reason,
            "no space for the archive: %s free of the %s needed under %.300s",
            dr_human_bytes(bytes, have, sizeof have),
            dr_human_bytes(DR_REGISTRY_FREE_BYTES_MIN - reserve_bytes, need, sizeof need), dir);
        wait_for_room(p, reason);
    } else if (p->disk_full_since != 0) {
        p->disk_full_since = 0;
        dr_log_event(p->config->log, DR_LOG_INFO, "the disk has room again");
    }
    dr_control_global(p->control, reason);
}

/* Records that this process works on a data folder: what health looks for when nothing moves. */
static void beat(struct pool *p, bool is_ending)
{
    char host[DR_NAME_BYTES / 2] = "?";
    char name[DR_NAME_BYTES];
    if (p->control->is_shared) {
        return;
    }
    (void)gethostname(host, sizeof host - 1);
    (void)snprintf(name, sizeof name, "%.48s:%ld", host, (long)getpid());
    dr_queue_heartbeat(p->config->queue, name, is_ending);
}

static void sweep_and_refresh(struct pool *p)
{
    struct dr_err err = {};
    uint64_t moved = 0;
    dr_pool_note(p, dr_queue_sweep(p->config->queue, &moved, &err), &err);
    dr_control_refresh(p->control);
}

/* Shared state is asked seldom while no step runs, and not at all without an operation. */
static void keep_shared(struct pool *p, dr_mono_ms *busy_at, dr_mono_ms *refreshed_at)
{
    struct op_summary op[CONTROL_OPS_MAX];
    const dr_mono_ms now = dr_mono_now();
    if (atomic_load(&p->busy) > 0) {
        *busy_at = now;
    }
    if ((now - *busy_at < QUIET_REFRESH_MS || now - *refreshed_at >= QUIET_REFRESH_MS) &&
        dr_control_list(p->control, op) > 0) {
        *refreshed_at = now;
        sweep_and_refresh(p);
        dr_bell_ring(&p->more_work);
    }
    dr_claims_maintain(p);
}

static void *keeper_main(void *arg)
{
    struct pool *p = arg;
    dr_mono_ms disk_at = 0;
    dr_mono_ms beat_at = 0;
    dr_mono_ms busy_at = 0;
    dr_mono_ms refreshed_at = 0;
    do {
        for (uint32_t i = 0; i < p->threads; i++) {
            prolong(p, &p->worker[i]);
        }
        if (p->control->is_shared) {
            keep_shared(p, &busy_at, &refreshed_at);
        } else {
            sweep_and_refresh(p);
        }
        dr_mono_ms now = dr_mono_now();
        if (now >= disk_at && !p->control->is_shared) {
            look_at_disk(p);
            disk_at = now + DISK_EVERY_MS;
        }
        if (now >= beat_at) {
            beat(p, false);
            beat_at = now + BEAT_EVERY_MS;
        }
        dr_log_tick(p->config->log);
    } while (dr_bell_wait(&p->workers_gone, CONTROL_REFRESH_MS));
    return nullptr;
}

static bool record_manifests(struct pool *p)
{
    struct dr_err err = {};
    enum dr_code rc = dr_registry_record(p->config->queue, &err);
    if (rc != DR_OK) {
        dr_log_err(p->config->log, DR_LOG_WARN, "an archive's manifest could not be written", &err);
    }
    return rc == DR_OK;
}

static void expire_archives(struct pool *p, struct dr_clock_watch *watch)
{
    const struct dr_pool_config *c = p->config;
    const bool was_trusted = watch->jumped_at == 0;
    if (!c->expires_archives) {
        return;
    }
    if (dr_registry_trusts_clock(watch, dr_queue_now(c->queue), dr_mono_now())) {
        dr_registry_expire_on_time(c->queue, c->until_op, c->log);
    } else if (was_trusted) {
        dr_log_event(c->log, DR_LOG_WARN,
                     "the clock has jumped ahead; no archive expires for a day");
    }
}

/* The owner of an operation finishes up after it, and only then releases it. */
static void finish_shared(struct pool *p)
{
    struct op_summary op[CONTROL_OPS_MAX];
    const unsigned count = dr_control_list(p->control, op);
    if (count > 0 && dr_member_may_work(p, atomic_load(&p->control->term))) {
        (void)record_manifests(p);
        while (run_cleanups(p)) {
        }
        dr_claims_release(p, op, count, true);
    }
}

static bool is_wanted(void *arg, int64_t op_id)
{
    const struct dr_pool_config *c = ((const struct pool *)arg)->config;
    return op_id == c->until_op || (c->choice != nullptr && c->choice->has(c->choice->arg, op_id));
}

/* Beside other commands, a pool owns an ended operation only while it finishes up after it. A queue
 * that fails is noticed by the sweep. */
static void take_cleanup_tasks(struct pool *p)
{
    if (dr_queue_shares_folder(p->config->queue)) {
        const enum dr_code ignored =
            dr_queue_take_cleanup_tasks(p->config->queue, &(struct dr_err){});
        (void)ignored;
    }
}

static void give_up_cleanup_tasks(struct pool *p)
{
    if (dr_queue_shares_folder(p->config->queue)) {
        const enum dr_code ignored =
            dr_queue_give_up(p->config->queue, is_wanted, p, &(struct dr_err){});
        (void)ignored;
    }
}

/* Returns whether more are waiting. Without its summary an operation is only slower to count, so a
 * failure does no harm. */
static bool summarize(struct pool *p, int64_t max)
{
    struct dr_err err = {};
    struct dr_catch_up slice = {.max = max};
    if (dr_history_catch_up(p->config->queue, &slice, &err) != DR_OK) {
        dr_log_err(p->config->log, DR_LOG_INFO, "the history could not be indexed", &err);
        return false;
    }
    if (slice.has_more) {
        dr_log(p->config->log, DR_LOG_INFO, "indexing the history", "operations=%" PRId64, max);
    }
    return slice.has_more;
}

/* A clean-up can wait long for its server. In the keeper, that would let every lease expire. */
static void *cleaner_main(void *arg)
{
    struct pool *p = arg;
    struct dr_clock_watch watch = {};
    dr_mono_ms expiry_at = 0;
    bool has_backlog = p->config->is_forever; /* of summaries */
    bool can_record = true; /* after a failure, the next try comes with the next expiry */
    if (!p->control->is_shared) {
        expire_archives(p, &watch);
        expiry_at = dr_mono_now() + EXPIRY_EVERY_MS;
    }
    while (dr_bell_wait(&p->cleanup_tasks, CLEANUP_EVERY_MS)) {
        if (dr_mono_now() >= expiry_at && dr_queue_begin_leading(p->config->queue) != 0) {
            expire_archives(p, &watch);
            dr_logins_wipe_unneeded(p->config->queue);
            has_backlog = p->config->is_forever;
            dr_queue_end_leading(p->config->queue);
            expiry_at = dr_mono_now() + EXPIRY_EVERY_MS;
            can_record = true;
        }
        if (has_backlog && dr_queue_is_leader(p->config->queue)) {
            has_backlog = summarize(p, SUMMARIES_PER_ROUND);
        }
        dr_pool_supersede(p);
        if (p->control->is_shared) {
            finish_shared(p);
            dr_member_recover(p);
        } else {
            take_cleanup_tasks(p);
            can_record = can_record && record_manifests(p);
            (void)run_cleanups(p);
            give_up_cleanup_tasks(p);
        }
    }
    return nullptr;
}

/* --- starting and ending -------------------------------------------------------------------------
 */

/* Also ends the pool with DR_REFUSED if no daemon can run until_op. */
static enum dr_code is_end_reached(struct pool *p, bool *out, struct dr_err *err)
{
    const struct dr_pool_config *c = p->config;
    const bool is_up_to_choice = c->choice != nullptr && c->until_op == 0;
    *out = is_up_to_choice && c->choice->is_over(c->choice->arg);
    if (c->is_forever || is_up_to_choice) {
        return DR_OK;
    }
    if (c->until_op == 0) {
        return p->control->is_shared ? dr_queue_is_idle_here(c->queue, out, err)
                                     : dr_queue_is_idle(c->queue, out, err);
    }
    DR_AUTO(free) struct dr_op *op = dr_calloc(1, sizeof *op);
    DR_TRY(dr_queue_op(c->queue, c->until_op, op, err));
    *out = dr_op_status_is_resting(op->status) &&
           !(c->waits_in_pause && dr_op_is_paused_by_person(op));
    bool is_declined = false;
    if (!*out && op->waiting_cause == DR_CAUSE_NO_DAEMON) {
        DR_TRY(dr_queue_is_idle_here(c->queue, &is_declined, err));
    }
    if (is_declined) {
        (void)dr_fail(err, DR_REFUSED, "operation %lld is waiting: %s", (long long)op->id,
                      op->waiting);
        end_with(p, err);
    }
    return DR_OK;
}

/* Admits the operation if it is wanted and free. A chosen operation may have a command of its own,
 * which gets the time to take it. */
static enum dr_code take_if_chosen(void *arg, const struct dr_op *op, struct dr_err *err)
{
    const struct dr_pool_config *c = ((const struct pool *)arg)->config;
    if (dr_op_status_is_resting(op->status) || !is_wanted(arg, op->id) ||
        dr_admit_needs_folder(op) ||
        (c->until_op != 0 && dr_queue_now(c->queue) - op->wanted_since < OWN_COMMAND_FIRST_MS) ||
        dr_queue_is_neighbours(c->queue, op->id, nullptr)) {
        return DR_OK;
    }
    const enum dr_code rc = dr_admit_op(c->queue, op->id, err);
    return rc == DR_BUSY ? DR_OK : rc;
}

static void wait_for_end(struct pool *p)
{
    struct dr_err err = {};
    while (!dr_pool_is_over(p)) {
        bool is_end = false;
        if (p->config->choice != nullptr && dr_queue_shares_folder(p->config->queue)) {
            dr_pool_note(p, dr_each_unsettled_op(p->config->queue, take_if_chosen, p, &err), &err);
        }
        enum dr_code rc = is_end_reached(p, &is_end, &err);
        if (!p->config->is_forever || !p->control->is_shared) { /* or nothing was asked */
            dr_pool_note(p, rc, &err);
        }
        if (rc == DR_OK && is_end) {
            return;
        }
        if (p->config->tick != nullptr) {
            p->config->tick(p->config->tick_arg);
        }
        dr_sqldb_spare_close(false);
        (void)dr_bell_wait(&p->no_work, TICK_MS);
    }
}

static enum dr_code start_worker(struct pool *p, uint32_t i, struct dr_err *err)
{
    struct worker *w = &p->worker[i];
    char host[DR_NAME_BYTES / 2] = "?";
    (void)gethostname(host, sizeof host - 1);
    (void)snprintf(w->name, sizeof w->name, "%.48s:%ld:%u", host, (long)getpid(), i + 1);
    DR_TRY(dr_batch_create(&w->batch, err));
    w->is_started = pthread_create(&w->thread, nullptr, dr_worker_main, w) == 0;
    return w->is_started ? DR_OK : dr_fail(err, DR_NOMEM, "a worker thread cannot be started");
}

static enum dr_code run_workers(struct pool *p, struct dr_err *err)
{
    for (uint32_t i = 0; i < p->threads; i++) {
        DR_TRY(start_worker(p, i, err));
    }
    wait_for_end(p);
    return DR_OK;
}

static void stop_all(struct pool *p)
{
    atomic_store(&p->is_stopping, true);
    dr_bell_close(&p->more_work);
    for (uint32_t i = 0; i < p->threads; i++) {
        struct worker *w = &p->worker[i];
        if (w->is_started) {
            (void)pthread_join(w->thread, nullptr);
        }
        dr_worker_fini(w);
    }
}

static enum dr_code run_threads(struct pool *p, struct dr_err *err)
{
    pthread_t keeper;
    pthread_t cleaner;
    if (pthread_create(&keeper, nullptr, keeper_main, p) != 0) {
        return dr_fail(err, DR_NOMEM, "the keeper thread cannot be started");
    }
    const bool has_cleaner = pthread_create(&cleaner, nullptr, cleaner_main, p) == 0;
    enum dr_code rc = has_cleaner ? run_workers(p, err)
                                  : dr_fail(err, DR_NOMEM, "the clean-up thread cannot be started");
    stop_all(p);
    dr_sqldb_spare_close(true);
    dr_bell_close(&p->workers_gone);
    dr_bell_close(&p->cleanup_tasks);
    if (has_cleaner) {
        (void)pthread_join(cleaner, nullptr);
    }
    (void)pthread_join(keeper, nullptr);
    beat(p, true);
    if (rc == DR_OK && p->fatal.code != DR_OK) {
        rc = p->fatal.code;
        *err = p->fatal;
    }
    return rc;
}

static enum dr_code flush(struct pool *p, enum dr_code rc, struct dr_err *err)
{
    struct dr_err late = {};
    enum dr_code flushed = dr_queue_flush(p->config->queue, &late);
    if (flushed != DR_OK) {
        /* A posted write that failed temporarily was repeated by the step's next holder, so only
         * the operation's current state counts. */
        dr_log_err(p->config->log, DR_LOG_WARN, "a posted write failed", &late);
    }
    if (rc == DR_OK && flushed != DR_OK && dr_code_retry(flushed) != DR_RETRY_LATER &&
        flushed != DR_LOST) {
        rc = flushed;
        *err = late;
    }
    return rc;
}

static enum dr_code run_alone(struct pool *p, struct dr_err *err)
{
    if (p->config->until_op != 0) {
        DR_TRY(dr_logins_check_key(p->config->queue, p->config->until_op, err));
    }
    const enum dr_code rc = flush(p, run_threads(p, err), err);
    dr_pool_supersede(p);
    take_cleanup_tasks(p);
    (void)record_manifests(p);
    while (rc == DR_OK && run_cleanups(p)) {
    }
    give_up_cleanup_tasks(p);
    (void)summarize(p, SUMMARIES_AT_END);
    return rc;
}

/* What cannot be handed over in order is taken over when the lease ends. */
static enum dr_code run_among_daemons(struct pool *p, struct dr_err *err)
{
    struct op_summary op[CONTROL_OPS_MAX];
    DR_TRY(dr_member_start(p, err));
    enum dr_code rc = run_threads(p, err);
    if (dr_member_may_work(p, atomic_load(&p->control->term))) {
        (void)flush(p, DR_OK, &(struct dr_err){});
        dr_pool_supersede(p);
        dr_control_refresh(p->control);
        dr_claims_release(p, op, dr_control_list(p->control, op), false);
        if (!p->config->is_forever) {
            dr_claims_take_cleanup_tasks(p);
        }
        finish_shared(p);
        (void)summarize(p, SUMMARIES_AT_END);
    }
    dr_member_stop(p);
    return rc;
}

static void init_pool(struct pool *p, const struct dr_pool_config *c)
{
    p->config = c;
    p->started_at = dr_queue_now(c->queue);
    dr_pool_metrics_init(&p->metrics, c->metrics);
    p->threads = c->threads > 0 ? c->threads : THREADS_DEFAULT;
    p->threads = p->threads < WORKER_THREADS_MAX ? p->threads : WORKER_THREADS_MAX;
    for (uint32_t i = 0; i < p->threads; i++) { /* the keeper looks at all from its first moment */
        p->worker[i].pool = p;
        p->worker[i].guards.trips = &p->worker[i].trips;
        (void)pthread_mutex_init(&p->worker[i].mutex, nullptr);
    }
    p->lease_ms = c->lease_ms > 0 ? c->lease_ms : LEASE_MS_DEFAULT;
    p->retry.tries_max = c->tries_max > 0 ? c->tries_max : TRIES_MAX_DEFAULT;
    p->retry.first_ms = c->retry_first_ms > 0 ? c->retry_first_ms : RETRY_FIRST_MS;
    p->retry.max_ms = c->retry_max_ms > 0 ? c->retry_max_ms : RETRY_MAX_MS;
    (void)pthread_mutex_init(&p->mutex, nullptr);
    dr_bell_init(&p->more_work);
    dr_bell_init(&p->no_work);
    dr_bell_init(&p->workers_gone);
    dr_bell_init(&p->cleanup_tasks);
}

static void destroy_pool(struct pool *p)
{
    dr_control_destroy(p->control);
    for (uint32_t i = 0; i < p->threads; i++) {
        (void)pthread_mutex_destroy(&p->worker[i].mutex);
    }
    (void)pthread_mutex_destroy(&p->mutex);
    dr_bell_fini(&p->more_work);
    dr_bell_fini(&p->no_work);
    dr_bell_fini(&p->workers_gone);
    dr_bell_fini(&p->cleanup_tasks);
    dr_free(p);
}

enum dr_code dr_pool_run(const struct dr_pool_config *c, struct dr_err *err)
{
    struct pool *p = dr_calloc(1, sizeof *p);
    init_pool(p, c);
    dr_control_create(c->queue, c->log, c->choice != nullptr ? 0 : c->until_op, &p->control);
    p->control->choice = c->choice;
    enum dr_code rc = p->control->is_shared ? run_among_daemons(p, err) : run_alone(p, err);
    if (rc == DR_OK && c->ask_stop != nullptr && atomic_load(c->ask_stop)) {
        rc = dr_fail(err, DR_STOPPED, "stopped on request");
    }
    destroy_pool(p);
    return rc;
}
