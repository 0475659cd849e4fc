/* SPDX-License-Identifier: Apache-2.0 */
/* Implements engine/job/peek.h. */
#include "engine/job/peek.h"

#include "engine/address/address.h"
#include "engine/encryption/encryption.h"
#include "engine/queue/recount.h"

static enum dr_code give_request(void *arg, const char **text_out, struct dr_err *err)
{
    *text_out = ((const struct dr_peek *)arg)->request;
    return DR_OK;
}

static enum dr_code always_mine(void *arg, struct dr_err *err)
{
    return DR_OK;
}

static enum dr_code copy_lease(struct dr_queue *q, const struct dr_op *op, int64_t step_id,
                               struct dr_lease *out, struct dr_err *err)
{
    if (op->source_op == 0) {
        return dr_encryption_peek_undo(q, op, step_id - 1, out, err);
    }
    DR_TRY(dr_queue_peek_restore(q, op, step_id - 1, out, err));
    return dr_encryption_open_lease(q, out, err);
}

enum dr_code dr_peek_open(struct dr_queue *q, const struct dr_op *op, int64_t step_id,
                          struct dr_peek *out, struct dr_err *err)
{
    struct dr_address_plan plan;
    *out = (struct dr_peek){.undo = {.restore = {.mode = DR_RESTORE_DRY_RUN}}, .context.queue = q};
    DR_TRY(copy_lease(q, op, step_id, &out->lease, err));
    DR_TRY(dr_encryption_request(q, op->id, &out->request, err));
    out->env = (struct dr_step_env){.data_dir = dr_queue_data_dir(q),
                                    .queue = q,
                                    .archive = dr_registry_step_location(q, &out->lease),
                                    .undo = &out->undo,
                                    .request = give_request,
                                    .still_mine = always_mine,
                                    .arg = out};
    dr_layout_create(&out->env.layout);
    DR_TRY(dr_batch_create(&out->env.batch, err));
    DR_TRY(dr_address_open(q, &out->context, &out->lease, &out->env.session, err));
    DR_TRY(dr_address_read_plan(q, op->id, &plan, err));
    return dr_address_confirm(&plan, out->env.session.store, err);
}

void dr_peek_fini(struct dr_peek *p)
{
    dr_batch_destroy(p->env.batch);
    dr_session_close(&p->env.session);
    dr_layout_destroy(p->env.layout);
    dr_undo_fini(&p->undo);
    dr_lease_fini(&p->lease);
    dr_free(p->request);
}
