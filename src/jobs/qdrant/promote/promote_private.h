/* SPDX-License-Identifier: Apache-2.0 */
/* What the files of the kind "qdrant.promote" share. Nothing here keeps state between calls. */
#pragma once

#include <limits.h>
#include <sys/stat.h>

#include "base/clock.h"
#include "engine/option.h"
#include "engine/request/request.h"
#include "engine/runner.h"

#define PROMOTE_RUNNER "qdrant-storage"
#define PROMOTE_CONFIG "config.json"
#define PROMOTE_MAPPING "shard_key_mapping.json"
#define PROMOTE_RECEIPT "receipt.json"
#define PROMOTE_CLAIM "operation.json"
#define PROMOTE_RAFT "raft_state.json"
#define PROMOTE_CUT_KEY "drover-log-cut" /* in the cluster's metadata */
#define PROMOTE_SAVED "drover-promote"
#define PROMOTE_LOG "collections_meta_wal"

/* What users notice afterwards. The check and the plan both say it. */
#define PROMOTE_CLIENTS                                                                            \
    "some calls cannot send a shard key and will fail, such as delete() of LangChain's "           \
    "QdrantVectorStore and migrate() of the Python client; replicate_points refuses a key with "   \
    "several shards"
#define PROMOTE_SNAPSHOTS                                                                          \
    "older ones recover into this collection only until it gets a second key; newer ones "         \
    "recover into it, but have no points under a new name; a peer that is restored from a "        \
    "storage snapshot "                                                                            \
    "must be promoted again before another joins"

constexpr int PROMOTE_PEERS_MAX = 1000;
constexpr int PROMOTE_SHARDS_MAX = 100000;
constexpr int PROMOTE_STORAGE_BYTES_MAX = 2048; /* so that every path below it fits PATH_MAX */
constexpr int PROMOTE_KEY_BYTES_MAX = 255;
constexpr size_t PROMOTE_FILE_BYTES_MAX = 64 * 1024 * 1024;
constexpr size_t PROMOTE_ID_BYTES = 24;

/* ---- request.c, kind.c, plan.c, runner.c ---- */

extern const struct dr_runner promote_runner;

enum dr_code promote_parse(struct dr_jr *jr, struct dr_request *r, struct dr_err *err);
enum dr_code promote_locate(struct dr_request *r, const struct dr_context *context,
                            struct dr_err *err);
DR_MUST enum dr_code promote_check_name(const char *name, struct dr_err *err);
DR_MUST enum dr_code promote_check_key(const json_t *key, struct dr_err *err);
DR_MUST enum dr_code promote_check_storage(const char *path, struct dr_err *err);
enum dr_code promote_plan(struct dr_plan *p, struct dr_err *err);
enum dr_code promote_guard_rollback(const json_t *facts, const char *op_uid, struct dr_err *err);

/* ---- files.c ---- */

/* A peer's id as digits, from a value of dr_qdrant_parse; "" if it is not one. Returns buf. */
const char *promote_id(const json_t *id, char buf[PROMOTE_ID_BYTES]);
/* "folder/name". Returns buf. */
const char *promote_path(const char *folder, const char *name, char buf[PATH_MAX]);
bool promote_exists(const char *folder, const char *name);
/* A missing file is DR_NOT_FOUND if it is required, and otherwise leaves *out NULL. */
DR_MUST enum dr_code promote_load(const char *folder, const char *name, bool is_required,
                                  json_t **out, struct dr_err *err);

struct promote_content {
    const void *head, *rest; /* written one after the other */
    size_t head_bytes, rest_bytes;
    size_t file_bytes; /* if larger than both, zeros follow */
};

/* Replaces a file atomically and durably. A new file gets the owner and mode of `like`; an existing
 * one keeps its own. */
DR_MUST enum dr_code promote_replace(const char *folder, const char *name,
                                     const struct promote_content *content, const struct stat *like,
                                     struct dr_err *err);
DR_MUST enum dr_code promote_remove(const char *folder, const char *name, struct dr_err *err);
/* Makes a missing folder with the owner and mode of the folder `like`. */
DR_MUST enum dr_code promote_make_folder(const char *parent, const char *name, const char *like,
                                         struct dr_err *err);
/* Refuses if promote_replace could not do that for this user. */
DR_MUST enum dr_code promote_check_writable(const char *folder, const char *name,
                                            struct dr_err *err);

/* ---- raft_log.c ---- */

struct promote_log {
    bool has_segments;
    uint64_t last;        /* the index of the last entry; 0: there is none */
    uint64_t last_change; /* of the last entry that is not the empty one of an election */
    /* The segment that begins with entry 1, or "" if the log no longer has that entry. */
    char head[NAME_MAX + 1];
    uint64_t head_last;
};

DR_MUST enum dr_code promote_log_read(const char *storage, struct promote_log *out,
                                      struct dr_err *err);
/* Removes entry 1, so that a new peer is sent a snapshot instead of the log. */
DR_MUST enum dr_code promote_log_cut(const char *storage, const struct promote_log *log,
                                     struct dr_err *err);

/* ---- folder.c: one peer's storage ---- */

