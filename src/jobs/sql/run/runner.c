/* SPDX-License-Identifier: Apache-2.0 */
/* Runs the steps of a file. A DELETE or UPDATE is a child, whose job is completed with what the
 * whole file shares. Other steps are done here. A worker's thread. */
#include <string.h>

#include "base/json_scan.h"
#include "base/url.h"
#include "engine/job/children.h"
#include "engine/queue/step_env.h"
#include "jobs/sql/run/run_private.h"

#define CHILD_KEY "child"

static const struct {
    const char *type;
    enum dr_code (*run)(const struct run_turn *turn, struct dr_err *err);
} own_steps[] = {
    {"assign", run_assign},
    {"check", run_check},
    {"echo", run_echo},
    {"maintain", run_maintain},
};

enum dr_dialect run_dialect_of(const char *url)
{
    const char *engine = dr_or_empty(dr_url_engine(url));
    if (strcmp(engine, "postgres") == 0) {
        return DR_SQL_POSTGRES;
    }
    return strcmp(engine, "mysql") == 0 ? DR_SQL_MARIADB : DR_SQL_SQLITE;
}

/* The request holds the whole file, so only this member is parsed. */
static enum dr_code read_moment(const struct dr_step_env *env, json_t **out, struct dr_err *err)
{
    const char *request = nullptr;
    DR_TRY(env->request(env->arg, &request, err));
    const struct dr_json_span moment =
        dr_json_scan_member((struct dr_json_span){request, strlen(request)}, DR_STORED_MOMENT_KEY);
    return moment.at == nullptr ? DR_OK
                                : dr_json_parse_upto(DR_STORED_MOMENT_KEY, moment.at, moment.len,
                                                     moment.len, out, err);
}

/* Fills the variables and the clock into the job in turn->command, and runs a batch of its child.
 * The lease has that completed command as its query only during the call. */
static enum dr_code run_child(const struct run_turn *turn, struct dr_step_report *report,
                              struct dr_err *err)
{
    struct dr_lease *lease = turn->lease;
    json_t *job = json_object_get(turn->command, CHILD_KEY);
    DR_AUTO(json) json_t *values = nullptr;
    DR_TRY(run_load_values(turn, json_object_get(job, "uses"), &values, err));
    if (values != nullptr) {
        run_fill_job(job, turn->dialect, values, turn->arena);
    }
    if (turn->moment.is_present) {
        DR_TRY(dr_json_set(job, "clock_us", json_integer(turn->moment.at_us), err));
    }
    DR_AUTO(free) char *completed = dr_json_text_in_order(turn->command);
    char *stored = lease->query;
    lease->query = completed;
    const enum dr_code rc = run_child_batch(turn, job, report, err);
    lease->query = stored;
    return rc;
}

static enum dr_code run_own_step(const struct run_turn *turn, struct dr_err *err)
{
    for (size_t i = 0; i < sizeof own_steps / sizeof own_steps[0]; i++) {
        if (dr_json_has_text(turn->command, RUN_STEP_KEY, own_steps[i].type)) {
            return own_steps[i].run(turn, err);
        }
    }
    return dr_fail(err, DR_UNSUPPORTED, "this drover does not know the step; use a newer one");
}

static enum dr_code run_batch(void *context, const struct dr_step_env *env, struct dr_lease *lease,
                              const struct dr_budget *budget, struct dr_cursor *cursor,
                              struct dr_step_report *report, struct dr_err *err)
{
    DR_AUTO(json) json_t *command = nullptr;
    DR_AUTO(json) json_t *moment = nullptr;
    const size_t bytes = strlen(lease->query);
    if (lease->is_undo) { /* own steps have nothing to undo */
        return dr_child_batch(context, env, lease, report, nullptr, err);
    }
    DR_TRY(dr_json_parse_upto("step", lease->query, bytes, bytes, &command, err));
    DR_TRY(read_moment(env, &moment, err));
    DR_AUTO(arena) struct dr_arena *arena = dr_arena_create(DR_ERR_BYTES);
    const struct run_turn turn = {.context = context,
                                  .env = env,
                                  .lease = lease,
                                  .command = command,
                                  .moment = dr_stored_moment_from_json(moment),
                                  .dialect = run_dialect_of(lease->store_url),
                                  .arena = arena};
    if (dr_child_is_step(lease)) {
        return run_child(&turn, report, err);
    }
    DR_TRY(run_own_step(&turn, err));
    report->is_done = true;
    return DR_OK;
}

const struct dr_runner run_runner = {CHILD_KEY,
                                     RUN_STEP_KEY,
                                     .starts_children = true,
                                     .obeys_legal_holds = true,
                                     .open = dr_child_open,
                                     .batch = run_batch};
