/* SPDX-License-Identifier: Apache-2.0 */
/* The part of an erasure's record that is about the people's own items. Pure.
 *
 * A record is compared with archives long after the erasure. By then a key may have been given out
 * again, and a value such as a phone number may always have been shared. So the record also has the
 * person's other identities, which an item must agree with. */
#include <string.h>

#include "base/words.h"
#include "engine/privacy/erasure/erasure.h"
#include "jobs/subject_erase/walk/archives.h"
#include "jobs/subject_erase/walk/record_private.h"

/* ---- identities ---- */

/* For a subject_identity_term. */
static const char *identity_of(const struct dr_subject_term *t)
{
    return t->piece[0].text;
}

/* Whether two people may have one value of the lookup's identity, such as a family's phone number.
 * A search for nobody is that of a replay, which goes by keys. */
static bool may_be_shared(const struct subject_search *s, const struct subject_site *site,
                          const struct dr_subject_lookup *l)
{
    const struct dr_subject_term *t = subject_identity_term(l);
    if (json_array_size(s->people) == 0 || subject_compares_key(site, l)) {
        return false;
    }
    if (strcasestr(identity_of(t), SUBJECT_ADDRESSES) != nullptr) {
        return false;
    }
    return site->table == nullptr || !subject_is_unique(site->table, &t->field, 1);
}

/* Sorts the values of the lookup's field in the people's items. The search has taken each as an
 * identity unless somebody else has it too, so the rest go to record.shared. Those that it has
 * taken go to record.bound, unless they are keys. */
static void note_identities(struct recorder *r, const struct subject_site *site,
                            const struct dr_subject_lookup *l)
{
    const struct dr_subject_term *t = subject_identity_term(l);
    DR_AUTO(json) json_t *texts = json_array();
    subject_extract(r->search, site->rows, t->field, texts);
    if (!subject_type_is_plain(t->type)) {
        return;
    }
    DR_JSON_EACH (value, texts) {
        const char *text = json_string_value(value);
        if (!erasure_sets_have(&r->record.identifiers, identity_of(t), text)) {
            erasure_set_add(erasure_sets_open(&r->record.shared, identity_of(t)), text);
        } else if (!subject_compares_key(site, l)) {
            erasure_set_add(erasure_sets_open(&r->record.bound, site->name), text);
        }
    }
}

struct erasure_fields *record_list_identities(struct recorder *r, const struct subject_site *site)
{
    struct erasure_fields *all = erasure_fields_create(r->arena);
    for (uint32_t i = 0; i < site->place->lookup_count; i++) {
        const struct dr_subject_term *t = subject_identity_term(&site->place->lookup[i]);
        if (t == nullptr) {
            continue;
        }
        const char *column = t->field;
        if (site->is_person) {
            column = record_column_of(r, site, t->field);
        }
        erasure_put(r->arena, all, column, identity_of(t));
    }
    return all;
}

/* The fields that the site compares with another identity than `identity`. */
static struct erasure_fields *
list_other_identities(struct recorder *r, const struct subject_site *site, const char *identity)
{
    struct erasure_fields *others = erasure_fields_create(r->arena);
    for (uint32_t i = 0; i < site->place->lookup_count; i++) {
        const struct dr_subject_term *t = subject_identity_term(&site->place->lookup[i]);
        if (t != nullptr && strcmp(identity_of(t), identity) != 0) {
            erasure_put(r->arena, others, record_column_of(r, site, t->field), identity_of(t));
        }
    }
    return others;
}

static struct erasure_fields *list_identities_but_key(struct recorder *r,
                                                      const struct subject_site *site)
{
    struct erasure_fields *others = erasure_fields_create(r->arena);
    for (uint32_t i = 0; i < site->place->lookup_count; i++) {
        const struct dr_subject_lookup *l = &site->place->lookup[i];
        const struct dr_subject_term *t = subject_identity_term(l);
        if (t != nullptr && !subject_compares_key(site, l)) {
            erasure_put(r->arena, others, record_column_of(r, site, t->field), identity_of(t));
        }
    }
    return others;
}

void record_add_identities(struct recorder *r, const struct subject_site *site,
                           const struct dr_subject_lookup *l, struct erasure_place *place)
{
    const struct dr_subject_term *own = subject_identity_term(l);
    const bool is_by_key = subject_compares_key(site, l);
    struct erasure_fields *all = record_list_identities(r, site);
    const bool has_several = all->first != nullptr && all->first->next != nullptr;
    note_identities(r, site, l);
    if (has_several && is_by_key) { /* the key is an identifier even if no place uses it */
        const char *identifier = record_name_identifier(r, site, own->field);
        erasure_put(r->arena, &r->gives[site->index], own->field, identifier);
        record_add_values(r, identifier, site->rows, own->field, own->type);
    }
    if (may_be_shared(r->search, site, l)) {
        erasure_put(r->arena, &r->shares[site->index], record_column_of(r, site, own->field),
                    identity_of(own));
        place->agrees = list_other_identities(r, site, identity_of(own));
    } else if (is_by_key && site->action == DR_SUBJECT_DELETE) {
        /* A masked item no longer has the other identities. */
        place->agrees = list_identities_but_key(r, site);
    }
    if (has_several) {
        record_add_giver(r, *place, all);
    }
}

/* ---- live items ---- */

