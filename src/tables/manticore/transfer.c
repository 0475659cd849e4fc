/* SPDX-License-Identifier: Apache-2.0 */
/* Puts shards into a replication cluster of their set of nodes.
 *
 * A JOIN misses no write, but it needs a cluster that has only these shards. To enter a cluster
 * that has other members already, a shard must be locked while it is sent. Shards that are too
 * large for that get an additional cluster.
 *
 * An UPDATE is safe with neither: it skips a locked shard without an error, and can deadlock one
 * that a JOIN is sending. So where nodes run UPDATEs, the members join first, and the whole table
 * refuses writes while each shard is sent.
 *
 * Manticore keeps a receiver's old RAM chunk beside the files that it sends. So a receiver's old
 * copy is dropped first, at the last moment. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/hash.h"
#include "tables/command.h"
#include "tables/manticore/site_private.h"

constexpr int CLUSTERS_PER_SET_MAX = 32;
constexpr int64_t SENT_ROWS_PER_MS = 50; /* cautious estimates of the speed of ALTER CLUSTER ADD */
constexpr int64_t SENT_BYTES_PER_MS = 20000;

struct transfer {
    struct manticore_site *site;
    const json_t *shards;
    struct site_node *source;
    const struct site_set *members;
    uint64_t fence_ms;
};

static struct site_name name_of_set(const struct transfer *t, unsigned number)
{
    struct site_name name;
    uint64_t sum = 0; /* the same in any order */
    for (uint32_t i = 0; i < t->members->count; i++) {
        const char *address = site_binary(t->members->node[i]);
        uint64_t hash = dr_fnv1a(DR_FNV_START, address, strlen(address));
        sum += (hash ^ (hash >> 29)) * (hash | 1);
    }
    (void)snprintf(name.text, sizeof name.text, "%.14s%012" PRIx64 "_%u",
                   site_cluster_prefix(t->site).text, sum >> 16, number);
    return name;
}

/* How many of the members are in the cluster with the source; 0 if anybody else is. */
static uint32_t count_joined(const struct transfer *t, const char *name)
{
    const json_t *cluster = site_cluster(t->source, name);
    uint32_t joined = 0;
    for (uint32_t i = 0; i < t->members->count; i++) {
        joined += site_is_one_component(cluster, site_cluster(t->members->node[i], name));
    }
    return joined == dr_json_get_length(cluster, "nodes_view") ? joined : 0;
}

static bool is_placed(const struct transfer *t, size_t shard)
{
    return count_joined(t, site_cluster_of(t->site, t->source, shard).text) == t->members->count;
}

bool dr_copies_fit_fence(const json_t *size, uint64_t fence_ms)
{
    const json_int_t ms = (json_int_t)fence_ms;
    return fence_ms > DR_TABLE_FENCE_MS_MIN &&
           dr_json_get_integer(size, "rows") / SENT_ROWS_PER_MS <= ms &&
           dr_json_get_integer(size, "bytes") / SENT_BYTES_PER_MS <= ms;
}

bool dr_copies_takes_updates(const json_t *facts)
{
    return dr_json_get_flag(facts, "takes_updates");
}

static bool has_updates(const struct manticore_site *s)
{
    bool has = false;
    for (size_t i = 0; i < s->node_count; i++) {
        has = has || dr_copies_takes_updates(s->node[i].facts);
    }
    return has && !site_is_in_state(s, "making");
}

static enum dr_code may_lock(const struct transfer *t, bool *out, struct dr_err *err)
{
    enum dr_code rc = DR_OK;
    *out = true;
    if (site_is_in_state(t->site, "making")) {
        return DR_OK; /* no wrapper exists yet */
    }
    for (size_t i = 0; rc == DR_OK && *out && i < json_array_size(t->shards); i++) {
        DR_AUTO(json) json_t *size = nullptr;
        size_t shard = site_number_at(t->shards, i);
        if (!is_placed(t, shard)) {
            rc = site_ask(t->source, "size_of", site_shard(t->site, shard).text, &size, err);
            *out = dr_copies_fit_fence(size, t->fence_ms);
        }
    }
    return rc;
}

/* Whether the cluster is still being built for these shards, or does not exist. */
static bool is_free(const struct transfer *t, const char *name)
{
    uint32_t knowing = 0;
    size_t ours = 0;
    for (uint32_t i = 0; i < t->members->count; i++) {
        knowing += site_cluster(t->members->node[i], name) != nullptr;
    }
    for (size_t i = 0; i < json_array_size(t->shards); i++) {
        ours += strcmp(site_cluster_of(t->site, t->source, site_number_at(t->shards, i)).text,
                       name) == 0;
    }
    return knowing == count_joined(t, name) &&
           ours == dr_json_get_length(site_cluster(t->source, name), "tables") &&
           (knowing < 2 || ours == json_array_size(t->shards));
}

