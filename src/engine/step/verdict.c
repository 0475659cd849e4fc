/* SPDX-License-Identifier: Apache-2.0 */
/* Decides whether a missing row of an interrupted batch was deleted by somebody else. Runs on the
 * step's thread. */
#include "engine/step/verdict.h"

#include "archive/writer/writer.h"
#include "engine/undo/later.h"

/* The application may have inserted a few deleted rows again, exactly as they were. */
constexpr int WITNESSES_MIN = 3;
constexpr int SURVIVORS_PER_LOSS = 2;

static bool has_survived(const struct dr_tally *t)
{
    return t->witnesses >= WITNESSES_MIN && t->same > SURVIVORS_PER_LOSS * (t->absent + t->changed);
}

static bool undoes_later(const struct dr_undo *undo)
{
    return undo != nullptr && json_object_get(undo->restore.fit, DR_LATER_OPTION) != nullptr;
}

/* With a new URL the database may be an older copy. An archive may lack verdicts if it is imported
 * or damaged, or if an earlier part of the rollback could not write to it. */
static bool can_judge(const struct dr_step_doubt *d)
{
    const struct dr_lease *l = d->lease;
    const struct dr_undo *undo = d->writer == nullptr ? d->env->undo : nullptr;
    const bool is_restore = undo != nullptr && undo->choice != nullptr;
    const bool is_peeked =
        is_restore || (undo != nullptr && undo->restore.mode != DR_RESTORE_WRITE);
    return !undoes_later(undo) && l->origin.op_id == 0 &&
           dr_archive_summary(d->reader).damaged_bytes == 0 && (is_restore || !l->has_new_url) &&
           l->checkpoint.undo_position == 0 && l->undo_round <= (is_peeked ? 1U : 0U);
}

/* A commit may land between the statements of a probe, so a second probe must agree. */
static enum dr_code find_verdict(const struct dr_step_doubt *d, uint64_t n,
                                 enum dr_archive_verdict *out, struct dr_err *err)
{
    struct dr_tally first = {};
    struct dr_tally second = {};
    enum dr_code rc = d->probe(d->arg, n, &first, err);
    if (rc == DR_OK && first.absent == 0) {
        *out = first.is_undone && can_judge(d) ? DR_ARCHIVE_VOID : *out; /* an update */
        return DR_OK;
    }
    if (rc == DR_OK && has_survived(&first) && can_judge(d)) {
        rc = d->probe(d->arg, n, &second, err);
    }
    *out = rc == DR_OK && has_survived(&second) ? DR_ARCHIVE_VOID : DR_ARCHIVE_UNDECIDABLE;
    return dr_code_retry(rc) == DR_RETRY_NEVER ? DR_OK : rc; /* the table may have been renamed */
}

/* Writes the verdict to the archive, with a writer of its own if there is none. A void deletion
 * first gets a warning in the queue. Does nothing in a dry run. */
static enum dr_code save_verdict(const struct dr_step_doubt *d, uint64_t n,
                                 enum dr_archive_verdict verdict, struct dr_err *err)
{
    const struct dr_archive_known known = {.frames = d->lease->checkpoint.archive_frames,
                                           .bytes = d->lease->checkpoint.archive_bytes};
    struct dr_archive_writer *own = nullptr;
    if (d->writer == nullptr &&
        (d->env->undo == nullptr || d->env->undo->restore.mode != DR_RESTORE_WRITE)) {
        return DR_OK;
    }
    if (verdict == DR_ARCHIVE_VOID && d->env->queue != nullptr && !d->is_update) {
        DR_TRY(dr_queue_note(
            d->env->queue, d->lease->op_id, DR_NOTE_WARNING,
            "most rows of an interrupted batch were still there, so it counts as not committed; "
            "a rollback brings back those that were missing only with --undo-later",
            err));
    }
    if (d->writer == nullptr) {
        DR_TRY(dr_archive_open(&d->env->archive, &known,
                               undoes_later(d->env->undo) ? DR_ARCHIVE_ACCEPT_DAMAGE
                                                          : DR_ARCHIVE_REFUSE_DAMAGE,
                               &own, err));
    }
    const enum dr_code rc =
        dr_archive_put_verdict(own != nullptr ? own : d->writer, n, verdict, err);
    dr_archive_close(own);
    return rc;
}

/* The last tries are judged even if the queue has recorded them, as it has after a stop. */
enum dr_code dr_step_judge_frames(const struct dr_step_doubt *d, struct dr_err *err)
{
    const struct dr_undo *undo = d->writer == nullptr ? d->env->undo : nullptr;
    bool is_last_try = true;
    if (undo != nullptr && (undo->restore.mode == DR_RESTORE_COMPARE ||
                            (undo->choice != nullptr && undo->choice->aim.is_copy))) {
        return DR_OK;
    }
    for (uint64_t n = dr_archive_frame_count(d->reader);
         n-- > 0 && (is_last_try || n >= d->lease->checkpoint.archive_frames);) {
        const struct dr_archive_frame f = dr_archive_frame_at(d->reader, n);
        enum dr_archive_verdict verdict = f.verdict;
        if (verdict == DR_ARCHIVE_UNJUDGED && f.deleted + f.stayed == 0) {
            DR_TRY(find_verdict(d, n, &verdict, err));
        }
        enum dr_code rc = verdict == f.verdict || (undo != nullptr && d->lease->origin.op_id != 0)
                              ? DR_OK
                              : save_verdict(d, n, verdict, err);
        /* An undo goes on with an archive that is damaged, full or read-only. */
        if (rc != DR_OK && (undo == nullptr || rc == DR_BUSY || rc == DR_UNREACHABLE)) {
            return rc;
        }
        dr_err_clear(err);
        if (rc == DR_OK && verdict == DR_ARCHIVE_VOID) {
            dr_archive_assume(d->reader, n, verdict);
        }
        is_last_try = verdict == DR_ARCHIVE_VOID || (is_last_try && f.stayed == f.count);
    }
    return DR_OK;
}

/* The new verdict must be durable first, so that the readers that look for erased people see it. */
enum dr_code dr_step_reopen_frames(const struct dr_step_env *env, const struct dr_lease *lease,
                                   struct dr_archive_reader *reader, struct dr_err *err)
{
    const struct dr_step_doubt d = {.env = env, .lease = lease, .reader = reader};
    for (uint64_t n = 0; undoes_later(env->undo) && n < dr_archive_frame_count(reader); n++) {
        if (dr_archive_frame_at(reader, n).verdict != DR_ARCHIVE_VOID) {
            continue;
        }
        DR_TRY(save_verdict(&d, n, DR_ARCHIVE_UNDECIDABLE, err));
        dr_archive_assume(reader, n, DR_ARCHIVE_UNDECIDABLE);
    }
    return DR_OK;
}
