/* SPDX-License-Identifier: Apache-2.0 */
/* Adds the places that a map's links imply. Pure.
 *
 * The walk follows a link from a key down to the rows that refer to it. Three kinds of link do not
 * have that shape: one to an identity, one with a "when", and a same_person link that leads up.
 * Each becomes the lookup that a user could have written, so that holds, archives and replays need
 * to know only places and links.
 *
 * A same_person link is followed from the end that is reached first:
 *
 *     users.account_id -> accounts.id    users has the people: up, by a place for accounts
 *     profiles.user_id -> users.id       down, as an owner would be
 *     emails.user_id   -> users.id       emails is found by an address too: each finds the other
 *     both tables have people            the key becomes an identity of both */
#include <string.h>

#include "base/words.h"
#include "engine/privacy/subject/guess.h"
#include "engine/privacy/subject/map_private.h"
#include "sql/table/outline.h"

/* ---- places of a table ---- */

static bool is_place_of(const struct dr_subject_place *p, const char *url, const char *table)
{
    if (p->table == nullptr || p->elements != nullptr || strcmp(p->url, url) != 0) {
        return false;
    }
    DR_AUTO(free) char *whole = dr_asprintf("%s.%s", dr_or_empty(p->database), p->table);
    return strcmp(table, p->table) == 0 || strcmp(table, whole) == 0;
}

/* The place's first term that compares `field` with an identity, or NULL. NULL: any field. */
static const struct dr_subject_term *find_identity_term(const struct dr_subject_place *p,
                                                        const char *field)
{
    for (uint32_t i = 0; i < p->lookup_count; i++) {
        const struct dr_subject_term *t = p->lookup[i].term;
        if (p->lookup[i].source == nullptr &&
            (field == nullptr || dr_is_same_text(t->field, field))) {
            return t;
        }
    }
    return nullptr;
}

/* The written place that finds the table's people by an identity, or NULL. */
static struct dr_subject_place *find_people(const struct dr_subject_map *m, const char *url,
                                            const char *table)
{
    for (uint32_t i = 0; i < m->place_count; i++) {
        struct dr_subject_place *p = m->place[i];
        if (!is_place_of(p, url, table) || find_identity_term(p, nullptr) == nullptr) {
            continue;
        }
        if (p->people != nullptr ? json_is_true(p->people) : dr_guess_contains_people(p->table)) {
            return p;
        }
    }
    return nullptr;
}

static bool only_clears(const struct dr_subject_place *p)
{
    DR_JSON_MEMBERS (name, mask, p->mask) {
        if (!json_is_null(mask)) {
            return false;
        }
    }
    return p->mask != nullptr && p->reason == nullptr && p->lookup_count > 0;
}

/* The written place that says what happens to the person's rows of the table, or NULL. */
static const struct dr_subject_place *find_rule(const struct dr_subject_map *m, const char *url,
                                                const char *table)
{
    const struct dr_subject_place *rule = nullptr;
    for (uint32_t i = 0; i < m->place_count; i++) {
        const struct dr_subject_place *p = m->place[i];
        if (p->link == nullptr && p->lookup_count == 0 && is_place_of(p, url, table) &&
            (rule == nullptr || rule->action == DR_SUBJECT_DELETE)) {
            rule = p;
        }
    }
    return rule != nullptr ? rule : find_people(m, url, table);
}

/* A place that masks or keeps only the rows that it finds says nothing about the others. */
static enum dr_code check_unruled(struct map_reader *r, const struct dr_subject_link *link,
                                  const char *table)
{
    for (uint32_t i = 0; i < r->map->place_count; i++) {
        const struct dr_subject_place *p = r->map->place[i];
        if (p->link == nullptr && is_place_of(p, link->url, table) &&
            p->action != DR_SUBJECT_DELETE && !only_clears(p)) {
            return dr_fail(r->err, DR_INPUT,
                           "%s: the entry %s speaks only for the rows that it finds; add an entry "
                           "for %s without \"find\" that says what happens to this link's rows",
                           link->where, p->name, table);
        }
    }
    return DR_OK;
}

