/* SPDX-License-Identifier: Apache-2.0 */
/* Ctrl-C while another process does the work that this command has asked for. Leaving would not end
 * that work, so the operation is paused, and the command waits for its last batch. Other signals
 * only end the command: a closed terminal must not halt a daemon's work. Main thread. */
#include <stdio.h>

#include "base/backoff.h"
#include "cli/remote/remote.h"
#include "cli/work/work.h"
#include "engine/archive_registry/generation.h"
#include "engine/operation/cause.h"
#include "engine/operation/steer.h"
#include "engine/queue/neighbours.h"

constexpr int64_t POLL_MS = 50;
constexpr size_t PATH_BYTES = 64;

/* ---- halting ---- */

bool dr_cli_must_halt(const struct dr_cli *c)
{
    return atomic_load(&c->stop->is_by_keyboard) && !dr_command_is(c->command, "watch");
}

bool dr_cli_is_taken_over(const struct dr_cli *c, int64_t op_id)
{
    char holder[DR_NAME_BYTES];
    struct dr_owner owner;
    if (!dr_cli_must_halt(c)) {
        return false;
    }
    if (dr_queue_is_shared(c->queue)) {
        return dr_queue_is_owned(c->queue, holder, sizeof holder);
    }
    dr_queue_owner(c->queue, &owner);
    return owner.is_daemon || dr_queue_is_neighbours(c->queue, op_id, nullptr);
}

enum dr_code dr_cli_fail_unwatched(int64_t op_id, struct dr_err *err)
{
    return dr_fail(err, DR_STOPPED,
                   "stopped watching; the operation continues: drover status %lld; to end it: "
                   "drover stop %lld",
                   (long long)op_id, (long long)op_id);
}

static enum dr_code fail_unhalted(int64_t op_id, struct dr_err *err)
{
    const struct dr_err why = *err;
    return dr_fail_from(
        err, DR_STOPPED, &why,
        "interrupted, but the work goes on: operation %lld could not be paused (%.250s); "
        "to end it: drover stop %lld",
        (long long)op_id, why.msg, (long long)op_id);
}

static enum dr_code fail_halting(int64_t op_id, struct dr_err *err)
{
    return dr_fail(err, DR_STOPPED,
                   "interrupted; operation %lld pauses after its current batch: drover status %lld",
                   (long long)op_id, (long long)op_id);
}

bool dr_cli_is_paused_rollback(const struct dr_op *op)
{
    return op->status == DR_O_PAUSED && op->count[DR_S_UNDOING] > 0;
}

static enum dr_code fail_halted(const struct dr_op *op, struct dr_err *err)
{
    const bool is_undo = op->status == DR_O_ROLLBACK_BLOCKED || dr_cli_is_paused_rollback(op);
    return dr_fail(err, DR_STOPPED, "interrupted; operation %lld is %s; go on with: drover %s %lld",
                   (long long)op->id, dr_op_status_name(op->status), is_undo ? "rollback" : "run",
                   (long long)op->id);
}

/* The change of a sharded table is complete by then, and people are told to leave with Ctrl-C. */
static bool only_awaits_grace_period(const struct dr_op *op, enum dr_cause cause)
{
    return op->is_atomic && cause == DR_CAUSE_GRACE_PERIOD;
}

static bool needs_pause(const struct dr_op *op)
{
    return !dr_op_status_is_resting(op->status) && op->status != DR_O_PAUSING &&
           op->status != DR_O_STOPPING;
}

/* From here on, a second signal ends the wait. */
static void begin_halt(struct dr_cli *c)
{
    c->is_interrupted = true;
    atomic_store(&c->stop->is_asked, false);
}

static enum dr_code end_halt(const struct dr_op *op, struct dr_err *err)
{
    dr_err_clear(err);
    if (needs_pause(op)) { /* somebody has resumed it */
        return dr_cli_fail_unwatched(op->id, err);
    }
    return dr_op_status_is_final(op->status) ? DR_OK : fail_halted(op, err);
}

/* ---- through the state ---- */

static enum dr_code note_batch(void *has_batch, const struct dr_op *op, struct dr_err *err)
{
    *(bool *)has_batch |= op->count[DR_S_LEASED] > 0;
    return DR_OK;
}

/* Reads *op. A parent holds no step while its child works. */
static enum dr_code is_in_batch(struct dr_queue *q, struct dr_op *op, bool *is_out,
                                struct dr_err *err)
{
    char holder[DR_NAME_BYTES];
    DR_TRY(dr_queue_op(q, op->id, op, err));
    *is_out = op->count[DR_S_LEASED] > 0;
    DR_TRY(op->has_children ? dr_each_child(q, op->id, note_batch, is_out, err) : DR_OK);
    *is_out = *is_out && !needs_pause(op) && dr_queue_is_attended(q, op->id, holder, sizeof holder);
    return DR_OK;
}

