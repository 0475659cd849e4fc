/* SPDX-License-Identifier: Apache-2.0 */
/* Undoes an erase: restores the step's frames from last to first, without overwriting anything.
 * Last first, because an item that was archived twice (left alone once because it had changed,
 * erased later) must come back in its newest form. Every item is counted as restored, conflict,
 * misfit or damaged, and the last three are listed. Items of erased people are left out, and
 * counted apart. Those that a later operation has deleted are only looked for. */
#include <inttypes.h>
#include <string.h>

#include "base/fault.h"
#include "base/url.h"
#include "data/document.h"
#include "engine/privacy/erasure/sieve.h"
#include "engine/step/step_private.h"
#include "engine/step/verdict.h"
#include "engine/undo/later.h"
#include "engine/undo/shard.h"
#include "engine/undo/statements.h"
#include "sql/rows/versions.h"

static enum dr_code find_copies(void *arg, const char *collection, const json_t **out,
                                struct dr_err *err)
{
    struct dr_step_run *run = arg;
    if (run->copies == NULL) {
        DR_TRY(
            dr_undo_find_copies(run->env->queue, run->lease->op_id, collection, &run->copies, err));
    }
    *out = run->copies;
    return DR_OK;
}

static enum dr_code add_cleanup(void *arg, const char *command, struct dr_err *err)
{
    const struct dr_step_run *run = arg;
    return dr_queue_add_cleanup(run->env->queue, run->lease, command, err);
}

static enum dr_code put_back(struct dr_step_run *run, struct dr_tally *tally, struct dr_err *err)
{
    struct dr_range range = dr_step_frame_range(run);
    struct dr_restore how = *range.restore;
    if (run->env->queue != NULL) {
        how.find_copies = find_copies;
        how.add_cleanup = add_cleanup;
    }
    how.arg = run;
    range.restore = &how;
    struct dr_store *store = run->env->session.store;
    const enum dr_code rc = dr_store_restore(store, &range, run->env->batch, tally, err);
    if (rc != DR_BUSY || how.versions == NULL || !how.versions->is_wanted) {
        return rc;
    }
    dr_err_clear(err);
    DR_TRY(dr_statements_read(run->env->queue, how.versions, err)); /* while no row is locked */
    DR_TRY(run->env->still_mine(run->env->arg, err));
    return dr_store_restore(store, &range, run->env->batch, tally, err);
}

/* Frames whose outcome nobody noted when the rollback was requested: what they erased must be
 * counted before it is put back. A frame that cannot be probed any more counts as erased. */
static enum dr_code resolve_last_frames(struct dr_step_run *run, struct dr_err *err)
{
    struct dr_checkpoint *m = &run->lease->checkpoint;
    uint64_t frames = dr_archive_frame_count(run->reader);
    if (run->is_update && dr_archive_summary(run->reader).damaged_frames == 0) {
        dr_step_count_updated(run, run->reader);
    }
    for (uint64_t n = m->archive_frames; m->undo_position == 0 && n < frames; n++) {
        const enum dr_code rc = dr_step_resolve_frame(run, run->reader, n, err);
        if (rc == DR_NOT_FOUND || rc == DR_CONFLICT || rc == DR_UNSUPPORTED || rc == DR_CORRUPT) {
            const struct dr_archive_frame frame = dr_archive_frame_at(run->reader, n);
            m->done += frame.count - frame.stayed;
            m->archive_frames = n + 1;
            dr_err_clear(err);
            continue;
        }
        DR_TRY(rc);
    }
    return DR_OK;
}

/* Only placement matters here. The store itself deals with a table that has changed or gone. */
static enum dr_code check_layout(struct dr_step_run *run, struct dr_err *err)
{
    struct dr_store *store = run->env->session.store;
    if ((dr_store_can(store) & (DR_CAN_SHARD_RANGE | DR_CAN_SHARD_HASHED)) == 0) {
        return DR_OK;
    }
    enum dr_code rc = dr_layout_check(run->env->layout, store, &run->spec.range, true, err);
    if (rc == DR_NOT_FOUND) {
        dr_err_clear(err);
        return DR_OK;
    }
    return rc;
}

/* In format 1, SQLite's frames do not count identical rows, so the store counts those it is shown.
 * A step that resumes shows it the frames that are back already. */
