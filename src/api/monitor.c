/* SPDX-License-Identifier: Apache-2.0 */
/* Liveness, readiness and metrics. Stored numbers (operations, steps, items) are read from the
 * queue at each scrape. This process's events are counted as they happen. */
#include <stdio.h>
#include <string.h>

#include "api/api_private.h"
#include "base/file.h"
#include "base/mem.h"
#include "base/version.h"
#include "collections/cluster/cluster.h"
#include "engine/operation/steer.h"
#include "management/health.h"
#include "management/policy/policy.h"

constexpr int64_t READY_MS = 500;
constexpr int RUNS_SEEN = 256;

static const uint64_t disk_free_min = UINT64_C(16) << 20; /* the pool needs this much free space */

static const struct dr_metric_family api_requests = {
    .name = "drover_api_requests_total",
    .help = "Requests answered.",
    .type = DR_METRIC_COUNTER,
    .label_count = 3,
    .label = {"method", "route", "code"},
};
static const struct dr_metric_family api_seconds = {
    .name = "drover_api_request_seconds",
    .help = "Time from a request's headers to the end of its response.",
    .type = DR_METRIC_HISTOGRAM,
    .label_count = 1,
    .label = {"route"},
    .bucket_count = 8,
    .bucket = {0.001, 0.005, 0.025, 0.1, 0.5, 2.5, 10, 60},
};
static const struct dr_metric_family commit_seconds = {
    .name = "drover_queue_commit_seconds",
    .help = "How long requests waited until the queue had made something durable.",
    .type = DR_METRIC_HISTOGRAM,
    .bucket_count = 9,
    .bucket = {0.0005, 0.001, 0.0025, 0.005, 0.01, 0.05, 0.25, 1, 5},
};
static const struct dr_metric_family operations = {
    .name = "drover_operations",
    .help = "Operations in the queue by status.",
    .type = DR_METRIC_GAUGE,
    .label_count = 1,
    .label = {"status"},
};
static const struct dr_metric_family steps = {
    .name = "drover_steps",
    .help = "Steps in the queue by status.",
    .type = DR_METRIC_GAUGE,
    .label_count = 1,
    .label = {"status"},
};
static const struct dr_metric_family quarantine = {
    .name = "drover_quarantined_steps",
    .help = "Steps that wait for a person.",
    .type = DR_METRIC_GAUGE,
};
static const struct dr_metric_family waiting = {
    .name = "drover_operations_waiting",
    .help = "Operations that are waiting, by reason.",
    .type = DR_METRIC_GAUGE,
    .label_count = 1,
    .label = {"reason"},
};
static const struct dr_metric_family kept_items = {
    .name = "drover_operation_items",
    .help = "Items of all operations in the queue.",
    .type = DR_METRIC_GAUGE,
    .label_count = 1,
    .label = {"what"},
};
static const struct dr_metric_family changed_items = {
    .name = "drover_changed_items",
    .help = "Items that were ever deleted, updated or masked, also by pruned operations.",
    .type = DR_METRIC_GAUGE,
    .label_count = 1,
    .label = {"action"},
};
static const struct dr_metric_family put_back_items = {
    .name = "drover_put_back_items",
    .help = "How many of those items were put back.",
    .type = DR_METRIC_GAUGE,
    .label_count = 1,
    .label = {"action"},
};
static const struct dr_metric_family is_ready_now = {
    .name = "drover_ready",
    .help = "1 when work is possible, as /readyz says.",
    .type = DR_METRIC_GAUGE,
};
static const struct dr_metric_family build = {
    .name = "drover_build_info",
    .help = "The running version.",
    .type = DR_METRIC_GAUGE,
    .label_count = 1,
    .label = {"version"},
};
static const struct dr_metric_family started = {
    .name = "drover_start_time_seconds",
    .help = "When this process began to serve, in seconds since 1970.",
    .type = DR_METRIC_GAUGE,
};

