/* SPDX-License-Identifier: Apache-2.0 */
/* Describes Redis and Valkey. Pure. */
#include "store/description.h"

#include "adapters/redis/redis_store.h"

extern const struct dr_store_holds dr_redis_holds;
static const struct dr_store_exemption exemptions[] = {
    {"filters indexes", "keys have no fields"},
    {"collections drops chunks epochs", "a database is one keyspace; moved slots are followed"},
    {0}};

const struct dr_store_description dr_redis_description = {
    .name = "redis",
    .title = "Redis",
    .exemptions = exemptions,
    .url = {"redis rediss valkey valkeys", ":6379", .has_raw_password = true},
    .nouns = {"keyspace", "KEYSPACE", "keys"},
    .holds = &dr_redis_holds,
#ifdef DROVER_STORE_REDIS
    .ops = dr_store_redis_ops,
#endif
};
