/* SPDX-License-Identifier: Apache-2.0 */
/* Sends a request to a daemon, again while the daemon restarts, and maps its response to a result
 * code. Main thread. */
#include "cli/remote/remote.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/backoff.h"
#include "base/build.h"
#include "base/text.h"
#include "cli/output/output.h"
#include "cli/remote/target.h"
#include "management/command_call.h"
#ifdef DROVER_HTTP
#include "engine/job/refusals.h"
#include "net/http/http.h"
#endif

#ifndef DROVER_HTTP
enum dr_code dr_cli_request(struct dr_cli *c, const struct dr_cli_request *request,
                            json_t **answer_out, struct dr_err *err)
{
    *answer_out = nullptr;
    return dr_fail(err, DR_UNSUPPORTED, "%s", dr_build_advice("http"));
}
#else

constexpr int64_t REQUEST_MS = 60 * 1000;
constexpr int64_t SLOW_REQUEST_MS = 6 * 3600 * 1000;
constexpr int64_t OUTAGE_S_DEFAULT = 5 * 60;
constexpr int64_t AGAIN_MS_MIN = 50;
constexpr int64_t AGAIN_MS_MAX = 1000;
constexpr int64_t WAIT_MS = 200;
constexpr size_t KEY_BYTES = 48;
constexpr size_t TIME_BYTES = 32;
constexpr size_t ANSWER_BYTES_MAX = 64 * 1024 * 1024;
constexpr int SHOWN_BYTES = 900;

/* One request, over all its attempts. */
struct exchange {
    struct dr_cli *c;
    const struct dr_cli_request *request;
    struct dr_cli_target *target; /* found anew for each attempt, as the daemon may restart */
    struct dr_http_request http;
    bool has_taken;   /* a part of the answer, so it cannot begin again */
    bool is_in_doubt; /* an attempt may have been carried out */
    bool may_pass;    /* the last failure is worth waiting out */
};

static bool take_piece(void *arg, const char *data, size_t bytes)
{
    struct exchange *x = arg;
    x->has_taken = true;
    return x->request->take(x->request->take_arg, data, bytes);
}

static enum dr_code wait_for(struct dr_cli *c, struct dr_http *h, struct dr_http_answer *answer,
                             struct dr_err *err)
{
    bool has = false;
    while (!has) { /* the request's own timeout ends it */
        if (dr_cli_is_stop_asked(c) && !dr_cli_keep_interrupt(c)) {
            return dr_fail(err, DR_STOPPED, "interrupted%s",
                           c->defers_interrupt
                               ? "; the daemon may do the work all the same: drover status"
                               : "");
        }
        DR_TRY(dr_http_wait(h, WAIT_MS, answer, &has, err));
    }
    return DR_OK;
}

static enum dr_code code_of(uint32_t status, const char *text)
{
    static const char state[] = "Bad request: ";
    switch (status) {
    case 400:
        return strncmp(text, state, sizeof state - 1) == 0 ? DR_REFUSED : DR_INPUT;
    case 401:
    case 403:
        return DR_DENIED;
    case 404:
        return DR_NOT_FOUND;
    case 405:
    case 501:
        return DR_UNSUPPORTED;
    case 408:
        return DR_UNKNOWN; /* it may still happen */
    case 409:
        return DR_EXISTS;
    case 413:
    case 415:
    case 422:
        return DR_INPUT;
    case 429:
    case 503:
        return DR_UNREACHABLE;
    default:
        return status >= 500 ? DR_UNKNOWN : DR_INPUT;
    }
}

/* The error text from either error format, or else the start of the body. */
static enum dr_code fail_answer(const struct dr_http_answer *a, const json_t *json,
                                struct dr_err *err)
{
    const json_t *error = json_object_get(json, "error");
    const char *text = dr_json_get_text(json_object_get(json, "status"), "error");
    if (text == nullptr) {
        text = dr_json_get_text(error, "message");
    }
    if (text == nullptr) {
        text = a->detail[0] != '\0' ? a->detail : "no reason was given";
    }
    (void)dr_fail(err, code_of(a->status, text), "%.*s", SHOWN_BYTES, text);
    dr_cited_add_json(&err->cited, json_object_get(error, "job_keys"));
    return err->code;
}

