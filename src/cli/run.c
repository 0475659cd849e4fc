/* SPDX-License-Identifier: Apache-2.0 */
/* The commands plan, submit and run: from a job to a stored operation and its end. The order is
 * part of the promise: idempotency key, guards and plan, the question, the data folder, ownership,
 * storing the plan. Main thread. */
#include <stdio.h>
#include <string.h>

#include "base/clock.h"
#include "base/mem.h"
#include "cli/look_cmd.h"
#include "cli/remote_private.h"
#include "cli/reword.h"
#include "cli/served.h"
#include "engine/custody/secrecy.h"
#include "engine/operation/paths.h"
#include "engine/operation/sample.h"
#include "engine/schema/schema.h"

enum { STEPS_SHOWN_DEFAULT = 20, WARNING_BYTES = 1024 };

/* A kind whose jobs name no store finds its nodes in the data folder's catalog. */
static bool needs_catalog(const json_t *job)
{
    const char *name = json_string_value(json_object_get(job, "kind"));
    const struct dr_kind *kind = name != NULL ? dr_kinds_find(name) : NULL;
    return kind != NULL && kind->fixed_store != NULL;
}

/* Read a job file, "-" is standard input. */
static enum dr_code load_job(struct dr_cli *c, const char *path, json_t **out, struct dr_err *err)
{
    *out = NULL;
    c->place = DR_AT_NOTHING;
    enum dr_code rc = dr_schema_load(DR_SCHEMA_JOB, path, &c->job_file, err);
    if (rc == DR_OK) {
        *out = json_incref(dr_yaml_root(c->job_file));
    }
    /* A missing or unreadable job file is an input error, not a missing operation or an unreachable
     * store. */
    if (rc == DR_NOT_FOUND) {
        rc = dr_fail(err, DR_INPUT, "%s: there is no such job file", path);
    } else if (rc == DR_DENIED || rc == DR_READONLY || rc == DR_IO) {
        rc = DR_INPUT;
    }
    if (rc == DR_OK && json_is_object(*out)) {
        rc = dr_args_u64(c->args, "max-items", 0) > INT64_MAX
                 ? dr_fail(err, DR_USAGE, "--max-items is too large")
                 : dr_cli_add_options(c, *out, err);
    }
    if (rc != DR_OK) {
        json_decref(*out);
        *out = NULL;
    }
    return rc;
}

enum dr_code dr_cli_parse_job(struct dr_cli *c, json_t *job, const char *name,
                              struct dr_prepared *out, struct dr_err *err)
{
    char text[WARNING_BYTES];
    c->place = DR_AT_NOTHING;
    enum dr_code rc = dr_job_parse(&c->config.rules, job, name, out, err);
    if (rc == DR_INPUT) {
        dr_yaml_locate(c->job_file, NULL, name, err);
    }
    if (rc != DR_OK) {
        return rc;
    }
    struct dr_request *r = out->request;
    for (uint32_t i = 0; i < r->warning_count; i++) {
        r->warning[i] =
            dr_arena_strdup(r->arena, dr_cli_reword(c->command, r->warning[i], text, sizeof text));
        if (r->warning[i] == NULL) {
            return dr_fail_nomem(err);
        }
    }
    return dr_cli_add_unit_warnings(c, r, err);
}

/* Parses and plans with this call's configuration and place. Takes the reference to `job`. */
static enum dr_code prepare(struct dr_cli *c, json_t *job, const char *name,
                            struct dr_prepared *out, struct dr_err *err)
{
    const bool is_dry_run =
        c->is_dry_run || (c->command->action == dr_cli_plan && !dr_args_has(c->args, "save"));
    enum dr_code rc = dr_cli_parse_job(c, job, name, out, err);
    if (rc == DR_OK) {
        rc = dr_cli_check_state(c, is_dry_run, err);
    }
    if (rc == DR_OK && c->served != NULL) {
        out->request->is_dry_run = is_dry_run;
        rc = c->served->call->may_plan(c->served->call->call, out, err);
    }
    if (rc == DR_OK && needs_catalog(out->job)) {
        rc = dr_cli_open_catalog(c, c->is_dry_run || c->command->action == dr_cli_plan, err);
    }
    if (rc == DR_OK && out->request->source_op != 0) {
        rc = dr_cli_queue(c, true, err);
    }
    if (rc == DR_OK) {
        /* It has the legal holds, and its archives show whether a key is right. Storing the plan
         * reports any failure. */
        const enum dr_code ignored = dr_cli_queue(c, true, NULL);
        (void)ignored;
    }
    if (rc == DR_OK) {
        out->request->is_dry_run = is_dry_run;
        rc = dr_job_plan(&c->config.rules, &c->context, out, &c->place, err);
    }
    if (rc == DR_OK) {
        dr_cli_log_plan(c, out->plan);
    }
    return rc;
}

