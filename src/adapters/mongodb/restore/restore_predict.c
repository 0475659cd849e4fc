/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the documents that an insert would fail for, by reading alone. A transaction cannot do
 * that: a standalone server has none, and the first refusal would end it. Each document is compared
 * with the collection, not with other archived documents. Runs on the handle's thread. */
#include <string.h>

#include "adapters/mongodb/cluster/cluster.h"
#include "adapters/mongodb/items/items.h"
#include "adapters/mongodb/restore/restore_private.h"

constexpr int CLAUSES_MAX = 200;
constexpr int BAD_VALUE = 2;
constexpr int SHARD_KEY_NOT_FOUND = 61;

static void pick_all(struct mongodb_restorer *r)
{
    for (uint32_t k = 0; k < r->count; k++) {
        r->is_picked[k] = true;
    }
}

/* Picks the documents that the index would hold. */
static enum dr_code pick_indexed(struct mongodb_restorer *r, const bson_t *index,
                                 struct dr_err *err)
{
    bson_t partial;
    pick_all(r);
    return mongodb_document(index, "partialFilterExpression", &partial)
               ? mongodb_restorer_match(r, &partial, err)
               : DR_OK;
}

static enum dr_code reject_as(struct mongodb_restorer *r, uint32_t k, int32_t code,
                              struct dr_err *err)
{
    return mongodb_restorer_reject(r, r->at[k], DR_REJECT_REFUSED, mongodb_refusal_reason(code),
                                   err);
}

/* ---- validator and shard key ---- */

static enum dr_code predict_validator(struct mongodb_restorer *r, struct dr_err *err)
{
    DR_AUTO(bson) bson_t *failing = mongodb_match_invalid(r->listed);
    bool may_bypass = true;
    if (failing == nullptr) {
        return DR_OK;
    }
    DR_TRY(mongodb_may_bypass_validation(r->s, &may_bypass, err));
    if (may_bypass) {
        return DR_OK;
    }
    pick_all(r);
    DR_TRY(mongodb_restorer_match(r, failing, err));
    return mongodb_restorer_reject_picked(r, DR_REJECT_REFUSED,
                                          mongodb_refusal_reason(MONGODB_VALIDATION_FAILED), err);
}

static enum dr_code predict_shard_key(struct mongodb_restorer *r, struct dr_err *err)
{
    const struct mongodb_coll *c = &r->s->coll;
    bson_t doc;
    for (uint32_t k = 0; k < r->count; k++) {
        mongodb_restorer_document(r, k, &doc);
        r->is_picked[k] = false;
        for (uint32_t i = 0; i < c->key_count; i++) {
            r->is_picked[k] = r->is_picked[k] || mongodb_array_prefix(&doc, c->key[i]) > 0;
        }
    }
    return mongodb_restorer_reject_picked(r, DR_REJECT_REFUSED,
                                          mongodb_refusal_reason(SHARD_KEY_NOT_FOUND), err);
}

/* ---- arrays in indexes ---- */

static bool is_of_type(const bson_iter_t *part, const char *type)
{
    return BSON_ITER_HOLDS_UTF8(part) && strcmp(bson_iter_utf8(part, nullptr), type) == 0;
}

/* The server's error code, or 0. */
static int32_t check_arrays(const bson_t *doc, const bson_t *index)
{
    bson_iter_t part;
    const char *first = nullptr;
    size_t first_bytes = 0;
    bool has_key = mongodb_list(index, "key", &part);
    while (has_key && bson_iter_next(&part)) {
        const char *path = bson_iter_key(&part);
        size_t bytes = mongodb_array_prefix(doc, path);
        if (bytes > 0 && is_of_type(&part, "hashed")) {
            return MONGODB_HASHED_ARRAY;
        }
        if (BSON_ITER_HOLDS_UTF8(&part) && !is_of_type(&part, "hashed")) {
            return 0; /* geospatial and text indexes have other rules */
        }
        if (bytes > 0 && first != nullptr &&
            (bytes != first_bytes || memcmp(path, first, bytes) != 0)) {
            return MONGODB_PARALLEL_ARRAYS;
        }
        first = bytes > 0 ? path : first;
        first_bytes = bytes > 0 ? bytes : first_bytes;
    }
    return 0;
}

