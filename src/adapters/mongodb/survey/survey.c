/* SPDX-License-Identifier: Apache-2.0 */
/* The survey: collections of a database, their chunks and indexes, what a filter selects and how it
 * is best found, whether anything moves, and what was finished before. Reads only. */
#include <netdb.h>

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "adapters/mongodb/admin/admin.h"
#include "adapters/mongodb/cluster/cluster.h"
#include "adapters/mongodb/filter/filter.h"
#include "adapters/mongodb/health/health.h"
#include "adapters/mongodb/survey/select_private.h"
#include "adapters/mongodb/survey/survey.h"
#include "adapters/mongodb/survey/survey_private.h"
#include "base/array.h"
#include "data/decision.h"

constexpr int COLLECTIONS_MAX = 20000;

/* One entry of listCollections. */
struct listed {
    bson_t *doc;
};

struct work {
    struct mongodb_store *s;
    struct dr_survey *survey;
    const bson_t *query;             /* NULL: everything */
    const struct dr_filter *neutral; /* the query's source: this, or */
    const json_t *native;
    bson_t *fitted;     /* owns `query` once it is fitted to a collection */
    const json_t *only; /* names, NULL: all */
    json_t *selection;  /* of a purge, from mongodb_select: it replaces `only` and `native` */
    bool wants_sizes;
    bool insists_on_sizes;
    bool may_drop;
    bool may_scan;
    bool takes_series;
    bool is_undoable;         /* the job is known to promise a rollback */
    uint64_t storage_bytes;   /* of the collection at hand, with its indexes */
    json_t *completed;        /* {collection: {SHARD: time}} */
    json_t *collections;      /* of extra */
    struct dr_str unreadable; /* the warning about shards with unreadable health */
    struct listed *listed;    /* entries of listCollections, by name */
    uint32_t listed_count;
    size_t listed_room;
};

/* ---- what there is ---- */

static bool is_wanted(const struct work *w, const char *name)
{
    if (w->selection != nullptr) {
        return json_object_get(json_object_get(w->selection, "queries"), name) != nullptr;
    }
    if (w->only == nullptr || json_array_size(w->only) == 0) {
        return true;
    }
    DR_JSON_EACH (one, w->only) {
        const char *text = json_string_value(one);
        if (text != nullptr && strcmp(text, name) == 0) {
            return true;
        }
    }
    return false;
}

static enum dr_code add_listed(struct work *w, const bson_t *entry, struct dr_err *err)
{
    if (w->listed_count == COLLECTIONS_MAX) {
        return dr_fail(err, DR_UNSUPPORTED, "mongodb: %s has more than %d collections",
                       w->survey->database, COLLECTIONS_MAX);
    }
    DR_ARRAY_GROW(w->listed, w->listed_count, w->listed_room);
    w->listed[w->listed_count++].doc = bson_copy(entry);
    return DR_OK;
}

static int compare_listed(const void *a, const void *b)
{
    const struct listed *x = a;
    const struct listed *y = b;
    return strcmp(mongodb_text(x->doc, "name"), mongodb_text(y->doc, "name"));
}

static enum dr_code list_collections(struct work *w, struct dr_err *err)
{
    const bson_t *entry = nullptr;
    bool is_any = false;
    enum dr_code rc = DR_OK;
    mongoc_database_t *d = mongoc_client_get_database(w->s->client, w->survey->database);
    mongoc_cursor_t *cursor = mongoc_database_find_collections_with_opts(d, nullptr);
    while (rc == DR_OK && mongoc_cursor_next(cursor, &entry)) {
        is_any = true;
        if (is_wanted(w, mongodb_text(entry, "name"))) {
            rc = add_listed(w, entry, err);
        }
    }
    rc = mongodb_cursor_end(w->s, cursor, rc, "list collections", err);
    mongoc_database_destroy(d);
    DR_TRY(rc);
    if (!is_any && w->selection == nullptr) {
        return dr_fail(err, DR_NOT_FOUND,
                       "mongodb: there is no database %s, or it has no collections",
                       w->survey->database);
    }
    if (w->listed_count > 0) {
        qsort(w->listed, w->listed_count, sizeof *w->listed, compare_listed);
    }
    return DR_OK;
}