static enum dr_code show_restored_frames(struct dr_step_run *run, struct dr_err *err)
{
    const struct dr_restore comparing = {.mode = DR_RESTORE_COMPARE,
                                         .fit = run->env->undo->restore.fit};
    const uint64_t frames = dr_archive_frame_count(run->reader);
    struct dr_range range = run->spec.range;
    struct dr_tally ignored;
    range.restore = &comparing;
    for (uint64_t n = 0; n < run->lease->checkpoint.undo_position && n < frames; n++) {
        const enum dr_code rc =
            dr_step_load_frame(run->reader, frames - 1 - n, run->env->batch, err);
        if (rc == DR_CORRUPT) { /* counted when it had its turn */
            dr_err_clear(err);
            continue;
        }
        DR_TRY(rc);
        if (run->env->batch->schema == NULL) {
            DR_TRY(
                dr_store_restore(run->env->session.store, &range, run->env->batch, &ignored, err));
        }
    }
    return DR_OK;
}

/* A restore never overwrites, whatever the purge's spec allowed. To an SQL store, a range without a
 * selection means that all parents come back too. */
static void aim_range(struct dr_step_run *run)
{
    const struct dr_choice *choice = run->env->undo->choice;
    const struct dr_aim *aim = &choice->aim;
    struct dr_range *range = &run->spec.range;
    const char *name = range->collection;
    const size_t schema_bytes = strcspn(name, ".");
    if (dr_step_is_key_store(run)) {
        range->spec = NULL;
        return;
    }
    range->spec = range->spec == NULL && choice->is_partial ? "{}" : range->spec;
    range->node = aim->node != NULL ? aim->node : range->node;
    range->collection = dr_arena_printf(
        run->arena, "%.*s.%s", (int)(aim->schema != NULL ? strlen(aim->schema) : schema_bytes),
        aim->schema != NULL ? aim->schema : name,
        aim->table != NULL ? aim->table : name + schema_bytes + (name[schema_bytes] == '.'));
}

bool dr_step_is_partial(const struct dr_step_run *run)
{
    return run->env->undo->choice != NULL && run->env->undo->choice->is_partial;
}

/* A restore of chosen items is an operation of its own, and leaves a history table alone. */
static bool empties_history(const struct dr_step_run *run)
{
    const struct dr_undo *undo = run->env->undo;
    return run->spec.range.is_moved && undo->choice == NULL &&
           undo->restore.mode != DR_RESTORE_COMPARE && dr_archive_frame_count(run->reader) > 0 &&
           !dr_json_get_flag(undo->restore.fit, "keep_dest");
}

/* Whether an item of a frame is to come back, but for erasures. */
static bool is_chosen(const struct dr_step_run *run, uint64_t n, uint64_t item)
{
    return !dr_step_is_partial(run) ||
           dr_choice_has_item(dr_choice_frame(run->env->undo->choice, run->lease->step_id, n),
                              item);
}

static enum dr_code find_left_out(struct dr_step_run *run, struct dr_err *err)
{
    DR_TRY(dr_erasure_find_left_out(run->env, run->lease, &run->left_out, err));
    for (size_t k = 0; k < run->left_out.frame_count; k++) {
        const struct dr_chosen_frame *f = &run->left_out.frame[k];
        const uint64_t items = dr_archive_frame_at(run->reader, f->number).count;
        for (uint64_t i = 0; i < items; i++) {
            run->left_out_count += dr_choice_has_item(f, i) && is_chosen(run, f->number, i);
        }
    }
    /* An item that was archived twice cannot make them more than were erased. */
    if (!dr_step_is_partial(run) && run->left_out_count > run->lease->checkpoint.done) {
        run->left_out_count = run->lease->checkpoint.done;
    }
    return dr_erasure_count_left_out(run->env, run->lease, run->left_out_count, err);
}

