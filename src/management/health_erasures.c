/* SPDX-License-Identifier: Apache-2.0 */
/* Finds erasures that are not done by their due date, not final after their undo period, or not
 * verified, and lets a daemon finish those that a legal hold had stopped. */
#include "base/json_build.h"
#include "engine/expiry/erasures.h"
#include "engine/job/job.h"
#include "engine/privacy/subject/subject.h"
#include "engine/queue/documents.h"
#include "engine/queue/legal_holds.h"
#include "engine/request/reloaded.h"
#include "management/health_private.h"

static const dr_wall_ms grace_ms = 60LL * 60 * 1000;

struct look {
    struct dr_queue *queue;
    json_t *undone, *unfinal, *unsettled, *waiting_tasks;
    bool has_had_holds; /* otherwise no task waits, which saves reading the certificates again */
};

static void note_hold(void *has_had_holds, const struct dr_legal_row *row)
{
    *(bool *)has_had_holds = true;
}

static enum dr_code look_at(void *arg, const struct dr_erasure *e, struct dr_err *err)
{
    struct look *l = arg;
    const dr_wall_ms now = dr_queue_now(l->queue);
    DR_AUTO(json) json_t *rest = nullptr; /* also of one that an older version has made final */
    (void)(dr_erasure_read_rest(l->queue, e, &rest, nullptr) == DR_OK);
    if (dr_erasure_is_overdue(l->queue, e)) {
        dr_json_push(&l->undone, dr_erasure_json(l->queue, e));
    } else if (rest != nullptr || (e->state == DR_ERASURE_DONE && e->final_at + grace_ms < now)) {
        dr_json_push(&l->unfinal, dr_erasure_json(l->queue, e));
    }
    if (dr_erasure_is_unsettled(l->queue, e)) {
        dr_json_push(&l->unsettled,
                     json_pack("{s:I, s:I, s:o}", "operation", (json_int_t)e->op_id, "people",
                               (json_int_t)e->people, "done_at", dr_json_time(e->done_at)));
    }
    if (l->has_had_holds) {
        DR_AUTO(json) json_t *tasks = dr_erasure_task_list(l->queue, e, "waiting_tasks");
        (void)json_array_extend(l->waiting_tasks, tasks);
    }
    return DR_OK;
}

static void dr_auto_look(struct look *l)
{
    json_decref(l->undone);
    json_decref(l->unfinal);
    json_decref(l->unsettled);
    json_decref(l->waiting_tasks);
}

enum dr_code dr_findings_of_erasures(struct dr_queue *q, struct dr_health_report *r,
                                     struct dr_err *err)
{
    DR_AUTO(look)
    struct look l = {.queue = q,
                     .undone = json_array(),
                     .unfinal = json_array(),
                     .unsettled = json_array(),
                     .waiting_tasks = json_array()};
    DR_TRY(dr_queue_legal_holds(q, true, note_hold, &l.has_had_holds, err));
    DR_TRY(dr_queue_each_unsettled_erasure(q, look_at, &l, err));
    DR_TRY(dr_finding_add(
        r, "overdue_erasures", true, json_array_size(l.undone), json_incref(l.undone),
        "these requests are past their due date, or an outside party is late; drover subject list "
        "says why. Finish one with "
        "drover run OPERATION, or after a legal hold with drover subject replay --finish OPERATION",
        err));
    /* Only a warning, so that health keeps its exit code for scripts. It fires an alert anyway. */
    DR_TRY(dr_finding_add(
        r, "unverified_erasures", false, json_array_size(l.unsettled), json_incref(l.unsettled),
        "something of these people may remain; drover subject list says why. Remove the cause and "
        "erase again, or accept it with drover subject settle OPERATION --note TEXT",
        err));
    DR_TRY(dr_finding_add(r, "waiting_tasks", false, json_array_size(l.waiting_tasks),
                          json_incref(l.waiting_tasks),
                          "these outside systems of erasures are due, but wait because of a legal "
                          "hold; drover subject tasks says why",
                          err));
    return dr_finding_add(r, "unfinalized_erasures", false, json_array_size(l.unfinal),
                          json_incref(l.unfinal),
                          "drover subject finalize --due makes them final; those that met a legal "
                          "hold need its release, and drover subject replay --finish OPERATION",
                          err);
}

struct finishing {
    const struct dr_scheduler_config *config;
    dr_wall_ms released_at, tried_at;
    bool has_failed;
};

static void take_release(void *latest, const struct dr_legal_row *row)
{
    dr_wall_ms *at = latest;
    *at = row->released_at > *at ? row->released_at : *at;
}

/* An erasure waits for a person if it has no saved job, or its last attempt was rolled back. */
static enum dr_code finish(void *arg, const struct dr_erasure *e, struct dr_err *err)
{
    struct finishing *f = arg;
    struct dr_queue *q = f->config->queue;
    const struct dr_context *context = f->config->context;
    DR_AUTO(json) json_t *rest = nullptr, *saved = nullptr;
    DR_AUTO(prepared) struct dr_prepared p = {};
    DR_AUTO(free) char *name = dr_asprintf(DR_ERASURE_JOB, (long long)e->op_id);
    DR_AUTO(free)
    char *key = dr_asprintf("finish %lld at %lld", (long long)e->op_id, (long long)f->released_at);
    enum dr_error_source source = DR_AT_NOTHING;
    if (f->released_at >= e->started_at) {
        DR_TRY(dr_erasure_read_rest(q, e, &rest, err));
    }
    if (dr_json_get_integer(rest, "held") == 0 || json_object_get(rest, "finished_by") != nullptr) {
        return DR_OK;
    }
    struct dr_erasure last; /* it may have been running during the release */
    DR_TRY(dr_queue_erasure(q, dr_json_get_integer(rest, "operation"), &last, err));
    if (f->released_at >= f->tried_at || last.done_at >= f->tried_at) {
        DR_TRY(dr_queue_load_document(q, name, &saved, err));
    }
    if (saved != nullptr &&
        (dr_job_prepare(dr_job_rules_now(context->rules), context,
                        json_pack("{s:s, s:b, s:I}", "kind", dr_subject_service()->kind->name,
                                  "replay", true, "finish", (json_int_t)e->op_id),
                        "job", &p, &source, err) != DR_OK ||
         dr_job_store(q, &p, &(struct dr_job_put){DR_DESIRED_RUN, DR_BY_GUARD, .key = key},
                      &(int64_t){}, nullptr, &source, err) != DR_OK)) {
        f->has_failed |= err->code != DR_REFUSED;
        dr_log(f->config->log, DR_LOG_WARN, "an erasure cannot be finished yet", "op=%lld why=%s",
               (long long)e->op_id, dr_code_text(err->code));
    }
    return DR_OK;
}

void dr_finish_erasures(const struct dr_scheduler_config *c, dr_wall_ms *tried_at)
{
    struct finishing f = {c, .tried_at = *tried_at};
    struct dr_err err = {};
    const dr_wall_ms now = dr_queue_now(c->queue);
    if (dr_queue_legal_holds(c->queue, true, take_release, &f.released_at, &err) == DR_OK &&
        dr_queue_each_erasure(c->queue, INT64_MAX, finish, &f, &err) == DR_OK && !f.has_failed) {
        *tried_at = now;
    }
}
