/* SPDX-License-Identifier: Apache-2.0 */
/* Gathers a read from the shards: from as many replicas of each as the consistency needs, this
 * peer's own first, and the next when one does not answer. Any thread. */
#include <inttypes.h>

#include "base/json_build.h"
#include "collections/points/points.h"

/* How many of a shard's replicas must answer, and agree on a point. */
static uint32_t count_needed(const struct read_plan *p, uint32_t replicas)
{
    switch (p->consistency) {
    case DR_READ_ALL:
        return replicas;
    case DR_READ_MAJORITY:
    case DR_READ_QUORUM:
        return replicas / 2 + 1;
    case DR_READ_FACTOR:
        break;
    }
    if (p->factor == 0) {
        return 1;
    }
    return p->factor < replicas ? (uint32_t)p->factor : replicas;
}

/* Chooses the next peer to ask for this target, or hands its answer over and leaves *peer_out. */
static enum dr_code advance(struct read_plan *p, uint32_t target, uint64_t *peer_out,
                            struct dr_err *err)
{
    uint64_t peer[DR_REPLICAS_MAX];
    struct shard_read *read = &p->shard[target];
    const struct dr_shard *s = dr_collection_shard(p->r->info, p->r->target[target].shard_id);
    uint32_t needed = count_needed(p, s->replica_count);
    size_t answered = json_array_size(read->answers);
    bool wants_more = answered < needed || p->wants_newest || p->consistency == DR_READ_MAJORITY;
    if (wants_more && read->tries < dr_points_readers(p->c, s, peer)) {
        *peer_out = peer[read->tries];
        return DR_OK;
    }
    if (answered == 0) {
        return dr_fail(err, DR_UNREACHABLE, "shard %u has no active replica%s%s", s->id,
                       p->why[0] == '\0' ? "" : " that answers: ", p->why);
    }
    if (answered < needed) {
        return dr_fail(err, DR_UNREACHABLE,
                       "shard %u: %zu active replicas answered, and this consistency needs %u",
                       s->id, answered, needed);
    }
    DR_AUTO(json) json_t *answer = dr_points_resolve(read->answers, needed);
    enum dr_code rc =
        answer == nullptr ? dr_fail_text(err) : p->take(p->arg, &p->r->target[target], answer, err);
    json_decref(read->answers);
    read->answers = nullptr;
    return rc;
}

static json_t *make_ids(const struct read_plan *p, const struct point_target *t)
{
    json_t *list = json_array();
    for (size_t i = 0; i < t->count; i++) {
        dr_json_push(&list, json_incref(json_array_get(p->ids, t->at[i])));
    }
    return list;
}

static json_t *make_body(const struct read_plan *p, uint64_t peer_id, const uint64_t *chosen)
{
    json_t *shards = json_array();
    json_t *ids = json_array();
    json_t *body =
        json_pack("{s:s, s:s, s:I, s:s, s:I, s:O?}", "collection", p->r->info->name, "uuid",
                  p->r->info->uuid, "index", (json_int_t)dr_catalog_index(p->r->cat), "op", p->op,
                  "limit", (json_int_t)p->limit, "offset", p->offset);
    for (uint32_t i = 0; i < p->r->target_count; i++) {
        const struct point_target *t = &p->r->target[i];
        if (chosen[i] != peer_id) {
            continue;
        }
        dr_json_push(&shards, json_integer(t->shard_id));
        if (p->ids != nullptr) {
            dr_json_push(&ids, make_ids(p, t));
        }
    }
    dr_json_put(&body, "shards", shards);
    dr_json_put(&body, "ids", ids);
    return body;
}

