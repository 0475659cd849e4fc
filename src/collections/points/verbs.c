/* SPDX-License-Identifier: Apache-2.0 */
/* The verbs that change points. Each is a batch of operations, checked whole and then run in order.
 *
 * Ordered writes and partial updates go through the collection's write leader, one at a time: the
 * highest peer that holds a replica (strong), or the highest that answers (medium). Any thread. */
#include <inttypes.h>
#include <string.h>

#include "base/json_build.h"
#include "collections/points/points.h"

constexpr int OPERATIONS_MAX = 10000;

struct batch {
    struct dr_cluster *c;
    const struct dr_cluster_caller *who;
    struct point_route route;
    const json_t *operations;
    struct point_change *change;
    size_t count;
    bool has_edit;
};

static enum dr_code read_changes(struct batch *b, struct dr_err *err)
{
    size_t count = json_array_size(b->operations);
    if (count == 0 || count > OPERATIONS_MAX) {
        return dr_fail(err, DR_INPUT, "operations: expected a list of 1 to %d", OPERATIONS_MAX);
    }
    b->change = dr_calloc(count, sizeof *b->change);
    enum dr_code rc = DR_OK;
    for (; rc == DR_OK && b->count < count; b->count++) {
        struct point_change *change = &b->change[b->count];
        rc = dr_change_read(b->route.info, json_array_get(b->operations, b->count), change, err);
        b->has_edit = b->has_edit || change->edit != nullptr;
    }
    return rc;
}

static void run_changes(const struct batch *b, struct dr_cluster_reply *reply)
{
    DR_AUTO(json) json_t *results = json_array();
    for (size_t i = 0; i < b->count; i++) {
        const struct point_change *change = &b->change[i];
        if (change->edit != nullptr) {
            dr_points_edit(b->c, b->who, b->route.info, change, reply);
        } else {
            dr_points_write(b->c, b->who, b->route.info->name,
                            json_object_get(change->body, "shard_key"), change->op, change->count,
                            reply);
        }
        if (reply->class != DR_CLASS_OK) {
            return;
        }
        dr_json_push(&results, json_incref(reply->result));
    }
    dr_reply_give(reply, json_incref(results));
}

static void run_as_leader(const struct batch *b, struct dr_cluster_reply *reply)
{
    const char *uuid = b->route.info->uuid;
    pthread_mutex_t *lock = &b->c->order_lock[dr_siphash(uuid, strlen(uuid)) % ORDER_LOCKS];
    dr_mono_ms until = dr_mono_now() + (dr_mono_ms)dr_caller_timeout(b->who);
    (void)pthread_mutex_lock(lock);
    if (dr_mono_now() > until) {
        dr_reply_fail(reply, DR_CLASS_TIMEOUT, "earlier ordered writes took too long");
    } else {
        run_changes(b, reply);
    }
    (void)pthread_mutex_unlock(lock);
}

/* The highest member below `below` that can lead, or 0. */
static uint64_t find_leader(const struct batch *b, uint64_t below)
{
    const struct dr_collection_info *info = b->route.info;
    uint64_t leader = 0;
    for (uint32_t i = 0; i < info->shard_count; i++) {
        for (uint32_t k = 0; k < info->shard[i].replica_count; k++) {
            uint64_t id = info->shard[i].replica[k].peer_id;
            if (id > leader && id < below && dr_catalog_peer(b->route.cat, id) != nullptr) {
                leader = id;
            }
        }
    }
    return leader;
}

/* Probes the peer first, because an unanswered write cannot be sent to the next leader. */
static bool does_answer(const struct batch *b, uint64_t peer_id)
{
    struct peer_call call = {.name = "hello", .body = json_object()};
    dr_peers_address(b->route.cat, peer_id, &call);
    dr_peers_ask(b->c, &call, 1, PEER_LOOK_MS);
    bool is_well = dr_json_get_flag(call.reply.result, "is_well");
    dr_peers_call_fini(&call, 1);
    json_decref(call.body);
    return is_well;
}

static void forward(const struct batch *b, uint64_t leader, struct dr_cluster_reply *reply)
{
    uint64_t timeout_ms = dr_caller_timeout(b->who);
    struct peer_call call = {.name = "points/update", .is_once = true};
    call.body = json_pack("{s:s, s:O, s:I, s:I}", "collection", b->route.info->name, "operations",
                          b->operations, "timeout_ms", (json_int_t)timeout_ms, "index",
                          (json_int_t)dr_catalog_index(b->route.cat));
    if (call.body == nullptr) {
        dr_reply_give(reply, nullptr);
        return;
    }
    dr_peers_address(b->route.cat, leader, &call);
    dr_peers_ask(b->c, &call, 1, timeout_ms + PEER_WRITE_MS);
    json_decref(call.body);
    *reply = call.reply;
    if (call.failure != DR_HTTP_NONE) {
        dr_reply_fail(
            reply, call.failure == DR_HTTP_CONNECT ? DR_CLASS_UNAVAILABLE : DR_CLASS_TIMEOUT,
            "the write leader, peer %" PRIu64 ", did not answer: %s", leader, call.detail);
    } else if (reply->class != DR_CLASS_OK) {
        dr_cluster_reply_fini(reply);
    }
}

