/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the state of clusters, restores their quorum, takes shards out and deletes empty ones. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/backoff.h"
#include "base/hash.h"
#include "base/str.h"
#include "base/words.h"
#include "tables/manticore/site_private.h"

constexpr int QUORUM_LOOKS = 20;
constexpr int64_t QUORUM_STEP_MS = 100;

const char *dr_copies_cluster(const json_t *facts, const char *shard)
{
    DR_JSON_MEMBERS (name, cluster, json_object_get(facts, "clusters")) {
        if (dr_record_lists(cluster, "tables", shard)) {
            return name;
        }
    }
    return nullptr;
}

struct site_name site_cluster_of(const struct manticore_site *s, const struct site_node *n,
                                 size_t shard)
{
    struct site_name name = {""};
    const char *found = dr_copies_cluster(n->facts, site_shard(s, shard).text);
    dr_copy_text(name.text, sizeof name.text, found == nullptr ? "" : found);
    return name;
}

const json_t *site_cluster(const struct site_node *n, const char *name)
{
    return json_object_get(json_object_get(n->facts, "clusters"), name);
}

bool site_has_status(const json_t *cluster, const char *status)
{
    return strcmp(dr_json_get_string(cluster, "status"), status) == 0;
}

/* Members are matched by their views, because a node's address there may differ from ours. */
bool site_is_one_component(const json_t *a, const json_t *b)
{
    return site_has_status(a, "primary") && site_has_status(b, "primary") &&
           json_equal(json_object_get(a, "nodes_view"), json_object_get(b, "nodes_view"));
}

bool site_in_one_cluster(const struct manticore_site *s, const struct site_node *a,
                         const struct site_node *b, size_t shard)
{
    const struct site_name name = site_cluster_of(s, a, shard);
    return strcmp(name.text, site_cluster_of(s, b, shard).text) == 0 &&
           site_is_one_component(site_cluster(a, name.text), site_cluster(b, name.text));
}

static bool is_catching_up(const struct manticore_site *s, const struct site_node *n, size_t shard)
{
    const json_t *cluster = site_cluster(n, site_cluster_of(s, n, shard).text);
    return site_has_status(cluster, "primary") &&
           strcmp(dr_json_get_string(cluster, "node_state"), "joining") == 0;
}

enum dr_code site_need_caught_up(const struct manticore_site *s, const struct site_node *n,
                                 size_t shard, struct dr_err *err)
{
    return is_catching_up(s, n, shard)
               ? dr_fail(err, DR_BUSY, "%s is still catching up; try again later", n->name)
               : DR_OK;
}

bool site_in_sync(const struct manticore_site *s, const struct site_node *a,
                  const struct site_node *b, size_t shard)
{
    return site_in_one_cluster(s, a, b, shard) && !is_catching_up(s, a, shard) &&
           !is_catching_up(s, b, shard);
}

enum dr_code site_compare_counts(const struct manticore_site *s, const struct site_set *set,
                                 size_t shard, struct dr_err *err)
{
    for (uint32_t i = 0; i < set->count; i++) {
        for (uint32_t k = 0; k < i; k++) {
            if (site_in_sync(s, set->node[k], set->node[i], shard)) {
                DR_TRY(site_send(set->node[k], err, .verb = DR_MC_COMPARE_COUNTS,
                                 .table = site_shard(s, shard).text,
                                 .node = dr_json_get_string(set->node[i]->facts, "sql")));
                break;
            }
        }
    }
    return DR_OK;
}

bool site_has_all_writes(const json_t *cluster)
{
    const size_t size = (size_t)dr_json_get_integer(cluster, "size");
    return size > 0 && 2 * size >= dr_json_get_length(cluster, "nodes_view");
}

bool site_misses_member(const struct manticore_site *s, const struct site_node *n,
                        const char *cluster)
{
    size_t answering = 0;
    for (size_t i = 0; i < s->node_count; i++) {
        answering += site_cluster(&s->node[i], cluster) != nullptr;
    }
    return answering < dr_json_get_length(site_cluster(n, cluster), "nodes_view");
}

/* --- quorum --- */

