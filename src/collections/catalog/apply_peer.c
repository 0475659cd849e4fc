/* SPDX-License-Identifier: Apache-2.0 */
/* Operations on peers: what one announces about itself, its data folder, and its removal. */
#include <inttypes.h>
#include <string.h>

#include "base/str.h"
#include "collections/catalog/catalog_private.h"

/* Reads a text of the peer that must fit its field. False if the entry is refused. */
static bool read_text(struct dr_apply *a, const char *field, bool is_required, char *buf,
                      size_t buf_bytes)
{
    const char *text = "";
    (void)dr_jr_string(&a->fields, field, is_required, &text);
    if (strlen(text) >= buf_bytes || !dr_entry_is_clean_text(text, strlen(text))) {
        dr_apply_refuse(a, DR_INPUT, "entry.%s: has at most %zu bytes and no control characters",
                        field, buf_bytes - 1);
        return false;
    }
    dr_copy_text(buf, buf_bytes, text);
    return true;
}

static bool is_same_peer(const struct dr_peer *a, const struct dr_peer *b)
{
    return a->id == b->id && a->format == b->format && strcmp(a->uri, b->uri) == 0 &&
           strcmp(a->raft, b->raft) == 0 && strcmp(a->version, b->version) == 0 &&
           strcmp(a->store, b->store) == 0;
}

static enum dr_code set_peers(struct dr_apply *a, const struct dr_peer *peer, uint32_t count)
{
    struct dr_peer_table *table = nullptr;
    DR_TRY(dr_peer_table_create(peer, count, &table, a->err));
    dr_apply_clone(a);
    dr_peer_table_unref(dr_apply_after(a)->peers);
    dr_apply_after(a)->peers = table;
    return DR_OK;
}

/* Copies all other peers, with room for one more. */
static struct dr_peer *copy_others(struct dr_apply *a, uint64_t id, uint32_t *count_out)
{
    const struct dr_peer_table *t = dr_apply_before(a)->peers;
    struct dr_peer *copy = dr_arena_array(a->arena, (size_t)t->count + 1, sizeof *copy);
    *count_out = 0;
    for (uint32_t i = 0; i < t->count; i++) {
        if (t->peer[i].id != id) {
            copy[(*count_out)++] = t->peer[i];
        }
    }
    return copy;
}

/* Returns a promoted collection, or NULL. A peer too old for promotions would skip its entries and
 * diverge. */
static const struct dr_collection_info *find_promoted(const struct dr_catalog *c)
{
    for (uint32_t i = 0; i < c->count; i++) {
        if (c->collection[i]->info.has_default_key) {
            return &c->collection[i]->info;
        }
    }
    return nullptr;
}

static bool check_format(struct dr_apply *a, const struct dr_peer *p)
{
    const struct dr_collection_info *promoted =
        p->format < DR_PROMOTE_FORMAT ? find_promoted(a->before) : nullptr;
    if (promoted != nullptr) {
        dr_apply_refuse(a, DR_REFUSED,
                        "peer %" PRIu64 " understands entries up to format %u, but `%s` is "
                        "promoted, which needs format %d: update its program first",
                        p->id, p->format, promoted->name, DR_PROMOTE_FORMAT);
    }
    return promoted == nullptr;
}

enum dr_code dr_apply_peer(struct dr_apply *a)
{
    struct dr_peer p;
    uint64_t format = 0;
    uint32_t count = 0;
    bool must_be_listed = false;
    memset(&p, 0, sizeof p);
    (void)dr_jr_bool(&a->fields, "listed", false, &must_be_listed);
    (void)dr_jr_u64(&a->fields, "id", true, 1, (uint64_t)INT64_MAX, &p.id);
    (void)dr_jr_u64(&a->fields, "format", true, 0, UINT32_MAX, &format);
    if (!read_text(a, "uri", true, p.uri, sizeof p.uri) ||
        !read_text(a, "raft", true, p.raft, sizeof p.raft) ||
        !read_text(a, "version", true, p.version, sizeof p.version) ||
        !read_text(a, "store", false, p.store, sizeof p.store) || !dr_apply_fields_end(a)) {
        return DR_OK;
    }
    p.format = (uint32_t)format;
    if (!check_format(a, &p)) {
        return DR_OK;
    }
    const struct dr_peer *before = dr_catalog_peer(a->before, p.id);
    if (before == nullptr && must_be_listed) {
        dr_apply_refuse(a, DR_NOT_FOUND, "peer %" PRIu64 " is not a member (any more)", p.id);
        return DR_OK;
    }
    if (before != nullptr && is_same_peer(before, &p)) {
        return DR_OK;
    }
    if (before == nullptr && dr_apply_before(a)->peers->count >= DR_PEERS_MAX) {
        dr_apply_refuse(a, DR_REFUSED, "the limit of %d peers is reached", DR_PEERS_MAX);
        return DR_OK;
    }
    struct dr_peer *peer = copy_others(a, p.id, &count);
    if (before != nullptr) {
        p.folder = before->folder;
    }
    peer[count++] = p;
    return set_peers(a, peer, count);
}

