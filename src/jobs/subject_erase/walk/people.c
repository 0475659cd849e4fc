/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the people's own items before anything else is searched. One line of a request is one
 * person, and that person's item gives the identities that the request lacks. */
#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "base/words.h"
#include "data/decision.h"
#include "data/warning.h"
#include "engine/privacy/subject/guess.h"
#include "jobs/subject_erase/walk/archives.h"
#include "jobs/subject_erase/walk/contradictions.h"
#include "jobs/subject_erase/walk/search.h"

constexpr size_t NOTE_BYTES = 300;
constexpr size_t FORMER_VALUES_MAX = 100; /* each takes a search of its own */

struct mismatch {
    const char *identity; /* a given one that the person's item has with another value, or NULL */
    bool is_used, is_own; /* by an item that can name an account; by one that names the person's */
};

struct resolver {
    struct subject_search *search;
    const json_t *given;
    json_t *doubted; /* as keys "POSITION IDENTITY": found values that also name somebody else */
    bool *is_refused;
    json_t *repeats; /* [SITE, PERSON, ROW] for each further item of a person, such as a guest */
    json_t *led;     /* `given`, with the keys that leads have found */
    json_t *former;  /* by the same keys: whether a given value is a second or former one */
    struct mismatch *mismatch; /* for each person */
    size_t first_mismatch;     /* a position from 1 */
    size_t mismatches;         /* lines whose item has one of their identities with another value */
    size_t reused; /* lines with nothing but a key that was erased before, and has an item again */
    bool has_learned;
    bool has_conflict, is_new; /* in this round */
};

/* ---- whose an item is ---- */

static const char *note_of(size_t person, const char *identity, char note[NOTE_BYTES])
{
    (void)snprintf(note, NOTE_BYTES, "%zu %s", person, identity);
    return note;
}

/* A second item for the person. What was found on the way is given up (r->doubted) before the line
 * is (r->is_refused). */
static void settle(struct resolver *r, const struct dr_subject_lookup *l, size_t person)
{
    char note[NOTE_BYTES];
    r->is_refused[person] = r->is_refused[person] || !r->has_learned;
    for (uint32_t t = 0; r->has_learned && t < l->term_count; t++) {
        for (uint32_t i = 0; i < l->term[t].piece_count; i++) {
            if (l->term[t].piece[i].is_reference) {
                subject_put(r->search, r->doubted, note_of(person, l->term[t].piece[i].text, note),
                            json_string(l->term[t].piece[i].text));
            }
        }
    }
}

/* An identity that the item and the person have with different values, or NULL. May mark
 * s->is_found. */
static const char *find_contradiction(struct subject_search *s, const struct subject_site *site,
                                      const json_t *row, size_t person)
{
    DR_AUTO(json) json_t *texts = json_array();
    const char *identity = nullptr;
    for (uint32_t i = 0; identity == nullptr && i < site->place->lookup_count; i++) {
        const struct dr_subject_term *t = subject_identity_term(&site->place->lookup[i]);
        if (t == nullptr) {
            continue;
        }
        const json_t *own = json_object_get(json_array_get(s->people, person), t->piece[0].text);
        (void)json_array_clear(texts);
        if (json_is_string(own) || json_array_size(own) > 0) {
            subject_extract(s, row, t->field, texts);
        }
        if (json_array_size(texts) > 0 && !subject_values_match(s, site, i, row, nullptr)) {
            identity = t->piece[0].text;
        }
    }
    return identity;
}

/* Sets site->own from the items from `first` on. A further item goes to r->repeats, or to settle.
 * Returns whether somebody has two that conflict. */
