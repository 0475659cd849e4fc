/* SPDX-License-Identifier: Apache-2.0 */
/* The internals of a peer, shared by peer/, points/ and cluster/. Others use cluster.h.
 *
 * Threads: any caller's thread, the node's thread (only in on_change, which wakes the keeper and
 * does nothing else), the keeper, which announces, joins, copies shards and clears away files,
 * and the repairer, which compares replicas. Only order_lock is held across a call to a peer.
 * Others: shards.lock for moments only; one shard's lock, under it the pool's. */
#pragma once

#include <pthread.h>
#include <stdatomic.h>

#include "base/bell.h"
#include "base/clock.h"
#include "base/mem.h"
#include "collections/peer/calls.h"
#include "collections/storage/shards.h"
#include "net/http/http.h"

constexpr size_t PEER_ANSWER_BYTES_MAX = 64 * 1024 * 1024;
constexpr int64_t PEER_LOOK_MS = 3000;       /* for checking that a peer answers */
constexpr int64_t PEER_SETTLE_MS_MAX = 5000; /* how long a change waits for the slowest peer */
/* a replica that has not answered by then counts as failed */
constexpr int64_t PEER_WRITE_MS = 5000;
constexpr int POINT_BYTES_MAX = 1024 * 1024; /* of one point's vector and payload as JSON */
constexpr size_t POINTS_CHUNK_BYTES = 2 * 1024 * 1024; /* points in one message between peers */
constexpr int POINTS_CHUNK_MAX = 1000;
constexpr int POINTS_PAGE_MAX = 10000; /* of one scroll */
constexpr int POINTS_IDS_MAX = 100000; /* of one request */
constexpr int ORDER_LOCKS = 16;
constexpr int PROMOTIONS_KEPT = 64;

/* --- between peers --- */
/* One question to one peer. */
struct peer_call {
    uint64_t peer_id;
    char uri[DR_URI_BYTES_MAX]; /* "" when the catalog has none */
    const char *name;           /* of the internal call */
    json_t *body;               /* the caller's */
    bool is_once;               /* must not be sent twice */
    void *tag;                  /* the caller's */
    /* The outcome. */
    enum dr_http_failure failure; /* DR_HTTP_NONE: an answer came, in reply */
    struct dr_cluster_reply reply;
    char detail[256];
};
/* Sends calls to peers; tests replace it. Fills failure, reply, detail of every call. */
typedef void peer_ask_fn(void *arg, struct dr_cluster *from, struct peer_call *call, uint32_t count,
                         uint64_t timeout_ms);
/* What users cannot change. */
struct cluster_tuning {
    peer_ask_fn *ask; /* NULL: HTTP */
    void *ask_arg;
    uint32_t election_ms;
    uint32_t snapshot_threshold;
    uint32_t snapshot_trailing;
    uint32_t tick_ms;      /* of the keeper; 0: 1000 */
    uint32_t discovery_ms; /* as in dr_node_config */
    bool is_not_healing;   /* leave dead replicas dead, and compare only at the start */
};

/* --- the peer --- */
enum promotion_phase {
    PROMOTION_VALIDATING,
    PROMOTION_PROPOSING,
    PROMOTION_SETTLING,
    PROMOTION_DONE,
    PROMOTION_UNKNOWN,
    PROMOTION_FAILED
};
struct promotion {
    bool is_used;
    uint64_t number;
    char collection[DR_COLLECTION_NAME_BYTES_MAX + 1];
    char uuid[DR_UUID_TEXT_BYTES]; /* "": there was no such collection */
    char who[128];
    struct dr_shard_key key;
    enum promotion_phase phase;
    dr_wall_ms started, ended; /* ended 0: goes on */
    bool is_promoted;          /* by this call */
    uint64_t index;
    char error[DR_ERR_BYTES];
};

struct http_spare {
    struct dr_http *http;
    struct http_spare *next;
};

struct shard_copy;

/* heal.c: the peers that did not answer the last probe. */
struct silent_peers {
    uint32_t count;
    uint64_t id[DR_PEERS_MAX];
    uint32_t misses[DR_PEERS_MAX]; /* probes in a row */
    dr_mono_ms probe_at;
};

struct dr_cluster {
    uint64_t id;
    char *dir, *raft_listen, *api_uri, *join_uri, *authorization, *ca_file;
    char *note_path; /* bootstrap.c; NULL: no note is kept */
    struct dr_log *log;
    struct dr_metrics *metrics;
    struct cluster_tuning tuning;
    struct dr_node *node;
    struct dr_fsm machine; /* the node owns it */
    const struct dr_section *section;
    struct shard_set shards;
    atomic_uint_fast64_t clock; /* the last version given */
    atomic_uint_fast64_t operations;
    atomic_uint_fast64_t
        write_stamp;                 /* starts at random; changes with each write to a shard here */
    atomic_uint_fast64_t cluster_id; /* as the data folder has it; 0: none yet */
    atomic_bool is_caught_up; /* with what was agreed on at its start; its folder is registered */
    atomic_bool is_foreign;   /* another cluster has claimed this peer: it serves nothing */
    atomic_bool is_compared;  /* its replicas with the others, since its start */
    bool is_distributed;

