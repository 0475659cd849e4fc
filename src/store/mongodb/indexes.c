/* SPDX-License-Identifier: Apache-2.0 */
/* Lists a collection's indexes and finds the one on its shard key. */
#include <string.h>

#include "store/mongodb/survey_private.h"

enum dr_code mg_read_indexes(struct mg_store *s, bson_t *out, struct dr_err *err)
{
    bson_error_t e;
    const bson_t *index = NULL;
    const bson_t *reply = NULL;
    char text[16];
    const char *key = NULL;
    uint32_t count = 0;
    enum dr_code rc = DR_OK;
    mongoc_collection_t *c =
        mongoc_client_get_collection(s->client, s->coll.database, s->coll.name);
    mongoc_cursor_t *cursor = mongoc_collection_find_indexes_with_opts(c, NULL);
    while (mongoc_cursor_next(cursor, &index)) {
        (void)bson_uint32_to_string(count++, &key, text, sizeof text);
        (void)bson_append_document(out, key, -1, index);
    }
    if (mongoc_cursor_error_document(cursor, &e, &reply)) {
        rc = mg_fail(s, &e, reply, false, "list indexes", err);
    }
    mongoc_cursor_destroy(cursor);
    mongoc_collection_destroy(c);
    return rc;
}

static bool has_shard_key(const struct mg_coll *c, const bson_t *index)
{
    bson_t key;
    bson_iter_t a, b;
    bool is_same = mg_document(index, "key", &key) && bson_count_keys(&key) == c->key_count &&
                   bson_iter_init(&a, &key) && bson_iter_init(&b, c->pattern);
    while (is_same && bson_iter_next(&a) && bson_iter_next(&b)) {
        is_same = strcmp(bson_iter_key(&a), bson_iter_key(&b)) == 0 && mg_compare(&a, &b) == 0;
    }
    return is_same;
}

const char *mg_find_key_index(const struct mg_coll *c, const bson_t *indexes)
{
    bson_iter_t it;
    bson_t index;
    (void)bson_iter_init(&it, indexes);
    while (mg_next_document(&it, &index)) {
        if (has_shard_key(c, &index) && !bson_has_field(&index, "collation") &&
            !bson_has_field(&index, "partialFilterExpression") && !mg_is_true(&index, "sparse") &&
            !mg_is_true(&index, "hidden")) {
            return mg_text(&index, "name");
        }
    }
    return NULL;
}

static uint32_t count_key_indexes(const struct mg_coll *c, const bson_t *indexes)
{
    bson_iter_t it;
    bson_t index;
    uint32_t count = 0;
    (void)bson_iter_init(&it, indexes);
    while (mg_next_document(&it, &index)) {
        count += has_shard_key(c, &index) ? 1 : 0;
    }
    return count;
}

/* Names may differ between shards, so a name is used only where the pattern is ambiguous. */
enum dr_code mg_key_hint_use(struct mg_store *s, struct dr_err *err)
{
    const struct mg_coll *c = &s->coll;
    bson_t indexes = BSON_INITIALIZER;
    if (c->kind != MG_SHARDED || (s->key_hint != NULL && s->key_hint_epoch == c->epoch)) {
        return DR_OK;
    }
    enum dr_code rc = mg_read_indexes(s, &indexes, err);
    if (rc == DR_OK) {
        const char *name =
            count_key_indexes(c, &indexes) > 1 ? mg_find_key_index(c, &indexes) : NULL;
        bson_destroy(s->key_hint);
        s->key_hint = name != NULL ? BCON_NEW("hint", BCON_UTF8(name))
                                   : BCON_NEW("hint", BCON_DOCUMENT(c->pattern));
        s->key_hint_epoch = c->epoch;
    }
    bson_destroy(&indexes);
    return rc;
}

void mg_append_key_hint(const struct mg_store *s, bson_t *to)
{
    if (s->coll.kind == MG_SHARDED) {
        (void)bson_concat(to, s->key_hint);
    } else {
        BCON_APPEND(to, "hint", "{", "_id", BCON_INT32(1), "}");
    }
}
