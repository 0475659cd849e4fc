/* SPDX-License-Identifier: Apache-2.0 */
/* Tells the undo of a file's statement what the file's other updates have archived
 * (sql/rows/versions.h). What was read serves all statements of the file. One thread. Blocks. */
#pragma once

#include "engine/queue/queue.h"
#include "engine/undo/undo.h"

/* Points u->restore.versions at the statement u->op_id, or empties it if that is not a statement.
 * A dry run and a repeated undo read the archives at once. Forgets what was read for another
 * file. */
DR_MUST enum dr_code dr_statements_aim(struct dr_queue *q, struct dr_undo *u, struct dr_err *err);
/* Reads them into `v` for a first undo that has asked for them. Sets is_read and clears is_wanted.
 * Skips lost and damaged archives. Any other failure empties `v`. */
DR_MUST enum dr_code dr_statements_read(struct dr_queue *q, struct dr_sql_versions *v,
                                        struct dr_err *err);
