/* SPDX-License-Identifier: Apache-2.0 */
/* Implements engine/queue/recount.h. Reads run on the caller's thread, writes in the committer.
 *
 * A recount is a line of the audit. Its items are the difference to the checkpoint, and its mark is
 * the token of the interrupted lease, so the next lease outdates it. It is added only when counts
 * are read (QUEUE_DONE_OF_S). The checkpoint stays as it is for a resume or rollback. */
#include "engine/queue/recount.h"

#include "engine/queue/db/queue_private.h"

#define IS_UNCOUNTED                                                                               \
    "needs_probe=1 AND is_undo=0 AND NOT EXISTS(SELECT 1 FROM audit a WHERE a.op_id=steps.op_id"   \
    " AND a.event='recount' AND a.step_id=steps.id AND a.mark=CAST(steps.lease_token AS TEXT))"
#define IS_AT_REST "status IN ({created},{waiting},{unknown},{cancelled})"

/* Whether a step of operation `o` counts items. A restore has copy steps for that. */
#define COUNTS_ITEMS "(steps.kind={kind_erase} OR (steps.kind={kind_copy} AND o.source_op<>0))"

/* Another operation has begun since the last progress of `o`, and has changed its store. One
 * database may have several URLs, so the same target counts too. */
#define IS_OVERTAKEN                                                                               \
    "EXISTS(SELECT 1 FROM operations l WHERE l.id<>o.id AND l.id<>o.parent_id AND"                 \
    " (l.parent_id=0 OR l.parent_id<>o.parent_id) AND l.items_done>0 AND"                          \
    " l.started_at>greatest(o.started_at, o.progress_at) AND"                                      \
    " (l.store_url=o.store_url OR l.target=o.target))"

/* ---- reading ---- */

enum dr_code dr_queue_next_interrupted(struct dr_queue *q, const struct dr_op *op, int64_t after,
                                       int64_t *op_id_out, struct dr_err *err)
{
    static const char sql[] =
        "SELECT min(id+0) FROM operations o WHERE " QUEUE_UNSETTLED " AND id+0>?1 AND"
        " steps_unknown+steps_cancelled>0 AND"
        " id<>?2 AND (parent_id=0 OR parent_id NOT IN (?2, ?3)) AND"
        " open_url(store_url)=open_url(?4) AND archive_days+0>0 AND archive_expired=0 AND"
        " is_rolling_back=0 AND NOT " IS_OVERTAKEN;
    return dr_q_int(&q->r, op_id_out, 0, err, sql, "iiis", after, op->id, op->parent_id,
                    op->store_url);
}

enum dr_code dr_queue_next_uncounted(struct dr_queue *q, int64_t op_id, int64_t after,
                                     int64_t *step_id_out, struct dr_err *err)
{
    static const char sql[] =
        "SELECT min(id) FROM steps WHERE " QUEUE_STEPS_OF_1_AFTER_2 " AND touched=1 AND " IS_AT_REST
        " AND " IS_UNCOUNTED
        " AND EXISTS(SELECT 1 FROM operations o WHERE o.id=?1 AND " COUNTS_ITEMS
        " AND NOT " IS_OVERTAKEN ")";
    return dr_q_int(&q->r, step_id_out, 0, err, sql, "ii", op_id, after);
}

bool dr_queue_lacks_last_batch(struct dr_queue *q, const struct dr_op *op)
{
    static const char sql[] =
        "SELECT count(*) FROM operations o JOIN steps ON steps.id>=o.first_step AND"
        " steps.id<o.first_step+o.steps WHERE (o.id=?1 OR (o.parent_id=?1 AND o.parent_id>0)) "
        "AND " COUNTS_ITEMS " AND " IS_UNCOUNTED;
    int64_t count = 0;
    if (op->status != DR_O_STOPPED) {
        return false;
    }
    return dr_q_int(&q->r, &count, 0, nullptr, sql, "i", op->id) != DR_OK || count > 0;
}

/* ---- writing ---- */

#define DONE_BY_CHILDREN                                                                           \
    "(SELECT sum(c.items_done) FROM operations c WHERE c.parent_id=?1 AND c.parent_id>0 AND"       \
    " c.parent_step=steps.id)"

enum dr_code dr_q_add_up_children(struct dr_queue *q, int64_t parent_id, struct dr_err *err)
{
    static const char sql[] = "UPDATE steps SET done=" DONE_BY_CHILDREN " WHERE id IN (SELECT"
                              " parent_step FROM operations WHERE parent_id=?1 AND parent_id>0)"
                              " AND status={cancelled} AND touched=1 AND done<>" DONE_BY_CHILDREN;
    static const char total[] = "UPDATE operations SET items_done=(SELECT sum(done) FROM steps"
                                " WHERE " QUEUE_STEPS_OF_1 ") WHERE id=?1";
    uint64_t changed = 0;
    DR_TRY(dr_q_change(&q->w, &changed, err, sql, "i", parent_id));
    return changed > 0 ? dr_q_run(&q->w, err, total, "i", parent_id) : DR_OK;
}

static enum dr_code run_note(struct dr_queue *q, struct queue_job *job, struct dr_err *err)
{
    static const char note[] =
        "INSERT INTO audit(op_id, at, by, what, event, step_id, items, mark) SELECT op_id, ?1, ?2,"
        " 'an interrupted batch was counted', 'recount', id, ?3-done, CAST(lease_token AS TEXT)"
        " FROM steps WHERE id=?4 AND lease_token=?5 AND " IS_AT_REST " AND " IS_UNCOUNTED;
    const struct dr_lease *l = job->arg;
    DR_TRY(dr_q_revise(q, l->op_id, err));
    return dr_q_run(&q->w, err, note, "isiii", dr_queue_now(q), DR_BY_GUARD,
                    (int64_t)l->checkpoint.done, l->step_id, (int64_t)l->token - 1);
}

enum dr_code dr_queue_note_recount(struct dr_queue *q, const struct dr_lease *peeked,
                                   struct dr_err *err)
{
    return dr_q_commit(q, run_note, (void *)peeked, err);
}
