/* SPDX-License-Identifier: Apache-2.0 */
/* What an erase and its undo add when the range is moved to a history table. Runs on the step's
 * thread.
 *
 *   archive -> put + commit -> erase + commit -> take out what stayed
 *   restore + commit -> take out what is back
 *
 * The store may delete while a second thread puts, but it commits afterwards, and waits for that
 * only briefly. A frame is archived only when the one
 * before it is settled, so a crash leaves at most the last frame with rows on both sides. */
#include <inttypes.h>
#include <pthread.h>
#include <stdio.h>
#include <string.h>

#include "archive/writer/writer.h"
#include "base/bell.h"
#include "base/fault.h"
#include "base/redact.h"
#include "engine/step/step_private.h"
#include "engine/undo/undo.h"
#include "sql/dest/dest.h"
#include "store/relational.h"

constexpr int64_t LOCKED_WAIT_MS_MAX = 250;
constexpr int BACK_OFF_BATCHES_MAX = 63;

struct move {
    struct dr_dest *dest;
    struct dr_sqldb_guards guards; /* for its connection */
    struct dr_batch *frame;        /* all items of an archived frame */
    struct dr_batch part;          /* some items of a batch; owns only the array */
    uint64_t part_room;
    uint32_t back_off, tries_skipped; /* in batches; see copy_and_try */
    bool is_noted;                    /* the batch has a note that names items as staying */
    uint64_t refused;                 /* in this pass */
    char example[DR_ERR_BYTES / 2];
};

enum dr_code dr_move_begin(struct dr_step_run *run, struct dr_err *err)
{
    run->move = dr_calloc(1, sizeof *run->move);
    DR_TRY(dr_batch_create(&run->move->frame, err));
    if (!run->spec.with_archive || run->spec.range.spec == nullptr) {
        return dr_fail(err, DR_INPUT, "a step that moves items needs an archive and a job");
    }
    run->move->guards = dr_sqldb_guards_without_trips(dr_step_guards(run->env));
    return dr_dest_create(run->spec.range.spec, run->lease->op_uid, &run->move->guards,
                          &run->move->dest, err);
}

void dr_move_end(struct move *m)
{
    if (m != nullptr) {
        dr_dest_destroy(m->dest);
        dr_batch_destroy(m->frame);
        dr_free(m->part.item);
        dr_free(m);
    }
}

/* Makes m->part an empty batch like `whole`. */
static void begin_part(struct move *m, const struct dr_batch *whole)
{
    if (whole->count > m->part_room) {
        m->part.item =
            dr_realloc(m->part.item, dr_array_bytes((size_t)whole->count, sizeof *m->part.item));
        m->part_room = whole->count;
    }
    m->part = (struct dr_batch){.arena = whole->arena,
                                .item = m->part.item,
                                .schema = whole->schema,
                                .bytes = whole->bytes,
                                .read_token = whole->read_token};
}

/* --- a batch --- */

/* The writing of a batch to the history table, which may have a thread of its own. */
struct copying {
    struct dr_step_run *run;
    uint64_t frame;
    struct dr_bell ended; /* closed when `rc` and the batch's rejects are set */
    enum dr_code rc;
    struct dr_err err;
};

static void *copy_batch(void *arg)
{
    struct copying *c = arg;
    c->rc = dr_dest_put(c->run->move->dest, c->frame, c->run->env->batch, &c->err);
    dr_bell_close(&c->ended);
    return nullptr;
}

/* The store holds the batch's locks during this call. */
static bool is_copied(void *arg)
{
    struct copying *c = arg;
    const struct dr_step_env *env = c->run->env;
    struct dr_err ignored = {};
    bool is_whole = !dr_bell_wait(&c->ended, LOCKED_WAIT_MS_MAX) && c->rc == DR_OK;
    for (uint64_t i = 0; is_whole && i < env->batch->count; i++) {
        is_whole = env->batch->item[i].reject == nullptr;
    }
    if (is_whole) {
        dr_fault_point("erase.before");
    }
    return is_whole && env->still_mine(env->arg, &ignored) == DR_OK;
}

/* Copies the batch. Meanwhile, unless that has failed lately, it lets the store delete the whole
 * batch, and commit after the copy. Returns the store's result. */
