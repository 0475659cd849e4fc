/* SPDX-License-Identifier: Apache-2.0 */
/* Removes what belongs to an operation, and nothing else. No state; any thread. */
#include "archive/segment.h"

#include <string.h>

#include "archive/manifest.h"

static enum dr_code identify_owner(struct archive_segment *s, struct dr_err *err)
{
    DR_TRY(archive_segment_stat(s, err));
    DR_TRY(archive_identify(s, nullptr, err));
    if (s->header_bytes == 0) { /* then the records say whose it is */
        DR_TRY(archive_scan(s, nullptr, ARCHIVE_BY_HEADER, err));
    }
    return DR_OK;
}

enum dr_code dr_archive_check_owner(const struct dr_archive_location *location, struct dr_err *err)
{
    struct archive_segment s;
    archive_segment_init(&s, location, &(struct dr_archive_known){});
    enum dr_code rc = identify_owner(&s, err);
    archive_segment_fini(&s);
    return rc;
}

enum dr_code dr_archive_discard(const struct dr_archive_location *location, struct dr_err *err)
{
    char name[DR_REPOSITORY_NAME_BYTES];
    DR_TRY(dr_archive_check_owner(location, err));
    return location->repository.ops->remove(&location->repository,
                                            archive_segment_name(location, name), err);
}

struct removal {
    struct dr_archive_location location;
    char manifest[DR_REPOSITORY_NAME_BYTES];
    bool is_own_folder; /* no manifest says otherwise */
    uint64_t bytes;     /* of segments */
};

static enum dr_code remove_entry(void *arg, const struct dr_repository_entry *entry,
                                 struct dr_err *err)
{
    struct removal *r = arg;
    const struct dr_repository *repository = &r->location.repository;
    r->location.step_id = archive_shift_step(&r->location, archive_step_of(entry->name));
    if (r->location.step_id == 0) {
        return r->is_own_folder && strcmp(entry->name, r->manifest) != 0
                   ? repository->ops->remove(repository, entry->name, err)
                   : DR_OK;
    }
    enum dr_code rc = dr_archive_discard(&r->location, err);
    if (rc == DR_CONFLICT) {
        dr_err_clear(err);
        return DR_OK;
    }
    r->bytes += rc == DR_OK ? entry->bytes : 0;
    return rc;
}

static enum dr_code check_manifest(struct removal *r, struct dr_err *err)
{
    struct dr_manifest manifest;
    enum dr_code rc = dr_manifest_load(&r->location, &manifest, err);
    dr_manifest_fini(&manifest);
    r->is_own_folder = rc != DR_CONFLICT;
    if (rc == DR_CONFLICT || rc == DR_NOT_FOUND || rc == DR_CORRUPT) {
        dr_err_clear(err);
        return DR_OK;
    }
    return rc;
}

static enum dr_code remove_contents(struct removal *r, const struct dr_repository *repository,
                                    const char *folder, struct dr_err *err)
{
    DR_TRY(check_manifest(r, err));
    DR_TRY(repository->ops->list(repository, folder, remove_entry, r, err));
    if (r->is_own_folder) {
        DR_TRY(repository->ops->remove(repository, r->manifest, err));
    }
    return DR_OK;
}

/* The manifest goes last, so that a folder that is half removed still says whose it is. */
enum dr_code dr_archive_remove(const struct dr_archive_location *location, uint64_t *bytes_out,
                               struct dr_err *err)
{
    char folder[DR_REPOSITORY_NAME_BYTES];
    const struct dr_repository *repository = &location->repository;
    struct removal r = {.location = *location};
    (void)archive_folder_name(location->op_id, folder);
    (void)archive_manifest_name(location->op_id, r.manifest);
    enum dr_code rc = remove_contents(&r, repository, folder, err);
    if (bytes_out != nullptr) {
        *bytes_out = r.bytes;
    }
    return rc == DR_OK ? repository->ops->remove(repository, folder, err) : rc;
}
