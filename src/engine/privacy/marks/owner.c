/* SPDX-License-Identifier: Apache-2.0 */
/* Asks whether an archived item of an erased person also belongs to somebody else. As in the search
 * of live items, the nearest owning reference decides. Pure. */
#include <string.h>

#include "engine/privacy/marks/marks.h"

static json_int_t distance_of(const json_t *place)
{
    const json_t *distance = json_object_get(place, "distance");
    return distance != NULL ? json_integer_value(distance) : INT64_MAX;
}

static bool has_sharing(const json_t *place, const char *decision)
{
    const char *own = dr_json_get_text(place, "sharing");
    return own != NULL && strcmp(own, decision) == 0;
}

enum erasure_owner erasure_item_owner(struct erasure_item *item, const struct erasure_marks *list,
                                      const struct erasure_marks *m, const json_t *place)
{
    json_int_t own = distance_of(place);
    const json_t *other = NULL;
    bool is_orphan = false;
    if (!erasure_item_fits(item, m, place)) {
        return ERASURE_OTHER;
    }
    if (own == INT64_MAX || has_sharing(place, "erase")) {
        return ERASURE_THEIRS;
    }
    for (size_t i = 0; i < json_array_size(m->nearby); i++) {
        const json_t *way = json_array_get(m->nearby, i), *owner = json_object_get(way, "owner");
        if (way == place || erasure_item_fits(item, m, way)) {
            own = distance_of(way) < own ? distance_of(way) : own;
            is_orphan |= dr_json_get_flag(way, "needs_parent");
        }
        const bool names_guest =
            dr_json_get_flag(way, "guests") && distance_of(way) < distance_of(place);
        if ((json_is_true(owner) || names_guest ||
             json_equal(owner, json_object_get(place, "owner"))) &&
            distance_of(way) < distance_of(other) && erasure_item_names_other(item, list, way)) {
            other = way;
        }
    }
    if (own < distance_of(other) ||
        (own == distance_of(other) && erasure_place_does(place, "keep"))) {
        return ERASURE_THEIRS;
    }
    /* If the record has no id of the person, the other id may be theirs. */
    const bool is_decided =
        has_sharing(place, "keep") || (distance_of(other) < own && erasure_place_may_fit(other, m));
    return is_decided && !is_orphan ? ERASURE_OTHER : ERASURE_SHARED;
}
