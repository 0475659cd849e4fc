/* SPDX-License-Identifier: Apache-2.0 */
/* Verifies a range; runs a command. */
#include <inttypes.h>
#include <string.h>

#include "engine/plan/tier.h"
#include "engine/step/reclaim_private.h"
#include "engine/step/step_private.h"
#include "engine/undo/later.h"

constexpr int CHECK_ITEMS = 10000;

static const char note_read_again[] = "verified by reading the keys again";
static const char note_acknowledged[] =
    "verified by the servers' acknowledgements, with no restart, failover or slot move since the "
    "plan; only a sample was read again, so keys written during the run may be left uncounted";
static const char note_all_deleted[] =
    "verified by the count of deleted rows, with no restart or failover meanwhile; a row that was "
    "written again under a deleted key is not counted";

static enum dr_code begin_verify(struct dr_step_run *run, struct dr_err *err)
{
    const struct dr_checkpoint *m = &run->lease->checkpoint;
    if (m->cursor_len > 0 && m->cursor_len <= DR_CURSOR_BYTES_MAX) {
        memcpy(run->cursor.data, m->cursor, m->cursor_len);
        run->cursor.len = (uint32_t)m->cursor_len;
    }
    DR_TRY(dr_step_parse(run, err));
    return dr_proof_check(run, err);
}

/* Adds the current slice's rows to run->passes.skipped, gives that sum, and goes on to the next
 * slice. The count is not saved, so a new holder begins with the first slice. */
static enum dr_code count_slice(struct dr_step_run *run, uint64_t *rows_out, bool *is_end_out,
                                struct dr_err *err)
{
    DR_TRY(dr_step_enter_slice(run, err));
    DR_TRY(dr_store_count(run->env->session.store, &run->spec.range, rows_out, err));
    *rows_out = run->passes.skipped += *rows_out;
    *is_end_out = dr_step_leave_slice(run);
    return DR_OK;
}

/* A key store can only count by reading, so it does that in batches, between which brakes and more
 * urgent work get their turn. The count is not saved, so the saved cursor stops at the first find.
 * Overwrites the batch, and sums up in run->passes.skipped. */
static enum dr_code count_some(struct dr_step_run *run, const struct dr_budget *budget,
                               uint64_t *rows_out, bool *is_end_out, struct dr_err *err)
{
    struct dr_store *store = run->env->session.store;
    struct dr_batch *b = run->env->batch;
    if (!dr_step_is_key_store(run)) {
        return count_slice(run, rows_out, is_end_out, err);
    }
    const struct dr_budget own = {.items_max = CHECK_ITEMS,
                                  .bytes_max = budget->bytes_max,
                                  .ms_max = budget->ms_max,
                                  .is_check = true,
                                  .is_in_doubt = budget->is_in_doubt};
    DR_TRY(dr_store_scan(store, &run->spec.range, &own, &run->cursor, b, err));
    run->cursor = b->after;
    run->passes.skipped += b->count;
    *rows_out = run->passes.skipped;
    *is_end_out = b->is_end;
    if (*rows_out == 0 || b->is_end) {
        dr_step_note_cursor(run, b->is_end);
    }
    return DR_OK;
}

/* The erase step has cleared the range (pass.c), so what is counted here came later. In a live
 * range that is the next run's work. Any other range must be empty: a later step relies on it. */
static enum dr_code batch_verify(struct dr_step_run *run, const struct dr_budget *budget,
                                 struct dr_step_report *report, struct dr_err *err)
{
    uint64_t rows = 0;
    bool is_end = true;
    DR_TRY(
        dr_layout_check(run->env->layout, run->env->session.store, &run->spec.range, false, err));
    if (!run->is_update && !run->is_proven) { /* updated rows may still match */
        DR_TRY(count_some(run, budget, &rows, &is_end, err));
    }
    if (!is_end) {
        return DR_OK;
    }
    if (run->spec.range.is_live) {
        report->late = rows;
    } else if (rows > 0) {
        return dr_fail(
            err, DR_CONFLICT,
            "%s on %s: %" PRIu64
            " items remain after the deletion; stop whatever is still writing them, delete "
            "them with a new operation, then retry this step",
            run->spec.range.collection, run->spec.range.node, rows);
    }
    DR_TRY(dr_step_note_held(run, err));
    if (dr_step_is_key_store(run)) {
        report->note = run->env->batch->is_proven ? note_acknowledged : note_read_again;
    } else if (run->is_proven) {
        report->note = note_all_deleted;
    }
    report->is_done = true;
    return DR_OK;
}

