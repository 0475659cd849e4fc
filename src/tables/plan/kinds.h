/* SPDX-License-Identifier: Apache-2.0 */
/* The kinds of operation on sharded tables, and the details of their jobs. */
#pragma once

#include <stdint.h>

#include "engine/kind.h"

constexpr int DR_TABLE_NODES_PER_JOB_MAX = 256;
struct dr_table_job_node {
    const char *url;
    const char *name;
};
enum dr_table_what {
    DR_TABLE_CREATE,
    DR_TABLE_REBALANCE,
    DR_TABLE_DROP,
    DR_TABLE_EXEC,
    DR_TABLE_GRACE_PERIOD,
    DR_TABLE_ADOPT,
    DR_TABLE_NODE_DOWN,
    DR_TABLE_NODE_UP,
    DR_TABLE_NODE_FAILOVER,
    DR_TABLE_RESHARD,
    DR_TABLE_DISTRIBUTE,
    DR_TABLE_UNDISTRIBUTE,
};
struct dr_table_job {
    enum dr_table_what what;
    const char *table;
    const char *columns, *extra;
    uint32_t shards, rf; /* reshard: 0 for what stays */
    uint32_t node_count; /* create: nodes; rebalance: those to add */
    struct dr_table_job_node *node;
    uint32_t remove_count;
    const char **remove;  /* names */
    uint32_t front_count; /* to add; the survey has them */
    const char *statement, *undo;
    bool has_front_order, is_fronts_first, skips_fronts;
    const char *named; /* the node that goes down, comes up or fails over */
    uint32_t grace_s, fence_ms, give_up_s;
    bool if_exists; /* drop: if_exists; create: if_not_exists */
};

/* For dr_kinds_register. */
extern const struct dr_kind *const dr_tables_kinds[];
