/* SPDX-License-Identifier: Apache-2.0 */
/* Finds why an operation is not moving, from its desired state, its owner's last report and its
 * steps. Any thread. */
#include "engine/operation/cause.h"

#include "engine/encryption/encryption.h"
#include "engine/operation/show.h"

/* The first step that has one of the two statuses. Leaves *out as it is if there is none. */
static enum dr_code find_step(struct dr_queue *q, const struct dr_op *op,
                              enum dr_step_status preferred, enum dr_step_status other,
                              struct dr_step *out, struct dr_err *err)
{
    uint32_t count = 0;
    return dr_queue_steps(q, op->id, op->count[preferred] > 0 ? preferred : other, 0, out, 1,
                          &count, err);
}

/* For an operation that is meant to be running. */
static enum dr_code find_wait(struct dr_queue *q, const struct dr_op *op, enum dr_cause *cause_out,
                              enum dr_code *code_out, struct dr_err *err)
{
    const bool is_postponed =
        op->count[DR_S_LEASED] == 0 && op->count[DR_S_WAITING] + op->count[DR_S_UNKNOWN] > 0;
    *cause_out = op->waiting_cause;
    if (*cause_out != DR_CAUSE_RETRY && (*cause_out != DR_CAUSE_NONE || !is_postponed)) {
        return DR_OK;
    }
    struct dr_step step = {};
    enum dr_code rc = find_step(q, op, DR_S_WAITING, DR_S_UNKNOWN, &step, err);
    *code_out = step.last_error_code;
    if (*code_out == DR_BRAKED) { /* a command that asked to wait has not failed */
        *code_out = DR_OK;
        if (*cause_out == DR_CAUSE_NONE && !op->has_children) {
            *cause_out = DR_CAUSE_GRACE_PERIOD;
        }
    } else {
        *cause_out = DR_CAUSE_RETRY;
    }
    return rc;
}

bool dr_cause_is_undo_partial(const struct dr_op *op)
{
    const enum dr_op_status ended = op->source_op == 0 ? DR_O_ROLLED_BACK : DR_O_DONE;
    return (op->status == ended && op->items_conflict > 0) || dr_op_is_incomplete(op);
}

bool dr_cause_keeps_archive(const struct dr_op *op)
{
    return op->source_op == 0 && dr_cause_is_undo_partial(op) && !dr_uid_is_private(op->uid) &&
           op->archive_until != 0 && !op->is_archive_expired;
}

static enum dr_code find_cause(struct dr_queue *q, const struct dr_op *op, enum dr_cause *cause_out,
                               enum dr_code *code_out, struct dr_step *failed_out,
                               struct dr_err *err)
{
    if (op->status == DR_O_PAUSING || op->status == DR_O_PAUSED || op->status == DR_O_STOPPING ||
        op->status == DR_O_STOPPED) {
        *cause_out = op->pause_cause;
        return DR_OK;
    }
    if (dr_cause_is_undo_partial(op)) {
        *cause_out = DR_CAUSE_INCOMPLETE;
        *code_out = op->items_damaged > 0 ? DR_CORRUPT : DR_CONFLICT;
        return DR_OK;
    }
    if (op->status == DR_O_BLOCKED || op->status == DR_O_ROLLBACK_BLOCKED) {
        *cause_out = DR_CAUSE_QUARANTINE;
        DR_TRY(find_step(q, op, DR_S_UNDO_FAILED, DR_S_FAILED, failed_out, err));
        *code_out = failed_out->last_error_code;
        return DR_OK;
    }
    return dr_op_status_is_resting(op->status) ? DR_OK : find_wait(q, op, cause_out, code_out, err);
}

static int set_name(json_t *object, const char *key, const char *name)
{
    return json_object_set_new(object, key, name[0] == '\0' ? json_null() : json_string(name));
}

enum dr_code dr_cause_add_json(struct dr_queue *q, const struct dr_op *op, json_t *object,
                               struct dr_err *err)
{
    enum dr_cause cause = DR_CAUSE_NONE;
    enum dr_code code = DR_OK;
    struct dr_step failed = {};
    DR_TRY(find_cause(q, op, &cause, &code, &failed, err));
    /* Notifications and stored reports get it too. */
    const char *error =
        dr_encryption_public_error(op->uid, code, dr_encryption_conceal(failed.last_error));
    int bad = set_name(object, "cause", dr_cause_name(cause));
    bad |= set_name(object, "brake", cause == DR_CAUSE_BRAKE ? op->waiting_brake : "");
    bad |= set_name(object, "error_code", code == DR_OK ? "" : dr_code_name(code));
    bad |= json_object_set_new(object, "last_error",
                               dr_show_text_json(failed.last_error[0] != '\0' ? error : nullptr));
    return bad == 0 ? DR_OK : dr_fail_text(err);
}
