/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the archives below a path, and reads whose they are. No state; any thread. */
#include "archive/transfer/bare.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "archive/remote/remote.h"
#include "archive/segment.h"
#include "base/array.h"
#include "base/str.h"

constexpr size_t ARENA_BLOCK_BYTES = 4096;
constexpr int PATH_BYTES_MAX = DR_REPOSITORY_PATH_BYTES - DR_REPOSITORY_NAME_BYTES;

void dr_bare_archives_fini(struct dr_bare_archives *list)
{
    dr_arena_destroy(list->arena);
    *list = (struct dr_bare_archives){};
}

static const char *get_id(const json_t *identity, const char *key)
{
    const char *id = dr_json_get_text(identity, key);
    const size_t length = id == nullptr ? 0 : strspn(id, "0123456789abcdefk"); /* k: keys.h */
    return id != nullptr && id[length] == '\0' && length < DR_ARCHIVE_ID_BYTES ? id : nullptr;
}

/* False if the manifest or file header does not name an operation. */
static bool take_identity(struct dr_archive_location *location, const json_t *identity)
{
    const char *installation = get_id(identity, "installation");
    const char *uid = get_id(identity, "uid");
    const json_int_t op_id = dr_json_get_integer(identity, "operation");
    if (installation == nullptr || uid == nullptr || op_id <= 0) {
        return false;
    }
    dr_copy_text(location->installation, sizeof location->installation, installation);
    dr_copy_text(location->op_uid, sizeof location->op_uid, uid);
    location->written_op_id = op_id;
    location->op_id = location->op_id != 0 ? location->op_id : op_id;
    return true;
}

static enum dr_code read_header(struct dr_archive_location location, int64_t step_id, json_t **out)
{
    struct archive_segment s;
    location.step_id = step_id;
    archive_segment_init(&s, &location, &(struct dr_archive_known){});
    enum dr_code rc = archive_segment_stat(&s, nullptr);
    if (rc == DR_OK) {
        rc = archive_read_identity(&s, out, nullptr);
    }
    archive_segment_fini(&s);
    return rc;
}

/* A folder that cannot be read counts as an archive, so that its reader reports the error. */
static enum dr_code identify(struct dr_archive_location *location, bool *is_archive_out)
{
    struct dr_manifest manifest;
    DR_AUTO(objects) struct dr_archive_objects segments = {};
    enum dr_code rc = dr_manifest_load(location, &manifest, nullptr);
    bool is_known = take_identity(location, manifest.facts);
    dr_manifest_fini(&manifest);
    *is_archive_out = rc != DR_NOT_FOUND;
    if (rc != DR_NOMEM && !is_known) {
        rc = dr_archive_list_segments(location, &segments, nullptr);
    }
    for (size_t i = 0; rc != DR_NOMEM && !is_known && i < segments.count; i++) {
        DR_AUTO(json) json_t *header = nullptr;
        rc = read_header(*location, segments.at[i].id, &header);
        is_known = take_identity(location, header);
        *is_archive_out = true;
    }
    return rc == DR_NOMEM ? rc : DR_OK;
}

enum dr_code dr_bare_identify_remote(struct dr_archive_location *location, bool *is_archive_out,
                                     struct dr_err *err)
{
    struct dr_manifest manifest;
    struct dr_archive_objects segments = {};
    enum dr_code rc = dr_manifest_load(location, &manifest, err);
    *is_archive_out = take_identity(location, manifest.facts);
    dr_manifest_fini(&manifest);
    if (rc == DR_NOT_FOUND || rc == DR_CORRUPT || rc == DR_CONFLICT || rc == DR_UNSUPPORTED) {
        dr_err_clear(err);
        rc = *is_archive_out ? DR_OK : dr_archive_list_segments(location, &segments, err);
    }
    dr_free(segments.at);
    DR_TRY(rc);
    if (segments.count > 0) {
        rc = identify(location, is_archive_out) == DR_OK ? DR_OK : dr_fail_nomem(err);
        *is_archive_out = true;
    }
    return rc;
}

struct gathering {
    struct dr_bare_archives *list;
    size_t room;
    const struct dr_set *known;
};

static enum dr_code add_remote(void *arg, const struct dr_archive_location *found,
                               struct dr_err *err)
{
    struct gathering *g = arg;
    struct dr_archive_location location = *found;
    bool is_archive = false;
    if (dr_set_has_text(g->known, location.op_uid)) {
        return DR_OK;
    }
    DR_TRY(dr_bare_identify_remote(&location, &is_archive, err));
    if (!is_archive) {
        return DR_OK;
    }
    DR_ARRAY_GROW_IN(g->list->arena, g->list->at, g->list->count, g->room);
    g->list->at[g->list->count++] = location;
    return DR_OK;
}

