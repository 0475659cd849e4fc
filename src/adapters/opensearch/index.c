/* SPDX-License-Identifier: Apache-2.0 */
/* Reads an index's definition, and searches it. */
#include <strings.h>

#include "adapters/opensearch/opensearch_private.h"

constexpr int INDICES_MAX = 5000;
/* Since 9.2, Elasticsearch leaves vectors out of new indices' sources. OpenSearch sets bit 27. */
enum { VERSION_WITHOUT_VECTORS = 9035000, FIRST_OPENSEARCH_VERSION = 1 << 27 };

enum dr_code search_describe(struct search_store *s, const char *name, struct search_index *out)
{
    json_t *answer = nullptr;
    *out = (struct search_index){s, .name = "", .fields = search_json(s, "{}"), .shard = -1};
    DR_TRY(search_ask(s, "GET /@?flat_settings=true", name, nullptr, &answer));
    DR_TRY(search_check_shown(s, answer, "index.number_of_shards"));
    DR_JSON_MEMBERS (own, definition, answer) {
        out->name = strcmp(own, out->name) > 0 ? own : out->name;
    }
    const json_t *last = json_object_get(answer, out->name);
    out->has_siblings = json_object_size(answer) > 1;
    out->settings = dr_json_at(last, "settings");
    out->mappings = dr_json_at(last, "mappings");
    out->aliases = dr_json_at(last, "aliases");
    out->stream = dr_json_get_text(last, "data_stream");
    out->uuid = dr_json_text_at(out->settings, "index.uuid");
    out->shards = strtol(dr_json_text_at(out->settings, "index.number_of_shards"), nullptr, 10);
    search_add_field(out->fields, "", out->mappings, nullptr, false);
    FAIL_IF(out->uuid[0] == '\0' || out->shards <= 0, s,
            last == nullptr ? DR_NOT_FOUND : DR_UNSUPPORTED,
            "the server does not describe an index %s", name);
    return DR_OK;
}

enum dr_code search_list(struct search_store *s, const char *expression, json_t **out)
{
    const char *route =
        "GET /@/_settings/index.uuid%2Cindex.blocks.%2A%2Cindex.verified_before_close"
        "?expand_wildcards=open%2Cclosed&flat_settings=true";
    DR_TRY(search_ask(s, route, expression, nullptr, out));
    DR_TRY(search_check_listed(s, expression, *out));
    FAIL_IF(json_object_size(*out) > INDICES_MAX, s, DR_REFUSED,
            "%s has more than %d indices; name a part of them", expression, INDICES_MAX);
    DR_AUTO(free) char *sorted = dr_json_text(*out);
    *out = search_keep(s, json_loads(sorted, 0, nullptr));
    return DR_OK;
}

static bool leaves_out_vectors(const struct search_index *x)
{
    const char *given = dr_json_get_text(x->settings, "index.mapping.exclude_source_vectors");
    const long version = strtol(dr_json_text_at(x->settings, "index.version.created"), nullptr, 10);
    const bool is_usual = version >= VERSION_WITHOUT_VECTORS && version < FIRST_OPENSEARCH_VERSION;
    bool has_vectors = false;
    DR_JSON_MEMBERS (path, field, x->fields) {
        has_vectors |= search_has_type(field, "dense_vector sparse_vector rank_vectors");
    }
    return has_vectors && (given != nullptr ? strcmp(given, "true") == 0 : is_usual);
}

static const char *source_mode(const struct search_index *x)
{
    return dr_json_get_text_or(x->settings, "index.mapping.source.mode",
                               dr_json_text_at(x->mappings, "_source/mode"));
}

bool search_lacks_source(const struct search_index *x)
{
    return json_is_false(dr_json_at(x->mappings, "_source/enabled")) ||
           strcasecmp(source_mode(x), "disabled") == 0;
}

const char *search_loss(const struct search_index *x)
{
    const json_t *source = dr_json_at(x->mappings, "_source");
    const char *mode = source_mode(x);
    if (search_lacks_source(x)) {
        return DR_OPENSEARCH_NO_SOURCE;
    }
    if (dr_json_at(source, "includes/0") != nullptr ||
        dr_json_at(source, "excludes/0") != nullptr) {
        return "its mapping leaves fields out of _source";
    }
    if (strcasecmp(mode, "synthetic") == 0 ||
        search_is_on(x->settings, "index.derived_source.enabled") ||
        (mode[0] == '\0' &&
         dr_is_listed(dr_json_text_at(x->settings, "index.mode"), "time_series logsdb"))) {
        return "its _source is derived from the fields, and not stored";
    }
    if (leaves_out_vectors(x) || search_is_on(x->settings, "index.knn.derived_source.enabled")) {
        return "its vectors are not stored in _source, so their last digits may change";
    }
    const char *pipeline = dr_json_get_text_or(x->settings, "index.final_pipeline", "_none");
    return strcmp(pipeline, "_none") != 0 ? "its index.final_pipeline runs on every write"
                                          : nullptr;
}

