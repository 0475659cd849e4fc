/* SPDX-License-Identifier: Apache-2.0 */
/* Learns second and former addresses, and other further identities, from the columns that the map
 * gives the meaning "same person". A value counts only in a row that is tied directly to a row of
 * the person, and only if it is confirmed and nobody else has it. The search's thread. */
#include <ctype.h>
#include <string.h>

#include "base/unicode.h"
#include "base/words.h"
#include "jobs/subject_erase/walk/search.h"

constexpr int NOBODY = -1;

bool subject_is_confirmed(const json_t *row, const char *column)
{
    if (column == nullptr) {
        return true;
    }
    const char *value = dr_json_get_string(row, column);
    DR_AUTO(str) struct dr_str folded = {};
    dr_unicode_fold(value, strlen(value), &folded);
    if (isdigit((unsigned char)value[0])) { /* a number or a time */
        return value[strspn(value, "0-:. ")] != '\0';
    }
    return dr_is_listed(dr_str_text(&folded), "t true y yes confirmed verified \\x01");
}

bool subject_lookup_is_confirmed(const struct dr_subject_lookup *l, const json_t *row)
{
    return l->link == nullptr || subject_is_confirmed(row, l->link->confirmed_by);
}

/* ---- whose a row is ---- */

static bool ties_to_person(const struct subject_search *s, const struct subject_link *l)
{
    return (l->meaning == DR_SUBJECT_OWNER || l->meaning == DR_SUBJECT_SAME_PERSON) &&
           subject_is_anchor(s, l->parent->table);
}

/* The position of the row's person, or NOBODY. May mark s->is_found. `holders` has for each link
 * {VALUE OF ITS KEY: POSITION OF THE PERSON}. */
static json_int_t find_person(struct subject_search *s, const struct subject_site *site,
                              const json_t *row, const json_t *holders)
{
    DR_AUTO(json) json_t *people = json_array();
    for (uint32_t i = 0; site->is_person && i < site->place->lookup_count; i++) {
        (void)subject_values_match(s, site, i, row, people);
    }
    const json_t *person = json_array_get(people, 0);
    for (size_t i = 0; person == nullptr && i < s->link_count; i++) {
        const struct subject_link *l = s->link[i];
        const struct dr_sql_foreign_key *k = l->key;
        const json_t *known = json_array_get(holders, i);
        if (json_object_size(known) > 0 && l->child == site) {
            person =
                json_object_get(known, subject_join(s, row, k->child_column, k->columns.count));
        } else if (json_object_size(known) > 0 && l->parent == site && l->decision->goes_up) {
            person =
                json_object_get(known, subject_join(s, row, k->parent_column, k->columns.count));
        }
    }
    return person != nullptr ? json_integer_value(person) : NOBODY;
}

/* Notes the person of a row under each link that leads from it to another row of theirs. */
static void note_holder(struct subject_search *s, const struct subject_site *site,
                        const json_t *row, json_t *holders)
{
    const json_int_t person = find_person(s, site, row, holders);
    for (size_t i = 0; person != NOBODY && i < s->link_count; i++) {
        const struct subject_link *l = s->link[i];
        const struct dr_sql_foreign_key *k = l->key;
        const char *value = "";
        if (l->parent == site && ties_to_person(s, l)) {
            value = subject_join(s, row, k->parent_column, k->columns.count);
        } else if (l->table == site->table && ties_to_person(s, l) && l->decision->goes_up) {
            value = subject_join(s, row, k->child_column, k->columns.count);
        }
        if (value[0] != '\0') {
            subject_put(s, json_array_get(holders, i), value, json_integer(person));
        }
    }
}

/* A place that is found from another comes after it. */
static json_t *find_holders(struct subject_search *s)
{
    json_t *holders = json_array();
    for (size_t i = 0; i < s->link_count; i++) {
        subject_push(s, holders, json_object());
    }
    for (size_t i = 0; i < s->map->place_count; i++) {
        const struct subject_site *site = s->site[i];
        const bool stands_for_people = site->is_person || site->place->is_same_person;
        DR_JSON_EACH (row, stands_for_people && site->table != nullptr ? site->rows : nullptr) {
            note_holder(s, site, row, holders);
        }
    }
    return holders;
}

/* ---- the values ---- */

static bool has_folded(struct subject_search *s, const json_t *person, const char *identity,
                       const char *folded)
{
    DR_AUTO(json) json_t *texts = json_array();
    DR_AUTO(str) struct dr_str own = {};
    subject_extract(s, json_object_get(person, identity), "", texts);
    DR_JSON_EACH (text, texts) {
        dr_unicode_fold(json_string_value(text), json_string_length(text), &own);
        if (strcmp(dr_str_text(&own), folded) == 0) {
            return true;
        }
    }
    return false;
}

