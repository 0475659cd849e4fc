/* SPDX-License-Identifier: Apache-2.0 */
/* Builds the entries about shard keys, replicas, transfers, reshardings and peers, from the bodies
 * that clients of Qdrant send. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/json_build.h"
#include "collections/catalog/catalog_private.h"

/* Copy a whole number of the request into the entry, under the entry's name for it. */
static enum dr_code copy_number(json_t *entry, const char *field, const json_t *op,
                                const char *op_field, bool is_required, uint64_t max,
                                struct dr_err *err)
{
    uint64_t number = UINT64_MAX;
    DR_TRY(dr_entry_number(op, op_field, 0, max, &number, err));
    if (number == UINT64_MAX) {
        return is_required ? dr_fail(err, DR_INPUT, "%s: is missing", op_field) : DR_OK;
    }
    return dr_json_set(entry, field, json_integer((json_int_t)number), err);
}

static enum dr_code copy_key(json_t *entry, const char *field, const json_t *op,
                             const char *op_field, bool is_required, struct dr_err *err)
{
    struct dr_shard_key key;
    const json_t *value = dr_json_get_present(op, op_field);
    if (value == nullptr) {
        return is_required ? dr_fail(err, DR_INPUT, "%s: is missing", op_field) : DR_OK;
    }
    DR_TRY(dr_shard_key_from_json(value, op_field, &key, err));
    return dr_json_set(entry, field, json_incref((json_t *)value), err);
}

/* The peers of "placement"; *count_out stays 0 and *is_given_out false without it. */
static enum dr_code read_pool(const json_t *body, uint64_t *pool, uint32_t *count_out,
                              bool *is_given_out, struct dr_err *err)
{
    const json_t *list = dr_json_get_present(body, "placement");
    *count_out = 0;
    *is_given_out = list != nullptr;
    if (list == nullptr) {
        return DR_OK;
    }
    if (!json_is_array(list) || json_array_size(list) > DR_PEERS_MAX) {
        return dr_fail(err, DR_INPUT, "placement: expected a list of at most %d peer ids",
                       DR_PEERS_MAX);
    }
    DR_JSON_EACH (id, list) {
        if (!json_is_integer(id) || json_integer_value(id) <= 0) {
            return dr_fail(err, DR_INPUT, "placement: expected a list of peer ids");
        }
        pool[(*count_out)++] = (uint64_t)json_integer_value(id);
    }
    return DR_OK;
}

static enum dr_code fill_create_key(const struct dr_catalog *c,
                                    const struct dr_collection_info *info, json_t *entry,
                                    const json_t *body, uint64_t seed, struct dr_err *err)
{
    uint64_t pool[DR_PEERS_MAX];
    uint32_t pool_count = 0;
    bool is_pool_given = false;
    uint64_t shards = info->shard_number;
    uint64_t replicas = info->replication_factor;
    const json_t *state = dr_json_get_present(body, "initial_state");
    DR_TRY(copy_key(entry, "key", body, "shard_key", true, err));
    if (state != nullptr && !json_is_string(state)) {
        return dr_fail(err, DR_INPUT, "initial_state: expected \"Active\" or \"Partial\"");
    }
    DR_TRY(dr_json_set(entry, "state",
                       state == nullptr ? json_string(dr_replica_state_name(DR_REPLICA_ACTIVE))
                                        : json_incref((json_t *)state),
                       err));
    DR_TRY(dr_entry_number(body, "shard_number", 1, DR_SHARDS_MAX, &shards, err));
    DR_TRY(dr_entry_number(body, "shards_number", 1, DR_SHARDS_MAX, &shards, err));
    DR_TRY(dr_entry_number(body, "replication_factor", 1, DR_FACTOR_MAX, &replicas, err));
    DR_TRY(read_pool(body, pool, &pool_count, &is_pool_given, err));
    return dr_entry_place(c, entry, (uint32_t)shards, (uint32_t)replicas,
                          is_pool_given ? pool : nullptr, pool_count, seed, err);
}

