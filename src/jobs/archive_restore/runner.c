/* SPDX-License-Identifier: Apache-2.0 */
/* Runs the step of one node: the undo of the source's erase steps on that node, newest first, on
 * copies of their leases and with the job's choice. Worker threads. */
#include "jobs/archive_restore/restore_private.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/fault.h"
#include "base/hash.h"
#include "engine/archive_registry/certificate.h"
#include "engine/encryption/encryption.h"
#include "engine/expiry/erasures.h"
#include "engine/step/step.h"

constexpr int RESTARTS_MAX = 8;
constexpr int64_t SKIPPING_MS_MAX = 200;
constexpr size_t WHEN_BYTES = 40;
constexpr int RECOUNT_ITEMS_MAX = 1000;
constexpr size_t RECOUNT_BYTES_MAX = 4 * 1024 * 1024;
constexpr int64_t RECOUNT_MS_MAX = 500;

struct counts {
    uint64_t restored, conflicts, misfits, damaged;
};

/* The cursor. Zeroed, it is the start. */
struct position {
    uint64_t epoch; /* changes when what is restored may be lost, or the frames may have moved */
    uint64_t restarts;
    uint64_t steps_done;
    uint64_t frames_done; /* of the next step, */
    struct counts counts; /* and what became of their items */
};

struct restorer {
    const struct dr_context *context;
    /* Kept between leases, because selecting may read the whole archive. */
    int64_t op_id;
    struct dr_request *request;
    char *source_request;
    struct restore_selection selection;
    /* The lease. */
    const struct dr_step_env *env;
    struct dr_lease *lease;
    json_t *command;
    struct position at;
    /* The source's step. */
    struct dr_lease source_lease;
    struct dr_step_env source_env;
    struct dr_step_run *run;
};

static enum dr_code open_runner(const struct dr_context *context, struct dr_store *store,
                                void **impl_out, struct dr_err *err)
{
    if (store == nullptr || context == nullptr || context->queue == nullptr) {
        return dr_fail(err, DR_INPUT, "a restore needs a database and the data folder");
    }
    struct restorer *x = dr_calloc(1, sizeof *x);
    x->context = context;
    *impl_out = x;
    return DR_OK;
}

static void end_source_step(struct restorer *x)
{
    dr_step_end(x->run);
    x->run = nullptr;
    x->source_env.session.store = nullptr; /* it is borrowed */
    dr_session_close(&x->source_env.session);
    dr_lease_fini(&x->source_lease);
}

static void end_step(void *impl)
{
    struct restorer *x = impl;
    end_source_step(x);
    json_decref(x->command);
    x->command = nullptr;
    x->lease = nullptr;
}

static void forget_selection(struct restorer *x)
{
    restore_selection_fini(&x->selection);
    dr_request_destroy(x->request);
    dr_free(x->source_request);
    x->request = nullptr;
    x->source_request = nullptr;
    x->op_id = 0;
}

static void close_runner(void *impl)
{
    end_step(impl);
    forget_selection(impl);
    dr_free(impl);
}

/* ---- beginning and end ---- */

static enum dr_code load_selection(struct restorer *x, struct dr_err *err)
{
    struct dr_queue *q = x->context->queue;
    const char *text = nullptr;
    DR_AUTO(json) json_t *job = nullptr;
    forget_selection(x);
    DR_TRY(x->env->request(x->env->arg, &text, err));
    DR_TRY(dr_json_parse_upto("job", text, strlen(text), strlen(text), &job, err));
    DR_TRY(dr_request_parse(job, "job", &x->request, err));
    DR_TRY(restore_open(q, x->request, &x->selection, err));
    DR_TRY(restore_select(q, x->request, &x->selection, err));
    DR_TRY(dr_encryption_request(q, x->request->source_op, &x->source_request, err));
    json_decref(x->selection.choice.counts);
    x->selection.choice.counts = nullptr;
    x->op_id = x->lease->op_id;
    return DR_OK;
}

static enum dr_code check_source(struct restorer *x, struct dr_err *err)
{
    struct dr_op *source = &x->selection.source;
    DR_TRY(dr_queue_op(x->context->queue, source->id, source, err));
    DR_TRY(restore_check_archive(source, err));
    if (source->items_done != dr_json_get_count(x->command, "erased")) {
        return dr_fail(err, DR_CONFLICT,
                       "operation %" PRId64 " has gone on since this restore was planned; stop the "
                       "restore and run it again",
                       source->id);
    }
    return DR_OK;
}

