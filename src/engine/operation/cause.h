/* SPDX-License-Identifier: Apache-2.0 */
/* Says in fields why an operation is not moving. */
#pragma once

#include "engine/queue/queue.h"

/* Sets "cause", "brake" and "error_code" in `object`, each to a name or to null, and "last_error"
 * to the error that blocks it, or to null. Reads the queue; any thread. */
DR_MUST enum dr_code dr_cause_add_json(struct dr_queue *q, const struct dr_op *op, json_t *object,
                                       struct dr_err *err);

/* Whether its rollback, or the restore that it is, has ended without putting every item back. With
 * conflicts alone, its status is still "rolled back" or "done", since no repetition need change
 * that. Pure. */
bool dr_cause_is_undo_partial(const struct dr_op *op);
/* Whether its archive therefore stays until a person removes it. That of an erasure does not. Pure.
 */
bool dr_cause_keeps_archive(const struct dr_op *op);
