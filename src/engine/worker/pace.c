/* SPDX-License-Identifier: Apache-2.0 */
/* Batch sizes by time: a batch should take about batch_target_ms. Pure.
 *
 * Steering by time instead of rows keeps locks, transactions and replication steps short when rows
 * are big or the store is slow (the experience of every online schema-change tool). A batch
 * grows twofold, or fourfold if it is still far below the target then, and shrinks at most
 * fourfold. So one odd measurement does little.
 *
 * Shrinking cannot avoid a batch's overhead, such as the scan of a table without an index. If that
 * is near the target or above it, batches would shrink to nothing and be no quicker. So the
 * overhead is measured: it is where the line through a batch and a much smaller one after it meets
 * zero items. Now and then a batch has a quarter of the size for that purpose. The median of three
 * measurements counts, so a single stall does not. A batch then works as long as the overhead
 * takes, up to the target. It works at least half as long, or noise would keep it tiny.
 *
 * On an SQL server the round trips are counted instead of measured. A batch works at least as long
 * as they take. */
#include <math.h>

#include "engine/worker/worker_private.h"

constexpr int ITEMS_FIRST = 500;
constexpr int FAR_TOO_QUICK = 16;
constexpr int64_t RATE_SLICES_S = 4;
constexpr int PROBE_EVERY = 16;
constexpr int PROBE_DIVISOR = 4;
constexpr int64_t NOTABLE_OVERHEAD_MS = 100;

static uint64_t clamp_items(uint64_t n, const struct dr_tuning *t)
{
    if (n < t->batch_items_min) {
        n = t->batch_items_min;
    }
    if (n > t->batch_items_max) {
        n = t->batch_items_max;
    }
    return n > 0 ? n : 1;
}

static uint64_t usual_items(const struct dr_pace *p, const struct dr_tuning *t)
{
    return clamp_items(p->items == 0 ? ITEMS_FIRST : p->items, t);
}

uint64_t dr_pace_items(const struct dr_pace *p, const struct dr_tuning *t)
{
    const uint64_t usual = usual_items(p, t);
    if (!p->is_probing || p->is_yielding) {
        return usual;
    }
    /* No batch is smaller than one item, so that one has to follow a larger one. */
    return clamp_items(usual == 1 ? 2 : usual / PROBE_DIVISOR, t);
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

static double overhead_ms(const struct dr_overhead *o)
{
    const double *ms = o->seen_ms;
    return fmax(fmin(ms[0], ms[1]), fmin(fmax(ms[0], ms[1]), ms[2]));
}

/* Whether the overhead makes batches longer than the target. */
static bool exceeds_target(const struct dr_pace *p, const struct dr_tuning *t)
{
    return 2 * overhead_ms(&p->overhead) > fmax((double)t->batch_target_ms - p->network_ms, 0);
}

/* Takes a full batch. Returns whether it was small enough to measure the overhead. */
static bool measure_overhead(struct dr_overhead *o, uint64_t read, double busy_ms)
{
    const bool is_small = 2 * read <= o->last_read;
    if (is_small) {
        const double share = (double)read / (double)o->last_read;
        const double at_zero_ms = (busy_ms - share * o->last_busy_ms) / (1 - share);
        o->seen_ms[2] = o->seen_ms[1];
        o->seen_ms[1] = o->seen_ms[0];
        o->seen_ms[0] = fmin(fmax(at_zero_ms, 0), busy_ms);
        o->batches_since = 0;
        o->largest_since = 0;
    } else {
        o->batches_since++;
        o->largest_since = read > o->largest_since ? read : o->largest_since;
    }
    for (size_t i = 0; i < sizeof o->seen_ms / sizeof o->seen_ms[0]; i++) {
        if (o->seen_ms[i] > 2 * busy_ms) { /* that was a stall, or the overhead has ended */
            o->seen_ms[i] = 0;
        }
    }
    o->last_read = read;
    o->last_busy_ms = busy_ms;
    return is_small;
}

/* It is due sooner while batches shrink, and after a measurement that another has to confirm. */
static bool is_probe_due(const struct dr_pace *p, const struct dr_tuning *t)
{
    const struct dr_overhead *o = &p->overhead;
    const double known_ms = overhead_ms(o);
    if (p->items >= t->batch_items_max && !exceeds_target(p, t)) {
        return false;
    }
    const bool is_shrinking = 3 * o->last_read < 2 * o->largest_since;
    const bool is_in_doubt =
        fabs(o->seen_ms[0] - known_ms) > fmax((double)t->batch_target_ms / 4, known_ms / 2);
    return o->batches_since >= PROBE_EVERY ||
           (o->batches_since > 0 && (is_shrinking || is_in_doubt));
}

/* How long a batch should take, without its round trips. */
static double wanted_busy_ms(const struct dr_pace *p, const struct dr_tuning *t)
{
    const double target_ms = (double)t->batch_target_ms;
    const double fixed_ms = overhead_ms(&p->overhead);
    const double least_work_ms = fmax(fmin(fixed_ms, target_ms), fixed_ms / 2);
    return fmax(target_ms - p->network_ms, fixed_ms + fmax(least_work_ms, p->network_ms));
}

static void resize(struct dr_pace *p, const struct dr_tuning *t, double ratio)
{
    double factor = fmin(fmax(ratio, 0.25), 2);
    if (ratio > FAR_TOO_QUICK) {
        factor = 4;
    }
    double next = (double)usual_items(p, t) * factor;
    /* The overhead keeps the factor below two, so one item would never grow if rounded down. */
    if (exceeds_target(p, t)) {
        next = ceil(next);
    }
    p->items = clamp_items((uint64_t)next, t);
    dr_yield_shrink(&p->yield, p->items);
}

void dr_pace_note(struct dr_pace *p, const struct dr_tuning *t, uint64_t read, double ms,
                  bool was_full)
{
    const double busy_ms = fmax(ms - p->network_ms, 0.1);
    bool may_grow = was_full && !p->is_probing; /* a short batch was quick because it was short */
    if (read == 0) {
        return;
    }
    /* The small batch comes late from a step that reads ahead. */
    if (was_full && measure_overhead(&p->overhead, read, busy_ms)) {
        may_grow = may_grow && 2 * read > usual_items(p, t);
    }
    const double ratio = wanted_busy_ms(p, t) / busy_ms;
    if (ratio <= 1 || may_grow) {
        resize(p, t, ratio);
    }
    p->is_probing = was_full && !p->is_probing && is_probe_due(p, t);
}

void dr_pace_note_failure(struct dr_pace *p, const struct dr_tuning *t, double ms)
{
    const double busy_ms = fmax(ms - p->network_ms, 0.1);
    const double allowed_ms = fmax((double)t->batch_target_ms - p->network_ms, p->network_ms);
    if (busy_ms > allowed_ms) {
        resize(p, t, allowed_ms / busy_ms);
    }
    p->is_probing = false;
}

enum dr_overhead_kind dr_pace_overhead(const struct dr_pace *p, const struct dr_tuning *t)
{
    const double fixed_ms = p->is_yielding ? p->yield.overhead_ms : overhead_ms(&p->overhead);
    const double half_target_ms = p->is_yielding ? 0 : (double)t->batch_target_ms / 2;
    if (fmax(fixed_ms, p->network_ms) <= fmax(half_target_ms, NOTABLE_OVERHEAD_MS)) {
        return DR_OVERHEAD_SMALL;
    }
    return fixed_ms > p->network_ms ? DR_OVERHEAD_WORK : DR_OVERHEAD_NETWORK;
}
