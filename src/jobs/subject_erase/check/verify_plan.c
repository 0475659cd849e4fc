/* SPDX-License-Identifier: Apache-2.0 */
/* Writes the commands of the independent search, which verify.c describes and runs. Pure. */
#include <string.h>
#include <strings.h>

#include "base/json_write.h"
#include "base/unicode.h"
#include "base/words.h"
#include "engine/privacy/subject/guess.h"
#include "engine/privacy/subject/review.h"
#include "jobs/subject_erase/check/check.h"
#include "sql/table/outline.h"

constexpr int VALUES_PER_STEP = 25000; /* of each kind */
constexpr int KEPT_IDS_MAX = 25000;    /* further rows that stay are only counted */

struct planner {
    struct subject_search *search;
    json_t *kinds;   /* as in a command */
    json_t *kind_of; /* by identity, or by "PLACE.PATH": the name of its kind */
    size_t kept_id_count;
    struct dr_str text;
};

static json_t *member(json_t *object, const char *key)
{
    return subject_member(object, key, json_object);
}

static const char *name_of(struct subject_search *s, const char *place, const char *path)
{
    return place == nullptr ? path : dr_arena_printf(s->arena, "%s.%s", place, path);
}

/* Rows may still carry a requested id after the person's own row is gone. */
static void add_requested_keys(struct subject_search *s, const struct subject_site *site,
                               json_t *texts)
{
    for (uint32_t i = 0; i < site->place->lookup_count; i++) {
        const struct dr_subject_lookup *l = &site->place->lookup[i];
        const struct dr_subject_term *t = &l->term[0];
        if (l->source == nullptr && t->field != nullptr &&
            strcasecmp(t->field, subject_key_of(site)) == 0 && t->piece_count == 1 &&
            t->piece[0].is_reference) {
            subject_extract(s, s->people, t->piece[0].text, texts);
        }
    }
}

/* Adds a kind to p->kinds and p->kind_of, with the values of an identity, or of a field in the
 * people's own items. All addresses are one kind. Returns the kind, or NULL without values and for
 * addresses. */
static json_t *add_kind(struct planner *p, const struct subject_site *site, const char *path)
{
    struct subject_search *s = p->search;
    const char *name = name_of(s, site != nullptr ? site->name : nullptr, path);
    json_t *texts = json_array(), *kind = nullptr;
    bool is_address = false;
    subject_extract(s, site != nullptr ? site->rows : s->people, path, texts);
    subject_extract(s, json_object_get(s->usable, name), "", texts);
    if (site != nullptr && site->is_person && site->place != nullptr &&
        subject_key_of(site) != nullptr && strcasecmp(subject_key_of(site), path) == 0) {
        add_requested_keys(s, site, texts);
    }
    for (size_t i = 0; i < json_array_size(texts); i++) {
        is_address =
            is_address || strchr(json_string_value(json_array_get(texts, i)), '@') != nullptr;
    }
    for (size_t i = 0; subject_ok(s) && i < json_array_size(texts); i++) {
        const char *text = json_string_value(json_array_get(texts, i));
        dr_unicode_fold(text, strlen(text), &p->text);
        const bool is_taken = site != nullptr && json_object_get(s->taken_identities,
                                                                 dr_str_text(&p->text)) != nullptr;
        if (!is_taken && !subject_is_placeholder(text) && !subject_is_mask(s, text)) {
            kind = member(p->kinds, is_address ? SUBJECT_ADDRESSES : name);
            subject_put(s, member(kind, "values"), text, json_true());
        }
        if (is_address && site == nullptr &&
            !dr_outline_has_word(name, "email mail")) { /* such as a username */
            subject_put(s, member(member(p->kinds, name), "values"), text, json_true());
        }
    }
    if (kind != nullptr) {
        const bool is_id = site != nullptr || dr_outline_has_word(path, "id uid uuid");
        subject_put(s, p->kind_of, name, json_string(is_address ? SUBJECT_ADDRESSES : name));
        subject_put(s, kind, "is_id", json_boolean(is_id && !is_address));
    }
    json_decref(texts);
    return is_address ? nullptr : kind;
}

