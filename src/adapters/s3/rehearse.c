/* SPDX-License-Identifier: Apache-2.0 */
/* Rehearses the undo on a scratch object. Runs on the planning thread.
 *
 * The object lies in the job's first folder, where a login that is limited to a prefix may write.
 * Its name is fixed, so the next run removes what a kill has left. A job is refused only if the
 * server accepts writes but not a faithful copy. A login that may not write, or a full bucket,
 * says nothing about a later rollback, and gets a warning. */
#include <string.h>

#include "adapters/s3/objects_private.h"
#include "base/backoff.h"
#include "base/fault.h"
#include "base/json_build.h"
#include "base/words.h"
#include "data/decision.h"
#include "data/warning.h"

#define CONTENT "123456789"
#define CONTENT_CRC32 "y/Q5Jg=="

/* another plan may be using the same name */
constexpr int TRIES = 3;
constexpr int64_t PAUSE_MS_MAX = 500;

struct rehearsal {
    const struct objects_store *store;
    const char *name;
    struct dr_warnings *warnings;
};

static enum dr_code write_scratch(const struct rehearsal *r, const json_t *facts, bool is_new,
                                  struct dr_err *err)
{
    struct dr_s3_upload *upload = nullptr;
    DR_TRY(dr_s3_upload_create(r->store->s3, r->name, &upload, err));
    enum dr_code rc = dr_s3_upload_describe(upload, facts, is_new, err);
    if (rc == DR_OK && (rc = dr_s3_upload_write(upload, CONTENT, strlen(CONTENT), err)) == DR_OK) {
        rc = dr_s3_upload_finish(upload, err);
    }
    dr_s3_upload_destroy(upload);
    return rc;
}

/* Replaces *today_out with the facts that are read back. DR_CONFLICT if they differ. */
static enum dr_code try_copy(const struct rehearsal *r, const json_t *facts, json_t **today_out,
                             struct dr_err *err)
{
    struct dr_s3_piece piece = {.name = r->name, .bytes = sizeof CONTENT, .asks_tags = true};
    DR_TRY(write_scratch(r, facts, false, err));
    DR_TRY(dr_s3_read(r->store->s3, &piece, err));
    DR_AUTO(free) char *data = piece.data;
    json_decref(*today_out);
    *today_out = piece.facts;
    if (piece.bytes != strlen(CONTENT) || memcmp(data, CONTENT, piece.bytes) != 0 ||
        !objects_has_facts_of(facts, piece.facts)) {
        return dr_fail(err, DR_CONFLICT, "a copy reads back with other contents, tags or headers");
    }
    return DR_OK;
}

/* Copies only the headers that say how the example is stored, since the others may be personal. */
static json_t *make_facts(const json_t *example, bool has_tags)
{
    json_t *headers = json_object();
    DR_JSON_MEMBERS (name, value, json_object_get(example, "headers")) {
        if (dr_starts_with(name, "x-amz-s")) {
            dr_json_put(&headers, name, json_deep_copy(value));
        } else if (dr_starts_with(name, "x-amz-meta-")) {
            dr_json_put(&headers, "x-amz-meta-drover", json_string("rehearsal"));
        }
    }
    return json_pack("{s:o, s:{s:s*}, s:{s:s}}", "headers", headers, "tags", "drover",
                     has_tags ? "rehearsal" : nullptr, "checksum", "x-amz-checksum-crc32",
                     CONTENT_CRC32);
}

static const char *storage_class(const json_t *facts)
{
    const char *class = dr_json_get_text(json_object_get(facts, "headers"), "x-amz-storage-class");
    return class == nullptr ? "STANDARD" : class;
}

static void note_limit(const struct rehearsal *r, const char *topic, const char *text)
{
    dr_require_decision(r->warnings, DR_LOSS_INCOMPLETE_UNDO, topic, nullptr, "this server %s",
                        text);
}

static bool is_rejection(enum dr_code rc)
{
    return rc == DR_CONFLICT || rc == DR_INPUT || rc == DR_UNSUPPORTED;
}

