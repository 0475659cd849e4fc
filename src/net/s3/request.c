/* SPDX-License-Identifier: Apache-2.0 */
/* Signs and sends one request over a kept connection, and repeats it within its time limit. Any
 * thread. */
#include <openssl/evp.h>
#include <stdio.h>
#include <string.h>

#include "base/backoff.h"
#include "base/redact.h"
#include "net/s3/s3_private.h"

constexpr size_t XML_BYTES_MAX = 16 << 20; /* a page of 1,000 long, encoded keys has 4 MB */
/* then a new connection is more likely to help than waiting */
constexpr int64_t ATTEMPT_MS = 10000;
constexpr int64_t SLOWEST_BYTES_PER_MS = 100;

static const struct dr_backoff backoff = {.first_ms = 50, .max_ms = 2000};

struct call {
    struct dr_s3 *s3;
    const struct s3_request *request;
    dr_mono_ms deadline;
    int64_t attempt_ms;
    char sha256[96], md5[48]; /* header lines */
    char region[S3_REGION_BYTES];
    struct s3_credentials credentials;
};

void s3_query_add(struct dr_str *query, const char *name, const char *value)
{
    if (value != nullptr) {
        dr_str_addf(query, "%s%s=", query->len == 0 ? "" : "&", name);
        dr_str_add_percent(query, value);
    }
}

void s3_reply_fini(struct s3_reply *reply)
{
    dr_free(reply->http.body);
    dr_arena_destroy(reply->arena);
    *reply = (struct s3_reply){.error_code = "",
                               .headers = {[S3_ETAG] = {.name = "ETag"},
                                           [S3_CONTENT_RANGE] = {.name = "Content-Range"},
                                           [S3_BUCKET_REGION] = {.name = "x-amz-bucket-region"},
                                           [S3_DELETE_MARKER] = {.name = "x-amz-delete-marker"},
                                           [S3_VERSION_ID] = {.name = "x-amz-version-id"},
                                           [S3_UPLOAD_MARKER] = {.name = S3_UPLOAD_MARKER_HEADER}}};
}

static enum dr_code exchange_on_kept(struct dr_s3 *s3, const struct dr_http_request *request,
                                     struct dr_http_answer *answer_out, struct dr_err *err)
{
    pthread_mutex_lock(&s3->lock);
    struct dr_http *http = s3->idle_count > 0 ? s3->idle[--s3->idle_count] : nullptr;
    pthread_mutex_unlock(&s3->lock);
    if (http == nullptr) {
        DR_TRY(s3_http_create(s3, s3->endpoint == nullptr || !s3_is_loopback(s3->endpoint), &http,
                              err));
    }
    enum dr_code rc = dr_http_run(http, request, answer_out, err);
    pthread_mutex_lock(&s3->lock);
    if (rc == DR_OK && s3->idle_count < S3_IDLE_MAX) {
        s3->idle[s3->idle_count++] = http;
        http = nullptr;
    }
    pthread_mutex_unlock(&s3->lock);
    dr_http_destroy(http);
    return rc;
}

/* Content-MD5 is the only checksum that every server checks, and Object Lock requires it. */
static enum dr_code hash_body(struct call *c, struct dr_err *err)
{
    const struct s3_request *r = c->request;
    unsigned char sha256[32];
    unsigned char md5[16];
    if (!EVP_Digest(r->body, r->body_bytes, sha256, nullptr, EVP_sha256(), nullptr) ||
        !EVP_Q_digest(nullptr, "MD5", "-fips", r->body, r->body_bytes, md5, nullptr)) {
        return dr_fail(err, DR_UNSUPPORTED, "OpenSSL does not offer SHA-256 and MD5");
    }
    int len = snprintf(c->sha256, sizeof c->sha256, "x-amz-content-sha256: ");
    for (size_t i = 0; i < sizeof sha256; i++) {
        len += snprintf(c->sha256 + len, 3, "%02x", sha256[i]);
    }
    len = snprintf(c->md5, sizeof c->md5, "Content-MD5: ");
    (void)EVP_EncodeBlock((unsigned char *)c->md5 + len, md5, sizeof md5);
    return DR_OK;
}

