/* SPDX-License-Identifier: Apache-2.0 */
/* Implements engine/operation/parts.h. */
#include "engine/operation/parts.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/str.h"

const char *dr_part_title(struct dr_queue *q, const struct dr_op *child,
                          char buf[DR_PART_TITLE_BYTES])
{
    DR_AUTO(free) struct dr_step *step = dr_calloc(1, sizeof *step);
    uint32_t count = 0;
    const enum dr_code rc = dr_queue_steps(q, child->parent_id, DR_S_COUNT, child->parent_step - 1,
                                           step, 1, &count, NULL);
    if (rc == DR_OK && count == 1 && step->title[0] != '\0') {
        dr_copy_text(buf, DR_PART_TITLE_BYTES, step->title);
    } else {
        (void)snprintf(buf, DR_PART_TITLE_BYTES, "operation %" PRId64, child->id);
    }
    return buf;
}
