/* SPDX-License-Identifier: Apache-2.0 */
/* Finds credentials, and renews them before they expire. One thread renews while the others go on
 * with the old ones. No message shows what a source has sent. */
#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "base/backoff.h"
#include "base/instant.h"
#include "base/json.h"
#include "base/program.h"
#include "base/text.h"
#include "base/words.h"
#include "net/s3/s3_private.h"

constexpr int64_t RENEW_BEFORE_MS = 15 * 60 * 1000;
constexpr int64_t READ_AGAIN_MS = 60 * 1000; /* keys in files may be replaced */
constexpr int64_t RENEW_PAUSE_MS = 1000;
constexpr int64_t AWAIT_SLICE_MS = 50;
constexpr int64_t FETCH_MS_MAX = 10 * 1000;
constexpr int64_t EARLY_FETCH_MS_MAX = 3 * 1000;
/* The AWS CLI and botocore wait without limit, and the SDK for Go one minute. This is enough
 * for a person to sign in, and still ends a process that hangs. */
constexpr int64_t PROCESS_MS_MAX = 10 * 60 * 1000;
/* keys that do not expire are not worth a slow run every minute */
constexpr int PROCESS_REST_RATIO = 100;
constexpr size_t ANSWER_BYTES_MAX = 256 * 1024;

constexpr int TOKEN_ATTEMPTS = 3;
constexpr int64_t TOKEN_PAUSE_MS = 200;

struct search {
    struct dr_s3 *s3;
    struct s3_profile profile;
    dr_mono_ms deadline;
    struct s3_credentials *found; /* key_id is "" until a source has some */
    bool is_token_rejected;
};

/* Copies a value that will stand in a header. NULL is empty. */
static enum dr_code copy_secret(const char *value, const char *source, char *buf, size_t buf_bytes,
                                struct dr_err *err)
{
    value = value == nullptr ? "" : value + strspn(value, " \t\r\n");
    size_t len = 0;
    while ((unsigned char)value[len] >= ' ') {
        len++;
    }
    if (len >= buf_bytes || value[len + strspn(value + len, " \t\r\n")] != '\0') {
        return dr_fail(err, DR_DENIED, "%s must give one line of at most %zu bytes", source,
                       buf_bytes - 1);
    }
    while (len > 0 && value[len - 1] == ' ') {
        len--;
    }
    dr_copy_text(buf, len + 1, value);
    return DR_OK;
}

static enum dr_code load_secret(const char *path, const char *source, char *buf, size_t buf_bytes,
                                struct dr_err *err)
{
    char *text = nullptr;
    enum dr_code rc = dr_text_load(path, S3_FILE_BYTES_MAX, &text, err);
    if (rc != DR_OK) {
        dr_wrap(err, "%s", source);
        return rc == DR_NOMEM ? rc : DR_DENIED; /* never DR_NOT_FOUND, which is about objects */
    }
    rc = copy_secret(text, source, buf, buf_bytes, err);
    dr_text_wipe(text);
    return rc;
}

/* Reads the file that VARIABLE_FILE names, or else VARIABLE. */
static enum dr_code read_variable(const char *variable, char *buf, size_t buf_bytes,
                                  struct dr_err *err)
{
    char file_variable[64];
    (void)snprintf(file_variable, sizeof file_variable, "%s_FILE", variable);
    const char *path = s3_setting(nullptr, file_variable, nullptr);
    return path != nullptr
               ? load_secret(path, file_variable, buf, buf_bytes, err)
               : copy_secret(s3_setting(nullptr, variable, nullptr), variable, buf, buf_bytes, err);
}