static enum dr_code copy_and_try(struct copying *c, struct dr_tally *tally, struct dr_err *err)
{
    struct move *m = c->run->move;
    const struct dr_batch *b = c->run->env->batch;
    struct dr_range range = c->run->spec.range;
    pthread_t thread;
    memcpy(m->part.item, b->item, (size_t)b->count * sizeof *b->item);
    m->part.count = b->count;
    if (m->tries_skipped > 0 || pthread_create(&thread, nullptr, copy_batch, c) != 0) {
        m->tries_skipped -= m->tries_skipped > 0;
        (void)copy_batch(c);
        return DR_OK;
    }
    range.hooks = &(struct dr_commit_hooks){.may_commit = is_copied, .arg = c};
    enum dr_code rc = dr_store_erase(c->run->env->session.store, &range, &m->part, tally, err);
    (void)pthread_join(thread, nullptr);
    m->back_off = tally->erased > 0                    ? 0
                  : m->back_off < BACK_OFF_BATCHES_MAX ? 2 * m->back_off + 1
                                                       : m->back_off;
    m->tries_skipped = m->back_off;
    return rc;
}

/* Marks the items of the batch that were refused, or that the store has marked in the part. */
static uint64_t mark_undeleted(const struct dr_step_run *run)
{
    const struct dr_batch *b = run->env->batch;
    const struct dr_item *sent = run->move->part.item;
    uint64_t count = 0;
    for (uint64_t i = 0; i < b->count; i++) {
        b->item[i].has_stayed = b->item[i].reject != nullptr || (sent++)->has_stayed;
        count += b->item[i].has_stayed;
    }
    return count;
}

/* Sets has_stayed in the batch, and notes those items in the archive, with the verdict that the
 * frame is partial. After a crash, this note tells a row that changed under its batch from a new
 * row that has taken the key of a deleted one. */
static enum dr_code note_undeleted(void *arg, struct dr_err *err)
{
    struct dr_step_run *run = arg;
    const uint64_t undeleted = mark_undeleted(run);
    if (undeleted > 0 || run->move->is_noted) {
        run->move->is_noted = true;
        dr_step_note_frame(run, run->env->batch, dr_archive_frames(run->writer) - 1,
                           DR_ARCHIVE_PROBABLE, run->env->batch->count - undeleted);
        dr_step_keep_notes(run, DR_REMOTE_BRIEFLY);
    }
    return undeleted > 0 ? dr_step_note_partial(run, DR_REMOTE_BRIEFLY, err) : DR_OK;
}

static void count_refused(struct move *m, const struct dr_reject *reject)
{
    if (m->refused++ == 0) {
        (void)snprintf(m->example, sizeof m->example, "%.200s: %s", dr_redact(reject->key),
                       reject->reason);
    }
}

/* Erases the items that the history table has. */
static enum dr_code erase_copied(struct dr_step_run *run, struct dr_tally *tally,
                                 struct dr_err *err)
{
    struct move *m = run->move;
    const struct dr_batch *b = run->env->batch;
    struct dr_range range = run->spec.range;
    DR_TRY(run->env->still_mine(run->env->arg, err));
    DR_TRY(dr_fault_pass("erase.before", err));
    m->part.count = 0;
    for (uint64_t i = 0; i < b->count; i++) {
        if (b->item[i].reject != nullptr) {
            count_refused(m, b->item[i].reject);
        } else {
            m->part.item[m->part.count] = b->item[i];
            m->part.item[m->part.count++].has_stayed = false;
        }
    }
    m->is_noted = false;
    DR_TRY(note_undeleted(run, err));
    range.hooks = &(struct dr_commit_hooks){.before_partial_commit = note_undeleted, .arg = run};
    const enum dr_code rc = dr_store_erase(run->env->session.store, &range, &m->part, tally, err);
    tally->changed += b->count - m->part.count; /* so that they are pending */
    DR_TRY(rc);
    if (mark_undeleted(run) + tally->erased != b->count) {
        return dr_fail(err, DR_UNKNOWN, "the store has not said which items it has deleted");
    }
    return DR_OK;
}

