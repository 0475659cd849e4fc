/* SPDX-License-Identifier: Apache-2.0 */
/* The deleted rows that the other parts of an operation have not put back, as `lost` in struct
 * dr_restore. Any thread. */
#pragma once

#include "base/json.h"
#include "engine/queue/queue.h"

/* Adds the row that a line of the conflicts names, if it is such a row. Pure. */
void dr_lost_add(json_t *lost, const json_t *line);
/* Those of the parts in the same store that were rolled back before this one. *out is NULL if the
 * operation is no part; release it with json_decref, also after a failure. Blocks. */
DR_MUST enum dr_code dr_lost_find(struct dr_queue *q, int64_t op_id, json_t **out,
                                  struct dr_err *err);