    pthread_mutex_t order_lock[ORDER_LOCKS]; /* by collection; held across an ordered write */
    pthread_mutex_t http_lock;
    struct http_spare *http;
    struct dr_bell wake; /* of the keeper */

    pthread_mutex_t record_lock; /* one writes promotions.json; taken before `lock` */
    pthread_mutex_t lock;        /* guards what follows */
    bool is_stopping, has_keeper, has_repairer;
    pthread_t keeper, repairer;
    struct promotion promotion[PROMOTIONS_KEPT];
    uint64_t promotion_count;
    bool is_ready_once;

    /* The keeper's own. */
    struct dr_catalog *seen;
    struct shard_copy *copy; /* transfer.c */
    bool is_announced, is_joined;
    uint32_t join_failures;
    dr_mono_ms join_at;
    dr_mono_ms heal_at;
    dr_mono_ms unlisted_since; /* leads, although the catalog has removed it; else 0 */
    struct silent_peers silent;
    struct dr_folder folder;  /* folder.c */
    json_t *folder_file;      /* as last written */
    json_t *noted_peers;      /* as last written to note_path */
    dr_mono_ms registered_at; /* 0: not since the start */
    uint64_t registered_stamp;
};

/* --- state.c --- */
bool dr_cluster_is_stopping(void *cluster); /* as dr_wait_ms wants it */
/* Waits until this peer has caught up with the cluster once since its start. */
bool dr_cluster_catch_up(struct dr_cluster *c, uint64_t timeout_ms);
void dr_keeper_wake(struct dr_cluster *c);
uint64_t dr_caller_timeout(const struct dr_cluster_caller *who);
uint64_t dr_cluster_next_version(struct dr_cluster *c);
/* Versions seen elsewhere push the clock forward. */
void dr_cluster_see_version(struct dr_cluster *c, uint64_t version);
/* Whether a clock that is ahead may have issued `higher` before this peer issued `own`. */
bool dr_version_may_precede(uint64_t higher, uint64_t own);

/* --- bootstrap.c --- */
/* Before the node starts: sets join_uri if this peer has a cluster and must not begin another.
 * DR_CONFLICT: peers that could tell do not answer. Blocks for some seconds. */
enum dr_code dr_bootstrap_check(struct dr_cluster *c, const struct dr_cluster_config *config,
                                struct dr_err *err);
void dr_bootstrap_note(struct dr_cluster *c, json_t *peers); /* the others: [{"uri"}] */

/* --- folder.c --- */
/* Before the node starts: reads the folder's identity and asks the other peers about it.
 * DR_CONFLICT: it belongs to another cluster. *is_stale_out: they know a newer one. */
enum dr_code dr_folder_open(struct dr_cluster *c, bool *is_stale_out, struct dr_err *err);
/* Keeps the catalog's record of the folder current. The keeper calls it once it has caught up. */
enum dr_code dr_folder_register(struct dr_cluster *c, struct dr_err *err);
/* Like dr_peers_address, but also works after a restart without a leader, when the log is not
 * applied. */
void dr_folder_address(struct dr_cluster *c, uint64_t peer_id, struct peer_call *call);
/* The "folder" call between peers: its body for peer `to`, and its handler. */
json_t *dr_folder_question(struct dr_cluster *c, uint64_t to);
void dr_folder_answer(struct dr_cluster *c, const json_t *body, struct dr_cluster_reply *reply);

/* --- gauges.c --- */
void dr_gauges_update(struct dr_cluster *c);

/* --- members.c --- */
enum dr_code dr_member_announce(struct dr_cluster *c, struct dr_err *err);
enum dr_code dr_member_join(struct dr_cluster *c, struct dr_err *err);
uint64_t dr_member_leader(struct dr_cluster *c); /* 0: none is known */
/* Waits until everything that a quorum has committed by now is applied here. */
enum dr_code dr_member_sync(struct dr_cluster *c, struct dr_err *err);
/* What the leader does for others; the caller is the leader or the reply says who is. */
void dr_member_take_in(struct dr_cluster *c, const json_t *body, struct dr_cluster_reply *reply);

/* --- peers.c --- */
void dr_peers_ask(struct dr_cluster *c, struct peer_call *call, uint32_t count,
                  uint64_t timeout_ms);
