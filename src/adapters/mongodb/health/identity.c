/* SPDX-License-Identifier: Apache-2.0 */
/* Tells which deployment this is, which members it has, and whether a node may have lost writes.
 * What the login may not read is left out. Runs on the handle's thread. */
#include <netdb.h>

#include <stdio.h>
#include <string.h>

#include "adapters/mongodb/health/health.h"

constexpr int DATABASES_MAX = 12;
constexpr int COLLECTIONS_PER_DATABASE = 3;
constexpr int ROUTERS_MAX = 16;
constexpr int64_t ROUTER_SILENCE_MS_MAX = 5 * 60 * 1000; /* a router reports every ten seconds */

/* A word that does not fit is left out. */
static void add_word(char *words, const char *prefix, const char *text)
{
    size_t used = strlen(words);
    if (text != nullptr && text[0] != '\0' &&
        used + strlen(prefix) + strlen(text) + 2 <= DR_STORE_IDENTITY_BYTES) {
        (void)snprintf(words + used, DR_STORE_IDENTITY_BYTES - used, "%s%s%s", used > 0 ? " " : "",
                       prefix, text);
    }
}

/* Adds the ObjectId or UUID at `path`, if there is one. */
static void add_id(char *words, const char *prefix, const bson_t *doc, const char *path)
{
    char text[MONGODB_UUID_TEXT_BYTES];
    bson_iter_t top, it;
    if (!bson_iter_init(&top, doc) || !bson_iter_find_descendant(&top, path, &it)) {
        return;
    }
    if (BSON_ITER_HOLDS_OID(&it)) {
        bson_oid_to_string(bson_iter_oid(&it), text);
        add_word(words, prefix, text);
    } else {
        add_word(words, prefix, mongodb_uuid_text(bson_iter_value(&it), text));
    }
}

/* Takes `command` over. A refusal gives a reply without the fields that were asked for. */
static enum dr_code ask(struct mongodb_store *s, const char *database, bson_t *command,
                        bson_t *reply, struct dr_err *err)
{
    enum dr_code rc = mongodb_run(s, database, command, false, true, reply, "identify", err);
    bson_destroy(command);
    return rc;
}

/* ---- the deployment ---- */

/* Takes `filter` over. */
static enum dr_code add_collections(struct mongodb_store *s, const char *database, bson_t *filter,
                                    char *words, struct dr_err *err)
{
    bson_t reply, listed;
    bson_iter_t it;
    enum dr_code rc = ask(
        s, database, BCON_NEW("listCollections", BCON_INT32(1), "filter", BCON_DOCUMENT(filter)),
        &reply, err);
    bool has_list = mongodb_list(&reply, "cursor.firstBatch", &it);
    for (int n = 0; has_list && n < COLLECTIONS_PER_DATABASE && mongodb_next_document(&it, &listed);
         n++) {
        add_id(words, "mongodb-collection:", &listed, "info.uuid");
        if (strcmp(database, "admin") == 0 && !bson_empty(filter)) { /* it is never dropped */
            add_id(words, "mongodb-server:", &listed, "info.uuid");
        }
    }
    bson_destroy(&reply);
    bson_destroy(filter);
    return rc;
}

/* For a login that sees only its own databases. All members of a set share a collection's UUID. */
static enum dr_code add_own_collections(struct mongodb_store *s, char *words, struct dr_err *err)
{
    bson_t reply, database;
    bson_iter_t it;
    enum dr_code rc =
        ask(s, "admin", BCON_NEW("listDatabases", BCON_INT32(1), "nameOnly", BCON_BOOL(true)),
            &reply, err);
    bool has_list = mongodb_list(&reply, "databases", &it);
    for (int n = 0;
         rc == DR_OK && has_list && n < DATABASES_MAX && mongodb_next_document(&it, &database);
         n++) {
        rc = add_collections(s, mongodb_text(&database, "name"), bson_new(), words, err);
    }
    bson_destroy(&reply);
    return rc;
}

static enum dr_code add_cluster(struct mongodb_store *s, char *words, struct dr_err *err)
{
    DR_AUTO(document) bson_t reply = BSON_INITIALIZER;
    /* Not through drover.configUri, which may be left over from another cluster. */
    DR_AUTO(bson) bson_t *command = BCON_NEW("find", "version");
    if (mongoc_client_read_command_with_opts(s->client, "config", command, nullptr, nullptr, &reply,
                                             nullptr)) {
        add_id(words, "mongodb-cluster:", &reply, "cursor.firstBatch.0.clusterId");
    }
    return words[0] != '\0' ? DR_OK : add_own_collections(s, words, err);
}

