/* SPDX-License-Identifier: Apache-2.0 */
/* How sharded tables of Manticore are made, moved and dropped. Its replication keeps the copies.
 * With rf 2 and more each shard has a cluster of its own, named like the shard; with rf 1 a shard
 * is in a temporary cluster while it moves. A node gets a copy by joining and gives one up by
 * leaving, so every acknowledged write is in all copies at every moment: a moving shard is never
 * outside its cluster, and only a node that holds the rows adds a table to a cluster.
 *
 * Until MOVE_LEAVE, old and new holders are in one cluster. Going back means publishing the old
 * wrappers, waiting for statements on the new ones, and leaving. */
#include <inttypes.h>

#include "store/manticore_command.h"
#include "tables/plan/manticore_private.h"
#include "tables/record.h"

enum { PORTS_PER_CLUSTER = 2 };

/* The stages of a creation, and of a rebalance or drop. */
enum { MAKE_CLUSTER = 1, MAKE_COPIES, MAKE_ATTACH, MAKE_WRAPPER, MAKE_READY };
enum {
    MOVE_PREPARE = 1, /* survivors go on without dead nodes; temporary clusters */
    MOVE_ATTACH,
    MOVE_JOIN,
    MOVE_COMPARE,
    MOVE_WRAPPER,
    MOVE_SWITCH, /* in the catalog */
    MOVE_HOLD,
    MOVE_COMPARE_AGAIN,
    MOVE_LEAVE, /* the point of no return */
    MOVE_TIDY,
    MOVE_END
};

/* --- commands --- */

#define COMMAND(p, ...)                                                                            \
    dr_plan_json_text((p)->plan, dr_manticore_encode(&(struct dr_manticore_command){__VA_ARGS__}))

/* Two commands in one step. */
static const char *both(struct tp_planner *p, const char *first, const char *second)
{
    return tp_text(p, "%s\n%s", first, second);
}

static const char *on_cluster(struct tp_planner *p, enum dr_manticore_verb verb, uint32_t shard)
{
    return COMMAND(p, .verb = verb, .cluster = mc_cluster_of(p, shard));
}

static const char *join(struct tp_planner *p, uint32_t shard, uint32_t at)
{
    return COMMAND(p, .verb = DR_MC_JOIN_CLUSTER, .cluster = mc_cluster_of(p, shard),
                   .at = mc_address(p, at, true));
}

/* Leaves the cluster and drops this node's copy, provided that `other` keeps one. */
static const char *leave(struct tp_planner *p, uint32_t shard, uint32_t other)
{
    return COMMAND(p, .verb = DR_MC_LEAVE, .cluster = mc_cluster_of(p, shard),
                   .table = mc_table_of(p, shard), .node = mc_address(p, other, false));
}

static const char *compare(struct tp_planner *p, uint32_t shard, uint32_t other)
{
    return COMMAND(p, .verb = DR_MC_SAME_COUNT, .table = mc_table_of(p, shard),
                   .node = mc_address(p, other, false));
}

/* Publishes and waits in one step, so that its undo waits as well: nobody may still write to a copy
 * that is about to leave. */
static const char *publish(struct tp_planner *p, const struct dr_layout_plan *layout, uint32_t node)
{
    return both(p,
                COMMAND(p, .verb = DR_MC_PUBLISH, .table = p->table, .columns = p->columns,
                        .options = mc_wrapper_options(p, layout, node)),
                COMMAND(p, .verb = DR_MC_WAIT_UNUSED, .table = p->table));
}

static const char *withdraw(struct tp_planner *p)
{
    return COMMAND(p, .verb = DR_MC_WITHDRAW, .table = p->table);
}

/* --- steps of several plans --- */

/* Steps that change clusters run, and are undone, one after another: at once they can deadlock the
 * nodes, even if the clusters differ. `last` is the previous such step, or 0. */
static void add_in_turn(struct tp_planner *p, int64_t *last, struct dr_plan_step step)
{
    int64_t added = tp_add_after(p, *last, step);
    if (step.rollback_query != NULL) {
        dr_plan_undo_after(p->plan, *last, added);
    }
    *last = added;
}

static void add_cluster(struct tp_planner *p, int64_t *last, uint32_t stage, uint32_t shard,
                        uint32_t node)
{
    const char *name = p->node[node].name;
    add_in_turn(p, last,
                tp_step(stage, name, on_cluster(p, DR_MC_CREATE_CLUSTER, shard),
                        on_cluster(p, DR_MC_DELETE_CLUSTER, shard),
                        tp_text(p, "make cluster %s on %s", mc_cluster_of(p, shard), name)));
}

