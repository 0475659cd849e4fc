/* SPDX-License-Identifier: Apache-2.0 */
/* Calls to Qdrant's HTTP API: the URL, the key, and what a failure means. One thread per client. */
#include "adapters/qdrant/client.h"

#include <assert.h>
#include <ctype.h>
#include <stdlib.h>
#include <string.h>

#include "adapters/qdrant/limits_private.h"
#include "base/build.h"
#include "base/mem.h"
#include "base/named.h"
#include "base/password.h"
#include "base/redact.h"
#include "base/text.h"
#include "base/url.h"
#include "net/http/http.h"

constexpr int64_t TIMEOUT_S = 120;
constexpr int TIMEOUT_S_MAX = 24 * 3600;
constexpr int DEFAULT_PORT = 6333;
constexpr int INT64_DIGITS = 19;

struct dr_qdrant {
    struct dr_http *http;
    char *base;          /* without the key, the options and a last slash */
    char *authorization; /* NULL: none */
    char *key, *key_variable, *ca_file;
    uint64_t timeout_s;
};

static enum dr_code read_option(struct dr_qdrant *q, struct dr_url_part value, struct dr_err *err)
{
    const struct dr_url_part name = dr_url_next(&value, '=');
    if (dr_url_part_is(name, "password_env") && value.len > 0) {
        return dr_url_decode(value, &q->key_variable, err);
    }
    if (dr_url_part_is(name, "ca_file") && value.len > 0) {
        return dr_url_decode(value, &q->ca_file, err);
    }
    char digits[8] = "";
    if (dr_url_part_is(name, "timeout") && value.len > 0 && value.len < sizeof digits) {
        memcpy(digits, value.at, value.len);
    }
    if (dr_parse_u64(digits, &q->timeout_s) && q->timeout_s > 0 && q->timeout_s <= TIMEOUT_S_MAX) {
        return DR_OK;
    }
    return dr_fail(err, DR_INPUT,
                   "Qdrant URL: the options are password_env=NAME for the API key, ca_file=PATH, "
                   "and timeout=SECONDS from 1 to %d",
                   TIMEOUT_S_MAX);
}

static enum dr_code choose_key(struct dr_qdrant *q, struct dr_err *err)
{
    DR_AUTO(secret) char *own = nullptr;
    DR_TRY(dr_password_read(q->key, &own, err));
    const char *key = q->key_variable != nullptr ? getenv(q->key_variable)
                      : own != nullptr           ? own
                                                 : getenv("QDRANT_API_KEY");
    if (key == nullptr || key[0] == '\0') {
        return q->key_variable == nullptr
                   ? DR_OK
                   : dr_fail(err, DR_INPUT,
                             "Qdrant URL: password_env names the environment variable %.64s, but "
                             "it is not set",
                             q->key_variable);
    }
    for (const char *at = key; *at != '\0'; at++) {
        if (iscntrl((unsigned char)*at)) {
            return dr_fail(err, DR_INPUT, "the API key has a line break or control character");
        }
    }
    dr_text_wipe(q->authorization);
    q->authorization = dr_asprintf("Bearer %s", key);
    return DR_OK;
}

static enum dr_code read_url(struct dr_qdrant *q, const char *text, struct dr_err *err)
{
    struct dr_url u = dr_url_split(text, true);
    struct dr_url_part host = {};
    uint32_t port = 0;
    if ((!dr_url_part_is(u.scheme, "http") && !dr_url_part_is(u.scheme, "https")) ||
        u.hosts.len == 0 || dr_url_address(u.hosts, &host, &port) != nullptr || host.len == 0 ||
        dr_url_has_stray_password(text)) {
        return dr_fail(err, DR_INPUT,
                       "write Qdrant's URL as http://HOST:6333 or https://HOST:6333");
    }
    while (u.path.len > 0 && u.path.at[u.path.len - 1] == '/') {
        u.path.len--;
    }
    /* Qdrant's own clients also take 6333 where the URL has no port. */
    struct dr_str base = {};
    dr_str_addf(&base, "%.*s://%.*s", (int)u.scheme.len, u.scheme.at, (int)u.hosts.len, u.hosts.at);
    if (port == 0) {
        dr_str_addf(&base, ":%d", DEFAULT_PORT);
    }
    if (u.path.len > 0) {
        dr_str_addf(&base, "/%.*s", (int)u.path.len, u.path.at);
    }
    q->base = dr_str_take(&base);
    DR_TRY(dr_url_decode(u.password.at != nullptr ? u.password : u.user, &q->key, err));
    while (u.options.len > 0) {
        DR_TRY(read_option(q, dr_url_next(&u.options, '&'), err));
    }
    return choose_key(q, err);
}

#ifdef DROVER_HTTP
static enum dr_code create_http(struct dr_qdrant *q, struct dr_err *err)
{
    const struct dr_http_config config = {.connections_per_host_max = DR_QDRANT_CALLS_MAX,
                                          .ca_file = q->ca_file};
    return dr_http_create(&config, &q->http, err);
}

static void destroy_http(struct dr_qdrant *q)
{
    dr_http_destroy(q->http);
    q->http = nullptr;
}

