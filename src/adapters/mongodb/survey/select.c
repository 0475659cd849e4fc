/* SPDX-License-Identifier: Apache-2.0 */
/* Settles what a purge selects in each collection. The job stores the queries as
 * "selections", so a resumed operation keeps its cut-off. Runs on the handle's thread. */
#include <stdio.h>
#include <string.h>

#include "adapters/mongodb/cluster/cluster.h"
#include "adapters/mongodb/filter/filter.h"
#include "adapters/mongodb/survey/select_private.h"
#include "adapters/mongodb/survey/survey_private.h"
#include "base/words.h"
#include "data/warning.h"

struct selector {
    struct mongodb_store *s;
    const json_t *job;
    const struct dr_survey_options *options;
    struct dr_arena *arena;
    const char *database;
    struct dr_age *age; /* or NULL */
    int64_t now_s;
    bool is_secondary;
    char **names; /* of all collections, ending with NULL */
    json_t *queries, *facts;
    uint32_t fitting;              /* collections in which the tenant's value can occur */
    char misfit[MONGODB_NS_BYTES]; /* one in which it cannot */
};

/* ---- building one collection's query ---- */

/* Takes `value`. */
static enum dr_code append_to(json_t *object, const char *key, json_t *value, struct dr_err *err)
{
    if (json_object_get(object, key) == nullptr) {
        (void)json_object_set_new(object, key, json_array());
    }
    return dr_json_add(json_object_get(object, key), value, err);
}

enum dr_code mongodb_scope_require(struct mongodb_scope *c, json_t *query, struct dr_err *err)
{
    return append_to(c->query, "$and", query, err);
}

enum dr_code mongodb_scope_note(struct mongodb_scope *c, json_t *text, struct dr_err *err)
{
    return append_to(c->facts, "notes", text, err);
}

enum dr_code mongodb_scope_warn(struct mongodb_scope *c, json_t *warning, struct dr_err *err)
{
    return append_to(c->facts, "warnings", warning, err);
}

enum dr_code mongodb_scope_lacks(struct mongodb_scope *c, const char *field, struct dr_err *err)
{
    struct dr_err why = {};
    struct dr_candidates names = {.wanted = field};
    DR_TRY(mongodb_sample_names(c->s, &names, err));
    if (names.has_wanted) { /* it is null */
        return DR_OK;
    }
    /* A purge by age may have deleted all documents that had the field. */
    bool is_plausible = false;
    if (c->age != nullptr && dr_is_same_text(field, c->age->column)) {
        DR_TRY(mongodb_is_indexed(c->s, field, &is_plausible, err));
        is_plausible |=
            c->age->type != DR_TIME_UNKNOWN ||
            (dr_json_get_flag(c->job, "allow_scan") && !dr_candidates_show_typo(&names));
    }
    const bool suggests_names = !c->options->is_routine || c->options->is_dry_run;
    (void)dr_fail(&why, DR_REFUSED,
                  "%s: no document that was read has a value in %s; check the name%s",
                  c->s->coll.ns, field, suggests_names ? dr_candidates_text(&names) : "");
    if (!c->options->is_routine && !is_plausible) {
        return dr_fail_as(err, why.code, &why);
    }
    return mongodb_scope_warn(c, dr_warning_json(DR_WARN_MISSING_FIELD, json_string(why.msg)), err);
}

/* An array matches if one element does, which says nothing about the document as a whole. */
enum dr_code mongodb_scope_compare(struct mongodb_scope *c, const char *field, json_t *condition,
                                   struct dr_err *err)
{
    DR_AUTO(json) json_t *no_array = json_pack("{s:{s:s}}", "$not", "$type", "array");
    bool is_ok = condition != nullptr &&
                 (strcmp(field, "_id") == 0 || json_object_update(condition, no_array) == 0) &&
                 json_object_set(c->query, field, condition) == 0;
    enum dr_code rc = is_ok ? DR_OK : dr_fail_text(err);
    for (const char *dot = strchr(field, '.'); rc == DR_OK && dot != nullptr;
         dot = strchr(dot + 1, '.')) {
        rc = mongodb_scope_require(c, json_pack("{s%:O}", field, (size_t)(dot - field), no_array),
                                   err);
    }
    json_decref(condition);
    return rc;
}

