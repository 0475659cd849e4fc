/* SPDX-License-Identifier: Apache-2.0 */
/* Lists and removes leftovers. A dry run takes the same path as a real run, except for the removal
 * itself. The parts are ordered so that none depends on what an earlier part of the same run
 * removed. */
#include <stdio.h>
#include <string.h>

#include "base/mem.h"
#include "engine/address/address.h"
#include "engine/expiry/expiry.h"
#include "engine/history/history.h"
#include "engine/job/cleanup.h"
#include "engine/operation/steer.h"
#include "engine/queue/reserve.h"
#include "engine/rollback/rollback.h"
#include "management/health_private.h"
#include "management/policy/runner.h"
#include "tables/health/health.h"

constexpr int RECORDS_MAX = 1024;

static const uint64_t hour_ms = 3600ULL * 1000;

struct sweep {
    struct dr_queue *queue;
    const struct dr_context *context;
    struct dr_cleanup_ages ages;
    uint32_t what;
    bool is_dry_run;
    const char *by;
    dr_wall_ms now;
    uint64_t cleaned;
    json_t *items, *errors, *left; /* of the current part */
};

void dr_cleanup_ages_default(struct dr_cleanup_ages *a)
{
    *a = (struct dr_cleanup_ages){.clusters = hour_ms,
                                  .groups = 24ULL * hour_ms,
                                  .queue = 7ULL * 24 * hour_ms,
                                  .state = 30ULL * 24 * hour_ms};
}

static dr_wall_ms before(const struct sweep *w, uint64_t age_ms)
{
    return age_ms >= (uint64_t)w->now ? 0 : w->now - (dr_wall_ms)age_ms;
}

static enum dr_code add_error(json_t *errors, const char *what, const char *error,
                              struct dr_err *err)
{
    return dr_json_add(errors, json_pack("{s:s, s:s}", "what", what, "error", error), err);
}

/* --- cleanup records ---------------------------------------------------------------------------
 */

static enum dr_code run_record(struct dr_queue *q, const struct dr_context *context,
                               const struct dr_cleanup *c, json_t *errors, struct dr_err *err)
{
    struct dr_err failure = {};
    char what[DR_NAME_BYTES + 64];
    enum dr_code did = dr_job_clean_up(q, context, c, &failure);
    if (did != DR_OK) {
        (void)snprintf(what, sizeof what, "operation %lld on %s", (long long)c->op_id, c->node);
        DR_TRY(add_error(errors, what, failure.msg, err));
    }
    return dr_queue_cleanup_done(q, c->id, did == DR_OK ? nullptr : failure.msg, err);
}

enum dr_code dr_cleanup_records(struct dr_queue *q, const struct dr_context *context,
                                bool is_dry_run, json_t *items, json_t *errors, struct dr_err *err)
{
    uint32_t count = 0;
    char daemons[DR_NAME_BYTES];
    if (!is_dry_run && dr_queue_is_shared(q) && dr_queue_is_owned(q, daemons, sizeof daemons)) {
        return DR_OK; /* a daemon claims the operation for that, so that nobody resumes it meanwhile
                       */
    }
    DR_AUTO(free) struct dr_cleanup *c = dr_calloc(RECORDS_MAX, sizeof *c);
    DR_TRY(dr_queue_cleanups(q, true, c, RECORDS_MAX, &count, err));
    for (uint32_t i = 0; i < count; i++) {
        size_t failed = json_array_size(errors);
        if (!is_dry_run) {
            DR_TRY(run_record(q, context, &c[i], errors, err));
        }
        if (json_array_size(errors) == failed) {
            DR_TRY(dr_json_add(items,
                               json_pack("{s:s, s:I, s:I, s:s, s:s}", "kind", "cleanup record",
                                         "operation", (json_int_t)c[i].op_id, "step",
                                         (json_int_t)c[i].step_id, "node", c[i].node, "command",
                                         c[i].command),
                               err));
        }
    }
    return DR_OK;
}

