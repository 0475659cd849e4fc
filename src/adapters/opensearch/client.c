/* SPDX-License-Identifier: Apache-2.0 */
/* Requests to the server, and what their failures mean. */
#include "adapters/opensearch/opensearch_private.h"
#include "base/password.h"
#include "base/redact.h"

/* a server takes documents of up to 100 MB */
constexpr size_t ANSWER_BYTES_MAX = 128 * 1024 * 1024;

enum dr_code search_fail(struct search_store *s, uint32_t status, const json_t *error,
                         bool is_write)
{
    static const struct cause {
        uint32_t status;
        enum dr_code code;
        const char *type, *advice; /* either may be NULL */
    } causes[] = {
        {429, DR_FULL, "cluster_block_exception",
         "; a disk is nearly full. Free space, as with --drop-indices, and the block lifts itself"},
        {403, DR_READONLY, "cluster_block_exception",
         "; lift the block in the index's settings, or give the purge --lift-blocks"},
        {400, DR_INPUT, "index_closed_exception", "; open the index with POST /INDEX/_open"},
        {400, DR_BUSY, .type = "snapshot_in_progress_exception"},
        {400, .code = DR_INPUT},
        {401, DR_DENIED, nullptr,
         "; check the login: USER@HOST?password_env=NAME, or auth=api_key"},
        {403, DR_DENIED, nullptr, "; docs/guides/opensearch.md lists the privileges"},
        {404, DR_NOT_FOUND, .type = "index_not_found_exception"},
        {413, DR_INPUT, nullptr, "; lower --batch-bytes"},
        {429, .code = DR_BUSY},
        {}};
    error =
        dr_json_at(error, "root_cause/0") != nullptr ? dr_json_at(error, "root_cause/0") : error;
    const char *type = dr_json_text_at(error, "type");
    const char *reason =
        json_is_string(error) ? json_string_value(error) : dr_json_text_at(error, "reason");
    const struct cause *c = causes;
    while (c->status != 0 &&
           (c->status != status || (c->type != nullptr && strcmp(c->type, type) != 0))) {
        c++;
    }
    const enum dr_code open = status < 500 ? DR_UNSUPPORTED
                              : is_write   ? DR_UNKNOWN
                                           : DR_UNREACHABLE;
    const enum dr_code rc = dr_fail(
        s->err, c->status != 0 ? c->code : open, "the server answered %" PRIu32 " %s: %.500s%s",
        status, type, c->code == DR_INPUT ? dr_redact(reason) : reason, dr_or_empty(c->advice));
    return dr_password_note_login(dr_withhold(s->err, reason, rc));
}

enum dr_code search_unless_lasting(struct search_store *s, enum dr_code rc)
{
    return dr_code_retry(rc) == DR_RETRY_NEVER ? search_allow(s, rc, rc) : rc;
}

static bool has_json(const struct dr_http_answer *a)
{
    return a->body != nullptr && strspn(a->body, "{[") > 0;
}

/* Some servers report a missing route or parameter only in words, with a status that has other
 * meanings too. */
static bool says_api_is_missing(const struct dr_http_answer *a)
{
    static const struct {
        uint32_t status;
        const char *phrase;
    } signs[] = {
        {400, "no handler found for uri"},
        {400, "contains unrecognized parameter"},
        {400, "refresh policy is not supported"}, /* Amazon OpenSearch Serverless */
        {401, "' is not allowed"},                /* Amazon OpenSearch Service */
        {404, "exists but is not available"},     /* Elastic Serverless, before it used 410 */
    };
    for (size_t i = 0; i < sizeof signs / sizeof signs[0]; i++) {
        if (signs[i].status == a->status &&
            strstr(dr_or_empty(a->body), signs[i].phrase) != nullptr) {
            return true;
        }
    }
    return false;
}

