/* SPDX-License-Identifier: Apache-2.0 */
/* Plans the job of a policy. Any thread. */
#include "care/policy/policy_private.h"
#include "engine/job/job.h"
#include "engine/job/refusals.h"

enum dr_code dr_policy_plan_parsed(const struct dr_job_rules *rules,
                                   const struct dr_context *context, struct dr_prepared *p,
                                   enum dr_error_source *place_out, struct dr_err *err)
{
    p->request->is_policy = true;
    return dr_job_plan(rules, context, p, place_out, err);
}

enum dr_code dr_policy_prepare(const struct dr_job_rules *rules, const struct dr_context *context,
                               json_t *job, bool is_dry_run, struct dr_prepared *out,
                               enum dr_error_source *place_out, struct dr_err *err)
{
    *place_out = DR_AT_NOTHING;
    DR_TRY(dr_job_parse(rules, job, "policy", out, err));
    out->request->is_dry_run = is_dry_run;
    const enum dr_code rc = dr_policy_plan_parsed(rules, context, out, place_out, err);
    if (rc != DR_OK) {
        DR_AUTO(json) json_t *refusals = dr_refusals_collect(rules, context, out, err);
        dr_refusals_append(refusals, err);
    } else if (is_dry_run) {
        dr_refusals_foresee(rules, context, out);
    }
    return rc;
}