static bool assign(struct resolver *r, const struct subject_site *site, size_t first)
{
    struct subject_search *s = r->search;
    DR_AUTO(json) json_t *people = json_array();
    bool has_conflict = false;
    for (size_t n = first; subject_ok(s) && n < json_array_size(site->rows); n++) {
        for (uint32_t i = 0; i < site->place->lookup_count; i++) {
            (void)json_array_clear(people);
            (void)subject_values_match(s, site, i, json_array_get(site->rows, n), people);
            for (size_t k = 0; k < json_array_size(people); k++) {
                const size_t person = (size_t)json_integer_value(json_array_get(people, k));
                site->own[person] = site->own[person] == 0 ? n + 1 : site->own[person];
                if (site->own[person] != n + 1 && !r->has_learned &&
                    subject_is_same_person(s, site, site->own[person] - 1, n)) {
                    subject_push(s, r->repeats,
                                 json_pack("[I, I, O]", (json_int_t)site->index, (json_int_t)person,
                                           json_array_get(site->rows, n)));
                } else if (site->own[person] != n + 1 || subject_has_other_name(s, site, person) ||
                           (r->has_learned &&
                            find_contradiction(s, site, json_array_get(site->rows, n), person) !=
                                nullptr)) {
                    settle(r, &site->place->lookup[i], person);
                    has_conflict = true;
                }
            }
        }
    }
    return has_conflict;
}

/* ---- keys without an item ---- */

struct dr_set subject_find_absent(struct subject_search *s, const struct subject_site *site)
{
    const struct dr_subject_lookup *l = subject_key_lookup(site);
    const json_t *tuples = l != nullptr && site->near_misses == 0
                               ? site->values[l - site->place->lookup].tuples
                               : nullptr;
    DR_AUTO(json) json_t *keys = json_array();
    struct dr_set absent = {};
    for (size_t i = 0; i < json_array_size(tuples); i++) {
        json_t *key = json_array_get(json_array_get(tuples, i), 0);
        json_t *person = json_array_get(subject_values_people(s, site, l, key), 0);
        if (person != nullptr && site->own[json_integer_value(person)] == 0) {
            subject_push(s, keys, json_incref(key));
        }
    }
    if (l != nullptr && json_array_size(keys) > 0) { /* "when" may hide the item */
        subject_drop_taken(s, site, l->term[0].field, keys);
    }
    for (size_t i = 0; i < json_array_size(keys); i++) {
        const json_t *key = json_array_get(keys, i),
                     *people = subject_values_people(s, site, l, key);
        *dr_set_put(&absent, json_string_value(key), json_string_length(key)) =
            (uint64_t)json_integer_value(json_array_get(people, 0));
    }
    return absent;
}

const struct dr_set *subject_absent_at(const struct subject_site *site, const char *path)
{
    const struct dr_subject_lookup *l = site != nullptr ? subject_key_lookup(site) : nullptr;
    return l != nullptr && strcasecmp(l->term[0].field, path) == 0 ? &site->absent : nullptr;
}

/* ---- items that have both a person's key and an identity ---- */

struct tie {
    const struct subject_site *people;
    const struct subject_site *site;        /* of the item */
    const struct dr_subject_lookup *lookup; /* of that site, by an identity */
    const json_t *row;
    json_t *key; /* of the item's account; NULL for a guest */
    size_t person;
    bool has_key, has_identity; /* of that person; at least one is true */
};

typedef void (*tie_visit)(struct resolver *r, const struct tie *t);

static bool has_position(const json_t *list, const json_t *position)
{
    bool has = false;
    for (size_t i = 0; i < json_array_size(list); i++) {
        has |= json_equal(json_array_get(list, i), position);
    }
    return has;
}

