/* SPDX-License-Identifier: Apache-2.0 */
/* Collects the addresses and other identities that stand in the people's own rows, for the second
 * search. They never select anything. The search's thread.
 *
 * A row of the person may hold somebody else's address, such as that of a recipient. So a value
 * counts unless there is a sign of that: in the name of its field or table, in the map, or because
 * another person's row has it in the same field. Only rows that are tied directly to the person
 * count, since a guest's comment on their post has the guest's address. */
#include "jobs/subject_erase/walk/addresses.h"

#include <string.h>

#include "base/unicode.h"
#include "base/words.h"
#include "engine/privacy/subject/guess.h"
#include "jobs/subject_erase/walk/archives.h"
#include "sql/table/outline.h"

#define KEPT_MEMBER "\naddresses" /* of a document's row; no path begins like this */

static const char receiving_roles[] = "to cc bcc recipient recipients receiver target invitee";
static const char other_roles[] =
    "from reply sender destination payee invited inviter referrer referred friend emergency parent "
    "guardian spouse partner manager supervisor support by";
static const char lists_of_others[] =
    "contacts addressbook address_book invitation invitations invite invites referral referrals "
    "friends recipients message messages inbox outbox gift gifts shares attendees guests "
    "collaborators blocked blocklist";
static const char plain_names[] =
    "address alias contact handle identifier login uid username value";

/* ---- fields ---- */

static bool is_named_address(const char *path)
{
    return dr_outline_has_word(path, "email emails e_mail mail") && !dr_guess_is_about_value(path);
}

/* The identity of the map that the field is named after, other than an address or id; or NULL. */
static const char *find_identity(const struct subject_search *s, const char *path)
{
    for (uint32_t i = 0; i < s->map->identity_count; i++) {
        const char *identity = s->map->identity[i];
        if (dr_outline_has_word(path, identity) && !dr_guess_is_about_value(path) &&
            !dr_outline_has_word(identity, "email mail name uid uuid")) {
            return identity;
        }
    }
    return nullptr;
}

static const char *table_of(const struct subject_site *site)
{
    return site->table != nullptr ? site->table->listed_name : site->place->table;
}

/* Whether the names alone say that the column has the address of its row's person. */
static bool is_plainly_own(const struct subject_site *site, const char *path)
{
    return dr_guess_is_own_address(table_of(site), path, site->is_person);
}

static bool is_excluded_by_map(const struct subject_search *s, const struct subject_site *site,
                               const char *path)
{
    const struct dr_subject_place *p = site->place;
    const char *schema = site->table != nullptr ? site->table->schema : dr_or_empty(p->database);
    const struct dr_subject_link *link =
        dr_subject_find_link(s->map, p->url, schema, table_of(site), path);
    if (link != nullptr &&
        (link->meaning == DR_SUBJECT_MENTION || link->meaning == DR_SUBJECT_UNRELATED)) {
        return true;
    }
    return subject_is_excused(json_object_get(s->map->not_personal, p->store), schema,
                              table_of(site), path);
}

static bool stands_for_people(const struct subject_site *site)
{
    return site->is_person || (site->root == site && site->place->is_same_person);
}

static bool may_be_own(const struct subject_search *s, const struct subject_site *site,
                       const char *path)
{
    if (is_plainly_own(site, path)) {
        return true;
    }
    if (dr_outline_has_word(path, receiving_roles) || dr_outline_has_word(path, other_roles) ||
        dr_outline_has_word(path, lists_of_others)) {
        return false;
    }
    if (!stands_for_people(site) && dr_outline_has_word(table_of(site), lists_of_others)) {
        return false;
    }
    return !is_excluded_by_map(s, site, path);
}

static bool is_named_like_value(const struct subject_search *s, const char *path)
{
    return is_named_address(path) || find_identity(s, path) != nullptr ||
           (dr_outline_has_word(path, plain_names) && !dr_outline_has_word(path, "ip mac"));
}

/* ---- rows that are tied directly to the people ---- */

/* Whether the site has the people's own rows, or one row for each of those, such as a profile. */
static bool has_row_per_person(const struct subject_search *s, const struct subject_site *site)
{
    bool has = stands_for_people(site);
    for (size_t i = 0; !has && i < s->link_count; i++) {
        const struct subject_link *l = s->link[i];
        has = l->child == site && stands_for_people(l->parent) &&
              subject_is_unique(l->table, l->key->child_column, l->key->columns.count);
    }
    return has;
}

