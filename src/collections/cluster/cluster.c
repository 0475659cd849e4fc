/* SPDX-License-Identifier: Apache-2.0 */
/* Starts and stops a peer, and reports its status and readiness. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/backoff.h"
#include "base/clock.h"
#include "base/file.h"
#include "base/json_build.h"
#include "collections/cluster/cluster_private.h"
#include "collections/cluster/tuned.h"
#include "collections/peer/machine.h"
#include "collections/points/points.h"

constexpr int64_t ALONE_MS = 5000;
constexpr int64_t DISCOVERY_MS = 1500;

static void note_change(void *arg, const struct dr_catalog *cat)
{
    dr_keeper_wake(arg);
}

static void note_failure(void *arg, const struct dr_err *why)
{
    struct dr_cluster *c = arg;
    dr_log_err(c->log, DR_LOG_ERROR, "this raft peer has stopped for good", why);
}

static void copy_if(char **out, const char *text)
{
    *out = text == nullptr ? nullptr : dr_strdup(text);
}

/* "http://host/" and "http://host" are the same peer. */
static void copy_uri(char **out, const char *text)
{
    copy_if(out, text);
    size_t len = *out == nullptr ? 0 : strlen(*out);
    while (len > 0 && (*out)[len - 1] == '/') {
        (*out)[--len] = '\0';
    }
}

static enum dr_code copy_config(struct dr_cluster *c, const struct dr_cluster_config *config,
                                struct dr_err *err)
{
    c->id = config->raft_id == 0 ? 1 : config->raft_id;
    c->is_distributed = config->raft_listen != nullptr;
    c->section = config->section;
    c->log = config->log;
    c->metrics = config->metrics;
    if (config->join_uri != nullptr && config->raft_listen == nullptr) {
        return dr_fail(err, DR_USAGE,
                       "joining a cluster needs a raft listener: give --raft-listen");
    }
    if (config->peer_token != nullptr) {
        c->authorization = dr_asprintf("Bearer %s", config->peer_token);
    }
    copy_if(&c->dir, config->dir);
    copy_if(&c->ca_file, config->ca_file);
    copy_if(&c->raft_listen, config->raft_listen);
    copy_uri(&c->api_uri, config->api_uri == nullptr ? "" : config->api_uri);
    copy_uri(&c->join_uri, config->join_uri);
    return DR_OK;
}

static enum dr_code start_node(struct dr_cluster *c, const struct dr_cluster_config *given,
                               struct dr_err *err)
{
    struct dr_node_config config = {
        .id = c->id,
        .listen = c->raft_listen,
        .secret = given->raft_secret,
        .is_tls = given->is_raft_tls,
        .is_open = given->is_raft_open,
        .dir = c->dir,
        .is_bootstrap = (given->is_bootstrap && c->join_uri == nullptr) || !c->is_distributed,
        .discovery_ms = c->tuning.discovery_ms,
        .election_ms = c->tuning.election_ms,
        .snapshot_threshold = c->tuning.snapshot_threshold,
        .snapshot_trailing = c->tuning.snapshot_trailing,
        .log = c->log,
        .fsm = &c->machine,
        .on_failed = note_failure,
        .on_failed_arg = c};
    DR_TRY(c->is_distributed ? dr_folder_open(c, &config.is_log_stale, err) : DR_OK);
    DR_TRY(dr_catalog_fsm_create(c->section, c->dir, c->log, note_change, c, &c->machine, err));
    DR_TRY(dr_node_create(&config, &c->node, err));
    return dr_node_start(c->node, err);
}

static enum dr_code start_keeper(struct dr_cluster *c, struct dr_err *err)
{
    /* A stand-alone peer has applied its whole log by now. */
    atomic_store(&c->is_caught_up, !c->is_distributed && c->is_announced);
    atomic_store(&c->is_compared, !c->is_distributed);
    if (pthread_create(&c->keeper, nullptr, dr_keeper_main, c) != 0) {
        return dr_fail(err, DR_IO, "cannot start the cluster's background thread");
    }
    c->has_keeper = true;
    if (c->is_distributed && pthread_create(&c->repairer, nullptr, dr_repair_main, c) != 0) {
        return dr_fail(err, DR_IO, "cannot start the thread that compares replicas");
    }
    c->has_repairer = c->is_distributed;
    return DR_OK;
}

/* A single peer lists itself at once, because a collection needs a peer to be placed on. In a
 * cluster the keeper does it. */
static void announce_alone(struct dr_cluster *c)
{
    struct dr_err err = {};
    uint64_t leader = 0;
    struct dr_node_status *s = dr_calloc(1, sizeof *s);
    dr_node_status(c->node, s);
    bool is_alone = s->is_voter && s->member_count == 1;
    dr_free(s);
    if (!is_alone) {
        return;
    }
    enum dr_code rc = dr_node_wait_leader(c->node, ALONE_MS, &leader, &err);
    if (rc == DR_OK) {
        rc = dr_member_announce(c, &err);
    }
    c->is_announced = rc == DR_OK;
    if (rc != DR_OK) {
        dr_log_err(c->log, DR_LOG_WARN, "announcing this peer failed, trying again", &err);
    }
}

