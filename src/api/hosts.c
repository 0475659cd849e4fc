/* SPDX-License-Identifier: Apache-2.0 */
/* Decides which host names a daemon without tokens answers for. A web site can point its own name
 * at 127.0.0.1, and a browser then lets it read the answers; only the Host header gives it away.
 * Runs in the connection's thread. */
#include <string.h>
#include <strings.h>

#include "api/api_private.h"
#include "base/host.h"

static bool is_listed(const json_t *names, const struct dr_host *host)
{
    struct dr_host allowed;
    for (size_t i = 0; i < json_array_size(names); i++) {
        const char *name = json_string_value(json_array_get(names, i));
        if (dr_host_parse(name, strlen(name), &allowed) && strcmp(allowed.name, host->name) == 0) {
            return true;
        }
    }
    return false;
}

bool dr_api_answers_for(const struct dr_api *api, const char *text, size_t bytes)
{
    const struct dr_serve *s = api->serve;
    struct dr_host host;
    struct dr_host advertised;
    if (api->tokens != nullptr) {
        return true;
    }
    if (!dr_host_parse(text, bytes, &host)) {
        return false;
    }
    /* Without tokens, the listening address is a loopback address too. */
    return host.is_loopback || is_listed(s->allowed_hosts, &host) ||
           is_listed(s->config->allowed_hosts, &host) ||
           (s->api_uri != nullptr && dr_host_of_url(s->api_uri, &advertised) &&
            strcmp(advertised.name, host.name) == 0);
}

struct host_check {
    const struct dr_api *api;
    bool is_foreign;
};

static enum MHD_Result check_header(void *arg, enum MHD_ValueKind kind, const char *key,
                                    const char *value)
{
    struct host_check *check = arg;
    if (strcasecmp(key, MHD_HTTP_HEADER_HOST) != 0) {
        return MHD_YES;
    }
    size_t bytes = value == nullptr ? 0 : strlen(value);
    while (bytes > 0 && (value[bytes - 1] == ' ' || value[bytes - 1] == '\t')) {
        bytes--;
    }
    check->is_foreign |= !dr_api_answers_for(check->api, bytes == 0 ? "" : value, bytes);
    return MHD_YES;
}

bool dr_call_is_for_foreign_host(const struct dr_call *c, const char *target)
{
    struct host_check check = {.api = c->api};
    const char *host = target[0] == '/' ? nullptr : strstr(target, "://");
    if (host != nullptr) { /* the form that proxies receive: GET http://host/path */
        host += strlen("://");
        check.is_foreign = !dr_api_answers_for(c->api, host, strcspn(host, "/"));
    }
    (void)MHD_get_connection_values(c->connection, MHD_HEADER_KIND, check_header, &check);
    return check.is_foreign;
}
