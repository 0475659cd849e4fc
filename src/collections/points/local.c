/* SPDX-License-Identifier: Apache-2.0 */
/* Reads this peer's points, one shard at a time, for this peer's own requests and
 * for those of others. */
#include <string.h>

#include "collections/points/points.h"

constexpr int64_t CATCH_UP_MS = 2000;
constexpr size_t PAGE_BYTES_MAX = 8 * 1024 * 1024; /* of one answer between peers */
constexpr int GET_BYTES_MAX = 32 * 1024 * 1024;

struct page_taker {
    json_t *points;
    const struct dr_ring *ring;
    uint32_t shard_id;
    uint64_t limit;
    size_t bytes, bytes_max;
    json_t *next; /* id of the first row that did not fit */
    bool has_failed;
};

static bool append_point(json_t *points, const struct point_row *row)
{
    json_t *one = json_array();
    bool is_whole = json_array_append_new(one, dr_point_key_to_json(row->key, row->key_len)) == 0 &&
                    json_array_append_new(one, json_string(row->doc)) == 0 &&
                    json_array_append_new(one, json_integer((json_int_t)row->version)) == 0;
    return json_array_append_new(points, one) == 0 && is_whole;
}

static bool take_page_row(void *arg, const struct point_row *row)
{
    struct page_taker *t = arg;
    if (dr_ring_owner(t->ring, row->hash) != t->shard_id) {
        return true;
    }
    size_t count = json_array_size(t->points);
    if (count >= t->limit || (count > 0 && t->bytes >= t->bytes_max)) {
        t->next = dr_point_key_to_json(row->key, row->key_len);
        t->has_failed = t->next == nullptr;
        return false;
    }
    t->bytes += strlen(row->doc) + 64;
    t->has_failed = !append_point(t->points, row);
    return !t->has_failed;
}

struct get_taker {
    json_t *points;
    size_t bytes;
    bool has_failed;
};

static bool take_got_row(void *arg, const struct point_row *row)
{
    struct get_taker *t = arg;
    if (row->doc != nullptr) {
        t->bytes += strlen(row->doc) + 64;
        t->has_failed = !append_point(t->points, row);
    }
    return false;
}

struct read_here {
    struct dr_cluster *c;
    const struct dr_collection_info *info;
    const json_t *body;
    const char *op;
    struct shard_rows *file; /* NULL: no point was ever written here */
    const struct dr_shard *shard;
    size_t at; /* of the shard in the request */
    size_t bytes_max;
    struct get_taker got;
    bool is_starting; /* its replicas cannot be trusted yet: ask another peer */
};

static enum dr_code scroll_here(struct read_here *h, json_t **out, struct dr_err *err)
{
    struct point_key from;
    struct dr_point_id id;
    const json_t *offset = dr_json_get_present(h->body, "offset");
    if (offset != nullptr) {
        DR_TRY(dr_point_id_from_json(offset, "offset", &id, err));
        dr_point_key_make(&id, &from);
    }
    struct page_taker t = {.points = json_array(),
                           .ring = dr_points_read_ring(h->info, h->shard),
                           .shard_id = h->shard->id,
                           .limit = dr_json_get_count(h->body, "limit"),
                           .bytes_max = h->bytes_max};
    enum dr_code rc = DR_OK;
    if (h->file != nullptr && t.ring != nullptr) {
        rc = dr_shard_walk(h->file, offset != nullptr ? &from : nullptr, take_page_row, &t, err);
    }
    if (rc == DR_OK && t.has_failed) {
        rc = dr_fail(err, DR_CORRUPT, "a stored point is damaged");
    }
    if (rc != DR_OK) {
        json_decref(t.points);
        json_decref(t.next);
        return rc;
    }
    *out = json_pack("{s:o, s:o}", "points", t.points, "next",
                     t.next == nullptr ? json_null() : t.next);
    return *out == nullptr ? dr_fail_text(err) : DR_OK;
}

static enum dr_code get_each(struct read_here *h, const json_t *ids, struct dr_err *err)
{
    for (size_t i = 0; i < json_array_size(ids) && h->file != nullptr; i++) {
        struct dr_point_id id;
        struct point_key key;
        DR_TRY(dr_point_id_from_json(json_array_get(ids, i), "ids", &id, err));
        dr_point_key_make(&id, &key);
        DR_TRY(dr_shard_get(h->file, &key, take_got_row, &h->got, err));
        if (h->got.has_failed) {
            return dr_fail(err, DR_CORRUPT, "a stored point is damaged");
        }
        if (h->got.bytes > GET_BYTES_MAX) {
            return dr_fail(err, DR_REFUSED,
                           "these points are more than %d bytes: ask for fewer ids "
                           "at a time",
                           GET_BYTES_MAX);
        }
    }
    return DR_OK;
}

