/* SPDX-License-Identifier: Apache-2.0 */
/* "keep_newest". No query can say it, so the query selects all candidates, and each batch leaves
 * out those that are among their parent's newest at that moment. _id breaks ties. Documents that
 * are newer than all at planning do not count. Text is ranked by its bytes, but a document also
 * stays if the collection's collation would keep it. Runs on the handle's thread. */
#include <string.h>

#include "adapters/mongodb/cluster/cluster.h"
#include "adapters/mongodb/filter/filter.h"
#include "base/hash.h"
#include "base/json_build.h"
#include "base/json_scan.h"

constexpr int PARENTS_KEPT = 4096;
constexpr size_t BLOCK_BYTES = 4096;

struct mongodb_newest {
    struct dr_arena *arena;
    const struct dr_newest *rule;
    bson_t *among;
    bson_t *collation; /* or NULL */
    struct parent {
        bson_t *query;
        bson_t *last; /* the oldest document that it keeps; NULL: it has too few */
    } parent[PARENTS_KEPT];
};

/* ---- ranking ---- */

enum dr_code mongodb_newest_find_nth(struct mongodb_store *s, const bson_t *query, const char *by,
                                     uint64_t skip, bson_t **out, struct dr_err *err)
{
    DR_AUTO(bson) bson_t *order = BCON_NEW(by, BCON_INT32(-1));
    if (strcmp(by, "_id") != 0) {
        BSON_APPEND_INT32(order, "_id", -1);
    }
    DR_AUTO(bson)
    bson_t *opts =
        BCON_NEW("sort", BCON_DOCUMENT(order), "skip", BCON_INT64((int64_t)skip), "projection", "{",
                 by, BCON_INT32(1), "}", "collation", "{", "locale", "simple", "}");
    return mongodb_find_one(s, s->coll.database, s->coll.name, query, opts, out, err);
}

static json_t *ranking_stage(const struct dr_newest *rule)
{
    json_t *parent = json_object();
    json_t *order = json_pack("{s:i}", rule->by, -1);
    for (uint32_t i = 0; i < rule->per_count; i++) {
        dr_json_put(&parent, (const char[]){(char)('a' + i), '\0'},
                    json_sprintf("$%s", rule->per[i]));
    }
    dr_json_put(&order, "_id", json_integer(-1));
    return json_pack("{s:{s:o, s:o, s:{s:{s:i, s:{s:[s, s]}}}}}", "$setWindowFields", "partitionBy",
                     parent, "sortBy", order, "output", "drover_rank", "$sum", 1, "window",
                     "documents", "unbounded", "current");
}

enum dr_code mongodb_newest_count(struct mongodb_store *s, const struct dr_age *age,
                                  const json_t *among, const bson_t *query, bson_t *reply,
                                  struct dr_err *err)
{
    DR_AUTO(bson) bson_t *first = nullptr;
    DR_AUTO(bson) bson_t *ranking = nullptr;
    DR_AUTO(json) json_t *stage = ranking_stage(&age->newest);
    DR_AUTO(free) char *time = dr_asprintf("$%s", age->has_limit ? age->column : age->newest.by);
    bson_init(reply);
    if (stage == nullptr) {
        return dr_fail_text(err);
    }
    DR_TRY(mongodb_filter_from_json(among, &first, err));
    DR_TRY(mongodb_filter_from_json(stage, &ranking, err));
    DR_AUTO(bson)
    bson_t *command = BCON_NEW(
        "aggregate", BCON_UTF8(s->coll.name), "pipeline", "[", "{", "$match", BCON_DOCUMENT(first),
        "}", BCON_DOCUMENT(ranking), "{", "$match", "{", "drover_rank", "{", "$gt",
        BCON_INT64((int64_t)age->newest.count), "}", "}", "}", "{", "$match", BCON_DOCUMENT(query),
        "}", "{", "$group", "{", "_id", BCON_NULL, "n", "{", "$sum", BCON_INT32(1), "}", "oldest",
        "{", "$min", BCON_UTF8(time), "}", "}", "}", "]", "allowDiskUse", BCON_BOOL(true),
        "collation", "{", "locale", "simple", "}", "cursor", "{", "}");
    bson_destroy(reply);
    return mongodb_run(s, s->coll.database, command, false, false, reply,
                       "rank the documents (needs MongoDB 5.0)", err);
}

/* ---- a batch ---- */

void mongodb_newest_destroy(struct mongodb_newest *n)
{
    if (n == nullptr) {
        return;
    }
    for (size_t i = 0; i < PARENTS_KEPT; i++) {
        bson_destroy(n->parent[i].query);
        bson_destroy(n->parent[i].last);
    }
    bson_destroy(n->among);
    bson_destroy(n->collation);
    dr_arena_destroy(n->arena);
    dr_free(n);
}