static void visit_row(struct resolver *r, const struct subject_site *site, struct tie t,
                      tie_visit visit)
{
    json_t *holders = t.key != nullptr ? subject_values_people(r->search, t.people,
                                                               subject_key_lookup(t.people), t.key)
                                       : nullptr;
    for (uint32_t i = 0; i < site->place->lookup_count; i++) {
        t.lookup = &site->place->lookup[i];
        if (subject_identity_term(t.lookup) == nullptr ||
            !subject_lookup_is_confirmed(t.lookup, t.row)) {
            continue;
        }
        DR_AUTO(json) json_t *all = json_is_array(holders) ? json_copy(holders) : json_array();
        (void)subject_values_match(r->search, site, i, t.row, all);
        for (size_t k = 0; subject_have(r->search, all != nullptr) && k < json_array_size(all);
             k++) {
            t.person = (size_t)json_integer_value(json_array_get(all, k));
            t.has_key = has_position(holders, json_array_get(all, k));
            t.has_identity = k >= json_array_size(holders);
            visit(r, &t);
        }
    }
}

/* Reads the site with what is known so far, and forgets it again. */
static void each_tie(struct resolver *r, const struct subject_site *people,
                     struct subject_site *site, const char *field, tie_visit visit)
{
    struct subject_search *s = r->search;
    subject_site_read(s, site);
    for (size_t n = 0; n < site->seen.ids.count; n++) {
        const json_t *row = json_array_get(site->seen.rows, n);
        DR_AUTO(json) json_t *keys = json_array();
        subject_extract(s, row, field, keys);
        json_t *key = json_array_get(keys, 0);
        key = key != nullptr && !subject_is_placeholder(json_string_value(key)) ? key : nullptr;
        visit_row(r, site, (struct tie){.people = people, .site = site, .row = row, .key = key},
                  visit);
    }
    subject_site_clear(site);
}

/* A replay has the keys on record, and an address may be a newcomer's by now. */
static void each_lead(struct resolver *r, tie_visit visit)
{
    struct subject_search *s = r->search;
    for (size_t i = 0; s->known == nullptr && i < s->map->place_count; i++) {
        const struct dr_subject_place *p = s->map->place[i];
        for (uint32_t k = 0; subject_ok(s) && k < p->lead_count; k++) {
            const struct dr_subject_lookup *l = &p->lookup[p->lookup_count + k];
            each_tie(r, s->site[i], s->site[l->source->index], l->term[0].piece[0].text, visit);
        }
    }
}

/* The account of a given address counts as given too. Adds its key to r->led, or refuses the line
 * if that has another. */
static void take_key(struct resolver *r, const struct tie *t)
{
    const char *identity = subject_key_lookup(t->people)->term[0].piece[0].text;
    json_t *person = json_array_get(r->led, t->person);
    const char *known = dr_json_get_text(person, identity);
    if (t->key != nullptr && known == nullptr) {
        subject_put(r->search, person, identity, json_incref(t->key));
    } else if (t->key != nullptr) {
        r->is_refused[t->person] |= strcasecmp(known, json_string_value(t->key)) != 0;
    }
}

/* ---- identities that the person's item lacks ---- */

static void weigh_tie(struct resolver *r, const struct tie *t)
{
    struct mismatch *m = &r->mismatch[t->person];
    if (t->has_identity && m->identity != nullptr &&
        strcmp(m->identity, t->lookup->term[0].piece[0].text) == 0) {
        m->is_own |= t->has_key;
        m->is_used = true;
    }
}

/* One of the person's identities that a lead compares, or NULL. */
static const char *find_led_identity(const struct dr_subject_place *p, const json_t *person)
{
    for (uint32_t k = 0; k < p->lead_count; k++) {
        const struct dr_subject_place *source = p->lookup[p->lookup_count + k].source;
        for (uint32_t i = 0; i < source->lookup_count; i++) {
            const struct dr_subject_term *t = subject_identity_term(&source->lookup[i]);
            if (t != nullptr && json_object_get(person, t->piece[0].text) != nullptr) {
                return t->piece[0].text;
            }
        }
    }
    return nullptr;
}

