/* SPDX-License-Identifier: Apache-2.0 */
/* Any text as a manifest: as it is, and with the right checksum, which would otherwise keep the
 * fuzzer out. What is read can be searched, and is the same after it is written again. */
#include <inttypes.h>
#include <xxhash.h>

#include "archive/manifest.h"
#include "fuzz/harness.h"

static struct dr_str object;

static enum dr_code put(const struct dr_repository *r, const char *name, const void *data,
                        size_t bytes, struct dr_err *err)
{
    dr_str_clear(&object);
    dr_str_addn(&object, data, bytes);
    return DR_OK;
}

static enum dr_code get(const struct dr_repository *r, const char *name, uint64_t offset,
                        void *data, size_t bytes, size_t *got_out, struct dr_err *err)
{
    must(offset == 0 && bytes >= object.len);
    memcpy(data, dr_str_text(&object), *got_out = object.len);
    return DR_OK;
}

static enum dr_code measure(const struct dr_repository *r, const char *name, uint64_t *bytes_out,
                            struct dr_err *err)
{
    *bytes_out = object.len;
    return DR_OK;
}

static char *locate(const struct dr_repository *r, const char *name, char *text, size_t bytes)
{
    dr_copy_text(text, bytes, name);
    return text;
}

static bool put_with_checksum(const struct fuzz_input *in)
{
    json_t *json = json_loads(in->text, 0, nullptr);
    (void)json_object_del(json, "checksum");
    char *text = json_is_object(json) ? dr_json_text(json) : nullptr;
    const bool is_object = text != nullptr;
    if (is_object) {
        must(json_object_set_new(json, "checksum",
                                 json_sprintf("%016" PRIx64, XXH3_64bits(text, strlen(text)))) ==
             0);
        dr_free(text);
        text = dr_json_text(json);
        (void)put(nullptr, "", text, strlen(text), nullptr);
    }
    dr_free(text);
    json_decref(json);
    return is_object;
}

static void check_again(const struct dr_archive_location *location, const struct dr_manifest *m)
{
    struct dr_manifest again;
    struct dr_err err = {};
    must_succeed(dr_manifest_save(location, m, &err), &err);
    must_succeed(dr_manifest_load(location, &again, &err), &err);
    must(again.objects.count == m->objects.count);
    for (size_t i = 0; i < m->objects.count; i++) {
        const struct dr_archive_object *a = &m->objects.at[i];
        const struct dr_archive_object *b = &again.objects.at[i];
        must(dr_archive_objects_find(&m->objects, a->id) != nullptr);
        must(a->id == b->id && a->bytes == b->bytes && a->frames == b->frames);
        must(a->has_checksum == b->has_checksum && a->checksum == b->checksum);
    }
    dr_manifest_fini(&again);
}

FUZZ_HARNESS(manifest, 3000)
{
    static const struct dr_repository_ops ops = {
        .put = put, .get = get, .stat = measure, .locate = locate};
    const struct dr_archive_location location = {.repository.ops = &ops,
                                                 .installation = "here",
                                                 .op_uid = "u1",
                                                 .op_id = 7,
                                                 .step_shift = (int64_t)(fuzz_hash(in) % 2) * 100};
    struct dr_manifest m;
    struct dr_err err = {};
    (void)put(nullptr, "", in->data, in->bytes, nullptr);
    (void)is_ok(dr_manifest_load(&location, &m, &err), &err);
    dr_manifest_fini(&m);
    const bool is_read =
        put_with_checksum(in) && is_ok(dr_manifest_load(&location, &m, &err), &err);
    if (is_read) {
        check_again(&location, &m);
    }
    dr_manifest_fini(&m);
    return is_read;
}