static enum dr_code begin_restore(struct dr_step_run *run, struct dr_err *err)
{
    struct dr_lease *l = run->lease;
    const struct dr_choice *choice = run->env->undo->choice;
    DR_TRY(dr_step_parse(run, err));
    if (!run->spec.with_archive) {
        return dr_fail(err, DR_REFUSED, "step %" PRId64 " kept no archive", l->step_id);
    }
    DR_TRY(dr_later_look(run->env, l, err));
    /* A later operation that has taken all its rows may have dropped the partition too. */
    if (run->spec.range.partition != NULL &&
        (l->checkpoint.done == 0 || dr_later_count(run->env->undo) < l->checkpoint.done)) {
        DR_TRY(dr_step_remake_partition(run, err));
    }
    DR_TRY(dr_step_open_reader(run, &run->reader, err));
    if (choice != NULL) {
        aim_range(run);
    } else if (!run->is_update) {
        DR_TRY(dr_step_reopen_frames(run->env, l, run->reader, err));
    }
    if (empties_history(run)) {
        DR_TRY(dr_move_begin_undo(run, err));
    }
    if (dr_archive_frame_count(run->reader) > 0) {
        if (choice == NULL || !choice->aim.is_copy) {
            DR_TRY(check_layout(run, err));
        }
        DR_TRY(dr_step_judge_range(run, run->reader, err));
        if (!dr_step_is_partial(run) && run->spec.range.partition == NULL) {
            DR_TRY(resolve_last_frames(run, err));
        }
        DR_TRY(find_left_out(run, err));
    }
    DR_TRY(dr_undo_resume(run->env->undo, l->checkpoint.undo_position, err));
    dr_step_offer_parts(run);
    if (l->op_uid[0] == '\0' && dr_url_is_file(l->store_url)) {
        DR_TRY(show_restored_frames(run, err));
    }
    run->spec.range.restore = &run->env->undo->restore;
    l->needs_probe = false;
    return DR_OK;
}

/* --- counting ------------------------------------------------------------------------------------
 */

/* What became of the items of one frame. */
struct counts {
    uint64_t back, written;
    uint64_t disposition[DR_DISPOSITION_DAMAGED + 1];
};

/* Whether a rejected item of a frame in doubt needs no count of its own. One that a probe has found
 * in the store after a crash was hardly erased, so what is there now is no conflict. One that a
 * newer frame holds as well has had its turn there, unless the probe has missed it: without a key,
 * the newer one is then only an identical row. */
static bool is_settled(const struct dr_step_run *run, const struct dr_item *item,
                       enum dr_archive_outcome guess)
{
    const bool is_conflict = dr_reject_disposition(item->reject->cause) == DR_DISPOSITION_CONFLICT;
    return (is_conflict && guess == DR_ARCHIVE_STAYED) ||
           ((is_conflict || guess != DR_ARCHIVE_DELETED) && dr_seen_has(&run->seen, item));
}

/* A masked row is still in its table, so others may refer to it (engine/undo/lost.h). */
static void list_reject(const struct dr_step_run *run, const char *table,
                        const struct dr_reject *reject)
{
    DR_AUTO(json)
    json_t *more = run->spec.range.mask != NULL ? json_pack("{s:b}", "masked", true) : NULL;
    dr_undo_list_with(run->env->undo, run->lease->checkpoint.undo_position, table, reject, more);
}

static enum dr_code count_rejects(struct dr_step_run *run, uint64_t n, struct counts *c,
                                  struct dr_err *err)
{
    const struct dr_batch *b = run->env->batch;
    const struct dr_archive_frame frame = dr_archive_frame_at(run->reader, n);
    const bool is_certain = frame.deleted + frame.stayed > 0;
    struct dr_undo *undo = run->env->undo;
    const char *table = dr_step_frame_range(run).collection;
    const struct dr_archive_item *item = NULL;
    uint64_t count = 0;
    if (!is_certain) {
        DR_TRY(dr_seen_add_newer(&run->seen, run->reader, n, err));
        DR_TRY(dr_archive_read(run->reader, n, &item, &count, err));
    }
    for (uint64_t i = 0; i < b->count; i++) {
        const struct dr_reject *reject = b->item[i].reject;
        if (reject == NULL) {
            continue;
        }
        const bool awaits_table = reject->cause == DR_REJECT_TABLE_MISSING && undo->creates_tables;
        if (awaits_table ||
            (!is_certain && is_settled(run, &b->item[i],
                                       count == b->count ? item[i].guess : DR_ARCHIVE_UNKNOWN))) {
            c->back++;
            c->written += awaits_table;
            continue;
        }
        c->disposition[dr_reject_disposition(reject->cause)]++;
        struct dr_reject traced = *reject;
        if (reject->cause == DR_REJECT_PARENT_MISFIT) {
            traced.reason =
                dr_arena_printf(b->arena, "%s%s", reject->reason, dr_step_trace_parents(run));
        }
        list_reject(run, table, &traced);
    }
    return DR_OK;
}

static uint64_t count_left(const struct dr_checkpoint *m)
{
    return m->conflicts + m->misfits + m->damaged;
}

