/* SPDX-License-Identifier: Apache-2.0 */
/* Writes the "places" of a converted map. They keep their names, since records of erasures name
 * them. Reads nothing. */
#include <string.h>

#include "jobs/subject_erase/convert/convert_private.h"

static const struct dr_subject_place *find_place(const struct dr_subject_map *m, const char *name)
{
    for (uint32_t i = 0; i < m->place_count + m->inactive_count; i++) {
        if (strcmp(m->place[i]->name, name) == 0) {
            return m->place[i];
        }
    }
    return nullptr;
}

/* NULL for an inactive place, or for NULL. */
static const struct subject_site *site_of(const struct subject_search *s,
                                          const struct dr_subject_place *p)
{
    return p != nullptr && p->index < s->map->place_count ? s->site[p->index] : nullptr;
}

/* Whether a child said nothing but what its links mean. */
static bool is_needless(const struct subject_search *s, const struct dr_subject_place *p)
{
    const struct subject_site *site = site_of(s, p);
    if (site != nullptr && site->is_mention) {
        return site->root != site;
    }
    bool is_source = false;
    for (uint32_t i = 0; i < s->map->place_count; i++) {
        is_source |= dr_subject_place_needs(s->map->place[i], p);
    }
    return p->only_lists_mentions && !is_source && p->not_exported == nullptr &&
           p->review == nullptr && p->sharing == p->root->sharing;
}

/* What a masked or kept person owns is deleted, unless a place keeps it. An old map kept it without
 * one, so this adds such places to the root's children. */
static void keep_children(const struct converter *c, const struct subject_site *root, json_t *place)
{
    struct subject_search *s = c->search;
    for (size_t i = 0; i < s->link_count; i++) {
        const struct subject_link *l = s->link[i];
        if (l->parent->root != root || l->child == nullptr || l->child->is_listed ||
            l->child->action != DR_SUBJECT_KEEP || convert_is_remainder(c, l->child) ||
            !subject_is_anchor(s, l->parent->table)) {
            continue;
        }
        const char *table = subject_shown_name(s, root, l->table);
        subject_put(s, subject_member(place, "children", json_object),
                    dr_arena_printf(s->arena, "%s of %s", table, root->name),
                    json_pack("{s:s, s:s, s:s}", "table", table, "action", "keep", "reason",
                              l->child->reason));
    }
}

/* Writes down whose the items are, where the old map's keys or the order of its places said so. */
static void state_ownership(struct subject_search *s, const struct subject_site *site,
                            json_t *place)
{
    const struct dr_subject_place *p = site->place;
    if (subject_site_starts_at_identity(site) && p->traits->can_hold_people) {
        subject_put(s, place, "people", json_boolean(site->is_person));
    }
    /* Without a reason, such a mask would be taken for one of other people's rows. */
    if (!site->is_mention && p->reason == nullptr && subject_site_only_mentions(s, site)) {
        subject_put(s, place, "reason",
                    json_string("they are the person's, and only lose the link"));
    }
}

// NOLINTNEXTLINE(misc-no-recursion)
static void convert_places(const struct converter *c, json_t *places)
{
    struct subject_search *s = c->search;
    const char *name;
    json_t *place;
    void *next;
    json_object_foreach_safe(places, next, name, place)
    {
        const struct dr_subject_place *p = find_place(s->map, name);
        const struct subject_site *site = site_of(s, p);
        json_t *children = json_object_get(place, "children");
        convert_places(c, children);
        if (p != nullptr && json_object_size(children) == 0 && is_needless(s, p)) {
            (void)json_object_del(places, name);
            continue;
        }
        if (json_object_size(children) == 0) {
            (void)json_object_del(place, "children");
        }
        if (site == nullptr || site->root != site || !site->is_mention) {
            (void)json_object_del(place, "mentions");
        }
        if (s->map->version < 2) { /* then a review is only a warning */
            (void)json_object_del(place, "review");
        }
        (void)json_object_del(place, "owners");
        (void)json_object_del(place, "relations");
        if (site != nullptr && site->root == site) {
            state_ownership(s, site, place);
            keep_children(c, site, place);
        }
    }
}

json_t *convert_places_json(const struct converter *c)
{
    json_t *places = json_deep_copy(json_object_get(c->search->map->json, "places"));
    convert_places(c, places);
    return places;
}
