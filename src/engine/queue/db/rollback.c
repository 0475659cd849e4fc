/* SPDX-License-Identifier: Apache-2.0 */
/* Starts rollbacks (manual, partial, or after a failure in an atomic operation) and keeps their
 * history. Everything that writes runs inside a committer job. */
#include <inttypes.h>
#include <stdio.h>

#include "base/fault.h"
#include "base/str.h"
#include "engine/queue/db/queue_private.h"

constexpr int64_t FAILURES_KEPT_MS = 7 * 24 * 3600 * 1000;

enum dr_code dr_q_rollback_begin(struct dr_queue *q, int64_t op_id, int64_t to_step,
                                 enum queue_trigger trigger, const char *by, const char *reason,
                                 struct dr_err *err)
{
    /* Leased steps count too: they are undone when their worker gives them back. The operation's
     * own rollback_to may be over by now, when there was nothing to undo. */
    static const char add[] =
        "INSERT INTO rollbacks(op_id, trigger, by, reason, to_step, started_at, steps,"
        " undone_before, is_cleanup) SELECT id, ?2, ?3, ?4, ?6, ?5, steps_undoing + steps_leased, "
        "steps_undone, ?7"
        " FROM operations WHERE id=?1";
    DR_TRY(dr_q_suspend_policy(q, op_id, by, "rollback", err));
    return dr_q_run(&q->w, err, add, "isssiii", op_id,
                    trigger == QUEUE_BY_FAILURE ? "failure" : "person", by == nullptr ? "" : by,
                    reason == nullptr ? "" : reason, dr_queue_now(q), to_step,
                    (int64_t)(trigger == QUEUE_BY_CLEANUP));
}

enum dr_code dr_q_rollback_worked(struct dr_queue *q, int64_t op_id, uint64_t ms, const char *error,
                                  struct dr_err *err)
{
    static const char sql[] =
        "UPDATE rollbacks SET worked_ms=worked_ms+?2, first_error=CASE WHEN first_error='' THEN"
        " coalesce(?3,'') ELSE first_error END WHERE op_id=?1 AND ended_at=0";
    return dr_q_run(&q->w, err, sql, "iis", op_id, (int64_t)ms, error);
}

enum dr_code dr_q_rollback_end(struct dr_queue *q, int64_t op_id, struct dr_err *err)
{
    /* is_incomplete is 2 if no item came back. The counts do not prove that if another operation
     * ran meanwhile, which may have deleted a batch that a crash had kept from being counted. */
    static const char sql[] =
        "UPDATE rollbacks SET ended_at=?2, undone=(SELECT steps_undone FROM operations WHERE id=?1)"
        " - undone_before, is_incomplete=(SELECT CASE WHEN items_misfit+items_damaged=0 THEN 0"
        " WHEN items_undone+items_conflict+rechecks>0 OR EXISTS(SELECT 1 FROM operations o WHERE"
        " o.id<>?1 AND o.started_at>0 AND (o.ended_at=0 OR o.ended_at>=rollbacks.started_at))"
        " THEN 1 ELSE 2 END"
        " FROM operations WHERE id=?1) WHERE op_id=?1 AND ended_at=0";
    return dr_q_run(&q->w, err, sql, "ii", op_id, dr_queue_now(q));
}

bool dr_q_must_turn_back(const struct dr_op *op)
{
    return op->is_atomic && op->count[DR_S_FAILED] > 0 && !op->is_past_no_return;
}