static const struct dr_metric_family rollbacks = {
    .name = "drover_rollbacks_total",
    .help = "Rollbacks started: full or partial, manual or automatic.",
    .type = DR_METRIC_COUNTER,
};
static const struct dr_metric_family rollback_failures = {
    .name = "drover_rollback_failures_total",
    .help = "Rollbacks with a step that could not be undone at once.",
    .type = DR_METRIC_COUNTER,
};
static const struct dr_metric_family rollback_seconds = {
    .name = "drover_rollback_seconds",
    .help = "Duration of finished rollbacks, summed over their steps.",
    .type = DR_METRIC_HISTOGRAM,
    .bucket_count = 8,
    .bucket = {0.01, 0.1, 1, 10, 60, 600, 3600, 36000},
};
static const struct dr_metric_family queue_depth = {
    .name = "drover_queue_depth",
    .help = "Steps of running operations that are not done yet.",
    .type = DR_METRIC_GAUGE,
};
static const struct dr_metric_family stuck = {
    .name = "drover_stuck_operations",
    .help = "Operations that have made no progress for too long.",
    .type = DR_METRIC_GAUGE,
};
static const struct dr_metric_family shrunken = {
    .name = "drover_shrunken_holds",
    .help = "Legal holds that had lost items when they were last counted.",
    .type = DR_METRIC_GAUGE,
};
static const struct dr_metric_family failed = {
    .name = "drover_failed_last_hour",
    .help = "Operations with a step that was quarantined in the last hour.",
    .type = DR_METRIC_GAUGE,
};
static const struct dr_metric_family dead = {
    .name = "drover_workers_dead",
    .help = "Worker processes that stopped responding without shutting down.",
    .type = DR_METRIC_GAUGE,
};

/* Clients can send any method, so only known ones become labels. */
static const char *known_method(const char *method)
{
    static const char *const known[] = {"GET", "POST", "DELETE", "PUT", "PATCH", "HEAD", "OPTIONS"};
    for (size_t i = 0; i < sizeof known / sizeof known[0]; i++) {
        if (strcmp(known[i], method) == 0) {
            return known[i];
        }
    }
    return "other";
}

void dr_api_count_request(const struct dr_call *c)
{
    char code[8];
    const char *route = c->route != nullptr ? c->route->info.path : "none";
    (void)snprintf(code, sizeof code, "%u", c->status);
    const char *const value[] = {known_method(c->method), route, code};
    dr_metric_add(dr_metrics_get(c->api->metrics, &api_requests, value), 1);
    dr_metric_see(dr_metrics_get(c->api->metrics, &api_seconds, &route),
                  (double)(dr_mono_us() - c->begin_us) / 1e6);
}

void dr_api_count_commit(struct dr_api *api, int64_t begin_us)
{
    dr_metric_see(dr_metrics_get(api->metrics, &commit_seconds, nullptr),
                  (double)(dr_mono_us() - begin_us) / 1e6);
}

enum dr_code dr_api_healthz(struct dr_call *c, struct dr_err *err)
{
    c->reply = json_pack("{s:s}", "status", "ok");
    return DR_OK;
}

/* --- ready ---------------------------------------------------------------------------------------
 */

static void look(struct dr_api *api)
{
    struct dr_err err = {};
    const bool is_shared = dr_queue_is_shared(api->serve->queue); /* then it needs no disk */
    uint64_t bytes = UINT64_MAX;
    struct dr_ready *r = &api->ready;
    const atomic_bool *ask_stop = api->serve->ask_stop;
    r->why[0] = '\0';
    if (ask_stop != nullptr && atomic_load(ask_stop)) {
        dr_copy_text(r->why, sizeof r->why, "drover is shutting down");
        return;
    }
    int64_t begin = dr_mono_us();
    enum dr_code rc = dr_queue_flush(api->serve->queue, &err);
    dr_api_count_commit(api, begin);
    if (rc == DR_OK && !is_shared) {
        rc = dr_disk_free(dr_queue_data_dir(api->serve->queue), &bytes, &err);
    }
    if (rc != DR_OK) {
        dr_log_err(api->serve->log, DR_LOG_WARN, "not ready", &err);
        dr_copy_text(r->why, sizeof r->why,
                     is_shared ? "the state's database cannot be written"
                               : "the queue cannot be written");
    } else if (bytes < disk_free_min) {
        dr_copy_text(r->why, sizeof r->why, "no space is left for the archive");
    }
#ifdef DROVER_RAFT
    char why[DR_REASON_BYTES] = "the catalog is not ready";
    if (r->why[0] == '\0' && api->serve->cluster != nullptr &&
        !dr_cluster_is_ready(api->serve->cluster, why, sizeof why)) {
        dr_copy_text(r->why, sizeof r->why, why);
    }
#endif
}

