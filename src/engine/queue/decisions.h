/* SPDX-License-Identifier: Apache-2.0 */
/* Decisions (data/decision.h) that a person has made after an operation has begun. Its children are
 * planned at their turn, so they can meet a danger that the first plan did not have. Any thread. */
#pragma once

#include "engine/queue/queue.h"

/* `names` is an array of texts, or NULL. Durable, and shown in the operation's report. */
DR_MUST enum dr_code dr_queue_record_decisions(struct dr_queue *q, int64_t op_id,
                                               const json_t *names, struct dr_err *err);
/* Appends their names to a JSON array. */
DR_MUST enum dr_code dr_queue_decisions(struct dr_queue *q, int64_t op_id, json_t *names,
                                        struct dr_err *err);
