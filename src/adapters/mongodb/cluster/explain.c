/* SPDX-License-Identifier: Apache-2.0 */
/* Asks the server how it would answer a filter, and so which index holds all of its matches. */
#include <stdio.h>
#include <string.h>

#include "adapters/mongodb/cluster/cluster.h"

constexpr int EXPLAIN_DEPTH = 32;
/* to choose between plans, the server runs them on up to 30% of the data */
constexpr int64_t TRIAL_MS = 1000;

static bool has_open_bounds(const bson_t *stage)
{
    bson_iter_t field, interval;
    if (!mongodb_list(stage, "indexBounds", &field) || !bson_iter_next(&field) ||
        !bson_iter_recurse(&field, &interval) || !bson_iter_next(&interval) ||
        !BSON_ITER_HOLDS_UTF8(&interval)) {
        return false;
    }
    const char *text = bson_iter_utf8(&interval, nullptr);
    return strcmp(text, "[MinKey, MaxKey]") == 0 || strcmp(text, "[MaxKey, MinKey]") == 0;
}

static void note_stage(struct mongodb_explained *f, const bson_t *stage)
{
    const char *kind = mongodb_text(stage, "stage");
    const char *name = strcmp(kind, "IDHACK") == 0 || strstr(kind, "CLUSTERED_IXSCAN") != nullptr
                           ? "_id_"
                           : mongodb_text(stage, "indexName");
    if (strcmp(kind, "COLLSCAN") == 0) {
        f->has_scan = true;
    } else if (name[0] != '\0' && strcmp(f->index, name) != 0) {
        f->indexes++;
        dr_copy_text(f->index, sizeof f->index, name);
    }
    f->has_sort = f->has_sort || strcmp(kind, "SORT") == 0;
    f->has_open_bounds = f->has_open_bounds || has_open_bounds(stage);
}

/* Stages lie at different depths in different versions, on routers below each shard. */
static void read_stages(const bson_iter_t *at, unsigned depth, struct mongodb_explained *f)
{
    bson_iter_t it;
    if (depth > EXPLAIN_DEPTH || !(BSON_ITER_HOLDS_DOCUMENT(at) || BSON_ITER_HOLDS_ARRAY(at)) ||
        strcmp(bson_iter_key(at), "rejectedPlans") == 0 || !bson_iter_recurse(at, &it)) {
        return;
    }
    uint32_t bytes = 0;
    const uint8_t *data = nullptr;
    bson_t doc;
    if (BSON_ITER_HOLDS_DOCUMENT(at)) {
        bson_iter_document(at, &bytes, &data);
        if (bson_init_static(&doc, data, bytes) && bson_has_field(&doc, "stage")) {
            note_stage(f, &doc);
        }
    }
    while (bson_iter_next(&it)) {
        read_stages(&it, depth + 1, f);
    }
}

enum dr_code mongodb_explain(struct mongodb_store *s, const bson_t *query, const char *hint,
                             const bson_t *sort, struct mongodb_explained *out, struct dr_err *err)
{
    constexpr int TIME_EXCEEDED = 50;
    bson_t reply, planner;
    bson_iter_t it;
    *out = (struct mongodb_explained){};
    DR_AUTO(bson)
    bson_t *find = BCON_NEW("find", BCON_UTF8(s->coll.name), "filter", BCON_DOCUMENT(query));
    if (hint != nullptr) {
        BSON_APPEND_UTF8(find, "hint", hint);
    }
    if (sort != nullptr) {
        BSON_APPEND_DOCUMENT(find, "sort", sort);
    }
    mongodb_append_collation(&s->coll, find);
    DR_AUTO(bson)
    bson_t *command = BCON_NEW("explain", BCON_DOCUMENT(find), "verbosity", "queryPlanner");
    if (hint == nullptr) {
        BSON_APPEND_INT32(command, "maxTimeMS", TRIAL_MS);
    }
    enum dr_code rc = mongodb_run(s, s->coll.database, command, false, false, &reply,
                                  "ask how the filter would be answered (explain)", err);
    if (rc == DR_OK && mongodb_document(&reply, "queryPlanner", &planner) &&
        bson_iter_init_find(&it, &planner, "winningPlan")) {
        read_stages(&it, 0, out);
    } else if (hint == nullptr && mongodb_reply_code(&reply) == TIME_EXCEEDED) {
        rc = DR_OK;
    }
    bson_destroy(&reply);
    return rc;
}

