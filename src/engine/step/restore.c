/* SPDX-License-Identifier: Apache-2.0 */
/* Undoes an erase: restores the step's frames, one in each batch, without overwriting anything. A
 * worker's thread.
 *
 * A frame is archived before its items are erased, so it may hold items that never went. An item
 * may also be in two frames: left alone once because it had changed, and erased later. So frames go
 * from last to first, which brings an item back in its newest form, and an identical item in the
 * store counts as restored. That also makes a batch safe to repeat after a crash.
 *
 * Every item is counted as restored, conflict, misfit or damaged, and the last three are listed.
 * Two groups are never written. Items of erased people are "left out", and counted apart. Items are
 * "withheld" if, for example, a later operation has deleted them; they are only looked for.
 *
 * The counts are in the lease's checkpoint. The lists wait in env->undo until restore_next saves
 * them. `n` is the number of a frame, and "the batch" is env->batch. */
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

/* As dr_restore.find_copies. Asks the queue once, and keeps the answer in run->copies. */
static enum dr_code find_copies(void *arg, const char *collection, const json_t **out,
                                struct dr_err *err)
{
    struct dr_step_run *run = arg;
    if (run->copies == nullptr) {
        DR_TRY(
            dr_undo_find_copies(run->env->queue, run->lease->op_id, collection, &run->copies, err));
    }
    *out = run->copies;
    return DR_OK;
}

/* As dr_restore.add_cleanup. */
static enum dr_code add_cleanup(void *arg, const char *command, struct dr_err *err)
{
    const struct dr_step_run *run = arg;
    return dr_queue_add_cleanup(run->env->queue, run->lease, command, err);
}

/* Hands the batch to the store, which writes it unless the mode forbids that, fills `tally`, and
 * sets the reject of each item that stays out. The store may answer that it needs the other
 * statements of its file. They are read then, and it gets a second try. */
static enum dr_code put_back(struct dr_step_run *run, struct dr_tally *tally, struct dr_err *err)
{
    struct dr_range range = dr_step_frame_range(run);
    struct dr_restore how = *range.restore;
    if (run->env->queue != nullptr) {
        how.find_copies = find_copies;
        how.add_cleanup = add_cleanup;
    }
    how.arg = run;
    range.restore = &how;
    struct dr_store *store = run->env->session.store;
    const enum dr_code rc = dr_store_restore(store, &range, run->env->batch, tally, err);
    const bool needs_statements =
        rc == DR_BUSY && how.versions != nullptr && how.versions->is_wanted;
    if (!needs_statements) {
        return rc;
    }
    dr_err_clear(err);
    DR_TRY(dr_statements_read(run->env->queue, how.versions, err)); /* while no row is locked */
    DR_TRY(run->env->still_mine(run->env->arg, err));
    return dr_store_restore(store, &range, run->env->batch, tally, err);
}

static bool is_beyond_probing(enum dr_code rc)
{
    return rc == DR_NOT_FOUND || rc == DR_CONFLICT || rc == DR_UNSUPPORTED || rc == DR_CORRUPT;
}

/* Probes the frames whose outcome nobody had noted when the rollback was requested, and adds their
 * erased items to the checkpoint. That must happen before any item is put back. A frame that cannot
 * be probed any more counts as erased. */
