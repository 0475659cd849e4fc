/* SPDX-License-Identifier: Apache-2.0 */
/* Turns identifiers into stored hashes, and loads those again. No state; any thread. */
#include <ctype.h>
#include <string.h>

#include "base/array.h"
#include "base/json_build.h"
#include "base/secret.h"
#include "base/url.h"
#include "base/words.h"
#include "engine/address/address.h"
#include "engine/privacy/subject/store.h"
#include "engine/privacy/tombstones/tombstones.h"
#include "store/description.h"

constexpr size_t UUID_TEXT_BYTES = 36;

constexpr int DIGITS = DR_KEYED_HASH_BYTES - 1;
constexpr int MONTHS = 12;
constexpr int FEBRUARY = 1;

char *erasure_hash(const char *key, const char *value, size_t bytes, char out[DR_KEYED_HASH_BYTES])
{
    char folded[ERASURE_VALUE_BYTES_MAX];
    if (bytes > sizeof folded || memchr(value, '@', bytes) == nullptr) {
        return dr_keyed_hash(key, value, bytes, out);
    }
    for (size_t i = 0; i < bytes; i++) {
        folded[i] = (char)tolower((unsigned char)value[i]);
    }
    return dr_keyed_hash(key, folded, bytes, out);
}

size_t erasure_fold(const char *value, size_t bytes, char *out)
{
    size_t length = 0;
    for (size_t i = bytes > 2 && memcmp(value, "\\x", 2) == 0 ? 2 : 0; i < bytes; i++) {
        if (value[i] != '-' || bytes != UUID_TEXT_BYTES) {
            out[length++] = (char)tolower((unsigned char)value[i]);
        }
    }
    return length;
}

void erasure_sets_add(struct erasure_sets *sets, const char *name, const char *key,
                      const char *value, size_t bytes, dr_wall_ms until)
{
    char hash[DR_KEYED_HASH_BYTES];
    if (name != nullptr && bytes > 0 && bytes <= ERASURE_VALUE_BYTES_MAX) {
        erasure_set_put(erasure_sets_open(sets, name), erasure_hash(key, value, bytes, hash),
                        DIGITS, until);
    }
}

bool tombstones_have(const struct tombstones *list, const char *value, size_t bytes)
{
    char hash[DR_KEYED_HASH_BYTES];
    for (const struct tombstones *m = list; m != nullptr; m = m->next) {
        (void)erasure_hash(m->stored.key, value, bytes, hash);
        DR_EACH_SET (set, &m->sets) {
            if (erasure_set_has(set, hash)) {
                return true;
            }
        }
    }
    return false;
}

/* ---- storing ---- */

/* The members of ERASURE_OTHERS. */
static const struct {
    const char *name;
    size_t offset;
} parts[] = {
    {"former", offsetof(struct tombstones, former)},
    {"seen", offsetof(struct tombstones, seen)},
    {"reused", offsetof(struct tombstones, reused)},
    {"shared", offsetof(struct tombstones, shared)},
    {"bound", offsetof(struct tombstones, bound)},
    {"again", offsetof(struct tombstones, again)},
    {"unowned", offsetof(struct tombstones, unowned)},
    {"asked", offsetof(struct tombstones, asked)},
};
constexpr int PARTS = sizeof parts / sizeof parts[0];

static struct erasure_sets *part_of(const struct tombstones *m, size_t i)
{
    return (struct erasure_sets *)((const char *)m + parts[i].offset);
}

/* {IDENTIFIER: {HASH: TIME}} */
static json_t *times_json(const struct erasure_sets *sets)
{
    json_t *all = json_object();
    DR_EACH_SET (set, sets) {
        json_t *times = json_object();
        DR_EACH_MEMBER (hash, set) {
            dr_json_put(&times, hash.text, json_integer(hash.time));
        }
        dr_json_put(&all, set->name, times);
    }
    return all;
}

/* {IDENTIFIER: its hashes, one after the other}, and ERASURE_OTHERS. NULL if a text is not UTF-8.
 */
static char *sets_text(const struct erasure_sets *sets, json_t *others)
{
    DR_AUTO(json) json_t *packed = json_object();
    DR_AUTO(str) struct dr_str all = {};
    DR_EACH_SET (set, sets) {
        dr_str_clear(&all);
        DR_EACH_MEMBER (hash, set) {
            dr_str_add(&all, hash.text);
        }
        dr_json_put(&packed, set->name, json_string(dr_str_text(&all)));
    }
    DR_JSON_MEMBERS (name, part, others) {
        if (json_object_size(part) > 0) {
            dr_json_put(&packed, ERASURE_OTHERS, json_incref(others));
        }
    }
    return packed == nullptr || others == nullptr ? nullptr : dr_json_text(packed);
}

