/* SPDX-License-Identifier: Apache-2.0 */
/* Desired states and tuning: what any process may ask of an operation. A request takes effect at
 * once for steps that are not leased, and for the others when their worker gives them back. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "archive/keys/keys.h"
#include "base/fault.h"
#include "engine/kind.h"
#include "engine/queue/children.h"
#include "engine/queue/db/queue_private.h"

struct desired_state_work {
    int64_t op_id;
    enum dr_desired_state desired_state;
    const char *by;
    const char *reason;
    enum dr_cause limit;        /* of a pause or stop by drover itself */
    enum queue_trigger trigger; /* of a rollback */
};

static enum dr_code refuse(const struct dr_op *op, const char *why, struct dr_err *err)
{
    return dr_fail(err, DR_REFUSED, "operation %" PRId64 " %s", op->id, why);
}

static enum dr_code check_run(const struct dr_op *op, struct dr_err *err)
{
    switch (op->status) {
    case DR_O_DONE:
        return refuse(op, "is done: there is nothing to run", err);
    case DR_O_ROLLED_BACK:
        return refuse(op, "is rolled back; submit its job again to repeat it", err);
    case DR_O_ROLLING_BACK:
        return refuse(op, "is rolling back and cannot run forward again", err);
    case DR_O_ROLLBACK_BLOCKED:
        return refuse(op, "is rolling back but blocked; see quarantine list, then quarantine retry",
                      err);
    case DR_O_PLANNED:
    case DR_O_QUEUED:
    case DR_O_RUNNING:
    case DR_O_PAUSING:
    case DR_O_PAUSED:
    case DR_O_STOPPING:
    case DR_O_STOPPED:
    case DR_O_BLOCKED:
    case DR_O_COUNT:
        return DR_OK;
    }
    return DR_OK;
}

/* The first step without a rollback command that has begun. */
static enum dr_code name_no_return(struct dr_queue *q, const struct dr_op *op, struct dr_err *err)
{
    static const char sql[] =
        "SELECT min(id) FROM steps WHERE " QUEUE_STEPS_OF_1 " AND rollback_query IS NULL AND"
        " (status NOT IN ({created},{cancelled}) OR touched=1)";
    int64_t step = 0;
    DR_TRY(dr_q_int(&q->w, &step, 0, err, sql, "i", op->id));
    return dr_fail(err, DR_REFUSED,
                   "operation %" PRId64 " is past its point of no return: step %" PRId64
                   " has begun and cannot be undone; let it finish, and make the opposite change "
                   "with a new operation",
                   op->id, step);
}

static enum dr_code refuse_expired(const struct dr_op *op, struct dr_err *err)
{
    return refuse(op,
                  dr_uid_is_private(op->uid) && op->status == DR_O_DONE
                      ? "cannot be rolled back: the erasure is final, and its key is destroyed"
                      : "cannot be rolled back: its archive has expired",
                  err);
}

/* Before the first step without a rollback command begins, what an irreversible plan did can be
 * undone: a table that is held by another name comes back. */
enum dr_code dr_q_check_return(struct dr_queue *q, const struct dr_op *op, struct dr_err *err)
{
    static const char final[] =
        "SELECT count(*) FROM steps WHERE " QUEUE_STEPS_OF_1 " AND rollback_query IS NULL"
        " AND status NOT IN ({created},{cancelled})";
    static const char undoable[] = "SELECT count(*) FROM steps WHERE " QUEUE_STEPS_OF_1
                                   " AND status={processed} AND rollback_query IS NOT NULL AND"
                                   " CASE WHEN json_valid(rollback_query) THEN "
                                   "json_extract(rollback_query, '$.do') END IS NULL";
    int64_t begun = 0;
    int64_t done = 0;
    if (op->is_past_no_return) {
        return name_no_return(q, op, err);
    }
    if (!op->is_irreversible) {
        return DR_OK;
    }
    DR_TRY(dr_q_int(&q->w, &begun, 0, err, final, "i", op->id));
    DR_TRY(dr_q_int(&q->w, &done, 0, err, undoable, "i", op->id));
    if (begun > 0 || done == 0) {
        return refuse(op, "is irreversible: nothing was archived", err);
    }
    return DR_OK;
}

