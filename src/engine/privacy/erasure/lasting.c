/* SPDX-License-Identifier: Apache-2.0 */
/* Decides whether an archived row has outlasted its operation, because it was only masked or has
 * come back. Its key was then not free for another person, whatever else has changed. One thread.
 */
#include "base/json_build.h"
#include "base/url.h"
#include "engine/operation/steer.h"
#include "engine/privacy/erasure/erasure_private.h"
#include "engine/undo/conflicts.h"

bool erasure_row_is_masked(const struct dr_archived_row *row)
{
    DR_AUTO(json)
    json_t *schema = row->schema != NULL ? json_loads(row->schema, JSON_ALLOW_NUL, NULL) : NULL;
    return json_object_get(schema, "mask") != NULL;
}

static void take_conflict(void *list, const json_t *line)
{
    dr_json_push(list, json_incref((json_t *)line));
}

static enum dr_code add_return(struct erasure_returns *r, const struct dr_op *op,
                               struct dr_err *err)
{
    r->is_any = true;
    return dr_conflicts_each(r->queue, op->id, take_conflict, &r->missed, err);
}

static enum dr_code add_restore(void *arg, const struct dr_op *op, struct dr_err *err)
{
    struct erasure_returns *r = arg;
    const bool counts = op->source_op == r->op.id && op->ended_at != 0 && op->items_done > 0 &&
                        dr_url_is_same_place(op->store_url, r->op.store_url);
    return counts ? add_return(r, op, err) : DR_OK;
}

static enum dr_code read_returns(struct erasure_returns *r, struct dr_err *err)
{
    const struct dr_op *op = &r->op;
    r->missed = json_array();
    if (op->status == DR_O_ROLLED_BACK || op->undo_round > 0 || dr_op_is_incomplete(op)) {
        DR_TRY(add_return(r, op, err));
    }
    DR_TRY(dr_each_op(r->queue, add_restore, r, err));
    return r->missed == NULL ? dr_fail_text(err) : DR_OK;
}

enum dr_code erasure_item_lasting(struct erasure_returns *r, struct erasure_item *item,
                                  const struct erasure_marks *m, enum erasure_lasting *out,
                                  struct dr_err *err)
{
    bool has_key = false;
    for (size_t i = 0; !has_key && i < json_array_size(m->nearby); i++) {
        const json_t *place = json_array_get(m->nearby, i);
        has_key = !erasure_place_does(place, "keep") && erasure_item_has_key(item, m, place);
    }
    *out = !has_key                           ? ERASURE_OTHER_KEY
           : erasure_row_is_masked(item->row) ? ERASURE_LASTED
                                              : ERASURE_ENDED;
    if (*out != ERASURE_ENDED || r->op.id == 0) {
        return DR_OK;
    }
    DR_TRY(r->missed == NULL ? read_returns(r, err) : DR_OK);
    bool is_back = r->is_any;
    for (size_t i = 0; is_back && i < json_array_size(r->missed); i++) {
        is_back = !erasure_item_is_named(item, json_array_get(r->missed, i));
    }
    *out = is_back ? ERASURE_LASTED : ERASURE_ENDED;
    return DR_OK;
}