enum dr_code tombstones_store(struct dr_queue *q, const struct tombstones *m, bool is_traced,
                              struct dr_err *err)
{
    DR_AUTO(json) json_t *others = json_object();
    for (size_t i = 0; i < PARTS; i++) {
        dr_json_put(&others, parts[i].name, times_json(part_of(m, i)));
    }
    DR_AUTO(free) char *text = sets_text(&m->sets, others);
    if (text == nullptr) {
        return dr_fail_text(err);
    }
    return dr_queue_trace_erasure(q, m->stored.record.id, m->stored.hashes, text, is_traced, err);
}

struct erasure_sets erasure_hash_values(const struct erasure_sets *values, const char *key)
{
    struct erasure_sets hashes = {};
    DR_EACH_SET (set, values) {
        DR_EACH_MEMBER (value, set) {
            erasure_sets_add(&hashes, set->name, key, value.text, value.bytes, value.time);
        }
    }
    return hashes;
}

static json_t *hash_part(const struct erasure_sets *values, const char *key)
{
    DR_AUTO(sets) struct erasure_sets hashes = erasure_hash_values(values, key);
    return times_json(&hashes);
}

static char *hash_identifiers(const struct dr_erasure_record *r, const char *key)
{
    DR_AUTO(sets) struct erasure_sets sets = erasure_hash_values(&r->identifiers, key);
    DR_AUTO(json)
    json_t *others =
        json_pack("{s:o, s:o, s:o, s:o, s:o, s:o, s:o}", "shared", hash_part(&r->shared, key),
                  "reused", hash_part(&r->reused, key), "bound", hash_part(&r->bound, key), "again",
                  hash_part(&r->again, key), "unowned", hash_part(&r->unowned, key), "former",
                  hash_part(&r->former, key), "asked", hash_part(&r->asked, key));
    return sets_text(&sets, others);
}

void dr_erasure_record_fini(struct dr_erasure_record *r)
{
    json_decref(r->places);
    json_decref(r->covers);
    erasure_sets_fini(&r->identifiers);
    erasure_sets_fini(&r->shared);
    erasure_sets_fini(&r->reused);
    erasure_sets_fini(&r->again);
    erasure_sets_fini(&r->unowned);
    erasure_sets_fini(&r->asked);
    erasure_sets_fini(&r->former);
    erasure_sets_fini(&r->bound);
}

static char *hide_places(const json_t *places)
{
    char url[DR_URL_BYTES];
    DR_AUTO(json) json_t *hidden = json_array();
    for (size_t i = 0; i < json_array_size(places); i++) {
        json_t *place = json_copy(json_array_get(places, i));
        const char *store = dr_json_get_text(place, "store");
        if (store != nullptr) {
            dr_json_put(&place, "store", json_string(dr_secret_hide_url(store, url, sizeof url)));
        }
        dr_json_push(&hidden, place);
    }
    return hidden == nullptr ? nullptr : dr_json_text(hidden);
}

/* The same day of the next month, or the last day of that month. */
static dr_wall_ms one_month_after(dr_wall_ms at)
{
    static const int days[MONTHS] = {31, 28, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31};
    const time_t seconds = (time_t)(at / DR_SECOND_MS);
    struct tm t = {};
    (void)gmtime_r(&seconds, &t);
    const int year = t.tm_year + 1900;
    const bool is_leap = year % 4 == 0 && (year % 100 != 0 || year % 400 == 0);
    const int next = (t.tm_mon + 1) % MONTHS;
    const int next_days = days[next] + (next == FEBRUARY && is_leap);
    const int ahead = days[t.tm_mon] + (t.tm_mon == FEBRUARY && is_leap) -
                      (t.tm_mday > next_days ? t.tm_mday - next_days : 0);
    return at + (dr_wall_ms)ahead * DR_DAY_MS;
}

enum dr_code dr_erasure_draft(struct dr_queue *q, const struct dr_erasure_record *erasure,
                              struct dr_erasure_draft *out, struct dr_err *err)
{
    *out = (struct dr_erasure_draft){};
    DR_TRY(dr_queue_hash_key(q, true, out->key, err));
    out->covers = erasure->covers;
    out->record.must_verify = erasure->must_verify;
    out->record.people = erasure->people;
    out->record.received_at = erasure->received_at > 0 ? erasure->received_at : dr_queue_now(q);
    out->record.due_at = one_month_after(out->record.received_at);
    out->places = hide_places(erasure->places);
    out->hashes = hash_identifiers(erasure, out->key);
    return out->places == nullptr || out->hashes == nullptr ? dr_fail_text(err) : DR_OK;
}

