/* SPDX-License-Identifier: Apache-2.0 */
/* The verbs about collections, shard keys and aliases: from a request to an entry, and from the
 * outcome to the reply that clients expect. */
#include <inttypes.h>
#include <string.h>

#include "base/backoff.h"
#include "base/json_build.h"
#include "collections/cluster/cluster_private.h"

static void start_reply(struct dr_cluster_reply *reply)
{
    memset(reply, 0, sizeof *reply);
}

/* A peer without a catalog yet must not say that collections do not exist. */
static bool start_lookup(struct dr_cluster *c, const struct dr_cluster_caller *who,
                         struct dr_cluster_reply *reply)
{
    start_reply(reply);
    DR_AUTO(catalog) struct dr_catalog *cat = dr_cluster_catalog(c);
    bool has_catalog = dr_catalog_peer_count(cat) > 0 && !atomic_load(&c->is_foreign);
    if (!has_catalog && !dr_cluster_catch_up(c, dr_caller_timeout(who))) {
        dr_reply_fail(reply, DR_CLASS_UNAVAILABLE, "this peer does not have its cluster's catalog");
    }
    return reply->class == DR_CLASS_OK;
}

void dr_cluster_list_collections(struct dr_cluster *c, const struct dr_cluster_caller *who,
                                 const char *collection, const json_t *body,
                                 struct dr_cluster_reply *reply)
{
    if (!start_lookup(c, who, reply)) {
        return;
    }
    DR_AUTO(catalog) struct dr_catalog *cat = dr_cluster_catalog(c);
    json_t *list = json_array();
    for (uint32_t i = 0; list != nullptr && i < dr_catalog_collection_count(cat); i++) {
        json_t *one = json_pack("{s:s}", "name", dr_catalog_collection_at(cat, i)->name);
        dr_json_push(&list, one);
    }
    dr_reply_give(reply, json_pack("{s:o}", "collections", list));
}

void dr_cluster_collection_exists(struct dr_cluster *c, const struct dr_cluster_caller *who,
                                  const char *collection, const json_t *body,
                                  struct dr_cluster_reply *reply)
{
    if (!start_lookup(c, who, reply)) {
        return;
    }
    DR_AUTO(catalog) struct dr_catalog *cat = dr_cluster_catalog(c);
    bool is_there = dr_catalog_find(cat, collection) != nullptr;
    dr_reply_give(reply, json_pack("{s:b}", "exists", (int)is_there));
}

/* Propose; when others are to know at once, wait for them too. */
static void finish_change(struct dr_cluster *c, const struct dr_cluster_caller *who, char *entry,
                          enum dr_code made, const struct dr_err *err, bool is_settled,
                          struct dr_cluster_reply *reply)
{
    struct proposal p;
    dr_mono_ms begin = dr_mono_now();
    uint64_t timeout_ms = dr_caller_timeout(who);
    if (!dr_propose_for(c, who, entry, made, err, &p, reply)) {
        return;
    }
    json_decref(p.result.value);
    uint64_t passed = (uint64_t)(dr_mono_now() - begin);
    if (is_settled && c->is_distributed && passed < timeout_ms) {
        (void)dr_peers_settle(c, p.index, timeout_ms - passed);
    }
    dr_reply_true(reply);
}

void dr_cluster_create_collection(struct dr_cluster *c, const struct dr_cluster_caller *who,
                                  const char *collection, const json_t *body,
                                  struct dr_cluster_reply *reply)
{
    struct dr_err err = {};
    char *entry = nullptr;
    char uuid[DR_UUID_TEXT_BYTES];
    start_reply(reply);
    dr_uuid_from_bits(dr_random(), dr_random(), uuid);
    DR_AUTO(catalog) struct dr_catalog *cat = dr_cluster_catalog(c);
    enum dr_code rc =
        dr_entry_create_collection(cat, collection, body, uuid, dr_random(), &entry, &err);
    finish_change(c, who, entry, rc, &err, true, reply);
}