struct promote_folder {
    const char *storage; /* borrowed, as is the name */
    const char *name;
    char path[PATH_MAX];  /* of the collection */
    char saved[PATH_MAX]; /* of the former files and the receipt */
    int lock;             /* -1: not held */
    json_t *raft, *config;
    json_t *mapping, *receipt, *claim; /* NULL where the file is missing */
    char peer[PROMOTE_ID_BYTES];
    bool is_custom;
    uint32_t shards;
    uint64_t applied; /* the last Raft entry that the peer has applied */
    struct promote_log log;
    dr_wall_ms ran_ms;    /* when its Raft state last changed */
    dr_wall_ms edited_ms; /* when somebody else last changed the method; 0: not known */
};

void promote_folder_init(struct promote_folder *f, const char *storage, const char *name);
void promote_folder_fini(struct promote_folder *f);
/* Refuses a folder that Qdrant uses, and keeps Qdrant from starting on it until fini. */
DR_MUST enum dr_code promote_folder_lock(struct promote_folder *f, struct dr_err *err);
/* May be repeated. DR_NOT_FOUND if the folder or the collection is missing. */
DR_MUST enum dr_code promote_folder_read(struct promote_folder *f, struct dr_err *err);
/* Whether the key has exactly the shards that automatic sharding had. */
bool promote_folder_has_key(const struct promote_folder *f, const json_t *key);
/* Whether nothing is left to do for a promotion under `key`, or with NULL for its rollback. */
bool promote_folder_is_done(const struct promote_folder *f, const json_t *key);
DR_MUST enum dr_code promote_folder_check(const struct promote_folder *f, const json_t *key,
                                          struct dr_err *err);
DR_MUST enum dr_code promote_folder_check_revert(const struct promote_folder *f, const json_t *key,
                                                 struct dr_err *err);
/* The peers of each shard, with their states. */
DR_MUST enum dr_code promote_folder_replicas(const struct promote_folder *f, json_t **out,
                                             struct dr_err *err);
/* Says that the folder is promoted under `key`, or with NULL that it is not. NULL if a text is not
 * UTF-8. */
json_t *promote_folder_receipt(const struct promote_folder *f, const json_t *key);
DR_MUST enum dr_code promote_check_version(const char *version, struct dr_err *err);

/* ---- change.c: all may be repeated after a crash at any point ---- */

/* `claim` names the operation: {id, uid, turn}. Each of its directions has a turn of its own. */
DR_MUST enum dr_code promote_apply(const struct promote_folder *f, const json_t *key,
                                   const json_t *claim, struct dr_err *err);
DR_MUST enum dr_code promote_revert(const struct promote_folder *f, const json_t *claim,
                                    struct dr_err *err);
/* The folder's receipt, with what tells its age. NULL if a text is not UTF-8. */
json_t *promote_dated_receipt(const struct promote_folder *f, const json_t *key);
DR_MUST enum dr_code promote_write_receipt(const struct promote_folder *f, const json_t *key,
                                           struct dr_err *err);

/* ---- peers.c: several peers, each described by its receipt ---- */

/* Refuses receipts of the same peer, or of different collections, shards or clusters. */
DR_MUST enum dr_code promote_check_agreement(const json_t *receipts, struct dr_err *err);
/* The cluster's peers that have no receipt in the list, as {id: address}. NULL if a text is not
 * UTF-8. */
json_t *promote_other_peers(const json_t *receipts);
/* Refuses if something listens at the address of one of these peers. */
DR_MUST enum dr_code promote_check_stopped(const json_t *peers, struct dr_err *err);
/* "12 (http://a:6335/), 34 (http://b:6335/)". */
void promote_print_peers(const json_t *peers, struct dr_str *out);

/* ---- confirm.c, live.c: the questions ---- */

struct promote_question {
    const char *name;
    const json_t *key;
    const json_t *urls, *storages, *receipts; /* lists of strings, or NULL */
    const char *baseline;                     /* or NULL */
    bool is_verify, is_rollback, is_dry_run;
};

DR_MUST enum dr_code promote_confirm(const struct promote_question *q, json_t **out,
                                     struct dr_str *text_out, struct dr_err *err);
DR_MUST enum dr_code promote_ask_cluster(const struct promote_question *q, json_t **out,
                                         struct dr_str *text_out, struct dr_err *err);

/* ---- cluster.c, points.c: a running cluster ---- */

struct dr_qdrant;

/* Asks the peer at each URL. Refuses unless the cluster is stable and these peers agree. The result
 * has version, peers, peers_asked, peers_reached, method, shard_number, shards ({id: key})
 * and log_is_cut (false: a new peer may replay the whole Raft log). */
DR_MUST enum dr_code promote_survey_cluster(const struct promote_question *q, json_t **out,
                                            struct dr_err *err);
/* {"points": the exact count, "sample": ids}, of the key, or with NULL of the whole collection. */
DR_MUST enum dr_code promote_sample_points(struct dr_qdrant *client, const char *name,
                                           const json_t *key, json_t **out, struct dr_err *err);
/* Refuses unless the key has exactly that many points and those ids, and, except in a dry run, a
 * write for each id reaches the shard that holds it. Shortens the sample under a rate limit. */
DR_MUST enum dr_code promote_verify_points(struct dr_qdrant *client,
                                           const struct promote_question *q, json_t *expected,
                                           struct dr_err *err);