/* The fields that --save and --rehearse add to a plan. A rehearsal prints its plan only when
 * nothing is due. NULL when memory is short. */
static json_t *outcome_json(const struct dr_cli *c, int64_t op_id)
{
    if (dr_args_has(c->args, "rehearse")) {
        return json_pack("{s:n, s:i, s:i, s:i, s:i, s:[]}", "operation", "undone", 0, "differing",
                         0, "forward_us", 0, "undo_us", 0, "differences");
    }
    if (dr_args_has(c->args, "save")) {
        return json_pack("{s:o}", "operation", op_id == 0 ? json_null() : json_integer(op_id));
    }
    return json_object();
}

static void print_sample(const json_t *sample, struct dr_str *out)
{
    const json_t *rows = json_object_get(sample, "rows");
    dr_str_addf(out, "\nsample: %zu of the selected items%s\n", json_array_size(rows),
                json_is_true(json_object_get(sample, "timed_out"))
                    ? "; the search for more was ended to spare the database"
                    : "");
    dr_cli_print_rows(json_object_get(sample, "tables"), rows, out);
}

/* `op_id` 0: nothing is stored. `sample` may be NULL. */
static enum dr_code print_plan(struct dr_cli *c, const struct dr_prepared *p, int64_t op_id,
                               uint64_t steps_max, json_t *sample, struct dr_err *err)
{
    if (c->is_json) {
        json_t *j = NULL;
        enum dr_code rc = dr_plan_to_json(p->plan, true, &j, err);
        if (rc == DR_OK && (json_object_update_new(j, outcome_json(c, op_id)) != 0 ||
                            (sample != NULL && json_object_set(j, "sample", sample) != 0))) {
            json_decref(j);
            rc = dr_fail_nomem(err);
        }
        return rc == DR_OK ? dr_cli_put_json(j, err) : rc;
    }
    struct dr_str out;
    dr_str_init(&out);
    enum dr_code rc = dr_cli_format_plan(c, p->plan, op_id == 0, steps_max, &out, err);
    if (rc != DR_OK) {
        dr_str_fini(&out);
        return rc;
    }
    if (sample != NULL) {
        print_sample(sample, &out);
    }
    return dr_cli_put_text(&out, err);
}

/* *out is NULL without --sample. */
static enum dr_code take_sample(struct dr_cli *c, const struct dr_prepared *p, json_t **out,
                                struct dr_err *err)
{
    *out = NULL;
    if (!dr_args_has(c->args, "sample")) {
        return DR_OK;
    }
    enum dr_code rc = dr_cli_audit_rows(c, p->request->source_op, err);
    if (rc != DR_OK) {
        return rc;
    }
    c->place = DR_AT_STORE;
    return dr_sample_take(p, dr_args_u64(c->args, "sample", 0), !c->is_json, out, err);
}

/* Somebody who asks for a sample does not expect a deletion. */
static enum dr_code check_sample(const struct dr_cli *c, bool is_plan_only, struct dr_err *err)
{
    const uint64_t count = dr_args_u64(c->args, "sample", 1);
    if (dr_args_has(c->args, "sample") && !is_plan_only) {
        return dr_fail(err, DR_USAGE, "--sample needs --dry-run");
    }
    if (count == 0 || count > DR_SAMPLE_ROWS_MAX) {
        return dr_fail(err, DR_USAGE, "--sample must be 1 to %d", DR_SAMPLE_ROWS_MAX);
    }
    return DR_OK;
}

const char *dr_cli_idempotency_key(const struct dr_cli *c)
{
    return dr_args_text(c->args, "idempotency-key",
                        c->served != NULL ? c->served->call->idempotency_key : NULL);
}