enum dr_code mongodb_newest_open(struct mongodb_store *s, const struct dr_range *r,
                                 struct mongodb_newest **out, struct dr_err *err)
{
    struct dr_age *age = nullptr;
    DR_AUTO(json) json_t *job = nullptr;
    *out = nullptr;
    if (r->spec == nullptr || !dr_json_scan_has_key(r->spec, "keep_newest")) {
        return DR_OK;
    }
    struct mongodb_newest *n = *out = dr_calloc(1, sizeof *n);
    n->arena = dr_arena_create(BLOCK_BYTES);
    DR_TRY(dr_json_parse("job", r->spec, strlen(r->spec), &job, err));
    DR_TRY(dr_age_of_job(job, n->arena, &age, err));
    const json_t *among = json_object_get(json_object_get(job, "among"), s->coll.name);
    if (age == nullptr || json_object_size(among) == 0) {
        return dr_fail(err, DR_CORRUPT, "the stored job does not say which documents to rank");
    }
    n->rule = &age->newest;
    DR_TRY(mongodb_read_collation(s, &n->collation, err));
    return mongodb_filter_from_json(among, &n->among, err);
}

static enum dr_code find_parent(struct mongodb_store *s, struct mongodb_newest *n,
                                const bson_t *doc, const struct parent **out, struct dr_err *err)
{
    bson_iter_t it;
    bson_t *query = bson_new();
    for (uint32_t i = 0; i < n->rule->per_count; i++) {
        if (mongodb_find_path(doc, n->rule->per[i], &it)) {
            BCON_APPEND(query, n->rule->per[i], "{", "$eq", BCON_ITER(&it), "}");
        } else {
            BCON_APPEND(query, n->rule->per[i], "{", "$in", "[", "]", "}");
        }
    }
    struct parent *p =
        &n->parent[dr_fnv1a(DR_FNV_START, bson_get_data(query), query->len) % PARENTS_KEPT];
    *out = p;
    if (p->query != nullptr && bson_equal(p->query, query)) {
        bson_destroy(query);
        return DR_OK;
    }
    bson_destroy(p->query);
    bson_destroy(p->last);
    *p = (struct parent){.query = query};
    DR_AUTO(bson)
    bson_t *both = BCON_NEW("$and", "[", BCON_DOCUMENT(query), BCON_DOCUMENT(n->among), "]");
    return mongodb_newest_find_nth(s, both, n->rule->by, n->rule->count - 1, &p->last, err);
}

/* 0 if one of them lacks the field. */
static int compare_field(const bson_t *a, const bson_t *b, const char *field)
{
    bson_iter_t x, y;
    return mongodb_find_path(a, field, &x) && mongodb_find_path(b, field, &y)
               ? mongodb_compare(&x, &y)
               : 0;
}

/* Only the server can compare text by a collation, so it is asked for enough newer documents. */
static enum dr_code ask_collation(struct mongodb_store *s, const struct mongodb_newest *n,
                                  const struct parent *p, const bson_t *doc, bool *is_kept_out,
                                  struct dr_err *err)
{
    const char *by = n->rule->by;
    bson_iter_t value, id;
    if (!mongodb_find_path(doc, by, &value) || !mongodb_find_path(doc, "_id", &id) ||
        !(BSON_ITER_HOLDS_UTF8(&value) ||
          (BSON_ITER_HOLDS_UTF8(&id) && compare_field(doc, p->last, by) == 0))) {
        return DR_OK;
    }
    DR_AUTO(bson)
    bson_t *newer =
        BCON_NEW("$and", "[", BCON_DOCUMENT(p->query), BCON_DOCUMENT(n->among), "]", by, "{",
                 "$gte", BCON_ITER(&value), "}", "$or", "[", "{", by, "{", "$gt", BCON_ITER(&value),
                 "}", "}", "{", "_id", "{", "$gt", BCON_ITER(&id), "}", "}", "]");
    DR_AUTO(bson)
    bson_t *opts = BCON_NEW("skip", BCON_INT64((int64_t)n->rule->count - 1), "projection", "{",
                            "_id", BCON_INT32(1), "}");
    DR_AUTO(bson) bson_t *found = nullptr;
    DR_TRY(mongodb_find_one(s, s->coll.database, s->coll.name, newer, opts, &found, err));
    *is_kept_out = found == nullptr;
    return DR_OK;
}

enum dr_code mongodb_newest_keeps(struct mongodb_store *s, struct mongodb_newest *n,
                                  const bson_t *doc, bool *is_kept_out, struct dr_err *err)
{
    const struct parent *p = nullptr;
    *is_kept_out = n != nullptr;
    DR_TRY(n == nullptr ? DR_OK : find_parent(s, n, doc, &p, err));
    if (p != nullptr && p->last != nullptr) {
        const int order = compare_field(doc, p->last, n->rule->by);
        *is_kept_out = (order != 0 ? order : compare_field(doc, p->last, "_id")) >= 0;
    }
    return p != nullptr && !*is_kept_out && n->collation != nullptr
               ? ask_collation(s, n, p, doc, is_kept_out, err)
               : DR_OK;
}
