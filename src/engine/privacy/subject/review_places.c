/* SPDX-License-Identifier: Apache-2.0 */
/* Compares a map's places with those that were reviewed. Pure.
 *
 * No search can show that a place was lost in a merge, or that a lookup now takes another table's
 * ids. So the review also records what each place finds and does, in every kind of store. */
#include <string.h>

#include "base/json_build.h"
#include "base/words.h"
#include "engine/privacy/subject/review.h"

#define MASK_PREFIX "mask."

static const char recorded_keys[] =
    "database table collection find when keys patterns prefixes "
    "action elements owners mentions relations people review outside send early";

static void add_setting(json_t **settings, const char *key, const json_t *value)
{
    DR_AUTO(free) char *text = json_is_string(value) ? nullptr : dr_json_text(value);
    for (char *at = text; at != nullptr && *at != '\0'; at++) {
        if (*at == '"') {
            *at = '\''; /* so the file needs no backslashes */
        }
    }
    dr_json_put(settings, key, json_string(text != nullptr ? text : json_string_value(value)));
}

static json_t *describe_place(const json_t *place, const char *store, const char *parent)
{
    const json_t *mask = json_object_get(place, "mask");
    json_t *settings = json_pack("{s:s*, s:s*, s:s}", "store", store, "parent", parent, "action",
                                 mask != nullptr ? "mask" : "delete");
    if (json_is_string(place)) {
        add_setting(&settings, "action", place);
    }
    DR_JSON_MEMBERS (key, value, place) {
        if (dr_is_listed(key, recorded_keys)) {
            add_setting(&settings, key, value);
        }
    }
    DR_JSON_MEMBERS (field, value, mask) {
        DR_AUTO(free) char *key = dr_asprintf(MASK_PREFIX "%s", field);
        add_setting(&settings, key, value);
    }
    return settings;
}

/* A URL is left out: it may have a password, and differs between a test and production. */
// NOLINTNEXTLINE(misc-no-recursion)
static void add_places(json_t **all, const json_t *places, const char *parent)
{
    DR_JSON_MEMBERS (name, place, places) {
        const char *store = parent != nullptr
                                ? dr_json_get_text(json_object_get(*all, parent), "store")
                                : dr_json_get_text(place, "store");
        const bool is_named = store != nullptr && strpbrk(store, ":/") == nullptr;
        dr_json_put(all, name, describe_place(place, is_named ? store : nullptr, parent));
        add_places(all, json_object_get(place, "children"), name);
    }
}

/* A link is recorded like a place, so a changed decision needs a review too. */
static void add_links(json_t **all, const struct dr_subject_map *map)
{
    for (uint32_t i = 0; i < map->link_count; i++) {
        const struct dr_subject_link *link = &map->link[i];
        const bool is_named = strpbrk(link->store, ":/") == nullptr;
        json_t *settings =
            json_pack("{s:s*, s:s, s:s*}", "store", is_named ? link->store : nullptr, "meaning",
                      dr_subject_meaning_name(link->meaning), "confirmed_by", link->confirmed_by);
        if (link->to_table != nullptr) {
            dr_json_put(&settings, "to", json_sprintf("%s.%s", link->to_table, link->to_column));
        } else if (link->identity != nullptr) {
            dr_json_put(&settings, "to", json_string(link->identity));
        }
        DR_AUTO(str) struct dr_str name = {};
        dr_str_addf(&name, "link %s %s", is_named ? link->store : "of", link->name);
        if (link->when != nullptr) {
            dr_str_addc(&name, ' ');
            dr_json_append(&name, link->when);
        }
        dr_json_put(all, dr_str_text(&name), settings);
    }
}

json_t *dr_review_places(const struct dr_subject_map *map)
{
    json_t *all = json_object();
    add_places(&all, json_object_get(map->json, "places"), nullptr);
    add_links(&all, map);
    return all;
}

/* A further mask needs no review, since that is how one decides about a new column. */
static void compare_place(const char *name, const json_t *before, const json_t *today,
                          json_t **rows)
{
    DR_AUTO(json) json_t *keys = json_array();
    DR_JSON_MEMBERS (key, value, before) {
        if (!json_equal(value, json_object_get(today, key))) {
            dr_json_push(&keys, json_string(key));
        }
    }
    DR_JSON_MEMBERS (key, value, today) {
        if (json_object_get(before, key) == nullptr &&
            strncmp(key, MASK_PREFIX, strlen(MASK_PREFIX)) != 0) {
            dr_json_push(&keys, json_string(key));
        }
    }
    const char *store = dr_json_get_text(today != nullptr ? today : before, "store");
    if (json_array_size(keys) > 0) {
        dr_json_push(rows,
                     json_pack("{s:s, s:s, s:s, s:O}", "store", store != nullptr ? store : "map",
                               "database", "places", "table", name, "columns", keys));
    }
}

json_t *dr_review_compare_places(const struct dr_subject_map *map)
{
    const json_t *before = json_object_get(map->reviewed, DR_REVIEW_PLACES);
    DR_AUTO(json) json_t *today = map->reviewed != nullptr ? dr_review_places(map) : nullptr;
    json_t *rows = json_array();
    DR_JSON_MEMBERS (name, place, today) {
        compare_place(name, json_object_get(before, name), place, &rows);
    }
    DR_JSON_MEMBERS (name, place, before) {
        if (json_object_get(today, name) == nullptr) {
            compare_place(name, place, nullptr, &rows);
        }
    }
    return rows;
}