/* Each request's tag is the place for its answer. */
static enum dr_code exchange(struct dr_qdrant *q, const struct dr_http_request *requests,
                             size_t count, struct dr_err *err)
{
    enum dr_code rc = q->http == nullptr ? create_http(q, err) : DR_OK;
    for (size_t i = 0; rc == DR_OK && i < count; i++) {
        rc = dr_http_start(q->http, &requests[i], err);
    }
    while (rc == DR_OK && count > 0) {
        struct dr_http_answer answer = {};
        bool has_answer = false;
        rc = dr_http_wait(q->http, q->timeout_s * 1000, &answer, &has_answer, err);
        if (rc == DR_OK && has_answer) {
            *(struct dr_http_answer *)answer.tag = answer;
            count--;
        }
    }
    if (rc != DR_OK) { /* their answers must not be taken for those of later requests */
        destroy_http(q);
    }
    return rc;
}
#else
static enum dr_code create_http(struct dr_qdrant *q, struct dr_err *err)
{
    return dr_fail(err, DR_UNSUPPORTED, "%s", dr_build_advice("qdrant"));
}

static void destroy_http(struct dr_qdrant *q)
{
}

static enum dr_code exchange(struct dr_qdrant *q, const struct dr_http_request *requests,
                             size_t count, struct dr_err *err)
{
    return create_http(q, err);
}
#endif

static enum dr_code configure(struct dr_qdrant *q, const char *url, struct dr_err *err)
{
    DR_AUTO(secret) char *resolved = nullptr;
    DR_TRY(dr_named_resolve(url, &resolved, err));
    DR_TRY(read_url(q, resolved != nullptr ? resolved : url, err));
    return create_http(q, err);
}

enum dr_code dr_qdrant_open(const char *url, struct dr_qdrant **out, struct dr_err *err)
{
    struct dr_qdrant *q = dr_calloc(1, sizeof *q);
    *out = nullptr;
    q->timeout_s = TIMEOUT_S;
    enum dr_code rc = configure(q, url, err);
    if (rc != DR_OK) {
        dr_qdrant_close(q);
        return rc;
    }
    *out = q;
    return DR_OK;
}

void dr_qdrant_close(struct dr_qdrant *q)
{
    if (q != nullptr) {
        destroy_http(q);
        dr_free(q->base);
        dr_free(q->authorization);
        dr_free(q->key);
        dr_free(q->key_variable);
        dr_free(q->ca_file);
        dr_free(q);
    }
}

static enum dr_code code_of_status(uint32_t status, enum dr_code otherwise)
{
    static const struct {
        uint32_t status;
        enum dr_code code;
    } codes[] = {{400, DR_INPUT},     {401, DR_DENIED}, {403, DR_DENIED},
                 {404, DR_NOT_FOUND}, {409, DR_EXISTS}, {413, DR_INPUT},
                 {422, DR_INPUT},     {429, DR_BUSY},   {507, DR_FULL}};
    for (size_t i = 0; i < sizeof codes / sizeof codes[0]; i++) {
        if (codes[i].status == status) {
            return codes[i].code;
        }
    }
    return otherwise;
}

static enum dr_code explain_refusal(const struct dr_qdrant *q, const struct dr_http_answer *a,
                                    enum dr_code code, bool has_points, struct dr_err *err)
{
    const struct dr_json_span status =
        dr_json_scan_member(dr_json_scan_value(a->body, a->body_bytes), "status");
    const struct dr_json_span error = dr_json_scan_member(status, "error");
    DR_AUTO(json)
    json_t *text =
        error.at == nullptr ? nullptr : json_loadb(error.at, error.len, JSON_DECODE_ANY, nullptr);
    const char *advice = a->status == 401 && q->authorization == nullptr
                             ? "; set QDRANT_API_KEY, or add ?password_env=NAME to the URL"
                             : "";
    const char *message_text = json_is_string(text) ? json_string_value(text) : a->detail;
    (void)dr_fail(err, code, "%s answered %u: %.600s%s", q->base, a->status,
                  has_points && code == DR_INPUT ? dr_redact(message_text) : message_text, advice);
    return dr_password_note_login(dr_withhold(err, message_text, code));
}

static enum dr_code judge(const struct dr_qdrant *q, const struct dr_qdrant_call *call,
                          const struct dr_http_answer *a, struct dr_json_span *result_out,
                          struct dr_err *err)
{
    const enum dr_code open =
        call->is_write && a->failure != DR_HTTP_CONNECT ? DR_UNKNOWN : DR_UNREACHABLE;
    if (a->failure != DR_HTTP_NONE) {
        return dr_fail(err, open, "%s: %s", q->base, a->detail);
    }
    if (a->status < 200 || a->status > 299) {
        const bool has_points =
            call->is_write && call->path != nullptr && strstr(call->path, "/points") != nullptr;
        return explain_refusal(q, a, code_of_status(a->status, open), has_points, err);
    }
    const struct dr_json_span whole = dr_json_scan_value(a->body, a->body_bytes);
    if (whole.at == nullptr || whole.at[0] != '{') {
        return dr_fail(err, call->is_write ? DR_UNKNOWN : DR_UNSUPPORTED,
                       "%s does not answer like Qdrant's HTTP API", q->base);
    }
    const struct dr_json_span result = dr_json_scan_member(whole, "result");
    *result_out = result.at != nullptr ? result : whole;
    const struct dr_json_span status =
        call->is_write ? dr_json_scan_member(result, "status") : (struct dr_json_span){};
    if (status.at != nullptr && !dr_json_span_is(status, "\"completed\"")) {
        return dr_fail(err, DR_UNKNOWN, "%s has not completed a write: its status is %.*s", q->base,
                       (int)(status.len < 40 ? status.len : 40), status.at);
    }
    return DR_OK;
}

