/* SPDX-License-Identifier: Apache-2.0 */
/* What keeps a guard's verdict from changing with the items of one night. Pure. */
#pragma once

#include "data/warning.h"
#include "engine/plan/builder.h"

/* Whether the job is made to be repeated: it selects by age or by the clock, is a policy, or has
 * run before. A guard that only saves work or time warns such a job, and does not refuse it. */
bool dr_plan_is_nightly(const struct dr_plan *p);
/* Whether its SQL expression may depend on more than the row itself. */
bool dr_plan_reads_other_rows(const struct dr_request *r);
/* The SQL expression of a planned job as it is evaluated, without comments; "" if it has none. */
const char *dr_plan_evaluated_where(const json_t *job);
/* Whether a server would not feel it if a job read the whole collection so many times. */
bool dr_plan_is_scan_light(const struct dr_collection *c, uint64_t times);
/* Says that no index serves the job, unless it allows a scan. `statement` creates one. */
void dr_plan_advise_index(struct dr_plan *p, const char *statement);

/* For a field that no item has. A command that has found it before gives only a hint. */
static inline enum dr_warning_code dr_warning_of_missing_field(const struct dr_request *r)
{
    return r->earlier_items > 0 && !r->is_policy ? DR_WARN_NOT_YET_FOUND : DR_WARN_MISSING_FIELD;
}
