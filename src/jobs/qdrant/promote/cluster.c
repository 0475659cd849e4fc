/* SPDX-License-Identifier: Apache-2.0 */
/* Asks the peers of a running cluster whether they are stable and agree. Only reads; blocks.
 * DR_STALE marks a difference that usually passes within moments. */
#include "jobs/qdrant/promote/promote_private.h"

#include <stdio.h>
#include <string.h>

#include "adapters/qdrant/collection.h"
#include "base/backoff.h"
#include "base/json_build.h"
#include "base/set.h"

constexpr int TRIES_MAX = 10;
constexpr int64_t RETRY_MS = 300;
constexpr size_t URL_BYTES = 512;
constexpr size_t PLACE_BYTES = 64;
constexpr int COMPACTED_ENTRIES = 130; /* by default, Qdrant itself has cut its log by then */

#define AFTER_RESTORE                                                                              \
    ", as when a peer has joined one that was restored from a snapshot; remove the peer that "     \
    "joined, stop the others, promote their folders again with --storage, and let it join with "   \
    "an empty folder"

static enum dr_code get(struct dr_qdrant *client, const char *path, json_t **out,
                        struct dr_err *err)
{
    return dr_qdrant_ask(client, &(struct dr_qdrant_call){.method = "GET", .path = path}, out, err);
}

/* `raft` is the "raft_info" of GET /cluster, or a peer's "details" in the cluster's telemetry. */
static enum dr_code check_raft(const char *peer, const json_t *raft, const json_t *thread,
                               struct dr_err *err)
{
    if (strcmp(dr_json_get_string(thread, "consensus_thread_status"), "working") != 0) {
        return dr_fail(err, DR_REFUSED, "consensus has stopped on peer %s; restart it", peer);
    }
    if (!dr_json_get_flag(raft, "is_voter")) {
        return dr_fail(err, DR_REFUSED, "peer %s is still joining the cluster", peer);
    }
    if (dr_json_get_integer(raft, "pending_operations") > 0 ||
        dr_json_get_integer(raft, "num_pending_operations") > 0) {
        return dr_fail(err, DR_STALE, "peer %s is still applying changes", peer);
    }
    return DR_OK;
}

static enum dr_code check_consensus(json_t *cluster, const char *peer, struct dr_err *err)
{
    char leader[PROMOTE_ID_BYTES];
    const json_t *raft = json_object_get(cluster, "raft_info");
    const char *address =
        json_object_iter_key(json_object_iter(json_object_get(cluster, "message_send_failures")));
    if (strcmp(dr_json_get_string(cluster, "status"), "enabled") != 0) {
        return dr_fail(err, DR_REFUSED,
                       "this Qdrant runs without consensus, and so cannot create shard keys; "
                       "restart it with cluster.enabled and --uri first");
    }
    if (strcmp(promote_id(json_object_get(raft, "leader"), leader), "0") == 0 ||
        leader[0] == '\0') {
        return dr_fail(err, DR_STALE, "peer %s knows no leader", peer);
    }
    /* A failure stays listed until the next message, and followers write only to the leader. */
    if (address != nullptr && strcmp(leader, peer) == 0) {
        return dr_fail(err, DR_STALE, "the leader cannot reach the peer at %s", address);
    }
    return check_raft(peer, raft, json_object_get(cluster, "consensus_thread_status"), err);
}

/* Adds "shard ID on peer ID": state to `replicas`, and ID: key to `shards`. */
static enum dr_code add_replicas(const json_t *list, const char *own_peer, json_t *view,
                                 struct dr_err *err)
{
    for (size_t i = 0; i < json_array_size(list); i++) {
        char shard[PROMOTE_ID_BYTES];
        char peer[PROMOTE_ID_BYTES];
        char location[PLACE_BYTES];
        const json_t *replica = json_array_get(list, i);
        const char *state = dr_json_get_string(replica, "state");
        (void)promote_id(json_object_get(replica, "peer_id"), peer);
        (void)snprintf(location, sizeof location, "shard %s on peer %s",
                       promote_id(json_object_get(replica, "shard_id"), shard),
                       peer[0] != '\0' ? peer : own_peer);
        if (strcmp(state, "Active") != 0 && strcmp(state, "Listener") != 0) {
            return dr_fail(err, DR_REFUSED, "%s is %s; wait until it is Active", location, state);
        }
        DR_TRY(dr_json_set(json_object_get(view, "replicas"), location, json_string(state), err));
        DR_TRY(dr_json_set(json_object_get(view, "shards"), shard,
                           json_pack("O?", json_object_get(replica, "shard_key")), err));
    }
    return DR_OK;
}