/* Somebody who has only received a row, or worked on it, has not left their address there. */
static bool names_maker(const char *field)
{
    return !dr_guess_is_mention(field) && !dr_outline_has_word(field, receiving_roles);
}

static bool is_tie(const struct subject_search *s, const struct subject_link *l,
                   const struct subject_site *site)
{
    return l->child == site && names_maker(l->key->child_column[l->key->columns.count - 1]) &&
           has_row_per_person(s, l->parent);
}

static bool is_tying_lookup(const struct subject_search *s, const struct dr_subject_lookup *l)
{
    return l->by == DR_SUBJECT_BY_FIELDS && names_maker(l->term[0].field) &&
           (l->source == nullptr || has_row_per_person(s, s->site[l->source->index]));
}

static bool may_be_tied(const struct subject_search *s, const struct subject_site *site)
{
    bool may = stands_for_people(site);
    for (uint32_t i = 0; !may && site->root == site && i < site->place->lookup_count; i++) {
        may = is_tying_lookup(s, &site->place->lookup[i]);
    }
    for (size_t i = 0; !may && i < s->link_count; i++) {
        may = is_tie(s, s->link[i], site);
    }
    return may;
}

static bool is_erased(const struct subject_site *site)
{
    return site->action != DR_SUBJECT_KEEP && !site->is_mention && site->place->elements == nullptr;
}

void subject_addresses_choose(struct subject_search *s, struct subject_site *site)
{
    const struct dr_sql_table *t = site->table;
    if (!is_erased(site) || !may_be_tied(s, site)) {
        return;
    }
    for (uint32_t i = 0; i < t->column_count; i++) {
        const struct dr_sql_column *c = &t->column[i];
        const bool is_text = c->logical == DR_LOGICAL_TEXT || c->logical == DR_LOGICAL_JSON ||
                             dr_outline_has_word(c->type, "json jsonb");
        const bool may_hold_text = is_text || c->logical == DR_LOGICAL_OTHER; /* such as an array */
        const bool is_readable = !t->has_unreadable_column || is_plainly_own(site, c->name);
        if (!may_hold_text || !is_readable || !may_be_own(s, site, c->name)) {
            continue;
        }
        if (is_plainly_own(site, c->name) || is_named_like_value(s, c->name)) {
            *dr_set_put(&site->traced, c->name, strlen(c->name)) = SUBJECT_TRACE_ADDRESS;
            subject_site_need_rows(s, site);
        } else if (stands_for_people(site) && is_text) {
            subject_table_need(s, t, c->name);
        }
    }
}

/* ---- values ---- */

struct finder {
    struct subject_search *search;
    const struct subject_site *site;
    json_t *found; /* {PATH: {FOLDED VALUE: NAME OF ITS KIND}} */
};

static void add_value(const struct finder *f, const char *path, const char *kind, const char *text)
{
    DR_AUTO(str) struct dr_str folded = {};
    dr_unicode_fold(text, strlen(text), &folded);
    if (!subject_is_placeholder(dr_str_text(&folded)) && !subject_is_mask(f->search, text)) {
        subject_put(f->search, subject_member(f->found, path, json_object), dr_str_text(&folded),
                    json_string(kind));
    }
}

/* A field that is named like an address may hold several, or "Ann <ann@example.com>". Any other
 * must hold one address and nothing else. */
static void find_in_text(const struct finder *f, const char *path, const char *text)
{
    static const char separators[] = " \t\r\n,;<>\"{}[]";
    if (strchr(text, '@') == nullptr) {
        const char *identity = find_identity(f->search, path);
        if (identity != nullptr && may_be_own(f->search, f->site, path)) {
            add_value(f, path, identity, text);
        }
        return;
    }
    const bool may_be_list = is_named_address(path) || is_plainly_own(f->site, path);
    const bool counts =
        may_be_list || (strpbrk(text, separators) == nullptr &&
                        (stands_for_people(f->site) || is_named_like_value(f->search, path)));
    if (!counts || !may_be_own(f->search, f->site, path)) {
        return;
    }
    while (*text != '\0') {
        const size_t bytes = strcspn(text, separators);
        DR_AUTO(free) char *word = dr_asprintf("%.*s", (int)bytes, text);
        const char *sign = strchr(word, '@');
        if (sign != nullptr && sign > word && sign[1] != '\0' && strpbrk(word, "/:") == nullptr) {
            add_value(f, path, SUBJECT_ADDRESSES, word);
        }
        text += bytes + strspn(text + bytes, separators);
    }
}

