/* SPDX-License-Identifier: Apache-2.0 */
/* Gives the target the source's shard keys, replicas and peers. Qdrant does not record whether a
 * key was pinned, so each key stays on the peers that hold it now. Worker threads. */
#include "jobs/qdrant/reshard/reshard_private.h"

#include <stdio.h>

#include "base/fault.h"
#include "base/hash.h"
#include "base/json_build.h"
#include "engine/step/step.h"

constexpr size_t ID_BYTES = 24;
constexpr int TRANSFER_TRIES_MAX = 5;

/* An id above 2^63 - 1 is a string of digits. */
static const char *id_text(const json_t *id, char buf[ID_BYTES])
{
    (void)snprintf(buf, ID_BYTES, "%lld", json_integer_value(id));
    return json_is_string(id) ? json_string_value(id) : buf;
}

/* {shard: {peer: whether that replica is ready}} of one key, or with NULL of all. NULL if a text is
 * not UTF-8. */
static json_t *list_shards(const struct dr_qdrant_collection *c, const json_t *key)
{
    json_t *shards = json_object(), *replica;
    char id[ID_BYTES], peer[ID_BYTES];
    size_t i;
    for (int is_remote = 0; is_remote < 2; is_remote++) {
        const json_t *list =
            json_object_get(c->cluster, is_remote ? "remote_shards" : "local_shards");
        json_array_foreach(list, i, replica)
        {
            if (key != nullptr && !json_equal(key, json_object_get(replica, "shard_key"))) {
                continue;
            }
            const struct dr_json_span state = reshard_span(dr_json_get_text(replica, "state"));
            const char *shard = id_text(json_object_get(replica, "shard_id"), id);
            json_t *peers = json_object_get(shards, shard);
            peers = peers != nullptr ? json_incref(peers) : json_object();
            dr_json_put(&peers,
                        id_text(json_object_get(is_remote ? replica : c->cluster, "peer_id"), peer),
                        json_boolean(dr_json_span_is(state, "Active") ||
                                     dr_json_span_is(state, "Listener")));
            dr_json_put(&shards, shard, peers);
        }
    }
    return shards;
}

static size_t count_ready(json_t *replicas)
{
    size_t count = 0;
    DR_JSON_MEMBERS (peer, is_ready, replicas) {
        count += json_is_true(is_ready);
    }
    return count;
}

int64_t reshard_placement_digest(const struct dr_qdrant_collection *c)
{
    json_t *shards = list_shards(c, nullptr), *replicas, *value;
    const char *shard, *peer;
    uint64_t sum = 0;
    json_object_foreach(shards, shard, replicas)
    {
        json_object_foreach(replicas, peer, value)
        {
            sum += dr_fnv1a(dr_fnv1a(DR_FNV_START, shard, strlen(shard) + 1), peer, strlen(peer));
        }
    }
    json_decref(shards);
    return (int64_t)(sum >> 1 | 1);
}

/* What the source asks of the shards of one key of the target. */
struct placement {
    json_t *shards;  /* of the target */
    json_t *peers;   /* an object whose keys are the source's peers */
    size_t replicas; /* the most that a shard of the source has */
    size_t ready;    /* the fewest that are ready in one */
    size_t total;    /* of all its shards */
    bool is_pinned;  /* no other peer may hold a replica */
    bool is_same_key;
};

static void dr_auto_placement(const struct placement *p)
{
    json_decref(p->shards);
    json_decref(p->peers);
}

/* A key that can get points from any other follows the whole source. Release *out in any case. */
static enum dr_code find_placement(const struct reshard_run *run, struct dr_json_span key,
                                   struct placement *out, struct dr_err *err)
{
    const struct dr_qdrant_collection *source = &run->collection[run->from];
    const bool is_merged = run->task.field == nullptr && run->task.default_key != nullptr &&
                           json_array_size(run->collection[RESHARD_OLD].keys) > 1;
    json_t *value = nullptr, *replicas;
    const char *shard;
    enum dr_code rc = key.at == nullptr ? DR_OK : dr_qdrant_parse(key, &value, err);
    *out = (struct placement){.shards = list_shards(&run->collection[run->to], value),
                              .peers = json_object(),
                              .is_pinned = key.at != nullptr && json_array_size(source->keys) > 0,
                              .is_same_key = !is_merged && dr_qdrant_has_key(source, key)};
    DR_AUTO(json) json_t *shards = list_shards(source, out->is_same_key ? value : nullptr);
    bool has_failed = shards == nullptr || out->shards == nullptr;
    json_object_foreach(shards, shard, replicas)
    {
        const size_t count = json_object_size(replicas), ready = count_ready(replicas);
        out->replicas = count > out->replicas ? count : out->replicas;
        out->ready = out->total == 0 || ready < out->ready ? ready : out->ready;
        out->total += count;
        has_failed = json_object_update(out->peers, replicas) != 0 || has_failed;
    }
    json_decref(value);
    return rc == DR_OK && has_failed ? dr_fail_text(err) : rc;
}

