/* SPDX-License-Identifier: Apache-2.0 */
/* The job of a sharded table. */
#ifndef DR_ENGINE_REQUEST_TABLE_H
#define DR_ENGINE_REQUEST_TABLE_H

#include <stdbool.h>
#include <stdint.h>

enum { DR_TABLE_NODES_PER_JOB_MAX = 256 };
struct dr_table_job_node {
    const char *url;
    const char *name;
};
enum dr_table_what { DR_TABLE_CREATE, DR_TABLE_REBALANCE, DR_TABLE_DROP };
struct dr_table_job {
    enum dr_table_what what;
    const char *table;
    const char *columns, *extra;
    uint32_t shards, rf;
    uint32_t node_count; /* create: nodes; rebalance: those to add */
    struct dr_table_job_node *node;
    uint32_t remove_count;
    const char **remove; /* names */
    uint32_t hold_s, fence_ms, give_up_s;
    bool if_exists; /* drop: if_exists; create: if_not_exists */
};

/* "sqlite", "mysql", "postgres" or "manticore" by a node's URL; NULL: nodes are not of that kind.
 */
const char *dr_table_engine_of(const char *url);
#define DR_REQUEST_TABLE                                                                           \
    union {                                                                                        \
        struct dr_table_job table;                                                                 \
    } u;

#endif
