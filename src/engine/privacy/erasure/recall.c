/* SPDX-License-Identifier: Apache-2.0 */
/* Compares live items with the hashes of erased people. Runs on the planning thread. */
#include "engine/privacy/erasure/recall.h"

#include <stdlib.h>
#include <string.h>

#include "base/date.h"
#include "base/json_build.h"
#include "base/words.h"
#include "data/age.h"
#include "engine/privacy/erasure/erasure_private.h"
#include "sql/table/outline.h"

/* A time without a zone may be this far from UTC. */
constexpr int64_t ZONE_S_MAX = 14LL * 3600;
constexpr size_t TIME_BYTES = 64;
constexpr int OBJECT_ID_DIGITS = 24;
constexpr int OBJECT_ID_TIME_DIGITS = 8;

struct dr_recall {
    struct dr_queue *queue;
    dr_wall_ms since;
    int64_t op_id;
    struct tombstones *list;
    uint64_t erasures;
    struct erasure_listing spared; /* items of new people */
    json_t *found;                 /* by their text: {IDENTIFIER: VALUE} */
    json_t *doubted;               /* by the same texts: the place of a doubtful item */
    struct dr_set back;        /* the values in items that are certainly from before the erasure */
                               /* Values of the current table, by identifier. */
    struct erasure_sets taken; /* by new people */
    struct erasure_sets confirmed; /* by an item of the erased person */
};

static enum dr_code add_erasure(void *arg, const struct dr_erasure *e, struct dr_err *err)
{
    struct dr_recall *r = arg;
    if (!erasure_is_done(e) || e->done_at < r->since || (r->op_id != 0 && r->op_id != e->op_id)) {
        return DR_OK;
    }
    r->erasures++;
    return tombstones_add(r->queue, e, true, &r->list, err);
}

enum dr_code dr_recall_create(struct dr_queue *q, dr_wall_ms since, int64_t op_id,
                              struct dr_recall **out, struct dr_err *err)
{
    struct dr_recall *r = *out = dr_malloc(sizeof *r);
    *r = (struct dr_recall){.queue = q,
                            .since = since,
                            .op_id = op_id,
                            .found = json_object(),
                            .doubted = json_object()};
    DR_TRY(dr_erasure_trace(q, err));
    return dr_queue_each_erasure(q, since, add_erasure, r, err);
}

void dr_recall_destroy(struct dr_recall *r)
{
    if (r != nullptr) {
        tombstones_destroy(r->list);
        dr_str_fini(&r->spared.first);
        json_decref(r->found);
        json_decref(r->doubted);
        dr_set_fini(&r->back);
        erasure_sets_fini(&r->taken);
        erasure_sets_fini(&r->confirmed);
        dr_free(r);
    }
}

bool dr_recall_is_needed(const struct dr_recall *r, const struct dr_recall_place *place)
{
    for (const struct tombstones *m = r->list; m != nullptr; m = m->next) {
        DR_EACH_PLACE (way, place->places) {
            if (erasure_place_may_fit(way, m)) {
                return true;
            }
        }
    }
    return false;
}

/* ---- an item's key ---- */

struct key_part {
    const char *name;
    json_t *values;
    bool has_failed;
};

static bool take_part(void *arg, const char *value, size_t bytes)
{
    struct key_part *p = arg;
    p->has_failed |=
        json_object_set_new(p->values, p->name, json_stringn_nocheck(value, bytes)) != 0;
    return true;
}

/* {IDENTIFIER: VALUE} for the columns of the key. NULL unless all of them are identifiers. */
static json_t *read_key(const struct dr_recall_place *place, struct erasure_item *item)
{
    struct key_part part = {.values = json_object()};
    bool is_whole = place->key.count > 0;
    for (size_t i = 0; is_whole && i < place->key.count; i++) {
        const char *column = place->key.name[i];
        part.name = erasure_text(place->places->gives, column);
        is_whole = part.name != nullptr && erasure_item_values(item, column, take_part, &part);
    }
    item->has_failed |= part.has_failed;
    if (!is_whole) {
        json_decref(part.values);
    }
    return is_whole ? part.values : nullptr;
}

static bool has_values(const struct tombstones *m, json_t *values)
{
    DR_JSON_MEMBERS (name, value, values) {
        char hash[DR_KEYED_HASH_BYTES];
        erasure_hash(m->stored.key, json_string_value(value), json_string_length(value), hash);
        if (!erasure_sets_have(&m->sets, name, hash)) {
            return false;
        }
    }
    return true;
}

