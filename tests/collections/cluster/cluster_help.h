/* SPDX-License-Identifier: Apache-2.0 */
/* Several peers in one process: their questions to each other go straight to dr_cluster_internal,
 * through text as over a wire, and a peer can be cut off from the others' questions. */
#pragma once

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <arpa/inet.h>
#include <pthread.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/backoff.h"
#include "base/fault.h"
#include "collections/cluster/tuned.h"
#include "collections/points/points.h"
#include "obs/metrics.h"
#include "support/names.h"
#include "support/ports.h"
#include "tables/catalog/table.h"

constexpr int WORLD_PEERS = 4;
constexpr int64_t SOON_MS = 60000;

static bool world_heals; /* dead replicas by themselves */

struct world {
    struct dr_cluster *peer[WORLD_PEERS + 1]; /* by id, from 1 */
    /* Not locks: questions nest in any order, which ThreadSanitizer would report. */
    atomic_bool is_up[WORLD_PEERS + 1];
    atomic_uint questions[WORLD_PEERS + 1]; /* being answered */
    atomic_bool is_cut[WORLD_PEERS + 1];
    _Atomic(const char *) lose_answer; /* to the next question of this name */
    atomic_bool are_writes_held;       /* on their way to another peer */
    atomic_bool has_held_write;
    char raft[WORLD_PEERS + 1][32];
    char uri[WORLD_PEERS + 1][32];
    char dir[WORLD_PEERS + 1][128];
    char folder[64];
    struct cluster_tuning tuning;
    struct dr_metrics *metrics;
    struct dr_log *log;
};

/* One question, the answer as text and back. */
static inline void world_ask_one(struct world *w, uint64_t from, struct peer_call *call)
{
    unsigned to = 0;
    call->failure = DR_HTTP_CONNECT;
    (void)snprintf(call->detail, sizeof call->detail, "connection refused");
    if (sscanf(call->uri, "test://%u", &to) != 1 || to == 0 || to > WORLD_PEERS ||
        atomic_load(&w->is_cut[to]) || atomic_load(&w->is_cut[from])) {
        return;
    }
    atomic_fetch_add(&w->questions[to], 1);
    if (atomic_load(&w->is_up[to])) {
        struct dr_cluster_reply reply;
        struct dr_err err;
        json_t *sent = nullptr;
        json_t *got = nullptr;
        char *text = dr_json_text(call->body);
        assert_non_null(text);
        assert_int_equal(dr_json_parse_upto("question", text, strlen(text), 64u << 20, &sent, &err),
                         DR_OK);
        dr_free(text);
        dr_cluster_internal(w->peer[to], call->name, sent, &reply);
        assert_int_equal(reply.class, DR_CLASS_OK);
        text = dr_json_text(reply.result);
        assert_non_null(text);
        assert_int_equal(dr_json_parse_upto("answer", text, strlen(text), 64u << 20, &got, &err),
                         DR_OK);
        dr_free(text);
        call->failure = DR_HTTP_NONE;
        assert_true(
            dr_class_parse(json_string_value(json_object_get(got, "class")), &call->reply.class));
        dr_copy_text(call->reply.message, sizeof call->reply.message,
                     json_string_value(json_object_get(got, "message")));
        call->reply.result = json_incref(json_object_get(got, "result"));
        dr_cluster_reply_fini(&reply);
        json_decref(sent);
        json_decref(got);
    }
    atomic_fetch_sub(&w->questions[to], 1);
}

static inline void world_ask(void *arg, struct dr_cluster *from, struct peer_call *call,
                             uint32_t count, uint64_t timeout_ms)
{
    struct world *w = arg;
    (void)timeout_ms;
    for (uint32_t i = 0; i < count; i++) {
        while (atomic_load(&w->are_writes_held) && strcmp(call[i].name, "points/write") == 0) {
            atomic_store(&w->has_held_write, true);
            (void)dr_wait_ms(10, nullptr, nullptr);
        }
        world_ask_one(w, from->id, &call[i]);
        const char *name = atomic_load(&w->lose_answer);
        if (name != nullptr && strcmp(name, call[i].name) == 0) {
            atomic_store(&w->lose_answer, nullptr);
            call[i].failure = DR_HTTP_TIMEOUT;
        }
    }
}

