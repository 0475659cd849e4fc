/* SPDX-License-Identifier: Apache-2.0 */
/* The calls on points. Other folders include collections/cluster/cluster.h. */
#pragma once

#include "collections/peer/calls.h"

dr_cluster_verb dr_cluster_route; /* {"ids": [...], "shard_key"?} -> [{id, shard_id, shard_key?,
                                     replicas: [{peer_id, state, uri, store, table}]}] */
/* Points: routed to the peers that hold the shards, written to all replicas that take writes
 * (write_consistency_factor must confirm; a replica that fails becomes Dead by an entry), read from
 * one readable replica. Bodies as in REST. */
dr_cluster_verb dr_points_upsert;
dr_cluster_verb dr_points_get;    /* {"ids", "shard_key"?, "with_payload"?, "with_vector"?} */
dr_cluster_verb dr_points_delete; /* {"points": [ids], "shard_key"?} */
dr_cluster_verb dr_points_count;
dr_cluster_verb dr_points_scroll;
dr_cluster_verb dr_points_set_payload;
dr_cluster_verb dr_points_overwrite_payload;
dr_cluster_verb dr_points_delete_payload;
dr_cluster_verb dr_points_clear_payload;
dr_cluster_verb dr_points_update_vectors;
dr_cluster_verb dr_points_delete_vectors;
dr_cluster_verb dr_points_batch; /* {"operations": [{NAME: BODY}]} */
