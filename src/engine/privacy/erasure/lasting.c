/* SPDX-License-Identifier: Apache-2.0 */
/* Decides whether an archived row has outlasted its operation, because it was only masked or has
 * come back. Its key was then not free for another person, whatever else has changed. One thread.
 */
#include <string.h>

#include "base/date.h"
#include "base/words.h"
#include "engine/privacy/erasure/erasure_private.h"
#include "engine/queue/later.h"

#define LASTED "\nlasted" /* after a token in `bound`, with the time of the row that has */
constexpr int64_t UNBOUND = INT64_MAX;

bool erasure_row_is_masked(const struct dr_archived_row *row, const char *column)
{
    DR_AUTO(json)
    json_t *schema =
        row->schema != nullptr ? json_loads(row->schema, JSON_ALLOW_NUL, nullptr) : nullptr;
    const json_t *mask = json_object_get(schema, "mask");
    return (column != nullptr ? json_object_get(mask, column) : mask) != nullptr;
}

/* A migration may change how the time is spelled. */
bool dr_erasure_add_creation(const char *key, const char *time, struct dr_str *out)
{
    struct dr_date date;
    if (key == nullptr || time == nullptr || !dr_parse_date(time, &date)) {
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

/* What tells a person's row from others with its key. False if nothing does, or if the key was not
 * yet or never an erased person's. Unlike erasure_item_has_key, it overlooks a later owner. */
static bool add_token(struct erasure_item *item, const struct tombstones *m,
                      const struct erasure_place *place, struct dr_str *out)
{
    char hash[DR_KEYED_HASH_BYTES];
    const char *column = place->created, *path = place->key;
    const char *name = erasure_text(place->gives, path);
    DR_AUTO(str) struct dr_str key = {};
    DR_AUTO(str) struct dr_str time = {};
    item->columns = place->columns;
    if ((column == nullptr && !place->is_key_final) || name == nullptr ||
        place->action == ERASURE_KEEP || !erasure_place_has_table(place, item->row->table) ||
        !erasure_item_values(item, path, take_text, &key)) {
        return false;
    }
    (void)erasure_hash(m->stored.key, dr_str_text(&key), key.len, hash);
    if (erasure_sets_time(&m->sets, name, hash) < item->at ||
        erasure_sets_time(&m->former, name, hash) >= item->at) {
        return false;
    }
    if (column == nullptr) {
        dr_str_addf(out, "%s\n", dr_str_text(&key));
        return true;
    }
    return erasure_item_values(item, column, take_text, &time) &&
           dr_erasure_add_creation(key.data, time.data, out);
}

/* Returns the text's time in `bound`, or UNBOUND. */
static dr_wall_ms find_bound(const struct tombstones *m, const struct erasure_place *place,
                             const struct dr_str *text)
{
    char hash[DR_KEYED_HASH_BYTES];
    (void)erasure_hash(m->stored.key, text->data, text->len, hash);
    return erasure_sets_have(&m->bound, place->name, hash)
               ? erasure_sets_time(&m->bound, place->name, hash)
               : UNBOUND;
}

static bool is_same_row(struct erasure_item *item, const struct tombstones *m,
                        const struct erasure_place *place)
{
    DR_AUTO(str) struct dr_str token = {};
    return place->is_key_final ||
           (add_token(item, m, place, &token) && find_bound(m, place, &token) != UNBOUND);
}

/* Leaves the key and the line break, which say in `bound` that the person's time is known. */
static void drop_time(struct dr_str *token)
{
    token->len = (size_t)(strrchr(token->data, '\n') + 1 - token->data);
    token->data[token->len] = '\0';
}

bool erasure_item_is_replaced(struct erasure_item *item, const struct tombstones *m)
{
    DR_EACH_PLACE (place, m->nearby) {
        const char *column = place->created;
        DR_AUTO(str) struct dr_str token = {};
        if (column != nullptr && add_token(item, m, place, &token)) {
            const bool is_known = find_bound(m, place, &token) != UNBOUND;
            drop_time(&token);
            return !is_known && find_bound(m, place, &token) != UNBOUND &&
                   !erasure_row_is_masked(item->row, column);
        }
    }
    return false;
}

bool erasure_item_continues(struct erasure_item *item, const struct tombstones *m,
                            const struct erasure_place *place)
{
    DR_AUTO(str) struct dr_str token = {};
    if (!add_token(item, m, place, &token)) {
        return false;
    }
    dr_str_add(&token, LASTED);
    return find_bound(m, place, &token) < item->at;
}

enum dr_code erasure_returns_read(struct erasure_returns *r, struct dr_err *err)
{
    struct dr_later_ops later = {};
    if (!r->is_read && r->op_id != 0) {
        DR_TRY(dr_queue_returns(r->queue, r->op_id, &later, err));
        r->is_read = true;
        r->since = later.back_since;
        r->is_whole = later.was_complete && !r->has_conflicts;
    }
    return DR_OK;
}

/* No record says which rows a restore has chosen. So a return of only some rows is enough only
 * if the key has no other owner, or the time of creation agrees. */
static enum dr_code ask_lasted(struct erasure_returns *r, struct erasure_item *item,
                               const struct tombstones *m, const struct erasure_place *place,
                               bool *has_out, struct dr_err *err)
{
    *has_out = erasure_row_is_masked(item->row, nullptr);
    if (!*has_out) {
        const dr_wall_ms began = m->stored.record.started_at;
        DR_TRY(erasure_returns_read(r, err));
        *has_out = r->since != 0 && (began == 0 || r->since <= began) &&
                   (r->is_whole || is_same_row(item, m, place));
    }
    return DR_OK;
}

bool erasure_item_name_row(struct erasure_item *item, const struct erasure_place *place,
                           struct dr_str *out)
{
    const struct dr_sql_shape *shape = &item->row->table->shape;
    bool has_key = shape->key.count > 0 && erasure_place_has_table(place, item->row->table) &&
                   place->action != ERASURE_KEEP && place->action != ERASURE_CLEAR;
    dr_str_add(out, dr_or_empty(place->name));
    for (uint32_t i = 0; has_key && i < shape->key.count; i++) {
        dr_str_addc(out, '\n');
        has_key = erasure_item_values(item, shape->column[shape->key.at[i]].name, take_text, out);
    }
    return has_key;
}

/* After the person's row was last archived, its key may have been somebody else's. */
static bool has_row(const struct tombstones *m, const struct dr_str *name, dr_wall_ms at)
{
    char hash[DR_KEYED_HASH_BYTES];
    (void)erasure_hash(m->stored.key, name->data, name->len, hash);
    const dr_wall_ms seen = erasure_sets_time(&m->seen, DR_ERASURE_ROWS, hash);
    return erasure_sets_time(&m->sets, DR_ERASURE_ROWS, hash) >= at && (seen == 0 || seen >= at);
}

enum dr_code erasure_item_has_lasted(struct erasure_returns *r, struct erasure_item *item,
                                     const struct tombstones *m, bool *has_out, struct dr_err *err)
{
    *has_out = false;
    for (const struct erasure_place *place = m->nearby; place && !*has_out; place = place->next) {
        if (place->action != ERASURE_KEEP && erasure_item_has_key(item, m, place)) {
            *has_out = erasure_item_continues(item, m, place);
            return *has_out || erasure_item_is_replaced(item, m)
                       ? DR_OK
                       : ask_lasted(r, item, m, place, has_out, err);
        }
        DR_AUTO(str) struct dr_str name = {};
        *has_out = item->row->table->is_update && erasure_item_name_row(item, place, &name) &&
                   has_row(m, &name, item->at);
    }
    return DR_OK;
}

/* Keeps the oldest time. */
static void add_bound(struct erasure_item *item, struct tombstones *m,
                      const struct erasure_place *place, const struct dr_str *text)
{
    char hash[DR_KEYED_HASH_BYTES];
    if (find_bound(m, place, text) > item->at && text->len <= ERASURE_VALUE_BYTES_MAX) {
        (void)erasure_set_remove(erasure_sets_find(&m->bound, place->name),
                                 erasure_hash(m->stored.key, text->data, text->len, hash));
        erasure_sets_add(&m->bound, place->name, m->stored.key, text->data, text->len, item->at);
        m->added++;
    }
}

/* A row that fits only by its key may be a former owner's, and must not claim their later rows. */
enum dr_code erasure_item_note_own(struct erasure_returns *r, struct erasure_item *item,
                                   struct tombstones *m, const struct erasure_place *place,
                                   struct dr_err *err)
{
    DR_AUTO(str) struct dr_str token = {};
    bool has_lasted = false;
    if (!add_token(item, m, place, &token) || erasure_find(place->match, place->key) != nullptr) {
        return DR_OK;
    }
    if (!place->is_key_final) {
        DR_AUTO(str) struct dr_str dated = {};
        dr_str_add(&dated, token.data);
        drop_time(&dated);
        add_bound(item, m, place, &dated);
        add_bound(item, m, place, &token);
    }
    DR_TRY(ask_lasted(r, item, m, place, &has_lasted, err));
    if (has_lasted) {
        dr_str_add(&token, LASTED);
        add_bound(item, m, place, &token);
    }
    return DR_OK;
}