/* Adds a place without a lookup. It is named `wanted`, or else `other`, with a number if need be.
 */
static enum dr_code add_place(struct map_reader *r, const struct dr_subject_link *link,
                              const char *table, const char *wanted, const char *other,
                              struct dr_subject_place **out)
{
    const json_t *written = json_object_get(r->map->json, "places");
    const char *name = wanted;
    for (unsigned n = 1;
         json_object_get(r->indexes, name) != nullptr || json_object_get(written, name) != nullptr;
         n++) {
        name = n == 1 ? other : dr_arena_printf(r->map->arena, "%s %u", other, n);
    }
    const struct dr_subject_place place = {.name = name,
                                           .where = link->where,
                                           .traits = &dr_subject_sql,
                                           .store = link->store,
                                           .url = link->url,
                                           .table = table,
                                           .people = json_false(),
                                           .link = link};
    return map_append_place(r, place, out);
}

/* A name is part of the names of identifiers, in which braces and dots have a meaning. */
static const char *make_name(struct dr_arena *a, const char *lead, const char *table,
                             const char *by)
{
    char *name = dr_arena_printf(a, "%s%s%s%s", lead, table, by[0] != '\0' ? " by " : "", by);
    for (char *at = name; (at = strpbrk(at, "{}.\n\r\t")) != nullptr;) {
        *at = '_';
    }
    return name;
}

/* Adds a place whose rows of `table` are the person's, with the action of the table's rule. */
static enum dr_code add_root(struct map_reader *r, const struct dr_subject_link *link,
                             const char *table, struct dr_subject_place **out)
{
    struct dr_arena *a = r->map->arena;
    const struct dr_subject_place *rule = find_rule(r->map, link->url, table);
    if (rule == nullptr) {
        DR_TRY(check_unruled(r, link, table));
    }
    DR_TRY(add_place(r, link, table, make_name(a, "", table, ""),
                     make_name(a, "", table, link->column), out));
    struct dr_subject_place *p = *out;
    p->follows_source = rule == nullptr && link->meaning == DR_SUBJECT_OWNER;
    if (rule != nullptr) {
        p->database = rule->database;
        p->table = rule->table;
        p->action = rule->action;
        p->mask = rule->mask;
        p->reason = rule->reason;
        p->option = rule->option;
        p->sharing = rule->sharing;
    }
    if (link->sharing != DR_SUBJECT_UNDECIDED) {
        p->sharing = link->sharing;
    }
    return DR_OK;
}

/* The place that gives the values of the person's rows in `table`, however they are reached. Adds
 * one that only gives values if there is none. */
static enum dr_code find_source(struct map_reader *r, const struct dr_subject_link *link,
                                const char *table, const struct dr_subject_place **out)
{
    const struct dr_subject_map *m = r->map;
    const struct dr_subject_place *people = find_people(m, link->url, table);
    if (people != nullptr) {
        *out = people;
        return DR_OK;
    }
    for (uint32_t i = 0; i < m->place_count; i++) {
        if (m->place[i]->is_table_rule && is_place_of(m->place[i], link->url, table)) {
            *out = m->place[i];
            return DR_OK;
        }
    }
    struct dr_subject_place *p = nullptr;
    const char *name = make_name(m->arena, "rows of ", table, "");
    DR_TRY(add_place(r, link, table, name, name, &p));
    p->is_table_rule = p->only_gives_values = true;
    *out = p;
    return DR_OK;
}

/* ---- links that are looked up ---- */

/* Addresses are compared without regard to case, and so is what a written place compares so. */
static bool ignores_case(const struct dr_subject_map *m, const char *identity)
{
    for (uint32_t i = 0; i < m->place_count; i++) {
        for (uint32_t k = 0; k < m->place[i]->lookup_count; k++) {
            const struct dr_subject_lookup *l = &m->place[i]->lookup[k];
            if (l->source == nullptr && l->term->ignores_case &&
                strcmp(l->term->piece[0].text, identity) == 0) {
                return true;
            }
        }
    }
    return dr_outline_has_word(identity, "email mail");
}

