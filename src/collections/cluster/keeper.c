/* SPDX-License-Identifier: Apache-2.0 */
/* The keeper: the background thread that announces this peer, joins, copies shards, refills dead
 * replicas and removes unused files. Each round works from the newest catalog, so a restart loses
 * nothing. */
#include "base/backoff.h"
#include "base/clock.h"
#include "collections/cluster/cluster_private.h"
#include "collections/points/points.h"

constexpr int64_t TICK_MS = 1000;
constexpr int64_t START_TICK_MS = 50;
constexpr int64_t JOIN_MS_FIRST = 200;
constexpr int64_t JOIN_MS_MAX = 5000;
constexpr int HEAL_TICKS = 2;

static uint32_t tick_ms(const struct dr_cluster *c)
{
    return c->tuning.tick_ms == 0 ? TICK_MS : c->tuning.tick_ms;
}

static void try_join(struct dr_cluster *c)
{
    const struct dr_backoff backoff = {.first_ms = JOIN_MS_FIRST, .max_ms = JOIN_MS_MAX};
    struct dr_err err = {};
    if (c->is_joined || c->join_uri == nullptr || dr_mono_now() < c->join_at) {
        return;
    }
    if (dr_member_join(c, &err) == DR_OK) {
        c->is_joined = true;
        dr_log(c->log, DR_LOG_INFO, "joined the cluster", "peer=%llu through=%s",
               (unsigned long long)c->id, c->join_uri);
        return;
    }
    c->join_failures++;
    c->join_at = dr_mono_now() + (dr_mono_ms)dr_backoff_ms(&backoff, c->join_failures, dr_random());
    dr_log_err(c->log, DR_LOG_WARN, "joining the cluster failed, trying again", &err);
}

static void try_announce(struct dr_cluster *c)
{
    struct dr_err err = {};
    if (c->is_announced) {
        return;
    }
    enum dr_code rc = dr_member_announce(c, &err);
    if (rc == DR_OK) {
        c->is_announced = true;
    } else if (rc != DR_BUSY) {
        dr_log_err(c->log, DR_LOG_WARN, "announcing this peer failed, trying again", &err);
    }
}

static bool try_register(struct dr_cluster *c)
{
    struct dr_err err = {};
    enum dr_code rc = c->is_distributed ? dr_folder_register(c, &err) : DR_OK;
    if (rc != DR_OK && rc != DR_BUSY && rc != DR_STOPPED) {
        dr_log_err(c->log, DR_LOG_WARN, "registering the data folder failed, trying again", &err);
        (void)dr_wait_ms(tick_ms(c), dr_cluster_is_stopping, c);
    }
    return rc == DR_OK;
}

/* Until this succeeds the catalog may be old and the folder may not be the one that it describes,
 * so nothing is served, copied or deleted. */
static bool try_catch_up(struct dr_cluster *c)
{
    struct dr_err err = {};
    if (c->seen == nullptr) {
        c->seen = dr_cluster_catalog(c);
    }
    if (dr_member_leader(c) == 0 || dr_member_sync(c, &err) != DR_OK) {
        return false;
    }
    try_announce(c);
    if (!c->is_announced) {
        (void)dr_wait_ms(tick_ms(c), dr_cluster_is_stopping, c);
        return false;
    }
    if (!try_register(c)) {
        return false;
    }
    atomic_store(&c->is_caught_up, true);
    DR_AUTO(catalog) struct dr_catalog *now = dr_cluster_catalog(c);
    (void)dr_transfer_tidy(c, nullptr, now); /* what a resharding may have left behind */
    return true;
}

/* The others no longer know the address of a leader that the catalog has removed, so it hands over.
 * It waits one tick, in case it is about to remove itself from Raft. */
static void resign_if_unlisted(struct dr_cluster *c, const struct dr_catalog *now)
{
    struct dr_node_answer answer;
    struct dr_err err = {};
    if (dr_catalog_peer(now, c->id) != nullptr || dr_member_leader(c) != c->id) {
        c->unlisted_since = 0;
    } else if (c->unlisted_since == 0) {
        c->unlisted_since = dr_mono_now();
    } else if (dr_mono_now() - c->unlisted_since >= tick_ms(c) &&
               dr_node_transfer(c->node, 0, DR_CLUSTER_TIMEOUT_MS, &answer, &err) != DR_OK) {
        dr_log_err(c->log, DR_LOG_WARN, "this removed peer still leads, trying again", &err);
    }
}

static void do_round(struct dr_cluster *c)
{
    try_join(c);
    dr_gauges_update(c);
    if (!atomic_load(&c->is_caught_up) && !try_catch_up(c)) {
        return;
    }
    (void)try_register(c);
    dr_journal_trim(c->shards.journal);
    struct dr_catalog *now = dr_cluster_catalog(c);
    resign_if_unlisted(c, now);
    bool is_tidy = dr_transfer_tidy(c, c->seen, now);
    dr_transfer_step(c, now);
    if (!c->tuning.is_not_healing && dr_mono_now() >= c->heal_at) {
        bool has_backlog = dr_transfer_heal(c, now);
        c->heal_at = has_backlog ? 0 : dr_mono_now() + (dr_mono_ms)tick_ms(c) * HEAL_TICKS;
    }
    /* Retries the removals that failed, from the same state. */
    dr_catalog_unref(is_tidy ? c->seen : now);
    c->seen = is_tidy ? now : c->seen;
}

void *dr_keeper_main(void *cluster)
{
    struct dr_cluster *c = cluster;
    do {
        do_round(c);
    } while (dr_bell_wait(&c->wake, atomic_load(&c->is_caught_up) ? tick_ms(c) : START_TICK_MS));
    return nullptr;
}
