/* SPDX-License-Identifier: Apache-2.0 */
/* Erases a range, one batch at a time. Runs on the step's thread.
 *
 * The store, the archive and the queue share no transaction, and the process may die between any
 * two. So a batch is synced to the archive before its deletion commits, and the checkpoint is saved
 * last:
 *
 *   tried first:  delete and return the items -> archive -> check the lease -> commit
 *   otherwise:    read -> archive -> check the lease -> delete the items that are unchanged
 *
 * The cost is that the archive may have items that were never deleted (frames.c), and that items
 * which changed in between need another pass (pass.c). */
#include <inttypes.h>
#include <string.h>

#include "base/fault.h"
#include "engine/step/step_private.h"
#include "store/relational.h"

constexpr int64_t OUTCOME_WAIT_MS_MAX = 10 * 60 * 1000;

/* ---- beginning ---- */

/* Sets the run's cursor, passes and slice from the lease's checkpoint. */
static enum dr_code resume_from_checkpoint(struct dr_step_run *run, struct dr_err *err)
{
    const struct dr_checkpoint *checkpoint = &run->lease->checkpoint;
    run->cursor.len = (uint32_t)checkpoint->cursor_len;
    if (checkpoint->cursor_len > 0) {
        memcpy(run->cursor.data, checkpoint->cursor, checkpoint->cursor_len);
    }
    const bool is_live_key_store = run->spec.range.is_live && dr_step_is_key_store(run);
    dr_passes_init(&run->passes, checkpoint, is_live_key_store);
    run->passes.is_fixed = run->slices.count > 0;
    DR_TRY(dr_proof_begin(run, err));
    return dr_step_resume_slice(run, err);
}

/* Opening the archive also probes the batch of an interrupted try, and counts it in the checkpoint.
 * For a whole partition or an update, this replaces run->ops. It may store a mask's key
 * (dr_step_parse). */
static enum dr_code begin_erase(struct dr_step_run *run, struct dr_err *err)
{
    struct dr_lease *l = run->lease;
    DR_TRY(dr_step_parse(run, err));
    if (run->spec.range.partition != nullptr) {
        run->ops = &dr_step_ops_partition;
        return run->ops->begin(run, err);
    }
    if (l->checkpoint.cursor_len > DR_CURSOR_BYTES_MAX) {
        return dr_fail(err, DR_CORRUPT, "step %" PRId64 ": a stored cursor of %zu bytes",
                       l->step_id, l->checkpoint.cursor_len);
    }
    DR_TRY(
        dr_layout_check(run->env->layout, run->env->session.store, &run->spec.range, false, err));
    if (run->spec.range.is_moved) {
        DR_TRY(dr_move_begin(run, err));
    }
    if (run->spec.with_archive) {
        DR_TRY(dr_step_open_writer(run, err));
    }
    dr_step_offer_parts(run);
    l->needs_probe = false;
    if (run->is_update) {
        run->ops = &dr_step_ops_update;
        if (run->writer == nullptr) {
            return dr_fail(err, DR_REFUSED, "an update needs an archive");
        }
        return DR_OK;
    }
    return resume_from_checkpoint(run, err);
}

/* ---- counting a batch that has failed ---- */

/* Asks the store how many items of the batch are gone. 0 if it cannot tell. */
static uint64_t count_absent(struct dr_step_run *run)
{
    struct dr_err err;
    struct dr_tally seen = {};
    enum dr_code rc =
        dr_store_probe(run->env->session.store, &run->spec.range, run->env->batch, &seen, &err);
    return rc == DR_OK ? seen.absent : 0;
}

/* Waits until a failover can no longer bring the batch back, which would count it twice. If the
 * wait is cut short, the batch counts as the store shows it, so that max_items still holds. */
static void await_outcome(void *arg)
{
    const struct dr_step_run *run = arg;
    const struct dr_step_env *env = run->env;
    const dr_mono_ms until = dr_mono_now() + OUTCOME_WAIT_MS_MAX;
    bool is_waiting = env->wait != nullptr;
    while (is_waiting) {
        struct dr_err why = {};
        const enum dr_code rc = dr_store_confirm(env->session.store, &why);
        if (rc == DR_OK || dr_code_retry(rc) == DR_RETRY_NEVER || dr_mono_now() >= until) {
            return;
        }
        is_waiting = env->wait(env->arg, why.msg);
    }
}

static bool archives_to_bucket(const struct dr_step_run *run)
{
    return run->spec.with_archive && dr_remote_is_repository(&run->env->archive.repository);
}

/* Generated keys need not have been there, so their absence says nothing. */
static bool has_generated_keys(const struct dr_step_run *run)
{
    return run->spec.range.access == DR_BY_KEYS &&
           (dr_store_can(run->env->session.store) & DR_CAN_KEY_LIST) != 0;
}

