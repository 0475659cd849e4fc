/* SPDX-License-Identifier: Apache-2.0 */
/* Turns a job's JSON into a plan, which store.c stores. Runs on the caller's thread. */
#include "engine/job/job.h"

#include <string.h>

#include "base/backoff.h"
#include "base/json_build.h"
#include "base/json_scan.h"
#include "base/mem.h"
#include "base/named.h"
#include "base/url.h"
#include "base/words.h"
#include "data/age.h"
#include "data/decision.h"
#include "data/literals.h"
#include "engine/encryption/encryption.h"
#include "engine/job/job_private.h"
#include "engine/job/promise.h"
#include "engine/kind.h"
#include "engine/legal/legal_hold.h"
#include "engine/operation/logins.h"
#include "engine/operation/question.h"
#include "engine/operation/retired.h"
#include "engine/operation/selection.h"
#include "engine/operation/show.h"
#include "engine/operation/space.h"
#include "engine/operation/steer.h"
#include "engine/plan/builder.h"
#include "engine/plan/warnings.h"
#include "engine/plan/whole.h"
#include "engine/request/paths.h"
#include "engine/request/protect.h"
#include "engine/tier/tier.h"
#include "obs/log.h"
#include "sql/db/sqldb_catalog.h"
#include "sql/db/sqldb_spare.h"
#include "sql/text/traits.h"
#include "store/sharded.h"

constexpr size_t URL_BYTES = 512;
constexpr int READINGS_MAX = 2;
constexpr int64_t UNSURE_MS_MAX = 100;

/* ---- parsing ---- */

/* A copy of the job, with the configuration's tuning as defaults. The parser reports wrong types
 * later. */
static json_t *with_defaults(const struct dr_job_rules *rules, json_t *job)
{
    json_t *merged = json_copy(job);
    json_t *own = json_object_get(job, "tuning");
    const bool has_right_types = json_is_object(job) && (own == nullptr || json_is_object(own));
    if (rules->defaults == nullptr || !has_right_types) {
        return merged;
    }
    json_t *tuning = json_copy((json_t *)rules->defaults);
    (void)json_object_update(tuning, own);
    dr_json_put(&merged, "tuning", tuning);
    return merged;
}

/* Only for a new job. One that is stored keeps the meaning that it had. */
static enum dr_code check_spans(const json_t *job, struct dr_err *err)
{
    const char *age = dr_json_get_text(job, "older_than");
    if (age == nullptr) {
        age = dr_json_get_text(json_object_get(job, "older_than"), "age");
    }
    DR_TRY(dr_age_check_spelling("‹older_than›", age, true, err));
    DR_TRY(dr_age_check_spelling("‹idle›", dr_json_get_text(job, "idle"), false, err));
    return dr_age_check_spelling("‹expire›", dr_json_get_text(job, "expire"), false, err);
}

enum dr_code dr_job_parse(const struct dr_job_rules *rules, json_t *job, const char *name,
                          struct dr_prepared *out, struct dr_err *err)
{
    memset(out, 0, sizeof *out);
    out->job = job;
    DR_AUTO(json) json_t *effective = with_defaults(rules, job);
    if (effective == nullptr) {
        return dr_fail_text(err);
    }
    if (dr_literals_are_missing(effective)) {
        return dr_fail(err, DR_INPUT, "%s: write the values in place of " DR_HIDDEN, name);
    }
    DR_TRY(check_spans(effective, err));
    DR_TRY(dr_job_resolve_paths(effective, err));
    DR_TRY(dr_logins_record_names(effective, err));
    DR_TRY(dr_request_parse(effective, name, &out->request, err));
    out->request->planned_at = dr_wall_now();
    return dr_request_guard(out->request, &rules->protect, err);
}

/* ---- planning ---- */

static struct dr_queue *queue_of(const struct dr_context *context)
{
    return context != nullptr ? context->queue : nullptr;
}

static bool is_on_sql_server(const struct dr_request *r)
{
    return dr_sql_traits_of(r->store_url) != nullptr && !dr_url_rules(r->store_url)->is_file;
}

static bool is_on_sql_table(const struct dr_request *r)
{
    return r->kind->needs_spec && r->kind->runner == nullptr && is_on_sql_server(r);
}

/* Opens p->session, and makes its store obey the legal holds. Sets the request's `lender`,
 * which dr_job_plan clears. May repair lost holds and their copies. */
