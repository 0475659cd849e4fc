/* SPDX-License-Identifier: Apache-2.0 */
/* Finds orphans by comparing the nodes with the catalog and the queue.
 *
 * An object is in use if the catalog places it on that node, or if the operation in its record has
 * not ended. Nothing on an unreachable node counts as an orphan. */
#include <ctype.h>
#include <stdio.h>
#include <string.h>

#include "base/json_build.h"
#include "base/mem.h"
#include "base/words.h"
#include "engine/operation/steer.h"
#include "engine/operation/stored.h"
#include "shard_admin/plain.h"
#include "tables/health/health_private.h"

constexpr int CLEANUPS_MAX = 256;
constexpr size_t NAME_BYTES = 256;

bool dr_node_has_shard(const json_t *node, const json_t *table, const char *shard)
{
    char system[NAME_BYTES];
    const json_t *records = json_object_get(node, "records");
    (void)snprintf(system, sizeof system, "system.%s", shard);
    if (dr_record_lists(node, "system_tables", system)) {
        return true;
    }
    DR_JSON_EACH (r, records) {
        if (strcmp(dr_json_get_string(r, "name"), shard) == 0 &&
            strcmp(dr_json_get_string(r, "role"), "shard") == 0 &&
            strcmp(dr_json_get_string(r, "owner"), dr_json_get_string(table, "uuid")) == 0 &&
            dr_json_get_flag(r, "exists")) {
            return true;
        }
    }
    return false;
}

bool dr_seen_is_steady(const struct dr_seen *s, const char *table)
{
    const json_t *before = dr_record_find(s->earlier, "name", table);
    const json_t *after = dr_record_find(s->tables, "name", table);
    return before == nullptr ? after == nullptr : json_equal(before, after) != 0;
}

/* --- the queue ---------------------------------------------------------------------------------
 */

struct busy {
    struct dr_queue *queue;
    json_t *map;
};

static enum dr_code add_busy(void *arg, const struct dr_op *op, struct dr_err *err)
{
    struct busy *b = arg;
    DR_AUTO(json) json_t *j = nullptr;
    /* A stopped operation can be resumed, so it keeps what it created. */
    if (!dr_starts_with(op->kind, "table.") || op->status == DR_O_DONE ||
        op->status == DR_O_ROLLED_BACK) {
        return DR_OK;
    }
    DR_TRY(dr_job_read_stored(b->queue, op->id, &j, err));
    const char *uuid = dr_json_get_string(j, "operation");
    if (uuid[0] != '\0') {
        DR_TRY(dr_json_set(b->map, uuid, json_integer(op->id), err));
    }
    return DR_OK;
}

enum dr_code dr_busy_read(struct dr_queue *q, json_t **out, struct dr_err *err)
{
    struct busy b = {.queue = q, .map = json_object()};
    enum dr_code rc = dr_each_unsettled_op(q, add_busy, &b, err);
    if (rc != DR_OK) {
        json_decref(b.map);
        b.map = nullptr;
    }
    *out = b.map;
    return rc;
}

/* Collects "node shard" of every open clean-up record. Their removal is queued, so they are not
 * orphans. */
static enum dr_code read_recorded(struct dr_queue *q, json_t **out, struct dr_err *err)
{
    uint32_t count = 0;
    *out = nullptr;
    DR_AUTO(json) json_t *map = json_object();
    DR_AUTO(free) struct dr_cleanup *c = dr_calloc(CLEANUPS_MAX, sizeof *c);
    DR_TRY(dr_queue_cleanups(q, false, c, CLEANUPS_MAX, &count, err));
    for (uint32_t i = 0; i < count; i++) {
        struct dr_err ignored = {};
        DR_AUTO(json) json_t *j = nullptr;
        char key[NAME_BYTES * 2];
        if (c[i].command[0] != '{' ||
            dr_json_parse("cleanup", c[i].command, strlen(c[i].command), &j, &ignored) != DR_OK) {
            continue; /* a truncated command, or one for another store, names no shard */
        }
        (void)snprintf(key, sizeof key, "%.128s %.128s", c[i].node,
                       dr_json_get_string(json_object_get(j, "shard"), "name"));
        DR_TRY(dr_json_set(map, key, json_true(), err));
    }
    *out = json_incref(map);
    return DR_OK;
}

