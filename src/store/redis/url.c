/* SPDX-License-Identifier: Apache-2.0 */
/* Addresses: the store's URL and the names of nodes. Messages never show what was given as user and
 * password. */
#include <assert.h>
#include <stdio.h>
#include <string.h>

#include "base/url.h"
#include "obs/log.h"
#include "store/redis/redis_private.h"

enum { SHOWN_BYTES = 512, DEFAULT_PORT = 6379 };

static enum dr_code fail_url(struct dr_err *err, const char *url, const char *what)
{
    char shown[SHOWN_BYTES];
    return dr_fail(err, DR_INPUT,
                   "%s: %s; write redis://[user:password@]host:port[,host:port...][/db]",
                   dr_url_redact(url, shown, sizeof shown), what);
}

static enum dr_code add_node(struct rd_store *s, struct dr_url_part name, struct rd_node **out,
                             struct dr_err *err)
{
    struct dr_url_part host;
    uint32_t port = DEFAULT_PORT;
    *out = NULL;
    if (dr_url_address(name, &host, &port) != NULL || host.len == 0) {
        return dr_fail(err, DR_INPUT, "\"%.128s\" is not a host:port", name.at);
    }
    if (s->node_count == RD_NODES_MAX) {
        return dr_fail(err, DR_UNSUPPORTED, "more than %d redis servers", RD_NODES_MAX);
    }
    struct rd_node *n = dr_calloc(1, sizeof *n);
    if (n == NULL) {
        return dr_fail_nomem(err);
    }
    n->host = dr_strndup(host.at, host.len);
    n->port = (int)port;
    n->name = n->host == NULL                ? NULL
              : strchr(n->host, ':') != NULL ? dr_asprintf("[%s]:%d", n->host, n->port)
                                             : dr_asprintf("%s:%d", n->host, n->port);
    if (n->name == NULL) {
        rd_node_destroy(n);
        return dr_fail_nomem(err);
    }
    s->node[s->node_count++] = n;
    *out = n;
    return DR_OK;
}

enum dr_code rd_node_find(struct rd_store *s, const char *name, bool may_add, struct rd_node **out,
                          struct dr_err *err)
{
    *out = NULL;
    for (uint32_t i = 0; i < s->node_count; i++) {
        if (strcmp(s->node[i]->name, name) == 0) {
            *out = s->node[i];
            return DR_OK;
        }
    }
    if (!may_add) {
        return dr_fail(err, DR_NOT_FOUND, "no redis server %s; the URL names %s%s", name,
                       s->node[0]->name, s->seed_count > 1 ? " and others" : "");
    }
    return add_node(s, (struct dr_url_part){name, strlen(name)}, out, err);
}

static enum dr_code parse_hosts(struct rd_store *s, const char *url, struct dr_url_part hosts,
                                struct dr_err *err)
{
    enum dr_code rc = DR_OK;
    while (rc == DR_OK && hosts.at != NULL) {
        struct rd_node *n = NULL;
        uint32_t before = s->node_count;
        rc = add_node(s, dr_url_next(&hosts, ','), &n, err);
        if (rc == DR_INPUT) {
            return fail_url(err, url, "a host or port is malformed");
        }
        assert(rc != DR_OK || n != NULL);
        for (uint32_t i = 0; rc == DR_OK && i < before; i++) {
            if (strcmp(s->node[i]->name, n->name) == 0) {
                rc = fail_url(err, url, "a server is named twice");
            }
        }
    }
    s->seed_count = s->node_count;
    return rc;
}

enum dr_code rd_url_parse(struct rd_store *s, const char *url, struct dr_err *err)
{
    const struct dr_url parts = dr_url_split(url, false);
    uint64_t db = 0;
    if (!dr_url_part_is(parts.scheme, "redis") || parts.hosts.at == NULL) {
        return fail_url(err, url, "not a redis:// URL");
    }
    if (parts.user.at != NULL && parts.password.at == NULL) {
        return fail_url(err, url, "a user without a password");
    }
    if (parts.path.len > 0 && (!dr_parse_u64(parts.path.at, &db) || db > RD_DB_MAX)) {
        return fail_url(err, url, "the database is not a number");
    }
    s->db = (uint32_t)db;
    enum dr_code rc = dr_url_decode(parts.password, &s->password, err);
    if (rc == DR_OK && parts.user.len > 0) {
        rc = dr_url_decode(parts.user, &s->user, err);
    }
    return rc == DR_OK ? parse_hosts(s, url, parts.hosts, err) : rc;
}
