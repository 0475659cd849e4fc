/* SPDX-License-Identifier: Apache-2.0 */
/* What the planners of tables on Manticore share, and what admin.c calls. */
#ifndef DR_TABLES_PLAN_MANTICORE_PRIVATE_H
#define DR_TABLES_PLAN_MANTICORE_PRIVATE_H

#include "tables/plan/plan_private.h"

/* --- manticore.c --- */
enum dr_code mc_plan_exec(struct tp_planner *p, struct dr_err *err);
void mc_plan_adopt(struct tp_planner *p);
void mc_plan_down(struct tp_planner *p, uint32_t node);
/* Comes after mc_plan_down for all tables, because they share clusters. */
void mc_plan_survivors(struct tp_planner *p, uint32_t node);
void mc_plan_up(struct tp_planner *p, uint32_t node);

/* --- manticore_group.c --- */

/* What happens to one shard, without dead nodes. */
struct mc_move {
    struct tp_nodes from, to, fresh;
    struct tp_nodes source;  /* one node: a holder that stays, if there is one */
    struct tp_nodes members; /* of the cluster that makes the new copies */
};
struct mc_move mc_move_of(const struct tp_planner *p, uint32_t shard);

typedef bool mc_alike_fn(const struct mc_move *a, const struct mc_move *b);
mc_alike_fn mc_same_holders; /* before and after, in the order that the catalog has */
mc_alike_fn mc_same_origin;  /* they leave one set of nodes, and return to it together */
mc_alike_fn mc_same_members;
mc_alike_fn mc_same_transfer; /* one JOIN can carry both */

/* Both return a list that the caller releases. A lack of memory is noted in the plan. */
json_t *mc_job_shards(struct tp_planner *p); /* the numbers of the shards that the job changes */
json_t *mc_groups(struct tp_planner *p, const json_t *shards, mc_alike_fn *are_alike);
static inline uint32_t mc_shard_at(const json_t *shards, size_t i)
{
    return (uint32_t)json_integer_value(json_array_get(shards, i));
}

/* --- manticore_check.c --- */
const char *mc_table_of(struct tp_planner *p, uint32_t shard); /* "system.users_s0" */
/* Refuses a plan that could replace somebody else's table, lose rows or run out of ports. */
enum dr_code mc_check(struct tp_planner *p, struct dr_err *err);

#endif
