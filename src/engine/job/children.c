/* SPDX-License-Identifier: Apache-2.0 */
/* Starts the children of a step, waits for them and rolls them back. A worker's thread. */
#include "engine/job/children.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/fault.h"
#include "base/json_build.h"
#include "base/json_scan.h"
#include "data/consent.h"
#include "engine/address/address.h"
#include "engine/archive_registry/registry.h"
#include "engine/encryption/encryption.h"
#include "engine/job/undecided.h"
#include "engine/operation/emptied.h"
#include "engine/operation/logins.h"
#include "engine/plan/builder.h"
#include "engine/privacy/tombstones/record.h"
#include "engine/queue/children.h"
#include "engine/queue/decisions.h"
#include "engine/queue/step_env.h"
#include "engine/request/reloaded.h"
#include "sql/db/sqldb_catalog.h"

#define JOB_KEY "child"
#define REPEAT_KEY "repeats"
#define UNDO_COMMAND "{\"" JOB_KEY "\":\"rollback\"}"

/* ---- planning ---- */

json_t *dr_child_job(const struct dr_request *parent, const json_t *given)
{
    json_t *job = json_copy((json_t *)given);
    json_t *accepted = json_object_get(parent->json, "accept");
    if (accepted != nullptr) {
        dr_json_put(&job, "accept", json_incref(accepted));
    }
    if (!parent->irreversible && !dr_json_get_flag(job, "irreversible")) {
        dr_json_put(&job, "archive_days", json_integer(parent->archive_days));
    } else {
        dr_json_put(&job, "irreversible", json_true());
    }
    return job;
}

int64_t dr_plan_add_child(struct dr_plan *p, const struct dr_child *child)
{
    json_t *job = dr_child_job(p->request, child->job);
    json_t *command = json_pack("{s:o, s:b}", JOB_KEY, job, REPEAT_KEY, child->is_repeated);
    const bool has_undo = !p->request->irreversible && p->request->source_op == 0;
    const struct dr_plan_step step = {.kind = DR_STEP_COPY,
                                      .node = child->node,
                                      .query = dr_plan_json_text(p, command),
                                      .rollback_query = has_undo ? UNDO_COMMAND : nullptr,
                                      .stage = child->stage,
                                      .wait_for = child->wait_for,
                                      .estimated = child->estimated,
                                      .is_estimate_known = true,
                                      .title = child->title};
    return dr_plan_add_step(p, &step);
}

enum purpose { TO_PREVIEW, TO_RUN_AS_PREVIEWED, TO_RUN };

static enum dr_code prepare(const struct dr_context *context, const json_t *job,
                            const json_t *tuning, int64_t parent_id, enum purpose purpose,
                            struct dr_prepared *out, struct dr_err *err)
{
    struct dr_job_rules rules = {};
    enum dr_error_source error_source = DR_AT_NOTHING;
    const bool is_erasing = out->is_erasing;
    const bool assumes_consent = out->assumes_consent;
    const bool is_dry_run = out->is_dry_run;
    json_t *stored_as = out->stored_as;
    if (context != nullptr && context->queue != nullptr && dr_queue_is_shared(context->queue) &&
        dr_logins_have_password(job)) {
        return dr_fail(err, DR_REFUSED,
                       "this job would bring a password into the shared state; name its stores "
                       "under \"stores\" in the configuration");
    }
    if (context != nullptr && dr_job_rules_now(context->rules) != nullptr) {
        rules = *dr_job_rules_now(context->rules);
    }
    rules.defaults = tuning != nullptr ? tuning : rules.defaults;
    json_t *copy = json_deep_copy(job);
    if (copy == nullptr) {
        return dr_fail_text(err);
    }
    DR_TRY(dr_job_parse(&rules, copy, "job", out, err));
    out->parent_id = parent_id;
    out->is_erasing = is_erasing;
    out->stored_as = stored_as;
    out->request->assumes_consent = assumes_consent;
    out->request->is_dry_run = is_dry_run;
    out->request->is_preview = purpose == TO_PREVIEW;
    out->request->is_rehearsed = purpose == TO_RUN_AS_PREVIEWED;
    dr_sqldb_catalog_begin();
    const enum dr_code rc = dr_job_plan(&rules, context, out, &error_source, err);
    dr_sqldb_catalog_end();
    return rc;
}

