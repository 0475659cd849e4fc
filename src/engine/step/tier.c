/* SPDX-License-Identifier: Apache-2.0 */
/* What steps do for a cold tier. Runs on the step's thread. */
#include "engine/tier/tier.h"

#include "engine/step/step_private.h"
#include "engine/step/verdict.h"

/* A new legal hold waits for the lease to end. */
static enum dr_code go_on(void *arg, struct dr_err *err)
{
    struct dr_step_run *run = arg;
    DR_TRY(run->env->still_mine(run->env->arg, err));
    return dr_step_check_legal(run, err);
}

enum dr_code dr_step_sync_tier(struct dr_step_run *run, struct dr_err *err)
{
    const struct dr_tier_caller caller = {.go_on = go_on, .arg = run};
    const enum dr_code rc = dr_tier_sync(run->env->queue, run->lease->op_id, &caller, err);
    run->lease->is_node_blameless = rc != DR_OK;
    return rc;
}

bool dr_step_changes_tier(const struct dr_step_env *env, const struct dr_lease *l)
{
    const struct dr_undo *undo = env->undo;
    if (!l->has_tier || !l->is_undo || undo == nullptr) {
        return false;
    }
    const bool is_copy = undo->choice != nullptr && undo->choice->aim.is_copy;
    return !is_copy && (undo->restore.mode == DR_RESTORE_WRITE || undo->is_recount);
}

enum dr_code dr_step_note_returns(struct dr_step_run *run, uint64_t n, bool have_stayed,
                                  struct dr_err *err)
{
    const struct dr_batch *b = run->env->batch;
    const bool was_only_looked_for = run->env->undo->restore.mode != DR_RESTORE_WRITE;
    DR_AUTO(tier_returns) struct dr_tier_returns returns = dr_tier_returns_of(run->lease, n);
    returns.have_stayed = have_stayed;
    for (uint64_t i = 0; i < b->count; i++) {
        const struct dr_item *item = &b->item[i];
        if (was_only_looked_for ? item->has_stayed : dr_tier_is_back(item->reject)) {
            dr_tier_returns_add(&returns, item->number);
        }
    }
    return dr_queue_tier_add_returns(run->env->queue, &returns, err);
}

/* The rows are back, so a damaged archive must not keep the rollback from ending. */
enum dr_code dr_step_end_tier_undo(struct dr_step_run *run, struct dr_err *err)
{
    const struct dr_lease *l = run->lease;
    bool has_other = false;
    if (l->kind != DR_STEP_ERASE || !dr_step_changes_tier(run->env, l) ||
        run->env->undo->choice != nullptr) {
        return DR_OK;
    }
    DR_TRY(dr_queue_has_other_undo(run->env->queue, l, &has_other, err));
    const enum dr_code rc = has_other ? DR_OK : dr_step_sync_tier(run, err);
    if (rc != DR_CORRUPT) {
        return rc;
    }
    const struct dr_err why = *err;
    dr_err_clear(err);
    return dr_queue_note(run->env->queue, l->op_id, DR_NOTE_WARNING, why.msg, err);
}
