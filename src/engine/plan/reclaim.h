/* SPDX-License-Identifier: Apache-2.0 */
/* The steps of the job key "reclaim". Pure. Their commands are
 *
 *   {"reclaim": "rebuild" or "clean up", "schema", "table", "rows": those that the plan takes} */
#pragma once

#include "engine/plan/plan.h"

constexpr int DR_STAGE_RECLAIM = 20; /* after the stages of every kind */

bool dr_plan_reclaims(const struct dr_plan *p);
bool dr_plan_is_reclaim_command(const char *command);
/* Adds a step for each table that loses rows, or one for an SQLite file. */
void dr_plan_add_reclaim(struct dr_plan *p);
