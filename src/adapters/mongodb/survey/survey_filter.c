/* SPDX-License-Identifier: Apache-2.0 */
/* Chooses how to find a filter's matches, from the shard key, the indexes and the server's query
 * plan. In doubt a chunk is kept, so a wrong guess costs time but misses no document. */
#include <netdb.h>

#include <math.h>
#include <stdio.h>
#include <string.h>

#include "adapters/mongodb/cluster/cluster.h"
#include "adapters/mongodb/documents/number.h"
#include "adapters/mongodb/survey/survey_private.h"

enum {
    AND_DEPTH = 32,
    CANONICAL_DATE = 45,
    CANONICAL_TIMESTAMP = 47,
};

const char *mongodb_use_name(const struct mongodb_use *u)
{
    switch (u->use) {
    case MONGODB_USE_RANGE:
        return "shard-range";
    case MONGODB_USE_HASHED:
        return "shard-hashed";
    case MONGODB_USE_INDEXED:
        return "indexed";
    case MONGODB_USE_SCAN:
        return "scan";
    }
    return "scan";
}

/* ---- what a query says about one field ---- */

/* Whether the value matches only itself. Null also matches missing fields, patterns and arrays
 * match other values, and MinKey and MaxKey compare with every type. Decimals equal doubles that
 * hash differently. */
static bool is_plain(const bson_iter_t *v, bool has_collation)
{
    switch (bson_iter_type(v)) {
    case BSON_TYPE_DOUBLE:
        return !isnan(bson_iter_double(v));
    case BSON_TYPE_UTF8:
        return !has_collation; /* then "A" may equal "a", which lies elsewhere */
    case BSON_TYPE_INT32:
    case BSON_TYPE_INT64:
    case BSON_TYPE_BINARY:
    case BSON_TYPE_OID:
    case BSON_TYPE_BOOL:
    case BSON_TYPE_DATE_TIME:
    case BSON_TYPE_TIMESTAMP:
        return true;
    case BSON_TYPE_EOD:
    case BSON_TYPE_DOCUMENT:
    case BSON_TYPE_ARRAY:
    case BSON_TYPE_UNDEFINED:
    case BSON_TYPE_NULL:
    case BSON_TYPE_REGEX:
    case BSON_TYPE_DBPOINTER:
    case BSON_TYPE_CODE:
    case BSON_TYPE_SYMBOL:
    case BSON_TYPE_CODEWSCOPE:
    case BSON_TYPE_DECIMAL128:
    case BSON_TYPE_MAXKEY:
    case BSON_TYPE_MINKEY:
        break;
    }
    return false;
}

static bool are_all_plain(const bson_iter_t *list, bool has_collation)
{
    bson_iter_t it;
    bool is_ok = BSON_ITER_HOLDS_ARRAY(list) && bson_iter_recurse(list, &it);
    while (is_ok && bson_iter_next(&it)) {
        is_ok = is_plain(&it, has_collation);
    }
    return is_ok;
}

/* Called for each comparison of `field` that every match satisfies. False stops the walk. */
typedef bool (*take_comparison)(void *arg, const char *op, const bson_iter_t *value);

static bool each_operator(const bson_iter_t *operators, bool has_collation, take_comparison take,
                          void *arg)
{
    static const char *const known[] = {"$eq", "$gt", "$gte", "$lt", "$lte"};
    bson_iter_t it;
    bool goes_on = bson_iter_recurse(operators, &it);
    while (goes_on && bson_iter_next(&it)) {
        const char *op = bson_iter_key(&it);
        bool is_known = false;
        for (size_t i = 0; i < sizeof known / sizeof known[0]; i++) {
            is_known = is_known || strcmp(op, known[i]) == 0;
        }
        if ((is_known && is_plain(&it, has_collation)) ||
            (strcmp(op, "$in") == 0 && are_all_plain(&it, has_collation))) {
            goes_on = take(arg, op, &it);
        }
    }
    return goes_on;
}

