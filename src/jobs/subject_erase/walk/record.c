/* SPDX-License-Identifier: Apache-2.0 */
/* Describes a search for the record of its erasure (engine/privacy/erasure/erasure.h): every
 * identifier, and how each site is matched. Pure. */
#include <string.h>

#include "base/words.h"
#include "engine/privacy/erasure/erasure.h"
#include "jobs/subject_erase/walk/search.h"

struct recorder {
    struct subject_search *search;
    struct dr_erasure_record record;
    struct dr_arena *arena;
    struct erasure_fields *gives, *shares; /* for each site */
    struct erasure_names names, paths;     /* of the references in the match at hand */
    struct dr_str name, text;
};

const char *subject_record_name(struct subject_search *s, const struct subject_site *site)
{
    return site->is_listed ? site->name
                           : dr_arena_printf(s->arena, "%s/%zu", site->root->name, site->index);
}

const char *subject_record_table(struct subject_search *s, const struct subject_site *site)
{
    const char *database = site->table != NULL ? site->table->schema : site->place->database;
    const char *table = site->table != NULL ? site->table->listed_name : site->place->table;
    return database != NULL ? dr_arena_printf(s->arena, "%s.%s", database, table) : table;
}

/* Sets r->name to the name of the identifier at a site's path, or of an identity. */
static const char *name_identifier(struct recorder *r, const struct subject_site *site,
                                   const char *path)
{
    dr_str_clear(&r->name);
    if (site != NULL) {
        dr_str_addf(&r->name, "%s.", subject_record_name(r->search, site));
    }
    dr_str_add(&r->name, path);
    return dr_str_text(&r->name);
}

/* Adds the values at `path` to the identifier r->name, as they are and in the form of `type`. */
static void add_values(struct recorder *r, const json_t *items, const char *path,
                       enum dr_subject_type type)
{
    struct subject_search *s = r->search;
    DR_AUTO(str) struct dr_str form = {0};
    DR_AUTO(json) json_t *texts = json_array();
    struct erasure_set *set = erasure_sets_open(&r->record.identifiers, dr_str_text(&r->name));
    subject_extract(s, items, path, texts);
    for (size_t i = 0; subject_ok(s) && i < json_array_size(texts); i++) {
        dr_str_clear(&form);
        dr_str_add(&form, json_string_value(json_array_get(texts, i)));
        erasure_set_add(set, dr_str_text(&form));
        if (type > DR_SUBJECT_INTEGER && subject_convert(type, &form)) {
            erasure_set_add(set, dr_str_text(&form));
        }
    }
}

/* A key that has found nothing may not be given out yet, and a replay would take its owner. */
static void add_absent(struct recorder *r, const struct dr_set *absent, enum dr_subject_type type)
{
    DR_AUTO(json) json_t *keys = json_array();
    for (size_t i = 0, bytes = 0; absent != NULL && i < absent->count; i++) {
        const char *key = dr_set_key(absent, i, &bytes);
        const size_t n = dr_set_get(absent, key, bytes);
        if (r->search->is_found[n] && json_object_size(json_array_get(r->search->people, n)) > 0) {
            subject_push(r->search, keys, json_string(key));
        }
    }
    add_values(r, keys, "", type);
}

/* The column of an archived item for a field of the map. */
static const char *column_of(struct recorder *r, const struct subject_site *site, const char *field)
{
    const struct dr_store_subject *t = site->place->traits;
    if (field == NULL || t->fields_member == NULL || strcmp(field, t->key_field) == 0) {
        return field != NULL ? field : t->key_field != NULL ? t->key_field : "key";
    }
    return dr_arena_printf(r->search->arena, "%s.%s", t->fields_member, field);
}

