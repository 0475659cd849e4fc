/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the sections of a frame, in either format, and asks the loader about them. No state. */
#include "jobs/sql_family/restore_private.h"

#include <string.h>
#include <strings.h>

/* Format 1 has only the names of the columns. */
static void parse_names(struct fam_db *db, const json_t *described, struct dr_sql_shape *shape)
{
    const json_t *names = json_object_get(described, "columns");
    shape->schema = fam_string(described, "schema");
    shape->table = fam_string(described, "table");
    shape->column = fam_alloc(db, json_array_size(names), sizeof *shape->column);
    for (size_t i = 0; shape->column != NULL && i < json_array_size(names); i++) {
        const char *name = json_string_value(json_array_get(names, i));
        shape->column[shape->column_count++] =
            (struct dr_sql_column){.name = name == NULL ? "" : name,
                                   .is_rowid = db->sql->engine == DR_SQL_SQLITE && name != NULL &&
                                               strcmp(name, "_rowid_") == 0};
    }
}

struct fam_sections fam_sections_parse(struct fam_db *db, const json_t *schema)
{
    const json_t *list = json_object_get(schema, "sections");
    const json_t *tables = json_object_get(schema, "tables");
    struct fam_sections all = {fam_alloc(db, json_array_size(list), sizeof *all.at), 0};
    for (size_t i = 0; all.at != NULL && fam_ok(db) && i < json_array_size(list); i++) {
        const json_t *described = json_array_get(list, i);
        struct fam_section s = {.shown = fam_string(described, "shown"),
                                .count = fam_count(described, "rows"),
                                .reset = json_object_get(described, "reset"),
                                .is_joined = fam_flag(described, "joined")};
        if (!fam_flag(described, "stored")) {
            continue;
        }
        if (tables == NULL) {
            parse_names(db, described, &s.shape);
        } else {
            db->rc = dr_sql_shape_parse(json_array_get(tables, fam_count(described, "entry")),
                                        db->arena, &s.shape, &db->err);
        }
        s.shape.engine = fam_string(schema, "engine");
        if (s.shown == NULL || s.shape.schema == NULL || s.shape.table == NULL) {
            fam_fail(db, DR_CORRUPT, "a frame of the archive does not name its tables");
        }
        all.at[all.count++] = s;
    }
    all.count = fam_ok(db) ? all.count : 0;
    return all;
}

void fam_sections_fill(struct fam_db *db, struct fam_sections *all,
                       const struct dr_archive_item *item, uint64_t count)
{
    for (size_t i = 0; fam_ok(db) && i < all->count; i++) {
        struct fam_section *s = &all->at[i];
        if (s->count > count) {
            fam_fail(db, DR_CORRUPT, "a frame of the archive has fewer rows than it lists");
            break;
        }
        count -= s->count;
        s->first_item = i == 0 ? 0 : s[-1].first_item + s[-1].count;
        s->row = fam_alloc(db, s->count, sizeof *s->row);
        for (size_t k = 0; s->row != NULL && fam_ok(db) && k < s->count; k++, item++) {
            db->rc = dr_sql_row_decode(&s->shape, item->value, item->value_len, db->arena,
                                       &s->row[k], &db->err);
        }
    }
    all->count = fam_ok(db) ? all->count : 0;
}

uint32_t fam_shape_find(const struct fam_db *db, const struct dr_sql_shape *shape, const char *name)
{
    int (*compare)(const char *, const char *) =
        db->sql->engine == DR_SQL_POSTGRES ? strcmp : strcasecmp;
    uint32_t i = 0;
    while (i < shape->column_count && (name == NULL || compare(shape->column[i].name, name) != 0)) {
        i++;
    }
    return i;
}

struct dr_sql_place fam_place(struct fam_restorer *x, const struct dr_sql_shape *shape)
{
    struct fam_db *db = x->db;
    struct dr_sql_place place = {0};
    const struct dr_restore quiet = {.mode = x->restore.mode, .fit = x->restore.fit};
    if (fam_is_connected(db)) {
        db->rc = dr_sql_loader_place(x->loader, shape, &quiet, db->arena, &place, &db->err);
    }
    return fam_ok(db) ? place : (struct dr_sql_place){0};
}

void fam_look(struct fam_restorer *x, const struct dr_sql_part *part)
{
    struct fam_db *db = x->db;
    struct dr_sql_part only = *part;
    const struct dr_restore quiet = {.mode = x->restore.mode, .fit = x->restore.fit};
    const struct dr_sql_load load = {
        .part = &only, .part_count = 1, .restore = &quiet, .arena = db->arena};
    if (part->row_count > 0 && fam_is_connected(db)) {
        db->rc = dr_sql_look(x->loader, &load, &db->err);
    }
}
