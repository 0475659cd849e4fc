/* SPDX-License-Identifier: Apache-2.0 */
/* Writes archived names back, version by version, and reads them again. Runs on the store's thread,
 * which restores several small objects at a time. */
#include <string.h>

#include "adapters/s3/objects_private.h"
#include "base/words.h"

enum outcome { PENDING, RESTORED, SAME, TAKEN, REFUSED, ALTERED, DAMAGED, PRIVATE, LATEST_ONLY };

struct object {
    const struct dr_item *item;
    const char *name;
    json_t *history;
    size_t first; /* the versions before it are not wanted */
    bool has_parts;
    enum outcome outcome;
};

struct restore {
    const struct objects_store *store;
    const struct dr_parts *parts;
    bool is_dry;
    struct object *object;
};

/* Encryption and storage class may come from the bucket's settings, and a missing type gets one. */
static bool has_headers_of(const json_t *a, const json_t *b, bool is_archived)
{
    DR_JSON_MEMBERS (name, value, json_object_get(a, "headers")) {
        const json_t *other = json_object_get(json_object_get(b, "headers"), name);
        const bool is_default =
            dr_starts_with(name, "x-amz-s") || (!is_archived && strcmp(name, "content-type") == 0);
        if (!is_default && !json_equal(value, other)) {
            return false;
        }
    }
    return true;
}

bool objects_has_facts_of(const json_t *archived, const json_t *today)
{
    static const char *const facts[] = {"tags", nullptr};
    return objects_agree(archived, today, facts) && has_headers_of(archived, today, true);
}

static bool is_copy(const json_t *archived, const json_t *today)
{
    static const char *const facts[] = {"marker", "hash", nullptr};
    return objects_agree(archived, today, facts) && objects_has_facts_of(archived, today) &&
           has_headers_of(today, archived, false);
}

/* The first version that today's history does not end with. */
static size_t find_missing(const struct object *o, const json_t *today)
{
    const size_t count = json_array_size(today);
    size_t shared = json_array_size(o->history) - o->first;
    for (shared = shared < count ? shared : count; shared > 0; shared--) {
        size_t i = 0;
        while (i < shared && is_copy(json_array_get(o->history, o->first + i),
                                     json_array_get(today, count - shared + i))) {
            i++;
        }
        if (i == shared) {
            break;
        }
    }
    return o->first + shared;
}

static bool has_foreign_version(const struct restore *r, const struct object *o,
                                const json_t *today)
{
    const size_t count = json_array_size(o->history);
    for (size_t i = 0; i < json_array_size(today); i++) {
        size_t k = r->store->versioning == DR_S3_VERSIONING_ENABLED ? 0 : count;
        while (k < count && !is_copy(json_array_get(o->history, k), json_array_get(today, i))) {
            k++;
        }
        if (k == count) {
            return true;
        }
    }
    return false;
}

static enum dr_code send_content(const struct restore *r, const struct object *o, size_t k,
                                 struct dr_s3_upload *upload, struct dr_err *err)
{
    const json_t *version = json_array_get(o->history, k);
    uint64_t left = dr_json_get_count(version, "bytes");
    if (!o->has_parts) {
        const char *value = o->item->value;
        uint64_t at = (uint64_t)((const char *)memchr(value, '\n', o->item->value_len) - value) + 1;
        for (size_t i = 0; i < k; i++) {
            at += dr_json_get_count(json_array_get(o->history, i), "bytes");
        }
        return at > o->item->value_len || left > o->item->value_len - at
                   ? DR_CORRUPT
                   : dr_s3_upload_write(upload, value + at, left, err);
    }
    if (r->parts == nullptr || r->parts->get == nullptr) {
        return DR_CORRUPT;
    }
    for (uint64_t part = dr_json_get_count(version, "first_part"); left > 0; part++) {
        const void *data = nullptr;
        size_t bytes = 0;
        DR_TRY(r->parts->get(r->parts->arg, part, &data, &bytes, err));
        if (bytes == 0 || bytes > left) {
            return DR_CORRUPT;
        }
        DR_TRY(dr_s3_upload_write(upload, data, bytes, err));
        left -= bytes;
    }
    return DR_OK;
}