/* Checks at most twice a second, because a check costs a commit and needs no token. */
static bool is_ready(struct dr_api *api, char *why, size_t why_bytes)
{
    struct dr_ready *r = &api->ready;
    if (api->serve->is_loading != nullptr && atomic_load(api->serve->is_loading)) {
        dr_copy_text(why, why_bytes, "the policies are not loaded yet");
        return false;
    }
    (void)pthread_mutex_lock(&r->mutex);
    dr_mono_ms now = dr_mono_now();
    if (r->at == 0 || now - r->at >= READY_MS) {
        look(api);
        r->at = now;
        r->is_ready = r->why[0] == '\0';
    }
    bool is = r->is_ready;
    dr_copy_text(why, why_bytes, r->why);
    (void)pthread_mutex_unlock(&r->mutex);
    return is;
}

enum dr_code dr_api_readyz(struct dr_call *c, struct dr_err *err)
{
    char why[DR_REASON_BYTES];
    if (!is_ready(c->api, why, sizeof why)) {
        dr_call_fail(c, MHD_HTTP_SERVICE_UNAVAILABLE, "NOT_READY", why);
        return DR_OK;
    }
    c->reply = json_pack("{s:s}", "status", "ready");
    return DR_OK;
}

/* --- numbers -------------------------------------------------------------------------------------
 */

enum waits { WAITS_QUIET, WAITS_DISK, WAITS_LIMIT, WAITS_NODE, WAITS_COUNT };

static enum waits classify_wait(enum dr_cause cause)
{
    if (cause == DR_CAUSE_QUIET_HOURS) {
        return WAITS_QUIET;
    }
    if (cause == DR_CAUSE_DISK_FULL) {
        return WAITS_DISK;
    }
    return cause == DR_CAUSE_MAX_ITEMS || cause == DR_CAUSE_DRIFT ? WAITS_LIMIT : WAITS_NODE;
}

static enum dr_code count_wait(void *waits, const struct dr_op *op, struct dr_err *err)
{
    if (op->waiting_cause != DR_CAUSE_NONE && !dr_op_status_is_final(op->status)) {
        ((uint64_t *)waits)[classify_wait(op->waiting_cause)]++;
    }
    return DR_OK;
}

static void set_gauge(struct dr_metrics *m, const struct dr_metric_family *family,
                      const char *label, double value)
{
    dr_metric_set(dr_metrics_get(m, family, &label), value);
}

static void set_gauges(struct dr_metrics *m, const struct dr_history_figures *s,
                       const uint64_t waits[WAITS_COUNT])
{
    static const char *const waits_name[WAITS_COUNT] = {"quiet_hours", "disk", "guard", "node"};
    for (int i = 0; i < DR_O_COUNT; i++) {
        set_gauge(m, &operations, dr_op_status_name((enum dr_op_status)i), (double)s->ops[i]);
    }
    for (uint32_t i = 0; i < DR_S_COUNT; i++) {
        set_gauge(m, &steps, dr_step_status_name((enum dr_step_status)i), (double)s->steps[i]);
    }
    for (int i = 0; i < WAITS_COUNT; i++) {
        set_gauge(m, &waiting, waits_name[i], (double)waits[i]);
    }
    set_gauge(m, &quarantine, nullptr,
              (double)(s->steps[DR_S_FAILED] + s->steps[DR_S_UNDO_FAILED]));
    set_gauge(m, &kept_items, "estimated", (double)s->estimated);
    set_gauge(m, &kept_items, "erased", (double)s->done);
    set_gauge(m, &kept_items, "restored", (double)s->undone);
    set_gauge(m, &kept_items, "conflicts", (double)s->conflicts);
    set_gauge(m, &kept_items, "misfits", (double)s->misfits);
    set_gauge(m, &kept_items, "damaged", (double)s->damaged);
}

static void set_totals(struct dr_metrics *m, const json_t *by_action)
{
    DR_JSON_MEMBERS (action, sum, by_action) {
        set_gauge(m, &changed_items, action, (double)dr_json_get_integer(sum, "items"));
        set_gauge(m, &put_back_items, action, (double)dr_json_get_integer(sum, "put_back"));
    }
}

/* --- health --------------------------------------------------------------------------------------
 */

/* Counters may not go down, also when the queue forgets old rollbacks: what is new since the last
 * scrape is added. */
static void count_up(struct dr_metrics *m, const struct dr_metric_family *family, uint64_t now,
                     uint64_t *counted)
{
    dr_metric_add(dr_metrics_get(m, family, nullptr), now > *counted ? now - *counted : 0);
    *counted = now;
}

/* Rollbacks that ended since the last scrape. One that ends in this very millisecond is left for
 * the next. */