/* --- keys ------------------------------------------------------------------------------------ */

static struct dr_json_span key_at(const json_t *keys, size_t i)
{
    return reshard_span(json_string_value(json_array_get(keys, i)));
}

static enum dr_code send_text(struct reshard_run *run, const char *method, const char *path,
                              struct dr_str *body, struct dr_err *err)
{
    const struct dr_qdrant_call call = {
        .method = method, .collection = run->task.name[run->to], .path = path, .is_write = true};
    return dr_qdrant_send_built(run->client, call, body, nullptr, err);
}

static enum dr_code create_key(struct reshard_run *run, struct dr_json_span key, struct dr_err *err)
{
    const json_t *factor = json_object_get(run->collection[run->from].params, "replication_factor");
    DR_AUTO(placement) struct placement p = {};
    struct dr_str body = {};
    const char *peer, *before = ",\"placement\":[";
    json_t *value;
    DR_TRY(find_placement(run, key, &p, err));
    dr_str_addf(&body, "{\"shard_key\":%.*s", (int)key.len, key.at);
    if (p.is_same_key || (json_int_t)p.replicas > json_integer_value(factor)) {
        dr_str_addf(&body, ",\"replication_factor\":%zu", p.replicas);
    }
    json_object_foreach(p.is_pinned ? p.peers : nullptr, peer, value)
    {
        dr_str_addf(&body, "%s%s", before, peer);
        before = ",";
    }
    dr_str_add(&body, p.is_pinned ? "]}" : "}");
    return send_text(run, "PUT", "/shards" RESHARD_CONSENSUS_WAIT, &body, err);
}

enum dr_code reshard_add_key(struct reshard_run *run, struct dr_json_span key, struct dr_err *err)
{
    struct dr_qdrant_collection *c = &run->collection[run->to];
    const char *name = run->task.name[run->to];
    if (dr_qdrant_has_key(c, key)) {
        return DR_OK;
    }
    if (run->task.field != nullptr && json_array_size(c->keys) >= RESHARD_KEYS_MAX) {
        return dr_fail(err, DR_REFUSED,
                       "%s needs more than %d shard keys; roll back, and name the large tenants "
                       "with --dedicated",
                       name, RESHARD_KEYS_MAX);
    }
    enum dr_code rc = create_key(run, key, err);
    dr_fault_point("reshard.key_created");
    if (rc == DR_OK) {
        return dr_json_add(c->keys, json_stringn(key.at, key.len), err);
    }
    /* The application, or a request whose reply was lost, may have been quicker. */
    DR_AUTO(qdrant_collection) struct dr_qdrant_collection now = {};
    if (rc == DR_INPUT && dr_qdrant_describe(run->client, name, &now, nullptr) == DR_OK &&
        dr_qdrant_has_key(&now, key)) {
        return dr_fail(err, DR_STALE, "%s has got a new shard key", name);
    }
    return rc;
}

enum dr_code reshard_add_keys(struct reshard_run *run, struct dr_err *err)
{
    const json_t *planned =
        run->to == RESHARD_NEW ? json_object_get(run->command, "keys") : nullptr;
    const json_t *keys =
        run->task.default_key == nullptr ? run->collection[run->from].keys : planned;
    const size_t had = json_array_size(run->collection[run->to].keys);
    for (size_t i = 0; i < json_array_size(keys); i++) {
        DR_TRY(reshard_add_key(run, key_at(keys, i), err));
    }
    return json_array_size(run->collection[run->to].keys) > had ? reshard_describe(run, err)
                                                                : DR_OK;
}

/* A key that still has points was written while its collection was out of use, and stays. */
enum dr_code reshard_drop_keys(struct reshard_run *run, struct dr_err *err)
{
    const json_t *keys = run->task.default_key == nullptr ? run->collection[run->to].keys : nullptr;
    for (size_t i = 0; i < json_array_size(keys); i++) {
        const struct dr_json_span key = key_at(keys, i);
        uint64_t points = 1;
        if (!dr_qdrant_has_key(&run->collection[run->from], key)) {
            DR_TRY(dr_qdrant_count(run->client, run->task.name[run->to], reshard_span(nullptr), key,
                                   &points, err));
        }
        if (points == 0) {
            struct dr_str body = {};
            dr_str_addf(&body, "{\"shard_key\":%s}", key.at);
            DR_TRY(send_text(run, "POST", "/shards/delete" RESHARD_CONSENSUS_WAIT, &body, err));
        }
    }
    return DR_OK;
}

/* --- replicas -------------------------------------------------------------------------------- */