static void fill_index(const bson_t *index, struct dr_arena *a, struct dr_index *to)
{
    bson_t key;
    bson_iter_t it;
    *to = (struct dr_index){.name = dr_arena_strdup(a, mongodb_text(index, "name"))};
    to->is_unique =
        mongodb_is_true(index, "unique") || strcmp(mongodb_text(index, "name"), "_id_") == 0;
    /* An index counts as partial unless it holds each document exactly once. */
    to->is_partial = bson_has_field(index, "partialFilterExpression") ||
                     mongodb_is_true(index, "sparse") || mongodb_is_true(index, "hidden") ||
                     bson_has_field(index, "collation");
    if (!mongodb_document(index, "key", &key) || !bson_iter_init(&it, &key)) {
        return;
    }
    while (bson_iter_next(&it) && to->field_count < DR_KEY_PARTS_MAX) {
        to->is_partial = to->is_partial || !BSON_ITER_HOLDS_NUMBER(&it) ||
                         strstr(bson_iter_key(&it), "$**") != nullptr;
        to->field[to->field_count++] = dr_arena_strdup(a, bson_iter_key(&it));
    }
}

/* To a neutral filter, an index that holds all of its matches is as good as a complete one. */
static enum dr_code fill_indexes(struct work *w, const bson_t *indexes, struct dr_collection *to,
                                 struct dr_err *err)
{
    struct dr_arena *a = w->survey->arena;
    bson_iter_t it;
    bson_t index;
    uint32_t count = bson_count_keys(indexes);
    struct dr_index *list = dr_arena_array(a, count + 1, sizeof *list);
    (void)bson_iter_init(&it, indexes);
    while (mongodb_next_document(&it, &index)) {
        struct dr_index *x = &list[to->index_count++];
        bool serves = false;
        fill_index(&index, a, x);
        if (x->is_partial && w->neutral != nullptr) {
            DR_TRY(mongodb_index_narrows(w->s, w->query, &index, &serves, err));
            x->is_partial = !serves;
        }
    }
    to->index = list;
    return DR_OK;
}

static const char *why_not(const struct mongodb_store *s, const bson_t *indexes)
{
    bson_t key;
    switch (s->coll.kind) {
    case MONGODB_VIEW:
        return "a view holds no documents of its own";
    case MONGODB_SYSTEM:
        return "a system collection is never deleted";
    case MONGODB_TIMESERIES:
        return mongodb_dialect(s)->deletes_from_time_series
                   ? "a time series is deleted only with --time-series"
                   : "a time series deletes no single documents before MongoDB 7.0; drop it, or "
                     "let it expire (collMod expireAfterSeconds)";
    case MONGODB_CAPPED:
        return !mongodb_dialect(s)->deletes_from_capped
                   ? "a capped collection deletes no documents before MongoDB 5.0.7; drop it"
                   : nullptr;
    case MONGODB_SHARDED:
        return mongodb_find_key_index(&s->coll, indexes, &key) != nullptr
                   ? nullptr
                   : "no complete index begins with the shard key, so chunks cannot be scanned; "
                     "create an index on the shard key";
    case MONGODB_PLAIN:
        break;
    }
    return nullptr;
}

static const char *kind_name(enum mongodb_kind kind)
{
    static const char *const names[] = {[MONGODB_PLAIN] = "plain",
                                        [MONGODB_SHARDED] = "sharded",
                                        [MONGODB_VIEW] = "view",
                                        [MONGODB_SYSTEM] = "system",
                                        [MONGODB_TIMESERIES] = "timeseries",
                                        [MONGODB_CAPPED] = "capped"};
    return names[kind];
}

/* ---- how much there is ---- */

