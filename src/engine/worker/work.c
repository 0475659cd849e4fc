/* SPDX-License-Identifier: Apache-2.0 */
/* One worker thread: lease a step, ask the brakes, do one batch, save, repeat. */
#include <inttypes.h>
#include <string.h>

#include "base/backoff.h"
#include "base/fault.h"
#include "base/str.h"
#include "base/url.h"
#include "engine/encryption/encryption.h"
#include "engine/job/children.h"
#include "engine/legal/counts.h"
#include "engine/operation/steer.h"
#include "engine/queue/policies.h"
#include "engine/tier/tier.h"
#include "engine/undo/history.h"
#include "engine/undo/later.h"
#include "engine/undo/lost.h"
#include "engine/undo/statements.h"
#include "engine/worker/worker_private.h"
#include "sql/db/sqldb_fence.h"
#include "sql/db/sqldb_spare.h"

enum {
    IDLE_WAIT_MS = 50,
    IDLE_POLLS_BEFORE_BACKOFF = 40, /* without work; then a thread looks less often */
    IDLE_BACKOFF_MS = 400,
    SHARED_IDLE_WAIT_MS = 10000, /* the keeper and the heartbeat ring when there is work */
    HEALTH_RETRY_MS = 1000,
    WAIT_SLICE_MS = 200,
    RANK_EVERY_MS = 250,
    TURN_MS = 2000,
    ANSWER_MS_MAX = 120000,
    BRAKE_LOG_MS = 30000,
    READ_ONLY_RETRIES = 2,
    BRAKED_MS = 10000,
    CHILD_POLL_MS = 1000 /* for its progress; its end wakes the step at once */
};

/* ---- holding ---- */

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

static void release_lease(struct worker *w)
{
    (void)pthread_mutex_lock(&w->mutex);
    w->has_lease = false;
    (void)pthread_mutex_unlock(&w->mutex);
}

struct ask {
    struct worker *worker;
    const struct dr_lease *lease;
    bool has_waited;
};

static bool matches_desired_state(const struct op_control *o, const struct dr_lease *l)
{
    return l->is_undo ? o->desired_state == DR_DESIRED_ROLLBACK
                      : o->desired_state == DR_DESIRED_RUN;
}

/* By this machine's clock alone, so that a worker that was frozen or cut off finds out at once. */
static enum dr_code check_lease(void *arg, struct dr_err *err)
{
    struct worker *w = arg;
    (void)pthread_mutex_lock(&w->mutex);
    const bool is_lost = w->is_lost;
    const int64_t step_id = w->active_lease.step_id;
    (void)pthread_mutex_unlock(&w->mutex);
    return is_lost || dr_mono_now() >= (dr_mono_ms)atomic_load(&w->until) ||
                   !dr_member_may_work(w->pool, w->term)
               ? dr_fail(err, DR_LOST, "the lease of step %" PRId64 " ran out", step_id)
               : DR_OK;
}

/* Between archiving and erasing: is the lease ours, and has no rollback been requested? A pause
 * or graceful stop lets this batch finish. */
static enum dr_code still_mine(void *arg, struct dr_err *err)
{
    const struct ask *a = arg;
    struct worker *w = a->worker;
    struct op_control o;
    DR_TRY(check_lease(w, err));
    if (!a->lease->is_undo && dr_control_get(w->pool->control, a->lease->op_id, &o) &&
        o.desired_state == DR_DESIRED_ROLLBACK) {
        return dr_fail(err, DR_STOPPED, "the operation is being rolled back");
    }
    return DR_OK;
}

static enum dr_code slice_of(void *arg, uint64_t n, char **text_out, struct dr_err *err)
{
    const struct ask *a = arg;
    return dr_encryption_slice(a->worker->pool->config->queue, a->lease, n, text_out, err);
}

static bool may_erase(void *arg, uint64_t items)
{
    const struct ask *a = arg;
    struct op_control o;
    return dr_control_get(a->worker->pool->control, a->lease->op_id, &o) &&
           (o.max_items == 0 || o.earlier + o.done + o.unseen + items <= o.max_items);
}

