/* SPDX-License-Identifier: Apache-2.0 */
/* Where a walk reads: the index, the bounds of the next leg or window, and the find on it. */
#include <string.h>

#include "adapters/mongodb/cluster/cluster.h"
#include "adapters/mongodb/walk/reader.h"
#include "adapters/mongodb/walk/walk.h"
#include "adapters/mongodb/walk/walk_private.h"

constexpr int PATHS_MAX = 2 * DR_KEY_PARTS_MAX + 33;

/* ---- which index ---- */

bool mongodb_walk_is_sieved(const struct mongodb_walk *w)
{
    return w->range->access == DR_BY_INDEX && w->query != nullptr;
}

/* Whether an index with holes covers the filter is checked when a cursor is opened. */
static enum dr_code find_index(struct mongodb_walk *w, struct dr_err *err)
{
    const struct dr_range *r = w->range;
    bson_t index;
    w->indexes = bson_new();
    DR_TRY(mongodb_read_indexes(w->s, w->indexes, err));
    if (!mongodb_index_by_name(w->indexes, r->index, &index)) {
        return dr_fail(err, DR_NOT_FOUND, "%s has no index %s any more; plan again", r->collection,
                       r->index);
    }
    if (!mongodb_index_is_ordered(&index)) {
        return dr_fail(err, DR_CONFLICT,
                       "%s: the index %s is hidden, or has no order of values; plan again",
                       r->collection, r->index);
    }
    if (mongodb_index_has_holes(&index) && w->query == nullptr) {
        return dr_fail(err, DR_CONFLICT,
                       "%s: the index %s is sparse or partial, so a scan of it would miss "
                       "documents; plan again",
                       r->collection, r->index);
    }
    w->pattern = mongodb_copy_part(&index, "key");
    /* An index with a collation holds sort keys, which positions cannot express. */
    w->has_positions = !bson_has_field(&index, "collation");
    return DR_OK;
}

static bool is_ascending(const bson_t *pattern)
{
    bson_iter_t part;
    (void)bson_iter_init(&part, pattern);
    while (bson_iter_next(&part)) {
        if (!BSON_ITER_HOLDS_NUMBER(&part) || bson_iter_as_int64(&part) < 1) {
            return false;
        }
    }
    return true;
}

static bool has_hashed_part(const bson_t *pattern)
{
    bson_iter_t part;
    (void)bson_iter_init(&part, pattern);
    while (bson_iter_next(&part)) {
        if (mongodb_is_hashed(&part)) {
            return true;
        }
    }
    return false;
}

enum dr_code mongodb_walk_choose(struct mongodb_walk *w, struct dr_err *err)
{
    const struct mongodb_coll *c = &w->s->coll;
    bool is_by_key =
        w->range->access == DR_BY_SHARD_RANGE || w->range->access == DR_BY_SHARD_HASHED;
    if (w->range->access == DR_BY_INDEX) {
        enum dr_code rc = find_index(w, err);
        w->has_positions =
            rc == DR_OK && w->has_positions && w->query == nullptr && is_ascending(w->pattern);
        return rc;
    }
    if (is_by_key) {
        DR_TRY(mongodb_check_key(c, w->range, err));
    }
    if (c->kind == MONGODB_TIMESERIES) {
        return DR_OK;
    }
    w->is_sharded = c->kind == MONGODB_SHARDED && c->pattern != nullptr;
    w->has_positions = true;
    w->pattern = w->is_sharded ? bson_copy(c->pattern) : BCON_NEW("_id", BCON_INT32(1));
    w->has_legs = w->is_sharded && (!is_by_key || has_hashed_part(w->pattern));
    return mongodb_key_hint_use(w->s, err);
}

/* ---- legs ---- */

struct leg_search {
    const struct mongodb_walk *w;
    const bson_t *from; /* NULL: open */
    bson_t *min, *max;
};

