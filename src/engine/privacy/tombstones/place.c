/* SPDX-License-Identifier: Apache-2.0 */
/* Reads and writes the places of an erasure's record. Pure. */
#include "engine/privacy/tombstones/place.h"

#include "base/array.h"
#include "base/json_build.h"
#include "base/words.h"

static const char *const actions[] = {NULL, "delete", "mask", "keep", "clear"};

struct erasure_fields *erasure_fields_create(struct dr_arena *a)
{
    return dr_arena_memdup(a, &(struct erasure_fields){0}, sizeof(struct erasure_fields));
}

struct erasure_field *erasure_first(const struct erasure_fields *list)
{
    return list != NULL ? list->first : NULL;
}

struct erasure_field *erasure_find(const struct erasure_fields *list, const char *path)
{
    struct erasure_field *f = erasure_first(list);
    while (f != NULL && !dr_is_same_text(f->path, path)) {
        f = f->next;
    }
    return f;
}

const char *erasure_text(const struct erasure_fields *list, const char *path)
{
    const struct erasure_field *f = erasure_find(list, path);
    return f != NULL ? f->text : NULL;
}

struct erasure_field *erasure_put(struct dr_arena *a, struct erasure_fields *list, const char *path,
                                  const char *text)
{
    struct erasure_field **f = &list->first;
    while (*f != NULL && strcmp((*f)->path, path) != 0) {
        f = &(*f)->next;
    }
    *f = *f != NULL ? *f : dr_arena_memdup(a, &(struct erasure_field){.path = path}, sizeof **f);
    (*f)->text = text != NULL ? dr_arena_strdup(a, text) : NULL;
    return *f;
}

void erasure_names_add(struct dr_arena *a, struct erasure_names *names, const char *name)
{
    DR_ARRAY_GROW_IN(a, names->name, names->count, names->room);
    names->name[names->count++] = name;
}

struct erasure_place *erasure_places_add(struct dr_arena *a, struct erasure_place **list,
                                         struct erasure_place place)
{
    while (*list != NULL) {
        list = &(*list)->next;
    }
    place.next = NULL;
    return *list = dr_arena_memdup(a, &place, sizeof place);
}

static struct erasure_fields *parse_fields(struct dr_arena *a, json_t *object)
{
    struct erasure_fields *list = erasure_fields_create(a);
    DR_JSON_MEMBERS (path, value, object) {
        struct erasure_field *f = erasure_put(a, list, path, json_string_value(value));
        f->bytes = (size_t)json_integer_value(value);
        f->flag = json_is_true(value);
    }
    return object != NULL ? list : NULL;
}

static struct erasure_names parse_names(struct dr_arena *a, const json_t *list)
{
    struct erasure_names names = {0};
    for (size_t i = 0; i < json_array_size(list); i++) {
        erasure_names_add(a, &names, json_string_value(json_array_get(list, i)));
    }
    return names;
}

struct erasure_place *erasure_places_parse(struct dr_arena *a, const json_t *list)
{
    struct erasure_place p = {0};
    for (size_t i = json_array_size(list); i-- > 0; p.next = dr_arena_memdup(a, &p, sizeof p)) {
        const json_t *j = json_array_get(list, i), *distance = json_object_get(j, "distance");
        p.action = ERASURE_CLEAR;
        while (p.action != ERASURE_NO_ACTION && !dr_json_has_text(j, "action", actions[p.action])) {
            p.action--;
        }
        p.name = dr_json_get_text(j, "name");
        p.store = dr_json_get_text(j, "store");
        p.database_id = dr_json_get_text(j, "database_id");
        p.table = dr_json_get_text(j, "table");
        p.key = dr_json_get_text(j, "key");
        p.created = dr_json_get_text(j, "created");
        p.match = parse_fields(a, json_object_get(j, "match"));
        p.gives = parse_fields(a, json_object_get(j, "gives"));
        p.shares = parse_fields(a, json_object_get(j, "shares"));
        p.leads = parse_fields(a, json_object_get(j, "leads"));
        p.agrees = parse_fields(a, json_object_get(j, "agrees"));
        p.clears = parse_fields(a, json_object_get(j, "clears"));
        p.unique = parse_fields(a, json_object_get(j, "unique"));
        p.together = parse_names(a, json_object_get(j, "together"));
        p.columns = parse_names(a, json_object_get(j, "columns"));
        p.aliases = parse_names(a, json_object_get(j, "aliases"));
        p.is_person = dr_json_get_flag(j, "person");
        p.is_key_final = dr_json_get_flag(j, "key_is_final");
        p.names_owner = dr_json_get_flag(j, "owner");
        p.names_guests = dr_json_get_flag(j, "guests");
        p.needs_parent = dr_json_get_flag(j, "needs_parent");
        p.is_lookup = json_object_get(j, "person") != NULL;
        p.distance = distance != NULL ? json_integer_value(distance) : ERASURE_NO_DISTANCE;
        p.owner_identity = dr_json_get_text(j, "owner");
        p.erases_shared = dr_json_has_text(j, "sharing", "erase");
        p.keeps_shared = dr_json_has_text(j, "sharing", "keep");
    }
    return p.next;
}

