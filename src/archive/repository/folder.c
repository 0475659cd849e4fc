/* SPDX-License-Identifier: Apache-2.0 */
/* The repository in the local folder DATA/archive: an object is a file. No state; any thread. */
#include "archive/repository/repository.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/fault.h"
#include "base/file.h"
#include "base/mem.h"

constexpr size_t PATH_BYTES = DR_REPOSITORY_PATH_BYTES;

struct dr_appender {
    int fd;
    char path[PATH_BYTES];
};

/* The errno of a system call, or of a failure that a test has asked for; 0 on success. */
#define FAILURE_OF(call) (dr_fault_io_pass() != 0 ? EIO : TEMP_FAILURE_RETRY(call) == 0 ? 0 : errno)

static char *locate_in_data(const struct dr_repository *r, const char *name, char *text,
                            size_t bytes)
{
    (void)snprintf(text, bytes, "%s/archive/%s", r->location, name);
    return text;
}

static char *locate_in_single(const struct dr_repository *r, const char *name, char *text,
                              size_t bytes)
{
    (void)snprintf(text, bytes, "%s%s", r->location, name + strcspn(name, "/"));
    return text;
}

static char *locate(const struct dr_repository *r, const char *name, char *text, size_t bytes)
{
    return r->ops->locate(r, name, text, bytes);
}

static char *locate_parent(const struct dr_repository *r, const char *name, char path[PATH_BYTES])
{
    char *slash = strrchr(locate(r, name, path, PATH_BYTES), '/');
    if (slash != nullptr) {
        *slash = '\0';
    }
    return path;
}

/* Makes the name of an operation's folder durable. */
static enum dr_code sync_roots(const struct dr_repository *r, struct dr_err *err)
{
    char path[PATH_BYTES];
    DR_TRY(dr_dir_sync(r->location, err));
    return dr_dir_sync(locate_parent(r, "", path), err);
}

static enum dr_code put_file(const struct dr_repository *r, const char *name, const void *data,
                             size_t bytes, struct dr_err *err)
{
    char path[PATH_BYTES];
    DR_TRY(dr_dir_make(locate_parent(r, name, path), err));
    DR_TRY(dr_file_replace(locate(r, name, path, sizeof path), data, bytes, err));
    return sync_roots(r, err);
}

static enum dr_code get_range(const struct dr_repository *r, const char *name, uint64_t offset,
                              void *data, size_t bytes, size_t *got_out, struct dr_err *err)
{
    char path[PATH_BYTES];
    int fd = -1;
    *got_out = 0;
    DR_TRY(dr_file_open(locate(r, name, path, sizeof path), O_RDONLY, &fd, err));
    enum dr_code rc = dr_file_read_at(fd, path, offset, data, bytes, got_out, err);
    (void)close(fd);
    return rc;
}

static enum dr_code write_at(int fd, const char *path, uint64_t offset, const void *data,
                             size_t bytes, struct dr_err *err)
{
    if (lseek(fd, (off_t)offset, SEEK_SET) < 0) {
        return dr_fail_errno(err, errno, "seek in", path);
    }
    DR_TRY(dr_file_write_all(fd, path, data, bytes, err));
    return dr_file_sync(fd, path, err);
}

static enum dr_code overwrite_range(const struct dr_repository *r, const char *name,
                                    uint64_t offset, const void *data, size_t bytes,
                                    struct dr_err *err)
{
    char path[PATH_BYTES];
    int fd = -1;
    DR_TRY(dr_file_open(locate(r, name, path, sizeof path), O_WRONLY, &fd, err));
    const enum dr_code rc = write_at(fd, path, offset, data, bytes, err);
    (void)close(fd);
    return rc;
}

