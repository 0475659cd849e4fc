/* SPDX-License-Identifier: Apache-2.0 */
/* The guard against taking every item of a collection. Pure. */
#pragma once

#include "engine/plan/builder.h"

/* In a stored summary: {COLLECTION: {"items": selected, "total": all}}. */
#define DR_PLAN_SHARES_KEY "shares"
/* In a stored summary, if there are any: the collections that the job empties, and usually does
 * not. */
#define DR_PLAN_EMPTIED_KEY "emptied"

/* Whether the job may take what it selects of `c`: only a part, or all of it for a reason that
 * whole.c accepts. Call it for every collection from which a job selects, also if it selects few,
 * because it records the share in the plan. It warns if taking all is unusual. */
bool dr_plan_accept_share(const struct dr_plan *p, const struct dr_collection *c);
/* What a refusal can add about the job's earlier runs: a sentence after ". ", or "". */
const char *dr_plan_earlier_shares_text(const struct dr_plan *p, const struct dr_collection *c);
/* Whether an earlier run may have left the collection empty. */
bool dr_plan_may_find_none(const struct dr_plan *p);
