/* SPDX-License-Identifier: Apache-2.0 */
/* Reads about many operations in one statement. Any thread. Blocks. A visit must not use the
 * queue. */
#pragma once

#include "engine/queue/queue.h"

/* As dr_queue_ops, but may leave out those that are done or rolled back completely. */
DR_MUST enum dr_code dr_queue_unsettled_ops(struct dr_queue *q, int64_t before, struct dr_op *op,
                                            uint32_t max, uint32_t *count_out, struct dr_err *err);

/* Up to `max` operations from `op_id` down, as {"ID": {"late", "held", "job"}}. "job" is missing if
 * it cannot be read. Release *out in any case. */
DR_MUST enum dr_code dr_queue_details(struct dr_queue *q, int64_t op_id, uint32_t max, json_t **out,
                                      struct dr_err *err);

/* {"ID": {TABLE: {"items", "put_back"}}} from the erase steps of one operation, or with `op_id` 0
 * of all that had not ended before `from`. Release *out in any case. */
DR_MUST enum dr_code dr_queue_erased_by_table(struct dr_queue *q, int64_t op_id, dr_wall_ms from,
                                              json_t **out, struct dr_err *err);
/* {"ID": [the restores from its archive that have begun, oldest first]}. Reads every operation.
 * Release *out in any case. */
DR_MUST enum dr_code dr_queue_restores(struct dr_queue *q, json_t **out, struct dr_err *err);
/* An operation's member of those two; borrowed, or NULL. */
json_t *dr_queue_member(const json_t *by_id, int64_t op_id);
/* {"count", "bytes", "first_expiry"} of the archives that are kept. Release *out in any case. */
DR_MUST enum dr_code dr_queue_archive_sizes(struct dr_queue *q, json_t **out, struct dr_err *err);

struct dr_kept_segment {
    int64_t op_id, step_id;
    uint64_t bytes, frames, items; /* acknowledged */
};
struct dr_kept_visitor {
    /* Only the id, uid and origin are set. */
    void (*archive)(void *arg, const struct dr_op *op, bool has_manifest);
    void (*segment)(void *arg, const struct dr_kept_segment *segment);
    void *arg;
};
/* Visits the archives that are kept in buckets, and then their segments, both by id. */
DR_MUST enum dr_code dr_queue_kept_in_buckets(struct dr_queue *q, const struct dr_kept_visitor *v,
                                              struct dr_err *err);
