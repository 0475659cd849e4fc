/* SPDX-License-Identifier: Apache-2.0 */
/* Decides whether an archived row has outlasted its operation, because it was only masked or has
 * come back. Its key was then not free for another person, whatever else has changed. One thread.
 */
#include "base/json_build.h"
#include "engine/privacy/erasure/erasure_private.h"
#include "engine/queue/later.h"

bool erasure_row_is_masked(const struct dr_archived_row *row, const char *column)
{
    DR_AUTO(json)
    json_t *schema = row->schema != NULL ? json_loads(row->schema, JSON_ALLOW_NUL, NULL) : NULL;
    const json_t *mask = json_object_get(schema, "mask");
    return (column != NULL ? json_object_get(mask, column) : mask) != NULL;
}

static bool take_text(void *text, const char *value, size_t bytes)
{
    dr_str_addn(text, value, bytes);
    return true;
}

static bool is_bound(const struct erasure_marks *m, const char *name, const struct dr_str *text)
{
    char hash[DR_KEYED_HASH_BYTES];
    return erasure_sets_have(m->bound, name,
                             erasure_hash(m->stored.key, dr_str_text(text), text->len, hash));
}

/* Compares the item with the row that the person had when they were erased. */
static enum erasure_fate compare_creation(struct erasure_item *item, const struct erasure_marks *m,
                                          const json_t *place)
{
    const char *column = dr_json_get_text(place, "created");
    if (column == NULL || erasure_row_is_masked(item->row, column)) {
        return ERASURE_UNDECIDED;
    }
    DR_AUTO(free) char *name = dr_asprintf("%s.%s", dr_json_get_text(place, "name"), column);
    DR_AUTO(str) struct dr_str text = {0};
    (void)erasure_item_values(item, dr_json_get_text(place, "key"), take_text, &text);
    const bool is_known = is_bound(m, name, &text);
    dr_str_addc(&text, '\n');
    if (!is_known || !erasure_item_values(item, column, take_text, &text)) {
        return ERASURE_UNDECIDED;
    }
    return is_bound(m, name, &text) ? ERASURE_LASTED : ERASURE_REPLACED;
}

static enum dr_code read_returns(struct erasure_returns *r, struct dr_err *err)
{
    struct dr_later_ops later = {0};
    const enum dr_code rc = dr_queue_returns(r->queue, r->op_id, &later, err);
    r->is_read = rc == DR_OK;
    r->since = later.back_since;
    r->is_whole = later.was_complete && !r->has_conflicts;
    return rc;
}

/* No record says which rows a restore has chosen. So a return of only some rows is enough only
 * if the key has no other owner, or the time of creation agrees. */
enum dr_code erasure_item_fate(struct erasure_returns *r, struct erasure_item *item,
                               const struct erasure_marks *m, enum erasure_fate *out,
                               struct dr_err *err)
{
    const json_t *place = NULL;
    for (size_t i = 0; place == NULL && i < json_array_size(m->nearby); i++) {
        const json_t *one = json_array_get(m->nearby, i);
        place = !erasure_place_does(one, "keep") && erasure_item_has_key(item, m, one) ? one : NULL;
    }
    *out = place != NULL ? compare_creation(item, m, place) : ERASURE_UNDECIDED;
    if (place == NULL || *out == ERASURE_REPLACED) {
        return DR_OK;
    }
    bool has_lasted = erasure_row_is_masked(item->row, NULL);
    if (!has_lasted && r->op_id != 0) {
        const dr_wall_ms began = m->stored.record.started_at;
        DR_TRY(r->is_read ? DR_OK : read_returns(r, err));
        has_lasted =
            r->since != 0 && (began == 0 || r->since <= began) &&
            (r->is_whole || *out == ERASURE_LASTED || dr_json_get_flag(place, "key_is_final"));
    }
    *out = has_lasted ? ERASURE_LASTED : ERASURE_UNDECIDED;
    return DR_OK;
}
