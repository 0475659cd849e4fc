/* SPDX-License-Identifier: Apache-2.0 */
/* Reading a range: one walker for chunks, indexes and whole collections.
 *
 * A range is read through the router by find with min, max and hint: bounds of chunks are places in
 * an index, never values of fields. The sort by the index's own order costs the server nothing, and
 * makes the router merge several shards in that order; positions rely on it. An order by hash
 * cannot be asked for, so a range with a hashed part is walked in legs, one chunk after the other:
 * within a chunk one shard answers, in the order of its index. The same legs serve the scan of one
 * node of a sharded collection.
 *
 * A find with a filter answers when it has found enough, however long that takes. So a filtered
 * walk goes through windows of 10,000 keys, whose ends the index alone tells, and may give nothing.
 *
 * What lies outside its range or comes out of order is DR_CORRUPT: our hash or our order would then
 * differ from the server's, and a position made from it could skip documents. */
#include <string.h>

#include "adapters/mongodb/cluster/cluster.h"
#include "adapters/mongodb/filter/filter.h"
#include "adapters/mongodb/series/series.h"
#include "adapters/mongodb/walk/reader.h"
#include "adapters/mongodb/walk/walk.h"
#include "adapters/mongodb/walk/walk_private.h"
#include "base/redact.h"

constexpr int REPLY_ITEMS_MAX = 2000;
constexpr int COUNT_ITEMS_MAX = 10000;
constexpr int LIVE_TRIES = 2;

static void close_cursor(struct mongodb_walk *w)
{
    mongodb_reader_destroy(w->reader);
    w->reader = nullptr;
    mongodb_clear_doc(&w->leg_from);
    mongodb_clear_doc(&w->leg_upto);
    w->is_window = false;
}

static void walk_destroy(struct mongodb_walk *w)
{
    if (w != nullptr) {
        close_cursor(w);
        mongodb_sieve_destroy(w->sieve);
        mongodb_newest_destroy(w->newest);
        mongodb_clear_doc(&w->indexes);
        mongodb_clear_doc(&w->pattern);
        mongodb_position_fini(&w->at);
        dr_free(w);
    }
}

void mongodb_live_close(struct mongodb_store *s)
{
    mongodb_reader_destroy(s->live.reader);
    mongodb_sieve_destroy(s->live.sieve);
    s->live.sieve = nullptr;
    mongodb_clear_doc(&s->live.leg_from);
    mongodb_clear_doc(&s->live.leg_upto);
    dr_free(s->live.range_text);
    s->live.reader = nullptr;
    s->live.range_text = nullptr;
    s->live.after.len = 0;
}

static void end_leg(struct mongodb_walk *w)
{
    if (w->sieve != nullptr) {
        close_cursor(w);
        mongodb_sieve_end_window(w);
        return;
    }
    DR_AUTO(bson) bson_t *missed = mongodb_walk_missed_key(w);
    w->is_end = missed == nullptr && ((!w->has_legs && !w->is_window) || w->leg_upto == nullptr);
    w->looked += w->is_window ? MONGODB_WINDOW_ITEMS : 0;
    /* An index with further fields may have returned some documents of the missed key. */
    bool is_reached = missed != nullptr && w->at.kind == MONGODB_AT_KEY &&
                      mongodb_key_compare(w->at.key, missed) == 0;
    if (!w->is_end && !is_reached) {
        mongodb_position_jump(&w->at, missed != nullptr ? missed : w->leg_upto);
    }
    close_cursor(w);
}

/* The next document of the range, borrowed until the next call; NULL at the end, and at the end of
 * a window when time is up. */
static enum dr_code next_doc(struct mongodb_walk *w, const bson_t **out, struct dr_err *err)
{
    *out = nullptr;
    while (!w->is_end) {
        if (w->reader == nullptr) {
            if (w->looked >= MONGODB_WINDOW_ITEMS && w->until > 0 && dr_mono_now() >= w->until &&
                !w->must_find) {
                break;
            }
            DR_TRY(mongodb_walk_open(w, err));
            if (w->is_end) {
                break;
            }
        }
        *out = mongodb_reader_next(w->reader);
        if (*out != nullptr) {
            w->looked += w->sieve == nullptr ? 1 : 0;
            return DR_OK;
        }
        DR_TRY(mongodb_reader_status(w->reader, w->s, err));
        end_leg(w);
    }
    return DR_OK;
}

/* ---- one document ---- */