/* The set's first cluster, or a further one for shards that are too large for the fence. */
static enum dr_code choose_cluster(const struct transfer *t, struct site_name *out,
                                   struct dr_err *err)
{
    for (unsigned number = 0; number < CLUSTERS_PER_SET_MAX; number++) {
        enum dr_code rc = DR_OK;
        *out = name_of_set(t, number);
        const json_t *known = site_cluster(t->source, out->text);
        if (site_has_status(known, "recovery-required") &&
            dr_json_get_length(known, "tables") == 0) {
            continue; /* no recovery sees it, and the operation's last step deletes it */
        }
        if (known != nullptr) {
            rc = site_need_quorum(t->site, t->source, out->text, err);
        }
        bool is_usable = is_free(t, out->text);
        DR_TRY(rc);
        if (!is_usable && count_joined(t, out->text) == t->members->count) {
            DR_TRY(may_lock(t, &is_usable, err));
        } else if (!is_usable && count_joined(t, out->text) == 0 &&
                   site_cluster(t->source, out->text) != nullptr) {
            return dr_fail(err, DR_BUSY, "the members of cluster %s are changing", out->text);
        }
        if (is_usable) {
            return DR_OK;
        }
    }
    return dr_fail(err, DR_REFUSED,
                   "these nodes share %d clusters already; use a longer --write-pause-ms",
                   CLUSTERS_PER_SET_MAX);
}

/* `cluster` is "" for a shard that stays alone. */
static bool has_to_move(const struct transfer *t, size_t shard, const char *cluster)
{
    return strcmp(site_cluster_of(t->site, t->source, shard).text, cluster) != 0 &&
           (cluster[0] == '\0' || !is_placed(t, shard));
}

static enum dr_code detach(const struct transfer *t, size_t shard, struct dr_err *err)
{
    struct manticore_site *s = t->site;
    const struct site_set holders = site_holders(s, shard);
    if (!site_is_in_state(s, "making") && s->only[shard] != t->source &&
        (holders.count != 1 || holders.node[0] != t->source)) {
        return dr_fail(err, DR_CONFLICT, "%s is in use on nodes other than %s",
                       site_shard(s, shard).text, t->source->name);
    }
    return site_detach(s, t->source, shard, err);
}

static enum dr_code detach_all(const struct transfer *t, const char *cluster, struct dr_err *err)
{
    for (size_t i = 0; i < json_array_size(t->shards); i++) {
        size_t shard = site_number_at(t->shards, i);
        DR_TRY(has_to_move(t, shard, cluster) ? detach(t, shard, err) : DR_OK);
    }
    return DR_OK;
}

/* Otherwise a member could apply a write of the former cluster to its new copy. */
static enum dr_code await_members(const struct transfer *t, struct dr_err *err)
{
    for (uint32_t i = 0; i < t->members->count; i++) {
        if (t->members->node[i] != t->source) {
            DR_TRY(site_send(t->members->node[i], err, .verb = DR_MC_WAIT_APPLIED,
                             .node = dr_json_get_string(t->source->facts, "sql")));
        }
    }
    return DR_OK;
}

/* The node's first UPDATE may have come just now. It cannot be repeated from here. */
static enum dr_code check_no_update(const struct transfer *t, size_t shard, struct dr_err *err)
{
    DR_TRY(site_look(t->site, t->source, err));
    if (!dr_copies_takes_updates(t->source->facts)) {
        return DR_OK;
    }
    return dr_fail(err, DR_CONFLICT,
                   "%s ran its first UPDATE while %s was being locked, and may have skipped its "
                   "rows; repeat the UPDATEs of the last minute, then run this again",
                   t->source->name, site_shard(t->site, shard).text);
}

static enum dr_code add_shard(const struct transfer *t, size_t shard, const char *cluster,
                              struct dr_err *err)
{
    for (uint32_t i = 0; i < t->members->count; i++) {
        if (site_cluster(t->members->node[i], cluster) != nullptr) {
            DR_TRY(site_drop_old(t->site, t->source, t->members->node[i], shard, err));
        }
    }
    return site_send(t->source, err, .verb = DR_MC_ALTER_ADD, .cluster = cluster,
                     .table = site_shard(t->site, shard).text);
}

static enum dr_code add_all(const struct transfer *t, const char *cluster, struct dr_err *err)
{
    const bool locks_writes = count_joined(t, cluster) > 1 && !site_is_in_state(t->site, "making");
    for (size_t i = 0; i < json_array_size(t->shards); i++) {
        size_t shard = site_number_at(t->shards, i);
        if (!has_to_move(t, shard, cluster)) {
            continue;
        }
        DR_TRY(add_shard(t, shard, cluster, err));
        if (locks_writes) {
            DR_TRY(check_no_update(t, shard, err));
        }
    }
    return DR_OK;
}

