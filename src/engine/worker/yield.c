/* SPDX-License-Identifier: Apache-2.0 */
/* A delay-based controller in the manner of LEDBAT (RFC 6817). After each window of pings it
 * compares them with those during short pauses, and moves one number: the length of a burst. Longer
 * bursts get shorter rests. Even the shortest works a share of the time, so nothing starves.
 *
 * A batch also has an overhead of checks and syncs. Shrinking cannot avoid it, so a batch
 * works at least half as long. Now and then one of a quarter of the size shows how long it is, or
 * one of twice the size where batches cannot be smaller.
 */
#include "engine/worker/yield.h"

#include <math.h>
#include <stdlib.h>

#include "base/compare.h"

constexpr int WINDOW_PINGS = 64;
constexpr int PINGS_MIN = 10;
constexpr int64_t WINDOW_MS_MAX = 2000;
constexpr int PAUSE_EVERY = 8;
constexpr int SMALL_EVERY = 16;
constexpr int64_t FIRST_ITEMS_PER_MS = 200;
constexpr int FIRST_ITEMS_MAX = 500;
constexpr int NETWORK_NOISE = 32;
constexpr int64_t NEAR_NETWORK_MS = 15;
constexpr int COLD_BATCHES = 2;
constexpr int64_t SMOOTHING_MS = 200;
constexpr int64_t GUESSED_OVERHEAD_MS_MAX = 30;
constexpr int64_t REST_MS_MAX = 10000;

static const double allowed_usual_ms = 1;
static const double unfelt_ms = 1.2;     /* of each batch: the scheduler hides that much */
static const double even_burst_ms = 2.4; /* its rests are as long as its batches */
static const double restless_burst_ms = 20;
static const double useless_rest = 0.05; /* as a share of the batch */
/* Only a tolerance that somebody has asked for is worth the shortest bursts. */
static const double usual_burst_min_ms = 1.55;
static const double strict_burst_min_ms = 0.6;
static const double gain = 0.15; /* it is higher in the first windows */

static double clamp(double x, double least, double most)
{
    return fmin(fmax(x, least), most);
}

void dr_times_add(struct dr_times *t, int64_t us)
{
    t->us[t->count++ % DR_TIMES_MAX] = us;
}

void dr_pings_add(struct dr_pings *p, int64_t us)
{
    p->least_us = p->least_us > 0 && p->least_us < us ? p->least_us : us;
    for (; us >= p->least_us; us -= p->least_us + DR_PING_EVERY_MS * 1000L) {
        dr_times_add(&p->times, us);
    }
}

/* The mean of the times between two percentiles; 0 if there are none. */
static double mean_ms(struct dr_times t, size_t from, size_t upto)
{
    const size_t count = t.count < DR_TIMES_MAX ? t.count : DR_TIMES_MAX;
    double sum = 0, n = 0;
    qsort(t.us, count, sizeof t.us[0], dr_compare_int64);
    for (size_t i = count * from / 100; i < count && (n < 1 || i < count * upto / 100); i++) {
        sum += (double)t.us[i];
        n++;
    }
    return sum / fmax(n, 1) / 1000;
}

static double rest_ratio(const struct dr_yield *y)
{
    return fmax(pow(even_burst_ms / y->burst_ms, 2) - useless_rest, y->is_blind ? 1 : 0);
}

static double felt_of(double ms)
{
    return fmax(ms - unfelt_ms, ms / 2);
}

static double allowed_of(const struct dr_tuning *t)
{
    return t->max_delay_ms > 0 ? (double)t->max_delay_ms : allowed_usual_ms;
}

static double first_burst_ms(const struct dr_tuning *t)
{
    return t->max_delay_ms > 0 ? (double)t->max_delay_ms : usual_burst_min_ms;
}

/* A request waits at each of its statements and at its commit, a ping only once. But not all of its
 * waits are long ones. Fitted to the p99 of pgbench and sysbench in bench_application.py. */
static double request_delay_ms(double ping_delay_ms)
{
    return fmin(10 * ping_delay_ms, 1 + 7 * ping_delay_ms);
}

/* The application may wait for a processor, the log, or a batch's locks. Until the first pause, all
 * slow pings count as drover's fault. */
