/* SPDX-License-Identifier: Apache-2.0 */
/* Decides which operations are superseded; see supersede.h. Any thread.
 *
 * A repeat supersedes older operations. A newer one usually has more to do, because its ages count
 * from a later moment, so it is superseded only if it was left without a process.
 *
 * The stop waits for the end of the repeat. It starts the clean-ups of the stopped operation, and
 * the repeat may rely on what they remove, such as a temporary index. */
#include "engine/job/supersede.h"

#include <stdio.h>

#include "base/json_build.h"
#include "engine/archive_registry/generation.h"
#include "engine/job/recount.h"
#include "engine/job/same_work.h"
#include "engine/operation/show.h"
#include "engine/queue/daemons.h"
#include "engine/queue/neighbours.h"
#include "engine/queue/outcome.h"
#include "engine/queue/supersede.h"

/* Operations that one check compares. Those that end later find the unfinished one themselves. */
constexpr int SUCCESSORS_MAX = 1000;

static const char still_running[] = "seemed to be still running";

/* ---- one operation ---- */

/* What is left after a grace period is to drop the operation's own copy, which no repeat does. */
static bool keeps_a_copy(const struct dr_op *op, const struct dr_work *work)
{
    struct dr_request *r = nullptr;
    bool has_grace_period = json_object_get(work->job, "hold_until") != nullptr;
    if (dr_request_parse(work->job, "job", &r, &(struct dr_err){}) == DR_OK) {
        has_grace_period |= r->has_grace_period;
    }
    dr_request_destroy(r);
    return has_grace_period && op->count[DR_S_PROCESSED] > 0;
}

/* An atomic operation locks its table until it is done or rolled back, so it has no repeat. */
static bool may_be_superseded(const struct dr_op *op, const struct dr_work *work)
{
    return work->kind != nullptr && !op->is_atomic && !keeps_a_copy(op, work);
}

/* The warning for whoever has repeated the job. */
static void describe(struct dr_queue *q, const struct dr_op *op, const char *fate,
                     struct dr_str *out)
{
    const long long id = op->id;
    dr_str_addf(out, "operation %lld has the same job, and %s", id, fate);
    if (op->started_at != 0 && dr_queue_check_rollback(q, op->id, &(struct dr_err){}) == DR_OK) {
        dr_str_addf(out, ". What it has %s has an undo of its own: drover rollback %lld",
                    dr_kinds_words(op->kind)->done, id);
    }
}

/* Stops `op` in the queue, writes the generation, recounts it, and empties its quarantine. `by_op`
 * is 0 for a repeat that has found nothing to do. Appends to `warning`, which is emptied if
 * somebody else has ended the operation. */
static enum dr_code stop(struct dr_queue *q, const struct dr_op *op, int64_t by_op,
                         struct dr_str *warning, struct dr_err *err)
{
    char reason[DR_REASON_BYTES] = "superseded by a repeat of its job, which found nothing to do";
    if (by_op != 0) {
        (void)snprintf(reason, sizeof reason,
                       "superseded by operation %lld, which did the same job", (long long)by_op);
    }
    describe(q, op, "was not finished; it is now superseded", warning);
    const struct dr_supersession s = {op->id, reason, by_op, dr_str_text(warning)};
    const enum dr_code rc = dr_queue_supersede(q, &s, err);
    if (rc == DR_REFUSED) {
        dr_err_clear(err);
        dr_str_clear(warning);
        return DR_OK;
    }
    DR_TRY(rc);
    dr_registry_write_generation(q);
    dr_recount_op(q, op->id);
    if (op->count[DR_S_FAILED] == 0) {
        return DR_OK;
    }
    /* In a stopped operation, this only empties the quarantine. */
    return dr_queue_retry(q, op->id, 0, nullptr, DR_BY_GUARD, &(uint64_t){}, err);
}

/* ---- when a repeat ends ---- */

static bool is_attended(struct dr_queue *q, const struct dr_op *op)
{
    char holder[DR_NAME_BYTES];
    return dr_queue_is_attended(q, op->id, holder, sizeof holder);
}

