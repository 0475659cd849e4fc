/* SPDX-License-Identifier: Apache-2.0 */
/* Metadata: how a collection is laid out now, its chunks, and whether they are moving. Everything
 * is read anew each time; what is kept in s->coll belongs to the epoch it carries. */
#include <netdb.h>

#include <assert.h>
#include <string.h>

#include "adapters/mongodb/cluster/cluster.h"
#include "adapters/mongodb/documents/number.h"
#include "base/array.h"
#include "base/hash.h"
#include "base/json_build.h"
#include "base/words.h"
#include "store/legal_hold.h"

constexpr int CHUNK_PAGE = 1000;

/* A field's type and bytes; a field that is missing counts as well. */
static uint64_t mix_field(uint64_t h, const bson_t *doc, const char *field)
{
    bson_iter_t it;
    size_t bytes = 0;
    if (!bson_iter_init_find(&it, doc, field)) {
        return dr_fnv1a(h, "", 1);
    }
    uint8_t type = (uint8_t)bson_iter_type(&it);
    const uint8_t *raw = mongodb_value_bytes(&it, &bytes);
    h = dr_fnv1a(h, &type, 1);
    return dr_fnv1a(h, raw, bytes);
}

static enum dr_code take_name(struct mongodb_coll *c, const char *ns, struct dr_err *err)
{
    const char *dot = strchr(ns, '.');
    size_t database_bytes = dot == nullptr ? 0 : (size_t)(dot - ns);
    if (database_bytes == 0 || dot[1] == '\0' || database_bytes >= sizeof c->database ||
        strlen(ns) >= sizeof c->ns) {
        return dr_fail(err, DR_INPUT,
                       "mongodb: \"%.128s\" is not of the form \"database.collection\"", ns);
    }
    dr_copy_text(c->ns, sizeof c->ns, ns);
    memcpy(c->database, ns, database_bytes);
    c->database[database_bytes] = '\0';
    c->name = c->ns + database_bytes + 1;
    return DR_OK;
}

static enum dr_code take_key(struct mongodb_coll *c, const bson_t *key, struct dr_err *err)
{
    bson_iter_t it;
    (void)bson_iter_init(&it, key);
    while (bson_iter_next(&it)) {
        if (c->key_count == DR_KEY_PARTS_MAX) {
            return dr_fail(err, DR_UNSUPPORTED,
                           "mongodb: %s: a shard key of more than %d fields is not supported",
                           c->ns, DR_KEY_PARTS_MAX);
        }
        c->key[c->key_count] = dr_strdup(bson_iter_key(&it));
        c->is_hashed_part[c->key_count] = BSON_ITER_HOLDS_UTF8(&it);
        c->key_count++;
    }
    if (c->key_count == 0) {
        return dr_fail(err, DR_CORRUPT, "mongodb: %s: config.collections has an empty shard key",
                       c->ns);
    }
    c->pattern = bson_copy(key);
    c->kind = MONGODB_SHARDED;
    c->sharding = c->is_hashed_part[0] ? DR_SHARDED_HASHED : DR_SHARDED_RANGE;
    return DR_OK;
}

/* {uuid} or {ns}, whichever names this collection's chunks. */
static void append_owner(const struct mongodb_coll *c, bson_t *query)
{
    if (c->has_uuid) {
        (void)bson_append_value(query, "uuid", -1, &c->uuid);
    } else {
        BSON_APPEND_UTF8(query, "ns", c->ns);
    }
}

static enum dr_code newest_chunk(struct mongodb_store *s, bson_t **out, struct dr_err *err)
{
    DR_AUTO(document) bson_t query = BSON_INITIALIZER;
    DR_AUTO(bson) bson_t *opts = BCON_NEW("sort", "{", "lastmod", BCON_INT32(-1), "}");
    append_owner(&s->coll, &query);
    return mongodb_find_one(s, "config", "chunks", &query, opts, out, err);
}

/* From 5.0 the entry has a timestamp, and chunks name their collection by UUID. During an upgrade
 * either form may apply, so both are tried. */
