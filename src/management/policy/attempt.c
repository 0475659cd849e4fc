/* SPDX-License-Identifier: Apache-2.0 */
/* Takes a run from its claim to its operation. The claim runs in the runner's thread and the rest
 * in a thread of its own. Each write checks that the run still belongs to this try, so a planner
 * that was given up can start nothing.
 *
 *     queued -> planning -> nothing_due | failed | superseded
 *        ^         |-> waiting -> rejected | superseded, or approved: queued
 *        |         '-> running: the operation is stored on hold, tied to the run, then started
 *        '-- the policy was edited meanwhile, or the shared state was lost for a moment */
#include <assert.h>
#include <stdio.h>

#include "base/fault.h"
#include "base/instant.h"
#include "engine/encryption/encryption.h"
#include "engine/job/supersede.h"
#include "engine/operation/error_source.h"
#include "engine/plan/builder.h"
#include "engine/plan/warnings.h"
#include "engine/request/reloaded.h"
#include "management/policy/policy_private.h"

constexpr int TRIES_MAX = 5;

static const char *const error_source_names[] = {DR_ERROR_SOURCE_NAMES};

struct policy_attempt *dr_policy_attempt_create(const struct dr_policy *p, const char *holder)
{
    struct policy_attempt *t = dr_calloc(1, sizeof *t);
    t->arena = dr_arena_create(DR_URL_BYTES);
    t->zone = *p->zone;
    t->policy = *p;
    t->policy.zone = &t->zone;
    t->policy.keys = json_deep_copy(p->keys);
    t->policy.name = dr_arena_strdup(t->arena, p->name);
    t->policy.text = dr_arena_strdup(t->arena, p->text);
    t->policy.job = dr_arena_strdup(t->arena, p->job);
    t->holder = dr_arena_strdup(t->arena, holder);
    if (t->policy.keys == nullptr) {
        dr_policy_attempt_destroy(t);
        return nullptr;
    }
    return t;
}

void dr_policy_attempt_destroy(struct policy_attempt *t)
{
    if (t != nullptr) {
        json_decref(t->policy.keys);
        dr_arena_destroy(t->arena);
        dr_free(t);
    }
}

/* --- the claim -------------------------------------------------------------------------------- */

/* Ends c->run as failed. The policy no longer waits for an approval. */
static void fail_run(struct dr_policy_change *c, enum dr_code code,
                     enum dr_error_source error_source, const char *reason)
{
    dr_policy_end_run(c, DR_RUN_FAILED, reason);
    c->run.code = dr_code_name(code);
    c->run.cause = error_source_names[error_source];
    c->policy.waiting_since = 0;
}

static enum dr_error_source parse_error_source(const char *name)
{
    for (size_t i = 0; i < sizeof error_source_names / sizeof error_source_names[0]; i++) {
        if (strcmp(name, error_source_names[i]) == 0) {
            return (enum dr_error_source)i;
        }
    }
    return DR_AT_NOTHING;
}

enum dr_code dr_policy_failure(const json_t *run, enum dr_error_source *error_source_out)
{
    *error_source_out = parse_error_source(dr_json_get_string(run, "cause"));
    enum dr_code code = DR_OK;
    (void)dr_code_parse(dr_json_get_string(run, "code"), &code);
    return code != DR_OK ? code : DR_INTERNAL;
}

static bool may_begin_run(const struct dr_policy_change *c)
{
    const bool exists = c->policy.lineage != 0 && !c->policy.is_removed;
    return exists && !policy_is_halted(&c->policy) && !c->is_busy;
}

/* Makes `run` one more try to plan the attempt's job, and tells the attempt which try it is. */
static void begin_try(struct policy_attempt *t, struct dr_policy_run *run, dr_wall_ms now)
{
    run->status = DR_RUN_PLANNING;
    run->policy = t->policy.name;
    run->text = t->policy.text;
    run->holder = t->holder;
    run->seen_at = now;
    if (strcmp(run->job, t->policy.job) != 0) { /* an approval was for another job */
        run->allowed = 0;
        run->approved_by = "";
    }
    run->job = t->policy.job;
    run->tries++;
    t->run_id = run->id;
    t->lineage = run->lineage;
    t->tries = run->tries;
}

