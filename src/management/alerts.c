/* SPDX-License-Identifier: Apache-2.0 */
/* Parses alert thresholds, compares them with a health report, and writes them as Prometheus rules.
 * Pure; any thread. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "management/health.h"
#include "management/outbox.h"

enum { COUNT_MAX = 1000000000 };

static const double rate_default = 0.05;
static const uint64_t half_hour_ms = 30ULL * 60 * 1000;
static const uint64_t hour_ms = 60ULL * 60 * 1000;
static const uint64_t rollbacks_min = 2; /* a rate of fewer is meaningless */

/* Each has the name of its finding. */
static const struct policy_alert {
    const char *name, *text;
    const char *rule, *metric, *severity, *summary;
} policy_alerts[] = {
    {"wrong_policy_file", "policy file cannot be used", "DroverWrongPolicyFile",
     "drover_policy_file_wrong", "critical", "The policy file is wrong, so the old policies run"},
    {"failed_policies", "policies could not be planned", "DroverFailedPolicy",
     "drover_policy_failed", "warning", "Policy {{ $labels.policy }} could not be planned"},
    {"silent_policies", "policies have had no success for too long", "DroverSilentPolicy",
     "drover_policy_silent", "critical",
     "Policy {{ $labels.policy }} has had no success for too long"},
    {"overdue_policies", "policies have items that are long overdue", "DroverOverduePolicy",
     "drover_policy_overdue", "critical",
     "Policy {{ $labels.policy }} has items that are long overdue"},
    {"waiting_policies", "policies are waiting for approval", "DroverWaitingPolicy",
     "drover_policy_waiting", "warning", "Policy {{ $labels.policy }} is waiting for approval"},
    {"suspended_policies", "policies are suspended", "DroverSuspendedPolicy",
     "drover_policy_suspended", "warning", "Policy {{ $labels.policy }} is suspended"},
    {"lagging_policies", "policies are falling behind", "DroverLaggingPolicy",
     "drover_policy_lagging", "warning", "Policy {{ $labels.policy }} is falling behind"},
};
enum { POLICY_ALERTS = sizeof policy_alerts / sizeof policy_alerts[0] };
enum { HOLD_ALERT = DR_ALERT_COUNT - 2, FIRST_POLICY_ALERT = HOLD_ALERT - POLICY_ALERTS };

void dr_alert_rules_default(struct dr_alert_rules *r)
{
    *r = (struct dr_alert_rules){.rollback_failure_rate = rate_default,
                                 .stuck_ms = half_hour_ms,
                                 .orphans = 50,
                                 .queue_depth = 1000,
                                 .failed_last_hour = 10,
                                 .dead_nodes = 1,
                                 .lost_copies = 1,
                                 .lost_archives = 1,
                                 .policies = 1,
                                 .repeat_ms = hour_ms};
}

enum dr_code dr_alert_rules_parse(const json_t *j, struct dr_alert_rules *out, struct dr_err *err)
{
    struct dr_jr r;
    dr_alert_rules_default(out);
    if (j == NULL) {
        return DR_OK;
    }
    dr_jr_init(&r, j, "alerts", err);
    (void)dr_jr_real(&r, "rollback_failure_rate", false, 0, 1, &out->rollback_failure_rate);
    (void)dr_jr_duration(&r, "stuck", false, &out->stuck_ms);
    (void)dr_jr_count(&r, "orphans", false, 0, COUNT_MAX, &out->orphans);
    (void)dr_jr_count(&r, "queue_depth", false, 0, COUNT_MAX, &out->queue_depth);
    (void)dr_jr_count(&r, "failed_last_hour", false, 0, COUNT_MAX, &out->failed_last_hour);
    (void)dr_jr_count(&r, "dead_nodes", false, 0, COUNT_MAX, &out->dead_nodes);
    (void)dr_jr_count(&r, "lost_copies", false, 0, COUNT_MAX, &out->lost_copies);
    (void)dr_jr_count(&r, "lost_archives", false, 0, COUNT_MAX, &out->lost_archives);
    (void)dr_jr_count(&r, "policies", false, 0, COUNT_MAX, &out->policies);
    (void)dr_jr_duration(&r, "repeat", false, &out->repeat_ms);
    return dr_outbox_read_hooks(&r, "alerts", &out->hooks, err);
}

/* --- judging -----------------------------------------------------------------------------------
 */

/* The longest that an operation has not moved, in ms: stuck, or waiting for an owner. */
static uint64_t longest_idle_ms(const struct dr_health_report *r)
{
    uint64_t longest = 0;
    for (uint32_t i = 0; i < r->count; i++) {
        const struct dr_finding *f = &r->finding[i];
        if (strcmp(f->type, "stuck_operations") != 0 && strcmp(f->type, "owner_missing") != 0) {
            continue;
        }
        DR_JSON_EACH (one, f->details) {
            json_int_t ms = dr_json_get_integer(one, "idle_ms");
            longest = ms > 0 && (uint64_t)ms > longest ? (uint64_t)ms : longest;
        }
    }
    return longest;
}

