/* SPDX-License-Identifier: Apache-2.0 */
/* Everything that a plan would refuse, found in one attempt. Runs on the planning thread. */
#pragma once

#include "base/str.h"
#include "engine/job/job.h"

/* Call it when dr_job_plan has failed with `first`; it may close the session of `p` unless that has
 * a plan, and add `first` to the request's causes. Returns NULL if `first` is the only cause and no
 * key of the job lifts it. Otherwise returns [{"code", "message", "key", "consequence"}], which
 * starts with `first`. What no key lifts has null for its key, and is the first or the last.
 * Open
 * decisions follow in the listed form. "others" lists the further causes of a refusal, if any. One
 * has a "kind" if its key needs that kind of job. Blocks for up to two dry runs of dr_job_plan for
 * each key. `first` gets the cited keys of all causes. If it has no withheld text, it gets that of
 * a further cause, whose message dr_refusals_append will add to it. */
json_t *dr_refusals_collect(const struct dr_job_rules *rules, const struct dr_context *context,
                            struct dr_prepared *p, struct dr_err *first);
/* The form for DR_CONSENT_LISTED. None has a key; each has "accept", a name or null, and "warning",
 * which is true if it needs no action. */
json_t *dr_refusals_list(const struct dr_warnings *warnings);
bool dr_refusals_are_listed(const json_t *refusals);
/* If all that the plan of `p` selects stays because of children, warns of what else the job with
 * children would need. Blocks like dr_refusals_collect. The warning and a cause go into
 * p->request. */
void dr_refusals_predict(const struct dr_job_rules *rules, const struct dr_context *context,
                         struct dr_prepared *p);
/* All of them as one paragraph, however long. Not for the listed form. */
void dr_refusals_print(const json_t *refusals, struct dr_str *out);
/* Appends the others to the message, as far as they fit. `refusals` may be NULL. */
void dr_refusals_append(const json_t *refusals, struct dr_err *err);
