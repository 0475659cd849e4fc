/* SPDX-License-Identifier: Apache-2.0 */
/* Decides whether an archived row has outlasted its operation, because it was only masked or has
 * come back. Its key was then not free for another person, whatever else has changed. One thread.
 */
#include "base/date.h"
#include "base/json_build.h"
#include "engine/privacy/erasure/erasure_private.h"
#include "engine/queue/later.h"

bool erasure_row_is_masked(const struct dr_archived_row *row)
{
    DR_AUTO(json)
    json_t *schema = row->schema != NULL ? json_loads(row->schema, JSON_ALLOW_NUL, NULL) : NULL;
    return json_object_get(schema, "mask") != NULL;
}

/* A migration may change how the time is spelled. */
bool dr_erasure_add_creation(const char *key, const char *time, struct dr_str *out)
{
    struct dr_date date;
    if (key == NULL || time == NULL || !dr_parse_date(time, &date)) {
        return false;
    }
    dr_str_addf(out, "%s\n%lld", key, (long long)date.seconds);
    return true;
}

static bool take_text(void *text, const char *value, size_t bytes)
{
    dr_str_addn(text, value, bytes);
    return true;
}

bool erasure_item_add_creation(struct erasure_item *item, const json_t *place, struct dr_str *out)
{
    const char *column = dr_json_get_text(place, "created");
    DR_AUTO(str) struct dr_str key = {0};
    DR_AUTO(str) struct dr_str time = {0};
    return column != NULL && erasure_item_values(item, column, take_text, &time) &&
           erasure_item_values(item, dr_json_get_text(place, "key"), take_text, &key) &&
           dr_erasure_add_creation(key.data, time.data, out);
}

/* Another time proves nothing, because a mask or the application may have changed it. */
static bool has_same_creation(struct erasure_item *item, const struct erasure_marks *m,
                              const json_t *place)
{
    char hash[DR_KEYED_HASH_BYTES];
    DR_AUTO(str) struct dr_str text = {0};
    return erasure_item_add_creation(item, place, &text) &&
           erasure_sets_have(m->bound, dr_json_get_text(place, "name"),
                             erasure_hash(m->stored.key, text.data, text.len, hash));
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
                   (r->is_whole || dr_json_get_flag(place, "key_is_final") ||
                    has_same_creation(item, m, place));
    }
    return DR_OK;
}