static bool is_operators(const bson_iter_t *v)
{
    bson_iter_t it;
    return BSON_ITER_HOLDS_DOCUMENT(v) && bson_iter_recurse(v, &it) && bson_iter_next(&it) &&
           bson_iter_key(&it)[0] == '$';
}

/* Comparisons of `field` at the top and inside of $and; what stands in $or, $nor and the like only
 * narrows further and is left aside. */
static bool each_comparison(const bson_iter_t *query, const char *field, bool has_collation,
                            unsigned depth, take_comparison take, void *arg)
{
    bson_iter_t it = *query;
    bool goes_on = true;
    while (goes_on && bson_iter_next(&it)) {
        const char *name = bson_iter_key(&it);
        bson_iter_t child;
        bson_iter_t part;
        if (strcmp(name, field) == 0) {
            if (is_operators(&it)) {
                goes_on = each_operator(&it, has_collation, take, arg);
            } else if (is_plain(&it, has_collation)) {
                goes_on = take(arg, "$eq", &it);
            }
        } else if (strcmp(name, "$and") == 0 && depth < AND_DEPTH && BSON_ITER_HOLDS_ARRAY(&it) &&
                   bson_iter_recurse(&it, &child)) {
            while (goes_on && bson_iter_next(&child)) {
                if (BSON_ITER_HOLDS_DOCUMENT(&child) && bson_iter_recurse(&child, &part)) {
                    goes_on = each_comparison(&part, field, has_collation, depth + 1, take, arg);
                }
            }
        }
    }
    return goes_on;
}

static void look_at(const bson_t *query, const char *field, bool has_collation,
                    take_comparison take, void *arg)
{
    bson_iter_t it;
    if (query != nullptr && bson_iter_init(&it, query)) {
        (void)each_comparison(&it, field, has_collation, 0, take, arg);
    }
}

/* ---- chunks ---- */

struct chunk_ends {
    bson_iter_t from; /* first field of min and max */
    bson_iter_t upto;
    bool is_single; /* the key has one field: the end is outside */
    bool is_hashed;
    bool may_match;
};

/* Comparisons match values of their own type only; dates and timestamps count as one here. */
static int bracket_of(const bson_iter_t *v)
{
    int class = mongodb_canonical(bson_iter_type(v));
    return class == CANONICAL_TIMESTAMP ? CANONICAL_DATE : class;
}

/* Does the chunk touch the values above or below `v`, up to the end of their type? What equals its
 * end lies in the chunk only when further fields of the key follow. */
static bool touches_ray(const struct chunk_ends *c, const bson_iter_t *v, const char *op)
{
    bool is_with_value = op[3] == 'e';
    int from = mongodb_compare(&c->from, v);
    int upto = mongodb_compare(&c->upto, v);
    if (op[1] == 'g') {
        return (upto > 0 || (upto == 0 && is_with_value && !c->is_single)) &&
               bracket_of(&c->from) <= bracket_of(v);
    }
    return (from < 0 || (from == 0 && is_with_value)) && bracket_of(&c->upto) >= bracket_of(v);
}

static bool touches_point(const struct chunk_ends *c, const bson_iter_t *v)
{
    int end = mongodb_compare(&c->upto, v);
    return mongodb_compare(&c->from, v) <= 0 && (c->is_single ? end > 0 : end >= 0);
}

static bool contains_hash(const struct chunk_ends *c, int64_t hash)
{
    DR_AUTO(document) bson_t doc = BSON_INITIALIZER;
    bson_iter_t it;
    BSON_APPEND_INT64(&doc, "h", hash);
    return bson_iter_init_find(&it, &doc, "h") && touches_point(c, &it);
}

/* A double equals a decimal of the same value, and decimals are rounded where doubles are cut. */
static bool contains_hashed(const struct chunk_ends *c, const bson_iter_t *v)
{
    if (contains_hash(c, mongodb_hash(v))) {
        return true;
    }
    if (bson_iter_type(v) != BSON_TYPE_DOUBLE) {
        return false;
    }
    DR_AUTO(document) bson_t doc = BSON_INITIALIZER;
    bson_iter_t it;
    BSON_APPEND_DOUBLE(&doc, "r", rint(bson_iter_double(v)));
    return bson_iter_init_find(&it, &doc, "r") && contains_hash(c, mongodb_hash(&it));
}