/* On shared state, a process that has died counts as running until its lease ends. */
static bool seems_running(struct dr_queue *q, const struct dr_op *op)
{
    char owner[DR_NAME_BYTES];
    if (dr_queue_is_neighbours(q, op->id, nullptr)) {
        return true;
    }
    const bool is_set_aside =
        op->count[DR_S_LEASED] == 0 &&
        (op->waiting_cause == DR_CAUSE_QUIET_HOURS || op->waiting_cause == DR_CAUSE_RETRY);
    if (op->started_at == 0 || dr_op_status_is_resting(op->status) || is_set_aside) {
        return false;
    }
    if (dr_queue_is_shared(q)) {
        return dr_queue_owner_of(q, op->id, owner, nullptr) != DR_OK || owner[0] != '\0';
    }
    return !dr_show_is_interrupted(q, op);
}

static enum dr_code is_successor(struct dr_queue *q, const struct dr_op *op, int64_t other,
                                 bool *is_out, struct dr_err *err)
{
    int64_t found = 0;
    DR_TRY(dr_queue_next_successor(q, op, other - 1, &found, err));
    *is_out = found == other;
    return DR_OK;
}

static enum dr_code is_replaced_by(struct dr_queue *q, const struct dr_op *op,
                                   struct dr_work *repeat, bool *is_out, struct dr_err *err)
{
    DR_AUTO(work) struct dr_work own = {};
    DR_TRY(dr_work_of_op(q, op, &own, err));
    DR_TRY(dr_work_is_same(repeat, &own, is_out, err));
    *is_out = *is_out && may_be_superseded(op, &own);
    return DR_OK;
}

/* Stops `op` if `done` has done its work. If it seems to be running, only gives `done` a warning.
 * Reads `repeat`, the work of `done`, when it is first needed. */
static enum dr_code supersede_one(struct dr_queue *q, const struct dr_op *op,
                                  const struct dr_op *done, struct dr_work *repeat,
                                  struct dr_err *err)
{
    DR_AUTO(str) struct dr_str warning = {};
    bool is_due = false;
    if (op->id > done->id && is_attended(q, op)) {
        return DR_OK;
    }
    DR_TRY(is_successor(q, op, done->id, &is_due, err));
    if (!is_due) {
        return DR_OK;
    }
    if (repeat->job == nullptr) {
        DR_TRY(dr_work_of_op(q, done, repeat, err));
    }
    DR_TRY(is_replaced_by(q, op, repeat, &is_due, err));
    if (!is_due) {
        return DR_OK;
    }
    if (!seems_running(q, op)) {
        return stop(q, op, done->id, &warning, err);
    }
    describe(q, op, still_running, &warning);
    return dr_queue_note(q, done->id, DR_NOTE_WARNING, dr_str_text(&warning), err);
}

/* Replaces *op by the next unfinished one; its id is 0 after the last. */
static enum dr_code read_next(struct dr_queue *q, const char *kind, const char *target,
                              struct dr_op *op, struct dr_err *err)
{
    DR_TRY(dr_queue_next_unfinished(q, kind, target, op->id, &op->id, err));
    return op->id == 0 ? DR_OK : dr_queue_op(q, op->id, op, err);
}

enum dr_code dr_supersede_by_op(struct dr_queue *q, const struct dr_op *op, struct dr_err *err)
{
    DR_AUTO(work) struct dr_work repeat = {};
    DR_AUTO(free) struct dr_op *other = dr_calloc(1, sizeof *other);
    if (op->ended_at == 0) {
        return DR_OK;
    }
    for (;;) {
        DR_TRY(read_next(q, op->kind, op->target, other, err));
        if (other->id == 0) {
            return DR_OK;
        }
        DR_TRY(supersede_one(q, other, op, &repeat, err));
    }
}

enum dr_code dr_supersede_by_ended(struct dr_queue *q, dr_wall_ms since, struct dr_err *err)
{
    DR_AUTO(free) struct dr_op *op = dr_calloc(1, sizeof *op);
    for (int64_t id = 0;;) {
        DR_TRY(dr_queue_next_finished(q, since, id, &id, err));
        if (id == 0) {
            return DR_OK;
        }
        DR_TRY(dr_queue_op(q, id, op, err));
        DR_TRY(dr_supersede_by_op(q, op, err));
    }
}

/* ---- when a repeat finds nothing to do ---- */

static void add_warning(json_t *result, const struct dr_op *op, const char *text)
{
    (void)json_array_append_new(json_object_get(result, "warnings"), json_string(text));
    (void)json_object_update_missing_new(result, json_pack("{s:[]}", DR_REPEATED_OPS_KEY));
    (void)json_array_append_new(
        json_object_get(result, DR_REPEATED_OPS_KEY),
        json_pack("{s:I, s:s}", "operation", (json_int_t)op->id, "message", text));
}

