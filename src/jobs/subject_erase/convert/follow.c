/* SPDX-License-Identifier: Apache-2.0 */
/* Follows the references of a map before version 3, to learn which site takes the rows of each.
 *
 * Such a map lists a child under one root, but another root may reach its table too. That link is
 * *deferred* until all roots are followed. Its rows then get a copy of the child's site, or stay in
 * a *remainder*. Stored maps depend on these rules, so they must not change. */
#include "base/array.h"
#include "jobs/subject_erase/convert/convert_private.h"
#include "sql/db/sqldb_catalog.h"

bool convert_is_remainder(const struct converter *c, const struct subject_site *site)
{
    return dr_set_has(&c->remainders, &site->index, sizeof site->index);
}

/* ---- the site of a link's rows ---- */

/* A child that only lists mentions says nothing about the rows that a staying parent owns. */
static bool speaks_for(const struct subject_site *site, const struct subject_link *l)
{
    return site->table == l->table && (l->parent->action == DR_SUBJECT_DELETE ||
                                       !site->place->only_lists_mentions || site->wanted.count > 0);
}

static struct subject_site *find_listed(const struct subject_search *s,
                                        const struct subject_link *l)
{
    for (size_t i = 0; i < s->map->place_count; i++) {
        if (speaks_for(s->site[i], l) && s->site[i]->root == l->parent->root) {
            return s->site[i];
        }
    }
    return nullptr;
}

/* Whether a place under another root keeps the rows from simply sharing their parent's fate. */
static bool is_listed_elsewhere(const struct subject_search *s, const struct subject_link *l)
{
    for (size_t i = 0; i < s->map->place_count; i++) {
        const struct subject_site *site = s->site[i];
        const bool both_go =
            site->action == DR_SUBJECT_DELETE && l->parent->action == DR_SUBJECT_DELETE;
        if (speaks_for(site, l) && !site->is_mention && !both_go) {
            return true;
        }
    }
    return false;
}

/* A decision for a table also counts where another place reaches it. */
static enum dr_subject_sharing inherit_sharing(const struct subject_search *s,
                                               const struct subject_link *l)
{
    for (size_t i = 0; i < s->map->place_count; i++) {
        if (s->site[i]->table == l->table && s->site[i]->sharing != DR_SUBJECT_UNDECIDED) {
            return s->site[i]->sharing;
        }
    }
    if (l->parent->sharing == DR_SUBJECT_SHARED_KEEP) {
        return l->parent->root->place->sharing;
    }
    return l->parent->sharing;
}

/* Adds the site if it is missing. Its rows go only if their parent does. */
static struct subject_site *find_unlisted(const struct converter *c, const struct subject_link *l)
{
    struct subject_search *s = c->search;
    const bool is_deleted = l->parent->action == DR_SUBJECT_DELETE;
    for (size_t i = s->map->place_count; i < s->site_count; i++) {
        struct subject_site *site = s->site[i];
        if (!convert_is_remainder(c, site) && site->table == l->table &&
            site->root == l->parent->root && (site->action == DR_SUBJECT_DELETE) == is_deleted) {
            return site;
        }
    }
    struct subject_site *site = subject_add_child(s, l, is_deleted);
    if (site != nullptr && is_deleted) {
        site->sharing = inherit_sharing(s, l);
    }
    return site;
}

/* Sets the link's meaning, and its `child` or `is_deferred`. */
static void decide(const struct converter *c, struct subject_link *l)
{
    const bool is_under_remainder = convert_is_remainder(c, l->parent);
    struct subject_site *listed = find_listed(c->search, l);
    l->meaning = convert_guess_meaning(c->search, l, listed, is_under_remainder);
    if (l->meaning != DR_SUBJECT_OWNER) {
        return;
    }
    l->is_deferred = is_under_remainder || (listed == nullptr && is_listed_elsewhere(c->search, l));
    if (!l->is_deferred) {
        l->child = listed != nullptr ? listed : find_unlisted(c, l);
    }
}

/* Appends the links from a site to the search, unless it has them. Accepts NULL. */
static void add_links(const struct converter *c, struct subject_site *site)
{
    struct subject_search *s = c->search;
    if (site == nullptr || site->has_links || site->is_mention) {
        return;
    }
    for (size_t i = 0; subject_ok(s) && i < s->reference_count; i++) {
        const struct subject_reference *r = &s->reference[i];
        if (r->parent != site->table) {
            continue;
        }
        struct subject_link *l = dr_arena_alloc(s->arena, sizeof *l);
        *l = (struct subject_link){
            .parent = site, .table = r->table, .key = r->key, .is_declared = r->is_declared};
        DR_ARRAY_GROW_IN(s->arena, s->link, s->link_count, s->link_room);
        s->link[s->link_count++] = l;
        site->has_links = true;
        decide(c, l);
    }
}

