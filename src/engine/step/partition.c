/* SPDX-License-Identifier: Apache-2.0 */
/* Erases a whole partition, and makes it again for a rollback. Runs on the step's thread.
 *
 *   archive batch by batch -> detach -> compare -> note the frames as deleted + fsync -> drop
 *
 * A frame is first noted as "probably stayed". It becomes void ("stayed") if the cursor does not
 * account for it, or if the rows have changed; they are then archived again from the detached
 * table. All from the detaching on is one batch, so only a crash can leave that table behind.
 * A partition that cannot be dropped after all is left to the steps that delete row by row. */
#include <inttypes.h>
#include <pthread.h>
#include <string.h>

#include "archive/writer/writer.h"
#include "base/backoff.h"
#include "base/bytes.h"
#include "base/fault.h"
#include "engine/step/step_private.h"

constexpr int COPY_ITEMS = 10000;
constexpr size_t COPY_BYTES = 8 * 1024 * 1024;
constexpr int64_t COPY_MS = 1000;
constexpr int COPIES_MAX = 3;

constexpr int LOCK_TRIES_MAX = 300;
constexpr int64_t LOCK_PAUSE_MS = 2000;

/* The items of the segment's frames. */
struct frame_sums {
    uint64_t live; /* not void */
    uint64_t deleted;
    bool is_durable;
};

/* ---- frames ---- */

static void seal(struct dr_step_run *run)
{
    dr_step_seal(run);
    run->lease->checkpoint.archive_frames = dr_archive_frames(run->writer);
}

/* First seals and flushes the segment, and moves the checkpoint to its end. */
static enum dr_code sum_frames(struct dr_step_run *run, struct frame_sums *out, struct dr_err *err)
{
    struct dr_archive_reader *reader = nullptr;
    *out = (struct frame_sums){};
    seal(run);
    DR_TRY(dr_remote_flush(run->writer, err));
    DR_TRY(dr_step_open_reader(run, &reader, err));
    for (uint64_t n = 0; n < dr_archive_frame_count(reader); n++) {
        const struct dr_archive_frame frame = dr_archive_frame_at(reader, n);
        out->live += frame.is_damaged ? 0 : frame.count - frame.stayed;
        out->deleted += frame.is_damaged ? 0 : frame.deleted;
    }
    out->is_durable = dr_archive_summary(reader).bytes <= dr_archive_length(run->writer);
    dr_archive_read_close(reader);
    return DR_OK;
}

/* Gives an outcome to the frames from `first` on that are not void. Seals the segment, and moves
 * the checkpoint to its end. */
static enum dr_code note_frames(struct dr_step_run *run, uint64_t first,
                                enum dr_archive_outcome outcome, struct dr_err *err)
{
    struct dr_archive_reader *reader = nullptr;
    seal(run);
    enum dr_code rc = dr_step_open_reader(run, &reader, err);
    for (uint64_t n = first; rc == DR_OK && n < dr_archive_frame_count(reader); n++) {
        if (dr_archive_frame_at(reader, n).stayed == 0) {
            dr_archive_note_all(run->writer, n, DR_ARCHIVE_CERTAIN, outcome);
        }
    }
    dr_archive_read_close(reader);
    seal(run);
    return rc;
}

struct read_ahead {
    struct dr_step_run *run;
    const struct dr_budget *budget;
    const struct dr_cursor *from;
    struct dr_batch *into;
};

/* After a failure the rows are read again in their turn. */
static void *read_ahead(void *arg)
{
    const struct read_ahead *r = arg;
    struct dr_step_run *run = r->run;
    struct dr_err ignored = {};
    if (run->partition_ops->read(run->partition, r->budget, r->from, r->into, &ignored) == DR_OK) {
        run->ahead = r->into;
    }
    return nullptr;
}

/* Archives the batch as "probably stayed", and moves the checkpoint past it. A second thread has
 * the store for the time of the writing, and reads the next batch into run->ahead. */
