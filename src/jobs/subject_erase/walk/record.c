/* SPDX-License-Identifier: Apache-2.0 */
/* Describes a search for the record of its erasure (engine/privacy/erasure/erasure.h). Pure.
 *
 * Once the person's items are erased, nothing leads to their archived ones any more. So the record
 * keeps every identifier, and a place for each lookup and link, which says how an archived item is
 * compared with those. */
#include <string.h>

#include "base/words.h"
#include "engine/privacy/erasure/erasure.h"
#include "jobs/subject_erase/walk/archives.h"
#include "jobs/subject_erase/walk/record_private.h"

const char *subject_record_name(struct subject_search *s, const struct subject_site *site)
{
    if (site->is_listed) {
        return site->name;
    }
    return dr_arena_printf(s->arena, "%s/%zu", site->root->name, site->index);
}

const char *subject_record_table(struct subject_search *s, const struct subject_site *site)
{
    const char *database = site->place->database;
    const char *table = site->place->table;
    if (site->table != nullptr) {
        database = site->table->schema;
        table = site->table->listed_name;
    }
    if (database == nullptr) {
        return table;
    }
    return dr_arena_printf(s->arena, "%s.%s", database, table);
}

/* ---- lookups ---- */

/* The rows of `site` also give the identifiers of each site that gathers them. */
static void add_gatherers(struct recorder *r, const struct subject_site *site,
                          struct erasure_place place)
{
    for (size_t i = 0; !site->is_mention && i < r->search->map->place_count; i++) {
        const struct subject_site *other = r->search->site[i];
        if (other != site && other->gathered != nullptr && other->table == site->table) {
            place.shares = &r->shares[i];
            record_add_giver(r, place, &r->gives[i]);
        }
    }
}

/* Adds the term's values as the rows spell them, to the identifier that was named last. A row that
 * another lookup has found may have somebody else's value there. */
static void add_spellings(struct recorder *r, const struct subject_site *site, uint32_t lookup,
                          const struct dr_subject_term *t)
{
    DR_AUTO(json) json_t *rows = json_array();
    DR_JSON_EACH (row, site->rows) {
        const bool is_match = subject_values_match(r->search, site, lookup, row, nullptr);
        if (is_match) {
            subject_push(r->search, rows, json_incref(row));
        }
    }
    record_add_values(r, dr_str_text(&r->name), rows, t->field, t->type);
}

/* Turns each term of a lookup into a template, and adds the values that those need to the record.
 */
static struct erasure_fields *build_match(struct recorder *r, const struct subject_site *site,
                                          uint32_t lookup, const struct subject_site *source)
{
    const struct dr_subject_lookup *l = &site->place->lookup[lookup];
    struct erasure_fields *match = erasure_fields_create(r->arena);
    for (uint32_t k = 0; k < l->term_count; k++) {
        const struct dr_subject_term *t = &l->term[k];
        for (uint32_t i = 0; i < t->piece_count; i++) {
            if (t->piece[i].is_reference) {
                record_add_reference(r, source, t->piece[i].text, t->type);
            } else {
                record_add_text(r, t->piece[i].text, l->by == DR_SUBJECT_BY_PATTERN);
            }
        }
        if (t->ignores_case && t->piece_count == 1) {
            add_spellings(r, site, lookup, t);
        }
        dr_str_add(&r->text, l->by == DR_SUBJECT_BY_PREFIX ? "*" : "");
        record_end_field(r, match, record_column_of(r, site, t->field));
    }
    return match;
}

/* Sets what the place of a lookup says about whose an item is. */
static void describe_owner(const struct subject_search *s, const struct subject_site *site,
                           uint32_t lookup, struct erasure_place *place)
{
    const struct dr_subject_lookup *l = &site->place->lookup[lookup];
    const bool has_people =
        site->is_person || (site->table != nullptr && subject_is_anchor(s, site->table));
    place->is_lookup = true;
    place->is_person = has_people && !site->is_mention;
    place->created = site->joined;
    place->is_key_final =
        site->is_person && site->table != nullptr && !subject_key_may_recur(site->table);

    if (has_people || record_is_in_others_item(site) || l->by != DR_SUBJECT_BY_FIELDS) {
        return;
    }
    const struct subject_weight weight = site->values[lookup].weight;
    place->distance = weight.distance;
    place->names_guests = weight.names_guests;
    place->names_owner = weight.is_owner;
    if (!weight.is_owner && subject_identity_term(l) != nullptr) {
        place->owner_identity = l->term[0].piece[0].text;
    }
}

static bool needs_confirmation(const struct dr_subject_lookup *l)
{
    return l->link != nullptr && l->link->confirmed_by != nullptr;
}

