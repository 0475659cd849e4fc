/* SPDX-License-Identifier: Apache-2.0 */
/* Imports archives one by one: copies the folder, checks the copy, gives it its number, and then
 * stores the operation. A crash leaves an unfinished copy, which the next import removes, or a
 * whole folder without an operation, which it takes in place. Any thread. */
#include "engine/import/import.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "archive/transfer/bare.h"
#include "archive/transfer/copy.h"
#include "base/fault.h"
#include "base/file.h"
#include "base/json_build.h"
#include "engine/archive_registry/certificate.h"
#include "engine/archive_registry/generation.h"
#include "engine/import/past_private.h"
#include "engine/legal/legal_hold.h"
#include "engine/operation/show.h"
#include "engine/queue/archives.h"
#include "engine/undo/conflicts.h"

constexpr size_t WHEN_BYTES = 32;
constexpr size_t HOLDER_BYTES = 128;

enum result { WAITING, IMPORTED, KNOWN, FAILED };

struct import {
    struct dr_queue *queue; /* may be NULL in a dry run */
    const struct dr_import *request;
    struct dr_repository repository;
    struct dr_bare_archives own; /* in the data folder, before the import */
    bool may_renumber;
    json_int_t count[FAILED + 1], damaged;
};

struct candidate {
    const struct dr_archive_location *source;
    char path[DR_REPOSITORY_PATH_BYTES];
    char copy_path[DR_REPOSITORY_PATH_BYTES];
    struct import_past past;
    int64_t op_id; /* here; 0 while it is not known */
    enum result result;
};

/* Reads the archive at another place than its source: the copy, or its twin in the data folder. */
static enum dr_code survey_at(struct candidate *c, const struct dr_archive_location *location,
                              struct dr_err *err)
{
    import_past_fini(&c->past);
    DR_TRY(import_past_init(&c->past, location, c->path, err));
    return import_past_survey(&c->past, err);
}

static bool is_remote(const struct candidate *c)
{
    return dr_remote_is_repository(&c->source->repository);
}

/* An archive in a bucket is used where it is. */
static enum dr_code copy_in(const struct import *x, struct candidate *c, struct dr_err *err)
{
    if (is_remote(c)) {
        c->past.op.put.archive_url = c->source->repository.location;
        return import_past_survey(&c->past, err);
    }
    if (x->request->is_dry_run) {
        return survey_at(c, c->source, err);
    }
    DR_TRY(dr_archive_copy(c->source, &x->repository, DR_REGISTRY_FREE_BYTES_MIN, err));
    const struct dr_archive_location copy =
        dr_archive_copy_location(c->source, &x->repository, c->copy_path);
    return survey_at(c, &copy, err);
}

static const char *full_path(const struct candidate *c, char path[PATH_MAX])
{
    return realpath(c->path, path) != nullptr ? path : c->path;
}

/* ---- what is here already ---- */

static bool look_at_folder(const struct import *x, int64_t op_id, struct stat *out)
{
    char path[DR_REPOSITORY_PATH_BYTES];
    const struct dr_archive_location location = {.repository = x->repository, .op_id = op_id};
    return lstat(dr_archive_folder_path(&location, path, sizeof path), out) == 0;
}

static bool is_own_folder(const struct import *x, const struct candidate *c, int64_t op_id)
{
    struct stat own;
    struct stat source;
    return look_at_folder(x, op_id, &own) && stat(c->path, &source) == 0 &&
           own.st_dev == source.st_dev && own.st_ino == source.st_ino;
}

/* Whether every segment of the source is at `other` too, and no shorter. Both use the numbers in
 * the files. */
static enum dr_code compare_sizes(const struct candidate *c,
                                  const struct dr_archive_location *other, bool *is_covered_out,
                                  struct dr_err *err)
{
    struct dr_archive_objects theirs = {};
    struct dr_archive_objects ours = {};
    struct dr_archive_location segment = *c->source;
    enum dr_code rc = dr_archive_list_segments(c->source, &theirs, err);
    if (rc == DR_OK) {
        rc = dr_archive_list_segments(other, &ours, err);
    }
    *is_covered_out = true;
    for (size_t i = 0; rc == DR_OK && i < theirs.count; i++) {
        segment.step_id = theirs.at[i].id;
        const struct dr_archive_object *own = dr_archive_objects_find(&ours, segment.step_id);
        if ((own == nullptr || own->bytes < theirs.at[i].bytes) &&
            dr_archive_check_owner(&segment, nullptr) != DR_CONFLICT) {
            *is_covered_out = false;
        }
    }
    dr_free(theirs.at);
    dr_free(ours.at);
    return rc;
}