static enum dr_code read_stats(struct work *w, uint64_t *rows, uint64_t *bytes, struct dr_err *err)
{
    struct mongodb_store *s = w->s;
    DR_AUTO(document) bson_t reply = BSON_INITIALIZER;
    double n = 0;
    DR_AUTO(bson) bson_t *command = BCON_NEW("collStats", BCON_UTF8(s->coll.name));
    enum dr_code rc =
        mongodb_run(s, s->coll.database, command, false, false, &reply, "collStats", err);
    *rows = rc == DR_OK && mongodb_number(&reply, "count", &n) && n > 0 ? (uint64_t)n : 0;
    *bytes = rc == DR_OK && mongodb_number(&reply, "size", &n) && n > 0 ? (uint64_t)n : 0;
    w->storage_bytes = mongodb_number(&reply, "storageSize", &n) && n > 0 ? (uint64_t)n : 0;
    w->storage_bytes += mongodb_number(&reply, "totalIndexSize", &n) && n > 0 ? (uint64_t)n : 0;
    return rc;
}

static void warn_of_estimate(const struct mongodb_use *use, struct dr_warnings *warnings)
{
    char hits[32], sampled[32];
    if (use->sampled > 0) {
        dr_warn(warnings, DR_WARN_ESTIMATED,
                "the number is an estimate, since counting would take long: %s of %s sampled "
                "documents match",
                dr_human_count(use->hits, hits, sizeof hits),
                dr_human_count(use->sampled, sampled, sizeof sampled));
    }
}

static enum dr_code fill_unsharded(struct work *w, const struct mongodb_use *use,
                                   struct dr_collection *to, struct dr_err *err)
{
    struct dr_arena *a = w->survey->arena;
    const char *primary = w->s->coll.primary;
    struct dr_chunk *chunk = dr_arena_alloc(a, sizeof *chunk);
    if (primary[0] == '\0') {
        return dr_fail(err, DR_STALE,
                       "mongodb: %s.databases names no primary shard for %s; run it again, or "
                       "check drover.configUri",
                       w->s->config_db, w->survey->database);
    }
    *chunk = (struct dr_chunk){.node = dr_arena_strdup(a, primary),
                               .rows = use != nullptr ? use->matched : to->rows_total,
                               .bytes = use != nullptr ? 0 : to->bytes_total,
                               .is_rows_known = use == nullptr || use->sampled == 0};
    to->chunk = chunk;
    to->chunk_count = 1;
    return DR_OK;
}

/* Sums of the chunks are better than the collection's own count, which holds orphans as well. */
static void sum_chunks(struct dr_collection *to)
{
    uint64_t rows = 0;
    uint64_t bytes = 0;
    for (uint64_t i = 0; i < to->chunk_count; i++) {
        if (!to->chunk[i].is_rows_known) {
            return;
        }
        rows += to->chunk[i].rows;
        bytes += to->chunk[i].bytes;
    }
    to->rows_total = rows;
    to->bytes_total = bytes;
}

static enum dr_code fill_sharded(struct work *w, const struct mongodb_use *use, bool has_collation,
                                 struct dr_collection *to, struct dr_warnings *warnings,
                                 struct dr_err *err)
{
    struct mongodb_coll *c = &w->s->coll;
    struct mongodb_chunk_request request = {
        .query = w->query,
        .is_pruned =
            use != nullptr && (use->use == MONGODB_USE_RANGE || use->use == MONGODB_USE_HASHED),
        .has_collation = has_collation,
        .wants_sizes = use == nullptr && w->wants_sizes,
        .is_patient = w->insists_on_sizes};
    to->sharding = c->sharding;
    to->key_count = c->key_count;
    for (uint32_t i = 0; i < c->key_count; i++) {
        to->key[i] = dr_arena_strdup(w->survey->arena, c->key[i]);
    }
    DR_TRY(mongodb_survey_chunks(w->s, &request, w->survey->arena, to, warnings, err));
    if (w->may_drop && to->chunk_count > MONGODB_PLACED_CHUNKS_MAX) {
        dr_warn(warnings, DR_WARN_ABOUT_UNDO,
                "it has too many chunks for a rollback to restore chunks and zones");
    }
    if (use == nullptr) {
        sum_chunks(to);
    }
    if (to->chunk_count == 1 && !to->chunk[0].is_rows_known) {
        struct dr_chunk one = to->chunk[0];
        one.rows = use != nullptr ? use->matched : to->rows_total;
        one.is_rows_known = use != nullptr ? use->sampled == 0 : to->rows_total > 0;
        to->chunk = dr_arena_memdup(w->survey->arena, &one, sizeof one);
    }
    return DR_OK;
}

