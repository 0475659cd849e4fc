/* SPDX-License-Identifier: Apache-2.0 */
/* Decides whether an archived row has outlasted its operation, because it was only masked or has
 * come back. Its key was then not free for another person, whatever else has changed. One thread.
 */
#include "base/date.h"
#include "base/json_build.h"
#include "engine/privacy/erasure/erasure_private.h"
#include "engine/queue/later.h"

#define LASTED "\nlasted" /* after a token in `bound`, with the time of the row that has */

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

/* What tells a person's row from others with its key. False if nothing does, or if no erased person
 * has had that key. */
static bool add_token(struct erasure_item *item, const struct erasure_marks *m, const json_t *place,
                      struct dr_str *out)
{
    char hash[DR_KEYED_HASH_BYTES];
    const char *column = dr_json_get_text(place, "created"), *path = dr_json_get_text(place, "key");
    const char *name = dr_json_get_text(json_object_get(place, "gives"), path);
    DR_AUTO(str) struct dr_str key = {0};
    DR_AUTO(str) struct dr_str time = {0};
    if ((column == NULL && !dr_json_get_flag(place, "key_is_final")) || name == NULL ||
        erasure_place_does(place, "keep") || !erasure_place_has_table(place, item->row->table)) {
        return false;
    }
    item->columns = json_object_get(place, "columns");
    if (!erasure_item_values(item, path, take_text, &key) ||
        erasure_sets_time(m->sets, name, erasure_hash(m->stored.key, key.data, key.len, hash)) <
            item->at) {
        return false;
    }
    if (column == NULL) {
        dr_str_addf(out, "%s\n", dr_str_text(&key));
        return true;
    }
    return erasure_item_values(item, column, take_text, &time) &&
           dr_erasure_add_creation(key.data, time.data, out);
}

static const json_t *find_bound(const struct erasure_marks *m, const json_t *place,
                                const struct dr_str *text)
{
    char hash[DR_KEYED_HASH_BYTES];
    return json_object_get(json_object_get(m->bound, dr_json_get_text(place, "name")),
                           erasure_hash(m->stored.key, text->data, text->len, hash));
}

/* Another time proves nothing, because a mask or the application may have changed it. */
static bool is_same_row(struct erasure_item *item, const struct erasure_marks *m,
                        const json_t *place)
{
    DR_AUTO(str) struct dr_str token = {0};
    return dr_json_get_flag(place, "key_is_final") ||
           (add_token(item, m, place, &token) && find_bound(m, place, &token) != NULL);
}

bool erasure_item_continues(struct erasure_item *item, const struct erasure_marks *m,
                            const json_t *place)
{
    DR_AUTO(str) struct dr_str token = {0};
    if (!add_token(item, m, place, &token)) {
        return false;
    }
    dr_str_add(&token, LASTED);
    const json_t *since = find_bound(m, place, &token);
    return since != NULL && json_integer_value(since) < item->at;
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
static enum dr_code ask_lasted(struct erasure_returns *r, struct erasure_item *item,
                               const struct erasure_marks *m, const json_t *place, bool *has_out,
                               struct dr_err *err)
{
    *has_out = erasure_row_is_masked(item->row);
    if (!*has_out && r->op_id != 0) {
        const dr_wall_ms began = m->stored.record.started_at;
        DR_TRY(r->is_read ? DR_OK : read_returns(r, err));
        *has_out = r->since != 0 && (began == 0 || r->since <= began) &&
                   (r->is_whole || is_same_row(item, m, place));
    }
    return DR_OK;
}

enum dr_code erasure_item_has_lasted(struct erasure_returns *r, struct erasure_item *item,
                                     const struct erasure_marks *m, bool *has_out,
                                     struct dr_err *err)
{
    *has_out = false;
    for (size_t i = 0; i < json_array_size(m->nearby); i++) {
        const json_t *place = json_array_get(m->nearby, i);
        if (!erasure_place_does(place, "keep") && erasure_item_has_key(item, m, place)) {
            *has_out = erasure_item_continues(item, m, place);
            return *has_out ? DR_OK : ask_lasted(r, item, m, place, has_out, err);
        }
    }
    return DR_OK;
}

static void add_bound(struct erasure_item *item, struct erasure_marks *m, const json_t *place,
                      const struct dr_str *text)
{
    if (text->len <= ERASURE_VALUE_BYTES_MAX && find_bound(m, place, text) == NULL) {
        item->has_failed |= !erasure_sets_add(m->bound, dr_json_get_text(place, "name"),
                                              m->stored.key, text->data, text->len, item->at);
        m->added++;
    }
}

enum dr_code erasure_item_note_own(struct erasure_returns *r, struct erasure_item *item,
                                   struct erasure_marks *m, const json_t *place, struct dr_err *err)
{
    DR_AUTO(str) struct dr_str token = {0};
    bool has_lasted = false;
    if (!add_token(item, m, place, &token)) {
        return DR_OK;
    }
    add_bound(item, m, place, &token);
    DR_TRY(ask_lasted(r, item, m, place, &has_lasted, err));
    if (has_lasted) {
        dr_str_add(&token, LASTED);
        add_bound(item, m, place, &token);
    }
    return DR_OK;
}