/* ---- loading ---- */

static enum dr_code parse_stored(const char *text, json_t **out, struct dr_err *err)
{
    return dr_json_parse_upto("record of an erasure", text, strlen(text), strlen(text), out, err);
}

static enum dr_code unpack_hashes(struct tombstones *m, struct dr_err *err)
{
    const char *name = nullptr, *hash = nullptr;
    json_t *all = nullptr, *time = nullptr;
    DR_AUTO(json) json_t *packed = nullptr;
    const enum dr_code rc = parse_stored(m->stored.hashes, &packed, err);
    const json_t *others = json_object_get(packed, ERASURE_OTHERS);
    for (size_t i = 0; i < PARTS; i++) {
        json_object_foreach(json_object_get(others, parts[i].name), name, all)
        {
            json_object_foreach(all, hash, time)
            {
                erasure_set_put(erasure_sets_open(part_of(m, i), name), hash, strlen(hash),
                                json_integer_value(time));
            }
        }
    }
    json_object_foreach(packed, name, all)
    {
        for (size_t at = 0; at + DIGITS <= json_string_length(all); at += DIGITS) {
            erasure_set_put(erasure_sets_open(&m->sets, name), json_string_value(all) + at, DIGITS,
                            m->until);
        }
    }
    return rc;
}

enum dr_code tombstones_reset(struct tombstones *m, struct dr_err *err)
{
    erasure_sets_fini(&m->sets);
    erasure_sets_fini(&m->seen);
    const enum dr_code rc = unpack_hashes(m, err);
    DR_EACH_SET (set, &m->shared) {
        erasure_sets_remove(&m->sets, strchr(set->name, '.') != nullptr ? set : nullptr);
    }
    return rc;
}

static struct tombstones *create_tombstones(dr_wall_ms until)
{
    struct tombstones m = {.arena = dr_arena_create(ERASURE_VALUE_BYTES_MAX), .until = until};
    return dr_memdup(&m, sizeof m);
}

static bool is_subset(const struct erasure_sets *a, const struct erasure_sets *b)
{
    bool has_all = true;
    DR_EACH_SET (set, a) {
        DR_EACH_MEMBER (hash, set) {
            has_all = has_all && erasure_sets_have(b, set->name, hash.text);
        }
    }
    return has_all;
}

/* Another owner of one person's id may be a person of the other erasure. Open erasures differ in
 * how far they have come. */
static bool can_merge(const struct tombstones *a, const struct tombstones *b)
{
    if (a->stored.record.state == DR_ERASURE_OPEN || b->stored.record.state == DR_ERASURE_OPEN) {
        return false;
    }
    return a->former.first == nullptr && b->former.first == nullptr && a->reused.first == nullptr &&
           b->reused.first == nullptr && a->again.first == nullptr && b->again.first == nullptr &&
           is_subset(&a->unowned, &b->unowned) && is_subset(&b->unowned, &a->unowned) &&
           strcmp(a->stored.key, b->stored.key) == 0 &&
           strcmp(a->stored.places, b->stored.places) == 0;
}

enum dr_code tombstones_add(struct dr_queue *q, const struct dr_erasure *e, bool may_merge,
                            struct tombstones **list, struct dr_err *err)
{
    DR_AUTO(tombstones)
    struct tombstones *m = create_tombstones(e->done_at != 0 ? e->done_at : INT64_MAX);
    struct tombstones *same = may_merge ? *list : nullptr;
    DR_TRY(dr_queue_erasure_hashes(q, e->id, &m->stored, err));
    dr_identity_drop_changing(m->stored.places); /* or no two records would merge */
    m->stored.record = *e;
    DR_TRY(unpack_hashes(m, err));
    while (same != nullptr && !can_merge(same, m)) {
        same = same->next;
    }
    if (same == nullptr) {
        DR_TRY(parse_stored(m->stored.places, &m->texts, err));
        m->places = erasure_places_parse(m->arena, m->texts);
        m->next = *list;
        *list = m;
        m = nullptr;
        return DR_OK;
    }
    same->until = m->until > same->until ? m->until : same->until;
    erasure_sets_merge(&same->sets, &m->sets);
    erasure_sets_merge(&same->shared, &m->shared);
    erasure_sets_merge(&same->bound, &m->bound);
    erasure_sets_merge(&same->seen, &m->seen);
    return DR_OK;
}

