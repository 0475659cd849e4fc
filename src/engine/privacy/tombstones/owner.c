/* SPDX-License-Identifier: Apache-2.0 */
/* Asks whether an archived item of an erased person also belongs to somebody else. As in the search
 * of live items, the nearest owning reference decides. Pure. */

#include "base/words.h"
#include "engine/privacy/tombstones/tombstones.h"

enum erasure_owner erasure_item_owner(struct erasure_item *item, const struct tombstones *list,
                                      const struct tombstones *m, const struct erasure_place *place)
{
    int64_t own = place->distance;
    const struct erasure_place *other = &(struct erasure_place){.distance = ERASURE_NO_DISTANCE};
    bool is_orphan = false;
    if (!erasure_item_fits(item, m, place)) {
        return ERASURE_OTHER;
    }
    if (own == ERASURE_NO_DISTANCE) {
        return ERASURE_THEIRS;
    }
    DR_EACH_PLACE (way, m->nearby) {
        if (way == place || erasure_item_fits(item, m, way)) {
            own = way->distance < own ? way->distance : own;
            is_orphan |= way->needs_parent;
        }
        const bool names_guest = way->names_guests && way->distance < place->distance;
        if ((way->names_owner || names_guest ||
             (way->owner_identity != nullptr &&
              dr_is_same_text(way->owner_identity, place->owner_identity))) &&
            way->distance < other->distance && erasure_item_names_other(item, list, way)) {
            other = way;
        }
    }
    const struct erasure_claim claim = {.is_nearer = own < other->distance,
                                        .is_as_near = own == other->distance,
                                        .is_kept = place->action == ERASURE_KEEP,
                                        .erases_shared = place->erases_shared};
    if (erasure_is_theirs(claim)) {
        return ERASURE_THEIRS;
    }
    /* If the record has no id of the person, the other id may be theirs. */
    const bool is_decided =
        place->keeps_shared || (other->distance < own && erasure_place_may_fit(other, m));
    return is_decided && !is_orphan ? ERASURE_OTHER : ERASURE_SHARED;
}

enum erasure_action erasure_item_action(struct erasure_item *item, const struct tombstones *list)
{
    enum erasure_action strongest = ERASURE_CLEAR;
    for (const struct tombstones *m = list; m != nullptr; m = m->next) {
        DR_EACH_PLACE (place, m->nearby) {
            if (place->action != ERASURE_NO_ACTION && place->action < strongest &&
                erasure_item_owner(item, list, m, place) == ERASURE_THEIRS) {
                strongest = place->action;
            }
        }
    }
    return strongest == ERASURE_CLEAR ? ERASURE_NO_ACTION : strongest;
}