/* Appends {NAME} to r->text, and collects the identifier's values. */
static void add_reference(struct recorder *r, const struct subject_site *source, const char *path,
                          enum dr_subject_type type)
{
    struct subject_search *s = r->search;
    const char *name = name_identifier(r, source, path);
    const char *column = source != NULL ? column_of(r, source, path) : NULL;
    dr_str_addf(&r->text, "{%s}", name);
    erasure_names_add(r->arena, &r->names, dr_arena_strdup(r->arena, name));
    erasure_names_add(r->arena, &r->paths, path);
    if (erasure_sets_find(&r->record.identifiers, name) == NULL || type > DR_SUBJECT_INTEGER) {
        DR_AUTO(json) json_t *texts = json_array();
        subject_extract(s, source != NULL ? subject_source_items(source) : s->people, path, texts);
        subject_add_decoded(s, type <= DR_SUBJECT_INTEGER ? source : NULL, path, texts);
        add_values(r, texts, "", type);
        add_values(r, json_object_get(s->known, name), "", type);
    }
    if (source != NULL) {
        add_absent(r, subject_absent_at(source, path), type);
        erasure_put(r->arena, &r->gives[source->index], column, name);
    }
    if (source != NULL && json_object_get(s->shared_values, name) != NULL) {
        erasure_put(r->arena, &r->shares[source->index], column, name);
    }
}

static void add_text(struct recorder *r, const char *at, bool is_pattern)
{
    for (; *at != '\0'; at++) {
        if (is_pattern && *at == '[' && strchr(at, ']') != NULL) {
            dr_str_addc(&r->text, '?');
            at = strchr(at, ']');
            continue;
        }
        const bool is_escaped = is_pattern && *at == '\\' && at[1] != '\0';
        at += is_escaped;
        if (strchr(is_pattern && !is_escaped ? "{}\\" : "{}\\*?", *at) != NULL) {
            dr_str_addc(&r->text, '\\');
        }
        dr_str_addc(&r->text, *at);
    }
}

static void put_text(struct recorder *r, struct erasure_fields *match, const char *column)
{
    erasure_put(r->arena, match, column, r->text.data);
    dr_str_clear(&r->text);
}

/* Values of several references count only in the combinations in which an item has them. */
static void add_together(struct recorder *r, const json_t *items)
{
    dr_str_clear(&r->name);
    for (size_t i = 0; i < r->names.count; i++) {
        dr_str_addf(&r->name, "%s%s", i > 0 ? "\n" : "", r->names.name[i]);
    }
    DR_AUTO(json) json_t *set = json_object();
    for (size_t i = 0; i < json_array_size(items); i++) {
        subject_combine(r->search, json_array_get(items, i), r->paths.name,
                        (uint32_t)r->names.count, set);
    }
    struct erasure_set *own = erasure_sets_open(&r->record.identifiers, dr_str_text(&r->name));
    DR_EACH_MEMBER (value, own) {
        (void)erasure_set_remove(own, value.text);
    }
    for (void *at = json_object_iter(set); at != NULL; at = json_object_iter_next(set, at)) {
        erasure_set_add(own, json_object_iter_key(at));
    }
}

/* The compared columns that a mask names, or else those that can be NULL. */
static struct erasure_fields *list_cleared(struct dr_arena *a, const struct subject_site *site,
                                           struct erasure_fields *match)
{
    struct erasure_fields *clears = erasure_fields_create(a);
    DR_EACH_FIELD (f, match) {
        const char *name = f->path;
        const struct dr_sql_column *c =
            site->table != NULL ? dr_sql_table_column(site->table, name) : NULL;
        if ((site->table == NULL || (c != NULL && c->is_nullable)) &&
            (site->root != site || json_object_get(site->place->mask, name) != NULL)) {
            erasure_put(a, clears, name, NULL)->flag = true;
        }
        DR_JSON_MEMBERS (masked, ignored,
                         site->table == NULL ? (json_t *)site->place->mask : NULL) {
            if (strcmp(name, masked) != 0 && subject_is_within(name, masked)) {
                erasure_put(a, clears, name, NULL)->bytes = strlen(masked) + 1;
            }
            const char *rest = masked + strlen(dr_or_empty(site->place->elements));
            if (*rest == '.') {
                erasure_put(a, clears,
                            dr_arena_printf(a, ".%.*s", (int)strcspn(rest + 1, "."), rest + 1),
                            NULL)
                    ->flag = true;
            }
        }
        if (site->place->elements != NULL && strchr(f->text, '{') != NULL) {
            erasure_put(a, clears, name, NULL)->bytes = strlen(site->place->elements) + 1;
        }
    }
    return clears;
}

/* The columns of unique indexes but for the key, and whether each is unique alone. Whoever has a
 * person's address now is taken for that person. */