/* The queue has the operation, but its folder was lost. */
static enum dr_code bring_folder(const struct import *x, struct candidate *c, struct dr_err *err)
{
    char what[DR_REASON_BYTES];
    char path[PATH_MAX];
    c->result = IMPORTED;
    DR_TRY(copy_in(x, c, err));
    if (x->request->is_dry_run) {
        return DR_OK;
    }
    (void)snprintf(what, sizeof what, "archive copied from %.400s", full_path(c, path));
    DR_TRY(dr_queue_audit(x->queue, c->op_id, x->request->by, what, err));
    return dr_archive_copy_keep(&x->repository, c->op_id, err);
}

/* The queue has the operation. If its archive is no longer where it was, it is in this bucket. */
static enum dr_code follow_bucket(const struct import *x, struct candidate *c,
                                  const struct dr_op *op, struct dr_err *err)
{
    char what[DR_REASON_BYTES];
    struct dr_manifest manifest = {};
    const char *url = c->source->repository.location;
    const struct dr_archive_location here = dr_registry_location(x->queue, op);
    enum dr_code rc =
        strcmp(op->origin.archive_url, url) == 0 ? DR_OK : dr_manifest_load(&here, &manifest, err);
    dr_manifest_fini(&manifest);
    if (rc != DR_NOT_FOUND && rc != DR_INPUT && rc != DR_DENIED) {
        return rc;
    }
    dr_err_clear(err);
    c->result = IMPORTED;
    DR_TRY(copy_in(x, c, err));
    if (x->request->is_dry_run) {
        return DR_OK;
    }
    (void)snprintf(what, sizeof what, "archive found in %.400s", url);
    DR_TRY(dr_queue_audit(x->queue, op->id, x->request->by, what, err));
    return dr_queue_set_archive_url(x->queue, op->id, url, err);
}

/* An operation whose archive has expired here is imported anew from another copy. */
static enum dr_code meet_known(const struct import *x, struct candidate *c, struct dr_err *err)
{
    struct dr_op op;
    struct stat folder;
    int64_t op_id = 0;
    bool is_covered = false;
    DR_TRY(dr_queue_find_past(x->queue, &c->past.op, &op_id, err));
    if (op_id == 0) {
        return DR_OK;
    }
    DR_TRY(dr_queue_op(x->queue, op_id, &op, err));
    if (op.is_archive_expired && !is_own_folder(x, c, op_id)) {
        return DR_OK;
    }
    c->op_id = op_id;
    if (is_remote(c) || op.origin.archive_url[0] != '\0') {
        c->result = KNOWN;
        return is_remote(c) ? follow_bucket(x, c, &op, err) : DR_OK;
    }
    if (!look_at_folder(x, op_id, &folder)) {
        return bring_folder(x, c, err);
    }
    const struct dr_archive_location here = {.repository = x->repository, .op_id = op_id};
    c->result = KNOWN;
    DR_TRY(compare_sizes(c, &here, &is_covered, err));
    if (!is_covered) {
        return dr_fail(err, DR_CONFLICT,
                       "%s: is operation %" PRId64
                       " already, but holds more than its archive here; to "
                       "replace that, use drover archive expire %" PRId64 " and import again",
                       c->path, op_id, op_id);
    }
    return DR_OK;
}

/* Takes a folder of the data folder that no operation has, if it is the source or as good. A link
 * is never taken, since expiry would delete what it points to. */
static enum dr_code try_twin(const struct import *x, struct candidate *c,
                             const struct dr_archive_location *twin, struct dr_err *err)
{
    struct stat folder;
    bool is_fit = false;
    const bool is_source = is_own_folder(x, c, twin->op_id);
    if (!is_source && (twin->op_uid[0] == '\0' || strcmp(twin->op_uid, c->source->op_uid) != 0 ||
                       !look_at_folder(x, twin->op_id, &folder) || !S_ISDIR(folder.st_mode))) {
        return DR_OK;
    }
    DR_TRY(dr_queue_is_number_free(x->queue, twin->op_id, true, &is_fit, err));
    if (is_fit) {
        DR_TRY(compare_sizes(c, twin, &is_fit, err));
    }
    if (!is_fit) {
        return DR_OK;
    }
    enum dr_code rc = survey_at(c, twin, err);
    if (is_source || (rc == DR_OK && !c->past.is_damaged)) {
        c->op_id = twin->op_id;
        return rc;
    }
    dr_err_clear(err);
    return DR_OK;
}

static bool may_be_twin(const struct candidate *c, const struct dr_archive_location *location)
{
    return !is_remote(c) && location->written_op_id == c->source->written_op_id;
}