static void run_in_order(const struct batch *b, struct dr_cluster_reply *reply)
{
    enum dr_ordering ordering = b->who == nullptr ? DR_ORDERING_WEAK : b->who->ordering;
    if (ordering == DR_ORDERING_WEAK && !b->has_edit) {
        run_changes(b, reply);
        return;
    }
    uint64_t leader = find_leader(b, UINT64_MAX);
    while (ordering != DR_ORDERING_STRONG && leader != 0 && leader != b->c->id &&
           !does_answer(b, leader)) {
        leader = find_leader(b, leader);
    }
    if (leader == 0 || leader == b->c->id) { /* without any replica, the write says what is wrong */
        run_as_leader(b, reply);
    } else {
        forward(b, leader, reply);
    }
}

static void run_batch(struct batch *b, const char *collection,
                      void (*run)(const struct batch *, struct dr_cluster_reply *),
                      struct dr_cluster_reply *reply)
{
    struct dr_err err = {};
    memset(reply, 0, sizeof *reply);
    if (dr_points_begin(b->c, b->who, collection, nullptr, &b->route, reply)) {
        if (read_changes(b, &err) == DR_OK) {
            run(b, reply);
        } else {
            dr_reply_err(reply, &err);
        }
    }
    for (size_t i = 0; i < b->count; i++) {
        dr_change_fini(&b->change[i]);
    }
    dr_free(b->change);
    dr_points_end(&b->route);
}

void dr_points_update_here(struct dr_cluster *c, const json_t *body, struct dr_cluster_reply *reply)
{
    struct dr_err err = {};
    const char *collection = dr_json_get_text(body, "collection");
    uint64_t index = dr_json_get_count(body, "index");
    const struct dr_cluster_caller who = {.timeout_ms =
                                              (uint32_t)dr_json_get_integer(body, "timeout_ms")};
    struct batch b = {.c = c, .who = &who, .operations = json_object_get(body, "operations")};
    if (dr_node_wait_applied(c->node, index, PEER_WRITE_MS, &err) != DR_OK) {
        dr_reply_class_err(reply, DR_CLASS_UNAVAILABLE, &err);
        return;
    }
    run_batch(&b, collection == nullptr ? "" : collection, run_as_leader, reply);
}

void dr_points_batch(struct dr_cluster *c, const struct dr_cluster_caller *who,
                     const char *collection, const json_t *body, struct dr_cluster_reply *reply)
{
    struct batch b = {.c = c, .who = who, .operations = json_object_get(body, "operations")};
    run_batch(&b, collection, run_in_order, reply);
}

static void run_one(const char *name, struct dr_cluster *c, const struct dr_cluster_caller *who,
                    const char *collection, const json_t *body, struct dr_cluster_reply *reply)
{
    DR_AUTO(json) json_t *batch = json_pack("{s:[{s:O?}]}", "operations", name, body);
    memset(reply, 0, sizeof *reply);
    if (batch != nullptr) {
        dr_points_batch(c, who, collection, batch, reply);
    }
    if (reply->class == DR_CLASS_OK) {
        dr_reply_give(reply, json_incref(json_array_get(reply->result, 0)));
    }
}

void dr_points_upsert(struct dr_cluster *c, const struct dr_cluster_caller *who,
                      const char *collection, const json_t *body, struct dr_cluster_reply *reply)
{
    run_one("upsert", c, who, collection, body, reply);
}

void dr_points_delete(struct dr_cluster *c, const struct dr_cluster_caller *who,
                      const char *collection, const json_t *body, struct dr_cluster_reply *reply)
{
    run_one("delete", c, who, collection, body, reply);
}

void dr_points_set_payload(struct dr_cluster *c, const struct dr_cluster_caller *who,
                           const char *collection, const json_t *body,
                           struct dr_cluster_reply *reply)
{
    run_one("set_payload", c, who, collection, body, reply);
}

void dr_points_overwrite_payload(struct dr_cluster *c, const struct dr_cluster_caller *who,
                                 const char *collection, const json_t *body,
                                 struct dr_cluster_reply *reply)
{
    run_one("overwrite_payload", c, who, collection, body, reply);
}

void dr_points_delete_payload(struct dr_cluster *c, const struct dr_cluster_caller *who,
                              const char *collection, const json_t *body,
                              struct dr_cluster_reply *reply)
{
    run_one("delete_payload", c, who, collection, body, reply);
}

void dr_points_clear_payload(struct dr_cluster *c, const struct dr_cluster_caller *who,
                             const char *collection, const json_t *body,
                             struct dr_cluster_reply *reply)
{
    run_one("clear_payload", c, who, collection, body, reply);
}

void dr_points_update_vectors(struct dr_cluster *c, const struct dr_cluster_caller *who,
                              const char *collection, const json_t *body,
                              struct dr_cluster_reply *reply)
{
    run_one("update_vectors", c, who, collection, body, reply);
}

void dr_points_delete_vectors(struct dr_cluster *c, const struct dr_cluster_caller *who,
                              const char *collection, const json_t *body,
                              struct dr_cluster_reply *reply)
{
    run_one("delete_vectors", c, who, collection, body, reply);
}