/* Sending a large object takes long, and the server may ignore the condition on its last request.
 */
static enum dr_code check_still_free(const struct restore *r, const struct object *o,
                                     struct dr_err *err)
{
    struct objects_reading reading = {.name = o->name, .depth = OBJECTS_LISTED};
    const enum dr_code rc = objects_read(r->store, &reading, err);
    DR_AUTO(json) json_t *today = reading.history;
    return json_array_size(today) > 0 ? DR_EXISTS : rc;
}

static enum dr_code write_version(const struct restore *r, const struct object *o, size_t k,
                                  bool is_new, struct dr_err *err)
{
    const json_t *version = json_array_get(o->history, k);
    struct dr_s3_version marker = {.name = o->name};
    struct dr_s3_upload *upload = nullptr;
    if (objects_is_marker(version)) {
        return dr_s3_delete(r->store->s3, &marker, 1, err);
    }
    /* A server that keeps real folders would take the folder for an object that exists. */
    const bool is_conditional = is_new && o->name[strlen(o->name) - 1] != '/';
    enum dr_code rc = dr_s3_upload_create(r->store->s3, o->name, &upload, err);
    if (rc == DR_OK &&
        (rc = dr_s3_upload_describe(upload, version, is_conditional, err)) == DR_OK &&
        (rc = send_content(r, o, k, upload, err)) == DR_OK &&
        (!is_new || !o->has_parts || (rc = check_still_free(r, o, err)) == DR_OK)) {
        rc = dr_s3_upload_finish(upload, err);
    }
    dr_s3_upload_destroy(upload);
    return rc;
}

/* Sets the outcome, unless versions are missing and may be written. */
static enum dr_code look(const struct restore *r, struct object *o, size_t *missing_out,
                         bool *is_empty_out, struct dr_err *err)
{
    struct objects_reading reading = {.name = o->name, .depth = OBJECTS_HASHED};
    const enum dr_code rc = objects_read(r->store, &reading, err);
    *missing_out = find_missing(o, reading.history);
    *is_empty_out = json_array_size(reading.history) == 0;
    o->outcome = *missing_out == json_array_size(o->history)  ? SAME
                 : has_foreign_version(r, o, reading.history) ? TAKEN
                                                              : PENDING;
    json_decref(reading.history);
    return rc;
}

static enum dr_code write_object(const struct restore *r, struct object *o, struct dr_err *err)
{
    size_t k = 0;
    bool is_new = false;
    DR_TRY(look(r, o, &k, &is_new, err));
    if (o->outcome != PENDING) {
        return DR_OK;
    }
    if (r->is_dry) {
        o->outcome = RESTORED;
        return DR_OK;
    }
    enum dr_code rc = DR_OK;
    for (; rc == DR_OK && k < json_array_size(o->history); k++, is_new = false) {
        rc = write_version(r, o, k, is_new, err);
    }
    const bool is_written = rc == DR_OK;
    if (rc == DR_CORRUPT || rc == DR_INPUT) {
        o->outcome = rc == DR_CORRUPT ? DAMAGED : REFUSED;
        return DR_OK;
    }
    /* After a lost reply, the object that exists may be ours. */
    if (rc == DR_OK || rc == DR_EXISTS || rc == DR_CONFLICT) {
        rc = look(r, o, &k, &is_new, err);
        if (rc == DR_OK && o->outcome == PENDING) {
            return dr_fail(err, DR_BUSY, "%s: an object that was written cannot be read yet",
                           r->store->bucket);
        }
        o->outcome = o->outcome == SAME ? RESTORED : is_written ? ALTERED : TAKEN;
    }
    return rc;
}