json_t *search_view(const struct search_index *x, const char *expression)
{
    struct search_store *s = x->store;
    json_t *any = search_json(s, "[]");
    bool is_whole =
        dr_opensearch_names(expression, x->name) || dr_opensearch_names(expression, x->stream);
    DR_JSON_MEMBERS (name, alias, x->aliases) {
        const char *routing = dr_json_text_at(alias, "search_routing");
        json_t *all = search_json(s, "[]"), *routings = search_json(s, "[]");
        for (struct dr_url_part rest = {routing, strlen(routing)}; rest.len > 0;) {
            const struct dr_url_part one = dr_url_next(&rest, ',');
            (void)json_array_append_new(routings, json_stringn(one.at, one.len));
        }
        (void)json_array_append(all, dr_json_at(alias, "filter"));
        (void)json_array_append(all, routing[0] == '\0'
                                         ? nullptr
                                         : search_json(s, "{'terms': {'_routing': %j}}", routings));
        if (dr_opensearch_names(expression, name)) {
            is_whole |= json_array_size(all) == 0;
            (void)json_array_append(any, search_json(s, "{'bool': {'filter': %j}}", all));
        }
    }
    return is_whole                   ? search_json(s, "{'match_all': {}}")
           : json_array_size(any) > 0 ? search_json(s, "{'bool': {'should': %j}}", any)
                                      : nullptr;
}

int64_t search_page_size(const struct search_index *x, uint64_t wanted)
{
    const char *text = dr_json_get_text_or(x->settings, "index.max_result_window", "10000");
    return (int64_t)MIN(wanted, strtoull(text, nullptr, 10));
}

enum dr_code search_refresh(const struct search_index *x)
{
    json_t *answer = nullptr;
    const char *route =
        x->skips_closed ? "POST /@/_refresh?ignore_unavailable=true" : "POST /@/_refresh";
    DR_TRY(search_ask(x->store, route, x->name, nullptr, &answer));
    const json_t *failure = dr_json_at(answer, "_shards/failures/0");
    const uint32_t status = dr_json_has_text(failure, "status", "FORBIDDEN") ? 403 : 503;
    return failure == nullptr ? DR_OK
                              : search_fail(x->store, status, dr_json_at(failure, "reason"), false);
}

enum dr_code search_find(const struct search_index *x, json_t *request,
                         struct dr_json_span *hits_out)
{
    struct search_store *s = x->store;
    DR_AUTO(str) struct dr_str route = {};
    dr_str_add(&route, "POST /@/_search?allow_partial_search_results=false");
    if (x->skips_closed) {
        dr_str_add(&route, "&ignore_unavailable=true");
    }
    if (x->shard >= 0) {
        dr_str_addf(&route, "&preference=_shards%%3A%" PRId64, x->shard);
    }
    if (dr_json_has_text(x->settings, "index.replication.type", "SEGMENT")) { /* replicas lag */
        dr_str_add(&route, x->shard >= 0 ? "%7C_primary_first" : "&preference=_primary_first");
    }
    if (dr_json_at(x->settings, "index.search.default_pipeline") != nullptr) {
        dr_str_add(&route, "&search_pipeline=_none");
    }
    if (dr_json_get_flag(request, "_source") && leaves_out_vectors(x)) {
        (void)json_object_set(request, "_source", search_json(s, "{'exclude_vectors': false}"));
    }
    DR_TRY(request == nullptr ? dr_fail_text(s->err)
                              : search_ask(s, route.data, x->name, request, nullptr));
    const json_t *shards = search_parse(s, dr_json_scan_member(s->answer, "_shards"));
    FAIL_IF(!json_equal(dr_json_at(shards, "total"), dr_json_at(shards, "successful")) ||
                !dr_json_span_is(dr_json_scan_member(s->answer, "timed_out"), "false"),
            s, DR_UNREACHABLE, "a shard of %s did not answer", x->name);
    *hits_out = dr_json_scan_member(dr_json_scan_member(s->answer, "hits"), "hits");
    FAIL_IF(hits_out->at == nullptr, s, DR_UNSUPPORTED, "%s: a _source is not plain JSON", x->name);
    return DR_OK;
}

enum dr_code search_measure(const struct search_index *x, const json_t *query, const char *how,
                            const char *field, uint64_t *count_out, double *out)
{
    struct search_store *s = x->store;
    json_t *request = search_json(s, "{'size': 0, 'track_total_hits': true}");
    (void)json_object_set(request, "query", (json_t *)query);
    if (field != nullptr) {
        (void)json_object_set(request, "aggs",
                              search_json(s, "{'a': {%s: {'field': %s}}}", how, field));
    }
    DR_TRY(search_find(x, request, &(struct dr_json_span){}));
    const json_t *answer = search_parse(s, s->answer);
    const json_t *total = dr_json_at(answer, "hits/total/value");
    FAIL_IF(!json_is_integer(total), s, DR_UNSUPPORTED,
            "the server must have version 7.10 or later");
    *count_out = (uint64_t)json_integer_value(total);
    *out = json_number_value(dr_json_at(answer, "aggregations/a/value"));
    return DR_OK;
}

enum dr_code search_note_cold(struct search_store *s, const char *expression, json_t *notes)
{
    for (struct dr_url_part rest = {expression, strlen(expression)}; rest.len > 0;) {
        const struct dr_url_part part = dr_url_next(&rest, ',');
        const char *pattern = dr_arena_printf(s->arena, "%.*s", (int)part.len, part.at);
        const json_t *request = search_json(s, "{'filters': {'index_pattern': %s}}", pattern);
        json_t *answer = nullptr;
        DR_TRY(search_unless_lasting(
            s, search_ask(s, "GET /_cold/indices/_search", nullptr, request, &answer)));
        DR_JSON_EACH (entry, dr_json_at(answer, "indices")) {
            const char *name = dr_json_text_at(entry, "index");
            if (dr_opensearch_names(expression, name)) {
                (void)search_note(notes, name, DR_WARN_NOT_SEARCHED,
                                  "an index in cold storage cannot be searched");
            }
        }
    }
    return DR_OK;
}
