/* SPDX-License-Identifier: Apache-2.0 */
/* Connections: the router (or replica set), the cluster's metadata, and the shards themselves for
 * health and orphans. Reads go to primaries whatever the URL says: a secondary may show what is
 * gone. */
#include <netdb.h>

#include <stdio.h>
#include <string.h>

#include "adapters/mongodb/connection/connection.h"
#include "base/named.h"
#include "base/password.h"
#include "base/text.h"
#include "base/url.h"

constexpr int64_t SELECTION_MS = 5000;
constexpr int64_t SOCKET_MS = 60000;
constexpr int64_t DIRECT_SELECTION_MS = 2000;
constexpr int64_t DIRECT_CONNECT_MS = 1000;
constexpr int64_t DIRECT_SOCKET_MS = 5000;
constexpr size_t SCRATCH_BLOCK_BYTES = 64 * 1024;

/* The library would take a part of such a password for a host, and name it in its messages. */
static bool has_unclear_password(const char *text)
{
    const struct dr_url_part password = dr_url_split(text, true).password;
    return dr_url_has_stray_password(text) ||
           (password.at != nullptr && memchr(password.at, '@', password.len) != nullptr);
}

static enum dr_code parse_uri(const char *text, const char *what, mongoc_uri_t **out,
                              struct dr_err *err)
{
    bson_error_t e;
    DR_AUTO(secret) char *whole = nullptr;
    *out = nullptr;
    DR_AUTO(secret) char *resolved = nullptr;
    DR_TRY(dr_named_resolve(text, &resolved, err));
    const bool is_unclear = has_unclear_password(resolved != nullptr ? resolved : text);
    DR_TRY(mongodb_url_add_password(resolved != nullptr ? resolved : text, &whole, err));
    *out = is_unclear ? nullptr : mongoc_uri_new_with_error(whole, &e);
    if (*out == nullptr) { /* the library's text may quote parts of the URI, so it is not shown */
        return dr_fail(err, DR_INPUT,
                       "mongodb: %s is not a valid URI; write "
                       "mongodb://[user:password@]host:port[,host:port...]/[database][?options] "
                       "and percent-encode user and password",
                       what);
    }
    const bson_t *options = mongoc_uri_get_options(*out);
    if (!bson_has_field(options, MONGOC_URI_SERVERSELECTIONTIMEOUTMS)) {
        mongoc_uri_set_option_as_int32(*out, MONGOC_URI_SERVERSELECTIONTIMEOUTMS, SELECTION_MS);
    }
    if (!bson_has_field(options, MONGOC_URI_SERVERSELECTIONTRYONCE)) {
        mongoc_uri_set_option_as_bool(*out, MONGOC_URI_SERVERSELECTIONTRYONCE, false);
    }
    if (!bson_has_field(options, MONGOC_URI_SOCKETTIMEOUTMS)) {
        mongoc_uri_set_option_as_int32(*out, MONGOC_URI_SOCKETTIMEOUTMS, SOCKET_MS);
    }
    if (mongoc_uri_get_appname(*out) == nullptr) {
        mongoc_uri_set_appname(*out, "drover");
    }
    return DR_OK;
}

/* The library keeps this login. If it is refused later, the worker opens the store again. */
static enum dr_code set_login(mongoc_uri_t *uri, const char *what, struct dr_err *err)
{
    DR_AUTO(login) struct dr_login login = {};
    DR_TRY(dr_login_read(mongoc_uri_get_username(uri), mongoc_uri_get_password(uri), &login, err));
    if ((login.user != nullptr && !mongoc_uri_set_username(uri, login.user)) ||
        (login.password != nullptr && !mongoc_uri_set_password(uri, login.password))) {
        return dr_fail(err, DR_INPUT, "mongodb: the login for %s is not valid UTF-8", what);
    }
    return DR_OK;
}