/* Remembers its answers in r->former. */
static bool is_former(struct resolver *r, const struct subject_site *site, size_t person,
                      const char *identity)
{
    char note[NOTE_BYTES];
    (void)note_of(person, identity, note);
    if (json_object_get(r->former, note) == nullptr &&
        json_object_size(r->former) < FORMER_VALUES_MAX) {
        const json_t *line = json_array_get(r->given, person);
        subject_put(r->search, r->former, note,
                    json_boolean(subject_is_former_value(r->search, site, person, line, identity)));
    }
    return dr_json_get_flag(r->former, note);
}

/* A given identity that the person's own item has with another value, or NULL. */
static const char *find_mismatch(struct resolver *r, const struct subject_site *site, size_t person)
{
    const json_t *line = json_array_get(r->given, person);
    DR_JSON_MEMBERS (identity, value, line) {
        if (subject_item_contradicts(r->search, site, person, identity, json_string_value(value)) &&
            !is_former(r, site, person, identity)) {
            return identity;
        }
    }
    const bool has_only_key = site->place->lookup_count == 1;
    return has_only_key ? find_led_identity(site->place, line) : nullptr;
}

static void find_mismatches(struct resolver *r, const struct subject_site *people)
{
    struct subject_search *s = r->search;
    bool is_any = false;
    for (size_t n = 0; n < json_array_size(r->given); n++) {
        const bool is_masked =
            s->is_on_record != nullptr && s->is_on_record[n] && people->action == DR_SUBJECT_MASK;
        r->mismatch[n] = (struct mismatch){};
        if (people->own[n] != 0 && !is_masked &&
            json_object_size(json_array_get(r->given, n)) > 1) {
            r->mismatch[n].identity = find_mismatch(r, people, n);
        }
        is_any |= r->mismatch[n].identity != nullptr && subject_key_lookup(people) != nullptr;
    }
    for (size_t i = 0; is_any && subject_ok(s) && i < s->map->place_count; i++) {
        const char *field = subject_account_field(s, s->site[i], people);
        if (field != nullptr && subject_site_starts_at_identity(s->site[i])) {
            each_tie(r, people, s->site[i], field, weigh_tie);
        }
    }
}

/* Whether an erasure that can be undone has deleted an item with this key and other identities. */
static bool is_newcomer(struct subject_search *s, const struct subject_site *site,
                        const json_t *row)
{
    bool has_key = false, has_other = false, agrees = false;
    for (uint32_t i = 0; i < site->place->lookup_count; i++) {
        const struct dr_subject_lookup *l = &site->place->lookup[i];
        DR_AUTO(json) json_t *values = json_object(), *erased = json_object();
        if (subject_identity_term(l) != nullptr) {
            subject_combine(s, row, &l->term[0].field, 1, values);
            subject_pick_undoable(s, site, &l->term[0].field, 1, false, values, erased);
            subject_pick_undoable(s, site, &l->term[0].field, 1, true, values, erased);
        }
        if (subject_compares_key(site, l)) {
            has_key |= json_object_size(erased) > 0;
        } else {
            has_other |= json_object_size(values) > 0;
            agrees |= json_object_size(erased) > 0;
        }
    }
    return has_key && has_other && !agrees;
}

/* A key alone cannot tell a repeated request from that of its next owner. Counts such a line in
 * r->reused, and refuses it if the item is a newcomer's. */
static void check_reused(struct resolver *r, const struct subject_site *site, size_t person)
{
    const struct dr_subject_lookup *l = subject_key_lookup(site);
    const json_t *given = json_array_get(r->given, person);
    if (l != nullptr && site->action == DR_SUBJECT_DELETE && site->own[person] != 0 &&
        json_object_size(given) == 1 &&
        json_object_get(given, l->term[0].piece[0].text) != nullptr) {
        r->reused++;
        r->is_refused[person] |=
            is_newcomer(r->search, site, json_array_get(site->rows, site->own[person] - 1));
        r->has_conflict |= r->is_refused[person];
    }
}

