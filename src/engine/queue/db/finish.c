/* SPDX-License-Identifier: Apache-2.0 */
/* Renews, saves and finishes leases, and sweeps up those that have expired. A call with an outdated
 * token changes nothing. */
#include <assert.h>
#include <inttypes.h>
#include <string.h>
#include <text/engine/queue/db/sql/note_scan.sql.h>

#include "base/fault.h"
#include "engine/queue/db/queue_private.h"

constexpr int SWEEP_MAX = 256;

/* A save or finish as data, so that it can outlive the call. The texts follow the struct. */
struct checkpoint_work {
    struct queue_job job; /* first: the committer frees the whole */
    int64_t step_id, op_id;
    uint64_t token;
    bool is_undo;
    bool is_finish;
    bool needs_probe;
    uint32_t lease_ms;
    uint32_t tries;
    struct dr_checkpoint checkpoint;
    enum dr_outcome outcome;
    dr_wall_ms next_attempt_at;
    uint64_t duration_ms;
    bool is_braked;
    const char *error; /* NULL: none */
    enum dr_code error_code;
};

/* What the step's row says at the moment. */
struct leased_step {
    bool is_held;
    uint32_t stage;
    int64_t done, undone, conflicts, misfits, damaged;
};

static void take_leased_step(struct queue_statement *st, void *arg)
{
    struct leased_step *h = arg;
    h->is_held = true;
    h->stage = (uint32_t)dr_q_number(st, 0);
    h->done = dr_q_number(st, 1);
    h->undone = dr_q_number(st, 2);
    h->conflicts = dr_q_number(st, 3);
    h->misfits = dr_q_number(st, 4);
    h->damaged = dr_q_number(st, 5);
}

static enum dr_code look_up(struct dr_queue *q, const struct checkpoint_work *w,
                            struct leased_step *h, struct dr_err *err)
{
    static const char sql[] =
        "SELECT stage, done, undone, conflicts, misfits, damaged FROM steps s WHERE id=? AND"
        " status={leased} AND lease_token=? AND (SELECT owner FROM operations WHERE id=s.op_id)=?";
    h->is_held = false;
    DR_TRY(dr_q_each(&q->w, take_leased_step, h, err, sql, "iii", w->step_id, (int64_t)w->token,
                     (int64_t)q->owner));
    if (!h->is_held) {
        return dr_fail(err, DR_LOST, "step %" PRId64 " is no longer leased to this worker",
                       w->step_id);
    }
    return DR_OK;
}

static enum dr_code store_checkpoint(struct dr_queue *q, const struct checkpoint_work *w,
                                     const struct leased_step *h, dr_wall_ms now,
                                     struct dr_err *err)
{
    static const char step[] =
        "UPDATE steps SET deaths=CASE WHEN done=?1 AND undone=?2 THEN deaths ELSE 0 END, done=?1,"
        " undone=?2, conflicts=?3, archive_bytes=?, archive_frames=?,"
        " undo_position=?, pass=?, cursor=?, tries=?, needs_probe=?, lease_until=?,"
        " next_attempt_at=?, updated_at=?, failing_since=CASE WHEN ?9=0 THEN 0 ELSE failing_since"
        " END, misfits=?, damaged=? WHERE id=?";
    static const char op[] =
        "UPDATE operations SET items_done=items_done+?, items_undone=items_undone+?,"
        " items_conflict=items_conflict+?, items_misfit=items_misfit+?,"
        " items_damaged=items_damaged+?, progress_at=? WHERE id=?";
    const struct dr_checkpoint *m = &w->checkpoint;
    int64_t until = now + w->lease_ms;
    DR_TRY(dr_q_run(&q->w, err, step, "iiiiiiibiiiiiiii", (int64_t)m->done, (int64_t)m->undone,
                    (int64_t)m->conflicts, (int64_t)m->archive_bytes, (int64_t)m->archive_frames,
                    (int64_t)m->undo_position, (int64_t)m->pass, m->cursor, m->cursor_len,
                    (int64_t)w->tries, (int64_t)w->needs_probe, until, until, now,
                    (int64_t)m->misfits, (int64_t)m->damaged, w->step_id));
    int64_t done = (int64_t)m->done - h->done;
    int64_t undone = (int64_t)m->undone - h->undone;
    int64_t conflicts = (int64_t)m->conflicts - h->conflicts;
    int64_t misfits = (int64_t)m->misfits - h->misfits;
    int64_t damaged = (int64_t)m->damaged - h->damaged;
    if (done != 0 || undone != 0 || conflicts != 0 || misfits != 0 || damaged != 0) {
        DR_TRY(dr_q_run(&q->w, err, op, "iiiiiii", done, undone, conflicts, misfits, damaged, now,
                        w->op_id));
    }
    return DR_OK;
}

