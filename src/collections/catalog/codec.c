/* SPDX-License-Identifier: Apache-2.0 */
/* A state as JSON text: keys sorted, everything in its order, nothing left out - so that equal
 * states have equal texts and the text's hash compares peers. Shards are short arrays
 * [id, key's place or -1, peer, "state", ...], since there may be a hundred thousand. Rings are not
 * written: they follow from the ids. */
#include <inttypes.h>

#include <xxhash.h>

#include "base/str.h"
#include "collections/catalog/catalog_private.h"

static void add_text(struct dr_str *s, const char *text)
{
    dr_snapshot_add(s, json_string(text));
}

static void add_keys(struct dr_str *s, const struct dr_collection_info *c)
{
    dr_str_add(s, "\"keys\":[");
    for (uint32_t i = 0; i < c->key_ring_count && c->method == DR_SHARDING_CUSTOM; i++) {
        dr_str_add(s, i == 0 ? "" : ",");
        dr_snapshot_add(s, dr_shard_key_to_json(&c->key_ring[i].key));
    }
    dr_str_add(s, "],");
}

static void add_resharding(struct dr_str *s, const struct dr_resharding *r)
{
    dr_str_addf(s, "\"resharding\":{\"direction\":\"%s\",", r->is_up ? "up" : "down");
    if (r->has_key) {
        dr_str_add(s, "\"key\":");
        dr_snapshot_add(s, dr_shard_key_to_json(&r->key));
        dr_str_addc(s, ',');
    }
    dr_str_addf(s, "\"peer_id\":%" PRIu64 ",\"shard_id\":%u,\"stage\":\"%s\",\"uuid\":\"%s\"},",
                r->peer_id, r->shard_id, dr_reshard_stage_name(r->stage), r->uuid);
}

static void add_shards(struct dr_str *s, const struct dr_collection_info *c)
{
    dr_str_add(s, "\"shards\":[");
    for (uint32_t i = 0; i < c->shard_count; i++) {
        const struct dr_shard *shard = &c->shard[i];
        long location = -1;
        if (shard->has_key) {
            location = (long)(dr_collection_ring(c, &shard->key) - c->key_ring);
        }
        dr_str_addf(s, "%s[%u,%ld", i == 0 ? "" : ",", shard->id, location);
        for (uint32_t k = 0; k < shard->replica_count; k++) {
            dr_str_addf(s, ",%" PRIu64 ",\"%s\"", shard->replica[k].peer_id,
                        dr_replica_state_name(shard->replica[k].state));
        }
        dr_str_addc(s, ']');
    }
    dr_str_add(s, "],");
}

static void add_transfers(struct dr_str *s, const struct dr_collection_info *c)
{
    dr_str_add(s, "\"transfers\":[");
    for (uint32_t i = 0; i < c->transfer_count; i++) {
        const struct dr_transfer *t = &c->transfer[i];
        dr_str_addf(s,
                    "%s{\"from\":%" PRIu64 ",\"method\":\"%s\",\"shard_id\":%u,\"sync\":%s,\"to\""
                    ":%" PRIu64,
                    i == 0 ? "" : ",", t->from, t->method, t->shard_id,
                    t->is_sync ? "true" : "false", t->to);
        if (t->has_to_shard) {
            dr_str_addf(s, ",\"to_shard_id\":%u", t->to_shard_id);
        }
        dr_str_addc(s, '}');
    }
    dr_str_add(s, "],");
}

static void add_collection(struct dr_str *s, const struct dr_catalog_collection *c)
{
    const struct dr_collection_info *info = &c->info;
    dr_str_addf(s, "{\"changed_at\":%" PRIu64 ",", info->changed_at_index);
    if (info->has_default_key) {
        dr_str_add(s, "\"default_key\":");
        dr_snapshot_add(s, dr_shard_key_to_json(&info->default_key));
        dr_str_addc(s, ',');
    }
    add_keys(s, info);
    if (info->metadata != nullptr) {
        dr_str_add(s, "\"metadata\":");
        dr_snapshot_add(s, json_incref((json_t *)info->metadata));
        dr_str_addc(s, ',');
    }
    dr_str_addf(s, "\"method\":\"%s\",\"method_given\":%s,\"name\":",
                dr_sharding_method_name(info->method), info->is_method_given ? "true" : "false");
    add_text(s, info->name);
    dr_str_addf(s, ",\"next_shard_id\":%u,\"replication_factor\":%u,", c->next_shard_id,
                info->replication_factor);
    if (info->resharding != nullptr) {
        add_resharding(s, info->resharding);
    }
    dr_str_addf(s, "\"shard_number\":%u,", info->shard_number);
    add_shards(s, info);
    add_transfers(s, info);
    dr_str_addf(s, "\"uuid\":\"%s\",", info->uuid);
    if (info->vectors != nullptr) {
        dr_str_add(s, "\"vectors\":");
        dr_snapshot_add(s, json_incref((json_t *)info->vectors));
        dr_str_addc(s, ',');
    }
    dr_str_addf(s, "\"write_consistency_factor\":%u}", info->write_consistency_factor);
}

