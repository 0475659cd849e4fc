/* SPDX-License-Identifier: Apache-2.0 */
/* Prepares all that a leased step needs, runs its batches, and cleans up. Runs on the worker's
 * thread. Each function adds one thing and calls the next, so read from the bottom:
 *
 *   dr_worker_run_lease   the watch on the bucket; the lease is decrypted
 *   run_with_undo         what a rollback keeps
 *   run_fenced            the check of the lease before each COMMIT
 *   run_in_store          the connection, and the check that it leads to the planned database
 *   run_step              the step's environment
 *   run_batches           the loop */
#include <inttypes.h>

#include "base/url.h"
#include "engine/encryption/encryption.h"
#include "engine/legal/counts.h"
#include "engine/tier/tier.h"
#include "engine/undo/history.h"
#include "engine/undo/lost.h"
#include "engine/undo/statements.h"
#include "engine/worker/work_private.h"
#include "sql/db/sqldb_guards.h"
#include "sql/db/sqldb_spare.h"

constexpr int READ_ONLY_RETRIES = 2;

/* ---- what a step may ask its worker ---- */

static enum dr_code read_slice(void *arg, uint64_t n, char **text_out, struct dr_err *err)
{
    const struct leased_step *step = arg;
    return dr_encryption_slice(step->worker->pool->config->queue, step->lease, n, text_out, err);
}

static bool may_erase(void *arg, uint64_t items)
{
    const struct leased_step *step = arg;
    struct op_control op;
    const bool is_known = dr_control_get(step->worker->pool->control, step->lease->op_id, &op);
    if (!is_known) {
        return false;
    }
    const uint64_t used = op.earlier + op.done + op.unseen;
    return op.max_items == 0 || used + items <= op.max_items;
}

/* The operation's request. The worker keeps it for the operation's further steps. */
static enum dr_code read_request(void *arg, const char **text_out, struct dr_err *err)
{
    const struct leased_step *step = arg;
    struct worker *w = step->worker;
    const int64_t op_id = step->lease->op_id;
    *text_out = nullptr;
    if (w->request == nullptr || w->request_op != op_id) {
        dr_free(w->request);
        w->request = nullptr;
        DR_TRY(dr_encryption_request(w->pool->config->queue, op_id, &w->request, err));
        w->request_op = op_id;
    }
    *text_out = w->request;
    return DR_OK;
}

/* ---- one step ---- */

/* Another daemon may have the login, key or module that is missing here. On shared state this
 * declines the operation and returns DR_STOPPED, unless the login is worth another try. Otherwise
 * it returns the code of `why`. */
static enum dr_code leave_to_other_daemons(struct worker *w, const struct dr_lease *l,
                                           const struct dr_err *why)
{
    if (!w->pool->control->is_shared) {
        return why->code;
    }
    const bool retries_login = dr_worker_awaits_login(w, l, why->code, false);
    if (retries_login) {
        return why->code;
    }
    dr_control_decline(w->pool->control, l->op_id, why->msg);
    return DR_STOPPED;
}

/* Begins the step, counts and saves what an interrupted try has erased, and runs all batches. The
 * caller ends *run_out, also after a failure. */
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

    bool is_done = false;
    while (!is_done) {
        DR_TRY(dr_worker_run_batch(w, s, l, *run_out, &is_done, err));
    }

    /* A failure is left to the next step's check. This step may be the cause, as VACUUM is. */
    struct dr_err ignored = {};
    const enum dr_code continuity = dr_continuity_confirm(w, s->session.store, l, &ignored);
    if (continuity != DR_OK) {
        w->continuity.is_checked = false;
    }
    return DR_OK;
}

/* Writes the items that the scan could not judge to the audit. A failure is only logged. */
static void report_unclear_items(const struct worker *w, const struct dr_lease *l)
{
    struct dr_err err = {};
    const enum dr_code rc = dr_scan_report(&w->scan, l, w->pool->config, &err);
    if (rc != DR_OK) {
        dr_log_err(w->pool->config->log, DR_LOG_WARN, "the audit could not be written", &err);
    }
}

