/* SPDX-License-Identifier: Apache-2.0 */
/* Writes, syncs and renames in the order that survives a crash. A test build can inject a failure
 * before each operation. No state; any thread. */
#include "base/file.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdatomic.h>
#include <stdckdint.h>
#include <stdio.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "base/backoff.h"
#include "base/fault.h"
#include "base/mem.h"

constexpr size_t LOAD_BYTES_FIRST = 4096;
constexpr int LOCK_TRIES_MAX = 3;
constexpr int LOCK_PROBED_TRIES_MAX = 2000;
constexpr int64_t LOCK_RETRY_MS = 5;

/* Each try_* is one system call that a test can make fail: 0 or an errno. */
static int try_open(const char *path, int flags, int *fd_out)
{
    int fault = dr_fault_io_pass();
    if (fault != 0) {
        return fault;
    }
    int fd = -1;
    do {
        fd = open(path, flags | O_CLOEXEC, 0600);
    } while (fd < 0 && errno == EINTR);
    *fd_out = fd;
    return fd < 0 ? errno : 0;
}

static int try_mkdir(const char *path)
{
    int fault = dr_fault_io_pass();
    if (fault != 0) {
        return fault;
    }
    return mkdir(path, 0700) == 0 ? 0 : errno;
}

static int try_truncate(int fd)
{
    int fault = dr_fault_io_pass();
    if (fault != 0) {
        return fault;
    }
    return ftruncate(fd, 0) == 0 ? 0 : errno;
}

static int try_lock(int fd, int how)
{
    int fault = dr_fault_io_pass();
    if (fault != 0) {
        return fault;
    }
    int rc = 0;
    do {
        rc = flock(fd, how | LOCK_NB);
    } while (rc != 0 && errno == EINTR);
    return rc == 0 ? 0 : errno;
}

static int try_rename(const char *from, const char *to)
{
    int fault = dr_fault_io_pass();
    if (fault != 0) {
        return fault;
    }
    return rename(from, to) == 0 ? 0 : errno;
}

/* EINTR from close() has closed the descriptor on Linux; repeating could close another one. */
static void close_fd(int fd)
{
    if (fd >= 0) {
        (void)close(fd);
    }
}

static enum dr_code make_one_dir(const char *path, struct dr_err *err)
{
    int failure = try_mkdir(path);
    if (failure == 0) {
        return DR_OK;
    }
    /* Existing parents may answer EROFS or EACCES instead of EEXIST, so look before complaining. */
    struct stat info;
    if (stat(path, &info) == 0 && failure != EIO) {
        return S_ISDIR(info.st_mode) ? DR_OK : dr_fail_errno(err, ENOTDIR, "make folder", path);
    }
    return dr_fail_errno(err, failure, "make folder", path);
}

enum dr_code dr_dir_make(const char *path, struct dr_err *err)
{
    if (path[0] == '\0') {
        return dr_fail_errno(err, ENOENT, "make folder", "(empty path)");
    }
    DR_AUTO(free) char *part = dr_strdup(path);
    for (char *at = part + 1; *at != '\0'; at++) {
        if (*at == '/' && at[-1] != '/') {
            *at = '\0';
            DR_TRY(make_one_dir(part, err));
            *at = '/';
        }
    }
    return make_one_dir(part, err);
}

int dr_dir_fd(DIR *dir)
{
    return dirfd(dir);
}

enum dr_code dr_dir_sync(const char *path, struct dr_err *err)
{
    int fd = -1;
    int failure = try_open(path, O_RDONLY | O_DIRECTORY, &fd);
    if (failure != 0) {
        return dr_fail_errno(err, failure, "open folder", path);
    }
    failure = dr_fault_io_pass();
    if (failure == 0 && fsync(fd) != 0) {
        failure = errno;
    }
    close_fd(fd);
    /* Some network file systems cannot sync a folder; they then keep entries safe by themselves. */
    if (failure != 0 && failure != EINVAL && failure != ENOTSUP) {
        return dr_fail_errno(err, failure, "sync folder", path);
    }
    return DR_OK;
}

enum dr_code dr_file_open(const char *path, int flags, int *fd_out, struct dr_err *err)
{
    *fd_out = -1;
    int failure = try_open(path, flags, fd_out);
    if (failure != 0) {
        return dr_fail_errno(err, failure, (flags & O_CREAT) != 0 ? "create" : "open", path);
    }
    return DR_OK;
}

enum dr_code dr_file_write_all(int fd, const char *path, const void *data, size_t bytes,
                               struct dr_err *err)
{
    const unsigned char *at = data;
    size_t left = bytes;
    while (left > 0) {
        int failure = dr_fault_io_pass();
        ssize_t written = failure == 0 ? write(fd, at, left) : -1;
        if (written < 0) {
            failure = failure == 0 ? errno : failure;
            if (failure == EINTR) {
                continue;
            }
            return dr_fail_errno(err, failure, "write", path);
        }
        if (written == 0) { /* would loop for ever; seen only on odd devices */
            return dr_fail_errno(err, EIO, "write", path);
        }
        at += written;
        left -= (size_t)written;
    }
    return DR_OK;
}

