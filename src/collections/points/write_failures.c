/* SPDX-License-Identifier: Apache-2.0 */
/* Records replicas that missed a write as Dead. This must happen before the client is told of
 * success, or a later read could find the old value there. The write is then repeated with the new
 * catalog, because a copy may have been made from such a replica meanwhile. Any thread. */
#include "base/json_build.h"
#include "collections/points/write_private.h"

constexpr int64_t DEAD_MS = 5000;
constexpr int64_t DEAD_SETTLE_MS = 1000;

static bool has_missed(const struct shard_write *w, uint32_t replica)
{
    return !w->is_stale && w->confirmed > 0 && w->outcome[replica] == WRITE_FAILED;
}

/* Takes the entry. DR_STALE: it was refused, although the catalog of this round allowed it. */
static enum dr_code propose_dead(struct write_round *round, char *entry, struct dr_err *err)
{
    struct proposal done;
    enum dr_code rc = dr_propose(round->c, entry, DEAD_MS, &done, err);
    dr_free(entry);
    DR_TRY(rc);
    json_decref(done.result.value);
    round->dead_index = done.index;
    return done.result.code == DR_OK ? DR_OK : DR_STALE;
}

/* --- many replicas of one peer --- */

static bool has_active_missed(const struct shard_write *w, uint64_t peer_id)
{
    for (uint32_t k = 0; k < w->shard->replica_count; k++) {
        if (w->shard->replica[k].peer_id == peer_id) {
            return has_missed(w, k) && w->shard->replica[k].state == DR_REPLICA_ACTIVE;
        }
    }
    return false;
}

static enum dr_code propose_all_dead(struct write_round *round, uint64_t peer_id, json_t *ids,
                                     struct dr_err *err)
{
    char *entry = nullptr;
    DR_TRY(dr_entry_replicas_dead(round->r->cat, round->r->info->name, peer_id, ids, &entry, err));
    return propose_dead(round, entry, err);
}

/* The entry skips replicas that it cannot change; the next round finds those. */
static enum dr_code record_peer(struct write_round *round, uint64_t peer_id, struct dr_err *err)
{
    const char *why = "";
    DR_AUTO(json) json_t *ids = json_array();
    for (uint32_t i = 0; i < round->count; i++) {
        if (has_active_missed(&round->write[i], peer_id)) {
            dr_json_push(&ids, json_integer(round->write[i].shard->id));
            why = round->write[i].why;
        }
    }
    if (json_array_size(ids) < 2) {
        return DR_OK;
    }
    enum dr_code rc = propose_all_dead(round, peer_id, ids, err);
    for (uint32_t i = 0; i < round->count; i++) {
        round->write[i].is_stale |= has_active_missed(&round->write[i], peer_id);
    }
    if (rc == DR_OK) {
        dr_log(round->c->log, DR_LOG_WARN, "replicas failed a write and are dead now",
               "collection=%s shards=%zu peer=%llu why=%s", round->r->info->name,
               json_array_size(ids), (unsigned long long)peer_id, why);
    }
    return rc == DR_STALE ? DR_OK : rc;
}

/* --- one replica --- */

/* The transfer that fills this replica, or NULL. */
static const struct dr_transfer *find_filling(const struct dr_collection_info *info,
                                              uint32_t shard_id, uint64_t peer_id)
{
    for (uint32_t i = 0; i < info->transfer_count; i++) {
        const struct dr_transfer *t = &info->transfer[i];
        if (!t->has_to_shard && t->shard_id == shard_id && t->to == peer_id) {
            return t;
        }
    }
    return nullptr;
}

static enum dr_code record_replica(struct write_round *round, const struct shard_write *w,
                                   uint32_t replica, struct dr_err *err)
{
    char *entry = nullptr;
    const struct dr_collection_info *info = round->r->info;
    const struct dr_replica *r = &w->shard->replica[replica];
    const struct dr_transfer *filling = find_filling(info, w->shard->id, r->peer_id);
    if (filling != nullptr) { /* or it could become Active without this write */
        enum dr_code ended = dr_transfer_end(round->c, info, "abort_transfer", filling, err);
        return ended == DR_NOT_FOUND ? DR_STALE : ended;
    }
    DR_TRY(dr_entry_replica_state(round->r->cat, info->name, w->shard->id, r->peer_id,
                                  DR_REPLICA_DEAD, &r->state, &entry, err));
    DR_TRY(propose_dead(round, entry, err));
    dr_log(round->c->log, DR_LOG_WARN, "a replica failed a write and is dead now",
           "collection=%s shard=%u peer=%llu why=%s", info->name, w->shard->id,
           (unsigned long long)r->peer_id, w->why);
    return DR_OK;
}

static enum dr_code record_part(struct write_round *round, struct shard_write *w,
                                struct dr_err *err)
{
    enum dr_code rc = DR_OK;
    bool is_missed = false;
    for (uint32_t k = 0; rc == DR_OK && k < w->shard->replica_count; k++) {
        if (has_missed(w, k)) {
            is_missed = true;
            rc = record_replica(round, w, k, err);
        }
    }
    w->is_stale |= rc == DR_STALE || (is_missed && w->confirmed >= w->needed);
    return rc == DR_STALE ? DR_OK : rc;
}

enum dr_code dr_write_record_failures(struct write_round *round, struct dr_err *err)
{
    enum dr_code rc = DR_OK;
    const struct dr_catalog *cat = round->r->cat;
    bool may_group = round->count > 1;
    for (uint32_t i = 0; rc == DR_OK && may_group && i < dr_catalog_peer_count(cat); i++) {
        rc = record_peer(round, dr_catalog_peer_at(cat, i)->id, err);
    }
    for (uint32_t i = 0; rc == DR_OK && i < round->count; i++) {
        rc = record_part(round, &round->write[i], err);
    }
    if (round->dead_index != 0) { /* or another peer may still read there */
        (void)dr_peers_settle(round->c, round->dead_index, DEAD_SETTLE_MS);
    }
    return rc;
}