/* Prepare a call to a peer of the catalog. */
void dr_peers_address(const struct dr_catalog *cat, uint64_t peer_id, struct peer_call *call);
/* DR_OK if the peer answered with success. */
enum dr_code dr_peers_judge(const struct peer_call *call, struct dr_err *err);
void dr_peers_call_fini(struct peer_call *call, uint32_t count);
/* Ask all other peers of the catalog the same; *count_out calls to be freed with dr_peers_free. */
struct peer_call *dr_peers_ask_all(struct dr_cluster *c, const char *name, json_t *body,
                                   uint64_t timeout_ms, uint32_t *count_out);
void dr_peers_free(struct peer_call *call, uint32_t count);
/* Wait until all peers that answer have applied `index`; how many have not. Best effort. */
uint32_t dr_peers_settle(struct dr_cluster *c, uint64_t index, uint64_t timeout_ms);
/* The leader's commit index, as of now. */
bool dr_cluster_ask_commit(struct dr_cluster *c, const struct dr_node_status *s, uint64_t *out);
void dr_peers_fini(struct dr_cluster *c);

/* --- propose.c --- */
struct proposal {
    struct dr_apply_result result;
    uint64_t index;
    bool is_unknown; /* set by dr_propose_for: time ran out, and the entry may yet be applied */
};
/* Until applied here. DR_OK: see result (a refusal is there). DR_UNKNOWN: time ran out. */
enum dr_code dr_propose(struct dr_cluster *c, const char *entry, uint64_t timeout_ms,
                        struct proposal *out, struct dr_err *err);
/* Proposes and frees the entry; a refusal is returned as the code. */
enum dr_code dr_propose_entry(struct dr_cluster *c, char *entry, struct dr_err *err);
/* The whole of a verb: takes the entry (dr_free), proposes, and fills the reply on failure. True:
 * applied without a refusal; the caller makes the result. */
bool dr_propose_for(struct dr_cluster *c, const struct dr_cluster_caller *who, char *entry,
                    enum dr_code made, const struct dr_err *made_err, struct proposal *out,
                    struct dr_cluster_reply *reply);
void dr_propose_here(struct dr_cluster *c, const json_t *body, struct dr_cluster_reply *reply);
/* Something that only the leader does. It runs here on the leader, and is sent there otherwise. */
typedef enum dr_code leader_fn(struct dr_cluster *c, const json_t *body, uint64_t timeout_ms,
                               struct dr_node_answer *answer, struct dr_err *err);
enum dr_code dr_lead_or_ask(struct dr_cluster *c, const char *name, const json_t *body,
                            uint64_t timeout_ms, leader_fn *here, struct dr_err *err);
void dr_lead_here(struct dr_cluster *c, const json_t *body, leader_fn *here,
                  struct dr_cluster_reply *reply);
leader_fn dr_lead_barrier, dr_lead_remove, dr_lead_transfer;

/* --- promotions.c: what this peer was asked for, and what became of it --- */
void dr_promotions_load(struct dr_cluster *c); /* before anybody asks */
/* Returns its number; 0: too many at once. Each is closed in the end. */
uint64_t dr_promotions_open(struct dr_cluster *c, const char *collection, const char *who);
void dr_promotions_aim(struct dr_cluster *c, uint64_t number, const struct dr_shard_key *key);
void dr_promotions_enter(struct dr_cluster *c, uint64_t number, enum promotion_phase phase);
void dr_promotions_close(struct dr_cluster *c, uint64_t number, enum promotion_phase phase,
                         bool is_promoted, uint64_t index, const char *error);

/* --- reply.c --- */
void dr_reply_fail(struct dr_cluster_reply *r, enum dr_cluster_class cls, const char *fmt, ...)
    DR_PRINTF(3, 4);
void dr_reply_class_err(struct dr_cluster_reply *r, enum dr_cluster_class cls,
                        const struct dr_err *err);
void dr_reply_true(struct dr_cluster_reply *r);
void dr_reply_completed(struct dr_cluster *c, struct dr_cluster_reply *r); /* of an update */
const char *dr_class_name(enum dr_cluster_class cls);
bool dr_class_parse(const char *name, enum dr_cluster_class *out);
/* True if this peer is part of a cluster. Otherwise the reply is 405. */
bool dr_reply_need_cluster(const struct dr_cluster *c, struct dr_cluster_reply *r);
/* The collection, or 404 in the reply. */
const struct dr_collection_info *dr_reply_find(const struct dr_catalog *cat, const char *name,
                                               struct dr_cluster_reply *r);
/* Set j[name], taking the reference; false if a text is not UTF-8. */
bool dr_shape_set(json_t *j, const char *name, json_t *value);