static enum dr_code fail_lying(const struct mongodb_walk *w, const bson_t *doc, const char *how,
                               struct dr_err *err)
{
    bson_iter_t it;
    DR_AUTO(document) bson_t id = BSON_INITIALIZER;
    if (bson_iter_init_find(&it, doc, "_id")) {
        (void)bson_append_iter(&id, "_id", 3, &it);
    }
    char *text = bson_as_relaxed_extended_json(&id, nullptr);
    enum dr_code rc =
        dr_fail(err, DR_CORRUPT,
                "%s: the document %.200s %s; rebuild that index (validate tells more) before "
                "anything is deleted here",
                w->range->collection, dr_redact(text), how);
    (void)dr_withhold(err, text, rc);
    bson_free(text);
    return rc;
}

/* Checks that the document's key agrees with its place in the index. */
static enum dr_code check_order(struct mongodb_walk *w, const bson_t *doc, const bson_t *key,
                                struct dr_err *err)
{
    if (!w->is_sharded) {
        return DR_OK;
    }
    bool is_in = (w->leg_from == nullptr || mongodb_key_compare(key, w->leg_from) >= 0) &&
                 (w->leg_upto == nullptr || mongodb_key_compare(key, w->leg_upto) < 0);
    if (!is_in) {
        return fail_lying(w, doc,
                          w->s->coll.sharding == DR_SHARDED_HASHED
                              ? "was found in a chunk that its hash does not belong to"
                              : "was found in a range that its shard key does not belong to",
                          err);
    }
    if (w->at.kind == MONGODB_AT_KEY && mongodb_key_compare(key, w->at.key) < 0) {
        return fail_lying(w, doc, "comes in another order than its shard key says", err);
    }
    return DR_OK;
}

static void make_item_key(const struct mongodb_coll *c, const bson_t *doc, bson_t *out)
{
    bson_iter_t it;
    bson_init(out);
    if (bson_iter_init_find(&it, doc, "_id")) {
        (void)bson_append_iter(out, "_id", 3, &it);
    }
    for (uint32_t i = 0; c->kind == MONGODB_SHARDED && i < c->key_count; i++) {
        if (strcmp(c->key[i], "_id") == 0) {
            continue;
        }
        if (mongodb_find_path(doc, c->key[i], &it)) {
            (void)bson_append_iter(out, c->key[i], -1, &it);
        } else {
            (void)bson_append_null(out, c->key[i], -1);
        }
    }
}

/* Moves the position past this document. */
static void advance(struct mongodb_walk *w, const bson_t *key, bool is_single, uint64_t id_hash)
{
    w->must_find = false;
    if (w->sieve != nullptr) {
        mongodb_sieve_advance(w, id_hash);
        return;
    }
    if (w->has_positions && is_single && w->at.kind != MONGODB_AT_COUNT) {
        mongodb_position_move(&w->at, key, id_hash);
        return;
    }
    uint64_t given = w->at.given + 1;
    mongodb_position_fini(&w->at);
    w->has_positions = false;
    w->at.kind = MONGODB_AT_COUNT;
    w->at.given = given;
}

/* Adds a document to the batch, unless it was returned before or the batch is full. With `batch`
 * NULL it is only counted. */
static enum dr_code give_doc(struct mongodb_walk *w, const bson_t *doc, struct dr_batch *batch,
                             uint64_t bytes_max, bool *is_given_out, bool *is_full_out,
                             struct dr_err *err)
{
    DR_AUTO(document) bson_t index_key = BSON_INITIALIZER;
    DR_AUTO(document) bson_t key = BSON_INITIALIZER;
    bool is_single = true, is_kept = false;
    uint64_t id_hash = mongodb_id_hash(doc);
    *is_given_out = *is_full_out = false;
    if (w->pattern != nullptr && !mongodb_walk_is_sieved(w)) {
        bson_destroy(&index_key);
        is_single = mongodb_index_key(w->pattern, doc, false, &index_key);
        DR_TRY(check_order(w, doc, &index_key, err));
    }
    if (mongodb_position_has(&w->at, &index_key, id_hash)) {
        return DR_OK;
    }
    DR_TRY(mongodb_newest_keeps(w->s, w->newest, doc, &is_kept, err));
    if (is_kept) {
        const bool must_find = w->must_find;
        advance(w, &index_key, is_single, id_hash);
        w->must_find = must_find;
        return DR_OK;
    }
    if (batch != nullptr) {
        bson_destroy(&key);
        make_item_key(&w->s->coll, doc, &key);
        uint32_t value_len = w->with_values ? doc->len : 0;
        if (batch->count > 0 && batch->bytes + key.len + value_len > bytes_max) {
            *is_full_out = true;
            return DR_OK;
        }
        DR_TRY(dr_batch_add(batch, bson_get_data(&key), key.len,
                            w->with_values ? bson_get_data(doc) : nullptr, value_len, err));
    }
    *is_given_out = true;
    advance(w, &index_key, is_single, id_hash);
    return DR_OK;
}