static enum dr_code clean_clusters(struct sweep *w, struct dr_err *err)
{
    DR_TRY(dr_cleanup_records(w->queue, w->context, w->is_dry_run, w->items, w->errors, err));
    struct dr_health_rules rules;
    dr_health_rules_default(&rules);
    const struct dr_table_sweep tables = {.queue = w->queue,
                                          .context = w->context,
                                          .wait_ms = rules.node_wait_ms,
                                          .made_before = before(w, w->ages.clusters),
                                          .is_dry_run = w->is_dry_run,
                                          .items = w->items,
                                          .errors = w->errors,
                                          .left = w->left};
    return dr_table_clean_orphans(&tables, err);
}

/* --- failed operations -------------------------------------------------------------------------
 */

static enum dr_code ask_rollback(struct sweep *w, const struct dr_op *op, struct dr_err *err)
{
    DR_AUTO(rollback) struct dr_rollback r = {};
    enum dr_error_source error_source = DR_AT_NOTHING;
    DR_TRY(dr_rollback_init(&r, w->queue, w->context, op, &(struct dr_rollback_request){},
                            &error_source, err));
    return w->is_dry_run ? DR_OK
                         : dr_queue_rollback_as_cleanup(w->queue, op->id, w->by,
                                                        "cleanup: failed and left alone", err);
}

static enum dr_code turn_back(struct sweep *w, const struct dr_op *op, struct dr_err *err)
{
    struct dr_err failure = {};
    dr_wall_ms touched = 0;
    DR_TRY(dr_last_touched(w->queue, op, &touched, err));
    if (touched > before(w, w->ages.groups)) {
        return DR_OK;
    }
    if (op->is_irreversible || op->is_past_no_return || op->is_archive_expired) {
        return add_error(w->left, op->group,
                         "it has failed and cannot be rolled back any more: fix the cause and "
                         "retry it, or stop it",
                         err);
    }
    /* Restoring deleted rows is the user's decision. A half-made change can always be undone. */
    if (!op->is_atomic) {
        return add_error(w->left, op->group,
                         "it has failed: fix the cause and retry it, or roll it back", err);
    }
    if (ask_rollback(w, op, &failure) != DR_OK) {
        return add_error(w->errors, op->group, failure.msg, err);
    }
    return dr_json_add(w->items,
                       json_pack("{s:s, s:I, s:s}", "kind", "roll back", "operation",
                                 (json_int_t)op->id, "group", op->group),
                       err);
}

/* True if a failure started the rollback, not a user. */
static enum dr_code was_failed(struct sweep *w, const struct dr_op *op, bool *out,
                               struct dr_err *err)
{
    uint32_t count = 0;
    DR_AUTO(free) struct dr_rollback_run *run = dr_calloc(1, sizeof *run);
    enum dr_code rc = dr_queue_rollbacks(w->queue, op->id, 0, run, 1, &count, err);
    *out = rc == DR_OK && count > 0 && (strcmp(run->trigger, "failure") == 0 || run->is_cleanup);
    return rc;
}

static enum dr_code forget(struct sweep *w, const struct dr_op *op, struct dr_err *err)
{
    bool is_failed = false;
    bool did = false;
    bool is_the_queues = (w->what & DR_CLEAN_QUEUE) != 0 && op->ended_at < before(w, w->ages.queue);
    if (op->ended_at > before(w, w->ages.groups) || is_the_queues) {
        return DR_OK;
    }
    DR_TRY(was_failed(w, op, &is_failed, err));
    if (is_failed) {
        DR_TRY(dr_queue_forget_op(w->queue, op->id, w->is_dry_run, &did, err));
    }
    return !did ? DR_OK
                : dr_json_add(w->items,
                              json_pack("{s:s, s:I, s:s}", "kind", "forget", "operation",
                                        (json_int_t)op->id, "group", op->group),
                              err);
}

static enum dr_code clean_failed(struct dr_history_walk *walk, const struct dr_op *op,
                                 struct dr_err *err)
{
    if (op->status == DR_O_BLOCKED) {
        return turn_back(walk->arg, op, err);
    }
    return op->status == DR_O_ROLLED_BACK ? forget(walk->arg, op, err) : DR_OK;
}

