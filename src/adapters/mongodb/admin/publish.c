/* SPDX-License-Identifier: Apache-2.0 */
/* Writes status documents, which mirror the queue's progress per collection and shard. Only
 * completed ones are read back, so that a new job can skip those shards. */
#include <netdb.h>

#include <stdio.h>
#include <string.h>

#include "adapters/mongodb/admin/admin.h"
#include "base/named.h"
#include "base/text.h"

constexpr int UPDATES_MAX = 500;
constexpr int DUPLICATE_KEY = 11000;

struct location {
    mongoc_client_t *client; /* NULL: the request wants no status documents */
    bool is_own;             /* opened here */
    char tenant[MONGODB_NAME_BYTES];
    char database[MONGODB_NAME_BYTES];
    char collection[MONGODB_NS_BYTES];
};

static void close_location(struct location *p)
{
    if (p->is_own) {
        mongoc_client_destroy(p->client);
    }
    *p = (struct location){};
}

static enum dr_code parse_store_url(const char *store, struct mongodb_url *parts,
                                    struct dr_err *err)
{
    DR_AUTO(secret) char *resolved = nullptr;
    DR_TRY(dr_named_resolve(store, &resolved, err));
    return mongodb_url_parse(resolved != nullptr ? resolved : store, parts, err);
}

static enum dr_code connect_location(struct mongodb_store *s, const char *store, struct location *p,
                                     struct dr_err *err)
{
    struct mongodb_url parts;
    if (store == nullptr) {
        p->client = s->client;
        return DR_OK;
    }
    enum dr_code rc = parse_store_url(store, &parts, err);
    if (rc != DR_OK) {
        dr_wrap(err, "status_store");
        return rc;
    }
    rc = mongodb_connect(parts.uri, "status_store", &p->client, err);
    p->is_own = rc == DR_OK;
    mongodb_url_fini(&parts);
    return rc;
}

static enum dr_code open_location(struct mongodb_store *s, const char *spec, struct location *p,
                                  struct dr_err *err)
{
    DR_AUTO(json) json_t *job = nullptr;
    *p = (struct location){};
    DR_TRY(dr_json_parse("job", spec, strlen(spec), &job, err));
    const char *database = dr_json_get_text(job, "status_database");
    const char *tenant = dr_json_get_text(job, "database");
    if (database == nullptr || tenant == nullptr) {
        return DR_OK;
    }
    dr_copy_text(p->database, sizeof p->database, database);
    dr_copy_text(p->tenant, sizeof p->tenant, tenant);
    (void)snprintf(p->collection, sizeof p->collection, "%s_decomm_status_tracking", p->tenant);
    return connect_location(s, dr_json_get_text(job, "status_store"), p, err);
}

static void append_text(bson_t *to, const char *field, const json_t *value)
{
    if (json_is_string(value)) {
        (void)bson_append_utf8(to, field, -1, json_string_value(value), -1);
    } else {
        (void)bson_append_null(to, field, -1);
    }
}

/* {q: {collection_name, shard}, u: {$set: ...}, upsert: true}. The fixed _id keeps two upserts from
 * both inserting: the server may still be working on that of a killed drover. */
static enum dr_code append_update(const struct location *p, const json_t *entry, uint32_t number,
                                  bson_t *updates, struct dr_err *err)
{
    const char *collection = dr_json_get_text(entry, "collection");
    const char *node = dr_json_get_text(entry, "node");
    const char *status = dr_json_get_text(entry, "status");
    size_t tenant_bytes = strlen(p->tenant);
    char text[16];
    const char *key = nullptr;
    bson_t update;
    bson_t query;
    bson_t change;
    bson_t set;
    if (collection == nullptr || node == nullptr || status == nullptr) {
        return dr_fail(err, DR_INPUT,
                       "status documents: an entry without collection, node or status");
    }
    if (strncmp(collection, p->tenant, tenant_bytes) == 0 && collection[tenant_bytes] == '.') {
        collection += tenant_bytes + 1;
    }
    (void)bson_uint32_to_string(number, &key, text, sizeof text);
    bson_append_document_begin(updates, key, -1, &update);
    BSON_APPEND_DOCUMENT_BEGIN(&update, "q", &query);
    BSON_APPEND_UTF8(&query, "collection_name", collection);
    BSON_APPEND_UTF8(&query, "shard", node);
    bson_append_document_end(&update, &query);
    BSON_APPEND_DOCUMENT_BEGIN(&update, "u", &change);
    BSON_APPEND_DOCUMENT_BEGIN(&change, "$set", &set);
    BSON_APPEND_UTF8(&set, "status", status);
    BSON_APPEND_INT64(&set, "total_documents", dr_json_get_integer(entry, "total"));
    BSON_APPEND_INT64(&set, "total_deleted", dr_json_get_integer(entry, "done"));
    BSON_APPEND_INT64(&set, "chunks_processed", dr_json_get_integer(entry, "steps_done"));
    BSON_APPEND_INT64(&set, "total_chunks", dr_json_get_integer(entry, "steps"));
    append_text(&set, "last_processed_chunk", json_object_get(entry, "last"));
    BSON_APPEND_DATE_TIME(&set, "last_updated", dr_wall_now());
    append_text(&set, "error", json_object_get(entry, "error"));
    bson_append_document_end(&change, &set);
    BCON_APPEND(&change, "$setOnInsert", "{", "_id", "{", "collection_name", BCON_UTF8(collection),
                "shard", BCON_UTF8(node), "}", "}");
    bson_append_document_end(&update, &change);
    BSON_APPEND_BOOL(&update, "upsert", true);
    bson_append_document_end(updates, &update);
    return DR_OK;
}