/* The code and the place of one of our own errors, which give the local command's exit code. */
static void adopt_failure(struct exchange *x, const json_t *json, const char *location,
                          struct dr_err *err)
{
    static const char *const error_sources[] = {DR_ERROR_SOURCE_NAMES};
    const char *name = dr_json_get_string(json_object_get(json, "error"), "code");
    enum dr_code code = DR_OK;
    (void)dr_code_parse(name, &code);
    if (code != DR_OK) {
        err->code = code;
    }
    for (size_t i = 0; i < sizeof error_sources / sizeof error_sources[0]; i++) {
        if (strcmp(location, error_sources[i]) == 0) {
            x->c->error_source = (enum dr_error_source)i;
        }
    }
    json_t *refusals = json_object_get(json_object_get(json, "error"), "refusals");
    if (x->c->refusals == nullptr && json_array_size(refusals) > 0) {
        x->c->refusals = json_incref(refusals);
        if (!dr_refusals_are_listed(refusals)) { /* the daemon's message repeats the list */
            dr_copy_text(err->msg, sizeof err->msg,
                         dr_json_get_string(json_array_get(refusals, 0), "message"));
        }
    }
    const bool is_state_away = x->c->error_source == DR_AT_DATA &&
                               (err->code == DR_UNREACHABLE || err->code == DR_UNKNOWN);
    const bool is_crowded = x->c->error_source == DR_AT_NOTHING && err->code == DR_BUSY;
    x->may_pass =
        x->request->is_repeatable && (is_state_away || is_crowded || err->code == DR_STOPPED);
    x->is_in_doubt |= is_state_away && err->code == DR_UNKNOWN;
    if (x->may_pass) {
        x->c->error_source = DR_AT_STORE;
    }
}

static enum dr_code fail_unanswered(struct exchange *x, const struct dr_http_answer *a,
                                    struct dr_err *err)
{
    if (a->failure == DR_HTTP_CONNECT) {
        x->may_pass = !a->is_untrusted;
        return dr_fail(err, DR_UNREACHABLE, "%s: %s; %s", x->http.url, a->detail,
                       a->is_untrusted ? "name its authority's file in $DROVER_CA_FILE"
                                       : "is drover serve running there? (--server URL)");
    }
    x->may_pass = x->request->is_repeatable && !x->has_taken;
    x->is_in_doubt = true;
    return dr_fail(err, DR_UNKNOWN, "%s: %s", x->http.url, a->detail);
}

static enum dr_code read_answer(struct exchange *x, const struct dr_http_answer *a,
                                const char *location, json_t **out, struct dr_err *err)
{
    struct dr_err unread = {};
    if (a->body != nullptr && dr_json_parse_upto("answer", a->body, a->body_bytes, ANSWER_BYTES_MAX,
                                                 out, &unread) != DR_OK) {
        *out = nullptr;
    }
    if (a->status == 200 || a->status == 202) {
        return json_is_object(*out) || x->request->take != nullptr
                   ? DR_OK
                   : dr_fail(err, DR_UNREACHABLE, "%s: this is not an answer from drover: %.100s",
                             x->http.url, a->detail);
    }
    const bool is_ours = json_is_object(json_object_get(*out, "error"));
    const bool is_catalog = json_is_object(json_object_get(*out, "status"));
    if (!x->c->has_commands && !is_ours && !is_catalog && a->status >= 502 && a->status <= 504) {
        x->may_pass = x->request->is_repeatable; /* a load balancer without a daemon */
        x->is_in_doubt |= a->status != 503;
        return dr_fail(err, DR_UNREACHABLE, "%s: HTTP status %u", x->http.url, a->status);
    }
    enum dr_code rc = fail_answer(a, *out, err);
    if (rc == DR_INPUT || rc == DR_REFUSED || rc == DR_NOT_FOUND || rc == DR_EXISTS) {
        x->c->error_source = DR_AT_NOTHING; /* the daemon itself is working */
    }
    if (is_ours && !is_catalog && location[0] != '\0') {
        adopt_failure(x, *out, location, err);
    }
    return err->code;
}

/* A request that was cut off has met a daemon, or its load balancer. One that got no HTTP at all,
 * such as http:// at a port with TLS, looks the same; only a second request tells them apart. */
static bool is_http_spoken(struct dr_http *h, const struct exchange *x)
{
    struct dr_err ignored = {};
    struct dr_http_answer answer = {};
    const int base_bytes = (int)(strlen(x->http.url) - strlen(x->request->path));
    DR_AUTO(free) char *url = dr_asprintf("%.*s/healthz", base_bytes, x->http.url);
    const struct dr_http_request probe = {.method = "GET", .url = url, .timeout_ms = AGAIN_MS_MAX};
    return dr_http_start(h, &probe, &ignored) == DR_OK &&
           wait_for(x->c, h, &answer, &ignored) == DR_OK &&
           (answer.failure == DR_HTTP_NONE || answer.failure == DR_HTTP_CONNECT);
}

/* The caller frees answer->body. */
static enum dr_code send_and_read(struct exchange *x, struct dr_http *h,
                                  struct dr_http_answer *answer, json_t **out, struct dr_err *err)
{
    struct dr_cli *c = x->c;
    DR_TRY(dr_http_start(h, &x->http, err));
    DR_TRY(wait_for(c, h, answer, err));
    if (answer->failure == DR_HTTP_NONE) {
        c->is_server_reached = true;
        c->has_commands = x->http.answer_headers[0].value[0] != '\0';
        return read_answer(x, answer, x->http.answer_headers[1].value, out, err);
    }
    const enum dr_code rc = fail_unanswered(x, answer, err);
    if (answer->failure == DR_HTTP_BROKEN && x->may_pass && !c->is_server_reached) {
        c->is_server_reached = is_http_spoken(h, x);
    }
    return rc;
}

