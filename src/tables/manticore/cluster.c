/* SPDX-License-Identifier: Apache-2.0 */
/* Puts shards into the replication cluster of their set of nodes, and takes them out. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/backoff.h"
#include "base/hash.h"
#include "base/str.h"
#include "tables/manticore/site_private.h"

enum {
    CLUSTERS_PER_SET_MAX = 32,
    SENT_ROWS_PER_MS = 50, /* cautious guesses of what ALTER CLUSTER ADD sends */
    SENT_BYTES_PER_MS = 20000,
    QUORUM_LOOKS = 20,
    QUORUM_STEP_MS = 100,
};

const char *dr_copies_cluster(const json_t *facts, const char *shard)
{
    const char *name;
    json_t *cluster;
    json_object_foreach(json_object_get(facts, "clusters"), name, cluster)
    {
        if (dr_record_lists(cluster, "tables", shard)) {
            return name;
        }
    }
    return NULL;
}

struct ms_name ms_cluster_of(const struct ms_site *s, const struct ms_node *n, size_t shard)
{
    struct ms_name name = {""};
    const char *found = dr_copies_cluster(n->facts, ms_shard(s, shard).text);
    dr_copy_text(name.text, sizeof name.text, found == NULL ? "" : found);
    return name;
}

const json_t *ms_cluster(const struct ms_node *n, const char *name)
{
    return json_object_get(json_object_get(n->facts, "clusters"), name);
}

bool ms_has_status(const json_t *cluster, const char *status)
{
    return strcmp(dr_record_text(cluster, "status"), status) == 0;
}

static size_t count_of(const json_t *cluster, const char *list)
{
    return json_array_size(json_object_get(cluster, list));
}

/* Members are matched by their views, because a node's address there may differ from ours. */
static bool is_one_component(const json_t *a, const json_t *b)
{
    return ms_has_status(a, "primary") && ms_has_status(b, "primary") &&
           json_equal(json_object_get(a, "nodes_view"), json_object_get(b, "nodes_view"));
}

bool ms_in_one_cluster(const struct ms_site *s, const struct ms_node *a, const struct ms_node *b,
                       size_t shard)
{
    const struct ms_name name = ms_cluster_of(s, a, shard);
    return strcmp(name.text, ms_cluster_of(s, b, shard).text) == 0 &&
           is_one_component(ms_cluster(a, name.text), ms_cluster(b, name.text));
}

bool ms_in_sync(const struct ms_site *s, const struct ms_node *a, const struct ms_node *b,
                size_t shard)
{
    const struct ms_name name = ms_cluster_of(s, a, shard);
    return ms_in_one_cluster(s, a, b, shard) &&
           strcmp(dr_record_text(ms_cluster(a, name.text), "node_state"), "joining") != 0 &&
           strcmp(dr_record_text(ms_cluster(b, name.text), "node_state"), "joining") != 0;
}

bool ms_misses_member(const struct ms_site *s, const struct ms_node *n, const char *cluster)
{
    size_t answering = 0;
    for (size_t i = 0; i < s->node_count; i++) {
        answering += ms_cluster(&s->node[i], cluster) != NULL;
    }
    return answering < count_of(ms_cluster(n, cluster), "nodes_view");
}

/* --- quorum --- */

/* Whether the members that `n` misses can only be nodes that were declared down. */
static bool misses_only_down_nodes(const struct ms_site *s, const struct ms_node *n,
                                   const char *cluster)
{
    json_int_t members = 0;
    bool has_down = false;
    for (size_t i = 0; i < s->node_count; i++) {
        const struct ms_node *other = &s->node[i];
        if (other->facts == NULL && !other->is_down) {
            return false;
        }
        has_down = has_down || other->is_down;
        members += !other->is_down && ms_cluster(other, cluster) != NULL;
    }
    return has_down &&
           (members == 1 ||
            members == json_integer_value(json_object_get(ms_cluster(n, cluster), "size")));
}

