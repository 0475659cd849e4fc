/* SPDX-License-Identifier: Apache-2.0 */
/* Lists folders and segments, and reads a segment's totals. No state; any thread. */
#include "archive/segment.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "archive/manifest.h"
#include "base/array.h"
#include "base/bytes.h"

void dr_archive_objects_add(struct dr_archive_objects *list, const struct dr_archive_object *object)
{
    DR_ARRAY_GROW(list->at, list->count, list->room);
    list->at[list->count++] = *object;
}

static int compare_ids(const void *a, const void *b)
{
    const struct dr_archive_object *x = a;
    const struct dr_archive_object *y = b;
    return (x->id > y->id) - (x->id < y->id);
}

void dr_archive_objects_sort(struct dr_archive_objects *list)
{
    if (list->count > 0) {
        qsort(list->at, list->count, sizeof *list->at, compare_ids);
    }
}

const struct dr_archive_object *dr_archive_objects_find(const struct dr_archive_objects *list,
                                                        int64_t id)
{
    const struct dr_archive_object key = {.id = id};
    return list->count == 0 ? nullptr
                            : bsearch(&key, list->at, list->count, sizeof key, compare_ids);
}

int64_t dr_archive_step_named(const struct dr_archive_location *location, const char *name)
{
    return archive_shift_step(location, archive_step_of(name));
}

struct listing {
    struct dr_archive_objects *list;
    const struct dr_archive_location *location; /* NULL: folders are listed */
};

static enum dr_code take_entry(void *arg, const struct dr_repository_entry *entry,
                               struct dr_err *err)
{
    const struct listing *l = arg;
    const int64_t id = l->location == nullptr ? archive_op_of(entry->name)
                                              : dr_archive_step_named(l->location, entry->name);
    const struct dr_archive_object object = {.id = id, .bytes = entry->bytes};
    if (object.id != 0) {
        dr_archive_objects_add(l->list, &object);
    }
    return DR_OK;
}

static enum dr_code list_sorted(const struct dr_repository *repository, const char *folder,
                                struct listing l, struct dr_err *err)
{
    *l.list = (struct dr_archive_objects){};
    enum dr_code rc = repository->ops->list(repository, folder, take_entry, &l, err);
    dr_archive_objects_sort(l.list);
    return rc;
}

enum dr_code dr_archive_list_folders(const struct dr_repository *repository,
                                     struct dr_archive_objects *out, struct dr_err *err)
{
    return list_sorted(repository, "", (struct listing){out, nullptr}, err);
}

enum dr_code dr_archive_has_folder(const char *data_dir, int64_t op_id, bool *has_out,
                                   struct dr_err *err)
{
    struct stat info;
    DR_AUTO(free) char *path = dr_asprintf(DR_ARCHIVE_FOLDER, data_dir, op_id);
    *has_out = lstat(path, &info) == 0;
    if (*has_out || errno == ENOENT) {
        return DR_OK;
    }
    /* The listing names the cause in the repository's own terms. */
    const struct dr_repository repository = dr_repository_folder(data_dir);
    struct dr_archive_objects folders = {};
    const enum dr_code rc = dr_archive_list_folders(&repository, &folders, err);
    dr_free(folders.at);
    return rc;
}

enum dr_code dr_archive_list_segments(const struct dr_archive_location *location,
                                      struct dr_archive_objects *out, struct dr_err *err)
{
    char folder[DR_REPOSITORY_NAME_BYTES];
    return list_sorted(&location->repository, archive_folder_name(location->op_id, folder),
                       (struct listing){out, location}, err);
}

char *dr_archive_folder_path(const struct dr_archive_location *location, char *text, size_t bytes)
{
    char folder[DR_REPOSITORY_NAME_BYTES];
    folder[strlen(archive_folder_name(location->op_id, folder)) - 1] = '\0';
    return location->repository.ops->locate(&location->repository, folder, text, bytes);
}

static enum dr_code read_seal(struct archive_segment *s, struct dr_archive_object *out,
                              struct dr_err *err)
{
    struct archive_record seal;
    const uint8_t *whole = nullptr;
    if (s->size < ARCHIVE_SEAL_BYTES) {
        return DR_OK;
    }
    enum dr_code rc = archive_peek(s, s->size - ARCHIVE_SEAL_BYTES, &seal, err);
    if (rc == DR_OK && seal.type == ARCHIVE_SEAL && seal.owner == s->owner &&
        seal.payload_bytes == ARCHIVE_SEAL_BODY_BYTES) {
        rc = archive_load(s, s->size - ARCHIVE_SEAL_BYTES, &seal, &whole, err);
    }
    if (whole != nullptr) {
        const uint8_t *body = archive_record_payload(&seal, whole);
        *out = (struct dr_archive_object){.bytes = s->size,
                                          .frames = seal.sequence,
                                          .items = dr_get_le(body, 8),
                                          .checksum = archive_chain(dr_get_le(body + 8, 8), &seal),
                                          .has_checksum = true};
    }
    return rc;
}

static enum dr_code find_seal(struct archive_segment *s, const struct dr_archive_location *location,
                              const struct dr_archive_known *known,
                              struct dr_archive_object *object, struct dr_err *err)
{
    struct dr_archive_object found = {};
    DR_TRY(archive_segment_stat(s, err));
    DR_TRY(read_seal(s, &found, err));
    if (!found.has_checksum && location->op_uid[0] != '\0') {
        DR_TRY(archive_scan(s, nullptr, ARCHIVE_BY_HEADER, err));
        found = (struct dr_archive_object){.bytes = s->summary.bytes,
                                           .frames = s->summary.frames,
                                           .items = s->summary.items,
                                           .checksum = s->summary.checksum,
                                           .has_checksum = s->summary.damaged_bytes == 0};
    }
    if (found.has_checksum && found.bytes >= known->bytes && found.frames >= known->frames) {
        found.id = object->id;
        *object = found;
    }
    return DR_OK;
}

enum dr_code dr_archive_describe(const struct dr_archive_location *location,
                                 struct dr_archive_object *object, struct dr_err *err)
{
    struct archive_segment s;
    const struct dr_archive_known known = {.frames = object->frames, .bytes = object->bytes};
    archive_segment_init(&s, location, &known);
    enum dr_code rc = find_seal(&s, location, &known, object, err);
    archive_segment_fini(&s);
    if (rc == DR_CONFLICT) {
        dr_err_clear(err);
        return DR_OK;
    }
    return rc;
}
