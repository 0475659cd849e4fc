/* SPDX-License-Identifier: Apache-2.0 */
/* Copies an operation's folder from one repository to another. No state; any thread. */
#include "archive/transfer/copy.h"

#include <stdio.h>
#include <string.h>

#include "archive/remote/remote.h"
#include "archive/segment.h"
#include "base/fault.h"
#include "base/str.h"

#define STAGE "import"

constexpr size_t PIECE_BYTES = 4 * 1024 * 1024;
constexpr size_t NUMBER_BYTES = 32;

static enum dr_code remove_entry(void *arg, const struct dr_repository_entry *entry,
                                 struct dr_err *err)
{
    const struct dr_repository *r = arg;
    return r->ops->remove(r, entry->name, err);
}

enum dr_code dr_archive_copy_drop(const struct dr_repository *r, struct dr_err *err)
{
    struct dr_repository own = *r;
    DR_TRY(r->ops->list(r, STAGE "/", remove_entry, &own, err));
    return r->ops->remove(r, STAGE "/", err);
}

static enum dr_code copy_bytes(const struct dr_repository *from, const char *name,
                               const struct dr_repository *to, struct dr_appender *a,
                               uint64_t bytes, struct dr_err *err)
{
    size_t got = 1;
    DR_AUTO(free) void *piece = dr_malloc(PIECE_BYTES);
    DR_TRY(to->ops->resize(a, 0, err));
    for (uint64_t at = 0; at < bytes && got > 0; at += got) {
        const size_t wanted = bytes - at < PIECE_BYTES ? (size_t)(bytes - at) : PIECE_BYTES;
        DR_TRY(from->ops->get(from, name, at, piece, wanted, &got, err));
        DR_TRY(to->ops->append(a, piece, got, err));
        if (dr_remote_is_repository(to)) {
            DR_TRY(to->ops->sync(a, err));
        }
    }
    return to->ops->sync(a, err);
}

/* An object that grows meanwhile is copied as it was at the start. A bucket ignores the folder's
 * name, and gets a piece with each sync. */
static enum dr_code copy_object(const struct dr_repository *from, const char *name,
                                const struct dr_repository *to, struct dr_err *err)
{
    char staged[DR_REPOSITORY_NAME_BYTES];
    struct dr_appender *a = nullptr;
    uint64_t bytes = 0;
    (void)snprintf(staged, sizeof staged, STAGE "%s", strchr(name, '/'));
    DR_TRY(from->ops->stat(from, name, &bytes, err));
    DR_TRY(to->ops->open(to, staged, true, &a, err));
    enum dr_code rc = copy_bytes(from, name, to, a, bytes, err);
    to->ops->close(a);
    dr_fault_point("import.copied");
    return rc;
}

static enum dr_code check_space(const struct dr_repository *r,
                                const struct dr_archive_objects *segments, uint64_t bytes,
                                struct dr_err *err)
{
    char needed[NUMBER_BYTES];
    char left[NUMBER_BYTES];
    uint64_t free_bytes = UINT64_MAX;
    for (size_t i = 0; i < segments->count; i++) {
        bytes += segments->at[i].bytes;
    }
    DR_TRY(r->ops->space == nullptr ? DR_OK : r->ops->space(r, &free_bytes, err));
    if (free_bytes < bytes) {
        return dr_fail(err, DR_FULL, "%s: has %s free, and the copy needs %s; make room",
                       r->location, dr_human_bytes(free_bytes, left, sizeof left),
                       dr_human_bytes(bytes, needed, sizeof needed));
    }
    return DR_OK;
}

static enum dr_code copy_segment(const struct dr_archive_location *from,
                                 const struct dr_repository *to, struct dr_err *err)
{
    char name[DR_REPOSITORY_NAME_BYTES];
    enum dr_code rc = dr_archive_check_owner(from, err);
    if (rc == DR_CONFLICT) {
        dr_err_clear(err);
        return DR_OK;
    }
    return rc == DR_OK ? copy_object(&from->repository, archive_segment_name(from, name), to, err)
                       : rc;
}

/* The manifest is copied first, so it is never newer than the segments. */
enum dr_code dr_archive_copy(const struct dr_archive_location *from, const struct dr_repository *to,
                             uint64_t spare_bytes, struct dr_err *err)
{
    char name[DR_REPOSITORY_NAME_BYTES];
    DR_AUTO(objects) struct dr_archive_objects segments = {};
    struct dr_archive_location location = *from;
    DR_TRY(dr_archive_copy_drop(to, err));
    DR_TRY(copy_object(&from->repository, archive_manifest_name(from->op_id, name), to, err));
    if (dr_uid_is_encrypted(from->op_uid)) {
        DR_TRY(copy_object(&from->repository, dr_data_key_name(from->op_id, name), to, err));
    }
    DR_TRY(dr_archive_list_segments(from, &segments, err));
    DR_TRY(check_space(to, &segments, spare_bytes, err));
    for (size_t i = 0; i < segments.count; i++) {
        location.step_id = segments.at[i].id;
        DR_TRY(copy_segment(&location, to, err));
    }
    return DR_OK;
}

/* A missing object is fine. */
static enum dr_code put_whole(const struct dr_archive_location *from, const char *file,
                              const struct dr_repository *to, struct dr_err *err)
{
    char name[DR_REPOSITORY_NAME_BYTES];
    const struct dr_repository *r = &from->repository;
    uint64_t bytes = 0;
    size_t got = 0;
    (void)snprintf(name, sizeof name, "op-%" PRId64 "/%s", from->op_id, file);
    enum dr_code rc = r->ops->stat(r, name, &bytes, err);
    if (rc == DR_NOT_FOUND) {
        dr_err_clear(err);
        return DR_OK;
    }
    DR_TRY(rc);
    DR_AUTO(free) void *data = dr_try_malloc((size_t)bytes + 1);
    if (data == nullptr) {
        return dr_fail_nomem(err);
    }
    DR_TRY(r->ops->get(r, name, 0, data, (size_t)bytes, &got, err));
    return to->ops->put(to, name, data, got, err);
}

enum dr_code dr_archive_upload(const struct dr_archive_location *from,
                               const struct dr_repository *to, struct dr_err *err)
{
    DR_AUTO(objects) struct dr_archive_objects segments = {};
    struct dr_archive_location location = *from;
    DR_TRY(put_whole(from, "key", to, err));
    DR_TRY(dr_archive_list_segments(from, &segments, err));
    for (size_t i = 0; i < segments.count; i++) {
        location.step_id = segments.at[i].id;
        DR_TRY(copy_segment(&location, to, err));
    }
    return put_whole(from, "manifest.json", to, err);
}

struct dr_archive_location dr_archive_copy_location(const struct dr_archive_location *from,
                                                    const struct dr_repository *to,
                                                    char path[DR_REPOSITORY_PATH_BYTES])
{
    struct dr_archive_location location = *from;
    location.repository =
        dr_repository_single(to->ops->locate(to, STAGE, path, DR_REPOSITORY_PATH_BYTES));
    return location;
}

enum dr_code dr_archive_copy_keep(const struct dr_repository *r, int64_t op_id, struct dr_err *err)
{
    char folder[DR_REPOSITORY_NAME_BYTES];
    return r->ops->move(r, STAGE "/", archive_folder_name(op_id, folder), err);
}
