/* SPDX-License-Identifier: Apache-2.0 */
/* Decides whether an archived row has outlasted its operation, because it was only masked or has
 * come back. Its key was then not free for another person, whatever else has changed. One thread.
 */
#include "engine/privacy/erasure/erasure_private.h"
#include "engine/queue/later.h"

bool erasure_row_is_masked(const struct dr_archived_row *row)
{
    DR_AUTO(json)
    json_t *schema = row->schema != NULL ? json_loads(row->schema, JSON_ALLOW_NUL, NULL) : NULL;
    return json_object_get(schema, "mask") != NULL;
}

static enum dr_code read_returns(struct erasure_returns *r, struct dr_err *err)
{
    struct dr_later_ops later = {0};
    const enum dr_code rc = dr_queue_later_ops(r->queue, r->op_id, INT64_MAX, &later, err);
    json_decref(later.ops);
    r->is_read = rc == DR_OK;
    r->since = later.back_since;
    r->is_whole = later.was_complete && !r->has_conflicts;
    return rc;
}

/* No record says which rows a restore has chosen. So a return of only some rows is enough only
 * where the erasure would know of another owner of the key. */
enum dr_code erasure_item_has_lasted(struct erasure_returns *r, struct erasure_item *item,
                                     const struct erasure_marks *m, bool *has_out,
                                     struct dr_err *err)
{
    const json_t *place = NULL;
    for (size_t i = 0; place == NULL && i < json_array_size(m->nearby); i++) {
        const json_t *one = json_array_get(m->nearby, i);
        place = !erasure_place_does(one, "keep") && erasure_item_has_key(item, m, one) ? one : NULL;
    }
    *has_out = place != NULL && erasure_row_is_masked(item->row);
    if (place != NULL && !*has_out && r->op_id != 0) {
        const dr_wall_ms began = m->stored.record.started_at;
        DR_TRY(r->is_read ? DR_OK : read_returns(r, err));
        *has_out = r->since != 0 && (began == 0 || r->since <= began) &&
                   (r->is_whole || dr_json_get_flag(place, "knows_owners"));
    }
    return DR_OK;
}