static void init_locks(struct dr_cluster *c)
{
    dr_bell_init(&c->wake);
    (void)pthread_mutex_init(&c->lock, nullptr);
    (void)pthread_mutex_init(&c->http_lock, nullptr);
    (void)pthread_mutex_init(&c->record_lock, nullptr);
    for (unsigned i = 0; i < ORDER_LOCKS; i++) {
        (void)pthread_mutex_init(&c->order_lock[i], nullptr);
    }
}

static enum dr_code start_parts(struct dr_cluster *c, const struct dr_cluster_config *config,
                                struct dr_err *err)
{
    DR_TRY(copy_config(c, config, err));
    DR_TRY(dr_dir_make(c->dir, err));
    const struct shard_location location = {
        .dir = c->dir, .store = config->points_store, .peer_id = c->id, .log = c->log};
    DR_TRY(dr_shards_init(&c->shards, &location, err));
    if (c->is_distributed) {
        DR_TRY(dr_bootstrap_check(c, config, err));
    }
    DR_TRY(start_node(c, config, err));
    DR_TRY(dr_journal_open(&c->shards, c->dir, err)); /* the node holds the folder's lock now */
    dr_promotions_load(c);
    announce_alone(c);
    return start_keeper(c, err);
}

enum dr_code dr_cluster_start_tuned(const struct dr_cluster_config *config,
                                    const struct cluster_tuning *tuning, struct dr_cluster **out,
                                    struct dr_err *err)
{
    *out = nullptr;
    struct dr_cluster *c = dr_calloc(1, sizeof *c);
    if (tuning != nullptr) {
        c->tuning = *tuning;
    }
    init_locks(c);
    atomic_store(&c->write_stamp, dr_random() >> 2);
    enum dr_code rc = start_parts(c, config, err);
    if (rc != DR_OK) {
        dr_cluster_stop(c);
        return rc;
    }
    dr_log(c->log, DR_LOG_INFO, "catalog peer started", "peer=%llu raft=%s api=%s points=%s",
           (unsigned long long)c->id, c->raft_listen == nullptr ? "none" : c->raft_listen,
           c->api_uri, c->shards.store);
    *out = c;
    return DR_OK;
}

enum dr_code dr_cluster_start(const struct dr_cluster_config *config, struct dr_cluster **out,
                              struct dr_err *err)
{
    const struct cluster_tuning tuning = {.discovery_ms = DISCOVERY_MS};
    struct dr_err why = {};
    if (dr_upgrade_seal_passwords(config, &why) != DR_OK) { /* the next start tries again */
        dr_log_err(config->log, DR_LOG_WARN, "the catalog's passwords are not yet encrypted", &why);
    }
    return dr_cluster_start_tuned(config, &tuning, out, err);
}

void dr_cluster_stop(struct dr_cluster *c)
{
    if (c == nullptr) {
        return;
    }
    (void)pthread_mutex_lock(&c->lock);
    c->is_stopping = true;
    dr_bell_close(&c->wake);
    (void)pthread_mutex_unlock(&c->lock);
    if (c->has_keeper) {
        (void)pthread_join(c->keeper, nullptr);
    }
    if (c->has_repairer) {
        (void)pthread_join(c->repairer, nullptr);
    }
    json_decref(c->folder_file);
    json_decref(c->noted_peers);
    dr_free(c->note_path);
    dr_transfer_fini(c);
    dr_node_destroy(c->node);
    dr_catalog_unref(c->seen);
    dr_shards_fini(&c->shards);
    dr_peers_fini(c);
    (void)pthread_mutex_destroy(&c->http_lock);
    (void)pthread_mutex_destroy(&c->record_lock);
    for (unsigned i = 0; i < ORDER_LOCKS; i++) {
        (void)pthread_mutex_destroy(&c->order_lock[i]);
    }
    (void)pthread_mutex_destroy(&c->lock);
    dr_bell_fini(&c->wake);
    dr_free(c->dir);
    dr_free(c->raft_listen);
    dr_free(c->api_uri);
    dr_free(c->join_uri);
    dr_free(c->authorization);
    dr_free(c->ca_file);
    dr_free(c);
}

/* --- what it says about itself --- */

static json_t *shape_peers(const struct dr_catalog *cat)
{
    json_t *peers = json_object();
    for (uint32_t i = 0; peers != nullptr && i < dr_catalog_peer_count(cat); i++) {
        const struct dr_peer *p = dr_catalog_peer_at(cat, i);
        char id[24];
        (void)snprintf(id, sizeof id, "%" PRIu64, p->id);
        dr_json_put(&peers, id, json_pack("{s:s, s:s}", "uri", p->uri, "version", p->version));
    }
    return peers;
}

