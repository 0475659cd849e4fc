/* SPDX-License-Identifier: Apache-2.0 */
/* Puts a map's places in order, so that each comes after those whose values it needs. Pure. */
#include <string.h>

#include "base/words.h"
#include "engine/privacy/subject/map_private.h"

/* A place that `p` needs and that is not among the first `count`, or NULL. */
static const struct dr_subject_place *first_missing(const struct dr_subject_place *p,
                                                    uint32_t count)
{
    for (uint32_t i = 0; i < p->lookup_count; i++) {
        if (p->lookup[i].source != nullptr && p->lookup[i].source->index >= count) {
            return p->lookup[i].source;
        }
    }
    return p->root != nullptr && p->root->index >= count ? p->root : nullptr;
}

static enum dr_code refuse_cycle(struct map_reader *r, uint32_t count)
{
    DR_AUTO(str) struct dr_str names = {};
    const struct dr_subject_place *first = r->map->place[count];
    for (uint32_t i = count; i < r->map->place_count; i++) { /* this ends inside the cycle */
        first = first_missing(first, count);
    }
    const struct dr_subject_place *p = first;
    do {
        p = first_missing(p, count);
        dr_str_addf(&names, ", which needs %s", p->name);
    } while (p != first);
    return dr_fail(
        r->err, DR_INPUT,
        "%s: the entries form a cycle: %s%s; move one of these lookups to a second entry "
        "with the same \"table\"",
        first->where, first->name, dr_str_text(&names));
}

static enum dr_code sort_places(struct map_reader *r)
{
    struct dr_subject_place **place = r->map->place;
    for (uint32_t count = 0; count < r->map->place_count; count++) {
        uint32_t i = count;
        while (i < r->map->place_count && first_missing(place[i], count) != nullptr) {
            i++;
        }
        if (i == r->map->place_count) {
            return refuse_cycle(r, count);
        }
        struct dr_subject_place *next = place[i];
        for (; i > count; i--) {
            place[i] = place[i - 1];
            place[i]->index = i;
        }
        place[count] = next;
        next->index = count;
    }
    return DR_OK;
}

static bool needs(const struct dr_subject_place *p, const struct dr_subject_place *source,
                  bool *is_seen)
{
    if (p == nullptr || p == source || is_seen[p->index]) {
        return p == source;
    }
    is_seen[p->index] = true;
    bool is_needed = needs(p->root, source, is_seen);
    for (uint32_t i = 0; !is_needed && i < p->lookup_count; i++) {
        is_needed = needs(p->lookup[i].source, source, is_seen);
    }
    return is_needed;
}

bool dr_subject_place_needs(const struct dr_subject_place *place,
                            const struct dr_subject_place *source)
{
    bool is_seen[DR_SUBJECT_PLACES_MAX] = {};
    return place != source && needs(place, source, is_seen);
}

/* ---- places that find each other ---- */

bool dr_subject_lookup_is_single(const struct dr_subject_lookup *l)
{
    return l->by == DR_SUBJECT_BY_FIELDS && l->term[0].piece_count == 1 &&
           (l->term_count == 1 || l->term[1].is_constant);
}

/* Whether it compares `field` with one value of `source`, or with an identity. NULL: any field. */
static bool compares(const struct dr_subject_place *p, const char *field,
                     const struct dr_subject_place *source)
{
    bool does = false;
    for (uint32_t i = 0; i < p->lookup_count; i++) {
        const struct dr_subject_lookup *l = &p->lookup[i];
        does |= dr_subject_lookup_is_single(l) && l->source == source &&
                (field == nullptr || strcmp(l->term[0].field, field) == 0);
    }
    return does;
}

const char *map_name_key_identity(struct dr_arena *a, const struct dr_subject_place *p)
{
    const char *dot = strrchr(p->name, '.');
    return dr_arena_printf(a, "id of %s", dot != nullptr ? dot + 1 : p->name);
}

/* A lead needs an identity for the people's key, so a place without one gets it here. */
static void add_key_identity(struct dr_arena *a, struct dr_subject_place *p,
                             struct dr_subject_lookup l)
{
    const size_t count = p->lookup_count++ + p->lead_count;
    struct dr_subject_lookup *all = dr_arena_array(a, count + 1, sizeof l);
    l.source = nullptr;
    l.term = dr_arena_memdup(a, l.term, l.term_count * sizeof *l.term);
    l.term[0].piece[0].text = map_name_key_identity(a, p);
    all[0] = l;
    memcpy(all + 1, p->lookup, count * sizeof l);
    p->lookup = all;
}

/* Of two places that find each other, the people's has the first of these signs. */
enum { BY_IDENTITY, BY_STATEMENT, BY_KEY_NAME, BY_ORDER, SIGNS };

static bool has_sign(const struct dr_subject_place *p, const char *field, uint32_t sign)
{
    return (sign == BY_IDENTITY && compares(p, field, nullptr)) ||
           (sign == BY_STATEMENT && json_is_true(p->people)) ||
           (sign == BY_KEY_NAME && dr_is_listed(field, "id _id")) || sign == BY_ORDER;
}

static void split_leads(struct dr_arena *a, struct dr_subject_place *p, uint32_t sign)
{
    for (uint32_t i = p->lookup_count; i-- > 0;) {
        const struct dr_subject_lookup l = p->lookup[i];
        if (l.source != nullptr && l.source != p && dr_subject_lookup_is_single(&l) &&
            !json_is_true(l.source->people) && has_sign(p, l.term[0].field, sign) &&
            compares(l.source, nullptr, nullptr) &&
            compares(l.source, l.term[0].piece[0].text, p)) {
            memmove(&p->lookup[i], &p->lookup[i + 1], (--p->lookup_count - i) * sizeof l);
            p->lookup[p->lookup_count] = l;
            p->lead_count++;
            if (!compares(p, l.term[0].field, nullptr)) {
                add_key_identity(a, p, l);
                i++;
            }
        }
    }
}

enum dr_code map_order_places(struct map_reader *r)
{
    struct dr_subject_map *m = r->map;
    for (uint32_t sign = 0; sign < SIGNS; sign++) {
        for (uint32_t i = 0; i < m->place_count; i++) {
            split_leads(m->arena, m->place[i], sign);
        }
    }
    return sort_places(r);
}
