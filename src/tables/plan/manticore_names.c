/* SPDX-License-Identifier: Apache-2.0 */
/* What Manticore plans call nodes, shards and clusters, and how a wrapper lists the shards. */
#include <ctype.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/hash.h"
#include "base/url.h"
#include "tables/plan/manticore_private.h"

enum { BINARY_PORT = 9312, TEMP_HEX_OF_OPERATION = 5, CLUSTER_BYTES_MAX = 32 };

bool mc_has_groups(const struct tp_planner *p)
{
    return p->rf > 1;
}

/* --- names and addresses --- */

/* Is this the address of a node that answers? */
static bool is_of_living(const struct tp_planner *p, const char *address)
{
    for (uint32_t n = 0; n < p->node_count; n++) {
        const char *seen = json_string_value(json_object_get(p->node[n].manticore, "binary"));
        if (p->node[n].is_alive && seen != NULL && strcmp(seen, address) == 0) {
            return true;
        }
    }
    return false;
}

/* The one address in a cluster's member list that no living node has. NULL: none, or several. */
static const char *stranger_of(const struct tp_planner *p, const json_t *cluster, const char *list)
{
    const char *found = NULL;
    size_t i;
    json_t *one;
    json_array_foreach(json_object_get(cluster, list), i, one)
    {
        const char *address = json_string_value(one);
        if (address == NULL || is_of_living(p, address)) {
            continue;
        }
        if (found != NULL) {
            return NULL;
        }
        found = address;
    }
    return found;
}

/* How the members of a dead node's clusters call it: those where it is the only dead one. */
static const char *address_by_peers(struct tp_planner *p, uint32_t dead)
{
    const struct dr_layout_plan *now = &p->from;
    for (uint32_t s = 0; mc_has_groups(p) && s < now->shard_count; s++) {
        const char *name = mc_cluster_of(p, s);
        uint32_t dead_count = 0;
        for (uint32_t i = 0; i < now->count[s]; i++) {
            dead_count += !p->node[now->holder[s][i]].is_alive;
        }
        bool is_told = dead_count == 1 && tp_holds(now, s, dead);
        for (uint32_t i = 0; is_told && i < now->count[s]; i++) {
            const struct tp_node *peer = &p->node[now->holder[s][i]];
            const json_t *cluster =
                json_object_get(json_object_get(peer->manticore, "clusters"), name);
            const char *found = stranger_of(p, cluster, "nodes_view");
            found = found == NULL ? stranger_of(p, cluster, "nodes_set") : found;
            if (found != NULL) {
                return found;
            }
        }
    }
    return NULL;
}

/* "host:9306" and "host:9312" of a node; of a dead one as far as its URL and its peers tell. */
const char *mc_address(struct tp_planner *p, uint32_t node, bool is_binary)
{
    const struct tp_node *n = &p->node[node];
    const char *seen =
        json_string_value(json_object_get(n->manticore, is_binary ? "binary" : "sql"));
    if (seen != NULL && seen[0] != '\0') {
        return seen;
    }
    const char *said = strstr(n->url, "binary=");
    if (is_binary && said != NULL) {
        said += strlen("binary=");
        return tp_text(p, "%.*s", (int)strcspn(said, "&"), said);
    }
    const char *told = is_binary && !p->node[node].is_alive ? address_by_peers(p, node) : NULL;
    if (told != NULL) {
        return told;
    }
    struct dr_url_part address = dr_url_split(n->url, true).hosts;
    if (!is_binary) {
        return tp_text(p, "%.*s", (int)address.len, address.at);
    }
    struct dr_url_part host = dr_url_next(&address, ':');
    return tp_text(p, "%.*s:%d", (int)host.len, host.at, BINARY_PORT);
}

/* Nodes keep names in lower case, but do not convert those that a wrapper lists. */
static const char *lower_case(struct tp_planner *p, const char *name)
{
    struct dr_str out;
    dr_str_init(&out);
    for (; *name != '\0'; name++) {
        dr_str_addc(&out, (char)tolower((unsigned char)*name));
    }
    return dr_plan_take_text(p->plan, &out);
}

