/* SPDX-License-Identifier: Apache-2.0 */
/* The commands pause, resume, stop and tune. They store a request for the owner of the data folder.
 */
#include <stdio.h>

#include "base/mem.h"
#include "cli/commands/get_back/get_back.h"
#include "cli/commands/steer/steer.h"
#include "cli/job/job.h"
#include "cli/options/reword.h"
#include "cli/output/output.h"
#include "cli/state/state.h"
#include "cli/work/work.h"
#include "engine/archive_registry/generation.h"
#include "engine/job/recount.h"
#include "engine/operation/show.h"
#include "engine/operation/steer.h"
#include "engine/queue/neighbours.h"
#include "engine/queue/recount.h"

constexpr size_t HOLDER_BYTES = 256;
constexpr size_t UNDO_BYTES = 80;

static bool is_halting(const struct dr_op *op)
{
    return op->status == DR_O_PAUSING || op->status == DR_O_STOPPING;
}

/* Counts the batch that a crash has left in doubt, or warns that it cannot. Reads *op again. */
static enum dr_code count_last_batch(const struct dr_cli *c, struct dr_op *op, struct dr_err *err)
{
    char undo[UNDO_BYTES] = "";
    dr_recount_op(c->queue, op->parent_id != 0 ? op->parent_id : op->id);
    DR_TRY(dr_queue_op(c->queue, op->id, op, err));
    if (op->status == DR_O_STOPPED && !dr_queue_lacks_last_batch(c->queue, op)) {
        return DR_OK;
    }
    if (!op->is_irreversible && op->source_op == 0) {
        (void)snprintf(undo, sizeof undo, "; drover rollback %lld puts that back too",
                       (long long)op->id);
    }
    dr_cli_warn("an interrupted batch may have %s more than is counted%s",
                dr_kinds_words(op->kind)->done, undo);
    return DR_OK;
}

/* Says what will happen now, and who will do it. */
static enum dr_code show_after(struct dr_cli *c, int64_t op_id, const char *what,
                               struct dr_err *err)
{
    char holder[HOLDER_BYTES];
    struct dr_op op;
    const bool is_owned = dr_queue_is_attended(c->queue, op_id, holder, sizeof holder);
    DR_TRY(dr_queue_op(c->queue, op_id, &op, err));
    /* A killed process never ends its batch. Joining the data folder ends its leases. */
    const bool may_have_leases = is_halting(&op) || (op.has_children && op.status == DR_O_STOPPED);
    if (!is_owned && may_have_leases && dr_cli_share(c, nullptr) == DR_OK) {
        DR_TRY(dr_queue_op(c->queue, op_id, &op, err));
    }
    if (op.status == DR_O_STOPPED || (op.status == DR_O_STOPPING && !is_owned)) {
        DR_TRY(count_last_batch(c, &op, err));
    }
    if (op.status == DR_O_STOPPED && !is_owned) {
        dr_cli_run_cleanups(c);
    }
    if (c->is_json) {
        return dr_cli_put_json(dr_show_op_json(c->queue, &op), err);
    }
    if (is_owned) {
        dr_cli_say(c, "operation %lld is %s; %s (%s)", (long long)op_id,
                   dr_show_status(c->queue, &op),
                   dr_show_is_interrupted(c->queue, &op) ? "another run has the data folder" : what,
                   c->served != nullptr && !dr_queue_is_shared(c->queue) ? "the daemon" : holder);
    } else if (is_halting(&op)) {
        dr_cli_say(c,
                   "operation %lld is %s; it does no more work, but ends only when a process next "
                   "works on this state",
                   (long long)op_id, dr_op_status_name(op.status));
    } else if (dr_op_status_is_resting(op.status)) {
        dr_cli_say(c, "operation %lld is %s", (long long)op_id, dr_op_status_name(op.status));
    } else {
        dr_cli_say(c, "operation %lld is %s", (long long)op_id, dr_show_status(c->queue, &op));
        dr_cli_say_unowned(c, op.desired_state == DR_DESIRED_ROLLBACK ? "rollback" : "run", op_id);
    }
    if (op.status == DR_O_STOPPED) {
        dr_cli_say_undo(c, &op);
    }
    return DR_OK;
}

