/* SPDX-License-Identifier: Apache-2.0 */
/* Processes a request: headers, authentication, limits, body, handler, answer, log line. All checks
 * that need no body are made before it is read. */
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "api/rest_private.h"
#include "base/cost.h"
#include "base/mem.h"
#include "base/yaml.h"
#include "data/literals.h"
#include "management/access/access.h"
#include "management/owner_token.h"

constexpr size_t CONNECTION_BYTES = 32 * 1024; /* libmicrohttpd's own limit, above ours */
constexpr size_t DISCARD_BYTES_MAX = 8 * 1024 * 1024;
constexpr size_t ALLOW_BYTES = 128;

/* --- what a call can ask -------------------------------------------------------------------------
 */

const char *dr_call_header(const struct dr_call *c, const char *key)
{
    return MHD_lookup_connection_value(c->connection, MHD_HEADER_KIND, key);
}

const char *dr_call_method(const struct dr_call *c)
{
    return c->is_head ? MHD_HTTP_METHOD_GET : c->method;
}

const char *dr_call_query(const struct dr_call *c, const char *key)
{
    return MHD_lookup_connection_value(c->connection, MHD_GET_ARGUMENT_KIND, key);
}

enum dr_code dr_call_query_i64(const struct dr_call *c, const char *key, int64_t min, int64_t max,
                               int64_t *out, struct dr_err *err)
{
    int64_t n = 0;
    const char *text = dr_call_query(c, key);
    if (text == nullptr) {
        return DR_OK;
    }
    if (!dr_parse_i64(text, &n) || n < min || n > max) {
        return dr_fail(err, DR_INPUT, "query.%s: must be a number from %lld to %lld", key,
                       (long long)min, (long long)max);
    }
    *out = n;
    return DR_OK;
}

static bool has_role(const struct dr_call *c, enum dr_api_role role)
{
    return role == DR_ROLE_ROWS    ? c->has_rows
           : role == DR_ROLE_HOLDS ? c->has_holds
                                   : c->role >= role;
}

enum dr_code dr_call_need(const struct dr_call *c, enum dr_api_role role, const char *what,
                          struct dr_err *err)
{
    if (has_role(c, role)) {
        return DR_OK;
    }
    if (role == DR_ROLE_ROWS && c->api->tokens == nullptr) {
        return dr_fail(err, DR_DENIED,
                       "%s reveals rows, which an anonymous daemon refuses; start it with "
                       "--allow-rows, or set \"allow_rows\" in the configuration",
                       what);
    }
    if (role > DR_ROLE_ADMIN) {
        return dr_fail(err, DR_DENIED,
                       "%s needs the role %s; write %s+%s for this token in the tokens file", what,
                       dr_role_name(role), dr_role_name(c->role), dr_role_name(role));
    }
    return dr_fail(err, DR_DENIED, "%s needs the role %s; this token has %s", what,
                   dr_role_name(role), dr_role_name(c->role));
}

/* --- checks before the body ----------------------------------------------------------------------
 */

static enum MHD_Result add_length(void *arg, enum MHD_ValueKind kind, const char *key,
                                  const char *value)
{
    size_t *bytes = arg;
    *bytes += strlen(key) + (value != nullptr ? strlen(value) : 0) + 4;
    return MHD_YES;
}

struct query_check {
    const struct dr_route *route;
    char unknown[API_FIELD_BYTES]; /* the first unknown one */
};

static enum MHD_Result check_parameter(void *arg, enum MHD_ValueKind kind, const char *key,
                                       const char *value)
{
    struct query_check *q = arg;
    for (const char *const *known = q->route->info.query; *known != nullptr; known++) {
        if (strcmp(*known, key) == 0) {
            return MHD_YES;
        }
    }
    dr_copy_text(q->unknown, sizeof q->unknown, key);
    return MHD_NO;
}

/* "api-key: TOKEN" as the catalog's clients send it, or "Authorization: Bearer TOKEN"; or NULL. */
static const char *given_token(const struct dr_call *c)
{
    static const char scheme[] = "Bearer ";
    const char *key = dr_call_header(c, "api-key");
    const char *header = dr_call_header(c, MHD_HTTP_HEADER_AUTHORIZATION);
    if (key != nullptr && key[0] != '\0') {
        return key;
    }
    bool is_bearer = header != nullptr && strncasecmp(header, scheme, sizeof scheme - 1) == 0;
    return is_bearer ? header + sizeof scheme - 1 : nullptr;
}