/* Does nothing unless the source is a part of an erasure. */
static enum dr_code amend_erasure(struct restorer *x, json_t *entry, bool is_done,
                                  struct dr_err *err)
{
    struct dr_queue *q = x->context->queue;
    const bool is_copy = x->selection.choice.aim.is_copy;
    int64_t erasure = 0;
    DR_TRY(dr_erasure_keeps(q, &x->selection.source, &erasure, err));
    if (erasure == 0) {
        return DR_OK;
    }
    DR_TRY(is_copy ? DR_OK : dr_queue_judge_erasure(q, erasure, false, err));
    DR_TRY(dr_certificate_amend(q, erasure, entry, is_copy, err));
    return is_done && !is_copy && x->lease->checkpoint.done > 0
               ? restore_release_people(q, x->op_id, x->request, &x->selection, err)
               : DR_OK;
}

/* Called before the first write too, so that no crash leaves a certificate that claims too much. */
static enum dr_code amend(struct restorer *x, bool is_done, struct dr_err *err)
{
    char when[WHEN_BYTES];
    char note[DR_REASON_BYTES];
    const int64_t source = x->selection.source.id;
    const bool is_copy = x->selection.choice.aim.is_copy;
    DR_AUTO(json)
    json_t *entry = json_pack(
        "{s:I, s:s, s:s, s:s, s:o}", "operation", (json_int_t)x->op_id, "at",
        dr_wall_text(dr_wall_now(), when, sizeof when), "to", is_copy ? "a copy" : "their tables",
        "selected", dr_json_get_text(x->command, "rows"), "restored",
        is_done ? json_integer((json_int_t)x->lease->checkpoint.done) : json_null());
    DR_TRY(entry == nullptr ? dr_fail_text(err)
                            : dr_certificate_amend(x->env->queue, source, entry, is_copy, err));
    DR_TRY(amend_erasure(x, entry, is_done, err));
    DR_TRY(dr_registry_record_certificate(x->context->queue, &x->selection.source, err));
    (void)snprintf(note, sizeof note, "operation %" PRId64 " %s from this archive: %.400s",
                   x->op_id, is_copy ? "copies" : "restores", dr_json_get_text(x->command, "rows"));
    dr_fault_point("restore.amended");
    return !is_done ? dr_queue_note(x->context->queue, source, DR_NOTE_PLAIN, note, err) : DR_OK;
}

/* Starts again if the node may have lost what was restored. */
static enum dr_code check_epoch(struct restorer *x, struct dr_err *err)
{
    const struct dr_op *source = &x->selection.source;
    const uint64_t rolled_back =
        2 * source->items_undone + (source->desired_state == DR_DESIRED_ROLLBACK);
    struct dr_checkpoint *m = &x->lease->checkpoint;
    struct dr_store_identity now;
    DR_TRY(dr_store_identify(x->env->session.store, x->lease->node, &now, err));
    const uint64_t epoch = dr_fnv1a(dr_fnv1a(DR_FNV_START, now.history, strlen(now.history)),
                                    &rolled_back, sizeof rolled_back);
    if (epoch == x->at.epoch) {
        return DR_OK;
    }
    if (x->at.restarts > RESTARTS_MAX) {
        return dr_fail(err, DR_CONFLICT,
                       "node %s was restarted or replaced %d times during this restore; stop it, "
                       "and run it again when the node is stable",
                       x->lease->node, RESTARTS_MAX + 1);
    }
    x->env->undo->is_repeat_possible |= x->at.restarts > 0;
    x->at = (struct position){.epoch = epoch, .restarts = x->at.restarts + 1};
    m->done = m->conflicts = m->misfits = m->damaged = 0;
    return DR_OK;
}

/* Reads the position and the selection, and aims env->undo at the latter. */
static enum dr_code open_step(struct restorer *x, const void *cursor, size_t cursor_bytes,
                              struct dr_err *err)
{
    const struct dr_lease *l = x->lease;
    struct dr_undo *undo = x->env->undo;
    x->at = (struct position){};
    if (cursor_bytes == sizeof x->at) {
        memcpy(&x->at, cursor, sizeof x->at);
    }
    DR_TRY(dr_json_parse("step", l->query, strlen(l->query), &x->command, err));
    if (x->op_id != l->op_id || l->tries > 0) {
        DR_TRY(load_selection(x, err));
    }
    DR_TRY(check_source(x, err));
    const json_t *aim = json_object_get(x->command, RESTORE_RUNNER);
    x->selection.choice.aim = (struct dr_aim){.is_copy = dr_json_get_flag(aim, "copy"),
                                              .node = dr_json_get_text(aim, "node"),
                                              .schema = dr_json_get_text(aim, "schema"),
                                              .table = dr_json_get_text(aim, "table")};
    undo->choice = &x->selection.choice;
    undo->restore.fit = restore_fit(x->request);
    undo->is_repeat_possible |= l->token > 1;
    return DR_OK;
}

