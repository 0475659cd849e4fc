/* SPDX-License-Identifier: Apache-2.0 */
/* The JSON of collections as clients of Qdrant read it. */
#include <string.h>

#include "base/json_build.h"
#include "collections/cluster/cluster_private.h"
#include "collections/points/points.h"

static json_t *shape_params(const struct dr_collection_info *info)
{
    const json_t *on_disk = json_object_get(info->metadata, "on_disk_payload");
    json_t *params =
        json_pack("{s:I, s:I, s:I, s:b}", "shard_number", (json_int_t)info->shard_number,
                  "replication_factor", (json_int_t)info->replication_factor,
                  "write_consistency_factor", (json_int_t)info->write_consistency_factor,
                  "on_disk_payload", on_disk == nullptr || json_is_true(on_disk) ? 1 : 0);
    json_t *vectors =
        info->vectors == nullptr ? json_object() : json_incref((json_t *)info->vectors);
    dr_json_put(&params, "vectors", vectors);
    json_t *sparse = json_object_get(info->metadata, "sparse_vectors");
    if (sparse != nullptr) {
        dr_json_put(&params, "sparse_vectors", json_incref(sparse));
    }
    if (info->is_method_given) {
        dr_json_put(&params, "sharding_method",
                    json_string(info->method == DR_SHARDING_CUSTOM ? "custom" : "auto"));
    }
    if (info->has_default_key) {
        dr_json_put(&params, "default_shard_key", dr_shard_key_to_json(&info->default_key));
    }
    return params;
}

static json_t *shape_hnsw(const struct dr_collection_info *info)
{
    json_t *hnsw =
        json_pack("{s:i, s:i, s:i}", "m", 16, "ef_construct", 100, "full_scan_threshold", 10000);
    const json_t *given = json_object_get(info->metadata, "hnsw_config");
    if (json_is_object(given) && json_object_update(hnsw, (json_t *)given) != 0) {
        json_decref(hnsw);
        return nullptr;
    }
    return hnsw;
}

static json_t *shape_config(const struct dr_collection_info *info)
{
    json_t *optimizer =
        json_pack("{s:i, s:i, s:f, s:i}", "default_segment_number", 1, "flush_interval_sec", 0,
                  "deleted_threshold", 0.2, "vacuum_min_vector_number", 1000);
    json_t *wal = json_pack("{s:i, s:i}", "wal_capacity_mb", 32, "wal_segments_ahead", 0);
    return json_pack("{s:o, s:o, s:o, s:o, s:n, s:O*}", "params", shape_params(info), "hnsw_config",
                     shape_hnsw(info), "optimizer_config", optimizer, "wal_config", wal,
                     "quantization_config", "metadata",
                     json_object_get(info->metadata, "metadata"));
}

/* green: all replicas are well; yellow: all shards can be read; red: one cannot. */
static const char *status_of(const struct dr_collection_info *info)
{
    const char *status = "green";
    for (uint32_t i = 0; i < info->shard_count; i++) {
        bool is_readable = false;
        for (uint32_t k = 0; k < info->shard[i].replica_count; k++) {
            enum dr_replica_state state = info->shard[i].replica[k].state;
            is_readable = is_readable || dr_replica_is_readable(state);
            if (state != DR_REPLICA_ACTIVE) {
                status = "yellow";
            }
        }
        if (!is_readable) {
            return "red";
        }
    }
    return status;
}

json_t *dr_shape_collection(struct dr_cluster *c, const struct dr_catalog *cat,
                            const struct dr_collection_info *info)
{
    struct dr_err err = {};
    uint64_t points = 0;
    /* The collection is shown even if its points cannot be counted. */
    bool is_counted = dr_points_count_all(c, cat, info, &points, &err);
    const char *status = status_of(info);
    if (!is_counted && strcmp(status, "green") == 0) {
        status = "yellow";
    }
    json_t *j = json_pack("{s:s, s:s, s:I, s:o}", "status", status, "optimizer_status", "ok",
                          "segments_count", (json_int_t)info->shard_count, "payload_schema",
                          dr_shape_payload_schema(info));
    dr_json_put(&j, "points_count", is_counted ? json_integer((json_int_t)points) : json_null());
    dr_json_put(&j, "indexed_vectors_count", is_counted ? json_integer(0) : json_null());
    dr_json_put(&j, "config", shape_config(info));
    return j;
}

