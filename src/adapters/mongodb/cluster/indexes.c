/* SPDX-License-Identifier: Apache-2.0 */
/* Lists a collection's indexes and finds the one on its shard key. */
#include <string.h>

#include "adapters/mongodb/cluster/cluster.h"

enum dr_code mongodb_read_indexes(struct mongodb_store *s, bson_t *out, struct dr_err *err)
{
    const bson_t *index = nullptr;
    char text[16];
    const char *key = nullptr;
    uint32_t count = 0;
    mongoc_collection_t *c =
        mongoc_client_get_collection(s->client, s->coll.database, s->coll.name);
    mongoc_cursor_t *cursor = mongoc_collection_find_indexes_with_opts(c, nullptr);
    mongoc_collection_destroy(c);
    while (mongoc_cursor_next(cursor, &index)) {
        (void)bson_uint32_to_string(count++, &key, text, sizeof text);
        (void)bson_append_document(out, key, -1, index);
    }
    return mongodb_cursor_end(s, cursor, DR_OK, "list indexes", err);
}

enum dr_code mongodb_read_definition(struct mongodb_store *s, bson_t **listed_out,
                                     bson_t **indexes_out, struct dr_err *err)
{
    const struct mongodb_coll *c = &s->coll;
    DR_AUTO(document) bson_t reply = BSON_INITIALIZER;
    bson_t listed;
    DR_AUTO(bson)
    bson_t *command =
        BCON_NEW("listCollections", BCON_INT32(1), "filter", "{", "name", BCON_UTF8(c->name), "}");
    *listed_out = nullptr;
    DR_TRY(mongodb_run(s, c->database, command, false, false, &reply, "list collections", err));
    *listed_out =
        mongodb_document(&reply, "cursor.firstBatch.0", &listed) ? bson_copy(&listed) : nullptr;
    if (*listed_out == nullptr) {
        return dr_fail(err, DR_STALE, "mongodb: %s has just been dropped or renamed", c->ns);
    }
    if (indexes_out == nullptr) {
        return DR_OK;
    }
    *indexes_out = bson_new();
    return mongodb_read_indexes(s, *indexes_out, err);
}

/* Whether `key` begins with the fields of `prefix`. Leaves *rest_out at the last of them. */
static bool begins_with(const bson_t *key, const bson_t *prefix, bson_iter_t *rest_out)
{
    bson_iter_t wanted;
    bool is_same = bson_iter_init(rest_out, key) && bson_iter_init(&wanted, prefix);
    while (is_same && bson_iter_next(&wanted)) {
        is_same = bson_iter_next(rest_out) &&
                  strcmp(bson_iter_key(rest_out), bson_iter_key(&wanted)) == 0 &&
                  mongodb_compare(rest_out, &wanted) == 0;
    }
    return is_same;
}

/* Whether the index holds every document, in the order of the shard key and then of any other
 * fields. */
static bool can_walk(const struct mongodb_coll *c, const bson_t *index, const bson_t *key)
{
    bson_iter_t a;
    bool is_fit = begins_with(key, c->pattern, &a);
    while (is_fit && bson_iter_next(&a)) {
        is_fit = BSON_ITER_HOLDS_NUMBER(&a) && strstr(bson_iter_key(&a), "$**") == nullptr;
    }
    return is_fit && !bson_has_field(index, "collation") &&
           !bson_has_field(index, "partialFilterExpression") && !mongodb_is_true(index, "sparse") &&
           !mongodb_is_true(index, "hidden");
}

const char *mongodb_find_key_index(const struct mongodb_coll *c, const bson_t *indexes,
                                   bson_t *key_out)
{
    bson_iter_t it;
    bson_t index, key;
    const char *name = nullptr;
    (void)bson_iter_init(&it, indexes);
    while (mongodb_next_document(&it, &index)) {
        if (mongodb_document(&index, "key", &key) && can_walk(c, &index, &key) &&
            (name == nullptr || bson_count_keys(&key) < bson_count_keys(key_out))) {
            name = mongodb_text(&index, "name");
            (void)mongodb_document(&index, "key", key_out);
        }
    }
    return name;
}

static bool has_same_fields(const bson_t *a, const bson_t *b)
{
    bson_iter_t rest;
    return begins_with(a, b, &rest) && !bson_iter_next(&rest);
}

static uint32_t count_indexes_on(const bson_t *indexes, const bson_t *key)
{
    bson_iter_t it;
    bson_t index, other;
    uint32_t count = 0;
    (void)bson_iter_init(&it, indexes);
    while (mongodb_next_document(&it, &index)) {
        count += mongodb_document(&index, "key", &other) && has_same_fields(key, &other) ? 1 : 0;
    }
    return count;
}

/* The first position in each field that the index has after the shard key. */
static bson_t *make_padding(const struct mongodb_coll *c, const bson_t *key)
{
    bson_iter_t it;
    bson_t *padding = bson_new();
    (void)bson_iter_init(&it, key);
    for (uint32_t i = 0; bson_iter_next(&it); i++) {
        if (i >= c->key_count && bson_iter_as_double(&it) < 0) {
            (void)bson_append_maxkey(padding, bson_iter_key(&it), -1);
        } else if (i >= c->key_count) {
            (void)bson_append_minkey(padding, bson_iter_key(&it), -1);
        }
    }
    return padding;
}

/* Names may differ between shards, so a name is used only where the pattern is ambiguous. */
enum dr_code mongodb_key_hint_use(struct mongodb_store *s, struct dr_err *err)
{
    const struct mongodb_coll *c = &s->coll;
    DR_AUTO(document) bson_t indexes = BSON_INITIALIZER;
    bson_t found;
    if (c->kind != MONGODB_SHARDED || (s->key_hint != nullptr && s->key_hint_epoch == c->epoch)) {
        return DR_OK;
    }
    DR_TRY(mongodb_read_indexes(s, &indexes, err));
    const char *name = mongodb_find_key_index(c, &indexes, &found);
    const bson_t *key = name != nullptr ? &found : c->pattern;
    bson_destroy(s->key_hint);
    bson_destroy(s->key_padding);
    s->key_hint = name != nullptr && count_indexes_on(&indexes, key) > 1
                      ? BCON_NEW("hint", BCON_UTF8(name))
                      : BCON_NEW("hint", BCON_DOCUMENT(key));
    s->key_padding = make_padding(c, key);
    s->key_hint_epoch = c->epoch;
    return DR_OK;
}

void mongodb_append_key_hint(const struct mongodb_store *s, bson_t *to)
{
    if (s->coll.kind == MONGODB_SHARDED) {
        (void)bson_concat(to, s->key_hint);
    } else {
        BCON_APPEND(to, "hint", "{", "_id", BCON_INT32(1), "}");
    }
}

enum dr_code mongodb_read_collation(struct mongodb_store *s, bson_t **out, struct dr_err *err)
{
    DR_AUTO(bson) bson_t *listed = nullptr;
    bson_t collation;
    *out = nullptr;
    if (s->coll.kind != MONGODB_SHARDED && s->coll.is_there) {
        DR_TRY(mongodb_read_definition(s, &listed, nullptr, err));
        *out = mongodb_document(listed, "options.collation", &collation) ? bson_copy(&collation)
                                                                         : nullptr;
    }
    return DR_OK;
}
