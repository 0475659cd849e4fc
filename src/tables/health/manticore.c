/* SPDX-License-Identifier: Apache-2.0 */
/* Finds copies of Manticore shards whose cluster is not primary, and makes the survivor of a
 * crashed pair primary again. Runs in the caller's thread. */
#include <stdio.h>
#include <string.h>

#include "base/url.h"
#include "store/manticore_command.h"
#include "store/store.h"
#include "tables/health/health_private.h"

enum { TEXT_BYTES = 320, NODE_WAIT_MS = 5000 };

/* What a shard's holder said; NULL if there is no such holder. */
static const json_t *holder_of(const struct dr_seen *seen, const json_t *table, const json_t *shard,
                               size_t index)
{
    const char *name = json_string_value(json_array_get(json_object_get(shard, "holders"), index));
    const char *url = name == NULL ? NULL : dr_record_node_url(table, name);
    return url == NULL ? NULL : dr_record_find(seen->nodes, "url", url);
}

/* The state of the cluster that has this shard on the node, or NULL. */
static const json_t *cluster_of(const json_t *node, const json_t *shard, const char **name_out)
{
    char table[TEXT_BYTES];
    const char *name;
    json_t *cluster;
    (void)snprintf(table, sizeof table, "system.%s", dr_record_text(shard, "table"));
    json_object_foreach(json_object_get(node, "cluster_states"), name, cluster)
    {
        if (dr_record_lists(cluster, "tables", table)) {
            *name_out = name;
            return cluster;
        }
    }
    return NULL;
}

void dr_shard_list_unreplicated(const struct dr_seen *seen, const json_t *table,
                                const json_t *shard, json_t *list)
{
    size_t count = json_array_size(json_object_get(shard, "holders"));
    bool needs_cluster = count > 1 && dr_record_text(table, "operation")[0] == '\0';
    if (strcmp(dr_record_text(table, "engine"), "manticore") != 0) {
        return;
    }
    for (size_t i = 0; i < count; i++) {
        const char *name = NULL;
        const json_t *node = holder_of(seen, table, shard, i);
        const json_t *cluster = cluster_of(node, shard, &name);
        const char *status = cluster == NULL ? "missing" : dr_record_text(cluster, "status");
        if (dr_record_flag(node, "answered") && strcmp(status, "primary") != 0 &&
            (cluster != NULL || needs_cluster)) {
            (void)json_array_append_new(list, json_pack("{s:s, s:s, s:s*, s:s}", "shard",
                                                        dr_record_text(shard, "table"), "node",
                                                        dr_record_text(node, "name"), "cluster",
                                                        name, "status", status));
        }
    }
}

/* The adapter refuses unless the daemon of `lost` has stopped. */
static enum dr_code bootstrap(const json_t *node, const char *cluster, const json_t *lost,
                              struct dr_err *err)
{
    char address[TEXT_BYTES];
    struct dr_store *store = NULL;
    struct dr_url_part host = dr_url_split(dr_record_text(lost, "url"), true).hosts;
    bool has_port = memchr(host.at, ':', host.len) != NULL;
    (void)snprintf(address, sizeof address, "%.*s%s", (int)host.len, host.at,
                   has_port ? "" : ":9306");
    const struct dr_manticore_command command = {
        .verb = DR_MC_BOOTSTRAP, .cluster = cluster, .node = address};
    json_t *j = dr_manticore_encode(&command);
    char *text = j == NULL ? NULL : dr_json_text(j);
    enum dr_code rc =
        text == NULL ? dr_fail_nomem(err) : dr_store_open(dr_record_text(node, "url"), &store, err);
    if (rc == DR_OK) {
        rc = dr_store_command(store, dr_record_text(node, "name"), text, err);
    }
    dr_store_close(store);
    dr_free(text);
    json_decref(j);
    return rc;
}

/* One of two members has no quorum. So a survivor that still has its peer in the view was part of
 * every acknowledged write. */
static enum dr_code revive_pair(const struct dr_seen *seen, const json_t *table,
                                const json_t *shard, json_t *revived, json_t *failed,
                                struct dr_err *err)
{
    const char *name = NULL;
    size_t alive = dr_record_flag(holder_of(seen, table, shard, 0), "answered") ? 0 : 1;
    const json_t *node = holder_of(seen, table, shard, alive);
    const json_t *lost = holder_of(seen, table, shard, 1 - alive);
    const json_t *cluster = cluster_of(node, shard, &name);
    if (cluster == NULL || lost == NULL || dr_record_flag(lost, "answered") ||
        json_array_size(json_object_get(shard, "holders")) != 2 ||
        json_array_size(json_object_get(cluster, "nodes_view")) != 2 ||
        strcmp(dr_record_text(cluster, "status"), "non-primary") != 0) {
        return DR_OK;
    }
    struct dr_err why = {0};
    bool is_done = bootstrap(node, name, lost, &why) == DR_OK;
    json_t *what = json_sprintf("cluster %s on %s", name, dr_record_text(node, "name"));
    json_t *entry = is_done ? what : json_pack("{s:o, s:s}", "what", what, "error", why.msg);
    return json_array_append_new(is_done ? revived : failed, entry) == 0 ? DR_OK
                                                                         : dr_fail_nomem(err);
}

enum dr_code dr_table_revive_clusters(struct dr_queue *q, const struct dr_context *context,
                                      json_t *revived, json_t *failed, struct dr_err *err)
{
    struct dr_seen seen;
    enum dr_code rc = dr_seen_look(q, context, NODE_WAIT_MS, &seen, err);
    for (size_t t = 0; rc == DR_OK && t < json_array_size(seen.tables); t++) {
        const json_t *table = json_array_get(seen.tables, t);
        const json_t *shards = json_object_get(table, "shards");
        /* During a move a cluster has members that the catalog does not list. */
        bool is_idle = dr_record_text(table, "operation")[0] == '\0';
        for (size_t s = 0; is_idle && rc == DR_OK && s < json_array_size(shards); s++) {
            rc = revive_pair(&seen, table, json_array_get(shards, s), revived, failed, err);
        }
    }
    dr_seen_fini(&seen);
    return rc;
}
