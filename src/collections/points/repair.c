/* SPDX-License-Identifier: Apache-2.0 */
/* The repairer: the thread that compares this peer's active replicas with those of the others. It
 * does so once before the peer serves reads, and then whenever another peer has taken writes. */
#include <stdlib.h>

#include "base/backoff.h"
#include "collections/points/points.h"

constexpr int64_t PAUSE_S = 5; /* between passes, at least */
constexpr int PAUSE_S_MAX = 24 * 3600;
constexpr int64_t PAUSE_PER_RANGE_MS = 25; /* more data means longer pauses, not more load */
constexpr int64_t FULL_PASS_MS = 3600 * 1000;
constexpr int FIRST_PASS_TRIES = 3;

/* What was true when everything was last compared with a peer. */
struct checkpoint {
    uint64_t peer_id, stamp, index;
    dr_mono_ms at;
};
struct repairer {
    struct dr_cluster *c;
    struct checkpoint checkpoint[DR_PEERS_MAX];
    uint64_t ranges; /* compared in this pass */
    bool has_failed;
};

static enum dr_code compare_shard(struct repairer *r, struct comparison *m, struct dr_err *err)
{
    do {
        if (dr_cluster_is_stopping(r->c)) {
            return DR_STOPPED;
        }
        DR_TRY(dr_compare_step(r->c, m, err));
        r->ranges++;
    } while (m->after.len != 0);
    return DR_OK;
}

/* One bad shard does not keep the others from being compared; a silent peer does. */
static enum dr_code compare_shared(struct repairer *r, const struct dr_catalog *cat,
                                   uint64_t peer_id, struct dr_err *err)
{
    enum dr_code failure = DR_OK;
    for (uint32_t i = 0; i < dr_catalog_collection_count(cat); i++) {
        const struct dr_collection_info *info = dr_catalog_collection_at(cat, i);
        for (uint32_t k = 0; k < info->shard_count; k++) {
            const struct dr_shard *s = &info->shard[k];
            if (!dr_points_is_readable_on(s, r->c->id) || !dr_points_is_readable_on(s, peer_id)) {
                continue;
            }
            struct comparison m = {.cat = cat, .info = info, .shard_id = s->id, .peer_id = peer_id};
            enum dr_code rc = compare_shard(r, &m, err);
            if (rc == DR_UNREACHABLE || rc == DR_STOPPED) {
                return rc;
            }
            if (rc != DR_OK) {
                failure = rc;
            }
        }
    }
    return failure;
}

static void visit_peer(struct repairer *r, const struct dr_catalog *cat, uint64_t peer_id,
                       struct checkpoint *last)
{
    struct dr_err err = {};
    struct peer_call call = {.name = "folder", .body = dr_folder_question(r->c, peer_id)};
    dr_peers_address(cat, peer_id, &call);
    dr_peers_ask(r->c, &call, 1, PEER_LOOK_MS);
    const struct checkpoint now = {peer_id, dr_json_get_count(call.reply.result, "stamp"),
                                   dr_catalog_index(cat), dr_mono_now()};
    dr_peers_call_fini(&call, 1);
    json_decref(call.body);
    if (dr_peers_judge(&call, nullptr) != DR_OK) {
        r->has_failed = r->has_failed || call.failure == DR_HTTP_TIMEOUT;
        return;
    }
    if (last->peer_id == peer_id && last->stamp == now.stamp && last->index == now.index &&
        now.at - last->at < FULL_PASS_MS) {
        return;
    }
    enum dr_code rc = compare_shared(r, cat, peer_id, &err);
    if (rc == DR_OK) {
        *last = now;
    } else if (rc != DR_STOPPED) {
        r->has_failed = true;
        dr_log_err(r->c->log, DR_LOG_WARN, "comparing replicas failed, trying again later", &err);
    }
}

static void run_pass(struct repairer *r)
{
    DR_AUTO(catalog) struct dr_catalog *cat = dr_cluster_catalog(r->c);
    r->ranges = 0;
    r->has_failed = false;
    for (uint32_t i = 0; i < dr_catalog_peer_count(cat); i++) {
        const struct dr_peer *p = dr_catalog_peer_at(cat, i);
        if (p->id != r->c->id) {
            visit_peer(r, cat, p->id, &r->checkpoint[i]);
        }
    }
}

static uint64_t read_pause_ms(struct dr_cluster *c)
{
    uint64_t seconds = PAUSE_S;
    const char *text = getenv("DROVER_COMPARE_SECONDS");
    if (text != nullptr &&
        (!dr_parse_u64(text, &seconds) || seconds == 0 || seconds > PAUSE_S_MAX)) {
        dr_log(c->log, DR_LOG_WARN, "DROVER_COMPARE_SECONDS is out of range and ignored",
               "min=1 max=%d", PAUSE_S_MAX);
        seconds = PAUSE_S;
    }
    return seconds * 1000;
}

void *dr_repair_main(void *cluster)
{
    struct dr_cluster *c = cluster;
    struct repairer r = {.c = c, .has_failed = true};
    uint64_t pause_ms = read_pause_ms(c);
    while (!dr_cluster_catch_up(c, DR_CLUSTER_TIMEOUT_MS)) {
        if (dr_cluster_is_stopping(c) || atomic_load(&c->is_foreign)) {
            return nullptr;
        }
    }
    for (unsigned i = 0; i < FIRST_PASS_TRIES && r.has_failed; i++) {
        run_pass(&r);
    }
    atomic_store(&c->is_compared, true);
    while (!c->tuning.is_not_healing &&
           !dr_wait_ms(pause_ms + r.ranges * PAUSE_PER_RANGE_MS, dr_cluster_is_stopping, c)) {
        run_pass(&r);
    }
    return nullptr;
}
