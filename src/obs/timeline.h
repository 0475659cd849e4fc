/* SPDX-License-Identifier: Apache-2.0 */
/* The speed and batch latency of operations over time, in bounded memory. It keeps the operations
 * that worked last, and is lost with the process. Any thread. */
#pragma once

#include <stdint.h>

#include "base/clock.h"
#include "base/json.h"

struct dr_timeline;

struct dr_timeline_batch {
    int64_t op_id;
    uint64_t items;
    double ms;
    bool ends_step;
};

struct dr_speed {
    double items_s, steps_s;
};

struct dr_timeline *dr_timeline_create(void);
void dr_timeline_destroy(struct dr_timeline *t);

/* Does nothing when `t` is NULL. */
void dr_timeline_add(struct dr_timeline *t, dr_mono_ms now, struct dr_timeline_batch batch);
/* Over the last 30 seconds, or since the work began within them. */
struct dr_speed dr_timeline_speed(struct dr_timeline *t, dr_mono_ms now, int64_t op_id);
/* For each resolution {"interval_ms", "points": [[items per second, mean ms, longest ms], ...]}.
 * The last point is the present; the latencies of an interval without batches are null. */
json_t *dr_timeline_json(struct dr_timeline *t, dr_mono_ms now, int64_t op_id);
