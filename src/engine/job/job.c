/* SPDX-License-Identifier: Apache-2.0 */
/* Turns a job's JSON into a stored plan. */
#include "engine/job/job.h"

#include <stdio.h>
#include <string.h>

#include "base/backoff.h"
#include "base/json_build.h"
#include "base/json_scan.h"
#include "base/mem.h"
#include "base/named.h"
#include "base/url.h"
#include "base/words.h"
#include "engine/archive_registry/generation.h"
#include "engine/encryption/encryption.h"
#include "engine/job/promise.h"
#include "engine/job/same_work.h"
#include "engine/kind.h"
#include "engine/legal/legal_hold.h"
#include "engine/operation/logins.h"
#include "engine/operation/question.h"
#include "engine/operation/retired.h"
#include "engine/operation/selection.h"
#include "engine/operation/show.h"
#include "engine/operation/space.h"
#include "engine/operation/steer.h"
#include "engine/operation/stored.h"
#include "engine/plan/builder.h"
#include "engine/plan/warnings.h"
#include "engine/plan/whole.h"
#include "engine/queue/earlier.h"
#include "engine/request/paths.h"
#include "engine/request/protect.h"
#include "engine/tier/tier.h"
#include "obs/log.h"
#include "sql/db/sqldb_catalog.h"
#include "sql/db/sqldb_spare.h"
#include "sql/text/traits.h"
#include "store/sharded.h"

enum { URL_BYTES = 512, HASH_BYTES = 17, READINGS_MAX = 2, UNSURE_MS_MAX = 100 };

/* A copy of the job, with the configuration's tuning as defaults. The parser reports wrong types
 * later. */
static json_t *with_defaults(const struct dr_job_rules *rules, json_t *job)
{
    json_t *merged = json_copy(job);
    json_t *own = json_object_get(job, "tuning");
    if (rules->defaults == NULL || !json_is_object(job) || (own != NULL && !json_is_object(own))) {
        return merged;
    }
    json_t *tuning = json_copy((json_t *)rules->defaults);
    (void)json_object_update(tuning, own);
    dr_json_put(&merged, "tuning", tuning);
    return merged;
}

enum dr_code dr_job_parse(const struct dr_job_rules *rules, json_t *job, const char *name,
                          struct dr_prepared *out, struct dr_err *err)
{
    memset(out, 0, sizeof *out);
    out->job = job;
    DR_AUTO(json) json_t *effective = with_defaults(rules, job);
    if (effective == NULL) {
        return dr_fail_text(err);
    }
    DR_TRY(dr_job_resolve_paths(effective, err));
    DR_TRY(dr_logins_record_names(effective, err));
    DR_TRY(dr_request_parse(effective, name, &out->request, err));
    if (dr_logins_have_password(effective)) {
        dr_warn(out->request->warnings, DR_WARN_STORED_PASSWORD,
                "a data folder keeps the URL's password in clear text; name the store under "
                "\"stores\" in the configuration instead");
    }
    out->request->planned_at = dr_wall_now();
    return dr_request_guard(out->request, &rules->protect, err);
}

static bool is_on_sql_server(const struct dr_request *r)
{
    return dr_sql_traits_of(r->store_url) != NULL && !dr_url_rules(r->store_url)->is_file;
}

static bool is_on_sql_table(const struct dr_request *r)
{
    return r->kind->needs_spec && r->kind->runner == NULL && is_on_sql_server(r);
}