static struct dr_alert judge_one(const char *name, double value, double limit)
{
    return (struct dr_alert){
        .name = name, .is_firing = limit > 0 && value > limit, .value = value, .limit = limit};
}

static struct dr_alert judge_finding(const char *name, const struct dr_health_report *r,
                                     const char *type, uint64_t limit, const char *text)
{
    uint64_t count = 0;
    for (uint32_t i = 0; i < r->count; i++) {
        count += strcmp(r->finding[i].type, type) == 0 ? r->finding[i].count : 0;
    }
    struct dr_alert alert = {.name = name,
                             .is_firing = limit > 0 && count >= limit,
                             .value = (double)count,
                             .limit = (double)limit};
    (void)snprintf(alert.text, sizeof alert.text, "%" PRIu64 " %s", count, text);
    return alert;
}

/* The text names the `key` of as many details as fit. */
static struct dr_alert judge_named(const char *type, const char *key, const char *text,
                                   const struct dr_health_report *r, uint64_t limit)
{
    struct dr_alert alert = judge_finding(type, r, type, limit, text);
    for (uint32_t i = 0; i < r->count; i++) {
        const json_t *details =
            strcmp(r->finding[i].type, type) == 0 ? r->finding[i].details : NULL;
        for (size_t k = 0; k < json_array_size(details); k++) {
            const char *name = dr_json_get_text(json_array_get(details, k), key);
            const size_t used = strlen(alert.text);
            if (name != NULL && used + strlen(name) + strlen(", ") < sizeof alert.text) {
                (void)snprintf(alert.text + used, sizeof alert.text - used, "%c %s",
                               k == 0 ? ':' : ',', name);
            }
        }
    }
    return alert;
}

static void doubt_unless_firing(struct dr_alert *alert, const char *text)
{
    if (!alert->is_firing && alert->limit > 0) {
        alert->is_unknown = true;
        dr_copy_text(alert->text, sizeof alert->text, text);
    }
}

void dr_alerts_judge(const struct dr_alert_rules *rules, const struct dr_health_report *r,
                     struct dr_alert alert[DR_ALERT_COUNT])
{
    const struct dr_queue_facts *n = &r->numbers;
    char idle[32];
    char limit[32];
    uint64_t idle_ms = longest_idle_ms(r);
    double rate =
        n->rollbacks >= rollbacks_min ? (double)n->rollbacks_failed / (double)n->rollbacks : 0;
    alert[0] = judge_one("rollback_failure_rate", rate, rules->rollback_failure_rate);
    alert[1] =
        judge_one("stuck_operations", (double)idle_ms / 1000, (double)rules->stuck_ms / 1000);
    alert[2] = judge_one("orphaned_resources", (double)r->orphans, (double)rules->orphans);
    alert[3] = judge_one("queue_depth", (double)n->depth, (double)rules->queue_depth);
    alert[4] = judge_one("failed_operations", (double)n->failed_last_hour,
                         (double)rules->failed_last_hour);
    alert[5] = judge_finding("dead_nodes", r, "unreachable_nodes", rules->dead_nodes,
                             "nodes of sharded tables do not answer");
    alert[6] = judge_finding("lost_copies", r, "under_replicated", rules->lost_copies,
                             "shards have fewer copies than they should");
    alert[7] = judge_finding("lost_archives", r, "damaged_archives", rules->lost_archives,
                             "operations have a damaged or missing archive");
    (void)snprintf(alert[0].text, sizeof alert[0].text,
                   "%" PRIu64 " of %" PRIu64 " rollbacks of the last 24 hours met a step that "
                   "could not be undone at once (limit %.1f %%)",
                   n->rollbacks_failed, n->rollbacks, rules->rollback_failure_rate * 100);
    (void)snprintf(alert[1].text, sizeof alert[1].text,
                   "longest time without progress: %s (limit %s)",
                   idle_ms == 0 ? "none is stuck" : dr_human_ms(idle_ms, idle, sizeof idle),
                   dr_human_ms(rules->stuck_ms, limit, sizeof limit));
    (void)snprintf(alert[2].text, sizeof alert[2].text,
                   "%" PRIu64 " resources are left over (limit %" PRIu64 ")", r->orphans,
                   rules->orphans);
    (void)snprintf(alert[3].text, sizeof alert[3].text,
                   "%" PRIu64 " steps are waiting or running (limit %" PRIu64 ")", n->depth,
                   rules->queue_depth);
    (void)snprintf(alert[4].text, sizeof alert[4].text,
                   "%" PRIu64 " operations failed within the last hour (limit %" PRIu64 ")",
                   n->failed_last_hour, rules->failed_last_hour);
    for (int i = 0; i < POLICY_ALERTS; i++) {
        const bool is_file = i == 0;
        alert[FIRST_POLICY_ALERT + i] =
            judge_named(policy_alerts[i].name, is_file ? "error" : "policy", policy_alerts[i].text,
                        r, is_file ? rules->policies > 0 : rules->policies);
    }
    alert[HOLD_ALERT + 1] =
        judge_finding("overdue_erasures", r, "overdue_erasures", 1,
                      "erasures are overdue, or have an outside party that is late");
    alert[HOLD_ALERT] = judge_named("shrunken_holds", "hold", "legal holds have lost items", r, 1);
    const struct dr_alert uncounted =
        judge_named("uncounted_holds", "hold", "legal holds could not be counted", r, 1);
    if (uncounted.is_firing) {
        doubt_unless_firing(&alert[HOLD_ALERT], uncounted.text);
    }
    if (judge_finding("", r, "unreachable_archives", 1, "").is_firing) {
        doubt_unless_firing(&alert[7], "the archives in a bucket could not be checked");
    }
    if (r->lacks_tables) {
        doubt_unless_firing(&alert[2], "the nodes of sharded tables were not checked");
        doubt_unless_firing(&alert[6], "the nodes of sharded tables were not checked");
    }
}

