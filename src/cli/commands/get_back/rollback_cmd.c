/* SPDX-License-Identifier: Apache-2.0 */
/* The commands rollback and stop --rollback. If the data folder has no owner, the rollback runs in
 * this process. Main thread. */
#include <stdio.h>

#include "base/fault.h"
#include "cli/commands/get_back/get_back.h"
#include "cli/job/job.h"
#include "cli/output/output.h"
#include "cli/state/state.h"
#include "cli/work/work.h"
#include "engine/draft.h"
#include "engine/job/refusals.h"
#include "engine/operation/steer.h"
#include "engine/request/paths.h"
#include "engine/rollback/rollback.h"
#include "engine/undo/conflicts.h"

/* ---- options ---- */

/* Adds the options that may be repeated to `given`, by their names. */
static enum dr_code read_fit(const struct dr_args *a, json_t *given, json_t *fit,
                             struct dr_err *err)
{
    for (uint32_t i = 0; i < a->given_count; i++) {
        if (a->given[i].option->is_many) {
            DR_TRY(dr_draft_give(given, a->given[i].option, a->given[i].text, err));
        }
    }
    if (dr_args_has(a, "undo-without-triggers")) {
        DR_TRY(dr_json_set(given, "undo-without-triggers", json_true(), err));
    }
    return dr_draft_fit(given, fit, err);
}

/* `given` keeps what the request points to. */
static enum dr_code read_request(const struct dr_args *a, json_t *given,
                                 struct dr_rollback_request *out, struct dr_err *err)
{
    const uint64_t to = dr_args_u64(a, "to-step", 0);
    const char *url = dr_args_text(a, "url", nullptr);
    const char *dest = dr_args_text(a, "dest", nullptr);
    *out = (struct dr_rollback_request){.resets_fit = dr_args_has(a, "reset-options"),
                                        .is_same_database = dr_args_has(a, "same-database"),
                                        .keeps_dest = dr_args_has(a, "keep-dest"),
                                        .undoes_later = dr_args_has(a, "undo-later"),
                                        .to_step = (int64_t)to};
    if (dr_args_has(a, "to-step") && (to == 0 || to >= INT64_MAX)) {
        return dr_fail(err, DR_USAGE,
                       "--to-step: expected the number of a step; drover steps OP lists them");
    }
    if (out->is_same_database && url == nullptr) {
        return dr_fail(err, DR_USAGE, "--same-database needs --url");
    }
    DR_TRY(dr_json_set(given, "fit", json_object(), err));
    if (url != nullptr && json_object_set_new(given, "store", json_string(url)) != 0) {
        return dr_fail(err, DR_USAGE, "--url: is not valid UTF-8");
    }
    if (dest != nullptr && json_object_set_new(given, "dest", json_string(dest)) != 0) {
        return dr_fail(err, DR_USAGE, "--dest: is not valid UTF-8");
    }
    dr_cli_hide_urls(a);
    DR_TRY(dr_job_resolve_paths(given, err));
    out->url = dr_json_get_text(given, "store");
    out->dest_url = dr_json_get_text(given, "dest");
    out->fit = json_object_get(given, "fit");
    DR_TRY(read_fit(a, given, json_object_get(given, "fit"), err));
    out->accept = json_object_get(given, "accept");
    return DR_OK;
}

/* ---- looking first ---- */

static enum dr_code dry_run(struct dr_cli *c, const struct dr_rollback *r, int *exit_out,
                            struct dr_err *err)
{
    DR_AUTO(json) json_t *preview = nullptr;
    struct dr_str out = {};
    DR_TRY(dr_rollback_preview(r, DR_RESTORE_DRY_RUN, &preview, &c->error_source, err));
    *exit_out = dr_json_get_flag(preview, "complete") ? DR_EXIT_DONE : DR_EXIT_BLOCKED;
    if (c->is_json) {
        return dr_cli_put_json(json_incref(preview), err);
    }
    dr_rollback_print_preview(preview, &out);
    dr_cli_put_text(&out);
    return DR_OK;
}

