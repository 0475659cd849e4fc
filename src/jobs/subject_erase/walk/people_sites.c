/* SPDX-License-Identifier: Apache-2.0 */
/* Tells which sites hold people, and how other sites refer to them. Reads nothing. */
#include <string.h>
#include <strings.h>

#include "base/words.h"
#include "engine/privacy/subject/guess.h"
#include "jobs/subject_erase/walk/archives.h"
#include "jobs/subject_erase/walk/search.h"

const struct dr_subject_term *subject_identity_term(const struct dr_subject_lookup *l)
{
    return l->source == nullptr && dr_subject_lookup_is_single(l) ? &l->term[0] : nullptr;
}

const char *subject_key_of(const struct subject_site *site)
{
    const struct dr_sql_table *t = site->table;
    if (t == nullptr) {
        return site->place->traits->key_field;
    }
    return t->key.count == 1 ? t->column[t->key.at[0]].name : nullptr;
}

bool subject_compares_key(const struct subject_site *site, const struct dr_subject_lookup *l)
{
    const struct dr_sql_table *t = site->table;
    if (t == nullptr) {
        return dr_is_same_text(l->term[0].field, subject_key_of(site));
    }
    return t->key.count == 1 &&
           dr_sql_table_column(t, l->term[0].field) == &t->column[t->key.at[0]];
}

const struct dr_subject_lookup *subject_key_lookup(const struct subject_site *site)
{
    for (uint32_t i = 0; site->is_person && i < site->place->lookup_count; i++) {
        const struct dr_subject_lookup *l = &site->place->lookup[i];
        if (subject_identity_term(l) != nullptr && subject_compares_key(site, l)) {
            return l;
        }
    }
    return nullptr;
}

const char *subject_account_field(const struct subject_search *s, const struct subject_site *site,
                                  const struct subject_site *people)
{
    const struct dr_subject_lookup *by_key = subject_key_lookup(people);
    const char *key = subject_key_of(people) != nullptr ? subject_key_of(people) : "_id";
    if (!people->is_person || site->is_person || site->is_mention || site->root != site) {
        return nullptr;
    }
    for (uint32_t i = 0; i < site->place->lookup_count; i++) {
        const struct dr_subject_lookup *l = &site->place->lookup[i];
        const char *value = l->term[0].piece[0].text;
        const bool takes_key = l->source == people->place && strcasecmp(value, key) == 0;
        const bool takes_key_identity = l->source == nullptr && by_key != nullptr &&
                                        strcmp(value, by_key->term[0].piece[0].text) == 0;
        if (takes_key || takes_key_identity) {
            return l->term[0].field;
        }
    }
    for (size_t i = 0; i < s->link_count; i++) {
        const struct subject_link *l = s->link[i];
        if (l->parent == people && l->table == site->table &&
            strcasecmp(l->key->parent_column[0], key) == 0 &&
            !dr_guess_is_mention(l->key->child_column[0])) {
            return l->key->child_column[0];
        }
    }
    return nullptr;
}

/* Orders and address books may have many items for one address, so they do not count. */
static bool seems_people(const struct subject_site *site)
{
    const struct dr_subject_place *p = site->place;
    bool contains_people =
        dr_guess_contains_people(p->table) && (site->index == 0 || site->wanted.count > 0);
    for (uint32_t i = 0; i < p->lookup_count; i++) {
        if (p->lookup[i].source != nullptr) {
            return false;
        }
        contains_people = contains_people || (subject_identity_term(&p->lookup[i]) != nullptr &&
                                              subject_compares_key(site, &p->lookup[i]));
    }
    return contains_people;
}

void subject_people_choose_sites(struct subject_search *s)
{
    for (size_t i = 0; subject_ok(s) && i < s->map->place_count; i++) {
        struct subject_site *site = s->site[i];
        const struct dr_subject_place *p = site->place;
        site->is_person = p->traits->can_hold_people && p->elements == nullptr &&
                          subject_site_starts_at_identity(site) &&
                          (p->people != nullptr ? json_is_true(p->people) : seems_people(site));
        site->joined =
            site->is_person && site->table != nullptr ? subject_find_joined(site->table) : nullptr;
        for (uint32_t k = p->lookup_count; k < p->lookup_count + p->lead_count; k++) {
            if (subject_key_lookup(site) == nullptr || !subject_compares_key(site, &p->lookup[k])) {
                subject_fail(
                    s, DR_INPUT,
                    "%s: the entries form a cycle, which may only lead to the primary key "
                    "of an entry of people; give that entry \"people: true\", or move this "
                    "lookup to a second entry with the same \"table\"",
                    p->lookup[k].term[0].where);
            }
        }
        for (uint32_t k = 0; site->is_person && k < p->lookup_count; k++) {
            for (uint32_t n = 0;
                 n < p->lookup[k].term_count && p->lookup[k].term[n].field != nullptr; n++) {
                const struct dr_subject_term *t = &p->lookup[k].term[n];
                subject_site_want(site, t->field, t->where);
            }
        }
    }
}

bool subject_is_anchor(const struct subject_search *s, const struct dr_sql_table *t)
{
    const struct subject_site *first = nullptr;
    for (size_t i = 0; i < s->map->place_count; i++) {
        const struct subject_site *site = s->site[i];
        if ((site->is_person || site->place->is_same_person) && site->table == t) {
            return true;
        }
        if (site->table != nullptr && site->place->elements == nullptr &&
            (first == nullptr || site->is_person)) {
            first = site;
        }
    }
    return first != nullptr && first->table == t;
}
