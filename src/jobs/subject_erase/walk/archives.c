/* SPDX-License-Identifier: Apache-2.0 */
/* Completes a search with the identifiers that only the archives of earlier operations know. Only
 * reads. Runs on the thread of the search. */
#include <string.h>

#include "base/date.h"
#include "base/words.h"
#include "data/warning.h"
#include "engine/privacy/erasure/erasure.h"
#include "engine/privacy/erasure/recall.h"
#include "jobs/subject_erase/walk/former.h"
#include "jobs/subject_erase/walk/search.h"

constexpr int64_t ZONE_AHEAD_S_MAX = 14 * 3600;

/* Sets `database_id` of the places, since an older archive may have reached the same database by
 * another URL. Connects to each store that `known` lacks, and adds it there: as "" if that
 * fails. */
static void identify_stores(struct subject_search *s, json_t *known, struct erasure_place *places)
{
    DR_EACH_PLACE (place, subject_ok(s) ? places : nullptr) {
        const char *url = place->store;
        struct dr_store_identity identity = {};
        struct dr_store *store = nullptr;
        struct dr_err ignored = {};
        if (json_object_get(known, url) == nullptr) {
            const bool is_known = dr_store_open(url, &store, &ignored) == DR_OK &&
                                  dr_store_identify(store, nullptr, &identity, &ignored) == DR_OK;
            subject_put(s, known, url, json_string_nocheck(is_known ? identity.database : ""));
            dr_store_close(store);
        }
        place->database_id = dr_arena_strdup(s->arena, dr_json_get_string(known, url));
    }
}

void subject_pick_undoable(struct subject_search *s, const struct subject_site *site,
                           const char *const *path, uint32_t count, bool is_shared, json_t *values,
                           json_t *picked)
{
    if (s->archives == nullptr || dr_recall_is_empty(s->archives->undoable) ||
        json_object_size(values) == 0) {
        return;
    }
    struct erasure_place at = {.store = site->place->url,
                               .table = subject_record_table(s, site),
                               .columns = {.count = count, .name = (const char **)path}};
    identify_stores(s, s->archives->databases, &at);
    dr_recall_pick(s->archives->undoable, &at, is_shared, values, picked);
}

void subject_add_texts(struct erasure_sets *sets, const char *name, const json_t *texts)
{
    struct erasure_set *set = erasure_sets_open(sets, name);
    DR_JSON_EACH (text, texts) {
        erasure_set_put(set, json_string_value(text), json_string_length(text), 0);
    }
}

static bool is_shareable(const struct subject_search *s, const char *name)
{
    bool is_own_name = false;
    DR_EACH_PLACE (place, s->recorded) {
        DR_EACH_FIELD (f, place->shares) {
            is_own_name |= strcmp(f->text, name) == 0;
        }
    }
    return is_own_name;
}

/* The search only checks the recalled values that a lookup takes. Foreign keys need that too. Adds
 * them to s->usable. */
static void check_parent_keys(struct subject_search *s)
{
    for (size_t i = 0; subject_ok(s) && i < s->link_count; i++) {
        const struct subject_link *l = s->link[i];
        struct subject_site parent = *l->parent;
        parent.name = subject_record_name(s, l->parent);
        if (l->key->columns.count == 1 && (parent.is_read || parent.action == DR_SUBJECT_DELETE)) {
            (void)subject_recalled_values(s, &parent, l->key->parent_column[0]);
        }
    }
}

/* Adds the recalled values that the search has not used to a->learned, and returns whether there
 * are any. A unique value counts as reused, not as shared: it was the person's before it was given
 * out again. */
static bool note_shared(struct subject_search *s, struct subject_archives *a)
{
    bool is_any = false;
    check_parent_keys(s);
    DR_JSON_MEMBERS (name, usable, s->usable) {
        const json_t *all = json_object_get(a->recalled, name);
        DR_AUTO(json) json_t *taken = json_array();
        for (size_t i = 0; i < json_array_size(all); i++) { /* both have the same order */
            if (!json_equal(json_array_get(all, i),
                            json_array_get(usable, i - json_array_size(taken)))) {
                subject_push(s, taken, json_incref(json_array_get(all, i)));
            }
        }
        if (json_array_size(taken) > 0) {
            subject_add_texts(is_shareable(s, name) ? &a->learned.shared : &a->learned.reused, name,
                              taken);
            is_any = true;
        }
    }
    return is_any;
}

