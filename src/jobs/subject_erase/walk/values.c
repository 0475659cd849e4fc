/* SPDX-License-Identifier: Apache-2.0 */
/* Decides where the values of each lookup come from: the people of the request, the items of its
 * source, archives, and the record of an earlier erasure. tuples.c turns them into tuples. Runs on
 * the search's thread. */
#include <string.h>

#include "base/words.h"
#include "jobs/subject_erase/walk/values_private.h"

/* Takes the reference of a made-up item, which is NULL if a text was not UTF-8. Returns whether it
 * has a value for each reference. */
static bool add_made_up_item(struct maker *m, json_t *item)
{
    DR_AUTO(json) json_t *owned = item;
    const bool may_go_on = subject_have(m->search, owned != nullptr);
    if (!may_go_on) {
        return false;
    }
    return subject_tuples_add_item(m, owned);
}

/* The path in an identifier "SOURCE.PATH", or NULL if it has another source. Without a source, the
 * identifier is the path. */
static const char *path_in_source(const struct dr_subject_place *source, const char *identifier)
{
    if (source == nullptr) {
        return identifier;
    }
    const size_t len = strlen(source->name);
    if (strncmp(identifier, source->name, len) != 0 || identifier[len] != '.') {
        return nullptr;
    }
    return identifier + len + 1;
}

/* Adds s->known, where each identifier stands for an item that has only that field. May set
 * site->is_searched. */
static void add_known(struct maker *m)
{
    DR_JSON_MEMBERS (identifier, values, m->search->known) {
        const char *path = path_in_source(m->lookup->source, identifier);
        if (path != nullptr) {
            m->site->is_searched |= add_made_up_item(m, json_pack("{s:O}", path, values));
        }
    }
}

/* Values without an item can only fill a lookup with one reference, and never find a person. */
static bool takes_lone_values(const struct maker *m)
{
    return m->path_count == 1 && !m->site->is_person;
}

/* Adds the values that only archives have, for a path of `source`, or for an identity if that is
 * NULL. Returns whether there is one. */
static bool add_recalled(struct maker *m, struct subject_site *source)
{
    if (!takes_lone_values(m)) {
        return false;
    }
    const json_t *values = subject_recalled_values(m->search, source, m->path[0]);
    if (values == nullptr) {
        return false;
    }
    return add_made_up_item(m, json_pack("{s:O}", m->path[0], values));
}

/* Adds the requested keys that no item of the source has, since other items may still name them. */
static void add_absent(struct maker *m, const struct subject_site *source)
{
    if (!takes_lone_values(m)) {
        return;
    }
    const struct dr_set *absent = subject_absent_at(source, m->path[0]);
    for (size_t i = 0, bytes = 0; absent != nullptr && i < absent->count; i++) {
        const char *key = dr_set_key(absent, i, &bytes);
        m->person = (long)dr_set_get(absent, key, bytes);
        (void)add_made_up_item(m, json_pack("{s:s}", m->path[0], key));
    }
    m->person = NO_PERSON;
}

/* An empty list is an identity that the person is known not to have. A refused line has none. */
static bool lacks_identity(const struct maker *m, const json_t *person)
{
    for (uint32_t i = 0; i < m->path_count; i++) {
        if (json_object_get(person, m->path[i]) == nullptr) {
            return json_object_size(person) > 0;
        }
    }
    return false;
}

/* Whether an archived address has led to the key of a person, and no item has that key now. */
static bool is_account_gone(struct maker *m)
{
    if (m->site->place->lead_count == 0 || m->lookup != subject_key_lookup(m->site)) {
        return false;
    }
    const char *key = m->lookup->term[0].field;
    return json_array_size(subject_recalled_values(m->search, m->site, key)) > 0;
}

/* Adds the identities of the people. Sets site->is_searched if one of them leads here, and
 * site->is_partial if a person lacks one that the lookup needs. */
static void add_people(struct maker *m)
{
    struct subject_search *s = m->search;
    struct subject_site *site = m->site;
    bool is_partial = false;
    for (size_t i = 0; subject_ok(s) && i < json_array_size(s->people); i++) {
        const json_t *person = json_array_get(s->people, i);
        m->person = (long)i;
        (void)subject_tuples_add_item(m, person);
        if (lacks_identity(m, person)) {
            is_partial = true;
        } else if (json_object_size(person) > 0) {
            site->is_searched = true;
        }
    }
    m->person = NO_PERSON;
    const bool has_recalled = add_recalled(m, nullptr);
    if (has_recalled || is_account_gone(m)) {
        site->is_searched = true;
        /* With several people, it is not known whose identity the archives have given. */
        is_partial = is_partial && json_array_size(s->people) > 1;
    }
    if (m->path_count == 1 && json_object_get(s->known, m->path[0]) != nullptr) {
        site->is_searched = true; /* a replay has compared every item with the record */
        is_partial = false;
    }
    /* The lookups of a person's own item are different ways to the same one. */
    if (is_partial && !site->is_person) {
        site->is_partial = true;
    }
}

