/* SPDX-License-Identifier: Apache-2.0 */
/* The records other than steps: quarantine, cleanups, archives and retention. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/str.h"
#include "engine/queue/db/queue_private.h"
#include "engine/queue/outcome.h"

struct redrive_work {
    int64_t op_id, step_id;
    const char *by, *outcome;
    uint64_t count;
};

static enum dr_code redrive(struct dr_queue *q, struct redrive_work *w, struct dr_err *err)
{
    char condition[64] = "";
    char what[128];
    w->count = 0;
    DR_AUTO(free) struct dr_op *op = dr_calloc(1, sizeof *op);
    DR_TRY(dr_q_read_op(&q->w, w->op_id, op, err));
    if (w->step_id == 0 && dr_op_is_incomplete(op) && op->status == DR_O_ROLLBACK_BLOCKED &&
        !op->is_archive_expired) {
        w->count = op->count[DR_S_UNDONE];
        return dr_q_roll_back_again(q, op, w->by, "quarantine retry", err);
    }
    if (w->step_id != 0) {
        (void)snprintf(condition, sizeof condition, "AND id=%" PRId64, w->step_id);
    }
    DR_TRY(
        dr_q_move_all(q, w->op_id, DR_S_FAILED, DR_ON_REDRIVE, false, condition, &w->count, err));
    DR_TRY(dr_q_move_all(q, w->op_id, DR_S_UNDO_FAILED, DR_ON_REDRIVE, true, condition, &w->count,
                         err));
    if (w->count > 0) {
        DR_TRY(dr_q_recount(q, w->op_id, err));
        /* In a stopped operation they wait, like the others, until it runs again. */
        DR_TRY(dr_q_settle(q, w->op_id, op->desired_state, err));
    }
    (void)snprintf(what, sizeof what, "quarantine retry: %" PRIu64 " steps", w->count);
    static const char audit[] = "INSERT INTO audit(op_id, at, by, what, event, step_id)"
                                " VALUES(?,?,?,?,?,?)"; /* see DR_HOLD_RETRIED */
    return dr_q_run(&q->w, err, audit, "iisssi", w->op_id, dr_queue_now(q),
                    w->by == nullptr ? "" : w->by, what, w->count > 0 ? "retried" : "", w->step_id);
}

enum dr_code dr_q_redrive_parent(struct dr_queue *q, const struct dr_op *child, const char *by,
                                 struct dr_err *err)
{
    struct redrive_work w = {.op_id = child->parent_id, .step_id = child->parent_step, .by = by};
    return redrive(q, &w, err);
}

static enum dr_code redrive_child(struct dr_queue *q, const struct dr_op *child, void *arg,
                                  struct dr_err *err)
{
    struct redrive_work w = {.op_id = child->id, .by = ((struct redrive_work *)arg)->by};
    return child->count[DR_S_FAILED] + child->count[DR_S_UNDO_FAILED] > 0 ? redrive(q, &w, err)
                                                                          : DR_OK;
}

enum dr_code dr_queue_ask_outcome(struct dr_queue *q, const struct dr_lease *l, uint64_t frame,
                                  enum dr_commit *out, struct dr_err *err)
{
    static const char sql[] = "SELECT CASE mark WHEN 'committed' THEN 1 ELSE 0 END FROM audit WHERE"
                              " op_id=? AND event='outcome_given' AND step_id=? AND items=?";
    const struct dr_audit_event asked = {.step_id = l->step_id, .items = frame, .tag = "asked"};
    const char *what = "the outcome of a batch is unknown";
    int64_t answer = 0;
    DR_TRY(dr_q_int(&q->r, &answer, -1, err, sql, "iii", l->op_id, l->step_id, (int64_t)frame));
    *out = answer < 0 ? DR_COMMIT_UNKNOWN : answer > 0 ? DR_COMMIT_DONE : DR_COMMIT_NOT_DONE;
    return answer < 0 ? dr_queue_audit_event(q, l->op_id, DR_BY_GUARD, what, &asked, err) : DR_OK;
}