/* Binds each key to the time of its row's creation, and notes that the key has such a time. */
static void bind_creations(struct recorder *r, const struct subject_site *site)
{
    const char *key_column = site->table->column[site->table->key.at[0]].name;
    DR_JSON_EACH (row, site->rows) {
        const char *key = dr_json_get_text(row, key_column);
        const bool has_creation =
            dr_erasure_add_creation(key, dr_json_get_text(row, site->joined), &r->text);
        if (!has_creation) {
            continue;
        }
        struct erasure_set *bound = erasure_sets_open(&r->record.bound, site->name);
        erasure_set_add(bound, r->text.data);
        dr_str_clear(&r->text);
        dr_str_addf(&r->text, "%s\n", key);
        erasure_set_add(bound, r->text.data);
        dr_str_clear(&r->text);
    }
}

/* A mention of one of these rows stays until the row is deleted. */
static void bind_keys(struct recorder *r, const struct subject_site *site)
{
    const char *key = subject_key_of(site);
    if (key == nullptr || !site->is_person || site->action != DR_SUBJECT_DELETE) {
        return;
    }
    DR_AUTO(json) json_t *texts = json_array();
    subject_extract(r->search, site->rows, key, texts);
    subject_add_texts(&r->record.bound, record_name_identifier(r, site, key), texts);
}

void record_bind_live_items(struct recorder *r, const struct subject_site *site)
{
    if (site->joined != nullptr) {
        bind_creations(r, site);
    }
    bind_keys(r, site);
}

/* ---- accounts that only an archived address leads to ---- */

/* A copy of the fields in which `path` must have a value of the identifier `name`. */
static struct erasure_fields *match_with(struct recorder *r, const struct erasure_fields *match,
                                         const char *path, const char *name)
{
    struct erasure_fields *copy = erasure_fields_create(r->arena);
    DR_EACH_FIELD (f, match) {
        erasure_put(r->arena, copy, f->path, f->text);
    }
    erasure_put(r->arena, copy, path, dr_arena_printf(r->arena, "{%s}", name));
    return copy;
}

/* The people of whom neither the request nor the store gives a key at that site. Release it. */
static json_t *list_keyless(struct subject_search *s, const struct subject_site *site)
{
    const char *identity = identity_of(&subject_key_lookup(site)->term[0]);
    json_t *keyless = json_array();
    for (size_t n = 0; s->known == nullptr && n < json_array_size(s->people); n++) {
        json_t *person = json_array_get(s->people, n);
        if (site->own[n] == 0 && json_object_size(person) > 0 &&
            json_object_get(person, identity) == nullptr) {
            subject_push(s, keyless, json_incref(person));
        }
    }
    return keyless;
}

/* The identifier for the keys that leads have given. */
static const char *name_accounts(struct recorder *r, const struct subject_site *site)
{
    return dr_arena_printf(r->arena, ".accounts.%s", site->name);
}

/* `place` finds the items of a lead's source by the identity `t`. Those of people without a key
 * give the key. For anybody else, such an item with another key is that of a former owner. */
static void add_lead(struct recorder *r, const struct subject_site *people,
                     const struct dr_subject_lookup *lead, const struct dr_subject_term *t,
                     struct erasure_place place)
{
    const struct subject_site *source = r->search->site[lead->source->index];
    DR_AUTO(json) json_t *keyless = list_keyless(r->search, people);
    if (json_array_size(keyless) == 0) {
        return;
    }
    dr_str_clear(&r->name);
    dr_str_addf(&r->name, ".keyless.%s.%s", people->name, identity_of(t));
    const char *identifier = dr_str_text(&r->name);
    record_add_values(r, identifier, keyless, identity_of(t), t->type);
    place.match = match_with(r, place.match, record_column_of(r, source, t->field), identifier);
    place.distance = ERASURE_NO_DISTANCE;
    place.shares = nullptr;
    place.leads = erasure_fields_create(r->arena);
    erasure_put(r->arena, place.leads, record_column_of(r, source, lead->term[0].piece[0].text),
                name_accounts(r, people));
    record_add_giver(r, place, erasure_fields_create(r->arena));
}

void record_add_leads(struct recorder *r, const struct subject_site *source,
                      const struct dr_subject_term *t, const struct erasure_place *place)
{
    for (size_t i = 0; i < source->index; i++) {
        const struct subject_site *people = r->search->site[i];
        const struct dr_subject_place *p = people->place;
        for (uint32_t k = p->lookup_count; k < p->lookup_count + p->lead_count; k++) {
            if (p->lookup[k].source == source->place) {
                add_lead(r, people, &p->lookup[k], t, *place);
            }
        }
    }
}

/* Their key is not given as an identity, or a replay would erase its next owner. */
void record_add_accounts(struct recorder *r, const struct subject_site *site,
                         struct erasure_place place)
{
    const char *key = subject_key_lookup(site)->term[0].field;
    const char *column = record_column_of(r, site, key);
    DR_AUTO(json) json_t *keyless = list_keyless(r->search, site);
    if (json_array_size(keyless) == 0) {
        return;
    }
    place.match = match_with(r, place.match, column, name_accounts(r, site));
    place.agrees = nullptr;
    (void)erasure_places_add(r->arena, &r->search->recorded, place);
    struct erasure_fields *gives = record_list_identities(r, site);
    erasure_put(r->arena, gives, column, record_name_identifier(r, site, key));
    record_add_giver(r, place, gives);
}