static enum dr_code keep(struct s3_credentials *c, const char *source, const char *key_id,
                         const char *secret, const char *token, const char *expiration,
                         struct dr_err *err)
{
    DR_TRY(copy_secret(key_id, source, c->key_id, sizeof c->key_id, err));
    DR_TRY(copy_secret(secret, source, c->secret, sizeof c->secret, err));
    DR_TRY(copy_secret(token, source, c->token, sizeof c->token, err));
    if (c->key_id[0] == '\0' || c->secret[0] == '\0') {
        return dr_fail(err, DR_DENIED, "%s lacks the access key or the secret key", source);
    }
    if (expiration == nullptr || !dr_parse_instant(expiration, &c->expires_at)) {
        c->expires_at = 0;
    }
    return DR_OK;
}

static enum dr_code explain_status(struct search *s, const struct dr_http_answer *answer,
                                   struct dr_err *err)
{
    char code[64];
    const struct s3_xml *xml = s3_xml_parse(s->profile.arena, answer->body, answer->body_bytes);
    s3_printable(s3_xml_text(s3_xml_child(xml, "Error"), "Code"), code, sizeof code);
    const bool is_passing = answer->status >= 500 || answer->status == 429 ||
                            answer->status == 408 || s3_is_transient(code);
    s->is_token_rejected = strcmp(code, "InvalidIdentityToken") == 0;
    return dr_fail(err, is_passing ? DR_UNREACHABLE : DR_DENIED, "HTTP %u%s%s", answer->status,
                   code[0] == '\0' ? "" : " ", code);
}

/* Sets *body_out (dr_text_wipe) to the body of a successful answer. */
static enum dr_code fetch(struct search *s, const char *source, struct dr_http_request request,
                          bool may_use_proxy, char **body_out, struct dr_err *err)
{
    struct dr_http *http = nullptr;
    struct dr_http_answer answer = {};
    const int64_t left_ms = s->deadline - dr_mono_now();
    request.timeout_ms = left_ms < 1 ? 1 : (uint64_t)left_ms;
    request.answer_bytes_max = ANSWER_BYTES_MAX;
    enum dr_code rc = s3_http_create(s->s3, may_use_proxy, &http, err);
    if (rc != DR_OK || (rc = dr_http_run(http, &request, &answer, err)) != DR_OK) {
        goto out;
    }
    if (answer.failure != DR_HTTP_NONE) {
        rc = s3_fail_unanswered(&answer, err);
    } else if (answer.status != 200 || answer.body == nullptr) {
        rc = explain_status(s, &answer, err);
    } else {
        *body_out = answer.body;
        answer.body = nullptr;
    }
out:
    if (rc != DR_OK) {
        dr_wrap(err, "no credentials from %s", source);
    }
    dr_free(answer.body);
    dr_http_destroy(http);
    return rc;
}

static enum dr_code keep_json(struct search *s, const char *source, const char *text,
                              const char *token_key, struct dr_err *err)
{
    DR_AUTO(json) json_t *json = nullptr;
    struct dr_err unshown; /* it quotes the text */
    if (text == nullptr || dr_json_parse(source, text, strlen(text), &json, &unshown) != DR_OK) {
        return dr_fail(err, DR_UNREACHABLE, "the answer of %s is not JSON", source);
    }
    return keep(s->found, source, dr_json_get_text(json, "AccessKeyId"),
                dr_json_get_text(json, "SecretAccessKey"), dr_json_get_text(json, token_key),
                dr_json_get_text(json, "Expiration"), err);
}

static enum dr_code fetch_json(struct search *s, const char *source, struct dr_http_request request,
                               struct dr_err *err)
{
    DR_AUTO(secret) char *body = nullptr;
    DR_TRY(fetch(s, source, request, false, &body, err));
    return keep_json(s, source, body, "Token", err);
}

static enum dr_code from_variables(struct search *s, struct dr_err *err)
{
    struct s3_credentials *c = s->found;
    DR_TRY(read_variable("AWS_ACCESS_KEY_ID", c->key_id, sizeof c->key_id, err));
    DR_TRY(read_variable("AWS_SECRET_ACCESS_KEY", c->secret, sizeof c->secret, err));
    if (c->key_id[0] != '\0' && c->secret[0] == '\0') {
        return dr_fail(err, DR_DENIED, "set both AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY");
    }
    DR_TRY(read_variable("AWS_SECURITY_TOKEN", c->token, sizeof c->token, err));
    return c->token[0] != '\0' ? DR_OK
                               : read_variable("AWS_SESSION_TOKEN", c->token, sizeof c->token, err);
}

