/* SPDX-License-Identifier: Apache-2.0 */
/* Steps that a kind's runner does batch by batch, such as copying a shard. The engine keeps the
 * cursor in the lease's checkpoint; a batch may be repeated from an older cursor. */
#include <inttypes.h>
#include <string.h>

#include "engine/step/step_private.h"

static enum dr_code begin_copy(struct dr_step_run *run, struct dr_err *err)
{
    const struct dr_checkpoint *m = &run->lease->checkpoint;
    if (run->env->session.runner == nullptr) {
        return dr_fail(err, DR_UNSUPPORTED, "step %" PRId64 " has no runner in this drover",
                       run->lease->step_id);
    }
    if (m->cursor_len > DR_CURSOR_BYTES_MAX) {
        return dr_fail(err, DR_CORRUPT, "step %" PRId64 ": a stored cursor of %zu bytes",
                       run->lease->step_id, m->cursor_len);
    }
    run->cursor.len = (uint32_t)m->cursor_len;
    if (m->cursor_len > 0) {
        memcpy(run->cursor.data, m->cursor, m->cursor_len);
    }
    run->lease->needs_probe = false; /* a lost batch is done once more */
    return DR_OK;
}

static enum dr_code batch_copy(struct dr_step_run *run, const struct dr_budget *budget,
                               struct dr_step_report *report, struct dr_err *err)
{
    const struct dr_session *s = &run->env->session;
    struct dr_lease *l = run->lease;
    DR_TRY(run->env->still_mine(run->env->arg, err));
    const enum dr_code rc =
        s->runner->batch(s->impl, run->env, l, budget, &run->cursor, report, err);
    if (rc != DR_OK) {
        *report = (struct dr_step_report){}; /* a batch that failed does not count */
        return rc;
    }
    *(l->is_undo ? &l->checkpoint.undone : &l->checkpoint.done) += report->items;
    dr_step_note_cursor(run, report->is_done);
    return DR_OK;
}

const struct step_ops dr_step_ops_copy = {.name = "copy", .begin = begin_copy, .batch = batch_copy};
