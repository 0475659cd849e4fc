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

enum { OUTCOME_WAIT_MS_MAX = 10 * 60 * 1000 };

static enum dr_code begin_erase(struct dr_step_run *run, struct dr_err *err)
{
    struct dr_lease *l = run->lease;
    DR_TRY(dr_step_parse(run, err));
    if (run->spec.range.partition != NULL) {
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
        return run->writer != NULL ? DR_OK : dr_fail(err, DR_REFUSED, "an update needs an archive");
    }
    run->cursor.len = (uint32_t)l->checkpoint.cursor_len;
    if (l->checkpoint.cursor_len > 0) {
        memcpy(run->cursor.data, l->checkpoint.cursor, l->checkpoint.cursor_len);
    }
    dr_passes_init(&run->passes, &l->checkpoint,
                   run->spec.range.is_live && dr_step_is_key_store(run));
    run->passes.is_fixed = run->slices.count > 0;
    DR_TRY(dr_proof_begin(run, err));
    return dr_step_resume_slice(run, err);
}

/* An erase has failed. An archived batch is probed when the step begins again. Without
 * an archive its items would be unknown by then, so they are counted now. */
static uint64_t count_absent(struct dr_step_run *run)
{
    struct dr_err err;
    struct dr_tally seen = {0};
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
    bool is_waiting = env->wait != NULL;
    while (is_waiting) {
        struct dr_err why = {0};
        enum dr_code rc = dr_store_confirm(env->session.store, &why);
        is_waiting = rc != DR_OK && dr_code_retry(rc) != DR_RETRY_NEVER && dr_mono_now() < until &&
                     env->wait(env->arg, why.msg);
    }
}

static bool is_remote(const struct dr_step_run *run)
{
    return run->spec.with_archive && dr_remote_is_repository(&run->env->archive.repository);
}

/* Generated keys need not have been there, so their absence says nothing. */
static bool has_generated_keys(const struct dr_step_run *run)
{
    return run->spec.range.access == DR_BY_KEYS &&
           (dr_store_can(run->env->session.store) & DR_CAN_KEY_LIST) != 0;
}

void dr_step_count_failed(struct dr_step_run *run, enum dr_code rc, const struct dr_tally *tally)
{
    if (tally->is_undone || rc == DR_STALE) {
        return;
    }
    const bool is_given_back = rc == DR_LOST || rc == DR_STOPPED;
    if (run->spec.with_archive) {
        /* A retry begins with this probe, but a blocked step may never begin again. */
        if (dr_code_retry(rc) == DR_RETRY_NEVER && !is_given_back) {
            dr_ahead_end(run);
            dr_step_keep_notes(run, DR_REMOTE_BRIEFLY);
            if (dr_step_resolve_open_frames(run, &(struct dr_err){0}) == DR_OK) {
                dr_step_keep_notes(run, DR_REMOTE_PATIENTLY);
            }
        }
        return;
    }
    uint64_t gone = rc == DR_UNKNOWN ? 0 : tally->erased; /* a failover may undo those */
    if (!has_generated_keys(run) && !is_given_back && rc != DR_UNREACHABLE) {
        if (rc == DR_UNKNOWN) {
            await_outcome(run);
        }
        const uint64_t absent = count_absent(run);
        gone = absent > tally->absent + gone ? absent - tally->absent : gone;
    }
    run->lease->checkpoint.done += gone;
}

/* Everything that must be done before the batch is lost to the store. A bucket has it already. */
static enum dr_code secure_batch(void *arg, struct dr_err *err)
{
    struct dr_step_run *run = arg;
    if (run->spec.with_archive && !is_remote(run)) {
        DR_TRY(dr_step_archive_batch(run, run->env->batch, err));
    }
    DR_TRY(run->env->still_mine(run->env->arg, err));
    return dr_fault_pass("erase.before", err);
}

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

/* No lock waits for a bucket: the store rolls back, and erase_secured tries again. */
static enum dr_code allow_partial(void *arg, struct dr_err *err)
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
    run->is_commit_put_off = is_remote(run);
    return is_remote(run) ? dr_fail(err, DR_BUSY, "some rows of the batch are in use")
                          : dr_step_note_partial(run, DR_REMOTE_PATIENTLY, err);
}