/* Passing over such a source would act under another identity than the user has chosen. */
static enum dr_code refuse_source(const struct search *s, const char *key, struct dr_err *err)
{
    if (s3_setting(&s->profile, nullptr, key) == nullptr) {
        return DR_OK;
    }
    return dr_fail(
        err, DR_DENIED,
        "the AWS profile \"%.100s\" uses %s, which drover does not support; use another "
        "profile with credential_process = aws configure export-credentials --profile %.100s",
        s->profile.name, key, s->profile.name);
}

static enum dr_code assume_role(struct search *s, const struct dr_str *form, struct dr_err *err)
{
    char region[S3_REGION_BYTES];
    char amazon[S3_AMAZON_URL_BYTES];
    char *body = nullptr;
    s3_copy_region(s->s3, region);
    struct dr_http_request request = {.method = "POST",
                                      .url = s->s3->sts_endpoint,
                                      .body = form->data,
                                      .body_bytes = form->len,
                                      .content_type = "application/x-www-form-urlencoded"};
    if (request.url == nullptr) {
        request.url = s3_amazon_sts(s->s3, region, amazon);
    }
    enum dr_code rc = fetch(s, "STS", request, !s3_is_loopback(request.url), &body, err);
    /* STS also rejects a good token when it cannot get the keys of the token's issuer. */
    for (uint64_t n = 1;
         rc == DR_DENIED && s->is_token_rejected && n < TOKEN_ATTEMPTS && n < s->s3->attempts_max &&
         dr_mono_now() + (int64_t)n * TOKEN_PAUSE_MS < s->deadline;
         n++) {
        (void)dr_wait_ms(n * TOKEN_PAUSE_MS, nullptr, nullptr);
        rc = fetch(s, "STS", request, !s3_is_loopback(request.url), &body, err);
    }
    DR_TRY(rc);
    const struct s3_xml *root = s3_xml_parse(s->profile.arena, body, strlen(body));
    const struct s3_xml *c =
        s3_xml_child(s3_xml_child(root, "AssumeRoleWithWebIdentityResult"), "Credentials");
    dr_text_wipe(body);
    return keep(s->found, "the answer of STS", s3_xml_text(c, "AccessKeyId"),
                s3_xml_text(c, "SecretAccessKey"), s3_xml_text(c, "SessionToken"),
                s3_xml_text(c, "Expiration"), err);
}

static enum dr_code from_web_identity(struct search *s, struct dr_err *err)
{
    static const char variable[] = "AWS_WEB_IDENTITY_TOKEN_FILE";
    const char *path = s3_setting(&s->profile, variable, "web_identity_token_file");
    const char *role = s3_setting(&s->profile, "AWS_ROLE_ARN", "role_arn");
    const char *session = s3_setting(&s->profile, "AWS_ROLE_SESSION_NAME", "role_session_name");
    if (path == nullptr) {
        return refuse_source(s, "role_arn", err);
    }
    if (s3_setting(&s->profile, nullptr, "web_identity_token_file") == nullptr) {
        DR_TRY(refuse_source(s, "source_profile", err));
        DR_TRY(refuse_source(s, "credential_source", err));
    }
    if (role == nullptr) {
        return dr_fail(err, DR_DENIED, "%s needs AWS_ROLE_ARN", variable);
    }
    char token[S3_TOKEN_BYTES];
    DR_TRY(load_secret(path, variable, token, sizeof token, err));
    struct dr_str form = {};
    s3_query_add(&form, "Action", "AssumeRoleWithWebIdentity");
    s3_query_add(&form, "RoleArn", role);
    s3_query_add(&form, "RoleSessionName", session == nullptr ? "drover" : session);
    s3_query_add(&form, "Version", "2011-06-15");
    s3_query_add(&form, "WebIdentityToken", token);
    enum dr_code rc = assume_role(s, &form, err);
    explicit_bzero(token, sizeof token);
    dr_text_wipe(form.data);
    return rc;
}

