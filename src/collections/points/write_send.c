/* SPDX-License-Identifier: Apache-2.0 */
/* Sends the parts of a write to their replicas and notes each outcome. Any thread.
 *
 * Calls go out in waves, each with its own time limit, so that a replica does not count as failed
 * because a thousand shards were ahead of it. A peer with shard files gets many parts in one call,
 * which share one sync. A database gets one per call, to commit them in parallel. */
#include "base/json_build.h"
#include "base/url.h"
#include "collections/points/write_private.h"

constexpr int WAVE_CALLS = 32;

/* The parts of one call. */
struct packet {
    uint64_t peer_id;
    uint32_t count;
    struct shard_write *write[WRITE_PARTS_MAX];
};

/* NULL: the shard has no replica on that peer. */
static enum write_outcome *outcome_at(struct shard_write *w, uint64_t peer_id)
{
    for (uint32_t k = 0; k < w->shard->replica_count; k++) {
        if (w->shard->replica[k].peer_id == peer_id) {
            return &w->outcome[k];
        }
    }
    return nullptr;
}

static bool change_outcome(struct shard_write *w, uint64_t peer_id, enum write_outcome from,
                           enum write_outcome to)
{
    enum write_outcome *outcome = outcome_at(w, peer_id);
    if (outcome == nullptr || *outcome != from) {
        return false;
    }
    *outcome = to;
    return true;
}

static void note_failure(struct shard_write *w, uint64_t peer_id, enum write_outcome from,
                         const char *why)
{
    if (change_outcome(w, peer_id, from, WRITE_FAILED)) {
        dr_copy_text(w->why, sizeof w->why, why);
    }
}

/* Takes the peer's next pending parts, looking from part `from` on. False: there are none. */
static bool fill_packet(struct write_round *round, uint32_t from, uint64_t peer_id,
                        struct packet *out)
{
    const struct dr_peer *peer = dr_catalog_peer(round->r->cat, peer_id);
    bool takes_many = peer != nullptr && dr_url_is_file(peer->store);
    uint32_t count_max = takes_many ? WRITE_PARTS_MAX : 1;
    size_t bytes = 0;
    out->peer_id = peer_id;
    out->count = 0;
    for (uint32_t i = from;
         i < round->count && out->count < count_max && bytes < POINTS_CHUNK_BYTES; i++) {
        if (change_outcome(&round->write[i], peer_id, WRITE_PENDING, WRITE_SENT)) {
            out->write[out->count++] = &round->write[i];
            bytes += round->write[i].bytes;
        }
    }
    return out->count > 0;
}

static void raise_to(uint64_t *highest, const json_t *number)
{
    if ((uint64_t)json_integer_value(number) > *highest) {
        *highest = (uint64_t)json_integer_value(number);
    }
}

/* `result` is NULL when the call failed for the reason in `err`. */
static void take_result(struct write_round *round, const struct packet *p, const json_t *result,
                        const struct dr_err *err)
{
    const json_t *outcomes = json_object_get(result, "parts");
    const json_t *is_stale = json_object_get(result, "stale"); /* answers a single part */
    raise_to(&round->winner, json_object_get(result, "winner"));
    for (uint32_t i = 0; i < p->count; i++) {
        struct shard_write *w = p->write[i];
        const json_t *outcome = is_stale != nullptr ? json_boolean(json_is_false(is_stale))
                                                    : json_array_get(outcomes, i);
        if (json_is_true(outcome)) {
            (void)change_outcome(w, p->peer_id, WRITE_SENT, WRITE_DONE);
        } else if (json_is_false(outcome)) {
            w->is_stale = true;
            raise_to(&round->stale_index, json_object_get(result, "index"));
        } else if (outcome == nullptr && json_array_size(outcomes) > 0) {
            (void)change_outcome(w, p->peer_id, WRITE_SENT, WRITE_PENDING);
        } else {
            note_failure(w, p->peer_id, WRITE_SENT,
                         json_is_string(outcome) ? json_string_value(outcome) : err->msg);
        }
    }
}

static void write_own_parts(struct write_round *round)
{
    struct packet p;
    struct write_batch b = {.collection = round->r->info->name,
                            .uuid = round->r->info->uuid,
                            .index = dr_catalog_index(round->r->cat)};
    for (uint32_t from = 0; fill_packet(round, from, round->c->id, &p);
         from = (uint32_t)(p.write[0] - round->write)) {
        struct dr_err err = {};
        DR_AUTO(json) json_t *result = nullptr;
        for (b.count = 0; b.count < p.count; b.count++) {
            b.part[b.count] = p.write[b.count]->part;
        }
        (void)dr_write_locally(round->c, &b, &result, &err);
        take_result(round, &p, result, &err);
    }
}