enum dr_code dr_q_turn_back(struct dr_queue *q, int64_t op_id, int64_t to_step,
                            enum queue_trigger trigger, const char *by, const char *reason,
                            struct dr_err *err)
{
    static const char set[] = "UPDATE operations SET wish={wish_rollback}, wish_by=?, "
                              "wish_reason=?, is_rolling_back=1, rollback_to=?,"
                              " waiting='', waiting_cause='', ended_at=0 WHERE id=?";
    char what[DR_REASON_BYTES];
    static const char over[] =
        "SELECT wish<>{wish_rollback} OR ended_at>0 FROM operations WHERE id=?";
    int64_t is_over = 0;
    DR_TRY(dr_q_run(&q->w, err, set, "ssii", by == nullptr ? "" : by,
                    reason == nullptr ? "" : reason, to_step, op_id));
    DR_TRY(dr_q_settle(q, op_id, DR_DESIRED_ROLLBACK, err));
    DR_TRY(dr_q_rollback_begin(q, op_id, to_step, trigger, by, reason, err));
    /* Nothing may be left to undo at all: then it has ended already. */
    DR_TRY(dr_q_int(&q->w, &is_over, 0, err, over, "i", op_id));
    if (is_over != 0) {
        DR_TRY(dr_q_rollback_end(q, op_id, err));
    }
    (void)snprintf(what, sizeof what, "rollback%s%s%s", to_step > 0 ? " in part" : "",
                   reason != nullptr && reason[0] != '\0' ? ": " : "",
                   reason == nullptr ? "" : reason);
    return dr_q_audit(q, op_id, by, what, err);
}

enum dr_code dr_q_note_failure(struct dr_queue *q, int64_t op_id, int64_t step_id, bool is_undo,
                               const char *error, struct dr_err *err)
{
    static const char add[] = "INSERT INTO failures(op_id, step_id, at, is_undo) VALUES(?,?,?,?)";
    static const char forget[] = "DELETE FROM failures WHERE at<?";
    char reason[DR_REASON_BYTES];
    dr_wall_ms now = dr_queue_now(q);
    DR_AUTO(free) struct dr_op *op = dr_calloc(1, sizeof *op);
    DR_TRY(dr_q_run(&q->w, err, add, "iiii", op_id, step_id, now, (int64_t)is_undo));
    DR_TRY(dr_q_run(&q->w, err, forget, "i", now - FAILURES_KEPT_MS));
    if (!is_undo) {
        DR_TRY(dr_q_read_op(&q->w, op_id, op, err));
    }
    enum dr_code rc = DR_OK;
    if (!is_undo && op->desired_state == DR_DESIRED_RUN && dr_q_must_turn_back(op)) {
        (void)snprintf(reason, sizeof reason, "step %" PRId64 ": %s", step_id,
                       error == nullptr ? "failed" : error);
        rc = dr_q_turn_back(q, op_id, 0, QUEUE_BY_FAILURE, "drover", reason, err);
        dr_fault_point("queue.turned_back");
    }
    return rc;
}

/* --- in part -----------------------------------------------------------------------------------
 */

/* A step that stays may not be of a later stage than one that goes: it would have run after it. */
static enum dr_code check_part(struct dr_queue *q, const struct dr_op *op, int64_t step_id,
                               struct dr_err *err)
{
    static const char mine[] = "SELECT count(*) FROM steps WHERE id=?2 AND " QUEUE_STEPS_OF_1;
    static const char crossing[] =
        "SELECT id FROM steps WHERE " QUEUE_STEPS_OF_1 " AND id<=?2 AND status={processed} AND"
        " stage>(SELECT min(stage) FROM steps WHERE " QUEUE_STEPS_OF_1_AFTER_2
        " AND touched=1) ORDER BY id LIMIT 1";
    int64_t found = 0;
    if (op->status == DR_O_PLANNED || op->status == DR_O_ROLLED_BACK) {
        return dr_fail(err, DR_REFUSED, "operation %" PRId64 " is %s: there is nothing to undo",
                       op->id, dr_op_status_name(op->status));
    }
    DR_TRY(dr_q_int(&q->w, &found, 0, err, mine, "ii", op->id, step_id));
    if (found == 0) {
        return dr_fail(err, DR_NOT_FOUND,
                       "step %" PRId64 " is not a step of operation %" PRId64
                       "; drover steps %" PRId64 " lists them",
                       step_id, op->id, op->id);
    }
    DR_TRY(dr_q_check_return(q, op, err));
    DR_TRY(dr_q_int(&q->w, &found, 0, err, crossing, "ii", op->id, step_id));
    if (found != 0) {
        return dr_fail(err, DR_REFUSED,
                       "step %" PRId64
                       " would stay, but it belongs to a later stage than steps that "
                       "would be undone; name an earlier step",
                       found);
    }
    return DR_OK;
}

