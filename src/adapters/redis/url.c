/* SPDX-License-Identifier: Apache-2.0 */
/* Addresses: the store's URL and the names of nodes. Messages never show what was given as user and
 * password. */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "adapters/redis/redis_private.h"
#include "base/url.h"
#include "obs/log.h"

constexpr size_t SHOWN_BYTES = 512;
constexpr int DEFAULT_PORT = 6379;
constexpr int SENTINEL_PORT = 26379;
constexpr int NAME_BYTES_MAX = 107;

static enum dr_code fail_url(struct dr_err *err, const char *url, const char *what)
{
    char shown[SHOWN_BYTES];
    return dr_fail(err, DR_INPUT,
                   "%s: %s; write redis://[user:password@]host:port[,host:port...][/db]",
                   dr_url_redact(url, shown, sizeof shown), what);
}

static enum dr_code add_node(struct redis_store *s, struct dr_url_part name,
                             struct redis_node **out, struct dr_err *err)
{
    struct dr_url_part host;
    uint32_t port = s->option[REDIS_SENTINEL] != nullptr ? SENTINEL_PORT : DEFAULT_PORT;
    *out = nullptr;
    if (dr_url_address(name, &host, &port) != nullptr || host.len == 0) {
        return dr_fail(err, DR_INPUT, "\"%.128s\" is not a host:port", name.at);
    }
    if (s->node_count == REDIS_NODES_MAX) {
        return dr_fail(err, DR_UNSUPPORTED, "more than %d redis servers", REDIS_NODES_MAX);
    }
    struct redis_node *n = dr_calloc(1, sizeof *n);
    n->host = dr_strndup(host.at, host.len);
    n->port = (int)port;
    n->name = strchr(n->host, ':') != nullptr ? dr_asprintf("[%s]:%d", n->host, n->port)
                                              : dr_asprintf("%s:%d", n->host, n->port);
    s->node[s->node_count++] = n;
    *out = n;
    return DR_OK;
}

enum dr_code redis_node_find(struct redis_store *s, const char *name, bool may_add,
                             struct redis_node **out, struct dr_err *err)
{
    *out = nullptr;
    for (uint32_t i = 0; i < s->node_count; i++) {
        if (strcmp(s->node[i]->name, name) == 0) {
            *out = s->node[i];
            return DR_OK;
        }
    }
    if (!may_add && !s->is_cluster && s->seed_count == 1) {
        *out = s->node[0];
        return DR_OK;
    }
    if (!may_add) {
        return dr_fail(err, DR_NOT_FOUND, "no redis server %s; the URL names %s%s", name,
                       s->node[0]->name, s->seed_count > 1 ? " and others" : "");
    }
    return add_node(s, (struct dr_url_part){name, strlen(name)}, out, err);
}

static enum dr_code parse_hosts(struct redis_store *s, const char *url, struct dr_url_part hosts,
                                struct dr_err *err)
{
    enum dr_code rc = DR_OK;
    while (rc == DR_OK && hosts.at != nullptr) {
        struct redis_node *n = nullptr;
        uint32_t before = s->node_count;
        rc = add_node(s, dr_url_next(&hosts, ','), &n, err);
        if (rc == DR_INPUT) {
            return fail_url(err, url, "a host or port is malformed");
        }
        assert(rc != DR_OK || n != nullptr);
        for (uint32_t i = 0; rc == DR_OK && i < before; i++) {
            if (strcmp(s->node[i]->name, n->name) == 0) {
                rc = fail_url(err, url, "a server is named twice");
            }
        }
    }
    s->seed_count = s->node_count;
    return rc;
}

static const struct {
    const char *name;
    uint64_t preset;
} options[REDIS_OPTION_COUNT] = {
    [REDIS_CACERT] = {"cacert", 0},
    [REDIS_CERT] = {"cert", 0},
    [REDIS_KEY] = {"key", 0},
    [REDIS_SOCKET] = {"socket", 0},
    [REDIS_SNI] = {"sni", 0},
    [REDIS_SENTINEL] = {"sentinel", 0},
    [REDIS_SENTINEL_USER] = {"sentinel_user", 0},
    [REDIS_SENTINEL_PASSWORD] = {"sentinel_password", 0},
    [REDIS_PASSWORD_ENV] = {"password_env", 0},
    [REDIS_SENTINEL_PASSWORD_ENV] = {"sentinel_password_env", 0},
    [REDIS_MAX_PING_MS] = {"max_ping_ms", 100},
    [REDIS_MAX_LAG_BYTES] = {"max_lag_bytes", UINT64_C(16) << 20},
    [REDIS_WAIT_FOR_FORK] = {"wait_for_fork", 1},
    [REDIS_BLOCK_US] = {"hold_us", 75},
    [REDIS_DB] = {"db", 0},
};

static enum dr_code parse_option(struct redis_store *s, struct dr_url_part value,
                                 struct dr_err *err)
{
    const struct dr_url_part name = dr_url_next(&value, '=');
    int i = 0;
    while (i < REDIS_OPTION_COUNT && !dr_url_part_is(name, options[i].name)) {
        i++;
    }
    if (i == REDIS_OPTION_COUNT || value.len == 0) {
        return dr_fail(
            err, DR_INPUT,
            "redis URL: an option is unknown or empty; there are cacert, cert, key, sni, "
            "socket, db, sentinel, sentinel_user, sentinel_password, password_env, "
            "sentinel_password_env, max_ping_ms, max_lag_bytes, wait_for_fork and hold_us");
    }
    DR_TRY(dr_url_decode(value, &s->option[i], err));
    if (i <= REDIS_SOCKET &&
        s->option[i][0] != '/') { /* another process may resume the operation */
        return dr_fail(err, DR_INPUT, "redis URL: %s must be an absolute path", options[i].name);
    }
    if (i >= REDIS_MAX_PING_MS &&
        (!dr_parse_u64(s->option[i], &s->number[i]) || s->number[i] > INT64_MAX)) {
        return dr_fail(err, DR_INPUT, "redis URL: %s is not a number", options[i].name);
    }
    return DR_OK;
}

