/* SPDX-License-Identifier: Apache-2.0 */
/* Chooses the URL and the token of a request to a daemon. Main thread. */
#include "cli/remote/target.h"

#include <stdlib.h>
#include <string.h>

#include "base/host.h"
#include "base/text.h"
#include "base/words.h"
#include "management/owner_token.h"

constexpr int TOKEN_BYTES_MIN = 16;
constexpr int TOKEN_BYTES_MAX = 127;
constexpr size_t TOKEN_FILE_BYTES = 64 * 1024;

enum dr_code dr_cli_read_token(const char *option, const char *path, char **out, struct dr_err *err)
{
    char *text = nullptr;
    *out = nullptr;
    enum dr_code rc = dr_text_load_private(path, TOKEN_FILE_BYTES, &text, err);
    if (rc != DR_OK) {
        dr_wrap(err, "--%s", option);
        return rc;
    }
    dr_text_keep_first_line(text);
    size_t length = strlen(text);
    if (length < TOKEN_BYTES_MIN || length > TOKEN_BYTES_MAX || strcspn(text, " \t") != length) {
        dr_text_wipe(text);
        return dr_fail(err, DR_INPUT,
                       "--%s: the first line of %s must be a token of %d to %d characters; make "
                       "one with: openssl rand -hex 24",
                       option, path, TOKEN_BYTES_MIN, TOKEN_BYTES_MAX);
    }
    *out = text;
    return DR_OK;
}

bool dr_cli_allows_plain_http(const struct dr_cli *c)
{
    return dr_args_has(c->args, "allow-plain-http") ||
           dr_is_same_text(getenv("DROVER_ALLOW_PLAIN_HTTP"), "1");
}

static bool is_loopback(const char *url)
{
    struct dr_host host;
    return dr_host_of_url(url, &host) && host.is_loopback;
}

static bool is_plain(const char *url)
{
    return strncasecmp(url, "http://", strlen("http://")) == 0;
}

/* Without slashes at its end. */
static char *named_server(const struct dr_cli *c)
{
    const char *fallback = c->owner.url[0] != '\0' ? c->owner.url : DR_CLI_SERVER;
    const char *server = c->server != nullptr ? c->server : fallback;
    size_t length = strlen(server);
    while (length > 0 && server[length - 1] == '/') {
        length--;
    }
    return dr_strndup(server, length);
}

/* Whether `server` means the daemon that listens at `own`, which may be "". */
static bool is_same_daemon(const char *server, const char *own)
{
    return strcmp(server, own) == 0 ||
           (is_loopback(server) && is_loopback(own) && is_plain(server) == is_plain(own) &&
            dr_is_same_text(strrchr(server, ':'), strrchr(own, ':')));
}

static enum dr_code read_given_token(const struct dr_cli *c, char **out, struct dr_err *err)
{
    const char *file = dr_args_text(c->args, "token-file", nullptr);
    const char *variable = dr_or_empty(getenv("DROVER_TOKEN"));
    if (file != nullptr) {
        return dr_cli_read_token("token-file", file, out, err);
    }
    *out = variable[0] != '\0' ? dr_strdup(variable) : nullptr;
    return DR_OK;
}

enum dr_code dr_cli_target_find(const struct dr_cli *c, const char *path, struct dr_cli_target *out,
                                struct dr_err *err)
{
    struct dr_owner owner;
    DR_AUTO(secret) char *token = nullptr;
    DR_AUTO(free) char *named = named_server(c);
    const char *server = named;
    DR_TRY(read_given_token(c, &token, err));
    dr_queue_owner_of_folder(c->data_dir, &owner);
    const bool is_own = is_same_daemon(server, owner.url);
    /* Another user may listen on the daemon's port while it is down, or at another loopback
     * address. So the owner's token goes only to where the running daemon says that it listens. */
    if (token == nullptr && is_own) {
        token = dr_owner_token_read(c->data_dir);
        server = is_plain(server) ? owner.url : server;
    }
    const bool crosses_network = !is_own && !is_loopback(server);
    if (token != nullptr && crosses_network && is_plain(server) && !dr_cli_allows_plain_http(c)) {
        return dr_fail(err, DR_REFUSED,
                       "anybody on the network could read the token; reach the daemon by https://, "
                       "or give --allow-plain-http if something else encrypts the traffic");
    }
    dr_cli_target_fini(out);
    out->url = dr_asprintf("%s%s", server, path);
    out->authorization = token != nullptr ? dr_asprintf("Bearer %s", token) : nullptr;
    return DR_OK;
}

void dr_cli_target_fini(struct dr_cli_target *t)
{
    dr_free(t->url);
    dr_text_wipe(t->authorization);
    *t = (struct dr_cli_target){};
}