/* A person's own item, or a row such as their account, which that item refers to. */
static bool has_ids_of_people(const struct subject_search *s, const struct subject_site *site)
{
    bool has = site->is_person || (site->root == site && site->place->is_same_person);
    for (uint32_t i = 0;
         site->root == site && site->table != nullptr && i < site->place->lookup_count; i++) {
        const struct dr_subject_lookup *l = &site->place->lookup[i];
        has |=
            l->source != nullptr && s->site[l->source->index]->is_person && !site->is_mention &&
            subject_compares_key(site, l) &&
            !dr_is_same_text(l->term[0].piece[0].text, subject_key_of(s->site[l->source->index]));
    }
    return has;
}

static void add_kinds(struct planner *p)
{
    struct subject_search *s = p->search;
    for (uint32_t i = 0; i < s->map->identity_count; i++) {
        (void)add_kind(p, nullptr, s->map->identity[i]);
    }
    DR_JSON_MEMBERS (value, name, s->other_addresses) {
        json_t *kind = member(p->kinds, json_string_value(name));
        subject_put(s, member(kind, "values"), value, json_true());
    }
    for (size_t i = 0; i < s->site_count; i++) {
        const struct subject_site *site = s->site[i];
        for (size_t k = 0; site->is_person && k < site->wanted.count; k++) {
            (void)add_kind(p, site, dr_set_key(&site->wanted, k, nullptr));
        }
        for (uint32_t k = 0;
             site->table != nullptr && !site->is_mention && k < site->table->column_count; k++) {
            if (dr_guess_is_further_address(site->table->listed_name,
                                            site->table->column[k].name)) {
                (void)add_kind(p, site, site->table->column[k].name);
            }
        }
        for (uint32_t k = 0; site->table != nullptr && k < site->table->unique_count; k++) {
            const char *unique = subject_review_unique_text(s, site, k);
            if (unique != nullptr) {
                (void)json_object_set(add_kind(p, site, unique), "is_unique", json_true());
            }
        }
        json_t *ids = has_ids_of_people(s, site) && site->action == DR_SUBJECT_DELETE &&
                              subject_key_of(site) != nullptr
                          ? add_kind(p, site, subject_key_of(site))
                          : nullptr;
        if (ids != nullptr) {
            subject_put(s, ids, "of",
                        json_string(site->table ? site->table->listed_name : site->place->table));
        }
    }
}

/* Also adds the columns of the "when" to the table's "conditions". */
static json_t *when_json(struct planner *p, const struct subject_site *site,
                         const struct dr_subject_lookup *l, json_t *table)
{
    struct subject_search *s = p->search;
    json_t *when = json_object();
    for (uint32_t i = 1; i < l->term_count; i++) {
        const struct dr_subject_term *t = &l->term[i];
        const struct dr_sql_column *c =
            site->table ? subject_column_of(site->table, t->field) : nullptr;
        const char *rest = t->field + (c != nullptr ? strlen(c->name) : 0);
        dr_unicode_fold(t->piece[0].text, strlen(t->piece[0].text), &p->text);
        if (c != nullptr) {
            subject_put(s, member(table, "conditions"), c->name, json_null());
        }
        if (c != nullptr && *rest == '\0' && c->logical != DR_LOGICAL_BINARY) {
            (void)subject_rows_fit(site->table, t, &p->text);
        }
        subject_put(s, when,
                    c == nullptr    ? rest
                    : *rest == '\0' ? c->name
                                    : name_of(s, c->name, rest + 1),
                    json_string(dr_str_text(&p->text)));
    }
    return when;
}

