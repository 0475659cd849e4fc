/* SPDX-License-Identifier: Apache-2.0 */
/* What a scan finds out on its way: how many items to expect, how long it will take, and which it
 * could not judge. Runs on the step's thread.
 *
 * A plan knows only how many keys a server has. A scan meets them in random order, so the matches
 * in the part it has read predict the rest. The keys that stay may be read again, by a sweep and by
 * the verification; that takes as long as finding them did. */
#include <stdio.h>

#include "base/str.h"
#include "engine/worker/worker_private.h"

/* A sample is good enough with so many matches, or when it is this share of the range. */
constexpr int SAMPLE_ITEMS = 200;
static const double sample_share = 0.05;

/* Older batches fade within about this time, so that the ETA follows a change of speed. */
static const double memory_us = 30e6;

static void add_sample(struct dr_scan_notes *n, const struct dr_scan_batch *last, uint64_t done)
{
    struct dr_scan_sample *s = &n->sample;
    const double all_us = (double)(last->end_us - n->at_us);
    const double kept = memory_us / (memory_us + all_us);
    s->share = s->share * kept + last->batch->scanned - n->share;
    s->looked = s->looked * kept + (double)last->batch->looked;
    s->erased = s->erased * kept + (double)(done - n->done);
    s->all_us = s->all_us * kept + all_us;
    s->waiting_us = s->waiting_us * kept + (double)(last->begin_us - n->at_us);
    s->search_us = s->search_us * kept + (double)last->batch->search_us;
}

/* The reads that will follow this pass, in units of its time. A rate slows a sweep, not a check. */
static double work_after(const struct dr_scan_sample *s, const struct dr_scan_batch *last)
{
    if (last->is_check) {
        return 0;
    }
    const double sweeps = last->report->is_swept_later;
    const double checks = !last->batch->is_proven;
    if (s->all_us <= 0 || s->looked <= 0) {
        return sweeps + checks;
    }
    const double staying = s->erased < s->looked ? 1 - s->erased / s->looked : 0;
    return staying * (sweeps * s->waiting_us + (sweeps + checks) * s->search_us) / s->all_us;
}

static void predict(const struct dr_scan_notes *n, const struct dr_scan_batch *last,
                    struct dr_checkpoint *checkpoint)
{
    const struct dr_scan_sample *s = &n->sample;
    const double rest = last->batch->is_end ? 0 : 1 - n->share;
    const double after = work_after(s, last);
    if (s->share <= 0 && rest > 0) {
        return;
    }
    checkpoint->scan =
        (struct dr_scan_progress){.pass = n->pass, .share = (1 - rest) / (1 + after)};
    if (s->share > 0) {
        checkpoint->scan.left_ms = (uint64_t)((rest + after) * s->all_us / s->share / 1000);
    }
    if (!last->is_check && (n->share >= sample_share || s->erased >= SAMPLE_ITEMS)) {
        checkpoint->expected =
            checkpoint->done + (rest > 0 ? 1 + (uint64_t)(s->erased / s->share * rest) : 0);
        checkpoint->has_expected = true;
    }
}

void dr_scan_note(struct dr_scan_notes *n, const struct dr_scan_batch *last,
                  struct dr_checkpoint *checkpoint)
{
    const struct dr_batch *b = last->batch;
    if (b->unclear > 0 && !n->is_repeated && !last->is_check) {
        n->unclear += b->unclear;
        dr_copy_text(n->example, sizeof n->example, b->unclear_example);
    }
    n->is_repeated = n->is_repeated || b->is_end;
    if (b->scanned <= 0) {
        return;
    }
    if (n->share > 0 && b->scanned >= n->share && last->report->pass == n->pass) {
        add_sample(n, last, checkpoint->done);
    } else { /* a new lease, or the walk began again */
        n->sample = (struct dr_scan_sample){};
    }
    n->pass = last->report->pass;
    n->share = b->scanned;
    n->done = checkpoint->done;
    n->at_us = last->end_us;
    predict(n, last, checkpoint);
}

enum dr_code dr_scan_keep_notes(const struct dr_scan_notes *n, const struct dr_scan_batch *last,
                                struct dr_queue *q, int64_t op_id, struct dr_err *err)
{
    char text[DR_REASON_BYTES];
    const struct dr_step_report *report = last->report;
    if (report->note != nullptr) {
        DR_TRY(dr_queue_note(q, op_id, report->note_code, report->note, err));
    }
    if (last->batch->unclear == 0 || n->unclear > 0 || last->is_check) {
        return DR_OK;
    }
    (void)snprintf(
        text, sizeof text,
        "left keys that may belong to the job but do not fit its layout, for example %.256s",
        last->batch->unclear_example);
    return dr_queue_note(q, op_id, DR_NOTE_WARNING, text, err);
}

enum dr_code dr_scan_report(const struct dr_scan_notes *n, const struct dr_lease *l,
                            const struct dr_pool_config *config, struct dr_err *err)
{
    char what[DR_REASON_BYTES];
    if (n->unclear == 0) {
        return DR_OK;
    }
    (void)snprintf(what, sizeof what,
                   "left %llu keys on %.128s that may belong to the job but do not fit its layout, "
                   "for example %s",
                   (unsigned long long)n->unclear, l->node, n->example);
    dr_log(config->log, DR_LOG_WARN, "unclear keys", "op=%lld step=%lld what=%s",
           (long long)l->op_id, (long long)l->step_id, what);
    return dr_queue_audit(config->queue, l->op_id, DR_BY_GUARD, what, err);
}

enum dr_code dr_worker_note_findings(struct worker *w, struct dr_lease *l,
                                     const struct dr_step_report *report, int64_t begin_us,
                                     struct dr_err *err)
{
    struct dr_queue *q = w->pool->config->queue;
    const struct dr_scan_batch last = {.batch = w->batch,
                                       .report = report,
                                       .is_check = l->kind == DR_STEP_VERIFY,
                                       .begin_us = begin_us,
                                       .end_us = dr_mono_us()};
    if (report->late > 0) {
        DR_TRY(dr_queue_note_late(q, l->op_id, l->step_id, report->late, err));
    }
    if (l->is_undo && l->kind == DR_STEP_ERASE && report->note != nullptr) {
        DR_TRY(dr_queue_note(q, l->op_id, report->note_code, report->note, err));
    }
    if (l->key.is_set && w->batch->unclear > 0) {
        w->batch->unclear_example = "(not stored, because the operation is encrypted)";
    }
    if (l->is_undo || (!last.is_check && l->kind != DR_STEP_ERASE)) {
        return DR_OK;
    }
    const enum dr_code rc = dr_scan_keep_notes(&w->scan, &last, q, l->op_id, err);
    dr_scan_note(&w->scan, &last, &l->checkpoint);
    return rc;
}
