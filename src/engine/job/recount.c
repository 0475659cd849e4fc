/* SPDX-License-Identifier: Apache-2.0 */
/* Implements engine/job/recount.h. Runs on the caller's thread, beside any owner of the folder. */
#include "engine/job/recount.h"

#include "engine/address/address.h"
#include "engine/encryption/encryption.h"
#include "engine/operation/steer.h"
#include "engine/queue/archives.h"
#include "engine/queue/recount.h"
#include "engine/step/step.h"

struct recount {
    struct dr_lease lease;
    struct dr_step_env env;
    struct dr_undo undo;
    char *request;
};

static void dr_auto_recount(struct recount *r)
{
    dr_batch_destroy(r->env.batch);
    dr_session_close(&r->env.session);
    dr_undo_fini(&r->undo);
    dr_lease_fini(&r->lease);
    dr_free(r->request);
}

static enum dr_code give_request(void *arg, const char **text_out, struct dr_err *err)
{
    *text_out = ((const struct recount *)arg)->request;
    return DR_OK;
}

static enum dr_code recount_step(struct dr_queue *q, const struct dr_op *op, int64_t step_id,
                                 struct dr_err *err)
{
    struct dr_address_plan plan;
    DR_AUTO(recount) struct recount r = {.undo = {.restore = {.mode = DR_RESTORE_DRY_RUN}}};
    DR_TRY(dr_encryption_peek_undo(q, op, step_id - 1, &r.lease, err));
    DR_TRY(dr_encryption_request(q, op->id, &r.request, err));
    r.env = (struct dr_step_env){.data_dir = dr_queue_data_dir(q),
                                 .queue = q,
                                 .archive = dr_registry_step_location(q, &r.lease),
                                 .undo = &r.undo,
                                 .request = give_request,
                                 .arg = &r};
    DR_TRY(dr_batch_create(&r.env.batch, err));
    DR_TRY(dr_address_open(q, NULL, &r.lease, &r.env.session, err));
    DR_TRY(dr_address_read_plan(q, op->id, &plan, err));
    DR_TRY(dr_address_confirm(&plan, r.env.session.store, err));
    DR_TRY(dr_step_recount(&r.env, &r.lease, err));
    return dr_queue_note_recount(q, &r.lease, err);
}

/* Ends at the first failure, since each step could wait for a store that is down. */
static enum dr_code recount_steps(struct dr_queue *q, const struct dr_op *op, struct dr_err *err)
{
    int64_t step_id = 0;
    if (op->is_irreversible || op->is_archive_expired || op->origin.op_id != 0) {
        return DR_OK;
    }
    if (op->needed_by != 0 && op->needed_by != op->parent_id) {
        return DR_OK; /* a restore would take a new count for new work, and stop */
    }
    for (;;) {
        DR_TRY(dr_queue_next_uncounted(q, op->id, step_id, &step_id, err));
        if (step_id == 0) {
            return DR_OK;
        }
        DR_TRY(recount_step(q, op, step_id, err));
    }
}

static enum dr_code recount_child(void *q, const struct dr_op *child, struct dr_err *err)
{
    DR_UNUSED const enum dr_code ignored = recount_steps(q, child, err);
    return DR_OK;
}

void dr_recount_op(struct dr_queue *q, int64_t op_id)
{
    struct dr_err err = {0};
    DR_AUTO(free) struct dr_op *op = dr_calloc(1, sizeof *op);
    if (dr_queue_op(q, op_id, op, &err) != DR_OK) {
        return;
    }
    DR_UNUSED const enum dr_code ignored = op->has_children
                                               ? dr_each_child(q, op_id, recount_child, q, &err)
                                               : recount_steps(q, op, &err);
}

void dr_recount_before(struct dr_queue *q, const struct dr_op *op)
{
    int64_t id = 0;
    while (dr_queue_next_interrupted(q, op, id, &id, NULL) == DR_OK && id != 0) {
        dr_recount_op(q, id);
    }
}
