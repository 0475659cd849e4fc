/* SPDX-License-Identifier: Apache-2.0 */
/* Removes the older archives that hold nothing but the items of a finally erased person. Nothing
 * could come back from them, and their jobs often name that person. No state; any thread. */
#include "engine/expiry/expiry_private.h"
#include "engine/operation/steer.h"
#include "engine/operation/stored.h"
#include "engine/plan/tier.h"

struct search {
    struct dr_queue *queue;
    struct tombstones *tombstones;
    const char *by;
};

/* A rollback of any other step has work of its own, such as making a table again. */
static enum dr_code check_step(void *arg, const struct dr_step *step, bool *more,
                               struct dr_err *err)
{
    bool *is_plain = arg;
    const bool writes_tier = step->kind == DR_STEP_COMMAND && step->stage == DR_STAGE_TIER;
    *is_plain = *more = step->kind == DR_STEP_ERASE || step->kind == DR_STEP_VERIFY ||
                        step->kind == DR_STEP_COPY || writes_tier;
    return DR_OK;
}

/* The row is at a place that deletes, and at none of those with a value that is not the person's.
 * An id that may have been given out again is not enough. */
static enum dr_code judge_row(const struct tombstones *m, struct erasure_item item,
                              bool *is_theirs_out, struct dr_err *err)
{
    bool is_theirs = false, is_shared = false;
    DR_EACH_PLACE (place, m->nearby) {
        const struct erasure_field *first = erasure_first(place->match);
        if (erasure_item_fits(&item, m, place)) {
            is_theirs = is_theirs || place->action == ERASURE_DELETE;
            is_shared = is_shared || erasure_item_names_other(&item, m, place);
        } else if (place->table != nullptr && place->action != ERASURE_CLEAR &&
                   erasure_place_has_table(place, item.row->table) && first != nullptr &&
                   erasure_item_has(&item, first->path)) {
            is_shared = true;
        }
    }
    *is_theirs_out = is_theirs && !is_shared && !item.is_late;
    return erasure_item_fini(&item, err);
}

static bool has_only_theirs(const struct search *s, const struct dr_op *op)
{
    struct dr_err ignored = {};
    const struct dr_archived_row *row = nullptr;
    struct dr_rows *rows = nullptr;
    uint64_t count = 0;
    bool is_theirs = true;
    enum dr_code rc = dr_archive_view_open_whole(s->queue, op, &rows, &ignored);
    while (rc == DR_OK && is_theirs && (rc = dr_rows_next(rows, &row, &ignored)) == DR_OK &&
           row != nullptr) {
        const struct erasure_item item = erasure_item_of(row, op->created_at);
        rc = judge_row(s->tombstones, item, &is_theirs, &ignored);
        count += row->position.part <= 1;
    }
    const struct dr_rows_gaps gaps = rc == DR_OK ? dr_rows_gaps(rows) : (struct dr_rows_gaps){};
    dr_rows_close(rows);
    return rc == DR_OK && is_theirs && count + gaps.left_out == op->items_done &&
           gaps.damaged_frames + gaps.damaged_items == 0;
}

static enum dr_code look_at_op(void *arg, const struct dr_op *op, struct dr_err *err)
{
    const struct search *s = arg;
    struct dr_err ignored = {};
    bool is_candidate = false;
    uint64_t bytes = 0;
    if (!erasure_may_have_items(op) || op->items_done == 0 || op->parent_id != 0 || op->is_atomic ||
        (op->status != DR_O_DONE && op->status != DR_O_ROLLED_BACK)) {
        return DR_OK;
    }
    DR_TRY(tombstones_select_for(s->tombstones, s->queue, op, &is_candidate, err));
    is_candidate = is_candidate && has_only_theirs(s, op);
    if (is_candidate) {
        DR_TRY(dr_each_step(s->queue, op->id, DR_S_COUNT, check_step, &is_candidate, err));
    }
    /* After a failure, such as a legal hold, it expires when its time has come. */
    if (is_candidate && dr_registry_expire(s->queue, op, s->by, &bytes, &ignored) == DR_OK) {
        DR_TRY(dr_queue_audit(s->queue, op->id, s->by, "its archive held only erased people", err));
    }
    return DR_OK;
}

enum dr_code erasure_expire_emptied(struct dr_queue *q, struct tombstones *tombstones,
                                    const char *by, struct dr_err *err)
{
    return dr_each_op_of(q, DR_OPS_KEPT, look_at_op, &(struct search){q, tombstones, by}, err);
}