static enum dr_code begin_step(struct restorer *x, const struct dr_cursor *cursor,
                               struct dr_err *err)
{
    DR_TRY(open_step(x, cursor->data, cursor->len, err));
    DR_TRY(amend(x, false, err));
    return check_epoch(x, err);
}

/* ---- the source's steps ---- */

static enum dr_code give_request(void *arg, const char **text_out, struct dr_err *err)
{
    *text_out = ((const struct restorer *)arg)->source_request;
    return DR_OK;
}

static enum dr_code still_mine(void *arg, struct dr_err *err)
{
    const struct dr_step_env *env = ((const struct restorer *)arg)->env;
    return env->still_mine(env->arg, err);
}

static enum dr_code copy_lease(struct restorer *x, int64_t step_id, struct dr_err *err)
{
    struct dr_lease *l = &x->source_lease;
    DR_TRY(dr_encryption_peek_undo(x->context->queue, &x->selection.source, step_id - 1, l, err));
    if (l->step_id != step_id) {
        return dr_fail(err, DR_CONFLICT, "step %" PRId64 " is no longer in the queue", step_id);
    }
    dr_free(l->store_url);
    l->store_url = dr_strdup(x->lease->store_url);
    l->has_new_url = true;
    l->checkpoint.undo_position = x->at.frames_done;
    l->checkpoint.undone = x->at.counts.restored;
    l->checkpoint.conflicts = x->at.counts.conflicts;
    l->checkpoint.misfits = x->at.counts.misfits;
    l->checkpoint.damaged = x->at.counts.damaged;
    return DR_OK;
}

static enum dr_code begin_source_step(struct restorer *x, int64_t step_id, struct dr_err *err)
{
    struct dr_step_env *env = &x->source_env;
    struct dr_session *s = &env->session;
    DR_TRY(copy_lease(x, step_id, err));
    *env = (struct dr_step_env){.session.store = x->env->session.store,
                                .layout = x->env->layout,
                                .batch = x->env->batch,
                                .data_dir = x->env->data_dir,
                                .queue = x->env->queue,
                                .archive =
                                    dr_registry_location(x->context->queue, &x->selection.source),
                                .undo = x->env->undo,
                                .request = give_request,
                                .still_mine = still_mine,
                                .arg = x};
    env->archive.step_id = env->undo->step_id = step_id;
    s->runner = dr_runner_find(x->lease->store_url, x->source_lease.query);
    if (s->runner != nullptr) {
        DR_TRY(s->runner->open(x->context, s->store, &s->impl, err));
    }
    return dr_step_begin(env, &x->source_lease, &x->run, err);
}

/* Moves on to the next step of this node, and returns its id; 0 after the last. */
static int64_t find_source_step(struct restorer *x)
{
    const struct restore_selection *s = &x->selection;
    for (; x->at.steps_done < s->choice.step_count; x->at.steps_done++) {
        const size_t i = s->choice.step_count - 1 - x->at.steps_done;
        if (s->choice.aim.node != nullptr || strcmp(s->step[i].node, x->lease->node) == 0) {
            return s->choice.step[i];
        }
    }
    return 0;
}

static uint64_t sum_of(const struct counts *c)
{
    return c->restored + c->conflicts + c->misfits + c->damaged;
}

static void note_progress(struct restorer *x, struct dr_step_report *report)
{
    const struct dr_checkpoint *from = &x->source_lease.checkpoint;
    const struct counts before = x->at.counts;
    const struct counts now = {from->undone, from->conflicts, from->misfits, from->damaged};
    struct dr_checkpoint *m = &x->lease->checkpoint;
    m->done = m->done + now.restored - before.restored;
    m->conflicts += now.conflicts - before.conflicts;
    m->misfits += now.misfits - before.misfits;
    m->damaged += now.damaged - before.damaged;
    report->read += sum_of(&now) > sum_of(&before) ? sum_of(&now) - sum_of(&before) : 0;
    x->at.counts = now;
    x->at.frames_done = from->undo_position;
}

/* A step that was repeated cannot tell its own writes from what was there before. */
static enum dr_code note_present(const struct restorer *x, struct dr_err *err)
{
    char note[DR_REASON_BYTES];
    const uint64_t done = x->lease->checkpoint.done, written = x->env->undo->written;
    if (x->env->undo->is_repeat_possible || written >= done) {
        return DR_OK;
    }
    (void)snprintf(note, sizeof note,
                   "there already, and not written again: %" PRIu64 " of %" PRIu64, done - written,
                   done);
    return dr_queue_note(x->context->queue, x->op_id, DR_NOTE_WARNING, note, err);
}