/* ---- a new operation ---- */

/* Certificates lie beside the repository, so only a whole data folder has them. In a bucket, the
 * manifest has a copy. */
static enum dr_code bring_certificate(const struct import *x, const struct candidate *c,
                                      struct dr_err *err)
{
    char source_dir[DR_REPOSITORY_PATH_BYTES + sizeof "/../.."];
    DR_AUTO(json)
    json_t *facts = json_deep_copy(json_object_get(c->past.manifest.facts, "certificate"));
    (void)snprintf(source_dir, sizeof source_dir, "%s/../..", c->path);
    enum dr_code rc = c->past.op.status != DR_O_DONE || facts != nullptr || is_remote(c)
                          ? DR_OK
                          : dr_certificate_load(source_dir, c->source->op_id, &facts, nullptr);
    const char *ended = dr_json_get_string(facts, "ended");
    const json_t *manifest = c->past.manifest.facts;
    if (rc == DR_OK && strcmp(ended, dr_json_get_string(manifest, "created_at")) >= 0 &&
        strcmp(ended, dr_json_get_string(manifest, "ended_at")) <= 0 && facts != nullptr) {
        dr_json_put(&facts, "operation", json_integer(c->op_id));
        if (facts == nullptr) {
            return dr_fail_text(err);
        }
        DR_TRY(dr_certificate_write(x->queue, c->op_id, facts, err));
    } else {
        rc = rc == DR_NOMEM ? dr_fail_nomem(err) : DR_OK;
    }
    return rc;
}

/* The list of an earlier rollback has that queue's rounds and steps. The next one makes it anew. */
static enum dr_code drop_conflicts(const struct import *x, int64_t op_id, struct dr_err *err)
{
    char path[PATH_MAX];
    (void)dr_conflicts_path(dr_queue_data_dir(x->queue), op_id, path);
    return unlink(path) == 0 || errno == ENOENT ? DR_OK : dr_fail_errno(err, errno, "remove", path);
}

/* An operation that this installation has lost gets its key back, unless another has it by now. */
static enum dr_code bring_key(const struct import *x, const struct candidate *c, struct dr_put *put,
                              struct dr_err *err)
{
    const char *key = dr_json_get_string(c->past.manifest.facts, "idempotency_key");
    int64_t holder = 0;
    if (key[0] == '\0' || strcmp(c->source->installation, dr_queue_installation(x->queue)) != 0) {
        return DR_OK;
    }
    enum dr_code rc = dr_queue_find_key(x->queue, key, &holder, err);
    put->idempotency_key = holder == 0 ? key : nullptr;
    return rc;
}

static enum dr_code store(const struct import *x, struct candidate *c, bool is_in_place,
                          struct dr_err *err)
{
    char reason[DR_REASON_BYTES];
    char path[PATH_MAX];
    DR_TRY(dr_queue_reserve_number(x->queue, is_in_place, &c->op_id, err));
    if (is_in_place && c->op_id != c->past.location.op_id) {
        return dr_fail(err, DR_BUSY, "%s: its number was taken meanwhile; import it again",
                       c->path);
    }
    if (!is_remote(c)) {
        DR_TRY(is_in_place ? drop_conflicts(x, c->op_id, err)
                           : dr_archive_copy_keep(&x->repository, c->op_id, err));
    }
    dr_fault_point("import.placed");
    DR_TRY(is_own_folder(x, c, c->op_id) ? DR_OK : bring_certificate(x, c, err));
    (void)snprintf(reason, sizeof reason, "imported from %.400s", full_path(c, path));
    struct dr_past_op op = c->past.op;
    op.reason = reason;
    op.put.by = x->request->by;
    DR_TRY(bring_key(x, c, &op.put, err));
    return dr_queue_import(x->queue, c->op_id, &op, err);
}

static enum dr_code take_new(const struct import *x, struct candidate *c, struct dr_err *err)
{
    struct stat folder;
    for (size_t i = 0; c->op_id == 0 && i < x->own.count; i++) {
        DR_TRY(may_be_twin(c, &x->own.at[i]) ? try_twin(x, c, &x->own.at[i], err) : DR_OK);
    }
    const bool is_in_place = c->op_id != 0;
    bool is_free = x->queue == nullptr;
    if (!is_in_place && !is_free && !look_at_folder(x, c->source->op_id, &folder)) {
        DR_TRY(dr_queue_is_number_free(x->queue, c->source->op_id, false, &is_free, err));
    }
    if (!is_in_place && !is_free && !x->may_renumber) {
        return DR_OK;
    }
    if (!is_in_place) {
        c->op_id = is_free ? c->source->op_id : 0;
        DR_TRY(copy_in(x, c, err));
    }
    c->result = IMPORTED;
    return x->request->is_dry_run ? DR_OK : store(x, c, is_in_place, err);
}

