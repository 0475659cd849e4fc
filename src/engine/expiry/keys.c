/* SPDX-License-Identifier: Apache-2.0 */
/* Visits the data keys of a queue's operations. No state; any thread. */
#include "engine/expiry/keys.h"

#include "archive/remote/remote.h"
#include "base/fault.h"
#include "base/json_build.h"
#include "engine/archive_registry/generation.h"
#include "engine/operation/steer.h"
#include "engine/queue/documents.h"
#include "engine/queue/generation.h"
#include "engine/queue/policies.h"

constexpr int64_t RETRY_MS = 60 * 60 * 1000;

struct visit {
    struct dr_queue *queue;
    json_t *counts;
    struct dr_resealing *resealing;
};

static bool may_have_key(const struct dr_op *op)
{
    return dr_uid_is_encrypted(op->uid) && !op->is_archive_expired;
}

static enum dr_code count_op(void *arg, const struct dr_op *op, struct dr_err *err)
{
    struct visit *v = arg;
    const struct dr_archive_location location = dr_registry_location(v->queue, op);
    DR_AUTO(json) json_t *ids = nullptr;
    const enum dr_code rc = may_have_key(op) ? dr_data_key_recipients(&location, &ids, err) : DR_OK;
    for (size_t i = 0; i < json_array_size(ids); i++) {
        const char *id = json_string_value(json_array_get(ids, i));
        dr_json_put(&v->counts, id, json_integer(dr_json_get_integer(v->counts, id) + 1));
    }
    if (rc == DR_CORRUPT) {
        dr_err_clear(err);
        return DR_OK;
    }
    return rc;
}

enum dr_code dr_registry_count_keys(struct dr_queue *q, json_t **out, struct dr_err *err)
{
    struct visit v = {.queue = q, .counts = json_object()};
    const enum dr_code rc = dr_each_op(q, count_op, &v, err);
    *out = rc == DR_OK ? json_incref(v.counts) : nullptr;
    json_decref(v.counts);
    return rc == DR_OK && *out == nullptr ? dr_fail_text(err) : rc;
}

/* ---- old versions in a bucket ---- */

static bool has_key_in_bucket(const struct dr_op *op)
{
    return may_have_key(op) && op->origin.archive_url[0] != '\0';
}

static enum dr_code save_old_keys(struct dr_queue *q, json_t *ids, struct dr_err *err)
{
    if (json_array_size(ids) == 0) {
        return dr_queue_remove_document(q, DR_DOCUMENT_OLD_KEYS, err);
    }
    DR_AUTO(json)
    json_t *note = json_pack("{s:I, s:O}", "at", (json_int_t)dr_wall_now(), "operations", ids);
    DR_AUTO(free) char *text = note == nullptr ? nullptr : dr_json_text(note);
    if (text == nullptr) {
        return dr_fail_text(err);
    }
    return dr_queue_save_document(q, DR_DOCUMENT_OLD_KEYS, text, err);
}

/* If the current version is damaged, an old one may be the only way to the archive. */
static enum dr_code remove_old_key(struct dr_queue *q, int64_t op_id, struct dr_err *err)
{
    char name[DR_REPOSITORY_NAME_BYTES];
    struct dr_cipher_key key;
    struct dr_op op;
    enum dr_code rc = dr_queue_op(q, op_id, &op, err);
    if (rc != DR_OK || !has_key_in_bucket(&op) || dr_registry_is_left_in_bucket(&op, INT64_MAX)) {
        return rc == DR_NOT_FOUND ? DR_OK : rc; /* expiry removes all versions */
    }
    const struct dr_archive_location location = dr_registry_location(q, &op);
    rc = dr_data_key_load(&location, &key, err);
    dr_cipher_key_wipe(&key);
    return rc == DR_OK || rc == DR_REFUSED
               ? dr_remote_remove_older(&location.repository, dr_data_key_name(op_id, name), err)
               : rc;
}

/* Leaves the operations in `ids` that still have old versions. */
static void remove_old_keys(struct dr_queue *q, json_t *ids, struct dr_err *failure_out)
{
    for (size_t i = json_array_size(ids); i-- > 0 && failure_out->code != DR_UNREACHABLE;) {
        struct dr_err why = {};
        if (remove_old_key(q, json_integer_value(json_array_get(ids, i)), &why) == DR_OK) {
            (void)json_array_remove(ids, i);
        } else {
            dr_wrap(&why, "old versions of a data key may remain, which its former keys can open "
                          "(drover archive expire --due tries again)");
            *failure_out = why;
        }
    }
}

