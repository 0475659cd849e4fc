/* SPDX-License-Identifier: Apache-2.0 */
/* Turns the templates in a map's masks into those of a job, which name the item's own fields. */
#include <fnmatch.h>
#include <string.h>

#include "jobs/subject_erase/walk/search.h"
#include "store/mask.h"

static const char *template_of(const json_t *mask)
{
    return dr_json_get_text_or(mask, "template", dr_json_get_string(mask, "text"));
}

/* The site's field with the value that `source` (NULL: the identities) has at `path`, or NULL. */
static const char *find_field(const struct subject_search *s, const struct subject_site *site,
                              const struct dr_subject_place *source, const char *path)
{
    for (uint32_t i = 0; source != site->place && i < site->place->lookup_count; i++) {
        const struct dr_subject_lookup *l = &site->place->lookup[i];
        for (const struct dr_subject_term *t = l->term; t < l->term + l->term_count; t++) {
            if (l->source == source && t->piece_count == 1 && strcmp(t->piece[0].text, path) == 0) {
                return t->field;
            }
        }
    }
    for (size_t i = 0; source != nullptr && source != site->place && i < s->link_count; i++) {
        const struct subject_link *l = s->link[i];
        for (uint32_t k = 0; l->child == site && k < l->key->columns.count; k++) {
            if (l->parent->index == source->index && strcmp(l->key->parent_column[k], path) == 0) {
                return l->key->child_column[k];
            }
        }
    }
    return source == site->place ? path : nullptr;
}

/* In a "text", braces stay around a word that is not an identity, and around all of it unless they
 * name a place: {example.com} is an array in PostgreSQL. */
static json_t *resolve(struct subject_search *s, const struct subject_site *site, json_t *mask)
{
    DR_AUTO(json) json_t *pieces = dr_mask_pieces(template_of(mask));
    const char *text = json_string_value(json_array_get(pieces, 0));
    bool is_template = false;
    for (size_t i = 1; i < json_array_size(pieces); i += 2) {
        const char *name = json_string_value(json_array_get(pieces, i)), *path, *field = name;
        const struct dr_subject_place *source;
        const bool is_known = dr_subject_map_resolve(s->map, name, &source, &path);
        const bool is_whole = strlen(name) + 2 == strlen(template_of(mask));
        if (source != nullptr || (!is_whole && (is_known || strchr(name, '.') != nullptr))) {
            is_template = true;
            field = find_field(s, site, source, path);
        }
        const bool is_masked =
            field != nullptr && json_object_get(site->place->mask, field) != nullptr;
        const bool is_of_own_item = source == site->place || site->is_person;
        if (field == nullptr || (is_template && is_of_own_item && is_masked)) {
            subject_fail(s, DR_INPUT,
                         "%s: a mask cannot use {%s}; use a field of %s that is not masked, or the "
                         "value by which it is found",
                         site->place->where, name, site->name);
            break;
        }
        text = dr_arena_printf(s->arena, "%s{%s}%s", text, field,
                               json_string_value(json_array_get(pieces, i + 1)));
    }
    return is_template ? json_pack("{s:s}", "template", text) : json_incref(mask);
}

json_t *subject_masks_resolve(struct subject_search *s, const struct subject_site *site)
{
    const char *name;
    json_t *mask, *masks = json_object();
    json_object_foreach((json_t *)site->place->mask, name, mask)
    {
        subject_put(s, masks, name, resolve(s, site, mask));
    }
    return masks;
}

bool subject_is_mask(const struct subject_search *s, const char *text)
{
    bool is_mask = dr_mask_is_token(text, strlen(text));
    for (uint32_t i = 0; i < s->map->place_count; i++) {
        DR_JSON_MEMBERS (name, mask, s->map->place[i]->mask) {
            DR_AUTO(str) struct dr_str pattern = {};
            const char *own = template_of(mask);
            if (own[0] == text[0] ||
                (own[0] == '{' && strchr(own, '@') != nullptr)) { /* {id} alone fits any id */
                dr_mask_add_pattern(own, "*([a-f])[0-9]*([0-9a-f-])", '?', &pattern);
                is_mask |= fnmatch(dr_str_text(&pattern), text, FNM_EXTMATCH) == 0 &&
                           strchr(own, '{') != nullptr;
            }
        }
    }
    return is_mask;
}