/* Returns DR_STOPPED at the wanted chunk, to end the search. */
static enum dr_code take_chunk(void *arg, const bson_t *chunk, struct dr_err *err)
{
    struct leg_search *search = arg;
    bson_iter_t it;
    const char *shard = bson_iter_init_find(&it, chunk, "shard") && BSON_ITER_HOLDS_UTF8(&it)
                            ? bson_iter_utf8(&it, nullptr)
                            : "";
    if (search->w->range->access == DR_BY_SCAN && strcmp(shard, search->w->range->node) != 0) {
        return DR_OK;
    }
    search->min = mongodb_copy_part(chunk, "min");
    search->max = mongodb_copy_part(chunk, "max");
    if (search->min == nullptr || search->max == nullptr) {
        return dr_fail(err, DR_CORRUPT, "%s: config.chunks has a chunk without bounds",
                       search->w->range->collection);
    }
    if (search->from == nullptr || mongodb_key_compare(search->max, search->from) > 0) {
        return DR_STOPPED;
    }
    mongodb_clear_doc(&search->min);
    mongodb_clear_doc(&search->max);
    return DR_OK;
}

static bool is_all_of(const bson_t *bound, bson_type_t type)
{
    bson_iter_t it;
    (void)bson_iter_init(&it, bound);
    while (bson_iter_next(&it)) {
        if (bson_iter_type(&it) != type) {
            return false;
        }
    }
    return true;
}

/* A find with min never gives the key that is MaxKey in every field, even without max. That key
 * has a last leg of its own, which is read by equality. */
static bool is_top_leg(const struct mongodb_walk *w)
{
    return w->leg_from != nullptr && is_all_of(w->leg_from, BSON_TYPE_MAXKEY);
}

static bool has_min(const struct mongodb_walk *w)
{
    return w->leg_from != nullptr && !is_all_of(w->leg_from, BSON_TYPE_MINKEY) && !is_top_leg(w);
}

bson_t *mongodb_walk_missed_key(const struct mongodb_walk *w)
{
    bson_iter_t it;
    if (w->leg_upto != nullptr || !has_min(w) || !w->has_positions || has_hashed_part(w->pattern)) {
        return nullptr;
    }
    bson_t *key = bson_new();
    (void)bson_iter_init(&it, w->pattern);
    while (bson_iter_next(&it)) {
        (void)bson_append_maxkey(key, bson_iter_key(&it), -1);
    }
    return key;
}

/* The later of two lower bounds; takes both over. NULL is open. */
static bson_t *later_of(bson_t *a, bson_t *b)
{
    bool is_a = b == nullptr || (a != nullptr && mongodb_key_compare(a, b) >= 0);
    mongodb_clear_doc(is_a ? &b : &a);
    return is_a ? a : b;
}

static bson_t *earlier_of(bson_t *a, bson_t *b)
{
    bool is_a = b == nullptr || (a != nullptr && mongodb_key_compare(a, b) <= 0);
    mongodb_clear_doc(is_a ? &b : &a);
    return is_a ? a : b;
}

static enum dr_code bound_doc(const struct mongodb_walk *w, const struct dr_bound *bound,
                              bson_t **out, struct dr_err *err)
{
    DR_AUTO(document) bson_t doc = BSON_INITIALIZER;
    *out = nullptr;
    if (bound->parts == 0) {
        return DR_OK;
    }
    if (!mongodb_bound_to(bound, &w->s->coll, &doc)) {
        return dr_fail(err, DR_INPUT, "%s: a bound of the range cannot be put into BSON",
                       w->range->collection);
    }
    *out = bson_copy(&doc);
    return DR_OK;
}