/* The item of a line may have another address, because that has changed. But it is somebody else's
 * if the line also leads to a second account, which has several identities or the map's word, or if
 * its id was erased before and may have been given out again. And the address is a guest's if it is
 * in use, but never with this account. Refuses such lines, and sets r->has_conflict. */
static void check_given(struct resolver *r, const struct subject_site *site)
{
    struct subject_search *s = r->search;
    const size_t count = json_array_size(r->given);
    find_mismatches(r, site);
    for (size_t person = 0; person < count; person++) {
        const bool is_on_record = s->is_on_record != nullptr && s->is_on_record[person];
        size_t items = 0;
        const struct mismatch *m = &r->mismatch[person];
        if (is_on_record) {
            check_reused(r, site, person);
        }
        if (m->identity == nullptr || (m->is_own && site->place->lead_count > 0)) {
            continue;
        }
        for (size_t i = 0; i < s->map->place_count; i++) {
            items +=
                s->site[i]->is_person && s->site[i]->own[person] != 0 &&
                (s->site[i]->place->lookup_count > 1 || json_is_true(s->site[i]->place->people));
        }
        if (r->mismatches++ == 0) {
            r->first_mismatch = person + 1;
        }
        r->is_refused[person] =
            r->is_refused[person] || is_on_record || items > 1 || (m->is_used && !m->is_own);
        r->has_conflict |= r->is_refused[person];
    }
}

/* ---- further identities ---- */

static bool has_value(const json_t *values, const char *value)
{
    bool is_there = false;
    for (size_t i = 0; !is_there && i < json_array_size(values) + json_is_string(values); i++) {
        const char *own =
            json_string_value(json_is_string(values) ? values : json_array_get(values, i));
        is_there = strcmp(own, value) == 0;
    }
    return is_there;
}

bool subject_add_identity(struct subject_search *s, json_t *person, const char *identity,
                          const char *value)
{
    json_t *values = subject_member(person, identity, json_array);
    DR_AUTO(json) json_t *text = json_string(value);
    if (text == nullptr || has_value(values, value)) {
        return false;
    }
    if (json_array_size(values) > 0) {
        subject_push(s, values, json_incref(text));
    } else if (json_is_array(values)) {
        subject_put(s, person, identity, json_incref(text));
    } else {
        subject_put(s, person, identity, json_pack("[O, O]", values, text));
    }
    return true;
}

/* Adds the row's values of the term to `person`. An empty list says that the person has no such
 * identity. Returns whether a value is new. Another spelling counts, since keys and objects are
 * named by it. */
static bool learn_term(struct subject_search *s, const struct subject_site *site,
                       const struct dr_subject_term *t, const json_t *row, json_t *person)
{
    const char *name = t->piece[0].text;
    DR_AUTO(str) struct dr_str form = {};
    DR_AUTO(json) json_t *texts = json_array();
    bool is_new = false;
    subject_extract(s, row, t->field, texts);
    subject_add_decoded(s, t->type <= DR_SUBJECT_INTEGER ? site : nullptr, t->field, texts);
    (void)subject_member(person, name, json_array);
    for (size_t i = 0; subject_ok(s) && i < json_array_size(texts); i++) {
        dr_str_clear(&form);
        dr_str_add(&form, json_string_value(json_array_get(texts, i)));
        is_new |= subject_convert(t->type, &form) &&
                  subject_add_identity(s, person, name, dr_str_text(&form));
    }
    return is_new;
}

/* A lookup does not see the items that its "when" excludes, or those that a rollback may return.
 * Adds the identities that such items have too to r->doubted. May empty s->shared_values. */