static bool contains_value(const struct chunk_ends *c, const bson_iter_t *v)
{
    return c->is_hashed ? contains_hashed(c, v) : touches_point(c, v);
}

static bool narrow_chunk(void *arg, const char *op, const bson_iter_t *value)
{
    struct chunk_ends *c = arg;
    bson_iter_t it;
    if (strcmp(op, "$in") == 0) {
        bool is_any = false;
        (void)bson_iter_recurse(value, &it);
        while (!is_any && bson_iter_next(&it)) {
            is_any = contains_value(c, &it);
        }
        c->may_match = is_any;
    } else if (strcmp(op, "$eq") == 0) {
        c->may_match = contains_value(c, value);
    } else if (!c->is_hashed) {
        c->may_match = touches_ray(c, value, op);
    }
    return c->may_match;
}

bool mongodb_chunk_can_match(const struct mongodb_coll *c, const bson_t *query, bool has_collation,
                             const bson_t *chunk)
{
    bson_t from;
    bson_t upto;
    struct chunk_ends ends = {
        .is_single = c->key_count == 1, .is_hashed = c->is_hashed_part[0], .may_match = true};
    if (c->key_count == 0 || !mongodb_document(chunk, "min", &from) ||
        !mongodb_document(chunk, "max", &upto) ||
        !bson_iter_init_find(&ends.from, &from, c->key[0]) ||
        !bson_iter_init_find(&ends.upto, &upto, c->key[0])) {
        return true;
    }
    look_at(query, c->key[0], has_collation, narrow_chunk, &ends);
    return ends.may_match;
}

struct found {
    bool has_any;
    bool has_equality;
};

static bool note_comparison(void *arg, const char *op, const bson_iter_t *value)
{
    struct found *f = arg;
    f->has_any = true;
    f->has_equality = f->has_equality || strcmp(op, "$eq") == 0 || strcmp(op, "$in") == 0;
    return true;
}

/* ---- the strategy ---- */

static void decide(const struct mongodb_coll *c, const struct found *f, const char *evidence,
                   struct mongodb_use *out)
{
    if (c->kind == MONGODB_SHARDED && !c->is_hashed_part[0] && f->has_any) {
        out->use = MONGODB_USE_RANGE;
        (void)snprintf(out->why, sizeof out->why,
                       "the filter narrows %.100s, the first field of the shard key", c->key[0]);
    } else if (c->kind == MONGODB_SHARDED && c->is_hashed_part[0] && f->has_equality) {
        out->use = MONGODB_USE_HASHED;
        (void)snprintf(out->why, sizeof out->why,
                       "the filter names values of %.100s, the hashed shard key", c->key[0]);
    } else {
        out->use = out->has_index ? MONGODB_USE_INDEXED : MONGODB_USE_SCAN;
        (void)snprintf(out->why, sizeof out->why, "%s, and %s",
                       c->kind == MONGODB_SHARDED ? "the filter does not narrow the shard key"
                                                  : "not sharded",
                       evidence);
    }
}

enum dr_code mongodb_use_choose(struct mongodb_store *s,
                                const struct mongodb_count_request *request,
                                struct mongodb_use *out, struct dr_err *err)
{
    struct found f = {};
    struct mongodb_choice choice;
    *out = (struct mongodb_use){};
    DR_TRY(mongodb_index_choose(s, request->query, request->indexes, &choice, err));
    if (s->coll.kind == MONGODB_SHARDED) {
        look_at(request->query, s->coll.key[0], request->has_collation, note_comparison, &f);
    }
    out->has_index = choice.index != nullptr;
    dr_copy_text(out->index, sizeof out->index, out->has_index ? choice.index : "");
    decide(&s->coll, &f, choice.why, out);
    return mongodb_count_matches(s, request, out, err);
}
