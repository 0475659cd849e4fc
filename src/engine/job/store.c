/* SPDX-License-Identifier: Apache-2.0 */
/* Stores a job's plan in the queue, as a new operation. Runs on the caller's thread. */
#include <string.h>

#include "base/json_build.h"
#include "base/mem.h"
#include "base/named.h"
#include "base/url.h"
#include "engine/archive_registry/generation.h"
#include "engine/encryption/encryption.h"
#include "engine/job/job_private.h"
#include "engine/job/same_work.h"
#include "engine/kind.h"
#include "engine/operation/logins.h"
#include "engine/operation/steer.h"
#include "engine/operation/stored.h"
#include "engine/plan/builder.h"
#include "engine/plan/whole.h"
#include "engine/queue/tier.h"

/* ---- the texts that are stored ---- */

struct texts {
    char *request, *summary, *tuning;
    char *store_url; /* NULL: the request's */
};

static void dr_auto_texts(struct texts *t)
{
    dr_free(t->request);
    dr_free(t->summary);
    dr_free(t->tuning);
    dr_free(t->store_url);
}

/* Sets the request, summary and tuning in `t`. `asked` is the hash of what was asked for, which is
 * stored in the summary. */
static enum dr_code make_texts(const struct dr_prepared *p, const char *asked, struct texts *t,
                               struct dr_err *err)
{
    char work[DR_WORK_HASH_BYTES];
    DR_AUTO(json) json_t *summary = nullptr;
    DR_TRY(dr_work_hash(p, work, err));
    DR_TRY(dr_plan_to_json(p->plan, false, &summary, err));
    dr_json_put(&summary, DR_ASKED_KEY, json_string(asked));
    if (json_object_size(p->plan->shares) > 0) {
        dr_json_put(&summary, DR_PLAN_SHARES_KEY, json_incref(p->plan->shares));
    }
    if (json_array_size(p->plan->emptied) > 0) {
        dr_json_put(&summary, DR_PLAN_EMPTIED_KEY, json_incref(p->plan->emptied));
    }
    dr_json_put(&summary, DR_WORK_KEY, json_string(work));
    DR_AUTO(json) json_t *tuning = dr_tuning_to_json(&p->request->tuning);
    t->request = dr_request_json_text(p->request);
    t->summary = dr_json_text(summary);
    t->tuning = dr_json_text(tuning);
    if (t->request == nullptr || t->summary == nullptr || t->tuning == nullptr) {
        return dr_fail_text(err);
    }
    return DR_OK;
}

/* Shared state gets *** for each password, which stays in this process's memory. Replaces
 * t->request, and sets t->store_url. */
static enum dr_code lend_passwords(const struct dr_request *r, struct texts *t, struct dr_err *err)
{
    struct dr_request hidden = *r;
    DR_AUTO(json) json_t *job = json_copy(r->json);
    hidden.json = job;
    DR_TRY(dr_logins_hide(job, true, err));
    dr_free(t->request);
    t->request = dr_request_json_text(&hidden);
    if (t->request == nullptr) {
        return dr_fail_text(err);
    }
    return dr_named_lend(r->store_url, &t->store_url, err);
}

/* ---- the steps ---- */

/* The queue asks for steps only when it inserts the operation, not for a known key. */
struct feed {
    struct dr_plan_iter *steps;
    bool is_asked;
    const json_t *secret_job; /* its passwords must not be stored; or NULL */
};

static bool has_password(const struct dr_plan_step *step, const json_t *job)
{
    return dr_logins_are_in(job, step->query) || dr_logins_are_in(job, step->rollback_query) ||
           dr_logins_are_in(job, step->cleanup);
}

/* Sets the feed's is_asked. DR_REFUSED for a step that has a password of its secret_job. */
static enum dr_code next_step(void *arg, struct dr_plan_step *step, bool *has_out,
                              struct dr_err *err)
{
    struct feed *f = arg;
    f->is_asked = true;
    DR_TRY(dr_plan_next(f->steps, step, has_out, err));
    if (*has_out && f->secret_job != nullptr && has_password(step, f->secret_job)) {
        return dr_fail(err, DR_REFUSED,
                       "the steps of this job would bring a password into the shared state; name "
                       "its stores under \"stores\" in the configuration");
    }
    return DR_OK;
}

/* ---- a job that must run alone ---- */

struct candidate {
    struct dr_queue *queue;
    const struct dr_prepared *job;
};

/* Whether the job and the operation change the same table. Only the plan of a file of statements
 * has "changes": {TABLE: true}. Any other changes its target. */
static bool overlaps(const struct dr_prepared *job, const struct dr_op *op,
                     const json_t *op_summary)
{
    json_t *job_changes = json_object_get(job->plan->facts, "changes");
    const json_t *op_changes = json_object_get(json_object_get(op_summary, "layout"), "changes");
    if (job_changes == nullptr) {
        const char *target = dr_request_target(job->request);
        if (json_object_get(op_changes, target) != nullptr) {
            return true;
        }
        return strcmp(op->kind, job->request->kind->name) == 0 && strcmp(op->target, target) == 0;
    }
    if (dr_kinds_is_update(op->kind) && json_object_get(job_changes, op->target) != nullptr) {
        return true;
    }
    for (void *at = json_object_iter(job_changes); at != nullptr;
         at = json_object_iter_next(job_changes, at)) {
        if (json_object_get(op_changes, json_object_iter_key(at)) != nullptr) {
            return true;
        }
    }
    return false;
}