/* The keys and the token come from the same file. */
static enum dr_code read_keys(struct search *s, bool is_config, struct dr_err *err)
{
    const struct s3_profile *p = &s->profile;
    const char *key_id = s3_file_setting(p, is_config, "aws_access_key_id");
    const char *token = s3_file_setting(p, is_config, "aws_security_token");
    if (key_id == nullptr) {
        return DR_OK;
    }
    return keep(s->found, "the AWS profile", key_id,
                s3_file_setting(p, is_config, "aws_secret_access_key"),
                token != nullptr ? token : s3_file_setting(p, is_config, "aws_session_token"),
                nullptr, err);
}

static enum dr_code from_credentials_file(struct search *s, struct dr_err *err)
{
    DR_TRY(refuse_source(s, "sso_account_id", err));
    DR_TRY(refuse_source(s, "sso_role_name", err));
    return read_keys(s, false, err);
}

/* No request's time passes while the process runs. */
static enum dr_code run_process(struct dr_s3 *s3, const json_t *words, char **output_out,
                                struct dr_err *err)
{
    const dr_mono_ms start = dr_mono_now();
    if (s3->is_process_stopped) {
        return dr_fail(err, DR_STOPPED, "it is not run again, because drover is ending");
    }
    s3->is_process_running = true;
    const enum dr_code rc = dr_program_run(words, "", PROCESS_MS_MAX, output_out, err);
    s3->process_ms += dr_mono_now() - start;
    s3->is_process_running = false;
    s3->is_process_stopped = rc == DR_STOPPED;
    return rc;
}

/* A shell splits the line, as in Amazon's SDKs for Go and Java. */
static enum dr_code from_process(struct search *s, const char *command, struct dr_err *err)
{
    DR_AUTO(json) json_t *words = json_pack("[s, s, s]", "/bin/sh", "-c", command);
    DR_AUTO(secret) char *output = nullptr;
    const enum dr_code rc = run_process(s->s3, words, &output, err);
    if (rc != DR_OK) {
        dr_wrap(err, "credential_process of the AWS profile \"%.100s\"", s->profile.name);
        if (rc == DR_STOPPED) {
            return rc;
        }
        return rc == DR_BUSY ? DR_UNREACHABLE : DR_DENIED;
    }
    return keep_json(s, "credential_process", output, "SessionToken", err);
}

static enum dr_code from_config_file(struct search *s, struct dr_err *err)
{
    DR_TRY(refuse_source(s, "login_session", err));
    const char *command = s3_setting(&s->profile, nullptr, "credential_process");
    return command != nullptr ? from_process(s, command, err) : read_keys(s, true, err);
}

/* The token may travel in the clear only to this machine, or to the agent of ECS or EKS. */
static bool is_container_address(const char *url)
{
    static const char *const starts[] = {"https://", "http://169.254.170.2/",
                                         "http://169.254.170.23/", "http://[fd00:ec2::23]/"};
    for (size_t i = 0; i < sizeof starts / sizeof starts[0]; i++) {
        if (dr_starts_with(url, starts[i])) {
            return true;
        }
    }
    return s3_is_loopback(url);
}

static enum dr_code from_container(struct search *s, struct dr_err *err)
{
    const char *path = s3_setting(nullptr, "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI", nullptr);
    const char *url = s3_setting(nullptr, "AWS_CONTAINER_CREDENTIALS_FULL_URI", nullptr);
    if (path != nullptr) {
        url = dr_arena_printf(s->profile.arena, "http://169.254.170.2%s", path);
    }
    if (url == nullptr) {
        return DR_OK;
    }
    if (!is_container_address(url)) {
        return dr_fail(err, DR_DENIED,
                       "AWS_CONTAINER_CREDENTIALS_FULL_URI must use https, or name loopback or "
                       "the agent of ECS or EKS");
    }
    char token[S3_TOKEN_BYTES];
    enum dr_code rc = read_variable("AWS_CONTAINER_AUTHORIZATION_TOKEN", token, sizeof token, err);
    if (rc == DR_OK) {
        const struct dr_http_request request = {
            .method = "GET", .url = url, .authorization = token[0] == '\0' ? nullptr : token};
        rc = fetch_json(s, "the container's endpoint", request, err);
    }
    explicit_bzero(token, sizeof token);
    return rc;
}

