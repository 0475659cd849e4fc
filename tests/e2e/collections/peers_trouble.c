/* SPDX-License-Identifier: Apache-2.0 */
/* Preloaded into a peer to give it a slow disk or cut it off. The files in $PEER_TROUBLE decide:
 * "slow" delays every fsync, and a port's number blocks what the peer sends to that port. */
#include <errno.h>
#include <netinet/in.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

constexpr int64_t SLOW_US = 40000;

static bool has_trouble(const char *name)
{
    char path[4096];
    (void)snprintf(path, sizeof path, "%s/%s", getenv("PEER_TROUBLE"), name);
    return access(path, F_OK) == 0;
}

static bool is_cut(int fd)
{
    struct sockaddr_in to = {};
    socklen_t bytes = sizeof to;
    char port[8];
    if (getpeername(fd, (struct sockaddr *)&to, &bytes) != 0 || to.sin_family != AF_INET) {
        return false;
    }
    (void)snprintf(port, sizeof port, "%u", ntohs(to.sin_port));
    if (!has_trouble(port)) {
        return false;
    }
    errno = ECONNRESET;
    return true;
}

ssize_t send(int fd, const void *data, size_t bytes, int flags)
{
    return is_cut(fd) ? -1 : sendto(fd, data, bytes, flags, nullptr, 0);
}

ssize_t write(int fd, const void *data, size_t bytes)
{
    return is_cut(fd) ? -1 : syscall(SYS_write, fd, data, bytes);
}

ssize_t writev(int fd, const struct iovec *part, int count)
{
    return is_cut(fd) ? -1 : syscall(SYS_writev, fd, part, count);
}

int fsync(int fd)
{
    if (has_trouble("slow")) {
        (void)usleep(SLOW_US);
    }
    return (int)syscall(SYS_fsync, fd);
}

int fdatasync(int fd)
{
    return fsync(fd);
}
