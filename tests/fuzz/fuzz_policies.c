/* SPDX-License-Identifier: Apache-2.0 */
/* Any bytes as the policy file. Each policy is found by its name and has a next time, and what is
 * stored of it is JSON. A file that is refused has a list of mistakes. */
#include "fuzz/harness.h"
#include "management/policy/file.h"

#define NOW_MS INT64_C(1700000000123)

static void check_policy(const struct dr_policy_set *set, const struct dr_policy *p)
{
    struct dr_err err = {};
    json_t *job = nullptr;
    json_t *stored = json_loads(p->text, 0, nullptr);
    must(dr_policy_find(set, p->name) == p && json_is_object(stored));
    must(dr_cron_next(&p->cron, p->zone, NOW_MS) > NOW_MS);
    must(!is_ok(dr_policy_job(p, &job, &err), &err) ||
         json_is_string(json_object_get(job, "kind")));
    json_decref(job);
    json_decref(stored);
}

FUZZ_HARNESS(policies, 300)
{
    static const struct dr_job_rules rules;
    struct dr_policy_set *set = nullptr;
    struct dr_err err = {};
    json_t *mistakes = json_array();
    const enum dr_code rc =
        dr_policy_load(fuzz_write_file(in->data, in->bytes), &rules, mistakes, &set, &err);
    const bool is_read = is_ok(rc, &err);
    must((rc == DR_INPUT) == (json_array_size(mistakes) > 0));
    for (size_t i = 0; is_read && i < set->count; i++) {
        check_policy(set, &set->at[i]);
    }
    dr_policy_set_destroy(set);
    json_decref(mistakes);
    return is_read;
}