static enum dr_code predict_arrays(struct mongodb_restorer *r, const bson_t *index,
                                   struct dr_err *err)
{
    bson_t doc;
    for (uint32_t k = 0; k < r->count; k++) {
        mongodb_restorer_document(r, k, &doc);
        int32_t code = r->is_picked[k] ? check_arrays(&doc, index) : 0;
        DR_TRY(code != 0 ? reject_as(r, k, code, err) : DR_OK);
    }
    return DR_OK;
}

/* ---- questions to the server ---- */

/* One query asks about many documents. Where it finds one at fault, its halves are asked. */
struct question {
    struct mongodb_restorer *r;
    const bson_t *index;
    const char *geometry; /* the field to parse as one; NULL: look for equal unique values */
};

/* Appends the values at `path`, through arrays as an index does. Their names are not used. */
static void collect(const bson_iter_t *value, const char *path, bson_t *values)
{
    char digits[16];
    const char *name = nullptr;
    bson_iter_t inner;
    size_t bytes = strcspn(path, ".");
    if (BSON_ITER_HOLDS_ARRAY(value) && bson_iter_recurse(value, &inner)) {
        while (bson_iter_next(&inner)) {
            collect(&inner, path, values);
        }
    } else if (path[0] == '\0') {
        (void)bson_uint32_to_string(bson_count_keys(values), &name, digits, sizeof digits);
        (void)bson_append_iter(values, name, -1, value);
    } else if (BSON_ITER_HOLDS_DOCUMENT(value) && bson_iter_recurse(value, &inner) &&
               bson_iter_find_w_len(&inner, path, (int)bytes)) {
        collect(&inner, path + bytes + (path[bytes] == '.'), values);
    }
}

static bool takes_values_once(const bson_t *index)
{
    return mongodb_is_true(index, "unique") || mongodb_is_true(index, "prepareUnique");
}

/* False if the index would not hold the document. */
static bool append_unique_values(const bson_t *doc, const bson_t *index, bson_t *clause)
{
    bson_iter_t part, top;
    bool has_value = false;
    bool has_key = mongodb_list(index, "key", &part);
    while (has_key && bson_iter_next(&part)) {
        const char *path = bson_iter_key(&part);
        size_t bytes = strcspn(path, ".");
        DR_AUTO(document) bson_t values = BSON_INITIALIZER;
        if (bson_iter_init_find_w_len(&top, doc, path, (int)bytes)) {
            collect(&top, path + bytes + (path[bytes] == '.'), &values);
        }
        if (bson_empty(&values)) {
            BSON_APPEND_NULL(&values, "0");
        } else {
            has_value = true;
        }
        BCON_APPEND(clause, path, "{", "$in", BCON_ARRAY(&values), "}");
    }
    return has_value || !mongodb_is_true(index, "sparse");
}

/* A query parses a geometry as the index does. False for none, or for a list of several. */
static bool append_geometry(const bson_t *doc, const char *path, bson_t *clause)
{
    bson_iter_t value, first;
    if (!mongodb_find_path(doc, path, &value) || BSON_ITER_HOLDS_NULL(&value) ||
        (BSON_ITER_HOLDS_ARRAY(&value) &&
         !(bson_iter_recurse(&value, &first) && bson_iter_next(&first) &&
           BSON_ITER_HOLDS_NUMBER(&first)))) {
        return false;
    }
    BCON_APPEND(clause, path, "{", "$geoIntersects", "{", "$geometry", BCON_ITER(&value), "}", "}");
    return true;
}

static void append_clauses(const struct question *q, uint32_t from, uint32_t upto, bson_t *clauses)
{
    char digits[16];
    const char *name = nullptr;
    uint32_t count = 0;
    for (uint32_t k = from; k < upto; k++) {
        bson_t doc, clause = BSON_INITIALIZER;
        mongodb_restorer_document(q->r, k, &doc);
        if (q->r->is_picked[k] &&
            (q->geometry != nullptr ? append_geometry(&doc, q->geometry, &clause)
                                    : append_unique_values(&doc, q->index, &clause))) {
            (void)bson_uint32_to_string(count++, &name, digits, sizeof digits);
            (void)bson_append_document(clauses, name, -1, &clause);
        }
        bson_destroy(&clause);
    }
}