/* ---- between two batches ---- */

static char *range_text(const struct mongodb_walk *w)
{
    DR_AUTO(json) json_t *j = dr_range_to_json(w->range);
    DR_AUTO(free) char *text = j == nullptr ? nullptr : dr_json_text(j);
    return text == nullptr ? nullptr
                           : dr_asprintf("%s %s %s", w->with_values ? "values" : "keys", text,
                                         w->range->spec == nullptr ? "" : w->range->spec);
}

/* Keeps the cursor open for a scan that continues at exactly this position. */
static void keep_live(struct mongodb_walk *w, const struct dr_cursor *after)
{
    struct mongodb_live *live = &w->s->live;
    char *text =
        (w->reader == nullptr && w->sieve == nullptr) || w->is_end ? nullptr : range_text(w);
    if (text == nullptr) {
        return;
    }
    live->range_text = text;
    live->reader = w->reader;
    live->sieve = w->sieve;
    w->sieve = nullptr;
    live->epoch = w->s->coll.epoch;
    live->after = *after;
    live->leg_from = w->leg_from;
    live->leg_upto = w->leg_upto;
    live->is_window = w->is_window;
    w->reader = nullptr;
    w->leg_from = w->leg_upto = nullptr;
}

bool mongodb_live_is_at(const struct mongodb_store *s, const struct dr_cursor *position)
{
    return s->live.range_text != nullptr && position != nullptr &&
           s->live.after.len == position->len &&
           memcmp(s->live.after.data, position->data, position->len) == 0;
}

static void take_live(struct mongodb_walk *w, const struct dr_cursor *from)
{
    struct mongodb_live *live = &w->s->live;
    DR_AUTO(free) char *text = mongodb_live_is_at(w->s, from) ? range_text(w) : nullptr;
    bool is_ours =
        text != nullptr && strcmp(text, live->range_text) == 0 && live->epoch == w->s->coll.epoch;
    if (is_ours) {
        w->reader = live->reader;
        w->sieve = live->sieve;
        live->sieve = nullptr;
        w->leg_from = live->leg_from;
        w->leg_upto = live->leg_upto;
        w->is_window = live->is_window;
        live->reader = nullptr;
        live->leg_from = live->leg_upto = nullptr;
    }
    mongodb_live_close(w->s);
}

/* A position is valid only for its own index, and the shard key may have changed since. */
static enum dr_code check_position(const struct mongodb_walk *w, struct dr_err *err)
{
    bson_iter_t part, it;
    bool is_same = w->at.kind != MONGODB_AT_KEY || w->pattern != nullptr;
    if (w->at.kind == MONGODB_AT_KEY && is_same) {
        is_same = bson_count_keys(w->pattern) == bson_count_keys(w->at.key);
        (void)bson_iter_init(&part, w->pattern);
        (void)bson_iter_init(&it, w->at.key);
        while (is_same && bson_iter_next(&part) && bson_iter_next(&it)) {
            is_same = strcmp(bson_iter_key(&part), bson_iter_key(&it)) == 0;
        }
    }
    return is_same ? DR_OK
                   : dr_fail(err, DR_CONFLICT,
                             "%s: the saved position belongs to a different index; plan "
                             "the job again",
                             w->range->collection);
}

static enum dr_code walk_prepare(struct mongodb_store *s, const struct dr_range *range,
                                 struct mongodb_walk *w, struct dr_err *err)
{
    DR_TRY(mongodb_filter_use(s, range, &w->query, err));
    DR_TRY(mongodb_newest_open(s, range, &w->newest, err));
    return mongodb_walk_choose(w, err);
}

