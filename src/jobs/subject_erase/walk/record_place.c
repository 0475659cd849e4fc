/* SPDX-License-Identifier: Apache-2.0 */
/* Builds one place of an erasure's record: the templates that an item must fit, the values of their
 * identifiers, and what happens to the item. Pure. */
#include <string.h>

#include "base/words.h"
#include "jobs/subject_erase/walk/archives.h"
#include "jobs/subject_erase/walk/record_private.h"

/* ---- identifiers ---- */

const char *record_name_identifier(struct recorder *r, const struct subject_site *site,
                                   const char *path)
{
    dr_str_clear(&r->name);
    if (site != nullptr) {
        dr_str_addf(&r->name, "%s.", subject_record_name(r->search, site));
    }
    dr_str_add(&r->name, path);
    return dr_str_text(&r->name);
}

void record_add_values(struct recorder *r, const char *identifier, const json_t *items,
                       const char *path, enum dr_subject_type type)
{
    struct subject_search *s = r->search;
    DR_AUTO(str) struct dr_str form = {};
    DR_AUTO(json) json_t *texts = json_array();
    struct erasure_set *set = erasure_sets_open(&r->record.identifiers, identifier);
    subject_extract(s, items, path, texts);
    for (size_t i = 0; subject_ok(s) && i < json_array_size(texts); i++) {
        dr_str_clear(&form);
        dr_str_add(&form, json_string_value(json_array_get(texts, i)));
        erasure_set_add(set, dr_str_text(&form));
        if (subject_type_is_plain(type)) {
            continue;
        }
        const bool has_type = subject_convert(type, &form);
        if (has_type) {
            erasure_set_add(set, dr_str_text(&form));
        }
    }
}

/* Adds the requested keys that no item has, if something else of their person was found. A key that
 * has found nothing may not be given out yet, and a replay would erase its future owner. */
static void add_absent(struct recorder *r, const char *identifier, const struct dr_set *absent,
                       enum dr_subject_type type)
{
    struct subject_search *s = r->search;
    DR_AUTO(json) json_t *keys = json_array();
    for (size_t i = 0, bytes = 0; absent != nullptr && i < absent->count; i++) {
        const char *key = dr_set_key(absent, i, &bytes);
        const size_t person = dr_set_get(absent, key, bytes);
        const bool is_refused = json_object_size(json_array_get(s->people, person)) == 0;
        if (s->is_found[person] && !is_refused) {
            subject_push(s, keys, json_string(key));
        }
    }
    record_add_values(r, identifier, keys, "", type);
}

const char *record_column_of(struct recorder *r, const struct subject_site *site, const char *field)
{
    const struct dr_store_subject *traits = site->place->traits;
    if (field == nullptr) {
        return traits->key_field != nullptr ? traits->key_field : "key";
    }
    if (traits->fields_member == nullptr || strcmp(field, traits->key_field) == 0) {
        return field;
    }
    return dr_arena_printf(r->arena, "%s.%s", traits->fields_member, field);
}

const json_t *record_source_items(const struct recorder *r, const struct subject_site *source)
{
    if (source == nullptr) {
        return r->search->people;
    }
    return subject_source_items(source);
}

/* Adds the values at a path of the source's items, and those that the search knew beforehand. */
static void add_found_values(struct recorder *r, const char *identifier,
                             const struct subject_site *source, const char *path,
                             enum dr_subject_type type)
{
    struct subject_search *s = r->search;
    DR_AUTO(json) json_t *texts = json_array();
    subject_extract(s, record_source_items(r, source), path, texts);
    if (subject_type_is_plain(type)) {
        subject_add_decoded(s, source, path, texts);
    }
    record_add_values(r, identifier, texts, "", type);
    record_add_values(r, identifier, json_object_get(s->known, identifier), "", type);
}

/* ---- the match ---- */

