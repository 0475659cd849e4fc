/* SPDX-License-Identifier: Apache-2.0 */
/* A tier in a folder. Its files are for other programs, so the owner's group may read them. */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "archive/tier/place_private.h"
#include "base/backoff.h"
#include "base/file.h"

constexpr int FOLDER_MODE = 0750;
constexpr int FILE_MODE = 0640;
constexpr int DEPTH_MAX = 4;

static char *parent_of(const char *path)
{
    const size_t bytes = (size_t)(strrchr(path, '/') - path);
    return dr_strndup(path, bytes > 0 ? bytes : 1);
}

static char *hidden_path_of(const char *path)
{
    const char *name = strrchr(path, '/') + 1;
    return dr_asprintf("%.*s.%s.tmp", (int)(name - path), path, name);
}

static enum dr_code fail_missing(int error, const char *what, const char *path, struct dr_err *err)
{
    return error == ENOENT ? dr_fail(err, DR_NOT_FOUND, "%s is missing", path)
                           : dr_fail_errno(err, error, what, path);
}

/* ---- writing ---- */

/* NOLINTNEXTLINE(misc-no-recursion): once for each part of the path */
static enum dr_code make_folder(const char *path, struct dr_err *err)
{
    if (access(path, F_OK) == 0) {
        return DR_OK;
    }
    DR_AUTO(free) char *parent = parent_of(path);
    DR_TRY(make_folder(parent, err));
    if (mkdir(path, FOLDER_MODE) != 0 && errno != EEXIST) {
        return dr_fail_errno(err, errno, "create", path);
    }
    return dr_dir_sync(parent, err);
}

enum dr_code tier_draft_init(struct tier_draft *d, const char *path, struct dr_err *err)
{
    DR_AUTO(free) char *folder = parent_of(path);
    *d = (struct tier_draft){dr_strdup(path), hidden_path_of(path), -1};
    DR_TRY(make_folder(folder, err));
    d->fd = open(d->hidden_path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, FILE_MODE);
    return d->fd >= 0 ? DR_OK : dr_fail_errno(err, errno, "create", d->hidden_path);
}

enum dr_code tier_draft_publish(struct tier_draft *d, struct dr_err *err)
{
    DR_AUTO(free) char *folder = parent_of(d->path);
    DR_TRY(dr_file_sync(d->fd, d->hidden_path, err));
    if (rename(d->hidden_path, d->path) != 0) {
        return dr_fail_errno(err, errno, "rename", d->hidden_path);
    }
    (void)close(d->fd);
    d->fd = -1;
    return dr_dir_sync(folder, err);
}

void tier_draft_fini(struct tier_draft *d)
{
    if (d->path != nullptr && d->fd >= 0) {
        (void)close(d->fd);
        (void)unlink(d->hidden_path);
    }
    dr_free(d->path);
    dr_free(d->hidden_path);
}

enum dr_code tier_folder_probe(const char *root, struct dr_err *err)
{
    DR_AUTO(free) char *nearest = dr_strdup(root);
    while (access(nearest, F_OK) != 0 && errno == ENOENT) {
        char *parent = parent_of(nearest);
        dr_free(nearest);
        nearest = parent;
    }
    DR_AUTO(free) char *path = dr_asprintf("%s/.drover-check-%016" PRIx64, nearest, dr_random());
    const int fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, FILE_MODE);
    if (fd < 0) {
        return dr_fail_errno(err, errno, "write to", nearest);
    }
    (void)unlink(path);
    const enum dr_code rc = dr_file_write_all(fd, nearest, "drover", strlen("drover"), err);
    (void)close(fd);
    return rc;
}

/* ---- reading and removing ---- */

enum dr_code tier_folder_stat(const char *path, uint64_t *bytes_out, struct dr_err *err)
{
    struct stat st;
    if (stat(path, &st) != 0) {
        return fail_missing(errno, "read", path, err);
    }
    *bytes_out = (uint64_t)st.st_size;
    return DR_OK;
}

enum dr_code tier_folder_read(const char *path, uint64_t offset, void *data, size_t bytes,
                              size_t *got_out, struct dr_err *err)
{
    const int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0) {
        return fail_missing(errno, "read", path, err);
    }
    const enum dr_code rc = dr_file_read_at(fd, path, offset, data, bytes, got_out, err);
    (void)close(fd);
    return rc;
}

enum dr_code tier_folder_remove(const char *root, const char *name, struct dr_err *err)
{
    DR_AUTO(free) char *path = dr_asprintf("%s/%s", root, name);
    DR_AUTO(free) char *hidden_path = hidden_path_of(path);
    DR_AUTO(free) char *folder = parent_of(path);
    if ((unlink(hidden_path) != 0 && errno != ENOENT) || (unlink(path) != 0 && errno != ENOENT)) {
        return dr_fail_errno(err, errno, "remove", path);
    }
    if (access(folder, F_OK) != 0) {
        return DR_OK;
    }
    DR_TRY(dr_dir_sync(folder, err));
    (void)rmdir(folder); /* if it is empty */
    return DR_OK;
}

bool tier_is_hidden(const char *file_name)
{
    return file_name[0] == '.' || file_name[0] == '_';
}

struct walk {
    const char *root;
    dr_tier_visit visit;
    void *arg;
};

/* NOLINTNEXTLINE(misc-no-recursion): DEPTH_MAX limits it */
static enum dr_code list(const struct walk *w, const char *folder, int depth, struct dr_err *err)
{
    DR_AUTO(free) char *path = dr_asprintf("%s/%s", w->root, folder);
    DIR *dir = opendir(path);
    if (dir == nullptr) {
        return errno == ENOENT ? DR_OK : dr_fail_errno(err, errno, "read", path);
    }
    enum dr_code rc = DR_OK;
    for (const struct dirent *entry; rc == DR_OK && (entry = readdir(dir)) != nullptr;) {
        DR_AUTO(free) char *name = dr_asprintf("%s/%s", folder, entry->d_name);
        struct stat st;
        if (tier_is_hidden(entry->d_name) || fstatat(dr_dir_fd(dir), entry->d_name, &st, 0) != 0) {
            continue;
        }
        if (!S_ISDIR(st.st_mode)) {
            rc = w->visit(w->arg, name, (uint64_t)st.st_size, err);
        } else if (depth < DEPTH_MAX) {
            rc = list(w, name, depth + 1, err);
        }
    }
    (void)closedir(dir);
    return rc;
}

enum dr_code tier_folder_list(const char *root, const char *folder, dr_tier_visit visit, void *arg,
                              struct dr_err *err)
{
    return list(&(struct walk){root, visit, arg}, folder, 0, err);
}