void dr_cluster_get_collection(struct dr_cluster *c, const struct dr_cluster_caller *who,
                               const char *collection, const json_t *body,
                               struct dr_cluster_reply *reply)
{
    if (!start_lookup(c, who, reply)) {
        return;
    }
    DR_AUTO(catalog) struct dr_catalog *cat = dr_cluster_catalog(c);
    const struct dr_collection_info *info = dr_reply_find(cat, collection, reply);
    if (info != nullptr) {
        dr_reply_give(reply, dr_shape_collection(c, cat, info));
    }
}

void dr_cluster_update_collection(struct dr_cluster *c, const struct dr_cluster_caller *who,
                                  const char *collection, const json_t *body,
                                  struct dr_cluster_reply *reply)
{
    struct dr_err err = {};
    char *entry = nullptr;
    start_reply(reply);
    DR_AUTO(catalog) struct dr_catalog *cat = dr_cluster_catalog(c);
    enum dr_code rc = dr_entry_update_collection(cat, collection, body, &entry, &err);
    finish_change(c, who, entry, rc, &err, false, reply);
}

/* `false` when there was none, as Qdrant answers. */
void dr_cluster_delete_collection(struct dr_cluster *c, const struct dr_cluster_caller *who,
                                  const char *collection, const json_t *body,
                                  struct dr_cluster_reply *reply)
{
    struct dr_err err = {};
    struct proposal p;
    char *entry = nullptr;
    start_reply(reply);
    DR_AUTO(catalog) struct dr_catalog *cat = dr_cluster_catalog(c);
    enum dr_code rc = dr_entry_delete_collection(cat, collection, &entry, &err);
    if (!dr_propose_for(c, who, entry, rc, &err, &p, reply)) {
        return;
    }
    json_decref(p.result.value);
    if (p.result.changed) {
        dr_log(c->log, DR_LOG_INFO, "deleted a collection", "audit=yes collection=%s by=%s",
               collection, who == nullptr || who->who == nullptr ? "unknown" : who->who);
    }
    dr_reply_give(reply, json_boolean(p.result.changed));
}

void dr_cluster_collection_cluster(struct dr_cluster *c, const struct dr_cluster_caller *who,
                                   const char *collection, const json_t *body,
                                   struct dr_cluster_reply *reply)
{
    if (!start_lookup(c, who, reply)) {
        return;
    }
    DR_AUTO(catalog) struct dr_catalog *cat = dr_cluster_catalog(c);
    const struct dr_collection_info *info = dr_reply_find(cat, collection, reply);
    if (info != nullptr) {
        dr_reply_give(reply, dr_shape_collection_cluster(c, info));
    }
}

/* --- shard keys --- */

void dr_cluster_list_keys(struct dr_cluster *c, const struct dr_cluster_caller *who,
                          const char *collection, const json_t *body,
                          struct dr_cluster_reply *reply)
{
    if (!start_lookup(c, who, reply)) {
        return;
    }
    DR_AUTO(catalog) struct dr_catalog *cat = dr_cluster_catalog(c);
    const struct dr_collection_info *info = dr_reply_find(cat, collection, reply);
    if (info == nullptr) {
        return;
    }
    json_t *result = json_object(); /* auto: the field is absent */
    if (info->method == DR_SHARDING_CUSTOM) {
        json_t *keys = json_array();
        for (uint32_t i = 0; keys != nullptr && i < info->key_ring_count; i++) {
            json_t *key = dr_shard_key_to_json(&info->key_ring[i].key);
            dr_json_push(&keys, json_pack("{s:o}", "key", key));
        }
        dr_json_put(&result, "shard_keys", keys);
    }
    dr_reply_give(reply, result);
}

