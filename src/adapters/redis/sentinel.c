/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the primary of a Sentinel set, and notices failovers.
 *
 * A replaced primary accepts writes for several more seconds and then discards them, so a change
 * counts only if the sentinels still name that server afterwards. All of them are asked, because
 * only the one that leads a failover knows of it from the start. */
#include <string.h>

#include "adapters/redis/redis_private.h"

struct primary {
    char host[256];
    uint64_t port; /* 0: no sentinel has answered */
    uint64_t epoch;
    bool is_failing_over;
};

static enum dr_code ask_one(struct redis_store *s, struct redis_node *sentinel,
                            struct primary *newest, struct dr_err *err)
{
    const char *words[] = {"SENTINEL", "MASTER", s->option[REDIS_SENTINEL]};
    DR_AUTO(reply) redisReply *reply = nullptr;
    uint64_t port = 0;
    uint64_t epoch = 0;
    DR_TRY(redis_ask(sentinel, &reply, err, 3, words));
    enum dr_code rc = DR_OK;
    if (redis_is_error(reply, "NOAUTH")) {
        rc = dr_fail(err, DR_DENIED, "sentinel %s: add sentinel_password to the URL",
                     sentinel->name);
    } else if (!dr_parse_u64(redis_reply_field(reply, "port"), &port) || port == 0 ||
               port > UINT16_MAX ||
               !dr_parse_u64(redis_reply_field(reply, "config-epoch"), &epoch)) {
        rc = redis_fail_reply(sentinel, reply, "SENTINEL MASTER", err);
    } else if (strstr(redis_reply_field(reply, "flags"), "failover_in_progress") != nullptr) {
        newest->is_failing_over = true;
    } else if (newest->port == 0 || epoch > newest->epoch) {
        dr_copy_text(newest->host, sizeof newest->host, redis_reply_field(reply, "ip"));
        newest->port = port;
        newest->epoch = epoch;
    }
    return rc;
}

/* Without `may_connect`, sentinels that are down cost no time. */
static enum dr_code ask_all(struct redis_store *s, bool may_connect, struct primary *out,
                            struct dr_err *err)
{
    enum dr_code rc = dr_fail(err, DR_UNREACHABLE, "redis: no sentinel answers");
    struct dr_err denial = {};
    *out = (struct primary){};
    for (uint32_t i = 0; i < s->sentinel_count; i++) {
        struct redis_node *n = s->sentinel[i];
        if (n->c == nullptr && may_connect) {
            rc = redis_node_open(s, n, s->option[REDIS_SENTINEL_USER],
                                 s->option[REDIS_SENTINEL_PASSWORD], err);
        }
        if (n->c != nullptr) {
            rc = ask_one(s, n, out, err);
        }
        if (rc == DR_DENIED && err != nullptr) {
            denial = *err;
        }
    }
    if (out->is_failing_over) {
        return dr_fail(err, DR_BUSY, "redis %s: is failing over", s->node[0]->name);
    }
    if (out->port == 0 && denial.code != DR_OK) { /* even if the last sentinel is merely down */
        return dr_fail_as(err, DR_DENIED, &denial);
    }
    return out->port != 0 ? DR_OK : rc;
}

enum dr_code redis_sentinel_locate(struct redis_store *s, struct dr_err *err)
{
    struct redis_node *n = s->node[0];
    struct primary now;
    DR_TRY(ask_all(s, true, &now, err));
    char *host = dr_strdup(now.host);
    dr_free(n->host);
    n->host = host;
    n->port = (int)now.port;
    return DR_OK;
}

enum dr_code redis_sentinel_confirm(struct redis_store *s, struct dr_err *err)
{
    struct redis_node *n = s->node[0];
    struct primary now;
    if (s->sentinel_count == 0 || (ask_all(s, false, &now, err) == DR_OK &&
                                   (int)now.port == n->port && strcmp(now.host, n->host) == 0)) {
        return DR_OK;
    }
    redis_node_drop(n);
    return dr_fail(err, DR_UNKNOWN,
                   "redis %s: the sentinels no longer confirm %s:%d as the primary", n->name,
                   n->host, n->port);
}