static bool is_on_peer(const struct dr_collection_info *c, uint64_t id)
{
    for (uint32_t i = 0; i < c->shard_count; i++) {
        if (dr_shard_replica(&c->shard[i], id) != nullptr) {
            return true;
        }
    }
    return false;
}

/* Transfers with the peer at one end cannot finish, so their destinations become Dead.
 * Those of a resharding stay, because one that is gone looks complete. A log from before folders
 * were registered must replay as it was first applied. */
static void end_transfers(struct dr_apply *a, struct dr_catalog_draft *d, uint64_t id)
{
    uint32_t kept = 0;
    bool keeps_resharding = dr_catalog_cluster_id(a->before) != 0;
    for (uint32_t i = 0; i < d->transfer_count; i++) {
        const struct dr_transfer t = d->transfer[i];
        if ((t.from != id && t.to != id) || (t.has_to_shard && keeps_resharding)) {
            d->transfer[kept++] = t;
            continue;
        }
        if (!t.has_to_shard && t.to != id) {
            dr_draft_set_replica(d, dr_draft_shard(d, t.shard_id), t.to, DR_REPLICA_DEAD);
        }
    }
    d->transfer_count = kept;
}

/* Removes the peer's replicas. A shard's last copy stays listed as Dead, so that its location is
 * not lost. */
static enum dr_code strip_collection(struct dr_apply *a, const struct dr_catalog_collection *c,
                                     uint64_t id)
{
    struct dr_catalog_draft d;
    dr_draft_begin(&d, a->arena, c, 0);
    end_transfers(a, &d, id);
    for (uint32_t i = 0; i < d.shard_count; i++) {
        struct dr_shard *s = &d.shard[i];
        bool has_copy = false;
        for (uint32_t k = 0; k < s->replica_count; k++) {
            has_copy = has_copy ||
                       (s->replica[k].peer_id != id && dr_replica_is_source(s->replica[k].state));
        }
        if (dr_shard_replica(s, id) != nullptr) {
            if (has_copy) {
                dr_draft_drop_replica(&d, s, id);
            } else {
                dr_draft_set_replica(&d, s, id, DR_REPLICA_DEAD);
            }
        }
    }
    return dr_apply_finish(a, &d, c);
}

/* A member other than `leaving` without a replica of the shard, or 0. Shards take turns. */
static uint64_t find_spare_peer(const struct dr_catalog *c, const struct dr_shard *s,
                                uint64_t leaving)
{
    uint64_t spare[DR_PEERS_MAX];
    uint32_t count = 0;
    for (uint32_t i = 0; i < c->peers->count; i++) {
        uint64_t id = c->peers->peer[i].id;
        if (id != leaving && dr_shard_replica(s, id) == nullptr) {
            spare[count++] = id;
        }
    }
    return count == 0 ? 0 : spare[s->id % count];
}

/* A removed peer whose replica can be made again on another member, or 0. */
static uint64_t find_orphan(const struct dr_catalog *c, const struct dr_shard *s, uint64_t leaving)
{
    uint64_t orphan = 0;
    bool has_source = false;
    for (uint32_t i = 0; i < s->replica_count; i++) {
        const struct dr_replica *r = &s->replica[i];
        if (r->peer_id == leaving || dr_catalog_peer(c, r->peer_id) == nullptr) {
            orphan = r->peer_id;
        } else if (dr_replica_is_source(r->state)) {
            has_source = true;
        }
    }
    return orphan != 0 && has_source && find_spare_peer(c, s, leaving) != 0 ? orphan : 0;
}

static bool has_orphans(const struct dr_catalog *c, const struct dr_collection_info *info)
{
    for (uint32_t i = 0; i < info->shard_count; i++) {
        if (find_orphan(c, &info->shard[i], 0) != 0) {
            return true;
        }
    }
    return false;
}

static void move_orphan(struct dr_apply *a, struct dr_catalog_draft *d, struct dr_shard *s,
                        uint64_t leaving)
{
    uint64_t orphan = find_orphan(a->before, s, leaving);
    if (orphan == 0) {
        return;
    }
    dr_draft_drop_replica(d, s, orphan);
    dr_draft_set_replica(d, s, find_spare_peer(a->before, s, leaving), DR_REPLICA_DEAD);
}

/* Marks the replicas of peer `lost` (0: none) Dead. Replicas of removed peers move to a member,
 * which then asks for a copy; without a spare member they stay on the record as missing. */
