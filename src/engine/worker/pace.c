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
 * Beside other clients a batch holds back: it works for a few milliseconds on top of the overhead,
 * and then rests. What they feel is the length of a burst, far more than the share of the time.
 * Where the store cleans up after the commit, the burst outlasts the batch, so its items are
 * limited too. */
#include "engine/worker/worker_private.h"

enum { ITEMS_FIRST = 500, PROBE_EVERY = 32, FAR_TOO_QUICK = 16, RATE_SLICES_S = 4 };
enum {
    HELD_WORK_MS = 2,
    HELD_REST_RATIO = 7,
    HELD_ITEMS_FEW = 50,
    HELD_CLEANED_ITEMS_PER_MS = 50,
    HELD_PROBE_EVERY = 256,
    FAR_TOO_SLOW = 4
};
enum { SYNCS_MS = 3 }; /* so much of the overhead burdens the server; the rest may be the network */

static uint64_t clamp_items(uint64_t n, const struct dr_tuning *t)
{
    uint64_t max = t->batch_items_max > 0 ? t->batch_items_max : 1;
    uint64_t min = t->batch_items_min > 0 ? t->batch_items_min : 1;
    min = min > max ? max : min;
    return n < min ? min : n > max ? max : n;
}

/* A probe makes a step discard what it has sent ahead, so held batches have few, unless they are at
 * their smallest. */
static bool is_probing(const struct dr_pace *p)
{
    const bool is_settled = p->is_holding_back && p->items > HELD_ITEMS_FEW;
    return (p->overhead_ms > 0 || p->is_holding_back) &&
           p->batches_since_probe >= (is_settled ? HELD_PROBE_EVERY : PROBE_EVERY);
}

uint64_t dr_pace_items(const struct dr_pace *p, const struct dr_tuning *t)
{
    const uint64_t items = p->items == 0 ? ITEMS_FIRST : p->items;
    const uint64_t probe = p->is_holding_back && items >= HELD_ITEMS_FEW &&
                                   p->overhead_ms <= (double)t->batch_target_ms
                               ? HELD_ITEMS_FEW
                               : 1;
    return clamp_items(is_probing(p) ? probe : items, t);
}

/* An operator who has set another target time, or tiny batches, has chosen the pace. */
void dr_pace_hold_back(struct dr_pace *p, const struct dr_tuning *t, bool has_clients)
{
    const bool holds_back = has_clients && t->batch_target_ms == DR_BATCH_TARGET_MS_USUAL &&
                            t->batch_items_max >= HELD_ITEMS_FEW;
    if (holds_back && !p->is_holding_back) {
        const uint64_t most =
            p->cleans_up_later ? HELD_WORK_MS * HELD_CLEANED_ITEMS_PER_MS : ITEMS_FIRST;
        p->items = p->items > 0 && p->items < most ? p->items : most;
        p->batches_since_probe = HELD_PROBE_EVERY - 1;
    }
    p->is_holding_back = holds_back;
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
    b.is_unbraked =
        !has_max_items && t->rate_items_s == 0 && t->sleep_ratio <= 0 && !p->is_holding_back;
    return b;
}

uint64_t dr_pace_rest_ms(const struct dr_pace *p, const struct dr_tuning *t, double own_ms,
                         double ms)
{
    const double asked_ms = ms * t->sleep_ratio;
    const double unsure_ms = p->overhead_ms > SYNCS_MS ? p->overhead_ms - SYNCS_MS : 0;
    const double held_ms =
        p->is_holding_back ? (own_ms - unsure_ms) * HELD_REST_RATIO + unsure_ms : 0;
    return (uint64_t)(held_ms > asked_ms ? held_ms : asked_ms);
}

static double widen_target(double target_ms, double overhead_ms)
{
    return overhead_ms / 2 > target_ms ? overhead_ms / 2 : target_ms;
}

/* The target is now as small as the noise of a sync, so both numbers move in small steps. A batch
 * of few items shows the overhead, which for a list of keys includes sending the list. */
static void note_held(struct dr_pace *p, const struct dr_tuning *t, double ms, bool was_full)
{
    const double known_ms = p->overhead_ms;
    if (is_probing(p)) {
        p->overhead_ms =
            known_ms > 0 ? (known_ms + (ms < 2 * known_ms ? ms : 2 * known_ms)) / 2 : ms;
        p->batches_since_probe = 0;
        return;
    }
    const uint64_t now = dr_pace_items(p, t);
    const double target_ms = widen_target(HELD_WORK_MS, known_ms);
    const double work_ms = ms - known_ms;
    p->batches_since_probe++;
    const uint64_t next = work_ms > FAR_TOO_SLOW * target_ms ? now / 2
                          : work_ms > target_ms              ? now - now / 8
                          : was_full                         ? now + (now + 7) / 8
                                                             : now;
    const uint64_t most =
        p->cleans_up_later ? (uint64_t)(target_ms * HELD_CLEANED_ITEMS_PER_MS) : UINT64_MAX;
    p->items = clamp_items(next < HELD_ITEMS_FEW ? HELD_ITEMS_FEW : next > most ? most : next, t);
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
    if (p->is_holding_back && ms <= target_ms && now >= HELD_ITEMS_FEW) {
        note_held(p, t, ms, was_full);
        return;
    }
    p->batches_since_probe++;
    if (now == 1 || was_probe || ms <= target_ms) {
        p->overhead_ms = now == 1 && ms > target_ms ? ms : 0;
        p->batches_since_probe = 0;
    }
    const double work_ms = ms - p->overhead_ms;
    const double wanted_ms = widen_target(target_ms, p->overhead_ms);
    double ratio = wanted_ms / (work_ms > 0.1 ? work_ms : 0.1);
    if (was_probe || (!was_full && ratio > 1.0)) {
        return; /* a short batch was quick because it was short */
    }
    ratio = ratio > FAR_TOO_QUICK ? 4.0 : ratio > 2.0 ? 2.0 : ratio < 0.25 ? 0.25 : ratio;
    double next = (double)now * ratio;
    p->items = clamp_items(next < 1.0 ? 1 : (uint64_t)next, t);
}
