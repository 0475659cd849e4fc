/* SPDX-License-Identifier: Apache-2.0 */
/* Queries all nodes in parallel, one thread each, within one time limit. The thread of a slow node
 * runs on until its own timeout, and its answer is discarded. */
#include <pthread.h>
#include <string.h>

#include "base/array.h"
#include "base/json_build.h"
#include "base/mem.h"
#include "base/text.h"
#include "shard_admin/admin.h"
#include "tables/health/health_private.h"

constexpr int THREADS_MAX = 16;
constexpr size_t ARENA_BLOCK_BYTES = 16 * 1024;

struct one_node {
    char *name, *url;
    bool is_manticore;
    bool has_shards;      /* false if it is only a front */
    json_t *fronts;       /* name -> record of the tables whose front it should be */
    json_t *models;       /* name of a table that has fronts -> one of its shards here */
    json_t *message_text; /* NULL: nothing yet */
};

/* Shared by the caller and its threads. The last to finish frees it. */
struct round {
    pthread_mutex_t mutex;
    pthread_cond_t changed;
    struct one_node *node;
    uint32_t count, next, done, users;
};

static void leave(struct round *r)
{
    (void)pthread_mutex_lock(&r->mutex);
    bool is_last = --r->users == 0;
    (void)pthread_mutex_unlock(&r->mutex);
    if (!is_last) {
        return;
    }
    for (uint32_t i = 0; i < r->count; i++) {
        dr_free(r->node[i].name);
        dr_free(r->node[i].url);
        json_decref(r->node[i].fronts);
        json_decref(r->node[i].models);
        json_decref(r->node[i].message_text);
    }
    (void)pthread_cond_destroy(&r->changed);
    (void)pthread_mutex_destroy(&r->mutex);
    dr_free(r->node);
    dr_free(r);
}

/* --- one node ----------------------------------------------------------------------------------
 */

static json_t *record_json(const struct dr_shard_record *r)
{
    return json_pack("{s:s, s:s, s:s, s:s, s:s, s:I, s:b}", "name", r->name, "table",
                     r->table == nullptr ? "" : r->table, "owner",
                     r->owner == nullptr ? "" : r->owner, "operation",
                     r->operation == nullptr ? "" : r->operation, "role",
                     r->role == nullptr ? "" : r->role, "created_at", (json_int_t)r->created_at,
                     "exists", (int)r->exists);
}

static enum dr_code ask_records(struct dr_store *s, json_t *message_text, struct dr_err *err)
{
    struct dr_shard_record *record = nullptr;
    uint32_t count = 0;
    DR_AUTO(json) json_t *list = json_array();
    DR_AUTO(arena) struct dr_arena *a = dr_arena_create(ARENA_BLOCK_BYTES);
    DR_TRY(dr_shard_records(s, a, &record, &count, err));
    for (uint32_t i = 0; i < count; i++) {
        DR_TRY(dr_json_add(list, record_json(&record[i]), err));
    }
    DR_TRY(dr_json_set(message_text, "records", json_incref(list), err));
    json_t *owners = nullptr;
    DR_TRY(dr_shard_owners(s, &owners, err));
    return dr_json_set(message_text, "owners", owners, err);
}

/* A table that is not there is reported by other means. */
static enum dr_code ask_facts(struct dr_store *s, const char *table, json_t *message_text,
                              struct dr_err *err)
{
    json_t *facts = nullptr;
    enum dr_code rc = dr_front_describe(s, table, &facts, err);
    if (rc == DR_NOT_FOUND) {
        dr_err_clear(err);
        return DR_OK;
    }
    DR_TRY(rc);
    return dr_json_set(json_object_get(message_text, "tables"), table, facts, err);
}

/* Otherwise an operation may hold the table's locks for long. */
static bool is_ready(const json_t *table)
{
    return strcmp(dr_json_get_string(table, "state"), "ready") == 0;
}

static enum dr_code ask_fronts(struct dr_store *s, const struct one_node *n, json_t *message_text,
                               struct dr_err *err)
{
    json_t *lost = json_array();
    DR_TRY(dr_json_set(message_text, "lost_fronts", lost, err));
    json_t *stale = json_array();
    DR_TRY(dr_json_set(message_text, "stale_fronts", stale, err));
    DR_TRY(dr_json_set(message_text, "tables", json_object(), err));
    DR_JSON_MEMBERS (table, record, n->fronts) {
        const char *owner = dr_json_get_string(record, "uuid");
        const struct dr_shard_id id = {
            .name = table, .table = table, .owner = owner, .operation = owner};
        bool exists = true;
        bool is_stale = false;
        DR_TRY(dr_front_is_stale(s, &id, &is_stale, err));
        DR_TRY(is_ready(record) ? dr_front_exists(s, &id, &exists, err) : DR_OK);
        if (!exists || is_stale) {
            DR_TRY(dr_json_add(is_stale ? stale : lost, json_string(table), err));
        } else if (is_ready(record)) {
            DR_TRY(ask_facts(s, table, message_text, err));
        }
    }
    DR_JSON_MEMBERS (table, shard, n->models) {
        DR_TRY(ask_facts(s, json_string_value(shard), message_text, err));
    }
    return DR_OK;
}

