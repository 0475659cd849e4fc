/* SPDX-License-Identifier: Apache-2.0 */
/* Tells the clean-up of a cold tier from those that run in a store. Any thread. */
#include "engine/job/cleanup.h"

#include "engine/job/recount.h"
#include "engine/plan/tier.h"
#include "engine/queue/recount.h"
#include "engine/step/cleanup.h"
#include "engine/tier/tier.h"

/* Recounts an interrupted batch, and brings the tier's files up to date. A batch that cannot be
 * counted stays in the tier, so that no row is missing, and gets a warning. */
static enum dr_code clean_up_tier(struct dr_queue *q, int64_t op_id, struct dr_err *err)
{
    struct dr_op op;
    DR_TRY(dr_queue_op(q, op_id, &op, err));
    if (dr_queue_lacks_last_batch(q, &op)) {
        dr_recount_op(q, op_id);
    }
    if (dr_queue_lacks_last_batch(q, &op)) {
        DR_TRY(dr_queue_note(q, op_id, DR_NOTE_WARNING,
                             "the rows of its last batch may be both in their table and in the "
                             "cold tier, until drover run continues it",
                             err));
    }
    return dr_tier_sync(q, op_id, &(struct dr_tier_caller){}, err);
}

enum dr_code dr_job_clean_up(struct dr_queue *q, const struct dr_context *context,
                             const struct dr_cleanup *c, struct dr_err *err)
{
    return dr_plan_is_tier_command(c->command) ? clean_up_tier(q, c->op_id, err)
                                               : dr_address_clean_up(q, context, c, err);
}
