/* SPDX-License-Identifier: Apache-2.0 */
/* The table of findings and alerts. Parses the thresholds, compares them with a health report, and
 * writes them as Prometheus rules. Pure; any thread. */
#include <assert.h>
#include <inttypes.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>

#include "management/health_private.h"

constexpr int COUNT_MAX = 1000000000;

static const double rate_default = 0.05;
static const uint64_t half_hour_ms = 30ULL * 60 * 1000;
static const uint64_t hour_ms = 60ULL * 60 * 1000;
static const uint64_t rollbacks_min = 2; /* a rate of fewer is meaningless */

/* An alert with one of the first two fires at its limit, and the others fire above it. */
enum measure { ISSUES, FINDINGS, FAILURE_RATE, IDLE_SECONDS, ORPHANS, DEPTH, FAILED_LAST_HOUR };

#define LIMIT(field) .limit_offset = offsetof(struct dr_alert_rules, field)
#define POLICIES(gauge) FINDINGS, LIMIT(policies), .key = "policy", .metric = gauge

/* Every finding has a row, and one that can be an issue has an alert; dr_finding_add asserts both.
 * Clients may rely on the order, so add new alerts after the others. */
static const struct check {
    const char *finding, *alert, *rule;
    const char *text; /* follows the value */
    enum measure measure;
    bool needs_tables; /* a quiet alert is unknown while the catalog cannot be read */
    bool is_mild, is_of_host;
    size_t limit_offset;     /* of a count in the rules; 0: the limit is 1 */
    const char *text_of_one; /* follows the count 1; NULL for a rate */
    const char *key;         /* of the details that the text names */
    const char *metric;      /* that the rule reads; NULL: drover_alert_firing */
    const char *hidden_by;   /* while this is found, a quiet alert is unknown */
} checks[] = {
    {nullptr, "rollback_failure_rate", "RollbackFailureRate",
     "of the last day's rollbacks met a step that could not be undone at once",
     .measure = FAILURE_RATE},
    {"stuck_operations", "stuck_operations", "StuckOperations",
     "seconds without progress in an operation", IDLE_SECONDS, .metric = "drover_stuck_operations",
     .text_of_one = "second without progress in an operation"},
    {"orphaned_resources", "orphaned_resources", "OrphanedResources", "resources are left over",
     ORPHANS, LIMIT(orphans), .metric = "drover_orphans", .needs_tables = true, .is_mild = true,
     .text_of_one = "resource is left over"},
    {"high_queue_depth", "queue_depth", "QueueDepth", "steps are waiting or running", DEPTH,
     LIMIT(queue_depth), .metric = "drover_queue_depth", .is_mild = true,
     .text_of_one = "step is waiting or running"},
    {nullptr, "failed_operations", "FailedOperations", "operations failed within the last hour",
     FAILED_LAST_HOUR, LIMIT(failed_last_hour), .metric = "drover_failed_last_hour",
     .text_of_one = "operation failed within the last hour"},
    {"unreachable_nodes", "dead_nodes", "DeadNodes", "nodes of sharded tables do not answer",
     FINDINGS, LIMIT(dead_nodes), .text_of_one = "node of a sharded table does not answer"},
    {"under_replicated", "lost_copies", "LostCopies", "shards have fewer copies than they should",
     FINDINGS, LIMIT(lost_copies), .needs_tables = true,
     .text_of_one = "shard has fewer copies than it should"},
    {"damaged_archives", "lost_archives", "LostArchives",
     "operations have a damaged or missing archive", LIMIT(lost_archives),
     .hidden_by = "unreachable_archives",
     .text_of_one = "operation has a damaged or missing archive"},
    {"wrong_policy_file", "wrong_policy_file", "WrongPolicyFile", "policy files cannot be used",
     LIMIT(policy_files), .key = "error", .metric = "drover_policy_file_wrong",
     .text_of_one = "policy file cannot be used"},
    {"failed_policies", "failed_policies", "FailedPolicy", "policies could not be planned",
     POLICIES("drover_policy_failed"), .is_mild = true,
     .text_of_one = "policy could not be planned"},
    {"silent_policies", "silent_policies", "SilentPolicy",
     "policies have had no success for too long", POLICIES("drover_policy_silent"),
     .text_of_one = "policy has had no success for too long"},
    {"overdue_policies", "overdue_policies", "OverduePolicy",
     "policies have items that are long overdue", POLICIES("drover_policy_overdue"),
     .text_of_one = "policy has items that are long overdue"},
    {"waiting_policies", "waiting_policies", "WaitingPolicy", "policies are waiting for approval",
     POLICIES("drover_policy_waiting"), .is_mild = true,
     .text_of_one = "policy is waiting for approval"},
    {"suspended_policies", "suspended_policies", "SuspendedPolicy", "policies are suspended",
     POLICIES("drover_policy_suspended"), .is_mild = true, .text_of_one = "policy is suspended"},
    {"lagging_policies", "lagging_policies", "LaggingPolicy", "policies are falling behind",
     POLICIES("drover_policy_lagging"), .is_mild = true, .text_of_one = "policy is falling behind"},
    {"shrunken_holds", "shrunken_holds", "ShrunkenHolds", "legal holds have lost items",
     .key = "hold", .metric = "drover_shrunken_holds", .hidden_by = "uncounted_holds",
     .text_of_one = "legal hold has lost items"},
    {"overdue_erasures", "overdue_erasures", "OverdueErasures",
     .text = "erasures are overdue, or have an outside party that is late",
     .text_of_one = "erasure is overdue, or has an outside party that is late"},
    {"unreachable_state", "unreachable_state", "UnreachableState", "hosts cannot use the state",
     .key = "error", .is_of_host = true, .text_of_one = "host cannot use the state"},
    {"low_disk_space", "low_disk_space", "LowDiskSpace", "data folders are full", .key = "path",
     .is_of_host = true, .text_of_one = "data folder is full"},
    {"failed_operations", "blocked_operations", "BlockedOperations", "operations are blocked",
     .key = "target", .text_of_one = "operation is blocked"},
    {"rollback_failures", "rollback_failures", "RollbackFailures", "rollbacks are blocked",
     .key = "target", .text_of_one = "rollback is blocked"},
    {"incomplete_rollbacks", "incomplete_rollbacks", "IncompleteRollbacks",
     "rollbacks did not put everything back", .key = "target",
     .text_of_one = "rollback did not put everything back"},
    {"owner_missing", "owner_missing", "OwnerMissing", "operations have no process to run them",
     LIMIT(ownerless), .key = "target", .text_of_one = "operation has no process to run it"},
    {"dead_workers", "dead_workers", "DeadWorkers", "workers or daemons have died and left work",
     .key = "worker", .text_of_one = "worker or daemon has died and left work"},
    {"unreachable_archives", "unreachable_archives", "UnreachableArchives",
     .text = "buckets with archives cannot be read",
     .text_of_one = "bucket with archives cannot be read"},
    {"restored_state", "restored_state", "RestoredState",
     .text = "restored states have lost erasures",
     .text_of_one = "restored state has lost erasures"},
    {"locked_tables", "locked_tables", "LockedTables", "tables are locked by a stopped operation",
     .key = "table", .needs_tables = true, .text_of_one = "table is locked by a stopped operation"},
    {"table_mismatch", "table_mismatch", "TableMismatch", "shards differ from the catalog",
     .hidden_by = "unreachable_nodes", .text_of_one = "shard differs from the catalog"},
    {"non_primary_clusters", "non_primary_clusters", "NonPrimaryClusters",
     "clusters of sharded tables need repair", .hidden_by = "unreachable_nodes",
     .text_of_one = "cluster of a sharded table needs repair"},
    {"unverified_erasures", "unverified_erasures", "UnverifiedErasures",
     "erasures are not verified, and nobody has settled them", FINDINGS, .is_mild = true,
     .text_of_one = "erasure is not verified, and nobody has settled it"},
    {"failed_reload", "failed_reload", "FailedReload", "files could not be reloaded by a daemon",
     .key = "file", .metric = "drover_reload_failed_files",
     .text_of_one = "file could not be reloaded by a daemon"},
    /* These are only warnings. */
    {.finding = "quarantine"},
    {.finding = "cleanup_failing"},
    {.finding = "failing_tiers"},
    {.finding = "overdue_archives"},
    {.finding = "orphaned_archives"},
    {.finding = "outdated_queue"},
    {.finding = "locked_archives"},
    {.finding = "unfinalized_erasures"},
    {.finding = "uncounted_holds"},
    {.finding = "detached_partitions"},
    {.finding = "old_key_versions"},
    {.finding = "open_access"},
    {.finding = "unmatched_protect"},
    {.finding = "waiting_tasks"},
};
constexpr int CHECK_COUNT = sizeof checks / sizeof checks[0];