enum dr_code dr_q_rollback_to(struct dr_queue *q, int64_t op_id, int64_t step_id, const char *by,
                              const char *reason, struct dr_err *err)
{
    static const char rolling[] = "SELECT is_rolling_back FROM operations WHERE id=?";
    int64_t is_rolling_back = 0;
    DR_AUTO(free) struct dr_op *op = dr_calloc(1, sizeof *op);
    DR_TRY(dr_q_read_op(&q->w, op_id, op, err));
    DR_TRY(dr_q_int(&q->w, &is_rolling_back, 0, err, rolling, "i", op_id));
    if (is_rolling_back != 0) {
        return dr_fail(err, DR_REFUSED,
                       "operation %" PRId64 " is already rolling back; wait until it has finished",
                       op->id);
    }
    DR_TRY(check_part(q, op, step_id, err));
    return dr_q_turn_back(q, op_id, step_id, QUEUE_BY_PERSON, by, reason, err);
}

/* --- reading the history -----------------------------------------------------------------------
 */

static void fill_run(struct queue_statement *st, void *row)
{
    struct dr_rollback_run *r = row;
    *r = (struct dr_rollback_run){.id = dr_q_number(st, 0),
                                  .op_id = dr_q_number(st, 1),
                                  .to_step = dr_q_number(st, 5),
                                  .started_at = dr_q_number(st, 6),
                                  .ended_at = dr_q_number(st, 7),
                                  .steps = (uint64_t)dr_q_number(st, 8),
                                  .undone = (uint64_t)dr_q_number(st, 9),
                                  .worked_ms = (uint64_t)dr_q_number(st, 10)};
    dr_copy_text(r->trigger, sizeof r->trigger, dr_q_text(st, 2));
    dr_copy_text(r->by, sizeof r->by, dr_q_text(st, 3));
    dr_copy_text(r->reason, sizeof r->reason, dr_q_text(st, 4));
    dr_copy_text(r->first_error, sizeof r->first_error, dr_q_text(st, 11));
    r->failed = (uint64_t)dr_q_number(st, 12);
    r->is_cleanup = dr_q_number(st, 14) != 0;
    bool is_incomplete = dr_q_number(st, 15) != 0;
    bool is_known = dr_q_number(st, 13) != 0;
    dr_copy_text(r->result, sizeof r->result,
                 is_incomplete     ? "blocked"
                 : r->ended_at > 0 ? "done"
                 : !is_known       ? "abandoned"
                 : r->failed > 0   ? "blocked"
                                   : "running");
}

enum dr_code dr_queue_rollbacks(struct dr_queue *q, int64_t op_id, int64_t before,
                                struct dr_rollback_run *run, uint32_t max, uint32_t *count_out,
                                struct dr_err *err)
{
    static const char sql[] =
        "SELECT r.id, r.op_id, r.trigger, r.by, r.reason, r.to_step, r.started_at, r.ended_at,"
        " r.steps, CASE WHEN r.ended_at>0 THEN r.undone ELSE coalesce(o.steps_undone - "
        "r.undone_before, 0) END,"
        " r.worked_ms, r.first_error, CASE WHEN r.ended_at>0 THEN 0 ELSE "
        "coalesce(o.steps_undo_failed, 0) END,"
        " o.id IS NOT NULL, r.is_cleanup, r.is_incomplete"
        " FROM rollbacks r LEFT JOIN operations o ON o.id=r.op_id"
        " WHERE (?1=0 OR r.op_id=?1) AND (?2=0 OR r.id<?2) ORDER BY r.id DESC LIMIT ?3";
    return dr_q_page(&q->r, (struct queue_page){fill_run, run, sizeof *run, max, count_out}, err,
                     sql, "iii", op_id, before, (int64_t)max);
}