static enum dr_code check_desired_state(struct dr_queue *q, const struct dr_op *op,
                                        enum dr_desired_state desired_state, bool is_rolling_back,
                                        struct dr_err *err)
{
    switch (desired_state) {
    case DR_DESIRED_RUN:
        if (op->status == DR_O_STOPPED && op->is_archive_expired && !op->is_atomic) {
            return refuse(op, "cannot go on: its archive has expired; submit its job again", err);
        }
        if (op->status == DR_O_STOPPED && op->origin.op_id != 0) {
            return refuse(
                op, "was imported, so it can only be rolled back; submit its job again to go on",
                err);
        }
        if (op->status == DR_O_BLOCKED && dr_op_is_incomplete(op)) {
            return refuse(op, "has ended with misfits or damage; submit its job again", err);
        }
        return check_run(op, err);
    case DR_DESIRED_PAUSE:
        if (dr_op_status_is_final(op->status) || dr_op_is_incomplete(op)) {
            return refuse(op, "has ended: there is nothing to pause", err);
        }
        if (op->status == DR_O_STOPPING) {
            return refuse(op, "is stopping already", err);
        }
        return op->status == DR_O_PLANNED
                   ? refuse(op, "is only planned: there is nothing to pause", err)
                   : DR_OK;
    case DR_DESIRED_STOP:
        if (op->status == DR_O_DONE || op->status == DR_O_ROLLED_BACK ||
            (op->status == DR_O_BLOCKED && dr_op_is_incomplete(op))) {
            return refuse(op, "has ended: there is nothing to stop", err);
        }
        return is_rolling_back ? refuse(op, "is rolling back; pause it instead", err) : DR_OK;
    case DR_DESIRED_ROLLBACK:
        if (op->is_archive_expired && !op->is_irreversible) {
            return refuse_expired(op, err);
        }
        return dr_op_status_of(op->desired_state, op->count) == DR_O_ROLLED_BACK
                   ? refuse(op, "is rolled back already", err)
                   : dr_q_check_return(q, op, err);
    case DR_DESIRED_UNAPPROVED:
    case DR_DESIRED_COUNT:
        break;
    }
    return dr_fail(err, DR_INTERNAL, "unknown requested state");
}

static enum dr_code read_direction(struct dr_queue *q, int64_t op_id, int64_t *is_back_out,
                                   struct dr_err *err)
{
    return dr_q_int(&q->w, is_back_out, 0, err, "SELECT is_rolling_back FROM operations WHERE id=?",
                    "i", op_id);
}

static enum dr_code apply_desired_state(struct dr_queue *q, const struct desired_state_work *w,
                                        struct dr_err *err)
{
    static const char set[] =
        "UPDATE operations SET wish=?, wish_by=?, wish_reason=?, is_rolling_back=?, waiting='',"
        " waiting_cause='', pause_cause=?, ended_at=CASE WHEN ?1={wish_rollback} THEN 0 ELSE "
        "ended_at END,"
        " wanted_since=CASE WHEN ?1={wish_run} THEN ? ELSE wanted_since END WHERE id=?";
    DR_AUTO(free) struct dr_op *op = dr_calloc(1, sizeof *op);
    int64_t is_rolling_back = 0;
    char what[DR_REASON_BYTES];
    DR_TRY(dr_q_read_op(&q->w, w->op_id, op, err));
    DR_TRY(read_direction(q, w->op_id, &is_rolling_back, err));
    if (w->limit == DR_CAUSE_RUN_TIME && op->status != DR_O_QUEUED && op->status != DR_O_RUNNING) {
        return DR_OK;
    }
    /* Resuming a paused rollback goes on with the rollback. */
    bool is_resumed_undo = w->desired_state == DR_DESIRED_RUN && is_rolling_back != 0 &&
                           (op->status == DR_O_PAUSED || op->status == DR_O_PAUSING);
    enum dr_desired_state desired_state = is_resumed_undo ? DR_DESIRED_ROLLBACK : w->desired_state;
    DR_TRY(check_desired_state(q, op, desired_state, is_rolling_back != 0, err));
    if (desired_state == DR_DESIRED_RUN && dr_q_must_turn_back(op)) {
        return dr_q_turn_back(q, w->op_id, 0, QUEUE_BY_FAILURE, w->by,
                              "a step failed while it was paused", err);
    }
    if (desired_state == DR_DESIRED_ROLLBACK && is_rolling_back == 0) {
        return dr_q_turn_back(q, w->op_id, 0, w->trigger, w->by, w->reason, err);
    }
    DR_TRY(dr_q_run(&q->w, err, set, "issisii", (int64_t)desired_state,
                    w->by == nullptr ? "" : w->by, w->reason == nullptr ? "" : w->reason,
                    (int64_t)(is_rolling_back != 0 || desired_state == DR_DESIRED_ROLLBACK),
                    dr_cause_name(w->limit), (int64_t)dr_queue_now(q), w->op_id));
    DR_TRY(dr_q_settle(q, w->op_id, desired_state, err));
    (void)snprintf(what, sizeof what, "%s%s%s", dr_desired_state_name(desired_state),
                   w->reason != nullptr && w->reason[0] != '\0' ? ": " : "",
                   w->reason == nullptr ? "" : w->reason);
    return dr_q_audit(q, w->op_id, w->by, what, err);
}