enum dr_code dr_registry_remove_old_keys(struct dr_queue *q, const struct dr_expiry *expiry,
                                         struct dr_err *err)
{
    DR_AUTO(json) json_t *note = nullptr;
    DR_AUTO(json) json_t *newest = nullptr;
    struct dr_err failure = {};
    DR_TRY(dr_queue_load_document(q, DR_DOCUMENT_OLD_KEYS, &note, err));
    const dr_wall_ms age_ms = dr_wall_now() - dr_json_get_integer(note, "at");
    if (note == nullptr || (expiry->is_automatic && age_ms >= 0 && age_ms < RETRY_MS)) {
        return DR_OK;
    }
    json_t *ids = json_object_get(note, "operations");
    remove_old_keys(q, ids, &failure);
    DR_TRY(dr_queue_load_document(q, DR_DOCUMENT_OLD_KEYS, &newest, err));
    if (json_equal(json_object_get(note, "at"), json_object_get(newest, "at"))) {
        DR_TRY(save_old_keys(q, ids, err)); /* nobody has resealed meanwhile */
    }
    if (failure.code == DR_OK) {
        return DR_OK;
    }
    struct dr_op op;
    DR_TRY(dr_queue_op(q, json_integer_value(json_array_get(ids, 0)), &op, err));
    return expiry->tell(expiry->arg, &op, 0, &failure, err);
}

/* ---- resealing ---- */

static enum dr_code list_op(void *ids, const struct dr_op *op, struct dr_err *err)
{
    return has_key_in_bucket(op) ? dr_json_add(ids, json_integer(op->id), err) : DR_OK;
}

/* The archive may have expired meanwhile, and its key must not come back. */
static enum dr_code confirm_change(const struct visit *v,
                                   const struct dr_archive_location *location, struct dr_err *err)
{
    struct dr_op now;
    const enum dr_code rc = dr_queue_op(v->queue, location->op_id, &now, err);
    if (rc == DR_NOT_FOUND || (rc == DR_OK && now.is_archive_expired)) {
        return dr_data_key_destroy(location, err);
    }
    return rc == DR_OK ? dr_queue_audit(v->queue, now.id, v->resealing->by,
                                        "changed the keys that open its archive", err)
                       : rc;
}

static enum dr_code reseal_op(void *arg, const struct dr_op *op, struct dr_err *err)
{
    const struct visit *v = arg;
    struct dr_resealing *r = v->resealing;
    const struct dr_archive_location location = dr_registry_location(v->queue, op);
    struct dr_err failure = {};
    bool is_changed = false;
    if (!may_have_key(op)) {
        return DR_OK;
    }
    enum dr_code rc =
        json_array_size(r->removed) > 0 ? dr_registry_check_owner(v->queue, op, &failure) : DR_OK;
    if (rc == DR_OK) {
        rc = dr_data_key_reseal(&location, &r->added, r->removed, &is_changed, &failure);
    }
    if (rc == DR_CORRUPT && op->archive_until == 0) { /* it had no archive, and its key is spent */
        return DR_OK;
    }
    if (rc != DR_OK) {
        r->failure = r->failed++ == 0 ? failure : r->failure;
        return DR_OK;
    }
    *(is_changed ? &r->changed : &r->unchanged) += 1;
    dr_fault_point("key.resealed");
    return is_changed ? confirm_change(v, &location, err) : DR_OK;
}

/* Remembers for the health check why a key that was taken away still opens archives. */
static enum dr_code note_outcome(struct dr_queue *q, struct dr_resealing *r, struct dr_err *err)
{
    char reached[DR_ERR_BYTES] = "";
    DR_TRY(dr_queue_policy_fact(q, DR_FACT_REACHED, reached, err));
    if (json_array_size(r->removed) == 0) {
        return DR_OK;
    }
    if (reached[0] != '\0' && r->failed++ == 0) {
        (void)dr_fail(&r->failure, DR_REFUSED,
                      "the state has gone back in time, and may not know all archives; follow the "
                      "advice of drover health, then run this again");
    }
    return dr_queue_set_policy_fact(q, DR_FACT_UNRESEALED, r->failed > 0 ? r->failure.msg : "",
                                    err);
}

/* The operations are noted first, so that a crash leaves no old version unreported, and listed
 * again for those that have begun meanwhile. */
enum dr_code dr_registry_reseal(struct dr_queue *q, struct dr_resealing *r, struct dr_err *err)
{
    struct visit v = {.queue = q, .resealing = r};
    struct dr_err failure = {};
    DR_AUTO(json) json_t *ids = json_array();
    dr_registry_write_generation(q);
    DR_TRY(dr_each_op(q, list_op, ids, err));
    DR_TRY(save_old_keys(q, ids, err));
    DR_TRY(dr_each_op(q, reseal_op, &v, err));
    DR_TRY(note_outcome(q, r, err));
    (void)json_array_clear(ids);
    DR_TRY(dr_each_op(q, list_op, ids, err));
    remove_old_keys(q, ids, &failure);
    if (r->failed == 0 && json_array_size(r->removed) > 0) {
        r->failed = json_array_size(ids);
        r->failure = failure;
    }
    return save_old_keys(q, ids, err);
}
