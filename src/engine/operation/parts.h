/* SPDX-License-Identifier: Apache-2.0 */
/* The children of an operation as people see them: its parts. Any thread. */
#pragma once

#include "engine/queue/queue.h"

enum { DR_PART_TITLE_BYTES = 128 };

/* The title of the step that has started the child, such as "line 3". If that cannot be read, it
 * names the child by its number. Returns `buf`. */
const char *dr_part_title(struct dr_queue *q, const struct dr_op *child,
                          char buf[DR_PART_TITLE_BYTES]);
