/* SPDX-License-Identifier: Apache-2.0 */
/* A node that is restarted or replaced during a rollback may have lost what was put back. Workers
 * call these around each step, and the queue adds a round if a node's history has changed. Both do
 * nothing unless the lease undoes an erase step on a store. They block. */
#pragma once

#include "engine/queue/queue.h"

/* Both record the node's history in the queue, durably. DR_CONFLICT if it has changed in too many
 * rounds in a row. */
DR_MUST enum dr_code dr_history_begin(struct dr_queue *q, struct dr_store *store,
                                      const struct dr_lease *l, struct dr_err *err);
/* The last steps of a round also look at the nodes that finished earlier. */
DR_MUST enum dr_code dr_history_end(struct dr_queue *q, struct dr_store *store,
                                    const struct dr_lease *l, struct dr_err *err);