enum dr_code dr_file_read_at(int fd, const char *path, uint64_t offset, void *data, size_t bytes,
                             size_t *got_out, struct dr_err *err)
{
    *got_out = 0;
    off_t end = 0;
    if (ckd_add(&end, offset, bytes)) {
        return dr_fail(err, DR_INPUT, "%s: cannot read: offset %llu is beyond any file", path,
                       (unsigned long long)offset);
    }
    unsigned char *to = data;
    while (*got_out < bytes) {
        int failure = dr_fault_io_pass();
        ssize_t got = -1;
        if (failure == 0) {
            got = pread(fd, to + *got_out, bytes - *got_out, (off_t)(offset + *got_out));
        }
        if (got < 0) {
            failure = failure == 0 ? errno : failure;
            if (failure == EINTR) {
                continue;
            }
            return dr_fail_errno(err, failure, "read", path);
        }
        if (got == 0) {
            break;
        }
        *got_out += (size_t)got;
    }
    return DR_OK;
}

enum dr_code dr_file_sync(int fd, const char *path, struct dr_err *err)
{
    int failure = dr_fault_io_pass();
    if (failure == 0 && fdatasync(fd) != 0) {
        failure = errno;
    }
    if (failure != 0) {
        return dr_fail_errno(err, failure, "sync", path);
    }
    return DR_OK;
}

enum dr_code dr_file_read_some(int fd, const char *path, void *data, size_t bytes, size_t *got_out,
                               struct dr_err *err)
{
    int failure = EINTR;
    while (failure == EINTR) {
        failure = dr_fault_io_pass();
        const ssize_t got = failure == 0 ? read(fd, data, bytes) : -1;
        if (got >= 0) {
            *got_out = (size_t)got;
            return DR_OK;
        }
        failure = failure == 0 ? errno : failure;
    }
    return dr_fail_errno(err, failure, "read", path);
}

enum dr_code dr_file_check_size(const char *path, size_t bytes, size_t bytes_max,
                                struct dr_err *err)
{
    if (bytes > bytes_max) {
        return dr_fail(err, DR_REFUSED, "%s: larger than the %zu bytes allowed here", path,
                       bytes_max);
    }
    return DR_OK;
}

/* Reads to the end in growing pieces: a pipe or /proc file does not know its size before. */
enum dr_code dr_file_read_whole(int fd, const char *path, size_t bytes_max, char **data_out,
                                size_t *bytes_out, struct dr_err *err)
{
    DR_AUTO(free) char *data = nullptr;
    size_t room = 0;
    size_t used = 0;
    for (;;) {
        if (used + 1 >= room) {
            room = room == 0 ? LOAD_BYTES_FIRST : room * 2;
            char *grown = dr_try_realloc(data, room);
            if (grown == nullptr) {
                return dr_fail_nomem(err);
            }
            data = grown;
        }
        size_t got = 0;
        DR_TRY(dr_file_read_some(fd, path, data + used, room - used - 1, &got, err));
        used += got;
        DR_TRY(dr_file_check_size(path, used, bytes_max, err));
        if (got == 0) {
            break;
        }
    }
    data[used] = '\0';
    *data_out = data;
    data = nullptr;
    *bytes_out = used;
    return DR_OK;
}

enum dr_code dr_file_load(const char *path, size_t bytes_max, char **data_out, size_t *bytes_out,
                          struct dr_err *err)
{
    *data_out = nullptr;
    *bytes_out = 0;
    int fd = -1;
    DR_TRY(dr_file_open(path, O_RDONLY, &fd, err));
    enum dr_code rc = dr_file_read_whole(fd, path, bytes_max, data_out, bytes_out, err);
    close_fd(fd);
    return rc;
}

static enum dr_code write_and_sync(const char *path, const void *data, size_t bytes,
                                   struct dr_err *err)
{
    int fd = -1;
    DR_TRY(dr_file_open(path, O_WRONLY | O_CREAT | O_TRUNC, &fd, err));
    enum dr_code rc = dr_file_write_all(fd, path, data, bytes, err);
    if (rc == DR_OK) {
        rc = dr_file_sync(fd, path, err);
    }
    close_fd(fd);
    return rc;
}

/* Sync the folder that holds `path`. */
static enum dr_code sync_parent(const char *path, struct dr_err *err)
{
    const char *slash = strrchr(path, '/');
    if (slash == nullptr) {
        return dr_dir_sync(".", err);
    }
    DR_AUTO(free) char *folder = dr_strndup(path, slash == path ? 1 : (size_t)(slash - path));
    return dr_dir_sync(folder, err);
}

