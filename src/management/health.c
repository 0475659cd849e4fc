/* SPDX-License-Identifier: Apache-2.0 */
/* Checks the queue for stuck and failed operations and dead workers. tables/health checks the
 * nodes, health_archives.c the archives, and health_findings.c formats the report. */
#include "base/json_build.h"
#include "base/mem.h"
#include "engine/archive_registry/generation.h"
#include "engine/encryption/encryption.h"
#include "engine/operation/show.h"
#include "engine/operation/steer.h"
#include "engine/queue/daemons.h"
#include "engine/queue/neighbours.h"
#include "management/health_private.h"

constexpr int LEASED_STEPS_MAX = 64;
constexpr int HEARTBEATS_MAX = 256;
constexpr int DETAILS_MAX = 1000;
constexpr size_t HOLDER_BYTES = 256;

static const dr_wall_ms day_ms = 24LL * 3600 * 1000;

void dr_health_rules_default(struct dr_health_rules *r)
{
    *r = (struct dr_health_rules){.stuck_ms = 30ULL * 60 * 1000,
                                  .queue_depth = 1000,
                                  .dead_ms = 30000,
                                  .asks_nodes = true,
                                  .counts_holds = true,
                                  .node_wait_ms = 5000,
                                  .archive_bytes = 16ULL * 1024 * 1024};
}

/* --- operations --------------------------------------------------------------------------------
 */

struct ops_look {
    struct dr_queue *queue;
    const struct dr_health_rules *rules;
    dr_wall_ms now;
    struct dr_step *step; /* scratch */
    json_t *stuck, *ownerless, *failed, *rollbacks, *quarantine, *incomplete;
    uint64_t stuck_count, ownerless_count, failed_count, rollback_count, quarantine_count;
    uint64_t incomplete_count, interrupted_runs, interrupted_rollbacks;
};

/* A summary of an operation's leased and waiting steps. */
struct leased {
    bool is_failing;  /* a step has failed */
    bool is_worked;   /* a step is leased and not braked */
    bool is_reported; /* a step is braked, which is not a failure */
    int64_t step_id;
    const char *error;
};

static enum dr_code read_leased(struct ops_look *l, const struct dr_op *op, struct leased *out,
                                struct dr_err *err)
{
    static const enum dr_step_status looked_at[] = {DR_S_LEASED, DR_S_WAITING, DR_S_UNKNOWN};
    *out = (struct leased){.error = ""};
    for (size_t i = 0; i < sizeof looked_at / sizeof looked_at[0]; i++) {
        uint32_t count = 0;
        if (op->count[looked_at[i]] == 0) {
            continue;
        }
        DR_TRY(dr_queue_steps(l->queue, op->id, looked_at[i], 0, l->step, LEASED_STEPS_MAX, &count,
                              err));
        for (uint32_t n = 0; n < count; n++) {
            const struct dr_step *s = &l->step[n];
            /* Braking counts as one try, however often it happens. A step that has been failing for
             * this long has more tries. */
            bool is_reported = s->tries <= 1 && s->last_error[0] != '\0';
            out->is_failing |= s->tries > 1;
            out->is_reported |= is_reported;
            out->is_worked |= s->status == DR_S_LEASED && !is_reported;
            if (out->step_id == 0 || s->tries > 1) {
                out->step_id = s->id;
            }
        }
    }
    return DR_OK;
}

/* Quiet hours, brakes and holds may last for hours. Only repeated failures and leases without
 * progress count as stuck. */
static bool is_braked(const struct dr_op *op, const struct leased *h)
{
    if (op->waiting_cause == DR_CAUSE_QUIET_HOURS) {
        return true;
    }
    if (h->is_failing || op->waiting_cause == DR_CAUSE_DISK_FULL ||
        op->waiting_cause == DR_CAUSE_NO_DAEMON) {
        return false;
    }
    return op->waiting_cause != DR_CAUSE_NONE || (h->is_reported && !h->is_worked);
}

static dr_wall_ms later(dr_wall_ms a, dr_wall_ms b)
{
    return a > b ? a : b;
}

enum dr_code dr_last_touched(struct dr_queue *q, const struct dr_op *op, dr_wall_ms *out,
                             struct dr_err *err)
{
    dr_wall_ms audited_at = 0;
    DR_TRY(dr_queue_last_audited(q, op->id, &audited_at, err));
    *out = later(later(op->progress_at, op->started_at), later(op->created_at, op->ended_at));
    *out = later(*out, audited_at);
    return DR_OK;
}