/* Adds the row's new values to `found`, as {FOLDED: {"value", "person", "is_confirmed"}}. */
static void take_values(struct subject_search *s, const struct subject_identity_column *c,
                        const json_t *row, json_int_t person, json_t *found)
{
    DR_AUTO(json) json_t *texts = json_array();
    DR_AUTO(str) struct dr_str folded = {};
    subject_extract(s, row, c->column, texts);
    DR_JSON_EACH (text, texts) {
        const char *value = json_string_value(text);
        dr_unicode_fold(value, strlen(value), &folded);
        const char *key = dr_str_text(&folded);
        const bool is_known =
            has_folded(s, json_array_get(s->people, (size_t)person), c->decision->identity, key) ||
            dr_json_get_flag(json_object_get(found, key), "is_confirmed");
        if (!is_known && !subject_is_placeholder(value) && !subject_is_mask(s, value)) {
            subject_put(s, found, key,
                        json_pack("{s:O, s:I, s:b}", "value", text, "person", person,
                                  "is_confirmed", subject_is_confirmed(row, c->confirmed_by)));
        }
    }
}

static const struct subject_site *find_site(const struct subject_search *s,
                                            const struct dr_sql_table *t)
{
    for (size_t i = 0; i < s->site_count; i++) {
        if (s->site[i]->table == t && s->site[i]->place->elements == nullptr) {
            return s->site[i];
        }
    }
    return nullptr;
}

/* Removes what another person has as this identity, be it their first, second or former one. */
static void drop_taken(struct subject_search *s, const char *identity, json_t *folded)
{
    for (size_t i = 0; i < s->map->place_count; i++) {
        const struct subject_site *site = s->site[i];
        const char *field = site->is_person ? subject_identity_field(site, identity) : nullptr;
        if (field != nullptr) {
            subject_drop_taken_texts(s, site, field, nullptr, folded);
        }
    }
    for (size_t i = 0; i < s->identity_column_count; i++) {
        const struct subject_identity_column *c = &s->identity_column[i];
        const struct subject_site *site = find_site(s, c->table);
        if (site != nullptr && strcmp(c->decision->identity, identity) == 0) {
            subject_drop_taken_texts(s, site, c->column, c->confirmed_by, folded);
        }
    }
}

static void note_unused(struct subject_search *s, const struct subject_identity_column *c,
                        const char *reason, json_int_t values)
{
    if (values > 0) {
        subject_push(s, s->unused_identities,
                     json_pack("{s:s, s:s, s:I, s:s}", "store", c->decision->store, "link",
                               c->decision->name, "values", values, "reason", reason));
    }
}

static bool learn_column(struct subject_search *s, const struct subject_identity_column *c,
                         const json_t *holders)
{
    DR_AUTO(json) json_t *found = json_object();
    for (size_t i = 0; i < s->site_count; i++) {
        const struct subject_site *site = s->site[i];
        DR_JSON_EACH (row, site->table == c->table && !site->is_mention ? site->rows : nullptr) {
            const json_int_t person = find_person(s, site, row, holders);
            if (person != NOBODY) {
                take_values(s, c, row, person, found);
            }
        }
    }
    DR_AUTO(json) json_t *untaken = json_copy(found);
    drop_taken(s, c->decision->identity, untaken);
    json_int_t taken = 0, unconfirmed = 0;
    bool is_new = false;
    DR_JSON_MEMBERS (folded, one, subject_ok(s) ? found : nullptr) {
        if (json_object_get(untaken, folded) == nullptr) {
            subject_put(s, s->taken_identities, folded,
                        json_pack("{s:s, s:O}", "identity", c->decision->identity, "value",
                                  json_object_get(one, "value")));
            taken++;
        } else if (!dr_json_get_flag(one, "is_confirmed")) {
            unconfirmed++;
        } else {
            json_t *person = json_array_get(s->completed, dr_json_get_count(one, "person"));
            is_new |= subject_add_identity(s, person, c->decision->identity,
                                           dr_json_get_string(one, "value"));
        }
    }
    note_unused(s, c, "somebody else has them too", taken);
    note_unused(s, c, "they were never confirmed", unconfirmed);
    return is_new;
}

bool subject_identities_learn(struct subject_search *s)
{
    if (s->identity_column_count == 0 || s->completed == nullptr) {
        return false;
    }
    DR_AUTO(json) json_t *holders = find_holders(s);
    bool is_new = false;
    (void)json_array_clear(s->unused_identities);
    for (size_t i = 0; subject_ok(s) && i < s->identity_column_count; i++) {
        if (s->identity_column[i].decision->meaning == DR_SUBJECT_SAME_PERSON) {
            is_new |= learn_column(s, &s->identity_column[i], holders);
        }
    }
    return is_new;
}
