/* SPDX-License-Identifier: Apache-2.0 */
/* The scope of a "redis.purge-stats" plan in words. */
#ifndef DR_JOBS_REDIS_STATS_SCOPE_PRIVATE_H
#define DR_JOBS_REDIS_STATS_SCOPE_PRIVATE_H

#include "engine/plan/plan_private.h"
#include "jobs/redis_stats/keyseq.h"

/* Adds what `seq` selects to the plan's scope. Fails only when memory is short. */
DR_MUST enum dr_code dr_stats_add_scope(struct dr_plan *p, const struct dr_keyseq *seq,
                                        struct dr_err *err);

#endif
