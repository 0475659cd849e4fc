/* SPDX-License-Identifier: Apache-2.0 */
/* The step that brings a cold tier up to date. Its command is {"tier": the job's keys}. Pure. */
#pragma once

#include "engine/plan/plan.h"

constexpr int DR_STAGE_TIER = 19; /* after the stages of every kind, and before DR_STAGE_RECLAIM */

#define DR_PLAN_TIER_CLEANUP "{\"tier\":{}}"

bool dr_plan_is_tier_command(const char *command);
/* Call it after all steps that delete or restore rows. Adds nothing to a plan without steps. */
void dr_plan_add_tier_step(struct dr_plan *p, const char *place);