void dr_child_note_untested(const struct dr_request *parent, const char *reason)
{
    struct dr_child_rehearsals *all = &((struct dr_request *)parent)->children;
    if (all->untested_count++ == 0) {
        all->untested = dr_arena_strdup(parent->arena, reason);
    }
}

void dr_child_note_rehearsal(const struct dr_request *parent, const struct dr_plan *child)
{
    DR_AUTO(str) struct dr_str reason = {};
    ((struct dr_request *)parent)->children.is_rehearsed |= dr_plan_is_rehearsed(child);
    dr_str_addf(&reason, "%s: ", child->target);
    if (dr_plan_explain_untested(child, &reason)) {
        dr_child_note_untested(parent, reason.data);
    }
}

enum dr_code dr_child_preview(const struct dr_context *context, const json_t *job,
                              struct dr_prepared *out, struct dr_err *err)
{
    return prepare(context, job, nullptr, 0, TO_PREVIEW, out, err);
}

bool dr_child_is_step(const struct dr_lease *lease)
{
    return dr_json_scan_has_key(lease->query, JOB_KEY);
}

json_t *dr_child_repeated_job(const struct dr_lease *lease)
{
    DR_AUTO(json) json_t *command = json_loads(lease->query, 0, nullptr);
    return dr_json_get_flag(command, REPEAT_KEY) ? json_incref(json_object_get(command, JOB_KEY))
                                                 : nullptr;
}

/* ---- what a step's children have done ---- */

struct call {
    const struct dr_context *context;
    struct dr_queue *queue;
    struct dr_lease *lease;
    struct dr_op newest;  /* id 0: there is no child */
    struct dr_op unasked; /* the newest that this round has not rolled back yet, or id 0 */
    struct dr_op busy;    /* one that has not ended, or id 0 */
};

/* Replaces the counts in the lease's checkpoint by the sums of the children, and sets c->newest,
 * c->unasked and c->busy. checkpoint.undo_position is the last child whose rollback this round has
 * begun. */
static enum dr_code add_up(struct call *c, struct dr_err *err)
{
    struct dr_lease *l = c->lease;
    struct dr_checkpoint sum = l->checkpoint;
    struct dr_op child = {};
    sum.done = sum.undone = sum.conflicts = sum.misfits = sum.damaged = 0;
    for (;;) {
        enum dr_code rc =
            dr_queue_next_child(c->queue, l->op_id, l->step_id, child.id, &child, err);
        if (rc != DR_OK || child.id == 0) {
            l->checkpoint = rc == DR_OK ? sum : l->checkpoint;
            return rc;
        }
        const bool is_asked = sum.undo_position != 0 && (uint64_t)child.id >= sum.undo_position;
        c->newest = child;
        if (!is_asked && !child.is_irreversible) {
            c->unasked = child;
        }
        if (child.ended_at == 0 && (is_asked || !l->is_undo || child.is_irreversible)) {
            c->busy = child;
        }
        sum.done += child.items_done;
        sum.undone += is_asked ? child.items_undone : 0;
        if (is_asked || child.source_op != 0) { /* a restore has these without a rollback */
            sum.conflicts += child.items_conflict;
            sum.misfits += child.items_misfit;
            sum.damaged += child.items_damaged;
        }
    }
}

/* Never DR_OK. DR_BRAKED while the child is at work, which sets lease->is_child_waiting. */
static enum dr_code wait_for(const struct call *c, const struct dr_op *child, struct dr_err *err)
{
    if (child->status != DR_O_BLOCKED && child->status != DR_O_ROLLBACK_BLOCKED) {
        c->lease->is_child_waiting = child->waiting[0] != '\0';
        return dr_fail(err, DR_BRAKED, "operation %" PRId64 "%s%s", child->id,
                       c->lease->is_child_waiting ? ": " : " is at work", child->waiting);
    }
    struct dr_step failed = {};
    uint32_t count = 0;
    DR_TRY(dr_queue_steps(c->queue, child->id, c->lease->is_undo ? DR_S_UNDO_FAILED : DR_S_FAILED,
                          0, &failed, 1, &count, err));
    if (c->lease->key.is_set) { /* which seals it again */
        dr_encryption_reveal(c->queue, child->id, failed.last_error);
    }
    /* The child has used up its own tries. */
    enum dr_code rc =
        dr_code_retry(failed.last_error_code) == DR_RETRY_NEVER && failed.last_error_code != DR_OK
            ? failed.last_error_code
            : DR_CONFLICT;
    return dr_fail(err, rc, "operation %" PRId64 " is blocked: %s", child->id,
                   dr_encryption_conceal(failed.last_error));
}

