/* SPDX-License-Identifier: Apache-2.0 */
/* Chooses how a lease's step is done or undone, and runs the checks around each of its batches.
 * Runs on the step's thread. */
#include <inttypes.h>
#include <string.h>

#include "archive/writer/writer.h"
#include "base/bytes.h"
#include "base/json.h"
#include "base/json_scan.h"
#include "engine/operation/retired.h"
#include "engine/request/slices.h"
#include "engine/step/step_private.h"

constexpr size_t ARENA_BLOCK_BYTES = 16 * 1024;

static enum dr_code do_nothing(struct dr_step_run *run, const struct dr_budget *budget,
                               struct dr_step_report *report, struct dr_err *err)
{
    if (run->lease->kind == DR_STEP_COPY || run->lease->kind == DR_STEP_VERIFY) {
        run->lease->checkpoint.cursor_len = 0; /* if it runs again, it starts from the beginning */
    }
    report->is_done = true;
    return DR_OK;
}

static const struct step_ops ops_nothing = {.name = "nothing", .batch = do_nothing};

/* The undo of a step whose segment an import could not read. Lists its items as damaged, and counts
 * them so in the checkpoint. Drops the lines of other rounds. */
static enum dr_code report_loss(struct dr_step_run *run, const struct dr_budget *budget,
                                struct dr_step_report *report, struct dr_err *err)
{
    struct dr_checkpoint *m = &run->lease->checkpoint;
    const uint64_t items = m->done > 0 ? m->done : 1;
    DR_TRY(dr_undo_resume(run->env->undo, 0, err));
    dr_undo_list_damage(run->env->undo, 0, nullptr, items,
                        "the segment or its header was lost before the archive was imported");
    DR_TRY(dr_undo_save(run->env->undo, err));
    m->damaged = items;
    report->is_done = true;
    return DR_OK;
}

static const struct step_ops ops_lost = {.name = "lost", .batch = report_loss};

static bool is_batched_by_runner(const struct dr_lease *l)
{
    if (l->kind == DR_STEP_COPY) {
        return true;
    }
    const bool has_range = l->kind == DR_STEP_ERASE || l->kind == DR_STEP_VERIFY;
    return has_range && l->store_url != nullptr &&
           dr_runner_find(l->store_url, l->query) != nullptr;
}

/* A rollback command is {"do": "restore"}, {"do": "nothing"}, {"do": "lost"}, or text for the
 * store. */
static enum dr_code choose_undo(const struct dr_lease *l, const struct step_ops **out,
                                struct dr_err *err)
{
    struct dr_jr r;
    DR_AUTO(json) json_t *j = nullptr;
    const char *what = nullptr;
    if (l->rollback_query == nullptr) {
        return dr_fail(err, DR_REFUSED, "step %" PRId64 " has no rollback command", l->step_id);
    }
    /* Stores have commands in JSON as well; none of them has the key "do". */
    if (!dr_json_scan_has_key(l->rollback_query, "do")) {
        *out = is_batched_by_runner(l) ? &dr_step_ops_copy : &dr_step_ops_command;
        return DR_OK;
    }
    DR_TRY(dr_json_parse("rollback", l->rollback_query, strlen(l->rollback_query), &j, err));
    dr_jr_init(&r, j, "rollback", err);
    (void)dr_jr_string(&r, "do", true, &what);
    DR_TRY(dr_jr_finish(&r));
    if (strcmp(what, "restore") == 0) {
        *out = &dr_step_ops_restore;
    } else if (strcmp(what, "nothing") == 0) {
        *out = &ops_nothing;
    } else if (strcmp(what, "lost") == 0) {
        *out = &ops_lost;
    } else {
        return dr_fail(err, DR_INPUT, "rollback.do: \"%.32s\" is not known", what);
    }
    return DR_OK;
}

enum dr_code dr_step_parse(struct dr_step_run *run, struct dr_err *err)
{
    struct dr_range *range = &run->spec.range;
    DR_TRY(dr_erase_spec_parse(run->lease->query, run->arena, &run->spec, err));
    if (range->is_spec_of_request) {
        if (run->env->request == nullptr) {
            return dr_fail(err, DR_INTERNAL, "step %" PRId64 " needs its operation's request",
                           run->lease->step_id);
        }
        DR_TRY(run->env->request(run->env->arg, &range->spec, err));
        run->slices.request = range->spec;
        DR_TRY(dr_slices_count(range->spec, &run->slices.count, err));
    }
    return dr_step_prepare_mask(run, err);
}

