/* SPDX-License-Identifier: Apache-2.0 */
/* Finds out from the rows whether a database still has what an erase step has committed. Writes
 * neither to the store nor to the archive. Blocks; runs on the caller's thread. */
#pragma once

#include "engine/step/verdict.h"

enum dr_fate {
    DR_FATE_UNKNOWN, /* the step has changed nothing, or its rows have changed again */
    DR_FATE_KEPT,
    DR_FATE_LOST
};

/* What the step does about lost batches if it has not ended yet. */
enum dr_repair {
    DR_REPAIR_NONE,
    DR_REPAIR_ITSELF,    /* it will notice them, and repeat them */
    DR_REPAIR_FROM_START /* it may walk its range again */
};

struct dr_step_fate {
    enum dr_fate fate;
    enum dr_repair repair;
};

/* `lease` is from dr_queue_peek_undo. A step without an archive is judged by the items that its
 * range still has, and only with `may_count`. Overwrites env->batch. For a step with masks, it
 * loads their key. */
DR_MUST enum dr_code dr_step_find_fate(const struct dr_step_env *env, struct dr_lease *lease,
                                       bool may_count, struct dr_step_fate *out,
                                       struct dr_err *err);

/* For runners. d->probe counts a row as absent if it shows the frame's change, as same if it is as
 * it was before, and otherwise as changed. Writes no verdict. */
DR_MUST enum dr_code dr_step_judge_fate(const struct dr_step_doubt *d, enum dr_fate *out,
                                        struct dr_err *err);
