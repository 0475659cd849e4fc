/* SPDX-License-Identifier: Apache-2.0 */
/* Sizes round trips by the server's latency, and finds out whether anybody else would feel them.
 *
 * Redis has one thread: another client waits for as long as the commands that drover sent at once
 * take. That time is the round trip minus that of a PING. It is kept near `block_us`, or near the
 * shortest round trip on a slower network, where it then at most doubles what other clients see. */
#include <string.h>

#include "adapters/redis/redis_private.h"

constexpr int KEYS_MIN = 16;
constexpr int KEYS_FIRST = 32;
constexpr int KEYS_MAX = 1024;
constexpr int SMOOTHING = 8;
constexpr int PINGS = 5;
constexpr int PACKETS_PER_MEASUREMENT = 100;
constexpr int JITTER_FACTOR_MAX = 2;
constexpr int ALONE_BLOCK_FACTOR = 20;
constexpr int64_t LISTEN_MS = 20;    /* the shortest silence that counts */
constexpr int64_t SHARED_MS = 60000; /* how long another client is expected to come back */

/* The server counts all bytes that it receives. Those that drover did not send are from others. */
static enum dr_code listen_to(struct redis_store *s, struct redis_node *n, bool is_new_range,
                              struct dr_err *err)
{
    struct redis_traffic *t = &n->traffic;
    const dr_mono_ms now = dr_mono_now();
    DR_AUTO(reply) redisReply *reply = nullptr;
    enum dr_code rc = redis_ask(n, &reply, err, 2, (const char *[]){"INFO", "stats"});
    const bool has_text = rc == DR_OK && reply->type == REDIS_REPLY_STRING;
    const uint64_t received = has_text ? redis_info_number(reply->str, "total_net_input_bytes") : 0;
    const bool is_silent =
        received > 0 && t->read_at != 0 && received - t->sent_bytes == t->others_bytes;
    /* Between two ranges the traffic may be another worker's, which need not be remembered. */
    if (!is_silent && t->read_at != 0 && !is_new_range) {
        t->shared_until = now + SHARED_MS;
    }
    if (!is_silent && t->is_alone) {
        memset(s->pace, 0, sizeof s->pace); /* start small again at once */
    }
    t->is_alone = is_silent && now >= t->shared_until;
    t->others_bytes = received - t->sent_bytes;
    t->read_at = now;
    t->is_paced = false;
    return rc;
}

/* The median of a few PINGs. Where processes wake up slowly, it exceeds the shortest round trip by
 * more than `block_us`, and smaller packets would not change that. */
static enum dr_code measure_ping(struct redis_node *n, struct dr_err *err)
{
    int64_t sorted_us[PINGS] = {};
    for (int count = 0; count < PINGS; count++) {
        int64_t spent_us = 0;
        DR_TRY(redis_node_ping(n, &spent_us, err));
        int at = count;
        for (; at > 0 && sorted_us[at - 1] > spent_us; at--) {
            sorted_us[at] = sorted_us[at - 1];
        }
        sorted_us[at] = spent_us;
    }
    n->traffic.ping_us = sorted_us[PINGS / 2];
    n->traffic.packets = 0;
    return DR_OK;
}

enum dr_code redis_pace_listen(struct redis_store *s, bool is_new_range, struct dr_err *err)
{
    const dr_mono_ms now = dr_mono_now();
    for (uint32_t i = 0; i < s->node_count; i++) {
        struct redis_node *n = s->node[i];
        if (n->c != nullptr && !n->lacks_info && n->traffic.is_paced &&
            now - n->traffic.read_at >= LISTEN_MS) {
            DR_TRY(listen_to(s, n, is_new_range, err));
        }
        if (n->c != nullptr && n->traffic.packets >= PACKETS_PER_MEASUREMENT) {
            DR_TRY(measure_ping(n, err));
        }
    }
    return DR_OK;
}

bool redis_pace_overlaps(const struct redis_store *s, const struct redis_node *n)
{
    return n->traffic.is_alone || s->number[REDIS_BLOCK_US] == 0;
}

struct redis_pace *redis_pace_of(struct redis_store *s, const char *command)
{
    struct redis_pace *p = s->pace;
    while (p < &s->pace[REDIS_PACES_MAX - 1] && p->command != nullptr &&
           strcmp(p->command, command) != 0) {
        p++;
    }
    if (p->command == nullptr) {
        *p = (struct redis_pace){.command = command, .keys = KEYS_FIRST};
    }
    return p;
}

/* The part of a round trip that counts as the server's work. That includes a little jitter, which
 * other clients have too. PINGs also wait for those clients, so they excuse only a limited delay:
 * an overloaded server still gets the smallest packets. */
static int64_t work_us(const struct redis_node *n, int64_t spent_us, int64_t allowed_us)
{
    const int64_t most_us = n->idle_us + JITTER_FACTOR_MAX * allowed_us;
    const int64_t ping_us = n->traffic.ping_us - allowed_us / 4;
    const int64_t travel_us = ping_us < n->idle_us ? n->idle_us
                              : ping_us < most_us  ? ping_us
                                                   : most_us;
    return spent_us > travel_us ? spent_us - travel_us : 0;
}

void redis_pace_note(const struct redis_store *s, struct redis_pace *p, struct redis_node *n,
                     size_t keys, int64_t spent_us)
{
    const int64_t block_us =
        (int64_t)s->number[REDIS_BLOCK_US] * (n->traffic.is_alone ? ALONE_BLOCK_FACTOR : 1);
    n->traffic.is_paced = true;
    n->traffic.packets++;
    n->idle_us = spent_us < n->idle_us ? spent_us : n->idle_us;
    const int64_t allowed_us = block_us > n->idle_us ? block_us : n->idle_us;
    const int64_t busy_us = work_us(n, spent_us, allowed_us);
    const size_t most = 2 * p->keys;
    if (keys < p->keys / 2 && busy_us < allowed_us) {
        return; /* a short packet says nothing about a full one */
    }
    const double fitting = (double)keys * (double)allowed_us / (double)(busy_us + 1);
    const size_t wanted = block_us == 0 || fitting > (double)most ? most : (size_t)fitting;
    p->keys = (p->keys * (SMOOTHING - 1) + wanted + SMOOTHING / 2) / SMOOTHING;
    p->keys = p->keys < KEYS_MIN ? KEYS_MIN : p->keys > KEYS_MAX ? KEYS_MAX : p->keys;
}
