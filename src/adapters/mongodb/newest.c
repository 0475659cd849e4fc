/* SPDX-License-Identifier: Apache-2.0 */
/* "keep_newest". No query can say it, so the query selects all candidates, and each batch leaves
 * out those that are among their parent's newest at that moment. _id breaks ties. Documents that
 * are newer than all at planning do not count. Text is ranked by its bytes, but a document also
 * stays if the collection's collation would keep it. Runs on the handle's thread. */
#include <string.h>

#include "adapters/mongodb/survey/select_private.h"
#include "base/hash.h"
#include "base/json_build.h"
#include "base/json_scan.h"
#include "data/consent.h"
#include "data/warning.h"

enum { PARENTS_KEPT = 4096, BLOCK_BYTES = 4096 };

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

/* ---- planning ---- */

static enum dr_code warn_of_order(struct mongodb_scope *c, const struct mongodb_sample *by,
                                  struct dr_err *err)
{
    const char *field = c->age->newest.by;
    const uint32_t texts = by->count[MONGODB_IS_TEXT], dates = by->count[MONGODB_IS_DATE];
    DR_AUTO(bson) bson_t *collation = NULL;
    DR_TRY(texts > 0 ? mongodb_read_collation(c->s, &collation, err) : DR_OK);
    const char *why = (texts > 0 && texts < by->total) || (dates > 0 && dates < by->total)
                          ? "has several types, and only the one that sorts last is ranked"
                      : collation != NULL
                          ? "is text, and a document stays if either its bytes or the "
                            "collation put it among the newest"
                          : NULL;
    return why == NULL ? DR_OK
                       : mongodb_scope_warn(c,
                                            dr_warning_json(DR_WARN_AMBIGUOUS_INPUT,
                                                            json_sprintf("%s of %s %s", field,
                                                                         c->s->coll.ns, why)),
                                            err);
}

static enum dr_code guard(struct mongodb_scope *c, struct dr_err *err)
{
    const struct dr_newest *rule = &c->age->newest;
    const struct mongodb_coll *coll = &c->s->coll;
    char unused[MONGODB_NS_BYTES];
    bool is_indexed = dr_json_get_flag(c->job, "allow_scan");
    if (coll->kind == MONGODB_TIMESERIES ||
        mongodb_gridfs_sibling(coll->name, ".files", "", unused)) {
        return dr_fail(err, DR_REFUSED,
                       "%s: \"keep_newest\" does not apply to time series or GridFS", coll->ns);
    }
    for (uint32_t i = 0; i <= rule->per_count; i++) {
        const char *field = i < rule->per_count ? rule->per[i] : rule->by;
        struct mongodb_sample sample;
        DR_TRY(mongodb_sample_field(c->s, field, c->now_s, &sample, err));
        if (sample.total == 0 && !sample.is_empty && !sample.is_partial) {
            DR_TRY(mongodb_scope_lacks(c, field, err));
        }
        DR_TRY(i == rule->per_count ? warn_of_order(c, &sample, err) : DR_OK);
        is_indexed = is_indexed || sample.is_empty;
        if (!is_indexed && (i < rule->per_count || i == 0)) {
            DR_TRY(mongodb_is_indexed(c->s, field, &is_indexed, err));
        }
    }
    return is_indexed
               ? DR_OK
               : DR_REFUSE_WITHOUT(
                     DR_CONSENT_REPEATED_SCAN, err,
                     "%s: no index begins with %s, so the collection would be read again for "
                     "every parent; create an index, or set \"allow_scan\": true",
                     coll->ns, rule->per_count > 0 ? rule->per[0] : rule->by);
}

/* Takes `condition`. The field may have other conditions already. */
static enum dr_code require_plain(struct mongodb_scope *c, const char *field, json_t *condition,
                                  struct dr_err *err)
{
    DR_AUTO(json) json_t *query = json_object();
    struct mongodb_scope part = {.query = query};
    DR_TRY(mongodb_scope_compare(&part, field, condition, err));
    return mongodb_scope_require(c, json_incref(query), err);
}

