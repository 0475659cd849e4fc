/* SPDX-License-Identifier: Apache-2.0 */
/* Ports that stay a test's own while its server is down. They lie below the range that the kernel
 * hands out, and each is reserved by an abstract socket that lives as long as the process.
 * tests/e2e/cluster_lib.py reserves by the same names. */
#ifndef DR_TESTS_SUPPORT_PORTS_H
#define DR_TESTS_SUPPORT_PORTS_H

#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>

#include <arpa/inet.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

enum { RESERVED_PORT_FIRST = 12000, RESERVED_PORT_END = 20000 };

/* The socket, or -1 when the address is taken. */
static inline int bind_new_socket(int family, const void *address, size_t bytes)
{
    int fd = socket(family, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (fd >= 0 && bind(fd, (const struct sockaddr *)address, (socklen_t)bytes) != 0) {
        (void)close(fd);
        return -1;
    }
    return fd;
}

static inline unsigned reserve_port(void)
{
    for (uint16_t port = RESERVED_PORT_FIRST; port < RESERVED_PORT_END; port++) {
        struct sockaddr_un name = {.sun_family = AF_UNIX};
        const struct sockaddr_in at = {.sin_family = AF_INET,
                                       .sin_port = htons(port),
                                       .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
        int length = snprintf(name.sun_path + 1, sizeof name.sun_path - 1, "drover-port-%d", port);
        int held = bind_new_socket(AF_UNIX, &name,
                                   offsetof(struct sockaddr_un, sun_path) + 1 + (size_t)length);
        if (held < 0) {
            continue;
        }
        int probe = bind_new_socket(AF_INET, &at, sizeof at);
        if (probe >= 0) {
            (void)close(probe);
            return port;
        }
        (void)close(held);
    }
    (void)fputs("no port is left to reserve\n", stderr);
    abort();
}

#endif