/* --- orphans -----------------------------------------------------------------------------------
 */

/* Whether the shard is placed on the node with this URL. */
static bool is_placed(const json_t *table, const json_t *shard, const char *url)
{
    const json_t *holders = json_object_get(shard, "holders");
    for (size_t i = 0; i < json_array_size(holders); i++) {
        const char *holder = json_string_value(json_array_get(holders, i));
        const char *at = holder == nullptr ? nullptr : dr_record_node_url(table, holder);
        if (at != nullptr && strcmp(at, url) == 0) {
            return true;
        }
    }
    return false;
}

/* Whether every holder reports the shard, which makes any other copy redundant. */
static bool is_stored_elsewhere(const struct dr_seen *s, const json_t *table, const json_t *shard)
{
    const json_t *holders = json_object_get(shard, "holders");
    size_t count = json_array_size(holders);
    for (size_t i = 0; i < count; i++) {
        const char *holder = json_string_value(json_array_get(holders, i));
        const char *url = holder == nullptr ? nullptr : dr_record_node_url(table, holder);
        const json_t *node = url == nullptr ? nullptr : dr_record_find(s->nodes, "url", url);
        if (node == nullptr ||
            !dr_node_has_shard(node, table, dr_json_get_string(shard, "table"))) {
            return false;
        }
    }
    return count > 0;
}

/* A front or another table may reach a holder's database by another URL. It then shows the same
 * records, and clean.c makes sure before it drops anything. */
static bool looks_like_holder(const struct dr_seen *s, const json_t *table, const json_t *shard,
                              const json_t *node)
{
    const json_t *own =
        dr_record_find(json_object_get(table, "nodes"), "url", dr_json_get_string(node, "url"));
    if (own != nullptr && !dr_json_get_flag(own, "front")) {
        return false;
    }
    DR_JSON_EACH (other, s->nodes) {
        if (is_placed(table, shard, dr_json_get_string(other, "url")) &&
            json_equal(json_object_get(other, "records"), json_object_get(node, "records"))) {
            return true;
        }
    }
    return false;
}

static bool is_busy(const struct dr_seen *s, const char *operation)
{
    return operation[0] != '\0' && json_object_get(s->busy, operation) != nullptr;
}

/* NULL if it is in use. */
static const char *why_orphan(const struct dr_seen *s, const json_t *node, const json_t *record,
                              bool *is_copy)
{
    const json_t *table = dr_record_find(s->tables, "name", dr_json_get_string(record, "table"));
    bool is_same =
        strcmp(dr_json_get_string(table, "uuid"), dr_json_get_string(record, "owner")) == 0;
    const char *url = dr_json_get_string(node, "url");
    const char *claim =
        dr_json_get_string(json_object_get(node, "owners"), dr_json_get_string(record, "owner"));
    *is_copy = false;
    /* Shards without a claim are known to be ours only by the catalog's record. */
    if (claim[0] == '\0' ? !is_same : !dr_identity_owns(&s->identity, claim, is_same)) {
        return nullptr;
    }
    if (is_busy(s, dr_json_get_string(record, "operation")) ||
        !dr_seen_is_steady(s, dr_json_get_string(record, "table"))) {
        return nullptr;
    }
    if (table == nullptr) {
        return "its table is not in the catalog";
    }
    if (!is_same) {
        return "it belongs to an earlier table of this name";
    }
    if (dr_json_get_string(table, "operation")[0] != '\0') { /* it may run at another peer */
        return nullptr;
    }
    const json_t *shard = dr_record_shard(table, dr_json_get_string(record, "name"));
    if (strcmp(dr_json_get_string(record, "role"), "log") == 0) {
        return "a change log that no operation reads";
    }
    const struct dr_shard_id id = {.name = dr_json_get_string(record, "name"),
                                   .table = dr_json_get_string(record, "table")};
    if (dr_plain_is_named(&id)) { /* the application's name belongs to the front by now */
        return strcmp(id.name, id.table) == 0
                   ? nullptr
                   : "an old copy that came back with a dump; drop it by hand";
    }
    if (shard != nullptr &&
        (is_placed(table, shard, url) || looks_like_holder(s, table, shard, node)) &&
        strcmp(dr_json_get_string(record, "role"), "held") != 0) {
        return nullptr;
    }
    *is_copy = shard != nullptr && is_stored_elsewhere(s, table, shard);
    return "the catalog does not place it on this node";
}