/* Limits the leg to the first chunk that overlaps it. */
static enum dr_code cut_leg(struct mongodb_walk *w, struct dr_err *err)
{
    struct leg_search search = {.w = w, .from = w->leg_from};
    struct dr_bound from = w->range->from;
    if (w->at.kind == MONGODB_AT_KEY) {
        DR_TRY(mongodb_bound_from(w->leg_from, &w->s->coll, w->s->scratch, &from, err));
    }
    enum dr_code rc = mongodb_chunks(w->s, &from, &w->range->upto, take_chunk, &search, err);
    if (rc == DR_OK) {
        w->is_end = true;
    } else if (rc == DR_STOPPED) {
        rc = DR_OK;
        w->leg_from = later_of(w->leg_from, search.min);
        w->leg_upto = earlier_of(w->leg_upto, search.max);
        search.min = search.max = nullptr;
        w->is_end = w->leg_upto != nullptr && mongodb_key_compare(w->leg_from, w->leg_upto) >= 0;
    }
    mongodb_clear_doc(&search.min);
    mongodb_clear_doc(&search.max);
    return rc;
}

/* Where to read from here: the bounds of the range and the position, and of a chunk for a leg. */
static enum dr_code set_leg(struct mongodb_walk *w, struct dr_err *err)
{
    bson_t *lowest = nullptr;
    enum dr_code rc = DR_OK;
    bool is_bound = w->is_sharded && w->range->access != DR_BY_SCAN;
    mongodb_clear_doc(&w->leg_from);
    mongodb_clear_doc(&w->leg_upto);
    if (is_bound) {
        rc = bound_doc(w, &w->range->from, &lowest, err);
    }
    if (rc == DR_OK && is_bound) {
        rc = bound_doc(w, &w->range->upto, &w->leg_upto, err);
    }
    bson_t *reached = w->at.kind == MONGODB_AT_KEY ? bson_copy(w->at.key) : nullptr;
    w->leg_from = later_of(reached, lowest);
    if (rc == DR_OK && w->has_legs && !is_top_leg(w)) {
        rc = cut_leg(w, err);
    }
    /* MaxKey belongs to the last chunk, but `max` is exclusive, so leave the end open. */
    if (w->leg_upto != nullptr && is_all_of(w->leg_upto, BSON_TYPE_MAXKEY)) {
        mongodb_clear_doc(&w->leg_upto);
    }
    return rc;
}

/* ---- the find ---- */

static bool is_covered(const char *path, const char *const *paths, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        size_t length = strlen(paths[i]);
        if (strncmp(path, paths[i], length) == 0 && (path[length] == '\0' || path[length] == '.')) {
            return true;
        }
    }
    return false;
}

static void collect_paths(const bson_t *pattern, const char **paths, uint32_t *count)
{
    bson_iter_t it;
    (void)bson_iter_init(&it, pattern);
    while (bson_iter_next(&it) && *count < PATHS_MAX) {
        paths[(*count)++] = bson_iter_key(&it);
    }
}

/* _id, the shard key's and the index's fields. One path within another is a collision. */
static void append_projection(const struct mongodb_walk *w, bson_t *opts)
{
    const char *path[PATHS_MAX] = {"_id"};
    const struct mongodb_coll *c = &w->s->coll;
    bson_t fields;
    uint32_t count = 1;
    if (c->kind == MONGODB_SHARDED && c->pattern != nullptr) {
        collect_paths(c->pattern, path, &count);
    }
    if (w->pattern != nullptr) {
        collect_paths(w->pattern, path, &count);
    }
    (void)bson_append_document_begin(opts, "projection", -1, &fields);
    for (uint32_t i = 0; i < count; i++) {
        bool is_needed = !is_covered(path[i], path, i);
        for (uint32_t k = i + 1; k < count && is_needed; k++) {
            is_needed = strcmp(path[i], path[k]) == 0 || !is_covered(path[i], &path[k], 1);
        }
        if (is_needed) {
            (void)bson_append_int32(&fields, path[i], -1, 1);
        }
    }
    (void)bson_append_document_end(opts, &fields);
}

/* min and max must name every field of the index, which may have more than the shard key. */
static void append_bound(const struct mongodb_walk *w, const char *name, const bson_t *key,
                         bson_t *opts)
{
    DR_AUTO(bson) bson_t *bound = bson_copy(key);
    if (w->is_sharded) {
        (void)bson_concat(bound, w->s->key_padding);
    }
    (void)bson_append_document(opts, name, -1, bound);
}