/* An older record, or one of another map, may not have collected the keys of this table. */
static bool collects(const struct tombstones *m, json_t *key)
{
    bool does = false;
    DR_EACH_PLACE (place, m->places) {
        DR_EACH_FIELD (f, place->gives) {
            does |= json_object_get(key, f->text) != nullptr;
        }
    }
    return does;
}

static void note_values(struct erasure_sets *sets, json_t *values)
{
    DR_JSON_MEMBERS (name, value, values) {
        erasure_set_add(erasure_sets_open(sets, name), json_string_value(value));
    }
}

struct given_values {
    struct erasure_sets *sets;
    const char *name;
};

static bool take_given(void *arg, const char *value, size_t bytes)
{
    const struct given_values *g = arg;
    erasure_set_put(erasure_sets_open(g->sets, g->name), value, bytes, 0);
    return false;
}

/* The values that the item gives to other places, such as "users.email". */
static void note_given(struct erasure_sets *sets, const struct erasure_place *place,
                       struct erasure_item *item)
{
    DR_EACH_FIELD (f, place->gives) {
        (void)erasure_item_values(item, f->path, take_given, &(struct given_values){sets, f->text});
    }
}

/* ---- whether an item was made after the erasure ---- */

enum origin { ORIGIN_OLD, ORIGIN_NEW, ORIGIN_DOUBTFUL };

struct creation {
    bool is_object_id;
    struct dr_date date;
};

static bool take_creation(void *arg, const char *value, size_t bytes)
{
    struct creation *c = arg;
    char text[TIME_BYTES];
    dr_copy_text(text, bytes < sizeof text ? bytes + 1 : sizeof text, value);
    if (c->is_object_id) {
        text[OBJECT_ID_TIME_DIGITS] = '\0';
        c->date = (struct dr_date){.seconds = strtoll(text, nullptr, 16)};
        return bytes == OBJECT_ID_DIGITS;
    }
    int64_t number = 0;
    const bool is_date = dr_parse_date(text, &c->date);
    if ((is_date && !c->date.is_unix) || !dr_parse_i64(text, &number)) {
        return is_date;
    }
    const enum dr_time_type unit = dr_time_guess((double)number);
    if (unit == DR_TIME_UNKNOWN) {
        return false;
    }
    c->date = (struct dr_date){.seconds = number / dr_time_per_second(unit)};
    return true;
}

static bool read_creation(const struct dr_recall_place *place, struct erasure_item *item,
                          struct dr_date *out)
{
    for (size_t i = 0; i < place->created.count; i++) {
        const char *path = place->created.name[i];
        struct creation c = {.is_object_id = strstr(path, "$oid") != nullptr};
        if (erasure_item_values(item, path, take_creation, &c)) {
            *out = c.date;
            return true;
        }
    }
    return false;
}

/* When the last of these values was erased. */
static dr_wall_ms erased_at(const struct tombstones *m, json_t *values)
{
    dr_wall_ms at = 0;
    DR_JSON_MEMBERS (name, value, values) {
        char hash[DR_KEYED_HASH_BYTES];
        erasure_hash(m->stored.key, json_string_value(value), json_string_length(value), hash);
        const dr_wall_ms own = erasure_sets_time(&m->sets, name, hash);
        at = own > at ? own : at;
    }
    return at != 0 ? at : m->until;
}

/* Somebody who returns brings their address or phone number along, but not their ids. */
static bool has_own_value(json_t *values)
{
    DR_JSON_MEMBERS (name, value, values) {
        const bool is_identity = strchr(name, '.') == nullptr;
        if (strchr(json_string_value(value), '@') != nullptr ||
            (is_identity && !dr_outline_has_word(name, "id uid uuid"))) {
            return true;
        }
    }
    return false;
}

/* For an item that has just fitted `way`. The finish of one erasure follows no restore. */
static enum origin judge_origin(const struct dr_recall *r, const struct dr_recall_place *place,
                                const struct tombstones *m, const struct erasure_place *way,
                                struct erasure_item *item, json_t *key)
{
    if (r->op_id != 0 || !(place->is_person || has_own_value(item->fitting))) {
        return ORIGIN_OLD;
    }
    const bool fits_by_key =
        place->key.count == 1 && erasure_find(way->match, place->key.name[0]) != nullptr;
    const bool has_old_key =
        place->is_key_lasting && (fits_by_key || (key != nullptr && has_values(m, key)));
    struct dr_date created;
    if (!read_creation(place, item, &created)) {
        return has_old_key ? ORIGIN_OLD : ORIGIN_DOUBTFUL;
    }
    const int64_t erased_s = erased_at(m, item->fitting) / DR_SECOND_MS;

