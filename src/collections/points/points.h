/* SPDX-License-Identifier: Apache-2.0 */
/* Routing, writing, reading and copying points across peers. For collections/ only. */
#pragma once

#include "collections/peer/peer.h"
#include "collections/points/verbs.h"

/* --- points: who gets what (route.c) --- */
/* The body's ids and selector, routed: ids grouped by shard. */
struct point_target {
    uint32_t shard_id;
    size_t count, room;
    size_t *at; /* into the list of ops or ids */
};
struct point_route {
    struct dr_arena *arena;
    struct dr_catalog *cat;
    const struct dr_collection_info *info;
    struct dr_selector selector;
    struct point_target *target; /* by shard id */
    uint32_t target_count;
    size_t target_room;
};
/* Takes the newest catalog and finds the collection and selector. On failure the reply is filled.
 */
bool dr_points_begin(struct dr_cluster *c, const struct dr_cluster_caller *who,
                     const char *collection, const json_t *shard_key, struct point_route *r,
                     struct dr_cluster_reply *reply);
void dr_points_end(struct point_route *r);
enum dr_code dr_points_aim(struct point_route *r, const struct dr_point_id *id, size_t at,
                           bool is_write, struct dr_err *err);
enum dr_code dr_points_aim_all(struct point_route *r, struct dr_err *err);
/* The ring that reads of this shard go by, and its key. */
const struct dr_ring *dr_points_read_ring(const struct dr_collection_info *info,
                                          const struct dr_shard *s);
const struct dr_key_ring *dr_points_key_ring(const struct dr_collection_info *info,
                                             const struct dr_shard *s);
bool dr_points_is_readable_on(const struct dr_shard *s, uint64_t peer_id); /* accepts NULL */
/* False: the peer has no replica of that shard. */
bool dr_points_replica_state(const struct dr_collection_info *info, uint32_t shard_id,
                             uint64_t peer_id, enum dr_replica_state *out);
/* An order of readable replicas to try: this peer first. Returns how many. */
uint32_t dr_points_readers(const struct dr_cluster *c, const struct dr_shard *s,
                           uint64_t *peer_out);

/* --- vectors.c: pure --- */
/* DR_INPUT unless the vectors of a point fit the collection. One that declares none takes any. */
enum dr_code dr_vectors_check(const struct dr_collection_info *info, const json_t *vector,
                              struct dr_err *err);
enum dr_code dr_vectors_check_name(const struct dr_collection_info *info, const char *name,
                                   struct dr_err *err);

/* --- payload_path.c: pure. Results are new references, NULL if a text is not UTF-8. --- */
constexpr int PATH_STEPS_MAX = 16;
struct path_step {
    enum { PATH_END, PATH_NAME, PATH_INDEX, PATH_ALL } kind;
    const char *name; /* borrowed from the text, without a NUL */
    size_t length, index;
};
struct payload_path {
    struct path_step step[PATH_STEPS_MAX + 1];
};
enum dr_code dr_payload_path_parse(const char *text, struct payload_path *out, struct dr_err *err);
/* Puts `fields` at the path, replacing values of the wrong type on the way. Changes `value`. */
json_t *dr_payload_set(json_t *value, const struct path_step *step, json_t *fields,
                       bool is_overwrite);
size_t dr_payload_count(const json_t *value,
                        const struct path_step *step); /* places it would set */
void dr_payload_delete(json_t *value, const struct path_step *step);
/* The part that with_payload asks for; the lists of keys may be NULL. Changes `payload`. */
json_t *dr_payload_select(json_t *payload, const json_t *include, const json_t *exclude);

/* --- change.c, edit.c: what a request asks for; pure --- */
struct point_edit {
    const struct dr_collection_info *info;
    const json_t *body, *point; /* the request, and its entry for this point */
    json_t *doc;                /* {"payload"?, "vector"?}, changed in place */
};
typedef enum dr_code point_edit_fn(const struct point_edit *e, struct dr_err *err);
point_edit_fn *dr_edit_find(const char *name); /* NULL: not a partial update */

struct point_change {
    const json_t *body;  /* borrowed */
    point_edit_fn *edit; /* NULL: the ops are complete; otherwise they have only their ids */
    struct point_op *op;
    size_t count;
};
/* Reads and checks {NAME: BODY}. Call dr_change_fini also after a failure. */
enum dr_code dr_change_read(const struct dr_collection_info *info, const json_t *operation,
                            struct point_change *out, struct dr_err *err);
void dr_change_fini(struct point_change *change);
/* Gives the op its document. Nulls count as absent. */
enum dr_code dr_change_make_doc(const json_t *vector, const json_t *payload, struct point_op *op,
                                struct dr_err *err);

/* --- partial.c, verbs.c --- */
/* Reads, edits and writes back. The caller holds the collection's order_lock. */
void dr_points_edit(struct dr_cluster *c, const struct dr_cluster_caller *who,
                    const struct dr_collection_info *info, const struct point_change *change,
                    struct dr_cluster_reply *reply);
/* "points/update" here: operations that another peer wants done in order. */
void dr_points_update_here(struct dr_cluster *c, const json_t *body,
                           struct dr_cluster_reply *reply);