/* `arg` holds the desired state that the parent has now. Its rollback only stops the children; each
 * is rolled back when the turn of its step comes. */
static enum dr_code pass_desired_state(struct dr_queue *q, const struct dr_op *child, void *arg,
                                       struct dr_err *err)
{
    struct desired_state_work w = *(const struct desired_state_work *)arg;
    int64_t is_back = 0;
    const bool is_stopped = child->status == DR_O_STOPPED || child->status == DR_O_STOPPING;
    DR_TRY(read_direction(q, child->id, &is_back, err));
    w.op_id = child->id;
    if (w.desired_state == DR_DESIRED_ROLLBACK && is_back == 0) {
        w.desired_state = DR_DESIRED_STOP;
    }
    if (w.desired_state == DR_DESIRED_STOP) {
        w.limit = DR_CAUSE_NONE; /* a run time would spare a blocked child */
    }
    if (child->desired_state == w.desired_state ||
        (is_stopped ? w.desired_state != DR_DESIRED_RUN : child->ended_at != 0)) {
        return DR_OK;
    }
    return apply_desired_state(q, &w, err);
}

static enum dr_code refuse_child_rollback(const struct dr_op *child, struct dr_err *err)
{
    return dr_fail(err, DR_REFUSED,
                   "operation %" PRId64 " is part of operation %" PRId64
                   "; roll that one back, which undoes its parts in order",
                   child->id, child->parent_id);
}

/* A request for a child that has not finished is one for its whole family. */
static enum dr_code run_desired_state(struct dr_queue *q, struct queue_job *job, struct dr_err *err)
{
    struct desired_state_work w = *(const struct desired_state_work *)job->arg;
    DR_AUTO(free) struct dr_op *op = dr_calloc(1, sizeof *op);
    DR_TRY(dr_q_read_op(&q->w, w.op_id, op, err));
    if (op->parent_id != 0 && w.desired_state == DR_DESIRED_ROLLBACK) {
        return refuse_child_rollback(op, err);
    }
    if (op->parent_id != 0 && (op->ended_at == 0 || op->status == DR_O_STOPPED)) {
        w.op_id = op->parent_id;
    }
    DR_TRY(apply_desired_state(q, &w, err));
    if (op->has_children || w.op_id != op->id) {
        DR_TRY(dr_q_read_op(&q->w, w.op_id, op, err));
        w.desired_state = op->desired_state;
        DR_TRY(dr_q_each_child(q, w.op_id, 0, pass_desired_state, &w, err));
    }
    return DR_OK;
}

enum dr_code dr_q_pause(struct dr_queue *q, int64_t op_id, const char *reason, struct dr_err *err)
{
    struct desired_state_work w = {
        .op_id = op_id, .desired_state = DR_DESIRED_PAUSE, .by = DR_BY_GUARD, .reason = reason};
    return run_desired_state(q, &(struct queue_job){.arg = &w}, err);
}