static enum dr_code pause_here(struct dr_cli *c, const struct dr_op *op, struct dr_err *err)
{
    const enum dr_code rc = dr_registry_set_desired_state(c->queue, op->id, DR_DESIRED_PAUSE,
                                                          c->who, DR_CLI_BY_KEYBOARD, err);
    return rc == DR_REFUSED ? DR_OK : rc; /* it has ended since */
}

static enum dr_cause read_cause(struct dr_queue *q, const struct dr_op *op)
{
    DR_AUTO(json) json_t *shown = json_object();
    const enum dr_code rc = dr_cause_add_json(q, op, shown, &(struct dr_err){});
    return rc == DR_OK ? dr_cause_of_name(dr_json_get_string(shown, "cause")) : DR_CAUSE_NONE;
}

enum dr_code dr_cli_halt(struct dr_cli *c, int64_t op_id, struct dr_err *err)
{
    struct dr_op op;
    bool is_busy = true;
    begin_halt(c);
    if (dr_queue_op(c->queue, op_id, &op, err) != DR_OK) {
        return fail_unhalted(op_id, err);
    }
    if (only_awaits_grace_period(&op, read_cause(c->queue, &op))) {
        return dr_cli_fail_unwatched(op_id, err);
    }
    if (needs_pause(&op) && pause_here(c, &op, err) != DR_OK) {
        return fail_unhalted(op_id, err);
    }
    while (is_in_batch(c->queue, &op, &is_busy, err) == DR_OK && is_busy &&
           !dr_wait_ms(POLL_MS, dr_cli_is_stop_asked, c)) {
    }
    if (is_busy) {
        return fail_halting(op_id, err);
    }
    return end_halt(&op, err);
}

/* ---- through the API ---- */

static enum dr_code pause_there(struct dr_cli *c, int64_t op_id, struct dr_err *err)
{
    char path[PATH_BYTES];
    DR_AUTO(json) json_t *body = json_pack("{s:s}", "reason", DR_CLI_BY_KEYBOARD);
    DR_AUTO(json) json_t *answer = nullptr;
    const struct dr_cli_request request = {.method = "POST", .path = path, .body = body};
    (void)snprintf(path, sizeof path, "/operations/%lld/pause", (long long)op_id);
    const enum dr_code rc = dr_cli_request(c, &request, &answer, err);
    return rc == DR_REFUSED ? DR_OK : rc; /* it has ended since */
}

/* Replaces *op_json. */
static enum dr_code read_there(struct dr_cli *c, int64_t op_id, json_t **op_json, struct dr_op *out,
                               struct dr_err *err)
{
    json_decref(*op_json);
    *op_json = nullptr;
    DR_TRY(dr_cli_fetch_op(c, op_id, op_json, err));
    return dr_cli_op_of_json(*op_json, out, err);
}

static enum dr_code is_in_batch_there(struct dr_cli *c, json_t **op_json, struct dr_op *op,
                                      bool *is_out, struct dr_err *err)
{
    DR_AUTO(json) json_t *child_json = nullptr;
    struct dr_op child;
    DR_TRY(read_there(c, op->id, op_json, op, err));
    bool is_busy = op->count[DR_S_LEASED] > 0;
    DR_JSON_EACH (id, json_object_get(*op_json, "children")) {
        DR_TRY(read_there(c, json_integer_value(id), &child_json, &child, err));
        is_busy |= child.count[DR_S_LEASED] > 0;
    }
    *is_out = is_busy && !needs_pause(op);
    return DR_OK;
}

enum dr_code dr_cli_halt_there(struct dr_cli *c, int64_t op_id, json_t **op_json,
                               struct dr_err *err)
{
    struct dr_op op;
    bool is_busy = true;
    begin_halt(c);
    if (read_there(c, op_id, op_json, &op, err) != DR_OK) {
        return fail_unhalted(op_id, err);
    }
    if (only_awaits_grace_period(&op, op.pause_cause)) {
        return dr_cli_fail_unwatched(op_id, err);
    }
    if (needs_pause(&op) && pause_there(c, op_id, err) != DR_OK) {
        return fail_unhalted(op_id, err);
    }
    while (is_in_batch_there(c, op_json, &op, &is_busy, err) == DR_OK && is_busy &&
           !dr_wait_ms(POLL_MS, dr_cli_is_stop_asked, c)) {
    }
    if (is_busy) {
        return fail_halting(op_id, err);
    }
    return end_halt(&op, err);
}