static json_t *shape_thread(const struct dr_node_status *s)
{
    char at[32];
    if (s->state == DR_NODE_FAILED) {
        return json_pack("{s:s, s:s}", "consensus_thread_status", "stopped_with_err", "err",
                         s->failure.msg);
    }
    if (s->state == DR_NODE_STOPPED) {
        return json_pack("{s:s}", "consensus_thread_status", "stopped");
    }
    return json_pack("{s:s, s:s}", "consensus_thread_status", "working", "last_update",
                     dr_wall_text(dr_wall_now(), at, sizeof at));
}

static json_t *shape_raft(const struct dr_node_status *s)
{
    json_t *raft =
        json_pack("{s:I, s:I, s:I, s:s, s:b}", "term", (json_int_t)s->term, "commit",
                  (json_int_t)s->commit_index, "pending_operations", (json_int_t)s->waiting, "role",
                  dr_node_state_name(s->state), "is_voter", (int)s->is_voter);
    if (s->leader_id != 0) {
        dr_json_put(&raft, "leader", json_integer((json_int_t)s->leader_id));
    }
    return raft;
}

json_t *dr_cluster_info(struct dr_cluster *c)
{
    if (!c->is_distributed) {
        return json_pack("{s:s}", "status", "disabled");
    }
    DR_AUTO(free)
    struct dr_node_status *s = dr_calloc(1, sizeof *s); /* large: it lists the members */
    DR_AUTO(catalog) struct dr_catalog *cat = dr_cluster_catalog(c);
    dr_node_status(c->node, s);
    json_t *info = json_pack("{s:s, s:I, s:{}}", "status", "enabled", "peer_id", (json_int_t)c->id,
                             "message_send_failures");
    dr_json_put(&info, "peers", shape_peers(cat));
    dr_json_put(&info, "raft_info", shape_raft(s));
    dr_json_put(&info, "consensus_thread_status", shape_thread(s));
    return info;
}

/* --- readiness --- */

static bool are_shards_well(struct dr_cluster *c, char *why, size_t why_bytes)
{
    DR_AUTO(catalog) struct dr_catalog *cat = dr_cluster_catalog(c);
    bool is_well = true;
    for (uint32_t i = 0; is_well && i < dr_catalog_collection_count(cat); i++) {
        const struct dr_collection_info *info = dr_catalog_collection_at(cat, i);
        for (uint32_t k = 0; is_well && k < info->shard_count; k++) {
            const struct dr_shard *s = &info->shard[k];
            for (uint32_t r = 0; is_well && r < s->replica_count; r++) {
                enum dr_replica_state state = s->replica[r].state;
                is_well = s->replica[r].peer_id != c->id ||
                          (state != DR_REPLICA_DEAD && state != DR_REPLICA_RECOVERY);
                if (!is_well) {
                    (void)snprintf(why, why_bytes, "shard %u of `%.200s` is %s here", s->id,
                                   info->name, dr_replica_state_name(state));
                }
            }
        }
    }
    return is_well;
}

/* A node that has stopped falls behind, so it must not be ready. */
static bool does_run(const struct dr_node_status *s, char *why, size_t why_bytes)
{
    if (s->state != DR_NODE_FAILED && s->state != DR_NODE_STOPPED) {
        return true;
    }
    (void)snprintf(why, why_bytes, "the raft peer is not running: %.300s", s->failure.msg);
    return false;
}

static bool look_ready(struct dr_cluster *c, const struct dr_node_status *s, char *why,
                       size_t why_bytes)
{
    if (!does_run(s, why, why_bytes)) {
        return false;
    }
    if (s->leader_id == 0) {
        (void)snprintf(why, why_bytes, "no leader is known%s",
                       s->is_abstaining ? ", and this peer cannot vote with an empty or old folder "
                                          "(see docs/guides/collections.md)"
                                        : "");
        return false;
    }
    if (!atomic_load(&c->is_caught_up)) {
        (void)snprintf(why, why_bytes, "catching up with the leader: applied %" PRIu64 " entries",
                       s->applied_index);
        return false;
    }
    if (!atomic_load(&c->is_compared)) {
        (void)snprintf(why, why_bytes, "comparing its replicas with those of the other peers");
        return false;
    }
    return are_shards_well(c, why, why_bytes);
}

bool dr_cluster_is_ready(struct dr_cluster *c, char *why, size_t why_bytes)
{
    (void)pthread_mutex_lock(&c->lock);
    bool was_ready = c->is_ready_once;
    (void)pthread_mutex_unlock(&c->lock);
    dr_copy_text(why, why_bytes, "");
    struct dr_node_status *s = dr_calloc(1, sizeof *s);
    dr_node_status(c->node, s);
    bool is_ready = was_ready ? does_run(s, why, why_bytes) : look_ready(c, s, why, why_bytes);
    dr_free(s);
    if (is_ready) {
        (void)pthread_mutex_lock(&c->lock);
        c->is_ready_once = true;
        (void)pthread_mutex_unlock(&c->lock);
    }
    return is_ready;
}
