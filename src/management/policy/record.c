/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps the record of a run in step with its operation. Any thread, in any process. */
#include <stdio.h>

#include "engine/queue/outcome.h"
#include "management/policy/policy_private.h"

enum dr_code dr_policy_change(struct dr_queue *q, const char *name, int64_t *run_id,
                              enum dr_code (*change)(void *arg, struct dr_policy_change *c,
                                                     struct dr_err *err),
                              void *arg, struct dr_err *err)
{
    struct dr_policy_changes one = {.names = name != nullptr ? &name : nullptr,
                                    .count = 1,
                                    .run_id = name != nullptr ? 0 : *run_id,
                                    .runs_kept = DR_POLICY_RUNS_KEPT,
                                    .change = change,
                                    .arg = arg};
    DR_TRY(dr_queue_change_policies(q, &one, err));
    if (one.new_run_id != 0) {
        *run_id = one.new_run_id;
    }
    return DR_OK;
}

void dr_policy_end_run(struct dr_policy_change *c, enum dr_run_status status, const char *reason)
{
    c->run.status = status;
    c->run.reason = reason;
    c->run.ended_at = c->now;
    c->is_changed = true;
}

void dr_policy_queue_run(struct dr_policy_change *c, dr_wall_ms due_at, const char *by)
{
    if (c->run.id != 0 && c->run.status == DR_RUN_WAITING) {
        dr_policy_end_run(c, DR_RUN_SUPERSEDED, c->run.reason);
    }
    c->new_run = (struct dr_policy_run){.policy = c->policy.name,
                                        .lineage = c->policy.lineage,
                                        .status = DR_RUN_QUEUED,
                                        .is_manual = due_at == 0,
                                        .by = by,
                                        .text = c->policy.text,
                                        .job = c->policy.job,
                                        .due_at = due_at,
                                        .started_at = c->now,
                                        .planned = -1};
    c->is_changed = true;
}

void dr_policy_try_key(int64_t run_id, int64_t lineage, int64_t tries, char key_out[DR_NAME_BYTES])
{
    (void)snprintf(key_out, DR_NAME_BYTES, "policy/%llx/%lld/%lld", (unsigned long long)lineage,
                   (long long)run_id, (long long)tries);
}

/* If this fails, the operation stays planned, and never runs by itself. */
void dr_policy_discard_try(struct dr_queue *q, int64_t run_id, int64_t lineage, int64_t tries)
{
    char key[DR_NAME_BYTES];
    int64_t op_id = 0;
    dr_policy_try_key(run_id, lineage, tries, key);
    if (dr_queue_find_key(q, key, &op_id, nullptr) == DR_OK && op_id != 0) {
        const enum dr_code ignored = dr_queue_set_desired_state(
            q, op_id, DR_DESIRED_STOP, DR_BY_GUARD, "its policy did not start this plan", nullptr);
        (void)ignored;
    }
}

/* A new plan follows, since the policy may have been edited. The old archive stays as it is. */
enum dr_code dr_policy_end_outage(struct dr_queue *q, int64_t op_id, bool *is_ended,
                                  struct dr_err *err)
{
    struct dr_op op;
    struct dr_step step = {};
    uint32_t count = 1;
    DR_TRY(dr_queue_op(q, op_id, &op, err));
    if (op.status != DR_O_BLOCKED || op.count[DR_S_FAILED] == 0) {
        return DR_OK;
    }
    enum dr_code rc = DR_OK;
    while ((rc = dr_queue_steps(q, op_id, DR_S_FAILED, step.id, &step, 1, &count, err)) == DR_OK &&
           count > 0) {
        /* A server is read-only during a failover. */
        if (dr_code_retry(step.last_error_code) == DR_RETRY_NEVER &&
            step.last_error_code != DR_READONLY) {
            return DR_OK;
        }
    }
    if (rc != DR_OK || (rc = dr_queue_set_desired_state(
                            q, op_id, DR_DESIRED_STOP, DR_BY_GUARD,
                            "an outage blocked it; the next run does the rest", err)) != DR_OK) {
        return rc == DR_REFUSED ? DR_OK : rc; /* somebody has ended it since */
    }
    *is_ended = true;
    return dr_queue_retry(q, op_id, 0, nullptr, DR_BY_GUARD, &(uint64_t){},
                          err); /* empties the quarantine */
}

/* --- settling --------------------------------------------------------------------------------- */

static enum dr_run_status status_of(const struct dr_op *op)
{
    switch (op->status) {
    case DR_O_DONE:
        return DR_RUN_DONE;
    case DR_O_STOPPED:
        return DR_RUN_STOPPED;
    case DR_O_ROLLED_BACK:
        return DR_RUN_ROLLED_BACK;
    case DR_O_PAUSED:
        return DR_RUN_PAUSED;
    case DR_O_BLOCKED:
    case DR_O_ROLLBACK_BLOCKED:
        return DR_RUN_BLOCKED;
    case DR_O_PLANNED:
    case DR_O_QUEUED:
    case DR_O_RUNNING:
    case DR_O_PAUSING:
    case DR_O_STOPPING:
    case DR_O_ROLLING_BACK:
    case DR_O_COUNT:
        break;
    }
    return DR_RUN_RUNNING;
}