/* Notes the frame's outcome, and deletes the items that stayed from the history table. */
static enum dr_code take_undeleted(struct dr_step_run *run, uint64_t erased, struct dr_err *err)
{
    const uint64_t n = dr_archive_frames(run->writer) - 1;
    uint64_t missing = 0;
    if (erased == run->env->batch->count) {
        return DR_OK;
    }
    dr_step_note_frame(run, run->env->batch, n, DR_ARCHIVE_CERTAIN, erased);
    return dr_dest_take_out(run->move->dest, n, run->env->batch, &missing, err);
}

enum dr_code dr_move_batch(struct dr_step_run *run, struct dr_tally *tally, struct dr_err *err)
{
    struct copying c = {.run = run, .frame = dr_archive_frames(run->writer)};
    /* Once rows have gone there, the address must still lead to the same destination. */
    DR_TRY(c.frame > 0 ? dr_dest_recognise(run->move->dest, err) : DR_OK);
    DR_TRY(dr_dest_prepare(run->move->dest, run->lease->store_url, run->env->batch->schema, err));
    begin_part(run->move, run->env->batch);
    DR_TRY(dr_step_archive_batch(run, run->env->batch, err));
    dr_bell_init(&c.ended);
    enum dr_code rc = copy_and_try(&c, tally, err);
    dr_bell_fini(&c.ended);
    if (c.rc != DR_OK) {
        return dr_fail_as(err, c.rc, &c.err);
    }
    if (rc == DR_OK && tally->erased == 0) {
        rc = erase_copied(run, tally, err);
    }
    if (rc == DR_OK) {
        return take_undeleted(run, tally->erased, err);
    }
    dr_step_note_undone(run, tally);
    if (dr_code_retry(rc) == DR_RETRY_NEVER && rc != DR_LOST && rc != DR_STOPPED) {
        /* No next try may come to take the batch out of the history table. */
        struct dr_err ignored = {};
        DR_UNUSED enum dr_code settled = dr_step_resolve_open_frames(run, &ignored);
    }
    return rc;
}

enum dr_code dr_move_judge_pass(struct dr_step_run *run, enum dr_code rc, bool is_last,
                                struct dr_err *err)
{
    const uint64_t refused = run->move->refused;
    run->move->refused = 0;
    if (refused == 0 || (rc == DR_OK && !is_last)) {
        return rc;
    }
    return dr_fail(err, DR_REFUSED,
                   "%s: rows stay because the history table does not take them unchanged (%" PRIu64
                   " in the last pass), such as %s; correct that, then retry",
                   run->spec.range.collection, refused, run->move->example);
}

/* --- frames --- */

/* Reads all items of frame `n` into m->frame. Those that are known to have stayed are marked. */
static enum dr_code load_whole(struct move *m, struct dr_archive_reader *reader, uint64_t n,
                               const struct dr_archive_item **item_out, struct dr_err *err)
{
    uint64_t count = 0;
    dr_batch_reset(m->frame);
    DR_TRY(dr_archive_read(reader, n, item_out, &count, err));
    for (uint64_t i = 0; i < count; i++) {
        const struct dr_archive_item *item = &(*item_out)[i];
        DR_TRY(dr_batch_add(m->frame, item->key, item->key_len, item->value, item->value_len, err));
        m->frame->item[i].has_stayed = item->outcome == DR_ARCHIVE_STAYED;
    }
    m->frame->schema = dr_archive_schema(reader);
    return DR_OK;
}

/* The rows of a transaction go together. If the probe found some of them gone and none unchanged,
 * it has committed, and the rows that now have their keys are new ones. Those lose has_stayed, and
 * count as absent in the tally. */
static enum dr_code find_new_rows(struct dr_step_run *run, const struct dr_archive_item *item,
                                  struct dr_tally *tally, struct dr_err *err)
{
    struct move *m = run->move;
    const struct dr_batch *b = run->env->batch;
    struct dr_tally found = {};
    uint64_t gone = 0;
    begin_part(m, b);
    for (uint64_t i = 0; i < b->count; i++) {
        if (item[i].guess != DR_ARCHIVE_STAYED && b->item[i].has_stayed) {
            m->part.item[m->part.count++] = b->item[i];
        }
        gone += item[i].guess != DR_ARCHIVE_STAYED && !b->item[i].has_stayed;
    }
    if (gone > 0) {
        DR_TRY(dr_store_probe(run->env->session.store, &run->spec.range, &m->part, &found, err));
    }
    for (uint64_t i = 0; gone > 0 && found.same == 0 && i < b->count; i++) {
        if (item[i].guess != DR_ARCHIVE_STAYED && b->item[i].has_stayed) {
            b->item[i].has_stayed = false;
            tally->absent++;
        }
    }
    return DR_OK;
}

