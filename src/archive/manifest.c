/* SPDX-License-Identifier: Apache-2.0 */
/* Writes and reads op-N/manifest.json. No state; any thread. */
#include "archive/manifest.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

#include "archive/segment.h"
#include "base/json_build.h"
#include "base/version.h"

constexpr size_t MANIFEST_BYTES_MAX = 1024 * 1024 * 1024;
constexpr size_t HEX_BYTES = 17;
constexpr int FIRST_FORMAT = 2;

void dr_manifest_fini(struct dr_manifest *m)
{
    json_decref(m->facts);
    dr_free(m->objects.at);
    *m = (struct dr_manifest){};
}

char *archive_manifest_name(int64_t op_id, char name[DR_REPOSITORY_NAME_BYTES])
{
    (void)snprintf(name, DR_REPOSITORY_NAME_BYTES, "op-%" PRId64 "/manifest.json", op_id);
    return name;
}

static json_t *hex_json(uint64_t number)
{
    char text[HEX_BYTES];
    (void)snprintf(text, sizeof text, "%016" PRIx64, number);
    return json_string(text);
}

/* Of the compact text with sorted keys, so that reformatting does not change it. */
static json_t *checksum_json(const json_t *manifest)
{
    DR_AUTO(free) char *text = manifest == nullptr ? nullptr : dr_json_text(manifest);
    return text == nullptr ? nullptr : hex_json(XXH3_64bits(text, strlen(text)));
}

static void add_mac(const struct dr_cipher_key *key, json_t **manifest)
{
    DR_AUTO(free) char *text = *manifest == nullptr ? nullptr : dr_json_text(*manifest);
    dr_json_put(manifest, "mac", text == nullptr ? nullptr : dr_data_key_sign(key, text));
}

static json_t *object_json(const struct dr_archive_location *location,
                           const struct dr_archive_object *o)
{
    const json_int_t number = o->id - location->step_shift;
    return json_pack("{s:o, s:I, s:I, s:I, s:o, s:o}", "name",
                     json_sprintf("step-%" PRId64 ".dra", (int64_t)number), "step", number, "bytes",
                     (json_int_t)o->bytes, "frames", (json_int_t)o->frames, "items",
                     o->has_checksum ? json_integer((json_int_t)o->items) : json_null(), "checksum",
                     o->has_checksum ? hex_json(o->checksum) : json_null());
}

enum dr_code dr_manifest_save(const struct dr_archive_location *location,
                              const struct dr_manifest *m, struct dr_err *err)
{
    char name[DR_REPOSITORY_NAME_BYTES];
    struct dr_cipher_key key;
    DR_TRY(dr_data_key_load(location, &key, err));
    json_t *objects = json_array();
    for (size_t i = 0; i < m->objects.count; i++) {
        dr_json_push(&objects, object_json(location, &m->objects.at[i]));
    }
    DR_AUTO(json)
    json_t *j = json_pack("{s:i, s:s, s:s, s:I}", "format", DROVER_FORMAT, "installation",
                          location->installation, "uid", location->op_uid, "operation",
                          (json_int_t)archive_written_op(location));
    const bool has_failed = json_object_update_missing(j, m->facts) != 0;
    dr_json_put(&j, "objects", objects);
    if (key.is_set) {
        add_mac(&key, &j);
        dr_cipher_key_wipe(&key);
    }
    dr_json_put(&j, "checksum", checksum_json(j));
    DR_AUTO(free) char *text = j == nullptr || has_failed ? nullptr : dr_json_text_in_order(j);
    if (text == nullptr) {
        return dr_fail_text(err);
    }
    const size_t bytes = strlen(text);
    text[bytes] = '\n';
    return location->repository.ops->put(
        &location->repository, archive_manifest_name(location->op_id, name), text, bytes + 1, err);
}

static enum dr_code get_and_parse(const struct dr_repository *r, const char *name, char *text,
                                  uint64_t bytes, json_t **out, struct dr_err *err)
{
    size_t got = 0;
    DR_TRY(r->ops->get(r, name, 0, text, (size_t)bytes + 1, &got, err));
    if (got != bytes) {
        return dr_fail(err, DR_BUSY, "%s: was replaced while it was read; try again", name);
    }
    return dr_json_parse_upto(name, text, got, MANIFEST_BYTES_MAX, out, err);
}