static enum dr_code put_frame(struct dr_step_run *run, const struct dr_budget *budget,
                              const struct dr_batch *b, struct dr_err *err)
{
    struct dr_checkpoint *m = &run->lease->checkpoint;
    DR_TRY(run->spare == nullptr ? dr_batch_create(&run->spare, err) : DR_OK);
    struct read_ahead next = {run, budget, &b->after,
                              b == run->spare ? run->env->batch : run->spare};
    pthread_t thread;
    const bool has_thread = pthread_create(&thread, nullptr, read_ahead, &next) == 0;
    enum dr_code rc = dr_step_archive_batch(run, b, err);
    if (has_thread) {
        (void)pthread_join(thread, nullptr);
    }
    DR_TRY(rc);
    m->archive_frames = dr_archive_frames(run->writer);
    m->archive_bytes = dr_archive_length(run->writer);
    dr_archive_note_all(run->writer, m->archive_frames - 1, DR_ARCHIVE_PROBABLE, DR_ARCHIVE_STAYED);
    return DR_OK;
}

/* Archives the next batch, and moves the cursor in the run and the checkpoint. Reports no rows only
 * at the end of the partition. */
static enum dr_code archive_some(struct dr_step_run *run, const struct dr_budget *budget,
                                 struct dr_step_report *report, struct dr_err *err)
{
    struct dr_batch *b = run->ahead != nullptr ? run->ahead : run->env->batch;
    enum dr_code rc = run->ahead != nullptr
                          ? DR_OK
                          : run->partition_ops->read(run->partition, budget, &run->cursor, b, err);
    run->ahead = nullptr;
    DR_TRY(rc);
    if (b->count > 0) {
        DR_TRY(put_frame(run, budget, b, err));
    }
    run->cursor = b->after;
    dr_step_note_cursor(run, false);
    report->read = b->count;
    report->bytes = b->bytes;
    report->is_full = !b->is_end;
    return DR_OK;
}

/* ---- the detached rows ---- */

static enum dr_code archive_again(struct dr_step_run *run, struct dr_err *err)
{
    static const struct dr_budget budget = {
        .items_max = COPY_ITEMS, .bytes_max = COPY_BYTES, .ms_max = COPY_MS};
    enum dr_code rc = note_frames(run, 0, DR_ARCHIVE_STAYED, err);
    run->cursor.len = 0;
    dr_step_note_cursor(run, false);
    for (struct dr_step_report last = {.read = 1}; rc == DR_OK && last.read > 0;) {
        DR_TRY(archive_some(run, &budget, &last, err));
    }
    return rc;
}

/* Ends when the frames that count as deleted are the detached rows, and that is durable. May void
 * all frames, and archive the rows again. */
static enum dr_code secure_detached(struct dr_step_run *run, struct dr_err *err)
{
    const struct dr_partition_ops *ops = run->partition_ops;
    struct frame_sums before = {};
    struct frame_sums after = {};
    bool is_same = false;
    for (int copies = 1;; copies++) {
        DR_TRY(sum_frames(run, &before, err));
        DR_TRY(ops->compare(run->partition, &run->cursor, before.live, &is_same, err));
        if (is_same || copies == COPIES_MAX) {
            break;
        }
        DR_TRY(run->lease->is_undo ? DR_OK : ops->inspect(run->partition, nullptr, err));
        DR_TRY(archive_again(run, err));
    }
    if (is_same) {
        DR_TRY(note_frames(run, 0, DR_ARCHIVE_DELETED, err));
    }
    DR_TRY(sum_frames(run, &after, err));
    if (!(is_same && after.is_durable && after.deleted == before.live)) {
        return dr_fail(err, DR_IO,
                       "partition %s is detached, but is not dropped because its archive could "
                       "not be confirmed",
                       ops->name(run->partition));
    }
    return DR_OK;
}

/* Counts the rows into the cursor, in the run and the checkpoint. Without an archive, that keeps
 * their number in case drover dies after the drop. */
static enum dr_code count_rows(struct dr_step_run *run, struct dr_err *err)
{
    uint64_t rows = 0;
    DR_TRY(run->partition_ops->inspect(run->partition, &rows, err));
    dr_put_le(run->cursor.data, rows, sizeof rows);
    run->cursor.len = sizeof rows;
    dr_step_note_cursor(run, false);
    return DR_OK;
}

static uint64_t counted_rows(const struct dr_step_run *run)
{
    return run->cursor.len == 0 ? 0 : dr_get_le(run->cursor.data, sizeof(uint64_t));
}