enum dr_code dr_file_replace(const char *path, const void *data, size_t bytes, struct dr_err *err)
{
    /* A name per process and call, so that two writers cannot mix their bytes in one file. */
    static _Atomic unsigned calls;
    DR_AUTO(free)
    char *beside = dr_asprintf("%s.%ld-%u.new", path, (long)getpid(), atomic_fetch_add(&calls, 1));
    enum dr_code rc = write_and_sync(beside, data, bytes, err);
    if (rc == DR_OK) {
        int failure = try_rename(beside, path);
        if (failure != 0) {
            rc = dr_fail_errno(err, failure, "rename over", path);
        }
    }
    if (rc != DR_OK) {
        (void)unlink(beside);
    } else {
        DR_TRY(sync_parent(path, err));
    }
    return rc;
}

/* The text the holder left, cut at the first line end; "" when it cannot be read. */
static void read_holder(int fd, char *holder, size_t holder_bytes)
{
    if (holder == nullptr || holder_bytes == 0) {
        return;
    }
    ssize_t got = pread(fd, holder, holder_bytes - 1, 0);
    holder[got > 0 ? got : 0] = '\0';
    holder[strcspn(holder, "\n")] = '\0';
}

/* A real holder's lock is exclusive, so it keeps a shared lock out too. */
static bool is_only_probed(int fd)
{
    return try_lock(fd, LOCK_SH) == 0 && flock(fd, LOCK_UN) == 0;
}

/* dr_file_is_locked() holds a shared lock between two system calls. On a busy machine that can take
 * long, and it must not look like a real holder. */
static int lock_with_retry(int fd)
{
    int failure = 0;
    int held = 0;
    for (int i = 0; i < LOCK_PROBED_TRIES_MAX && held < LOCK_TRIES_MAX; i++) {
        failure = try_lock(fd, LOCK_EX);
        if (failure != EWOULDBLOCK) {
            break;
        }
        held += is_only_probed(fd) ? 0 : 1;
        (void)dr_wait_ms(LOCK_RETRY_MS, nullptr, nullptr);
    }
    return failure;
}

enum dr_code dr_file_lock(const char *path, const char *content, int *fd_out, char *holder,
                          size_t holder_bytes, struct dr_err *err)
{
    *fd_out = -1;
    if (holder != nullptr && holder_bytes > 0) {
        holder[0] = '\0';
    }
    int fd = -1;
    DR_TRY(dr_file_open(path, O_RDWR | O_CREAT, &fd, err));
    int failure = lock_with_retry(fd);
    enum dr_code rc = DR_OK;
    if (failure == EWOULDBLOCK) {
        char who[128];
        read_holder(fd, holder, holder_bytes);
        read_holder(fd, who, sizeof who);
        rc =
            dr_fail(err, DR_BUSY, "%s: held by %s", path, who[0] == '\0' ? "another process" : who);
        goto out;
    }
    if (failure != 0) {
        rc = dr_fail_errno(err, failure, "lock", path);
        goto out;
    }
    failure = try_truncate(fd);
    if (failure != 0) {
        rc = dr_fail_errno(err, failure, "truncate", path);
        goto out;
    }
    rc = dr_file_write_all(fd, path, content, strlen(content), err);
out:
    if (rc == DR_OK) {
        *fd_out = fd;
    } else {
        close_fd(fd);
    }
    return rc;
}

bool dr_file_is_locked(const char *path, char *holder, size_t holder_bytes)
{
    if (holder != nullptr && holder_bytes > 0) {
        holder[0] = '\0';
    }
    int fd = -1;
    if (try_open(path, O_RDONLY, &fd) != 0) {
        return false;
    }
    bool is_locked = try_lock(fd, LOCK_SH) == EWOULDBLOCK;
    if (is_locked) {
        read_holder(fd, holder, holder_bytes);
    }
    close_fd(fd);
    return is_locked;
}

enum dr_code dr_disk_free(const char *path, uint64_t *bytes_out, struct dr_err *err)
{
    *bytes_out = 0;
    int failure = dr_fault_io_pass();
    struct statvfs info;
    if (failure == 0 && statvfs(path, &info) != 0) {
        failure = errno;
    }
    if (failure != 0) {
        return dr_fail_errno(err, failure, "ask for free space", path);
    }
    /* f_bavail, because f_bfree includes the blocks reserved for root. */
    *bytes_out = (uint64_t)info.f_bavail * (uint64_t)info.f_frsize;
    return DR_OK;
}

char *dr_path_beside(const char *file, const char *path)
{
    const char *slash = strrchr(file, '/');
    if (path[0] == '/' || slash == nullptr) {
        return dr_strdup(path);
    }
    return dr_asprintf("%.*s/%s", (int)(slash - file), file, path);
}

char *dr_path_absolute(const char *path)
{
    char folder[PATH_MAX];
    if (path[0] == '/' || getcwd(folder, sizeof folder) == nullptr) {
        return dr_strdup(path);
    }
    return dr_asprintf("%s/%s", folder, path);
}