static void add_peer(struct dr_str *s, const struct dr_peer *p)
{
    dr_str_addf(s, "{\"format\":%u,\"id\":%" PRIu64 ",\"raft\":", p->format, p->id);
    add_text(s, p->raft);
    if (p->store[0] != '\0') { /* omitted, so that older snapshots keep their text */
        dr_str_add(s, ",\"store\":");
        add_text(s, p->store);
    }
    dr_str_add(s, ",\"uri\":");
    add_text(s, p->uri);
    dr_str_add(s, ",\"version\":");
    add_text(s, p->version);
    if (p->folder.id != 0) {
        dr_str_addf(s, ",\"cluster\":%" PRIu64 ",\"folder\":%" PRIu64 ",\"generation\":%" PRIu64,
                    p->folder.cluster_id, p->folder.id, p->folder.generation);
    }
    dr_str_addc(s, '}');
}

enum dr_code dr_catalog_encode(const struct dr_catalog *c, char **text_out, size_t *bytes_out,
                               struct dr_err *err)
{
    *text_out = nullptr;
    *bytes_out = 0;
    DR_AUTO(str) struct dr_str s = {};
    dr_str_add(&s, "{\"aliases\":[");
    for (uint32_t i = 0; i < c->aliases->count; i++) {
        dr_str_add(&s, i == 0 ? "[" : ",[");
        add_text(&s, c->aliases->alias[i].name);
        dr_str_addc(&s, ',');
        add_text(&s, c->aliases->alias[i].collection);
        dr_str_addc(&s, ']');
    }
    dr_str_add(&s, "],\"collections\":[");
    for (uint32_t i = 0; i < c->count && s.len <= DR_SNAPSHOT_BYTES_MAX; i++) {
        dr_str_add(&s, i == 0 ? "" : ",");
        add_collection(&s, c->collection[i]);
    }
    dr_str_addf(&s, "],\"index\":%" PRIu64 ",\"peers\":[", c->index);
    for (uint32_t i = 0; i < c->peers->count; i++) {
        dr_str_add(&s, i == 0 ? "" : ",");
        add_peer(&s, &c->peers->peer[i]);
    }
    dr_str_addc(&s, ']');
    uint32_t format = DR_CATALOG_FORMAT_FIRST;
    if (c->section_state != nullptr) {
        dr_str_addf(&s, ",\"%s\":", c->section->key);
        c->section->encode(c->section_state, &s);
        format = c->section->format;
    }
    if (dr_catalog_cluster_id(c) != 0 && format < DR_CATALOG_FORMAT_FOLDERS) {
        format = DR_CATALOG_FORMAT_FOLDERS;
    }
    dr_str_addf(&s, ",\"v\":%u}", format);
    if (s.len > DR_SNAPSHOT_BYTES_MAX) {
        return dr_fail(err, DR_REFUSED,
                       "the catalog's text has more than %d bytes, the most that "
                       "a snapshot may: delete collections",
                       DR_SNAPSHOT_BYTES_MAX);
    }
    *bytes_out = s.len;
    *text_out = dr_str_take(&s);
    return DR_OK;
}

enum dr_code dr_catalog_hash(const struct dr_catalog *c, uint64_t *out, struct dr_err *err)
{
    DR_AUTO(free) char *text = nullptr;
    size_t bytes = 0;
    DR_TRY(dr_catalog_encode(c, &text, &bytes, err));
    *out = XXH64(text, bytes, 0);
    return DR_OK;
}