/* --- Prometheus --------------------------------------------------------------------------------
 */

static void add_rule(struct dr_str *out, const char *name, const char *expr, const char *severity,
                     const char *summary)
{
    dr_str_addf(out,
                "      - alert: %s\n"
                "        expr: %s\n"
                "        labels:\n"
                "          severity: %s\n"
                "        annotations:\n"
                "          summary: \"%s\"\n",
                name, expr, severity, summary);
}

void dr_alerts_prometheus(const struct dr_alert_rules *rules, struct dr_str *out)
{
    char expr[256];
    char text[256];
    char ms[32];
    dr_str_add(out, "# Rules for Prometheus over the metrics of drover serve, made by: drover "
                    "alerts rules\n"
                    "groups:\n"
                    "  - name: drover\n"
                    "    rules:\n");
    if (rules->rollback_failure_rate > 0) {
        (void)snprintf(expr, sizeof expr,
                       "increase(drover_rollback_failures_total[24h]) / "
                       "increase(drover_rollbacks_total[24h]) > %g and "
                       "increase(drover_rollbacks_total[24h]) >= %" PRIu64,
                       rules->rollback_failure_rate, rollbacks_min);
        (void)snprintf(text, sizeof text, "More than %g %% of the rollbacks of a day failed",
                       rules->rollback_failure_rate * 100);
        add_rule(out, "DroverRollbackFailureRate", expr, "critical", text);
    }
    if (rules->stuck_ms > 0) {
        (void)snprintf(text, sizeof text, "An operation has made no progress for %s",
                       dr_human_ms(rules->stuck_ms, ms, sizeof ms));
        add_rule(out, "DroverStuckOperations", "drover_stuck_operations > 0", "critical", text);
    }
    if (rules->orphans > 0) {
        (void)snprintf(expr, sizeof expr, "drover_orphans > %" PRIu64, rules->orphans);
        add_rule(out, "DroverOrphanedResources", expr, "warning",
                 "Resources are left over on the nodes of sharded tables");
    }
    if (rules->queue_depth > 0) {
        (void)snprintf(expr, sizeof expr, "drover_queue_depth > %" PRIu64, rules->queue_depth);
        add_rule(out, "DroverQueueDepth", expr, "warning", "Many steps are waiting in the queue");
    }
    if (rules->failed_last_hour > 0) {
        (void)snprintf(expr, sizeof expr, "drover_failed_last_hour > %" PRIu64,
                       rules->failed_last_hour);
        add_rule(out, "DroverFailedOperations", expr, "critical",
                 "Many operations failed within an hour");
    }
    if (rules->dead_nodes > 0) {
        add_rule(out, "DroverDeadNodes", "drover_alert_firing{alert=\"dead_nodes\"} > 0",
                 "critical", "A node of a sharded table does not answer");
    }
    if (rules->lost_copies > 0) {
        add_rule(out, "DroverLostCopies", "drover_alert_firing{alert=\"lost_copies\"} > 0",
                 "critical", "Shards have fewer copies than they should");
    }
    if (rules->lost_archives > 0) {
        add_rule(out, "DroverLostArchives", "drover_alert_firing{alert=\"lost_archives\"} > 0",
                 "critical", "The archive of an operation is damaged or missing");
    }
    add_rule(out, "DroverOverdueErasures", "drover_alert_firing{alert=\"overdue_erasures\"} > 0",
             "critical", "An erasure or its outside party is overdue");
    add_rule(out, "DroverShrunkenHolds", "drover_shrunken_holds > 0", "critical",
             "A legal hold has lost items");
    for (int i = 0; rules->policies > 0 && i < POLICY_ALERTS; i++) {
        const struct policy_alert *p = &policy_alerts[i];
        (void)snprintf(expr, sizeof expr, "%s > 0", p->metric);
        add_rule(out, p->rule, expr, p->severity, p->summary);
    }
}