/* Waits for locks without giving the step back, since a stop would leave the detached table. */
static enum dr_code insist(struct dr_step_run *run,
                           enum dr_code (*change)(struct dr_partition *, struct dr_err *),
                           struct dr_err *err)
{
    const int tries_max = run->partition_state == DR_PARTITION_DETACHED ? LOCK_TRIES_MAX : 1;
    enum dr_code rc = change(run->partition, err);
    for (int tries = 1; rc == DR_BUSY && tries < tries_max; tries++) {
        if (run->env->wait == nullptr || !run->env->wait(run->env->arg, err->msg)) {
            (void)dr_wait_ms(LOCK_PAUSE_MS, nullptr, nullptr);
        }
        if (run->env->still_mine(run->env->arg, nullptr) == DR_LOST) {
            break;
        }
        dr_err_clear(err);
        rc = change(run->partition, err);
    }
    return rc;
}

/* Takes a detached partition to the point where it may be dropped. */
static enum dr_code prepare_drop(struct dr_step_run *run, struct dr_err *err)
{
    DR_TRY(insist(run, run->partition_ops->detach, err)); /* it may be half done */
    dr_fault_point("partition.detached");
    DR_TRY(run->spec.with_archive ? secure_detached(run, err) : count_rows(run, err));
    dr_fault_point("partition.secured");
    return DR_OK;
}

/* Ends the step in any state: secures and drops a detached partition, and sets checkpoint.done.
 * What is not noted as deleted by now has stayed. */
static enum dr_code finish(struct dr_step_run *run, struct dr_err *err)
{
    const bool with_archive = run->spec.with_archive;
    struct frame_sums sums = {};
    if (run->partition_state == DR_PARTITION_DETACHED) {
        DR_TRY(prepare_drop(run, err));
    }
    if (with_archive) {
        DR_TRY(sum_frames(run, &sums, err));
    }
    if (sums.deleted == 0 && sums.live > 0) {
        DR_TRY(note_frames(run, 0, DR_ARCHIVE_STAYED, err));
    }
    if (run->env->still_mine(run->env->arg, nullptr) == DR_LOST) {
        DR_TRY(
            run->env->still_mine(run->env->arg, err)); /* the next holder may not see the notes */
    }
    DR_TRY(insist(run, run->partition_ops->drop, err));
    DR_TRY(dr_fault_pass("partition.dropped", err));
    const bool is_gone = run->partition_state != DR_PARTITION_ATTACHED;
    run->lease->checkpoint.done = with_archive ? sums.deleted : is_gone ? counted_rows(run) : 0;
    return DR_OK;
}

/* ---- forward ---- */

static enum dr_code find(struct dr_step_run *run, struct dr_err *err)
{
    return run->partition_ops->find(run->partition, &run->partition_state, err);
}

/* An undo does not know how the step's last try has ended. */
static bool may_have_been_interrupted(const struct dr_lease *l)
{
    return l->is_undo || l->needs_probe || l->tries > 0 || l->crash_count > 0;
}

static enum dr_code open_partition(struct dr_step_run *run, struct dr_err *err)
{
    const struct dr_checkpoint *m = &run->lease->checkpoint;
    if (m->cursor_len > 0 && m->cursor_len <= DR_CURSOR_BYTES_MAX) {
        memcpy(run->cursor.data, m->cursor, m->cursor_len);
        run->cursor.len = (uint32_t)m->cursor_len;
    }
    DR_TRY(dr_store_open_partition(run->env->session.store, &run->spec.range, run->lease->op_uid,
                                   &run->partition_ops, &run->partition, err));
    if (may_have_been_interrupted(run->lease) &&
        run->partition_ops->recall_interrupted != nullptr) {
        run->partition_ops->recall_interrupted(run->partition);
    }
    return find(run, err);
}

/* Opens run->writer. If an earlier try has noted rows as deleted, sets run->is_partition_archived.
 * Otherwise voids the frames that the saved cursor does not cover, so their rows are read again. */
static enum dr_code open_segment(struct dr_step_run *run, struct dr_err *err)
{
    const uint64_t saved_frames = run->cursor.len == 0 ? 0 : run->lease->checkpoint.archive_frames;
    struct frame_sums sums = {};
    DR_TRY(dr_step_open_writer(run, err));
    DR_TRY(sum_frames(run, &sums, err));
    if (sums.deleted == 0) {
        return note_frames(run, saved_frames, DR_ARCHIVE_STAYED, err);
    }
    run->is_partition_archived = true;
    if (run->partition_ops->recall_detached == nullptr) {
        return DR_OK;
    }
    run->partition_ops->recall_detached(run->partition);
    return find(run, err);
}

/* An emptied partition is attached again after the drop. If the rows that an earlier try counted
 * have left it, it is treated like one that is gone, so that their number is kept. */
