/* SPDX-License-Identifier: Apache-2.0 */
/* Writes the counts of legal holds to the audit, and replays them. Any thread. */
#include "engine/queue/legal_counts.h"

#include <string.h>

#include "engine/queue/db/queue_private.h"

/* As stored in audit.event, in the order of enum dr_hold_event. */
static const char *const names[] = {"",          "hold_before", "hold_after",   "hold_given_up",
                                    "hold_kept", "hold_shrunk", "hold_failure", "retried"};

struct note_work {
    const struct dr_lease *lease;
    const char *tag, *event, *line;
    uint64_t items;
};

static enum dr_code run_note(struct dr_queue *q, struct queue_job *job, struct dr_err *err)
{
    static const char sql[] = "INSERT INTO audit(op_id, at, by, what, event, step_id, items, mark)"
                              " VALUES(?, ?, 'drover', ?, ?, ?, ?, ?)";
    const struct note_work *w = job->arg;
    return dr_q_run(&q->w, err, sql, "iissiis", w->lease->op_id, dr_queue_now(q), w->line, w->event,
                    w->lease->step_id, (int64_t)w->items, w->tag);
}

enum dr_code dr_queue_note_hold(struct dr_queue *q, const struct dr_lease *l, const char *tag,
                                enum dr_hold_event event, uint64_t items, const char *line,
                                struct dr_err *err)
{
    return dr_q_commit(q, run_note, &(struct note_work){l, tag, names[event], line, items}, err);
}

struct replay {
    struct dr_hold_record record;
    int64_t shrunk_step; /* 0: no loss waits for a retry */
    uint64_t shrunk_items;
};

static void take_event(struct queue_statement *st, void *arg)
{
    struct replay *r = arg;
    const int64_t step = dr_q_number(st, 1);
    const uint64_t items = (uint64_t)dr_q_number(st, 2);
    enum dr_hold_event event = DR_HOLD_RETRIED;
    while (event != DR_HOLD_UNSEEN && strcmp(names[event], dr_q_text(st, 0)) != 0) {
        event--;
    }
    r->record.failures += event == DR_HOLD_FAILURE;
    if (event == DR_HOLD_SHRUNK) {
        *r = (struct replay){r->record, step, items};
    } else if (event == DR_HOLD_RETRIED && r->shrunk_step != 0 &&
               (step == 0 || step == r->shrunk_step)) {
        *r = (struct replay){.record = {.state = DR_HOLD_AFTER, .items = r->shrunk_items}};
    } else if (event != DR_HOLD_UNSEEN && event <= DR_HOLD_GIVEN_UP && event != r->record.state) {
        *r = (struct replay){.record = {.state = event, .items = items}};
    }
}

enum dr_code dr_queue_hold_record(struct dr_queue *q, int64_t op_id, const char *tag,
                                  struct dr_hold_record *out, struct dr_err *err)
{
    static const char sql[] = "SELECT event, step_id, items FROM audit WHERE op_id=? AND"
                              " (mark=? OR event='retried') ORDER BY id";
    struct replay r = {};
    const enum dr_code rc = dr_q_each(&q->r, take_event, &r, err, sql, "is", op_id, tag);
    *out = r.record;
    return rc;
}
