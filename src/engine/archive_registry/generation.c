/* SPDX-License-Identifier: Apache-2.0 */
/* Compares the state with its marks, and moves them on. No state; any thread. */
#include "engine/archive_registry/generation.h"

#include <stdio.h>
#include <string.h>

#include "archive/manifest.h"
#include "base/fault.h"
#include "engine/archive_registry/registry.h"
#include "engine/queue/generation.h"
#include "engine/queue/legal_holds.h"
#include "engine/queue/policies.h"

constexpr int64_t BRIEF_MS = 2000;
constexpr int64_t PATIENT_MS = 10000;
constexpr int WRITES_MAX = 4;
constexpr size_t FACT_BYTES = DR_ARCHIVE_URL_BYTES + DR_NAME_BYTES;

enum writing { NEVER, IF_RESTORED, IF_OUTDATED, ALWAYS };

struct visit {
    struct dr_queue *queue;
    struct dr_generation_location location;
    enum writing writing;
    char name[FACT_BYTES]; /* of the fact with its generation */
    struct dr_generation own_generation;
    bool is_saved;
};

/* A slower process can overwrite a newer mark, so each looks afterwards whether it was the last. */
static void save_generation(struct visit *v)
{
    for (int writes = 0; writes < WRITES_MAX; writes++) {
        const int64_t written = v->own_generation.generation;
        if (dr_generation_save(&v->location, &v->own_generation, nullptr) != DR_OK) {
            return; /* the next check finds it outdated */
        }
        v->is_saved = true;
        if (dr_queue_generation(v->queue, v->name, &v->own_generation, nullptr) != DR_OK ||
            v->own_generation.generation <= written) {
            return;
        }
    }
}

static enum dr_code compare(struct visit *v, struct dr_err *err)
{
    struct dr_generation own = {};
    const int64_t found = v->own_generation.generation;
    DR_TRY(dr_queue_generation(v->queue, v->name, &own, err));
    const bool is_outdated = own.generation > v->own_generation.generation ||
                             own.last_operation > v->own_generation.last_operation ||
                             own.last_rollback > v->own_generation.last_rollback;
    const bool is_due = v->writing == ALWAYS || (v->writing == IF_OUTDATED && is_outdated) ||
                        dr_generation_shows_restore(&v->own_generation, &own);
    if (!is_due) {
        return DR_OK;
    }
    DR_TRY(dr_queue_advance_generation(v->queue, v->name, &v->own_generation, err));
    if (v->own_generation.generation ==
        found) { /* so that a look at a backup does not alarm the original */
        return v->writing == ALWAYS ? compare(v, err) : DR_OK;
    }
    dr_fault_point("mark.advanced");
    save_generation(v);
    return DR_OK;
}

static enum dr_code visit_folder(struct dr_queue *q, enum writing writing, struct dr_err *err)
{
    struct visit v = {q, {.location = dr_queue_data_dir(q)}, writing, .name = "mark"};
    if (dr_queue_is_shared(q)) {
        return dr_queue_notice_dump(q, writing != IF_RESTORED, err);
    }
    if (dr_generation_load(&v.location, &v.own_generation, nullptr) != DR_OK &&
        writing == IF_RESTORED) {
        return DR_OK;
    }
    return compare(&v, err);
}

static enum dr_code find_manifest(struct dr_queue *q, const struct dr_op *op, struct dr_err *err)
{
    struct dr_manifest manifest = {};
    const struct dr_archive_location location = dr_registry_location(q, op);
    const enum dr_code rc = dr_manifest_load(&location, &manifest, err);
    dr_manifest_fini(&manifest);
    return rc == DR_CORRUPT ? DR_OK : rc;
}

/* A bucket without the mark is the right one if it has the newest archive. Without an archive to
 * look for, only one that was never marked is. */
static enum dr_code recognize_bucket(const struct visit *v, bool was_marked, struct dr_err *err)
{
    struct dr_op op;
    int64_t op_id = 0;
    const char *url = v->location.location;
    DR_TRY(dr_queue_newest_in_bucket(v->queue, url, &op_id, err));
    if (op_id == 0 && !was_marked) {
        return DR_OK;
    }
    if (op_id != 0) {
        DR_TRY(dr_queue_op(v->queue, op_id, &op, err));
        const enum dr_code rc = find_manifest(v->queue, &op, err);
        if (rc != DR_NOT_FOUND) {
            return rc;
        }
    }
    return dr_fail(err, DR_REFUSED,
                   "%s is not the bucket that this installation has used; check AWS_ENDPOINT_URL "
                   "and the profile. If it was emptied or replaced on purpose, create the empty "
                   "object " DR_GENERATION_FOLDER "%s there",
                   url, v->location.installation);
}