// NOLINTNEXTLINE(misc-no-recursion): the parser limits the depth
static void find_in(const struct finder *f, const char *path, const json_t *value)
{
    DR_JSON_EACH (element, value) {
        find_in(f, path, element);
    }
    DR_JSON_MEMBERS (name, member, value) {
        DR_AUTO(free) char *inner = dr_asprintf("%s%s%s", path, path[0] != '\0' ? "." : "", name);
        find_in(f, inner, member);
    }
    const char *text = json_string_value(value);
    if (text == nullptr) {
        return;
    }
    DR_AUTO(json) json_t *parsed = strspn(text, "{[") > 0 ? json_loads(text, 0, nullptr) : nullptr;
    if (parsed != nullptr) {
        find_in(f, path, parsed);
    } else {
        find_in_text(f, path, text);
    }
}

void subject_addresses_keep(struct subject_search *s, const struct subject_site *site,
                            const json_t *fields, json_t *row)
{
    if (!s->is_erasing || site->take != nullptr || table_of(site) == nullptr || !is_erased(site)) {
        return;
    }
    DR_AUTO(json) json_t *found = json_object();
    find_in(&(struct finder){s, site, found}, "", fields);
    if (json_object_size(found) > 0) {
        subject_put(s, row, KEPT_MEMBER, json_incref(found));
    }
}

static void find_in_row(const struct finder *f, const json_t *row)
{
    if (f->site->table != nullptr) {
        find_in(f, "", row);
    } else {
        (void)json_object_update_recursive(f->found, json_object_get(row, KEPT_MEMBER));
    }
}

/* Returns the column that ties the link's rows to the people. */
static const char *find_by_link(const struct finder *f, const struct subject_link *l)
{
    struct subject_search *s = f->search;
    const struct dr_sql_foreign_key *k = l->key;
    DR_AUTO(json) json_t *keys = json_object();
    DR_JSON_EACH (row, l->parent->rows) {
        subject_combine(s, row, k->parent_column, k->columns.count, keys);
    }
    DR_JSON_EACH (row, f->site->rows) {
        if (json_object_get(keys, subject_join(s, row, k->child_column, k->columns.count))) {
            find_in_row(f, row);
        }
    }
    return k->child_column[k->columns.count - 1];
}

/* Looks into the site's rows that are tied to the people, live and archived. Returns a field that
 * names the owner of a row, or NULL. */
static const char *find_in_site(const struct finder *f)
{
    struct subject_search *s = f->search;
    const struct subject_site *site = f->site;
    const char *owner = nullptr;
    for (size_t n = 0, bytes = 0; n < site->traced.count; n++) {
        const char *column = dr_set_key(&site->traced, n, &bytes);
        if (dr_set_get(&site->traced, column, bytes) == SUBJECT_TRACE_ADDRESS) {
            const char *name =
                dr_arena_printf(s->arena, "%s.%s", subject_record_name(s, site), column);
            find_in(f, column, json_object_get(s->recalled, name));
        }
    }
    for (uint32_t i = 0; site->root == site && i < site->place->lookup_count; i++) {
        const struct dr_subject_lookup *l = &site->place->lookup[i];
        if (!stands_for_people(site) && !is_tying_lookup(s, l)) {
            continue;
        }
        owner = l->term[0].field;
        DR_JSON_EACH (row, site->rows) {
            if (stands_for_people(site) || subject_values_match(s, site, i, row, nullptr)) {
                find_in_row(f, row);
            }
        }
    }
    for (size_t i = 0; json_array_size(site->rows) > 0 && i < s->link_count; i++) {
        if (is_tie(s, s->link[i], site)) {
            owner = find_by_link(f, s->link[i]);
        }
    }
    return stands_for_people(site) ? nullptr : owner;
}

