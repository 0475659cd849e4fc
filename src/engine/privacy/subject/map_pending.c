/* SPDX-License-Identifier: Apache-2.0 */
/* Takes the places that must do nothing out of a map. Pure. */
#include "engine/privacy/subject/map_private.h"

static void drop_pending_lookups(struct dr_subject_place *p)
{
    const uint32_t lookups = p->lookup_count, all = lookups + p->lead_count;
    p->lookup_count = p->lead_count = 0;
    for (uint32_t i = 0; i < all; i++) {
        if (p->lookup[i].source == nullptr || !p->lookup[i].source->is_pending) {
            p->lookup[p->lookup_count + p->lead_count] = p->lookup[i];
            ++*(i < lookups ? &p->lookup_count : &p->lead_count);
        }
    }
    p->is_pending |= lookups > 0 && p->lookup_count == 0;
}

enum group { PEOPLE, OTHERS, INACTIVE, GROUPS };

/* A draft has its questions first, but a search begins with the people. */
static enum group group_of(const struct dr_subject_map *m, const struct dr_subject_place *p)
{
    bool is_source = false, is_first = m->version > 1 && json_is_true(p->people);
    for (uint32_t i = 0; (is_first || p->only_limits_export) && i < m->place_count; i++) {
        is_source |= dr_subject_place_needs(m->place[i], p);
        is_first &= !dr_subject_place_needs(p, m->place[i]);
    }
    if (p->is_pending || (p->only_limits_export && !is_source)) {
        return INACTIVE;
    }
    return is_first ? PEOPLE : OTHERS;
}

enum dr_code map_set_aside(struct dr_subject_map *m, struct dr_err *err)
{
    const uint32_t count = m->place_count;
    struct dr_subject_place **sorted = dr_arena_array(m->arena, count, sizeof(void *));
    for (int pass = 0; m->version > 1 && pass < 2; pass++) { /* a lead's source comes later */
        for (uint32_t i = 0; i < count; i++) {
            struct dr_subject_place *p = m->place[i];
            p->is_pending |= p->review != nullptr || (p->root != nullptr && p->root->is_pending);
            drop_pending_lookups(p);
        }
    }
    for (uint32_t group = 0, used = 0; group < GROUPS; group++) {
        for (uint32_t i = 0; i < count; i++) {
            if (group_of(m, m->place[i]) == group) {
                sorted[used++] = m->place[i];
                m->inactive_count += group == INACTIVE;
            }
        }
    }
    for (uint32_t i = 0; i < count; i++) {
        sorted[i]->index = i;
    }
    m->place = sorted;
    m->place_count -= m->inactive_count;
    if (m->place_count == 0) {
        return dr_fail(err, DR_REFUSED,
                       "%s: no entry is confirmed; answer each \"review\", and remove it", m->name);
    }
    return DR_OK;
}
