/* SPDX-License-Identifier: Apache-2.0 */
/* Decides what a reply of S3 means, by its error code first and then by its status. Pure. */
#include <string.h>

#include "net/s3/s3_private.h"

struct meaning {
    const char *error_code; /* NULL: any */
    uint32_t status;        /* 0: any */
    enum dr_code code;
    enum s3_remedy remedy;
    const char *advice;
};

#define CHECK_KEYS "; check the credentials"
#define CHECK_REGION "; check AWS_REGION and AWS_ENDPOINT_URL"

static const struct meaning meanings[] = {
    {"NoSuchKey", 0, DR_NOT_FOUND, S3_GIVE_UP, ""},
    {"NoSuchVersion", 0, DR_NOT_FOUND, S3_GIVE_UP, ""},
    {"NoSuchBucket", 0, DR_INPUT, S3_GIVE_UP, "; create the bucket first"},
    {"NoSuchUpload", 0, DR_CONFLICT, S3_GIVE_UP, ""},
    {"ExpiredToken", 0, DR_DENIED, S3_RENEW_CREDENTIALS, "; renew the credentials"},
    {"TokenRefreshRequired", 0, DR_DENIED, S3_RENEW_CREDENTIALS, "; renew the credentials"},
    {"InvalidToken", 0, DR_DENIED, S3_RENEW_CREDENTIALS, CHECK_KEYS},
    {"InvalidTokenId", 0, DR_DENIED, S3_RENEW_CREDENTIALS, CHECK_KEYS},
    {"InvalidAccessKeyId", 0, DR_DENIED, S3_RENEW_CREDENTIALS, CHECK_KEYS},
    {"SignatureDoesNotMatch", 0, DR_DENIED, S3_RENEW_CREDENTIALS, CHECK_KEYS},
    {"RequestTimeTooSkewed", 0, DR_DENIED, S3_GIVE_UP, "; set this machine's clock"},
    {"AccessDenied", 0, DR_DENIED, S3_GIVE_UP,
     "; docs/operating/protecting-archives.md lists the permissions"},
    {"InvalidObjectState", 0, DR_REFUSED, S3_GIVE_UP, "; restore it from cold storage first"},
    {"AuthorizationHeaderMalformed", 0, DR_INPUT, S3_GIVE_UP, CHECK_REGION},
    {"PermanentRedirect", 0, DR_INPUT, S3_GIVE_UP, CHECK_REGION},
    {"NotImplemented", 0, DR_UNSUPPORTED, S3_GIVE_UP, ""},
    {"QuotaExceeded", 0, DR_FULL, S3_GIVE_UP, ""},
    {nullptr, 307, DR_UNREACHABLE, S3_REPEAT, CHECK_REGION},
    {nullptr, 401, DR_DENIED, S3_RENEW_CREDENTIALS, CHECK_KEYS},
    {nullptr, 403, DR_DENIED, S3_GIVE_UP, ""},
    {nullptr, 408, DR_UNREACHABLE, S3_REPEAT, ""},
    {nullptr, 412, DR_EXISTS, S3_GIVE_UP, ""},
    {nullptr, 429, DR_UNREACHABLE, S3_REPEAT, ""},
    {nullptr, 501, DR_UNSUPPORTED, S3_GIVE_UP, ""},
    {nullptr, 507, DR_FULL, S3_GIVE_UP, ""},
};

/* What Amazon's SDKs repeat, and uploads that were damaged on the way. */
bool s3_is_transient(const char *error_code)
{
    static const char *const codes[] = {"InternalError",
                                        "ServiceUnavailable",
                                        "SlowDown",
                                        "RequestTimeout",
                                        "RequestTimeoutException",
                                        "PriorRequestNotComplete",
                                        "TooManyRequestsException",
                                        "RequestLimitExceeded",
                                        "BandwidthLimitExceeded",
                                        "LimitExceededException",
                                        "ProvisionedThroughputExceededException",
                                        "TransactionInProgressException",
                                        "IDPCommunicationError",
                                        "OperationAborted",
                                        "ConditionalRequestConflict",
                                        "IncompleteBody",
                                        "BadDigest",
                                        "XAmzContentSHA256Mismatch"};
    for (size_t i = 0; i < sizeof codes / sizeof codes[0]; i++) {
        if (strcmp(codes[i], error_code) == 0) {
            return true;
        }
    }
    return strstr(error_code, "Throttl") != nullptr; /* Throttling, RequestThrottled and others */
}

