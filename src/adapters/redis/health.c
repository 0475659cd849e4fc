/* SPDX-License-Identifier: Apache-2.0 */
/* Whether a server may be worked on now: it answers quickly, is not loading, no fork is copying
 * pages for each write, and its replicas keep up. Full memory is not a brake: only deleting helps.
 * Each limit is an option of the URL, and 0 turns it off. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "adapters/redis/redis_private.h"

constexpr int64_t HEALTH_VALID_MS = 1000;
constexpr int64_t HEALTH_WAIT_MS = 2000;
constexpr int REPLICAS_MAX = 64;

DR_PRINTF(4, 5)
static void say(struct dr_health *out, enum dr_brake brake, const struct redis_node *n,
                const char *fmt, ...)
{
    char text[160];
    va_list args;
    va_start(args, fmt);
    (void)vsnprintf(text, sizeof text, fmt, args);
    va_end(args);
    (void)snprintf(out->reason, sizeof out->reason, "redis %s: %s", n->name, text);
    out->is_ok = false;
    out->brake = brake;
    out->wait_hint_ms = HEALTH_WAIT_MS;
}

static void check_replicas(const struct redis_node *n, const char *info, uint64_t lag_bytes_max,
                           struct dr_health *out)
{
    uint64_t own = redis_info_number(info, "master_repl_offset");
    uint64_t count = redis_info_number(info, "connected_slaves");
    for (uint64_t i = 0; i < count && i < REPLICAS_MAX && out->is_ok; i++) {
        char field[24];
        char line[256];
        (void)snprintf(field, sizeof field, "slave%" PRIu64, i);
        (void)redis_info_field(info, field, line, sizeof line);
        const char *at = strstr(line, "offset=");
        uint64_t offset = at == nullptr ? own : strtoull(at + 7, nullptr, 10);
        /* Offset 0: it never acknowledges anything, like redis-cli --replica. */
        if (line[0] != '\0' && strstr(line, "state=online") == nullptr) {
            say(out, DR_BRAKE_REPLICA_DOWN, n, "a replica is not in step (%.100s)", line);
        } else if (offset > 0 && own > offset && own - offset > lag_bytes_max) {
            say(out, DR_BRAKE_REPLICA_LAG, n,
                "a replica lags by %" PRIu64 " bytes, max_lag_bytes is %" PRIu64, own - offset,
                lag_bytes_max);
        }
    }
}

static void check_info(const struct redis_store *s, const struct redis_node *n, const char *info,
                       struct dr_health *out)
{
    const bool waits_for_forks = s->number[REDIS_WAIT_FOR_FORK] != 0;
    if (redis_info_number(info, "loading") != 0) {
        say(out, DR_BRAKE_LOADING, n, "is loading its data set");
    } else if (waits_for_forks && redis_info_number(info, "rdb_bgsave_in_progress") != 0) {
        say(out, DR_BRAKE_FORK, n, "a fork is writing a snapshot (BGSAVE)");
    } else if (waits_for_forks && redis_info_number(info, "aof_rewrite_in_progress") != 0) {
        say(out, DR_BRAKE_FORK, n, "a fork is rewriting the append-only file");
    } else if (s->number[REDIS_MAX_LAG_BYTES] > 0) {
        check_replicas(n, info, s->number[REDIS_MAX_LAG_BYTES], out);
    }
}

static enum dr_code ask_info(const struct redis_store *s, struct redis_node *n,
                             struct dr_health *out, struct dr_err *err)
{
    static const char *words[] = {"INFO"};
    DR_AUTO(reply) redisReply *reply = nullptr;
    DR_TRY(redis_ask(n, &reply, err, 1, words));
    if (reply->type != REDIS_REPLY_STRING) {
        return redis_fail_reply(n, reply, "INFO", err);
    }
    check_info(s, n, reply->str, out);
    return DR_OK;
}

static enum dr_code check_node(struct redis_store *s, struct redis_node *n, struct dr_health *out,
                               struct dr_err *err)
{
    static const char *words[] = {"PING"};
    DR_AUTO(reply) redisReply *reply = nullptr;
    DR_TRY(redis_node_connect(s, n, err));
    if (!n->lacks_info) {
        DR_TRY(ask_info(s, n, out, err));
    }
    if (!out->is_ok) {
        return DR_OK;
    }
    const int64_t limit_ms = (int64_t)s->number[REDIS_MAX_PING_MS];
    int64_t start = dr_mono_us();
    enum dr_code rc = redis_ask(n, &reply, err, 1, words);
    int64_t spent_ms = (dr_mono_us() - start) / 1000;
    DR_TRY(rc);
    if (reply->type == REDIS_REPLY_ERROR && !redis_is_unavailable(reply)) {
        return redis_fail_reply(n, reply, "PING", err);
    }
    if (limit_ms > 0 && spent_ms > limit_ms) {
        say(out, DR_BRAKE_LATENCY, n, "PING took %" PRId64 " ms, max_ping_ms is %" PRId64, spent_ms,
            limit_ms);
    }
    return DR_OK;
}

/* A lane whose primary has failed over works on whoever owns its slots now, so these are asked. */
static enum dr_code check_cluster(struct redis_store *s, const char *node, struct dr_health *out,
                                  struct dr_err *err)
{
    uint16_t primary[REDIS_NODES_MAX];
    struct redis_node *n = nullptr;
    enum dr_code rc = DR_OK;
    if (redis_is_primary(s, node)) {
        rc = redis_node_find(s, node, false, &n, err);
        if (rc == DR_OK) {
            rc = check_node(s, n, out, err);
        }
        if (rc != DR_UNREACHABLE) {
            return rc;
        }
        DR_TRY(redis_refresh(s, err));
        if (redis_is_primary(s, node)) {
            return dr_fail(err, DR_UNREACHABLE, "redis %s: does not answer", node);
        }
    }
    uint32_t count = redis_primaries(s, primary);
    for (uint32_t i = 0; out->is_ok && i < count; i++) {
        DR_TRY(check_node(s, s->node[primary[i]], out, err));
    }
    return DR_OK;
}

enum dr_code redis_health(void *impl, const char *node, struct dr_health *out, struct dr_err *err)
{
    struct redis_store *s = impl;
    struct redis_node *n = nullptr;
    *out = (struct dr_health){.is_ok = true, .valid_ms = HEALTH_VALID_MS};
    enum dr_code rc = redis_learn(s, err);
    if (s->is_kind_known && s->is_cluster) {
        return rc == DR_OK ? check_cluster(s, node, out, err) : rc;
    }
    if (!s->is_kind_known && rc != DR_OK) {
        return rc;
    }
    rc = redis_node_find(s, node, false, &n, err);
    return rc == DR_OK ? check_node(s, n, out, err) : rc;
}