/* Adds those of `ids` that no item of the place has to `unowned`. Returns whether there are any. */
static bool add_unowned(struct subject_search *s, const struct erasure_place *place,
                        const char *name, json_t *ids)
{
    json_t *list = json_array(), *ignored;
    const char *id;
    json_object_foreach(ids, id, ignored)
    {
        subject_push(s, list, json_string_nocheck(id));
    }
    for (size_t i = 0; json_array_size(list) > 0 && i < s->map->place_count; i++) {
        if (strcmp(s->site[i]->name, place->name) == 0) {
            subject_drop_taken(s, s->site[i], place->key, list);
        }
    }
    const bool is_any = json_array_size(list) > 0 &&
                        erasure_sets_find(&s->archives->learned.unowned, name) == nullptr;
    if (is_any) {
        subject_add_texts(&s->archives->learned.unowned, name, list);
    }
    json_decref(list);
    return is_any;
}

/* As in a live item, an id that nobody has does not name another owner. Adds such ids to the
 * archives' learned.unowned. Empties the sets in `rivals` for the next round, and returns whether
 * that is needed. */
static bool note_unowned(struct subject_search *s, json_t *rivals)
{
    bool is_any = false;
    DR_EACH_PLACE (place, s->recorded) {
        const char *name = erasure_text(place->gives, place->key);
        if (name != nullptr && place->is_person) {
            is_any |= add_unowned(s, place, name, json_object_get(rivals, name));
            subject_put(s, rivals, name, json_object());
        }
    }
    return is_any;
}

static void add_learned(struct dr_erasure_record *record, const struct subject_archives *a)
{
    erasure_sets_merge(&record->shared, &a->learned.shared);
    erasure_sets_merge(&record->reused, &a->learned.reused);
    erasure_sets_merge(&record->unowned, &a->learned.unowned);
    erasure_sets_merge(&record->former, &a->learned.former);
}

struct dr_erasure_record subject_archives_record(struct subject_search *s,
                                                 struct subject_archives *a)
{
    struct dr_erasure_record record =
        subject_ok(s) ? subject_record(s) : (struct dr_erasure_record){};
    identify_stores(s, a->databases, s->recorded);
    if (subject_ok(s) && a->queue != nullptr) {
        DR_AUTO(json) json_t *answers = json_object();
        s->rc = dr_erasure_find_aliases(a->queue, nullptr, answers, s->arena, s->recorded, &s->err);
    }
    if (subject_ok(s) && a->queue != nullptr && a->former == nullptr) {
        subject_former_find(s, a, &record);
    }
    subject_former_add_places(s, a);
    add_learned(&record, a);
    return record;
}

static uint64_t count_items(const struct subject_search *s)
{
    uint64_t count = 0;
    for (size_t i = 0; i < s->site_count; i++) {
        count += s->site[i]->count;
    }
    return count;
}

/* Marks in s->is_found the people whom archives have led to items. Somebody who was erased before
 * is in that erasure's archives, which does not count in a request for several. */
static void mark_found(struct subject_search *s, const json_t *leads)
{
    const size_t count = json_array_size(s->people);
    for (size_t i = 0; i < count; i++) {
        const bool is_new = s->is_on_record == nullptr || !s->is_on_record[i];
        DR_JSON_MEMBERS (name, value, json_array_get(s->people, i)) {
            s->is_found[i] |=
                count == 1 ||
                (is_new && json_object_get(leads, json_string_value(value)) != nullptr);
        }
    }
}

/* ---- keys that had another owner, whom no archive shows ---- */

/* Neither a sequence nor a UUID gives a key out twice. */
bool subject_key_may_recur(const struct dr_sql_table *t)
{
    const struct dr_sql_column *key = t->key.count == 1 ? &t->column[t->key.at[0]] : nullptr;
    return key != nullptr && key->logical != DR_LOGICAL_UUID &&
           !(t->dialect == DR_SQL_POSTGRES && key->has_default);
}

const char *subject_find_joined(const struct dr_sql_table *t)
{
    const bool may_recur = subject_key_may_recur(t);
    for (uint32_t i = 0; may_recur && !t->has_unreadable_column && i < t->column_count; i++) {
        if (!t->column[i].is_stamped &&
            dr_is_listed(t->column[i].name, "created_at created_on created inserted_at "
                                            "date_joined joined_at user_registered")) {
            return t->column[i].name;
        }
    }
    return nullptr;
}

/* The earliest moment that the row's time can mean, or 0. */
static dr_wall_ms joined_at(const struct subject_site *site, const json_t *row)
{
    const struct dr_sql_column *c = dr_sql_table_column(site->table, site->joined);
    const char *text = dr_json_get_text(row, site->joined);
    struct dr_date date;
    if (text == nullptr || !dr_parse_date(text, &date)) {
        return 0;
    }
    const bool has_zone = date.is_unix || c->logical == DR_LOGICAL_TIMESTAMPTZ ||
                          (site->table->dialect == DR_SQL_SQLITE && !date.is_whole_day);
    const int64_t seconds = date.seconds - (has_zone ? 0 : ZONE_AHEAD_S_MAX);
    return seconds <= dr_wall_now() / DR_SECOND_MS ? seconds * DR_SECOND_MS : 0;
}