static double measure_delay(const struct dr_yield *y, double commit_ms)
{
    const struct dr_pings *on = &y->working, *off = &y->paused;
    const double usual_ms = mean_ms((off->times.count > 0 ? off : on)->times, 50, 50);
    const double queue_ms = fdim(mean_ms(off->times, 90, 98), usual_ms);
    /* An idle processor wakes slowly, so the usual ping can be quicker during the work. */
    const double added_ms =
        mean_ms(on->times, 90, 98) - fmin(usual_ms, mean_ms(on->times, 50, 50)) - queue_ms;
    /* A saturated server hardly answers slower with one more client, but serves the others less. */
    const double hidden_ms = queue_ms * y->window_busy_ms / y->window_ms / 2;
    const bool is_in_the_way = on->waiters * fmax(off->polls, 1) > 2 * off->waiters * on->polls;
    return fmax(request_delay_ms(fmax(added_ms, 0) + hidden_ms) +
                    fdim(commit_ms, y->quick_commit_ms),
                is_in_the_way ? y->batch_ms : 0);
}

static void end_window(struct dr_yield *y, const struct dr_tuning *t)
{
    const double burst_min_ms = t->max_delay_ms > 0 ? strict_burst_min_ms : usual_burst_min_ms;
    const double commit_ms = mean_ms(y->commits, 50, 50);
    /* If commits stay slow with the shortest bursts, somebody else is the cause. */
    if (commit_ms > 0 && (commit_ms < y->quick_commit_ms || y->burst_ms <= burst_min_ms)) {
        y->quick_commit_ms = commit_ms;
    }
    y->is_blind = y->working.times.count < PINGS_MIN;
    if (y->is_blind) {
        y->burst_ms = fmin(y->burst_ms, first_burst_ms(t));
    } else {
        const double reached_ms = fmax(2 * y->batch_ms, restless_burst_ms);
        y->delay_ms = measure_delay(y, commit_ms);
        const double headroom = 1 - y->delay_ms / y->allowed_ms;
        y->burst_ms *= fmax(exp(fmax(gain, 1 / (double)(y->windows + 2)) * headroom), 0.5);
        y->burst_ms = clamp(y->burst_ms, burst_min_ms, reached_ms);
    }
    y->working = (struct dr_pings){};
    y->paused.polls *= 0.95;
    y->paused.waiters *= 0.95;
    y->commits.count = 0;
    y->window_ms = y->window_busy_ms = 0;
    y->windows++;
}

/* Draws a line through this small or large batch and the usual one. */
static void note_overhead(struct dr_yield *y, double share, double busy_ms)
{
    const double seen_ms = clamp((busy_ms - share * y->busy_ms) / (1 - share), 0, 3 * y->busy_ms);
    /* Large batches are rare, and come only when the estimate may be far too low. */
    const double least_weight = fmax(2 / (double)y->batches, share > 1 ? 0.25 : 0.03);
    const double weight = clamp(y->busy_ms / SMOOTHING_MS / 4, least_weight, 0.5);
    y->overhead_ms += (seen_ms - y->overhead_ms) * weight;
}

/* If the work is spread over many statements, each of them may get a few rows. */
static double fewest_items(const struct dr_tuning *t, const struct dr_batch_timing *b)
{
    const bool is_in_time = b->ms < (double)t->batch_target_ms + 2 * b->network_ms;
    return b->spread > 0 && is_in_time ? (double)b->spread + 2 * b->network_ms : 0;
}

/* A short batch is mostly noise, so it moves the size little. */
static void resize(struct dr_yield *y, const struct dr_tuning *t, const struct dr_batch_timing *b,
                   double busy_ms)
{
    const bool is_new = y->batches <= COLD_BATCHES + 1;
    const double weight = clamp(b->ms / SMOOTHING_MS, fmax(1 / sqrt((double)y->batches), 0.125), 1);
    y->busy_ms =
        is_new ? busy_ms : y->busy_ms + weight * (fmin(busy_ms, 2 * y->busy_ms) - y->busy_ms);
    y->overhead_ms =
        fmin(is_new ? fmin(busy_ms / 2, GUESSED_OVERHEAD_MS_MAX) : y->overhead_ms, y->busy_ms);
    y->batch_ms = b->ms;
    const double least_ms = fmax(felt_of(y->overhead_ms), b->network_ms / NETWORK_NOISE);
    const double most_ms = fmax((double)t->batch_target_ms - y->overhead_ms, least_ms);
    double ratio = (y->overhead_ms + clamp(y->burst_ms, least_ms, most_ms)) / busy_ms;
    ratio = is_new ? fmin(ratio, (double)t->batch_target_ms / busy_ms) : ratio;
    y->size *=
        pow(clamp(ratio, weight < 1 ? 0.5 : 0.25, b->was_full && 2 * b->items >= y->items ? 2 : 1),
            weight);
    y->size = clamp(fmax(y->size, 2), fmax((double)t->batch_items_min, fewest_items(t, b)),
                    (double)t->batch_items_max);
    /* MariaDB prepares each new LIMIT anew, so small changes wait. */
    if (fabs(y->size - (double)y->items) > (double)y->items / 4 ||
        y->size >= (double)t->batch_items_max) {
        y->items = (uint64_t)ceil(y->size);
    }
}