/* Inside the queue's transaction. Takes the queued run, or that of a planner that was given up, or
 * else adds one for a new due time. t->tries stays 0 if there is nothing to take. */
static enum dr_code claim(void *arg, struct dr_policy_change *c, struct dr_err *err)
{
    struct policy_attempt *t = arg;
    t->run_id = 0;
    t->tries = 0;
    struct dr_policy_run *run = &c->run;
    const bool is_queued = run->id != 0 && run->status == DR_RUN_QUEUED;
    const bool is_planning = run->id != 0 && run->status == DR_RUN_PLANNING;
    const bool has_live_planner = is_planning && run->tries != t->abandoned_tries;
    if (!may_begin_run(c) || has_live_planner) {
        return DR_OK;
    }
    if (!is_queued && !is_planning) {
        if (t->due_at <= c->policy.due_upto) {
            return DR_OK;
        }
        dr_policy_queue_run(c, t->due_at, "schedule");
        run = &c->new_run;
    }
    if (t->due_at > c->policy.due_upto) {
        c->policy.due_upto = t->due_at; /* a run that starts now also serves the missed times */
    }
    begin_try(t, run, c->now);
    t->is_hopeless = is_planning && run->tries > TRIES_MAX;
    c->is_changed = true;
    return DR_OK;
}

enum dr_code dr_policy_attempt_claim(struct dr_queue *q, struct policy_attempt *t,
                                     struct dr_err *err)
{
    const enum dr_code rc = dr_policy_change(q, t->policy.name, &t->run_id, claim, t, err);
    if (rc != DR_OK) {
        t->run_id = 0;
        return rc;
    }
    if (t->run_id == 0) {
        return DR_OK;
    }
    dr_fault_point("policy.claimed");
    if (t->tries > 1) {
        dr_policy_discard_try(q, t->run_id, t->lineage, t->tries - 1);
    }
    return DR_OK;
}

/* --- recording the outcome -------------------------------------------------------------------- */

struct outcome {
    const struct policy_attempt *attempt;
    enum dr_error_source error_source;
    const struct dr_err *failure; /* NULL: there was none */
    int64_t op_id;                /* 0 until the operation is stored */

    /* Of the plan: */
    struct policy_verdict verdict;
    bool is_nothing_due, is_counted;
    bool empties_table; /* one that it usually does not */
    int64_t held;
    dr_wall_ms cutoff, oldest_overdue;
    int64_t overdue_s;
    char warnings[DR_REASON_BYTES]; /* only if nothing is due, or it empties a table */

    /* Set inside the transaction: */
    bool may_start;
    enum dr_run_status status;
};

static bool is_mine(const struct policy_attempt *t, const struct dr_policy_change *c)
{
    return c->run.id != 0 && c->run.status == DR_RUN_PLANNING && c->run.tries == t->tries &&
           strcmp(c->run.holder, t->holder) == 0;
}

/* Since when the plan's oldest item has been overdue, or 0 if none is. */
static dr_wall_ms find_overdue_since(const struct outcome *o, const struct dr_policy_change *c)
{
    if (o->oldest_overdue == 0 || o->is_nothing_due) {
        return 0;
    }
    if (o->overdue_s > 0) {
        return c->now - o->overdue_s * DR_SECOND_MS;
    }
    /* With "keep_newest" the plan cannot tell, so it counts from the first plan that saw it. */
    const struct dr_policy_row *row = &c->policy;
    const bool was_seen = o->oldest_overdue == row->oldest_overdue && row->overdue_since != 0;
    return was_seen ? row->overdue_since : c->now;
}

/* Records the oldest overdue item in the policy, and sets the run's cause if a complete run has
 * left that same item. Plans leave out those that are kept on purpose. */
static void note_overdue(const struct outcome *o, struct dr_policy_change *c)
{
    struct dr_policy_row *row = &c->policy;
    const bool is_same_item = o->oldest_overdue != 0 && o->oldest_overdue == row->oldest_overdue;
    const bool is_left_over = is_same_item && row->success_at > row->measured_at;
    row->overdue_since = find_overdue_since(o, c);
    row->oldest_overdue = o->oldest_overdue;
    row->measured_at = c->now;
    c->run.cause = is_left_over ? POLICY_LEFT_OVER : "";
}

