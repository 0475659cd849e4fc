/* SPDX-License-Identifier: Apache-2.0 */
/* What plan.c calls in plan_table.c. */
#pragma once

#include "engine/plan/walk.h"

/* For the modes "truncate" and "drop". Adds the commands, scope and warnings to the plan, and fills
 * `part`. Refuses a table that cannot be removed whole. Connects to nothing. */
DR_MUST enum dr_code dr_sql_purge_plan_table(struct dr_plan *p, const struct dr_collection *c,
                                             struct dr_plan_part *part, struct dr_err *err);
