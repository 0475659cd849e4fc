/* SPDX-License-Identifier: Apache-2.0 */
/* Reads what an operation has left: its job, the summary of its plan, and its archive. Calls block;
 * any thread. */
#pragma once

#include "engine/queue/queue.h"

struct dr_rows;

/* The job as it is stored, with its sealed parts; DR_NOT_FOUND if there is none. Release with
 * json_decref. */
DR_MUST enum dr_code dr_job_read_stored(struct dr_queue *q, int64_t op_id, json_t **out,
                                        struct dr_err *err);
/* The summary stored with an operation, or NULL if it has none. Release with json_decref. */
DR_MUST enum dr_code dr_job_read_summary(struct dr_queue *q, int64_t op_id, json_t **out,
                                         struct dr_err *err);

/* Opens an operation's archive with the rows of erased people, which must not be shown. DR_REFUSED
 * if it has expired, or the operation kept none. */
DR_MUST enum dr_code dr_archive_view_open_whole(struct dr_queue *q, const struct dr_op *op,
                                                struct dr_rows **out, struct dr_err *err);
/* The same for all children of `op` together; see dr_rows_open_parts. */
DR_MUST enum dr_code dr_archive_view_open_parts(struct dr_queue *q, const struct dr_op *op,
                                                struct dr_rows **out, struct dr_err *err);