static void add_cluster_removal(struct tp_planner *p, int64_t *last, uint32_t stage, uint32_t shard)
{
    add_in_turn(p, last,
                tp_step(stage, p->node[p->to.holder[shard][0]].name,
                        on_cluster(p, DR_MC_DELETE_CLUSTER, shard), NULL,
                        tp_text(p, "remove cluster %s", mc_cluster_of(p, shard))));
}

static void add_attach(struct tp_planner *p, int64_t *last, uint32_t stage, uint32_t shard,
                       uint32_t node)
{
    const char *cluster = mc_cluster_of(p, shard);
    const char *table = mc_table_of(p, shard);
    add_in_turn(p, last,
                tp_step(stage, p->node[node].name,
                        COMMAND(p, .verb = DR_MC_ALTER_ADD, .cluster = cluster, .table = table),
                        COMMAND(p, .verb = DR_MC_ALTER_DROP, .cluster = cluster, .table = table),
                        tp_text(p, "replicate %s in cluster %s", table, cluster)));
}

/* What would be made on these nodes must not exist: nothing on a node says whose it is. */
static enum dr_code check_free(struct tp_planner *p, uint32_t shard, const uint32_t *node,
                               uint32_t count, struct dr_err *err)
{
    const char *table = mc_table_of(p, shard);
    const char *cluster = mc_cluster_of(p, shard);
    for (uint32_t i = 0; i < count; i++) {
        const struct tp_node *n = &p->node[node[i]];
        if (dr_record_lists(n->manticore, "system_tables", table)) {
            return dr_fail(err, DR_EXISTS,
                           "node %s has a table %s already, which drover did not make for this; "
                           "look at it, and drop it there if nobody needs it",
                           n->name, table);
        }
        if (json_object_get(json_object_get(n->manticore, "clusters"), cluster) != NULL) {
            return dr_fail(err, DR_EXISTS,
                           "node %s is in a cluster %s already; if nobody needs it, run "
                           "DELETE CLUSTER %s there",
                           n->name, cluster, cluster);
        }
    }
    return DR_OK;
}

/* How many clusters this plan makes the node create or join. */
static size_t count_new_clusters(const struct tp_planner *p, uint32_t node)
{
    size_t count = 0;
    bool is_create = p->job->what == DR_TABLE_CREATE;
    for (uint32_t s = 0; s < p->to.shard_count; s++) {
        bool held = !is_create && tp_holds(&p->from, s, node);
        bool holds = tp_holds(&p->to, s, node);
        count += mc_has_groups(p) ? holds && !held : !is_create && holds != held;
    }
    return count;
}

static enum dr_code check_ports(const struct tp_planner *p, struct dr_err *err)
{
    for (uint32_t n = 0; n < p->node_count; n++) {
        const json_t *facts = p->node[n].manticore;
        size_t ports = (size_t)json_integer_value(json_object_get(facts, "replication_ports"));
        size_t added = count_new_clusters(p, n);
        size_t clusters = added + json_object_size(json_object_get(facts, "clusters"));
        if (ports > 0 && added > 0 && clusters * PORTS_PER_CLUSTER > ports) {
            return dr_fail(err, DR_REFUSED,
                           "node %s needs %zu replication ports for %zu clusters and has %zu; "
                           "widen its \"listen = HOST:FIRST-LAST:replication\" and restart it",
                           p->node[n].name, clusters * PORTS_PER_CLUSTER, clusters, ports);
        }
    }
    return DR_OK;
}

/* --- create --- */

static enum dr_code check_create(struct tp_planner *p, struct dr_err *err)
{
    enum dr_code rc = DR_OK;
    for (uint32_t n = 0; n < p->node_count; n++) {
        if (dr_record_lists(p->node[n].manticore, "tables", p->table)) {
            return dr_fail(err, DR_EXISTS, "node %s has a table %s already", p->node[n].name,
                           p->table);
        }
    }
    for (uint32_t s = 0; rc == DR_OK && s < p->to.shard_count; s++) {
        rc = check_free(p, s, p->to.holder[s], p->to.count[s], err);
    }
    return rc == DR_OK ? check_ports(p, err) : rc;
}

/* The lowest holder makes the cluster and the table; the others join it. */
static uint32_t founder_of(const struct tp_planner *p, uint32_t shard)
{
    uint32_t lowest = p->to.holder[shard][0];
    for (uint32_t i = 1; i < p->to.count[shard]; i++) {
        lowest = p->to.holder[shard][i] < lowest ? p->to.holder[shard][i] : lowest;
    }
    return lowest;
}

