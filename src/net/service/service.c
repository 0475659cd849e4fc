/* SPDX-License-Identifier: Apache-2.0 */
/* Reads a server's URL, and adds its address and login to each request. */
#include "net/service/service.h"

#include <inttypes.h>
#include <stdlib.h>

#include "base/mem.h"
#include "base/password.h"
#include "base/text.h"
#include "base/url.h"
#include "net/s3/s3.h"

constexpr size_t BLOCK_BYTES = 1024;
constexpr int64_t TIMEOUT_S = 120;
constexpr int64_t TIMEOUT_S_MAX = 24 * 3600;
constexpr int TLS_PORT = 443;
enum { AUTH, PASSWORD_ENV, CA_FILE, CERT_FILE, KEY_FILE, TIMEOUT, USER, PASSWORD, PARTS };

struct dr_service {
    struct dr_http *http;
    struct dr_s3 *signer; /* with auth=aws */
    const char *aws_name;
    struct dr_str base;
    char *part[PARTS]; /* of the URL; NULL if absent */
    uint64_t timeout_s;
    bool has_answered;
};

static enum dr_code read_options(struct dr_service *s, struct dr_url_part rest, struct dr_err *err)
{
    static const char *const names[USER] = {"auth",      "password_env", "ca_file",
                                            "cert_file", "key_file",     "timeout"};
    bool is_valid = true;
    while (is_valid && rest.len > 0) {
        struct dr_url_part value = dr_url_next(&rest, '&');
        const struct dr_url_part name = dr_url_next(&value, '=');
        size_t i = 0;
        while (i < USER && !dr_url_part_is(name, names[i])) {
            i++;
        }
        is_valid = i < USER && value.len > 0;
        DR_TRY(is_valid ? dr_url_decode(value, &s->part[i], err) : DR_OK);
    }
    is_valid &= s->part[AUTH] == nullptr || dr_is_listed(s->part[AUTH], "basic api_key bearer aws");
    is_valid &= s->part[TIMEOUT] == nullptr || dr_parse_u64(s->part[TIMEOUT], &s->timeout_s);
    if (!is_valid || s->timeout_s == 0 || s->timeout_s > TIMEOUT_S_MAX) {
        return dr_fail(
            err, DR_INPUT,
            "the URL's options are auth=basic|api_key|bearer|aws, password_env=NAME, ca_file=PATH, "
            "cert_file=PATH, key_file=PATH and timeout=SECONDS, up to a day");
    }
    return dr_is_same_text(s->part[AUTH], "aws") ? dr_s3_create("s3://-", &s->signer, err) : DR_OK;
}

enum dr_code dr_service_open(const char *url, uint32_t port, const char *aws_name,
                             struct dr_service **out, struct dr_err *err)
{
    struct dr_service *s = *out = dr_calloc(1, sizeof *s);
    struct dr_url u = dr_url_split(url, true);
    struct dr_url_part host = {};
    if (u.hosts.len == 0 || dr_url_address(u.hosts, &host, &port) != nullptr || host.len == 0 ||
        memchr(u.hosts.at, ',', u.hosts.len) != nullptr || dr_url_has_stray_password(url)) {
        return dr_fail(err, DR_INPUT, "write the URL as %s://HOST:%" PRIu32 ", with +https for TLS",
                       dr_url_engine(url), port);
    }
    const bool has_tls = memchr(u.scheme.at, '+', u.scheme.len) != nullptr;
    host.len += u.hosts.at[0] == '[' ? strlen("[]") : 0;
    dr_str_addf(&s->base, "http%s://%.*s", has_tls ? "s" : "", (int)host.len, u.hosts.at);
    if (!has_tls || port != TLS_PORT) { /* Amazon expects the usual port to be left out */
        dr_str_addf(&s->base, ":%" PRIu32, port);
    }
    while (u.path.len > 0) { /* of a proxy */
        const struct dr_url_part part = dr_url_next(&u.path, '/');
        dr_str_addf(&s->base, "%s%.*s", part.len > 0 ? "/" : "", (int)part.len, part.at);
    }
    s->timeout_s = TIMEOUT_S;
    s->aws_name = aws_name;
    DR_TRY(dr_url_decode(u.user, &s->part[USER], err));
    DR_TRY(dr_url_decode(u.password, &s->part[PASSWORD], err));
    DR_TRY(read_options(s, u.options, err));
    return dr_http_create(&(struct dr_http_config){.ca_file = s->part[CA_FILE]}, &s->http, err);
}