/* Small ones come often at first, and after batches have shrunk much: their overhead may have
 * grown. */
static uint64_t choose_items(struct dr_yield *y, const struct dr_tuning *t, double items_min)
{
    const uint64_t n = y->batches;
    y->is_small =
        !y->is_small && n > COLD_BATCHES &&
        ((n & (n - 1)) == 0 || n % SMALL_EVERY == 0 || y->size < y->size_at_small * 2 / 3);
    y->size_at_small = y->is_small ? fmax(y->size, 0.95 * y->size_at_small) : y->size_at_small;
    y->is_large =
        y->is_small && 2 * items_min > (double)y->items && 2 * y->items <= t->batch_items_max;
    if (y->is_large) {
        return 2 * y->items;
    }
    return y->is_small ? (uint64_t)fmax(ceil((double)y->items / 4), items_min) : y->items;
}

void dr_yield_init(struct dr_yield *y, const struct dr_tuning *t)
{
    const double size = fmin(allowed_of(t) * FIRST_ITEMS_PER_MS, FIRST_ITEMS_MAX);
    *y = (struct dr_yield){.size = size, .items = (uint64_t)size, .quick_commit_ms = INFINITY};
}

void dr_yield_shrink(struct dr_yield *y, uint64_t items)
{
    y->items = items < y->items ? items : y->items;
    y->size = (double)y->items;
}

struct dr_yield_step dr_yield_next(struct dr_yield *y, const struct dr_tuning *t,
                                   const struct dr_batch_timing *batch)
{
    if (fabs(y->allowed_ms - allowed_of(t)) > 0) { /* the first batch, or a new tuning */
        const bool is_raised = allowed_of(t) > y->allowed_ms;
        y->allowed_ms = allowed_of(t);
        y->burst_ms = (is_raised ? fmax : fmin)(y->burst_ms, first_burst_ms(t));
    }
    const double busy_ms = fmax(batch->ms - batch->network_ms, 0.01);
    if (batch->commit_us > 0) {
        dr_times_add(&y->commits, batch->commit_us);
    }
    if (batch->items > 0) {
        const double share = (double)batch->items / fmax((double)y->last_items, 1);
        const bool is_large = y->is_large && share >= 1.5;
        /* A small one comes late from a step that reads ahead. */
        const bool is_small = share <= (y->is_small ? 0.5 : 0.3);
        y->last_items = batch->items;
        y->batches++;
        if (is_small || is_large) {
            note_overhead(y, share, busy_ms);
        } else {
            resize(y, t, batch, busy_ms);
        }
    }
    /* The server also rests during round trips, unless they are so short that they keep it awake.
     */
    const double rested_ms = fdim(batch->network_ms, NEAR_NETWORK_MS);
    struct dr_yield_step step = {
        .items = choose_items(y, t, fewest_items(t, batch)),
        .rest_ms = clamp(felt_of(busy_ms) * rest_ratio(y) - rested_ms, 0, REST_MS_MAX),
        .is_slowed = y->burst_ms < restless_burst_ms / 2 || y->is_blind};
    y->window_busy_ms += busy_ms;
    y->window_ms += batch->ms + step.rest_ms;
    if (y->working.times.count >= WINDOW_PINGS || y->window_ms >= WINDOW_MS_MAX) {
        end_window(y, t);
        const bool needs_baseline = y->paused.times.count == 0 && y->delay_ms > 2 * y->allowed_ms;
        step.must_pause = !y->is_blind && (needs_baseline || y->windows % PAUSE_EVERY == 0);
    }
    return step;
}
