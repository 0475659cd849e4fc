/* SPDX-License-Identifier: Apache-2.0 */
/* Signature Version 4. libcurl's own is not used: 7.88 signs wrongly when a header is empty or its
 * name continues another, and 8.14 when a query has unusual characters. Any thread. */
#include <ctype.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/hex.h"
#include "net/s3/s3_private.h"

constexpr size_t DIGEST_BYTES = 32;

/* "name:value", with the name in lower case and single spaces in the value. */
static char *make_canonical(struct dr_arena *arena, const char *line)
{
    const size_t name_bytes = strcspn(line, ":;");
    char *out = dr_arena_strdup(arena, line);
    size_t len = 0;
    for (; len < name_bytes; len++) {
        out[len] = (char)tolower((unsigned char)line[len]);
    }
    out[len++] = ':';
    for (const char *at = line + len; *(at += strspn(at, " \t")) != '\0';) {
        const size_t word = strcspn(at, " \t");
        if (len > name_bytes + 1) {
            out[len++] = ' ';
        }
        memcpy(out + len, at, word);
        len += word;
        at += word;
    }
    out[len] = '\0';
    return out;
}

static int compare_names(const void *a, const void *b)
{
    const char *x = *(const char *const *)a, *y = *(const char *const *)b;
    const size_t x_bytes = strcspn(x, ":"), y_bytes = strcspn(y, ":");
    const int order = memcmp(x, y, x_bytes < y_bytes ? x_bytes : y_bytes);
    return order != 0 ? order : (x_bytes > y_bytes) - (x_bytes < y_bytes);
}

/* Adds the hash of the canonical request to `out`, and the signed names to `names`. */
static bool add_request_hash(const struct s3_signing *s, struct dr_str *names, struct dr_str *out)
{
    const char *lines[S3_LINES_MAX + S3_OWN_LINES_MAX] = {};
    const char *path = strchr(strstr(s->url, "://") + strlen("://"), '/');
    const int path_bytes = (int)strcspn(path, "?");
    DR_AUTO(str) struct dr_str text = {};
    unsigned char digest[DIGEST_BYTES] = {};
    for (size_t i = 0; i < s->count; i++) {
        lines[i] = make_canonical(s->arena, s->lines[i]);
    }
    size_t count = s->count;
    if (s->content_type != nullptr && s->content_type[0] != '\0') { /* an empty one is not sent */
        const char *line = dr_arena_printf(s->arena, "Content-Type: %s", s->content_type);
        lines[count++] = make_canonical(s->arena, line);
    }
    qsort(lines, count, sizeof *lines, compare_names);
    dr_str_addf(&text, "%s\n", s->method);
    for (int i = 0; i < path_bytes; i++) { /* other services than S3 encode the path twice */
        dr_str_addc(&text, path[i]);
        dr_str_add(&text, path[i] == '%' && s->service != nullptr ? "25" : "");
    }
    dr_str_addf(&text, "\n%s\n", path + path_bytes + (path[path_bytes] == '?'));
    for (size_t i = 0; i < count; i++) {
        dr_str_addf(&text, "%s\n", lines[i]);
        dr_str_addf(names, "%s%.*s", i == 0 ? "" : ";", (int)strcspn(lines[i], ":"), lines[i]);
    }
    dr_str_addf(&text, "\n%s\n%s", dr_str_text(names), s->body_sha256);
    const bool is_done = EVP_Digest(text.data, text.len, digest, nullptr, EVP_sha256(), nullptr);
    dr_str_add_hex(out, digest, DIGEST_BYTES);
    return is_done;
}

const char *s3_sign(struct s3_signing *s)
{
    const char *host = strstr(s->url, "://") + strlen("://");
    const time_t now = time(nullptr);
    struct tm parts;
    char moment[20], day[9], secret[sizeof s->credentials->secret + 4];
    (void)strftime(moment, sizeof moment, "%Y%m%dT%H%M%SZ", gmtime_r(&now, &parts));
    dr_copy_text(day, sizeof day, moment);
    s->lines[s->count++] = dr_arena_printf(s->arena, "Host: %.*s", (int)strcspn(host, "/"), host);
    s->lines[s->count++] = dr_arena_printf(s->arena, "x-amz-date: %s", moment);
    const char *service = s->service != nullptr ? s->service : "s3";
    const char *scope = dr_arena_printf(s->arena, "%s/%s/%s/aws4_request", day, s->region, service);
    DR_AUTO(str) struct dr_str names = {};
    DR_AUTO(str) struct dr_str text = {};
    dr_str_addf(&text, "AWS4-HMAC-SHA256\n%s\n%s\n", moment, scope);
    bool is_done = add_request_hash(s, &names, &text);
    const char *const chain[] = {day, s->region, service, "aws4_request", text.data};
    unsigned char digest[DIGEST_BYTES] = {};
    size_t secret_bytes = (size_t)snprintf(secret, sizeof secret, "AWS4%s", s->credentials->secret);
    for (size_t i = 0; is_done && i < sizeof chain / sizeof chain[0]; i++) {
        is_done = HMAC(EVP_sha256(), secret, (int)secret_bytes, (const unsigned char *)chain[i],
                       strlen(chain[i]), digest, nullptr) != nullptr;
        memcpy(secret, digest, secret_bytes = DIGEST_BYTES);
    }
    explicit_bzero(secret, sizeof secret);
    dr_str_clear(&text);
    dr_str_add_hex(&text, digest, DIGEST_BYTES);
    return !is_done
               ? nullptr
               : dr_arena_printf(
                     s->arena, "AWS4-HMAC-SHA256 Credential=%s/%s, SignedHeaders=%s, Signature=%s",
                     s->credentials->key_id, scope, names.data, text.data);
}

enum dr_code dr_s3_sign(struct dr_s3 *s3, const char *service, struct dr_arena *arena,
                        struct dr_http_request *request, struct dr_err *err)
{
    const char *none[S3_OWN_LINES_MAX] = {};
    struct s3_credentials credentials;
    char region[S3_REGION_BYTES];
    unsigned char digest[DIGEST_BYTES] = {};
    DR_AUTO(str) struct dr_str hash = {};
    if (!EVP_Digest(request->body, request->body_bytes, digest, nullptr, EVP_sha256(), nullptr)) {
        return dr_fail_nomem(err);
    }
    dr_str_add_hex(&hash, digest, DIGEST_BYTES);
    s3_copy_region(s3, region);
    dr_mono_ms deadline = dr_mono_now() + DR_S3_LIMIT_MS;
    DR_TRY(s3_credentials_get(s3, &deadline, &credentials, err));
    struct s3_signing s = {
        arena,        &credentials, region,  request->method,
        request->url, hash.data,    service, .lines = dr_arena_memdup(arena, none, sizeof none)};
    s.lines[s.count++] = dr_arena_printf(arena, "x-amz-content-sha256: %s", hash.data);
    if (credentials.token[0] != '\0') {
        s.lines[s.count++] = dr_arena_printf(arena, "x-amz-security-token: %s", credentials.token);
    }
    request->authorization = s3_sign(&s);
    request->headers = s.lines;
    explicit_bzero(&credentials, sizeof credentials);
    return request->authorization != nullptr ? DR_OK : dr_fail_nomem(err);
}
