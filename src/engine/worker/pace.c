/* SPDX-License-Identifier: Apache-2.0 */
/* Batch sizes by time: a batch should take about batch_target_ms. Pure.
 *
 * Steering by time instead of rows keeps locks, transactions and replication steps short when rows
 * are big or the store is slow (the experience of every online schema-change tool). A batch
 * grows twofold, or fourfold if it is still far below the target then, and shrinks at most
 * fourfold. So one odd measurement does little.
 *
 * If even one item misses the target, round trips take the time and small batches gain nothing. The
 * target then applies on top of that overhead, which a batch of one item measures now and then. It
 * is at least half of the overhead, whose noise would otherwise keep the batches tiny.
 *
 * On an SQL server the round trips are also counted. A batch then works at least as long as they
 * take. */
#include <math.h>

#include "engine/worker/worker_private.h"

enum { ITEMS_FIRST = 500, PROBE_EVERY = 32, FAR_TOO_QUICK = 16, RATE_SLICES_S = 4 };

static uint64_t clamp_items(uint64_t n, const struct dr_tuning *t)
{
    uint64_t max = t->batch_items_max > 0 ? t->batch_items_max : 1;
    uint64_t min = t->batch_items_min > 0 ? t->batch_items_min : 1;
    min = min > max ? max : min;
    return n < min ? min : n > max ? max : n;
}

static bool is_probing(const struct dr_pace *p)
{
    return p->overhead_ms > 0 && p->batches_since_probe >= PROBE_EVERY && !p->is_yielding;
}

uint64_t dr_pace_items(const struct dr_pace *p, const struct dr_tuning *t)
{
    return clamp_items(is_probing(p) ? 1 : p->items == 0 ? ITEMS_FIRST : p->items, t);
}

void dr_pace_yield(struct dr_pace *p, const struct dr_tuning *t, bool is_on)
{
    if (is_on && !p->is_yielding) {
        dr_yield_init(&p->yield, t);
        dr_yield_shrink(&p->yield, p->items > 0 ? p->items : ITEMS_FIRST);
        p->items = p->yield.items;
    }
    p->is_yielding = is_on;
}

struct dr_budget dr_pace_budget(const struct dr_pace *p, const struct dr_tuning *t,
                                bool has_max_items)
{
    struct dr_budget b = {.items_max = dr_pace_items(p, t),
                          .bytes_max = t->batch_bytes_max,
                          .may_exceed = !has_max_items,
                          .ms_max = t->batch_target_ms * 2};
    if (t->rate_items_s > 0) { /* a low rate gets small batches, so that a pause acts soon */
        uint64_t slice = t->rate_items_s / RATE_SLICES_S + 1;
        b.items_max = b.items_max < slice ? b.items_max : slice;
        b.looked_max = slice;
    }
    b.is_unbraked = !has_max_items && t->rate_items_s == 0 && t->sleep_ratio <= 0 &&
                    !p->is_yielding && t->throttle_query[0] == '\0';
    return b;
}

void dr_pace_note(struct dr_pace *p, const struct dr_tuning *t, uint64_t read, double ms,
                  bool was_full)
{
    const uint64_t now = dr_pace_items(p, t);
    const double target_ms = (double)t->batch_target_ms;
    const bool was_probe = is_probing(p);
    if (read == 0) {
        return;
    }
    p->batches_since_probe++;
    if (now == 1 || was_probe || ms <= target_ms) {
        p->overhead_ms = now == 1 && ms > target_ms ? ms : 0;
        p->batches_since_probe = 0;
    }
    const double work_ms = ms - fmax(p->overhead_ms, p->network_ms);
    const double wanted_ms =
        fmax(fmax(target_ms - p->network_ms, p->network_ms), p->overhead_ms / 2);
    double ratio = wanted_ms / (work_ms > 0.1 ? work_ms : 0.1);
    if (was_probe || (!was_full && ratio > 1.0)) {
        return; /* a short batch was quick because it was short */
    }
    ratio = ratio > FAR_TOO_QUICK ? 4.0 : ratio > 2.0 ? 2.0 : ratio < 0.25 ? 0.25 : ratio;
    double next = (double)now * ratio;
    p->items = clamp_items(next < 1.0 ? 1 : (uint64_t)next, t);
    dr_yield_shrink(&p->yield, p->items);
}
