/* SPDX-License-Identifier: Apache-2.0 */
/* Describes Redis and Valkey. Pure. */
#include "store/description.h"

#include <text/adapters/redis/description/parameters.txt.h>

#include "adapters/redis/redis_store.h"

extern const struct dr_store_subject dr_redis_subject;
extern const struct dr_store_holds dr_redis_holds;
extern const struct rows_decoder rows_redis_decoder;

static const struct dr_store_exemption exemptions[] = {
    {"filters indexes", "keys have no fields"},
    {"collections drops chunks epochs", "a database is one keyspace; moved slots are followed"},
    {"nodes", "any name means the URL's only server, whose address may change"},
    {"exact-cursors", "SCAN resumes only at the start of a page"},
    {"exact-bytes", "the size of a small value is known only after reading it"},
    {"selective-probes", "only the script that deletes checks the conditions again"},
    {}};

const struct dr_store_description dr_redis_description = {
    .name = "redis",
    .title = "Redis",
    .exemptions = exemptions,
    .url = {"redis rediss valkey valkeys", ":6379", .has_raw_password = true},
    .nouns = {"keyspace", "KEYSPACE", "keys"},
    .holds = &dr_redis_holds,
    .subject = &dr_redis_subject,
    .rank = 3,
    .url_access = parameters_txt,
    .example_url = "redis://host.invalid",
    .identity = {.lasting = "redis:"},
    .restore =
        {.into_advice =
             "Redis has no tables; name another database with --url, such as redis://host/1"},
    .outline = DR_OUTLINE_PREFIXES,
    .decoder = &rows_redis_decoder,
#ifdef DROVER_STORE_REDIS
    .ops = dr_store_redis_ops,
#endif
};
