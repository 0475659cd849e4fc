/* SPDX-License-Identifier: Apache-2.0 */
/* Takes the query out of an HTTP request, and checks its endpoint, index and parameters. Pure. */
#include <strings.h>

#include "adapters/opensearch/description/pasted_private.h"
#include "base/url.h"
#include "data/decision.h"

/* Moves *url past its scheme and host, if it has them, which needs a decision. */
static enum dr_code skip_host(const struct pasted_reader *r, const char **url)
{
    const char *host = *url;
    if (dr_starts_with(host, "http://") || dr_starts_with(host, "https://")) {
        host = strchr(host, '/') + 2;
    }
    if (host == *url) {
        return DR_OK;
    }
    const size_t bytes = strcspn(host, "/?");
    if (memchr(host, '@', bytes) != nullptr) {
        return dr_fail(r->err, DR_INPUT, "remove the login from the request's URL");
    }
    dr_require_decision(
        r->warnings, DR_LOSS_AMBIGUOUS_INPUT, "other-host", nullptr,
        "the request's host is ignored; check that the plan names the same cluster");
    *url = host + bytes;
    return DR_OK;
}

static enum dr_code check_index(const struct pasted_reader *r, char *named)
{
    if (!dr_percent_decode(named)) {
        return dr_fail(r->err, DR_INPUT, "the request's index has an invalid %% escape");
    }
    if (r->index != nullptr && strcmp(named, r->index) != 0) {
        return dr_fail(r->err, DR_INPUT,
                       "the request is for %.200s, but the index is %.200s; name the same in both",
                       named, r->index);
    }
    return DR_OK;
}

/* `path` is [/][INDEX/]ENDPOINT[/], and is cut into pieces. Sets r->is_delete. */
static enum dr_code check_path(struct pasted_reader *r, const char *method, char *path)
{
    path += strspn(path, "/");
    const size_t bytes = strlen(path);
    if (bytes > 0 && path[bytes - 1] == '/') {
        path[bytes - 1] = '\0';
    }
    char *slash = strchr(path, '/');
    const char *endpoint = slash != nullptr ? slash + 1 : path;
    const bool has_method = strcasecmp(method, "GET") == 0 || strcasecmp(method, "POST") == 0;
    if (!has_method || !dr_is_listed(endpoint, "_search _async_search _count _delete_by_query")) {
        return dr_fail(r->err, DR_INPUT,
                       "expected GET or POST to INDEX/_search, _count or _delete_by_query, not "
                       "%.10s to %.100s",
                       method, endpoint);
    }
    r->is_delete = strcmp(endpoint, "_delete_by_query") == 0;
    if (slash == nullptr) {
        return DR_OK;
    }
    *slash = '\0';
    return check_index(r, path);
}

/* Adds NAME[=VALUE] to `parameters`, decoded as the server does. */
static enum dr_code add_parameter(struct dr_url_part pair, json_t *parameters, struct dr_err *err)
{
    DR_AUTO(free) char *name = dr_strndup(pair.at, pair.len);
    for (char *plus = strchr(name, '+'); plus != nullptr; plus = strchr(plus, '+')) {
        *plus = ' ';
    }
    char *value = name + strcspn(name, "=");
    if (*value == '=') {
        *value++ = '\0';
    }
    if (strpbrk(value, ";#") != nullptr || !dr_percent_decode(value)) {
        return dr_fail(err, DR_INPUT, "percent-encode each ;, # and %% in the parameter %.64s",
                       name);
    }
    if (json_object_get(parameters, name) != nullptr) {
        return dr_fail(err, DR_INPUT, "the request has the parameter %.64s twice", name);
    }
    return dr_json_set(parameters, name, json_string(value), err);
}

/* Fills `parameters` from the text after the question mark. */
static enum dr_code read_parameters(const struct pasted_reader *r, const char *text,
                                    json_t *parameters)
{
    for (struct dr_url_part rest = {text, strlen(text)}; rest.len > 0;) {
        const struct dr_url_part pair = dr_url_next(&rest, '&');
        DR_TRY(add_parameter(pair, parameters, r->err));
        if (json_object_size(parameters) > DR_JSON_KEYS_MAX) {
            return dr_fail(r->err, DR_INPUT, "the request has too many parameters");
        }
    }
    DR_JSON_MEMBERS (name, value, parameters) {
        if (strcmp(name, "q") != 0) {
            DR_TRY(pasted_check_key(r, name, value));
        }
    }
    return DR_OK;
}

/* Makes the parameter q the query of `body`. */
static enum dr_code add_query_string(const char *text, json_t *body, struct dr_err *err)
{
    json_t *query = nullptr;
    if (json_object_get(body, "query") != nullptr) {
        return dr_fail(err, DR_INPUT,
                       "the request has one query in ?q= and another in its body; keep one");
    }
    DR_TRY(pasted_read_search(text, true, &query, err));
    return dr_json_set(body, "query", query, err);
}

static enum dr_code parse_body(const char *text, json_t **out, struct dr_err *err)
{
    const bool is_empty = *pasted_skip_comments(text) == '\0';
    DR_TRY(pasted_parse_json(is_empty ? "{}" : text, out, err));
    if (!json_is_object(*out)) {
        return dr_fail(err, DR_INPUT, "the request's body is not a JSON object");
    }
    return DR_OK;
}

enum dr_code pasted_read_request(struct pasted_reader *r, const char *method, const char *url,
                                 const char *body, json_t **out)
{
    DR_AUTO(json) json_t *parameters = json_object();
    DR_AUTO(json) json_t *object = nullptr;
    DR_TRY(skip_host(r, &url));
    const size_t path_bytes = strcspn(url, "?");
    DR_AUTO(free) char *path = dr_strndup(url, path_bytes);
    DR_TRY(check_path(r, method, path));
    if (url[path_bytes] == '?') {
        DR_TRY(read_parameters(r, url + path_bytes + 1, parameters));
    }
    DR_TRY(parse_body(body, &object, r->err));
    const char *search = dr_json_get_text(parameters, "q");
    if (search != nullptr) {
        DR_TRY(add_query_string(search, object, r->err));
    }
    return pasted_read_body(r, object, out);
}
