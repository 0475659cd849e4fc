/* SPDX-License-Identifier: Apache-2.0 */
/* Dangers that an operation meets after it has been stored (data/decision.h). Nobody can add to its
 * job then, so the step fails and names the command that records the decisions. That blocks the
 * operation, which raises an alert. Any thread. */
#pragma once

#include "data/warning.h"
#include "engine/queue/queue.h"

/* DR_REFUSED, with the open decisions of the list and that command. */
enum dr_code dr_undecided_fail(int64_t op_id, const struct dr_warnings *list, struct dr_err *err);
/* Plans up to 0.6.0 only warned of a loss. If a stored one has warned that it may take other rows
 * than those meant, this fails in the same way. The warning's code is the decision's name. */
DR_MUST enum dr_code dr_undecided_check_stored(struct dr_queue *q, int64_t op_id,
                                               struct dr_err *err);