static struct erasure_fields *list_unique(struct dr_arena *a, const struct subject_site *site)
{
    const struct dr_sql_table *t = site->table;
    struct erasure_fields *unique = erasure_fields_create(a);
    DR_AUTO(set) struct dr_set skipped = {0};
    for (uint32_t k = 0; k < t->key.count; k++) {
        (void)dr_set_add_text(&skipped, t->column[t->key.at[k]].name);
    }
    for (uint32_t i = 0; site->is_person && i < site->place->lookup_count; i++) {
        const struct dr_subject_term *term = subject_identity_term(&site->place->lookup[i]);
        if (term != NULL && strcasestr(term->piece[0].text, SUBJECT_ADDRESSES) != NULL) {
            (void)dr_set_add_text(&skipped, term->field);
        }
    }
    for (uint32_t u = 0; u < t->unique_count; u++) {
        const struct dr_sql_columns *all = &t->unique[u].columns;
        for (uint32_t n = 0; !t->unique[u].is_primary && n < all->count; n++) {
            if (!dr_set_has_text(&skipped, t->column[all->at[n]].name)) {
                erasure_put(a, unique, t->column[all->at[n]].name, NULL)->flag |= all->count == 1;
            }
        }
    }
    return unique;
}

static const enum erasure_action actions[] = {[DR_SUBJECT_DELETE] = ERASURE_DELETE,
                                              [DR_SUBJECT_MASK] = ERASURE_MASK,
                                              [DR_SUBJECT_KEEP] = ERASURE_KEEP};

/* `items` have given the values. */
static struct erasure_place *add_place(struct recorder *r, const struct subject_site *site,
                                       const json_t *items, struct erasure_fields *match)
{
    struct subject_search *s = r->search;
    const struct dr_sql_table *t = site->table;
    struct erasure_place p = {.name = site->name, .store = site->place->url, .match = match};
    p.table = subject_record_table(s, site);
    p.key = site->place->traits->can_hold_people ? subject_key_of(site) : NULL;
    const bool is_part = site->is_mention || site->place->elements != NULL; /* of another's item */
    p.action = site->is_mention || (is_part && site->action == DR_SUBJECT_MASK)
                   ? ERASURE_CLEAR
                   : actions[site->action];
    p.gives = is_part ? erasure_fields_create(r->arena) : &r->gives[site->index];
    p.shares = is_part ? NULL : &r->shares[site->index];
    p.clears = p.action == ERASURE_CLEAR ? list_cleared(r->arena, site, match) : NULL;
    p.unique = t != NULL && p.action == ERASURE_DELETE ? list_unique(r->arena, site) : NULL;
    p.distance = ERASURE_NO_DISTANCE;
    for (uint32_t i = 0; t != NULL && t->dialect == DR_SQL_SQLITE && i < t->column_count; i++) {
        erasure_names_add(r->arena, &p.columns, t->column[i].name);
    }
    if (r->names.count > 1) {
        add_together(r, items);
        p.together = r->names;
    }
    r->names = r->paths = (struct erasure_names){0};
    /* An access report must not follow other people's archived rows, whatever the map erases. */
    p.erases_shared = site->sharing == DR_SUBJECT_SHARED_ERASE && !s->wants_items;
    p.keeps_shared = site->sharing == DR_SUBJECT_SHARED_KEEP && !s->wants_items;
    return erasure_places_add(r->arena, &s->recorded, p);
}

/* A link that leads to no site counts only against a lookup. */
static bool names_owner(const struct subject_search *s, const struct subject_link *l)
{
    bool has_lookups = false;
    for (size_t i = 0; i < s->map->place_count; i++) {
        has_lookups |= s->site[i]->table == l->table && s->site[i]->root == s->site[i];
    }
    return l->weight.is_owner && (l->child != NULL || has_lookups);
}

/* ---- places ---- */

/* Such as a family's phone number. A search for nobody is that of a replay, which goes by keys. */
static bool may_be_shared(const struct subject_search *s, const struct subject_site *site,
                          const struct dr_subject_lookup *l)
{
    const struct dr_subject_term *t = subject_identity_term(l);
    return json_array_size(s->people) > 0 && !subject_compares_key(site, l) &&
           strcasestr(t->piece[0].text, SUBJECT_ADDRESSES) == NULL &&
           (site->table == NULL || !subject_is_unique(site->table, &t->field, 1));
}