bool mongodb_is_narrowed(const struct mongodb_explained *f)
{
    return f->indexes == 1 && !f->has_scan && !f->has_open_bounds;
}

bool mongodb_index_is_ordered(const bson_t *index)
{
    bson_t key;
    bson_iter_t it;
    bool is_plain = mongodb_document(index, "key", &key) && bson_iter_init(&it, &key);
    while (is_plain && bson_iter_next(&it)) {
        is_plain = BSON_ITER_HOLDS_NUMBER(&it) && strstr(bson_iter_key(&it), "$**") == nullptr;
    }
    return is_plain && !mongodb_is_true(index, "hidden");
}

bool mongodb_index_has_holes(const bson_t *index)
{
    return mongodb_is_true(index, "sparse") || bson_has_field(index, "partialFilterExpression");
}

bool mongodb_index_by_name(const bson_t *indexes, const char *name, bson_t *out)
{
    bson_iter_t it;
    (void)bson_iter_init(&it, indexes);
    while (mongodb_next_document(&it, out)) {
        if (strcmp(mongodb_text(out, "name"), name) == 0 ||
            (strcmp(name, "_id_") == 0 && mongodb_is_true(out, "clustered"))) {
            return true;
        }
    }
    return false;
}

/* A hinted index that may lack matches gets no bounds: the server then reads it from end to end. */
enum dr_code mongodb_index_narrows(struct mongodb_store *s, const bson_t *query,
                                   const bson_t *index, bool *does_out, struct dr_err *err)
{
    struct mongodb_explained f = {};
    enum dr_code rc = mongodb_index_is_ordered(index)
                          ? mongodb_explain(s, query, mongodb_text(index, "name"), nullptr, &f, err)
                          : DR_OK;
    *does_out = rc == DR_OK && mongodb_is_narrowed(&f);
    return rc;
}

static bool is_single(const struct mongodb_explained *f)
{
    return f->indexes == 1 && !f->has_scan;
}

enum dr_code mongodb_index_covers(struct mongodb_store *s, const bson_t *query, const bson_t *index,
                                  bool *does_out, struct dr_err *err)
{
    struct mongodb_explained f;
    DR_TRY(mongodb_index_narrows(s, query, index, does_out, err));
    enum dr_code rc = DR_OK;
    if (!*does_out) { /* $exists on a sparse index has no bounds, and needs none */
        rc = mongodb_explain(s, query, nullptr, nullptr, &f, err);
        *does_out =
            rc == DR_OK && is_single(&f) && strcmp(f.index, mongodb_text(index, "name")) == 0;
    }
    return rc;
}

/* The first index that narrows the filter. One that a shard lacks makes explain fail. */
static const char *find_other(struct mongodb_store *s, const bson_t *query, const bson_t *indexes)
{
    bson_iter_t it;
    bson_t index;
    (void)bson_iter_init(&it, indexes);
    while (mongodb_next_document(&it, &index)) {
        struct dr_err ignored = {};
        bool does = false;
        if (mongodb_index_narrows(s, query, &index, &does, &ignored) == DR_OK && does) {
            return mongodb_text(&index, "name");
        }
    }
    return nullptr;
}

enum dr_code mongodb_index_choose(struct mongodb_store *s, const bson_t *query,
                                  const bson_t *indexes, struct mongodb_choice *out,
                                  struct dr_err *err)
{
    struct mongodb_explained f;
    bson_t index;
    *out = (struct mongodb_choice){};
    DR_TRY(mongodb_explain(s, query, nullptr, nullptr, &f, err));
    bool is_listed = is_single(&f) && mongodb_index_by_name(indexes, f.index, &index);
    if (is_listed && mongodb_index_is_ordered(&index)) {
        out->index = mongodb_text(&index, "name");
    } else if (!f.has_scan) {
        out->index = find_other(s, query, indexes);
    }
    if (out->index != nullptr) {
        (void)snprintf(out->why, sizeof out->why, "explain shows index %.64s", out->index);
    } else if (!is_single(&f)) {
        (void)snprintf(out->why, sizeof out->why, "explain shows no %sindex for the filter",
                       f.indexes == 0 ? "" : "single ");
    } else {
        (void)snprintf(out->why, sizeof out->why, "index %.64s is %s", f.index,
                       is_listed ? "not of plain directions" : "being built or dropped");
    }
    return DR_OK;
}