/* Checks the peer token. Without any tokens, every caller passes. */
static bool is_peer(struct dr_call *c)
{
    const char *expected = c->api->serve->peer_token;
    const char *token = given_token(c);
    bool is = expected != nullptr ? token != nullptr && dr_token_is(expected, token)
                                  : c->api->tokens == nullptr;
    if (is) {
        dr_copy_text(c->who, sizeof c->who, "peer");
    }
    return is;
}

/* Sets role and who; false when the token is missing or wrong. */
static bool authenticate(struct dr_call *c)
{
    char name[DR_NAME_BYTES / 2] = "";
    if (c->api->tokens == nullptr) {
        c->role = DR_ROLE_ADMIN; /* only loopback addresses are served like this */
        c->has_holds = true;
        c->has_rows = c->api->serve->allows_rows || c->api->serve->config->allows_rows;
        dr_copy_text(c->who, sizeof c->who, "api:loopback");
        return true;
    }
    const char *token = given_token(c);
    if (token == nullptr) {
        return false;
    }
    const struct dr_grant grant = dr_tokens_find(c->api->tokens, token, name, sizeof name);
    c->role = grant.role;
    c->has_rows = grant.has_rows;
    c->has_holds = grant.has_holds;
    (void)snprintf(c->who, sizeof c->who, "api:%s", name);
    return c->role != DR_ROLE_NONE;
}

bool dr_call_is_revoked(const struct dr_call *c)
{
    struct dr_call now = {.api = c->api, .connection = c->connection};
    (void)authenticate(&now);
    return now.role < c->role || (c->has_rows && !now.has_rows) || (c->has_holds && !now.has_holds);
}

static bool is_json_type(const char *type)
{
    static const char json[] = "application/json";
    size_t length = sizeof json - 1;
    return type != nullptr && strncasecmp(type, json, length) == 0 &&
           (type[length] == '\0' || type[length] == ';' || type[length] == ' ');
}

static size_t body_bytes_max(const struct dr_call *c)
{
    return c->route->body_bytes_max != 0 ? c->route->body_bytes_max : DR_API_BODY_BYTES_MAX;
}

static void fail_large(struct dr_call *c)
{
    char message[API_TEXT_BYTES];
    (void)snprintf(message, sizeof message,
                   "the body is larger than %zu MiB; send several requests",
                   body_bytes_max(c) >> 20);
    dr_call_fail(c, MHD_HTTP_CONTENT_TOO_LARGE, "TOO_LARGE", message);
}

/* True if the body is acceptable. Otherwise fails the call. */
static bool check_body_headers(struct dr_call *c)
{
    uint64_t bytes = 0;
    const char *length = dr_call_header(c, MHD_HTTP_HEADER_CONTENT_LENGTH);
    bool is_chunked = dr_call_header(c, MHD_HTTP_HEADER_TRANSFER_ENCODING) != nullptr;
    if (length != nullptr && !dr_parse_u64(length, &bytes)) {
        dr_call_fail(c, MHD_HTTP_BAD_REQUEST, "INPUT", "Content-Length is not a number");
        return false;
    }
    bool has_body = is_chunked || bytes > 0;
    if (length == nullptr && !is_chunked && c->route->body == BODY_MUST) {
        dr_call_fail(c, MHD_HTTP_LENGTH_REQUIRED, "LENGTH_REQUIRED",
                     "this request needs a JSON body and its Content-Length");
        return false;
    }
    if (bytes > body_bytes_max(c)) {
        fail_large(c);
        return false;
    }
    if (has_body && c->route->body == BODY_NONE) {
        dr_call_fail(c, MHD_HTTP_BAD_REQUEST, "INPUT", "this request takes no body");
        return false;
    }
    if (has_body && !is_json_type(dr_call_header(c, MHD_HTTP_HEADER_CONTENT_TYPE))) {
        dr_call_fail(c, MHD_HTTP_UNSUPPORTED_MEDIA_TYPE, "MEDIA_TYPE",
                     "the body must be JSON: send Content-Type: application/json");
        return false;
    }
    return true;
}

static bool check_query(struct dr_call *c)
{
    struct dr_err err = {};
    struct query_check q = {.route = c->route};
    if (c->route->is_catalog) {
        return true; /* Qdrant ignores unknown parameters */
    }
    (void)MHD_get_connection_values(c->connection, MHD_GET_ARGUMENT_KIND, check_parameter, &q);
    if (q.unknown[0] == '\0') {
        return true;
    }
    (void)dr_fail(&err, DR_INPUT, "query.%s: there is no such parameter", q.unknown);
    dr_call_fail_err(c, DR_INPUT, &err);
    return false;
}