/* Store the plan in the open queue. */
static enum dr_code store_plan(struct dr_cli *c, const struct dr_prepared *p, enum dr_wish wish,
                               int64_t *op_id_out, struct dr_err *err)
{
    const struct dr_job_put put = {.wish = wish, .by = c->who, .key = dr_cli_idempotency_key(c)};
    return dr_job_store(c->queue, p, &put, op_id_out, NULL, &c->place, err);
}

static enum dr_code end_with_nothing_due(struct dr_cli *c, json_t *result, dr_mono_ms begin,
                                         struct dr_err *err)
{
    if (result == NULL) {
        return dr_fail_nomem(err);
    }
    enum dr_code rc = dr_cli_report_nothing_due(c, result, (uint64_t)(dr_mono_now() - begin), err);
    return rc == DR_OK ? dr_cli_say_nothing_due(c, result, err) : rc;
}

/* Leaves c->queue NULL when there is no data folder yet. */
static enum dr_code open_existing_queue(struct dr_cli *c, struct dr_err *err)
{
    enum dr_code rc = dr_cli_queue(c, true, err);
    if (rc == DR_NOT_FOUND) {
        dr_err_clear(err);
        return DR_OK;
    }
    return rc;
}

/* Before the survey: a repeat must find its operation even after that has erased everything. */
static enum dr_code find_repeat(struct dr_cli *c, const json_t *job, int64_t *op_id_out,
                                struct dr_err *err)
{
    const char *key = dr_cli_idempotency_key(c);
    if (key == NULL) {
        return DR_OK;
    }
    enum dr_code rc = open_existing_queue(c, err);
    if (rc == DR_OK && c->queue != NULL) {
        rc = dr_job_find(c->queue, key, job, op_id_out, err);
    }
    if (rc == DR_OK && *op_id_out != 0) {
        dr_cli_say(c, "this idempotency key belongs to operation %lld; nothing new is planned",
                   (long long)*op_id_out);
    }
    return rc;
}

/* Only the owner of the folder can read the catalog, so a daemon plans table jobs itself. */
static bool is_planned_by_daemon(struct dr_cli *c, const json_t *job)
{
    struct dr_err ignored = {0}; /* planning here reports the same failure */
    if (!needs_catalog(job) || dr_cli_queue(c, true, &ignored) != DR_OK) {
        return false;
    }
    dr_queue_owner(c->queue, &c->owner);
    return c->owner.url[0] != '\0';
}

static enum dr_code plan_at_daemon(struct dr_cli *c, json_t *job, const char *name,
                                   int64_t *op_id_out, struct dr_err *err)
{
    json_t *op = NULL;
    enum dr_code rc = dr_job_resolve_node_paths(job, err);
    if (rc == DR_OK) {
        rc = dr_cli_send_job(c, job, name, &op, err);
    }
    if (rc == DR_DENIED) {
        dr_wrap(err, "the daemon at %s owns the data folder (its token: --token-file FILE)",
                c->owner.url);
    }
    *op_id_out = json_integer_value(json_object_get(op, "id"));
    json_decref(op);
    return rc;
}

static void say_stored(const struct dr_cli *c, int64_t op_id)
{
    dr_cli_say(c, "operation %lld is stored; from another terminal: drover explain %lld",
               (long long)op_id, (long long)op_id);
}

enum dr_code dr_cli_say_stored(struct dr_cli *c, int64_t op_id, struct dr_err *err)
{
    json_t *summary = NULL;
    c->place = DR_AT_DATA;
    enum dr_code rc = dr_job_read_summary(c->queue, op_id, &summary, err);
    if (rc == DR_OK && c->is_yes) {
        rc = dr_cli_confirm_scope(c, json_object_get(summary, "scope"), "", "", err);
    }
    const bool is_detached = c->command->kind != NULL && c->command->kind->form->is_detached;
    if (rc == DR_OK && c->command->action != dr_cli_submit && !is_detached) {
        say_stored(c, op_id);
    }
    json_decref(summary);
    return rc;
}

