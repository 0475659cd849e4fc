/* SPDX-License-Identifier: Apache-2.0 */
/* Describes the kinds "redis.purge" and "redis.expire" to the rest of drover. */
#include "jobs/redis/purge/kind.h"

#include <text/jobs/redis/purge/schema.yaml.h>

static const struct dr_option keys[] = {
    {.key = "keys", .traits = DR_KEY_PLAIN, .safe_edit = DR_EDIT_FEWER_ITEMS},
    {.key = "listed_keys", .shown = 1},
    {0},
};

#define COMMON                                                                                     \
    .has_own_database = true, .needs_spec = true, .details_bytes = sizeof(struct dr_redis_purge),  \
    .parse = dr_redis_purge_parse, .guard = dr_redis_purge_guard, .survey = dr_redis_purge_survey, \
    .resolve = dr_redis_purge_resolve, .plan = dr_redis_purge_plan

const struct dr_kind dr_redis_purge_kind = {
    .name = "redis.purge",
    .schema = schema_yaml,
    .summary = "Erase Redis keys by pattern, type, expiry, idle time or size",
    .say = {"erase", "erases", "erased", "keys"},
    .policy = {.engines = "redis"},
    .form = &dr_redis_purge_form,
    .keys = keys,
    COMMON,
};

const struct dr_kind dr_redis_expire_kind = {
    .name = "redis.expire",
    .schema = schema_yaml,
    .summary = "Give Redis keys an expiry, spread over time",
    .say = {"expire", "sets an expiry on", "set to expire", "keys"},
    .policy = {.engines = "redis", .keys = "expire"},
    .like = &dr_redis_purge_kind,
    COMMON,
};
