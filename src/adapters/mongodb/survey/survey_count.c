/* SPDX-License-Identifier: Apache-2.0 */
/* How many documents a filter matches, without a command that reads a large collection. They are
 * counted in windows if that ends soon, and estimated from a random sample otherwise. */
#include <math.h>

#include "adapters/mongodb/cluster/cluster.h"
#include "adapters/mongodb/survey/survey_private.h"
#include "adapters/mongodb/walk/walk.h"

constexpr int64_t COUNT_MS = 1500;
constexpr int COUNT_ITEMS_MAX = 250000;
constexpr int64_t SEARCH_MS = 500;
constexpr int SAMPLE_ITEMS = 4000;
/* $sample reads everything if it is asked for a twentieth or more */
constexpr int SAMPLE_PART = 25;
constexpr int SAMPLE_TRIES = 3; /* it fails if it draws duplicates too often */
constexpr int NEWEST_ITEMS = 1000;
constexpr int GLANCE_ITEMS = MONGODB_WINDOW_ITEMS / SAMPLE_PART;
/* Few hits may be far too few. With this margin, the default drift limit holds the true number
 * in 999 of 1,000 plans. */
constexpr int FEW_HITS = 50;
constexpr int MARGIN_HITS = 5;

/* Runs `stages`, the filter and the stage `last`. Takes both. */
static enum dr_code aggregate(struct mongodb_store *s, bson_t *stages, const bson_t *query,
                              bson_t *last, bool is_as_walked, bson_t *reply, struct dr_err *err)
{
    static const char *const location[] = {"0", "1", "2", "3"};
    uint32_t at = bson_count_keys(stages);
    BCON_APPEND(stages, location[at], "{", "$match", BCON_DOCUMENT(query), "}", location[at + 1],
                BCON_DOCUMENT(last));
    DR_AUTO(bson)
    bson_t *command = BCON_NEW("aggregate", BCON_UTF8(s->coll.name), "pipeline", BCON_ARRAY(stages),
                               "cursor", "{", "}");
    if (is_as_walked) {
        mongodb_append_collation(&s->coll, command);
    }
    enum dr_code rc = mongodb_run(s, s->coll.database, command, false, false, reply,
                                  "see what the filter matches", err);
    bson_destroy(stages);
    bson_destroy(last);
    return rc;
}

/* By an aggregation, because the count command counts orphans too. */
static enum dr_code count_among(struct mongodb_store *s, bson_t *stages, const bson_t *query,
                                bool is_as_walked, uint64_t *out, struct dr_err *err)
{
    DR_AUTO(document) bson_t reply = BSON_INITIALIZER;
    double n = 0;
    enum dr_code rc =
        aggregate(s, stages, query, BCON_NEW("$count", "n"), is_as_walked, &reply, err);
    *out = rc == DR_OK && mongodb_number(&reply, "cursor.firstBatch.0.n", &n) ? (uint64_t)n : 0;
    return rc;
}

static bool can_scan(const struct mongodb_store *s, const bson_t *indexes)
{
    bson_t key;
    return s->coll.kind != MONGODB_SHARDED ||
           mongodb_find_key_index(&s->coll, indexes, &key) != nullptr;
}

static bson_t *oldest_stages(uint64_t size)
{
    return BCON_NEW("0", "{", "$limit", BCON_INT64((int64_t)size), "}");
}

static bson_t *newest_stages(void)
{
    return BCON_NEW("0", "{", "$sort", "{", "_id", BCON_INT32(-1), "}", "}", "1", "{", "$limit",
                    BCON_INT32(NEWEST_ITEMS), "}");
}

static bson_t *sample_stages(uint64_t size)
{
    return BCON_NEW("0", "{", "$sample", "{", "size", BCON_INT64((int64_t)size), "}", "}");
}

/* Copies the first match among what `stages` yield, which it takes. */
static enum dr_code find_among(struct mongodb_store *s, bson_t *stages, const bson_t *query,
                               bson_t **out, struct dr_err *err)
{
    bson_t reply, doc;
    enum dr_code rc =
        aggregate(s, stages, query, BCON_NEW("$limit", BCON_INT32(1)), false, &reply, err);
    *out = rc == DR_OK && mongodb_document(&reply, "cursor.firstBatch.0", &doc) ? bson_copy(&doc)
                                                                                : nullptr;
    bson_destroy(&reply);
    return rc;
}

/* Walks to the first match. Without an index it does so only if it `may_scan`. */
static enum dr_code search(struct mongodb_store *s, const bson_t *query, const bson_t *indexes,
                           bool may_scan, struct mongodb_tally *t, struct dr_err *err)
{
    struct mongodb_choice choice;
    enum dr_code rc = mongodb_index_choose(s, query, indexes, &choice, err);
    t->items_max = 1;
    return rc == DR_OK && (choice.index != nullptr || (may_scan && can_scan(s, indexes)))
               ? mongodb_walk_tally(s, query, choice.index, t, err)
               : rc;
}

enum dr_code mongodb_find_match(struct mongodb_store *s, const bson_t *query, bool is_thorough,
                                bson_t **out, struct dr_err *err)
{
    DR_TRY(find_among(s, oldest_stages(MONGODB_WINDOW_ITEMS), query, out, err));
    if (*out != nullptr || s->coll.kind == MONGODB_TIMESERIES) {
        return DR_OK;
    }
    DR_AUTO(document) bson_t indexes = BSON_INITIALIZER;
    struct mongodb_tally t = {.until = is_thorough ? 0 : dr_mono_now() + SEARCH_MS, .first = out};
    DR_TRY(mongodb_read_indexes(s, &indexes, err));
    DR_TRY(search(s, query, &indexes, is_thorough, &t, err));
    if (*out == nullptr && !t.is_complete) {
        DR_TRY(find_among(s, newest_stages(), query, out, err));
    }
    if (*out == nullptr && !t.is_complete) {
        struct dr_err ignored = {}; /* see SAMPLE_TRIES */
        (void)find_among(s, sample_stages(GLANCE_ITEMS), query, out, &ignored);
    }
    return DR_OK;
}