static enum dr_code send_signed(struct call *c, struct s3_reply *reply, struct dr_err *err)
{
    const struct s3_request *r = c->request;
    char token[S3_TOKEN_BYTES + 32];
    (void)snprintf(token, sizeof token, "x-amz-security-token: %s", c->credentials.token);
    const char *headers[S3_LINES_MAX + S3_OWN_LINES_MAX] = {c->sha256};
    size_t count = 1;
    if (r->body != nullptr) {
        headers[count++] = c->md5;
    }
    if (c->credentials.token[0] != '\0') {
        headers[count++] = token;
    }
    for (size_t i = 0; r->lines != nullptr && r->lines->line[i] != nullptr; i++) {
        headers[count++] = r->lines->line[i];
    }
    for (size_t i = 0; r->encryption != nullptr && r->encryption->line[i] != nullptr; i++) {
        headers[count++] = r->encryption->line[i];
    }
    headers[count] = r->header;
    const char *type = r->root != nullptr && r->body_bytes > 0 ? "application/xml"
                       : r->lines != nullptr                   ? r->lines->content_type
                                                               : nullptr;
    type = r->body == nullptr ? nullptr : type == nullptr ? "application/octet-stream" : type;
    if (r->answer_lines != nullptr) {
        dr_str_clear(r->answer_lines);
    }

    DR_AUTO(str) struct dr_str url = {};
    if (r->is_for_server) {
        dr_str_addf(&url, "%s/", c->s3->endpoint);
    } else {
        s3_add_address(c->s3, c->region, r->name, &url);
    }
    if (r->query != nullptr && r->query->len > 0) {
        dr_str_addf(&url, "?%s", r->query->data);
    }
    int64_t left_ms = c->deadline - dr_mono_now();
    left_ms = left_ms > c->attempt_ms ? c->attempt_ms : left_ms;
    struct s3_signing signing = {.arena = dr_arena_create(1024),
                                 .credentials = &c->credentials,
                                 .region = c->region,
                                 .method = r->method,
                                 .url = url.data,
                                 .body_sha256 = strchr(c->sha256, ' ') + 1,
                                 .content_type = type,
                                 .lines = headers,
                                 .count = count + (r->header != nullptr)};
    const char *authorization = s3_sign(&signing);
    const struct dr_http_request request = {.authorization = authorization,
                                            .method = r->method,
                                            .url = url.data,
                                            .timeout_ms = left_ms < 1 ? 1 : (uint64_t)left_ms,
                                            .body = r->body,
                                            .body_bytes = r->body_bytes,
                                            .content_type = type,
                                            .answer_bytes_max = r->answer_bytes + XML_BYTES_MAX,
                                            .headers = headers,
                                            .answer_headers = reply->headers,
                                            .answer_lines = r->answer_lines};
    const enum dr_code rc = authorization == nullptr
                                ? dr_fail_nomem(err)
                                : exchange_on_kept(c->s3, &request, &reply->http, err);
    dr_arena_destroy(signing.arena);
    explicit_bzero(token, sizeof token);
    return rc;
}

static enum dr_code attempt(struct call *c, struct s3_reply *reply, enum s3_remedy *remedy_out,
                            struct dr_err *err)
{
    s3_reply_fini(reply);
    s3_copy_region(c->s3, c->region);
    enum dr_code rc = s3_credentials_get(c->s3, &c->deadline, &c->credentials, err);
    *remedy_out = rc == DR_UNREACHABLE ? S3_REPEAT : S3_GIVE_UP;
    DR_TRY(rc);
    DR_TRY(send_signed(c, reply, err));
    const bool is_data = c->request->answer_bytes > 0 && reply->http.status / 100 == 2;
    if (!is_data && reply->http.body != nullptr) {
        reply->arena = dr_arena_create(16384);
        reply->xml = s3_xml_parse(reply->arena, reply->http.body, reply->http.body_bytes);
        reply->error_code = s3_xml_text(reply->xml, "Code");
    }
    const char *version = reply->headers[S3_VERSION_ID].value;
    if (version[0] != '\0' && strcmp(version, "null") != 0) {
        c->s3->has_version_ids = true;
    }
    return s3_judge(c->request, reply, &c->credentials, remedy_out, err);
}