static void doubt_taken(struct resolver *r, struct subject_site *site,
                        const struct dr_subject_lookup *l)
{
    const struct dr_subject_term *t = &l->term[0];
    struct subject_search *s = r->search;
    const char *identity = t->piece[0].text;
    char note[NOTE_BYTES];
    DR_AUTO(json) json_t *values = json_object(), *taken = json_object();
    subject_combine(s, site->rows, &t->field, 1, values);
    subject_pick_undoable(s, site, &t->field, 1, true, values, taken);
    if (l->term_count > 1) {
        (void)json_object_clear(s->shared_values);
        json_t *shared = (json_t *)subject_shared_values(s, site, &t->field, 1);
        (void)subject_have(s, shared == nullptr || json_object_update(taken, shared) == 0);
    }
    for (size_t n = 0; json_object_size(taken) > 0 && n < json_array_size(s->people); n++) {
        DR_AUTO(json) json_t *texts = json_array();
        if (site->own[n] != 0 &&
            json_object_get(json_array_get(r->given, n), identity) == nullptr) {
            subject_extract(s, json_array_get(site->rows, site->own[n] - 1), t->field, texts);
        }
        for (size_t i = 0; i < json_array_size(texts); i++) {
            if (json_object_get(taken, json_string_value(json_array_get(texts, i))) != nullptr) {
                subject_put(s, r->doubted, note_of(n, identity, note), json_string(identity));
            }
        }
    }
}

static bool learn(struct resolver *r, struct subject_site *site)
{
    struct subject_search *s = r->search;
    char note[NOTE_BYTES];
    bool is_new = false;
    for (uint32_t i = 0; i < site->place->lookup_count; i++) {
        const struct dr_subject_term *t = subject_identity_term(&site->place->lookup[i]);
        if (t != nullptr && !subject_compares_key(site, &site->place->lookup[i])) {
            doubt_taken(r, site, &site->place->lookup[i]);
        }
        for (size_t n = 0; t != nullptr && n < json_array_size(s->people); n++) {
            if (site->own[n] != 0 &&
                json_object_get(r->doubted, note_of(n, t->piece[0].text, note)) == nullptr) {
                is_new = learn_term(s, site, t, json_array_get(site->rows, site->own[n] - 1),
                                    json_array_get(s->completed, n)) ||
                         is_new;
            }
        }
    }
    const struct dr_subject_lookup *l = subject_key_lookup(site);
    for (size_t i = 0; l != nullptr && i < json_array_size(r->repeats); i++) {
        json_int_t index = 0, person = 0;
        json_t *row = nullptr;
        (void)json_unpack(json_array_get(r->repeats, i), "[I, I, o]", &index, &person, &row);
        is_new |= (size_t)index == site->index &&
                  json_object_get(r->doubted, note_of((size_t)person, l->term[0].piece[0].text,
                                                      note)) == nullptr &&
                  learn_term(s, site, l->term, row, json_array_get(s->completed, (size_t)person));
    }
    return is_new;
}

/* An address that was found on the way may be that of a second account too. */
static void check_further(struct resolver *r, const struct tie *t)
{
    if (t->key != nullptr && !t->has_key && t->people->own[t->person] != 0) {
        settle(r, t->lookup, t->person);
        r->has_conflict = true;
    }
}

static void learn_further(struct resolver *r, const struct tie *t)
{
    const struct dr_subject_term *term = &t->lookup->term[0];
    char note[NOTE_BYTES];
    const bool is_written = t->site->place->link == nullptr; /* or identities.c checks each value */
    if (is_written && t->has_key && t->people->own[t->person] != 0 &&
        json_object_get(r->doubted, note_of(t->person, term->piece[0].text, note)) == nullptr) {
        r->is_new |= learn_term(r->search, nullptr, term, t->row,
                                json_array_get(r->search->completed, t->person));
    }
}

/* ---- rounds ---- */

/* Starts anew with what the request says: resets s->completed and s->is_found, and clears the sites
 * of all places. A refused line names nobody. */
