/* SPDX-License-Identifier: Apache-2.0 */
/* Walks an index with a filter, so that no command examines more than one window of documents.
 *
 * If the index's bounds are the whole filter, one cursor does that by itself. Otherwise a cursor
 * on the bounds alone lists candidates, and each window of their ids is read with the whole filter.
 * The server derives the bounds and applies the filter, so arrays, collations and runs of equal
 * keys need no care here. */
#include <string.h>

#include "adapters/mongodb/cluster/cluster.h"
#include "adapters/mongodb/walk/reader.h"
#include "adapters/mongodb/walk/walk.h"
#include "adapters/mongodb/walk/walk_private.h"
#include "base/words.h"

constexpr int TERMS_MAX = 128;
constexpr int DEPTH_MAX = 16;
constexpr size_t WINDOW_BYTES = 4 * 1024 * 1024;

struct mongodb_sieve {
    mongoc_cursor_t *candidates;
    bool is_drained;
    bson_t *order;    /* {field: 1} if the candidates are sorted by it; otherwise NULL */
    bson_t *last_key; /* that field in the window's last candidate, or NULL */
    uint64_t last_id; /* the hash of that candidate's id */
    uint32_t count;   /* of candidates in the window */
};

void mongodb_sieve_destroy(struct mongodb_sieve *v)
{
    if (v != nullptr) {
        mongoc_cursor_destroy(v->candidates);
        bson_destroy(v->order);
        bson_destroy(v->last_key);
        dr_free(v);
    }
}

/* ---- the part of a filter that bounds an index ---- */

/* The conditions that every match satisfies. */
struct terms {
    struct {
        bson_iter_t it;
        bool is_kept;
    } at[TERMS_MAX];
    uint32_t count;
    bool has_more;
};

static void collect_terms(const bson_t *query, unsigned depth, struct terms *t)
{
    bson_iter_t it, list;
    bson_t part;
    (void)bson_iter_init(&it, query);
    while (bson_iter_next(&it)) {
        if (strcmp(bson_iter_key(&it), "$and") == 0 && depth < DEPTH_MAX &&
            bson_iter_recurse(&it, &list)) {
            while (mongodb_next_document(&list, &part)) {
                collect_terms(&part, depth + 1, t);
            }
        } else if (t->count < TERMS_MAX) {
            t->at[t->count++].it = it;
        } else {
            t->has_more = true;
        }
    }
}

static bool names_values(const bson_iter_t *term)
{
    bson_iter_t it;
    if (!BSON_ITER_HOLDS_DOCUMENT(term) || !bson_iter_recurse(term, &it)) {
        return !BSON_ITER_HOLDS_REGEX(term);
    }
    while (bson_iter_next(&it)) {
        const char *op = bson_iter_key(&it);
        if (op[0] != '$' || strcmp(op, "$eq") == 0 || strcmp(op, "$in") == 0) {
            return true;
        }
    }
    return false;
}

/* Whether the term admits values of one type only. Then $gte can resume their order. */
static bool is_range_of_one_type(const bson_iter_t *term)
{
    bson_iter_t it;
    bool is_open = BSON_ITER_HOLDS_DOCUMENT(term) && bson_iter_recurse(term, &it);
    while (is_open && bson_iter_next(&it)) {
        const char *op = bson_iter_key(&it);
        if ((dr_starts_with(op, "$lt") || dr_starts_with(op, "$gt")) &&
            (BSON_ITER_HOLDS_NUMBER(&it) || BSON_ITER_HOLDS_DATE_TIME(&it) ||
             BSON_ITER_HOLDS_OID(&it) || BSON_ITER_HOLDS_UTF8(&it) ||
             BSON_ITER_HOLDS_TIMESTAMP(&it))) {
            return true;
        }
    }
    return false;
}

static void push(bson_t *list, uint32_t at, const bson_t *doc)
{
    char digits[16];
    const char *name = nullptr;
    (void)bson_uint32_to_string(at, &name, digits, sizeof digits);
    (void)bson_append_document(list, name, -1, doc);
}

static void push_term(bson_t *list, const bson_iter_t *term)
{
    DR_AUTO(document) bson_t doc = BSON_INITIALIZER;
    (void)bson_append_iter(&doc, nullptr, 0, term);
    push(list, bson_count_keys(list), &doc);
}

/* A filter that matches at least what the original does. */
struct loose {
    bson_t *terms;     /* a list for $and */
    const char *field; /* whose range ends the bounds, or NULL */
    bool is_wider;
};

/* Keeps the terms on the index's fields, up to the first field whose values are not named. */
static void keep_prefix(struct terms *t, const bson_t *pattern, struct loose *l)
{
    bson_iter_t part;
    bool goes_on = bson_iter_init(&part, pattern);
    while (goes_on && bson_iter_next(&part)) {
        bool is_range = false;
        goes_on = false;
        for (uint32_t i = 0; i < t->count; i++) {
            if (strcmp(bson_iter_key(&t->at[i].it), bson_iter_key(&part)) == 0) {
                t->at[i].is_kept = true;
                push_term(l->terms, &t->at[i].it);
                goes_on = goes_on || names_values(&t->at[i].it);
                is_range = is_range || is_range_of_one_type(&t->at[i].it);
            }
        }
        l->field = is_range && !goes_on ? bson_iter_key(&part) : nullptr;
    }
}

