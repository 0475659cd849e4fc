/* SPDX-License-Identifier: Apache-2.0 */
/* The deleted items that the other parts of an operation have not put back. Any thread. */
#pragma once

#include "engine/queue/queue.h"
#include "engine/undo/undo.h"

/* Adds a line of a part's conflicts to dr_undo.lost, if it is about deleted items. Parts must come
 * in the order of their rollback. Pure. */
void dr_lost_add(json_t *lost, const struct dr_op *part, const json_t *line);
/* Replaces u->restore.lost by the keys in u->lost, for a part in that store. Pure. */
void dr_lost_aim(struct dr_undo *u, const char *store_url);
/* Sets both from the lists of the parts that were rolled back before this one. Blocks. Does nothing
 * unless the operation is a part. u->lost must be NULL. */
DR_MUST enum dr_code dr_lost_find(struct dr_queue *q, struct dr_undo *u, struct dr_err *err);

static inline bool dr_lost_has_cause(const json_t *line, enum dr_reject_cause cause)
{
    return dr_json_has_text(line, "cause", dr_reject_cause_name(cause));
}