/* Those that are rolled back come first, so that none of this run's rollbacks is among them. */
static enum dr_code clean_groups(struct sweep *w, struct dr_err *err)
{
    static const enum dr_op_status statuses[] = {DR_O_ROLLED_BACK, DR_O_BLOCKED};
    if (!w->is_dry_run) { /* an operation is forgotten only once its totals are stored */
        const enum dr_code ignored =
            dr_history_catch_up(w->queue, &(struct dr_catch_up){.max = INT64_MAX}, nullptr);
        (void)ignored; /* it waits for the next cleanup */
    }
    for (size_t i = 0; i < sizeof statuses / sizeof statuses[0]; i++) {
        const struct dr_op_filter filter = {.status = dr_op_status_name(statuses[i])};
        struct dr_history_walk walk = {.filter = &filter, .each = clean_failed, .arg = w};
        DR_TRY(dr_history_each(w->queue, &walk, err));
    }
    return DR_OK;
}

/* --- the queue itself --------------------------------------------------------------------------
 */

static enum dr_code clean_queue(struct sweep *w, struct dr_err *err)
{
    struct dr_retention old = {.before = before(w, w->ages.queue),
                               .is_dry_run = w->is_dry_run,
                               .ops_max = w->ages.queue_ops_max};
    const enum dr_code rc = dr_history_prune(w->queue, &old, err);
    w->cleaned += old.ops;
    if (rc != DR_OK || old.ops == 0) {
        return rc;
    }
    return dr_json_add(w->items,
                       json_pack("{s:s, s:I, s:I}", "kind", "ended operations", "operations",
                                 (json_int_t)old.ops, "steps", (json_int_t)old.steps),
                       err);
}

static enum dr_code clean_state(struct sweep *w, struct dr_err *err)
{
    struct dr_queue_traces t;
    DR_TRY(dr_queue_forget_traces(w->queue, before(w, w->ages.state), w->ages.includes_audit,
                                  w->is_dry_run, &t, err));
    const struct {
        const char *kind;
        uint64_t count;
    } part[] = {
        {"audit lines", t.audits}, {"rollback history", t.rollbacks}, {"workers", t.heartbeats}};
    for (size_t i = 0; i < sizeof part / sizeof part[0]; i++) {
        if (part[i].count > 0) {
            w->cleaned += part[i].count;
            DR_TRY(dr_json_add(
                w->items,
                json_pack("{s:s, s:I}", "kind", part[i].kind, "count", (json_int_t)part[i].count),
                err));
        }
    }
    return DR_OK;
}

/* --- archives ----------------------------------------------------------------------------------
 */

static enum dr_code tell_expiry(void *arg, const struct dr_op *op, uint64_t bytes,
                                const struct dr_err *failure, struct dr_err *err)
{
    struct sweep *w = arg;
    return failure != nullptr
               ? add_error(w->errors, op->group, failure->msg, err)
               : dr_json_add(w->items,
                             json_pack("{s:s, s:I, s:s}", "kind", "archive", "operation",
                                       (json_int_t)op->id, "group", op->group),
                             err);
}

static void tell_kept(void *arg, const struct dr_op *op, const char *cause, const char *why)
{
    struct sweep *w = arg;
    (void)json_array_append_new(w->left,
                                json_pack("{s:s, s:s, s:I, s:s}", "what", op->group, "error", why,
                                          "operation", (json_int_t)op->id, "cause", cause));
}

static void tell_tier(void *arg, const struct dr_err *failure)
{
    const struct sweep *w = arg;
    DR_UNUSED const enum dr_code ignored = add_error(w->errors, "cold tier", failure->msg, nullptr);
}

static enum dr_code clean_archives(struct sweep *w, struct dr_err *err)
{
    const struct dr_expiry expiry = {.now = w->now,
                                     .by = w->by,
                                     .is_dry_run = w->is_dry_run,
                                     .tell = tell_expiry,
                                     .tell_kept = tell_kept,
                                     .tell_tier = tell_tier,
                                     .arg = w};
    return dr_registry_expire_due(w->queue, &expiry, err);
}