static void add_copies(struct tp_planner *p, int64_t *last, uint32_t shard)
{
    uint32_t founder = founder_of(p, shard);
    const char *cluster = mc_cluster_of(p, shard);
    const char *table = mc_table_of(p, shard);
    const char *undo =
        COMMAND(p, .verb = DR_MC_LEAVE, .cluster = cluster, .table = table, .is_only_empty = true);
    for (uint32_t n = founder + 1; n < p->node_count; n++) {
        const char *node = p->node[n].name;
        if (tp_holds(&p->to, shard, n)) {
            add_in_turn(p, last,
                        tp_step(MAKE_COPIES, node, join(p, shard, founder), undo,
                                tp_text(p, "join cluster %s on %s", cluster, node)));
        }
    }
    tp_add_command(p, MAKE_COPIES, p->node[founder].name,
                   COMMAND(p, .verb = DR_MC_CREATE_TABLE, .table = table, .columns = p->columns,
                           .options = p->extra),
                   COMMAND(p, .verb = DR_MC_DROP_SHARD, .table = table, .is_only_empty = true),
                   tp_text(p, "make %s on %s", table, p->node[founder].name));
}

static enum dr_code plan_create(struct tp_planner *p, struct dr_err *err)
{
    int64_t last = 0;
    enum dr_code rc = check_create(p, err);
    if (rc != DR_OK) {
        return rc;
    }
    tp_add_first(p);
    for (uint32_t s = 0; mc_has_groups(p) && s < p->to.shard_count; s++) {
        add_cluster(p, &last, MAKE_CLUSTER, s, founder_of(p, s));
    }
    for (uint32_t s = 0; s < p->to.shard_count; s++) {
        add_copies(p, &last, s);
    }
    for (uint32_t s = 0; mc_has_groups(p) && s < p->to.shard_count; s++) {
        add_attach(p, &last, MAKE_ATTACH, s, founder_of(p, s));
    }
    for (uint32_t n = 0; n < p->node_count; n++) {
        tp_add_command(p, MAKE_WRAPPER, p->node[n].name,
                       COMMAND(p, .verb = DR_MC_CREATE_WRAPPER, .table = p->table,
                               .columns = p->columns, .options = mc_wrapper_options(p, &p->to, n)),
                       COMMAND(p, .verb = DR_MC_WITHDRAW, .table = p->table, .is_only_empty = true),
                       tp_text(p, "publish %s on %s", p->table, p->node[n].name));
    }
    tp_add_last(p, MAKE_READY);
    return DR_OK;
}

/* --- rebalance --- */

/* One shard on its way. */
struct move {
    uint32_t shard;
    struct tp_change change;
    uint32_t source; /* a holder that stays, else the first that answers: it has every row */
    uint32_t keeper; /* the first holder afterwards */
    const char *table, *cluster;
    int64_t *last; /* for add_in_turn, shared by the moves of a stage */
};

static uint32_t source_of(const struct tp_planner *p, uint32_t shard)
{
    for (uint32_t i = 0; i < p->from.count[shard]; i++) {
        if (tp_holds(&p->to, shard, p->from.holder[shard][i])) {
            return p->from.holder[shard][i];
        }
    }
    return tp_first_alive(p, shard);
}

static void for_each_move(struct tp_planner *p,
                          void (*add)(struct tp_planner *p, const struct move *m))
{
    int64_t last = 0;
    for (uint32_t s = 0; s < p->to.shard_count; s++) {
        if (tp_is_moved(p, s)) {
            const struct move m = {.shard = s,
                                   .change = tp_change_of(p, s),
                                   .source = source_of(p, s),
                                   .keeper = p->to.holder[s][0],
                                   .table = mc_table_of(p, s),
                                   .cluster = mc_cluster_of(p, s),
                                   .last = &last};
            add(p, &m);
        }
    }
}

/* Survivors may be told to go on alone only where the silent nodes cannot be going on themselves:
 * half of the members, or fewer, have no quorum. */
static enum dr_code check_move(struct tp_planner *p, uint32_t shard, const struct tp_change *c,
                               struct dr_err *err)
{
    if (2 * c->dead.count > p->from.count[shard]) {
        return dr_fail(err, DR_REFUSED,
                       "%s: %" PRIu32 " of %" PRIu32 " nodes that hold shard %" PRIu32
                       " do not answer; they could be at work together elsewhere, and to go on "
                       "without them could make two truths; bring one of them back first",
                       p->table, c->dead.count, p->from.count[shard], shard);
    }
    return check_free(p, shard, c->fresh.node, c->fresh.count, err);
}

