/* SPDX-License-Identifier: Apache-2.0 */
/* Requests to the server: its URL, the login, and what a failure means. */
#include "adapters/opensearch/opensearch_private.h"
#include "base/password.h"
#include "base/redact.h"
#include "base/text.h"
#include "net/http/http.h"
#include "net/s3/s3.h"

enum { TIMEOUT_S = 120, TIMEOUT_S_MAX = 24 * 3600, PORT = 9200, TLS_PORT = 443 };
enum { ANSWER_BYTES_MAX = 128 * 1024 * 1024 }; /* a server takes documents of up to 100 MB */
enum { AUTH, PASSWORD_ENV, CA_FILE, CERT_FILE, KEY_FILE, TIMEOUT, USER, PASSWORD, PARTS };

struct search_client {
    struct dr_http *http;
    struct dr_s3 *signer; /* with auth=aws */
    struct dr_str base;
    char *part[PARTS]; /* of the URL; NULL if absent */
    uint64_t timeout_s;
    bool has_answered;
};

static enum dr_code read_options(struct search_store *s, struct dr_url_part rest)
{
    static const char *const names[USER] = {"auth",      "password_env", "ca_file",
                                            "cert_file", "key_file",     "timeout"};
    struct search_client *c = s->client;
    bool is_valid = true;
    while (is_valid && rest.len > 0) {
        struct dr_url_part value = dr_url_next(&rest, '&');
        const struct dr_url_part name = dr_url_next(&value, '=');
        size_t i = 0;
        while (i < USER && !dr_url_part_is(name, names[i])) {
            i++;
        }
        is_valid = i < USER && value.len > 0;
        DR_TRY(is_valid ? dr_url_decode(value, &c->part[i], s->err) : DR_OK);
    }
    is_valid &= c->part[AUTH] == NULL || dr_is_listed(c->part[AUTH], "basic api_key bearer aws");
    is_valid &= c->part[TIMEOUT] == NULL || dr_parse_u64(c->part[TIMEOUT], &c->timeout_s);
    FAIL_IF(!is_valid || c->timeout_s == 0 || c->timeout_s > TIMEOUT_S_MAX, s, DR_INPUT,
            "the URL's options are auth=basic|api_key|bearer|aws, password_env=NAME, ca_file=PATH, "
            "cert_file=PATH, key_file=PATH and timeout=SECONDS, up to a day");
    return dr_is_same_text(c->part[AUTH], "aws") ? dr_s3_create("s3://-", &c->signer, s->err)
                                                 : DR_OK;
}

enum dr_code search_connect(struct search_store *s, const char *url)
{
    struct search_client *c = s->client = dr_calloc(1, sizeof *c);
    struct dr_url u = dr_url_split(url, true);
    struct dr_url_part host = {0};
    uint32_t port = PORT;
    FAIL_IF(u.hosts.len == 0 || dr_url_address(u.hosts, &host, &port) != NULL || host.len == 0 ||
                memchr(u.hosts.at, ',', u.hosts.len) != NULL || dr_url_has_stray_password(url),
            s, DR_INPUT, "write the URL as %s://HOST:9200, with +https for TLS", s->engine);
    const bool has_tls = u.scheme.len > strlen(s->engine);
    host.len += u.hosts.at[0] == '[' ? strlen("[]") : 0;
    dr_str_addf(&c->base, "http%s://%.*s", has_tls ? "s" : "", (int)host.len, u.hosts.at);
    if (!has_tls || port != TLS_PORT) { /* Amazon expects the usual port to be left out */
        dr_str_addf(&c->base, ":%" PRIu32, port);
    }
    while (u.path.len > 0) { /* of a proxy */
        const struct dr_url_part part = dr_url_next(&u.path, '/');
        dr_str_addf(&c->base, "%s%.*s", part.len > 0 ? "/" : "", (int)part.len, part.at);
    }
    c->timeout_s = TIMEOUT_S;
    DR_TRY(dr_url_decode(u.user, &c->part[USER], s->err));
    DR_TRY(dr_url_decode(u.password, &c->part[PASSWORD], s->err));
    DR_TRY(read_options(s, u.options));
    return dr_http_create(&(struct dr_http_config){.ca_file = c->part[CA_FILE]}, &c->http, s->err);
}

void search_disconnect(struct search_client *c)
{
    dr_http_destroy(c->http);
    dr_s3_destroy(c->signer);
    dr_str_fini(&c->base);
    for (size_t i = 0; i < PARTS; i++) {
        dr_text_wipe(c->part[i]);
    }
    dr_free(c);
}

