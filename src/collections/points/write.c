/* SPDX-License-Identifier: Apache-2.0 */
/* Writes points to all replicas that take writes; write_consistency_factor whole copies must
 * confirm. Each round uses one state of the catalog, and the points of shards that have changed
 * since are routed again in the next. Any thread. */
#include <string.h>

#include "base/array.h"
#include "base/backoff.h"
#include "collections/points/write_private.h"

constexpr int64_t STALE_PAUSE_MS = 5;
constexpr size_t OP_BYTES = 32; /* of an op in a message, without its document */
/* a replica must not be marked Dead because the caller's time is nearly over */
constexpr int64_t ANSWER_MS_MIN = 1000;

struct write_request {
    struct dr_cluster *c;
    struct point_op *op;
    size_t count;
    bool *is_done; /* by op */
    dr_mono_ms until;
    uint64_t winner; /* as in write_round, over all rounds */
};

/* How many replicas with this outcome count for write_consistency_factor. */
static uint32_t count_copies(const struct shard_write *w, enum write_outcome outcome)
{
    uint32_t count = 0;
    for (uint32_t k = 0; k < w->shard->replica_count; k++) {
        count += w->outcome[k] == outcome &&
                 (!w->has_whole || dr_replica_is_source(w->shard->replica[k].state));
    }
    return count;
}

/* Fails, before anything is written, if too few replicas could confirm. */
static enum dr_code choose_replicas(const struct point_route *r, struct shard_write *w,
                                    struct dr_err *err)
{
    for (uint32_t k = 0; k < w->shard->replica_count; k++) {
        const struct dr_replica *replica = &w->shard->replica[k];
        bool is_member = dr_catalog_peer(r->cat, replica->peer_id) != nullptr;
        w->needed += is_member && w->needed < r->info->write_consistency_factor;
        w->has_whole = w->has_whole || dr_replica_is_source(replica->state);
        w->outcome[k] = dr_replica_takes_writes(replica->state) ? WRITE_PENDING : WRITE_SKIPPED;
    }
    uint32_t able = count_copies(w, WRITE_PENDING);
    if (able < w->needed || able == 0) {
        return dr_fail(err, DR_UNREACHABLE,
                       "shard %u has %u replicas that can confirm a write, %u have to "
                       "(write_consistency_factor %u)",
                       w->shard->id, able, w->needed, r->info->write_consistency_factor);
    }
    return DR_OK;
}

/* Cuts a shard's ops into parts that fit a message. */
static enum dr_code plan_target(struct write_round *round, const struct point_target *t,
                                const struct point_op *op, struct dr_err *err)
{
    for (size_t at = 0; at < t->count;) {
        DR_ARRAY_GROW(round->write, round->count, round->room);
        size_t room = t->count - at < POINTS_CHUNK_MAX ? t->count - at : POINTS_CHUNK_MAX;
        struct shard_write *w = &round->write[round->count++];
        *w = (struct shard_write){
            .part = {.shard_id = t->shard_id, .op = dr_calloc(room, sizeof *op)},
            .shard = dr_collection_shard(round->r->info, t->shard_id),
            .at = &t->at[at]};
        while (w->part.count < room && w->bytes < POINTS_CHUNK_BYTES) {
            const struct point_op *next = &op[t->at[at++]];
            w->part.op[w->part.count++] = *next;
            w->bytes += OP_BYTES + (next->doc == nullptr ? 0 : strlen(next->doc));
        }
        DR_TRY(choose_replicas(round->r, w, err));
    }
    return DR_OK;
}

/* DR_STALE: some ops need another round. */
static enum dr_code settle(struct write_request *q, struct write_round *round, struct dr_err *err)
{
    for (uint32_t i = 0; i < round->count; i++) {
        round->write[i].confirmed = count_copies(&round->write[i], WRITE_DONE);
    }
    DR_TRY(dr_write_record_failures(round, err));
    memset(q->is_done, true, q->count * sizeof *q->is_done);
    enum dr_code rc = DR_OK;
    for (uint32_t i = 0; i < round->count; i++) {
        const struct shard_write *w = &round->write[i];
        if (!w->is_stale && (w->confirmed < w->needed || w->confirmed == 0)) {
            return dr_fail(
                err, DR_UNREACHABLE,
                "shard %u: %u replicas confirmed the write, %u have to; the last failure: %s",
                w->shard->id, w->confirmed, w->needed, w->why);
        }
        for (size_t k = 0; w->is_stale && k < w->part.count; k++) {
            q->is_done[w->at[k]] = false;
            rc = DR_STALE;
        }
    }
    return rc;
}

