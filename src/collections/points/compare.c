/* SPDX-License-Identifier: Apache-2.0 */
/* Compares two replicas of a shard by digests over ranges of ids, and repairs the asking one.
 *
 *   ask: after, upto, digest        answer: equal or not
 *   ask: the same, and `versions`   answer: the rows that are newer or missing, and how far it got
 *
 * A replica only pulls, and the higher version wins as in every write, so a comparison is safe at
 * any moment. A peer that is dead without knowing it cannot spread its rows. Any thread. */
#include <string.h>

#include "base/json_build.h"
#include "collections/points/points.h"

constexpr int RANGE_ROWS = 1000;
constexpr int64_t CATCH_UP_MS = 2000;

static const struct dr_metric_family comparisons_total = {
    .name = "drover_replica_comparisons_total",
    .help = "Ranges of ids compared with another replica, by outcome",
    .type = DR_METRIC_COUNTER,
    .label_count = 1,
    .label = {"outcome"}};
static const struct dr_metric_family repaired_total = {
    .name = "drover_replica_repaired_points_total",
    .help = "Points and deletions that a comparison took from another replica",
    .type = DR_METRIC_COUNTER};

/* --- a range of the replica here --- */

struct range {
    struct shard_rows *rows;    /* NULL: nothing was ever written */
    const struct dr_ring *ring; /* rows that it gives to another shard are left out */
    struct point_key upto;      /* inclusive; empty: no bound */
    struct point_key last;
    uint32_t seen, seen_max;
    uint64_t digest;
    json_t *versions; /* [[id, version], ...] */
};

static json_t *bound_to_json(const struct point_key *key)
{
    return key->len == 0 ? json_null() : dr_point_key_to_json(key->data, key->len);
}

static void bound_from_json(const json_t *j, struct point_key *out)
{
    struct dr_point_id id;
    out->len = 0;
    if (dr_point_id_from_json(j, "id", &id, nullptr) == DR_OK) {
        dr_point_key_make(&id, out);
    }
}

static bool take_version(void *arg, const struct point_row *row)
{
    struct range *r = arg;
    r->last.len = row->key_len < IDKEY_BYTES_MAX ? row->key_len : IDKEY_BYTES_MAX;
    memcpy(r->last.data, row->key, r->last.len);
    if (r->upto.len != 0 && dr_point_key_compare(&r->last, &r->upto) > 0) {
        return false;
    }
    r->seen++;
    if (r->ring == nullptr || dr_ring_owner(r->ring, row->hash) == r->rows->shard_id) {
        const uint64_t pair[] = {row->hash, row->version};
        r->digest ^= dr_siphash(pair, sizeof pair) >> 1;
        dr_json_push(&r->versions,
                     json_pack("[o, I]", bound_to_json(&r->last), (json_int_t)row->version));
    }
    return true;
}

/* Reads the range after m->after; `upto` is lowered when it has more than seen_max rows. */
static enum dr_code open_range(struct dr_cluster *c, const struct comparison *m, struct range *r,
                               struct dr_err *err)
{
    if (m->info->resharding == nullptr) {
        r->ring = dr_points_read_ring(m->info, dr_collection_shard(m->info, m->shard_id));
    }
    r->versions = json_array();
    enum dr_code rc = dr_shards_take(&c->shards, m->info->uuid, m->shard_id, false, &r->rows, err);
    if (rc == DR_OK && r->rows != nullptr) {
        rc = dr_shard_versions(r->rows, &m->after, r->seen_max, take_version, r, err);
    }
    if (r->seen == r->seen_max) {
        r->upto = r->last;
    }
    return rc == DR_OK && r->versions == nullptr ? dr_fail_text(err) : rc;
}

static void close_range(struct dr_cluster *c, struct range *r)
{
    dr_shards_give(&c->shards, r->rows);
    json_decref(r->versions);
}

/* --- asking --- */

static json_t *make_question(const struct dr_cluster *c, const struct comparison *m)
{
    return json_pack("{s:s, s:s, s:I, s:I, s:I, s:o}", "collection", m->info->name, "uuid",
                     m->info->uuid, "index", (json_int_t)dr_catalog_index(m->cat), "shard_id",
                     (json_int_t)m->shard_id, "from", (json_int_t)c->id, "after",
                     bound_to_json(&m->after));
}

