/* SPDX-License-Identifier: Apache-2.0 */
/* Finds an earlier run of a job. Any thread. Blocks for one read. */
#pragma once

#include "engine/queue/queue.h"

/* The newest operation of this kind that has erased items and ended without a rollback, and whose
 * summary has one of the two hashes; or 0. Only the latest 10,000 operations are searched. */
DR_MUST enum dr_code dr_queue_find_earlier(struct dr_queue *q, const char *kind, const char *hash,
                                           const char *keyed_hash, int64_t *op_id_out,
                                           struct dr_err *err);
