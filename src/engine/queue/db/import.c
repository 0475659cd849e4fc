/* SPDX-License-Identifier: Apache-2.0 */
/* Stores an imported operation as one that has ended. Writes run inside a committer job. */
#include "engine/queue/import.h"

#include "base/fault.h"
#include "engine/queue/db/queue_private.h"

/* Higher numbers are replaced, so that no archive can use up the numbers of a queue. */
static const int64_t kept_op_id_max = 1000LL * 1000 * 1000;
static const int64_t kept_step_id_max = 1000LL * 1000 * 1000 * 1000;

enum dr_code dr_queue_find_past(struct dr_queue *q, const struct dr_past_op *op, int64_t *op_id_out,
                                struct dr_err *err)
{
    static const char sql[] = "SELECT max(id) FROM operations WHERE uid=?1 AND"
                              " (?1<>'' OR (kind, target, created_at)=(?2, ?3, ?4))";
    return dr_q_int(&q->r, op_id_out, 0, err, sql, "sssi", op->uid, op->put.kind, op->put.target,
                    op->created_at);
}

/* ---- the number ---- */

static enum dr_code check_number(struct dr_queue *q, struct queue_conn *c, int64_t op_id,
                                 bool is_in_place, bool *is_free_out, struct dr_err *err)
{
    static const char sql[] = "SELECT EXISTS(SELECT 1 FROM operations WHERE id=?1) OR"
                              " EXISTS(SELECT 1 FROM removals WHERE op_id=?1) OR"
                              " (?2=0 AND EXISTS(SELECT 1 FROM audit WHERE op_id=?1))";
    int64_t is_used = 1;
    enum dr_code rc = dr_q_int(c, &is_used, 1, err, sql, "ii", op_id, (int64_t)is_in_place);
    *is_free_out = is_used == 0 && op_id > 0 && op_id <= kept_op_id_max &&
                   (is_in_place || !dr_q_has_certificate(q, op_id));
    return rc;
}

enum dr_code dr_queue_is_number_free(struct dr_queue *q, int64_t op_id, bool is_in_place,
                                     bool *is_out, struct dr_err *err)
{
    return check_number(q, &q->r, op_id, is_in_place, is_out, err);
}

struct reserve_work {
    int64_t wanted, op_id;
    bool is_in_place;
};

static enum dr_code run_reserve(struct dr_queue *q, struct queue_job *job, struct dr_err *err)
{
    struct reserve_work *w = job->arg;
    bool is_free = false;
    w->op_id = w->wanted;
    DR_TRY(check_number(q, &q->w, w->op_id, w->is_in_place, &is_free, err));
    if (!is_free) {
        DR_TRY(dr_q_choose_number(q, true, &w->op_id, err));
    }
    return dr_q_note_id(q, "operations", w->op_id, err);
}

enum dr_code dr_queue_reserve_number(struct dr_queue *q, bool is_in_place, int64_t *op_id,
                                     struct dr_err *err)
{
    struct reserve_work w = {.wanted = *op_id, .is_in_place = is_in_place};
    enum dr_code rc = dr_q_commit(q, run_reserve, &w, err);
    *op_id = w.op_id;
    return rc;
}

/* ---- the operation ---- */

struct import_work {
    int64_t op_id;
    const struct dr_past_op *op;
    int64_t first, last; /* the numbers of its steps */
    int64_t shift;
};

static enum dr_code choose_shift(struct dr_queue *q, struct import_work *w, struct dr_err *err)
{
    static const char used[] =
        "SELECT EXISTS(SELECT 1 FROM operations WHERE first_step<=?2 AND first_step+steps>?1) OR"
        " EXISTS(SELECT 1 FROM removals WHERE first_id<=?2 AND upto_id>?1)";
    int64_t is_used = 0;
    int64_t last_id = 0;
    DR_TRY(dr_q_int(&q->w, &is_used, 0, err, used, "ii", w->first, w->last));
    DR_TRY(dr_q_last_id(q, "steps", &last_id, err));
    w->shift = is_used != 0 || w->last > kept_step_id_max ? last_id + 1 - w->first : 0;
    return DR_OK;
}

static enum dr_step_status status_of(const struct dr_past_op *op, const struct dr_past_step *s)
{
    if (op->status == DR_O_DONE) {
        return DR_S_PROCESSED;
    }
    return op->status == DR_O_ROLLED_BACK && s->has_begun ? DR_S_UNDONE : DR_S_CANCELLED;
}