/* The search has taken every identity of a person's item, unless somebody else has it too. */
static void note_identities(struct recorder *r, const struct subject_site *site,
                            const struct dr_subject_lookup *l)
{
    const struct dr_subject_term *t = subject_identity_term(l);
    const char *name = t->piece[0].text;
    DR_AUTO(json) json_t *texts = json_array();
    subject_extract(r->search, site->rows, t->field, texts);
    for (size_t i = 0; t->type <= DR_SUBJECT_INTEGER && i < json_array_size(texts); i++) {
        const char *text = json_string_value(json_array_get(texts, i));
        if (!erasure_sets_have(&r->record.identifiers, name, text)) {
            erasure_set_add(erasure_sets_open(&r->record.shared, name), text);
        } else if (!subject_compares_key(site, l)) {
            erasure_set_add(erasure_sets_open(&r->record.bound, site->name), text);
        }
    }
}

/* The fields that the site compares with identities. */
static struct erasure_fields *list_identities(struct recorder *r, const struct subject_site *site)
{
    struct erasure_fields *all = erasure_fields_create(r->arena);
    for (uint32_t i = 0; i < site->place->lookup_count; i++) {
        const struct dr_subject_term *t = subject_identity_term(&site->place->lookup[i]);
        if (t != NULL) {
            erasure_put(r->arena, all, site->is_person ? column_of(r, site, t->field) : t->field,
                        t->piece[0].text);
        }
    }
    return all;
}

/* A second place with the same match, which only gives identifiers. */
static void add_giver(struct recorder *r, struct erasure_place place, struct erasure_fields *gives)
{
    place.action = ERASURE_KEEP;
    place.gives = gives;
    (void)erasure_places_add(r->arena, &r->search->recorded, place);
}

/* A person's item gives the other identities, by a second place. Those tell the person from
 * another with the same key. A masked item no longer has them. */
static void add_identities(struct recorder *r, const struct subject_site *site,
                           const struct dr_subject_lookup *l, struct erasure_place *place)
{
    const struct dr_subject_term *own = subject_identity_term(l);
    const bool is_weak = may_be_shared(r->search, site, l);
    struct erasure_fields *all = list_identities(r, site);
    struct erasure_fields *others = erasure_fields_create(r->arena);
    const bool has_several = all->first != NULL && all->first->next != NULL;
    for (uint32_t i = 0; i < site->place->lookup_count; i++) {
        const struct dr_subject_term *t = subject_identity_term(&site->place->lookup[i]);
        if (t != NULL && (is_weak ? strcmp(t->piece[0].text, own->piece[0].text) != 0
                                  : !subject_compares_key(site, &site->place->lookup[i]))) {
            erasure_put(r->arena, others, column_of(r, site, t->field), t->piece[0].text);
        }
    }
    note_identities(r, site, l);
    if (has_several && subject_compares_key(site, l)) { /* even if no place uses it */
        erasure_put(r->arena, &r->gives[site->index], own->field,
                    name_identifier(r, site, own->field));
        add_values(r, site->rows, own->field, own->type);
    }
    if (is_weak) {
        erasure_put(r->arena, &r->shares[site->index], column_of(r, site, own->field),
                    own->piece[0].text);
    }
    if (is_weak || (site->action == DR_SUBJECT_DELETE && subject_compares_key(site, l))) {
        place->agrees = others;
    }
    if (has_several) {
        add_giver(r, *place, all);
    }
}

static void add_creations(struct recorder *r, const struct subject_site *site)
{
    const char *key = site->table->column[site->table->key.at[0]].name;
    DR_JSON_EACH (row, site->rows) {
        if (dr_erasure_add_creation(dr_json_get_text(row, key), dr_json_get_text(row, site->joined),
                                    &r->text)) {
            erasure_set_add(erasure_sets_open(&r->record.bound, site->name), r->text.data);
            dr_str_clear(&r->text);
            dr_str_addf(&r->text, "%s\n", dr_json_get_text(row, key));
            erasure_set_add(erasure_sets_open(&r->record.bound, site->name), r->text.data);
            dr_str_clear(&r->text);
        }
    }
}

/* A mention of one of these rows stays until the row is deleted. */
static void add_live_keys(struct recorder *r, const struct subject_site *site)
{
    const char *key = subject_key_of(site);
    if (key == NULL || !site->is_person || site->action != DR_SUBJECT_DELETE) {
        return;
    }
    DR_AUTO(json) json_t *texts = json_array();
    subject_extract(r->search, site->rows, key, texts);
    subject_add_texts(&r->record.bound, name_identifier(r, site, key), texts);
}