enum dr_code tombstones_draft(const struct dr_erasure_record *erasure, struct erasure_place *places,
                              struct tombstones **out, struct dr_err *err)
{
    struct tombstones *m = *out = create_tombstones(INT64_MAX);
    m->places = places;
    memset(m->stored.key, '0', sizeof m->stored.key - 1); /* these hashes are never stored */
    m->stored.hashes = hash_identifiers(erasure, m->stored.key);
    return m->stored.hashes == nullptr ? dr_fail_text(err) : unpack_hashes(m, err);
}

void tombstones_clear(struct tombstones *m)
{
    erasure_sets_fini(&m->sets);
    for (size_t i = 0; i < PARTS; i++) {
        erasure_sets_fini(part_of(m, i));
    }
}

void tombstones_destroy(struct tombstones *list)
{
    while (list != nullptr) {
        DR_AUTO(free) struct tombstones *m = list;
        list = m->next;
        dr_erasure_draft_fini(&m->stored);
        json_decref(m->texts);
        dr_arena_destroy(m->arena);
        tombstones_clear(m);
        dr_free(m->nearby);
    }
}

/* ---- stores ---- */

/* User 42 of another database is somebody else. */
static bool is_nearby(const struct erasure_place *place, const struct erasure_origin *origin)
{
    const char *url = place->store, *id = place->database_id;
    return (url != nullptr && origin->url != nullptr &&
            dr_url_is_same_location(url, origin->url)) ||
           (id != nullptr && origin->database_id != nullptr &&
            dr_identity_shares_word(id, origin->database_id));
}

static enum dr_code ask_aliases(struct dr_queue *q, const char *url, const char *table,
                                json_t *list, struct dr_err *err)
{
    DR_AUTO(set) struct dr_set names = {};
    const struct dr_store_description *store = dr_store_describe(url);
    if (store != nullptr && store->subject != nullptr && store->subject->find_aliases != nullptr) {
        DR_TRY(store->subject->find_aliases(q, url, table, &names, err));
    }
    for (size_t i = 0; i < names.count; i++) {
        DR_TRY(dr_json_add(list, json_string(dr_set_key(&names, i, nullptr)), err));
    }
    return DR_OK;
}

enum dr_code dr_erasure_find_aliases(struct dr_queue *q, const char *url, json_t *answers,
                                     struct dr_arena *a, struct erasure_place *places,
                                     struct dr_err *err)
{
    DR_EACH_PLACE (place, places) {
        const char *at = url != nullptr ? url : place->store;
        if (place->table == nullptr) {
            continue;
        }
        DR_AUTO(free) char *key = dr_asprintf("%s\n%s", at, place->table);
        if (json_object_get(answers, key) == nullptr) {
            (void)json_object_set_new_nocheck(answers, key, json_array());
            DR_TRY(ask_aliases(q, at, place->table, json_object_get(answers, key), err));
        }
        DR_JSON_EACH (name, json_object_get(answers, key)) {
            erasure_place_add_alias(a, place, json_string_value(name));
        }
    }
    return DR_OK;
}

bool tombstones_select(struct tombstones *list, const struct erasure_origin *origin)
{
    bool is_any = false;
    for (struct tombstones *m = list; m != nullptr; m = m->next) {
        size_t count = 0, room = 0;
        dr_free(m->nearby);
        m->nearby = nullptr;
        DR_EACH_PLACE (place, origin->at <= m->until ? m->places : nullptr) {
            if (is_nearby(place, origin)) {
                DR_ARRAY_GROW(m->nearby, count, room);
                m->nearby[count++] = *place;
            }
        }
        for (size_t i = 0; i < count; i++) {
            m->nearby[i].next = i + 1 < count ? &m->nearby[i + 1] : nullptr;
        }
        is_any |= count > 0;
    }
    return is_any;
}

enum dr_code tombstones_select_for(struct tombstones *list, struct dr_queue *q,
                                   const struct dr_op *op, bool *is_any_out, struct dr_err *err)
{
    struct dr_undo_facts facts = {};
    const enum dr_code rc = list == nullptr ? DR_OK : dr_queue_undo_facts(q, op->id, &facts, err);
    const struct erasure_origin origin = {op->store_url, facts.store.database, op->created_at};
    json_decref(facts.fit);
    *is_any_out = rc == DR_OK && tombstones_select(list, &origin);
    return rc;
}

