/* SPDX-License-Identifier: Apache-2.0 */
/* The requests that store a new operation: any job, and the routes that kinds describe.
 * A job counts as approved by its sender, except with POST /plans. */
#include <stdio.h>
#include <string.h>

#include "api/api_private.h"
#include "base/json_build.h"
#include "base/mem.h"
#include "base/words.h"
#include "engine/job/refusals.h"
#include "engine/job/sample.h"
#include "engine/job/supersede.h"
#include "engine/operation/show.h"
#include "engine/operation/stored.h"
#include "engine/plan/mask.h"
#include "engine/plan/warnings.h"
#include "management/access/access.h"

/* Answer with the operation: 202 when it is new, 200 when the key was used for it before. */
static enum dr_code answer_op(struct dr_call *c, int64_t op_id, bool is_repeated,
                              struct dr_err *err)
{
    struct dr_op op;
    c->error_source = DR_AT_DATA;
    DR_TRY(dr_queue_op(c->api->serve->queue, op_id, &op, err));
    c->reply = dr_show_op_json(c->api->serve->queue, &op);
    DR_TRY(dr_json_set(c->reply, "repeated", json_boolean(is_repeated), err));
    (void)snprintf(c->location, sizeof c->location, "/operations/%lld", (long long)op_id);
    c->status = is_repeated ? MHD_HTTP_OK : MHD_HTTP_ACCEPTED;
    return DR_OK;
}

/* The sender has not seen the plan, so the answer repeats its warnings. */
static enum dr_code add_warnings(struct dr_call *c, const struct dr_warnings *list,
                                 struct dr_err *err)
{
    dr_json_put(&c->reply, DR_PLAN_WARNINGS_KEY, dr_warnings_to_json(list));
    if (dr_warnings_first(list) != nullptr) {
        dr_json_put(&c->reply, "warnings", dr_warnings_to_texts(list));
    }
    return c->reply == nullptr ? dr_fail_text(err) : DR_OK;
}

/* Answers as the first request with the key was answered. Leaves c->reply NULL if the key has no
 * operation. */
static enum dr_code answer_repeat(struct dr_call *c, const struct dr_job_put *put,
                                  struct dr_err *err)
{
    int64_t op_id = 0;
    DR_AUTO(json) json_t *summary = nullptr;
    if (put->key != nullptr) {
        c->error_source = DR_AT_DATA;
        DR_TRY(dr_job_find(c->api->serve->queue, put->key, put->asked, &op_id, err));
    }
    c->error_source = DR_AT_NOTHING;
    if (op_id == 0) {
        return DR_OK;
    }
    if (json_object_get(json_object_get(put->asked, "tuning"), "throttle_query") != nullptr) {
        DR_TRY(dr_call_need(c, DR_ROLE_ADMIN, "a throttle query", err));
    }
    DR_TRY(answer_op(c, op_id, true, err));
    DR_TRY(dr_job_read_summary(c->api->serve->queue, op_id, &summary, err));
    DR_AUTO(arena) struct dr_arena *arena = dr_arena_create(DR_ERR_BYTES);
    return add_warnings(c, dr_plan_stored_warnings(summary, arena), err);
}

/* An irreversible job needs an admin, unless the configuration asks for it. */
static enum dr_code may_be_irreversible(const struct dr_call *c, bool is_configured,
                                        struct dr_err *err)
{
    return is_configured ? DR_OK : dr_call_need(c, DR_ROLE_ADMIN, "an irreversible operation", err);
}

static bool reveals_rows(const struct dr_request *r)
{
    return r->kind->reveals_rows != nullptr && r->kind->reveals_rows(r);
}

/* Whoever chooses where rows are written can read them there. */
static enum dr_code may_choose_destination(const struct dr_call *c, const struct dr_request *r,
                                           struct dr_err *err)
{
    return reveals_rows(r) ? dr_call_need(c, DR_ROLE_ROWS,
                                          "copying rows to another store, table or variable", err)
                           : DR_OK;
}