static enum dr_code attempt(struct exchange *x, json_t **out, struct dr_err *err)
{
    struct dr_http *h = nullptr;
    struct dr_http_answer answer = {};
    struct dr_http_header headers[] = {
        {"Drover-Commands", ""}, {"Drover-Place", ""}, {nullptr, ""}};
    const struct dr_http_config config = {.connections_max = 1,
                                          .ca_file = getenv("DROVER_CA_FILE")};
    x->may_pass = false;
    x->c->error_source = DR_AT_NOTHING;
    DR_TRY(dr_cli_target_find(x->c, x->request->path, x->target, err));
    x->http.url = x->target->url;
    x->http.authorization = x->target->authorization;
    x->c->error_source = DR_AT_STORE;
    DR_TRY(dr_http_create(&config, &h, err));
    x->http.answer_headers = headers;
    const enum dr_code rc = send_and_read(x, h, &answer, out, err);
    x->http.answer_headers = nullptr;
    dr_free(answer.body);
    dr_http_destroy(h);
    return rc;
}

static enum dr_code attempt_patiently(struct exchange *x, json_t **out, struct dr_err *err)
{
    char longest[TIME_BYTES];
    struct dr_cli *c = x->c;
    enum dr_code rc = attempt(x, out, err);
    const uint64_t wait_s =
        dr_args_u64(c->args, "server-wait", c->is_server_reached ? OUTAGE_S_DEFAULT : 0);
    const uint64_t wait_ms = wait_s < UINT32_MAX ? wait_s * 1000 : UINT64_C(1000) * UINT32_MAX;
    const dr_mono_ms begin = dr_mono_now();
    if (x->may_pass && wait_ms > 0 && !c->is_interrupted) {
        dr_cli_say(c, "%sthe daemon is not available; waiting up to %s for it",
                   isatty(STDERR_FILENO) != 0 ? "\r\033[K" : "",
                   dr_human_ms(wait_ms, longest, sizeof longest));
    }
    for (uint64_t ms = AGAIN_MS_MIN;
         x->may_pass && !c->is_interrupted && (uint64_t)(dr_mono_now() - begin) < wait_ms;
         ms = ms < AGAIN_MS_MAX / 2 ? 2 * ms : AGAIN_MS_MAX) {
        (void)dr_wait_ms(ms, dr_cli_is_stop_asked, c);
        json_decref(*out);
        *out = nullptr;
        dr_err_clear(err);
        rc = attempt(x, out, err);
    }
    if (x->is_in_doubt && (x->may_pass || rc == DR_UNKNOWN) && strcmp(x->http.method, "GET") != 0 &&
        x->request->take == nullptr) {
        const struct dr_err last = *err;
        return dr_fail_from(err, DR_UNKNOWN, &last,
                            "%.*s; the outcome is not known, so check before you retry",
                            SHOWN_BYTES, last.msg);
    }
    return rc;
}

enum dr_code dr_cli_request(struct dr_cli *c, const struct dr_cli_request *request,
                            json_t **answer_out, struct dr_err *err)
{
    char own_key[KEY_BYTES];
    DR_AUTO(cli_target) struct dr_cli_target target = {};
    DR_AUTO(secret)
    char *text = request->body != nullptr ? dr_json_text_in_order(request->body) : nullptr;
    const char *key = dr_cli_idempotency_key(c);
    *answer_out = nullptr;
    c->error_source = DR_AT_STORE;
    (void)snprintf(own_key, sizeof own_key, "once-%016llx%016llx", (unsigned long long)dr_random(),
                   (unsigned long long)dr_random());
    if (request->body != nullptr && text == nullptr) {
        return dr_fail_text(err);
    }
    struct exchange x = {.c = c, .request = request, .target = &target};
    x.http = (struct dr_http_request){
        .method = request->method,
        .idempotency_key =
            key == nullptr && request->is_repeatable && text != nullptr ? own_key : key,
        .timeout_ms = request->is_slow ? SLOW_REQUEST_MS
                                       : REQUEST_MS + dr_args_u64(c->args, "timeout", 0) * 1000,
        .body = text,
        .body_bytes = text != nullptr ? strlen(text) : 0,
        .content_type = text != nullptr ? "application/json" : nullptr,
        .answer_bytes_max = ANSWER_BYTES_MAX,
        .is_once = true,
        .take = request->take != nullptr ? take_piece : nullptr,
        .tag = &x,
    };
    return attempt_patiently(&x, answer_out, err);
}
#endif

enum dr_code dr_cli_remote(struct dr_cli *c, const char *method, const char *path,
                           const json_t *body, json_t **result_out, struct dr_err *err)
{
    DR_AUTO(json) json_t *answer = nullptr;
    const struct dr_cli_request request = {
        .method = method, .path = path, .body = body, .is_repeatable = strcmp(method, "GET") == 0};
    *result_out = nullptr;
    DR_TRY(dr_cli_request(c, &request, &answer, err));
    *result_out = json_incref(json_object_get(answer, "result"));
    if (*result_out == nullptr) {
        return dr_fail(err, DR_UNREACHABLE, "%s: this is not an answer from drover", path);
    }
    return DR_OK;
}