/* Shows how the tables differ from the archive, unless that needs a decision first. */
static enum dr_code compare_tables(struct dr_cli *c, const struct dr_rollback *r,
                                   struct dr_err *err)
{
    DR_AUTO(json) json_t *preview = nullptr;
    DR_AUTO(str) struct dr_str lines = {};
    DR_AUTO(arena) struct dr_arena *arena = dr_arena_create(DR_ERR_BYTES);
    struct dr_warnings *decisions = dr_warnings_create(arena);
    const enum dr_code rc = dr_rollback_guard(r, decisions, &preview, err);
    if (rc != DR_OK) {
        json_decref(c->refusals);
        c->refusals = dr_refusals_list(decisions);
        return rc;
    }
    dr_rollback_print_differences(preview, !c->is_quiet, &lines);
    dr_cli_write(dr_str_text(&lines), stderr);
    return DR_OK;
}

/* Also with --quiet, since a script would otherwise take these items to be back. */
static void say_later(const json_t *causes, int64_t op_id)
{
    DR_AUTO(str) struct dr_str line = {};
    dr_rollback_print_later(causes, op_id, &line);
    dr_cli_write(dr_str_text(&line), stderr);
}

/* Whether a new round would change neither the store nor the result. */
static enum dr_code is_all_back(struct dr_cli *c, const struct dr_rollback *r, bool *is_out,
                                struct dr_err *err)
{
    DR_AUTO(json) json_t *preview = nullptr;
    enum dr_code rc = dr_rollback_preview(r, DR_RESTORE_DRY_RUN, &preview, &c->error_source, err);
    const json_t *items = json_object_get(preview, "items");
    *is_out = rc == DR_OK && dr_json_get_count(items, "missing") == 0 &&
              dr_json_get_count(items, "misfits") == 0 && dr_json_get_count(items, "damaged") == 0;
    if (*is_out) {
        say_later(json_object_get(preview, "causes"), r->op.id);
    }
    return rc;
}

/* Scripts repeat a finished rollback without --yes. That stays a success while nothing is missing,
 * but writing needs the confirmation. */
static enum dr_code is_needless(struct dr_cli *c, const struct dr_rollback *r, bool *is_out,
                                struct dr_err *err)
{
    bool can_repeat = false;
    *is_out = false;
    if (r->to_step != 0 || (r->op.status != DR_O_ROLLED_BACK && !dr_op_is_incomplete(&r->op))) {
        return DR_OK;
    }
    DR_TRY(dr_queue_can_repeat(c->queue, r->op.id, &can_repeat, err));
    *is_out = r->is_stop || !can_repeat;
    if (*is_out || r->op.status != DR_O_ROLLED_BACK || r->has_new_fit || r->has_new_url ||
        c->is_yes || dr_cli_has_terminal(c)) {
        return DR_OK;
    }
    return is_all_back(c, r, is_out, err);
}

/* ---- running ---- */

/* Stores --rate and --throttled. Called after the desired state, so that a refused rollback changes
 * nothing and the purge never runs at the rollback's rate. */
static enum dr_code throttle_undo(struct dr_cli *c, int64_t op_id, struct dr_err *err)
{
    DR_AUTO(json) json_t *whole = nullptr;
    DR_AUTO(json) json_t *changes = nullptr;
    DR_TRY(dr_cli_tuning_options(c, &changes, err));
    if (changes != nullptr) {
        DR_TRY(dr_steer_tune(c->queue, op_id, changes, "rollback", c->who, &whole, err));
    }
    return DR_OK;
}

/* A partial rollback ends as stopped. */
static enum dr_code judge_part(struct dr_cli *c, int64_t op_id, int *exit_out, struct dr_err *err)
{
    struct dr_op op;
    DR_TRY(dr_queue_op(c->queue, op_id, &op, err));
    if (*exit_out == DR_EXIT_EARLY) {
        const uint64_t left_out = op.items_conflict + op.items_misfit + op.items_damaged;
        *exit_out = left_out > 0 ? DR_EXIT_BLOCKED : DR_EXIT_DONE;
    }
    return DR_OK;
}

