/* SPDX-License-Identifier: Apache-2.0 */
/* The policy file. Reading it needs neither the queue nor a store. Any thread; a set does not
 * change after it is loaded. */
#pragma once

#include "base/cron.h"
#include "engine/request/request.h"
#include "management/policy/policy.h"

constexpr uint64_t DR_POLICY_BY_SCHEDULE = UINT64_MAX;

struct dr_policy {
    const char *name;
    json_t *keys;     /* with the file's defaults; they may hold passwords */
    const char *text; /* the same without passwords, as it is stored */
    const char *job;  /* likewise its job; "" if the URL of its store is not known here */
    struct dr_cron cron;
    const struct dr_zone *zone;
    bool is_enabled;
    double approve_factor; /* 0: the size of a run never needs an approval */
    uint64_t approve_above;
    uint64_t alert_after_ms, overdue_after_ms; /* 0: never; or DR_POLICY_BY_SCHEDULE */
    uint64_t plan_ms, run_ms;
};

struct dr_policy_set {
    struct dr_arena *arena;
    const char *path; /* absolute */
    dr_wall_ms changed_at;
    struct dr_policy *at; /* by name */
    size_t count, room;
    struct dr_zone **zone;
    size_t zone_count, zone_room;
};

/* The file to use in a data folder; it need not exist. Free it with dr_free. */
char *dr_policy_default_path(const char *data_dir);
/* Reads and checks the whole file. DR_NOT_FOUND if there is none. DR_INPUT has the first mistake,
 * and `mistakes` (an array, or NULL) gets {"file", "line", "policy", "message"} for each. */
DR_MUST enum dr_code dr_policy_load(const char *path, const struct dr_job_rules *rules,
                                    json_t *mistakes, struct dr_policy_set **out,
                                    struct dr_err *err);
void dr_policy_set_destroy(struct dr_policy_set *set);
DR_DEFINE_AUTO(policy_set, struct dr_policy_set *, dr_policy_set_destroy)

const struct dr_policy *dr_policy_find(const struct dr_policy_set *set, const char *name);
/* The job, with its kind, for dr_job_prepare. It shares nothing with the policy. */
DR_MUST enum dr_code dr_policy_job(const struct dr_policy *p, json_t **out, struct dr_err *err);
