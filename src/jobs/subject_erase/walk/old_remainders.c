/* SPDX-License-Identifier: Apache-2.0 */
/* In a map without "links", a listed child may be reached from a root that does not list it. Such
 * rows get a copy of its site, or stay in a remainder. The search's thread. */
#include "jobs/subject_erase/walk/search.h"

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
    return site->root != site && !site->is_mention && subject_speaks_for(site, l);
}

/* The listed child that applies to the link. NULL if the places of its table disagree. */
static const struct subject_site *find_entry(const struct subject_search *s,
                                             const struct subject_link *l)
{
    const struct subject_site *entry = nullptr, *last = nullptr;
    for (size_t i = 0; i < s->map->place_count; i++) {
        const struct subject_site *site = s->site[i];
        if (!subject_speaks_for(site, l) || site->is_mention) {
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

/* Finds or adds the site of the link's rows. From version 2 on, a listed child is repeated under
 * each root that reaches its table. Otherwise the rows stay, in a remainder. Such sites are added
 * last, since records name sites by index. */
static struct subject_site *find_deferred(struct subject_search *s, const struct subject_link *l)
{
    const struct subject_site *entry = find_entry(s, l), *root = l->parent->root;
    const bool stays = entry == nullptr || entry->action == DR_SUBJECT_KEEP ||
                       s->map->version < 2 || l->parent->is_remainder;
    if (stays && l->rule != SUBJECT_AS_DECLARED && !s->wants_items && !s->takes_shared) {
        return nullptr; /* such rows cannot stay, so subject_links_check refuses */
    }
    for (size_t i = s->map->place_count; i < s->site_count; i++) {
        struct subject_site *site = s->site[i];
        if (site->table == l->table && site->root == root &&
            (stays ? site->is_remainder : site->is_listed)) {
            return site;
        }
    }
    struct subject_site *site =
        stays ? subject_add_child(s, l, false) : subject_repeat_site(s, l, entry);
    if (site != nullptr && stays) {
        site->name = dr_arena_printf(s->arena, "%s/%s", root->name, site->name);
        site->is_remainder = true;
        site->reason = entry != nullptr && entry->action == DR_SUBJECT_KEEP
                           ? entry->reason
                           : "no entry of the map reaches these rows";
    } else if (site != nullptr) {
        site->is_releasing = entry->is_releasing;
        site->has_own_job = true;
    }
    return site;
}

void subject_follow_deferred(struct subject_search *s)
{
    for (size_t i = 0; subject_ok(s) && i < s->link_count; i++) {
        struct subject_link *l = s->link[i];
        if (l->is_deferred && !subject_is_looked_up(s, l) && !subject_is_anchor(s, l->table)) {
            l->child = find_deferred(s, l);
        }
        if (l->child != nullptr && !l->child->has_links) {
            subject_add_links(s, l->child);
        }
    }
}

/* Whether rows of `site` lack what the entry asks for: its action, or the use of their values. */
static bool is_missed(const struct subject_site *site, const struct subject_site *entry)
{
    const bool matters =
        entry->wanted.count > 0 || (site->is_remainder && entry->action != DR_SUBJECT_KEEP);
    for (size_t n = 0, bytes = 0; matters && n < site->seen.ids.count; n++) {
        const char *id = dr_set_key(&site->seen.ids, n, &bytes);
        if (!dr_set_has(&entry->seen.ids, id, bytes)) {
            return true;
        }
    }
    return false;
}

void subject_links_report_missed(struct subject_search *s)
{
    DR_AUTO(set) struct dr_set reported = {};
    for (size_t i = 0; subject_ok(s) && i < s->link_count; i++) {
        const struct subject_site *site = s->link[i]->child;
        const size_t places = s->map->place_count;
        for (size_t k = 0; site != nullptr && site->index >= places && k < places; k++) {
            const struct subject_site *entry = s->site[k];
            if (entry->table == site->table && applies_to(s, entry, s->link[i]) &&
                is_missed(site, entry) && dr_set_add(&reported, &site->index, sizeof site->index)) {
                subject_record_unsearched(
                    s, site, subject_record_table(s, site),
                    dr_arena_printf(s->arena,
                                    "%s misses the rows that belong to %s; list the table under "
                                    "the \"children\" of %s too%s",
                                    entry->name, s->link[i]->parent->name, site->root->name,
                                    entry->wanted.count > 0 ? ", and take values from both entries"
                                                            : ""));
            }
        }
    }
}