/* A Manticore node describes its own tables and clusters. */
static enum dr_code ask_clusters(struct dr_store *s, json_t *message_text, struct dr_err *err)
{
    DR_AUTO(json) json_t *facts = nullptr;
    DR_AUTO(json) json_t *clusters = json_array();
    DR_TRY(dr_shard_node_facts(s, "{}", &facts, err));
    DR_JSON_MEMBERS (name, ignored, json_object_get(facts, "clusters")) {
        (void)ignored;
        (void)json_array_append_new(clusters, json_string(name));
    }
    json_t *tables = json_object_get(facts, "system_tables");
    if (json_object_set(message_text, "clusters", clusters) != 0 ||
        json_object_set(message_text, "facts", facts) != 0 ||
        (tables != nullptr && json_object_set(message_text, "system_tables", tables) != 0)) {
        return dr_fail_text(err);
    }
    return DR_OK;
}

static json_t *ask_node(const struct one_node *n)
{
    struct dr_err err = {};
    struct dr_store *s = nullptr;
    json_t *message_text = json_object();
    DR_AUTO(secret) char *url = nullptr;
    enum dr_code rc = dr_shard_open(n->url, &s, &url, &err);
    if (rc == DR_OK && url != nullptr) {
        (void)json_object_set_new(message_text, "hosts_changed",
                                  json_boolean(strcmp(url, n->url) != 0));
        rc = n->is_manticore ? ask_clusters(s, message_text, &err)
                             : ask_records(s, message_text, &err);
    }
    if (rc == DR_DENIED && s != nullptr && !n->has_shards) { /* the records are another account's */
        rc = DR_OK;
    }
    if (rc == DR_OK) {
        rc = ask_fronts(s, n, message_text, &err);
    }
    dr_store_close(s);
    (void)json_object_set_new(message_text, "answered", json_boolean(rc == DR_OK));
    (void)json_object_set_new(message_text, "why", json_string(rc == DR_OK ? "" : err.msg));
    return message_text;
}

static void *ask_some(void *arg)
{
    struct round *r = arg;
    (void)pthread_mutex_lock(&r->mutex);
    while (r->next < r->count) {
        struct one_node *n = &r->node[r->next++];
        (void)pthread_mutex_unlock(&r->mutex);
        json_t *message_text = ask_node(n);
        (void)pthread_mutex_lock(&r->mutex);
        n->message_text = message_text;
        r->done++;
        (void)pthread_cond_signal(&r->changed);
    }
    (void)pthread_mutex_unlock(&r->mutex);
    leave(r);
    return nullptr;
}

/* --- all of them -------------------------------------------------------------------------------
 */

static struct one_node *find_node(const struct round *r, const char *url)
{
    for (uint32_t i = 0; i < r->count; i++) {
        if (strcmp(r->node[i].url, url) == 0) {
            return &r->node[i];
        }
    }
    return nullptr;
}

/* The first shard that the node holds of a table that has fronts, or NULL. */
static json_t *model_of(const json_t *table, const char *node)
{
    const json_t *nodes = json_object_get(table, "nodes");
    const json_t *shards = json_object_get(table, "shards");
    bool has_front = false;
    for (size_t i = 0; i < json_array_size(nodes); i++) {
        has_front = has_front || dr_json_get_flag(json_array_get(nodes, i), "front");
    }
    for (size_t i = 0; has_front && i < json_array_size(shards); i++) {
        const json_t *shard = json_array_get(shards, i);
        const char *holder =
            json_string_value(json_array_get(json_object_get(shard, "holders"), 0));
        if (holder != nullptr && strcmp(holder, node) == 0) {
            return json_object_get(shard, "table");
        }
    }
    return nullptr;
}

/* The threads get copies, because they may outlive the records. */
static enum dr_code note_front(struct one_node *n, const json_t *table, const json_t *node,
                               struct dr_err *err)
{
    const bool is_front = dr_json_get_flag(node, "front");
    const json_t *value = is_front ? table : model_of(table, dr_json_get_string(node, "name"));
    n->has_shards = n->has_shards || !is_front;
    if (value == nullptr || !(is_front || is_ready(table))) {
        return DR_OK;
    }
    return dr_json_set(is_front ? n->fronts : n->models, dr_json_get_string(table, "name"),
                       json_deep_copy(value), err);
}