/* --- GET /collections/{c}/cluster --- */

static uint64_t count_local(struct dr_cluster *c, const struct dr_collection_info *info,
                            const struct dr_shard *s)
{
    struct shard_rows *f = nullptr;
    uint64_t count = 0;
    if (dr_shards_take(&c->shards, info->uuid, s->id, false, &f, nullptr) != DR_OK ||
        f == nullptr) {
        return 0;
    }
    if (dr_shard_count(f, dr_points_read_ring(info, s), &count, nullptr) != DR_OK) {
        count = 0;
    }
    dr_shards_give(&c->shards, f);
    return count;
}

static json_t *shape_replica(struct dr_cluster *c, const struct dr_collection_info *info,
                             const struct dr_shard *s, const struct dr_replica *r)
{
    json_t *j = json_pack("{s:I, s:s}", "shard_id", (json_int_t)s->id, "state",
                          dr_replica_state_name(r->state));
    if (s->has_key) {
        dr_json_put(&j, "shard_key", dr_shard_key_to_json(&s->key));
    }
    if (r->peer_id == c->id) {
        dr_json_put(&j, "points_count", json_integer((json_int_t)count_local(c, info, s)));
    } else {
        dr_json_put(&j, "peer_id", json_integer((json_int_t)r->peer_id));
    }
    return j;
}

static json_t *shape_transfers(const struct dr_collection_info *info)
{
    json_t *list = json_array();
    for (uint32_t i = 0; list != nullptr && i < info->transfer_count; i++) {
        const struct dr_transfer *t = &info->transfer[i];
        json_t *j = json_pack("{s:I, s:I, s:I, s:b, s:s}", "shard_id", (json_int_t)t->shard_id,
                              "from", (json_int_t)t->from, "to", (json_int_t)t->to, "sync",
                              (int)t->is_sync, "method", t->method);
        if (t->has_to_shard) {
            dr_json_put(&j, "to_shard_id", json_integer(t->to_shard_id));
        }
        dr_json_push(&list, j);
    }
    return list;
}

static json_t *shape_resharding(const struct dr_resharding *r)
{
    json_t *j =
        json_pack("{s:s, s:s, s:I, s:I}", "uuid", r->uuid, "direction", r->is_up ? "up" : "down",
                  "shard_id", (json_int_t)r->shard_id, "peer_id", (json_int_t)r->peer_id);
    dr_json_put(&j, "shard_key", r->has_key ? dr_shard_key_to_json(&r->key) : json_null());
    return json_pack("[o]", j);
}

json_t *dr_shape_collection_cluster(struct dr_cluster *c, const struct dr_collection_info *info)
{
    json_t *local = json_array();
    json_t *remote = json_array();
    json_t *j = json_pack("{s:I, s:I}", "peer_id", (json_int_t)c->id, "shard_count",
                          (json_int_t)info->shard_count);
    for (uint32_t i = 0; i < info->shard_count; i++) {
        const struct dr_shard *s = &info->shard[i];
        for (uint32_t k = 0; k < s->replica_count; k++) {
            const struct dr_replica *r = &s->replica[k];
            dr_json_push(r->peer_id == c->id ? &local : &remote, shape_replica(c, info, s, r));
        }
    }
    dr_json_put(&j, "local_shards", local);
    dr_json_put(&j, "remote_shards", remote);
    dr_json_put(&j, "shard_transfers", shape_transfers(info));
    if (info->resharding != nullptr) {
        dr_json_put(&j, "resharding_operations", shape_resharding(info->resharding));
    }
    return j;
}
