/* SPDX-License-Identifier: Apache-2.0 */
/* The types of a peer's interface, and the calls that need no points. Other folders include
 * collections/cluster/cluster.h. */
#pragma once

#include <stdint.h>

#include "base/err.h"
#include "collections/catalog/catalog.h"
#include "obs/log.h"
#include "obs/metrics.h"
#include "raft/node.h"

constexpr int DR_CLUSTER_TIMEOUT_MS = 10 * 1000;

struct dr_cluster_config {
    const char *dir;         /* DIR/cluster */
    uint64_t raft_id;        /* 0: 1 */
    const char *raft_listen; /* NULL: stand-alone, nobody can join */
    const char *api_uri;     /* how others reach this peer's HTTP API: "http://127.0.0.1:8350" */
    bool is_bootstrap;
    /* With is_bootstrap: the APIs of the other peers, separated by commas; NULL: not known. */
    const char *peer_uris;
    const char *data_dir;    /* DIR; with is_bootstrap the peers are noted beside it. May be NULL */
    const char *join_uri;    /* the API of any member; NULL: none */
    const char *raft_secret; /* as struct dr_node_config has it; NULL: none */
    bool is_raft_open, is_raft_tls;
    const char *ca_file;    /* for the HTTPS of other peers; NULL: the system's authorities */
    const char *peer_token; /* bearer token that peers show each other; NULL: none */
    /* Where the points of this peer's shards are: NULL or "sqlite:" for files in dir, or the URL of
     * a database of this peer alone. */
    const char *points_store;
    const struct dr_section *section; /* shares the log; kept; the same on every peer */
    struct dr_log *log;
    struct dr_metrics *metrics; /* may be NULL */
};

struct dr_cluster;

/* Qdrant's error classes. */
enum dr_cluster_class {
    DR_CLASS_OK,
    DR_CLASS_BAD_INPUT,
    DR_CLASS_BAD_REQUEST,
    DR_CLASS_EXISTS,
    DR_CLASS_NOT_FOUND,
    DR_CLASS_FORBIDDEN,
    DR_CLASS_STANDALONE,
    DR_CLASS_TIMEOUT,
    DR_CLASS_UNAVAILABLE,
    DR_CLASS_SERVICE
};
struct dr_cluster_reply {
    enum dr_cluster_class class;
    char message[DR_ERR_BYTES]; /* with the class's prefix, as clients match it */
    json_t *result;             /* of a success; the caller's */
};
void dr_cluster_reply_fini(struct dr_cluster_reply *r);
void dr_reply_err(struct dr_cluster_reply *r, const struct dr_err *err);
/* Takes the reference. */
void dr_reply_give(struct dr_cluster_reply *r, json_t *result);

/* Qdrant's write orderings and read consistencies; see docs/guides/collections.md. */
enum dr_ordering { DR_ORDERING_WEAK, DR_ORDERING_MEDIUM, DR_ORDERING_STRONG };
enum dr_consistency { DR_READ_FACTOR, DR_READ_MAJORITY, DR_READ_QUORUM, DR_READ_ALL };

/* Who asks, for how long to wait, and with which guarantees. */
struct dr_cluster_caller {
    const char *who;     /* for the audit; NULL: unknown */
    uint64_t timeout_ms; /* 0: DR_CLUSTER_TIMEOUT_MS */
    enum dr_ordering ordering;
    enum dr_consistency consistency;
    uint64_t read_factor; /* replicas, with DR_READ_FACTOR; 0: 1 */
};

/* The verbs. `body` is the request's JSON or NULL; replies have Qdrant's REST format. */
typedef void dr_cluster_verb(struct dr_cluster *c, const struct dr_cluster_caller *who,
                             const char *collection, const json_t *body,
                             struct dr_cluster_reply *reply);

bool dr_cluster_is_distributed(const struct dr_cluster *c); /* a listener, so peers can join */
struct dr_catalog *dr_cluster_catalog(const struct dr_cluster *c); /* dr_catalog_unref */
/* The newest state (dr_catalog_unref). A peer that has just started first waits until it has
 * applied all that was agreed on; DR_UNREACHABLE when the time runs out. */
DR_MUST enum dr_code dr_cluster_read(struct dr_cluster *c, const struct dr_cluster_caller *who,
                                     struct dr_catalog **out, struct dr_err *err);
/* Proposes an entry of the section and waits until it is applied here. Returns its refusal,
 * DR_UNSUPPORTED while a peer is too old for the section, or DR_UNKNOWN if it may still happen. */
DR_MUST enum dr_code dr_cluster_change_section(struct dr_cluster *c, const json_t *entry,
                                               struct dr_err *err);
/* Phases of the requirement: dispatcher validation (exists, auto, no resharding, no transfers, all
 * replicas stable, quorum, all peers reachable and new enough), one entry, applied everywhere, then
 * waits (best effort) until every reachable peer has applied it. Result: {"promoted": bool,
 * "default_shard_key", "shards": N, "shard_number_means": "shards per key"}; and progress in
 * dr_cluster_promotions. */
dr_cluster_verb dr_cluster_promote;
dr_cluster_verb dr_cluster_promotions; /* status of promotions: started, phase, ended, error */
void dr_cluster_remove_peer(struct dr_cluster *c, const struct dr_cluster_caller *who, uint64_t id,
                            bool is_forced, struct dr_cluster_reply *reply);
void dr_cluster_recover(struct dr_cluster *c, struct dr_cluster_reply *reply);
/* Makes this peer the leader when too many others have lost their folders to elect one. */
void dr_cluster_force_election(struct dr_cluster *c, const struct dr_cluster_caller *who,
                               struct dr_cluster_reply *reply);
void dr_cluster_transfer_leader(struct dr_cluster *c, uint64_t id, struct dr_cluster_reply *reply);
