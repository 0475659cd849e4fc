/* SPDX-License-Identifier: Apache-2.0 */
/* Writes the jobs that find or delete a person's documents, and finds the indices that a name of
 * the map has stood for. The search's thread. */
#include "adapters/opensearch/opensearch.h"
#include "base/set.h"
#include "engine/encryption/encryption.h"
#include "engine/operation/steer.h"
#include "jobs/subject_erase/walk/selection.h"
#include "store/description.h"

constexpr int TUPLES_MAX = 120; /* of up to eight clauses each, where a server allows 1,024 */
constexpr int JOINED_CLAUSES_MAX = 400;
constexpr int CLAUSES_PER_DOCUMENT = 3;

static json_t *condition(const struct dr_subject_selection *sel, uint32_t term, size_t from,
                         size_t upto)
{
    const struct dr_subject_term *t = &sel->lookup->term[term];
    json_t *values = json_array();
    for (size_t n = from; n < upto; n++) {
        dr_json_push(&values, json_string(dr_subject_text(sel, n, term)));
    }
    return json_pack("{s:{s:s, s:o, s:b}}", DR_OPENSEARCH_EQUALS, "field",
                     t->field != nullptr ? t->field : "_id", "values", values, "ignores_case",
                     t->ignores_case);
}

/* An id alone could be somebody else's, in another index or under another routing. */
static json_t *name_document(const char *key)
{
    DR_AUTO(json) json_t *parts = json_loads(dr_or_empty(key), JSON_ALLOW_NUL, nullptr);
    json_t *routing = json_array_get(parts, 2);
    return json_pack("{s:{s:[{s:{s:O}}, {s:{s:O}}], s:o}}", "bool", "filter", "term", "_id",
                     json_array_get(parts, 0), "term", "_index", json_array_get(parts, 1),
                     routing != nullptr ? "must" : "must_not",
                     routing != nullptr ? json_pack("{s:{s:O}}", "term", "_routing", routing)
                                        : json_pack("{s:{s:s}}", "exists", "field", "_routing"));
}

static json_t *select_job(const struct dr_subject_selection *sel)
{
    const uint32_t varying = sel->lookup != nullptr ? dr_subject_count_varying(sel->lookup) : 0;
    const size_t step = varying == 1 ? sel->upto - sel->from : 1;
    json_t *any = json_array(), *constant = json_array();
    for (size_t n = sel->from; n < sel->upto; n += step) {
        json_t *all =
            sel->lookup != nullptr ? json_array() : name_document(dr_subject_text(sel, n, 1));
        for (uint32_t i = 0; i < varying; i++) {
            dr_json_push(&all, condition(sel, i, n, n + step));
        }
        dr_json_push(&any, json_pack("{s:{s:o}}", "bool", "filter", all));
    }
    for (uint32_t i = varying; sel->lookup != nullptr && i < sel->lookup->term_count; i++) {
        dr_json_push(&constant, condition(sel, i, 0, 1));
    }
    return json_pack("{s:s+, s:s, s:{s:{s:o, s:i, s:o}}}", "kind", dr_url_engine(sel->place->url),
                     ".purge", "index", sel->place->table, "filter", "bool", "should", any,
                     "minimum_should_match", 1, "filter", constant);
}

/* At least as many as the server will count for a job's alternatives. */
static size_t count_clauses(const json_t *job)
{
    size_t count = 0;
    DR_JSON_EACH (tuple, dr_json_at(job, "filter/bool/should")) {
        const json_t *conditions = dr_json_at(tuple, "bool/filter");
        count += json_is_array(conditions) ? 0 : CLAUSES_PER_DOCUMENT;
        DR_JSON_EACH (one, conditions) {
            count += 1 + json_array_size(dr_json_at(one, DR_OPENSEARCH_EQUALS "/values"));
        }
    }
    return count;
}

static bool join_jobs(json_t *job, const json_t *other)
{
    const char *constant = "filter/bool/filter", *any = "filter/bool/should";
    return json_equal(dr_json_at(job, constant), dr_json_at(other, constant)) &&
           count_clauses(job) + count_clauses(other) <= JOINED_CLAUSES_MAX &&
           json_array_extend(dr_json_at(job, any), dr_json_at(other, any)) == 0;
}

