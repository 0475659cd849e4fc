/* SPDX-License-Identifier: Apache-2.0 */
/* The names and addresses in Manticore plans. Texts are in the planner's arena. */
#ifndef DR_TABLES_PLAN_MANTICORE_PRIVATE_H
#define DR_TABLES_PLAN_MANTICORE_PRIVATE_H

#include "tables/plan/plan_private.h"

/* True when each shard has a cluster of its own for its whole life. */
bool mc_has_groups(const struct tp_planner *p);
const char *mc_address(struct tp_planner *p, uint32_t node, bool is_binary);
const char *mc_table_of(struct tp_planner *p, uint32_t shard); /* "system.users_s0" */
const char *mc_cluster_of(struct tp_planner *p, uint32_t shard);
/* The options of the wrapper on `node`: the table that routes to the shards of this layout. */
const char *mc_wrapper_options(struct tp_planner *p, const struct dr_layout_plan *layout,
                               uint32_t node);

#endif