/* `asked` is the part of the job that came from the sender. */
static enum dr_code may_send(struct dr_call *c, const struct dr_prepared *p, const json_t *asked,
                             struct dr_err *err)
{
    DR_TRY(dr_access_check_job(DR_API_CALLER(c), asked, err));
    return may_choose_destination(c, p->request, err);
}

static enum dr_code parse_job(struct dr_call *c, json_t *job, const json_t *asked,
                              struct dr_prepared *p, struct dr_err *err)
{
    DR_TRY(dr_job_parse(&c->api->serve->config->rules, job, "job", p, err));
    return may_send(c, p, asked, err);
}

/* Comes before planning, since a dry run already tries rows at the destination. */
static enum dr_code audit_destination(struct dr_call *c, const struct dr_request *r,
                                      struct dr_err *err)
{
    char line[DR_REASON_BYTES];
    struct dr_op source;
    struct dr_err ignored = {}; /* planning reports a missing source */
    const char *table = dr_json_get_text(r->json, "table");
    const bool has_source = r->source_op != 0 && dr_queue_op(c->api->serve->queue, r->source_op,
                                                             &source, &ignored) == DR_OK;
    (void)snprintf(line, sizeof line, "%s %s to another store or table, from %s%s",
                   r->is_dry_run ? "tried" : "asked for", r->kind->name,
                   table != nullptr ? "table " : "any table", table != nullptr ? table : "");
    return dr_api_audit(c, has_source ? r->source_op : 0, line, err);
}

enum dr_code dr_api_may_plan(struct dr_call *c, const struct dr_prepared *p, struct dr_err *err)
{
    DR_TRY(may_send(c, p, p->job, err));
    return reveals_rows(p->request) ? audit_destination(c, p->request, err) : DR_OK;
}

enum dr_code dr_api_may_approve(struct dr_call *c, const struct dr_op *op, struct dr_err *err)
{
    const struct dr_kind *kind = dr_kinds_find(op->kind);
    struct dr_prepared p = {};
    c->error_source = DR_AT_NOTHING;
    if (op->is_irreversible) {
        DR_TRY(dr_call_need(c, DR_ROLE_ADMIN, "approving an irreversible operation", err));
    }
    if (c->has_rows || kind == nullptr || kind->reveals_rows == nullptr) {
        return DR_OK;
    }
    DR_TRY(dr_job_read_stored(c->api->serve->queue, op->id, &p.job, err));
    enum dr_code rc = dr_request_parse(p.job, "stored job", &p.request, err);
    if (rc == DR_OK) {
        rc = may_choose_destination(c, p.request, err);
    }
    dr_prepared_fini(&p);
    return rc;
}

enum dr_code dr_api_begin_plan(struct dr_api *api, struct dr_err *err)
{
    if (atomic_fetch_add(&api->plans, 1) >= DR_API_PLANS_MAX) {
        dr_api_end_plan(api);
        return dr_fail(err, DR_BUSY, "%d jobs are already being planned; try again later",
                       DR_API_PLANS_MAX);
    }
    return DR_OK;
}

void dr_api_end_plan(struct dr_api *api)
{
    (void)atomic_fetch_sub(&api->plans, 1);
}

static enum dr_code plan_in_turn(struct dr_call *c, struct dr_prepared *p, struct dr_err *err)
{
    DR_TRY(reveals_rows(p->request) ? audit_destination(c, p->request, err) : DR_OK);
    DR_TRY(dr_api_begin_plan(c->api, err));
    enum dr_code rc = dr_job_plan(&c->api->serve->config->rules, c->api->serve->context, p,
                                  &c->error_source, err);
    if (rc != DR_OK) {
        c->refusals =
            dr_refusals_collect(&c->api->serve->config->rules, c->api->serve->context, p, err);
        dr_refusals_append(c->refusals, err);
    }
    dr_api_end_plan(c->api);
    return rc;
}