enum dr_code dr_q_stop_superseded(struct dr_queue *q, int64_t op_id, const char *reason,
                                  struct dr_err *err)
{
    struct desired_state_work w = {.op_id = op_id,
                                   .desired_state = DR_DESIRED_STOP,
                                   .by = DR_BY_GUARD,
                                   .reason = reason,
                                   .limit = DR_CAUSE_SUPERSEDED};
    return run_desired_state(q, &(struct queue_job){.arg = &w}, err);
}

static enum dr_code set_desired_state(struct dr_queue *q, struct desired_state_work *w,
                                      struct dr_err *err)
{
    DR_TRY(dr_q_commit(q, run_desired_state, w, err));
    dr_fault_point("queue.wish.set");
    return DR_OK;
}

enum dr_code dr_queue_set_desired_state(struct dr_queue *q, int64_t op_id,
                                        enum dr_desired_state desired_state, const char *by,
                                        const char *reason, struct dr_err *err)
{
    struct desired_state_work w = {.op_id = op_id,
                                   .desired_state = desired_state,
                                   .by = by,
                                   .reason = reason,
                                   .trigger = QUEUE_BY_PERSON};
    return set_desired_state(q, &w, err);
}

enum dr_code dr_queue_pause_at_limit(struct dr_queue *q, int64_t op_id, enum dr_cause cause,
                                     const char *reason, struct dr_err *err)
{
    struct desired_state_work w = {.op_id = op_id,
                                   .desired_state = cause == DR_CAUSE_RUN_TIME ? DR_DESIRED_STOP
                                                                               : DR_DESIRED_PAUSE,
                                   .by = DR_BY_GUARD,
                                   .reason = reason,
                                   .limit = cause};
    return set_desired_state(q, &w, err);
}

enum dr_code dr_queue_rollback_as_cleanup(struct dr_queue *q, int64_t op_id, const char *by,
                                          const char *reason, struct dr_err *err)
{
    struct desired_state_work w = {.op_id = op_id,
                                   .desired_state = DR_DESIRED_ROLLBACK,
                                   .by = by,
                                   .reason = reason,
                                   .trigger = QUEUE_BY_CLEANUP};
    return set_desired_state(q, &w, err);
}

struct rollback_work {
    int64_t op_id;
    const struct dr_rollback_order *desired_state; /* NULL: only check */
};

static enum dr_code ask_rollback(struct dr_queue *q, const struct dr_op *op,
                                 const struct dr_rollback_order *desired_state, struct dr_err *err)
{
    struct desired_state_work w = {.op_id = op->id,
                                   .desired_state = DR_DESIRED_ROLLBACK,
                                   .by = desired_state->by,
                                   .reason = desired_state->reason,
                                   .trigger = QUEUE_BY_PERSON};
    DR_TRY(dr_q_set_undo(q, op->id, desired_state, err));
    if (op->has_children && !dr_uid_is_private(op->uid)) {
        DR_TRY(dr_q_pass_undo(q, op->id, desired_state, err));
    }
    if (desired_state->to_step != 0) {
        return dr_q_rollback_to(q, op->id, desired_state->to_step, desired_state->by,
                                desired_state->reason, err);
    }
    if (op->status == DR_O_ROLLED_BACK || op->status == DR_O_ROLLBACK_BLOCKED) {
        return dr_q_roll_back_again(q, op, desired_state->by, desired_state->reason, err);
    }
    if (op->desired_state == DR_DESIRED_ROLLBACK) {
        return DR_OK;
    }
    return op->parent_id != 0 ? apply_desired_state(q, &w, err)
                              : run_desired_state(q, &(struct queue_job){.arg = &w}, err);
}

/* A child can get a new URL or options, once its parent has begun to roll it back. */
static enum dr_code check_family(struct dr_queue *q, const struct dr_op *op,
                                 const struct dr_rollback_order *desired_state, struct dr_err *err)
{
    int64_t is_back = 0;
    /* An update's position is in its archive, so a step that was undone cannot start again. */
    if (desired_state != nullptr && desired_state->to_step != 0 &&
        (op->has_children || op->parent_id != 0 || dr_kinds_is_update(op->kind))) {
        return refuse(op, "can only be rolled back as a whole", err);
    }
    if (op->parent_id == 0) {
        return DR_OK;
    }
    DR_TRY(read_direction(q, op->id, &is_back, err));
    return is_back == 0 ? refuse_child_rollback(op, err) : DR_OK;
}

