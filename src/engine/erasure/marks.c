/* SPDX-License-Identifier: Apache-2.0 */
/* Turns identifiers into stored hashes, and loads those again. No state; any thread. */
#include <ctype.h>
#include <string.h>

#include "base/json_build.h"
#include "base/secret.h"
#include "base/url.h"
#include "engine/erasure/erasure_private.h"
#include "engine/undo/address.h"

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

static bool add_hash(json_t *sets, const char *name, const char *hash, dr_wall_ms until)
{
    if (json_object_get(sets, name) == NULL &&
        json_object_set_new(sets, name, json_object()) != 0) {
        return false;
    }
    json_t *set = json_object_get(sets, name);
    const json_t *known = json_object_get(set, hash);
    return (known != NULL && json_integer_value(known) >= until) ||
           json_object_set_new_nocheck(set, hash, json_integer(until)) == 0;
}

bool erasure_sets_add(json_t *sets, const char *name, const char *key, const char *value,
                      size_t bytes, dr_wall_ms until)
{
    char hash[DR_KEYED_HASH_BYTES];
    return bytes == 0 || bytes > ERASURE_VALUE_BYTES_MAX ||
           add_hash(sets, name, erasure_hash(key, value, bytes, hash), until);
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

/* {IDENTIFIER: its hashes, one after the other}. A former value is under "IDENTIFIER\tTIME". */
char *erasure_sets_text(const json_t *sets, const json_t *former)
{
    const char *name = NULL, *hash = NULL;
    json_t *set = NULL, *until = NULL;
    json_t *packed = json_object();
    struct dr_str all = {0};
    json_object_foreach((json_t *)sets, name, set)
    {
        dr_str_clear(&all);
        json_object_foreach(set, hash, until)
        {
            dr_str_add(&all, hash);
        }
        dr_json_put(&packed, name, all.is_short ? NULL : json_string(dr_str_text(&all)));
        json_object_foreach(json_object_get(former, name), hash, until)
        {
            dr_str_clear(&all);
            dr_str_addf(&all, "%s\t%lld", name, (long long)json_integer_value(until));
            const char *others = json_string_value(json_object_get(packed, dr_str_text(&all)));
            dr_json_put(&packed, dr_str_text(&all),
                        all.is_short ? NULL
                                     : json_sprintf("%s%s", others != NULL ? others : "", hash));
        }
    }
    char *text = packed == NULL ? NULL : dr_json_text(packed);
    dr_str_fini(&all);
    json_decref(packed);
    return text;
}

static char *hash_identifiers(const json_t *identifiers, const char *key)
{
    const char *name = NULL;
    json_t *values = NULL;
    json_t *sets = json_object();
    bool is_fine = sets != NULL;
    json_object_foreach((json_t *)identifiers, name, values)
    {
        for (size_t i = 0; is_fine && i < json_array_size(values); i++) {
            char number[NUMBER_BYTES];
            const json_t *value = json_array_get(values, i);
            (void)snprintf(number, sizeof number, "%lld", (long long)json_integer_value(value));
            const char *text = json_is_integer(value) ? number : json_string_value(value);
            is_fine = text == NULL || erasure_sets_add(sets, name, key, text, strlen(text), 0);
        }
    }
    char *text = is_fine ? erasure_sets_text(sets, NULL) : NULL;
    json_decref(sets);
    return text;
}

static char *hide_places(const json_t *places)
{
    char url[DR_URL_BYTES];
    json_t *hidden = json_array();
    for (size_t i = 0; i < json_array_size(places); i++) {
        json_t *place = json_copy(json_array_get(places, i));
        const char *store = json_string_value(json_object_get(place, "store"));
        if (store != NULL) {
            dr_json_put(&place, "store", json_string(dr_secret_hide_url(store, url, sizeof url)));
        }
        dr_json_push(&hidden, place);
    }
    char *text = hidden == NULL ? NULL : dr_json_text(hidden);
    json_decref(hidden);
    return text;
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
    const dr_wall_ms given = json_integer_value(json_object_get(erasure, "received_ms"));
    *out = (struct dr_erasure_draft){0};
    const enum dr_code rc = dr_queue_hash_key(q, true, out->key, err);
    if (rc != DR_OK) {
        return rc;
    }
    out->record.people = (uint64_t)json_integer_value(json_object_get(erasure, "people"));
    out->record.received_at = given > 0 ? given : dr_queue_now(q);
    out->record.due_at = one_month_after(out->record.received_at);
    out->places = hide_places(json_object_get(erasure, "places"));
    out->hashes = hash_identifiers(json_object_get(erasure, "identifiers"), out->key);
    return out->places == NULL || out->hashes == NULL ? dr_fail_nomem(err) : DR_OK;
}

/* ---- loading ---- */

static enum dr_code parse_stored(const char *text, json_t **out, struct dr_err *err)
{
    return dr_json_parse_upto("record of an erasure", text, strlen(text), strlen(text), out, err);
}

static enum dr_code unpack_hashes(struct erasure_marks *m, const char *text, dr_wall_ms until,
                                  struct dr_err *err)
{
    const char *name = NULL;
    json_t *all = NULL;
    json_t *packed = NULL;
    bool is_fine = true;
    const enum dr_code rc = parse_stored(text, &packed, err);
    json_object_foreach(packed, name, all)
    {
        char own[ERASURE_VALUE_BYTES_MAX];
        const char *tab = strchr(name, '\t');
        int64_t time = until;
        const bool is_former = tab != NULL && dr_parse_i64(tab + 1, &time);
        (void)snprintf(own, sizeof own, "%.*s",
                       (int)(is_former ? (size_t)(tab - name) : strlen(name)), name);
        for (size_t at = 0; is_fine && at + DIGITS <= json_string_length(all); at += DIGITS) {
            char hash[DR_KEYED_HASH_BYTES] = "";
            memcpy(hash, json_string_value(all) + at, DIGITS);
            is_fine = add_hash(is_former ? m->former : m->sets, own, hash, time);
        }
    }
    json_decref(packed);
    m->until = until > m->until ? until : m->until;
    return is_fine ? rc : dr_fail_nomem(err);
}

enum dr_code erasure_marks_add(struct dr_queue *q, const struct dr_erasure *e, bool may_merge,
                               struct erasure_marks **list, struct dr_err *err)
{
    const dr_wall_ms until = e->done_at != 0 ? e->done_at : INT64_MAX;
    struct dr_erasure_draft d;
    struct erasure_marks *m = may_merge ? *list : NULL;
    enum dr_code rc = dr_queue_erasure_hashes(q, e->id, &d, err);
    while (rc == DR_OK && m != NULL &&
           (json_object_size(m->former) > 0 || strstr(d.hashes, "\\t") != NULL ||
            strcmp(m->stored.key, d.key) != 0 || strcmp(m->stored.places, d.places) != 0)) {
        m = m->next;
    }
    if (rc != DR_OK || m != NULL) {
        rc = rc != DR_OK ? rc : unpack_hashes(m, d.hashes, until, err);
        dr_erasure_draft_fini(&d);
        return rc;
    }
    m = dr_malloc(sizeof *m);
    if (m == NULL) {
        dr_erasure_draft_fini(&d);
        return dr_fail_nomem(err);
    }
    d.record = *e;
    *m = (struct erasure_marks){
        .next = *list, .stored = d, .sets = json_object(), .former = json_object()};
    *list = m;
    rc = m->sets == NULL ? dr_fail_nomem(err) : parse_stored(d.places, &m->places, err);
    return rc == DR_OK ? unpack_hashes(m, d.hashes, until, err) : rc;
}

enum dr_code erasure_marks_draft(const json_t *erasure, struct erasure_marks **out,
                                 struct dr_err *err)
{
    struct erasure_marks *m = *out = dr_malloc(sizeof *m);
    if (m == NULL) {
        return dr_fail_nomem(err);
    }
    *m = (struct erasure_marks){.places = json_incref(json_object_get(erasure, "places")),
                                .sets = json_object(),
                                .former = json_object()};
    memset(m->stored.key, '0', sizeof m->stored.key - 1); /* these hashes are never stored */
    m->stored.hashes = hash_identifiers(json_object_get(erasure, "identifiers"), m->stored.key);
    return m->stored.hashes == NULL ? dr_fail_nomem(err)
                                    : unpack_hashes(m, m->stored.hashes, INT64_MAX, err);
}

void erasure_marks_destroy(struct erasure_marks *list)
{
    while (list != NULL) {
        struct erasure_marks *m = list;
        list = m->next;
        dr_erasure_draft_fini(&m->stored);
        json_decref(m->places);
        json_decref(m->sets);
        json_decref(m->former);
        json_decref(m->nearby);
        dr_free(m);
    }
}

/* ---- stores ---- */

/* User 42 of another database is somebody else. */
static bool is_nearby(const json_t *place, const struct erasure_origin *origin)
{
    const char *url = json_string_value(json_object_get(place, "store"));
    const char *id = json_string_value(json_object_get(place, "database_id"));
    return (url != NULL && origin->url != NULL && dr_url_is_same_place(url, origin->url)) ||
           (id != NULL && origin->database_id != NULL &&
            dr_address_shares_word(id, origin->database_id));
}

enum dr_code erasure_marks_aim(struct erasure_marks *list, const struct erasure_origin *origin,
                               bool *is_any_out, struct dr_err *err)
{
    *is_any_out = false;
    for (struct erasure_marks *m = list; m != NULL; m = m->next) {
        json_decref(m->nearby);
        m->nearby = json_array();
        for (size_t i = 0; origin->at <= m->until && i < json_array_size(m->places); i++) {
            if (is_nearby(json_array_get(m->places, i), origin)) {
                dr_json_push(&m->nearby, json_incref(json_array_get(m->places, i)));
            }
        }
        if (m->nearby == NULL) {
            return dr_fail_nomem(err);
        }
        *is_any_out = *is_any_out || json_array_size(m->nearby) > 0;
    }
    return DR_OK;
}

enum dr_code erasure_marks_aim_at(struct erasure_marks *list, struct dr_queue *q,
                                  const struct dr_op *op, bool *is_any_out, struct dr_err *err)
{
    struct dr_undo_facts facts = {0};
    *is_any_out = false;
    const enum dr_code rc = list == NULL ? DR_OK : dr_queue_undo_facts(q, op->id, &facts, err);
    const struct erasure_origin origin = {op->store_url, facts.store.database, op->created_at};
    json_decref(facts.fit);
    return rc == DR_OK ? erasure_marks_aim(list, &origin, is_any_out, err) : rc;
}
