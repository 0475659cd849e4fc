/* SPDX-License-Identifier: Apache-2.0 */
/* Refuses plans for Manticore that the nodes cannot carry out safely. Pure. */
#include <inttypes.h>
#include <string.h>

#include "base/words.h"
#include "data/warning.h"
#include "shard_admin/manticore_command.h"
#include "tables/catalog/record.h"
#include "tables/manticore/copies.h"
#include "tables/plan/manticore_private.h"

constexpr int PORTS_PER_CLUSTER = 2;

const char *manticore_plan_table_of(struct table_plan_planner *p, uint32_t shard)
{
    return table_plan_text(p, "system.%s_s%" PRIu32, p->table, shard);
}

/* Replication replaces a table of the same name. Once a node has the table's notes, all of these
 * names are the table's. */
static enum dr_code check_names(struct table_plan_planner *p, uint32_t node, struct dr_err *err)
{
    const struct table_plan_node *n = &p->node[node];
    bool is_new = p->record == nullptr || n->is_new;
    bool is_claimed = json_object_get(dr_copies_notes(n->manticore, p->table), "uuid") != nullptr;
    if (is_new && dr_record_lists(n->manticore, "tables", p->table)) {
        return dr_fail(err, DR_EXISTS,
                       "node %s has a table %s already; if the node was removed while it was dead, "
                       "run drover cleanup",
                       n->name, p->table);
    }
    for (uint32_t s = 0; s < p->to.shard_count && (is_new || !is_claimed); s++) {
        if ((is_new || !table_plan_holds(&p->from, s, node)) &&
            dr_record_lists(n->manticore, "system_tables", manticore_plan_table_of(p, s))) {
            return dr_fail(err, DR_EXISTS,
                           "node %s has a table %s already; drop it there if nobody needs it",
                           n->name, manticore_plan_table_of(p, s));
        }
    }
    return DR_OK;
}

static enum dr_code check_address(struct table_plan_planner *p, uint32_t node, struct dr_err *err)
{
    const char *address = dr_json_get_string(p->node[node].manticore, "binary");
    bool is_own = address[0] != '\0';
    for (uint32_t n = 0; is_own && n < node; n++) {
        is_own = strcmp(dr_json_get_string(p->node[n].manticore, "binary"), address) != 0;
    }
    return is_own
               ? DR_OK
               : dr_fail(err, DR_REFUSED,
                         "node %s has no address of its own for its peers (\"%s\"); name each "
                         "server once, and check its listener or add ?binary=HOST:9312 to its URL",
                         p->node[node].name, address);
}

static enum dr_code check_node(struct table_plan_planner *p, uint32_t node, struct dr_err *err)
{
    DR_TRY(check_address(p, node, err));
    return check_names(p, node, err);
}

/* --- ports: this predicts the choices of manticore/transfer.c --- */

static const json_t *clusters_of(const struct table_plan_planner *p, uint32_t node)
{
    return json_object_get(p->node[node].manticore, "clusters");
}

static bool has_cluster(const struct table_plan_planner *p, const struct table_plan_nodes *members)
{
    DR_JSON_MEMBERS (name, cluster, clusters_of(p, members->node[0])) {
        bool fits = dr_starts_with(name, DR_MC_CLUSTER_PREFIX) &&
                    dr_json_get_length(cluster, "nodes_view") == members->count;
        for (uint32_t i = 0; fits && i < members->count; i++) {
            fits = json_object_get(clusters_of(p, members->node[i]), name) != nullptr;
        }
        if (fits) {
            return true;
        }
    }
    return false;
}

static bool may_lock(struct table_plan_planner *p, const json_t *shards, uint32_t source)
{
    bool may = true;
    for (size_t i = 0; may && p->record != nullptr && i < json_array_size(shards); i++) {
        may = dr_copies_fit_fence(table_plan_seen(p, manticore_plan_shard_at(shards, i), source),
                                  p->job->fence_ms);
    }
    return may;
}

/* The clusters that a job adds on one node. */
struct added {
    size_t forward;
    size_t unlockable; /* of those: for a set of nodes that has a cluster already */
    size_t back;       /* by a rollback */
};

static void count_way_back(struct table_plan_planner *p, const json_t *shards, struct added *added)
{
    DR_AUTO(json) json_t *groups = manticore_plan_groups(p, shards, manticore_plan_same_origin);
    DR_JSON_EACH (group, groups) {
        const struct manticore_plan_move m =
            manticore_plan_move_of(p, manticore_plan_shard_at(group, 0));
        if (m.from.count > 1 &&
            !(has_cluster(p, &m.from) && may_lock(p, group, m.source.node[0]))) {
            for (uint32_t i = 0; i < m.from.count; i++) {
                added[m.from.node[i]].back++;
            }
        }
    }
}