static void begin(struct resolver *r)
{
    struct subject_search *s = r->search;
    const size_t count = json_array_size(r->given);
    (void)json_array_clear(s->completed);
    (void)json_array_clear(r->repeats);
    for (size_t i = 0; i < count; i++) {
        subject_push(s, s->completed,
                     r->is_refused[i] ? json_object() : json_copy(json_array_get(r->led, i)));
    }
    for (size_t i = 0; i < s->map->place_count; i++) {
        subject_site_clear(s->site[i]);
        if (s->site[i]->is_person) {
            memset(s->site[i]->own, 0, count * sizeof(size_t));
        }
    }
    memset(s->is_found, 0, count * sizeof *s->is_found);
    r->mismatches = r->reused = 0;
    r->has_learned = false;
}

/* A key may be given out again, so looking again must not ask for one that was found on the way. */
static void note_asked(struct subject_search *s, struct subject_site *site)
{
    json_decref(site->asked);
    site->asked = json_array();
    for (uint32_t i = 0; i < site->place->lookup_count; i++) {
        const struct dr_subject_lookup *l = &site->place->lookup[i];
        subject_push(s, site->asked,
                     subject_identity_term(l) != nullptr && subject_compares_key(site, l)
                         ? json_copy(site->values[i].tuples)
                         : json_null());
    }
}

/* Nor for a given one, if all deleted items would be found again by another identity. Empties the
 * lists in site->asked then. */
static void forget_asked(struct subject_search *s, const struct subject_site *site)
{
    bool is_found = site->action == DR_SUBJECT_DELETE && json_array_size(site->rows) > 0;
    for (size_t n = 0; is_found && n < json_array_size(site->rows); n++) {
        is_found = false;
        for (uint32_t i = 0; !is_found && i < site->place->lookup_count; i++) {
            is_found = json_is_null(json_array_get(site->asked, i)) &&
                       subject_values_match(s, site, i, json_array_get(site->rows, n), nullptr);
        }
    }
    for (size_t i = 0; is_found && i < json_array_size(site->asked); i++) {
        (void)json_array_clear(json_array_get(site->asked, i));
    }
}

/* Reads the people's sites, and adds the identities in their items to s->completed. After a
 * conflict it calls begin instead. Returns whether another round is needed. */
static bool run_round(struct resolver *r)
{
    struct subject_search *s = r->search;
    const size_t doubts = json_object_size(r->doubted);
    r->has_conflict = r->is_new = false;
    for (size_t i = 0; subject_ok(s) && i < s->map->place_count; i++) {
        if (s->site[i]->is_person) {
            const size_t first = json_array_size(s->site[i]->rows);
            subject_site_read(s, s->site[i]);
            if (!r->has_learned) {
                note_asked(s, s->site[i]);
            }
            r->has_conflict |= assign(r, s->site[i], first);
        }
    }
    for (size_t i = 0; subject_ok(s) && !r->has_learned && i < s->map->place_count; i++) {
        if (s->site[i]->is_person) {
            check_given(r, s->site[i]);
        }
    }
    each_lead(r, check_further);
    if (r->has_conflict && r->has_learned && json_object_size(r->doubted) == doubts) {
        subject_fail(s, DR_BUSY, "the people's own items changed during the search; try again");
    }
    if (r->has_conflict) {
        begin(r);
        return true;
    }
    for (size_t i = 0; subject_ok(s) && i < s->map->place_count; i++) {
        r->is_new |= s->site[i]->is_person && learn(r, s->site[i]);
    }
    each_lead(r, learn_further);
    r->has_learned = true;
    return r->is_new;
}

/* Their names do not tell them apart, so they may be one person. */
static void doubt_two_accounts(struct subject_search *s)
{
    for (size_t n = 0; n < json_array_size(s->people); n++) {
        const struct subject_site *first = nullptr;
        for (size_t i = 0; i < s->map->place_count; i++) {
            const struct subject_site *site = s->site[i];
            if (!site->is_person || site->own[n] == 0 || !json_is_true(site->place->people)) {
                continue;
            }
            const bool is_joined = site->place->is_same_person;
            if (first != nullptr && !is_joined &&
                strcmp(first->place->url, site->place->url) == 0) {
                dr_require_decision(s->warnings, DR_LOSS_DOUBTFUL_PERSON, "two-accounts", nullptr,
                                    "person %zu is in both %s and %s; check that these are "
                                    "the same person",
                                    n + 1, first->name, site->name);
                return;
            }
            first = site;
        }
    }
}

