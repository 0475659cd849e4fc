/* SPDX-License-Identifier: Apache-2.0 */
/* How much a restore may write before the server evicts keys or refuses its other clients.
 *
 * INFO tells all. Without it, CONFIG GET and MEMORY STATS tell the same. Without those too, an
 * eviction can only be noticed afterwards: keys were added, and DBSIZE has not grown as much.
 *
 * A cache that may evict any key is meant to be full. There a restore writes as any client does. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "adapters/redis/restore_private.h"
#include "base/backoff.h"
#include "base/words.h"

constexpr size_t RESERVE_BYTES_MIN = 256 * 1024;
constexpr size_t RESERVE_BYTES_MAX = 32 * 1024 * 1024;
constexpr int RESERVE_DIVISOR = 100;
constexpr int TABLE_BYTES_PER_KEY = 20; /* of a hash table that has just grown */
constexpr int CAREFUL_KEYS = 32;
constexpr int64_t WAIT_MS = 1000;
constexpr int64_t POLL_MS = 100;
constexpr int64_t GAP_MS_MAX = 25;  /* between two writes whose sizes are compared */
constexpr int64_t MEMORY_MS = 3000; /* how long a shortage or a reading is remembered */
/* One miss may be another client's deletion. Two within eight writes are taken for evictions.
 */
constexpr int SUSPICION_STEP = 8;

static uint64_t number_after(const char *text, const char *label)
{
    const char *at = strstr(text, label);
    return at == nullptr ? 0 : strtoull(at + strlen(label), nullptr, 10);
}

static void note_policy(struct redis_room *room, const char *policy)
{
    room->is_cache = dr_starts_with(policy, "allkeys-");
    room->may_evict = !room->is_cache && strcmp(policy, "noeviction") != 0;
}

static void note_info(const struct redis_store *s, struct redis_room *room, const char *info)
{
    char db[16];
    char line[128];
    const uint64_t used = redis_info_number(info, "used_memory");
    const uint64_t exempt = redis_info_number(info, "mem_not_counted_for_evict");
    const uint64_t evicted = redis_info_number(info, "evicted_keys");
    room->limit_bytes = redis_info_number(info, "maxmemory");
    room->used_bytes = used > exempt ? used - exempt : used;
    room->kind = room->limit_bytes > 0 ? REDIS_ROOM_LIMITED : REDIS_ROOM_UNLIMITED;
    note_policy(room, redis_info_field(info, "maxmemory_policy", line, sizeof line));
    room->is_evicting = !room->is_cache && room->read_at != 0 &&
                        dr_mono_now() - room->read_at < MEMORY_MS &&
                        room->kind == REDIS_ROOM_LIMITED && evicted > room->evicted_keys;
    room->evicted_keys = evicted;
    (void)snprintf(db, sizeof db, "db%" PRIu32, s->db);
    room->keys = number_after(redis_info_field(info, db, line, sizeof line), "keys=");
    room->expiring_keys = number_after(line, "expires=");
}

static enum dr_code read_without_info(struct redis_node *n, struct dr_err *err)
{
    struct redis_room *room = &n->room;
    char limit[32];
    char policy[32];
    DR_AUTO(reply) redisReply *stats = nullptr;
    enum dr_code rc = redis_read_setting(n, "maxmemory", limit, sizeof limit, err);
    room->kind = REDIS_ROOM_UNKNOWN;
    room->may_evict = true;
    room->is_cache = false;
    DR_TRY(rc);
    if (!dr_parse_u64(limit, &room->limit_bytes)) {
        return DR_OK;
    }
    if (room->limit_bytes == 0) {
        room->kind = REDIS_ROOM_UNLIMITED;
        return DR_OK;
    }
    DR_TRY(redis_read_setting(n, "maxmemory-policy", policy, sizeof policy, err));
    note_policy(room, policy);
    rc = redis_ask(n, &stats, err, 2, (const char *[]){"MEMORY", "STATS"});
    if (redis_reply_number(stats, "total.allocated") > 0) {
        room->kind = REDIS_ROOM_LIMITED;
        room->used_bytes = (uint64_t)redis_reply_number(stats, "total.allocated");
        room->keys = (uint64_t)redis_reply_number(stats, "keys.count");
        room->expiring_keys = room->keys;
    } else if (!room->may_evict) {
        room->kind = REDIS_ROOM_UNLIMITED; /* until the server answers OOM */
    }
    return rc;
}

enum dr_code redis_room_read(const struct redis_store *s, struct redis_node *n, struct dr_err *err)
{
    struct redis_room *room = &n->room;
    DR_AUTO(reply) redisReply *reply = nullptr;
    enum dr_code rc = n->is_proxy ? DR_OK : redis_ask(n, &reply, err, 1, (const char *[]){"INFO"});
    if (reply != nullptr && reply->type == REDIS_REPLY_STRING &&
        strstr(reply->str, "\nmaxmemory:") != nullptr) {
        note_info(s, room, reply->str);
    } else if (redis_is_error(reply, "") && !redis_is_unavailable(reply)) {
        rc = redis_fail_reply(n, reply, "INFO", err);
    } else if (rc == DR_OK) {
        rc = read_without_info(n, err);
        if (room->kind != REDIS_ROOM_UNKNOWN || dr_mono_now() - room->read_at > MEMORY_MS) {
            room->suspicion = 0;
        }
        room->is_evicting = room->suspicion > SUSPICION_STEP;
    }
    room->read_at = dr_mono_now();
    return rc;
}