static enum dr_code get_here(struct read_here *h, json_t **out, struct dr_err *err)
{
    const json_t *ids = json_array_get(json_object_get(h->body, "ids"), h->at);
    h->got.points = json_array();
    enum dr_code rc = get_each(h, ids, err);
    if (rc != DR_OK) {
        json_decref(h->got.points);
        return rc;
    }
    *out = h->got.points;
    return DR_OK;
}

static enum dr_code count_here(struct read_here *h, json_t **out, struct dr_err *err)
{
    uint64_t count = 0;
    if (h->file != nullptr) {
        DR_TRY(dr_shard_count(h->file, dr_points_read_ring(h->info, h->shard), &count, err));
    }
    *out = json_integer((json_int_t)count);
    return DR_OK;
}

static enum dr_code read_shard(struct read_here *h, json_t **out, struct dr_err *err)
{
    DR_TRY(dr_shards_take(&h->c->shards, h->info->uuid, h->shard->id, false, &h->file, err));
    enum dr_code rc = DR_OK;
    if (h->file != nullptr && atomic_load(&h->file->is_closing)) {
        rc = dr_fail(err, DR_STALE, "shard %u is moving away", h->shard->id);
    } else if (strcmp(h->op, "scroll") == 0) {
        rc = scroll_here(h, out, err);
    } else if (strcmp(h->op, "get") == 0) {
        rc = get_here(h, out, err);
    } else if (strcmp(h->op, "count") == 0) {
        rc = count_here(h, out, err);
    } else {
        rc = dr_fail(err, DR_UNSUPPORTED, "points/read: unknown operation %.32s", h->op);
    }
    dr_shards_give(&h->c->shards, h->file);
    h->file = nullptr;
    return rc;
}

/* DR_STALE: what was asked for is not here, or not any more. */
static enum dr_code read_all(struct read_here *h, const char *uuid, json_t *out, struct dr_err *err)
{
    const json_t *shards = json_object_get(h->body, "shards");
    size_t count = json_array_size(shards);
    if (h->info == nullptr || strcmp(h->info->uuid, uuid) != 0) {
        return DR_STALE;
    }
    h->bytes_max = count == 0 ? PAGE_BYTES_MAX : PAGE_BYTES_MAX / count;
    for (size_t i = 0; i < count; i++) {
        json_t *one = nullptr;
        h->at = i;
        h->shard =
            dr_collection_shard(h->info, (uint32_t)json_integer_value(json_array_get(shards, i)));
        if (!dr_points_is_readable_on(h->shard, h->c->id)) {
            return DR_STALE;
        }
        if (h->shard->replica_count > 1 && !atomic_load(&h->c->is_compared)) {
            h->is_starting = true;
            return DR_STALE;
        }
        DR_TRY(read_shard(h, &one, err));
        DR_TRY(dr_json_add(out, one, err));
    }
    return DR_OK;
}

void dr_points_read_here(struct dr_cluster *c, const json_t *body, struct dr_cluster_reply *reply)
{
    struct dr_err err = {};
    const char *collection = dr_json_get_text(body, "collection");
    const char *uuid = dr_json_get_text(body, "uuid");
    const char *op = dr_json_get_text(body, "op");
    uint64_t index = dr_json_get_count(body, "index");
    DR_AUTO(json) json_t *out = json_array();
    if (collection == nullptr || uuid == nullptr || op == nullptr) {
        dr_reply_fail(reply, DR_CLASS_BAD_INPUT, "points/read: collection, uuid, op are needed");
        return;
    }
    bool is_caught_up = dr_cluster_catch_up(c, 0);
    DR_AUTO(catalog) struct dr_catalog *cat = dr_cluster_catalog(c);
    if (is_caught_up && dr_catalog_index(cat) < index) {
        dr_catalog_unref(cat);
        /* If it takes longer, the check below fails. */
        enum dr_code waited = dr_node_wait_applied(c->node, index, CATCH_UP_MS, nullptr);
        (void)waited;
        cat = dr_cluster_catalog(c);
    }
    struct read_here h = {.c = c, .info = dr_catalog_find(cat, collection), .body = body, .op = op};
    h.is_starting = !is_caught_up || dr_catalog_index(cat) < index;
    enum dr_code rc = h.is_starting ? DR_STALE : read_all(&h, uuid, out, &err);
    uint64_t index_here = dr_catalog_index(cat);
    if (rc == DR_OK || rc == DR_STALE) {
        dr_reply_give(reply, json_pack("{s:b, s:b, s:I, s:O}", "starting", (int)h.is_starting,
                                       "stale", (int)(rc == DR_STALE), "index",
                                       (json_int_t)index_here, "shards", out));
    } else {
        dr_reply_err(reply, &err);
    }
}