/* Adds the lookup that finds the rows whose column has the person's value. */
static enum dr_code look_up_column(struct map_reader *r, const struct dr_subject_link *link,
                                   struct dr_subject_place *p)
{
    struct map_comparison c = {.field = link->column};
    if (link->identity != nullptr) {
        c.path = link->identity;
        c.ignores_case = ignores_case(r->map, link->identity);
    } else {
        c.path = link->to_column;
        DR_TRY(find_source(r, link, link->to_table, &c.source));
    }
    return map_add_lookup(r, link, c, p);
}

/* Whether rows may stay that are not the people's own, and so keep what they own. */
static bool keeps_owned_rows(const struct dr_subject_map *m)
{
    for (uint32_t i = 0; i < m->place_count; i++) {
        const struct dr_subject_place *p = m->place[i];
        if (p->link == nullptr && p->traits->is_sql && p->action != DR_SUBJECT_DELETE &&
            !only_clears(p) && p != find_people(m, p->url, p->table)) {
            return true;
        }
    }
    return false;
}

/* An earlier link's place whose rows meet the same fate as those of `link`, or NULL. */
static struct dr_subject_place *find_owning_place(const struct dr_subject_map *m,
                                                  const struct dr_subject_link *link)
{
    for (uint32_t i = 0; i < m->place_count; i++) {
        struct dr_subject_place *p = m->place[i];
        const struct dr_subject_link *other = p->link;
        if (other == nullptr || p->is_table_rule || other->meaning != DR_SUBJECT_OWNER ||
            other->sharing != link->sharing || strcmp(other->url, link->url) != 0 ||
            strcmp(other->table, link->table) != 0) {
            continue;
        }
        const bool has_same_source =
            strcmp(dr_or_empty(other->to_table), dr_or_empty(link->to_table)) == 0;
        if (has_same_source || !p->follows_source || !keeps_owned_rows(m)) {
            return p;
        }
    }
    return nullptr;
}

/* The place of a link that owns nothing: it clears a mention, or counts rows without a decision. */
static enum dr_code add_foreign_place(struct map_reader *r, const struct dr_subject_link *link,
                                      struct dr_subject_place **out)
{
    struct dr_subject_map *m = r->map;
    const char *name = make_name(m->arena, "", link->table, link->column);
    DR_TRY(add_place(r, link, link->table, name, name, out));
    struct dr_subject_place *p = *out;
    if (link->meaning == DR_SUBJECT_NO_MEANING) {
        p->action = DR_SUBJECT_KEEP;
        p->reason = "their link has no decision";
        return DR_OK;
    }
    const struct dr_subject_place *rule = find_rule(m, link->url, link->table);
    json_t *mask = json_pack("{s:n}", link->column);
    m->implied = m->implied != nullptr ? m->implied : json_array();
    p->action = DR_SUBJECT_MASK;
    p->mask = mask;
    p->option = rule != nullptr ? rule->option : nullptr;
    return dr_json_add(m->implied, mask, r->err);
}

static enum dr_code imply_lookup(struct map_reader *r, const struct dr_subject_link *link)
{
    struct dr_subject_place *p = nullptr;
    if (link->meaning != DR_SUBJECT_OWNER) {
        DR_TRY(add_foreign_place(r, link, &p));
    } else if ((p = find_owning_place(r->map, link)) == nullptr) {
        DR_TRY(add_root(r, link, link->table, &p));
    }
    return look_up_column(r, link, p);
}

static bool is_looked_up(const struct dr_subject_link *link)
{
    return (link->identity != nullptr || link->when != nullptr) &&
           link->proposed != DR_SUBJECT_SAME_PERSON && link->meaning != DR_SUBJECT_UNRELATED;
}

/* ---- same person ---- */

/* The tables that have rows of the person, by "URL\nTABLE". The value is true for one whose rows
 * stand for the person. */