/* --- resolve.c: pure --- */
/* One answer from those of several replicas to "get", "scroll" or "count": the points that are
 * equal in at least `agree` of them. NULL if a text is not UTF-8. */
json_t *dr_points_resolve(const json_t *answers, uint32_t agree);

/* --- write*.c --- */
/* Writes ops, retrying when the catalog changes. They all have a version, or all have 0 and get
 * one. */
void dr_points_write(struct dr_cluster *c, const struct dr_cluster_caller *who,
                     const char *collection, const json_t *shard_key, struct point_op *op,
                     size_t count, struct dr_cluster_reply *reply);
/* The body of points/write for these ops of one shard, as the catalog at `index` has it. `is_copy`:
 * from a whole copy to one being filled, whatever its state. */
json_t *dr_points_write_body(const struct dr_collection_info *info, uint64_t index,
                             uint32_t shard_id, bool is_copy, const struct point_op *op,
                             size_t count);
/* "points/write" here. result: {"stale": true, "index"} or {"stale": false}. */
void dr_points_write_here(struct dr_cluster *c, const json_t *body, struct dr_cluster_reply *reply);
/* "points/write_parts" here: the same for several shards, "parts": [[shard id, points], ...]. */
void dr_points_write_parts_here(struct dr_cluster *c, const json_t *body,
                                struct dr_cluster_reply *reply);

/* --- gather.c --- */
/* Called once for each target with its part of the answer. */
typedef enum dr_code take_part_fn(void *arg, const struct point_target *t, const json_t *part,
                                  struct dr_err *err);
struct shard_read {
    uint32_t tries;
    json_t *answers; /* one for each replica that gave one; NULL when the shard is done */
};
struct read_plan {
    struct dr_cluster *c;
    struct point_route *r;
    const char *op;
    const json_t *offset;
    uint64_t limit;
    const json_t *ids;
    take_part_fn *take;
    void *arg;
    uint64_t timeout_ms;
    enum dr_consistency consistency;
    uint64_t factor;
    bool wants_newest;        /* of all replicas that answer, whether they agree or not */
    struct shard_read *shard; /* by target */
    bool is_stale;
    bool has_starting; /* a peer was passed over that will answer soon */
    uint64_t stale_index;
    char why[256];
};

/* Reads all targets under one version of the catalog. After DR_STALE, retry with a newer one. */
enum dr_code dr_points_gather(struct read_plan *p, struct dr_err *err);

/* --- local.c, read.c --- */
/* "points/read" here: {"collection","uuid","op","shards":[..],...}. */
void dr_points_read_here(struct dr_cluster *c, const json_t *body, struct dr_cluster_reply *reply);
/* For each of body.ids, null or the newest {"doc", "version"} of all replicas that answer. A
 * repeated id gets the same object. */
dr_cluster_verb dr_points_newest;
/* Live points of all shards, from one readable replica each. */
bool dr_points_count_all(struct dr_cluster *c, const struct dr_catalog *cat,
                         const struct dr_collection_info *info, uint64_t *out, struct dr_err *err);

/* --- compare.c, repair.c --- */
/* Compares this peer's replica with that of `peer_id`, one range of ids at a time. */
struct comparison {
    const struct dr_catalog *cat;
    const struct dr_collection_info *info;
    uint32_t shard_id;
    uint64_t peer_id;
    struct point_key after; /* compared up to here; empty at the start and when done */
};
/* Compares the next range and takes what the other replica has newer. DR_UNREACHABLE: no answer. */
enum dr_code dr_compare_step(struct dr_cluster *c, struct comparison *m, struct dr_err *err);
/* The other direction: asks `peer_id` to compare its next range with this peer's replica. */
enum dr_code dr_compare_verify(struct dr_cluster *c, struct comparison *m, struct dr_err *err);
void dr_compare_answer(struct dr_cluster *c, const json_t *body, struct dr_cluster_reply *reply);
void dr_compare_verify_here(struct dr_cluster *c, const json_t *body,
                            struct dr_cluster_reply *reply);
void *dr_repair_main(void *cluster);

/* --- transfer.c, heal.c, tidy.c: the keeper's work --- */
void dr_transfer_step(struct dr_cluster *c, const struct dr_catalog *cat);
void dr_transfer_fini(struct dr_cluster *c);
/* Proposes "finish_transfer" or "abort_transfer". DR_NOT_FOUND: the transfer has ended. */
enum dr_code dr_transfer_end(struct dr_cluster *c, const struct dr_collection_info *info,
                             const char *op, const struct dr_transfer *t, struct dr_err *err);
/* Handles "shards/empty": clears the replica in Recovery before it is filled. */
void dr_transfer_empty_here(struct dr_cluster *c, const json_t *body,
                            struct dr_cluster_reply *reply);
/* Requests transfers for this peer's dead replicas. Returns true if more are waiting. */
bool dr_transfer_heal(struct dr_cluster *c, const struct dr_catalog *cat);
/* Remove files of shards that left between two states; clean those whose ring changed. False: some
 * are in use, so look again. */
bool dr_transfer_tidy(struct dr_cluster *c, const struct dr_catalog *before,
                      const struct dr_catalog *now);
