/* SPDX-License-Identifier: Apache-2.0 */
/* Counts what an interrupted erase step has done, with the probes that begin its undo. It has no
 * lease, and writes neither to the store nor to the archive. Runs on the caller's thread. */
#include "engine/step/step_private.h"

/* A rollback counts a batch that the store cannot judge as committed. Here that is a failure. */
static enum dr_code recount_update(struct dr_step_run *run, struct dr_err *err)
{
    const uint64_t frames = dr_archive_frame_count(run->reader);
    const struct dr_archive_frame last = dr_archive_frame_at(run->reader, frames - 1);
    if (last.deleted + last.stayed == 0) {
        DR_TRY(dr_step_resolve_frame(run, run->reader, frames - 1, err));
    }
    dr_step_count_updated(run, run->reader);
    return DR_OK;
}

enum dr_code dr_step_recount_frames(struct dr_step_run *run, struct dr_err *err)
{
    const struct dr_checkpoint *m = &run->lease->checkpoint;
    DR_TRY(dr_step_parse(run, err));
    if (!run->spec.with_archive || run->spec.range.partition != nullptr) {
        return dr_fail(err, DR_UNSUPPORTED, "the step has no frames that could be probed");
    }
    DR_TRY(dr_step_open_reader(run, &run->reader, err));
    if (dr_archive_frame_count(run->reader) == 0) {
        return DR_OK;
    }
    DR_TRY(dr_step_judge_range(run, run->reader, err));
    if (run->is_update) {
        return recount_update(run, err);
    }
    while (m->archive_frames < dr_archive_frame_count(run->reader)) {
        const uint64_t n = m->archive_frames;
        DR_TRY(dr_step_resolve_frame(run, run->reader, n, err));
        DR_TRY(run->lease->has_tier ? dr_step_note_returns(run, n, true, err) : DR_OK);
    }
    return DR_OK;
}