static bool is_in_condition(const bson_iter_t *term, const bson_t *condition)
{
    bson_iter_t it;
    return condition != nullptr && bson_iter_init_find(&it, condition, bson_iter_key(term)) &&
           mongodb_compare(&it, term) == 0;
}

static void loosen(const bson_t *query, const bson_t *pattern, const bson_t *condition,
                   bool may_branch, struct loose *l);

/* Keeps an $or if each of its branches bounds the index. */
static bool keep_branches(const bson_iter_t *term, const bson_t *pattern, struct loose *l)
{
    bson_iter_t it;
    bson_t branch, branches = BSON_INITIALIZER;
    bool is_bound = bson_iter_recurse(term, &it);
    for (uint32_t i = 0; is_bound && mongodb_next_document(&it, &branch); i++) {
        struct loose inner = {.terms = bson_new()};
        loosen(&branch, pattern, nullptr, false, &inner);
        is_bound = !bson_empty(inner.terms);
        l->is_wider = l->is_wider || inner.is_wider;
        DR_AUTO(bson) bson_t *all = BCON_NEW("$and", BCON_ARRAY(inner.terms));
        push(&branches, i, all);
        bson_destroy(inner.terms);
    }
    if (is_bound) {
        DR_AUTO(bson) bson_t *any = BCON_NEW("$or", BCON_ARRAY(&branches));
        push(l->terms, 0, any);
    }
    bson_destroy(&branches);
    return is_bound;
}

/* `condition` is that of a partial index, or NULL. Its terms do not count as left out. */
static void loosen(const bson_t *query, const bson_t *pattern, const bson_t *condition,
                   bool may_branch, struct loose *l)
{
    struct terms t = {};
    collect_terms(query, 0, &t);
    keep_prefix(&t, pattern, l);
    for (uint32_t i = 0; i < t.count; i++) {
        if (may_branch && bson_empty(l->terms) && strcmp(bson_iter_key(&t.at[i].it), "$or") == 0) {
            t.at[i].is_kept = keep_branches(&t.at[i].it, pattern, l);
        }
        l->is_wider = l->is_wider || t.has_more ||
                      !(t.at[i].is_kept || is_in_condition(&t.at[i].it, condition));
    }
}

/* ---- opening ---- */

static enum dr_code check_cover(struct mongodb_walk *w, const bson_t *index, struct dr_err *err)
{
    bool covers = true;
    if (mongodb_index_has_holes(index)) {
        DR_TRY(mongodb_index_covers(w->s, w->query, index, &covers, err));
    }
    return covers
               ? DR_OK
               : dr_fail(err, DR_CONFLICT,
                         "%s: the index %s is sparse or partial and may lack documents that match "
                         "the filter; plan again",
                         w->range->collection, w->range->index);
}

/* A list of ids makes the server read all that lies between them in a clustered collection, and
 * everything if the index on _id has another collation than the walk. */
static bool can_fetch_by_id(const struct mongodb_walk *w, const bson_t *index)
{
    bson_t by_id;
    return mongodb_index_by_name(w->indexes, "_id_", &by_id) &&
           (!mongodb_is_true(&by_id, "clustered") || mongodb_is_true(index, "clustered")) &&
           (w->s->coll.kind != MONGODB_SHARDED || !bson_has_field(&by_id, "collation"));
}

/* Takes `order`, which may be NULL. */
static void open_candidates(struct mongodb_walk *w, bson_t *terms, bson_t *order)
{
    bson_iter_t from;
    const char *field = order != nullptr && bson_iter_init(&from, order) && bson_iter_next(&from)
                            ? bson_iter_key(&from)
                            : nullptr;
    w->sieve = dr_calloc(1, sizeof *w->sieve);
    if (field != nullptr && w->at.kind == MONGODB_AT_KEY &&
        bson_iter_init_find(&from, w->at.key, field)) {
        DR_AUTO(bson) bson_t *rest = BCON_NEW(field, "{", "$gte", BCON_ITER(&from), "}");
        push(terms, bson_count_keys(terms), rest);
    }
    DR_AUTO(bson)
    bson_t *query = bson_empty(terms) ? bson_new() : BCON_NEW("$and", BCON_ARRAY(terms));
    DR_AUTO(bson)
    bson_t *opts =
        BCON_NEW("hint", BCON_UTF8(w->range->index), "batchSize", BCON_INT32(MONGODB_WINDOW_ITEMS));
    if (field != nullptr) {
        BSON_APPEND_DOCUMENT(opts, "sort", order);
    }
    w->sieve->order = order;
    w->sieve->candidates = mongodb_walk_find(w, query, false, opts);
}