enum dr_code dr_move_settle(struct dr_step_run *run, struct dr_archive_reader *reader, uint64_t n,
                            struct dr_tally *tally, struct dr_err *err)
{
    struct move *m = run->move;
    const struct dr_batch *b = run->env->batch;
    const struct dr_archive_frame frame = dr_archive_frame_at(reader, n);
    const struct dr_archive_item *item = nullptr;
    const bool is_certain = frame.deleted + frame.stayed > 0;
    const bool is_last = n + 1 == dr_archive_frame_count(reader);
    uint64_t missing = 0;
    DR_TRY(load_whole(m, reader, n, &item, err));
    if (!is_certain && is_last && tally->changed > 0) {
        DR_TRY(find_new_rows(run, item, tally, err));
    }
    /* An earlier frame is settled, and its rows may be gone through a later one. */
    for (uint64_t i = 0; !is_certain && i < b->count; i++) {
        if (!is_last && item[i].guess == DR_ARCHIVE_STAYED && !b->item[i].has_stayed) {
            b->item[i].has_stayed = true;
            tally->absent--;
        }
        m->frame->item[i].has_stayed = b->item[i].has_stayed;
    }
    bool is_writing = run->writer != nullptr || run->env->undo->restore.mode == DR_RESTORE_WRITE;
    return is_last && is_writing && tally->absent < m->frame->count
               ? dr_dest_take_out(m->dest, n, m->frame, &missing, err)
               : DR_OK;
}

/* --- the undo --- */

static enum dr_code reach_history(struct dr_step_run *run, struct dr_err *err)
{
    DR_TRY(dr_move_begin(run, err));
    return dr_dest_recognise(run->move->dest, err);
}

enum dr_code dr_move_begin_undo(struct dr_step_run *run, struct dr_err *err)
{
    enum dr_code rc = reach_history(run, err);
    const bool is_reached = rc == DR_OK;
    if (is_reached) {
        rc = dr_step_guard_history(run, err);
    }
    if (rc != DR_OK && rc != DR_NOMEM && err != nullptr) {
        const struct dr_err cause = *err;
        rc = dr_fail_from(
            err, rc, &cause, "%s; roll back %swith --keep-dest to leave it as it is", cause.msg,
            is_reached ? "" : "with --dest URL if its address or password has changed, or ");
    }
    return rc;
}

enum dr_code dr_move_take_restored(struct dr_step_run *run, uint64_t n,
                                   struct dr_step_report *report, struct dr_err *err)
{
    struct move *m = run->move;
    const struct dr_item *restored = run->env->batch->item;
    const struct dr_chosen_frame *left_out =
        dr_choice_frame(&run->left_out, run->lease->step_id, n);
    const struct dr_archive_item *item = nullptr;
    uint64_t missing = 0;
    DR_TRY(load_whole(m, run->reader, n, &item, err));
    for (uint64_t i = 0; i < m->frame->count; i++) {
        if (item[i].outcome != DR_ARCHIVE_STAYED && !dr_choice_has_item(left_out, i) &&
            dr_undo_withheld(run->env->undo, n, i) == nullptr) {
            const struct dr_reject *reject = (restored++)->reject;
            m->frame->item[i].has_stayed =
                reject == nullptr ||
                (item[i].outcome == DR_ARCHIVE_UNKNOWN && item[i].guess == DR_ARCHIVE_STAYED &&
                 dr_reject_disposition(reject->cause) == DR_DISPOSITION_CONFLICT);
        }
    }
    DR_TRY(dr_dest_take_out(m->dest, n, m->frame, &missing, err));
    if (missing > 0) {
        report->note = "some restored rows were not taken out of the history table, because they "
                       "have been changed or removed there, or the table is gone";
        report->note_code = DR_NOTE_WARNING;
    }
    return DR_OK;
}