/* With `match`, it must also compare those columns, or names with that template. */
static bool has_place(const struct erasure_place *place, const struct erasure_place *wanted,
                      const struct erasure_fields *match)
{
    const struct erasure_origin origin = {wanted->store, wanted->database_id, 0};
    bool has = false;
    for (; !has && place != nullptr; place = place->next) {
        has = erasure_place_is_named(place, wanted->table) && is_nearby(place, &origin);
        DR_EACH_FIELD (f, has ? match : nullptr) {
            const char *compared = erasure_text(place->match, f->path);
            has &=
                wanted->table != nullptr ? compared != nullptr : dr_is_same_text(compared, f->text);
            has &= wanted->action == ERASURE_KEEP || place->action != ERASURE_KEEP;
        }
    }
    return has;
}

static enum dr_code read_places(struct dr_queue *q, int64_t id, json_t **out, struct dr_err *err)
{
    DR_AUTO(erasure_draft) struct dr_erasure_draft d = {};
    DR_TRY(dr_queue_erasure_hashes(q, id, &d, err));
    return parse_stored(d.places, out, err);
}

enum dr_code dr_erasure_read_plan(struct dr_queue *q, int64_t op_id, const char *url,
                                  struct dr_address_plan *out, struct dr_err *err)
{
    struct dr_erasure e;
    struct dr_op op = {};
    DR_AUTO(json) json_t *places = nullptr;
    enum dr_code rc = dr_queue_erasure(q, op_id, &e, err);
    if (rc == DR_NOT_FOUND) {
        dr_err_clear(err);
        rc = DR_OK;
    } else if (rc == DR_OK && (rc = dr_queue_op(q, op_id, &op, err)) == DR_OK) {
        rc = read_places(q, e.id, &places, err);
    }
    *out = (struct dr_address_plan){.op_id = op_id, .at = op.created_at};
    DR_AUTO(arena) struct dr_arena *arena = dr_arena_create(ERASURE_VALUE_BYTES_MAX);
    DR_EACH_PLACE (place, erasure_places_parse(arena, places)) {
        if (out->identity.database[0] == '\0' && place->database_id != nullptr &&
            is_nearby(place, &(struct erasure_origin){.url = url})) {
            dr_copy_text(out->identity.database, sizeof out->identity.database, place->database_id);
        }
    }
    return rc;
}

enum dr_code dr_erasure_is_place_among(struct dr_queue *q, int64_t id, const char *name,
                                       const struct erasure_place *places, bool *is_out,
                                       struct dr_err *err)
{
    DR_AUTO(json) json_t *own = nullptr;
    DR_AUTO(arena) struct dr_arena *arena = dr_arena_create(ERASURE_VALUE_BYTES_MAX);
    DR_TRY(read_places(q, id, &own, err));
    *is_out = true;
    DR_EACH_PLACE (place, erasure_places_parse(arena, own)) {
        *is_out &= !dr_is_same_text(place->name, name) || has_place(places, place, place->match);
    }
    return DR_OK;
}

enum dr_code dr_erasure_has_places(struct dr_queue *q, int64_t id, struct erasure_place *places,
                                   bool *has_out, struct dr_err *err)
{
    DR_AUTO(json) json_t *own = nullptr;
    const enum dr_code rc = read_places(q, id, &own, err);
    *has_out = true;
    DR_AUTO(arena) struct dr_arena *arena = dr_arena_create(ERASURE_VALUE_BYTES_MAX);
    const struct erasure_place *recorded = erasure_places_parse(arena, own);
    DR_EACH_PLACE (place, places) {
        *has_out &= has_place(recorded, place, place->match);
    }
    return rc;
}

bool tombstones_cover(const struct tombstones *m, const struct tombstones *earlier)
{
    return earlier->places != nullptr && has_place(m->places, earlier->places, nullptr);
}

bool tombstones_agree(const struct tombstones *m, const struct erasure_sets *people,
                      const struct tombstones *earlier)
{
    size_t compared = 0, agreed = 0;
    DR_EACH_SET (set, people) {
        const char *name = set->name;
        bool agrees = false;
        if (strchr(name, '.') != nullptr) {
            continue;
        }
        DR_EACH_MEMBER (hash, set) {
            agrees |= erasure_sets_have(&earlier->sets, name, hash.text) &&
                      erasure_sets_have(&m->sets, name, hash.text);
        }
        compared += erasure_sets_find(&earlier->sets, name) != nullptr;
        agreed += agrees;
    }
    return agreed > 0 && agreed == compared && m->stored.record.id > earlier->stored.record.id &&
           tombstones_cover(m, earlier);
}