/* Fetches one line of the instance metadata service. */
static enum dr_code fetch_line(struct search *s, const char *source, struct dr_http_request request,
                               char *buf, size_t buf_bytes, struct dr_err *err)
{
    DR_AUTO(secret) char *body = nullptr;
    DR_TRY(fetch(s, source, request, false, &body, err));
    return copy_secret(body, source, buf, buf_bytes, err);
}

/* IMDSv2. It has no default address here, so it is never asked by accident. */
static enum dr_code from_instance(struct search *s, struct dr_err *err)
{
    static const char source[] = "the instance metadata service";
    const char *disabled = s3_setting(nullptr, "AWS_EC2_METADATA_DISABLED", nullptr);
    const char *base = s3_setting(&s->profile, "AWS_EC2_METADATA_SERVICE_ENDPOINT",
                                  "ec2_metadata_service_endpoint");
    if (base == nullptr || (disabled != nullptr && strcasecmp(disabled, "true") == 0)) {
        return DR_OK;
    }
    struct dr_arena *arena = s->profile.arena;
    const int len = (int)strlen(base) - (base[strlen(base) - 1] == '/');
    char token[1024] = "X-aws-ec2-metadata-token: ";
    char role[256];
    const char *headers[] = {"X-aws-ec2-metadata-token-ttl-seconds: 60", nullptr};
    struct dr_http_request request = {.method = "PUT", .headers = headers, .body = ""};
    request.url = dr_arena_printf(arena, "%.*s/latest/api/token", len, base);
    DR_TRY(
        fetch_line(s, source, request, token + strlen(token), sizeof token - strlen(token), err));
    headers[0] = token;
    request = (struct dr_http_request){.method = "GET", .headers = headers};
    request.url =
        dr_arena_printf(arena, "%.*s/latest/meta-data/iam/security-credentials/", len, base);
    DR_TRY(fetch_line(s, source, request, role, sizeof role, err));
    request.url = dr_arena_printf(arena, "%s%s", request.url, role);
    return fetch_json(s, source, request, err);
}

static enum dr_code search(struct dr_s3 *s3, dr_mono_ms deadline, struct s3_credentials *out,
                           struct dr_err *err)
{
    static enum dr_code (*const sources[])(struct search *, struct dr_err *) = {
        from_variables,   from_web_identity, from_credentials_file,
        from_config_file, from_container,    from_instance};
    struct search s = {.s3 = s3, .deadline = deadline, .found = out};
    out->key_id[0] = '\0';
    out->expires_at = 0;
    enum dr_code rc = s3_profile_init(&s.profile, err) == DR_OK ? DR_OK : DR_DENIED;
    for (size_t i = 0; rc == DR_OK && out->key_id[0] == '\0'; i++) {
        rc = i < sizeof sources / sizeof sources[0]
                 ? sources[i](&s, err)
                 : dr_fail(err, DR_DENIED,
                           "there are no credentials; set AWS_ACCESS_KEY_ID and "
                           "AWS_SECRET_ACCESS_KEY, or see docs/operating/protecting-archives.md "
                           "for other ways");
    }
    s3_profile_fini(&s.profile);
    if (rc != DR_OK && err != nullptr) {
        err->code = rc;
    }
    return rc;
}

static int64_t least(int64_t a, int64_t b)
{
    return a < b ? a : b;
}