static enum dr_code store_approved(struct dr_cli *c, const struct dr_prepared *p, bool will_run,
                                   int64_t *op_id_out, struct dr_err *err)
{
    enum dr_code rc = dr_cli_approve(c, p, err);
    if (rc == DR_OK) {
        rc = dr_cli_queue(c, false, err);
    }
    if (rc == DR_OK && will_run) {
        rc = dr_cli_own_or_join(c, NULL, err);
    }
    if (rc == DR_OK) {
        rc = store_plan(c, p, DR_WISH_RUN, op_id_out, err);
    }
    if (rc == DR_OK && will_run) {
        say_stored(c, *op_id_out);
    }
    return rc;
}

static enum dr_code plan_here(struct dr_cli *c, json_t *job, const char *name, bool will_run,
                              int64_t *op_id_out, struct dr_err *err)
{
    struct dr_prepared p;
    dr_mono_ms begin = dr_mono_now();
    enum dr_code rc = find_repeat(c, job, op_id_out, err);
    if (rc != DR_OK || *op_id_out != 0) {
        return rc;
    }
    rc = prepare(c, json_incref(job), name, &p, err);
    if (rc == DR_OK && dr_job_is_nothing_due(&p)) {
        json_t *result = dr_job_nothing_due_json(&p);
        rc = end_with_nothing_due(c, result, begin, err);
        json_decref(result);
    } else if (rc == DR_OK) {
        rc = store_approved(c, &p, will_run, op_id_out, err);
    }
    dr_prepared_fini(&p);
    return rc;
}

/* Plans, confirms and stores `job`, which it takes. *op_id_out is 0 when nothing was due; that has
 * then been reported. With `will_run`, nothing is stored unless the work can begin. */
static enum dr_code enqueue(struct dr_cli *c, json_t *job, const char *name, bool will_run,
                            int64_t *op_id_out, struct dr_err *err)
{
    *op_id_out = 0;
    enum dr_code rc = is_planned_by_daemon(c, job)
                          ? plan_at_daemon(c, job, name, op_id_out, err)
                          : plan_here(c, job, name, will_run, op_id_out, err);
    json_decref(job);
    return rc;
}

enum dr_code dr_cli_submit(struct dr_cli *c, int *exit_out, struct dr_err *err)
{
    char holder[DR_NAME_BYTES];
    json_t *job = NULL;
    int64_t op_id = 0;
    (void)exit_out;
    enum dr_code rc = load_job(c, c->word[0], &job, err);
    if (rc != DR_OK) {
        return rc;
    }
    if (c->server != NULL) {
        return dr_cli_submit_there(c, job, c->word[0], err);
    }
    rc = enqueue(c, job, c->word[0], false, &op_id, err);
    if (rc != DR_OK || op_id == 0) {
        return rc;
    }
    if (!dr_queue_is_owned(c->queue, holder, sizeof holder)) {
        dr_cli_say_unowned(c, "run", op_id);
    }
    if (c->is_json) {
        return dr_cli_put_json(json_pack("{s:I}", "operation", (json_int_t)op_id), err);
    }
    (void)printf("operation %lld\n", (long long)op_id);
    return DR_OK;
}

/* Takes `job`. */
static enum dr_code plan_job(struct dr_cli *c, json_t *job, const char *name, struct dr_err *err)
{
    struct dr_prepared p;
    int64_t op_id = 0;
    uint64_t steps_max = dr_args_u64(c->args, "steps", STEPS_SHOWN_DEFAULT);
    json_t *sample = NULL;
    enum dr_code rc = prepare(c, job, name, &p, err);
    if (rc == DR_OK) {
        rc = take_sample(c, &p, &sample, err);
    }
    if (rc == DR_OK && dr_args_has(c->args, "save") && !dr_job_is_nothing_due(&p)) {
        rc = dr_cli_queue(c, false, err);
        if (rc == DR_OK) {
            rc = store_plan(c, &p, DR_WISH_HOLD, &op_id, err);
        }
    }
    if (rc == DR_OK) {
        rc = print_plan(c, &p, op_id, steps_max, sample, err);
    }
    json_decref(sample);
    if (rc == DR_OK && op_id != 0) {
        if (!c->is_json) {
            (void)printf("stored as operation %lld\n", (long long)op_id);
        }
        dr_cli_say(c, "it runs only when somebody approves it: drover run %lld", (long long)op_id);
    }
    dr_prepared_fini(&p);
    return rc;
}

