/* SPDX-License-Identifier: Apache-2.0 */
/* Reports of a run: --report FILE, the table after it, and the log lines at its start and end. */
#include <stdio.h>

#include "base/clock.h"
#include "cli/invocation/served.h"
#include "cli/output/output.h"
#include "cli/work/work.h"
#include "engine/archive_registry/certificate.h"
#include "engine/job/supersede.h"
#include "engine/operation/space.h"
#include "engine/operation/stored.h"
#include "engine/plan/warnings.h"
#include "engine/undo/conflicts.h"
#include "management/account.h"
#include "management/report.h"

constexpr int ROWS_SHOWN = 60;
constexpr int CONFLICTS_SHOWN = 10;
constexpr size_t HMS_BYTES = 40;

enum dr_code dr_cli_check_report(struct dr_cli *c, struct dr_err *err)
{
    const char *path = dr_args_text(c->args, "report", nullptr);
    c->error_source = DR_AT_NOTHING;
    return path == nullptr || c->served != nullptr ? DR_OK : dr_report_check(path, err);
}

void dr_cli_report_failure(const struct dr_cli *c, const char *reason)
{
    struct dr_err err = {};
    const char *path = dr_args_text(c->args, "report", nullptr);
    /* The failure may be that --report has taken the name of the job file. */
    if (path == nullptr || c->has_reported || !dr_report_may_replace(path)) {
        return;
    }
    DR_AUTO(json)
    json_t *report =
        dr_report_failure(c->followed_op, reason, c->is_dry_run || dr_args_has(c->args, "dry-run"));
    if (dr_report_write(path, report, &err) != DR_OK) {
        dr_cli_print_error("%s", err.msg);
    }
}

/* A client writes the file by itself. */
static enum dr_code put_report(struct dr_cli *c, const char *path, json_t *report,
                               struct dr_err *err)
{
    c->has_reported = true;
    if (c->served == nullptr) {
        return dr_report_write(path, report, err);
    }
    c->served->report = json_incref(report);
    return DR_OK;
}

enum dr_code dr_cli_report_plan(struct dr_cli *c, const struct dr_plan *plan, uint64_t took_ms,
                                struct dr_err *err)
{
    DR_AUTO(json) json_t *report = nullptr;
    const char *path = dr_args_text(c->args, "report", nullptr);
    c->error_source = DR_AT_NOTHING;
    if (path == nullptr) {
        return DR_OK;
    }
    DR_TRY(dr_report_plan(plan, took_ms, &report, err));
    return put_report(c, path, report, err);
}

enum dr_code dr_cli_report_nothing_due(struct dr_cli *c, const json_t *summary, uint64_t took_ms,
                                       struct dr_err *err)
{
    const char *path = dr_args_text(c->args, "report", nullptr);
    c->error_source = DR_AT_NOTHING;
    if (path == nullptr) {
        return DR_OK;
    }
    DR_AUTO(json) json_t *report = dr_report_nothing_due(summary, took_ms);
    return report == nullptr ? dr_fail_text(err) : put_report(c, path, report, err);
}

static enum dr_code write_report(struct dr_cli *c, int64_t op_id, struct dr_err *err)
{
    DR_AUTO(json) json_t *report = nullptr;
    const char *path = dr_args_text(c->args, "report", nullptr);
    if (path == nullptr) {
        return DR_OK;
    }
    c->error_source = DR_AT_DATA;
    DR_TRY(dr_report_op(c->queue, op_id, &report, err));
    if (!c->is_following && !dr_queue_is_shared(c->queue)) { /* it still counts as the worker */
        struct dr_op op;
        DR_TRY(dr_queue_op(c->queue, op_id, &op, err));
        (void)json_object_set_new(report, "interrupted",
                                  json_boolean(!dr_op_status_is_resting(op.status)));
    }
    c->error_source = DR_AT_NOTHING;
    return put_report(c, path, report, err);
}

enum dr_code dr_cli_report_op(struct dr_cli *c, int64_t op_id, enum dr_code rc, int exit_code,
                              struct dr_err *err)
{
    struct dr_err own = {};
    enum dr_error_source error_source = c->error_source;
    enum dr_code wrote = write_report(c, op_id, &own);
    if (wrote == DR_OK) {
        c->error_source = error_source;
        return rc;
    }
    if (rc == DR_OK && exit_code == DR_EXIT_DONE) {
        *err = own;
        return wrote;
    }
    /* The operation's own failure takes precedence. */
    dr_cli_print_error("%s", own.msg);
    c->error_source = error_source;
    return rc;
}

/* The last line has the numbers of a single table, unless the run was interrupted. */
static bool adds_to_ending(const struct dr_account *a, const struct dr_op *op)
{
    return a->row_count > 1 || (a->row_count == 1 && (a->row[0].error != nullptr ||
                                                      !dr_op_status_is_resting(op->status) ||
                                                      dr_account_is_whole(op->kind)));
}

