/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the versions of one name. In a bucket without versions that is the object itself. Any
 * thread. */
#include <inttypes.h>
#include <string.h>
#include <xxhash.h>

#include "adapters/s3/objects_private.h"

json_t *dr_objects_history(const void *value, size_t bytes)
{
    const char *end = value == nullptr ? nullptr : memchr(value, '\n', bytes);
    json_t *history = end == nullptr
                          ? nullptr
                          : json_loadb(value, (size_t)(end - (const char *)value), 0, nullptr);
    bool is_whole = json_array_size(history) > 0;
    for (size_t i = 0; is_whole && i < json_array_size(history); i++) {
        is_whole = json_is_object(json_array_get(history, i));
    }
    if (!is_whole) {
        json_decref(history);
    }
    return is_whole ? history : nullptr;
}

bool objects_agree(const json_t *a, const json_t *b, const char *const *keys)
{
    for (; *keys != nullptr; keys++) {
        const json_t *x = json_object_get(a, *keys), *y = json_object_get(b, *keys);
        if (x != y && !json_equal(x, y)) {
            return false;
        }
    }
    return true;
}

/* Some servers list the delete markers after the versions, and some call several versions the
 * latest. So the order is made here. Times may be equal; then the version without an id is the
 * older one. */
static enum dr_code add_listed(void *arg, const struct dr_s3_object *object, struct dr_err *err)
{
    struct objects_reading *r = arg;
    const size_t count = json_array_size(r->history);
    if (count == DR_OBJECTS_VERSIONS_MAX) {
        return dr_fail(err, DR_REFUSED, "an object has more than %d versions",
                       DR_OBJECTS_VERSIONS_MAX);
    }
    const size_t end = count - (count > 0 && r->has_latest && !object->is_latest);
    size_t at = object->is_latest && (count == 0 || !r->has_latest) ? count : 0;
    for (; at < end; at++) {
        const json_t *other = json_array_get(r->history, at);
        const char *id = dr_json_get_text(other, "id");
        const bool is_first = id != nullptr && strcmp(id, "null") == 0 && object->is_latest;
        if (dr_json_get_count(other, "changed_ms") >= (uint64_t)object->modified_at + is_first) {
            break;
        }
    }
    r->has_latest = object->is_latest || (count > 0 && r->has_latest);
    json_t *version =
        json_pack("{s:s*, s:b, s:s, s:I, s:I}", "id", object->version, "marker", object->is_marker,
                  "etag", object->etag, "bytes", (json_int_t)object->bytes, "changed_ms",
                  (json_int_t)object->modified_at);
    return json_array_insert_new(r->history, at, version) == 0 ? DR_OK : dr_fail_text(err);
}

static enum dr_code list_versions(const struct objects_store *s, struct objects_reading *r,
                                  struct dr_err *err)
{
    const struct dr_s3_listing listing = {.prefix = r->name,
                                          .is_recursive = true,
                                          .with_versions = objects_has_versions(s),
                                          .is_one_name = true};
    return dr_s3_list(s->s3, &listing, add_listed, r, err);
}

static enum dr_code keep_piece(const struct objects_reading *r, const struct dr_s3_piece *piece,
                               json_t *version, struct dr_err *err)
{
    uint64_t number = 0;
    if (piece->bytes == 0) {
        return DR_OK;
    }
    if (r->content != nullptr) {
        dr_str_addn(r->content, piece->data, piece->bytes);
        return r->content->len <= OBJECTS_PART_BYTES ? DR_OK : DR_CONFLICT;
    }
    if (r->parts == nullptr) {
        return DR_OK;
    }
    DR_TRY(r->parts->put(r->parts->arg, piece->data, piece->bytes, &number, err));
    return piece->offset == 0 &&
                   json_object_set_new(version, "first_part", json_integer((json_int_t)number)) != 0
               ? dr_fail_text(err)
               : DR_OK;
}

/* Adds the facts, and the hash if that is wanted. DR_CONFLICT if the object changes. */
static enum dr_code read_version(const struct objects_store *s, const struct objects_reading *r,
                                 json_t *version, struct dr_err *err)
{
    static const char *const identity[] = {"etag", "modified", "bytes", nullptr};
    const bool is_hashed = r->depth == OBJECTS_HASHED;
    XXH128_hash_t hash = {};
    uint64_t offset = 0;
    enum dr_code rc = DR_OK;
    do {
        struct dr_s3_piece piece = {.name = r->name,
                                    .version = dr_json_get_text(version, "id"),
                                    .offset = offset,
                                    .asks_upload =
                                        is_hashed && (r->content != nullptr || r->parts != nullptr),
                                    .bytes = is_hashed ? OBJECTS_PART_BYTES : 1};
        rc = dr_s3_read(s->s3, &piece, err);
        if (rc == DR_OK && offset == 0 && json_object_update(version, piece.facts) != 0) {
            rc = dr_fail_text(err);
        }
        if (rc == DR_OK && is_hashed) {
            hash = XXH3_128bits_withSeed(piece.data, piece.bytes, hash.low64 ^ hash.high64);
            rc = objects_agree(version, piece.facts, identity) ? keep_piece(r, &piece, version, err)
                                                               : DR_CONFLICT;
        }
        offset += piece.bytes;
        dr_free(piece.data);
        json_decref(piece.facts);
    } while (rc == DR_OK && is_hashed && offset < dr_json_get_count(version, "bytes"));
    return rc == DR_OK && is_hashed &&
                   json_object_set_new(
                       version, "hash",
                       json_sprintf("%016" PRIx64 "%016" PRIx64, hash.high64, hash.low64)) != 0
               ? dr_fail_text(err)
               : rc;
}

/* Without versions one request is enough. But servers that keep real folders answer for those as
 * for an empty object, and only a listing tells them apart. */
static enum dr_code read_only_version(const struct objects_store *s, struct objects_reading *r,
                                      struct dr_err *err)
{
    DR_AUTO(json) json_t *version = json_pack("{s:b}", "marker", false);
    enum dr_code rc = read_version(s, r, version, err);
    bool exists = rc == DR_OK;
    if (exists && dr_json_get_count(version, "bytes") == 0) {
        rc = list_versions(s, r, err);
        exists = json_array_size(r->history) > 0;
        (void)json_array_clear(r->history);
    }
    if (rc == DR_NOT_FOUND) {
        dr_err_clear(err);
        rc = DR_OK;
    }
    DR_TRY(rc);
    if (exists) {
        DR_TRY(dr_json_add(r->history, json_incref(version), err));
    }
    return DR_OK;
}

enum dr_code objects_read(const struct objects_store *s, struct objects_reading *r,
                          struct dr_err *err)
{
    r->history = json_array();
    const bool is_listed = objects_has_versions(s) || r->depth == OBJECTS_LISTED;
    enum dr_code rc = is_listed ? list_versions(s, r, err) : read_only_version(s, r, err);
    for (size_t i = 0;
         rc == DR_OK && is_listed && r->depth != OBJECTS_LISTED && i < json_array_size(r->history);
         i++) {
        json_t *version = json_array_get(r->history, i);
        rc = objects_is_marker(version) ? DR_OK : read_version(s, r, version, err);
    }
    return rc == DR_CONFLICT || rc == DR_NOT_FOUND
               ? dr_fail(err, DR_BUSY, "an object in %s changed while it was read", s->bucket)
               : rc;
}