/* An object that was there already may have been made private on purpose, and stays so. */
static enum dr_code restore_object(const struct restore *r, struct object *o, struct dr_err *err)
{
    bool are_lost = false;
    if (o->outcome != PENDING) {
        return DR_OK;
    }
    DR_TRY(write_object(r, o, err));
    if (o->outcome == SAME || (o->outcome == RESTORED && !r->is_dry)) {
        const json_t *latest = json_array_get(o->history, json_array_size(o->history) - 1);
        DR_TRY(dr_s3_check_grants(r->store->s3, o->name, latest, o->outcome == RESTORED, &are_lost,
                                  err));
    }
    o->outcome = are_lost ? PRIVATE : o->outcome;
    return DR_OK;
}

static enum dr_code restore_small(void *arg, size_t i, struct dr_err *err)
{
    const struct restore *r = arg;
    return r->object[i].has_parts ? DR_OK : restore_object(r, &r->object[i], err);
}

/* Where a write makes no new version, only the latest one can come back. */
static void prepare(const struct restore *r, struct object *o)
{
    o->history = dr_objects_history(o->item->value, o->item->value_len);
    const size_t count = json_array_size(o->history);
    for (size_t i = 0; i < count; i++) {
        o->has_parts |= json_object_get(json_array_get(o->history, i), "first_part") != nullptr;
    }
    if (count == 0) {
        o->outcome = DAMAGED;
    } else if (r->store->versioning != DR_S3_VERSIONING_ENABLED) {
        o->first = count - 1;
        o->outcome = objects_is_marker(json_array_get(o->history, o->first)) ? REFUSED : PENDING;
    }
}

static enum dr_code report(const struct object *o, const struct dr_batch *batch, size_t i,
                           struct dr_tally *tally, struct dr_err *err)
{
    static const struct {
        enum dr_reject_cause cause;
        const char *reason;
    } rejects[] = {
        [TAKEN] = {DR_REJECT_KEY_TAKEN, "another object has this name now"},
        [REFUSED] =
            {DR_REJECT_REFUSED,
             "the bucket does not take it; check that it has versioning and keys as before"},
        [ALTERED] = {DR_REJECT_ALTERED, "it was written, but reads back differently"},
        [DAMAGED] = {DR_REJECT_DAMAGED, "its archived bytes are damaged"},
        [PRIVATE] = {DR_REJECT_ALTERED, "it is back, but without its ACL; set that again"},
        [LATEST_ONLY] = {DR_REJECT_DEFINITION,
                         "its old versions are not back, because the bucket's versioning is off"},
    };
    const size_t why = o->outcome <= SAME && o->first > 0 ? LATEST_ONLY : o->outcome;
    tally->restored += why == RESTORED;
    tally->same += why == SAME;
    tally->conflicts += why == TAKEN;
    tally->misfits += why > TAKEN;
    return why < TAKEN ? DR_OK
                       : dr_batch_reject(batch, i, rejects[why].cause,
                                         json_pack("{s:o*}", "key", json_string(o->name)),
                                         rejects[why].reason, err);
}

enum dr_code objects_restore(void *impl, const struct dr_range *range, const struct dr_batch *batch,
                             struct dr_tally *tally, struct dr_err *err)
{
    const enum dr_restore_mode mode =
        range->restore == nullptr ? DR_RESTORE_WRITE : range->restore->mode;
    struct restore r = {.store = impl, .parts = range->parts, .is_dry = mode == DR_RESTORE_DRY_RUN};
    const char **name = nullptr;
    DR_TRY(objects_begin(impl, nullptr, err));
    if (mode == DR_RESTORE_COMPARE) {
        return DR_OK;
    }
    objects_names(batch, &name);
    r.object = dr_calloc(batch->count, sizeof *r.object);
    for (size_t i = 0; i < batch->count; i++) {
        r.object[i] = (struct object){.item = &batch->item[i], .name = name[i]};
        prepare(&r, &r.object[i]);
    }
    enum dr_code rc = objects_each(batch->count, restore_small, &r, err);
    for (size_t i = 0; i < batch->count; i++) {
        if (rc == DR_OK && (rc = restore_object(&r, &r.object[i], err)) == DR_OK) {
            rc = report(&r.object[i], batch, i, tally, err);
        }
        json_decref(r.object[i].history);
    }
    dr_free(r.object);
    return rc;
}