mongoc_cursor_t *mongodb_walk_find(const struct mongodb_walk *w, const bson_t *query,
                                   bool with_values, bson_t *opts)
{
    const struct mongodb_coll *c = &w->s->coll;
    /* Secondaries, and the read concern "available", would show orphans. */
    BCON_APPEND(opts, "readConcern", "{", "level", "local", "}");
    if (!with_values && w->newest == nullptr) {
        append_projection(w, opts);
    }
    mongodb_append_collation(c, opts);
    return mongodb_find_on_primary(w->s->walker, c->database, c->name, query, opts);
}

/* Opens the leg's cursor. With `skip` it returns only the key at that offset. */
static mongoc_cursor_t *find_here(const struct mongodb_walk *w, int64_t skip)
{
    static const bson_t everything = BSON_INITIALIZER;
    bool is_all = w->query == nullptr || skip > 0;
    DR_AUTO(document) bson_t opts = BSON_INITIALIZER;
    if (skip > 0) {
        (void)bson_append_int64(&opts, "skip", -1, skip);
        (void)bson_append_int64(&opts, "limit", -1, 1);
    } else {
        (void)bson_append_int64(&opts, "batchSize", -1, w->reply_items);
    }
    if (w->pattern != nullptr) {
        if (w->range->access == DR_BY_INDEX) {
            BSON_APPEND_UTF8(&opts, "hint", w->range->index);
        } else {
            mongodb_append_key_hint(w->s, &opts);
        }
        if (w->has_positions && !has_hashed_part(w->pattern)) {
            (void)bson_append_document(&opts, "sort", -1, w->pattern);
        }
    }
    if (has_min(w)) {
        append_bound(w, "min", w->leg_from, &opts);
    }
    if (w->leg_upto != nullptr) {
        append_bound(w, "max", w->leg_upto, &opts);
    }
    const bson_t *query = is_all ? &everything : w->query;
    bson_t *top = is_top_leg(w)
                      ? BCON_NEW("$and", "[", BCON_DOCUMENT(w->leg_from), BCON_DOCUMENT(query), "]")
                      : nullptr;
    mongoc_cursor_t *cursor =
        mongodb_walk_find(w, top != nullptr ? top : query, w->with_values && skip == 0, &opts);
    bson_destroy(top);
    return cursor;
}

/* Ends the leg after one window of keys, unless fewer are left or all are equal. */
static enum dr_code cut_window(struct mongodb_walk *w, struct dr_err *err)
{
    const bson_t *doc = nullptr;
    DR_AUTO(document) bson_t key = BSON_INITIALIZER;
    mongoc_cursor_t *cursor = find_here(w, MONGODB_WINDOW_ITEMS);
    if (mongoc_cursor_next(cursor, &doc)) {
        bson_destroy(&key);
        (void)mongodb_index_key(w->pattern, doc, false, &key);
        if (w->leg_from == nullptr || mongodb_key_compare(&key, w->leg_from) > 0) {
            mongodb_clear_doc(&w->leg_upto);
            w->leg_upto = bson_copy(&key);
            w->is_window = true;
        }
    }
    return mongodb_cursor_end(w->s, cursor, DR_OK, w->range->collection, err);
}

enum dr_code mongodb_walk_open(struct mongodb_walk *w, struct dr_err *err)
{
    if (mongodb_walk_is_sieved(w)) {
        return mongodb_sieve_open(w, err);
    }
    DR_TRY(set_leg(w, err));
    if (!w->is_end && w->query != nullptr && w->has_positions && !is_top_leg(w)) {
        DR_TRY(cut_window(w, err));
    }
    if (!w->is_end) {
        w->reader = mongodb_reader_create(find_here(w, 0));
    }
    return DR_OK;
}