/* Lets the survivors go on without dead members, whether or not they have noticed the loss. */
static void add_survivors(struct tp_planner *p, const struct move *m)
{
    for (uint32_t i = 0; i < m->change.dead.count; i++) {
        uint32_t dead = m->change.dead.node[i];
        const char *wait = COMMAND(p, .verb = DR_MC_WAIT_SYNCED, .cluster = m->cluster, .size = 1,
                                   .without = mc_address(p, dead, true));
        tp_add_command(
            p, MOVE_PREPARE, p->node[m->source].name,
            both(p, on_cluster(p, DR_MC_BOOTSTRAP, m->shard), wait), DR_PLAN_UNDO_NOTHING,
            tp_text(p, "let cluster %s go on without %s", m->cluster, p->node[dead].name));
    }
}

static void add_temporary_cluster(struct tp_planner *p, const struct move *m)
{
    if (m->change.fresh.count > 0) {
        add_cluster(p, m->last, MOVE_PREPARE, m->shard, m->source);
    }
}

static void add_temporary_attach(struct tp_planner *p, const struct move *m)
{
    if (m->change.fresh.count > 0) {
        add_attach(p, m->last, MOVE_ATTACH, m->shard, m->source);
    }
}

static void add_joins(struct tp_planner *p, const struct move *m)
{
    for (uint32_t i = 0; i < m->change.fresh.count; i++) {
        const char *node = p->node[m->change.fresh.node[i]].name;
        add_in_turn(p, m->last,
                    tp_step(MOVE_JOIN, node, join(p, m->shard, m->source),
                            leave(p, m->shard, m->source),
                            tp_text(p, "copy %s from %s to %s by joining cluster %s", m->table,
                                    p->node[m->source].name, node, m->cluster)));
    }
}

static void add_compares(struct tp_planner *p, const struct move *m)
{
    const char *wait = COMMAND(p, .verb = DR_MC_WAIT_SYNCED, .cluster = m->cluster, .size = 2);
    for (uint32_t i = 0; i < m->change.fresh.count; i++) {
        const char *node = p->node[m->change.fresh.node[i]].name;
        tp_add_command(
            p, MOVE_COMPARE, node, both(p, wait, compare(p, m->shard, m->source)),
            DR_PLAN_UNDO_NOTHING,
            tp_text(p, "compare %s on %s with %s", m->table, node, p->node[m->source].name));
    }
}

/* The old wrapper of a dead node goes when the node is back. */
static void add_wrappers(struct tp_planner *p)
{
    for (uint32_t n = 0; n < p->node_count; n++) {
        const struct tp_node *node = &p->node[n];
        if (node->is_alive) {
            tp_add_command(p, MOVE_WRAPPER, node->name, publish(p, &p->to, n),
                           node->is_new ? withdraw(p) : publish(p, &p->from, n),
                           tp_text(p, "publish the new layout of %s on %s", p->table, node->name));
        }
    }
}

static const char *switch_entry(struct tp_planner *p, uint32_t shard,
                                const struct dr_layout_plan *from, const struct dr_layout_plan *to)
{
    return tp_entry(p, "table_switch",
                    json_pack("{s:i,s:o,s:o}", "shard", (int)shard, "from",
                              tp_holders_json(p, from, shard), "to",
                              tp_holders_json(p, to, shard)));
}

static void add_switch(struct tp_planner *p, const struct move *m)
{
    tp_add_command(p, MOVE_SWITCH, DR_TABLE_CATALOG_NODE,
                   switch_entry(p, m->shard, &p->from, &p->to),
                   switch_entry(p, m->shard, &p->to, &p->from),
                   tp_text(p, "switch shard %" PRIu32 " over", m->shard));
}

static void add_last_compares(struct tp_planner *p, const struct move *m)
{
    for (uint32_t i = 0; i < m->change.leaving.count; i++) {
        const char *node = p->node[m->change.leaving.node[i]].name;
        tp_add_command(p, MOVE_COMPARE_AGAIN, node, compare(p, m->shard, m->keeper),
                       DR_PLAN_UNDO_NOTHING,
                       tp_text(p, "compare %s on %s with %s once more", m->table, node,
                               p->node[m->keeper].name));
    }
}