static enum dr_code replace_copies(struct dr_apply *a, const struct dr_catalog_collection *c,
                                   uint64_t lost, bool is_leaving)
{
    struct dr_catalog_draft d;
    dr_draft_begin(&d, a->arena, c, 0);
    end_transfers(a, &d, lost);
    for (uint32_t i = 0; i < d.shard_count; i++) {
        if (dr_shard_replica(&d.shard[i], lost) != nullptr) {
            dr_draft_set_replica(&d, &d.shard[i], lost, DR_REPLICA_DEAD);
        }
        move_orphan(a, &d, &d.shard[i], is_leaving ? lost : 0);
    }
    return dr_apply_finish(a, &d, c);
}

enum dr_code dr_apply_folder(struct dr_apply *a)
{
    const struct dr_catalog *before = a->before;
    struct dr_folder folder = {};
    uint64_t id = 0;
    uint32_t count = 0;
    (void)dr_jr_u64(&a->fields, "id", true, 1, INT64_MAX, &id);
    (void)dr_jr_u64(&a->fields, "cluster", true, 1, INT64_MAX, &folder.cluster_id);
    (void)dr_jr_u64(&a->fields, "folder", true, 1, INT64_MAX, &folder.id);
    (void)dr_jr_u64(&a->fields, "generation", true, 1, INT64_MAX, &folder.generation);
    if (!dr_apply_fields_end(a)) {
        return DR_OK;
    }
    const struct dr_peer *listed = dr_catalog_peer(before, id);
    if (listed == nullptr) {
        dr_apply_refuse(a, DR_NOT_FOUND, "Peer %" PRIu64 " does not exist", id);
        return DR_OK;
    }
    if (folder.generation <= listed->folder.generation) {
        dr_apply_refuse(a, DR_CONFLICT, "peer %" PRIu64 " has registered a newer folder", id);
        return DR_OK;
    }
    uint64_t lost = listed->folder.id != 0 && listed->folder.id != folder.id ? id : 0;
    for (uint32_t i = 0; i < before->count; i++) {
        const struct dr_catalog_collection *c = before->collection[i];
        if (is_on_peer(&c->info, lost) || has_orphans(before, &c->info)) {
            DR_TRY(replace_copies(a, c, lost, false));
            if (a->result->code != DR_OK) {
                return DR_OK;
            }
        }
    }
    struct dr_peer *peer = copy_others(a, id, &count);
    if (dr_catalog_cluster_id(before) != 0) { /* the first registration names the cluster */
        folder.cluster_id = dr_catalog_cluster_id(before);
    }
    peer[count] = *listed;
    peer[count++].folder = folder;
    return set_peers(a, peer, count);
}

static bool is_resharding_with(const struct dr_collection_info *c, uint64_t id)
{
    for (uint32_t i = 0; i < c->transfer_count; i++) {
        const struct dr_transfer *t = &c->transfer[i];
        if (t->has_to_shard && (t->from == id || t->to == id)) {
            return true;
        }
    }
    return false;
}

enum dr_code dr_apply_remove_peer(struct dr_apply *a)
{
    uint64_t id = 0;
    bool is_forced = false;
    uint32_t count = 0;
    (void)dr_jr_u64(&a->fields, "id", true, 1, (uint64_t)INT64_MAX, &id);
    (void)dr_jr_bool(&a->fields, "force", true, &is_forced);
    if (!dr_apply_fields_end(a)) {
        return DR_OK;
    }
    if (dr_catalog_peer(a->before, id) == nullptr) {
        dr_apply_refuse(a, DR_NOT_FOUND, "Peer %" PRIu64 " does not exist", id);
        return DR_OK;
    }
    for (uint32_t i = 0; i < dr_apply_before(a)->count; i++) {
        const struct dr_catalog_collection *c = dr_apply_before(a)->collection[i];
        if (c->info.resharding != nullptr && c->info.resharding->peer_id == id) {
            dr_apply_refuse(a, DR_CONFLICT,
                            "Cannot remove peer %" PRIu64
                            ": it leads the resharding of `%s`; finish or abort that first",
                            id, c->info.name);
            return DR_OK;
        }
        if (dr_catalog_cluster_id(a->before) != 0 && is_resharding_with(&c->info, id)) {
            dr_apply_refuse(
                a, DR_CONFLICT,
                "Cannot remove peer %" PRIu64
                ": it transfers points for the resharding of `%s`; abort that transfer first",
                id, c->info.name);
            return DR_OK;
        }
        if (!is_on_peer(&c->info, id)) {
            continue;
        }
        if (!is_forced) {
            dr_apply_refuse(a, DR_CONFLICT,
                            "Cannot remove peer %" PRIu64 " as there are shards on it", id);
            return DR_OK;
        }
        /* A log from before folders were registered must replay as it was first applied. */
        DR_TRY(dr_catalog_cluster_id(a->before) == 0 ? strip_collection(a, c, id)
                                                     : replace_copies(a, c, id, true));
        if (a->result->code != DR_OK) {
            return DR_OK;
        }
    }
    struct dr_peer *peer = copy_others(a, id, &count);
    return set_peers(a, peer, count);
}