static enum dr_code find_chunks(struct mongodb_store *s, const bson_t *entry, bson_t **newest,
                                struct dr_err *err)
{
    struct mongodb_coll *c = &s->coll;
    bson_iter_t it;
    bool may_be_uuid = bson_iter_init_find(&it, entry, "uuid");
    if (may_be_uuid) {
        bson_value_copy(bson_iter_value(&it), &c->uuid);
    }
    c->has_uuid = may_be_uuid && bson_has_field(entry, "timestamp");
    DR_TRY(newest_chunk(s, newest, err));
    if (*newest == nullptr && may_be_uuid) {
        c->has_uuid = !c->has_uuid;
        DR_TRY(newest_chunk(s, newest, err));
    }
    if (*newest == nullptr) {
        return dr_fail(err, DR_STALE,
                       "mongodb: %s is sharded but has no chunks: it is being dropped or made at "
                       "this moment, or drover.configUri names another cluster",
                       c->ns);
    }
    return DR_OK;
}

static enum dr_code use_sharded(struct mongodb_store *s, const bson_t *entry, const bson_t *key,
                                struct dr_err *err)
{
    struct mongodb_coll *c = &s->coll;
    DR_AUTO(bson) bson_t *newest = nullptr;
    DR_TRY(take_key(c, key, err));
    DR_TRY(find_chunks(s, entry, &newest, err));
    c->is_there = true;
    c->is_no_balance = mongodb_is_true(entry, "noBalance");
    c->is_resharding = bson_has_field(entry, "reshardingFields");
    uint64_t h = dr_fnv1a_text(DR_FNV_START, "sharded");
    h = dr_fnv1a(h, bson_get_data(key), key->len);
    h = mix_field(h, entry, "lastmodEpoch");
    h = mix_field(h, entry, "uuid");
    h = mix_field(h, entry, "timestamp");
    h = mix_field(h, newest, "lastmod");
    h = mix_field(h, newest, "lastmodEpoch");
    c->epoch = h >> 1;
    if (mongodb_is_true(entry, "unsplittable")) { /* 8.0: an unsharded collection that is tracked */
        dr_copy_text(c->primary, sizeof c->primary, mongodb_text(newest, "shard"));
        for (uint32_t i = 0; i < c->key_count; i++) {
            dr_free(c->key[i]);
        }
        c->key_count = 0;
        bson_destroy(c->pattern);
        c->pattern = nullptr;
        c->sharding = DR_UNSHARDED;
        c->kind = MONGODB_PLAIN;
        c->epoch = dr_fnv1a_text(h, c->primary) >> 1;
    }
    return DR_OK;
}

/* No job may take the marks of legal holds either. */
static bool is_system(const char *name)
{
    return dr_starts_with(name, "system.") || strcmp(name, DR_LEGAL_MARKS) == 0;
}

static enum mongodb_kind kind_of_listed(const bson_t *listed, const char *name)
{
    bson_t options;
    const char *type = mongodb_text(listed, "type");
    if (is_system(name)) {
        return MONGODB_SYSTEM;
    }
    if (strcmp(type, "view") == 0) {
        return MONGODB_VIEW;
    }
    if (strcmp(type, "timeseries") == 0) {
        return MONGODB_TIMESERIES;
    }
    return mongodb_document(listed, "options", &options) && mongodb_is_true(&options, "capped")
               ? MONGODB_CAPPED
               : MONGODB_PLAIN;
}

enum dr_code mongodb_read_primary(struct mongodb_store *s, char *to, size_t to_bytes,
                                  struct dr_err *err)
{
    if (!s->is_router || s->is_config_hidden) {
        dr_copy_text(to, to_bytes, s->shard[0].name);
        return DR_OK;
    }
    DR_AUTO(bson) bson_t *found = nullptr;
    DR_AUTO(bson) bson_t *query = BCON_NEW("_id", BCON_UTF8(s->coll.database));
    enum dr_code rc = mongodb_find_one(s, "config", "databases", query, nullptr, &found, err);
    dr_copy_text(to, to_bytes, found == nullptr ? "" : mongodb_text(found, "primary"));
    return rc;
}

