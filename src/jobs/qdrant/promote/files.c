/* SPDX-License-Identifier: Apache-2.0 */
/* Reads and replaces files that belong to another program, and often to another user. Blocks. */
#include "jobs/qdrant/promote/promote_private.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

#include "adapters/qdrant/client.h"
#include "base/fault.h"
#include "base/file.h"

/* Qdrant deletes a file with this prefix from a log's folder, and ignores it elsewhere. */
#define TEMPORARY "tmp-drover"

const char *promote_id(const json_t *id, char buf[PROMOTE_ID_BYTES])
{
    dr_copy_text(buf, PROMOTE_ID_BYTES, json_is_string(id) ? json_string_value(id) : "");
    if (json_is_integer(id)) {
        (void)snprintf(buf, PROMOTE_ID_BYTES, "%lld", json_integer_value(id));
    }
    return buf;
}

const char *promote_path(const char *folder, const char *name, char buf[PATH_MAX])
{
    if (snprintf(buf, PATH_MAX, "%s/%s", folder, name) >= PATH_MAX) {
        buf[0] = '\0'; /* names no file */
    }
    return buf;
}

bool promote_exists(const char *folder, const char *name)
{
    char path[PATH_MAX];
    return access(promote_path(folder, name, path), F_OK) == 0 || errno != ENOENT;
}

enum dr_code promote_load(const char *folder, const char *name, bool is_required, json_t **out,
                          struct dr_err *err)
{
    char path[PATH_MAX];
    DR_AUTO(free) char *text = nullptr;
    size_t bytes = 0;
    *out = nullptr;
    if (!is_required && !promote_exists(folder, name)) {
        return DR_OK;
    }
    DR_TRY(
        dr_file_load(promote_path(folder, name, path), PROMOTE_FILE_BYTES_MAX, &text, &bytes, err));
    const enum dr_code rc = dr_qdrant_parse((struct dr_json_span){text, bytes}, out, err);
    if (rc == DR_CORRUPT) {
        return dr_fail(err, DR_CORRUPT, "%s: is not valid JSON", path);
    }
    return rc;
}

static enum dr_code copy_owner(int fd, const char *path, const struct stat *like,
                               struct dr_err *err)
{
    struct stat own;
    if (fstat(fd, &own) != 0 || ((own.st_uid != like->st_uid || own.st_gid != like->st_gid) &&
                                 fchown(fd, like->st_uid, like->st_gid) != 0)) {
        return dr_fail_errno(err, errno, "set the owner of", path);
    }
    return fchmod(fd, like->st_mode & ALLPERMS) == 0
               ? DR_OK
               : dr_fail_errno(err, errno, "set the mode of", path);
}

static enum dr_code fill(int fd, const char *path, const struct promote_content *c,
                         const struct stat *like, struct dr_err *err)
{
    DR_TRY(dr_file_write_all(fd, path, c->head, c->head_bytes, err));
    DR_TRY(c->rest_bytes > 0 ? dr_file_write_all(fd, path, c->rest, c->rest_bytes, err) : DR_OK);
    if (c->file_bytes > c->head_bytes + c->rest_bytes && ftruncate(fd, (off_t)c->file_bytes) != 0) {
        return dr_fail_errno(err, errno, "extend", path);
    }
    DR_TRY(copy_owner(fd, path, like, err));
    /* fdatasync may leave out the owner. */
    return fsync(fd) == 0 ? DR_OK : dr_fail_errno(err, errno, "sync", path);
}

static enum dr_code write_new(const char *path, const struct promote_content *c,
                              const struct stat *like, struct dr_err *err)
{
    int fd = -1;
    (void)unlink(path);
    DR_TRY(dr_file_open(path, O_WRONLY | O_CREAT | O_EXCL, &fd, err));
    const enum dr_code rc = fill(fd, path, c, like, err);
    (void)close(fd);
    DR_TRY(rc);
    return dr_fault_pass("promote.written", err);
}

enum dr_code promote_replace(const char *folder, const char *name,
                             const struct promote_content *content, const struct stat *like,
                             struct dr_err *err)
{
    char path[PATH_MAX];
    char temporary[PATH_MAX];
    struct stat own;
    const bool exists = stat(promote_path(folder, name, path), &own) == 0;
    enum dr_code rc =
        write_new(promote_path(folder, TEMPORARY, temporary), content, exists ? &own : like, err);
    if (rc == DR_OK && rename(temporary, path) != 0) {
        rc = dr_fail_errno(err, errno, "rename over", path);
    }
    if (rc != DR_OK) {
        (void)unlink(temporary);
        return rc;
    }
    DR_TRY(dr_dir_sync(folder, err));
    return dr_fault_pass("promote.replaced", err);
}

enum dr_code promote_remove(const char *folder, const char *name, struct dr_err *err)
{
    char path[PATH_MAX];
    if (unlink(promote_path(folder, name, path)) != 0) {
        return errno == ENOENT ? DR_OK : dr_fail_errno(err, errno, "remove", path);
    }
    DR_TRY(dr_dir_sync(folder, err));
    return dr_fault_pass("promote.removed", err);
}

enum dr_code promote_make_folder(const char *parent, const char *name, const char *like,
                                 struct dr_err *err)
{
    char path[PATH_MAX];
    struct stat model;
    int fd = -1;
    if (stat(like, &model) != 0) {
        return dr_fail_errno(err, errno, "read", like);
    }
    if (mkdir(promote_path(parent, name, path), S_IRWXU) != 0 && errno != EEXIST) {
        return dr_fail_errno(err, errno, "create", path);
    }
    DR_TRY(dr_file_open(path, O_RDONLY | O_DIRECTORY | O_NOFOLLOW, &fd, err));
    enum dr_code rc = copy_owner(fd, path, &model, err);
    (void)close(fd);
    return rc == DR_OK ? dr_dir_sync(parent, err) : rc;
}

enum dr_code promote_check_writable(const char *folder, const char *name, struct dr_err *err)
{
    char path[PATH_MAX];
    struct stat s;
    if (access(folder, W_OK) != 0) {
        return dr_fail_errno(err, errno, "write to", folder);
    }
    if (lstat(promote_path(folder, name, path), &s) != 0) {
        return errno == ENOENT ? DR_OK : dr_fail_errno(err, errno, "read", path);
    }
    if (S_ISLNK(s.st_mode)) {
        return dr_fail(err, DR_REFUSED, "%s is a symbolic link, which Qdrant never makes", path);
    }
    if (geteuid() != 0 &&
        (s.st_uid != geteuid() || (s.st_gid != getegid() && !group_member(s.st_gid)))) {
        return dr_fail(err, DR_DENIED,
                       "%s must keep its owner %u and group %u; run drover as that user or as root",
                       path, (unsigned)s.st_uid, (unsigned)s.st_gid);
    }
    return DR_OK;
}