/* A frame may hold items that were never erased, so no more are restored than were erased. */
static void add_counts(struct dr_checkpoint *m, const struct counts *c)
{
    m->conflicts += c->disposition[DR_DISPOSITION_CONFLICT];
    m->misfits += c->disposition[DR_DISPOSITION_MISFIT];
    m->damaged += c->disposition[DR_DISPOSITION_DAMAGED];
    const uint64_t room = m->done > count_left(m) ? m->done - count_left(m) : 0;
    m->undone = m->undone + c->back < room ? m->undone + c->back : room;
    m->undo_position++;
}

/* Erased items that no frame has accounted for are lost. A round that version 0.2 began has not
 * counted the items that were there already. */
static void count_lost(const struct dr_step_run *run, struct dr_checkpoint *m)
{
    const struct dr_lease *l = run->lease;
    const uint64_t counted = m->undone + count_left(m) + run->left_out_count;
    if (counted < m->done && (m->damaged > 0 || l->op_uid[0] != '\0' || l->undo_round > 0)) {
        dr_undo_list_damage(run->env->undo, l->checkpoint.undo_position, run->spec.range.collection,
                            m->done - counted, "no readable frame of the archive holds them");
        m->damaged += m->done - counted;
    }
}

/* --- frames --------------------------------------------------------------------------------------
 */

static enum dr_code restore_batch(struct dr_step_run *run, uint64_t n, struct counts *c,
                                  struct dr_step_report *report, struct dr_err *err)
{
    const bool is_writing = run->env->undo->restore.mode == DR_RESTORE_WRITE;
    struct dr_tally tally = {0};
    if (run->awaits_partition) {
        c->back = c->written = run->env->batch->count;
        return DR_OK;
    }
    DR_TRY(run->env->still_mine(run->env->arg, err));
    if (is_writing) {
        DR_TRY(dr_fault_pass("restore.before", err));
    }
    DR_TRY(put_back(run, &tally, err));
    if (is_writing) {
        dr_fault_point("restore.after");
        DR_TRY(run->move == NULL ? DR_OK : dr_move_take_restored(run, n, report, err));
    }
    if (dr_step_changes_tier(run->env, run->lease)) {
        DR_TRY(dr_step_note_returns(run, n, false, err));
    }
    if (tally.expired > 0) {
        report->note = "the count includes keys whose expiry has passed, which were not written; "
                       "drover archive show has their values";
        report->note_code = DR_NOTE_WARNING;
    }
    c->back = tally.restored + tally.same;
    c->written = tally.restored;
    bool is_comparing = run->env->undo->restore.mode == DR_RESTORE_COMPARE;
    return is_comparing || c->back == run->env->batch->count ? DR_OK
                                                             : count_rejects(run, n, c, err);
}

static enum dr_code load_chosen(struct dr_step_run *run, uint64_t n, struct dr_err *err)
{
    static const struct dr_chosen_frame none;
    const struct dr_undo *undo = run->env->undo;
    if (!dr_step_is_partial(run) || undo->restore.mode == DR_RESTORE_COMPARE) {
        return dr_step_load_frame(run->reader, n, run->env->batch, err);
    }
    const struct dr_chosen_frame *chosen = dr_choice_frame(undo->choice, run->lease->step_id, n);
    dr_batch_reset(run->env->batch);
    return chosen == NULL && !undo->choice->reports_damage
               ? DR_OK
               : dr_step_load_items(run->reader, n, chosen != NULL ? chosen : &none,
                                    run->env->batch, err);
}

/* Items that must not be written, for one reason (dr_undo_withheld). */
struct withheld {
    const struct dr_reject *reject;
    struct dr_item *item; /* in the batch's arena */
    uint64_t count;
};

static void withhold(struct withheld *group, const struct dr_batch *b, uint64_t i,
                     const struct dr_reject *reject)
{
    struct withheld *w = group;
    while (w->reject != NULL && w->reject != reject) {
        w++;
    }
    w->reject = reject;
    if (w->item == NULL) {
        w->item = dr_arena_alloc(b->arena, b->count * sizeof *w->item);
    }
    w->item[w->count++] = b->item[i];
}

/* Takes the items of erased people and the withheld ones out of the batch, which has those that
 * load_chosen has taken. */
