/* SPDX-License-Identifier: Apache-2.0 */
/* The list of documents that a restore still has to decide on. Runs on the handle's thread. */
#include "adapters/mongodb/items/items.h"
#include "base/hex.h"

/* The first of the codes that the server numbers by their place in its source. */
constexpr int LOCATION_CODE_MIN = 10000;

static json_t *hex_key(const struct dr_item *item)
{
    DR_AUTO(str) struct dr_str hex = {};
    dr_str_add_hex(&hex, item->key, item->key == nullptr ? 0 : item->key_len);
    return json_pack("{s:s}", "bson", dr_str_text(&hex));
}

/* Relaxed Extended JSON, or the bytes if the key has none, such as text that is not UTF-8. */
static json_t *key_json(const struct dr_item *item)
{
    bson_t key;
    char *text = item->key != nullptr && bson_init_static(&key, item->key, item->key_len)
                     ? bson_as_relaxed_extended_json(&key, nullptr)
                     : nullptr;
    json_t *json = text == nullptr ? nullptr : json_loads(text, JSON_ALLOW_NUL, nullptr);
    bson_free(text);
    return json != nullptr ? json : hex_key(item);
}

enum dr_code mongodb_restorer_reject(struct mongodb_restorer *r, uint64_t at,
                                     enum dr_reject_cause cause, const char *reason,
                                     struct dr_err *err)
{
    if (r->batch->item[at].reject != nullptr) {
        return DR_OK;
    }
    if (dr_reject_disposition(cause) == DR_DISPOSITION_CONFLICT) {
        r->tally.conflicts++;
    } else {
        r->tally.misfits++;
    }
    return dr_batch_reject(r->batch, at, cause, key_json(&r->batch->item[at]), reason, err);
}

enum dr_code mongodb_restorer_reject_taken(struct mongodb_restorer *r, uint32_t k, bool is_id,
                                           struct dr_err *err)
{
    return mongodb_restorer_reject(
        r, r->at[k], is_id ? DR_REJECT_KEY_TAKEN : DR_REJECT_UNIQUE_TAKEN,
        is_id ? "another document has its _id" : "another document has its value in a unique index",
        err);
}

void mongodb_restorer_sweep(struct mongodb_restorer *r, bool drops_same)
{
    uint32_t kept = 0;
    for (uint32_t k = 0; k < r->count; k++) {
        if (r->batch->item[r->at[k]].reject == nullptr &&
            !(drops_same && r->seen[k] == MONGODB_SEEN_SAME)) {
            r->at[kept] = r->at[k];
            r->item[kept++] = r->item[k];
        }
    }
    r->count = kept;
}

enum dr_code mongodb_restorer_reject_picked(struct mongodb_restorer *r, enum dr_reject_cause cause,
                                            const char *reason, struct dr_err *err)
{
    enum dr_code rc = DR_OK;
    for (uint32_t k = 0; rc == DR_OK && k < r->count; k++) {
        rc = r->is_picked[k] ? mongodb_restorer_reject(r, r->at[k], cause, reason, err) : DR_OK;
    }
    mongodb_restorer_sweep(r, false);
    return rc;
}

bool mongodb_restorer_has_picked(const struct mongodb_restorer *r)
{
    bool has = false;
    for (uint32_t k = 0; !has && k < r->count; k++) {
        has = r->is_picked[k];
    }
    return has;
}

void mongodb_restorer_document(const struct mongodb_restorer *r, uint32_t k, bson_t *out)
{
    (void)bson_init_static(out, r->item[k].value, r->item[k].value_len);
}

void mongodb_restorer_append(const struct mongodb_restorer *r, const bool *only, const char *name,
                             bson_t *to)
{
    bson_t list, doc;
    char digits[16];
    const char *key = nullptr;
    uint32_t listed = 0;
    (void)bson_append_array_begin(to, name, -1, &list);
    for (uint32_t k = 0; k < r->count; k++) {
        if (only == nullptr || only[k]) {
            mongodb_restorer_document(r, k, &doc);
            (void)bson_uint32_to_string(listed++, &key, digits, sizeof digits);
            (void)bson_append_document(&list, key, -1, &doc);
        }
    }
    (void)bson_append_array_end(to, &list);
}