enum dr_code ms_need_quorum(struct ms_site *s, struct ms_node *n, const char *cluster,
                            struct dr_err *err)
{
    enum dr_code rc = DR_OK;
    if (ms_has_status(ms_cluster(n, cluster), "non-primary")) {
        rc = ms_send(n, err,
                     .verb = misses_only_down_nodes(s, n, cluster) ? DR_MC_BOOTSTRAP : DR_MC_REVIVE,
                     .cluster = cluster);
        for (int i = 0; rc == DR_OK && i < QUORUM_LOOKS &&
                        ms_has_status(ms_cluster(n, cluster), "non-primary");
             i++) {
            (void)dr_wait_ms(i == 0 ? 0 : QUORUM_STEP_MS, NULL, NULL);
            rc = ms_refresh(s, err);
        }
    }
    if (rc != DR_OK || ms_has_status(ms_cluster(n, cluster), "primary")) {
        return rc;
    }
    return dr_fail(err, DR_BUSY, "cluster %s is not primary on %s; run drover health --recover",
                   cluster, n->name);
}

/* --- leaving --- */

enum dr_code ms_end_cluster(struct ms_site *s, struct ms_node *n, enum dr_manticore_verb verb,
                            const char *cluster, struct dr_err *err)
{
    const char *peer = NULL;
    for (size_t i = 0; i < s->node_count; i++) {
        if (&s->node[i] != n && s->node[i].facts != NULL) {
            peer = ms_binary(&s->node[i]);
        }
    }
    return ms_send(n, err, .verb = verb, .cluster = cluster, .at = peer);
}

enum dr_code ms_detach(struct ms_site *s, struct ms_node *n, size_t shard, struct dr_err *err)
{
    const struct ms_name cluster = ms_cluster_of(s, n, shard);
    if (cluster.text[0] == '\0') {
        return DR_OK;
    }
    if (ms_has_status(ms_cluster(n, cluster.text), "recovery-required") &&
        misses_only_down_nodes(s, n, cluster.text)) {
        return ms_end_cluster(s, n, DR_MC_DELETE_CLUSTER, cluster.text, err);
    }
    enum dr_code rc = ms_need_quorum(s, n, cluster.text, err);
    return rc == DR_OK ? ms_send(n, err, .verb = DR_MC_ALTER_DROP, .cluster = cluster.text,
                                 .table = ms_shard(s, shard).text)
                       : rc;
}

/* Catalogs do not share clusters, because a recovery has to rebuild a cluster as a whole. */
static struct ms_name own_prefix(const struct ms_site *s)
{
    struct ms_name name;
    const char *owner = strchr(s->identity.text, '+') != NULL ? "peers" : s->identity.text;
    (void)snprintf(name.text, sizeof name.text, DR_MC_CLUSTER_PREFIX "%06" PRIx64 "_",
                   dr_fnv1a(DR_FNV_START, owner, strlen(owner)) & 0xffffff);
    return name;
}

static bool is_ours(const struct ms_site *s, const char *cluster, const json_t *names)
{
    const struct ms_name prefix = own_prefix(s);
    bool is = strncmp(cluster, prefix.text, strlen(prefix.text)) == 0;
    for (size_t i = 0; !is && i < json_array_size(names); i++) {
        is = strcmp(json_string_value(json_array_get(names, i)), cluster) == 0;
    }
    return is;
}

static bool is_empty(const struct ms_site *s, const char *cluster)
{
    bool is = true;
    for (size_t i = 0; is && i < s->node_count; i++) {
        is = count_of(ms_cluster(&s->node[i], cluster), "tables") == 0;
    }
    return is;
}

/* The cluster that `n` was deleting when drover died, else its next empty one, else "". */
static struct ms_name next_to_delete(const struct ms_site *s, const struct ms_node *n,
                                     const json_t *names)
{
    struct ms_name next = {""};
    const char *name;
    json_t *cluster;
    dr_copy_text(next.text, sizeof next.text, ms_noted(s, n, "deleting"));
    json_object_foreach(json_object_get(n->facts, "clusters"), name, cluster)
    {
        if (next.text[0] == '\0' && is_ours(s, name, names) && is_empty(s, name)) {
            dr_copy_text(next.text, sizeof next.text, name);
        }
    }
    return next;
}

/* Any node may have the cluster's files, even one whose JOIN failed. Once the cluster is gone, only
 * the note tells that they have yet to be removed. */
static enum dr_code delete_everywhere(struct ms_site *s, struct ms_node *n, const char *cluster,
                                      struct dr_err *err)
{
    enum dr_code rc = ms_note(s, n, "deleting", cluster, err);
    for (size_t i = 0; rc == DR_OK && i < s->node_count && is_empty(s, cluster); i++) {
        if (s->node[i].facts != NULL) {
            rc = ms_end_cluster(s, &s->node[i], DR_MC_DELETE_CLUSTER, cluster, err);
        }
    }
    if (rc == DR_OK) {
        rc = ms_send(n, err, .verb = DR_MC_NOTE, .table = ms_notes_table(s->table.text).text,
                     .key = "deleting", .value = "");
    }
    return rc == DR_OK ? ms_refresh(s, err) : rc;
}