static enum dr_code add_orphan(struct dr_seen *s, const json_t *node, const json_t *record,
                               const char *why, bool is_copy, struct dr_err *err)
{
    json_t *j = json_copy((json_t *)record);
    dr_json_put(&j, "kind", json_string("shard"));
    dr_json_put(&j, "node", json_string(dr_json_get_string(node, "name")));
    dr_json_put(&j, "url", json_string(dr_json_get_string(node, "url")));
    dr_json_put(&j, "why", json_string(why));
    dr_json_put(&j, "is_copy", json_boolean(is_copy));
    return dr_json_add(s->orphans, j, err);
}

static enum dr_code add_records(struct dr_seen *s, const json_t *node, const json_t *recorded,
                                struct dr_err *err)
{
    DR_JSON_EACH (record, json_object_get(node, "records")) {
        char key[NAME_BYTES * 2];
        bool is_copy = false;
        (void)snprintf(key, sizeof key, "%.128s %.128s", dr_json_get_string(node, "name"),
                       dr_json_get_string(record, "name"));
        const char *why = json_object_get(recorded, key) != nullptr
                              ? nullptr
                              : why_orphan(s, node, record, &is_copy);
        DR_TRY(why == nullptr ? DR_OK : add_orphan(s, node, record, why, is_copy, err));
    }
    return DR_OK;
}

/* "temp_move_TABLE_s0_XXXXXXXXhhhhh": the last five digits are the first of the operation's uuid.
 * False for a name that no move has made. */
static bool is_temporary(const char *cluster, char *hex, size_t hex_bytes)
{
    static const char prefix[] = "temp_move_";
    size_t bytes = strlen(cluster);
    const char *tail = strrchr(cluster, '_');
    if (strncmp(cluster, prefix, sizeof prefix - 1) != 0 || tail == nullptr || strlen(tail) != 14 ||
        strspn(tail + 1, "0123456789abcdef") != 13) {
        return false;
    }
    (void)snprintf(hex, hex_bytes, "%s", cluster + bytes - 5);
    return true;
}

/* Whether the UUID of an unfinished operation begins with these digits. */
static bool is_hex_busy(const struct dr_seen *s, const char *hex)
{
    DR_JSON_MEMBERS (uuid, ignored, s->busy) {
        char digits[8] = "";
        size_t used = 0;
        (void)ignored;
        for (const char *c = uuid; *c != '\0' && used < 5; c++) {
            if (isxdigit((unsigned char)*c)) {
                digits[used++] = (char)tolower((unsigned char)*c);
            }
        }
        if (strcmp(digits, hex) == 0) {
            return true;
        }
    }
    return false;
}

/* Gets "users" from "users_s0". False if the name is not that of a shard. */
static bool split_shard(const char *cluster, char *table, size_t table_bytes)
{
    const char *at = nullptr;
    for (const char *c = cluster; (c = strstr(c, "_s")) != nullptr; c += 2) {
        at = c;
    }
    if (at == nullptr || at == cluster || at[2] == '\0' ||
        strspn(at + 2, "0123456789") != strlen(at + 2)) {
        return false;
    }
    (void)snprintf(table, table_bytes, "%.*s", (int)(at - cluster), cluster);
    return true;
}