/* Ends the prefetching, and calls dr_step_resolve_open_frames, which counts the erased items in the
 * checkpoint. Ignores a failure. */
static void probe_open_frames(struct dr_step_run *run)
{
    struct dr_err ignored = {};
    dr_ahead_end(run);
    dr_step_keep_notes(run, DR_REMOTE_BRIEFLY);
    const enum dr_code rc = dr_step_resolve_open_frames(run, &ignored);
    if (rc == DR_OK) {
        dr_step_keep_notes(run, DR_REMOTE_PATIENTLY);
    }
}

static bool is_given_back(enum dr_code rc)
{
    return rc == DR_LOST || rc == DR_STOPPED;
}

/* How many items an erase without an archive had deleted when it failed with `rc`. Probes the store
 * where that can help, and may wait for it. */
static uint64_t count_gone(struct dr_step_run *run, enum dr_code rc, const struct dr_tally *tally)
{
    const uint64_t reported = rc == DR_UNKNOWN ? 0 : tally->erased; /* a failover may undo those */
    if (has_generated_keys(run) || is_given_back(rc) || rc == DR_UNREACHABLE) {
        return reported;
    }
    if (rc == DR_UNKNOWN) {
        await_outcome(run);
    }
    const uint64_t absent_now = count_absent(run);
    if (absent_now > tally->absent + reported) {
        return absent_now - tally->absent;
    }
    return reported;
}

void dr_step_count_failed(struct dr_step_run *run, enum dr_code rc, const struct dr_tally *tally)
{
    if (tally->is_undone || rc == DR_STALE) {
        return;
    }
    if (!run->spec.with_archive) { /* the next try would not know the batch's items */
        const uint64_t gone = count_gone(run, rc, tally);
        run->lease->checkpoint.done += gone;
        return;
    }
    /* A retry begins with this probe, but a blocked step may never begin again. */
    const bool will_be_blocked = dr_code_retry(rc) == DR_RETRY_NEVER && !is_given_back(rc);
    if (will_be_blocked) {
        probe_open_frames(run);
    }
}

/* ---- erasing a batch ---- */

/* What must succeed before a deletion commits: syncs the batch to the archive, and checks the
 * lease. An archive in a bucket has the batch already. */
static enum dr_code secure_batch(void *arg, struct dr_err *err)
{
    struct dr_step_run *run = arg;
    if (run->spec.with_archive && !archives_to_bucket(run)) {
        DR_TRY(dr_step_archive_batch(run, run->env->batch, err));
    }
    DR_TRY(run->env->still_mine(run->env->arg, err));
    return dr_fault_pass("erase.before", err);
}

/* Counts a committed batch in the checkpoint, the passes and the report, and closes its frame. */
static void note_erased(struct dr_step_run *run, const struct dr_tally *tally,
                        struct dr_step_report *report)
{
    dr_fault_point("erase.after");
    run->lease->checkpoint.done += tally->erased;
    if (run->spec.with_archive) {
        dr_step_note_outcomes(run, tally->erased);
    }
    dr_survivors_note_erased(&run->survivors, run->env->batch, tally->erased);
    dr_passes_note(&run->passes, run->env->batch, tally);
    report->items = tally->erased;
}

/* The store calls this before a commit that may leave some items. The archive must know that first,
 * or a probe after a crash could conclude that nothing was committed. Locks must not wait for a
 * bucket, so in that case this sets is_commit_put_off and fails, and the store rolls back. */
static enum dr_code before_partial_commit(void *arg, struct dr_err *err)
{
    struct dr_step_run *run = arg;
    const struct dr_batch *b = run->env->batch;
    uint64_t undeleted = 0;
    for (uint64_t i = 0; i < b->count; i++) {
        undeleted += b->item[i].has_stayed;
    }
    if (undeleted == 0 || undeleted == b->count) {
        return DR_OK;
    }
    run->is_commit_put_off = archives_to_bucket(run);
    if (run->is_commit_put_off) {
        return dr_fail(err, DR_BUSY, "some rows of the batch are in use");
    }
    return dr_step_note_partial(run, DR_REMOTE_PATIENTLY, err);
}

/* Has the store erase the batch. If the commit was put off, tells the bucket that the frame is
 * partial, and erases again. */