/* A peer of `peers` that `others` lacks, if possible one that is ready. NULL: there is none. */
static const char *find_peer(json_t *peers, const json_t *others)
{
    const char *peer, *found = nullptr;
    json_t *is_ready;
    json_object_foreach(peers, peer, is_ready)
    {
        if (json_object_get(others, peer) == nullptr &&
            (found == nullptr || json_is_true(is_ready))) {
            found = peer;
        }
    }
    return found;
}

/* After a reshard into fewer shards, a key may not fill all its former peers. That is not a move.
 */
static bool has_only_shrunk(const struct placement *p)
{
    DR_AUTO(json) json_t *former = json_object();
    DR_JSON_MEMBERS (shard, replicas, p->shards) {
        (void)json_object_update(former, replicas);
    }
    return p->total < json_object_size(former) &&
           json_object_size(p->shards) * p->replicas > p->total &&
           find_peer(p->peers, former) == nullptr;
}

struct repair {
    char reason[DR_REASON_BYTES];  /* to wait; "": all is in place */
    char request[DR_REASON_BYTES]; /* the transfer to start first, or "" */
};

static void find_repair(const struct reshard_run *run, const struct placement *p,
                        struct repair *out)
{
    const bool is_pinned = p->is_pinned && (run->to == RESHARD_NEW || !has_only_shrunk(p));
    DR_JSON_MEMBERS (shard, replicas, p->shards) {
        const char *stray = is_pinned ? find_peer(replicas, p->peers) : nullptr;
        const char *vacant = find_peer(p->peers, replicas);
        if (stray != nullptr && vacant == nullptr &&
            count_ready(replicas) == json_object_size(replicas)) {
            (void)snprintf(out->request, sizeof out->request,
                           "{\"drop_replica\":{\"shard_id\":%s,\"peer_id\":%s}}", shard, stray);
        } else if (vacant != nullptr && count_ready(replicas) > 0 &&
                   (stray != nullptr || json_object_size(replicas) < p->replicas)) {
            (void)snprintf(out->request, sizeof out->request,
                           "{\"%s_shard\":{\"shard_id\":%s,\"from_peer_id\":%s,\"to_peer_id\":%s}}",
                           dr_json_get_flag(replicas, stray) ? "move" : "replicate", shard,
                           dr_json_get_flag(replicas, stray) ? stray : find_peer(replicas, nullptr),
                           vacant);
        } else if (stray == nullptr && count_ready(replicas) >= p->ready) {
            continue;
        }
        (void)snprintf(out->reason, sizeof out->reason,
                       "shard %s of %s does not have the active replicas and peers of %s", shard,
                       run->task.name[run->to], run->task.name[run->from]);
        return;
    }
}

static enum dr_code find_first_repair(const struct reshard_run *run, struct repair *out,
                                      struct dr_err *err)
{
    const struct dr_qdrant_collection *target = &run->collection[run->to];
    const size_t count = target->is_custom ? json_array_size(target->keys) : 1;
    for (size_t side = 0; side < 2; side++) {
        if (dr_json_get_length(run->collection[side].cluster, "shard_transfers") > 0) {
            dr_copy_text(out->reason, sizeof out->reason, "a shard is being transferred");
        }
    }
    for (size_t i = 0; i < count && out->reason[0] == '\0'; i++) {
        DR_AUTO(placement) struct placement p = {};
        DR_TRY(find_placement(run, key_at(target->keys, i), &p, err));
        const bool is_new_key = run->to == RESHARD_NEW && run->task.default_key != nullptr;
        if (p.is_same_key || is_new_key || !target->is_custom) {
            find_repair(run, &p, out);
        }
    }
    return DR_OK;
}

enum dr_code reshard_match_replicas(struct reshard_run *run, struct dr_err *err)
{
    struct repair last = {};
    int tries = 0;
    if (run->to == RESHARD_OLD &&
        run->ledger.placement == reshard_placement_digest(&run->collection[RESHARD_NEW])) {
        return DR_OK; /* nothing has moved since the switch */
    }
    for (;;) {
        struct repair next = {};
        DR_TRY(find_first_repair(run, &next, err));
        if (next.reason[0] == '\0') {
            return DR_OK;
        }
        if (next.request[0] != '\0') {
            struct dr_str body = {};
            tries = strcmp(next.request, last.request) == 0 ? tries + 1 : 0;
            last = next;
            if (tries == TRANSFER_TRIES_MAX) {
                return dr_fail(err, DR_CONFLICT,
                               "%s, and its transfers fail; see Qdrant's log, then retry the step",
                               next.reason);
            }
            dr_str_add(&body, next.request);
            DR_TRY(send_text(run, "POST", "/cluster" RESHARD_CONSENSUS_WAIT, &body, err));
        }
        if (!run->env->wait(run->env->arg, next.reason)) {
            return dr_fail(err, DR_STOPPED, "the operation is not meant to be running");
        }
        DR_TRY(reshard_describe(run, err));
    }
}