static enum dr_code insert_step(struct dr_queue *q, const struct import_work *w,
                                const struct dr_past_step *s, struct dr_err *err)
{
    static const char add[] =
        "INSERT INTO steps(id, op_id, kind, status, is_undo, touched, lease_token, stage, priority,"
        " node, query, rollback_query, title, estimated, done, undone, archive_bytes,"
        " archive_frames, created_at, updated_at) "
        "VALUES(?,?,?,?,?,?6,?6,?,0,?,?,?,?,?,?,?,?,?,?,?)";

    const struct dr_plan_step *p = &s->plan;
    const enum dr_step_status status = status_of(w->op, s);
    return dr_q_run(&q->w, err, add, "iiiiiiissssiiiiiii", p->number + w->shift, w->op_id,
                    (int64_t)p->kind, (int64_t)status, (int64_t)(status == DR_S_UNDONE),
                    (int64_t)s->has_begun, (int64_t)p->stage, p->node, p->query, p->rollback_query,
                    p->title, (int64_t)p->estimated, (int64_t)s->done, (int64_t)s->undone,
                    (int64_t)s->bytes, (int64_t)s->frames, w->op->created_at, w->op->ended_at);
}

/* manifest_ended_at differs from every ended_at, so the next owner writes the manifest anew. */
static enum dr_code describe(struct dr_queue *q, const struct import_work *w, struct dr_err *err)
{
    static const char set[] =
        "UPDATE operations SET uid=?, origin_installation=?, origin_op=?,"
        " step_shift=?, first_step=?, steps=?, wish=?7, is_rolling_back=?8, wish_reason=?,"
        " started_at=?, ended_at=?11, progress_at=?11, archive_until=?, items_conflict=?,"
        " manifest_ended_at=-1 WHERE id=?";
    static const char sums[] =
        "UPDATE operations SET (items_estimated, items_done, items_undone) = (SELECT"
        " sum(estimated), sum(done), sum(undone) FROM steps WHERE " QUEUE_STEPS_OF_1
        ") WHERE id=?1";
    static const char stages[] = "INSERT INTO stages(op_id, stage, open) SELECT DISTINCT op_id, "
                                 "stage, 0 FROM steps WHERE " QUEUE_STEPS_OF_1;
    const struct dr_past_op *op = w->op;
    const enum dr_desired_state desired_state = op->status == DR_O_DONE ? DR_DESIRED_RUN
                                                : op->status == DR_O_ROLLED_BACK
                                                    ? DR_DESIRED_ROLLBACK
                                                    : DR_DESIRED_STOP;
    DR_TRY(dr_q_run(&q->w, err, set, "ssiiiiiisiiiii", op->uid, op->installation, op->written_op_id,
                    w->shift, w->first + w->shift, w->last - w->first + 1, (int64_t)desired_state,
                    (int64_t)(desired_state == DR_DESIRED_ROLLBACK), op->reason, op->started_at,
                    op->ended_at, op->archive_until, (int64_t)op->items_conflict, w->op_id));
    DR_TRY(dr_q_run(&q->w, err, sums, "i", w->op_id));
    DR_TRY(dr_q_list_nodes(q, w->op_id, err));
    DR_TRY(dr_q_run(&q->w, err, stages, "i", w->op_id));
    DR_TRY(dr_q_note_id(q, "steps", w->last + w->shift, err));
    return dr_q_recount(q, w->op_id, err);
}

static enum dr_code run_import(struct dr_queue *q, struct queue_job *job, struct dr_err *err)
{
    struct import_work *w = job->arg;
    const struct dr_past_op *op = w->op;
    DR_TRY(choose_shift(q, w, err));
    DR_TRY(dr_q_insert_operation(q, &op->put, w->op_id, op->created_at, err));
    for (size_t i = 0; i < op->step_count; i++) {
        DR_TRY(insert_step(q, w, &op->step[i], err));
    }
    DR_TRY(describe(q, w, err));
    DR_TRY(op->put.tier == nullptr ? DR_OK : dr_q_insert_tier(q, &op->put, w->op_id, 0, err));
    DR_TRY(dr_q_audit(q, w->op_id, op->put.by, op->reason, err));
    return dr_fault_pass("import.before_commit", err);
}

enum dr_code dr_queue_import(struct dr_queue *q, int64_t op_id, const struct dr_past_op *op,
                             struct dr_err *err)
{
    struct import_work w = {.op_id = op_id,
                            .op = op,
                            .first = op->step[0].plan.number,
                            .last = op->step[op->step_count - 1].plan.number};
    return dr_q_commit(q, run_import, &w, err);
}