static enum dr_code run_rollback(struct dr_queue *q, struct queue_job *job, struct dr_err *err)
{
    const struct rollback_work *w = job->arg;
    DR_AUTO(free) struct dr_op *op = dr_calloc(1, sizeof *op);
    DR_TRY(dr_q_read_op(&q->w, w->op_id, op, err));
    if (op->is_archive_expired && !op->is_irreversible) {
        return refuse_expired(op, err);
    }
    DR_TRY(check_family(q, op, w->desired_state, err));
    DR_TRY(w->desired_state == nullptr ? dr_q_check_return(q, op, err)
                                       : ask_rollback(q, op, w->desired_state, err));
    if (w->desired_state != nullptr && op->parent_id != 0) {
        DR_TRY(dr_q_redrive_parent(q, op, w->desired_state->by, err));
    }
    return DR_OK;
}

static enum dr_code run_child_rollback(struct dr_queue *q, struct queue_job *job,
                                       struct dr_err *err)
{
    static const char parent_desired_state[] = "SELECT wish FROM operations WHERE id=?";
    char by[DR_NAME_BYTES];
    int64_t desired_state = 0;
    DR_AUTO(free) struct dr_op *op = dr_calloc(1, sizeof *op);
    DR_TRY(dr_q_read_op(&q->w, *(int64_t *)job->arg, op, err));
    DR_TRY(dr_q_int(&q->w, &desired_state, 0, err, parent_desired_state, "i", op->parent_id));
    if (desired_state != DR_DESIRED_ROLLBACK) {
        return dr_fail(err, DR_STOPPED, "the rollback is not meant to be running");
    }
    (void)snprintf(by, sizeof by, "operation %" PRId64, op->parent_id);
    const enum dr_code rc = ask_rollback(q, op, &(struct dr_rollback_order){.by = by}, err);
    /* If it is rolled back, no other round is possible. */
    return rc == DR_REFUSED && op->status == DR_O_ROLLED_BACK ? DR_OK : rc;
}

enum dr_code dr_queue_roll_back_child(struct dr_queue *q, int64_t child_id, struct dr_err *err)
{
    return dr_q_commit(q, run_child_rollback, &child_id, err);
}

enum dr_code dr_queue_rollback(struct dr_queue *q, int64_t op_id,
                               const struct dr_rollback_order *desired_state, struct dr_err *err)
{
    struct rollback_work w = {.op_id = op_id, .desired_state = desired_state};
    DR_TRY(dr_q_commit(q, run_rollback, &w, err));
    dr_fault_point("queue.wish.set");
    return DR_OK;
}

enum dr_code dr_queue_check_rollback(struct dr_queue *q, int64_t op_id, struct dr_err *err)
{
    struct rollback_work w = {.op_id = op_id};
    return dr_q_commit(q, run_rollback, &w, err);
}

/* An operation and its children. */
#define TUNED(id) "SELECT id FROM operations WHERE id=" id " OR (parent_id=" id " AND parent_id>0)"

struct tune_work {
    int64_t op_id;
    const char *tuning_json;
    int64_t priority;
    int64_t per_node;
    int64_t lanes;
    const char *by;
};

static enum dr_code run_tune(struct dr_queue *q, struct queue_job *job, struct dr_err *err)
{
    static const char set[] = "UPDATE operations SET tuning_version=tuning_version+1, priority=?,"
                              " per_node=?, lanes=? WHERE id IN (" TUNED("?4") ")";
    static const char texts[] = "UPDATE texts SET tuning_json=? WHERE op_id IN (" TUNED("?2") ")";
    const struct tune_work *w = job->arg;
    char what[DR_REASON_BYTES];
    uint64_t changed = 0;
    DR_TRY(dr_q_change(&q->w, &changed, err, set, "iiii", w->priority, w->per_node, w->lanes,
                       w->op_id));
    if (changed == 0) {
        return dr_fail(err, DR_NOT_FOUND, "there is no operation %" PRId64, w->op_id);
    }
    DR_TRY(dr_q_run(&q->w, err, texts, "si", w->tuning_json, w->op_id));
    (void)snprintf(what, sizeof what, "tune: %s", w->tuning_json);
    return dr_q_audit(q, w->op_id, w->by, what, err);
}