static int compare_locations(const void *a, const void *b)
{
    const struct dr_archive_location *x = a;
    const struct dr_archive_location *y = b;
    return x->op_id != y->op_id ? (x->op_id > y->op_id) - (x->op_id < y->op_id)
                                : strcmp(x->repository.folder, y->repository.folder);
}

static enum dr_code search_bucket(struct dr_bare_archives *list, const char *url,
                                  const struct dr_set *known, struct dr_err *err)
{
    DR_TRY(dr_remote_each_folder(url, add_remote, &(struct gathering){list, 0, known}, err));
    if (list->count == 0) {
        return dr_fail(err, DR_NOT_FOUND, "%s: no archive found", url);
    }
    qsort(list->at, list->count, sizeof *list->at, compare_locations);
    return DR_OK;
}

enum dr_code dr_bare_archives_find_others(const char *url, const struct dr_set *known,
                                          struct dr_bare_archives *out, struct dr_err *err)
{
    *out = (struct dr_bare_archives){.arena = dr_arena_create(ARENA_BLOCK_BYTES)};
    return search_bucket(out, url, known, err);
}

/* `path` is in the list's arena. The list must have room. */
static enum dr_code add_folder(struct dr_bare_archives *list, const char *path, int64_t op_id,
                               struct dr_err *err)
{
    bool is_archive = false;
    struct dr_archive_location location = {.repository = dr_repository_single(path),
                                           .op_id = op_id};
    if (identify(&location, &is_archive) != DR_OK) {
        return dr_fail_nomem(err);
    }
    if (is_archive) {
        list->at[list->count++] = location;
    }
    return DR_OK;
}

static enum dr_code add_repository(struct dr_bare_archives *list, const char *path,
                                   struct dr_err *err)
{
    DR_AUTO(objects) struct dr_archive_objects folders = {};
    const struct dr_repository root = dr_repository_single(path);
    DR_TRY(dr_archive_list_folders(&root, &folders, err));
    list->at = dr_arena_array(list->arena, folders.count + 1, sizeof *list->at);
    for (size_t i = 0; i < folders.count; i++) {
        const int64_t id = folders.at[i].id;
        DR_TRY(add_folder(list, dr_arena_printf(list->arena, "%s/op-%" PRId64, path, id), id, err));
    }
    return DR_OK;
}

static int64_t number_in_name(const char *path)
{
    char name[DR_REPOSITORY_NAME_BYTES];
    const char *slash = strrchr(path, '/');
    (void)snprintf(name, sizeof name, "%s/", slash == nullptr ? path : slash + 1);
    return archive_op_of(name);
}

static enum dr_code search(struct dr_bare_archives *list, const char *path, struct dr_err *err)
{
    /* Listing comes first, since it says best why a path cannot be read. */
    DR_TRY(add_repository(list, path, err));
    if (list->count == 0) {
        DR_TRY(add_folder(list, path, number_in_name(path), err));
    }
    if (list->count == 0) {
        DR_TRY(add_repository(list, dr_arena_printf(list->arena, "%s/archive", path), err));
    }
    return DR_OK;
}

enum dr_code dr_bare_archives_find(const char *path, struct dr_bare_archives *out,
                                   struct dr_err *err)
{
    size_t length = strlen(path);
    *out = (struct dr_bare_archives){};
    if (length == 0 || length > PATH_BYTES_MAX) {
        return dr_fail(err, DR_INPUT, "the path of an archive must be 1 to %d bytes long",
                       PATH_BYTES_MAX);
    }
    while (length > 1 && path[length - 1] == '/') {
        length--;
    }
    out->arena = dr_arena_create(ARENA_BLOCK_BYTES);
    const char *kept = dr_arena_printf(out->arena, "%.*s", (int)length, path);
    DR_TRY(dr_remote_is_url(path) ? search_bucket(out, path, nullptr, err)
                                  : search(out, kept, err));
    if (out->count == 0) {
        return dr_fail(err, DR_NOT_FOUND,
                       "%s: no archive found; give the path of a folder such as op-7, of the "
                       "folder that holds those, or of a data folder",
                       kept);
    }
    return DR_OK;
}