/* ---- one collection ---- */

static enum dr_code add_extra(struct work *w, const char *name, const char *not_why,
                              const struct mongodb_use *use, struct dr_err *err)
{
    const struct mongodb_coll *c = &w->s->coll;
    json_t *entry =
        json_pack("{s:s, s:b}", "kind", kind_name(c->kind), "no_balance", (int)c->is_no_balance);
    bool is_ok = entry != nullptr;
    if (is_ok && not_why != nullptr) {
        is_ok = json_object_set_new(entry, "why_not", json_string(not_why)) == 0;
    }
    json_t *done = w->completed == nullptr ? nullptr : json_object_get(w->completed, name);
    if (is_ok && done != nullptr) {
        is_ok = json_object_set(entry, "completed", done) == 0;
    }
    if (is_ok && use != nullptr) {
        json_t *filter =
            json_pack("{s:s, s:s, s:b, s:I}", "use", mongodb_use_name(use), "why", use->why,
                      "has_index", (int)use->has_index, "matched", (json_int_t)use->matched);
        is_ok = filter != nullptr &&
                (use->index[0] == '\0' ||
                 json_object_set_new(filter, "index", json_string(use->index)) == 0);
        is_ok = is_ok && (use->sampled == 0 ||
                          json_object_set_new(filter, "at_least",
                                              json_integer((json_int_t)use->at_least)) == 0);
        is_ok = json_object_set_new(entry, "filter", filter) == 0 && is_ok;
    }
    is_ok = json_object_set_new(w->collections, c->ns, entry) == 0 && is_ok;
    return is_ok ? DR_OK : dr_fail_text(err);
}

static enum dr_code fit_query(struct work *w, struct dr_collection *to, struct dr_err *err)
{
    struct dr_arena *a = w->survey->arena;
    bson_t *query = nullptr;
    DR_TRY(w->selection != nullptr ? mongodb_selection_use(w->s, w->selection, a, to, &query, err)
           : w->neutral != nullptr ? mongodb_fit_neutral(w->s, w->neutral, a, to, &query, err)
                                   : mongodb_fit_native(w->s, w->native, a, to, &query, err));
    bson_destroy(w->fitted);
    w->query = w->fitted = query;
    return DR_OK;
}