/* ---- forward ---- */

static enum dr_code store_child(const struct call *c, const struct dr_prepared *p,
                                struct dr_err *err)
{
    char by[DR_NAME_BYTES];
    struct dr_op child = {.status = DR_O_QUEUED};
    enum dr_error_source error_source = DR_AT_NOTHING;
    const struct dr_job_put put = {.desired_state = DR_DESIRED_RUN,
                                   .by = by,
                                   .parent_id = c->lease->op_id,
                                   .parent_step = c->lease->step_id};
    (void)snprintf(by, sizeof by, "operation %" PRId64, c->lease->op_id);
    dr_fault_point("child.planned");
    DR_TRY(dr_job_store(c->queue, p, &put, &child.id, nullptr, &error_source, err));
    dr_fault_point("child.stored");
    c->lease->checkpoint.pass++;
    return wait_for(c, &child, err);
}

/* The job names items that its parent has found, and another database may have the same ids. */
static enum dr_code confirm_store(const struct call *c, const json_t *job,
                                  const struct dr_prepared *p, struct dr_err *err)
{
    struct dr_address_plan plan;
    DR_TRY(dr_erasure_read_plan(c->queue, c->lease->op_id, dr_json_get_text(job, "store"), &plan,
                                err));
    return dr_address_compare(&plan, &p->identity, err);
}

/* *out is the job with the decisions that were made since its parent has begun. */
static enum dr_code add_decisions(const struct call *c, const json_t *job, json_t **out,
                                  struct dr_err *err)
{
    DR_AUTO(json) json_t *names = json_array();
    (void)json_array_extend(names, json_object_get(job, "accept"));
    DR_TRY(dr_queue_decisions(c->queue, c->lease->op_id, names, err));
    *out = json_copy((json_t *)job);
    return json_array_size(names) == 0 ? DR_OK
                                       : dr_json_set(*out, "accept", json_incref(names), err);
}

/* Plans the job and stores it as a child, and then returns DR_BRAKED. DR_OK if nothing is due.
 * checkpoint.pass counts the children since the step last failed; too many reset it, with
 * DR_CONFLICT. */
static enum dr_code start_child(const struct call *c, const json_t *job, enum purpose purpose,
                                json_t **summary_out, struct dr_err *err)
{
    DR_AUTO(prepared) struct dr_prepared p = {.is_erasing = dr_uid_is_private(c->lease->op_uid)};
    DR_AUTO(json) json_t *tuning = nullptr;
    DR_AUTO(free) char *text = nullptr;
    DR_TRY(dr_queue_texts(c->queue, c->lease->op_id, nullptr, nullptr, &text, err));
    DR_TRY(text && *text ? dr_json_parse("tuning", text, strlen(text), &tuning, err) : DR_OK);
    const uint64_t limit = dr_json_get_count(tuning, "max_items");
    (void)json_object_del(tuning, "max_items");
    DR_AUTO(json) json_t *decided = nullptr;
    DR_TRY(add_decisions(c, job, &decided, err));
    const enum dr_code rc = prepare(c->context, decided, tuning, c->lease->op_id, purpose, &p, err);
    if (rc == DR_REFUSED && err->consent == DR_CONSENT_LISTED) {
        return dr_undecided_fail(c->lease->op_id, p.request->warnings, err);
    }
    DR_TRY(rc);
    if (json_is_integer(json_object_get(job, "max_items")) && p.request != nullptr &&
        p.request->max_items == 0) {
        p.request->tuning.max_items = limit; /* jobs with "max_items": 0 share their parent's */
    }
    DR_TRY(confirm_store(c, job, &p, err));
    if (dr_job_is_nothing_due(&p)) {
        return summary_out == nullptr ? DR_OK : dr_plan_to_json(p.plan, false, summary_out, err);
    }
    if (c->lease->checkpoint.pass >= DR_CHILD_ROUNDS_MAX) {
        c->lease->checkpoint.pass = 0;
        return dr_fail(
            err, DR_CONFLICT,
            "new items were found in each of %d rounds; stop what writes them, then retry",
            DR_CHILD_ROUNDS_MAX);
    }
    return store_child(c, &p, err);
}