static struct meaning find_meaning(const char *error_code, uint32_t status)
{
    if (s3_is_transient(error_code)) {
        return (struct meaning){.code = DR_UNREACHABLE, .remedy = S3_REPEAT, .advice = ""};
    }
    for (size_t i = 0; i < sizeof meanings / sizeof meanings[0]; i++) {
        const struct meaning *m = &meanings[i];
        if (m->error_code != nullptr ? strcmp(m->error_code, error_code) == 0
                                     : m->status == status) {
            return *m;
        }
    }
    const bool is_passing = status >= 500 || status / 100 == 2;
    return (struct meaning){.code = is_passing ? DR_UNREACHABLE : DR_INPUT,
                            .remedy = is_passing ? S3_REPEAT : S3_GIVE_UP,
                            .advice =
                                error_code[0] != '\0' || status >= 500
                                    ? ""
                                    : "; this is not an answer of S3, so check AWS_ENDPOINT_URL"};
}

char *s3_printable(const char *text, char *buf, size_t buf_bytes)
{
    dr_copy_text(buf, buf_bytes, text);
    for (char *at = buf; *at != '\0'; at++) {
        if (*at < ' ' || *at > '~') {
            *at = '?';
        }
    }
    return buf;
}

enum dr_code s3_fail_unanswered(const struct dr_http_answer *answer, struct dr_err *err)
{
    if (answer->is_untrusted) {
        return dr_fail(err, DR_INPUT, "%s; name a private authority in AWS_CA_BUNDLE",
                       answer->detail);
    }
    return dr_fail(err, DR_UNREACHABLE, "%s", answer->detail);
}

/* Some web servers answer 200 to everything, and that must not count as a stored object. */
static bool is_success(const struct s3_request *request, const struct s3_reply *reply)
{
    if (reply->http.status / 100 != 2 || s3_xml_is(reply->xml, "Error")) {
        return false;
    }
    if (request->root != nullptr) {
        return s3_xml_is(reply->xml, request->root);
    }
    return strcmp(request->method, "PUT") != 0 || request->is_setting ||
           reply->headers[S3_ETAG].value[0] != '\0';
}

static bool shows_secret(const char *text, const struct s3_credentials *c)
{
    return strstr(text, c->secret) != nullptr ||
           (c->token[0] != '\0' && strstr(text, c->token) != nullptr);
}

enum dr_code s3_judge(const struct s3_request *request, const struct s3_reply *reply,
                      const struct s3_credentials *credentials, enum s3_remedy *remedy_out,
                      struct dr_err *err)
{
    *remedy_out = S3_GIVE_UP;
    if (reply->http.failure != DR_HTTP_NONE) {
        *remedy_out = reply->http.is_untrusted ? S3_GIVE_UP : S3_REPEAT;
        return s3_fail_unanswered(&reply->http, err);
    }
    if (is_success(request, reply)) {
        return DR_OK;
    }
    if (request->root != nullptr && strcmp(request->root, "ListVersionsResult") == 0 &&
        s3_xml_is(reply->xml, "ListBucketResult")) {
        return dr_fail(
            err, DR_UNSUPPORTED,
            "this server does not list versions as S3 does; use a bucket without versioning");
    }
    char code[64];
    char message[400];
    const char *message_text = s3_xml_text(reply->xml, "Message");
    const struct meaning m = find_meaning(reply->error_code, reply->http.status);
    s3_printable(reply->error_code, code, sizeof code);
    s3_printable(shows_secret(message_text, credentials) ? "" : message_text, message,
                 sizeof message);
    *remedy_out = m.remedy;
    if (message[0] == '\0') {
        return dr_fail(err, m.code, "HTTP %u%s%s%s", reply->http.status, code[0] == '\0' ? "" : " ",
                       code, m.advice);
    }
    return dr_fail(err, m.code, "%s (%s)%s", code, message, m.advice);
}