static enum dr_code open_session(const struct dr_context *context, struct dr_prepared *p,
                                 struct dr_err *err)
{
    const struct dr_request *r = p->request;
    dr_sqldb_lend(r->kind->policy.table_key != NULL && r->kind->has_own_database &&
                  is_on_sql_server(r)); /* until dr_job_plan returns */
    DR_TRY(dr_session_open(context, r->kind->runner, r->store_url, &p->session, err));
    if (context != NULL) {
        DR_TRY(dr_legal_hold_compare(context->queue, err));
    }
    if (context != NULL && p->session.store != NULL) {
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

/* Only SQL servers tell, and their one node is "main". A reading that is unsure expires soon. */
static bool has_clients(void *store)
{
    struct dr_health h = {.is_ok = store != NULL};
    for (int i = 0; h.is_ok && !h.has_clients && i < READINGS_MAX && h.valid_ms < UNSURE_MS_MAX;
         i++) {
        (void)dr_wait_ms(h.valid_ms, NULL, NULL);
        h.is_ok = dr_store_health(store, "main", &h, &(struct dr_err){0}) == DR_OK && h.is_ok;
    }
    return h.is_ok && h.has_clients;
}

/* A survey can take long, so these checks read the catalog again. */
static enum dr_code check_promise(struct dr_prepared *p, struct dr_err *err)
{
    DR_TRY(dr_promise_check(p->plan, p->session.store, err));
    return p->request->is_preview ? DR_OK : dr_space_measure(p->plan, p->session.store, err);
}

/* Tells two jobs of one sender apart. It is not a cryptographic hash, so in shared state it leaves
 * out the passwords. */
static enum dr_code hash_asked(const struct dr_queue *q, const json_t *asked, char *buf,
                               size_t buf_bytes, struct dr_err *err)
{
    DR_AUTO(json) json_t *copy = json_copy((json_t *)asked);
    (void)json_object_del(copy, "clock_us"); /* a file's statement is the same job in each run */
    const bool is_ready = !dr_queue_is_shared(q) || dr_logins_hide(copy, false, err) == DR_OK;
    uint64_t hash = 0;
    if (!is_ready || !dr_json_hash(copy, &hash)) {
        return dr_fail_text(err);
    }
    (void)snprintf(buf, buf_bytes, "%016llx", (unsigned long long)hash);
    return DR_OK;
}

/* A job is the same with and without its consent to take everything. */
static enum dr_code list_earlier(struct dr_queue *q, const struct dr_prepared *p, json_t *ids,
                                 struct dr_err *err)
{
    char plain[2][HASH_BYTES], keyed[2][DR_ENCRYPTION_HASH_BYTES];
    const char *hash[DR_EARLIER_HASHES];
    DR_AUTO(json) json_t *job = json_copy(p->stored_as != NULL ? p->stored_as : p->job);
    for (size_t i = 0; i < 2; i++) {
        DR_TRY(hash_asked(q, job, plain[i], sizeof plain[i], err));
        DR_TRY(dr_encryption_hash(q, plain[i], keyed[i], err));
        hash[2 * i] = plain[i];
        hash[2 * i + 1] = keyed[i][0] != '\0' ? keyed[i] : plain[i];
        if (dr_json_get_flag(job, "whole_collection")) {
            (void)json_object_del(job, "whole_collection");
        } else {
            dr_json_put(&job, "whole_collection", json_true());
        }
    }
    return dr_queue_find_earlier(q, p->request->kind->name, hash, DR_EARLIER_RUNS_MAX, ids, err);
}

/* Sets the request's earlier_items and earlier_run. */
static enum dr_code find_earlier(struct dr_queue *q, struct dr_prepared *p, struct dr_err *err)
{
    struct dr_request *r = p->request;
    DR_AUTO(json) json_t *ids = json_array();
    DR_TRY(list_earlier(q, p, ids, err));
    for (size_t i = 0; i < json_array_size(ids); i++) {
        struct dr_op op;
        DR_TRY(dr_queue_op(q, json_integer_value(json_array_get(ids, i)), &op, err));
        /* A run that a person has stopped may have been a mistake. */
        const bool stands = op.status == DR_O_DONE || op.pause_cause == DR_CAUSE_RUN_TIME;
        if (!stands || !dr_url_is_same_location(op.store_url, r->store_url)) {
            continue;
        }
        if (i == 0) {
            r->earlier_items = op.items_done;
        }
        struct dr_earlier_run run = {.items = op.items_done, .is_done = op.status == DR_O_DONE};
        DR_TRY(dr_job_read_summary(q, op.id, &run.summary, err));
        r->earlier_run[r->earlier_run_count++] = run;
    }
    return DR_OK;
}

static enum dr_code survey(struct dr_prepared *p, struct dr_err *err)
{
    const struct dr_session *s = &p->session;
    if (s->store != NULL) {
        return dr_request_survey(p->request, s->store, &p->survey, err);
    }
    DR_AUTO(free) char *spec = dr_request_json_text(p->request);
    return spec == NULL ? dr_fail_text(err) : s->runner->survey(s->impl, spec, &p->survey, err);
}

/* Also sets p->identity. */
static enum dr_code survey_and_resolve(struct dr_prepared *p,
                                       enum dr_error_source *error_source_out, struct dr_err *err)
{
    char shown[URL_BYTES];
    const enum dr_code rc = survey(p, err);
    const char *colon = strchr(p->request->store_url, ':');
    const bool has_address = colon == NULL || colon[1] != '\0';
    if (rc != DR_OK && rc != DR_INPUT && p->request->kind->locate == NULL && has_address) {
        dr_wrap(err, "%s", dr_named_show(p->request->store_url, shown, sizeof shown));
    }
    DR_TRY(rc);
    if (p->session.store != NULL) {
        DR_TRY(dr_store_identify(p->session.store, NULL, &p->identity, err));
    }
    *error_source_out = DR_AT_NOTHING;
    return dr_request_resolve(p->request, p->survey, err);
}

/* Checks that the store understands a command before it is stored. */
static enum dr_code check_command(const struct dr_session *s, const struct dr_plan_step *step,
                                  const char *text, const char *what, struct dr_err *err)
{
    if (text == NULL || dr_json_scan_has_key(text, "do")) { /* the engine's own rollback command */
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
    struct dr_plan_iter *it = NULL;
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
    if ((r->kind->runner != NULL && r->kind->runner->needs_folder) ||
        strcmp(r->store_url, DR_SHARDED_URL) == 0) {
        dr_warn(r->warnings, DR_WARN_ONLY_THIS_HOST,
                "this job keeps records in the data folder, which is not shared; "
                "only a drover with this folder can run it or roll it back");
        return;
    }
    if (dr_url_is_file(r->store_url) || json_object_get(r->json, "log_deleted") != NULL ||
        (r->tier != NULL && r->tier->place[0] == '/')) {
        dr_warn(r->warnings, DR_WARN_ONLY_THIS_HOST,
                "this job uses files of this host; daemons on other hosts will "
                "not run it or roll it back");
    }
}

/* A preview is part of its parent's plan, which checks its own names. */
static enum dr_code check_live(const struct dr_context *context, const struct dr_prepared *p,
                               bool is_gone, struct dr_err *err)
{
    const struct dr_request *r = p->request;
    for (uint32_t i = 0; context != NULL && !r->is_preview && i < r->collections.count; i++) {
        const char *name = r->collections.name[i];
        const char *dot = r->source_op != 0 ? strchr(name, '.') : NULL; /* into SCHEMA.TABLE */
        struct dr_retired asked = {context->queue, r->store_url, dot != NULL ? dot + 1 : name,
                                   p->parent_id, .is_gone = is_gone};
        DR_TRY(dr_retired_check(&asked, err));
    }
    return DR_OK;
}

/* A kind's `locate` may leave a job of another kind in r->json, which then takes its place. */
static enum dr_code locate(const struct dr_job_rules *rules, const struct dr_context *context,
                           struct dr_prepared *p, struct dr_err *err)
{
    struct dr_request *given = p->request, *made = NULL;
    DR_TRY(given->kind->locate == NULL ? DR_OK : given->kind->locate(given, context, err));
    if (given->kind->locate == NULL || dr_json_has_text(given->json, "kind", given->kind->name)) {
        return DR_OK;
    }
    DR_TRY(dr_request_parse(given->json, "job", &made, err));
    made->planned_at = given->planned_at;
    made->is_dry_run = given->is_dry_run;
    made->assumes_consent = given->assumes_consent;
    dr_warnings_add_all(made->warnings, given->warnings);
    dr_request_destroy(given);
    p->request = made;
    return dr_request_guard(made, &rules->protect, err);
}

static enum dr_code survey_and_plan(const struct dr_job_rules *rules,
                                    const struct dr_context *context, struct dr_prepared *p,
                                    enum dr_error_source *error_source_out, struct dr_err *err)
{
    *error_source_out = DR_AT_STORE;
    const struct dr_request *r = p->request;
    if (context != NULL && context->queue != NULL && p->parent_id == 0 && !r->is_preview &&
        !r->is_dry_run && r->store_url != NULL) {
        DR_TRY(dr_legal_hold_extend(context->queue, r->store_url, r->warnings, err));
    }
    DR_TRY(locate(rules, context, p, err));
    if (context != NULL && context->queue != NULL && dr_queue_is_shared(context->queue)) {
        warn_of_files(p->request);
    }
    DR_TRY(open_session(context, p, err));
    DR_TRY(check_live(context, p, false, err));
    p->request->is_erasing = p->is_erasing;
    p->request->early_slices = context == NULL ? NULL : context->early_slices;
    const bool may_have_run = !p->request->is_preview || p->stored_as != NULL;
    if (context != NULL && context->queue != NULL && p->session.store != NULL && may_have_run &&
        find_earlier(context->queue, p, err) != DR_OK) {
        dr_err_clear(err); /* the guards then take the job for a new one */
    }
    begin_phase(p);
    enum dr_code rc = survey_and_resolve(p, error_source_out, err);
    end_phase(p);
    DR_TRY(rc);
    DR_TRY(dr_request_guard(p->request, &rules->protect, err)); /* the survey may bring names */
    DR_TRY(check_live(context, p, false, err));
    DR_TRY(dr_protect_check_job(p->request, &rules->protect, err));
    const char *query = p->request->tuning.throttle_query, *target = dr_request_target(p->request);
    if (query[0] != '\0' && p->parent_id == 0 && !p->request->is_preview) { /* a child waits */
        DR_TRY(dr_steer_ask(p->session.store, target, query, &(double){0}, err));
    }
    uint32_t can = p->session.store == NULL ? 0 : dr_store_can(p->session.store);
    DR_TRY(dr_plan_make(p->request, p->survey, can, &p->plan, err));
    DR_TRY(dr_legal_hold_plan(p->plan, p->session.store, err));
    if (context != NULL && context->archive_url != NULL) {
        *error_source_out = DR_AT_STORE;
        DR_TRY(
            dr_promise_bucket(context->queue, p->plan, context->archive_url, &p->archive_url, err));
        *error_source_out = DR_AT_NOTHING;
    }
    DR_TRY(dr_encryption_plan(context == NULL ? NULL : context->queue, p->plan, err));
    begin_phase(p);
    rc = check_promise(p, err);
    end_phase(p);
    DR_TRY(rc);
    DR_TRY(dr_tier_plan(context, rules, p->plan, &p->identity, err));
    const bool may_ask =
        !p->request->is_preview &&
        (is_on_sql_server(p->request) || dr_is_same_text(p->request->store_url, DR_SHARDED_URL));
    dr_plan_tell_yielding(p->plan, has_clients, may_ask ? p->session.store : NULL);
    return check_commands(p, err);
}

enum dr_code dr_job_plan(const struct dr_job_rules *rules, const struct dr_context *context,
                         struct dr_prepared *p, enum dr_error_source *error_source_out,
                         struct dr_err *err)
{
    enum dr_code rc = survey_and_plan(rules, context, p, error_source_out, err);
    dr_sqldb_lend(false);
    struct dr_err why = {0};
    if (rc == DR_NOT_FOUND && p->session.store != NULL &&
        check_live(context, p, true, &why) == DR_REFUSED) {
        dr_wrap(err, "%s", why.msg);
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
    return dr_show_op_brief_json(NULL, &op);
}

json_t *dr_job_nothing_due_json(const struct dr_prepared *p)
{
    json_t *summary = NULL;
    struct dr_err ignored = {0};
    if (dr_plan_to_json(p->plan, false, &summary, &ignored) != DR_OK) {
        return NULL;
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
        return NULL;
    }
    return result;
}

/* The stored texts of a put. */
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

/* `asked` is the hash of what was asked for; it stays beside the plan's summary. */
static enum dr_code make_texts(const struct dr_prepared *p, const char *asked, struct texts *t,
                               struct dr_err *err)
{
    char work[DR_WORK_HASH_BYTES];
    DR_AUTO(json) json_t *summary = NULL;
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
    return t->request == NULL || t->summary == NULL || t->tuning == NULL ? dr_fail_text(err)
                                                                         : DR_OK;
}

/* Shared state gets *** for each password, which stays in this process's memory. */
static enum dr_code lend_passwords(const struct dr_request *r, struct texts *t, struct dr_err *err)
{
    struct dr_request hidden = *r;
    DR_AUTO(json) json_t *job = json_copy(r->json);
    hidden.json = job;
    DR_TRY(dr_logins_hide(job, true, err));
    dr_free(t->request);
    t->request = dr_request_json_text(&hidden);
    return t->request == NULL ? dr_fail_text(err) : dr_named_lend(r->store_url, &t->store_url, err);
}

/* The queue asks for steps only when it inserts the operation, not for a known key. */
struct feed {
    struct dr_plan_iter *steps;
    bool is_asked;
    const json_t *secret_job; /* its passwords must not be stored; or NULL */
};

static enum dr_code next_step(void *arg, struct dr_plan_step *step, bool *has_out,
                              struct dr_err *err)
{
    struct feed *f = arg;
    f->is_asked = true;
    DR_TRY(dr_plan_next(f->steps, step, has_out, err));
    if (*has_out && f->secret_job != NULL &&
        (dr_logins_are_in(f->secret_job, step->query) ||
         dr_logins_are_in(f->secret_job, step->rollback_query) ||
         dr_logins_are_in(f->secret_job, step->cleanup))) {
        return dr_fail(err, DR_REFUSED,
                       "the steps of this job would bring a password into the shared state; name "
                       "its stores under \"stores\" in the configuration");
    }
    return DR_OK;
}

/* Checks that operation `op_id` was stored with `key` for the same request. */
static enum dr_code check_same(struct dr_queue *q, int64_t op_id, const char *key,
                               const char *asked, struct dr_err *err)
{
    char hashed[DR_ENCRYPTION_HASH_BYTES] = "";
    DR_AUTO(json) json_t *summary = NULL;
    DR_TRY(dr_job_read_summary(q, op_id, &summary, err));
    DR_TRY(dr_encryption_hash(q, asked, hashed, err));
    const char *before = dr_json_get_text(summary, DR_ASKED_KEY);
    if (before == NULL || (strcmp(before, asked) != 0 && strcmp(before, hashed) != 0)) {
        return dr_fail(
            err, DR_EXISTS,
            "the key \"%.100s\" was used for another job (operation %lld); a new job needs "
            "a new key",
            key, (long long)op_id);
    }
    return DR_OK;
}

enum dr_code dr_job_find(struct dr_queue *q, const char *key, const json_t *asked,
                         int64_t *op_id_out, struct dr_err *err)
{
    char hash[HASH_BYTES];
    char hashed_key[DR_ENCRYPTION_HASH_BYTES] = "";
    DR_TRY(dr_queue_find_key(q, key, op_id_out, err));
    if (*op_id_out == 0) {
        DR_TRY(dr_encryption_hash(q, key, hashed_key, err));
    }
    if (hashed_key[0] != '\0') {
        DR_TRY(dr_queue_find_key(q, hashed_key, op_id_out, err));
    }
    if (*op_id_out == 0) {
        return DR_OK;
    }
    DR_TRY(hash_asked(q, asked, hash, sizeof hash, err));
    return check_same(q, *op_id_out, key, hash, err);
}

struct candidate {
    struct dr_queue *queue;
    const struct dr_prepared *job;
};

/* The plan of a file of statements has "changes": {TABLE: true}. Its children need no check. */
static enum dr_code refuse_unfinished(void *arg, const struct dr_op *op, struct dr_err *err)
{
    const struct candidate *a = arg;
    const struct dr_request *r = a->job->request;
    DR_AUTO(json) json_t *summary = NULL;
    if (op->ended_at != 0 || op->status == DR_O_PLANNED || op->parent_id != 0 ||
        !dr_url_is_same_location(op->store_url, r->store_url)) {
        return DR_OK;
    }
    DR_TRY(dr_job_read_summary(a->queue, op->id, &summary, err));
    json_t *own = json_object_get(a->job->plan->facts, "changes"),
           *other = json_object_get(json_object_get(summary, "layout"), "changes");
    bool overlaps = own != NULL ? dr_kinds_is_update(op->kind) && json_object_get(own, op->target)
                                : json_object_get(other, dr_request_target(r)) ||
                                      (strcmp(op->kind, r->kind->name) == 0 &&
                                       strcmp(op->target, dr_request_target(r)) == 0);
    for (void *at = json_object_iter(own); at != NULL; at = json_object_iter_next(own, at)) {
        overlaps |= json_object_get(other, json_object_iter_key(at)) != NULL;
    }
    return !overlaps ? DR_OK
                     : dr_fail(err, DR_REFUSED,
                               "operation %lld on %s has not ended, and %s; finish it with drover "
                               "run %lld, or roll it back",
                               (long long)op->id, op->target, r->why_alone, (long long)op->id);
}

/* The number is new, and in the mark before anybody sees it. A child's worker marks its number. */
static enum dr_code put_marked(struct dr_queue *q, const struct dr_plan *plan,
                               const struct dr_put *put, void *feed, int64_t *op_id_out,
                               struct dr_err *err)
{
    const bool is_child = put->parent_id != 0;
    DR_TRY(is_child ? DR_OK : dr_registry_check_generation(q, put->archive_url, err));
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
    DR_AUTO(texts) struct texts t = {0};
    struct feed feed = {0};
    char asked[HASH_BYTES];
    bool is_irreversible = dr_plan_is_irreversible(p->plan);
    *error_source_out = DR_AT_NOTHING;
    DR_TRY(hash_asked(q, put->asked != NULL ? put->asked : p->job, asked, sizeof asked, err));
    if (r->why_alone != NULL && put->parent_id == 0) {
        DR_TRY(dr_each_unsettled_op(q, refuse_unfinished, &(struct candidate){q, p}, err));
    }
    DR_TRY(make_texts(p, asked, &t, err));
    if (dr_queue_is_shared(q) && dr_logins_have_password(r->json)) {
        feed.secret_job = r->json;
        DR_TRY(lend_passwords(r, &t, err));
    }
    const struct dr_tier_put tier = {p->plan->tier_place, dr_or_empty(p->plan->tier_facts),
                                     p->plan->tier_step};
    const struct dr_put fields = {
        .kind = r->kind->name,
        .target = dr_request_target(r),
        .store_url = t.store_url != NULL ? t.store_url : r->store_url,
        .store = &p->identity,
        .request_json = t.request,
        .summary_json = t.summary,
        .tuning_json = t.tuning,
        .priority = r->tuning.priority,
        .desired_state = put->desired_state,
        .is_irreversible = is_irreversible,
        .plan_hash = dr_plan_hash(p->plan),
        .archive_days = is_irreversible ? 0 : r->archive_days,
        .is_atomic = dr_plan_is_atomic(p->plan),
        .give_up_s = dr_plan_give_up_s(p->plan),
        .no_return_from = is_irreversible ? 0 : dr_plan_no_return(p->plan),
        .source_op = r->source_op,
        .tier = tier.step_number != 0 ? &tier : NULL,
        .spares_policy = r->spares_policy,
        .by = put->by,
        .idempotency_key = put->key,
        .slices = r->slices,
        .archive_url = p->archive_url,
        .parent_id = put->parent_id,
        .parent_step = put->parent_step,
    };
    *error_source_out = DR_AT_DATA;
    dr_plan_begin(p->plan, &feed.steps);
    const enum dr_code rc = put_marked(q, p->plan, &fields, &feed, op_id_out, err);
    dr_plan_end(feed.steps);
    if (is_repeated_out != NULL) {
        *is_repeated_out = !feed.is_asked;
    }
    DR_TRY(rc);
    return feed.is_asked ? DR_OK : check_same(q, *op_id_out, put->key, asked, err);
}
