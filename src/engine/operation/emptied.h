/* SPDX-License-Identifier: Apache-2.0 */
/* Tells which collections an operation has left empty. Any thread. Blocks. */
#pragma once

#include "engine/queue/queue.h"

/* The names of those that it or its parts have emptied, and that its job usually does not. The
 * array is empty until the operation is done, and after a rollback. Release with json_decref. */
json_t *dr_emptied_json(struct dr_queue *q, const struct dr_op *op);