enum dr_code dr_entry_create_key(const struct dr_catalog *c, const char *name, const json_t *body,
                                 uint64_t seed, char **out, struct dr_err *err)
{
    const struct dr_collection_info *info = nullptr;
    DR_AUTO(json) json_t *entry = nullptr;
    *out = nullptr;
    DR_TRY(dr_entry_begin_collection(c, "create_key", name, &info, &entry, err));
    if (info->method == DR_SHARDING_AUTO) {
        return dr_fail(err, DR_INPUT, "Shard Key cannot be created with Auto sharding method");
    }
    DR_TRY(fill_create_key(c, info, entry, body, seed, err));
    return dr_entry_end(c, entry, out, err);
}

enum dr_code dr_entry_drop_key(const struct dr_catalog *c, const char *name, const json_t *body,
                               char **out, struct dr_err *err)
{
    const struct dr_collection_info *info = nullptr;
    DR_AUTO(json) json_t *entry = nullptr;
    *out = nullptr;
    DR_TRY(dr_entry_begin_collection(c, "drop_key", name, &info, &entry, err));
    const json_t *confirm = dr_json_get_present(body, "confirm");
    DR_TRY(copy_key(entry, "key", body, "shard_key", true, err));
    if (confirm != nullptr) {
        if (!json_is_boolean(confirm)) {
            return dr_fail(err, DR_INPUT, "confirm: expected true or false");
        }
        DR_TRY(dr_json_set(entry, "confirm", json_incref((json_t *)confirm), err));
    }
    return dr_entry_end(c, entry, out, err);
}

static enum dr_code fill_promote(const struct dr_collection_info *info, json_t *entry,
                                 const json_t *body, struct dr_err *err)
{
    DR_TRY(copy_key(entry, "key", body, "default_shard_key", false, err));
    if (json_object_get(entry, "key") == nullptr) {
        DR_TRY(dr_json_set(entry, "key", json_string("default"), err));
    }
    json_t *ids = json_array();
    for (uint32_t i = 0; i < info->shard_count; i++) {
        dr_json_push(&ids, json_integer(info->shard[i].id));
    }
    return dr_json_set(entry, "shard_ids", ids, err);
}

enum dr_code dr_entry_promote(const struct dr_catalog *c, const char *name, const json_t *body,
                              char **out, struct dr_err *err)
{
    const struct dr_collection_info *info = nullptr;
    DR_AUTO(json) json_t *entry = nullptr;
    *out = nullptr;
    DR_TRY(dr_entry_check_body(body, err));
    DR_TRY(dr_entry_begin_collection(c, "promote_to_custom_sharding", name, &info, &entry, err));
    DR_TRY(fill_promote(info, entry, body, err));
    return dr_entry_end(c, entry, out, err);
}

/* --- POST /collections/{name}/cluster --- */

struct cluster_call {
    const struct dr_catalog *c;
    const struct dr_collection_info *info;
    const json_t *op; /* the operation's object */
    json_t *entry;
    uint64_t seed;
};

static enum dr_code fill_transfer(const struct cluster_call *k, bool has_method, struct dr_err *err)
{
    DR_TRY(copy_number(k->entry, "shard_id", k->op, "shard_id", true, UINT32_MAX, err));
    DR_TRY(copy_number(k->entry, "from", k->op, "from_peer_id", true, INT64_MAX, err));
    DR_TRY(copy_number(k->entry, "to", k->op, "to_peer_id", true, INT64_MAX, err));
    DR_TRY(copy_number(k->entry, "to_shard_id", k->op, "to_shard_id", false, UINT32_MAX, err));
    if (!has_method) {
        return DR_OK;
    }
    const json_t *method = dr_json_get_present(k->op, "method");
    if (method != nullptr && !json_is_string(method)) {
        return dr_fail(err, DR_INPUT, "method: expected the name of a transfer method");
    }
    const char *fallback = json_object_get(k->entry, "to_shard_id") == nullptr
                               ? "stream_records"
                               : "resharding_stream_records";
    return dr_json_set(k->entry, "method",
                       method == nullptr ? json_string(fallback) : json_incref((json_t *)method),
                       err);
}