    if (created.seconds >= erased_s + (has_old_key ? ZONE_S_MAX : 0)) {
        return ORIGIN_NEW;
    }
    const int64_t span_s = created.is_whole_day ? DR_DAY_MS / DR_SECOND_MS : 0;
    const bool is_earlier = created.seconds + span_s + ZONE_S_MAX < erased_s;
    return has_old_key || is_earlier ? ORIGIN_OLD : ORIGIN_DOUBTFUL;
}

/* The place of the first doubtful item whose person no other item shows to be back, or NULL. */
static const char *find_doubted(const struct dr_recall *r)
{
    DR_JSON_MEMBERS (id, place, r->doubted) {
        json_t *fitting = json_object_get(r->found, id);
        bool is_doubted = fitting != nullptr;
        DR_JSON_MEMBERS (name, value, fitting) {
            is_doubted &= !dr_set_has_text(&r->back, json_string_value(value));
        }
        if (is_doubted) {
            return json_string_value(place);
        }
    }
    return nullptr;
}

/* ---- items ---- */

static void note_found(struct dr_recall *r, const char *place, json_t *fitting, enum origin origin)
{
    DR_AUTO(str) struct dr_str id = {};
    DR_JSON_MEMBERS (name, value, fitting) {
        dr_str_addf(&id, "%s\n%s\n", name, json_string_value(value));
        if (origin == ORIGIN_OLD) {
            (void)dr_set_add_text(&r->back, json_string_value(value));
        }
    }
    (void)json_object_set_new_nocheck(r->found, dr_str_text(&id), json_copy(fitting));
    if (origin == ORIGIN_DOUBTFUL) {
        (void)json_object_set_new_nocheck(r->doubted, dr_str_text(&id), json_string(place));
    }
}

/* Returns whether the item is an erased person's. */
static bool judge_fit(struct dr_recall *r, const struct dr_recall_place *place,
                      const struct tombstones *m, struct erasure_item *item, json_t *key,
                      bool *is_spared_out)
{
    bool is_theirs = false;
    DR_EACH_PLACE (way, place->places) {
        if (!erasure_item_fits(item, m, way) && !item->is_successor) {
            continue;
        }
        const enum origin origin = judge_origin(r, place, m, way, item, key);
        if (origin == ORIGIN_NEW && !place->is_person) {
            continue; /* it does not show that the person is back, nor that they are not */
        }
        if (origin == ORIGIN_NEW || item->is_successor || item->is_unconfirmed ||
            place->is_emptied ||
            (place->starts_at_identity && !has_values(m, key) && collects(m, key))) {
            note_values(&r->taken, item->fitting);
            *is_spared_out = true;
            continue;
        }
        is_theirs = true;
        note_values(&r->confirmed, item->fitting);
        if (way->action != ERASURE_KEEP) {
            note_found(r, way->name, item->fitting, origin);
        }
    }
    return is_theirs;
}

enum dr_code dr_recall_offer(struct dr_recall *r, const struct dr_recall_place *place,
                             const struct dr_archived_row *row, struct dr_err *err)
{
    const struct erasure_place *first = place->places;
    const bool was_deleted = first->action == ERASURE_DELETE;
    struct erasure_item item = {.row = row};
    DR_AUTO(json) json_t *key = read_key(place, &item);
    bool is_theirs = false;
    bool is_new = false, is_spared = false;
    for (const struct tombstones *m = r->list; m != nullptr; m = m->next) {
        is_theirs = judge_fit(r, place, m, &item, key, &is_spared) || is_theirs;
        is_new = is_new || (key != nullptr && has_values(m, key) &&
                            (was_deleted || (first->action == ERASURE_KEEP &&
                                             erasure_item_names_other(&item, m, first))));
    }
    if (is_theirs || is_new) {
        note_values(is_theirs ? &r->confirmed : &r->taken, key);
    }
    if (place->is_person && (is_theirs || is_spared)) {
        note_given(is_theirs ? &r->confirmed : &r->taken, first, &item);
    }
    if (!is_theirs && (is_new || is_spared)) {
        const json_t *value =
            json_object_size(key) == 1 ? json_object_iter_value(json_object_iter(key)) : nullptr;
        erasure_listing_add(&r->spared, first->name, json_string_value(value));
    }
    return erasure_item_fini(&item, err);
}