static enum dr_code open_session(const struct dr_context *context, struct dr_prepared *p,
                                 struct dr_err *err)
{
    struct dr_request *r = p->request;
    DR_TRY(dr_session_open(context, r->kind->runner, r->store_url, &p->session, err));
    if (r->kind->policy.table_key != nullptr && r->kind->has_own_database) {
        r->lender = dr_store_connection(p->session.store);
    }
    if (context != nullptr) {
        DR_TRY(dr_legal_hold_compare(context->queue, err));
    }
    if (context != nullptr && p->session.store != nullptr) {
        DR_TRY(dr_legal_hold_apply_for(context->queue, r->store_url, p->is_erasing,
                                       p->session.store, err));
    }
    return dr_legal_hold_guard_session(&p->session, err);
}

/* The parts of a phase share the catalog's answers about the table. */
static void begin_phase(const struct dr_prepared *p)
{
    if (is_on_sql_table(p->request)) {
        dr_sqldb_catalog_begin();
    }
}

static void end_phase(const struct dr_prepared *p)
{
    if (is_on_sql_table(p->request)) {
        dr_sqldb_catalog_end();
    }
}

/* Whether other clients are at work in the store, which may be NULL. Only SQL servers tell, and
 * their one node is "main". A reading that is unsure expires soon; this then waits for another. */
static bool has_clients(void *store)
{
    if (store == nullptr) {
        return false;
    }
    struct dr_health h = {.is_ok = true};
    for (int i = 0; i < READINGS_MAX && h.valid_ms < UNSURE_MS_MAX; i++) {
        struct dr_err ignored = {};
        (void)dr_wait_ms(h.valid_ms, nullptr, nullptr);
        const enum dr_code rc = dr_store_health(store, "main", &h, &ignored);
        if (rc != DR_OK || !h.is_ok) {
            return false;
        }
        if (h.has_clients) {
            return true;
        }
    }
    return false;
}

/* Rehearses the undo and measures the space, and adds both to the plan. A survey can take long, so
 * these checks read the catalog again. */
static enum dr_code check_promise(struct dr_prepared *p, struct dr_err *err)
{
    DR_TRY(dr_promise_check(p->plan, p->session.store, err));
    if (p->request->is_preview) {
        return DR_OK;
    }
    return dr_space_measure(p->plan, p->session.store, err);
}

static enum dr_code survey(struct dr_prepared *p, struct dr_err *err)
{
    const struct dr_session *s = &p->session;
    if (s->store != nullptr) {
        return dr_request_survey(p->request, s->store, &p->survey, err);
    }
    DR_AUTO(free) char *spec = dr_request_json_text(p->request);
    if (spec == nullptr) {
        return dr_fail_text(err);
    }
    return s->runner->survey(s->impl, spec, &p->survey, err);
}

/* Sets p->survey and p->identity, and completes the request from the survey. Once the store has
 * answered, *error_source_out no longer blames it. */
static enum dr_code survey_and_resolve(struct dr_prepared *p,
                                       enum dr_error_source *error_source_out, struct dr_err *err)
{
    char shown[URL_BYTES];
    const enum dr_code rc = survey(p, err);
    const char *colon = strchr(p->request->store_url, ':');
    const bool has_address = colon == nullptr || colon[1] != '\0';
    if (rc != DR_OK && rc != DR_INPUT && p->request->kind->locate == nullptr && has_address) {
        dr_wrap(err, "%s", dr_named_show(p->request->store_url, shown, sizeof shown));
    }
    DR_TRY(rc);
    if (p->session.store != nullptr) {
        DR_TRY(dr_store_identify(p->session.store, nullptr, &p->identity, err));
    }
    *error_source_out = DR_AT_NOTHING;
    return dr_request_resolve(p->request, p->survey, err);
}

/* Checks that the store understands a command before it is stored. */
static enum dr_code check_command(const struct dr_session *s, const struct dr_plan_step *step,
                                  const char *text, const char *what, struct dr_err *err)
{
    if (text == nullptr ||
        dr_json_scan_has_key(text, "do")) { /* the engine's own rollback command */
        return DR_OK;
    }
    enum dr_code rc = dr_session_check(s, step->node, text, false, err);
    if (rc != DR_OK) {
        dr_wrap(err, "step %lld, %s", (long long)step->number, what);
    }
    return rc;
}

static enum dr_code check_steps(const struct dr_session *s, struct dr_plan_iter *steps,
                                struct dr_err *err)
{
    for (;;) {
        struct dr_plan_step step;
        bool has_step = false;
        DR_TRY(dr_plan_next(steps, &step, &has_step, err));
        if (!has_step) {
            return DR_OK;
        }
        DR_TRY(check_command(s, &step, step.query, "command", err));
        DR_TRY(check_command(s, &step, step.rollback_query, "rollback command", err));
        DR_TRY(check_command(s, &step, step.cleanup, "cleanup command", err));
    }
}