static enum dr_code add_filter(struct selector *w, struct mongodb_scope *c, const json_t *filter,
                               struct dr_err *err)
{
    struct dr_collection fitted = {.name = w->s->coll.ns};
    DR_AUTO(bson) bson_t *unused = nullptr;
    json_t *query = nullptr;
    if (dr_json_get_flag(w->job, "exact_types")) {
        return mongodb_scope_require(c, json_deep_copy(filter), err);
    }
    DR_TRY(mongodb_fit_native(w->s, filter, w->arena, &fitted, &unused, err));
    if (fitted.filter_error != nullptr) {
        return dr_fail(err, DR_INPUT, "%s: %s", fitted.name, fitted.filter_error);
    }
    DR_TRY(dr_json_parse("filter", fitted.filter_text, strlen(fitted.filter_text), &query, err));
    return mongodb_scope_require(c, query, err);
}

/* ---- the collections ---- */

static bool is_there(const struct selector *w, const char *name)
{
    char **one = w->names;
    while (*one != nullptr && strcmp(*one, name) != 0) {
        one++;
    }
    return *one != nullptr;
}

/* Counts the documents without a time among those of the tenant and the filter (or NULL). */
static void count_undated(const struct mongodb_scope *c, json_t *tenant, json_t *filter)
{
    constexpr int64_t COUNT_MS_MAX = 2000;
    struct dr_err ignored = {};
    double count = 0;
    DR_AUTO(document) bson_t reply = BSON_INITIALIZER;
    DR_AUTO(json)
    json_t *query = json_pack("{s:[{s:n}, O, O*]}", "$and", c->age->column, tenant, filter);
    DR_AUTO(bson)
    bson_t *command =
        BCON_NEW("count", BCON_UTF8(c->s->coll.name), "limit", BCON_INT32(DR_AGE_UNDATED_MAX),
                 "maxTimeMS", BCON_INT32(COUNT_MS_MAX));
    if (mongodb_append_json(command, "query", query, &ignored) == DR_OK &&
        mongodb_run(c->s, c->s->coll.database, command, false, false, &reply, "count", &ignored) ==
            DR_OK &&
        mongodb_number(&reply, "n", &count)) {
        (void)json_object_set_new(c->facts, "undated", json_integer((json_int_t)count));
    }
}

static enum dr_code add_conditions(struct selector *w, struct mongodb_scope *c, struct dr_err *err)
{
    const json_t *filter = json_object_get(w->job, "filter");
    if (json_object_get(w->job, "tenant_field") != nullptr) {
        DR_TRY(mongodb_scope_tenant(c, err));
    }
    if (c->is_left_out) {
        return DR_OK;
    }
    if (c->is_misfit) {
        dr_copy_text(w->misfit, sizeof w->misfit, w->s->coll.name);
    } else {
        w->fitting++;
    }
    /* The ranking needs the filter without the age. Otherwise the age is first, as the best field
     * for a temporary index. */
    const bool is_ranked = w->age != nullptr && w->age->newest.count > 0;
    DR_AUTO(json) json_t *tenant = json_deep_copy(c->query);
    if (w->age != nullptr && !is_ranked) {
        DR_TRY(mongodb_scope_age(c, err));
    }
    if (filter != nullptr) {
        DR_TRY(add_filter(w, c, filter, err));
    }
    if (w->age != nullptr && w->age->has_limit && w->options->is_routine) {
        const json_t *terms = filter != nullptr ? json_object_get(c->query, "$and") : nullptr;
        count_undated(c, tenant, json_array_get(terms, json_array_size(terms) - 1));
    }
    if (is_ranked) {
        DR_TRY(mongodb_scope_newest(c, err));
    }
    return is_ranked && w->age->has_limit ? mongodb_scope_age(c, err) : DR_OK;
}

static json_t *shown_query(const struct mongodb_scope *c)
{
    const json_t *terms = json_object_get(c->query, "$and");
    json_t *shown = json_deep_copy(c->query);
    for (size_t i = 0; i < json_array_size(terms); i++) {
        if (json_array_get(terms, i) == c->unshown) {
            (void)json_array_set_new(json_object_get(shown, "$and"), i,
                                     json_string("the ages by tenant"));
        }
    }
    return shown;
}

