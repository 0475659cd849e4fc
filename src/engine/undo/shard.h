/* SPDX-License-Identifier: Apache-2.0 */
/* Finds where the purged rows of a sharded table belong today. Any thread. Blocks. */
#pragma once

#include "engine/queue/queue.h"

/* After the purged shard has moved or was replaced, or its table was gathered, sets *out to
 * {"url": URL, "options": `fit` with the table's name there}. Otherwise, and if the operator's
 * `url` or `fit` (both may be NULL) name another place, *out is NULL. May connect to that URL, to
 * read its schema. */
DR_MUST enum dr_code dr_undo_follow_shard(struct dr_queue *q, const struct dr_op *op,
                                          const char *url, const json_t *fit, json_t **out,
                                          struct dr_err *err);

/* The "key_field" of the operation after `op_id` that made this collection, or the one that it was
 * copied from, and the "successor" that an unfinished one makes of it. Either may be absent. */
DR_MUST enum dr_code dr_undo_find_copies(struct dr_queue *q, int64_t op_id, const char *collection,
                                         json_t **out, struct dr_err *err);
