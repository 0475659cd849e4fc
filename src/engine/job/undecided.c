/* SPDX-License-Identifier: Apache-2.0 */
/* Blocks a stored operation until its dangers are decided. Any thread. */
#include "engine/job/undecided.h"

#include <inttypes.h>

#include "data/decision.h"
#include "engine/operation/stored.h"
#include "engine/plan/warnings.h"
#include "engine/queue/decisions.h"

/* The command comes first, because a long message is cut. */
enum dr_code dr_undecided_fail(int64_t op_id, const struct dr_warnings *list, struct dr_err *err)
{
    DR_AUTO(str) struct dr_str options = {}, dangers = {};
    for (const struct dr_warning *w = dr_warnings_first(list); w != nullptr; w = w->next) {
        if (dr_decision_is_open(w)) {
            dr_decision_add_option(&options, w->accept);
            dr_str_addf(&dangers, "; %s", w->text);
        }
    }
    return dr_fail(err, DR_REFUSED,
                   "this needs a decision (drover quarantine retry %" PRId64 "%s)%s", op_id,
                   dr_str_text(&options), dr_str_text(&dangers));
}

/* The other losses were what the job asked for, or concern its rollback, which has its own guard.
 */
static bool may_take_other_rows(const struct dr_warning *w)
{
    const enum dr_loss_code code = (enum dr_loss_code)w->code;
    return dr_warning_type(w->code)->risk == DR_RISK_LOSS && code != DR_LOSS_DATA_AT_RISK &&
           code != DR_LOSS_INCOMPLETE_UNDO && code != DR_LOSS_HIDDEN_CHILDREN;
}

enum dr_code dr_undecided_check_stored(struct dr_queue *q, int64_t op_id, struct dr_err *err)
{
    DR_AUTO(arena) struct dr_arena *arena = dr_arena_create(DR_ERR_BYTES);
    DR_AUTO(json) json_t *summary = nullptr;
    DR_TRY(dr_job_read_summary(q, op_id, &summary, err));
    struct dr_warnings *list = dr_plan_stored_warnings(summary, arena);
    bool has_danger = false;
    for (struct dr_warning *w = dr_warnings_first(list); w != nullptr; w = w->next) {
        if (w->accept == nullptr && may_take_other_rows(w)) {
            w->accept = dr_warning_type(w->code)->name;
            has_danger = true;
        }
    }
    if (!has_danger) {
        return DR_OK;
    }
    DR_AUTO(json) json_t *decided = json_pack("{s:[]}", "accept");
    DR_TRY(dr_queue_decisions(q, op_id, json_object_get(decided, "accept"), err));
    return dr_decisions_guard(list, decided, nullptr) == DR_OK
               ? DR_OK
               : dr_undecided_fail(op_id, list, err);
}