/* Sets w->sieve, unless one cursor with the whole filter will do. */
static enum dr_code choose_sieve(struct mongodb_walk *w, const bson_t *index, struct dr_err *err)
{
    bson_t condition;
    struct mongodb_explained f;
    struct loose l = {.terms = bson_new()};
    bool is_partial = mongodb_document(index, "partialFilterExpression", &condition);
    loosen(w->query, w->pattern, is_partial ? &condition : nullptr, true, &l);
    bool is_whole = !l.is_wider || bson_empty(l.terms); /* $expr may have bounds of its own */
    if (is_partial) {
        push(l.terms, bson_count_keys(l.terms), &condition);
    }
    DR_AUTO(bson)
    bson_t *query = is_whole ? bson_copy(w->query) : BCON_NEW("$and", BCON_ARRAY(l.terms));
    bson_t *order = is_whole || l.field == nullptr ? nullptr : BCON_NEW(l.field, BCON_INT32(1));
    enum dr_code rc = mongodb_explain(w->s, query, w->range->index, order, &f, err);
    if (!mongodb_is_narrowed(&f)) {
        bson_reinit(l.terms); /* every document of the index is a candidate */
    }
    if (!mongodb_is_narrowed(&f) || f.has_sort) {
        mongodb_clear_doc(&order);
    }
    if (rc == DR_OK && !(is_whole && mongodb_is_narrowed(&f))) {
        open_candidates(w, l.terms, order);
    } else {
        bson_destroy(order);
    }
    bson_destroy(l.terms);
    return rc;
}

/* Appends the ids of the next window. */
static enum dr_code read_window(struct mongodb_walk *w, bson_t *ids, struct dr_err *err)
{
    struct mongodb_sieve *v = w->sieve;
    const bson_t *doc = nullptr;
    bson_iter_t it;
    bson_t key;
    bool is_full = false;
    mongodb_clear_doc(&v->last_key);
    v->count = 0;
    while (!is_full && mongoc_cursor_next(v->candidates, &doc)) {
        char digits[16];
        const char *name = nullptr;
        if (bson_iter_init_find(&it, doc, "_id")) {
            (void)bson_uint32_to_string(v->count++, &name, digits, sizeof digits);
            (void)bson_append_iter(ids, name, -1, &it);
        }
        is_full = v->count == MONGODB_WINDOW_ITEMS || ids->len >= WINDOW_BYTES;
    }
    v->is_drained = !is_full;
    if (!is_full) {
        return mongodb_cursor_status(w->s, v->candidates, w->range->collection, err);
    }
    v->last_id = mongodb_id_hash(doc);
    if (v->order != nullptr) {
        v->last_key = mongodb_index_key(v->order, doc, false, &key) ? bson_copy(&key) : nullptr;
        bson_destroy(&key);
    }
    return DR_OK;
}

static void open_reader(struct mongodb_walk *w, const bson_t *query, bson_t *opts)
{
    BSON_APPEND_INT64(opts, "batchSize", w->reply_items);
    w->reader = mongodb_reader_create(mongodb_walk_find(w, query, w->with_values, opts));
    bson_destroy(opts);
}

static enum dr_code open_window(struct mongodb_walk *w, struct dr_err *err)
{
    DR_AUTO(bson) bson_t *ids = bson_new();
    enum dr_code rc = read_window(w, ids, err);
    w->is_end = rc == DR_OK && w->sieve->count == 0;
    DR_TRY(rc);
    if (!w->is_end) {
        DR_AUTO(bson)
        bson_t *query = BCON_NEW("$and", "[", "{", "_id", "{", "$in", BCON_ARRAY(ids), "}", "}",
                                 BCON_DOCUMENT(w->query), "]");
        open_reader(w, query, BCON_NEW("hint", "{", "_id", BCON_INT32(1), "}"));
    }
    return DR_OK;
}

enum dr_code mongodb_sieve_open(struct mongodb_walk *w, struct dr_err *err)
{
    bson_t index;
    if (w->sieve == nullptr && mongodb_index_by_name(w->indexes, w->range->index, &index)) {
        DR_TRY(check_cover(w, &index, err));
        if (can_fetch_by_id(w, &index)) {
            DR_TRY(choose_sieve(w, &index, err));
        }
    }
    if (w->sieve != nullptr) {
        return open_window(w, err);
    }
    open_reader(w, w->query, BCON_NEW("hint", BCON_UTF8(w->range->index)));
    return DR_OK;
}

/* ---- positions ---- */

/* A window comes in the order of its ids, so the key stays at its start. The id only tells two
 * positions apart. */
void mongodb_sieve_advance(struct mongodb_walk *w, uint64_t id_hash)
{
    w->at.given++;
    if (w->at.kind == MONGODB_AT_KEY) {
        w->at.id[0] = id_hash;
        w->at.id_count = 1;
    } else {
        w->at.kind = MONGODB_AT_COUNT;
    }
}

void mongodb_sieve_end_window(struct mongodb_walk *w)
{
    const struct mongodb_sieve *v = w->sieve;
    w->is_end = v->is_drained;
    w->looked += v->count;
    if (v->last_key != nullptr &&
        (w->at.kind != MONGODB_AT_KEY || mongodb_key_compare(v->last_key, w->at.key) != 0)) {
        w->must_find = false;
        mongodb_position_jump(&w->at, v->last_key);
    }
    mongodb_sieve_advance(w, ~v->last_id);
}