static enum dr_code erase_secured(struct dr_step_run *run, struct dr_tally *tally,
                                  struct dr_err *err)
{
    struct dr_store *store = run->env->session.store;
    struct dr_range range = run->spec.range;
    const struct dr_commit_hooks hooks = {.before_partial_commit = allow_partial, .arg = run};
    range.hooks = run->spec.with_archive && range.mask == NULL ? &hooks : NULL;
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

static enum dr_code erase_items(struct dr_step_run *run, struct dr_step_report *report,
                                struct dr_err *err)
{
    struct dr_tally tally = {0};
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
    struct dr_tally tally = {0};
    DR_TRY(dr_move_batch(run, &tally, err));
    note_erased(run, &tally, report);
    return DR_OK;
}

static enum dr_code secure_taken(void *arg, struct dr_err *err)
{
    dr_relay_pass_on(arg);
    return secure_batch(arg, err);
}

/* Reads and erases in one transaction, where the store can. It is asked even if nothing fits,
 * because MongoDB checks the health of the shards then. */
static enum dr_code take_items(struct dr_step_run *run, const struct dr_budget *budget,
                               struct dr_step_report *report, bool *is_taken_out,
                               struct dr_err *err)
{
    struct dr_batch *b = run->env->batch;
    struct dr_budget own = *budget;
    if (budget->with_values) { /* a take cannot stop at bytes_max; it could only give up */
        const uint64_t fit = run->item_bytes == 0 ? 0 : budget->bytes_max / run->item_bytes / 4 * 3;
        own.items_max = fit < own.items_max ? fit : own.items_max;
        own.is_last = dr_relay_is_last(run, &own, 0);
    }
    struct dr_take take = {.budget = &own,
                           .from = &run->cursor,
                           .before_commit = secure_taken,
                           .await_outcome = await_outcome,
                           .arg = run,
                           .batch = b};
    run->take = &take;
    enum dr_code rc = dr_relay_take(run, &take, err);
    run->take = NULL;
    if (rc == DR_UNKNOWN && !run->spec.with_archive && count_absent(run) == b->count) {
        run->lease->checkpoint.done += take.count;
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

static enum dr_code advance(struct dr_step_run *run, struct dr_step_report *report,
                            struct dr_err *err)
{
    const struct dr_range *range = &run->spec.range;
    struct dr_batch *b = run->env->batch;
    run->item_bytes = b->count > 0 ? b->bytes / b->count + 1 : run->item_bytes;
    run->cursor = b->after;
    if (b->is_end) {
        run->cursor.len = 0;
        b->is_end = dr_step_leave_slice(run);
    }
    dr_step_note_cursor(run, false);
    if (b->is_layered) {
        dr_passes_note_layers(&run->passes);
    }
    const bool is_idle = run->passes.erased == 0 && run->passes.is_whole;
    enum dr_code rc =
        dr_passes_advance(&run->passes, range, b->is_end, &run->lease->checkpoint, report, err);
    if (run->move != NULL && (b->is_end || report->is_done)) {
        rc = dr_move_judge_pass(run, rc, is_idle || report->is_done, err);
        report->is_done = report->is_done && rc == DR_OK;
    }
    if (report->is_done && run->spec.with_archive) {
        dr_survivors_count_gone(run);
        dr_step_seal(run);
    }
    if (report->is_done) {
        dr_proof_end(run);
    }
    return rc;
}

/* Erases the batch that the scan has read. */
static enum dr_code erase_scanned(struct dr_step_run *run, const struct dr_budget *budget,
                                  bool is_sent, struct dr_step_report *report, struct dr_err *err)
{
    const struct dr_batch *b = run->env->batch;
    bool is_taken = false;
    DR_TRY(dr_step_erase_groups(run, budget, report, &is_taken, err));
    if (is_taken || b->count == 0) {
        return DR_OK;
    }
    if (run->move != NULL) {
        return move_items(run, report, err);
    }
    if (is_remote(run)) {
        DR_TRY(dr_ahead_secure(run, budget, is_sent, err));
    }
    return b->count > 0 ? erase_items(run, report, err) : DR_OK;
}

static enum dr_code batch_erase(struct dr_step_run *run, const struct dr_budget *budget,
                                struct dr_step_report *report, struct dr_err *err)
{
    struct dr_batch *b = run->env->batch;
    struct dr_budget own = *budget;
    bool is_look = budget->items_max == 0;
    own.items_max = is_look ? 1 : budget->items_max;
    own.with_values = run->spec.with_archive || run->spec.range.mask != NULL;
    if (run->has_open_frame) {
        DR_TRY(dr_step_resolve_open_frames(run, err));
    }
    own.is_last = dr_relay_is_last(run, &own, 0);
    bool is_taken = false;
    DR_TRY(dr_step_enter_slice(run, err));
    /* A take would hold its locks while the history table or the bucket is written. */
    if (!is_look && run->move == NULL && !is_remote(run)) {
        DR_TRY(take_items(run, &own, report, &is_taken, err));
    }
    if (is_taken) {
        return advance(run, report, err);
    }
    DR_TRY(
        dr_layout_check(run->env->layout, run->env->session.store, &run->spec.range, false, err));
    const bool is_sent = dr_ahead_take(run, budget, report);
    if (!is_sent) {
        struct dr_budget owners = own;
        if (run->group_items > 0) {
            owners.items_max =
                own.items_max > run->group_items ? own.items_max / run->group_items : 1;
        }
        DR_TRY(dr_store_scan(run->env->session.store, &run->spec.range, &owners, &run->cursor, b,
                             err));
    }
    DR_TRY(dr_fault_pass("erase.read", err));
    if (is_look && b->count > 0) {
        if (run->spec.range.is_live && dr_passes_is_cleared(&run->passes)) {
            report->is_done = true; /* late items do not need a higher limit */
            return DR_OK;
        }
        return dr_fail(err, DR_BRAKED, "%s on %s: items are left, but none may be deleted now",
                       run->spec.range.collection, run->spec.range.node);
    }
    report->read = b->looked > b->count ? b->looked : b->count;
    report->bytes = b->bytes;
    DR_TRY(erase_scanned(run, &own, is_sent, report, err));
    return advance(run, report, err);
}

const struct step_ops dr_step_ops_erase = {
    .name = "erase", .begin = begin_erase, .batch = batch_erase};