static enum dr_code leave_out(struct dr_step_run *run, uint64_t n, struct withheld *group,
                              struct dr_err *err)
{
    const struct dr_chosen_frame *f = dr_choice_frame(&run->left_out, run->lease->step_id, n);
    struct dr_batch *b = run->env->batch;
    const struct dr_archive_item *item = NULL;
    uint64_t count = 0;
    uint64_t from = 0;
    uint64_t kept = 0;
    if ((f == NULL && !dr_undo_withholds(run->env->undo, n)) || b->count == 0) {
        return DR_OK;
    }
    DR_TRY(dr_archive_read(run->reader, n, &item, &count, err));
    for (uint64_t i = 0; i < count && from < b->count; i++) {
        if (item[i].outcome == DR_ARCHIVE_STAYED || !is_chosen(run, n, i)) {
            continue;
        }
        const struct dr_reject *why = dr_undo_withheld(run->env->undo, n, i);
        if (why == NULL) {
            b->item[kept] = b->item[from];
            kept += !dr_choice_has_item(f, i);
        } else if (!dr_choice_has_item(f, i)) {
            withhold(group, b, from, why);
        }
        from++;
    }
    b->count = kept;
    return DR_OK;
}

/* A dry run shows which of them are in the store, or in conflict. The others stay out. */
static enum dr_code count_withheld(struct dr_step_run *run, const struct withheld *w,
                                   struct counts *c, struct dr_err *err)
{
    struct dr_undo *undo = run->env->undo;
    const struct dr_restore trying = {.mode = DR_RESTORE_DRY_RUN, .fit = undo->restore.fit};
    const uint64_t position = run->lease->checkpoint.undo_position;
    struct dr_range range = dr_step_frame_range(run);
    struct dr_batch b = *run->env->batch;
    struct dr_tally tally = {0};
    range.restore = &trying;
    b.item = w->item;
    b.count = w->count;
    DR_TRY(dr_store_restore(run->env->session.store, &range, &b, &tally, err));
    uint64_t missing = w->count - tally.same;
    for (uint64_t i = 0; i < w->count; i++) {
        const struct dr_reject *reject = w->item[i].reject;
        if (reject != NULL && dr_reject_disposition(reject->cause) == DR_DISPOSITION_CONFLICT) {
            list_reject(run, range.collection, reject);
            c->disposition[DR_DISPOSITION_CONFLICT]++;
            missing--;
        }
    }
    if (missing > 0) {
        dr_undo_list_many(undo, position, range.collection, missing, w->reject);
        c->disposition[dr_reject_disposition(w->reject->cause)] += missing;
    }
    c->back += tally.same;
    return DR_OK;
}

static const char part_reason[] = "another part of the same file cannot come back";
static const struct dr_reject part_conflict = {DR_REJECT_PARENT_CONFLICT, .reason = part_reason};
static const struct dr_reject part_misfit = {DR_REJECT_PARENT_MISFIT, .reason = part_reason};

/* Takes the items of spoiled groups out of the batch, but for those that the store rejects itself.
 */
static enum dr_code withhold_unrestorable(struct dr_step_run *run, struct withheld *group,
                                          struct dr_err *err)
{
    struct dr_batch *b = run->env->batch;
    const bool is_attached = dr_document_is_attached(b->schema);
    DR_AUTO(str) struct dr_str key = {0};
    uint64_t kept = 0;
    DR_TRY(dr_step_try_batch(run, err));
    for (uint64_t i = 0; i < b->count; i++) {
        const struct dr_reject *own = b->item[i].reject;
        dr_step_read_group(&b->item[i], is_attached, &key);
        const json_t *disposition = json_object_getn(run->unrestorable, dr_str_text(&key), key.len);
        if (disposition == NULL || (own != NULL && own->cause != DR_REJECT_PARENT_CONFLICT)) {
            b->item[kept++] = b->item[i];
        } else {
            withhold(group, b, i,
                     json_integer_value(disposition) == DR_DISPOSITION_CONFLICT ? &part_conflict
                                                                                : &part_misfit);
        }
    }
    b->count = kept;
    return DR_OK;
}

static enum dr_code load_items(struct dr_step_run *run, uint64_t n, struct withheld *group,
                               struct dr_err *err)
{
    DR_TRY(load_chosen(run, n, err));
    dr_erasure_clear_documents(run->env);
    return leave_out(run, n, group, err);
}