enum dr_code dr_cli_plan(struct dr_cli *c, int *exit_out, struct dr_err *err)
{
    json_t *job = NULL;
    enum dr_code rc = check_sample(c, true, err);
    if (rc == DR_OK) {
        rc = load_job(c, c->word[0], &job, err);
    }
    if (rc != DR_OK) {
        return rc;
    }
    return c->server != NULL ? dr_cli_plan_there(c, job, c->word[0], exit_out, err)
                             : plan_job(c, job, c->word[0], err);
}

/* If the owner ends first, this run ends too: taking over would keep a daemon from restarting. */
static enum dr_code follow_owner(struct dr_cli *c, int64_t op_id, struct dr_err *err)
{
    bool is_ended = false;
    dr_cli_say(c, "the owner of the data folder does the work (%s); following it%s",
               c->owner.holder,
               c->owner.is_daemon
                   ? ". To return at once use drover submit; from another machine, --server URL"
                   : "");
    enum dr_code rc = dr_cli_follow(c, op_id, true, &is_ended, err);
    if (rc == DR_OK) {
        dr_cli_say_account(c, op_id);
    }
    return rc;
}

/* Runs the operation to its end, prints the result, and always writes the report. */
static enum dr_code work_on(struct dr_cli *c, int64_t op_id, int *exit_out, struct dr_err *err)
{
    if (c->served != NULL) {
        c->served->follow_id = op_id;
        return DR_OK;
    }
    enum dr_code rc =
        c->is_following ? follow_owner(c, op_id, err) : dr_cli_pool(c, op_id, false, err);
    if (rc == DR_OK) {
        rc = dr_cli_conclude(c, op_id, false, exit_out, err);
    }
    return dr_cli_report_op(c, op_id, rc, *exit_out, err);
}

static enum dr_code show_dry_run(struct dr_cli *c, const struct dr_prepared *p, dr_mono_ms begin,
                                 struct dr_err *err)
{
    struct dr_err ignored = {0};
    /* A dry run continues without a log, and creates no folder for one. */
    if (dr_cli_log(c, DR_LOG_WARN, &ignored) == DR_OK) {
        dr_cli_log_begin(c, p->request->kind->name, dr_request_target(p->request), 0);
    }
    json_t *sample = NULL;
    enum dr_code rc = take_sample(c, p, &sample, err);
    if (rc == DR_OK) {
        rc = print_plan(c, p, 0, STEPS_SHOWN_DEFAULT, sample, err);
    }
    json_decref(sample);
    if (rc == DR_OK) {
        rc = dr_cli_report_plan(c, p->plan, (uint64_t)(dr_mono_now() - begin), err);
    }
    dr_cli_log_end(c, 0, rc == DR_OK ? "planned" : "failed", begin);
    return rc;
}

/* --dry-run and --rehearse, which store no operation. Takes `job`. */
static enum dr_code try_job(struct dr_cli *c, json_t *job, const char *name, int *exit_out,
                            struct dr_err *err)
{
    struct dr_prepared p;
    dr_mono_ms begin = dr_mono_now();
    enum dr_code rc = prepare(c, job, name, &p, err);
    if (rc == DR_OK && dr_args_has(c->args, "rehearse") && !dr_job_is_nothing_due(&p)) {
        rc = dr_cli_rehearse(c, &p, exit_out, err);
    } else if (rc == DR_OK) {
        rc = show_dry_run(c, &p, begin, err);
        *exit_out = dr_plan_is_incomplete(p.plan) ? DR_EXIT_BLOCKED : DR_EXIT_DONE;
    }
    dr_prepared_fini(&p);
    return rc;
}

enum dr_code dr_cli_plan_for_client(struct dr_cli *c, json_t *job, const char *name, int *exit_out,
                                    struct dr_err *err)
{
    const bool is_plan = c->command->action == dr_cli_plan;
    enum dr_code rc = check_sample(c, is_plan || c->is_dry_run, err);
    if (rc == DR_OK && is_plan) {
        return plan_job(c, job, name, err);
    }
    if (rc == DR_OK && c->is_dry_run) {
        return try_job(c, job, name, exit_out, err);
    }
    /* It never passes the question: jobs are submitted with POST /operations, which checks more. */
    c->is_yes = false;
    c->served->confirmed = NULL;
    if (rc == DR_OK) {
        rc = plan_here(c, job, name, false, &c->served->follow_id, err);
    }
    json_decref(job);
    return rc;
}

