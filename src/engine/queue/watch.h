/* SPDX-License-Identifier: Apache-2.0 */
/* Reads of the queue for those who watch it. Each is short, so that it does not hold up other
 * readers. Any process, any thread. */
#pragma once

#include "engine/queue/queue.h"

constexpr int DR_WATCH_OPS = 50;
constexpr int DR_WATCH_STEPS = 1024;

struct dr_op_ids {
    uint32_t count;
    int64_t id[DR_WATCH_OPS];
};

/* The operations under way, then those not yet begun, then the ended ones, latest first. */
DR_MUST enum dr_code dr_queue_latest(struct dr_queue *q, bool with_parts, int64_t offset,
                                     struct dr_op_ids *out, struct dr_err *err);
/* By id from above `after`: operations that ended at `since` or later, are held or paused, or have
 * quarantined steps. */
DR_MUST enum dr_code dr_queue_resting(struct dr_queue *q, dr_wall_ms since, int64_t after,
                                      struct dr_op_ids *out, struct dr_err *err);

struct dr_step_state {
    int64_t id;
    enum dr_step_status status;
    uint32_t stage;
    char node[DR_NAME_BYTES];
};

struct dr_step_states {
    uint32_t count;
    struct dr_step_state step[DR_WATCH_STEPS];
};

/* The next steps of an operation with an id above `after`. */
DR_MUST enum dr_code dr_queue_step_states(struct dr_queue *q, int64_t op_id, int64_t after,
                                          struct dr_step_states *out, struct dr_err *err);

/* As dr_queue_audits, but newest first, from below the id `before`. */
DR_MUST enum dr_code dr_queue_audits_before(struct dr_queue *q, int64_t op_id, int64_t before,
                                            struct dr_audit *a, uint32_t max, uint32_t *count_out,
                                            struct dr_err *err);
