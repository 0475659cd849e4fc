/* SPDX-License-Identifier: Apache-2.0 */
/* Looks up items for erase, probe and restore.
 *
 * The lookup uses _id alone, on all shards, so that a document with a new shard key counts as
 * changed rather than gone. The whole key then matches documents to items. */
#include <stdlib.h>
#include <string.h>

#include "adapters/mongodb/items/items.h"
#include "base/words.h"

constexpr size_t ITEM_OVERHEAD_BYTES = 64;

static bool is_valid_doc(const void *data, size_t length, bson_t *out)
{
    return data != nullptr && bson_init_static(out, data, length) &&
           bson_validate(out, BSON_VALIDATE_NONE, nullptr);
}

enum dr_code mongodb_item_key(const struct mongodb_coll *c, const struct dr_item *item, bson_t *out,
                              struct dr_err *err)
{
    bson_iter_t it;
    if (!is_valid_doc(item->key, item->key_len, out) || !bson_iter_init_find(&it, out, "_id")) {
        return dr_fail(err, DR_CORRUPT, "%s: the key of an item is not a document with an _id",
                       c->ns);
    }
    return DR_OK;
}

enum dr_code mongodb_item_value(const struct mongodb_coll *c, const struct dr_item *item,
                                bson_t *out, struct dr_err *err)
{
    bson_t key;
    bson_iter_t id, other;
    DR_TRY(mongodb_item_key(c, item, &key, err));
    if (!is_valid_doc(item->value, item->value_len, out) || !bson_iter_init_find(&id, out, "_id") ||
        !bson_iter_init_find(&other, &key, "_id") || mongodb_compare(&id, &other) != 0) {
        return dr_fail(err, DR_CORRUPT, "%s: an item's value is not the document its key names",
                       c->ns);
    }
    return DR_OK;
}

uint64_t mongodb_slice_end(const struct dr_batch *batch, uint64_t from, uint32_t items_max,
                           uint64_t bytes_max)
{
    uint64_t bytes = 0;
    uint64_t at = from;
    while (at < batch->count && at - from < items_max) {
        const struct dr_item *item = &batch->item[at];
        bytes += item->key_len + ITEM_OVERHEAD_BYTES + item->value_len;
        if (at > from && bytes > bytes_max) {
            break;
        }
        at++;
    }
    return at;
}

/* ---- which item is this document? ---- */

/* The items in the order of their ids. */
struct named {
    const void *key;
    uint32_t key_len;
    uint32_t at; /* in seen[] */
};

static void find_id(const void *doc, uint32_t length, bson_t *over, bson_iter_t *out)
{
    (void)bson_init_static(over, doc, length);
    (void)bson_iter_init_find(out, over, "_id");
}

static int order_by_id(const void *a, const void *b)
{
    const struct named *left = a, *right = b;
    bson_t left_doc, right_doc;
    bson_iter_t left_id, right_id;
    find_id(left->key, left->key_len, &left_doc, &left_id);
    find_id(right->key, right->key_len, &right_doc, &right_id);
    return mongodb_compare(&left_id, &right_id);
}

/* Does the document stand at the item's key: the shard key's values, a missing one as null? */
static bool is_at_key(const struct named *n, const bson_t *doc)
{
    bson_t key;
    bson_iter_t part, here;
    (void)bson_init_static(&key, n->key, n->key_len);
    (void)bson_iter_init(&part, &key);
    while (bson_iter_next(&part)) {
        if (strcmp(bson_iter_key(&part), "_id") == 0) {
            continue;
        }
        bool is_same = mongodb_find_path(doc, bson_iter_key(&part), &here)
                           ? mongodb_compare(&part, &here) == 0
                           : BSON_ITER_HOLDS_NULL(&part);
        if (!is_same) {
            return false;
        }
    }
    return true;
}

struct look {
    struct mongodb_store *s;
    const struct dr_batch *batch;
    uint64_t from;
    uint32_t count;
    struct named *named;
    uint8_t *seen;
    bson_t **copy; /* or NULL */
    bool with_values;
};

static void note_item(struct look *look, const struct named *n, const bson_t *doc, bool is_first)
{
    const struct dr_item *item = &look->batch->item[look->from + n->at];
    uint8_t *seen = &look->seen[n->at];
    if (!is_at_key(n, doc)) {
        *seen = *seen == MONGODB_SEEN_NOTHING ? MONGODB_SEEN_MOVED : *seen;
    } else if (!look->with_values) {
        *seen = is_first ? MONGODB_SEEN_CHANGED : MONGODB_SEEN_SAME;
    } else {
        bool is_same =
            item->value_len == doc->len && memcmp(item->value, bson_get_data(doc), doc->len) == 0;
        *seen = is_same ? MONGODB_SEEN_SAME : MONGODB_SEEN_CHANGED;
        if (look->copy != nullptr) {
            bson_destroy(look->copy[n->at]);
            look->copy[n->at] = bson_copy(doc);
        }
    }
}