static void add_row_keys(struct recorder *r, const struct subject_site *site)
{
    const struct dr_sql_table *t = site->table;
    const bool is_needed = t != NULL && !site->is_mention &&
                           strcasestr(dr_str_text(&r->search->updated), t->listed_name) != NULL;
    for (size_t i = 0; is_needed && i < json_array_size(site->rows); i++) {
        dr_str_add(&r->text, site->name);
        for (uint32_t k = 0; k < t->key.count; k++) {
            const char *name = t->column[t->key.at[k]].name;
            dr_str_addf(&r->text, "\n%s", dr_json_get_string(json_array_get(site->rows, i), name));
        }
        erasure_set_add(erasure_sets_open(&r->record.identifiers, DR_ERASURE_ROWS), r->text.data);
        dr_str_clear(&r->text);
    }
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
    const char *identity = subject_key_lookup(site)->term[0].piece[0].text;
    json_t *keyless = json_array();
    for (size_t n = 0; s->known == NULL && n < json_array_size(s->people); n++) {
        json_t *person = json_array_get(s->people, n);
        if (site->own[n] == 0 && json_object_size(person) > 0 &&
            json_object_get(person, identity) == NULL) {
            subject_push(s, keyless, json_incref(person));
        }
    }
    return keyless;
}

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
    dr_str_addf(&r->name, ".keyless.%s.%s", people->name, t->piece[0].text);
    add_values(r, keyless, t->piece[0].text, t->type);
    place.match = match_with(r, place.match, column_of(r, source, t->field), r->name.data);
    place.distance = ERASURE_NO_DISTANCE;
    place.shares = NULL;
    place.leads = erasure_fields_create(r->arena);
    erasure_put(r->arena, place.leads, column_of(r, source, lead->term[0].piece[0].text),
                name_accounts(r, people));
    add_giver(r, place, erasure_fields_create(r->arena));
}