/* An id says nothing without the other terms of its lookup, and is expected in rows that stay. */
static void add_term(struct planner *p, const struct subject_site *site,
                     const struct dr_subject_lookup *l, const struct dr_subject_term *t,
                     json_t *table)
{
    struct subject_search *s = p->search;
    const struct dr_sql_column *c =
        site->table ? subject_column_of(site->table, t->field) : nullptr;
    const char *column = c != nullptr ? c->name : t->field;
    /* A kept item that the plan has not seen may lead to further ones. */
    const bool is_kept_source = site->action == DR_SUBJECT_KEEP && subject_gives_values(s, site);
    const bool is_plain = (l->term_count == 1 || l->term[1].is_constant) && t->piece_count == 1 &&
                          strlen(column) == strlen(t->field) && site->shared == 0 &&
                          (site->action == DR_SUBJECT_DELETE || site->is_mention || is_kept_source);
    json_t *kinds = member(member(table, "columns"), column);
    for (uint32_t i = 0; i < t->piece_count; i++) {
        const char *name =
            name_of(s, l->source != nullptr ? l->source->name : nullptr, t->piece[i].text);
        const char *kind = dr_json_get_text(p->kind_of, name);
        if (!t->piece[i].is_reference || kind == nullptr) {
            continue;
        }
        if (json_is_false(json_object_get(json_object_get(p->kinds, kind), "is_id"))) {
            subject_put(s, kinds, kind, json_true());
        } else if (is_plain && json_object_get(kinds, kind) == nullptr) {
            subject_put(s, kinds, kind, json_pack("[o]", when_json(p, site, l, table)));
        } else if (is_plain) {
            subject_push(s, json_object_get(kinds, kind), when_json(p, site, l, table));
        }
    }
}

/* Notes that `count` of the `items` stay in the table. `are_own`: nobody else has a share. */
static void add_kept(struct planner *p, const struct dr_sql_table *t, const struct dr_set *items,
                     uint64_t count, bool are_own, json_t *table)
{
    struct subject_search *s = p->search;
    if (count == 0) {
        return;
    }
    json_t *columns = json_array(), *ids = member(table, "kept_ids");
    bool is_known = json_is_object(ids) && (t == nullptr || t->key.count > 0) &&
                    items->count >= count && p->kept_id_count + items->count <= KEPT_IDS_MAX;
    for (uint32_t i = 0; t != nullptr && i < t->key.count; i++) {
        const struct dr_sql_column *c = &t->column[t->key.at[i]];
        is_known = is_known && strcmp(c->read, c->quoted) == 0;
        dr_json_push(&columns, json_string(c->name));
    }
    for (size_t n = 0, bytes = 0; is_known && n < items->count; n++) {
        const char *id = dr_set_key(items, n, &bytes);
        dr_str_clear(&p->text);
        dr_json_write_hex(&p->text, id, bytes);
        subject_put(s, ids, dr_str_text(&p->text), json_boolean(are_own));
        p->kept_id_count++;
    }
    subject_put(s, table, "kept_ids", is_known ? json_incref(ids) : json_null());
    subject_put(s, table, "id_columns", columns);
    subject_put(s, table, "kept",
                json_integer(dr_json_get_integer(table, "kept") + (json_int_t)count));
}

static void add_site(struct planner *p, const struct subject_site *site, json_t *databases)
{
    struct subject_search *s = p->search;
    const struct dr_subject_place *place = site->place;
    const struct dr_sql_table *t = site->table;
    const char *database = t != nullptr                 ? t->schema
                           : place->database != nullptr ? place->database
                                                        : "";
    json_t *table = member(member(databases, database), t ? t->listed_name : place->table);
    add_kept(p, t, &site->seen.ids,
             site->action == DR_SUBJECT_DELETE || site->is_mention ? site->held : site->count, true,
             table);
    add_kept(p, t, &site->avoided, site->sharing == DR_SUBJECT_SHARED_KEEP ? site->shared : 0,
             false, table);
    if (has_ids_of_people(s, site) && subject_key_of(site) != nullptr) {
        subject_put(s, table, "key", json_string(subject_key_of(site)));
        subject_put(s, table, "ids", json_string(name_of(s, site->name, subject_key_of(site))));
    }
    for (uint32_t i = 0; site->root == site && i < place->lookup_count; i++) {
        for (uint32_t k = 0;
             place->lookup[i].by == DR_SUBJECT_BY_FIELDS && k < place->lookup[i].term_count; k++) {
            add_term(p, site, &place->lookup[i], &place->lookup[i].term[k], table);
        }
    }
}

/* The kinds with up to VALUES_PER_STEP of their values, from number `first` on. */
static json_t *slice_kinds(struct planner *p, size_t first)
{
    const char *name, *text;
    json_t *kind, *ignored, *slice = json_object();
    json_object_foreach(p->kinds, name, kind)
    {
        json_t *copy = json_copy(kind), *list = json_array();
        size_t n = 0;
        json_object_foreach(json_object_get(kind, "values"), text, ignored)
        {
            if (n >= first && n < first + VALUES_PER_STEP) {
                dr_json_push(&list, json_string(text));
            }
            n++;
        }
        dr_json_put(&copy, "values", list);
        if (n > first) {
            subject_put(p->search, slice, name, json_incref(copy));
        }
        json_decref(copy);
    }
    return slice;
}

