/* SPDX-License-Identifier: Apache-2.0 */
/* Checks at planning that the rollback can work. The rehearsal erases a few families, puts them
 * back from their archived bytes and compares, in a transaction that is rolled back. */
#include "jobs/sql_family/run_private.h"

#include "base/json_build.h"

enum { FAMILIES_MAX = 3, ROWS_MAX = 200, BYTES_MAX = 4 * 1024 * 1024 };

static struct dr_sql_promise_table promise_table(struct fam_db *db, const struct fam_table *t)
{
    return (struct dr_sql_promise_table){db->server, db->arena, t->schema, t->name, NULL};
}

static bool is_changed(const struct fam_table *t)
{
    const struct fam_link *l = t->links_up;
    while (l != NULL && (l->action < FAM_SET_NULL || l->rows == 0)) {
        l = l->next_up;
    }
    return l != NULL;
}

/* Returns why the table must not be rehearsed on, or NULL. */
static const char *check_table(struct fam_db *db, const struct fam_table *t, bool is_dropped)
{
    const struct dr_sql_promise_table table = promise_table(db, t);
    const char *obstacle = NULL;
    if (t->rows == 0 && !t->is_purged && !is_changed(t)) {
        return NULL;
    }
    if ((t->rows > 0 || is_dropped) && db->sql->engine != DR_SQL_SQLITE && fam_is_connected(db)) {
        db->rc = dr_sql_promise_check(&table, is_dropped, &obstacle, &db->err);
    }
    if (obstacle == NULL &&
        dr_sql_table_fires(t->described, DR_SQL_ON_INSERT | DR_SQL_ON_DELETE | DR_SQL_ON_UPDATE)) {
        obstacle = "the table has triggers";
    }
    return obstacle == NULL ? NULL : fam_text(db, "%s: %s", t->shown, obstacle);
}

static void warn_of_large_objects(struct fam_model *m, const struct fam_table *t, json_t **warnings)
{
    struct fam_db *db = m->db;
    const struct dr_sql_promise_table table = promise_table(db, t);
    struct dr_sql_condition points = {0};
    if (t->rows > 0 && db->sql->engine == DR_SQL_POSTGRES && fam_is_connected(db)) {
        db->rc = dr_sql_promise_large_objects(&table, &points, &db->err);
    }
    if (points.sql != NULL && fam_census_has(m, t, points.sql)) {
        dr_json_push(warnings, json_string(points.reason));
    }
}

static void warn_of_unrestorable(const struct fam_table *t, json_t **warnings)
{
    uint64_t count = t->unrestorable;
    for (const struct fam_link *l = t->links_up; l != NULL; l = l->next_up) {
        count += l->is_guard && !l->is_legal ? l->rows : 0;
    }
    if (count > 0) {
        dr_json_push(warnings, json_sprintf("rows of %s stay with their families, because %s",
                                            t->shown, t->restorable.reason));
    }
}

/* ---- the rehearsal ---- */

static void refuse_row(void *arg, const struct fam_section *s, const struct dr_reject *reject,
                       DR_UNUSED json_t *marks)
{
    fam_fail(arg, DR_REFUSED,
             "a rollback could not put the row %.200s of %s back, as a rehearsal has shown: %s; "
             "correct that, or use --irreversible, which gives up the undo",
             reject->key, s->shown, reject->reason);
}

static void put_back(struct fam_run *r)
{
    struct fam_db *db = &r->db;
    struct fam_restorer *x = &r->restorer;
    json_t *schema = fam_frame_schema(r);
    struct fam_sections all = fam_sections_parse(db, schema);
    fam_restorer_init(x, db, &(struct dr_restore){.mode = DR_RESTORE_WRITE});
    x->list = refuse_row;
    x->arg = db;
    fam_sections_fill(db, &all, r->frame.item, r->frame.item_count);
    for (size_t i = 0; i < all.count; i++) {
        fam_section_link(x, &all.at[i], json_object_get(schema, "links"));
    }
    fam_restore(x, &all);
    json_decref(schema);
}

static void erase_some(struct fam_run *r, struct fam_table *t)
{
    struct fam_db *db = &r->db;
    struct fam_rows keys = {.table = t};
    r->with_archive = r->is_alone = true;
    r->rows_max = ROWS_MAX;
    r->bytes_max = BYTES_MAX;
    fam_frame_begin(r);
    fam_rows_read(db, &keys,
                  fam_text(db, "SELECT %s FROM %s%s LIMIT %d", t->handle.text,
                           fam_census_chosen(r->model, t),
                           t->is_cyclic ? fam_text(db, " ORDER BY %s DESC", t->key.text) : "",
                           FAMILIES_MAX)); /* the end of a chain */
    fam_set(db, db->sql->use_indexes);
    fam_purge_rows(r, fam_handles(db, t, fam_by_key(db, &keys), db->sql->lock));
}

/* Only a row that does not come back refuses the job. The purge itself deals with locks and the
 * like. Returns why there was no rehearsal, or NULL. */
static const char *rehearse(struct fam_run *r, struct fam_table *t)
{
    struct fam_db *db = &r->db;
    if (db->sql->engine == DR_SQL_SQLITE) {
        fam_begin(db);
    } else if (fam_is_connected(db)) {
        db->rc = dr_sql_promise_begin(db->server, &db->err);
    }
    erase_some(r, t);
    bool is_erased = fam_ok(db) && r->stop != FAM_HEAVY && r->frame.item_count > 0;
    if (is_erased) {
        put_back(r);
    }
    if (db->sql->engine == DR_SQL_SQLITE) {
        fam_rollback(db);
    } else {
        dr_sql_promise_end(db->server);
    }
    if (is_erased && (fam_ok(db) || db->rc == DR_REFUSED)) {
        return NULL;
    }
    const char *why =
        fam_ok(db) ? "the first rows are too large or too many" : fam_text(db, "%s", db->err.msg);
    if (db->rc != DR_NOMEM) {
        (void)fam_result(db, NULL);
    }
    return why;
}

static struct fam_table *first_chosen(const struct fam_model *m)
{
    for (size_t n = 0; n < m->order_count; n++) {
        size_t i = m->is_whole ? n : m->order_count - 1 - n; /* whole tables have huge families */
        if (m->order[i]->chosen > m->order[i]->kept && m->order[i]->key.count > 0) {
            return m->order[i];
        }
    }
    return NULL;
}

json_t *fam_promise(struct fam_run *r)
{
    struct fam_model *m = r->model;
    struct fam_table *root = first_chosen(m);
    const char *obstacle = NULL;
    json_t *warnings = json_array();
    bool with_archive = !fam_flag(r->job, "irreversible");
    for (size_t i = 0; i < m->table_count; i++) {
        const char *own = with_archive
                              ? check_table(m->db, m->table[i], fam_flag(r->job, "drop_when_empty"))
                              : NULL;
        obstacle = obstacle != NULL ? obstacle : own;
        warn_of_large_objects(m, m->table[i], &warnings);
        warn_of_unrestorable(m->table[i], &warnings);
    }
    if (with_archive && obstacle == NULL && root != NULL && fam_ok(m->db)) {
        obstacle = rehearse(r, root);
    }
    return json_pack("{s:o, s:I, s:o*}", "warnings", warnings, "rehearsed",
                     (json_int_t)(obstacle == NULL ? r->frame.item_count : 0), "obstacle",
                     obstacle == NULL ? NULL : json_string(obstacle));
}
