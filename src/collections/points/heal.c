/* SPDX-License-Identifier: Apache-2.0 */
/* Starts the transfers that refill dead replicas of this peer. Runs on the keeper. */
#include "base/backoff.h"
#include "collections/points/points.h"

constexpr int64_t PROPOSE_MS = 5000;
constexpr int HEALS_MAX = 4; /* at a time */
constexpr int64_t PROBE_PAUSE_MS = 1000;
constexpr int PROBE_PAUSE_FACTOR = 4; /* times the probe's duration, which holds up the keeper */
constexpr int MISSES_MAX = 3;         /* then a running copy changes to another source */

static uint32_t count_misses(const struct silent_peers *silent, uint64_t peer_id)
{
    for (uint32_t i = 0; i < silent->count; i++) {
        if (silent->id[i] == peer_id) {
            return silent->misses[i];
        }
    }
    return 0;
}

static void probe_if_due(struct dr_cluster *c)
{
    struct silent_peers now = {};
    uint32_t count = 0;
    dr_mono_ms begun = dr_mono_now();
    if (begun < c->silent.probe_at) {
        return;
    }
    DR_AUTO(json) json_t *body = json_object();
    struct peer_call *call = dr_peers_ask_all(c, "hello", body, PEER_LOOK_MS, &count);
    for (uint32_t i = 0; i < count; i++) {
        if (!dr_json_get_flag(call[i].reply.result, "is_well")) {
            now.id[now.count] = call[i].peer_id;
            now.misses[now.count++] = count_misses(&c->silent, call[i].peer_id) + 1;
        }
    }
    dr_peers_free(call, count);
    now.probe_at = dr_mono_now() + PROBE_PAUSE_MS + PROBE_PAUSE_FACTOR * (dr_mono_now() - begun);
    c->silent = now;
}

/* The first active replica that answers, else the first one, or 0. Only writes mark a replica
 * Dead, so without them a peer that is down stays Active. */
static uint64_t choose_source(struct dr_cluster *c, const struct dr_shard *s)
{
    uint64_t from = 0;
    for (uint32_t i = 0; i < s->replica_count; i++) {
        uint64_t id = s->replica[i].peer_id;
        if (s->replica[i].state != DR_REPLICA_ACTIVE) {
            continue;
        }
        if (from != 0) {
            probe_if_due(c);
        }
        if (from == 0 ||
            (count_misses(&c->silent, from) > 0 && count_misses(&c->silent, id) == 0)) {
            from = id;
        }
    }
    return from;
}

static bool is_in_transfer(const struct dr_collection_info *info, uint32_t shard_id)
{
    for (uint32_t i = 0; i < info->transfer_count; i++) {
        if (info->transfer[i].shard_id == shard_id) {
            return true;
        }
    }
    return false;
}

/* A source that is down cannot abort its own transfer, which would keep others from starting. */
static bool abort_if_source_is_down(struct dr_cluster *c, const struct dr_collection_info *info,
                                    const struct dr_transfer *t)
{
    struct dr_err err = {};
    enum dr_replica_state state = DR_REPLICA_ACTIVE;
    if (t->has_to_shard) {
        return false; /* see note_failure in transfer.c */
    }
    bool is_down =
        dr_points_replica_state(info, t->shard_id, t->from, &state) && state == DR_REPLICA_DEAD;
    if (!is_down && t->is_sync && info->resharding == nullptr) {
        uint64_t other = choose_source(c, dr_collection_shard(info, t->shard_id));
        is_down = other != 0 && count_misses(&c->silent, other) == 0 &&
                  count_misses(&c->silent, t->from) >= MISSES_MAX;
    }
    return is_down && dr_transfer_end(c, info, "abort_transfer", t, &err) == DR_OK;
}

/* Asks for the dead replica here to be filled. False: it was not asked for. */
static bool heal_shard(struct dr_cluster *c, const struct dr_catalog *cat,
                       const struct dr_collection_info *info, const struct dr_shard *s)
{
    struct proposal p;
    struct dr_err err = {};
    char *entry = nullptr;
    uint64_t from = is_in_transfer(info, s->id) ? 0 : choose_source(c, s);
    if (from == 0) {
        return false;
    }
    json_t *body =
        json_pack("{s:{s:I, s:I, s:I}}", "replicate_shard", "shard_id", (json_int_t)s->id,
                  "from_peer_id", (json_int_t)from, "to_peer_id", (json_int_t)c->id);
    enum dr_code rc = dr_entry_cluster(cat, info->name, body, dr_random(), &entry, &err);
    json_decref(body);
    if (rc == DR_OK) {
        rc = dr_propose(c, entry, PROPOSE_MS, &p, &err);
        dr_free(entry);
    }
    if (rc != DR_OK) {
        dr_log_err(c->log, DR_LOG_WARN, "the refill of a dead replica could not be requested",
                   &err);
        return false;
    }
    json_decref(p.result.value);
    dr_log(c->log, DR_LOG_INFO, "requested the refill of a dead replica",
           "collection=%s shard=%u from=%llu said=%s", info->name, s->id, (unsigned long long)from,
           p.result.code == DR_OK ? "yes" : p.result.message);
    return true;
}

bool dr_transfer_heal(struct dr_cluster *c, const struct dr_catalog *cat)
{
    uint32_t asked = 0;
    for (uint32_t i = 0; i < dr_catalog_collection_count(cat); i++) {
        const struct dr_collection_info *info = dr_catalog_collection_at(cat, i);
        for (uint32_t k = 0; k < info->transfer_count; k++) {
            const struct dr_transfer *t = &info->transfer[k];
            asked += t->to == c->id && !abort_if_source_is_down(c, info, t);
        }
    }
    for (uint32_t i = 0; i < dr_catalog_collection_count(cat); i++) {
        const struct dr_collection_info *info = dr_catalog_collection_at(cat, i);
        for (uint32_t k = 0; info->resharding == nullptr && k < info->shard_count; k++) {
            enum dr_replica_state state = DR_REPLICA_ACTIVE;
            if (!dr_points_replica_state(info, info->shard[k].id, c->id, &state) ||
                state != DR_REPLICA_DEAD) {
                continue;
            }
            if (asked >= HEALS_MAX || dr_cluster_is_stopping(c)) {
                return true;
            }
            asked += heal_shard(c, cat, info, &info->shard[k]);
        }
    }
    return false;
}
