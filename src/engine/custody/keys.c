/* SPDX-License-Identifier: Apache-2.0 */
/* Visits the data keys of a queue's operations. No state; any thread. */
#include "engine/custody/keys.h"

#include "base/fault.h"
#include "base/json_build.h"
#include "engine/custody/custody.h"
#include "engine/operation/steer.h"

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
    const struct dr_archive_place place = dr_custody_place(v->queue, op);
    json_t *ids = NULL;
    const enum dr_code rc = may_have_key(op) ? dr_data_key_recipients(&place, &ids, err) : DR_OK;
    for (size_t i = 0; i < json_array_size(ids); i++) {
        const char *id = json_string_value(json_array_get(ids, i));
        dr_json_put(&v->counts, id,
                    json_integer(json_integer_value(json_object_get(v->counts, id)) + 1));
    }
    json_decref(ids);
    if (rc == DR_CORRUPT) {
        dr_err_clear(err);
        return DR_OK;
    }
    return rc;
}

enum dr_code dr_custody_count_keys(struct dr_queue *q, json_t **out, struct dr_err *err)
{
    struct visit v = {.queue = q, .counts = json_object()};
    const enum dr_code rc = dr_each_op(q, count_op, &v, err);
    *out = rc == DR_OK ? json_incref(v.counts) : NULL;
    json_decref(v.counts);
    return rc == DR_OK && *out == NULL ? dr_fail_nomem(err) : rc;
}

/* The archive may have expired meanwhile, and its key must not come back. */
static enum dr_code confirm_change(const struct visit *v, const struct dr_archive_place *place,
                                   struct dr_err *err)
{
    struct dr_op now;
    const enum dr_code rc = dr_queue_op(v->queue, place->op_id, &now, err);
    if (rc == DR_NOT_FOUND || (rc == DR_OK && now.is_archive_expired)) {
        return dr_data_key_destroy(place, err);
    }
    return rc == DR_OK ? dr_queue_audit(v->queue, now.id, v->resealing->by,
                                        "changed the keys that open its archive", err)
                       : rc;
}

static enum dr_code reseal_op(void *arg, const struct dr_op *op, struct dr_err *err)
{
    const struct visit *v = arg;
    struct dr_resealing *r = v->resealing;
    const struct dr_archive_place place = dr_custody_place(v->queue, op);
    struct dr_err failure = {0};
    bool is_changed = false;
    if (!may_have_key(op)) {
        return DR_OK;
    }
    const enum dr_code rc =
        dr_data_key_reseal(&place, &r->added, r->removed, &is_changed, &failure);
    if (rc == DR_CORRUPT && op->archive_until == 0) { /* it had no archive, and its key is spent */
        return DR_OK;
    }
    if (rc != DR_OK) {
        r->failure = r->failed++ == 0 ? failure : r->failure;
        return DR_OK;
    }
    *(is_changed ? &r->changed : &r->unchanged) += 1;
    dr_fault_mark("key.resealed");
    return is_changed ? confirm_change(v, &place, err) : DR_OK;
}

enum dr_code dr_custody_reseal(struct dr_queue *q, struct dr_resealing *r, struct dr_err *err)
{
    return dr_each_op(q, reseal_op, &(struct visit){.queue = q, .resealing = r}, err);
}