const char *dr_finding_type_at(size_t n)
{
    for (const struct check *c = checks; c < checks + CHECK_COUNT; c++) {
        if (c->finding != nullptr && n-- == 0) {
            return c->finding;
        }
    }
    return nullptr;
}

bool dr_finding_is_listed(const char *type, bool is_issue)
{
    for (size_t i = 0; i < CHECK_COUNT; i++) {
        const struct check *c = &checks[i];
        assert((c->alert != nullptr && c->rule != nullptr) == (i < DR_ALERT_COUNT));
        if (c->finding != nullptr && strcmp(c->finding, type) == 0) {
            const bool has_threshold = c->measure == ORPHANS || c->measure == DEPTH;
            return !is_issue || (c->alert != nullptr && !has_threshold);
        }
    }
    return false;
}

static const char *severity_of(const struct check *c)
{
    return c->is_mild ? "warning" : "critical";
}

struct dr_alert_labels dr_alert_labels_of(const char *alert)
{
    for (const struct check *c = checks; c < checks + DR_ALERT_COUNT; c++) {
        if (strcmp(c->alert, alert) == 0) {
            return (struct dr_alert_labels){c->rule, severity_of(c)};
        }
    }
    return (struct dr_alert_labels){"Test", "info"};
}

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
                                 .policy_files = 1,
                                 .ownerless = 1,
                                 .repeat_ms = hour_ms};
}