/* Each request is a login, so it reads the current password. Wipe *secret_out. */
static enum dr_code log_in(struct search_store *s, struct dr_http_request *r, char **secret_out)
{
    char *const *part = s->client->part;
    DR_AUTO(secret) char *own = NULL;
    DR_TRY(dr_password_read(part[PASSWORD], &own, s->err));
    const char *secret = dr_or_empty(part[PASSWORD_ENV] != NULL ? getenv(part[PASSWORD_ENV]) : own);
    FAIL_IF(secret[0] == '\0' && part[PASSWORD_ENV] != NULL, s, DR_INPUT,
            "password_env names the variable %.64s, which is not set", part[PASSWORD_ENV]);
    if (part[AUTH] != NULL && strcmp(part[AUTH], "basic") != 0) {
        FAIL_IF(secret[0] == '\0' || strpbrk(secret, "\r\n") != NULL, s, DR_INPUT,
                "auth=%s needs a key of one line; add password_env=NAME", part[AUTH]);
        *secret_out = dr_asprintf("%s %s", part[AUTH][0] == 'a' ? "ApiKey" : "Bearer", secret);
        r->authorization = *secret_out;
    } else if (secret[0] != '\0' || part[USER] != NULL) {
        FAIL_IF(secret[0] == '\0' || dr_or_empty(part[USER])[0] == '\0', s, DR_INPUT,
                "write a login as USER@HOST?password_env=NAME, or add auth=api_key for a key");
        r->user = part[USER];
        r->password = *secret_out = dr_strdup(secret);
    }
    return DR_OK;
}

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
        {404, .code = DR_NOT_FOUND},
        {413, DR_INPUT, NULL, "; lower --batch-bytes"},
        {429, .code = DR_BUSY},
        {0}};
    error = search_at(error, "root_cause/0") != NULL ? search_at(error, "root_cause/0") : error;
    const char *type = search_text(error, "type");
    const char *reason =
        json_is_string(error) ? json_string_value(error) : search_text(error, "reason");
    const struct cause *c = causes;
    while (c->status != 0 &&
           (c->status != status || (c->type != NULL && strcmp(c->type, type) != 0))) {
        c++;
    }
    const enum dr_code open = status < 500 ? DR_UNSUPPORTED
                              : is_write   ? DR_UNKNOWN
                                           : DR_UNREACHABLE;
    return dr_password_note_login(FAIL(
        s, c->status != 0 ? c->code : open, "the server answered %" PRIu32 " %s: %.500s%s", status,
        type, c->code == DR_INPUT ? dr_redact(reason) : reason, dr_or_empty(c->advice)));
}

static enum dr_code judge(struct search_store *s, const struct search_request *r,
                          const struct dr_http_answer *a)
{
    struct search_client *c = s->client;
    const bool is_open = r->is_write && a->failure != DR_HTTP_CONNECT;
    const bool may_need_tls =
        a->failure == DR_HTTP_BROKEN && !c->has_answered && dr_starts_with(c->base.data, "http:");
    FAIL_IF(a->is_untrusted, s, DR_INPUT, "%s; check ca_file, cert_file and key_file", a->detail);
    FAIL_IF(a->failure != DR_HTTP_NONE, s, is_open ? DR_UNKNOWN : DR_UNREACHABLE, "%s%s", a->detail,
            may_need_tls ? "; if the server has TLS, add +https to the URL's scheme" : "");
    c->has_answered = true;
    const bool is_json = a->body != NULL && strchr("{[", a->body[0]) != NULL;
    if (r->status_out != NULL && is_json) {
        *r->status_out = a->status;
    } else if (a->status / 100 != 2) { /* a proxy's answer has another form */
        const json_t *error = search_at(search_parse(s, search_answer(s)), "error");
        return search_fail(s, a->status, error != NULL ? error : search_json(s, "%s", a->detail),
                           is_open);
    }
    FAIL_IF(!is_json, s, is_open ? DR_UNKNOWN : DR_UNSUPPORTED, "this is not a search server");
    return DR_OK;
}

enum dr_code search_send(struct search_store *s, struct search_request r)
{
    struct search_client *c = s->client;
    DR_AUTO(str) struct dr_str url = {0};
    DR_AUTO(secret) char *secret = NULL;
    const char *path = strchr(r.route, ' ') + 1, *after = path + strcspn(path, "@");
    dr_str_fini(&s->answer);
    dr_str_addf(&url, "%s%.*s", c->base.data, (int)(after - path), path);
    dr_str_add_percent(&url, dr_or_empty(r.index));
    dr_str_add(&url, after + (*after == '@'));
    struct dr_http_request request = {
        .method = dr_arena_printf(s->arena, "%.*s", (int)(path - 1 - r.route), r.route),
        .url = url.data,
        .cert_file = c->part[CERT_FILE],
        .key_file = c->part[KEY_FILE],
        .timeout_ms = c->timeout_s * DR_SECOND_MS,
        .body = r.body.at,
        .body_bytes = r.body.len,
        .content_type = "application/json",
        .answer_bytes_max = ANSWER_BYTES_MAX,
        .is_once = r.is_write};
    struct dr_http_answer answer = {0};
    DR_TRY(c->signer != NULL ? dr_s3_sign(c->signer, "es", s->arena, &request, s->err)
                             : log_in(s, &request, &secret));
    DR_TRY(dr_http_run(c->http, &request, &answer, s->err));
    s->answer = (struct dr_str){answer.body, answer.body_bytes, answer.body_bytes};
    return judge(s, &r, &answer);
}

enum dr_code search_ask(struct search_store *s, const char *route, const char *index,
                        const json_t *body, json_t **out)
{
    DR_AUTO(free) char *text = dr_json_text_in_order(body);
    const struct dr_json_span span = {text, strlen(dr_or_empty(text))};
    DR_TRY(search_send(s, (struct search_request){route, index, span,
                                                  .is_write = dr_starts_with(route, "DELETE")}));
    FAIL_IF(out != NULL && (*out = search_parse(s, search_answer(s))) == NULL, s, DR_UNSUPPORTED,
            "the server's answer is not valid JSON");
    return DR_OK;
}
