/* SPDX-License-Identifier: Apache-2.0 */
/* Refuses plans for Manticore that the nodes cannot carry out safely. Pure. */
#include <inttypes.h>
#include <string.h>

#include "store/manticore_command.h"
#include "tables/manticore/copies.h"
#include "tables/plan/manticore_private.h"
#include "tables/record.h"

enum { PORTS_PER_CLUSTER = 2 };

const char *mc_table_of(struct tp_planner *p, uint32_t shard)
{
    return tp_text(p, "system.%s_s%" PRIu32, p->table, shard);
}

bool mc_same_set(const struct dr_layout_plan *l, uint32_t a, uint32_t b)
{
    bool is_same = l->count[a] == l->count[b];
    for (uint32_t i = 0; is_same && i < l->count[a]; i++) {
        is_same = tp_holds(l, b, l->holder[a][i]);
    }
    return is_same;
}

/* Replication replaces a table of the same name. Once a node has the table's notes, all of these
 * names are the table's. */
static enum dr_code check_names(struct tp_planner *p, uint32_t node, struct dr_err *err)
{
    const struct tp_node *n = &p->node[node];
    bool is_new = p->record == NULL || n->is_new;
    bool is_claimed = json_object_get(dr_copies_notes(n->manticore, p->table), "uuid") != NULL;
    if (is_new && dr_record_lists(n->manticore, "tables", p->table)) {
        return dr_fail(err, DR_EXISTS,
                       "node %s has a table %s already; if the node was removed while it was dead, "
                       "run drover cleanup",
                       n->name, p->table);
    }
    for (uint32_t s = 0; s < p->to.shard_count && (is_new || !is_claimed); s++) {
        if ((is_new || !tp_holds(&p->from, s, node)) &&
            dr_record_lists(n->manticore, "system_tables", mc_table_of(p, s))) {
            return dr_fail(err, DR_EXISTS,
                           "node %s has a table %s already; drop it there if nobody needs it",
                           n->name, mc_table_of(p, s));
        }
    }
    return DR_OK;
}

static enum dr_code check_address(struct tp_planner *p, uint32_t node, struct dr_err *err)
{
    const char *address = dr_record_text(p->node[node].manticore, "binary");
    bool is_own = address[0] != '\0';
    for (uint32_t n = 0; is_own && n < node; n++) {
        is_own = strcmp(dr_record_text(p->node[n].manticore, "binary"), address) != 0;
    }
    return is_own
               ? DR_OK
               : dr_fail(err, DR_REFUSED,
                         "node %s has no address of its own for its peers (\"%s\"); name each "
                         "server once, and check its listener or add ?binary=HOST:9312 to its URL",
                         p->node[node].name, address);
}

/* Whether the node is in a cluster of exactly the shard's future holders. */
static bool has_cluster_for(const struct tp_planner *p, uint32_t node, uint32_t shard)
{
    const char *name;
    json_t *cluster;
    json_object_foreach(json_object_get(p->node[node].manticore, "clusters"), name, cluster)
    {
        bool fits = strncmp(name, DR_MC_CLUSTER_PREFIX, strlen(DR_MC_CLUSTER_PREFIX)) == 0 &&
                    json_array_size(json_object_get(cluster, "nodes_view")) == p->to.count[shard];
        for (uint32_t i = 0; fits && i < p->to.count[shard]; i++) {
            const json_t *facts = p->node[p->to.holder[shard][i]].manticore;
            fits = json_object_get(json_object_get(facts, "clusters"), name) != NULL;
        }
        if (fits) {
            return true;
        }
    }
    return false;
}

/* A single copy is in a cluster of its old and new holder while it moves. */
static bool needs_cluster(const struct tp_planner *p, uint32_t node, uint32_t shard)
{
    if (p->record == NULL ? p->rf == 1 : !tp_is_moved(p, shard)) {
        return false;
    }
    return p->rf == 1 ? tp_holds(&p->to, shard, node) || tp_holds(&p->from, shard, node)
                      : tp_holds(&p->to, shard, node) && !has_cluster_for(p, node, shard);
}

static enum dr_code check_ports(struct tp_planner *p, uint32_t node, struct dr_err *err)
{
    const json_t *facts = p->node[node].manticore;
    size_t ports = (size_t)json_integer_value(json_object_get(facts, "replication_ports"));
    size_t added = 0;
    for (uint32_t s = 0; ports > 0 && s < p->to.shard_count; s++) {
        bool is_new = needs_cluster(p, node, s);
        for (uint32_t k = 0; is_new && k < s; k++) {
            is_new = !mc_same_set(&p->to, s, k) || (p->rf == 1 && !mc_same_set(&p->from, s, k)) ||
                     !needs_cluster(p, node, k);
        }
        added += is_new;
    }
    size_t clusters = added + json_object_size(json_object_get(facts, "clusters"));
    if (added == 0 || clusters * PORTS_PER_CLUSTER <= ports) {
        return DR_OK;
    }
    return dr_fail(err, DR_REFUSED,
                   "node %s needs %zu replication ports for %zu clusters and has %zu; widen its "
                   "\"listen = HOST:FIRST-LAST:replication\" and restart it",
                   p->node[node].name, clusters * PORTS_PER_CLUSTER, clusters, ports);
}

enum dr_code mc_check(struct tp_planner *p, struct dr_err *err)
{
    static enum dr_code (*const checks[])(struct tp_planner *, uint32_t, struct dr_err *) = {
        check_address, check_names, check_ports};
    enum dr_code rc = DR_OK;
    for (uint32_t s = 0; s < p->from.shard_count; s++) {
        uint32_t dead = tp_change_of(p, s).dead.count;
        if (2 * dead > p->from.count[s]) {
            return dr_fail(err, DR_REFUSED,
                           "%s: %" PRIu32 " of the %" PRIu32 " holders of shard %" PRIu32
                           " do not answer, and may still have a quorum; bring one back, or run "
                           "drover table node down for each",
                           p->table, dead, p->from.count[s], s);
        }
    }
    for (uint32_t n = 0; n < p->node_count; n++) {
        for (size_t i = 0;
             rc == DR_OK && p->node[n].is_alive && i < sizeof checks / sizeof checks[0]; i++) {
            rc = checks[i](p, n, err);
        }
    }
    return rc;
}
