/* SPDX-License-Identifier: Apache-2.0 */
/* Removes shards that have left this peer, and rows that a resharding has moved. Runs on the
 * keeper. */
#include <string.h>

#include "collections/points/points.h"

static bool is_here(const struct dr_cluster *c, const struct dr_collection_info *info,
                    uint32_t shard_id)
{
    enum dr_replica_state state = DR_REPLICA_DEAD;
    return info != nullptr && dr_points_replica_state(info, shard_id, c->id, &state);
}

static const struct dr_collection_info *find_same(const struct dr_catalog *cat,
                                                  const struct dr_collection_info *info)
{
    const struct dr_collection_info *other =
        cat == nullptr ? nullptr : dr_catalog_find(cat, info->name);
    return other != nullptr && strcmp(other->uuid, info->uuid) == 0 ? other : nullptr;
}

static bool remove_gone(struct dr_cluster *c, const struct dr_collection_info *old,
                        const struct dr_collection_info *new)
{
    bool is_done = true;
    for (uint32_t i = 0; i < old->shard_count; i++) {
        uint32_t id = old->shard[i].id;
        if (is_here(c, old, id) && !is_here(c, new, id)) {
            is_done = dr_shards_remove(&c->shards, old->uuid, id) && is_done;
        }
    }
    return is_done;
}

static void clean_shards(struct dr_cluster *c, const struct dr_collection_info *info)
{
    for (uint32_t i = 0; i < info->shard_count; i++) {
        const struct dr_shard *s = &info->shard[i];
        const struct dr_key_ring *ring = dr_points_key_ring(info, s);
        struct shard_rows *f = nullptr;
        struct dr_err err = {};
        if (ring == nullptr || ring->next != nullptr || !is_here(c, info, s->id)) {
            continue;
        }
        enum dr_code rc = dr_shards_take(&c->shards, info->uuid, s->id, false, &f, &err);
        if (rc == DR_OK && f != nullptr) {
            rc = dr_shard_clean(f, ring, &err);
        }
        dr_shards_give(&c->shards, f);
        if (rc != DR_OK) {
            dr_log_err(c->log, DR_LOG_WARN, "cannot remove misplaced points from a shard", &err);
        }
    }
}

/* Misplaced rows are possible after a resharding, and at the start. */
static bool is_unclean(const struct dr_collection_info *old, const struct dr_collection_info *new)
{
    return new->resharding == nullptr && (old == nullptr || old->resharding != nullptr);
}

bool dr_transfer_tidy(struct dr_cluster *c, const struct dr_catalog *before,
                      const struct dr_catalog *now)
{
    bool is_done = true;
    for (uint32_t i = 0; before != nullptr && i < dr_catalog_collection_count(before); i++) {
        const struct dr_collection_info *old = dr_catalog_collection_at(before, i);
        const struct dr_collection_info *new = find_same(now, old);
        if (new == nullptr || new->changed_at_index != old->changed_at_index) {
            is_done = remove_gone(c, old, new) && is_done;
        }
    }
    for (uint32_t i = 0; i < dr_catalog_collection_count(now); i++) {
        const struct dr_collection_info *info = dr_catalog_collection_at(now, i);
        const struct dr_collection_info *old = find_same(before, info);
        if (is_unclean(old, info)) {
            clean_shards(c, info);
        }
    }
    return is_done;
}