/* Stops `op`, and adds a warning to `result`. No operation records this repeat, so one that seems
 * to be running gets a mark in the queue instead. */
static enum dr_code end_needless(struct dr_queue *q, const struct dr_op *op, json_t *result,
                                 struct dr_err *err)
{
    DR_AUTO(str) struct dr_str warning = {};
    if (seems_running(q, op)) {
        DR_TRY(dr_queue_mark_needless(q, op->id, err));
        describe(q, op, still_running, &warning);
    } else {
        DR_TRY(stop(q, op, 0, &warning, err));
    }
    if (warning.len > 0) {
        add_warning(result, op, dr_str_text(&warning));
    }
    return DR_OK;
}

enum dr_code dr_supersede_by_plan(struct dr_queue *q, const struct dr_prepared *p, json_t *result,
                                  struct dr_err *err)
{
    DR_AUTO(work) struct dr_work repeat = {};
    DR_AUTO(free) struct dr_op *other = dr_calloc(1, sizeof *other);
    DR_TRY(dr_work_of_plan(p, &repeat, err));
    for (;;) {
        bool is_due = false;
        DR_TRY(read_next(q, p->request->kind->name, dr_request_target(p->request), other, err));
        if (other->id == 0) {
            return DR_OK;
        }
        DR_TRY(is_replaced_by(q, other, &repeat, &is_due, err));
        DR_TRY(is_due ? end_needless(q, other, result, err) : DR_OK);
    }
}

/* ---- before an operation goes on ---- */

/* An older operation counts only if this one had begun, and no process took it up meanwhile. */
static bool is_overtaken(const struct dr_op *op, const struct dr_op *other,
                         dr_wall_ms working_since)
{
    return other->id > op->id ||
           (op->started_at < other->ended_at && other->ended_at < working_since);
}

/* Reads `own`, the work of `op`, when it is first needed. *by_op_out is 0 if there is no repeat. */
static enum dr_code find_repeat(struct dr_queue *q, const struct dr_op *op, struct dr_work *own,
                                dr_wall_ms working_since, int64_t *by_op_out, struct dr_err *err)
{
    DR_AUTO(free) struct dr_op *other = dr_calloc(1, sizeof *other);
    int64_t id = op->started_at < working_since ? 0 : op->id;
    *by_op_out = 0;
    for (unsigned i = 0; i < SUCCESSORS_MAX; i++) {
        DR_AUTO(work) struct dr_work theirs = {};
        bool is_same = false;
        DR_TRY(dr_queue_next_successor(q, op, id, &id, err));
        if (id == 0) {
            break;
        }
        DR_TRY(dr_queue_op(q, id, other, err));
        if (!is_overtaken(op, other, working_since)) {
            continue;
        }
        DR_TRY(own->job == nullptr ? dr_work_of_op(q, op, own, err) : DR_OK);
        DR_TRY(dr_work_of_op(q, other, &theirs, err));
        DR_TRY(dr_work_is_same(own, &theirs, &is_same, err));
        if (is_same) {
            *by_op_out = id;
            break;
        }
    }
    return DR_OK;
}

enum dr_code dr_supersede_check(struct dr_queue *q, const struct dr_op *op,
                                dr_wall_ms working_since, struct dr_err *err)
{
    DR_AUTO(work) struct dr_work own = {};
    DR_AUTO(str) struct dr_str warning = {};
    int64_t by_op = 0;
    bool is_superseded = false;
    if (op->is_atomic) {
        return DR_OK;
    }
    if (op->desired_state != DR_DESIRED_RUN) { /* another worker may have just found out */
        return dr_fail(err, DR_STOPPED, "the operation is not meant to be running");
    }
    DR_TRY(find_repeat(q, op, &own, working_since, &by_op, err));
    if (by_op != 0) {
        is_superseded = may_be_superseded(op, &own);
    } else {
        DR_TRY(dr_queue_is_needless(q, op->id, &is_superseded, err));
    }
    if (!is_superseded) {
        return DR_OK;
    }
    DR_TRY(stop(q, op, by_op, &warning, err));
    return dr_fail(err, DR_STOPPED, "the operation is superseded");
}
