/* SPDX-License-Identifier: Apache-2.0 */
/* Any text as the map of an erasure. Each place can be found, comes after those that it needs, and
 * has what its action needs. The map's own JSON gives the same places. */
#include "engine/privacy/subject/map.h"
#include "fuzz/harness.h"

static void check_place(const struct dr_subject_place *p)
{
    must(p->root != nullptr ? p->root->index < p->index : p->lookup_count > 0);
    must(p->action != DR_SUBJECT_MASK || p->mask != nullptr);
    must(p->action != DR_SUBJECT_KEEP || p->reason != nullptr);
    must(!dr_subject_place_needs(p, p));
    for (uint32_t i = 0; i < p->lookup_count; i++) {
        const struct dr_subject_lookup *lookup = &p->lookup[i];
        bool has_reference = false;
        must(lookup->source == nullptr || lookup->source->index < p->index);
        for (uint32_t k = 0; k < lookup->term_count; k++) {
            for (uint32_t n = 0; n < lookup->term[k].piece_count; n++) {
                has_reference = has_reference || lookup->term[k].piece[n].is_reference;
            }
        }
        must(has_reference); /* or it would find the same items for every person */
    }
}

FUZZ_HARNESS(subject_map, 400)
{
    struct dr_subject_map *map = nullptr, *again = nullptr;
    struct dr_err err = {};
    if (!is_ok(dr_subject_map_parse("map.yaml", in->text, &map, &err), &err)) {
        return false;
    }
    char *json = dr_json_text_in_order(map->json);
    must_succeed(dr_subject_map_parse("map.json", json, &again, &err), &err);
    must(again->place_count == map->place_count);
    for (uint32_t i = 0; i < map->place_count; i++) {
        must(map->place[i]->index == i && again->place[i]->action == map->place[i]->action);
        must_equal(again->place[i]->name, map->place[i]->name);
        check_place(map->place[i]);
    }
    dr_subject_map_destroy(again);
    dr_subject_map_destroy(map);
    dr_free(json);
    return true;
}
