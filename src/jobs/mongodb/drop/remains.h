/* SPDX-License-Identifier: Apache-2.0 */
/* What deleting documents leaves behind: orphans, disk space, collections that allow no deletes. */
#pragma once

#include "engine/plan/walk.h"

/* Adds notes about all of these, and steps that remove orphans. Call it after dr_walk_add_steps. */
void dr_mongodb_plan_remains(struct dr_plan *p, struct dr_walk *walks, uint32_t count);
