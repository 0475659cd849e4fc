/* SPDX-License-Identifier: Apache-2.0 */
/* What the policies have done: the report for an auditor, and the figures of the page's charts.
 * docs/guides/policies.md describes the JSON. Any thread. Calls block for the queue. */
#pragma once

#include "management/policy/policy.h"

constexpr int DR_POLICY_REPORT_DAYS = 30;
constexpr int DR_POLICY_DAYS_MAX = 400;

/* dr_policy_list, with "keeps" and "selects" for each policy: its rule in words. */
DR_MUST enum dr_code dr_policy_list_explained(struct dr_queue *q, json_t **out, struct dr_err *err);

/* `from` and `to` are dates as a user wrote them, or NULL. DR_INPUT for a wrong period. Settles
 * first, like dr_policy_list. */
DR_MUST enum dr_code dr_policy_report(struct dr_queue *q, const char *from, const char *to,
                                      json_t **out, struct dr_err *err);
/* An HTML page to print. It has no script and loads nothing. Pure. */
void dr_policy_report_page(const json_t *report, struct dr_str *out);

struct dr_policy_days_query {
    const char *name;     /* NULL: all policies */
    uint32_t count;       /* 1 to DR_POLICY_DAYS_MAX; the last one is today */
    int32_t east_minutes; /* of the zone in which days begin */
};
/* {"days": [{"day", "runs", "failed", "items", "backlog"}]}, the oldest first. DR_NOT_FOUND for an
 * unknown name. Only reads. */
DR_MUST enum dr_code dr_policy_days(struct dr_queue *q, const struct dr_policy_days_query *query,
                                    json_t **out, struct dr_err *err);