static enum dr_code recall_emptied(struct dr_step_run *run, struct dr_err *err)
{
    uint64_t rows = counted_rows(run);
    if (rows == 0 || run->partition_state != DR_PARTITION_ATTACHED) {
        return DR_OK;
    }
    const enum dr_code rc = run->partition_ops->inspect(run->partition, &rows, err);
    if (rc != DR_OK && rc != DR_REFUSED) {
        return rc;
    }
    dr_err_clear(err);
    run->partition_state = rows == 0 ? DR_PARTITION_GONE : DR_PARTITION_ATTACHED;
    return DR_OK;
}

static enum dr_code begin_partition(struct dr_step_run *run, struct dr_err *err)
{
    DR_TRY(open_partition(run, err));
    if (run->spec.with_archive) {
        DR_TRY(open_segment(run, err));
    } else if (run->spec.range.keeps_partition) {
        DR_TRY(recall_emptied(run, err));
    }
    run->lease->needs_probe = false;
    return DR_OK;
}

static enum dr_code check_limit(struct dr_step_run *run, struct dr_err *err)
{
    struct frame_sums sums = {.live = run->spec.with_archive ? 0 : counted_rows(run)};
    DR_TRY(run->spec.with_archive ? sum_frames(run, &sums, err) : DR_OK);
    if (run->env->may_erase != nullptr && !run->env->may_erase(run->env->arg, sums.live)) {
        return dr_fail(err, DR_REFUSED, "max_items does not allow its %" PRIu64 " rows", sums.live);
    }
    return DR_OK;
}

/* Each operation archives a partition from its start, so one that outlasts the run time would never
 * go. DR_REFUSED if nothing is deleted at half time, and the archiving will not end in time. */
static enum dr_code check_pace(struct dr_step_run *run, struct dr_err *err)
{
    const uint64_t frames = dr_archive_frames(run->writer);
    const bool is_due = frames % (frames / 16 + 1) == 0; /* summing up looks at every frame */
    const uint64_t run_time_ms = is_due ? run->env->run_time_ms : 0;
    struct frame_sums sums = {};
    struct dr_op op = {};
    if (run_time_ms == 0) {
        return DR_OK;
    }
    DR_TRY(dr_queue_op(run->env->queue, run->lease->op_id, &op, err));
    const double spent =
        (double)(dr_queue_now(run->env->queue) - op.wanted_since) / (double)run_time_ms;
    if (op.items_done > 0 || spent < 0.5) {
        return DR_OK;
    }
    DR_TRY(sum_frames(run, &sums, err));
    return (double)sums.live < spent * (double)run->lease->estimated
               ? dr_fail(err, DR_REFUSED, "--run-time is too short to archive it whole")
               : DR_OK;
}

/* Detaches the partition, and updates run->partition_state. DR_REFUSED if it must stay. */
static enum dr_code detach(struct dr_step_run *run, struct dr_err *err)
{
    DR_TRY(dr_fault_pass("partition.archived", err));
    DR_TRY(check_limit(run, err));
    DR_TRY(run->partition_ops->inspect(run->partition, nullptr, err));
    dr_fault_point("partition.inspected");
    DR_TRY(run->env->still_mine(run->env->arg, err));
    DR_TRY(run->partition_ops->detach(run->partition, err));
    return find(run, err);
}

/* One batch while the partition is attached. *is_over_out: only finish() is left to do. */
static enum dr_code advance(struct dr_step_run *run, const struct dr_budget *budget,
                            struct dr_step_report *report, bool *is_over_out, struct dr_err *err)
{
    if (budget->items_max == 0) {
        return dr_fail(err, DR_REFUSED, "max_items is used up");
    }
    if (!run->spec.with_archive && run->cursor.len == 0) {
        report->must_be_saved = true;
        return count_rows(run, err);
    }
    if (run->spec.with_archive) {
        DR_TRY(check_pace(run, err));
        DR_TRY(archive_some(run, budget, report, err));
        if (report->read > 0) {
            return DR_OK;
        }
    }
    *is_over_out = true;
    return detach(run, err);
}

static bool is_tentative(const struct dr_step_run *run)
{
    const struct dr_partition_ops *ops = run->partition_ops;
    return ops->is_tentative != nullptr && ops->is_tentative(run->partition);
}

