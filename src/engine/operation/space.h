/* SPDX-License-Identifier: Apache-2.0 */
/* The space that an operation frees inside its tables. It is an estimate: each erased row counts
 * as the table's average when the plan was made. Any thread. */
#pragma once

#include "engine/queue/queue.h"

/* Measures the plan's tables, and refuses "analyze" and "reclaim" where they would fail. Blocks.
 * `store` may be NULL. */
DR_MUST enum dr_code dr_space_measure(struct dr_plan *p, struct dr_store *store,
                                      struct dr_err *err);
/* {"free_bytes", "remedy"} for what is erased now, from the plan's summary. NULL if nothing is. */
json_t *dr_space_json(const json_t *summary, const struct dr_op *op);
/* Lines after `label`: what was reclaimed, or else a pointer to --reclaim if much is free. */
void dr_space_print(struct dr_queue *q, const json_t *summary, const struct dr_op *op,
                    const char *label, struct dr_str *out);
