/* SPDX-License-Identifier: Apache-2.0 */
/* Runs the steps. The ledger, not the engine's cursor, says where a step stands, because that must
 * be durable before the aliases move. Worker threads. */
#include "jobs/qdrant/reshard/reshard_private.h"

#include <stdio.h>

#include "base/fault.h"
#include "engine/step/step.h"

constexpr int64_t CHECK_VALID_MS = 30 * 1000;
constexpr size_t DATE_BYTES = 40;

static bool is_before_switch(const struct reshard_run *run)
{
    return run->ledger.stage == RESHARD_CREATED || run->ledger.stage == RESHARD_RETURNED;
}

static enum dr_code pause_operation(const struct reshard_run *run, const char *reason,
                                    struct dr_err *err)
{
    return dr_queue_pause_at_limit(run->queue, run->lease->op_id, DR_CAUSE_CONFIRMATION, reason,
                                   err);
}

/* Counts the aliases of both collections. */
static enum dr_code find_aliases(const struct reshard_run *run, size_t count_out[2],
                                 struct dr_err *err)
{
    DR_AUTO(json) json_t *aliases = nullptr;
    DR_TRY(reshard_list_aliases(run->client, &aliases, err));
    for (size_t side = 0; side < 2; side++) {
        count_out[side] = reshard_count_aliases(aliases, run->task.name[side]);
    }
    if (run->task.has_aliases && count_out[0] + count_out[1] == 0) {
        return dr_fail(err, DR_CONFLICT,
                       "no alias points to %s or %s any more; create one, then retry the step",
                       run->task.name[RESHARD_OLD], run->task.name[RESHARD_NEW]);
    }
    return DR_OK;
}

/* Before a collection is overwritten or dropped. */
static enum dr_code check_unused(const struct reshard_run *run, enum reshard_side side,
                                 struct dr_err *err)
{
    size_t aliases[2];
    DR_TRY(find_aliases(run, aliases, err));
    if (aliases[side] > 0) {
        return dr_fail(err, DR_CONFLICT,
                       "an alias points to %s, so it may be in use; point it to %s, then retry the "
                       "step",
                       run->task.name[side], run->task.name[!side]);
    }
    return DR_OK;
}

/* One batch of passes that go on until one of them finds no difference. */
static enum dr_code converge(struct reshard_run *run, enum reshard_mode mode, bool *is_equal_out,
                             struct dr_err *err)
{
    enum reshard_outcome outcome = RESHARD_UNFINISHED;
    char reason[DR_REASON_BYTES];
    DR_TRY(reshard_pass_batch(run, mode, &outcome, err));
    *is_equal_out = outcome == RESHARD_EQUAL;
    if (outcome != RESHARD_DIFFERENT || run->ledger.pass.number % RESHARD_PASSES_MAX != 0) {
        return DR_OK;
    }
    (void)snprintf(reason, sizeof reason,
                   "%s still changes after %d comparisons; stop the application's writes to it",
                   run->task.name[run->from], RESHARD_PASSES_MAX);
    DR_TRY(pause_operation(run, reason, err));
    return dr_fail(err, DR_STOPPED, "%s", reason);
}

/* --- before the switch ----------------------------------------------------------------------- */

static enum dr_code step_create(struct reshard_run *run, struct dr_err *err)
{
    run->report->is_done = true;
    return run->ledger.stage > RESHARD_CREATED ? DR_OK : reshard_create(run, err);
}

static enum dr_code pass_once(struct reshard_run *run, enum reshard_mode mode, struct dr_err *err)
{
    enum reshard_outcome outcome = RESHARD_EQUAL;
    DR_TRY(is_before_switch(run) ? check_unused(run, RESHARD_NEW, err) : DR_OK);
    if (is_before_switch(run) && run->described_at == 0) {
        DR_TRY(reshard_match(run, false, err)); /* the points may have got another vector */
    }
    if (is_before_switch(run)) {
        DR_TRY(reshard_pass_batch(run, mode, &outcome, err));
    }
    run->report->is_done = outcome != RESHARD_UNFINISHED;
    return DR_OK;
}

static enum dr_code step_copy(struct reshard_run *run, struct dr_err *err)
{
    return pass_once(run, RESHARD_COPY, err);
}

static enum dr_code step_compare(struct reshard_run *run, struct dr_err *err)
{
    return pass_once(run, RESHARD_MIRROR, err);
}

