/* SPDX-License-Identifier: Apache-2.0 */
/* Asks a person whether a batch was committed. The question and its answer are lines of the audit,
 * so whoever answers needs neither the archive nor its key. Durable; any thread. */
#pragma once

#include "engine/queue/queue.h"

enum dr_commit { DR_COMMIT_UNKNOWN, DR_COMMIT_DONE, DR_COMMIT_NOT_DONE };

/* The answer for one frame of the step. Without one, records the question, and the caller must
 * quarantine the step. */
DR_MUST enum dr_code dr_queue_ask_outcome(struct dr_queue *q, const struct dr_lease *l,
                                          uint64_t frame, enum dr_commit *out, struct dr_err *err);
/* Puts quarantined steps back (step_id 0: all). `outcome` is NULL, "committed" or "not-committed".
 * It is DR_REFUSED unless exactly one of those steps, or of their children's, is waiting for it. */
DR_MUST enum dr_code dr_queue_retry(struct dr_queue *q, int64_t op_id, int64_t step_id,
                                    const char *outcome, const char *by, uint64_t *count_out,
                                    struct dr_err *err);
