/* SPDX-License-Identifier: Apache-2.0 */
/* Brings a rollback to its end: in this process, or by following the owner of the data folder. Main
 * thread, or that of a client's connection. */
#include "base/backoff.h"
#include "cli/invocation/served.h"
#include "cli/output/output.h"
#include "cli/state/state.h"
#include "cli/work/work.h"
#include "engine/queue/neighbours.h"
#include "engine/rollback/rollback.h"

constexpr int64_t TAKE_AGAIN_MS = 100;

static void say_why_waiting(struct dr_cli *c, int64_t op_id, bool is_attended, const char *why)
{
    if (!is_attended) {
        dr_cli_say(c, "the rollback waits: %s", why);
    } else if (c->owner.op_id != 0 && c->owner.op_id != op_id) {
        dr_cli_say(c,
                   "the rollback starts when the other run ends (%s); to end it: drover stop %lld",
                   c->owner.holder, (long long)c->owner.op_id);
    }
}

enum dr_code dr_cli_undo_to_the_end(struct dr_cli *c, const struct dr_op *op, struct dr_err *err)
{
    char holder[DR_NAME_BYTES];
    bool is_ended = false;
    if (c->served != nullptr) {
        c->served->follow_id = op->id;
        return DR_OK;
    }
    for (bool is_first = true; !is_ended; is_first = false) {
        const enum dr_code rc = dr_cli_take(c, op, err);
        if (rc != DR_BUSY) {
            return rc == DR_OK ? dr_cli_pool(c, op->id, false, err) : rc;
        }
        const bool is_attended = dr_queue_is_attended(c->queue, op->id, holder, sizeof holder);
        if (is_first) {
            say_why_waiting(c, op->id, is_attended, err->msg);
        }
        dr_err_clear(err);
        dr_cli_become_graceful(c);
        if (is_attended) {
            DR_TRY(dr_cli_follow(c, op->id, true, &is_ended, err));
        } else if (atomic_load(&c->stop->is_asked)) {
            return dr_cli_fail_interrupted(c, op->id, err);
        } else {
            (void)dr_wait_ms(TAKE_AGAIN_MS, nullptr, nullptr);
        }
    }
    return DR_OK;
}

enum dr_code dr_cli_undo(struct dr_cli *c, const struct dr_op *op, struct dr_err *err)
{
    const struct dr_rollback_request request = {.is_stop = true};
    DR_AUTO(rollback) struct dr_rollback r = {};
    DR_TRY(dr_rollback_init(&r, c->queue, &c->context, op, &request, &c->error_source, err));
    DR_TRY(dr_rollback_ask(&r, c->who, DR_CLI_BY_KEYBOARD, err));
    return dr_cli_undo_to_the_end(c, op, err);
}
