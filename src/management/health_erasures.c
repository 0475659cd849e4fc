/* SPDX-License-Identifier: Apache-2.0 */
/* Finds erasures that are not done by their due date, or not final after their undo period. */
#include "base/json_build.h"
#include "engine/expiry/erasures.h"
#include "management/health_private.h"

static const dr_wall_ms grace_ms = 60LL * 60 * 1000;

struct look {
    struct dr_queue *queue;
    json_t *undone, *unfinal;
};

static enum dr_code look_at(void *arg, const struct dr_erasure *e, struct dr_err *err)
{
    struct look *l = arg;
    const dr_wall_ms now = dr_queue_now(l->queue);
    if (dr_erasure_is_overdue(e, now)) {
        dr_json_push(&l->undone, dr_erasure_json(l->queue, e));
    } else if (e->state == DR_ERASURE_DONE && e->final_at + grace_ms < now) {
        dr_json_push(&l->unfinal, dr_erasure_json(l->queue, e));
    }
    return DR_OK;
}

static void dr_auto_look(struct look *l)
{
    json_decref(l->undone);
    json_decref(l->unfinal);
}

enum dr_code dr_findings_of_erasures(struct dr_queue *q, struct dr_health_report *r,
                                     struct dr_err *err)
{
    DR_AUTO(look) struct look l = {q, json_array(), json_array()};
    DR_TRY(dr_queue_each_erasure(q, INT64_MAX, look_at, &l, err));
    DR_TRY(dr_finding_add(r, "overdue_erasures", true, json_array_size(l.undone),
                          json_incref(l.undone),
                          "these requests are past their due date; drover explain OPERATION says "
                          "why, and drover run OPERATION finishes one",
                          err));
    return dr_finding_add(r, "unfinalized_erasures", false, json_array_size(l.unfinal),
                          json_incref(l.unfinal),
                          "their undo period has ended; drover subject finalize --due makes them "
                          "final, unless drover subject list names a legal hold",
                          err);
}
