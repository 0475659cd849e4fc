/* SPDX-License-Identifier: Apache-2.0 */
/* Requests to the server, and what their failures mean. */
#include "adapters/opensearch/opensearch_private.h"
#include "base/password.h"
#include "base/redact.h"

enum { ANSWER_BYTES_MAX = 128 * 1024 * 1024 }; /* a server takes documents of up to 100 MB */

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
        {403, DR_READONLY, "cluster_block_exception", "; lift the block in the index's settings"},
        {400, DR_BUSY, .type = "snapshot_in_progress_exception"},
        {400, .code = DR_INPUT},
        {401, DR_DENIED, NULL, "; check the login: USER@HOST?password_env=NAME, or auth=api_key"},
        {403, DR_DENIED, NULL, "; docs/guides/opensearch.md lists the privileges"},
        {404, DR_NOT_FOUND, .type = "index_not_found_exception"},
        {413, DR_INPUT, NULL, "; lower --batch-bytes"},
        {429, .code = DR_BUSY},
        {0}};
    error = dr_json_at(error, "root_cause/0") != NULL ? dr_json_at(error, "root_cause/0") : error;
    const char *type = dr_json_text_at(error, "type");
    const char *reason =
        json_is_string(error) ? json_string_value(error) : dr_json_text_at(error, "reason");
    const struct cause *c = causes;
    while (c->status != 0 &&
           (c->status != status || (c->type != NULL && strcmp(c->type, type) != 0))) {
        c++;
    }
    const enum dr_code open = status < 500 ? DR_UNSUPPORTED
                              : is_write   ? DR_UNKNOWN
                                           : DR_UNREACHABLE;
    return dr_password_note_login(dr_fail(
        s->err, c->status != 0 ? c->code : open, "the server answered %" PRIu32 " %s: %.500s%s",
        status, type, c->code == DR_INPUT ? dr_redact(reason) : reason, dr_or_empty(c->advice)));
}

enum dr_code search_send(struct search_store *s, struct search_request r)
{
    DR_AUTO(str) struct dr_str url = {0};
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
    dr_free((char *)s->answer.at);
    const enum dr_code rc = dr_service_run(s->service, request, &a, s->err);
    s->answer = (struct dr_json_span){a.body, a.body_bytes};
    DR_TRY(rc);
    const bool is_json = a.body != NULL && strspn(a.body, "{[") > 0;
    if (r.status_out != NULL && is_json) {
        *r.status_out = a.status;
    } else if (a.status / 100 != 2) { /* a proxy's answer has another form */
        const json_t *error = dr_json_at(search_parse(s, s->answer), "error");
        error = error != NULL ? error : search_json(s, "%s", a.detail);
        return search_fail(s, a.status, error, r.is_write);
    }
    FAIL_IF(!is_json, s, r.is_write ? DR_UNKNOWN : DR_UNSUPPORTED, "this is not a search server");
    return DR_OK;
}

enum dr_code search_ask(struct search_store *s, const char *route, const char *index,
                        const json_t *body, json_t **out)
{
    DR_AUTO(free) char *text = dr_json_text_in_order(body);
    const struct dr_json_span span = {text, strlen(dr_or_empty(text))};
    const bool is_write = dr_starts_with(route, "DELETE") || strcmp(route, "PUT /@") == 0;
    DR_TRY(search_send(s, (struct search_request){route, index, span, .is_write = is_write}));
    FAIL_IF(out != NULL && (*out = search_parse(s, s->answer)) == NULL, s, DR_UNSUPPORTED,
            "the server's answer is not valid JSON");
    return DR_OK;
}