/* A cluster's folder is made by creating and dropping a table of the same name. A failure in
 * between leaves that table. */
static enum dr_code drop_folder_tables(const struct ms_site *s, struct ms_node *n,
                                       struct dr_err *err)
{
    const json_t *tables = json_object_get(n->facts, "tables");
    enum dr_code rc = DR_OK;
    for (size_t i = 0; rc == DR_OK && i < json_array_size(tables); i++) {
        const char *name = json_string_value(json_array_get(tables, i));
        if (is_ours(s, name, NULL)) {
            rc = ms_send(n, err, .verb = DR_MC_DROP_TABLE, .table = name);
        }
    }
    return rc;
}

enum dr_code ms_prune(struct ms_site *s, const json_t *names, struct dr_err *err)
{
    enum dr_code rc = ms_refresh(s, err);
    for (size_t i = 0; rc == DR_OK && i < s->node_count; i++) {
        size_t most = json_object_size(json_object_get(s->node[i].facts, "clusters")) + 1;
        rc = drop_folder_tables(s, &s->node[i], err);
        for (size_t k = 0; rc == DR_OK && k < most; k++) {
            const struct ms_name next = next_to_delete(s, &s->node[i], names);
            rc = next.text[0] == '\0' ? DR_OK : delete_everywhere(s, &s->node[i], next.text, err);
        }
    }
    return rc;
}

/* --- joining --- */

struct transfer {
    struct ms_site *site;
    const json_t *shards;
    struct ms_node *source;
    const struct ms_set *members;
    uint64_t fence_ms;
};

static struct ms_name name_of_set(const struct transfer *t, unsigned number)
{
    struct ms_name name;
    uint64_t sum = 0; /* the same in any order */
    for (uint32_t i = 0; i < t->members->count; i++) {
        const char *address = ms_binary(t->members->node[i]);
        uint64_t hash = dr_fnv1a(DR_FNV_START, address, strlen(address));
        sum += (hash ^ (hash >> 29)) * (hash | 1);
    }
    (void)snprintf(name.text, sizeof name.text, "%.14s%012" PRIx64 "_%u", own_prefix(t->site).text,
                   sum >> 16, number);
    return name;
}

/* How many of the members are in the cluster with the source; 0 if anybody else is. */
static uint32_t count_joined(const struct transfer *t, const char *name)
{
    const json_t *cluster = ms_cluster(t->source, name);
    uint32_t joined = 0;
    for (uint32_t i = 0; i < t->members->count; i++) {
        joined += is_one_component(cluster, ms_cluster(t->members->node[i], name));
    }
    return joined == count_of(cluster, "nodes_view") ? joined : 0;
}

static bool is_placed(const struct transfer *t, size_t shard)
{
    return count_joined(t, ms_cluster_of(t->site, t->source, shard).text) == t->members->count;
}

/* A shard that enters a cluster with other members refuses writes while it is sent. A wrapper
 * hides that refusal from an UPDATE, so the shortest fence means that nothing is locked. */
static enum dr_code fit_fence(const struct transfer *t, bool *out, struct dr_err *err)
{
    enum dr_code rc = DR_OK;
    *out = t->fence_ms > DR_COPIES_NO_LOCK_MS || ms_is_in_state(t->site, "making");
    for (size_t i = 0; rc == DR_OK && *out && i < json_array_size(t->shards); i++) {
        json_t *size = NULL;
        size_t shard = ms_number_at(t->shards, i);
        if (!is_placed(t, shard)) {
            rc = ms_ask(t->source, "size_of", ms_shard(t->site, shard).text, &size, err);
        }
        *out = json_integer_value(json_object_get(size, "rows")) / SENT_ROWS_PER_MS <=
                   (json_int_t)t->fence_ms &&
               json_integer_value(json_object_get(size, "bytes")) / SENT_BYTES_PER_MS <=
                   (json_int_t)t->fence_ms;
        json_decref(size);
    }
    return rc;
}