static void adopt(struct dr_s3 *s3, struct s3_credentials *fresh, int64_t process_ms)
{
    const dr_mono_ms now = dr_mono_now();
    /* If they seem to have expired already, this clock may be wrong: the server decides. */
    int64_t life_ms = fresh->expires_at - dr_wall_now();
    life_ms = life_ms < RENEW_PAUSE_MS ? RENEW_PAUSE_MS : life_ms;
    fresh->generation = s3->credentials.generation + 1;
    s3->credentials = *fresh;
    s3->valid_until = fresh->expires_at == 0 ? INT64_MAX : now + life_ms;
    s3->renew_at = fresh->expires_at == 0 ? now + READ_AGAIN_MS + PROCESS_REST_RATIO * process_ms
                                          : s3->valid_until - least(RENEW_BEFORE_MS, life_ms / 2);
}

/* Runs with the lock, and releases it meanwhile. While the old credentials are valid, a failure is
 * harmless, and most of the time is left to the request. */
static enum dr_code renew(struct dr_s3 *s3, dr_mono_ms deadline, struct s3_credentials *scratch,
                          struct dr_err *err)
{
    const dr_mono_ms start = dr_mono_now();
    const int64_t limit_ms = start < s3->valid_until
                                 ? least((deadline - start) / 2, EARLY_FETCH_MS_MAX)
                                 : least(deadline - start, FETCH_MS_MAX);
    const int64_t earlier_process_ms = s3->process_ms;
    s3->is_renewing = true;
    pthread_mutex_unlock(&s3->lock);
    const enum dr_code rc = search(s3, start + limit_ms, scratch, err);
    pthread_mutex_lock(&s3->lock);
    s3->is_renewing = false;
    pthread_cond_broadcast(&s3->renewed);
    if (rc == DR_OK) {
        adopt(s3, scratch, s3->process_ms - earlier_process_ms);
        return DR_OK;
    }
    const dr_mono_ms now = dr_mono_now();
    if (now >= s3->valid_until) {
        return rc;
    }
    s3->renew_at = now + least((s3->valid_until - now) / 4, READ_AGAIN_MS);
    dr_err_clear(err);
    return DR_OK;
}

/* Waits, with the lock, while another thread renews credentials that have expired. Moves *deadline
 * by the time in which that thread's process runs. */
static enum dr_code await_renewal(struct dr_s3 *s3, dr_mono_ms *deadline, struct dr_err *err)
{
    while (s3->is_renewing && dr_mono_now() >= s3->valid_until) {
        const dr_mono_ms start = dr_mono_now();
        const bool awaits_process = s3->is_process_running;
        if (start >= *deadline && !awaits_process) {
            return dr_fail(err, DR_UNREACHABLE, "new credentials did not arrive in time");
        }
        const struct timespec until = dr_mono_deadline(AWAIT_SLICE_MS);
        (void)pthread_cond_timedwait(&s3->renewed, &s3->lock, &until);
        if (awaits_process) {
            *deadline += dr_mono_now() - start;
        }
    }
    return DR_OK;
}

enum dr_code s3_credentials_get(struct dr_s3 *s3, dr_mono_ms *deadline, struct s3_credentials *out,
                                struct dr_err *err)
{
    pthread_mutex_lock(&s3->lock);
    enum dr_code rc = await_renewal(s3, deadline, err);
    if (!s3->is_renewing && dr_mono_now() >= s3->renew_at) {
        const int64_t earlier_process_ms = s3->process_ms;
        rc = renew(s3, *deadline, out, err);
        if (rc == DR_OK) { /* after a time-out, the request is not repeated */
            *deadline += s3->process_ms - earlier_process_ms;
        }
    }
    *out = s3->credentials;
    pthread_mutex_unlock(&s3->lock);
    return rc;
}

void s3_credentials_reject(struct dr_s3 *s3, const struct s3_credentials *rejected)
{
    pthread_mutex_lock(&s3->lock);
    if (s3->credentials.generation == rejected->generation) {
        s3->renew_at = s3->valid_until = 0;
    }
    pthread_mutex_unlock(&s3->lock);
}