static json_t *op_json(const struct dr_op *op)
{
    return json_pack("{s:I, s:s, s:s, s:s, s:s}", "operation", (json_int_t)op->id, "group",
                     op->group, "target", op->target, "status", dr_op_status_name(op->status),
                     "waiting", op->waiting);
}

static enum dr_code append(json_t *list, json_t *one, struct dr_err *err)
{
    if (one != nullptr && json_array_size(list) >= DETAILS_MAX) { /* the count says how many */
        json_decref(one);
        return DR_OK;
    }
    return dr_json_add(list, one, err);
}

static enum dr_code look_if_stuck(struct ops_look *l, const struct dr_op *op, struct dr_err *err)
{
    struct leased leased;
    bool can_move = false;
    dr_wall_ms since = later(later(op->progress_at, op->started_at), op->created_at);
    if (l->now - since < (dr_wall_ms)l->rules->stuck_ms) {
        return DR_OK;
    }
    DR_TRY(dr_last_touched(l->queue, op, &since, err));
    DR_TRY(dr_queue_can_move(l->queue, op->id, &can_move, err));
    DR_TRY(read_leased(l, op, &leased, err));
    if (l->now - since < (dr_wall_ms)l->rules->stuck_ms) {
        return DR_OK;
    }
    char holder[HOLDER_BYTES];
    bool is_ownerless = can_move && !dr_queue_is_attended(l->queue, op->id, holder, sizeof holder);
    if (!is_ownerless && is_braked(op, &leased)) {
        return DR_OK;
    }
    char at[32];
    json_t *one = op_json(op);
    dr_json_put(&one, "idle_ms", json_integer(l->now - since));
    dr_json_put(&one, "since", json_string(dr_wall_text(since, at, sizeof at)));
    dr_json_put(&one, "step", json_integer(leased.step_id));
    l->ownerless_count += is_ownerless;
    l->stuck_count += !is_ownerless;
    return append(is_ownerless ? l->ownerless : l->stuck, one, err);
}

/* The operation with its first quarantined step. */
static enum dr_code add_failed(struct ops_look *l, const struct dr_op *op,
                               enum dr_step_status status, json_t *list, struct dr_err *err)
{
    uint32_t count = 0;
    DR_TRY(dr_queue_steps(l->queue, op->id, status, 0, l->step, 1, &count, err));
    json_t *one = op_json(op);
    dr_json_put(&one, "steps", json_integer((json_int_t)op->count[status]));
    if (count > 0) {
        dr_json_put(&one, "step", json_integer(l->step[0].id));
        dr_json_put(&one, "node", json_string(l->step[0].node));
        dr_json_put(&one, "error", json_string(dr_encryption_conceal(l->step[0].last_error)));
    }
    return append(list, one, err);
}

static enum dr_code add_incomplete(struct ops_look *l, const struct dr_op *op, struct dr_err *err)
{
    json_t *one = op_json(op);
    dr_json_put(&one, "misfits", json_integer((json_int_t)op->items_misfit));
    dr_json_put(&one, "damaged", json_integer((json_int_t)op->items_damaged));
    l->incomplete_count++;
    return append(l->incomplete, one, err);
}

static enum dr_code look_at_op(void *arg, const struct dr_op *op, struct dr_err *err)
{
    struct ops_look *l = arg;
    bool is_failed = op->status == DR_O_BLOCKED;
    if (dr_op_is_incomplete(op) && op->source_op != 0) {
        return DR_OK; /* a new restore brings the rest, so this one would never recover */
    }
    if (dr_op_is_incomplete(op) && !op->is_archive_expired) {
        return add_incomplete(l, op, err);
    }
    if (op->count[DR_S_UNDO_FAILED] > 0) {
        l->rollback_count++;
        DR_TRY(add_failed(l, op, DR_S_UNDO_FAILED, l->rollbacks, err));
    }
    if (op->count[DR_S_FAILED] > 0) {
        l->failed_count += is_failed;
        l->quarantine_count += is_failed ? 0 : op->count[DR_S_FAILED];
        DR_TRY(add_failed(l, op, DR_S_FAILED, is_failed ? l->failed : l->quarantine, err));
    }
    switch (op->status) {
    case DR_O_QUEUED:
    case DR_O_RUNNING:
    case DR_O_ROLLING_BACK:
        if (dr_show_is_interrupted(l->queue, op)) {
            ++*(op->status == DR_O_ROLLING_BACK ? &l->interrupted_rollbacks : &l->interrupted_runs);
        }
        return look_if_stuck(l, op, err);
    case DR_O_PLANNED:
    case DR_O_PAUSING:
    case DR_O_PAUSED:
    case DR_O_STOPPING:
    case DR_O_STOPPED:
    case DR_O_BLOCKED:
    case DR_O_DONE:
    case DR_O_ROLLED_BACK:
    case DR_O_ROLLBACK_BLOCKED:
    case DR_O_COUNT:
        break;
    }
    return DR_OK;
}