static json_t *get_reached(const json_t *reached, const char *url, const char *table)
{
    DR_AUTO(free) char *key = dr_asprintf("%s\n%s", url, table);
    return json_object_get(reached, key);
}

static void mark_reached(json_t *reached, const char *url, const char *table, bool is_person)
{
    DR_AUTO(free) char *key = dr_asprintf("%s\n%s", url, table);
    if (is_person || json_object_get(reached, key) == nullptr) {
        (void)json_object_set_new_nocheck(reached, key, json_boolean(is_person));
    }
}

/* Two places of people: each finds its row by the key, which becomes an identity. Adds those
 * lookups, and sets `goes_up` and `is_same_person`. */
static enum dr_code share_key(struct map_reader *r, struct dr_subject_link *link,
                              struct dr_subject_place *own, struct dr_subject_place *other)
{
    const struct dr_subject_term *by_key = find_identity_term(other, link->to_column);
    const char *identity =
        by_key != nullptr ? by_key->piece[0].text : map_name_key_identity(r->map->arena, other);
    if (by_key == nullptr) {
        DR_TRY(map_add_lookup(r, link, (struct map_comparison){link->to_column, .path = identity},
                              other));
    }
    link->goes_up = own->is_same_person = other->is_same_person = true;
    return map_add_lookup(r, link, (struct map_comparison){link->column, .path = identity}, own);
}

/* If the link's table has further identities, a request may name the person by one of them. Adds a
 * place for that table, and a lookup to `people`. */
static enum dr_code add_lead(struct map_reader *r, const struct dr_subject_link *link,
                             struct dr_subject_place *people)
{
    struct dr_subject_place *p = nullptr;
    for (uint32_t i = 0; i < r->map->link_count; i++) {
        const struct dr_subject_link *further = &r->map->link[i];
        if (further->meaning != DR_SUBJECT_SAME_PERSON || further->identity == nullptr ||
            strcmp(further->url, link->url) != 0 || strcmp(further->table, link->table) != 0) {
            continue;
        }
        if (p == nullptr) {
            DR_TRY(add_root(r, further, further->table, &p));
        }
        if (p->sharing == DR_SUBJECT_UNDECIDED) { /* another person's entry is theirs */
            p->sharing = DR_SUBJECT_SHARED_KEEP;
        }
        DR_TRY(look_up_column(r, further, p));
    }
    if (p == nullptr) {
        return DR_OK;
    }
    DR_TRY(map_add_lookup(
        r, link, (struct map_comparison){link->column, people, .path = link->to_column}, p));
    return map_add_lookup(
        r, link, (struct map_comparison){link->to_column, p, .path = link->column}, people);
}

/* Several links may lead up to one table, as the two addresses of an order do. Adds the lookup, and
 * a place if none has it yet. Sets link->goes_up. */
static enum dr_code lead_up(struct map_reader *r, struct dr_subject_link *link, bool is_person)
{
    struct dr_subject_place *p = nullptr;
    struct map_comparison c = {.field = link->to_column, .path = link->column};
    for (uint32_t i = 0; p == nullptr && i < r->map->place_count; i++) {
        struct dr_subject_place *other = r->map->place[i];
        if (other->link != nullptr && other->link->goes_up && !other->is_table_rule &&
            other->link->sharing == link->sharing &&
            is_place_of(other, link->url, link->to_table)) {
            p = other;
        }
    }
    if (p == nullptr) {
        DR_TRY(add_root(r, link, link->to_table, &p));
    }
    link->goes_up = true;
    p->is_same_person |= is_person;
    DR_TRY(find_source(r, link, link->table, &c.source));
    return map_add_lookup(r, link, c, p);
}

/* Adds the places and lookups of a same_person link, and marks its other end in `reached`. Sets
 * *is_done_out unless neither end of the link is reached yet. */