static enum dr_code walk_create(struct mongodb_store *s, const struct dr_range *range,
                                bool with_values, struct mongodb_walk **out, struct dr_err *err)
{
    *out = nullptr;
    DR_TRY(mongodb_node_use(s, range->node, err));
    DR_TRY(mongodb_coll_use(s, range->collection, err));
    if (!s->coll.is_there) {
        (void)dr_fail(err, DR_NOT_FOUND, "there is no collection %s", range->collection);
        return DR_NOT_FOUND;
    }
    DR_TRY(mongodb_check_kind(s, &s->coll, err));
    struct mongodb_walk *w = dr_calloc(1, sizeof *w);
    w->s = s;
    w->range = range;
    w->with_values = with_values || s->coll.kind == MONGODB_TIMESERIES; /* its keys need them */
    w->reply_items = REPLY_ITEMS_MAX;
    enum dr_code rc = walk_prepare(s, range, w, err);
    if (rc != DR_OK) {
        walk_destroy(w);
        return rc;
    }
    dr_arena_reset(s->scratch);
    *out = w;
    return DR_OK;
}

static enum dr_code fill_batch(struct mongodb_walk *w, const struct dr_budget *budget,
                               struct dr_batch *batch, struct dr_err *err)
{
    dr_mono_ms begun = dr_mono_now();
    const bson_t *doc = nullptr;
    bool is_full = false, is_given = false;
    w->until = begun + (dr_mono_ms)(budget->ms_max < UINT32_MAX ? budget->ms_max : UINT32_MAX);
    while (!is_full && batch->count < budget->items_max) {
        DR_TRY(next_doc(w, &doc, err));
        if (doc == nullptr) {
            break;
        }
        DR_TRY(give_doc(w, doc, batch, budget->bytes_max, &is_given, &is_full, err));
        if (is_full) {
            mongodb_reader_unread(w->reader);
            w->looked -= w->sieve == nullptr ? 1 : 0;
        }
        const bool has_moved =
            batch->count > 0 ||
            (w->newest != nullptr && !mongodb_walk_is_sieved(w) && w->looked > w->at.id_count);
        if (has_moved && (uint64_t)(dr_mono_now() - begun) >= budget->ms_max) {
            break;
        }
    }
    return DR_OK;
}

static enum dr_code scan_walk(struct mongodb_store *s, struct mongodb_walk *w,
                              const struct dr_budget *budget, const struct dr_cursor *from,
                              struct dr_batch *batch, bool *was_live_out, struct dr_err *err)
{
    if (budget->items_max < REPLY_ITEMS_MAX) {
        w->reply_items = budget->items_max < 2 ? 2 : (uint32_t)budget->items_max;
    }
    DR_TRY(mongodb_position_decode(from, &w->at, err));
    if (!mongodb_walk_is_sieved(w)) {
        DR_TRY(check_position(w, err));
    }
    if (!budget->is_sample) {
        DR_TRY(mongodb_confirm_writes(s, err));
    }
    take_live(w, from);
    *was_live_out = w->reader != nullptr || w->sieve != nullptr;
    w->must_find = mongodb_walk_is_sieved(w) && !*was_live_out && w->at.kind != MONGODB_AT_START;
    if (w->reader != nullptr) {
        mongodb_reader_resize(w->reader, w->reply_items);
    }
    w->reply_items += w->at.id_count; /* a new cursor returns these again */
    DR_TRY(fill_batch(w, budget, batch, err));
    if (s->coll.kind == MONGODB_TIMESERIES) {
        DR_TRY(mongodb_series_name(s, batch, budget->with_values, err));
    }
    if (budget->with_values) {
        DR_TRY(mongodb_describe_batch(&s->coll, batch, err));
    }
    batch->is_end = w->is_end;
    batch->looked = w->looked;
    batch->read_token = s->coll.epoch;
    mongodb_position_encode(&w->at, &batch->after);
    keep_live(w, &batch->after);
    return DR_OK;
}

/* Reads from the open cursor if it is at `from`, and from a new one otherwise. */
static enum dr_code scan_once(struct mongodb_store *s, const struct dr_range *range,
                              const struct dr_budget *budget, const struct dr_cursor *from,
                              struct dr_batch *batch, bool *was_live_out, struct dr_err *err)
{
    struct mongodb_walk *w = nullptr;
    *was_live_out = false;
    enum dr_code rc = walk_create(s, range, budget->with_values, &w, err);
    if (rc != DR_OK) {
        mongodb_live_close(s);
        return rc;
    }
    rc = scan_walk(s, w, budget, from, batch, was_live_out, err);
    walk_destroy(w);
    return rc;
}