static bson_t *make_find(const struct question *q, const bson_t *clauses)
{
    bson_t part;
    DR_AUTO(bson) bson_t *filter = BCON_NEW("$or", BCON_ARRAY(clauses));
    bson_t *command =
        BCON_NEW("find", BCON_UTF8(q->r->s->coll.name), "limit", BCON_INT32(1), "singleBatch",
                 BCON_BOOL(true), "projection", "{", "_id", BCON_INT32(1), "}");
    if (q->geometry != nullptr) {
        BCON_APPEND(filter, "_id", "{", "$in", "[", "]", "}");
    } else if (mongodb_document(q->index, "partialFilterExpression", &part)) {
        BCON_APPEND(filter, "$and", "[", BCON_DOCUMENT(&part), "]");
    } else if (mongodb_is_true(q->index, "sparse") && !mongodb_is_true(q->index, "hidden")) {
        BSON_APPEND_UTF8(command, "hint", mongodb_text(q->index, "name"));
    }
    BSON_APPEND_DOCUMENT(command, "filter", filter);
    if (mongodb_document(q->index, "collation", &part)) {
        BSON_APPEND_DOCUMENT(command, "collation", &part);
    } else {
        BCON_APPEND(command, "collation", "{", "locale", "simple", "}");
    }
    return command;
}

static enum dr_code ask(const struct question *q, uint32_t from, uint32_t upto, bool *has_fault_out,
                        struct dr_err *err)
{
    struct mongodb_store *s = q->r->s;
    DR_AUTO(document) bson_t clauses = BSON_INITIALIZER;
    DR_AUTO(document) bson_t reply = BSON_INITIALIZER;
    *has_fault_out = false;
    append_clauses(q, from, upto, &clauses);
    if (bson_empty(&clauses)) {
        return DR_OK;
    }
    DR_AUTO(bson) bson_t *command = make_find(q, &clauses);
    enum dr_code rc =
        mongodb_run(s, s->coll.database, command, false, true, &reply, s->coll.ns, err);
    *has_fault_out = q->geometry != nullptr ? mongodb_reply_code(&reply) == BAD_VALUE
                                            : bson_has_field(&reply, "cursor.firstBatch.0");
    if (rc == DR_OK && !*has_fault_out && !mongodb_is_true(&reply, "ok")) {
        rc = mongodb_fail(s, nullptr, &reply, false, s->coll.ns, err);
    }
    return rc;
}

static enum dr_code find_faults(const struct question *q, uint32_t from, uint32_t upto,
                                struct dr_err *err)
{
    bool has_fault = true;
    DR_TRY(upto - from > CLAUSES_MAX ? DR_OK : ask(q, from, upto, &has_fault, err));
    if (!has_fault) {
        return DR_OK;
    }
    if (upto - from > 1) {
        uint32_t middle = from + (upto - from) / 2;
        DR_TRY(find_faults(q, from, middle, err));
        return find_faults(q, middle, upto, err);
    }
    return q->geometry != nullptr
               ? reject_as(q->r, from, MONGODB_BAD_GEOMETRY, err)
               : mongodb_restorer_reject_taken(q->r, from, !takes_values_once(q->index), err);
}

static enum dr_code predict_faults(struct mongodb_restorer *r, const bson_t *index,
                                   struct dr_err *err)
{
    bson_iter_t part;
    DR_TRY(pick_indexed(r, index, err));
    DR_TRY(predict_arrays(r, index, err));
    bool has_key = mongodb_list(index, "key", &part);
    while (has_key && bson_iter_next(&part)) {
        const struct question q = {.r = r, .index = index, .geometry = bson_iter_key(&part)};
        DR_TRY(is_of_type(&part, "2dsphere") ? find_faults(&q, 0, r->count, err) : DR_OK);
    }
    /* The lookup by _id has compared bytes, so it has missed ids that a collation calls equal. */
    bool is_collated_id =
        strcmp(mongodb_text(index, "name"), "_id_") == 0 && bson_has_field(index, "collation");
    if (takes_values_once(index) || is_collated_id) {
        DR_TRY(find_faults(&(struct question){.r = r, .index = index}, 0, r->count, err));
    }
    return DR_OK;
}

static enum dr_code predict_index(struct mongodb_restorer *r, const bson_t *index,
                                  struct dr_err *err)
{
    enum dr_code rc = predict_faults(r, index, err);
    mongodb_restorer_sweep(r, false);
    return rc;
}

enum dr_code mongodb_predict_refusals(struct mongodb_restorer *r, struct dr_err *err)
{
    bson_iter_t it;
    bson_t index;
    DR_TRY(predict_shard_key(r, err));
    if (r->count > 0) {
        DR_TRY(predict_validator(r, err));
    }
    (void)bson_iter_init(&it, r->indexes);
    while (r->count > 0 && mongodb_next_document(&it, &index)) {
        DR_TRY(predict_index(r, &index, err));
    }
    return DR_OK;
}