static enum dr_code erase_secured(struct dr_step_run *run, struct dr_tally *tally,
                                  struct dr_err *err)
{
    struct dr_store *store = run->env->session.store;
    struct dr_range range = run->spec.range;
    const struct dr_commit_hooks hooks = {.before_partial_commit = before_partial_commit,
                                          .arg = run};
    const bool needs_hooks = run->spec.with_archive && range.mask == nullptr;
    range.hooks = needs_hooks ? &hooks : nullptr;
    run->is_commit_put_off = false;
    enum dr_code rc = dr_store_erase(store, &range, run->env->batch, tally, err);
    if (!run->is_commit_put_off) {
        return rc;
    }
    dr_err_clear(err);
    dr_ahead_join(run);
    DR_TRY(dr_step_note_partial(run, DR_REMOTE_PATIENTLY, err));
    DR_TRY(run->env->still_mine(run->env->arg, err));
    return dr_store_erase(store, &run->spec.range, run->env->batch, tally, err);
}

/* Archives and erases the batch that was read. A failure may raise the checkpoint's count too. */
static enum dr_code erase_items(struct dr_step_run *run, struct dr_step_report *report,
                                struct dr_err *err)
{
    struct dr_tally tally = {};
    enum dr_code rc = secure_batch(run, err);
    const bool is_secured = rc == DR_OK;
    if (is_secured) {
        rc = erase_secured(run, &tally, err);
    }
    dr_ahead_join(run);
    dr_step_note_undone(run, &tally);
    if (is_secured && rc != DR_OK) {
        dr_step_count_failed(run, rc, &tally);
    }
    DR_TRY(rc);
    note_erased(run, &tally, report);
    return DR_OK;
}

static enum dr_code move_items(struct dr_step_run *run, struct dr_step_report *report,
                               struct dr_err *err)
{
    struct dr_tally tally = {};
    DR_TRY(dr_move_batch(run, &tally, err));
    note_erased(run, &tally, report);
    return DR_OK;
}

/* ---- taking a batch ---- */

/* The store has deleted the batch, and waits to commit. The next take may begin meanwhile. */
static enum dr_code secure_taken(void *arg, struct dr_err *err)
{
    dr_relay_pass_on(arg);
    return secure_batch(arg, err);
}

/* A take cannot stop at bytes_max; it could only give up. So it gets the items that fill three
 * quarters of that, by the size of the last batch's items, and none while that size is unknown. */
static struct dr_budget budget_for_take(const struct dr_step_run *run,
                                        const struct dr_budget *budget)
{
    struct dr_budget own = *budget;
    if (!budget->with_values) {
        return own;
    }
    uint64_t fitting = 0;
    if (run->item_bytes > 0) {
        fitting = budget->bytes_max / run->item_bytes / 4 * 3;
    }
    if (fitting < own.items_max) {
        own.items_max = fitting;
    }
    own.is_last = dr_relay_is_last(run, &own, 0);
    return own;
}

/* Reads and erases in one transaction, where the store can, and counts the items in the checkpoint
 * and the report. The store is asked even if no item fits, because MongoDB checks the health of the
 * shards then. */
static enum dr_code take_items(struct dr_step_run *run, const struct dr_budget *budget,
                               struct dr_step_report *report, bool *is_taken_out,
                               struct dr_err *err)
{
    struct dr_batch *b = run->env->batch;
    const struct dr_budget own = budget_for_take(run, budget);
    struct dr_take take = {.budget = &own,
                           .from = &run->cursor,
                           .before_commit = secure_taken,
                           .await_outcome = await_outcome,
                           .arg = run,
                           .batch = b};
    run->take = &take;
    enum dr_code rc = dr_relay_take(run, &take, err);
    run->take = nullptr;
    if (rc == DR_UNKNOWN && !run->spec.with_archive) {
        const uint64_t absent = count_absent(run);
        if (absent == b->count) { /* the commit went through */
            run->lease->checkpoint.done += take.count;
        }
    }
    *is_taken_out = rc == DR_OK && take.count > 0;
    if (*is_taken_out) {
        note_erased(run, &(struct dr_tally){.erased = take.count}, report);
        report->read = b->looked > take.count ? b->looked : take.count;
        report->bytes = b->bytes;
        report->is_full = take.is_full && own.items_max == budget->items_max;
    }
    return rc;
}

/* ---- one batch ---- */

/* Moves the cursor past the batch, in the run and in the checkpoint, and goes on to the next slice
 * or pass. After the last pass it sets report->is_done and seals the archive. Fails if items are
 * left that no further pass will erase. */