/* Left to the application, and for what the estimates miss. */
static uint64_t reserve_of(const struct redis_room *room)
{
    const uint64_t share = room->limit_bytes / RESERVE_DIVISOR;
    return share < RESERVE_BYTES_MIN   ? RESERVE_BYTES_MIN
           : share > RESERVE_BYTES_MAX ? RESERVE_BYTES_MAX
                                       : share;
}

static uint64_t minus(uint64_t a, uint64_t b)
{
    return a > b ? a - b : 0;
}

uint64_t redis_room_spare(const struct redis_node *n)
{
    const struct redis_room *room = &n->room;
    if (room->is_evicting) {
        return 0;
    }
    const uint64_t kept_bytes = room->is_cache ? 0 : room->used_bytes;
    return room->kind != REDIS_ROOM_LIMITED
               ? UINT64_MAX
               : minus(room->limit_bytes, kept_bytes + room->promised_bytes + reserve_of(room));
}

/* A table doubles at a power of two (Valkey's at 7/8 of one). If memory is short, Redis puts that
 * off until 1.618 times as many keys are there. */
static uint64_t table_growth(uint64_t keys, uint64_t added)
{
    static const uint64_t permille[] = {875, 1000, 1618};
    for (uint64_t size = 1; added > 0 && size <= 2 * (keys + added); size *= 2) {
        for (size_t i = 0; i < sizeof permille / sizeof permille[0]; i++) {
            const uint64_t point = size * permille[i] / 1000;
            if (keys <= point + 1 && point <= keys + added) {
                return (keys + added) * TABLE_BYTES_PER_KEY;
            }
        }
    }
    return 0;
}

uint64_t redis_room_growth(const struct redis_node *n, uint64_t keys, uint64_t expiring_keys)
{
    const struct redis_room *room = &n->room;
    return room->kind == REDIS_ROOM_LIMITED && room->may_evict
               ? table_growth(room->keys, keys) + table_growth(room->expiring_keys, expiring_keys)
               : 0;
}

/* A table may also grow unforeseen, such as that of a single slot. */
size_t redis_room_keys_max(const struct redis_node *n)
{
    const struct redis_room *room = &n->room;
    const bool is_blind = room->kind == REDIS_ROOM_UNKNOWN && !n->is_proxy;
    const bool is_tight = redis_room_spare(n) < room->keys * TABLE_BYTES_PER_KEY;
    return room->may_evict && (is_blind || is_tight) ? CAREFUL_KEYS : REDIS_GROUP_KEYS;
}

enum dr_code redis_room_await(const struct redis_store *s, struct redis_node *n,
                              uint64_t need_bytes, struct dr_err *err)
{
    const dr_mono_ms until = dr_mono_now() + (dr_mono_now() < n->room.short_until ? 0 : WAIT_MS);
    enum dr_code rc = DR_OK;
    while (rc == DR_OK && redis_room_spare(n) < need_bytes && dr_mono_now() < until) {
        (void)dr_wait_ms(POLL_MS, nullptr, nullptr);
        rc = redis_room_read(s, n, err);
    }
    if (redis_room_spare(n) < need_bytes) {
        n->room.short_until = dr_mono_now() + MEMORY_MS;
    }
    return rc;
}

void redis_room_note_sizes(struct redis_node *n, const redisReply *before, const redisReply *after,
                           uint64_t added)
{
    if (before->type != REDIS_REPLY_INTEGER || after->type != REDIS_REPLY_INTEGER) {
        return;
    }
    /* Valkey parses a whole pipeline first, so it evicts before the first DBSIZE. Other clients
     * have more time to delete keys then, and a few prove nothing. */
    const bool has_shrunk = dr_mono_now() - n->room.written_at <= GAP_MS_MAX &&
                            n->room.written_keys - before->integer >= CAREFUL_KEYS / 4;
    n->room.written_at = dr_mono_now();
    n->room.written_keys = after->integer;
    if (has_shrunk || after->integer - before->integer < (long long)added) {
        n->room.suspicion += SUSPICION_STEP;
    } else if (n->room.suspicion > 0) {
        n->room.suspicion--;
    }
}

void redis_room_explain(const struct redis_node *n, uint64_t need_bytes,
                        char out[REDIS_REASON_BYTES])
{
    const struct redis_room *room = &n->room;
    char text[4][32];
    if (room->kind != REDIS_ROOM_LIMITED) {
        (void)snprintf(out, REDIS_REASON_BYTES,
                       "redis %s seems to evict keys to make room; free memory or raise maxmemory, "
                       "grant the user +info, and run the rollback again",
                       n->name);
        return;
    }
    const uint64_t free_bytes = minus(room->limit_bytes, room->used_bytes + room->promised_bytes);
    (void)snprintf(out, REDIS_REASON_BYTES,
                   "redis %s %s: the rest of this batch needs about %s, and %s of maxmemory %s are "
                   "free, of which %s stay in reserve; free memory or raise maxmemory, and run the "
                   "rollback again",
                   n->name,
                   room->is_evicting ? "is evicting keys"
                   : room->may_evict ? "would evict other keys"
                                     : "would run out of memory",
                   dr_human_bytes(need_bytes, text[0], sizeof text[0]),
                   dr_human_bytes(free_bytes, text[1], sizeof text[1]),
                   dr_human_bytes(room->limit_bytes, text[2], sizeof text[2]),
                   dr_human_bytes(reserve_of(room), text[3], sizeof text[3]));
}