/* The request borrows `url`, which is filled here. */
static struct dr_http_request make_request(const struct dr_qdrant *q,
                                           const struct dr_qdrant_call *call, struct dr_str *url)
{
    dr_str_add(url, q->base);
    if (call->collection != nullptr) {
        dr_str_add(url, "/collections/");
        dr_str_add_percent(url, call->collection);
    }
    dr_str_add(url, call->path == nullptr ? "" : call->path);
    return (struct dr_http_request){
        .method = call->method,
        .url = dr_str_text(url),
        .authorization = q->authorization,
        .timeout_ms = q->timeout_s * 1000,
        .body = call->body,
        .body_bytes =
            call->body_bytes == 0 && call->body != nullptr ? strlen(call->body) : call->body_bytes,
        .content_type = "application/json",
        .answer_bytes_max = DR_QDRANT_ANSWER_BYTES_MAX,
    };
}

const char *qdrant_address(const struct dr_qdrant *q)
{
    return q->base;
}

enum dr_code qdrant_send_plainly(struct dr_qdrant *q, const struct dr_qdrant_call *calls,
                                 size_t count, struct dr_qdrant_answer *out, struct dr_err *err)
{
    struct dr_http_request request[DR_QDRANT_CALLS_MAX] = {};
    struct dr_http_answer answer[DR_QDRANT_CALLS_MAX] = {};
    struct dr_str url[DR_QDRANT_CALLS_MAX] = {};
    assert(count <= DR_QDRANT_CALLS_MAX);
    memset(out, 0, count * sizeof *out);
    DR_TRY(choose_key(q, err)); /* each request is a login */
    for (size_t i = 0; i < count; i++) {
        request[i] = make_request(q, &calls[i], &url[i]);
        request[i].tag = &answer[i];
    }
    enum dr_code rc = exchange(q, request, count, err);
    for (size_t i = 0; i < count; i++) {
        struct dr_json_span result = {};
        if (rc == DR_OK) {
            rc = judge(q, &calls[i], &answer[i], &result, err);
        }
        out[i] = (struct dr_qdrant_answer){answer[i].body, result, answer[i].status};
        dr_str_fini(&url[i]);
    }
    return rc;
}

enum dr_code dr_qdrant_send(struct dr_qdrant *q, const struct dr_qdrant_call *call,
                            struct dr_qdrant_answer *out, struct dr_err *err)
{
    return dr_qdrant_send_all(q, call, 1, out, err);
}

void dr_qdrant_answer_fini(struct dr_qdrant_answer *a)
{
    dr_free(a->text);
    *a = (struct dr_qdrant_answer){};
}

static bool is_huge_integer(struct dr_json_span word)
{
    size_t digits = 0;
    while (digits < word.len && isdigit((unsigned char)word.at[digits])) {
        digits++;
    }
    return digits == word.len &&
           (digits > INT64_DIGITS ||
            (digits == INT64_DIGITS && memcmp(word.at, "9223372036854775807", digits) > 0));
}

enum dr_code dr_qdrant_parse(struct dr_json_span text, json_t **out, struct dr_err *err)
{
    DR_AUTO(str) struct dr_str quoted = {};
    for (size_t at = 0; at < text.len;) {
        struct dr_json_span word = {text.at + at, 1};
        if (strchr("{}[],: \t\r\n", text.at[at]) == nullptr) {
            word = dr_json_scan_value(text.at + at, text.len - at);
        }
        if (word.at == nullptr) {
            break;
        }
        const char *quote = is_huge_integer(word) ? "\"" : "";
        dr_str_add(&quoted, quote);
        dr_str_addn(&quoted, word.at, word.len);
        dr_str_add(&quoted, quote);
        at += word.len;
    }
    json_error_t why;
    *out = json_loadb(dr_str_text(&quoted), quoted.len, JSON_DECODE_ANY | JSON_ALLOW_NUL, &why);
    return *out != nullptr ? DR_OK
                           : dr_fail(err, DR_CORRUPT, "malformed JSON at byte %d", why.position);
}

enum dr_code dr_qdrant_ask(struct dr_qdrant *q, const struct dr_qdrant_call *call,
                           json_t **result_out, struct dr_err *err)
{
    DR_AUTO(qdrant_answer) struct dr_qdrant_answer answer = {};
    *result_out = nullptr;
    DR_TRY(dr_qdrant_send(q, call, &answer, err));
    return dr_qdrant_parse(answer.result, result_out, err);
}
