/* SPDX-License-Identifier: Apache-2.0 */
/* Routes ids and selectors to shards, and shards to replicas. A request uses one state of the
 * catalog throughout. */
#include <string.h>

#include "base/array.h"
#include "collections/points/points.h"

bool dr_points_begin(struct dr_cluster *c, const struct dr_cluster_caller *who,
                     const char *collection, const json_t *shard_key, struct point_route *r,
                     struct dr_cluster_reply *reply)
{
    struct dr_err err = {};
    memset(r, 0, sizeof *r);
    if (!dr_cluster_catch_up(c, dr_caller_timeout(who))) {
        dr_reply_fail(reply, DR_CLASS_UNAVAILABLE,
                      "this peer has not caught up with the others since its start");
        return false;
    }
    r->arena = dr_arena_create(4096);
    r->cat = dr_cluster_catalog(c);
    r->info = dr_reply_find(r->cat, collection, reply);
    if (r->info == nullptr) {
        return false;
    }
    if (dr_selector_from_json(shard_key, r->arena, &r->selector, &err) != DR_OK) {
        dr_reply_err(reply, &err);
        return false;
    }
    return true;
}

void dr_points_end(struct point_route *r)
{
    for (uint32_t i = 0; i < r->target_count; i++) {
        dr_free(r->target[i].at);
    }
    dr_free(r->target);
    dr_catalog_unref(r->cat);
    dr_arena_destroy(r->arena);
    memset(r, 0, sizeof *r);
}

/* The target of this shard, made when new, in the order of ids. */
static struct point_target *find_target(struct point_route *r, uint32_t shard_id)
{
    uint32_t low = 0;
    uint32_t high = r->target_count;
    while (low < high) {
        uint32_t mid = low + (high - low) / 2;
        if (r->target[mid].shard_id < shard_id) {
            low = mid + 1;
        } else {
            high = mid;
        }
    }
    if (low < r->target_count && r->target[low].shard_id == shard_id) {
        return &r->target[low];
    }
    DR_ARRAY_GROW(r->target, r->target_count, r->target_room);
    memmove(r->target + low + 1, r->target + low, (r->target_count - low) * sizeof *r->target);
    r->target_count++;
    r->target[low] = (struct point_target){.shard_id = shard_id};
    return &r->target[low];
}

enum dr_code dr_points_aim(struct point_route *r, const struct dr_point_id *id, size_t at,
                           bool is_write, struct dr_err *err)
{
    const uint32_t max = r->info->key_ring_count * 2 + 2;
    uint32_t few[16];
    DR_AUTO(free)
    uint32_t *many = max > sizeof few / sizeof few[0] ? dr_calloc(max, sizeof *many) : nullptr;
    uint32_t *shard = many != nullptr ? many : few;
    uint32_t count = 0;
    DR_TRY(dr_route_point(r->info, &r->selector, id, is_write, shard, max, &count, err));
    for (uint32_t i = 0; i < count; i++) {
        struct point_target *t = find_target(r, shard[i]);
        DR_ARRAY_GROW(t->at, t->count, t->room);
        t->at[t->count++] = at;
    }
    return DR_OK;
}

enum dr_code dr_points_aim_all(struct point_route *r, struct dr_err *err)
{
    DR_AUTO(free) uint32_t *shard = dr_calloc((size_t)r->info->shard_count + 1, sizeof *shard);
    uint32_t count = 0;
    DR_TRY(
        dr_route_all(r->info, &r->selector, false, shard, r->info->shard_count + 1, &count, err));
    for (uint32_t i = 0; i < count; i++) {
        (void)find_target(r, shard[i]);
    }
    return DR_OK;
}

const struct dr_key_ring *dr_points_key_ring(const struct dr_collection_info *info,
                                             const struct dr_shard *s)
{
    return dr_collection_ring(info, s->has_key ? &s->key : nullptr);
}

const struct dr_ring *dr_points_read_ring(const struct dr_collection_info *info,
                                          const struct dr_shard *s)
{
    const struct dr_key_ring *ring = dr_points_key_ring(info, s);
    if (ring == nullptr) {
        return nullptr;
    }
    bool reads_next = ring->next != nullptr && info->resharding != nullptr &&
                      info->resharding->stage != DR_RESHARD_MIGRATING;
    return reads_next ? ring->next : ring->ring;
}

uint32_t dr_points_readers(const struct dr_cluster *c, const struct dr_shard *s, uint64_t *peer_out)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < s->replica_count; i++) {
        if (!dr_replica_is_readable(s->replica[i].state)) {
            continue;
        }
        if (s->replica[i].peer_id == c->id && count > 0) { /* the nearest first */
            peer_out[count++] = peer_out[0];
            peer_out[0] = c->id;
        } else {
            peer_out[count++] = s->replica[i].peer_id;
        }
    }
    return count;
}

bool dr_points_is_readable_on(const struct dr_shard *s, uint64_t peer_id)
{
    for (uint32_t i = 0; s != nullptr && i < s->replica_count; i++) {
        if (s->replica[i].peer_id == peer_id) {
            return dr_replica_is_readable(s->replica[i].state);
        }
    }
    return false;
}

bool dr_points_replica_state(const struct dr_collection_info *info, uint32_t shard_id,
                             uint64_t peer_id, enum dr_replica_state *out)
{
    const struct dr_shard *s = dr_collection_shard(info, shard_id);
    for (uint32_t i = 0; s != nullptr && i < s->replica_count; i++) {
        if (s->replica[i].peer_id == peer_id) {
            *out = s->replica[i].state;
            return true;
        }
    }
    return false;
}