static enum dr_code fill_replicate(const struct cluster_call *k, struct dr_err *err)
{
    DR_TRY(fill_transfer(k, true, err));
    return dr_json_set(k->entry, "sync", json_true(), err);
}

static enum dr_code fill_move(const struct cluster_call *k, struct dr_err *err)
{
    DR_TRY(fill_transfer(k, true, err));
    return dr_json_set(k->entry, "sync", json_false(), err);
}

static enum dr_code fill_restart(const struct cluster_call *k, struct dr_err *err)
{
    return fill_transfer(k, true, err);
}

static enum dr_code fill_end(const struct cluster_call *k, struct dr_err *err)
{
    return fill_transfer(k, false, err);
}

static enum dr_code fill_drop_replica(const struct cluster_call *k, struct dr_err *err)
{
    DR_TRY(copy_number(k->entry, "shard_id", k->op, "shard_id", true, UINT32_MAX, err));
    return copy_number(k->entry, "peer_id", k->op, "peer_id", true, INT64_MAX, err);
}

static enum dr_code fill_nothing(const struct cluster_call *k, struct dr_err *err)
{
    return DR_OK;
}

void dr_uuid_from_bits(uint64_t a, uint64_t b, char text[DR_UUID_TEXT_BYTES])
{
    (void)snprintf(text, DR_UUID_TEXT_BYTES, "%08x-%04x-4%03x-%04x-%012" PRIx64,
                   (unsigned)(a >> 32), (unsigned)(a >> 16 & 0xffff), (unsigned)(a & 0xfff),
                   (unsigned)(0x8000 | (b >> 48 & 0x3fff)), b & UINT64_C(0xffffffffffff));
}

/* A version 4 UUID from the seed: the proposer drew that at random. */
static enum dr_code set_uuid(const struct cluster_call *k, struct dr_err *err)
{
    const json_t *given = dr_json_get_present(k->op, "uuid");
    char text[DR_UUID_TEXT_BYTES];
    if (given != nullptr) {
        return json_is_string(given)
                   ? dr_json_set(k->entry, "resharding_uuid", json_incref((json_t *)given), err)
                   : dr_fail(err, DR_INPUT, "uuid: expected a text");
    }
    const uint64_t low[2] = {k->seed, 1};
    const uint64_t high[2] = {k->seed, 2};
    dr_uuid_from_bits(dr_catalog_hash_words(low, 2), dr_catalog_hash_words(high, 2), text);
    return dr_json_set(k->entry, "resharding_uuid", json_string(text), err);
}

/* The shard that a resharding adds or removes, computed as it is when the entry is applied. */
static enum dr_code set_resharding_shard(const struct cluster_call *k, bool is_up,
                                         struct dr_err *err)
{
    struct dr_shard_key key;
    const json_t *given = json_object_get(k->entry, "key");
    uint64_t peer_id = 0;
    if (given != nullptr) {
        DR_TRY(dr_shard_key_from_json(given, "shard_key", &key, err));
    }
    const struct dr_key_ring *ring = dr_collection_ring(k->info, given == nullptr ? nullptr : &key);
    uint32_t at = 0;
    bool is_there = dr_catalog_position(k->c, k->info->name, &at);
    uint32_t shard_id = 0; /* without a ring apply says what is wrong */
    if (is_up && is_there) {
        shard_id = k->info->method == DR_SHARDING_CUSTOM ? k->c->collection[at]->next_shard_id
                                                         : k->info->shard_count;
        DR_TRY(dr_entry_pick_peer(k->c, k->seed, &peer_id, err));
    } else if (ring != nullptr) {
        shard_id = ring->shard_id[ring->shard_count - 1];
        peer_id = dr_collection_shard(k->info, shard_id)->replica[0].peer_id;
    } else {
        DR_TRY(dr_entry_pick_peer(k->c, k->seed, &peer_id, err));
    }
    DR_TRY(dr_json_set(k->entry, "shard_id", json_integer(shard_id), err));
    DR_TRY(copy_number(k->entry, "peer_id", k->op, "peer_id", false, INT64_MAX, err));
    if (json_object_get(k->entry, "peer_id") == nullptr) {
        DR_TRY(dr_json_set(k->entry, "peer_id", json_integer((json_int_t)peer_id), err));
    }
    return DR_OK;
}