static enum dr_code store_estimate(struct dr_queue *q, const struct checkpoint_work *w,
                                   struct dr_err *err)
{
    static const char op[] = "UPDATE operations SET items_estimated=greatest(0, items_estimated+?-"
                             "(SELECT estimated FROM steps WHERE id=?)) WHERE id=?";
    static const char step[] = "UPDATE steps SET estimated=? WHERE id=?";
    const int64_t expected = (int64_t)w->checkpoint.expected;
    DR_TRY(dr_q_run(&q->w, err, op, "iii", expected, w->step_id, w->op_id));
    return dr_q_run(&q->w, err, step, "ii", expected, w->step_id);
}

static enum dr_code store_scan(struct dr_queue *q, const struct checkpoint_work *w,
                               struct dr_err *err)
{
    const struct dr_scan_progress *m = &w->checkpoint.scan;
    return dr_q_run(&q->w, err, note_scan_sql, "iiii", w->step_id, (int64_t)m->pass,
                    (int64_t)((1 - m->share) * 1e9), (int64_t)m->left_ms);
}

static enum dr_step_event event_of(enum dr_outcome outcome)
{
    switch (outcome) {
    case DR_OUT_DONE:
        return DR_ON_DONE;
    case DR_OUT_RELEASE:
        return DR_ON_RELEASE;
    case DR_OUT_RETRY:
        return DR_ON_RETRY;
    case DR_OUT_UNKNOWN:
        return DR_ON_LOST;
    case DR_OUT_QUARANTINE:
        return DR_ON_QUARANTINE;
    }
    assert(false && "outcome");
    return DR_ON_LOST;
}

/* While the worker was busy the operation may have been stopped or rolled back: then the step does
 * not stop where its outcome would put it. */
static void follow_desired_state(enum dr_desired_state desired_state, bool *is_undo,
                                 enum dr_step_status *to)
{
    if (*is_undo) {
        return;
    }
    if (desired_state == DR_DESIRED_ROLLBACK && dr_step_move(*to, DR_ON_UNDO, false, to)) {
        *is_undo = true;
    } else if (desired_state == DR_DESIRED_STOP && *to != DR_S_PROCESSED) {
        (void)dr_step_move(*to, DR_ON_CANCEL, false, to);
    }
}

static enum dr_code store_status(struct dr_queue *q, const struct checkpoint_work *w,
                                 enum dr_step_status to, bool is_undo, dr_wall_ms now,
                                 struct dr_err *err)
{
    static const char sql[] =
        "UPDATE steps SET status=?, is_undo=?, needs_probe=?, tries=?, next_attempt_at=?,"
        " lease_owner='', duration_ms=duration_ms+?, last_error=coalesce(?, last_error),"
        " updated_at=?8, failing_since=CASE ?9 WHEN 1 THEN 0 WHEN 2 THEN (CASE WHEN failing_since=0"
        " THEN ?8 ELSE failing_since END) ELSE failing_since END,"
        " last_error_code=CASE WHEN ?7 IS NULL THEN last_error_code ELSE ?11 END WHERE id=?10";
    bool has_turned = is_undo != w->is_undo; /* undo begins with a clean slate */
    bool needs_probe = !has_turned && w->outcome != DR_OUT_DONE &&
                       (w->needs_probe || w->outcome == DR_OUT_UNKNOWN);
    bool has_failed = w->outcome == DR_OUT_RETRY || w->outcome == DR_OUT_UNKNOWN;
    uint32_t tries = has_turned ? 0 : w->tries + has_failed;
    const char *error = w->outcome == DR_OUT_DONE ? "" : w->error;
    const char *code = w->error_code == DR_OK ? "" : dr_code_name(w->error_code);
    /* 1: a clean slate, 2: failing since now or earlier, 0: as it was */
    bool is_clean = has_turned || w->outcome == DR_OUT_DONE || w->is_braked;
    int64_t failing = is_clean ? 1 : has_failed ? 2 : 0;
    return dr_q_run(&q->w, err, sql, "iiiiiisiiis", (int64_t)to, (int64_t)is_undo,
                    (int64_t)needs_probe, (int64_t)tries,
                    has_failed && !has_turned ? w->next_attempt_at : (int64_t)0,
                    (int64_t)w->duration_ms, error, now, failing, w->step_id, code);
}