static enum dr_code run_step(struct worker *w, struct worker_store *s, struct dr_lease *l,
                             struct dr_undo *undo, struct dr_err *err)
{
    struct dr_queue *q = w->pool->config->queue;
    struct op_control op = {};
    DR_TRY(dr_worker_check_brakes(w, s, l, &op, err));
    DR_TRY(dr_continuity_begin(w, s->session.store, l, err));
    DR_TRY(dr_history_begin(q, s->session.store, l, err));
    DR_TRY(dr_registry_begin(q, l, err));

    struct leased_step step = {.worker = w, .lease = l};
    struct dr_step_env env = {.session = s->session,
                              .layout = s->layout,
                              .batch = w->batch,
                              .data_dir = dr_queue_data_dir(q),
                              .queue = q,
                              .archive = dr_registry_step_location(q, l),
                              .undo = undo,
                              .run_time_ms = op.run_time_ms,
                              .request = read_request,
                              .slice = read_slice,
                              .still_mine = dr_worker_still_mine,
                              .wait = dr_worker_wait_in_batch,
                              .may_erase = may_erase,
                              .arg = &step};
    struct dr_step_run *run = nullptr;
    enum dr_code rc = run_batches(w, s, l, &env, &run, err);
    dr_step_end(run);
    dr_governor_stop(w);

    if (rc == DR_OK) {
        rc = dr_history_end(q, s->session.store, l, err);
    } else {
        dr_store_rest(s->session.store);
    }
    rc = dr_legal_count_after(q, l, s->session.store, rc, err);
    if (step.has_waited) {
        dr_control_lane_clear(w->pool->control, l);
    }
    report_unclear_items(w, l);
    return rc;
}

/* Sets s->plan to the database that the operation expects. For another operation than the last,
 * the connection must be confirmed again. */
static enum dr_code load_address_plan(struct worker *w, struct worker_store *s,
                                      const struct dr_lease *l, struct dr_err *err)
{
    const bool is_same_op = s->plan.op_id == l->op_id;
    if (is_same_op && !l->is_undo) { /* a rollback may have named a new database */
        return DR_OK;
    }
    if (!is_same_op) {
        s->confirmed_at = 0;
    }
    return dr_address_read_plan(w->pool->config->queue, l->op_id, &s->plan, err);
}

/* Opens the store, or uses the worker's open one. Closes it afterwards if it is read-only. May
 * decline the operation (leave_to_other_daemons), and turn DR_READONLY into DR_UNREACHABLE. */
static enum dr_code run_in_store(struct worker *w, struct dr_lease *l, struct dr_undo *undo,
                                 struct dr_err *err)
{
    struct worker_store *s = nullptr;
    enum dr_code rc = dr_worker_open_store(w, l, &s, err);
    if (s == nullptr) {
        if (rc == DR_DENIED || rc == DR_UNSUPPORTED || rc == DR_INPUT) {
            return leave_to_other_daemons(w, l, err);
        }
        return rc;
    }
    DR_TRY(load_address_plan(w, s, l, err));
    const struct dr_sqldb_gate gate = {l->store_url, dr_address_confirm_sql, &s->plan};
    w->guards.gate = &gate;
    rc = run_step(w, s, l, undo, err);
    w->guards.gate = nullptr;
    /* After a failover, the next try connects again, and waits if that server is read-only. */
    if (rc == DR_READONLY && l->tries < READ_ONLY_RETRIES && !dr_url_is_file(l->store_url)) {
        rc = DR_UNREACHABLE;
        err->code = rc;
    }
    if (s->is_read_only) { /* a new connection may lead to the new primary */
        dr_worker_forget_store(w, l->store_url);
    }
    return rc;
}

/* Tells the undo of an erase step what the rollback's earlier parts have lost, and which statement
 * it undoes. Does nothing for other steps. */
static enum dr_code prepare_restore(struct dr_queue *q, const struct dr_lease *l,
                                    struct dr_undo *undo, struct dr_err *err)
{
    if (!l->is_undo || l->kind != DR_STEP_ERASE) {
        return DR_OK;
    }
    DR_TRY(dr_lost_find(q, undo, err));
    return dr_statements_aim(q, undo, err);
}