/* The operation's request, read once for all steps of it that this thread does. */
static enum dr_code request_of(void *arg, const char **text_out, struct dr_err *err)
{
    const struct ask *a = arg;
    struct worker *w = a->worker;
    *text_out = NULL;
    if (w->request == NULL || w->request_op != a->lease->op_id) {
        dr_free(w->request);
        w->request = NULL;
        DR_TRY(dr_encryption_request(w->pool->config->queue, a->lease->op_id, &w->request, err));
        w->request_op = a->lease->op_id;
    }
    *text_out = w->request;
    return DR_OK;
}

/* ---- brakes ---- */

/* Something has changed that a waiting worker must look at. */
static bool is_interrupted(void *arg)
{
    const struct ask *f = arg;
    struct op_control o;
    return dr_pool_is_over(f->worker->pool) ||
           !dr_member_may_work(f->worker->pool, f->worker->term) ||
           !dr_control_get(f->worker->pool->control, f->lease->op_id, &o) ||
           !matches_desired_state(&o, f->lease);
}

/* Erasing and verifying can stop after any batch, so they make way for a more urgent operation,
 * or for another policy. */
static bool is_outranked(struct worker *w, const struct dr_lease *l)
{
    const struct dr_lease_rules rules = {.per_node_default = 1,
                                         .may_start = dr_control_may_start,
                                         .may_start_arg = w->pool->control};
    struct dr_err err = {0};
    const bool is_pool_full = atomic_load(&w->pool->busy) == w->pool->threads;
    const bool is_turn_over = w->turn_until != 0 && dr_mono_now() >= w->turn_until;
    bool must_yield = false;
    if ((l->kind != DR_STEP_ERASE && l->kind != DR_STEP_VERIFY) || w->pool->control->only_op != 0 ||
        dr_mono_now() < w->rank_until ||
        (w->pool->control->is_shared && !dr_claims_have_rivals(w->pool))) {
        return false;
    }
    struct dr_queue *q = w->pool->config->queue;
    const enum dr_code rc =
        is_turn_over ? dr_queue_is_turn_wanted(q, &rules, l, is_pool_full, &must_yield, &err)
                     : dr_queue_is_outranked(q, &rules, l, is_pool_full, &must_yield, &err);
    dr_pool_note(w->pool, rc, &err);
    w->rank_until = dr_mono_now() + RANK_EVERY_MS;
    return must_yield;
}

/* False: give the step back. */
static bool pass_rate(struct worker *w, const struct dr_lease *l)
{
    struct ask f = {.worker = w, .lease = l};
    while (!is_outranked(w, l)) {
        int64_t us = dr_control_rate_wait_us(w->pool->control, l->op_id, dr_mono_us());
        if (us <= 0) {
            return true;
        }
        /* In slices, because tuning may change the rate while this waits. */
        uint64_t ms = (uint64_t)us / 1000 + 1;
        if (dr_wait_ms(ms < WAIT_SLICE_MS ? ms : WAIT_SLICE_MS, is_interrupted, &f)) {
            return false;
        }
    }
    return false;
}

static void log_waiting(struct worker *w, const struct dr_lease *l, const char *reason)
{
    if (dr_mono_now() >= w->silent_until) {
        w->silent_until = dr_mono_now() + BRAKE_LOG_MS;
        dr_log(w->pool->config->log, DR_LOG_INFO, "waiting", "op=%lld node=%s why=%s",
               (long long)l->op_id, l->node, reason);
    }
}

/* The reason must outlast the store's next answer; run_step takes it back. */
static bool wait_in_batch(void *arg, const char *reason)
{
    struct ask *a = arg;
    struct dr_err ignored;
    a->has_waited = true;
    dr_control_lane_brake(a->worker->pool->control, a->lease, ANSWER_MS_MAX, reason, false);
    log_waiting(a->worker, a->lease, reason);
    return !dr_wait_ms(HEALTH_RETRY_MS, is_interrupted, a) && still_mine(a, &ignored) == DR_OK &&
           !is_outranked(a->worker, a->lease);
}