static uint32_t time_left(const struct write_request *q, uint32_t min_ms, uint32_t max_ms)
{
    dr_mono_ms left = q->until - dr_mono_now();
    if (left < min_ms) {
        return min_ms;
    }
    return left > max_ms ? max_ms : (uint32_t)left;
}

static enum dr_code send_round(struct write_request *q, struct point_route *r,
                               struct write_round *round, struct dr_err *err)
{
    for (size_t i = 0; i < q->count; i++) {
        DR_TRY(q->is_done[i] ? DR_OK : dr_points_aim(r, &q->op[i].id, i, true, err));
    }
    for (uint32_t i = 0; i < r->target_count; i++) {
        DR_TRY(plan_target(round, &r->target[i], q->op, err));
    }
    DR_TRY(dr_write_send(round, time_left(q, ANSWER_MS_MIN, PEER_WRITE_MS), err));
    return settle(q, round, err);
}

static enum dr_code run_round(struct write_request *q, struct point_route *r, struct dr_err *err)
{
    struct write_round round = {.c = q->c, .r = r, .winner = q->winner};
    enum dr_code rc = send_round(q, r, &round, err);
    if (rc == DR_STALE &&
        dr_node_wait_applied(q->c->node, round.stale_index, time_left(q, 0, WRITE_CATCH_UP_MS),
                             nullptr) != DR_OK) {
        (void)dr_wait_ms(STALE_PAUSE_MS, dr_cluster_is_stopping, q->c);
    }
    for (uint32_t i = 0; i < round.count; i++) {
        dr_free(round.write[i].part.op);
    }
    dr_free(round.write);
    q->winner = round.winner;
    return rc;
}

/* False: the reply says why it failed. */
static bool run_rounds(struct write_request *q, const struct dr_cluster_caller *who,
                       const char *collection, const json_t *shard_key,
                       struct dr_cluster_reply *reply)
{
    struct dr_err err = {};
    enum dr_code rc = DR_STALE;
    memset(q->is_done, false, q->count * sizeof *q->is_done);
    /* A first round that waited for a silent peer may have used up the time. */
    for (unsigned n = 0; rc == DR_STALE && (n < 2 || dr_mono_now() < q->until); n++) {
        struct point_route r;
        if (!dr_points_begin(q->c, who, collection, shard_key, &r, reply)) {
            dr_points_end(&r);
            return false;
        }
        rc = run_round(q, &r, &err);
        dr_points_end(&r);
    }
    if (rc == DR_STALE) {
        dr_reply_fail(reply, DR_CLASS_TIMEOUT, "the collection kept changing under this write");
    } else if (rc != DR_OK) {
        dr_reply_err(reply, &err);
    }
    return rc == DR_OK;
}

static void give_versions(struct write_request *q)
{
    dr_cluster_see_version(q->c, q->winner);
    for (size_t i = 0; i < q->count; i++) {
        q->op[i].version = dr_cluster_next_version(q->c);
    }
}

void dr_points_write(struct dr_cluster *c, const struct dr_cluster_caller *who,
                     const char *collection, const json_t *shard_key, struct point_op *op,
                     size_t count, struct dr_cluster_reply *reply)
{
    struct write_request q = {.c = c,
                              .op = op,
                              .count = count,
                              .is_done = dr_calloc(count + 1, sizeof(bool)),
                              .until = dr_mono_now() + (dr_mono_ms)dr_caller_timeout(who)};
    bool is_new = count > 0 && op[0].version == 0;
    if (is_new) {
        give_versions(&q);
    }
    bool is_written = run_rounds(&q, who, collection, shard_key, reply);
    /* A write that ended before this one began must not win just because its clock was ahead. */
    if (is_written && is_new && q.winner != 0 && dr_version_may_precede(q.winner, op[0].version)) {
        give_versions(&q);
        is_written = run_rounds(&q, who, collection, shard_key, reply);
    }
    if (is_written) {
        dr_reply_completed(c, reply);
    }
    dr_free(q.is_done);
}