/* Whether the site's items, found from the people's own, have further addresses of theirs. */
static bool has_further_addresses(const struct subject_search *s, const struct subject_site *site,
                                  const struct subject_site *source)
{
    if (source == nullptr || !source->is_person || !subject_is_lead(s, site)) {
        return false;
    }
    for (uint32_t i = 0; i < site->place->lookup_count; i++) {
        if (needs_confirmation(&site->place->lookup[i])) {
            return false;
        }
    }
    return true;
}

/* Appends the place of a lookup to s->recorded, and then its copies that give identifiers. */
static void add_lookup(struct recorder *r, const struct subject_site *site, uint32_t lookup)
{
    struct subject_search *s = r->search;
    const struct dr_subject_lookup *l = &site->place->lookup[lookup];
    if (needs_confirmation(l)) {
        return; /* a record cannot tell a stranger's claim; the person's rows have their key too */
    }
    const struct subject_site *source = l->source != nullptr ? s->site[l->source->index] : nullptr;
    struct erasure_fields *match = build_match(r, site, lookup, source);
    struct erasure_place *place = record_add_place(r, site, record_source_items(r, source), match);
    describe_owner(s, site, lookup, place);

    const struct dr_subject_term *identity_term = subject_identity_term(l);
    if (site->is_person && identity_term != nullptr) {
        record_add_identities(r, site, l, place);
    }
    add_gatherers(r, site, *place);
    if (has_further_addresses(s, site, source)) {
        record_add_giver(r, *place, record_list_identities(r, site));
    }
    if (site->place->lead_count > 0 && l == subject_key_lookup(site)) {
        record_add_accounts(r, site, *place);
    }
    if (identity_term != nullptr) {
        record_add_leads(r, site, identity_term, place);
    }
}

static void add_site(struct recorder *r, const struct subject_site *site)
{
    const bool only_counts = site->is_mention && site->action == DR_SUBJECT_KEEP;
    if (!only_counts) {
        for (uint32_t k = 0; k < site->place->lookup_count; k++) {
            add_lookup(r, site, k);
        }
    }
    record_bind_live_items(r, site);
}

/* ---- links ---- */

/* Whether another value in the link's columns names another owner. A link that leads to no site
 * counts only against a lookup of its table. */
static bool names_owner(const struct subject_search *s, const struct subject_link *l)
{
    if (!l->weight.is_owner) {
        return false;
    }
    if (l->child != nullptr) {
        return true;
    }
    for (size_t i = 0; i < s->map->place_count; i++) {
        if (s->site[i]->table == l->table && s->site[i]->root == s->site[i]) {
            return true;
        }
    }
    return false;
}

static struct erasure_place *add_link_place(struct recorder *r, const struct subject_link *l)
{
    struct erasure_fields *match = erasure_fields_create(r->arena);
    for (uint32_t i = 0; i < l->key->columns.count; i++) {
        record_add_reference(r, l->parent, l->key->parent_column[i], DR_SUBJECT_ANY);
        record_end_field(r, match, l->key->child_column[i]);
    }
    if (l->child != nullptr) {
        return record_add_place(r, l->child, l->parent->rows, match);
    }
    /* The rows are other people's and have no site, so one is made up for them. */
    struct subject_site mentioning = *l->parent;
    mentioning.name = "";
    mentioning.table = l->table;
    mentioning.is_mention = true;
    return record_add_place(r, &mentioning, l->parent->rows, match);
}

/* Appends a place to s->recorded if the link finds or clears rows, or can show another owner. */
static void add_link(struct recorder *r, const struct subject_link *l)
{
    struct subject_search *s = r->search;
    const bool is_owner = names_owner(s, l);
    const bool is_deleted = l->parent->action == DR_SUBJECT_DELETE;
    const bool has_effect = l->child != nullptr || (l->is_mention && is_deleted);
    if (l->is_repeated || !(has_effect || is_owner)) {
        return;
    }
    struct erasure_place *place = add_link_place(r, l);
    if (!has_effect) {
        place->action = ERASURE_KEEP;
    }
    if (is_owner) {
        place->distance = l->weight.distance;
        place->names_owner = true;
        place->needs_parent = l->is_declared && !l->is_mention && is_deleted;
    }
    if (l->child != nullptr) {
        place->erases_shared = subject_erases_shared(l->sharing, l->table) && !s->wants_items;
        place->keeps_shared &= l->sharing == DR_SUBJECT_SHARED_KEEP;
        add_gatherers(r, l->child, *place);
    }
}

static void add_links(struct recorder *r)
{
    struct subject_search *s = r->search;
    for (size_t i = 0; subject_ok(s) && i < s->link_count; i++) {
        add_link(r, s->link[i]);
    }
}

/* ---- the record ---- */

/* Adds the keys of the site's rows to the identifier DR_ERASURE_ROWS, if its table may be among
 * those of s->updated. */
