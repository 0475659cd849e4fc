/* SPDX-License-Identifier: Apache-2.0 */
/* Implements engine/step/fate.h.
 *
 * A failover or a restore loses the newest transactions, and each of them whole. So the newest
 * frame whose rows give a clear answer speaks for the step. The application may have changed any
 * row since, which is why single rows decide nothing. */
#include "engine/step/fate.h"

#include "engine/step/step_private.h"

/* So many rows may be as before for each one that shows the change. */
constexpr int REVERTED_PER_WITNESS_MAX = 4;

static enum dr_fate weigh(const struct dr_tally *t)
{
    if (t->same > REVERTED_PER_WITNESS_MAX * t->absent) {
        return t->same > t->changed ? DR_FATE_LOST : DR_FATE_UNKNOWN;
    }
    return t->absent > t->changed ? DR_FATE_KEPT : DR_FATE_UNKNOWN;
}

/* A frame whose commit nobody saw may never have had one. */
static enum dr_code judge_frame(const struct dr_step_doubt *d, uint64_t n, enum dr_fate *out,
                                struct dr_err *err)
{
    const struct dr_archive_frame f = dr_archive_frame_at(d->reader, n);
    struct dr_tally tally = {};
    *out = DR_FATE_UNKNOWN;
    if (f.stayed == f.count) {
        return DR_OK;
    }
    DR_TRY(d->probe(d->arg, n, &tally, err));
    if (f.deleted > 0 || weigh(&tally) == DR_FATE_KEPT) {
        *out = weigh(&tally);
    }
    return DR_OK;
}

enum dr_code dr_step_judge_fate(const struct dr_step_doubt *d, enum dr_fate *out,
                                struct dr_err *err)
{
    uint64_t newest = dr_archive_frame_count(d->reader);
    *out = DR_FATE_UNKNOWN;
    while (newest > 0 && *out == DR_FATE_UNKNOWN) {
        DR_TRY(judge_frame(d, --newest, out, err));
    }
    if (*out != DR_FATE_KEPT || d->is_update) {
        return DR_OK;
    }
    /* A row is also missing from a copy that is older than the row, so ask the first frame too. */
    enum dr_fate first = DR_FATE_UNKNOWN;
    for (uint64_t n = 0; n < newest && first == DR_FATE_UNKNOWN; n++) {
        DR_TRY(judge_frame(d, n, &first, err));
    }
    *out = first == DR_FATE_LOST ? DR_FATE_LOST : DR_FATE_KEPT;
    return DR_OK;
}

/* Leaves the frame in the batch. */
static enum dr_code probe_rows(void *arg, uint64_t n, struct dr_tally *tally, struct dr_err *err)
{
    const struct dr_step_run *run = arg;
    struct dr_batch *batch = run->env->batch;
    DR_TRY(dr_step_load_frame(run->reader, n, batch, err));
    batch->counts_rows = true;
    const struct dr_range range = dr_step_frame_range(run);
    return batch->count > 0 ? dr_store_probe(run->env->session.store, &range, batch, tally, err)
                            : DR_OK;
}

/* An update repeats the lost frame in the batch only if its server has changed (update.c). Probes
 * again, with other flags in the batch. */
static enum dr_code find_update_repair(const struct dr_step_run *run, enum dr_repair *out,
                                       struct dr_err *err)
{
    struct dr_batch *batch = run->env->batch;
    struct dr_tally tally = {};
    batch->counts_rows = false;
    batch->is_proven = true;
    const enum dr_code rc =
        dr_store_probe(run->env->session.store, &run->spec.range, batch, &tally, err);
    DR_TRY(rc == DR_CONFLICT ? DR_OK : rc);
    dr_err_clear(err);
    *out = tally.is_undone ? DR_REPAIR_ITSELF : DR_REPAIR_NONE;
    return DR_OK;
}

/* Items may have come since, so only a range that has most of them again counts as lost. */
static enum dr_code judge_by_count(const struct dr_step_run *run, enum dr_fate *out,
                                   struct dr_err *err)
{
    const uint64_t done = run->lease->checkpoint.done;
    uint64_t left = 0;
    if (done == 0 || run->slices.count > 0) {
        return DR_OK;
    }
    DR_TRY(dr_store_count(run->env->session.store, &run->spec.range, &left, err));
    *out = left > done / 2 ? DR_FATE_LOST : DR_FATE_UNKNOWN;
    return DR_OK;
}

enum dr_code dr_step_find_range_fate(struct dr_step_run *run, bool may_count,
                                     struct dr_step_fate *out, struct dr_err *err)
{
    DR_TRY(dr_step_parse(run, err));
    if (!run->spec.with_archive) {
        return may_count ? judge_by_count(run, &out->fate, err) : DR_OK;
    }
    DR_TRY(dr_step_open_reader(run, &run->reader, err));
    const struct dr_step_doubt frames = {run->env,   run->lease, run->reader,   nullptr,
                                         probe_rows, run,        run->is_update};
    DR_TRY(dr_step_judge_fate(&frames, &out->fate, err));
    if (out->fate != DR_FATE_LOST || run->spec.range.partition != nullptr) {
        return DR_OK;
    }
    out->repair = DR_REPAIR_FROM_START;
    return run->is_update ? find_update_repair(run, &out->repair, err) : DR_OK;
}