/* A failed test leaves its peers' threads running on a world that the next test would wipe, locks
 * and all. So the first failure ends the program. */
__attribute__((constructor)) static void end_at_first_failure(void)
{
    (void)setenv("CMOCKA_TEST_ABORT", "1", 1);
}

static inline void world_start_peer(struct world *w, unsigned id)
{
    struct dr_err err = {};
    char join[32];
    (void)snprintf(join, sizeof join, "test://%u", id == 1 ? 2 : 1);
    const struct dr_cluster_config config = {.section = dr_tables_section(),
                                             .dir = w->dir[id],
                                             .raft_id = id,
                                             .raft_listen = w->raft[id],
                                             .api_uri = w->uri[id],
                                             .is_bootstrap = id == 1,
                                             .join_uri = id == 1 ? nullptr : join,
                                             .log = w->log,
                                             .metrics = w->metrics};
    w->tuning.ask = world_ask;
    w->tuning.ask_arg = w;
    struct dr_cluster *c = nullptr;
    if (dr_cluster_start_tuned(&config, &w->tuning, &c, &err) != DR_OK) {
        print_error("peer %u: %s\n", id, err.msg);
        fail();
    }
    w->peer[id] = c;
    atomic_store(&w->is_cut[id], false);
    atomic_store(&w->is_up[id], true);
}

static inline void world_stop_peer(struct world *w, unsigned id)
{
    atomic_store(&w->is_cut[id], true);
    atomic_store(&w->is_up[id], false);
    while (atomic_load(&w->questions[id]) > 0) {
        (void)dr_wait_ms(1, nullptr, nullptr);
    }
    struct dr_cluster *c = w->peer[id];
    w->peer[id] = nullptr;
    dr_cluster_stop(c);
}

