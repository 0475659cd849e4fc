/* SPDX-License-Identifier: Apache-2.0 */
/* What the queue knows about archives, for engine/archive_registry. Any process, any thread. */
#pragma once

#include "engine/queue/queue.h"

struct dr_queue_segment {
    int64_t step_id;
    uint64_t bytes, frames; /* acknowledged; 0 for a step that archives nothing */
    bool was_leased;        /* ever, as far as this queue knows */
};
/* One for each step of the operation with an id above `after`, by id. */
DR_MUST enum dr_code dr_queue_segments(struct dr_queue *q, int64_t op_id, int64_t after,
                                       struct dr_queue_segment *segment, uint32_t max,
                                       uint32_t *count_out, struct dr_err *err);
/* The steps that have a rollback command, as a manifest lists them
 * (docs/reference/archive-format.md): either those that erase and verify, or the others. Release
 * the array with json_decref. */
DR_MUST enum dr_code dr_queue_undo_steps(struct dr_queue *q, const struct dr_op *op,
                                         bool wants_ranges, json_t **out, struct dr_err *err);

/* Its idempotency key as a JSON string. *out is NULL if it has none. */
DR_MUST enum dr_code dr_queue_key_of(struct dr_queue *q, int64_t op_id, json_t **out,
                                     struct dr_err *err);

/* The first operation with an id from `from` up to `upto` that keeps an archive, and has begun,
 * ended or resumed since its manifest was written. *op_id_out is 0 when there is none. */
DR_MUST enum dr_code dr_queue_find_manifest_due(struct dr_queue *q, int64_t from, int64_t upto,
                                                int64_t *op_id_out, struct dr_err *err);
/* Records that the manifest describes `op` as it was read. Durable. */
DR_MUST enum dr_code dr_queue_note_manifest(struct dr_queue *q, const struct dr_op *op,
                                            struct dr_err *err);
/* Records where the operation's archive is from now on. Durable. */
DR_MUST enum dr_code dr_queue_set_archive_url(struct dr_queue *q, int64_t op_id, const char *url,
                                              struct dr_err *err);
/* The operation has run further than this queue knows. A rollback then also undoes the steps that
 * were never leased. Durable; in the audit. */
DR_MUST enum dr_code dr_queue_assume_begun(struct dr_queue *q, int64_t op_id, struct dr_err *err);

/* Replaces the words by which the operation knows its database. Durable. */
DR_MUST enum dr_code dr_queue_set_identity(struct dr_queue *q, int64_t op_id, const char *words,
                                           const char *by, struct dr_err *err);