static enum dr_code tell_ops(const struct ops_look *l, struct dr_health_report *r,
                             struct dr_err *err)
{
    const struct dr_finding found[] = {
        {"stuck_operations", true, l->stuck_count, l->stuck,
         "drover explain OPERATION says what it waits for; then resume, stop or roll it back"},
        {"owner_missing", true, l->ownerless_count, l->ownerless,
         "no process is working on this data folder: start drover serve, or drover run OPERATION"},
        {"failed_operations", true, l->failed_count, l->failed,
         "if the tables have changed since the plan, drover stop OPERATION and run its job or "
         "policy again; otherwise fix the cause, then drover quarantine retry OPERATION, or drover "
         "rollback OPERATION"},
        {"rollback_failures", true, l->rollback_count, l->rollbacks,
         "fix the cause, then drover quarantine retry OPERATION"},
        {"incomplete_rollbacks", true, l->incomplete_count, l->incomplete,
         "drover report OPERATION lists what did not come back; fix the cause and run drover "
         "rollback OPERATION again, or give it up with drover archive expire OPERATION"},
        {"quarantine", false, l->quarantine_count, l->quarantine,
         "drover quarantine list shows the steps; fix the cause, then drover quarantine retry "
         "OPERATION; for a stopped operation, that only clears this warning"},
    };
    for (size_t i = 0; i < sizeof found / sizeof found[0]; i++) {
        const struct dr_finding *f = &found[i];
        DR_TRY(dr_finding_add(r, f->type, f->is_issue, f->count, json_incref(f->details), f->advice,
                              err));
    }
    return DR_OK;
}

static void dr_auto_ops_look(struct ops_look *l)
{
    json_decref(l->stuck);
    json_decref(l->ownerless);
    json_decref(l->failed);
    json_decref(l->rollbacks);
    json_decref(l->quarantine);
    json_decref(l->incomplete);
    dr_free(l->step);
}

static enum dr_code look_at_ops(struct dr_queue *q, const struct dr_health_rules *rules,
                                struct dr_health_report *r, struct dr_err *err)
{
    DR_AUTO(ops_look)
    struct ops_look l = {.queue = q,
                         .rules = rules,
                         .now = r->at,
                         .step = dr_calloc(LEASED_STEPS_MAX, sizeof *l.step),
                         .stuck = json_array(),
                         .ownerless = json_array(),
                         .failed = json_array(),
                         .rollbacks = json_array(),
                         .quarantine = json_array(),
                         .incomplete = json_array()};
    DR_TRY(dr_each_unsettled_op(q, look_at_op, &l, err));
    r->interrupted_runs = l.interrupted_runs;
    r->interrupted_rollbacks = l.interrupted_rollbacks;
    return tell_ops(&l, r, err);
}

/* --- workers, numbers --------------------------------------------------------------------------
 */

/* A dead worker is harmless if there is no work. */
static enum dr_code look_at_workers(struct dr_queue *q, const struct dr_health_rules *rules,
                                    struct dr_health_report *r, struct dr_err *err)
{
    uint32_t count = 0;
    uint64_t dead = 0;
    DR_AUTO(json) json_t *list = json_array();
    DR_AUTO(free) struct dr_heartbeat *h = dr_calloc(HEARTBEATS_MAX, sizeof *h);
    DR_TRY(dr_queue_heartbeats(q, h, HEARTBEATS_MAX, &count, err));
    for (uint32_t i = 0; i < count; i++) {
        char at[32];
        if (h[i].is_ended || r->at - h[i].seen_at < (dr_wall_ms)rules->dead_ms) {
            continue;
        }
        dead++;
        DR_TRY(append(list,
                      json_pack("{s:s, s:s, s:I}", "worker", h[i].worker, "seen",
                                dr_wall_text(h[i].seen_at, at, sizeof at), "silent_ms",
                                (json_int_t)(r->at - h[i].seen_at)),
                      err));
    }
    return dr_finding_add(r, "dead_workers", r->numbers.depth > 0, dead, json_incref(list),
                          "start drover serve again; it takes over the dead worker's steps", err);
}