enum dr_code mongodb_connect(const char *text, const char *what, mongoc_client_t **out,
                             struct dr_err *err)
{
    bson_error_t e;
    mongoc_uri_t *uri = nullptr;
    *out = nullptr;
    DR_TRY(parse_uri(text, what, &uri, err));
    const mongoc_write_concern_t *wc = mongoc_uri_get_write_concern(uri);
    if (wc != nullptr && !mongoc_write_concern_is_acknowledged(wc)) {
        mongoc_uri_destroy(uri);
        return dr_fail(err, DR_INPUT,
                       "mongodb: %s asks for w=0, so no erase would ever be confirmed; use "
                       "w=majority",
                       what);
    }
    const enum dr_code rc = set_login(uri, what, err);
    if (rc != DR_OK) {
        mongoc_uri_destroy(uri);
        return rc;
    }
    *out = mongoc_client_new_from_uri_with_error(uri, &e);
    mongoc_uri_destroy(uri);
    if (*out == nullptr) {
        return dr_fail(err, DR_INPUT, "mongodb: %s cannot be used: %.300s", what, e.message);
    }
    (void)mongoc_client_set_error_api(*out, MONGOC_ERROR_API_VERSION_2);
    mongoc_read_prefs_t *primary = mongoc_read_prefs_new(MONGOC_READ_PRIMARY);
    mongoc_client_set_read_prefs(*out, primary);
    mongoc_read_prefs_destroy(primary);
    /* mongodb_append_write_concern adds the concern to each command, so the client must not add it
     * too.
     */
    mongoc_write_concern_t *none = mongoc_write_concern_new();
    mongoc_client_set_write_concern(*out, none);
    mongoc_write_concern_destroy(none);
    return DR_OK;
}

static bool is_config(const struct mongodb_store *s, const char *database)
{
    return strcmp(database, "config") == 0 || strcmp(database, s->config_db) == 0;
}

static mongoc_client_t *client_for(const struct mongodb_store *s, const char *database,
                                   const char **name_out)
{
    bool is_metadata = is_config(s, database);
    *name_out = is_metadata ? s->config_db : database;
    return is_metadata ? s->config : s->client;
}

static bool is_reply_ok(const bson_t *reply)
{
    bson_iter_t it;
    return bson_iter_init_find(&it, reply, "ok") && bson_iter_as_bool(&it) &&
           !bson_has_field(reply, "writeErrors") && !bson_has_field(reply, "writeConcernError");
}

enum dr_code mongodb_run(struct mongodb_store *s, const char *database, const bson_t *command,
                         bool is_write, bool accepts_errors, bson_t *reply, const char *what,
                         struct dr_err *err)
{
    bson_error_t e = {};
    const char *name = nullptr;
    mongoc_client_t *client = client_for(s, database, &name);
    bool is_ok =
        is_write ? mongoc_client_write_command_with_opts(client, name, command, nullptr, reply, &e)
                 : mongoc_client_read_command_with_opts(client, name, command, nullptr, nullptr,
                                                        reply, &e);
    if (bson_has_field(reply, "ok") && (accepts_errors || (is_ok && is_reply_ok(reply)))) {
        return DR_OK;
    }
    return mongodb_fail(s, &e, reply, is_write, what, err);
}

enum dr_code mongodb_ask(struct mongodb_store *s, const char *name, bson_t *reply,
                         struct dr_err *err)
{
    DR_AUTO(bson) bson_t *command = BCON_NEW(name, BCON_INT32(1));
    return mongodb_run(s, "admin", command, false, false, reply, name, err);
}

static mongoc_cursor_t *find(mongoc_client_t *client, const char *database, const char *collection,
                             const bson_t *query, const bson_t *opts,
                             const mongoc_read_prefs_t *prefs)
{
    mongoc_collection_t *c = mongoc_client_get_collection(client, database, collection);
    mongoc_cursor_t *cursor = mongoc_collection_find_with_opts(c, query, opts, prefs);
    mongoc_collection_destroy(c);
    return cursor;
}

mongoc_cursor_t *mongodb_find(mongoc_client_t *client, const char *database, const char *collection,
                              const bson_t *query, const bson_t *opts)
{
    return find(client, database, collection, query, opts, nullptr);
}

mongoc_cursor_t *mongodb_find_on_primary(mongoc_client_t *client, const char *database,
                                         const char *collection, const bson_t *query,
                                         const bson_t *opts)
{
    mongoc_read_prefs_t *primary = mongoc_read_prefs_new(MONGOC_READ_PRIMARY);
    mongoc_cursor_t *cursor = find(client, database, collection, query, opts, primary);
    mongoc_read_prefs_destroy(primary);
    return cursor;
}

