/* SPDX-License-Identifier: Apache-2.0 */
/* Checks at planning that the rollback can work. The rehearsal erases a few families, puts them
 * back from their archived bytes and compares, in a transaction that is rolled back. */
#include "jobs/sql/family/run_private.h"

#include "base/redact.h"
#include "data/consent.h"
#include "data/warning.h"
#include "sql/db/sqldb_catalog.h"
#include "sql/walk/sight.h"

enum { FAMILIES_MAX = 3, ROWS_MAX = 200, BYTES_MAX = 4 * 1024 * 1024 };

static struct dr_sql_undo_check_table undo_check_table(struct family_db *db,
                                                       const struct family_table *t)
{
    return (struct dr_sql_undo_check_table){db->server, db->x.arena, t->schema, t->name, NULL};
}

static bool is_changed(const struct family_table *t)
{
    const struct family_link *l = t->links_up;
    while (l != NULL && (l->action < FAMILY_SET_NULL || l->rows == 0)) {
        l = l->next_up;
    }
    return l != NULL;
}

/* Returns why the table must not be rehearsed on, or NULL. */
static const char *check_table(struct family_db *db, const struct family_table *t, bool is_dropped)
{
    const struct dr_sql_undo_check_table table = undo_check_table(db, t);
    const char *obstacle = NULL;
    if (t->rows == 0 && !t->is_purged && !is_changed(t)) {
        return NULL;
    }
    if ((t->rows > 0 || is_dropped) && db->x.dialect != DR_SQL_SQLITE && family_is_connected(db)) {
        db->x.rc = dr_sql_undo_check_privileges(&table, is_dropped, &obstacle, &db->err);
    }
    if (obstacle == NULL &&
        dr_sql_table_fires(t->described, DR_SQL_ON_INSERT | DR_SQL_ON_DELETE | DR_SQL_ON_UPDATE)) {
        obstacle = "the table has triggers";
    }
    return obstacle == NULL ? NULL : dr_sql_format(&db->x, "%s: %s", t->shown, obstacle);
}

static void warn_of_doubtful(struct family_model *m, const struct family_table *t,
                             struct dr_warnings *warnings)
{
    struct family_db *db = m->db;
    const struct dr_sql_undo_check_table table = undo_check_table(db, t);
    struct dr_sql_condition points = {0};
    if (t->rows > 0 && db->x.is_pg && family_is_connected(db)) {
        db->x.rc = dr_sql_undo_check_large_objects(&table, &points, &db->err);
    }
    if (points.sql != NULL && family_census_has(m, t, points.sql)) {
        dr_warn(warnings, DR_WARN_INCOMPLETE_UNDO, "%s", points.reason);
    }
    struct dr_sql_condition refused = {0};
    if (t->rows > 0 && t->described->has_row_security && family_is_connected(db)) {
        db->x.rc = dr_sql_sight_misfits(&table, &refused, &db->err);
    }
    if (refused.sql != NULL && family_census_has(m, t, refused.sql)) {
        dr_warn(warnings, DR_WARN_INCOMPLETE_UNDO, "%s: %s", t->shown, refused.reason);
    }
}

static void warn_of_unrestorable(const struct family_table *t, struct dr_warnings *warnings)
{
    uint64_t count = t->unrestorable;
    for (const struct family_link *l = t->links_up; l != NULL; l = l->next_up) {
        count += l->is_guard && !l->is_legal ? l->rows : 0;
    }
    if (count > 0) {
        dr_warn(warnings, DR_WARN_ITEMS_STAY,
                "rows of %s stay with their families, because %s; %s, " DR_SQL_MISFIT_OPTIONS,
                t->shown, t->restorable.reason, t->restorable.remedy);
    }
}

static void tell_misfits(struct dr_warnings *warnings, const char *table, const char *reason)
{
    dr_warn(warnings, DR_WARN_INCOMPLETE_UNDO, "rows of %s will be misfits in a rollback: %s",
            table, reason);
}

static void warn_of_misfits(struct family_model *m, const struct family_table *t,
                            struct dr_warnings *warnings)
{
    struct family_db *db = m->db;
    const struct dr_sql_undo_check_table table = undo_check_table(db, t);
    struct dr_sql_condition fits = {0};
    if (t->rows > 0 && db->x.dialect != DR_SQL_SQLITE && family_is_connected(db)) {
        db->x.rc = dr_sql_undo_check_restorable(&table, &fits, &db->err);
    }
    if (fits.sql != NULL && family_census_has(m, t, dr_sql_format(&db->x, "NOT %s", fits.sql))) {
        tell_misfits(warnings, t->shown, fits.reason);
    }
}

/* ---- the rehearsal ---- */

struct rehearsal {
    struct family_run *run;
    struct dr_warnings *warnings;
    struct family_table *root;
    bool is_erased, has_misfit;
};

static void take_misfit(void *arg, const struct family_section *s, const struct dr_reject *reject,
                        json_t *marks)
{
    struct rehearsal *h = arg;
    if (!dr_json_get_flag(h->run->job, "allow_misfits") && family_ok(&h->run->db)) {
        h->run->db.x.rc = DR_REFUSE_WITHOUT(
            DR_CONSENT_MISFITS, &h->run->db.err,
            "a rollback could not put the row %.200s of %s back, as a rehearsal has shown: "
            "%s; correct such rows, " DR_SQL_MISFIT_OPTIONS,
            dr_redact(reject->key), s->shown, reject->reason);
    } else if (!h->has_misfit) {
        tell_misfits(h->warnings, s->shown, reject->reason);
        h->has_misfit = true;
    }
}