enum dr_code dr_alert_rules_parse(const json_t *j, struct dr_alert_rules *out, struct dr_err *err)
{
    struct dr_jr r;
    dr_alert_rules_default(out);
    if (j == nullptr) {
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
    out->policy_files = out->policies > 0;
    out->ownerless = out->stuck_ms > 0;
    return dr_receivers_read(&r, "alerts", &out->hooks, err);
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

static double value_of(const struct check *c, const struct dr_health_report *r)
{
    const struct dr_queue_facts *n = &r->numbers;
    switch (c->measure) {
    case FAILURE_RATE:
        return n->rollbacks >= rollbacks_min ? (double)n->rollbacks_failed / (double)n->rollbacks
                                             : 0;
    case IDLE_SECONDS:
        return (double)longest_idle_ms(r) / 1000;
    case ORPHANS:
        return (double)r->orphans;
    case DEPTH:
        return (double)n->depth;
    case FAILED_LAST_HOUR:
        return (double)n->failed_last_hour;
    case ISSUES:
    case FINDINGS:
        break;
    }
    return (double)dr_health_count(r, c->finding, c->measure == FINDINGS);
}

static double limit_of(const struct check *c, const struct dr_alert_rules *rules)
{
    uint64_t count = 1;
    if (c->measure == FAILURE_RATE) {
        return rules->rollback_failure_rate;
    }
    if (c->measure == IDLE_SECONDS) {
        return (double)rules->stuck_ms / 1000;
    }
    if (c->limit_offset != 0) {
        memcpy(&count, (const char *)rules + c->limit_offset, sizeof count);
    }
    return (double)count;
}

static const char *text_after(const struct check *c, double value)
{
    const bool is_one = c->text_of_one != nullptr && value > 0.5 && value < 1.5;
    return is_one ? c->text_of_one : c->text;
}

/* Appends the `key` of as many details as fit. */
static void add_names(struct dr_alert *alert, const struct dr_health_report *r, const char *type,
                      const char *key)
{
    char separator = ':';
    for (uint32_t i = 0; key != nullptr && i < r->count; i++) {
        const json_t *details =
            strcmp(r->finding[i].type, type) == 0 ? r->finding[i].details : nullptr;
        DR_JSON_EACH (one, details) {
            const char *name = dr_json_get_text(one, key);
            const size_t used = strlen(alert->text);
            if (name != nullptr && used + strlen(name) + strlen(", ") < sizeof alert->text) {
                (void)snprintf(alert->text + used, sizeof alert->text - used, "%c %s", separator,
                               name);
                separator = ',';
            }
        }
    }
}

/* The finding that kept this check from seeing everything, or NULL. */
static const char *find_obstacle(const struct check *c, const struct dr_health_report *r)
{
    if (dr_health_count(r, "unreachable_state", true) > 0) {
        return "unreachable_state";
    }
    if (c->needs_tables && r->lacks_tables) {
        return "unreachable_nodes";
    }
    return c->hidden_by != nullptr && dr_health_count(r, c->hidden_by, true) > 0 ? c->hidden_by
                                                                                 : nullptr;
}

void dr_alerts_judge(const struct dr_alert_rules *rules, const struct dr_health_report *r,
                     struct dr_alert alert[DR_ALERT_COUNT])
{
    for (int i = 0; i < DR_ALERT_COUNT; i++) {
        const struct check *c = &checks[i];
        const char *obstacle = find_obstacle(c, r);
        struct dr_alert *a = &alert[i];
        *a = (struct dr_alert){.name = c->alert,
                               .is_of_host = c->is_of_host,
                               .value = value_of(c, r),
                               .limit = limit_of(c, rules)};
        a->is_firing =
            a->limit > 0 && (c->measure <= FINDINGS ? a->value >= a->limit : a->value > a->limit);
        a->is_unknown = a->limit > 0 && !a->is_firing && obstacle != nullptr;
        if (a->is_unknown) {
            (void)snprintf(a->text, sizeof a->text, "not checked, because of %s", obstacle);
            add_names(a, r, obstacle, c->key);
        } else if (c->measure <= FINDINGS) {
            (void)snprintf(a->text, sizeof a->text, "%.0f %s", a->value, text_after(c, a->value));
            add_names(a, r, c->finding, a->value > 0 ? c->key : nullptr);
        } else {
            (void)snprintf(a->text, sizeof a->text, "%.*f %s (limit %.10g)",
                           c->measure == FAILURE_RATE ? 2 : 0, a->value, text_after(c, a->value),
                           a->limit);
        }
    }
}

/* --- Prometheus --------------------------------------------------------------------------------
 */

static void add_rule(struct dr_str *out, const struct check *c, double limit)
{
    dr_str_addf(out, "      - alert: Drover%s\n        expr: ", c->rule);
    if (c->measure == FAILURE_RATE) {
        dr_str_addf(out,
                    "increase(drover_rollback_failures_total[24h]) / "
                    "increase(drover_rollbacks_total[24h]) > %g and "
                    "increase(drover_rollbacks_total[24h]) >= %" PRIu64,
                    limit, rollbacks_min);
    } else if (c->metric == nullptr) {
        dr_str_addf(out, "drover_alert_firing{alert=\"%s\"} > 0", c->alert);
    } else { /* up to IDLE_SECONDS, the metric counts findings */
        dr_str_addf(out, "%s > %.0f", c->metric, c->measure <= IDLE_SECONDS ? 0 : limit);
    }
    dr_str_addf(out,
                "\n        labels:\n"
                "          severity: %s\n"
                "        annotations:\n"
                "          summary: \"",
                severity_of(c));
    if (c->measure <= FINDINGS) {
        const bool is_policy = c->limit_offset == offsetof(struct dr_alert_rules, policies);
        dr_str_addf(out, "One or more %s%s\"\n", c->text,
                    is_policy ? ": {{ $labels.policy }}" : "");
    } else {
        dr_str_addf(out, "More than %.10g %s\"\n", limit, c->text);
    }
}

void dr_alerts_prometheus(const struct dr_alert_rules *rules, struct dr_str *out)
{
    /* A daemon cannot report its own absence. The rule needs no name of a scrape job. */
    dr_str_add(out, "# Rules for Prometheus over the metrics of drover serve, made by: drover "
                    "alerts rules\n"
                    "groups:\n"
                    "  - name: drover\n"
                    "    rules:\n"
                    "      - alert: DroverDown\n"
                    "        expr: drover_ready == 0 or (up == 0 and on (job, instance) "
                    "max_over_time(drover_ready[7d])) or absent(drover_ready)\n"
                    "        for: 3m\n"
                    "        labels:\n"
                    "          severity: critical\n"
                    "        annotations:\n"
                    "          summary: \"A daemon is gone or is not ready\"\n");
    for (const struct check *c = checks; c < checks + DR_ALERT_COUNT; c++) {
        if (limit_of(c, rules) > 0) {
            add_rule(out, c, limit_of(c, rules));
        }
    }
}