/* Not sharded: what the database's list of collections says. */
static enum dr_code use_listed(struct mongodb_store *s, struct dr_err *err)
{
    struct mongodb_coll *c = &s->coll;
    DR_AUTO(document) bson_t reply = BSON_INITIALIZER;
    bson_t listed;
    bson_t info;
    bson_iter_t it;
    bson_iter_t first;
    uint32_t bytes = 0;
    const uint8_t *data = nullptr;
    DR_AUTO(bson)
    bson_t *command =
        BCON_NEW("listCollections", BCON_INT32(1), "filter", "{", "name", BCON_UTF8(c->name), "}");
    enum dr_code rc =
        mongodb_run(s, c->database, command, false, false, &reply, "list collections", err);
    uint64_t h = dr_fnv1a_text(DR_FNV_START, "listed");
    if (rc == DR_OK && bson_iter_init(&it, &reply) &&
        bson_iter_find_descendant(&it, "cursor.firstBatch.0", &first) &&
        BSON_ITER_HOLDS_DOCUMENT(&first)) {
        bson_iter_document(&first, &bytes, &data);
        (void)bson_init_static(&listed, data, bytes);
        c->is_there = true;
        c->kind = kind_of_listed(&listed, c->name);
        h = dr_fnv1a(h, &c->kind, sizeof c->kind);
        h = mongodb_document(&listed, "info", &info) ? mix_field(h, &info, "uuid") : h;
        if (mongodb_find_path(&listed, "info.uuid", &it)) {
            bson_value_copy(bson_iter_value(&it), &c->uuid);
        }
        rc = mongodb_read_primary(s, c->primary, sizeof c->primary, err);
        h = dr_fnv1a_text(h, c->primary);
    }
    c->epoch = h >> 1;
    return rc;
}

static enum dr_code read_layout(struct mongodb_store *s, const char *ns, struct dr_err *err)
{
    DR_AUTO(bson) bson_t *entry = nullptr;
    bson_t key;
    DR_TRY(take_name(&s->coll, ns, err));
    assert(s->coll.name != nullptr);
    if (s->is_router && !s->is_config_hidden) {
        DR_AUTO(bson) bson_t *query = BCON_NEW("_id", BCON_UTF8(s->coll.ns));
        DR_TRY(mongodb_find_one(s, "config", "collections", query, nullptr, &entry, err));
    }
    DR_TRY(entry != nullptr && !mongodb_is_true(entry, "dropped") &&
                   mongodb_document(entry, "key", &key)
               ? use_sharded(s, entry, &key, err)
               : use_listed(s, err));
    if (is_system(s->coll.name)) {
        s->coll.kind = MONGODB_SYSTEM;
    }
    return DR_OK;
}

enum dr_code mongodb_coll_use(struct mongodb_store *s, const char *ns, struct dr_err *err)
{
    mongodb_coll_fini(&s->coll);
    enum dr_code rc = read_layout(s, ns, err);
    if (rc != DR_OK) {
        mongodb_coll_fini(&s->coll);
        dr_wrap(err, "layout of %.128s", ns);
    }
    return rc;
}

enum dr_code mongodb_epoch(void *impl, const char *collection, uint64_t *epoch_out,
                           struct dr_err *err)
{
    struct mongodb_store *s = impl;
    enum dr_code rc = mongodb_coll_use(s, collection, err);
    if (rc == DR_OK && !s->coll.is_there) {
        return dr_fail(err, DR_NOT_FOUND, "mongodb: there is no collection %s", collection);
    }
    *epoch_out = rc == DR_OK ? s->coll.epoch : 0;
    return rc;
}

/* {field: {op: bound}}: whole bounds compare as documents do, which is in index order. */
static bool append_bound(bson_t *query, const char *field, const char *op,
                         const struct dr_bound *bound, const struct mongodb_coll *c)
{
    bson_t comparison;
    bson_t value;
    if (bound->parts == 0) {
        return true;
    }
    return bson_append_document_begin(query, field, -1, &comparison) &&
           bson_append_document_begin(&comparison, op, -1, &value) &&
           mongodb_bound_to(bound, c, &value) && bson_append_document_end(&comparison, &value) &&
           bson_append_document_end(query, &comparison);
}