static enum dr_code add_collection(struct selector *w, const char *name, struct mongodb_scope *c,
                                   struct dr_err *err)
{
    char chunks[MONGODB_NS_BYTES];
    if (json_object_set(w->facts, name, c->facts) != 0) {
        return dr_fail_text(err);
    }
    DR_TRY(add_conditions(w, c, err));
    if (w->is_secondary) {
        json_t *text = json_string(
            "this server is a secondary, whose documents may lag; the real run needs the primary");
        DR_TRY(mongodb_scope_warn(c, dr_warning_json(DR_WARN_NOT_CHECKED, text), err));
    }
    if (c->is_left_out) {
        return DR_OK;
    }
    if (json_object_size(c->query) == 0) {
        return dr_fail(err, DR_REFUSED, "%s: the job has no condition", w->s->coll.ns);
    }
    if (json_object_set_new(c->facts, "where", shown_query(c)) != 0 ||
        json_object_set(w->queries, name, c->query) != 0) {
        return dr_fail_text(err);
    }
    enum dr_code rc = DR_OK;
    if (json_object_get(w->job, "mask") != nullptr) {
        DR_TRY(mongodb_mask_scope(c, w->arena, err));
    } else if (mongodb_gridfs_sibling(name, ".files", ".chunks", chunks) && is_there(w, chunks)) {
        json_t *query = nullptr;
        rc = mongodb_gridfs_choose(c, &query, err);
        if (query != nullptr &&
            (json_object_set_new(w->queries, chunks, query) != 0 ||
             json_object_set_new(w->facts, chunks, json_pack("{s:s}", "chunks_of", name)) != 0)) {
            return dr_fail_text(err);
        }
    }
    return rc;
}

static enum dr_code choose(struct selector *w, const char *name, bool is_named, struct dr_err *err)
{
    struct mongodb_scope c = {.s = w->s,
                              .job = w->job,
                              .options = w->options,
                              .arena = w->arena,
                              .age = w->age,
                              .now_s = w->now_s,
                              .is_named = is_named,
                              .query = json_object(),
                              .facts = json_object()};
    enum dr_code rc = add_collection(w, name, &c, err);
    json_decref(c.query);
    json_decref(c.facts);
    return rc;
}

static enum dr_code visit(struct selector *w, const char *name, bool is_named, struct dr_err *err)
{
    char ns[2 * MONGODB_NS_BYTES], files[MONGODB_NS_BYTES];
    const struct mongodb_coll *c = &w->s->coll;
    (void)snprintf(ns, sizeof ns, "%s.%s", w->database, name);
    if (mongodb_gridfs_sibling(name, ".chunks", ".files", files) && is_there(w, files)) {
        return !is_named ? DR_OK
                         : dr_fail(err, DR_REFUSED,
                                   "%s holds the contents of GridFS files; name only %s, and their "
                                   "chunks go with them",
                                   ns, files);
    }
    DR_TRY(mongodb_coll_use(w->s, ns, err));
    if (c->is_there && c->kind != MONGODB_VIEW && c->kind != MONGODB_SYSTEM) {
        return choose(w, name, is_named, err);
    }
    if (!is_named) {
        return DR_OK;
    }
    if (!c->is_there && w->options->is_routine) { /* the first write creates it */
        json_t *facts =
            json_pack("{s:[o]}", "warnings",
                      dr_warning_json(DR_WARN_NOT_FOUND,
                                      json_sprintf("%s does not exist yet; check the name", ns)));
        w->fitting++;
        return dr_json_set(w->facts, name, facts, err);
    }
    struct dr_candidates names = {.wanted = name};
    for (char **other = w->names; *other != nullptr; other++) {
        dr_candidates_add(&names, *other);
    }
    return !c->is_there ? dr_fail(err, DR_NOT_FOUND, "%s: no such collection%s", ns,
                                  dr_candidates_text(&names))
                        : dr_fail(err, DR_REFUSED, "%s is %s and cannot be purged", ns,
                                  c->kind == MONGODB_VIEW ? "a view" : "a system collection");
}