static enum dr_code run_finish(struct dr_queue *q, const struct checkpoint_work *w,
                               const struct leased_step *h, dr_wall_ms now, struct dr_err *err)
{
    static const char desired_state_sql[] =
        "SELECT " QUEUE_DESIRED_STATE_TO_FOLLOW("?2") " FROM operations WHERE id=?1";
    static const char wake[] = "UPDATE steps SET ready=1 WHERE wait_for_id=? AND wait_for_id<>0";
    static const char progress[] = "UPDATE operations SET progress_at=? WHERE id=?";
    enum dr_step_status to = DR_S_LEASED;
    bool is_undo = w->is_undo;
    int64_t desired_state = 0;
    DR_TRY(dr_q_int(&q->w, &desired_state, 0, err, desired_state_sql, "ii", w->op_id, w->step_id));
    if (!dr_step_move(DR_S_LEASED, event_of(w->outcome), is_undo, &to)) {
        return dr_fail(err, DR_INTERNAL, "step %" PRId64 ": no such ending", w->step_id);
    }
    bool has_processed = to == DR_S_PROCESSED;
    follow_desired_state((enum dr_desired_state)desired_state, &is_undo, &to);
    DR_TRY(store_status(q, w, to, is_undo, now, err));
    DR_TRY(dr_q_count_move(q, w->op_id, h->stage, DR_S_LEASED, w->is_undo, to, is_undo, err));
    if (has_processed) {
        DR_TRY(dr_q_run(&q->w, err, wake, "i", w->step_id));
    }
    /* A command moves no items, and yet its end is progress. */
    if (w->outcome == DR_OUT_DONE && (int64_t)w->checkpoint.done == h->done &&
        (int64_t)w->checkpoint.undone == h->undone) {
        DR_TRY(dr_q_run(&q->w, err, progress, "ii", now, w->op_id));
    }
    if (w->is_undo) {
        DR_TRY(dr_q_rollback_worked(q, w->op_id, w->duration_ms,
                                    w->outcome == DR_OUT_QUARANTINE ? w->error : nullptr, err));
    }
    if (to == DR_S_PROCESSED || to == DR_S_UNDONE || to == DR_S_CANCELLED || to == DR_S_FAILED) {
        DR_TRY(dr_q_note_end(q, w->op_id, err));
    }
    if (w->is_braked) { /* a child may have ended since the step looked */
        DR_TRY(dr_q_wake_for_child(q, w->op_id, w->step_id, err));
    }
    if (w->outcome == DR_OUT_QUARANTINE) {
        DR_TRY(dr_q_note_failure(q, w->op_id, w->step_id, w->is_undo, w->error, err));
    }
    return DR_OK;
}

static enum dr_code run_checkpoint(struct dr_queue *q, struct queue_job *job, struct dr_err *err)
{
    struct checkpoint_work *w = (struct checkpoint_work *)job;
    struct leased_step h = {};
    dr_wall_ms now = dr_queue_now(q);
    DR_TRY(look_up(q, w, &h, err));
    DR_TRY(store_checkpoint(q, w, &h, now, err));
    if (w->checkpoint.has_expected) {
        DR_TRY(store_estimate(q, w, err));
    }
    if (w->checkpoint.scan.share > 0) {
        DR_TRY(store_scan(q, w, err));
    }
    return w->is_finish ? run_finish(q, w, &h, now, err) : DR_OK;
}

static enum dr_code run_checkpoint_of(struct dr_queue *q, struct queue_job *job, struct dr_err *err)
{
    return run_checkpoint(q, job->arg, err);
}

static enum dr_code find_lost(struct dr_queue *q, const struct dr_lease *l, struct dr_err *err)
{
    enum dr_code rc = DR_OK;
    (void)pthread_mutex_lock(&q->mutex);
    for (unsigned i = 0; i < q->lost_count; i++) {
        if (q->lost[i].step_id == l->step_id && q->lost[i].token == l->token) {
            rc = q->lost[i].err.code;
            if (err != nullptr) {
                *err = q->lost[i].err;
            }
            q->lost[i] = q->lost[--q->lost_count];
            break;
        }
    }
    (void)pthread_mutex_unlock(&q->mutex);
    return rc;
}