static void copy_outcome(const struct dr_op *op, struct dr_policy_run *run)
{
    run->status = op->id == 0 ? DR_RUN_UNKNOWN : status_of(op);
    run->ended_at = op->ended_at;
    run->items = op->id == 0 ? run->items : (int64_t)op->items_done;
    run->is_success = run->status == DR_RUN_DONE;
    if (run->status == DR_RUN_STOPPED && op->pause_cause == DR_CAUSE_RUN_TIME) {
        run->cause = DR_RUN_OUT_OF_TIME;
    } else if (strcmp(run->cause, DR_RUN_OUT_OF_TIME) == 0) {
        run->cause = "";
    }
}

/* op->id is 0 if a cleanup has removed the operation. */
static enum dr_code record_outcome(void *arg, struct dr_policy_change *c, struct dr_err *err)
{
    const struct dr_op *op = arg;
    if (c->run.id == 0 || (op->id == 0 && c->run.ended_at != 0)) {
        return DR_OK;
    }
    const bool is_known = c->run.status == DR_RUN_DONE; /* a restore has opened it again */
    const bool was_undisturbed = is_known || c->run.status == DR_RUN_RUNNING;
    copy_outcome(op, &c->run);
    c->run.ended_at = op->id == 0 ? c->now : op->ended_at;
    if (op->desired_state != DR_DESIRED_RUN) {
        c->run.reason = op->request_reason;
    } else if (!was_undisturbed) { /* otherwise it may be the warning of an emptied table */
        c->run.reason = "";
    }
    if (c->run.is_success && op->ended_at > c->policy.success_at) {
        c->policy.success_at = op->ended_at;
    }
    if (!is_known && c->run.status == DR_RUN_DONE && strcmp(c->run.cause, POLICY_LEFT_OVER) != 0) {
        c->policy.overdue_since = 0;
    }
    c->is_changed = true;
    return DR_OK;
}

/* Starts an operation whose planner died just before it could. Stops one that would delete what a
 * rollback brings back, or that a restored state has forgotten to end. */
static enum dr_code steer_operation(struct dr_queue *q, const struct dr_policy_run *run,
                                    const struct dr_op *op, struct dr_arena *a, struct dr_err *err)
{
    struct dr_policy_rows rows = {};
    DR_TRY(dr_queue_policy_of_run(q, run->id, a, &rows, err));
    if (rows.count == 0) {
        return DR_OK;
    }
    const bool is_held = op->desired_state == DR_DESIRED_UNAPPROVED;
    enum dr_code rc = DR_OK;
    if (policy_is_suspended(rows.at) && (is_held || op->wanted_since <= rows.at->halt_at)) {
        rc = dr_queue_set_desired_state(q, op->id, DR_DESIRED_STOP, DR_BY_GUARD,
                                        "its policy is suspended", err);
    } else if (is_held) {
        rc = dr_queue_set_desired_state(q, op->id, DR_DESIRED_RUN, op->requested_by, "", err);
    }
    return rc == DR_REFUSED ? DR_OK : rc; /* it has ended since */
}

/* Updates `run` from its operation, which it reads into `op`. Stores a new status or end. Otherwise
 * it may start or stop the operation (steer_operation). */
static enum dr_code settle_run(struct dr_queue *q, struct dr_policy_run *run, struct dr_op *op,
                               struct dr_arena *a, struct dr_err *err)
{
    const struct dr_policy_run before = *run;
    enum dr_code rc = dr_queue_op(q, run->op_id, op, err);
    if (rc == DR_NOT_FOUND) {
        dr_err_clear(err);
        *op = (struct dr_op){.ended_at = dr_queue_now(q), .desired_state = DR_DESIRED_RUN};
    } else {
        DR_TRY(rc);
    }
    copy_outcome(op, run);
    if (run->status != before.status || run->ended_at != before.ended_at) {
        return dr_policy_change(q, nullptr, &run->id, record_outcome, op, err);
    }
    return op->ended_at == 0 && (op->desired_state == DR_DESIRED_UNAPPROVED ||
                                 op->desired_state == DR_DESIRED_RUN)
               ? steer_operation(q, run, op, a, err)
               : DR_OK;
}

enum dr_code dr_policy_settle_open(struct dr_queue *q, struct dr_arena *a,
                                   struct dr_policy_run_list *out, struct dr_err *err)
{
    struct dr_op *op = dr_arena_alloc(a, sizeof *op);
    size_t kept = 0;
    enum dr_code rc = dr_queue_open_policy_runs(q, a, out, err);
    for (size_t i = 0; rc == DR_OK && i < out->count; i++) {
        rc = out->at[i].op_id == 0 ? DR_OK : settle_run(q, &out->at[i], op, a, err);
        if (out->at[i].ended_at == 0) {
            out->at[kept++] = out->at[i];
        }
    }
    out->count = kept;
    return rc;
}

enum dr_code dr_policy_settle(struct dr_queue *q, struct dr_err *err)
{
    struct dr_policy_run_list open = {};
    DR_AUTO(arena) struct dr_arena *a = dr_arena_create(POLICY_ARENA_BYTES);
    DR_TRY(dr_policy_check_restored(q, err));
    return dr_policy_settle_open(q, a, &open, err);
}