static enum dr_code restore_frame(struct dr_step_run *run, uint64_t n, struct counts *c,
                                  struct dr_step_report *report, struct dr_err *err)
{
    if (run->spec.range.partition != NULL && dr_archive_frame_at(run->reader, n).deleted == 0 &&
        run->lease->checkpoint.done == 0) {
        return DR_OK; /* its rows never left the table */
    }
    struct withheld withheld[DR_WITHHELD_REASONS + 2] = {0}; /* and two for spoiled groups */
    DR_TRY(dr_step_find_unrestorable(run, n, err));
    const enum dr_code rc = load_items(run, n, withheld, err);
    if (rc == DR_CORRUPT) {
        const struct dr_archive_frame frame = dr_archive_frame_at(run->reader, n);
        c->disposition[DR_DISPOSITION_DAMAGED] = frame.count > 0 ? frame.count - frame.stayed : 1;
        if (c->disposition[DR_DISPOSITION_DAMAGED] > 0) {
            dr_undo_list_damage(run->env->undo, run->lease->checkpoint.undo_position,
                                run->spec.range.collection, c->disposition[DR_DISPOSITION_DAMAGED],
                                err->msg);
        }
        dr_err_clear(err);
        return DR_OK;
    }
    DR_TRY(rc);
    if (json_object_size(run->unrestorable) > 0) {
        DR_TRY(withhold_unrestorable(run, withheld, err));
    }
    if (run->env->batch->count > 0) {
        DR_TRY(restore_batch(run, n, c, report, err));
    }
    report->read = run->env->batch->count;
    for (size_t i = 0; i < sizeof withheld / sizeof withheld[0]; i++) {
        if (withheld[i].count > 0) {
            DR_TRY(count_withheld(run, &withheld[i], c, err));
        }
        report->read += withheld[i].count;
    }
    report->bytes = run->env->batch->bytes;
    report->items = c->written;
    uint64_t taken = 0;
    DR_TRY(dr_step_take_back(run, n, &taken, err));
    if (taken > 0) {
        dr_undo_list_many(run->env->undo, run->lease->checkpoint.undo_position,
                          run->spec.range.collection, taken, &part_conflict);
        c->disposition[DR_DISPOSITION_CONFLICT] += taken;
    }
    return DR_OK;
}

/* A table may have changed during the step, so its first and last frames are both compared. */
static enum dr_code compare_ends(struct dr_step_run *run, uint64_t frames, struct dr_err *err)
{
    struct dr_step_report ignored = {0};
    struct counts c = {0};
    enum dr_code rc = restore_frame(run, frames - 1, &c, &ignored, err);
    if (rc == DR_OK && frames > 1) {
        rc = restore_frame(run, 0, &c, &ignored, err);
    }
    dr_undo_discard(run->env->undo);
    return rc;
}

/* Restores the newest frame that is not back yet. The mark moves only after the lists are saved. */
static enum dr_code restore_next(struct dr_step_run *run, uint64_t frames,
                                 struct dr_step_report *report, struct dr_err *err)
{
    struct dr_checkpoint *m = &run->lease->checkpoint;
    struct dr_undo *undo = run->env->undo;
    struct counts c = {0};
    DR_TRY(dr_later_look(run->env, run->lease, err));
    DR_TRY(restore_frame(run, frames - 1 - m->undo_position, &c, report, err));
    struct dr_checkpoint next = *m;
    if (dr_step_is_partial(run)) {
        next.done = UINT64_MAX; /* what the step has erased says nothing about the chosen items */
    }
    add_counts(&next, &c);
    if (next.undo_position == frames && !dr_step_is_partial(run)) {
        count_lost(run, &next);
    }
    DR_TRY(dr_undo_save(undo, err));
    next.done = m->done;
    *m = next;
    undo->written += c.written;
    return DR_OK;
}

static enum dr_code batch_restore(struct dr_step_run *run, const struct dr_budget *budget,
                                  struct dr_step_report *report, struct dr_err *err)
{
    struct dr_checkpoint *m = &run->lease->checkpoint;
    struct dr_undo *undo = run->env->undo;
    const uint64_t frames = dr_archive_frame_count(run->reader);
    if (m->undo_position < frames && undo->restore.mode == DR_RESTORE_COMPARE) {
        report->is_done = true;
        return compare_ends(run, frames, err);
    }
    if (m->undo_position < frames) {
        const enum dr_code rc = restore_next(run, frames, report, err);
        if (rc != DR_OK) {
            dr_undo_discard(undo);
            return rc;
        }
    }
    if (m->undo_position >= frames) {
        DR_TRY(dr_step_complete_partition(run, err));
        report->is_done = true;
    }
    return DR_OK;
}

const struct step_ops dr_step_ops_restore = {
    .name = "restore", .begin = begin_restore, .batch = batch_restore};