static void fail_unauthorized(struct dr_call *c)
{
    dr_call_fail(c, MHD_HTTP_UNAUTHORIZED, "UNAUTHORIZED",
                 c->api->serve->owner_token == nullptr
                     ? "a valid token is needed: send Authorization: Bearer TOKEN"
                     : "a valid token is needed: send Authorization: Bearer TOKEN, or give "
                       "--token-file; it is in " DR_OWNER_TOKEN_FILE
                       " in the daemon's data folder");
}

/* The checks that do not need the body. False if an error response has been queued. */
static bool admit(struct dr_call *c, const char *path, enum MHD_Result *sent_out)
{
    char allow[ALLOW_BYTES];
    size_t header_bytes = 0;
    *sent_out = MHD_YES;
    (void)MHD_get_connection_values(c->connection, MHD_HEADER_KIND, add_length, &header_bytes);
    c->route = dr_route_find(c, path, allow, sizeof allow);
    bool is_open = c->route != nullptr && c->route->info.role == DR_ROLE_NONE;
    bool is_known = authenticate(c);
    const char *refusal = dr_page_refusal(c);
    const char *header = nullptr;
    const char *value = nullptr;
    if (header_bytes > DR_API_HEADER_BYTES_MAX) {
        dr_call_fail(c, MHD_HTTP_REQUEST_HEADER_FIELDS_TOO_LARGE, "HEADERS_TOO_LARGE",
                     "the headers are larger than 16 KiB");
    } else if (dr_call_is_for_foreign_host(c, path)) {
        dr_call_fail(c, MHD_HTTP_FORBIDDEN, "DENIED", API_FOREIGN_HOST);
    } else if (dr_page_answer(c, path)) {
        header = MHD_HTTP_HEADER_VARY;
        value = MHD_HTTP_HEADER_ACCEPT;
    } else if (refusal != nullptr) {
        dr_call_fail(c, MHD_HTTP_FORBIDDEN, "DENIED", refusal);
    } else if (c->route != nullptr && c->route->is_peer && !is_peer(c)) {
        dr_call_fail(c, MHD_HTTP_UNAUTHORIZED, "UNAUTHORIZED",
                     "this is for other peers: it needs the peer token (--peer-token-file)");
        header = MHD_HTTP_HEADER_WWW_AUTHENTICATE;
        value = "Bearer realm=\"drover-peer\"";
    } else if (!is_known && !is_open) {
        fail_unauthorized(c);
        header = MHD_HTTP_HEADER_WWW_AUTHENTICATE;
        value = "Bearer realm=\"drover\"";
    } else if (c->route == nullptr && dr_rest_refuse_missing(c, path)) {
        c->is_catalog = true;
    } else if (c->route == nullptr && allow[0] != '\0') {
        dr_call_fail(c, MHD_HTTP_METHOD_NOT_ALLOWED, "METHOD_NOT_ALLOWED",
                     "this path does not support this method");
        header = MHD_HTTP_HEADER_ALLOW;
        value = allow;
    } else if (c->route == nullptr) {
        dr_call_fail(c, MHD_HTTP_NOT_FOUND, "NOT_FOUND", "there is nothing at this path");
    } else if (!has_role(c, c->route->info.role)) {
        struct dr_err err = {};
        enum dr_code rc = dr_call_need(c, c->route->info.role, "this request", &err);
        dr_call_fail_err(c, rc, &err);
    } else if (c->route->is_catalog && c->api->serve->cluster == nullptr) {
        dr_rest_fail_absent(c);
    } else if (check_query(c) && check_body_headers(c)) {
        return true;
    }
    *sent_out = dr_call_send(c, header, value);
    return false;
}

/* --- body and handler ----------------------------------------------------------------------------
 */

/* Large bodies share a limit; false when this one goes over it. */
static bool count_large(struct dr_call *c, size_t bytes)
{
    if (c->route->body_bytes_max == 0 || c->is_crowded) {
        return true;
    }
    c->large_bytes += bytes;
    return atomic_fetch_add(&c->api->large_bytes, bytes) + bytes <= DR_API_LARGE_BYTES_MAX;
}

/* Take a piece of the body. A body that turns out too large is read on for a while, so that the
 * client gets to see the answer, but not kept. */
