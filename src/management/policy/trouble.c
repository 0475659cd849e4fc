/* SPDX-License-Identifier: Apache-2.0 */
/* What monitoring learns about policies: their troubles, and metrics. Any thread. */
#include "base/instant.h"
#include "management/policy/policy_private.h"

bool dr_policy_has_trouble(const json_t *policy, enum dr_policy_trouble trouble)
{
    const bool is_failed =
        dr_json_has_text(json_object_get(policy, "last_run"), "status", "failed");
    switch (trouble) {
    case DR_POLICY_FAILED:
        return is_failed && !dr_json_has_text(policy, "state", "disabled");
    case DR_POLICY_SILENT:
        return dr_json_get_flag(policy, "silent");
    case DR_POLICY_OVERDUE:
        return dr_json_get_flag(policy, "overdue");
    case DR_POLICY_BEHIND:
        return json_is_string(json_object_get(policy, "falling_behind"));
    case DR_POLICY_WAITING:
        return json_is_object(json_object_get(policy, "approval")) &&
               !dr_json_has_text(json_object_get(policy, "approval"), "cause", POLICY_UNCHECKED) &&
               !dr_json_has_text(policy, "state", "disabled");
    case DR_POLICY_SUSPENDED:
        return dr_json_has_text(policy, "state", "suspended");
    case DR_POLICY_IS_PAUSED:
        break;
    }
    return dr_json_has_text(policy, "state", "paused");
}

static const struct gauge {
    const char *name, *help;
    const char *key; /* NULL: 1 for a policy with the trouble */
    bool is_of_run;
    enum dr_policy_trouble trouble;
} gauges[] = {
    {"last_success_time_seconds", "End of the last successful run, in seconds since 1970.",
     .key = "last_success_at"},
    {"next_run_time_seconds", "Next due time, in seconds since 1970.", .key = "next_run_at"},
    {"last_run_items", "Items that the last run has deleted.", .key = "items", .is_of_run = true},
    {"last_run_planned_items", "Items that were due at the last run.", .key = "planned",
     .is_of_run = true},
    {"held_items", "Items that legal holds kept from the last run.", .key = "held",
     .is_of_run = true},
    {"overdue_seconds", "How long the oldest remaining item has been due.",
     .key = "overdue_seconds"},
    {"failed", "1 if the plan of the last run failed.", .trouble = DR_POLICY_FAILED},
    {"silent", "1 after too long a time without success.", .trouble = DR_POLICY_SILENT},
    {"overdue", "1 if items have been due for too long.", .trouble = DR_POLICY_OVERDUE},
    {"lagging", "1 if items become due faster than they are done.", .trouble = DR_POLICY_BEHIND},
    {"waiting", "1 while a run or an edit waits for approval.", .trouble = DR_POLICY_WAITING},
    {"suspended", "1 after a rollback or a restore, until it is resumed.",
     .trouble = DR_POLICY_SUSPENDED},
    {"paused", "1 while a person has paused it.", .trouble = DR_POLICY_IS_PAUSED},
};

/* False if the policy has no such value yet. */
static bool value_of(const struct gauge *g, const json_t *policy, int64_t *out)
{
    if (g->key == nullptr) {
        *out = dr_policy_has_trouble(policy, g->trouble);
        return true;
    }
    const json_t *value =
        json_object_get(g->is_of_run ? json_object_get(policy, "last_run") : policy, g->key);
    if (json_is_string(value) && dr_parse_instant(json_string_value(value), out)) {
        *out /= 1000;
        return true;
    }
    *out = json_integer_value(value);
    return json_is_integer(value);
}

static void add_head(struct dr_str *out, const char *prefix, const char *name, const char *help)
{
    dr_str_addf(out, "# HELP %s%s %s\n# TYPE %s%s gauge\n", prefix, name, help, prefix, name);
}

/* They are written here and not through obs/metrics.h, whose series are few and never removed. */
void dr_policy_metrics(struct dr_queue *q, struct dr_str *out)
{
    DR_AUTO(json) json_t *all = nullptr;
    if (dr_policy_list(q, &all, nullptr) != DR_OK) {
        return;
    }
    const json_t *list = json_object_get(all, "policies");
    add_head(out, "", "drover_policies", "Retention policies.");
    dr_str_addf(out, "drover_policies %zu\n", json_array_size(list));
    add_head(out, "", "drover_policy_file_wrong", "1 while the policy file cannot be used.");
    dr_str_addf(out, "drover_policy_file_wrong %d\n",
                json_is_string(json_object_get(json_object_get(all, "file"), "error")));
    for (size_t k = 0; json_array_size(list) > 0 && k < sizeof gauges / sizeof gauges[0]; k++) {
        add_head(out, "drover_policy_", gauges[k].name, gauges[k].help);
        DR_JSON_EACH (policy, list) {
            int64_t value = 0;
            if (!value_of(&gauges[k], policy, &value)) {
                continue;
            }
            dr_str_addf(out, "drover_policy_%s{policy=\"", gauges[k].name);
            for (const char *c = dr_json_get_text(policy, "name"); *c != '\0'; c++) {
                dr_str_add(out, *c == '"' || *c == '\\' ? "\\" : "");
                dr_str_addc(out, *c);
            }
            dr_str_addf(out, "\"} %lld\n", (long long)value);
        }
    }
}
