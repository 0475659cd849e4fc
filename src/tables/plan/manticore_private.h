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

/* --- manticore_check.c --- */
const char *mc_table_of(struct tp_planner *p, uint32_t shard); /* "system.users_s0" */
/* Whether two shards of a layout have the same holders, in any order. */
bool mc_same_set(const struct dr_layout_plan *l, uint32_t a, uint32_t b);
/* Refuses a plan that could replace somebody else's table, lose rows or run out of ports. */
enum dr_code mc_check(struct tp_planner *p, struct dr_err *err);

#endif