static enum dr_code request_and_show(struct dr_cli *c, enum dr_desired_state desired_state,
                                     const char *what, struct dr_err *err)
{
    struct dr_op op;
    DR_TRY(dr_cli_op(c, &op, err));
    DR_TRY(dr_registry_set_desired_state(c->queue, op.id, desired_state, c->who,
                                         dr_cli_reason(c).text, err));
    return show_after(c, op.id, what, err);
}

enum dr_code dr_cli_pause(struct dr_cli *c, int *exit_out, struct dr_err *err)
{
    return request_and_show(c, DR_DESIRED_PAUSE, "it pauses after the current batch", err);
}

/* Resuming an unapproved plan needs the same confirmation as running it. */
enum dr_code dr_cli_resume(struct dr_cli *c, int *exit_out, struct dr_err *err)
{
    struct dr_op op;
    DR_TRY(dr_cli_op(c, &op, err));
    DR_TRY(dr_cli_approve_op(c, &op, err));
    DR_TRY(dr_registry_set_desired_state(c->queue, op.id, DR_DESIRED_RUN, c->who,
                                         dr_cli_reason(c).text, err));
    return show_after(c, op.id, "it continues", err);
}

enum dr_code dr_cli_stop_op(struct dr_cli *c, int *exit_out, struct dr_err *err)
{
    if (dr_args_has(c->args, "rollback")) {
        return dr_cli_stop_now(c, exit_out, err);
    }
    if (dr_args_has(c->args, "rate") || dr_args_has(c->args, "throttled")) {
        return dr_fail(err, DR_USAGE,
                       "--rate and --throttled are for the rollback of stop --rollback");
    }
    return request_and_show(c, DR_DESIRED_STOP,
                            "it stops after the current batch and keeps what is done", err);
}

/* As the option takes it. */
static void add_tuning_value(const struct dr_option *o, const json_t *value, struct dr_str *out)
{
    if (json_is_string(value)) {
        dr_str_add(out, json_string_value(value));
    } else if (json_is_true(value)) {
        dr_str_add(out, "yes");
    } else if (json_is_array(value)) {
        const char *separator = "";
        DR_JSON_EACH (window, value) {
            dr_str_addf(out, "%s%s", separator, json_string_value(window));
            separator = "; ";
        }
        dr_str_add(out, json_array_size(value) == 0 ? "none" : "");
    } else {
        const bool is_ms = o != nullptr && o->type == DR_OPT_MS;
        dr_str_addf(out, "%.10g%s", json_number_value(value), is_ms ? "ms" : "");
    }
}

static enum dr_code print_tuning(struct dr_cli *c, int64_t op_id, const json_t *tuning,
                                 struct dr_err *err)
{
    struct dr_str out = {};
    if (tuning == nullptr) {
        return dr_fail_text(err);
    }
    if (c->is_json) {
        return dr_cli_put_json(json_incref((json_t *)tuning), err);
    }
    dr_str_addf(&out, "tuning of operation %lld:\n", (long long)op_id);
    DR_JSON_MEMBERS (key, value, tuning) {
        const struct dr_option *o = dr_cli_option_of_key(c->command, key);
        /* Only the rollback has an option for "throttle_rollback". */
        dr_str_addf(&out, "  --%-16s", o != nullptr ? o->name : "throttled");
        add_tuning_value(o, value, &out);
        dr_str_addc(&out, '\n');
    }
    dr_cli_put_text(&out);
    return DR_OK;
}

enum dr_code dr_cli_tune(struct dr_cli *c, int *exit_out, struct dr_err *err)
{
    struct dr_op op;
    DR_AUTO(json) json_t *changes = nullptr;
    DR_AUTO(json) json_t *whole = nullptr;
    DR_TRY(dr_cli_tuning_options(c, &changes, err));
    DR_TRY(dr_cli_op(c, &op, err));
    DR_TRY(dr_steer_tune(c->queue, op.id, changes, "tune", c->who, &whole, err));
    return print_tuning(c, op.id, whole, err);
}
