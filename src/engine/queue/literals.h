/* SPDX-License-Identifier: Apache-2.0 */
/* Takes the literals of conditions (data/literals.h) out of the queue. Any thread. Blocks. */
#pragma once

#include "engine/queue/id_set.h"
#include "engine/queue/queue.h"

/* Records the literals of an operation's job, if this thread records any. */
void dr_queue_note_literals(struct dr_queue *q, int64_t op_id);

/* The first ended operations after `after` that still have their literals, and whose archive has
 * expired. Those that never had an archive count if they ended before `before`. */
DR_MUST enum dr_code dr_queue_with_old_literals(struct dr_queue *q, int64_t after,
                                                dr_wall_ms before, struct dr_id_list *out,
                                                struct dr_err *err);
/* Hides the literals of `set` in the operation's texts. The job comes
 * last, so that a repeat after a crash finds the same literals. */
DR_MUST enum dr_code dr_queue_hide_literals(struct dr_queue *q, int64_t op_id, const json_t *set,
                                            struct dr_err *err);
/* Removes the lists of keys and the cursors of these, and records that they are done. */
DR_MUST enum dr_code dr_queue_mark_literals_gone(struct dr_queue *q, const struct dr_id_list *ids,
                                                 struct dr_err *err);
