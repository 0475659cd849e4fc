/* SPDX-License-Identifier: Apache-2.0 */
/* Writes points to the shards of this peer, for its own requests and for other peers. Any thread.
 *
 * A write names the catalog that routed it, and is refused as stale if its shard has changed since.
 * So no write slips past a promotion, a copy or a resharding. */
#include <inttypes.h>
#include <string.h>

#include "base/json_build.h"
#include "collections/points/write_private.h"

constexpr int64_t BATCH_MS = 500; /* then it is answered, long before the sender gives up */
/* a batch holds at most this fraction of the shards that may be open */
constexpr int OPEN_SHARE = 16;

struct write_guard {
    struct dr_cluster *c;
    const struct write_batch *batch;
    uint32_t shard_id;
    uint64_t index_here;
};

static bool is_current(const struct dr_collection_info *info, const struct write_guard *g)
{
    const struct dr_shard *s = dr_collection_shard(info, g->shard_id);
    for (uint32_t i = 0; s != nullptr && i < s->replica_count; i++) {
        if (s->replica[i].peer_id == g->c->id) {
            uint64_t since =
                s->stable_since_index != 0 ? s->stable_since_index : info->changed_at_index;
            return g->batch->is_copy ||
                   (g->batch->index >= since && dr_replica_takes_writes(s->replica[i].state));
        }
    }
    return false;
}

static enum dr_code guard_write(void *arg, struct dr_err *err)
{
    struct write_guard *g = arg;
    DR_AUTO(catalog) struct dr_catalog *cat = dr_cluster_catalog(g->c);
    const struct dr_collection_info *info = dr_catalog_find(cat, g->batch->collection);
    g->index_here = dr_catalog_index(cat);
    bool is_valid =
        info != nullptr && strcmp(info->uuid, g->batch->uuid) == 0 && is_current(info, g);
    return is_valid ? DR_OK
                    : dr_fail(err, DR_STALE, "the shard has changed since the write was routed");
}

static enum dr_code wait_for_catalog(struct dr_cluster *c, uint64_t index, struct dr_err *err)
{
    if (!dr_cluster_catch_up(c, PEER_WRITE_MS)) {
        return dr_fail(err, DR_BUSY, "this peer has not caught up since its start");
    }
    struct dr_catalog *cat = dr_cluster_catalog(c);
    bool is_behind = dr_catalog_index(cat) < index;
    dr_catalog_unref(cat);
    if (is_behind && dr_node_wait_applied(c->node, index, WRITE_CATCH_UP_MS, nullptr) != DR_OK) {
        return dr_fail(err, DR_BUSY, "this peer has not caught up with entry %" PRIu64, index);
    }
    return DR_OK;
}

static enum dr_code stage_rows(struct write_guard *g, const struct write_part *part,
                               struct staged_write *out, struct dr_err *err)
{
    DR_TRY(guard_write(g, err)); /* or a file is made for a shard that is not here */
    DR_TRY(dr_shards_take(&g->c->shards, g->batch->uuid, part->shard_id, true, &out->rows, err));
    for (size_t i = 0; i < part->count; i++) {
        dr_cluster_see_version(g->c, part->op[i].version);
    }
    enum dr_code rc = dr_shard_stage(out, guard_write, g, err);
    atomic_fetch_add(&g->c->write_stamp, 1);
    return rc;
}

/* Returns the outcome. If that is true, *out holds the shard. */
static json_t *stage_part(struct write_guard *g, const struct write_part *part,
                          struct staged_write *out)
{
    struct dr_err err = {};
    *out = (struct staged_write){.op = part->op, .count = part->count};
    g->shard_id = part->shard_id;
    enum dr_code rc = stage_rows(g, part, out, &err);
    if (rc == DR_OK) {
        return json_true();
    }
    dr_shards_give(&g->c->shards, out->rows);
    return rc == DR_STALE ? json_false() : json_string(err.msg);
}