static enum dr_code add_collection(const struct dr_qdrant_collection *c, json_t *view,
                                   struct dr_err *err)
{
    const char *peer = dr_json_get_string(view, "peer");
    /* A peer may answer with the configuration of another, but the shards' keys are its own. */
    const bool is_custom = c->is_custom && (json_array_size(c->keys) > 0 ||
                                            dr_json_get_integer(c->cluster, "shard_count") == 0);
    if (dr_json_get_length(c->cluster, "resharding_operations") > 0) {
        return dr_fail(err, DR_REFUSED, "the collection is being resharded; wait for the end");
    }
    if (dr_json_get_length(c->cluster, "shard_transfers") > 0) {
        return dr_fail(err, DR_REFUSED, "a shard is being transferred; wait for the end");
    }
    if (json_object_update_new(view, json_pack("{s:s, s:I, s:{}, s:{}}", "method",
                                               is_custom ? "custom" : "auto", "shard_number",
                                               dr_json_get_integer(c->params, "shard_number"),
                                               "shards", "replicas")) != 0) {
        return dr_fail_text(err);
    }
    DR_TRY(add_replicas(json_object_get(c->cluster, "local_shards"), peer, view, err));
    return add_replicas(json_object_get(c->cluster, "remote_shards"), peer, view, err);
}

static enum dr_code check_own_name(struct dr_qdrant *client, const char *name, struct dr_err *err)
{
    DR_AUTO(free) char *own = nullptr;
    DR_TRY(dr_qdrant_resolve(client, name, &own, err));
    if (strcmp(own, name) != 0) {
        return dr_fail(err, DR_REFUSED,
                       "\"%s\" is an alias; give the collection's own name, \"%s\"", name, own);
    }
    return DR_OK;
}

/* A description asks every shard, and the list of shards does not. */
static enum dr_code describe(struct dr_qdrant *client, const char *name,
                             struct dr_qdrant_collection *out, struct dr_err *err)
{
    const struct dr_qdrant_call list = {.method = "GET", .collection = name, .path = "/cluster"};
    const enum dr_code rc = dr_qdrant_describe(client, name, out, err);
    return rc == DR_NOT_FOUND && dr_qdrant_send(client, &list, nullptr, nullptr) == DR_OK
               ? dr_fail(err, DR_STALE,
                         "this peer lists a shard that the others lack" AFTER_RESTORE)
               : rc;
}

static enum dr_code view_peer(struct dr_qdrant *client, const char *name, json_t **out,
                              struct dr_err *err)
{
    char peer[PROMOTE_ID_BYTES];
    DR_AUTO(qdrant_collection) struct dr_qdrant_collection collection = {};
    DR_AUTO(json) json_t *root = nullptr;
    DR_AUTO(json) json_t *cluster = nullptr;
    DR_TRY(get(client, "/", &root, err));
    DR_TRY(promote_check_version(dr_json_get_string(root, "version"), err));
    DR_TRY(get(client, "/cluster", &cluster, err));
    DR_TRY(check_consensus(cluster, promote_id(json_object_get(cluster, "peer_id"), peer), err));
    DR_TRY(check_own_name(client, name, err));
    DR_TRY(describe(client, name, &collection, err));
    *out =
        json_pack("{s:s, s:s, s:O?, s:I}", "peer", peer, "version",
                  dr_json_get_string(root, "version"), "peers", json_object_get(cluster, "peers"),
                  "commit", dr_json_get_integer(json_object_get(cluster, "raft_info"), "commit"));
    if (*out == nullptr) {
        return dr_fail_text(err);
    }
    return add_collection(&collection, *out, err);
}

static enum dr_code check_reported(const char *peer, const json_t *report, const json_t *view,
                                   struct dr_err *err)
{
    const json_t *details = json_object_get(report, "details");
    if (!dr_json_get_flag(report, "responsive") || !json_is_object(details)) {
        return dr_fail(err, DR_REFUSED,
                       "peer %s (%s) does not answer; start it, or remove it from the cluster",
                       peer, dr_json_get_string(report, "uri"));
    }
    if (dr_json_get_integer(details, "commit") != dr_json_get_integer(view, "commit")) {
        return dr_fail(err, DR_STALE, "the peers %s and %s disagree on the last Raft entry",
                       dr_json_get_string(view, "peer"), peer);
    }
    DR_TRY(promote_check_version(dr_json_get_string(details, "version"), err));
    return check_raft(peer, details, json_object_get(details, "consensus_thread_status"), err);
}

/* From version 1.17 on, one peer can ask all the others. Adds them to `reached`. */
static enum dr_code ask_through(struct dr_qdrant *client, const json_t *view,
                                struct dr_set *reached, struct dr_err *err)
{
    DR_AUTO(json) json_t *telemetry = nullptr;
    enum dr_code rc = get(client, "/cluster/telemetry?timeout=20", &telemetry, err);
    if (rc == DR_NOT_FOUND) {
        dr_err_clear(err);
        return DR_OK;
    }
    DR_TRY(rc);
    DR_JSON_MEMBERS (peer, report,
                     json_object_get(json_object_get(telemetry, "cluster"), "peers")) {
        DR_TRY(check_reported(peer, report, view, err));
        (void)dr_set_add_text(reached, peer);
    }
    return DR_OK;
}