static enum dr_code choose_ops(const struct dr_lease *l, const struct step_ops **out,
                               struct dr_err *err)
{
    if (l->is_undo) {
        return choose_undo(l, out, err);
    }
    if (is_batched_by_runner(l)) {
        *out = &dr_step_ops_copy;
        return DR_OK;
    }
    switch (l->kind) {
    case DR_STEP_ERASE:
        *out = &dr_step_ops_erase;
        return DR_OK;
    case DR_STEP_VERIFY:
        *out = &dr_step_ops_verify;
        return DR_OK;
    case DR_STEP_COMMAND:
        *out = &dr_step_ops_command;
        return DR_OK;
    case DR_STEP_COPY:
        *out = &dr_step_ops_copy;
        return DR_OK;
    case DR_STEP_KIND_COUNT:
        break;
    }
    return dr_fail(err, DR_UNSUPPORTED,
                   "step %" PRId64 " is of a kind this drover does not know; use a newer one",
                   l->step_id);
}

static enum dr_code begin_run(struct dr_step_run *run, struct dr_err *err)
{
    DR_TRY(choose_ops(run->lease, &run->ops, err));
    DR_TRY(dr_step_begin_legal(run, err));
    if (run->ops->begin == nullptr) {
        return DR_OK;
    }
    return run->ops->begin(run, err);
}

static struct dr_step_run *create_run(const struct dr_step_env *env, struct dr_lease *lease)
{
    struct dr_step_run *run = dr_calloc(1, sizeof *run);
    run->env = env;
    run->lease = lease;
    run->arena = dr_arena_create(ARENA_BLOCK_BYTES);
    return run;
}

static enum dr_code recount(struct dr_step_run *run, struct dr_err *err)
{
    const struct dr_session *s = &run->env->session;
    DR_TRY(dr_step_begin_legal(run, err));
    if (s->runner == nullptr) {
        return dr_step_recount_frames(run, err);
    }
    if (s->runner->recount == nullptr) {
        return dr_fail(err, DR_UNSUPPORTED, "this kind of step cannot be counted again");
    }
    return s->runner->recount(s->impl, run->env, run->lease, err);
}

enum dr_code dr_step_recount(const struct dr_step_env *env, struct dr_lease *lease,
                             struct dr_err *err)
{
    struct dr_step_run *run = create_run(env, lease);
    const enum dr_code rc = recount(run, err);
    dr_step_end(run);
    return rc;
}

enum dr_code dr_step_find_fate(const struct dr_step_env *env, struct dr_lease *lease,
                               bool may_count, struct dr_step_fate *out, struct dr_err *err)
{
    const struct dr_session *s = &env->session;
    *out = (struct dr_step_fate){};
    if (s->runner != nullptr) {
        if (s->runner->find_fate == nullptr) {
            return DR_OK;
        }
        return s->runner->find_fate(s->impl, env, lease, out, err);
    }
    struct dr_step_run *run = create_run(env, lease);
    const enum dr_code rc = dr_step_find_range_fate(run, may_count, out, err);
    dr_step_end(run);
    return rc;
}

enum dr_code dr_step_begin(const struct dr_step_env *env, struct dr_lease *lease,
                           struct dr_step_run **out, struct dr_err *err)
{
    *out = nullptr;
    struct dr_step_run *run = create_run(env, lease);
    const enum dr_code rc = begin_run(run, err);
    if (rc != DR_OK) {
        dr_step_end(run);
        return rc;
    }
    *out = run;
    return DR_OK;
}

/* Fails if items were left because they could not have been put back. Moves the run through all of
 * its slices. */
static enum dr_code check_left(struct dr_step_run *run, struct dr_err *err)
{
    run->slices.at = 0;
    bool was_last = false;
    while (!was_last) {
        struct dr_undo_check left = {.is_erased = true};
        DR_TRY(dr_step_enter_slice(run, err));
        DR_TRY(dr_store_check_undo(run->env->session.store, &run->spec.range, &left, err));
        was_last = dr_step_leave_slice(run);
    }
    return DR_OK;
}

/* The collection of an erase step. A runner's step has no spec, so its command is read, and the
 * name is kept in run->erased. */
static const char *find_collection(struct dr_step_run *run)
{
    if (run->erased != nullptr) {
        return run->erased;
    }
    if (run->spec.range.collection != nullptr) {
        return run->spec.range.collection;
    }
    DR_AUTO(json) json_t *query = json_loads(run->lease->query, 0, nullptr);
    const char *name = dr_json_get_string(json_object_get(query, "range"), "collection");
    run->erased = dr_arena_strdup(run->arena, name);
    return run->erased;
}

