/* SPDX-License-Identifier: Apache-2.0 */
/* Stores an operation that has run elsewhere, for engine/archive_registry. Any process, any thread;
 * the caller sees to it that one import runs at a time. */
#pragma once

#include "engine/queue/queue.h"

struct dr_past_step {
    struct dr_plan_step plan; /* `number` is the one in the archive; it waits for no other */
    bool has_begun;
    uint64_t done, undone;
    uint64_t bytes, frames; /* of its segment, acknowledged */
};

struct dr_past_op {
    struct dr_put put;
    const char *uid, *installation;
    int64_t written_op_id;
    enum dr_op_status status; /* done, stopped or rolled back */
    dr_wall_ms created_at, started_at, ended_at, archive_until;
    uint64_t items_conflict;
    const char *reason;              /* for its status and the audit */
    const struct dr_past_step *step; /* at least one, by number; numbers may be left out */
    size_t step_count;
};

/* The newest operation that is this one, or 0. Without a uid, its kind, target and creation tell.
 */
DR_MUST enum dr_code dr_queue_find_past(struct dr_queue *q, const struct dr_past_op *op,
                                        int64_t *op_id_out, struct dr_err *err);
/* Whether an import may use the number, as far as the queue knows. With `is_in_place` its folder
 * is the import's own, so a certificate and audit lines of that number are too. */
DR_MUST enum dr_code dr_queue_is_number_free(struct dr_queue *q, int64_t op_id, bool is_in_place,
                                             bool *is_out, struct dr_err *err);
/* Keeps *op_id from new operations. If it is 0 or not free, replaces it with a new one. Durable. */
DR_MUST enum dr_code dr_queue_reserve_number(struct dr_queue *q, bool is_in_place, int64_t *op_id,
                                             struct dr_err *err);
/* Stores it under a reserved number, whole or not at all. Steps keep their numbers if those are
 * free. Durable; in the audit. */
DR_MUST enum dr_code dr_queue_import(struct dr_queue *q, int64_t op_id, const struct dr_past_op *op,
                                     struct dr_err *err);
