/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps a layout's names equal to those of its table. Pure. */
#include "archive/tier/names.h"

#include <string.h>

#include "archive/tier/layout.h"
#include "base/json_build.h"
#include "base/words.h"

constexpr size_t ARENA_BYTES = 4096;

/* ---- shapes ---- */

json_t *dr_tier_shape_json(const struct dr_sql_shape *shape, const char *database)
{
    json_t *columns = json_array();
    for (const struct dr_sql_column *c = shape->column; c < shape->column + shape->column_count;
         c++) {
        dr_json_push(&columns,
                     json_pack("{s:s, s:s*, s:i, s:I}", "name", c->name, "type", c->type, "logical",
                               (int)c->logical, "number", (json_int_t)c->number));
    }
    return json_pack("{s:s, s:s, s:s*, s:s, s:o}", "schema", shape->schema, "table", shape->table,
                     "identity", shape->identity, "database", database, "columns", columns);
}

static struct dr_sql_shape parse_shape(const json_t *json, struct dr_arena *a)
{
    struct dr_sql_shape shape = {.schema = dr_json_get_string(json, "schema"),
                                 .table = dr_json_get_string(json, "table"),
                                 .identity = dr_json_get_text(json, "identity")};
    shape.column = dr_arena_array(a, dr_json_get_length(json, "columns") + 1, sizeof *shape.column);
    DR_JSON_EACH (c, json_object_get(json, "columns")) {
        shape.column[shape.column_count++] = (struct dr_sql_column){
            .name = dr_arena_strdup(a, dr_json_get_string(c, "name")),
            .type = dr_json_get_text(c, "type"),
            .logical = (enum dr_logical_type)dr_json_get_integer(c, "logical"),
            .number = dr_json_get_integer(c, "number")};
    }
    return shape;
}

static void add_name(struct dr_sql_shape *shape, const char *name, struct dr_arena *a)
{
    if (dr_tier_find_column(shape, name) < 0) {
        shape->column[shape->column_count++] =
            (struct dr_sql_column){.name = dr_arena_strdup(a, name)};
    }
}

/* Version 0.6.0 has recorded only the names. */
struct dr_sql_shape dr_tier_last_shape(const json_t *layout, struct dr_arena *a)
{
    json_t *hidden = json_object_get(layout, "hidden");
    if (json_object_get(layout, "shape") != nullptr) {
        return parse_shape(json_object_get(layout, "shape"), a);
    }
    const size_t room = dr_json_get_length(layout, "columns") + json_object_size(hidden) + 1;
    struct dr_sql_shape shape = {.schema = dr_json_get_string(layout, "schema"),
                                 .column = dr_arena_array(a, room, sizeof *shape.column)};
    DR_JSON_EACH (column, json_object_get(layout, "columns")) {
        add_name(&shape, dr_json_get_string(column, "source"), a);
    }
    DR_JSON_MEMBERS (name, rule, hidden) {
        add_name(&shape, name, a);
    }
    return shape;
}

/* ---- old names ---- */

const char *dr_tier_name_today(const json_t *layout, const char *name, dr_wall_ms at)
{
    DR_JSON_EACH (entry, json_object_get(layout, "renamed")) {
        if (name != nullptr && at <= dr_json_get_integer(entry, "until") &&
            dr_json_has_text(entry, "from", name)) {
            name = dr_json_get_text(entry, "to");
        }
    }
    return name;
}

bool dr_tier_was_named(const json_t *layout, const struct dr_sql_shape *shape, dr_wall_ms at)
{
    DR_JSON_EACH (entry, json_object_get(layout, "was")) {
        if (at <= dr_json_get_integer(entry, "until") &&
            dr_json_has_text(entry, "schema", shape->schema) &&
            dr_json_has_text(entry, "table", shape->table)) {
            return true;
        }
    }
    return false;
}

/* ---- renaming ---- */

static json_t *member_of(json_t *layout, const char *key, json_t *(*create)(void))
{
    if (json_object_get(layout, key) == nullptr) {
        (void)json_object_set_new(layout, key, create());
    }
    return json_object_get(layout, key);
}

/* Returns whether that member was `from`. It stays as it is if `to` is NULL. */
static bool replace_text(json_t *object, const char *key, const char *from, const char *to)
{
    const bool is_found = dr_json_has_text(object, key, from);
    if (is_found && to != nullptr) {
        (void)json_object_set_new(object, key, json_string(to));
    }
    return is_found;
}

bool dr_tier_rename_column(json_t *layout, const char *from, const char *to, dr_wall_ms until)
{
    json_t *hidden = json_object_get(layout, "hidden");
    json_t *rule = json_object_get(hidden, from);
    bool is_known = rule != nullptr;
    DR_JSON_EACH (column, json_object_get(layout, "columns")) {
        is_known |= replace_text(column, "source", from, to);
    }
    if (!is_known) {
        return false;
    }
    DR_JSON_EACH (column, json_object_get(json_object_get(layout, "shape"), "columns")) {
        (void)replace_text(column, "name", from, dr_or_empty(to));
    }
    (void)replace_text(layout, "time", from, to);
    if (rule != nullptr && to != nullptr) { /* a new column with the old name is hidden too */
        (void)json_object_set(hidden, to, rule);
    }
    (void)json_object_del(json_object_get(layout, "unclear"), from);
    (void)json_array_append_new(
        member_of(layout, "renamed", json_array),
        json_pack("{s:s, s:s?, s:I}", "from", from, "to", to, "until", (json_int_t)until));
    return true;
}

void dr_tier_set_personal(json_t *layout, const char *column, bool is_personal)
{
    (void)json_object_set_new(member_of(layout, "personal", json_object), column,
                              json_boolean(is_personal));
}

void dr_tier_rename_table(json_t *layout, const char *schema, const char *table, dr_wall_ms until)
{
    DR_AUTO(json) json_t *names = json_pack("{s:s, s:s}", "schema", schema, "table", table);
    (void)json_array_append_new(
        member_of(layout, "was", json_array),
        json_pack("{s:O, s:O, s:I}", "schema", json_object_get(layout, "schema"), "table",
                  json_object_get(layout, "table"), "until", (json_int_t)until));
    (void)json_object_update(layout, names);
    (void)json_object_del(layout, "is_dropped");
}

void dr_tier_follow(json_t *layout, const json_t *today, dr_wall_ms until)
{
    DR_AUTO(arena) struct dr_arena *arena = dr_arena_create(ARENA_BYTES);
    const struct dr_sql_shape old = dr_tier_last_shape(layout, arena);
    const struct dr_sql_shape now = parse_shape(today, arena);
    int *index = dr_arena_array(arena, old.column_count + 1, sizeof *index);
    dr_lineage_follow_columns(&old, &now, index);
    for (uint32_t i = 0; i < old.column_count; i++) {
        const char *name = old.column[i].name;
        if (index[i] == DR_LINEAGE_UNCLEAR && name[0] != '\0' &&
            dr_tier_name_today(layout, name, 0) != nullptr) {
            (void)json_object_set_new(member_of(layout, "unclear", json_object), name, json_true());
        } else if (index[i] >= 0 && strcmp(name, now.column[index[i]].name) != 0) {
            (void)dr_tier_rename_column(layout, name, now.column[index[i]].name, until);
        }
    }
    if (!dr_json_has_text(layout, "schema", now.schema) ||
        !dr_json_has_text(layout, "table", now.table)) {
        dr_tier_rename_table(layout, now.schema, now.table, until);
    }
    (void)json_object_set_new(layout, "shape", json_deep_copy(today));
}