enum dr_code mongodb_cursor_status(const struct mongodb_store *s, mongoc_cursor_t *cursor,
                                   const char *what, struct dr_err *err)
{
    bson_error_t e;
    const bson_t *reply = nullptr;
    return mongoc_cursor_error_document(cursor, &e, &reply)
               ? mongodb_fail(s, &e, reply, false, what, err)
               : DR_OK;
}

enum dr_code mongodb_cursor_end(const struct mongodb_store *s, mongoc_cursor_t *cursor,
                                enum dr_code rc, const char *what, struct dr_err *err)
{
    const enum dr_code status = rc != DR_OK ? rc : mongodb_cursor_status(s, cursor, what, err);
    mongoc_cursor_destroy(cursor);
    return status;
}

enum dr_code mongodb_find_one(struct mongodb_store *s, const char *database, const char *collection,
                              const bson_t *query, const bson_t *opts, bson_t **out,
                              struct dr_err *err)
{
    DR_AUTO(document) bson_t limited = BSON_INITIALIZER;
    const bson_t *doc = nullptr;
    const char *name = nullptr;
    char what[MONGODB_NS_BYTES + 32];
    *out = nullptr;
    mongoc_client_t *client = client_for(s, database, &name);
    if (opts != nullptr) {
        bson_copy_to_excluding_noinit(opts, &limited, "limit", nullptr);
    }
    BSON_APPEND_INT64(&limited, "limit", 1);
    mongoc_cursor_t *cursor = mongodb_find(client, name, collection, query, &limited);
    if (mongoc_cursor_next(cursor, &doc)) {
        *out = bson_copy(doc);
    }
    (void)snprintf(what, sizeof what, "read %s.%s", name, collection);
    return mongodb_cursor_end(s, cursor, DR_OK, what, err);
}

static void fini_shards(struct mongodb_store *s)
{
    for (uint32_t i = 0; i < s->shard_count; i++) {
        dr_free(s->shard[i].host);
        if (s->shard[i].direct != s->client) {
            mongoc_client_destroy(s->shard[i].direct);
        }
    }
    dr_free(s->shard);
    s->shard = nullptr;
    s->shard_count = 0;
}

/* A shard that is known already keeps its connection, unless it has moved to other hosts. */
static enum dr_code add_shard(struct mongodb_store *s, struct mongodb_shard *fresh, uint32_t *count,
                              const char *name, const char *host, struct dr_err *err)
{
    if (*count == MONGODB_SHARDS_MAX) {
        return dr_fail(err, DR_UNSUPPORTED, "mongodb: more than %d shards", MONGODB_SHARDS_MAX);
    }
    if (name[0] == '\0' || strlen(name) >= MONGODB_NAME_BYTES) {
        return dr_fail(err, DR_UNSUPPORTED, "mongodb: a shard's name is empty or longer than %d",
                       MONGODB_NAME_BYTES - 1);
    }
    struct mongodb_shard *to = &fresh[*count];
    dr_copy_text(to->name, sizeof to->name, name);
    to->host = dr_strdup(host);
    (*count)++;
    struct mongodb_shard *old = mongodb_shard_find(s, name);
    if (old != nullptr && strcmp(old->host, host) == 0) {
        to->direct = old->direct;
        to->is_direct_tried = old->is_direct_tried;
        to->is_written = old->is_written;
        to->denied_until = old->denied_until;
        to->has_history = old->has_history;
        to->is_out_of_reach = old->is_out_of_reach;
        dr_copy_text(to->why_unreadable, sizeof to->why_unreadable, old->why_unreadable);
        old->direct = nullptr;
    }
    return DR_OK;
}