enum dr_code
mongodb_chunks(struct mongodb_store *s, const struct dr_bound *from, const struct dr_bound *upto,
               enum dr_code (*take)(void *arg, const bson_t *chunk, struct dr_err *err), void *arg,
               struct dr_err *err)
{
    DR_AUTO(document) bson_t query = BSON_INITIALIZER;
    const bson_t *doc = nullptr;
    enum dr_code rc = DR_OK;
    append_owner(&s->coll, &query);
    if (!append_bound(&query, "min", "$lt", upto, &s->coll) ||
        !append_bound(&query, "max", "$gt", from, &s->coll)) {
        return dr_fail(err, DR_CORRUPT, "mongodb: %s: a planned bound cannot be read", s->coll.ns);
    }
    DR_AUTO(bson)
    bson_t *opts =
        BCON_NEW("sort", "{", "min", BCON_INT32(1), "}", "batchSize", BCON_INT32(CHUNK_PAGE));
    mongoc_cursor_t *cursor = mongodb_find(s->config, s->config_db, "chunks", &query, opts);
    while (rc == DR_OK && mongoc_cursor_next(cursor, &doc)) {
        rc = take(arg, doc, err);
    }
    return mongodb_cursor_end(s, cursor, rc, "read the chunks (config.chunks)", err);
}

struct shard_set {
    uint32_t count;
    size_t room;
    char (*name)[MONGODB_NAME_BYTES];
};

static enum dr_code add_to_set(void *arg, const bson_t *chunk, struct dr_err *err)
{
    struct shard_set *set = arg;
    const char *shard = mongodb_text(chunk, "shard");
    for (uint32_t i = 0; i < set->count; i++) {
        if (strcmp(set->name[i], shard) == 0) {
            return DR_OK;
        }
    }
    if (set->count == MONGODB_SHARDS_MAX) {
        return dr_fail(err, DR_UNSUPPORTED, "mongodb: more than %d shards", MONGODB_SHARDS_MAX);
    }
    DR_ARRAY_GROW(set->name, set->count, set->room);
    dr_copy_text(set->name[set->count++], MONGODB_NAME_BYTES, shard);
    return DR_OK;
}

/* The usual case, in one index lookup however many chunks there are. */
static enum dr_code is_one_chunk(struct mongodb_store *s, const struct dr_range *r, bool *out,
                                 struct dr_err *err)
{
    DR_AUTO(document) bson_t query = BSON_INITIALIZER;
    DR_AUTO(bson) bson_t *found = nullptr;
    enum dr_code rc = DR_OK;
    append_owner(&s->coll, &query);
    if (r->from.parts > 0 && r->upto.parts > 0 &&
        append_bound(&query, "min", "$eq", &r->from, &s->coll) &&
        append_bound(&query, "max", "$gte", &r->upto, &s->coll)) {
        rc = mongodb_find_one(s, "config", "chunks", &query, nullptr, &found, err);
    }
    *out = found != nullptr;
    return rc;
}

enum dr_code mongodb_shards_of_range(struct mongodb_store *s, const struct dr_range *r,
                                     uint32_t *count_out, struct dr_err *err)
{
    struct shard_set set = {};
    *count_out = 1;
    if (s->coll.kind != MONGODB_SHARDED) {
        return DR_OK;
    }
    bool is_one = false;
    DR_TRY(is_one_chunk(s, r, &is_one, err));
    if (is_one) {
        return DR_OK;
    }
    enum dr_code rc = mongodb_chunks(s, &r->from, &r->upto, add_to_set, &set, err);
    if (rc == DR_OK && set.count == 0) {
        rc = dr_fail(err, DR_STALE, "mongodb: %s: no chunk holds the range", s->coll.ns);
    }
    *count_out = set.count;
    dr_free(set.name);
    return rc;
}

