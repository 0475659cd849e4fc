/* SPDX-License-Identifier: Apache-2.0 */
/* Everything that a plan would refuse, found in one attempt. Runs on the planning thread. */
#pragma once

#include "engine/job/job.h"

/* Call it when dr_job_plan has failed with `first`; it closes the session of `p` unless that has a
 * plan. Returns NULL unless a key of the job lifts that refusal, and otherwise [{"code", "message",
 * "key", "consequence"}]. The last one has null for its key if no key lifts it. One has a "kind" if
 * its key needs that kind of job. Only reads; blocks for one dry run for each key. */
json_t *dr_refusals_collect(const struct dr_job_rules *rules, const struct dr_context *context,
                            struct dr_prepared *p, const struct dr_err *first);
/* The form for DR_CONSENT_LISTED. None has a key; each has "accept", a name or null, and "warning",
 * which is true if it needs no action. */
json_t *dr_refusals_list(const struct dr_warnings *warnings);
bool dr_refusals_are_listed(const json_t *refusals);
/* If all that the plan of `p` selects stays because of children, warns of what else the job with
 * children would need. Blocks like dr_refusals_collect. */
void dr_refusals_predict(const struct dr_job_rules *rules, const struct dr_context *context,
                         struct dr_prepared *p);
/* Appends the others to the message, as far as they fit. `refusals` may be NULL. */
void dr_refusals_append(const json_t *refusals, struct dr_err *err);