static enum dr_code read_shards(struct mongodb_store *s, struct mongodb_shard *fresh,
                                uint32_t *count, struct dr_err *err)
{
    DR_AUTO(document) bson_t query = BSON_INITIALIZER;
    DR_AUTO(bson) bson_t *opts = BCON_NEW("sort", "{", "_id", BCON_INT32(1), "}");
    const bson_t *doc = nullptr;
    enum dr_code rc = DR_OK;
    mongoc_cursor_t *cursor = mongodb_find(s->config, s->config_db, "shards", &query, opts);
    while (rc == DR_OK && mongoc_cursor_next(cursor, &doc)) {
        rc = add_shard(s, fresh, count, mongodb_text(doc, "_id"), mongodb_text(doc, "host"), err);
    }
    DR_TRY(mongodb_cursor_end(s, cursor, rc, "read the list of shards (config.shards)", err));
    if (*count == 0) {
        return dr_fail(
            err, DR_NOT_FOUND,
            "mongodb: %s.shards names no shard; check drover.configUri and drover.configDb",
            s->config_db);
    }
    return DR_OK;
}

enum dr_code mongodb_learn_shards(struct mongodb_store *s, struct dr_err *err)
{
    if (!s->is_router || s->is_config_hidden) {
        return DR_OK; /* one shard, learned when the store was opened */
    }
    uint32_t count = 0;
    struct mongodb_shard *fresh = dr_calloc(MONGODB_SHARDS_MAX, sizeof *fresh);
    enum dr_code rc = read_shards(s, fresh, &count, err);
    if (rc != DR_OK && count == 0) {
        dr_free(fresh);
        return rc;
    }
    /* Also after an error: connections of the old list live in the new one now. */
    fini_shards(s);
    s->shard = fresh;
    s->shard_count = count;
    return rc;
}

struct mongodb_shard *mongodb_shard_find(struct mongodb_store *s, const char *name)
{
    for (uint32_t i = 0; i < s->shard_count; i++) {
        if (strcmp(s->shard[i].name, name) == 0) {
            return &s->shard[i];
        }
    }
    return nullptr;
}

/* Credentials and TLS as the store's URL has them; hosts, set and short limits of its own. */
static mongoc_uri_t *direct_uri(const struct mongodb_store *s, const struct mongodb_shard *shard)
{
    static const char *const kept[] = {"tls", "ssl", "authsource", "authmechanism", "compressors"};
    const mongoc_uri_t *main_uri = mongoc_client_get_uri(s->client);
    const char *slash = strchr(shard->host, '/');
    const char *hosts = slash == nullptr ? shard->host : slash + 1;
    char *text = slash == nullptr ? dr_asprintf("mongodb://%s/", hosts)
                                  : dr_asprintf("mongodb://%s/?replicaSet=%.*s", hosts,
                                                (int)(slash - shard->host), shard->host);
    mongoc_uri_t *uri = mongoc_uri_new(text);
    bson_iter_t it;
    dr_free(text);
    if (uri == nullptr) {
        return nullptr;
    }
    if (mongoc_uri_get_username(main_uri) != nullptr) {
        (void)mongoc_uri_set_username(uri, mongoc_uri_get_username(main_uri));
        (void)mongoc_uri_set_auth_source(uri, mongoc_uri_get_auth_source(main_uri));
    }
    if (mongoc_uri_get_password(main_uri) != nullptr) {
        (void)mongoc_uri_set_password(uri, mongoc_uri_get_password(main_uri));
    }
    if (mongoc_uri_get_auth_mechanism(main_uri) != nullptr) {
        (void)mongoc_uri_set_auth_mechanism(uri, mongoc_uri_get_auth_mechanism(main_uri));
    }
    (void)bson_iter_init(&it, mongoc_uri_get_options(main_uri));
    while (bson_iter_next(&it)) {
        const char *key = bson_iter_key(&it);
        bool is_kept = false;
        for (size_t i = 0; i < sizeof kept / sizeof kept[0]; i++) {
            is_kept = is_kept || strncasecmp(key, kept[i], strlen(kept[i])) == 0;
        }
        if (is_kept && BSON_ITER_HOLDS_BOOL(&it)) {
            (void)mongoc_uri_set_option_as_bool(uri, key, bson_iter_bool(&it));
        } else if (is_kept && BSON_ITER_HOLDS_UTF8(&it)) {
            (void)mongoc_uri_set_option_as_utf8(uri, key, bson_iter_utf8(&it, nullptr));
        }
    }
    mongoc_uri_set_option_as_int32(uri, MONGOC_URI_SERVERSELECTIONTIMEOUTMS, DIRECT_SELECTION_MS);
    mongoc_uri_set_option_as_int32(uri, MONGOC_URI_CONNECTTIMEOUTMS, DIRECT_CONNECT_MS);
    mongoc_uri_set_option_as_int32(uri, MONGOC_URI_SOCKETTIMEOUTMS, DIRECT_SOCKET_MS);
    (void)mongoc_uri_set_appname(uri, "drover");
    return uri;
}

