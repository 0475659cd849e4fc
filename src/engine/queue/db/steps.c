/* SPDX-License-Identifier: Apache-2.0 */
/* Moves steps, one or many, and updates the numbers that depend on them: counts by status, open
 * stages, the end. Everything here runs inside a committer job. */
#include <stdio.h>
#include <text/engine/queue/db/sql/count_stages.sql.h>
#include <text/engine/queue/db/sql/count_steps.sql.h>

#include "engine/kind.h"
#include "engine/queue/db/queue_private.h"

enum dr_code dr_q_count_move(struct dr_queue *q, int64_t op_id, uint32_t stage,
                             enum dr_step_status from, bool from_undo, enum dr_step_status to,
                             bool to_undo, struct dr_err *err)
{
    static const char counts[] =
        "UPDATE operations SET steps_created=steps_created+?, steps_leased=steps_leased+?, "
        "steps_waiting=steps_waiting+?, steps_unknown=steps_unknown+?, "
        "steps_failed=steps_failed+?, steps_processed=steps_processed+?, "
        "steps_cancelled=steps_cancelled+?,"
        " steps_undoing=steps_undoing+?, steps_undone=steps_undone+?, "
        "steps_undo_failed=steps_undo_failed+? WHERE id=?";
    static const char stages[] =
        "UPDATE stages SET open=open+?, undo_open=undo_open+? WHERE op_id=? AND stage=?";
    int64_t d[DR_S_COUNT] = {};
    d[from]--;
    d[to]++;
    DR_TRY(dr_q_run(&q->w, err, counts, "iiiiiiiiiii", d[0], d[1], d[2], d[3], d[4], d[5], d[6],
                    d[7], d[8], d[9], op_id));
    int64_t open = (int64_t)dr_step_is_open(to, to_undo) - dr_step_is_open(from, from_undo);
    int64_t undo =
        (int64_t)dr_step_is_undo_open(to, to_undo) - dr_step_is_undo_open(from, from_undo);
    if (open != 0 || undo != 0) {
        DR_TRY(dr_q_run(&q->w, err, stages, "iiii", open, undo, op_id, (int64_t)stage));
    }
    return DR_OK;
}

/* What besides the status changes with an event. */
static const char *effect_of(enum dr_step_event on)
{
    switch (on) {
    case DR_ON_LOST:
        return ", needs_probe=1, deaths=deaths+1, next_attempt_at=0, lease_owner=''";
    case DR_ON_UNDO:
        return ", is_undo=1, needs_probe=0, tries=0, deaths=0, next_attempt_at=0, failing_since=0,"
               " lease_owner=''";
    case DR_ON_CANCEL:
        return ", needs_probe=CASE WHEN status={unknown} THEN 1 ELSE needs_probe END, "
               "next_attempt_at=0";
    case DR_ON_REDRIVE:
        return ", tries=0, deaths=0, next_attempt_at=0, failing_since=0";
    case DR_ON_REARM:
        return ", is_undo=0, touched=0, needs_probe=0, tries=0, deaths=0, done=0, undone=0,"
               " undo_position=0, pass=0, cursor=NULL, archive_bytes=0, archive_frames=0,"
               " next_attempt_at=0, failing_since=0, last_error='', last_error_code=''";
    case DR_ON_REPEAT:
        return ", tries=0, deaths=0, next_attempt_at=0, failing_since=0, undone=0, conflicts=0,"
               " misfits=0, damaged=0, undo_position=0";
    case DR_ON_LEASE:
    case DR_ON_DONE:
    case DR_ON_RELEASE:
    case DR_ON_RETRY:
    case DR_ON_QUARANTINE:
    case DR_ON_WAKE:
    case DR_ON_RESUME:
    case DR_EVENT_COUNT:
        return "";
    }
    return "";
}

