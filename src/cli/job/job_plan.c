/* SPDX-License-Identifier: Apache-2.0 */
/* Plans a job in this process, and shows the plan. Main thread, or that of a client's connection.
 */
#include <stdio.h>

#include "cli/invocation/served.h"
#include "cli/job/job_private.h"
#include "cli/output/output.h"
#include "cli/state/state.h"
#include "cli/work/work.h"
#include "engine/job/refusals.h"
#include "engine/job/sample.h"
#include "engine/privacy/subject/subject.h"

constexpr int STEPS_SHOWN_DEFAULT = 20;

/* A caller of POST /commands may show only the message, so that lists the refusals too. */
static void collect_refusals(struct dr_cli *c, struct dr_prepared *p, struct dr_err *err)
{
    DR_AUTO(json) json_t *refusals = dr_refusals_collect(&c->config.rules, &c->context, p, err);
    const bool is_listed = dr_refusals_are_listed(refusals);
    if (c->served != nullptr || is_listed) {
        dr_refusals_append(refusals, err);
    }
    if (c->refusals == nullptr) {
        c->refusals = json_incref(refusals);
    }
}

/* Opening the catalog takes the data folder, which a daemon may own. An erasure is planned without.
 */
static bool plans_with_catalog(const struct dr_kind *kind)
{
    return kind != dr_subject_service()->kind;
}

enum dr_code dr_cli_prepare(struct dr_cli *c, json_t *job, const char *name,
                            struct dr_prepared *out, struct dr_err *err)
{
    const bool is_dry_run =
        c->is_dry_run || (dr_command_is(c->command, "plan") && !dr_args_has(c->args, "save"));
    DR_TRY(dr_cli_parse_job(c, job, name, out, err));
    DR_TRY(dr_cli_check_state(c, is_dry_run, err));
    if (c->served != nullptr) {
        out->request->is_dry_run = is_dry_run;
        DR_TRY(c->served->call->may_plan(c->served->call->call, out, err));
    }
    const bool is_looking = c->is_dry_run || dr_command_is(c->command, "plan");
    if (dr_cli_needs_catalog(out->job) && (!is_looking || plans_with_catalog(out->request->kind))) {
        DR_TRY(dr_cli_open_catalog(c, is_looking, err));
    }
    if (out->request->source_op != 0) {
        DR_TRY(dr_cli_queue(c, true, err));
    }
    /* It has the legal holds, and its archives show whether a key is right. Storing the plan
     * reports any failure. */
    const enum dr_code ignored = dr_cli_queue(c, true, nullptr);
    (void)ignored;
    out->request->is_dry_run = is_dry_run;
    const enum dr_code rc = dr_job_plan(&c->config.rules, &c->context, out, &c->error_source, err);
    if (rc != DR_OK) {
        collect_refusals(c, out, err);
        return rc;
    }
    if (!c->is_quiet) {
        dr_refusals_predict(&c->config.rules, &c->context, out);
    }
    dr_cli_reword_warnings(c, out->request);
    dr_cli_log_plan(c, out->plan);
    return DR_OK;
}

/* The fields that --save and --trial add to a plan. A rehearsal prints its plan only when
 * nothing is due. NULL if a text is not UTF-8. */
static json_t *outcome_json(const struct dr_cli *c, int64_t op_id)
{
    if (dr_args_has(c->args, "trial")) {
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
                dr_json_get_flag(sample, "timed_out")
                    ? "; the search for more was ended to spare the database"
                    : "");
    dr_cli_print_rows(json_object_get(sample, "tables"), rows, out);
}

/* `op_id` 0: nothing is stored. `sample` may be NULL. */
static enum dr_code print_plan(struct dr_cli *c, const struct dr_prepared *p, int64_t op_id,
                               uint64_t steps_max, json_t *sample, struct dr_err *err)
{
    if (c->is_json) {
        json_t *j = nullptr;
        DR_TRY(dr_plan_to_json(p->plan, true, &j, err));
        (void)json_object_set(j, "examples", dr_cli_examples(c, p->plan));
        if (json_object_update_new(j, outcome_json(c, op_id)) != 0 ||
            (sample != nullptr && json_object_set(j, "sample", sample) != 0)) {
            json_decref(j);
            return dr_fail_text(err);
        }
        return dr_cli_put_json(j, err);
    }
    DR_AUTO(str) struct dr_str out = {};
    DR_TRY(dr_cli_format_plan(c, p->plan, op_id == 0, steps_max, &out, err));
    if (sample != nullptr) {
        print_sample(sample, &out);
    }
    dr_cli_put_text(&out);
    return DR_OK;
}