/* Copy cursor and error behind the struct: one block, one owner. */
static struct checkpoint_work *copy_work(const struct checkpoint_work *w)
{
    size_t error_bytes = w->error == nullptr ? 0 : strlen(w->error) + 1;
    struct checkpoint_work *copy = dr_malloc(sizeof *copy + w->checkpoint.cursor_len + error_bytes);
    char *tail = (char *)(copy + 1);
    *copy = *w;
    if (w->checkpoint.cursor_len > 0) {
        memcpy(tail, w->checkpoint.cursor, w->checkpoint.cursor_len);
        copy->checkpoint.cursor = tail;
    }
    if (w->error != nullptr) {
        copy->error = memcpy(tail + w->checkpoint.cursor_len, w->error, error_bytes);
    }
    return copy;
}

static enum dr_code hand_over(struct dr_queue *q, const struct dr_lease *l,
                              struct checkpoint_work *w, bool is_durable, struct dr_err *err)
{
    w->step_id = l->step_id;
    w->op_id = l->op_id;
    w->token = l->token;
    w->is_undo = l->is_undo;
    w->needs_probe = l->needs_probe;
    w->tries = l->tries;
    w->checkpoint = l->checkpoint;
    DR_TRY(find_lost(q, l, err));
    struct checkpoint_work *posted = is_durable ? nullptr : copy_work(w);
    if (posted == nullptr) { /* durable, or too little memory to do it later */
        return dr_q_commit(q, run_checkpoint_of, w, err);
    }
    posted->job =
        (struct queue_job){.run = run_checkpoint, .step_id = w->step_id, .token = w->token};
    dr_q_post(q, &posted->job);
    return DR_OK;
}

enum dr_code dr_queue_save(struct dr_queue *q, struct dr_lease *l, uint32_t lease_ms,
                           bool is_durable, struct dr_err *err)
{
    struct checkpoint_work w = {.lease_ms = lease_ms};
    dr_mono_ms begin = dr_mono_now();
    enum dr_code rc = hand_over(q, l, &w, is_durable, err);
    if (rc == DR_OK && is_durable) {
        l->until = begin + lease_ms; /* a posted save prolongs only what the store says */
    }
    dr_fault_point("queue.save.saved");
    return rc;
}

enum dr_code dr_queue_finish(struct dr_queue *q, struct dr_lease *l, const struct dr_finish *f,
                             bool is_durable, struct dr_err *err)
{

    struct checkpoint_work w = {.is_finish = true,
                                .outcome = f->outcome,
                                .next_attempt_at = f->next_attempt_at + q->clock_skew_ms,
                                .duration_ms = f->duration_ms,
                                .is_braked = f->is_braked,
                                .error = f->error,
                                .error_code = f->error_code};
    enum dr_code rc = hand_over(q, l, &w, is_durable, err);
    dr_fault_point("queue.finish.finished");
    return rc;
}

/* --- renewing and sweeping ---------------------------------------------------------------------
 */

struct renew_work {
    const struct dr_lease *lease;
    uint32_t lease_ms;
};

static enum dr_code run_renew(struct dr_queue *q, struct queue_job *job, struct dr_err *err)
{
    static const char sql[] = "UPDATE steps SET lease_until=?1, next_attempt_at=?1 WHERE id=?2 AND"
                              " status={leased} AND lease_token=?3 AND (SELECT owner FROM "
                              "operations WHERE id=steps.op_id)=?4";
    const struct renew_work *w = job->arg;
    uint64_t changed = 0;
    DR_TRY(dr_q_change(&q->w, &changed, err, sql, "iiii", dr_queue_now(q) + w->lease_ms,
                       w->lease->step_id, (int64_t)w->lease->token, (int64_t)q->owner));
    if (changed == 0) {
        return dr_fail(err, DR_LOST, "step %" PRId64 " is no longer leased to this worker",
                       w->lease->step_id);
    }
    return DR_OK;
}

enum dr_code dr_queue_renew(struct dr_queue *q, struct dr_lease *l, uint32_t lease_ms,
                            struct dr_err *err)
{
    struct renew_work w = {.lease = l, .lease_ms = lease_ms};
    dr_mono_ms begin = dr_mono_now();
    DR_TRY(find_lost(q, l, err));
    DR_TRY(dr_q_commit(q, run_renew, &w, err));
    l->until = begin + lease_ms;
    return DR_OK;
}