/* Searches would be slow in a collection whose vectors are not indexed yet. */
static enum dr_code step_index(struct reshard_run *run, struct dr_err *err)
{
    DR_TRY(is_before_switch(run) ? check_unused(run, RESHARD_NEW, err) : DR_OK);
    if (is_before_switch(run)) {
        DR_TRY(reshard_match(run, false, err));
    }
    while (dr_json_has_text(run->collection[RESHARD_NEW].info, "status", "yellow")) {
        DR_TRY(run->env->wait(run->env->arg, "Qdrant is indexing the new collection")
                   ? reshard_describe(run, err)
                   : dr_fail(err, DR_STOPPED, "the operation is not meant to be running"));
    }
    run->report->is_done = true;
    return DR_OK;
}

static enum dr_code step_pause(struct reshard_run *run, struct dr_err *err)
{
    char reason[DR_REASON_BYTES];
    (void)snprintf(reason, sizeof reason,
                   "%s is ready for the last comparison: stop the application's writes until the "
                   "aliases have moved",
                   run->task.name[RESHARD_NEW]);
    run->report->is_done = true;
    return is_before_switch(run) ? pause_operation(run, reason, err) : DR_OK;
}

/* --- the switch, in either direction --------------------------------------------------------- */

static enum dr_code reach_stage(struct reshard_run *run, enum reshard_stage stage,
                                struct dr_err *err)
{
    run->ledger.stage = stage;
    run->ledger.switched_at = dr_wall_now();
    run->ledger.checked_at = 0;
    run->ledger.pass = (struct reshard_pass){};
    dr_copy_text(run->ledger.pass.step, sizeof run->ledger.pass.step, run->verb);
    return reshard_ledger_save(&run->ledger, err);
}

/* One batch of the comparison before a switch. Settings are mended before the points, which may
 * need them, and again after them. A target that has aliases keeps its own. */
static enum dr_code equalize(struct reshard_run *run, enum reshard_mode mode, bool may_mend,
                             bool *is_equal_out, struct dr_err *err)
{
    if (may_mend && mode != RESHARD_LATE && run->described_at == 0) {
        DR_TRY(reshard_match(run, false, err));
    }
    DR_TRY(converge(run, mode, is_equal_out, err));
    if (*is_equal_out && may_mend) {
        DR_TRY(reshard_match(run, true, err));
        if (run->to == RESHARD_NEW) {
            run->ledger.placement = reshard_placement_digest(&run->collection[RESHARD_NEW]);
        }
    } else if (*is_equal_out && run->ledger.stage == RESHARD_SWITCHED &&
               run->ledger.placement != 0 && run->collection[run->from].strict != nullptr &&
               run->collection[run->to].strict == nullptr) {
        /* Somebody moved the aliases back while the rollback had strict mode off. */
        DR_TRY(reshard_change(run, "PATCH", RESHARD_CONSENSUS_WAIT,
                              json_pack("{s:{s:b}}", "strict_mode_config", "enabled", true), err));
    }
    return DR_OK;
}

/* One batch on the way to `moving` and the stage after it. From `moving` on, the target may be in
 * use even if this peer does not know it yet. */
static enum dr_code cross(struct reshard_run *run, enum reshard_mode mode,
                          enum reshard_stage moving, struct dr_err *err)
{
    char text[DR_REASON_BYTES];
    size_t aliases[2];
    DR_TRY(find_aliases(run, aliases, err));
    const bool may_have_moved = run->ledger.stage == moving;
    if (!may_have_moved || aliases[run->from] > 0) {
        const bool is_in_use = may_have_moved || (mode == RESHARD_BACK &&
                                                  (aliases[run->to] > 0 || !run->task.has_aliases));
        bool is_equal = false;
        const bool may_mend = !is_in_use || (run->task.has_aliases && aliases[run->to] == 0);
        DR_TRY(equalize(run, is_in_use ? RESHARD_LATE : mode, may_mend, &is_equal, err));
        if (!is_equal) {
            return DR_OK;
        }
        DR_TRY(run->env->still_mine(run->env->arg, err));
        DR_TRY(reach_stage(run, moving, err));
        dr_fault_point("reshard.moving");
        DR_TRY(reshard_move_aliases(run, err));
        dr_fault_point("reshard.moved");
    }
    DR_TRY(reach_stage(run, moving + 1, err));
    (void)snprintf(text, sizeof text, "the aliases point to %s", run->task.name[run->to]);
    return run->task.has_aliases
               ? dr_queue_audit(run->queue, run->lease->op_id, DR_BY_GUARD, text, err)
               : DR_OK;
}

static enum dr_code step_switch(struct reshard_run *run, struct dr_err *err)
{
    DR_TRY(is_before_switch(run) ? check_unused(run, RESHARD_NEW, err) : DR_OK);
    if (run->ledger.stage != RESHARD_SWITCHED) {
        DR_TRY(cross(run, RESHARD_MIRROR, RESHARD_SWITCHING, err));
    }
    run->report->is_done = run->ledger.stage == RESHARD_SWITCHED;
    return DR_OK;
}