static enum dr_code compare(const json_t *a, const json_t *b, struct dr_err *err)
{
    static const char *const keys[] = {"peers", "commit", "shard_number", "shards", "replicas"};
    if (!json_equal(json_object_get(a, "method"), json_object_get(b, "method"))) {
        return dr_fail(err, DR_REFUSED,
                       "peer %s has %s sharding and peer %s has %s, which can destroy the "
                       "collection; stop all peers now, and promote the remaining ones",
                       dr_json_get_string(a, "peer"), dr_json_get_string(a, "method"),
                       dr_json_get_string(b, "peer"), dr_json_get_string(b, "method"));
    }
    if ((json_object_get(json_object_get(a, "shards"), "0") == nullptr) !=
        (json_object_get(json_object_get(b, "shards"), "0") == nullptr)) {
        return dr_fail(err, DR_STALE,
                       "the peers %s and %s number the shards differently" AFTER_RESTORE,
                       dr_json_get_string(a, "peer"), dr_json_get_string(b, "peer"));
    }
    for (size_t i = 0; i < sizeof keys / sizeof keys[0]; i++) {
        if (!json_equal(json_object_get(a, keys[i]), json_object_get(b, keys[i]))) {
            return dr_fail(err, DR_STALE, "the peers %s and %s disagree on \"%s\"",
                           dr_json_get_string(a, "peer"), dr_json_get_string(b, "peer"), keys[i]);
        }
    }
    return DR_OK;
}

static bool is_log_cut(struct dr_qdrant *client, const json_t *view)
{
    DR_AUTO(json) json_t *note = nullptr;
    return dr_json_get_integer(view, "commit") > COMPACTED_ENTRIES ||
           (get(client, "/cluster/metadata/keys/" PROMOTE_CUT_KEY, &note, nullptr) == DR_OK &&
            json_is_true(note));
}

struct round {
    bool has_whole_log; /* some peer may */
    json_t *first;      /* the view of the first URL */
    json_t *asked;      /* the views, by the id of the peer */
    struct dr_set reached;
};

static void dr_auto_round(struct round *r)
{
    json_decref(r->first);
    json_decref(r->asked);
    dr_set_fini(&r->reached);
}

static enum dr_code ask_peer(struct dr_qdrant *client, const char *name, bool is_last,
                             struct round *r, struct dr_err *err)
{
    DR_AUTO(json) json_t *view = nullptr;
    DR_TRY(view_peer(client, name, &view, err));
    r->first = r->first != nullptr ? r->first : json_incref(view);
    r->has_whole_log = r->has_whole_log || !is_log_cut(client, view);
    DR_TRY(compare(r->first, view, err));
    DR_TRY(dr_json_set(r->asked, dr_json_get_string(view, "peer"), json_incref(view), err));
    (void)dr_set_add_text(&r->reached, dr_json_get_string(view, "peer"));
    return is_last && json_object_size(r->asked) < json_object_size(json_object_get(view, "peers"))
               ? ask_through(client, view, &r->reached, err)
               : DR_OK;
}

static enum dr_code ask_url(const struct promote_question *q, size_t i, struct round *r,
                            struct dr_err *err)
{
    char shown[URL_BYTES];
    const char *url = json_string_value(json_array_get(q->urls, i));
    struct dr_qdrant *client = nullptr;
    DR_TRY(dr_qdrant_open(url, &client, err));
    const enum dr_code rc = ask_peer(client, q->name, i + 1 == json_array_size(q->urls), r, err);
    if (rc != DR_OK) {
        dr_wrap(err, "%s", dr_url_redact(url, shown, sizeof shown));
    }
    dr_qdrant_close(client);
    return rc;
}

static enum dr_code ask_all(const struct promote_question *q, json_t **out, struct dr_err *err)
{
    DR_AUTO(round) struct round r = {.asked = json_object()};
    for (size_t i = 0; i < json_array_size(q->urls); i++) {
        DR_TRY(ask_url(q, i, &r, err));
    }
    *out = json_pack(
        "{s:s, s:I, s:I, s:I, s:s, s:I, s:O}", "version", dr_json_get_string(r.first, "version"),
        "peers", (json_int_t)json_object_size(json_object_get(r.first, "peers")), "peers_asked",
        (json_int_t)json_object_size(r.asked), "peers_reached", (json_int_t)r.reached.count,
        "method", dr_json_get_string(r.first, "method"), "shard_number",
        dr_json_get_integer(r.first, "shard_number"), "shards", json_object_get(r.first, "shards"));
    dr_json_put(out, "log_is_cut", json_boolean(!r.has_whole_log));
    return *out == nullptr ? dr_fail_text(err) : DR_OK;
}

enum dr_code promote_survey_cluster(const struct promote_question *q, json_t **out,
                                    struct dr_err *err)
{
    enum dr_code rc = ask_all(q, out, err);
    for (int tries = 1; rc == DR_STALE && tries < TRIES_MAX; tries++) {
        (void)dr_wait_ms(RETRY_MS, nullptr, nullptr);
        dr_err_clear(err);
        rc = ask_all(q, out, err);
    }
    if (rc == DR_STALE) {
        rc = err->code = DR_REFUSED;
    }
    return rc;
}
