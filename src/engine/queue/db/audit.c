/* SPDX-License-Identifier: Apache-2.0 */
/* The audit: lines for people, some of which also record an event that drover reads back. Any
 * thread. */
#include <stdio.h>

#include "base/str.h"
#include "base/words.h"
#include "engine/queue/db/queue_private.h"
#include "engine/queue/reclaimed.h"
#include "engine/queue/watch.h"

/* As stored in audit.event. */
static const char *const event_names[] = {
    [DR_AUDIT_PLAIN] = "",
    [DR_AUDIT_SKIPPED_ITEMS] = "skipped_items",
    [DR_AUDIT_LATE_ITEMS] = "late_items",
    [DR_AUDIT_RECOVERY_RETRY] = "recovery_retry",
    [DR_AUDIT_STATUS_PUBLISHED] = "status_published",
};

struct audit_work {
    int64_t op_id;
    const char *by;
    const char *what;
    struct dr_audit_event event;
};

static enum dr_code insert_line(struct dr_queue *q, const struct audit_work *w, struct dr_err *err)
{
    static const char sql[] = "INSERT INTO audit(op_id, at, by, what, event, step_id, items, mark)"
                              " VALUES(?,?,?,?,?,?,?,?)";
    const struct dr_audit_event *e = &w->event;
    return dr_q_run(&q->w, err, sql, "iisssiis", w->op_id, dr_queue_now(q), dr_or_empty(w->by),
                    w->what, event_names[e->type], e->step_id, (int64_t)e->items,
                    dr_or_empty(e->tag));
}

enum dr_code dr_q_audit(struct dr_queue *q, int64_t op_id, const char *by, const char *what,
                        struct dr_err *err)
{
    const struct audit_work w = {.op_id = op_id, .by = by, .what = what};
    return insert_line(q, &w, err);
}

static enum dr_code run_audit(struct dr_queue *q, struct queue_job *job, struct dr_err *err)
{
    return insert_line(q, job->arg, err);
}

enum dr_code dr_queue_audit(struct dr_queue *q, int64_t op_id, const char *by, const char *what,
                            struct dr_err *err)
{
    struct audit_work w = {.op_id = op_id, .by = by, .what = what};
    return dr_q_commit(q, run_audit, &w, err);
}

enum dr_code dr_queue_audit_event(struct dr_queue *q, int64_t op_id, const char *by,
                                  const char *what, const struct dr_audit_event *event,
                                  struct dr_err *err)
{
    struct audit_work w = {.op_id = op_id, .by = by, .what = what, .event = *event};
    return dr_q_commit(q, run_audit, &w, err);
}

enum dr_code dr_queue_count_events(struct dr_queue *q, int64_t op_id,
                                   const struct dr_audit_event *event, uint64_t *count_out,
                                   struct dr_err *err)
{
    static const char sql[] =
        "SELECT count(*) FROM audit WHERE op_id=? AND event=? AND step_id=? AND mark=?";
    int64_t count = 0;
    enum dr_code rc = dr_q_int(&q->r, &count, 0, err, sql, "isis", op_id, event_names[event->type],
                               event->step_id, dr_or_empty(event->tag));
    *count_out = (uint64_t)count;
    return rc;
}

static void fill_audit(struct queue_statement *st, void *row)
{
    struct dr_audit *r = row;
    r->id = dr_q_number(st, 0);
    r->op_id = dr_q_number(st, 1);
    r->at = dr_q_number(st, 2);
    dr_copy_text(r->by, sizeof r->by, dr_q_text(st, 3));
    dr_copy_text(r->what, sizeof r->what, dr_q_text(st, 4));
}

enum dr_code dr_queue_audits(struct dr_queue *q, int64_t op_id, int64_t after, struct dr_audit *a,
                             uint32_t max, uint32_t *count_out, struct dr_err *err)
{
    static const char all[] =
        "SELECT id, op_id, at, by, what FROM audit WHERE id>?1 AND ?2=0 ORDER BY id LIMIT ?3";
    static const char own[] =
        "SELECT id, op_id, at, by, what FROM audit WHERE id>?1 AND op_id=?2 ORDER BY id LIMIT ?3";
    return dr_q_page(&q->r, (struct queue_page){fill_audit, a, sizeof *a, max, count_out}, err,
                     op_id == 0 ? all : own, "iii", after, op_id, (int64_t)max);
}

enum dr_code dr_queue_audits_before(struct dr_queue *q, int64_t op_id, int64_t before,
                                    struct dr_audit *a, uint32_t max, uint32_t *count_out,
                                    struct dr_err *err)
{
    static const char all[] =
        "SELECT id, op_id, at, by, what FROM audit WHERE id<?1 AND ?2=0 ORDER BY id DESC LIMIT ?3";
    static const char own[] = "SELECT id, op_id, at, by, what FROM audit WHERE id<?1 AND op_id=?2"
                              " ORDER BY id DESC LIMIT ?3";
    return dr_q_page(&q->r, (struct queue_page){fill_audit, a, sizeof *a, max, count_out}, err,
                     op_id == 0 ? all : own, "iii", before, op_id, (int64_t)max);
}

