/* SPDX-License-Identifier: Apache-2.0 */
/* Rewrites a map of version 1 or 2 as one with links. The walk says what it makes of each link, so
 * the new map means what the old one did on today's schema. Any thread. */
#include "base/words.h"
#include "engine/privacy/subject/subject.h"
#include "management/draft/map_private.h"

struct converter {
    const struct dr_subject_map *map;
    const json_t *explained; /* by dr_subject_service.explain */
};

/* Whether a child said nothing but what its links mean. */
static bool is_needless(const struct converter *c, const char *name)
{
    for (uint32_t i = 0; i < c->map->place_count + c->map->inactive_count; i++) {
        const struct dr_subject_place *p = c->map->place[i];
        bool is_source = false;
        for (uint32_t k = 0; strcmp(p->name, name) == 0 && k < c->map->place_count; k++) {
            is_source |= dr_subject_place_needs(c->map->place[k], p);
        }
        if (strcmp(p->name, name) == 0 && p->only_lists_mentions && !is_source &&
            p->not_exported == nullptr && p->review == nullptr && p->sharing == p->root->sharing) {
            return true;
        }
    }
    return dr_json_lists(json_object_get(c->explained, "mentions"), name);
}

static void keep_children(const struct converter *c, const char *name, json_t *place)
{
    DR_JSON_MEMBERS (ignored, kept, json_object_get(c->explained, "kept")) {
        if (!dr_json_has_text(kept, "root", name)) {
            continue;
        }
        if (json_object_get(place, "children") == nullptr) {
            (void)json_object_set_new(place, "children", json_object());
        }
        const char *table = dr_json_get_text(kept, "table");
        DR_AUTO(free) char *child = dr_asprintf("%s of %s", table, name);
        (void)json_object_set_new(json_object_get(place, "children"), child,
                                  json_pack("{s:s, s:s, s:O}", "table", table, "action", "keep",
                                            "reason", json_object_get(kept, "reason")));
    }
}

// NOLINTNEXTLINE(misc-no-recursion)
static void convert_places(const struct converter *c, json_t *places, bool are_children)
{
    const char *name;
    json_t *place;
    void *next;
    json_object_foreach_safe(places, next, name, place)
    {
        json_t *children = json_object_get(place, "children");
        convert_places(c, children, true);
        if (are_children && json_object_size(children) == 0 && is_needless(c, name)) {
            (void)json_object_del(places, name);
            continue;
        }
        if (json_object_size(children) == 0) {
            (void)json_object_del(place, "children");
        }
        if (json_object_get(place, "find") == nullptr ||
            json_object_get(place, "mask") == nullptr) {
            (void)json_object_del(place, "mentions");
        }
        if (c->map->version < 2) { /* then a review is only a warning */
            (void)json_object_del(place, "review");
        }
        (void)json_object_del(place, "owners");
        (void)json_object_del(place, "relations");
        (void)json_object_set(place, "people",
                              json_object_get(json_object_get(c->explained, "people"), name));
        keep_children(c, name, place);
    }
}

/* A store that the map names by its URL is shown without the password, so the key must be the text
 * that its places have. */
static const char *name_store(const struct converter *c, const char *shown)
{
    for (uint32_t i = 0; i < c->map->place_count; i++) {
        const struct dr_subject_place *p = c->map->place[i];
        const json_t *node = json_object_get(json_object_get(c->map->json, "places"), p->name);
        if (strcmp(p->store, shown) == 0 && dr_json_get_text(node, "store") != nullptr) {
            return dr_json_get_text(node, "store");
        }
    }
    return shown;
}

/* Adds the link to {STORE: {THE FIRST LINES OF AN ENTRY: [ITEM]}}. */
static void add_link(const struct converter *c, const json_t *link, json_t *stores)
{
    const char *store = name_store(c, dr_json_get_text(link, "store"));
    const char *to = dr_json_get_text(link, "to"), *shared = dr_json_get_text(link, "shared");
    DR_AUTO(free)
    char *sharing = shared != nullptr ? dr_asprintf("shared: %s\n      ", shared) : nullptr;
    DR_AUTO(free)
    char *entry = dr_asprintf(
        "%s    - %s%s:\n",
        dr_json_get_flag(link, "is_guessed") ? "    # The old map left these to a guess.\n" : "",
        dr_or_empty(sharing), dr_json_get_text(link, "meaning"));
    json_t *name = json_object_get(link, "link");
    if (json_object_get(stores, store) == nullptr) {
        (void)json_object_set_new(stores, store, json_object());
    }
    draft_append(json_object_get(stores, store), entry,
                 to != nullptr ? json_pack("{s:O, s:s}", "link", name, "to", to)
                               : json_incref(name));
}

static void add_links(const struct converter *c, struct dr_str *out)
{
    DR_AUTO(json) json_t *stores = json_object();
    DR_JSON_MEMBERS (ignored, link, json_object_get(c->explained, "links")) {
        add_link(c, link, stores);
    }
    dr_str_add(out, json_object_size(stores) > 0 ? "links:\n" : "");
    DR_JSON_MEMBERS (store, entries, stores) {
        dr_str_add(out, "  ");
        draft_add_name(out, store);
        dr_str_add(out, ":\n");
        DR_JSON_MEMBERS (entry, items, entries) {
            dr_str_add(out, entry);
            DR_JSON_EACH (item, items) {
                dr_str_add(out, "        - ");
                draft_add_value(out, item);
                dr_str_addc(out, '\n');
            }
        }
    }
}

enum dr_code dr_draft_convert_map(const struct dr_subject_map *map, struct dr_str *out,
                                  struct dr_err *err)
{
    DR_AUTO(json) json_t *explained = nullptr;
    DR_TRY(dr_subject_service()->explain(map, &explained, err));
    const struct converter c = {map, explained};
    DR_AUTO(json) json_t *places = json_deep_copy(json_object_get(map->json, "places"));
    convert_places(&c, places, false);
    dr_str_addf(out, "version: %d\n", DR_SUBJECT_VERSION_OF_LINKS);
    DR_JSON_MEMBERS (key, value, map->json) {
        if (!dr_is_listed(key, "version places")) {
            draft_add_name(out, key);
            dr_str_add(out, ": ");
            draft_add_value(out, value);
            dr_str_addc(out, '\n');
        }
    }
    add_links(&c, out);
    dr_str_add(out, "places:\n");
    draft_add_places(out, places, 2);
    return DR_OK;
}
