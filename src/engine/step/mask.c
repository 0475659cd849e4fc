/* SPDX-License-Identifier: Apache-2.0 */
/* Gives a range with masks the keys of its tokens. Runs on the step's thread. */
#include "store/mask.h"

#include "engine/operation/mask_key.h"
#include "engine/step/step_private.h"

enum dr_code dr_step_prepare_mask(struct dr_step_run *run, struct dr_err *err)
{
    const struct dr_undo *undo = run->env->undo;
    struct dr_range *range = &run->spec.range;
    struct dr_masks masks;
    if (undo != nullptr && undo->choice != nullptr && undo->choice->aim.is_copy) {
        range->mask = nullptr; /* a copy gets the whole items */
    }
    run->is_update = dr_mask_is_update(range->mask);
    if (range->mask == nullptr || run->is_update) {
        return DR_OK;
    }
    struct dr_mask_keys *keys = dr_arena_alloc(run->arena, sizeof *keys);
    range->mask_keys = keys;
    struct dr_op op = {};
    DR_TRY(dr_masks_read(range->mask, run->arena, &masks, err));
    if (dr_masks_have(&masks, DR_MASK_NOW)) {
        DR_TRY(dr_queue_op(run->env->queue, run->lease->op_id, &op, err));
    }
    *keys = (struct dr_mask_keys){.seed = run->lease->op_uid, .now_ms = op.created_at};
    return dr_masks_have(&masks, DR_MASK_HASH)
               ? dr_mask_key_load(run->env->queue, !run->lease->is_undo, keys, err)
               : DR_OK;
}
