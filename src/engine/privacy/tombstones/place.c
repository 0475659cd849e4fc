/* SPDX-License-Identifier: Apache-2.0 */
/* Reads and writes the places of an erasure's record. Pure.
 *
 * Records outlive releases, so the members of the stored JSON must keep their names and meanings.
 * Most are named like the fields of struct erasure_place. These are not:
 *
 *   "person"    is there only in a lookup (is_lookup), and its value is is_person
 *   "owner"     true for names_owner, or else the text of owner_identity
 *   "guests"    names_guests; stored in a lookup that has a "distance"
 *   "sharing"   "erase" or "keep", for erases_shared and keeps_shared
 *
 * A list of fields is an object by path, whose value is the field's `bytes`, `text` or `flag`. */
#include "engine/privacy/tombstones/place.h"

#include "base/array.h"
#include "base/json_build.h"
#include "base/words.h"

static const char *const action_names[] = {
    [ERASURE_NO_ACTION] = nullptr, [ERASURE_DELETE] = "delete", [ERASURE_MASK] = "mask",
    [ERASURE_KEEP] = "keep",       [ERASURE_CLEAR] = "clear",
};

/* ---- lists ---- */

struct erasure_fields *erasure_fields_create(struct dr_arena *a)
{
    return dr_arena_memdup(a, &(struct erasure_fields){}, sizeof(struct erasure_fields));
}

struct erasure_field *erasure_first(const struct erasure_fields *list)
{
    return list != nullptr ? list->first : nullptr;
}

struct erasure_field *erasure_find(const struct erasure_fields *list, const char *path)
{
    struct erasure_field *f = erasure_first(list);
    while (f != nullptr && !dr_is_same_text(f->path, path)) {
        f = f->next;
    }
    return f;
}

const char *erasure_text(const struct erasure_fields *list, const char *path)
{
    const struct erasure_field *f = erasure_find(list, path);
    return f != nullptr ? f->text : nullptr;
}

struct erasure_field *erasure_put(struct dr_arena *a, struct erasure_fields *list, const char *path,
                                  const char *text)
{
    struct erasure_field **link = &list->first;
    while (*link != nullptr && strcmp((*link)->path, path) != 0) {
        link = &(*link)->next;
    }
    if (*link == nullptr) {
        *link = dr_arena_memdup(a, &(struct erasure_field){.path = path}, sizeof **link);
    }
    struct erasure_field *field = *link;
    field->text = nullptr;
    if (text != nullptr) {
        field->text = dr_arena_strdup(a, text);
    }
    return field;
}

void erasure_names_add(struct dr_arena *a, struct erasure_names *names, const char *name)
{
    DR_ARRAY_GROW_IN(a, names->name, names->count, names->room);
    names->name[names->count++] = name;
}

struct erasure_place *erasure_places_add(struct dr_arena *a, struct erasure_place **list,
                                         struct erasure_place place)
{
    while (*list != nullptr) {
        list = &(*list)->next;
    }
    place.next = nullptr;
    *list = dr_arena_memdup(a, &place, sizeof place);
    return *list;
}

bool erasure_place_is_named(const struct erasure_place *place, const char *name)
{
    if (dr_is_same_text(place->table, name)) {
        return true;
    }
    for (size_t i = 0; i < place->aliases.count; i++) {
        if (dr_is_same_text(place->aliases.name[i], name)) {
            return true;
        }
    }
    return false;
}

void erasure_place_add_alias(struct dr_arena *a, struct erasure_place *place, const char *name)
{
    if (!erasure_place_is_named(place, name)) {
        erasure_names_add(a, &place->aliases, dr_arena_strdup(a, name));
    }
}

/* ---- reading ---- */

/* NULL for a missing object, which differs from an empty one in `unique`. */
static struct erasure_fields *parse_fields(struct dr_arena *a, json_t *object)
{
    if (object == nullptr) {
        return nullptr;
    }
    struct erasure_fields *list = erasure_fields_create(a);
    DR_JSON_MEMBERS (path, value, object) {
        struct erasure_field *f = erasure_put(a, list, path, json_string_value(value));
        f->bytes = (size_t)json_integer_value(value);
        f->flag = json_is_true(value);
    }
    return list;
}

static struct erasure_names parse_names(struct dr_arena *a, const json_t *list)
{
    struct erasure_names names = {};
    DR_JSON_EACH (name, list) {
        erasure_names_add(a, &names, json_string_value(name));
    }
    return names;
}

static enum erasure_action parse_action(const json_t *stored)
{
    for (enum erasure_action action = ERASURE_DELETE; action <= ERASURE_CLEAR; action++) {
        if (dr_json_has_text(stored, "action", action_names[action])) {
            return action;
        }
    }
    return ERASURE_NO_ACTION;
}

static struct erasure_place parse_place(struct dr_arena *a, const json_t *stored)
{
    struct erasure_place p = {.action = parse_action(stored), .distance = ERASURE_NO_DISTANCE};
    p.name = dr_json_get_text(stored, "name");
    p.store = dr_json_get_text(stored, "store");
    p.database_id = dr_json_get_text(stored, "database_id");
    p.table = dr_json_get_text(stored, "table");
    p.key = dr_json_get_text(stored, "key");
    p.created = dr_json_get_text(stored, "created");
    p.mask = json_object_get(stored, "mask");

