/* SPDX-License-Identifier: Apache-2.0 */
/* Converts legal holds from and to the JSON in which they are stored. Pure. */
#include "base/array.h"
#include "base/json_build.h"
#include "base/words.h"
#include "store/legal_hold.h"

constexpr size_t BLOCK_BYTES = 4096;

/* clang-format off */
#define AT(member) offsetof(struct dr_legal_hold, member)
static const struct field {
    const char *key;
    enum { TEXT, JSON, FLAG, LIST } type;
    size_t at;
} fields[] = {
    {"name", TEXT, AT(name)}, {"added_at", TEXT, AT(added_at)}, {"certain", FLAG, AT(is_certain)},
    {"database", TEXT, AT(database)}, {"table", TEXT, AT(table)}, {"where", TEXT, AT(where)},
    {"filter", JSON, AT(filter)}, {"match", LIST, AT(match)}, {"prefixes", LIST, AT(prefixes)},
    {"keys", LIST, AT(keys)}, {"with_children", FLAG, AT(with_children)},
    {"columns", LIST, AT(columns)}, {"kin", LIST, AT(kin)},
    {"is_partitioned", FLAG, AT(is_partitioned)}, {"zone", TEXT, AT(zone)}, {"own", TEXT, AT(own)},
    {"held", TEXT, AT(held)}, {"moving", TEXT, AT(moving)}, {"path", TEXT, AT(path)},
    {"is_tree", FLAG, AT(is_tree)}, {"archive_names", LIST, AT(archive_names)},
    {"oid", TEXT, AT(oid)}, {"parts", TEXT, AT(parts)}, {"newest", TEXT, AT(newest)},
    {"nulls", TEXT, AT(nulls)}, {"pinned", LIST, AT(pinned)}, {"sample", TEXT, AT(sample)},
    {"copies", LIST, AT(copies)}, {"sample_keys", TEXT, AT(sample_keys)},
    {"sharded", FLAG, AT(is_sharded)}, {"is_exact", FLAG, AT(is_exact)},
    {"exact_types", FLAG, AT(has_exact_types)}, {"kinds", JSON, AT(kinds)},
    {"gap_id", TEXT, AT(gap_id)}, {"known_links", LIST, AT(known_links)},
    {"is_strict", FLAG, AT(is_strict)}, {"is_erasing", FLAG, AT(is_erasing)}, {}};
/* clang-format on */

void dr_legal_list_add(struct dr_legal_list *list, const char *text)
{
    DR_ARRAY_GROW_IN(list->arena, list->text, list->count, list->room);
    list->text[list->count++] = dr_arena_strdup(list->arena, text);
}

void dr_legal_hold_read(struct dr_legal_hold *hold, const json_t *stored)
{
    for (const struct field *f = fields; f->key != nullptr; f++) {
        const json_t *value = json_object_get(stored, f->key);
        void *field = (char *)hold + f->at;
        if (f->type == TEXT && json_is_string(value)) {
            *(const char **)field = dr_arena_strdup(hold->arena, json_string_value(value));
        } else if (f->type == JSON && json_is_object(value)) {
            DR_AUTO(free) char *text = dr_json_text_in_order(value);
            *(const char **)field = dr_arena_strdup(hold->arena, dr_or_empty(text));
        } else if (f->type == FLAG && json_is_true(value)) {
            *(bool *)field = true;
        } else if (f->type == LIST && json_is_array(value)) {
            *(struct dr_legal_list *)field = (struct dr_legal_list){.arena = hold->arena};
            for (size_t i = 0; i < json_array_size(value); i++) {
                dr_legal_list_add(field, dr_or_empty(json_string_value(json_array_get(value, i))));
            }
        }
    }
    const json_t *children = json_object_get(stored, "children");
    hold->has_children |= children != nullptr;
    for (size_t i = json_array_size(children); i-- > 0;) {
        struct dr_legal_hold child = {.arena = hold->arena,
                                      .name = hold->name,
                                      .is_certain = hold->is_certain,
                                      .is_strict = hold->is_strict,
                                      .is_erasing = hold->is_erasing,
                                      .is_child = true,
                                      .next_child = hold->next_child};
        dr_legal_hold_read(&child, json_array_get(children, i));
        child.oid = hold->oid != nullptr ? child.oid : nullptr; /* a restored dump has other ids */
        hold->next_child = dr_arena_memdup(hold->arena, &child, sizeof child);
    }
}

void dr_legal_holds_read(struct dr_legal_holds *holds, json_t *list)
{
    struct dr_arena *arena = json_array_size(list) > 0 ? dr_arena_create(BLOCK_BYTES) : nullptr;
    dr_arena_destroy(holds->first != nullptr ? holds->first->arena : nullptr);
    json_decref(holds->stored);
    holds->stored = json_incref(list);
    holds->first = nullptr;
    for (size_t i = json_array_size(list); i-- > 0;) {
        struct dr_legal_hold hold = {.arena = arena, .next = holds->first};
        dr_legal_hold_read(&hold, json_array_get(list, i));
        holds->first = dr_arena_memdup(arena, &hold, sizeof hold);
    }
}

json_t *dr_legal_list_json(struct dr_legal_list list)
{
    json_t *out = list.arena != nullptr ? json_array() : nullptr;
    for (size_t i = 0; i < list.count; i++) {
        dr_json_push(&out, json_string(list.text[i]));
    }
    return out;
}

json_t *dr_legal_hold_json(const struct dr_legal_hold *hold)
{
    json_t *out = json_object();
    for (const struct field *f = fields; f->key != nullptr; f++) {
        const void *field = (const char *)hold + f->at;
        const char *text =
            f->type == TEXT || f->type == JSON ? *(const char *const *)field : nullptr;
        const struct dr_legal_list *list = f->type == LIST ? field : nullptr;
        const bool is_always = field == &hold->is_partitioned && hold->columns.arena != nullptr;
        if (f->type == FLAG && (*(const bool *)field || is_always)) {
            dr_json_put(&out, f->key, json_boolean(*(const bool *)field));
        } else if (list != nullptr && list->arena != nullptr) {
            dr_json_put(&out, f->key, dr_legal_list_json(*list));
        } else if (text != nullptr) {
            dr_json_put(&out, f->key,
                        f->type == TEXT ? json_string(text) : json_loads(text, 0, nullptr));
        }
    }
    if (hold->has_children) {
        json_t *children = json_array();
        for (const struct dr_legal_hold *c = hold->next_child; c != nullptr; c = c->next_child) {
            dr_json_push(&children, dr_legal_hold_json(c));
        }
        dr_json_put(&out, "children", children);
    }
    return out;
}