static enum dr_code fill_rows(struct work *w, const bson_t *listed, const bson_t *indexes,
                              struct mongodb_use *use, struct dr_collection *to,
                              struct dr_warnings *warnings, struct dr_err *err)
{
    bson_t options;
    struct dr_err own = {};
    bool has_collation =
        mongodb_document(listed, "options", &options) && bson_has_field(&options, "collation");
    if (read_stats(w, &to->rows_total, &to->bytes_total, &own) != DR_OK) {
        dr_warn(warnings, DR_WARN_COUNT_FAILED, "%s",
                own.msg); /* the job can run without a total */
    }
    if (mongodb_may_hide_shards(w->s)) {
        dr_require_decision(warnings, DR_LOSS_DATA_AT_RISK, "hidden-shards", nullptr,
                            "the login may not read the config database, so drover must rely on "
                            "_id being unique across the shards, and cannot stop the balancer or "
                            "find orphaned documents; grant the role read on config");
    }
    if (w->query != nullptr || w->selection != nullptr) {
        DR_TRY(fit_query(w, to, err));
    }
    if (w->s->coll.kind == MONGODB_TIMESERIES) {
        DR_TRY(mongodb_series_count(w->s, w->query, to, use, err));
    } else if (w->query != nullptr) {
        const struct mongodb_count_request request = {.query = w->query,
                                                      .indexes = indexes,
                                                      .has_collation = has_collation,
                                                      .may_scan = w->may_scan,
                                                      .total = to->rows_total};
        DR_TRY(mongodb_use_choose(w->s, &request, use, err));
        to->is_counted = use->sampled == 0;
        if (to->is_counted) {
            DR_TRY(mongodb_check_total(w->s, use->matched, &to->rows_total, err));
        }
        warn_of_estimate(use, warnings);
        DR_TRY(mongodb_warn_of_missing(w->s, &request, warnings, err));
    }
    if (use->depends_on_collation) {
        to->filter_error = "drover compares text exactly in a sharded collection, but the filter "
                           "matches a different number of documents under the collection's "
                           "collation; list each spelling with $in or $nin, or use $regex";
    }
    const struct mongodb_use *chosen = w->query == nullptr ? nullptr : use;
    DR_TRY(mongodb_legal_survey(w->s, w->query, to, err));
    use->matched -= to->rows_held < use->matched ? to->rows_held : use->matched;
    if (w->selection != nullptr) {
        DR_TRY(mongodb_selection_measure(w->s, w->selection, w->survey->arena, w->query,
                                         w->may_scan, use, to, err));
    }
    DR_TRY(w->s->coll.kind == MONGODB_SHARDED
               ? fill_sharded(w, chosen, has_collation, to, warnings, err)
               : fill_unsharded(w, chosen, to, err));
    to->rows_matched = chosen == nullptr ? to->rows_total : chosen->matched;
    to->rows_total = to->rows_total < to->rows_matched ? to->rows_matched : to->rows_total;
    return DR_OK;
}

static const char *find_ttl_index(const bson_t *indexes)
{
    bson_iter_t it;
    bson_t index;
    (void)bson_iter_init(&it, indexes);
    while (mongodb_next_document(&it, &index)) {
        if (bson_has_field(&index, "expireAfterSeconds")) {
            return mongodb_text(&index, "name");
        }
    }
    return nullptr;
}

/* Adds what deleting leaves behind to the collection's entry in `extra`. */
static enum dr_code add_remains(struct work *w, const bson_t *indexes, struct dr_err *err)
{
    json_t *entry = json_object_get(w->collections, w->s->coll.ns);
    int bad = json_object_update_new(entry, json_pack("{s:I, s:s*}", "storage_bytes",
                                                      (json_int_t)w->storage_bytes, "ttl_index",
                                                      find_ttl_index(indexes)));
    if (w->s->coll.kind == MONGODB_SHARDED && w->query == nullptr && !w->may_drop) {
        struct dr_err why = {.msg = "chunks are not measured"};
        uint64_t orphans = 0;
        bool is_counted = w->wants_sizes && mongodb_count_orphans(w->s, &orphans, &why) == DR_OK;
        bad |= json_object_set_new(entry, "orphans",
                                   is_counted ? json_integer((json_int_t)orphans)
                                              : json_string(why.msg));
    }
    return bad == 0 ? DR_OK : dr_fail_text(err);
}

static enum dr_code fill_texts(struct work *w, const bson_t *listed, const bson_t *indexes,
                               struct dr_collection *to, struct dr_err *err)
{
    const struct mongodb_coll *c = &w->s->coll;
    struct dr_arena *a = w->survey->arena;
    bool with_layout = w->may_drop && to->chunk_count <= MONGODB_PLACED_CHUNKS_MAX;
    enum dr_code rc =
        mongodb_create_text(w->s, listed, indexes, with_layout, a, &to->create_text, err);
    DR_AUTO(str) struct dr_str fingerprints = {};
    if (w->may_drop && w->is_undoable) {
        mongodb_print_fingerprints(c, listed, indexes, &fingerprints);
    }
    const struct dr_store_command drop = {.action = DR_DO_DROP_TABLE,
                                          .schema = c->database,
                                          .table = c->name,
                                          .statement = fingerprints.data};
    to->drop_text = dr_store_command_text(&drop, a);
    return rc;
}

