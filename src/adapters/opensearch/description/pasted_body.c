/* SPDX-License-Identifier: Apache-2.0 */
/* Takes the query out of a request body. A key is dropped only if it is known not to change which
 * documents match. Pure. */
#include "adapters/opensearch/description/pasted_private.h"
#include "data/decision.h"

/* They shape the answer, or say how the server does the work. */
static const char harmless_keys[] =
    "_source _source_includes _source_excludes sort aggs aggregations highlight fields "
    "script_fields stored_fields docvalue_fields version seq_no_primary_term track_total_hits "
    "track_scores explain profile stats suggest rescore indices_boost timeout conflicts "
    "pretty human format filter_path error_trace typed_keys rest_total_hits_as_int refresh "
    "request_cache scroll scroll_size slices wait_for_completion wait_for_active_shards "
    "wait_for_completion_timeout keep_alive keep_on_completion batched_reduce_size "
    "ccs_minimize_roundtrips ignore_unavailable allow_no_indices allow_partial_search_results";
static const char limiting_keys[] = "max_docs terminate_after";
static const char narrowing_keys[] =
    "from min_score slice collapse search_after knn retriever pit routing preference";

static enum dr_code fail_clause(struct dr_err *err)
{
    return dr_fail(err, DR_INPUT,
                   "expected one clause, as in {\"term\": {\"tenant\": 42}}, or "
                   "{\"match_all\": {}} for every document");
}

/* Whether a key that could narrow the selection has a value that does not. */
static bool is_neutral(const char *key, const json_t *value)
{
    const char *text = json_string_value(value);
    if (strcmp(key, "preference") == 0) {
        return text != nullptr && text[0] != '_'; /* "_shards:0" narrows */
    }
    const bool is_zero = json_is_integer(value) && json_integer_value(value) == 0;
    return strcmp(key, "from") == 0 && (is_zero || dr_is_same_text(text, "0"));
}

enum dr_code pasted_check_key(const struct pasted_reader *r, const char *key, const json_t *value)
{
    const bool is_size = strcmp(key, "size") == 0;
    if (dr_is_listed(key, harmless_keys) || is_neutral(key, value)) {
        return DR_OK;
    }
    /* In _delete_by_query, size is the old name of max_docs. */
    if (dr_is_listed(key, limiting_keys) || (is_size && r->is_delete)) {
        return dr_fail(r->err, DR_INPUT,
                       "the request's %s stops after some documents, but drover takes all that "
                       "match; remove it, and limit a purge with ‹max_items›",
                       key);
    }
    if (is_size) {
        dr_require_decision(
            r->warnings, DR_LOSS_SELECTS_MORE, "size-ignored", nullptr,
            "the request's size is only a page size, so all matching documents are deleted; "
            "set ‹max_items› for a limit");
        return DR_OK;
    }
    if (strcmp(key, "requests_per_second") == 0) {
        dr_warn(r->warnings, DR_WARN_REMARK,
                "the request's requests_per_second is ignored; set ‹rate› instead");
        return DR_OK;
    }
    if (dr_is_listed(key, narrowing_keys)) {
        return dr_fail(r->err, DR_INPUT,
                       "the request's %s narrows the selection in a way that drover cannot "
                       "follow; put the condition into the query instead",
                       key);
    }
    if (strcmp(key, "script") == 0) {
        return dr_fail(r->err, DR_INPUT,
                       "a request with a script changes documents, or decides which of them go; "
                       "give only a query for the documents that are meant");
    }
    return dr_fail(r->err, DR_INPUT,
                   "the request has the unknown key %.64s; remove it if it does not select "
                   "documents",
                   key);
}

/* A field that the request defines hides the index's field of that name. Patterns and searches in
 * all fields may use it without naming it. */
static enum dr_code check_runtime_fields(const json_t *fields, const json_t *query,
                                         struct dr_err *err)
{
    DR_AUTO(free) char *printed = dr_json_text(query);
    const char *text = dr_or_empty(printed);
    const bool may_use_any = strchr(text, '*') != nullptr ||
                             strstr(text, "query_string") != nullptr ||
                             strstr(text, "multi_match") != nullptr;
    DR_JSON_MEMBERS (name, ignored, fields) {
        if (may_use_any || strstr(text, name) != nullptr) {
            return dr_fail(err, DR_INPUT,
                           "the query may use %.64s from the request's runtime_mappings; select by "
                           "fields of the index, and remove runtime_mappings",
                           name);
        }
    }
    return DR_OK;
}

static bool is_body(const json_t *object)
{
    DR_JSON_MEMBERS (key, ignored, object) {
        if (dr_is_listed(key, "query post_filter size from runtime_mappings") ||
            dr_is_listed(key, harmless_keys) || dr_is_listed(key, limiting_keys)) {
            return true;
        }
    }
    return false;
}

static bool is_clause(const json_t *value)
{
    return json_object_size(value) == 1 && !is_body(value);
}

/* Returns the body's query and post_filter as one new clause, or NULL if either is malformed. */
static json_t *combine_clauses(const json_t *body)
{
    const json_t *query = json_object_get(body, "query");
    const json_t *post_filter = json_object_get(body, "post_filter");
    while (json_object_size(query) == 1 && json_object_get(query, "query") != nullptr) {
        query = json_object_get(query, "query");
    }
    if (!is_clause(query) || (post_filter != nullptr && !is_clause(post_filter))) {
        return nullptr;
    }
    if (post_filter == nullptr) {
        return json_deep_copy(query);
    }
    return dr_json_form("{'bool': {'filter': [%j, %j]}}", query, post_filter);
}

enum dr_code pasted_read_body(const struct pasted_reader *r, const json_t *body, json_t **out)
{
    if (json_object_get(body, "query") == nullptr) {
        return dr_fail(r->err, DR_INPUT,
                       "the request has no query; add one, as in "
                       "{\"query\": {\"term\": {\"tenant\": 42}}}");
    }
    DR_AUTO(json) json_t *query = combine_clauses(body);
    if (query == nullptr) {
        return fail_clause(r->err);
    }
    DR_JSON_MEMBERS (key, value, body) {
        if (strcmp(key, "runtime_mappings") == 0) {
            DR_TRY(check_runtime_fields(value, query, r->err));
        } else if (!dr_is_listed(key, "query post_filter")) {
            DR_TRY(pasted_check_key(r, key, value));
        }
    }
    *out = json_incref(query);
    return DR_OK;
}

enum dr_code pasted_read_object(const struct pasted_reader *r, const json_t *object, json_t **out)
{
    if (is_body(object)) {
        return pasted_read_body(r, object, out);
    }
    if (!is_clause(object)) {
        return fail_clause(r->err);
    }
    *out = json_deep_copy(object);
    return DR_OK;
}
