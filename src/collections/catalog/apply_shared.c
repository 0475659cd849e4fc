/* SPDX-License-Identifier: Apache-2.0 */
/* What the entries have in common when they are applied: finding the collection, reading keys and
 * placements, and storing the changed collection. Pure. */
#include <inttypes.h>
#include <string.h>

#include "collections/catalog/catalog_private.h"

const struct dr_catalog_collection *dr_apply_collection(struct dr_apply *a)
{
    const char *name = nullptr;
    const char *uuid = nullptr;
    uint32_t at = 0;
    (void)dr_jr_string(&a->fields, "name", true, &name);
    (void)dr_jr_string(&a->fields, "uuid", true, &uuid);
    if (a->fields.rc != DR_OK) {
        dr_apply_refuse(a, DR_INPUT, "%s", a->input_err.msg);
        return nullptr;
    }
    if (!dr_catalog_position(a->before, name, &at)) {
        dr_apply_refuse(a, DR_NOT_FOUND, "Collection `%s` doesn't exist!", name);
        return nullptr;
    }
    const struct dr_catalog_collection *c = dr_catalog_collection(a->before, at);
    if (strcmp(c->info.uuid, uuid) != 0) {
        dr_apply_refuse(a, DR_CONFLICT,
                        "Collection `%s` was deleted and created again after this request; "
                        "check it, then repeat the request",
                        name);
        return nullptr;
    }
    return c;
}

bool dr_apply_key(struct dr_apply *a, const char *field, bool is_required, struct dr_shard_key *out)
{
    const json_t *value = nullptr;
    if (!dr_jr_any(&a->fields, field, is_required, &value)) {
        return false;
    }
    a->fields.rc = dr_shard_key_from_json(value, field, out, &a->input_err);
    return a->fields.rc == DR_OK;
}

static enum dr_code freeze_draft(struct dr_apply *a, struct dr_catalog_draft *d,
                                 const struct dr_catalog_collection *old)
{
    struct dr_catalog_collection *made = nullptr;
    struct dr_err why = {};
    if (dr_draft_check(d, &why) != DR_OK) {
        dr_apply_refuse(a, DR_INPUT, "Collection `%s`: %s", d->info.name, why.msg);
        return DR_OK;
    }
    d->info.changed_at_index = a->index;
    DR_TRY(dr_draft_freeze(d, old, &made, a->err));
    dr_apply_clone(a);
    dr_catalog_put(a->after, made);
    return DR_OK;
}

enum dr_code dr_apply_finish(struct dr_apply *a, struct dr_catalog_draft *d,
                             const struct dr_catalog_collection *old)
{
    for (uint32_t i = 0; i < d->shard_count; i++) {
        d->shard[i].stable_since_index = 0;
    }
    return freeze_draft(a, d, old);
}

enum dr_code dr_apply_finish_shard(struct dr_apply *a, struct dr_catalog_draft *d,
                                   const struct dr_catalog_collection *old, uint32_t shard_id)
{
    for (uint32_t i = 0; i < d->shard_count; i++) {
        struct dr_shard *s = &d->shard[i];
        if (s->id == shard_id || d->is_resharding) { /* then a point goes to two shards */
            s->stable_since_index = 0;
        } else if (s->stable_since_index == 0) {
            s->stable_since_index = old->info.changed_at_index;
        }
    }
    return freeze_draft(a, d, old);
}

/* One shard's list of places in `peers` -> replicas by peer id. */
static void read_replicas(struct dr_apply *a, const json_t *peers, const json_t *places,
                          enum dr_replica_state state, struct dr_shard *s)
{
    size_t count = json_array_size(places);
    if (!json_is_array(places) || count == 0 || count > DR_REPLICAS_MAX) {
        dr_apply_refuse(a, DR_INPUT, "entry.placement: each shard has 1 to %d replicas",
                        DR_REPLICAS_MAX);
        return;
    }
    struct dr_replica *replica = dr_arena_array(a->arena, count, sizeof *replica);
    for (size_t i = 0; i < count; i++) {
        const json_t *location = json_array_get(places, i);
        json_int_t at = json_integer_value(location);
        if (!json_is_integer(location) || at < 0 || (uint64_t)at >= json_array_size(peers)) {
            dr_apply_refuse(a, DR_INPUT, "entry.placement: invalid index into the peers");
            return;
        }
        uint64_t id = (uint64_t)json_integer_value(json_array_get(peers, (size_t)at));
        size_t to = i;
        for (; to > 0 && replica[to - 1].peer_id > id; to--) {
            replica[to] = replica[to - 1];
        }
        replica[to] = (struct dr_replica){.peer_id = id, .state = state};
    }
    s->replica = replica;
    s->replica_count = (uint32_t)count;
}

void dr_apply_placement(struct dr_apply *a, const json_t *peers, const json_t *placement,
                        enum dr_replica_state state, struct dr_shard **out, uint32_t *count_out)
{
    *out = nullptr;
    DR_JSON_EACH (id, peers) {
        if (!json_is_integer(id) ||
            dr_catalog_peer(a->before, (uint64_t)json_integer_value(id)) == nullptr) {
            dr_apply_refuse(a, DR_INPUT, "placement contains unknown peers: [%" PRId64 "]",
                            (int64_t)json_integer_value(id));
            return;
        }
    }
    size_t count = json_array_size(placement);
    struct dr_shard *shard = dr_arena_array(a->arena, count + 1, sizeof *shard);
    memset(shard, 0, (count + 1) * sizeof *shard);
    for (size_t i = 0; i < count; i++) {
        read_replicas(a, peers, json_array_get(placement, i), state, &shard[i]);
        if (a->result->code != DR_OK) {
            return;
        }
    }
    *out = shard;
    *count_out = (uint32_t)count;
}