/* What was archived before a person's row was created is not theirs. Adds such keys to the
 * archives' learned.former, and warns. */
static void note_former(struct subject_search *s, const struct subject_site *site,
                        dr_wall_ms oldest)
{
    const char *key = site->table->column[site->table->key.at[0]].name;
    DR_AUTO(sets) struct erasure_sets times = {};
    DR_JSON_EACH (row, site->rows) {
        const char *id = dr_json_get_text(row, key);
        if (id != nullptr && joined_at(site, row) > oldest) {
            erasure_set_put(erasure_sets_open(&times, key), id, strlen(id),
                            joined_at(site, row) - 1);
        }
    }
    DR_EACH_PLACE (place, times.first != nullptr ? s->recorded : nullptr) {
        const char *name = erasure_text(place->gives, key);
        const bool is_own = name != nullptr && strcmp(place->name, site->name) == 0;
        DR_EACH_MEMBER (id, is_own ? times.first : nullptr) {
            erasure_set_put(erasure_sets_open(&s->archives->learned.former, name), id.text,
                            id.bytes, id.time);
        }
    }
    if (times.first != nullptr) { /* the search may be repeated */
        dr_warnings_add(s->warnings,
                        dr_warn(s->lasting_warnings, DR_WARN_ITEMS_STAY,
                                "%s: what was archived with the person's id before their %s "
                                "counts as somebody else's",
                                site->name, site->joined));
    }
}

/* ---- asking ---- */

/* Warns, and sets the first site's `is_partial`, if the search has left a row alone because its key
 * may be a newcomer's by now. */
static void doubt_live(struct subject_search *s, const struct dr_recollection *r)
{
    int64_t op_id = r->doubted_op;
    DR_EACH_SET (keys, &s->archives->learned.reused) {
        DR_EACH_MEMBER (key, op_id == 0 ? keys : nullptr) {
            op_id = dr_json_get_integer(json_object_get(r->live, keys->name), key.text);
        }
    }
    if (op_id != 0) {
        s->site[0]->is_partial = true;
        dr_warn(s->warnings, DR_WARN_NOT_SEARCHED,
                "operation %lld has archived the person with an id that was "
                "still in use afterwards, but no longer with the given "
                "identifiers; if that is the person, name them by it",
                (long long)op_id);
    }
}

static void ask_archives(struct subject_search *s, struct dr_queue *q, struct subject_archives *a)
{
    dr_wall_ms oldest = 0;
    s->rc = dr_erasure_oldest_archive(q, &oldest, &s->err);
    if (oldest == 0) {
        a->former = a->former != nullptr ? a->former : json_object();
        return;
    }
    DR_AUTO(erasure_record) struct dr_erasure_record record = subject_archives_record(s, a);
    const uint64_t live_items = count_items(s);
    struct dr_recollection r = {.leads = json_object(),
                                .rivals = json_object(),
                                .live = json_object(),
                                .shared = json_object()};
    s->archived_shared = r.shared;
    subject_record_traces(s);
    (void)note_unowned(s, r.rivals);
    for (size_t i = 0; subject_ok(s) && i < s->map->place_count; i++) {
        if (s->site[i]->joined != nullptr) {
            note_former(s, s->site[i], oldest);
        }
    }
    /* A shared value may have led to further ones. Each round leaves more out, so this ends. */
    for (bool is_first = true; subject_ok(s) && (is_first || note_shared(s, a) ||
                                                 (!r.has_unread && note_unowned(s, r.rivals)));
         is_first = false) {
        json_decref(a->recalled);
        add_learned(&record, a);
        s->rc = dr_erasure_recollect(q, &record, s->recorded, &r, &a->recalled, &s->err);
        s->recalled = a->recalled;
        if (subject_ok(s) &&
            (!is_first || json_object_size(s->recalled) + json_object_size(r.shared) > 0)) {
            subject_search_repeat(s);
        }
    }
    if (count_items(s) > live_items) {
        mark_found(s, r.leads);
    }
    doubt_live(s, &r);
    if (r.has_replaced) {
        dr_warn(s->warnings, DR_WARN_ITEMS_STAY,
                "an archived row has the person's id but another time of "
                "creation, so it counts as somebody else's");
    }
    json_decref(r.leads);
    json_decref(r.rivals);
    json_decref(r.live);
    if (r.has_unread) {
        s->site[0]->is_partial = true;
        dr_warn(s->warnings, DR_WARN_NOT_SEARCHED,
                "an earlier archive could not be read, so what only it leads to is not found");
    }
}