/* Other machines cannot read this data folder. */
static enum dr_code share(const struct import *x, const struct candidate *c, struct dr_err *err)
{
    struct dr_op op;
    if (x->request->is_dry_run || x->request->archive_url == nullptr ||
        !dr_queue_is_shared(x->queue)) {
        return DR_OK;
    }
    DR_TRY(dr_queue_op(x->queue, c->op_id, &op, err));
    return dr_registry_upload(x->queue, &op, x->request->archive_url, err);
}

/* ---- the answer ---- */

static json_t *number_json(int64_t number)
{
    return number > 0 ? json_integer(number) : json_null();
}

static json_t *url_json(const char *url)
{
    char shown[DR_URL_BYTES];
    return url == nullptr ? json_null()
                          : dr_show_text_json(dr_url_redact(url, shown, sizeof shown));
}

/* From the queue, or in a dry run from the archive. */
static void add_state(const struct import *x, const struct candidate *c, json_t **j)
{
    char when[WHEN_BYTES];
    struct dr_op op;
    const bool is_failed = c->result == FAILED;
    if (is_failed || x->queue == nullptr ||
        dr_queue_op(x->queue, c->op_id, &op, nullptr) != DR_OK) {
        op = (struct dr_op){.status = c->past.op.status,
                            .archive_until = c->past.op.archive_until,
                            .items_done = c->past.items};
    }
    (void)dr_wall_text(op.archive_until, when, sizeof when);
    dr_json_put(j, "status", is_failed ? json_null() : json_string(dr_op_status_name(op.status)));
    dr_json_put(j, "items", is_failed ? json_null() : json_integer((json_int_t)op.items_done));
    dr_json_put(j, "expires_at", is_failed ? json_null() : json_string(when));
}

static json_t *result_json(const struct import *x, const struct candidate *c,
                           const struct dr_err *failure)
{
    static const char *const names[] = {
        [IMPORTED] = "imported", [KNOWN] = "known", [FAILED] = "failed"};
    const struct dr_put *put = &c->past.op.put;
    const bool is_new = c->result == IMPORTED;
    json_t *j = json_pack("{s:o, s:s, s:o, s:o, s:s?, s:s?, s:o}", "path",
                          dr_show_text_json(c->path), "result", names[c->result], "operation",
                          number_json(c->result == FAILED ? 0 : c->op_id), "was_operation",
                          number_json(c->source->op_id), "kind", put->kind, "target", put->target,
                          "store", url_json(put->store_url));
    add_state(x, c, &j);
    dr_json_put(&j, "bytes", is_new ? json_integer((json_int_t)c->past.bytes) : json_null());
    dr_json_put(&j, "warnings", is_new ? json_incref(c->past.warnings) : json_array());
    dr_json_put(&j, "error",
                c->result != FAILED ? json_null()
                                    : json_pack("{s:s, s:o}", "code", dr_code_name(failure->code),
                                                "message", dr_show_text_json(failure->msg)));
    return j;
}

static enum dr_code take_candidate(struct import *x, struct candidate *c, struct dr_err *err)
{
    DR_TRY(import_past_init(&c->past, c->source, c->path, err));
    if (x->queue != nullptr) {
        DR_TRY(meet_known(x, c, err));
    }
    if (c->result == WAITING) {
        DR_TRY(take_new(x, c, err));
    }
    return c->result != WAITING ? share(x, c, err) : DR_OK;
}

/* Sets element `i` of the list, unless the archive waits for a new number. */
static enum dr_code import_one(struct import *x, const struct dr_archive_location *source,
                               json_t *list, size_t i, struct dr_err *err)
{
    struct dr_err failure = {};
    struct candidate c = {.source = source};
    (void)dr_archive_folder_path(source, c.path, sizeof c.path);
    const enum dr_code rc = take_candidate(x, &c, &failure);
    c.result = rc == DR_OK ? c.result : FAILED;
    x->count[c.result]++;
    x->damaged += c.result == IMPORTED && c.past.is_damaged;
    const bool has_failed =
        c.result != WAITING && json_array_set_new(list, i, result_json(x, &c, &failure)) != 0;
    import_past_fini(&c.past);
    return rc == DR_NOMEM ? dr_fail_nomem(err) : has_failed ? dr_fail_text(err) : DR_OK;
}