static const char *why_cluster(const struct dr_seen *s, const char *url, const char *name)
{
    char hex[8];
    char table[NAME_BYTES];
    if (is_temporary(name, hex, sizeof hex)) {
        return is_hex_busy(s, hex) ? nullptr : "a temporary cluster of a move that is over";
    }
    const json_t *known =
        split_shard(name, table, sizeof table) ? dr_record_find(s->tables, "name", table) : nullptr;
    if (known == nullptr || dr_json_get_string(known, "operation")[0] != '\0' ||
        !dr_seen_is_steady(s, table)) {
        return nullptr;
    }
    const json_t *shard = dr_record_shard(known, name);
    return shard != nullptr && is_placed(known, shard, url)
               ? nullptr
               : "a cluster named like a shard that the catalog does not place here";
}

/* Clusters have no records. A name is enough to report one, but never to remove it. Other software
 * may use similar names, so only those of known tables are reported. */
static enum dr_code add_clusters(struct dr_seen *s, const json_t *node, struct dr_err *err)
{
    const json_t *list = json_object_get(node, "clusters");
    for (size_t i = 0; i < json_array_size(list); i++) {
        const char *name = json_string_value(json_array_get(list, i));
        const char *why =
            name == nullptr ? nullptr : why_cluster(s, dr_json_get_string(node, "url"), name);
        if (why == nullptr) {
            continue;
        }
        json_t *j = json_pack("{s:s, s:s, s:s, s:s, s:s}", "kind", "cluster", "node",
                              dr_json_get_string(node, "name"), "url",
                              dr_json_get_string(node, "url"), "name", name, "why", why);
        DR_TRY(dr_json_add(s->orphans, j, err));
    }
    return DR_OK;
}

static enum dr_code find_orphans(struct dr_queue *q, struct dr_seen *s, struct dr_err *err)
{
    DR_AUTO(json) json_t *recorded = nullptr;
    DR_TRY(read_recorded(q, &recorded, err));
    DR_JSON_EACH (node, s->nodes) {
        if (!dr_json_get_flag(node, "answered")) {
            continue;
        }
        DR_TRY(add_records(s, node, recorded, err));
        DR_TRY(add_clusters(s, node, err));
    }
    return DR_OK;
}

static enum dr_code look_everywhere(struct dr_queue *q, const struct dr_catalog_port *port,
                                    uint32_t wait_ms, struct dr_seen *out, bool *is_silent,
                                    struct dr_err *err)
{
    enum dr_code rc = DR_OK;
    if (port != nullptr) {
        rc = port->list(port->arg, &out->earlier, err);
        *is_silent = rc != DR_OK;
    }
    DR_TRY(rc);
    /* Ask the nodes first. Whatever they report was then made by an operation that the queue and
     * the catalog already show. */
    if (port != nullptr && wait_ms > 0) {
        DR_TRY(dr_nodes_ask(out->earlier, wait_ms, &out->nodes, err));
    }
    DR_TRY(dr_busy_read(q, &out->busy, err));
    if (port != nullptr) {
        rc = port->list(port->arg, &out->tables, err);
        *is_silent = rc != DR_OK;
    }
    DR_TRY(rc);
    return find_orphans(q, out, err);
}

enum dr_code dr_seen_look(struct dr_queue *q, const struct dr_context *context, uint32_t wait_ms,
                          struct dr_seen *out, struct dr_err *err)
{
    *out = (struct dr_seen){.orphans = json_array()};
    const struct dr_catalog_port *port = context == nullptr ? nullptr : context->catalog;
    bool is_silent = false;
    out->identity = dr_identity_of(port);
    enum dr_code rc = look_everywhere(q, port, wait_ms, out, &is_silent, err);
    if (rc != DR_OK) {
        dr_seen_fini(out);
        out->is_catalog_silent = is_silent;
    }
    return rc;
}

void dr_seen_fini(struct dr_seen *s)
{
    json_decref(s->tables);
    json_decref(s->earlier);
    json_decref(s->nodes);
    json_decref(s->busy);
    json_decref(s->orphans);
    *s = (struct dr_seen){};
}
