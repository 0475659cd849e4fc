/* SPDX-License-Identifier: Apache-2.0 */
/* Reads a collection's description, and judges its health. One thread per client. */
#include "adapters/qdrant/collection.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "adapters/qdrant/qdrant_private.h"
#include "base/json_build.h"
#include "base/set.h"

constexpr int BATCH_POINTS_MAX = 10000;
constexpr int QUEUED_UPDATES_MAX = 100;
constexpr int64_t HEALTH_VALID_MS = 1000;

static const char *const shard_lists[] = {"local_shards", "remote_shards"};

/* The keys are taken from the text, where 7 and "7" differ even above 2^63. */
static json_t *list_keys(struct dr_json_span cluster)
{
    DR_AUTO(set) struct dr_set seen = {};
    json_t *keys = json_array();
    for (size_t i = 0; i < sizeof shard_lists / sizeof shard_lists[0]; i++) {
        struct dr_json_span shards = dr_json_scan_member(cluster, shard_lists[i]), shard;
        while (keys != nullptr && dr_json_scan_next(&shards, nullptr, &shard)) {
            const struct dr_json_span key = dr_json_scan_member(shard, "shard_key");
            if (key.at != nullptr && !dr_json_span_is(key, "null") &&
                dr_set_add(&seen, key.at, key.len)) {
                dr_json_push(&keys, json_stringn(key.at, key.len));
            }
        }
    }
    return keys;
}

static void read_settings(struct dr_qdrant_collection *c, uint64_t points)
{
    const json_t *config = json_object_get(c->info, "config");
    const json_t *strict = json_object_get(config, "strict_mode_config");
    c->params = json_object_get(config, "params");
    c->strict = dr_json_get_flag(strict, "enabled") ? strict : nullptr;
    c->is_custom = strcmp(dr_json_get_string(c->params, "sharding_method"), "custom") == 0;
    c->batch_points = points > 0 && points < BATCH_POINTS_MAX ? points : BATCH_POINTS_MAX;
}

enum dr_code dr_qdrant_describe(struct dr_qdrant *q, const char *name,
                                struct dr_qdrant_collection *out, struct dr_err *err)
{
    DR_AUTO(qdrant_answer) struct dr_qdrant_answer cluster = {};
    struct dr_qdrant_call call = {.method = "GET", .collection = name};
    *out = (struct dr_qdrant_collection){};
    DR_TRY(dr_qdrant_ask(q, &call, &out->info, err));
    read_settings(out, qdrant_note_limits(q, name, out->info).points);
    if (out->params == nullptr) {
        return dr_fail(err, DR_UNSUPPORTED, "%s: the server does not describe it as Qdrant does",
                       name);
    }
    call.path = "/cluster";
    DR_TRY(dr_qdrant_send(q, &call, &cluster, err));
    out->keys = list_keys(cluster.result);
    if (out->keys == nullptr) {
        return dr_fail_text(err);
    }
    return dr_qdrant_parse(cluster.result, &out->cluster, err);
}

void dr_qdrant_collection_fini(struct dr_qdrant_collection *c)
{
    json_decref(c->info);
    json_decref(c->cluster);
    json_decref(c->keys);
    *c = (struct dr_qdrant_collection){};
}

bool dr_qdrant_has_key(const struct dr_qdrant_collection *c, struct dr_json_span key)
{
    for (size_t i = 0; i < json_array_size(c->keys); i++) {
        if (dr_json_span_is(key, json_string_value(json_array_get(c->keys, i)))) {
            return true;
        }
    }
    return false;
}

enum dr_code dr_qdrant_resolve(struct dr_qdrant *q, const char *name, char **out,
                               struct dr_err *err)
{
    DR_AUTO(json) json_t *result = nullptr;
    *out = nullptr;
    DR_TRY(dr_qdrant_ask(q, &(struct dr_qdrant_call){.method = "GET", .path = "/aliases"}, &result,
                         err));
    const json_t *aliases = json_object_get(result, "aliases");
    const char *found = name;
    for (size_t i = 0; i < json_array_size(aliases); i++) {
        if (strcmp(dr_json_get_string(json_array_get(aliases, i), "alias_name"), name) == 0) {
            found = dr_json_get_string(json_array_get(aliases, i), "collection_name");
        }
    }
    *out = dr_strdup(found);
    return DR_OK;
}

void dr_qdrant_add_member(struct dr_str *out, const char *name, struct dr_json_span value)
{
    if (value.at != nullptr) {
        dr_str_addf(out, ",\"%s\":", name);
        dr_str_addn(out, value.at, value.len);
    }
}

enum dr_code dr_qdrant_send_built(struct dr_qdrant *q, struct dr_qdrant_call call,
                                  struct dr_str *body, struct dr_qdrant_answer *out,
                                  struct dr_err *err)
{
    call.body = dr_str_text(body);
    call.body_bytes = body->len;
    if (out != nullptr) {
        *out = (struct dr_qdrant_answer){};
    }
    enum dr_code rc = dr_qdrant_send(q, &call, out, err);
    dr_str_fini(body);
    return rc;
}