enum dr_code mongodb_scan(void *impl, const struct dr_range *range, const struct dr_budget *budget,
                          const struct dr_cursor *from, struct dr_batch *batch, struct dr_err *err)
{
    struct mongodb_store *s = impl;
    bool was_live = false;
    enum dr_code rc = DR_OK;
    for (int i = 0; i < LIVE_TRIES; i++) {
        dr_batch_reset(batch);
        rc = scan_once(s, range, budget, from, batch, &was_live, err);
        /* The server may have dropped the cursor: retry from the position. */
        if (rc == DR_OK || !was_live || rc == DR_CORRUPT || rc == DR_NOMEM) {
            break;
        }
    }
    return rc;
}

/* ---- count ---- */

/* For a time series, which has no index to walk. */
static enum dr_code count_by_server(struct mongodb_walk *w, uint64_t *rows_out, struct dr_err *err)
{
    const struct mongodb_coll *c = &w->s->coll;
    static const bson_t everything = BSON_INITIALIZER;
    DR_AUTO(document) bson_t reply = BSON_INITIALIZER;
    bson_iter_t it;
    const bson_t *query = w->query == nullptr ? &everything : w->query;
    DR_AUTO(bson)
    bson_t *command = BCON_NEW("aggregate", BCON_UTF8(c->name), "pipeline", "[", "{", "$match",
                               BCON_DOCUMENT(query), "}", "{", "$group", "{", "_id", BCON_NULL, "n",
                               "{", "$sum", BCON_INT32(1), "}", "}", "}", "]", "cursor", "{", "}");
    mongodb_append_collation(c, command);
    *rows_out = 0;
    DR_TRY(mongodb_run(w->s, c->database, command, false, false, &reply, "count", err));
    if (bson_iter_init(&it, &reply) &&
        bson_iter_find_descendant(&it, "cursor.firstBatch.0.n", &it)) {
        *rows_out = (uint64_t)bson_iter_as_int64(&it);
    }
    return DR_OK;
}

static enum dr_code count_by_walk(struct mongodb_walk *w, struct mongodb_tally *t,
                                  struct dr_err *err)
{
    const bson_t *doc = nullptr;
    bool is_given = false, is_full = false;
    enum dr_code rc = DR_OK;
    w->until = t->until;
    w->reply_items = t->items_max < COUNT_ITEMS_MAX ? (uint32_t)t->items_max : COUNT_ITEMS_MAX;
    while (rc == DR_OK && t->count < t->items_max) {
        rc = next_doc(w, &doc, err);
        if (rc != DR_OK || doc == nullptr) {
            break;
        }
        if (t->first != nullptr && *t->first == nullptr) {
            *t->first = bson_copy(doc);
        }
        rc = give_doc(w, doc, nullptr, 0, &is_given, &is_full, err);
        t->count += is_given ? 1 : 0;
        if (t->until > 0 && t->count % COUNT_ITEMS_MAX == 0 && dr_mono_now() >= t->until) {
            break;
        }
    }
    t->is_complete = w->is_end;
    return rc;
}

enum dr_code mongodb_walk_tally(struct mongodb_store *s, const bson_t *query, const char *index,
                                struct mongodb_tally *t, struct dr_err *err)
{
    const struct mongodb_coll *c = &s->coll;
    struct dr_range range = {.collection = c->ns, .access = DR_BY_INDEX, .index = index};
    if (index == nullptr) {
        range.access = c->kind != MONGODB_SHARDED         ? DR_BY_SCAN
                       : c->sharding == DR_SHARDED_HASHED ? DR_BY_SHARD_HASHED
                                                          : DR_BY_SHARD_RANGE;
        for (; range.key_count < c->key_count; range.key_count++) {
            range.key[range.key_count] = c->key[range.key_count];
        }
    }
    struct mongodb_walk *w = dr_calloc(1, sizeof *w);
    w->s = s;
    w->range = &range;
    w->query = query;
    w->with_values = t->first != nullptr;
    enum dr_code rc = mongodb_walk_choose(w, err);
    if (rc == DR_OK) {
        rc = count_by_walk(w, t, err);
    }
    walk_destroy(w);
    return rc;
}

enum dr_code mongodb_count(void *impl, const struct dr_range *range, uint64_t *rows_out,
                           struct dr_err *err)
{
    struct mongodb_walk *w = nullptr;
    *rows_out = 0;
    DR_TRY(walk_create(impl, range, false, &w, err));
    enum dr_code rc = DR_OK;
    if (w->pattern == nullptr) {
        rc = count_by_server(w, rows_out, err);
    } else {
        struct mongodb_tally t = {.items_max = UINT64_MAX};
        rc = count_by_walk(w, &t, err);
        *rows_out = t.count;
    }
    walk_destroy(w);
    return rc;
}
