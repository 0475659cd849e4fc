/* SPDX-License-Identifier: Apache-2.0 */
/* Applies the pace to a worker's batches: chooses between pace.c and yield.c, brings them their
 * measurements, and rests. Runs on the step's thread. */
#include <math.h>
#include <string.h>

#include "base/backoff.h"
#include "base/str.h"
#include "base/text.h"
#include "engine/worker/worker_private.h"

constexpr int FEW_TRIPS = 10;
constexpr int64_t PROBE_AFTER_MS = 100;
constexpr int64_t SETTLE_MS = 30;
constexpr int64_t PAUSE_MS = 220;

void dr_governor_note_health(struct worker *w, struct worker_store *s, const struct dr_health *h)
{
    if (s->ping_url != nullptr &&
        (h->ping_url == nullptr || strcmp(s->ping_url, h->ping_url) != 0)) {
        dr_governor_stop(w); /* the work has moved to another server */
        w->pace.is_yielding = false;
    }
    dr_text_wipe(s->ping_url);
    s->ping_url = h->ping_url != nullptr ? dr_strdup(h->ping_url) : nullptr;
    s->has_clients = h->has_clients;
}

void dr_governor_stop(struct worker *w)
{
    dr_probe_stop(w->probe);
    w->probe = nullptr;
}

struct dr_budget dr_governor_begin(struct worker *w, const struct worker_store *s,
                                   const struct dr_lease *l, const struct op_control *o)
{
    const struct dr_yield *y = &w->pace.yield;
    dr_pace_yield(
        &w->pace, &o->tuning,
        dr_tuning_yields(&o->tuning, s->has_clients && !l->is_undo && l->kind == DR_STEP_ERASE));
    w->pace.yield.is_blind |= s->ping_url == nullptr;
    if (!w->pace.is_yielding || l->kind == DR_STEP_COMMAND) {
        dr_governor_stop(w);
    } else if (w->probe == nullptr && s->ping_url != nullptr && w->turn_until != 0 &&
               (y->windows > 0 || y->window_ms > PROBE_AFTER_MS)) { /* a small job does without */
        w->probe = dr_probe_start(s->ping_url);
    }
    w->trips.count = 0;
    w->trips.least_us = 0;
    w->trips.commit_us = 0;
    return dr_pace_budget(&w->pace, &o->tuning, o->max_items > 0);
}

/* Tells `explain` why batches are not made smaller. If that fails, the next batch tries again. */
static void note_overhead(struct worker *w, const struct dr_lease *l, const struct dr_tuning *t,
                          const struct dr_step_report *report)
{
    const enum dr_overhead_kind kind = dr_pace_overhead(&w->pace, t);
    if (kind == DR_OVERHEAD_SMALL || kind == w->pace.noted || report->read == 0) {
        return;
    }
    DR_AUTO(str) struct dr_str text = {};
    enum dr_note_code code = DR_NOTE_FIXED_COST;
    dr_str_add(&text, "Smaller batches were not quicker, so drover has kept them large. ");
    if (kind == DR_OVERHEAD_NETWORK) {
        code = DR_NOTE_ROUND_TRIPS;
        dr_str_add(&text, "Round trips take the time; run drover closer to the server.");
    } else if (report->unindexed != nullptr) {
        code = DR_NOTE_MISSING_INDEX;
        dr_str_addf(&text, "The likely cause is a missing index on %s.", report->unindexed);
    } else {
        dr_str_add(&text, "Each has a fixed cost; look for a missing index, a slow trigger, or "
                          "slow commits.");
    }
    struct dr_err ignored = {};
    if (dr_queue_note(w->pool->config->queue, l->op_id, code, text.data, &ignored) == DR_OK) {
        w->pace.noted = kind;
    }
}

struct dr_yield_step dr_governor_end(struct worker *w, const struct dr_lease *l,
                                     const struct dr_tuning *t, const struct dr_step_report *report,
                                     double ms)
{
    const struct dr_sqldb_trips *trips = &w->trips;
    const double fixed = fmin((double)trips->count, (double)(FEW_TRIPS + report->trips));
    /* Only a transaction is sure to have a statement that costs the server nothing: its BEGIN. */
    const double network_ms = trips->commit_us > 0 ? fixed * (double)trips->least_us / 1000 : 0;
    const struct dr_batch_timing batch = {.items = report->read,
                                          .spread = report->trips,
                                          .was_full = report->is_full,
                                          .ms = ms - (double)w->bucket.watcher.waited_us / 1000,
                                          .network_ms = network_ms,
                                          .commit_us = trips->commit_us};
    struct dr_yield_step step = {};
    w->pace.network_ms = batch.network_ms;
    if (!w->pace.is_yielding) {
        dr_pace_note(&w->pace, t, batch.items, batch.ms, batch.was_full);
    } else if (batch.items > 0 || l->kind == DR_STEP_ERASE) {
        dr_probe_collect(w->probe, &w->pace.yield.working);
        step = dr_yield_next(&w->pace.yield, t, &batch);
        w->pace.items = step.items;
    }
    note_overhead(w, l, t, report);
    const double rated_ms =
        t->rate_items_s > 0 ? 1000 * (double)batch.items / (double)t->rate_items_s : 0;
    if (step.is_slowed && step.rest_ms >= fmax(rated_ms, ms * t->sleep_ratio)) {
        dr_control_yield(w->pool->control, l->op_id, w->pace.yield.allowed_ms);
    }
    step.rest_ms = fmax(step.rest_ms, ms * t->sleep_ratio);
    return step;
}

void dr_governor_rest(struct worker *w, struct dr_yield_step step, bool (*is_over)(void *arg),
                      void *arg)
{
    const uint64_t ms = (uint64_t)lround(fmax(step.rest_ms, step.must_pause ? SETTLE_MS : 0));
    if (ms > 0 && !dr_wait_ms(ms, is_over, arg) && step.must_pause) {
        dr_probe_collect(w->probe, &(struct dr_pings){});
        (void)dr_wait_ms(PAUSE_MS, is_over, arg);
        dr_probe_collect(w->probe, &w->pace.yield.paused);
    }
}

/* A batch size that suits one store can hurt another. An operation keeps its own between turns. */
void dr_governor_exchange(struct worker *w, int64_t op_id, bool is_leaving)
{
    struct dr_pace *kept = &w->pool->paces[op_id % POOL_PACES_MAX];
    (void)pthread_mutex_lock(&w->pool->mutex);
    if (is_leaving) {
        *kept = w->pace;
    } else if (w->pace.op_id != op_id) {
        w->pace = kept->op_id == op_id ? *kept : (struct dr_pace){.op_id = op_id};
    }
    (void)pthread_mutex_unlock(&w->pool->mutex);
}