static enum dr_code stat_file(const struct dr_repository *r, const char *name, uint64_t *bytes_out,
                              struct dr_err *err)
{
    char path[PATH_BYTES];
    struct stat info = {};
    *bytes_out = 0;
    (void)locate(r, name, path, sizeof path);
    const int failure = FAILURE_OF(stat(path, &info));
    if (failure != 0) {
        return dr_fail_errno(err, failure, "look at", path);
    }
    if (!S_ISREG(info.st_mode)) {
        return dr_fail(err, DR_INPUT, "%s: is not a regular file; move it away", path);
    }
    *bytes_out = (uint64_t)info.st_size;
    return DR_OK;
}

static enum dr_code visit_entry(DIR *entries, const char *folder, const char *file,
                                dr_repository_visit visit, void *arg, struct dr_err *err)
{
    char name[DR_REPOSITORY_NAME_BYTES];
    struct stat info = {};
    if (strcmp(file, ".") == 0 || strcmp(file, "..") == 0) {
        return DR_OK;
    }
    const int failure = FAILURE_OF(fstatat(dr_dir_fd(entries), file, &info, 0));
    (void)snprintf(name, sizeof name, "%s%s%s", folder, file, S_ISDIR(info.st_mode) ? "/" : "");
    if (failure != 0) {
        return failure == ENOENT ? DR_OK : dr_fail_errno(err, failure, "look at", name);
    }
    const struct dr_repository_entry entry = {
        .name = name, .bytes = S_ISREG(info.st_mode) ? (uint64_t)info.st_size : 0};
    return visit(arg, &entry, err);
}

static enum dr_code list_folder(const struct dr_repository *r, const char *folder,
                                dr_repository_visit visit, void *arg, struct dr_err *err)
{
    char path[PATH_BYTES];
    int failure = dr_fault_io_pass();
    (void)locate(r, folder, path, sizeof path);
    DIR *entries = failure == 0 ? opendir(path) : nullptr;
    if (entries == nullptr) {
        failure = failure == 0 ? errno : failure;
        return failure == ENOENT ? DR_OK : dr_fail_errno(err, failure, "open folder", path);
    }
    enum dr_code rc = DR_OK;
    while (rc == DR_OK) {
        errno = 0;
        const struct dirent *entry = readdir(entries);
        if (entry == nullptr) {
            rc = errno == 0 ? DR_OK : dr_fail_errno(err, errno, "read folder", path);
            break;
        }
        rc = visit_entry(entries, folder, entry->d_name, visit, arg, err);
    }
    (void)closedir(entries);
    return rc;
}

static enum dr_code remove_name(const struct dr_repository *r, const char *name, struct dr_err *err)
{
    char path[PATH_BYTES];
    const bool is_folder = name[0] != '\0' && name[strlen(name) - 1] == '/';
    (void)locate(r, name, path, sizeof path);
    const int failure = FAILURE_OF(is_folder ? rmdir(path) : unlink(path));
    if (is_folder && (failure == ENOTEMPTY || failure == ENOTDIR)) { /* ENOTDIR: a symbolic link */
        return dr_dir_sync(path, err);
    }
    if (failure != 0 && failure != ENOENT) {
        return dr_fail_errno(err, failure, "remove", path);
    }
    /* Also if it was missing: the last removal may have crashed before its sync. */
    return is_folder && access(locate_parent(r, "", path), F_OK) == 0 ? dr_dir_sync(path, err)
                                                                      : DR_OK;
}

static enum dr_code move_folder(const struct dr_repository *r, const char *folder, const char *to,
                                struct dr_err *err)
{
    char old_path[PATH_BYTES];
    char new_path[PATH_BYTES];
    (void)locate_parent(r, folder, old_path);
    (void)locate_parent(r, to, new_path);
    const int failure = FAILURE_OF(rename(old_path, new_path));
    return failure == 0 ? sync_roots(r, err)
                        : dr_fail_errno(err, failure, "move a folder to", new_path);
}

static enum dr_code measure_space(const struct dr_repository *r, uint64_t *free_bytes_out,
                                  struct dr_err *err)
{
    char path[PATH_BYTES];
    const bool is_there = access(locate_parent(r, "", path), F_OK) == 0;
    return dr_disk_free(is_there ? path : r->location, free_bytes_out, err);
}

