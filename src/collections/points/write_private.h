/* SPDX-License-Identifier: Apache-2.0 */
/* What the files that write points share. */
#pragma once

#include "collections/points/points.h"

constexpr int64_t WRITE_CATCH_UP_MS = 2000;
constexpr int WRITE_PARTS_MAX = 256;

/* Points for one shard, few enough for one message. */
struct write_part {
    uint32_t shard_id;
    struct point_op *op;
    size_t count;
};

/* What one peer writes with one sync. */
struct write_batch {
    const char *collection, *uuid;
    uint64_t index; /* of the catalog that routed it */
    bool is_copy;
    uint32_t count;
    struct write_part part[WRITE_PARTS_MAX];
};
/* Writes to this peer's shards. *result_out is {"index", "winner", "parts"}, with an outcome for
 * each part: true (durable), false (stale) or an error message. When the disk is slow, only the
 * first parts are tried and listed. */
enum dr_code dr_write_locally(struct dr_cluster *c, const struct write_batch *b,
                              json_t **result_out, struct dr_err *err);

enum write_outcome { WRITE_SKIPPED, WRITE_PENDING, WRITE_SENT, WRITE_DONE, WRITE_FAILED };

/* A part on its way to the replicas of its shard. */
struct shard_write {
    struct write_part part; /* its ops are copies that own nothing */
    const struct dr_shard *shard;
    const size_t *at; /* where each op stands in the request */
    size_t bytes;
    bool has_whole;                              /* some replica is a whole copy */
    uint32_t needed, confirmed;                  /* replicas */
    bool is_stale;                               /* to be repeated with a newer catalog */
    enum write_outcome outcome[DR_REPLICAS_MAX]; /* by replica */
    char why[256];                               /* of the last failure */
};

/* One attempt, with one state of the catalog. */
struct write_round {
    struct dr_cluster *c;
    const struct point_route *r;
    struct shard_write *write;
    uint32_t count;
    size_t room;
    uint64_t stale_index; /* to wait for before the next round */
    uint64_t dead_index;  /* of the last entry that recorded a dead replica */
    uint64_t winner;      /* the highest stored version that beat an op, or 0 */
};
/* Gives every pending replica its outcome. */
enum dr_code dr_write_send(struct write_round *round, uint64_t timeout_ms, struct dr_err *err);
/* Records the replicas as Dead that missed what another has confirmed, and marks the part stale. */
enum dr_code dr_write_record_failures(struct write_round *round, struct dr_err *err);
