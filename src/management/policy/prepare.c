/* SPDX-License-Identifier: Apache-2.0 */
/* Plans the job of a policy. Any thread. */
#include "engine/job/refusals.h"
#include "management/policy/policy_private.h"

enum dr_code dr_policy_plan_parsed(const struct dr_job_rules *rules,
                                   const struct dr_context *context, struct dr_prepared *p,
                                   enum dr_error_source *error_source_out, struct dr_err *err)
{
    p->request->is_policy = true;
    return dr_job_plan(rules, context, p, error_source_out, err);
}

enum dr_code dr_policy_prepare(const struct dr_job_rules *rules, const struct dr_context *context,
                               json_t *job, bool is_dry_run, struct dr_prepared *out,
                               enum dr_error_source *error_source_out, struct dr_err *err)
{
    *error_source_out = DR_AT_NOTHING;
    DR_TRY(dr_job_parse(rules, job, "policy", out, err));
    out->request->is_dry_run = is_dry_run;
    const enum dr_code rc = dr_policy_plan_parsed(rules, context, out, error_source_out, err);
    if (rc != DR_OK) {
        out->refusals = dr_refusals_collect(rules, context, out, err);
        dr_refusals_append(out->refusals, err);
    } else if (is_dry_run) {
        dr_refusals_predict(rules, context, out);
    }
    return rc;
}