static void count_cause(void *causes, const json_t *line)
{
    const char *cause = dr_json_get_text(line, "cause");
    (void)json_object_set_new(
        causes, cause,
        json_integer(dr_json_get_integer(causes, cause) + dr_json_get_integer(line, "items")));
}

enum dr_code dr_cli_conclude_rollback(struct dr_cli *c, int64_t op_id, int *exit_out,
                                      struct dr_err *err)
{
    struct dr_err ignored = {};
    DR_AUTO(json) json_t *causes = json_object();
    DR_TRY(dr_cli_conclude(c, op_id, true, exit_out, err));
    if (dr_conflicts_each(c->queue, op_id, count_cause, causes, &ignored) == DR_OK) {
        say_later(causes, op_id);
    }
    return dr_args_has(c->args, "to-step") ? judge_part(c, op_id, exit_out, err) : DR_OK;
}

static enum dr_code roll_back(struct dr_cli *c, const struct dr_rollback *r, int *exit_out,
                              struct dr_err *err)
{
    const struct dr_op *op = &r->op;
    const struct dr_cli_reason reason = dr_cli_reason(c);
    bool is_over = false;
    DR_TRY(is_needless(c, r, &is_over, err));
    if (is_over) {
        if (op->is_archive_expired) {
            dr_cli_warn("the archive of operation %lld is gone, so nothing is put back now",
                        (long long)op->id);
        }
        dr_cli_catch_up_records(c);
        return dr_cli_conclude(c, op->id, true, exit_out, err);
    }
    if (op->is_irreversible || op->is_archive_expired) { /* refuse before asking */
        DR_TRY(dr_queue_check_rollback(c->queue, op->id, err));
    }
    DR_TRY(compare_tables(c, r, err));
    const bool is_under_way =
        (op->desired_state == DR_DESIRED_ROLLBACK && op->status != DR_O_ROLLED_BACK) ||
        dr_cli_is_paused_rollback(op);
    bool is_approved = is_under_way && r->to_step == 0 && !r->has_new_fit && !r->has_new_url;
    if (!is_approved) {
        DR_TRY(dr_cli_approve_rollback(c, op, r->to_step, err));
    }
    c->error_source = DR_AT_DATA;
    if (c->served == nullptr) {
        dr_cli_become_graceful(c); /* once it is asked for, a daemon runs it */
    }
    DR_TRY(dr_rollback_ask(
        r, c->who, reason.text[0] == '\0' && r->is_stop ? "stop --rollback" : reason.text, err));
    dr_fault_point("cli.rollback.asked");
    DR_TRY(throttle_undo(c, op->id, err));
    DR_TRY(dr_cli_undo_to_the_end(c, op, err));
    return c->served == nullptr ? dr_cli_conclude_rollback(c, op->id, exit_out, err) : DR_OK;
}

static enum dr_code run(struct dr_cli *c, bool is_stop, int *exit_out, struct dr_err *err)
{
    struct dr_rollback_request request;
    DR_AUTO(rollback) struct dr_rollback r = {};
    struct dr_op op;
    DR_AUTO(json) json_t *given = json_object();
    DR_TRY(read_request(c->args, given, &request, err));
    request.is_stop = is_stop;
    DR_TRY(dr_cli_op(c, &op, err));
    DR_TRY(dr_rollback_init(&r, c->queue, &c->context, &op, &request, &c->error_source, err));
    return dr_args_has(c->args, "dry-run") ? dry_run(c, &r, exit_out, err)
                                           : roll_back(c, &r, exit_out, err);
}

enum dr_code dr_cli_rollback(struct dr_cli *c, int *exit_out, struct dr_err *err)
{
    return run(c, false, exit_out, err);
}

enum dr_code dr_cli_stop_now(struct dr_cli *c, int *exit_out, struct dr_err *err)
{
    return run(c, true, exit_out, err);
}
