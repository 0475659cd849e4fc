/* SPDX-License-Identifier: Apache-2.0 */
/* Removes old records: the audit and the rollback history of operations that
 * are gone, and workers that were last seen long ago. */
#include "engine/queue/db/queue_private.h"

constexpr int SLICE_ROWS = 10000;

struct trace {
    const char *count;  /* rows older than ?1 that nothing of the queue belongs to any more */
    const char *remove; /* the first SLICE_ROWS of them */
};

#define AUDIT_OVER "at<?1 AND op_id NOT IN (SELECT id FROM operations)"
/* The history of an operation that is still there stays with it. */
#define ROLLBACK_OVER "started_at<?1 AND op_id NOT IN (SELECT id FROM operations)"

static const struct trace traces[] = {
    {"SELECT count(*) FROM audit WHERE " AUDIT_OVER,
     "DELETE FROM audit WHERE id IN (SELECT id FROM audit WHERE " AUDIT_OVER " LIMIT ?2)"},
    {"SELECT count(*) FROM rollbacks WHERE " ROLLBACK_OVER,
     "DELETE FROM rollbacks WHERE id IN (SELECT id FROM rollbacks WHERE " ROLLBACK_OVER
     " LIMIT ?2)"},
    {"SELECT count(*) FROM heartbeats WHERE seen_at<?1",
     "DELETE FROM heartbeats WHERE worker IN (SELECT worker FROM heartbeats WHERE seen_at<?1 LIMIT"
     " ?2)"},
};

struct forget_work {
    dr_wall_ms before;
    const char *remove;
    uint64_t removed;
};

static enum dr_code run_forget(struct dr_queue *q, struct queue_job *job, struct dr_err *err)
{
    struct forget_work *w = job->arg;
    w->removed = 0;
    return dr_q_change(&q->w, &w->removed, err, w->remove, "ii", w->before, (int64_t)SLICE_ROWS);
}

static enum dr_code count_trace(struct dr_queue *q, const struct trace *t, dr_wall_ms before,
                                uint64_t *out, struct dr_err *err)
{
    int64_t count = 0;
    enum dr_code rc = dr_q_int(&q->r, &count, 0, err, t->count, "i", before);
    *out = (uint64_t)count;
    return rc;
}

static enum dr_code remove_trace(struct dr_queue *q, const struct trace *t, dr_wall_ms before,
                                 uint64_t *out, struct dr_err *err)
{
    struct forget_work w = {.before = before, .remove = t->remove};
    enum dr_code rc = DR_OK;
    do {
        rc = dr_q_commit(q, run_forget, &w, err);
        *out += w.removed;
    } while (rc == DR_OK && w.removed == SLICE_ROWS);
    return rc;
}

enum dr_code dr_queue_forget_traces(struct dr_queue *q, dr_wall_ms before, bool with_audit,
                                    bool is_dry_run, struct dr_queue_traces *out,
                                    struct dr_err *err)
{
    uint64_t *const count[] = {&out->audits, &out->rollbacks, &out->heartbeats};
    *out = (struct dr_queue_traces){};
    for (size_t i = with_audit ? 0 : 1; i < sizeof traces / sizeof traces[0]; i++) {
        DR_TRY(is_dry_run ? count_trace(q, &traces[i], before, count[i], err)
                          : remove_trace(q, &traces[i], before, count[i], err));
    }
    return DR_OK;
}
