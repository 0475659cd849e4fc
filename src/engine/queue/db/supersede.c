/* SPDX-License-Identifier: Apache-2.0 */
/* Implements engine/queue/supersede.h. Reads run on the caller's thread, writes in the committer.
 *
 * The mark "needless" is the cause of a stop in a row whose desired state is still "run". */
#include "engine/queue/supersede.h"

#include "base/fault.h"
#include "engine/queue/db/queue_private.h"

#define HAS_FINISHED "(is_rolling_back=0 AND ended_at>0 AND steps_processed=o.steps)"
#define IS_TAKEN_BACK "(is_rolling_back=1 AND items_done>0)"

enum dr_code dr_queue_next_finished(struct dr_queue *q, dr_wall_ms since, int64_t after,
                                    int64_t *op_id_out, struct dr_err *err)
{
    static const char sql[] = "SELECT min(id+0) FROM operations o WHERE id+0>? AND parent_id=0 AND"
                              " ended_at>=? AND (" HAS_FINISHED " OR " IS_TAKEN_BACK ")";
    return dr_q_int(&q->r, op_id_out, 0, err, sql, "ii", after, since);
}

enum dr_code dr_queue_next_unfinished(struct dr_queue *q, const char *kind, const char *target,
                                      int64_t after, int64_t *op_id_out, struct dr_err *err)
{
    /* With id+0, the index of operations that have not ended is used. */
    static const char sql[] =
        "SELECT min(id+0) FROM operations WHERE ended_at=0 AND id+0>? AND kind=? AND target=? AND"
        " parent_id=0 AND is_rolling_back=0 AND wish IN ({wish_run},{wish_pause})";
    return dr_q_int(&q->r, op_id_out, 0, err, sql, "iss", after, kind, target);
}

enum dr_code dr_queue_next_successor(struct dr_queue *q, const struct dr_op *op, int64_t after,
                                     int64_t *op_id_out, struct dr_err *err)
{
    static const char sql[] =
        "SELECT id FROM operations o WHERE id>?1 AND id<>?2 AND kind=?3 AND target=?4 AND"
        " parent_id=0 AND origin_op=0 AND ((" HAS_FINISHED " AND (ended_at>?5 OR id>?6)) OR"
        " (" IS_TAKEN_BACK " AND id>?2 AND (created_at>?5 OR id>?6))) ORDER BY id LIMIT 1";
    /* Unless it was resumed, the numbers tell the order even if the clock was set back. */
    const int64_t later_than = op->wanted_since > op->created_at ? INT64_MAX : op->id;
    return dr_q_int(&q->r, op_id_out, 0, err, sql, "iissii", after, op->id, op->kind, op->target,
                    op->wanted_since, later_than);
}

static enum dr_code run_supersede(struct dr_queue *q, struct queue_job *job, struct dr_err *err)
{
    static const char is_open[] =
        "SELECT count(*) FROM operations WHERE id=? AND ended_at=0 AND is_rolling_back=0 AND"
        " wish IN ({wish_run},{wish_pause})";
    const struct dr_supersession *s = job->arg;
    int64_t count = 0;
    DR_TRY(dr_q_int(&q->w, &count, 0, err, is_open, "i", s->op_id));
    if (count == 0) {
        return dr_fail(err, DR_REFUSED, "operation %lld has ended", (long long)s->op_id);
    }
    DR_TRY(dr_q_stop_superseded(q, s->op_id, s->reason, err));
    return s->by_op == 0 ? DR_OK : dr_q_warn_lastingly(q, s->by_op, s->warning, err);
}

enum dr_code dr_queue_supersede(struct dr_queue *q, const struct dr_supersession *s,
                                struct dr_err *err)
{
    dr_fault_point("queue.supersede.due");
    return dr_q_commit(q, run_supersede, (void *)s, err);
}

static enum dr_code run_mark(struct dr_queue *q, struct queue_job *job, struct dr_err *err)
{
    static const char sql[] = "UPDATE operations SET pause_cause=? WHERE id=? AND wish={wish_run}";
    return dr_q_run(&q->w, err, sql, "si", dr_cause_name(DR_CAUSE_SUPERSEDED),
                    *(const int64_t *)job->arg);
}

enum dr_code dr_queue_mark_needless(struct dr_queue *q, int64_t op_id, struct dr_err *err)
{
    return dr_q_commit(q, run_mark, &op_id, err);
}

enum dr_code dr_queue_is_needless(struct dr_queue *q, int64_t op_id, bool *is_out,
                                  struct dr_err *err)
{
    static const char sql[] = "SELECT count(*) FROM operations WHERE id=? AND pause_cause=?";
    int64_t count = 0;
    DR_TRY(dr_q_int(&q->r, &count, 0, err, sql, "is", op_id, dr_cause_name(DR_CAUSE_SUPERSEDED)));
    *is_out = count > 0;
    return DR_OK;
}