static void close_file(struct dr_appender *a)
{
    if (a != nullptr && a->fd >= 0) {
        (void)close(a->fd);
    }
    dr_free(a);
}

static enum dr_code lock_file(const struct dr_appender *a, struct dr_err *err)
{
    const int failure = FAILURE_OF(flock(a->fd, LOCK_EX | LOCK_NB));
    if (failure == EWOULDBLOCK) {
        return dr_fail(err, DR_BUSY, "%s: another worker still has it open for writing", a->path);
    }
    return failure == 0 ? DR_OK : dr_fail_errno(err, failure, "lock", a->path);
}

static enum dr_code open_locked(const struct dr_repository *r, const char *name, bool may_create,
                                struct dr_appender *a, struct dr_err *err)
{
    char folder[PATH_BYTES];
    DR_TRY(may_create ? dr_dir_make(locate_parent(r, name, folder), err) : DR_OK);
    DR_TRY(dr_file_open(locate(r, name, a->path, sizeof a->path),
                        O_RDWR | O_APPEND | (may_create ? O_CREAT : 0), &a->fd, err));
    DR_TRY(lock_file(a, err));
    if (may_create) {
        DR_TRY(dr_dir_sync(folder, err));
        DR_TRY(sync_roots(r, err));
    }
    return DR_OK;
}

static enum dr_code open_file(const struct dr_repository *r, const char *name, bool may_create,
                              struct dr_appender **out, struct dr_err *err)
{
    struct dr_appender *a = dr_malloc(sizeof *a);
    *out = nullptr;
    a->fd = -1;
    enum dr_code rc = open_locked(r, name, may_create, a, err);
    if (rc != DR_OK) {
        close_file(a);
        return rc;
    }
    *out = a;
    return DR_OK;
}

static enum dr_code append_bytes(struct dr_appender *a, const void *data, size_t bytes,
                                 struct dr_err *err)
{
    return dr_file_write_all(a->fd, a->path, data, bytes, err);
}

static enum dr_code resize_file(struct dr_appender *a, uint64_t bytes, struct dr_err *err)
{
    const int failure = FAILURE_OF(ftruncate(a->fd, (off_t)bytes));
    return failure == 0 ? DR_OK : dr_fail_errno(err, failure, "set the length of", a->path);
}

static enum dr_code sync_file(struct dr_appender *a, struct dr_err *err)
{
    return dr_file_sync(a->fd, a->path, err);
}

struct dr_repository dr_repository_folder(const char *data_dir)
{
    static const struct dr_repository_ops ops = {.put = put_file,
                                                 .get = get_range,
                                                 .stat = stat_file,
                                                 .list = list_folder,
                                                 .remove = remove_name,
                                                 .locate = locate_in_data,
                                                 .space = measure_space,
                                                 .overwrite = overwrite_range,
                                                 .move = move_folder,
                                                 .open = open_file,
                                                 .append = append_bytes,
                                                 .resize = resize_file,
                                                 .sync = sync_file,
                                                 .close = close_file};
    return (struct dr_repository){.ops = &ops, .location = data_dir};
}

static enum dr_code refuse_removal(const struct dr_repository *r, const char *name,
                                   struct dr_err *err)
{
    return dr_fail(err, DR_REFUSED, "%s: is only open for reading", r->location);
}

static enum dr_code refuse_put(const struct dr_repository *r, const char *name, const void *data,
                               size_t bytes, struct dr_err *err)
{
    return refuse_removal(r, name, err);
}

struct dr_repository dr_repository_single(const char *path)
{
    static const struct dr_repository_ops ops = {.put = refuse_put,
                                                 .get = get_range,
                                                 .stat = stat_file,
                                                 .list = list_folder,
                                                 .remove = refuse_removal,
                                                 .locate = locate_in_single};
    return (struct dr_repository){.ops = &ops, .location = path};
}