/* Look before undoing: what is gone need not be removed, and a node that does not answer is asked
 * again later, with nothing half done. What a later operation has done again stays done. */
static enum dr_code check_undo(const struct dr_step_run *run, bool *is_done, struct dr_err *err)
{
    const struct dr_lease *l = run->lease;
    DR_TRY(l->undo_round > 0 ? dr_later_has_rerun(run->env, l, is_done, err) : DR_OK);
    if (*is_done) {
        return DR_OK;
    }
    enum dr_code rc = dr_session_check(&run->env->session, l->node, l->rollback_query, true, err);
    *is_done = rc == DR_NOT_FOUND;
    if (*is_done) {
        dr_err_clear(err);
        return DR_OK;
    }
    if (rc != DR_OK) {
        dr_wrap(err, "the rollback command cannot be run now");
    }
    return rc;
}

static void list_difference(void *arg, const char *table, const struct dr_reject *reject)
{
    struct dr_step_run *run = arg;
    dr_undo_list(run->env->undo, 0, table, reject);
    run->lease->checkpoint.misfits++;
}

/* Runs the rollback command. What cannot be made as it was counts as a misfit, and does not hold
 * back the items. Replaces the step's listed lines and misfits, and drops the lines of other
 * rounds. */
static enum dr_code undo_command(struct dr_step_run *run, struct dr_err *err)
{
    struct dr_lease *l = run->lease;
    struct dr_undo *undo = run->env->undo;
    if (run->env->session.runner != nullptr || undo == nullptr) {
        return dr_session_command(&run->env->session, l->node, l->rollback_query, err);
    }
    const struct dr_recreate how = {
        .fit = undo->restore.fit, .differ = list_difference, .arg = run};
    l->checkpoint.misfits = 0;
    enum dr_code rc = dr_undo_resume(undo, 0, err);
    if (rc == DR_OK) {
        rc = dr_store_recreate(run->env->session.store, l->node, l->rollback_query, &how, err);
    }
    if (rc != DR_OK) {
        dr_undo_discard(undo);
        l->checkpoint.misfits = 0;
        return rc;
    }
    return dr_undo_save(undo, err);
}

/* Commands are made so that repeating one is harmless ("already so" counts as done). */
static enum dr_code batch_command(struct dr_step_run *run, const struct dr_budget *budget,
                                  struct dr_step_report *report, struct dr_err *err)
{
    struct dr_lease *l = run->lease;
    const struct dr_session *s = &run->env->session;
    bool is_undone = false;
    DR_TRY(run->env->still_mine(run->env->arg, err));
    if (dr_plan_is_reclaim_command(l->is_undo ? l->rollback_query : l->query)) {
        DR_TRY(dr_step_reclaim(run, err));
        report->is_done = true;
        return DR_OK;
    }
    if (!l->is_undo && dr_plan_is_tier_command(l->query)) {
        DR_TRY(dr_step_sync_tier(run, err));
        report->is_done = true;
        return DR_OK;
    }
    if (s->runner != nullptr && s->runner->begin != nullptr) {
        DR_TRY(s->runner->begin(s->impl, run->env->queue, l->op_id, err));
    }
    DR_TRY(l->is_undo ? check_undo(run, &is_undone, err) : dr_step_await_release(run, err));
    if (!is_undone) {
        DR_TRY(l->is_undo ? undo_command(run, err)
                          : dr_session_command(&run->env->session, l->node, l->query, err));
    }
    report->is_done = true;
    return DR_OK;
}

const struct step_ops dr_step_ops_verify = {
    .name = "verify", .begin = begin_verify, .batch = batch_verify};

const struct step_ops dr_step_ops_command = {.name = "command", .batch = batch_command};
