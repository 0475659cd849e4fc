/* SPDX-License-Identifier: Apache-2.0 */
/* Describes the kind "redis.purge-stats" to the rest of drover. */
#include "jobs/redis/stats/kind.h"

#include <text/jobs/redis/stats/schema.yaml.h>

#include "engine/option.h"

static const struct dr_option keys[] = {
    {.key = "layout", .traits = DR_KEY_SELECTS},
    {.key = "deletejobdef", .traits = DR_KEY_PLAIN},
    {.key = "must_exist", .traits = DR_KEY_PLAIN},
    {0},
};

extern const struct dr_form dr_redis_stats_form; /* options.c */

const struct dr_kind dr_redis_stats_kind = {
    .name = "redis.purge-stats",
    .schema = schema_yaml,
    .summary = "Erase the statistics of services from Redis",
    .say = {"erase", "erases", "erased", "keys"},
    .policy = {.engines = "redis", .keys = "services marked zero_values"},
    .form = &dr_redis_stats_form,
    .keys = keys,
    .file_key = "log_deleted",
    .has_own_database = true,
    .needs_spec = true,
    .details_bytes = sizeof(struct dr_redis_stats),
    .parse = dr_redis_stats_parse,
    .guard = dr_redis_stats_guard,
    .resolve = dr_redis_stats_resolve,
    .plan = dr_redis_stats_plan,
};
