/* SPDX-License-Identifier: Apache-2.0 */
/* Looks up the rows of job keys. Any thread. */
#include "engine/key.h"

#include <string.h>

/* Every kind has these keys, with or without an option. */
static const struct dr_option common[] = {
    {.key = "store", .safe_edit = DR_EDIT_SAME_DATABASE},
    {.key = "note", .safe_edit = DR_EDIT_ANY},
    {.key = "run_time", .safe_edit = DR_EDIT_ANY},
    {.key = "allow_scan", .safe_edit = DR_EDIT_ANY},
    {.key = "accept", .traits = DR_KEY_PLAIN, .safe_edit = DR_EDIT_FEWER_ITEMS},
    {.key = "irreversible", .safe_edit = DR_EDIT_TURN_OFF},
    {.key = "whole_collection", .safe_edit = DR_EDIT_TURN_OFF},
    {},
};

const struct dr_option *dr_kind_key_at(const struct dr_kind *kind, size_t i)
{
    const struct dr_option *tables[] = {kind->form != nullptr ? kind->form->options : nullptr,
                                        kind->keys, kind->like == nullptr ? common : nullptr};
    for (size_t t = 0; t < sizeof tables / sizeof tables[0]; t++) {
        for (const struct dr_option *o = tables[t];
             o != nullptr && (o->name != nullptr || o->key != nullptr); o++) {
            if ((o->shown > 0 || o->traits != 0 || o->safe_edit != DR_EDIT_NONE) && i-- == 0) {
                return o;
            }
        }
    }
    return kind->like != nullptr ? dr_kind_key_at(kind->like, i) : nullptr;
}

const struct dr_option *dr_kind_key_find(const struct dr_kind *kind, const char *name)
{
    const struct dr_option *o;
    for (size_t i = 0; (o = dr_kind_key_at(kind, i)) != nullptr; i++) {
        const size_t bytes = strcspn(o->key, ".");
        if (strncmp(o->key, name, bytes) == 0 && name[bytes] == '\0') {
            break;
        }
    }
    return o;
}

unsigned dr_kind_key_traits(const char *name)
{
    unsigned traits = 0;
    for (size_t i = 0; dr_kinds_at(i) != nullptr; i++) {
        const struct dr_option *o = dr_kind_key_find(dr_kinds_at(i), name);
        traits |= o != nullptr ? o->traits : 0;
    }
    return traits;
}

enum dr_edit dr_kind_key_safe_edit(const char *name)
{
    for (size_t i = 0; dr_kinds_at(i) != nullptr; i++) {
        const struct dr_option *o = dr_kind_key_find(dr_kinds_at(i), name);
        if (o != nullptr && o->safe_edit != DR_EDIT_NONE) {
            return o->safe_edit;
        }
    }
    return DR_EDIT_NONE;
}

json_t *dr_kind_key_pick_shown(const struct dr_kind *kind, const json_t *job)
{
    json_t *shown = json_object();
    for (unsigned rank = 1; rank <= DR_KEY_RANK_MAX; rank++) {
        const struct dr_option *o;
        for (size_t i = 0; (o = dr_kind_key_at(kind, i)) != nullptr; i++) {
            const size_t bytes = strcspn(o->key, ".");
            json_t *value = o->shown == rank ? json_object_getn(job, o->key, bytes) : nullptr;
            if (value != nullptr) {
                (void)json_object_setn(shown, o->key, bytes, value);
            }
        }
    }
    return shown;
}