/* A search server explains a missing index and a missing privilege in JSON. */
static bool means_missing_api(const struct search_store *s, const struct dr_http_answer *a)
{
    switch (a->status) {
    case 403: /* on the first request, it may be about the login */
        return a->body_bytes == 0 && s->has_accepted;
    case 404:
        return !has_json(a) || says_api_is_missing(a);
    case 405:
    case 410:
    case 501:
        return true;
    default:
        return says_api_is_missing(a);
    }
}

/* The route as manuals write it. A document's id and routing are left out. */
static const char *name_api(struct search_store *s, const char *route)
{
    const int before = (int)strcspn(route, "@");
    if (route[before] == '\0') {
        return route;
    }
    const char *after = route + before + 1;
    if (dr_starts_with(after, "/_create/")) {
        after = "/_create/ID";
    } else if (dr_starts_with(after, "/_doc/")) {
        after = "/_doc/ID";
    }
    return dr_arena_printf(s->arena, "%.*sINDEX%s", before, route, after);
}

/* Sets s->lacks_api. The answer is not quoted, because it may repeat a document's id. */
static enum dr_code fail_for_missing_api(struct search_store *s, const char *route, uint32_t status)
{
    s->lacks_api = true;
    return dr_fail(s->err, DR_UNSUPPORTED,
                   "drover needs %s, but this server does not offer it (status %" PRIu32
                   "); check the URL, and the APIs that the service or its proxy allows",
                   name_api(s, route), status);
}

static enum dr_code judge_answer(struct search_store *s, const struct search_request *r,
                                 const struct dr_http_answer *a)
{
    const bool has_succeeded = a->status / 100 == 2;
    if (means_missing_api(s, a)) {
        return fail_for_missing_api(s, r->route, a->status);
    }
    if (r->status_out != nullptr && has_json(a)) {
        *r->status_out = a->status;
    } else if (!has_succeeded) { /* a proxy's answer has another form */
        const json_t *error = dr_json_at(search_parse(s, s->answer), "error");
        error = error != nullptr ? error : search_json(s, "%s", a->detail);
        return search_fail(s, a->status, error, r->is_write);
    }
    FAIL_IF(!has_json(a), s, r->is_write ? DR_UNKNOWN : DR_UNSUPPORTED,
            "this is not a search server");
    s->has_accepted |= has_succeeded;
    return DR_OK;
}

enum dr_code search_send(struct search_store *s, struct search_request r)
{
    DR_AUTO(str) struct dr_str url = {};
    const char *path = strchr(r.route, ' ') + 1, *after = path + strcspn(path, "@");
    dr_str_addn(&url, path, (size_t)(after - path));
    dr_str_add_percent(&url, dr_or_empty(r.index));
    dr_str_add(&url, after + (*after == '@'));
    const struct dr_http_request request = {
        .method = dr_arena_printf(s->arena, "%.*s", (int)(path - 1 - r.route), r.route),
        .url = url.data,
        .body = r.body.at,
        .body_bytes = r.body.len,
        .content_type = "application/json",
        .answer_bytes_max = ANSWER_BYTES_MAX,
        .is_once = r.is_write};
    struct dr_http_answer a;
    s->lacks_api = false;
    dr_free((char *)s->answer.at);
    const enum dr_code rc = dr_service_run(s->service, request, &a, s->err);
    s->answer = (struct dr_json_span){a.body, a.body_bytes};
    DR_TRY(rc);
    return judge_answer(s, &r, &a);
}

enum dr_code search_ask(struct search_store *s, const char *route, const char *index,
                        const json_t *body, json_t **out)
{
    DR_AUTO(free) char *text = dr_json_text_in_order(body);
    const struct dr_json_span span = {text, strlen(dr_or_empty(text))};
    const bool is_write = dr_starts_with(route, "DELETE") || strcmp(route, "PUT /@") == 0;
    DR_TRY(search_send(s, (struct search_request){route, index, span, .is_write = is_write}));
    FAIL_IF(out != nullptr && (*out = search_parse(s, s->answer)) == nullptr, s, DR_UNSUPPORTED,
            "the server's answer is not valid JSON");
    return DR_OK;
}