static enum dr_code see_rollbacks(struct dr_api *api, struct dr_err *err)
{
    uint32_t count = 0;
    dr_wall_ms from = api->counted.ended_at;
    dr_wall_ms upto = dr_wall_now();
    DR_AUTO(free) struct dr_rollback_run *run = dr_calloc(RUNS_SEEN, sizeof *run);
    DR_TRY(dr_queue_rollbacks(api->serve->queue, 0, 0, run, RUNS_SEEN, &count, err));
    for (uint32_t i = 0; i < count; i++) {
        if (run[i].ended_at >= from && run[i].ended_at < upto && run[i].ended_at != 0) {
            dr_metric_see(dr_metrics_get(api->metrics, &rollback_seconds, nullptr),
                          (double)run[i].worked_ms / 1000);
        }
    }
    api->counted.ended_at = upto;
    return DR_OK;
}

static double count_of(const struct dr_health_report *r, const char *type)
{
    return (double)dr_health_count(r, type, true);
}

/* From the queue alone: a scrape does not wait for nodes. */
static enum dr_code set_health(struct dr_api *api, struct dr_err *err)
{
    struct dr_health_rules rules;
    DR_AUTO(health_report) struct dr_health_report r = {};
    struct dr_queue_facts all;
    struct dr_queue *q = api->serve->queue;
    const struct dr_config *config = api->serve->config;
    DR_TRY(dr_health_rules_of(config == nullptr ? nullptr : config->json, &rules, err));
    rules.asks_nodes = rules.counts_holds = false;
    rules.archive_bytes = 0;
    DR_TRY(dr_health_look(q, nullptr, &rules, &r, err));
    DR_TRY(dr_queue_numbers(q, r.at, 0, &all, err));
    DR_TRY(see_rollbacks(api, err));
    count_up(api->metrics, &rollbacks, all.rollbacks, &api->counted.begun);
    count_up(api->metrics, &rollback_failures, all.rollbacks_failed, &api->counted.failed);
    set_gauge(api->metrics, &queue_depth, nullptr, (double)r.numbers.depth);
    set_gauge(api->metrics, &failed, nullptr, (double)r.numbers.failed_last_hour);
    set_gauge(api->metrics, &stuck, nullptr,
              count_of(&r, "stuck_operations") + count_of(&r, "owner_missing"));
    set_gauge(api->metrics, &dead, nullptr, count_of(&r, "dead_workers"));
    set_gauge(api->metrics, &shrunken, nullptr, count_of(&r, "shrunken_holds"));
    return DR_OK;
}

/* Under api->scrape. */
static enum dr_code read_state(struct dr_api *api, struct dr_err *err)
{
    struct dr_queue *q = api->serve->queue;
    struct dr_history_figures figures;
    uint64_t waits[WAITS_COUNT] = {};
    struct dr_str policies = {};
    DR_AUTO(json) json_t *totals = nullptr;
    DR_TRY(dr_history_figures(q, &figures, err));
    DR_TRY(dr_history_totals(q, &(struct dr_op_filter){}, 0, &totals, err));
    DR_TRY(dr_each_unsettled_op(q, count_wait, waits, err));
    DR_TRY(set_health(api, err));
    set_gauges(api->metrics, &figures, waits);
    set_totals(api->metrics, json_object_get(totals, "actions"));
    dr_policy_metrics(api->serve->queue, &policies);
    if (policies.len > 0) {
        dr_str_fini(&api->policy_metrics);
        api->policy_metrics = policies;
    }
    return DR_OK;
}

/* Without the state, the numbers keep their last values, so that no rule stops firing. */
enum dr_code dr_api_metrics(struct dr_call *c, struct dr_err *err)
{
    char why[DR_REASON_BYTES];
    struct dr_api *api = c->api;
    /* Waiting for a silent server takes longer than Prometheus allows. */
    const bool asks_state = !dr_alerter_is_state_lost(api->metrics);
    bool can_work = asks_state && is_ready(api, why, sizeof why);
    (void)pthread_mutex_lock(&api->scrape);
    if (asks_state && read_state(api, err) != DR_OK) {
        dr_log_err(api->serve->log, DR_LOG_WARN, "the metrics are not up to date", err);
        dr_err_clear(err);
        can_work = false;
    }
    set_gauge(api->metrics, &is_ready_now, nullptr, can_work);
    set_gauge(api->metrics, &build, DROVER_VERSION, 1);
    set_gauge(api->metrics, &started, nullptr, (double)api->started_at / 1000.0);
    dr_metrics_text(api->metrics, &c->text);
    dr_str_add(&c->text, dr_str_text(&api->policy_metrics));
    (void)pthread_mutex_unlock(&api->scrape);
    c->content_type = "text/plain; version=0.0.4; charset=utf-8";
    return DR_OK;
}