/* Sets the worker's fence, and this thread's use of spare connections, for the time of the step. */
static enum dr_code run_fenced(struct worker *w, struct dr_lease *l, struct dr_undo *undo,
                               struct dr_err *err)
{
    const struct dr_sqldb_fence fence = {
        .check = dr_worker_check_lease, .arg = w, .idle_s = DR_DAEMON_IDLE_S};
    /* An operation without one store stays with its data folder, so nobody takes it over. */
    const bool has_store = dr_runner_find(l->store_url, nullptr) == nullptr;
    w->guards.fence = w->pool->control->is_shared && has_store ? &fence : nullptr;
    dr_sqldb_expect_guards(has_store);
    dr_sqldb_spare_use(dr_uid_is_private(l->op_uid) && l->tries <= 1);

    enum dr_code rc = prepare_restore(w->pool->config->queue, l, undo, err);
    if (rc == DR_OK) {
        rc = run_in_store(w, l, undo, err);
    }

    dr_sqldb_spare_use(false);
    dr_sqldb_expect_guards(false);
    w->guards.fence = nullptr;
    return rc;
}

/* Stores a restore's warnings as notes of the operation. It does so after a failure too, because
 * earlier batches may have been written. Returns `rc` if that is a failure, or else its own. */
static enum dr_code note_warnings(struct dr_queue *q, int64_t op_id, const json_t *differences,
                                  enum dr_code rc, struct dr_err *err)
{
    for (size_t i = 0; i < json_array_size(differences); i++) {
        const json_t *text = json_object_get(json_array_get(differences, i), "warning");
        if (text == nullptr) {
            continue;
        }
        struct dr_err why = {};
        const enum dr_code noted =
            dr_queue_note(q, op_id, DR_NOTE_PLAIN, json_string_value(text), &why);
        if (noted != DR_OK && rc == DR_OK) {
            rc = dr_fail_as(err, why.code, &why);
        }
    }
    return rc;
}

/* Keeps w->later from one step of a rollback to the next. Any other step frees it. */
static enum dr_code run_with_undo(struct worker *w, struct dr_lease *l, struct dr_err *err)
{
    struct dr_queue *q = w->pool->config->queue;
    struct dr_undo_facts facts = {};
    if (l->is_undo) {
        DR_TRY(dr_queue_undo_facts(q, l->op_id, &facts, err));
        w->request_op = 0; /* a rollback may have given the job a new URL */
    }
    struct dr_undo undo;
    dr_undo_init(&undo, dr_queue_data_dir(q), l);
    undo.shared = dr_queue_is_shared(q) ? q : nullptr;
    undo.restore.fit = facts.fit;
    if (l->is_undo) {
        undo.restore.differences = json_array();
        undo.restore.versions = &w->versions;
    }
    undo.later = w->later;

    enum dr_code rc = run_fenced(w, l, &undo, err);
    rc = note_warnings(q, l->op_id, undo.restore.differences, rc, err);

    json_decref(undo.restore.differences);
    w->later = nullptr;
    if (l->is_undo) {
        w->later = undo.later;
        undo.later = nullptr;
    }
    dr_undo_fini(&undo);
    json_decref(facts.fit);
    return rc;
}

static enum dr_code open_lease(struct worker *w, struct dr_lease *l, struct dr_err *err)
{
    DR_TRY(dr_worker_check_generation(w, l, err));
    return dr_encryption_open_lease(w->pool->config->queue, l, err);
}

enum dr_code dr_worker_run_lease(struct worker *w, struct dr_lease *l, struct dr_err *err)
{
    struct leased_step step = {.worker = w, .lease = l};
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
        .control = w->pool->control, .lease = l, .still_mine = dr_worker_still_mine, .arg = &step};
    dr_worker_watch_bucket(&w->bucket);
    enum dr_code rc = open_lease(w, l, err);
    if (rc == DR_REFUSED) {
        rc = leave_to_other_daemons(w, l, err);
    } else if (rc == DR_OK) {
        rc = run_with_undo(w, l, err);
    }
    return dr_worker_leave_bucket(&w->bucket, rc, err);
}