enum dr_code dr_write_locally(struct dr_cluster *c, const struct write_batch *b,
                              json_t **result_out, struct dr_err *err)
{
    struct staged_write staged[WRITE_PARTS_MAX];
    struct write_guard g = {.c = c, .batch = b};
    uint32_t count = 0;
    *result_out = nullptr;
    DR_TRY(wait_for_catalog(c, b->index, err));
    uint64_t winner = 0;
    dr_mono_ms until = dr_mono_now() + BATCH_MS;
    json_t *outcomes = json_array();
    for (uint32_t i = 0; i < b->count; i++) {
        json_t *outcome = stage_part(&g, &b->part[i], &staged[count]);
        count += json_is_true(outcome);
        dr_json_push(&outcomes, outcome);
        if (count >= c->shards.open_max / OPEN_SHARE || dr_mono_now() >= until) {
            break;
        }
    }
    enum dr_code rc = DR_OK;
    if (count > 0) {
        rc = dr_shards_commit(&c->shards, staged, count, err);
    }
    for (uint32_t i = 0; i < count; i++) {
        winner = staged[i].winner > winner ? staged[i].winner : winner;
        dr_shards_give(&c->shards, staged[i].rows);
    }
    if (rc != DR_OK) {
        json_decref(outcomes);
        return rc;
    }
    *result_out = json_pack("{s:I, s:I, s:o}", "index", (json_int_t)g.index_here, "winner",
                            (json_int_t)winner, "parts", outcomes);
    return *result_out == nullptr ? dr_fail_text(err) : DR_OK;
}

/* --- the calls of other peers --- */

static enum dr_code read_part(const json_t *pair, struct write_part *out, struct dr_err *err)
{
    const json_t *id = json_array_get(pair, 0);
    const json_t *points = json_array_get(pair, 1);
    if (!json_is_integer(id) || (uint64_t)json_integer_value(id) > UINT32_MAX ||
        !json_is_array(points) || json_array_size(points) > POINTS_IDS_MAX) {
        return dr_fail(err, DR_INPUT, "points/write: expected a shard id and up to %d points",
                       POINTS_IDS_MAX);
    }
    out->shard_id = (uint32_t)json_integer_value(id);
    out->count = json_array_size(points);
    return dr_point_ops_from_json(points, &out->op, err);
}

static void answer(struct dr_cluster *c, const json_t *body, const json_t *parts,
                   struct dr_cluster_reply *reply)
{
    struct dr_err err = {};
    json_t *result = nullptr;
    struct write_batch b = {.collection = dr_json_get_text(body, "collection"),
                            .uuid = dr_json_get_text(body, "uuid"),
                            .index = dr_json_get_count(body, "index"),
                            .is_copy = dr_json_get_flag(body, "copy")};
    size_t count = json_array_size(parts);
    if (b.collection == nullptr || b.uuid == nullptr || count == 0 || count > WRITE_PARTS_MAX) {
        dr_reply_fail(reply, DR_CLASS_BAD_INPUT,
                      "points/write: expected collection, uuid and 1 to %d parts", WRITE_PARTS_MAX);
        return;
    }
    enum dr_code rc = DR_OK;
    for (; rc == DR_OK && b.count < count; b.count++) {
        rc = read_part(json_array_get(parts, b.count), &b.part[b.count], &err);
    }
    if (rc == DR_OK && dr_write_locally(c, &b, &result, &err) == DR_OK) {
        dr_reply_give(reply, result);
    } else {
        dr_reply_err(reply, &err);
    }
    for (uint32_t i = 0; i < b.count; i++) {
        dr_free(b.part[i].op);
    }
}

void dr_points_write_parts_here(struct dr_cluster *c, const json_t *body,
                                struct dr_cluster_reply *reply)
{
    answer(c, body, json_object_get(body, "parts"), reply);
}

void dr_points_write_here(struct dr_cluster *c, const json_t *body, struct dr_cluster_reply *reply)
{
    json_t *parts =
        json_pack("[[O?, O?]]", json_object_get(body, "shard_id"), json_object_get(body, "points"));
    answer(c, body, parts, reply);
    json_decref(parts);
    json_t *outcome = json_incref(json_array_get(json_object_get(reply->result, "parts"), 0));
    if (json_is_string(outcome)) {
        dr_reply_fail(reply, DR_CLASS_SERVICE, "%s", json_string_value(outcome));
    } else if (outcome != nullptr &&
               !dr_shape_set(reply->result, "stale", json_boolean(json_is_false(outcome)))) {
        dr_reply_give(reply, nullptr);
    }
    json_decref(outcome);
}
