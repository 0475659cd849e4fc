/* SPDX-License-Identifier: Apache-2.0 */
/* The runner and its handle, which keeps each node's URL and its open store. URLs
 * come from the catalog's records and are never shown. One thread at a time. */
#include <string.h>

#include "engine/operation/steer.h"
#include "tables/runner/fleet_private.h"

constexpr int64_t HEALTH_VALID_MS = 1000;

/* ---- nodes that are open ---- */

static void close_at(struct fleet *f, uint32_t i)
{
    dr_store_close(f->node[i].store);
    dr_free(f->node[i].name);
    dr_free(f->node[i].url);
    f->node[i] = f->node[--f->node_count];
    f->node[f->node_count] = (struct fleet_node){};
}

/* A command uses far fewer nodes than the limit, so the oldest one is not in use. */
static void close_oldest(struct fleet *f)
{
    uint32_t oldest = 0;
    for (uint32_t i = 1; i < f->node_count; i++) {
        oldest = f->node[i].used_at < f->node[oldest].used_at ? i : oldest;
    }
    close_at(f, oldest);
}

void fleet_close_node(struct fleet *f, const char *node)
{
    for (uint32_t i = f->node_count; i > 0 && !f->is_lending; i--) {
        if (strcmp(f->node[i - 1].name, node) == 0) {
            close_at(f, i - 1);
        }
    }
}

void table_close_nodes(struct fleet *f)
{
    while (f->node_count > 0) {
        close_at(f, 0);
    }
}

enum dr_code fleet_note(struct fleet *f, const char *node, enum dr_code rc)
{
    if (rc == DR_UNREACHABLE || rc == DR_UNKNOWN || rc == DR_READONLY) {
        fleet_close_node(f, node);
    }
    return rc;
}

static enum dr_code open_url(struct fleet *f, const char *node, const char *url,
                             struct dr_store **out, struct dr_err *err)
{
    for (uint32_t i = 0; i < f->node_count; i++) {
        if (strcmp(f->node[i].name, node) == 0 && strcmp(f->node[i].url, url) == 0) {
            *out = f->node[i].store;
            f->node[i].used_at = ++f->clock;
            return DR_OK;
        }
    }
    fleet_close_node(f, node); /* its URL has changed */
    if (f->node_count == FLEET_NODES_OPEN_MAX) {
        close_oldest(f);
    }
    struct fleet_node *n = &f->node[f->node_count];
    enum dr_code rc = dr_shard_open(url, &n->store, nullptr, err);
    if (rc != DR_OK) {
        dr_wrap(err, "node %s", node);
        return rc;
    }
    n->name = dr_strdup(node);
    n->url = dr_strdup(url);
    n->used_at = ++f->clock;
    f->node_count++;
    *out = n->store;
    return DR_OK;
}

/* ---- the catalog's records ---- */

void fleet_forget_record(struct fleet *f)
{
    json_decref(f->seen.record);
    dr_free(f->seen.name);
    f->seen = (struct fleet_table){};
}

enum dr_code fleet_read_record(struct fleet *f, const char *table, json_t **out, struct dr_err *err)
{
    json_t *record = nullptr;
    *out = nullptr;
    fleet_forget_record(f);
    enum dr_code rc = f->catalog->read(f->catalog->arg, table, &record, err);
    if (rc != DR_OK) {
        dr_wrap(err, "catalog");
        return rc;
    }
    f->seen.name = dr_strdup(table);
    f->seen.record = record;
    *out = json_incref(record);
    return DR_OK;
}

/* Finds any table that has a node of this name. */
static enum dr_code find_table_of(struct fleet *f, const char *node, char **table_out,
                                  struct dr_err *err)
{
    DR_AUTO(json) json_t *all = nullptr;
    *table_out = nullptr;
    DR_TRY(f->catalog->list(f->catalog->arg, &all, err));
    DR_JSON_EACH (one, all) {
        if (dr_record_node_url(one, node) != nullptr) {
            *table_out = dr_strdup(dr_json_get_string(one, "name"));
            return DR_OK;
        }
    }
    dr_fail(err, DR_NOT_FOUND, "no table in the catalog has a node \"%s\"", node);
    return DR_NOT_FOUND;
}

static enum dr_code open_by_record(struct fleet *f, const char *table, const char *node,
                                   struct dr_store **out, struct dr_err *err)
{
    json_t *record = nullptr;
    bool is_seen = f->seen.name != nullptr && strcmp(f->seen.name, table) == 0;
    const char *url = is_seen ? dr_record_node_url(f->seen.record, node) : nullptr;
    if (url == nullptr) { /* not read yet, or the node was added since */
        DR_TRY(fleet_read_record(f, table, &record, err));
        url = dr_record_node_url(record, node); /* which f->seen keeps */
        json_decref(record);
    }
    if (url == nullptr) {
        return dr_fail(err, DR_NOT_FOUND, "table %s has no node \"%s\" in the catalog", table,
                       node);
    }
    return open_url(f, node, url, out, err);
}