/* The document that has `skip` newer ones, with only `by` and _id. */
static enum dr_code find_nth(struct mongodb_store *s, const bson_t *query, const char *by,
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

/* {"$lte": the greatest value}. It also leaves out values of other types, which have no order. */
static json_t *upper_end(const bson_t *top, const char *by)
{
    bson_iter_t it;
    if (top == NULL || !mongodb_find_path(top, by, &it)) {
        return json_pack("{s:[]}", "$in");
    }
    DR_AUTO(bson) bson_t *end = BCON_NEW("$lte", BCON_ITER(&it));
    char *text = bson_as_canonical_extended_json(end, NULL);
    json_t *j = text == NULL ? NULL : json_loads(text, JSON_ALLOW_NUL, NULL);
    bson_free(text);
    return j;
}

enum dr_code mongodb_scope_newest(struct mongodb_scope *c, struct dr_err *err)
{
    const struct dr_newest *rule = &c->age->newest;
    DR_AUTO(bson) bson_t *query = NULL;
    DR_AUTO(bson) bson_t *top = NULL;
    DR_TRY(guard(c, err));
    for (uint32_t i = 0; i <= rule->per_count; i++) {
        DR_TRY(require_plain(c, i < rule->per_count ? rule->per[i] : rule->by,
                             json_pack("{s:n}", "$ne"), err));
    }
    DR_TRY(mongodb_filter_from_json(c->query, &query, err));
    DR_TRY(find_nth(c->s, query, rule->by, 0, &top, err));
    DR_TRY(mongodb_scope_require(c, json_pack("{s:o}", rule->by, upper_end(top, rule->by)), err));
    return dr_json_set(c->facts, "among", json_deep_copy(c->query), err);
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
    DR_AUTO(bson) bson_t *first = NULL;
    DR_AUTO(bson) bson_t *ranking = NULL;
    DR_AUTO(json) json_t *stage = ranking_stage(&age->newest);
    DR_AUTO(free) char *time = dr_asprintf("$%s", age->has_limit ? age->column : age->newest.by);
    bson_init(reply);
    if (stage == NULL) {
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
    if (n == NULL) {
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
    struct dr_age *age = NULL;
    DR_AUTO(json) json_t *job = NULL;
    *out = NULL;
    if (r->spec == NULL || !dr_json_scan_has_key(r->spec, "keep_newest")) {
        return DR_OK;
    }
    struct mongodb_newest *n = *out = dr_calloc(1, sizeof *n);
    n->arena = dr_arena_create(BLOCK_BYTES);
    DR_TRY(dr_json_parse("job", r->spec, strlen(r->spec), &job, err));
    DR_TRY(dr_age_of_job(job, n->arena, &age, err));
    const json_t *among = json_object_get(json_object_get(job, "among"), s->coll.name);
    if (age == NULL || json_object_size(among) == 0) {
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
    if (p->query != NULL && bson_equal(p->query, query)) {
        bson_destroy(query);
        return DR_OK;
    }
    bson_destroy(p->query);
    bson_destroy(p->last);
    *p = (struct parent){.query = query};
    DR_AUTO(bson)
    bson_t *both = BCON_NEW("$and", "[", BCON_DOCUMENT(query), BCON_DOCUMENT(n->among), "]");
    return find_nth(s, both, n->rule->by, n->rule->count - 1, &p->last, err);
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
    DR_AUTO(bson) bson_t *found = NULL;
    DR_TRY(mongodb_find_one(s, s->coll.database, s->coll.name, newer, opts, &found, err));
    *is_kept_out = found == NULL;
    return DR_OK;
}

enum dr_code mongodb_newest_keeps(struct mongodb_store *s, struct mongodb_newest *n,
                                  const bson_t *doc, bool *is_kept_out, struct dr_err *err)
{
    const struct parent *p = NULL;
    *is_kept_out = n != NULL;
    DR_TRY(n == NULL ? DR_OK : find_parent(s, n, doc, &p, err));
    if (p != NULL && p->last != NULL) {
        const int order = compare_field(doc, p->last, n->rule->by);
        *is_kept_out = (order != 0 ? order : compare_field(doc, p->last, "_id")) >= 0;
    }
    return p != NULL && !*is_kept_out && n->collation != NULL
               ? ask_collation(s, n, p, doc, is_kept_out, err)
               : DR_OK;
}