/* A question is open until its step is retried or asks again. */
static enum dr_code give_outcome(struct dr_queue *q, const struct redrive_work *w,
                                 struct dr_err *err)
{
    static const char sql[] =
        "INSERT INTO audit(op_id, at, by, what, event, step_id, items, mark)"
        " SELECT o.id, ?3, ?4, 'the outcome of the batch is given as ' || ?5, 'outcome_given',"
        " s.id, a.items, ?5 FROM operations o JOIN audit a ON a.op_id=o.id JOIN steps s ON"
        " s.id=a.step_id WHERE ?1 IN (o.id, o.parent_id) AND ?2 IN (0, s.id, o.parent_step) AND"
        " a.mark='asked' AND s.status IN (?6, ?7) AND NOT EXISTS(SELECT 1 FROM audit b"
        " WHERE b.op_id=o.id AND b.id>a.id AND b.step_id IN (0, s.id) AND"
        " (b.mark=a.mark OR b.event='retried'))";
    uint64_t count = 0;
    if (strcmp(w->outcome, "committed") != 0 && strcmp(w->outcome, "not-committed") != 0) {
        return dr_fail(err, DR_INPUT, "the outcome must be committed or not-committed");
    }
    DR_TRY(dr_q_change(&q->w, &count, err, sql, "iiissii", w->op_id, w->step_id, dr_queue_now(q),
                       w->by, w->outcome, (int64_t)DR_S_FAILED, (int64_t)DR_S_UNDO_FAILED));
    const char *mistake = count == 0 ? "no batch is waiting for an outcome; retry without one"
                                     : "several batches are waiting for an outcome; name one step";
    return count == 1 ? DR_OK : dr_fail(err, DR_REFUSED, "%s", mistake);
}

static enum dr_code run_redrive(struct dr_queue *q, struct queue_job *job, struct dr_err *err)
{
    struct redrive_work *w = job->arg;
    DR_AUTO(free) struct dr_op *op = dr_calloc(1, sizeof *op);
    DR_TRY(dr_q_read_op(&q->w, w->op_id, op, err));
    DR_TRY(w->outcome != nullptr ? give_outcome(q, w, err) : DR_OK);
    DR_TRY(redrive(q, w, err));
    if (op->has_children) {
        DR_TRY(dr_q_each_child(q, op->id, w->step_id, redrive_child, w, err));
    }
    if (op->parent_id != 0 && w->count > 0) {
        DR_TRY(dr_q_redrive_parent(q, op, w->by, err));
    }
    return DR_OK;
}

enum dr_code dr_queue_retry(struct dr_queue *q, int64_t op_id, int64_t step_id, const char *outcome,
                            const char *by, uint64_t *count_out, struct dr_err *err)
{
    struct redrive_work w = {.op_id = op_id, .step_id = step_id, .by = by, .outcome = outcome};
    enum dr_code rc = dr_q_commit(q, run_redrive, &w, err);
    *count_out = rc == DR_OK ? w.count : 0;
    return rc;
}

/* --- cleanup records ---------------------------------------------------------------------------
 */

static void fill_cleanup(struct queue_statement *st, void *row)
{
    struct dr_cleanup *r = row;
    r->id = dr_q_number(st, 0);
    r->op_id = dr_q_number(st, 1);
    r->step_id = dr_q_number(st, 2);
    dr_copy_text(r->node, sizeof r->node, dr_q_text(st, 3));
    dr_copy_text(r->store_url, sizeof r->store_url, dr_q_text(st, 4));
    dr_copy_text(r->command, sizeof r->command, dr_q_text(st, 5));
    r->is_done = dr_q_number(st, 6) != 0;
    r->tries = (uint32_t)dr_q_number(st, 7);
    dr_copy_text(r->last_error, sizeof r->last_error, dr_q_text(st, 8));
}

