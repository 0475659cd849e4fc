/* SPDX-License-Identifier: Apache-2.0 */
/* Says in fields why an operation is not moving. */
#pragma once

#include "engine/queue/queue.h"

/* Sets "cause", "brake" and "error_code" in `object`, each to a name or to null, and "last_error"
 * to the error that blocks it, or to null. Reads the queue; any thread. */
DR_MUST enum dr_code dr_cause_add_json(struct dr_queue *q, const struct dr_op *op, json_t *object,
                                       struct dr_err *err);
