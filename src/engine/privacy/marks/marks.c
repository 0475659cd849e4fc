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
#include "engine/privacy/marks/marks.h"

enum { UUID_TEXT_BYTES = 36 };

enum { DIGITS = DR_KEYED_HASH_BYTES - 1, NUMBER_BYTES = 24, MONTHS = 12, FEBRUARY = 1 };

char *erasure_hash(const char *key, const char *value, size_t bytes, char out[DR_KEYED_HASH_BYTES])
{
    char folded[ERASURE_VALUE_BYTES_MAX];
    if (bytes > sizeof folded || memchr(value, '@', bytes) == NULL) {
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

static void add_hash(json_t *sets, const char *name, const char *hash, dr_wall_ms until)
{
    if (json_object_get(sets, name) == NULL) {
        (void)json_object_set_new_nocheck(sets, name, json_object());
    }
    json_t *set = json_object_get(sets, name);
    const json_t *known = json_object_get(set, hash);
    if (known == NULL || json_integer_value(known) < until) {
        (void)json_object_set_new_nocheck(set, hash, json_integer(until));
    }
}

void erasure_sets_add(json_t *sets, const char *name, const char *key, const char *value,
                      size_t bytes, dr_wall_ms until)
{
    char hash[DR_KEYED_HASH_BYTES];
    if (bytes > 0 && bytes <= ERASURE_VALUE_BYTES_MAX) {
        add_hash(sets, name, erasure_hash(key, value, bytes, hash), until);
    }
}

void erasure_sets_merge(json_t *sets, json_t *more)
{
    const char *name = NULL, *hash = NULL;
    json_t *set = NULL, *until = NULL;
    json_object_foreach(more, name, set)
    {
        json_object_foreach(set, hash, until)
        {
            add_hash(sets, name, hash, json_integer_value(until));
        }
    }
}

void erasure_sets_remove(json_t *sets, const char *name, json_t *hashes)
{
    const char *hash = NULL;
    json_t *ignored = NULL;
    json_object_foreach(hashes, hash, ignored)
    {
        (void)json_object_del(json_object_get(sets, name), hash);
    }
}

bool erasure_marks_have(const struct erasure_marks *list, const char *value, size_t bytes)
{
    char hash[DR_KEYED_HASH_BYTES];
    const char *name = NULL;
    json_t *set = NULL;
    for (const struct erasure_marks *m = list; m != NULL; m = m->next) {
        (void)erasure_hash(m->stored.key, value, bytes, hash);
        json_object_foreach(m->sets, name, set)
        {
            if (json_object_get(set, hash) != NULL) {
                return true;
            }
        }
    }
    return false;
}

/* ---- storing ---- */

/* {IDENTIFIER: its hashes, one after the other}, and ERASURE_OTHERS. NULL if a text is not UTF-8.
 */
static char *sets_text(const json_t *sets, json_t *others)
{
    const char *name = NULL, *hash = NULL;
    json_t *set = NULL, *until = NULL;
    DR_AUTO(json) json_t *packed = json_object();
    DR_AUTO(str) struct dr_str all = {0};
    json_object_foreach((json_t *)sets, name, set)
    {
        dr_str_clear(&all);
        json_object_foreach(set, hash, until)
        {
            dr_str_add(&all, hash);
        }
        dr_json_put(&packed, name, json_string(dr_str_text(&all)));
    }
    json_object_foreach(others, name, set)
    {
        if (json_object_size(set) > 0) {
            dr_json_put(&packed, ERASURE_OTHERS, json_incref(others));
        }
    }
    return packed == NULL ? NULL : dr_json_text(packed);
}

enum dr_code erasure_marks_store(struct dr_queue *q, const struct erasure_marks *m, bool is_traced,
                                 struct dr_err *err)
{
    DR_AUTO(free) char *text = sets_text(m->sets, m->others);
    if (text == NULL) {
        return dr_fail_text(err);
    }
    return dr_queue_trace_erasure(q, m->stored.record.id, m->stored.hashes, text, is_traced, err);
}

static void hash_values(const json_t *identifiers, const char *key, json_t *sets)
{
    const char *name = NULL;
    json_t *values = NULL;
    json_object_foreach((json_t *)identifiers, name, values)
    {
        for (size_t i = 0; i < json_array_size(values); i++) {
            char number[NUMBER_BYTES];
            const json_t *value = json_array_get(values, i);
            (void)snprintf(number, sizeof number, "%lld", (long long)json_integer_value(value));
            const char *text = json_is_integer(value) ? number : json_string_value(value);
            const size_t bytes = text == number ? strlen(number) : json_string_length(value);
            erasure_sets_add(sets, name, key, text, bytes, 0);
        }
    }
}

static json_t *hash_times(json_t *times, const char *key)
{
    const char *name = NULL, *value = NULL;
    json_t *sets = json_object(), *set = NULL, *at = NULL;
    json_object_foreach(times, name, set)
    {
        json_object_foreach(set, value, at)
        {
            erasure_sets_add(sets, name, key, value, strlen(value), json_integer_value(at));
        }
    }
    return sets;
}

static char *hash_identifiers(const json_t *erasure, const char *key)
{
    const char *name = NULL;
    DR_AUTO(json) json_t *sets = json_object();
    json_t *part = NULL;
    DR_AUTO(json)
    json_t *others = json_pack("{s:{}, s:{}, s:{}, s:{}, s:{}}", "shared", "reused", "bound",
                               "again", "unowned");
    hash_values(json_object_get(erasure, "identifiers"), key, sets);
    json_object_foreach(others, name, part)
    {
        hash_values(json_object_get(erasure, name), key, part);
    }
    dr_json_put(&others, "former", hash_times(json_object_get(erasure, "former"), key));
    return others != NULL ? sets_text(sets, others) : NULL;
}

static char *hide_places(const json_t *places)
{
    char url[DR_URL_BYTES];
    DR_AUTO(json) json_t *hidden = json_array();
    for (size_t i = 0; i < json_array_size(places); i++) {
        json_t *place = json_copy(json_array_get(places, i));
        const char *store = dr_json_get_text(place, "store");
        if (store != NULL) {
            dr_json_put(&place, "store", json_string(dr_secret_hide_url(store, url, sizeof url)));
        }
        dr_json_push(&hidden, place);
    }
    return hidden == NULL ? NULL : dr_json_text(hidden);
}

/* The same day of the next month, or the last day of that month. */
static dr_wall_ms one_month_after(dr_wall_ms at)
{
    static const int days[MONTHS] = {31, 28, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31};
    const time_t seconds = (time_t)(at / DR_SECOND_MS);
    struct tm t = {0};
    (void)gmtime_r(&seconds, &t);
    const int year = t.tm_year + 1900;
    const bool is_leap = year % 4 == 0 && (year % 100 != 0 || year % 400 == 0);
    const int next = (t.tm_mon + 1) % MONTHS;
    const int next_days = days[next] + (next == FEBRUARY && is_leap);
    const int ahead = days[t.tm_mon] + (t.tm_mon == FEBRUARY && is_leap) -
                      (t.tm_mday > next_days ? t.tm_mday - next_days : 0);
    return at + (dr_wall_ms)ahead * DR_DAY_MS;
}

enum dr_code dr_erasure_draft(struct dr_queue *q, const json_t *erasure,
                              struct dr_erasure_draft *out, struct dr_err *err)
{
    const dr_wall_ms given = dr_json_get_integer(erasure, "received_ms");
    *out = (struct dr_erasure_draft){0};
    DR_TRY(dr_queue_hash_key(q, true, out->key, err));
    out->record.people = dr_json_get_count(erasure, "people");
    out->record.received_at = given > 0 ? given : dr_queue_now(q);
    out->record.due_at = one_month_after(out->record.received_at);
    out->places = hide_places(json_object_get(erasure, "places"));
    out->hashes = hash_identifiers(erasure, out->key);
    return out->places == NULL || out->hashes == NULL ? dr_fail_text(err) : DR_OK;
}

/* ---- loading ---- */

static enum dr_code parse_stored(const char *text, json_t **out, struct dr_err *err)
{
    return dr_json_parse_upto("record of an erasure", text, strlen(text), strlen(text), out, err);
}

static enum dr_code unpack_hashes(struct erasure_marks *m, struct dr_err *err)
{
    const char *name = NULL;
    json_t *all = NULL;
    DR_AUTO(json) json_t *packed = NULL;
    const enum dr_code rc = parse_stored(m->stored.hashes, &packed, err);
    const json_t *others = json_object_get(packed, ERASURE_OTHERS);
    json_object_foreach(m->others, name, all)
    {
        erasure_sets_merge(all, json_object_get(others, name));
    }
    json_object_foreach(packed, name, all)
    {
        for (size_t at = 0; at + DIGITS <= json_string_length(all); at += DIGITS) {
            char hash[DR_KEYED_HASH_BYTES] = "";
            memcpy(hash, json_string_value(all) + at, DIGITS);
            add_hash(m->sets, name, hash, m->until);
        }
    }
    return rc;
}

enum dr_code erasure_marks_reset(struct erasure_marks *m, struct dr_err *err)
{
    const char *name = NULL;
    json_t *set = NULL;
    (void)json_object_clear(m->sets);
    (void)json_object_clear(m->seen);
    const enum dr_code rc = unpack_hashes(m, err);
    json_object_foreach(m->shared, name, set)
    {
        erasure_sets_remove(m->sets, name, strchr(name, '.') != NULL ? set : NULL);
    }
    return rc;
}

static struct erasure_marks *create_marks(dr_wall_ms until)
{
    struct erasure_marks *m = dr_malloc(sizeof *m);
    json_t *others = json_pack("{s:{}, s:{}, s:{}, s:{}, s:{}, s:{}, s:{}}", "former", "seen",
                               "reused", "shared", "bound", "again", "unowned");
    *m = (struct erasure_marks){.arena = dr_arena_create(ERASURE_VALUE_BYTES_MAX),
                                .sets = json_object(),
                                .others = others,
                                .former = json_object_get(others, "former"),
                                .seen = json_object_get(others, "seen"),
                                .reused = json_object_get(others, "reused"),
                                .shared = json_object_get(others, "shared"),
                                .bound = json_object_get(others, "bound"),
                                .again = json_object_get(others, "again"),
                                .unowned = json_object_get(others, "unowned"),
                                .until = until};
    return m;
}

/* Another owner of one person's id may be a person of the other erasure. */
static bool can_merge(const struct erasure_marks *a, const struct erasure_marks *b)
{
    return json_object_size(a->former) + json_object_size(b->former) == 0 &&
           json_object_size(a->reused) + json_object_size(b->reused) == 0 &&
           json_object_size(a->again) + json_object_size(b->again) == 0 &&
           json_equal(a->unowned, b->unowned) && strcmp(a->stored.key, b->stored.key) == 0 &&
           strcmp(a->stored.places, b->stored.places) == 0;
}

enum dr_code erasure_marks_add(struct dr_queue *q, const struct dr_erasure *e, bool may_merge,
                               struct erasure_marks **list, struct dr_err *err)
{
    DR_AUTO(marks) struct erasure_marks *m = create_marks(e->done_at != 0 ? e->done_at : INT64_MAX);
    struct erasure_marks *same = may_merge ? *list : NULL;
    DR_TRY(dr_queue_erasure_hashes(q, e->id, &m->stored, err));
    dr_identity_drop_changing(m->stored.places); /* or no two records would merge */
    m->stored.record = *e;
    DR_TRY(unpack_hashes(m, err));
    while (same != NULL && !can_merge(same, m)) {
        same = same->next;
    }
    if (same == NULL) {
        DR_TRY(parse_stored(m->stored.places, &m->texts, err));
        m->places = erasure_places_parse(m->arena, m->texts);
        m->next = *list;
        *list = m;
        m = NULL;
        return DR_OK;
    }
    same->until = m->until > same->until ? m->until : same->until;
    erasure_sets_merge(same->sets, m->sets);
    erasure_sets_merge(same->shared, m->shared);
    erasure_sets_merge(same->bound, m->bound);
    erasure_sets_merge(same->seen, m->seen);
    return DR_OK;
}

enum dr_code erasure_marks_draft(const json_t *erasure, struct erasure_place *places,
                                 struct erasure_marks **out, struct dr_err *err)
{
    struct erasure_marks *m = *out = create_marks(INT64_MAX);
    m->places = places;
    memset(m->stored.key, '0', sizeof m->stored.key - 1); /* these hashes are never stored */
    m->stored.hashes = hash_identifiers(erasure, m->stored.key);
    return m->stored.hashes == NULL ? dr_fail_text(err) : unpack_hashes(m, err);
}

void erasure_marks_destroy(struct erasure_marks *list)
{
    while (list != NULL) {
        DR_AUTO(free) struct erasure_marks *m = list;
        list = m->next;
        dr_erasure_draft_fini(&m->stored);
        json_decref(m->texts);
        dr_arena_destroy(m->arena);
        json_decref(m->sets);
        json_decref(m->others);
        dr_free(m->nearby);
    }
}

/* ---- stores ---- */

/* User 42 of another database is somebody else. */
static bool is_nearby(const struct erasure_place *place, const struct erasure_origin *origin)
{
    const char *url = place->store, *id = place->database_id;
    return (url != NULL && origin->url != NULL && dr_url_is_same_place(url, origin->url)) ||
           (id != NULL && origin->database_id != NULL &&
            dr_identity_shares_word(id, origin->database_id));
}

bool erasure_marks_aim(struct erasure_marks *list, const struct erasure_origin *origin)
{
    bool is_any = false;
    for (struct erasure_marks *m = list; m != NULL; m = m->next) {
        size_t count = 0, room = 0;
        dr_free(m->nearby);
        m->nearby = NULL;
        DR_EACH_PLACE (place, origin->at <= m->until ? m->places : NULL) {
            if (is_nearby(place, origin)) {
                DR_ARRAY_GROW(m->nearby, count, room);
                m->nearby[count++] = *place;
            }
        }
        for (size_t i = 0; i < count; i++) {
            m->nearby[i].next = i + 1 < count ? &m->nearby[i + 1] : NULL;
        }
        is_any |= count > 0;
    }
    return is_any;
}

enum dr_code erasure_marks_aim_at(struct erasure_marks *list, struct dr_queue *q,
                                  const struct dr_op *op, bool *is_any_out, struct dr_err *err)
{
    struct dr_undo_facts facts = {0};
    const enum dr_code rc = list == NULL ? DR_OK : dr_queue_undo_facts(q, op->id, &facts, err);
    const struct erasure_origin origin = {op->store_url, facts.store.database, op->created_at};
    json_decref(facts.fit);
    *is_any_out = rc == DR_OK && erasure_marks_aim(list, &origin);
    return rc;
}

/* With `match`, it must also compare those columns, or names with that template. */
static bool has_place(const struct erasure_place *place, const struct erasure_place *wanted,
                      const struct erasure_fields *match)
{
    const struct erasure_origin origin = {wanted->store, wanted->database_id, 0};
    bool has = false;
    for (; !has && place != NULL; place = place->next) {
        has = dr_is_same_text(place->table, wanted->table) && is_nearby(place, &origin);
        DR_EACH_FIELD (f, has ? match : NULL) {
            const char *compared = erasure_text(place->match, f->path);
            has &= wanted->table != NULL ? compared != NULL : dr_is_same_text(compared, f->text);
            has &= wanted->action == ERASURE_KEEP || place->action != ERASURE_KEEP;
        }
    }
    return has;
}

static enum dr_code read_places(struct dr_queue *q, int64_t id, json_t **out, struct dr_err *err)
{
    DR_AUTO(erasure_draft) struct dr_erasure_draft d = {0};
    DR_TRY(dr_queue_erasure_hashes(q, id, &d, err));
    return parse_stored(d.places, out, err);
}

enum dr_code dr_erasure_read_plan(struct dr_queue *q, int64_t op_id, const char *url,
                                  struct dr_address_plan *out, struct dr_err *err)
{
    struct dr_erasure e;
    struct dr_op op = {0};
    DR_AUTO(json) json_t *places = NULL;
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
        if (out->identity.database[0] == '\0' && place->database_id != NULL &&
            is_nearby(place, &(struct erasure_origin){.url = url})) {
            dr_copy_text(out->identity.database, sizeof out->identity.database, place->database_id);
        }
    }
    return rc;
}

enum dr_code dr_erasure_has_places(struct dr_queue *q, int64_t id, struct erasure_place *places,
                                   bool *has_out, struct dr_err *err)
{
    DR_AUTO(json) json_t *own = NULL;
    const enum dr_code rc = read_places(q, id, &own, err);
    *has_out = true;
    DR_AUTO(arena) struct dr_arena *arena = dr_arena_create(ERASURE_VALUE_BYTES_MAX);
    const struct erasure_place *recorded = erasure_places_parse(arena, own);
    DR_EACH_PLACE (place, places) {
        *has_out &= has_place(recorded, place, place->match);
    }
    return rc;
}

bool erasure_marks_cover(const struct erasure_marks *m, const struct erasure_marks *earlier)
{
    return earlier->places != NULL && has_place(m->places, earlier->places, NULL);
}

bool erasure_marks_agree(const struct erasure_marks *m, json_t *people,
                         const struct erasure_marks *earlier)
{
    const char *name = NULL, *hash = NULL;
    json_t *set = NULL, *ignored = NULL;
    size_t compared = 0, agreed = 0;
    json_object_foreach(people, name, set)
    {
        bool agrees = false;
        if (strchr(name, '.') != NULL) {
            continue;
        }
        json_object_foreach(set, hash, ignored)
        {
            agrees |= erasure_sets_have(earlier->sets, name, hash) &&
                      erasure_sets_have(m->sets, name, hash);
        }
        compared += json_object_get(earlier->sets, name) != NULL;
        agreed += agrees;
    }
    return agreed > 0 && agreed == compared && m->stored.record.id > earlier->stored.record.id &&
           erasure_marks_cover(m, earlier);
}