/* A command on another machine holds no key, and may have stored the job during the plan. Its work
 * can be the reason why the plan was refused or has found nothing due. */
static enum dr_code plan_unless_repeated(struct dr_call *c, struct dr_prepared *p,
                                         const struct dr_job_put *put, struct dr_err *err)
{
    struct dr_err ignored = {};
    const enum dr_code rc = plan_in_turn(c, p, err);
    const enum dr_error_source source = c->error_source;
    if (answer_repeat(c, put, &ignored) == DR_OK && c->reply != nullptr) {
        return DR_OK;
    }
    json_decref(c->reply);
    c->reply = nullptr;
    c->error_source = source;
    return rc;
}

static enum dr_code plan_and_store(struct dr_call *c, struct dr_prepared *p,
                                   const struct dr_job_put *put, bool is_configured,
                                   struct dr_err *err)
{
    int64_t op_id = 0;
    bool is_repeated = false;
    DR_TRY(plan_unless_repeated(c, p, put, err));
    if (c->reply != nullptr) {
        return DR_OK;
    }
    if (dr_job_is_nothing_due(p)) {
        c->status = MHD_HTTP_OK;
        c->reply = dr_job_nothing_due_json(p);
        DR_TRY(dr_supersede_by_plan(c->api->serve->queue, p, c->reply, err));
        return dr_json_set(c->reply, "repeated", json_false(), err);
    }
    if (dr_plan_is_irreversible(p->plan)) {
        DR_TRY(may_be_irreversible(c, is_configured, err));
    }
    int64_t begin = dr_mono_us();
    enum dr_code rc =
        dr_job_store(c->api->serve->queue, p, put, &op_id, &is_repeated, &c->error_source, err);
    dr_api_count_commit(c->api, begin);
    DR_TRY(rc);
    DR_TRY(answer_op(c, op_id, is_repeated, err));
    DR_AUTO(arena) struct dr_arena *arena = dr_arena_create(DR_ERR_BYTES);
    return add_warnings(c, dr_plan_warnings(p->plan, arena), err);
}

static enum dr_code find_or_store(struct dr_call *c, struct dr_prepared *p, const json_t *asked,
                                  bool is_configured, struct dr_err *err)
{
    struct dr_job_put put = {.desired_state = DR_DESIRED_RUN, .by = c->who, .asked = asked};
    DR_TRY(dr_api_read_key(c, &put.key, err));
    DR_TRY(answer_repeat(c, &put, err));
    if (c->reply == nullptr) {
        DR_TRY(dr_api_hold_key(c, err));
        DR_TRY(answer_repeat(c, &put, err));
    }
    if (c->reply != nullptr) {
        return DR_OK;
    }
    DR_TRY(parse_job(c, p->job, asked, p, err));
    if (p->request->irreversible) {
        DR_TRY(may_be_irreversible(c, is_configured, err));
    }
    return plan_and_store(c, p, &put, is_configured, err);
}

/* Takes the reference to `job`. `asked` is what the sender asked for, which an idempotency key
 * stands for; `is_configured` says that the configuration wants it irreversible. */
static enum dr_code submit(struct dr_call *c, json_t *job, const json_t *asked, bool is_configured,
                           struct dr_err *err)
{
    struct dr_prepared p = {.job = job};
    const enum dr_code rc = find_or_store(c, &p, asked, is_configured, err);
    dr_prepared_fini(&p);
    return rc;
}

enum dr_code dr_api_submit_job(struct dr_call *c, json_t *job, struct dr_err *err)
{
    return submit(c, json_incref(job), job, false, err);
}

enum dr_code dr_api_submit(struct dr_call *c, struct dr_err *err)
{
    return dr_api_submit_job(c, c->json, err);
}

struct plan_options {
    bool is_kept, wants_cells;
    uint64_t sample_rows;
    const json_t *match, *typed; /* "match" and "options", or NULL */
};