static enum dr_code send_updates(struct mongodb_store *s, const struct location *p,
                                 const json_t *entries, size_t from, size_t upto,
                                 struct dr_err *err)
{
    bson_error_t e = {};
    DR_AUTO(document) bson_t command = BSON_INITIALIZER;
    bson_t updates;
    bson_t wc;
    DR_AUTO(document) bson_t reply = BSON_INITIALIZER;
    enum dr_code rc = DR_OK;
    BSON_APPEND_UTF8(&command, "update", p->collection);
    BSON_APPEND_ARRAY_BEGIN(&command, "updates", &updates);
    for (size_t i = from; rc == DR_OK && i < upto; i++) {
        rc = append_update(p, json_array_get(entries, i), (uint32_t)(i - from), &updates, err);
    }
    bson_append_array_end(&command, &updates);
    BSON_APPEND_BOOL(&command, "ordered", false);
    BSON_APPEND_DOCUMENT_BEGIN(&command, "writeConcern", &wc);
    BSON_APPEND_UTF8(&wc, "w", "majority");
    bson_append_document_end(&command, &wc);
    DR_TRY(rc);
    bool is_ok = mongoc_client_write_command_with_opts(p->client, p->database, &command, nullptr,
                                                       &reply, &e);
    if (mongodb_reply_code(&reply) == DUPLICATE_KEY) { /* the other upsert came first */
        bson_destroy(&reply);
        is_ok = mongoc_client_write_command_with_opts(p->client, p->database, &command, nullptr,
                                                      &reply, &e);
    }
    if (!is_ok || bson_has_field(&reply, "writeErrors") ||
        bson_has_field(&reply, "writeConcernError")) {
        return mongodb_fail(s, &e, &reply, true, "write the status documents", err);
    }
    return DR_OK;
}

enum dr_code mongodb_publish(void *impl, const char *spec, const char *state, struct dr_err *err)
{
    struct mongodb_store *s = impl;
    struct location p;
    DR_AUTO(json) json_t *entries = nullptr;
    DR_TRY(open_location(s, spec, &p, err));
    if (p.client == nullptr) {
        return DR_OK;
    }
    enum dr_code rc = dr_json_parse("status", state, strlen(state), &entries, err);
    if (rc == DR_OK && !json_is_array(entries)) {
        rc = dr_fail(err, DR_INPUT, "status documents: the state is not an array");
    }
    size_t count = rc == DR_OK ? json_array_size(entries) : 0;
    for (size_t from = 0; rc == DR_OK && from < count; from += UPDATES_MAX) {
        size_t upto = from + UPDATES_MAX < count ? from + UPDATES_MAX : count;
        rc = send_updates(s, &p, entries, from, upto, err);
    }
    close_location(&p);
    return rc;
}

static enum dr_code add_completed(const bson_t *doc, json_t *out, struct dr_err *err)
{
    char at[40] = "";
    bson_iter_t it;
    const char *collection = mongodb_text(doc, "collection_name");
    const char *shard = mongodb_text(doc, "shard");
    if (collection[0] == '\0' || shard[0] == '\0') {
        return DR_OK; /* somebody else's document */
    }
    if (bson_iter_init_find(&it, doc, "last_updated") && BSON_ITER_HOLDS_DATE_TIME(&it)) {
        (void)dr_wall_text(bson_iter_date_time(&it), at, sizeof at);
    } else {
        dr_copy_text(at, sizeof at, mongodb_text(doc, "last_updated"));
    }
    json_t *shards = json_object_get(out, collection);
    if (shards == nullptr) {
        shards = json_object();
        DR_TRY(dr_json_set(out, collection, shards, err));
    }
    return dr_json_set(shards, shard, json_string(at), err);
}

enum dr_code mongodb_completed(struct mongodb_store *s, const char *spec, json_t *out,
                               struct dr_err *err)
{
    struct location p;
    const bson_t *doc = nullptr;
    DR_TRY(open_location(s, spec, &p, err));
    if (p.client == nullptr) {
        return DR_OK;
    }
    DR_AUTO(bson) bson_t *query = BCON_NEW("status", BCON_UTF8("completed"));
    mongoc_cursor_t *cursor = mongodb_find(p.client, p.database, p.collection, query, nullptr);
    enum dr_code rc = DR_OK;
    while (rc == DR_OK && mongoc_cursor_next(cursor, &doc)) {
        rc = add_completed(doc, out, err);
    }
    rc = mongodb_cursor_end(s, cursor, rc, "read the status documents", err);
    close_location(&p);
    return rc;
}