#define until(what)                                                                                \
    do {                                                                                           \
        dr_mono_ms end_ = dr_mono_now() + SOON_MS;                                                 \
        while (!(what)) {                                                                          \
            if (dr_mono_now() > end_) {                                                            \
                print_error("not in time: %s\n", #what);                                           \
                fail();                                                                            \
            }                                                                                      \
            (void)dr_wait_ms(10, nullptr, nullptr);                                                \
        }                                                                                          \
    } while (0)

static inline uint32_t world_peer_count(struct world *w, unsigned id)
{
    struct dr_catalog *cat = dr_cluster_catalog(w->peer[id]);
    uint32_t count = dr_catalog_peer_count(cat);
    dr_catalog_unref(cat);
    return count;
}

static inline bool world_is_voter(struct world *w, unsigned id)
{
    json_t *info = dr_cluster_info(w->peer[id]);
    json_t *raft = json_object_get(info, "raft_info");
    bool is_voter = json_is_true(json_object_get(raft, "is_voter"));
    json_decref(info);
    return is_voter;
}

static inline unsigned world_leader(struct world *w, unsigned of)
{
    json_t *info = dr_cluster_info(w->peer[of]);
    json_t *raft = json_object_get(info, "raft_info");
    unsigned id = (unsigned)json_integer_value(json_object_get(raft, "leader"));
    json_decref(info);
    return id;
}

/* Make this peer the leader, so that cutting another one off cuts nobody from the leader. */
static inline void world_lead(struct world *w, unsigned id)
{
    until(world_leader(w, id) != 0);
    dr_mono_ms end = dr_mono_now() + SOON_MS;
    while (world_leader(w, id) != id) {
        assert_true(dr_mono_now() < end);
        struct dr_cluster_reply r;
        dr_cluster_transfer_leader(w->peer[id], id, &r);
        dr_cluster_reply_fini(&r);
        until(world_leader(w, id) != 0);
    }
}

static inline void world_start(struct world *w, unsigned peers)
{
    memset(w, 0, sizeof *w);
    struct dr_err err;
    (void)snprintf(w->folder, sizeof w->folder, "/tmp/drover-cluster-XXXXXX");
    assert_non_null(mkdtemp(w->folder));
    dr_metrics_create(&w->metrics);
    if (getenv("CLUSTER_TEST_LOG") != nullptr) {
        const struct dr_log_config log = {.level = DR_LOG_DEBUG};
        assert_int_equal(dr_log_create(&log, &w->log, &err), DR_OK);
    }
    for (unsigned i = 1; i <= WORLD_PEERS; i++) {
        (void)snprintf(w->raft[i], sizeof w->raft[i], "127.0.0.1:%u", reserve_port());
        (void)snprintf(w->uri[i], sizeof w->uri[i], "test://%u", i);
        (void)snprintf(w->dir[i], sizeof w->dir[i], "%s/%u", w->folder, i);
    }
    w->tuning.election_ms = 1000;
    w->tuning.snapshot_threshold = 16;
    w->tuning.snapshot_trailing = 4;
    w->tuning.tick_ms = 50;
    w->tuning.is_not_healing = !world_heals;
    for (unsigned i = 1; i <= peers; i++) {
        world_start_peer(w, i);
        until(world_is_voter(w, i) && world_leader(w, i) != 0);
    }
    for (unsigned i = 1; i <= peers; i++) {
        until(world_peer_count(w, i) == peers && atomic_load(&w->peer[i]->is_compared));
    }
}

static inline void world_stop(struct world *w)
{
    char command[96];
    for (unsigned i = 1; i <= WORLD_PEERS; i++) {
        if (w->peer[i] != nullptr) {
            world_stop_peer(w, i);
        }
    }
    dr_metrics_destroy(w->metrics);
    dr_log_destroy(w->log);
    (void)snprintf(command, sizeof command, "rm -rf '%s'", w->folder);
    assert_int_equal(system(command), 0);
}

/* --- asking
 * ---------------------------------------------------------------------------------------- */

static const struct dr_cluster_caller tester = {.who = "tester", .timeout_ms = 10000};

/* Body by a format with ' for ", NULL for none. The reply is the caller's. */
static inline struct dr_cluster_reply ask(struct dr_cluster *c, dr_cluster_verb *verb,
                                          const char *collection, const char *body)
{
    struct dr_cluster_reply reply;
    struct dr_err err;
    json_t *j = nullptr;
    if (body != nullptr) {
        char *text = dr_strdup(body);
        for (char *at = text; *at != '\0'; at++) {
            *at = *at == '\'' ? '"' : *at;
        }
        if (dr_json_parse("body", text, strlen(text), &j, &err) != DR_OK) {
            print_error("%s: %s\n", text, err.msg);
            fail();
        }
        dr_free(text);
    }
    verb(c, &tester, collection, j, &reply);
    json_decref(j);
    return reply;
}

/* Must succeed with this result (as sorted JSON with ' for "); NULL: any. */
static inline void want(struct dr_cluster *c, dr_cluster_verb *verb, const char *collection,
                        const char *body, const char *result)
{
    struct dr_cluster_reply r = ask(c, verb, collection, body);
    if (r.class != DR_CLASS_OK) {
        print_error("%s: %s\n", body == nullptr ? "" : body, r.message);
        fail();
    }
    if (result != nullptr) {
        char *text = json_dumps(r.result, JSON_COMPACT | JSON_SORT_KEYS | JSON_ENCODE_ANY);
        for (char *at = text; *at != '\0'; at++) {
            *at = *at == '"' ? '\'' : *at;
        }
        assert_string_equal(text, result);
        free(text);
    }
    dr_cluster_reply_fini(&r);
}

/* Must fail with this class and a message that holds `part`. */
static inline void refuse(struct dr_cluster *c, dr_cluster_verb *verb, const char *collection,
                          const char *body, enum dr_cluster_class cls, const char *part)
{
    struct dr_cluster_reply r = ask(c, verb, collection, body);
    if (r.class != cls || !text_names(r.message, part)) {
        print_error("%s: class %d, \"%s\"; expected %d, \"%s\"\n", body == nullptr ? "" : body,
                    (int)r.class, r.message, (int)cls, part);
        fail();
    }
    assert_null(r.result);
    dr_cluster_reply_fini(&r);
}

static inline uint64_t count_points(struct dr_cluster *c, const char *collection, const char *body)
{
    struct dr_cluster_reply r = ask(c, dr_points_count, collection, body);
    if (r.class != DR_CLASS_OK) {
        print_error("count: %s\n", r.message);
        fail();
    }
    uint64_t count = (uint64_t)json_integer_value(json_object_get(r.result, "count"));
    dr_cluster_reply_fini(&r);
    return count;
}

/* Upsert ids from `from` to below `to`, each with payload {"n": id}. False: refused. */
static inline bool put_points(struct dr_cluster *c, const char *collection, unsigned from,
                              unsigned to, const char *key)
{
    struct dr_cluster_reply r;
    json_t *points = json_array();
    for (unsigned i = from; i < to; i++) {
        (void)json_array_append_new(points,
                                    json_pack("{s:I, s:[f,f], s:{s:I}}", "id", (json_int_t)i,
                                              "vector", 0.5, 1.0, "payload", "n", (json_int_t)i));
    }
    json_t *body = json_pack("{s:o, s:s*}", "points", points, "shard_key", key);
    dr_points_upsert(c, &tester, collection, body, &r);
    json_decref(body);
    bool is_done = r.class == DR_CLASS_OK;
    if (!is_done) {
        print_message("upsert: %s\n", r.message);
    }
    dr_cluster_reply_fini(&r);
    return is_done;
}

/* How many of the ids are there, with their own payload? */
static inline unsigned got_points(struct dr_cluster *c, const char *collection, unsigned from,
                                  unsigned to)
{
    struct dr_cluster_reply r;
    unsigned good = 0;
    json_t *ids = json_array();
    for (unsigned i = from; i < to; i++) {
        (void)json_array_append_new(ids, json_integer((json_int_t)i));
    }
    json_t *body = json_pack("{s:o}", "ids", ids);
    dr_points_get(c, &tester, collection, body, &r);
    json_decref(body);
    if (r.class != DR_CLASS_OK) {
        print_message("get: %s\n", r.message);
    }
    for (size_t i = 0; i < json_array_size(r.result); i++) {
        const json_t *one = json_array_get(r.result, i);
        good += json_integer_value(json_object_get(one, "id")) ==
                json_integer_value(json_object_get(json_object_get(one, "payload"), "n"));
    }
    dr_cluster_reply_fini(&r);
    return good;
}

/* "Active" ... of a replica, as this peer sees it; "none". */
static inline const char *replica_state(struct dr_cluster *c, const char *collection,
                                        uint32_t shard_id, uint64_t peer_id)
{
    const char *name = "none";
    struct dr_catalog *cat = dr_cluster_catalog(c);
    const struct dr_collection_info *info = dr_catalog_find(cat, collection);
    const struct dr_shard *s = info == nullptr ? nullptr : dr_collection_shard(info, shard_id);
    for (uint32_t i = 0; s != nullptr && i < s->replica_count; i++) {
        if (s->replica[i].peer_id == peer_id) {
            name = dr_replica_state_name(s->replica[i].state);
        }
    }
    dr_catalog_unref(cat);
    return name;
}

static inline uint32_t transfer_count(struct dr_cluster *c, const char *collection)
{
    struct dr_catalog *cat = dr_cluster_catalog(c);
    uint32_t count = dr_catalog_find(cat, collection)->transfer_count;
    dr_catalog_unref(cat);
    return count;
}
