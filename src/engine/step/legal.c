/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps a step and its undo to the legal holds. Each reads them when it begins, and is given back
 * when they change, so that nothing it has read or cached outlives them. Runs on the step's thread.
 */
#include <string.h>

#include "archive/keys/keys.h"
#include "engine/legal/counts.h"
#include "engine/queue/legal_holds.h"
#include "engine/step/step_private.h"

static bool is_preview(const struct dr_step_run *run)
{
    return run->lease->is_undo && run->env->undo != nullptr &&
           run->env->undo->restore.mode != DR_RESTORE_WRITE;
}

/* A preview and a restore of chosen items undo a step on a copy of its last lease. */
static bool is_leased(const struct dr_step_run *run)
{
    const struct dr_undo *undo = run->env->undo;
    return !is_preview(run) && !(run->lease->is_undo && undo != nullptr && undo->choice != nullptr);
}

/* A hold may have come between the lease and its reading of the holds. The step then obeys it, but
 * `add` cannot know that, and waits for the lease to end. So this sets run->legal_version to -1,
 * which makes the next check fail. */
static enum dr_code yield_to_add(struct dr_step_run *run, struct dr_err *err)
{
    bool is_awaited = false;
    if (run->legal_version > 0 && is_leased(run)) {
        DR_TRY(dr_queue_is_awaited(run->env->queue, run->lease, &is_awaited, err));
    }
    run->legal_version = is_awaited ? -1 : run->legal_version; /* given back before a batch */
    return DR_OK;
}

enum dr_code dr_step_begin_legal(struct dr_step_run *run, struct dr_err *err)
{
    const struct dr_session *s = &run->env->session;
    struct dr_queue *q = run->env->queue;
    if (s->store == nullptr) {
        DR_TRY(dr_legal_hold_version(q, &run->legal_version, err));
        return yield_to_add(run, err);
    }
    const enum dr_code rc = dr_legal_hold_apply_for(
        q, run->lease->store_url, dr_uid_is_private(run->lease->op_uid), s->store, err);
    run->legal_version = dr_store_legal_holds(s->store)->version;
    DR_TRY(rc);
    DR_TRY(yield_to_add(run, err));
    if (run->lease->is_undo) {
        return DR_OK; /* what is missing may always come back */
    }
    DR_TRY(dr_legal_hold_guard_session(s, err));
    if (run->lease->kind == DR_STEP_ERASE) {
        DR_TRY(dr_legal_hold_guard_step(q, run->lease, s->store, err));
    }
    return dr_legal_count_before(q, run->lease, s->store, err);
}

enum dr_code dr_step_check_legal(const struct dr_step_run *run, struct dr_err *err)
{
    int64_t version = 0;
    if (is_preview(run)) {
        return DR_OK;
    }
    DR_TRY(dr_legal_hold_version(run->env->queue, &version, err));
    return version == run->legal_version ? DR_OK
                                         : dr_fail(err, DR_STOPPED, "the legal holds have changed");
}

enum dr_code dr_step_await_release(const struct dr_step_run *run, struct dr_err *err)
{
    const struct dr_session *s = &run->env->session;
    struct dr_err why = {};
    enum dr_code rc = s->store == nullptr || s->runner != nullptr
                          ? DR_OK
                          : dr_store_guard_legal_commands(s->store, run->lease->query, &why);
    return rc == DR_OK ? rc : dr_fail_as(err, rc == DR_REFUSED ? DR_BRAKED : rc, &why);
}

enum dr_code dr_step_guard_table(const struct dr_step_run *run, struct dr_err *err)
{
    const char *collection = run->spec.range.collection;
    const size_t bytes = strcspn(collection, ".");
    const char *database = dr_arena_printf(run->arena, "%.*s", (int)bytes, collection);
    return dr_store_guard_legal_table(run->env->session.store, database, collection + bytes + 1,
                                      err);
}

enum dr_code dr_step_guard_history(struct dr_step_run *run, struct dr_err *err)
{
    DR_AUTO(json) json_t *job = json_loads(run->spec.range.spec, 0, nullptr);
    if (job == nullptr) {
        return dr_fail_text(err);
    }
    return dr_legal_hold_guard_sql_table(
        run->env->queue, dr_json_get_text(job, "dest"), dr_step_guards(run->env),
        dr_json_get_text(job, "dest_database"), dr_json_get_text(job, "dest_table"), err);
}

enum dr_code dr_step_note_held(struct dr_step_run *run, struct dr_err *err)
{
    struct dr_store *store = run->env->session.store;
    uint64_t sum = 0;
    if (!dr_legal_has_holds(dr_store_legal_holds(store))) {
        return DR_OK;
    }
    do {
        uint64_t held = 0;
        DR_TRY(dr_step_enter_slice(run, err));
        DR_TRY(dr_store_count_held(store, &run->spec.range, &held, err));
        sum += held;
    } while (!dr_step_leave_slice(run));
    return dr_queue_note_held(run->env->queue, run->lease, sum, err);
}