static enum dr_code batch_partition(struct dr_step_run *run, const struct dr_budget *budget,
                                    struct dr_step_report *report, struct dr_err *err)
{
    bool is_over = run->partition_state != DR_PARTITION_ATTACHED || run->is_partition_archived;
    enum dr_code rc = dr_step_guard_table(run, err);
    if (rc != DR_OK && run->partition_state == DR_PARTITION_DETACHED) {
        return rc; /* a rollback brings its rows back */
    }
    if (rc == DR_OK && !is_over) {
        rc = advance(run, budget, report, &is_over, err);
    }
    if (rc == DR_REFUSED || rc == DR_NOT_FOUND) {
        report->note = dr_arena_printf(run->arena, "partition %s was not dropped: %.300s",
                                       run->partition_ops->name(run->partition), err->msg);
        report->note_code = is_tentative(run) ? DR_NOTE_PLAIN : DR_NOTE_WARNING;
        dr_err_clear(err);
        rc = find(run, err);
        if (run->partition_state == DR_PARTITION_DETACHED && !run->spec.range.keeps_partition) {
            report->note =
                nullptr; /* of an emptied one, only some sub-partitions may be detached */
        }
        is_over = true;
    }
    DR_TRY(rc);
    if (!is_over) {
        return DR_OK;
    }
    rc = finish(run, err);
    report->items = run->lease->checkpoint.done;
    report->is_done = rc == DR_OK;
    return rc;
}

const struct step_ops dr_step_ops_partition = {
    .name = "partition", .begin = begin_partition, .batch = batch_partition};

/* ---- back ---- */

/* An interrupted try is first taken to its end, so that the archive has all that left the table.
 * That may drop the partition, and sets the checkpoint. */
static enum dr_code settle(struct dr_step_run *run, struct dr_err *err)
{
    enum dr_code rc = open_segment(run, err);
    if (rc == DR_OK) {
        rc = finish(run, err);
    }
    dr_archive_close(run->writer);
    run->writer = nullptr;
    return rc == DR_OK ? find(run, err) : rc;
}

/* A copy goes elsewhere, and a restore of some items may need none of this step. */
static bool needs_partition(const struct dr_choice *choice, int64_t step_id)
{
    bool is_needed = !choice->is_partial;
    for (size_t i = 0; i < choice->frame_count; i++) {
        is_needed = is_needed || choice->frame[i].step_id == step_id;
    }
    return is_needed && !choice->aim.is_copy;
}

enum dr_code dr_step_remake_partition(struct dr_step_run *run, struct dr_err *err)
{
    const struct dr_undo *undo = run->env->undo;
    const struct dr_checkpoint *m = &run->lease->checkpoint;
    const bool is_writing = undo->restore.mode == DR_RESTORE_WRITE;
    struct dr_err difference = {};
    if (undo->restore.mode == DR_RESTORE_COMPARE ||
        (undo->choice != nullptr && !needs_partition(undo->choice, run->lease->step_id))) {
        return DR_OK;
    }
    DR_TRY(open_partition(run, err));
    if (is_writing && undo->choice == nullptr && m->undo_position == 0 &&
        (m->done == 0 || run->partition_state == DR_PARTITION_DETACHED)) {
        DR_TRY(settle(run, err));
    }
    if (undo->restore.fit != nullptr) {
        DR_TRY(run->partition_ops->follow(run->partition, undo->restore.fit, err));
        DR_TRY(find(run, err));
    }
    if (is_writing && run->partition_state == DR_PARTITION_GONE) {
        const enum dr_code rc = run->partition_ops->remake(run->partition, &difference, err);
        dr_fault_point("partition.remade");
        DR_TRY(rc);
    }
    if (difference.code != DR_OK && run->env->queue != nullptr) { /* no later try will see it */
        const char *text =
            dr_arena_printf(run->arena, "partition %s is not back as it was: %.300s",
                            run->partition_ops->name(run->partition), difference.msg);
        DR_TRY(dr_queue_note(run->env->queue, undo->op_id, DR_NOTE_LASTING, text, err));
    }
    run->awaits_partition = !is_writing && run->partition_state != DR_PARTITION_ATTACHED;
    return DR_OK;
}

enum dr_code dr_step_complete_partition(struct dr_step_run *run, struct dr_err *err)
{
    const struct dr_undo *undo = run->env->undo;
    const bool is_whole_rollback =
        undo->restore.mode == DR_RESTORE_WRITE && undo->choice == nullptr;
    if (run->partition == nullptr || run->partition_ops->complete == nullptr ||
        !is_whole_rollback) {
        return DR_OK;
    }
    return run->partition_ops->complete(run->partition, run->lease->checkpoint.done, err);
}