/* New numbers are given last, so that they take none that a later archive could keep. */
static enum dr_code import_all(struct import *x, const struct dr_bare_archives *sources,
                               json_t **out, struct dr_err *err)
{
    DR_AUTO(json) json_t *list = json_array();
    for (size_t i = 0; i < sources->count; i++) {
        dr_json_push(&list, json_null());
    }
    for (int pass = 0; pass < 2; pass++) {
        x->may_renumber = pass > 0;
        for (size_t i = 0; i < sources->count; i++) {
            if (json_is_null(json_array_get(list, i))) {
                DR_TRY(import_one(x, &sources->at[i], list, i, err));
            }
        }
    }
    *out = json_pack("{s:b, s:I, s:I, s:I, s:I, s:O}", "dry_run", x->request->is_dry_run,
                     "imported", x->count[IMPORTED], "known", x->count[KNOWN], "failed",
                     x->count[FAILED], "damaged", x->damaged, "archives", list);
    if (*out == nullptr) {
        return dr_fail_text(err);
    }
    return DR_OK;
}

static enum dr_code take_lock(const struct dr_queue *q, int *fd_out, struct dr_err *err)
{
    char path[DR_REPOSITORY_PATH_BYTES];
    char own[HOLDER_BYTES];
    char holder[HOLDER_BYTES];
    (void)snprintf(path, sizeof path, "%s/import.lock", dr_queue_data_dir(q));
    (void)snprintf(own, sizeof own, "pid %ld", (long)getpid());
    enum dr_code rc = dr_file_lock(path, own, fd_out, holder, sizeof holder, err);
    *fd_out = rc == DR_OK ? *fd_out : -1;
    return rc == DR_BUSY
               ? dr_fail(err, rc, "%s: another import is running (%s); try again after it",
                         dr_queue_data_dir(q), holder)
               : rc;
}

static enum dr_code find_own(struct import *x, struct dr_err *err)
{
    char path[DR_REPOSITORY_PATH_BYTES];
    x->repository = dr_registry_repository(x->queue);
    enum dr_code rc = dr_bare_archives_find(
        x->repository.ops->locate(&x->repository, "", path, sizeof path), &x->own, err);
    if (rc == DR_NOT_FOUND && x->request->path != nullptr) {
        dr_err_clear(err);
        return DR_OK;
    }
    return rc;
}

/* Finds the archives at the request's path, and takes over the legal holds that are kept there. */
static enum dr_code find_given(const struct import *x, struct dr_bare_archives *out,
                               struct dr_err *err)
{
    const char *path = x->request->path;
    enum dr_code rc = dr_bare_archives_find(path, out, err);
    if (rc == DR_NOT_FOUND && dr_legal_hold_has_copies(path)) {
        dr_err_clear(err);
        rc = DR_OK;
    }
    DR_TRY(rc);
    if (x->request->is_dry_run) {
        return DR_OK;
    }
    rc = dr_legal_hold_adopt(x->queue, path, "", err);
    if (rc == DR_OK && out->count > 0 && dr_remote_is_url(path)) { /* it may be below the prefix */
        rc =
            dr_legal_hold_adopt(x->queue, out->at->repository.location, out->at->installation, err);
    }
    const enum dr_code ignored = dr_legal_hold_version(x->queue, &(int64_t){}, nullptr);
    (void)ignored; /* it only writes this installation's own copies early */
    return rc;
}

/* The caller releases x->own and *given. */
static enum dr_code find_and_import(struct import *x, struct dr_bare_archives *given, json_t **out,
                                    struct dr_err *err)
{
    if (x->queue != nullptr) {
        DR_TRY(find_own(x, err));
    }
    if (x->request->path == nullptr) {
        return import_all(x, &x->own, out, err);
    }
    DR_TRY(find_given(x, given, err));
    return import_all(x, given, out, err);
}

enum dr_code dr_registry_import(struct dr_queue *q, const struct dr_import *request, json_t **out,
                                struct dr_err *err)
{
    struct import x = {.queue = q, .request = request};
    struct dr_bare_archives given = {};
    int lock_fd = -1;
    *out = nullptr;
    if (!request->is_dry_run) {
        DR_TRY(take_lock(q, &lock_fd, err));
        dr_registry_compare_generation(q, true); /* before it gives out numbers */
    }
    const enum dr_code rc = find_and_import(&x, &given, out, err);
    if (lock_fd >= 0) {
        enum dr_code dropped = dr_archive_copy_drop(&x.repository, nullptr);
        (void)dropped; /* the next import tries again */
        (void)close(lock_fd);
    }
    dr_bare_archives_fini(&given);
    dr_bare_archives_fini(&x.own);
    return rc;
}