static enum dr_code add_node(struct round *r, size_t *room, const json_t *table, const json_t *node,
                             struct dr_err *err)
{
    const char *url = dr_json_get_string(node, "url");
    struct one_node *n = find_node(r, url);
    if (url[0] == '\0' || n != nullptr) {
        return n == nullptr ? DR_OK : note_front(n, table, node, err);
    }
    DR_ARRAY_GROW(r->node, r->count, *room);
    n = &r->node[r->count++];
    *n = (struct one_node){.name = dr_strdup(dr_json_get_string(node, "name")),
                           .url = dr_strdup(url),
                           .fronts = json_object(),
                           .models = json_object(),
                           .is_manticore =
                               strcmp(dr_json_get_string(table, "engine"), "manticore") == 0};
    return note_front(n, table, node, err);
}

static enum dr_code add_nodes(struct round *r, const json_t *tables, struct dr_err *err)
{
    size_t room = 0;
    DR_JSON_EACH (table, tables) {
        DR_JSON_EACH (node, json_object_get(table, "nodes")) {
            DR_TRY(add_node(r, &room, table, node, err));
        }
    }
    return DR_OK;
}

static enum dr_code start_threads(struct round *r, struct dr_err *err)
{
    pthread_attr_t how;
    uint32_t started = 0;
    uint32_t wanted = r->count < THREADS_MAX ? r->count : THREADS_MAX;
    (void)pthread_attr_init(&how);
    (void)pthread_attr_setdetachstate(&how, PTHREAD_CREATE_DETACHED);
    for (; started < wanted; started++) {
        pthread_t thread;
        (void)pthread_mutex_lock(&r->mutex);
        r->users++;
        (void)pthread_mutex_unlock(&r->mutex);
        if (pthread_create(&thread, &how, ask_some, r) != 0) {
            (void)pthread_mutex_lock(&r->mutex);
            r->users--;
            (void)pthread_mutex_unlock(&r->mutex);
            break;
        }
    }
    (void)pthread_attr_destroy(&how);
    return started == 0 && wanted > 0
               ? dr_fail(err, DR_NOMEM,
                         "no thread to ask the nodes with; raise the limit of "
                         "processes (ulimit -u)")
               : DR_OK;
}

static void wait_for_all(struct round *r, uint32_t wait_ms)
{
    struct timespec until;
    (void)clock_gettime(CLOCK_MONOTONIC, &until);
    until.tv_sec += wait_ms / 1000;
    until.tv_nsec += (long)(wait_ms % 1000) * 1000000;
    if (until.tv_nsec >= 1000000000) {
        until.tv_sec++;
        until.tv_nsec -= 1000000000;
    }
    (void)pthread_mutex_lock(&r->mutex);
    while (r->done < r->count && pthread_cond_timedwait(&r->changed, &r->mutex, &until) == 0) {
    }
    r->next = r->count; /* do not start the remaining queries */
    (void)pthread_mutex_unlock(&r->mutex);
}

/* Collects the answers. */
static json_t *result_of(struct one_node *n)
{
    json_t *j = n->message_text;
    n->message_text = nullptr;
    if (j == nullptr) {
        j = json_pack("{s:b, s:s}", "answered", 0, "why", "it did not answer in time");
    }
    dr_json_put(&j, "name", json_string(n->name));
    dr_json_put(&j, "url", json_string(n->url));
    dr_json_put(&j, "engine", json_string(n->is_manticore ? "manticore" : "sql"));
    return j;
}

static struct round *make_round(void)
{
    pthread_condattr_t clock;
    struct round *r = dr_calloc(1, sizeof *r);
    (void)pthread_mutex_init(&r->mutex, nullptr);
    (void)pthread_condattr_init(&clock);
    (void)pthread_condattr_setclock(&clock, CLOCK_MONOTONIC);
    (void)pthread_cond_init(&r->changed, &clock);
    (void)pthread_condattr_destroy(&clock);
    r->users = 1;
    return r;
}

static enum dr_code ask_all(struct round *r, const json_t *tables, uint32_t wait_ms,
                            struct dr_err *err)
{
    DR_TRY(add_nodes(r, tables, err));
    DR_TRY(start_threads(r, err));
    wait_for_all(r, wait_ms);
    return DR_OK;
}

enum dr_code dr_nodes_ask(const json_t *tables, uint32_t wait_ms, json_t **out, struct dr_err *err)
{
    *out = nullptr;
    struct round *r = make_round();
    json_t *list = json_array();
    enum dr_code rc = ask_all(r, tables, wait_ms, err);
    (void)pthread_mutex_lock(&r->mutex);
    for (uint32_t i = 0; rc == DR_OK && i < r->count; i++) {
        rc = dr_json_add(list, result_of(&r->node[i]), err);
    }
    (void)pthread_mutex_unlock(&r->mutex);
    leave(r);
    if (rc != DR_OK) {
        json_decref(list);
        return rc;
    }
    *out = list;
    return DR_OK;
}
