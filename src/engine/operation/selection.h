/* SPDX-License-Identifier: Apache-2.0 */
/* What an operation selected and why, from its stored job. Any thread. Blocks for one read. */
#pragma once

#include "base/str.h"
#include "engine/kind.h"
#include "engine/queue/queue.h"

/* {"selection": {JOB KEY: VALUE}, "note": TEXT}, without passwords. Each is null if the job has
 * none or cannot be read. NULL on a failure. */
json_t *dr_selection_json(struct dr_queue *q, const struct dr_op *op);
json_t *dr_selection_of_job(const struct dr_kind *kind, const json_t *job);
/* The same as lines for a terminal. A failure sticks in `out`. */
void dr_selection_print(struct dr_queue *q, const struct dr_op *op, struct dr_str *out);