    p.match = parse_fields(a, json_object_get(stored, "match"));
    p.gives = parse_fields(a, json_object_get(stored, "gives"));
    p.shares = parse_fields(a, json_object_get(stored, "shares"));
    p.leads = parse_fields(a, json_object_get(stored, "leads"));
    p.agrees = parse_fields(a, json_object_get(stored, "agrees"));
    p.clears = parse_fields(a, json_object_get(stored, "clears"));
    p.unique = parse_fields(a, json_object_get(stored, "unique"));
    p.together = parse_names(a, json_object_get(stored, "together"));
    p.columns = parse_names(a, json_object_get(stored, "columns"));
    p.aliases = parse_names(a, json_object_get(stored, "aliases"));

    p.is_lookup = json_object_get(stored, "person") != nullptr;
    p.is_person = dr_json_get_flag(stored, "person");
    p.is_key_final = dr_json_get_flag(stored, "key_is_final");
    p.names_owner = dr_json_get_flag(stored, "owner");
    p.owner_identity = dr_json_get_text(stored, "owner");
    p.names_guests = dr_json_get_flag(stored, "guests");
    p.needs_parent = dr_json_get_flag(stored, "needs_parent");
    p.erases_shared = dr_json_has_text(stored, "sharing", "erase");
    p.keeps_shared = dr_json_has_text(stored, "sharing", "keep");
    if (json_object_get(stored, "distance") != nullptr) {
        p.distance = dr_json_get_integer(stored, "distance");
    }
    return p;
}

struct erasure_place *erasure_places_parse(struct dr_arena *a, const json_t *list)
{
    struct erasure_place *first = nullptr;
    struct erasure_place **end = &first;
    DR_JSON_EACH (stored, list) {
        struct erasure_place *added = erasure_places_add(a, end, parse_place(a, stored));
        end = &added->next;
    }
    return first;
}

/* ---- writing ---- */

static json_t *field_json(const struct erasure_field *f)
{
    if (f->bytes > 0) {
        return json_integer((json_int_t)f->bytes);
    }
    if (f->text != nullptr) {
        return json_string(f->text);
    }
    return json_boolean(f->flag);
}

/* The put functions follow dr_json_put: *stored becomes NULL if a text is not UTF-8. */

static void put_fields(json_t **stored, const char *key, const struct erasure_fields *list)
{
    if (list == nullptr) {
        return;
    }
    json_t *object = json_object();
    DR_EACH_FIELD (f, list) {
        dr_json_put(&object, f->path, field_json(f));
    }
    dr_json_put(stored, key, object);
}

static void put_names(json_t **stored, const char *key, struct erasure_names names)
{
    if (names.count == 0) {
        return;
    }
    json_t *list = json_array();
    for (size_t i = 0; i < names.count; i++) {
        dr_json_push(&list, json_string(names.name[i]));
    }
    dr_json_put(stored, key, list);
}

static void put_owner(json_t **stored, const struct erasure_place *p)
{
    if (p->names_owner) {
        dr_json_put(stored, "owner", json_true());
    } else if (p->owner_identity != nullptr) {
        (void)json_object_set_new(*stored, "owner", json_string(p->owner_identity));
    }
}

static void put_distance(json_t **stored, const struct erasure_place *p)
{
    if (p->distance == ERASURE_NO_DISTANCE) {
        return;
    }
    dr_json_put(stored, "distance", json_integer(p->distance));
    if (p->is_lookup) {
        dr_json_put(stored, "guests", json_boolean(p->names_guests));
    } else {
        dr_json_put(stored, "needs_parent", json_boolean(p->needs_parent));
    }
}

static const char *sharing_name(const struct erasure_place *p)
{
    if (p->erases_shared) {
        return "erase";
    }
    return p->keeps_shared ? "keep" : nullptr;
}

static json_t *place_json(const struct erasure_place *p)
{
    json_t *stored = json_pack("{s:s*, s:s*, s:s*, s:s*, s:s*, s:s*, s:s*, s:s*}", "name", p->name,
                               "store", p->store, "database_id", p->database_id, "table", p->table,
                               "key", p->key, "created", p->created, "action",
                               action_names[p->action], "sharing", sharing_name(p));
    put_fields(&stored, "match", p->match);
    put_fields(&stored, "gives", p->gives);
    put_fields(&stored, "shares", p->shares);
    put_fields(&stored, "agrees", p->agrees);
    put_fields(&stored, "clears", p->clears);
    put_fields(&stored, "unique", p->unique);
    put_names(&stored, "together", p->together);
    put_names(&stored, "columns", p->columns);
    if (p->is_lookup) {
        dr_json_put(&stored, "person", json_boolean(p->is_person));
    }
    if (p->is_key_final) {
        dr_json_put(&stored, "key_is_final", json_true());
    }
    put_owner(&stored, p);
    put_names(&stored, "aliases", p->aliases);
    put_fields(&stored, "leads", p->leads);
    put_distance(&stored, p);
    if (p->mask != nullptr) {
        dr_json_put(&stored, "mask", json_deep_copy(p->mask));
    }
    return stored;
}

json_t *erasure_places_json(struct erasure_place *list)
{
    json_t *all = json_array();
    DR_EACH_PLACE (p, list) {
        dr_json_push(&all, place_json(p));
    }
    return all;
}