/* Looks for a document that stays, first among the newest. */
static enum dr_code find_survivor(struct mongodb_store *s,
                                  const struct mongodb_count_request *request, bool *is_found_out,
                                  struct dr_err *err)
{
    struct mongodb_tally t = {.until = dr_mono_now() + SEARCH_MS};
    DR_AUTO(bson) bson_t *others = BCON_NEW("$nor", "[", BCON_DOCUMENT(request->query), "]");
    enum dr_code rc = count_among(s, newest_stages(), others, false, &t.count, err);
    if (rc == DR_OK && t.count == 0) {
        rc = search(s, others, request->indexes, true, &t, err);
    }
    *is_found_out = t.count > 0;
    return rc;
}

/* out->matched holds what was counted so far. It reaches the total only if no document is known to
 * stay, so that the guard against a filter that matches everything errs on the safe side. */
static enum dr_code estimate(struct mongodb_store *s, const struct mongodb_count_request *request,
                             struct mongodb_use *out, struct dr_err *err)
{
    uint64_t part = request->total / SAMPLE_PART;
    enum dr_code rc = DR_OK;
    out->sampled = part < SAMPLE_ITEMS ? part : SAMPLE_ITEMS;
    for (int i = 0; i == 0 || (rc != DR_OK && i < SAMPLE_TRIES); i++) {
        rc = count_among(s, sample_stages(out->sampled), request->query, true, &out->hits, err);
    }
    if (rc != DR_OK) {
        rc = count_among(s, oldest_stages(out->sampled), request->query, true, &out->hits, err);
    }
    bool has_survivor = out->hits < out->sampled;
    if (rc == DR_OK && !has_survivor) {
        rc = find_survivor(s, request, &has_survivor, err);
    }
    uint64_t hits = out->hits + (out->hits < FEW_HITS ? MARGIN_HITS : 0);
    uint64_t guess = (uint64_t)((double)request->total * (double)hits / (double)out->sampled);
    double least = fmax(0, (double)out->hits - 3 * sqrt((double)out->hits));
    out->at_least =
        (uint64_t)fmax((double)out->matched, (double)request->total * least / (double)out->sampled);
    guess = guess > out->matched ? guess : out->matched;
    out->matched = !has_survivor            ? request->total
                   : guess < request->total ? guess
                                            : request->total - 1;
    return rc;
}

enum dr_code mongodb_check_total(struct mongodb_store *s, uint64_t matched, uint64_t *total,
                                 struct dr_err *err)
{
    const bson_t all = BSON_INITIALIZER;
    uint64_t seen = 0;
    if (matched == 0) {
        return DR_OK;
    }
    DR_TRY(count_among(s, oldest_stages(matched + 1), &all, false, &seen, err));
    if (seen <= matched || *total < seen) {
        *total = seen > matched ? seen : matched;
    }
    return DR_OK;
}

static bool has_text(const bson_iter_t *from)
{
    bson_iter_t it = *from, inner;
    while (bson_iter_next(&it)) {
        if (BSON_ITER_HOLDS_UTF8(&it) || BSON_ITER_HOLDS_SYMBOL(&it) ||
            (bson_iter_recurse(&it, &inner) && has_text(&inner))) {
            return true;
        }
    }
    return false;
}

/* No sample can show that a collation makes no difference, so both counts read all matches. */
static enum dr_code count_both_ways(struct mongodb_store *s, const bson_t *query,
                                    struct mongodb_use *out, struct dr_err *err)
{
    uint64_t walked = 0;
    DR_TRY(count_among(s, bson_new(), query, false, &out->matched, err));
    DR_TRY(count_among(s, bson_new(), query, true, &walked, err));
    out->depends_on_collation = walked != out->matched;
    return DR_OK;
}

enum dr_code mongodb_count_matches(struct mongodb_store *s,
                                   const struct mongodb_count_request *request,
                                   struct mongodb_use *out, struct dr_err *err)
{
    bson_iter_t it;
    if (request->has_collation && s->coll.kind == MONGODB_SHARDED &&
        bson_iter_init(&it, request->query) && has_text(&it)) {
        return count_both_ways(s, request->query, out, err);
    }
    bool is_large = request->total > MONGODB_WINDOW_ITEMS;
    bool can_walk = out->has_index || can_scan(s, request->indexes);
    if (!is_large && (request->total > 0 || !can_walk)) {
        return count_among(s, bson_new(), request->query, true, &out->matched, err);
    }
    /* A total of 0 may mean that it is unknown. Nothing can be estimated from that. */
    struct mongodb_tally t = {.until = is_large ? dr_mono_now() + COUNT_MS : 0,
                              .items_max = is_large ? COUNT_ITEMS_MAX : UINT64_MAX};
    enum dr_code rc = DR_OK;
    if (can_walk && (out->use != MONGODB_USE_SCAN || request->may_scan || !is_large)) {
        rc = mongodb_walk_tally(s, request->query, out->has_index ? out->index : nullptr, &t, err);
    }
    out->matched = t.count;
    return rc != DR_OK || t.is_complete ? rc : estimate(s, request, out, err);
}