static enum MHD_Result take_body(struct dr_call *c, const char *data, size_t *bytes)
{
    if (c->is_answered) {
        *bytes = 0;
        return MHD_YES;
    }
    if (dr_mono_now() > c->body_until) {
        return MHD_NO;
    }
    c->is_crowded |= !count_large(c, *bytes);
    const bool fits = c->body.len + *bytes <= body_bytes_max(c);
    c->is_crowded = c->is_crowded || (fits && !dr_str_try_add(&c->body, data, *bytes));
    if (c->is_crowded || !fits) {
        c->discarded += *bytes;
        *bytes = 0;
        size_t patience = c->is_crowded ? body_bytes_max(c) : DISCARD_BYTES_MAX;
        return c->discarded > patience ? MHD_NO : MHD_YES;
    }
    *bytes = 0;
    return MHD_YES;
}

static enum dr_code parse_body(struct dr_call *c, struct dr_err *err)
{
    const char *path = c->route->info.path;
    if (c->route->is_catalog && (strstr(path, "{collection}/points") != nullptr ||
                                 strstr(path, "{collection}/route") != nullptr)) {
        c->has_sent_string_ids = dr_rest_respell_ids(&c->body, true);
    }
    if (c->body.len == 0) {
        return c->route->body == BODY_MUST
                   ? dr_fail(err, DR_INPUT, "body: is empty; expected a JSON object")
                   : DR_OK;
    }
    enum dr_code rc = dr_json_parse_saved("body", dr_str_text(&c->body), c->body.len,
                                          body_bytes_max(c), &c->json, err);
    dr_str_fini(&c->body); /* it may be large, and the work may take long */
    DR_TRY(rc);
    if (!json_is_object(c->json)) {
        return dr_fail(err, DR_INPUT, "body: must be a JSON object");
    }
    return DR_OK;
}

static enum dr_code run_route(struct dr_call *c, struct dr_err *err)
{
    if (dr_call_is_revoked(c)) {
        return dr_fail(err, DR_DENIED, "the token was revoked while the body was sent");
    }
    DR_TRY(parse_body(c, err));
    /* A body that is a job is checked after it has been parsed. */
    if (!c->route->is_catalog && !c->route->is_peer && c->route->run != dr_api_submit &&
        c->route->run != dr_api_submit_form) {
        DR_TRY(dr_access_check_body(DR_API_CALLER(c), c->route->info.name, c->json, err));
    }
    dr_call_record_literals(c);
    return c->route->run(c, err);
}

/* Only those who may write have a use for dense keys and points. Peers pass on what gRPC took. */
static bool is_affordable(const struct dr_call *c)
{
    enum dr_cost_factor factor = DR_COST_ORDINARY;
    if (c->route->is_peer) {
        factor = DR_COST_BINARY;
    } else if (c->route->body_bytes_max != 0 && has_role(c, DR_ROLE_OPERATE)) {
        factor = DR_COST_DENSE;
    }
    return dr_cost_of_json(c->body.data, c->body.len) <= dr_cost_limit(c->body.len, factor);
}

static enum MHD_Result answer(struct dr_call *c)
{
    struct dr_err err = {};
    if (c->is_crowded) {
        dr_call_fail(c, MHD_HTTP_SERVICE_UNAVAILABLE, "BUSY",
                     "too many large requests at the same time; try again later");
        return dr_call_send(c, nullptr, nullptr);
    }
    if (body_bytes_max(c) == DR_API_JOB_BYTES_MAX && c->body.len > DR_API_BODY_BYTES_MAX &&
        strstr(c->body.data, "\"keys\"") == nullptr) {
        dr_call_fail(c, MHD_HTTP_CONTENT_TOO_LARGE, "TOO_LARGE",
                     "the body is larger than 1 MiB, which only a job with \"keys\" may be");
        return dr_call_send(c, nullptr, nullptr);
    }
    if (c->discarded > 0) {
        fail_large(c);
        return dr_call_send(c, nullptr, nullptr);
    }
    if (!is_affordable(c)) {
        dr_call_fail(c, MHD_HTTP_CONTENT_TOO_LARGE, "TOO_LARGE",
                     "the body has too many values for its size; send several requests");
        return dr_call_send(c, nullptr, nullptr);
    }
    c->status = MHD_HTTP_OK;
    c->error_source = DR_AT_NOTHING;
    const enum dr_code rc = run_route(c, &err);
    dr_api_release_key(c);
    if (rc != DR_OK) {
        dr_call_fail_err(c, rc, &err);
    }
    dr_call_hide_literals(c);
    dr_literals_record(0);
    return dr_call_send(c, nullptr, nullptr);
}

