/* SPDX-License-Identifier: Apache-2.0 */
/* Chooses the size of batches and the rests between them, by the delay that other clients feel.
 * Pure: the caller brings the measurements. */
#pragma once

#include "engine/request/tuning.h"

constexpr int DR_TIMES_MAX = 128;
constexpr int64_t DR_PING_EVERY_MS = 10;

struct dr_times { /* the latest ones */
    uint64_t count;
    int64_t us[DR_TIMES_MAX];
};
void dr_times_add(struct dr_times *t, int64_t us);

struct dr_pings {
    struct dr_times times;
    double polls,
        waiters; /* how often it asked how many sessions wait, and the sum of the answers */
    int64_t least_us;
};
/* Also adds the pings that a stall has kept from being sent. */
void dr_pings_add(struct dr_pings *p, int64_t us);

struct dr_batch_timing {
    uint64_t items;  /* that it has read */
    uint64_t spread; /* over so many statements, if it changes many tables; or 0 */
    bool was_full;
    double ms;
    double network_ms; /* of that, in round trips that a batch of any size needs */
    int64_t commit_us; /* 0 if it has committed nothing */
};

struct dr_yield {
    /* The caller adds to these. */
    struct dr_pings working, paused;

    double allowed_ms; /* the tolerance */
    double delay_ms;   /* as last measured */
    double burst_ms;   /* how long a batch works beyond its overhead; the rests follow from it */
    double batch_ms;   /* of the last batch that was not small */
    double busy_ms, overhead_ms; /* of the usual one, without the network */
    double size, size_at_small;  /* the ideal of `items`, now and at recent small batches */
    uint64_t items, last_items, batches, windows;
    bool is_small;           /* the next batch measures the overhead */
    bool is_large;           /* and is larger than usual for that */
    struct dr_times commits; /* of this window */
    double quick_commit_ms;  /* of the best window */
    double window_ms, window_busy_ms;
    bool is_blind; /* the last window had no pings */
};

struct dr_yield_step {
    uint64_t items; /* of the next batch */
    double rest_ms;
    bool must_pause; /* after the rest, to add to `paused` */
    bool is_slowed;  /* a higher tolerance would be clearly faster */
};

/* Starts anew, and sets y->items to the size of the first batch. */
void dr_yield_init(struct dr_yield *y, const struct dr_tuning *t);
/* Goes on with at most so many items, since more have taken too long. */
void dr_yield_shrink(struct dr_yield *y, uint64_t items);
/* Call after each batch. Updates the sizes and estimates in `y`, and empties y->working at the end
 * of a window. */
struct dr_yield_step dr_yield_next(struct dr_yield *y, const struct dr_tuning *t,
                                   const struct dr_batch_timing *batch);