/* Whether the members that `n` misses can only be nodes that were declared down. */
static bool misses_only_down_nodes(const struct manticore_site *s, const struct site_node *n,
                                   const char *cluster)
{
    json_int_t members = 0;
    for (size_t i = 0; i < s->node_count; i++) {
        const struct site_node *other = &s->node[i];
        if (other->facts == nullptr && !other->is_down) {
            return false;
        }
        members += !other->is_down && site_cluster(other, cluster) != nullptr;
    }
    return site_has_down(s) &&
           (members == 1 || members == dr_json_get_integer(site_cluster(n, cluster), "size"));
}

enum dr_code site_need_quorum(struct manticore_site *s, struct site_node *n, const char *cluster,
                              struct dr_err *err)
{
    if (site_has_status(site_cluster(n, cluster), "non-primary")) {
        DR_TRY(site_send(
            n, err, .verb = misses_only_down_nodes(s, n, cluster) ? DR_MC_BOOTSTRAP : DR_MC_REVIVE,
            .cluster = cluster));
        for (int i = 0;
             i < QUORUM_LOOKS && site_has_status(site_cluster(n, cluster), "non-primary"); i++) {
            (void)dr_wait_ms(i == 0 ? 0 : QUORUM_STEP_MS, nullptr, nullptr);
            DR_TRY(site_refresh(s, err));
        }
    }
    if (site_has_status(site_cluster(n, cluster), "primary")) {
        return DR_OK;
    }
    return dr_fail(err, DR_BUSY, "cluster %s is not primary on %s; run drover health --recover",
                   cluster, n->name);
}

/* --- leaving --- */

static const char *any_peer(const struct manticore_site *s, const struct site_node *n)
{
    const char *peer = nullptr;
    for (size_t i = 0; i < s->node_count; i++) {
        if (&s->node[i] != n && s->node[i].facts != nullptr) {
            peer = site_binary(&s->node[i]);
        }
    }
    return peer;
}

enum dr_code site_end_cluster(struct manticore_site *s, struct site_node *n,
                              enum dr_manticore_verb verb, const char *cluster, struct dr_err *err)
{
    return site_send(n, err, .verb = verb, .cluster = cluster, .at = any_peer(s, n));
}

/* Waits until `n` has applied what the other members have or, with `is_ahead`, the reverse. */
static enum dr_code await_applied(struct manticore_site *s, struct site_node *n,
                                  const char *cluster, bool is_ahead, struct dr_err *err)
{
    for (size_t i = 0; i < s->node_count; i++) {
        struct site_node *other = &s->node[i];
        if (other != n &&
            site_is_one_component(site_cluster(n, cluster), site_cluster(other, cluster))) {
            DR_TRY(site_send(is_ahead ? other : n, err, .verb = DR_MC_WAIT_APPLIED,
                             .node = dr_json_get_string((is_ahead ? n : other)->facts, "sql")));
        }
    }
    return DR_OK;
}

/* A member aborts if the statement reaches it twice, and one that lags still lists a shard that an
 * earlier try has detached elsewhere. */
enum dr_code site_detach(struct manticore_site *s, struct site_node *n, size_t shard,
                         struct dr_err *err)
{
    const struct site_name cluster = site_cluster_of(s, n, shard);
    if (cluster.text[0] == '\0') {
        return DR_OK;
    }
    if (site_has_status(site_cluster(n, cluster.text), "recovery-required") &&
        misses_only_down_nodes(s, n, cluster.text)) {
        return site_end_cluster(s, n, DR_MC_DELETE_CLUSTER, cluster.text, err);
    }
    DR_TRY(site_need_quorum(s, n, cluster.text, err));
    DR_TRY(await_applied(s, n, cluster.text, false, err));
    DR_TRY(site_send(n, err, .verb = DR_MC_ALTER_DROP, .cluster = cluster.text,
                     .table = site_shard(s, shard).text));
    return await_applied(s, n, cluster.text, true, err);
}