/* Moves the run to waiting, nothing_due or running, and gives it and the policy what the plan has
 * found. A plan that may run comes here twice. Before its operation is stored, only o->may_start is
 * set. */
static void record_plan(struct outcome *o, struct dr_policy_change *c)
{
    struct dr_policy_run *run = &c->run;
    const char *cause = o->verdict.cause;
    if (cause == nullptr && !o->is_nothing_due && o->op_id == 0) {
        o->may_start = true; /* asked again when the operation is stored */
        return;
    }
    run->planned = o->verdict.count.due;
    run->held = o->held;
    run->cutoff = o->cutoff;
    run->oldest_overdue = o->oldest_overdue;
    run->reason = "";
    note_overdue(o, c);
    c->policy.facts = o->verdict.facts;
    c->is_changed = true;
    if (cause != nullptr) {
        run->status = DR_RUN_WAITING;
        run->cause = cause;
        run->reason = o->verdict.reason;
        run->approved_by = ""; /* what was approved is no longer what it would do */
        run->allowed = 0;
        if (c->policy.waiting_since == 0) {
            c->policy.waiting_since = c->now;
        }
        return;
    }
    c->policy.accepted = o->verdict.accepted;
    c->policy.waiting_since = 0;
    if (o->is_nothing_due) {
        dr_policy_end_run(c, DR_RUN_NOTHING_DUE, o->warnings);
        run->is_success = true;
        c->policy.success_at = c->now;
    } else {
        run->status = DR_RUN_RUNNING;
        run->op_id = o->op_id;
        run->reason = o->warnings;
        o->may_start = true;
    }
}

/* The shared state ends the session of a writer that stalls, and then the plan is used up. */
static bool is_worth_repeating(const struct outcome *o)
{
    return o->error_source == DR_AT_DATA && o->attempt->tries < TRIES_MAX &&
           (o->failure->code == DR_UNREACHABLE || o->failure->code == DR_UNKNOWN);
}

/* Whether the policy was edited or approved, or has become busy, since the plan was judged. */
static bool is_plan_outdated(const struct outcome *o, const struct dr_policy_change *c)
{
    return c->is_busy || strcmp(c->policy.job, c->run.job) != 0 ||
           strcmp(c->policy.accepted, o->verdict.compared) != 0;
}

/* Inside the queue's transaction. Moves the run on as the drawing above shows, and sets o->status
 * and o->may_start. A run that no longer belongs to this try stays as it is. */
static enum dr_code record(void *arg, struct dr_policy_change *c, struct dr_err *err)
{
    struct outcome *o = arg;
    o->may_start = false;
    o->status = DR_RUN_SUPERSEDED;
    if (!is_mine(o->attempt, c)) {
        return DR_OK;
    }
    if (o->failure != nullptr && !is_worth_repeating(o)) {
        fail_run(c, o->failure->code, o->error_source, dr_encryption_conceal(o->failure->msg));
    } else if (policy_is_halted(&c->policy)) {
        dr_policy_end_run(c, DR_RUN_SUPERSEDED, "the policy was paused or suspended");
    } else if (o->failure != nullptr || is_plan_outdated(o, c)) {
        c->run.status = DR_RUN_QUEUED;
        c->is_changed = true;
    } else {
        record_plan(o, c);
    }
    o->status = c->run.status;
    return DR_OK;
}

static enum dr_code write_outcome(struct dr_queue *q, struct outcome *o, struct dr_err *err)
{
    int64_t run_id = o->attempt->run_id;
    return dr_policy_change(q, nullptr, &run_id, record, o, err);
}

enum dr_code dr_policy_attempt_fail(struct dr_queue *q, const struct policy_attempt *t,
                                    enum dr_error_source error_source, const struct dr_err *why,
                                    struct dr_err *err)
{
    struct outcome o = {.attempt = t, .error_source = error_source, .failure = why};
    return write_outcome(q, &o, err);
}

