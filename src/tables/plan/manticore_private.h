/* SPDX-License-Identifier: Apache-2.0 */
/* What the planners of tables on Manticore share, and what admin.c calls. */
#pragma once

#include "tables/plan/plan_private.h"

/* --- manticore.c --- */
enum dr_code manticore_plan_exec(struct table_plan_planner *p, struct dr_err *err);
void manticore_plan_adopt(struct table_plan_planner *p);
void manticore_plan_down(struct table_plan_planner *p, uint32_t node);
/* Comes after manticore_plan_down for all tables, because they share clusters. */
void manticore_plan_survivors(struct table_plan_planner *p, uint32_t node);
void manticore_plan_up(struct table_plan_planner *p, uint32_t node);

/* --- manticore_group.c --- */

/* What happens to one shard, without dead nodes. */
struct manticore_plan_move {
    struct table_plan_nodes from, to, fresh;
    struct table_plan_nodes source;  /* one node: a holder that stays, if there is one */
    struct table_plan_nodes members; /* of the cluster that makes the new copies */
};
struct manticore_plan_move manticore_plan_move_of(const struct table_plan_planner *p,
                                                  uint32_t shard);

typedef bool manticore_plan_alike_fn(const struct manticore_plan_move *a,
                                     const struct manticore_plan_move *b);
manticore_plan_alike_fn
    manticore_plan_same_holders; /* before and after, in the order that the catalog has */
manticore_plan_alike_fn
    manticore_plan_same_origin; /* they leave one set of nodes, and return to it together */
manticore_plan_alike_fn manticore_plan_same_members;
manticore_plan_alike_fn manticore_plan_same_transfer; /* one JOIN can carry both */

/* Both return a list that the caller releases. A failure is noted in the plan. */
json_t *manticore_plan_job_shards(
    struct table_plan_planner *p); /* the numbers of the shards that the job changes */
json_t *manticore_plan_groups(struct table_plan_planner *p, const json_t *shards,
                              manticore_plan_alike_fn *are_alike);
static inline uint32_t manticore_plan_shard_at(const json_t *shards, size_t i)
{
    return (uint32_t)json_integer_value(json_array_get(shards, i));
}

/* --- manticore_check.c --- */
const char *manticore_plan_table_of(struct table_plan_planner *p,
                                    uint32_t shard); /* "system.users_s0" */
/* Refuses a plan that could replace somebody else's table, lose rows or run out of ports. */
enum dr_code manticore_plan_check(struct table_plan_planner *p, struct dr_err *err);