/* *out is NULL without --sample. */
static enum dr_code take_sample(struct dr_cli *c, const struct dr_prepared *p, json_t **out,
                                struct dr_err *err)
{
    *out = nullptr;
    if (!dr_args_has(c->args, "sample")) {
        return DR_OK;
    }
    DR_TRY(dr_cli_audit_rows(c, p->request->source_op, err));
    c->error_source = DR_AT_STORE;
    return dr_sample_take(p, dr_args_u64(c->args, "sample", 0), !c->is_json, out, err);
}

enum dr_code dr_cli_check_sample(const struct dr_cli *c, bool is_plan_only, struct dr_err *err)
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

enum dr_code dr_cli_store_plan(struct dr_cli *c, const struct dr_prepared *p,
                               enum dr_desired_state desired_state, int64_t *op_id_out,
                               struct dr_err *err)
{
    const struct dr_job_put put = {
        .desired_state = desired_state, .by = c->who, .key = dr_cli_idempotency_key(c)};
    return dr_job_store(c->queue, p, &put, op_id_out, nullptr, &c->error_source, err);
}

enum dr_code dr_cli_show_plan(struct dr_cli *c, json_t *job, const char *name, struct dr_err *err)
{
    DR_AUTO(prepared) struct dr_prepared p = {};
    DR_TRY(dr_cli_prepare(c, job, name, &p, err));
    int64_t op_id = 0;
    uint64_t steps_max = dr_args_u64(c->args, "steps", STEPS_SHOWN_DEFAULT);
    DR_AUTO(json) json_t *sample = nullptr;
    DR_TRY(take_sample(c, &p, &sample, err));
    if (dr_args_has(c->args, "save") && !dr_job_is_nothing_due(&p)) {
        DR_TRY(dr_cli_queue(c, false, err));
        DR_TRY(dr_cli_store_plan(c, &p, DR_DESIRED_UNAPPROVED, &op_id, err));
    }
    DR_TRY(print_plan(c, &p, op_id, steps_max, sample, err));
    if (op_id != 0) {
        if (!c->is_json) {
            (void)printf("stored as operation %lld\n", (long long)op_id);
        }
        dr_cli_say(c, "it runs only when somebody approves it: drover run %lld", (long long)op_id);
    }
    return DR_OK;
}

static enum dr_code print_and_report(struct dr_cli *c, const struct dr_prepared *p,
                                     dr_mono_ms begin, struct dr_err *err)
{
    DR_AUTO(json) json_t *sample = nullptr;
    DR_TRY(take_sample(c, p, &sample, err));
    DR_TRY(print_plan(c, p, 0, STEPS_SHOWN_DEFAULT, sample, err));
    return dr_cli_report_plan(c, p->plan, (uint64_t)(dr_mono_now() - begin), err);
}

static enum dr_code show_dry_run(struct dr_cli *c, const struct dr_prepared *p, dr_mono_ms begin,
                                 struct dr_err *err)
{
    struct dr_err ignored = {};
    /* A dry run continues without a log, and creates no folder for one. */
    if (dr_cli_log(c, DR_LOG_WARN, &ignored) == DR_OK) {
        dr_cli_log_begin(c, p->request->kind->name, dr_request_target(p->request), 0);
    }
    const enum dr_code rc = print_and_report(c, p, begin, err);
    dr_cli_log_end(c, 0, rc == DR_OK ? "planned" : "failed", begin);
    return rc;
}

enum dr_code dr_cli_try_job(struct dr_cli *c, json_t *job, const char *name, int *exit_out,
                            struct dr_err *err)
{
    DR_AUTO(prepared) struct dr_prepared p = {};
    dr_mono_ms begin = dr_mono_now();
    DR_TRY(dr_cli_prepare(c, job, name, &p, err));
    if (dr_args_has(c->args, "trial") && !dr_job_is_nothing_due(&p)) {
        return dr_cli_rehearse(c, &p, exit_out, err);
    }
    const enum dr_code rc = show_dry_run(c, &p, begin, err);
    *exit_out = dr_plan_is_incomplete(p.plan) ? DR_EXIT_BLOCKED : DR_EXIT_DONE;
    return rc;
}