/* The only node of a store that is reached by a socket or through Sentinel. */
static enum dr_code add_named_node(struct redis_store *s, const char *name, struct dr_err *err)
{
    if (strlen(name) > NAME_BYTES_MAX) {
        return dr_fail(err, DR_INPUT, "redis URL: socket and sentinel take at most %d bytes",
                       NAME_BYTES_MAX);
    }
    struct redis_node *n = dr_calloc(1, sizeof *n);
    s->node[0] = n;
    s->node_count = s->seed_count = 1;
    n->name = dr_strdup(name);
    n->host = dr_strdup("localhost");
    return DR_OK;
}

static enum dr_code parse_servers(struct redis_store *s, const char *url, struct dr_url_part hosts,
                                  struct dr_err *err)
{
    if (s->option[REDIS_SOCKET] != nullptr) {
        return hosts.len > 0 || s->tls != nullptr || s->option[REDIS_SENTINEL] != nullptr
                   ? dr_fail(err, DR_INPUT,
                             "redis URL: a socket excludes hosts, TLS and Sentinel; "
                             "write redis:///0?socket=/path")
                   : add_named_node(s, s->option[REDIS_SOCKET], err);
    }
    DR_TRY(parse_hosts(s, url, hosts, err));
    if (s->option[REDIS_SENTINEL] == nullptr) {
        return DR_OK;
    }
    if (s->node_count > REDIS_SENTINELS_MAX) {
        return dr_fail(err, DR_INPUT, "redis URL: more than %d sentinels", REDIS_SENTINELS_MAX);
    }
    for (; s->sentinel_count < s->node_count; s->sentinel_count++) {
        s->sentinel[s->sentinel_count] = s->node[s->sentinel_count];
    }
    s->node_count = 0;
    return add_named_node(s, s->option[REDIS_SENTINEL], err);
}

/* `url` is without its options. */
static enum dr_code parse_address(struct redis_store *s, const char *url, struct dr_err *err)
{
    const struct dr_url parts = dr_url_split(url, false);
    const bool is_tls =
        dr_url_part_is(parts.scheme, "rediss") || dr_url_part_is(parts.scheme, "valkeys");
    uint64_t db = s->number[REDIS_DB];
    if (parts.hosts.at == nullptr) {
        return fail_url(err, url, "not a redis:// URL");
    }
    if (!is_tls && (s->option[REDIS_CACERT] != nullptr || s->option[REDIS_CERT] != nullptr ||
                    s->option[REDIS_KEY] != nullptr || s->option[REDIS_SNI] != nullptr)) {
        return dr_fail(err, DR_INPUT, "redis URL: cacert, cert, key and sni need rediss://");
    }
    if (parts.user.at != nullptr && parts.password.at == nullptr &&
        s->option[REDIS_PASSWORD_ENV] == nullptr) {
        return fail_url(err, url, "a password needs a colon before it, also without a user");
    }
    if ((parts.path.len > 0 && !dr_parse_u64(parts.path.at, &db)) || db > REDIS_DB_MAX) {
        return fail_url(err, url, "the database is not a number");
    }
    if (s->option[REDIS_DB] != nullptr && db != s->number[REDIS_DB]) {
        return fail_url(err, url, "the path and the option db name different databases");
    }
    s->db = (uint32_t)db;
    DR_TRY(dr_url_decode(parts.password, &s->password, err));
    if (parts.user.len > 0) {
        DR_TRY(dr_url_decode(parts.user, &s->user, err));
    }
    if (is_tls) {
        DR_TRY(redis_tls_create(s, err));
    }
    return parse_servers(s, url, parts.hosts, err);
}

/* Replaces *password if the URL names a variable for it. */
static enum dr_code read_password(const struct redis_store *s, enum redis_option option,
                                  char **password, struct dr_err *err)
{
    if (s->option[option] == nullptr) {
        return DR_OK;
    }
    const char *value = getenv(s->option[option]);
    if (value == nullptr) {
        return dr_fail(err, DR_INPUT,
                       "redis URL: %s names the environment variable %.64s, but it is not set",
                       options[option].name, s->option[option]);
    }
    dr_free(*password);
    *password = dr_strdup(value);
    return DR_OK;
}

enum dr_code redis_url_parse(struct redis_store *s, const char *url, struct dr_err *err)
{
    const char *hosts = dr_url_split(url, false).hosts.at; /* a password may contain a plain "?" */
    const char *end = strchrnul(hosts == nullptr ? url : hosts, '?');
    struct dr_url_part rest = {end, strlen(end)};
    DR_AUTO(free) char *address = dr_strndup(url, (size_t)(end - url));
    for (int i = 0; i < REDIS_OPTION_COUNT; i++) {
        s->number[i] = options[i].preset;
    }
    (void)dr_url_next(&rest, '?');
    while (rest.at != nullptr) {
        DR_TRY(parse_option(s, dr_url_next(&rest, '&'), err));
    }
    DR_TRY(parse_address(s, address, err));
    DR_TRY(read_password(s, REDIS_PASSWORD_ENV, &s->password, err));
    return read_password(s, REDIS_SENTINEL_PASSWORD_ENV, &s->option[REDIS_SENTINEL_PASSWORD], err);
}