static enum dr_code renew(void *arg, struct dr_policy_change *c, struct dr_err *err)
{
    c->is_changed = is_mine(arg, c);
    c->run.seen_at = c->now;
    return DR_OK;
}

enum dr_code dr_policy_attempt_renew(struct dr_queue *q, const struct policy_attempt *t,
                                     struct dr_err *err)
{
    int64_t run_id = t->run_id;
    return dr_policy_change(q, nullptr, &run_id, renew, (void *)t, err);
}

/* --- planning --------------------------------------------------------------------------------- */

/* 0 if there is none. So a time that really is 0 becomes one millisecond later. */
static dr_wall_ms time_in(const json_t *summary, const char *key)
{
    const char *text = dr_json_get_text(summary, key);
    if (text == nullptr) {
        return 0;
    }
    dr_wall_ms at = 0;
    const bool is_valid = dr_parse_instant(text, &at);
    if (!is_valid) {
        return 0;
    }
    return at == 0 ? 1 : at;
}

/* Sets o->warnings, as one line: for the record of the run and for the log, where nobody sees a
 * plan. */
static void keep_warnings(const json_t *summary, struct outcome *o)
{
    DR_AUTO(str) struct dr_str lines = {};
    dr_plan_print_warnings(summary, DR_WARNINGS_UNATTENDED, "", &lines);
    (void)snprintf(o->warnings, sizeof o->warnings, "%s", dr_str_text(&lines));
    for (char *end = strchr(o->warnings, '\n'); end != nullptr; end = strchr(end, '\n')) {
        const bool is_last = end[1] == '\0';
        *end = is_last ? '\0' : ' ';
    }
}

/* Copies to `o` what the run's record needs of the plan. */
static enum dr_code summarize(const struct dr_prepared *p, struct outcome *o, struct dr_err *err)
{
    DR_AUTO(json) json_t *summary = nullptr;
    DR_TRY(dr_plan_to_json(p->plan, false, &summary, err));
    o->is_nothing_due = dr_job_is_nothing_due(p);
    o->is_counted = dr_json_get_flag(summary, "estimate_known");
    o->held = dr_json_get_integer(summary, "held");
    o->cutoff = time_in(summary, "cutoff");
    o->oldest_overdue = time_in(summary, "oldest_overdue");
    o->overdue_s = dr_json_get_integer(summary, "overdue_seconds");
    o->empties_table = json_array_size(p->plan->emptied) > 0;
    if (o->is_nothing_due || o->empties_table) {
        keep_warnings(summary, o);
    }
    return DR_OK;
}

/* Sets o->verdict from the policy's current row. May replace the plan, as dr_policy_judge says. */
static enum dr_code judge(struct dr_queue *q, struct dr_prepared *p, struct outcome *o,
                          struct dr_err *err)
{
    struct dr_policy_rows rows = {};
    o->error_source = DR_AT_DATA;
    DR_TRY(dr_queue_policy_of_run(q, o->attempt->run_id, o->verdict.arena, &rows, err));
    if (rows.count == 0) {
        return dr_policy_fail_unknown(o->attempt->policy.name, err);
    }
    const enum dr_code rc = dr_policy_judge(q, &o->attempt->policy, rows.at, p, &o->verdict, err);
    o->error_source = rc == DR_REFUSED ? DR_AT_NOTHING : DR_AT_DATA;
    return rc;
}

/* Plans the policy's job into `p`, judges it, and fills `o`. Blocks for the store. If nothing is
 * due, it also supersedes the unfinished operations that this plan has made needless. */
static enum dr_code plan(const struct dr_policy_runner_config *c, struct dr_prepared *p,
                         struct outcome *o, struct dr_err *err)
{
    const struct policy_attempt *t = o->attempt;
    json_t *job = nullptr;
    if (t->is_hopeless) {
        return dr_fail(err, DR_INTERNAL, "drover ended %d times while it planned this run",
                       TRIES_MAX);
    }
    DR_TRY(dr_policy_job(&t->policy, &job, err));
    if (t->policy.job[0] == '\0') { /* it could not be compared with the last */
        json_decref(job);
        return dr_fail(err, DR_INPUT,
                       "the URL of a store was not known when the policy file was read");
    }
    DR_TRY(dr_policy_prepare(dr_job_rules_now(c->rules), c->context, job, false, p,
                             &o->error_source, err));
    DR_TRY(judge(c->queue, p, o, err));
    DR_TRY(summarize(p, o, err));
    if (o->is_nothing_due) {
        DR_TRY(dr_supersede_by_plan(c->queue, p, nullptr, err));
    }
    return DR_OK;
}