enum dr_code dr_queue_tune(struct dr_queue *q, int64_t op_id, const char *tuning_json,
                           int32_t priority, const char *by, struct dr_err *err)
{
    DR_AUTO(json) json_t *j = nullptr;
    struct tune_work w = {
        .op_id = op_id, .tuning_json = tuning_json, .priority = priority, .by = by};
    DR_TRY(dr_json_parse("tuning", tuning_json, strlen(tuning_json), &j, err));
    w.per_node = (int64_t)dr_json_get_integer(j, "per_node");
    w.lanes = (int64_t)dr_json_get_integer(j, "lanes");
    return dr_q_commit(q, run_tune, &w, err);
}

/* --- why nothing moves -------------------------------------------------------------------------
 */

struct waiting_work {
    struct queue_job job; /* first: freed by the committer */
    int64_t op_id;
    struct dr_waiting waiting;
};

static enum dr_code run_waiting(struct dr_queue *q, struct queue_job *job, struct dr_err *err)
{
    static const char sql[] =
        "UPDATE operations SET waiting=?1, waiting_cause=?2, waiting_brake=?3"
        " WHERE id=?4 AND (waiting, waiting_cause, waiting_brake) <> (?1, ?2, ?3)";
    const struct waiting_work *w = (const struct waiting_work *)job;
    const struct dr_waiting *why = &w->waiting;
    const char *faster = why->cause == DR_CAUSE_NONE ? why->reason : ""; /* see dr_show_yielding */
    return dr_q_run(&q->w, err, sql, "sssi", *faster ? "" : why->reason, dr_cause_name(why->cause),
                    why->cause == DR_CAUSE_BRAKE ? dr_brake_name(why->brake) : faster, w->op_id);
}

static bool is_same_waiting(const struct dr_waiting *a, const struct dr_waiting *b)
{
    return a->cause == b->cause && a->brake == b->brake && strcmp(a->reason, b->reason) == 0;
}

/* True when the reason differs from the one noted last for this operation, or that is long ago. */
static bool note_reason(struct dr_queue *q, int64_t op_id, const struct dr_waiting *waiting)
{
    unsigned at = QUEUE_WAITS_MAX;
    dr_mono_ms now = dr_mono_now();
    (void)pthread_mutex_lock(&q->mutex);
    for (unsigned i = 0; i < QUEUE_WAITS_MAX; i++) {
        at = q->waits[i].op_id == op_id ? i : at;
    }
    bool is_new =
        at == QUEUE_WAITS_MAX || !is_same_waiting(&q->waits[at].waiting, waiting) ||
        (waiting->cause != DR_CAUSE_NONE && now - q->waits[at].at >= QUEUE_WAITS_AGAIN_MS) ||
        (waiting->reason[0] != '\0' && now - q->waits[at].at >= 10L * QUEUE_WAITS_AGAIN_MS);
    if (at == QUEUE_WAITS_MAX) {
        at = q->waits_next++ % QUEUE_WAITS_MAX;
        q->waits[at].op_id = op_id;
    }
    q->waits[at].at = is_new ? now : q->waits[at].at;
    q->waits[at].waiting = *waiting;
    (void)pthread_mutex_unlock(&q->mutex);
    return is_new;
}

void dr_queue_waiting(struct dr_queue *q, int64_t op_id, const struct dr_waiting *waiting)
{
    if (!note_reason(q, op_id, waiting)) {
        return;
    }
    struct waiting_work *w = dr_calloc(1, sizeof *w);
    w->job.run = run_waiting;
    w->op_id = op_id;
    w->waiting = *waiting;
    dr_q_post(q, &w->job);
}