/* Carries over what was written behind the last pass, or was on its way during the switch. */
static enum dr_code step_late(struct reshard_run *run, struct dr_err *err)
{
    return converge(run, RESHARD_LATE, &run->report->is_done, err);
}

static enum dr_code step_return(struct reshard_run *run, struct dr_err *err)
{
    if (run->ledger.stage == RESHARD_CREATED) {
        run->report->is_done = true;
        return DR_OK;
    }
    return run->ledger.stage == RESHARD_RETURNED ? step_late(run, err)
                                                 : cross(run, RESHARD_BACK, RESHARD_RETURNING, err);
}

/* --- dropping the source, in either direction ------------------------------------------------ */

static bool is_checked(const struct reshard_run *run)
{
    const dr_wall_ms age = dr_wall_now() - run->ledger.checked_at;
    return age >= 0 && age < CHECK_VALID_MS;
}

static enum dr_code check_source(struct reshard_run *run, bool *is_safe_out, struct dr_err *err)
{
    DR_TRY(check_unused(run, run->from, err));
    return converge(run, RESHARD_CHECK, is_safe_out, err);
}

static enum dr_code step_check(struct reshard_run *run, struct dr_err *err)
{
    bool exists = false;
    DR_TRY(reshard_exists(run->client, run->task.name[run->from], &exists, err));
    run->report->is_done = !exists;
    return exists ? check_source(run, &run->report->is_done, err) : DR_OK;
}

/* Leaves *is_gone_out false while a check is under way. */
static enum dr_code drop_source(struct reshard_run *run, bool *is_gone_out, struct dr_err *err)
{
    const struct dr_qdrant_call call = {.method = "DELETE",
                                        .collection = run->task.name[run->from],
                                        .path = "?timeout=60",
                                        .is_write = true};
    const bool was_used = run->ledger.stage != RESHARD_CREATED;
    DR_AUTO(json) json_t *aliases = nullptr;
    bool has_target = true;
    *is_gone_out = true;
    if (was_used && !is_checked(run)) {
        DR_TRY(check_source(run, is_gone_out, err));
    }
    if (!*is_gone_out) {
        return DR_OK;
    }
    DR_TRY(reshard_exists(run->client, run->task.name[run->to], &has_target, err));
    if (!has_target) {
        return dr_fail(err, DR_CONFLICT, "%s is gone, so %s may be the last copy and is kept",
                       run->task.name[run->to], call.collection);
    }
    DR_TRY(reshard_list_aliases(run->client, &aliases, err));
    if (reshard_count_aliases(aliases, call.collection) > 0) {
        DR_TRY(check_unused(run, run->from, err));
    }
    DR_TRY(reshard_guard_held(run, run->from, err));
    const enum dr_code rc = dr_qdrant_send(run->client, &call, nullptr, err);
    dr_fault_point("reshard.dropped");
    return rc;
}

static enum dr_code open_ledger(struct reshard_run *run, bool may_create, struct dr_err *err)
{
    return reshard_ledger_open(&run->ledger, dr_queue_data_dir(run->queue), run->task.ledger,
                               may_create, err);
}

/* Drops the old collection, or in a rollback the new one. The ledger goes last. */
static enum dr_code step_drop(struct reshard_run *run, struct dr_err *err)
{
    const bool is_undo = run->lease->is_undo;
    bool exists = false;
    DR_TRY(reshard_exists(run->client, run->task.name[run->from], &exists, err));
    bool is_gone = !exists || (is_undo && run->ledger.stage == RESHARD_NONE);
    if (!is_gone) {
        DR_TRY(run->ledger.sql.db == nullptr ? open_ledger(run, false, err) : DR_OK);
        DR_TRY(drop_source(run, &is_gone, err));
    }
    if (is_gone && !is_undo && run->task.takes_name) {
        DR_TRY(reshard_add_alias(run, run->task.name[RESHARD_OLD], RESHARD_NEW, err));
    }
    run->report->is_done = is_gone;
    return is_gone ? reshard_ledger_remove(&run->ledger, err) : DR_OK;
}

/* --- the runner ------------------------------------------------------------------------------ */

static const struct verb {
    const char *name;
    enum dr_code (*batch)(struct reshard_run *run, struct dr_err *err);
} verbs[] = {
    {"create", step_create}, {"copy", step_copy},    {"compare", step_compare},
    {"index", step_index},   {"pause", step_pause},  {"switch", step_switch},
    {"late", step_late},     {"check", step_check},  {"drop", step_drop},
    {"return", step_return}, {"discard", step_drop},
};