/* DR_CONFLICT if the server does not take back what a rollback would send. */
static enum dr_code rehearse(const struct rehearsal *r, struct dr_err *err)
{
    const json_t *example = r->store->example;
    DR_AUTO(json) json_t *facts = make_facts(example, true);
    DR_AUTO(json) json_t *today = nullptr;
    enum dr_code rc = try_copy(r, facts, &today, err);
    const bool lacks_tags = is_rejection(rc);
    if ((lacks_tags || rc == DR_DENIED) &&
        json_object_size(json_object_get(example, "tags")) == 0) {
        (void)json_object_clear(json_object_get(facts, "tags"));
        rc = try_copy(r, facts, &today, err);
    }
    if (is_rejection(rc)) {
        DR_AUTO(json) json_t *none = json_object();
        return write_scratch(r, none, false, &(struct dr_err){}) == DR_OK ? DR_CONFLICT : DR_FULL;
    }
    DR_TRY(rc);
    dr_fault_point("objects.rehearsed");
    rc = write_scratch(r, facts, true, err);
    if (rc == DR_OK) {
        note_limit(r, "no-conditional-writes",
                   "has no conditional writes, so a rollback can overwrite an object that is "
                   "written at the same moment");
    }
    if (lacks_tags) { /* objects other than the example may have some */
        note_limit(r, "tags-lost",
                   "does not store tags with a write, so objects come back without any");
    }
    if (strcmp(storage_class(facts), storage_class(today)) != 0) {
        dr_warn(r->warnings, DR_WARN_ABOUT_UNDO,
                "this server does not accept the objects' storage class, so they come back in its "
                "default class");
    }
    return rc == DR_EXISTS ? DR_OK : rc;
}

/* Nothing is written that could not be removed again. */
static enum dr_code check_removable(const struct rehearsal *r, struct dr_err *err)
{
    const bool has_versions = objects_has_versions(r->store);
    struct dr_s3_version version = {.name = r->name, .id = has_versions ? "null" : nullptr};
    bool is_locked = false;
    if (has_versions) {
        DR_TRY(dr_s3_locks_new_objects(r->store->s3, &is_locked, err));
    }
    if (is_locked || objects_is_held(r->store, r->name)) {
        return dr_fail(err, DR_REFUSED, "%s would keep the scratch object",
                       is_locked ? "Object Lock" : "a legal hold");
    }
    const enum dr_code rc = dr_s3_delete(r->store->s3, &version, 1, err);
    return rc == DR_INPUT && has_versions ? DR_OK : rc; /* some servers have no such id */
}

enum dr_code objects_check_undo(void *impl, const struct dr_range *range,
                                struct dr_undo_check *check, struct dr_err *err)
{
    struct objects_store *s = impl;
    struct dr_err why = {}, left = {};
    if (check->is_erased) {
        return DR_OK;
    }
    DR_TRY(objects_begin(s, range->spec, err));
    const char *first = s->selection.entry->text, *slash = strrchr(first, '/');
    DR_AUTO(free)
    char *name = dr_asprintf("%.*s" DR_OBJECTS_SCRATCH,
                             slash == nullptr ? 0 : (int)(slash - first) + 1, first);
    const struct rehearsal r = {s, name, check->warnings};
    if (dr_json_get_flag(s->example, DR_S3_HIDES_GRANTS)) {
        note_limit(&r, "acls-lost",
                   "hides the objects' ACLs from the login, so they come back private; grant "
                   "s3:GetObjectAcl, or s3:GetBucketOwnershipControls if ACLs are turned off");
    }
    enum dr_code rc = check_removable(&r, &why);
    const bool is_tried = rc == DR_OK;
    if (is_tried) {
        rc = rehearse(&r, &why);
        for (int n = 1; n < TRIES && (rc == DR_CONFLICT || rc == DR_NOT_FOUND); n++) {
            (void)dr_wait_ms(dr_random() % PAUSE_MS_MAX, nullptr, nullptr);
            rc = rehearse(&r, &why);
        }
        if (dr_s3_remove(s->s3, &r.name, 1, 0, &left) != DR_OK) {
            dr_warn(r.warnings, DR_WARN_ITEMS_STAY,
                    DR_OBJECTS_SCRATCH " may be left until the next run: %s", left.msg);
        }
    }
    if (rc == DR_CONFLICT) {
        return dr_fail_from(err, DR_REFUSED, &why,
                            "the objects of %s would not come back whole: %s; set ‹irreversible›: "
                            "true to delete them anyway",
                            s->bucket, why.msg);
    }
    if (rc != DR_OK && r.warnings != nullptr) {
        struct dr_warning *w =
            dr_warn(r.warnings, DR_WARN_NOT_CHECKED, "the undo was not tried: %s", why.msg);
        w->is_hint = !is_tried;
    }
    dr_copy_text(check->obstacle, sizeof check->obstacle, rc == DR_OK ? "" : why.msg);
    check->rehearsed = rc == DR_OK;
    return DR_OK;
}