static enum dr_code take_answer(struct read_plan *p, const struct peer_call *call,
                                const uint64_t *chosen, struct dr_err *err)
{
    size_t at = 0;
    struct dr_err why = {};
    if (call->failure == DR_HTTP_NONE &&
        (call->reply.class == DR_CLASS_BAD_REQUEST || call->reply.class == DR_CLASS_BAD_INPUT)) {
        return dr_fail(err, DR_REFUSED, "%s",
                       call->reply.message); /* every peer would give this error */
    }
    bool is_good = dr_peers_judge(call, &why) == DR_OK;
    const json_t *parts = json_object_get(call->reply.result, "shards");
    if (is_good && dr_json_get_flag(call->reply.result, "starting")) {
        p->has_starting = true;
        is_good = false;
        (void)dr_fail(&why, DR_BUSY, "peer %" PRIu64 " is catching up", call->peer_id);
    }
    if (is_good && dr_json_get_flag(call->reply.result, "stale")) {
        uint64_t index = dr_json_get_count(call->reply.result, "index");
        p->is_stale = true;
        p->stale_index = index > p->stale_index ? index : p->stale_index;
        return DR_OK;
    }
    if (!is_good) {
        dr_copy_text(p->why, sizeof p->why, why.msg);
    }
    for (uint32_t i = 0; i < p->r->target_count; i++) {
        if (chosen[i] != call->peer_id) {
            continue;
        }
        p->shard[i].tries++;
        if (is_good) {
            DR_TRY(dr_json_add(p->shard[i].answers, json_incref(json_array_get(parts, at++)), err));
        }
    }
    return DR_OK;
}

static void ask_here(struct read_plan *p, struct peer_call *call)
{
    dr_points_read_here(p->c, call->body, &call->reply);
    call->failure = DR_HTTP_NONE;
}

/* Ask each chosen peer once for all its targets. */
static enum dr_code ask_chosen(struct read_plan *p, const uint64_t *chosen, struct dr_err *err)
{
    enum dr_code rc = DR_OK;
    uint32_t count = 0;
    uint32_t remote = 0; /* those come first; this peer's own part last */
    struct peer_call *call = dr_calloc(p->r->target_count + 1, sizeof *call);
    for (int is_own = 0; is_own < 2; is_own++) {
        for (uint32_t i = 0; rc == DR_OK && i < p->r->target_count; i++) {
            bool is_new = chosen[i] != 0 && (chosen[i] == p->c->id) == (is_own == 1);
            for (uint32_t k = 0; is_new && k < count; k++) {
                is_new = call[k].peer_id != chosen[i];
            }
            if (!is_new) {
                continue;
            }
            dr_peers_address(p->r->cat, chosen[i], &call[count]);
            call[count].name = "points/read";
            call[count].body = make_body(p, chosen[i], chosen);
            rc = call[count].body == nullptr ? dr_fail_text(err) : DR_OK;
            count++;
        }
        remote = is_own == 0 ? count : remote;
    }
    if (rc == DR_OK) {
        dr_peers_ask(p->c, call, remote, p->timeout_ms);
        for (uint32_t i = remote; i < count; i++) {
            ask_here(p, &call[i]);
        }
    }
    for (uint32_t i = 0; rc == DR_OK && i < count; i++) {
        rc = take_answer(p, &call[i], chosen, err);
    }
    for (uint32_t i = 0; i < count; i++) {
        json_decref(call[i].body);
    }
    dr_peers_free(call, count);
    return rc;
}

enum dr_code dr_points_gather(struct read_plan *p, struct dr_err *err)
{
    enum dr_code rc = DR_OK;
    DR_AUTO(free) uint64_t *chosen = dr_calloc(p->r->target_count + 1, sizeof *chosen);
    p->shard = dr_calloc(p->r->target_count + 1, sizeof *p->shard);
    bool is_over = false;
    for (uint32_t i = 0; i < p->r->target_count; i++) {
        p->shard[i].answers = json_array();
    }
    while (rc == DR_OK && !is_over) {
        is_over = true;
        for (uint32_t i = 0; rc == DR_OK && i < p->r->target_count; i++) {
            chosen[i] = 0;
            if (p->shard[i].answers != nullptr) {
                rc = advance(p, i, &chosen[i], err);
            }
            is_over = is_over && chosen[i] == 0;
        }
        if (rc == DR_OK && !is_over) {
            rc = ask_chosen(p, chosen, err);
        }
        if (rc == DR_OK && p->is_stale) {
            rc = DR_STALE;
        }
    }
    for (uint32_t i = 0; i < p->r->target_count; i++) {
        json_decref(p->shard[i].answers);
    }
    dr_free(p->shard);
    p->shard = nullptr;
    return rc;
}