static struct dr_call *begin_call(struct dr_api *api, struct MHD_Connection *connection,
                                  const char *method, const char *path)
{
    struct dr_call *c = dr_calloc(1, sizeof *c);
    c->api = api;
    c->connection = connection;
    c->begin_us = dr_mono_us();
    c->body_until = dr_mono_now() + (dr_mono_ms)DR_API_TIMEOUT_S * 1000;
    c->is_head = strcmp(method, MHD_HTTP_METHOD_HEAD) == 0;
    c->is_page_read = strcmp(method, "GET") == 0 && dr_call_header(c, API_PAGE_HEADER) != nullptr;
    dr_copy_text(c->method, sizeof c->method, method);
    dr_copy_text(c->path, sizeof c->path, path);
    return c;
}

static enum MHD_Result on_request(void *arg, struct MHD_Connection *connection, const char *path,
                                  const char *method, const char *version, const char *data,
                                  size_t *bytes, void **call)
{
    struct dr_call *c = *call;
    enum MHD_Result sent = MHD_YES;
    if (c == nullptr) {
        c = begin_call(arg, connection, method, path);
        *call = c;
        c->is_http_1_0 = strcmp(version, MHD_HTTP_VERSION_1_0) == 0;
        (void)admit(c, path, &sent);
        return sent;
    }
    if (*bytes > 0) {
        return take_body(c, data, bytes);
    }
    return c->is_answered ? MHD_YES : answer(c);
}

static void on_completed(void *arg, struct MHD_Connection *connection, void **call,
                         enum MHD_RequestTerminationCode how)
{
    DR_AUTO(free) struct dr_call *c = *call;
    if (c == nullptr) {
        return;
    }
    *call = nullptr;
    if (c->is_answered) {
        dr_api_count_request(c);
    }
    bool is_routine = c->is_page_read || (c->route != nullptr && c->route->is_peer);
    dr_log(c->api->serve->log, is_routine && c->status == MHD_HTTP_OK ? DR_LOG_DEBUG : DR_LOG_INFO,
           "request", "method=%s path=%s code=%u ms=%.1f who=%s end=%s", c->method, c->path,
           c->status, (double)(dr_mono_us() - c->begin_us) / 1000.0,
           c->who[0] != '\0' ? c->who : "-",
           how == MHD_REQUEST_TERMINATED_COMPLETED_OK ? "sent" : "cut");
    json_decref(c->json);
    json_decref(c->reply);
    json_decref(c->refusals);
    dr_str_fini(&c->body);
    dr_str_fini(&c->text);
    (void)atomic_fetch_sub(&c->api->large_bytes, c->large_bytes);
    dr_free(c->param);
    dr_free(c->param2);
}

/* --- starting and ending -------------------------------------------------------------------------
 */

static void on_connection(void *arg, struct MHD_Connection *connection, void **context,
                          enum MHD_ConnectionNotificationCode what)
{
    struct dr_api *api = arg;
    if (what == MHD_CONNECTION_NOTIFY_STARTED) {
        atomic_fetch_add(&api->connections, 1);
    } else {
        atomic_fetch_sub(&api->connections, 1);
    }
}

static void on_library_log(void *arg, const char *fmt, va_list list)
{
    char text[API_TEXT_BYTES];
    struct dr_api *api = arg;
    (void)vsnprintf(text, sizeof text, fmt, list);
    text[strcspn(text, "\r\n")] = '\0';
    dr_log(api->serve->log, DR_LOG_DEBUG, "http", "msg=%s", text);
}

/* Paths and parameters stay as they came: what is decoded, and where, is decided in routes.c. */
static size_t leave_escaped(void *arg, struct MHD_Connection *connection, char *text)
{
    return strlen(text);
}