/* Whether the cluster is still being built for these shards, or does not exist. */
static bool is_free(const struct transfer *t, const char *name)
{
    uint32_t knowing = 0;
    size_t ours = 0;
    for (uint32_t i = 0; i < t->members->count; i++) {
        knowing += ms_cluster(t->members->node[i], name) != NULL;
    }
    for (size_t i = 0; i < json_array_size(t->shards); i++) {
        ours +=
            strcmp(ms_cluster_of(t->site, t->source, ms_number_at(t->shards, i)).text, name) == 0;
    }
    return knowing == count_joined(t, name) &&
           ours == count_of(ms_cluster(t->source, name), "tables") &&
           (knowing < 2 || ours == json_array_size(t->shards));
}

/* The set's first cluster, or a further one for shards that are too large for the fence. */
static enum dr_code choose_cluster(const struct transfer *t, struct ms_name *out,
                                   struct dr_err *err)
{
    for (unsigned number = 0; number < CLUSTERS_PER_SET_MAX; number++) {
        enum dr_code rc = DR_OK;
        *out = name_of_set(t, number);
        if (ms_cluster(t->source, out->text) != NULL) {
            rc = ms_need_quorum(t->site, t->source, out->text, err);
        }
        bool is_usable = is_free(t, out->text);
        if (rc == DR_OK && !is_usable && count_joined(t, out->text) == t->members->count) {
            rc = fit_fence(t, &is_usable, err);
        } else if (rc == DR_OK && !is_usable && count_joined(t, out->text) == 0 &&
                   ms_cluster(t->source, out->text) != NULL) {
            rc = dr_fail(err, DR_BUSY, "the members of cluster %s are changing", out->text);
        }
        if (rc != DR_OK || is_usable) {
            return rc;
        }
    }
    return dr_fail(err, DR_REFUSED,
                   "these nodes share %d clusters already; use a longer --fence-ms",
                   CLUSTERS_PER_SET_MAX);
}

/* `cluster` is "" for a shard that stays alone. */
static enum dr_code move_to(const struct transfer *t, size_t shard, const char *cluster,
                            struct dr_err *err)
{
    struct ms_site *s = t->site;
    const struct ms_set holders = ms_holders(s, shard);
    if (strcmp(ms_cluster_of(s, t->source, shard).text, cluster) == 0 ||
        (cluster[0] != '\0' && is_placed(t, shard))) {
        return DR_OK;
    }
    if (!ms_is_in_state(s, "making") && s->only[shard] != t->source &&
        (holders.count != 1 || holders.node[0] != t->source)) {
        return dr_fail(err, DR_CONFLICT, "%s is in use on other nodes than %s",
                       ms_shard(s, shard).text, t->source->name);
    }
    enum dr_code rc = ms_detach(s, t->source, shard, err);
    if (rc != DR_OK || cluster[0] == '\0') {
        return rc;
    }
    return ms_send(t->source, err, .verb = DR_MC_ALTER_ADD, .cluster = cluster,
                   .table = ms_shard(s, shard).text);
}

enum dr_code ms_replicate(struct ms_site *s, const json_t *shards, struct ms_node *source,
                          const struct ms_set *members, uint64_t fence_ms, struct dr_err *err)
{
    const struct transfer t = {s, shards, source, members, fence_ms};
    struct ms_name cluster = {""};
    bool is_done = members->count > 1;
    enum dr_code rc = DR_OK;
    for (size_t i = 0; is_done && i < json_array_size(shards); i++) {
        is_done = is_placed(&t, ms_number_at(shards, i));
    }
    if (is_done) {
        return DR_OK;
    }
    if (members->count > 1) {
        rc = choose_cluster(&t, &cluster, err);
    }
    if (rc == DR_OK && members->count > 1) {
        rc = ms_send(source, err, .verb = DR_MC_CREATE_CLUSTER, .cluster = cluster.text);
    }
    for (size_t i = 0; rc == DR_OK && i < json_array_size(shards); i++) {
        rc = move_to(&t, ms_number_at(shards, i), cluster.text, err);
    }
    for (uint32_t i = 0; rc == DR_OK && i < members->count; i++) {
        if (members->node[i] != source) {
            rc = ms_send(members->node[i], err, .verb = DR_MC_JOIN_CLUSTER, .cluster = cluster.text,
                         .at = ms_binary(source));
        }
    }
    return rc == DR_OK ? ms_refresh(s, err) : rc;
}