enum dr_code dr_q_move_all(struct dr_queue *q, int64_t op_id, enum dr_step_status from,
                           enum dr_step_event on, bool is_undo, const char *condition,
                           uint64_t *moved, struct dr_err *err)
{
    enum dr_step_status to = from;
    if (!dr_step_move(from, on, is_undo, &to)) {
        return dr_fail(err, DR_INTERNAL, "no move from %s by event %d", dr_step_status_name(from),
                       (int)on);
    }
    char sql[1024];
    (void)snprintf(
        sql, sizeof sql,
        "UPDATE steps SET status=%d%s, updated_at=%lld WHERE id >= (SELECT first_step FROM"
        " operations WHERE id=%lld) AND id < (SELECT first_step + steps FROM operations WHERE"
        " id=%lld) AND status=%d AND is_undo=%d %s",
        (int)to, effect_of(on), (long long)dr_queue_now(q), (long long)op_id, (long long)op_id,
        (int)from, (int)is_undo, condition);
    return dr_q_change_once(&q->w, moved, sql, err);
}

enum dr_code dr_q_recount(struct dr_queue *q, int64_t op_id, struct dr_err *err)
{
    DR_TRY(dr_q_run(&q->w, err, count_steps_sql, "i", op_id));
    return dr_q_run(&q->w, err, count_stages_sql, "i", op_id);
}

static bool is_undo_left(const uint64_t n[DR_S_COUNT])
{
    return n[DR_S_UNDOING] + n[DR_S_UNDO_FAILED] + n[DR_S_LEASED] + n[DR_S_WAITING] +
               n[DR_S_UNKNOWN] >
           0;
}

/* A partial rollback is over: what it undid may run again, and the operation is stopped. What
 * could not be put back whole stays undone, because its archive is still needed. */
static enum dr_code end_partial(struct dr_queue *q, int64_t op_id, int64_t to, struct dr_err *err)
{
    static const char turn[] =
        "UPDATE operations SET wish={wish_stop}, is_rolling_back=0, rollback_to=0 WHERE id=?";
    static const char ready[] =
        "UPDATE steps SET ready=CAST(wait_for_id=0 OR EXISTS(SELECT 1 FROM steps b WHERE"
        " b.id=steps.wait_for_id AND b.status={processed}) AS INTEGER) "
        "WHERE " QUEUE_STEPS_OF_1_AFTER_2;
    DR_TRY(dr_q_rollback_end(q, op_id, err));
    DR_TRY(dr_q_move_all(q, op_id, DR_S_UNDONE, DR_ON_REARM, true,
                         "AND conflicts+misfits+damaged=0", nullptr, err));
    DR_TRY(dr_q_run(&q->w, err, ready, "ii", op_id, to));
    DR_TRY(dr_q_run(&q->w, err, turn, "i", op_id));
    DR_TRY(dr_q_recount(q, op_id, err));
    return dr_q_settle(q, op_id, DR_DESIRED_STOP, err);
}

enum dr_code dr_q_drop_slices(struct dr_queue *q, int64_t op_id, struct dr_err *err)
{
    static const char sql[] = "DELETE FROM slices WHERE op_id=?1 AND (SELECT archive_expired=1 OR"
                              " archive_days=0 FROM operations WHERE id=?1)";
    return dr_q_run(&q->w, err, sql, "i", op_id);
}

/* A stopped operation may go on, and so may one that is done, after a partial rollback. An update
 * and a child can only be rolled back as a whole, and that reads the archive. */
static enum dr_code drop_spent_slices(struct dr_queue *q, int64_t op_id, enum dr_op_status status,
                                      struct dr_err *err)
{
    DR_AUTO(free) struct dr_op *op = dr_calloc(1, sizeof *op);
    int64_t has_slices = 0;
    DR_TRY(dr_q_int(&q->w, &has_slices, 0, err, "SELECT 1 FROM slices WHERE op_id=? LIMIT 1", "i",
                    op_id));
    if (has_slices == 0) {
        return DR_OK;
    }
    DR_TRY(dr_q_read_op(&q->w, op_id, op, err));
    const bool is_whole = op->parent_id != 0 || dr_kinds_is_update(op->kind);
    if (status == DR_O_ROLLED_BACK || (status == DR_O_DONE && is_whole)) {
        return dr_q_run(&q->w, err, "DELETE FROM slices WHERE op_id=?", "i", op_id);
    }
    return dr_q_drop_slices(q, op_id, err);
}