/* Checks the rollback commands of an atomic operation now, so that none turns out invalid when it
 * is needed. */
static enum dr_code check_commands(struct dr_prepared *p, struct dr_err *err)
{
    struct dr_plan_iter *it = nullptr;
    if (!dr_plan_is_atomic(p->plan)) {
        return DR_OK;
    }
    dr_plan_begin(p->plan, &it);
    const enum dr_code rc = check_steps(&p->session, it, err);
    dr_plan_end(it);
    return rc;
}

/* Under shared state, only the machine that has the files runs such a job (worker/ability.c). */
static void warn_of_files(struct dr_request *r)
{
    if ((r->kind->runner != nullptr && r->kind->runner->needs_folder) ||
        strcmp(r->store_url, DR_SHARDED_URL) == 0) {
        dr_warn(r->warnings, DR_WARN_ONLY_THIS_HOST,
                "this job keeps records in the data folder, which is not shared; "
                "only a drover with this folder can run it or roll it back");
        return;
    }
    if (dr_url_is_file(r->store_url) || json_object_get(r->json, "log_deleted") != nullptr ||
        (r->tier != nullptr && r->tier->place[0] == '/')) {
        dr_warn(r->warnings, DR_WARN_ONLY_THIS_HOST,
                "this job uses files of this host; daemons on other hosts will "
                "not run it or roll it back");
    }
}

/* Whether the store has failed to find the job's collection. */
enum presence { MAY_EXIST, IS_GONE };

/* DR_REFUSED if another operation has retired one of the job's collections. A preview is part of
 * its parent's plan, which checks its own names. */
static enum dr_code check_not_retired(const struct dr_context *context, const struct dr_prepared *p,
                                      enum presence presence, struct dr_err *err)
{
    const struct dr_request *r = p->request;
    if (context == nullptr || r->is_preview) {
        return DR_OK;
    }
    for (uint32_t i = 0; i < r->collections.count; i++) {
        const char *name = r->collections.name[i];
        const char *dot = strchr(name, '.');
        if (r->source_op != 0 && dot != nullptr) { /* a restore into SCHEMA.TABLE */
            name = dot + 1;
        }
        struct dr_retired asked = {context->queue, r->store_url, name, p->parent_id,
                                   .is_gone = presence == IS_GONE};
        DR_TRY(dr_retired_check(&asked, err));
    }
    return DR_OK;
}

/* A kind's `locate` may leave a job of another kind in r->json. That job then replaces p->request,
 * and the old request is destroyed. */
static enum dr_code locate(const struct dr_job_rules *rules, const struct dr_context *context,
                           struct dr_prepared *p, struct dr_err *err)
{
    struct dr_request *given = p->request;
    if (given->kind->locate == nullptr) {
        return DR_OK;
    }
    DR_TRY(given->kind->locate(given, context, err));
    if (dr_json_has_text(given->json, "kind", given->kind->name)) {
        return DR_OK;
    }
    struct dr_request *made = nullptr;
    DR_TRY(dr_request_parse(given->json, "job", &made, err));
    made->planned_at = given->planned_at;
    made->guards = given->guards;
    made->is_dry_run = given->is_dry_run;
    made->assumes_consent = given->assumes_consent;
    dr_warnings_add_all(made->warnings, given->warnings);
    dr_request_destroy(given);
    p->request = made;
    return dr_request_guard(made, &rules->protect, err);
}

/* Finds the job's store and opens p->session. May replace p->request. For a job that is meant to
 * run, it first extends each person's legal hold to that person's newest items in the store. */
static enum dr_code connect_to_store(const struct dr_job_rules *rules,
                                     const struct dr_context *context, struct dr_prepared *p,
                                     struct dr_err *err)
{
    struct dr_queue *q = queue_of(context);
    const struct dr_request *given = p->request;
    const bool is_meant_to_run = p->parent_id == 0 && !given->is_preview && !given->is_dry_run;
    if (q != nullptr && is_meant_to_run && given->store_url != nullptr) {
        DR_TRY(dr_legal_hold_extend(q, given->store_url, given->warnings, err));
    }
    DR_TRY(locate(rules, context, p, err));
    if (q != nullptr && dr_queue_is_shared(q)) {
        warn_of_files(p->request);
    }
    return open_session(context, p, err);
}

/* Tells the request what the survey and the guards must know from outside the job: whether it is
 * part of an erasure, its early slices, and its earlier runs. */
