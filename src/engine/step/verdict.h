/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the interrupted SQL batches that were never committed (README.md). */
#pragma once

#include "engine/step/step.h"

struct dr_step_doubt {
    const struct dr_step_env *env;
    const struct dr_lease *lease;
    struct dr_archive_reader *reader; /* learns the verdicts too */
    struct dr_archive_writer *writer; /* NULL in an undo */
    /* Probes the rows that frame `n` was to delete, and adds them to a zeroed tally. */
    enum dr_code (*probe)(void *arg, uint64_t n, struct dr_tally *tally, struct dr_err *err);
    void *arg;
    bool is_update;
};
/* Gives a verdict on each frame in doubt that has a missing row, or is an uncommitted update. Call
 * it before any row is put back. Writes the verdicts to the archive, except in a dry run, and tells
 * the reader of void frames. A void deletion also gets a warning in the queue. An undo goes on if
 * the archive cannot be written, except after DR_BUSY or DR_UNREACHABLE. Blocks. */
DR_MUST enum dr_code dr_step_judge_frames(const struct dr_step_doubt *doubt, struct dr_err *err);
/* In a rollback that undoes later deletions too, takes back the verdicts that frames are void. That
 * changes the reader, and except in a dry run the archive. */
DR_MUST enum dr_code dr_step_reopen_frames(const struct dr_step_env *env,
                                           const struct dr_lease *lease,
                                           struct dr_archive_reader *reader, struct dr_err *err);

/* Whether the step puts rows back that must then leave a cold tier. */
bool dr_step_changes_tier(const struct dr_step_env *env, const struct dr_lease *l);