void record_add_reference(struct recorder *r, const struct subject_site *source, const char *path,
                          enum dr_subject_type type)
{
    const char *name = record_name_identifier(r, source, path);
    dr_str_addf(&r->text, "{%s}", name);
    erasure_names_add(r->arena, &r->names, dr_arena_strdup(r->arena, name));
    erasure_names_add(r->arena, &r->paths, path);
    /* An earlier reference has added the values, but perhaps not in the form of this type. */
    const bool is_new = erasure_sets_find(&r->record.identifiers, name) == nullptr;
    if (is_new || !subject_type_is_plain(type)) {
        add_found_values(r, name, source, path, type);
    }
    if (source == nullptr) {
        return;
    }
    add_absent(r, name, subject_absent_at(source, path), type);
    const char *column = record_column_of(r, source, path);
    erasure_put(r->arena, &r->gives[source->index], column, name);
    if (json_object_get(r->search->shared_values, name) != nullptr) {
        erasure_put(r->arena, &r->shares[source->index], column, name);
    }
}

/* Appends a character that stands for itself. */
static void add_literal(struct recorder *r, char c)
{
    if (strchr("{}\\*?", c) != nullptr) {
        dr_str_addc(&r->text, '\\');
    }
    dr_str_addc(&r->text, c);
}

/* A record's template has no classes such as [0-9], so those become ?. */
void record_add_text(struct recorder *r, const char *text, bool is_pattern)
{
    for (const char *at = text; *at != '\0'; at++) {
        if (is_pattern && *at == '[' && strchr(at, ']') != nullptr) {
            dr_str_addc(&r->text, '?');
            at = strchr(at, ']');
        } else if (is_pattern && (*at == '*' || *at == '?')) {
            dr_str_addc(&r->text, *at);
        } else if (is_pattern && at[0] == '\\' && at[1] != '\0') {
            at++;
            add_literal(r, *at);
        } else {
            add_literal(r, *at);
        }
    }
}

void record_end_field(struct recorder *r, struct erasure_fields *match, const char *column)
{
    erasure_put(r->arena, match, column, r->text.data);
    dr_str_clear(&r->text);
}

/* Values of several references count only in the combinations in which an item has them. Replaces
 * the values of the identifier that is named like all of r->names (see erasure_place.together). */
static void set_combinations(struct recorder *r, const json_t *items)
{
    dr_str_clear(&r->name);
    for (size_t i = 0; i < r->names.count; i++) {
        dr_str_addf(&r->name, "%s%s", i > 0 ? "\n" : "", r->names.name[i]);
    }
    DR_AUTO(json) json_t *combinations = json_object();
    DR_JSON_EACH (item, items) {
        subject_combine(r->search, item, r->paths.name, (uint32_t)r->names.count, combinations);
    }
    struct erasure_set *set = erasure_sets_open(&r->record.identifiers, dr_str_text(&r->name));
    DR_EACH_MEMBER (value, set) {
        (void)erasure_set_remove(set, value.text);
    }
    DR_JSON_MEMBERS (joined, tuple, combinations) {
        erasure_set_add(set, joined);
    }
}

/* ---- what happens to the item ---- */

/* Whether a compared field is set to NULL. It must allow that, and a root's mask must name it. */
static bool is_set_to_null(const struct subject_site *site, const char *field)
{
    if (site->table != nullptr) {
        const struct dr_sql_column *c = dr_sql_table_column(site->table, field);
        if (c == nullptr || !c->is_nullable) {
            return false;
        }
    }
    return site->root != site || json_object_get(site->place->mask, field) != nullptr;
}

/* In a document, a mask may name a subdocument around the compared field, or members of the
 * place's "elements". Those are listed as ".NAME". */
static void add_masked_parts(struct dr_arena *a, const struct subject_site *site, const char *field,
                             struct erasure_fields *clears)
{
    DR_JSON_MEMBERS (masked, rule, site->place->mask) {
        if (strcmp(field, masked) != 0 && subject_is_within(field, masked)) {
            erasure_put(a, clears, field, nullptr)->bytes = strlen(masked) + 1;
        }
        const char *rest = masked + strlen(dr_or_empty(site->place->elements));
        if (*rest == '.') {
            const char *member = dr_arena_printf(a, ".%.*s", (int)strcspn(rest + 1, "."), rest + 1);
            erasure_put(a, clears, member, nullptr)->flag = true;
        }
    }
}

