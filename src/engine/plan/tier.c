/* SPDX-License-Identifier: Apache-2.0 */
/* Plans the writing of a tier's files as a step, so that the operation is not done without them.
 * Pure. */
#include "engine/plan/tier.h"

#include "archive/tier/settings.h"
#include "base/json_scan.h"
#include "engine/plan/builder.h"

bool dr_plan_is_tier_command(const char *command)
{
    return dr_json_scan_has_key(command, "tier");
}

void dr_plan_add_tier_step(struct dr_plan *p, const char *place)
{
    if (p->step_count == 0) {
        return;
    }
    const struct dr_plan_step step = {
        .kind = DR_STEP_COMMAND,
        .node = "main",
        .stage = DR_STAGE_TIER,
        .query =
            dr_plan_json_text(p, json_pack("{s:o}", "tier", dr_tier_copy_keys(p->request->json))),
        .rollback_query = DR_PLAN_UNDO_NOTHING,
        .is_estimate_known = true,
        .title = "update the cold tier"};
    p->tier_place = dr_plan_text(p, "%s", place);
    p->tier_step = dr_plan_add_step(p, &step);
}
