/* SPDX-License-Identifier: Apache-2.0 */
/* Checks at planning that the rollback can work: by the catalog, and then by a rehearsal. */
#include "jobs/sql/family/run_private.h"

#include "data/warning.h"
#include "sql/db/sqldb_catalog.h"
#include "sql/walk/sight.h"

static struct dr_sql_undo_check_table undo_check_table(struct family_db *db,
                                                       const struct family_table *t)
{
    return (struct dr_sql_undo_check_table){db->server, db->x.arena, t->schema, t->name, nullptr};
}

/* Returns why the table must not be rehearsed on, or NULL. */
static const char *check_table(struct family_db *db, const struct family_table *t, bool is_dropped)
{
    const struct dr_sql_undo_check_table table = undo_check_table(db, t);
    const char *obstacle = nullptr;
    if (t->rows == 0 && !t->is_purged && !family_is_changed(t)) {
        return nullptr;
    }
    if ((t->rows > 0 || is_dropped) && db->x.dialect != DR_SQL_SQLITE && family_is_connected(db)) {
        db->x.rc = dr_sql_undo_check_privileges(&table, is_dropped, &obstacle, &db->err);
    }
    return obstacle == nullptr ? nullptr : dr_sql_format(&db->x, "%s: %s", t->shown, obstacle);
}

static void add_doubts(struct family_model *m, const struct family_table *t, bool allows_misfits,
                       struct dr_warnings *warnings)
{
    struct family_db *db = m->db;
    const struct dr_sql_undo_check_table table = undo_check_table(db, t);
    struct dr_sql_condition points = {};
    if (t->rows > 0 && db->x.is_pg && family_is_connected(db)) {
        db->x.rc = dr_sql_undo_check_large_objects(&table, &points, &db->err);
    }
    if (points.sql != nullptr && family_census_has(m, t, points.sql)) {
        dr_sql_undo_check_doubt(&table, DR_SQL_TOPIC_LARGE_OBJECTS, points.reason, allows_misfits,
                                warnings);
    }
    struct dr_sql_condition refused = {};
    if (t->rows > 0 && t->described->has_row_security && family_is_connected(db)) {
        db->x.rc = dr_sql_sight_misfits(&table, &refused, &db->err);
    }
    if (refused.sql != nullptr && family_census_has(m, t, refused.sql)) {
        dr_sql_undo_check_doubt(&table, DR_SQL_TOPIC_ROW_SECURITY, refused.reason, allows_misfits,
                                warnings);
    }
}

static void warn_of_unrestorable(const struct family_table *t, struct dr_warnings *warnings)
{
    uint64_t count = t->unrestorable;
    for (const struct family_link *l = t->links_up; l != nullptr; l = l->next_up) {
        count += l->is_guard && !l->is_legal ? l->rows : 0;
    }
    if (count > 0) {
        dr_warn(warnings, DR_WARN_ITEMS_STAY,
                "rows of %s stay with their families, because %s; %s, " DR_SQL_MISFIT_OPTIONS,
                t->shown, t->restorable.reason, t->restorable.remedy);
    }
}

static void warn_of_misfits(struct family_model *m, const struct family_table *t,
                            struct dr_warnings *warnings)
{
    struct family_db *db = m->db;
    const struct dr_sql_undo_check_table table = undo_check_table(db, t);
    struct dr_sql_condition fits = {};
    if (t->rows > 0 && db->x.dialect != DR_SQL_SQLITE && family_is_connected(db)) {
        db->x.rc = dr_sql_undo_check_restorable(&table, &fits, &db->err);
    }
    if (fits.sql != nullptr && family_census_has(m, t, dr_sql_format(&db->x, "NOT %s", fits.sql))) {
        family_tell_misfits(warnings, t->shown, fits.reason);
    }
}

json_t *family_undo_check(struct family_run *r)
{
    struct family_model *m = r->model;
    const char *obstacle = m->has_inline_sets ? "this login cannot write here" : nullptr;
    struct dr_warnings *warnings = dr_warnings_create(m->arena);
    bool with_archive = !dr_json_get_flag(r->job, "irreversible");
    const bool allows_misfits = dr_json_get_flag(r->job, "allow_misfits");
    dr_sqldb_catalog_begin();
    for (size_t i = 0; i < m->table_count; i++) {
        if (m->table[i]->rows > 0 || family_is_changed(m->table[i])) {
            dr_sqldb_catalog_expect(m->db->server, m->table[i]->schema, m->table[i]->name);
        }
    }
    for (size_t i = 0; i < m->table_count; i++) {
        const char *own = with_archive ? check_table(m->db, m->table[i],
                                                     dr_json_get_flag(r->job, "drop_when_empty"))
                                       : nullptr;
        obstacle = obstacle != nullptr ? obstacle : own;
        if (with_archive) {
            add_doubts(m, m->table[i], allows_misfits, warnings);
        }
        warn_of_unrestorable(m->table[i], warnings);
        if (with_archive && allows_misfits) {
            warn_of_misfits(m, m->table[i], warnings);
        }
    }
    struct family_rehearsal result = {.obstacle = obstacle};
    if (with_archive && !r->is_rehearsed && obstacle == nullptr && family_ok(m->db)) {
        result = family_rehearse(r, warnings);
    }
    dr_sqldb_catalog_end();
    return json_pack("{s:o, s:I, s:s*, s:s*}", "warnings", dr_warnings_to_json(warnings),
                     "rehearsed", (json_int_t)result.rows, "obstacle", result.obstacle,
                     "used_numbers", result.used_numbers);
}