static void add_leads(struct recorder *r, const struct subject_site *source,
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

/* `place` finds the site's items by their key. A copy of it finds those that add_lead leads to.
 * Their key is not given as an identity, or a replay would erase its next owner. */
static void add_accounts(struct recorder *r, const struct subject_site *site,
                         struct erasure_place place)
{
    const char *key = subject_key_lookup(site)->term[0].field;
    const char *column = column_of(r, site, key);
    DR_AUTO(json) json_t *keyless = list_keyless(r->search, site);
    if (json_array_size(keyless) == 0) {
        return;
    }
    place.match = match_with(r, place.match, column, name_accounts(r, site));
    place.agrees = NULL;
    (void)erasure_places_add(r->arena, &r->search->recorded, place);
    struct erasure_fields *gives = list_identities(r, site);
    erasure_put(r->arena, gives, column, name_identifier(r, site, key));
    add_giver(r, place, gives);
}

/* ---- lookups and links ---- */

/* The rows of `site` also give the identifiers of each site that gathers them. */
static void add_gatherers(struct recorder *r, const struct subject_site *site,
                          struct erasure_place place)
{
    for (size_t i = 0; !site->is_mention && i < r->search->map->place_count; i++) {
        const struct subject_site *other = r->search->site[i];
        if (other != site && other->gathered != NULL && other->table == site->table) {
            place.shares = &r->shares[i];
            add_giver(r, place, &r->gives[i]);
        }
    }
}

/* Adds the term's values as the rows spell them. A row that another lookup has found may have
 * somebody else's value there. */
static void add_spellings(struct recorder *r, const struct subject_site *site,
                          const struct dr_subject_lookup *l, const struct dr_subject_term *t)
{
    DR_AUTO(json) json_t *rows = json_array();
    DR_JSON_EACH (row, site->rows) {
        if (subject_values_match(r->search, site, (uint32_t)(l - site->place->lookup), row, NULL)) {
            subject_push(r->search, rows, json_incref(row));
        }
    }
    add_values(r, rows, t->field, t->type);
}

static bool needs_confirmation(const struct dr_subject_place *p)
{
    for (uint32_t i = 0; i < p->lookup_count; i++) {
        if (p->lookup[i].link != NULL && p->lookup[i].link->confirmed_by != NULL) {
            return true;
        }
    }
    return false;
}

static void add_lookup(struct recorder *r, const struct subject_site *site,
                       const struct dr_subject_lookup *l)
{
    if (l->link != NULL && l->link->confirmed_by != NULL) {
        return; /* a record cannot tell a stranger's claim; the person's rows have their key too */
    }
    const struct subject_site *source =
        l->source != NULL ? r->search->site[l->source->index] : NULL;
    struct erasure_fields *match = erasure_fields_create(r->arena);
    for (uint32_t k = 0; k < l->term_count; k++) {
        const struct dr_subject_term *t = &l->term[k];
        for (uint32_t i = 0; i < t->piece_count; i++) {
            if (t->piece[i].is_reference) {
                add_reference(r, source, t->piece[i].text, t->type);
            } else {
                add_text(r, t->piece[i].text, l->by == DR_SUBJECT_BY_PATTERN);
            }
        }
        if (t->ignores_case && t->piece_count == 1) {
            add_spellings(r, site, l, t);
        }
        dr_str_add(&r->text, l->by == DR_SUBJECT_BY_PREFIX ? "*" : "");
        put_text(r, match, column_of(r, site, t->field));
    }
    struct erasure_place *place = add_place(
        r, site, source != NULL ? subject_source_items(source) : r->search->people, match);
    const struct subject_weight weight = site->values[l - site->place->lookup].weight;
    const bool is_people =
        site->is_person || (site->table != NULL && subject_is_anchor(r->search, site->table));
    place->is_lookup = true;
    place->is_person = is_people && !site->is_mention;
    place->created = site->joined;
    place->is_key_final =
        site->is_person && site->table != NULL && !subject_key_may_recur(site->table);
    if (!is_people && !site->is_mention && site->place->elements == NULL &&
        l->by == DR_SUBJECT_BY_FIELDS) {
        place->distance = weight.distance;
        place->names_guests = weight.names_guests;
        place->names_owner = weight.is_owner;
        place->owner_identity =
            !weight.is_owner && subject_identity_term(l) != NULL ? l->term[0].piece[0].text : NULL;
    }
    if (site->is_person && subject_identity_term(l) != NULL) {
        add_identities(r, site, l, place);
    }
    add_gatherers(r, site, *place);
    if (source != NULL && source->is_person && subject_is_lead(r->search, site) &&
        !needs_confirmation(site->place)) {
        add_giver(r, *place, list_identities(r, site)); /* the person's further addresses */
    }
    if (site->place->lead_count > 0 && l == subject_key_lookup(site)) {
        add_accounts(r, site, *place);
    }
    if (subject_identity_term(l) != NULL) {
        add_leads(r, site, subject_identity_term(l), place);
    }
}

static void add_link(struct recorder *r, const struct subject_link *l)
{
    struct subject_search *s = r->search;
    const bool is_owner = names_owner(s, l);
    const bool is_deleted = l->parent->action == DR_SUBJECT_DELETE;
    const bool has_effect = l->child != NULL || (l->is_mention && is_deleted);
    if (l->is_repeated || !(has_effect || is_owner)) {
        return;
    }
    struct erasure_fields *match = erasure_fields_create(r->arena);
    for (uint32_t i = 0; i < l->key->columns.count; i++) {
        add_reference(r, l->parent, l->key->parent_column[i], DR_SUBJECT_ANY);
        put_text(r, match, l->key->child_column[i]);
    }
    struct subject_site mentioning = *l->parent;
    mentioning.name = "";
    mentioning.table = l->table;
    mentioning.is_mention = true;
    struct erasure_place *place =
        add_place(r, l->child != NULL ? l->child : &mentioning, l->parent->rows, match);
    place->action = has_effect ? place->action : ERASURE_KEEP;
    if (is_owner) {
        place->distance = l->weight.distance;
        place->names_owner = true;
        place->needs_parent = l->is_declared && !l->is_mention && is_deleted;
    }
    if (l->decision != NULL && l->child != NULL) {
        place->erases_shared = l->sharing == DR_SUBJECT_SHARED_ERASE && !s->wants_items;
        place->keeps_shared &= l->sharing == DR_SUBJECT_SHARED_KEEP;
        add_gatherers(r, l->child, *place);
    }
}

/* What others have too does not identify anybody. */
static void drop_shared(struct recorder *r)
{
    DR_JSON_MEMBERS (folded, taken, r->search->taken_identities) {
        erasure_set_add(erasure_sets_open(&r->record.shared, dr_json_get_text(taken, "identity")),
                        dr_json_get_text(taken, "value"));
    }
    DR_JSON_MEMBERS (name, values, r->search->shared_values) {
        struct erasure_set *own = erasure_sets_find(&r->record.identifiers, name);
        DR_EACH_MEMBER (value, own) {
            if (json_object_get(values, value.text) != NULL || subject_is_placeholder(value.text)) {
                erasure_set_add(erasure_sets_open(&r->record.shared, name), value.text);
                (void)erasure_set_remove(own, value.text);
            }
        }
    }
}

/* Only a row that names the person directly has their address: a guest's comment has another. */
static void add_traces(struct subject_search *s, const struct subject_site *site,
                       struct erasure_place *place)
{
    const bool is_direct = site->is_person || place->distance < SUBJECT_RANKS;
    struct erasure_fields *gives = erasure_fields_create(s->arena);
    DR_EACH_FIELD (f, place->gives) {
        erasure_put(s->arena, gives, f->path, f->text);
    }
    for (size_t n = 0, bytes = 0; n < site->traced.count; n++) {
        const char *column = dr_set_key(&site->traced, n, &bytes);
        if (is_direct || dr_set_get(&site->traced, column, bytes) != SUBJECT_TRACE_ADDRESS) {
            erasure_put(s->arena, gives, column,
                        dr_arena_printf(s->arena, "%s.%s", subject_record_name(s, site), column));
        }
    }
    for (uint32_t i = 0; site->is_listed && i < s->map->outside_count; i++) {
        for (uint32_t k = 0; k < s->map->outside[i].lookup_count; k++) {
            const struct dr_subject_lookup *l = &s->map->outside[i].lookup[k];
            const char *path = l->term->piece[0].text;
            if (l->source == site->place) {
                erasure_put(s->arena, gives, path,
                            dr_arena_printf(s->arena, "%s.%s", site->name, path));
            }
        }
    }
    place->gives = gives;
}

void subject_record_traces(struct subject_search *s)
{
    for (size_t i = 0; i < s->site_count; i++) {
        const struct subject_site *site = s->site[i];
        const char *table = site->traced.count > 0 || s->map->outside_count > 0
                                ? subject_record_table(s, site)
                                : NULL;
        DR_EACH_PLACE (place, table != NULL ? s->recorded : NULL) {
            if (dr_is_same_text(place->table, table) && strcmp(place->name, site->name) == 0 &&
                place->action == actions[site->action]) {
                add_traces(s, site, place);
            }
        }
    }
}

struct dr_erasure_record subject_record(struct subject_search *s)
{
    struct recorder r = {.search = s,
                         .record.people = json_array_size(s->people),
                         .arena = s->arena,
                         .gives = dr_arena_alloc(s->arena, s->site_count * sizeof *r.gives),
                         .shares = dr_arena_alloc(s->arena, s->site_count * sizeof *r.shares)};
    s->recorded = NULL;
    for (size_t i = 0; i < s->site_count; i++) {
        r.gives[i] = r.shares[i] = (struct erasure_fields){0};
        add_row_keys(&r, s->site[i]);
    }
    for (size_t i = 0; subject_ok(s) && i < s->map->place_count; i++) {
        const bool only_counts = s->site[i]->is_mention && s->site[i]->action == DR_SUBJECT_KEEP;
        for (uint32_t k = 0; !only_counts && k < s->site[i]->place->lookup_count; k++) {
            add_lookup(&r, s->site[i], &s->site[i]->place->lookup[k]);
        }
        if (s->site[i]->joined != NULL) {
            add_creations(&r, s->site[i]);
        }
        add_live_keys(&r, s->site[i]);
    }
    for (size_t i = 0; subject_ok(s) && i < s->link_count; i++) {
        struct subject_link l = *s->link[i];
        if (l.child != NULL && l.child->is_remainder && !s->wants_items) {
            l.child = NULL; /* it must not keep archived rows that another place erases */
        }
        if (l.child != NULL || !l.parent->is_remainder) {
            add_link(&r, &l);
        }
    }
    drop_shared(&r);
    dr_str_fini(&r.name);
    dr_str_fini(&r.text);
    return r.record;
}