static const char *name_key(struct subject_search *s, const struct subject_site *site)
{
    return dr_arena_printf(s->arena, "%s.%s", site->name, subject_key_lookup(site)->term[0].field);
}

/* Removes the keys that an archived item has, since that item says whose the key was. Removes all
 * if an archive cannot be read. Sets s->recorded, and adds to the archives' `referred`. */
static void drop_archived(struct subject_search *s, struct dr_queue *q,
                          const struct subject_site *site, struct dr_set *keys)
{
    const char *name = name_key(s, site);
    DR_AUTO(erasure_record)
    struct dr_erasure_record record = subject_archives_record(s, s->archives);
    DR_AUTO(json) json_t *rivals = json_pack("{s:{}}", name), *recalled = nullptr;
    DR_AUTO(set) struct dr_set all = *keys;
    json_t *rest = json_object_get(rivals, name);
    json_t *sought = subject_member(s->archives->referred, name, json_object);
    struct dr_recollection r = {.rivals = rivals, .sought = s->archives->referred};
    for (size_t i = 0; i < all.count; i++) {
        subject_put(s, rest, dr_set_key(&all, i, nullptr), json_true());
        subject_put(s, sought, dr_set_key(&all, i, nullptr), json_false());
    }
    if (subject_have(s, rivals != nullptr)) {
        s->rc = dr_erasure_recollect(q, &record, s->recorded, &r, &recalled, &s->err);
    }
    const json_t *own = json_object_get(recalled, name);
    for (size_t i = 0; i < json_array_size(own); i++) {
        (void)json_object_del(rest, json_string_value(json_array_get(own, i)));
    }
    *keys = (struct dr_set){};
    for (size_t n = 0, bytes = 0; n < all.count; n++) {
        const char *key = dr_set_key(&all, n, &bytes);
        if (!r.has_unread && json_object_get(rest, key) != nullptr) {
            *dr_set_put(keys, key, bytes) = dr_set_get(&all, key, bytes);
        }
    }
}

/* Marks in s->is_found the people whose own item is gone, and to whom archived items refer. */
static void mark_referred(struct subject_search *s)
{
    for (size_t i = 0; i < s->map->place_count; i++) {
        const struct dr_set *absent = &s->site[i]->absent;
        const json_t *referred =
            absent->count == 0 ? nullptr
                               : json_object_get(s->archives->referred, name_key(s, s->site[i]));
        for (size_t n = 0, bytes = 0; n < absent->count; n++) {
            const char *key = dr_set_key(absent, n, &bytes);
            s->is_found[dr_set_get(absent, key, bytes)] |= dr_json_get_flag(referred, key);
        }
    }
}

/* The application may have deleted a person's own item, and left those that refer to it. Sets the
 * sites' `absent`, and repeats the search if there are such keys. */
static void follow_absent(struct subject_search *s, struct dr_queue *q)
{
    bool is_any = false;
    for (size_t i = 0; subject_ok(s) && s->known == nullptr && i < s->map->place_count; i++) {
        struct dr_set keys = subject_find_absent(s, s->site[i]);
        if (q != nullptr && keys.count > 0) {
            drop_archived(s, q, s->site[i], &keys);
        }
        s->site[i]->absent = keys;
        is_any |= keys.count > 0;
    }
    if (subject_ok(s) && is_any) {
        subject_search_repeat(s);
    }
}

void subject_archives_search(struct subject_search *s, struct dr_queue *q,
                             struct subject_archives *a)
{
    s->archives = a;
    a->queue = q;
    a->databases = json_object();
    a->referred = json_object();
    s->rc = q != nullptr ? dr_recall_create_undoable(q, &a->undoable, &s->err) : DR_OK;
    s->rc =
        subject_ok(s) && q != nullptr ? dr_erasure_list_updated(q, &s->updated, &s->err) : s->rc;
    if (subject_ok(s)) {
        subject_search_run(s);
        follow_absent(s, q);
    }
    if (subject_ok(s) && q != nullptr) {
        mark_referred(s);
        ask_archives(s, q, a);
        mark_referred(s); /* the search may have been repeated */
    }
}

void subject_archives_fini(struct subject_search *s, struct subject_archives *a)
{
    s->recalled = nullptr;
    s->archives = nullptr;
    dr_recall_destroy(a->undoable);
    json_decref(s->archived_shared);
    s->archived_shared = nullptr;
    dr_erasure_record_fini(&a->learned);
    json_decref(a->recalled);
    json_decref(a->referred);
    json_decref(a->former);
    json_decref(a->unclear);
    dr_str_fini(&s->updated);
    json_decref(a->databases);
}