static enum dr_code fill_start_resharding(const struct cluster_call *k, struct dr_err *err)
{
    const char *direction = dr_json_get_text(k->op, "direction");
    if (direction == nullptr) {
        return dr_fail(err, DR_INPUT, "direction: expected \"up\" or \"down\"");
    }
    DR_TRY(dr_json_set(k->entry, "direction", json_string(direction), err));
    DR_TRY(copy_key(k->entry, "key", k->op, "shard_key", false, err));
    DR_TRY(set_uuid(k, err));
    return set_resharding_shard(k, strcmp(direction, "up") == 0, err);
}

static const struct {
    const char *name; /* on the wire */
    const char *op;   /* in the entry */
    enum dr_code (*fill)(const struct cluster_call *k, struct dr_err *err);
} cluster_ops[] = {
    {"move_shard", "start_transfer", fill_move},
    {"replicate_shard", "start_transfer", fill_replicate},
    {"abort_transfer", "abort_transfer", fill_end},
    {"restart_transfer", "restart_transfer", fill_restart},
    {"finish_transfer", "finish_transfer", fill_end},
    {"drop_replica", "drop_replica", fill_drop_replica},
    {"start_resharding", "start_resharding", fill_start_resharding},
    {"abort_resharding", "abort_resharding", fill_nothing},
    {"commit_read_hash_ring", "commit_read_hash_ring", fill_nothing},
    {"commit_write_hash_ring", "commit_write_hash_ring", fill_nothing},
    {"finish_resharding", "finish_resharding", fill_nothing},
};

enum dr_code dr_entry_cluster(const struct dr_catalog *c, const char *name, const json_t *body,
                              uint64_t seed, char **out, struct dr_err *err)
{
    *out = nullptr;
    if (!json_is_object(body) || json_object_size(body) != 1) {
        return dr_fail(err, DR_INPUT,
                       "body: expected an object with exactly one operation, such "
                       "as {\"move_shard\": {...}}");
    }
    void *only = json_object_iter((json_t *)body);
    const char *wanted = json_object_iter_key(only);
    struct cluster_call k = {.c = c, .op = json_object_iter_value(only), .seed = seed};
    DR_TRY(dr_entry_check_body(k.op, err));
    if (strcmp(wanted, "create_sharding_key") == 0) {
        return dr_entry_create_key(c, name, k.op, seed, out, err);
    }
    if (strcmp(wanted, "drop_sharding_key") == 0) {
        return dr_entry_drop_key(c, name, k.op, out, err);
    }
    if (strcmp(wanted, "promote_to_custom_sharding") == 0) {
        return dr_entry_promote(c, name, k.op, out, err);
    }
    for (size_t i = 0; i < sizeof cluster_ops / sizeof cluster_ops[0]; i++) {
        if (strcmp(cluster_ops[i].name, wanted) == 0) {
            DR_AUTO(json) json_t *entry = nullptr;
            DR_TRY(dr_entry_begin_collection(c, cluster_ops[i].op, name, &k.info, &entry, err));
            k.entry = entry;
            DR_TRY(cluster_ops[i].fill(&k, err));
            return dr_entry_end(c, entry, out, err);
        }
    }
    return dr_fail(err, DR_UNSUPPORTED, "unknown operation \"%.64s\"", wanted);
}

enum dr_code dr_entry_replica_state(const struct dr_catalog *c, const char *name, uint32_t shard_id,
                                    uint64_t peer_id, enum dr_replica_state state,
                                    const enum dr_replica_state *from, char **out,
                                    struct dr_err *err)
{
    const struct dr_collection_info *info = nullptr;
    DR_AUTO(json) json_t *entry = nullptr;
    *out = nullptr;
    DR_TRY(dr_entry_begin_collection(c, "replica_state", name, &info, &entry, err));
    DR_TRY(dr_json_set(entry, "shard_id", json_integer(shard_id), err));
    DR_TRY(dr_json_set(entry, "peer_id", json_integer((json_int_t)peer_id), err));
    DR_TRY(dr_json_set(entry, "state", json_string(dr_replica_state_name(state)), err));
    if (from != nullptr) {
        DR_TRY(dr_json_set(entry, "from", json_string(dr_replica_state_name(*from)), err));
    }
    return dr_entry_end(c, entry, out, err);
}