enum dr_code dr_queue_cleanups(struct dr_queue *q, bool only_due, struct dr_cleanup *c,
                               uint32_t max, uint32_t *count_out, struct dr_err *err)
{
    /* An operation has ended exactly when ended_at is set; see dr_q_note_end. */
    static const char sql[] =
        "SELECT c.id, c.op_id, c.step_id, c.node, c.store_url, c.command, c.is_done, c.tries,"
        " c.last_error FROM cleanups c JOIN operations o ON o.id=c.op_id WHERE c.is_done=0 AND"
        " (?1=0 OR o.ended_at>0) AND (?3<=0 OR o.owner=?3) ORDER BY c.tries, c.id LIMIT ?2";
    return dr_q_page(&q->r, (struct queue_page){fill_cleanup, c, sizeof *c, max, count_out}, err,
                     sql, "iii", (int64_t)only_due, (int64_t)max, q->owner);
}

struct cleanup_work {
    int64_t id;
    const char *error;
};

static enum dr_code run_cleanup_done(struct dr_queue *q, struct queue_job *job, struct dr_err *err)
{
    static const char sql[] = "UPDATE cleanups SET is_done=CAST(?1 IS NULL AS INTEGER), "
                              "tries=tries+1, last_error=coalesce(?1,'')"
                              " WHERE id=?2";
    const struct cleanup_work *w = job->arg;
    return dr_q_run(&q->w, err, sql, "si", w->error, w->id);
}

enum dr_code dr_queue_cleanup_done(struct dr_queue *q, int64_t cleanup_id,
                                   const char *error_or_null, struct dr_err *err)
{
    struct cleanup_work w = {.id = cleanup_id, .error = error_or_null};
    return dr_q_commit(q, run_cleanup_done, &w, err);
}

/* --- archive -----------------------------------------------------------------------------------
 */

struct expire_work {
    int64_t op_id;
    const char *by;
};

static enum dr_code run_expire(struct dr_queue *q, struct queue_job *job, struct dr_err *err)
{
    static const char sql[] = "UPDATE operations SET archive_expired=1 WHERE id=?";
    const struct expire_work *w = job->arg;
    DR_AUTO(free) struct dr_op *op = dr_calloc(1, sizeof *op);
    DR_TRY(dr_q_read_op(&q->w, w->op_id, op, err));
    if (!dr_op_status_is_final(op->status) && !dr_op_is_incomplete(op)) {
        return dr_fail(err, DR_REFUSED,
                       "operation %" PRId64
                       " is %s: its archive can expire only after it has ended",
                       w->op_id, dr_op_status_name(op->status));
    }
    if (op->needed_by != 0 && op->needed_by == op->parent_id) {
        return dr_fail(err, DR_REFUSED,
                       "operation %" PRId64 " is part of operation %" PRId64
                       ", and their archives expire together",
                       w->op_id, op->parent_id);
    }
    if (op->needed_by != 0) {
        return dr_fail(err, DR_REFUSED,
                       "operation %" PRId64 " still needs the archive of operation %" PRId64
                       "; let it end, or use `drover stop %" PRId64 "`",
                       op->needed_by, w->op_id, op->needed_by);
    }
    DR_TRY(dr_q_run(&q->w, err, sql, "i", w->op_id));
    DR_TRY(dr_q_revise(q, w->op_id, err));
    DR_TRY(dr_q_share_expiry(q, w->op_id, err));
    DR_TRY(dr_q_drop_slices(q, w->op_id, err));
    DR_TRY(dr_q_drop_lists(q, w->op_id, err));
    return dr_q_audit(q, w->op_id, w->by, "archive expired", err);
}

enum dr_code dr_queue_archive_expire(struct dr_queue *q, int64_t op_id, const char *by,
                                     struct dr_err *err)
{
    struct expire_work w = {.op_id = op_id, .by = by};
    return dr_q_commit(q, run_expire, &w, err);
}