static enum dr_code fill_contents(struct work *w, const bson_t *listed, bson_t *indexes,
                                  struct mongodb_use *use, struct dr_collection *to,
                                  struct dr_warnings *warnings, struct dr_err *err)
{
    DR_TRY(mongodb_read_indexes(w->s, indexes, err));
    DR_TRY(fill_rows(w, listed, indexes, use, to, warnings, err));
    DR_TRY(fill_indexes(w, indexes, to, err));
    if (w->unreadable.len > 0) {
        dr_warn(warnings, DR_WARN_HEALTH_UNWATCHED, "%s", w->unreadable.data);
    }
    return fill_texts(w, listed, indexes, to, err);
}

static enum dr_code survey_one(struct work *w, const bson_t *listed, struct dr_collection *to,
                               struct dr_err *err)
{
    struct mongodb_store *s = w->s;
    struct dr_arena *a = w->survey->arena;
    struct mongodb_use use = {};
    struct dr_warnings *warnings = dr_warnings_create(a);
    DR_AUTO(document) bson_t indexes = BSON_INITIALIZER;
    bool is_series = s->coll.kind == MONGODB_TIMESERIES && w->takes_series &&
                     mongodb_dialect(s)->deletes_from_time_series;
    bool has_documents = is_series || s->coll.kind == MONGODB_PLAIN ||
                         s->coll.kind == MONGODB_SHARDED || s->coll.kind == MONGODB_CAPPED;
    *to = (struct dr_collection){.epoch = s->coll.epoch,
                                 .is_view = s->coll.kind == MONGODB_VIEW ||
                                            (s->coll.kind == MONGODB_TIMESERIES && !is_series),
                                 .is_system = s->coll.kind == MONGODB_SYSTEM};
    to->name = dr_arena_strdup(a, s->coll.ns);
    if (has_documents) {
        DR_TRY(fill_contents(w, listed, &indexes, &use, to, warnings, err));
    }
    const char *not_why = is_series ? nullptr : why_not(s, &indexes);
    DR_TRY(add_extra(w, s->coll.name, not_why,
                     has_documents && w->query != nullptr ? &use : nullptr, err));
    if (has_documents) {
        DR_TRY(add_remains(w, &indexes, err));
    }
    if (not_why != nullptr && s->coll.kind != MONGODB_VIEW && s->coll.kind != MONGODB_SYSTEM) {
        dr_warn(warnings, DR_WARN_ITEMS_STAY, "%s", not_why);
    }
    to->warnings = warnings;
    return DR_OK;
}

static enum dr_code survey_all(struct work *w, struct dr_err *err)
{
    char ns[MONGODB_NS_BYTES];
    struct dr_survey *survey = w->survey;
    enum dr_code rc = DR_OK;
    survey->collection =
        dr_arena_array(survey->arena, w->listed_count + 1, sizeof *survey->collection);
    for (uint32_t i = 0; rc == DR_OK && i < w->listed_count; i++) {
        int bytes = snprintf(ns, sizeof ns, "%s.%s", survey->database,
                             mongodb_text(w->listed[i].doc, "name"));
        if (bytes < 0 || (size_t)bytes >= sizeof ns) {
            return dr_fail(err, DR_UNSUPPORTED, "mongodb: a collection's name is too long");
        }
        DR_TRY(mongodb_coll_use(w->s, ns, err));
        if (w->s->coll.is_there) {
            rc =
                survey_one(w, w->listed[i].doc, &survey->collection[survey->collection_count], err);
            survey->collection_count++;
        }
    }
    return rc;
}

/* ---- the cluster ---- */