enum dr_code dr_q_note_end(struct dr_queue *q, int64_t op_id, struct dr_err *err)
{
    static const char get[] =
        "SELECT wish, ended_at, archive_days, " QUEUE_COUNTS ", rollback_to, is_recheck_due,"
        " parent_id, parent_step FROM operations WHERE id=?";
    static const char set[] =
        "UPDATE operations SET ended_at=?1, waiting='', waiting_cause='',"
        " archive_until=CASE WHEN archive_days>0 AND undo_round<=rechecks AND"
        " ?1>0 THEN ?1 + archive_days * 86400000 ELSE archive_until END WHERE id=?2";
    struct queue_statement *st = nullptr;
    bool has_row = false;
    uint64_t count[DR_S_COUNT];
    DR_TRY(dr_q_bind(&q->w, &st, err, get, "i", op_id));
    DR_TRY(dr_q_step(st, &has_row, err));
    if (!has_row) {
        return DR_OK;
    }
    enum dr_desired_state desired_state = (enum dr_desired_state)dr_q_number(st, 0);
    bool has_ended = dr_q_number(st, 1) != 0;
    for (uint32_t i = 0; i < DR_S_COUNT; i++) {
        count[i] = (uint64_t)dr_q_number(st, 3 + (int)i);
    }
    int64_t to = dr_q_number(st, 3 + DR_S_COUNT);
    bool is_recheck_due = dr_q_number(st, 4 + DR_S_COUNT) != 0;
    const int64_t parent_id = dr_q_number(st, 5 + DR_S_COUNT);
    const int64_t parent_step = dr_q_number(st, 6 + DR_S_COUNT);
    dr_q_reset(st);
    if (is_recheck_due && !has_ended && !is_undo_left(count)) {
        bool is_begun = false;
        DR_TRY(dr_q_next_round(q, op_id, true, &is_begun, err));
        if (is_begun) {
            return DR_OK;
        }
    }
    if (desired_state == DR_DESIRED_ROLLBACK && to > 0 && !is_undo_left(count)) {
        return end_partial(q, op_id, to, err);
    }
    enum dr_op_status status = dr_op_status_of(desired_state, count);
    bool is_final = dr_op_status_is_final(status);
    if (is_final || has_ended) {
        DR_TRY(dr_q_revise(q, op_id, err));
    }
    if (is_final == has_ended) {
        return DR_OK;
    }
    DR_TRY(dr_q_run(&q->w, err, set, "ii", is_final ? dr_queue_now(q) : (int64_t)0, op_id));
    if (desired_state == DR_DESIRED_STOP) {
        DR_TRY(dr_q_add_up_children(q, parent_id != 0 ? parent_id : op_id, err));
    }
    if (is_final) {
        DR_TRY(drop_spent_slices(q, op_id, status, err));
        DR_TRY(parent_id != 0 ? dr_q_wake_for_child(q, parent_id, parent_step, err)
                              : dr_q_share_expiry(q, op_id, err));
    }
    return status == DR_O_ROLLED_BACK ? dr_q_rollback_end(q, op_id, err) : DR_OK;
}

struct rule {
    enum dr_step_status from;
    enum dr_step_event on;
    const char *condition;
};

static enum dr_code apply(struct dr_queue *q, int64_t op_id, const struct rule *rule, size_t count,
                          int64_t behind, uint64_t *moved, struct dr_err *err)
{
    char condition[256];
    for (size_t i = 0; i < count; i++) {
        (void)snprintf(condition, sizeof condition, "%s AND id>%lld", rule[i].condition,
                       (long long)behind);
        DR_TRY(dr_q_move_all(q, op_id, rule[i].from, rule[i].on, false, condition, moved, err));
    }
    return DR_OK;
}