/* *job_out is the caller's, also on failure. */
static enum dr_code read_plan_body(const struct dr_call *c, json_t **job_out,
                                   struct plan_options *options_out, struct dr_err *err)
{
    struct dr_jr r;
    const json_t *job = nullptr;
    const json_t *name = nullptr;
    const char *kind = nullptr;
    dr_jr_init(&r, c->json, "body", err);
    (void)dr_jr_bool(&r, "keep", false, &options_out->is_kept);
    (void)dr_jr_u64(&r, "sample", false, 1, DR_SAMPLE_ROWS_MAX, &options_out->sample_rows);
    (void)dr_jr_bool(&r, "cells", false, &options_out->wants_cells);
    (void)dr_jr_any(&r, "match", false, &options_out->match);
    if (dr_jr_object(&r, "job", false, &job)) {
        *job_out = json_incref((json_t *)job);
        return dr_jr_finish(&r);
    }
    (void)dr_jr_string(&r, "kind", true, &kind);
    (void)dr_jr_any(&r, "name", false, &name);
    (void)dr_jr_object(&r, "options", true, &options_out->typed);
    DR_TRY(dr_jr_finish(&r));
    return dr_api_job_of_form(kind, name, options_out->typed, job_out, err);
}

static enum dr_code add_match(json_t *job, const json_t *match, struct dr_err *err)
{
    const struct dr_kind *kind = dr_kinds_find(dr_json_get_string(job, "kind"));
    if (kind == nullptr || kind->form == nullptr || !dr_form_takes_match(kind->form)) {
        return dr_fail(err, DR_INPUT, "body.match: this kind of job does not take COLUMN=VALUE");
    }
    DR_AUTO(json) json_t *filter = json_object();
    DR_TRY(dr_api_read_match(match, job, filter, err));
    return dr_json_set(job, "filter", json_incref(filter), err);
}

static enum dr_code add_sample(struct dr_call *c, const struct dr_prepared *p,
                               const struct plan_options *options, struct dr_err *err)
{
    char line[DR_REASON_BYTES];
    json_t *sample = nullptr;
    DR_TRY(dr_api_begin_plan(c->api, err));
    c->error_source = DR_AT_STORE;
    enum dr_code rc = dr_sample_take(p, options->sample_rows, options->wants_cells, &sample, err);
    dr_api_end_plan(c->api);
    DR_TRY(rc);
    (void)snprintf(line, sizeof line, "read a sample of rows (%zu) for %s of %s",
                   dr_json_get_length(sample, "rows"), p->request->kind->name,
                   dr_request_target(p->request));
    dr_json_put(&c->reply, "sample", sample);
    return c->reply == nullptr ? dr_fail_text(err)
                               : dr_api_audit(c, p->request->source_op, line, err);
}

static enum dr_code dry_run(struct dr_call *c, struct dr_prepared *p,
                            const struct plan_options *options, struct dr_err *err)
{
    p->request->is_dry_run = true;
    DR_TRY(plan_in_turn(c, p, err));
    DR_TRY(dr_plan_to_json(p->plan, false, &c->reply, err));
    DR_AUTO(json) json_t *question = dr_job_question(p, c->reply);
    DR_TRY(dr_json_set(c->reply, "question", dr_api_start_question(question), err));
    if (c->has_rows && json_object_set(c->reply, "examples", dr_plan_examples(p->plan)) == 0) {
        DR_AUTO(free) char *line = dr_asprintf("read a sample of rows of %s", p->plan->target);
        DR_TRY(dr_api_audit(c, 0, line, err));
    }
    return options->sample_rows > 0 ? add_sample(c, p, options, err) : DR_OK;
}