/* A plan that could not count has passed the limit unseen, so its run pauses there. */
static void limit_uncounted(struct dr_tuning *tuning, const struct outcome *o)
{
    const uint64_t most = (uint64_t)o->verdict.pause_at;
    if (o->is_counted || most == 0) {
        return;
    }
    if (tuning->max_items == 0 || tuning->max_items > most) {
        tuning->max_items = most;
    }
}

/* Stores the operation on hold, and ties it to the run; settling starts it later. If the run has
 * changed meanwhile, the operation is stopped again. An error in storing goes to `failure`, and so
 * into the run's record. One in `err` has kept that record from being written. */
static enum dr_code store_operation(struct dr_queue *q, const struct dr_prepared *p,
                                    struct outcome *o, struct dr_err *failure, struct dr_err *err)
{
    const struct policy_attempt *t = o->attempt;
    char key[DR_NAME_BYTES];
    char by[DR_NAME_BYTES];
    dr_policy_try_key(t->run_id, t->lineage, t->tries, key);
    (void)snprintf(by, sizeof by, "policy %s", t->policy.name);
    const struct dr_job_put put = {.desired_state = DR_DESIRED_UNAPPROVED, .by = by, .key = key};
    failure->code = dr_job_store(q, p, &put, &o->op_id, nullptr, &o->error_source, failure);
    if (failure->code != DR_OK) {
        o->failure = failure;
    }
    dr_fault_point("policy.stored");
    DR_TRY(dr_policy_check_restored(q, err)); /* storing has compared the bucket's mark */
    DR_TRY(write_outcome(q, o, err));
    dr_fault_point("policy.tied");
    if (!o->may_start) {
        dr_policy_discard_try(q, t->run_id, t->lineage, t->tries);
    }
    return DR_OK;
}

static void log_outcome(const struct dr_policy_runner_config *c, const struct outcome *o)
{
    const char *reason = o->warnings;
    if (o->failure != nullptr) {
        reason = dr_encryption_conceal(o->failure->msg);
    } else if (o->verdict.cause != nullptr) {
        reason = o->verdict.reason;
    }
    const bool is_bad =
        o->status == DR_RUN_FAILED || o->status == DR_RUN_WAITING || o->empties_table;
    const bool is_warning = is_bad && c->set == nullptr;
    const struct policy_attempt *t = o->attempt;
    dr_log(c->log, is_warning ? DR_LOG_WARN : DR_LOG_INFO, "policy",
           "name=%s run=%lld status=%s planned=%lld operation=%lld reason=%s", t->policy.name,
           (long long)t->run_id, dr_run_status_name(o->status), (long long)o->verdict.count.due,
           (long long)o->op_id, reason);
}

enum dr_code dr_policy_attempt_run(const struct dr_policy_runner_config *c,
                                   const struct policy_attempt *t, struct dr_err *err)
{
    struct dr_prepared p = {};
    struct dr_err failure = {};
    struct outcome o = {
        .attempt = t,
        .verdict = {.rules = dr_job_rules_now(c->rules), .context = c->context, .arena = t->arena}};
    failure.code = plan(c, &p, &o, &failure);
    if (failure.code != DR_OK) {
        o.failure = &failure;
    }
    dr_fault_point("policy.planned");
    enum dr_code rc = write_outcome(c->queue, &o, err);
    if (rc == DR_OK && o.may_start) {
        assert(p.request != nullptr);
        limit_uncounted(&p.request->tuning, &o);
        rc = store_operation(c->queue, &p, &o, &failure, err);
    }
    dr_prepared_fini(&p);
    DR_TRY(rc);
    log_outcome(c, &o);
    return DR_OK;
}