static void add_items(struct maker *m, const json_t *items)
{
    for (size_t i = 0; subject_ok(m->search) && i < json_array_size(items); i++) {
        (void)subject_tuples_add_item(m, json_array_get(items, i));
    }
}

/* A replay repeats what was decided earlier, so it only leaves such values out. */
static void refuse_unchecked(const struct maker *m, const struct subject_site *source)
{
    if (json_object_size(m->shared) == 0 || subject_can_ask_for_owners(source) ||
        m->site->sharing != DR_SUBJECT_UNDECIDED || m->search->known != nullptr) {
        return;
    }
    subject_fail(m->search, DR_REFUSED,
                 "%s: drover cannot check whether somebody else has the same %s.%s; give this "
                 "entry \"shared: erase\" if such a value is one person's, or \"shared: keep\"",
                 m->lookup->term->where, source->name, m->path[0]);
}

/* Adds the values of the source's items, without those that others share. Asks the source's store
 * for those. May set site->is_searched. */
static void add_source(struct maker *m, struct subject_site *source)
{
    const json_t *items = subject_source_items(source);
    if (m->site->sharing != DR_SUBJECT_SHARED_ERASE) {
        m->shared = subject_shared_values(m->search, source, m->path, m->path_count);
        refuse_unchecked(m, source);
    }
    add_items(m, items);
    add_absent(m, source);
    const bool has_recalled = add_recalled(m, source);
    if (has_recalled || source->is_searched) {
        m->site->is_searched = true;
    }
}

static void add_all_values(struct maker *m)
{
    if (m->site->given != nullptr) {
        add_items(m, m->site->given);
        return;
    }
    if (m->lookup->source != nullptr) {
        add_source(m, m->search->site[m->lookup->source->index]);
    } else {
        add_people(m);
    }
    add_known(m);
}

/* Makes `l` the current lookup, with an empty list in m->texts for each of its references. */
static void begin_lookup(struct maker *m, const struct dr_subject_lookup *l)
{
    m->lookup = l;
    m->source = l->source != nullptr ? m->search->site[l->source->index] : nullptr;
    m->shared = nullptr;
    m->person = NO_PERSON;
    m->path_count = 0;
    for (uint32_t t = 0; t < l->term_count; t++) {
        for (uint32_t i = 0; i < l->term[t].piece_count; i++) {
            const struct dr_subject_piece *piece = &l->term[t].piece[i];
            m->texts[t][i] = nullptr;
            if (!piece->is_reference) {
                continue;
            }
            m->texts[t][i] = json_array();
            if (m->path_count < DR_KEY_PARTS_MAX) {
                m->path[m->path_count] = piece->text;
                m->path_texts[m->path_count] = m->texts[t][i];
                m->path_count++;
            }
        }
    }
}

static void end_lookup(struct maker *m)
{
    json_decref(m->stems);
    m->stems = nullptr;
    for (uint32_t t = 0; t < m->lookup->term_count; t++) {
        for (uint32_t i = 0; i < m->lookup->term[t].piece_count; i++) {
            json_decref(m->texts[t][i]);
        }
    }
}

/* Keys, patterns and prefixes are gathered in the values of the first lookup of their kind. */
static bool has_own_values(const struct dr_subject_place *p, uint32_t i)
{
    const enum dr_subject_by by = p->lookup[i].by;
    return i == 0 || by == DR_SUBJECT_BY_FIELDS || by != p->lookup[i - 1].by;
}

bool subject_values_make(struct subject_search *s, struct subject_site *site)
{
    const struct dr_subject_place *p = site->place;
    struct maker m = {.search = s, .site = site};
    site->misfits = 0;
    for (uint32_t i = 0; subject_ok(s) && i < p->lookup_count; i++) {
        if (has_own_values(p, i)) {
            m.values = &site->values[i];
        }
        begin_lookup(&m, &p->lookup[i]);
        add_all_values(&m);
        if (m.stems != nullptr) {
            subject_check_stems(s, m.lookup, m.path[0], m.stems);
        }
        end_lookup(&m);
    }
    dr_str_fini(&m.value);
    dr_str_fini(&m.text);
    dr_str_fini(&m.start);
    dr_str_fini(&m.id);
    return m.has_shared;
}