/* Other daemons take over, so a dead one is an issue only when none is left for the work. */
static enum dr_code look_at_daemons(struct dr_queue *q, struct dr_health_report *r,
                                    struct dr_err *err)
{
    DR_AUTO(json) json_t *all = nullptr;
    DR_TRY(dr_queue_daemons(q, &all, err));
    json_t *dead = json_array();
    DR_JSON_EACH (d, all) {
        if (!dr_json_get_flag(d, "alive")) {
            dr_json_push(&dead, json_pack("{s:O, s:O, s:O}", "worker", json_object_get(d, "name"),
                                          "seen", json_object_get(d, "seen_at"), "silent_ms",
                                          json_object_get(d, "silent_ms")));
        }
    }
    const size_t count = json_array_size(dead);
    const bool is_issue = count == json_array_size(all) && r->numbers.depth > 0;
    return dr_finding_add(r, "dead_workers", is_issue, count, dead,
                          "find out why the daemon died or was cut off; any daemon "
                          "on the same state takes over its operations",
                          err);
}

static enum dr_code look_at_numbers(const struct dr_health_rules *rules, struct dr_health_report *r,
                                    struct dr_err *err)
{
    const struct dr_queue_facts *n = &r->numbers;
    bool is_deep = rules->queue_depth > 0 && n->depth > rules->queue_depth;
    DR_TRY(dr_finding_add(r, "high_queue_depth", false, is_deep ? n->depth : 0,
                          json_pack("[{s:I, s:I}]", "depth", (json_int_t)n->depth, "threshold",
                                    (json_int_t)rules->queue_depth),
                          "use more threads or more steps per node (drover tune "
                          "--per-node), if the nodes can take it",
                          err));
    return dr_finding_add(r, "cleanup_failing", false, n->cleanups_failing,
                          json_pack("[{s:I, s:I}]", "failing", (json_int_t)n->cleanups_failing,
                                    "due", (json_int_t)n->cleanups_due),
                          "drover cleanup --dry-run lists them with their last error", err);
}

static enum dr_code look_at_all(struct dr_queue *q, const struct dr_context *context,
                                const struct dr_health_rules *rules, struct dr_health_report *out,
                                struct dr_err *err)
{
    DR_TRY(dr_queue_numbers(q, out->at, out->at - day_ms, &out->numbers, err));
    DR_TRY(look_at_ops(q, rules, out, err));
    DR_TRY(dr_queue_is_shared(q) ? look_at_daemons(q, out, err)
                                 : look_at_workers(q, rules, out, err));
    DR_TRY(look_at_numbers(rules, out, err));
    DR_TRY(dr_findings_of_tables(q, rules->asks_nodes ? context : nullptr, rules->node_wait_ms, out,
                                 err));
    if (rules->archive_bytes > 0) {
        DR_TRY(dr_findings_of_archives(q, rules, out, err));
    }
    DR_TRY(dr_findings_of_erasures(q, out, err));
    DR_TRY(dr_findings_of_tiers(q, out, err));
    DR_TRY(dr_findings_of_keys(q, out, err));
    DR_TRY(dr_findings_of_policies(q, out, err));
    DR_TRY(dr_findings_of_access(q, out, err));
    DR_TRY(dr_findings_of_reloads(q, out, err));
    if (rules->counts_holds && !rules->is_scheduled && context != nullptr &&
        context->rules != nullptr) {
        DR_TRY(dr_findings_of_protect(context->rules, out, err));
    }
    DR_TRY(dr_findings_of_holds(q, rules->counts_holds, out, err));
    DR_TRY(dr_findings_of_state(q, out, err));
    if (rules->asks_nodes) {
        DR_TRY(dr_findings_of_partitions(q, out, err));
    }
    return DR_OK;
}

enum dr_code dr_health_look(struct dr_queue *q, const struct dr_context *context,
                            const struct dr_health_rules *rules, struct dr_health_report *out,
                            struct dr_err *err)
{
    dr_registry_compare_generation(q, rules->counts_holds);
    *out = (struct dr_health_report){.at = dr_queue_now(q)};
    const enum dr_code rc = look_at_all(q, context, rules, out, err);
    out->is_healthy = true;
    for (uint32_t i = 0; i < out->count; i++) {
        out->is_healthy &= !out->finding[i].is_issue;
    }
    if (rc != DR_OK) {
        dr_health_report_fini(out);
    }
    return rc;
}