static enum dr_code join_tables(struct map_reader *r, struct dr_subject_link *link, json_t *reached,
                                bool *is_done_out)
{
    struct dr_subject_place *own = find_people(r->map, link->url, link->table);
    struct dr_subject_place *other = find_people(r->map, link->url, link->to_table);
    const json_t *from = get_reached(reached, link->url, link->table);
    *is_done_out = true;
    if (other != nullptr && other == own) {
        return dr_fail(r->err, DR_INPUT,
                       "%s: %s joins two rows of people; give each a request of its own, and make "
                       "the link a mention",
                       link->where, link->name);
    }
    if (other != nullptr && own != nullptr) {
        return share_key(r, link, own, other);
    }
    if (other != nullptr) {
        mark_reached(reached, link->url, link->table, false);
        return add_lead(r, link, other);
    }
    if (own != nullptr || from != nullptr) {
        const bool is_person = own != nullptr || json_is_true(from);
        mark_reached(reached, link->url, link->to_table, is_person);
        return lead_up(r, link, is_person);
    }
    *is_done_out = get_reached(reached, link->url, link->to_table) != nullptr;
    if (*is_done_out) {
        mark_reached(reached, link->url, link->table, false);
    }
    return DR_OK;
}

static enum dr_code imply_same_people(struct map_reader *r)
{
    struct dr_subject_map *m = r->map;
    DR_AUTO(json) json_t *reached = json_object();
    DR_AUTO(free) bool *is_done = dr_calloc(m->link_count + 1, sizeof *is_done);
    for (uint32_t i = 0; i < m->link_count; i++) {
        const struct dr_subject_link *link = &m->link[i];
        if (link->meaning == DR_SUBJECT_OWNER) {
            mark_reached(reached, link->url, link->table, false);
        }
        is_done[i] = link->meaning != DR_SUBJECT_SAME_PERSON || link->to_table == nullptr;
    }
    for (uint32_t i = 0; i < m->place_count; i++) {
        const struct dr_subject_place *p = m->place[i];
        if (p->link == nullptr && p->lookup_count > 0 && p->table != nullptr && !only_clears(p)) {
            mark_reached(reached, p->url, p->table, false);
        }
    }
    for (bool has_moved = true; has_moved;) {
        has_moved = false;
        for (uint32_t i = 0; i < m->link_count; i++) {
            if (!is_done[i]) {
                DR_TRY(join_tables(r, &m->link[i], reached, &is_done[i]));
                has_moved |= is_done[i];
            }
        }
    }
    return DR_OK;
}

/* ---- rules ---- */

/* A rule is a child of its store's first place with a lookup. The walk applies it under the others
 * too. That place must not need the rule's values itself. Its own children get that root too. */
static enum dr_code attach_rule(struct map_reader *r, struct dr_subject_place *rule)
{
    const struct dr_subject_map *m = r->map;
    for (uint32_t i = 0; i < m->place_count; i++) {
        const struct dr_subject_place *p = m->place[i];
        const bool is_better =
            rule->root == nullptr || (json_is_true(p->people) && !json_is_true(rule->root->people));
        if (is_better && p->lookup_count > 0 && p->elements == nullptr &&
            strcmp(p->url, rule->url) == 0 && !dr_subject_place_needs(p, rule)) {
            rule->root = p;
        }
    }
    if (rule->root == nullptr) {
        return dr_fail(r->err, DR_INPUT,
                       "%s: no identity reaches this store; give one of its entries \"find\"",
                       rule->where);
    }
    for (uint32_t i = 0; i < m->place_count; i++) {
        if (m->place[i]->root == rule) {
            m->place[i]->root = rule->root;
        }
    }
    return DR_OK;
}

enum dr_code map_imply_places(struct map_reader *r)
{
    struct dr_subject_map *m = r->map;
    for (uint32_t i = 0; i < m->link_count; i++) {
        if (is_looked_up(&m->link[i])) {
            DR_TRY(imply_lookup(r, &m->link[i]));
        }
    }
    DR_TRY(imply_same_people(r));
    for (uint32_t i = 0; i < m->place_count; i++) {
        if (m->place[i]->is_table_rule) {
            DR_TRY(attach_rule(r, m->place[i]));
        }
    }
    return DR_OK;
}