/* $facet makes one document out of none, which then carries the picked ones. $documents would do
 * that only from 5.1, and without the collection's collation. */
static bson_t *make_pipeline(const struct mongodb_restorer *r, const bson_t *filter)
{
    DR_AUTO(document) bson_t literal = BSON_INITIALIZER;
    mongodb_restorer_append(r, r->is_picked, "$literal", &literal);
    /* clang-format off */
    return BCON_NEW("pipeline", "[",
        "{", "$match", "{", "_id", "{", "$in", "[", "]", "}", "}", "}",
        "{", "$facet", "{", "none", "[", "{", "$limit", BCON_INT32(1), "}", "]", "}", "}",
        "{", "$project", "{", "one", BCON_DOCUMENT(&literal), "}", "}",
        "{", "$unwind", "$one", "}",
        "{", "$replaceRoot", "{", "newRoot", "$one", "}", "}",
        "{", "$match", BCON_DOCUMENT(filter), "}",
        "{", "$project", "{", "_id", BCON_INT32(1), "}", "}", "]");
    /* clang-format on */
}

static bool has_id_of(const struct mongodb_restorer *r, uint32_t k, const bson_t *other)
{
    bson_t doc;
    bson_iter_t id, other_id;
    mongodb_restorer_document(r, k, &doc);
    return bson_iter_init_find(&id, &doc, "_id") && bson_iter_init_find(&other_id, other, "_id") &&
           mongodb_compare(&id, &other_id) == 0;
}

enum dr_code mongodb_restorer_match(struct mongodb_restorer *r, const bson_t *filter,
                                    struct dr_err *err)
{
    const struct mongodb_coll *c = &r->s->coll;
    const bson_t *found = nullptr;
    uint32_t k = 0;
    if (!mongodb_restorer_has_picked(r)) {
        return DR_OK;
    }
    DR_AUTO(bson) bson_t *pipeline = make_pipeline(r, filter);
    mongoc_collection_t *collection =
        mongoc_client_get_collection(r->s->client, c->database, c->name);
    mongoc_cursor_t *cursor =
        mongoc_collection_aggregate(collection, MONGOC_QUERY_NONE, pipeline, nullptr, nullptr);
    mongoc_collection_destroy(collection);
    for (; mongoc_cursor_next(cursor, &found); k++) { /* they come in the order they were sent */
        for (; k < r->count && !(r->is_picked[k] && has_id_of(r, k, found)); k++) {
            r->is_picked[k] = false;
        }
    }
    for (; k < r->count; k++) {
        r->is_picked[k] = false;
    }
    return mongodb_cursor_end(r->s, cursor, DR_OK, c->ns, err);
}

/* The server's own messages are not used, because they quote the document. */
const char *mongodb_refusal_reason(int32_t code)
{
    static const struct {
        int32_t code;
        const char *reason;
    } known[] = {
        {2, "the server does not accept its size, its _id, its shard key or one of its values"},
        {14, "a value has a type that an index does not accept"},
        {15, "it is nested too deeply"},
        {22, "the server does not accept its BSON"},
        {52, "the server does not accept a field name that begins with $"},
        {53, "the server does not accept its _id"},
        {57, "the server does not accept a field name with a dot"},
        {61, "it has no valid value for the collection's shard key"},
        {MONGODB_VALIDATION_FAILED, "the collection's validator rejects it; grant "
                                    "bypassDocumentValidation, then run the rollback again"},
        {MONGODB_PARALLEL_ARRAYS, "it has arrays in two fields of one index"},
        {201, "an index cannot hold its values"},
        {10334, "it is too large"},
        {MONGODB_BAD_GEOMETRY, "a geospatial index does not accept its geometry"},
        {MONGODB_HASHED_ARRAY, "it has an array in a field of a hashed index"},
        {17280, "a value is too long for an index"},
    };
    for (size_t i = 0; i < sizeof known / sizeof known[0]; i++) {
        if (known[i].code == code) {
            return known[i].reason;
        }
    }
    return code >= LOCATION_CODE_MIN && !mongodb_is_known_error(code)
               ? "an index or the shard key does not accept one of its values"
               : nullptr;
}