/* ---- deferred links ---- */

/* Whether the site is a listed child whose entry is also meant for the link's rows. The lines that
 * go with deleted orders say nothing about those of the orders that stay. */
static bool applies_to(const struct subject_search *s, const struct subject_site *site,
                       const struct subject_link *l)
{
    for (size_t i = 0; l->parent->action != DR_SUBJECT_DELETE && i < s->link_count; i++) {
        const struct subject_link *own = s->link[i];
        if (own->child == site && own->key == l->key && own->parent->action == DR_SUBJECT_DELETE) {
            return false;
        }
    }
    return site->root != site && !site->is_mention && speaks_for(site, l);
}

/* The listed child that applies to the link. NULL if the places of its table disagree. */
static const struct subject_site *find_entry(const struct subject_search *s,
                                             const struct subject_link *l)
{
    const struct subject_site *entry = nullptr, *last = nullptr;
    for (size_t i = 0; i < s->map->place_count; i++) {
        const struct subject_site *site = s->site[i];
        if (!speaks_for(site, l) || site->is_mention) {
            continue;
        }
        if (last != nullptr &&
            (last->action != site->action || (site->action == DR_SUBJECT_MASK &&
                                              !json_equal(last->place->mask, site->place->mask)))) {
            return nullptr;
        }
        last = site;
        if (entry == nullptr && applies_to(s, site, l)) {
            entry = site;
        }
    }
    return entry;
}

/* Adds the site if it is missing. Only version 2 repeats a listed child under other roots. */
static struct subject_site *find_deferred(struct converter *c, const struct subject_link *l)
{
    struct subject_search *s = c->search;
    const struct subject_site *entry = find_entry(s, l);
    const bool stays = entry == nullptr || entry->action == DR_SUBJECT_KEEP ||
                       s->map->version < 2 || convert_is_remainder(c, l->parent);
    for (size_t i = s->map->place_count; i < s->site_count; i++) {
        struct subject_site *site = s->site[i];
        if (site->table == l->table && site->root == l->parent->root &&
            (stays ? convert_is_remainder(c, site) : site->is_listed)) {
            return site;
        }
    }
    if (!stays) {
        return subject_repeat_site(s, l, entry);
    }
    struct subject_site *site = subject_add_child(s, l, false);
    if (site != nullptr) {
        (void)dr_set_add(&c->remainders, &site->index, sizeof site->index);
    }
    return site;
}

static void follow_deferred(struct converter *c)
{
    struct subject_search *s = c->search;
    for (size_t i = 0; subject_ok(s) && i < s->link_count; i++) {
        struct subject_link *l = s->link[i];
        if (l->is_deferred && !subject_is_looked_up(s, l) && !subject_is_anchor(s, l->table)) {
            l->child = find_deferred(c, l);
        }
        add_links(c, l->child);
    }
}

/* ---- all links ---- */

static void describe(struct subject_search *s)
{
    subject_search_begin(s);
    dr_sqldb_catalog_begin();
    subject_tables_describe_places(s);
    for (size_t i = 0; subject_ok(s) && i < s->map->place_count; i++) {
        const struct subject_site *site = s->site[i];
        subject_check_columns(s, site, site->place->owners);
        DR_JSON_EACH (relation, site->place->relations) {
            subject_add_relation(s, site, site->table->schema, relation, nullptr);
        }
    }
    subject_tables_list_references(s, convert_role_owns);
    dr_sqldb_catalog_end();
}

/* The links are also the list of sites that are yet to be followed. */
static void follow_root(const struct converter *c, struct subject_site *root)
{
    const struct subject_search *s = c->search;
    const size_t first = s->link_count;
    add_links(c, root);
    for (size_t i = first; subject_ok(s) && i < s->link_count; i++) {
        add_links(c, s->link[i]->child);
    }
}

void convert_follow(struct converter *c)
{
    struct subject_search *s = c->search;
    describe(s);
    for (size_t i = 0; subject_ok(s) && i < s->map->place_count; i++) {
        s->site[i]->is_mention = convert_only_mentions(s, s->site[i]);
    }
    for (size_t i = 0; subject_ok(s) && i < s->map->place_count; i++) {
        if (s->site[i]->root == s->site[i] && s->site[i]->table != nullptr) {
            follow_root(c, s->site[i]);
        }
    }
    follow_deferred(c);
}
