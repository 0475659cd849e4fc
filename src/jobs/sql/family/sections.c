/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the sections of a frame, in either format, and asks the loader about them. No state. */
#include "jobs/sql/family/restore_private.h"

#include <string.h>
#include <strings.h>

/* Format 1 has only the names of the columns. */
static void parse_names(struct family_db *db, const json_t *described, struct dr_sql_shape *shape)
{
    const json_t *names = json_object_get(described, "columns");
    shape->schema = dr_json_get_text(described, "schema");
    shape->table = dr_json_get_text(described, "table");
    shape->column = family_alloc(db, json_array_size(names), sizeof *shape->column);
    for (size_t i = 0; i < json_array_size(names); i++) {
        const char *name = json_string_value(json_array_get(names, i));
        shape->column[shape->column_count++] =
            (struct dr_sql_column){.name = name == nullptr ? "" : name,
                                   .is_rowid = db->x.dialect == DR_SQL_SQLITE && name != nullptr &&
                                               strcmp(name, "_rowid_") == 0};
    }
}

struct family_sections family_sections_parse(struct family_db *db, const json_t *schema)
{
    const json_t *list = json_object_get(schema, "sections");
    const json_t *tables = json_object_get(schema, "tables");
    struct family_sections all = {family_alloc(db, json_array_size(list), sizeof *all.at), 0};
    for (size_t i = 0; all.at != nullptr && family_ok(db) && i < json_array_size(list); i++) {
        const json_t *described = json_array_get(list, i);
        struct family_section s = {.shown = dr_json_get_text(described, "shown"),
                                   .count = dr_json_get_count(described, "rows"),
                                   .reset = json_object_get(described, "reset"),
                                   .is_joined = dr_json_get_flag(described, "joined")};
        if (!dr_json_get_flag(described, "stored")) {
            continue;
        }
        if (tables == nullptr) {
            parse_names(db, described, &s.shape);
        } else {
            db->x.rc =
                dr_sql_shape_parse(json_array_get(tables, dr_json_get_count(described, "entry")),
                                   db->x.arena, &s.shape, &db->err);
        }
        s.shape.engine = dr_json_get_text(schema, "engine");
        if (s.shown == nullptr || s.shape.schema == nullptr || s.shape.table == nullptr) {
            dr_sql_fail(&db->x, DR_CORRUPT, "a frame of the archive does not name its tables");
        }
        all.at[all.count++] = s;
    }
    all.count = family_ok(db) ? all.count : 0;
    return all;
}

void family_sections_fill(struct family_db *db, struct family_sections *all,
                          const struct dr_archive_item *item, uint64_t count)
{
    for (size_t i = 0; family_ok(db) && i < all->count; i++) {
        struct family_section *s = &all->at[i];
        if (s->count > count) {
            dr_sql_fail(&db->x, DR_CORRUPT, "a frame of the archive has fewer rows than it lists");
            break;
        }
        count -= s->count;
        s->first_item = i == 0 ? 0 : s[-1].first_item + s[-1].count;
        s->row = family_alloc(db, s->count, sizeof *s->row);
        for (size_t k = 0; s->row != nullptr && family_ok(db) && k < s->count; k++, item++) {
            dr_sql_row_decode(&s->shape, item->value, item->value_len, db->x.arena, &s->row[k]);
            s->row[k].number = s->first_item + k;
        }
    }
    all->count = family_ok(db) ? all->count : 0;
}

uint32_t family_shape_find(const struct family_db *db, const struct dr_sql_shape *shape,
                           const char *name)
{
    int (*compare)(const char *, const char *) = db->x.is_pg ? strcmp : strcasecmp;
    uint32_t i = 0;
    while (i < shape->column_count &&
           (name == nullptr || compare(shape->column[i].name, name) != 0)) {
        i++;
    }
    return i;
}

struct dr_sql_shape family_shape_narrow(struct family_db *db, const struct dr_sql_shape *whole,
                                        const struct dr_sql_columns *kept)
{
    struct dr_sql_shape shape = *whole;
    shape.column_count = kept->count;
    shape.column = family_alloc(db, kept->count, sizeof *shape.column);
    shape.key.at = family_alloc(db, whole->key.count, sizeof *shape.key.at);
    for (uint32_t k = 0; shape.column != nullptr && k < kept->count; k++) {
        shape.column[k] = whole->column[kept->at[k]];
        for (uint32_t i = 0; i < whole->key.count; i++) {
            shape.key.at[i] = whole->key.at[i] == kept->at[k] ? k : shape.key.at[i];
        }
    }
    return shape;
}

const struct dr_value *family_row_narrow(struct family_db *db, const struct dr_value *whole,
                                         const struct dr_sql_columns *kept)
{
    struct dr_value *value = family_alloc(db, kept->count, sizeof *value);
    for (uint32_t k = 0; k < kept->count; k++) {
        value[k] = whole[kept->at[k]];
    }
    return value;
}

struct dr_sql_location family_location(struct family_restorer *x, const struct dr_sql_shape *shape)
{
    struct family_db *db = x->db;
    struct dr_sql_location location = {};
    if (family_is_connected(db)) {
        db->x.rc =
            dr_sql_loader_location(x->loader, shape, &x->restore, db->x.arena, &location, &db->err);
    }
    return family_ok(db) ? location : (struct dr_sql_location){};
}

void family_look(struct family_restorer *x, const struct dr_sql_part *part)
{
    struct family_db *db = x->db;
    struct dr_sql_part only = *part;
    const struct dr_restore quiet = {.mode = x->restore.mode, .fit = x->restore.fit};
    const struct dr_sql_load load = {.part = &only,
                                     .part_count = 1,
                                     .restore = &quiet,
                                     .arena = db->x.arena,
                                     .earlier = x->earlier};
    if (part->row_count > 0 && family_is_connected(db)) {
        db->x.rc = dr_sql_look(x->loader, &load, &db->err);
    }
}