void dr_cli_say_account(struct dr_cli *c, int64_t op_id)
{
    struct dr_err err = {};
    DR_AUTO(str) struct dr_str out = {};
    DR_AUTO(account) struct dr_account *a = nullptr;
    if (c->is_quiet || c->is_json) {
        return;
    }
    /* Errors are ignored here, because the final status line follows anyway. */
    struct dr_op op;
    const bool has_op = dr_queue_op(c->queue, op_id, &op, &err) == DR_OK;
    DR_AUTO(json) json_t *conflicts = nullptr;
    if (dr_conflicts_read(c->queue, op_id, &conflicts, &err) == DR_OK && conflicts != nullptr) {
        dr_conflicts_print(op_id, conflicts, CONFLICTS_SHOWN, &out);
    } else if (!dr_certificate_print(c->queue, op_id, false, &out) &&
               dr_account_make(c->queue, op_id, &a, &err) == DR_OK && has_op &&
               adds_to_ending(a, &op)) {
        a->is_interrupted = !dr_op_status_is_resting(op.status); /* its run has ended */
        dr_account_print(a, op.store_url, op.kind, ROWS_SHOWN, &out);
    }
    DR_AUTO(json) json_t *summary = nullptr;
    if (dr_job_read_summary(c->queue, op_id, &summary, &err) == DR_OK) {
        dr_plan_print_scope(json_object_get(summary, "scope"), "note", &out);
    }
    if (has_op && op.desired_state != DR_DESIRED_ROLLBACK) {
        if (op.items_done > 0) {
            dr_plan_print_scope(json_object_get(summary, "scope"), "moved to", &out);
        }
        dr_space_print(c->queue, summary, &op, "", &out);
    }
    dr_cli_write(dr_str_text(&out), stderr);
}

void dr_cli_log_begin(struct dr_cli *c, const char *kind, const char *target, int64_t op_id)
{
    dr_log(c->log, DR_LOG_INFO, "run begins", "op=%lld kind=%s target=%s dry_run=%s",
           (long long)op_id, kind, target, op_id == 0 ? "yes" : "no");
}

void dr_cli_log_end(struct dr_cli *c, int64_t op_id, const char *status, dr_mono_ms begin)
{
    char took[HMS_BYTES];
    uint64_t took_ms = (uint64_t)(dr_mono_now() - begin);
    dr_log(c->log, DR_LOG_INFO, "run ends", "op=%lld status=%s time=%s ms=%llu dry_run=%s",
           (long long)op_id, status, dr_report_hms(took_ms, took, sizeof took),
           (unsigned long long)took_ms, op_id == 0 ? "yes" : "no");
}

static void log_parts(struct dr_cli *c, const struct dr_plan *plan)
{
    for (uint32_t i = 0; i < dr_plan_part_count(plan); i++) {
        const struct dr_plan_part *part = dr_plan_part_at(plan, i);
        dr_log(c->log, DR_LOG_INFO, "collection",
               "name=%s strategy=%s steps=%llu to_erase=%llu of=%llu why=%s", part->collection,
               part->steps == 0 ? "-" : dr_strategy_name(part->strategy),
               (unsigned long long)part->steps, (unsigned long long)part->estimated,
               (unsigned long long)part->total, part->why);
        DR_AUTO(arena) struct dr_arena *arena = dr_arena_create(DR_ERR_BYTES);
        for (const struct dr_warning *w = dr_warnings_first(dr_plan_part_warnings(part, arena));
             w != nullptr; w = w->next) {
            dr_log(c->log, w->is_hint ? DR_LOG_INFO : DR_LOG_WARN, "collection",
                   "name=%s warning=%s", part->collection, w->text);
        }
    }
}

/* Logs the size of each shard and, at debug level, of each chunk. */
static void log_chunks(struct dr_cli *c, const json_t *chunks)
{
    DR_JSON_EACH (row, json_object_get(chunks, "list")) {
        DR_AUTO(free) char *range = dr_json_text(json_object_get(row, "min"));
        dr_log(c->log, DR_LOG_DEBUG, "chunk",
               "collection=%s shard=%s chunk=%lld bytes=%lld documents=%lld min=%s",
               dr_json_get_text(row, "collection"), dr_json_get_text(row, "shard"),
               dr_json_get_integer(row, "chunk"), dr_json_get_integer(row, "bytes"),
               dr_json_get_integer(row, "documents"), range == nullptr ? "?" : range);
    }
    DR_JSON_EACH (row, json_object_get(chunks, "shards")) {
        dr_log(c->log, DR_LOG_INFO, "shard", "name=%s chunks=%lld mb=%.2f documents=%lld",
               dr_json_get_text(row, "shard"), dr_json_get_integer(row, "chunks"),
               (double)dr_json_get_integer(row, "bytes") / (1024.0 * 1024.0),
               dr_json_get_integer(row, "documents"));
    }
}

void dr_cli_log_plan(struct dr_cli *c, const struct dr_plan *plan)
{
    struct dr_err err = {};
    DR_AUTO(json) json_t *summary = nullptr;
    if (c->log == nullptr || c->served != nullptr) {
        return;
    }
    log_parts(c, plan);
    /* Lists the steps only if they will be logged, since there may be a million. */
    bool is_detailed = dr_log_is_on(c->log, DR_LOG_DEBUG);
    if (dr_plan_to_json(plan, is_detailed, &summary, &err) != DR_OK) {
        dr_log_err(c->log, DR_LOG_WARN, "the plan is not logged", &err);
        return;
    }
    log_chunks(c, json_object_get(summary, "chunks"));
}

enum dr_code dr_cli_say_nothing_due(struct dr_cli *c, json_t *result, struct dr_err *err)
{
    DR_AUTO(str) struct dr_str line = {};
    if (c->is_json || c->is_quiet) {
        dr_plan_print_scope(json_object_get(result, "scope"), "held", &line);
        dr_cli_write(line.len > 0 ? "warning: " : "", stderr);
    } else {
        dr_plan_print_nothing_due(result, &line);
        dr_str_addc(&line, '\n');
    }
    dr_cli_write(dr_str_text(&line), stderr);
    dr_cli_warn_of_plan(c, result, "");
    DR_JSON_EACH (other, json_object_get(result, DR_REPEATED_OPS_KEY)) {
        dr_cli_warn("%s", dr_json_get_string(other, "message"));
    }
    return c->is_json ? dr_cli_put_json(json_incref(result), err) : DR_OK;
}