static enum dr_code add_server(struct mongodb_store *s, char *words, struct dr_err *err)
{
    DR_AUTO(document) bson_t reply = BSON_INITIALIZER;
    enum dr_code rc = ask(s, "admin", BCON_NEW("replSetGetConfig", BCON_INT32(1)), &reply, err);
    add_id(words, "mongodb-set:", &reply, "config.settings.replicaSetId");
    DR_TRY(rc);
    /* A server creates this collection once, at its first start. */
    DR_TRY(add_collections(s, "admin", BCON_NEW("name", "system.version"), words, err));
    return words[0] != '\0' ? DR_OK : add_own_collections(s, words, err);
}

/* ---- its members ---- */

static void add_members(const bson_t *hello, const char *list, char *hosts)
{
    bson_iter_t it;
    bool has_list = mongodb_list(hello, list, &it);
    while (has_list && bson_iter_next(&it)) {
        add_word(hosts, "", BSON_ITER_HOLDS_UTF8(&it) ? bson_iter_utf8(&it, nullptr) : "");
    }
}

static enum dr_code add_routers(struct mongodb_store *s, const bson_t *hello, char *hosts,
                                struct dr_err *err)
{
    bson_t reply, router;
    bson_iter_t it;
    int64_t now_ms = bson_iter_init_find(&it, hello, "localTime") ? bson_iter_date_time(&it) : 0;
    enum dr_code rc = ask(s, "config",
                          BCON_NEW("find", "mongos", "filter", "{", "ping", "{", "$gt",
                                   BCON_DATE_TIME(now_ms - ROUTER_SILENCE_MS_MAX), "}", "}",
                                   "limit", BCON_INT32(ROUTERS_MAX)),
                          &reply, err);
    bool has_list = mongodb_list(&reply, "cursor.firstBatch", &it);
    while (has_list && mongodb_next_document(&it, &router)) {
        add_word(hosts, "", mongodb_text(&router, "_id"));
    }
    bson_destroy(&reply);
    return rc;
}

/* ---- a node's history ---- */

static void add_history(const bson_t *hello, char *history)
{
    add_id(history, "process:", hello, "topologyVersion.processId"); /* from 4.4 */
    add_id(history, "election:", hello, "electionId");
}

/* A shard that has never answered is asked only once, because each try may cost a timeout. */
static void add_shard_history(struct mongodb_store *s, const char *node, char *history)
{
    struct dr_err unreadable;
    bson_t hello;
    struct mongodb_shard *shard = mongodb_shard_find(s, node);
    if (shard == nullptr || shard->is_out_of_reach) {
        return;
    }
    DR_AUTO(bson) bson_t *command = BCON_NEW("isMaster", BCON_INT32(1));
    if (mongodb_run_on_shard(s, shard, "admin", command, &hello, &unreadable) == DR_OK) {
        shard->has_history = true;
        add_history(&hello, history);
    } else {
        shard->is_out_of_reach = !shard->has_history;
    }
    bson_destroy(&hello);
}

static enum dr_code learn_deployment(struct mongodb_store *s, const bson_t *hello,
                                     struct dr_store_identity *out, struct dr_err *err)
{
    if (!s->is_router) {
        add_members(hello, "hosts", out->hosts);
        add_members(hello, "passives", out->hosts);
        return add_server(s, out->database, err);
    }
    DR_TRY(add_routers(s, hello, out->hosts, err));
    return add_cluster(s, out->database, err);
}

enum dr_code mongodb_identify(void *impl, const char *node, struct dr_store_identity *out,
                              struct dr_err *err)
{
    struct mongodb_store *s = impl;
    DR_AUTO(document) bson_t hello = BSON_INITIALIZER;
    enum dr_code rc = mongodb_ask(s, "isMaster", &hello, err);
    /* A URL without replicaSet stays with its one host. This makes the engine try the others. */
    if (rc == DR_OK && !s->is_planning && !mongodb_is_true(&hello, "ismaster")) {
        rc = dr_fail(
            err, DR_UNREACHABLE,
            "mongodb: the URL names a member that is not the primary; add ?replicaSet=%.64s",
            mongodb_text(&hello, "setName"));
    }
    if (rc == DR_OK) {
        rc = learn_deployment(s, &hello, out, err);
    }
    if (mongoc_uri_get_srv_hostname(mongoc_client_get_uri(s->client)) != nullptr) {
        out->hosts[0] = '\0'; /* DNS names the members, and such a URL takes no port */
    }
    DR_TRY(rc);
    dr_copy_text(out->product, sizeof out->product, "MongoDB");
    dr_copy_text(out->version, sizeof out->version, s->version);
    if (node != nullptr && s->is_router) {
        add_shard_history(s, node, out->history);
    } else if (node != nullptr) {
        add_history(&hello, out->history);
    }
    return DR_OK;
}
