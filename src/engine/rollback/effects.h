/* SPDX-License-Identifier: Apache-2.0 */
/* What a rollback or a restore changes besides the items, as warnings for its plan. Only reads the
 * queue. Blocks; any thread. */
#pragma once

#include "data/warning.h"
#include "engine/queue/queue.h"

struct dr_return {
    bool is_restore;    /* otherwise a rollback */
    bool is_copy;       /* see struct dr_aim */
    bool spares_policy; /* see struct dr_put */
};

/* Adds to `list` what bringing back items of `op` in that way would do. */
DR_MUST enum dr_code dr_rollback_warn_of_effects(struct dr_queue *q, const struct dr_op *op,
                                                 struct dr_return how, struct dr_warnings *list,
                                                 struct dr_err *err);
/* The same for a rollback, as the records of dr_warnings_to_json. A record that cannot be read must
 * not prevent a rollback, so that becomes a warning too. */
json_t *dr_rollback_effects(struct dr_queue *q, const struct dr_op *op);