void dr_cluster_create_key(struct dr_cluster *c, const struct dr_cluster_caller *who,
                           const char *collection, const json_t *body,
                           struct dr_cluster_reply *reply)
{
    struct dr_err err = {};
    char *entry = nullptr;
    start_reply(reply);
    if (!dr_reply_need_cluster(c, reply)) {
        return;
    }
    DR_AUTO(catalog) struct dr_catalog *cat = dr_cluster_catalog(c);
    enum dr_code rc = dr_entry_create_key(cat, collection, body, dr_random(), &entry, &err);
    finish_change(c, who, entry, rc, &err, true, reply);
}

/* Renames confirm_drop_promoted for the catalog. Refuses here if it is missing, so that the message
 * uses the client's name for it. */
static json_t *translate_drop(const struct dr_catalog *cat, const char *collection,
                              const json_t *body, struct dr_err *err)
{
    struct dr_shard_key key;
    char print[DR_SHARD_KEY_BYTES_MAX + 3];
    const json_t *given = json_object_get(body, "shard_key");
    const json_t *confirm = json_object_get(body, "confirm_drop_promoted");
    const struct dr_collection_info *info = dr_catalog_find(cat, collection);
    if (info != nullptr && info->has_default_key && info->key_ring_count > 1 &&
        !json_is_true(confirm) && dr_shard_key_from_json(given, "shard_key", &key, err) == DR_OK &&
        dr_shard_key_compare(&info->default_key, &key) == 0) {
        (void)dr_fail(
            err, DR_REFUSED,
            "%s is the key collection %s was promoted with: dropping it deletes all points that "
            "were there before; pass \"confirm_drop_promoted\": true if you want that",
            dr_shard_key_print(&key, print, sizeof print), info->name);
        return nullptr;
    }
    return json_pack("{s:O*, s:O*}", "shard_key", given, "confirm", confirm);
}

void dr_cluster_drop_key(struct dr_cluster *c, const struct dr_cluster_caller *who,
                         const char *collection, const json_t *body, struct dr_cluster_reply *reply)
{
    struct dr_err err = {};
    char *entry = nullptr;
    enum dr_code rc = DR_OK;
    start_reply(reply);
    if (!dr_reply_need_cluster(c, reply)) {
        return;
    }
    DR_AUTO(catalog) struct dr_catalog *cat = dr_cluster_catalog(c);
    DR_AUTO(json) json_t *translated = translate_drop(cat, collection, body, &err);
    if (translated == nullptr) {
        rc = err.code;
    } else {
        dr_err_clear(&err);
        rc = dr_entry_drop_key(cat, collection, translated, &entry, &err);
    }
    finish_change(c, who, entry, rc, &err, false, reply);
    if (reply->class == DR_CLASS_OK) {
        dr_log(c->log, DR_LOG_INFO, "dropped a shard key", "audit=yes collection=%s by=%s",
               collection, who == nullptr || who->who == nullptr ? "unknown" : who->who);
    }
}

/* --- POST /collections/{c}/cluster --- */

/* Accepts a loss: the dead replica of a shard that has no readable one counts as whole again. */
static void activate_replica(struct dr_cluster *c, const struct dr_cluster_caller *who,
                             const char *collection, const json_t *body,
                             struct dr_cluster_reply *reply)
{
    const enum dr_replica_state dead = DR_REPLICA_DEAD;
    struct dr_err err = {};
    char *entry = nullptr;
    uint32_t shard_id = (uint32_t)dr_json_get_integer(body, "shard_id");
    uint64_t peer_id = dr_json_get_count(body, "peer_id");
    enum dr_code rc = dr_member_sync(c, &err);
    DR_AUTO(catalog) struct dr_catalog *cat = dr_cluster_catalog(c);
    const struct dr_collection_info *info = dr_catalog_find(cat, collection);
    const struct dr_shard *s = info == nullptr ? nullptr : dr_collection_shard(info, shard_id);
    for (uint32_t i = 0; s != nullptr && i < s->replica_count; i++) {
        if (dr_replica_is_readable(s->replica[i].state)) {
            rc = dr_fail(&err, DR_REFUSED,
                         "shard %u has an active replica, from which dead ones are filled",
                         shard_id);
        }
    }
    if (dr_catalog_peer(cat, peer_id) == nullptr) {
        rc = dr_fail(&err, DR_INPUT, "Peer %" PRIu64 " does not exist", peer_id);
    }
    if (rc == DR_OK) {
        rc = dr_entry_replica_state(cat, collection, shard_id, peer_id, DR_REPLICA_ACTIVE, &dead,
                                    &entry, &err);
    }
    finish_change(c, who, entry, rc, &err, true, reply);
}