/* DR_REFUSED if `op` has begun, has not ended, and changes the job's table. A child is left out,
 * because its parent is checked. */
static enum dr_code refuse_unfinished(void *arg, const struct dr_op *op, struct dr_err *err)
{
    const struct candidate *a = arg;
    const struct dr_request *r = a->job->request;
    DR_AUTO(json) json_t *summary = nullptr;
    const bool is_under_way = op->ended_at == 0 && op->status != DR_O_PLANNED;
    if (!is_under_way || op->parent_id != 0 ||
        !dr_url_is_same_location(op->store_url, r->store_url)) {
        return DR_OK;
    }
    DR_TRY(dr_job_read_summary(a->queue, op->id, &summary, err));
    if (!overlaps(a->job, op, summary)) {
        return DR_OK;
    }
    return dr_fail(err, DR_REFUSED,
                   "operation %lld on %s has not ended, and %s; finish it with drover "
                   "run %lld, or roll it back",
                   (long long)op->id, op->target, r->why_alone, (long long)op->id);
}

/* ---- the operation ---- */

/* Borrows from all its arguments. */
static struct dr_put describe_operation(const struct dr_prepared *p, const struct dr_job_put *put,
                                        const struct texts *t, const struct dr_tier_put *tier)
{
    const struct dr_request *r = p->request;
    const bool is_irreversible = dr_plan_is_irreversible(p->plan);
    return (struct dr_put){
        .kind = r->kind->name,
        .target = dr_request_target(r),
        .store_url = t->store_url != nullptr ? t->store_url : r->store_url,
        .store = &p->identity,
        .request_json = t->request,
        .summary_json = t->summary,
        .tuning_json = t->tuning,
        .priority = r->tuning.priority,
        .desired_state = put->desired_state,
        .is_irreversible = is_irreversible,
        .plan_hash = dr_plan_hash(p->plan),
        .archive_days = is_irreversible ? 0 : r->archive_days,
        .is_atomic = dr_plan_is_atomic(p->plan),
        .give_up_s = dr_plan_give_up_s(p->plan),
        .no_return_from = is_irreversible ? 0 : dr_plan_no_return(p->plan),
        .source_op = r->source_op,
        .tier = tier->step_number != 0 ? tier : nullptr,
        .spares_policy = r->spares_policy,
        .by = put->by,
        .idempotency_key = put->key,
        .slices = r->slices,
        .archive_url = p->archive_url,
        .parent_id = put->parent_id,
        .parent_step = put->parent_step,
    };
}

/* Inserts the operation. The bucket's generation is checked first, so that the number is new, and
 * written afterwards, before anybody sees the number. For a child, its worker does that. */
static enum dr_code insert_operation(struct dr_queue *q, const struct dr_plan *plan,
                                     const struct dr_put *put, struct feed *feed,
                                     int64_t *op_id_out, struct dr_err *err)
{
    const bool is_child = put->parent_id != 0;
    if (!is_child) {
        DR_TRY(dr_registry_check_generation(q, put->archive_url, err));
    }
    DR_TRY(dr_encryption_put(q, plan, put, next_step, feed, op_id_out, err));
    if (!is_child) {
        dr_registry_write_generation(q);
    }
    return DR_OK;
}

enum dr_code dr_job_store(struct dr_queue *q, const struct dr_prepared *p,
                          const struct dr_job_put *put, int64_t *op_id_out, bool *is_repeated_out,
                          enum dr_error_source *error_source_out, struct dr_err *err)
{
    const struct dr_request *r = p->request;
    DR_AUTO(texts) struct texts t = {};
    struct feed feed = {};
    char asked[JOB_HASH_BYTES];
    *error_source_out = DR_AT_NOTHING;
    DR_TRY(job_hash_asked(q, put->asked != nullptr ? put->asked : p->job, asked, err));
    if (r->why_alone != nullptr && put->parent_id == 0) {
        struct candidate candidate = {.queue = q, .job = p};
        DR_TRY(dr_each_unsettled_op(q, refuse_unfinished, &candidate, err));
    }
    DR_TRY(make_texts(p, asked, &t, err));
    if (dr_queue_is_shared(q) && dr_logins_have_password(r->json)) {
        feed.secret_job = r->json;
        DR_TRY(lend_passwords(r, &t, err));
    }
    const struct dr_tier_put tier = {p->plan->tier_place, dr_or_empty(p->plan->tier_facts),
                                     p->plan->tier_step};
    const struct dr_put fields = describe_operation(p, put, &t, &tier);

    *error_source_out = DR_AT_DATA;
    dr_plan_begin(p->plan, &feed.steps);
    const enum dr_code rc = insert_operation(q, p->plan, &fields, &feed, op_id_out, err);
    dr_plan_end(feed.steps);
    if (is_repeated_out != nullptr) {
        *is_repeated_out = !feed.is_asked;
    }
    DR_TRY(rc);
    if (feed.is_asked) {
        return DR_OK;
    }
    return job_check_same(q, *op_id_out, put->key, asked, err); /* the key was used before */
}
