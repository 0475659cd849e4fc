/* SPDX-License-Identifier: Apache-2.0 */
/* The gauges about leader, members and replicas, as this peer sees them. Runs on the keeper. */
#include "collections/peer/peer.h"

enum gauge { LEADER, MEMBERS, DEAD, TRANSFERS, GAUGE_COUNT };

static const struct dr_metric_family families[GAUGE_COUNT] = {
    [LEADER] = {.name = "drover_cluster_leader",
                .help = "Id of the leader; 0 while none is known",
                .type = DR_METRIC_GAUGE},
    [MEMBERS] = {.name = "drover_cluster_members",
                 .help = "Peers in the catalog",
                 .type = DR_METRIC_GAUGE},
    [DEAD] = {.name = "drover_cluster_dead_replicas",
              .help = "Dead replicas of all collections",
              .type = DR_METRIC_GAUGE},
    [TRANSFERS] = {.name = "drover_cluster_transfers",
                   .help = "Shards that are being copied",
                   .type = DR_METRIC_GAUGE},
};

static uint64_t count_dead(const struct dr_collection_info *info)
{
    uint64_t count = 0;
    for (uint32_t i = 0; i < info->shard_count; i++) {
        for (uint32_t k = 0; k < info->shard[i].replica_count; k++) {
            count += info->shard[i].replica[k].state == DR_REPLICA_DEAD;
        }
    }
    return count;
}

void dr_gauges_update(struct dr_cluster *c)
{
    if (!c->is_distributed) {
        return;
    }
    DR_AUTO(catalog) struct dr_catalog *cat = dr_cluster_catalog(c);
    uint64_t value[GAUGE_COUNT] = {[LEADER] = dr_member_leader(c),
                                   [MEMBERS] = dr_catalog_peer_count(cat)};
    for (uint32_t i = 0; i < dr_catalog_collection_count(cat); i++) {
        const struct dr_collection_info *info = dr_catalog_collection_at(cat, i);
        value[DEAD] += count_dead(info);
        value[TRANSFERS] += info->transfer_count;
    }
    for (unsigned i = 0; i < GAUGE_COUNT; i++) {
        dr_metric_set(dr_metrics_get(c->metrics, &families[i], nullptr), (double)value[i]);
    }
}