/* For erasure_place.clears. */
static struct erasure_fields *list_cleared(struct dr_arena *a, const struct subject_site *site,
                                           struct erasure_fields *match)
{
    const char *elements = site->place->elements;
    struct erasure_fields *clears = erasure_fields_create(a);
    DR_EACH_FIELD (f, match) {
        if (is_set_to_null(site, f->path)) {
            erasure_put(a, clears, f->path, nullptr)->flag = true;
        }
        if (site->table == nullptr) {
            add_masked_parts(a, site, f->path, clears);
        }
        if (elements != nullptr && strchr(f->text, '{') != nullptr) {
            erasure_put(a, clears, f->path, nullptr)->bytes = strlen(elements) + 1;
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
    DR_AUTO(set) struct dr_set skipped = {};
    for (uint32_t k = 0; k < t->key.count; k++) {
        (void)dr_set_add_text(&skipped, t->column[t->key.at[k]].name);
    }
    for (uint32_t i = 0; site->is_person && i < site->place->lookup_count; i++) {
        const struct dr_subject_term *term = subject_identity_term(&site->place->lookup[i]);
        if (term != nullptr && strcasestr(term->piece[0].text, SUBJECT_ADDRESSES) != nullptr) {
            (void)dr_set_add_text(&skipped, term->field);
        }
    }
    for (uint32_t u = 0; u < t->unique_count; u++) {
        const struct dr_sql_columns *all = &t->unique[u].columns;
        for (uint32_t n = 0; !t->unique[u].is_primary && n < all->count; n++) {
            if (!dr_set_has_text(&skipped, t->column[all->at[n]].name)) {
                erasure_put(a, unique, t->column[all->at[n]].name, nullptr)->flag |=
                    all->count == 1;
            }
        }
    }
    return unique;
}

enum erasure_action record_action_of(const struct subject_site *site)
{
    static const enum erasure_action actions[] = {[DR_SUBJECT_DELETE] = ERASURE_DELETE,
                                                  [DR_SUBJECT_MASK] = ERASURE_MASK,
                                                  [DR_SUBJECT_KEEP] = ERASURE_KEEP};
    return actions[site->action];
}

/* Sets p->action, and what that action needs to know. p->match must be set. */
static void set_action(struct dr_arena *a, const struct subject_site *site, struct erasure_place *p)
{
    const bool masks_elements = site->place->elements != nullptr && site->action == DR_SUBJECT_MASK;
    if (site->is_mention || masks_elements) {
        p->action = ERASURE_CLEAR;
        p->clears = list_cleared(a, site, p->match);
        return;
    }
    p->action = record_action_of(site);
    if (p->action == ERASURE_DELETE && site->table != nullptr) {
        p->unique = list_unique(a, site);
    }
    if (p->action == ERASURE_MASK && site->table != nullptr) {
        p->mask = site->place->mask;
    }
}

struct erasure_place *record_add_place(struct recorder *r, const struct subject_site *site,
                                       const json_t *items, struct erasure_fields *match)
{
    struct subject_search *s = r->search;
    struct erasure_place p = {.name = site->name,
                              .store = site->place->url,
                              .table = subject_record_table(s, site),
                              .match = match,
                              .distance = ERASURE_NO_DISTANCE};
    if (site->place->traits->can_hold_people) {
        p.key = subject_key_of(site);
    }
    set_action(r->arena, site, &p);
    if (record_is_in_others_item(site)) {
        p.gives = erasure_fields_create(r->arena);
    } else {
        p.gives = &r->gives[site->index];
        p.shares = &r->shares[site->index];
    }
    const struct dr_sql_table *t = site->table;
    if (t != nullptr && t->dialect == DR_SQL_SQLITE) {
        for (uint32_t i = 0; i < t->column_count; i++) {
            erasure_names_add(r->arena, &p.columns, t->column[i].name);
        }
    }
    if (r->names.count > 1) {
        set_combinations(r, items);
        p.together = r->names;
    }
    r->names = (struct erasure_names){};
    r->paths = (struct erasure_names){};
    /* An access report must not follow other people's archived rows, whatever the map erases. */
    p.erases_shared = subject_erases_shared(site->sharing, t) && !s->wants_items;
    p.keeps_shared = site->sharing == DR_SUBJECT_SHARED_KEEP && !s->wants_items;
    return erasure_places_add(r->arena, &s->recorded, p);
}

void record_add_giver(struct recorder *r, struct erasure_place place, struct erasure_fields *gives)
{
    place.action = ERASURE_KEEP;
    place.gives = gives;
    (void)erasure_places_add(r->arena, &r->search->recorded, place);
}
