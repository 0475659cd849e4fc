/* SPDX-License-Identifier: Apache-2.0 */
/* Starts the transfers that refill dead replicas of this peer. Runs on the keeper. */
#include "base/backoff.h"
#include "collections/points/points.h"

enum {
    PROPOSE_MS = 5000,
    HEALS_MAX = 4, /* at a time */
};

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
static bool abort_if_source_is_dead(struct dr_cluster *c, const struct dr_collection_info *info,
                                    const struct dr_transfer *t)
{
    struct dr_err err = {0};
    enum dr_replica_state state = DR_REPLICA_ACTIVE;
    return dr_points_replica_state(info, t->shard_id, t->from, &state) &&
           state == DR_REPLICA_DEAD && dr_transfer_end(c, info, "abort_transfer", t, &err) == DR_OK;
}

/* A dead replica here and a whole one elsewhere: ask to be filled. */
static bool heal_shard(struct dr_cluster *c, const struct dr_catalog *cat,
                       const struct dr_collection_info *info, const struct dr_shard *s)
{
    struct proposal p;
    struct dr_err err = {0};
    char *entry = NULL;
    uint64_t from = 0;
    bool is_dead = false;
    for (uint32_t i = 0; i < s->replica_count; i++) {
        if (s->replica[i].peer_id == c->id) {
            is_dead = s->replica[i].state == DR_REPLICA_DEAD;
        } else if (s->replica[i].state == DR_REPLICA_ACTIVE && from == 0) {
            from = s->replica[i].peer_id;
        }
    }
    if (!is_dead || from == 0 || is_in_transfer(info, s->id)) {
        return false;
    }
    json_t *body =
        json_pack("{s:{s:I, s:I, s:I}}", "replicate_shard", "shard_id", (json_int_t)s->id,
                  "from_peer_id", (json_int_t)from, "to_peer_id", (json_int_t)c->id);
    enum dr_code rc = body == NULL
                          ? dr_fail_nomem(&err)
                          : dr_entry_cluster(cat, info->name, body, dr_random(), &entry, &err);
    json_decref(body);
    if (rc == DR_OK) {
        rc = dr_propose(c, entry, PROPOSE_MS, &p, &err);
        dr_free(entry);
    }
    if (rc != DR_OK) {
        dr_log_err(c->log, DR_LOG_WARN, "a dead replica could not ask to be filled", &err);
        return false;
    }
    json_decref(p.result.value);
    dr_log(c->log, DR_LOG_INFO, "a dead replica asks to be filled",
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
            asked += t->to == c->id && !abort_if_source_is_dead(c, info, t);
        }
    }
    for (uint32_t i = 0; i < dr_catalog_collection_count(cat); i++) {
        const struct dr_collection_info *info = dr_catalog_collection_at(cat, i);
        for (uint32_t k = 0; info->resharding == NULL && k < info->shard_count; k++) {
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
