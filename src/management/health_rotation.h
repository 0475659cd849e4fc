/* SPDX-License-Identifier: Apache-2.0 */
/* Which archives a health check covers. Calls block.
 *
 * A check must not take longer because more archives are kept. So two rotations go through them,
 * newest first: one compares their files' sizes with the queue and takes a day at most, the other
 * reads their bytes and takes about a week. A check does a fixed share of each, or more if the last
 * one was long ago. It also covers the newest archives, and those that had a finding.
 * DIR/archive-check.json says where the next check goes on. */
#pragma once

#include "engine/queue/id_set.h"
#include "management/health.h"

constexpr size_t DR_SEGMENT_COST_BYTES = 64 * 1024;  /* opening one counts as reading this much */
constexpr size_t DR_BUCKET_COST_BYTES = 1024 * 1024; /* the same in a bucket */

/* Operations are read newest first, and their steps and frames in order. */
struct dr_rotation_position {
    json_int_t op_id; /* 0: the beginning */
    json_int_t step_id, frame;
};

struct dr_rotation {
    dr_wall_ms now;
    uint64_t archives; /* that are kept */
    bool is_in_bucket; /* the newest of them is */
    bool is_brief;     /* and somebody waits */
    bool was_idle;     /* the stored state had nothing to go on with */

    /* The rotation of sizes. */
    struct dr_id_set compared; /* the operations that this check covers in any case */
    struct dr_id_set suspects; /* of those, the ones that had a finding, or have a spare folder */
    struct dr_id_set all;      /* with those whose bytes may be read */
    int64_t next_before;       /* the next check goes on below this id; 0: at the newest */
    json_t *noted;             /* the operations with a finding */

    /* The rotation of bytes. The check lowers the budget, and sets `next` where that is used up. */
    struct dr_rotation_position from, next;
    int64_t last_read; /* the oldest operation that may be read, or 0 */
    uint64_t budget_bytes, total_bytes;
    json_int_t share_at;              /* when a check last read its whole share; 0: never */
    json_t *was_damaged, *is_damaged; /* "OP/STEP": a frame's number; step 0: any of its files */
};

/* Fills the zeroed *out. Release it in any case. */
DR_MUST enum dr_code dr_rotation_begin(struct dr_queue *q, const struct dr_health_rules *rules,
                                       dr_wall_ms now, struct dr_rotation *out, struct dr_err *err);
/* Whether the check must look at this operation of `all`. */
bool dr_rotation_covers(struct dr_rotation *r, int64_t op_id);
bool dr_rotation_is_read_next(const struct dr_rotation *r, int64_t op_id, int64_t step_id);
/* Has the next check cover the operation again. */
void dr_rotation_note(struct dr_rotation *r, int64_t op_id);
/* A folder that is full or read-only is still checked, always from the same position. */
void dr_rotation_save(struct dr_queue *q, const struct dr_rotation *r);
void dr_rotation_fini(struct dr_rotation *r);