/* Fills s->refused, and warns. DR_REFUSED if all lines are refused. */
static void report(const struct resolver *r)
{
    struct subject_search *s = r->search;
    const size_t count = json_array_size(r->given);
    for (size_t i = 0; i < count; i++) {
        if (r->is_refused[i]) {
            subject_push(s, s->refused, json_integer((json_int_t)i + 1));
        }
    }
    if (json_array_size(s->refused) == count) {
        subject_fail(s, DR_REFUSED,
                     "the identifiers lead to more than one person, live or erased; use an "
                     "identity that only one "
                     "has, give each identifier a request of its own, or give the entry \"people: "
                     "false\" if a person has several items there, or is there under another name");
    }
    if (json_array_size(s->refused) > 0) {
        dr_warn(s->warnings, DR_WARN_ITEMS_STAY,
                "lines that are refused, because they lead to more than one "
                "person: %zu; the first is at position %" JSON_INTEGER_FORMAT,
                json_array_size(s->refused), json_integer_value(json_array_get(s->refused, 0)));
    }
    if (r->reused > 0) {
        dr_require_decision(s->warnings, DR_LOSS_DOUBTFUL_PERSON, "reused-id", nullptr,
                            "somebody with this id was erased before, so check that it is "
                            "the right person; people for whom that is so: %zu",
                            r->reused);
    }
    if (r->mismatches > 0) {
        dr_require_decision(
            s->warnings, DR_LOSS_DOUBTFUL_PERSON, SUBJECT_PARTIAL_MATCH, nullptr,
            "the identifiers of person %zu contradict each other, because the item that one of "
            "them finds has a different value for another, so check that it is the right person "
            "(people for whom that is so: %zu)",
            r->first_mismatch, r->mismatches);
    }
    if (json_object_size(r->doubted) > 0) {
        dr_warn(s->warnings, DR_WARN_NOT_SEARCHED,
                "the %s in the person's own item is not searched for, because "
                "somebody else has it too; people for whom that is so: %zu",
                json_string_value(json_object_iter_value(json_object_iter(r->doubted))),
                json_object_size(r->doubted));
    }
}

void subject_people_resolve(struct subject_search *s)
{
    const size_t count = json_array_size(s->people);
    size_t sites = 0;
    for (size_t i = 0; subject_ok(s) && i < s->map->place_count; i++) {
        if (s->site[i]->is_person) {
            sites++;
            subject_contradictions_prepare(s, s->site[i]);
            s->site[i]->own = dr_calloc(count + 1, sizeof(size_t));
        }
    }
    if (sites == 0 || count == 0) {
        return;
    }
    struct resolver r = {.search = s,
                         .given = s->people,
                         .doubted = json_object(),
                         .repeats = json_array(),
                         .former = json_object(),
                         .led = json_deep_copy(s->people),
                         .mismatch = dr_calloc(count, sizeof *r.mismatch),
                         .is_refused = dr_calloc(count, sizeof *r.is_refused)};
    s->people = s->completed = json_array();
    if (subject_have(s, r.led != nullptr)) {
        begin(&r);
        each_lead(&r, take_key);
        begin(&r);
        while (subject_ok(s) && run_round(&r)) {
        }
        report(&r);
        doubt_two_accounts(s);
    }
    for (size_t i = 0; subject_ok(s) && i < s->map->place_count; i++) {
        forget_asked(s, s->site[i]);
    }
    json_decref(r.doubted);
    json_decref(r.former);
    json_decref(r.led);
    json_decref(r.repeats);
    dr_free(r.mismatch);
    dr_free(r.is_refused);
}
