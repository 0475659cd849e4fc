/* SPDX-License-Identifier: Apache-2.0 */
/* Says how each shard of a table on Manticore moves, and which shards move together. Pure. */
#include <string.h>

#include "base/json_build.h"
#include "tables/plan/manticore_private.h"

static struct table_plan_nodes living(const struct table_plan_planner *p,
                                      const struct dr_layout_plan *l, uint32_t shard)
{
    struct table_plan_nodes set = {};
    for (uint32_t i = 0; shard < l->shard_count && i < l->count[shard]; i++) {
        if (p->node[l->holder[shard][i]].is_alive) {
            set.node[set.count++] = l->holder[shard][i];
        }
    }
    return set;
}

static uint32_t lowest(const struct table_plan_nodes *nodes)
{
    uint32_t node = nodes->node[0];
    for (uint32_t i = 1; i < nodes->count; i++) {
        node = nodes->node[i] < node ? nodes->node[i] : node;
    }
    return node;
}

static bool has_node(const struct table_plan_nodes *nodes, uint32_t node)
{
    bool has = false;
    for (uint32_t i = 0; !has && i < nodes->count; i++) {
        has = nodes->node[i] == node;
    }
    return has;
}

static bool same_nodes(const struct table_plan_nodes *a, const struct table_plan_nodes *b)
{
    bool is_same = a->count == b->count;
    for (uint32_t i = 0; is_same && i < a->count; i++) {
        is_same = has_node(b, a->node[i]);
    }
    return is_same;
}

/* Placement keeps one holder of a shard that has several. A single copy stays in a cluster with its
 * successor until the end. */
struct manticore_plan_move manticore_plan_move_of(const struct table_plan_planner *p,
                                                  uint32_t shard)
{
    struct manticore_plan_move m = {.from = living(p, &p->from, shard),
                                    .to = living(p, &p->to, shard)};
    m.source = (struct table_plan_nodes){1, {m.to.node[0]}};
    m.members = m.to;
    if (p->record != nullptr) {
        const struct table_plan_change c = table_plan_change_of(p, shard);
        m.fresh = c.fresh;
        m.source.node[0] = c.staying.count > 0 ? lowest(&c.staying) : m.from.node[0];
        if (c.staying.count == 0) {
            m.members = (struct table_plan_nodes){2, {m.source.node[0], m.to.node[0]}};
        }
    }
    return m;
}

static bool same_order(const struct table_plan_nodes *a, const struct table_plan_nodes *b)
{
    return a->count == b->count && memcmp(a->node, b->node, a->count * sizeof *a->node) == 0;
}

bool manticore_plan_same_holders(const struct manticore_plan_move *a,
                                 const struct manticore_plan_move *b)
{
    return same_order(&a->from, &b->from) && same_order(&a->to, &b->to);
}

bool manticore_plan_same_origin(const struct manticore_plan_move *a,
                                const struct manticore_plan_move *b)
{
    return same_nodes(&a->from, &b->from) && same_nodes(&a->source, &b->source);
}

bool manticore_plan_same_members(const struct manticore_plan_move *a,
                                 const struct manticore_plan_move *b)
{
    return same_nodes(&a->members, &b->members);
}

bool manticore_plan_same_transfer(const struct manticore_plan_move *a,
                                  const struct manticore_plan_move *b)
{
    return manticore_plan_same_members(a, b) && same_nodes(&a->source, &b->source) &&
           same_nodes(&a->fresh, &b->fresh);
}

json_t *manticore_plan_job_shards(struct table_plan_planner *p)
{
    json_t *shards = json_array();
    for (uint32_t s = 0; s < p->to.shard_count; s++) {
        if (p->job->what != DR_TABLE_REBALANCE || table_plan_is_moved(p, s)) {
            dr_json_push(&shards, json_integer(s));
        }
    }
    p->plan->has_failed |= shards == nullptr;
    return shards;
}

json_t *manticore_plan_groups(struct table_plan_planner *p, const json_t *shards,
                              manticore_plan_alike_fn *are_alike)
{
    json_t *groups = json_array();
    struct manticore_plan_move *first =
        dr_calloc(json_array_size(shards) + 1, sizeof *first); /* of each group */
    bool has_failed = false;
    for (size_t i = 0; !has_failed && i < json_array_size(shards); i++) {
        const size_t count = json_array_size(groups);
        size_t k = 0;
        first[count] = manticore_plan_move_of(p, manticore_plan_shard_at(shards, i));
        while (k < count && !are_alike(&first[k], &first[count])) {
            k++;
        }
        if (k == count) {
            (void)json_array_append_new(groups, json_array());
        }
        has_failed = json_array_append(json_array_get(groups, k), json_array_get(shards, i)) != 0;
    }
    dr_free(first);
    p->plan->has_failed |= has_failed;
    return groups;
}