static enum dr_code read_command(struct reshard_run *run, const char *text, struct dr_err *err)
{
    enum dr_code rc = dr_json_parse("step", text, strlen(text), &run->command, err);
    const char *verb = dr_json_get_text(run->command, RESHARD_RUNNER);
    run->verb = verb == nullptr ? "" : verb;
    return rc == DR_OK ? reshard_task_read(run->command, &run->task, err) : rc;
}

static enum dr_code begin_step(struct reshard_run *run, const struct dr_lease *lease,
                               struct dr_err *err)
{
    struct reshard_pass *pass = &run->ledger.pass;
    run->from = lease->is_undo ? RESHARD_NEW : RESHARD_OLD;
    run->to = lease->is_undo ? RESHARD_OLD : RESHARD_NEW;
    enum dr_code rc = read_command(run, lease->is_undo ? lease->rollback_query : lease->query, err);
    if (rc == DR_OK) {
        rc = open_ledger(run, strcmp(run->verb, "create") == 0, err);
    }
    if (rc == DR_NOT_FOUND &&
        (strcmp(run->verb, "drop") == 0 || strcmp(run->verb, "discard") == 0)) {
        rc = DR_OK; /* an earlier try may have come that far */
    }
    if (strcmp(pass->step, run->verb) != 0) {
        *pass = (struct reshard_pass){};
        dr_copy_text(pass->step, sizeof pass->step, run->verb);
    }
    return rc == DR_OK ? dr_qdrant_open(lease->store_url, &run->client, err) : rc;
}

static void end_step(void *impl)
{
    struct reshard_run *run = impl;
    dr_qdrant_close(run->client);
    reshard_ledger_close(&run->ledger);
    dr_qdrant_collection_fini(&run->collection[RESHARD_OLD]);
    dr_qdrant_collection_fini(&run->collection[RESHARD_NEW]);
    json_decref(run->command);
    json_decref(run->tenant_keys);
    *run = (struct reshard_run){.queue = run->queue};
}

static enum dr_code run_batch(void *impl, const struct dr_step_env *env, struct dr_lease *lease,
                              const struct dr_budget *budget, struct dr_cursor *cursor,
                              struct dr_step_report *report, struct dr_err *err)
{
    struct reshard_run *run = impl;
    run->env = env;
    run->lease = lease;
    run->budget = budget;
    run->report = report;
    DR_TRY(run->client == nullptr ? begin_step(run, lease, err) : DR_OK);
    for (size_t i = 0; i < sizeof verbs / sizeof verbs[0]; i++) {
        if (strcmp(verbs[i].name, run->verb) == 0) {
            return verbs[i].batch(run, err);
        }
    }
    return dr_fail(err, DR_UNSUPPORTED, "this drover does not know the step \"%.32s\"", run->verb);
}

static enum dr_code check_grace_period(struct reshard_run *run, const char *text,
                                       struct dr_err *err)
{
    char date[DATE_BYTES];
    DR_TRY(read_command(run, text, err));
    DR_TRY(open_ledger(run, false, err));
    const dr_wall_ms until = run->ledger.switched_at + run->task.grace_s * DR_SECOND_MS;
    return dr_wall_now() >= until
               ? DR_OK
               : dr_fail(err, DR_BRAKED, "switched to %s; the grace period of %s lasts until %s",
                         run->task.name[RESHARD_NEW], run->task.name[RESHARD_OLD],
                         dr_wall_text(until, date, sizeof date));
}

/* The only command is the hold. It counts from the switch. */
static enum dr_code run_command(void *impl, const char *node, const char *text, struct dr_err *err)
{
    const enum dr_code rc = check_grace_period(impl, text, err);
    end_step(impl);
    return rc;
}

static enum dr_code check_command(void *impl, const char *node, const char *text, bool is_now,
                                  struct dr_err *err)
{
    enum dr_code rc = read_command(impl, text, err);
    end_step(impl);
    return rc;
}

static enum dr_code open_runner(const struct dr_context *context, struct dr_store *store,
                                void **impl_out, struct dr_err *err)
{
    struct reshard_run *run = dr_calloc(1, sizeof *run);
    run->queue = context == nullptr ? nullptr : context->queue;
    *impl_out = run;
    return DR_OK;
}

const struct dr_runner reshard_runner = {
    .needs_folder = true,
    .name = RESHARD_RUNNER,
    .open = open_runner,
    .check = check_command,
    .command = run_command,
    .batch = run_batch,
    .end = end_step,
};