static enum dr_code claim(struct fleet *f, const char *table, struct dr_store *store,
                          struct dr_err *err)
{
    const char *uuid = dr_json_get_string(f->seen.record, "uuid");
    const struct dr_shard_id id = {.name = table, .table = table, .owner = uuid, .operation = uuid};
    struct fleet_node *n = f->node;
    bool is_claimed = false;
    while (n->store != store) {
        n++;
    }
    if (f->catalog->data_dir == nullptr || !dr_shard_is_supported(store) ||
        strcmp(n->owner, uuid) == 0) {
        return DR_OK;
    }
    const struct dr_identity self = dr_identity_of(f->catalog);
    DR_TRY(dr_identity_check(&self, store, &id, &is_claimed, err));
    enum dr_code rc = DR_OK;
    if (!is_claimed) {
        rc = dr_shard_claim(store, &id, self.text, err);
        if (rc != DR_OK && dr_code_retry(rc) == DR_RETRY_NEVER) {
            return DR_OK; /* nothing can be made there either, and the rollback must get through */
        }
        json_int_t version = dr_json_get_integer(f->seen.record, "version");
        DR_TRY(rc);
        if (version > 1) { /* older maps may name a node that was wiped since */
            DR_TRY(dr_shard_publish(store, &id, version, err));
        }
    }
    dr_copy_text(n->owner, sizeof n->owner, uuid);
    return DR_OK;
}

enum dr_code fleet_open_node(struct fleet *f, const char *table, const char *node,
                             struct dr_store **out, struct dr_err *err)
{
    DR_AUTO(free) char *found = nullptr;
    *out = nullptr;
    if (table == nullptr && f->seen.record != nullptr &&
        dr_record_node_url(f->seen.record, node) != nullptr) {
        return open_url(f, node, dr_record_node_url(f->seen.record, node), out, err);
    }
    DR_TRY(table == nullptr ? find_table_of(f, node, &found, err) : DR_OK);
    DR_TRY(open_by_record(f, table == nullptr ? found : table, node, out, err));
    return table != nullptr ? fleet_note(f, node, claim(f, table, *out, err)) : DR_OK;
}

enum dr_code fleet_publish(struct fleet *f, const struct dr_shard_id *id, const char *node,
                           struct dr_err *err)
{
    struct dr_store *s = nullptr;
    if (f->catalog->data_dir == nullptr) {
        return DR_OK;
    }
    fleet_forget_record(f);
    DR_TRY(fleet_open_node(f, id->table, node, &s, err));
    json_int_t version = dr_json_get_integer(f->seen.record, "version");
    if (!dr_shard_is_supported(s)) {
        return DR_OK;
    }
    return fleet_note(f, node, dr_shard_publish(s, id, version, err));
}

/* ---- the handle ---- */

static void close_fleet(void *impl)
{
    DR_AUTO(free) struct fleet *f = impl;
    while (f->node_count > 0) {
        close_at(f, f->node_count - 1);
    }
    fleet_forget_record(f);
}

static enum dr_code open_fleet(const struct dr_context *context, struct dr_store *store,
                               void **impl_out, struct dr_err *err)
{
    if (context == nullptr || context->catalog == nullptr) {
        return dr_fail(err, DR_REFUSED,
                       "sharded tables need the catalog, which this process does not have; use "
                       "drover table");
    }
    struct fleet *f = dr_calloc(1, sizeof *f);
    f->context = context;
    f->catalog = context->catalog;
    *impl_out = f;
    return DR_OK;
}

/* The steps of such a node end without it, so its health must not hold them back. */
static bool is_down_or_forgotten(struct fleet *f, const char *node)
{
    DR_AUTO(json) json_t *all = nullptr;
    struct dr_err ignored = {};
    bool is_down = false;
    bool is_known = false;
    if (f->catalog->list(f->catalog->arg, &all, &ignored) != DR_OK) {
        return false;
    }
    for (size_t i = 0; i < json_array_size(all); i++) {
        is_down = is_down || dr_record_is_down(json_array_get(all, i), node);
        is_known = is_known || dr_record_node_url(json_array_get(all, i), node) != nullptr;
    }
    return is_down || !is_known;
}

static enum dr_code read_health(void *impl, const char *node, struct dr_health *out,
                                struct dr_err *err)
{
    struct fleet *f = impl;
    struct dr_store *store = nullptr;
    if (strcmp(node, DR_TABLE_CATALOG_NODE) == 0 || is_down_or_forgotten(f, node)) {
        *out = (struct dr_health){.is_ok = true, .valid_ms = HEALTH_VALID_MS};
        return DR_OK;
    }
    enum dr_code rc = fleet_open_node(f, nullptr, node, &store, err);
    if (rc == DR_OK) {
        rc = fleet_note(f, node, dr_store_health(store, FLEET_INNER_NODE, out, err));
    }
    if (rc != DR_OK || !out->is_ok) { /* a failover may have given the node another URL */
        fleet_forget_record(f);
    }
    return rc;
}

static enum dr_code begin_command(void *impl, struct dr_queue *queue, int64_t op_id,
                                  struct dr_err *err)
{
    struct fleet *f = impl;
    struct dr_tuning tuning = {};
    const enum dr_code rc =
        queue == nullptr ? DR_OK : dr_steer_read_tuning(queue, op_id, &tuning, err);
    f->queue = queue;
    f->op_id = op_id;
    f->tuned_fence_ms = tuning.fence_ms;
    return rc;
}

const struct dr_runner dr_table_runner = {
    .needs_folder = true,
    .needs_catalog = true,
    .name = "fleet",
    .open = open_fleet,
    .close = close_fleet,
    .health = read_health,
    .check = fleet_check,
    .begin = begin_command,
    .command = fleet_command,
    .survey = fleet_survey,
    .batch = fleet_copy,
};