/* Steps of the owner ?2 whose lease or wait has ended by ?1. */
#define DUE_STEPS                                                                                  \
    " FROM steps s JOIN operations o ON o.id=s.op_id WHERE " QUEUE_LEASED                          \
    " AND status IN ({leased},{waiting}) AND next_attempt_at<=?1 AND owner=?2"

struct sweep_row {
    int64_t id, op_id;
    enum dr_step_status status;
    bool is_undo;
    uint32_t stage;
    enum dr_desired_state desired_state;
};

static void fill_due(struct queue_statement *st, void *row)
{
    struct sweep_row *r = row;
    r->id = dr_q_number(st, 0);
    r->op_id = dr_q_number(st, 1);
    r->status = (enum dr_step_status)dr_q_number(st, 2);
    r->is_undo = dr_q_number(st, 3) != 0;
    r->stage = (uint32_t)dr_q_number(st, 4);
    r->desired_state = (enum dr_desired_state)dr_q_number(st, 5);
}

static enum dr_code sweep_one(struct dr_queue *q, const struct sweep_row *r, dr_wall_ms now,
                              struct dr_err *err)
{
    static const char sql[] =
        "UPDATE steps SET status=?1, is_undo=?2, needs_probe=?3, tries=CASE WHEN is_undo=?2 THEN"
        " tries ELSE 0 END, deaths=deaths + 1, lease_owner='', next_attempt_at=0, updated_at=?4 "
        "WHERE id=?5";
    enum dr_step_status to = r->status;
    bool is_undo = r->is_undo;
    bool is_lease = r->status == DR_S_LEASED;
    if (!dr_step_move(r->status, is_lease ? DR_ON_LOST : DR_ON_WAKE, is_undo, &to)) {
        return dr_fail(err, DR_INTERNAL, "step %" PRId64 " cannot be swept", r->id);
    }
    follow_desired_state(r->desired_state, &is_undo, &to);
    /* A step that was waiting keeps its state; one whose lease expired must be probed. */
    static const char keep[] =
        "UPDATE steps SET status=?, is_undo=?, next_attempt_at=0, updated_at=? WHERE id=?";
    DR_TRY(is_lease
               ? dr_q_run(&q->w, err, sql, "iiiii", (int64_t)to, (int64_t)is_undo,
                          (int64_t)(is_undo == r->is_undo), now, r->id)
               : dr_q_run(&q->w, err, keep, "iiii", (int64_t)to, (int64_t)is_undo, now, r->id));
    return dr_q_count_move(q, r->op_id, r->stage, r->status, r->is_undo, to, is_undo, err);
}

static enum dr_code run_sweep(struct dr_queue *q, struct queue_job *job, struct dr_err *err)
{
    static const char sql[] =
        "SELECT s.id, op_id, status, is_undo, stage, " QUEUE_DESIRED_STATE_TO_FOLLOW("s.id")
            DUE_STEPS " LIMIT 256";
    uint64_t *moved = job->arg;
    DR_AUTO(free) struct sweep_row *row = dr_malloc(SWEEP_MAX * sizeof *row);
    uint32_t count = 0;
    dr_wall_ms now = dr_queue_now(q);
    *moved = 0;
    DR_TRY(dr_q_page(&q->w, (struct queue_page){fill_due, row, sizeof *row, SWEEP_MAX, &count}, err,
                     sql, "ii", now, (int64_t)q->owner));
    for (unsigned i = 0; i < count; i++) {
        DR_TRY(sweep_one(q, &row[i], now, err));
        DR_TRY(dr_q_note_end(q, row[i].op_id, err));
    }
    *moved = count;
    return DR_OK;
}

enum dr_code dr_queue_sweep(struct dr_queue *q, uint64_t *moved_out, struct dr_err *err)
{
    static const char due[] = "SELECT count(*)" DUE_STEPS;
    int64_t count = 0;
    *moved_out = 0;
    DR_TRY(dr_q_int(&q->r, &count, 0, err, due, "ii", dr_queue_now(q), (int64_t)q->owner));
    if (count == 0) {
        return DR_OK;
    }
    return dr_q_commit(q, run_sweep, moved_out, err);
}