/* DR_BRAKED with the reason when the node is not well. A good reading is used until it expires. */
static enum dr_code ask_health(struct worker *w, struct worker_store *s, const struct dr_lease *l,
                               struct dr_err *err)
{
    struct dr_health h;
    if (strcmp(s->health_node, l->node) == 0 && dr_mono_now() < s->health_until) {
        return DR_OK;
    }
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

/* Holds only this operation. An answer counts for all of its steps until deferred_until. */
static enum dr_code ask_query(struct worker *w, struct dr_store *store, const struct dr_lease *l,
                              const struct op_control *o, struct dr_err *err)
{
    struct dr_op op;
    double value = 0;
    if (o->tuning.throttle_query[0] == '\0' || dr_child_is_step(l) ||
        (o->deferred_cause == DR_CAUSE_NONE && dr_mono_now() < o->deferred_until)) {
        return DR_OK;
    }
    DR_TRY(dr_queue_op(w->pool->config->queue, l->op_id, &op, err));
    enum dr_code rc = dr_steer_ask(store, op.target, o->tuning.throttle_query, &value, err);
    if (rc != DR_OK || value > 0) { /* an error may quote a row, which encryption must hide */
        DR_AUTO(free) char *answer = dr_asprintf("the throttle query returned %.10g", value);
        const char *why = l->key.is_set ? "the throttle query failed (try it by hand)" : err->msg;
        rc = dr_fail(err, DR_STOPPED, "%.300s; drover tune %lld --throttle-query '' removes it",
                     rc == DR_OK ? answer : why, (long long)(op.parent_id ? op.parent_id : op.id));
        log_waiting(w, l, err->msg);
    }
    dr_control_defer(w->pool->control, l->op_id, HEALTH_RETRY_MS - CONTROL_REFRESH_MS,
                     rc == DR_OK ? DR_CAUSE_NONE : DR_CAUSE_BRAKE, err->msg);
    return rc;
}

/* May the next batch go? DR_STOPPED: give the step back silently. */
static enum dr_code ask_brakes(struct worker *w, struct worker_store *s, const struct dr_lease *l,
                               struct op_control *o, struct dr_err *err)
{
    if (dr_pool_is_over(w->pool)) {
        return dr_fail(err, DR_STOPPED, "drover is ending");
    }
    DR_TRY(w->pool->control->is_shared ? check_lease(w, err) : DR_OK);
    if (!dr_control_get(w->pool->control, l->op_id, o)) {
        DR_TRY(dr_control_load(w->pool->control, l->op_id, err));
        if (!dr_control_get(w->pool->control, l->op_id, o)) {
            return dr_fail(err, DR_BUSY, "too many operations at once");
        }
    }
    if (!matches_desired_state(o, l) ||
        !dr_control_may_start(w->pool->control, l->op_id, l->store_url, l->node) ||
        !pass_rate(w, l)) {
        return dr_fail(err, DR_STOPPED, "the operation is not meant to be running");
    }
    DR_TRY(ask_health(w, s, l, err));
    DR_TRY(dr_worker_confirm_store(s, err));
    DR_TRY(dr_continuity_confirm(w, s->session.store, l, err));
    return ask_query(w, s->session.store, l, o, err);
}

/* ---- one step ---- */

static enum dr_code one_batch(struct worker *w, struct worker_store *s, struct dr_lease *l,
                              struct dr_step_run *run, bool *is_done, struct dr_err *err)
{
    char why[DR_REASON_BYTES];
    struct op_control o = {0};
    struct dr_step_report report = {0};
    struct dr_control *c = w->pool->control;
    struct ask ask = {.worker = w, .lease = l};
    DR_TRY(ask_brakes(w, s, l, &o, err));
    struct dr_budget budget = dr_governor_begin(w, s, l, &o);
    if (l->kind == DR_STEP_VERIFY) {
        DR_TRY(dr_queue_has_note(w->pool->config->queue, l->op_id, DR_NOTE_KEYS_REWRITTEN,
                                 &budget.is_in_doubt, err));
    }
    bool is_counted = !l->is_undo && l->kind == DR_STEP_ERASE;
    if (is_counted) {
        budget.items_max = dr_control_reserve(c, l->op_id, budget.items_max, why, sizeof why);
        if (budget.items_max == 0 && why[0] != '\0') {
            return dr_fail(err, DR_STOPPED, "%s", why);
        }
    }
    int64_t begin = dr_mono_us();
    uint64_t done_before = l->checkpoint.done;
    uint64_t before = l->is_undo ? l->checkpoint.undone : done_before;
    w->bucket.watcher.waited_us = 0;
    enum dr_code rc = dr_step_batch(run, &budget, &report, err);
    double ms = (double)(dr_mono_us() - begin) / 1000.0;
    uint64_t after = l->is_undo ? l->checkpoint.undone : l->checkpoint.done;
    uint64_t items = after > before ? after - before : 0; /* a failover can take some back */
    dr_pool_count_batch(&w->pool->metrics, l, report.is_restore, items, ms);
    dr_timeline_add(w->pool->config->timeline, dr_mono_now(),
                    (struct dr_timeline_batch){l->op_id, items, ms, rc == DR_OK && report.is_done});
    if (is_counted && rc == DR_UNKNOWN) {
        dr_control_unseen(c, l, budget.items_max);
    }
    if (is_counted) {
        dr_control_settle(c, l->op_id, budget.items_max, l->checkpoint.done - done_before);
    }
    if (rc == DR_BRAKED && is_counted && budget.items_max == 0) {
        dr_control_spent(c, l->op_id);
        (void)dr_wait_ms(IDLE_WAIT_MS, is_interrupted, &ask); /* others may give theirs back */
        return dr_fail(err, DR_STOPPED, "max_items is used up or reserved by other steps");
    }
    if (rc == DR_OK) {
        rc = dr_worker_note_findings(w, l, &report, begin, err);
    }
    if (rc != DR_OK) {
        if (is_counted && budget.items_max > 1 && (rc == DR_UNREACHABLE || rc == DR_BUSY)) {
            dr_pace_note_failure(&w->pace, &o.tuning, ms);
        }
        return rc;
    }
    dr_control_rate_charge(c, l->op_id, report.read, dr_mono_us());
    report.is_full |= report.read >= budget.items_max;
    const struct dr_yield_step next = dr_governor_end(w, l, &o.tuning, &report, ms);
    dr_log(w->pool->config->log, DR_LOG_DEBUG, "batch",
           "op=%lld step=%lld items=%llu ms=%.1f rest_ms=%.1f delay_ms=%.1f", (long long)l->op_id,
           (long long)l->step_id, (unsigned long long)report.items, ms, next.rest_ms,
           w->pace.yield.delay_ms);
    w->turn_until = w->turn_until != 0 ? w->turn_until : dr_mono_now() + TURN_MS;
    *is_done = report.is_done;
    l->tries = 0;
    if (report.items > 0 || !*is_done) { /* a step with nothing to do may not have logged in */
        dr_control_note_batch(c, l->op_id);
    }
    if (!*is_done) {
        /* The next owner can keep to max_items only if no more than one batch is unsaved. */
        const bool is_durable =
            report.must_be_saved || (c->is_shared && is_counted && o.max_items > 0);
        rc = dr_encryption_save(w->pool->config->queue, l, w->pool->lease_ms, is_durable, err);
        dr_fault_point("worker.saved");
        dr_governor_rest(w, next, is_interrupted, &ask);
    }
    return rc;
}

/* Another daemon may have the login, key or module that is missing here. */
static enum dr_code leave_to_others(struct worker *w, const struct dr_lease *l,
                                    const struct dr_err *why)
{
    if (!w->pool->control->is_shared || dr_worker_awaits_login(w, l, why->code, false)) {
        return why->code;
    }
    dr_control_decline(w->pool->control, l->op_id, why->msg);
    return DR_STOPPED;
}

/* The caller ends *run_out, also after a failure. */
static enum dr_code run_batches(struct worker *w, struct worker_store *s, struct dr_lease *l,
                                const struct dr_step_env *env, struct dr_step_run **run_out,
                                struct dr_err *err)
{
    const uint64_t done_before = l->checkpoint.done;
    const uint64_t frames_before = l->checkpoint.archive_frames;
    const enum dr_code rc = dr_step_begin(env, l, run_out, err);
    /* What an interrupted try turns out to have erased counts against the limits as well. */
    dr_control_settle(w->pool->control, l->op_id, 0, l->checkpoint.done - done_before);
    DR_TRY(rc);
    /* A second probe would count wrongly, once the frame's items are erased again or put back. */
    if (l->checkpoint.archive_frames > frames_before) {
        DR_TRY(dr_encryption_save(w->pool->config->queue, l, w->pool->lease_ms, true, err));
    }
    dr_control_seen(w->pool->control, l);
    for (bool is_done = false; !is_done;) {
        DR_TRY(one_batch(w, s, l, *run_out, &is_done, err));
    }
    /* Otherwise the next step makes the check. This one may have been the cause, as VACUUM is. */
    w->continuity.is_checked &=
        dr_continuity_confirm(w, s->session.store, l, &(struct dr_err){0}) == DR_OK;
    return DR_OK;
}

static enum dr_code run_step(struct worker *w, struct worker_store *s, struct dr_lease *l,
                             struct dr_undo *undo, struct dr_err *err)
{
    struct dr_step_run *run = NULL;
    struct ask ask = {.worker = w, .lease = l};
    struct op_control o = {0};
    DR_TRY(ask_brakes(w, s, l, &o, err));
    DR_TRY(dr_continuity_begin(w, s->session.store, l, err));
    DR_TRY(dr_history_begin(w->pool->config->queue, s->session.store, l, err));
    DR_TRY(dr_registry_begin(w->pool->config->queue, l, err));
    struct dr_step_env env = {.session = s->session,
                              .layout = s->layout,
                              .batch = w->batch,
                              .data_dir = dr_queue_data_dir(w->pool->config->queue),
                              .queue = w->pool->config->queue,
                              .archive = dr_registry_step_location(w->pool->config->queue, l),
                              .undo = undo,
                              .run_time_ms = o.run_time_ms,
                              .request = request_of,
                              .slice = slice_of,
                              .still_mine = still_mine,
                              .wait = wait_in_batch,
                              .may_erase = may_erase,
                              .arg = &ask};
    enum dr_code rc = run_batches(w, s, l, &env, &run, err);
    dr_step_end(run);
    dr_governor_stop(w);
    if (rc == DR_OK) {
        rc = dr_history_end(w->pool->config->queue, s->session.store, l, err);
    } else {
        dr_store_rest(s->session.store);
    }
    rc = dr_legal_count_after(w->pool->config->queue, l, s->session.store, rc, err);
    if (ask.has_waited) {
        dr_control_lane_clear(w->pool->control, l);
    }
    struct dr_err report_err = {0};
    if (dr_scan_report(&w->scan, l, w->pool->config, &report_err) != DR_OK) {
        dr_log_err(w->pool->config->log, DR_LOG_WARN, "the audit could not be written",
                   &report_err);
    }
    return rc;
}

static enum dr_code run_in_store(struct worker *w, struct dr_lease *l, struct dr_undo *undo,
                                 struct dr_err *err)
{
    struct worker_store *s = NULL;
    enum dr_code rc = dr_worker_open_store(w, l, &s, err);
    if (s == NULL) {
        return rc == DR_DENIED || rc == DR_UNSUPPORTED || rc == DR_INPUT
                   ? leave_to_others(w, l, err)
                   : rc;
    }
    if (s->plan.op_id != l->op_id || l->is_undo) { /* a rollback may have named a new database */
        s->confirmed_at = s->plan.op_id == l->op_id ? s->confirmed_at : 0;
        DR_TRY(dr_address_read_plan(w->pool->config->queue, l->op_id, &s->plan, err));
    }
    const struct dr_sqldb_gate gate = {l->store_url, dr_address_confirm_sql, &s->plan};
    dr_sqldb_set_gate(&gate);
    rc = run_step(w, s, l, undo, err);
    dr_sqldb_set_gate(NULL);
    /* After a failover, the next try connects again, and waits if that server is read-only. */
    if (rc == DR_READONLY && l->tries < READ_ONLY_RETRIES && !dr_url_is_file(l->store_url)) {
        rc = err->code = DR_UNREACHABLE;
    }
    if (s->is_read_only) { /* a new connection may lead to the new primary */
        dr_worker_forget_store(w, l->store_url);
    }
    return rc;
}

/* Also after a failure, which may follow batches that were written. Returns `rc` then. */
static enum dr_code note_warnings(struct dr_queue *q, int64_t op_id, const json_t *differences,
                                  enum dr_code rc, struct dr_err *err)
{
    for (size_t i = 0; i < json_array_size(differences); i++) {
        const json_t *text = json_object_get(json_array_get(differences, i), "warning");
        struct dr_err why = {0};
        if (text != NULL &&
            dr_queue_note(q, op_id, DR_NOTE_PLAIN, json_string_value(text), &why) != DR_OK &&
            rc == DR_OK) {
            rc = dr_fail(err, why.code, "%s", why.msg);
        }
    }
    return rc;
}

static enum dr_code run_with_options(struct worker *w, struct dr_lease *l, struct dr_err *err)
{
    struct dr_queue *q = w->pool->config->queue;
    struct dr_undo_facts facts = {0};
    if (l->is_undo) {
        DR_TRY(dr_queue_undo_facts(q, l->op_id, &facts, err));
        w->request_op = 0; /* a rollback may have given the job a new URL */
    }
    struct dr_undo undo;
    dr_undo_init(&undo, dr_queue_data_dir(q), l);
    undo.shared = dr_queue_is_shared(q) ? q : NULL;
    undo.restore.fit = facts.fit;
    undo.restore.differences = l->is_undo ? json_array() : NULL;
    undo.restore.versions = l->is_undo ? &w->versions : NULL;
    undo.later = w->later;
    /* An operation without one store stays with its data folder, so nobody takes it over. */
    const struct dr_sqldb_fence fence = {
        .check = check_lease, .arg = w, .idle_s = DR_DAEMON_IDLE_S};
    const bool is_fenced =
        w->pool->control->is_shared && dr_runner_find(l->store_url, NULL) == NULL;
    dr_sqldb_set_fence(is_fenced ? &fence : NULL);
    dr_sqldb_spare_use(dr_uid_is_private(l->op_uid) && l->tries <= 1);
    const bool is_restoring = l->is_undo && l->kind == DR_STEP_ERASE;
    enum dr_code rc = is_restoring ? dr_lost_find(q, &undo, err) : DR_OK;
    if (rc == DR_OK && is_restoring) {
        rc = dr_statements_aim(q, &undo, err);
    }
    if (rc == DR_OK) {
        rc = run_in_store(w, l, &undo, err);
    }
    dr_sqldb_spare_use(false);
    dr_sqldb_set_fence(NULL);
    rc = note_warnings(q, l->op_id, undo.restore.differences, rc, err);
    json_decref(undo.restore.differences);
    w->later = l->is_undo ? undo.later : NULL;
    undo.later = l->is_undo ? NULL : undo.later;
    dr_undo_fini(&undo);
    json_decref(facts.fit);
    return rc;
}

/* ---- how it ended ---- */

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

static struct dr_finish judge(struct worker *w, struct dr_lease *l, enum dr_code code,
                              const struct dr_err *err, uint64_t *delay_ms)
{
    struct dr_finish f = {.outcome = DR_OUT_DONE};
    *delay_ms = 0;
    if (code == DR_OK) {
        dr_control_lane_clear(w->pool->control, l);
        return f;
    }
    struct dr_retry_plan plan = dr_retry_decide(code, l->tries, &w->pool->retry, dr_random());
    plan.is_lane_wide &= !l->is_node_blameless;
    if (plan.is_lane_wide) { /* the delay grows with the node's failures, in any step */
        uint32_t lane = dr_control_lane_failures(w->pool->control, l);
        uint32_t tries = l->tries > lane ? l->tries : lane;
        plan = dr_retry_decide(code, tries, &w->pool->retry, dr_random());
    }
    f.outcome = plan.outcome;
    if (plan.is_silent) {
        return f;
    }
    f.error = err->msg;
    f.error_code = code;
    if (code == DR_BRAKED && l->is_for_child) {
        plan.delay_ms = CHILD_POLL_MS;
        l->tries = 0;
        f.is_braked = true;
        if (l->is_child_waiting) {
            dr_control_defer(w->pool->control, l->op_id, UINT64_C(2) * CHILD_POLL_MS,
                             DR_CAUSE_CHILD, err->msg);
        }
    } else if (code == DR_BRAKED && l->kind == DR_STEP_COMMAND) {
        /* A command can itself ask to wait, even for days. That does not count as a failure, and
         * nothing else of the lane waits for it. */
        plan.delay_ms = w->pool->retry.max_ms < BRAKED_MS ? w->pool->retry.max_ms : BRAKED_MS;
        l->tries = 0;
        f.is_braked = true;
        dr_control_defer(w->pool->control, l->op_id, plan.delay_ms, DR_CAUSE_GRACE_PERIOD,
                         err->msg);
    } else if (code == DR_BRAKED) { /* the brake itself says when to look again */
        return (struct dr_finish){.outcome = DR_OUT_RELEASE, .error_code = code};
    }
    if (!f.is_braked && f.outcome != DR_OUT_QUARANTINE && has_given_up(w->pool->config->queue, l)) {
        f.outcome = DR_OUT_QUARANTINE;
        return f;
    }
    *delay_ms = plan.delay_ms;
    f.next_attempt_at = dr_queue_now(w->pool->config->queue) + (dr_wall_ms)plan.delay_ms;
    if (plan.is_lane_wide) {
        dr_control_lane_brake(w->pool->control, l, plan.delay_ms,
                              dr_encryption_public_error(l->op_uid, code, err->msg), true);
    }
    return f;
}

static void finish_step(struct worker *w, struct dr_lease *l, enum dr_code code,
                        const struct dr_err *why, uint64_t duration_ms)
{
    struct dr_err err = {0};
    uint64_t delay_ms = 0;
    struct dr_finish f = judge(w, l, code, why, &delay_ms);
    f.duration_ms = duration_ms;
    dr_pool_count_end(&w->pool->metrics, f.outcome);
    if (code != DR_OK && code != DR_STOPPED && code != DR_BRAKED) {
        dr_worker_forget_store(w, l->store_url);
    }
    if (code == DR_LOST) {
        dr_log(w->pool->config->log, DR_LOG_WARN, "lease lost", "op=%lld step=%lld",
               (long long)l->op_id, (long long)l->step_id);
    }
    if (f.outcome == DR_OUT_QUARANTINE) {
        dr_control_seen(w->pool->control, l);
    }
    log_end(w, l, &f, code, delay_ms);
    /* A completion is posted: dying before it is durable only means finding the range empty again.
     * What a person or the next try must know is durable. */
    bool is_durable = f.outcome != DR_OUT_DONE;
    enum dr_code rc = dr_encryption_finish(w->pool->config->queue, l, &f, is_durable, &err);
    if (rc == DR_LOST) { /* somebody else has it by now; what was done is found by probing */
        dr_log_err(w->pool->config->log, DR_LOG_DEBUG, "a finish came too late", &err);
        return;
    }
    dr_pool_note(w->pool, rc, &err);
    dr_fault_point("worker.finished");
}

static enum dr_code open_lease(struct worker *w, struct dr_lease *l, struct dr_err *err)
{
    DR_TRY(dr_worker_check_generation(w, l, err));
    return dr_encryption_open_lease(w->pool->config->queue, l, err);
}

static enum dr_code run_lease(struct worker *w, struct dr_lease *l, struct dr_err *err)
{
    struct ask ask = {.worker = w, .lease = l};
    DR_TRY(dr_control_load(w->pool->control, l->op_id, err));
    DR_TRY(dr_worker_check_superseded(w, l, err));
    if (l->has_tier && l->kind == DR_STEP_ERASE && !l->is_undo) {
        DR_TRY(dr_tier_guard_daemon(w->pool->config->context, l->op_id, err));
    }
    if (l->crash_count >= w->pool->retry.tries_max) {
        /* The step itself may be what crashes its workers. */
        return dr_fail(err, DR_CONFLICT,
                       "%" PRIu32 " workers in a row died or stopped responding during this step; "
                       "find the cause, then retry it",
                       l->crash_count);
    }
    w->bucket = (struct worker_bucket){
        .control = w->pool->control, .lease = l, .still_mine = still_mine, .arg = &ask};
    dr_worker_watch_bucket(&w->bucket);
    enum dr_code rc = open_lease(w, l, err);
    if (rc == DR_REFUSED) {
        rc = leave_to_others(w, l, err);
    } else if (rc == DR_OK) {
        rc = run_with_options(w, l, err);
    }
    return dr_worker_leave_bucket(&w->bucket, rc, err);
}

static void do_one_step(struct worker *w, struct dr_lease *l)
{
    struct dr_err err = {0};
    w->leased_at = dr_mono_now();
    track_lease(w, l);
    dr_governor_exchange(w, l->op_id, false);
    w->turn_until = 0;
    w->scan = (struct dr_scan_notes){0};
    dr_batch_reset(w->batch); /* a runner may never fill it */
    w->rank_until = w->leased_at + RANK_EVERY_MS;
    dr_fault_point("worker.leased");
    dr_log(w->pool->config->log, DR_LOG_DEBUG, "step leased", "op=%lld step=%lld node=%s",
           (long long)l->op_id, (long long)l->step_id, l->node);
    enum dr_code rc = run_lease(w, l, &err);
    if (dr_worker_awaits_login(w, l, rc, w->pool->config->is_forever && !l->is_undo)) {
        rc = err.code = DR_UNREACHABLE;
    }
    if (rc != DR_OK && rc != DR_UNKNOWN && !dr_member_may_work(w->pool, w->term)) {
        rc = check_lease(w, &err); /* the step is not to blame for what followed from that */
    }
    if (rc == DR_STOPPED) {
        dr_governor_exchange(w, l->op_id, true);
    }
    dr_continuity_end(w, rc);
    dr_worker_note_outcome(w, l, rc);
    finish_step(w, l, rc, &err, (uint64_t)(dr_mono_now() - w->leased_at));
    release_lease(w);
    dr_lease_fini(l);
}

static enum dr_code lease_step(struct worker *w, const struct dr_lease_rules *rules, bool was_busy,
                               struct dr_lease *lease, uint32_t *count_out)
{
    struct pool *p = w->pool;
    struct dr_err err = {0};
    const uint32_t term = atomic_load(&p->control->term);
    if (term != w->term) { /* after lost commits, a number can mean another operation */
        w->request_op = w->marked_op = 0;
        w->term = term;
    }
    enum dr_code rc = p->control->is_shared
                          ? dr_claims_lease(p, rules, was_busy, lease, count_out, &err)
                          : dr_queue_lease(p->config->queue, rules, lease, 1, count_out, &err);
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
    return idle_rounds > IDLE_POLLS_BEFORE_BACKOFF && p->control->only_op == 0 ? IDLE_BACKOFF_MS
                                                                               : IDLE_WAIT_MS;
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
        struct dr_lease lease = {0};
        uint32_t count = 0;
        enum dr_code rc = lease_step(w, &rules, was_busy, &lease, &count);
        if (count > 0) {
            (void)atomic_fetch_add(&w->pool->busy, 1);
            dr_bell_ring(&w->pool->more_work);
            do_one_step(w, &lease);
            (void)atomic_fetch_sub(&w->pool->busy, 1);
        } else {
            dr_worker_close_runner_stores(w);
            if (was_busy && atomic_load(&w->pool->busy) == 0) {
                dr_bell_ring(&w->pool->no_work);
            }
            (void)dr_bell_wait(&w->pool->more_work, rc == DR_OK ? idle_ms(w->pool, idle_rounds)
                                                                : UINT64_C(4) * IDLE_WAIT_MS);
        }
        was_busy = count > 0;
        idle_rounds = was_busy || atomic_load(&w->pool->busy) > 0 ? 0 : idle_rounds + 1;
    }
    return NULL;
}

void dr_worker_fini(struct worker *w)
{
    while (w->store_count > 0) {
        dr_worker_close_store(&w->store[--w->store_count]);
    }
    dr_free(w->request);
    dr_batch_destroy(w->batch);
    dr_later_destroy(w->later);
    dr_sql_versions_fini(&w->versions);
}