enum dr_code dr_queue_audit_range(struct dr_queue *q, dr_wall_ms from, dr_wall_ms upto,
                                  int64_t *after_out, int64_t *last_out, struct dr_err *err)
{
    static const char first[] = "SELECT min(id+0)-1 FROM audit WHERE at>=? AND at<?";
    static const char last[] = "SELECT max(id+0) FROM audit WHERE at>=? AND at<?";
    const dr_wall_ms end = upto != 0 ? upto : INT64_MAX;
    DR_TRY(dr_q_int(&q->r, after_out, 0, err, first, "ii", from, end));
    return dr_q_int(&q->r, last_out, 0, err, last, "ii", from, end);
}

enum dr_code dr_queue_last_audited(struct dr_queue *q, int64_t op_id, dr_wall_ms *at_out,
                                   struct dr_err *err)
{
    static const char sql[] = "SELECT max(at) FROM audit WHERE op_id=? AND"
                              " event NOT IN ('hold_awaits', 'recount')";
    return dr_q_int(&q->r, at_out, 0, err, sql, "i", op_id);
}

enum dr_code dr_queue_note_skipped(struct dr_queue *q, int64_t op_id, int64_t step_id,
                                   uint64_t items, struct dr_err *err)
{
    const struct dr_audit_event event = {
        .type = DR_AUDIT_SKIPPED_ITEMS, .step_id = step_id, .items = items};
    DR_AUTO(free) char *by = dr_asprintf("step %lld", (long long)step_id);
    DR_AUTO(free) char *what = dr_asprintf("rows skipped: %llu", (unsigned long long)items);
    return dr_queue_audit_event(q, op_id, by, what, &event, err);
}

enum dr_code dr_queue_note_late(struct dr_queue *q, int64_t op_id, int64_t step_id, uint64_t items,
                                struct dr_err *err)
{
    const struct dr_audit_event event = {
        .type = DR_AUDIT_LATE_ITEMS, .step_id = step_id, .items = items};
    char by[DR_NAME_BYTES];
    char what[DR_NAME_BYTES];
    (void)snprintf(by, sizeof by, "verify step %lld", (long long)step_id);
    (void)snprintf(what, sizeof what, "%llu late items are left to the next run",
                   (unsigned long long)items);
    return dr_queue_audit_event(q, op_id, by, what, &event, err);
}

enum dr_code dr_queue_late(struct dr_queue *q, int64_t op_id, uint64_t *items_out,
                           struct dr_err *err)
{
    static const char sql[] =
        "SELECT sum(items) FROM audit WHERE id IN"
        " (SELECT max(id) FROM audit WHERE op_id=? AND event=? GROUP BY step_id)";
    int64_t items = 0;
    enum dr_code rc =
        dr_q_int(&q->r, &items, 0, err, sql, "is", op_id, event_names[DR_AUDIT_LATE_ITEMS]);
    *items_out = (uint64_t)items;
    return rc;
}

static enum dr_code run_note_reclaimed(struct dr_queue *q, struct queue_job *job,
                                       struct dr_err *err)
{
    static const char sql[] = "INSERT INTO audit(op_id, at, by, what, event, step_id, mark)"
                              " VALUES(?,?,?,?,'reclaimed',?,?)";
    const struct audit_work *w = job->arg;
    return dr_q_run(&q->w, err, sql, "iissis", w->op_id, dr_queue_now(q), w->by, w->what,
                    w->event.step_id, w->event.tag);
}

enum dr_code dr_queue_note_reclaimed(struct dr_queue *q, const struct dr_lease *l,
                                     const json_t *result, struct dr_err *err)
{
    DR_AUTO(free) char *text = dr_json_text_in_order(result);
    DR_AUTO(free)
    char *what = dr_asprintf("reclaiming the space of %s: %s", dr_json_get_string(result, "table"),
                             dr_json_get_string(result, "outcome"));
    struct audit_work w = {l->op_id, DR_BY_GUARD, what, {.step_id = l->step_id, .tag = text}};
    return text == nullptr ? dr_fail_text(err) : dr_q_commit(q, run_note_reclaimed, &w, err);
}

static void take_result(struct queue_statement *st, void *list)
{
    (void)json_array_append_new(list, json_loads(dr_q_text(st, 0), 0, nullptr));
}

json_t *dr_queue_reclaimed(struct dr_queue *q, int64_t op_id)
{
    static const char sql[] = "SELECT mark FROM audit WHERE id IN (SELECT max(id) FROM audit WHERE"
                              " op_id=? AND event='reclaimed' GROUP BY step_id) ORDER BY id";
    json_t *list = json_array();
    if (dr_q_each(&q->r, take_result, list, nullptr, sql, "i", op_id) != DR_OK) {
        (void)json_array_clear(list);
    }
    return list;
}