enum dr_code dr_qdrant_walk(struct dr_qdrant *q, const struct dr_qdrant_walk *w, struct dr_err *err)
{
    const struct dr_qdrant_call call = {
        .method = "POST", .collection = w->collection, .path = "/points/scroll"};
    DR_AUTO(qdrant_answer) struct dr_qdrant_answer answer = {};
    struct dr_json_span next = {};
    enum dr_code rc = DR_OK;
    for (bool goes_on = true; rc == DR_OK && goes_on;) {
        const uint64_t allowed = qdrant_limits_of(q, w->collection).page_points;
        struct dr_str body = {};
        dr_str_addf(&body, "{\"limit\":%" PRIu64 ",\"with_payload\":%s,\"with_vector\":%s",
                    allowed > 0 && allowed < w->page_points ? allowed : w->page_points,
                    w->with_payload ? "true" : "false", w->with_vector ? "true" : "false");
        dr_qdrant_add_member(&body, "filter", w->filter);
        dr_qdrant_add_member(&body, "shard_key", w->key);
        dr_qdrant_add_member(&body, "offset", next);
        dr_str_addc(&body, '}');
        dr_qdrant_answer_fini(&answer);
        rc = dr_qdrant_send_built(q, call, &body, &answer, err);
        struct dr_json_span rest = dr_json_scan_member(answer.result, "points"), point;
        while (goes_on && dr_json_scan_next(&rest, nullptr, &point)) {
            goes_on = w->visit(w->arg, point);
        }
        next = dr_json_scan_member(answer.result, "next_page_offset");
        goes_on = goes_on && next.at != nullptr && !dr_json_span_is(next, "null");
    }
    return rc;
}

static bool count_down(void *arg, struct dr_json_span point)
{
    return --*(uint64_t *)arg > 0;
}

/* Key by key, because a page shows an id only once. */
enum dr_code qdrant_count_by_reading(struct dr_qdrant *q, const struct dr_qdrant_collection *c,
                                     struct dr_qdrant_walk w, uint64_t most, uint64_t *count_out,
                                     struct dr_err *err)
{
    const bool takes_all_keys = c->is_custom && w.key.at == nullptr;
    uint64_t left = most;
    enum dr_code rc = DR_OK;
    w.page_points = BATCH_POINTS_MAX;
    w.visit = count_down;
    w.arg = &left;
    for (size_t i = 0;
         rc == DR_OK && left > 0 && i < (takes_all_keys ? json_array_size(c->keys) : 1); i++) {
        w.key = takes_all_keys ? qdrant_key_at(c->keys, i) : w.key;
        rc = dr_qdrant_walk(q, &w, err);
    }
    *count_out = most - left;
    return rc;
}

enum dr_code dr_qdrant_count(struct dr_qdrant *q, const char *name, struct dr_json_span filter,
                             struct dr_json_span key, uint64_t *count_out, struct dr_err *err)
{
    const struct dr_qdrant_call call = {
        .method = "POST", .collection = name, .path = "/points/count"};
    DR_AUTO(qdrant_answer) struct dr_qdrant_answer answer = {};
    struct dr_str body = {};
    char digits[24] = "";
    dr_str_add(&body, "{\"exact\":true");
    dr_qdrant_add_member(&body, "filter", filter);
    dr_qdrant_add_member(&body, "shard_key", key);
    dr_str_addc(&body, '}');
    enum dr_code rc = dr_qdrant_send_built(q, call, &body, &answer, err);
    const struct dr_json_span count = dr_json_scan_member(answer.result, "count");
    if (count.at != nullptr && count.len < sizeof digits) {
        memcpy(digits, count.at, count.len);
    }
    if (rc == DR_OK && !dr_parse_u64(digits, count_out)) {
        rc = dr_fail(err, DR_UNSUPPORTED, "%s: the server's answer has no count", name);
    }
    DR_AUTO(qdrant_collection) struct dr_qdrant_collection c = {};
    if (rc == DR_INPUT && dr_qdrant_describe(q, name, &c, nullptr) == DR_OK &&
        qdrant_forbids_count(&c)) {
        const struct dr_qdrant_walk w = {.collection = name, .filter = filter, .key = key};
        dr_err_clear(err);
        rc = qdrant_count_by_reading(q, &c, w, UINT64_MAX, count_out, err);
    }
    return rc;
}

struct dr_health dr_qdrant_health(const struct dr_qdrant_collection *c)
{
    const json_t *queue = json_object_get(c->info, "update_queue");
    const int64_t queued = dr_json_get_integer(queue, "length");
    const int64_t deferred = dr_json_get_integer(queue, "deferred_points");
    struct dr_health h = {.valid_ms = HEALTH_VALID_MS, .wait_hint_ms = HEALTH_VALID_MS};
    if (strcmp(dr_json_get_string(c->info, "status"), "red") == 0) {
        (void)snprintf(h.reason, sizeof h.reason, "the collection's status is red: %s",
                       dr_json_get_string(json_object_get(c->info, "optimizer_status"), "error"));
    } else if (dr_json_get_length(c->cluster, "resharding_operations") > 0) {
        h.brake = DR_BRAKE_CHUNK_MIGRATION;
        dr_copy_text(h.reason, sizeof h.reason, "Qdrant is resharding the collection");
    } else if (dr_json_get_length(c->cluster, "shard_transfers") > 0) {
        h.brake = DR_BRAKE_STATE_TRANSFER;
        dr_copy_text(h.reason, sizeof h.reason, "a shard is being transferred");
    } else if (queued > QUEUED_UPDATES_MAX) {
        h.brake = DR_BRAKE_WRITE_QUEUE;
        (void)snprintf(h.reason, sizeof h.reason, "%" PRId64 " updates are queued; the limit is %d",
                       queued, QUEUED_UPDATES_MAX);
    } else if (deferred > 0) {
        h.brake = DR_BRAKE_WRITE_QUEUE;
        (void)snprintf(h.reason, sizeof h.reason,
                       "%" PRId64 " points cannot be read until they are indexed", deferred);
    } else {
        h.is_ok = true;
    }
    return h;
}