static json_t *values_of(const struct dr_subject_probe *probe)
{
    DR_AUTO(str) struct dr_str text = {};
    json_t *values = probe->values != nullptr ? json_object() : json_null();
    DR_JSON_MEMBERS (folded, given, probe->values) {
        dr_json_put(&values, dr_or_empty(json_string_value(given)),
                    probe->is_id ? json_null() : json_string(dr_subject_fragment(folded, &text)));
    }
    return values;
}

/* Thousands of fields may be searched for the same values, which are then written once. */
static json_t *scan_job(const struct dr_subject_scan *scan)
{
    if (scan->probe_count == 0) {
        return dr_json_form("{'index': %s, 'filter': {'match_all': {}}}", scan->table);
    }
    json_t *groups = json_array();
    for (size_t i = 0; i < scan->probe_count; i++) {
        DR_AUTO(json) json_t *values = values_of(&scan->probe[i]);
        size_t n = 0;
        while (n < json_array_size(groups) &&
               !json_equal(json_object_get(json_array_get(groups, n), "values"), values)) {
            n++;
        }
        if (n == json_array_size(groups)) {
            dr_json_push(&groups, json_pack("{s:[], s:O, s:b}", "fields", "values", values,
                                            "needs_all", scan->needs_all));
        }
        (void)json_array_append_new(json_object_get(json_array_get(groups, n), "fields"),
                                    json_string(scan->probe[i].path));
    }
    return json_pack("{s:s, s:{s:{s:o}}}", "index", scan->table, "filter", DR_OPENSEARCH_CONTAINS,
                     "groups", groups);
}

struct aliases {
    struct dr_queue *queue;
    const char *url, *expression;
    struct dr_set *names;
};

/* Each purge has recorded the names of its indices, which may be gone by now. */
static enum dr_code add_purged(void *arg, const struct dr_op *op, struct dr_err *err)
{
    const struct aliases *a = arg;
    const struct dr_store_description *store = dr_store_describe(op->store_url);
    DR_AUTO(free) char *text = nullptr;
    if (store == nullptr || store->holds != dr_store_describe(a->url)->holds ||
        dr_encryption_request(a->queue, op->id, &text, &(struct dr_err){}) != DR_OK) {
        return DR_OK; /* the job of a final erasure is gone, and so is its archive */
    }
    DR_AUTO(json) json_t *job = json_loads(text, JSON_ALLOW_NUL, nullptr);
    DR_JSON_MEMBERS (index, planned, dr_json_at(job, "planned/indices")) {
        DR_JSON_MEMBERS (name, ignored, json_object_get(planned, "names")) {
            (void)dr_set_add_text(a->names,
                                  dr_opensearch_names(a->expression, name) ? index : nullptr);
        }
    }
    return DR_OK;
}

/* A restore into another server must work without this one, so a failure is no error. */
static enum dr_code find_aliases(struct dr_queue *q, const char *url, const char *name,
                                 struct dr_set *names, struct dr_err *err)
{
    DR_AUTO(json) json_t *job = dr_json_form("{'index': %s, 'filter': {'match_none': {}}}", name);
    DR_AUTO(json) json_t *extra = nullptr;
    DR_AUTO(free) char *spec = dr_json_text(job);
    DR_AUTO(survey) struct dr_survey *survey = nullptr;
    struct dr_store *store = nullptr;
    struct dr_err ignored = {};
    if (spec != nullptr && dr_store_open(url, &store, &ignored) == DR_OK &&
        dr_store_survey_spec(store, spec, &survey, &ignored) == DR_OK) {
        extra = json_loads(survey->extra, JSON_ALLOW_NUL, nullptr);
    }
    dr_store_close(store);
    DR_JSON_MEMBERS (own, value, json_object_get(extra, "names")) {
        (void)dr_set_add_text(names, own);
    }
    return dr_each_op(q, add_purged, &(struct aliases){q, url, name, names}, err);
}

/* A field without an exact form is searched by its words, and each document is compared again. */
const struct dr_store_subject dr_opensearch_subject = {
    .finds_by = {[DR_SUBJECT_BY_FIELDS] = true, [DR_SUBJECT_BY_KEY] = true},
    .key_field = "_id",
    .fields_member = "_source",
    .select_job = select_job,
    .scan_job = scan_job,
    .join_jobs = join_jobs,
    .tuples_max = TUPLES_MAX,
    .can_ignore_case = true,
    .has_outline = true,
    .has_collations = true,
    .has_local_keys = true,
    .find_aliases = find_aliases};