static enum dr_code resolve_last_frames(struct dr_step_run *run, struct dr_err *err)
{
    struct dr_checkpoint *m = &run->lease->checkpoint;
    const uint64_t frames = dr_archive_frame_count(run->reader);
    if (run->is_update && dr_archive_summary(run->reader).damaged_frames == 0) {
        dr_step_count_updated(run, run->reader);
    }
    if (m->undo_position > 0) { /* an earlier holder of the step has done it */
        return DR_OK;
    }
    for (uint64_t n = m->archive_frames; n < frames; n++) {
        const enum dr_code rc = dr_step_resolve_frame(run, run->reader, n, err);
        if (is_beyond_probing(rc)) {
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

/* DR_CONFLICT if the node no longer holds the step's range. Updates the range's epoch. Only
 * placement matters here: the store itself deals with a table that has changed or gone. */
static enum dr_code check_layout(struct dr_step_run *run, struct dr_err *err)
{
    struct dr_store *store = run->env->session.store;
    const bool has_shards = (dr_store_can(store) & (DR_CAN_SHARD_RANGE | DR_CAN_SHARD_HASHED)) != 0;
    if (!has_shards) {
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
 * A step that resumes shows it the frames that are back already. Overwrites the batch, and writes
 * no row. */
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
        const bool is_format_1 = run->env->batch->schema == nullptr;
        if (is_format_1) {
            DR_TRY(
                dr_store_restore(run->env->session.store, &range, run->env->batch, &ignored, err));
        }
    }
    return DR_OK;
}

/* `archived` is "SCHEMA.TABLE". Returns it with the parts that the aim replaces. */
static const char *aim_collection(const char *archived, const struct dr_aim *aim,
                                  struct dr_arena *a)
{
    const char *schema = archived;
    size_t schema_bytes = strcspn(archived, ".");
    const char *table = archived + schema_bytes;
    if (*table == '.') {
        table++;
    }
    if (aim->schema != nullptr) {
        schema = aim->schema;
        schema_bytes = strlen(schema);
    }
    if (aim->table != nullptr) {
        table = aim->table;
    }
    return dr_arena_printf(a, "%.*s.%s", (int)schema_bytes, schema, table);
}

/* For `drover restore`: points run->spec.range to the node and table that the user has chosen. */
static void aim_range(struct dr_step_run *run)
{
    const struct dr_choice *choice = run->env->undo->choice;
    struct dr_range *range = &run->spec.range;
    if (dr_step_is_key_store(run)) {
        range->spec = nullptr; /* a restore never overwrites, whatever the purge's spec allowed */
        return;
    }
    /* To an SQL store, a range without a selection would mean that all parents come back too. */
    if (range->spec == nullptr && choice->is_partial) {
        range->spec = "{}";
    }
    if (choice->aim.node != nullptr) {
        range->node = choice->aim.node;
    }
    range->collection = aim_collection(range->collection, &choice->aim, run->arena);
}

bool dr_step_is_partial(const struct dr_step_run *run)
{
    return run->env->undo->choice != nullptr && run->env->undo->choice->is_partial;
}

/* Whether restored items are also taken out of the history table to which the step moved them. A
 * restore of chosen items is an operation of its own, and leaves that table alone. */
static bool empties_history(const struct dr_step_run *run)
{
    const struct dr_undo *undo = run->env->undo;
    const bool is_rollback = undo->choice == nullptr;
    if (!run->spec.range.is_moved || !is_rollback || undo->restore.mode == DR_RESTORE_COMPARE) {
        return false;
    }
    const bool keeps_history = dr_json_get_flag(undo->restore.fit, "keep_dest");
    return !keeps_history && dr_archive_frame_count(run->reader) > 0;
}

/* Whether an item of a frame is to come back, but for erasures. */
static bool is_chosen(const struct dr_step_run *run, uint64_t n, uint64_t item)
{
    if (!dr_step_is_partial(run)) {
        return true;
    }
    const struct dr_chosen_frame *chosen =
        dr_choice_frame(run->env->undo->choice, run->lease->step_id, n);
    return dr_choice_has_item(chosen, item);
}

/* Sets run->left_out to the items of erased people, and run->left_out_count to how many of them
 * would have come back. Reports that number. */
static enum dr_code find_left_out(struct dr_step_run *run, struct dr_err *err)
{
    DR_TRY(dr_erasure_find_left_out(run->env, run->lease, run->reader, &run->left_out, err));
    for (size_t k = 0; k < run->left_out.frame_count; k++) {
        const struct dr_chosen_frame *f = &run->left_out.frame[k];
        const uint64_t items = dr_archive_frame_at(run->reader, f->number).count;
        for (uint64_t i = 0; i < items; i++) {
            if (dr_choice_has_item(f, i) && is_chosen(run, f->number, i)) {
                run->left_out_count++;
            }
        }
    }
    /* An item that was archived twice cannot make them more than were erased. */
    if (!dr_step_is_partial(run) && run->left_out_count > run->lease->checkpoint.done) {
        run->left_out_count = run->lease->checkpoint.done;
    }
    return dr_erasure_count_left_out(run->env, run->lease, run->left_out_count, err);
}

/* A later operation that has taken all its rows may have dropped the partition too. */
static bool needs_partition(const struct dr_step_run *run)
{
    if (run->spec.range.partition == nullptr) {
        return false;
    }
    const uint64_t erased = run->lease->checkpoint.done;
    return erased == 0 || dr_later_count(run->env->undo) < erased;
}

/* What must be known of a segment's frames before any item is put back: that the range is still on
 * this node, which frames were committed, and which items belong to erased people. May store
 * verdicts on frames, and change the checkpoint. May also take rows out of a history table.
 * Overwrites the batch. */
static enum dr_code study_frames(struct dr_step_run *run, struct dr_err *err)
{
    const struct dr_choice *choice = run->env->undo->choice;
    const bool goes_elsewhere = choice != nullptr && choice->aim.is_copy;
    if (!goes_elsewhere) {
        DR_TRY(check_layout(run, err));
    }
    DR_TRY(dr_step_judge_range(run, run->reader, err));
    if (!dr_step_is_partial(run) && run->spec.range.partition == nullptr) {
        DR_TRY(resolve_last_frames(run, err));
    }
    return find_left_out(run, err);
}

/* Sets run->spec and run->reader. May create a dropped partition again. Drops what earlier rounds
 * have listed, and what this one has listed after the checkpoint. DR_REFUSED without an archive. It
 * may first finish an interrupted drop, and has the effects of study_frames. */
static enum dr_code begin_restore(struct dr_step_run *run, struct dr_err *err)
{
    struct dr_lease *l = run->lease;
    const struct dr_choice *choice = run->env->undo->choice;
    DR_TRY(dr_step_parse(run, err));
    if (!run->spec.with_archive) {
        return dr_fail(err, DR_REFUSED, "step %" PRId64 " kept no archive", l->step_id);
    }
    DR_TRY(dr_later_look(run->env, l, err));
    if (needs_partition(run)) {
        DR_TRY(dr_step_remake_partition(run, err));
    }
    DR_TRY(dr_step_open_reader(run, &run->reader, err));
    if (choice != nullptr) {
        aim_range(run);
    } else if (!run->is_update) {
        DR_TRY(dr_step_reopen_frames(run->env, l, run->reader, err));
    }
    if (empties_history(run)) {
        DR_TRY(dr_move_begin_undo(run, err));
    }
    if (dr_archive_frame_count(run->reader) > 0) {
        DR_TRY(study_frames(run, err));
    }
    DR_TRY(dr_undo_resume(run->env->undo, l->checkpoint.undo_position, err));
    dr_step_offer_parts(run);
    const bool may_have_format_1 = l->op_uid[0] == '\0';
    if (may_have_format_1 && dr_url_is_file(l->store_url)) {
        DR_TRY(show_restored_frames(run, err));
    }
    run->spec.range.restore = &run->env->undo->restore;
    l->needs_probe = false;
    return DR_OK;
}

/* ---- counting ---- */

/* What became of the items of one frame. */
struct counts {
    uint64_t back;    /* they are in the store now, or in a dry run would be */
    uint64_t written; /* those of them that were missing */
    uint64_t disposition[DR_DISPOSITION_DAMAGED + 1]; /* the others */
};

/* Whether a rejected item of a frame in doubt needs no count of its own. One that a probe has found
 * in the store after a crash was hardly erased, so what is there now is no conflict. One that a
 * newer frame holds as well has had its turn there, unless the probe has missed it: without a key,
 * the newer one is then only an identical row. */
static bool is_settled(const struct dr_step_run *run, const struct dr_item *item,
                       enum dr_archive_outcome guess)
{
    const bool is_conflict = dr_reject_disposition(item->reject->cause) == DR_DISPOSITION_CONFLICT;
    if (is_conflict && guess == DR_ARCHIVE_STAYED) {
        return true;
    }
    if (!is_conflict && guess == DR_ARCHIVE_DELETED) {
        return false;
    }
    return dr_seen_has(&run->seen, item);
}

/* Adds a line to the lists. A masked row is marked, because it is still in its table, so others may
 * refer to it (engine/undo/lost.h). */
static void list_reject(const struct dr_step_run *run, const char *table,
                        const struct dr_reject *reject)
{
    DR_AUTO(json) json_t *more = nullptr;
    if (run->spec.range.mask != nullptr) {
        more = json_pack("{s:b}", "masked", true);
    }
    dr_undo_list_with(run->env->undo, run->lease->checkpoint.undo_position, table, reject, more);
}

/* Counts and lists one item. The reason for a missing parent also names the later operations on the
 * parent tables, which may block. */
static void count_reject(struct dr_step_run *run, const char *table, const struct dr_reject *reject,
                         struct counts *c)
{
    c->disposition[dr_reject_disposition(reject->cause)]++;
    struct dr_reject traced = *reject;
    if (reject->cause == DR_REJECT_PARENT_MISFIT) {
        const char *advice = dr_step_trace_parents(run);
        traced.reason = dr_arena_printf(run->env->batch->arena, "%s%s", reject->reason, advice);
    }
    list_reject(run, table, &traced);
}

/* Adds the batch's rejected items to `c`, and lists them. Some count as back instead: those whose
 * table a real run would have created, and settled ones. For a frame in doubt it reads the archive,
 * and adds the keys of the newer frames to run->seen. */
static enum dr_code count_rejects(struct dr_step_run *run, uint64_t n, struct counts *c,
                                  struct dr_err *err)
{
    const struct dr_batch *b = run->env->batch;
    const struct dr_archive_frame frame = dr_archive_frame_at(run->reader, n);
    const bool is_in_doubt = frame.deleted + frame.stayed == 0;
    const char *table = dr_step_frame_range(run).collection;
    const struct dr_archive_item *archived = nullptr;
    uint64_t archived_count = 0;
    if (is_in_doubt) {
        DR_TRY(dr_seen_add_newer(&run->seen, run->reader, n, err));
        DR_TRY(dr_archive_read(run->reader, n, &archived, &archived_count, err));
    }
    /* The positions match only if no item was taken out of the batch. */
    const bool has_guesses = is_in_doubt && archived_count == b->count;
    for (uint64_t i = 0; i < b->count; i++) {
        const struct dr_reject *reject = b->item[i].reject;
        if (reject == nullptr) {
            continue;
        }
        const enum dr_archive_outcome guess = has_guesses ? archived[i].guess : DR_ARCHIVE_UNKNOWN;
        if (reject->cause == DR_REJECT_TABLE_MISSING && run->env->undo->creates_tables) {
            c->back++;
            c->written++;
        } else if (is_in_doubt && is_settled(run, &b->item[i], guess)) {
            c->back++;
        } else {
            count_reject(run, table, reject, c);
        }
    }
    return DR_OK;
}

static uint64_t count_listed(const struct dr_checkpoint *m)
{
    return m->conflicts + m->misfits + m->damaged;
}

/* Adds the counts of a frame, and moves past it. A frame may hold items that were never erased, so
 * no more count as restored than were erased. */
static void advance_checkpoint(struct dr_checkpoint *m, const struct counts *c)
{
    m->conflicts += c->disposition[DR_DISPOSITION_CONFLICT];
    m->misfits += c->disposition[DR_DISPOSITION_MISFIT];
    m->damaged += c->disposition[DR_DISPOSITION_DAMAGED];
    const uint64_t listed = count_listed(m);
    const uint64_t undone_max = m->done > listed ? m->done - listed : 0;
    m->undone += c->back;
    if (m->undone > undone_max) {
        m->undone = undone_max;
    }
    m->undo_position++;
}

/* After the last frame: erased items that no frame has accounted for are lost. Lists them, and adds
 * them to m->damaged. */
static void count_lost_as_damaged(const struct dr_step_run *run, struct dr_checkpoint *m)
{
    const struct dr_lease *l = run->lease;
    const uint64_t counted = m->undone + count_listed(m) + run->left_out_count;
    if (counted >= m->done) {
        return;
    }
    /* A round that version 0.2 began has not counted the items that were there already. */
    const bool is_old_round = l->op_uid[0] == '\0' && l->undo_round == 0;
    if (is_old_round && m->damaged == 0) {
        return;
    }
    const uint64_t lost = m->done - counted;
    dr_undo_list_damage(run->env->undo, l->checkpoint.undo_position, run->spec.range.collection,
                        lost, "no readable batch of the archive holds them");
    m->damaged += lost;
}

/* ---- frames ---- */

/* Puts the batch, which is of frame `n`, back if the lease still holds. Counts its items in `c`,
 * and lists the rejected ones. May take them out of a history table, record their return for a cold
 * tier, and set the report's note. */
static enum dr_code restore_batch(struct dr_step_run *run, uint64_t n, struct counts *c,
                                  struct dr_step_report *report, struct dr_err *err)
{
    const bool is_writing = run->env->undo->restore.mode == DR_RESTORE_WRITE;
    struct dr_tally tally = {};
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
        if (run->move != nullptr) {
            DR_TRY(dr_move_take_restored(run, n, report, err));
        }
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
    const bool is_comparing = run->env->undo->restore.mode == DR_RESTORE_COMPARE;
    if (is_comparing || c->back == run->env->batch->count) {
        return DR_OK;
    }
    return count_rejects(run, n, c, err);
}

/* Fills the batch with the items of frame `n` that are to come back. DR_CORRUPT if the frame is
 * damaged. */
static enum dr_code load_chosen(struct dr_step_run *run, uint64_t n, struct dr_err *err)
{
    static const struct dr_chosen_frame none;
    const struct dr_undo *undo = run->env->undo;
    if (!dr_step_is_partial(run) || undo->restore.mode == DR_RESTORE_COMPARE) {
        return dr_step_load_frame(run->reader, n, run->env->batch, err);
    }
    const struct dr_chosen_frame *chosen = dr_choice_frame(undo->choice, run->lease->step_id, n);
    dr_batch_reset(run->env->batch);
    if (chosen != nullptr) {
        return dr_step_load_items(run->reader, n, chosen, run->env->batch, err);
    }
    if (undo->choice->reports_damage) { /* it is read only to see whether it can be */
        return dr_step_load_items(run->reader, n, &none, run->env->batch, err);
    }
    return DR_OK;
}

/* Items that must not be written, for one reason (dr_undo_withheld). */
struct withheld {
    const struct dr_reject *reject;
    struct dr_item *item; /* in the batch's arena */
    uint64_t count;
};

constexpr int WITHHELD_GROUPS = DR_WITHHELD_REASONS + 2; /* with part_conflict and part_misfit */

/* Copies item `i` of the batch to the group that has this reason, or to the first unused one. */
static void withhold(struct withheld *group, const struct dr_batch *b, uint64_t i,
                     const struct dr_reject *reject)
{
    struct withheld *w = group;
    while (w->reject != nullptr && w->reject != reject) {
        w++;
    }
    w->reject = reject;
    if (w->item == nullptr) {
        w->item = dr_arena_array(b->arena, b->count, sizeof *w->item);
    }
    w->item[w->count] = b->item[i];
    w->count++;
}

/* Takes items out of the batch, which load_chosen has filled. Those of erased people are dropped,
 * and withheld ones go to `group`. */
static enum dr_code remove_unwritable(struct dr_step_run *run, uint64_t n, struct withheld *group,
                                      struct dr_err *err)
{
    const struct dr_chosen_frame *left_out =
        dr_choice_frame(&run->left_out, run->lease->step_id, n);
    struct dr_batch *b = run->env->batch;
    const bool has_unwritable = left_out != nullptr || dr_undo_withholds(run->env->undo, n);
    if (!has_unwritable || b->count == 0) {
        return DR_OK;
    }
    /* Both kinds are known by their position `i` in the frame. That in the batch is `from`. */
    const struct dr_archive_item *archived = nullptr;
    uint64_t archived_count = 0;
    DR_TRY(dr_archive_read(run->reader, n, &archived, &archived_count, err));
    uint64_t from = 0;
    uint64_t kept = 0;
    for (uint64_t i = 0; i < archived_count && from < b->count; i++) {
        const bool is_in_batch = archived[i].outcome != DR_ARCHIVE_STAYED && is_chosen(run, n, i);
        if (!is_in_batch) {
            continue;
        }
        if (!dr_choice_has_item(left_out, i)) {
            const struct dr_reject *why = dr_undo_withheld(run->env->undo, n, i);
            if (why != nullptr) {
                withhold(group, b, from, why);
            } else {
                b->item[kept++] = b->item[from];
            }
        }
        from++;
    }
    b->count = kept;
    return DR_OK;
}

/* Adds a group to `c`, and writes none of it. A dry run in the store shows which items are there,
 * and so count as back, and which are in conflict. Each conflict is listed, and the missing items
 * get one line with the group's reason. */
static enum dr_code count_withheld(struct dr_step_run *run, const struct withheld *w,
                                   struct counts *c, struct dr_err *err)
{
    struct dr_undo *undo = run->env->undo;
    const struct dr_restore trying = {.mode = DR_RESTORE_DRY_RUN, .fit = undo->restore.fit};
    const uint64_t position = run->lease->checkpoint.undo_position;
    struct dr_range range = dr_step_frame_range(run);
    struct dr_batch b = *run->env->batch;
    struct dr_tally tally = {};
    range.restore = &trying;
    b.item = w->item;
    b.count = w->count;
    DR_TRY(dr_store_restore(run->env->session.store, &range, &b, &tally, err));
    uint64_t missing = w->count - tally.same;
    for (uint64_t i = 0; i < w->count; i++) {
        const struct dr_reject *reject = w->item[i].reject;
        if (reject != nullptr && dr_reject_disposition(reject->cause) == DR_DISPOSITION_CONFLICT) {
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

/* Moves the items whose owner is in run->unrestorable from the batch to `group`. The batch is tried
 * first, and an item that the store rejects for a reason of its own stays, to be listed with it. */
static enum dr_code withhold_unrestorable(struct dr_step_run *run, struct withheld *group,
                                          struct dr_err *err)
{
    struct dr_batch *b = run->env->batch;
    const bool is_attached = dr_document_is_attached(b->schema);
    DR_AUTO(str) struct dr_str key = {};
    uint64_t kept = 0;
    DR_TRY(dr_step_try_batch(run, err));
    for (uint64_t i = 0; i < b->count; i++) {
        const struct dr_reject *own = b->item[i].reject;
        dr_step_read_group(&b->item[i], is_attached, &key);
        const json_t *disposition = json_object_getn(run->unrestorable, dr_str_text(&key), key.len);
        const bool has_own_reason = own != nullptr && own->cause != DR_REJECT_PARENT_CONFLICT;
        if (disposition == nullptr || has_own_reason) {
            b->item[kept++] = b->item[i];
        } else if (json_integer_value(disposition) == DR_DISPOSITION_CONFLICT) {
            withhold(group, b, i, &part_conflict);
        } else {
            withhold(group, b, i, &part_misfit);
        }
    }
    b->count = kept;
    return DR_OK;
}

/* Fills the batch with the items of frame `n` that may be written, and `group` with the withheld
 * ones. Clears the mentions of erased people in documents. DR_CORRUPT if the frame is damaged. */
static enum dr_code load_items(struct dr_step_run *run, uint64_t n, struct withheld *group,
                               struct dr_err *err)
{
    DR_TRY(load_chosen(run, n, err));
    dr_erasure_clear_documents(run->env);
    return remove_unwritable(run, n, group, err);
}

/* Counts and lists the items of a frame that cannot be read; as one if their number is lost too. */
static void count_damaged_frame(struct dr_step_run *run, uint64_t n, const char *reason,
                                struct counts *c)
{
    const struct dr_archive_frame frame = dr_archive_frame_at(run->reader, n);
    const uint64_t items = frame.count > 0 ? frame.count - frame.stayed : 1;
    c->disposition[DR_DISPOSITION_DAMAGED] = items;
    if (items > 0) {
        dr_undo_list_damage(run->env->undo, run->lease->checkpoint.undo_position,
                            run->spec.range.collection, items, reason);
    }
}

/* Erases again what this run has written of groups that another client has changed meanwhile
 * (dr_step_take_back). Counts and lists those items as conflicts. Overwrites the batch. */
static enum dr_code take_back_groups(struct dr_step_run *run, uint64_t n, struct counts *c,
                                     struct dr_err *err)
{
    uint64_t taken = 0;
    DR_TRY(dr_step_take_back(run, n, &taken, err));
    if (taken > 0) {
        dr_undo_list_many(run->env->undo, run->lease->checkpoint.undo_position,
                          run->spec.range.collection, taken, &part_conflict);
        c->disposition[DR_DISPOSITION_CONFLICT] += taken;
    }
    return DR_OK;
}

/* Reads frame `n` and restores its items. Fills `c` and the report, and lists what stays out. A
 * damaged frame is only counted. After a failure some items may be in the store. */
static enum dr_code restore_frame(struct dr_step_run *run, uint64_t n, struct counts *c,
                                  struct dr_step_report *report, struct dr_err *err)
{
    if (run->spec.range.partition != nullptr && dr_archive_frame_at(run->reader, n).deleted == 0 &&
        run->lease->checkpoint.done == 0) {
        return DR_OK; /* its rows never left the table */
    }
    struct withheld withheld[WITHHELD_GROUPS] = {};
    DR_TRY(dr_step_find_unrestorable(run, n, err));
    const enum dr_code rc = load_items(run, n, withheld, err);
    if (rc == DR_CORRUPT) {
        count_damaged_frame(run, n, err->msg, c);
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
    for (size_t i = 0; i < WITHHELD_GROUPS; i++) {
        if (withheld[i].count > 0) {
            DR_TRY(count_withheld(run, &withheld[i], c, err));
        }
        report->read += withheld[i].count;
    }
    report->bytes = run->env->batch->bytes;
    report->items = c->written;
    return take_back_groups(run, n, c, err);
}

/* For DR_RESTORE_COMPARE: has the store report how its tables differ from the archive's. A table
 * may have changed during the step, so the first and last frames are both compared. Nothing is
 * counted, and the lists are discarded. */
static enum dr_code compare_ends(struct dr_step_run *run, uint64_t frames, struct dr_err *err)
{
    struct dr_step_report ignored = {};
    struct counts c = {};
    enum dr_code rc = restore_frame(run, frames - 1, &c, &ignored, err);
    if (rc == DR_OK && frames > 1) {
        rc = restore_frame(run, 0, &c, &ignored, err);
    }
    dr_undo_discard(run->env->undo);
    return rc;
}

/* Restores the newest frame that is not back yet, saves the lists, and only then moves the lease's
 * checkpoint. So a failure leaves the checkpoint as it was, and the frame is repeated. */
static enum dr_code restore_next(struct dr_step_run *run, uint64_t frames,
                                 struct dr_step_report *report, struct dr_err *err)
{
    struct dr_checkpoint *m = &run->lease->checkpoint;
    struct dr_undo *undo = run->env->undo;
    struct counts c = {};
    DR_TRY(dr_later_look(run->env, run->lease, err));
    const uint64_t n = frames - 1 - m->undo_position;
    DR_TRY(restore_frame(run, n, &c, report, err));

    struct dr_checkpoint next = *m;
    if (dr_step_is_partial(run)) {
        next.done = UINT64_MAX; /* what the step has erased says nothing about the chosen items */
    }
    advance_checkpoint(&next, &c);
    if (next.undo_position == frames && !dr_step_is_partial(run)) {
        count_lost_as_damaged(run, &next);
    }
    DR_TRY(dr_undo_save(undo, err));
    next.done = m->done;
    *m = next;
    undo->written += c.written;
    return DR_OK;
}

/* Restores one frame, whatever the budget. After the last one it completes a partition, and sets
 * report->is_done. A failure discards the lines that were not saved. */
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