/* Operations that have a verb of their own, with its checks. */
static bool run_own_verb(struct dr_cluster *c, const struct dr_cluster_caller *who,
                         const char *collection, const json_t *body, struct dr_cluster_reply *reply)
{
    static const struct {
        const char *name;
        dr_cluster_verb *run;
    } own[] = {
        {"activate_replica", activate_replica},
        {"create_sharding_key", dr_cluster_create_key},
        {"drop_sharding_key", dr_cluster_drop_key},
        {"promote_to_custom_sharding", dr_cluster_promote},
    };
    for (size_t i = 0; i < sizeof own / sizeof own[0]; i++) {
        const json_t *op = json_object_get(body, own[i].name);
        if (op != nullptr && json_object_size(body) == 1) {
            own[i].run(c, who, collection, op, reply);
            if (reply->class == DR_CLASS_OK) {
                dr_reply_true(reply); /* what this call always answers */
            }
            return true;
        }
    }
    return false;
}

void dr_cluster_cluster_op(struct dr_cluster *c, const struct dr_cluster_caller *who,
                           const char *collection, const json_t *body,
                           struct dr_cluster_reply *reply)
{
    struct dr_err err = {};
    char *entry = nullptr;
    start_reply(reply);
    if (!dr_reply_need_cluster(c, reply) || run_own_verb(c, who, collection, body, reply)) {
        return;
    }
    DR_AUTO(catalog) struct dr_catalog *cat = dr_cluster_catalog(c);
    enum dr_code rc = dr_entry_cluster(cat, collection, body, dr_random(), &entry, &err);
    finish_change(c, who, entry, rc, &err, false, reply);
}

/* --- aliases --- */

void dr_cluster_aliases(struct dr_cluster *c, const struct dr_cluster_caller *who,
                        const char *collection, const json_t *body, struct dr_cluster_reply *reply)
{
    struct dr_err err = {};
    char *entry = nullptr;
    start_reply(reply);
    DR_AUTO(catalog) struct dr_catalog *cat = dr_cluster_catalog(c);
    enum dr_code rc = dr_entry_aliases(cat, body, &entry, &err);
    finish_change(c, who, entry, rc, &err, true, reply);
}

void dr_cluster_list_aliases(struct dr_cluster *c, const struct dr_cluster_caller *who,
                             const char *collection, const json_t *body,
                             struct dr_cluster_reply *reply)
{
    json_t *list = nullptr;
    const struct dr_collection_info *only = nullptr;
    if (!start_lookup(c, who, reply)) {
        return;
    }
    DR_AUTO(catalog) struct dr_catalog *cat = dr_cluster_catalog(c);
    if (collection != nullptr) {
        only = dr_reply_find(cat, collection, reply);
        if (only == nullptr) {
            return;
        }
    }
    list = json_array();
    for (uint32_t i = 0; list != nullptr && i < dr_catalog_alias_count(cat); i++) {
        struct dr_alias a = dr_catalog_alias_at(cat, i);
        if (only != nullptr && strcmp(only->name, a.collection) != 0) {
            continue;
        }
        json_t *one =
            json_pack("{s:s, s:s}", "alias_name", a.name, "collection_name", a.collection);
        dr_json_push(&list, one);
    }
    dr_reply_give(reply, json_pack("{s:o}", "aliases", list));
}