static void add_context(const struct dr_context *context, struct dr_prepared *p, struct dr_err *err)
{
    struct dr_queue *q = queue_of(context);
    p->request->is_erasing = p->is_erasing;
    p->request->early_slices = context == nullptr ? nullptr : context->early_slices;
    const bool may_have_run = !p->request->is_preview || p->stored_as != nullptr;
    if (q == nullptr || p->session.store == nullptr || !may_have_run) {
        return;
    }
    const enum dr_code rc = job_find_earlier(q, p, err);
    if (rc != DR_OK) {
        dr_err_clear(err); /* the guards then take the job for a new one */
    }
}

/* Runs the throttle query once, so that a faulty one fails the plan. A child would wait instead. */
static enum dr_code try_throttle_query(const struct dr_prepared *p, struct dr_err *err)
{
    const struct dr_request *r = p->request;
    if (r->tuning.throttle_query[0] == '\0' || p->parent_id != 0 || r->is_preview) {
        return DR_OK;
    }
    double ignored = 0;
    return dr_steer_ask(p->session.store, dr_request_target(r), r->tuning.throttle_query, &ignored,
                        err);
}

/* Lets the plan say whether the steps will yield to other clients. It may ask the store. */
static void note_yielding(struct dr_prepared *p)
{
    const struct dr_request *r = p->request;
    const bool may_ask =
        !r->is_preview && (is_on_sql_server(r) || dr_is_same_text(r->store_url, DR_SHARDED_URL));
    dr_plan_tell_yielding(p->plan, has_clients, may_ask ? p->session.store : nullptr);
}

/* Sets p->plan and p->archive_url from the survey, and checks that the plan can be carried out. */
static enum dr_code make_plan(const struct dr_job_rules *rules, const struct dr_context *context,
                              struct dr_prepared *p, enum dr_error_source *error_source_out,
                              struct dr_err *err)
{
    uint32_t can = p->session.store == nullptr ? 0 : dr_store_can(p->session.store);
    DR_TRY(dr_plan_make(p->request, p->survey, can, &p->plan, err));
    DR_TRY(dr_legal_hold_plan(p->plan, p->session.store, err));
    *error_source_out = DR_AT_STORE;
    DR_TRY(dr_legal_hold_guard_marks(queue_of(context), p->plan, p->session.store, err));
    *error_source_out = DR_AT_NOTHING;
    if (context != nullptr && context->archive_url != nullptr) {
        *error_source_out = DR_AT_STORE;
        DR_TRY(
            dr_promise_bucket(context->queue, p->plan, context->archive_url, &p->archive_url, err));
        *error_source_out = DR_AT_NOTHING;
    }
    DR_TRY(dr_encryption_plan(queue_of(context), p->plan, err));
    begin_phase(p);
    const enum dr_code rc = check_promise(p, err);
    end_phase(p);
    DR_TRY(rc);
    DR_TRY(dr_tier_plan(context, rules, p->plan, &p->identity, err));
    note_yielding(p);
    return check_commands(p, err);
}

/* A preview passes its decisions on to its parent, and the search for refusals lists them itself.
 * After a refusal, the request's warnings are those of the whole plan. */
static enum dr_code guard_decisions(struct dr_prepared *p, struct dr_err *err)
{
    struct dr_request *r = p->request;
    if (r->is_preview || r->is_only_read || r->assumes_consent) {
        return DR_OK;
    }
    struct dr_warnings *all = dr_plan_warnings(p->plan, r->arena);
    const enum dr_code rc = dr_decisions_guard(all, r->json, err);
    if (rc != DR_OK) {
        r->warnings = all;
        dr_wrap(err, "%s", p->plan->target);
    }
    return rc;
}

static enum dr_code survey_and_plan(const struct dr_job_rules *rules,
                                    const struct dr_context *context, struct dr_prepared *p,
                                    enum dr_error_source *error_source_out, struct dr_err *err)
{
    *error_source_out = DR_AT_STORE;
    DR_TRY(connect_to_store(rules, context, p, err));
    DR_TRY(check_not_retired(context, p, MAY_EXIST, err));
    add_context(context, p, err);

    begin_phase(p);
    const enum dr_code rc = survey_and_resolve(p, error_source_out, err);
    end_phase(p);
    DR_TRY(rc);

    /* The survey may have brought new names. */
    DR_TRY(dr_request_guard(p->request, &rules->protect, err));
    DR_TRY(check_not_retired(context, p, MAY_EXIST, err));
    DR_TRY(dr_protect_check_job(p->request, &rules->protect, err));
    DR_TRY(try_throttle_query(p, err));
    DR_TRY(make_plan(rules, context, p, error_source_out, err));
    return guard_decisions(p, err);
}