/* Runs one batch of the source's step, and moves the position and the lease's counts past it. */
static enum dr_code run_source_batch(struct restorer *x, int64_t step_id,
                                     const struct dr_budget *budget, struct dr_step_report *report,
                                     struct dr_err *err)
{
    struct dr_step_report frame = {};
    if (x->run == nullptr) {
        DR_TRY(begin_source_step(x, step_id, err));
    }
    DR_TRY(dr_step_batch(x->run, budget, &frame, err));
    if (frame.note_code == DR_NOTE_WARNING && !x->env->undo->is_recount) {
        DR_TRY(dr_queue_note(x->context->queue, x->op_id, frame.note_code, frame.note, err));
    }
    note_progress(x, report);
    if (frame.is_done) {
        end_source_step(x);
        x->at.steps_done++;
        x->at.frames_done = 0;
        x->at.counts = (struct counts){};
    }
    return DR_OK;
}

static enum dr_code advance(struct restorer *x, const struct dr_budget *budget,
                            struct dr_step_report *report, struct dr_err *err)
{
    const int64_t step_id = find_source_step(x);
    if (step_id != 0) {
        return run_source_batch(x, step_id, budget, report, err);
    }
    DR_TRY(check_epoch(x, err)); /* may move the position back to the start */
    report->is_done = find_source_step(x) == 0;
    if (!report->is_done) {
        return DR_OK;
    }
    DR_TRY(note_present(x, err));
    return amend(x, true, err);
}

/* A batch is one frame with chosen items, and the frames without any before it. The mark is saved
 * with the cursor, so it must not move when the batch fails. */
static enum dr_code run_batch(void *impl, const struct dr_step_env *env, struct dr_lease *lease,
                              const struct dr_budget *budget, struct dr_cursor *cursor,
                              struct dr_step_report *report, struct dr_err *err)
{
    struct restorer *x = impl;
    const struct dr_checkpoint saved = lease->checkpoint;
    enum dr_code rc = DR_OK;
    if (x->lease == nullptr) {
        x->env = env;
        x->lease = lease;
        rc = begin_step(x, cursor, err);
    }
    const dr_mono_ms until = dr_mono_now() + SKIPPING_MS_MAX;
    while (rc == DR_OK && !report->is_done && report->read == 0 && dr_mono_now() < until) {
        rc = advance(x, budget, report, err);
    }
    if (rc != DR_OK) {
        lease->checkpoint = saved;
        return rc;
    }
    report->is_restore = true;
    cursor->len = sizeof x->at;
    memcpy(cursor->data, &x->at, sizeof x->at);
    if (report->is_done) {
        forget_selection(x);
    }
    return DR_OK;
}

/* ---- after a crash ---- */

/* Tries the batches after the cursor, up to the first that would write an item. */
static enum dr_code try_next_batches(struct restorer *x, struct dr_err *err)
{
    const struct dr_budget budget = {
        .items_max = RECOUNT_ITEMS_MAX, .bytes_max = RECOUNT_BYTES_MAX, .ms_max = RECOUNT_MS_MAX};
    struct dr_step_report ignored = {};
    const struct dr_checkpoint *saved = &x->lease->checkpoint;
    DR_TRY(open_step(x, saved->cursor, saved->cursor_len, err));
    int64_t step_id = find_source_step(x);
    while (step_id != 0 && x->env->undo->written == 0) {
        DR_TRY(run_source_batch(x, step_id, &budget, &ignored, err));
        step_id = find_source_step(x);
    }
    return DR_OK;
}

/* Adds the chosen items after the cursor that are in the store to lease->checkpoint.done. If the
 * source has a cold tier, it also records them as back, so that they leave the files. */
static enum dr_code recount(void *impl, const struct dr_step_env *env, struct dr_lease *lease,
                            struct dr_err *err)
{
    struct restorer *x = impl;
    const uint64_t saved = lease->checkpoint.done;
    x->env = env;
    x->lease = lease;
    env->undo->is_recount = true;
    const enum dr_code rc = try_next_batches(x, err);
    const uint64_t tried = lease->checkpoint.done - saved;
    const uint64_t missing = env->undo->written < tried ? env->undo->written : tried;
    lease->checkpoint.done -= missing;
    end_step(x);
    return rc;
}

const struct dr_runner restore_runner = {
    .obeys_legal_holds = true,
    .name = RESTORE_RUNNER,
    .open = open_runner,
    .close = close_runner,
    .batch = run_batch,
    .recount = recount,
    .end = end_step,
};
