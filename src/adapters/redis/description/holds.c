/* SPDX-License-Identifier: Apache-2.0 */
/* Which Redis servers a legal hold applies to. Pure. */
#include "base/url.h"
#include "store/legal_hold.h"

constexpr int REDIS_PORT = 6379;

static uint32_t next_redis_port(struct dr_url_part *hosts)
{
    struct dr_url_part host;
    uint32_t port = REDIS_PORT;
    (void)dr_url_address(dr_url_next(hosts, ','), &host, &port);
    return port;
}

/* After a restart, Redis is known only by the address that was written. */
static bool shares_redis_port(const char *url_a, const char *identity_a, const char *url_b,
                              const char *identity_b)
{
    struct dr_url_part x = dr_url_split(url_a, true).hosts;
    const struct dr_url_part others = dr_url_split(url_b, true).hosts;
    bool is_shared = x.at == nullptr || others.at == nullptr;
    while (!is_shared && x.at != nullptr) {
        const uint32_t port = next_redis_port(&x);
        for (struct dr_url_part y = others; !is_shared && y.at != nullptr;) {
            is_shared = next_redis_port(&y) == port;
        }
    }
    return is_shared;
}

const struct dr_store_holds dr_redis_holds = {"match keys", .has_stable_identity = true,
                                              .may_be_same = shares_redis_port};