enum dr_code dr_job_plan(const struct dr_job_rules *rules, const struct dr_context *context,
                         struct dr_prepared *p, enum dr_error_source *error_source_out,
                         struct dr_err *err)
{
    p->request->guards = context != nullptr ? context->guards : nullptr;
    enum dr_code rc = survey_and_plan(rules, context, p, error_source_out, err);
    p->request->lender = nullptr;
    p->request->guards = nullptr;
    if (rc == DR_NOT_FOUND && p->session.store != nullptr) { /* drover may know where it went */
        struct dr_err why = {};
        const enum dr_code retired = check_not_retired(context, p, IS_GONE, &why);
        if (retired == DR_REFUSED) {
            dr_wrap(err, "%s", why.msg);
        }
    }
    if (rc != DR_OK) {
        dr_request_explain(p->request, rc, err);
    }
    return rc;
}

enum dr_code dr_job_prepare(const struct dr_job_rules *rules, const struct dr_context *context,
                            json_t *job, const char *name, struct dr_prepared *out,
                            enum dr_error_source *error_source_out, struct dr_err *err)
{
    *error_source_out = DR_AT_NOTHING;
    DR_TRY(dr_job_parse(rules, job, name, out, err));
    return dr_job_plan(rules, context, out, error_source_out, err);
}

json_t *dr_job_question(const struct dr_prepared *p, const json_t *summary)
{
    struct dr_op op = {.steps = dr_plan_step_count(p->plan),
                       .source_op = p->request->source_op,
                       .items_estimated = dr_plan_estimated(p->plan),
                       .is_irreversible = dr_plan_is_irreversible(p->plan)};
    dr_copy_text(op.kind, sizeof op.kind, p->request->kind->name);
    dr_copy_text(op.target, sizeof op.target, dr_request_target(p->request));
    dr_copy_text(op.store_url, sizeof op.store_url, dr_or_empty(p->request->store_url));
    return dr_question_of_start(&op, p->request->json, summary);
}

void dr_prepared_fini(struct dr_prepared *p)
{
    dr_plan_destroy(p->plan);
    dr_survey_destroy(p->survey);
    dr_session_close(&p->session);
    dr_request_destroy(p->request);
    json_decref(p->job);
    json_decref(p->refusals);
    memset(p, 0, sizeof *p);
}

void dr_prepared_pass_on(struct dr_prepared *p)
{
    dr_sqldb_spare_pass(is_on_sql_table(p->request));
    dr_prepared_fini(p);
    dr_sqldb_spare_pass(false);
}

/* ---- a plan without steps ---- */

bool dr_job_is_nothing_due(const struct dr_prepared *p)
{
    return dr_plan_step_count(p->plan) == 0;
}

/* An operation that was done as soon as it was planned. */
static json_t *empty_op_json(const struct dr_prepared *p)
{
    const dr_wall_ms now = dr_wall_now();
    const struct dr_op op = {.status = DR_O_DONE,
                             .desired_state = DR_DESIRED_RUN,
                             .priority = p->request->tuning.priority,
                             .is_atomic = dr_plan_is_atomic(p->plan),
                             .created_at = now,
                             .started_at = now,
                             .ended_at = now};
    return dr_show_op_brief_json(nullptr, &op);
}

json_t *dr_job_nothing_due_json(const struct dr_prepared *p)
{
    json_t *summary = nullptr;
    struct dr_err ignored = {};
    const enum dr_code rc = dr_plan_to_json(p->plan, false, &summary, &ignored);
    if (rc != DR_OK) {
        return nullptr;
    }
    (void)json_object_del(summary, "steps"); /* a number in a plan, an object in an operation */
    (void)json_object_set(summary, DR_PLAN_WARNINGS_KEY, json_object_get(summary, "warnings"));
    DR_AUTO(arena) struct dr_arena *arena = dr_arena_create(DR_ERR_BYTES);
    dr_json_put(&summary, "warnings", dr_warnings_to_texts(dr_plan_warnings(p->plan, arena)));
    json_t *result = empty_op_json(p);
    dr_json_put(&result, DR_PLAN_EMPTIED_KEY, json_array());
    int bad = json_object_update_new(result, summary);
    bad |= json_object_update_new(result, dr_selection_of_job(p->request->kind, p->request->json));
    bad |=
        json_object_update_new(result, json_pack("{s:n, s:n, s:n}", "id", "operation", "verdict"));
    if (bad != 0) {
        json_decref(result);
        return nullptr;
    }
    return result;
}