/* Fails if the collection has been replaced since the plan, or since the last batch. */
static enum dr_code check_not_retired(struct dr_step_run *run, struct dr_err *err)
{
    const struct dr_lease *l = run->lease;
    const bool has_nothing_to_undo = l->is_undo && l->checkpoint.done == 0;
    if (l->kind != DR_STEP_ERASE || l->store_url == nullptr || has_nothing_to_undo) {
        return DR_OK;
    }
    const char *collection = find_collection(run);
    const char *dot = strchr(collection, '.');
    struct dr_retired r = {run->env->queue, l->store_url,
                           .name = dot != nullptr ? dot + 1 : collection, .op_id = l->op_id,
                           .is_implied = true};
    if (l->is_undo && run->env->undo != nullptr) {
        return dr_retired_check_undo(&r, collection, run->env->undo->restore.fit, err);
    }
    return dr_retired_check(&r, err);
}

/* What follows a step's last batch. The step is done only if this succeeds. The last step of a
 * rollback changes the files of a cold tier here. */
static enum dr_code complete(struct dr_step_run *run, struct dr_err *err)
{
    if (run->ops == &dr_step_ops_erase && run->spec.with_archive) {
        return check_left(run, err);
    }
    return dr_step_end_tier_undo(run, err);
}

enum dr_code dr_step_batch(struct dr_step_run *run, const struct dr_budget *budget,
                           struct dr_step_report *report, struct dr_err *err)
{
    *report = (struct dr_step_report){};
    DR_TRY(dr_step_check_legal(run, err));
    DR_TRY(check_not_retired(run, err));
    if (run->lease->kind == DR_STEP_ERASE && !run->lease->is_undo) {
        DR_TRY(dr_step_batch_within_ceiling(run, budget, report, err));
    } else {
        DR_TRY(run->ops->batch(run, budget, report, err));
    }
    if (!report->is_done) {
        return DR_OK;
    }
    const enum dr_code rc = complete(run, err);
    if (rc != DR_OK) {
        report->is_done = false;
    }
    return rc;
}

void dr_step_end(struct dr_step_run *run)
{
    if (run == nullptr) {
        return;
    }
    if (run->ops == &dr_step_ops_copy) {
        dr_session_end_step(&run->env->session);
    }
    dr_relay_end(run);
    if (run->writer != nullptr) {
        dr_ahead_end(run);
        dr_archive_close(run->writer);
    }
    if (run->reader != nullptr) {
        dr_archive_read_close(run->reader);
    }
    if (run->partition != nullptr) {
        run->partition_ops->close(run->partition);
    }
    dr_batch_destroy(run->spare);
    dr_batch_destroy(run->survivors.batch);
    dr_set_fini(&run->survivors.keys);
    dr_move_end(run->move);
    dr_arena_destroy(run->arena);
    dr_passes_fini(&run->passes);
    dr_choice_fini(&run->left_out);
    json_decref(run->unrestorable);
    dr_set_fini(&run->present);
    json_decref(run->copies);
    dr_set_fini(&run->seen.hashes);
    dr_free(run->items);
    dr_free(run->slices.spec);
    dr_free(run);
}

bool dr_step_is_key_store(const struct dr_step_run *run)
{
    return (dr_store_can(run->env->session.store) & (DR_CAN_KEY_LIST | DR_CAN_INDEX)) ==
           DR_CAN_KEY_LIST;
}

/* With slices, the saved cursor begins with the slice's number. At the end it is cleared, so that a
 * step that is done again after an undo begins at the start. */
void dr_step_note_cursor(struct dr_step_run *run, bool is_end)
{
    struct dr_checkpoint *m = &run->lease->checkpoint;
    const unsigned lead = run->slices.count > 0 ? SLICE_NUMBER_BYTES : 0;
    const bool is_at_start = run->cursor.len == 0 && run->slices.at == 0;
    if (is_end || is_at_start) {
        m->cursor_len = 0;
        return;
    }
    if (lead + run->cursor.len > DR_CURSOR_BYTES_MAX) {
        return; /* the older cursor is still valid */
    }
    uint8_t *copy = dr_malloc(lead + run->cursor.len);
    dr_put_le(copy, run->slices.at, lead);
    memcpy(copy + lead, run->cursor.data, run->cursor.len);
    dr_free(m->cursor);
    m->cursor = copy;
    m->cursor_len = lead + run->cursor.len;
}