/* A bucket that is not needed may be absent: engine/legal waits for it if the state is a new copy,
 * or has restarted. */
static enum dr_code visit_bucket(struct dr_queue *q, const char *url, bool is_needed,
                                 enum writing writing, struct dr_err *err)
{
    char fact[FACT_BYTES];
    char marked[DR_ERR_BYTES];
    char server[DR_ERR_BYTES] = "";
    const char *id = dr_queue_installation(q);
    struct visit v = {q, {url, id, is_needed ? PATIENT_MS : BRIEF_MS}, .writing = writing};
    (void)snprintf(v.name, sizeof v.name, "mark %s %.511s", id, url);
    (void)snprintf(fact, sizeof fact, DR_FACT_MARKED_FORMAT, id, url);
    DR_TRY(dr_queue_policy_fact(q, fact, marked, err)); /* before the mark is read */
    if (writing == NEVER && marked[0] == '\0') {
        return DR_OK;
    }
    enum dr_code rc = dr_generation_load(&v.location, &v.own_generation, err);
    const bool is_found = rc == DR_OK;
    if (is_found || rc == DR_NOT_FOUND) {
        dr_generation_name_server(url, server);
    }
    if (rc == DR_NOT_FOUND && writing != IF_RESTORED) {
        v.writing = ALWAYS;
        /* On the same server, a lifecycle rule may have removed it. */
        rc = strcmp(marked, server) == 0 ? DR_OK : recognize_bucket(&v, marked[0] != '\0', err);
    }
    if (rc != DR_OK && (is_needed || rc == DR_REFUSED)) {
        return rc;
    }
    dr_err_clear(err);
    if (rc != DR_OK || writing == NEVER) {
        return DR_OK;
    }
    DR_TRY(compare(&v, err));
    return marked[0] == '\0' && (v.is_saved || (is_found && is_needed))
               ? dr_queue_set_policy_fact(q, fact, server, err)
               : DR_OK;
}

/* A bucket without this state's mark says nothing about its age, so the former ones are asked. */
static enum dr_code visit_with_former(struct dr_queue *q, const char *url, bool is_needed,
                                      enum writing writing, struct dr_err *err)
{
    DR_AUTO(json) json_t *marked = nullptr;
    DR_TRY(dr_queue_generation_buckets(q, &marked, err));
    const bool is_new = !dr_json_lists(marked, url);
    for (size_t i = 0; is_new && i < json_array_size(marked); i++) {
        DR_TRY(
            visit_bucket(q, json_string_value(json_array_get(marked, i)), false, IF_RESTORED, err));
    }
    return visit_bucket(q, url, is_needed, writing, err);
}

static enum dr_code visit_all(struct dr_queue *q, const char *needed_url, enum writing writing,
                              struct dr_err *err)
{
    char known[DR_ERR_BYTES] = "";
    const char *url = dr_queue_legal_watch(q)->archive_url;
    DR_TRY(visit_folder(q, writing, err));
    if (needed_url[0] != '\0') {
        DR_TRY(visit_with_former(q, needed_url, true, writing, err));
    }
    if (url == nullptr && dr_queue_is_shared(q)) {
        DR_TRY(dr_queue_legal_bucket(q, known, err));
    }
    url = url != nullptr ? url : known;
    return url[0] == '\0' || strcmp(url, needed_url) == 0
               ? DR_OK
               : visit_with_former(q, url, false, writing, err);
}

enum dr_code dr_registry_check_generation(struct dr_queue *q, const char *archive_url,
                                          struct dr_err *err)
{
    return visit_all(q, archive_url != nullptr ? archive_url : "", IF_OUTDATED, err);
}

enum dr_code dr_registry_check_bucket(struct dr_queue *q, const char *url, struct dr_err *err)
{
    return visit_bucket(q, url, true, NEVER, err);
}

/* An imported archive may lie under somebody else's prefix. */
enum dr_code dr_registry_check_generation_of(struct dr_queue *q, const struct dr_op *op,
                                             struct dr_err *err)
{
    return dr_registry_check_generation(q, op->origin.op_id == 0 ? op->origin.archive_url : "",
                                        err);
}