/* DR_CORRUPT comes without a message. */
static enum dr_code fetch(const struct dr_repository *r, const char *name, json_t **out,
                          struct dr_err *err)
{
    uint64_t bytes = 0;
    DR_TRY(r->ops->stat(r, name, &bytes, err));
    if (bytes > MANIFEST_BYTES_MAX) {
        return DR_CORRUPT;
    }
    DR_AUTO(free) char *text = dr_try_malloc((size_t)bytes + 1);
    if (text == nullptr) {
        return dr_fail_nomem(err);
    }
    enum dr_code rc = get_and_parse(r, name, text, bytes, out, err);
    return rc == DR_INPUT ? DR_CORRUPT : rc;
}

static enum dr_code check_checksum(json_t *manifest, struct dr_err *err)
{
    DR_AUTO(json) json_t *stored = json_incref(json_object_get(manifest, "checksum"));
    (void)json_object_del(manifest, "checksum");
    DR_AUTO(json) json_t *computed = checksum_json(manifest);
    enum dr_code rc = json_equal(stored, computed) ? DR_OK : DR_CORRUPT;
    if (computed == nullptr) {
        return dr_fail_text(err);
    }
    return rc;
}

/* Without the data key the manifest is taken on trust, so that archives can still be listed and
 * removed. Whatever reads rows needs that key, and so checks it. */
static enum dr_code check_mac(const struct dr_archive_location *location, json_t *manifest,
                              struct dr_err *err)
{
    struct dr_cipher_key key = {};
    DR_AUTO(json) json_t *mac = json_incref(json_object_get(manifest, "mac"));
    (void)json_object_del(manifest, "mac");
    enum dr_code rc =
        archive_is_of_operation(location, manifest) ? dr_data_key_load(location, &key, err) : DR_OK;
    if (rc == DR_REFUSED || rc == DR_CORRUPT) {
        dr_err_clear(err);
        rc = DR_OK;
    }
    if (key.is_set) {
        DR_AUTO(free) char *text = dr_json_text(manifest);
        rc = text == nullptr                           ? dr_fail_text(err)
             : dr_data_key_has_signed(&key, text, mac) ? DR_OK
                                                       : DR_CORRUPT;
    }
    dr_cipher_key_wipe(&key);
    return rc;
}

static uint64_t get_count(const json_t *object, const char *key)
{
    const json_int_t count = dr_json_get_integer(object, key);
    return count > 0 ? (uint64_t)count : 0;
}

static void take_objects(const struct dr_archive_location *location, struct dr_manifest *m)
{
    DR_JSON_EACH (j, json_object_get(m->facts, "objects")) {
        const char *checksum = dr_json_get_text(j, "checksum");
        const struct dr_archive_object object = {
            .id = archive_shift_step(location, (int64_t)get_count(j, "step")),
            .bytes = get_count(j, "bytes"),
            .frames = get_count(j, "frames"),
            .items = get_count(j, "items"),
            .checksum = checksum == nullptr ? 0 : strtoull(checksum, nullptr, 16),
            .has_checksum = checksum != nullptr};
        dr_archive_objects_add(&m->objects, &object);
    }
    dr_archive_objects_sort(&m->objects);
    (void)json_object_del(m->facts, "objects");
}

static enum dr_code read_manifest(const struct dr_archive_location *location,
                                  const struct dr_repository *r, const char *name, const char *path,
                                  struct dr_manifest *out, struct dr_err *err)
{
    DR_TRY(fetch(r, name, &out->facts, err));
    DR_TRY(check_checksum(out->facts, err));
    const uint64_t format = get_count(out->facts, "format");
    if (format < FIRST_FORMAT || format > DROVER_FORMAT) {
        return dr_fail(err, DR_UNSUPPORTED, "%s: needs a newer drover", path);
    }
    DR_TRY(check_mac(location, out->facts, err));
    take_objects(location, out);
    return DR_OK;
}

enum dr_code dr_manifest_load(const struct dr_archive_location *location, struct dr_manifest *out,
                              struct dr_err *err)
{
    char name[DR_REPOSITORY_NAME_BYTES];
    char path[DR_REPOSITORY_PATH_BYTES];
    const struct dr_repository *r = &location->repository;
    *out = (struct dr_manifest){};
    (void)r->ops->locate(r, archive_manifest_name(location->op_id, name), path, sizeof path);
    enum dr_code rc = read_manifest(location, r, name, path, out, err);
    if (rc != DR_OK) {
        dr_manifest_fini(out);
        return rc == DR_CORRUPT ? dr_fail(err, rc, "%s: is damaged", path) : rc;
    }
    return archive_is_of_operation(location, out->facts)
               ? DR_OK
               : dr_fail(err, DR_CONFLICT,
                         "%s: belongs to another operation than this one with number %" PRId64
                         ", so it is left alone; put the right folder there, or move this one away",
                         path, location->op_id);
}