bool erasure_place_is_named(const struct erasure_place *place, const char *name)
{
    bool is_named = dr_is_same_text(place->table, name);
    for (size_t i = 0; !is_named && i < place->aliases.count; i++) {
        is_named = dr_is_same_text(place->aliases.name[i], name);
    }
    return is_named;
}

void erasure_place_add_alias(struct dr_arena *a, struct erasure_place *place, const char *name)
{
    if (!erasure_place_is_named(place, name)) {
        erasure_names_add(a, &place->aliases, dr_arena_strdup(a, name));
    }
}

static json_t *fields_json(const struct erasure_fields *list, bool *is_valid)
{
    json_t *object = list != NULL ? json_object() : NULL;
    DR_EACH_FIELD (f, list) {
        json_t *value = f->bytes > 0      ? json_integer((json_int_t)f->bytes)
                        : f->text != NULL ? json_string(f->text)
                                          : json_boolean(f->flag);
        *is_valid &= json_object_set_new(object, f->path, value) == 0;
    }
    return object;
}

static json_t *names_json(struct erasure_names names, bool *is_valid)
{
    json_t *list = names.count > 0 ? json_array() : NULL;
    for (size_t i = 0; i < names.count; i++) {
        *is_valid &= json_array_append_new(list, json_string(names.name[i])) == 0;
    }
    return list;
}

json_t *erasure_places_json(struct erasure_place *list)
{
    DR_AUTO(json) json_t *all = json_array();
    bool ok = true;
    DR_EACH_PLACE (p, list) {
        const char *sharing = p->erases_shared ? "erase" : p->keeps_shared ? "keep" : NULL;
        json_t *j = json_pack(
            "{s:s*, s:s*, s:s*, s:s*, s:s*, s:s*, s:s*, s:s*, s:o*, s:o*, s:o*, s:o*, s:o*, s:o*, "
            "s:o*, s:o*, s:o*, s:o*, s:o*}",
            "name", p->name, "store", p->store, "database_id", p->database_id, "table", p->table,
            "key", p->key, "created", p->created, "action", actions[p->action], "sharing", sharing,
            "match", fields_json(p->match, &ok), "gives", fields_json(p->gives, &ok), "shares",
            fields_json(p->shares, &ok), "agrees", fields_json(p->agrees, &ok), "clears",
            fields_json(p->clears, &ok), "unique", fields_json(p->unique, &ok), "together",
            names_json(p->together, &ok), "columns", names_json(p->columns, &ok), "person",
            p->is_lookup ? json_boolean(p->is_person) : NULL, "key_is_final",
            p->is_key_final ? json_true() : NULL, "owner",
            p->names_owner ? json_true() : json_string(p->owner_identity));
        (void)json_object_set_new(j, "aliases", names_json(p->aliases, &ok));
        (void)json_object_set_new(j, "leads", fields_json(p->leads, &ok));
        if (p->distance != ERASURE_NO_DISTANCE) {
            dr_json_put(&j, "distance", json_integer(p->distance));
            dr_json_put(&j, p->is_lookup ? "guests" : "needs_parent",
                        json_boolean(p->is_lookup ? p->names_guests : p->needs_parent));
        }
        dr_json_push(&all, j);
    }
    return ok ? json_incref(all) : NULL;
}