/* {LINK: true} for the columns whose numbers the map says are not people's ids. */
static json_t *list_unrelated(const struct dr_subject_map *m, const char *url)
{
    json_t *names = json_object();
    for (uint32_t i = 0; i < m->link_count; i++) {
        const struct dr_subject_link *link = &m->link[i];
        if (link->meaning == DR_SUBJECT_UNRELATED && link->when == nullptr &&
            strcmp(link->url, url) == 0) {
            dr_json_put(&names, link->name, json_true());
        }
    }
    return names;
}

static bool has_all_accounts(const struct subject_search *s)
{
    for (size_t n = 0; n < json_array_size(s->people); n++) {
        bool has_account = false;
        for (size_t i = 0; i < s->site_count; i++) {
            has_account |= s->site[i]->is_person && s->site[i]->own[n] != 0;
        }
        if (!has_account) {
            return false;
        }
    }
    return true;
}

/* {LINK: MEANING} for the columns in which somebody else's row keeps an identity of the person, as
 * when they have mistyped their address. Somebody without an account may have given a former or
 * unconfirmed address, and then the row that has it is their own. */
static json_t *list_of_others(const struct subject_search *s, const char *url)
{
    const struct dr_subject_map *m = s->map;
    const bool has_accounts = has_all_accounts(s);
    json_t *names = json_object();
    for (uint32_t i = 0; i < m->link_count; i++) {
        const struct dr_subject_link *link = &m->link[i];
        const bool keeps =
            link->meaning == DR_SUBJECT_UNRELATED ||
            (link->meaning == DR_SUBJECT_SAME_PERSON && has_accounts) ||
            (link->meaning == DR_SUBJECT_OWNER && link->sharing == DR_SUBJECT_SHARED_KEEP);
        if (keeps && link->identity != nullptr && link->when == nullptr &&
            strcmp(link->url, url) == 0) {
            dr_json_put(&names, link->name, json_string(dr_subject_meaning_name(link->meaning)));
        }
    }
    return names;
}

json_t *subject_verify_commands(struct subject_search *s)
{
    struct planner p = {.search = s, .kinds = json_object(), .kind_of = json_object()};
    json_t *stores = json_object(), *commands = json_array(), *store;
    const char *url;
    add_kinds(&p);
    for (size_t i = 0; subject_ok(s) && i < s->site_count; i++) {
        const struct dr_subject_place *place = s->site[i]->place;
        if (place->traits->has_outline) {
            store = member(stores, place->url);
            subject_put(s, store, SUBJECT_RUNNER, json_string("verify"));
            subject_put(s, store, "store", json_string(place->url));
            subject_put(s, store, "name", json_string(place->store));
            subject_put(s, store, "is_sql", json_boolean(place->traits->is_sql));
            (void)json_object_update(member(store, "not_personal"),
                                     json_object_get(s->map->not_personal, place->store));
            if (json_object_get(store, "unrelated") == nullptr) {
                subject_put(s, store, "unrelated", list_unrelated(s->map, place->url));
                subject_put(s, store, "of_others", list_of_others(s, place->url));
            }
            if (s->map->reviewed != nullptr && s->site[i]->is_listed) {
                (void)json_object_set_new(store, "review", dr_review_scope(s->map, place));
            }
            add_site(&p, s->site[i], member(store, "databases"));
        }
    }
    for (size_t first = 0, count = 1; subject_ok(s) && count > 0; first += VALUES_PER_STEP) {
        DR_AUTO(json) json_t *kinds = slice_kinds(&p, first);
        count = json_object_size(kinds);
        json_object_foreach(count > 0 ? stores : nullptr, url, store)
        {
            json_t *command = json_copy(store);
            dr_json_put(&command, "kinds", json_incref(kinds));
            subject_push(s, commands, command);
        }
    }
    json_decref(stores);
    json_decref(p.kinds);
    json_decref(p.kind_of);
    dr_str_fini(&p.text);
    return commands;
}