static enum dr_code fill_nodes(struct work *w, struct dr_err *err)
{
    struct mongodb_store *s = w->s;
    DR_TRY(mongodb_learn_shards(s, err));
    w->survey->node = dr_arena_array(w->survey->arena, s->shard_count + 1, sizeof(char *));
    for (uint32_t i = 0; w->survey->node != nullptr && i < s->shard_count; i++) {
        struct dr_health unused = {.is_ok = true};
        w->survey->node[i] = dr_arena_strdup(w->survey->arena, s->shard[i].name);
        w->survey->node_count++;
        mongodb_shard_health(s, &s->shard[i], &unused);
        if (s->shard[i].why_unreadable[0] != '\0') {
            dr_str_addf(&w->unreadable, "%s%s",
                        w->unreadable.len > 0 ? "; " : "health (lag and load) is not watched: ",
                        s->shard[i].why_unreadable);
        }
    }
    return DR_OK;
}

static bool contains_data(const struct dr_survey *survey, const char *shard)
{
    for (uint32_t i = 0; i < survey->collection_count; i++) {
        const struct dr_collection *c = &survey->collection[i];
        for (uint64_t k = 0; k < c->chunk_count; k++) {
            if (strcmp(c->chunk[k].node, shard) == 0) {
                return true;
            }
        }
    }
    return false;
}

static enum dr_code check_concerns(struct work *w, struct dr_err *err)
{
    for (uint32_t i = 0; i < w->s->shard_count; i++) {
        if (contains_data(w->survey, w->s->shard[i].name)) {
            DR_TRY(mongodb_check_concern(w->s, &w->s->shard[i], err));
        }
    }
    return DR_OK;
}

static enum dr_code note_move(void *arg, const struct mongodb_move *move, struct dr_err *err)
{
    char text[400];
    mongodb_move_print(move, text, sizeof text);
    return dr_json_add(arg, json_string(text), err);
}

/* A balancer round is not a migration. Without the privilege to ask, the mode is "unknown". */
static enum dr_code read_balancer(struct work *w, json_t **out, struct dr_err *err)
{
    struct dr_err own = {};
    char note[256];
    DR_AUTO(document) bson_t reply = BSON_INITIALIZER;
    DR_AUTO(json) json_t *moving = json_array();
    *out = nullptr;
    DR_TRY(mongodb_each_move(w->s, note_move, moving, note, sizeof note, err));
    if (w->s->is_router) {
        DR_AUTO(bson) bson_t *command = BCON_NEW("balancerStatus", BCON_INT32(1));
        bson_destroy(&reply);
        if (mongodb_run(w->s, "admin", command, false, false, &reply, "balancerStatus", &own) !=
            DR_OK) {
            bson_reinit(&reply);
        }
    }
    const char *mode = mongodb_text(&reply, "mode");
    *out =
        json_pack("{s:s, s:b, s:O}", "mode",
                  mode[0] != '\0'   ? mode
                  : w->s->is_router ? "unknown"
                                    : "off",
                  "is_running", (int)mongodb_is_true(&reply, "inBalancerRound"), "moving", moving);
    const char *message_text = own.msg[0] != '\0' ? own.msg : note;
    if (*out == nullptr || (message_text[0] != '\0' &&
                            json_object_set_new(*out, "note", json_string(message_text)) != 0)) {
        return dr_fail_text(err);
    }
    return DR_OK;
}

static enum dr_code finish_extra(struct work *w, json_t *balancer, struct dr_err *err)
{
    bool has_right = true;
    if (w->may_drop) {
        DR_TRY(mongodb_may_drop_database(w->s, w->survey->database, &has_right, err));
    }
    DR_AUTO(json)
    json_t *extra = json_pack("{s:s, s:i, s:b, s:O, s:O, s:b}", "version", w->s->version, "wire",
                              w->s->wire, "is_router", (int)w->s->is_router, "balancer", balancer,
                              "collections", w->collections, "is_drop_denied", !has_right);
    bool is_ok = extra != nullptr &&
                 (w->selection == nullptr || mongodb_selection_describe(w->selection, extra));
    for (uint32_t i = 0; is_ok && i < w->s->shard_count; i++) {
        const struct mongodb_shard *shard = &w->s->shard[i];
        json_t *all = json_object_get(extra, "unreadable");
        if (shard->why_unreadable[0] == '\0') {
            continue;
        }
        if (all == nullptr) {
            all = json_object();
            is_ok = json_object_set_new(extra, "unreadable", all) == 0;
        }
        is_ok =
            is_ok && json_object_set_new(all, shard->name, json_string(shard->why_unreadable)) == 0;
    }
    DR_AUTO(free) char *text = is_ok ? dr_json_text(extra) : nullptr;
    w->survey->extra = text == nullptr ? nullptr : dr_arena_strdup(w->survey->arena, text);
    return w->survey->extra == nullptr ? dr_fail_text(err) : DR_OK;
}