static enum dr_code ask(struct dr_cluster *c, const struct comparison *m, struct peer_call *call,
                        struct dr_err *err)
{
    if (call->body == nullptr) {
        return dr_fail_nomem(err);
    }
    dr_peers_call_fini(call, 1);
    dr_peers_address(m->cat, m->peer_id, call);
    dr_peers_ask(c, call, 1, DR_CLUSTER_TIMEOUT_MS);
    return dr_peers_judge(call, err);
}

static enum dr_code store_points(struct dr_cluster *c, const struct comparison *m, json_t *points,
                                 struct dr_err *err)
{
    struct dr_cluster_reply reply = {};
    DR_AUTO(json)
    json_t *body =
        dr_points_write_body(m->info, dr_catalog_index(m->cat), m->shard_id, true, nullptr, 0);
    dr_json_put(&body, "points", json_incref(points));
    if (body == nullptr) {
        return dr_fail_text(err);
    }
    dr_points_write_here(c, body, &reply);
    bool is_stored = json_is_false(json_object_get(reply.result, "stale"));
    dr_cluster_reply_fini(&reply);
    if (!is_stored) {
        return dr_fail(err, DR_IO, "shard %u could not be repaired: %s", m->shard_id,
                       reply.class == DR_CLASS_OK ? "it has left this peer" : reply.message);
    }
    dr_metric_add(dr_metrics_get(c->metrics, &repaired_total, nullptr), json_array_size(points));
    return DR_OK;
}

static enum dr_code compare_range(struct dr_cluster *c, struct comparison *m, const char **outcome,
                                  struct range *r, struct peer_call *call, struct dr_err *err)
{
    DR_TRY(open_range(c, m, r, err));
    dr_json_put(&call->body, "upto", bound_to_json(&r->upto));
    dr_json_put(&call->body, "digest", json_integer((json_int_t)r->digest));
    DR_TRY(ask(c, m, call, err));
    if (!dr_json_get_flag(call->reply.result, "equal")) {
        *outcome = "different";
        dr_json_put(&call->body, "versions", json_incref(r->versions));
        DR_TRY(ask(c, m, call, err));
    }
    json_t *points = json_object_get(call->reply.result, "points");
    if (json_array_size(points) > 0) {
        DR_TRY(store_points(c, m, points, err));
    }
    bound_from_json(json_object_get(call->reply.result, "upto"), &m->after);
    return DR_OK;
}

enum dr_code dr_compare_step(struct dr_cluster *c, struct comparison *m, struct dr_err *err)
{
    const char *outcome = "equal";
    struct range r = {.seen_max = RANGE_ROWS};
    struct peer_call call = {.name = "shards/compare", .body = make_question(c, m)};
    enum dr_code rc = compare_range(c, m, &outcome, &r, &call, err);
    if (rc != DR_OK) {
        outcome = "failed";
    }
    dr_metric_add(dr_metrics_get(c->metrics, &comparisons_total, &outcome), 1);
    dr_peers_call_fini(&call, 1);
    json_decref(call.body);
    close_range(c, &r);
    return rc;
}

enum dr_code dr_compare_verify(struct dr_cluster *c, struct comparison *m, struct dr_err *err)
{
    struct peer_call call = {.name = "shards/verify", .body = make_question(c, m)};
    enum dr_code rc = ask(c, m, &call, err);
    if (rc == DR_OK) {
        bound_from_json(json_object_get(call.reply.result, "upto"), &m->after);
    }
    dr_peers_call_fini(&call, 1);
    json_decref(call.body);
    return rc;
}

/* --- answering --- */

/* Returns the catalog that *m refers to (dr_catalog_unref), or NULL after filling the reply. */
static struct dr_catalog *read_question(struct dr_cluster *c, const json_t *body,
                                        struct comparison *m, struct dr_cluster_reply *reply)
{
    const char *name = dr_json_get_text(body, "collection");
    const char *uuid = dr_json_get_text(body, "uuid");
    uint64_t index = dr_json_get_count(body, "index");
    if (!dr_cluster_catch_up(c, CATCH_UP_MS) ||
        dr_node_wait_applied(c->node, index, CATCH_UP_MS, nullptr) != DR_OK) {
        dr_reply_fail(reply, DR_CLASS_UNAVAILABLE, "this peer has not caught up yet");
        return nullptr;
    }
    struct dr_catalog *cat = dr_cluster_catalog(c);
    m->cat = cat;
    m->info = name == nullptr ? nullptr : dr_catalog_find(cat, name);
    m->shard_id = (uint32_t)dr_json_get_integer(body, "shard_id");
    m->peer_id = dr_json_get_count(body, "from");
    bound_from_json(json_object_get(body, "after"), &m->after);
    if (m->info == nullptr || uuid == nullptr || strcmp(m->info->uuid, uuid) != 0 ||
        dr_collection_shard(m->info, m->shard_id) == nullptr) {
        dr_reply_fail(reply, DR_CLASS_NOT_FOUND, "the shard to compare does not exist");
        dr_catalog_unref(cat);
        return nullptr;
    }
    return cat;
}