static void add_leaves(struct tp_planner *p, const struct move *m)
{
    for (uint32_t i = 0; i < m->change.leaving.count; i++) {
        const char *node = p->node[m->change.leaving.node[i]].name;
        add_in_turn(p, m->last,
                    tp_step(MOVE_LEAVE, node, leave(p, m->shard, m->keeper), NULL,
                            tp_text(p, "drop %s on %s, which %s has", m->table, node,
                                    p->node[m->keeper].name)));
    }
}

static void add_tidy(struct tp_planner *p, const struct move *m)
{
    if (!mc_has_groups(p)) {
        add_cluster_removal(p, m->last, MOVE_TIDY, m->shard);
        return;
    }
    for (uint32_t i = 0; i < m->change.dead.count; i++) {
        uint32_t dead = m->change.dead.node[i];
        add_in_turn(p, m->last,
                    tp_step(MOVE_TIDY, p->node[m->keeper].name,
                            on_cluster(p, DR_MC_ALTER_UPDATE, m->shard), NULL,
                            tp_text(p, "forget %s in cluster %s", p->node[dead].name, m->cluster)));
        tp_add_give_up(p, MOVE_TIDY, m->shard, dead,
                       both(p, withdraw(p), leave(p, m->shard, m->keeper)));
    }
}

static enum dr_code plan_rebalance(struct tp_planner *p, struct dr_err *err)
{
    bool has_replaced = false; /* a copy to hold; that of a dead node is out of reach anyway */
    for (uint32_t s = 0; s < p->to.shard_count; s++) {
        const struct tp_change c = tp_change_of(p, s);
        enum dr_code rc = check_move(p, s, &c, err);
        if (rc != DR_OK) {
            return rc;
        }
        has_replaced |= c.leaving.count > 0;
    }
    enum dr_code rc = check_ports(p, err);
    if (rc != DR_OK) {
        return rc;
    }
    tp_add_first(p);
    if (mc_has_groups(p)) {
        for_each_move(p, add_survivors);
    } else {
        for_each_move(p, add_temporary_cluster);
        for_each_move(p, add_temporary_attach);
    }
    for_each_move(p, add_joins);
    for_each_move(p, add_compares);
    add_wrappers(p);
    for_each_move(p, add_switch);
    if (has_replaced) {
        tp_add_hold(p, MOVE_HOLD, "hold the replaced copies");
    }
    for_each_move(p, add_last_compares);
    for_each_move(p, add_leaves);
    for_each_move(p, add_tidy);
    for (uint32_t n = 0; n < p->node_count; n++) {
        if (p->node[n].is_leaving && p->node[n].is_alive) {
            tp_add_command(p, MOVE_TIDY, p->node[n].name, withdraw(p), NULL,
                           tp_text(p, "withdraw %s on %s", p->table, p->node[n].name));
        }
    }
    tp_add_last(p, MOVE_END);
    return DR_OK;
}

/* --- drop --- */

static void plan_drop(struct tp_planner *p)
{
    int64_t last = 0;
    tp_add_first(p);
    for (uint32_t n = 0; n < p->node_count; n++) {
        tp_add_command(p, MOVE_WRAPPER, p->node[n].name, withdraw(p), publish(p, &p->from, n),
                       tp_text(p, "take %s on %s out of use", p->table, p->node[n].name));
    }
    tp_add_hold(p, MOVE_HOLD, "hold the tables");
    for (uint32_t s = 0; mc_has_groups(p) && s < p->from.shard_count; s++) {
        add_cluster_removal(p, &last, MOVE_LEAVE, s);
    }
    for (uint32_t s = 0; s < p->from.shard_count; s++) {
        const char *drop = COMMAND(p, .verb = DR_MC_DROP_SHARD, .table = mc_table_of(p, s));
        if (mc_has_groups(p)) { /* a node that was away has to delete the cluster for itself */
            drop = both(p, on_cluster(p, DR_MC_DELETE_CLUSTER, s), drop);
        }
        for (uint32_t i = 0; i < p->from.count[s]; i++) {
            const char *node = p->node[p->from.holder[s][i]].name;
            add_in_turn(
                p, &last,
                tp_step(MOVE_TIDY, node, drop, NULL,
                        tp_text(p, "drop %s on %s with its rows", mc_table_of(p, s), node)));
        }
    }
    tp_add_last(p, MOVE_END);
}

const struct tp_engine tp_manticore = {
    .create = plan_create, .rebalance = plan_rebalance, .drop = plan_drop};