static void add_row_keys(struct recorder *r, const struct subject_site *site)
{
    const struct dr_sql_table *t = site->table;
    if (t == nullptr || site->is_mention) {
        return;
    }
    if (strcasestr(dr_str_text(&r->search->updated), t->listed_name) == nullptr) {
        return;
    }
    DR_JSON_EACH (row, site->rows) {
        dr_str_add(&r->text, site->name);
        for (uint32_t k = 0; k < t->key.count; k++) {
            dr_str_addf(&r->text, "\n%s", dr_json_get_string(row, t->column[t->key.at[k]].name));
        }
        erasure_set_add(erasure_sets_open(&r->record.identifiers, DR_ERASURE_ROWS), r->text.data);
        dr_str_clear(&r->text);
    }
}

/* What others have too does not identify anybody. Moves it from the identifiers to record.shared.
 */
static void drop_shared(struct recorder *r)
{
    DR_JSON_MEMBERS (folded, taken, r->search->taken_identities) {
        erasure_set_add(erasure_sets_open(&r->record.shared, dr_json_get_text(taken, "identity")),
                        dr_json_get_text(taken, "value"));
    }
    DR_JSON_MEMBERS (name, values, r->search->shared_values) {
        struct erasure_set *own = erasure_sets_find(&r->record.identifiers, name);
        DR_EACH_MEMBER (value, own) {
            if (json_object_get(values, value.text) != nullptr ||
                subject_is_placeholder(value.text)) {
                erasure_set_add(erasure_sets_open(&r->record.shared, name), value.text);
                (void)erasure_set_remove(own, value.text);
            }
        }
    }
}

struct dr_erasure_record subject_record(struct subject_search *s)
{
    struct recorder r = {.search = s,
                         .record.people = json_array_size(s->people),
                         .arena = s->arena,
                         .gives = dr_arena_array(s->arena, s->site_count, sizeof *r.gives),
                         .shares = dr_arena_array(s->arena, s->site_count, sizeof *r.shares)};
    s->recorded = nullptr;
    for (size_t i = 0; i < s->site_count; i++) {
        r.gives[i] = (struct erasure_fields){};
        r.shares[i] = (struct erasure_fields){};
        add_row_keys(&r, s->site[i]);
    }
    for (size_t i = 0; subject_ok(s) && i < s->map->place_count; i++) {
        add_site(&r, s->site[i]);
    }
    add_links(&r);
    drop_shared(&r);
    dr_str_fini(&r.name);
    dr_str_fini(&r.text);
    return r.record;
}

/* ---- traces ---- */

/* Adds the paths whose values the map sends to outside parties. */
static void add_sent_paths(struct subject_search *s, const struct subject_site *site,
                           struct erasure_fields *gives)
{
    for (uint32_t i = 0; i < s->map->outside_count; i++) {
        for (uint32_t k = 0; k < s->map->outside[i].lookup_count; k++) {
            const struct dr_subject_lookup *l = &s->map->outside[i].lookup[k];
            const char *path = l->term->piece[0].text;
            if (l->source == site->place) {
                erasure_put(s->arena, gives, path,
                            dr_arena_printf(s->arena, "%s.%s", site->name, path));
            }
        }
    }
}

/* Replaces place->gives, which other places share, by a copy with the traced columns. */
static void add_traces(struct subject_search *s, const struct subject_site *site,
                       struct erasure_place *place)
{
    struct erasure_fields *gives = erasure_fields_create(s->arena);
    DR_EACH_FIELD (f, place->gives) {
        erasure_put(s->arena, gives, f->path, f->text);
    }
    /* Only a row that names the person directly has their address: a guest's comment has another.
     */
    const bool is_direct = site->is_person || place->distance < SUBJECT_RANKS;
    for (size_t n = 0, bytes = 0; n < site->traced.count; n++) {
        const char *column = dr_set_key(&site->traced, n, &bytes);
        if (is_direct || dr_set_get(&site->traced, column, bytes) != SUBJECT_TRACE_ADDRESS) {
            erasure_put(s->arena, gives, column,
                        dr_arena_printf(s->arena, "%s.%s", subject_record_name(s, site), column));
        }
    }
    if (site->is_listed) {
        add_sent_paths(s, site, gives);
    }
    place->gives = gives;
}

static void add_traces_of_site(struct subject_search *s, const struct subject_site *site)
{
    const char *table = subject_record_table(s, site);
    if (table == nullptr) {
        return;
    }
    DR_EACH_PLACE (place, s->recorded) {
        const bool is_of_site =
            dr_is_same_text(place->table, table) && strcmp(place->name, site->name) == 0;
        if (is_of_site && place->action == record_action_of(site)) {
            add_traces(s, site, place);
        }
    }
}

void subject_record_traces(struct subject_search *s)
{
    for (size_t i = 0; i < s->site_count; i++) {
        if (s->site[i]->traced.count > 0 || s->map->outside_count > 0) {
            add_traces_of_site(s, s->site[i]);
        }
    }
}
