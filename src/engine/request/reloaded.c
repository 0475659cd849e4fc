/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps the latest rules for jobs. Any thread. */
#include "engine/request/reloaded.h"

#include <stddef.h>

static const struct dr_job_rules *_Atomic latest;

void dr_job_rules_replace(const struct dr_job_rules *rules)
{
    latest = rules;
}

const struct dr_job_rules *dr_job_rules_now(const struct dr_job_rules *at_start)
{
    return latest != nullptr ? latest : at_start;
}