/* Named like the shard, shortened with a hash where needed. An existing cluster keeps its name. */
static const char *lasting_cluster(struct tp_planner *p, uint32_t shard)
{
    const char *name = tp_shard_name(p, shard);
    for (uint32_t n = 0; n < p->node_count; n++) {
        if (json_object_get(json_object_get(p->node[n].manticore, "clusters"), name) != NULL) {
            return name;
        }
    }
    name = lower_case(p, name);
    if (strlen(name) <= CLUSTER_BYTES_MAX) {
        return name;
    }
    return tp_text(p, "%.17s_%08" PRIx32 "_s%" PRIu32, name,
                   (uint32_t)dr_fnv1a(DR_FNV_START, name, strlen(name)), shard);
}

const char *mc_table_of(struct tp_planner *p, uint32_t shard)
{
    return tp_text(p, "system.%s_s%" PRIu32, lower_case(p, p->table), shard);
}

/* The shard's own cluster, or, with rf 1, that of this move. The temporary name tells the second it
 * was made in, and the table if there is room. */
const char *mc_cluster_of(struct tp_planner *p, uint32_t shard)
{
    char hex[TEMP_HEX_OF_OPERATION + 1] = "00000";
    size_t n = 0;
    if (mc_has_groups(p)) {
        return lasting_cluster(p, shard);
    }
    for (const char *c = p->operation; *c != '\0' && n < TEMP_HEX_OF_OPERATION; c++) {
        if (isxdigit((unsigned char)*c)) {
            hex[n++] = (char)tolower((unsigned char)*c);
        }
    }
    const char *tail =
        tp_text(p, "s%" PRIu32 "_%08" PRIx32 "%s", shard, (uint32_t)(p->now / 1000), hex);
    const char *name = tp_text(p, "temp_move_%s_%s", lower_case(p, p->table), tail);
    return strlen(name) <= CLUSTER_BYTES_MAX ? name : tp_text(p, "temp_move_%s", tail);
}

/* --- the wrapper --- */
static int compare_texts(const void *a, const void *b)
{
    return strcmp(*(const char *const *)a, *(const char *const *)b);
}

/* agent='a:9312:system.t_s0|b:9312:system.t_s0[...]' or, with one copy here, local='system.t_s0' */
static const char *clause(struct tp_planner *p, const struct dr_layout_plan *layout, uint32_t shard,
                          uint32_t node)
{
    struct dr_str out;
    const char *table = mc_table_of(p, shard);
    dr_str_init(&out);
    if (!mc_has_groups(p) && layout->count[shard] == 1 && layout->holder[shard][0] == node) {
        dr_str_addf(&out, "local='%s'", table);
    } else {
        dr_str_add(&out, "agent='");
        for (uint32_t n = 0, seen = 0; n < p->node_count; n++) {
            const char *at = tp_holds(layout, shard, n) ? mc_address(p, n, true) : NULL;
            if (at != NULL) {
                dr_str_addf(&out, "%s%s:%s", seen++ > 0 ? "|" : "", at, table);
            }
        }
        dr_str_addf(&out, "%s'", mc_has_groups(p) ? "[retry_count=2,ha_strategy=nodeads]" : "");
    }
    return dr_plan_take_text(p->plan, &out);
}

/* Every wrapper lists every shard: one left out would route ids to other shards. */
const char *mc_wrapper_options(struct tp_planner *p, const struct dr_layout_plan *layout,
                               uint32_t node)
{
    struct dr_str out;
    const char **list = dr_plan_alloc(p->plan, layout->shard_count * sizeof *list);
    if (list == NULL) {
        p->plan->is_short = true;
        return "";
    }
    for (uint32_t s = 0; s < layout->shard_count; s++) {
        list[s] = clause(p, layout, s, node);
    }
    qsort(list, layout->shard_count, sizeof *list, compare_texts);
    dr_str_init(&out);
    dr_str_add(&out, "type='shard'");
    for (uint32_t s = 0; s < layout->shard_count; s++) {
        dr_str_addf(&out, " %s", list[s]);
    }
    dr_str_addf(&out, "%s%s", p->extra[0] == '\0' ? "" : " ", p->extra);
    return dr_plan_take_text(p->plan, &out);
}