/* --- other peers --- */

static json_t *begin_body(const struct dr_collection_info *info, uint64_t index, bool is_copy)
{
    return json_pack("{s:s, s:s, s:I, s:b}", "collection", info->name, "uuid", info->uuid, "index",
                     (json_int_t)index, "copy", (int)is_copy);
}

json_t *dr_points_write_body(const struct dr_collection_info *info, uint64_t index,
                             uint32_t shard_id, bool is_copy, const struct point_op *op,
                             size_t count)
{
    json_t *body = begin_body(info, index, is_copy);
    dr_json_put(&body, "shard_id", json_integer(shard_id));
    dr_json_put(&body, "points", dr_point_ops_to_json(op, count));
    return body;
}

/* Leaves call->body NULL if a text is not UTF-8. */
static void make_call(const struct point_route *r, const struct packet *p, struct peer_call *call)
{
    uint64_t index = dr_catalog_index(r->cat);
    const struct write_part *part = &p->write[0]->part;
    *call = (struct peer_call){.name = p->count == 1 ? "points/write" : "points/write_parts"};
    dr_peers_address(r->cat, p->peer_id, call);
    if (p->count == 1) {
        call->body =
            dr_points_write_body(r->info, index, part->shard_id, false, part->op, part->count);
        return;
    }
    json_t *parts = json_array();
    for (uint32_t i = 0; i < p->count; i++) {
        part = &p->write[i]->part;
        dr_json_push(&parts, json_pack("[I, o]", (json_int_t)part->shard_id,
                                       dr_point_ops_to_json(part->op, part->count)));
    }
    call->body = begin_body(r->info, index, false);
    dr_json_put(&call->body, "parts", parts);
}

struct wave {
    uint32_t count;
    struct packet packet[WAVE_CALLS];
    struct peer_call call[WAVE_CALLS];
};

/* False: nothing is pending. */
static bool fill_wave(struct write_round *round, struct wave *wave)
{
    wave->count = 0;
    for (uint32_t i = 0; i < round->count && wave->count < WAVE_CALLS; i++) {
        const struct shard_write *w = &round->write[i];
        for (uint32_t k = 0; k < w->shard->replica_count && wave->count < WAVE_CALLS; k++) {
            if (w->outcome[k] == WRITE_PENDING) {
                wave->count +=
                    fill_packet(round, i, w->shard->replica[k].peer_id, &wave->packet[wave->count]);
            }
        }
    }
    return wave->count > 0;
}

static void judge_call(struct write_round *round, const struct packet *p,
                       const struct peer_call *call)
{
    struct dr_err err = {};
    take_result(round, p, dr_peers_judge(call, &err) == DR_OK ? call->reply.result : nullptr, &err);
    /* A silent peer is waited for only once. */
    for (uint32_t i = 0; call->failure == DR_HTTP_TIMEOUT && i < round->count; i++) {
        note_failure(&round->write[i], p->peer_id, WRITE_PENDING, err.msg);
    }
}

/* False on a failure. */
static bool send_wave(struct write_round *round, struct wave *wave, uint64_t timeout_ms)
{
    bool is_complete = true;
    for (uint32_t i = 0; i < wave->count; i++) {
        make_call(round->r, &wave->packet[i], &wave->call[i]);
        is_complete = is_complete && wave->call[i].body != nullptr;
    }
    if (is_complete) {
        dr_peers_ask(round->c, wave->call, wave->count, timeout_ms);
    }
    for (uint32_t i = 0; i < wave->count; i++) {
        judge_call(round, &wave->packet[i], &wave->call[i]);
        json_decref(wave->call[i].body);
    }
    dr_peers_call_fini(wave->call, wave->count);
    return is_complete;
}

enum dr_code dr_write_send(struct write_round *round, uint64_t timeout_ms, struct dr_err *err)
{
    write_own_parts(round);
    DR_AUTO(free) struct wave *wave = dr_malloc(sizeof *wave);
    bool has_memory = true;
    while (has_memory && fill_wave(round, wave)) {
        has_memory = send_wave(round, wave, timeout_ms);
    }
    return has_memory ? DR_OK : dr_fail_nomem(err);
}