enum dr_code dr_entry_replicas_dead(const struct dr_catalog *c, const char *name, uint64_t peer_id,
                                    json_t *shard_ids, char **out, struct dr_err *err)
{
    const struct dr_collection_info *info = nullptr;
    DR_AUTO(json) json_t *entry = nullptr;
    *out = nullptr;
    DR_TRY(dr_entry_begin_collection(c, "replicas_dead", name, &info, &entry, err));
    if (json_object_update_new(entry, json_pack("{s:i, s:I, s:O}", "v",
                                                (int)DR_CATALOG_FORMAT_FOLDERS, "peer_id",
                                                (json_int_t)peer_id, "shards", shard_ids)) != 0) {
        return dr_fail_text(err);
    }
    return dr_entry_end(c, entry, out, err);
}

static enum dr_code make_peer(const struct dr_peer *p, bool is_news, char **out, struct dr_err *err)
{
    *out = nullptr;
    if (p->id == 0 || p->id > (uint64_t)INT64_MAX) {
        return dr_fail(err, DR_INPUT, "a peer's id is from 1 to %" PRId64, INT64_MAX);
    }
    if (!dr_entry_is_clean_text(p->uri, strlen(p->uri)) ||
        !dr_entry_is_clean_text(p->raft, strlen(p->raft)) ||
        !dr_entry_is_clean_text(p->version, strlen(p->version)) ||
        !dr_entry_is_clean_text(p->store, strlen(p->store))) {
        return dr_fail(err, DR_INPUT, "peer %" PRIu64 ": addresses and version are UTF-8 text",
                       p->id);
    }
    DR_AUTO(json)
    json_t *entry =
        json_pack("{s:i, s:s, s:I, s:s, s:s, s:I, s:s}", "v", (int)DR_CATALOG_FORMAT_FIRST, "op",
                  "peer", "id", (json_int_t)p->id, "uri", p->uri, "raft", p->raft, "format",
                  (json_int_t)p->format, "version", p->version);
    if (entry == nullptr) {
        return dr_fail_text(err);
    }
    if (p->store[0] != '\0') {
        DR_TRY(dr_json_set(entry, "store", json_string(p->store), err));
    }
    if (is_news) {
        DR_TRY(dr_json_set(entry, "listed", json_true(), err));
    }
    return dr_entry_end(nullptr, entry, out, err);
}

enum dr_code dr_entry_peer(const struct dr_peer *p, char **out, struct dr_err *err)
{
    return make_peer(p, false, out, err);
}

enum dr_code dr_entry_peer_news(const struct dr_peer *p, char **out, struct dr_err *err)
{
    return make_peer(p, true, out, err);
}

enum dr_code dr_entry_remove_peer(const struct dr_catalog *c, uint64_t id, bool is_forced,
                                  char **out, struct dr_err *err)
{
    *out = nullptr;
    DR_AUTO(json)
    json_t *entry = json_pack("{s:i, s:s, s:I, s:b}", "v", (int)DR_CATALOG_FORMAT_FIRST, "op",
                              "remove_peer", "id", (json_int_t)id, "force", (int)is_forced);
    return dr_entry_end(c, entry, out, err);
}

enum dr_code dr_entry_folder(uint64_t peer_id, const struct dr_folder *folder, char **out,
                             struct dr_err *err)
{
    DR_AUTO(json)
    json_t *entry =
        json_pack("{s:i, s:s, s:I, s:I, s:I, s:I}", "v", (int)DR_CATALOG_FORMAT_FOLDERS, "op",
                  "folder", "id", (json_int_t)peer_id, "cluster", (json_int_t)folder->cluster_id,
                  "folder", (json_int_t)folder->id, "generation", (json_int_t)folder->generation);
    return dr_entry_end(nullptr, entry, out, err);
}
