/* SPDX-License-Identifier: Apache-2.0 */
/* How the steps of a "redis.purge-stats" plan share the keys. */
#pragma once

#include "engine/plan/walk.h"
#include "jobs/redis/stats/keyseq.h"
#include "jobs/redis/stats/kind.h"

struct dr_stats {
    const struct dr_request *request;
    const struct dr_redis_stats *want;
    struct dr_plan_part part; /* its surveyed collection has one chunk per server */
    uint64_t count;           /* erase steps */
    bool is_live;             /* keys written behind the walk are left to the next run */
    bool is_by_keys;          /* slices of the key sequence; otherwise each node is scanned */
    uint64_t per_service;     /* generated keys of one service */
    uint64_t per_step;
    uint64_t slices;       /* of one service */
    uint64_t servers;      /* steps for one slice: stand-alone servers, each may hold its keys */
    const uint32_t *owner; /* in a cluster: the chunk (primary) of each service */
    const char *marked_set;
    uint32_t marked_first; /* chunks of the nodes that can hold the set */
    uint32_t marked_nodes; /* 0: no service is taken off it */
};

/* steps.c */
void dr_stats_add_steps(struct dr_plan *p, struct dr_stats *s);
/* scope.c: says in words what `seq` selects. */
void dr_stats_add_scope(struct dr_plan *p, const struct dr_keyseq *seq);