/* All items of this document's id: one may be named twice, or stand on two shards. */
static void note_doc(struct look *look, const bson_t *doc, bool is_first)
{
    struct named wanted = {.key = bson_get_data(doc), .key_len = doc->len};
    bson_iter_t it;
    if (!bson_iter_init_find(&it, doc, "_id")) {
        return;
    }
    uint32_t low = 0, high = look->count;
    while (low < high) {
        uint32_t middle = low + (high - low) / 2;
        if (order_by_id(&look->named[middle], &wanted) < 0) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    for (; low < look->count && order_by_id(&look->named[low], &wanted) == 0; low++) {
        note_item(look, &look->named[low], doc, is_first);
    }
}

static enum dr_code name_items(struct look *look, bson_t *ids, struct dr_err *err)
{
    char digits[16];
    const char *name = nullptr;
    bson_t key;
    bson_iter_t it;
    for (uint32_t i = 0; i < look->count; i++) {
        const struct dr_item *item = &look->batch->item[look->from + i];
        DR_TRY(mongodb_item_key(&look->s->coll, item, &key, err));
        look->named[i] = (struct named){.key = item->key, .key_len = item->key_len, .at = i};
        (void)bson_iter_init_find(&it, &key, "_id");
        (void)bson_uint32_to_string(i, &name, digits, sizeof digits);
        (void)bson_append_iter(ids, name, -1, &it);
    }
    qsort(look->named, look->count, sizeof *look->named, order_by_id);
    return DR_OK;
}

static void append_key_projection(const struct mongodb_coll *c, bson_t *opts)
{
    bson_t fields;
    (void)bson_append_document_begin(opts, "projection", -1, &fields);
    for (uint32_t i = 0; c->kind == MONGODB_SHARDED && i < c->key_count; i++) {
        if (strcmp(c->key[i], "_id") != 0 && !dr_starts_with(c->key[i], "_id.")) {
            (void)bson_append_int32(&fields, c->key[i], -1, 1);
        }
    }
    (void)bson_append_int32(&fields, "_id", -1, 1);
    (void)bson_append_document_end(opts, &fields);
}

/* One find for the ids; `query` NULL: whatever the documents are. */
static enum dr_code find_ids(struct look *look, const bson_t *ids, const bson_t *query,
                             bool is_first, struct dr_err *err)
{
    struct mongodb_store *s = look->s;
    const struct mongodb_coll *c = &s->coll;
    DR_AUTO(document) bson_t filter = BSON_INITIALIZER;
    DR_AUTO(document) bson_t opts = BSON_INITIALIZER;
    bson_t part;
    const bson_t *doc = nullptr;
    (void)bson_append_document_begin(&filter, "_id", -1, &part);
    (void)bson_append_array(&part, "$in", -1, ids);
    (void)bson_append_document_end(&filter, &part);
    if (query != nullptr) {
        (void)bson_append_array_begin(&filter, "$and", -1, &part);
        (void)bson_append_document(&part, "0", 1, query);
        (void)bson_append_array_end(&filter, &part);
    }
    (void)bson_append_document_begin(&opts, "readConcern", -1, &part);
    (void)bson_append_utf8(&part, "level", -1, "local", -1);
    (void)bson_append_document_end(&opts, &part);
    (void)bson_append_int64(&opts, "batchSize", -1, look->count + 1);
    if (!look->with_values) {
        append_key_projection(c, &opts);
    }
    mongodb_append_collation(c, &opts);
    mongoc_cursor_t *cursor =
        mongodb_find_on_primary(s->client, c->database, c->name, &filter, &opts);
    while (mongoc_cursor_next(cursor, &doc)) {
        note_doc(look, doc, is_first);
    }
    return mongodb_cursor_end(s, cursor, DR_OK, c->ns, err);
}

static enum dr_code look_up(struct mongodb_store *s, const struct dr_batch *batch, uint64_t from,
                            uint64_t upto, const bson_t *query, uint8_t *seen, bson_t **copy,
                            struct dr_err *err)
{
    struct look look = {.s = s,
                        .batch = batch,
                        .from = from,
                        .count = (uint32_t)(upto - from),
                        .seen = seen,
                        .copy = copy,
                        .with_values = batch->item[from].value != nullptr};
    DR_AUTO(document) bson_t ids = BSON_INITIALIZER;
    memset(seen, MONGODB_SEEN_NOTHING, look.count);
    DR_AUTO(free) void *named = dr_calloc(look.count, sizeof *look.named);
    look.named = named;
    DR_TRY(name_items(&look, &ids, err));
    /* Without values, one find checks existence and a second checks the filter. */
    bool is_twice = !look.with_values && query != nullptr;
    DR_TRY(find_ids(&look, &ids, nullptr, is_twice, err));
    return is_twice ? find_ids(&look, &ids, query, false, err) : DR_OK;
}

enum dr_code mongodb_look(struct mongodb_store *s, const struct dr_batch *batch, uint64_t from,
                          uint64_t upto, const bson_t *query, uint8_t *seen, struct dr_err *err)
{
    return look_up(s, batch, from, upto, query, seen, nullptr, err);
}

enum dr_code mongodb_fetch(struct mongodb_store *s, const struct dr_batch *batch, uint64_t from,
                           uint64_t upto, bson_t **out, struct dr_err *err)
{
    uint8_t seen[MONGODB_STATEMENT_ITEMS];
    return look_up(s, batch, from, upto, nullptr, seen, out, err);
}
