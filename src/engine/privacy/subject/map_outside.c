/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the places of a map that are outside the stores. Pure. */
#include "base/words.h"
#include "engine/privacy/subject/map_private.h"

static enum dr_code read_sent(struct map_reader *r, const json_t *send, struct dr_subject_place *p)
{
    struct dr_subject_map *m = r->map;
    p->lookup = dr_arena_array(m->arena, json_object_size(send), sizeof *p->lookup);
    DR_JSON_MEMBERS (name, value, send) {
        const struct dr_subject_place *source;
        const char *path;
        if (!dr_subject_map_resolve(m, dr_or_empty(json_string_value(value)), &source, &path)) {
            return dr_yaml_fail(r->document, send, name, r->err,
                                "expected an identity, or ENTRY.FIELD of an entry in a store");
        }
        if (source != nullptr) {
            m->place[source->index]->only_limits_export = false;
        }
        const struct dr_subject_term term = {.field = name,
                                             .where = map_where(r, send, name),
                                             .piece_count = 1,
                                             .piece = {{path, true}}};
        p->lookup[p->lookup_count++] =
            (struct dr_subject_lookup){.source = source,
                                       .term_count = 1,
                                       .term = dr_arena_memdup(m->arena, &term, sizeof term)};
    }
    return DR_OK;
}

enum dr_code map_read_outside(struct map_reader *r, const json_t *places)
{
    static const struct dr_store_subject no_store = {};
    struct dr_subject_map *m = r->map;
    m->outside = dr_arena_array(m->arena, json_object_size(places), sizeof *m->outside);
    DR_JSON_MEMBERS (name, node, places) {
        if (json_object_get(node, "outside") == nullptr) {
            continue;
        }
        struct dr_jr jr;
        const json_t *send = nullptr;
        struct dr_subject_place *p = &m->outside[m->outside_count++];
        *p = (struct dr_subject_place){
            .name = name, .where = map_where(r, places, name), .traits = &no_store};
        dr_jr_init(&jr, node, "place", r->err);
        (void)dr_jr_string(&jr, "outside", true, &p->store);
        (void)dr_jr_object(&jr, "send", true, &send);
        (void)dr_jr_bool(&jr, "early", false, &p->is_early);
        map_read_sharing(&jr, &p->sharing);
        DR_TRY(map_finish_object(r, &jr));
        if (json_object_size(send) == 0) {
            return dr_fail(r->err, DR_INPUT, "%s: an outside system needs a value under \"send\"",
                           p->where);
        }
        DR_TRY(read_sent(r, send, p));
    }
    return DR_OK;
}