/* Children stop and resume with their parent, so the desired state has changed since the step was
 * leased. */
static enum dr_code explain_stop(const struct call *c, struct dr_err *err)
{
    struct dr_op op;
    DR_TRY(dr_queue_op(c->queue, c->lease->op_id, &op, err));
    return dr_fail(err, op.desired_state == DR_DESIRED_RUN ? DR_BRAKED : DR_STOPPED,
                   "operation %" PRId64 " is stopped", c->newest.id);
}

/* Gives the parent a warning for each table that the newest child has left empty. The parent's plan
 * cannot foresee what earlier children make this one select. */
static enum dr_code note_emptied(const struct call *c, struct dr_err *err)
{
    DR_AUTO(json) json_t *names = dr_emptied_json(c->queue, &c->newest);
    DR_JSON_EACH (name, names) {
        DR_AUTO(free) char *text = dr_asprintf("%s was left empty", json_string_value(name));
        DR_TRY(dr_queue_note(c->queue, c->lease->op_id, DR_NOTE_WARNING, text, err));
    }
    return DR_OK;
}

static enum dr_code run_forward(const struct call *c, json_t **summary_out, struct dr_err *err)
{
    const char *text = c->lease->query;
    DR_AUTO(json) json_t *command = nullptr;
    uint64_t late = 0;
    const bool is_partly_restored = c->newest.source_op != 0 && dr_op_is_incomplete(&c->newest);
    if (c->newest.id != 0 && c->newest.status != DR_O_DONE && !is_partly_restored) {
        return explain_stop(c, err);
    }
    DR_TRY(note_emptied(c, err));
    DR_TRY(dr_json_parse_upto("step", text, strlen(text), strlen(text), &command, err));
    const bool is_repeated = dr_json_get_flag(command, REPEAT_KEY);
    if (is_repeated && c->newest.id != 0) {
        DR_TRY(dr_queue_late(c->queue, c->newest.id, &late, err));
    }
    if (c->newest.id == 0 || (is_repeated && c->newest.items_done + late > 0)) {
        DR_TRY(start_child(c, json_object_get(command, JOB_KEY),
                           is_repeated ? TO_RUN : TO_RUN_AS_PREVIEWED, summary_out, err));
    }
    return DR_OK;
}

/* ---- back, the newest child first ---- */

/* Asks for the rollback of c->unasked, sets undo_position, and returns DR_BRAKED. DR_OK if no child
 * is left. */
static enum dr_code run_back(struct call *c, struct dr_err *err)
{
    if (c->unasked.id == 0) {
        return DR_OK;
    }
    DR_TRY(dr_registry_catch_up(c->queue, &c->unasked, err));
    DR_TRY(dr_queue_roll_back_child(c->queue, c->unasked.id, err));
    dr_fault_point("child.turned_back");
    c->lease->checkpoint.undo_position = (uint64_t)c->unasked.id;
    return dr_fail(err, DR_BRAKED, "operation %" PRId64 " is rolling back", c->unasked.id);
}

enum dr_code dr_child_batch(const struct dr_context *context, const struct dr_step_env *env,
                            struct dr_lease *lease, struct dr_step_report *report,
                            json_t **summary_out, struct dr_err *err)
{
    struct dr_context own = context != nullptr ? *context : (struct dr_context){};
    DR_AUTO(free) struct call *c = dr_calloc(1, sizeof *c);
    if (summary_out != nullptr) {
        *summary_out = nullptr;
    }
    own.queue = env->queue;
    c->context = &own;
    c->queue = env->queue;
    c->lease = lease;
    lease->is_for_child = true;
    report->is_done = false;
    DR_TRY(add_up(c, err));
    if (c->busy.id != 0) {
        DR_TRY(wait_for(c, &c->busy, err));
    } else {
        DR_TRY(lease->is_undo ? run_back(c, err) : run_forward(c, summary_out, err));
    }
    report->is_done = true;
    return DR_OK;
}

enum dr_code dr_child_open(const struct dr_context *context, struct dr_store *store,
                           void **impl_out, struct dr_err *err)
{
    *impl_out = dr_memdup(context != nullptr ? context : &(struct dr_context){}, sizeof *context);
    return DR_OK;
}