static enum dr_code refuse_copy(struct dr_queue *q, struct dr_err *err)
{
    char is_copy[DR_ERR_BYTES] = "";
    const enum dr_code rc = dr_queue_policy_fact(q, DR_FACT_IS_COPY, is_copy, err);
    return is_copy[0] != '1'
               ? rc
               : dr_fail(
                     err, DR_REFUSED,
                     "this state is a copy, and the original may still need its archives in "
                     "the bucket. If the copy has replaced it, run drover health --recover --yes");
}

/* Whether the archive is due for its owner too. Unless the operation was done at the import and
 * still is, the owner may have ended it later, and then the date in its manifest counts. */
static bool is_due_for_owner(struct dr_queue *q, const struct dr_op *op)
{
    struct dr_manifest manifest = {};
    const struct dr_archive_location location = dr_registry_location(q, op);
    const dr_wall_ms now = dr_wall_now();
    if (op->archive_until > now) {
        return false;
    }
    const bool is_read = dr_manifest_load(&location, &manifest, nullptr) == DR_OK;
    const json_t *facts = is_read ? manifest.facts : nullptr;
    const bool is_unchanged = op->status == DR_O_DONE && strcmp(dr_json_get_string(facts, "status"),
                                                                dr_op_status_name(DR_O_DONE)) == 0;
    const bool is_due = dr_json_get_integer(facts, "ended_ms") != 0 &&
                        (is_unchanged || dr_json_get_integer(facts, "expires_ms") <= now);
    dr_manifest_fini(&manifest);
    return is_due;
}

static enum dr_code check_owner(struct dr_queue *q, const struct dr_op *op, bool is_removal,
                                struct dr_err *err)
{
    const struct dr_generation_location owner = {op->origin.archive_url, op->origin.installation,
                                                 PATIENT_MS};
    bool is_own = false;
    if (owner.location[0] == '\0') {
        return DR_OK;
    }
    DR_TRY(refuse_copy(q, err));
    if (owner.installation[0] == '\0') {
        return DR_OK;
    }
    DR_TRY(dr_queue_is_own_installation(q, owner.installation, &is_own, err));
    if (is_own || (is_removal && is_due_for_owner(q, op))) {
        return DR_OK;
    }
    enum dr_code rc = dr_generation_load(&owner, &(struct dr_generation){}, err);
    if (rc == DR_OK && (rc = find_manifest(q, op, err)) == DR_OK) {
        return dr_fail(
            err, DR_REFUSED,
            "the archive of operation %" PRId64 " belongs to another installation, which "
            "may still need it. If that one is gone for good, delete %s/" DR_GENERATION_FOLDER
            "%s to take over its archives",
            op->id, owner.location, owner.installation);
    }
    if (rc == DR_NOT_FOUND) {
        dr_err_clear(err);
        return DR_OK;
    }
    return rc;
}

enum dr_code dr_registry_check_owner(struct dr_queue *q, const struct dr_op *op, struct dr_err *err)
{
    return check_owner(q, op, false, err);
}

enum dr_code dr_registry_check_removal(struct dr_queue *q, const struct dr_op *op,
                                       struct dr_err *err)
{
    DR_TRY(dr_registry_check_generation_of(q, op, err));
    return check_owner(q, op, true, err);
}

void dr_registry_compare_generation(struct dr_queue *q, bool asks_bucket)
{
    struct dr_err ignored = {};
    (void)(asks_bucket ? visit_all(q, "", IF_RESTORED, &ignored)
                       : visit_folder(q, IF_RESTORED, &ignored));
}

void dr_registry_write_generation(struct dr_queue *q)
{
    (void)visit_all(q, "", ALWAYS, &(struct dr_err){});
}

enum dr_code dr_registry_set_desired_state(struct dr_queue *q, int64_t op_id,
                                           enum dr_desired_state desired_state, const char *by,
                                           const char *reason, struct dr_err *err)
{
    if (desired_state == DR_DESIRED_RUN) {
        dr_registry_compare_generation(q, true);
    }
    DR_TRY(dr_queue_set_desired_state(q, op_id, desired_state, by, reason, err));
    if (desired_state != DR_DESIRED_RUN) {
        dr_registry_write_generation(q);
    }
    return DR_OK;
}