static enum dr_code advance(struct dr_step_run *run, struct dr_step_report *report,
                            struct dr_err *err)
{
    const struct dr_range *range = &run->spec.range;
    struct dr_batch *b = run->env->batch;
    if (b->count > 0) {
        run->item_bytes = b->bytes / b->count + 1;
    }
    run->cursor = b->after;
    if (b->is_end) {
        run->cursor.len = 0;
        b->is_end = dr_step_leave_slice(run); /* only the last slice ends the pass */
    }
    dr_step_note_cursor(run, false);
    if (b->is_layered) {
        dr_passes_note_layers(&run->passes);
    }
    const bool is_idle = run->passes.erased == 0 && run->passes.is_whole;
    enum dr_code rc =
        dr_passes_advance(&run->passes, range, b->is_end, &run->lease->checkpoint, report, err);
    if (run->move != nullptr && (b->is_end || report->is_done)) {
        rc = dr_move_judge_pass(run, rc, is_idle || report->is_done, err);
        if (rc != DR_OK) {
            report->is_done = false;
        }
    }
    if (report->is_done) {
        if (run->spec.with_archive) {
            dr_survivors_count_gone(run);
            dr_step_seal(run);
        }
        dr_proof_end(run);
    }
    return rc;
}

/* Erases the batch that the scan has read: with its attached items, as a move, or by itself.
 * `is_sent`: it was read ahead, and is on its way to the bucket. */
static enum dr_code erase_scanned(struct dr_step_run *run, const struct dr_budget *budget,
                                  bool is_sent, struct dr_step_report *report, struct dr_err *err)
{
    const struct dr_batch *b = run->env->batch;
    bool is_taken = false;
    DR_TRY(dr_step_erase_groups(run, budget, report, &is_taken, err));
    if (is_taken || b->count == 0) {
        return DR_OK;
    }
    if (run->move != nullptr) {
        return move_items(run, report, err);
    }
    if (archives_to_bucket(run)) {
        DR_TRY(dr_ahead_secure(run, budget, is_sent, err));
    }
    if (b->count == 0) {
        return DR_OK;
    }
    return erase_items(run, report, err);
}

/* Fills the environment's batch. Attached items count against the budget too, so fewer of their
 * owners are read. */
static enum dr_code scan_batch(struct dr_step_run *run, const struct dr_budget *budget,
                               struct dr_err *err)
{
    struct dr_budget owners = *budget;
    if (run->group_items > 0) {
        const uint64_t groups = budget->items_max / run->group_items;
        owners.items_max = groups > 0 ? groups : 1;
    }
    return dr_store_scan(run->env->session.store, &run->spec.range, &owners, &run->cursor,
                         run->env->batch, err);
}

/* An item was found, but the budget allows none. DR_BRAKED, unless the step may end without it. */
static enum dr_code stop_at_limit(const struct dr_step_run *run, struct dr_step_report *report,
                                  struct dr_err *err)
{
    if (run->spec.range.is_live && dr_passes_is_cleared(&run->passes)) {
        report->is_done = true; /* late items do not need a higher limit */
        return DR_OK;
    }
    return dr_fail(err, DR_BRAKED, "%s on %s: items are left, but none may be deleted now",
                   run->spec.range.collection, run->spec.range.node);
}

/* A budget of 0 items only looks whether any are left. */
static enum dr_code batch_erase(struct dr_step_run *run, const struct dr_budget *budget,
                                struct dr_step_report *report, struct dr_err *err)
{
    const struct dr_batch *b = run->env->batch;
    const bool only_looks = budget->items_max == 0;
    struct dr_budget own = *budget;
    own.items_max = only_looks ? 1 : budget->items_max;
    own.with_values = run->spec.with_archive || run->spec.range.mask != nullptr;
    if (run->has_open_frame) {
        DR_TRY(dr_step_resolve_open_frames(run, err));
    }
    own.is_last = dr_relay_is_last(run, &own, 0);
    DR_TRY(dr_step_enter_slice(run, err));

    /* A take would hold its locks while the history table or the bucket is written. */
    if (!only_looks && run->move == nullptr && !archives_to_bucket(run)) {
        bool is_taken = false;
        DR_TRY(take_items(run, &own, report, &is_taken, err));
        if (is_taken) {
            return advance(run, report, err);
        }
    }

    DR_TRY(
        dr_layout_check(run->env->layout, run->env->session.store, &run->spec.range, false, err));
    const bool is_sent = dr_ahead_take(run, budget, report);
    if (!is_sent) {
        DR_TRY(scan_batch(run, &own, err));
    }
    DR_TRY(dr_fault_pass("erase.read", err));
    if (only_looks && b->count > 0) {
        return stop_at_limit(run, report, err);
    }
    report->read = b->looked > b->count ? b->looked : b->count;
    report->bytes = b->bytes;
    DR_TRY(erase_scanned(run, &own, is_sent, report, err));
    return advance(run, report, err);
}

const struct step_ops dr_step_ops_erase = {
    .name = "erase", .begin = begin_erase, .batch = batch_erase};