struct newer_rows {
    json_t *points;
    size_t bytes;
};

static bool take_newer(void *arg, const struct point_row *row)
{
    struct newer_rows *n = arg;
    n->bytes += row->doc == nullptr ? 0 : strlen(row->doc);
    dr_json_push(&n->points, json_pack("[o, I, o]", dr_point_key_to_json(row->key, row->key_len),
                                       (json_int_t)row->version,
                                       row->doc == nullptr ? json_null() : json_string(row->doc)));
    return false;
}

/* The version of `key` in a sorted list, or 0. Advances *at, so keys must come in order. */
static json_int_t find_version(const json_t *versions, const struct point_key *key, size_t *at)
{
    for (; *at < json_array_size(versions); ++*at) {
        const json_t *pair = json_array_get(versions, *at);
        struct point_key other;
        bound_from_json(json_array_get(pair, 0), &other);
        int order = dr_point_key_compare(&other, key);
        if (order >= 0) {
            return order == 0 ? json_integer_value(json_array_get(pair, 1)) : 0;
        }
    }
    return 0;
}

static enum dr_code collect_newer(struct range *r, const json_t *theirs, struct newer_rows *out,
                                  struct dr_err *err)
{
    enum dr_code rc = DR_OK;
    size_t at = 0;
    for (size_t i = 0; rc == DR_OK && i < json_array_size(r->versions); i++) {
        const json_t *pair = json_array_get(r->versions, i);
        struct point_key key;
        bound_from_json(json_array_get(pair, 0), &key);
        if (json_integer_value(json_array_get(pair, 1)) > find_version(theirs, &key, &at)) {
            rc = dr_shard_get(r->rows, &key, take_newer, out, err);
        }
        if (out->bytes >= POINTS_CHUNK_BYTES) {
            r->upto = key;
            break;
        }
    }
    return rc;
}

void dr_compare_answer(struct dr_cluster *c, const json_t *body, struct dr_cluster_reply *reply)
{
    struct dr_err err = {};
    struct comparison m;
    DR_AUTO(catalog) struct dr_catalog *cat = read_question(c, body, &m, reply);
    if (cat == nullptr) {
        return;
    }
    const json_t *theirs = json_object_get(body, "versions");
    struct range r = {.seen_max = 2 * RANGE_ROWS};
    struct newer_rows newer = {.points = json_array()};
    bound_from_json(json_object_get(body, "upto"), &r.upto);
    enum dr_code rc = dr_points_is_readable_on(dr_collection_shard(m.info, m.shard_id), c->id)
                          ? open_range(c, &m, &r, &err)
                          : dr_fail(&err, DR_CONFLICT, "shard %u is not active here", m.shard_id);
    if (rc == DR_OK && theirs != nullptr) {
        rc = collect_newer(&r, theirs, &newer, &err);
    }
    if (rc == DR_OK) {
        bool is_equal = (json_int_t)r.digest == dr_json_get_integer(body, "digest");
        dr_reply_give(reply, json_pack("{s:b, s:o, s:O}", "equal", (int)is_equal, "upto",
                                       bound_to_json(&r.upto), "points", newer.points));
    } else {
        dr_reply_err(reply, &err);
    }
    json_decref(newer.points);
    close_range(c, &r);
}

void dr_compare_verify_here(struct dr_cluster *c, const json_t *body,
                            struct dr_cluster_reply *reply)
{
    struct dr_err err = {};
    struct comparison m;
    DR_AUTO(catalog) struct dr_catalog *cat = read_question(c, body, &m, reply);
    if (cat == nullptr) {
        return;
    }
    if (dr_compare_step(c, &m, &err) == DR_OK) {
        dr_reply_give(reply, json_pack("{s:o}", "upto", bound_to_json(&m.after)));
    } else {
        dr_reply_err(reply, &err);
    }
}