static enum dr_code run_stages(struct work *w, struct dr_err *err)
{
    static enum dr_code (*const stages[])(struct work *, struct dr_err *) = {
        fill_nodes, list_collections, survey_all, check_concerns};
    DR_AUTO(json) json_t *balancer = nullptr;
    DR_TRY(read_balancer(w, &balancer, err));
    for (size_t i = 0; i < sizeof stages / sizeof stages[0]; i++) {
        DR_TRY(stages[i](w, err));
    }
    return finish_extra(w, balancer, err);
}

static enum dr_code run_survey(struct work *w, struct dr_err *err)
{
    w->s->is_planning = true;
    w->collections = json_object();
    enum dr_code rc = run_stages(w, err);
    for (uint32_t i = 0; i < w->listed_count; i++) {
        bson_destroy(w->listed[i].doc);
    }
    bson_destroy(w->fitted);
    dr_free(w->listed);
    dr_str_fini(&w->unreadable);
    json_decref(w->collections);
    return rc;
}

enum dr_code mongodb_survey(void *impl, const char *database, const struct dr_filter *filter,
                            struct dr_survey *survey, struct dr_err *err)
{
    DR_AUTO(bson) bson_t *query = nullptr;
    struct work w = {.s = impl,
                     .survey = survey,
                     .neutral = filter,
                     .wants_sizes = true,
                     .may_drop = filter == nullptr};
    if (survey->database == nullptr) {
        survey->database = dr_arena_strdup(survey->arena, database);
    }
    if (filter != nullptr) {
        DR_TRY(mongodb_query_from_filter(filter, &query, err));
    }
    w.query = query;
    return run_survey(&w, err);
}

enum dr_code mongodb_survey_spec(void *impl, const char *spec, struct dr_survey *survey,
                                 struct dr_err *err)
{
    struct work w = {.s = impl, .survey = survey};
    const struct dr_range whole = {.spec = spec};
    DR_AUTO(json) json_t *job = nullptr;
    DR_AUTO(json) json_t *completed = json_object();
    DR_AUTO(json) json_t *selection = nullptr;
    DR_TRY(dr_json_parse("job", spec, strlen(spec), &job, err));
    const char *database = dr_json_get_text(job, "database");
    if (database == nullptr) {
        return dr_fail(err, DR_INPUT, "job: no database is named");
    }
    survey->database = dr_arena_strdup(survey->arena, database);
    w.native = json_object_get(job, "filter");
    w.only = json_object_get(job, "collections");
    w.wants_sizes = !json_is_false(json_object_get(job, "chunk_sizes"));
    w.insists_on_sizes = dr_json_get_flag(job, "chunk_sizes");
    w.may_drop = dr_json_get_flag(job, "drop_when_empty");
    w.may_scan = dr_json_get_flag(job, "allow_scan") || dr_json_get_flag(job, "temp_index");
    w.is_undoable = !dr_json_get_flag(job, "irreversible");
    w.takes_series = mongodb_is_purge(job) || dr_json_get_flag(job, "time_series");
    w.completed = completed;
    DR_TRY(mongodb_is_purge(job) ? mongodb_select(impl, job, survey, &selection, err)
                                 : mongodb_filter_use(impl, &whole, &w.query, err));
    w.selection = selection;
    DR_TRY(mongodb_completed(w.s, spec, completed, err));
    return run_survey(&w, err);
}
