/* SPDX-License-Identifier: Apache-2.0 */
/* Tells from the form of a job whether time decides what it selects. Pure. */
#pragma once

#include "engine/request/request.h"

/* Whether the job's SQL expression names the current date or time. */
bool dr_plan_reads_clock(const struct dr_request *r);
/* Whether the job has a limit in time that is not in the future, and no other condition. False when
 * in doubt. Names of keys or objects count as its table, not as a condition. */
bool dr_plan_selects_only_by_time(const struct dr_request *r);