static enum dr_code visit_all(struct selector *w, struct dr_err *err)
{
    const json_t *named = json_object_get(w->job, "collections");
    for (size_t i = 0; i < json_array_size(named); i++) {
        DR_TRY(visit(w, json_string_value(json_array_get(named, i)), true, err));
    }
    for (char **name = w->names; named == nullptr && *name != nullptr; name++) {
        DR_TRY(visit(w, *name, false, err));
    }
    if (w->fitting > 0) {
        return DR_OK;
    }
    if (w->misfit[0] == '\0') {
        return dr_fail(err, DR_REFUSED, "%s: no collection has the field %s; check the name",
                       w->database, dr_json_get_text(w->job, "tenant_field"));
    }
    const json_t *notes = json_object_get(json_object_get(w->facts, w->misfit), "notes");
    return dr_fail(err, DR_REFUSED, "the tenant's value cannot match in any collection; %s.%s: %s",
                   w->database, w->misfit, json_string_value(json_array_get(notes, 0)));
}

static enum dr_code fix_cutoff(struct selector *w, struct dr_err *err)
{
    DR_AUTO(document) bson_t reply = BSON_INITIALIZER;
    bson_iter_t it;
    DR_TRY(mongodb_ask(w->s, "isMaster", &reply, err));
    if (bson_iter_init_find(&it, &reply, "localTime")) {
        w->now_s = bson_iter_date_time(&it) / 1000;
    }
    w->is_secondary = mongodb_is_true(&reply, "secondary");
    DR_TRY(dr_age_of_job(w->job, w->arena, &w->age, err));
    if (w->age != nullptr) {
        dr_age_fix(w->age, dr_wall_now(), w->now_s * DR_SECOND_MS);
    }
    return DR_OK;
}

static enum dr_code list_names(struct selector *w, struct dr_err *err)
{
    bson_error_t e;
    mongoc_database_t *d = mongoc_client_get_database(w->s->client, w->database);
    w->names = mongoc_database_get_collection_names_with_opts(d, nullptr, &e);
    mongoc_database_destroy(d);
    if (w->names == nullptr) {
        return mongodb_fail(w->s, &e, nullptr, false, "list collections", err);
    }
    return w->names[0] != nullptr ||
                   (w->options->is_routine && json_object_get(w->job, "collections") != nullptr)
               ? DR_OK
               : dr_fail(err, DR_NOT_FOUND,
                         "mongodb: there is no database %s, or it has no collections", w->database);
}

enum dr_code mongodb_select(struct mongodb_store *s, const json_t *job,
                            const struct dr_survey *survey, json_t **out, struct dr_err *err)
{
    static enum dr_code (*const stages[])(struct selector *,
                                          struct dr_err *) = {fix_cutoff, list_names, visit_all};
    struct selector w = {.s = s,
                         .job = job,
                         .options = &survey->options,
                         .arena = survey->arena,
                         .database = dr_json_get_text(job, "database"),
                         .queries = json_object(),
                         .facts = json_object()};
    enum dr_code rc = DR_OK;
    for (size_t i = 0; rc == DR_OK && i < sizeof stages / sizeof stages[0]; i++) {
        rc = stages[i](&w, err);
    }
    *out = rc != DR_OK
               ? nullptr
               : json_pack("{s:O, s:O, s:O, s:I}", "queries", w.queries, "facts", w.facts, "job",
                           job, "now_ms", (json_int_t)(w.age == nullptr ? 0 : w.age->now));
    bson_strfreev(w.names);
    json_decref(w.queries);
    json_decref(w.facts);
    return rc == DR_OK && *out == nullptr ? dr_fail_text(err) : rc;
}

enum dr_code mongodb_selection_use(const struct mongodb_store *s, const json_t *selection,
                                   struct dr_arena *a, struct dr_collection *c, bson_t **query_out,
                                   struct dr_err *err)
{
    const json_t *query = json_object_get(json_object_get(selection, "queries"), s->coll.name);
    const json_t *facts = json_object_get(json_object_get(selection, "facts"), s->coll.name);
    DR_AUTO(free) char *text = dr_json_text_in_order(query);
    c->filter_text = text == nullptr ? nullptr : dr_arena_strdup(a, text);
    c->has_reference = json_object_get(facts, "chunks_of") != nullptr;
    return c->filter_text == nullptr ? dr_fail_text(err)
                                     : mongodb_filter_from_json(query, query_out, err);
}

bool mongodb_selection_describe(const json_t *selection, json_t *extra)
{
    return json_object_set_new(extra, "selection",
                               json_pack("{s:O, s:O}", "facts", json_object_get(selection, "facts"),
                                         "now_ms", json_object_get(selection, "now_ms"))) == 0;
}