mongoc_client_t *mongodb_shard_direct(struct mongodb_store *s, struct mongodb_shard *shard)
{
    if (shard->is_direct_tried) {
        return shard->direct;
    }
    shard->is_direct_tried = true;
    mongoc_uri_t *uri = direct_uri(s, shard);
    shard->direct = uri == nullptr ? nullptr : mongoc_client_new_from_uri(uri);
    if (shard->direct == nullptr) {
        (void)snprintf(shard->why_unreadable, sizeof shard->why_unreadable,
                       "shard %.64s: no connection can be made to %.128s", shard->name,
                       shard->host);
    } else {
        (void)mongoc_client_set_error_api(shard->direct, MONGOC_ERROR_API_VERSION_2);
    }
    mongoc_uri_destroy(uri);
    return shard->direct;
}

enum dr_code mongodb_run_on_shard(struct mongodb_store *s, struct mongodb_shard *shard,
                                  const char *database, const bson_t *command, bson_t *reply,
                                  struct dr_err *err)
{
    bson_error_t e = {};
    char what[MONGODB_NAME_BYTES + 16];
    if (mongodb_shard_direct(s, shard) == nullptr) {
        bson_init(reply);
        return dr_fail(err, DR_UNREACHABLE, "mongodb: %s", shard->why_unreadable);
    }
    if (mongodb_is_login_rejected(s, shard)) {
        bson_init(reply);
        return dr_fail(err, DR_DENIED, "mongodb: shard %s does not accept the login", shard->name);
    }
    if (mongoc_client_command_simple(shard->direct, database, command, nullptr, reply, &e)) {
        return DR_OK;
    }
    mongodb_note_login_error(s, shard, &e);
    (void)snprintf(what, sizeof what, "shard %s", shard->name);
    return mongodb_fail(s, &e, reply, false, what, err);
}

/* ---- opening ---- */

static enum dr_code learn_version(struct mongodb_store *s, struct dr_err *err)
{
    DR_AUTO(document) bson_t reply = BSON_INITIALIZER;
    DR_TRY(mongodb_ask(s, "buildInfo", &reply, err));
    dr_copy_text(s->version, sizeof s->version, mongodb_text(&reply, "version"));
    return DR_OK;
}

/* A shard's own server shows documents that have moved away and checks no versions. */
static enum dr_code refuse_shard(struct mongodb_store *s, struct dr_err *err)
{
    struct dr_err own;
    DR_AUTO(bson) bson_t *found = nullptr;
    DR_AUTO(bson) bson_t *query = BCON_NEW("_id", BCON_UTF8("shardIdentity"));
    enum dr_code rc = mongodb_find_one(s, "admin", "system.version", query, nullptr, &found, &own);
    if (rc != DR_OK && rc != DR_DENIED) {
        return dr_fail_as(err, rc, &own);
    }
    if (found == nullptr) {
        return DR_OK; /* a plain replica set, or the login may not check */
    }
    return dr_fail(err, DR_REFUSED,
                   "mongodb: the URL names a shard of a cluster, where orphaned documents show; "
                   "give the address of a router (mongos)");
}

static void set_only_shard(struct mongodb_store *s, const char *name, const char *host)
{
    s->shard = dr_calloc(1, sizeof *s->shard);
    s->shard->host = dr_strdup(host);
    dr_copy_text(s->shard->name, sizeof s->shard->name, name);
    s->shard->is_direct_tried = true;
    s->shard_count = 1;
}