/* `shards` all go to one set of nodes. */
static void count_set(struct table_plan_planner *p, const json_t *shards, struct added *added)
{
    DR_AUTO(json) json_t *groups = manticore_plan_groups(p, shards, manticore_plan_same_transfer);
    for (size_t g = 0; g < json_array_size(groups); g++) {
        const json_t *group = json_array_get(groups, g);
        const struct manticore_plan_move m =
            manticore_plan_move_of(p, manticore_plan_shard_at(group, 0));
        const bool exists = g > 0 || has_cluster(p, &m.members);
        if (m.members.count > 1 && !(exists && may_lock(p, group, m.source.node[0]))) {
            for (uint32_t i = 0; i < m.members.count; i++) {
                added[m.members.node[i]].forward++;
                added[m.members.node[i]].unlockable += exists;
            }
        }
        count_way_back(p, group, added);
    }
}

static enum dr_code check_node_ports(struct table_plan_planner *p, uint32_t node,
                                     const struct added *added, struct dr_err *err)
{
    const struct table_plan_node *n = &p->node[node];
    size_t ports = (size_t)dr_json_get_integer(n->manticore, "replication_ports");
    size_t clusters = json_object_size(clusters_of(p, node)) + added->forward;
    size_t with_rollback = (clusters + added->back) * PORTS_PER_CLUSTER;
    if (ports > 0 && added->forward > 0 && clusters * PORTS_PER_CLUSTER > ports) {
        return dr_fail(
            err, DR_REFUSED,
            "node %s needs %zu replication ports for %zu clusters and has %zu; widen its "
            "\"listen = HOST:FIRST-LAST:replication\" and restart it%s",
            n->name, clusters * PORTS_PER_CLUSTER, clusters, ports,
            added->unlockable == 0
                ? ""
                : ". Shards that are too large for --write-pause-ms get a cluster of their own");
    }
    if (ports > 0 && added->back > 0 && with_rollback > ports) {
        dr_warn(p->plan->warnings, DR_WARN_ABOUT_UNDO,
                "a rollback may need %zu replication ports on %s, which has %zu", with_rollback,
                n->name, ports);
    }
    return DR_OK;
}

static enum dr_code check_ports(struct table_plan_planner *p, struct dr_err *err)
{
    struct added *added =
        dr_plan_alloc(p->plan, dr_array_bytes((size_t)p->node_count + 1, sizeof *added));
    DR_AUTO(json) json_t *shards = manticore_plan_job_shards(p);
    DR_AUTO(json) json_t *sets = manticore_plan_groups(p, shards, manticore_plan_same_members);
    for (size_t i = 0; i < json_array_size(sets); i++) {
        count_set(p, json_array_get(sets, i), added);
    }
    for (uint32_t n = 0; n < p->node_count; n++) {
        DR_TRY(check_node_ports(p, n, &added[n], err));
    }
    return DR_OK;
}

static void warn_of_updates(struct table_plan_planner *p)
{
    const struct table_plan_node *updating = nullptr;
    bool has_small = false, has_large = false;
    for (uint32_t n = 0; p->record != nullptr && n < p->node_count; n++) {
        updating = dr_copies_takes_updates(p->node[n].manticore) ? &p->node[n] : updating;
    }
    if (updating == nullptr) {
        return;
    }
    DR_AUTO(json) json_t *shards = manticore_plan_job_shards(p);
    DR_AUTO(json) json_t *groups = manticore_plan_groups(p, shards, manticore_plan_same_transfer);
    DR_JSON_EACH (group, groups) {
        const struct manticore_plan_move m =
            manticore_plan_move_of(p, manticore_plan_shard_at(group, 0));
        if (m.members.count > 1) {
            const bool fits = may_lock(p, group, m.source.node[0]);
            has_small = has_small || fits;
            has_large = has_large || !fits;
        }
    }
    if (has_large) {
        dr_warn(p->plan->warnings, DR_WARN_AFFECTS_APPLICATION,
                "%s has run UPDATE statements, and one that sets a string, JSON or "
                "multi-value column can deadlock a shard that is being sent; pause them "
                "until the job ends, or raise --write-pause-ms until this warning is gone",
                updating->name);
    }
    if (has_small) {
        dr_plan_add_scope(p->plan, "writes",
                          "%s has run UPDATE statements, so the whole table refuses writes while "
                          "a shard is sent, within --write-pause-ms",
                          updating->name);
    }
}

enum dr_code manticore_plan_check(struct table_plan_planner *p, struct dr_err *err)
{
    for (uint32_t s = 0; s < p->from.shard_count; s++) {
        uint32_t dead = table_plan_change_of(p, s).dead.count;
        if (2 * dead > p->from.count[s]) {
            return dr_fail(err, DR_REFUSED,
                           "%s: %" PRIu32 " of the %" PRIu32 " holders of shard %" PRIu32
                           " do not answer, and may still have a quorum; bring one back, or run "
                           "drover table node down for each",
                           p->table, dead, p->from.count[s], s);
        }
    }
    for (uint32_t n = 0; n < p->node_count; n++) {
        DR_TRY(p->node[n].is_alive ? check_node(p, n, err) : DR_OK);
    }
    warn_of_updates(p);
    return check_ports(p, err);
}