/* Takes over the region that an error names for the bucket. True if it is another one. */
static bool follow_region(struct call *c, const struct s3_reply *reply)
{
    const char *region = reply->headers[S3_BUCKET_REGION].value;
    if (region[0] == '\0') {
        region = s3_xml_text(reply->xml, "Region");
    }
    if ((reply->http.status / 100 != 3 && reply->http.status != 400) || !s3_is_region(region) ||
        strcmp(region, c->region) == 0) {
        return false;
    }
    pthread_mutex_lock(&c->s3->lock);
    dr_copy_text(c->s3->region, sizeof c->s3->region, region);
    pthread_mutex_unlock(&c->s3->lock);
    return true;
}

static enum dr_code repeat(struct call *c, struct s3_reply *reply, struct dr_err *err)
{
    bool has_moved = false;
    bool has_renewed = false;
    uint32_t failures = 0;
    for (;;) {
        enum s3_remedy remedy = S3_GIVE_UP;
        const enum dr_code rc = attempt(c, reply, &remedy, err);
        if (rc == DR_OK) {
            dr_err_clear(err);
            return DR_OK;
        }
        if (!has_moved && follow_region(c, reply)) {
            has_moved = true;
            continue;
        }
        if (!has_renewed && remedy == S3_RENEW_CREDENTIALS) {
            s3_credentials_reject(c->s3, &c->credentials);
            has_renewed = true;
            continue;
        }
        uint64_t pause_ms = dr_backoff_ms(&backoff, ++failures, dr_random());
        pause_ms = pause_ms < reply->http.retry_after_ms ? reply->http.retry_after_ms : pause_ms;
        if (remedy != S3_REPEAT || failures >= c->s3->attempts_max ||
            dr_mono_now() + (int64_t)pause_ms >= c->deadline) {
            return rc;
        }
        (void)dr_wait_ms(pause_ms, nullptr, nullptr);
    }
}

static enum dr_code check_request(const struct dr_s3 *s3, const struct s3_request *r,
                                  struct dr_err *err)
{
    /* An empty key would address the bucket itself. */
    const size_t key_bytes = r->name == nullptr ? 1 : strlen(s3->prefix) + strlen(r->name);
    if (key_bytes == 0 || key_bytes > DR_S3_KEY_BYTES_MAX) {
        return dr_fail(err, DR_INPUT, "a key must have 1 to %d bytes", DR_S3_KEY_BYTES_MAX);
    }
    /* A server or proxy may resolve these, and so address another object. */
    if (r->name != nullptr && s3_has_dot_part(r->name)) {
        return dr_fail(err, DR_INPUT, "a key cannot have \".\" or \"..\" between slashes");
    }
    return DR_OK;
}

enum dr_code s3_send(struct dr_s3 *s3, const struct s3_request *r, struct s3_reply *reply_out,
                     struct dr_err *err)
{
    const int64_t transfer_ms = (int64_t)((r->body_bytes + r->answer_bytes) / SLOWEST_BYTES_PER_MS);
    const int64_t limit_ms = r->limit_ms == 0 ? DR_S3_LIMIT_MS + transfer_ms : (int64_t)r->limit_ms;
    struct call c = {.s3 = s3,
                     .request = r,
                     .deadline = dr_mono_now() + limit_ms,
                     .attempt_ms = r->is_slow ? limit_ms : ATTEMPT_MS + transfer_ms};
    *reply_out = (struct s3_reply){.error_code = ""};
    enum dr_code rc = check_request(s3, r, err);
    if (rc == DR_OK && (rc = hash_body(&c, err)) == DR_OK) {
        rc = repeat(&c, reply_out, err);
    }
    if (r->encryption != nullptr && err != nullptr &&
        strcmp(reply_out->error_code, "AccessDenied") == 0) {
        rc = dr_fail_from(err, rc, err,
                          "%s; if the bucket's policy demands encryption, set %s to match it",
                          err->msg, r->encryption->variable);
    }
    if (rc != DR_OK) {
        char name[200];
        s3_printable(r->name == nullptr ? "" : r->name, name, sizeof name);
        dr_wrap(err, "cannot %s %.300s/%s", r->action, s3->url,
                s3->hides_names ? dr_redact(name) : name);
        (void)dr_withhold(err, s3->hides_names ? name : nullptr, rc);
    }
    explicit_bzero(&c.credentials, sizeof c.credentials);
    return rc;
}