static enum dr_code join(const struct transfer *t, struct site_node *n, const char *cluster,
                         struct dr_err *err)
{
    for (size_t i = 0; site_cluster(n, cluster) == nullptr && i < json_array_size(t->shards); i++) {
        const size_t shard = site_number_at(t->shards, i);
        if (strcmp(site_cluster_of(t->site, t->source, shard).text, cluster) == 0) {
            DR_TRY(site_drop_old(t->site, t->source, n, shard, err));
        }
    }
    return site_send(n, err, .verb = DR_MC_JOIN_CLUSTER, .cluster = cluster,
                     .at = site_binary(t->source));
}

/* A write that began before its shard entered the cluster is not replicated, so it must end before
 * a new member gets the files. */
static enum dr_code join_all(const struct transfer *t, const char *cluster, struct dr_err *err)
{
    DR_TRY(site_wait_unused(t->site, err));
    for (uint32_t i = 0; i < t->members->count; i++) {
        if (t->members->node[i] != t->source) {
            DR_TRY(join(t, t->members->node[i], cluster, err));
        }
    }
    return DR_OK;
}

static enum dr_code send_while_writable(const struct transfer *t, const char *cluster,
                                        struct dr_err *err)
{
    DR_TRY(detach_all(t, cluster, err));
    DR_TRY(site_wait_unused(
        t->site, err)); /* a lock does not wait for a write that began in the former cluster */
    DR_TRY(await_members(t, err));
    DR_TRY(add_all(t, cluster, err));
    DR_TRY(site_look(t->site, t->source, err));
    return join_all(t, cluster, err);
}

static enum dr_code add_read_only(const struct transfer *t, size_t shard, const char *cluster,
                                  struct dr_err *err)
{
    DR_TRY(site_refuse_writes(t->site, err));
    DR_TRY(detach(t, shard, err));
    DR_TRY(await_members(t, err));
    return add_shard(t, shard, cluster, err);
}

static enum dr_code send_one_read_only(const struct transfer *t, size_t shard, const char *cluster,
                                       struct dr_err *err)
{
    enum dr_code rc = add_read_only(t, shard, cluster, err);
    enum dr_code accepted = site_accept_writes(t->site, rc == DR_OK ? err : nullptr);
    return rc == DR_OK ? accepted : rc;
}

static enum dr_code send_while_read_only(const struct transfer *t, const char *cluster,
                                         struct dr_err *err)
{
    DR_TRY(join_all(t, cluster, err));
    DR_TRY(site_refresh(t->site, err));
    for (size_t i = 0; i < json_array_size(t->shards); i++) {
        size_t shard = site_number_at(t->shards, i);
        DR_TRY(has_to_move(t, shard, cluster) ? send_one_read_only(t, shard, cluster, err) : DR_OK);
    }
    return DR_OK;
}

/* A recovery repairs only holders, so a spare that has failed to rejoin is still in its cluster. */
static enum dr_code drop_failed_spares(const struct transfer *t, struct site_node *n,
                                       struct dr_err *err)
{
    for (size_t i = 0; n != t->source && i < json_array_size(t->shards); i++) {
        const size_t shard = site_number_at(t->shards, i);
        if (site_has_status(site_cluster(n, site_cluster_of(t->site, n, shard).text),
                            "recovery-required")) {
            DR_TRY(site_drop_spare(t->site, n, shard, err));
        }
    }
    return DR_OK;
}

static enum dr_code spread(const struct transfer *t, struct dr_err *err)
{
    struct site_name cluster = {""};
    bool is_read_only = false;
    for (uint32_t i = 0; i < t->members->count; i++) {
        DR_TRY(drop_failed_spares(t, t->members->node[i], err));
    }
    DR_TRY(choose_cluster(t, &cluster, err));
    if (has_updates(t->site)) {
        DR_TRY(may_lock(t, &is_read_only, err));
    }
    DR_TRY(site_send(t->source, err, .verb = DR_MC_CREATE_CLUSTER, .cluster = cluster.text));
    return is_read_only ? send_while_read_only(t, cluster.text, err)
                        : send_while_writable(t, cluster.text, err);
}

/* Also after an attempt in which drover crashed, which may have left the table read-only. */
static enum dr_code drop_inner_wrappers(struct manticore_site *s, struct dr_err *err)
{
    for (size_t i = 0; i < s->node_count; i++) {
        if (site_has_inner_wrapper(s, &s->node[i])) {
            return site_route(s, true, err);
        }
    }
    return DR_OK;
}

enum dr_code site_replicate(struct manticore_site *s, const json_t *shards,
                            struct site_node *source, const struct site_set *members,
                            uint64_t fence_ms, struct dr_err *err)
{
    const struct transfer t = {s, shards, source, members, fence_ms};
    bool is_done = members->count > 1;
    for (size_t i = 0; is_done && i < json_array_size(shards); i++) {
        is_done = is_placed(&t, site_number_at(shards, i));
    }
    if (is_done) {
        return drop_inner_wrappers(s, err);
    }
    DR_TRY(members->count > 1 ? spread(&t, err) : detach_all(&t, "", err));
    DR_TRY(site_refresh(s, err));
    return drop_inner_wrappers(s, err);
}
