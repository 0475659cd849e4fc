/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the earlier runs of a job. Any thread. Blocks for one read. */
#pragma once

#include "engine/queue/queue.h"

constexpr int DR_EARLIER_HASHES = 4;

/* Appends to the array `ids` the newest `max` operations of this kind that have erased items and
 * ended without a rollback, and whose summary has one of the hashes; the newest first. Only the
 * latest 10,000 operations are searched. */
DR_MUST enum dr_code dr_queue_find_earlier(struct dr_queue *q, const char *kind,
                                           const char *const hash[DR_EARLIER_HASHES], int64_t max,
                                           json_t *ids, struct dr_err *err);
