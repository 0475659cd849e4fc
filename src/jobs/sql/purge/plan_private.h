/* SPDX-License-Identifier: Apache-2.0 */
/* What plan.c calls in plan_table.c. */
#pragma once

#include "engine/plan/walk.h"

/* For the modes "truncate" and "drop". Adds the commands to the plan, and fills `part`. Pure. */
DR_MUST enum dr_code dr_sql_purge_plan_table(struct dr_plan *p, const struct dr_collection *c,
                                             struct dr_plan_part *part, struct dr_err *err);
