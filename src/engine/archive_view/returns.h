/* SPDX-License-Identifier: Apache-2.0 */
/* Says whether rows that a search has found have come back. Blocks; any thread. */
#pragma once

#include "archive/rows/rows.h"
#include "engine/queue/queue.h"

constexpr size_t DR_RETURNS_KEY_BYTES = 72;
/* A row's key in `hits`. Returns `buf`. */
const char *dr_returns_key(const struct dr_archived_row *row, char buf[DR_RETURNS_KEY_BYTES]);
/* `hits` has an object for each row. Each gets "returned": null if nothing has tried
 * to put it back, or else {"state", "by": "rollback" or "restore", "operation", "at", "reason"}.
 * The state is "back", "unknown", "failed" (with a reason) or "copied" (to another place).
 * `restores` is from dr_queue_restores. */
DR_MUST enum dr_code dr_returns_add(struct dr_queue *q, const struct dr_op *op,
                                    const json_t *restores, json_t *hits, struct dr_err *err);
/* The warning for an export of the operation, or NULL if none of its rows were put back. Free it
 * with dr_free. */
char *dr_returns_warning(struct dr_queue *q, const struct dr_op *op);