static void forget_value(struct dr_recall *r, const char *name, const char *value)
{
    char hash[DR_KEYED_HASH_BYTES];
    const char *id = nullptr;
    json_t *fitting = nullptr;
    void *next = nullptr;
    for (struct tombstones *m = r->list; m != nullptr; m = m->next) {
        (void)erasure_set_remove(erasure_sets_find(&m->sets, name),
                                 erasure_hash(m->stored.key, value, strlen(value), hash));
    }
    json_object_foreach_safe(r->found, next, id, fitting)
    {
        const char *own = dr_json_get_text(fitting, name);
        if (own != nullptr && strcmp(own, value) == 0) {
            (void)json_object_del(r->found, id);
        }
    }
}

void dr_recall_end_place(struct dr_recall *r)
{
    DR_EACH_SET (set, &r->taken) {
        DR_EACH_MEMBER (value, set) {
            if (!erasure_sets_have(&r->confirmed, set->name, value.text)) {
                forget_value(r, set->name, value.text);
            }
        }
    }
    erasure_sets_fini(&r->taken);
    erasure_sets_fini(&r->confirmed);
}

json_t *dr_recall_result(const struct dr_recall *r)
{
    json_t *found = json_array();
    DR_JSON_MEMBERS (id, fitting, r->found) {
        dr_json_push(&found, json_incref(fitting));
    }
    return json_pack("{s:s?, s:I, s:I, s:s, s:o}", "doubted", find_doubted(r), "erasures",
                     (json_int_t)r->erasures, "spared", (json_int_t)r->spared.count, "first_spared",
                     dr_str_text(&r->spared.first), "found", found);
}

/* ---- people who may come back ---- */

static enum dr_code add_undoable(void *arg, const struct dr_erasure *e, struct dr_err *err)
{
    struct dr_recall *r = arg;
    return erasure_is_in_force(e) && !e->is_closing
               ? tombstones_add(r->queue, e, true, &r->list, err)
               : DR_OK;
}

enum dr_code dr_recall_create_undoable(struct dr_queue *q, struct dr_recall **out,
                                       struct dr_err *err)
{
    *out = dr_memdup(&(struct dr_recall){.queue = q}, sizeof **out);
    return dr_queue_each_erasure(q, INT64_MAX, add_undoable, *out, err);
}

bool dr_recall_is_empty(const struct dr_recall *r)
{
    return r == nullptr || r->list == nullptr;
}

/* The identifier under which a place records those columns. Another map may have named it. */
static const char *name_columns(const struct erasure_place *place, struct erasure_names columns,
                                struct dr_str *name)
{
    dr_str_clear(name);
    for (size_t i = 0; i < columns.count; i++) {
        const char *given = erasure_text(place->gives, columns.name[i]);
        const char *match = dr_or_empty(erasure_text(place->match, columns.name[i]));
        dr_str_add(name, i > 0 ? "\n" : "");
        if (given != nullptr) {
            dr_str_add(name, given);
        } else if (strlen(match) > 2) { /* {NAME} */
            dr_str_addn(name, match + 1, strlen(match) - 2);
        }
    }
    return dr_str_text(name);
}

/* A shared value that has a time comes from an archive or a restore, and not from a live item. */
static void pick_from(const struct tombstones *m, const char *name, bool is_shared, json_t *values,
                      json_t *picked)
{
    char hash[DR_KEYED_HASH_BYTES];
    const struct erasure_set *set = erasure_sets_find(is_shared ? &m->shared : &m->sets, name);
    DR_JSON_MEMBERS (value, ignored, set != nullptr ? values : nullptr) {
        if (erasure_set_has(set, erasure_hash(m->stored.key, value, strlen(value), hash)) &&
            (!is_shared || erasure_sets_time(&m->shared, name, hash) == 0)) {
            (void)json_object_set_nocheck(picked, value, json_true());
        }
    }
}

void dr_recall_pick(struct dr_recall *r, const struct erasure_place *at, bool is_shared,
                    json_t *values, json_t *picked)
{
    const struct erasure_origin origin = {.url = at->store, .database_id = at->database_id};
    DR_AUTO(str) struct dr_str name = {};
    (void)tombstones_select(r->list, &origin);
    for (const struct tombstones *m = r->list; m != nullptr; m = m->next) {
        DR_EACH_PLACE (place, m->nearby) {
            if (at->table != nullptr && erasure_place_is_named(place, at->table) &&
                (is_shared || place->action == ERASURE_DELETE)) {
                pick_from(m, name_columns(place, at->columns, &name), is_shared, values, picked);
            }
        }
    }
}