void dr_service_close(struct dr_service *s)
{
    if (s == nullptr) {
        return;
    }
    dr_http_destroy(s->http);
    dr_s3_destroy(s->signer);
    dr_str_fini(&s->base);
    for (size_t i = 0; i < PARTS; i++) {
        dr_text_wipe(s->part[i]);
    }
    dr_free(s);
}

/* Each request is a login, so it reads the current password. `r` borrows from *login_out. */
static enum dr_code log_in(const struct dr_service *s, struct dr_http_request *r,
                           struct dr_login *login_out, struct dr_err *err)
{
    char *const *part = s->part;
    DR_TRY(dr_login_read(part[USER], part[PASSWORD], login_out, err));
    DR_AUTO(secret) char *own = login_out->password;
    login_out->password = nullptr;
    const char *secret =
        dr_or_empty(part[PASSWORD_ENV] != nullptr ? getenv(part[PASSWORD_ENV]) : own);
    if (secret[0] == '\0' && part[PASSWORD_ENV] != nullptr) {
        return dr_fail(err, DR_INPUT, "password_env names the variable %.64s, which is not set",
                       part[PASSWORD_ENV]);
    }
    if (part[AUTH] != nullptr && strcmp(part[AUTH], "basic") != 0) {
        if (secret[0] == '\0' || strpbrk(secret, "\r\n") != nullptr) {
            return dr_fail(err, DR_INPUT, "auth=%s needs a key of one line; add password_env=NAME",
                           part[AUTH]);
        }
        login_out->password =
            dr_asprintf("%s %s", part[AUTH][0] == 'a' ? "ApiKey" : "Bearer", secret);
        r->authorization = login_out->password;
    } else if (secret[0] != '\0' || part[USER] != nullptr) {
        if (secret[0] == '\0' || dr_or_empty(part[USER])[0] == '\0') {
            return dr_fail(
                err, DR_INPUT,
                "write a login as USER@HOST?password_env=NAME, or add auth=api_key for a key");
        }
        r->user = login_out->user;
        r->password = login_out->password = dr_strdup(secret);
    }
    return DR_OK;
}

static enum dr_code explain_silence(const struct dr_service *s, bool is_once,
                                    const struct dr_http_answer *a, struct dr_err *err)
{
    if (a->is_untrusted) {
        return dr_fail(err, DR_INPUT, "%s; check ca_file, cert_file and key_file", a->detail);
    }
    const bool may_need_tls =
        a->failure == DR_HTTP_BROKEN && !s->has_answered && dr_starts_with(s->base.data, "http:");
    return dr_fail(err, is_once && a->failure != DR_HTTP_CONNECT ? DR_UNKNOWN : DR_UNREACHABLE,
                   "%s%s", a->detail,
                   may_need_tls ? "; if the server has TLS, add +https to the URL's scheme" : "");
}

enum dr_code dr_service_run(struct dr_service *s, struct dr_http_request request,
                            struct dr_http_answer *out, struct dr_err *err)
{
    DR_AUTO(arena) struct dr_arena *arena = dr_arena_create(BLOCK_BYTES);
    DR_AUTO(login) struct dr_login login = {};
    *out = (struct dr_http_answer){};
    request.url = dr_arena_printf(arena, "%s%s", s->base.data, request.url);
    request.cert_file = s->part[CERT_FILE];
    request.key_file = s->part[KEY_FILE];
    request.timeout_ms = s->timeout_s * DR_SECOND_MS;
    DR_TRY(s->signer != nullptr ? dr_s3_sign(s->signer, s->aws_name, arena, &request, err)
                                : log_in(s, &request, &login, err));
    DR_TRY(dr_http_run(s->http, &request, out, err));
    s->has_answered |= out->failure == DR_HTTP_NONE;
    return out->failure == DR_HTTP_NONE ? DR_OK : explain_silence(s, request.is_once, out, err);
}