enum dr_code mongodb_check_key(const struct mongodb_coll *c, const struct dr_range *r,
                               struct dr_err *err)
{
    bool is_by_key = r->access == DR_BY_SHARD_RANGE || r->access == DR_BY_SHARD_HASHED;
    enum dr_sharding planned =
        r->access == DR_BY_SHARD_HASHED ? DR_SHARDED_HASHED : DR_SHARDED_RANGE;
    if (!is_by_key) {
        return DR_OK;
    }
    bool is_same =
        c->kind == MONGODB_SHARDED && c->sharding == planned && c->key_count == r->key_count;
    for (uint32_t i = 0; is_same && i < c->key_count; i++) {
        is_same = strcmp(c->key[i], r->key[i]) == 0;
    }
    return is_same ? DR_OK
                   : dr_fail(err, DR_CONFLICT,
                             "mongodb: %s no longer has the shard key the plan was made for "
                             "(refined, resharded or dropped); plan the job again",
                             c->ns);
}

enum dr_code mongodb_node_use(struct mongodb_store *s, const char *node, struct dr_err *err)
{
    /* The login may have gained or lost the right to read the metadata since the plan was made. */
    if (mongodb_shard_find(s, node) != nullptr || s->is_config_hidden ||
        (s->is_router && strcmp(node, MONGODB_WHOLE_CLUSTER) == 0)) {
        return DR_OK;
    }
    DR_TRY(mongodb_learn_shards(s, err));
    if (mongodb_shard_find(s, node) == nullptr) {
        return dr_fail(err, DR_NOT_FOUND, "this cluster has no shard \"%.100s\"", node);
    }
    return DR_OK;
}

enum dr_code mongodb_check_kind(const struct mongodb_store *s, const struct mongodb_coll *c,
                                struct dr_err *err)
{
    switch (c->kind) {
    case MONGODB_PLAIN:
    case MONGODB_SHARDED:
        return DR_OK;
    case MONGODB_VIEW:
        return dr_fail(err, DR_REFUSED, "%s is a view and holds no documents of its own", c->ns);
    case MONGODB_SYSTEM:
        return dr_fail(err, DR_REFUSED, "%s belongs to the server and is left alone", c->ns);
    case MONGODB_TIMESERIES:
        return mongodb_dialect(s)->deletes_from_time_series
                   ? DR_OK
                   : dr_fail(err, DR_UNSUPPORTED,
                             "%s is a time series, and server %s cannot delete single documents "
                             "of one; drop it as a whole",
                             c->ns, s->version);
    case MONGODB_CAPPED:
        return mongodb_dialect(s)->deletes_from_capped
                   ? DR_OK
                   : dr_fail(err, DR_UNSUPPORTED,
                             "%s is capped, and server %s cannot delete from one; drop it as a "
                             "whole",
                             c->ns, s->version);
    }
    return dr_fail(err, DR_INTERNAL, "%s is of an unknown kind", c->ns);
}

enum dr_code mongodb_describe_batch(const struct mongodb_coll *c, struct dr_batch *batch,
                                    struct dr_err *err)
{
    char uuid[MONGODB_UUID_TEXT_BYTES];
    json_t *key = json_pack("[s]", "_id");
    for (uint32_t i = 0; i < c->key_count; i++) {
        if (strcmp(c->key[i], "_id") != 0) {
            dr_json_push(&key, json_string(c->key[i]));
        }
    }
    DR_AUTO(json)
    json_t *schema =
        json_pack("{s:s, s:s, s:[{s:s, s:s, s:o, s:[], s:s*}]}", "engine", "mongodb", "encoding",
                  "bson", "tables", "schema", c->database, "table", c->name, "key", key, "columns",
                  "uuid", mongodb_uuid_text(&c->uuid, uuid));
    DR_AUTO(free) char *text = schema == nullptr ? nullptr : dr_json_text_in_order(schema);
    batch->schema = text == nullptr ? nullptr : dr_arena_strdup(batch->arena, text);
    return batch->schema == nullptr ? dr_fail_text(err) : DR_OK;
}