enum dr_code dr_cli_run_job(struct dr_cli *c, json_t *job, const char *name, int *exit_out,
                            struct dr_err *err)
{
    int64_t op_id = 0;
    enum dr_code rc = check_sample(c, c->is_dry_run, err);
    if (rc == DR_OK) {
        rc = dr_cli_check_report(c, err);
    }
    if (rc != DR_OK) {
        json_decref(job);
        return rc;
    }
    if (c->server != NULL) {
        return c->is_dry_run ? dr_cli_plan_there(c, job, name, exit_out, err)
                             : dr_cli_run_there(c, job, name, exit_out, err);
    }
    if (c->is_dry_run || dr_args_has(c->args, "rehearse")) {
        return try_job(c, job, name, exit_out, err);
    }
    rc = enqueue(c, job, name, true, &op_id, err);
    if (rc == DR_OK && op_id == 0) {
        dr_cli_tend_archives(c);
    }
    if (rc != DR_OK || op_id == 0) {
        return rc;
    }
    if (!c->is_following) { /* a repeat, or a job that the daemon planned, has not asked yet */
        rc = dr_cli_own_or_join(c, NULL, err);
    }
    return rc == DR_OK ? work_on(c, op_id, exit_out, err) : rc;
}

static bool is_over(const struct dr_op *op)
{
    return op->status == DR_O_DONE || op->status == DR_O_ROLLED_BACK;
}

static enum dr_code run_op(struct dr_cli *c, int *exit_out, struct dr_err *err)
{
    struct dr_op op;
    static const char *const job_only[] = {"dry-run",    "irreversible",    "max-items",
                                           "allow-scan", "idempotency-key", "sample"};
    for (size_t i = 0; i < sizeof job_only / sizeof job_only[0]; i++) {
        if (dr_args_has(c->args, job_only[i])) {
            return dr_fail(err, DR_USAGE,
                           "--%s is for a job; operation %s is planned already (drover tune "
                           "changes its speed)",
                           job_only[i], c->word[0]);
        }
    }
    enum dr_code rc = dr_cli_check_report(c, err);
    if (rc == DR_OK && c->server != NULL) {
        return dr_cli_forward(c, NULL, exit_out, err);
    }
    if (rc == DR_OK) {
        rc = dr_cli_op(c, &op, err);
    }
    if (rc == DR_OK && is_over(&op)) {
        dr_cli_catch_up_records(c);
        rc = dr_cli_conclude(c, op.id, false, exit_out, err);
        return dr_cli_report_op(c, op.id, rc, *exit_out, err);
    }
    if (rc == DR_OK && !op.is_archive_expired) {
        rc = dr_secrecy_check(c->queue, &op, err);
    }
    if (rc == DR_OK) {
        rc = dr_cli_approve_op(c, &op, err);
    }
    if (rc == DR_OK) {
        rc = dr_cli_own_or_join(c, &op, err);
    }
    if (rc == DR_OK) {
        rc = dr_queue_op(c->queue, op.id, &op,
                         err); /* its state may have changed during the prompt */
    }
    if (rc == DR_OK && op.wish == DR_WISH_ROLLBACK) {
        dr_cli_say(c, "operation %lld is being rolled back (asked by %s); continuing the rollback",
                   (long long)op.id, op.wish_by);
    } else if (rc == DR_OK && op.wish != DR_WISH_RUN) {
        rc = dr_queue_wish(c->queue, op.id, DR_WISH_RUN, c->who, "drover run", err);
    }
    return rc == DR_OK ? work_on(c, op.id, exit_out, err) : rc;
}

bool dr_cli_names_operation(const struct dr_cli *c)
{
    return c->command->action == dr_cli_run && c->word[0][0] != '\0' &&
           c->word[0][strspn(c->word[0], "0123456789")] == '\0';
}

enum dr_code dr_cli_run(struct dr_cli *c, int *exit_out, struct dr_err *err)
{
    json_t *job = NULL;
    if (dr_cli_names_operation(c)) {
        return run_op(c, exit_out, err);
    }
    enum dr_code rc = load_job(c, c->word[0], &job, err);
    return rc == DR_OK ? dr_cli_run_job(c, job, c->word[0], exit_out, err) : rc;
}