enum dr_code dr_q_settle(struct dr_queue *q, int64_t op_id, enum dr_desired_state desired_state,
                         struct dr_err *err)
{
    /* What a clean-up has removed since the stop must be made again. */
    static const struct rule run[] = {
        {DR_S_CANCELLED, DR_ON_RESUME, ""},
        {DR_S_PROCESSED, DR_ON_RESUME,
         "AND cleanup IS NOT NULL AND EXISTS(SELECT 1 FROM cleanups c WHERE c.step_id=steps.id AND"
         " c.is_done=1)"},
    };
    static const struct rule stop[] = {{DR_S_CREATED, DR_ON_CANCEL, ""},
                                       {DR_S_WAITING, DR_ON_CANCEL, ""},
                                       {DR_S_UNKNOWN, DR_ON_CANCEL, ""}};
    /* Any step that was ever leased may have had an effect, even if nothing was saved. */
    static const struct rule rollback[] = {
        {DR_S_CREATED, DR_ON_CANCEL, "AND touched=0"},
        {DR_S_CREATED, DR_ON_UNDO, "AND touched=1"},
        {DR_S_WAITING, DR_ON_UNDO, ""},
        {DR_S_UNKNOWN, DR_ON_UNDO, ""},
        {DR_S_FAILED, DR_ON_UNDO, ""},
        {DR_S_PROCESSED, DR_ON_UNDO, ""},
        {DR_S_CANCELLED, DR_ON_UNDO, "AND touched=1"},
        /* A clean-up has run its command in its place. */
        {DR_S_CANCELLED, DR_ON_UNDO,
         "AND rollback_query<>'" DR_PLAN_UNDO_NOTHING "' AND EXISTS(SELECT 1 FROM cleanups c WHERE"
         " c.op_id=steps.op_id AND c.command=steps.query AND c.is_done=1)"},
    };
    static const char to[] = "SELECT rollback_to FROM operations WHERE id=?";
    int64_t behind = 0;
    uint64_t moved = 0;
    switch (desired_state) {
    case DR_DESIRED_RUN:
        DR_TRY(apply(q, op_id, run, sizeof run / sizeof run[0], 0, &moved, err));
        break;
    case DR_DESIRED_STOP:
        DR_TRY(apply(q, op_id, stop, sizeof stop / sizeof stop[0], 0, &moved, err));
        break;
    case DR_DESIRED_ROLLBACK:
        DR_TRY(dr_q_int(&q->w, &behind, 0, err, to, "i", op_id));
        DR_TRY(
            apply(q, op_id, rollback, sizeof rollback / sizeof rollback[0], behind, &moved, err));
        break;
    case DR_DESIRED_UNAPPROVED:
    case DR_DESIRED_PAUSE:
    case DR_DESIRED_COUNT:
        break;
    }
    if (moved > 0) {
        DR_TRY(dr_q_recount(q, op_id, err));
    }
    return dr_q_note_end(q, op_id, err);
}

enum dr_code dr_q_lose_leases(struct dr_queue *q, int64_t op_id, struct dr_err *err)
{
    int64_t desired_state = 0;
    DR_TRY(dr_q_move_all(q, op_id, DR_S_LEASED, DR_ON_LOST, false, "", nullptr, err));
    DR_TRY(dr_q_move_all(q, op_id, DR_S_LEASED, DR_ON_LOST, true, "", nullptr, err));
    DR_TRY(dr_q_recount(q, op_id, err));
    DR_TRY(dr_q_int(&q->w, &desired_state, 0, err, "SELECT wish FROM operations WHERE id=?", "i",
                    op_id));
    return dr_q_settle(q, op_id, (enum dr_desired_state)desired_state, err);
}
