/* SPDX-License-Identifier: Apache-2.0 */
/* Removes segments, but only those that belong to the operation. No state; any thread. */
#include "archive/archive_private.h"

#include <string.h>

enum dr_code dr_archive_discard(const struct dr_archive_place *place, struct dr_err *err)
{
    struct archive_segment s;
    archive_segment_init(&s, place, &(struct dr_archive_known){0});
    enum dr_code rc = archive_segment_stat(&s, err);
    if (rc == DR_OK) {
        rc = archive_identify(&s, NULL, err);
    }
    if (rc == DR_OK && s.header_bytes == 0) { /* then the records say whose it is */
        rc = archive_scan(&s, NULL, ARCHIVE_BY_HEADER, err);
    }
    if (rc == DR_OK) {
        rc = place->repository.ops->remove(&place->repository, s.name, err);
    }
    archive_segment_fini(&s);
    return rc;
}

struct removal {
    struct dr_archive_place place;
    uint64_t bytes;
};

static enum dr_code remove_entry(void *arg, const struct dr_repository_entry *entry,
                                 struct dr_err *err)
{
    struct removal *r = arg;
    const struct dr_repository *repository = &r->place.repository;
    r->place.step_id = archive_step_of(entry->name);
    enum dr_code rc = r->place.step_id != 0 ? dr_archive_discard(&r->place, err)
                                            : repository->ops->remove(repository, entry->name, err);
    if (rc == DR_CONFLICT) {
        dr_err_clear(err);
        return DR_OK;
    }
    r->bytes += rc == DR_OK ? entry->bytes : 0;
    return rc;
}

enum dr_code dr_archive_remove(const struct dr_archive_place *place, uint64_t *bytes_out,
                               struct dr_err *err)
{
    char folder[DR_REPOSITORY_NAME_BYTES];
    const struct dr_repository *repository = &place->repository;
    struct removal r = {.place = *place};
    enum dr_code rc = repository->ops->list(repository, archive_folder_name(place->op_id, folder),
                                            remove_entry, &r, err);
    if (bytes_out != NULL) {
        *bytes_out = r.bytes;
    }
    return rc == DR_OK ? repository->ops->remove(repository, folder, err) : rc;
}