/* --- all of it ---------------------------------------------------------------------------------
 */

static const struct part {
    const char *name;
    enum dr_code (*run)(struct sweep *w, struct dr_err *err);
    enum dr_cleanup_what what;
    bool is_counted; /* the part keeps its own count; otherwise items are counted */
} parts[] = {
    {"state", clean_state, DR_CLEAN_STATE, true},
    {"queue", clean_queue, DR_CLEAN_QUEUE, true},
    {"groups", clean_groups, DR_CLEAN_GROUPS, false},
    {"clusters", clean_clusters, DR_CLEAN_CLUSTERS, false},
    {"archives", clean_archives, DR_CLEAN_ARCHIVES, false},
};

static enum dr_code run_part(struct sweep *w, const struct part *part, json_t *actions,
                             json_t *errors, uint64_t *total, struct dr_err *err)
{
    DR_AUTO(json) json_t *items = w->items = json_array();
    DR_AUTO(json) json_t *own_errors = w->errors = json_array();
    DR_AUTO(json) json_t *left = w->left = json_array();
    w->cleaned = 0;
    const enum dr_code rc = part->run(w, err);
    if (rc != DR_OK && rc != DR_NOMEM) { /* the other parts may still be done */
        dr_wrap(err, "cleanup of %s", part->name);
        DR_TRY(add_error(w->errors, part->name, err->msg, err));
    } else {
        DR_TRY(rc);
    }
    const uint64_t cleaned = part->is_counted ? w->cleaned : json_array_size(items);
    (void)json_array_extend(errors, own_errors);
    *total += cleaned;
    return dr_json_add(actions,
                       json_pack("{s:s, s:I, s:O, s:O, s:O}", "what", part->name, "cleaned_count",
                                 (json_int_t)cleaned, "items", items, "left", left, "errors",
                                 own_errors),
                       err);
}

static enum dr_code note(struct sweep *w, uint64_t total, struct dr_err *err)
{
    char what[128];
    if (w->is_dry_run || total == 0) {
        return DR_OK;
    }
    (void)snprintf(what, sizeof what, "cleanup: %llu resources", (unsigned long long)total);
    return dr_queue_audit(w->queue, 0, w->by, what, err);
}

enum dr_code dr_cleanup_run(struct dr_queue *q, const struct dr_context *context, uint32_t what,
                            const struct dr_cleanup_ages *ages, bool is_dry_run, const char *by,
                            json_t **out, struct dr_err *err)
{
    char at[32];
    uint64_t total = 0;
    struct sweep w = {.queue = q,
                      .context = context,
                      .ages = *ages,
                      .what = what,
                      .is_dry_run = is_dry_run,
                      .by = by,
                      .now = dr_queue_now(q)};
    *out = nullptr;
    const bool is_only_records = (what & ~(uint32_t)(DR_CLEAN_QUEUE | DR_CLEAN_STATE)) == 0;
    DR_TRY(is_dry_run || is_only_records ? DR_OK : dr_queue_own(q, err));
    if (!is_dry_run && what != DR_CLEAN_CLUSTERS) {
        dr_queue_use_reserve(q);
    }
    if (!is_dry_run) {
        DR_TRY(dr_policy_settle(q, err)); /* while the operations of its runs are still there */
    }
    DR_AUTO(json) json_t *actions = json_array();
    DR_AUTO(json) json_t *errors = json_array();
    for (size_t i = 0; i < sizeof parts / sizeof parts[0]; i++) {
        if ((what & (uint32_t)parts[i].what) != 0) {
            DR_TRY(run_part(&w, &parts[i], actions, errors, &total, err));
        }
    }
    DR_TRY(note(&w, total, err));
    *out = json_pack("{s:s, s:b, s:O, s:I, s:O}", "timestamp", dr_wall_text(w.now, at, sizeof at),
                     "dry_run", (int)is_dry_run, "actions_taken", actions, "resources_cleaned",
                     (json_int_t)total, "errors", errors);
    if (*out == nullptr) {
        return dr_fail_text(err);
    }
    return DR_OK;
}