static enum dr_code learn_replica_set(struct mongodb_store *s, const bson_t *hello,
                                      struct dr_err *err)
{
    const char *set = mongodb_text(hello, "setName");
    s->is_standalone = set[0] == '\0';
    set_only_shard(s, s->is_standalone ? "standalone" : set, mongodb_text(hello, "me"));
    s->shard->direct = s->client;
    return refuse_shard(s, err);
}

/* Hosted clusters hand out logins that may not read the metadata. That stays an error if the URL
 * says where the metadata is. */
static enum dr_code learn_cluster(struct mongodb_store *s, struct dr_err *err)
{
    enum dr_code rc = mongodb_learn_shards(s, err);
    if (rc != DR_DENIED || s->config != s->client || strcmp(s->config_db, "config") != 0) {
        return rc;
    }
    dr_err_clear(err);
    fini_shards(s);
    s->is_config_hidden = true;
    set_only_shard(s, MONGODB_WHOLE_CLUSTER, "");
    dr_copy_text(s->shard->why_unreadable, sizeof s->shard->why_unreadable,
                 "the login may not read the config database, so the cluster counts as one "
                 "server, without chunks, migrations, orphans or stop_balancer");
    return DR_OK;
}

static enum dr_code learn_kind(struct mongodb_store *s, struct dr_err *err)
{
    DR_AUTO(document) bson_t hello = BSON_INITIALIZER;
    bson_iter_t it;
    DR_AUTO(bson)
    bson_t *command = BCON_NEW("isMaster", BCON_INT32(1)); /* 4.0 does not have hello */
    DR_TRY(mongodb_run(s, "admin", command, false, false, &hello, "connect", err));
    s->is_router = strcmp(mongodb_text(&hello, "msg"), "isdbgrid") == 0;
    s->wire = bson_iter_init_find(&it, &hello, "maxWireVersion") ? (int)bson_iter_as_int64(&it) : 0;
    DR_TRY(learn_version(s, err));
    if (bson_has_field(&hello, "configsvr")) {
        return dr_fail(err, DR_REFUSED,
                       "mongodb: the URL names a config server; give the address of a router "
                       "(mongos), and the config servers' as drover.configUri");
    }
    return s->is_router ? learn_cluster(s, err) : learn_replica_set(s, &hello, err);
}

static enum dr_code connect_all(struct mongodb_store *s, struct mongodb_url *parts,
                                struct dr_err *err)
{
    DR_TRY(mongodb_connect(parts->uri, "the store's URL", &s->client, err));
    s->config = s->client;
    DR_TRY(mongodb_connect(parts->uri, "the store's URL", &s->walker, err));
    if (parts->config_uri != nullptr) {
        s->config = nullptr;
        DR_TRY(mongodb_connect(parts->config_uri, "drover.configUri", &s->config, err));
    }
    return learn_kind(s, err);
}

enum dr_code mongodb_open(const char *url, void **impl_out, struct dr_err *err)
{
    struct mongodb_url parts;
    *impl_out = nullptr;
    DR_TRY(mongodb_url_parse(url, &parts, err));
    struct mongodb_store *s = dr_calloc(1, sizeof *s);
    s->config_db = parts.config_db;
    parts.config_db = nullptr;
    s->rebalance_ms = parts.rebalance_ms;
    s->scratch = dr_arena_create(SCRATCH_BLOCK_BYTES);
    enum dr_code rc = connect_all(s, &parts, err);
    mongodb_url_fini(&parts);
    if (rc != DR_OK) {
        mongodb_close(s);
        return rc;
    }
    *impl_out = s;
    return DR_OK;
}

void mongodb_close(void *impl)
{
    DR_AUTO(free) struct mongodb_store *s = impl;
    if (s == nullptr) {
        return;
    }
    mongodb_coll_fini(&s->coll);
    bson_destroy(s->key_hint);
    bson_destroy(s->key_padding);
    for (size_t i = 0; i < sizeof s->filter / sizeof s->filter[0]; i++) {
        dr_free(s->filter[i].text);
        bson_destroy(s->filter[i].query);
    }
    fini_shards(s);
    if (s->config != s->client) {
        mongoc_client_destroy(s->config);
    }
    mongoc_client_destroy(s->walker);
    mongoc_client_destroy(s->client);
    dr_arena_destroy(s->scratch);
    dr_free(s->config_db);
}