static enum dr_code answer_plan(struct dr_call *c, struct dr_prepared *p, struct dr_err *err)
{
    const struct dr_job_put put = {.desired_state = DR_DESIRED_UNAPPROVED, .by = c->who};
    struct plan_options options = {};
    DR_TRY(read_plan_body(c, &p->job, &options, err));
    DR_TRY(options.match != nullptr ? add_match(p->job, options.match, err) : DR_OK);
    if (options.sample_rows > 0 && options.is_kept) {
        return dr_fail(err, DR_INPUT, "body.sample: cannot be used with \"keep\"");
    }
    DR_TRY(parse_job(c, p->job, p->job, p, err));
    dr_api_add_unit_warnings(dr_json_get_string(c->json, "kind"), options.typed,
                             p->request->warnings);
    return options.is_kept ? plan_and_store(c, p, &put, false, err) : dry_run(c, p, &options, err);
}

/* A dry run, or with "keep" a stored plan that runs only when somebody resumes it. */
enum dr_code dr_api_plan(struct dr_call *c, struct dr_err *err)
{
    struct dr_prepared p = {};
    const enum dr_code rc = answer_plan(c, &p, err);
    dr_prepared_fini(&p);
    return rc;
}

/* What the sender asks for: the id and the body. This only refuses other keys; the kind's parser
 * checks the values. *out is the caller's also on failure. */
static enum dr_code read_form(const struct dr_call *c, const struct dr_kind *kind, json_t **out,
                              struct dr_err *err)
{
    const struct dr_form_route *route = dr_kind_route(kind);
    struct dr_jr r;
    const json_t *value = nullptr;
    json_t *id = json_string(c->param);
    if (id == nullptr) {
        return dr_fail(err, DR_INPUT, "the id in the path is not valid UTF-8");
    }
    *out = json_pack("{s:s, s:[o]}", "kind", kind->name, route->id_key, id);
    if (*out == nullptr) {
        return dr_fail_text(err);
    }
    const bool is_other = dr_is_same_text(c->route->info.name, route->other_name);
    if (!is_other && json_object_size(c->json) == 0 &&
        (c->json == nullptr || json_is_object(c->json))) {
        return dr_fail(err, DR_INPUT,
                       "body: it selects nothing; to delete everything, send {\"all\": true}");
    }
    DR_TRY(is_other ? dr_json_set(*out, route->other_flag, json_true(), err) : DR_OK);
    if (c->json == nullptr) {
        return DR_OK;
    }
    dr_jr_init(&r, c->json, "body", err);
    if (dr_jr_any(&r, "all", false, &value) &&
        (!json_is_true(value) || json_object_size(c->json) > 1)) {
        return dr_fail(err, DR_INPUT, "body.all: must be true, and the only key");
    }
    for (const char *const *key = route->body_keys; *key != nullptr; key++) {
        if (dr_jr_any(&r, *key, false, &value)) {
            (void)json_object_set(*out, *key, (json_t *)value);
        }
    }
    return dr_jr_finish(&r);
}

enum dr_code dr_api_submit_form(struct dr_call *c, struct dr_err *err)
{
    const struct dr_kind *kind = ((const struct dr_kind_route *)c->route)->kind;
    const struct dr_form_route *route = dr_kind_route(kind);
    json_t *section = json_object_get(c->api->serve->config->json, route->config_key);
    if (!json_is_object(section)) {
        return dr_fail(err, DR_UNSUPPORTED,
                       "the configuration of this drover names no store for this route (key %s)",
                       route->config_key);
    }
    DR_AUTO(json) json_t *asked = nullptr;
    DR_AUTO(json)
    json_t *job = json_pack("{s:b, s:b}", "allow_scan", route->allows_scan, "must_exist", true);
    DR_TRY(read_form(c, kind, &asked, err));
    if (json_object_update(job, section) != 0 || json_object_update(job, asked) != 0) {
        return dr_fail_text(err);
    }
    bool is_configured = dr_json_get_flag(section, "irreversible");
    const enum dr_code rc = submit(c, json_incref(job), asked, is_configured, err);
    if (rc == DR_NOT_FOUND) {
        c->error_source = DR_AT_DATA; /* the path names what is missing: 404 */
    }
    return rc;
}
