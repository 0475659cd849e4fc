/* SPDX-License-Identifier: Apache-2.0 */
/* The findings about retention policies. Any thread. */
#include "base/json_build.h"
#include "management/health_private.h"
#include "management/policy/policy.h"

static const struct topic {
    enum dr_policy_trouble trouble;
    bool is_issue;
    const char *type;
    const char *part, *key; /* of the policy, for the details; without a part, its own key */
    const char *advice;
} topics[] = {
    {DR_POLICY_FAILED, true, "failed_policies", "last_run", "reason",
     "drover policy plan POLICY shows whether the cause is gone, and drover policy run POLICY "
     "tries again"},
    {DR_POLICY_SILENT, true, "silent_policies", nullptr, "last_success_at",
     "see drover policy list; a daemon must run, or drover policy run --due from cron"},
    {DR_POLICY_OVERDUE, true, "overdue_policies", nullptr, "oldest_overdue",
     "see drover policy runs POLICY; it may need a longer run_time or a higher rate"},
    {DR_POLICY_BEHIND, false, "lagging_policies", nullptr, "falling_behind",
     "see drover policy list"},
    {DR_POLICY_WAITING, false, "waiting_policies", "approval", "reason",
     "drover policy approve POLICY shows what it waits for"},
    {DR_POLICY_SUSPENDED, false, "suspended_policies", nullptr, "reason",
     "check with drover policy plan POLICY, then drover policy resume POLICY"},
};

static json_t *details_of(const struct topic *t, const json_t *policies)
{
    json_t *details = json_array();
    DR_JSON_EACH (p, policies) {
        const json_t *part = t->part != nullptr ? json_object_get(p, t->part) : p;
        if (dr_policy_has_trouble(p, t->trouble)) {
            dr_json_push(&details, json_pack("{s:O, s:O?}", "policy", json_object_get(p, "name"),
                                             t->key, json_object_get(part, t->key)));
        }
    }
    return details;
}

enum dr_code dr_findings_of_policies(struct dr_queue *q, struct dr_health_report *r,
                                     struct dr_err *err)
{
    DR_AUTO(json) json_t *all = nullptr;
    DR_TRY(dr_policy_list(q, &all, err));
    json_t *file = json_object_get(all, "file");
    if (json_is_string(json_object_get(file, "error"))) {
        DR_TRY(dr_finding_add(r, "wrong_policy_file", true, 1, json_pack("[O]", file),
                              "drover policy check lists the mistakes; until they are corrected, a "
                              "daemon starts no run",
                              err));
    }
    for (size_t i = 0; i < sizeof topics / sizeof topics[0]; i++) {
        json_t *details = details_of(&topics[i], json_object_get(all, "policies"));
        DR_TRY(dr_finding_add(r, topics[i].type, topics[i].is_issue, json_array_size(details),
                              details, topics[i].advice, err));
    }
    return DR_OK;
}