static enum dr_code start_daemon(struct dr_api *api, int fd, struct dr_err *err)
{
    bool is_tls = api->serve->tls_cert != nullptr;
    struct MHD_OptionItem plain[] = {{MHD_OPTION_END, 0, nullptr}};
    struct MHD_OptionItem tls[] = {
        {MHD_OPTION_HTTPS_MEM_CERT, 0, (void *)api->serve->tls_cert},
        {MHD_OPTION_HTTPS_MEM_KEY, 0, (void *)api->serve->tls_key},
        {MHD_OPTION_HTTPS_PRIORITIES, 0, (void *)"NORMAL:-VERS-TLS1.0:-VERS-TLS1.1"},
        {MHD_OPTION_END, 0, nullptr},
    };
    api->daemon = MHD_start_daemon(
        MHD_USE_POLL_INTERNAL_THREAD | MHD_USE_THREAD_PER_CONNECTION | MHD_USE_ERROR_LOG |
            (is_tls ? (unsigned)MHD_USE_TLS : 0U),
        0, nullptr, nullptr, on_request, api, MHD_OPTION_EXTERNAL_LOGGER, on_library_log, api,
        MHD_OPTION_LISTEN_SOCKET, fd, MHD_OPTION_NOTIFY_COMPLETED, on_completed, nullptr,
        MHD_OPTION_UNESCAPE_CALLBACK, leave_escaped, nullptr, MHD_OPTION_CONNECTION_LIMIT,
        (unsigned)DR_API_CONNECTIONS_MAX, MHD_OPTION_CONNECTION_TIMEOUT, (unsigned)DR_API_TIMEOUT_S,
        MHD_OPTION_CONNECTION_MEMORY_LIMIT, (size_t)CONNECTION_BYTES, MHD_OPTION_STRICT_FOR_CLIENT,
        1, MHD_OPTION_NOTIFY_CONNECTION, on_connection, api, MHD_OPTION_ARRAY, is_tls ? tls : plain,
        MHD_OPTION_END);
    if (api->daemon == nullptr) {
        return dr_fail(err, DR_IO, "--listen %s: the HTTP server cannot be started%s",
                       api->serve->listen,
                       is_tls ? "; are --tls-cert and --tls-key a matching pair in PEM?" : "");
    }
    return DR_OK;
}

/* *fd_out is the listening socket, which is the daemon's once that runs. */
static enum dr_code start_servers(struct dr_api *api, int *fd_out, struct dr_err *err)
{
    const struct dr_serve *s = api->serve;
    if (s->tokens_path != nullptr) {
        DR_TRY(dr_tokens_load(s->tokens_path, &api->tokens, err));
    } else if (s->owner_token != nullptr) {
        api->tokens = dr_tokens_of_owner(s->owner_token);
    }
    DR_TRY(dr_listen_open(s, fd_out, &api->port, err));
    DR_TRY(start_daemon(api, *fd_out, err));
    return s->grpc_listen != nullptr ? dr_grpc_start(api, &api->grpc, err) : DR_OK;
}

enum dr_code dr_api_start(const struct dr_serve *s, struct dr_metrics *m, struct dr_api **out,
                          struct dr_err *err)
{
    int fd = -1;
    struct dr_api *api = dr_calloc(1, sizeof *api);
    dr_yaml_expect_requests();
    *out = nullptr;
    api->serve = s;
    api->metrics = m;
    api->started_at = dr_wall_now();
    (void)pthread_mutex_init(&api->ready.mutex, nullptr);
    (void)pthread_mutex_init(&api->scrape, nullptr);
    (void)pthread_mutex_init(&api->keys, nullptr);
    api->timeline = dr_timeline_create();
    api->maps = dr_step_maps_create();
    const enum dr_code rc = start_servers(api, &fd, err);
    if (rc != DR_OK) {
        if (fd >= 0 && api->daemon == nullptr) {
            (void)close(fd);
        }
        dr_api_stop(api);
        return rc;
    }
    *out = api;
    return DR_OK;
}

uint16_t dr_api_port(const struct dr_api *api)
{
    return api->port;
}

uint16_t dr_api_grpc_port(const struct dr_api *api)
{
    return dr_grpc_port(api->grpc);
}

void dr_api_stop(struct dr_api *api)
{
    if (api == nullptr) {
        return;
    }
    atomic_store(&api->is_stopping, true);
    dr_grpc_stop(api->grpc);
    if (api->daemon != nullptr) {
        MHD_stop_daemon(api->daemon); /* closes the listening socket as well */
    }
    dr_str_fini(&api->policy_metrics);
    dr_step_maps_destroy(api->maps);
    dr_timeline_destroy(api->timeline);
    dr_tokens_destroy(api->tokens);
    (void)pthread_mutex_destroy(&api->keys);
    (void)pthread_mutex_destroy(&api->scrape);
    (void)pthread_mutex_destroy(&api->ready.mutex);
    dr_free(api);
}
