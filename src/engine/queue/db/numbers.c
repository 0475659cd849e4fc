/* SPDX-License-Identifier: Apache-2.0 */
/* What health and alerts ask: who works on the queue, how deep it is, what failed. Reads touch the
 * operations that are not over and short tables of their own, never the steps. */
#include "base/str.h"
#include "engine/queue/db/queue_private.h"

constexpr int64_t HEARTBEATS_KEPT_MS = 24 * 3600 * 1000;
constexpr int64_t HOUR_MS = 3600 * 1000;

struct beat_work {
    struct queue_job job; /* first: freed by the committer */
    char worker[DR_NAME_BYTES];
    bool is_ending;
};

static enum dr_code run_beat(struct dr_queue *q, struct queue_job *job, struct dr_err *err)
{
    static const char beat[] =
        "INSERT INTO heartbeats(worker, started_at, seen_at, has_ended) VALUES(?1,?2,?2,?3)"
        " ON CONFLICT(worker) DO UPDATE SET seen_at=?2, has_ended=?3";
    static const char forget[] = "DELETE FROM heartbeats WHERE seen_at<?";
    const struct beat_work *w = (const struct beat_work *)job;
    dr_wall_ms now = dr_queue_now(q);
    job->is_quiet = true;
    DR_TRY(dr_q_run(&q->w, err, beat, "sii", w->worker, now, (int64_t)w->is_ending));
    return dr_q_run(&q->w, err, forget, "i", now - HEARTBEATS_KEPT_MS);
}

void dr_queue_heartbeat(struct dr_queue *q, const char *worker, bool is_ending)
{
    struct beat_work *w = dr_calloc(1, sizeof *w);
    w->job.run = run_beat;
    w->is_ending = is_ending;
    dr_copy_text(w->worker, sizeof w->worker, worker);
    dr_q_post(q, &w->job);
}

static void fill_heartbeat(struct queue_statement *st, void *row)
{
    struct dr_heartbeat *one = row;
    *one = (struct dr_heartbeat){.started_at = dr_q_number(st, 1),
                                 .seen_at = dr_q_number(st, 2),
                                 .is_ended = dr_q_number(st, 3) != 0};
    dr_copy_text(one->worker, sizeof one->worker, dr_q_text(st, 0));
}

enum dr_code dr_queue_heartbeats(struct dr_queue *q, struct dr_heartbeat *h, uint32_t max,
                                 uint32_t *count_out, struct dr_err *err)
{
    static const char sql[] =
        "SELECT worker, started_at, seen_at, has_ended FROM heartbeats ORDER BY"
        " seen_at DESC LIMIT ?";
    return dr_q_page(&q->r, (struct queue_page){fill_heartbeat, h, sizeof *h, max, count_out}, err,
                     sql, "i", (int64_t)max);
}

static void add_op(struct queue_statement *st, void *arg)
{
    struct dr_queue_facts *out = arg;
    uint64_t n[DR_S_COUNT];
    enum dr_desired_state desired_state = (enum dr_desired_state)dr_q_number(st, 0);
    for (uint32_t i = 0; i < DR_S_COUNT; i++) {
        n[i] = (uint64_t)dr_q_number(st, 1 + (int)i);
    }
    if (desired_state == DR_DESIRED_RUN || desired_state == DR_DESIRED_ROLLBACK) {
        out->depth +=
            n[DR_S_CREATED] + n[DR_S_LEASED] + n[DR_S_WAITING] + n[DR_S_UNKNOWN] + n[DR_S_UNDOING];
    }
    out->steps_quarantined += n[DR_S_FAILED];
    out->steps_undo_failed += n[DR_S_UNDO_FAILED];
    switch (dr_op_status_of(desired_state, n)) {
    case DR_O_QUEUED:
    case DR_O_RUNNING:
        out->ops_running++;
        break;
    case DR_O_PAUSING:
    case DR_O_PAUSED:
        out->ops_paused++;
        break;
    case DR_O_BLOCKED:
        out->ops_blocked++;
        break;
    case DR_O_ROLLING_BACK:
        out->ops_rolling_back++;
        break;
    case DR_O_ROLLBACK_BLOCKED:
        out->ops_rollback_blocked++;
        break;
    case DR_O_PLANNED:
    case DR_O_STOPPING:
    case DR_O_STOPPED:
    case DR_O_DONE:
    case DR_O_ROLLED_BACK:
    case DR_O_COUNT:
        break;
    }
}

enum dr_code dr_queue_numbers(struct dr_queue *q, dr_wall_ms now, dr_wall_ms since,
                              struct dr_queue_facts *out, struct dr_err *err)
{
    static const char ops[] = "SELECT wish, " QUEUE_COUNTS " FROM operations WHERE ended_at=0";
    static const char failed[] = "SELECT count(DISTINCT op_id) FROM failures WHERE at>?";
    static const char runs[] = "SELECT count(*) FROM rollbacks WHERE started_at>=?";
    static const char blocked[] =
        "SELECT count(*) FROM rollbacks r LEFT JOIN operations o ON o.id=r.op_id WHERE"
        " r.started_at>=? AND (r.first_error<>'' OR (r.ended_at=0 AND (o.id IS NULL OR "
        "o.steps_undo_failed>0)))";
    static const char due[] =
        "SELECT count(*) FROM cleanups c JOIN operations o ON o.id=c.op_id WHERE c.is_done=0 AND"
        " o.ended_at>0";
    static const char failing[] =
        "SELECT count(*) FROM cleanups c JOIN operations o ON o.id=c.op_id WHERE c.is_done=0 AND"
        " o.ended_at>0 AND c.tries>=3";
    int64_t n[5] = {};
    *out = (struct dr_queue_facts){};
    DR_TRY(dr_q_each(&q->r, add_op, out, err, ops, ""));
    DR_TRY(dr_q_int(&q->r, &n[0], 0, err, failed, "i", now - HOUR_MS));
    DR_TRY(dr_q_int(&q->r, &n[1], 0, err, runs, "i", since));
    DR_TRY(dr_q_int(&q->r, &n[2], 0, err, blocked, "i", since));
    DR_TRY(dr_q_int(&q->r, &n[3], 0, err, due, ""));
    DR_TRY(dr_q_int(&q->r, &n[4], 0, err, failing, ""));
    out->failed_last_hour = (uint64_t)n[0];
    out->rollbacks = (uint64_t)n[1];
    out->rollbacks_failed = (uint64_t)n[2];
    out->cleanups_due = (uint64_t)n[3];
    out->cleanups_failing = (uint64_t)n[4];
    return DR_OK;
}