/* Catalogs do not share clusters, because a recovery has to rebuild a cluster as a whole. */
struct site_name site_cluster_prefix(const struct manticore_site *s)
{
    struct site_name name;
    const char *owner = strchr(s->identity.text, '+') != nullptr ? "peers" : s->identity.text;
    (void)snprintf(name.text, sizeof name.text, DR_MC_CLUSTER_PREFIX "%06" PRIx64 "_",
                   dr_fnv1a(DR_FNV_START, owner, strlen(owner)) & 0xffffff);
    return name;
}

static bool is_ours(const struct manticore_site *s, const char *cluster, const json_t *names)
{
    const struct site_name prefix = site_cluster_prefix(s);
    return dr_starts_with(cluster, prefix.text) || dr_json_lists(names, cluster);
}

static bool is_empty(const struct manticore_site *s, const char *cluster)
{
    bool is = true;
    for (size_t i = 0; is && i < s->node_count; i++) {
        is = dr_json_get_length(site_cluster(&s->node[i], cluster), "tables") == 0;
    }
    return is;
}

/* The cluster that `n` was deleting when drover died, else its next empty one, else "". */
static struct site_name next_to_delete(const struct manticore_site *s, const struct site_node *n,
                                       const json_t *names)
{
    struct site_name next = {""};
    dr_copy_text(next.text, sizeof next.text, site_noted(s, n, "deleting"));
    DR_JSON_MEMBERS (name, cluster, json_object_get(n->facts, "clusters")) {
        if (next.text[0] == '\0' && is_ours(s, name, names) && is_empty(s, name)) {
            dr_copy_text(next.text, sizeof next.text, name);
        }
    }
    return next;
}

/* Any node may have the cluster's files, even one whose JOIN failed. Once the cluster is gone, only
 * the note tells that they have yet to be removed. */
static enum dr_code delete_everywhere(struct manticore_site *s, struct site_node *n,
                                      const char *cluster, struct dr_err *err)
{
    /* Such a member may be running, although it counts as down. */
    const bool has_unseen_member =
        site_has_status(site_cluster(n, cluster), "primary") && site_misses_member(s, n, cluster);
    DR_TRY(site_note(s, n, "deleting", cluster, err));
    for (size_t i = 0; i < s->node_count && is_empty(s, cluster); i++) {
        const bool is_seen = s->node[i].facts != nullptr;
        if (is_seen || has_unseen_member) {
            const enum dr_code rc = site_send(
                &s->node[i], is_seen ? err : nullptr, .verb = DR_MC_DELETE_CLUSTER,
                .cluster = cluster, .at = any_peer(s, &s->node[i]), .is_only_empty = true);
            DR_TRY(is_seen ? rc : DR_OK);
        }
    }
    DR_TRY(site_send(n, err, .verb = DR_MC_NOTE, .table = site_notes_table(s->table.text).text,
                     .key = "deleting", .value = ""));
    return site_refresh(s, err);
}

/* A cluster's folder is made by creating and dropping a table of the same name. A failure in
 * between leaves that table. */
static enum dr_code drop_folder_tables(const struct manticore_site *s, struct site_node *n,
                                       struct dr_err *err)
{
    const json_t *tables = json_object_get(n->facts, "tables");
    for (size_t i = 0; i < json_array_size(tables); i++) {
        const char *name = json_string_value(json_array_get(tables, i));
        if (is_ours(s, name, nullptr)) {
            DR_TRY(site_send(n, err, .verb = DR_MC_DROP_TABLE, .table = name));
        }
    }
    return DR_OK;
}

enum dr_code site_prune(struct manticore_site *s, const json_t *names, struct dr_err *err)
{
    DR_TRY(site_refresh(s, err));
    for (size_t i = 0; i < s->node_count; i++) {
        size_t most = json_object_size(json_object_get(s->node[i].facts, "clusters")) + 1;
        DR_TRY(drop_folder_tables(s, &s->node[i], err));
        for (size_t k = 0; k < most; k++) {
            const struct site_name next = next_to_delete(s, &s->node[i], names);
            if (next.text[0] != '\0') {
                DR_TRY(delete_everywhere(s, &s->node[i], next.text, err));
            }
        }
    }
    return DR_OK;
}