/* ---- what is not theirs, or not new ---- */

/* The people's identities, which are searched for anyway, and those that others have too. */
static json_t *list_known(struct subject_search *s)
{
    json_t *known = json_copy(s->taken_identities);
    DR_AUTO(json) json_t *texts = json_array();
    DR_AUTO(str) struct dr_str folded = {};
    for (uint32_t i = 0; i < s->map->identity_count; i++) {
        subject_extract(s, s->people, s->map->identity[i], texts);
    }
    DR_JSON_EACH (text, texts) {
        dr_unicode_fold(json_string_value(text), json_string_length(text), &folded);
        subject_put(s, known, dr_str_text(&folded), json_true());
    }
    return known;
}

/* Whether the store can look for the values in that field, and their being there says anything. */
static bool can_ask(const struct subject_site *site, const char *path)
{
    if (site->table == nullptr) {
        return site->is_person && site->place->traits->can_ignore_case &&
               strpbrk(path, "$@") == nullptr;
    }
    const struct dr_sql_column *c = subject_column_of(site->table, path);
    return c != nullptr && c->logical == DR_LOGICAL_TEXT && strcmp(c->name, path) == 0 &&
           !is_plainly_own(site, path);
}

static void add_site(struct subject_search *s, const struct subject_site *site, const json_t *known)
{
    DR_AUTO(json) json_t *found = json_object();
    const char *owner = find_in_site(&(struct finder){s, site, found});
    DR_JSON_MEMBERS (path, values, found) {
        DR_AUTO(json) json_t *fresh = json_object();
        DR_JSON_MEMBERS (value, kind, values) {
            if (json_object_get(known, value) == nullptr) {
                subject_put(s, fresh, value, json_incref(kind));
            }
        }
        if (can_ask(site, path)) {
            subject_drop_owned_texts(s, site, path, owner, fresh);
        }
        (void)json_object_update(s->other_addresses, fresh);
    }
}

static bool has_kind(const json_t *values, const char *kind)
{
    DR_JSON_MEMBERS (value, own, values) {
        if (strcmp(json_string_value(own), kind) == 0) {
            return true;
        }
    }
    return false;
}

/* Removes the values by which the site knows another person. */
static void drop_accounts(struct subject_search *s, const struct subject_site *site)
{
    const struct dr_sql_table *t = site->table;
    DR_AUTO(set) struct dr_set fields = {};
    for (uint32_t i = 0; t != nullptr && i < t->column_count; i++) {
        const char *name = t->column[i].name;
        const bool has_accounts =
            site->is_person || dr_guess_is_further_address(t->listed_name, name);
        if (has_accounts && t->column[i].logical == DR_LOGICAL_TEXT && is_plainly_own(site, name) &&
            dr_set_has_text(&site->traced, name)) {
            (void)dr_set_add_text(&fields, name);
        }
    }
    for (uint32_t i = 0; site->is_person && i < site->place->lookup_count; i++) {
        const struct dr_subject_term *term = subject_identity_term(&site->place->lookup[i]);
        if (term != nullptr && (dr_outline_has_word(term->piece[0].text, "email mail") ||
                                has_kind(s->other_addresses, term->piece[0].text))) {
            (void)dr_set_add_text(&fields, term->field);
        }
    }
    for (size_t i = 0; i < fields.count; i++) {
        subject_drop_taken_texts(s, site, dr_set_key(&fields, i, nullptr), nullptr,
                                 s->other_addresses);
    }
}

void subject_addresses_follow(struct subject_search *s)
{
    DR_AUTO(json) json_t *known = list_known(s);
    json_decref(s->other_addresses);
    s->other_addresses = json_object();
    for (size_t i = 0; subject_ok(s) && i < s->site_count; i++) {
        const struct subject_site *site = s->site[i];
        const bool has_values =
            site->table == nullptr || site->traced.count > 0 || stands_for_people(site);
        if (has_values && table_of(site) != nullptr && is_erased(site)) {
            add_site(s, site, known);
        }
    }
    for (size_t i = 0; json_object_size(s->other_addresses) > 0 && i < s->site_count; i++) {
        drop_accounts(s, s->site[i]);
    }
}
