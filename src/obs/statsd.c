/* SPDX-License-Identifier: Apache-2.0 */
/* Sends metrics over one connected UDP socket. Each metric is one datagram, so any thread may send
 * without a lock. */
#include "obs/statsd.h"

#include <assert.h>
#include <netdb.h>
#include <stdatomic.h>
#include <stdio.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/mem.h"

/* below any path's limit, so that a datagram is never cut in pieces */
constexpr size_t LINE_BYTES = 512;

struct dr_statsd {
    int fd;       /* -1: everything is dropped */
    char *prefix; /* "" or "name." */
    char *host;   /* NULL: none */
    uint16_t port;
    _Atomic uint64_t dropped;
};

/* For UDP, connect() only needs a route. */
static int connect_socket(const struct addrinfo *a)
{
    int fd = socket(a->ai_family, a->ai_socktype | SOCK_CLOEXEC | SOCK_NONBLOCK, a->ai_protocol);
    if (fd >= 0 && connect(fd, a->ai_addr, a->ai_addrlen) != 0) {
        (void)close(fd);
        return -1;
    }
    return fd;
}

/* This machine refuses an empty datagram at once if nothing listens. Another machine's refusal
 * comes too late to be seen here. */
static bool is_refused(int fd)
{
    int failure = 0;
    socklen_t bytes = sizeof failure;
    return send(fd, "", 0, 0) == 0 && getsockopt(fd, SOL_SOCKET, SO_ERROR, &failure, &bytes) == 0 &&
           failure != 0;
}

/* The first address that is not refused, or else the first with a route. "localhost" usually means
 * ::1 first, while statsd listens on IPv4. */
static int open_socket(const struct addrinfo *list)
{
    for (const struct addrinfo *a = list; a != nullptr && list->ai_next != nullptr;
         a = a->ai_next) {
        int fd = connect_socket(a);
        if (fd >= 0 && !is_refused(fd)) {
            return fd;
        }
        if (fd >= 0) {
            (void)close(fd);
        }
    }
    int fd = -1;
    for (const struct addrinfo *a = list; a != nullptr && fd < 0; a = a->ai_next) {
        fd = connect_socket(a);
    }
    return fd;
}

static enum dr_code connect_to(const char *host, uint16_t port, int *fd_out, struct dr_err *err)
{
    char service[8];
    (void)snprintf(service, sizeof service, "%u", (unsigned)port);
    const struct addrinfo hints = {.ai_family = AF_UNSPEC, .ai_socktype = SOCK_DGRAM};
    struct addrinfo *list = nullptr;
    int rc = getaddrinfo(host, service, &hints, &list);
    if (rc != 0) {
        return dr_fail(err, DR_UNREACHABLE,
                       "statsd server \"%s\": %s; give a host name or address that exists", host,
                       gai_strerror(rc));
    }
    *fd_out = open_socket(list);
    freeaddrinfo(list);
    if (*fd_out < 0) {
        return dr_fail(err, DR_UNREACHABLE, "statsd server \"%s\": no route to port %u", host,
                       (unsigned)port);
    }
    return DR_OK;
}

void dr_statsd_create(const char *host, uint16_t port, const char *prefix, struct dr_statsd **out)
{
    *out = nullptr;
    struct dr_statsd *s = dr_calloc(1, sizeof *s);
    s->fd = -1;
    bool has_prefix = prefix != nullptr && prefix[0] != '\0';
    s->prefix = has_prefix ? dr_asprintf("%s.", prefix) : dr_strdup("");
    s->host = host != nullptr ? dr_strdup(host) : nullptr;
    s->port = port;
    *out = s;
}

enum dr_code dr_statsd_connect(struct dr_statsd *s, struct dr_err *err)
{
    int fd = -1;
    if (s == nullptr || s->host == nullptr) {
        return DR_OK;
    }
    DR_TRY(connect_to(s->host, s->port, &fd, err));
    if (s->fd >= 0) {
        (void)close(s->fd);
    }
    s->fd = fd;
    return DR_OK;
}

void dr_statsd_destroy(struct dr_statsd *s)
{
    if (s == nullptr) {
        return;
    }
    if (s->fd >= 0) {
        (void)close(s->fd);
    }
    dr_free(s->host);
    dr_free(s->prefix);
    dr_free(s);
}

/* `kind` is statsd's letter. `value` is signed text, since gauges may be negative. */
static void send_metric(struct dr_statsd *s, const char *name, const char *value, const char *kind,
                        const char *tags)
{
    assert(name != nullptr && value != nullptr);
    if (s->fd < 0) {
        atomic_fetch_add(&s->dropped, 1);
        return;
    }
    char line[LINE_BYTES];
    bool has_tags = tags != nullptr && tags[0] != '\0';
    int n = snprintf(line, sizeof line, "%s%s:%s|%s%s%s", s->prefix, name, value, kind,
                     has_tags ? "|#" : "", has_tags ? tags : "");
    if (n < 0 || (size_t)n >= sizeof line ||
        send(s->fd, line, (size_t)n, MSG_DONTWAIT | MSG_NOSIGNAL) != n) {
        atomic_fetch_add(&s->dropped, 1);
    }
}

void dr_statsd_count(struct dr_statsd *s, const char *name, int64_t n, const char *tags)
{
    if (s == nullptr) {
        return;
    }
    char value[32];
    (void)snprintf(value, sizeof value, "%lld", (long long)n);
    send_metric(s, name, value, "c", tags);
}

void dr_statsd_gauge(struct dr_statsd *s, const char *name, int64_t value, const char *tags)
{
    if (s == nullptr) {
        return;
    }
    char text[32];
    (void)snprintf(text, sizeof text, "%lld", (long long)value);
    if (value < 0) {
        /* A sign means "change by" in statsd; setting a negative value takes a zero first. */
        send_metric(s, name, "0", "g", tags);
    }
    send_metric(s, name, text, "g", tags);
}

void dr_statsd_timing(struct dr_statsd *s, const char *name, uint64_t ms, const char *tags)
{
    if (s == nullptr) {
        return;
    }
    char value[32];
    (void)snprintf(value, sizeof value, "%llu", (unsigned long long)ms);
    send_metric(s, name, value, "ms", tags);
}

uint64_t dr_statsd_dropped(const struct dr_statsd *s)
{
    return s == nullptr ? 0 : atomic_load(&s->dropped);
}