static void put_back(struct rehearsal *h)
{
    struct family_run *r = h->run;
    struct family_db *db = &r->db;
    struct family_restorer *x = &r->restorer;
    DR_AUTO(json) json_t *schema = family_frame_schema(r);
    struct family_sections all = family_sections_parse(db, schema);
    family_restorer_init(x, db, &(struct dr_restore){.mode = DR_RESTORE_WRITE});
    x->list = take_misfit;
    x->arg = h;
    family_sections_fill(db, &all, r->frame.item, r->frame.item_count);
    for (size_t i = 0; i < all.count; i++) {
        family_section_link(x, &all.at[i], json_object_get(schema, "links"));
    }
    family_restore(x, &all);
    x->arg = NULL;
}

static enum dr_code erase_and_put_back(void *arg, struct dr_err *err)
{
    struct rehearsal *h = arg;
    struct family_run *r = h->run;
    struct family_table *t = h->root;
    struct family_db *db = &r->db;
    struct family_rows keys = {.table = t};
    r->with_archive = r->is_alone = true;
    r->rows_max = ROWS_MAX;
    r->bytes_max = BYTES_MAX;
    family_frame_begin(r);
    family_rows_read(db, &keys,
                     dr_sql_format(&db->x, "SELECT %s FROM %s ORDER BY %s%s LIMIT %d",
                                   t->handle.text, family_census_chosen(r->model, t), t->key.text,
                                   t->is_cyclic ? " DESC" : "", /* the end of a chain */
                                   FAMILIES_MAX));
    family_set(db, db->x.syntax->use_indexes);
    family_purge_rows(r,
                      family_handles(db, t, family_by_key(db, &keys), db->x.syntax->delete_lock));
    h->is_erased = family_ok(db) && r->stop != FAMILY_HEAVY && r->frame.item_count > 0;
    if (h->is_erased) {
        put_back(h);
    }
    return db->x.rc;
}

/* Only a row that does not come back refuses the job. The purge itself deals with locks and the
 * like. Returns why there was no rehearsal, or NULL. */
static const char *rehearse(struct family_run *r, struct family_table *t,
                            struct dr_warnings *warnings)
{
    struct family_db *db = &r->db;
    struct rehearsal h = {.run = r, .warnings = warnings, .root = t};
    struct dr_sql_transaction trial = {
        .is_rehearsal = true, .change = erase_and_put_back, .arg = &h};
    family_transact(db, &trial);
    if (h.is_erased && (family_ok(db) || db->x.rc == DR_REFUSED)) {
        return h.has_misfit ? "some of the first rows are misfits" : NULL;
    }
    const char *why = family_ok(db) ? "the first rows are too large or too many"
                                    : dr_sql_format(&db->x, "%s", db->err.msg);
    if (!db->has_bad_text) {
        (void)family_result(db, NULL);
    }
    return why;
}

static struct family_table *first_chosen(const struct family_model *m)
{
    for (size_t n = 0; n < m->order_count; n++) {
        size_t i = m->is_whole ? n : m->order_count - 1 - n; /* whole tables have huge families */
        if (m->order[i]->chosen > m->order[i]->kept && m->order[i]->key.count > 0) {
            return m->order[i];
        }
    }
    return NULL;
}

json_t *family_undo_check(struct family_run *r)
{
    struct family_model *m = r->model;
    struct family_table *root = first_chosen(m);
    const char *obstacle = m->has_inline_sets ? "this login cannot write here" : NULL;
    struct dr_warnings *warnings = dr_warnings_create(m->arena);
    bool with_archive = !dr_json_get_flag(r->job, "irreversible");
    dr_sqldb_catalog_begin();
    for (size_t i = 0; i < m->table_count; i++) {
        if (m->table[i]->rows > 0 || is_changed(m->table[i])) {
            dr_sqldb_catalog_expect(m->db->server, m->table[i]->schema, m->table[i]->name);
        }
    }
    for (size_t i = 0; i < m->table_count; i++) {
        const char *own = with_archive ? check_table(m->db, m->table[i],
                                                     dr_json_get_flag(r->job, "drop_when_empty"))
                                       : NULL;
        obstacle = obstacle != NULL ? obstacle : own;
        warn_of_doubtful(m, m->table[i], warnings);
        warn_of_unrestorable(m->table[i], warnings);
        if (with_archive && dr_json_get_flag(r->job, "allow_misfits")) {
            warn_of_misfits(m, m->table[i], warnings);
        }
    }
    if (with_archive && !r->is_rehearsed && obstacle == NULL && root != NULL && family_ok(m->db)) {
        obstacle = rehearse(r, root, warnings);
    }
    dr_sqldb_catalog_end();
    return json_pack("{s:o, s:I, s:o*}", "warnings", dr_warnings_to_json(warnings), "rehearsed",
                     (json_int_t)(obstacle == NULL ? r->frame.item_count : 0), "obstacle",
                     obstacle == NULL ? NULL : json_string(obstacle));
}
